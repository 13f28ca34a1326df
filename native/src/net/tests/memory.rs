//! Tests of exhausted receive memory: waiting, overtaking, and freedom from starvation.

use super::harness::{Harness, UNIT, body, frame, settings};
use crate::net::{CloseReason, NetEvent, NetSettings};
use std::sync::Arc;

/// 64 units: 56 in the main area and 8 in the reserve, which is also the largest buffer.
const UNITS: usize = 64;

#[test]
fn partial_frames_that_fill_the_pool_all_complete_eventually() {
    for seed in 0..10 {
        let mut harness = Harness::new(seed, settings(), UNITS);
        let connections: Vec<_> = (0..100).map(|_| harness.connected()).collect();
        // Each connection holds one chunk, and no frame fits in one.
        let size = 8 * UNIT - 4;
        for (index, (peer, _)) in connections.iter().enumerate() {
            peer.write(&frame(&body(index, size))[..UNIT]);
        }
        harness.ticks(200);
        assert!(harness.net.pool().used() <= UNITS * UNIT);
        assert!(harness.net.waiting_count() > 40, "{} wait", harness.net.waiting_count());
        for (index, (peer, _)) in connections.iter().enumerate() {
            peer.write(&frame(&body(index, size))[UNIT..]);
        }
        harness.run_until(|harness| connections.iter().all(|(_, number)| harness.frames_of(*number) == 1));
        for (index, (_, number)) in connections.iter().enumerate() {
            assert_eq!(harness.frames[number], [body(index, size)]);
        }
        assert!(harness.net.pool().used_max <= UNITS * UNIT);
        assert_eq!(harness.net.pool().used(), 0);
    }
}

#[test]
fn small_frames_are_delivered_while_announced_large_frames_hold_all_that_they_can() {
    let mut harness = Harness::new(1, settings(), UNITS);
    let stalled: Vec<_> = (0..12).map(|_| harness.connected()).collect();
    for (peer, _) in &stalled {
        peer.write(&frame(&body(1, 8 * UNIT - 4))[..2 * UNIT]);
        harness.ticks(20);
    }
    let (peer, number) = harness.connected();
    for index in 0..200 {
        peer.write(&frame(&body(index, UNIT - 10)));
        harness.run_until(|harness| harness.frames_of(number) == index + 1);
    }
    assert!(harness.closed.is_empty() && harness.net.waiting_count() > 0);
}

#[test]
fn a_large_frame_is_not_overtaken_by_a_later_one_that_is_not_small() {
    let mut harness = Harness::new(1, settings(), UNITS);
    let holders: Vec<_> = (0..7).map(|_| harness.connected()).collect();
    // Five fit in the main area, the sixth gets the reserve, and the last one waits. The later frame would still fit.
    for ((peer, _), units) in holders.iter().zip([8, 8, 8, 8, 4, 8, 8]) {
        peer.write(&frame(&body(1, units * UNIT - 4))[..2 * UNIT]);
        harness.ticks(50);
    }
    assert_eq!(harness.net.waiting_count(), 1);
    let (peer, number) = harness.connected();
    peer.write(&frame(&body(2, 2 * UNIT - 4)));
    harness.ticks(100);
    assert_eq!((harness.frames_of(number), harness.net.waiting_count()), (0, 2));
}

#[test]
fn unreleased_frames_of_one_connection_take_at_most_half_of_the_pool() {
    let mut harness = Harness::new(1, NetSettings { in_flight_max: 1000, ..settings() }, UNITS);
    let (peer, number) = harness.connected();
    (0..100).for_each(|index| peer.write(&frame(&body(index, UNIT - 4))));
    harness.ticks(1000);
    assert!(harness.net.pool().used() <= (28 + 8) * UNIT, "{} bytes", harness.net.pool().used());
    harness.run_until(|harness| harness.frames_of(number) == 100);
}

#[test]
fn a_frame_that_was_only_announced_is_closed_after_a_second_if_others_wait() {
    let mut harness = Harness::new(3, settings(), UNITS);
    let stalled: Vec<_> = (0..8).map(|_| harness.connected()).collect();
    stalled.iter().for_each(|(peer, _)| peer.write(&frame(&body(1, 8 * UNIT - 4))[..2 * UNIT]));
    harness.ticks(300);
    let (peer, number) = harness.connected();
    peer.write(&frame(&body(9, 8 * UNIT - 4)));
    harness.ticks(300);
    harness.now_ms += 1100;
    harness.run_until(|harness| harness.frames_of(number) == 1);
}

#[test]
fn a_stalled_peer_is_closed_when_others_wait_for_its_memory() {
    let mut harness = Harness::new(3, NetSettings { slow_frame_ms: 1000, ..settings() }, UNITS);
    let size = 8 * UNIT - 4;
    // The connections fill the main area and the reserve, and then their peers stall.
    let stalled: Vec<_> = (0..8).map(|_| harness.connected()).collect();
    for (peer, _) in &stalled {
        peer.write(&frame(&body(1, size))[..2 * UNIT]);
    }
    harness.ticks(300);
    let (peer, number) = harness.connected();
    peer.write(&frame(&body(9, size)));
    harness.ticks(300);
    assert_eq!(harness.frames_of(number), 0);
    assert_eq!(harness.closed.len(), 0, "no connection is closed before the timeout");
    harness.now_ms += 2000;
    harness.run_until(|harness| harness.frames_of(number) == 1);
    assert!(harness.closed.values().any(|(reason, _)| *reason == CloseReason::SlowFrame));
    assert!(harness.reason_of(number).is_none());
}

/// A connection that stalls in memory reclaimed from another gets the same timeout.
#[test]
fn successive_stalled_peers_each_time_out() {
    let mut harness = Harness::new(3, NetSettings { slow_frame_ms: 1000, ..settings() }, UNITS);
    let size = 8 * UNIT - 4;
    let stalled: Vec<_> = (0..14).map(|_| harness.connected()).collect();
    for (peer, _) in &stalled {
        peer.write(&frame(&body(1, size))[..2 * UNIT]);
        harness.ticks(20);
    }
    let (peer, number) = harness.connected();
    peer.write(&frame(&body(9, size)));
    harness.ticks(300);
    // Six have their buffers and all others have one chunk. No connection starts waiting later, which would schedule a new
    // timeout check by itself.
    assert_eq!(harness.net.waiting_count(), 9);
    while harness.frames_of(number) == 0 {
        harness.now_ms = harness.net.deadline_ms().expect("a deadline is set while connections wait");
        assert!(harness.now_ms <= 4000, "{} closed, {} waiting", harness.closed.len(), harness.net.waiting_count());
        harness.ticks(300);
    }
    assert!(harness.closed.values().all(|(reason, _)| *reason == CloseReason::SlowFrame));
}

#[test]
fn a_stalled_frame_times_out_in_an_oversize_buffer_granted_late() {
    let mut harness = Harness::new(3, NetSettings { slow_frame_ms: 1000, ..settings() }, UNITS);
    harness.grants_oversize = false;
    let connections: Vec<_> = (0..3).map(|_| harness.connected()).collect();
    let (honest, stalled) = connections.split_last().expect("three");
    for (index, (peer, _)) in stalled.iter().enumerate() {
        peer.write(&frame(&body(1, 5000))[..100]);
        harness.tick_until(|harness| harness.oversize_requests.len() == index + 1);
    }
    honest.0.write(&frame(&body(2, 5000)));
    harness.tick_until(|harness| harness.oversize_requests.len() == 3);
    // Only one oversize buffer exists at a time: each connection gets it after the previous one is closed.
    for (index, (_, number)) in connections.iter().enumerate() {
        let (oversize_id, size) = harness.oversize_requests[index];
        assert!(harness.grant(oversize_id, size));
        while index < 2 && harness.reason_of(*number).is_none() {
            harness.now_ms = harness.net.deadline_ms().expect("a deadline is set while connections wait");
            assert!(harness.now_ms <= 4000, "connection {index} still holds its oversize buffer");
            harness.ticks(20);
        }
    }
    harness.tick_until(|harness| harness.frames_of(honest.1) == 1);
}

#[test]
fn a_wait_that_starts_between_ticks_moves_the_deadline_earlier() {
    let mut harness = Harness::new(3, NetSettings { slow_frame_ms: 1000, ..settings() }, UNITS);
    let connections: Vec<_> = (0..9).map(|_| harness.connected()).collect();
    harness.ticks(50);
    let known_ms = harness.net.deadline_ms();
    for (peer, _) in &connections {
        peer.write(&frame(&body(1, 8 * UNIT - 4))[..2 * UNIT]);
    }
    let is_reported = (0..300).any(|_| harness.net.poll_io(harness.now_ms) && harness.net.deadline_ms() < known_ms);
    assert!(is_reported, "{known_ms:?}, {:?}", harness.net.deadline_ms());
}

#[test]
fn slow_frames_are_tolerated_while_memory_is_available() {
    let mut harness = Harness::new(3, NetSettings { slow_frame_ms: 1000, ..settings() }, UNITS);
    let (peer, number) = harness.connected();
    peer.write(&frame(&body(1, 300))[..50]);
    harness.ticks(100);
    harness.now_ms += 100_000;
    harness.ticks(100);
    peer.write(&frame(&body(1, 300))[50..]);
    harness.run_until(|harness| harness.frames_of(number) == 1);
}

#[test]
fn a_trickling_oversize_frame_is_closed_when_others_wait() {
    let mut harness = Harness::new(3, NetSettings { slow_frame_ms: 1000, ..settings() }, UNITS);
    let (trickling, holder) = harness.connected();
    trickling.write(&frame(&body(1, 5000))[..100]);
    harness.tick_until(|harness| harness.oversize_count() == 1);
    // While no other connection waits, it may take as long as it likes.
    for _ in 0..20 {
        harness.now_ms += 500;
        trickling.write(&[1]);
        harness.ticks(10);
    }
    assert_eq!(harness.closed.len(), 0);
    // JavaScript has no second oversize buffer to grant.
    harness.grants_oversize = false;
    let (peer, number) = harness.connected();
    peer.write(&frame(&body(2, 6000)));
    harness.tick_until(|harness| harness.oversize_requests.len() == 1);
    assert_eq!(harness.closed.len(), 0, "it is not closed at the moment that another starts waiting");
    for _ in 0..20 {
        harness.now_ms += 500;
        trickling.write(&[1]);
        harness.ticks(10);
    }
    assert_eq!(harness.reason_of(holder), Some(CloseReason::SlowFrame));
    assert_eq!(harness.oversize_count(), 0, "its oversize buffer was returned");
    let (oversize_id, size) = harness.oversize_requests[0];
    assert!(harness.grant(oversize_id, size));
    harness.tick_until(|harness| harness.frames_of(number) == 1);
}

#[test]
fn an_oversize_request_can_be_granted_late_rejected_or_withdrawn() {
    let mut harness = Harness::new(1, settings(), UNITS);
    harness.grants_oversize = false;
    let connections: Vec<_> = (0..3).map(|_| harness.connected()).collect();
    connections.iter().for_each(|(peer, _)| peer.write(&frame(&body(1, 5000))));
    harness.tick_until(|harness| harness.oversize_requests.len() == 3);
    let request_of = |number: u64, harness: &Harness| {
        harness.events.iter().find_map(|event| match *event {
            NetEvent::OversizeRequested { connection, oversize_id, size } if connection == number => Some((oversize_id, size)),
            _ => None,
        })
    };
    let [late, rejected, gone] =
        [0, 1, 2].map(|index: usize| request_of(connections[index].1, &harness).expect("each connection made a request"));
    assert_eq!(late.1, 5004);
    harness.net.reject_oversize(rejected.0);
    connections[2].0.reset();
    harness.net.abort(connections[2].1);
    assert!(!harness.grant(gone.0, gone.1), "its connection is gone");
    assert!(harness.grant(late.0, late.1));
    harness.tick_until(|harness| harness.frames_of(connections[0].1) == 1);
    assert_eq!(harness.reason_of(connections[1].1), Some(CloseReason::OversizeRejected));
    assert_eq!(harness.reason_of(connections[2].1), Some(CloseReason::Requested));
    assert_eq!(harness.oversize_count(), 1);
    harness.finish_all();
    harness.tick();
    assert_eq!((harness.oversize_count(), harness.net.pool().used()), (0, 0));
}

#[test]
fn an_oversize_buffer_is_returned_when_its_connection_closes_mid_frame() {
    let mut harness = Harness::new(1, settings(), UNITS);
    let (peer, number) = harness.connected();
    peer.write(&frame(&body(1, 5000))[..3000]);
    harness.tick_until(|harness| harness.oversize_count() == 1);
    peer.shutdown_write();
    harness.tick_until(|harness| harness.reason_of(number).is_some());
    harness.tick();
    assert_eq!(harness.reason_of(number), Some(CloseReason::TruncatedFrame));
    assert_eq!(harness.oversize_count(), 0);
}

#[test]
fn frames_outlive_their_connection_until_they_are_released() {
    let mut harness = Harness::new(1, settings(), UNITS);
    let (peer, number) = harness.connected();
    peer.write(&frame(&body(1, 40)));
    harness.tick_until(|harness| harness.frames_of(number) == 1);
    harness.net.abort(number);
    harness.tick();
    assert_eq!(harness.reason_of(number), Some(CloseReason::Requested));
    assert_eq!(harness.net.pool().used(), UNIT);
    // A new connection in the same slot gets a different number.
    let (_, other) = harness.connected();
    assert_ne!(number, other);
    assert_eq!(harness.net.peer(number), None);
    harness.finish_all();
    assert_eq!(harness.net.pool().used(), 0);
}

#[test]
fn too_little_receive_memory_is_rejected() {
    let memory = crate::io::AlignedBuffer::new(UNIT * 15);
    let sim = crate::io::socket::sim::SimSockets::seeded(1);
    assert!(crate::net::Net::new(Box::new(sim), settings(), memory.io_slice(0, UNIT * 15), Arc::default()).is_err());
}

//! Tests of the limits on connections that have not logged in.

use super::harness::{Harness, UNIT, body, frame, settings};
use crate::io::socket::sim::SimPeer;
use crate::net::frame::FrameError;
use crate::net::login::GRACE_MS;
use crate::net::{CloseReason, ConnectionLimiter, ConnectionLimits, ConnectionNumber};
use std::net::Ipv4Addr;
use std::sync::Arc;

const UNITS: usize = 64;
const FRAME_SIZE_MAX: usize = 100;

fn requiring_login(seed: u64) -> Harness {
    let mut harness = Harness::new(seed, settings(), UNITS);
    harness.net.require_login(0, FRAME_SIZE_MAX as u32);
    harness
}

#[test]
fn a_large_frame_before_the_login_closes_the_connection_at_its_size_prefix() {
    let mut harness = requiring_login(1);
    let (peer, number) = harness.connected();
    peer.write(&frame(&body(0, FRAME_SIZE_MAX)));
    harness.run_until(|harness| harness.frames_of(number) == 1);
    peer.write(&frame(&body(1, FRAME_SIZE_MAX + 1))[..4]);
    harness.run_until(|harness| harness.reason_of(number).is_some());
    assert_eq!(harness.reason_of(number), Some(CloseReason::Malformed(FrameError::TooLarge)));
    assert_eq!(harness.net.pool().used(), 0);
}

#[test]
fn pipelined_frames_arrive_one_at_a_time_until_the_login_and_may_then_be_large() {
    for seed in 0..10 {
        let mut harness = requiring_login(seed);
        let (peer, number) = harness.connected();
        let bodies = [body(0, 5), body(1, 5), body(2, 20 * UNIT), body(3, 5)];
        peer.write(&bodies.iter().flat_map(|bytes| frame(bytes)).collect::<Vec<_>>());
        for count in 1..=2 {
            harness.finish_all();
            harness.tick_until(|harness| harness.frames_of(number) == count);
            harness.ticks(50);
            assert_eq!(harness.frames_of(number), count);
        }
        harness.net.on_login(number, false);
        harness.tick_until(|harness| harness.frames_of(number) == bodies.len());
        assert_eq!(harness.frames[&number], bodies);
    }
}

#[test]
fn partial_frames_before_the_login_keep_a_quarter_of_the_pool_and_the_oldest_are_closed() {
    for seed in 0..10 {
        let mut harness = requiring_login(seed);
        let (member, member_number) = harness.connected();
        harness.net.on_login(member_number, false);
        let large = frame(&body(0, 4 * UNIT));
        member.write(&large[..10]);
        let mut anonymous = Vec::new();
        for _ in 0..2 * UNITS {
            let (peer, number) = harness.connected();
            peer.write(&[0]);
            harness.ticks(30);
            anonymous.push((peer, number));
        }
        let (closed, kept) = anonymous.split_at(anonymous.len() - UNITS / 4);
        assert!(closed.iter().all(|(_, number)| harness.reason_of(*number) == Some(CloseReason::SlowFrame)));
        assert!(kept.iter().all(|(_, number)| harness.reason_of(*number).is_none()));
        member.write(&large[10..]);
        harness.run_until(|harness| harness.frames_of(member_number) == 1);
        assert_eq!(harness.net.counters().waits, 0);
    }
}

#[test]
fn partial_frames_of_one_address_do_not_evict_an_older_one_of_another() {
    let mut harness = requiring_login(1);
    let other = harness.sim.connect(harness.address, Ipv4Addr::new(10, 0, 0, 1));
    other.write(&[0]);
    harness.ticks(100);
    let anonymous: Vec<_> = (0..UNITS).map(|_| harness.connected().0).collect();
    anonymous.iter().for_each(|peer| peer.write(&[0]));
    harness.ticks(300);
    assert!(anonymous.iter().any(SimPeer::has_ended) && !other.has_ended());
}

#[test]
fn many_clients_that_send_whole_frames_at_once_are_all_served() {
    let mut harness = requiring_login(1);
    let clients: Vec<_> = (0..UNITS / 2).map(|_| harness.connected()).collect();
    clients.iter().for_each(|(peer, _)| peer.write(&frame(&body(0, 10))));
    for _ in 0..5_000 {
        // The event limit leaves complete frames in their buffers until a later tick.
        harness.tick_with(1);
        harness.finish_all();
    }
    assert!(clients.iter().all(|(_, number)| harness.frames_of(*number) == 1 && harness.reason_of(*number).is_none()));
}

/// Its pool holds 16 pending logins.
fn with_small_pool() -> Harness {
    let limiter = ConnectionLimiter::new(ConnectionLimits { sockets_max: 135, ..ConnectionLimits::default() });
    let mut harness = Harness::with_limiter(1, settings(), UNITS, Arc::new(limiter));
    harness.net.require_login(0, FRAME_SIZE_MAX as u32);
    harness
}

fn pending_from(harness: &mut Harness, address: &str) -> ConnectionNumber {
    let (_, number) = harness.connected();
    harness.net.set_client_address(number, address.parse().unwrap());
    number
}

#[test]
fn churn_from_the_prefixes_of_one_home_does_not_evict_a_slow_neighbour() {
    let mut harness = with_small_pool();
    let slow = ["2001:db8:0:100::1", "10.0.0.1"].map(|address| pending_from(&mut harness, address));
    harness.now_ms += GRACE_MS;
    for prefix in 0..256 {
        pending_from(&mut harness, &format!("2001:db8:0:{prefix:x}::1"));
    }
    assert_eq!(harness.net.connections_count(), 16);
    assert!(slow.iter().all(|number| harness.net.peer(*number).is_some()));
}

#[test]
fn a_storm_keeps_its_first_and_its_newest_connections_until_the_first_are_old() {
    let mut harness = with_small_pool();
    let storm: Vec<_> = (0..100).map(|_| harness.connected().1).collect();
    let open = |harness: &Harness| (0..100).filter(|at| harness.net.peer(storm[*at]).is_some()).collect::<Vec<_>>();
    assert_eq!(open(&harness), (0..8).chain(92..100).collect::<Vec<_>>());
    harness.now_ms += GRACE_MS;
    harness.connected();
    assert_eq!(open(&harness)[0], 1);
}

#[test]
fn an_address_with_clients_keeps_more_pending_logins_than_unknown_addresses() {
    let mut harness = with_small_pool();
    let office: Vec<_> = (0..14).map(|_| pending_from(&mut harness, "10.0.0.1")).collect();
    assert!(office[..7].iter().all(|number| harness.net.on_login(*number, true)));
    for index in 0..100 {
        pending_from(&mut harness, &format!("10.0.1.{}", index % 7));
    }
    assert!(office.iter().all(|number| harness.net.peer(*number).is_some()));
}

#[test]
fn a_storm_keeps_its_first_connections_in_a_pool_that_others_have_filled() {
    let mut harness = with_small_pool();
    for _ in 0..16 {
        pending_from(&mut harness, "10.0.0.1");
    }
    let storm: Vec<_> = (0..100).map(|_| harness.connected().1).collect();
    assert!(storm[..4].iter().all(|number| harness.net.peer(*number).is_some()));
}

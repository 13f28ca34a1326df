use super::harness::{Harness, body, buffer_of, frame, settings};
use crate::io::IoError;
use crate::io::socket::sim::SimPeer;
use crate::net::{
    ClientKind, CloseReason, ConnectionLimiter, ConnectionLimits, Framing, NetEvent, NetSettings, PartialFrame, RejectReason,
};
use std::net::Ipv4Addr;
use std::sync::Arc;

#[test]
fn a_peer_that_shuts_down_its_side_still_gets_its_responses() {
    for seed in 0..20 {
        let mut harness = Harness::new(seed, NetSettings { in_flight_max: 2, ..settings() }, 64);
        let (peer, number) = harness.connected();
        (0..5).for_each(|index| peer.write(&frame(&body(index, 30))));
        peer.shutdown_write();
        let response = buffer_of(b"answer");
        for completed in 0..5 {
            harness.tick_until(|harness| !harness.held.is_empty());
            assert_eq!(harness.reason_of(number), None, "{completed} of five frames completed");
            assert!(harness.flush(number, &[(&response, 6, true)]).is_empty());
            harness.finish_one();
        }
        harness.tick_until(|harness| harness.reason_of(number).is_some());
        assert_eq!(harness.reason_of(number), Some(CloseReason::PeerClosed));
        assert_eq!(peer.read(100), b"answer".repeat(5));
        assert!(peer.has_ended());
        assert_eq!(harness.frames_of(number), 5);
        assert_eq!((harness.net.connections_count(), harness.sim.open_count()), (0, 0));
    }
}

#[test]
fn peer_shutdown_is_reported_while_frames_are_in_flight() {
    let mut harness = Harness::new(1, settings(), 64);
    let (peer, number) = harness.connected();
    peer.write(&frame(b"a long poll"));
    peer.shutdown_write();
    harness.tick_until(|harness| harness.events.contains(&NetEvent::PeerShutdown { connection: number }));
    assert_eq!(harness.reason_of(number), None);
}

#[test]
fn eof_inside_a_frame_is_reported_as_a_truncated_frame() {
    let mut harness = Harness::new(1, settings(), 64);
    let (peer, number) = harness.connected();
    peer.write(&frame(&body(0, 100))[..50]);
    peer.shutdown_write();
    harness.tick_until(|harness| harness.reason_of(number).is_some());
    assert_eq!(harness.reason_of(number), Some(CloseReason::TruncatedFrame));
    assert_eq!(harness.partial_of(number), Some(PartialFrame { received: 50, total: Some(104) }));
    assert_eq!(harness.net.pool().used(), 0);
}

#[test]
fn a_reset_is_reported_with_the_partial_frame() {
    let mut harness = Harness::new(1, settings(), 64);
    let (peer, number) = harness.connected();
    peer.write(&frame(&body(0, 100))[..50]);
    harness.ticks(20);
    peer.reset();
    harness.tick_until(|harness| harness.reason_of(number).is_some());
    assert_eq!(harness.reason_of(number), Some(CloseReason::PeerReset));
    assert_eq!(harness.partial_of(number), Some(PartialFrame { received: 50, total: Some(104) }));
}

#[test]
fn an_idle_timeout_inside_a_frame_reports_the_partial_frame() {
    for (sent, partial) in [
        (50, Some(PartialFrame { received: 50, total: Some(104) })),
        (3, Some(PartialFrame { received: 3, total: None })),
        // The frame was complete and handled, so the connection was merely idle.
        (104, None),
    ] {
        let mut harness = Harness::new(1, NetSettings { idle_ms: 1000, ..settings() }, 64);
        let (peer, number) = harness.connected();
        peer.write(&frame(&body(0, 100))[..sent]);
        harness.ticks(20);
        harness.finish_all();
        for _ in 0..3 {
            harness.now_ms += 1001;
            harness.tick();
        }
        assert_eq!(harness.reason_of(number), Some(CloseReason::Idle));
        assert_eq!(harness.partial_of(number), partial);
    }
}

#[test]
fn a_graceful_close_sends_queued_output_and_waits_for_the_peer() {
    let mut harness = Harness::new(1, NetSettings { unsent_max: 1 << 20, linger_ms: 1000, ..settings() }, 64);
    let (peer, number) = harness.connected();
    harness.sim.set_send_buffer_size(100);
    let farewell = buffer_of(&body(1, 250));
    let unfinished = harness.flush(number, &[(&farewell, 250, true)]);
    assert_eq!((unfinished[0].chunks_sent, unfinished[0].buffered), (1, 150));
    harness.net.close(number);
    peer.write(&frame(b"not read any more"));
    let mut read = Vec::new();
    while read.len() < 250 {
        harness.tick();
        assert!(!peer.has_ended());
        read.extend(peer.read(60));
    }
    assert_eq!(read, body(1, 250));
    harness.ticks(50);
    assert!(peer.has_ended());
    assert_eq!(harness.reason_of(number), None, "the connection lingers until the peer closes");
    peer.shutdown_write();
    harness.tick_until(|harness| harness.reason_of(number).is_some());
    assert_eq!(harness.reason_of(number), Some(CloseReason::Requested));
    assert_eq!(harness.frames_of(number), 0);
}

#[test]
fn lingering_ends_after_its_timeout() {
    let mut harness = Harness::new(1, NetSettings { linger_ms: 1000, ..settings() }, 64);
    let (_peer, number) = harness.connected();
    harness.net.close(number);
    harness.ticks(50);
    assert_eq!(harness.reason_of(number), None);
    harness.now_ms = harness.net.deadline_ms().expect("lingering has a deadline");
    assert!(harness.now_ms <= 1000);
    harness.tick();
    assert_eq!(harness.reason_of(number), Some(CloseReason::Requested));
}

#[test]
fn an_idle_connection_is_closed_but_one_awaiting_a_response_is_not() {
    let mut harness = Harness::new(1, NetSettings { idle_ms: 1000, ..settings() }, 64);
    let (_idle, idle_number) = harness.connected();
    let (waiting, waiting_number) = harness.connected();
    let (busy, busy_number) = harness.connected();
    waiting.write(&frame(b"a long poll"));
    harness.tick_until(|harness| harness.frames_of(waiting_number) == 1);
    for round in 0..8 {
        harness.now_ms += 300;
        busy.write(&frame(b"ping"));
        harness.tick_until(|harness| harness.frames_of(busy_number) == round + 1);
        let (_, buffer_id) = harness.held.pop().expect("the ping");
        harness.net.release(buffer_id);
        harness.net.complete_frame(busy_number);
    }
    assert_eq!(harness.reason_of(idle_number), Some(CloseReason::Idle));
    assert_eq!(harness.reason_of(waiting_number), None);
    assert_eq!(harness.reason_of(busy_number), None);
    assert!(harness.net.deadline_ms().is_some());
}

#[test]
fn a_connection_that_was_busy_at_one_check_still_times_out_later() {
    let mut harness = Harness::new(1, NetSettings { idle_ms: 1000, ..settings() }, 64);
    let (peer, number) = harness.connected();
    peer.write(&frame(b"a long poll"));
    harness.tick_until(|harness| harness.frames_of(number) == 1);
    harness.now_ms = 1500;
    harness.tick();
    harness.finish_all();
    for _ in 0..3 {
        harness.now_ms = harness.net.deadline_ms().expect("the connection still has a deadline");
        harness.tick();
        if let Some(reason) = harness.reason_of(number) {
            return assert_eq!(reason, CloseReason::Idle);
        }
    }
    panic!("the idle connection was not closed");
}

#[test]
fn a_stalled_reader_times_out_despite_frames_in_flight() {
    let mut harness = Harness::new(1, NetSettings { idle_ms: 1000, ..settings() }, 64);
    let (peer, number) = harness.connected();
    harness.sim.set_send_buffer_size(10);
    peer.write(&frame(b"a"));
    peer.write(&frame(b"b"));
    harness.tick_until(|harness| harness.frames_of(number) == 2);
    let response = buffer_of(&body(1, 100));
    harness.flush(number, &[(&response, 100, true)]);
    harness.now_ms += 2000;
    harness.tick();
    assert_eq!(harness.reason_of(number), Some(CloseReason::Idle));
    assert_eq!(harness.net.buffered_memory(), 0);
}

#[test]
fn draining_closes_connections_once_their_frames_are_completed() {
    let mut harness = Harness::new(1, settings(), 64);
    let (idle, idle_number) = harness.connected();
    let (busy, busy_number) = harness.connected();
    busy.write(&frame(b"under way"));
    harness.tick_until(|harness| harness.frames_of(busy_number) == 1);
    harness.net.drain();
    busy.write(&frame(b"too late"));
    [&idle, &busy].into_iter().for_each(SimPeer::shutdown_write);
    harness.tick_until(|harness| harness.reason_of(idle_number).is_some());
    assert_eq!(harness.reason_of(idle_number), Some(CloseReason::Drained));
    harness.ticks(100);
    assert_eq!(harness.reason_of(busy_number), None);
    let response = buffer_of(b"done");
    harness.flush(busy_number, &[(&response, 4, true)]);
    harness.finish_all();
    harness.tick_until(|harness| harness.reason_of(busy_number).is_some());
    assert_eq!(busy.read(10), b"done");
    assert_eq!((harness.frames_of(busy_number), harness.net.pool().used()), (1, 0));
}

#[test]
fn connections_over_the_limits_are_rejected_with_a_reason() {
    let limiter = Arc::new(ConnectionLimiter::new(ConnectionLimits {
        count_max: 3,
        per_address_max: Some(2),
        ..ConnectionLimits::default()
    }));
    let mut harness = Harness::with_limiter(1, settings(), 64, limiter);
    let here = Ipv4Addr::LOCALHOST;
    let there = Ipv4Addr::new(10, 0, 0, 1);
    let peers = [here, here, here, there, there].map(|from| harness.sim.connect(harness.address, from));
    let reasons = |harness: &Harness| -> Vec<RejectReason> {
        let rejected = |event: &NetEvent| match *event {
            NetEvent::Rejected { reason, .. } => Some(reason),
            _ => None,
        };
        harness.events.iter().filter_map(rejected).collect()
    };
    harness.tick_until(|harness| reasons(harness).len() == 2);
    assert_eq!(reasons(&harness), [RejectReason::TooManyFromAddress, RejectReason::TooManyConnections]);
    assert!(peers[2].has_ended() && peers[4].has_ended());
    assert_eq!(harness.accepted.len(), 3);
    // Closing one connection frees capacity under both limits.
    harness.net.abort(harness.accepted[0]);
    let (_peer, number) = harness.connected();
    assert!(harness.net.peer(number).is_some_and(|peer| peer.ip() == here));
}

#[test]
fn limits_count_the_connections_of_all_threads() {
    let limiter = Arc::new(ConnectionLimiter::new(ConnectionLimits {
        count_max: 2,
        per_address_max: Some(1),
        ..ConnectionLimits::default()
    }));
    let mut harnesses = [1, 2].map(|seed| Harness::with_limiter(seed, settings(), 64, Arc::clone(&limiter)));
    let (_peer, number) = harnesses[0].connected();
    let rejected = harnesses[1].connect();
    harnesses[1].tick_until(|_| rejected.has_ended());
    assert!(harnesses[1].events.contains(&NetEvent::Rejected { listener: 0, reason: RejectReason::TooManyFromAddress }));
    // A client of a third thread.
    limiter.admit(Ipv4Addr::new(10, 0, 0, 1).into(), ClientKind::Gateway).expect("capacity for a second client");
    assert!(limiter.admit(Ipv4Addr::new(10, 0, 0, 2).into(), ClientKind::Gateway).is_err());
    harnesses[0].net.abort(number);
    harnesses[0].tick_until(|harness| harness.reason_of(number).is_some());
    harnesses[1].connected();
}

fn both_protocols(sockets_max: usize) -> (Arc<ConnectionLimiter>, [Harness; 2]) {
    let limiter = Arc::new(ConnectionLimiter::new(ConnectionLimits { sockets_max, ..ConnectionLimits::default() }));
    let web = NetSettings { framing: Framing::WebSocket, ..settings() };
    let harnesses = [settings(), web].map(|settings| Harness::with_limiter(1, settings, 64, Arc::clone(&limiter)));
    (limiter, harnesses)
}

fn rejects(harness: &mut Harness) -> bool {
    let peer = harness.connect();
    let count = harness.accepted.len();
    harness.tick_until(|harness| peer.has_ended() || harness.accepted.len() > count);
    peer.has_ended()
}

/// Otherwise silent connections to one listener could use up the descriptors needed for files or for the other listener's
/// clients.
#[test]
fn pending_logins_are_limited_to_half_of_the_sockets() {
    let (_, [mut kafka, mut web]) = both_protocols(16);
    let _silent: Vec<_> = (0..20).map(|_| web.connected()).collect();
    assert_eq!(web.net.connections_count(), 8);
    assert!(web.events.contains(&NetEvent::Rejected { listener: 0, reason: RejectReason::Evicted }));
    assert_eq!((0..20).filter(|_| !rejects(&mut kafka)).count(), 8);
}

/// Otherwise a full node could not respond to its liveness probes.
#[test]
fn clients_cannot_use_the_sockets_reserved_for_others() {
    let (limiter, [mut kafka, mut web]) = both_protocols(16);
    let (_peer, number) = web.connected();
    assert!(web.net.on_login(number, false));
    assert_eq!((0..20).filter(|_| !rejects(&mut kafka)).count(), 13);
    assert!(!rejects(&mut web) && !rejects(&mut web));
    assert!(rejects(&mut web) && !web.net.on_login(web.accepted[1], false));
    // The socket is no longer a client's, but still counts until it is closed.
    web.net.close(number);
    assert!(limiter.has_room(ClientKind::Kafka) && rejects(&mut kafka) && rejects(&mut web));
}

/// Without a retry, connections in the backlog would be reported only when the next one arrives.
#[test]
fn accepting_pauses_and_resumes_after_any_error() {
    for error in [libc::EMFILE, libc::ENETDOWN, libc::EPERM].map(IoError) {
        let mut harness = Harness::new(1, settings(), 64);
        harness.sim.fail_next_accept(error);
        let _peer = harness.connect();
        harness.ticks(10);
        assert_eq!(harness.accepted.len(), 0);
        assert!(harness.events.contains(&NetEvent::Rejected { listener: 0, reason: RejectReason::Io(error) }));
        harness.now_ms = harness.net.deadline_ms().expect("a retry is scheduled");
        harness.tick();
        assert_eq!(harness.accepted.len(), 1);
    }
}

#[test]
fn a_persistently_failing_listener_retries_often_and_reports_rarely() {
    let mut harness = Harness::new(1, settings(), 64);
    (0..150).for_each(|_| harness.sim.fail_next_accept(IoError(libc::EMFILE)));
    let _peer = harness.connect();
    let started_ms = harness.now_ms;
    harness.ticks(10);
    while harness.accepted.is_empty() {
        harness.now_ms = harness.net.deadline_ms().expect("a retry is scheduled");
        harness.tick();
    }
    assert_eq!(harness.now_ms - started_ms, 15_000);
    assert_eq!(harness.events.iter().filter(|event| matches!(event, NetEvent::Rejected { .. })).count(), 2);
}

use super::fixture::{Fixture, SETTINGS};
use super::frames::{DEFAULT_FETCH, Frame, Produced, fetch, produce};
use crate::fast_path::Outcome;
use crate::io::disk::sim::SimDisk;
use crate::protocol::records::batch::BatchError;
use crate::storage::types::Offset;
use crate::storage::{AppendError, StoreConfig};
use crate::testing::sim::harness::{Harness, small_config, small_log};
use crate::testing::sim::tests::fixture::{batch_of, contents_of, sequenced};

#[test]
fn batches_are_stored_and_responses_are_in_request_order() {
    let mut fixture = Fixture::standard(1);
    let mut client = fixture.connect();
    for number in 0..20 {
        let batches = [(0, batch_of(number, 200)), (2, batch_of(100 + number, 300))];
        client.send(&produce(number as i32, -1, "t", &batches));
    }
    for number in 0..20 {
        let stored = |index| Produced { index, error_code: 0, base: number };
        assert_eq!(fixture.await_produce_response(&mut client), (number as i32, vec![stored(0), stored(2)]));
    }
    assert!(fixture.js_frames.is_empty());
    assert_eq!(fixture.fast_path.env.counters.requests, 20);
}

#[test]
fn rejection_response_from_javascript_keeps_its_position_in_the_order() {
    let mut fixture = Fixture::standard(2);
    let mut client = fixture.connect();
    let mut damaged = batch_of(1, 200);
    *damaged.last_mut().unwrap() ^= 1;
    client.send(&produce(1, -1, "t", &[(0, batch_of(0, 200)), (1, damaged)]));
    client.send(&produce(2, -1, "t", &[(0, batch_of(2, 200))]));
    fixture.run_until(|fixture| fixture.fast_path.kafka.produces.rejections_count() == 1);
    (0..50).for_each(|_| fixture.run());
    assert!(client.read_response(usize::MAX).is_none(), "the second response waits for the first");
    let rejection = fixture.fast_path.kafka.produces.take_rejection().unwrap();
    let outcomes: Vec<&Outcome> = rejection.outcomes.iter().map(|(outcome, _)| outcome).collect();
    assert!(matches!(outcomes[0], Outcome::Stored(ack) if ack.base == Offset(0)));
    assert!(matches!(outcomes[1], Outcome::Rejected(AppendError::Batch(BatchError::CorruptBatch { .. }))));
    assert!(rejection.outline.len() < 100, "the outline has no records");
    fixture.fast_path.kafka.clients.respond_to_rejected(rejection.connection, rejection.request, vec![0, 0, 0, 4, 9, 9, 9, 9]);
    assert_eq!(fixture.await_response(&mut client), [9; 4]);
    assert_eq!(fixture.await_produce_response(&mut client).1[0].base, 1);
}

#[test]
fn forced_slow_path_applies_until_the_client_is_admitted_again() {
    let mut fixture = Fixture::standard(11);
    let mut client = fixture.connect();
    client.send(&Frame::request(18, 2, 0).0);
    fixture.run_until(|fixture| !fixture.js_frames.is_empty());
    let number = fixture.js_frames[0].0;
    fixture.respond_from_js(&[0; 4]);
    fixture.await_response(&mut client);
    fixture.fast_path.kafka.clients.force_slow_path(number);
    client.send(&produce(1, -1, "t", &[(0, batch_of(0, 200))]));
    fixture.run_until(|fixture| !fixture.js_frames.is_empty());
    fixture.respond_from_js(&[0; 4]);
    fixture.await_response(&mut client);
    assert_eq!(fixture.fast_path.env.counters.requests, 0);
    fixture.fast_path.kafka.clients.admit(number);
    client.send(&produce(3, -1, "t", &[(0, batch_of(0, 200))]));
    assert_eq!(fixture.await_produce_response(&mut client).1[0].base, 0);
}

/// A disk write can take arbitrarily long, so the request's timeout bounds the wait.
#[test]
fn timed_out_request_is_reported_and_its_late_ack_is_ignored() {
    let mut fixture = Fixture::standard(8);
    let mut client = fixture.connect();
    client.send(&produce(0, -1, "t", &[(1, batch_of(0, 200))]));
    fixture.await_produce_response(&mut client);
    fixture.is_disk_stalled = true;
    client.send(&produce(1, -1, "t", &[(0, batch_of(1, 200))]));
    fixture.run_until(|fixture| fixture.fast_path.env.counters.requests == 2);
    // The request asked for 1 s, but the minimum timeout is 5 s.
    fixture.elapsed_ms += 4_000;
    (0..20).for_each(|_| fixture.run());
    assert_eq!(fixture.fast_path.kafka.produces.rejections_count(), 0);
    fixture.elapsed_ms += 6_000;
    fixture.run_until(|fixture| fixture.fast_path.kafka.produces.rejections_count() == 1);
    let rejection = fixture.fast_path.kafka.produces.take_rejection().unwrap();
    assert_eq!(rejection.outcomes, [(Outcome::TimedOut, 0)]);
    fixture.fast_path.kafka.clients.respond_to_rejected(rejection.connection, rejection.request, vec![0, 0, 0, 1, 7]);
    assert_eq!(fixture.await_response(&mut client), [7]);
    fixture.is_disk_stalled = false;
    client.send(&fetch(2, DEFAULT_FETCH, "t", &[(0, 0)]));
    assert_eq!(contents_of(&fixture.await_fetch_response(&mut client).1[0].records), [1]);
}

#[test]
fn batch_stored_before_its_deadline_is_checked_does_not_time_out() {
    let mut fixture = Fixture::standard(10);
    let mut client = fixture.connect();
    fixture.is_disk_stalled = true;
    client.send(&produce(1, -1, "t", &[(0, batch_of(0, 200))]));
    fixture.run_until(|fixture| fixture.fast_path.env.counters.requests == 1);
    let now = fixture.now();
    while !fixture.store().has_events() {
        fixture.store().wait(now);
        fixture.store().poll_io(now);
    }
    fixture.elapsed_ms += 10_000;
    assert_eq!(fixture.await_produce_response(&mut client).1[0].error_code, 0);
}

#[test]
fn retried_batch_is_stored_once() {
    let mut fixture = Fixture::standard(3);
    let (mut client, mut other) = (fixture.connect(), fixture.connect());
    client.send(&produce(1, -1, "t", &[(0, sequenced(1, 0))]));
    fixture.await_produce_response(&mut client);
    other.send(&produce(2, -1, "t", &[(0, sequenced(1, 0))]));
    assert_eq!(fixture.await_produce_response(&mut other).1[0], Produced { index: 0, error_code: 0, base: 0 });
    other.send(&fetch(3, DEFAULT_FETCH, "t", &[(0, 0)]));
    assert_eq!(contents_of(&fixture.await_fetch_response(&mut other).1[0].records), [1]);
}

#[test]
fn disconnecting_before_the_response_leaks_no_memory() {
    let mut fixture = Fixture::standard(4);
    for content in 0..50 {
        let client = fixture.connect();
        client.send(&produce(1, -1, "t", &[(0, batch_of(content, 2000))]));
        (0..content % 7).for_each(|_| fixture.run());
        client.reset();
    }
    fixture.run_until(|fixture| fixture.closed == 50);
    let mut client = fixture.connect();
    client.send(&produce(1, -1, "t", &[(0, batch_of(50, 100))]));
    fixture.await_produce_response(&mut client);
    assert_eq!(fixture.fast_path.request_memory_size(), 0);
}

#[test]
fn pipelining_client_returns_to_the_fast_path() {
    let mut fixture = Fixture::standard(5);
    let mut client = fixture.connect();
    client.send(&Frame::request(3, 0, 7).0);
    for number in 0..5 {
        client.send(&produce(number, -1, "t", &[(0, batch_of(number as u64, 100))]));
    }
    fixture.run_until(|fixture| fixture.js_frames.len() == 1);
    (0..50).for_each(|_| fixture.run());
    assert_eq!(fixture.fast_path.env.counters.requests, 0, "responses must be in request order");
    fixture.respond_from_js(&[7]);
    assert_eq!(fixture.await_response(&mut client), [7]);
    for number in 0..5 {
        assert_eq!(fixture.await_produce_response(&mut client).0, number);
    }
    assert_eq!((fixture.fast_path.env.counters.requests, fixture.js_frames.len()), (5, 0));
}

#[test]
fn ineligible_produce_requests_take_the_slow_path() {
    let mut fixture = Fixture::standard(6);
    let batch = || batch_of(1, 100);
    let ineligible = [
        produce(1, 2, "t", &[(0, batch())]),
        produce(1, -1, "u", &[(0, batch())]),
        produce(1, -1, "t", &[(3, batch())]),
        produce(1, -1, "t", &[(0, batch()), (0, batch())]),
        produce(1, -1, "t", &[(0, batch()), (1, Vec::new())]),
        produce(1, -1, "t", &[(0, batch_of(1, 80_000))]),
    ];
    for (index, frame) in ineligible.iter().enumerate() {
        let client = fixture.connect();
        client.send(frame);
        fixture.run_until(|fixture| fixture.js_frames.len() == index + 1);
    }
    fixture.fast_path.env.routing.accepts_writes = false;
    fixture.connect().send(&produce(1, -1, "t", &[(0, batch())]));
    fixture.run_until(|fixture| fixture.js_frames.len() == ineligible.len() + 1);
    assert_eq!((fixture.fast_path.env.counters.requests, fixture.fast_path.env.counters.copied_size), (0, 0));
}

#[test]
fn only_watched_partitions_wake_javascript_on_advance() {
    let mut fixture = Fixture::standard(7);
    let mut client = fixture.connect();
    let (first, second) = (fixture.handles[0], fixture.handles[1]);
    fixture.store().set_watchers_count(second, 1);
    client.send(&produce(1, -1, "t", &[(0, batch_of(1, 100))]));
    fixture.await_produce_response(&mut client);
    assert!(!fixture.fast_path.has_js_events() && fixture.store_events.is_empty());
    assert_eq!(fixture.store().partition(first).map(|state| state.high_watermark().0), Some(1));
    client.send(&produce(2, -1, "t", &[(1, batch_of(1, 100))]));
    fixture.await_produce_response(&mut client);
    assert!(matches!(fixture.store_events[..], [crate::storage::Event::HighWatermark { partition }] if partition == second));
}

#[test]
fn ring_is_drained_even_if_it_takes_several_ticks() {
    let disk = SimDisk::seeded(2);
    let config = StoreConfig { slots_per_tick: 4, ..small_config() };
    let mut fixture = Fixture::over(Harness::on_sim_disk(&disk, config), 2, SETTINGS).with_topic(8, small_log());
    let mut client = fixture.connect();
    client.send(&produce(0, -1, "t", &[(0, batch_of(0, 100))]));
    fixture.await_produce_response(&mut client);
    let batches: Vec<_> = (0..8).map(|index| (index, batch_of(10, 100))).collect();
    client.send(&produce(1, -1, "t", &batches));
    for _ in 0..500 {
        fixture.poll_io();
        disk.advance(1_000_000);
        if client.read_response(usize::MAX).is_some() {
            return;
        }
    }
    panic!("four of the eight batches are still in the ring");
}

#[test]
fn requests_take_the_slow_path_while_an_oversize_batch_bypasses_the_ring() {
    let mut fixture = Fixture::standard(9);
    let mut client = fixture.connect();
    fixture.fast_path.set_shard_paused(0, true);
    // All are handed over at once, because JavaScript tracks each request's timeout.
    for number in 1..=3 {
        client.send(&produce(number, -1, "t", &[(0, batch_of(0, 200))]));
    }
    fixture.run_until(|fixture| fixture.js_frames.len() == 3);
    fixture.fast_path.set_shard_paused(0, false);
    let mut other = fixture.connect();
    other.send(&produce(2, -1, "t", &[(0, batch_of(1, 200))]));
    assert_eq!(fixture.await_produce_response(&mut other).0, 2);
    assert!(client.read_response(usize::MAX).is_none());
}

/// For topics that need slow-path validation. Pipelining would be lost if each request waited for the previous response.
#[test]
fn slow_path_requests_are_handed_over_without_waiting() {
    let mut fixture = Fixture::standard(8);
    fixture.set_policy(|policy| policy.produce = None);
    let client = fixture.connect();
    for number in 1..=3 {
        client.send(&produce(number, -1, "t", &[(0, batch_of(0, 200))]));
    }
    fixture.run_until(|fixture| fixture.js_frames.len() == 3);
}

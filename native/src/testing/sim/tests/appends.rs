//! Appends from each origin, with batches of all sizes, and with a full ring.

use super::fixture::{Fixture, Response, batch_of, builder_of, id};
use super::replica_fixture::role;
use crate::protocol::records::batch::{BatchError, BatchHeader};
use crate::protocol::records::crc32c::crc32c;
use crate::ring::ClaimError;
use crate::ring::layout::payload_size_max;
use crate::storage::log::config::LogConfig;
use crate::storage::log::partition::AppendOrigin;
use crate::storage::replica::RoleAssignment;
use crate::storage::types::Offset;
use crate::storage::{AppendError, StoreError};
use crate::testing::sim::harness::small_log;
use crate::testing::sim::roles::{THIS_NODE, sole_leader};

fn from_leader(content: u64, base: i64, leader_epoch: i32) -> Vec<u8> {
    builder_of(content, 100).base_offset(base).leader_epoch(leader_epoch).finish()
}

#[test]
fn log_append_time_is_stamped_with_a_valid_crc() {
    let mut fixture = Fixture::with_partition(1, LogConfig { is_log_append_time: true, ..small_log() });
    let mut acks = Vec::new();
    for content in 0..3 {
        fixture.advance_ms(10);
        acks.push(fixture.append(id(1), &batch_of(content, 500)));
    }
    let check = |fixture: &mut Fixture, from: &str| {
        for ((header, bytes), ack) in fixture.batches(id(1)).into_iter().zip(&acks) {
            assert!(header.attributes.is_log_append_time(), "{from}");
            assert!(ack.timestamp > 1_700_000_000_000);
            assert_eq!((header.max_timestamp, header.crc), (ack.timestamp, ack.crc), "{from}");
            assert_eq!(crc32c(&bytes[21..]), header.crc, "{from}");
        }
    };
    check(&mut fixture, "ring memory");
    assert!(acks[0].timestamp < acks[2].timestamp);
    fixture.reopen_after_power_loss(3);
    assert_eq!(fixture.contents(id(1)), vec![0, 1, 2]);
    check(&mut fixture, "a segment written by replay");
}

#[test]
fn follower_keeps_the_leaders_offsets_and_epochs_including_gaps() {
    let mut fixture = Fixture::with_partition(1, small_log());
    for (content, base, leader_epoch) in [(1, 5, 3), (2, 6, 3), (3, 20, 8)] {
        assert_eq!(fixture.append_as_follower(id(1), &from_leader(content, base, leader_epoch)), Ok(()));
    }
    let read = |fixture: &mut Fixture| -> Vec<(i64, i32)> {
        fixture.batches(id(1)).iter().map(|(header, _)| (header.base_offset, header.leader_epoch)).collect()
    };
    let expected = vec![(5, 3), (6, 3), (20, 8)];
    assert_eq!(read(&mut fixture), expected);
    fixture.reopen_after_power_loss(2);
    assert_eq!(read(&mut fixture), expected);
    fixture.reopen_after_close();
    assert_eq!(read(&mut fixture), expected);
    assert_eq!(fixture.partition(id(1)).epochs().epoch_of(19), Some(3));
}

#[test]
fn follower_rejects_offsets_below_its_end_and_decreasing_epochs() {
    let mut fixture = Fixture::with_partition(1, small_log());
    assert_eq!(fixture.append_as_follower(id(1), &from_leader(1, 5, 3)), Ok(()));
    let below = fixture.append_as_follower(id(1), &from_leader(2, 5, 3));
    assert_eq!(below, Err(AppendError::OffsetBelowEnd { end: Offset(6), got: Offset(5) }));
    let older_epoch = fixture.append_as_follower(id(1), &from_leader(2, 6, 2));
    assert_eq!(older_epoch, Err(AppendError::LeaderEpochRegression { latest: 3, got: 2 }));
    assert_eq!(fixture.contents(id(1)), vec![1], "nothing was written");
}

/// The controller relies on the start count to tell that a node has restarted, and then assigns new leader epochs (rule 15).
#[test]
fn restart_raises_the_start_count_even_if_the_last_run_left_no_data() {
    let mut fixture = Fixture::with_partition(1, small_log());
    fixture.append(id(1), &batch_of(1, 100));
    let mut seen = vec![fixture.shard().incarnation];
    for seed in 0..3 {
        // This batch gets an offset and may have been read, but can be lost with the power.
        fixture.submit(id(1), &batch_of(90 + seed, 100));
        fixture.tick();
        fixture.reopen_after_power_loss(seed);
        seen.push(fixture.shard().incarnation);
    }
    assert!(seen.windows(2).all(|pair| pair[0] < pair[1]), "{seen:?}");
    let ack = fixture.append(id(1), &batch_of(2, 100));
    assert_eq!(ack.leader_epoch, fixture.partition(id(1)).leader_epoch());
}

#[test]
fn append_after_truncation_requires_a_new_leader_epoch() {
    let mut fixture = Fixture::replica(1, small_log());
    fixture.assign(&sole_leader(THIS_NODE, 1));
    fixture.append_each(id(1), 0..4, 100);
    assert_eq!(fixture.cut(4), Response::Failed(StoreError::NotFollower));
    fixture.assign(&RoleAssignment { unclean_epoch: 2, ..role(2, 2) });
    assert_eq!(fixture.cut(2), Response::Done);
    assert_eq!(fixture.expect_rejection(id(1), &batch_of(9, 100)), AppendError::NotLeader);
    fixture.assign(&RoleAssignment { replicas: vec![1], isr: vec![1], ..role(1, 3) });
    assert_eq!(fixture.append(id(1), &batch_of(10, 100)).leader_epoch, 3);
    assert_eq!(fixture.contents(id(1)), vec![0, 1, 10]);
}

#[test]
fn batch_larger_than_a_quarter_ring_uses_its_own_buffer_and_keeps_order() {
    let mut fixture = Fixture::with_partition(1, small_log());
    fixture.append(id(1), &batch_of(1, 100));
    let request_ids = [
        fixture.submit(id(1), &batch_of(2, 100)),
        fixture.submit(id(1), &batch_of(3, 100 << 10)),
        fixture.submit(id(1), &batch_of(4, 100)),
    ];
    for request_id in request_ids {
        assert!(matches!(fixture.await_response(request_id), Response::Appended(_)));
    }
    assert_eq!(fixture.contents(id(1)), vec![1, 2, 3, 4], "the large batch did not overtake the batch in the ring");
    fixture.reopen_after_power_loss(7);
    fixture.assert_no_acked_data_lost();
    fixture.append(id(1), &batch_of(5, 100 << 10));
    fixture.reopen_after_close();
    fixture.assert_no_acked_data_lost();
    assert_eq!(fixture.contents(id(1)), vec![1, 2, 3, 4, 5]);
}

#[test]
fn rejects_oversized_or_corrupt_batches_from_the_ring_or_a_buffer() {
    let mut fixture = Fixture::with_partition(1, LogConfig { batch_size_max: 50 << 10, ..small_log() });
    assert!(matches!(fixture.expect_rejection(id(1), &batch_of(1, 60 << 10)), AppendError::Batch(_)));
    fixture.create(id(2), LogConfig { batch_size_max: 1000, ..small_log() });
    assert!(matches!(fixture.expect_rejection(id(2), &batch_of(1, 2000)), AppendError::Batch(_)));
    let mut damaged = batch_of(1, 100);
    damaged[80] ^= 1;
    assert!(matches!(fixture.expect_rejection(id(2), &damaged), AppendError::Batch(_)));
    assert_eq!(fixture.append(id(2), &batch_of(2, 100)).base, Offset(0), "the rejected batches were not written");
}

#[test]
fn full_ring_applies_back_pressure_and_recovers() {
    let mut fixture = Fixture::with_partition(1, small_log());
    let mut count = 0;
    while fixture.try_submit(id(1), &batch_of(count, 5000), AppendOrigin::Leader).is_some() {
        count += 1;
        assert!(count < 100, "the ring is bounded");
    }
    // The batch that did not fit was never sent, so start again from it.
    let total = count + 60;
    for content in count..total {
        let bytes = batch_of(content, 5000);
        assert!(
            fixture.run_until(|fixture| fixture.try_submit(id(1), &bytes, AppendOrigin::Leader).is_some()),
            "the ring never freed any space"
        );
    }
    fixture.run_until_idle();
    assert_eq!(fixture.acks.len() as u64, total);
    assert_eq!(fixture.contents(id(1)), (0..total).collect::<Vec<u64>>());
}

#[test]
fn producer_bytes_are_stored_unchanged() {
    let mut fixture = Fixture::with_partition(1, small_log());
    let sent: Vec<Vec<u8>> = (0..5).map(|content| batch_of(content, 700)).collect();
    for bytes in &sent {
        fixture.append(id(1), bytes);
    }
    fixture.reopen_after_power_loss(1);
    for ((header, stored), sent) in fixture.batches(id(1)).into_iter().zip(&sent) {
        assert_eq!(stored[21..], sent[21..]);
        assert_eq!(header.crc, BatchHeader::parse(sent).expect("a batch").crc);
    }
}

#[test]
fn follower_rejects_a_batch_without_a_leader_epoch() {
    let mut fixture = Fixture::with_partition(1, small_log());
    let rejected = AppendError::LeaderEpochRegression { latest: 0, got: -1 };
    assert_eq!(fixture.append_as_follower(id(1), &from_leader(1, 0, -1)), Err(rejected));
    assert_eq!(fixture.append_as_follower(id(1), &from_leader(1, 0, 0)), Ok(()));
    fixture.reopen_after_power_loss(1);
    assert_eq!(fixture.read(id(1), 0), Ok(from_leader(1, 0, 0)));
}

#[test]
fn rejects_batches_above_the_recovery_size_limit_from_any_origin() {
    let mut fixture = Fixture::with_partition(1, LogConfig { batch_size_max: 1 << 20, ..small_log() });
    let large = batch_of(1, 260 << 10);
    let rejected = AppendError::Batch(BatchError::TooLarge { size: large.len() as u32, max: 256 << 10 });
    assert_eq!(fixture.expect_rejection(id(1), &large), rejected, "the topic allows this size, but the node's limit does not");
    assert_eq!(fixture.append_as_follower(id(1), &large), Err(rejected));
    fixture.append(id(1), &batch_of(2, 1000));
}

#[test]
fn poll_io_requests_a_tick_for_an_ack_but_not_for_a_segment_write() {
    let mut fixture = Fixture::with_partition(1, small_log());
    fixture.submit(id(1), &batch_of(1, 500));
    fixture.tick();
    let (mut polls, mut ticks) = (0, 0);
    while fixture.acks.is_empty() {
        fixture.disk.advance(10_000);
        polls += 1;
        if fixture.poll_io() {
            fixture.tick();
            ticks += 1;
        }
        assert!(polls < 100_000, "the journal write never completed");
    }
    assert!(ticks <= 2 && ticks < polls, "{ticks} ticks in {polls} polls");
    fixture.store().flush_all();
    fixture.tick();
    while fixture.store().io().in_flight() > 0 {
        fixture.disk.advance(10_000);
        assert!(!fixture.poll_io(), "a segment write produces no event");
    }
    assert!(fixture.store().counters().segment_bytes > 0);
    assert_eq!(fixture.contents(id(1)), vec![1]);
}

/// The newest half of a ring is retained for live readers, in whole slots. A large batch and the padding before it may need
/// some of that space.
#[test]
fn blocked_claim_gets_space_when_the_store_goes_to_sleep() {
    let mut fixture = Fixture::with_partition(8, small_log());
    let size = payload_size_max(fixture.store().ring(0).window_size() as usize);
    let mut rejected = 0;
    for content in 0..100 {
        fixture.append_each(id(1), 10 * content..10 * content + 1 + content % 5, size * 2 / 3);
        fixture.run_until_idle();
        let shard = fixture.shard();
        let claim = shard.ring.claim(size).or_else(|error| {
            assert_eq!(error, ClaimError::WouldBlock);
            rejected += 1;
            // The store was awake, so the doorbell was not rung, and no further tick will run.
            assert!(shard.store.before_sleep());
            shard.ring.claim(size)
        });
        shard.ring.abort(claim.expect("the retained memory was released"));
        shard.store.awake();
        fixture.run_until_idle();
    }
    assert!(rejected > 0);
}

#[test]
fn close_writes_an_append_that_waits_for_a_new_segment_without_waiting_for_a_timer() {
    let mut fixture = Fixture::with_partition(1, small_log());
    fixture.append(id(1), &batch_of(0, 24 << 10));
    fixture.checkpoint();
    fixture.run_until_idle();
    fixture.submit(id(1), &batch_of(1, 100));
    let mut stopped_clock = std::iter::repeat_n(fixture.harness.now(), 10_000);
    fixture.store().close(|| stopped_clock.next().expect("close does not spin")).expect("closes");
    fixture.reopen_after_power_loss(1);
    assert_eq!(fixture.contents(id(1)), vec![0, 1]);
}

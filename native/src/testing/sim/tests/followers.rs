//! A store that follows another node's log (durability.md rules 30 and 31).

use super::fixture::{Fixture, Response, batch_of, buffered, contents_of, id, sequenced};
use super::replica_fixture::role;
use crate::storage::log::config::LogConfig;
use crate::storage::replica::{Role, RoleAssignment};
use crate::storage::types::Offset;
use crate::storage::{AppendError, PartitionOp, ReadError, StoreError};
use crate::testing::sim::harness::small_log;

fn follower(seed: u64, config: LogConfig) -> Fixture {
    let mut fixture = Fixture::replica(seed, config);
    fixture.assign(&role(2, 1));
    fixture
}

/// Elects the store, and returns the contents of its log.
fn elect(fixture: &mut Fixture, leader_epoch: i32) -> Vec<u64> {
    fixture.assign(&role(1, leader_epoch));
    let end = fixture.offsets().log_end;
    fixture.followers_reach(end.0);
    fixture.contents(id(1))
}

#[test]
fn batch_after_a_rejected_one_is_rejected_too_and_leaves_no_hole() {
    let mut fixture = follower(1, small_log());
    fixture.copy(0..2, 100);
    fixture.disk.set_capacity(Some(0));
    let too_large_for_the_segment = fixture.receive(2, 1, 24 << 10);
    assert_eq!(fixture.await_response(too_large_for_the_segment), Response::Rejected(AppendError::NoSpace));
    fixture.disk.set_capacity(None);
    let next = fixture.receive(3, 1, 100);
    assert_eq!(
        fixture.await_response(next),
        Response::Rejected(AppendError::UnexpectedEnd { end: Offset(2), expected: Offset(3) })
    );
    fixture.copy(2..4, 100);
    assert_eq!(elect(&mut fixture, 2), [0, 1, 2, 3]);
}

#[test]
fn batch_from_an_earlier_leader_is_rejected_even_if_it_was_already_waiting() {
    let mut fixture = follower(2, small_log());
    let waiting_for_space = fixture.receive(0, 1, 100);
    fixture.assign(&role(3, 2));
    let late = fixture.receive(0, 1, 100);
    for request_id in [waiting_for_space, late] {
        assert_eq!(fixture.await_response(request_id), Response::Rejected(AppendError::NotFollower));
    }
    assert_eq!(fixture.expect_rejection(id(1), &batch_of(0, 100)), AppendError::NotLeader);
    assert_eq!(fixture.offsets().log_end, Offset(0));
}

#[test]
fn log_start_follows_the_leaders_only_after_the_high_watermark_that_came_with_it() {
    let mut fixture = follower(3, small_log());
    fixture.copy(0..4, 100);
    fixture.leader_reports(6, 3);
    fixture.run_until_idle();
    assert_eq!((fixture.offsets().log_start, fixture.offsets().high_watermark), (Offset(0), Offset(4)));
    fixture.leader_reports(9, 3);
    fixture.copy(4..6, 100);
    assert_eq!((fixture.offsets().log_start, fixture.offsets().high_watermark), (Offset(3), Offset(6)));
}

#[test]
fn committed_records_are_truncated_only_after_an_unclean_election_also_across_a_restart() {
    let mut fixture = follower(4, small_log());
    fixture.copy(0..6, 100);
    fixture.leader_reports(4, 0);
    fixture.checkpoint();
    fixture.reopen_after_power_loss(1);
    assert_eq!((fixture.offsets().high_watermark, fixture.offsets().log_end), (Offset(4), Offset(6)));
    assert_eq!(fixture.cut(5), Response::Failed(StoreError::NotFollower));
    // This unclean election came before the records were written.
    fixture.assign(&RoleAssignment { unclean_epoch: 1, ..role(3, 2) });
    let refusal = Response::Failed(StoreError::BelowHighWatermark { high_watermark: Offset(4), to: Offset(3) });
    assert_eq!(fixture.partition_op(id(1), PartitionOp::Reset { to: Offset(3) }), refusal);
    assert_eq!((fixture.cut(3), fixture.cut(4)), (refusal, Response::Done));
    fixture.assign(&RoleAssignment { unclean_epoch: 3, ..role(2, 3) });
    assert_eq!(fixture.cut(1), Response::Done);
    let request_ids = [1, 2, 3].map(|offset| fixture.receive(offset, 3, 100));
    assert!(fixture.run_until(|fixture| fixture.offsets().durable_end == Offset(4)), "{request_ids:?} were rejected");
    fixture.reopen_after_power_loss(2);
    assert_eq!(fixture.offsets().high_watermark, Offset(1), "the new records were never committed");
}

#[test]
fn replica_that_restarted_fifty_times_and_truncated_can_lead_in_a_low_epoch() {
    let mut fixture = follower(5, small_log());
    fixture.copy(0..3, 100);
    (0..50).for_each(|_| fixture.reopen_after_kill());
    fixture.assign(&role(3, 2));
    assert_eq!(fixture.cut(2), Response::Done);
    assert_eq!(elect(&mut fixture, 3), [0, 1]);
    let request_id = fixture.submit(id(1), &batch_of(2, 100));
    fixture.run_until_idle();
    fixture.followers_reach(3);
    assert!(matches!(fixture.response(request_id), Some(Response::Appended(ack)) if ack.leader_epoch == 3));
}

#[test]
fn replica_that_is_elected_during_a_truncation_commits_nothing_that_is_cut() {
    for replicas in [vec![1, 2, 3], vec![1]] {
        let mut fixture = follower(6, small_log());
        fixture.copy(0..5, 100);
        let truncation = fixture.request_partition_op(id(1), PartitionOp::Truncate { to: Offset(2) });
        fixture.assign(&RoleAssignment { replicas, isr: vec![1], min_in_sync_replicas: 1, ..role(1, 2) });
        assert_eq!((fixture.status().role, fixture.offsets().high_watermark), (Role::None, Offset(0)));
        assert_eq!(fixture.await_response(truncation), Response::Done);
        assert!(fixture.status().role == Role::Leader && fixture.partition(id(1)).replica().is_high_watermark_known());
        assert_eq!(fixture.append(id(1), &batch_of(9, 100)).base, Offset(2));
    }
}

#[test]
fn truncation_and_its_recovery_read_a_bounded_part_of_the_log_and_keep_the_producer() {
    const COUNT: u64 = 600;
    const READ_SIZE_MAX: u64 = 64 << 10;
    for (seed, config) in [(7, small_log()), (8, buffered())] {
        // Two segments of 3 MiB.
        let mut fixture = follower(seed, LogConfig { segment_size_max: 3 << 20, ..config });
        fixture.copy(0..COUNT, 10_000);
        fixture.leader_reports(COUNT - 10, 0);
        fixture.checkpoint();
        let cut_cheaply = |fixture: &mut Fixture, to: u64| {
            let before = fixture.disk.segment_read_size();
            assert_eq!(fixture.cut(to), Response::Done);
            assert!(fixture.disk.segment_read_size() - before < READ_SIZE_MAX, "truncation to {to}");
        };
        // More than the five batches that are kept for duplicate detection, and below the recovery point.
        fixture.assign(&role(3, 2));
        cut_cheaply(&mut fixture, COUNT - 7);
        fixture.copy(COUNT - 7..COUNT - 5, 100);
        fixture.assign(&role(2, 3));
        cut_cheaply(&mut fixture, COUNT - 6);

        let before = fixture.disk.segment_read_size();
        fixture.reopen_after_kill();
        assert!(fixture.disk.segment_read_size() - before < READ_SIZE_MAX, "recovery");

        // A crash leaves the active segment without an index.
        fixture.assign(&role(2, 3));
        fixture.copy(COUNT - 6..COUNT + 2, 100);
        fixture.reopen_after_kill();
        fixture.assign(&role(3, 4));
        cut_cheaply(&mut fixture, COUNT - 5);

        assert_eq!(elect(&mut fixture, 5), (0..COUNT - 5).collect::<Vec<_>>());
        let next = (COUNT - 5) as i32;
        let gap = fixture.expect_rejection(id(1), &sequenced(0, next + 1));
        assert_eq!(gap, fixture.sequence_error(id(1), next, next + 1));
        assert_eq!(fixture.append(id(1), &sequenced(0, next - 5)).base, Offset(COUNT - 10));
    }
}

#[test]
fn late_retry_of_a_batch_that_the_previous_leader_stored_is_a_duplicate() {
    let mut fixture = follower(9, small_log());
    fixture.copy(0..3, 100);
    elect(&mut fixture, 2);
    for sequence in 3..12 {
        fixture.submit(id(1), &sequenced(0, sequence));
    }
    fixture.run_until_idle();
    fixture.followers_reach(12);
    let retry = fixture.append(id(1), &sequenced(0, 1));
    assert_eq!((retry.base, retry.is_duplicate), (Offset(1), true));
    // No client has more than five batches in flight to one leader.
    assert_eq!(fixture.expect_rejection(id(1), &sequenced(0, 3)), fixture.sequence_error(id(1), 12, 3));
}

#[test]
fn replica_that_returns_is_created_only_once_its_tombstone_is_gone() {
    for seed in 0..8 {
        let mut fixture = follower(seed, small_log());
        fixture.copy(0..5, 100);
        fixture.store().request_checkpoint();
        // The topic stays in the metadata. The deletion meets the checkpoint at a different stage for each seed.
        (0..2 * seed).for_each(|_| fixture.tick_and_step());
        assert_eq!(fixture.partition_op(id(1), PartitionOp::Delete), Response::Done);
        let tombstone = fixture.paths().tombstone(&id(1));
        assert!(fixture.disk.is_directory(&tombstone), "seed {seed}");
        fixture.create(id(1), small_log());
        assert!(!fixture.disk.is_directory(&tombstone), "seed {seed}");
        fixture.assign(&role(2, 2));
        fixture.copy(0..3, 200);
        fixture.reopen_after_power_loss(seed);
        assert_eq!(elect(&mut fixture, 3), [0, 1, 2]);
    }
}

#[test]
fn consumers_read_up_to_the_high_watermark_from_memory_and_from_files() {
    for config in [small_log(), buffered()] {
        let mut fixture = follower(20, config);
        fixture.copy(0..4, 100);
        fixture.leader_reports(2, 0);
        assert_eq!(contents_of(&fixture.read(id(1), 0).unwrap()), [0, 1]);
        fixture.checkpoint();
        assert_eq!(contents_of(&fixture.read(id(1), 0).unwrap()), [0, 1]);
        assert_eq!([2, 4, 5].map(|offset| fixture.read(id(1), offset)), [Ok(vec![]), Ok(vec![]), Err(ReadError::NotLeader)]);
    }
}

#[test]
fn a_consumer_at_the_tail_forces_no_segment_write() {
    let mut fixture = follower(21, small_log());
    fixture.copy(0..1, 100);
    fixture.receive(1, 1, 100);
    fixture.receive(2, 1, 100);
    assert!(fixture.run_until(|fixture| fixture.offsets().durable_end == Offset(3)));
    fixture.leader_reports(2, 0);
    assert_eq!(contents_of(&fixture.read(id(1), 1).unwrap()), [1]);
    assert!(fixture.partition(id(1)).positions().written().offset <= Offset(1));
}

#[test]
fn consumers_are_served_only_in_the_isr_and_after_the_leader_has_accepted_the_log() {
    let mut fixture = follower(22, small_log());
    fixture.copy(0..2, 100);
    fixture.leader_reports(2, 0);
    let is_served = |fixture: &mut Fixture| fixture.read(id(1), 0) != Err(ReadError::NotLeader);
    assert!(is_served(&mut fixture));
    fixture.assign(&RoleAssignment { isr: vec![2, 3], partition_epoch: 11, ..role(2, 1) });
    assert!(!is_served(&mut fixture));
    fixture.assign(&role(3, 2));
    assert!(!is_served(&mut fixture));
    fixture.leader_reports(2, 0);
    assert!(is_served(&mut fixture));
}

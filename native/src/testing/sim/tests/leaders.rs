//! A store that leads a replicated partition (durability.md rules 26 to 29).

use super::fixture::{Fixture, Response, batch_of, buffered, contents_of, id, sequenced};
use super::replica_fixture::role;
use crate::storage::log::config::LogConfig;
use crate::storage::replica::{LAG_MAX_MS, NO_NODE, RoleAssignment};
use crate::storage::types::{Offset, RequestId};
use crate::storage::{AppendError, FollowerRead, PartitionOp, ReadError, StoreConfig, StoreError};
use crate::testing::sim::harness::{small_config, small_log};

fn leader(seed: u64, config: LogConfig) -> Fixture {
    let mut fixture = Fixture::replica(seed, config);
    fixture.assign(&role(1, 1));
    fixture
}

fn is_rejected(fixture: &mut Fixture, request_id: u64, error: AppendError) -> bool {
    fixture.await_response(request_id) == Response::Rejected(error)
}

#[test]
fn partition_without_a_role_accepts_and_serves_nothing() {
    let mut fixture = Fixture::replica(1, small_log());
    assert_eq!(fixture.expect_rejection(id(1), &sequenced(0, 0)), AppendError::NotLeader);
    assert_eq!(fixture.read(id(1), 0), Err(ReadError::NotLeader));
    assert_eq!(fixture.partition_op(id(1), PartitionOp::LogStart { to: Offset(0) }), Response::Failed(StoreError::NotLeader));
    fixture.assign(&role(1, 1));
    let overtaking = fixture.expect_rejection(id(1), &sequenced(1, 1));
    assert_eq!(overtaking, fixture.premature_error(id(1), 0, 1));
}

#[test]
fn new_leader_stores_no_batch_that_overtook_the_first_but_accepts_a_forgotten_producer() {
    for retried in [vec![0, 1, 2], vec![1, 2]] {
        let mut fixture = leader(1, small_log());
        assert_eq!(fixture.expect_rejection(id(1), &sequenced(1, 1)), fixture.premature_error(id(1), 0, 1));
        assert_eq!(fixture.expect_rejection(id(1), &sequenced(2, 2)), fixture.premature_error(id(1), 1, 2));
        for sequence in &retried {
            fixture.submit(id(1), &sequenced(0, *sequence));
        }
        fixture.run_until_idle();
        assert_eq!(fixture.partition(id(1)).end(), Offset(retried.len() as u64));
    }
}

#[test]
fn batch_is_acknowledged_and_readable_only_once_the_followers_have_it() {
    for config in [small_log(), buffered()] {
        let mut fixture = leader(2, config);
        let [original, duplicate] = [0, 0].map(|_| fixture.submit(id(1), &sequenced(0, 0)));
        fixture.run_until_idle();
        assert_eq!((fixture.response(original), fixture.response(duplicate)), (None, None));
        assert_eq!((fixture.read(id(1), 0), fixture.find(id(1), 0)), (Ok(Vec::new()), None));
        let delete = fixture.partition_op(id(1), PartitionOp::LogStart { to: Offset(1) });
        assert_eq!(delete, Response::Failed(StoreError::OutOfRange { start: Offset(0), end: Offset(0) }));
        fixture.followers_reach(1);
        assert_eq!(fixture.acks.iter().map(|(_, ack)| ack.is_duplicate).collect::<Vec<_>>(), [false, true]);
        assert_eq!(fixture.contents(id(1)), [0]);
    }
}

#[test]
fn followers_read_a_batch_before_it_is_durable_and_later_from_its_file() {
    let mut fixture = leader(3, small_log());
    fixture.submit(id(1), &batch_of(0, 100));
    assert!(fixture.run_until(|fixture| fixture.offsets().log_end == Offset(1)));
    assert_eq!(fixture.offsets().durable_end, Offset(0));
    let handle = fixture.handle(id(1));
    let batches = fixture.store().batches_in_memory(handle, Offset(0), 1);
    assert_eq!(contents_of(batches[0].slice.bytes()), [0]);
    fixture.reopen_after_close();
    fixture.assign(&role(1, 2));
    assert!(fixture.store().batches_in_memory(handle, Offset(0), 1000).is_empty());
    assert!(matches!(fixture.store().read_for_follower(handle, RequestId(901), Offset(0), 1000), FollowerRead::Pending));
    assert!(matches!(fixture.await_response(901), Response::Read(Ok(bytes)) if contents_of(&bytes) == [0]));
}

#[test]
fn deposed_leader_acknowledges_nothing_after_its_offsets_are_overwritten() {
    let mut fixture = leader(4, small_log());
    let [held, resent] = [0, 0].map(|_| fixture.submit(id(1), &sequenced(100, 0)));
    fixture.run_until_idle();
    let [syncing, resent_early] = [0, 0].map(|_| fixture.submit(id(1), &sequenced(101, 1)));
    // This one needs a new segment.
    let waiting = fixture.submit(id(1), &batch_of(102, 24 << 10));
    fixture.tick();
    assert_eq!((fixture.offsets().durable_end, fixture.partition(id(1)).waiting().len()), (Offset(1), 1));
    fixture.assign(&role(2, 2));
    assert_eq!(fixture.cut(0), Response::Done);
    fixture.copy(0..3, 100);
    fixture.leader_reports(3, 0);
    fixture.assign(&role(1, 3));
    fixture.followers_reach(3);
    for request_id in [held, resent, syncing, resent_early] {
        assert!(is_rejected(&mut fixture, request_id, AppendError::LeaderChanged));
    }
    assert!(is_rejected(&mut fixture, waiting, AppendError::NotLeader));
    assert_eq!((fixture.acks.len(), fixture.contents(id(1))), (0, vec![0, 1, 2]));
}

#[test]
fn held_acks_block_no_ring_and_no_change_of_role_and_are_bounded() {
    let mut fixture = Fixture::replica_with_config(5, StoreConfig { held_acks_max: 200, ..small_config() }, small_log());
    fixture.assign(&role(1, 1));
    // Together these are three times the size of the ring.
    let mut request_ids = Vec::new();
    for content in 0..201 {
        request_ids.push(fixture.submit(id(1), &batch_of(content, 2000)));
        fixture.run_until_idle();
    }
    assert_eq!(fixture.response(request_ids[200]), Some(&Response::Rejected(AppendError::ReplicationTimedOut)));
    assert_eq!(fixture.store().held_acks_count(), 200);
    fixture.assign(&role(NO_NODE, 2));
    assert_eq!(fixture.store().held_acks_count(), 0);
    assert!(is_rejected(&mut fixture, request_ids[0], AppendError::LeaderChanged));
}

#[test]
fn silent_followers_are_proposed_for_removal_and_the_ack_times_out_without_a_controller() {
    let mut fixture = leader(6, small_log());
    fixture.followers_reach(0);
    fixture.advance_ms(1000);
    assert_eq!(fixture.store().deadline_ms(), None, "an idle partition needs no timer");
    let held = fixture.submit(id(1), &batch_of(0, 100));
    fixture.advance_ms(LAG_MAX_MS - 100);
    assert_eq!(fixture.store().take_isr_proposals(), []);
    fixture.advance_ms(300);
    assert_eq!(fixture.store().take_isr_proposals().iter().map(|proposal| &proposal.isr[..]).collect::<Vec<_>>(), [[(1, 0)]]);
    fixture.advance_ms(LAG_MAX_MS);
    assert_eq!(fixture.response(held), Some(&Response::Rejected(AppendError::ReplicationTimedOut)));
    assert_eq!(fixture.store().take_isr_proposals().len(), 1);
}

#[test]
fn too_few_in_sync_replicas_fail_waiting_appends_and_reject_new_ones() {
    let mut fixture = leader(7, small_log());
    let held = fixture.submit(id(1), &batch_of(0, 100));
    fixture.run_until_idle();
    fixture.assign(&RoleAssignment { partition_epoch: 11, isr: vec![1], ..role(1, 1) });
    assert!(is_rejected(&mut fixture, held, AppendError::NotEnoughReplicasAfterAppend));
    assert_eq!(fixture.expect_rejection(id(1), &batch_of(1, 100)), AppendError::NotEnoughReplicas);
    assert_eq!((fixture.offsets().high_watermark, fixture.offsets().log_end), (Offset(0), Offset(1)));
    assert_eq!(fixture.store().counters().isr_shrinks, 1);
}

#[test]
fn new_leader_lets_readers_wait_until_it_knows_the_high_watermark() {
    let mut fixture = Fixture::replica(8, small_log());
    fixture.assign(&role(2, 1));
    fixture.copy(0..5, 100);
    // The old leader committed and served all five records, but only got to report two.
    fixture.leader_reports(2, 0);
    fixture.assign(&role(1, 2));
    assert!(!fixture.partition(id(1)).replica().is_high_watermark_known());
    assert_eq!((fixture.read(id(1), 4), fixture.read(id(1), 5)), (Ok(Vec::new()), Ok(Vec::new())));
    assert!(matches!(fixture.read(id(1), 6), Err(ReadError::OutOfRange { .. })));
    assert_eq!(fixture.partition(id(1)).epoch_end(1).map(|end| end.end_offset), Some(5));
    let search = fixture.request_find(id(1), i64::MAX);
    assert_eq!(fixture.await_response(search), Response::Found(Err(ReadError::OffsetNotAvailable)));
    let resent = fixture.submit(id(1), &sequenced(4, 4));
    fixture.run_until_idle();
    assert_eq!(fixture.response(resent), None);
    fixture.followers_reach(5);
    assert!(matches!(fixture.response(resent), Some(Response::Appended(ack)) if ack.is_duplicate && ack.base == Offset(4)));
    assert_eq!((fixture.find(id(1), i64::MAX), fixture.contents(id(1)).len()), (None, 5));
}

#[test]
fn restarted_leader_refuses_an_epoch_in_which_it_has_written() {
    let mut fixture = leader(9, small_log());
    fixture.submit(id(1), &batch_of(0, 100));
    fixture.reopen_after_close();
    let handle = fixture.handle(id(1));
    assert_eq!(fixture.store().set_role(handle, 1, &role(1, 1)), Err(StoreError::LeaderEpochUsed { used: 1, given: 1 }));
    assert_eq!(fixture.expect_rejection(id(1), &batch_of(1, 100)), AppendError::NotLeader);
}

#[test]
fn retention_needs_a_role_and_confirmed_settings_and_stops_at_the_high_watermark() {
    let mut fixture = leader(10, small_log());
    for content in 0..6 {
        fixture.submit(id(1), &batch_of(content, 20 << 10));
        fixture.run_until_idle();
    }
    fixture.followers_reach(3);
    // The metadata log ends with a change that was never committed.
    let expiring = LogConfig { retention_size: Some(0), ..small_log() };
    fixture.harness.add_to_catalog(id(1), expiring);
    fixture.reopen_after_close();
    assert_eq!(fixture.store().apply_retention(), 0);
    fixture.assign(&role(1, 2));
    assert_eq!(fixture.store().apply_retention(), 0, "a role can arrive before the committed settings");
    fixture.assign(&role(2, 3));
    let handle = fixture.handle(id(1));
    assert_eq!(fixture.store().configure(handle, expiring), Ok(()));
    assert_eq!(fixture.store().apply_retention(), 0, "a follower takes its log start from the leader");
    fixture.assign(&role(1, 4));
    assert_eq!(fixture.store().apply_retention(), 1);
    fixture.run_until_idle();
    assert_eq!(fixture.offsets().log_start, Offset(3));
}

#[test]
fn replication_learns_of_the_role_that_leaves_a_partition_with_one_replica() {
    for (before, after, remaining) in [(1, 1, 1), (2, 1, 1), (2, NO_NODE, 2)] {
        let mut fixture = Fixture::replica(1, small_log());
        fixture.assign(&role(before, 1));
        fixture.store().take_changed_replicas(&mut Vec::new());
        fixture.assign(&RoleAssignment {
            replicas: vec![remaining],
            isr: vec![remaining],
            min_in_sync_replicas: 1,
            ..role(after, 2)
        });
        let mut changed = Vec::new();
        fixture.store().take_changed_replicas(&mut changed);
        assert_eq!(changed, [fixture.handle(id(1))]);
    }
}

/// A leader that watches for stalls, with `count` records that node 2 has and node 3 lacks.
fn leader_with_trailing_follower(min_in_sync_replicas: usize, count: u64) -> Fixture {
    let mut fixture = Fixture::replica_with_config(5, StoreConfig { replica_stall_max_ms: 100, ..small_config() }, small_log());
    fixture.store().set_active_nodes(&[(2, 1), (3, 1)]);
    fixture.assign(&RoleAssignment { min_in_sync_replicas, ..role(1, 1) });
    fixture.followers_reach(0);
    for content in 0..count {
        fixture.submit(id(1), &batch_of(content, 100));
    }
    fixture.run_until_idle();
    report(&mut fixture, 2, count);
    fixture
}

fn report(fixture: &mut Fixture, node: i32, end: u64) {
    let handle = fixture.handle(id(1));
    fixture.store().on_follower_progress(handle, 1, node, 1, Offset(end));
}

fn proposed_within(fixture: &mut Fixture, ms: u64) -> Vec<i32> {
    (0..ms / 10).for_each(|_| fixture.advance_ms(10));
    fixture.store().take_isr_proposals().iter().flat_map(|proposal| &proposal.isr).map(|(node, _)| *node).collect()
}

#[test]
fn a_stalled_follower_leaves_at_once_and_returns_after_a_backoff_or_when_it_is_needed() {
    for is_needed in [false, true] {
        let mut fixture = leader_with_trailing_follower(2, 1);
        assert_eq!(proposed_within(&mut fixture, 130), [1, 2]);
        assert_eq!(fixture.offsets().high_watermark, Offset(0), "only the controller changes the ISR");
        fixture.assign(&RoleAssignment { partition_epoch: 11, isr: vec![1, 2], ..role(1, 1) });
        assert_eq!((fixture.offsets().high_watermark, fixture.store().counters().isr_stall_shrinks), (Offset(1), 1));
        report(&mut fixture, 3, 1);
        assert!(proposed_within(&mut fixture, 300).is_empty());
        if is_needed {
            let handle = fixture.handle(id(1));
            fixture.store().on_follower_lost(handle, 2);
        }
        assert_eq!(proposed_within(&mut fixture, if is_needed { 0 } else { 800 }), [1, 2, 3]);
    }
}

#[test]
fn a_follower_stays_while_it_makes_progress_or_the_isr_cannot_spare_it() {
    let mut slow = leader_with_trailing_follower(2, 10);
    for end in 1..=10 {
        assert!(proposed_within(&mut slow, 60).is_empty());
        report(&mut slow, 3, end);
    }
    assert!(proposed_within(&mut leader_with_trailing_follower(3, 1), 1000).is_empty());
    let mut no_majority = leader_with_trailing_follower(1, 1);
    no_majority.assign(&RoleAssignment {
        partition_epoch: 11,
        replicas: vec![1, 2, 3, 4],
        min_in_sync_replicas: 1,
        ..role(1, 1)
    });
    assert!(proposed_within(&mut no_majority, 1000).is_empty());
}

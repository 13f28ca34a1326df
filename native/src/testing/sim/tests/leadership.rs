//! Partition state that the node passes to the store: the leader epoch and the topic configuration (durability.md rule 15).

use super::fixture::{Fixture, Response, batch_of, id};
use crate::protocol::records::batch::BatchError;
use crate::storage::log::config::LogConfig;
use crate::storage::log::leader_epochs::EpochEnd;
use crate::storage::replica::{NO_NODE, RoleAssignment};
use crate::storage::types::Offset;
use crate::storage::{AppendError, StoreError};
use crate::testing::sim::harness::small_log;
use crate::testing::sim::roles::{THIS_NODE, sole_leader};

/// A partition whose roles the test assigns, led in epoch 1.
fn leading(seed: u64) -> Fixture {
    let mut fixture = Fixture::replica(seed, small_log());
    assert_eq!(lead(&mut fixture, 1), Ok(()));
    fixture
}

/// Ends the current role first, because the store ignores an assignment that only repeats it.
fn lead(fixture: &mut Fixture, leader_epoch: i32) -> Result<(), StoreError> {
    let (handle, current) = (fixture.handle(id(1)), fixture.partition(id(1)).leader_epoch());
    fixture.assign(&sole_leader(NO_NODE, current));
    fixture.store().set_role(handle, THIS_NODE, &sole_leader(THIS_NODE, leader_epoch))
}

fn end_of(fixture: &mut Fixture, leader_epoch: i32) -> Option<(i32, i64)> {
    fixture.partition(id(1)).epoch_end(leader_epoch).map(|EpochEnd { leader_epoch, end_offset }| (leader_epoch, end_offset))
}

#[test]
fn leader_epoch_must_strictly_increase() {
    let mut fixture = leading(1);
    let first = fixture.append(id(1), &batch_of(0, 100)).leader_epoch;
    assert_eq!(lead(&mut fixture, first), Err(StoreError::LeaderEpochUsed { used: first, given: first }));
    assert_eq!(lead(&mut fixture, first + 4), Ok(()));
    assert_eq!(
        lead(&mut fixture, first + 4),
        Err(StoreError::LeaderEpochUsed { used: first + 4, given: first + 4 }),
        "the epoch is used even though it has no batch yet"
    );
    assert_eq!(fixture.expect_rejection(id(1), &batch_of(1, 100)), AppendError::NotLeader, "a refused role leaves none");
    assert_eq!(lead(&mut fixture, first + 5), Ok(()));
    assert_eq!(fixture.append(id(1), &batch_of(1, 100)).leader_epoch, first + 5);
    let unknown = fixture.handle(id(1)) + 1;
    assert_eq!(fixture.store().set_role(unknown, THIS_NODE, &sole_leader(THIS_NODE, 99)), Err(StoreError::UnknownPartition));
}

#[test]
fn recovered_partition_accepts_any_epoch_above_its_history() {
    let mut fixture = leading(2);
    assert_eq!(lead(&mut fixture, 7), Ok(()));
    fixture.append(id(1), &batch_of(0, 100));
    for _ in 0..9 {
        fixture.reopen_after_kill();
    }
    assert_eq!(fixture.partition(id(1)).leader_epoch(), -1, "recovery assigns no epoch");
    assert_eq!(lead(&mut fixture, 7), Err(StoreError::LeaderEpochUsed { used: 7, given: 7 }));
    assert_eq!(lead(&mut fixture, 8), Ok(()), "an epoch below the start count is accepted");
    assert_eq!(fixture.append(id(1), &batch_of(1, 100)).leader_epoch, 8);
    fixture.reopen_after_kill();
    assert_eq!(lead(&mut fixture, 8), Err(StoreError::LeaderEpochUsed { used: 8, given: 8 }));
}

#[test]
fn epoch_stays_used_after_its_batches_are_truncated() {
    let mut fixture = leading(3);
    assert_eq!(lead(&mut fixture, 5), Ok(()));
    fixture.append_each(id(1), 0..3, 100);
    fixture.assign(&RoleAssignment { unclean_epoch: 6, ..sole_leader(2, 6) });
    assert_eq!(fixture.cut(0), Response::Done);
    assert_eq!(lead(&mut fixture, 5), Ok(()), "an older assignment is ignored");
    assert_eq!(fixture.expect_rejection(id(1), &batch_of(3, 100)), AppendError::NotLeader);
    assert_eq!(lead(&mut fixture, 6), Err(StoreError::LeaderEpochUsed { used: 6, given: 6 }));
    assert_eq!(lead(&mut fixture, 7), Ok(()));
    assert_eq!(fixture.append(id(1), &batch_of(4, 100)).base, Offset(0));
}

#[test]
fn epoch_end_offset_is_the_start_of_the_next_epoch() {
    let mut fixture = leading(4);
    assert_eq!(end_of(&mut fixture, 1), Some((1, 0)), "the current epoch has no batches");
    assert_eq!(end_of(&mut fixture, 0), Some((0, 0)), "an epoch that never existed ends at the log start");
    for (leader_epoch, contents) in [(3, 0..2), (5, 2..6), (9, 6..6)] {
        assert_eq!(lead(&mut fixture, leader_epoch), Ok(()));
        fixture.append_each(id(1), contents, 100);
    }
    let ends: Vec<_> = (2..11).map(|leader_epoch| end_of(&mut fixture, leader_epoch)).collect();
    let (third, fifth, last) = (Some((3, 2)), Some((5, 6)), Some((9, 6)));
    assert_eq!(ends, [Some((2, 0)), third, third, fifth, fifth, fifth, fifth, last, None]);
    // A batch that has an offset but is not durable may be lost in a crash, so it is not reported.
    fixture.submit(id(1), &batch_of(6, 100));
    let now = fixture.harness.now();
    fixture.store().tick(now);
    assert_eq!((fixture.partition(id(1)).end(), end_of(&mut fixture, 9)), (Offset(7), last));
    assert_eq!(end_of(&mut fixture, 5), fifth);
    fixture.run_until_idle();
    for _ in 0..20 {
        fixture.reopen_after_kill();
    }
    let ends: Vec<_> = [8, 9, 10, 21].map(|leader_epoch| end_of(&mut fixture, leader_epoch)).to_vec();
    assert_eq!(ends, [fifth, Some((9, 7)), None, None], "no epoch has been assigned since the restart");
    assert_eq!(lead(&mut fixture, 12), Ok(()));
    let ends: Vec<_> = [9, 11, 12, 13].map(|leader_epoch| end_of(&mut fixture, leader_epoch)).to_vec();
    assert_eq!(ends, [Some((9, 7)), Some((9, 7)), Some((12, 7)), None]);
}

#[test]
fn config_changes_apply_from_the_next_batch_and_do_not_change_durability() {
    let mut fixture = Fixture::with_partition(5, small_log());
    let handle = fixture.handle(id(1));
    fixture.append_each(id(1), 0..8, 1000);
    assert_eq!(fixture.partition(id(1)).segments().len(), 1);
    assert!(fixture.partition(id(1)).segments().size() > 8 * 1000);
    let new_config = LogConfig {
        batch_size_max: 1200,
        segment_size_max: 2000,
        is_log_append_time: true,
        validates_records: false,
        retention_size: Some(4000),
        durability: super::fixture::buffered().durability,
        ..small_log()
    };
    assert_eq!(fixture.store().configure(handle, new_config), Ok(()));
    let durability = fixture.partition(id(1)).config().durability;
    assert_eq!(durability, small_log().durability);
    assert_eq!(fixture.partition(id(1)).config().durability, durability);
    assert!(matches!(
        fixture.expect_rejection(id(1), &batch_of(8, 1500)),
        AppendError::Batch(BatchError::TooLarge { max: 1200, .. })
    ));
    let ack = fixture.append(id(1), &batch_of(8, 1000));
    assert!(ack.timestamp >= 1_700_000_000_000, "expected the log append time, got {}", ack.timestamp);
    fixture.append_each(id(1), 9..16, 1000);
    assert!(fixture.partition(id(1)).segments().len() >= 8, "one segment per batch");
    assert_eq!(fixture.store().apply_retention(), 1, "the new retention applies to existing segments");
    assert_eq!(fixture.store().configure(handle + 1, new_config), Err(StoreError::UnknownPartition));
}

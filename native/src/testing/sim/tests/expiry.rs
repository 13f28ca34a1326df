//! Time-based retention and the deletion of expired segments, including on idle partitions and on a full disk.

use super::fixture::{Fixture, Response, batch_of, buffered, builder_of, id, sequenced};
use super::full_disk::fill;
use super::reads::log_files;
use crate::storage::log::config::LogConfig;
use crate::storage::types::{Durability, Offset};
use crate::storage::{AppendError, Now, PartitionOp};
use crate::testing::sim::harness::small_log;

/// Creates a partition with four expired records, covered by both checkpoint copies, and no appends since.
fn with_old_records(seed: u64, config: LogConfig) -> Fixture {
    let mut fixture = Fixture::with_partition(seed, LogConfig { retention_ms: Some(100), ..config });
    fixture.append_each(id(1), 0..3, 4000);
    fixture.checkpoint();
    fixture.append(id(1), &batch_of(3, 4000));
    fixture.checkpoint();
    fixture.advance_ms(150);
    fixture
}

#[test]
fn idle_partition_expires_its_records_and_deletes_the_segment() {
    for config in [small_log(), buffered()] {
        for seed in 0..8 {
            let mut fixture = with_old_records(seed, config);
            assert_eq!(fixture.store().apply_retention(), 1);
            fixture.run_until_idle();
            assert_eq!((fixture.partition(id(1)).log_start(), log_files(&fixture)), (Offset(4), vec![]), "seed {seed}");
            assert_eq!(fixture.contents(id(1)), Vec::<u64>::new());
            if seed % 2 == 1 {
                fixture.reopen_after_power_loss(seed);
            }
            assert_eq!(fixture.append(id(1), &batch_of(4, 1000)).base, Offset(4), "seed {seed}: offsets are never reused");
            fixture.reopen_after_kill();
            assert_eq!((fixture.partition(id(1)).log_start(), fixture.contents(id(1))), (Offset(4), vec![4]), "seed {seed}");
        }
    }
}

#[test]
fn neither_records_nor_producers_expire_while_the_clock_is_unconfirmed() {
    let mut fixture = with_old_records(1, small_log());
    fixture.harness.config.producer_expiration_ms = 100;
    fixture.reopen_after_close();
    fixture.append(id(1), &sequenced(4, 0));
    let now = fixture.harness.now();
    fixture.store().set_may_expire(false, now);
    fixture.advance_ms(150);
    fixture.checkpoint();
    assert_eq!(fixture.store().apply_retention(), 0);
    assert!(fixture.append(id(1), &sequenced(4, 0)).is_duplicate);
    let now = fixture.harness.now();
    fixture.store().set_may_expire(true, now);
    assert_eq!(fixture.store().apply_retention(), 1);
}

#[test]
fn producers_that_were_replayed_under_a_clock_that_was_behind_survive_its_correction() {
    let mut fixture = Fixture::with_partition(1, LogConfig { retention_ms: None, ..small_log() });
    fixture.append(id(1), &sequenced(1, 0));
    fixture.reopen_after_kill();
    let now = fixture.harness.now();
    fixture.store().set_may_expire(false, now);
    let wrong_clock = std::mem::replace(&mut fixture.harness.clock, Box::new(Now::default));
    fixture.harness.clock = Box::new(move || Now { wall_ms: wrong_clock().wall_ms + 30 * 86_400_000, ..wrong_clock() });
    let now = fixture.harness.now();
    fixture.store().set_may_expire(true, now);
    fixture.append(id(1), &batch_of(2, 100));
    fixture.store().apply_retention();
    assert!(fixture.append(id(1), &sequenced(1, 0)).is_duplicate);
}

/// A follower's log has offset gaps wherever its leader's log does.
#[test]
fn offset_gap_after_an_expired_segment_is_not_corruption() {
    let mut fixture = with_old_records(1, small_log());
    assert_eq!(fixture.store().apply_retention(), 1);
    fixture.run_until_idle();
    assert!(log_files(&fixture).is_empty());
    let leader_epoch = fixture.partition(id(1)).leader_epoch();
    let batch = builder_of(50, 100).base_offset(50).leader_epoch(leader_epoch).finish();
    assert_eq!(fixture.append_as_follower(id(1), &batch), Ok(()));
    fixture.reopen_after_kill();
    assert_eq!((fixture.partition(id(1)).log_start(), fixture.contents(id(1))), (Offset(4), vec![50]));
}

#[test]
fn one_unexpired_record_keeps_its_segment() {
    let config = LogConfig { is_log_append_time: true, retention_ms: Some(1000), ..small_log() };
    let mut fixture = Fixture::with_partition(1, config);
    for content in 0..2 {
        fixture.append(id(1), &batch_of(content, 100));
        fixture.advance_ms(600);
    }
    assert_eq!(fixture.store().apply_retention(), 0);
    assert_eq!(fixture.contents(id(1)), vec![0, 1]);
    fixture.advance_ms(600);
    assert_eq!(fixture.store().apply_retention(), 1);
    fixture.run_until_idle();
    assert_eq!(fixture.contents(id(1)), Vec::<u64>::new());
}

#[test]
fn batches_appended_while_a_segment_expires_are_kept() {
    for (seed, config) in (0..8).flat_map(|seed| [(seed, small_log()), (seed, buffered())]) {
        let mut fixture = with_old_records(seed, config);
        fixture.store().apply_retention();
        (0..seed).for_each(|_| fixture.tick_and_step());
        fixture.append_each(id(1), 4..6, 4000);
        fixture.run_until_idle();
        assert_eq!(fixture.contents(id(1)), vec![4, 5], "seed {seed}");
        fixture.checkpoint();
        fixture.reopen_after_power_loss(seed);
        assert_eq!(fixture.contents(id(1)), vec![4, 5], "seed {seed}");
    }
}

#[test]
fn power_loss_during_expiry_neither_restores_expired_nor_loses_new_records() {
    let run = |config: LogConfig, crash_after: Option<u64>| {
        let mut fixture = with_old_records(3, config);
        let first = fixture.disk.boundaries();
        if let Some(count) = crash_after {
            fixture.disk.crash_after(count);
        }
        fixture.store().apply_retention();
        fixture.run_until_idle_or_power_loss();
        if fixture.disk.has_power() {
            fixture.submit(id(1), &batch_of(4, 1000));
            fixture.run_until_idle_or_power_loss();
            fixture.store().request_checkpoint();
            fixture.run_until_idle_or_power_loss();
        }
        let boundaries = fixture.disk.boundaries() - first;
        (fixture, boundaries)
    };
    for config in [small_log(), buffered()] {
        let (_, boundaries) = run(config, None);
        assert!(boundaries > 20, "{boundaries} moments");
        for count in 0..boundaries {
            let (mut fixture, _) = run(config, Some(count));
            let is_durable = fixture.acks.len() == 5 && config.durability == Durability::Fsync;
            fixture.reopen_after_power_loss(count);
            let found = (fixture.partition(id(1)).log_start(), fixture.contents(id(1)));
            let is_expected = match found.0 {
                Offset(0) => found.1 == [0, 1, 2, 3] && fixture.acks.len() == 4,
                Offset(4) => found.1 == [4] || (found.1.is_empty() && !is_durable),
                _ => false,
            };
            assert!(is_expected, "{:?}, power loss at {count}: {found:?}", config.durability);
            let expected: Vec<u64> = found.1.into_iter().chain([9]).collect();
            fixture.append(id(1), &batch_of(9, 1000));
            fixture.reopen_after_kill();
            assert_eq!(fixture.contents(id(1)), expected, "{:?}, power loss at {count}", config.durability);
        }
    }
}

#[test]
fn retention_frees_space_on_a_full_disk() {
    for has_attempted_roll in [false, true] {
        let mut fixture = with_old_records(1, small_log());
        fill(&fixture.disk);
        if has_attempted_roll {
            assert_eq!(fixture.expect_rejection(id(1), &batch_of(4, 20_000)), AppendError::NoSpace);
        }
        assert_eq!(fixture.store().apply_retention(), 1);
        fixture.run_until_idle();
        assert_eq!(log_files(&fixture), Vec::<u64>::new());
        assert_eq!(fixture.append(id(1), &batch_of(4, 20_000)).base, Offset(4), "space was freed");
        assert_eq!(fixture.offline, None);
    }
}

#[test]
fn deleting_records_up_to_the_end_removes_all_segments() {
    let mut fixture = Fixture::with_partition(1, small_log());
    fixture.append_each(id(1), 0..3, 1000);
    assert_eq!(fixture.partition_op(id(1), PartitionOp::LogStart { to: Offset(3) }), Response::Done);
    fixture.checkpoint();
    assert_eq!(log_files(&fixture), Vec::<u64>::new());
}

/// Otherwise a trickle of appends would keep the old segment alive until it filled up.
#[test]
fn append_rolls_a_new_segment_when_the_active_one_is_below_the_log_start() {
    let mut fixture = Fixture::with_partition(1, small_log());
    fixture.append_each(id(1), 0..3, 1000);
    assert_eq!(fixture.partition_op(id(1), PartitionOp::LogStart { to: Offset(3) }), Response::Done);
    fixture.append(id(1), &batch_of(3, 1000));
    fixture.checkpoint();
    assert_eq!(log_files(&fixture), vec![3]);
}

#[test]
fn segment_age_accumulates_across_restarts() {
    let mut fixture = Fixture::with_partition(1, LogConfig { segment_age_max_ms: 5000, ..small_log() });
    for content in 0..4 {
        fixture.append(id(1), &batch_of(content, 100));
        fixture.advance_ms(2000);
        fixture.reopen_after_close();
    }
    assert_eq!(log_files(&fixture), vec![0, 3]);
}

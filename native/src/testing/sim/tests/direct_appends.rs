//! Direct appends, where a journal write sends batches straight to their segment
//! (decision 0037). Acknowledged data must survive every kind of crash, and a journal
//! write whose direct appends did not reach the disk must be discarded.

use super::fixture::{Fixture, Response, batch_of, buffered, id};
use super::replica_fixture::role;
use super::transactions::{data, marker};
use crate::io::IoError;
use crate::io::disk::sim::{Fault, FaultPlan, OpKind, SimDisk};
use crate::storage::log::config::LogConfig;
use crate::storage::log::partition::AppendOrigin;
use crate::storage::log::segment::SegmentName;
use crate::storage::types::Offset;
use crate::storage::{AppendError, BacklogConfig, OfflineCause, OpenError, PartitionOp, ReadError, StoreConfig};
use crate::testing::sim::harness::{small_config, small_log};
use std::path::Path;

/// Not a multiple of the block size, and large enough for a direct append on its own.
const BATCH: usize = 9_001;

/// Creates one partition with one batch. Age-based flushes and checkpoints are disabled.
fn fresh(seed: u64) -> Fixture {
    let ages = StoreConfig { write_age_max_ms: 600_000, checkpoint_age_max_ms: 600_000, ..small_config() };
    let mut fixture = Fixture::with_config(seed, StoreConfig { backlog: BacklogConfig::fixed(4 << 10), ..ages });
    fixture.create(id(1), large_segments());
    fixture.append(id(1), &batch_of(0, 100));
    fixture
}

fn large_segments() -> LogConfig {
    LogConfig { segment_size_max: 2 << 20, ..small_log() }
}

/// Prepares the partition for direct appends: it has two batches, and both checkpoint copies list its segment.
fn setup(seed: u64) -> Fixture {
    let mut fixture = fresh(seed);
    fixture.reopen_after_close();
    fixture.append(id(1), &batch_of(1, BATCH));
    fixture
}

fn append(fixture: &mut Fixture, contents: std::ops::Range<u64>) {
    let before = fixture.direct_appends();
    let count = contents.end - contents.start;
    fixture.append_each(id(1), contents, BATCH);
    assert_eq!(fixture.direct_appends() - before, count, "each journal write made one direct append");
}

#[test]
fn a_marker_between_directly_appended_batches_is_replayed() {
    let mut fixture = setup(1);
    let before = fixture.direct_appends();
    fixture.verify((1, 0));
    fixture.submit(id(1), &data((1, 0), 0));
    fixture.submit(id(1), &batch_of(3, BATCH));
    fixture.try_submit(id(1), &marker((1, 0), false, 0), AppendOrigin::Coordinator);
    fixture.append(id(1), &batch_of(5, BATCH));
    assert_eq!(fixture.direct_appends() - before, 1);
    fixture.reopen_after_power_loss(1);
    assert_eq!(fixture.committed(), [0, 1, 3, 5]);
}

#[test]
fn power_loss_at_any_io_boundary_loses_no_acknowledged_batch() {
    let run = |crash_after: Option<u64>| {
        let mut fixture = setup(5);
        let first = fixture.disk.boundaries();
        if let Some(count) = crash_after {
            fixture.disk.crash_after(count);
        }
        for content in 2..10 {
            fixture.submit(id(1), &batch_of(content, BATCH));
            fixture.run_until(|fixture| !fixture.disk.has_power() || fixture.acks.len() as u64 > content / 2);
        }
        fixture.run_until_idle_or_power_loss();
        let boundaries = fixture.disk.boundaries() - first;
        (fixture, boundaries)
    };
    let (mut fixture, boundaries) = run(None);
    assert!(
        fixture.direct_appends() > 3 && boundaries > 20,
        "{} direct appends, {boundaries} I/O boundaries",
        fixture.direct_appends()
    );
    for count in 0..boundaries {
        for seed in 0..2 {
            let (mut fixture, _) = run(Some(count));
            fixture.reopen_after_power_loss(count + 1000 * seed);
            fixture.assert_no_acked_data_lost();
            // The log accepts further appends after recovery.
            fixture.append(id(1), &batch_of(50, BATCH));
            fixture.reopen_after_power_loss(count);
            fixture.assert_no_acked_data_lost();
        }
    }
}

#[test]
fn journal_holds_references_instead_of_the_batches() {
    let mut fixture = setup(1);
    let before = fixture.store().journal_counters().bytes;
    append(&mut fixture, 2..10);
    let written = fixture.store().journal_counters().bytes - before;
    // Each journal write has one header block with the references, and up to one block for the end of the batch.
    assert!(written <= 8 * (2 * 4096), "{written} bytes for 8 batches of {BATCH}");
}

#[test]
fn replay_does_not_overwrite_batches_appended_after_a_truncation() {
    for seed in 0..12 {
        let mut fixture = setup(seed);
        // These batches are small enough to go in the journal, so replay rewrites them, up to the truncation.
        fixture.append_each(id(1), 2..12, 1500);
        fixture.truncate(id(1), 4);
        let before = fixture.direct_appends();
        fixture.append_each(id(1), 20..24, BATCH);
        assert_eq!(fixture.direct_appends(), before, "no direct appends until a checkpoint includes the truncation");
        fixture.reopen_after_kill();
        assert_eq!(fixture.contents(id(1)), [0, 1, 2, 3, 20, 21, 22, 23], "seed {seed}");
    }
}

#[test]
fn truncated_direct_appends_stay_removed() {
    for seed in 0..12 {
        let mut fixture = setup(seed);
        append(&mut fixture, 2..7);
        fixture.truncate(id(1), 3);
        fixture.append_each(id(1), 20..22, 700);
        for restart in [Fixture::reopen_after_kill, |fixture: &mut Fixture| fixture.reopen_after_power_loss(9)] {
            restart(&mut fixture);
            assert_eq!(fixture.contents(id(1)), [0, 1, 2, 20, 21], "seed {seed}");
        }
    }
}

/// Replay finds the file shorter than the direct appends before the truncation need. A log with holes would lose elections.
#[test]
fn a_follower_that_truncated_its_direct_appends_reports_no_holes() {
    let ages = StoreConfig { write_age_max_ms: 600_000, checkpoint_age_max_ms: 600_000, ..small_config() };
    let mut fixture =
        Fixture::replica_with_config(1, StoreConfig { backlog: BacklogConfig::fixed(4 << 10), ..ages }, large_segments());
    fixture.harness.has_other_nodes = true;
    fixture.assign(&role(2, 1));
    fixture.copy(0..1, 100);
    fixture.checkpoint();
    (1..6).for_each(|offset| fixture.copy(offset..offset + 1, BATCH));
    assert_eq!(fixture.direct_appends(), 5);
    fixture.assign(&role(3, 2));
    assert_eq!(fixture.cut(2), Response::Done);
    fixture.copy(2..3, 100);
    fixture.reopen_after_kill();
    assert_eq!(fixture.partition(id(1)).end(), Offset(3));
    assert_eq!(fixture.partition(id(1)).damage().segments_with_holes, []);
}

#[test]
fn a_new_segment_gets_direct_appends_once_its_directory_entry_is_durable() {
    for (seed, count) in (0..24).zip([1, 3].into_iter().cycle()) {
        let mut fixture = fresh(seed);
        fixture.append(id(1), &batch_of(1, BATCH));
        assert_eq!(fixture.direct_appends(), 0, "seed {seed}");
        fixture.advance_ms(20);
        append(&mut fixture, 2..2 + count);
        assert_eq!(fixture.store().counters().checkpoints, 0);
        fixture.reopen_after_power_loss(seed);
        assert_eq!(fixture.contents(id(1)), (0..2 + count).collect::<Vec<_>>(), "seed {seed}");
    }
}

/// Makes direct appends to a segment that no checkpoint lists, and kills the process after their commit marker.
fn with_unlisted_segment() -> Fixture {
    let mut fixture = fresh(1);
    fixture.append(id(1), &batch_of(1, BATCH));
    fixture.advance_ms(20);
    append(&mut fixture, 2..5);
    fixture.advance_ms(100);
    fixture.kill();
    fixture
}

#[test]
fn the_loss_of_a_segment_that_only_the_journal_lists_is_reported() {
    let damages: [fn(&SimDisk, &Path); 2] = [SimDisk::remove_file, |disk, path| disk.set_file_size(path, 5 * 4096)];
    for damage in damages {
        let mut fixture = with_unlisted_segment();
        damage(&fixture.disk, &fixture.paths().log(&id(1), SegmentName::appended(Offset(0))));
        for _ in 0..2 {
            let opened = fixture.try_open();
            assert!(matches!(opened, Err(OpenError::Corrupt(_))), "{opened:?}");
        }
    }
}

#[test]
fn recovery_syncs_direct_appends_left_unsynced_by_a_kill() {
    let mut recovered_unsynced = 0;
    for seed in 0..80 {
        let mut fixture = setup(seed);
        append(&mut fixture, 2..4);
        fixture.submit(id(1), &batch_of(4, BATCH));
        fixture.tick();
        // At this point the journal and the segment may each hold any part of the journal write.
        (0..seed % 3).for_each(|_| _ = fixture.disk.step());
        fixture.kill();
        let was_unsynced = fixture.disk.has_unsynced(&fixture.paths().log(&id(1), SegmentName::appended(Offset(0))));
        fixture.open();
        let found = fixture.contents(id(1));
        assert!(found == [0, 1, 2, 3] || found == [0, 1, 2, 3, 4], "seed {seed}: {found:?}");
        recovered_unsynced += usize::from(was_unsynced && found.len() == 5);
        fixture.reopen_after_power_loss(seed);
        assert_eq!(fixture.contents(id(1)), found, "seed {seed}");
    }
    assert!(recovered_unsynced > 3, "only {recovered_unsynced} recoveries found a complete but unsynced journal write");
}

#[test]
fn failed_direct_append_fails_its_journal_write() {
    for fault in [Fault::Error(IoError::MEDIA), Fault::Short, Fault::Torn] {
        for seed in 0..6 {
            let mut fixture = setup(seed);
            append(&mut fixture, 2..4);
            fixture.disk.set_faults(FaultPlan::new().nth(OpKind::Write, ".log", 1, fault));
            let failing = fixture.submit(id(1), &batch_of(4, BATCH));
            let following = fixture.submit(id(1), &batch_of(5, 100));
            assert!(fixture.run_until(|fixture| fixture.offline.is_some()), "the failure was not detected");
            assert_eq!(fixture.offline, Some(OfflineCause::Segment));
            fixture.advance_ms(500);
            for request_id in [failing, following] {
                assert!(!matches!(fixture.response(request_id), Some(Response::Appended(_))), "{fault:?}, seed {seed}");
            }
            assert_eq!(fixture.expect_rejection(id(1), &batch_of(90, 100)), AppendError::Offline);
            fixture.reopen_after_power_loss(seed);
            fixture.assert_no_acked_data_lost();
        }
    }
}

#[test]
fn log_start_can_advance_between_direct_appends() {
    for seed in 0..12 {
        let mut fixture = setup(seed);
        append(&mut fixture, 2..7);
        assert_eq!(fixture.partition_op(id(1), PartitionOp::LogStart { to: Offset(5) }), Response::Done);
        append(&mut fixture, 7..9);
        fixture.reopen_after_power_loss(seed);
        assert_eq!(fixture.contents(id(1)).last(), Some(&8), "seed {seed}");
    }
}

/// The offline shard still completes its in-flight writes, and all durable data remains readable.
#[test]
fn direct_appends_complete_when_another_partition_takes_the_shard_offline() {
    for seed in 0..60 {
        let mut fixture = setup(seed);
        fixture.create(id(2), buffered());
        let other = fixture.paths().partition(&id(2)).display().to_string();
        fixture.disk.set_faults(FaultPlan::new().always(OpKind::Write, &other, Fault::Error(IoError::MEDIA)));
        for content in 2..8 {
            fixture.submit(id(1), &batch_of(content, BATCH));
            if content == 2 + seed % 6 {
                fixture.submit(id(2), &batch_of(90, 100));
            }
            fixture.tick();
        }
        assert!(fixture.run_until(|fixture| fixture.offline.is_some()), "the failure was not detected");
        fixture.advance_ms(500);
        let restart = fixture.partition(id(1)).local_durable_offset();
        assert_eq!(fixture.contents(id(1)), (0..restart.0).collect::<Vec<_>>(), "seed {seed}");
        fixture.reopen_after_power_loss(seed);
        fixture.assert_no_acked_data_lost();
    }
}

/// Makes one journal write with direct appends to two partitions. It is acknowledged, and the process is killed before a
/// commit marker follows it.
fn without_commit_marker(seed: u64) -> Fixture {
    let mut fixture = fresh(seed);
    fixture.create(id(2), large_segments());
    fixture.append(id(2), &batch_of(0, 100));
    fixture.reopen_after_close();
    fixture.append(id(1), &batch_of(1, BATCH));
    fixture.append(id(2), &batch_of(1, BATCH));
    fixture.advance_ms(20);
    let before = (fixture.direct_appends(), fixture.store().journal_counters().writes);
    let request_ids = [1, 2].map(|partition| fixture.submit(id(partition), &batch_of(2, BATCH)));
    for request_id in request_ids {
        fixture.await_response(request_id);
    }
    assert_eq!((fixture.direct_appends(), fixture.store().journal_counters().writes), (before.0 + 2, before.1 + 1));
    fixture.kill();
    fixture
}

#[test]
fn damaged_segment_does_not_lose_other_partitions_data_in_the_last_journal_write() {
    // The last case makes one block of that journal write's data unreadable.
    let damages: [fn(&SimDisk, &Path); 4] = [
        SimDisk::remove_file,
        |disk, path| disk.set_file_size(path, 0),
        |disk, path| disk.set_file_size(path, 100),
        |disk, path| disk.set_faults(FaultPlan::new().bad_block(&path.display().to_string(), 3 * 4096)),
    ];
    for (number, damage) in damages.into_iter().enumerate() {
        let mut fixture = without_commit_marker(number as u64);
        let (snapshot, segment) = (fixture.disk.snapshot(), fixture.paths().log(&id(1), SegmentName::appended(Offset(0))));
        let whole = fixture.disk.file(&segment).expect("written");
        damage(&fixture.disk, &segment);
        for _ in 0..2 {
            let opened = fixture.try_open();
            assert!(matches!(opened, Err(OpenError::Corrupt(_))), "{number}: {opened:?}");
        }
        // Case 1: the operator restores the file.
        fixture.disk.set_faults(FaultPlan::new());
        fixture.disk.put_file(&segment, &whole);
        fixture.open();
        fixture.assert_no_acked_data_lost();
        fixture.kill();
        // Case 2: the file stays damaged and the partition is set aside.
        fixture.disk.restore(&snapshot);
        damage(&fixture.disk, &segment);
        fixture.harness.set_aside_corrupt = true;
        fixture.open();
        assert_eq!(fixture.read(id(1), 0), Err(ReadError::Damaged), "{number}");
        assert_eq!(fixture.contents(id(2)), [0, 1, 2], "{number}");
    }
}

/// The failing disk may also damage that write before the next start. The commit marker ensures that this is reported as
/// corruption and not silently truncated.
#[test]
fn last_journal_write_before_going_offline_gets_a_commit_marker() {
    for seed in 0..12 {
        let mut fixture = setup(seed);
        fixture.create(id(2), buffered());
        let other = fixture.paths().partition(&id(2)).display().to_string();
        append(&mut fixture, 2..4);
        fixture.disk.set_faults(FaultPlan::new().always(OpKind::Write, &other, Fault::Error(IoError::MEDIA)));
        fixture.submit(id(2), &batch_of(90, 100));
        assert!(fixture.run_until(|fixture| fixture.offline.is_some()), "the failure was not detected");
        fixture.advance_ms(50);
        fixture.kill();
        fixture.disk.flip_bit(&fixture.paths().log(&id(1), SegmentName::appended(Offset(0))), 5 * 4096, 1);
        fixture.open();
        let read = [2, 3].map(|offset| fixture.read(id(1), offset).map(|bytes| bytes.len()));
        assert!(matches!(read, [Ok(_), Err(ReadError::Corrupt { .. })]), "seed {seed}: {read:?}");
    }
}

/// Kills the process, and recovers once from each checkpoint copy with the other one corrupt.
fn recover_from_each_checkpoint_copy(mut fixture: Fixture, mut check: impl FnMut(&mut Fixture)) {
    let checkpoints = fixture.paths().checkpoints();
    fixture.kill();
    let snapshot = fixture.disk.snapshot();
    for copy in ["00000.a", "00000.b"] {
        fixture.disk.restore(&snapshot);
        fixture.disk.flip_bit(&checkpoints.join(copy), 20, 1);
        fixture.open();
        check(&mut fixture);
        fixture.kill();
    }
}

#[test]
fn older_checkpoint_copy_is_enough_for_recovery() {
    for seed in 0..12 {
        let mut fixture = fresh(seed);
        // This is the first checkpoint that lists the segment. The one written at startup does not.
        fixture.checkpoint();
        append(&mut fixture, 1..7);
        recover_from_each_checkpoint_copy(fixture, |fixture| assert_eq!(fixture.contents(id(1)), (0..7).collect::<Vec<_>>()));
    }
}

#[test]
fn direct_appends_resume_when_both_checkpoint_copies_are_newer_than_a_truncation() {
    for checkpoints in 1..=2 {
        let mut fixture = setup(checkpoints);
        fixture.append_each(id(1), 2..12, 1500);
        fixture.truncate(id(1), 4);
        (0..checkpoints).for_each(|_| fixture.checkpoint());
        let before = fixture.direct_appends();
        fixture.append_each(id(1), 20..24, BATCH);
        assert_eq!(fixture.direct_appends() > before, checkpoints == 2);
        recover_from_each_checkpoint_copy(fixture, |fixture| assert_eq!(fixture.contents(id(1)), [0, 1, 2, 3, 20, 21, 22, 23]));
    }
}

/// Replay from the older copy creates the segment's file again, with the batches that the journal holds whole.
#[test]
fn a_deleted_segment_with_direct_appends_is_not_reported_as_damaged() {
    let mut fixture = fresh(1);
    fixture.create(id(2), LogConfig { segment_size_max: 5 * BATCH as u64, ..small_log() });
    for content in 0..7 {
        fixture.append(id(2), &batch_of(content, BATCH));
        fixture.advance_ms(20);
    }
    let (first, second) =
        (fixture.paths().log(&id(2), SegmentName::appended(Offset(0))), fixture.partition(id(2)).segments()[1].base);
    assert!(fixture.direct_appends() > 1);
    assert_eq!(fixture.partition_op(id(2), PartitionOp::LogStart { to: second }), Response::Done);
    fixture.checkpoint();
    assert!(fixture.run_until(|fixture| fixture.disk.file(&first).is_none()));
    recover_from_each_checkpoint_copy(fixture, |fixture| assert_eq!(fixture.contents(id(2)), (second.0..7).collect::<Vec<_>>()));
}

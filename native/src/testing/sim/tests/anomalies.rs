//! Regression tests for anomalies found in other log systems. Covers the rows of the anomaly list that concern a single
//! node's log: 15, 17, 18, 24 and 25. Row 23, the full disk, is in full_disk.rs.

use super::corruption::{ClosedLog, closed_log};
use super::fixture::{Fixture, Response, batch_of, buffered, builder_of, contents_of, id};
use crate::io::IoError;
use crate::io::disk::sim::{Fault, FaultPlan, OpKind};
use crate::protocol::records::batch::HEADER_SIZE;
use crate::storage::log::config::LogConfig;
use crate::storage::log::segment::SegmentName;
use crate::storage::types::Offset;
use crate::storage::{AppendError, OpenError, PartitionOp, ReadError};
use crate::testing::sim::harness::small_log;
use std::path::PathBuf;

/// Cuts the power at every I/O boundary and checks that no acknowledged batch is lost.
#[test]
fn row_15_no_batch_is_acknowledged_before_it_is_durable() {
    let run = |crash_after: Option<u64>| {
        let mut fixture = Fixture::with_partition(3, small_log());
        let first = fixture.disk.boundaries();
        if let Some(count) = crash_after {
            fixture.disk.crash_after(count);
        }
        for content in 0..6 {
            fixture.submit(id(1), &batch_of(content, 2500));
            fixture.run_until(|fixture| !fixture.disk.has_power() || fixture.acks.len() as u64 > content / 2);
        }
        fixture.run_until_idle_or_power_loss();
        let boundaries = fixture.disk.boundaries() - first;
        (fixture, boundaries)
    };
    let (_, boundaries) = run(None);
    assert!(boundaries > 20);
    for count in 0..boundaries {
        let (mut fixture, _) = run(Some(count));
        fixture.reopen_after_power_loss(count);
        fixture.assert_no_acked_data_lost();
    }
}

fn segments_of(closed_log: &ClosedLog) -> Vec<PathBuf> {
    let directory = closed_log.fixture.paths().partition(&id(1));
    let is_log = |path: &PathBuf| path.starts_with(&directory) && path.extension().is_some_and(|extension| extension == "log");
    closed_log.fixture.disk.files().into_keys().filter(is_log).collect()
}

/// Returns the base offset of the batch at a segment position, and whether the position is past the batch header. Corruption
/// past the header leaves the following batches reachable.
fn batch_at(closed_log: &ClosedLog, segment: &str, position: u64) -> (u64, bool) {
    let first: u64 = segment.parse().expect("a base offset");
    let mut start = 0;
    for (base, stored) in closed_log.stored.iter().filter(|(base, _)| *base >= first) {
        let end = start + stored.len() as u64;
        if position < end {
            return (*base, position >= start + HEADER_SIZE as u64);
        }
        start = end;
    }
    panic!("position {position} is past the end of the log");
}

fn flip_bits_in_segments(step: usize) {
    let mut closed_log = closed_log(small_log());
    for path in segments_of(&closed_log) {
        let name = path.file_stem().expect("a name").to_string_lossy().into_owned();
        for position in (0..closed_log.size_of(&path)).step_by(step) {
            let (damaged, is_in_records) = batch_at(&closed_log, &name, position);
            closed_log.flip(&path, position, (position % 8) as u8);
            let size = closed_log.fixture.disk.file(&path).expect("a segment").len();
            closed_log.fixture.open();
            let corrupt = closed_log.corrupt_offsets();
            assert!(
                corrupt.contains(&damaged),
                "{path:?} at {position}: batch {damaged} is corrupt, but only {corrupt:?} were reported"
            );
            if is_in_records {
                assert_eq!(corrupt, vec![damaged], "{path:?} at {position}");
            }
            assert!(corrupt.iter().all(|base| *base >= damaged), "{path:?} at {position}: {corrupt:?}");
            assert_eq!(closed_log.fixture.disk.file(&path).expect("a segment").len(), size, "the segment is not truncated");
            assert_eq!(closed_log.fixture.contents(id(2)), vec![100, 101, 102, 103, 104]);
            assert_eq!(closed_log.fixture.append(id(1), &batch_of(77, 100)).base, Offset(20), "appends still work");
        }
    }
}

#[test]
fn row_17_bit_flip_below_the_recovery_point_affects_only_its_batch() {
    flip_bits_in_segments(997);
}

#[test]
fn row_17_detects_bit_flips_in_header_fields_outside_the_crc() {
    // The batch's CRC does not cover the base offset, length or leader epoch.
    let mut closed_log = closed_log(small_log());
    let path = segments_of(&closed_log).remove(0);
    let start: u64 = closed_log.stored[..3].iter().map(|(_, bytes)| bytes.len() as u64).sum();
    for position in start..start + 16 {
        for bit in 0..8 {
            closed_log.flip(&path, position, bit);
            closed_log.fixture.open();
            let corrupt = closed_log.corrupt_offsets();
            assert!(corrupt.contains(&3), "byte {} bit {bit}: {corrupt:?}", position - start);
        }
    }
}

fn flip_bits_in_indexes(step: usize) {
    let mut closed_log = closed_log(small_log());
    let paths = segments_of(&closed_log).into_iter().map(|path| path.with_extension("index"));
    let paths: Vec<PathBuf> = paths.filter(|path| closed_log.fixture.disk.file(path).is_some()).collect();
    assert!(!paths.is_empty(), "a sealed segment has an index");
    for path in paths {
        for position in (0..closed_log.size_of(&path).min(700)).step_by(step) {
            closed_log.flip(&path, position, (position % 8) as u8);
            closed_log.fixture.open();
            assert_eq!(closed_log.corrupt_offsets(), Vec::<u64>::new(), "{path:?} at {position}");
        }
    }
}

#[test]
fn row_17_bit_flips_in_an_index_do_not_affect_readers() {
    flip_bits_in_indexes(17);
}

#[test]
fn row_18_truncated_segment_fails_recovery_or_is_set_aside() {
    for config in [small_log(), buffered()] {
        let mut closed_log = closed_log(config);
        for path in segments_of(&closed_log) {
            let size = closed_log.size_of(&path);
            for truncated_size in [0, 1, size / 2, size - 1] {
                closed_log.fixture.disk.restore(&closed_log.snapshot);
                closed_log.fixture.disk.set_file_size(&path, truncated_size);
                closed_log.fixture.harness.set_aside_corrupt = false;
                assert!(
                    matches!(closed_log.fixture.try_open(), Err(OpenError::Corrupt(_))),
                    "{path:?} truncated to {truncated_size}"
                );
                closed_log.fixture.harness.set_aside_corrupt = true;
                closed_log.fixture.open();
                assert_eq!(closed_log.fixture.read(id(1), 0), Err(ReadError::Damaged));
                assert_eq!(closed_log.fixture.expect_rejection(id(1), &batch_of(1, 100)), AppendError::Damaged);
                assert_eq!(
                    closed_log.fixture.contents(id(2)),
                    vec![100, 101, 102, 103, 104],
                    "other partitions are still served"
                );
                closed_log.fixture.append(id(2), &batch_of(105, 100));
                assert_eq!(
                    closed_log.fixture.disk.file(&path).expect("kept").len() as u64,
                    truncated_size,
                    "the damaged file is kept for the operator"
                );
                // The partition stays set aside across restarts.
                closed_log.fixture.reopen_after_close();
                assert_eq!(
                    closed_log.fixture.read(id(1), 0),
                    Err(ReadError::Damaged),
                    "{path:?} truncated to {truncated_size}, after a restart"
                );
            }
        }
    }
}

#[test]
fn row_24_offsets_below_the_log_start_never_reappear() {
    for seed in 0..16 {
        let mut fixture = Fixture::with_partition(seed, small_log());
        fixture.append_each(id(1), 0..20, 2000);
        fixture.checkpoint();
        // The directory is never synced after the unlink: either the sync fails or power is lost first.
        if seed % 2 == 0 {
            let directory = id(1).directory();
            fixture.disk.set_faults(FaultPlan::new().always(OpKind::Sync, &directory, Fault::Error(IoError::MEDIA)));
        }
        assert_eq!(fixture.partition_op(id(1), PartitionOp::LogStart { to: Offset(15) }), Response::Done);
        fixture.run_until(|fixture| fixture.store().io().in_flight() == 0);
        for _ in 0..2 {
            fixture.reopen_after_power_loss(seed);
            assert_eq!(fixture.contents(id(1)), (15..20).collect::<Vec<u64>>(), "seed {seed}");
            assert_eq!(fixture.read(id(1), 14), Err(ReadError::OutOfRange { log_start: Offset(15), end: Offset(20) }));
        }
    }
}

#[test]
fn row_24_deletion_with_a_failed_sync_reports_failure_and_completes_on_recovery() {
    for seed in 0..12 {
        let mut fixture = Fixture::with_partition(seed, small_log());
        fixture.create(id(2), small_log());
        fixture.append(id(1), &batch_of(1, 2000));
        fixture.append(id(2), &batch_of(2, 2000));
        fixture.run_until_idle();
        fixture.disk.set_faults(FaultPlan::new().always(OpKind::Sync, "/topics", Fault::Error(IoError::MEDIA)));
        let request_id = fixture.request_delete(id(1));
        assert!(matches!(fixture.await_response(request_id), Response::Failed(_)));
        fixture.reopen_after_power_loss(seed);
        assert_eq!(fixture.store().handle(&id(1)), None, "the metadata records the deletion");
        assert_eq!(fixture.contents(id(2)), vec![2]);
        // A recreated topic with the same name has a new id and none of the old data.
        fixture.create(id(3), small_log());
        assert_eq!(fixture.append(id(3), &batch_of(3, 100)).base, Offset(0));
    }
}

#[test]
fn row_24_truncation_with_a_failed_sync_completes_on_recovery() {
    for seed in 0..12 {
        let mut fixture = Fixture::with_partition(seed, buffered());
        fixture.append_each(id(1), 0..12, 4000);
        fixture.checkpoint();
        let directory = id(1).directory();
        fixture.disk.set_faults(FaultPlan::new().always(OpKind::Sync, &directory, Fault::Error(IoError::MEDIA)));
        assert!(matches!(fixture.partition_op(id(1), PartitionOp::Truncate { to: Offset(3) }), Response::Failed(_)));
        assert!(fixture.offline.is_some());
        fixture.reopen_after_power_loss(seed);
        // The truncation's journal entry was durable before any file was changed.
        assert_eq!(fixture.contents(id(1)), vec![0, 1, 2], "seed {seed}");
    }
}

#[test]
fn row_25_torn_index_or_tail_never_makes_a_healthy_partition_unavailable() {
    for durability in [small_log().durability, buffered().durability] {
        let mut closed_log = closed_log(LogConfig { durability, ..small_log() });
        let logs = segments_of(&closed_log);
        let log = logs.last().expect("an active segment");
        let sealed_index = logs[0].with_extension("index");
        let whole = closed_log.fixture.disk.file(log).expect("a segment");
        let index = closed_log.fixture.disk.file(&sealed_index).expect("a sealed segment has an index");
        let half_a_batch = &whole[..1000];
        let tails: [(&str, Vec<u8>); 4] = [
            ("zeros", vec![0; 5000]),
            ("noise", (0..5000u32).map(|at| (at * 131 % 251) as u8).collect()),
            ("half a batch", half_a_batch.to_vec()),
            ("an old batch", whole.clone()),
        ];
        for (name, tail) in tails {
            closed_log.fixture.disk.restore(&closed_log.snapshot);
            closed_log.fixture.disk.put_file(log, &[whole.as_slice(), &tail].concat());
            closed_log.fixture.open();
            assert_eq!(closed_log.corrupt_offsets(), Vec::<u64>::new(), "{name} after the end of the log");
            assert_eq!(closed_log.fixture.disk.file(log).expect("a segment").len(), whole.len(), "{name} was truncated");
            assert_eq!(closed_log.fixture.append(id(1), &batch_of(20, 100)).base, Offset(20), "{name} after the end of the log");
        }
        for truncated_size in [0, 1, 40, index.len() / 2, index.len() - 1] {
            closed_log.fixture.disk.restore(&closed_log.snapshot);
            closed_log.fixture.disk.set_file_size(&sealed_index, truncated_size as u64);
            closed_log.fixture.open();
            assert_eq!(closed_log.corrupt_offsets(), Vec::<u64>::new(), "index truncated to {truncated_size}");
        }
        for other in [vec![0; 4096], vec![0xff; 8192], whole.clone()] {
            closed_log.fixture.disk.restore(&closed_log.snapshot);
            for log in &logs {
                closed_log.fixture.disk.put_file(&log.with_extension("index"), &other);
            }
            closed_log.fixture.open();
            assert_eq!(closed_log.corrupt_offsets(), Vec::<u64>::new(), "every index is replaced with garbage");
        }
    }
}

/// Writes and closes a log of twenty equally sized batches with `count` records each. Also returns the path of the first
/// segment's index.
fn closed_log_of(count: usize) -> (Fixture, PathBuf) {
    let mut fixture = Fixture::with_partition(1, small_log());
    for content in 0..20u64 {
        let size_of = |padding: usize| builder_of(content, 1500).value(&vec![0; padding]);
        let batch = match count {
            1 => builder_of(content, 1700),
            _ => (0..300)
                .map(size_of)
                .find(|batch| batch.finish().len() == builder_of(content, 1700).finish().len())
                .expect("some padding fits"),
        };
        fixture.append(id(1), &batch.finish());
    }
    fixture.close();
    let index = fixture.paths().index(&id(1), SegmentName::appended(Offset(0)));
    (fixture, index)
}

#[test]
fn row_25_ignores_a_valid_index_from_another_log() {
    let (other, path) = closed_log_of(1);
    let foreign = other.disk.file(&path).expect("a sealed segment has an index");
    let (mut fixture, path) = closed_log_of(2);
    assert!(fixture.disk.file(&path).expect("a sealed segment has an index") != foreign);
    fixture.disk.put_file(&path, &foreign);
    fixture.open();
    for offset in 0..40 {
        let bytes = fixture.read(id(1), offset).expect("readable");
        assert_eq!(contents_of(&bytes).first(), Some(&(offset / 2)), "offset {offset}");
    }
}

mod long {
    #[test]
    fn row_17_with_many_more_bit_flips() {
        super::flip_bits_in_segments(151);
        super::flip_bits_in_indexes(3);
    }
}

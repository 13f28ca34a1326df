//! Searches by timestamp. A search must return the first retained record at or after the timestamp, whatever the state of
//! the indexes and even while segments are being deleted.

use super::fixture::{Fixture, Response, buffered, id};
use super::reads::log_files;
use crate::io::disk::sim::{Fault, FaultPlan, OpKind};
use crate::protocol::records::build::{BatchBuilder, NewRecord};
use crate::protocol::records::compression::Compression;
use crate::protocol::records::decode::Records;
use crate::protocol::records::recompress::recompress;
use crate::storage::log::config::LogConfig;
use crate::storage::log::partition::AppendOrigin;
use crate::storage::log::segment::SegmentName;
use crate::storage::types::{FilePosition, Offset};
use crate::storage::{PartitionOp, ReadError};
use crate::testing::sim::harness::small_log;
use proptest::prelude::*;

/// Builds a batch with one record of `record_size` bytes per timestamp.
fn batch_at(content: u64, times: &[i64], record_size: usize) -> Vec<u8> {
    let mut value = content.to_le_bytes().to_vec();
    value.resize(record_size.max(8), 7);
    let mut batch = BatchBuilder::new();
    times
        .iter()
        .for_each(|timestamp| batch.push(&NewRecord { timestamp: *timestamp, value: Some(&value), ..NewRecord::default() }));
    batch.finish()
}

/// Builds a batch of two records, 500 ms apart.
pub fn timed(content: u64, timestamp: i64) -> Vec<u8> {
    batch_at(content, &[timestamp, timestamp + 500], 0)
}

/// Offsets 2k and 2k + 1 have timestamps 1000k and 1000k + 500.
fn with_times(config: LogConfig) -> Fixture {
    let mut fixture = Fixture::with_partition(1, config);
    for content in 0..20 {
        fixture.append(id(1), &timed(content, 1000 * content as i64));
    }
    fixture
}

fn assert_times(fixture: &mut Fixture, after: &str) {
    for (timestamp, offset) in [(0, 0), (1, 1), (500, 1), (501, 2), (7000, 14), (7100, 15), (19_500, 39)] {
        let found = fixture.find(id(1), timestamp).unwrap_or_else(|| panic!("nothing at {timestamp} after {after}"));
        assert_eq!(found.offset, Offset(offset), "the first record at or after {timestamp}, after {after}");
    }
    assert_eq!(fixture.find(id(1), 19_501), None, "after {after}");
}

/// The disk is slow and the ring is full, so the durable offset is always ahead of what has been written to the segment.
#[test]
fn search_completes_under_continuous_appends() {
    let mut fixture = Fixture::with_partition(1, small_log());
    fixture.disk.set_faults(FaultPlan::new().chance(OpKind::Write, ".log", 0.9, Fault::Late));
    let mut content = 0;
    let mut append = |fixture: &mut Fixture| {
        while fixture.try_submit(id(1), &timed(content, 1000 * content as i64), AppendOrigin::Leader).is_some() {
            content += 1;
        }
        fixture.tick_and_step();
    };
    let unwritten = |fixture: &mut Fixture| {
        fixture.partition(id(1)).local_durable_offset().0.saturating_sub(fixture.partition(id(1)).positions().written().offset.0)
    };
    while unwritten(&mut fixture) < 100 {
        append(&mut fixture);
    }
    let durable_at_start = fixture.partition(id(1)).local_durable_offset();
    let request_id = fixture.request_find(id(1), 500);
    assert_eq!(fixture.response(request_id), None, "the search waits for segment writes");
    while fixture.response(request_id).is_none() {
        append(&mut fixture);
        assert!(unwritten(&mut fixture) > 0, "segment writes must stay behind for this test to be meaningful");
        assert!(
            fixture.partition(id(1)).local_durable_offset() < durable_at_start + 10_000,
            "the search is waiting for batches appended after it started"
        );
    }
    let Some(Response::Found(Ok(Some(found)))) = fixture.response(request_id) else {
        panic!("{:?}", fixture.response(request_id))
    };
    assert_eq!(found.offset, Offset(1));
}

#[test]
fn search_results_are_the_same_after_every_kind_of_restart() {
    let small_segments = LogConfig { segment_size_max: 800, ..small_log() };
    for config in [small_segments, LogConfig { durability: buffered().durability, ..small_segments }] {
        let mut fixture = with_times(config);
        assert_times(&mut fixture, "the appends");
        fixture.reopen_after_kill();
        assert_times(&mut fixture, "a replay");
        fixture.reopen_after_close();
        assert_times(&mut fixture, "a clean stop");
        fixture.reopen_after_power_loss(5);
        assert_times(&mut fixture, "a power loss");
    }
}

/// Writes 2 KB batches with timestamps one second apart, about a dozen per segment.
fn with_a_batch_a_second() -> Fixture {
    let mut fixture = Fixture::with_partition(1, small_log());
    for content in 0..30 {
        fixture.append(id(1), &batch_at(content, &[1000 * content as i64], 2000));
    }
    fixture
}

/// The corrupt first batch detects any search that reads it.
#[test]
fn search_skips_batches_that_the_index_shows_to_be_older() {
    const MAGIC: u64 = 16;
    let mut fixture = with_a_batch_a_second();
    fixture.close();
    fixture.disk.flip_bit(&fixture.paths().log(&id(1), SegmentName::appended(Offset(0))), MAGIC, 3);
    fixture.open();
    let late = fixture.request_find(id(1), 8000);
    let Response::Found(found) = fixture.await_response(late) else { panic!("a search") };
    assert_eq!(found.map(|found| found.map(|found| found.offset)), Ok(Some(Offset(8))));
    let early = fixture.request_find(id(1), 0);
    let corrupt = ReadError::Corrupt { offset: Offset(0), segment: Offset(0), position: FilePosition::START };
    assert_eq!(
        fixture.await_response(early),
        Response::Found(Err(corrupt)),
        "a search that reaches the corrupt batch must report it"
    );
}

/// The search is still reading when the log start passes the segment and no checkpoint needs it any more.
#[test]
fn segment_being_searched_is_not_deleted_when_the_log_start_passes_it() {
    for seed in 0..10 {
        let mut fixture = with_a_batch_a_second();
        fixture.reopen_after_close();
        fixture.disk.advance(seed * 100_000);
        fixture.disk.set_faults(FaultPlan::new().nth(OpKind::Read, ".log", 1, Fault::Late));
        let bases = log_files(&fixture);
        let search = fixture.request_find(id(1), 3000);
        let raise = fixture.request_partition_op(id(1), PartitionOp::LogStart { to: Offset(bases[1]) });
        let Response::Found(Ok(Some(found))) = fixture.await_response(search) else {
            panic!("seed {seed}: {:?}", fixture.response(search))
        };
        assert_eq!(fixture.await_response(raise), Response::Done);
        assert!(found.offset == Offset(3) || found.offset == Offset(bases[1]), "seed {seed}: {found:?}");
        fixture.checkpoint();
        assert_eq!(log_files(&fixture), bases[1..].to_vec(), "seed {seed}: the segment is deleted after the search completes");
    }
}

#[test]
fn search_ignores_a_matching_record_below_the_log_start() {
    let mut fixture = Fixture::with_partition(1, small_log());
    fixture.append(id(1), &batch_at(0, &[9000, 10], 0));
    fixture.append(id(1), &batch_at(1, &[20, 5000], 0));
    assert_eq!(fixture.partition_op(id(1), PartitionOp::LogStart { to: Offset(1) }), Response::Done);
    assert_eq!(fixture.find(id(1), 100).map(|found| (found.offset, found.timestamp)), Some((Offset(3), 5000)));
    assert_eq!(fixture.find(id(1), 5001), None);
}

/// An index can reach the disk although the batches it describes are lost. The batches appended in their place have
/// different timestamps.
#[test]
fn stale_index_is_ignored_after_its_batches_are_replaced() {
    let with_old_batches = |count: u64| {
        let mut fixture = Fixture::with_partition(1, buffered());
        (0..count).for_each(|content| assert_eq!(fixture.append(id(1), &batch_at(content, &[10], 2000)).base, Offset(content)));
        fixture
    };
    let mut lost = with_old_batches(20);
    lost.close();
    let path = lost.paths().index(&id(1), SegmentName::appended(Offset(0)));
    let index = lost.disk.file(&path).expect("a sealed segment has an index");

    let mut fixture = with_old_batches(4);
    fixture.close();
    fixture.disk.put_file(&path, &index);
    fixture.open();
    for content in 4..20 {
        fixture.append(id(1), &batch_at(content, &[if content == 5 { 1000 } else { 10 }], 2000));
    }
    fixture.reopen_after_close();
    assert_eq!(fixture.find(id(1), 500).map(|found| found.offset), Some(Offset(5)));
}

#[derive(Clone, Debug)]
enum Step {
    /// Appends batches, given as the timestamps of their records.
    Append(Vec<Vec<i64>>),
    /// Raises the log start to this percentage of the log.
    RaiseLogStart(u64),
    Checkpoint,
    Close,
    Kill,
    LosePower(u64),
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let batches = || prop::collection::vec(prop::collection::vec(0i64..1000, 1..4), 1..40).prop_map(Step::Append);
    let step = prop_oneof![
        4 => batches(),
        1 => (0u64..100).prop_map(Step::RaiseLogStart),
        1 => Just(Step::Checkpoint),
        1 => Just(Step::Close),
        1 => Just(Step::Kill),
        1 => (0u64..100).prop_map(Step::LosePower),
    ];
    prop::collection::vec(step, 1..8)
}

fn apply_step(fixture: &mut Fixture, step: Step, content: &mut u64) {
    match step {
        Step::Append(batches) => {
            for times in batches {
                fixture.append(id(1), &batch_at(*content, &times, 1200 / times.len()));
                *content += 1;
            }
        }
        Step::RaiseLogStart(percent) => {
            let (start, end) = (fixture.partition(id(1)).log_start(), fixture.partition(id(1)).local_durable_offset());
            let to = start + (end - start) * percent / 100;
            assert_eq!(fixture.partition_op(id(1), PartitionOp::LogStart { to }), Response::Done);
        }
        Step::Checkpoint => fixture.checkpoint(),
        Step::Close => fixture.reopen_after_close(),
        Step::Kill => fixture.reopen_after_kill(),
        Step::LosePower(seed) => fixture.reopen_after_power_loss(seed),
    }
}

/// Reads the offset and timestamp of every retained record, in order.
fn records_of(fixture: &mut Fixture) -> Vec<(u64, i64)> {
    let log_start = fixture.partition(id(1)).log_start();
    let mut found = Vec::new();
    for (_, batch) in fixture.batches(id(1)) {
        let records = Records::open(&batch, 1 << 20).expect("a valid batch");
        found.extend(records.iter().map(|record| record.expect("whole")).map(|record| (record.offset as u64, record.timestamp)));
    }
    found.retain(|(offset, _)| *offset >= log_start.0);
    found
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 40, ..ProptestConfig::default() })]
    #[test]
    fn search_matches_a_full_scan(
        steps in steps(),
        is_log_append_time: bool,
        is_buffered: bool,
        timestamps in prop::collection::vec(0i64..1001, 5),
    ) {
        let durability = if is_buffered { buffered().durability } else { small_log().durability };
        let config = LogConfig { is_log_append_time, durability, retention_ms: None, ..small_log() };
        let mut fixture = Fixture::with_partition(1, config);
        let mut content = 0;
        for step in steps {
            apply_step(&mut fixture, step, &mut content);
            let records = records_of(&mut fixture);
            let stamped = records.iter().map(|(_, timestamp)| *timestamp).step_by(1 + records.len() / 3);
            for timestamp in stamped.chain(timestamps.iter().copied()).collect::<Vec<i64>>() {
                let expected = records.iter().find(|(_, at)| *at >= timestamp).copied();
                let found = fixture.find(id(1), timestamp).map(|found| (found.offset.0, found.timestamp));
                prop_assert_eq!(found, expected, "the first record at or after {}", timestamp);
            }
        }
    }
}

#[test]
fn record_is_found_beyond_the_part_of_a_batch_that_the_shard_thread_decompresses() {
    let mut fixture = Fixture::with_partition(1, small_log());
    let batch = recompress(&batch_at(1, &[10, 20, 30], 700_000), Compression::Zstd, None, usize::MAX).unwrap().unwrap();
    fixture.append(id(1), &batch);
    assert_eq!([5, 25, 15].map(|timestamp| fixture.find(id(1), timestamp).unwrap().offset.0), [0, 2, 1]);
}

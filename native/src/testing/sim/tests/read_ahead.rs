//! Read-ahead on the simulated disk. Whatever happens to a read-ahead job, readers get correct data and never wait forever.
//! The zero-copy reads that read-ahead enables are tested in test/e2e/node/zero-copy-fetch.long.test.ts.

use super::fixture::{Fixture, Response, contents_of, id};
use crate::io::IoError;
use crate::io::disk::sim::{Fault, FaultPlan, OpKind};
use crate::storage::log::config::LogConfig;
use crate::storage::log::segment::SegmentName;
use crate::storage::types::{FilePosition, Offset, RequestId};
use crate::storage::{PartitionOp, ReadError, StoreConfig};
use crate::testing::sim::harness::{small_config, small_log};

const COUNT: u64 = 100;
/// Read size that fits two batches.
const READ: usize = 5000;
const STRIDE: u64 = 16 << 10;

/// Creates partitions of two segments each, none of which has been read.
fn cold(seed: u64, partitions: u8) -> Fixture {
    let mut fixture = Fixture::with_config(seed, StoreConfig { read_ahead_stride: STRIDE, open_files_max: 16, ..small_config() });
    for number in 1..=partitions {
        fixture.create(id(number), LogConfig { segment_size_max: 128 << 10, ..small_log() });
        fixture.append_each(id(number), 0..COUNT, 2000);
    }
    fixture.reopen_after_close();
    fixture
}

/// Reads at `offset` and returns the next offset.
fn read_next(fixture: &mut Fixture, number: u8, offset: u64) -> Result<u64, ReadError> {
    let request_id = fixture.request_read(id(number), offset, u64::MAX, READ);
    let Response::Read(read) = fixture.await_response(request_id) else { panic!("expected a read response") };
    let contents = contents_of(&read?);
    let next = offset + contents.len() as u64;
    assert!(next > offset && contents.into_iter().eq(offset..next));
    Ok(next)
}

/// Reads sequentially from offset 0. Returns the offset reached and the error that stopped it, if any.
fn read_through(fixture: &mut Fixture) -> (u64, Option<ReadError>) {
    let mut offset = 0;
    while offset < COUNT {
        match read_next(fixture, 1, offset) {
            Ok(next) => offset = next,
            Err(error) => return (offset, Some(error)),
        }
        fixture.run_until_idle();
    }
    (offset, None)
}

fn read_ahead_bytes(fixture: &mut Fixture) -> u64 {
    fixture.store().counters().read_ahead_bytes
}

#[test]
fn sequential_reads_trigger_read_ahead_and_random_reads_do_not() {
    let mut fixture = cold(1, 1);
    for offset in [50, 10, 90, 30, 70, 20] {
        read_next(&mut fixture, 1, offset).expect("whole");
    }
    fixture.run_until_idle();
    assert_eq!(read_ahead_bytes(&mut fixture), 0);
    let mut fixture = cold(1, 1);
    assert_eq!(read_through(&mut fixture), (COUNT, None));
    let once = read_ahead_bytes(&mut fixture);
    assert!((COUNT * 1700..COUNT * 2100).contains(&once), "{once}");
    assert_eq!(read_through(&mut fixture), (COUNT, None));
    assert!(read_ahead_bytes(&mut fixture) < once + STRIDE, "verified ranges are not verified again");
}

#[test]
fn read_ahead_stops_before_corruption_and_the_reader_gets_its_position() {
    let mut fixture = cold(1, 1);
    let size = fixture.batches(id(1))[0].1.len() as u64;
    fixture.reopen_after_close();
    let path = fixture.paths().log(&id(1), SegmentName::appended(Offset(0)));
    fixture.disk.flip_bit(&path, 30 * size + 500, 3);
    assert_eq!(
        read_through(&mut fixture),
        (30, Some(ReadError::Corrupt { offset: Offset(30), segment: Offset(0), position: FilePosition(30 * size) }))
    );
    assert_eq!(read_ahead_bytes(&mut fixture), (30 - 4) * size);
}

#[test]
fn unreadable_block_fails_only_the_reader_that_reaches_it() {
    let mut fixture = cold(1, 1);
    fixture.disk.set_faults(FaultPlan::new().bad_block("00000000000000000000.log", 64 << 10));
    let (offset, error) = read_through(&mut fixture);
    assert!((24..32).contains(&offset) && error == Some(ReadError::Io(IoError::MEDIA)), "{offset}: {error:?}");
    assert!(fixture.offline.is_none() && read_ahead_bytes(&mut fixture) <= 64 << 10);
}

#[test]
fn short_or_slow_read_ahead_jobs_do_not_affect_readers() {
    for seed in 0..10 {
        let mut fixture = cold(seed, 1);
        let faults = FaultPlan::new().chance(OpKind::Read, ".log", 0.3, Fault::Short);
        fixture.disk.set_faults(faults.chance(OpKind::Read, ".log", 0.3, Fault::Late));
        assert_eq!(read_through(&mut fixture), (COUNT, None), "seed {seed}");
    }
}

/// Of the five read-ahead jobs, three are queued.
#[test]
fn readers_waiting_for_read_ahead_are_notified_despite_partition_operations() {
    let ops = [
        PartitionOp::Truncate { to: Offset(6) },
        PartitionOp::Reset { to: Offset(500) },
        PartitionOp::LogStart { to: Offset(90) },
        PartitionOp::Delete,
    ];
    for (op, seed) in ops.into_iter().cycle().zip(0..24) {
        let mut fixture = cold(seed, 5);
        (1..=5).for_each(|number| assert_eq!(read_next(&mut fixture, number, 0), Ok(2)));
        let reads: Vec<u64> = (1..=5).map(|number| fixture.request_read(id(number), 2, u64::MAX, READ)).collect();
        let mut waits = Vec::new();
        for (read, number) in reads.into_iter().zip(1..) {
            fixture.await_response(read);
            let (handle, request_id) = (fixture.handle(id(number)), 1_000_000 + u64::from(number));
            waits.extend(fixture.store().await_read_ahead(handle, RequestId(request_id), Offset(4)).then_some(request_id));
        }
        let change = if matches!(op, PartitionOp::Delete) {
            fixture.request_delete(id(5))
        } else {
            fixture.request_partition_op(id(5), op)
        };
        assert_eq!(fixture.await_response(change), Response::Done, "seed {seed}");
        assert!(!waits.is_empty(), "seed {seed}");
        waits
            .into_iter()
            .for_each(|request_id| assert_eq!(fixture.await_response(request_id), Response::Read(Ok(Vec::new())), "seed {seed}"));
        fixture.checkpoint();
        fixture.close();
    }
}

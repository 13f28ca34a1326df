//! Reads by offset. They never return data beyond the limit or the durable offset, and keep working while old segments are
//! deleted. Searches by timestamp are tested in searches.rs.

use super::fixture::{Fixture, Response, batch_of, buffered, contents_of, id};
use super::searches::timed;
use crate::io::IoError;
use crate::io::disk::sim::{Fault, FaultPlan, OpKind};
use crate::ring::OwnedRing;
use crate::ring::layout::SLOT_HEADER_SIZE;
use crate::storage::log::config::LogConfig;
use crate::storage::log::segment::SegmentName;
use crate::storage::types::Offset;
use crate::storage::{PartitionOp, ReadError};
use crate::testing::sim::harness::small_log;

pub fn log_files(fixture: &Fixture) -> Vec<u64> {
    let directory = fixture.paths().partition(&id(1));
    let names = fixture.disk.files().into_keys().filter(|path| path.starts_with(&directory));
    names.filter_map(|path| SegmentName::of_log(path.file_name()?.to_str()?)).map(|name| name.base.0).collect()
}

/// Writes twenty 2 KB batches in two segments, the first of which is sealed.
fn with_twenty_batches() -> Fixture {
    let mut fixture = Fixture::with_partition(1, small_log());
    fixture.append_each(id(1), 0..20, 2000);
    fixture
}

#[test]
fn read_returns_nothing_at_or_above_the_limit() {
    let mut fixture = with_twenty_batches();
    let check = |fixture: &mut Fixture, from: &str| {
        for limit in [3, 4, 10] {
            let contents = contents_of(&fixture.read_below(id(1), 2, limit).expect("readable"));
            assert_eq!(contents.first(), Some(&2), "{from}");
            assert!(contents.iter().all(|content| *content < limit), "{from}, limit {limit}: {contents:?}");
        }
        assert_eq!(fixture.read_below(id(1), 5, 5), Ok(Vec::new()), "{from}");
    };
    check(&mut fixture, "ring memory");
    fixture.reopen_after_close();
    check(&mut fixture, "segments");
}

#[test]
fn a_limit_inside_a_batch_hides_the_batch() {
    let mut fixture = Fixture::with_partition(1, small_log());
    for content in 0..3 {
        fixture.append(id(1), &timed(content, 0));
    }
    for from in ["ring memory", "segments"] {
        assert_eq!(contents_of(&fixture.read_below(id(1), 0, 3).expect("readable")), vec![0], "{from}");
        assert_eq!(fixture.read_below(id(1), 2, 3), Ok(Vec::new()), "{from}");
        fixture.reopen_after_close();
    }
}

/// While an index is being rebuilt, new appends are not added to it. A read far below them must not have to scan them.
#[test]
fn read_covered_by_the_index_does_not_scan_later_appends() {
    let mut fixture = Fixture::with_partition(1, small_log());
    fixture.append_each(id(1), 0..10, 1000);
    fixture.reopen_after_close();
    fixture.disk.set_faults(FaultPlan::new().nth(OpKind::Read, ".log", 1, Fault::Late));
    let first = fixture.request_read(id(1), 0, 10, 64 << 10);
    fixture.append_each(id(1), 10..12, 1000);
    fixture.run_until_idle();
    assert!(matches!(fixture.await_response(first), Response::Read(Ok(_))));
    // Allow two disk reads: the headers near the offset, and the batch.
    fixture.disk.set_faults(FaultPlan::new().nth(OpKind::Read, ".log", 3, Fault::Error(IoError::MEDIA)));
    assert_eq!(fixture.read_below(id(1), 0, 1).map(|bytes| contents_of(&bytes)), Ok(vec![0]));
}

/// The unreadable block detects a scan of the segment. In production such a scan could read a GiB before the first response.
#[test]
fn index_of_an_idle_segment_covers_later_appends_without_a_scan() {
    let mut fixture = Fixture::with_partition(1, LogConfig { segment_size_max: 1 << 20, ..small_log() });
    let read_first_with_bad_block = |fixture: &mut Fixture| {
        fixture.disk.set_faults(FaultPlan::new().bad_block(".log", 52 * 4096));
        let request_id = fixture.request_read(id(1), 0, 1, 1000);
        let Response::Read(read) = fixture.await_response(request_id) else { panic!("expected a read response") };
        fixture.disk.set_faults(FaultPlan::new());
        read.map(|bytes| contents_of(&bytes))
    };
    let append = |fixture: &mut Fixture, contents| {
        fixture.append_each(id(1), contents, 500);
        fixture.run_until_idle();
        fixture.checkpoint();
    };
    append(&mut fixture, 0..300);
    append(&mut fixture, 300..400);
    assert_eq!(read_first_with_bad_block(&mut fixture), Ok(vec![0]), "index in memory");

    let mut fixture = Fixture::with_partition(1, LogConfig { segment_size_max: 1 << 20, ..small_log() });
    append(&mut fixture, 0..300);
    append(&mut fixture, 300..700);
    fixture.reopen_after_close();
    assert_eq!(read_first_with_bad_block(&mut fixture), Ok(vec![0]), "index loaded from its file");
}

#[test]
fn batch_is_not_readable_until_it_is_durable() {
    for config in [small_log(), buffered()] {
        let mut fixture = Fixture::with_partition(1, config);
        fixture.append(id(1), &batch_of(1, 100));
        fixture.run_until_idle();
        let request_id = fixture.submit(id(1), &batch_of(2, 100));
        (0..5).for_each(|_| fixture.tick());
        assert_eq!(fixture.partition(id(1)).end(), Offset(2), "the batch has an offset");
        assert_eq!(fixture.read(id(1), 1), Ok(Vec::new()));
        assert_eq!(contents_of(&fixture.read(id(1), 0).expect("readable")), vec![1]);
        fixture.await_response(request_id);
        assert_eq!(contents_of(&fixture.read(id(1), 1).expect("readable")), vec![2]);
    }
}

#[test]
fn out_of_range_read_reports_the_log_start_and_end() {
    let mut fixture = with_twenty_batches();
    assert_eq!(fixture.read(id(1), 21), Err(ReadError::OutOfRange { log_start: Offset(0), end: Offset(20) }));
    assert_eq!(fixture.read(id(1), 20), Ok(Vec::new()));
    assert_eq!(fixture.partition_op(id(1), PartitionOp::LogStart { to: Offset(7) }), Response::Done);
    assert_eq!(fixture.read(id(1), 6), Err(ReadError::OutOfRange { log_start: Offset(7), end: Offset(20) }));
    assert_eq!(contents_of(&fixture.read(id(1), 7).expect("readable")).first(), Some(&7));
}

#[test]
fn batch_larger_than_the_read_size_is_returned_whole_from_the_ring() {
    let mut fixture = with_twenty_batches();
    let request_id = fixture.request_read(id(1), 4, u64::MAX, 1);
    let Response::Read(Ok(bytes)) = fixture.await_response(request_id) else { panic!("a read") };
    assert_eq!(contents_of(&bytes), vec![4]);
}

#[test]
fn batch_larger_than_the_read_size_reports_the_size_needed_from_a_segment() {
    let mut fixture = with_twenty_batches();
    fixture.reopen_after_close();
    let request_id = fixture.request_read(id(1), 4, u64::MAX, 1);
    let Response::BufferTooSmall(needed_size) = fixture.await_response(request_id) else {
        panic!("a batch is larger than a byte")
    };
    let short = fixture.request_read(id(1), 4, u64::MAX, needed_size - 1);
    assert_eq!(fixture.await_response(short), Response::BufferTooSmall(needed_size));
    let enough = fixture.request_read(id(1), 4, u64::MAX, needed_size);
    let Response::Read(Ok(bytes)) = fixture.await_response(enough) else { panic!("a read") };
    assert_eq!((contents_of(&bytes), bytes.len()), (vec![4], needed_size));
}

#[test]
fn a_raised_log_start_removes_whole_segments() {
    let mut fixture = with_twenty_batches();
    fixture.checkpoint();
    let bases = log_files(&fixture);
    assert!(bases.len() >= 2, "{bases:?}");
    assert_eq!(fixture.partition_op(id(1), PartitionOp::LogStart { to: Offset(bases[1] + 1) }), Response::Done);
    fixture.run_until_idle();
    assert_eq!(log_files(&fixture), bases[1..].to_vec(), "the segment containing the log start is kept");
    assert_eq!(fixture.partition_op(id(1), PartitionOp::LogStart { to: Offset(20) }), Response::Done);
    fixture.run_until_idle();
    fixture.checkpoint();
    assert_eq!(log_files(&fixture), Vec::<u64>::new(), "all segments are deleted");
    assert_eq!(fixture.append(id(1), &batch_of(20, 100)).base, Offset(20));
    fixture.reopen_after_power_loss(1);
    assert_eq!(fixture.contents(id(1)), vec![20]);
    assert_eq!(fixture.partition(id(1)).log_start(), Offset(20));
}

#[test]
fn segments_below_the_log_start_are_deleted_after_a_checkpoint() {
    let mut fixture = with_twenty_batches();
    let bases = log_files(&fixture);
    assert_eq!(fixture.partition_op(id(1), PartitionOp::LogStart { to: Offset(bases[1]) }), Response::Done);
    fixture.checkpoint();
    assert_eq!(log_files(&fixture), bases[1..].to_vec());
    fixture.reopen_after_power_loss(2);
    assert_eq!(fixture.contents(id(1)).first(), Some(&bases[1]));
}

#[test]
fn retention_moves_the_log_start_by_whole_segments_durably_and_keeps_the_active_one() {
    let config = LogConfig { retention_size: Some(24 << 10), retention_ms: None, ..small_log() };
    let mut fixture = Fixture::with_partition(1, config);
    for content in 0..40 {
        fixture.append(id(1), &batch_of(content, 2000));
    }
    fixture.checkpoint();
    let bases = log_files(&fixture);
    assert!(bases.len() >= 4, "{bases:?}");
    assert_eq!(fixture.store().apply_retention(), 1);
    fixture.run_until_idle();
    fixture.checkpoint();
    let kept = log_files(&fixture);
    assert_eq!(kept, bases[bases.len() - 2..], "the remaining size is at the limit or at most one segment above it");
    let start = fixture.partition(id(1)).log_start();
    assert_eq!(start, Offset(kept[0]));
    fixture.reopen_after_power_loss(3);
    assert_eq!((fixture.partition(id(1)).log_start(), fixture.contents(id(1))), (start, (start.0..40).collect()));
    assert_eq!(fixture.store().apply_retention(), 0, "nothing has expired since");
}

#[test]
fn segment_being_read_is_not_deleted_when_the_log_start_passes_it() {
    for seed in 0..10 {
        let mut fixture = with_twenty_batches();
        fixture.reopen_after_close();
        fixture.disk.advance(seed * 100_000);
        let bases = log_files(&fixture);
        // The read has opened its file and is waiting for data when the log start passes the segment.
        let read = fixture.request_read(id(1), 0, u64::MAX, 64 << 10);
        let raise = fixture.request_partition_op(id(1), PartitionOp::LogStart { to: Offset(bases[1]) });
        let Response::Read(Ok(bytes)) = fixture.await_response(read) else { panic!("seed {seed}: the in-flight read failed") };
        assert_eq!(contents_of(&bytes).first(), Some(&0), "seed {seed}");
        assert_eq!(fixture.await_response(raise), Response::Done);
        fixture.checkpoint();
        fixture.run_until_idle();
        assert_eq!(log_files(&fixture), bases[1..].to_vec(), "seed {seed}: the segment is deleted after the read completes");
    }
}

#[test]
fn ring_memory_under_a_lease_is_not_overwritten() {
    let mut fixture = Fixture::with_partition(1, small_log());
    let handle = fixture.handle(id(1));
    let (mut writer, reader, mut leases) = OwnedRing::new(64 << 10, 1).expect("a valid ring capacity").split_with_leases();
    let ring = fixture.store().attach_ring(reader);
    let mut leased: Option<(u64, Vec<u8>)> = None;
    for content in 0..60 {
        let bytes = batch_of(content, 4000);
        let Ok(claim) = writer.claim(bytes.len()) else { break };
        let position = claim.position();
        claim.write(&bytes);
        let request_id = fixture.register_append(id(1), &bytes);
        writer.publish(claim, handle, 0, request_id);
        fixture.run_until_idle();
        if leased.is_none() {
            leases[0].extend_to(position).expect("the slot is still in the ring");
            leased = Some((position, bytes));
        }
    }
    let (position, bytes) = leased.expect("the first slot was leased");
    assert!(fixture.store().ring(ring).floor() > position, "the floor has passed the slot");
    let slot = fixture.store().ring(ring).memory().slice_at(position + SLOT_HEADER_SIZE as u64, bytes.len());
    assert_eq!(slot.bytes()[21..], bytes[21..], "the leased bytes are unchanged");
    leases[0].release();
    fixture.tick();
    assert!(fixture.store().ring(ring).head() > position);
}

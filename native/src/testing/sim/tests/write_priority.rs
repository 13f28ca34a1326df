//! Segment writes that an ack or a reader is waiting for take priority over background writes.

use super::fixture::{Fixture, Response, batch_of, buffered, id};
use crate::io::AlignedBuffer;
use crate::io::disk::sim::{Fault, FaultPlan, OpKind};
use crate::storage::BacklogConfig;
use crate::storage::log::partition::AppendOrigin;
use crate::storage::types::{Acks, Offset, RequestId};
use crate::testing::sim::scale::Scale;

/// Number of partitions with large writes pending.
const BUSY: u8 = 12;

/// Creates the partitions that `keep_busy` uses to saturate the store's write limit on a slow device.
fn with_busy_partitions(seed: u64) -> Fixture {
    let mut fixture = Fixture::large(seed);
    fixture.harness.config.open_files_max = 64;
    fixture.harness.config.writes_max = 1;
    fixture.harness.config.backlog = BacklogConfig::NO_DIRECT_APPENDS;
    fixture.reopen_after_close();
    for number in 2..2 + BUSY {
        fixture.create(id(number), Scale::Large.log());
        fixture.append(id(number), &batch_of(1, 100));
    }
    fixture
}

fn keep_busy(fixture: &mut Fixture) {
    fixture.disk.set_faults(FaultPlan::new().chance(OpKind::Write, ".log", 0.95, Fault::Late));
    for number in 2..2 + BUSY {
        for content in 0..3 {
            fixture.submit(id(number), &batch_of(content, 50_000));
        }
    }
    fixture.tick();
}

#[test]
fn buffered_ack_does_not_wait_for_writes_of_other_partitions() {
    let mut fixture = with_busy_partitions(1);
    let quick = id(2 + BUSY);
    fixture.create(quick, buffered());
    fixture.append(quick, &batch_of(1, 100));
    fixture.run_until_idle();
    keep_busy(&mut fixture);
    let before = fixture.store().counters().segment_writes;
    fixture.tick();
    assert_eq!(fixture.store().counters().segment_writes, before, "the limit on in-flight writes is reached");
    fixture.submit(quick, &batch_of(2, 100));
    // Simulated time does not advance.
    fixture.tick();
    assert_eq!(fixture.store().counters().segment_writes, before + 1);
}

#[test]
fn write_needed_by_a_reader_precedes_background_writes() {
    let mut fixture = with_busy_partitions(2);
    fixture.run_until_idle();
    keep_busy(&mut fixture);
    // The batch is in its own buffer, so it can only be read from its segment.
    let large = batch_of(7, 200 << 10);
    let mut buffer = AlignedBuffer::new(large.len());
    buffer.bytes_mut()[..large.len()].copy_from_slice(&large);
    let (request_id, handle) = (fixture.register_append(id(1), &large), fixture.handle(id(1)));
    fixture.store().append(handle, RequestId(request_id), buffer.io_slice(0, large.len()), AppendOrigin::Leader, Acks::All);
    assert!(matches!(fixture.await_response(request_id), Response::Appended(_)));
    assert_eq!(fixture.partition(id(1)).positions().written().offset, Offset(0), "its write is queued behind the others");
    let before = fixture.store().counters().segment_writes;
    fixture.request_read(id(1), 0, u64::MAX, 1 << 20);
    fixture.tick();
    assert!(fixture.store().counters().segment_writes > before);
    assert!(fixture.partition(id(1)).unwritten().is_writing());
}

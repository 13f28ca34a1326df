//! Tail reads for live readers. They return only batches that are in ring memory and below the durable offset (rules 13, 17).

use super::fixture::{Fixture, batch_of, contents_of, id};
use crate::ring::OwnedRing;
use crate::storage::types::Offset;
use crate::storage::{PartitionOp, Tail};
use crate::testing::sim::harness::small_log;

fn tail(fixture: &mut Fixture, from: u64, size_max: usize) -> Tail {
    let handle = fixture.handle(id(1));
    fixture.store().tail(handle, Offset(from), size_max).expect("served")
}

fn contents(tail: &Tail) -> Vec<u64> {
    tail.slices.iter().flat_map(|slice| contents_of(slice.slice.bytes())).collect()
}

#[test]
fn tail_returns_only_durable_batches() {
    let mut fixture = Fixture::with_partition(1, small_log());
    assert!(tail(&mut fixture, 0, 1 << 20).slices.is_empty());
    fixture.append_each(id(1), 0..3, 200);
    fixture.submit(id(1), &batch_of(3, 200));
    let now = fixture.harness.now();
    fixture.store().tick(now);
    assert_eq!(fixture.partition(id(1)).end(), Offset(4), "the batch has an offset");
    let seen = tail(&mut fixture, 1, 1 << 20);
    assert_eq!((seen.log_start, seen.high_watermark, contents(&seen)), (Offset(0), Offset(3), vec![1, 2]));
    assert_eq!(contents(&tail(&mut fixture, 1, 1)), vec![1], "at least one batch is returned");
    assert!(tail(&mut fixture, 3, 1 << 20).slices.is_empty(), "nothing new");
    fixture.run_until_idle();
    assert_eq!(contents(&tail(&mut fixture, 3, 1 << 20)), vec![3]);
    assert!(tail(&mut fixture, 9, 1 << 20).slices.is_empty(), "beyond the end");
}

#[test]
fn tail_reports_the_log_start_and_returns_nothing_below_it() {
    let mut fixture = Fixture::with_partition(2, small_log());
    fixture.append_each(id(1), 0..4, 200);
    fixture.partition_op(id(1), PartitionOp::LogStart { to: Offset(2) });
    let seen = tail(&mut fixture, 1, 1 << 20);
    assert_eq!((seen.log_start, seen.high_watermark, seen.slices.len()), (Offset(2), Offset(4), 0));
    fixture.truncate(id(1), 3);
    assert_eq!(contents(&tail(&mut fixture, 2, 1 << 20)), vec![2]);
    let handle = fixture.handle(id(1));
    let request_id = fixture.request_delete(id(1));
    assert!(fixture.store().tail(handle, Offset(2), 1).is_none());
    fixture.await_response(request_id);
}

#[test]
fn slice_is_valid_until_the_ring_floor_passes_it() {
    let mut fixture = Fixture::with_partition(3, small_log());
    fixture.append(id(1), &batch_of(0, 200));
    let slice = tail(&mut fixture, 0, 1).slices.remove(0);
    assert!(fixture.store().ring(slice.ring).floor() <= slice.ring_position, "a lease would be granted");
    let mut content = 1;
    while fixture.store().ring(slice.ring).floor() <= slice.ring_position {
        assert_eq!(contents(&tail(&mut fixture, 0, 1)), vec![0], "the batch is returned while it is in the ring");
        assert_eq!(contents_of(slice.slice.bytes()), vec![0], "the slice's bytes are unchanged");
        fixture.append(id(1), &batch_of(content, 4000));
        content += 1;
    }
    // The floor has passed the slice, so a lease on it would be denied and tail reads no longer return it.
    let now = tail(&mut fixture, 0, 1 << 20);
    assert!(now.slices.is_empty() && now.high_watermark > Offset(0), "the reader must fall back to reading by offset");
    let from = fixture.partition(id(1)).end() - Offset(1);
    assert_eq!(contents(&tail(&mut fixture, from, 1)), vec![content - 1]);
}

#[test]
fn tail_reads_continue_when_the_shard_is_offline() {
    use crate::io::disk::sim::{Fault, FaultPlan, OpKind};
    let mut fixture = Fixture::with_partition(4, small_log());
    fixture.append_each(id(1), 0..3, 200);
    fixture.disk.set_faults(FaultPlan::new().always(OpKind::Write, ".journal", Fault::Error(crate::io::IoError::MEDIA)));
    fixture.submit(id(1), &batch_of(3, 200));
    assert!(fixture.run_until(|fixture| fixture.offline.is_some()));
    let seen = tail(&mut fixture, 0, 1 << 20);
    assert_eq!((seen.high_watermark, contents(&seen)), (Offset(3), vec![0, 1, 2]));
}

/// Otherwise the partition's list of in-memory batches would grow for as long as the other ring is idle.
#[test]
fn batches_evicted_from_their_ring_are_untracked_even_behind_an_older_batch_in_another_ring() {
    let mut fixture = Fixture::with_partition(4, small_log());
    let (mut idle_writer, reader) = OwnedRing::new(64 << 10, 1).expect("a valid ring capacity").split();
    fixture.store().attach_ring(reader);
    let batch = batch_of(0, 100);
    let (request_id, handle) = (fixture.register_append(id(1), &batch), fixture.handle(id(1)));
    let claim = idle_writer.claim(batch.len()).expect("room");
    claim.write(&batch);
    idle_writer.publish(claim, handle, 0, request_id);
    fixture.await_response(request_id);
    fixture.append_each(id(1), 1..500, 1000);
    let count = fixture.partition(id(1)).hot().len();
    assert!(count <= fixture.harness.ring_capacity / 1000, "{count} batches are still tracked");
    assert_eq!(contents(&tail(&mut fixture, 499, 1 << 20)), vec![499]);
}

#[test]
fn the_cache_of_a_ring_keeps_old_batches_but_does_not_lengthen_the_queue() {
    let (window_size, cache_size) = (64 << 10, 512 << 10);
    let mut fixture = Fixture::with_partition(4, small_log());
    let (mut writer, reader) = OwnedRing::with_cache(window_size, cache_size, 1).expect("a valid ring capacity").split();
    fixture.store().attach_ring(reader);
    let mut marker = 0;
    // Each round fills the ring while the store does nothing, as on a disk that hangs.
    for _ in 0..40 {
        let mut request_ids = Vec::new();
        while let Some(claim) = writer.try_claim(batch_of(marker, 1000).len()) {
            let batch = batch_of(marker, 1000);
            request_ids.push(fixture.register_append(id(1), &batch));
            claim.write(&batch);
            writer.publish(claim, fixture.handle(id(1)), 0, request_ids[request_ids.len() - 1]);
            marker += 1;
        }
        assert!(request_ids.len() <= window_size / 1000, "{} batches were waiting", request_ids.len());
        request_ids.into_iter().for_each(|request_id| drop(fixture.await_response(request_id)));
    }
    let count = fixture.partition(id(1)).hot().len() as u64;
    assert!((450..600).contains(&count) && count < marker, "{count} of {marker} batches are in the ring");
    assert_eq!(contents(&tail(&mut fixture, marker - 450, 1)), vec![marker - 450]);
}

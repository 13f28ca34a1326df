//! Reads for followers. They go up to the log end, so that a batch travels to the followers while the leader syncs it. They pin
//! no memory: a follower that falls behind reads from the files. `copy_received` serves the consumers of a follower.
//!
//! Recent batches are in memory for two reasons: they are not in their segment file yet, or they are still in a *ring*, the
//! shared buffer through which clients' batches arrive. A follower receives its batches outside the rings.

use super::file_read::FileRead;
use super::hot::hot;
use crate::io::{ReadBuffers, SharedSlice};
use crate::protocol::records::batch::BatchHeader;
use crate::storage::log::partition::{HotBatch, Partition};
use crate::storage::partitions::Partitions;
use crate::storage::rings::Rings;
use crate::storage::types::{BatchOffsets, FilePosition, Offset};
use crate::storage::{ReadBytes, ReadError};

/// A whole batch in the store's memory.
#[derive(Clone, Debug)]
pub struct StoredBatch {
    pub slice: SharedSlice,
    pub next: Offset,
}

#[derive(Debug)]
pub enum FollowerRead {
    /// The result will be delivered as `Event::Read` with the request id.
    Pending,
    /// The offset is the log end.
    Empty,
    Failed(ReadError),
}

/// Consecutive batches from the one that contains `offset`, if that is still in memory.
pub fn batches_in_memory(
    partitions: &Partitions,
    rings: &Rings,
    partition: u32,
    offset: Offset,
    size_max: usize,
) -> Vec<StoredBatch> {
    let mut batches = partitions.get(partition).map_or_else(Vec::new, |state| unwritten_batches(state, offset, size_max));
    if batches.is_empty() {
        let hot = hot(partitions, rings, partition, offset, Offset::MAX, size_max);
        batches.extend(hot.into_iter().map(|HotBatch { slice, next, .. }| StoredBatch { slice, next }));
    }
    batches
}

/// On a follower, copies the requested batches if they are not in their segment yet. They lie in no ring, so each read of the
/// tail would otherwise force a small segment write and then read it back.
pub fn copy_received(state: &Partition, read: &FileRead, buffers: &ReadBuffers) -> Option<ReadBytes> {
    if state.replica().is_leader() || read.generation.is_some() {
        return None;
    }
    let mut batches = unwritten_batches(state, read.offset, read.size_max);
    batches.retain(|batch| batch.next <= read.limit);
    let (next, size) = (batches.last()?.next, batches.iter().map(|batch| batch.slice.size()).sum());
    if size > read.size_max {
        return Some(ReadBytes::none(read.offset, size));
    }
    let (buffer, mut at) = (buffers.take(size), 0);
    for StoredBatch { slice, .. } in batches {
        // SAFETY: the pool hands out only buffers that nothing else uses.
        #[expect(unsafe_code)]
        unsafe {
            buffer.io_slice(0, size).write(at, slice.bytes());
        }
        at += slice.size();
    }
    Some(ReadBytes { buffer, size, next, required_size: 0, at: FilePosition::START, generation: state.generation() })
}

/// The batches that are not in their segment yet, from the one that contains `offset`. This finds those that are in no ring.
fn unwritten_batches(state: &Partition, offset: Offset, size_max: usize) -> Vec<StoredBatch> {
    if offset < state.positions().written().offset {
        return Vec::new();
    }
    let first = state.unwritten().partition_point(|batch| batch.after.offset <= offset);
    let (mut batches, mut size) = (Vec::new(), 0);
    for batch in state.unwritten().range(first..) {
        size += batch.slice.size();
        if size > size_max && !batches.is_empty() {
            break;
        }
        let header = BatchHeader::parse(batch.slice.bytes()).expect("the batch was validated before it was appended");
        batches.push(StoredBatch { slice: batch.slice.clone(), next: header.next() });
    }
    batches
}

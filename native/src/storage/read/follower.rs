//! Reads for followers. They go up to the log end, so that a batch travels to the followers while the leader syncs it. They pin
//! no memory: a follower that falls behind reads from the files.

use super::hot::{hot, HotSlice};
use crate::io::RawSlice;
use crate::protocol::records::batch::BatchHeader;
use crate::storage::log::partition::Partition;
use crate::storage::partitions::Partitions;
use crate::storage::rings::Rings;
use crate::storage::types::{BatchOffsets, Offset};
use crate::storage::ReadError;

/// A whole batch in the store's memory.
#[derive(Clone, Copy, Debug)]
pub struct StoredBatch {
    pub slice: RawSlice,
    pub base: Offset,
    pub next: Offset,
}

#[derive(Debug)]
pub enum FollowerRead {
    /// At least one batch. The memory is valid until the next call that changes the store.
    InMemory(Vec<StoredBatch>),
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
        batches.extend(hot.iter().map(|&HotSlice { slice, base, next, .. }| StoredBatch { slice, base, next }));
    }
    batches
}

/// The batches that are not in their segment yet, from the one that contains `offset`. This finds those that are in no ring.
fn unwritten_batches(state: &Partition, offset: Offset, size_max: usize) -> Vec<StoredBatch> {
    if offset < state.written.offset {
        return Vec::new();
    }
    let first = state.unwritten.partition_point(|batch| batch.after.offset <= offset);
    let (mut batches, mut size) = (Vec::new(), 0);
    for batch in state.unwritten.range(first..) {
        size += batch.slice.size();
        if size > size_max && !batches.is_empty() {
            break;
        }
        let header = BatchHeader::parse(batch.slice.bytes()).expect("the batch was validated before it was appended");
        batches.push(StoredBatch { slice: batch.slice, base: header.base(), next: header.next() });
    }
    batches
}

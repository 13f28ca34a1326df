//! Plans one segment write from a partition's queue of unwritten batches. This module does no I/O.
//!
//! *Unwritten* batches are in the log, but not yet in their segment file. Whole blocks of a large write use direct I/O, and a
//! partial block at either *edge* goes through the page cache in a write of its own.
//!
//! "Rule N" refers to the numbered rules in docs/internals/durability.md.

use crate::io::{BLOCK_SIZE, IOV_MAX, SharedSlice};
use crate::storage::log::partition::UnwrittenBatch;
use crate::storage::types::{FilePosition, Offset};
use std::collections::VecDeque;

pub struct WriteLimits {
    pub segment: Offset,
    pub size_max: usize,
    /// The write may end in the middle of a batch.
    pub may_split_batch: bool,
    /// The write only serves to free memory, so a trailing partial block may be left for the next write.
    pub may_leave_rest: bool,
    /// From this size on, a partial edge block is written separately.
    pub split_size_min: usize,
    /// Only batches that end at or below this offset are written.
    pub offset_max: Offset,
}

/// The extent of one segment write.
#[derive(Debug, PartialEq, Eq)]
pub struct GatheredWrite {
    pub position: FilePosition,
    pub size: usize,
    /// Number of batches that this write completes.
    pub batches: usize,
    /// Bytes that it covers of the following batch.
    pub partial_size: usize,
    /// The write was split, and the remainder is equally urgent.
    pub is_split: bool,
}

/// Plans the next write of the segment's unwritten data. If more data remains or will follow, the write ends on a block
/// boundary, splitting a batch if allowed. Otherwise the next write would start in a page that has been evicted or is under
/// write-back. A large write is either whole blocks, or only the rest of a block in which the previous write had to end, for
/// example for a checkpoint.
pub fn gather(unwritten: &VecDeque<UnwrittenBatch>, limits: &WriteLimits, slices: &mut Vec<SharedSlice>) -> GatheredWrite {
    let position = unwritten.front().map_or(FilePosition::START, |batch| batch.position + batch.written_prefix as u64);
    let mut gathered = GatheredWrite { position, size: 0, batches: 0, partial_size: 0, is_split: false };
    let mut is_more = false;
    for batch in unwritten {
        if batch.segment != limits.segment || batch.after.offset > limits.offset_max {
            break;
        }
        let rest = batch.slice.sub_slice(batch.written_prefix, batch.slice.size() - batch.written_prefix);
        let is_too_much = gathered.size + rest.size() > limits.size_max;
        is_more = gathered.size >= limits.size_max
            || slices.len() == IOV_MAX
            || (is_too_much && gathered.size > 0 && !limits.may_split_batch);
        if is_more {
            break;
        }
        gathered.size += rest.size();
        gathered.batches += 1;
        slices.push(rest);
    }
    let ends_segment = unwritten.get(gathered.batches).is_some_and(|next| next.segment != limits.segment);
    if limits.may_split_batch && (is_more || gathered.size > limits.size_max) {
        gathered.end_on_block_boundary(limits.size_max, 1, slices);
    } else if limits.may_split_batch && limits.may_leave_rest && !ends_segment {
        // Always complete at least the first batch, because it lies in a circular buffer, and may keep all later memory there
        // from being reused.
        gathered.end_on_block_boundary(limits.size_max, slices.first().map_or(1, |slice| slice.size()), slices);
    }
    if limits.may_split_batch && gathered.size >= limits.split_size_min {
        gathered.split_at_edge(slices);
    }
    gathered
}

impl GatheredWrite {
    /// Whether the write covers only whole blocks, so that no block gets both direct and buffered writes (rule 22).
    pub fn is_whole_blocks(&self) -> bool {
        (self.position.0 | self.size as u64).is_multiple_of(BLOCK_SIZE as u64)
    }

    /// Shortens the write to the end of its first block if it starts unaligned, and otherwise to the end of its last whole
    /// block.
    fn split_at_edge(&mut self, slices: &mut Vec<SharedSlice>) {
        let size = self.size;
        self.end_on_block_boundary(if self.position.is_aligned(BLOCK_SIZE as u64) { size } else { BLOCK_SIZE }, 1, slices);
        self.is_split = self.size < size;
    }

    /// Shortens the write to end on a block boundary within `size_max`, unless that would leave fewer than `size_min` bytes.
    fn end_on_block_boundary(&mut self, size_max: usize, size_min: usize, slices: &mut Vec<SharedSlice>) {
        let end = self.position + self.size.min(size_max) as u64;
        let size = self.position.size_until(end.align_down(BLOCK_SIZE as u64)) as usize;
        while size >= size_min && self.size > size {
            let last = slices.pop().expect("a non-empty write must have a slice");
            self.size -= last.size();
            // A batch that was already split is not counted in `batches`.
            self.batches -= usize::from(std::mem::take(&mut self.partial_size) == 0);
            if self.size < size {
                self.partial_size = size - self.size;
                self.size = size;
                slices.push(last.sub_slice(0, self.partial_size));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::AlignedBuffer;
    use crate::storage::log::partition::{BatchMemory, LogPosition};
    use proptest::prelude::*;

    const SIZE_MAX: usize = 4 * BLOCK_SIZE;

    /// Builds unwritten batches starting at `position`, from pairs of size and whether the batch starts a segment.
    fn unwritten_batches(memory: &AlignedBuffer, position: u64, batches: &[(usize, bool)]) -> VecDeque<UnwrittenBatch> {
        let mut after = LogPosition { position: FilePosition(position), ..LogPosition::default() };
        let mut from = 0;
        let mut list = VecDeque::new();
        for &(size, begins_segment) in batches {
            let offset = after.offset;
            if begins_segment {
                after = LogPosition { segment: offset, position: FilePosition::START, ..after };
            }
            let position = after.position;
            after = LogPosition { offset: offset + 1, position: position + size as u64, ..after };
            list.push_back(UnwrittenBatch {
                slice: memory.io_slice(from, size),
                memory: BatchMemory::Owned,
                segment: after.segment,
                position,
                after,
                ack: None,
                since_ms: 0,
                written_prefix: 0,
            });
            from += size;
        }
        list
    }

    /// Updates the queue as if the write had completed.
    fn apply_write(unwritten: &mut VecDeque<UnwrittenBatch>, gathered: &GatheredWrite) {
        unwritten.drain(..gathered.batches);
        if gathered.partial_size > 0 {
            unwritten.front_mut().expect("a split batch must be in the unwritten queue").written_prefix += gathered.partial_size;
        }
    }

    fn limits(segment: Offset, may_split_batch: bool) -> WriteLimits {
        WriteLimits {
            segment,
            size_max: SIZE_MAX,
            may_split_batch,
            may_leave_rest: false,
            split_size_min: usize::MAX,
            offset_max: Offset::MAX,
        }
    }

    proptest! {
        #[test]
        fn every_byte_is_written_once_in_order_and_partial_writes_end_on_a_block_boundary(
            position in 0u64..10_000,
            batches in prop_oneof![
                prop::collection::vec((1usize..20_000, prop::bool::weighted(0.1)), 1..40),
                prop::collection::vec((1usize..12, prop::bool::weighted(0.0001)), 1..4_000),
            ],
            may_split_batch: bool,
            may_leave_rest: bool,
        ) {
            let memory = AlignedBuffer::new(batches.iter().map(|(size, _)| size).sum());
            let mut unwritten = unwritten_batches(&memory, position, &batches);
            let mut next = memory.io_slice(0, 0).address();
            while let Some(front) = unwritten.front() {
                let (segment, begin) = (front.segment, front.position + front.written_prefix as u64);
                let mut slices = Vec::new();
                let gathered = gather(&unwritten, &WriteLimits { may_leave_rest, ..limits(segment, may_split_batch) }, &mut slices);
                prop_assert_eq!(gathered.position, begin);
                prop_assert_eq!(gathered.size, slices.iter().map(|slice| slice.size()).sum::<usize>());
                for slice in &slices {
                    prop_assert!(!slice.is_empty());
                    prop_assert_eq!(slice.address(), next);
                    next += slice.size();
                }
                apply_write(&mut unwritten, &gathered);
                let is_more = unwritten.front().is_some_and(|batch| batch.segment == segment);
                if may_split_batch {
                    prop_assert!(gathered.size <= SIZE_MAX);
                    prop_assert!(!is_more || (begin + gathered.size as u64).is_aligned(BLOCK_SIZE as u64));
                    let is_only_for_memory = may_leave_rest && gathered.batches > 0;
                    prop_assert!(!is_more || gathered.size > SIZE_MAX - BLOCK_SIZE || gathered.batches > 300 || is_only_for_memory);
                } else {
                    prop_assert_eq!(gathered.partial_size, 0);
                    prop_assert!(gathered.size <= SIZE_MAX || gathered.batches == 1);
                }
            }
            prop_assert_eq!(next, memory.io_slice(0, 0).address() + batches.iter().map(|(size, _)| size).sum::<usize>());
        }
    }

    proptest! {
        #[test]
        fn only_the_edges_of_a_large_write_are_unaligned(position in 0u64..10_000, sizes in prop::collection::vec(20usize..20_000, 1..40)) {
            let total: usize = sizes.iter().sum();
            let memory = AlignedBuffer::new(total);
            let mut unwritten = unwritten_batches(&memory, position, &sizes.iter().map(|size| (*size, false)).collect::<Vec<_>>());
            let limits = WriteLimits { split_size_min: 2 * BLOCK_SIZE, ..limits(Offset(0), true) };
            let mut written = 0;
            while !unwritten.is_empty() {
                let mut slices = Vec::new();
                let gathered = gather(&unwritten, &limits, &mut slices);
                prop_assert_eq!(gathered.size, slices.iter().map(|slice| slice.size()).sum::<usize>());
                prop_assert_eq!(gathered.position.0, position + written as u64);
                let is_whole = (gathered.position.0 | gathered.size as u64).is_multiple_of(BLOCK_SIZE as u64);
                let is_rest = gathered.size < limits.split_size_min && written + gathered.size == total;
                let is_lead_in = written == 0 && gathered.size < BLOCK_SIZE && gathered.is_split;
                prop_assert!(is_whole || is_rest || is_lead_in, "{:?}", gathered);
                written += gathered.size;
                apply_write(&mut unwritten, &gathered);
            }
            prop_assert_eq!(written, total);
        }
    }

    #[test]
    fn only_a_write_that_starts_and_ends_on_block_boundaries_is_whole_blocks() {
        for (position, size, is_whole) in [(4096, 8192, true), (4608, 8192, false), (4096, 8704, false)] {
            let write = GatheredWrite { position: FilePosition(position), size, batches: 1, partial_size: 0, is_split: false };
            assert_eq!(write.is_whole_blocks(), is_whole, "{write:?}");
        }
    }

    #[test]
    fn after_a_journal_failure_only_durable_batches_are_written() {
        let memory = AlignedBuffer::new(3_000);
        let unwritten = unwritten_batches(&memory, 0, &[(1_000, false), (1_000, false), (1_000, false)]);
        for (offset_max, batches) in [(0, 0), (1, 1), (2, 2), (9, 3)] {
            let mut slices = Vec::new();
            let gathered =
                gather(&unwritten, &WriteLimits { offset_max: Offset(offset_max), ..limits(Offset(0), true) }, &mut slices);
            assert_eq!((gathered.batches, slices.len(), gathered.partial_size), (batches, batches, 0));
        }
    }
}

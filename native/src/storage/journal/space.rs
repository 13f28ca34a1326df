//! Space allocation in the circular journal file: where the next write goes and what a checkpoint frees. This module does no
//! I/O.
//!
//! ```text
//!   start            tail ──────── live writes ───────► head              written end      size max
//!     |  free          |xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx|   free (zeros)     |  not written   |
//!     after a wrap:
//!     |xxxxx head  free  tail xxxxxxxxxxxxxxxxxxxxxxxxxxx|  (too short for the next one)
//! ```
//! A write never straddles the end of the file. A write that would reach the replay start position has to wait (rule 2).
//!
//! "Rule N" refers to the numbered rules in docs/internals/durability.md.

use crate::io::BLOCK_SIZE;
use std::collections::VecDeque;

/// The first block holds the file's identity.
pub const JOURNAL_START: u64 = BLOCK_SIZE as u64;

/// Overhead of a write with a single batch: one header block, and one extra block if the batch starts in the middle of a block.
const WRITE_OVERHEAD: u64 = 2 * BLOCK_SIZE as u64;

/// The largest batch that fits in an otherwise empty journal of this size.
#[must_use]
pub fn batch_size_max(journal_size: u64) -> u64 {
    journal_size.saturating_sub(JOURNAL_START + WRITE_OVERHEAD) / BLOCK_SIZE as u64 * BLOCK_SIZE as u64
}

/// The smallest journal size that can hold a batch of this size.
#[must_use]
pub fn journal_size_min(batch_size: u64) -> u64 {
    JOURNAL_START + WRITE_OVERHEAD + batch_size.next_multiple_of(BLOCK_SIZE as u64)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Extent {
    pub number: u64,
    pub position: u64,
    pub size: u64,
}

#[derive(Debug)]
pub struct JournalSpace {
    head: u64,
    number_next: u64,
    /// The writes that replay would need, oldest first.
    live: VecDeque<Extent>,
    /// Total size of `live`. It is cached because there can be thousands of writes and every tick needs it.
    live_size: u64,
    /// The file has been filled with zeros up to this position, ahead of use. Journal writes never go beyond it.
    pub written_end: u64,
}

impl JournalSpace {
    #[must_use]
    pub fn new(position: u64, number: u64, written_end: u64) -> Self {
        Self { head: position, number_next: number, live: VecDeque::new(), live_size: 0, written_end }
    }

    /// The position for a write of this size, or `None` if it has to wait for space.
    #[must_use]
    pub fn position_for(&self, size: u64) -> Option<u64> {
        let tail = self.live.front().map_or(self.head, |extent| extent.position);
        if self.has_wrapped() {
            // Strictly below, because a head equal to the tail would look like an empty journal.
            return (self.head + size < tail).then_some(self.head);
        }
        if self.head + size <= self.written_end {
            return Some(self.head);
        }
        // Recovery can follow the wrap only if the writes it needs are intact, so a wrapped write must not reach the tail.
        (JOURNAL_START + size < tail || (self.live.is_empty() && JOURNAL_START + size <= self.written_end))
            .then_some(JOURNAL_START)
    }

    /// Whether the head is before the tail. A longer file then gives the next write no more room.
    #[must_use]
    pub fn has_wrapped(&self) -> bool {
        self.live.front().is_some_and(|extent| self.head <= extent.position)
    }

    /// Allocates the space at the position that `position_for` returns.
    pub fn allocate(&mut self, size: u64) -> Option<Extent> {
        let position = self.position_for(size)?;
        assert!(position + size <= self.written_end, "a journal write must lie in the pre-written part of the file");
        let spares = |tail: &Extent| position + size < tail.position || tail.position < position;
        assert!(self.live.front().is_none_or(spares), "a journal write must not reach the replay start (rule 2)");
        let extent = Extent { number: self.number_next, position, size };
        self.number_next += 1;
        self.head = position + size;
        self.live.push_back(extent);
        self.live_size += size;
        Some(extent)
    }

    /// Frees the writes up to and including `number`, which replay no longer needs.
    pub fn free_through(&mut self, number: u64) {
        while let Some(extent) = self.live.pop_front_if(|extent| extent.number <= number) {
            self.live_size -= extent.size;
        }
    }

    /// The position and number at which replay starts once all writes up to `number` are in the segments.
    #[must_use]
    pub fn replay_start_after(&self, number: u64) -> (u64, u64) {
        let next = self.live.iter().find(|extent| extent.number > number);
        next.map_or((self.head, self.number_next), |extent| (extent.position, extent.number))
    }

    #[must_use]
    pub fn live_size(&self) -> u64 {
        self.live_size
    }

    #[must_use]
    pub fn number_next(&self) -> u64 {
        self.number_next
    }

    /// Checks that the live writes follow each other, wrap at most once and do not overlap.
    pub fn check_invariants(&self) {
        assert_eq!(self.live_size, self.live.iter().map(|extent| extent.size).sum::<u64>(), "the cached live size is wrong");
        let (Some(tail), Some(last)) = (self.live.front(), self.live.back()) else { return };
        assert_eq!(self.head, last.position + last.size, "the head must follow the last write");
        let mut wrap_count = 0;
        for (before, extent) in self.live.iter().zip(self.live.range(1..)) {
            let is_adjacent = extent.position == before.position + before.size;
            assert!(
                extent.number == before.number + 1 && (is_adjacent || extent.position == JOURNAL_START),
                "{extent:?} does not follow {before:?}"
            );
            wrap_count += u32::from(!is_adjacent);
        }
        assert!(wrap_count == 0 || (wrap_count == 1 && self.head < tail.position), "the head has overwritten {tail:?}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        /// No byte of a live write is allocated again, writes stay inside the pre-written region, and recovery's search
        /// order (after the previous write, then at the start of the file) finds each next write.
        #[test]
        fn live_writes_never_overlap(steps in prop::collection::vec((1u64..30, 0usize..4), 1..200)) {
            let block = BLOCK_SIZE as u64;
            let mut space = JournalSpace::new(JOURNAL_START, 1, 64 * block);
            let mut live: VecDeque<Extent> = VecDeque::new();
            let mut end = JOURNAL_START;
            for (blocks, frees) in steps {
                for _ in 0..frees {
                    if let Some(extent) = live.pop_front() { space.free_through(extent.number); }
                }
                let Some(extent) = space.allocate(blocks * block) else {
                    prop_assert!(!live.is_empty() || blocks > 60, "an empty journal rejected {blocks} blocks");
                    continue;
                };
                prop_assert!(extent.position == end || extent.position == JOURNAL_START);
                prop_assert!(extent.position >= JOURNAL_START && extent.position + extent.size <= space.written_end);
                for other in &live {
                    let is_disjoint = extent.position + extent.size <= other.position || other.position + other.size <= extent.position;
                    prop_assert!(is_disjoint, "{:?} overlaps {:?}", extent, other);
                }
                end = extent.position + extent.size;
                live.push_back(extent);
                prop_assert_eq!(space.live_size(), live.iter().map(|extent| extent.size).sum::<u64>());
            }
        }
    }
}

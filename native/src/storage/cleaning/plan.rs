//! What the store tells the log cleaner, which compacts segments on another thread and cannot see the store's state. The
//! scheduler compares the `DirtyLog` of each compacted partition to choose one. It then gets a `CleaningPlan`, which has
//! everything that one compaction pass needs. Both are plain values that may cross threads.

use crate::storage::log::compaction::CompactionConfig;
use crate::storage::log::segment::SegmentName;
use crate::storage::log::transactions::aborted_file::AbortedLookup;
use crate::storage::types::{Generation, Offset};
use std::path::PathBuf;

/// The figures by which the next partition to clean is chosen. Sizes count whole segments.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DirtyLog {
    pub handle: u32,
    pub clean_size: u64,
    /// Bytes that have not been cleaned and may be now.
    pub dirty_size: u64,
    pub uncleanable_size: u64,
    pub first_dirty: Offset,
    /// How long the oldest dirty segment has been waiting beyond `max.compaction.lag.ms`.
    pub overdue_ms: u64,
    /// The log is dirty enough, is overdue, or has a tombstone or marker that may go.
    pub is_due: bool,
}

/// A closed segment that a pass may replace. Its file can vanish or shrink during the pass, which makes the plan stale.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlannedSegment {
    pub path: PathBuf,
    pub base: Offset,
    /// The base offset of the following segment.
    pub next: Offset,
    pub size: u64,
    pub max_timestamp: i64,
}

/// One pass over one partition.
///
/// Besides the latest record of each key, these batches must survive the pass, as empty batches if need be:
/// - those in `last_batches`, which hold their producers' sequences;
/// - the first batch of each leader epoch, because a follower derives its epoch history from the batches that it copies;
/// - the last batch, because readers and followers reach an offset only through a batch that ends there.
#[derive(Clone, Debug)]
pub struct CleaningPlan {
    pub directory: PathBuf,
    /// The generation of the files that this pass writes.
    pub generation: Generation,
    /// The closed segments from the log start up to `end`, in ascending order.
    pub segments: Vec<PlannedSegment>,
    pub log_start: Offset,
    pub first_dirty: Offset,
    pub end: Offset,
    /// Tombstones and markers may be removed only below this offset, which every replica holds.
    pub removable_below: Offset,
    /// Each known producer's id, with the base offset of its last batch.
    pub last_batches: Vec<(i64, i64)>,
    /// Finds the aborted transactions from the log start up to `end`.
    pub aborted: AbortedLookup,
    pub config: CompactionConfig,
    pub segment_size_max: u64,
    /// No rewritten batch may be larger, or followers would reject it.
    pub batch_size_max: u32,
    pub index_interval: u32,
    pub wall_ms: i64,
}

impl CleaningPlan {
    /// The path of the new segment with this base offset.
    #[must_use]
    pub fn log_path(&self, base: Offset) -> PathBuf {
        self.directory.join(SegmentName { base, generation: self.generation }.log())
    }

    #[must_use]
    pub fn index_path(&self, base: Offset) -> PathBuf {
        self.directory.join(SegmentName { base, generation: self.generation }.index())
    }

    /// Whether the segments from `first` to `last` may become one of `size` bytes. The index stores positions and relative
    /// offsets in 32 bits.
    #[must_use]
    pub fn may_merge(&self, first: &PlannedSegment, last: &PlannedSegment, size: u64) -> bool {
        const FIELD_MAX: u64 = i32::MAX as u64;
        size <= self.segment_size_max.min(FIELD_MAX) && last.next - first.base <= FIELD_MAX
    }
}

//! What a partition knows about the compaction of its log. This module does no I/O; `LocalLog` changes the state.
//!
//! A compaction pass writes new segment files, whose names carry the pass's *generation*, a rising number. A *swap* then puts
//! them into the log. The replaced files stay for a while, so that a response that has started can finish from the same bytes.
//! Say a response began in generation 3, and generation 4 has since replaced two segments by one. `segments_in(3)` still returns
//! the old two.

use super::segment::Segment;
use crate::protocol::records::batch::BatchHeader;
use crate::storage::types::partition_record::{CompactionProgress, PendingRemoval};
use crate::storage::types::{BatchOffsets, Generation, Offset};

/// The topic settings for compaction. A topic has them if its `cleanup.policy` includes `compact`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct CompactionConfig {
    /// `min.compaction.lag.ms` and `max.compaction.lag.ms`. `None` means no limit.
    pub lag_min_ms: u64,
    pub lag_max_ms: Option<u64>,
    /// `delete.retention.ms`.
    pub delete_retention_ms: u64,
    /// `min.cleanable.dirty.ratio`.
    pub dirty_ratio_min: f64,
    /// `file.delete.delay.ms`.
    pub file_delete_delay_ms: u64,
}

impl Default for CompactionConfig {
    fn default() -> Self {
        Self {
            lag_min_ms: 0,
            lag_max_ms: None,
            delete_retention_ms: 86_400_000,
            dirty_ratio_min: 0.5,
            file_delete_delay_ms: 60_000,
        }
    }
}

/// A new segment that takes the place of consecutive planned ones. Its file and directory entry are durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Replacement {
    /// `base` of the first replaced segment, and `next` of the last.
    pub base: Offset,
    pub next: Offset,
    /// 0 if nothing was left, in which case there is no file.
    pub size: u64,
    pub max_timestamp: i64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CleaningResult {
    /// The first dirty offset of the next pass. No aborted record remains below it.
    pub cleaned_to: Offset,
    /// The pass has used the records below this offset to remove older ones. It is above `cleaned_to` if the pass ended early.
    pub surveyed_to: Offset,
    /// In ascending order. Segments that did not change are left out.
    pub replacements: Vec<Replacement>,
    /// The offset after the last tombstone or marker that this pass removed, or 0.
    pub removed_below: Offset,
    pub next_removal: Option<PendingRemoval>,
}

/// A segment that a swap took out of the log, and whose file still exists.
#[derive(Clone, Copy, Debug)]
pub struct ReplacedSegment {
    pub segment: Segment,
    /// The base offset of the segment that followed it.
    pub next: Offset,
    pub replaced_by: Generation,
    /// No checkpoint copy lists the file once the shard has completed this many checkpoints.
    pub unreferenced_after: u64,
    pub keep_until_ms: u64,
}

#[derive(Default)]
pub struct Compaction {
    /// `None` until committed settings say that the topic is compacted.
    pub config: Option<CompactionConfig>,
    pub progress: CompactionProgress,
    /// The generation of the plan that is with the cleaner, and the partition's truncation count when it was made.
    pub planned: Option<(Generation, u32)>,
    pub replaced: Vec<ReplacedSegment>,
    /// The oldest generation in which the whole log can still be read. Files that older ones need have been deleted.
    pub(super) oldest_whole: Generation,
    /// The highest `CleaningResult::surveyed_to` since the log was opened.
    pub(super) surveyed_to: Offset,
}

impl Compaction {
    /// Whether the log can still be read from `offset` on as it was in that generation.
    #[must_use]
    pub fn can_read(&self, generation: Generation, offset: Offset) -> bool {
        generation >= self.oldest_whole || offset >= self.progress.gaps_below
    }

    /// The segments that made up the log in an earlier generation, in no particular order. `current` are those that do now.
    pub fn segments_in<'a>(
        &'a self,
        generation: Generation,
        current: &'a [Segment],
    ) -> impl Iterator<Item = &'a Segment> + Clone {
        let replaced = self.replaced.iter().filter(move |replaced| replaced.replaced_by > generation);
        current.iter().chain(replaced.map(|replaced| &replaced.segment)).filter(move |segment| segment.generation <= generation)
    }

    /// Whether a file that a swap replaced holds offsets at or above this one.
    #[must_use]
    pub fn has_replaced_from(&self, offset: Offset) -> bool {
        self.replaced.iter().any(|replaced| replaced.next > offset)
    }
}

/// Records what another replica's cleaner did to a batch that is appended at `log_end`, or to the batches before it. Any record
/// that is missing may have been a tombstone.
#[inline]
pub fn note_copied_batch(progress: &mut CompactionProgress, header: &BatchHeader, log_end: Offset) {
    if header.base() > log_end {
        (progress.gaps_below, progress.purged_below) = (header.base(), header.base());
    }
    if !header.has_all_records() {
        progress.purged_below = header.next();
    }
}

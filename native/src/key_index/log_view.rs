//! A snapshot of a log's segments, offsets and leader epochs. The key index runs on background threads, which must not touch the
//! store, so the shard's thread hands them a `LogView` from time to time. A *run* is one file of that index, and covers a range
//! of offsets.
//!
//! The store never tells the index of a truncation. Say a run ends at 96, and offset 95 had leader epoch 7. The replica truncates
//! to 90, and grows again in epoch 8. The next view has epoch 8 at offset 95, so `holds` rejects the run.

use super::run::SortedRun;
use crate::storage::Store;
use crate::storage::log::leader_epochs::LeaderEpochs;
use crate::storage::log::partition::Partition;
use crate::storage::log::segment::Segment;
use crate::storage::log::transactions::aborted_file::AbortedLookup;
use crate::storage::types::partition_record::CompactionProgress;
use crate::storage::types::{Generation, Offset, PartitionId};
use std::path::PathBuf;

/// The log at one moment. Its files may change after the view was taken, which checksums and `holds` detect.
pub struct LogView {
    pub(super) partition: PartitionId,
    pub(super) directory: PathBuf,
    /// The log's segments. Their sizes count only what has been written to their files.
    pub(super) segments: Vec<Segment>,
    /// `earliest` is the log start offset including tiered storage, and `start` is the first offset on this disk.
    pub(super) earliest: Offset,
    pub(super) start: Offset,
    /// The records below this offset are in their files, and their transactions have ended.
    pub(super) end: Offset,
    pub(super) high_watermark: Offset,
    log_end: Offset,
    epochs: LeaderEpochs,
    pub(super) aborted: AbortedLookup,
    pub(super) compaction: CompactionProgress,
    pub(super) replaced_below: Offset,
    pub(super) truncation_count: u32,
    pub(super) is_disk_full: bool,
}

impl LogView {
    /// Returns `None` unless the store has the replica, and may read it.
    #[must_use]
    pub fn of(store: &Store, handle: u32) -> Option<Self> {
        let is_usable = |log: &&Partition| log.lifecycle().is_resident() && !log.lifecycle().is_quarantined();
        let log = store.partition(handle).filter(is_usable)?;
        let (directory, written) = (store.paths().partition(&log.id()), log.positions().written());
        let segments = log.segments().iter().take_while(|segment| segment.base <= written.segment).map(|segment| Segment {
            size: if segment.base == written.segment { written.position.0 } else { segment.size },
            ..*segment
        });
        let (start, end) = (log.log_start(), log.last_stable().min(written.offset));
        Some(Self {
            partition: log.id(),
            aborted: log.producers().transactions.aborted.lookup(directory.clone(), start, end.max(start)),
            directory,
            segments: segments.collect(),
            earliest: log.positions().earliest_offset(),
            start,
            end,
            high_watermark: log.high_watermark(),
            log_end: log.end(),
            epochs: log.epochs().clone(),
            compaction: log.compaction().progress,
            replaced_below: log.replaced_below(),
            truncation_count: log.recovery().truncation_count(),
            is_disk_full: store.is_disk_full(),
        })
    }

    pub(super) fn differs_from(&self, other: &Self) -> bool {
        let facts = |log: &Self| (log.earliest, log.end, log.compaction.generation, log.truncation_count, log.is_disk_full);
        facts(self) != facts(other)
    }

    /// The leader epoch of the record before this offset, or -1 if that is not on this disk.
    pub(super) fn epoch_before(&self, offset: Offset) -> i32 {
        self.epochs.epoch_of(offset.signed() - 1).unwrap_or(-1)
    }

    /// Whether the run is intact and describes this log. Two logs that have the same leader epoch at an offset are equal up to
    /// there (durability.md rule 15).
    pub(super) fn holds(&self, run: &SortedRun) -> bool {
        let (end, epoch) = run.extent.depends_on;
        !run.is_damaged() && end <= self.log_end && (end <= self.start || self.epoch_before(end) == epoch)
    }

    /// The size of the last segment that compaction wrote. A run stores it beside the log's generation, which numbers the
    /// compaction passes. The generation alone does not identify the files: a crash can undo a pass, and another pass can then
    /// get the same number.
    pub(super) fn cleaned_size(&self) -> u64 {
        self.segments.iter().rfind(|segment| segment.generation != Generation::APPENDED).map_or(0, |segment| segment.size)
    }

    /// The index of the segment that has the offset, or else of the first one.
    pub(super) fn segment_of(&self, offset: Offset) -> usize {
        self.segments.partition_point(|segment| segment.base <= offset).saturating_sub(1)
    }

    pub(super) fn path_of(&self, segment: &Segment) -> PathBuf {
        self.directory.join(segment.name().log())
    }

    /// The segments that have records after the run, each with the position of the first such batch.
    pub(super) fn segments_after(&self, run: Option<&SortedRun>) -> impl Iterator<Item = (&Segment, u64)> + use<'_> {
        let (next, (base, position)) = run.map_or((self.start, (Offset(0), 0)), |run| (run.extent.next, run.extent.resume_at));
        let segments = self.segments.iter().skip(self.segment_of(next));
        segments
            .map(move |segment| (segment, if segment.base == base { position } else { 0 }))
            .filter(|(segment, at)| *at < segment.size)
    }

    pub(super) fn size_after(&self, run: Option<&SortedRun>) -> u64 {
        self.segments_after(run).map(|(segment, position)| segment.size - position).sum()
    }
}

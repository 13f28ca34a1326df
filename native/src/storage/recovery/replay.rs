//! Recovery of one partition. A cursor starts at the recovery point and follows the journal's entries. Batches are written
//! to the same positions as before the crash, so an interrupted recovery can simply be repeated.
//!
//! An `fsync` partition consists of exactly what its checkpoint and the journal contain; anything more in its files is
//! truncated at the end. A `buffered` partition is extended past the cursor by the longest sequence of valid batches in its
//! files.
//!
//! "Rule N" refers to the numbered rules in docs/internals/durability.md.

use super::aborted_files;
use super::index_ends::IndexEnd;
use super::tail_scan::{TailStart, scan_batches};
use crate::io::disk::task::Files;
use crate::io::{AlignedBuffer, DirEntry, IoError, IoResult, Op, OpenMode, SharedSlice};
use crate::protocol::records::batch::BatchHeader;
use crate::protocol::records::marker::Marker;
use crate::storage::ReadError;
use crate::storage::dropped::Source;
use crate::storage::journal::direct_append::DirectAppend;
use crate::storage::journal::entry::{Entry, EntryKind};
use crate::storage::log::compaction::note_copied_batch;
use crate::storage::log::config::LogConfig;
use crate::storage::log::leader_epochs::LeaderEpochs;
use crate::storage::log::partition::{KnownBoundary, LocalLog, LogPosition, Partition, RecoveredLog, producers_at};
use crate::storage::log::producer_state::{PRODUCERS_MAX, ProducerState, Truncated};
use crate::storage::log::segment::{DataPaths, Segment, SegmentName};
use crate::storage::partition_files::{release_preallocated, unlink_and_truncate};
use crate::storage::replica::Replica;
use crate::storage::segments::walk::{self, SegmentFile};
use crate::storage::types::partition_record::{CompactionProgress, PartitionRecord};
use crate::storage::types::{BatchOffsets, Durability, FilePosition, Generation, Offset, PartitionId, Sequence};
use std::collections::{HashMap, HashSet};
use std::path::PathBuf;
use std::sync::Arc;

/// Allocated bytes beyond the file size that are attributed to the filesystem's own extent metadata.
const SURPLUS_MAX: u64 = 16 << 10;

/// Why a partition could not be recovered: an I/O error, or a contradiction between its state and its journal.
#[derive(Debug, PartialEq, Eq)]
pub enum ReplayError {
    Io(IoError),
    Corrupt(String),
}

impl From<IoError> for ReplayError {
    fn from(error: IoError) -> Self {
        Self::Io(error)
    }
}

impl From<ReadError> for ReplayError {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::Io(error) => Self::Io(error),
            other => Self::Corrupt(format!("{other:?}")),
        }
    }
}

/// What the journal stores for a batch.
pub enum Payload {
    Inline(SharedSlice, Arc<AlignedBuffer>),
    /// The batch was appended directly to its segment, except for the bytes in `rest`.
    DirectAppend {
        direct_append: DirectAppend,
        header: BatchHeader,
        rest: SharedSlice,
        window: Arc<AlignedBuffer>,
        has_commit_marker: bool,
    },
}

pub struct Replay {
    pub id: PartitionId,
    pub config: LogConfig,
    pub durability: Durability,
    pub ownership: u64,
    /// The partition's owner released it, and no adoption has been seen yet.
    pub is_fenced: bool,
    pub log_start: Offset,
    pub cursor: LogPosition,
    segments: Vec<Segment>,
    compaction: CompactionProgress,
    epochs: LeaderEpochs,
    producers: ProducerState,
    /// Batches to write back to back, starting at position `pending_at` of `pending_segment`.
    pending: Vec<(SharedSlice, Arc<AlignedBuffer>)>,
    pending_segment: Offset,
    pending_at: FilePosition,
    pub pending_size: usize,
    wall_ms: i64,
    /// The lowest segment that recovery wrote, truncated or found unsynced. It and all later segments are synced at the end.
    changed_from: Offset,
    /// The producer state has to be rebuilt from the whole log, because a truncation went beyond its history or its file is
    /// lost. Its aborted transactions are still valid below this offset.
    pub inexact_from: Option<Offset>,
    /// See `PartitionRecord::high_watermark`.
    high_watermark: Option<Offset>,
    known_boundary: Option<KnownBoundary>,
    /// Current sizes of the segment files on disk.
    sizes: HashMap<SegmentName, u64>,
    /// Segments that have more disk space allocated than they need.
    overallocated: HashSet<SegmentName>,
    /// Ages of the segment files, if the filesystem reports creation times.
    ages_ms: HashMap<SegmentName, i64>,
    /// For each segment, the bytes that exist only in its file: the checkpoint or a direct append counts on them, and no journal
    /// entry rewrites them.
    trusted: Vec<(SegmentName, u64)>,
    /// Each segment's end offset at the time the next one was rolled. On a follower, the next segment may start after a gap.
    ends: HashMap<Offset, Offset>,
    /// A truncation of a `buffered` partition whose `TruncateDone` entry has not been seen yet.
    unconfirmed_truncation: Option<Offset>,
    /// Other replicas can restore missing bytes, so a file that is too short is extended with zeros (rule 44).
    pub allows_holes: bool,
    /// The segment and position at which each hole starts.
    holes: Vec<(Offset, FilePosition)>,
    pub is_changed: bool,
    /// Bytes found in the files that are not part of the log.
    pub truncated_size: u64,
}

impl Replay {
    /// Starts a replay from the partition's checkpoint record.
    pub fn from_record(
        record: &PartitionRecord,
        producers: ProducerState,
        config: LogConfig,
        names: &[DirEntry],
        wall_ms: i64,
    ) -> Result<Self, ReplayError> {
        let corrupt = |what: &str| ReplayError::Corrupt(format!("checkpoint of {:?} has invalid {what}", record.id));
        let epochs = LeaderEpochs::decode(&record.epochs).map_err(|_| corrupt("leader epochs"))?;
        let segments: Vec<Segment> = record.segments.iter().map(Segment::from_record).collect();
        let last = segments.last().map_or((record.recovery_point, FilePosition::START), |segment| (segment.base, segment.end()));
        let cursor =
            LogPosition { offset: record.recovery_point, sequence: record.last_sequence, segment: last.0, position: last.1 };
        let mut replay = Self::empty(record.id, config, names, wall_ms);
        replay.trusted = segments.iter().map(|segment| (segment.name(), segment.size)).collect();
        replay.compaction = record.compaction;
        replay.durability = record.durability;
        replay.ownership = record.ownership;
        replay.is_fenced = record.is_released;
        replay.log_start = record.log_start;
        replay.cursor = cursor;
        replay.known_boundary = segments.last().map(|last| KnownBoundary { at: cursor, max_timestamp: last.max_timestamp });
        replay.segments = segments;
        replay.epochs = epochs;
        replay.high_watermark = record.high_watermark;
        replay.set_producers(producers);
        Ok(replay)
    }

    /// Starts a replay for a partition that is in no checkpoint.
    pub fn empty(id: PartitionId, config: LogConfig, names: &[DirEntry], wall_ms: i64) -> Self {
        let logs = || names.iter().filter_map(|entry| Some((SegmentName::of_log(&entry.name)?, entry)));
        let sizes = logs().map(|(name, entry)| (name, entry.size)).collect();
        let overallocated = logs().filter(|(_, entry)| entry.extra_allocated > SURPLUS_MAX).map(|(name, _)| name).collect();
        let age_ms = |entry: &DirEntry| Some((wall_ms - entry.created_ms?).max(0));
        let ages_ms = logs().filter_map(|(name, entry)| Some((name, age_ms(entry)?))).collect();
        Self {
            id,
            config,
            durability: config.durability,
            ownership: 1,
            is_fenced: false,
            log_start: Offset(0),
            cursor: LogPosition::default(),
            segments: Vec::new(),
            compaction: CompactionProgress::default(),
            epochs: LeaderEpochs::new(),
            producers: ProducerState::new(0, PRODUCERS_MAX),
            pending: Vec::new(),
            pending_segment: Offset(0),
            pending_at: FilePosition::START,
            pending_size: 0,
            sizes,
            overallocated,
            ages_ms,
            wall_ms,
            changed_from: Offset::MAX,
            inexact_from: None,
            high_watermark: None,
            known_boundary: None,
            trusted: Vec::new(),
            ends: HashMap::new(),
            unconfirmed_truncation: None,
            allows_holes: false,
            holes: Vec::new(),
            is_changed: false,
            truncated_size: 0,
        }
    }

    fn corrupt(&self, entry: &Entry, what: &str) -> ReplayError {
        ReplayError::Corrupt(format!(
            "{:?}: journal entry {} ({:?} at offset {}) {what}; the log ends at offset {}",
            self.id, entry.sequence, entry.kind, entry.offset, self.cursor.offset
        ))
    }

    /// Applies one entry. Batches are only queued for writing.
    pub fn apply(&mut self, entry: &Entry, payload: Option<Payload>) -> Result<(), ReplayError> {
        if entry.ownership > self.ownership {
            return self.adopt(entry);
        }
        // Entries of earlier owners, and entries that the checkpoint covers, are already in the segments.
        if self.contains(entry) {
            return Ok(());
        }
        if self.is_fenced {
            return Err(self.corrupt(entry, "comes after the partition was released"));
        }
        let is_chained = entry.end_before == self.cursor.offset;
        if self.durability == Durability::Fsync && !is_chained {
            return Err(self.corrupt(entry, "does not follow the previous entry"));
        }
        match entry.kind {
            EntryKind::Batch => self.batch(entry, payload)?,
            EntryKind::LogStart => self.raise_log_start(entry.offset),
            EntryKind::Durability => self.change_durability(entry)?,
            EntryKind::Truncate => self.truncate(entry),
            EntryKind::Reset => self.reset(entry.offset),
            EntryKind::TruncateDone => self.unconfirmed_truncation = None,
            EntryKind::Fence => self.is_fenced = true,
            EntryKind::Adopt => return Err(self.corrupt(entry, "adopts a partition that this journal already owns")),
        }
        self.cursor.sequence = entry.sequence;
        self.is_changed = true;
        Ok(())
    }

    /// Whether the entry is already applied, because it is from an earlier owner or covered by the checkpoint.
    pub fn contains(&self, entry: &Entry) -> bool {
        entry.ownership < self.ownership || (entry.ownership == self.ownership && entry.sequence <= self.cursor.sequence)
    }

    /// Switches to the journal of the partition's next owner. The previous owner's journal need not have been replayed yet,
    /// because its checkpoint contains everything it ever appended (rule 11).
    fn adopt(&mut self, entry: &Entry) -> Result<(), ReplayError> {
        let is_next = entry.kind == EntryKind::Adopt && entry.ownership == self.ownership + 1;
        if !is_next || entry.end_before != self.cursor.offset {
            return Err(self.corrupt(entry, "is from an owner that did not adopt the partition at its last checkpointed state"));
        }
        self.ownership = entry.ownership;
        self.is_fenced = false;
        self.log_start = self.log_start.max(entry.value);
        self.cursor.sequence = entry.sequence;
        self.is_changed = true;
        Ok(())
    }

    fn batch(&mut self, entry: &Entry, payload: Option<Payload>) -> Result<(), ReplayError> {
        if self.durability != Durability::Fsync || entry.offset < self.cursor.offset {
            return Err(self.corrupt(entry, "is not a valid batch entry for this log"));
        }
        let (header, slice, window) = match payload.expect("a batch entry must have a payload") {
            Payload::Inline(slice, window) => (BatchHeader::parse(slice.bytes()).expect("checked by the scan"), slice, window),
            Payload::DirectAppend { direct_append, header, rest, window, .. } => {
                self.apply_direct_append(entry, &direct_append)?;
                (header, rest, window)
            }
        };
        // A transaction marker is never written straight to its segment, so `slice` has all of it.
        let marker = Marker::of(&header, slice.bytes());
        note_copied_batch(&mut self.compaction, &header, self.cursor.offset);
        if entry.begins_segment || self.segments.is_empty() {
            // A truncation may have left an empty segment with this base offset.
            self.segments.retain(|segment| segment.base != entry.offset);
            if let Some(sealed) = self.segments.last() {
                self.ends.insert(sealed.base, self.cursor.offset);
            }
            self.segments.push(Segment::new(entry.offset, 0));
        }
        let segment = self.segments.last_mut().expect("a segment was just ensured");
        segment.add_batch(u64::from(entry.size), header.max_timestamp);
        if self.pending.is_empty() {
            self.pending_segment = segment.base;
            self.pending_at = segment.end().back(slice.size() as u64);
        }
        self.cursor =
            LogPosition { offset: entry.value, sequence: entry.sequence, segment: segment.base, position: segment.end() };
        if !slice.is_empty() {
            self.pending_size += slice.size();
            self.pending.push((slice, window));
        }
        self.track_batch(&header, marker)
    }

    /// Applies a directly appended batch, which must lie at the log end. Any pending bytes were written by the same direct
    /// append, so they are dropped.
    fn apply_direct_append(&mut self, entry: &Entry, direct_append: &DirectAppend) -> Result<(), ReplayError> {
        let active = self.segments.last().filter(|_| !entry.begins_segment);
        let end = active.map_or((entry.offset, FilePosition::START), |segment| (segment.base, segment.end()));
        if end != (direct_append.segment, direct_append.position) {
            return Err(self.corrupt(entry, "is a direct append at an unexpected position"));
        }
        let (name, size) =
            (SegmentName::appended(direct_append.segment), direct_append.position.0 + u64::from(direct_append.size));
        match self.trusted.iter_mut().find(|(trusted, _)| *trusted == name) {
            Some((_, trusted_size)) => *trusted_size = size.max(*trusted_size),
            None => self.trusted.push((name, size)),
        }
        self.clear_pending();
        Ok(())
    }

    fn track_batch(&mut self, header: &BatchHeader, marker: Option<Marker>) -> Result<(), ReplayError> {
        if self.epochs.assign(header.leader_epoch, header.base_offset).is_err() {
            let latest = self.epochs.latest();
            return Err(ReplayError::Corrupt(format!(
                "{:?}: leader epoch {} at offset {} cannot follow {latest:?}",
                self.id, header.leader_epoch, header.base_offset
            )));
        }
        self.producers.replay(header, marker, self.wall_ms);
        Ok(())
    }

    /// Whether the pending batches must be written before this entry is applied.
    pub fn must_write_before(&self, entry: &Entry, payload: Option<&Payload>) -> bool {
        let is_discontiguous = match payload {
            None => true,
            Some(Payload::Inline(..)) => entry.begins_segment,
            // The direct append may also have written the pending bytes, but that is certain only if it is known to have
            // completed.
            Some(Payload::DirectAppend { direct_append, has_commit_marker, .. }) => {
                !has_commit_marker
                    || direct_append.segment != self.pending_segment
                    || direct_append.written_from > self.pending_at
            }
        };
        !self.pending.is_empty() && is_discontiguous
    }

    pub async fn write_pending(&mut self, files: &Files, paths: &DataPaths) -> IoResult<()> {
        if self.pending.is_empty() {
            return Ok(());
        }
        let file_end = FilePosition(self.size_of(self.pending_segment));
        let is_after_gap = self.pending_at > file_end;
        if is_after_gap && self.allows_holes {
            self.holes.push((self.pending_segment, file_end));
        } else if is_after_gap {
            // The bytes before these were truncated later or are lost. Writing past the gap would make the file look
            // complete to the next recovery.
            self.clear_pending();
            return Ok(());
        }
        self.changed_from = self.changed_from.min(self.pending_segment);
        let file = files.open(&paths.log(&self.id, SegmentName::appended(self.pending_segment)), OpenMode::Write).await?;
        let slices: Vec<SharedSlice> = self.pending.iter().map(|(slice, _)| slice.clone()).collect();
        let written = files.write(file, self.pending_at.0, &slices).await;
        // Start write-back now, while the device is otherwise idle, so that the final sync has less to do.
        let (position, size) = (self.pending_at.0, self.pending_size as u64);
        let _ = files.call(Op::StartWriteback { file, position, size }).await;
        files.close(file).await?;
        self.raise_size(self.pending_segment, position + size);
        self.clear_pending();
        written
    }

    /// Records that the file of a segment has at least this size.
    pub fn raise_size(&mut self, segment: Offset, size_min: u64) {
        let size = self.sizes.entry(SegmentName::appended(segment)).or_default();
        *size = size_min.max(*size);
    }

    fn clear_pending(&mut self) {
        self.pending.clear();
        self.pending_size = 0;
    }

    /// The current size of the file of a segment that is appended to.
    fn size_of(&self, segment: Offset) -> u64 {
        self.sizes.get(&SegmentName::appended(segment)).copied().unwrap_or(0)
    }

    /// Whether the segment's file exists and has all the bytes that are known to be durable. If not, the partition is later
    /// reported as damaged.
    pub fn is_segment_complete(&self, segment: Offset) -> bool {
        let name = SegmentName::appended(segment);
        let trusted_size = self.trusted.iter().find(|(trusted, _)| *trusted == name).map_or(0, |(_, size)| *size);
        self.sizes.get(&name).is_some_and(|size| *size >= trusted_size)
    }

    fn raise_log_start(&mut self, to: Offset) {
        // Epochs below the log start are dropped only at the end, because a tail that is still to be scanned may start there.
        self.log_start = self.log_start.max(to);
    }

    fn change_durability(&mut self, entry: &Entry) -> Result<(), ReplayError> {
        // The partition was checkpointed up to its end before this entry was written.
        if self.cursor.offset != entry.offset {
            return Err(self.corrupt(entry, "does not match the log end"));
        }
        self.durability = entry.durability;
        Ok(())
    }

    /// Applies a truncation in memory. The files are truncated at the end of replay.
    fn truncate(&mut self, entry: &Entry) {
        if self.durability == Durability::Buffered {
            self.unconfirmed_truncation = Some(entry.offset);
        }
        self.high_watermark = self.high_watermark.map(|known| known.min(entry.offset));
        if self.cursor.offset <= entry.offset {
            return;
        }
        let (base, position) = (entry.value, u64::from(entry.size));
        self.changed_from = self.changed_from.min(base);
        // A gap at or after the truncation point is not damage: the truncation removed those bytes from the file.
        self.holes.retain(|hole| *hole < (base, FilePosition(position)));
        self.trusted.retain(|(name, _)| name.base <= base);
        if let Some((_, size)) = self.trusted.iter_mut().find(|(name, _)| name.base == base) {
            *size = (*size).min(position);
        }
        self.segments.retain(|segment| segment.base <= base);
        // The log may now end in an empty segment that neither the checkpoint nor the journal lists, because an offset gap
        // followed it. The segment before that one must stay whole.
        if self.segments.last().is_some_and(|last| last.base < base) {
            self.segments.push(Segment::new(base, 0));
        }
        if let Some(last) = self.segments.last_mut() {
            last.truncate_to(FilePosition(position), entry.timestamp);
        }
        self.compaction.truncate_to(entry.offset);
        self.cursor = LogPosition { offset: entry.offset, segment: base, position: FilePosition(position), ..self.cursor };
        let _ = self.epochs.truncate_to(entry.offset.signed());
        self.known_boundary = self.known_boundary.filter(|known| known.at.offset <= entry.offset);
        if self.producers.truncate_to(entry.offset.signed()) == Truncated::NeedsReplay || self.inexact_from.is_some() {
            self.inexact_from = Some(self.inexact_from.unwrap_or(Offset::MAX).min(entry.offset));
        }
    }

    fn set_producers(&mut self, producers: ProducerState) {
        self.producers = producers;
        if let Some(high_watermark) = self.high_watermark {
            self.producers.keep_history_from(high_watermark.signed());
        }
    }

    /// Rebuilds the producer state by scanning all batch headers of the log.
    async fn read_producers(&mut self, files: &Files, paths: &DataPaths, inexact_from: Offset) -> Result<(), ReplayError> {
        let first = self.segments.first().map_or(self.cursor.offset, |segment| segment.base);
        let aborted = std::mem::take(&mut self.producers.transactions.aborted);
        self.set_producers(ProducerState::new(first.signed(), PRODUCERS_MAX));
        let aborted = self.producers.begin_rebuild(aborted, inexact_from);
        for (index, segment) in self.segments.iter().enumerate() {
            let next = self.segments.get(index + 1).map_or(self.cursor.offset, |next| next.base);
            let file = SegmentFile { base: segment.base, size: segment.size, next };
            let wall_ms = self.wall_ms;
            walk::headers_and_markers(files, &paths.log(&self.id, segment.name()), file, |header, marker| {
                self.producers.replay(header, marker, wall_ms);
                true
            })
            .await?;
        }
        self.producers.end_rebuild(aborted);
        self.producers.transactions.aborted.forget_below(self.log_start);
        Ok(())
    }

    fn reset(&mut self, to: Offset) {
        if self.durability == Durability::Buffered {
            self.unconfirmed_truncation = Some(to);
        }
        self.segments.clear();
        self.trusted.clear();
        self.holes.clear();
        self.compaction.reset();
        self.log_start = to;
        self.epochs = LeaderEpochs::new();
        self.high_watermark = self.high_watermark.map(|_| to);
        self.known_boundary = None;
        self.inexact_from = None;
        self.set_producers(ProducerState::new(to.signed(), PRODUCERS_MAX));
        self.cursor = LogPosition { offset: to, segment: to, position: FilePosition::START, ..self.cursor };
    }

    /// Finishes the replay: adopts or truncates the data that the files hold past the cursor, and removes files that are not
    /// part of the log. `index_end` describes the newest index file.
    pub(super) async fn finish(
        &mut self,
        files: &Files,
        paths: &DataPaths,
        names: &[DirEntry],
        index_end: Option<&IndexEnd>,
    ) -> Result<(), ReplayError> {
        self.write_pending(files, paths).await?;
        if self.durability == Durability::Buffered {
            let limit = self.unconfirmed_truncation.unwrap_or(Offset::MAX);
            self.scan_tail(files, paths, limit).await?;
        }
        if self.cursor.offset < self.log_start {
            // The log start is durable, but the tail that contained it was lost. Restart with an empty log at the log start.
            self.reset(self.log_start);
            self.is_changed = true;
        }
        let _ = self.epochs.drop_below(self.log_start.signed());
        self.compaction.truncate_to(self.cursor.offset);
        let short = self.check_trusted()?;
        let first_needed = self.segments.iter().map(|segment| segment.base).rfind(|base| *base <= self.log_start);
        self.holes.retain(|(segment, _)| Some(*segment) >= first_needed);
        self.extend_with_zeros(files, paths, &short).await?;
        // The checkpoint may list aborted transactions whose records retention or compaction has since removed.
        self.producers.transactions.aborted.forget_below(self.log_start.max(self.compaction.cleaned_to));
        let is_lost = !aborted_files::are_complete(&self.producers.transactions.aborted, names);
        if let Some(inexact_from) = is_lost.then_some(Offset(0)).or(self.inexact_from) {
            self.read_producers(files, paths, inexact_from).await?;
        }
        aborted_files::remove_unused(files, &paths.partition(&self.id), &mut self.producers.transactions.aborted, names).await?;
        self.remove_excess(files, paths, names, index_end).await?;
        self.release_preallocated(files, paths).await
    }

    /// The bytes past the cursor that `finish` would remove from the segments of an `fsync` partition.
    pub(super) fn excess(&self, paths: &DataPaths) -> Vec<Source> {
        let LogPosition { segment, position, .. } = self.cursor;
        let is_wanted = |name: &SegmentName| name.generation == Generation::APPENDED && name.base >= segment;
        let mut names: Vec<SegmentName> = self.sizes.keys().copied().filter(is_wanted).collect();
        names.sort_unstable();
        let excess = names.into_iter().map(|name| (name, (if name.base == segment { position.0 } else { 0 })..self.sizes[&name]));
        let excess = excess.filter(|(_, range)| !range.is_empty() && self.durability == Durability::Fsync);
        excess.map(|(name, range)| Source::of(paths.log(&self.id, name), range)).collect()
    }

    /// Frees preallocated space in sealed segments that no checkpoint trimmed.
    async fn release_preallocated(&self, files: &Files, paths: &DataPaths) -> Result<(), ReplayError> {
        let sealed = self.segments.split_last().map_or(&[][..], |(_, sealed)| sealed);
        let overallocated = sealed.iter().filter(|segment| self.overallocated.contains(&segment.name()));
        let overallocated: Vec<(PathBuf, u64)> =
            overallocated.map(|segment| (paths.log(&self.id, segment.name()), segment.size)).collect();
        Ok(release_preallocated(files, &overallocated).await?)
    }

    /// Extends a `buffered` partition by the longest contiguous sequence of valid batches below `limit`.
    async fn scan_tail(&mut self, files: &Files, paths: &DataPaths, limit: Offset) -> Result<(), ReplayError> {
        // An empty file is not a gap: a shard may have rolled it and released the partition before the first batch.
        let filled = self.sizes.iter().filter(|(name, size)| **size > 0 && name.generation == Generation::APPENDED);
        let mut bases: Vec<Offset> = filled.map(|(name, _)| name.base).collect();
        bases.sort_unstable();
        let from = self.cursor.segment;
        for base in bases.into_iter().filter(|base| *base >= from) {
            let is_new = self.segments.last().is_none_or(|segment| segment.base < base);
            // Stop at a segment that does not start where the previous one ended.
            if is_new && base != self.cursor.offset {
                break;
            }
            let position = if is_new { FilePosition::START } else { self.cursor.position };
            let after = TailStart {
                position,
                offset: self.cursor.offset,
                leader_epoch: self.epochs.latest().map_or(0, |latest| latest.leader_epoch),
            };
            let found = scan_batches(files, &paths.log(&self.id, SegmentName::appended(base)), after, limit).await?;
            if is_new && found.is_empty() {
                break;
            }
            if is_new {
                self.segments.push(Segment::new(base, 0));
            }
            if !found.is_empty() {
                self.changed_from = self.changed_from.min(base);
            }
            for (header, marker) in found {
                note_copied_batch(&mut self.compaction, &header, self.cursor.offset);
                let segment = self.segments.last_mut().expect("the scanned segment must exist");
                segment.add_batch(u64::from(header.size), header.max_timestamp);
                self.cursor =
                    LogPosition { offset: header.next(), segment: base, position: segment.end(), sequence: self.cursor.sequence };
                self.track_batch(&header, marker)?;
                self.is_changed = true;
            }
        }
        Ok(())
    }

    /// Verifies that all data which exists only in the files is still there. Segments below the log start are exempt,
    /// because they may have been deleted after the last checkpoint. Returns the files that are too short, if that is allowed.
    fn check_trusted(&mut self) -> Result<Vec<(SegmentName, u64)>, ReplayError> {
        let mut short = Vec::new();
        for (name, size) in std::mem::take(&mut self.trusted) {
            let (base, found) = (name.base, self.sizes.get(&name).copied());
            if found.unwrap_or(0) >= size {
                continue;
            }
            let next = self.segments.iter().map(|segment| segment.base).find(|other| *other > base);
            let end = next.map_or(self.cursor.offset, |next| self.ends.get(&base).copied().unwrap_or(next));
            // Replay may have created the file of a deleted segment again, without its direct appends.
            if end <= self.log_start {
                // A power cut can undo the deletion of an earlier segment and keep this one's. The log must not end in that one.
                self.segments.retain(|segment| segment.base > base);
                continue;
            }
            if !self.allows_holes {
                let what = format!("{:?}: segment {base} has {found:?} bytes where its checkpoint says {size}", self.id);
                return Err(ReplayError::Corrupt(what));
            }
            short.push((name, size));
        }
        Ok(short)
    }

    /// Gives files the size that the log needs. The log keeps its end and its epochs, and the zeros read as damaged batches.
    async fn extend_with_zeros(&mut self, files: &Files, paths: &DataPaths, short: &[(SegmentName, u64)]) -> IoResult<()> {
        for &(name, size) in short {
            let resized = Some((paths.log(&self.id, name), size));
            unlink_and_truncate(files, Vec::new(), resized, Some(paths.partition(&self.id))).await?;
            self.holes.push((name.base, FilePosition(self.sizes.insert(name, size).unwrap_or(0))));
        }
        Ok(())
    }

    /// Truncates the segment files to their recovered sizes and removes files that are not part of the log. That includes
    /// files that replay itself wrote before it reached a truncation entry.
    async fn remove_excess(
        &mut self,
        files: &Files,
        paths: &DataPaths,
        names: &[DirEntry],
        index_end: Option<&IndexEnd>,
    ) -> Result<(), ReplayError> {
        let kept: HashMap<SegmentName, u64> = self.segments.iter().map(|segment| (segment.name(), segment.size)).collect();
        let logs = self.sizes.keys().filter(|name| !kept.contains_key(name)).map(|name| paths.log(&self.id, *name));
        let indexes = names.iter().filter_map(|entry| SegmentName::of_index(&entry.name)).filter(|name| !kept.contains_key(name));
        let mut unlinks: Vec<PathBuf> = logs.chain(indexes.map(|name| paths.index(&self.id, name))).collect();
        unlinks.sort_unstable();
        let found = names.iter().filter_map(|entry| Some((SegmentName::of_log(&entry.name)?, entry.size)));
        let found = found.filter(|(name, _)| kept.contains_key(name) || !name.is_left_by_cleaning(&self.compaction));
        self.truncated_size = found.map(|(name, size)| size.saturating_sub(kept.get(&name).copied().unwrap_or(0))).sum();
        let is_longer = |segment: &&Segment| self.sizes.get(&segment.name()).is_some_and(|size| *size > segment.size);
        let longer: Vec<Segment> = self.segments.iter().filter(is_longer).copied().collect();
        self.is_changed |= !unlinks.is_empty() || !longer.is_empty();
        self.is_changed |= self.is_index_past_end(index_end);
        if !self.is_changed {
            return Ok(());
        }
        let changed = longer.iter().chain(self.segments.last());
        self.changed_from = changed.map(|segment| segment.base).fold(self.changed_from, Offset::min);
        // Delete the indexes of changed segments, since they may describe batches that are gone. This includes segments that
        // were removed or truncated and then refilled, whose old index file may have reappeared after the crash. Reads
        // rebuild indexes on demand.
        let written = self.segments.iter().filter(|segment| segment.base >= self.changed_from);
        unlinks.extend(written.map(|segment| paths.index(&self.id, segment.name())));
        unlink_and_truncate(files, unlinks, None, None).await?;
        for segment in longer {
            unlink_and_truncate(files, Vec::new(), Some((paths.log(&self.id, segment.name()), segment.size)), None).await?;
        }
        Ok(())
    }

    /// Whether the last segment's index may describe batches lost in the crash. New batches could reuse the same positions
    /// and offsets with different timestamps, so such an index must not be kept.
    fn is_index_past_end(&self, index: Option<&IndexEnd>) -> bool {
        let (Some(last), Some(index)) = (self.segments.last(), index) else { return false };
        index.base == last.base && index.indexed_end.is_none_or(|reach| reach > last.end())
    }

    /// The paths to sync after recovery: the segment files it wrote or truncated, then their directory.
    pub fn unsynced(&self, paths: &DataPaths) -> (Vec<PathBuf>, Option<PathBuf>) {
        if !self.is_changed {
            return (Vec::new(), None);
        }
        let changed = self.segments.iter().filter(|segment| segment.base >= self.changed_from);
        (changed.map(|segment| paths.log(&self.id, segment.name())).collect(), Some(paths.partition(&self.id)))
    }

    pub fn into_partition(mut self) -> Partition {
        let Self { id, log_start: start, compaction, epochs, producers, known_boundary, ages_ms, .. } = self;
        self.segments.iter_mut().for_each(|segment| segment.created_ms = -ages_ms.get(&segment.name()).copied().unwrap_or(0));
        let end = LogPosition { sequence: Sequence(0), ..self.cursor };
        let found = RecoveredLog { start, end, segments: self.segments, compaction, epochs, producers, known_boundary };
        let log = LocalLog::recovered(LogConfig { durability: self.durability, ..self.config }, found);
        let replica = Replica::recovered(self.high_watermark, start, end.offset);
        Partition::recovered(id, self.ownership, log, replica, self.holes.into_iter().map(|(segment, _)| segment).collect())
    }

    pub fn record(&mut self) -> PartitionRecord {
        let last = self.cursor.segment;
        let segments = self.segments.iter().filter(|segment| segment.size > 0 || segment.base == last);
        PartitionRecord {
            id: self.id,
            durability: self.durability,
            ownership: self.ownership,
            is_released: false,
            is_damaged: false,
            log_start: self.log_start,
            recovery_point: self.cursor.offset,
            last_sequence: Sequence(0),
            segments: segments.map(Segment::record).collect(),
            epochs: self.epochs.encode(),
            producers: producers_at(&mut self.producers, self.cursor.offset),
            high_watermark: self.high_watermark,
            compaction: self.compaction,
        }
    }
}

//! How far a partition's log has been appended, made durable, written, synced and checkpointed.
//!
//! ```text
//!   checkpointed ...... synced ......... written ......... appended
//!   (replay start)   (recovery point)  (page cache)        (log end)
//!                              durable: between synced and appended, advanced by the journal
//! ```
//!
//! An appended batch is *durable* once it is in the write-ahead journal or, on a `buffered` topic, in the page cache. It is
//! *written* once it is in its segment file, and *synced* once a checkpoint has synced that file. It is *checkpointed* once the
//! checkpoint's record says so, and only then can recovery do without its journal entry. A *control entry* is a journal entry
//! without a batch, such as a truncation, and the *shard sequence* numbers all entries of the journal.
//!
//! "Rule N" refers to the numbered rules in docs/internals/durability.md.

use crate::storage::log::producer_state::ProducerState;
use crate::storage::log::producer_state::file::ProducerFile;
use crate::storage::log::producer_state::snapshot::Snapshot;
use crate::storage::log::transactions::aborted_file::AbortedFile;
use crate::storage::types::{FilePosition, Offset, Sequence};

/// A position in the log, with everything recovery needs to resume from it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct LogPosition {
    pub offset: Offset,
    /// The shard sequence of this partition's last journal entry up to this position.
    pub sequence: Sequence,
    pub segment: Offset,
    pub position: FilePosition,
}

impl LogPosition {
    fn is_beyond(self, end: Self) -> bool {
        self.offset > end.offset || self.segment > end.segment
    }
}

/// The start and the ends of the log. By offset, `start <= durable <= appended` and `written <= appended`.
#[derive(Debug, Default)]
pub struct LogPositions {
    /// The first offset on this disk. Clients are given `earliest_offset` instead.
    start: Offset,
    /// With tiered storage, the first offset in the bucket, or 0 until that is known. It is not stored.
    remote_start: Option<Offset>,
    /// Position after the last appended entry.
    appended: LogPosition,
    /// Position after the last entry whose journal write (`fsync`) or page cache write (`buffered`) has completed.
    durable: LogPosition,
    /// Position after the last batch that is in its segment file.
    written: LogPosition,
}

impl LogPositions {
    /// A log that has nothing in flight.
    #[must_use]
    pub fn new(start: Offset, end: LogPosition) -> Self {
        assert!(start <= end.offset, "the log start {start} is above the log end {end:?}");
        Self { start, remote_start: None, appended: end, durable: end, written: end }
    }

    #[must_use]
    pub fn start(&self) -> Offset {
        self.start
    }

    #[must_use]
    pub fn appended(&self) -> LogPosition {
        self.appended
    }

    #[must_use]
    pub fn durable(&self) -> LogPosition {
        self.durable
    }

    #[must_use]
    pub fn written(&self) -> LogPosition {
        self.written
    }

    /// The position up to which syncing the segments makes the partition recoverable without the journal.
    #[must_use]
    pub fn syncable(&self) -> LogPosition {
        std::cmp::min_by_key(self.durable, self.written, |at| at.offset)
    }

    /// Whether every appended batch is durable and written to its segment.
    #[must_use]
    pub fn is_drained(&self) -> bool {
        self.syncable().offset == self.appended.offset
    }

    /// The log start offset that clients see. It includes the records that have moved to tiered storage.
    #[must_use]
    pub fn earliest_offset(&self) -> Offset {
        self.remote_start.map_or(self.start, |start| start.min(self.start))
    }

    pub fn set_remote_start(&mut self, start: Offset) {
        self.remote_start = Some(start);
    }

    /// Moves the log end past a batch that starts at `base`.
    pub fn append(&mut self, base: Offset, after: LogPosition) {
        assert!(self.appended.offset <= base && base < after.offset, "a batch must extend the log");
        self.appended = after;
    }

    /// Records that a control entry is being journaled with this sequence, and returns the position after it.
    pub fn append_control_entry(&mut self, sequence: Sequence) -> LogPosition {
        assert!(self.appended.sequence < sequence, "journal sequences must ascend");
        self.appended.sequence = sequence;
        self.appended
    }

    /// Advances the local durable offset past a batch that has met the partition's durability guarantee.
    pub fn advance_durable(&mut self, after: LogPosition) {
        let is_next = self.durable.offset < after.offset && after.offset <= self.appended.offset;
        assert!(is_next, "batches must become durable in log order");
        self.durable = after;
    }

    /// Advances the written position past a batch that has reached its segment file.
    pub fn advance_written(&mut self, after: LogPosition) {
        let is_next = self.written.offset < after.offset && after.offset <= self.appended.offset;
        assert!(is_next, "batches must be written in log order");
        self.written = after;
    }

    /// Records that the control entry with this sequence, for which the log was drained, has been applied.
    pub fn advance_sequence(&mut self, sequence: Sequence) {
        assert!(self.is_drained() && sequence <= self.appended.sequence, "entry {sequence} cannot be applied to {self:?}");
        for at in [&mut self.durable, &mut self.written] {
            at.sequence = at.sequence.max(sequence);
        }
    }

    /// Applies the durable entry that advances the log start.
    pub fn raise_start(&mut self, to: Offset, sequence: Sequence) {
        assert!(to <= self.durable.offset, "the log start {to} is above the durable position {:?}", self.durable);
        self.start = self.start.max(to);
        self.durable.sequence = self.durable.sequence.max(sequence);
    }

    /// Applies a truncation or a reset.
    pub fn restart(&mut self, start: Offset, end: LogPosition) {
        assert!(self.is_drained(), "a log must be drained before its end is moved");
        *self = Self { remote_start: self.remote_start, ..Self::new(start, end) };
    }

    /// Moves to an empty segment at the log end, so that the next checkpoint no longer ends in the closed one.
    pub fn begin_segment(&mut self) {
        assert!(self.is_drained(), "a log must be drained before its end is moved");
        for at in [&mut self.appended, &mut self.durable, &mut self.written] {
            *at = LogPosition { segment: at.offset, position: FilePosition::START, ..*at };
        }
    }
}

/// A batch boundary that is known without an index, and an upper bound on the timestamps before it in its segment.
#[derive(Clone, Copy, Debug)]
pub struct KnownBoundary {
    pub at: LogPosition,
    pub max_timestamp: i64,
}

/// What the next sync has to cover besides appended batches.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Unsynced {
    /// Segments were added or removed since the directory was last synced.
    pub has_directory: bool,
    /// Files were modified other than by appending (by a truncation), so they must be synced even if no position advanced.
    pub has_files: bool,
    /// Producers have expired, which the recovery point still has.
    pub has_producers: bool,
}

/// The files to which a sync has moved parts of the producer state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Spilled {
    pub aborted: Option<AbortedFile>,
    pub producers: Option<ProducerFile>,
}

/// Encodes the producer state of the log below `offset`. An offset in a gap after the last batch is clamped to that batch's end.
pub fn producers_at(producers: &mut ProducerState, offset: Offset) -> Vec<u8> {
    let offset = offset.signed().min(producers.end_offset());
    producers.snapshot(offset)
}

/// The part of the log that recovery finds without the journal. By offset, `checkpointed <= synced <= LogPositions::syncable`.
#[derive(Default)]
pub struct RecoveryPoint {
    synced: LogPosition,
    /// The producer state at `synced`, encoded as in a checkpoint record. Empty if there are no producers.
    producers: Vec<u8>,
    /// The number of checkpoint records that have become durable since idle producers last moved to a new file, or a truncation
    /// may have changed which file is used. Records alternate between two copies, so from 2 on neither refers to an older file.
    records_with_producer_file: u8,
    /// Position in the latest durable checkpoint record. Replay may start here, so no file above it may be removed (rule 7).
    checkpointed: LogPosition,
    /// Position in the previous checkpoint record, which the other checkpoint file still holds.
    previously_checkpointed: LogPosition,
    /// The recovery point before the last restart. The active segment has no index after a crash, and this is where the
    /// truncation of an uncommitted tail starts to scan.
    known_boundary: Option<KnownBoundary>,
    unsynced: Unsynced,
    /// Number of truncations in this run.
    truncation_count: u32,
    /// The shard sequence of the last truncation or move. Entries before it may hold batches that are no longer in the log.
    rewrite_sequence: Sequence,
}

impl RecoveryPoint {
    /// The state after recovery, which writes this position to both checkpoint copies.
    pub fn new(at: LogPosition, producers: &mut ProducerState, known_boundary: Option<KnownBoundary>) -> Self {
        let producers = producers_at(producers, at.offset);
        Self { synced: at, producers, checkpointed: at, previously_checkpointed: at, known_boundary, ..Self::default() }
    }

    #[must_use]
    pub fn synced(&self) -> LogPosition {
        self.synced
    }

    #[must_use]
    pub fn producers(&self) -> &[u8] {
        &self.producers
    }

    #[must_use]
    pub fn checkpointed(&self) -> LogPosition {
        self.checkpointed
    }

    #[must_use]
    pub fn known_boundary(&self) -> Option<KnownBoundary> {
        self.known_boundary
    }

    #[must_use]
    pub fn truncation_count(&self) -> u32 {
        self.truncation_count
    }

    #[must_use]
    pub fn has_unsynced_files(&self) -> bool {
        self.unsynced.has_files
    }

    /// Whether the next checkpoint has to sync the partition, which is durable up to this position.
    #[must_use]
    pub fn is_behind(&self, durable: LogPosition) -> bool {
        self.synced != durable || self.checkpointed != self.synced || self.unsynced != Unsynced::default()
    }

    /// Whether both durable checkpoint records are newer than the last truncation and move. If not, replay could write truncated
    /// batches over what the segments hold now. Both records must qualify because either one may turn out to be corrupt.
    #[must_use]
    pub fn is_safe_from_replay(&self) -> bool {
        [self.checkpointed, self.previously_checkpointed].iter().all(|record| record.sequence >= self.rewrite_sequence)
    }

    /// Whether the recovery point is after a batch of this segment, so that the file's directory entry is durable.
    #[must_use]
    pub fn has_synced_in(&self, segment: Offset) -> bool {
        self.synced.segment == segment && self.synced.position > FilePosition::START
    }

    pub fn on_directory_changed(&mut self) {
        self.unsynced.has_directory = true;
    }

    pub fn on_producers_expired(&mut self) {
        self.unsynced.has_producers = true;
    }

    /// Returns what the sync has to cover. It must end in `on_synced` or `on_sync_failed`, unless the log is truncated first.
    pub fn begin_sync(&mut self) -> Unsynced {
        std::mem::take(&mut self.unsynced)
    }

    pub fn on_sync_failed(&mut self, had_files: bool) {
        self.unsynced.has_directory = true;
        self.unsynced.has_files |= had_files;
    }

    /// Advances the recovery point. `producers` is the encoded producer state at that position.
    pub fn on_synced(&mut self, at: LogPosition, producers: Vec<u8>, positions: &LogPositions) {
        assert!(self.synced.offset <= at.offset, "only a truncation may lower the recovery point");
        assert!(at.offset <= positions.syncable().offset, "the recovery point {at:?} is not both durable and written");
        self.synced = at;
        self.producers = producers;
    }

    /// Includes the durable entry of a move, which changed no file, in a log that is synced to its end.
    pub fn include_entry(&mut self, sequence: Sequence) {
        assert!(self.synced.sequence <= sequence, "journal sequences must ascend");
        self.synced.sequence = sequence;
        self.rewrite_sequence = sequence;
    }

    /// Makes the next checkpoint sync and record the partition, even if no position has advanced.
    pub fn force_checkpoint(&mut self) {
        self.unsynced.has_files = true;
    }

    /// Whether neither checkpoint copy refers to a file of producers other than the current one.
    #[must_use]
    pub fn may_start_producer_file(&self) -> bool {
        self.records_with_producer_file >= 2
    }

    /// Drops the aborted transactions and the producers that were spilled to files from the producer state.
    pub fn on_spilled(&mut self, spilled: Spilled) {
        let mut snapshot = Snapshot::decode(&self.producers).expect("the snapshot was encoded in this run");
        spilled.aborted.into_iter().for_each(|file| snapshot.transactions.aborted.on_spilled(file));
        if spilled.producers.is_some_and(|file| snapshot.on_spilled(file)) {
            self.records_with_producer_file = 0;
        }
        self.producers = snapshot.encode();
    }

    pub fn on_checkpointed(&mut self, at: LogPosition) {
        assert!(at.offset <= self.synced.offset, "the checkpoint {at:?} is ahead of the recovery point {:?}", self.synced);
        assert!(self.checkpointed.offset <= at.offset, "only a truncation may lower the checkpointed position");
        self.previously_checkpointed = std::mem::replace(&mut self.checkpointed, at);
        self.records_with_producer_file = self.records_with_producer_file.saturating_add(1);
    }

    /// Records that the partition has moved to this shard, whose checkpoints do not include it yet.
    pub fn on_adopted(&mut self) {
        (self.checkpointed, self.previously_checkpointed) = Default::default();
        // The move's journal entry has no sequence yet. Until `include_entry` sets it, the maximum keeps `is_safe_from_replay`
        // false.
        self.rewrite_sequence = Sequence(u64::MAX);
    }

    /// Forgets the known boundary if its segment is below `base`, because those files were rewritten or removed.
    pub fn forget_boundary_below(&mut self, base: Offset) {
        self.known_boundary.take_if(|known| known.at.segment < base);
    }

    /// Records that the log now ends at `end`. `producers` is the state at that position.
    pub fn on_truncated(&mut self, end: LogPosition, producers: &mut ProducerState) {
        assert!(self.rewrite_sequence < end.sequence, "journal sequences must ascend");
        if self.synced.is_beyond(end) {
            self.synced = end;
            self.producers = producers_at(producers, end.offset);
        }
        // Replay from the checkpoint will also reach the truncation, and continues from there with the data that the files
        // hold after it.
        if self.checkpointed.is_beyond(end) {
            self.checkpointed = LogPosition { sequence: self.checkpointed.sequence, ..end };
        }
        self.known_boundary.take_if(|known| known.at.offset > end.offset);
        self.unsynced = Unsynced { has_directory: true, has_files: true, ..self.unsynced };
        self.truncation_count += 1;
        self.records_with_producer_file = 0;
        self.rewrite_sequence = end.sequence;
    }
}

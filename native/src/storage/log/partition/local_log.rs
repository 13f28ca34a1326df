//! The log of one replica as this node stores it, whatever the replica's role.
//!
//! The log's parts must agree on where it starts and ends, so other modules can only read them. Every change is one operation
//! here, which updates all the parts that it concerns. The operations that also concern the role are reached through `Partition`.
//!
//! A batch is *durable* once it is in the write-ahead *journal* or, on a `buffered` topic, in the page cache. It is *unwritten*
//! until it is in its segment file, and *hot* while readers can still take it from the *ring*, the shared memory in which it
//! arrived. A *checkpoint* syncs the segments up to the *recovery point*, from which recovery *replays* the journal. It may also
//! *spill* idle producers and old aborted transactions from memory or its record to files.
//!
//! The log's *generation* rises with each compaction pass, whose new files a *swap* puts into the log. The replaced files stay
//! for a while, so that the log can still be read as it was in an earlier generation.
//!
//! "Rule N" refers to the numbered rules in docs/internals/durability.md.

use super::batches::TaskCount;
use super::positions::{Spilled, Unsynced};
use super::{HotBatch, HotBatches, KnownBoundary, LogPosition, LogPositions, PendingAppend, RecoveryPoint, producers_at};
use super::{Segments, UnwrittenBatch, WriteQueue};
use crate::io::{prefetch, prefetch_next_slot};
use crate::protocol::records::batch::BatchHeader;
use crate::protocol::records::marker::Marker;
use crate::storage::log::compaction::{CleaningResult, Compaction, CompactionConfig, note_copied_batch};
use crate::storage::log::compaction::{ReplacedSegment, Replacement};
use crate::storage::log::config::LogConfig;
use crate::storage::log::leader_epochs::LeaderEpochs;
use crate::storage::log::producer_state::ProducerState;
use crate::storage::log::producer_state::file::ProducerSpill;
use crate::storage::log::segment::{Segment, SegmentName};
use crate::storage::types::partition_record::CompactionProgress;
use crate::storage::types::{Ack, BatchOffsets, Durability, FilePosition, Generation, Offset, Sequence};

/// A log as recovery found it. It is synced up to its end.
#[derive(Default)]
pub struct RecoveredLog {
    pub start: Offset,
    pub end: LogPosition,
    pub segments: Vec<Segment>,
    pub compaction: CompactionProgress,
    pub epochs: LeaderEpochs,
    pub producers: ProducerState,
    pub known_boundary: Option<KnownBoundary>,
}

/// The default is an empty log.
#[derive(Default)]
pub struct LocalLog {
    config: LogConfig,
    positions: LogPositions,
    recovery: RecoveryPoint,
    segments: Segments,
    compaction: Compaction,
    epochs: LeaderEpochs,
    producers: ProducerState,
    /// The wall-clock time at which the producers were last checked for expiry.
    producers_checked_ms: i64,
    unwritten: WriteQueue,
    hot: HotBatches,
    /// Tasks that unlink old segments by name. No file with such a name may be created until they finish.
    removals: TaskCount,
    /// Tasks that write index files. A truncation waits for them, so that a stale index is not written after it.
    index_writes: TaskCount,
}

impl LocalLog {
    #[must_use]
    pub fn new(config: LogConfig) -> Self {
        Self { config, ..Self::default() }
    }

    #[must_use]
    pub fn recovered(config: LogConfig, mut found: RecoveredLog) -> Self {
        Self {
            positions: LogPositions::new(found.start, found.end),
            recovery: RecoveryPoint::new(found.end, &mut found.producers, found.known_boundary),
            segments: Segments::new(found.segments, found.end.position),
            compaction: Compaction { progress: found.compaction, ..Compaction::default() },
            epochs: found.epochs,
            producers: found.producers,
            ..Self::new(config)
        }
    }

    pub fn config(&self) -> &LogConfig {
        &self.config
    }

    pub fn positions(&self) -> &LogPositions {
        &self.positions
    }

    pub fn recovery(&self) -> &RecoveryPoint {
        &self.recovery
    }

    pub fn segments(&self) -> &Segments {
        &self.segments
    }

    pub fn compaction(&self) -> &Compaction {
        &self.compaction
    }

    pub fn epochs(&self) -> &LeaderEpochs {
        &self.epochs
    }

    pub fn producers(&self) -> &ProducerState {
        &self.producers
    }

    pub fn unwritten(&self) -> &WriteQueue {
        &self.unwritten
    }

    pub fn hot(&self) -> &HotBatches {
        &self.hot
    }

    /// Prefetches into the CPU cache the heap data that an append reads and extends.
    pub fn prefetch_for_append(&self) {
        self.epochs.prefetch();
        self.producers.prefetch();
        self.segments.last().into_iter().for_each(prefetch);
        prefetch_next_slot(&self.unwritten);
        prefetch_next_slot(&self.hot);
    }

    /// The first offset on this disk.
    #[must_use]
    pub fn log_start(&self) -> Offset {
        self.positions.start()
    }

    /// The offset after the last appended batch.
    #[must_use]
    pub fn end(&self) -> Offset {
        self.positions.appended().offset
    }

    /// Everything below this offset meets the partition's durability guarantee on this node.
    #[must_use]
    pub fn local_durable_offset(&self) -> Offset {
        self.positions.durable().offset
    }

    /// The age at which the active segment is closed. The cleaner only sees closed segments.
    #[must_use]
    pub fn segment_age_max_ms(&self) -> u64 {
        let lag_max_ms = self.compaction.config.as_ref().and_then(|config| config.lag_max_ms);
        self.config.segment_age_max_ms.min(lag_max_ms.unwrap_or(u64::MAX))
    }

    /// Whether appending a batch with these offsets and this size requires rolling a new segment.
    #[must_use]
    pub fn must_roll(&self, size: u64, base: Offset, next_offset: Offset, now_ms: u64) -> bool {
        let Some(active) = self.segments.last().filter(|active| active.generation == Generation::APPENDED) else { return true };
        // Replay names a segment after its first batch, so an empty segment may only take a batch that starts at its base offset.
        if active.size == 0 {
            return active.base != base;
        }
        let is_full = active.size + size > self.config.segment_size_max;
        let is_old = active.age_ms(now_ms) >= self.segment_age_max_ms();
        // The index stores offsets relative to the segment base in 32 bits.
        let is_offset_overflow = next_offset - active.base > u64::from(i32::MAX as u32);
        // The whole segment is below the log start, so it can be deleted as soon as a new one is rolled.
        let is_below_log_start = self.log_start() == self.end();
        is_full || is_old || is_offset_overflow || is_below_log_start
    }

    /// The generation of the log as it is now.
    #[must_use]
    pub fn generation(&self) -> Generation {
        self.compaction.progress.generation
    }

    /// The segment in which a read from `offset` starts, in the log as it was in that generation.
    #[must_use]
    pub fn segment_at(&self, offset: Offset, generation: Generation) -> Option<&Segment> {
        if generation >= self.generation() {
            return Some(&self.segments[self.segments.index_of(offset)?]);
        }
        let segments = self.compaction.segments_in(generation, &self.segments);
        let containing = segments.clone().filter(|segment| segment.base <= offset).max_by_key(|segment| segment.base);
        containing.or_else(|| segments.min_by_key(|segment| segment.base))
    }

    /// The base offset of the segment that followed the one at `base` in that generation.
    #[must_use]
    pub fn base_after(&self, base: Offset, generation: Generation) -> Option<Offset> {
        self.compaction.segments_in(generation, &self.segments).map(|segment| segment.base).filter(|other| *other > base).min()
    }

    /// Whether the file is part of the log, or was replaced and has not been deleted yet.
    #[must_use]
    pub fn has_file(&self, name: SegmentName) -> bool {
        let replaced = self.compaction.replaced.iter().map(|replaced| &replaced.segment);
        self.segments.iter().chain(replaced).any(|segment| segment.name() == name)
    }

    /// The offset up to which the log would survive the end of the process. Recovery takes the unsynced tail of a `buffered`
    /// partition only up to its first gap, which it cannot tell from lost batches (rule 40).
    #[must_use]
    pub fn recoverable_end(&self) -> Offset {
        let recovery_point = self.recovery.checkpointed().offset.max(self.log_start());
        if self.config.durability == Durability::Buffered && self.compaction.progress.gaps_below > recovery_point {
            return recovery_point;
        }
        self.positions.durable().offset
    }

    /// Whether nothing is in flight: every appended entry is durable and written to its segment.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.positions.is_drained() && !self.unwritten.is_writing() && !self.segments.is_reserving()
    }

    #[must_use]
    pub fn is_writing_index(&self) -> bool {
        !self.index_writes.is_zero()
    }

    /// Whether the log is idle and no task is changing its files.
    #[must_use]
    pub fn is_drained(&self) -> bool {
        self.is_idle() && self.removals.is_zero() && self.index_writes.is_zero()
    }

    // Settings and clocks.

    /// Applies new settings, except for the durability, which `change_durability` changes after a journal entry.
    pub fn configure(&mut self, config: LogConfig) {
        self.config = LogConfig { durability: self.config.durability, ..config };
    }

    /// Returns whether the settings have changed.
    pub fn configure_compaction(&mut self, config: Option<CompactionConfig>) -> bool {
        std::mem::replace(&mut self.compaction.config, config) != config
    }

    pub fn set_remote_start(&mut self, start: Offset) {
        self.positions.set_remote_start(start);
    }

    /// Call this once, when the shard takes on the partition.
    pub fn start_clock(&mut self, now_ms: u64) {
        self.segments.start_clock(now_ms);
    }

    /// Makes the segments and producers count as new, because their ages were measured on a wrong clock.
    pub fn restart_ages(&mut self, now_ms: u64, wall_ms: i64) {
        self.segments.restart_ages(now_ms);
        self.producers.restart_idle_times(wall_ms);
    }

    // Appends.

    /// Starts a new active segment for a batch at `base`.
    pub fn roll(&mut self, base: Offset, now_ms: u64) {
        assert!(self.end() <= base, "a new segment must not start below the log end");
        self.segments.roll(base, now_ms);
    }

    /// Closes the active segment of an idle log, so that the cleaner can take it.
    pub fn close_active_segment(&mut self, now_ms: u64) {
        self.roll(self.end(), now_ms);
        self.positions.begin_segment();
    }

    pub fn begin_reserving(&mut self) {
        self.segments.begin_reserving();
    }

    /// See `Segments::end_reserving`.
    pub fn end_reserving(&mut self, end: Option<FilePosition>) {
        // The file's directory entry exists only now, so only a later directory sync makes it durable.
        if self.segments.reserved() == FilePosition::START {
            self.recovery.on_directory_changed();
        }
        self.segments.end_reserving(end);
    }

    /// See `Partition::append`.
    #[inline]
    pub(super) fn append(&mut self, batch: &NewBatch<'_>) -> (&UnwrittenBatch, Ack) {
        let &NewBatch { append, header, marker, sequence, now_ms, wall_ms } = batch;
        debug_assert_eq!(header.size as usize, append.slice.size(), "an append holds exactly one batch");
        let (base, next, size) = (header.base(), header.next(), u64::from(header.size));
        let is_journaled = self.config.durability == Durability::Fsync;
        let is_assigned = self.epochs.assign(header.leader_epoch, header.base_offset).is_ok();
        assert!(is_assigned, "a decreasing leader epoch must have been rejected earlier");
        self.producers.append(header, marker, self.positions.syncable().offset.signed(), wall_ms);
        debug_assert_eq!(self.producers.end_offset(), next.signed(), "the producer state must cover exactly the log");
        if append.origin.is_copy() {
            note_copied_batch(&mut self.compaction.progress, header, self.positions.appended().offset);
        }
        let (segment, position) = self.segments.append(size, header.max_timestamp, now_ms);
        let sequence = if is_journaled { sequence } else { self.positions.durable().sequence };
        let after = LogPosition { offset: next, sequence, segment, position: position + size };
        self.positions.append(base, after);
        let ack = Ack {
            request_id: append.request_id,
            base,
            next,
            crc: header.crc,
            timestamp: header.max_timestamp,
            durability: self.config.durability,
            acks: append.acks,
            leader_epoch: header.leader_epoch,
            is_duplicate: false,
        };
        self.unwritten.push(UnwrittenBatch {
            slice: append.slice.clone(),
            memory: append.memory.clone(),
            segment,
            position,
            after,
            ack: (!is_journaled).then_some(ack),
            since_ms: now_ms,
            written_prefix: 0,
        });
        (self.unwritten.back().expect("the batch was just queued"), ack)
    }

    /// Lets tailing readers take the batch that was just appended from ring memory.
    pub fn add_hot(&mut self, batch: HotBatch) {
        assert!(batch.next == self.end(), "only the last batch of the log becomes hot");
        self.hot.push(batch);
    }

    /// See `HotBatches::evict`.
    pub fn evict_hot(&mut self, ring: u32, end: u64) {
        self.hot.evict(ring, end);
    }

    /// Records that the journal entry of the batch that ends at `after` is durable.
    pub fn on_journaled(&mut self, after: LogPosition) {
        assert!(self.positions.durable().sequence < after.sequence, "batches must become durable in log order");
        debug_assert_eq!(self.config.durability, Durability::Fsync, "a log is drained before its durability changes");
        self.positions.advance_durable(after);
    }

    /// The queue, for write-back to schedule its writes. Batches enter and leave it only through this log.
    pub fn write_queue(&mut self) -> &mut WriteQueue {
        &mut self.unwritten
    }

    /// Removes the oldest unwritten batch, which has reached its segment. If it has an acknowledgement, it is now durable.
    pub fn on_batch_written(&mut self) -> UnwrittenBatch {
        let batch = self.unwritten.pop_written();
        self.positions.advance_written(batch.after);
        if batch.ack.is_some() {
            assert!(self.config.durability == Durability::Buffered, "only the journal makes an `fsync` batch durable (rule 13)");
            self.positions.advance_durable(batch.after);
        }
        batch
    }

    /// See `ProducerState::keep_history_from`.
    pub(super) fn keep_history_from(&mut self, offset: i64) {
        self.producers.keep_history_from(offset);
    }

    // Partition operations. Each takes effect when its journal entry is durable (rule 5).

    /// See `LogPositions::append_control_entry`.
    pub fn append_control_entry(&mut self, sequence: Sequence) -> LogPosition {
        self.positions.append_control_entry(sequence)
    }

    /// A truncation or reset journals one entry before it changes the files, and another afterwards. This applies the second.
    pub fn confirm_truncation(&mut self, sequence: Sequence) {
        self.positions.advance_sequence(sequence);
    }

    /// Applies the journal entry with which the partition leaves or joins this thread's store. It changes no file, so the
    /// recovery point can include it.
    pub(super) fn apply_move_entry(&mut self, sequence: Sequence) {
        assert!(self.recovery.synced().offset == self.end(), "a log must be synced before it moves (rule 11)");
        self.positions.advance_sequence(sequence);
        self.recovery.include_entry(sequence);
    }

    pub(super) fn on_adopted(&mut self) {
        self.recovery.on_adopted();
    }

    pub(super) fn raise_start(&mut self, to: Offset, sequence: Sequence) {
        self.positions.raise_start(to, sequence);
        self.producers.transactions.aborted.forget_below(self.positions.start());
        self.epochs.drop_below(to.signed());
    }

    pub fn change_durability(&mut self, durability: Durability, after: LogPosition) {
        assert!(self.recovery.checkpointed().offset == self.end(), "replay must start after the batches of the old durability");
        self.config.durability = durability;
        self.positions.advance_sequence(after.sequence);
        self.recovery.on_synced(after, producers_at(&mut self.producers, after.offset), &self.positions);
        // The checkpoint record does not have the new recovery point and durability yet.
        self.recovery.force_checkpoint();
    }

    /// See `Partition::truncate`.
    pub(super) fn truncate(&mut self, end: LogPosition, max_timestamp: i64, producers: ProducerState) -> Vec<Segment> {
        assert!(end.offset <= self.end(), "a truncation must not extend the log");
        let mut removed = self.segments.to_vec();
        self.segments.truncate(end.segment, end.position, max_timestamp);
        removed.retain(|segment| !self.has_file(segment.name()));
        self.producers = producers;
        self.epochs.truncate_to(end.offset.signed());
        self.restart(self.log_start(), end);
        removed
    }

    /// See `Partition::reset`.
    pub(super) fn reset(&mut self, to: Offset, sequence: Sequence) -> Vec<Segment> {
        assert!(self.compaction.replaced.is_empty(), "the new log could reuse the name of a replaced file (rule 38)");
        let end = LogPosition { offset: to, sequence, segment: to, position: FilePosition::START };
        let removed = self.segments.clear();
        self.compaction.progress.reset();
        self.epochs = LeaderEpochs::new();
        self.producers.reset(to.signed());
        self.restart(to, end);
        // No earlier data is left, so the recovery point moves here too.
        self.recovery.on_synced(end, Vec::new(), &self.positions);
        removed
    }

    /// Sets the log's start and end after a truncation or reset. Dropped batches are removed from the hot list before any read
    /// can see them (rule 5).
    fn restart(&mut self, start: Offset, end: LogPosition) {
        assert!(self.unwritten.is_empty(), "a batch that is still to be written would undo the truncation");
        self.positions.restart(start, end);
        self.recovery.on_truncated(end, &mut self.producers);
        if self.segments.is_empty() {
            self.recovery.forget_boundary_below(Offset::MAX);
        }
        self.compaction.progress.truncate_to(end.offset);
        self.hot.retain_within(Offset(0), end.offset);
    }

    // Files.

    /// Takes the oldest segments out of the log, before their files are deleted.
    pub fn remove_oldest_segments(&mut self, count: usize) {
        let kept_from = self.segments.get(count).map_or(self.end(), |first| first.base);
        assert!(kept_from <= self.log_start(), "a segment with records above the log start must not be deleted");
        assert!(kept_from <= self.recovery.checkpointed().offset, "replay needs the segments from the checkpoint on (rule 7)");
        self.segments.remove_oldest(count);
    }

    pub fn begin_unlinking(&mut self) {
        self.recovery.on_directory_changed();
        self.removals.begin();
    }

    pub fn end_unlinking(&mut self) {
        self.removals.end();
    }

    pub fn begin_index_write(&mut self) {
        self.index_writes.begin();
    }

    pub fn end_index_write(&mut self) {
        self.index_writes.end();
    }

    // Checkpoints.

    /// Starts a sync up to `LogPositions::syncable`. Returns what it has to cover, and the encoded producer state there.
    pub fn begin_sync(&mut self) -> (Unsynced, Vec<u8>) {
        (self.recovery.begin_sync(), producers_at(&mut self.producers, self.positions.syncable().offset))
    }

    /// Whether the next sync should spill, because `count_min` producers in the snapshot have been idle since the last one.
    #[must_use]
    pub fn is_producer_spill_due(&self, count_min: usize) -> bool {
        self.producers.is_spill_due(count_min, self.recovery.synced().offset.signed(), self.recovery.may_start_producer_file())
    }

    /// Call it right after `begin_sync`, if a spill is due.
    pub fn plan_producer_spill(&mut self) -> ProducerSpill {
        self.producers.plan_spill(self.recovery.may_start_producer_file())
    }

    /// Removes the producers that have been idle for `expiration_ms`. That visits all of them, so most calls do nothing: with
    /// the default of one day, they are checked every ten minutes, as in Kafka.
    pub fn expire_producers(&mut self, wall_ms: i64, expiration_ms: u64) {
        if wall_ms.abs_diff(self.producers_checked_ms) >= expiration_ms / 144 {
            self.producers_checked_ms = wall_ms;
            let count = self.producers.producers_count();
            self.producers.expire(wall_ms, expiration_ms as i64);
            if self.producers.producers_count() < count {
                self.recovery.on_producers_expired();
            }
        }
    }

    /// Takes the files of aborted transactions that may be deleted. Call it before `begin_sync`.
    pub fn take_obsolete_aborted_files(&mut self) -> Vec<Offset> {
        self.producers.transactions.aborted.take_obsolete()
    }

    pub fn on_sync_failed(&mut self, had_files: bool) {
        self.recovery.on_sync_failed(had_files);
    }

    /// Advances the recovery point.
    pub fn on_synced(&mut self, at: LogPosition, producers: Vec<u8>, spilled: Spilled) {
        self.recovery.on_synced(at, producers, &self.positions);
        if spilled != Spilled::default() {
            spilled.aborted.into_iter().for_each(|file| self.producers.transactions.aborted.on_spilled(file));
            spilled.producers.into_iter().for_each(|file| self.producers.on_spilled(file));
            self.recovery.on_spilled(spilled);
        }
    }

    pub fn on_checkpointed(&mut self, at: LogPosition) {
        self.recovery.on_checkpointed(at);
    }

    // Compaction.

    /// Records that the cleaner has a plan for this generation.
    pub fn begin_cleaning(&mut self, generation: Generation) {
        assert!(self.compaction.planned.is_none(), "a log has one cleaning pass at a time");
        assert!(self.generation() < generation, "the files of a pass must have a new generation");
        self.compaction.planned = Some((generation, self.recovery.truncation_count()));
    }

    pub fn abandon_cleaning(&mut self, generation: Generation) {
        self.compaction.planned.take_if(|(planned, _)| *planned == generation);
    }

    /// Makes the files of the current pass part of the log. The last two arguments are those of `ReplacedSegment`.
    pub fn swap_cleaned(&mut self, result: &CleaningResult, unreferenced_after: u64, keep_until_ms: u64) {
        let (generation, truncation_count) = self.compaction.planned.take().expect("a swap ends a pass");
        assert!(truncation_count == self.recovery.truncation_count(), "a pass over a log that was truncated since is void");
        let rewritten_to = result.replacements.last().map_or(Offset(0), |last| last.next);
        debug_assert!(rewritten_to <= self.recovery.checkpointed().segment, "replay must not reach cleaned files (rule 37)");
        for &Replacement { base, next, size, max_timestamp } in &result.replacements {
            let displaced = self.segments.replace(base..next, generation, size, max_timestamp).into_iter();
            let replaced =
                |(segment, next)| ReplacedSegment { segment, next, replaced_by: generation, unreferenced_after, keep_until_ms };
            self.compaction.replaced.extend(displaced.map(replaced));
        }
        self.hot.retain_within(rewritten_to, Offset::MAX);
        self.recovery.forget_boundary_below(rewritten_to);
        self.producers.transactions.aborted.forget_below(result.cleaned_to);
        self.compaction.surveyed_to = self.compaction.surveyed_to.max(result.surveyed_to);
        let progress = &mut self.compaction.progress;
        progress.generation = generation;
        progress.cleaned_to = progress.cleaned_to.max(result.cleaned_to);
        progress.gaps_below = progress.gaps_below.max(rewritten_to);
        progress.purged_below = progress.purged_below.max(result.removed_below);
        progress.next_removal = result.next_removal;
    }

    /// Forgets a replaced segment, before its file is deleted.
    pub fn forget_replaced(&mut self, name: SegmentName) {
        let index = self.compaction.replaced.iter().position(|replaced| replaced.segment.name() == name);
        let replaced = self.compaction.replaced.remove(index.expect("the segment was replaced"));
        self.compaction.oldest_whole = self.compaction.oldest_whole.max(replaced.replaced_by);
    }

    /// See `Store::check_invariants`.
    pub fn check_invariants(&self) {
        let (end, appended) = (self.end(), self.positions.appended());
        let ascending = [self.recovery.checkpointed(), self.recovery.synced(), self.positions.syncable()];
        assert!(ascending.is_sorted_by_key(|at| at.offset), "recovery positions are out of order: {ascending:?}");
        assert!(self.segments.is_sorted_by(|a, b| a.base < b.base), "segments are out of order");
        if let Some(last) = self.segments.iter().rfind(|segment| segment.base == appended.segment || segment.size > 0) {
            let is_at_end = (last.base, last.end()) == (appended.segment, appended.position);
            assert!(is_at_end, "the last segment {last:?} does not end at the appended position {appended:?}");
        }
        self.unwritten.check_invariants(self.positions.written(), end);
        assert!(self.hot.back().is_none_or(|hot| hot.next <= end), "a hot batch lies above the log end");
        assert!(self.epochs.latest().is_none_or(|last| last.start_offset <= end.signed()), "an epoch starts above the log end");
        assert!(self.producers.end_offset() <= end.signed(), "the producer state covers batches above the log end");
    }
}

/// A validated batch that is about to be appended. Its header has its base offset and leader epoch.
pub struct NewBatch<'a> {
    pub append: &'a PendingAppend,
    pub header: &'a BatchHeader,
    pub marker: Option<Marker>,
    /// The sequence of the batch's journal entry, if the log is `fsync`.
    pub sequence: Sequence,
    pub now_ms: u64,
    pub wall_ms: i64,
}

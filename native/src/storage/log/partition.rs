//! The in-memory state of one partition on its shard. This module does no I/O; the store's tasks access the files.
//!
//! ```text
//!   log start ......... synced ......... written ......... end
//!                      (recovery point)  (page cache)       (appended)
//!                              durable: between synced and end, advanced by the journal
//! ```

use super::compaction::Compaction;
use super::config::LogConfig;
use super::inherited_batches::InheritedBatches;
use super::leader_epochs::{is_read_only_epoch, EpochEnd, LeaderEpochs};
use super::producer_state::{ProducerState, PRODUCERS_MAX};
use super::rejected_batches::RejectedBatches;
use super::segment::{Segment, SegmentName};
use super::transactions::verifications::Verifications;
use crate::io::{prefetch, prefetch_next_slot, AlignedBuffer, IoError, SharedSlice, BLOCK_SIZE};
use crate::storage::replica::{LogEnds, LogOffsets, Replica};
use crate::storage::types::partition_record::PartitionRecord;
pub use crate::storage::types::Ack;
use crate::storage::types::{Acks, Durability, FilePosition, Generation, Offset, PartitionId, RequestId, Sequence};
use std::collections::VecDeque;
use std::rc::Rc;

/// A position in the log, with everything recovery needs to resume from it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct LogPosition {
    pub offset: Offset,
    /// The shard sequence of this partition's last journal entry up to this position.
    pub sequence: Sequence,
    pub segment: Offset,
    pub position: FilePosition,
}

/// A batch boundary that is known without an index, and an upper bound on the timestamps before it in its segment.
#[derive(Clone, Copy, Debug)]
pub struct KnownBoundary {
    pub at: LogPosition,
    pub max_timestamp: i64,
}

/// The kind of memory that holds a batch's bytes. The memory is not reused while this value exists.
#[derive(Clone)]
pub enum BatchMemory {
    /// A pinned ring slot, identified by ring index and slot number.
    Ring { ring: u32, slot: u64 },
    /// A dedicated buffer (rule 19).
    Owned,
    /// Part of a buffer that holds many batches. Its owner bounds the total size of such buffers, using `Store::flush`.
    Pooled(Rc<AlignedBuffer>),
}

/// An appended batch that has not been written to its segment file yet.
pub struct UnwrittenBatch {
    pub slice: SharedSlice,
    pub memory: BatchMemory,
    pub segment: Offset,
    pub position: FilePosition,
    /// The log position after this batch.
    pub after: LogPosition,
    /// Set for `buffered` partitions, which acknowledge once the batch is in the page cache.
    pub ack: Option<Ack>,
    pub since_ms: u64,
    /// Leading bytes of the batch that the previous write already covered, because that write ended on a block boundary.
    pub written_prefix: usize,
}

impl UnwrittenBatch {
    /// Whether a partly written batch is holding on to a whole dedicated buffer. No ring limits the total size of such buffers.
    #[must_use]
    pub fn pins_owned_buffer(&self) -> bool {
        self.written_prefix > 0 && matches!(self.memory, BatchMemory::Owned)
    }
}

/// A partition's direct appends: whole-block segment writes that bypass the journal and that journal writes wait for. Their
/// batches stay in the unwritten queue until those journal writes are acknowledged.
#[derive(Clone, Copy, Debug, Default)]
pub struct DirectAppends {
    /// Number of direct appends whose journal write is not acknowledged yet.
    pub unacknowledged: usize,
    pub in_flight: usize,
    /// The segment position at which the last direct append ends.
    pub end: FilePosition,
}

const HOT_COUNT_MIN: usize = 64;

/// A batch that tailing readers can read directly from ring memory.
#[derive(Clone, Debug)]
pub struct HotBatch {
    pub base: Offset,
    pub next: Offset,
    pub ring: u32,
    /// Position of the slot in the ring. The batch is available as long as the ring's floor has not passed it.
    pub ring_position: u64,
    pub slice: SharedSlice,
}

/// An append request that has not been accepted or rejected yet.
pub struct PendingAppend {
    pub request_id: RequestId,
    pub slice: SharedSlice,
    pub memory: BatchMemory,
    pub origin: AppendOrigin,
    pub acks: Acks,
    pub since_ms: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AppendOrigin {
    /// This node assigns the offsets and the leader epoch.
    Leader,
    /// A coordinator on this node. Same as `Leader`, but control batches are allowed.
    Coordinator,
    /// Same as `Coordinator`, for a marker of transaction version 2, which ends only a transaction of an older producer epoch.
    StrictMarker,
    /// The partition's leader in `leader_epoch` sent the batch, to be appended when the log ends at `expected_end`.
    Follower { leader_epoch: i32, expected_end: Offset },
    /// The batch is stored with the offsets and leader epoch that it carries, which may leave a gap. Only a store without
    /// roles accepts this.
    Verbatim,
    /// Several batches that keep their offsets and get this leader's epoch, to be appended when the log ends at `expected_end`.
    Import { expected_end: Offset },
}

impl AppendOrigin {
    /// Whether the batch comes from another log, and so already has its offsets and timestamps.
    #[must_use]
    pub fn is_copy(self) -> bool {
        matches!(self, Self::Follower { .. } | Self::Verbatim | Self::Import { .. })
    }

    #[must_use]
    pub fn keeps_leader_epoch(self) -> bool {
        matches!(self, Self::Follower { .. } | Self::Verbatim)
    }
}

/// Whether the active segment is ready for appends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SpaceState {
    Ready,
    /// A task is opening the file or preallocating blocks.
    Preparing,
}

/// Encodes the producer state of the log below `offset`. An offset in a gap after the last batch is clamped to that batch's end.
pub fn producers_at(producers: &mut ProducerState, offset: Offset) -> Vec<u8> {
    let offset = offset.signed().min(producers.end_offset());
    producers.snapshot(offset)
}

pub struct Partition {
    pub id: PartitionId,
    pub config: LogConfig,
    pub durability: Durability,
    pub ownership: u64,
    pub replica: Replica,
    /// True if the controller assigned the epoch during this run, false if recovery only inferred it.
    pub has_assigned_epoch: bool,
    /// The minimum epoch for leader appends. Data dropped by a truncation used the epoch just below it (rule 15).
    pub leader_epoch_min: i32,
    /// The first offset on this disk. Clients are given `earliest_offset` instead.
    pub log_start: Offset,
    /// With tiered storage, the first offset in the bucket, or 0 until that is known. It is not stored.
    pub remote_start: Option<Offset>,
    pub end: Offset,
    /// In ascending order; the last one is the active segment. Empty until the first batch is appended.
    pub segments: Vec<Segment>,
    pub compaction: Compaction,
    pub epochs: LeaderEpochs,
    pub producers: ProducerState,
    pub rejected_batches: RejectedBatches,
    pub inherited_batches: InheritedBatches,
    pub verifications: Verifications,
    /// Position after the last appended entry.
    pub appended: LogPosition,
    /// Position after the last entry whose journal write (`fsync`) or page cache write (`buffered`) has completed.
    pub durable: LogPosition,
    pub written: LogPosition,
    pub synced: LogPosition,
    /// Position in the latest durable checkpoint record. Replay may start here, so no file above it may be removed (rule 7).
    pub checkpointed: LogPosition,
    /// Position in the previous checkpoint record, which the other checkpoint file still holds.
    pub previously_checkpointed: LogPosition,
    /// The recovery point before the last restart. The active segment has no index after a crash, and this is where the
    /// truncation of an uncommitted tail starts to scan.
    pub known_boundary: Option<KnownBoundary>,
    /// The producer state at `synced`, encoded as in a checkpoint record. Empty if there are no producers.
    pub synced_producers: Vec<u8>,
    /// Segments were added or removed since the directory was last synced.
    pub is_directory_dirty: bool,
    /// Files were modified other than by appending (by a truncation), so they must be synced even if no position advanced.
    pub is_file_dirty: bool,
    /// Number of truncations in this run.
    pub truncation_count: u32,
    /// The shard sequence of the last truncation. Lower sequences describe the log before it.
    pub truncation_sequence: Sequence,
    /// Number of running tasks that unlink old segments by name. No file with such a name may be created until they finish.
    pub removals_in_flight: u32,
    /// Total bytes appended in this run.
    pub appended_size: u64,
    /// Monotonic time of the last append. Before the first append, the time at which the shard took on the partition.
    pub appended_ms: u64,
    /// Number of running tasks that write index files. A truncation waits for them, so that a stale index is not written
    /// after it.
    pub index_writes_in_flight: u32,
    pub unwritten: VecDeque<UnwrittenBatch>,
    pub unwritten_size: usize,
    pub write_in_flight: bool,
    pub direct_appends: DirectAppends,
    /// Set when a segment write has failed. No further write is attempted in this run (rule 9).
    pub write_error: Option<IoError>,
    /// Whether the partition is in the store's queue of partitions with unwritten batches, and in its queue of due writes.
    pub is_write_queued: bool,
    pub is_write_due: bool,
    /// A read or search is parked until a segment write or a partition operation finishes, so the next write is awaited.
    pub has_parked_requests: bool,
    /// Number of readers outside the fast path that wait for the high watermark.
    pub watchers_count: u32,
    pub hot: VecDeque<HotBatch>,
    /// When `hot` grows beyond this length, it is worth scanning for stale entries stuck after those of other rings.
    hot_count_max: usize,
    /// Appends waiting for a segment roll, a preallocation or a partition operation, in arrival order.
    pub waiting: VecDeque<PendingAppend>,
    /// Acknowledgements for duplicates whose original batch is not durable yet.
    pub duplicates: Vec<Ack>,
    /// The active segment is preallocated up to this position.
    pub reserved: FilePosition,
    pub space: SpaceState,
    /// Appends are paused by a partition operation.
    pub is_paused: bool,
    /// Set if the partition was found corrupt at startup and quarantined. Every access then returns a storage error.
    pub quarantined: Option<Box<PartitionRecord>>,
    /// Segments whose missing bytes recovery replaced with zeros (rule 44). Repair does not update this list.
    pub segments_with_holes: Vec<Offset>,
    /// Repair is about to delete this damaged replica, so that it is copied again (rule 45).
    pub is_being_replaced: bool,
    /// The partition is being deleted or moved to another shard and accepts no more requests.
    pub is_leaving: bool,
    /// The partition's directory or its adoption is not durable yet, so no checkpoint record may include it.
    pub is_arriving: bool,
    /// The previous shard's checkpoint record still includes the partition. It cannot move again until that entry is gone
    /// (rule 11).
    pub is_move_pending: bool,
}

impl Partition {
    #[must_use]
    pub fn new(id: PartitionId, config: LogConfig, leader_epoch: i32) -> Self {
        Self {
            id,
            config,
            durability: config.durability,
            ownership: 1,
            replica: Replica::alone(leader_epoch, Offset(0)),
            has_assigned_epoch: true,
            leader_epoch_min: 0,
            log_start: Offset(0),
            remote_start: None,
            end: Offset(0),
            segments: Vec::new(),
            compaction: Compaction::default(),
            epochs: LeaderEpochs::new(),
            producers: ProducerState::new(0, PRODUCERS_MAX),
            rejected_batches: RejectedBatches::default(),
            inherited_batches: InheritedBatches::default(),
            verifications: Verifications::default(),
            appended: LogPosition::default(),
            durable: LogPosition::default(),
            written: LogPosition::default(),
            synced: LogPosition::default(),
            checkpointed: LogPosition::default(),
            previously_checkpointed: LogPosition::default(),
            known_boundary: None,
            synced_producers: Vec::new(),
            is_directory_dirty: false,
            is_file_dirty: false,
            truncation_count: 0,
            truncation_sequence: Sequence(0),
            removals_in_flight: 0,
            appended_size: 0,
            appended_ms: 0,
            index_writes_in_flight: 0,
            unwritten: VecDeque::new(),
            unwritten_size: 0,
            write_in_flight: false,
            direct_appends: DirectAppends::default(),
            write_error: None,
            is_write_queued: false,
            is_write_due: false,
            has_parked_requests: false,
            watchers_count: 0,
            hot: VecDeque::new(),
            hot_count_max: HOT_COUNT_MIN,
            waiting: VecDeque::new(),
            duplicates: Vec::new(),
            reserved: FilePosition::START,
            space: SpaceState::Ready,
            is_paused: false,
            quarantined: None,
            segments_with_holes: Vec::new(),
            is_being_replaced: false,
            is_leaving: false,
            is_arriving: false,
            is_move_pending: false,
        }
    }

    /// Prefetches into the CPU cache the heap data that an append reads and extends.
    pub fn prefetch_for_append(&self) {
        self.epochs.prefetch();
        self.producers.prefetch();
        self.segments.last().into_iter().for_each(prefetch);
        prefetch_next_slot(&self.unwritten);
        prefetch_next_slot(&self.hot);
    }

    /// Prefetches into the CPU cache the fields that an acknowledgement reads and updates.
    pub fn prefetch_for_ack(&self) {
        prefetch(&self.durable);
        prefetch(&self.replica);
        prefetch(&self.duplicates);
        prefetch(&self.log_start);
    }

    /// Drops the hot batches that `ring` held below position `end`, which it has released. Older batches from other rings
    /// are dropped too: those rings may stay idle from now on and would otherwise block the queue forever.
    pub fn evict_hot(&mut self, ring: u32, end: u64) {
        let is_released = |hot: &HotBatch| hot.ring == ring && hot.ring_position < end;
        while self.hot.front().is_some_and(is_released) {
            self.hot.pop_front();
        }
        // Scanning past the entries of other rings on every call would cost more than keeping them.
        if self.hot.len() > self.hot_count_max {
            let last = self.hot.iter().rposition(is_released);
            self.hot.drain(..last.map_or(0, |at| at + 1));
            self.hot_count_max = HOT_COUNT_MIN.max(2 * self.hot.len());
        }
    }

    /// Advances the local durable offset past a batch that has met the partition's durability guarantee.
    pub fn advance_durable(&mut self, after: LogPosition) {
        assert!(self.durable.offset < after.offset && after.offset <= self.end, "batches must become durable in log order");
        self.durable = after;
    }

    /// Advances the written position past a batch that has reached its segment file.
    pub fn advance_written(&mut self, after: LogPosition) {
        assert!(self.written.offset < after.offset && after.offset <= self.end, "batches must be written in log order");
        self.written = after;
    }

    /// Records that the control entry with this sequence has been applied to the partition's state.
    pub fn advance_sequence(&mut self, sequence: Sequence) {
        for log_position in [&mut self.durable, &mut self.written] {
            log_position.sequence = log_position.sequence.max(sequence);
        }
    }

    /// Whether the partition is neither arriving nor leaving. Checkpoints sync and record only such partitions.
    #[must_use]
    pub fn is_resident(&self) -> bool {
        !self.is_arriving && !self.is_leaving
    }

    /// Whether the partition was found corrupt at startup and quarantined.
    #[must_use]
    pub fn is_quarantined(&self) -> bool {
        self.quarantined.is_some()
    }

    /// The leader epoch of the current role.
    #[must_use]
    pub fn leader_epoch(&self) -> i32 {
        self.replica.leader_epoch()
    }

    /// Whether the partition accepts imports instead of producers' batches.
    #[must_use]
    pub fn is_read_only(&self) -> bool {
        is_read_only_epoch(self.leader_epoch())
    }

    /// The offset below which consumers may be served.
    #[must_use]
    pub fn high_watermark(&self) -> Offset {
        self.replica.high_watermark()
    }

    /// The offset below which committed readers may be served. The log start may have passed an open transaction.
    #[must_use]
    pub fn last_stable(&self) -> Offset {
        self.producers.transactions.last_stable(self.high_watermark()).max(self.log_start)
    }

    /// Whether a committed reader may take the batches in this range without a list of aborted transactions.
    #[must_use]
    pub fn is_committed(&self, from: Offset, until: Offset) -> bool {
        until <= self.last_stable() && !self.producers.transactions.aborted.may_overlap(from, until)
    }

    /// The log start offset that clients see. It includes the records that have moved to tiered storage.
    #[must_use]
    pub fn earliest_offset(&self) -> Offset {
        self.remote_start.map_or(self.log_start, |start| start.min(self.log_start))
    }

    /// Whether the offset can only be read from tiered storage.
    #[must_use]
    pub fn is_remote(&self, offset: Offset) -> bool {
        (self.earliest_offset()..self.log_start).contains(&offset)
    }

    #[must_use]
    pub fn offsets(&self) -> LogOffsets {
        let (log_start, high_watermark) = (self.log_start, self.high_watermark());
        LogOffsets { log_start, high_watermark, durable_end: self.durable.offset, log_end: self.end }
    }

    #[must_use]
    pub fn log_ends(&self) -> LogEnds {
        LogEnds { durable: self.durable.offset, appended: self.end }
    }

    /// The highest position that a consumer can have reached. An earlier leader may have served records above this replica's
    /// high watermark, so on a replicated partition it is the log end.
    #[must_use]
    pub fn position_max(&self) -> Offset {
        if self.replica.is_alone() {
            self.high_watermark()
        } else {
            self.end
        }
    }

    /// The leader epoch of the last record below the high watermark, or `None` if the log holds no such record.
    #[must_use]
    pub fn last_committed_epoch(&self) -> Option<i32> {
        let high_watermark = self.high_watermark();
        self.epochs.epoch_of(high_watermark.signed() - 1).filter(|_| high_watermark > self.log_start)
    }

    /// Everything below this offset meets the partition's durability guarantee on this node.
    #[must_use]
    pub fn local_durable_offset(&self) -> Offset {
        self.durable.offset
    }

    /// The largest leader epoch in which something was or could have been written, or -1 if there is none.
    #[must_use]
    pub fn leader_epoch_used(&self) -> i32 {
        let written = self.epochs.latest().map_or(-1, |latest| latest.leader_epoch);
        let assigned = if self.has_assigned_epoch { self.leader_epoch() } else { -1 };
        written.max(assigned).max(self.leader_epoch_min - 1)
    }

    /// The largest epoch not above the requested one, and its end offset, capped at `position_max`. A current
    /// epoch that has written nothing ends at the end of the log. Returns `None` if the requested epoch is newer than all
    /// known ones.
    #[must_use]
    pub fn epoch_end(&self, leader_epoch: i32) -> Option<EpochEnd> {
        let end = self.position_max().signed();
        let latest = self.epochs.latest().map(|latest| latest.leader_epoch);
        let assigned = self.has_assigned_epoch.then_some(self.leader_epoch());
        if Some(leader_epoch) > latest.max(assigned) {
            return None;
        }
        // An epoch above all written ones is either the current epoch or one that never wrote anything.
        let found = if Some(leader_epoch) == assigned { leader_epoch } else { latest.unwrap_or(leader_epoch) };
        let at_the_end = EpochEnd { leader_epoch: found, end_offset: end };
        let known = self.epochs.end_offset_for(leader_epoch, end).unwrap_or(at_the_end);
        Some(EpochEnd { end_offset: known.end_offset.min(end), ..known })
    }

    /// Total size of all segments, including bytes not yet written to their files.
    #[must_use]
    pub fn size(&self) -> u64 {
        self.segments.iter().map(|segment| segment.size).sum()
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
        // Replay names a segment after its first batch.
        if active.size == 0 {
            return active.base != base;
        }
        let is_full = active.size + size > self.config.segment_size_max;
        let is_old = active.age_ms(now_ms) >= self.segment_age_max_ms();
        // The index stores offsets relative to the segment base in 32 bits.
        let is_offset_overflow = next_offset - active.base > u64::from(i32::MAX as u32);
        // The whole segment is below the log start, so it can be deleted as soon as a new one is rolled.
        let is_below_log_start = self.log_start == self.end;
        is_full || is_old || is_offset_overflow || is_below_log_start
    }

    #[must_use]
    pub fn active(&self) -> Option<&Segment> {
        self.segments.last()
    }

    /// The index of the segment that contains `offset`, or the gap that `offset` falls into.
    #[must_use]
    pub fn segment_of(&self, offset: Offset) -> Option<usize> {
        self.segments.partition_point(|segment| segment.base <= offset).checked_sub(1).or(if self.segments.is_empty() {
            None
        } else {
            Some(0)
        })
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
            return Some(&self.segments[self.segment_of(offset)?]);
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
        let recovery_point = self.checkpointed.offset.max(self.log_start);
        if self.durability == Durability::Buffered && self.compaction.progress.gaps_below > recovery_point {
            return recovery_point;
        }
        self.durable.offset
    }

    /// Whether both durable checkpoint records refer to this segment, with no truncation since. If so, recovery will find
    /// the file, and replay will not overwrite its contents with truncated data. Both records must qualify because either
    /// one may turn out to be corrupt.
    #[must_use]
    pub fn is_segment_checkpointed(&self, segment: Offset) -> bool {
        let covers = |record: &LogPosition| {
            record.segment == segment && record.position > FilePosition::START && record.sequence >= self.truncation_sequence
        };
        [self.checkpointed, self.previously_checkpointed].iter().all(covers)
    }

    /// Whether a journal write may append directly to this segment.
    #[must_use]
    pub fn accepts_direct_appends(&self, segment: Offset) -> bool {
        self.is_segment_checkpointed(segment)
            && self.durability == Durability::Fsync
            && !self.is_paused
            && !self.write_in_flight
            && self.write_error.is_none()
    }

    /// The segment position of the first byte that no write has covered yet, or `None` if it is not block-aligned.
    #[must_use]
    pub fn direct_append_start(&self, segment: Offset) -> Option<FilePosition> {
        let unwritten = self.unwritten.front().filter(|batch| batch.segment == segment)?;
        let start = if self.direct_appends.unacknowledged > 0 {
            self.direct_appends.end
        } else {
            unwritten.position + unwritten.written_prefix as u64
        };
        start.is_aligned(BLOCK_SIZE as u64).then_some(start)
    }

    /// Whether nothing is in flight: every appended entry is durable and written to its segment.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.unwritten.is_empty()
            && !self.write_in_flight
            && self.durable.offset == self.end
            && self.written.offset == self.end
            && self.space == SpaceState::Ready
    }

    /// The position up to which syncing the segments makes the partition recoverable without the journal.
    #[must_use]
    pub fn syncable(&self) -> LogPosition {
        if self.durable.offset <= self.written.offset {
            self.durable
        } else {
            self.written
        }
    }

    /// Asserts the order of the log's positions. It takes constant time, and runs in production wherever they change other
    /// than by one batch.
    pub fn assert_positions(&self) {
        let Self { id, log_start, end, appended, durable, written, synced, .. } = self;
        assert!(*log_start <= durable.offset, "{id:?}: log start {log_start} is above the durable position {durable:?}");
        assert!(durable.offset <= *end, "{id:?}: durable position {durable:?} is above the log end {end}");
        assert!(written.offset <= *end, "{id:?}: written position {written:?} is above the log end {end}");
        assert!(appended.offset == *end, "{id:?}: appended position {appended:?} is not at the log end {end}");
        assert!(synced.offset <= self.syncable().offset, "{id:?}: recovery point {synced:?} is not both durable and written");
    }

    /// See `Store::check_invariants`.
    pub fn check_invariants(&self) {
        let Self { id, end, appended, .. } = self;
        self.assert_positions();
        let LogOffsets { log_start, high_watermark, durable_end, .. } = self.offsets();
        assert!((log_start..=durable_end).contains(&high_watermark), "{id:?}: offsets are out of order: {:?}", self.offsets());
        assert!(self.checkpointed.offset <= self.synced.offset, "{id:?}: the checkpoint is ahead of the recovery point");
        assert!(self.segments.is_sorted_by(|a, b| a.base < b.base), "{id:?}: segments are out of order");
        if let Some(last) = self.segments.iter().rfind(|segment| segment.base == appended.segment || segment.size > 0) {
            let is_at_end = (last.base, last.end()) == (appended.segment, appended.position);
            assert!(is_at_end, "{id:?}: the last segment {last:?} does not end at the appended position {appended:?}");
        }
        let mut before = self.written;
        for batch in &self.unwritten {
            let position = if batch.segment == before.segment { before.position } else { FilePosition::START };
            let is_next = batch.position == position && batch.after.offset > before.offset;
            assert!(is_next, "{id:?}: the unwritten batch that ends at {:?} does not follow {before:?}", batch.after);
            before = batch.after;
        }
        assert!(before.offset == *end, "{id:?}: written and unwritten batches end at {before:?}, not at the log end {end}");
        let queued: usize = self.unwritten.iter().map(|batch| batch.slice.size() - batch.written_prefix).sum();
        assert_eq!(self.unwritten_size, queued, "{id:?}: the unwritten size differs from the unwritten queue");
        assert!(self.hot.back().is_none_or(|hot| hot.next <= *end), "{id:?}: a hot batch lies above the log end");
        let is_pending = |ack: &Ack| ack.next > self.durable.offset;
        assert!(self.duplicates.iter().all(is_pending), "{id:?}: a duplicate of a durable batch is not acknowledged");
    }
}

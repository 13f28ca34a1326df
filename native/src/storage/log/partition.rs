//! The in-memory state of one partition on its shard. This module does no I/O; the store's tasks access the files.
//!
//! A `Partition` is a set of parts. A part that has invariants keeps its fields private and asserts them. The methods here
//! answer the questions that involve several parts.

mod batches;
mod lifecycle;
mod positions;
mod segments;

pub use batches::{AppendOrigin, BatchMemory, HotBatch, HotBatches, PendingAppend, UnwrittenBatch, WriteQueue};
pub use lifecycle::{Lifecycle, Transition};
pub use positions::{producers_at, KnownBoundary, LogPosition, LogPositions, RecoveryPoint};
pub use segments::Segments;

use super::compaction::Compaction;
use super::config::LogConfig;
use super::inherited_batches::InheritedBatches;
use super::leader_epochs::{is_read_only_epoch, EpochEnd, LeaderEpochs};
use super::producer_state::{ProducerState, PRODUCERS_MAX};
use super::rejected_batches::RejectedBatches;
use super::segment::{Segment, SegmentName};
use super::transactions::verifications::Verifications;
use crate::io::{prefetch, prefetch_next_slot};
use crate::storage::replica::{LogEnds, LogOffsets, Replica};
pub use crate::storage::types::Ack;
use crate::storage::types::{Durability, Generation, Offset, PartitionId};
use std::collections::VecDeque;

/// The number of running tasks of one kind.
#[derive(Default)]
pub struct TaskCount(u32);

impl TaskCount {
    pub fn begin(&mut self) {
        self.0 += 1;
    }

    pub fn end(&mut self) {
        assert!(self.0 > 0, "more tasks have ended than have begun");
        self.0 -= 1;
    }

    #[must_use]
    pub fn is_zero(&self) -> bool {
        self.0 == 0
    }
}

/// The leader epochs that count as used although the log may hold no batch of them (rule 15).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UsedEpochs {
    /// True if the controller assigned the current epoch during this run, false if recovery only inferred it.
    pub includes_current: bool,
    /// The minimum epoch for leader appends. Data dropped by a truncation used the epoch just below it.
    pub first_unused: i32,
}

pub struct Partition {
    pub id: PartitionId,
    pub config: LogConfig,
    pub ownership: u64,
    pub lifecycle: Lifecycle,
    pub replica: Replica,
    pub positions: LogPositions,
    pub recovery: RecoveryPoint,
    pub segments: Segments,
    pub compaction: Compaction,
    pub epochs: LeaderEpochs,
    pub used_epochs: UsedEpochs,
    pub producers: ProducerState,
    pub rejected_batches: RejectedBatches,
    pub inherited_batches: InheritedBatches,
    pub verifications: Verifications,
    /// Appends waiting for a segment roll, a preallocation or a partition operation, in arrival order.
    pub waiting: VecDeque<PendingAppend>,
    pub unwritten: WriteQueue,
    pub hot: HotBatches,
    /// Acknowledgements for duplicates whose original batch is not durable yet.
    pub duplicates: Vec<Ack>,
    /// Tasks that unlink old segments by name. No file with such a name may be created until they finish.
    pub removals: TaskCount,
    /// Tasks that write index files. A truncation waits for them, so that a stale index is not written after it.
    pub index_writes: TaskCount,
    pub readers: Readers,
    pub damage: Damage,
}

/// The readers that wait for the partition.
#[derive(Default)]
pub struct Readers {
    /// A read or search is parked until a segment write or a partition operation finishes, so the next write is awaited.
    pub has_parked_requests: bool,
    /// Number of readers outside the fast path that wait for the high watermark.
    pub watchers_count: u32,
}

/// What recovery and repair know about damage to the partition.
#[derive(Default)]
pub struct Damage {
    /// Segments whose missing bytes recovery replaced with zeros (rule 44). Repair does not update this list.
    pub segments_with_holes: Vec<Offset>,
    /// Repair is about to delete this damaged replica, so that it is copied again (rule 45).
    pub is_being_replaced: bool,
}

impl Partition {
    #[must_use]
    pub fn new(id: PartitionId, config: LogConfig, leader_epoch: i32) -> Self {
        Self {
            id,
            config,
            ownership: 1,
            lifecycle: Lifecycle::default(),
            replica: Replica::alone(leader_epoch, Offset(0)),
            positions: LogPositions::default(),
            recovery: RecoveryPoint::default(),
            segments: Segments::default(),
            compaction: Compaction::default(),
            epochs: LeaderEpochs::new(),
            used_epochs: UsedEpochs { includes_current: true, first_unused: 0 },
            producers: ProducerState::new(0, PRODUCERS_MAX),
            rejected_batches: RejectedBatches::default(),
            inherited_batches: InheritedBatches::default(),
            verifications: Verifications::default(),
            waiting: VecDeque::new(),
            unwritten: WriteQueue::default(),
            hot: HotBatches::default(),
            duplicates: Vec::new(),
            removals: TaskCount::default(),
            index_writes: TaskCount::default(),
            readers: Readers::default(),
            damage: Damage::default(),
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
        prefetch(&self.positions);
        prefetch(&self.replica);
        prefetch(&self.duplicates);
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
        self.producers.transactions.last_stable(self.high_watermark()).max(self.log_start())
    }

    /// Whether a committed reader may take the batches in this range without a list of aborted transactions.
    #[must_use]
    pub fn is_committed(&self, from: Offset, until: Offset) -> bool {
        until <= self.last_stable() && !self.producers.transactions.aborted.may_overlap(from, until)
    }

    #[must_use]
    pub fn offsets(&self) -> LogOffsets {
        let (log_start, high_watermark) = (self.log_start(), self.high_watermark());
        LogOffsets { log_start, high_watermark, durable_end: self.positions.durable().offset, log_end: self.end() }
    }

    #[must_use]
    pub fn log_ends(&self) -> LogEnds {
        LogEnds { durable: self.positions.durable().offset, appended: self.end() }
    }

    /// The highest position that a consumer can have reached. An earlier leader may have served records above this replica's
    /// high watermark, so on a replicated partition it is the log end.
    #[must_use]
    pub fn position_max(&self) -> Offset {
        if self.replica.is_alone() {
            self.high_watermark()
        } else {
            self.end()
        }
    }

    /// The leader epoch of the last record below the high watermark, or `None` if the log holds no such record.
    #[must_use]
    pub fn last_committed_epoch(&self) -> Option<i32> {
        let high_watermark = self.high_watermark();
        self.epochs.epoch_of(high_watermark.signed() - 1).filter(|_| high_watermark > self.log_start())
    }

    /// Everything below this offset meets the partition's durability guarantee on this node.
    #[must_use]
    pub fn local_durable_offset(&self) -> Offset {
        self.positions.durable().offset
    }

    /// The largest leader epoch in which something was or could have been written, or -1 if there is none.
    #[must_use]
    pub fn leader_epoch_used(&self) -> i32 {
        let written = self.epochs.latest().map_or(-1, |latest| latest.leader_epoch);
        let assigned = if self.used_epochs.includes_current { self.leader_epoch() } else { -1 };
        written.max(assigned).max(self.used_epochs.first_unused - 1)
    }

    /// The largest epoch not above the requested one, and its end offset, capped at `position_max`. A current
    /// epoch that has written nothing ends at the end of the log. Returns `None` if the requested epoch is newer than all
    /// known ones.
    #[must_use]
    pub fn epoch_end(&self, leader_epoch: i32) -> Option<EpochEnd> {
        let end = self.position_max().signed();
        let latest = self.epochs.latest().map(|latest| latest.leader_epoch);
        let assigned = self.used_epochs.includes_current.then_some(self.leader_epoch());
        if Some(leader_epoch) > latest.max(assigned) {
            return None;
        }
        // An epoch above all written ones is either the current epoch or one that never wrote anything.
        let found = if Some(leader_epoch) == assigned { leader_epoch } else { latest.unwrap_or(leader_epoch) };
        let at_the_end = EpochEnd { leader_epoch: found, end_offset: end };
        let known = self.epochs.end_offset_for(leader_epoch, end).unwrap_or(at_the_end);
        Some(EpochEnd { end_offset: known.end_offset.min(end), ..known })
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

    /// Asserts the order of the replica's offsets. It takes constant time, and runs in production whenever one of them changes.
    pub fn assert_offsets(&self) {
        let LogOffsets { log_start, high_watermark, durable_end, log_end } = self.offsets();
        let ascending = [log_start, high_watermark, durable_end, log_end];
        assert!(ascending.is_sorted(), "{:?}: offsets are out of order: {ascending:?}", self.id);
        // In production this would cost every acknowledgement a cache miss.
        debug_assert!((log_start..=high_watermark).contains(&self.last_stable()), "{:?}: wrong last stable offset", self.id);
    }

    /// See `Store::check_invariants`.
    pub fn check_invariants(&self) {
        let (id, end, appended) = (self.id, self.end(), self.positions.appended());
        self.assert_offsets();
        let ascending = [self.recovery.checkpointed(), self.recovery.synced(), self.positions.syncable()];
        assert!(ascending.is_sorted_by_key(|at| at.offset), "{id:?}: recovery positions are out of order: {ascending:?}");
        assert!(self.segments.is_sorted_by(|a, b| a.base < b.base), "{id:?}: segments are out of order");
        if let Some(last) = self.segments.iter().rfind(|segment| segment.base == appended.segment || segment.size > 0) {
            let is_at_end = (last.base, last.end()) == (appended.segment, appended.position);
            assert!(is_at_end, "{id:?}: the last segment {last:?} does not end at the appended position {appended:?}");
        }
        self.unwritten.check_invariants(self.positions.written(), end);
        assert!(self.hot.back().is_none_or(|hot| hot.next <= end), "{id:?}: a hot batch lies above the log end");
        let is_pending = |ack: &Ack| ack.next > self.positions.durable().offset;
        assert!(self.duplicates.iter().all(is_pending), "{id:?}: a duplicate of a durable batch is not acknowledged");
    }
}

//! The in-memory state of one partition on its shard. This module does no I/O; the store's tasks access the files.
//!
//! A `Partition` joins the replica's log (`LocalLog`) with its role (`Replica`) and its `Lifecycle`, and holds the appends that
//! are not in the log yet. Each part asserts its own invariants. The operations here are those that concern several parts.
//!
//! A *shard* is one thread's share of the node's partitions, and the *store* is its storage engine. A partition can *move* to
//! another shard of the node: the old one *releases* it, and the new one *adopts* it. An *entry* is a record in the shard's
//! write-ahead journal. A *duplicate* is an idempotent producer's retry of a batch that is already in the log.
//!
//! "Rule N" refers to the numbered rules in docs/internals/durability.md.

mod batches;
mod lifecycle;
mod local_log;
mod positions;
mod segments;

pub use batches::{AppendOrigin, BatchMemory, HotBatch, HotBatches, PendingAppend, UnwrittenBatch, WriteQueue};
pub use lifecycle::{Lifecycle, Transition};
pub use local_log::{LocalLog, NewBatch, RecoveredLog};
pub use positions::{KnownBoundary, LogPosition, Spilled, producers_at};
use positions::{LogPositions, RecoveryPoint};
use segments::Segments;

use super::config::LogConfig;
use super::inherited_batches::InheritedBatches;
use super::latest_offsets::LatestOffsets;
use super::leader_epochs::{EpochEnd, is_read_only_epoch};
use super::producer_state::{ProducerState, SequenceCheck};
use super::rejected_batches::RejectedBatches;
use super::segment::Segment;
use super::transactions::verifications::Verifications;
use crate::io::prefetch;
use crate::protocol::records::batch::BatchHeader;
use crate::storage::replica::{AckResult, LogEnds, LogOffsets, NodeId, Replica, RoleAssignment};
pub use crate::storage::types::Ack;
use crate::storage::types::{BatchOffsets, Offset, PartitionId, Sequence};
use std::collections::VecDeque;
use std::ops::Deref;

/// Dereferences to the log, for reading.
pub struct Partition {
    id: PartitionId,
    /// The number of shards that have owned the partition (rule 11).
    ownership: u64,
    lifecycle: Lifecycle,
    log: LocalLog,
    replica: Replica,
    rejected_batches: RejectedBatches,
    inherited_batches: InheritedBatches,
    verifications: Verifications,
    /// The offset of each key's latest record. It exists only while this replica leads and is asked about its keys.
    latest_offsets: Option<Box<LatestOffsets>>,
    /// The offset after the last commit marker or non-transactional batch, or an upper bound on it.
    committed_end: Offset,
    /// The leader's high watermark when this replica last copied records from below it. The leader may have compacted those
    /// records, which `replaced_below` has to allow for.
    copied_below: Offset,
    /// Appends waiting for a segment roll, a preallocation or a partition operation, in arrival order.
    waiting: VecDeque<PendingAppend>,
    /// Acknowledgements for duplicates whose original batch is not durable yet.
    duplicates: Vec<Ack>,
    readers: Readers,
    damage: Damage,
}

impl Deref for Partition {
    type Target = LocalLog;

    fn deref(&self) -> &LocalLog {
        &self.log
    }
}

/// The readers that wait for the partition.
#[derive(Default)]
pub struct Readers {
    /// A read or search is parked until a segment write or a partition operation finishes, so the next write is awaited.
    pub has_parked_requests: bool,
    /// The number of readers that wait for the high watermark, apart from those of the *fast path*: the native code that serves
    /// clients without TypeScript.
    pub watchers_count: u32,
    /// Whether the fast path of some thread pushes the partition to subscribers, or serves fetches from this follower.
    pub has_tail_readers: bool,
}

impl Readers {
    pub fn has_consumers(&self) -> bool {
        self.watchers_count > 0 || self.has_tail_readers
    }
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
    /// A partition with an empty log and no role.
    #[must_use]
    pub fn new(id: PartitionId, config: LogConfig, lifecycle: Lifecycle) -> Self {
        Self {
            id,
            ownership: 1,
            lifecycle,
            log: LocalLog::new(config),
            replica: Replica::without_role(Offset(0), false),
            rejected_batches: RejectedBatches::default(),
            inherited_batches: InheritedBatches::default(),
            verifications: Verifications::default(),
            latest_offsets: None,
            committed_end: Offset(0),
            copied_below: Offset(0),
            waiting: VecDeque::new(),
            duplicates: Vec::new(),
            readers: Readers::default(),
            damage: Damage::default(),
        }
    }

    #[must_use]
    pub fn recovered(id: PartitionId, ownership: u64, log: LocalLog, replica: Replica, segments_with_holes: Vec<Offset>) -> Self {
        let empty = Self::new(id, *log.config(), Lifecycle::default());
        let damage = Damage { segments_with_holes, is_being_replaced: false };
        Self { ownership, committed_end: log.end(), log, replica, damage, ..empty }
    }

    pub fn id(&self) -> PartitionId {
        self.id
    }

    pub fn ownership(&self) -> u64 {
        self.ownership
    }

    pub fn lifecycle(&self) -> &Lifecycle {
        &self.lifecycle
    }

    pub fn replica(&self) -> &Replica {
        &self.replica
    }

    pub fn rejected_batches(&self) -> &RejectedBatches {
        &self.rejected_batches
    }

    pub fn verifications(&self) -> &Verifications {
        &self.verifications
    }

    pub fn waiting(&self) -> &VecDeque<PendingAppend> {
        &self.waiting
    }

    pub fn readers(&self) -> &Readers {
        &self.readers
    }

    pub fn damage(&self) -> &Damage {
        &self.damage
    }

    /// Prefetches into the CPU cache the fields that an acknowledgement reads and updates.
    pub fn prefetch_for_ack(&self) {
        prefetch(self.positions());
        prefetch(&self.replica);
        prefetch(&self.duplicates);
    }

    /// The leader epoch of the current role, or -1 before the first one.
    #[must_use]
    pub fn leader_epoch(&self) -> i32 {
        self.replica.leader_epoch()
    }

    /// Whether the partition rejects producers, and accepts only imports: batches copied from another log, with their offsets.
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
        self.producers().transactions.last_stable(self.high_watermark()).max(self.log_start())
    }

    /// An offset above every record for whose sake compaction may have removed an older one. Say key `a` was at 40 and is written
    /// again at 120. Once compaction may have removed the record at 40, this is above 120, so a reader that goes on to this
    /// offset does not miss the key.
    #[must_use]
    pub fn replaced_below(&self) -> Offset {
        let compaction = self.compaction();
        compaction.surveyed_to.max(compaction.progress.cleaned_to).max(self.copied_below).min(self.last_stable())
    }

    /// Every committed record is below this offset. It exceeds `last_stable` only if an open transaction hides such records.
    #[must_use]
    pub fn committed_end(&self) -> Offset {
        self.committed_end.min(self.high_watermark())
    }

    /// Whether a committed reader may take the batches in this range without a list of aborted transactions.
    #[must_use]
    pub fn is_committed(&self, from: Offset, until: Offset) -> bool {
        until <= self.last_stable() && !self.producers().transactions.aborted.may_overlap(from, until)
    }

    #[must_use]
    pub fn offsets(&self) -> LogOffsets {
        let (log_start, high_watermark) = (self.log_start(), self.high_watermark());
        LogOffsets { log_start, high_watermark, durable_end: self.local_durable_offset(), log_end: self.end() }
    }

    #[must_use]
    pub fn log_ends(&self) -> LogEnds {
        LogEnds { durable: self.local_durable_offset(), appended: self.end() }
    }

    /// The highest position that a consumer can have reached. An earlier leader may have served records above this replica's
    /// high watermark, so on a replicated partition it is the log end.
    #[must_use]
    pub fn position_max(&self) -> Offset {
        if self.replica.is_alone() { self.high_watermark() } else { self.end() }
    }

    /// The leader epoch of the last record below the high watermark, or `None` if the log holds no such record.
    #[must_use]
    pub fn last_committed_epoch(&self) -> Option<i32> {
        let high_watermark = self.high_watermark();
        self.epochs().epoch_of(high_watermark.signed() - 1).filter(|_| high_watermark > self.log_start())
    }

    /// The largest leader epoch in which something was or could have been written, or -1 if there is none.
    #[must_use]
    pub fn leader_epoch_used(&self) -> i32 {
        let written = self.epochs().latest().map_or(-1, |latest| latest.leader_epoch);
        written.max(self.leader_epoch())
    }

    /// The largest epoch not above the requested one, and its end offset, capped at `position_max`. A current
    /// epoch that has written nothing ends at the end of the log. Returns `None` if the requested epoch is newer than all
    /// known ones.
    #[must_use]
    pub fn epoch_end(&self, leader_epoch: i32) -> Option<EpochEnd> {
        let end = self.position_max().signed();
        let latest = self.epochs().latest().map(|latest| latest.leader_epoch);
        let assigned = Some(self.leader_epoch()).filter(|current| *current >= 0);
        if Some(leader_epoch) > latest.max(assigned) {
            return None;
        }
        // An epoch above all written ones is either the current epoch or one that never wrote anything.
        let found = if Some(leader_epoch) == assigned { leader_epoch } else { latest.unwrap_or(leader_epoch) };
        let at_the_end = EpochEnd { leader_epoch: found, end_offset: end };
        let known = self.epochs().end_offset_for(leader_epoch, end).unwrap_or(at_the_end);
        Some(EpochEnd { end_offset: known.end_offset.min(end), ..known })
    }

    /// Checks a producer's epoch and sequence. A batch that an earlier leader stored also counts as a duplicate.
    #[must_use]
    pub fn check_sequence(&self, header: &BatchHeader) -> SequenceCheck {
        let check = self.producers().check(header);
        if !matches!(check, SequenceCheck::OutOfOrderSequence { .. }) {
            return check;
        }
        let original = self.inherited_batches.original_of(header, self.epochs(), self.end().signed());
        original.map_or(check, |batch| batch.duplicate())
    }

    // These parts are lent out for their own operations, which guard their invariants.

    pub fn log_mut(&mut self) -> &mut LocalLog {
        &mut self.log
    }

    pub fn replica_mut(&mut self) -> &mut Replica {
        &mut self.replica
    }

    pub fn rejected_batches_mut(&mut self) -> &mut RejectedBatches {
        &mut self.rejected_batches
    }

    pub fn verifications_mut(&mut self) -> &mut Verifications {
        &mut self.verifications
    }

    pub fn readers_mut(&mut self) -> &mut Readers {
        &mut self.readers
    }

    // Appends.

    /// Whether a new append has to wait behind others, or for an operation.
    #[must_use]
    pub fn must_queue(&self) -> bool {
        self.lifecycle.is_paused() || !self.waiting.is_empty()
    }

    pub fn enqueue(&mut self, append: PendingAppend) {
        assert!(!self.lifecycle.is_leaving(), "a partition that is leaving takes no new appends");
        self.waiting.push_back(append);
    }

    /// Puts back the oldest append, which could not be completed.
    pub fn requeue(&mut self, append: PendingAppend) {
        self.waiting.push_front(append);
    }

    /// Takes the oldest waiting append, unless the partition cannot append now.
    pub fn next_waiting(&mut self) -> Option<PendingAppend> {
        let is_blocked = self.lifecycle.is_paused() || self.segments().is_reserving();
        (!is_blocked).then(|| self.waiting.pop_front())?
    }

    pub fn take_waiting(&mut self) -> VecDeque<PendingAppend> {
        std::mem::take(&mut self.waiting)
    }

    /// Adds a batch to the log. Returns its entry in the write queue, and its acknowledgement. This cannot be undone (rule 14).
    #[inline]
    pub fn append(&mut self, batch: &NewBatch<'_>) -> (&UnwrittenBatch, Ack) {
        let (origin, leader_epoch) = (batch.append.origin, batch.header.leader_epoch);
        assert!(!self.lifecycle.is_paused() && !self.lifecycle.is_quarantined(), "{:?} takes no appends", self.lifecycle);
        let is_own = self.replica.is_leader() && leader_epoch == self.leader_epoch();
        assert!(is_own || origin.keeps_leader_epoch(), "only the leader of an epoch writes new batches in it (rule 15)");
        self.inherited_batches.before_append(leader_epoch, self.log.producers(), self.log.epochs(), batch.now_ms);
        self.rejected_batches.on_stored(batch.header);
        if let Some(offsets) = &mut self.latest_offsets {
            offsets.add(batch.append.slice.bytes(), batch.header);
        }
        if batch.marker.map_or(!batch.header.attributes.is_transactional(), |marker| marker.is_commit) {
            self.committed_end = batch.header.next();
        }
        self.log.append(batch)
    }

    /// Called on a follower before it appends batches from `base` on. The leader may have compacted them, but only for the sake
    /// of newer records below its high watermark. This notes that bound for `replaced_below`.
    pub fn before_copy(&mut self, base: Offset, leader_high_watermark: Offset) {
        if base < leader_high_watermark && self.compaction().config.is_some() {
            self.copied_below = leader_high_watermark;
        }
    }

    /// The map from each key to its latest record. The first call creates it. Only a leader may use this.
    pub fn latest_offsets(&mut self) -> &mut LatestOffsets {
        let end = self.end();
        self.latest_offsets.get_or_insert_with(|| Box::new(LatestOffsets::new(end)))
    }

    pub fn started_latest_offsets(&mut self) -> Option<&mut LatestOffsets> {
        self.latest_offsets.as_deref_mut()
    }

    /// Holds the acknowledgement of a duplicate until `take_duplicates` returns it (rule 14).
    pub fn add_duplicate(&mut self, ack: Ack) {
        debug_assert!(ack.is_duplicate && ack.next <= self.end(), "the original of a duplicate must be in the log");
        self.duplicates.push(ack);
    }

    #[must_use]
    pub fn has_duplicates(&self) -> bool {
        !self.duplicates.is_empty()
    }

    /// Takes the acknowledgements of the duplicates whose originals end at or below `end`.
    pub fn take_duplicates(&mut self, end: Offset) -> Vec<Ack> {
        self.duplicates.extract_if(.., |ack| ack.next <= end).collect()
    }

    /// Forgets the rejections and verifications that are too old.
    pub fn expire(&mut self, now_ms: u64) {
        self.rejected_batches.expire(now_ms);
        self.inherited_batches.expire(now_ms);
        self.verifications.expire(now_ms);
        self.latest_offsets.take_if(|offsets| offsets.is_idle(now_ms));
    }

    // Roles.

    /// See `Replica::assign`.
    pub fn assign(&mut self, node: NodeId, assignment: &RoleAssignment, now_ms: u64, release: impl FnMut(Ack, AckResult)) {
        if self.replica.is_new_role(node, assignment) {
            let is_unused = self.leader_epoch_used() < assignment.leader_epoch;
            assert!(is_unused || assignment.leader != node, "a leader epoch is used only once (rule 15)");
            // A verification is the coordinator's confirmation that a producer may open a transaction here (KIP-890), and
            // appending the transaction's marker as leader voids it. Under another leader that would not happen, so drop them
            // all.
            self.verifications.clear();
            self.latest_offsets = None;
        }
        self.replica.assign(node, assignment, self.log_ends(), now_ms, release);
        if !self.replica.is_replicated() {
            self.log.keep_history_from(i64::MAX);
        }
    }

    /// See `Replica::advance`.
    #[inline]
    pub fn advance_high_watermark(&mut self, release: impl FnMut(Ack, AckResult)) -> bool {
        let has_moved = self.replica.advance(self.log_ends(), release);
        self.assert_offsets();
        if self.replica.is_replicated() {
            self.log.keep_history_from(self.high_watermark().signed());
        }
        has_moved
    }

    // Partition operations and moves.

    /// See `Lifecycle::apply`.
    pub fn change_phase(&mut self, transition: Transition) {
        self.lifecycle.apply(transition);
    }

    /// Makes this shard the owner of a partition that another shard has released.
    pub fn begin_adoption(&mut self) {
        self.lifecycle = Lifecycle::ADOPTING;
        self.ownership += 1;
        self.log.on_adopted();
    }

    /// Applies the durable fence entry (`Release`) or adopt entry (`Arrived`) of a move.
    pub fn on_move_durable(&mut self, transition: Transition, sequence: Sequence) {
        self.log.apply_move_entry(sequence);
        self.lifecycle.apply(transition);
    }

    /// See `Lifecycle::settle_move`.
    pub fn settle_move(&mut self) {
        self.lifecycle.settle_move();
    }

    pub fn set_being_replaced(&mut self, is_being_replaced: bool) {
        self.damage.is_being_replaced = is_being_replaced;
    }

    /// Applies the durable entry that advances the log start.
    pub fn raise_start(&mut self, to: Offset, sequence: Sequence) {
        self.log.raise_start(to, sequence);
        self.assert_offsets();
    }

    /// Cuts the log at `end`, and returns the segments that it has lost entirely. `producers` is the state at `end`, and
    /// `max_timestamp` is an upper bound on the timestamps that remain in the last segment.
    pub fn truncate(&mut self, end: LogPosition, max_timestamp: i64, producers: ProducerState) -> Vec<Segment> {
        let removed = self.log.truncate(end, max_timestamp, producers);
        self.on_end_moved();
        removed
    }

    /// Continues with an empty log at `to`, and returns all previous segments.
    pub fn reset(&mut self, to: Offset, sequence: Sequence) -> Vec<Segment> {
        let removed = self.log.reset(to, sequence);
        self.on_end_moved();
        removed
    }

    fn on_end_moved(&mut self) {
        assert!(self.lifecycle.is_paused() && self.replica.is_truncating(), "appends and commits must wait for a truncation");
        self.replica.on_truncated(self.log.log_start(), self.log.end());
        self.assert_offsets();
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
        self.assert_offsets();
        self.log.check_invariants();
        let is_pending = |ack: &Ack| ack.next > self.local_durable_offset();
        assert!(self.duplicates.iter().all(is_pending), "{:?}: a duplicate of a durable batch is not acknowledged", self.id);
    }
}

//! The append path: takes a batch from a ring or from the partition's leader, and puts it at the end of the log.
//!
//! An append cannot be undone, because followers are sent a batch as soon as it has an offset. So everything that can reject a
//! batch comes first, even a full disk (durability.md rules 8 and 14). Say a log ends at 100, and a producer sends ten records:
//!
//! 1. `offer` checks that this replica is the leader.
//! 2. `plan` validates the batch and checks its producer's sequence. A duplicate is acknowledged with its original's offsets.
//! 3. `try_append` checks that the segment has space allocated for the batch. If not, the batch waits for an allocation.
//! 4. `append_to_log` stamps it with base offset 100, and queues it for the journal (unless the topic is `buffered`) and for
//!    write-back.
//!
//! While a batch waits, later batches of its partition queue behind it, so that a producer's batches stay in order. Other
//! partitions continue. docs/internals/storage.md describes the rest of the write path.
//!
//! A *ring* is a queue in shared memory, through which other threads send batches, one per *slot*. A batch stays in its slot,
//! which is *pinned* against reuse until the batch is in the write-ahead *journal* and *write-back* has copied it to its segment
//! file. An *import* is one append of several batches that were copied from another log and keep their offsets. A *decompression
//! bomb* is a batch that expands to more than 16 times its size, so that it is slow to validate.

mod import;
mod record_validation;
mod reservations;
pub mod responses;
pub mod transaction_rules;

use super::checkpointer::Checkpointer;
use super::environment::Environment;
use super::partitions::Partitions;
use super::rings::Rings;
use super::segments::SegmentCache;
use super::writeback::Writeback;
use super::{AppendError, JournalTag, roles};
use crate::io::{FileId, IoResult, SharedSlice, prefetch};
use crate::protocol::records::batch::{BatchHeader, BatchRules, OFFSET_MAX, stamp_assigned, stamp_log_append_time, validate};
use crate::protocol::records::marker::Marker;
use crate::storage::journal::entry::{Entry, EntryKind};
use crate::storage::journal::writer::Journal;
use crate::storage::log::latest_offsets::KeyCondition;
use crate::storage::log::open_files::FileKey;
use crate::storage::log::partition::{
    Ack, AppendOrigin, BatchMemory, HotBatch, NewBatch, Partition, PendingAppend, UnwrittenBatch,
};
use crate::storage::log::producer_state::SequenceCheck;
use crate::storage::log::rejected_batches::Missing;
use crate::storage::log::segment::Segment;
use crate::storage::types::{Acks, BatchOffsets, Durability, FilePosition, Offset, RequestId};
pub use record_validation::ValidatedBatch;
use record_validation::{RecordValidator, Verdict};
use reservations::Reservations;
use responses::{ack_duplicates, reject, reject_from, reject_waiting};
use std::collections::VecDeque;

/// How long an append waits for its segment while no file descriptors are available. It is short enough for the error to
/// reach the client.
const FILES_WAIT_MAX_MS: u64 = 5000;

/// The most appends of one partition that may wait behind a decompression bomb.
const BEHIND_BOMB_MAX: usize = 1024;

/// Number of ring slots whose partitions are prefetched together. Each takes about 2 KiB, and all must fit in the L1 cache.
const GROUP_MAX: usize = 16;

/// A coordinator may write batches of this size whatever the topic's limit, so that a transaction can always be ended.
const MARKER_SIZE_MAX: u32 = 128;

/// On a full disk a compacted log rolls at this size, because the cleaner cannot shrink the active segment.
const FULL_DISK_SEGMENT_SIZE: u64 = 256 << 10;

/// A checkpoint is requested whenever this many more aborted transactions of one partition are in memory. A checkpoint moves them
/// to a file.
const ABORTED_PER_CHECKPOINT: usize = 4096;

/// The low bits of a ring slot's flags give the origin of the append.
const FLAG_COORDINATOR: u32 = 1;
const FLAG_STRICT_MARKER: u32 = 3;
/// The slot flag for `Acks::Leader`. Without it, an append waits for all in-sync replicas.
pub const FLAG_ACKS_LEADER: u32 = 4;
/// The slot flag of an import. Its payload starts with the expected log end, as a little-endian u64.
pub const FLAG_IMPORT: u32 = 8;
/// The slot flag which says that the sender has already decoded all records, so that only the header and the CRC need checking.
pub const FLAG_VALID_RECORDS: u32 = 16;
/// The slot flags of a conditional write, which is appended only if its key has not changed: one for each kind of `KeyCondition`.
/// Their payload also starts with an offset.
const FLAG_UNCHANGED_FROM: u32 = 32;
const FLAG_LATEST_AT: u32 = 64;

enum Decision {
    Appended,
    Rejected(AppendError),
    Duplicate(Ack),
    Deferred,
    NeedsSpace { roll: Option<Offset>, until: FilePosition },
}

/// A validated batch, with the offset and epoch it will be appended at.
struct Plan {
    header: BatchHeader,
    marker: Option<Marker>,
    base: Offset,
    leader_epoch: i32,
}

/// The other parts of the store that the append path uses.
pub struct Context<'a> {
    pub env: &'a mut Environment,
    pub partitions: &'a mut Partitions,
    pub rings: &'a mut Rings,
    pub journal: &'a mut Journal<JournalTag>,
    pub segments: &'a mut SegmentCache,
    pub writeback: &'a mut Writeback,
    pub checkpointer: &'a mut Checkpointer,
}

/// Bounds the memory of the `LatestOffsets` of all partitions: the maps from each key to its latest record, which decide
/// conditional writes. Each map has a young generation of recently used keys and an old one. All young generations together may
/// take half of `size_max`, and so may the old ones.
pub struct LatestOffsetsMemory {
    pub size_max: usize,
    young_size: usize,
}

impl LatestOffsetsMemory {
    /// Counts the growth of a partition's map. At half of `size_max`, every map forgets its older generation.
    pub fn charge(&mut self, partitions: &mut Partitions, handle: u32) {
        let Some(offsets) = partitions.live(handle).started_latest_offsets() else { return };
        self.young_size += offsets.take_added_size();
        if self.young_size <= self.size_max / 2 {
            return;
        }
        self.young_size = 0;
        for (_, state) in partitions.iter_mut() {
            let end = state.end();
            state.started_latest_offsets().into_iter().for_each(|offsets| offsets.forget_oldest(end));
        }
    }
}

pub struct AppendPath {
    pub latest_offsets: LatestOffsetsMemory,
    /// The largest batch that the journal accepts, whatever the topic's settings.
    pub batch_size_max: u32,
    /// Appends read from the rings and not yet offered to their partitions. The allocation is reused across ticks.
    group: Vec<(u32, PendingAppend)>,
    /// Partitions whose waiting appends can be retried.
    retry: VecDeque<u32>,
    reservations: Reservations,
    validator: RecordValidator,
}

impl AppendPath {
    pub fn new(batch_size_max: u32, decompression_size_per_tick: usize) -> Self {
        Self {
            latest_offsets: LatestOffsetsMemory { size_max: 0, young_size: 0 },
            batch_size_max,
            group: Vec::new(),
            retry: VecDeque::new(),
            reservations: Reservations::default(),
            validator: RecordValidator::new(decompression_size_per_tick),
        }
    }

    pub fn is_idle(&self) -> bool {
        self.retry.is_empty() && self.reservations.is_idle() && !self.has_deferred()
    }

    /// Whether appends are waiting for a later tick to be validated.
    pub fn has_deferred(&self) -> bool {
        self.validator.has_deferred()
    }

    /// Retries deferred appends, before new ones can spend the validation budget, and then reads the rings. Returns true if
    /// any ring may have more.
    pub fn tick(&mut self, cx: &mut Context<'_>) -> bool {
        self.validator.begin_tick();
        while let Some(partition) = self.validator.next_deferred() {
            self.retry_partition(cx, partition);
        }
        let has_more = self.read_rings(cx);
        (0..cx.rings.count()).for_each(|ring| self.shed_bombs(cx, ring));
        has_more
    }

    /// Rejects the waiting appends of a partition that is delayed by decompression bombs, before they fill the ring and block
    /// other partitions. A waiting batch keeps its ring slot and all later slots from being reused. The partition's appends are
    /// all rejected together, so that none overtakes another.
    fn shed_bombs(&mut self, cx: &mut Context<'_>, ring: u32) {
        while let Some((partition, oldest)) = cx.rings[ring].oldest_pinned() {
            let is_delayed = self.validator.is_delayed_by_bombs(partition, cx.env.now.monotonic_ms);
            let Some(waiting) = cx.partitions.get(partition).map(Partition::waiting).filter(|_| is_delayed) else { return };
            let is_crowded =
                cx.rings[ring].pinned_size() > cx.rings[ring].reader.window_size() / 2 || waiting.len() > BEHIND_BOMB_MAX;
            let is_oldest = |append: &PendingAppend| match append.memory {
                BatchMemory::Ring { ring: of, slot } => (of, slot) == (ring, oldest),
                _ => false,
            };
            if !is_crowded || !waiting.iter().any(is_oldest) {
                return;
            }
            reject_waiting(cx.env, cx.partitions, cx.rings, partition, &AppendError::DecompressionBacklog);
        }
    }

    /// Continues with the partition whose batch was validated on another thread.
    pub fn on_validated(&mut self, cx: &mut Context<'_>, validated: ValidatedBatch) {
        let partition = validated.partition;
        self.validator.on_validated(validated, cx.env.now.monotonic_ms);
        self.retry_partition(cx, partition);
    }

    /// Schedules the partition's waiting appends to be retried.
    pub fn resume(&mut self, partition: u32) {
        self.retry.push_back(partition);
    }

    /// Starts queued preallocations and retries the appends that can continue.
    pub fn advance(&mut self, cx: &mut Context<'_>) {
        self.reservations.start_queued(cx);
        self.retry_waiting(cx);
        self.validator.start_thread(cx.env, cx.partitions);
    }

    /// Reads a bounded number of slots from each ring. Returns true if any ring may have more.
    pub fn read_rings(&mut self, cx: &mut Context<'_>) -> bool {
        let mut has_more = false;
        for index in 0..cx.rings.count() {
            let mut left = cx.env.config.slots_per_tick;
            while left > 0 {
                let count = self.read_group(cx, index, left.min(GROUP_MAX));
                if count == 0 {
                    break;
                }
                left -= count;
            }
            has_more |= left == 0;
        }
        has_more
    }

    /// Reads up to `count_max` slots from one ring and returns how many it read.
    fn read_group(&mut self, cx: &mut Context<'_>, index: u32, count_max: usize) -> usize {
        let mut group = std::mem::take(&mut self.group);
        let (ring, since_ms) = (&mut cx.rings[index], cx.env.now.monotonic_ms);
        while group.len() < count_max {
            let Some(slot) = ring.reader.next() else { break };
            let memory = BatchMemory::Ring { ring: index, slot: ring.add(&slot, slot.target) };
            let (origin, slice) = match slot.flags & (3 | FLAG_IMPORT | FLAG_UNCHANGED_FROM | FLAG_LATEST_AT) {
                FLAG_COORDINATOR => (AppendOrigin::Coordinator, slot.payload),
                FLAG_STRICT_MARKER => (AppendOrigin::StrictMarker, slot.payload),
                FLAG_IMPORT => split_offset(&slot.payload, |expected_end| AppendOrigin::Import { expected_end }),
                FLAG_UNCHANGED_FROM => {
                    split_offset(&slot.payload, |from| AppendOrigin::Conditional(KeyCondition::UnchangedFrom(from)))
                }
                FLAG_LATEST_AT => split_offset(&slot.payload, |offset| AppendOrigin::Conditional(KeyCondition::LatestAt(offset))),
                _ => (AppendOrigin::Leader, slot.payload),
            };
            let acks = if slot.flags & FLAG_ACKS_LEADER == 0 { Acks::All } else { Acks::Leader };
            let (request_id, has_valid_records) = (RequestId(slot.request_id), slot.flags & FLAG_VALID_RECORDS != 0);
            group.push((slot.target, PendingAppend { request_id, slice, memory, origin, acks, since_ms, has_valid_records }));
        }
        let count = group.len();
        if group.windows(2).any(|pair| pair[0].0 != pair[1].0) {
            prefetch_for(cx, &group);
        }
        group.drain(..).for_each(|(partition, append)| self.offer(cx, partition, append));
        self.group = group;
        count
    }

    /// Processes an append, or queues it if the partition is paused or has earlier appends waiting.
    pub fn offer(&mut self, cx: &mut Context<'_>, partition: u32, append: PendingAppend) {
        if cx.env.offline.is_some() {
            return reject(cx.env, cx.rings, partition, &append, AppendError::Offline);
        }
        let Some(state) = cx.partitions.get_mut(partition) else {
            return reject(cx.env, cx.rings, partition, &append, AppendError::UnknownPartition);
        };
        if state.lifecycle().is_leaving() {
            return reject(cx.env, cx.rings, partition, &append, AppendError::UnknownPartition);
        }
        // Checking here is enough, because a change of role rejects the appends that wait.
        let has_role = match append.origin {
            // A read-only partition takes only imports. The gateway, which accepts clients' requests, normally rejects them
            // itself, but its metadata may lag behind this role for a moment. `NotLeader` makes the client retry, and the gateway
            // then decides again.
            AppendOrigin::Leader | AppendOrigin::Conditional(_) => state.replica().is_leader() && !state.is_read_only(),
            AppendOrigin::Coordinator | AppendOrigin::StrictMarker => state.replica().is_leader(),
            AppendOrigin::Follower { leader_epoch, .. } => state.replica().is_following_in(leader_epoch),
            AppendOrigin::Import { .. } => state.replica().is_leader() && state.is_read_only(),
        };
        if !has_role {
            return reject_from(cx.env, state, cx.rings, partition, &append, AppendError::NotLeader);
        }
        if state.must_queue() {
            return state.enqueue(append);
        }
        self.process_append(cx, partition, append);
    }

    /// Retries the waiting appends in arrival order.
    fn retry_waiting(&mut self, cx: &mut Context<'_>) {
        for _ in 0..self.retry.len() {
            let Some(partition) = self.retry.pop_front() else { break };
            self.retry_partition(cx, partition);
        }
    }

    fn retry_partition(&mut self, cx: &mut Context<'_>, partition: u32) {
        while let Some(append) = cx.partitions.get_mut(partition).and_then(Partition::next_waiting) {
            if !self.process_append(cx, partition, append) {
                break;
            }
        }
    }

    /// Processes one append. Returns false if it has to wait, in which case it is at the front of the partition's queue.
    fn process_append(&mut self, cx: &mut Context<'_>, partition: u32, mut append: PendingAppend) -> bool {
        let decision = match append.origin {
            AppendOrigin::Import { .. } => self.try_import(cx, partition, &mut append),
            _ => self.try_append(cx, partition, &append),
        };
        match decision {
            Decision::Appended => {}
            Decision::Rejected(error) => reject_from(cx.env, cx.partitions.live(partition), cx.rings, partition, &append, error),
            Decision::Duplicate(ack) => {
                cx.rings.unpin(&append.memory);
                cx.partitions.live(partition).add_duplicate(ack);
                ack_duplicates(cx.env, cx.partitions, partition);
            }
            Decision::Deferred => {
                cx.partitions.live(partition).requeue(append);
                return false;
            }
            Decision::NeedsSpace { roll, until } => {
                cx.partitions.live(partition).requeue(append);
                self.reservations.prepare_space(cx, partition, roll, until);
                return false;
            }
        }
        true
    }

    /// Appends an import batch by batch. If one is not appended, `rest` is left holding that batch and the later ones.
    fn try_import(&mut self, cx: &mut Context<'_>, handle: u32, rest: &mut PendingAppend) -> Decision {
        while let Some((batch, after)) = import::next_batch(cx.partitions.live(handle), rest) {
            cx.rings.pin(&batch.memory);
            let decision = self.try_append(cx, handle, &batch);
            if !matches!(decision, Decision::Appended) {
                cx.rings.unpin(&batch.memory);
                return decision;
            }
            rest.slice = after;
            rest.origin = AppendOrigin::Import { expected_end: cx.partitions.live(handle).end() };
        }
        self.try_append(cx, handle, rest)
    }

    fn try_append(&mut self, cx: &mut Context<'_>, handle: u32, append: &PendingAppend) -> Decision {
        let now = cx.env.now;
        let batch_size_max = self.batch_size_max;
        let state = cx.partitions.live(handle);
        if state.lifecycle().is_quarantined() {
            return Decision::Rejected(AppendError::Damaged);
        }
        let validate_records = |header: &BatchHeader, batch: &[u8]| self.validator.validate(handle, header, batch);
        let plan = match plan(state, append, batch_size_max, now.monotonic_ms, validate_records) {
            Ok(plan) => plan,
            Err(decision) => return decision,
        };
        if let AppendOrigin::Conditional(condition) = append.origin {
            let log = state.positions().earliest_offset()..state.end();
            if !state.latest_offsets().meets(append.slice.bytes(), condition, log, now.monotonic_ms) {
                return Decision::Rejected(AppendError::KeyMayHaveChanged);
            }
        }
        let size = u64::from(plan.header.size);
        let next = plan.base + plan.header.last_offset_delta as u64 + 1;
        let awaits_cleaner = cx.env.is_disk_full
            && state.compaction().config.is_some()
            && state.segments().last().is_some_and(|active| active.size >= FULL_DISK_SEGMENT_SIZE);
        let roll = (awaits_cleaner || state.must_roll(size, plan.base, next, now.monotonic_ms)).then_some(plan.base);
        let position = state.segments().last().filter(|_| roll.is_none()).map_or(FilePosition::START, Segment::end);
        if roll.is_some() || position + size > state.segments().reserved() {
            return Decision::NeedsSpace { roll, until: position + size };
        }
        self.append_to_log(cx, handle, append, &plan, next);
        Decision::Appended
    }

    /// Appends the batch to the log. This is the point of no return: its offset and shard sequence are assigned.
    fn append_to_log(&mut self, cx: &mut Context<'_>, handle: u32, append: &PendingAppend, plan: &Plan, next: Offset) {
        let now = cx.env.now;
        let timed = (cx.partitions.live(handle).config().is_log_append_time && !append.origin.is_copy()).then_some(now.wall_ms);
        let stamped = stamp(&append.slice, plan, timed);
        let state = cx.partitions.live(handle);
        let (size, end_before) = (u64::from(stamped.size), state.end());
        let (marker, sequence) = (plan.marker, cx.journal.sequence_next());
        let batch = NewBatch { append, header: &stamped, marker, sequence, now_ms: now.monotonic_ms, wall_ms: now.wall_ms };
        let (&UnwrittenBatch { position, after, .. }, ack) = state.append(&batch);
        let is_journaled = ack.durability == Durability::Fsync;
        if is_journaled {
            let entry = Entry {
                begins_segment: position == FilePosition::START,
                leader_epoch: plan.leader_epoch,
                size: stamped.size,
                batch_crc: stamped.crc,
                value: next,
                timestamp: stamped.max_timestamp,
                ownership: state.ownership(),
                ..Entry::control(EntryKind::Batch, state.id(), end_before, plan.base)
            };
            let tag = JournalTag::Batch { partition: handle, ack, after, memory: append.memory.clone() };
            cx.journal.stage(entry, Some(append.slice.clone()), tag);
        }
        if stamped.attributes.is_transactional() && !append.origin.is_copy() {
            transaction_rules::on_appended(cx.env, state.verifications_mut(), handle, &stamped, plan.marker, append.origin);
        }
        let is_abort = plan.marker.is_some_and(|marker| !marker.is_commit);
        if is_abort && (state.producers().transactions.aborted.recent_count() + 1).is_multiple_of(ABORTED_PER_CHECKPOINT) {
            cx.checkpointer.request();
        }
        // Recovery scans the unsynced end of a `buffered` log only up to the first gap in its offsets, which it cannot tell from
        // lost batches. So a batch after a gap survives a crash only once a checkpoint covers it (rule 40).
        if !is_journaled && plan.base > end_before {
            cx.checkpointer.request();
        }
        roles::on_append(cx.env, state.replica_mut(), handle, next);
        if let BatchMemory::Ring { ring, slot } = append.memory {
            let ring_position = cx.rings[ring].position_of(slot);
            state.log_mut().add_hot(HotBatch { base: plan.base, next, ring, ring_position, slice: append.slice.clone() });
            // Replace the pin held during validation with one for the journal write and one for the segment write.
            let pins = &mut cx.rings[ring];
            pins.pin(slot);
            if !is_journaled {
                pins.unpin(slot);
            }
        } else if state.readers().has_consumers() && !state.replica().is_leader() {
            let copy = cx.rings.copy_for_consumers(handle, plan.base..next, &append.slice);
            copy.into_iter().for_each(|copy| state.log_mut().add_hot(copy));
        }
        let key = FileKey::appended(handle, after.segment);
        let interval = cx.partitions.live(handle).config().index_interval;
        cx.segments.indexes.add_batch(key, &stamped, position, interval);
        cx.env.counters.appended_batches += 1;
        cx.env.counters.appended_bytes += size;
        cx.checkpointer.note_change();
        cx.writeback.add_unwritten(cx.env, cx.partitions, handle, stamped.size as usize);
        self.reservations.reserve_ahead(cx, handle);
        self.latest_offsets.charge(cx.partitions, handle);
    }

    /// Handles a finished preallocation. An error means that the disk has failed.
    pub fn space_prepared(
        &mut self,
        cx: &mut Context<'_>,
        handle: u32,
        base: Offset,
        opened: Option<FileId>,
        result: IoResult<FilePosition>,
    ) -> IoResult<()> {
        self.reservations.on_finished(cx);
        let key = FileKey::appended(handle, base);
        if let Some(file) = opened {
            if !cx.segments.is_leased_as(key, file) {
                cx.segments.adopt_file(cx.env, key, file);
            }
            cx.segments.release(key);
            cx.segments.evict_files(cx.env, cx.partitions);
        }
        let Some(state) = cx.partitions.get_mut(handle) else { return Ok(()) };
        state.log_mut().end_reserving(result.ok());
        match result {
            Ok(_) => self.retry.push_back(handle),
            // Reject all queued batches together, so that a producer's batches cannot overtake each other.
            Err(error) if error.is_no_space() => {
                cx.env.has_lacked_space |= cx.env.is_disk_full && !state.waiting().is_empty();
                reject_waiting(cx.env, cx.partitions, cx.rings, handle, &AppendError::NoSpace);
            }
            Err(error) if error.is_out_of_files() => self.prepare_later(cx, handle),
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Retries a segment that could not be opened for lack of file descriptors, which is usually temporary. All queued
    /// appends keep waiting, and are rejected together after a timeout.
    fn prepare_later(&mut self, cx: &mut Context<'_>, handle: u32) {
        cx.segments.pause_files(cx.env);
        let now_ms = cx.env.now.monotonic_ms;
        let oldest = cx.partitions.live(handle).waiting().front();
        if oldest.is_some_and(|append| now_ms >= append.since_ms + FILES_WAIT_MAX_MS) {
            reject_waiting(cx.env, cx.partitions, cx.rings, handle, &AppendError::OutOfFiles);
        }
        self.retry.push_back(handle);
    }
}

fn split_offset(payload: &SharedSlice, origin_of: impl FnOnce(Offset) -> AppendOrigin) -> (AppendOrigin, SharedSlice) {
    let (offset, batches) = payload.bytes().split_first_chunk().expect("the slot starts with an offset");
    (origin_of(Offset(u64::from_le_bytes(*offset))), payload.sub_slice(offset.len(), batches.len()))
}

/// With thousands of partitions, their state does not stay in the CPU caches, and each append takes about ten dependent
/// cache misses. Prefetching a whole group, one pointer level at a time, overlaps those misses.
fn prefetch_for(cx: &Context<'_>, group: &[(u32, PendingAppend)]) {
    let states = || group.iter().filter_map(|(partition, _)| Some((*partition, cx.partitions.get(*partition)?)));
    states().for_each(|(_, state)| prefetch(state));
    states().for_each(|(_, state)| state.prefetch_for_append());
    for (partition, state) in states() {
        if let Some(active) = state.segments().last() {
            cx.segments.indexes.prefetch(FileKey::of(partition, active));
        }
    }
}

/// Validates an append and computes its offset and epoch without changing any state. `Err` carries a rejection or a duplicate.
fn plan(
    state: &Partition,
    append: &PendingAppend,
    batch_size_max: u32,
    now_ms: u64,
    validate_records: impl FnOnce(&BatchHeader, &[u8]) -> Verdict,
) -> Result<Plan, Decision> {
    // The store's size limit applies regardless of topic settings and origin. Recovery detects a damaged journal write by finding
    // intact ones after it, and how far it searches depends on this limit.
    let rules = match append.origin {
        AppendOrigin::Leader | AppendOrigin::Conditional(_) => {
            BatchRules::client(state.config().batch_size_max.min(batch_size_max))
        }
        AppendOrigin::Coordinator | AppendOrigin::StrictMarker => {
            BatchRules::coordinator(state.config().batch_size_max.max(MARKER_SIZE_MAX).min(batch_size_max))
        }
        AppendOrigin::Follower { .. } | AppendOrigin::Import { .. } => {
            BatchRules { size_max: batch_size_max, ..BatchRules::replica() }
        }
    };
    let rejected = |error| Err(Decision::Rejected(error));
    match append.origin {
        AppendOrigin::Follower { expected_end, .. } if expected_end != state.end() => {
            return rejected(AppendError::UnexpectedEnd { end: state.end(), expected: expected_end });
        }
        AppendOrigin::Import { .. } if state.replica().is_under_min_isr() => return rejected(AppendError::NotEnoughReplicas),
        AppendOrigin::Import { expected_end: expected } if expected != state.end() => {
            return rejected(AppendError::UnexpectedEnd { end: state.end(), expected });
        }
        _ if append.acks == Acks::All && state.replica().is_under_min_isr() => return rejected(AppendError::NotEnoughReplicas),
        _ => {}
    }
    let header = match validate(append.slice.bytes(), &rules) {
        Ok(header) => header,
        Err(error) => return rejected(AppendError::Batch(error)),
    };
    // As in Kafka, this precedes the sequence check, so an invalid batch is never acknowledged as a duplicate.
    if append.origin.is_from_client() && state.config().validates_records && !append.has_valid_records {
        match validate_records(&header, append.slice.bytes()) {
            Verdict::Valid => {}
            Verdict::Invalid(error) => return rejected(AppendError::Records(error)),
            Verdict::Deferred => return Err(Decision::Deferred),
        }
    }
    let base = if append.origin.is_copy() { header.base() } else { state.end() };
    let leader_epoch = if append.origin.keeps_leader_epoch() { header.leader_epoch } else { state.leader_epoch() };
    if base < state.end() {
        return rejected(AppendError::OffsetBelowEnd { end: state.end(), got: base });
    }
    if base + header.last_offset_delta as u64 >= Offset(OFFSET_MAX as u64) {
        return rejected(AppendError::OffsetOverflow);
    }
    // A negative epoch means unknown. No leader assigns one and the epoch cache cannot hold one, so the minimum is 0.
    let latest = state.epochs().latest().map_or(0, |start| start.leader_epoch);
    if leader_epoch < latest {
        return rejected(AppendError::LeaderEpochRegression { latest, got: leader_epoch });
    }
    // A batch from a later epoch than its sender's would keep this replica from ever leading in the epochs up to that one.
    if matches!(append.origin, AppendOrigin::Follower { .. }) && leader_epoch > state.leader_epoch() {
        return rejected(AppendError::NotFollower);
    }
    if matches!(append.origin, AppendOrigin::Import { .. }) {
        transaction_rules::check_imported(state.producers(), &header).map_err(Decision::Rejected)?;
    }
    let marker = Marker::of(&header, append.slice.bytes());
    if !append.origin.is_copy() && header.has_producer() {
        // Coordinators do not number their markers, nor the records that they write in a producer's transaction.
        let has_sequence = append.origin.is_from_client() || !header.attributes.is_transactional();
        let sequence = if has_sequence { state.check_sequence(&header) } else { SequenceCheck::Accept };
        if matches!(sequence, SequenceCheck::Accept | SequenceCheck::OutOfOrderSequence { .. }) {
            transaction_rules::check(state, &header, marker, append.origin).map_err(Decision::Rejected)?;
        }
        // An earlier batch of this producer may have been rejected for a temporary reason, such as a full disk. Until the
        // producer has resent it, later batches get `PrematureSequence`, which clients simply retry. A sequence error would make
        // librdkafka start a new epoch and store batches twice.
        let missing = || state.rejected_batches().missing_before(&header, now_ms);
        let gap = |expected| match (header.base_sequence, missing()) {
            (got, Some(Missing { is_abandoned: false, .. })) => AppendError::PrematureSequence { expected, got, leader_epoch },
            (got, _) => AppendError::OutOfOrderSequence { expected, got, leader_epoch },
        };
        match sequence {
            SequenceCheck::Accept => {
                let is_known = !has_sequence || state.producers().contains(header.producer_id);
                if let Some(first) = (!is_known).then(missing).flatten() {
                    return rejected(gap(first.base_sequence));
                }
                // After a failover, an unknown producer that starts above sequence 0 may have an earlier batch that only the old
                // leader saw. It is made to retry once, because clients resend their oldest batch first.
                let may_have_failed_over = || state.replica().is_replicated() && leader_epoch > 0;
                if !is_known && may_have_failed_over() && state.rejected_batches().needs_retry(&header) {
                    return rejected(AppendError::PrematureSequence { expected: 0, got: header.base_sequence, leader_epoch });
                }
            }
            SequenceCheck::Duplicate { base_offset, last_offset, timestamp } => {
                return Err(Decision::Duplicate(Ack {
                    request_id: append.request_id,
                    base: Offset(base_offset as u64),
                    next: Offset(last_offset as u64 + 1),
                    crc: header.crc,
                    timestamp,
                    durability: state.config().durability,
                    acks: append.acks,
                    leader_epoch: state.epochs().epoch_of(base_offset).unwrap_or(-1),
                    is_duplicate: true,
                }));
            }
            SequenceCheck::OutOfOrderSequence { expected, .. } => return rejected(gap(expected)),
            SequenceCheck::StaleEpoch { current, got } => return rejected(AppendError::StaleProducerEpoch { current, got }),
        }
    }
    Ok(Plan { header, marker, base, leader_epoch })
}

/// Writes the base offset and leader epoch, which the CRC does not cover. If `append_time` is set, also writes it and a new CRC.
#[expect(unsafe_code)]
fn stamp(slice: &SharedSlice, plan: &Plan, append_time: Option<i64>) -> BatchHeader {
    let assigned = stamp_assigned(plan.base.signed(), plan.header.size, plan.leader_epoch);
    // SAFETY: validation has ended, and no reader or write knows of a batch before it has been stamped.
    unsafe { slice.write(assigned.at, &assigned.bytes) };
    if let Some(wall_ms) = append_time {
        let timed = stamp_log_append_time(slice.bytes(), wall_ms);
        // SAFETY: as above.
        unsafe { slice.write(timed.at, &timed.bytes) };
    }
    BatchHeader::parse(slice.bytes()).expect("the batch was validated before it was stamped")
}

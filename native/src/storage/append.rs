//! The append path: validates a batch, detects duplicates, ensures segment space, assigns offsets and appends it to the log.
//!
//! No log state changes until the batch has preallocated space in its segment (DURABILITY.md rules 8 and 14). Once its
//! offset is assigned, the append cannot be undone.

use super::{AppendError, Event, JournalTag, OfflineCause, Store, StoreError, TaskResult};
use crate::io::{prefetch, FileId, IoResult, Op, OpenMode, RawSlice, LARGE_PAGE_SIZE};
use crate::protocol::records::batch::{stamp_assigned, stamp_log_append_time, validate, BatchHeader, BatchRules, OFFSET_MAX};
use crate::storage::journal::entry::{Entry, EntryKind};
use crate::storage::log::config::LogConfig;
use crate::storage::log::open_files::FileKey;
use crate::storage::log::partition::{
    Ack, AppendOrigin, BatchMemory, HotBatch, LogPosition, Partition, PendingAppend, SpaceState, UnwrittenBatch,
};
use crate::storage::log::producer_state::SequenceCheck;
use crate::storage::log::segment::Segment;
use crate::storage::types::Durability;
use std::collections::VecDeque;

/// Minimum preallocation step. Each step is as large as the segment already is, between this value and `reserve_size_max`.
const RESERVE_MIN: u64 = 64 << 10;
const RESERVATIONS_MAX: usize = 64;

/// How long an append waits for its segment while no file descriptors are available. It is short enough for the error to
/// reach the client.
const FILES_WAIT_MAX_MS: u64 = 5000;

/// Number of ring slots whose partitions are prefetched together. Each takes about 2 KiB, and all must fit in the L1 cache.
const GROUP_MAX: usize = 16;

/// The low bits of a ring slot's flags give the origin of the append.
const FLAG_COORDINATOR: u32 = 1;
const FLAG_FOLLOWER: u32 = 2;

/// Segment preallocations that are queued, and the number in flight.
#[derive(Default)]
pub(super) struct Reservations {
    waiting: VecDeque<(u32, u64, u64)>,
    in_flight: usize,
}

impl Reservations {
    pub fn is_idle(&self) -> bool {
        self.waiting.is_empty() && self.in_flight == 0
    }
}

enum Decision {
    Appended,
    Rejected(AppendError),
    Duplicate(Ack),
    NeedsSpace { roll: Option<u64>, until: u64 },
}

/// A validated batch, with the offset and epoch it will be appended at.
struct Plan {
    header: BatchHeader,
    base: u64,
    leader_epoch: i32,
}

impl Store {
    /// Reads a bounded number of slots from each ring. Returns true if any ring may have more.
    pub(super) fn read_rings(&mut self) -> bool {
        let mut has_more = false;
        for index in 0..self.rings.len() {
            let mut left = self.config.slots_per_tick;
            while left > 0 {
                let count = self.read_group(index, left.min(GROUP_MAX));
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
    fn read_group(&mut self, index: usize, count_max: usize) -> usize {
        let mut group = std::mem::take(&mut self.group);
        let (ring, since_ms) = (&mut self.rings[index], self.now.monotonic_ms);
        while group.len() < count_max {
            let Some(slot) = ring.reader.next() else { break };
            let memory = BatchMemory::Ring { ring: index as u32, slot: ring.add(&slot, slot.target) };
            let origin = match slot.flags & 3 {
                FLAG_COORDINATOR => AppendOrigin::Coordinator,
                FLAG_FOLLOWER => AppendOrigin::Follower,
                _ => AppendOrigin::Leader,
            };
            group.push((
                slot.target,
                PendingAppend { request_id: slot.request_id, slice: slot.payload, memory, origin, since_ms },
            ));
        }
        let count = group.len();
        if group.windows(2).any(|pair| pair[0].0 != pair[1].0) {
            self.prefetch_for(&group);
        }
        group.drain(..).for_each(|(partition, append)| self.offer(partition, append));
        self.group = group;
        count
    }

    /// With thousands of partitions, their state does not stay in the CPU caches, and each append takes about ten dependent
    /// cache misses. Prefetching a whole group, one pointer level at a time, overlaps those misses
    /// (docs/decisions/0041-appends-are-prefetched-in-groups.md).
    fn prefetch_for(&self, group: &[(u32, PendingAppend)]) {
        let states = || group.iter().filter_map(|(partition, _)| Some((*partition, self.partition(*partition)?)));
        states().for_each(|(_, state)| prefetch(state));
        states().for_each(|(_, state)| state.prefetch_for_append());
        for (partition, state) in states() {
            if let Some(index) = state.active().and_then(|active| self.indexes.get(&FileKey { partition, base: active.base })) {
                prefetch(index);
            }
        }
    }

    /// Drains all rings, so that a following append cannot overtake batches that are already in them.
    pub fn read_all_rings(&mut self) {
        while self.read_rings() {}
    }

    /// Processes an append, or queues it if the partition is paused or has earlier appends waiting.
    pub(super) fn offer(&mut self, partition: u32, append: PendingAppend) {
        if self.offline.is_some() {
            return self.reject(partition, &append, AppendError::Offline);
        }
        let Some(state) = self.partition_mut(partition) else {
            return self.reject(partition, &append, AppendError::UnknownPartition);
        };
        if state.is_leaving {
            return self.reject(partition, &append, AppendError::UnknownPartition);
        }
        if state.is_paused || !state.waiting.is_empty() {
            state.waiting.push_back(append);
            return;
        }
        self.process_append(partition, append);
    }

    /// Raises the epoch in which this node leads the partition. The epoch never decreases.
    pub fn set_leader_epoch(&mut self, partition: u32, leader_epoch: i32) {
        if let Some(state) = self.partition_mut(partition) {
            state.leader_epoch = state.leader_epoch.max(leader_epoch);
        }
    }

    /// Makes this node the partition's leader in this epoch. The caller must have made that decision durable (rule 15).
    /// Until then, a recovered partition uses the data directory's start count as its epoch.
    ///
    /// # Errors
    /// Fails if the epoch is not above every epoch that may have written to this log.
    pub fn become_leader(&mut self, partition: u32, leader_epoch: i32) -> Result<(), StoreError> {
        if self.offline.is_some() {
            return Err(StoreError::Offline);
        }
        let served = self.partition_mut(partition).filter(|state| !state.is_leaving);
        let state = served.ok_or(StoreError::UnknownPartition)?;
        let used = state.leader_epoch_used();
        if leader_epoch <= used {
            return Err(StoreError::LeaderEpochUsed { used, given: leader_epoch });
        }
        state.leader_epoch = leader_epoch;
        state.has_assigned_epoch = true;
        Ok(())
    }

    /// Applies new topic settings. Durability is not changed here, because that requires a journal entry.
    ///
    /// # Errors
    /// Fails if the partition does not exist.
    pub fn configure(&mut self, partition: u32, config: LogConfig) -> Result<(), StoreError> {
        let served = self.partition_mut(partition).filter(|state| !state.is_leaving);
        let state = served.ok_or(StoreError::UnknownPartition)?;
        state.config = LogConfig { durability: state.config.durability, ..config };
        Ok(())
    }

    /// Retries the waiting appends in arrival order.
    pub(super) fn retry_waiting(&mut self) {
        for _ in 0..self.retry.len() {
            let Some(partition) = self.retry.pop_front() else { break };
            let mut can_continue = true;
            while can_continue {
                let Some(state) = self.partition_mut(partition) else { break };
                if state.is_paused || state.space == SpaceState::Preparing {
                    break;
                }
                let Some(append) = state.waiting.pop_front() else { break };
                can_continue = self.process_append(partition, append);
            }
        }
    }

    /// Processes one append. Returns false if it has to wait, in which case it is at the front of the partition's queue.
    fn process_append(&mut self, partition: u32, append: PendingAppend) -> bool {
        match self.try_append(partition, &append) {
            Decision::Appended => {}
            Decision::Rejected(error) => self.reject(partition, &append, error),
            Decision::Duplicate(ack) => {
                self.unpin(&append.memory);
                self.live(partition).duplicates.push(ack);
                self.ack_duplicates(partition);
            }
            Decision::NeedsSpace { roll, until } => {
                self.live(partition).waiting.push_front(append);
                self.prepare_space(partition, roll, until);
                return false;
            }
        }
        true
    }

    fn try_append(&mut self, handle: u32, append: &PendingAppend) -> Decision {
        let now = self.now;
        let batch_size_max = self.batch_size_max;
        let state = self.live(handle);
        if state.is_quarantined() {
            return Decision::Rejected(AppendError::Damaged);
        }
        let plan = match plan(state, append, batch_size_max, now.monotonic_ms) {
            Ok(plan) => plan,
            Err(decision) => return decision,
        };
        let size = u64::from(plan.header.size);
        let next = plan.base + plan.header.last_offset_delta as u64 + 1;
        let roll = state.must_roll(size, next, now.monotonic_ms).then_some(plan.base);
        let position = if roll.is_some() { 0 } else { state.active().map_or(0, |segment| segment.size) };
        if roll.is_some() || position + size > state.reserved {
            return Decision::NeedsSpace { roll, until: position + size };
        }
        self.append_to_log(handle, append, &plan, next);
        Decision::Appended
    }

    /// Appends the batch to the log. This is the point of no return: its offset and shard sequence are assigned.
    fn append_to_log(&mut self, handle: u32, append: &PendingAppend, plan: &Plan, next: u64) {
        let now = self.now;
        let timed =
            (self.live(handle).config.is_log_append_time && append.origin != AppendOrigin::Follower).then_some(now.wall_ms);
        let stamped = stamp(append.slice, plan, timed);
        let state = self.partitions.live(handle);
        let segment = state.segments.last_mut().expect("a segment must exist after space was prepared");
        let begins_segment = segment.size == 0;
        if begins_segment {
            segment.created_ms = now.monotonic_ms as i64;
        }
        let position = segment.size;
        segment.add_batch(u64::from(stamped.size), stamped.max_timestamp);
        let mut after =
            LogPosition { offset: next, sequence: state.durable.sequence, segment: segment.base, position: segment.size };
        let ack = Ack {
            request_id: append.request_id,
            base: plan.base,
            next,
            crc: stamped.crc,
            timestamp: stamped.max_timestamp,
            durability: state.durability,
            leader_epoch: plan.leader_epoch,
            is_duplicate: false,
        };
        let is_journaled = state.durability == Durability::Fsync;
        if is_journaled {
            let entry = Entry {
                begins_segment,
                leader_epoch: plan.leader_epoch,
                size: stamped.size,
                batch_crc: stamped.crc,
                value: next,
                timestamp: stamped.max_timestamp,
                ownership: state.ownership,
                ..Entry::control(EntryKind::Batch, state.id, state.end, plan.base)
            };
            after.sequence = self.journal.sequence_next();
            let tag = JournalTag::Batch { partition: handle, ack, after, memory: append.memory.clone() };
            self.journal.stage(entry, Some(append.slice), tag);
        }
        let is_assigned = state.epochs.assign(plan.leader_epoch, plan.base as i64).is_ok();
        assert!(is_assigned, "a decreasing leader epoch must have been rejected earlier");
        state.producers.append(&stamped, state.syncable().offset as i64, now.wall_ms);
        state.rejected_first_batches.remove(stamped.producer_id);
        state.end = next;
        state.appended = after;
        state.appended_size += u64::from(stamped.size);
        state.appended_ms = now.monotonic_ms;
        state.unwritten.push_back(UnwrittenBatch {
            slice: append.slice,
            memory: append.memory.clone(),
            segment: after.segment,
            position,
            after,
            ack: (!is_journaled).then_some(ack),
            since_ms: now.monotonic_ms,
            written_prefix: 0,
        });
        if let BatchMemory::Ring { ring, slot } = append.memory {
            let ring_position = self.rings[ring as usize].position_of(slot);
            state.hot.push_back(HotBatch { base: plan.base, next, ring, ring_position, slice: append.slice });
            // Replace the pin held during validation with one for the journal write and one for the segment write.
            let pins = &mut self.rings[ring as usize];
            pins.pin(slot);
            if !is_journaled {
                pins.unpin(slot);
            }
        }
        let key = FileKey { partition: handle, base: after.segment };
        let interval = self.live(handle).config.index_interval;
        self.add_to_index(key, &stamped, position, interval);
        self.counters.appended_batches += 1;
        self.counters.appended_bytes += u64::from(stamped.size);
        self.checkpointer.note_change();
        self.add_unwritten(handle, stamped.size as usize);
        self.reserve_ahead(handle);
    }

    pub(super) fn reject(&mut self, partition: u32, append: &PendingAppend, error: AppendError) {
        self.unpin(&append.memory);
        self.events.push(Event::Rejected { partition, request_id: append.request_id, error });
    }

    pub(super) fn reject_waiting(&mut self, partition: u32, error: &AppendError) {
        let waiting = std::mem::take(&mut self.live(partition).waiting);
        for append in waiting {
            if matches!(error, AppendError::NoSpace | AppendError::OutOfFiles) {
                self.record_rejection(partition, &append);
            }
            self.reject(partition, &append, error.clone());
        }
    }

    /// Records a temporarily rejected batch. The client will resend it, and has already sent later batches.
    fn record_rejection(&mut self, partition: u32, append: &PendingAppend) {
        let now_ms = self.now.monotonic_ms;
        let Ok(header) = BatchHeader::parse(append.slice.bytes()) else { return };
        let state = self.live(partition);
        if append.origin == AppendOrigin::Leader && header.has_producer() && !state.producers.contains(header.producer_id) {
            state.rejected_first_batches.record(&header, now_ms);
        }
    }

    pub(super) fn reject_all_waiting(&mut self) {
        let handles: Vec<u32> = self.handles().collect();
        for handle in handles {
            self.reject_waiting(handle, &AppendError::Offline);
        }
    }

    /// Acknowledges duplicates, but only once their original batch has reached the guarantee that the ack states (rule 14).
    pub(super) fn ack_duplicates(&mut self, partition: u32) {
        let state = self.live(partition);
        if state.duplicates.is_empty() {
            return;
        }
        let durable_offset = state.durable.offset;
        let (due, rest): (Vec<Ack>, Vec<Ack>) = state.duplicates.drain(..).partition(|ack| ack.next <= durable_offset);
        state.duplicates = rest;
        self.events.extend(due.into_iter().map(|ack| Event::Appended { partition, ack }));
    }

    /// Rolls a new segment or preallocates more of the active one. The partition's appends wait until that is done.
    fn prepare_space(&mut self, handle: u32, roll: Option<u64>, until: u64) {
        let now_ms = self.now.monotonic_ms;
        let step_max = self.config.reserve_size_max;
        let state = self.live(handle);
        if state.space == SpaceState::Preparing {
            return;
        }
        if let Some(base) = roll {
            let sealed = state.active().map(|segment| FileKey { partition: handle, base: segment.base });
            if let Some(key) = sealed {
                self.save_index(key);
            }
            let state = self.live(handle);
            state.segments.push(Segment::new(base, now_ms));
            state.reserved = 0;
            self.checkpointer.note_roll();
        }
        let state = self.live(handle);
        let active = *state.active().expect("there must be an active segment after a roll");
        let end = reserve_end(&active, until, step_max, state.config.segment_size_max);
        self.reserve(handle, active.base, end);
    }

    /// Preallocates early, so that the next batch does not have to wait.
    fn reserve_ahead(&mut self, handle: u32) {
        let step_max = self.config.reserve_size_max;
        let state = self.live(handle);
        let active = *state.active().expect("there must be an active segment after an append");
        let left = state.reserved - active.size;
        let is_low = active.size >= RESERVE_MIN && left < active.size.min(step_max) / 4;
        let end = reserve_end(&active, active.size, step_max, state.config.segment_size_max);
        if is_low && state.space == SpaceState::Ready && end > state.reserved {
            self.reserve(handle, active.base, end);
        }
    }

    fn reserve(&mut self, handle: u32, base: u64, end: u64) {
        self.live(handle).space = SpaceState::Preparing;
        self.reservations.waiting.push_back((handle, base, end));
        self.start_reservations();
    }

    /// Starts queued preallocations. Each holds a file open, so only a few run at once. Otherwise ten thousand partitions
    /// starting together would need as many file descriptors.
    pub(super) fn start_reservations(&mut self) {
        if self.is_out_of_files() {
            return;
        }
        while self.reservations.in_flight < RESERVATIONS_MAX {
            let Some((handle, base, end)) = self.reservations.waiting.pop_front() else { return };
            self.reservations.in_flight += 1;
            self.start_reservation(handle, base, end);
        }
    }

    fn start_reservation(&mut self, handle: u32, base: u64, end: u64) {
        let state = self.live(handle);
        let position = state.reserved;
        let path_id = state.id;
        let path = self.paths.log(&path_id, base);
        let key = FileKey { partition: handle, base };
        let open = self.open_files.lease(key);
        let files = self.files.clone();
        self.tasks.spawn(self.io.as_mut(), async move {
            let opened = match open {
                Some(_) => None,
                None => match files.open(&path, OpenMode::Write).await {
                    Ok(file) => Some(file),
                    Err(error) => return TaskResult::SpacePrepared { partition: handle, base, opened: None, result: Err(error) },
                },
            };
            let file = open.or(opened).expect("the file was either already open or just opened");
            let reserved = files.call(Op::Allocate { file, position, size: end - position }).await;
            // `opened` returns the file whether it was leased from the cache or newly opened. The handler tells the two
            // cases apart.
            TaskResult::SpacePrepared { partition: handle, base, opened: Some(file), result: reserved.map(|_| end) }
        });
    }

    pub(super) fn space_prepared(&mut self, handle: u32, base: u64, opened: Option<FileId>, result: IoResult<u64>) {
        self.reservations.in_flight -= 1;
        self.start_reservations();
        let key = FileKey { partition: handle, base };
        if let Some(file) = opened {
            if !self.open_files.is_leased(key) || self.open_files.file(key) != Some(file) {
                self.adopt_file(key, file);
            }
            self.open_files.release(key);
            self.evict_files();
        }
        let Some(state) = self.partition_mut(handle) else { return };
        state.space = SpaceState::Ready;
        // The file's directory entry exists only now, so only a later directory sync makes it durable.
        state.is_directory_dirty |= state.reserved == 0;
        match result {
            Ok(end) => {
                state.reserved = end;
                self.retry.push_back(handle);
            }
            // Reject all queued batches together, so that a producer's batches cannot overtake each other.
            Err(error) if error.is_no_space() => self.reject_waiting(handle, &AppendError::NoSpace),
            Err(error) if error.is_out_of_files() => self.prepare_later(handle),
            Err(error) => self.take_offline(error, OfflineCause::Segment),
        }
    }

    /// Retries a segment that could not be opened for lack of file descriptors, which is usually temporary. All queued
    /// appends keep waiting, and are rejected together after a timeout.
    fn prepare_later(&mut self, handle: u32) {
        self.pause_files();
        let now_ms = self.now.monotonic_ms;
        let oldest = self.live(handle).waiting.front();
        if oldest.is_some_and(|append| now_ms >= append.since_ms + FILES_WAIT_MAX_MS) {
            self.reject_waiting(handle, &AppendError::OutOfFiles);
        }
        self.retry.push_back(handle);
    }
}

fn reserve_end(active: &Segment, until: u64, step_max: u64, segment_size_max: u64) -> u64 {
    let step = active.size.clamp(RESERVE_MIN, step_max);
    // Each preallocation may be a separate extent on disk, and ext4 reads a huge page that spans two extents block by block.
    let unit = if step >= LARGE_PAGE_SIZE as u64 { LARGE_PAGE_SIZE as u64 } else { RESERVE_MIN };
    let wanted = (until.max(active.size) + step).next_multiple_of(RESERVE_MIN) / unit * unit;
    wanted.min(segment_size_max.next_multiple_of(RESERVE_MIN)).max(until.next_multiple_of(4096))
}

/// Validates an append and computes its offset and epoch without changing any state. `Err` carries a rejection or a duplicate.
fn plan(state: &Partition, append: &PendingAppend, batch_size_max: u32, now_ms: u64) -> Result<Plan, Decision> {
    // The store's size limit applies regardless of topic settings and origin, because recovery searches only that far past
    // the journal's end.
    let rules = match append.origin {
        AppendOrigin::Leader => BatchRules::client(state.config.batch_size_max.min(batch_size_max)),
        AppendOrigin::Coordinator => BatchRules::coordinator(state.config.batch_size_max.min(batch_size_max)),
        AppendOrigin::Follower => BatchRules { size_max: batch_size_max, ..BatchRules::replica() },
    };
    let rejected = |error| Err(Decision::Rejected(error));
    let header = match validate(append.slice.bytes(), &rules) {
        Ok(header) => header,
        Err(error) => return rejected(AppendError::Batch(error)),
    };
    let (base, leader_epoch) = if append.origin == AppendOrigin::Follower {
        (header.base_offset as u64, header.leader_epoch)
    } else {
        (state.end, state.leader_epoch)
    };
    if base < state.end {
        return rejected(AppendError::OffsetBelowEnd { end: state.end, got: base });
    }
    if base + header.last_offset_delta as u64 >= OFFSET_MAX as u64 {
        return rejected(AppendError::OffsetOverflow);
    }
    // A negative epoch means unknown. No leader assigns one and the epoch cache cannot hold one, so the minimum is 0.
    let latest = state.epochs.latest().map_or(0, |start| start.leader_epoch);
    if leader_epoch < latest {
        return rejected(AppendError::LeaderEpochRegression { latest, got: leader_epoch });
    }
    if append.origin != AppendOrigin::Follower && leader_epoch < state.leader_epoch_min {
        return rejected(AppendError::LeaderEpochUsed { needed: state.leader_epoch_min, got: leader_epoch });
    }
    if append.origin != AppendOrigin::Follower && header.has_producer() {
        match state.producers.check(&header) {
            SequenceCheck::Accept => {
                let is_known = state.producers.contains(header.producer_id);
                let missing = if is_known { None } else { state.rejected_first_batches.missing_before(&header, now_ms) };
                if let Some(expected) = missing {
                    return rejected(AppendError::OutOfOrderSequence { expected, got: header.base_sequence });
                }
            }
            SequenceCheck::Duplicate { base_offset, last_offset, timestamp } => {
                return Err(Decision::Duplicate(Ack {
                    request_id: append.request_id,
                    base: base_offset as u64,
                    next: last_offset as u64 + 1,
                    crc: header.crc,
                    timestamp,
                    durability: state.durability,
                    leader_epoch: state.epochs.epoch_of(base_offset).unwrap_or(-1),
                    is_duplicate: true,
                }));
            }
            SequenceCheck::OutOfOrderSequence { expected, got } => {
                return rejected(AppendError::OutOfOrderSequence { expected, got })
            }
            SequenceCheck::StaleEpoch { current, got } => return rejected(AppendError::StaleProducerEpoch { current, got }),
        }
    }
    Ok(Plan { header, base, leader_epoch })
}

/// Writes the base offset and leader epoch, which the CRC does not cover. If `append_time` is set, also writes it and a new CRC.
fn stamp(slice: RawSlice, plan: &Plan, append_time: Option<i64>) -> BatchHeader {
    let assigned = stamp_assigned(plan.base as i64, plan.header.size, plan.leader_epoch);
    slice.write(assigned.at, &assigned.bytes);
    if let Some(wall_ms) = append_time {
        let timed = stamp_log_append_time(slice.bytes(), wall_ms);
        slice.write(timed.at, &timed.bytes);
    }
    BatchHeader::parse(slice.bytes()).expect("the batch was validated before it was stamped")
}

//! Write-back: copies appended batches from memory to their segment files (docs/internals/storage.md).
//!
//! The journal makes a batch durable, so its segment write can wait for more batches. A partition that receives 100 batches of
//! 1 KiB a second then needs one write a second, not 100. The price is memory, because a batch pins its ring slot until it is
//! written. So a partition's write is *due* as soon as one of these holds:
//!
//! - It has `write_size` bytes unwritten (1 MiB), or its oldest batch has waited for `write_age_max_ms` (1 s).
//! - The shard has too many unwritten bytes, or they hold up half of a ring's window.
//! - A checkpoint needs the batches in their segment.
//! - The write is *awaited*: a reader, a partition operation or the acknowledgement of a `buffered` batch is waiting for it.
//!
//! Awaited writes go to the page cache, and have their own limit on writes in flight. Otherwise they would queue behind the
//! background writes, which are large and slow. Write-back does not make data durable; checkpointer.rs syncs it.
//!
//! A *ring* is the shared circular buffer in which batches arrive, and its *window* is the part that may wait for the disk.
//!
//! A *standing backlog* means that the drive's bandwidth is the limit (backlog.rs). Most batches are then *appended directly*:
//! written to their segment and synced, in place of being written to the journal. A batch that write-back took first would have
//! to go through the journal too, and be written twice. So size alone then makes no write due, and a background write stops
//! before the batches that still wait for the journal.

pub mod direct_append;
mod gather;

use super::checkpointer::Checkpointer;
use super::environment::Environment;
use super::partitions::Partitions;
use super::read::ReadPath;
use super::rings::{Rings, ShardRing};
use super::segments::SegmentCache;
use super::{IGNORED, JournalTag, KIND_SHIFT, SEGMENT_WRITE, Waiter, roles};
use crate::io::{BLOCK_SIZE, FileId, IoError, IoResult, Op, Token};
use crate::storage::journal::writer::Journal;
use crate::storage::log::open_files::FileKey;
use crate::storage::log::partition::{BatchMemory, Partition, UnwrittenBatch};
use crate::storage::log::verified::{BatchStart, VerifiedRangeBuilder};
use crate::storage::types::{Durability, Offset};
use direct_append::may_append_directly;
use gather::{GatheredWrite, WriteLimits, gather};
use std::collections::{HashMap, VecDeque};

pub struct SegmentWrite {
    pub partition: u32,
    pub key: FileKey,
    pub file: FileId,
    pub gathered: GatheredWrite,
    pub is_awaited: bool,
    /// Its whole blocks bypass the page cache.
    pub is_direct: bool,
}

/// Queues of partitions whose next write may start. `WriteQueue::is_due` is authoritative: a partition already written
/// through the other queue is skipped.
#[derive(Default)]
struct DueQueues {
    awaited: VecDeque<u32>,
    background: VecDeque<u32>,
}

impl DueQueues {
    fn queue(&mut self, is_awaited: bool) -> &mut VecDeque<u32> {
        if is_awaited { &mut self.awaited } else { &mut self.background }
    }
}

/// The other parts of the store that write-back uses.
pub struct Context<'a> {
    pub env: &'a mut Environment,
    pub partitions: &'a mut Partitions,
    pub rings: &'a mut Rings,
    pub segments: &'a mut SegmentCache,
    pub reads: &'a mut ReadPath,
    pub journal: &'a Journal<JournalTag>,
    pub checkpointer: &'a Checkpointer,
}

#[derive(Default)]
pub struct Writeback {
    /// Partitions with unwritten batches, oldest first, without duplicates.
    by_age: VecDeque<u32>,
    /// Partitions whose unwritten batches are due to be written now.
    due: DueQueues,
    /// Segment writes in flight.
    writes: HashMap<Token, SegmentWrite>,
    write_next: u64,
    /// The sum of every partition's `WriteQueue::size`.
    unwritten_size: usize,
}

impl Writeback {
    /// Whether every appended batch has been written to its segment.
    pub fn is_idle(&self) -> bool {
        self.unwritten_size == 0
    }

    /// The time at which the oldest unwritten batch becomes due.
    pub fn deadline_ms(&self, env: &Environment, partitions: &Partitions) -> Option<u64> {
        let oldest = partitions.get(*self.by_age.front()?)?.unwritten().front()?;
        Some(oldest.since_ms + env.config.write_age_max_ms)
    }

    pub fn add_unwritten(&mut self, env: &Environment, partitions: &mut Partitions, handle: u32, size: usize) {
        self.unwritten_size += size;
        let state = partitions.live(handle);
        let is_due = state.config().durability == Durability::Buffered || has_full_write(env, state);
        if state.log_mut().write_queue().start_aging() {
            self.by_age.push_back(handle);
        }
        if is_due {
            self.make_due(partitions, handle);
        }
    }

    /// Schedules the partition again if its last write was left out because its batches were waiting for the journal.
    pub fn on_journaled(&mut self, partitions: &mut Partitions, handle: u32) {
        let unwritten = partitions.live(handle).log_mut().write_queue();
        if !unwritten.is_empty() && !unwritten.is_scheduled() && unwritten.start_aging() {
            self.by_age.push_back(handle);
        }
    }

    pub fn make_due(&mut self, partitions: &mut Partitions, handle: u32) {
        let is_awaited = is_write_awaited(partitions, handle);
        if partitions.live(handle).log_mut().write_queue().make_due() {
            self.due.queue(is_awaited).push_back(handle);
        }
    }

    /// Requeues a partly written partition at the front, because a ring or a checkpoint may be waiting for the rest.
    fn make_due_first(&mut self, partitions: &mut Partitions, handle: u32) {
        self.make_due(partitions, handle);
        if self.due.background.back() == Some(&handle) {
            self.due.background.rotate_right(1);
        }
    }

    /// Makes the partition's write due and marks it as awaited.
    pub fn expedite(&mut self, partitions: &mut Partitions, handle: u32) {
        self.make_due(partitions, handle);
        if partitions.live(handle).unwritten().is_due() && !self.due.awaited.contains(&handle) {
            self.due.awaited.push_back(handle);
        }
    }

    /// Makes all unwritten batches due immediately.
    pub fn flush_all(&mut self, partitions: &mut Partitions) {
        for handle in partitions.handles().collect::<Vec<u32>>() {
            self.make_due(partitions, handle);
        }
    }

    pub fn write_segments(&mut self, cx: &mut Context<'_>) {
        self.make_old_ones_due(cx);
        if cx.segments.is_out_of_files(cx.env) {
            return;
        }
        self.start_writes(cx, true);
        self.start_writes(cx, false);
    }

    fn start_writes(&mut self, cx: &mut Context<'_>, is_awaited: bool) {
        let has_journal = cx.journal.failed().is_none();
        for _ in 0..self.due.queue(is_awaited).len() {
            if !self.can_start_write(cx.env, is_awaited) {
                return;
            }
            let Some(handle) = self.due.queue(is_awaited).pop_front() else { return };
            let Some(state) = cx.partitions.get_mut(handle) else { continue };
            let Some(segment) = state.log_mut().write_queue().begin_write(has_journal) else { continue };
            let key = FileKey::appended(handle, segment);
            if let Some(file) = cx.segments.lease_or_open(cx.env, cx.partitions, key, Waiter::Write(handle)) {
                self.submit_write(cx, handle, key, file);
            }
        }
    }

    /// Background writes are also limited in bytes, to a quarter of `writes_max` full writes: 4 MiB by default. Journal writes
    /// queue behind those bytes on the drive, and direct I/O needs an aligned copy of them.
    fn can_start_write(&self, env: &Environment, is_awaited: bool) -> bool {
        let (mut count, mut size) = (0, 0);
        for write in self.writes.values().filter(|write| write.is_awaited == is_awaited) {
            count += 1;
            size += write.gathered.size;
        }
        count < env.config.writes_max && (is_awaited || size < env.config.writes_max * env.config.write_size / 4)
    }

    /// The queue is ordered by oldest batch, so only its front needs checking. Under memory pressure, age is ignored.
    fn make_old_ones_due(&mut self, cx: &mut Context<'_>) {
        let now_ms = cx.env.now.monotonic_ms;
        let mut excess = self.memory_excess(cx);
        while let Some(handle) = self.by_age.front().copied() {
            let age_max = cx.env.config.write_age_max_ms;
            let Some(state) = cx.partitions.get_mut(handle) else {
                self.by_age.pop_front();
                continue;
            };
            let is_old = state.unwritten().front().is_none_or(|batch| now_ms >= batch.since_ms + age_max);
            if !is_old && excess == 0 {
                return;
            }
            state.log_mut().write_queue().stop_aging();
            // A batch holds all of its memory until its last byte is written.
            let written_prefix = state.unwritten().front().map_or(0, |batch| batch.written_prefix);
            excess = excess.saturating_sub(state.unwritten().size() + written_prefix);
            self.by_age.pop_front();
            self.make_due(cx.partitions, handle);
        }
    }

    /// Bytes that should be written out now: the excess over the limit on unwritten data, or over half of a ring's window that is
    /// held up by an unwritten batch. A ring held up only by the journal is ignored, because segment writes would not free
    /// it.
    fn memory_excess(&self, cx: &Context<'_>) -> usize {
        let backlog_size = if cx.env.backlog.is_standing() { cx.journal.unacknowledged_size() } else { 0 };
        let total_excess = self.unwritten_size.saturating_sub(cx.env.config.unwritten_size_max + backlog_size);
        let in_ring = |(index, ring): (u32, &ShardRing)| {
            let excess = ring.pinned_size().saturating_sub(ring.reader.window_size() / 2) as usize;
            if excess > 0 && waits_for_segment(cx.partitions, index, ring) { excess } else { 0 }
        };
        cx.rings.iter().map(in_ring).max().unwrap_or(0).max(total_excess)
    }

    /// Submits the partition's contiguous unwritten data as one write. The file must be open and leased.
    pub fn submit_write(&mut self, cx: &mut Context<'_>, handle: u32, key: FileKey, file: FileId) {
        let size_max = cx.env.config.write_size;
        let is_awaited = is_write_awaited(cx.partitions, handle);
        let is_only_for_memory = !is_awaited && cx.env.offline.is_none() && !cx.checkpointer.is_running();
        let old_ms = cx.env.now.monotonic_ms.checked_sub(cx.env.config.write_age_max_ms);
        // A write that is awaited must not wait for the drive, so it goes to the page cache.
        let split_size_min = if is_awaited { usize::MAX } else { cx.env.config.direct_write_size_min };
        let state = cx.partitions.live(handle);
        let durable_only = cx.journal.failed().is_some() || (!is_awaited && awaits_direct_append(cx.env, state));
        let is_old = state.unwritten().front().is_some_and(|batch| Some(batch.since_ms) <= old_ms);
        let limits = WriteLimits {
            segment: key.base,
            size_max,
            // Only an `fsync` batch may be split over two writes. The journal acknowledges it, whereas the acknowledgement of a
            // `buffered` batch waits for this write.
            may_split_batch: state.config().durability == Durability::Fsync,
            may_leave_rest: is_only_for_memory && !is_old,
            split_size_min,
            offset_max: if durable_only { state.positions().durable().offset } else { Offset::MAX },
        };
        let mut slices = Vec::new();
        let gathered = gather(state.unwritten(), &limits, &mut slices);
        if slices.is_empty() {
            state.log_mut().write_queue().end_write();
            cx.segments.release(key);
            return;
        }
        let token: Token = SEGMENT_WRITE + (self.write_next & ((1 << KIND_SHIFT) - 1));
        self.write_next += 1;
        // A write of `split_size_min` bytes or more uses direct I/O. It may be up to a block shorter by now, because `gather` has
        // split off its partial last block.
        let is_direct = gathered.is_whole_blocks() && gathered.size + BLOCK_SIZE > split_size_min;
        cx.env.counters.count_segment_write(gathered.size as u64, is_direct);
        let position = gathered.position.0;
        self.writes.insert(token, SegmentWrite { partition: handle, key, file, gathered, is_awaited, is_direct });
        let op = match is_direct {
            true => Op::DirectWrite { file, position, slices },
            false => Op::Write { file, position, slices, is_durable: false },
        };
        cx.env.io.submit(token, op);
    }

    /// Handles a completed write. Returns its partition, and the error if it failed.
    pub fn segment_written(&mut self, cx: &mut Context<'_>, token: Token, result: IoResult<u64>) -> (u32, IoResult<()>) {
        let write = self.writes.remove(&token).expect("the segment write must be in flight");
        cx.segments.release(write.key);
        cx.partitions.live(write.partition).log_mut().write_queue().end_write();
        let failure = match result {
            Ok(count) if count == write.gathered.size as u64 => None,
            Ok(_) => Some(IoError::SHORT_WRITE),
            Err(error) => Some(error),
        };
        if let Some(error) = failure {
            return (write.partition, Err(error));
        }
        start_writeback(cx, &write);
        self.finish_segment_write(cx, &write);
        // Evict only now, when it is known that the file has unsynced data.
        cx.segments.evict_files(cx.env, cx.partitions);
        if write.gathered.is_split {
            self.make_due_first(cx.partitions, write.partition);
        }
        (write.partition, Ok(()))
    }

    /// Retries a write whose segment could not be opened. All its batches are still in memory.
    pub fn write_later(&mut self, cx: &mut Context<'_>, handle: u32) {
        cx.partitions.live(handle).log_mut().write_queue().end_write();
        self.make_due(cx.partitions, handle);
        cx.segments.pause_files(cx.env);
    }

    /// Advances the partition past a completed write and releases its batches.
    pub fn finish_segment_write(&mut self, cx: &mut Context<'_>, write: &SegmentWrite) {
        let mut builder = VerifiedRangeBuilder::default();
        for left in (0..write.gathered.batches).rev() {
            let state = cx.partitions.live(write.partition);
            let before = state.positions().written();
            let batch = state.log_mut().on_batch_written();
            assert_eq!(batch.segment, write.key.base, "a write must cover only batches of its own segment");
            let offset = if before.segment == batch.segment { before.offset } else { batch.segment };
            let begin = BatchStart { offset, position: batch.position };
            let end = BatchStart { offset: batch.after.offset, position: batch.after.position };
            // The batch was verified in memory and written unchanged. If any part of it may have bypassed the page cache,
            // including a part written earlier, it is verified again when it is read back from the device.
            if !write.is_direct && batch.written_prefix == 0 {
                builder.add_batch(begin, end, left == 0, |from, to| cx.reads.mark_verified(write.key, from, to));
            }

            if let Some(ack) = batch.ack {
                roles::on_durable(cx.env, state, write.partition, ack);
            }
            self.unwritten_size -= batch.unwritten_size();
            cx.rings.unpin(&batch.memory);
        }
        let partial_size = write.gathered.partial_size;
        if partial_size > 0 {
            cx.partitions.live(write.partition).log_mut().write_queue().on_partly_written(partial_size);
            self.unwritten_size -= partial_size;
        }
    }

    /// Schedules batches that arrived during the write: immediately if they are due for a reason other than age, and
    /// otherwise by age.
    pub fn make_due_again(&mut self, env: &Environment, partitions: &mut Partitions, handle: u32) {
        let is_offline = env.offline.is_some();
        let state = partitions.live(handle);

        if state.unwritten().is_empty() {
            return;
        }
        let is_due = is_offline
            || state.lifecycle().is_paused()
            || state.config().durability == Durability::Buffered
            || has_full_write(env, state)
            || state.unwritten()[0].pins_owned_buffer()
            || state.positions().written().segment != state.unwritten()[0].segment;
        if state.log_mut().write_queue().start_aging() {
            self.by_age.push_back(handle);
        }
        if is_due {
            self.make_due(partitions, handle);
        }
    }

    /// See `Store::check_invariants`.
    pub fn check_invariants(&self, env: &Environment, partitions: &Partitions) {
        let total: usize = partitions.iter().map(|(_, state)| state.unwritten().size()).sum();
        assert_eq!(self.unwritten_size, total, "the total unwritten size differs from the sum over the partitions");
        let queued = || self.by_age.iter().filter_map(|handle| partitions.get(*handle));
        let flagged_count = partitions.iter().filter(|(_, state)| state.unwritten().is_aging()).count();
        let is_consistent = queued().all(|state| state.unwritten().is_aging()) && queued().count() == flagged_count;
        assert!(is_consistent, "the write queue differs from the partitions that are marked as queued");
        for write in self.writes.values() {
            let is_marked = partitions.get(write.partition).is_some_and(|state| state.unwritten().is_writing());
            assert!(is_marked || env.offline.is_some(), "{:?} has a write in flight that its partition does not know", write.key);
        }
        for (_, state) in partitions.iter().filter(|(_, state)| !state.unwritten().is_empty() && env.offline.is_none()) {
            let awaits_journal =
                state.positions().durable().offset < state.end() && state.config().durability == Durability::Fsync;
            assert!(
                state.unwritten().is_scheduled() || awaits_journal,
                "{:?}: no write is scheduled for its batches",
                state.id()
            );
        }
    }
}

/// Whether the partition's next batches will probably be appended directly, together with all that is unwritten.
fn awaits_direct_append(env: &Environment, state: &Partition) -> bool {
    env.backlog.is_standing() && env.offline.is_none() && may_append_directly(state)
}

/// Whether the partition has enough unwritten data for a full-size write. False while a write is in flight, because the
/// unwritten size still includes that write's bytes.
fn has_full_write(env: &Environment, state: &Partition) -> bool {
    state.unwritten().size() >= env.config.write_size && !state.unwritten().is_writing() && !awaits_direct_append(env, state)
}

/// Sends a large write on from the page cache to the drive. Otherwise the next checkpoint would send many seconds of writes at
/// once, ahead of the journal's.
fn start_writeback(cx: &mut Context<'_>, write: &SegmentWrite) {
    let GatheredWrite { position, size, .. } = write.gathered;
    let (from, until) = (position.align_down(BLOCK_SIZE as u64), (position + size as u64).align_down(BLOCK_SIZE as u64));
    if !write.is_direct && size >= cx.env.config.direct_write_size_min {
        cx.env.io.submit(IGNORED, Op::StartWriteback { file: write.file, position: from.0, size: until - from });
    }
}

fn is_write_awaited(partitions: &Partitions, handle: u32) -> bool {
    let is_blocking = |state: &Partition| {
        state.config().durability == Durability::Buffered || state.lifecycle().is_paused() || state.readers().has_parked_requests
    };
    partitions.get(handle).is_some_and(is_blocking)
}

fn waits_for_segment(partitions: &Partitions, index: u32, ring: &ShardRing) -> bool {
    let Some((partition, number)) = ring.oldest_pinned() else { return false };
    // Batches from one ring are in order, but may come after batches from other rings.
    let slot_of = |batch: &UnwrittenBatch| match batch.memory {
        BatchMemory::Ring { ring, slot } if ring == index => Some(slot),
        _ => None,
    };
    partitions.get(partition).and_then(|state| state.unwritten().iter().find_map(slot_of)) == Some(number)
}

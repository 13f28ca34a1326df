//! Write-back to the segment files. Batches are written lazily, in large per-partition writes, from the same memory that the
//! journal wrote (DURABILITY.md rule 22).
//!
//! A partition's write is due when it has enough data for one large write, when its oldest batch reaches the age limit, when
//! its acks wait for the page cache (`buffered`), or when memory is short. Until then its batches accumulate in memory.
//!
//! Writes that an ack, a reader or a partition operation is waiting for have their own in-flight budget. They never queue
//! after background writes, which are large, numerous and slow.

pub mod direct_append;

use super::read::VerifiedRangeBuilder;
use super::rings::ShardRing;
use super::{Event, OfflineCause, Store, KIND_SHIFT, SEGMENT_WRITE};
use crate::io::{FileId, IoError, IoResult, Op, RawSlice, Token, BLOCK_SIZE, IOV_MAX};
use crate::storage::log::open_files::FileKey;
use crate::storage::log::partition::{BatchMemory, Partition, UnwrittenBatch};
use crate::storage::log::verified::BatchStart;
use crate::storage::types::Durability;
use std::collections::VecDeque;

/// Limit on background write bytes in flight, in units of full writes. The I/O layer runs two direct writes at a time, and a
/// write that becomes awaited in the meantime has to wait for all of these.
const BACKGROUND_WRITES_MAX: usize = 4;

/// How long segment file operations pause after running out of file descriptors.
const FILES_PAUSE_MS: u64 = 100;

pub struct SegmentWrite {
    pub partition: u32,
    pub key: FileKey,
    pub gathered: GatheredWrite,
    pub is_awaited: bool,
}

/// Queues of partitions whose next write may start. `is_write_due` is authoritative: a partition already written through the
/// other queue is skipped.
#[derive(Default)]
pub struct DueQueues {
    awaited: VecDeque<u32>,
    background: VecDeque<u32>,
}

impl DueQueues {
    fn queue(&mut self, is_awaited: bool) -> &mut VecDeque<u32> {
        if is_awaited {
            &mut self.awaited
        } else {
            &mut self.background
        }
    }
}

impl Store {
    pub(in crate::storage) fn add_unwritten(&mut self, handle: u32, size: usize) {
        self.unwritten_size += size;
        let write_size = self.config.write_size;
        let state = self.live(handle);
        state.unwritten_size += size;
        let is_due = state.durability == Durability::Buffered || state.unwritten_size >= write_size;
        if !std::mem::replace(&mut state.is_write_queued, true) {
            self.write_queue.push_back(handle);
        }
        if is_due {
            self.make_due(handle);
        }
    }

    pub(in crate::storage) fn make_due(&mut self, handle: u32) {
        let is_awaited = self.is_write_awaited(handle);
        let state = self.live(handle);
        let may_write = !state.unwritten.is_empty() && state.write_error.is_none();
        if may_write && !std::mem::replace(&mut state.is_write_due, true) {
            self.write_due.queue(is_awaited).push_back(handle);
        }
    }

    /// Requeues a partly written partition at the front, because a ring or a checkpoint may be waiting for the rest.
    fn make_due_first(&mut self, handle: u32) {
        self.make_due(handle);
        if self.write_due.background.back() == Some(&handle) {
            self.write_due.background.rotate_right(1);
        }
    }

    /// Makes the partition's write due and marks it as awaited.
    pub(in crate::storage) fn expedite(&mut self, handle: u32) {
        self.make_due(handle);
        if self.live(handle).is_write_due && !self.write_due.awaited.contains(&handle) {
            self.write_due.awaited.push_back(handle);
        }
    }

    fn is_write_awaited(&self, handle: u32) -> bool {
        let is_blocking = |state: &Partition| state.durability == Durability::Buffered || state.is_paused;
        self.partition(handle).is_some_and(is_blocking) || self.parked_reads.contains_key(&handle)
    }

    /// Makes all unwritten batches due immediately.
    pub fn flush_all(&mut self) {
        for handle in self.handles().collect::<Vec<u32>>() {
            self.make_due(handle);
        }
    }

    pub(in crate::storage) fn write_segments(&mut self) {
        self.make_old_ones_due();
        if self.is_out_of_files() {
            return;
        }
        self.start_writes(true);
        self.start_writes(false);
    }

    fn start_writes(&mut self, is_awaited: bool) {
        let has_journal = self.journal.failed().is_none();
        for _ in 0..self.write_due.queue(is_awaited).len() {
            if !self.can_start_write(is_awaited) {
                return;
            }
            let Some(handle) = self.write_due.queue(is_awaited).pop_front() else { return };
            let Some(state) = self.partition_mut(handle) else { continue };
            let is_due = std::mem::replace(&mut state.is_write_due, false);
            // An in-flight write requeues the partition when it completes, and so do direct appends. That also holds while
            // the store is offline, unless the journal itself failed.
            let is_busy = state.write_in_flight
                || state.direct_appends.in_flight > 0
                || (state.direct_appends.unacknowledged > 0 && has_journal);
            if !is_due || is_busy || state.unwritten.is_empty() {
                continue;
            }
            let key = FileKey { partition: handle, base: state.unwritten[0].segment };
            state.write_in_flight = true;
            if let Some((file, _)) = self.lease_or_open(key, super::segments::Waiter::Write(handle)) {
                self.submit_write(handle, key, file);
            }
        }
    }

    fn can_start_write(&self, is_awaited: bool) -> bool {
        let (mut count, mut size) = (0, 0);
        for write in self.writes.values().filter(|write| write.is_awaited == is_awaited) {
            count += 1;
            size += write.gathered.size;
        }
        count < self.config.writes_max && (is_awaited || size < BACKGROUND_WRITES_MAX * self.config.write_size)
    }

    /// The queue is ordered by oldest batch, so only its front needs checking. Under memory pressure, age is ignored.
    fn make_old_ones_due(&mut self) {
        let now_ms = self.now.monotonic_ms;
        let mut excess = self.memory_excess();
        while let Some(handle) = self.write_queue.front().copied() {
            let age_max = self.config.write_age_max_ms;
            let Some(state) = self.partition_mut(handle) else {
                self.write_queue.pop_front();
                continue;
            };
            let is_old = state.unwritten.front().is_none_or(|batch| now_ms >= batch.since_ms + age_max);
            if !is_old && excess == 0 {
                return;
            }
            state.is_write_queued = false;
            excess = excess.saturating_sub(state.unwritten_size);
            self.write_queue.pop_front();
            self.make_due(handle);
        }
    }

    /// Bytes that should be written out now: the excess over the limit on unwritten data, or over half of a ring that is
    /// held up by an unwritten batch. A ring held up only by the journal is ignored, because segment writes would not free
    /// it.
    fn memory_excess(&self) -> usize {
        let total_excess = self.unwritten_size.saturating_sub(self.config.unwritten_size_max);
        let in_ring = |(index, ring): (usize, &ShardRing)| {
            let excess = ring.pinned_size().saturating_sub(ring.reader.capacity() / 2) as usize;
            if excess > 0 && self.waits_for_segment(index as u32, ring) {
                excess
            } else {
                0
            }
        };
        self.rings.iter().enumerate().map(in_ring).max().unwrap_or(0).max(total_excess)
    }

    fn waits_for_segment(&self, index: u32, ring: &ShardRing) -> bool {
        let Some((partition, number)) = ring.oldest_pinned() else { return false };
        // Batches from one ring are in order, but may come after batches from other rings.
        let slot_of = |batch: &UnwrittenBatch| match batch.memory {
            BatchMemory::Ring { ring, slot } if ring == index => Some(slot),
            _ => None,
        };
        self.partition(partition).and_then(|state| state.unwritten.iter().find_map(slot_of)) == Some(number)
    }

    /// Submits the partition's contiguous unwritten data as one write. The file must be open and leased.
    pub(in crate::storage) fn submit_write(&mut self, handle: u32, key: FileKey, file: FileId) {
        let size_max = self.config.write_size;
        let is_awaited = self.is_write_awaited(handle);
        let durable_only = self.journal.failed().is_some();
        let is_only_for_memory = !is_awaited && self.offline.is_none() && !self.checkpointer.is_running();
        let old_ms = self.now.monotonic_ms.checked_sub(self.config.write_age_max_ms);
        // Without direct I/O, splitting off the edge blocks would only add writes.
        let split_size_min =
            if is_awaited || !self.io.supports_direct_append() { usize::MAX } else { self.config.split_size_min };
        let state = self.live(handle);
        let is_old = state.unwritten.front().is_some_and(|batch| Some(batch.since_ms) <= old_ms);
        let limits = WriteLimits {
            segment: key.base,
            size_max,
            // No ack waits for this write, because the journal provides the acknowledgement.
            may_split_batch: state.durability == Durability::Fsync,
            may_leave_rest: is_only_for_memory && !is_old,
            split_size_min,
            offset_max: if durable_only { state.durable.offset } else { u64::MAX },
        };
        let mut slices = Vec::new();
        let gathered = gather(&state.unwritten, &limits, &mut slices);
        if slices.is_empty() {
            state.write_in_flight = false;
            self.open_files.release(key);
            return;
        }
        let token: Token = SEGMENT_WRITE + (self.write_next & ((1 << KIND_SHIFT) - 1));
        self.write_next += 1;
        self.counters.segment_writes += 1;
        self.counters.segment_bytes += gathered.size as u64;
        let position = gathered.position;
        self.writes.insert(token, SegmentWrite { partition: handle, key, gathered, is_awaited });
        self.io.submit(token, Op::BulkWrite { file, position, slices, is_awaited });
    }

    pub(in crate::storage) fn segment_written(&mut self, token: Token, result: IoResult<u64>) {
        let write = self.writes.remove(&token).expect("the segment write must be in flight");
        self.open_files.release(write.key);
        let state = self.live(write.partition);
        state.write_in_flight = false;
        let failure = match result {
            Ok(count) if count == write.gathered.size as u64 => None,
            Ok(_) => Some(IoError::SHORT_WRITE),
            Err(error) => Some(error),
        };
        if let Some(error) = failure {
            return self.write_failed(write.partition, error);
        }
        let stays_cached = self.io.caches_bulk_write(write.gathered.size as u64);
        self.finish_segment_write(&write, stays_cached);
        // Evict only now, when it is known that the file has unsynced data.
        self.evict_files();
        if write.gathered.is_split {
            self.make_due_first(write.partition);
        }
        self.resume_after_write(write.partition);
    }

    pub(in crate::storage) fn resume_after_write(&mut self, handle: u32) {
        self.ack_duplicates(handle);
        self.retry_parked_reads(handle);
        // Do this last, because reads that are still parked make the next write awaited.
        self.make_due_again(handle);
    }

    /// Retries a write whose segment could not be opened. All its batches are still in memory.
    pub(in crate::storage) fn write_later(&mut self, handle: u32) {
        self.live(handle).write_in_flight = false;
        self.make_due(handle);
        self.pause_files();
    }

    pub(in crate::storage) fn pause_files(&mut self) {
        self.files_retry_at_ms = self.now.monotonic_ms + FILES_PAUSE_MS;
    }

    /// Whether file descriptors ran out recently, so that file operations are paused.
    pub(in crate::storage) fn is_out_of_files(&self) -> bool {
        self.now.monotonic_ms < self.files_retry_at_ms
    }

    /// Handles a failed segment write. The unwritten batches remain readable only as long as the ring retains them.
    pub(in crate::storage) fn write_failed(&mut self, handle: u32, error: IoError) {
        let state = self.live(handle);
        state.write_in_flight = false;
        state.write_error = Some(error);
        self.fail_parked_reads(handle, &error.into());
        self.take_offline(error, OfflineCause::Segment);
    }

    /// Advances the partition past a completed write and releases its batches. `stays_cached` is true if the data remains in
    /// the page cache.
    pub(in crate::storage) fn finish_segment_write(&mut self, write: &SegmentWrite, stays_cached: bool) {
        let mut builder = VerifiedRangeBuilder::default();
        // Whether the earlier part of a split batch is still cached. Only full-size writes split batches.
        let is_prefix_cached = self.io.caches_bulk_write(self.config.write_size as u64);
        for left in (0..write.gathered.batches).rev() {
            let state = self.live(write.partition);
            let batch = state.unwritten.pop_front().expect("every written batch must be in the unwritten queue");
            let before = state.written;
            state.written = batch.after;
            let offset = if before.segment == batch.segment { before.offset } else { batch.segment };
            let begin = BatchStart { offset, position: batch.position };
            let end = BatchStart { offset: batch.after.offset, position: batch.after.position };
            // The batch was verified in memory and written unchanged. If any part of it has left the page cache, including a
            // part written earlier, it is verified again when it is read back from the device.
            if stays_cached && (batch.written_prefix == 0 || is_prefix_cached) {
                builder.add_batch(begin, end, left == 0, |from, to| self.verified.mark_verified(write.key, from, to));
            }
            let state = self.live(write.partition);
            let size = batch.slice.size() - batch.written_prefix;
            state.unwritten_size -= size;
            if let Some(ack) = batch.ack {
                state.durable = batch.after;
                self.events.push(Event::Appended { partition: write.partition, ack });
            }
            self.unwritten_size -= size;
            self.unpin(&batch.memory);
        }
        let partial_size = write.gathered.partial_size;
        if partial_size > 0 {
            let state = self.live(write.partition);
            state.unwritten_size -= partial_size;
            state.unwritten.front_mut().expect("a split batch must be in the unwritten queue").written_prefix += partial_size;
            self.unwritten_size -= partial_size;
        }
    }

    /// Schedules batches that arrived during the write: immediately if they are due for a reason other than age, and
    /// otherwise by age.
    fn make_due_again(&mut self, handle: u32) {
        let write_size = self.config.write_size;
        let is_offline = self.offline.is_some();
        let state = self.live(handle);
        if state.unwritten.is_empty() {
            return;
        }
        let is_due = is_offline
            || state.is_paused
            || state.durability == Durability::Buffered
            || state.unwritten_size >= write_size
            || state.unwritten[0].pins_owned_buffer()
            || state.written.segment != state.unwritten[0].segment;
        if !std::mem::replace(&mut state.is_write_queued, true) {
            self.write_queue.push_back(handle);
        }
        if is_due {
            self.make_due(handle);
        }
    }
}

struct WriteLimits {
    segment: u64,
    size_max: usize,
    /// The write may end in the middle of a batch.
    may_split_batch: bool,
    /// The write only serves to free memory, so a trailing partial block may be left for the next write.
    may_leave_rest: bool,
    /// From this size on, a partial edge block is written separately.
    split_size_min: usize,
    /// Only batches that end at or below this offset are written.
    offset_max: u64,
}

/// The extent of one segment write.
#[derive(Debug, PartialEq, Eq)]
pub struct GatheredWrite {
    pub position: u64,
    pub size: usize,
    /// Number of batches that this write completes.
    pub batches: usize,
    /// Bytes that it covers of the following batch.
    pub partial_size: usize,
    /// The write was split, and the remainder is equally urgent.
    pub is_split: bool,
}

/// Plans the next write of the segment's unwritten data. If more data remains or will follow, the write ends on a block
/// boundary, splitting a batch if allowed. Otherwise the next write would start in a page that has been evicted or is under
/// write-back. A large write is either whole blocks, or only the rest of a block in which the previous write had to end, for
/// example for a checkpoint.
fn gather(unwritten: &VecDeque<UnwrittenBatch>, limits: &WriteLimits, slices: &mut Vec<RawSlice>) -> GatheredWrite {
    let position = unwritten.front().map_or(0, |batch| batch.position + batch.written_prefix as u64);
    let mut gathered = GatheredWrite { position, size: 0, batches: 0, partial_size: 0, is_split: false };
    let mut is_more = false;
    for batch in unwritten {
        if batch.segment != limits.segment || batch.after.offset > limits.offset_max {
            break;
        }
        let rest = batch.slice.sub_slice(batch.written_prefix, batch.slice.size() - batch.written_prefix);
        let is_too_much = gathered.size + rest.size() > limits.size_max;
        is_more = gathered.size >= limits.size_max
            || slices.len() == IOV_MAX
            || (is_too_much && gathered.size > 0 && !limits.may_split_batch);
        if is_more {
            break;
        }
        gathered.size += rest.size();
        gathered.batches += 1;
        slices.push(rest);
    }
    if limits.may_split_batch && (is_more || gathered.size > limits.size_max) {
        gathered.end_on_block_boundary(limits.size_max, 1, slices);
    } else if limits.may_split_batch && limits.may_leave_rest && gathered.batches == unwritten.len() {
        // Always complete at least the first batch, because it may be holding up all later slots in its ring.
        gathered.end_on_block_boundary(limits.size_max, slices.first().map_or(1, |slice| slice.size()), slices);
    }
    if limits.may_split_batch && gathered.size >= limits.split_size_min {
        gathered.split_at_edge(slices);
    }
    gathered
}

impl GatheredWrite {
    /// Shortens the write to the end of its first block if it starts unaligned, and otherwise to the end of its last whole
    /// block.
    fn split_at_edge(&mut self, slices: &mut Vec<RawSlice>) {
        let size = self.size;
        self.end_on_block_boundary(if self.position.is_multiple_of(BLOCK_SIZE as u64) { size } else { BLOCK_SIZE }, 1, slices);
        self.is_split = self.size < size;
    }

    /// Shortens the write to end on a block boundary within `size_max`, unless that would leave fewer than `size_min` bytes.
    fn end_on_block_boundary(&mut self, size_max: usize, size_min: usize, slices: &mut Vec<RawSlice>) {
        let end = self.position + self.size.min(size_max) as u64;
        let size = (end - end % BLOCK_SIZE as u64).saturating_sub(self.position) as usize;
        while size >= size_min && self.size > size {
            let last = slices.pop().expect("a non-empty write must have a slice");
            self.size -= last.size();
            // A batch that was already split is not counted in `batches`.
            self.batches -= usize::from(std::mem::take(&mut self.partial_size) == 0);
            if self.size < size {
                self.partial_size = size - self.size;
                self.size = size;
                slices.push(last.sub_slice(0, self.partial_size));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::AlignedBuffer;
    use crate::storage::log::partition::LogPosition;
    use proptest::prelude::*;
    use std::rc::Rc;

    const SIZE_MAX: usize = 4 * BLOCK_SIZE;

    /// Builds unwritten batches starting at `position`, from pairs of size and whether the batch starts a segment.
    fn unwritten_batches(memory: &Rc<AlignedBuffer>, position: u64, batches: &[(usize, bool)]) -> VecDeque<UnwrittenBatch> {
        let mut after = LogPosition { position, ..LogPosition::default() };
        let mut from = 0;
        let mut list = VecDeque::new();
        for &(size, begins_segment) in batches {
            let offset = after.offset;
            if begins_segment {
                after = LogPosition { segment: offset, position: 0, ..after };
            }
            let position = after.position;
            after = LogPosition { offset: offset + 1, position: position + size as u64, ..after };
            list.push_back(UnwrittenBatch {
                slice: memory.io_slice(from, size),
                memory: BatchMemory::Owned(Rc::clone(memory)),
                segment: after.segment,
                position,
                after,
                ack: None,
                since_ms: 0,
                written_prefix: 0,
            });
            from += size;
        }
        list
    }

    /// Updates the queue as if the write had completed.
    fn apply_write(unwritten: &mut VecDeque<UnwrittenBatch>, gathered: &GatheredWrite) {
        unwritten.drain(..gathered.batches);
        if gathered.partial_size > 0 {
            unwritten.front_mut().expect("a split batch must be in the unwritten queue").written_prefix += gathered.partial_size;
        }
    }

    fn limits(segment: u64, may_split_batch: bool) -> WriteLimits {
        WriteLimits {
            segment,
            size_max: SIZE_MAX,
            may_split_batch,
            may_leave_rest: false,
            split_size_min: usize::MAX,
            offset_max: u64::MAX,
        }
    }

    proptest! {
        #[test]
        fn every_byte_is_written_once_in_order_and_partial_writes_end_on_a_block_boundary(
            position in 0u64..10_000,
            batches in prop_oneof![
                prop::collection::vec((1usize..20_000, prop::bool::weighted(0.1)), 1..40),
                prop::collection::vec((1usize..12, prop::bool::weighted(0.0001)), 1..4_000),
            ],
            may_split_batch: bool,
            may_leave_rest: bool,
        ) {
            let memory = Rc::new(AlignedBuffer::new(batches.iter().map(|(size, _)| size).sum()));
            let mut unwritten = unwritten_batches(&memory, position, &batches);
            let mut next = memory.io_slice(0, 0).address();
            while let Some(front) = unwritten.front() {
                let (segment, begin) = (front.segment, front.position + front.written_prefix as u64);
                let mut slices = Vec::new();
                let gathered = gather(&unwritten, &WriteLimits { may_leave_rest, ..limits(segment, may_split_batch) }, &mut slices);
                prop_assert_eq!(gathered.position, begin);
                prop_assert_eq!(gathered.size, slices.iter().map(|slice| slice.size()).sum::<usize>());
                for slice in &slices {
                    prop_assert!(!slice.is_empty());
                    prop_assert_eq!(slice.address(), next);
                    next += slice.size();
                }
                apply_write(&mut unwritten, &gathered);
                let is_more = unwritten.front().is_some_and(|batch| batch.segment == segment);
                if may_split_batch {
                    prop_assert!(gathered.size <= SIZE_MAX);
                    prop_assert!(!is_more || (begin + gathered.size as u64).is_multiple_of(BLOCK_SIZE as u64));
                    let is_only_for_memory = may_leave_rest && gathered.batches > 0;
                    prop_assert!(!is_more || gathered.size > SIZE_MAX - BLOCK_SIZE || gathered.batches > 300 || is_only_for_memory);
                } else {
                    prop_assert_eq!(gathered.partial_size, 0);
                    prop_assert!(gathered.size <= SIZE_MAX || gathered.batches == 1);
                }
            }
            prop_assert_eq!(next, memory.io_slice(0, 0).address() + batches.iter().map(|(size, _)| size).sum::<usize>());
        }
    }

    proptest! {
        #[test]
        fn only_the_edges_of_a_large_write_are_unaligned(position in 0u64..10_000, sizes in prop::collection::vec(20usize..20_000, 1..40)) {
            let total: usize = sizes.iter().sum();
            let memory = Rc::new(AlignedBuffer::new(total));
            let mut unwritten = unwritten_batches(&memory, position, &sizes.iter().map(|size| (*size, false)).collect::<Vec<_>>());
            let limits = WriteLimits { split_size_min: 2 * BLOCK_SIZE, ..limits(0, true) };
            let mut written = 0;
            while !unwritten.is_empty() {
                let mut slices = Vec::new();
                let gathered = gather(&unwritten, &limits, &mut slices);
                prop_assert_eq!(gathered.size, slices.iter().map(|slice| slice.size()).sum::<usize>());
                prop_assert_eq!(gathered.position, position + written as u64);
                let is_whole = (gathered.position | gathered.size as u64).is_multiple_of(BLOCK_SIZE as u64);
                let is_rest = gathered.size < limits.split_size_min && written + gathered.size == total;
                let is_lead_in = written == 0 && gathered.size < BLOCK_SIZE && gathered.is_split;
                prop_assert!(is_whole || is_rest || is_lead_in, "{:?}", gathered);
                written += gathered.size;
                apply_write(&mut unwritten, &gathered);
            }
            prop_assert_eq!(written, total);
        }
    }

    #[test]
    fn after_a_journal_failure_only_durable_batches_are_written() {
        let memory = Rc::new(AlignedBuffer::new(3_000));
        let unwritten = unwritten_batches(&memory, 0, &[(1_000, false), (1_000, false), (1_000, false)]);
        for (offset_max, batches) in [(0, 0), (1, 1), (2, 2), (9, 3)] {
            let mut slices = Vec::new();
            let gathered = gather(&unwritten, &WriteLimits { offset_max, ..limits(0, true) }, &mut slices);
            assert_eq!((gathered.batches, slices.len(), gathered.partial_size), (batches, batches, 0));
        }
    }
}

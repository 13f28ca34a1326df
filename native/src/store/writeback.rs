//! Fills the segments: lazily, gathered per partition into large buffered writes from the memory that the journal
//! wrote too (DURABILITY.md rule 22).
//!
//! A partition is due when it has enough for one large write, when its oldest batch is old, when its acks wait for the
//! page cache (`replicated`), or when memory is short. Until then its batches stay in memory and gather.
//!
//! Writes that somebody waits for, an ack, a reader, an operation on the partition, have room of their own and never wait for the others,
//! which are large, many, and slow at a device.

use super::read::VerifiedSteps;
use super::rings::ShardRing;
use super::{Event, FencedBy, Store, KIND_SHIFT, SEGMENT_WRITE};
use crate::io::{FileId, IoError, IoResult, Op, Piece, Token, BLOCK_SIZE, PIECES_MAX};
use crate::journal::entry::Durability;
use crate::log::open_files::FileKey;
use crate::log::partition::{Memory, Partition, Unwritten};
use crate::log::verified::BatchStart;
use std::collections::VecDeque;

/// Writes that nobody waits for: bytes in flight, in full writes. The Io takes two at a time around the page cache, and whoever comes to be
/// waited for meanwhile has them all before it.
const PATIENT_WRITES_MAX: usize = 4;

/// When too many files are open, segments wait for so long.
const FILES_PAUSE_MS: u64 = 100;

pub(super) struct SegmentWrite {
    pub partition: u32,
    pub key: FileKey,
    pub gathered: Gathered,
    pub is_awaited: bool,
}

/// Partitions whose next write may begin. `is_write_due` is the truth: one that went out by way of the other queue is passed over.
#[derive(Default)]
pub(super) struct Due {
    awaited: VecDeque<u32>,
    patient: VecDeque<u32>,
}

impl Due {
    fn queue(&mut self, is_awaited: bool) -> &mut VecDeque<u32> {
        if is_awaited {
            &mut self.awaited
        } else {
            &mut self.patient
        }
    }
}

impl Store {
    pub(super) fn note_unwritten(&mut self, handle: u32, size: usize) {
        self.unwritten_size += size;
        let write_size = self.config.write_size;
        let state = self.live(handle);
        state.unwritten_size += size;
        let is_due = state.durability == Durability::Replicated || state.unwritten_size >= write_size;
        if !std::mem::replace(&mut state.is_write_queued, true) {
            self.write_queue.push_back(handle);
        }
        if is_due {
            self.make_due(handle);
        }
    }

    pub(super) fn make_due(&mut self, handle: u32) {
        let is_awaited = self.is_write_awaited(handle);
        let state = self.live(handle);
        let may_write = !state.unwritten.is_empty() && state.write_error.is_none();
        if may_write && !std::mem::replace(&mut state.is_write_due, true) {
            self.write_due.queue(is_awaited).push_back(handle);
        }
    }

    /// It has had its turn for a part of what was due: a ring or a checkpoint may wait for the rest.
    fn make_due_first(&mut self, handle: u32) {
        self.make_due(handle);
        if self.write_due.patient.back() == Some(&handle) {
            self.write_due.patient.rotate_right(1);
        }
    }

    /// Due, and somebody waits for it since now.
    pub(super) fn expedite(&mut self, handle: u32) {
        self.make_due(handle);
        if self.live(handle).is_write_due && !self.write_due.awaited.contains(&handle) {
            self.write_due.awaited.push_back(handle);
        }
    }

    fn is_write_awaited(&self, handle: u32) -> bool {
        let is_held = |state: &Partition| state.durability == Durability::Replicated || state.is_held;
        self.partition(handle).is_some_and(is_held) || self.parked_reads.contains_key(&handle)
    }

    /// Everything that is unwritten goes out now.
    pub fn flush_all(&mut self) {
        for handle in self.handles().collect::<Vec<u32>>() {
            self.make_due(handle);
        }
    }

    pub(super) fn write_segments(&mut self) {
        self.make_old_ones_due();
        if self.is_out_of_files() {
            return;
        }
        self.begin_writes(true);
        self.begin_writes(false);
    }

    fn begin_writes(&mut self, is_awaited: bool) {
        let has_journal = self.journal.failed().is_none();
        for _ in 0..self.write_due.queue(is_awaited).len() {
            if !self.has_room_for_write(is_awaited) {
                return;
            }
            let Some(handle) = self.write_due.queue(is_awaited).pop_front() else { return };
            let Some(state) = self.partition_mut(handle) else { continue };
            let is_due = std::mem::replace(&mut state.is_write_due, false);
            // A write in flight puts the partition back here when it completes, and so do the deposits of a commit: behind a fence as well, unless
            // it was the journal that failed.
            let is_busy = state.write_in_flight || state.deposits.at_device > 0 || (state.deposits.unsettled > 0 && has_journal);
            if !is_due || is_busy || state.unwritten.is_empty() {
                continue;
            }
            let key = FileKey { partition: handle, base: state.unwritten[0].segment };
            state.write_in_flight = true;
            if let Some((file, _)) = self.lease_or_open(key, super::files::Waiter::Write(handle)) {
                self.submit_write(handle, key, file);
            }
        }
    }

    fn has_room_for_write(&self, is_awaited: bool) -> bool {
        let (mut count, mut size) = (0, 0);
        for write in self.writes.values().filter(|write| write.is_awaited == is_awaited) {
            count += 1;
            size += write.gathered.size;
        }
        count < self.config.writes_max && (is_awaited || size < PATIENT_WRITES_MAX * self.config.write_size)
    }

    /// The queue is in order of the oldest batch, so its front decides. Under pressure age does not matter.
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

    /// Bytes that should be on their way out but are not: too much unwritten in all, or a ring half full behind a batch that is not in its
    /// segment. Behind one that waits for the journal alone no segment write makes room.
    fn memory_excess(&self) -> usize {
        let in_all = self.unwritten_size.saturating_sub(self.config.unwritten_size_max);
        let in_ring = |(index, ring): (usize, &ShardRing)| {
            let excess = ring.pinned_size().saturating_sub(ring.reader.capacity() / 2) as usize;
            if excess > 0 && self.waits_for_segment(index as u32, ring) {
                excess
            } else {
                0
            }
        };
        self.rings.iter().enumerate().map(in_ring).max().unwrap_or(0).max(in_all)
    }

    fn waits_for_segment(&self, index: u32, ring: &ShardRing) -> bool {
        let Some((partition, number)) = ring.oldest_pinned() else { return false };
        // Those of one ring are in order, and may lie behind those of another.
        let slot_of = |batch: &Unwritten| match batch.memory {
            Memory::Ring { ring, slot } if ring == index => Some(slot),
            _ => None,
        };
        self.partition(partition).and_then(|state| state.unwritten.iter().find_map(slot_of)) == Some(number)
    }

    /// The file is open and leased; what is unwritten and contiguous goes out as one write.
    pub(super) fn submit_write(&mut self, handle: u32, key: FileKey, file: FileId) {
        let size_max = self.config.write_size;
        let is_awaited = self.is_write_awaited(handle);
        let stable_only = self.journal.failed().is_some();
        let is_for_room = !is_awaited && self.fenced.is_none() && !self.checkpointer.is_running();
        let old_ms = self.now.monotonic_ms.checked_sub(self.config.write_age_max_ms);
        // Where nothing goes around the page cache, more writes would only be more.
        let parted_size_min = if is_awaited || !self.io.deposits() { usize::MAX } else { self.config.parted_size_min };
        let state = self.live(handle);
        let is_old = state.unwritten.front().is_some_and(|batch| Some(batch.since_ms) <= old_ms);
        let limits = Limits {
            segment: key.base,
            size_max,
            // Nobody waits for the write: the journal has acknowledged, or will.
            may_cut: state.durability == Durability::Fsync,
            may_leave_rest: is_for_room && !is_old,
            parted_size_min,
            offset_max: if stable_only { state.stable.offset } else { u64::MAX },
        };
        let mut pieces = Vec::new();
        let gathered = gather(&state.unwritten, &limits, &mut pieces);
        if pieces.is_empty() {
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
        self.io.submit(token, Op::Fill { file, position, pieces, is_awaited });
    }

    pub(super) fn segment_written(&mut self, token: Token, result: IoResult<u64>) {
        let write = self.writes.remove(&token).expect("a segment write in flight");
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
        let stays = self.io.keeps_filled(write.gathered.size as u64);
        self.settle_written(&write, stays);
        // Now it is known that the file has something to sync.
        self.evict_files();
        if write.gathered.is_part {
            self.make_due_first(write.partition);
        }
        self.go_on_behind(write.partition);
    }

    pub(super) fn go_on_behind(&mut self, handle: u32) {
        self.answer_duplicates(handle);
        self.retry_parked_reads(handle);
        // Behind them: who still waits has a say in it.
        self.make_due_again(handle);
    }

    /// Its segment could not be opened. All of the batches are still in memory.
    pub(super) fn write_later(&mut self, handle: u32) {
        self.live(handle).write_in_flight = false;
        self.make_due(handle);
        self.pause_files();
    }

    pub(super) fn pause_files(&mut self) {
        self.files_from_ms = self.now.monotonic_ms + FILES_PAUSE_MS;
    }

    /// It was so a moment ago.
    pub(super) fn is_out_of_files(&self) -> bool {
        self.now.monotonic_ms < self.files_from_ms
    }

    /// What is in memory only can be read there as long as the ring keeps it, and not otherwise.
    pub(super) fn write_failed(&mut self, handle: u32, error: IoError) {
        let state = self.live(handle);
        state.write_in_flight = false;
        state.write_error = Some(error);
        self.fail_parked_reads(handle, &error.into());
        self.fence(error, FencedBy::Segment);
    }

    /// `stays`: in the page cache.
    pub(super) fn settle_written(&mut self, write: &SegmentWrite, stays: bool) {
        let mut steps = VerifiedSteps::default();
        // Of a batch that was cut: only full writes are.
        let has_stayed = self.io.keeps_filled(self.config.write_size as u64);
        for left in (0..write.gathered.batches).rev() {
            let state = self.live(write.partition);
            let batch = state.unwritten.pop_front().expect("as many as were written");
            let before = state.written;
            state.written = batch.after;
            let offset = if before.segment == batch.segment { before.offset } else { batch.segment };
            let begin = BatchStart { offset, position: batch.position };
            let end = BatchStart { offset: batch.after.offset, position: batch.after.position };
            // Checked in memory, and written as it was. What has left memory since is checked when the device has given it back; so is a batch
            // whose beginning went with a write before.
            if stays && (batch.sent == 0 || has_stayed) {
                steps.pass(begin, end, left == 0, |from, to| self.verified.note(write.key, from, to));
            }
            let state = self.live(write.partition);
            let size = batch.piece.size() - batch.sent;
            state.unwritten_size -= size;
            if let Some(ack) = batch.ack {
                state.stable = batch.after;
                self.events.push(Event::Appended { partition: write.partition, ack });
            }
            self.unwritten_size -= size;
            self.unpin(&batch.memory);
        }
        let sent = write.gathered.sent;
        if sent > 0 {
            let state = self.live(write.partition);
            state.unwritten_size -= sent;
            state.unwritten.front_mut().expect("it was cut").sent += sent;
            self.unwritten_size -= sent;
        }
    }

    /// What came meanwhile: at once if it is due for a reason other than age, else when it is old.
    fn make_due_again(&mut self, handle: u32) {
        let write_size = self.config.write_size;
        let is_fenced = self.fenced.is_some();
        let state = self.live(handle);
        if state.unwritten.is_empty() {
            return;
        }
        let is_due = is_fenced
            || state.is_held
            || state.durability == Durability::Replicated
            || state.unwritten_size >= write_size
            || state.unwritten[0].keeps_own_memory()
            || state.written.segment != state.unwritten[0].segment;
        if !std::mem::replace(&mut state.is_write_queued, true) {
            self.write_queue.push_back(handle);
        }
        if is_due {
            self.make_due(handle);
        }
    }
}

struct Limits {
    segment: u64,
    size_max: usize,
    /// The write may end within a batch.
    may_cut: bool,
    /// It is written for the memory that its batches take: what of the last one lies behind a block can go with what comes.
    may_leave_rest: bool,
    /// If there is so much, an edge that is no whole block goes by itself.
    parted_size_min: usize,
    /// Of the log behind a batch.
    offset_max: u64,
}

/// One write, as it goes out.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Gathered {
    pub position: u64,
    pub size: usize,
    /// Batches that are whole in their segment behind it.
    pub batches: usize,
    /// Bytes of the batch behind them.
    pub sent: usize,
    /// More was to go with it, and is as urgent.
    pub is_part: bool,
}

/// What is unwritten of the segment. Where there is more than one write takes, or more will come, it ends with a block, within a batch if it may:
/// else the next one would begin in a page that has left memory, or is on its way to the disk. A large one is whole blocks, or the rest of the block in
/// which the one before it had to end, as for a checkpoint.
fn gather(unwritten: &VecDeque<Unwritten>, limits: &Limits, pieces: &mut Vec<Piece>) -> Gathered {
    let position = unwritten.front().map_or(0, |batch| batch.position + batch.sent as u64);
    let mut gathered = Gathered { position, size: 0, batches: 0, sent: 0, is_part: false };
    let mut is_more = false;
    for batch in unwritten {
        if batch.segment != limits.segment || batch.after.offset > limits.offset_max {
            break;
        }
        let rest = batch.piece.cut(batch.sent, batch.piece.size() - batch.sent);
        let is_too_much = gathered.size + rest.size() > limits.size_max;
        is_more = gathered.size >= limits.size_max
            || pieces.len() == PIECES_MAX
            || (is_too_much && gathered.size > 0 && !limits.may_cut);
        if is_more {
            break;
        }
        gathered.size += rest.size();
        gathered.batches += 1;
        pieces.push(rest);
    }
    if limits.may_cut && (is_more || gathered.size > limits.size_max) {
        gathered.end_with_a_block(limits.size_max, 1, pieces);
    } else if limits.may_cut && limits.may_leave_rest && gathered.batches == unwritten.len() {
        // The first one at least leaves memory: it may hold up all behind it in its ring.
        gathered.end_with_a_block(limits.size_max, pieces.first().map_or(1, |piece| piece.size()), pieces);
    }
    if limits.may_cut && gathered.size >= limits.parted_size_min {
        gathered.part(pieces);
    }
    gathered
}

impl Gathered {
    /// To the end of the block within which it begins, or else to that of its last whole one.
    fn part(&mut self, pieces: &mut Vec<Piece>) {
        let size = self.size;
        self.end_with_a_block(if self.position.is_multiple_of(BLOCK_SIZE as u64) { size } else { BLOCK_SIZE }, 1, pieces);
        self.is_part = self.size < size;
    }

    /// Unless that would leave less than the least.
    fn end_with_a_block(&mut self, size_max: usize, size_min: usize, pieces: &mut Vec<Piece>) {
        let end = self.position + self.size.min(size_max) as u64;
        let size = (end - end % BLOCK_SIZE as u64).saturating_sub(self.position) as usize;
        while size >= size_min && self.size > size {
            let last = pieces.pop().expect("what was gathered");
            self.size -= last.size();
            // One that was cut before is not among them.
            self.batches -= usize::from(std::mem::take(&mut self.sent) == 0);
            if self.size < size {
                self.sent = size - self.size;
                self.size = size;
                pieces.push(last.cut(0, self.sent));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::AlignedBuffer;
    use crate::log::partition::Mark;
    use proptest::prelude::*;
    use std::rc::Rc;

    const SIZE_MAX: usize = 4 * BLOCK_SIZE;

    /// Batches of these sizes, each with whether a segment begins with it, from this position on.
    fn listed(memory: &Rc<AlignedBuffer>, position: u64, batches: &[(usize, bool)]) -> VecDeque<Unwritten> {
        let mut after = Mark { position, ..Mark::default() };
        let mut from = 0;
        let mut list = VecDeque::new();
        for &(size, begins_segment) in batches {
            let offset = after.offset;
            if begins_segment {
                after = Mark { segment: offset, position: 0, ..after };
            }
            let position = after.position;
            after = Mark { offset: offset + 1, position: position + size as u64, ..after };
            list.push_back(Unwritten {
                piece: memory.piece(from, size),
                memory: Memory::Owned(Rc::clone(memory)),
                segment: after.segment,
                position,
                after,
                ack: None,
                since_ms: 0,
                sent: 0,
            });
            from += size;
        }
        list
    }

    /// As if it had been written.
    fn settle(unwritten: &mut VecDeque<Unwritten>, gathered: &Gathered) {
        unwritten.drain(..gathered.batches);
        if gathered.sent > 0 {
            unwritten.front_mut().expect("it was cut").sent += gathered.sent;
        }
    }

    fn limits(segment: u64, may_cut: bool) -> Limits {
        Limits { segment, size_max: SIZE_MAX, may_cut, may_leave_rest: false, parted_size_min: usize::MAX, offset_max: u64::MAX }
    }

    proptest! {
        #[test]
        fn every_byte_is_written_once_in_order_and_writes_that_leave_something_end_with_a_block(
            position in 0u64..10_000,
            batches in prop_oneof![
                prop::collection::vec((1usize..20_000, prop::bool::weighted(0.1)), 1..40),
                prop::collection::vec((1usize..12, prop::bool::weighted(0.0001)), 1..4_000),
            ],
            may_cut: bool,
            may_leave_rest: bool,
        ) {
            let memory = Rc::new(AlignedBuffer::new(batches.iter().map(|(size, _)| size).sum()));
            let mut unwritten = listed(&memory, position, &batches);
            let mut next = memory.piece(0, 0).address();
            while let Some(front) = unwritten.front() {
                let (segment, begin) = (front.segment, front.position + front.sent as u64);
                let mut pieces = Vec::new();
                let gathered = gather(&unwritten, &Limits { may_leave_rest, ..limits(segment, may_cut) }, &mut pieces);
                prop_assert_eq!(gathered.position, begin);
                prop_assert_eq!(gathered.size, pieces.iter().map(|piece| piece.size()).sum::<usize>());
                for piece in &pieces {
                    prop_assert!(!piece.is_empty());
                    prop_assert_eq!(piece.address(), next);
                    next += piece.size();
                }
                settle(&mut unwritten, &gathered);
                let is_more = unwritten.front().is_some_and(|batch| batch.segment == segment);
                if may_cut {
                    prop_assert!(gathered.size <= SIZE_MAX);
                    prop_assert!(!is_more || (begin + gathered.size as u64).is_multiple_of(BLOCK_SIZE as u64));
                    let is_for_room = may_leave_rest && gathered.batches > 0;
                    prop_assert!(!is_more || gathered.size > SIZE_MAX - BLOCK_SIZE || gathered.batches > 300 || is_for_room);
                } else {
                    prop_assert_eq!(gathered.sent, 0);
                    prop_assert!(gathered.size <= SIZE_MAX || gathered.batches == 1);
                }
            }
            prop_assert_eq!(next, memory.piece(0, 0).address() + batches.iter().map(|(size, _)| size).sum::<usize>());
        }
    }

    proptest! {
        #[test]
        fn of_much_only_the_edges_are_no_whole_blocks(position in 0u64..10_000, sizes in prop::collection::vec(20usize..20_000, 1..40)) {
            let total: usize = sizes.iter().sum();
            let memory = Rc::new(AlignedBuffer::new(total));
            let mut unwritten = listed(&memory, position, &sizes.iter().map(|size| (*size, false)).collect::<Vec<_>>());
            let limits = Limits { parted_size_min: 2 * BLOCK_SIZE, ..limits(0, true) };
            let mut written = 0;
            while !unwritten.is_empty() {
                let mut pieces = Vec::new();
                let gathered = gather(&unwritten, &limits, &mut pieces);
                prop_assert_eq!(gathered.size, pieces.iter().map(|piece| piece.size()).sum::<usize>());
                prop_assert_eq!(gathered.position, position + written as u64);
                let is_whole = (gathered.position | gathered.size as u64).is_multiple_of(BLOCK_SIZE as u64);
                let is_rest = gathered.size < limits.parted_size_min && written + gathered.size == total;
                let is_lead_in = written == 0 && gathered.size < BLOCK_SIZE && gathered.is_part;
                prop_assert!(is_whole || is_rest || is_lead_in, "{:?}", gathered);
                written += gathered.size;
                settle(&mut unwritten, &gathered);
            }
            prop_assert_eq!(written, total);
        }
    }

    #[test]
    fn behind_a_lost_journal_only_what_is_stable_is_written() {
        let memory = Rc::new(AlignedBuffer::new(3_000));
        let unwritten = listed(&memory, 0, &[(1_000, false), (1_000, false), (1_000, false)]);
        for (offset_max, batches) in [(0, 0), (1, 1), (2, 2), (9, 3)] {
            let mut pieces = Vec::new();
            let gathered = gather(&unwritten, &Limits { offset_max, ..limits(0, true) }, &mut pieces);
            assert_eq!((gathered.batches, pieces.len(), gathered.sent), (batches, batches, 0));
        }
    }
}

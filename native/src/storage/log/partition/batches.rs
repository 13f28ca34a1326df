//! A partition's batches in memory: those that wait to be appended, those that wait for their segment write, and the recent
//! ones that readers take from ring memory.
//!
//! A client's batch arrives in a slot of a *ring*, the shared-memory buffer through which other threads send batches to this
//! shard, and normally stays there. It is a `PendingAppend` until it has an offset, and then an `UnwrittenBatch` until it is in
//! its segment file. From its append until the ring reuses the slot, it is also a `HotBatch`, which readers can take without I/O.
//!
//! "Rule N" refers to the numbered rules in docs/internals/durability.md.

use super::positions::LogPosition;
use crate::io::{AlignedBuffer, IoError, SharedSlice};
use crate::storage::log::latest_offsets::KeyCondition;
use crate::storage::types::{Ack, Acks, FilePosition, Offset, RequestId};
use std::collections::VecDeque;
use std::ops::Deref;
use std::rc::Rc;

/// The number of running tasks of one kind.
#[derive(Default)]
pub(super) struct TaskCount(u32);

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

/// An append request that has not been accepted or rejected yet.
pub struct PendingAppend {
    pub request_id: RequestId,
    pub slice: SharedSlice,
    pub memory: BatchMemory,
    pub origin: AppendOrigin,
    pub acks: Acks,
    pub since_ms: u64,
    /// The thread that received the batch has already decoded all its records, so only the header and the CRC remain to be
    /// checked.
    pub has_valid_records: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AppendOrigin {
    /// This node assigns the offsets and the leader epoch.
    Leader,
    /// Same as `Leader`, if the key of the batch's only record is known to meet the condition.
    Conditional(KeyCondition),
    /// A coordinator on this node. Same as `Leader`, but control batches are allowed.
    Coordinator,
    /// Same as `Coordinator`, for a marker of transaction version 2, which ends only a transaction of an older producer epoch.
    StrictMarker,
    /// The partition's leader in `leader_epoch` sent the batch, to be appended when the log ends at `expected_end`.
    Follower { leader_epoch: i32, expected_end: Offset },
    /// Several batches that keep their offsets and get this leader's epoch, to be appended when the log ends at `expected_end`.
    Import { expected_end: Offset },
}

impl AppendOrigin {
    #[must_use]
    pub fn is_from_client(self) -> bool {
        matches!(self, Self::Leader | Self::Conditional(_))
    }

    /// Whether the batch comes from another log, and so already has its offsets and timestamps.
    #[must_use]
    pub fn is_copy(self) -> bool {
        matches!(self, Self::Follower { .. } | Self::Import { .. })
    }

    #[must_use]
    pub fn keeps_leader_epoch(self) -> bool {
        matches!(self, Self::Follower { .. })
    }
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

    /// Bytes that no completed write has covered.
    #[must_use]
    pub fn unwritten_size(&self) -> usize {
        self.slice.size() - self.written_prefix
    }

    fn follows(&self, before: LogPosition) -> bool {
        let position = if self.segment == before.segment { before.position } else { FilePosition::START };
        self.position == position && self.after.offset > before.offset
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum WriteState {
    #[default]
    Idle,
    /// A segment write is in flight, or waits for its file to be opened.
    Writing,
    /// A segment write has failed. No further write is attempted in this run (rule 9).
    Failed(IoError),
}

/// Dereferences to the batches that are not in their segment yet, in log order and without gaps.
///
/// They are written either by one segment write at a time or by direct appends, never by both at once. A direct append is a
/// segment write that a journal write waits for. Its batches stay here until that journal write is acknowledged.
#[derive(Default)]
pub struct WriteQueue {
    batches: VecDeque<UnwrittenBatch>,
    /// Bytes of the batches that no completed write has covered.
    size: usize,
    state: WriteState,
    direct_appends_in_flight: TaskCount,
    unacknowledged_direct_appends: TaskCount,
    /// Write-back (`storage/writeback`) schedules the segment writes. These say whether the partition is in its queue of those
    /// that wait until their oldest batch is old enough, and in one of its queues of writes that should start now.
    is_aging: bool,
    is_due: bool,
}

impl Deref for WriteQueue {
    type Target = VecDeque<UnwrittenBatch>;

    fn deref(&self) -> &Self::Target {
        &self.batches
    }
}

impl WriteQueue {
    #[must_use]
    pub fn size(&self) -> usize {
        self.size
    }

    #[must_use]
    pub fn is_writing(&self) -> bool {
        self.state == WriteState::Writing
    }

    #[must_use]
    pub fn error(&self) -> Option<IoError> {
        match self.state {
            WriteState::Failed(error) => Some(error),
            WriteState::Idle | WriteState::Writing => None,
        }
    }

    #[must_use]
    pub fn is_aging(&self) -> bool {
        self.is_aging
    }

    #[must_use]
    pub fn is_due(&self) -> bool {
        self.is_due
    }

    /// Whether a write is certain to follow without a further call.
    #[must_use]
    pub fn is_scheduled(&self) -> bool {
        self.is_writing() || !self.unacknowledged_direct_appends.is_zero() || self.is_aging || self.is_due
    }

    pub(super) fn push(&mut self, batch: UnwrittenBatch) {
        debug_assert!(self.back().is_none_or(|last| batch.follows(last.after)), "unwritten batches must be consecutive");
        self.size += batch.slice.size();
        self.batches.push_back(batch);
    }

    /// Removes the oldest batch, which has reached its segment.
    pub(super) fn pop_written(&mut self) -> UnwrittenBatch {
        let batch = self.batches.pop_front().expect("every written batch must be in the unwritten queue");
        self.size -= batch.unwritten_size();
        assert_eq!(self.is_empty(), self.size == 0, "the unwritten size must match the unwritten queue");
        batch
    }

    /// Records that `size` more bytes of the oldest batch have reached its segment.
    pub fn on_partly_written(&mut self, size: usize) {
        let batch = self.batches.front_mut().expect("a split batch must be in the unwritten queue");
        assert!(size < batch.unwritten_size(), "a split batch must have a remainder");
        batch.written_prefix += size;
        self.size -= size;
    }

    /// Takes the acknowledgements that wait for the page cache.
    pub fn take_acks(&mut self) -> impl Iterator<Item = Ack> + '_ {
        self.batches.iter_mut().filter_map(|batch| batch.ack.take())
    }

    /// Returns true if the caller must add the partition to the queue by age, because it is not there yet.
    pub fn start_aging(&mut self) -> bool {
        !std::mem::replace(&mut self.is_aging, true)
    }

    pub fn stop_aging(&mut self) {
        assert!(self.is_aging, "a partition is in the queue by age only once");
        self.is_aging = false;
    }

    /// Returns true if the caller must add the partition to a queue of due writes.
    pub fn make_due(&mut self) -> bool {
        !self.is_empty() && self.error().is_none() && !std::mem::replace(&mut self.is_due, true)
    }

    /// Call this when the partition leaves a queue of due writes. Returns the segment to write to, if a write may begin.
    pub fn begin_write(&mut self, has_journal: bool) -> Option<Offset> {
        // An in-flight write requeues the partition when it completes, and so do direct appends. That also holds while the
        // store is offline, unless the journal itself failed.
        let is_busy = !self.direct_appends_in_flight.is_zero() || (!self.unacknowledged_direct_appends.is_zero() && has_journal);
        if !std::mem::take(&mut self.is_due) || is_busy || self.state != WriteState::Idle {
            return None;
        }
        let segment = self.front()?.segment;
        self.state = WriteState::Writing;
        Some(segment)
    }

    pub fn end_write(&mut self) {
        assert!(self.is_writing(), "no segment write is in flight");
        self.state = WriteState::Idle;
    }

    pub fn fail(&mut self, error: IoError) {
        self.state = WriteState::Failed(error);
    }

    /// The position of the segment's first byte that no write has covered yet, if a direct append may begin there.
    #[must_use]
    pub fn direct_append_start(&self, segment: Offset) -> Option<FilePosition> {
        let first = self.front().filter(|batch| batch.segment == segment && self.state == WriteState::Idle)?;
        self.unacknowledged_direct_appends.is_zero().then_some(first.position + first.written_prefix as u64)
    }

    pub fn begin_direct_append(&mut self) {
        assert!(self.state == WriteState::Idle, "a direct append must not overlap a segment write");
        self.direct_appends_in_flight.begin();
        self.unacknowledged_direct_appends.begin();
    }

    pub fn on_direct_append_done(&mut self) {
        self.direct_appends_in_flight.end();
    }

    pub fn on_direct_append_acknowledged(&mut self) {
        self.unacknowledged_direct_appends.end();
    }

    /// Checks that the batches lead from the written position to the log end.
    pub(super) fn check_invariants(&self, written: LogPosition, end: Offset) {
        let mut before = written;
        for batch in self.iter() {
            assert!(batch.follows(before), "the unwritten batch that ends at {:?} does not follow {before:?}", batch.after);
            before = batch.after;
        }
        assert!(before.offset == end, "written and unwritten batches end at {before:?}, not at the log end {end}");
        let size: usize = self.iter().map(UnwrittenBatch::unwritten_size).sum();
        assert_eq!(self.size, size, "the unwritten size differs from the unwritten queue");
    }
}

/// A whole batch in ring memory. A reader on another thread must first take a lease at `ring_position`, which keeps the ring from
/// reusing the memory (rule 17).
#[derive(Clone, Debug)]
pub struct HotBatch {
    pub base: Offset,
    pub next: Offset,
    pub ring: u32,
    /// Position of the slot in the ring. The batch is available until the ring releases that position for reuse.
    pub ring_position: u64,
    pub slice: SharedSlice,
}

const HOT_COUNT_MIN: usize = 64;

/// Dereferences to the batches that may still be in ring memory, in log order. There can be gaps between them.
#[derive(Default)]
pub struct HotBatches {
    batches: VecDeque<HotBatch>,
    /// The length of `batches` after `evict` last searched all of it. The next search waits until the length has doubled.
    scanned_count: usize,
}

impl Deref for HotBatches {
    type Target = VecDeque<HotBatch>;

    fn deref(&self) -> &Self::Target {
        &self.batches
    }
}

impl HotBatches {
    pub fn push(&mut self, batch: HotBatch) {
        debug_assert!(self.back().is_none_or(|last| last.next <= batch.base), "hot batches must be in log order");
        self.batches.push_back(batch);
    }

    /// Drops the batches that do not lie within these offsets.
    pub fn retain_within(&mut self, from: Offset, until: Offset) {
        self.batches.retain(|hot| from <= hot.base && hot.next <= until);
    }

    /// Drops the hot batches that `ring` held below position `end`, which it has released. Older batches from other rings
    /// are dropped too: those rings may stay idle from now on and would otherwise block the queue forever.
    pub fn evict(&mut self, ring: u32, end: u64) {
        let is_released = |hot: &HotBatch| hot.ring == ring && hot.ring_position < end;
        while self.batches.front().is_some_and(is_released) {
            self.batches.pop_front();
        }
        // Scanning past the entries of other rings on every call would cost more than keeping them.
        if self.batches.len() > HOT_COUNT_MIN.max(2 * self.scanned_count) {
            let last = self.batches.iter().rposition(is_released);
            self.batches.drain(..last.map_or(0, |at| at + 1));
            self.scanned_count = self.len();
        }
    }
}

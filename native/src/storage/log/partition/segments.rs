//! A partition's list of segments, and the disk space that is preallocated for the active one.
//!
//! "Rule N" refers to the numbered rules in docs/internals/durability.md.

use crate::storage::log::segment::Segment;
use crate::storage::types::{FilePosition, Generation, Offset};
use std::ops::{Deref, Range};

/// Dereferences to the segments in ascending order. The last one is the active segment. There are none before the first append.
#[derive(Default)]
pub struct Segments {
    list: Vec<Segment>,
    /// The active segment is preallocated up to this position. Every batch is appended below it (rule 8).
    reserved: FilePosition,
    /// A task is opening the active segment's file or preallocating blocks.
    is_reserving: bool,
    /// Total bytes appended in this run.
    appended_size: u64,
    /// Monotonic time of the last append. Before the first append, the time at which the shard took on the partition.
    appended_ms: u64,
}

impl Deref for Segments {
    type Target = [Segment];

    fn deref(&self) -> &[Segment] {
        &self.list
    }
}

impl Segments {
    /// The segments that recovery found. Their creation times are relative to the call of `start_clock`.
    #[must_use]
    pub fn new(list: Vec<Segment>, reserved: FilePosition) -> Self {
        Self { list, reserved, ..Self::default() }
    }

    /// Call this once, when the shard takes on the partition.
    pub fn start_clock(&mut self, now_ms: u64) {
        self.list.iter_mut().for_each(|segment| segment.created_ms += now_ms as i64);
        self.appended_ms = now_ms;
    }

    pub fn restart_ages(&mut self, now_ms: u64) {
        self.list.iter_mut().for_each(|segment| segment.created_ms = now_ms as i64);
    }

    /// Total size of all segments, including bytes not yet written to their files.
    #[must_use]
    pub fn size(&self) -> u64 {
        self.iter().map(|segment| segment.size).sum()
    }

    #[must_use]
    pub fn appended_size(&self) -> u64 {
        self.appended_size
    }

    /// The time since the last append.
    #[must_use]
    pub fn idle_ms(&self, now_ms: u64) -> u64 {
        now_ms.saturating_sub(self.appended_ms)
    }

    /// The index of the segment that contains `offset`, or the gap that `offset` falls into.
    #[must_use]
    pub fn index_of(&self, offset: Offset) -> Option<usize> {
        (!self.is_empty()).then(|| self.partition_point(|segment| segment.base <= offset).saturating_sub(1))
    }

    #[must_use]
    pub fn reserved(&self) -> FilePosition {
        self.reserved
    }

    #[must_use]
    pub fn is_reserving(&self) -> bool {
        self.is_reserving
    }

    pub fn begin_reserving(&mut self) {
        assert!(!self.is_reserving && !self.is_empty(), "only the active segment is preallocated, by one task at a time");
        self.is_reserving = true;
    }

    /// `end` is the position up to which the segment is now preallocated, or `None` if the task failed.
    pub fn end_reserving(&mut self, end: Option<FilePosition>) {
        assert!(self.is_reserving, "no preallocation is running");
        self.is_reserving = false;
        self.reserved = end.unwrap_or(self.reserved);
    }

    /// Starts a new active segment.
    pub fn roll(&mut self, base: Offset, now_ms: u64) {
        assert!(!self.is_reserving, "a segment cannot be closed while it is being preallocated");
        // A follower may have rolled for a batch after a gap, which it then could not store.
        while self.list.pop_if(|active| active.size == 0 && active.base >= base).is_some() {}
        debug_assert!(self.last().is_none_or(|closed| closed.base < base), "segments must ascend");
        self.list.push(Segment::new(base, now_ms));
        self.reserved = FilePosition::START;
    }

    /// Adds a batch to the active segment. Returns the segment's base offset and the batch's position in it.
    pub fn append(&mut self, size: u64, max_timestamp: i64, now_ms: u64) -> (Offset, FilePosition) {
        let active = self.list.last_mut().expect("a segment must exist after space was prepared");
        let position = active.end();
        assert!(active.generation == Generation::APPENDED, "a segment that the cleaner wrote is never appended to");
        assert!(position + size <= self.reserved, "a batch must lie in preallocated space");
        if active.size == 0 {
            active.created_ms = now_ms as i64;
        }
        active.add_batch(size, max_timestamp);
        self.appended_size += size;
        self.appended_ms = now_ms;
        (active.base, position)
    }

    /// Drops the segments above `base`, and cuts the last remaining one at `end`.
    pub fn truncate(&mut self, base: Offset, end: FilePosition, max_timestamp: i64) {
        assert!(!self.is_reserving, "a segment cannot be cut while it is being preallocated");
        self.list.retain(|segment| segment.base <= base);
        if let Some(active) = self.list.last_mut() {
            active.truncate_to(end, max_timestamp);
        }
        self.reserved = FilePosition::START;
    }

    /// Removes and returns all segments.
    pub fn clear(&mut self) -> Vec<Segment> {
        assert!(!self.is_reserving, "a segment cannot be removed while it is being preallocated");
        self.reserved = FilePosition::START;
        std::mem::take(&mut self.list)
    }

    pub fn remove_oldest(&mut self, count: usize) {
        assert!(count < self.len() || !self.is_reserving, "a segment cannot be removed while it is being preallocated");
        self.list.drain(..count);
    }

    /// Replaces the closed segments whose base offsets lie in `bases` by one that the cleaner wrote, or by none if `size` is
    /// 0. Returns the displaced segments, each with the base offset of the following one.
    pub fn replace(
        &mut self,
        bases: Range<Offset>,
        generation: Generation,
        size: u64,
        max_timestamp: i64,
    ) -> Vec<(Segment, Offset)> {
        let [from, until] = [bases.start, bases.end].map(|offset| self.partition_point(|segment| segment.base < offset));
        assert!(until < self.len(), "the cleaner must not replace the active segment");
        let displaced = self.list[from..=until].windows(2).map(|pair| (pair[0], pair[1].base)).collect();
        let new = Segment { generation, size, max_timestamp, ..self.list[from] };
        self.list.splice(from..until, (size > 0).then_some(new));
        displaced
    }
}

//! Tracks which byte ranges of segment files are known to hold intact batches at the right positions. A range is verified if
//! this run has read and checked it, or has written it from checked memory and it has stayed cached. Data sent with
//! zero-copy, without being read (durability.md rule 18), always lies between two marks.
//!
//! ```text
//!   position   0       64 KiB    130 KiB        900 KiB   1 MiB
//!   mark       ├─────────┼──────────┤              ├─────────┤       joined: verified up to the next mark
//! ```
//! A mark is a boundary between two batches. The number of marks is bounded: the least recently used segments are evicted.

use super::open_files::FileKey;
use crate::storage::types::{FilePosition, Offset};
use std::collections::HashMap;
use std::ops::Range;

/// Target distance between marks, so that a response can end close to the requested size.
pub const MARK_SPACING: u64 = 64 << 10;

/// The file position at which a batch starts, and an offset that leads to it: its base offset, or one in the gap before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchStart {
    pub offset: Offset,
    pub position: FilePosition,
}

/// A range of whole batches, from one batch boundary to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VerifiedRange {
    pub from: BatchStart,
    pub to: BatchStart,
}

impl VerifiedRange {
    #[must_use]
    pub fn size(&self) -> usize {
        (self.to.position - self.from.position) as usize
    }
}

#[derive(Clone, Copy)]
struct Mark {
    at: BatchStart,
    is_joined: bool,
}

#[derive(Default)]
struct Marks {
    /// Sorted by position, and therefore also by offset.
    marks: Vec<Mark>,
    used_at: u64,
    read_ahead_until: FilePosition,
}

pub struct VerifiedRanges {
    segments: HashMap<FileKey, Marks>,
    count: usize,
    capacity: usize,
    clock: u64,
}

impl VerifiedRanges {
    /// `capacity` is the maximum number of marks across all segments.
    #[must_use]
    pub fn new(capacity: usize) -> Self {
        Self { segments: HashMap::new(), count: 0, capacity, clock: 0 }
    }

    /// Records that everything between the two batch boundaries is verified.
    pub fn mark_verified(&mut self, key: FileKey, from: BatchStart, to: BatchStart) {
        if from.position >= to.position {
            return;
        }
        self.clock += 1;
        let segment = self.segments.entry(key).or_default();
        segment.used_at = self.clock;
        let before = segment.marks.len();
        segment.join(from, to);
        self.count = self.count + segment.marks.len() - before;
        self.trim();
    }

    /// The longest verified range that starts exactly at `offset`, ends at a mark not above `limit`, and is at most
    /// `size_max` bytes.
    pub fn find(&mut self, key: FileKey, offset: Offset, limit: Offset, size_max: usize) -> Option<(BatchStart, BatchStart)> {
        self.clock += 1;
        let segment = self.segments.get_mut(&key)?;
        segment.used_at = self.clock;
        let first = segment.marks.binary_search_by_key(&offset, |mark| mark.at.offset).ok()?;
        let begin = segment.marks[first].at;
        let fits = |at: &BatchStart| at.offset <= limit && at.position - begin.position <= size_max as u64;
        let pairs = segment.marks[first..].windows(2);
        let end = pairs.take_while(|pair| pair[0].is_joined).map(|pair| pair[1].at).take_while(fits).last()?;
        Some((begin, end))
    }

    /// The mark at which a read that starts between marks should end, so that the next read starts at a mark.
    #[must_use]
    pub fn end_near(&self, key: FileKey, offset: Offset, limit: Offset, size_max: usize) -> Option<BatchStart> {
        let marks = &self.segments.get(&key)?.marks;
        let after = marks.partition_point(|mark| mark.at.offset <= offset);
        let begin = marks.get(after.checked_sub(1)?)?.at.position;
        let fits = |mark: &&Mark| mark.at.offset <= limit && mark.at.position - begin <= size_max as u64;
        marks[after..].iter().take_while(fits).last().map(|mark| mark.at)
    }

    /// How far the data is verified from the start of `range`: the first mark past the range, or the mark at the first gap.
    #[must_use]
    pub fn verified_end(&self, key: FileKey, range: Range<FilePosition>) -> Option<BatchStart> {
        let marks = &self.segments.get(&key)?.marks;
        let first = marks.partition_point(|mark| mark.at.position <= range.start).checked_sub(1)?;
        let pairs = marks[first..].windows(2).take_while(|pair| pair[0].is_joined && pair[0].at.position < range.end);
        pairs.last().map(|pair| pair[1].at)
    }

    /// Splits a range returned by `find` at each mark.
    #[must_use]
    pub fn sub_ranges(&self, key: FileKey, from: BatchStart, to: BatchStart) -> Vec<VerifiedRange> {
        let marks = self.segments.get(&key).map_or(&[][..], |segment| &segment.marks);
        let first = marks.partition_point(|mark| mark.at.position < from.position);
        let pairs = marks[first..].windows(2).map(|pair| VerifiedRange { from: pair[0].at, to: pair[1].at });
        pairs.take_while(|range| range.to.position <= to.position).collect()
    }

    /// Marks a range as unverified because it left the page cache, so reading it again may return different bytes.
    pub fn invalidate(&mut self, key: FileKey, range: Range<FilePosition>) {
        let Some(Marks { marks, .. }) = self.segments.get_mut(&key).filter(|_| !range.is_empty()) else { return };
        let first = marks.partition_point(|mark| mark.at.position <= range.start).saturating_sub(1);
        marks[first..].iter_mut().take_while(|mark| mark.at.position < range.end).for_each(|mark| mark.is_joined = false);
    }

    /// Records that read-ahead reaches `until`. Returns true if no read-ahead has gone that far before.
    pub fn record_read_ahead(&mut self, key: FileKey, until: FilePosition) -> bool {
        let Some(segment) = self.segments.get_mut(&key) else { return true };
        let is_first = until > segment.read_ahead_until;
        segment.read_ahead_until = segment.read_ahead_until.max(until);
        is_first
    }

    pub fn remove_segment(&mut self, key: FileKey) {
        if let Some(segment) = self.segments.remove(&key) {
            self.count -= segment.marks.len();
        }
    }

    pub fn remove_partition(&mut self, partition: u32) {
        self.segments.retain(|key, _| key.partition != partition);
        self.count = self.segments.values().map(|segment| segment.marks.len()).sum();
    }

    fn trim(&mut self) {
        while self.count > self.capacity {
            let oldest = self.segments.iter().min_by_key(|(_, segment)| segment.used_at).map(|(key, _)| *key);
            self.remove_segment(oldest.expect("a nonzero mark count implies at least one segment"));
        }
    }
}

impl Marks {
    fn join(&mut self, from: BatchStart, to: BatchStart) {
        let first = self.insert(from);
        let last = self.insert(to);
        self.marks[first..last].iter_mut().for_each(|mark| mark.is_joined = true);
        self.thin(first);
    }

    fn insert(&mut self, at: BatchStart) -> usize {
        let index = self.marks.partition_point(|mark| mark.at.position < at.position);
        if self.marks.get(index).is_none_or(|mark| mark.at.position != at.position) {
            // A mark inside a verified range splits it into two verified ranges.
            let is_joined = index > 0 && index < self.marks.len() && self.marks[index - 1].is_joined;
            self.marks.insert(index, Mark { at, is_joined });
        }
        // Sequential readers arrive with the lowest offset of a gap.
        self.marks[index].at.offset = self.marks[index].at.offset.min(at.offset);
        index
    }

    /// Removes a mark that is close to its neighbors, so that many small appends do not each keep one.
    fn thin(&mut self, index: usize) {
        let Some([before, this, after]) = index.checked_sub(1).and_then(|before| self.marks.get(before..before + 3)) else {
            return;
        };
        if before.is_joined && this.is_joined && after.at.position - before.at.position <= MARK_SPACING {
            self.marks.remove(index);
        }
    }
}

/// Merges consecutive batches into ranges that are large enough to get a mark.
#[derive(Default)]
pub struct VerifiedRangeBuilder {
    from: Option<BatchStart>,
}

impl VerifiedRangeBuilder {
    pub fn add_batch(&mut self, begin: BatchStart, end: BatchStart, is_last: bool, emit: impl FnOnce(BatchStart, BatchStart)) {
        let from = *self.from.get_or_insert(begin);
        if is_last || end.position - from.position >= MARK_SPACING {
            emit(from, end);
            self.from = None;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: FileKey = FileKey::appended(1, Offset(0));
    const KIB: u64 = 1 << 10;

    /// The test log has one batch of ten records per KiB.
    fn at(kib: u64) -> BatchStart {
        BatchStart { offset: Offset(kib * 10), position: FilePosition(kib * KIB) }
    }

    fn found(verified: &mut VerifiedRanges, kib: u64, limit: u64, size_kib: u64) -> Option<u64> {
        verified.find(KEY, Offset(kib * 10), Offset(limit * 10), (size_kib * KIB) as usize).map(|(begin, end)| {
            assert_eq!(begin, at(kib));
            end.position.0 / KIB
        })
    }

    #[test]
    fn small_appends_are_merged_and_found_from_mark_to_mark() {
        let mut verified = VerifiedRanges::new(1000);
        (0..1000).for_each(|kib| verified.mark_verified(KEY, at(kib), at(kib + 1)));
        assert!(verified.count < 20, "{}", verified.count);
        assert_eq!(found(&mut verified, 0, 1000, 500), Some(448));
        assert_eq!(found(&mut verified, 448, 1000, 10_000), Some(1000));
        assert_eq!(found(&mut verified, 448, 900, 10_000), Some(896), "nothing at or above the limit");
        assert_eq!(found(&mut verified, 449, 1000, 500), None, "no mark");
        assert_eq!(found(&mut verified, 448, 1000, 10), None, "no mark within the size limit");
        assert_eq!(found(&mut verified, 1000, 2000, 500), None, "nothing is verified after the last mark");
    }

    #[test]
    fn a_gap_ends_the_verified_range_until_it_is_filled() {
        let mut verified = VerifiedRanges::new(1000);
        verified.mark_verified(KEY, at(0), at(100));
        verified.mark_verified(KEY, at(300), at(400));
        assert_eq!(found(&mut verified, 0, 1000, 1000), Some(100));
        verified.mark_verified(KEY, at(50), at(350));
        assert_eq!(found(&mut verified, 0, 1000, 1000), Some(400));
        assert_eq!(found(&mut verified, 50, 1000, 100), Some(100));
        assert_eq!(verified.verified_end(KEY, FilePosition(70 * KIB)..FilePosition(200 * KIB)), Some(at(300)));
        verified.invalidate(KEY, FilePosition(101 * KIB)..FilePosition(300 * KIB));
        assert_eq!(verified.verified_end(KEY, FilePosition(70 * KIB)..FilePosition(200 * KIB)), Some(at(100)));
        assert_eq!(verified.verified_end(KEY, FilePosition(100 * KIB)..FilePosition(400 * KIB)), None);
        assert_eq!(found(&mut verified, 0, 1000, 1000), Some(100));
        assert_eq!(found(&mut verified, 300, 1000, 1000), Some(400));
    }

    #[test]
    fn a_verified_range_can_be_split_at_its_marks() {
        let mut verified = VerifiedRanges::new(1000);
        (0..4).for_each(|at_100| verified.mark_verified(KEY, at(at_100 * 100), at(at_100 * 100 + 100)));
        let (begin, end) = verified.find(KEY, Offset(1000), Offset(5000), 250 << 10).expect("known");
        let sub_ranges = verified.sub_ranges(KEY, begin, end);
        assert_eq!(sub_ranges, [VerifiedRange { from: at(100), to: at(200) }, VerifiedRange { from: at(200), to: at(300) }]);
        assert_eq!(sub_ranges[0].size(), 100 << 10);
        assert_eq!(verified.sub_ranges(FileKey { base: Offset(9), ..KEY }, begin, end), []);
    }

    #[test]
    fn a_read_that_starts_between_marks_ends_at_a_mark() {
        let mut verified = VerifiedRanges::new(1000);
        verified.mark_verified(KEY, at(0), at(100));
        verified.mark_verified(KEY, at(100), at(200));
        assert_eq!(verified.end_near(KEY, Offset(5), Offset(5000), 150 << 10), Some(at(100)));
        assert_eq!(verified.end_near(KEY, Offset(5), Offset(5000), 250 << 10), Some(at(200)));
        assert_eq!(verified.end_near(KEY, Offset(5), Offset(5000), 50 << 10), None);
        assert_eq!(verified.end_near(KEY, Offset(3000), Offset(5000), 50 << 10), None);
    }

    #[test]
    fn marks_are_bounded_and_removed_with_their_segment() {
        let mut verified = VerifiedRanges::new(10);
        for base in 0..100 {
            verified.mark_verified(FileKey { base: Offset(base), ..KEY }, at(0), at(100));
        }
        assert!(verified.count <= 10);
        let known = |verified: &mut VerifiedRanges, base| {
            verified.find(FileKey { base, ..KEY }, Offset(0), Offset(5000), 1 << 20).is_some()
        };
        assert_eq!(
            (known(&mut verified, Offset(0)), known(&mut verified, Offset(99))),
            (false, true),
            "the least recently used segment is evicted first"
        );
        verified.remove_segment(FileKey { base: Offset(99), ..KEY });
        assert!(!known(&mut verified, Offset(99)));
        verified.remove_partition(1);
        assert_eq!(verified.count, 0);
    }
}

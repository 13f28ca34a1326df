//! Finds the last records in a range of one partition that match a filter. It serves a topic's *history*: pages of matching
//! records, from the newest backward. ts/gateway/tables/history.ts chooses the ranges, and merges the records of a topic's
//! partitions into a page.
//!
//! A log can only be read forward, so the whole range is read, and each new match pushes out the oldest once a limit is reached.
//! Say `count_max` is 2, and offsets 10, 14, 17 and 19 match. Then 17 and 19 are *kept*. Only the offset, timestamp and size of
//! 14 are remembered, which tells the caller where the next older match is.
//!
//! A *scan* (`scan.rs`) drives this type. For each `Chunk` of batches that has been read from the log, it calls `start_walk`, and
//! then `step` until the chunk is done. A `Walk` visits the chunk's records. Each step stops when its `budget` of estimated CPU
//! cost is spent, so that a large chunk does not block the thread.

use super::filter::{Candidate, Selection};
use super::hub::Hub;
use super::payload::{RECORD_OVERHEAD_MAX, Selected, SelectedRecords};
use super::scan::{Chunk, Reach};
use super::walk::{BYTES_PER_COST, Input, Step, Walk};
use crate::storage::types::Offset;
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

/// Which offsets to search, and how many records and bytes of matches to keep.
pub struct HistorySpec {
    /// The scan also reads the offsets before this range that share its first batch, down to `log_start`.
    pub range: Range<Offset>,
    pub log_start: Offset,
    pub count_max: usize,
    pub size_max: usize,
}

/// A record that matches.
#[derive(Clone, Copy)]
pub struct Match {
    pub offset: Offset,
    pub timestamp: i64,
    /// An upper bound of its encoded size.
    pub size: usize,
}

pub struct History {
    selection: Arc<Selection>,
    spec: HistorySpec,
    /// The offsets that are still to be read, and the bytes read so far.
    pub(super) reach: Reach,
    /// The last matches so far, in offset order, within the limits of `spec`.
    kept: VecDeque<(Match, Selected)>,
    size: usize,
    /// The newest match that the limits have pushed out of `kept`.
    dropped: Option<Match>,
    /// The timestamps of the first and the last record that were read, whether they match or not.
    timestamps: Option<(i64, i64)>,
}

impl History {
    pub(super) fn new(selection: Arc<Selection>, spec: HistorySpec) -> Self {
        let reach = Reach::new(spec.range.clone());
        Self { selection, spec, reach, kept: VecDeque::new(), size: 0, dropped: None, timestamps: None }
    }

    /// Starts to visit a chunk that was read at `from`. The range is extended down to the start of its first batch, because
    /// otherwise the scan of the preceding range would have to read and decompress that batch again.
    pub(super) fn start_walk(&mut self, from: Offset, chunk: Chunk) -> Walk {
        if from == self.spec.range.start {
            self.spec.range.start = chunk.base.max(self.spec.log_start).min(from);
            self.reach.range.start = self.spec.range.start;
        }
        Walk::new(self.reach.range.start..chunk.next.min(self.reach.range.end))
    }

    /// Visits records until the walk ends or `budget` is spent. The closure returns the cost of each record.
    pub(super) fn step(&mut self, walk: &mut Walk, input: Input, budget: &mut usize, hub: &Hub) -> Step {
        self.reach.step(walk, input, budget, hub, |record| {
            let candidate = Candidate::new(record);
            self.timestamps.get_or_insert((record.timestamp, 0)).1 = record.timestamp;
            if !self.selection.filter.matches(&candidate) {
                return Some(candidate.cost());
            }
            let selected = Selected::of(record);
            // A record that is too large to send gets a size above any limit, so it is never kept.
            let size = if selected.is_too_large() { u32::MAX as usize } else { RECORD_OVERHEAD_MAX + selected.size() };
            self.kept.push_back((Match { offset: record.offset, timestamp: selected.timestamp(), size }, selected));
            self.size += size;
            while self.kept.len() > self.spec.count_max || self.size > self.spec.size_max {
                let (first, _) = self.kept.pop_front().expect("an empty list is within the limits");
                self.size -= first.size;
                self.dropped = Some(first);
            }
            Some(1 + candidate.cost() + record.body.len() / BYTES_PER_COST)
        })
    }

    /// Returns all offsets that have been read, and the bytes read since the last call. A scan pauses after a limited amount of
    /// reading. This call resets that count, so the scan may then continue.
    pub fn take_progress(&mut self) -> (Range<Offset>, usize) {
        let fresh = Reach::new(self.reach.range.clone());
        let Reach { range, scanned_size, .. } = std::mem::replace(&mut self.reach, fresh);
        (self.spec.range.start..range.start, scanned_size)
    }

    /// The timestamps of the first and the last record that were read, or zeros if none was.
    #[must_use]
    pub fn timestamps(&self) -> (i64, i64) {
        self.timestamps.unwrap_or_default()
    }

    /// The last matches in offset order, each with whether its record is kept. All are, except that the list starts with
    /// `dropped` if there is one.
    pub fn matches(&self) -> impl Iterator<Item = (Match, bool)> + '_ {
        self.dropped.map(|found| (found, false)).into_iter().chain(self.kept.iter().map(|(found, _)| (*found, true)))
    }

    /// Removes the last `count` kept records, and encodes them as batches. `count` must not be 0.
    pub fn take_batches(&mut self, count: usize, leader_epoch: i32) -> Vec<Vec<u8>> {
        let (mut records, mut next) = (SelectedRecords::new(usize::MAX), Offset(0));
        for (found, record) in self.kept.drain(self.kept.len() - count..) {
            assert!(records.add(&record), "a record that is too large is never kept");
            next = found.offset + 1;
        }
        records.encode(Offset(0), next, leader_epoch).iter().map(|batch| batch.to_vec()).collect()
    }
}

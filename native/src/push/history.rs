//! Finds the last records of a range that match a filter. ts/gateway/tables/history.ts chooses the ranges, and merges the records
//! of a topic's partitions into a page.

use super::filter::{Candidate, Selection};
use super::hub::Hub;
use super::payload::{RECORD_OVERHEAD_MAX, Selected, SelectedRecords};
use super::scan::{Chunk, Reach};
use super::walk::{BYTES_PER_COST, Input, Step, Walk};
use crate::storage::types::Offset;
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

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
    pub(super) reach: Reach,
    /// The last matches so far, in offset order, within the limits of `spec`.
    kept: VecDeque<(Match, Selected)>,
    size: usize,
    /// The match before the kept ones.
    dropped: Option<Match>,
    /// The timestamps of the first and the last record that were read, whether they match or not.
    timestamps: Option<(i64, i64)>,
}

impl History {
    pub(super) fn new(selection: Arc<Selection>, spec: HistorySpec) -> Self {
        let reach = Reach::new(spec.range.clone());
        Self { selection, spec, reach, kept: VecDeque::new(), size: 0, dropped: None, timestamps: None }
    }

    /// The whole first batch is visited, because a scan of the preceding range would have to read and decompress it again.
    pub(super) fn start_walk(&mut self, from: Offset, chunk: Chunk) -> Walk {
        if from == self.spec.range.start {
            self.spec.range.start = chunk.base.max(self.spec.log_start).min(from);
            self.reach.range.start = self.spec.range.start;
        }
        Walk::new(self.reach.range.start..chunk.next.min(self.reach.range.end))
    }

    pub(super) fn step(&mut self, walk: &mut Walk, input: Input, budget: &mut usize, hub: &Hub) -> Step {
        self.reach.step(walk, input, budget, hub, |record| {
            let candidate = Candidate::new(record);
            self.timestamps.get_or_insert((record.timestamp, 0)).1 = record.timestamp;
            if !self.selection.filter.matches(&candidate) {
                return Some(candidate.cost());
            }
            let selected = Selected::of(record);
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

    /// Returns the offsets that have been read, and the bytes since the last call. The scan may then run again.
    pub fn take_progress(&mut self) -> (Range<Offset>, usize) {
        let fresh = Reach::new(self.reach.range.clone());
        let Reach { range, scanned_size, .. } = std::mem::replace(&mut self.reach, fresh);
        (self.spec.range.start..range.start, scanned_size)
    }

    #[must_use]
    pub fn timestamps(&self) -> (i64, i64) {
        self.timestamps.unwrap_or_default()
    }

    /// The last matches in offset order, each with whether its record was kept. Only the first may not have been.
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

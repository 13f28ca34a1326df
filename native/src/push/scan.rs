//! Filters batches that are no longer in memory. A scan says what to read, and TypeScript reads it from wherever the log is: a
//! drive, another node or tiered storage. TypeScript also decides when each step runs, and charges its time to the client.

use super::filter::{Candidate, Selection};
use super::hub::Hub;
use super::latest_values::LatestValues;
use super::matcher::{Matcher, Progress, Recent, SharedMatcher, ENTRY_VISITS_MAX};
use super::payload::{Payload, Selected, SelectedRecords};
use super::walk::{Input, Step, Walk, BYTES_PER_COST};
use crate::storage::types::Offset;
use std::ops::Range;
use std::rc::Rc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::Arc;

const READ_SIZE: usize = 256 << 10;
const BACKFILL_READ_SIZE: usize = 1 << 20;
/// One catch-up scans about this many bytes and makes at most this many reads, and then lets other subscribers read.
const CATCH_UP_SIZE_MAX: usize = 4 << 20;
const CATCH_UP_READS_MAX: usize = 16;

/// Describes the batches that a read has returned. Those of aborted transactions are empty.
#[derive(Clone, Copy)]
pub struct Chunk {
    pub base: Offset,
    pub next: Offset,
    pub leader_epoch: i32,
    pub size: usize,
    pub has_gaps: bool,
}

#[derive(Debug, PartialEq, Eq)]
pub enum ScanStep {
    /// The caller must read, and then call `on_read`, or give the scan up.
    Read {
        from: Offset,
        size_max: usize,
    },
    Decompress(Range<usize>),
    Paused,
    Done,
    /// A backfill has used up the memory for latest values.
    Full,
    Damaged {
        offset: Offset,
        reason: String,
    },
    TooLarge(Offset),
}

/// Selects the records for a cursor that is behind its matcher.
pub(super) struct CatchUp {
    selection: Arc<Selection>,
    start: Offset,
    next: Offset,
    records: SelectedRecords,
    /// The epoch of the last batch read, unless the records end with latest values.
    leader_epoch: Option<i32>,
    reads_left: usize,
    scanned_size: usize,
}

impl CatchUp {
    pub fn new(selection: Arc<Selection>, start: Offset, size_max: usize) -> Self {
        let records = SelectedRecords::new(size_max);
        Self { selection, start, next: start, records, leader_epoch: None, reads_left: CATCH_UP_READS_MAX, scanned_size: 0 }
    }

    /// Returns false if the log must be read first.
    fn take_latest(&mut self, matcher: &Matcher, budget: &mut usize) -> bool {
        let Selection { filter, is_latest, .. } = &*self.selection;
        let Some(latest) = matcher.latest().filter(|latest| *is_latest && latest.covers(self.next, filter)) else { return false };
        self.next = latest.select(self.next, filter, budget, &mut self.records).unwrap_or(matcher.progress().next);
        self.leader_epoch = None;
        true
    }

    fn plan(&mut self, matcher: &Matcher) -> ScanStep {
        let is_done =
            self.reads_left == 0 || self.next >= matcher.progress().next || self.take_latest(matcher, &mut { ENTRY_VISITS_MAX });
        if is_done {
            return self.records.too_large().map_or(ScanStep::Done, ScanStep::TooLarge);
        }
        self.reads_left -= 1;
        ScanStep::Read { from: self.next, size_max: READ_SIZE }
    }

    fn start_walk(&mut self, matcher: &mut Matcher, chunk: Chunk) -> Walk {
        let base = matcher.latest().map(LatestValues::base).filter(|base| self.selection.is_latest && *base > self.next);
        let until = base.map_or(chunk.next, |base| base.min(chunk.next));
        if self.selection.is_latest && chunk.has_gaps {
            matcher.note_compacted(until);
        }
        self.leader_epoch = Some(chunk.leader_epoch);
        Walk::new(self.next..until)
    }

    /// Leaves out the records that `latest` has a later one for.
    fn step(&mut self, walk: &mut Walk, input: Input, budget: &mut usize, latest: Option<&LatestValues>, hub: &Hub) -> Step {
        let step = walk.step(input, budget, |record| {
            let candidate = Candidate::new(record);
            let is_replaced = |latest: &LatestValues| record.offset < latest.base() && latest.has(record.key);
            if !self.selection.filter.matches(&candidate) {
                return Some(candidate.cost());
            }
            if !latest.is_some_and(is_replaced) && !self.records.add(&Selected::of(record)) {
                self.reads_left = 0;
                return None;
            }
            Some(1 + candidate.cost() + record.body.len() / BYTES_PER_COST)
        });
        let (size, was_over) = (walk.take_decoded_size(), self.scanned_size >= CATCH_UP_SIZE_MAX);
        hub.scanned_size.fetch_add(size, Relaxed);
        (self.next, self.scanned_size) = (walk.next(), self.scanned_size + size);
        if self.scanned_size < CATCH_UP_SIZE_MAX {
            return step;
        }
        self.reads_left = 0;
        // The batch that exceeds the limit is finished, because the next catch-up would have to decompress it again.
        let has_left_batch = walk.is_between_batches() || (was_over && size > 0);
        match step {
            Step::Paused if has_left_batch => Step::Done,
            Step::Decompress(_) => Step::Done,
            step => step,
        }
    }

    /// Selects everything up to the matcher's offset from memory, or returns `None`.
    pub fn close_gap(mut self, matcher: &Matcher, recent: &Recent, budget: &mut usize, hub: &Hub) -> Option<SelectedRecords> {
        let end = matcher.progress().next;
        if !self.take_latest(matcher, budget) {
            let first = recent.batches.partition_point(|(from, _)| *from <= self.next).checked_sub(1)?;
            for (from, batches) in recent.batches.range(first..) {
                let (mut walk, input) = (Walk::new(self.next..end), Input { batches, decompressed: None });
                if *from > self.next || self.reads_left == 0 || self.step(&mut walk, input, budget, None, hub) != Step::Done {
                    return None;
                }
            }
        }
        (self.next == end).then_some(self.records)
    }
}

/// Extends the latest values backwards by one read. Going backwards ends as soon as the memory is full or a wanted key is found,
/// and copies no replaced records. It is also safe against compaction: a tombstone is removed only after the older records of its
/// key, so a record that is read later cannot have lost its tombstone earlier.
pub(super) struct Backfill {
    /// Ends at the base of the latest values.
    range: Range<Offset>,
    evictions_count: u64,
    older: Option<LatestValues>,
    /// The number of offsets for the next backfill to try. It is known once the read has returned.
    next_span: Option<u64>,
}

impl Backfill {
    pub fn new(latest: &LatestValues, from_min: Offset, span: u64) -> Self {
        let from = from_min.max(Offset(latest.base().0.saturating_sub(span)));
        Self { range: from..latest.base(), evictions_count: latest.evictions_count(), older: None, next_span: None }
    }

    fn plan(&mut self, matcher: &mut Matcher, budget: usize) -> ScanStep {
        let Some(latest) = matcher.latest_mut().filter(|latest| latest.evictions_count() == self.evictions_count) else {
            return ScanStep::Full;
        };
        match &mut self.older {
            // Another thread has loaded this part.
            _ if latest.base() != self.range.end => ScanStep::Done,
            None if self.next_span.is_some() || self.range.is_empty() => ScanStep::Done,
            None => ScanStep::Read { from: self.range.start, size_max: BACKFILL_READ_SIZE },
            Some(older) => {
                let is_done = latest.prepend(older, budget);
                self.range.end = latest.base();
                match older.evictions_count() {
                    _ if !is_done => ScanStep::Paused,
                    0 => ScanStep::Done,
                    _ => ScanStep::Full,
                }
            }
        }
    }

    /// Returns `None` if the read has not returned the whole range.
    fn start_walk(&mut self, matcher: &mut Matcher, chunk: Chunk, hub: &Hub) -> Option<Walk> {
        let read_count = chunk.next.0 - self.range.start.0;
        if chunk.next < self.range.end {
            self.next_span = Some((self.range.end.0 - chunk.next.0).min(read_count * 4 / 5));
            return None;
        }
        self.next_span = Some(if chunk.size < BACKFILL_READ_SIZE / 4 { read_count * 2 } else { read_count * 4 / 5 });
        if chunk.has_gaps {
            matcher.note_compacted(self.range.end);
        }
        let from = self.range.start.min(chunk.base);
        self.older = Some(LatestValues::new(Arc::clone(&hub.latest), from));
        Some(Walk::new(from..self.range.end))
    }

    fn step(&mut self, walk: &mut Walk, input: Input, budget: &mut usize, latest: Option<&LatestValues>) -> Step {
        let (Some(older), Some(latest)) = (&mut self.older, latest) else {
            self.older = None;
            return Step::Done;
        };
        walk.step(input, budget, |record| {
            if !latest.has(record.key) {
                older.put(record.key, Selected::of(record));
            }
            Some(1 + record.body.len() / BYTES_PER_COST)
        })
    }
}

pub(super) enum Purpose {
    /// Makes one read for the matcher, which has found no batches in memory.
    Follow {
        has_read: bool,
    },
    Backfill(Backfill),
    CatchUp(CatchUp),
}

pub struct Scan {
    hub: Arc<Hub>,
    matcher: Arc<SharedMatcher>,
    purpose: Purpose,
    walk: Option<Walk>,
    step_cost: usize,
    /// The matcher's state when the scan last decided what to do.
    progress: Progress,
}

impl Scan {
    pub(super) fn new(hub: &Arc<Hub>, matcher: &Arc<SharedMatcher>, purpose: Purpose, step_cost: usize) -> Self {
        let progress = matcher.with(|matcher| matcher.progress());
        Self { hub: Arc::clone(hub), matcher: Arc::clone(matcher), purpose, walk: None, step_cost, progress }
    }

    pub fn on_read(&mut self, chunk: Chunk) {
        self.walk = self.matcher.with(|matcher| match &mut self.purpose {
            Purpose::Follow { has_read } => {
                *has_read = true;
                Some(matcher.start_walk(chunk.next, chunk.leader_epoch, chunk.has_gaps))
            }
            Purpose::Backfill(backfill) => backfill.start_walk(matcher, chunk, &self.hub),
            Purpose::CatchUp(catch_up) => Some(catch_up.start_walk(matcher, chunk)),
        });
    }

    /// A read has found no batches below `end`.
    pub fn on_empty_read(&self, end: Offset) {
        self.matcher.with(|matcher| matcher.note_compacted(end));
    }

    pub fn step(&mut self, input: Input) -> ScanStep {
        let Self { hub, matcher, purpose, walk: Some(walk), step_cost, .. } = self else { return self.plan() };
        let budget = &mut { *step_cost };
        let step = match purpose {
            Purpose::Follow { .. } => matcher.with(|matcher| matcher.follow(walk, input, budget)),
            Purpose::Backfill(backfill) => matcher.with(|matcher| backfill.step(walk, input, budget, matcher.latest())),
            Purpose::CatchUp(catch_up) if catch_up.selection.is_latest => {
                matcher.with(|matcher| catch_up.step(walk, input, budget, matcher.latest(), hub))
            }
            Purpose::CatchUp(catch_up) => catch_up.step(walk, input, budget, None, hub),
        };
        hub.scanned_size.fetch_add(walk.take_decoded_size(), Relaxed);
        hub.limit_latest_values(if let Purpose::Backfill(backfill) = purpose { backfill.older.as_mut() } else { None });
        match step {
            Step::Paused => ScanStep::Paused,
            Step::Decompress(position) => ScanStep::Decompress(position),
            Step::Damaged(reason) => ScanStep::Damaged { offset: walk.next(), reason },
            Step::Done => self.plan(),
        }
    }

    fn plan(&mut self) -> ScanStep {
        self.walk = None;
        self.matcher.with(|matcher| {
            self.progress = matcher.progress();
            match &mut self.purpose {
                Purpose::Follow { has_read: true } => ScanStep::Done,
                Purpose::Follow { .. } => ScanStep::Read { from: self.progress.next, size_max: READ_SIZE },
                Purpose::Backfill(backfill) => backfill.plan(matcher, self.step_cost),
                Purpose::CatchUp(catch_up) => catch_up.plan(matcher),
            }
        })
    }

    /// See `Backfill::next_span`.
    #[must_use]
    pub fn next_span(&self) -> Option<u64> {
        let Purpose::Backfill(backfill) = &self.purpose else { panic!("the scan is not a backfill") };
        backfill.next_span.map(|span| span.max(1))
    }

    /// Encodes what a catch-up has selected so far. Also returns the matcher's state at that point, and the bytes decoded.
    #[must_use]
    pub fn caught_up(&self) -> (Rc<[Rc<Payload>]>, Progress, usize) {
        let Purpose::CatchUp(CatchUp { start, next, records, leader_epoch, scanned_size, .. }) = &self.purpose else {
            panic!("the scan is not a catch-up")
        };
        let leader_epoch = leader_epoch.unwrap_or(self.progress.leader_epoch);
        let payloads = if next > start { records.encode(*start, *next, leader_epoch) } else { Rc::default() };
        (payloads, self.progress, *scanned_size)
    }
}

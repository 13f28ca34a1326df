//! Filters batches that are no longer in memory. A scan says what to read, and TypeScript reads it from the key index, or from
//! wherever the log is: a drive, another node or tiered storage. TypeScript also decides when each step runs, and charges its
//! time to the client.

use super::filter::{Candidate, Selection};
use super::hub::Hub;
use super::matcher::{Matcher, Progress, Recent, SharedMatcher};
use super::payload::{Payload, Selected, SelectedRecords, RECORD_OVERHEAD_MAX};
use super::walk::{Input, KeyHash, Record, Step, Walk, BYTES_PER_COST};
use crate::storage::types::Offset;
use rustc_hash::{FxHashMap, FxHashSet};
use std::ops::Range;
use std::rc::Rc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::Arc;

/// One catch-up scans about this many bytes and makes at most this many reads, and then lets other subscribers read.
const CATCH_UP_SIZE_MAX: usize = 4 << 20;
const CATCH_UP_READS_MAX: usize = 16;
/// A catch-up of latest values may go this many times as far once it has replaced a record, because each one sends the keys
/// again.
const REPLACING_FACTOR: usize = 16;

/// Describes the batches that a read has returned. Those of aborted transactions are empty.
#[derive(Clone, Copy)]
pub struct Chunk {
    pub next: Offset,
    pub leader_epoch: i32,
    pub has_gaps: bool,
}

#[derive(Debug, PartialEq, Eq)]
pub enum ScanStep {
    /// The caller must read at the start of the range, and then call `on_read`, or give the scan up.
    Read(Range<Offset>),
    Decompress(Range<usize>),
    Paused,
    Done,
    Damaged {
        offset: Offset,
        reason: String,
    },
}

/// Below `until`, only the first record of each key in each interval is wanted.
#[derive(Clone, Copy)]
pub struct Sampling {
    pub interval_ms: u32,
    pub until: Offset,
}

/// The records that one catch-up sends.
enum Kept {
    All(SelectedRecords),
    /// The set has the keys and intervals of the records. It ends with the catch-up, so the client has to drop a few more.
    Sampled(SelectedRecords, Sampling, FxHashSet<(KeyHash, i64)>),
    Latest(Latest),
}

impl Kept {
    /// Returns false if the record has to wait for the next catch-up.
    fn add(&mut self, record: &Record) -> bool {
        match self {
            Self::All(records) => records.add(&Selected::of(record)),
            Self::Sampled(records, Sampling { interval_ms, until }, seen) => {
                let interval = record.timestamp.div_euclid((*interval_ms).into());
                (record.offset < *until && !seen.insert((record.key_hash(), interval))) || records.add(&Selected::of(record))
            }
            Self::Latest(latest) => latest.add(record),
        }
    }

    /// Also returns the offset at which the records end, if they do not go as far as the catch-up has read.
    fn finish(self) -> (SelectedRecords, Option<Offset>) {
        match self {
            Self::All(records) | Self::Sampled(records, ..) => (records, None),
            Self::Latest(Latest { by_key, size_max, full_at, .. }) => {
                let mut records = SelectedRecords::new(size_max);
                let end = records.add_all(by_key.into_values()).or(full_at);
                (records, end)
            }
        }
    }
}

#[derive(Default)]
struct Latest {
    by_key: FxHashMap<KeyHash, Selected>,
    size: usize,
    size_max: usize,
    has_replaced: bool,
    /// The keys whose values can never be sent. The catch-up reads on while there are any, because a later record may replace
    /// them.
    too_large: FxHashSet<KeyHash>,
    /// The first record that did not fit.
    full_at: Option<Offset>,
}

impl Latest {
    fn add(&mut self, record: &Record) -> bool {
        let (key, selected) = (record.key_hash(), Selected::of(record));
        let others_size = self.size - self.by_key.get(&key).map_or(0, |replaced| RECORD_OVERHEAD_MAX + replaced.size());
        let size = others_size + RECORD_OVERHEAD_MAX + selected.size();
        let replaces_too_large = self.too_large.remove(&key);
        if replaces_too_large {
            self.by_key.remove(&key);
        }
        if self.full_at.is_some() || (others_size > 0 && size > self.size_max) {
            self.full_at.get_or_insert(record.offset);
            return replaces_too_large || !self.too_large.is_empty();
        }
        self.too_large.extend(selected.is_too_large().then_some(key));
        self.has_replaced |= self.by_key.insert(key, selected).is_some();
        self.size = size;
        true
    }
}

pub struct CaughtUp {
    pub payloads: Rc<[Rc<Payload>]>,
    /// The matcher's state. Its `next` is the offset at which latest values are complete.
    pub progress: Progress,
    pub scanned_size: usize,
    /// The offset of the next record, if that can never be sent.
    pub too_large: Option<Offset>,
}

/// Selects the records for a cursor that is behind its matcher.
pub(super) struct CatchUp {
    selection: Arc<Selection>,
    start: Offset,
    next: Offset,
    /// The matcher's offset when the catch-up began. The index leaves out a record only for a later one below this offset.
    goal: Offset,
    kept: Kept,
    /// The epoch of the last batch read.
    leader_epoch: i32,
    reads_count: usize,
    scanned_size: usize,
    is_full: bool,
}

impl CatchUp {
    pub fn new(selection: Arc<Selection>, range: Range<Offset>, size_max: usize, sampling: Option<Sampling>) -> Self {
        let kept = match sampling {
            _ if selection.is_latest => Kept::Latest(Latest { size_max, ..Latest::default() }),
            Some(sampling) => Kept::Sampled(SelectedRecords::new(size_max), sampling, FxHashSet::default()),
            None => Kept::All(SelectedRecords::new(size_max)),
        };
        let Range { start, end: goal } = range;
        Self { selection, start, next: start, goal, kept, leader_epoch: -1, reads_count: 0, scanned_size: 0, is_full: false }
    }

    fn limit(&self, limit: usize) -> usize {
        match &self.kept {
            Kept::Latest(latest) if !latest.too_large.is_empty() => usize::MAX,
            Kept::Latest(latest) if latest.has_replaced => limit * REPLACING_FACTOR,
            _ => limit,
        }
    }

    fn plan(&mut self) -> ScanStep {
        if self.is_full || self.next >= self.goal || self.reads_count >= self.limit(CATCH_UP_READS_MAX) {
            return ScanStep::Done;
        }
        self.reads_count += 1;
        ScanStep::Read(self.next..self.goal)
    }

    fn start_walk(&mut self, matcher: &mut Matcher, chunk: Chunk) -> Walk {
        if self.selection.is_latest && chunk.has_gaps {
            matcher.note_compacted(chunk.next);
        }
        self.leader_epoch = chunk.leader_epoch;
        Walk::new(self.next..chunk.next)
    }

    fn step(&mut self, walk: &mut Walk, input: Input, budget: &mut usize, hub: &Hub) -> Step {
        let step = walk.step(input, budget, |record| {
            let candidate = Candidate::new(record);
            if !self.selection.filter.matches(&candidate) {
                return Some(candidate.cost());
            }
            if !self.kept.add(record) {
                self.is_full = true;
                return None;
            }
            Some(1 + candidate.cost() + record.body.len() / BYTES_PER_COST)
        });
        let (size, was_over) = (walk.take_decoded_size(), self.scanned_size >= self.limit(CATCH_UP_SIZE_MAX));
        hub.scanned_size.fetch_add(size, Relaxed);
        (self.next, self.scanned_size) = (walk.next(), self.scanned_size + size);
        if self.scanned_size < self.limit(CATCH_UP_SIZE_MAX) {
            return step;
        }
        self.is_full = true;
        // The batch that exceeds the limit is finished, because the next catch-up would have to decompress it again.
        let has_left_batch = walk.is_between_batches() || (was_over && size > 0);
        match step {
            Step::Paused if has_left_batch => Step::Done,
            Step::Decompress(_) => Step::Done,
            step => step,
        }
    }

    /// Selects everything up to the goal from memory, or returns `None`.
    pub fn close_gap(mut self, recent: &Recent, budget: &mut usize, hub: &Hub) -> Option<SelectedRecords> {
        let first = recent.batches.partition_point(|(from, _)| *from <= self.next).checked_sub(1)?;
        for (from, batches) in recent.batches.range(first..) {
            let (mut walk, input) = (Walk::new(self.next..self.goal), Input { batches, decompressed: None });
            if *from > self.next || self.is_full || self.step(&mut walk, input, budget, hub) != Step::Done {
                return None;
            }
        }
        let (records, end) = self.kept.finish();
        (end.unwrap_or(self.next) == self.goal).then_some(records)
    }
}

pub(super) enum Purpose {
    /// Makes one read for the matcher, which has found no batches in memory.
    Follow {
        has_read: bool,
    },
    CatchUp(CatchUp),
}

pub struct Scan {
    hub: Arc<Hub>,
    matcher: Arc<SharedMatcher>,
    purpose: Purpose,
    walk: Option<Walk>,
    step_cost: usize,
}

impl Scan {
    pub(super) fn new(hub: &Arc<Hub>, matcher: &Arc<SharedMatcher>, purpose: Purpose, step_cost: usize) -> Self {
        Self { hub: Arc::clone(hub), matcher: Arc::clone(matcher), purpose, walk: None, step_cost }
    }

    pub fn on_read(&mut self, chunk: Chunk) {
        self.walk = self.matcher.with(|matcher| match &mut self.purpose {
            Purpose::Follow { has_read } => {
                *has_read = true;
                Some(matcher.start_walk(chunk.next, chunk.leader_epoch, chunk.has_gaps))
            }
            Purpose::CatchUp(catch_up) => Some(catch_up.start_walk(matcher, chunk)),
        });
    }

    pub fn step(&mut self, input: Input) -> ScanStep {
        let Self { hub, matcher, purpose, walk: Some(walk), step_cost, .. } = self else { return self.plan() };
        let budget = &mut { *step_cost };
        let step = match purpose {
            Purpose::Follow { .. } => matcher.with(|matcher| matcher.follow(walk, input, budget)),
            Purpose::CatchUp(catch_up) => catch_up.step(walk, input, budget, hub),
        };
        hub.scanned_size.fetch_add(walk.take_decoded_size(), Relaxed);
        match step {
            Step::Paused => ScanStep::Paused,
            Step::Decompress(position) => ScanStep::Decompress(position),
            Step::Damaged(reason) => ScanStep::Damaged { offset: walk.next(), reason },
            Step::Done => self.plan(),
        }
    }

    fn plan(&mut self) -> ScanStep {
        self.walk = None;
        match &mut self.purpose {
            Purpose::Follow { has_read: true } => ScanStep::Done,
            Purpose::Follow { .. } => {
                ScanStep::Read(self.matcher.with(|matcher| matcher.progress().next..matcher.progress().ends.high_watermark))
            }
            Purpose::CatchUp(catch_up) => catch_up.plan(),
        }
    }

    /// Ends a catch-up, and encodes what it has selected. `empty_until` is set if the log has no further batches below that
    /// offset.
    #[must_use]
    pub fn finish(self, empty_until: Option<Offset>) -> CaughtUp {
        let Purpose::CatchUp(CatchUp { selection, start, next, goal, kept, leader_epoch, scanned_size, .. }) = self.purpose
        else {
            panic!("the scan is not a catch-up")
        };
        let progress = self.matcher.with(|matcher| {
            empty_until.into_iter().filter(|_| selection.is_latest).for_each(|end| matcher.note_compacted(end));
            matcher.progress().at(goal.max(next))
        });
        let (records, end) = kept.finish();
        let end = end.unwrap_or(next);
        let payloads = if end > start { records.encode(start, end, leader_epoch) } else { Rc::default() };
        CaughtUp { payloads, progress, scanned_size, too_large: records.too_large() }
    }
}

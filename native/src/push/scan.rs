//! Filters batches that are no longer in memory. A scan says what to read, and TypeScript reads it from the key index, or from
//! wherever the log is: a drive, another node or tiered storage. TypeScript also decides when each step runs, and charges its
//! time to the client.
//!
//! A `Scan` is a state machine. The caller repeats `step`, and answers `ScanStep::Read` with `on_read`, until it gets
//! `ScanStep::Done`. Its `Purpose` says where the records go:
//!
//! - `Match`: to the partition's *matcher*, which filters new records for all subscribers that have caught up.
//! - `CatchUp`: to one subscriber that is behind the matcher. Its *selection* is its filter, and its *cursor* is its position.
//! - `Latest`: to a lookup or a table, which want only the latest record of each key.
//! - `History`: to a request for the last records of a range.
//! - `UpdateView`: to a *view*, the node's copy in memory of the latest record of each key.

use super::filter::{Candidate, Selection};
use super::history::History;
use super::hub::Hub;
use super::matcher::{Recent, SharedMatcher};
use super::payload::{Payload, RECORD_OVERHEAD_MAX, Selected, SelectedRecords};
use super::table::ViewWriter;
use super::walk::{BYTES_PER_COST, Input, KeyHash, Record, Step, Walk};
use crate::storage::types::Offset;
use rustc_hash::FxHashSet;
use std::collections::HashMap;
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

/// One catch-up scans about this many bytes and makes at most this many reads, and then lets other subscribers read.
const CATCH_UP_SIZE_MAX: usize = 4 << 20;
const CATCH_UP_READS_MAX: usize = 16;
/// A scan for latest records may go this many times as far once it has seen a key twice. Each scan sends its keys again, so for
/// keys that change often, fewer and longer scans send less.
const REPLACING_FACTOR: usize = 16;
/// A page of current rows has few enough keys for one query of the key index.
const CURRENT_KEYS_MAX: usize = 512;

/// Describes the batches that a read has returned. Those of aborted transactions are empty.
#[derive(Clone, Copy)]
pub struct Chunk {
    pub base: Offset,
    pub next: Offset,
    pub leader_epoch: i32,
    /// Compaction has removed tombstones below this offset.
    pub purged_below: Offset,
    /// Compaction may have removed a record because a later one, below this offset, replaces it.
    pub replaced_below: Offset,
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

pub struct CaughtUp {
    pub payloads: Rc<[Rc<Payload>]>,
    pub high_watermark: Offset,
    pub scanned_size: usize,
    /// The offset of the next record, if that can never be sent.
    pub too_large: Option<Offset>,
}

/// How far a scan for one client has come.
pub(super) struct Reach {
    /// The offsets that are still to be read.
    pub range: Range<Offset>,
    /// The epoch of the last batch read.
    leader_epoch: i32,
    reads_count: usize,
    pub scanned_size: usize,
    /// Multiplies the limits on reads and bytes.
    factor: usize,
    is_full: bool,
}

impl Reach {
    pub fn new(range: Range<Offset>) -> Self {
        Self { range, leader_epoch: -1, reads_count: 0, scanned_size: 0, factor: 1, is_full: false }
    }

    fn plan(&mut self) -> ScanStep {
        if self.is_full || self.range.is_empty() || self.reads_count >= self.factor * CATCH_UP_READS_MAX {
            return ScanStep::Done;
        }
        self.reads_count += 1;
        ScanStep::Read(self.range.clone())
    }

    /// `visit` returns its cost, or `None` if the record has to wait for the next scan.
    pub fn step(
        &mut self,
        walk: &mut Walk,
        input: Input,
        budget: &mut usize,
        hub: &Hub,
        mut visit: impl FnMut(&Record) -> Option<usize>,
    ) -> Step {
        let step = walk.step(input, budget, |record| {
            let cost = visit(record);
            self.is_full |= cost.is_none();
            cost
        });
        let size_max = self.factor * CATCH_UP_SIZE_MAX;
        let (size, was_over) = (walk.take_decoded_size(), self.scanned_size >= size_max);
        hub.scanned_size.fetch_add(size, Relaxed);
        self.range.start = walk.next();
        self.scanned_size += size;
        if self.scanned_size < size_max {
            return step;
        }
        self.is_full = true;
        // The batch that exceeds the limit is finished, because the next scan would have to decompress it again.
        let has_left_batch = walk.is_between_batches() || (was_over && size > 0);
        match step {
            Step::Paused if has_left_batch => Step::Done,
            Step::Decompress(_) => Step::Done,
            step => step,
        }
    }
}

/// Finds the latest record of each selected key in a range, for a lookup or for a table whose view lacks them.
///
/// A page normally ends when it is full. If key `a` is at offsets 10 and 900, and the page ends at 500, it has the replaced record.
/// With `is_current_only`, the scan therefore goes on to the end of its range, only to drop such records. It also drops tombstones.
pub struct Latest {
    selection: Arc<Selection>,
    start: Offset,
    reach: Reach,
    by_key: HashMap<Box<[u8]>, Selected>,
    size: usize,
    size_max: usize,
    is_current_only: bool,
    /// Set once a scan with `is_current_only` has filled its page.
    page_end: Option<Offset>,
    /// The highest `Chunk::replaced_below` of its reads.
    pub replaced_below: Offset,
}

impl Latest {
    pub(super) fn new(selection: Arc<Selection>, range: Range<Offset>, size_max: usize, is_current_only: bool) -> Self {
        let (start, reach, (by_key, size, page_end, replaced_below)) = (range.start, Reach::new(range), Default::default());
        Self { selection, start, reach, by_key, size, size_max, is_current_only, page_end, replaced_below }
    }

    fn step(&mut self, walk: &mut Walk, input: Input, budget: &mut usize, hub: &Hub) -> Step {
        let (Self { selection, reach, by_key, size, size_max, is_current_only, page_end, .. }, mut has_replaced) = (self, false);
        let step = reach.step(walk, input, budget, hub, |record| {
            let Some(key) = record.row_key().filter(|key| selection.filter.matches_key(Some(key))) else { return Some(0) };
            if !selection.filter.headers.is_empty() && !selection.filter.matches(&Candidate::new(record)) {
                return Some(1 + record.body.len() / BYTES_PER_COST);
            }
            let size_of = |record: &Selected| RECORD_OVERHEAD_MAX + record.size().max(key.len());
            if *is_current_only && (page_end.is_some() || record.value.is_none()) {
                *size -= by_key.remove(key).as_ref().map_or(0, size_of);
                return Some(1);
            }
            let (selected, replaced) = (Selected::of(record), by_key.get(key).map(size_of));
            let others_size = *size - replaced.unwrap_or(0);
            let has_all_keys = *is_current_only && replaced.is_none() && by_key.len() == CURRENT_KEYS_MAX;
            if has_all_keys || (others_size > 0 && others_size + size_of(&selected) > *size_max) {
                *page_end = is_current_only.then_some(record.offset);
                return None;
            }
            *size = others_size + size_of(&selected);
            has_replaced |= by_key.insert(key.into(), selected).is_some();
            Some(3 + record.body.len() / BYTES_PER_COST)
        });
        reach.factor = if has_replaced { REPLACING_FACTOR } else { reach.factor };
        step
    }

    #[must_use]
    pub fn start(&self) -> Offset {
        self.start
    }

    /// The scan has read everything below this offset.
    #[must_use]
    pub fn next(&self) -> Offset {
        self.page_end.unwrap_or(self.reach.range.start)
    }

    /// Whether its records may yet turn out to be replaced. The caller must then resume the scan, or give it up.
    #[must_use]
    pub fn is_unfinished(&self) -> bool {
        self.is_current_only && !self.by_key.is_empty() && !self.reach.range.is_empty()
    }

    #[must_use]
    pub fn scanned_size(&self) -> usize {
        self.reach.scanned_size
    }

    /// The keys and their records, in offset order.
    pub fn records(&self) -> impl Iterator<Item = (&[u8], Record<'_>)> {
        let mut records: Vec<_> = self.by_key.iter().collect();
        records.sort_unstable_by_key(|(_, record)| record.offset);
        records.into_iter().map(|(key, record)| (&**key, record.record()))
    }

    /// The record of a lookup, and a batch that has only that. The batch is missing if the record is too large to send.
    #[must_use]
    pub fn found(&self) -> Option<(Record<'_>, Option<Vec<u8>>)> {
        let (selected, mut records) = (self.by_key.values().next()?, SelectedRecords::new(0));
        let encode = |records: &SelectedRecords| records.encode(selected.offset, selected.offset + 1, self.reach.leader_epoch);
        Some((selected.record(), records.add(selected).then(|| encode(&records)[0].to_vec())))
    }
}

/// Selects the records for a cursor that is behind its matcher.
pub(super) struct CatchUp {
    selection: Arc<Selection>,
    start: Offset,
    /// The progress of the scan, whose range ends where the matcher was when the catch-up began.
    reach: Reach,
    records: SelectedRecords,
    /// The sampling rule, and each pair of key and interval for which a record was selected. The set is forgotten after the
    /// catch-up, so the next one may repeat a pair, and the client has to drop that record.
    sampling: Option<(Sampling, FxHashSet<(KeyHash, i64)>)>,
}

impl CatchUp {
    pub fn new(selection: Arc<Selection>, range: Range<Offset>, size_max: usize, sampling: Option<Sampling>) -> Self {
        let (records, sampling) = (SelectedRecords::new(size_max), sampling.map(|sampling| (sampling, FxHashSet::default())));
        Self { selection, start: range.start, reach: Reach::new(range), records, sampling }
    }

    fn step(&mut self, walk: &mut Walk, input: Input, budget: &mut usize, hub: &Hub) -> Step {
        self.reach.step(walk, input, budget, hub, |record| {
            let candidate = Candidate::new(record);
            if !self.selection.filter.matches(&candidate) {
                return Some(candidate.cost());
            }
            let is_skipped = self.sampling.as_mut().is_some_and(|(Sampling { interval_ms, until }, seen)| {
                record.offset < *until && !seen.insert((record.key_hash(), record.timestamp.div_euclid((*interval_ms).into())))
            });
            let cost = 1 + candidate.cost() + record.body.len() / BYTES_PER_COST;
            (is_skipped || self.records.add(&Selected::of(record))).then_some(cost)
        })
    }

    /// Selects the rest of the range from the matcher's recent batches. Returns `None` if they do not cover it, or a limit is
    /// reached.
    pub fn close_gap(mut self, recent: &Recent, budget: &mut usize, hub: &Hub) -> Option<SelectedRecords> {
        let first = recent.batches.partition_point(|(from, _)| *from <= self.start).checked_sub(1)?;
        for (from, batches) in recent.batches.range(first..) {
            let (mut walk, input) = (Walk::new(self.reach.range.clone()), Input { batches, decompressed: None });
            if *from > walk.next() || self.reach.is_full || self.step(&mut walk, input, budget, hub) != Step::Done {
                return None;
            }
        }
        self.reach.range.is_empty().then_some(self.records)
    }
}

pub(super) enum Purpose {
    /// Makes one read for the matcher, which has found no batches in memory.
    Match {
        matcher: Arc<SharedMatcher>,
        has_read: bool,
    },
    CatchUp(Arc<SharedMatcher>, CatchUp),
    Latest(Latest),
    History(History),
    /// Brings a partition of a view up to an offset.
    UpdateView {
        view_writer: ViewWriter,
        until: Offset,
    },
}

pub struct Scan {
    hub: Arc<Hub>,
    purpose: Purpose,
    walk: Option<Walk>,
    step_cost: usize,
}

impl Scan {
    pub(super) fn new(hub: &Arc<Hub>, purpose: Purpose, step_cost: usize) -> Self {
        Self { hub: Arc::clone(hub), purpose, walk: None, step_cost }
    }

    /// Takes the result of the read that `ScanStep::Read` asked for. `from` is where the read began.
    pub fn on_read(&mut self, from: Offset, chunk: Chunk) {
        self.walk = Some(match &mut self.purpose {
            Purpose::Match { matcher, has_read } => {
                *has_read = true;
                matcher.with(|matcher| matcher.start_walk(chunk.next, chunk.leader_epoch))
            }
            Purpose::CatchUp(_, CatchUp { reach, .. }) => {
                reach.leader_epoch = chunk.leader_epoch;
                Walk::new(from..chunk.next)
            }
            Purpose::Latest(Latest { reach, replaced_below, .. }) => {
                reach.leader_epoch = chunk.leader_epoch;
                *replaced_below = chunk.replaced_below.max(*replaced_below);
                Walk::new(from..chunk.next.min(reach.range.end))
            }
            Purpose::History(history) => history.start_walk(from, chunk),
            Purpose::UpdateView { view_writer, until } => {
                view_writer.on_scanned(chunk.replaced_below.max(*until), chunk.purged_below);
                Walk::new(from..chunk.next)
            }
        });
    }

    /// Gives up the batches of the last read, so that another replica can continue. If that is the leader, it may have found
    /// that its log starts at `log_start`, and has no batches below `next`.
    pub fn skip_to(&mut self, log_start: Offset, next: Offset) {
        self.walk = None;
        match &mut self.purpose {
            Purpose::Latest(Latest { reach, .. }) | Purpose::History(History { reach, .. }) => {
                reach.range.start = next.clamp(reach.range.start, reach.range.end);
            }
            Purpose::UpdateView { view_writer, .. } => view_writer.skip_to(log_start, next),
            Purpose::Match { .. } | Purpose::CatchUp(..) => panic!("a scan for a subscription may not skip"),
        }
    }

    pub fn step(&mut self, input: Input) -> ScanStep {
        let Self { hub, purpose, walk: Some(walk), step_cost } = self else { return self.plan() };
        let budget = &mut { *step_cost };
        let step = match purpose {
            Purpose::Match { matcher, .. } => matcher.with(|matcher| matcher.follow(walk, input, budget)),
            Purpose::CatchUp(_, catch_up) => catch_up.step(walk, input, budget, hub),
            Purpose::Latest(latest) => latest.step(walk, input, budget, hub),
            Purpose::History(history) => history.step(walk, input, budget, hub),
            Purpose::UpdateView { view_writer, .. } => view_writer.apply(walk, input, budget),
        };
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
            Purpose::Match { has_read: true, .. } => ScanStep::Done,
            Purpose::Match { matcher, .. } => {
                ScanStep::Read(matcher.with(|matcher| matcher.progress().next..matcher.progress().ends.high_watermark))
            }
            Purpose::CatchUp(_, CatchUp { reach, .. }) | Purpose::Latest(Latest { reach, .. }) => reach.plan(),
            Purpose::History(history) => history.reach.plan(),
            Purpose::UpdateView { view_writer, until } => {
                view_writer.next().filter(|next| next < until).map_or(ScanStep::Done, |next| ScanStep::Read(next..*until))
            }
        }
    }

    /// Ends a catch-up, and encodes what it has selected.
    #[must_use]
    pub fn finish(self) -> CaughtUp {
        let Purpose::CatchUp(matcher, CatchUp { start, reach, records, .. }) = self.purpose else {
            panic!("the scan is not a catch-up")
        };
        let Reach { range: Range { start: next, .. }, leader_epoch, scanned_size, .. } = reach;
        let payloads = if next > start { records.encode(start, next, leader_epoch) } else { Rc::default() };
        let high_watermark = matcher.with(|matcher| matcher.progress().ends.high_watermark);
        CaughtUp { payloads, high_watermark, scanned_size, too_large: records.too_large() }
    }

    #[must_use]
    pub fn latest(&self) -> &Latest {
        let Purpose::Latest(latest) = &self.purpose else { panic!("the scan is not for latest records") };
        latest
    }

    /// Lets an unfinished scan for latest records read on. If its page is full, returns the only keys that still matter.
    pub fn resume(&mut self) -> Option<impl Iterator<Item = &[u8]>> {
        let Purpose::Latest(latest) = &mut self.purpose else { panic!("the scan is not for latest records") };
        (self.walk, latest.reach) = (None, Reach::new(latest.reach.range.clone()));
        latest.page_end.map(|_| latest.by_key.keys().map(|key| &**key))
    }

    pub fn history(&mut self) -> &mut History {
        let Purpose::History(history) = &mut self.purpose else { panic!("the scan is not for history") };
        history
    }
}

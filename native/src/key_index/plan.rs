//! Finds the postings that a query of the key index wants, and sorts them by offset. A *posting* locates one record in the log.
//! The index keeps them in immutable files (*runs*), in *chunks* that each belong to one key. `select.rs` calls this for each
//! read of the index (a *select*), and then reads the records.
//!
//! Runs are in key order, but results are in offset order. Say a query matches `a` at 80, `b` at 37 and `z` at 2. Its first
//! record belongs to its last key, so even the first page needs a walk over all wanted keys. That walk is a *pass*. Its sorted
//! result is a *plan*, which is kept for the next pages. A plan that would be too large keeps the lowest offsets, and a later
//! pass finds the rest.
//!
//! A long pass would block other clients. So one select takes one bounded step of it, and the next select with the same query
//! continues. Between steps, a pass has only a key and an offset as its position. It holds no file, so the runs may be merged
//! meanwhile.

use super::files::Disk;
use super::run::{Chunk, Merged, Posting, SortedRun, encode_key, is_cut_off};
use super::tree::Target;
use super::{Limits, STEP_SIZE_MAX};
use crate::io::{IoError, IoResult};
use crate::protocol::records::key_set::KeySet;
use crate::storage::types::Offset;
use std::ops::Range;
use std::sync::Arc;

/// A pass gives up when it has visited this many chunks and postings for each offset in its range, because a scan of the log is
/// then cheaper.
const VISITS_PER_OFFSET: u64 = 32;
/// A history (a query for all records of its keys) that needs many passes gives up sooner: once it has made more than one visit
/// for this many offsets. A scan of the log then reads about this many records for each that it returns, or fewer.
const OFFSETS_PER_HISTORY_VISIT: u64 = 16;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Query {
    /// `None` matches every key, and records without one.
    pub keys: Option<KeySet>,
    pub is_committed: bool,
    /// Allows leaving out a record whose key has a later one in the range.
    pub is_latest: bool,
    /// For a reader that wants one record per key and time interval: the interval in milliseconds, and the offset at which the
    /// reader began. A record may be left out if its key has an earlier one, from that offset on, in the same interval.
    pub sampling: Option<(u32, Offset)>,
}

impl Query {
    /// The encoded keys in ascending order, each with whether it must match as a whole. A prefix comes before an equal key.
    fn terms(&self) -> Vec<(Vec<u8>, bool)> {
        let Some(keys) = &self.keys else { return vec![(Vec::new(), false)] };
        let mut terms = Vec::new();
        for (key, is_exact) in keys.keys().iter().map(|key| (key, true)).chain(keys.prefixes().iter().map(|key| (key, false))) {
            let mut encoded = Vec::new();
            encode_key(Some(key), &mut encoded);
            terms.push((encoded, is_exact));
        }
        terms.sort_unstable();
        terms.dedup();
        terms
    }
}

/// How far the search for one query has come. It is kept between selects (`plan_cache.rs`).
pub enum Stage {
    Pass(Pass),
    Plan(Arc<Plan>),
}

impl Stage {
    pub fn plan(&self) -> Option<&Arc<Plan>> {
        let Self::Plan(plan) = self else { return None };
        Some(plan)
    }

    /// Whether it can serve a select of this range. Say a plan was made for offsets 0 to 100, and the index now reaches 120. The
    /// plan still serves a reader that continues at 40. A reader that starts at 0 needs a new pass, which covers all 120.
    pub fn fits(&self, range: &Range<Offset>) -> bool {
        match self {
            Self::Pass(pass) => pass.range.start == range.start && pass.until <= range.end,
            Self::Plan(plan) => {
                plan.range.contains(&range.start)
                    && (plan.until == range.end || (plan.until < range.end && plan.range.start < range.start))
            }
        }
    }

    pub fn postings_count(&self) -> usize {
        match self {
            Self::Pass(pass) => pass.postings.len(),
            Self::Plan(plan) => plan.postings.as_ref().map_or(0, Vec::len),
        }
    }

    /// Drops at least half of the postings, by shortening the range. A plan also drops those below `from`.
    pub fn halve(&mut self, from: Offset) {
        let count_max = self.postings_count() / 2;
        match self {
            Self::Pass(pass) => {
                pass.shorten(count_max);
                pass.postings.shrink_to_fit();
            }
            Self::Plan(plan) => {
                let postings = plan.postings_from(from).expect("the plan has postings");
                let (kept, dropped) = postings.split_at(postings.len().min(count_max));
                let end = dropped.first().map_or(plan.range.end, |posting| posting.offset);
                *plan = Arc::new(Plan { until: plan.until, range: from..end, postings: Some(kept.to_vec()) });
            }
        }
    }
}

pub struct Plan {
    /// The end that was asked for. `range` may end before it.
    until: Offset,
    pub range: Range<Offset>,
    /// `None` if the pass gave up as too costly. The reader must then scan the log in this range.
    postings: Option<Vec<Posting>>,
}

impl Plan {
    /// The postings from this offset on.
    pub fn postings_from(&self, from: Offset) -> Option<&[Posting]> {
        self.postings.as_ref().map(|postings| &postings[postings.partition_point(|posting| posting.offset < from)..])
    }
}

pub struct Pass {
    until: Offset,
    range: Range<Offset>,
    postings: Vec<Posting>,
    limits: Limits,
    visits_count: u64,
    /// The pass has yet to visit the postings of this key that are below `below`, and those of all later keys.
    key: Vec<u8>,
    below: Offset,
    /// The current key's oldest wanted posting so far. Postings are visited newest first, so only the next one shows whether this
    /// is the first of its sampling interval.
    held: Option<Posting>,
}

impl Pass {
    pub fn new(range: Range<Offset>, limits: Limits) -> Self {
        let (postings, key) = Default::default();
        Self { until: range.end, range, postings, limits, visits_count: 0, key, below: Offset::MAX, held: None }
    }

    /// Returns the plan, or the pass itself if it needs another step.
    pub fn step(mut self, disk: &mut Disk, runs: &[Arc<SortedRun>], query: &Query) -> IoResult<Stage> {
        let runs = &runs[runs.partition_point(|run| run.extent.next <= self.range.start)..];
        let runs = &runs[..runs.partition_point(|run| run.extent.base < self.until)];
        let mut terms = query.terms();
        terms.retain(|(term, is_exact)| *term >= self.key || (!is_exact && self.key.starts_with(term)));
        let Some((first, _)) = terms.first() else { return Ok(self.finish(true)) };
        self.skip_to(first);
        let mut merged = match Merged::open(disk, runs, self.target()) {
            // A merge has just replaced a run. That run now counts as damaged, so the next step does not try it again.
            Err(IoError::NOT_FOUND) => return Ok(Stage::Pass(self)),
            opened => opened?,
        };
        let (visits_max, read_size_max) = (self.visits_count + self.limits.step_visits_max, disk.read_size + STEP_SIZE_MAX);
        for (term, is_exact) in &terms {
            self.skip_to(term);
            while !is_exact || self.key == *term {
                if self.is_too_costly(query) {
                    return Ok(self.finish(false));
                }
                if self.visits_count >= visits_max || disk.read_size >= read_size_max {
                    self.postings.shrink_to_fit();
                    return Ok(Stage::Pass(self));
                }
                merged.seek(disk, self.target())?;
                let found = merged.entry().filter(|(key, _)| if *is_exact { key == term } else { key.starts_with(term) });
                let Some((key, chunk)) = found else { break };
                self.skip_to(key);
                self.visit(query, Chunk::open(chunk)?)?;
            }
        }
        Ok(self.finish(true))
    }

    fn finish(mut self, is_complete: bool) -> Stage {
        self.end_key();
        let postings = is_complete.then_some(self.postings).map(|mut postings| {
            postings.sort_unstable_by_key(|posting| posting.offset);
            postings.shrink_to_fit();
            postings
        });
        Stage::Plan(Arc::new(Plan { until: self.until, range: self.range, postings }))
    }

    fn target(&self) -> Target<'_> {
        Target { key: &self.key, rank_below: self.below.0 }
    }

    fn skip_to(&mut self, key: &[u8]) {
        if *self.key < *key {
            self.end_key();
            key.clone_into(&mut self.key);
        }
    }

    /// Finishes the current key, and moves to the lowest possible key after it, which is the same key with a zero byte appended.
    fn end_key(&mut self) {
        let held = self.held.take();
        self.add(held);
        self.key.push(0);
        self.below = Offset::MAX;
    }

    fn is_too_costly(&self, query: &Query) -> bool {
        let length = self.range.end - self.range.start;
        let is_long_history =
            !query.is_latest && query.sampling.is_none() && self.visits_count > 8 * self.limits.plan_postings_max as u64;
        self.visits_count
            > if is_long_history { length / OFFSETS_PER_HISTORY_VISIT } else { length.saturating_mul(VISITS_PER_OFFSET) }
    }

    /// Visits a chunk of the current key, from its newest posting, and moves past it.
    fn visit(&mut self, query: &Query, mut chunk: Chunk) -> IoResult<()> {
        // The index stores only the start of a very long key, so these postings may belong to several keys. None can be left out.
        let (is_latest, sampling) = if is_cut_off(&self.key) { (false, None) } else { (query.is_latest, query.sampling) };
        let interval_of = |posting: &Posting| sampling.map(|(interval_ms, _)| posting.timestamp.div_euclid(interval_ms.into()));
        let end = self.below.min(if is_latest { self.until } else { self.range.end });
        self.below = end.min(chunk.oldest);
        self.visits_count += 1;
        while let Some(posting) = chunk.next()?.filter(|_| chunk.oldest < end) {
            self.visits_count += 1;
            let is_before_range = posting.offset < self.range.start;
            let is_wanted = !is_before_range && posting.offset < end && !(posting.is_aborted && query.is_committed);
            if is_wanted {
                let later = self.held.replace(posting);
                self.add(later.filter(|later| sampling.is_none() || interval_of(later) != interval_of(&posting)));
            }
            if is_before_range || (is_wanted && is_latest) {
                self.end_key();
                break;
            }
        }
        Ok(())
    }

    fn add(&mut self, posting: Option<Posting>) {
        self.postings.extend(posting.filter(|posting| posting.offset < self.range.end));
        if self.postings.len() == self.limits.plan_postings_max {
            self.shorten(self.postings.len() / 4 * 3);
        }
    }

    /// Keeps the `kept_count` postings with the lowest offsets, and ends the range at the first one that is dropped.
    fn shorten(&mut self, kept_count: usize) {
        self.range.end = self.postings.select_nth_unstable_by_key(kept_count, |posting| posting.offset).1.offset;
        self.postings.truncate(kept_count);
    }
}

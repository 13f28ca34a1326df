//! Finds the postings that a query wants, and sorts them by offset.
//!
//! Runs are in key order and results in offset order, so even the first page needs a pass over all wanted keys. A plan keeps the
//! result of that pass for the next pages. If it would be too large, it keeps the lowest offsets, and a later pass finds the
//! rest.

use super::files::Disk;
use super::run::{encode_key, is_cut_off, Chunk, Merged, Posting, SortedRun};
use crate::io::IoResult;
use crate::protocol::records::key_set::KeySet;
use crate::storage::types::{Generation, Offset};
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

/// A pass gives up when it has visited this many chunks and postings for each offset in its range, because a scan of the log is
/// then cheaper.
const VISITS_PER_OFFSET: u64 = 32;
/// A history that needs many passes gives up sooner. Its scan reads at most this many records for each that it returns.
const OFFSETS_PER_HISTORY_VISIT: u64 = 16;
const PLANS_MAX: usize = 32;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Query {
    /// `None` matches every key, and records without one.
    pub keys: Option<KeySet>,
    pub is_committed: bool,
    /// Allows leaving out a record whose key has a later one in the range.
    pub is_latest: bool,
    /// An interval in milliseconds, and the offset at which the reader began. Allows leaving out a record if its key has an
    /// earlier one since then in the same interval.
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

pub struct Plan {
    /// The end that was asked for. `range` may end before it.
    until: Offset,
    pub range: Range<Offset>,
    /// `None` if the range is to be scanned.
    postings: Option<Vec<Posting>>,
}

impl Plan {
    pub fn new(
        disk: &mut Disk,
        runs: &[Arc<SortedRun>],
        query: &Query,
        range: Range<Offset>,
        postings_max: usize,
    ) -> IoResult<Self> {
        let runs = &runs[runs.partition_point(|run| run.extent.next <= range.start)..];
        let runs = &runs[..runs.partition_point(|run| run.extent.base < range.end)];
        let mut pass = Pass { query, until: range.end, range, postings: Vec::new(), postings_max, visits_count: 0 };
        let is_complete = pass.run(disk, runs)?;
        let Pass { until, range, mut postings, .. } = pass;
        postings.sort_unstable_by_key(|posting| posting.offset);
        postings.shrink_to_fit();
        Ok(Self { until, range, postings: is_complete.then_some(postings) })
    }

    /// The postings from this offset on.
    pub fn postings_from(&self, from: Offset) -> Option<&[Posting]> {
        self.postings.as_ref().map(|postings| &postings[postings.partition_point(|posting| posting.offset < from)..])
    }

    fn count(&self) -> usize {
        self.postings.as_ref().map_or(0, Vec::len)
    }

    /// A plan of at most half the size that starts at `from`.
    fn halved(&self, from: Offset) -> Self {
        let postings = self.postings_from(from).expect("the plan has postings");
        let (kept, dropped) = postings.split_at(postings.len().min(self.count() / 2));
        let end = dropped.first().map_or(self.range.end, |posting| posting.offset);
        Self { until: self.until, range: from..end, postings: Some(kept.to_vec()) }
    }
}

struct Pass<'query> {
    query: &'query Query,
    until: Offset,
    range: Range<Offset>,
    postings: Vec<Posting>,
    postings_max: usize,
    visits_count: u64,
}

impl Pass<'_> {
    /// Returns false if it has given up.
    fn run(&mut self, disk: &mut Disk, runs: &[Arc<SortedRun>]) -> IoResult<bool> {
        let terms = self.query.terms();
        let Some((first, _)) = terms.first() else { return Ok(true) };
        let (mut merged, mut key) = (Merged::open(disk, runs, first)?, Vec::new());
        for (term, is_exact) in &terms {
            merged.seek(disk, term)?;
            while let Some((found, _)) =
                merged.entry().filter(|(key, _)| if *is_exact { key == term } else { key.starts_with(term) })
            {
                found.clone_into(&mut key);
                self.visit_key(disk, &mut merged, &key)?;
                if self.is_too_costly() {
                    return Ok(false);
                }
                if *is_exact {
                    break;
                }
                key.push(0);
                merged.seek(disk, &key)?;
            }
        }
        Ok(true)
    }

    fn is_too_costly(&self) -> bool {
        let length = self.range.end - self.range.start;
        let is_long_history =
            !self.query.is_latest && self.query.sampling.is_none() && self.visits_count > 8 * self.postings_max as u64;
        self.visits_count
            > if is_long_history { length / OFFSETS_PER_HISTORY_VISIT } else { length.saturating_mul(VISITS_PER_OFFSET) }
    }

    /// Visits the key's postings from the newest, for as long as any may be wanted.
    fn visit_key(&mut self, disk: &mut Disk, merged: &mut Merged, key: &[u8]) -> IoResult<()> {
        let (is_latest, sampling) = if is_cut_off(key) { (false, None) } else { (self.query.is_latest, self.query.sampling) };
        let interval_of = |posting: &Posting| sampling.map(|(interval_ms, _)| posting.timestamp.div_euclid(interval_ms.into()));
        // Whether a posting is the first of its interval is known only at the next one.
        let mut held = None::<Posting>;
        'chunks: while let Some((_, bytes)) = merged.entry().filter(|(found, _)| *found == key && !self.is_too_costly()) {
            let (mut chunk, end) = (Chunk::open(bytes)?, if is_latest { self.until } else { self.range.end });
            self.visits_count += 1;
            while let Some(posting) = chunk.next()?.filter(|_| chunk.oldest < end) {
                self.visits_count += 1;
                if posting.offset < self.range.start {
                    break 'chunks;
                }
                if posting.offset >= end || (posting.is_aborted && self.query.is_committed) {
                    continue;
                }
                self.add(held.replace(posting).filter(|later| sampling.is_none() || interval_of(later) != interval_of(&posting)));
                if is_latest {
                    break 'chunks;
                }
            }
            merged.advance(disk)?;
        }
        self.add(held);
        Ok(())
    }

    fn add(&mut self, posting: Option<Posting>) {
        self.postings.extend(posting.filter(|posting| posting.offset < self.range.end));
        if self.postings.len() == self.postings_max {
            let kept_count = self.postings_max / 4 * 3;
            self.range.end = self.postings.select_nth_unstable_by_key(kept_count, |posting| posting.offset).1.offset;
            self.postings.truncate(kept_count);
        }
    }
}

/// An index's number, the generation of its runs, and the truncation count of its log. A plan is valid while these stay the same.
pub type Version = (u64, Generation, u32);

struct KeptPlan {
    version: Version,
    query: Query,
    plan: Arc<Plan>,
    /// Where its last page started.
    read_from: Offset,
}

/// The plans of one shard, with the most recently used last.
#[derive(Default)]
pub struct Plans(VecDeque<KeptPlan>);

impl Plans {
    /// A plan from before the index grew serves only the readers that are part of the way through it.
    pub fn find(&mut self, version: Version, query: &Query, range: &Range<Offset>) -> Option<Arc<Plan>> {
        let fits = |plan: &Plan| {
            plan.range.contains(&range.start)
                && (plan.until == range.end || (plan.until < range.end && plan.range.start < range.start))
        };
        let found = self
            .0
            .remove(self.0.iter().rposition(|kept| kept.version == version && fits(&kept.plan) && kept.query == *query)?)?;
        let plan = Arc::clone(&found.plan);
        self.0.push_back(KeptPlan { read_from: range.start, ..found });
        Some(plan)
    }

    /// Makes room by shortening the largest plans. Readers that take turns would evict each other's plans before every page.
    pub fn insert(&mut self, version: Version, query: &Query, plan: &Arc<Plan>, postings_max: usize) {
        self.0.drain(..self.0.len() / PLANS_MAX);
        self.0.push_back(KeptPlan { version, query: query.clone(), plan: Arc::clone(plan), read_from: plan.range.start });
        while self.0.iter().map(|kept| kept.plan.count()).sum::<usize>() > postings_max {
            let largest = self.0.iter_mut().rev().max_by_key(|kept| kept.plan.count()).expect("some plan has postings");
            largest.plan = Arc::new(largest.plan.halved(largest.read_from));
        }
    }
}

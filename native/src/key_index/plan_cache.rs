//! Caches the searches of one shard's key indexes between the pages of a read, in bounded memory that clients share fairly.
//!
//! A *key index* maps each key of a partition to its *postings*, each of which locates one record. It consists of immutable files
//! called *runs*, sorted by key. Readers want records in offset order, so even a query's first page needs a walk over all its
//! keys. That walk is a *pass*, and is done in bounded steps. Its result, the postings sorted by offset, is a *plan* (plan.rs). A
//! cache entry's `Stage` is either an unfinished pass or a plan. select.rs calls `find` for each page, and `insert` after each
//! step of a pass.
//!
//! Without this cache, every page of a large read would repeat the pass. Evicting by age alone would let one client with many
//! queries push out the work of all others. So each entry has an *owner*: the client that started its pass. Any client with the
//! same query may use it. There are two limits:
//!
//! - The number of entries. Room is made at the expense of the owner that has the most. A pass that is in use is evicted only for
//!   an owner with fewer entries, so passes cannot keep evicting each other. Say the cache is full with 127 passes of client A
//!   and one of B. A new pass of B evicts A's least recently used. A new pass of A is dropped, and its reader scans the log.
//! - The total number of postings. Above it, entries are *halved*: they drop at least half of their postings and cover a shorter
//!   range of offsets. A later pass finds the rest.

use super::Limits;
use super::plan::{Query, Stage};
use crate::storage::types::{Generation, Offset};
use std::cmp::Reverse;
use std::ops::Range;
use std::sync::Arc;

/// An entry that has not been used for this long has probably lost its reader. The limit is well above the 10 s for which a quota
/// can delay the next read of a visitor (a client with a limited token).
const ABANDONED_MS: u64 = 30_000;

/// Identifies the state of an index: its number, the compaction generation of the log from which its runs were built, and how
/// often that log has been truncated. A plan is valid while these stay the same.
pub type Version = (u64, Generation, u32);

pub struct Entry {
    pub version: Version,
    pub query: Query,
    pub owner: u64,
    pub stage: Stage,
    /// Whether its pass would be cheap to repeat.
    pub is_cheap: bool,
    /// The offset at which the owner's last page started. The owner no longer needs the postings below it.
    pub read_from: Offset,
    pub used_ms: u64,
}

impl Entry {
    /// Whether little is lost by dropping the entry, because it is cheap to rebuild or abandoned.
    fn is_expendable(&self, now_ms: u64) -> bool {
        self.is_cheap || now_ms >= self.used_ms + ABANDONED_MS
    }

    /// Whether the owner has read at least half of the plan, so that halving drops only postings that it no longer needs.
    fn is_half_read(&self) -> bool {
        let unread = self.stage.plan().and_then(|plan| plan.postings_from(self.read_from));
        unread.is_some_and(|unread| unread.len() <= self.stage.postings_count() / 2)
    }
}

/// The most recently used entry is last.
#[derive(Default)]
pub struct PlanCache(Vec<Entry>);

impl PlanCache {
    /// Looks for an entry that can serve the query in `range`, and returns its stage and owner. A plan is preferred, and stays in
    /// the cache. A pass is removed, so that the caller can run its next step and then insert it again.
    pub fn find(
        &mut self,
        version: Version,
        query: &Query,
        range: &Range<Offset>,
        client: u64,
        now_ms: u64,
    ) -> Option<(Stage, u64)> {
        let fits = |entry: &Entry| entry.version == version && entry.stage.fits(range) && entry.query == *query;
        let found = self.0.iter().enumerate().filter(|(_, entry)| fits(entry));
        let (index, _) = found.max_by_key(|(_, entry)| (entry.stage.plan().is_some(), entry.owner == client))?;
        let entry = self.0.remove(index);
        let owner = entry.owner;
        let Some(plan) = entry.stage.plan().map(Arc::clone) else { return Some((entry.stage, owner)) };
        self.0.push(Entry { read_from: if owner == client { range.start } else { entry.read_from }, used_ms: now_ms, ..entry });
        Some((Stage::Plan(plan), owner))
    }

    /// Returns false if there is no room for the entry.
    pub fn insert(&mut self, entry: Entry, limits: Limits) -> bool {
        let (new, now_ms) = (self.0.len(), entry.used_ms);
        self.0.push(entry);
        if new >= limits.plans_max {
            let evicted = self.to_evict(now_ms);
            self.0.remove(evicted);
            if evicted == new {
                return false;
            }
        }
        // If plans were evicted to meet the limit on postings, readers that alternate would evict each other's plans before every
        // page. So plans are shortened instead.
        while self.0.iter().map(|entry| entry.stage.postings_count()).sum::<usize>() > 2 * limits.plan_postings_max {
            let index = self.to_halve(now_ms);
            let Entry { stage, read_from, .. } = &mut self.0[index];
            stage.halve(*read_from);
        }
        true
    }

    /// Returns the index of the entry to evict, which may be the new, last one. In order of importance, it prefers an expendable
    /// entry, the owner with the most entries, a plan over a pass, and the least recently used.
    fn to_evict(&self, now_ms: u64) -> usize {
        let count_of = |entry: &Entry| self.0.iter().filter(|other| other.owner == entry.owner).count();
        let (new, new_count) = (self.0.len() - 1, self.0.last().map_or(0, count_of));
        let ranks =
            self.0.iter().enumerate().map(|(index, entry)| {
                (entry.is_expendable(now_ms), count_of(entry), entry.stage.plan().is_some(), Reverse(index))
            });
        let allowed = ranks.filter(|&(is_expendable, count, is_plan, Reverse(index))| {
            is_expendable || is_plan || count > new_count || index == new
        });
        allowed.max().map_or(new, |(.., Reverse(index))| index)
    }

    /// Returns the index of the entry to halve. In order of importance, it prefers an expendable or half-read entry, the owner
    /// with the most postings, and the largest entry.
    fn to_halve(&self, now_ms: u64) -> usize {
        let held_by = |owner| self.0.iter().filter(|entry| entry.owner == owner).map(|entry| entry.stage.postings_count()).sum();
        let rank = |entry: &Entry| -> (bool, usize, usize) {
            (entry.is_expendable(now_ms) || entry.is_half_read(), held_by(entry.owner), entry.stage.postings_count())
        };
        let indexes = (0..self.0.len()).rev().filter(|index| self.0[*index].stage.postings_count() > 0);
        indexes.max_by_key(|index| rank(&self.0[*index])).expect("some entry has postings")
    }
}

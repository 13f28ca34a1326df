//! Keeps the plans and unfinished passes of one shard between selects, in bounded memory that clients share fairly.
//!
//! Without this cache, every page of a large read would repeat the pass (plan.rs). Evicting by age alone would let one client
//! with many queries push out the work of all others.
//!
//! So each entry has an owner: the client that started its pass. Any client with the same query may use it. Room is made at the
//! expense of the owner that holds the most. A pass is evicted only for an owner with fewer entries, so passes cannot keep
//! evicting each other. A pass that finds no room is dropped, and its reader scans the log.

use super::Limits;
use super::plan::{Query, Stage};
use crate::storage::types::{Generation, Offset};
use std::cmp::Reverse;
use std::ops::Range;
use std::sync::Arc;

/// An entry that has not been used for this long has probably lost its reader. A visitor's quota delays it by at most 10 s.
const ABANDONED_MS: u64 = 30_000;

/// An index's number, the generation of its runs, and the truncation count of its log. A plan is valid while these stay the same.
pub type Version = (u64, Generation, u32);

pub struct Entry {
    pub version: Version,
    pub query: Query,
    pub owner: u64,
    pub stage: Stage,
    /// Whether its pass would be cheap to repeat.
    pub is_cheap: bool,
    /// Where its owner's last page started.
    pub read_from: Offset,
    pub used_ms: u64,
}

impl Entry {
    fn is_expendable(&self, now_ms: u64) -> bool {
        self.is_cheap || now_ms >= self.used_ms + ABANDONED_MS
    }

    /// Whether halving it drops only postings that its owner has read.
    fn is_half_read(&self) -> bool {
        let unread = self.stage.plan().and_then(|plan| plan.postings_from(self.read_from));
        unread.is_some_and(|unread| unread.len() <= self.stage.postings_count() / 2)
    }
}

/// The most recently used entry is last.
#[derive(Default)]
pub struct PlanCache(Vec<Entry>);

impl PlanCache {
    /// Returns a plan, or else takes out a pass for its next step. The result includes the owner.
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
        // Readers that take turns would evict each other's plans before every page, so plans are shortened instead.
        while self.0.iter().map(|entry| entry.stage.postings_count()).sum::<usize>() > 2 * limits.plan_postings_max {
            let index = self.to_halve(now_ms);
            let Entry { stage, read_from, .. } = &mut self.0[index];
            stage.halve(*read_from);
        }
        true
    }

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

    fn to_halve(&self, now_ms: u64) -> usize {
        let held_by = |owner| self.0.iter().filter(|entry| entry.owner == owner).map(|entry| entry.stage.postings_count()).sum();
        let rank = |entry: &Entry| -> (bool, usize, usize) {
            (entry.is_expendable(now_ms) || entry.is_half_read(), held_by(entry.owner), entry.stage.postings_count())
        };
        let indexes = (0..self.0.len()).rev().filter(|index| self.0[*index].stage.postings_count() > 0);
        indexes.max_by_key(|index| rank(&self.0[*index])).expect("some entry has postings")
    }
}

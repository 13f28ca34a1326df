//! Decodes a partition's new records once for the whole node, and collects those that match the filters of WebSocket subscribers.
//! A *cursor* is one subscription's position in the partition, and is *live* once it has caught up. Its *selection* is its
//! filter. A cursor that is behind does not use the matcher, and scans the log by itself (`scan.rs`).
//!
//! Each thread with filtered cursors of the partition is a member. The first member, the driver, follows the log. That is the
//! partition's own thread if it is a member. Another member is woken only when one of its audiences gets a first pending record.
//! An audience is the live cursors of one thread that have the same selection.
//!
//! Invariants, whenever the lock is free:
//!
//! 1. Every record below `next` was offered to the audiences that existed at the time.
//! 2. An audience has taken all its matches below `Pending::from`, or below `next` if nothing is pending.
//! 3. An audience that cannot keep a match keeps `from`. Its cursors then read the log from there, so no limit loses a record.

use super::Ends;
use super::filter::{FilterIndex, Selection};
use super::hub::{Hub, Inbox, Members};
use super::payload::{Selected, SelectedRecords};
use super::walk::{BYTES_PER_COST, Input, Record, Step, Walk};
use crate::io::lock;
use crate::storage::types::Offset;
use rustc_hash::FxHashMap;
use std::collections::VecDeque;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, PoisonError, RwLock, RwLockWriteGuard, Weak};

/// The most filters of one client that may match the same record. Its further audiences stop collecting, and their cursors scan
/// the log, which is charged to that client's quota.
const OVERLAPS_MAX: usize = 32;
/// `OVERLAPS_MAX` is checked for one in this many records, because the check costs as much as matching.
const OVERLAP_CHECK_EVERY: u64 = 16;
/// The most bytes of matched records that wait for one thread.
const PENDING_SIZE_MAX: usize = 16 << 20;
const RECENT_SIZE_MAX: usize = 256 << 10;

pub struct SharedMatcher(Mutex<Matcher>);

impl SharedMatcher {
    pub fn new(hub: &Arc<Hub>, topic: &str, ends: Ends, next: Offset, leader_epoch: i32) -> Self {
        let index = lock(&hub.indexes).get_or_create(topic, RwLock::default);
        Self(Mutex::new(Matcher {
            hub: Arc::clone(hub),
            progress: Progress { next, ends, leader_epoch, is_broken: false },
            feed_epoch: leader_epoch,
            batch_epoch: -1,
            index,
            audiences: Audiences::default(),
            recent: Weak::new(),
        }))
    }

    pub fn with<T>(&self, act: impl FnOnce(&mut Matcher) -> T) -> T {
        let mut matcher = lock(&self.0);
        let result = act(&mut matcher);
        let wakeups = matcher.audiences.members.take_wakeups();
        drop(matcher);
        wakeups.send();
        result
    }
}

#[derive(Clone, Copy)]
pub struct Progress {
    pub next: Offset,
    /// The partition's offsets, as the driver knows them.
    pub ends: Ends,
    /// The leader epoch that is sent with pushes: that of the last batch read, or the current one if the batches before `next`
    /// were skipped. The current one is not used always, because a crash can erase an epoch that has no batches. A client that
    /// had received records with that epoch would then be told of a truncation.
    pub leader_epoch: i32,
    /// The log was truncated.
    pub is_broken: bool,
}

impl Progress {
    /// The progress of a cursor or an audience that is at this offset.
    #[must_use]
    pub fn at(self, next: Offset) -> Self {
        Self { next, ..self }
    }
}

#[derive(Default)]
struct Pending {
    /// The offset of the first match.
    from: Option<Offset>,
    records: Vec<Selected>,
    cost: usize,
    /// The bytes that these matches count towards their thread's `PENDING_SIZE_MAX`.
    size: usize,
}

struct Audience {
    selection: Arc<Selection>,
    member: u64,
    inbox: Arc<Inbox>,
    /// The client of the audience's first cursor, for the limit `OVERLAPS_MAX`.
    client: u64,
    pending: Pending,
    /// False once the audience has missed a match. It is then removed from the *filter index*, which finds a record's audiences.
    is_collecting: bool,
}

impl Audience {
    fn take_pending(&mut self) -> Pending {
        self.inbox.pending_size.fetch_sub(self.pending.size, Relaxed);
        std::mem::take(&mut self.pending)
    }

    fn set_due(&mut self, from: Offset, members: &mut Members) {
        if self.pending.from.is_none() {
            self.pending.from = Some(from);
            members.get(self.member).add_due(self.selection.id);
        }
    }

    /// Returns false if the record cannot be kept. `shares_count` audiences hold its bytes together.
    fn add(&mut self, record: &Selected, shares_count: usize) -> bool {
        let Self { pending, inbox, .. } = self;
        pending.cost += 2 + record.size() / BYTES_PER_COST;
        // The audiences share the record's bytes, but each counts at least an eighth of them, because other threads may free
        // their shares long before this one does.
        let size = size_of::<Selected>() + record.size() / shares_count.min(8);
        pending.size += size;
        pending.records.push(record.clone());
        inbox.pending_size.fetch_add(size, Relaxed) < PENDING_SIZE_MAX
    }
}

#[derive(Default)]
struct Audiences {
    members: Members,
    by_selection: FxHashMap<u64, Audience>,
    /// The selections that have stopped collecting, and are still in the filter index.
    stopped: Vec<Arc<Selection>>,
    /// The records so far that matched more than `OVERLAPS_MAX` audiences.
    wide_matches_count: u64,
}

impl Audiences {
    fn offer(&mut self, record: &Record, selections: &[u64]) {
        let selected = Selected::of(record);
        let is_wide = selections.len() > OVERLAPS_MAX;
        let mut overlaps = (is_wide && self.wide_matches_count.is_multiple_of(OVERLAP_CHECK_EVERY)).then(FxHashMap::default);
        self.wide_matches_count += u64::from(is_wide);
        for selection in selections {
            let Some(audience) = self.by_selection.get_mut(selection).filter(|audience| audience.is_collecting) else { continue };
            audience.set_due(record.offset, &mut self.members);
            let count =
                overlaps.as_mut().map(|counts| *counts.entry(audience.client).and_modify(|count| *count += 1).or_insert(1));
            audience.is_collecting = audience.add(&selected, selections.len()) && count <= Some(OVERLAPS_MAX);
            if !audience.is_collecting {
                self.stopped.push(Arc::clone(&audience.selection));
            }
        }
    }
}

/// What an audience has matched since its last push.
pub struct Matches {
    pub from: Offset,
    /// `None` if some are missing or they exceed one push. The cursors must then read the log.
    pub records: Option<SelectedRecords>,
    /// The cost of matching, which the clients pay, and that of collecting the records just now.
    pub matching_cost: usize,
    pub cost: usize,
}

/// The newest batches that were matched, each with the offset that it was read from. They are kept only while cursors read the
/// log. The matcher moves on during that read, and without them the cursor might never reach it.
#[derive(Default)]
pub struct Recent {
    pub batches: VecDeque<(Offset, Arc<Vec<u8>>)>,
    size: usize,
}

pub struct Matcher {
    hub: Arc<Hub>,
    progress: Progress,
    /// The partition's current leader epoch.
    feed_epoch: i32,
    /// The leader epoch of the newest batch that was read.
    batch_epoch: i32,
    index: Arc<RwLock<FilterIndex>>,
    audiences: Audiences,
    recent: Weak<Mutex<Recent>>,
}

impl Matcher {
    pub fn progress(&self) -> Progress {
        self.progress
    }

    pub(super) fn members(&mut self) -> &mut Members {
        &mut self.audiences.members
    }

    /// Returns false if it was broken already.
    pub fn set_broken(&mut self) -> bool {
        self.audiences.members.notify_all();
        !std::mem::replace(&mut self.progress.is_broken, true)
    }

    // Audiences.

    fn index(&self) -> RwLockWriteGuard<'_, FilterIndex> {
        self.index.write().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn add_audience(&mut self, member: u64, selection: &Arc<Selection>, client: u64) {
        self.index().add(selection);
        let (inbox, pending) = (Arc::clone(&self.members().get(member).inbox), Pending::default());
        let audience = Audience { selection: Arc::clone(selection), member, inbox, client, pending, is_collecting: true };
        self.audiences.by_selection.insert(selection.id, audience);
    }

    pub fn remove_audience(&mut self, selection: u64) {
        let mut audience = self.audiences.by_selection.remove(&selection).expect("the audience was added");
        audience.take_pending();
        if audience.is_collecting {
            self.index().remove(&audience.selection);
        }
    }

    /// The audience has taken every matching record below this offset.
    pub fn position_of(&self, selection: u64) -> Offset {
        self.audiences.by_selection[&selection].pending.from.unwrap_or(self.progress.next)
    }

    /// Takes one cursor's share of the cost of the audience's pending matches.
    pub fn take_cost(&mut self, selection: u64, cursors_count: usize) -> usize {
        let pending = &mut self.audiences.by_selection.get_mut(&selection).expect("the audience was added").pending;
        let share = pending.cost / cursors_count;
        pending.cost -= share;
        share
    }

    pub fn take_matches(&mut self, selection: u64, size_max: usize) -> Option<Matches> {
        let audience = self.audiences.by_selection.get_mut(&selection)?;
        let (pending, mut records) = (audience.take_pending(), SelectedRecords::new(size_max));
        let from = pending.from?;
        let cost = pending.records.len();
        let is_complete = audience.is_collecting && pending.records.iter().all(|record| records.add(record));
        // The audience keeps its position until its cursors have left.
        audience.pending.from = (!is_complete).then_some(from);
        Some(Matches { from, records: is_complete.then_some(records), matching_cost: pending.cost, cost })
    }

    // Following the log.

    pub fn needs_records(&self) -> bool {
        !self.audiences.by_selection.is_empty() || self.recent.strong_count() > 0
    }

    pub fn set_ends(&mut self, ends: Ends) {
        self.progress.ends = self.progress.ends.max(ends);
    }

    pub fn raise_epoch(&mut self, leader_epoch: i32) {
        self.feed_epoch = self.feed_epoch.max(leader_epoch);
    }

    /// Starts a walk of batches that were read at or below `next`, and end at `until`.
    pub fn start_walk(&mut self, until: Offset, leader_epoch: i32) -> Walk {
        let next = self.progress.next;
        if until > next {
            self.batch_epoch = self.batch_epoch.max(leader_epoch);
            self.progress.leader_epoch = self.batch_epoch;
        }
        Walk::new(next..until)
    }

    /// Continues a walk. Records that another driver has matched meanwhile are skipped.
    pub fn follow(&mut self, walk: &mut Walk, input: Input, budget: &mut usize) -> Step {
        let (index, mut found) = (self.index.read().unwrap_or_else(PoisonError::into_inner), Vec::new());
        let step = walk.step(input, budget, |record: &Record| {
            if record.offset < self.progress.next {
                return Some(0);
            }
            found.clear();
            let cost = index.find(record, &mut found);
            if found.is_empty() {
                return Some(cost);
            }
            self.audiences.offer(record, &found);
            Some(cost + 2 + found.len() + record.body.len() / BYTES_PER_COST)
        });
        drop(index);
        self.hub.scanned_size.fetch_add(walk.take_decoded_size(), Relaxed);
        self.advance_to(walk.next());
        step
    }

    /// Moves on without matching. The live cursors then read for themselves, and each gets its own error if the log is
    /// unreadable.
    pub fn skip_to(&mut self, end: Offset) {
        if end <= self.progress.next {
            return;
        }
        let Audiences { by_selection, members, stopped, .. } = &mut self.audiences;
        for audience in by_selection.values_mut().filter(|audience| audience.is_collecting) {
            audience.set_due(self.progress.next, members);
            audience.is_collecting = false;
            stopped.push(Arc::clone(&audience.selection));
        }
        self.progress.leader_epoch = self.feed_epoch.max(self.batch_epoch);
        self.advance_to(end);
    }

    fn advance_to(&mut self, next: Offset) {
        self.progress.next = self.progress.next.max(next);
        std::mem::take(&mut self.audiences.stopped).iter().for_each(|selection| self.index().remove(selection));
        self.audiences.members.notify_of_progress();
    }

    /// The matcher keeps its recent batches until the returned value is dropped.
    pub fn keep_recent(&mut self) -> Arc<Mutex<Recent>> {
        let recent = self.recent.upgrade().unwrap_or_default();
        self.recent = Arc::downgrade(&recent);
        recent
    }

    /// The batches were read at `next`, and are about to be walked.
    pub fn add_recent(&self, batches: &Arc<Vec<u8>>) {
        let Some(recent) = self.recent.upgrade() else { return };
        let mut recent = lock(&recent);
        recent.size += batches.len();
        recent.batches.push_back((self.progress.next, Arc::clone(batches)));
        while recent.size > RECENT_SIZE_MAX {
            recent.size -= recent.batches.pop_front().map_or(0, |(_, oldest)| oldest.len());
        }
    }
}

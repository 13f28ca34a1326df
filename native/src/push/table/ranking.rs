//! Finds the keys of the most recent rows, so that a table with `last: 50` loads 50 rows instead of perhaps a million.
//!
//! A *table* keeps a client's copy of some keys of a topic (its *selection*) up to date. It reads them from the *view*, the
//! node's copy in memory of each key's latest record (its *row*). An *incomplete* view has had to drop rows to save memory.
//!
//! A row's *rank* is its timestamp, then its partition, then its offset. The view has no index by rank, so a *ranking* reads the
//! whole selection once: from the view, or from the logs if the view is incomplete. It keeps the `last` highest ranks, and raises
//! its *floor* above each one that it drops. Say `last` is 3, and offsets 1 to 5 of one partition have five keys, written at
//! 10:01 to 10:05. The ranking keeps the keys of offsets 3 to 5, and its floor is the rank just above that of offset 2.
//!
//! Every row at or above the floor therefore has one of the kept keys, or has changed since the ranking began at `mark`. The
//! table sends both kinds. A thread's tables with the same selection share a ranking, and whichever is scheduled next does the
//! next part of the work.
//!
//! Fewer than `last` keys may turn out to have a value, because a kept key can be deleted after lower ranks were dropped, or
//! can have a newer tombstone in another partition. Long keys also leave room for fewer. The client then asks for more. See
//! "A table with `last`" in docs/internals/tables.md.

use super::pages::{Place, VISITS_MAX, visit_keys};
use super::rows::{Key, rank_of};
use super::state::Unread;
use super::view::View;
use super::{Mark, Sequence};
use crate::protocol::records::key_set::{KEY_SIZE_MAX, KeySet};
use crate::protocol::websocket::Rank;
use crate::push::filter::{Filter, Selection};
use crate::push::scan::Latest;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

/// A finished ranking is reused for this many changes of the view. Beyond that, ranking again is preferred to catching up.
pub const CHANGES_MAX: u64 = 1024;
/// Bounds a ranking's memory. If its keys are longer than this on average, it keeps fewer than `last`.
const AVERAGE_KEY_SIZE_MAX: usize = 384;

pub struct Ranking {
    selection: Arc<Selection>,
    /// The ID that the selection in `found` gets.
    id: u64,
    /// The view's version, and whether it was complete, when the ranking began. The ranking is of no use once either changes.
    conditions: (u64, bool),
    /// The view's position when the ranking began.
    pub mark: Mark,
    /// Set if a partition was unavailable, so that its rows may be missing.
    pub lacks_partition: bool,
    /// Where the ranking continues in a complete view. In an incomplete one, it continues at `unread`.
    place: Place,
    pub unread: Unread,
    pub visited_count: usize,
    keys: BTreeMap<Rank, Key>,
    ranks: HashMap<(Key, u32), Rank>,
    keys_size: usize,
    pub floor: Rank,
    /// The keys to load, once the whole selection has been read.
    pub found: Option<Arc<Selection>>,
}

impl Ranking {
    pub fn new(selection: Arc<Selection>, id: u64, view: &View) -> Self {
        let mark = view.exact_head();
        Self {
            selection,
            id,
            conditions: (view.version(), view.is_complete()),
            lacks_partition: !view.barriers.unavailable().is_empty(),
            place: Place::default(),
            unread: Unread::new(view, &[], if view.is_complete() { &[] } else { &mark.offsets }),
            mark,
            visited_count: 0,
            keys: BTreeMap::new(),
            ranks: HashMap::new(),
            keys_size: 0,
            floor: Rank::default(),
            found: None,
        }
    }

    /// Returns true while the ranking can still be used: the view is as it was, a table can still catch up on the changes since
    /// `mark`, and no partition that the ranking missed has become available.
    pub fn is_valid(&self, view: &View) -> bool {
        let can_catch_up = !view.is_complete() || self.mark.sequence >= view.rows().forgotten();
        let lacks_rows = self.lacks_partition && view.barriers.unavailable().is_empty();
        self.conditions == (view.version(), view.is_complete()) && can_catch_up && !lacks_rows
    }

    /// Returns true if a table that starts to load now should share this ranking. Sharing takes the table back to `mark`: it gets
    /// the tombstones since then, and from an incomplete view also the values of that time.
    ///
    /// Some clients are allowed to see only current rows. For them, `past_until` is the view's change at which their table
    /// began to load. Say `mark` is change 100, key `a` was deleted at 110, and such a table begins at 120. Sharing would send it
    /// the tombstone of `a`, and so reveal that the key existed. It needs a ranking of its own.
    pub fn may_join(&self, view: &View, past_until: Option<Sequence>) -> bool {
        let shows_past = past_until > Some(self.mark.sequence) && (!view.is_complete() || view.deleted_at() > self.mark.sequence);
        self.is_valid(view)
            && !shows_past
            && (self.found.is_none() || view.head().sequence.0 - self.mark.sequence.0 <= CHANGES_MAX)
    }

    /// Visits the next rows of a complete view, or finishes if the logs have been read. Returns the work done, as the
    /// number of keys and filter terms that were looked at.
    pub fn step(&mut self, view: &View) -> usize {
        let (selection, place, mut count) = (Arc::clone(&self.selection), self.place.clone(), 0);
        let mut has_more = !self.unread.is_empty();
        if view.is_complete() && self.found.is_none() {
            let next = visit_keys(view, &selection.filter, &place, |key, rows| {
                for row in rows.iter().filter(|row| !row.is_tombstone) {
                    self.add(key, rank_of(row.partition, row.offset, row.timestamp));
                }
                count += 1;
                count < VISITS_MAX
            });
            has_more = next.is_some();
            self.place = next.unwrap_or_default();
        }
        self.visited_count += count;
        if !has_more && self.found.is_none() {
            self.finish();
        }
        count + selection.filter.terms_count()
    }

    /// Ranks records that a table has read from a partition's log. They are ignored if another table that shares this ranking
    /// has already supplied that range.
    pub fn add_records(&mut self, partition: u32, latest: &Latest) {
        if self.found.is_some() || !self.unread.advance(partition, latest.start(), latest.next()) {
            return;
        }
        for (key, record) in latest.records() {
            let key = Key::from(key);
            self.remove(&key, partition);
            if record.value.is_some() {
                self.add(&key, rank_of(partition, record.offset, record.timestamp));
            }
            self.visited_count += 1;
        }
    }

    fn add(&mut self, key: &Key, rank: Rank) {
        if rank < self.floor {
            return;
        }
        self.remove(key, rank.partition);
        self.keys.insert(rank, Arc::clone(key));
        self.ranks.insert((Arc::clone(key), rank.partition), rank);
        self.keys_size += key.len();
        while self.keys.len() > self.selection.last || self.keys_size > self.selection.last * AVERAGE_KEY_SIZE_MAX {
            let (&lowest, key) = self.keys.first_key_value().expect("an empty ranking is within its limits");
            self.remove(&Arc::clone(key), lowest.partition);
            self.floor = Rank { offset: lowest.offset + 1, ..lowest };
        }
    }

    fn remove(&mut self, key: &Key, partition: u32) {
        if let Some(rank) = self.ranks.remove(&(Arc::clone(key), partition)) {
            self.keys.remove(&rank);
            self.keys_size -= key.len();
        }
    }

    fn finish(&mut self) {
        assert!(self.keys.first_key_value().is_none_or(|(lowest, _)| *lowest >= self.floor), "no kept row is below the floor");
        self.ranks = HashMap::new();
        let keys = std::mem::take(&mut self.keys).into_values().map(|key| Box::<[u8]>::from(&*key));
        // A `KeySet` holds no exact key longer than `KEY_SIZE_MAX`, so such a key goes in as a prefix. That selects nothing
        // unwanted: the table itself selected the key by a prefix, which also matches every key that starts with it.
        let (long, short) = keys.partition(|key| key.len() > KEY_SIZE_MAX);
        let filter = Filter { keys: Some(KeySet::new(short, long)), headers: Vec::new() };
        self.found = Some(Arc::new(Selection { id: self.id, filter, name: String::new(), interval_ms: 0, last: 0 }));
    }
}

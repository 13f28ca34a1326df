//! Reads rows from a view, one page at a time, and shares the encoded pages between tables that want the same keys.
//!
//! A *view* is the node's copy in memory of a topic. It has the latest record of each key (its *row*), and gives each change a
//! sequence number. A *table* keeps a client's copy of some keys (its *selection*) up to date. The selection's filter lists
//! prefixes and exact keys, which are its *terms*. A *stream* is a table that wants every record instead of rows.
//!
//! A *page* is the body of one message. It has either the next changes, or the next rows of a *scan*, which visits the
//! selection's keys in order. It is made in two steps: `Draft::read` copies the rows under the view's lock, and `Draft::finish`
//! compresses them after the lock is released. The page's `Coverage` tells the table where to continue.
//!
//! Besides rows, a page can carry a partition's *log start*, its first offset. When retention deletes records, the view drops
//! their rows without a tombstone. A log start of 500 tells the client to drop its own rows below offset 500 too.
//!
//! Encoding the same rows for each client would be wasteful. Say 1,000 tables with one selection are at sequence number 40. Each
//! asks for `Query::Changes(40)`. The first makes the page, and the other 999 find it in the thread's `PageCache`. The view may
//! have moved on meanwhile. That is harmless, because a table advances only to the position of the page that it has sent.

use super::recent::Newest;
use super::rows::{Key, Row};
use super::view::View;
use super::{Mark, Offsets, Sequence, offset_in};
use crate::protocol::websocket::compress_rows;
use crate::push::ViewId;
use crate::push::filter::{Filter, Selection};
use crate::push::payload::Payload;
use crate::push::walk::BYTES_PER_COST;
use crate::storage::types::Offset;
use std::collections::{HashMap, VecDeque};
use std::ops::Bound::{Excluded, Included};
use std::rc::Rc;

/// A page ends at this size, so that a client on a slow link receives messages steadily.
const PAGE_SIZE: usize = 32 << 10;
/// Bounds the time for which a page holds the view's lock.
pub const VISITS_MAX: usize = 4096;
const COMPRESSED_SIZE_MIN: usize = 4096;
/// Compressing this many bytes costs about as much as visiting a row.
const COMPRESSED_BYTES_PER_COST: usize = 8;
const CACHE_SIZE_MAX: usize = 8 << 20;
const CACHE_ENTRY_OVERHEAD: usize = 512;
/// How long a page is shared once the view has changed. An older one would leave its table too many changes to catch up on.
const CACHED_MS_MAX: u64 = 1000;

/// The keys that a scan sends.
#[derive(Clone, PartialEq, Eq, Hash)]
pub enum Wanted {
    /// The keys that have a value.
    Values,
    /// The keys that have changed after this sequence number, including the deleted ones.
    ChangedAfter(Sequence),
    /// The keys that have a record at or after these offsets, from which a client resumes.
    WrittenFrom(Offsets),
}

impl Wanted {
    fn includes(&self, row: &Row) -> bool {
        match self {
            Self::Values => !row.is_tombstone,
            Self::ChangedAfter(sequence) => row.sequence > *sequence,
            Self::WrittenFrom(offsets) => row.offset >= offset_in(offsets, row.partition),
        }
    }
}

/// Where a scan continues. `term` counts the filter's prefixes first, and then its exact keys. `after` is the last key that was
/// visited in that term.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub struct Place {
    term: usize,
    after: Option<Key>,
}

impl Place {
    /// Returns the place after this key, which must start with the filter's first prefix.
    pub fn after(key: &[u8]) -> Self {
        Self { term: 0, after: Some(key.into()) }
    }
}

#[derive(Clone, PartialEq, Eq, Hash)]
pub enum Query {
    /// Visits the view's changes, oldest first. It is cheaper if there are few.
    Changes(Sequence),
    /// Visits the selection's keys in order. It is cheaper if those are few. A table that cannot keep up needs it too: each write
    /// moves a key to the end of the changes, so `Changes` might never get as far as a key that is written all the time.
    Scan(Wanted, Place),
    /// Reads the newest records for a stream. The number is the sum of the log starts. It changes when records are deleted, so
    /// that a cached page with those records is not found again.
    Newest(Newest, u64),
}

/// A number of keys, and the bytes of their rows.
#[derive(Clone, Copy, Default)]
pub struct Extent {
    pub count: usize,
    pub size: usize,
}

/// A page whose rows are not compressed yet.
pub struct Draft {
    body: Vec<u8>,
    pub covers: Coverage,
}

/// Which part of the view a page covers.
#[derive(Default)]
pub struct Coverage {
    /// The ID of the selection that the page was read with.
    pub selection: u64,
    /// The page has the changes up to here.
    pub position: Mark,
    /// The view's last change when the page was read. The rows can be this recent.
    pub read_at: Sequence,
    pub has_more: bool,
    /// Where a scan continues.
    pub place: Place,
    /// The rows and the terms of the filter that were visited.
    pub visited: Extent,
}

pub struct Page {
    pub payload: Rc<Payload>,
    pub covers: Coverage,
    pub read_ms: u64,
}

impl Draft {
    pub fn new(body: Vec<u8>, position: Mark, selection: u64) -> Self {
        Self { body, covers: Coverage { selection, read_at: position.sequence, position, ..Coverage::default() } }
    }

    pub fn read(view: &View, Selection { id, filter, .. }: &Selection, query: &Query, wall_ms: i64) -> Self {
        let mut draft = Self::new(Vec::new(), view.head().clone(), *id);
        match query {
            Query::Changes(since) => draft.add_changes(view, filter, *since),
            Query::Scan(wanted, place) => draft.covers.has_more = draft.scan(view, filter, wanted, place).is_none(),
            Query::Newest(newest, _) => {
                let recent = view.recent().expect("the view is for streams");
                (draft.body, draft.covers.visited.count) = recent.load(view, filter, *newest, wall_ms);
            }
        }
        draft
    }

    /// Counts one key, and adds its rows if `is_wanted`. Returns false if the page is full.
    ///
    /// A key has one row for each partition that it was written to, and the client shows the newest. Say `a` has a value in
    /// partition 0, and a later tombstone in partition 1. With only the value, the client would show a deleted key. So all rows
    /// of a key go into the same page.
    fn visit(&mut self, rows: &[Row], is_wanted: bool) -> bool {
        self.visit_encoded(rows.iter().map(|row| &*row.encoded), is_wanted)
    }

    fn visit_encoded<'row>(&mut self, rows: impl IntoIterator<Item = &'row [u8]>, is_wanted: bool) -> bool {
        self.covers.visited.count += 1;
        for row in rows {
            self.covers.visited.size += row.len();
            self.body.extend_from_slice(if is_wanted { row } else { &[] });
        }
        self.body.len() < PAGE_SIZE && self.covers.visited.count < VISITS_MAX
    }

    fn add_changes(&mut self, view: &View, filter: &Filter, since: Sequence) {
        assert!(since >= view.forgotten(), "the view has every change that the table lacks");
        // `recent` is set in a view for streams. `full_at` is the change that filled the page, if any did.
        let full_at = if let Some(recent) = view.recent() {
            recent.changes_after(since, filter).find(|(_, row)| !self.visit_encoded([*row], true)).map(|(sequence, _)| sequence)
        } else {
            view.write_log_starts(Some(since), &mut self.body);
            let rows_of = |key: &Key| if filter.matches_key(Some(key)) { view.rows().get(key) } else { &[] };
            view.rows().changes_after(since).find(|(_, key, _)| !self.visit(rows_of(key), true)).map(|(sequence, ..)| sequence)
        };
        if let Some(sequence) = full_at.filter(|sequence| *sequence < self.covers.position.sequence) {
            self.covers.position.sequence = sequence;
            self.covers.has_more = true;
        }
    }

    /// Returns `None` if the page ends before the scan does.
    fn scan(&mut self, view: &View, filter: &Filter, wanted: &Wanted, from: &Place) -> Option<()> {
        let next = visit_keys(view, filter, from, |_, rows| self.visit(rows, rows.iter().any(|row| wanted.includes(row))));
        self.covers.visited.count += next.as_ref().map_or(filter.terms_count().max(1), |place| place.term + 1) - from.term;
        if let Some(place) = next {
            self.covers.place = place;
            return None;
        }
        // The log starts go into the last page, because they can advance during the scan. Say the client has key `z` from offset
        // 10, and the view has it from 20. If the log start moves to 30 before the scan gets to `z`, the view drops that row, and
        // only the new log start removes the client's.
        match wanted {
            Wanted::Values => {}
            Wanted::ChangedAfter(since) => view.write_log_starts(Some(*since), &mut self.body),
            Wanted::WrittenFrom(_) => view.write_log_starts(None, &mut self.body),
        }
        Some(())
    }

    /// Compresses the rows if that is allowed and makes them smaller. Returns the page, and the cost of the work to make it.
    pub fn finish(self, may_compress: bool, read_ms: u64) -> (Page, usize) {
        let Self { body, covers } = self;
        let compresses = may_compress && body.len() >= COMPRESSED_SIZE_MIN;
        let cost = covers.visited.count + body.len() / if compresses { COMPRESSED_BYTES_PER_COST } else { BYTES_PER_COST };
        let compressed = compresses.then(|| compress_rows(&body)).filter(|compressed| compressed.len() < body.len());
        // A `Payload` usually holds record batches. Rows have no use for its offsets and leader epoch.
        let payload = Rc::new(Payload::owned(Offset(0), Offset(0), -1, compressed.unwrap_or(body)));
        (Page { payload, covers, read_ms }, cost)
    }
}

/// Visits the filter's keys until `visit` returns false, and then returns where to continue.
pub fn visit_keys(view: &View, filter: &Filter, from: &Place, mut visit: impl FnMut(&Key, &[Row]) -> bool) -> Option<Place> {
    // A filter without keys selects all of them, as the empty prefix does.
    let all = [Box::default()];
    let (prefixes, keys) = filter.keys.as_ref().map_or((&all[..], &[][..]), |set| (set.prefixes(), set.keys()));
    for (term, bytes) in prefixes.iter().chain(keys).enumerate().skip(from.term) {
        let start = from.after.as_deref().filter(|_| term == from.term).map_or(Included(&**bytes), Excluded);
        let matches = |key: &[u8]| if term < prefixes.len() { key.starts_with(bytes) } else { *key == **bytes };
        for (key, rows) in view.rows().keys_from(start).take_while(|(key, _)| matches(key)) {
            if !visit(key, rows) {
                return Some(Place { term, after: Some(Key::clone(key)) });
            }
        }
    }
    None
}

/// The key of the cache. A table can use another table's page only if all of these are equal.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct PageName {
    pub view: ViewId,
    /// The view's version, which rises when all its tables must load again.
    pub version: u64,
    pub selection: u64,
    pub query: Query,
    pub may_compress: bool,
}

/// The newest pages of one thread.
#[derive(Default)]
pub struct PageCache {
    pages: HashMap<PageName, Rc<Page>>,
    /// Oldest first, each with its size.
    order: VecDeque<(PageName, usize)>,
    size: usize,
}

impl PageCache {
    /// Returns the cached page unless it is too old. That includes a page after which the view has dropped (*forgotten*) changes,
    /// because a table could not continue from it.
    pub fn get(&self, name: &PageName, view: &View, now_ms: u64) -> Option<Rc<Page>> {
        let is_usable = |Page { covers: Coverage { position, .. }, read_ms, .. }: &Page| {
            position.sequence >= view.forgotten()
                && (now_ms <= read_ms + CACHED_MS_MAX || position.sequence == view.head().sequence)
        };
        self.pages.get(name).filter(|page| is_usable(page)).cloned()
    }

    pub fn insert(&mut self, name: PageName, page: &Rc<Page>) {
        let size = CACHE_ENTRY_OVERHEAD + page.payload.size;
        self.size += size;
        self.order.push_back((name.clone(), size));
        self.pages.insert(name, Rc::clone(page));
        while self.size > CACHE_SIZE_MAX {
            let (name, size) = self.order.pop_front().expect("only pages take memory");
            self.pages.remove(&name);
            self.size -= size;
        }
    }
}

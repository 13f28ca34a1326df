//! Decides what one table sends next. This is a state machine, and does no I/O.
//!
//! A *table* keeps a client's copy of some keys of a topic (its *selection*) up to date. It reads them from the *view*, the
//! node's copy in memory of each key's latest record (its *row*). The view numbers its changes. For each message, `tables.rs`
//! calls `plan` to learn which *page* of rows to read, `advance` to move past that page, and `message_head` for the flags.
//!
//! One table's life shows how the fields work together. `state` says where the next page comes from, `load` whether the client
//! has its first full copy, and `sync` whether it still waits to hear that it has every write from before its request.
//!
//! 1. The client opens the table: `state` is `Opening`, `barrier` is 7, and `sync` is `AwaitsBarrier`. A *barrier* asks the
//!    leaders where their logs end. It is *reached* once the view has read that far, and *confirmed* if every leader answered.
//! 2. Barrier 7 is confirmed at change 38. `plan` starts the *load*: `goal` becomes 38, `load` `ResetPending`, `state`
//!    `Scanning`, and `sync` `AwaitsRows`. A *scan* visits the selection's keys in the view.
//! 3. The first page is read at change 40. Its message has `is_reset` and `is_partial`, and `load` becomes `Running`.
//! 4. The last page is read at change 55, so `newest_sent` is 55. But a key of the first page may have changed at 47, so
//!    `position`, up to which the client has every change, becomes only 40. `state` becomes `Following`.
//! 5. `position` has passed `goal`, so that page's message has `is_synced` and no `is_partial`. `load` becomes `Finished`, and
//!    `sync` `NotAsked`. The next pages have the changes after 40. A row may thus be sent twice, but none is missed.
//! 6. The table keeps up, and the view has a recent confirmed barrier. So a message says that the table is *live*, the opposite
//!    of *stale*, and `load` becomes `HasBeenLive`.
//! 7. The client stalls at `position` 60 while the view goes on to 9000. The selection has only 200 rows (`extent`), so
//!    `choose_source` scans them for changes, which is shorter. `state` is `Scanning` and then `Following`; `load` is unchanged.
//!
//! Steps 2 and 7 can take other routes (see "A table" in docs/internals/tables.md):
//!
//! - A view that does not fit in memory is *incomplete*, and *forgets* old changes. TypeScript then reads the rows from the
//!   partitions' logs (`Backfilling`).
//! - A client that reconnects brings a *checkpoint*, a list of offsets. It keeps its rows, and loads only the later ones.
//! - A selection with `last: 50` first finds the keys of its 50 newest rows (`Ranking`), and loads only those.
//! - A *stream* is a table that wants every record, not only rows. Its load is one page of the latest records (`Newest`).

use super::pages::{Draft, Extent, Page, Place, Query, Wanted};
use super::ranking::{CHANGES_MAX, Ranking};
use super::recent::Newest;
use super::rows::row_of;
use super::view::View;
use super::{Mark, Offsets, Sequence, checkpoint, offset_in};
use crate::protocol::websocket::{Rank, RowsHead, write_log_start};
use crate::push::filter::Selection;
use crate::push::hub::Hub;
use crate::push::scan::Latest;
use crate::storage::types::Offset;
use std::cell::RefCell;
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;

/// A table or a view becomes live below this lag. The gap to the lag at which it becomes stale keeps it from flapping.
pub const LIVE_BELOW_MS: u64 = 1000;
pub const STALE_ABOVE_MS: u64 = 2000;
/// A live table becomes stale once it has had unsent changes for this long. That is less than `STALE_ABOVE_MS`, because a table
/// that waits for a slow client is checked only when its connection's heartbeat is sent.
const BLOCKED_MS_MAX: u64 = 1500;
/// A table that has not reached the view's last change for this long scans its keys instead. Each write moves a key to the end of
/// the view's changes, so the table might never get as far as a key that is written all the time.
const CHASE_MS_MAX: u64 = 500;
const CHECKPOINT_SIZE_MIN: usize = 64 << 10;
const CHECKPOINT_EVERY_MS: u64 = 10_000;
const RANGES_MAX: usize = 128;
/// A page can carry a partition's log start, and the client then drops its rows below that offset. This value drops them all.
const OFFSET_MAX: u64 = (1 << 53) - 1;

enum State {
    /// The table waits for a barrier, perhaps with the client's checkpoint, and then starts a load. It returns here from any
    /// state if the view reads a partition again, or if a partition that it lacks is back.
    Opening(Box<[u8]>),
    /// The table sends the view's changes, until it falls too far behind. `is_chasing` is set if the last page left some unsent.
    Following { is_chasing: bool },
    /// The table waits for its ranking, which tables with the same selection share. It is `None` until the first call of `rank`,
    /// which comes only when the client can take a message. A ranking chosen sooner could be outdated by then.
    Ranking(Option<Rc<RefCell<Ranking>>>),
    /// A stream loads the newest records. That takes one page, which ends this state.
    Newest(Newest),
    /// The table sends the selection's rows from the view. The last page ends this state.
    Scanning(Box<Scan>),
    /// The table sends rows that TypeScript reads from the logs. The last page ends this state.
    Backfilling(Box<Backfill>),
}

/// How far the table's latest load has come. The load outlasts the `State` that reads its rows, because the table must then also
/// reach `goal`. A new load can start in any of these states.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Load {
    /// The load replaces all of the client's rows. The next message says so with `is_reset`, which ends this state.
    ResetPending,
    /// The table waits for its barrier or sends rows, and its messages have `is_partial`. Reaching `goal` ends this state.
    Running,
    /// The client has the whole load. The first message with `is_live` ends this state.
    Finished,
    /// The table has been live since the load. With `last`, it may now load again instead of catching up. A load ends this state.
    HasBeenLive,
}

struct Scan {
    wanted: Wanted,
    place: Place,
    /// The scan would miss rows if the view forgot a later change than this.
    forgotten_max: Sequence,
    /// The position and the time of the page that was read first. A page that another table has read can be older than the pages
    /// that were sent before it.
    oldest: Option<(Mark, u64)>,
    visited: Extent,
}

/// The offsets that a backfill or a ranking has yet to read, by partition. The last entry is read next.
pub struct Unread(Vec<(u32, Range<Offset>)>);

impl Unread {
    pub fn new(view: &View, from: &[Offset], until: &[Offset]) -> Self {
        let ranges = (0..until.len() as u32).rev().map(|index| (index, offset_in(from, index)..offset_in(until, index)));
        Self(ranges.filter(|(partition, range)| range.start.max(view.log_start(*partition)) < range.end).collect())
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Gives up the partitions that are unavailable. Returns true if there were any.
    fn skip_unavailable(&mut self, view: &View) -> bool {
        let count = self.0.len();
        self.0.retain(|(partition, _)| view.barriers.unavailable().binary_search(partition).is_err());
        self.0.len() < count
    }

    fn ranges(&mut self, view: &View, is_ranked: bool) -> Vec<BackfillRange> {
        let range_of = |(partition, range): &mut (u32, Range<Offset>)| {
            let log_start = view.log_start(*partition);
            range.start = range.start.clamp(log_start.min(range.end), range.end);
            BackfillRange { partition: *partition, offsets: range.clone(), log_start, is_ranked }
        };
        self.0.iter_mut().rev().take(RANGES_MAX).map(range_of).collect()
    }

    /// Moves past a read. Returns false if the read is not of the next offsets.
    pub fn advance(&mut self, partition: u32, from: Offset, next: Offset) -> bool {
        let is_next = |(of, range): &&mut (u32, Range<Offset>)| *of == partition && (from..=next).contains(&range.start);
        let Some((_, range)) = self.0.last_mut().filter(is_next) else { return false };
        range.start = next;
        self.0.pop_if(|(_, range)| range.is_empty());
        true
    }
}

struct Backfill {
    unread: Unread,
    until: Mark,
    started_ms: u64,
    /// Set if the backfill starts at the beginning of the logs, so that the client needs no tombstones.
    is_load: bool,
    /// Set if compaction may have removed a record because one after `until` replaces it. The backfill would then lack that key.
    is_overtaken: bool,
    /// The client has been sent the partitions' log starts as they were at this change.
    trimmed_at: Sequence,
    /// What TypeScript has read for the next page.
    body: Vec<u8>,
}

pub struct BackfillRange {
    pub partition: u32,
    pub offsets: Range<Offset>,
    pub log_start: Offset,
    pub is_ranked: bool,
}

/// The progress of a client's request to be told when it has every write that was acknowledged before the request.
#[derive(PartialEq, Eq)]
enum SyncRequest {
    NotAsked,
    AwaitsBarrier,
    /// If the topic is a mirror of one in another cluster, it must first have that source's writes up to this time.
    AwaitsSource(u64),
    /// The client gets `is_synced` once the table has reached `goal`.
    AwaitsRows,
}

/// What a table needs for its next message. `Read` is a backfill's read by TypeScript, and `Ranking` is a call of `rank`.
pub enum Need {
    Barrier,
    Nothing,
    Page(Query),
    Read,
    Ranking,
    /// The table has its page already.
    Send(Rc<Page>),
}

pub struct Table {
    pub selection: Arc<Selection>,
    /// Set while the table loads the keys that a ranking has found.
    ranked: Option<Arc<Selection>>,
    /// With `last`, the client has every row whose rank (timestamp, partition, offset) is at least this.
    floor: Rank,
    /// Where a scan of the view starts.
    pub first_place: Place,
    /// Set for a stream. It has the records that the next load wants, and the number of records for each later load.
    stream: Option<(Newest, usize)>,
    /// Set if the client must not see the past: it gets nothing that was replaced or deleted up to this change.
    past_until: Option<Sequence>,
    state: State,
    position: Mark,
    /// The table must reach this change before it has loaded, or is synced.
    goal: Sequence,
    /// Set after a backfill with `is_overtaken`. This barrier covers the missing records, and sets `goal` once it is reached.
    goal_barrier: Option<u64>,
    /// The table is not live before this change. The earlier ones may be of any age, because the view was stale or this thread
    /// stalled.
    live_from: Sequence,
    /// The latest change at which a sent page was read (step 4 above). An older page could overwrite newer rows at the client.
    newest_sent: Sequence,
    /// The number of the barrier that the table needs.
    barrier: u64,
    sync: SyncRequest,
    /// The view's version when the load started. The view raises it to make all its tables load again.
    version: u64,
    load: Load,
    /// Set if a load or a backfill has left out an unavailable partition. The table is stale, and loads again when that is back.
    lacks_partition: bool,
    /// Set while the table has changes to send: the last time at which it had none.
    behind_since_ms: Option<u64>,
    /// The number and bytes of the selection's rows at the last scan. They decide when to scan, and whether to send checkpoints.
    extent: Extent,
    /// A page that is ready, but that the connection could not take yet.
    held: Option<Rc<Page>>,
    checkpoint_due_ms: u64,
    /// The `is_partial` and `is_live` flags of the last message. They are independent: a live table is partial while it
    /// backfills.
    told_partial: bool,
    told_live: bool,
}

impl Table {
    /// The table does nothing until `sync` is called.
    pub fn new(selection: Arc<Selection>, checkpoint: &[u8]) -> Self {
        Self {
            selection,
            ranked: None,
            floor: Rank::default(),
            first_place: Place::default(),
            stream: None,
            past_until: None,
            state: State::Opening(checkpoint.into()),
            position: Mark::default(),
            goal: Sequence::default(),
            goal_barrier: None,
            live_from: Sequence::default(),
            newest_sent: Sequence::default(),
            barrier: u64::MAX,
            sync: SyncRequest::NotAsked,
            version: 0,
            load: Load::Running,
            lacks_partition: false,
            behind_since_ms: None,
            extent: Extent::default(),
            held: None,
            checkpoint_due_ms: 0,
            told_partial: true,
            told_live: false,
        }
    }

    /// Hides replaced values and deleted keys from the client. Call it before `sync`. The checkpoint is dropped, because resuming
    /// from it would name the keys that were deleted since.
    pub fn hide_past(&mut self) {
        (self.past_until, self.state) = (Some(Sequence::default()), State::Opening(Box::default()));
    }

    /// Makes the table a stream. Call it before `sync`. Tables share cached pages, and one read before this stream opened would
    /// have records that are no longer among the newest. `hide_past` makes `may_share` refuse such a page.
    pub fn make_stream(&mut self, first: Newest, later_count: usize) {
        self.stream = Some((first, later_count));
        self.hide_past();
    }

    /// Whether TypeScript's reads must leave out tombstones, and the values that later records of the range replace.
    pub fn reads_current_only(&self) -> bool {
        self.past_until.is_some() && matches!(&self.state, State::Backfilling(backfill) if backfill.is_load)
    }

    pub fn sync(&mut self, barrier: u64) {
        self.barrier = barrier;
        self.sync = SyncRequest::AwaitsBarrier;
    }

    /// Keeps the table stale until its position has reached this change.
    pub fn catch_up_with(&mut self, sequence: Sequence) {
        self.live_from = sequence;
    }

    pub fn must_catch_up(&self) -> bool {
        self.position.sequence < self.live_from
    }

    pub fn awaits_barrier(&self) -> bool {
        let awaits_sync = matches!(self.sync, SyncRequest::AwaitsBarrier | SyncRequest::AwaitsSource(_));
        awaits_sync || self.goal_barrier.is_some() || matches!(self.state, State::Opening(_))
    }

    pub fn is_loading(&self) -> bool {
        matches!(self.load, Load::ResetPending | Load::Running)
    }

    /// The selection that the next page is read with.
    pub fn source(&self) -> &Arc<Selection> {
        self.ranked.as_ref().unwrap_or(&self.selection)
    }

    /// Returns true if the table has sent every selected change up to `due`, and is not loading or catching up.
    pub fn is_settled(&self, due: Sequence) -> bool {
        self.has_reached_goal() && self.position.sequence >= due.max(self.live_from)
    }

    fn has_reached_goal(&self) -> bool {
        matches!(self.state, State::Following { is_chasing: false })
            && self.position.sequence >= self.goal
            && self.goal_barrier.is_none()
    }

    /// Called for an idle table, when nothing that it has selected has changed up to `mark`.
    pub fn skip_to(&mut self, mark: &Mark) {
        assert!(matches!(self.state, State::Following { is_chasing: false }), "a table skips changes only when it is idle");
        if mark.sequence >= self.position.sequence {
            self.position = mark.clone();
        }
    }

    /// Changes the state if the view calls for it, and returns what the next message needs. The table is to reach change `due`.
    pub fn plan(&mut self, view: &View, due: Sequence, now_ms: u64) -> Need {
        let barriers = &view.barriers;
        let is_outdated = self.version != view.version() || (self.lacks_partition && barriers.unavailable().is_empty());
        if is_outdated && !matches!(self.state, State::Opening(_)) {
            self.state = State::Opening(Box::default());
            self.load = Load::Running;
        }
        if let State::Opening(checkpoint) = &self.state {
            // A stream's start must be known in every partition.
            if self.stream.map_or(barriers.reached(), |_| barriers.confirmed()).number < self.barrier {
                return Need::Barrier;
            }
            self.lacks_partition = barriers.confirmed().number < self.barrier;
            let offsets = checkpoint::decode(checkpoint, self.fingerprint(view), view.offsets());
            self.start_load(view, offsets.filter(|_| !self.lacks_partition).map(Offsets::from), now_ms);
        }
        // Move `sync` on. `source_ms` is set only for a mirror, so any other topic passes both steps at once.
        let confirmed = barriers.confirmed();
        if self.sync == SyncRequest::AwaitsBarrier && !self.lacks_partition && confirmed.number >= self.barrier {
            self.sync = SyncRequest::AwaitsSource(confirmed.started_ms);
        }
        let covers = |asked_ms| confirmed.number > 0 && confirmed.source_ms.is_none_or(|source_ms| source_ms >= asked_ms);
        if matches!(self.sync, SyncRequest::AwaitsSource(asked_ms) if covers(asked_ms)) {
            self.sync = SyncRequest::AwaitsRows;
            self.goal = self.goal.max(confirmed.sequence);
        }
        if let Some(number) = self.goal_barrier.filter(|_| self.held.is_none()) {
            if barriers.reached().number < number {
                return Need::Barrier;
            }
            self.lacks_partition |= barriers.confirmed().number < number;
            (self.goal, self.goal_barrier) = (barriers.reached().sequence, None);
        }
        if self.held.is_none() && self.is_settled(due) {
            return Need::Nothing;
        }
        if self.held.is_none() {
            self.behind_since_ms.get_or_insert(now_ms);
            self.choose_source(view, now_ms);
        }
        if let State::Backfilling(backfill) = &mut self.state
            && backfill.unread.is_empty()
        {
            if std::mem::take(&mut backfill.is_overtaken) {
                self.goal_barrier = Some(barriers.next_number());
            }
            self.end_read();
        }
        if let Some(page) = self.held.take() {
            return Need::Send(page);
        }
        match &self.state {
            State::Scanning(scan) => Need::Page(Query::Scan(scan.wanted.clone(), scan.place.clone())),
            State::Newest(newest) => {
                // The query is also the key of the page cache. The sum of the log starts is only a version number in that key: it
                // changes when records are deleted, so a cached page that still has them is not found again.
                let log_starts = (0..).zip(view.offsets()).map(|(partition, _)| view.log_start(partition).0);
                Need::Page(Query::Newest(*newest, log_starts.fold(0, u64::wrapping_add)))
            }
            State::Backfilling(_) => Need::Read,
            State::Ranking(_) => Need::Ranking,
            _ => Need::Page(Query::Changes(self.position.sequence)),
        }
    }

    /// Switches to a scan, a backfill or a new load if the view lacks the table's next changes, or if that way is shorter.
    fn choose_source(&mut self, view: &View, now_ms: u64) {
        let forgotten = view.forgotten();
        let changes_count = view.head().sequence.0 - self.position.sequence.0;
        // With `last`, a table that is far behind loads the newest rows again instead of sending every change.
        let may_skip = self.load == Load::HasBeenLive && self.selection.last > 0;
        if may_skip && self.lag_ms(now_ms) > STALE_ABOVE_MS && changes_count > CHANGES_MAX + self.selection.last as u64 {
            self.start_load(view, None, now_ms);
        }
        // Give up a scan if the view has dropped rows that it needs. A scan for changes gets another source below.
        if let State::Scanning(scan) = &self.state {
            match scan.wanted {
                Wanted::ChangedAfter(_) if forgotten > scan.forgotten_max => self.state = State::Following { is_chasing: false },
                Wanted::ChangedAfter(_) => {}
                _ if forgotten > scan.forgotten_max || !view.is_complete() => self.start_load(view, None, now_ms),
                _ => {}
            }
        }
        let State::Following { is_chasing } = self.state else { return };
        let since = self.position.sequence;
        let has_chased_long = is_chasing && self.lag_ms(now_ms) > CHASE_MS_MAX;
        if let Some((_, count)) = self.stream {
            // Its client keeps only that many records, so the others are skipped like the replaced values of a table.
            if since < forgotten || (has_chased_long && view.head().sequence.0 - since.0 > count as u64) {
                self.start_load(view, None, now_ms);
            }
            return;
        }
        // If `since < forgotten`, the view has dropped changes that the table lacks. An incomplete view's table backfills them
        // from the log, which also has replaced values. Say the table is at change 90, because it shared an older ranking, and
        // must hide what was replaced up to 100 (`past_until`). A backfill from 90 could reveal that, so it loads again.
        if since < forgotten && (view.is_complete() || self.past_until > Some(since)) {
            self.start_load(view, None, now_ms);
        } else if since < forgotten {
            self.start_backfill(view, Some(Arc::clone(&self.position.offsets)), view.exact_head(), now_ms);
        } else if has_chased_long || changes_count > self.extent.count as u64 {
            self.start_scan(Wanted::ChangedAfter(since), since);
        }
    }

    /// Starts to send all rows, or those from the offsets of a checkpoint.
    fn start_load(&mut self, view: &View, from: Option<Offsets>, now_ms: u64) {
        assert!(from.is_none() || self.past_until.is_none(), "a table that hides the past has no checkpoint");
        let from = from.filter(|offsets| self.selection.last == 0 && (!view.is_complete() || view.has_changes_from(offsets)));
        self.version = view.version();
        (self.goal, self.goal_barrier) = (view.barriers.reached().sequence, None);
        self.past_until = self.past_until.and(Some(self.goal));
        self.held = None;
        self.ranked = None;
        self.checkpoint_due_ms = 0;
        // If the load lacks a partition, the client keeps the rows that it has.
        self.load = if from.is_none() && !self.lacks_partition { Load::ResetPending } else { Load::Running };
        self.extent = Extent { count: 0, size: if from.is_some() { CHECKPOINT_SIZE_MIN } else { 0 } };
        if let Some((newest, later_count)) = &mut self.stream {
            self.state = State::Newest(*newest);
            newest.count = *later_count;
            return;
        }
        match from {
            _ if self.selection.last > 0 => self.state = State::Ranking(None),
            _ if !view.is_complete() => self.start_backfill(view, from, view.exact_head(), now_ms),
            Some(offsets) => self.start_scan(Wanted::WrittenFrom(offsets), view.forgotten()),
            None => self.start_scan(Wanted::Values, Sequence(u64::MAX)),
        }
    }

    /// Does the next part of the table's ranking. `newest` is the latest ranking of the tables with this selection, which this
    /// one joins if it can. Returns the cost of the work, or `None` if TypeScript must read the log for it.
    pub fn rank(&mut self, view: &View, newest: &mut Option<Rc<RefCell<Ranking>>>, hub: &Hub, now_ms: u64) -> Option<usize> {
        let State::Ranking(own) = &mut self.state else { unreachable!("the table has asked for a ranking") };
        let shared = own.take().filter(|ranking| ranking.borrow().is_valid(view)).unwrap_or_else(|| {
            newest.take_if(|ranking| !ranking.borrow().may_join(view, self.past_until));
            let create = || Rc::new(RefCell::new(Ranking::new(Arc::clone(&self.selection), hub.new_id(), view)));
            Rc::clone(newest.get_or_insert_with(create))
        });
        *own = Some(Rc::clone(&shared));
        let mut ranking = shared.borrow_mut();
        let cost = ranking.step(view);
        let Some(found) = ranking.found.clone() else { return view.is_complete().then_some(cost) };
        (self.ranked, self.floor, self.goal) = (Some(found), ranking.floor, view.head().sequence);
        self.lacks_partition |= ranking.lacks_partition;
        if view.is_complete() {
            let (oldest, visited) = (Some((ranking.mark.clone(), 0)), Extent { count: ranking.visited_count, size: 0 });
            let scan =
                Scan { wanted: Wanted::Values, place: Place::default(), forgotten_max: Sequence(u64::MAX), oldest, visited };
            self.state = State::Scanning(Box::new(scan));
        } else {
            self.start_backfill(view, None, ranking.mark.clone(), now_ms);
        }
        Some(cost)
    }

    fn start_scan(&mut self, wanted: Wanted, forgotten_max: Sequence) {
        let scan = Scan { wanted, place: self.first_place.clone(), forgotten_max, oldest: None, visited: Extent::default() };
        self.state = State::Scanning(Box::new(scan));
    }

    fn start_backfill(&mut self, view: &View, from: Option<Offsets>, until: Mark, started_ms: u64) {
        let (mut body, is_load) = (Vec::new(), from.is_none());
        if !is_load {
            view.write_log_starts((!self.is_loading()).then_some(self.position.sequence), &mut body);
        }
        let unread = Unread::new(view, &from.unwrap_or_default(), &until.offsets);
        let backfill = Backfill { unread, trimmed_at: until.sequence, until, started_ms, is_load, is_overtaken: false, body };
        self.state = State::Backfilling(Box::new(backfill));
    }

    // TypeScript reads for a backfill, and its result becomes the next page.

    /// Returns the next ranges to read, in order. It leaves out the partitions that are unavailable.
    pub fn ranges(&mut self, view: &View) -> Vec<BackfillRange> {
        if let State::Ranking(Some(ranking)) = &self.state {
            let ranking = &mut *ranking.borrow_mut();
            ranking.lacks_partition |= ranking.unread.skip_unavailable(view);
            return ranking.unread.ranges(view, true);
        }
        let State::Backfilling(backfill) = &mut self.state else { return Vec::new() };
        self.lacks_partition |= backfill.unread.skip_unavailable(view);
        // The ranges skip records that retention has deleted. One of those may have replaced a row that the client has, so the
        // client is sent the new log starts, which make it drop that row.
        view.write_log_starts(Some(std::mem::replace(&mut backfill.trimmed_at, view.head().sequence)), &mut backfill.body);
        self.held.as_ref().map_or_else(|| backfill.unread.ranges(view, false), |_| Vec::new())
    }

    /// Takes the records of the first range, and the log start if that is in the range. Returns the bytes that it will send.
    pub fn add_rows(&mut self, partition: u32, latest: &Latest, log_start: Option<Offset>) -> usize {
        if let State::Ranking(Some(ranking)) = &self.state {
            ranking.borrow_mut().add_records(partition, latest);
        }
        let is_loading = self.is_loading();
        let State::Backfilling(backfill) = &mut self.state else { return 0 };
        backfill.is_overtaken |= latest.replaced_below > offset_in(&backfill.until.offsets, partition);
        let old_size = backfill.body.len();
        latest.records().for_each(|(key, record)| backfill.body.extend_from_slice(&row_of(partition, Some(key), &record)));
        let size = backfill.body.len() - old_size;
        log_start.into_iter().for_each(|offset| write_log_start(partition, offset.0, &mut backfill.body));
        self.extent.size += if is_loading { size } else { 0 };
        assert!(backfill.unread.advance(partition, latest.start(), latest.next()), "the ranges are read in order");
        size
    }

    /// Reads the first range's partition again from its beginning, because compaction may have removed a tombstone before the
    /// backfill got to it. The client first drops its rows of that partition.
    pub fn restart_range(&mut self) {
        // A backfill filters out replaced values only if it is a load. So a table that hides the past starts a new load instead.
        if self.past_until.is_some() && matches!(&self.state, State::Backfilling(backfill) if !backfill.is_load) {
            (self.state, self.load) = (State::Opening(Box::default()), Load::Running);
        }
        let State::Backfilling(backfill) = &mut self.state else { return };
        let Some((partition, range)) = backfill.unread.0.last_mut() else { return };
        write_log_start(*partition, OFFSET_MAX, &mut backfill.body);
        range.start = Offset(0);
    }

    /// Turns what has been read into the next page, and returns the cost of that work.
    pub fn end_read(&mut self) -> usize {
        let (selection, may_compress) = (self.source().id, self.is_loading());
        let (State::Backfilling(backfill), None) = (&mut self.state, &self.held) else { return 0 };
        let mut draft = Draft::new(std::mem::take(&mut backfill.body), backfill.until.clone(), selection);
        draft.covers.has_more = !backfill.unread.is_empty();
        let (page, cost) = draft.finish(may_compress, backfill.started_ms);
        self.held = Some(Rc::new(page));
        cost
    }

    // Sending.

    /// Keeps a page that cannot be sent yet. No memory limit counts it, so it is dropped before a long wait and read again later.
    /// A backfill's page is always kept, because the backfill has already moved past it.
    pub fn hold(&mut self, page: Rc<Page>, is_wait_long: bool) {
        self.held = (!is_wait_long || matches!(self.state, State::Backfilling(_))).then_some(page);
    }

    /// Returns true if a page, perhaps read for another table, is recent enough. A load must not show a hidden past, and a later
    /// page must not replace the client's rows with older ones.
    pub fn may_share(&self, page: &Page) -> bool {
        page.covers.read_at >= if self.is_loading() { self.past_until.unwrap_or_default() } else { self.newest_sent }
    }

    /// Moves past a page that is being sent.
    pub fn advance(&mut self, page @ Page { covers, read_ms, .. }: &Page) {
        assert_eq!(covers.selection, self.source().id, "a page is sent only for the selection that it was read with");
        assert!(self.may_share(page), "a page has no rows that are too old for its table");
        let mut oldest = (covers.position.clone(), *read_ms);
        self.newest_sent = self.newest_sent.max(covers.read_at);
        match &mut self.state {
            State::Scanning(scan) => {
                oldest = scan.oldest.take().filter(|(old, _)| old.sequence <= covers.position.sequence).unwrap_or(oldest);
                scan.visited =
                    Extent { count: scan.visited.count + covers.visited.count, size: scan.visited.size + covers.visited.size };
                scan.place = covers.place.clone();
                scan.oldest = Some(oldest.clone());
                if !covers.has_more {
                    self.extent = Extent { size: scan.visited.size.max(self.extent.size), ..scan.visited };
                }
            }
            State::Following { is_chasing } if covers.has_more => {
                *is_chasing = true;
                self.position.sequence = covers.position.sequence;
            }
            _ => {}
        }
        if !covers.has_more {
            self.state = State::Following { is_chasing: false };
            self.behind_since_ms = self.behind_since_ms.max(Some(oldest.1));
            self.position = oldest.0;
            self.ranked = None;
        }
    }

    /// Called when nothing more is due.
    pub fn clear_lag(&mut self) {
        self.behind_since_ms = None;
    }

    fn lag_ms(&self, now_ms: u64) -> u64 {
        self.behind_since_ms.map_or(0, |since_ms| now_ms.saturating_sub(since_ms))
    }

    fn is_live(&self, Freshness { is_fresh, now_ms, .. }: Freshness) -> bool {
        let lag_ms = self.lag_ms(now_ms);
        let keeps_up = if self.told_live { lag_ms <= BLOCKED_MS_MAX } else { lag_ms < LIVE_BELOW_MS && self.has_reached_goal() };
        is_fresh && keeps_up && !self.must_catch_up() && !self.is_loading() && !self.lacks_partition
    }

    fn fingerprint(&self, view: &View) -> u64 {
        checkpoint::fingerprint(view.logs, &self.selection.name)
    }

    /// Returns the head of the message for a body, or `None` if there is no body and nothing to tell.
    pub fn message_head(&mut self, view: &View, has_body: bool, freshness: Freshness) -> Option<RowsHead> {
        let is_at_goal = self.has_reached_goal();
        let (is_reset, has_loaded) = (self.load == Load::ResetPending, is_at_goal && self.is_loading());
        self.load = if has_loaded { Load::Finished } else { self.load };
        // After a backfill, the client's copy stays partial until the table has reached `goal`.
        let lacks_rows = self.goal_barrier.is_some() || (self.told_partial && self.position.sequence < self.goal);
        let is_partial = self.is_loading() || lacks_rows || matches!(self.state, State::Backfilling(_));
        let is_synced = is_at_goal && self.sync == SyncRequest::AwaitsRows && !self.lacks_partition;
        let is_live = self.is_live(freshness);
        if !(has_body || has_loaded || is_synced || is_live != self.told_live || (self.told_partial && !is_partial)) {
            return None;
        }
        if is_synced {
            self.sync = SyncRequest::NotAsked;
        }
        // A small table gets no checkpoint, because loading it again is cheap.
        let is_large = self.extent.size >= CHECKPOINT_SIZE_MIN && self.selection.last == 0;
        let mut checkpoint = Vec::new();
        if is_at_goal
            && is_large
            && !self.lacks_partition
            && self.version == view.version()
            && freshness.now_ms >= self.checkpoint_due_ms
        {
            self.checkpoint_due_ms = freshness.now_ms + CHECKPOINT_EVERY_MS;
            checkpoint = checkpoint::encode(self.fingerprint(view), &self.position.offsets);
        }
        self.told_partial = is_partial;
        self.load = if self.load == Load::ResetPending { Load::Running } else { self.load };
        Some(RowsHead {
            is_reset,
            is_synced,
            checkpoint,
            lacks_keys: has_loaded && view.lacks_keys(),
            floor: has_loaded.then_some(self.floor),
            ..self.status(is_live, freshness)
        })
    }

    /// Returns a message if the table is stale, but its client was last told that it is live.
    pub fn become_stale(&mut self, freshness: Freshness) -> Option<RowsHead> {
        (self.told_live && !self.is_live(freshness)).then(|| self.status(false, freshness))
    }

    fn status(&mut self, is_live: bool, freshness: Freshness) -> RowsHead {
        assert!(!is_live || (freshness.is_fresh && !self.must_catch_up() && !self.is_loading()), "a live table is current");
        self.told_live = is_live;
        self.load = if is_live { Load::HasBeenLive } else { self.load };
        let lag_ms = if is_live { 0 } else { freshness.lag_ms.max(self.lag_ms(freshness.now_ms)) };
        RowsHead { is_partial: self.told_partial, is_live, lag_ms, ..RowsHead::default() }
    }
}

/// Whether the view has a recent confirmed barrier, as far as this thread has seen.
#[derive(Clone, Copy)]
pub struct Freshness {
    pub is_fresh: bool,
    /// How long ago the view was last known to be current, or 0 if it never was.
    pub lag_ms: u64,
    pub now_ms: u64,
}

//! Decides what one table sends next. This is a pure state machine over a view.
//!
//! ```text
//!             barrier      ┌─► Scanning ─────┐   the selection's keys, from the view
//!   Opening ─────────────► │                 ├─► Following ─► the view's changes, or again one of the two
//!      ▲                   └─► Backfilling ──┘   the partitions' logs, by the key index
//!      └─ the view has reloaded a partition, or one that was unavailable is back
//! ```

use super::pages::{Draft, Extent, Page, Place, Query, Wanted};
use super::view::View;
use super::{checkpoint, offset_in, Mark, Offsets, Sequence};
use crate::protocol::websocket::{write_log_start, RowsHead};
use crate::push::filter::Selection;
use crate::storage::types::Offset;
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;

/// A table or a view becomes live below this lag. The gap to the lag at which it becomes stale keeps it from flapping.
pub const LIVE_BELOW_MS: u64 = 1000;
pub const STALE_ABOVE_MS: u64 = 2000;
/// A table that waits for its client is checked only with each heartbeat, so it becomes stale at a smaller lag.
const BLOCKED_MS_MAX: u64 = 1500;
/// A table that has not reached the view's last change for this long scans its keys instead. A key that changes all the time is
/// always among the last changes, and would never be sent.
const CHASE_MS_MAX: u64 = 500;
const CHECKPOINT_SIZE_MIN: usize = 64 << 10;
const CHECKPOINT_EVERY_MS: u64 = 10_000;
const RANGES_MAX: usize = 128;
/// As a log start, this makes the client forget a whole partition.
const OFFSET_MAX: u64 = (1 << 53) - 1;

enum State {
    /// Waits for a barrier, perhaps with the client's checkpoint.
    Opening(Box<[u8]>),
    /// `is_chasing` is set if the last page of changes was not the view's last.
    Following {
        is_chasing: bool,
    },
    Scanning(Box<Scan>),
    Backfilling(Box<Backfill>),
}

struct Scan {
    wanted: Wanted,
    place: Place,
    /// The scan would miss rows if the view forgot a later change than this.
    forgotten_max: Sequence,
    /// The position and the time of the page that was read first. A shared one can be older than those before it.
    oldest: Option<(Mark, u64)>,
    visited: Extent,
}

struct Backfill {
    /// The offsets that are still to be read, by partition. The last is next.
    unread: Vec<(u32, Range<Offset>)>,
    until: Mark,
    started_ms: u64,
    /// Whether this is the first pass of a load.
    is_load: bool,
    /// The client knows the log starts up to this change.
    trimmed_at: Sequence,
    /// What TypeScript has read for the next page.
    body: Vec<u8>,
}

pub struct BackfillRange {
    pub partition: u32,
    pub offsets: Range<Offset>,
    pub log_start: Offset,
}

#[derive(PartialEq, Eq)]
enum Sync {
    NotAsked,
    AwaitsBarrier,
    /// The client gets `is_synced` once the table has reached `goal`.
    AwaitsRows,
}

/// What a table needs for its next message.
pub enum Need {
    Barrier,
    Nothing,
    Page(Query),
    Read,
    /// The page that it has already.
    Send(Rc<Page>),
}

pub struct Table {
    pub selection: Arc<Selection>,
    state: State,
    position: Mark,
    /// The table must reach this change before it has loaded, or is synced.
    goal: Sequence,
    /// The client may have rows of this change, which is later than `position` after a scan.
    newest_sent: Sequence,
    /// The number of the barrier that the table needs.
    barrier: u64,
    sync: Sync,
    /// The view's version when the table loaded.
    version: u64,
    is_loading: bool,
    /// The table has loaded while a partition was unavailable. It is stale, and loads again when the partition is back.
    is_provisional: bool,
    /// Set while the table has changes to send: the last time at which it had none.
    behind_since_ms: Option<u64>,
    /// The selection's rows at the last scan.
    extent: Extent,
    /// A page that waits for the outlet.
    held: Option<Rc<Page>>,
    must_reset: bool,
    checkpoint_due_ms: u64,
    /// The flags of the last message.
    was_partial: bool,
    was_live: bool,
}

impl Table {
    /// The table does nothing until `sync` is called.
    pub fn new(selection: Arc<Selection>, checkpoint: &[u8]) -> Self {
        Self {
            selection,
            state: State::Opening(checkpoint.into()),
            position: Mark::default(),
            goal: Sequence::default(),
            newest_sent: Sequence::default(),
            barrier: u64::MAX,
            sync: Sync::NotAsked,
            version: 0,
            is_loading: true,
            is_provisional: false,
            behind_since_ms: None,
            extent: Extent::default(),
            held: None,
            must_reset: false,
            checkpoint_due_ms: 0,
            was_partial: true,
            was_live: false,
        }
    }

    pub fn sync(&mut self, barrier: u64) {
        self.barrier = barrier;
        self.sync = Sync::AwaitsBarrier;
    }

    pub fn awaits_barrier(&self) -> bool {
        self.sync == Sync::AwaitsBarrier || matches!(self.state, State::Opening(_))
    }

    pub fn is_loading(&self) -> bool {
        self.is_loading
    }

    /// Whether the table has every selected change up to `due`, and is not in the middle of anything.
    pub fn is_settled(&self, due: Sequence) -> bool {
        matches!(self.state, State::Following { is_chasing: false }) && self.position.sequence >= due.max(self.goal)
    }

    /// Called for a settled table, when nothing that it has selected has changed up to `mark`.
    pub fn skip_to(&mut self, mark: &Mark) {
        if mark.sequence >= self.position.sequence {
            self.position = mark.clone();
        }
    }

    /// `due` is the change that the table's audience is to reach.
    pub fn plan(&mut self, view: &View, due: Sequence, now_ms: u64) -> Need {
        let barriers = &view.barriers;
        let is_outdated = self.version != view.version() || (self.is_provisional && barriers.unavailable().is_empty());
        if is_outdated && !matches!(self.state, State::Opening(_)) {
            self.state = State::Opening(Box::default());
            self.is_loading = true;
        }
        if let State::Opening(checkpoint) = &self.state {
            if barriers.reached().number < self.barrier {
                return Need::Barrier;
            }
            self.is_provisional = barriers.confirmed().number < self.barrier;
            let offsets = checkpoint::decode(checkpoint, self.fingerprint(view), view.offsets());
            self.load(view, offsets.filter(|_| !self.is_provisional).map(Offsets::from), now_ms);
        }
        if self.sync == Sync::AwaitsBarrier && !self.is_provisional && barriers.confirmed().number >= self.barrier {
            self.sync = Sync::AwaitsRows;
            self.goal = self.goal.max(barriers.confirmed().sequence);
        }
        if self.held.is_none() && self.is_settled(due) {
            return Need::Nothing;
        }
        if self.held.is_none() {
            self.behind_since_ms.get_or_insert(now_ms);
            self.choose_source(view, now_ms);
        }
        if let State::Backfilling(backfill) = &self.state {
            if backfill.unread.is_empty() {
                // Compaction may have removed an unread record in favor of one that was written during the load.
                self.goal = if backfill.is_load { view.head().sequence } else { self.goal };
                self.end_read();
            }
        }
        if let Some(page) = self.held.take() {
            return Need::Send(page);
        }
        match &self.state {
            State::Scanning(scan) => Need::Page(Query::Scan(scan.wanted.clone(), scan.place.clone())),
            State::Backfilling(_) => Need::Read,
            _ => Need::Page(Query::Changes(self.position.sequence)),
        }
    }

    fn choose_source(&mut self, view: &View, now_ms: u64) {
        let forgotten = view.rows().forgotten();
        if let State::Scanning(scan) = &self.state {
            match scan.wanted {
                Wanted::ChangedAfter(_) if forgotten > scan.forgotten_max => self.state = State::Following { is_chasing: false },
                Wanted::ChangedAfter(_) => {}
                _ if forgotten > scan.forgotten_max || !view.is_complete() => self.load(view, None, now_ms),
                _ => {}
            }
        }
        let State::Following { is_chasing } = self.state else { return };
        let since = self.position.sequence;
        let has_chased_long = is_chasing && self.lag_ms(now_ms) > CHASE_MS_MAX;
        if since < forgotten && view.is_complete() {
            self.load(view, None, now_ms);
        } else if since < forgotten {
            self.backfill(view, Some(Arc::clone(&self.position.offsets)), false, now_ms);
        } else if has_chased_long || view.head().sequence.0 - since.0 > self.extent.count as u64 {
            self.scan(Wanted::ChangedAfter(since), since);
        }
    }

    /// Starts to send all rows, or those from the offsets of a checkpoint.
    fn load(&mut self, view: &View, from: Option<Offsets>, now_ms: u64) {
        let from = from.filter(|offsets| !view.is_complete() || view.has_changes_from(offsets));
        self.version = view.version();
        self.goal = view.barriers.reached().sequence;
        self.is_loading = true;
        self.held = None;
        self.checkpoint_due_ms = 0;
        // A provisional load lacks the rows of some partitions, so the client keeps the ones that it has.
        self.must_reset = from.is_none() && !self.is_provisional;
        self.extent = Extent { count: 0, size: if from.is_some() { CHECKPOINT_SIZE_MIN } else { 0 } };
        match from {
            _ if !view.is_complete() => self.backfill(view, from, true, now_ms),
            Some(offsets) => self.scan(Wanted::WrittenFrom(offsets), view.rows().forgotten()),
            None => self.scan(Wanted::Values, Sequence(u64::MAX)),
        }
    }

    fn scan(&mut self, wanted: Wanted, forgotten_max: Sequence) {
        let scan = Scan { wanted, place: Place::default(), forgotten_max, oldest: None, visited: Extent::default() };
        self.state = State::Scanning(Box::new(scan));
    }

    fn backfill(&mut self, view: &View, from: Option<Offsets>, is_load: bool, started_ms: u64) {
        let until = Mark { sequence: view.head().sequence, offsets: view.offsets().collect() };
        let mut body = Vec::new();
        if from.is_some() {
            view.write_log_starts((!self.is_loading).then_some(self.position.sequence), &mut body);
        }
        let from = from.unwrap_or_default();
        let ranges = (0..).zip(view.offsets()).map(|(partition, end)| (partition, offset_in(&from, partition)..end));
        let mut unread: Vec<_> =
            ranges.filter(|(partition, range)| range.start.max(view.log_start(*partition)) < range.end).collect();
        unread.reverse();
        self.state =
            State::Backfilling(Box::new(Backfill { unread, trimmed_at: until.sequence, until, started_ms, is_load, body }));
    }

    // TypeScript reads for a backfill, and its result becomes the next page.

    /// The next ranges to read, in order. Partitions that are unavailable are given up.
    pub fn ranges(&mut self, view: &View) -> Vec<BackfillRange> {
        let State::Backfilling(backfill) = &mut self.state else { return Vec::new() };
        let (count, unavailable) = (backfill.unread.len(), view.barriers.unavailable());
        backfill.unread.retain(|(partition, _)| unavailable.binary_search(partition).is_err());
        self.is_provisional |= backfill.unread.len() < count;
        // A record that is skipped below may have replaced a row that the client has.
        view.write_log_starts(Some(std::mem::replace(&mut backfill.trimmed_at, view.head().sequence)), &mut backfill.body);
        let range_of = |(partition, range): &(u32, Range<Offset>)| BackfillRange {
            partition: *partition,
            offsets: range.start.clamp(view.log_start(*partition).min(range.end), range.end)..range.end,
            log_start: view.log_start(*partition),
        };
        backfill.unread.iter().rev().take(if self.held.is_some() { 0 } else { RANGES_MAX }).map(range_of).collect()
    }

    /// Takes the rows of the first range up to `next`, and the log start if that is in the range. Without `next`, a tombstone
    /// may have been missed, and the partition is read again from its beginning.
    pub fn add_rows(&mut self, rows: &[u8], log_start: Option<Offset>, next: Option<Offset>) {
        let State::Backfilling(backfill) = &mut self.state else { return };
        let Some((partition, range)) = backfill.unread.last_mut() else { return };
        backfill.body.extend_from_slice(rows);
        if let Some(offset) = next.map_or(Some(OFFSET_MAX), |_| log_start.map(|offset| offset.0)) {
            write_log_start(*partition, offset, &mut backfill.body);
        }
        self.extent.size += if self.is_loading { rows.len() } else { 0 };
        range.start = next.unwrap_or_default();
        backfill.unread.pop_if(|(_, range)| range.is_empty());
    }

    /// Returns the cost of making the page.
    pub fn end_read(&mut self) -> usize {
        let (State::Backfilling(backfill), None) = (&mut self.state, &self.held) else { return 0 };
        let mut draft = Draft::new(std::mem::take(&mut backfill.body), backfill.until.clone());
        draft.covers.has_more = !backfill.unread.is_empty();
        let (page, cost) = draft.finish(self.is_loading, backfill.started_ms);
        self.held = Some(Rc::new(page));
        cost
    }

    // Sending.

    /// The page cannot be sent yet. No budget counts it, so before a long wait it is dropped, if the view can give it again.
    pub fn hold(&mut self, page: Rc<Page>, is_wait_long: bool) {
        self.held = (!is_wait_long || matches!(self.state, State::Backfilling(_))).then_some(page);
    }

    /// Whether a page that was read for another table has no older rows than this one's client shows.
    pub fn may_share(&self, page: &Page) -> bool {
        self.is_loading || page.covers.read_at >= self.newest_sent
    }

    /// Moves past a page that is being sent.
    pub fn advance(&mut self, Page { covers, read_ms, .. }: &Page) {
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
        }
    }

    /// Called when nothing more is due.
    pub fn rest(&mut self) {
        self.behind_since_ms = None;
    }

    fn lag_ms(&self, now_ms: u64) -> u64 {
        self.behind_since_ms.map_or(0, |since_ms| now_ms.saturating_sub(since_ms))
    }

    fn is_live(&self, Freshness { is_fresh, now_ms, .. }: Freshness) -> bool {
        let lag_ms = self.lag_ms(now_ms);
        let keeps_up =
            if self.was_live { lag_ms <= BLOCKED_MS_MAX } else { lag_ms < LIVE_BELOW_MS && self.is_settled(self.goal) };
        is_fresh && keeps_up && !self.is_loading && !self.is_provisional
    }

    fn fingerprint(&self, view: &View) -> u64 {
        checkpoint::fingerprint(view.logs, &self.selection.name)
    }

    /// Returns the head of the message for a body, or `None` if there is no body and nothing to tell.
    pub fn head(&mut self, view: &View, has_body: bool, freshness: Freshness) -> Option<RowsHead> {
        let is_settled = self.is_settled(self.goal);
        let has_loaded = is_settled && std::mem::take(&mut self.is_loading);
        let is_partial = self.is_loading || matches!(self.state, State::Backfilling(_));
        let is_synced = is_settled && self.sync == Sync::AwaitsRows && !self.is_provisional;
        let is_live = self.is_live(freshness);
        if !(has_body || has_loaded || is_synced || is_live != self.was_live || (self.was_partial && !is_partial)) {
            return None;
        }
        if is_synced {
            self.sync = Sync::NotAsked;
        }
        let is_large = self.extent.size >= CHECKPOINT_SIZE_MIN;
        let mut checkpoint = Vec::new();
        if is_settled
            && is_large
            && !self.is_provisional
            && self.version == view.version()
            && freshness.now_ms >= self.checkpoint_due_ms
        {
            self.checkpoint_due_ms = freshness.now_ms + CHECKPOINT_EVERY_MS;
            checkpoint = checkpoint::encode(self.fingerprint(view), &self.position.offsets);
        }
        self.was_partial = is_partial;
        let (is_reset, lacks_keys) = (std::mem::take(&mut self.must_reset), has_loaded && view.lacks_keys());
        Some(RowsHead { is_reset, is_synced, checkpoint, lacks_keys, ..self.status(is_live, freshness) })
    }

    /// Whether the client takes the table for live.
    pub fn was_live(&self) -> bool {
        self.was_live
    }

    /// Returns a message for a table that is stale, but whose client takes it for live.
    pub fn become_stale(&mut self, freshness: Freshness) -> Option<RowsHead> {
        (self.was_live && !self.is_live(freshness)).then(|| self.status(false, freshness))
    }

    fn status(&mut self, is_live: bool, freshness: Freshness) -> RowsHead {
        self.was_live = is_live;
        let lag_ms = if is_live { 0 } else { freshness.lag_ms.max(self.lag_ms(freshness.now_ms)) };
        RowsHead { is_partial: self.was_partial, is_live, lag_ms, ..RowsHead::default() }
    }
}

/// Whether the view is current.
#[derive(Clone, Copy)]
pub struct Freshness {
    pub is_fresh: bool,
    /// 0 if the view has never been current.
    pub lag_ms: u64,
    pub now_ms: u64,
}

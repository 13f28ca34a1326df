//! A *view* is a node's copy in memory of one topic, from which all its tables are served. A *table* keeps a client's copy of
//! some keys (its *selection*) up to date. The view has the latest record of each key (its *row*), and gives each change a
//! sequence number. The last one is its *head*. A view for *streams* keeps the newest records instead of rows (`recent.rs`).
//!
//! Each thread with tables of the topic is a *member*. The first is the *host*, which reads the partitions and runs the barriers.
//! A *barrier* asks the leaders where their logs end, and is *reached* once the view has read that far. That wakes all members.
//!
//! Waking a member for every record would be too slow. Say a selection matches changes 41, 45 and 48. At 41, the view notes that
//! the selection was unchanged until 40, and wakes its member. Changes 45 and 48 wake no thread. The member calls `take`, its
//! tables read all changes after 40, and the next match wakes it again.
//!
//! Rows leave in three ways, apart from old tombstones (`rows.rs`):
//!
//! - `trim` removes the rows below a new log start.
//! - `reload` removes the rows of a partition that must be read again. Like `trim`, it leaves the work to `sweep`, which does a
//!   little at a time. No barrier is reached until the sweep has finished.
//! - `shrink_by` frees memory, and makes the view *incomplete*. It then keeps only recent changes that some table selects, and
//!   tables *backfill*: they read their other rows from the log.
//!
//! A *cost* is an amount of work, in the units of `walk.rs`, and a `budget` is the cost that a call may spend. See "A view" in
//! docs/internals/tables.md.

use super::barriers::Barriers;
use super::recent::RecentRecords;
use super::rows::{Row, Rows, row_of};
use super::{Mark, Offsets, Sequence, ViewKind};
use crate::protocol::websocket::write_log_start;
use crate::push::filter::{FilterIndex, Selection};
use crate::push::hub::Members;
use crate::push::walk::{BYTES_PER_COST, Input, Record, Step, Walk};
use crate::storage::types::Offset;
use rustc_hash::FxHashMap;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The cost of storing or removing a row, in the units of `walk.rs`.
const ROW_COST: usize = 6;
/// Once a selection's member has been woken, further matches tell it nothing. After this many, plus one for each key, prefix or
/// header in its filter, records are no longer compared with the selection until the member calls `take`. Thousands of
/// overlapping selections would otherwise make every record expensive.
const SPARE_MATCHES: usize = 16;
/// One step of a sweep skips at most this many rows of other partitions.
const SKIPPED_ROWS_MAX: usize = 32;
/// An incomplete view takes at most this fraction of the memory for all views.
const INCOMPLETE_DIVISOR: usize = 8;
/// A small view keeps one tombstone for this many bytes of the memory for all views.
const MEMORY_PER_TOMBSTONE: usize = 16 << 10;
/// Freeing the rows of a larger view would stall the thread.
const INLINE_DROP_SIZE_MAX: usize = 1 << 20;
/// A view for streams takes at most this many bytes, and no more than an incomplete view.
const RECENT_SIZE_MAX: usize = 16 << 20;
/// A view for streams starts this many offsets before the ends, in all partitions together, and at least the minimum in each.
const HISTORY_COUNT: u64 = 16_384;
const PARTITION_HISTORY_COUNT_MIN: u64 = 16;

/// The last records of a partition, which a view for streams reads when it opens.
#[derive(Clone, Copy)]
struct History {
    from: Offset,
    until: Offset,
    /// The partition's share of the view's memory that is left.
    free_size: usize,
}

#[derive(Default)]
struct Partition {
    /// The view has applied every record below this offset.
    next: Offset,
    /// No barrier is reached until `next` gets here. Say a read has left out key `a` at offset 40, because offset 120 replaces
    /// it. The view then lacks `a` until it has read 120. Compaction removes such records, and a read that uses the log's index
    /// of keys skips them.
    scanned_until: Offset,
    /// Set if the view skips the records that the partition already has. The next barrier then sets `next` from the log's end.
    skips_to_end: bool,
    log_start: Offset,
    /// The last change in which rows below `log_start` were removed.
    trimmed_at: Sequence,
    /// Rows up to this change are from a log that was truncated.
    cleared_at: Sequence,
    /// Where `sweep` continues: the partition has no rows up to this change. `None` until it has had a row.
    swept: Option<Sequence>,
    /// Below this offset, compaction or the view may have dropped tombstones.
    tombstones_from: Offset,
    history: Option<History>,
}

impl Partition {
    /// Returns the offset below which the view has the latest record of every key, or `None` if it may lack one below `next`.
    fn settled(&self) -> Option<Offset> {
        (self.next >= self.scanned_until && !self.skips_to_end).then_some(self.next)
    }
}

/// A selection whose member wants to be woken when a matching key changes.
struct Watch {
    selection: Arc<Selection>,
    member: u64,
    /// The position before the first change that the member has not taken.
    since: Option<Mark>,
    /// The further matches that are left before the selection leaves the filter index. At 0, it has left.
    spare_matches: usize,
}

#[derive(Default)]
struct Watches {
    by_selection: FxHashMap<u64, Watch>,
    /// The filter index, which finds the selections that match a record.
    index: FilterIndex,
    unindexed_count: usize,
}

impl Watches {
    fn add(&mut self, selection: Arc<Selection>, member: u64) {
        self.index.add(&selection);
        let spare_matches = SPARE_MATCHES + selection.filter.terms_count();
        self.by_selection.insert(selection.id, Watch { selection, member, since: None, spare_matches });
    }

    fn remove(&mut self, selection: u64) {
        match self.by_selection.remove(&selection).expect("the selection is watched") {
            Watch { spare_matches: 0, .. } => self.unindexed_count -= 1,
            watch => self.index.remove(&watch.selection),
        }
    }

    fn take(&mut self, selection: u64) -> Option<Mark> {
        let watch = self.by_selection.get_mut(&selection).expect("the selection is watched");
        if watch.spare_matches == 0 {
            self.unindexed_count -= 1;
            self.index.add(&watch.selection);
        }
        watch.spare_matches = SPARE_MATCHES + watch.selection.filter.terms_count();
        watch.since.take()
    }

    fn mark(&mut self, selection: u64, mark: &Mark, members: &mut Members) {
        let watch = self.by_selection.get_mut(&selection).expect("the selection is watched");
        if watch.since.is_none() {
            watch.since = Some(mark.clone());
            members.get(watch.member).add_due(selection);
        } else if watch.spare_matches > 0 {
            watch.spare_matches -= 1;
            if watch.spare_matches == 0 {
                self.unindexed_count += 1;
                self.index.remove(&watch.selection);
            }
        }
    }
}

/// What a barrier has found out about one partition.
#[derive(Clone, Copy)]
pub struct PartitionEnds {
    pub log_start: Offset,
    pub last_stable: Offset,
}

#[derive(Default)]
pub struct View {
    pub members: Members,
    pub barriers: Barriers,
    /// A hash that changes when a log may have lost records. A client can resume from saved offsets only while it is the same.
    pub logs: u64,
    pub is_closed: bool,
    rows: Rows,
    /// Set in a view for streams, which has no rows.
    recent: Option<RecentRecords>,
    /// Set after a read has failed permanently. A view for streams then starts at the ends of the logs.
    skips_history: bool,
    head: Mark,
    /// The change at which `head.offsets` were copied.
    offsets_at: Sequence,
    partitions: Vec<Partition>,
    /// The partitions that may have rows below their log start, or from before a truncation.
    unswept: BTreeSet<u32>,
    last_trimmed_at: Sequence,
    /// The last change that was a tombstone.
    deleted_at: Sequence,
    watches: Watches,
    /// Rises when all tables must load again.
    version: u64,
    /// The size at which the view stopped being complete.
    overflow_size: Option<usize>,
    /// The most bytes that all views of the node may take together.
    memory_size: usize,
    /// Whether any record has had a key. `None` until there is a record, and after records without one were removed.
    has_keys: Option<bool>,
}

impl View {
    pub fn new(memory_size: usize, kind: ViewKind) -> Self {
        Self { memory_size, recent: (kind != ViewKind::Rows).then(RecentRecords::default), ..Self::default() }
    }

    pub fn recent(&self) -> Option<&RecentRecords> {
        self.recent.as_ref()
    }

    pub fn size(&self) -> usize {
        self.recent().map_or(self.rows.size(), RecentRecords::size)
    }

    /// The last change that the view has dropped from memory although the log still has it. A table that has not sent this change
    /// yet cannot catch up from the view.
    pub fn forgotten(&self) -> Sequence {
        self.recent().map_or(self.rows.forgotten(), RecentRecords::forgotten)
    }

    fn recent_size_max(&self) -> usize {
        RECENT_SIZE_MAX.min(self.memory_size / INCOMPLETE_DIVISOR)
    }

    pub fn rows(&self) -> &Rows {
        &self.rows
    }

    pub fn head(&self) -> &Mark {
        &self.head
    }

    /// Returns the head with the current offsets. Those of `head` are copied only now and then, and may be older.
    pub fn exact_head(&self) -> Mark {
        Mark { sequence: self.head.sequence, offsets: self.offsets().collect() }
    }

    pub fn version(&self) -> u64 {
        self.version
    }

    pub fn deleted_at(&self) -> Sequence {
        self.deleted_at
    }

    pub fn overflow_size(&self) -> Option<usize> {
        self.overflow_size
    }

    pub fn is_complete(&self) -> bool {
        self.overflow_size.is_none()
    }

    pub fn is_loading(&self) -> bool {
        self.barriers.reached().number == 0
    }

    pub fn lacks_keys(&self) -> bool {
        self.has_keys == Some(false)
    }

    pub fn offsets(&self) -> impl Iterator<Item = Offset> + '_ {
        self.partitions.iter().map(|partition| partition.next)
    }

    pub fn log_start(&self, partition: u32) -> Offset {
        self.partitions[partition as usize].log_start
    }

    /// Whether the rows include every change from these offsets on.
    pub fn has_changes_from(&self, offsets: &Offsets) -> bool {
        self.is_complete() && self.partitions.iter().zip(offsets.iter()).all(|(state, offset)| *offset >= state.tombstones_from)
    }

    /// Appends the log starts that have removed rows since this change, or else all of them.
    pub fn write_log_starts(&self, since: Option<Sequence>, body: &mut Vec<u8>) {
        if since.is_some_and(|since| since >= self.last_trimmed_at) {
            return;
        }
        for (partition, state) in (0..).zip(&self.partitions) {
            if state.log_start > Offset(0) && since.is_none_or(|since| since < state.trimmed_at) {
                write_log_start(partition, state.log_start.0, body);
            }
        }
    }

    // Selections.

    pub fn watch(&mut self, selection: Arc<Selection>, member: u64) {
        self.watches.add(selection, member);
    }

    pub fn unwatch(&mut self, selection: u64) {
        self.watches.remove(selection);
    }

    pub fn has_tables(&self) -> bool {
        !self.watches.by_selection.is_empty()
    }

    /// Nothing that the selection matches has changed between its last `take` and this position.
    pub fn unchanged_until(&self, selection: u64) -> &Mark {
        self.watches.by_selection[&selection].since.as_ref().unwrap_or(&self.head)
    }

    /// Returns `unchanged_until`, after which the member's tables must read. The selection's next match wakes the member again.
    pub fn take(&mut self, selection: u64) -> Mark {
        self.watches.take(selection).unwrap_or_else(|| self.head.clone())
    }

    /// Numbers a change. Returns the cost, and whether any table may want the change.
    fn record_change(&mut self, record: &Record) -> (usize, bool) {
        let mut found = Vec::new();
        let cost = self.watches.index.find(record, &mut found);
        found.iter().for_each(|selection| self.watches.mark(*selection, &self.head, &mut self.members));
        self.head.sequence.0 += 1;
        (cost + found.len(), !found.is_empty() || self.watches.unindexed_count > 0)
    }

    // Following the partitions.

    /// Returns the offset that the partition's `ViewWriter` must read next. It is `None` if the view is closed, or if the next
    /// barrier will say where to continue.
    pub fn next(&self, partition: u32) -> Option<Offset> {
        let state = &self.partitions[partition as usize];
        (!state.skips_to_end && !self.is_closed).then_some(state.next)
    }

    /// Called for each read of the log. It may have left out records that others below `until` replace. Compaction has removed
    /// tombstones below `purged_below`.
    pub fn on_scanned(&mut self, partition: u32, until: Offset, purged_below: Offset) {
        let state = &mut self.partitions[partition as usize];
        state.scanned_until = state.scanned_until.max(until);
        state.tombstones_from = state.tombstones_from.max(purged_below);
    }

    /// Continues a walk of the partition's records. It ends at once if the view has moved to another offset meanwhile.
    pub fn apply(&mut self, partition: u32, walk: &mut Walk, input: Input, budget: &mut usize) -> Step {
        if self.next(partition) != Some(walk.next()) {
            return Step::Done;
        }
        // The offsets are copied once for as many changes as there are partitions, which costs one word for each change.
        if self.head.sequence.0 - self.offsets_at.0 >= self.partitions.len() as u64 {
            self.copy_offsets();
        }
        let step = walk.step(input, budget, |record| Some(self.apply_record(partition, record)));
        if !self.is_complete() {
            self.rows.shrink_to(self.memory_size / INCOMPLETE_DIVISOR);
        }
        self.advance_to(partition, walk.next());
        self.shorten_history(partition);
        step
    }

    fn append_record(&mut self, partition: u32, record: &Record) -> usize {
        let ((cost, _), size_max) = (self.record_change(record), self.recent_size_max());
        let recent = self.recent.as_mut().expect("the view is for streams");
        let history = self.partitions[partition as usize].history.as_mut().filter(|history| record.offset < history.until);
        let size = recent.push(partition, record, history.is_some());
        history.into_iter().for_each(|history| history.free_size = history.free_size.saturating_sub(size));
        recent.shrink_to(size_max);
        cost + ROW_COST + size / BYTES_PER_COST
    }

    /// Skips ahead in a view for streams if a partition's history turns out to be too large, which is not known before some of it
    /// is read. Say the history is offsets 1000 to 2000, and the first 30 fill the partition's share of the memory. The view then
    /// goes on at 1970, to keep the last 30. No stream has been sent records yet, so none misses one.
    fn shorten_history(&mut self, partition: u32) {
        let state = &mut self.partitions[partition as usize];
        let (Some(History { from, until, free_size: 0 }), Some(recent)) = (state.history, &mut self.recent) else { return };
        let start = Offset(until.0.saturating_sub(state.next.0 - from.0));
        state.history = Some(History { from, until, free_size: usize::MAX });
        if start > state.next {
            recent.start_at(partition, start);
            state.next = start;
        }
    }

    fn apply_record(&mut self, partition: u32, record: &Record) -> usize {
        if self.recent.is_some() {
            return self.append_record(partition, record);
        }
        self.has_keys = self.has_keys.max(Some(record.key.is_some()));
        let Some(key) = record.row_key() else { return 0 };
        let (cost, is_wanted) = self.record_change(&Record::of_key(key));
        if !is_wanted && !self.is_complete() {
            self.rows.remove(key, partition);
            return cost + 1;
        }
        let (sequence, encoded) = (self.head.sequence, row_of(partition, Some(key), record));
        let cost = cost + ROW_COST + encoded.len() / BYTES_PER_COST;
        self.partitions[partition as usize].swept.get_or_insert(Sequence(sequence.0 - 1));
        let Record { offset, timestamp, .. } = *record;
        self.rows.insert(key, Row { sequence, partition, offset, timestamp, is_tombstone: record.value.is_none(), encoded });
        self.deleted_at = if record.value.is_none() { sequence } else { self.deleted_at };
        // Each new tombstone may push out the oldest, but not while the view loads. A partition that is not read yet may have an
        // older value of the same key, and without the tombstone the key would reappear.
        if record.value.is_none()
            && !self.is_loading()
            && let Some(Row { partition, offset, .. }) = self.rows.forget_tombstone(self.memory_size / MEMORY_PER_TOMBSTONE)
        {
            self.on_scanned(partition, Offset(0), offset + 1);
        }
        cost
    }

    /// Moves on without records, because the log has none below this offset.
    pub fn advance_to(&mut self, partition: u32, next: Offset) {
        let state = &mut self.partitions[partition as usize];
        state.next = state.next.max(next);
        state.settled().into_iter().for_each(|next| self.barriers.on_progress(partition, next));
        self.complete_barriers();
    }

    fn copy_offsets(&mut self) {
        self.head.offsets = self.offsets().collect();
        self.offsets_at = self.head.sequence;
    }

    fn complete_barriers(&mut self) {
        if self.unswept.is_empty() && self.barriers.complete(self.head.sequence) {
            self.copy_offsets();
            self.members.notify_all();
        }
    }

    /// Takes the result of the barrier that started last, with `None` for a partition that cannot be reached or read. Returns
    /// true if some partitions were waiting for it to know where to continue.
    pub fn set_ends(&mut self, ends: &[Option<PartitionEnds>]) -> bool {
        let has_waiting = self.partitions.iter().any(|state| state.skips_to_end);
        // A view for streams starts near the ends of the partitions that exist at its first barrier. It reads a partition that is
        // added later from its start, because open streams need all its records.
        let skips_to_end = self.recent.is_some() && self.partitions.is_empty();
        self.partitions.resize_with(ends.len().max(self.partitions.len()), || Partition { skips_to_end, ..Partition::default() });
        let history_count = (HISTORY_COUNT / ends.len().max(1) as u64).max(PARTITION_HISTORY_COUNT_MIN);
        let free_size = self.recent_size_max() / 2 / ends.len().max(1);
        self.trim((0..).zip(ends).filter_map(|(partition, ends)| ends.map(|ends| (partition, ends.log_start))).collect());
        let (mut unreached, mut unavailable) = (FxHashMap::default(), Vec::new());
        for (partition, ends) in (0..).zip(ends) {
            let Some(PartitionEnds { last_stable, .. }) = *ends else {
                unavailable.push(partition);
                continue;
            };
            let state = &mut self.partitions[partition as usize];
            if std::mem::take(&mut state.skips_to_end) {
                let has_history = self.recent.is_some() && !self.skips_history;
                state.next = state.next.max(Offset(last_stable.0.saturating_sub(if has_history { history_count } else { 0 })));
                state.history = has_history.then_some(History { from: state.next, until: last_stable, free_size });
                self.recent.iter_mut().for_each(|recent| recent.start_at(partition, state.next));
                state.scanned_until = state.next;
            }
            unreached.extend((state.settled() < Some(last_stable)).then_some((partition, last_stable)));
        }
        self.barriers.set_ends(unreached, unavailable);
        self.complete_barriers();
        has_waiting
    }

    // Removing rows.

    /// Called when retention or DeleteRecords has removed the records of these partitions below these offsets.
    pub fn trim(&mut self, mut log_starts: Vec<(u32, Offset)>) {
        log_starts.retain(|(partition, log_start)| *log_start > self.log_start(*partition));
        if !self.is_complete() && !log_starts.is_empty() {
            // Any table may have read one of the deleted rows from the log, so all are woken to send the new log starts.
            let selections: Vec<u64> = self.watches.by_selection.keys().copied().collect();
            selections.into_iter().for_each(|selection| self.watches.mark(selection, &self.head, &mut self.members));
            self.head.sequence.0 += 1;
            log_starts.iter().for_each(|(partition, _)| self.note_trimmed(*partition));
        }
        for (partition, log_start) in log_starts {
            self.has_keys = self.has_keys.filter(|has_keys| *has_keys);
            self.partitions[partition as usize].log_start = log_start;
            self.start_sweep(partition);
            self.advance_to(partition, log_start);
        }
    }

    fn note_trimmed(&mut self, partition: u32) {
        self.partitions[partition as usize].trimmed_at = self.head.sequence;
        self.last_trimmed_at = self.head.sequence;
    }

    /// Reads the partition again, because its log has lost records or the view may have missed a tombstone.
    /// `gives_up` is for a partition with an unreadable record. The view then skips to the end of the log, and tables backfill
    /// the older rows, so only those that need that record fail.
    pub fn reload(&mut self, partition: u32, gives_up: bool) {
        if let Some(recent) = &mut self.recent {
            *recent = RecentRecords::after(self.head.sequence);
            self.skips_history |= gives_up;
            self.partitions.fill_with(|| Partition { skips_to_end: true, ..Partition::default() });
            return self.restart_tables();
        }
        if gives_up {
            self.shrink_by(0);
        }
        let (cleared_at, skips_to_end) = (self.head.sequence, !self.is_complete());
        let state = &mut self.partitions[partition as usize];
        *state = Partition { cleared_at, skips_to_end, swept: state.swept, ..Partition::default() };
        self.start_sweep(partition);
        self.restart_tables();
    }

    fn restart_tables(&mut self) {
        self.version += 1;
        self.barriers.restart();
        self.copy_offsets();
        self.members.notify_all();
    }

    fn start_sweep(&mut self, partition: u32) {
        self.unswept.insert(partition);
        self.members.notify_first();
    }

    /// Removes rows that the logs no longer have, until `budget` is spent. Returns true if there may be more.
    pub fn sweep(&mut self, budget: &mut usize) -> bool {
        while let Some(partition) = self.unswept.first().copied().filter(|_| *budget > 0) {
            *budget = budget.saturating_sub(ROW_COST);
            let state = &mut self.partitions[partition as usize];
            let changes = state.swept.into_iter().flat_map(|swept| self.rows.changes_after(swept)).take(SKIPPED_ROWS_MAX);
            let Some((sequence, key, of)) = changes.reduce(|first, next| if first.2 == partition { first } else { next }) else {
                self.unswept.pop_first();
                continue;
            };
            let is_kept = |row: &Row| row.sequence == sequence && sequence > state.cleared_at && row.offset >= state.log_start;
            // A partition's rows are in the order of their offsets, so all later ones stay too.
            if of == partition && self.rows.get(key).iter().any(is_kept) {
                self.unswept.pop_first();
                continue;
            }
            state.swept = Some(sequence);
            if of == partition {
                let key = Arc::clone(key);
                self.rows.remove(&key, partition);
                *budget = budget.saturating_sub(ROW_COST + self.record_change(&Record::of_key(&key)).0);
                self.note_trimmed(partition);
            }
        }
        self.complete_barriers();
        !self.unswept.is_empty()
    }

    /// Frees at least this many bytes, if the view has them. A complete view frees all its rows, and becomes incomplete.
    pub fn shrink_by(&mut self, size: usize) {
        if let Some(recent) = &mut self.recent {
            return recent.shrink_to(recent.size().saturating_sub(size));
        }
        if !self.is_complete() {
            return self.rows.shrink_to(self.rows.size().saturating_sub(size));
        }
        self.overflow_size = Some(self.rows.size());
        self.head.sequence.0 += 1;
        let rows = std::mem::replace(&mut self.rows, Rows::after(self.head.sequence));
        if rows.size() > INLINE_DROP_SIZE_MAX {
            // Without a thread, the rows are freed here.
            drop(std::thread::Builder::new().name("view-drop".to_owned()).spawn(move || drop(rows)));
        }
        // If the view is still loading, or a partition is unavailable, it has old records left to read and now no room for them.
        // An unfinished sweep needs the rows that were just freed, because their keys tell it which tables to wake. In each case
        // the view skips to the ends of the logs, and all tables load again.
        if self.is_loading() || !self.barriers.unavailable().is_empty() || !self.unswept.is_empty() {
            self.partitions.iter_mut().for_each(|state| state.skips_to_end = true);
            self.restart_tables();
        }
    }
}

//! Owns one thread's tables, and schedules their messages and their connections' heartbeats.
//!
//! A *table* keeps a client's copy of some keys of a topic (its *selection*) up to date. It *loads* the rows that exist, and then
//! sends the changes, one *page* per message. `state.rs` decides what a table sends, and this file decides when. A thread may
//! have thousands of tables, so a change must cost nothing for the tables that do not select it.
//!
//! - The *view* is the node's copy in memory of each key's latest record. It numbers its changes, and all threads share it. Each
//!   thread that uses it is a *member*, and the first is the *host*, which feeds it from the partitions.
//! - An *audience* is the tables of this thread that have the same view and selection.
//! - A *barrier* asks the leaders where their logs end, and is *reached* once the view has read that far. The view is *fresh*
//!   while its last barrier is recent. A table that keeps up with a fresh view is *live*, and any other is *stale*.
//! - A *backfill* reads rows from the log, in TypeScript, because the view has no memory for them.
//!
//! A page is sent to an *outlet*, which is a client's connection. It needs *credit*, the bytes that the client is ready to
//! receive, and *send memory*, the thread's limit on bytes that wait in all its sockets' queues. The event loop calls this code
//! in *passes* (`Pass`). Each has a budget of work, and a *cost* is an amount of that budget.
//!
//! Say an audience has 1,000 idle tables at change 40, and changes 41 and 43 match its selection:
//!
//! 1. Change 41 wakes this thread, and `poll_view` learns that the audience has changes.
//! 2. Once the selection's minimum interval between messages has passed, `distribute` notes that the view is at 43, and queues
//!    the 1,000 tables.
//! 3. `step` sends one message of one table. The first table encodes the page from 40 to 43, and the other 999 send the same
//!    bytes. A table is queued again until it has reached 43, and is then idle.
//!
//! Work is done in the order in which it becomes due, with one exception. A load that needs more than one page continues from a
//! second queue, oldest table first. Say 1,000 clients each load 100 pages. With round-robin scheduling, all of them would finish
//! only near the end. With the second queue they finish one after the other, and the changes of other tables do not wait for
//! them.

use super::pages::{Draft, Page, PageCache, PageName, Place, Query, Wanted};
use super::ranking::Ranking;
use super::state::{BackfillRange, Freshness, LIVE_BELOW_MS, Need, STALE_ABOVE_MS, Table};
use super::view::{PartitionEnds, View};
use super::view_writer::ViewWriter;
use super::views::{SharedView, ViewName, ViewStatus};
use super::{Newest, Sequence};
use crate::protocol::websocket::{RowsHead, encode_heartbeat, encode_rows_head};
use crate::push::cursor::{Environment, FRAME_OVERHEAD, Next, Pass, Refusal, Sender};
use crate::push::filter::Selection;
use crate::push::flow::{Outlet, Subscription};
use crate::push::hub::{Hub, Inbox, Source};
use crate::push::payload::Payload;
use crate::push::scan::Latest;
use crate::push::{CursorId, Event, Head, Host, OutletId, SocketPush, SubscriptionId, ViewId};
use crate::storage::types::Offset;
use rustc_hash::{FxHashMap, FxHashSet};
use std::cell::RefCell;
use std::collections::{BTreeSet, VecDeque};
use std::rc::Rc;
use std::sync::Arc;

/// The shortest and the longest interval between a connection's heartbeats. Within these, a thread sends about 1,000 a second.
const HEARTBEAT_MS: (u64, u64) = (1000, 5000);
/// Timers are due at multiples of these, so that many share a wake-up.
const HEARTBEAT_TICK_MS: u64 = 100;
const INTERVAL_TICK_MS: u64 = 10;
/// Limits one pass to about 300 messages. A barrier takes several iterations of the event loop, so longer passes would delay it
/// until tables become stale.
const MESSAGE_COST: usize = 24;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Work {
    /// Sends the table's next message.
    Step(CursorId),
    /// Tells the client if the table has become stale, even while the table waits for credit.
    Check(CursorId),
    /// The view has woken this thread, for example because it has changes or has reached a barrier.
    PollView(ViewId),
    /// The view's last barrier may have become too old.
    Expire(ViewId),
    /// The interval of an audience, named by its selection, has passed.
    Distribute(ViewId, u64),
    Heartbeat(OutletId),
}

/// The tables of one thread that have the same view and selection.
#[derive(Default)]
struct Audience {
    tables: FxHashSet<CursorId>,
    /// The tables that have reached `due`, and wait for the next changes.
    idle: FxHashSet<CursorId>,
    /// The change that the tables are to reach. It is the view's last change when `distribute` last queued them.
    due: Sequence,
    /// The time before which no further changes are distributed, because of the selection's interval.
    earliest_ms: u64,
    /// Set if there are changes after `due`, but no table was idle. `distribute` then runs as soon as one becomes idle.
    has_changes: bool,
    /// If the selection wants only its `last` newest rows, this is the latest search for their keys, which the tables share.
    ranking: Option<Rc<RefCell<Ranking>>>,
}

/// What this thread keeps for one view.
struct Member {
    view: Arc<SharedView>,
    id: u64,
    /// The state that all threads share. Only the host keeps it here, to close the view for all threads when it leaves.
    hub: Option<Arc<Hub>>,
    /// The audiences, by the ID of their selection.
    audiences: FxHashMap<u64, Audience>,
    /// The tables that wait for a barrier. They are woken when the view reaches a later one than `reached_number`.
    waiting: BTreeSet<CursorId>,
    reached_number: u64,
    is_fresh: bool,
    /// When the last barrier that `poll_view` has seen becomes too old. The view may have a newer one, but that does not count
    /// yet: if this thread has stalled, its tables lack changes, and `poll_view` must first tell them to catch up.
    fresh_until_ms: u64,
    /// Set while a `Work::Expire` is scheduled.
    has_timer: bool,
    /// All tables are woken when one of these changes: `is_fresh`, the view's version (which rises when all tables must load
    /// again), or whether a partition is unavailable.
    conditions: (bool, u64, bool),
}

impl Member {
    fn freshness(&self, view: &View, now_ms: u64) -> Freshness {
        let is_fresh = self.is_fresh && now_ms < self.fresh_until_ms;
        Freshness { is_fresh, lag_ms: view.barriers.lag_ms(now_ms).unwrap_or(0), now_ms }
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        self.hub.iter().for_each(|hub| hub.views.close(&self.view));
        self.view.with(|view| {
            self.audiences.keys().for_each(|selection| view.unwatch(*selection));
            view.members.remove(self.id);
        });
    }
}

/// A table, with what the scheduler keeps for it.
struct Entry {
    table: Table,
    view: ViewId,
    subscription: SubscriptionId,
    outlet: OutletId,
    /// The client's own ID for the table, which its messages carry.
    number: u32,
    /// Set while the table is in a queue, waits for its outlet or for credit, or TypeScript reads for it. Waking it does nothing
    /// then.
    is_scheduled: bool,
    /// Set when TypeScript has just waited for send memory on the table's behalf, so that its next page may exceed what is free.
    may_overdraw: bool,
    /// The cost of work for the table that has not been charged to its client yet.
    cost: usize,
}

/// The tables of one outlet.
#[derive(Default)]
struct Connection {
    tables: Vec<CursorId>,
    has_heartbeats: bool,
}

#[derive(Default)]
pub struct Tables {
    members: FxHashMap<ViewId, Member>,
    entries: FxHashMap<CursorId, Entry>,
    connections: FxHashMap<OutletId, Connection>,
    queue: VecDeque<Work>,
    /// The second queue, with the tables that are loading. TypeScript assigns rising IDs, so the oldest table is first.
    loads: BTreeSet<CursorId>,
    timers: BTreeSet<(u64, Work)>,
    pages: PageCache,
}

impl Tables {
    // Views. TypeScript closes a view only after it has closed the view's tables and stopped reading its partitions.

    /// Makes this thread a member of a view, which is created if need be. Returns true if this thread is its host.
    pub(in crate::push) fn open_view(&mut self, id: ViewId, name: ViewName, env: &Environment, inbox: &Arc<Inbox>) -> bool {
        let member = env.hub.new_id();
        let (view, is_host) = env.hub.views.open(name, env.settings.latest_values_size_max, |view| {
            view.members.add(member, Arc::clone(inbox), Source::View(id), false);
            view.members.is_first(member)
        });
        let (hub, (audiences, waiting, reached_number, is_fresh, fresh_until_ms, has_timer, conditions)) =
            (is_host.then(|| Arc::clone(&env.hub)), Default::default());
        self.members.insert(
            id,
            Member { view, id: member, hub, audiences, waiting, reached_number, is_fresh, fresh_until_ms, has_timer, conditions },
        );
        is_host
    }

    pub fn close_view(&mut self, id: ViewId) {
        self.members.remove(&id);
        if self.members.is_empty() {
            self.pages = PageCache::default();
        }
    }

    pub(in crate::push) fn view_writer(&self, id: ViewId, partition: u32, env: &Environment) -> ViewWriter {
        let (view, hub) = (Arc::clone(&self.members[&id].view), Arc::clone(&env.hub));
        ViewWriter { view, partition, hub, memory_size: env.settings.latest_values_size_max }
    }

    pub(in crate::push) fn status(&self, id: ViewId, env: &Environment) -> ViewStatus {
        self.members[&id].view.with(|view| env.hub.views.status_of(view, env.settings.latest_values_size_max))
    }

    /// Notes that the running barrier proves only that the view was current at the earlier time `current_ms`.
    pub fn backdate_barrier(&self, id: ViewId, current_ms: u64, source_ms: Option<u64>) {
        self.members[&id].view.with(|view| view.barriers.backdate(current_ms, source_ms));
    }

    pub fn start_barrier(&self, id: ViewId, now_ms: u64) {
        self.members[&id].view.with(|view| view.barriers.start(now_ms));
    }

    /// Gives the view the leaders' answers for the running barrier. Returns true if the view was waiting for them in order to
    /// skip to the end of some partition. `logs` is a hash that changes when a log may have lost records.
    pub(in crate::push) fn end_barrier(&self, id: ViewId, logs: u64, ends: &[Option<PartitionEnds>]) -> bool {
        self.members[&id].view.with(|view| {
            view.logs = logs;
            view.set_ends(ends)
        })
    }

    /// Makes the view drop a partition's rows and read it again. With `gives_up`, the view skips to the end of the log instead.
    pub fn reload(&self, id: ViewId, partition: u32, gives_up: bool) {
        self.members[&id].view.with(|view| view.reload(partition, gives_up));
    }

    pub fn wake_view(&mut self, id: ViewId) {
        self.queue.push_front(Work::PollView(id));
    }

    // Tables.

    pub(in crate::push) fn open(
        &mut self,
        id: CursorId,
        view: ViewId,
        (subscription, of): (SubscriptionId, &Subscription),
        checkpoint: &[u8],
    ) {
        let selection = of.selection.clone().expect("a table has a selection");
        let member = self.members.get_mut(&view).expect("the view is open");
        let create = || {
            member.view.with(|view| {
                view.watch(Arc::clone(&selection), member.id);
                Audience { due: view.head().sequence, ..Audience::default() }
            })
        };
        member.audiences.entry(selection.id).or_insert_with(create).tables.insert(id);
        self.connections.entry(of.outlet).or_default().tables.push(id);
        let (table, outlet, number) = (Table::new(selection, checkpoint), of.outlet, of.number);
        self.entries
            .insert(id, Entry { table, view, subscription, outlet, number, is_scheduled: false, may_overdraw: false, cost: 0 });
    }

    /// For a client that may read only current rows: it gets nothing that was replaced or deleted before its table opened.
    pub fn hide_past(&mut self, id: CursorId) {
        self.entries.get_mut(&id).expect("the table is open").table.hide_past();
    }

    /// Lets the table leave out the keys up to this one. A listing of keys uses this to continue after its previous page.
    pub fn start_after(&mut self, id: CursorId, key: &[u8]) {
        self.entries.get_mut(&id).expect("the table is open").table.first_place = Place::after(key);
    }

    /// Makes the table send every record, and not only each key's latest. Its first load has the records that `first` describes.
    /// If it has to load again, it sends the newest `later_count`.
    pub fn make_stream(&mut self, id: CursorId, first: Newest, later_count: usize) {
        self.entries.get_mut(&id).expect("the table is open").table.make_stream(first, later_count);
    }

    /// Asks for a new barrier. The table tells its client once it has sent everything that the barrier covers.
    pub fn sync(&mut self, id: CursorId) {
        let entry = self.entries.get_mut(&id).expect("the table is open");
        let member = self.members.get_mut(&entry.view).expect("the view is open");
        entry.table.sync(member.view.with(|view| {
            view.members.notify_first();
            view.barriers.want()
        }));
        member.waiting.insert(id);
    }

    pub(in crate::push) fn close(&mut self, id: CursorId) -> SubscriptionId {
        let Entry { table, view, subscription, outlet, .. } = self.entries.remove(&id).expect("the table is open");
        let member = self.members.get_mut(&view).expect("the view is open");
        let audience = member.audiences.get_mut(&table.selection.id).expect("the table has an audience");
        audience.tables.remove(&id);
        audience.idle.remove(&id);
        if audience.tables.is_empty() {
            member.audiences.remove(&table.selection.id);
            member.view.with(|view| view.unwatch(table.selection.id));
        }
        member.waiting.remove(&id);
        self.loads.remove(&id);
        self.connections.get_mut(&outlet).expect("the table has a connection").tables.retain(|other| *other != id);
        subscription
    }

    pub(in crate::push) fn close_outlet(&mut self, id: OutletId) {
        self.connections.remove(&id);
    }

    pub fn subscription_of(&self, id: CursorId) -> Option<SubscriptionId> {
        self.entries.get(&id).map(|entry| entry.subscription)
    }

    // TypeScript calls these while it reads the log for a table, after `Event::TableRead`. See the methods of `Table`.

    pub fn source_of(&self, id: CursorId) -> &Arc<Selection> {
        self.entries[&id].table.source()
    }

    pub fn reads_current_only(&self, id: CursorId) -> bool {
        self.entries[&id].table.reads_current_only()
    }

    pub fn ranges(&mut self, id: CursorId) -> Vec<BackfillRange> {
        let entry = self.entries.get_mut(&id).expect("the table is open");
        self.members[&entry.view].view.with(|view| entry.table.ranges(view))
    }

    pub fn add_rows(&mut self, id: CursorId, partition: u32, latest: &Latest, log_start: Option<Offset>) -> usize {
        self.entries.get_mut(&id).expect("the table is open").table.add_rows(partition, latest, log_start)
    }

    pub fn restart_range(&mut self, id: CursorId) {
        self.entries.get_mut(&id).expect("the table is open").table.restart_range();
    }

    pub fn end_read(&mut self, id: CursorId) {
        let entry = self.entries.get_mut(&id).expect("the table is open");
        entry.cost += entry.table.end_read();
        entry.may_overdraw = true;
        self.resume(id);
    }

    // Running.

    /// Queues a table that has waited for its outlet, for credit or for a read.
    pub fn resume(&mut self, id: CursorId) {
        self.queue.push_back(Work::Step(id));
    }

    pub fn deadline_ms(&self) -> Option<u64> {
        self.timers.first().map(|(due_ms, _)| *due_ms)
    }

    pub fn has_work(&self) -> bool {
        !self.queue.is_empty() || !self.loads.is_empty()
    }

    pub fn fire_timers(&mut self, now_ms: u64) {
        while self.deadline_ms().is_some_and(|due_ms| due_ms <= now_ms) {
            self.queue.extend(self.timers.pop_first().map(|(_, work)| work));
        }
    }

    pub(in crate::push) fn next_work(&mut self) -> Option<Work> {
        self.queue.pop_front()
    }

    pub(in crate::push) fn next_load(&mut self) -> Option<Work> {
        self.loads.pop_first().map(Work::Step)
    }

    /// Does any work other than a step.
    pub(in crate::push) fn run(
        &mut self,
        work: Work,
        pass: &mut Pass<impl Host>,
        env: &mut Environment,
        outlets: &FxHashMap<OutletId, Outlet>,
    ) {
        match work {
            Work::Step(_) => unreachable!("a step needs the table's subscription"),
            Work::Check(id) => {
                let outlet = self.entries.get(&id).map(|entry| &outlets[&entry.outlet]);
                outlet
                    .filter(|outlet| outlet.has_space(pass.host))
                    .into_iter()
                    .for_each(|outlet| self.check(id, outlet, pass, env));
            }
            Work::PollView(id) => self.poll_view(id, pass, env),
            Work::Expire(id) => {
                self.members.get_mut(&id).into_iter().for_each(|member| member.has_timer = false);
                self.poll_view(id, pass, env);
            }
            Work::Distribute(id, selection) => self.distribute(id, selection, pass.now.monotonic_ms),
            Work::Heartbeat(id) => outlets.get(&id).into_iter().for_each(|outlet| self.send_heartbeat(id, outlet, pass, env)),
        }
    }

    /// Reads whether the view is fresh, whether it has reached a barrier, and which audiences have changes. Then wakes the tables
    /// that these concern. On the host, it also asks TypeScript for wanted barriers, and removes rows that the logs no longer
    /// have.
    fn poll_view(&mut self, id: ViewId, pass: &mut Pass<impl Host>, env: &mut Environment) {
        let (Some(member), now_ms) = (self.members.get_mut(&id), pass.now.monotonic_ms) else { return };
        let mut woken = BTreeSet::new();
        let (due, is_changed, confirmed) = Arc::clone(&member.view).with(|view| {
            if view.is_closed {
                env.events.push(Event::ViewClosed(id));
            } else if member.hub.is_some() {
                env.events.extend(view.barriers.take_wanted().then_some(Event::BarrierWanted(id)));
                if view.sweep(&mut pass.budget) {
                    self.queue.push_back(Work::PollView(id));
                }
            }
            let lag_ms_max = if member.is_fresh { STALE_ABOVE_MS } else { LIVE_BELOW_MS };
            member.is_fresh = view.barriers.lag_ms(now_ms).is_some_and(|lag_ms| lag_ms < lag_ms_max);
            let has_lapsed = member.is_fresh && now_ms >= member.fresh_until_ms;
            member.fresh_until_ms = view.barriers.confirmed().current_ms + STALE_ABOVE_MS;
            assert!(!member.is_fresh || now_ms < member.fresh_until_ms, "a fresh view has a barrier of the last 2 s");
            if member.is_fresh && !std::mem::replace(&mut member.has_timer, true) {
                self.timers.insert((member.fresh_until_ms, Work::Expire(id)));
            }
            if std::mem::replace(&mut member.reached_number, view.barriers.reached().number) != member.reached_number {
                woken = std::mem::take(&mut member.waiting);
            }
            let conditions = (member.is_fresh, view.version(), !view.barriers.unavailable().is_empty());
            let is_changed = std::mem::replace(&mut member.conditions, conditions) != conditions || has_lapsed;
            (view.members.take_news(member.id), is_changed, view.barriers.confirmed().sequence)
        });
        // The view may have been stale, or this thread stalled. So tables are live only once they have reached `confirmed`, the
        // view's last change at its newest barrier.
        let must_catch_up = is_changed && member.is_fresh;
        if is_changed {
            woken.extend(member.audiences.values().flat_map(|audience| &audience.tables));
            self.queue.extend(woken.iter().filter(|_| !member.is_fresh).copied().map(Work::Check));
        }
        pass.spend(due.len() + woken.len());
        for selection in due {
            match self.members[&id].audiences.get(&selection).map(|audience| audience.earliest_ms) {
                Some(due_ms) if due_ms > now_ms => {
                    self.timers.insert((due_ms.next_multiple_of(INTERVAL_TICK_MS), Work::Distribute(id, selection)));
                }
                _ => self.distribute(id, selection, now_ms),
            }
        }
        for table in woken {
            let entry = self.entries.get_mut(&table).expect("a closed table has left its view");
            if must_catch_up {
                entry.table.catch_up_with(confirmed);
            }
            wake(&mut self.queue, table, entry);
        }
    }

    /// Wakes an audience's idle tables for its changes. If none is idle, the changes stay noted in the view, which does not wake
    /// this thread again for that audience meanwhile.
    fn distribute(&mut self, id: ViewId, selection: u64, now_ms: u64) {
        let Some(Member { view, audiences, .. }) = self.members.get_mut(&id) else { return };
        let Some(audience) = audiences.get_mut(&selection) else { return };
        audience.has_changes = audience.idle.is_empty();
        if audience.has_changes {
            return;
        }
        let (unchanged_until, due) = view.with(|view| (view.take(selection), view.head().sequence));
        audience.due = due;
        for id in audience.idle.drain() {
            let entry = self.entries.get_mut(&id).expect("a closed table has left its audience");
            audience.earliest_ms = now_ms + entry.table.selection.interval_ms;
            entry.table.skip_to(&unchanged_until);
            wake(&mut self.queue, id, entry);
        }
    }

    /// Sends the table's next message, or finds out what it has to wait for.
    pub(in crate::push) fn step(&mut self, sender: &mut Sender, pass: &mut Pass<impl Host>) {
        let (id, now_ms) = (sender.id, pass.now.monotonic_ms);
        let entry = self.entries.get_mut(&id).expect("the table is open");
        let member = self.members.get_mut(&entry.view).expect("the view is open");
        let (view, selection) = (entry.view, entry.table.selection.id);
        let next = match next_page(id, entry, member, &mut self.pages, sender, pass) {
            Ok(page) => {
                let Entry { table, outlet, number, .. } = entry;
                page.iter().for_each(|page| table.advance(page));
                let audience = &member.audiences[&selection];
                let is_idle = table.is_settled(audience.due);
                if is_idle && !audience.has_changes {
                    table.clear_lag();
                }
                let body = page.map(|page| Rc::clone(&page.payload)).filter(|payload| payload.size > 0);
                let head = member.view.with(|view| table.message_head(view, body.is_some(), member.freshness(view, now_ms)));
                let (outlet, subscription) = (*outlet, *number);
                if let Some(head) = head {
                    if !self.connections[&outlet].has_heartbeats {
                        self.send_heartbeat(outlet, sender.outlet, pass, sender.env);
                    }
                    sender.env.counters.deliveries += u64::from(body.is_some());
                    send_rows(id, RowsHead { subscription, ..head }, body, sender.outlet, pass, sender.env);
                }
                (!is_idle).then_some(Next::Queued)
            }
            Err(Stop::Barrier) => None,
            Err(Stop::Refused(Refusal::Wait(next))) => Some(next),
            Err(Stop::Refused(Refusal::NeedsRead)) => {
                sender.env.events.push(Event::TableRead(id));
                Some(Next::Later)
            }
        };
        let entry = self.entries.get_mut(&id).expect("the table is open");
        let member = self.members.get_mut(&view).expect("the view is open");
        sender.charge_matching(std::mem::take(&mut entry.cost) as f64);
        entry.is_scheduled = next.is_some();
        if entry.table.awaits_barrier() {
            member.waiting.insert(id);
        }
        let audience = member.audiences.get_mut(&selection).expect("the table has an audience");
        match next {
            Some(Next::Later) => {}
            Some(_) if entry.table.is_loading() => drop(self.loads.insert(id)),
            Some(_) => self.queue.push_back(Work::Step(id)),
            None if entry.table.is_settled(audience.due) => {
                audience.idle.insert(id);
                if audience.has_changes {
                    self.distribute(view, selection, now_ms);
                }
            }
            None => {}
        }
    }

    /// Tells the client if its table has become stale. This needs no credit.
    fn check(&mut self, id: CursorId, outlet: &Outlet, pass: &mut Pass<impl Host>, env: &mut Environment) {
        let entry = self.entries.get_mut(&id).expect("the table is open");
        let member = &self.members[&entry.view];
        let selection = entry.table.selection.id;
        let freshness = member.view.with(|view| {
            if entry.table.must_catch_up() && member.audiences[&selection].idle.contains(&id) {
                entry.table.skip_to(view.unchanged_until(selection));
            }
            member.freshness(view, pass.now.monotonic_ms)
        });
        pass.spend(1);
        if let Some(head) = entry.table.become_stale(freshness) {
            send_rows(id, RowsHead { subscription: entry.number, ..head }, None, outlet, pass, env);
        }
    }

    /// A client takes a heartbeat as proof that its live tables are still live, so all of them are checked before it is sent.
    fn send_heartbeat(&mut self, id: OutletId, outlet: &Outlet, pass: &mut Pass<impl Host>, env: &mut Environment) {
        let interval_ms = (self.connections.len() as u64).clamp(HEARTBEAT_MS.0, HEARTBEAT_MS.1);
        let connection = self.connections.get_mut(&id).expect("the outlet has had a table");
        let tables = connection.tables.clone();
        connection.has_heartbeats = !tables.is_empty();
        let Some(first) = tables.first().copied() else { return };
        self.timers.insert(((pass.now.monotonic_ms + interval_ms) / HEARTBEAT_TICK_MS * HEARTBEAT_TICK_MS, Work::Heartbeat(id)));
        if outlet.has_space(pass.host) {
            tables.into_iter().for_each(|table| self.check(table, outlet, pass, env));
            send(first, encode_heartbeat(pass.now.wall_ms.max(0) as u64, interval_ms), None, outlet, pass, env);
        }
    }
}

fn wake(queue: &mut VecDeque<Work>, id: CursorId, entry: &mut Entry) {
    if !std::mem::replace(&mut entry.is_scheduled, true) {
        queue.push_back(Work::Step(id));
    }
}

/// Why a table cannot send now.
enum Stop {
    Barrier,
    Refused(Refusal),
}

/// Returns the page that the table sends now, if it needs one. The page's bytes have already been taken from the client's credit
/// and quota.
fn next_page(
    id: CursorId,
    entry: &mut Entry,
    member: &mut Member,
    pages: &mut PageCache,
    sender: &mut Sender,
    pass: &mut Pass<impl Host>,
) -> Result<Option<Rc<Page>>, Stop> {
    let (Entry { table, view: view_id, may_overdraw, cost, .. }, now_ms) = (entry, pass.now.monotonic_ms);
    let audience = member.audiences.get_mut(&table.selection.id).expect("the table has an audience");
    let was_idle = audience.idle.remove(&id);
    let found = member.view.with(|view| {
        if was_idle {
            table.skip_to(view.unchanged_until(table.selection.id));
        }
        let need = table.plan(view, audience.due, now_ms);
        if matches!(need, Need::Barrier) || view.is_closed {
            return Err(Stop::Barrier);
        }
        // A backfill's page (`Need::Send`) waited for credit and for its outlet before TypeScript read it, and does not wait
        // again. Waiting would keep the page in memory that no limit counts.
        let has_waited = *may_overdraw && matches!(need, Need::Send(_));
        if let Some(Err(refusal)) = (!has_waited).then(|| sender.check_may_send(pass, !matches!(need, Need::Nothing))) {
            if let Need::Send(page) = need {
                // `true` says that the wait may be long, so the table keeps the page only if it cannot read it again.
                table.hold(page, true);
            }
            return Err(Stop::Refused(refusal));
        }
        match need {
            Need::Barrier | Need::Nothing => Ok(Found::Page(None)),
            // No send memory was free when the pass began. `NeedsRead` makes TypeScript wait for some, even with nothing to read.
            Need::Page(_) if pass.first_room == 0 && !*may_overdraw => Err(Stop::Refused(Refusal::NeedsRead)),
            Need::Read => Err(Stop::Refused(Refusal::NeedsRead)),
            Need::Send(page) => Ok(Found::Page(Some(page))),
            Need::Ranking => {
                let step_cost = table.rank(view, &mut audience.ranking, &sender.env.hub, now_ms);
                let step_cost = step_cost.ok_or(Stop::Refused(Refusal::NeedsRead))?;
                pass.spend(step_cost);
                *cost += step_cost;
                Ok(Found::Page(None))
            }
            Need::Page(query) => {
                let (selection, may_compress) = (table.source().id, table.is_loading());
                let name = PageName { view: *view_id, version: view.version(), selection, query, may_compress };
                let read = || Found::Draft(Draft::read(view, table.source(), &name.query, pass.now.wall_ms), name.clone());
                let shared = pages.get(&name, view, now_ms).filter(|page| table.may_share(page));
                Ok(shared.map_or_else(read, |page| Found::Page(Some(page))))
            }
        }
    })?;
    let page = match found {
        Found::Page(None) => return Ok(None),
        Found::Page(Some(page)) => page,
        // Compressing takes too long to do under the view's lock.
        Found::Draft(draft, name) => {
            let (page, page_cost) = draft.finish(name.may_compress, now_ms);
            let page = Rc::new(page);
            pass.spend(page_cost);
            *cost += page_cost;
            sender.env.counters.publishes += u64::from(page.payload.size > 0);
            sender.env.counters.published_size += page.payload.size as u64;
            // The page is cached for the audience's other tables, unless it starts from the offsets of one reconnecting client.
            if audience.tables.len() > 1 && !matches!(name.query, Query::Scan(Wanted::WrittenFrom(_), _)) {
                pages.insert(name, &page);
            }
            page
        }
    };
    let size = page.payload.size;
    // With `may_overdraw`, the page takes whatever send memory is left, even if that is less than its size.
    let framed_size = (size + FRAME_OVERHEAD).min(if *may_overdraw { pass.room } else { usize::MAX });
    if let Err(refusal) = sender.reserve(pass, size, framed_size, true) {
        table.hold(page, matches!(refusal, Refusal::NeedsRead));
        return Err(Stop::Refused(refusal));
    }
    *may_overdraw = false;
    Ok(Some(page))
}

enum Found {
    Page(Option<Rc<Page>>),
    Draft(Draft, PageName),
}

fn send_rows(
    id: CursorId,
    head: RowsHead,
    body: Option<Rc<Payload>>,
    outlet: &Outlet,
    pass: &mut Pass<impl Host>,
    env: &mut Environment,
) {
    let head = RowsHead { sent_at_ms: pass.now.wall_ms.max(0) as u64, ..head };
    send(id, encode_rows_head(&head, body.as_ref().map_or(0, |body| body.size)), body, outlet, pass, env);
}

fn send(
    table: CursorId,
    head: Vec<u8>,
    body: Option<Rc<Payload>>,
    outlet: &Outlet,
    pass: &mut Pass<impl Host>,
    env: &mut Environment,
) {
    pass.spend(MESSAGE_COST + body.as_ref().map_or(0, |body| body.size / 4096));
    match outlet.socket {
        Some(socket) => pass.pushes.push(SocketPush { socket, head: Head::Encoded(head), payload: body }),
        None => env.events.push(Event::Message { table, bytes: [head, body.map_or(Vec::new(), |body| body.to_vec())].concat() }),
    }
}

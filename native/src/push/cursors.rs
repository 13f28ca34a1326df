//! The scheduler of one thread's pushes to WebSocket subscribers. `Cursors` owns the objects below. TypeScript opens and closes
//! them by id, and the fast path (`fast_path/feeds.rs`) calls `run`.
//!
//! - A *cursor* is one subscription's position in one partition.
//! - A *feed* is a partition as this thread sees it, shared by its cursors.
//! - A *subscription* has the client's filter (its *selection*), and the bytes that the client has granted (its *credit*).
//! - An *outlet* is a connection.
//! - A *table* is a subscription to the latest record of each key. It is served from a *view* of the topic in memory (`table/`).
//!
//! `run` takes tasks from one queue until its budget of work is spent. Say a batch is appended to a partition. `Task::Advance`
//! updates the feed, and queues a `Task::Step` for each cursor that waited for it. Each step sends a push, and goes to the back
//! of the queue if there is more. With filters, `Advance` runs the partition's *matcher* instead. `Task::Distribute` then encodes
//! the matches once for each *audience*: the cursors that have caught up and share a filter.
//!
//! A filter may match nothing for a long time, so such cursors also send a periodic *progress report* with their offset. Work
//! that needs I/O or a decision goes to TypeScript as an `Event`.

use super::cursor::{Attached, Cursor, Encoded, Environment, Next, Pass, Sender, State};
use super::feed::{Driving, Feed, RecentPayloads};
use super::filter::Selection;
use super::flow::{Credit, Outlet, QueuePlace, Subscription};
use super::history::{History, HistorySpec};
use super::hub::{Hub, Inbox, Selections, Source};
use super::matcher::{Matcher, Matches};
use super::payload::Payload;
use super::scan::{CatchUp, Latest, Purpose, Sampling, Scan};
use super::table::{PartitionEnds, Tables, ViewName, ViewStatus, Work};
use super::walk::BYTES_PER_COST;
use super::{
    Broken, Counters, CursorId, Ends, Event, FeedId, FeedSpec, Host, OutletId, Position, Quota, SelectionSpec, Settings, Sink,
    SocketPush, SubscriptionId, SubscriptionSpec, ViewId,
};
use crate::io::Doorbell;
use crate::net::ConnectionNumber;
use crate::storage::Now;
use crate::storage::types::Offset;
use rustc_hash::FxHashMap;
use std::collections::{HashMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

/// One call of `run` (a pass) spends at most this many times `Settings::step_cost` on its queue of tasks.
const STEPS_PER_RUN: usize = 8;
/// A matcher, which tests new records against all filters, copies this many bytes of batches out of the log's memory at a time.
const MATCHED_SIZE_MAX: usize = 64 << 10;
/// The period between progress reports grows with the number of cursors in audiences, so that a thread sends at most 500 a
/// second.
const PROGRESS_MS_PER_CURSOR: u64 = 2;
const PROGRESS_PERIOD_MS: (u64, u64) = (1000, 300_000);
/// The reports of a period are spread over it in slices of this length, because thousands at once would delay records.
const PROGRESS_SLICE_MS: u64 = 50;

#[derive(Clone, Copy)]
enum Task {
    Step(CursorId),
    /// The feed's log or matcher may have advanced.
    Advance(FeedId),
    /// The matches of an audience, named by its selection, are due.
    Distribute(FeedId, u64),
    /// Send an idle cursor's offset to its client.
    Report(CursorId),
}

pub struct Cursors {
    env: Environment,
    inbox: Arc<Inbox>,
    outlets: FxHashMap<OutletId, Outlet>,
    subscriptions: FxHashMap<SubscriptionId, Subscription>,
    feeds: FxHashMap<FeedId, Feed>,
    cursors: FxHashMap<CursorId, Cursor>,
    by_socket: FxHashMap<ConnectionNumber, OutletId>,
    /// By the id that the client has chosen. This map has the standard hasher, so that a client cannot cause collisions.
    by_number: HashMap<(OutletId, u32), SubscriptionId>,
    selections: Selections,
    tables: Tables,
    tasks: VecDeque<Task>,
    progress_due_ms: Option<u64>,
    /// The remaining progress reports of this period, each with its time.
    reports: VecDeque<(u64, CursorId)>,
    runs_count: u64,
}

impl Cursors {
    /// Other threads ring `doorbell` when this one must run.
    #[must_use]
    pub fn new(settings: Settings, hub: Arc<Hub>, doorbell: Option<Arc<Doorbell>>) -> Self {
        let (window, counters) = (RecentPayloads::default(), Counters::default());
        let (outlets, subscriptions, feeds, cursors, by_socket, by_number, selections, tables, tasks) = Default::default();
        let (env, inbox) = (Environment { settings, hub, window, events: Vec::new(), counters }, Arc::new(Inbox::new(doorbell)));
        Self {
            env,
            inbox,
            outlets,
            subscriptions,
            feeds,
            cursors,
            by_socket,
            by_number,
            selections,
            tables,
            tasks,
            progress_due_ms: None,
            reports: VecDeque::new(),
            runs_count: 0,
        }
    }

    // Outlets. Each outlives its subscriptions.

    pub fn open_outlet(&mut self, id: OutletId, socket: Option<ConnectionNumber>) {
        self.outlets.insert(id, Outlet::new(socket));
        self.by_socket.extend(socket.map(|socket| (socket, id)));
    }

    pub fn close_outlet(&mut self, id: OutletId) {
        self.tables.close_outlet(id);
        if let Some(socket) = self.outlets.remove(&id).and_then(|outlet| outlet.socket) {
            self.by_socket.remove(&socket);
        }
    }

    /// Schedules the first cursor that waits for the outlet. Each cursor wakes the next one while the outlet accepts pushes.
    fn wake_outlet(&mut self, id: OutletId) -> &mut Outlet {
        let outlet = self.outlets.get_mut(&id).expect("the outlet is open");
        let exists = |id: &CursorId| self.cursors.contains_key(id) || self.tables.subscription_of(*id).is_some();
        self.tasks.extend(outlet.waiting.pop(exists).map(Task::Step));
        outlet
    }

    pub fn set_paused(&mut self, id: OutletId, is_paused: bool) {
        self.wake_outlet(id).is_paused = is_paused;
    }

    /// Returns the outlet's unused *allowance*: the bytes that TypeScript has charged to the client's quota in advance.
    pub fn set_quota(&mut self, id: OutletId, quota: Quota) -> usize {
        self.wake_outlet(id).set_quota(quota)
    }

    pub fn add_allowance(&mut self, id: OutletId, size: usize) {
        self.wake_outlet(id).add_allowance(size);
    }

    pub fn on_writable(&mut self, socket: ConnectionNumber) {
        if let Some(id) = self.by_socket.get(&socket) {
            self.wake_outlet(*id);
        }
    }

    // Subscriptions. Each outlives its cursors.

    pub fn open_subscription(&mut self, id: SubscriptionId, spec: SubscriptionSpec) {
        let SubscriptionSpec { outlet, number, is_tagged, client, .. } = spec;
        let selection = spec.selection.map(|spec| self.selection(spec));
        let credit = Credit::new(spec.credit, spec.credit_max);
        self.subscriptions.insert(id, Subscription { outlet, number, is_tagged, client, selection, credit });
        self.by_number.insert((outlet, number), id);
    }

    fn selection(&mut self, SelectionSpec { name, filter, interval_ms, last }: SelectionSpec) -> Arc<Selection> {
        self.selections.get_or_create(&name.clone(), || Selection { id: self.env.hub.new_id(), filter, name, interval_ms, last })
    }

    pub fn close_subscription(&mut self, id: SubscriptionId) {
        if let Some(Subscription { outlet, number, .. }) = self.subscriptions.remove(&id) {
            self.by_number.remove(&(outlet, number));
        }
    }

    /// Finds the subscription that a client's credit message is for. Returns `None` if the client sends many more of these
    /// messages than it gets pushes. The message then goes to TypeScript, which charges the client for it.
    #[must_use]
    pub fn find_subscription(&self, socket: ConnectionNumber, number: u32) -> Option<SubscriptionId> {
        self.by_number
            .get(&(*self.by_socket.get(&socket)?, number))
            .copied()
            .filter(|id| self.subscriptions[id].credit.expects_grant())
    }

    pub fn add_credit(&mut self, id: SubscriptionId, size: i64) {
        self.subscriptions.get_mut(&id).expect("the subscription is open").credit.add(size);
        self.offer_credit(id);
    }

    fn offer_credit(&mut self, id: SubscriptionId) {
        let credit = &mut self.subscriptions.get_mut(&id).expect("the subscription is open").credit;
        self.tasks.extend(credit.take_next().into_iter().flatten().map(|place| Task::Step(place.cursor)));
    }

    // Feeds. Each outlives its cursors.

    pub fn open_feed(&mut self, id: FeedId, spec: FeedSpec) {
        let view = if let Sink::View(view) = spec.sink { Some(view) } else { None };
        let view_writer = view.map(|view| self.tables.view_writer(view, spec.partition.index, &self.env));
        self.feeds.insert(id, Feed::new(id, spec, &self.env.hub, &self.inbox, view_writer));
        self.wake_feed(id);
    }

    pub fn close_feed(&mut self, id: FeedId) {
        self.feeds.remove(&id);
        if self.feeds.is_empty() {
            self.env.window = RecentPayloads::default();
        }
    }

    fn feed(&mut self, id: FeedId) -> &mut Feed {
        self.feeds.get_mut(&id).expect("the feed is open")
    }

    pub fn ends(&mut self, id: FeedId) -> Ends {
        let Feed { ends, membership, .. } = self.feed(id);
        membership.as_ref().map_or(*ends, |membership| membership.matcher.with(|matcher| ends.max(matcher.progress().ends)))
    }

    pub fn wake_feed(&mut self, id: FeedId) {
        if self.feeds.get_mut(&id).is_some_and(|feed| !std::mem::replace(&mut feed.is_queued, true)) {
            self.tasks.push_back(Task::Advance(id));
        }
    }

    /// Takes new offsets, and perhaps batches that the feed's cursors may see, with the offset that they follow.
    pub fn on_tail(&mut self, id: FeedId, ends: Ends, batches: Option<(Offset, Payload)>) {
        let feed = self.feed(id);
        feed.ends = feed.ends.max(ends);
        if let Some((from, payload)) = batches.filter(|(from, payload)| payload.next > *from) {
            self.env.window.insert(id, from, payload);
        }
        self.wake_feed(id);
    }

    /// Ends the read that `Event::FeedRead` asked for. If it has failed, the live cursors read the log for themselves.
    pub fn end_feed_read(&mut self, id: FeedId, has_failed: bool) {
        let feed = self.feed(id);
        feed.read_from = None;
        if let Some(membership) = feed.membership.as_ref().filter(|_| has_failed) {
            membership.matcher.with(|matcher| matcher.skip_to(feed.end()));
        }
        self.wake_feed(id);
    }

    pub fn break_feed(&mut self, id: FeedId) {
        self.feeds[&id].membership.iter().for_each(|membership| membership.set_broken(&self.env.hub));
        self.env.events.push(Event::FeedBroken(id));
    }

    /// Called when the feed goes on in a later leader epoch, whose log still has all records that the feed has delivered.
    pub fn raise_epoch(&mut self, id: FeedId, leader_epoch: i32) {
        self.feeds[&id]
            .membership
            .iter()
            .for_each(|membership| membership.matcher.with(|matcher| matcher.raise_epoch(leader_epoch)));
    }

    pub fn on_unwatched(&mut self, id: FeedId) {
        self.env.events.push(Event::FeedUnwatched(id));
    }

    // Cursors.

    /// Adds a cursor. It sends nothing until `start_cursor` is called.
    pub fn open_cursor(&mut self, id: CursorId, subscription: SubscriptionId, feed: FeedId, start_end: Offset) {
        self.cursors.insert(id, Cursor::new(subscription, feed, start_end));
    }

    pub fn start_cursor(&mut self, id: CursorId, position: Position) {
        let cursor = self.cursors.get_mut(&id).expect("the cursor is open");
        assert_eq!(cursor.state, State::Stopped, "a cursor is started once for each stop");
        (cursor.state, cursor.position) = (State::Listed, position);
        // `recent` is set if TypeScript has just read the log for a filtered cursor. That cursor runs first, so that it can join
        // its audience before another cursor's read reserves the subscription's credit.
        self.tasks.insert(if cursor.recent.is_some() { 0 } else { self.tasks.len() }, Task::Step(id));
    }

    /// Frees the credit that was reserved for the cursor's read, apart from what was sent.
    pub fn end_read(&mut self, id: CursorId, sent_size: usize) {
        let subscription = self.cursors[&id].subscription;
        let credit = &mut self.subscriptions.get_mut(&subscription).expect("the subscription is open").credit;
        credit.end_read(id);
        credit.spend(sent_size);
        // The cursors that have waited for this read go before any that was started during it.
        credit.take_next().into_iter().flatten().rev().for_each(|place| self.tasks.push_front(Task::Step(place.cursor)));
    }

    /// Sends a live cursor's offset without waiting for its timer.
    pub fn flush_cursor(&mut self, id: CursorId) {
        self.tasks.push_back(Task::Report(id));
    }

    pub fn close_cursor(&mut self, id: CursorId) -> Position {
        self.attach(id).expect("the cursor is open").fall_behind();
        let cursor = self.cursors.remove(&id).expect("the cursor is open");
        self.feeds.get_mut(&cursor.feed).expect("the feed is open").waiting.on_removed(|id| self.cursors.contains_key(id));
        self.on_removed(cursor.subscription, cursor.queue_place(id));
        cursor.position
    }

    fn on_removed(&mut self, id: SubscriptionId, place: QueuePlace) {
        let exists = |id: &CursorId| self.cursors.contains_key(id) || self.tables.subscription_of(*id).is_some();
        let Subscription { outlet, credit, .. } = self.subscriptions.get_mut(&id).expect("the subscription is open");
        credit.on_removed(place);
        self.outlets.get_mut(outlet).expect("the outlet is open").waiting.on_removed(exists);
        // The closed cursor may have been next to send, so wake the next waiting one.
        let outlet = *outlet;
        self.wake_outlet(outlet);
        self.offer_credit(id);
    }

    fn attach(&mut self, id: CursorId) -> Option<Attached<'_>> {
        let cursor = self.cursors.get_mut(&id)?;
        let subscription = self.subscriptions.get_mut(&cursor.subscription).expect("the subscription is open");
        let outlet = self.outlets.get_mut(&subscription.outlet).expect("the outlet is open");
        let feed = self.feeds.get_mut(&cursor.feed).expect("the feed is open");
        Some(Attached { id, cursor, subscription, outlet, feed, env: &mut self.env })
    }

    // Views and tables. `Tables` has the calls that concern nothing else.

    pub fn tables(&mut self) -> &mut Tables {
        &mut self.tables
    }

    /// Returns true if this thread is the first to open the view, and so must read the partitions for it.
    pub fn open_view(&mut self, id: ViewId, name: ViewName) -> bool {
        self.tables.open_view(id, name, &self.env, &self.inbox)
    }

    #[must_use]
    pub fn view_status(&self, id: ViewId) -> ViewStatus {
        self.tables.status(id, &self.env)
    }

    /// Takes the result of a *barrier*, in which the leaders were asked where their logs end so that the view can tell when it is
    /// current. An unavailable partition has `None`. `logs` is a hash that changes when a log may have lost records.
    pub fn end_barrier(&mut self, id: ViewId, logs: u64, ends: &[Option<PartitionEnds>]) {
        if self.tables.end_barrier(id, logs, ends) {
            let view_feeds: Vec<FeedId> =
                self.feeds.iter().filter(|(_, feed)| feed.view_writer.is_some()).map(|(id, _)| *id).collect();
            view_feeds.into_iter().for_each(|feed| self.wake_feed(feed));
        }
    }

    /// The subscription must have a selection, and no cursor.
    pub fn open_table(&mut self, id: CursorId, subscription: SubscriptionId, view: ViewId, checkpoint: &[u8]) {
        self.tables.open(id, view, (subscription, &self.subscriptions[&subscription]), checkpoint);
    }

    pub fn close_table(&mut self, id: CursorId) {
        let subscription = self.tables.close(id);
        self.on_removed(subscription, QueuePlace { served_at: 0, cursor: id });
    }

    // Scans of the log.

    fn scan(&self, purpose: Purpose) -> Scan {
        Scan::new(&self.env.hub, purpose, self.env.settings.step_cost)
    }

    /// Answers `Event::FeedRead` for a feed that has a matcher or a view.
    pub fn scan_for_feed(&mut self, id: FeedId) -> Scan {
        let feed = self.feed(id);
        let purpose = match &feed.view_writer {
            Some((view_writer, _)) => Purpose::UpdateView { view_writer: view_writer.clone(), until: feed.end() },
            None => Purpose::Match { matcher: Arc::clone(&feed.membership().matcher), has_read: false },
        };
        self.scan(purpose)
    }

    /// Answers `Event::CursorRead`.
    pub fn scan_for_cursor(&mut self, id: CursorId, size_max: usize, sampling: Option<Sampling>) -> Scan {
        let Attached { cursor, subscription, feed, .. } = self.attach(id).expect("the cursor is open");
        let matcher = Arc::clone(&feed.membership().matcher);
        cursor.recent = Some(matcher.with(Matcher::keep_recent));
        let selection = subscription.selection.clone().expect("the subscription has a selection");
        let range = cursor.position.next..matcher.with(|matcher| matcher.progress().next);
        self.scan(Purpose::CatchUp(matcher, CatchUp::new(selection, range, size_max, sampling)))
    }

    /// Starts the scan for one range of `Event::TableRead`.
    #[must_use]
    pub fn scan_for_table(&self, id: CursorId, range: Range<Offset>, size_max: usize) -> Scan {
        let (selection, is_current_only) = (Arc::clone(self.tables.source_of(id)), self.tables.reads_current_only(id));
        self.scan(Purpose::Latest(Latest::new(selection, range, size_max, is_current_only)))
    }

    /// Starts the scan for a lookup of a key's latest record.
    pub fn scan_for_latest(&mut self, selection: SelectionSpec, range: Range<Offset>, size_max: usize) -> Scan {
        let latest = Latest::new(self.selection(selection), range, size_max, false);
        self.scan(Purpose::Latest(latest))
    }

    pub fn scan_for_history(&mut self, selection: SelectionSpec, spec: HistorySpec) -> Scan {
        let history = History::new(self.selection(selection), spec);
        self.scan(Purpose::History(history))
    }

    // Running.

    /// Works for a bounded time, and returns true if more work is ready. The pushes have at most `room` bytes. The caller must
    /// send them before the next pass.
    pub fn run(&mut self, host: &mut impl Host, now: Now, room: usize, pushes: &mut Vec<SocketPush>) -> bool {
        self.runs_count += 1;
        self.fire_timers(now.monotonic_ms);
        let budget = STEPS_PER_RUN * self.env.settings.step_cost;
        let mut pass = Pass {
            host,
            now,
            number: self.runs_count,
            budget,
            room,
            first_room: room,
            pushes,
            filled: Vec::new(),
            last_read: None,
        };
        let mut postponed = Vec::new();
        while self.take_news() && pass.budget > 0 {
            while pass.budget > 0 {
                let Some(task) = self.tasks.pop_front() else { break };
                pass.spend(1);
                match task {
                    Task::Step(table) if self.tables.subscription_of(table).is_some() => self.tables.resume(table),
                    Task::Step(cursor) => postponed.extend((self.step(&mut pass, cursor) == Next::AfterSend).then_some(task)),
                    Task::Advance(feed) => self.advance(&mut pass, feed),
                    Task::Distribute(feed, selection) => self.distribute(&mut pass, feed, selection),
                    Task::Report(cursor) => self.report(&pass, cursor),
                }
            }
        }
        // The tables' changes, and then their first rows (their *loads*), each get a fresh budget. Otherwise a busy feed could
        // use it all up before any table runs, and many tables with changes before any table loads.
        self.run_tables(&mut pass, budget, Tables::next_work);
        self.run_tables(&mut pass, budget / 2, Tables::next_load);
        self.take_news();
        for outlet in pass.filled {
            self.wake_outlet(outlet);
        }
        postponed.into_iter().rev().for_each(|task| self.tasks.push_front(task));
        !self.tasks.is_empty() || self.tables.has_work()
    }

    fn run_tables(&mut self, pass: &mut Pass<impl Host>, budget: usize, next: fn(&mut Tables) -> Option<Work>) {
        pass.budget = budget;
        while let Some(work) = (pass.budget > 0).then(|| next(&mut self.tables)).flatten() {
            pass.spend(1);
            let Work::Step(id) = work else {
                self.tables.run(work, pass, &mut self.env, &self.outlets);
                continue;
            };
            let Some(subscription_id) = self.tables.subscription_of(id) else { continue };
            let subscription = self.subscriptions.get_mut(&subscription_id).expect("the subscription is open");
            let outlet = self.outlets.get_mut(&subscription.outlet).expect("the outlet is open");
            let mut sender = Sender { id, subscription, outlet, env: &mut self.env };
            self.tables.step(&mut sender, pass);
            if let Some(outlet) = sender.outlet_to_wake(pass) {
                self.wake_outlet(outlet);
            }
        }
    }

    /// Queues the feeds and views that have news. Returns false if there is no task. Other threads wake this one if it has no work.
    fn take_news(&mut self) -> bool {
        loop {
            let sources = self.inbox.take(!self.tasks.is_empty() || self.tables.has_work());
            if sources.is_empty() {
                return !self.tasks.is_empty();
            }
            for source in sources {
                match source {
                    Source::Feed(feed) => self.wake_feed(feed),
                    Source::View(view) => self.tables.wake_view(view),
                }
            }
        }
    }

    fn fire_timers(&mut self, now_ms: u64) {
        self.tables.fire_timers(now_ms);
        if self.reports.is_empty() && self.progress_due_ms.take_if(|due_ms| *due_ms <= now_ms).is_some() {
            self.plan_reports(now_ms);
        }
        let due_count = self.reports.partition_point(|(due_ms, _)| *due_ms <= now_ms);
        self.tasks.extend(self.reports.drain(..due_count).map(|(_, cursor)| Task::Report(cursor)));
    }

    fn plan_reports(&mut self, now_ms: u64) {
        let memberships = || self.feeds.values().filter_map(|feed| feed.membership.as_ref());
        let live = memberships().flat_map(|membership| membership.audiences.values()).flatten();
        let count = live.clone().count() as u64;
        let span_ms = (count * PROGRESS_MS_PER_CURSOR).min(PROGRESS_PERIOD_MS.1);
        let times = (0..count).map(|index| now_ms + index * span_ms / count / PROGRESS_SLICE_MS * PROGRESS_SLICE_MS);
        // The cursors of a subscription have nearby ids, so their reports share a packet.
        let mut live: Vec<CursorId> = live.copied().collect();
        live.sort_unstable();
        self.reports = times.zip(live).collect();
        self.progress_due_ms = memberships().next().map(|_| now_ms + span_ms.max(PROGRESS_PERIOD_MS.0));
    }

    fn step(&mut self, pass: &mut Pass<impl Host>, id: CursorId) -> Next {
        let Some(mut attached) = self.attach(id) else { return Next::Later };
        let (next, subscription) = (attached.step(pass), attached.cursor.subscription);
        if let Some(outlet) = attached.sender().outlet_to_wake(pass) {
            self.wake_outlet(outlet);
        }
        self.offer_credit(subscription);
        self.tasks.extend((next == Next::Queued).then_some(Task::Step(id)));
        next
    }

    fn advance(&mut self, pass: &mut Pass<impl Host>, id: FeedId) {
        let Some(feed) = self.feeds.get_mut(&id) else { return };
        feed.is_queued = false;
        let matcher = feed.membership.as_ref().map(|membership| Arc::clone(&membership.matcher));
        let driving = match &matcher {
            Some(matcher) => matcher.with(|matcher| self.advance_matcher(pass, id, matcher)),
            None => watch(pass, id, feed).map(|()| follow(pass, id, feed, &self.env)),
        };
        let feed = self.feeds.get_mut(&id).expect("the feed is open");
        match driving {
            Err(Broken) if matcher.is_some_and(|matcher| matcher.with(|matcher| matcher.progress().is_broken)) => {
                return self.break_feed(id);
            }
            Err(Broken) => return self.on_unwatched(id),
            Ok(Driving::Read) => self.env.events.push(Event::FeedRead { feed: id, from: *feed.read_from.insert(feed.end()) }),
            Ok(Driving::Continue | Driving::Wait) => {}
        }
        self.tasks.extend(feed.waiting.cursors.drain(..).map(Task::Step));
        if driving.is_ok_and(|driving| driving == Driving::Continue) {
            self.wake_feed(id);
        }
    }

    fn advance_matcher(&mut self, pass: &mut Pass<impl Host>, id: FeedId, matcher: &mut Matcher) -> Result<Driving, Broken> {
        let (feed, now_ms) = (self.feeds.get_mut(&id).expect("the feed is open"), pass.now.monotonic_ms);
        let (member, mut driving) = (feed.membership().member, Driving::Wait);
        if matcher.progress().is_broken {
            return Err(Broken);
        }
        feed.ends = feed.ends.max(matcher.progress().ends);
        if matcher.members().is_first(member) {
            watch(pass, id, feed)?;
            let (end, mut budget) = (feed.end(), self.env.settings.step_cost);
            if feed.read_from.is_none() {
                let read = |from| pass.read(id, from, MATCHED_SIZE_MAX).or_else(|| self.env.window.get(id, from));
                driving = feed.membership().drive(matcher, end, &mut budget, read);
                pass.spend(self.env.settings.step_cost - budget);
            }
            matcher.set_ends(feed.ends);
        }
        self.progress_due_ms.get_or_insert(now_ms + PROGRESS_PERIOD_MS.0);
        self.tasks.extend(matcher.members().take_news(member).into_iter().map(|selection| Task::Distribute(id, selection)));
        Ok(driving)
    }

    /// Encodes an audience's matches once, and queues them for its cursors. One that cannot accept them leaves, and reads them
    /// later.
    fn distribute(&mut self, pass: &mut Pass<impl Host>, id: FeedId, selection: u64) {
        let Some(membership) = self.feeds.get_mut(&id).map(Feed::membership) else { return };
        let size_max = self.env.settings.push_size_max;
        let (matches, progress) =
            membership.matcher.with(|matcher| (matcher.take_matches(selection, size_max), matcher.progress()));
        let Some(Matches { from, records, matching_cost, cost }) = matches else { return };
        let cursors: Vec<CursorId> = membership.audiences[&selection].iter().copied().collect();
        // A cursor that joined after the first match has some of the records already, and needs another encoding.
        let mut by_start = FxHashMap::<Offset, Encoded>::default();
        pass.spend(cost);
        for id in &cursors {
            let mut attached = self.attach(*id).expect("a closed cursor has left its audience");
            attached.sender().charge_matching(matching_cost as f64 / cursors.len() as f64);
            let start = attached.skip_to(from);
            // Once the pass has no budget left, no such extra encoding is made, and that cursor reads the log instead.
            let is_affordable = start == from || pass.budget > 0 || by_start.contains_key(&start);
            match &records {
                Some(_) if start >= progress.next => continue,
                Some(records) if is_affordable && attached.can_accept(pass.host, records.size()) => {
                    attached.env.counters.deliveries += 1;
                    let encoded = by_start.entry(start).or_insert_with(|| {
                        pass.spend(records.size() / BYTES_PER_COST);
                        Encoded::of(records, start, progress)
                    });
                    attached.queue(encoded.clone());
                }
                _ => attached.miss_records(),
            }
            self.wake_idle(*id);
        }
        self.env.counters.publishes += by_start.len() as u64;
        self.env.counters.published_size += by_start.values().map(|encoded| encoded.size() as u64).sum::<u64>();
    }

    fn report(&mut self, pass: &Pass<impl Host>, id: CursorId) {
        let Some(mut attached) = self.attach(id).filter(|attached| attached.is_in_audience()) else { return };
        let selection = attached.subscription.selection.as_ref().expect("the subscription has a selection").id;
        let (next, progress) =
            attached.feed.membership().matcher.with(|matcher| (matcher.position_of(selection), matcher.progress()));
        if attached.queue_progress(pass.host, progress.at(next)) {
            self.wake_idle(id);
        }
    }

    /// Schedules an idle cursor ahead of all other tasks, so that its pushes are sent before more are encoded.
    fn wake_idle(&mut self, id: CursorId) {
        if let Some(cursor) = self.cursors.get_mut(&id).filter(|cursor| cursor.state == State::Idle) {
            cursor.state = State::Listed;
            self.tasks.push_front(Task::Step(id));
        }
    }

    /// The time at which `run` must be called even if nothing happens.
    #[must_use]
    pub fn deadline_ms(&self) -> Option<u64> {
        let report_ms = self.reports.front().map(|(due_ms, _)| *due_ms).or(self.progress_due_ms);
        report_ms.into_iter().chain(self.tables.deadline_ms()).min()
    }

    #[must_use]
    pub fn events_count(&self) -> usize {
        self.env.events.len()
    }

    pub fn take_events(&mut self) -> Vec<Event> {
        std::mem::take(&mut self.env.events)
    }

    /// The counts since the last call.
    pub fn take_counters(&mut self) -> Counters {
        let Environment { hub, counters, .. } = &mut self.env;
        counters.scanned_size = hub.scanned_size.swap(0, Relaxed) as u64;
        counters.evicted_size = hub.evicted_size.swap(0, Relaxed) as u64;
        std::mem::take(counters)
    }
}

fn watch(pass: &mut Pass<impl Host>, id: FeedId, feed: &mut Feed) -> Result<(), Broken> {
    feed.ends = feed.ends.max(pass.host.watch(id, feed.end())?.unwrap_or_default());
    Ok(())
}

/// Takes one step for the feed's view, if it has one.
fn follow(pass: &mut Pass<impl Host>, id: FeedId, feed: &mut Feed, env: &Environment) -> Driving {
    let (end, mut budget) = (feed.end(), env.settings.step_cost);
    let Some((view_writer, begun)) = feed.view_writer.as_mut().filter(|_| feed.read_from.is_none()) else { return Driving::Wait };
    let read = |from| pass.read(id, from, MATCHED_SIZE_MAX).or_else(|| env.window.get(id, from));
    let driving = view_writer.drive(begun, end, &mut budget, read);
    pass.spend(env.settings.step_cost - budget);
    driving
}

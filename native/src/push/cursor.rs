//! One step of one cursor: it sends a push, or finds out what it has to wait for. `cursors.rs` schedules the steps.
//!
//! A *cursor* is one WebSocket subscription's position in one partition, and a *push* is a message with record batches. The
//! cursor takes them from a *feed*, which is this thread's view of the partition, and sends them to an *outlet*, which is the
//! connection. A push needs *credit* (bytes that the client has granted to the subscription), space in the socket, and, under a
//! quota, an *allowance* (bytes that TypeScript has charged in advance).
//!
//! Without a filter, a cursor sends stored batches from memory. With a filter (a *selection*), it joins an *audience*: the
//! cursors that have caught up and share that filter. The partition's *matcher* finds their records once for all of them.
//!
//! In both cases, a cursor that cannot keep up keeps only its offset. Say it is at 100 and runs out of credit while the log grows
//! to 900. It leaves its audience and drops its queued pushes. When credit arrives and offset 100 is no longer in memory, it
//! stops and asks TypeScript to read the log (`Event::CursorRead`). TypeScript then starts it again at the new position.

use super::feed::{Feed, RecentPayloads};
use super::flow::{Outlet, QueuePlace, Subscription, Traffic};
use super::hub::Hub;
use super::matcher::{Progress, Recent};
use super::payload::{Payload, SelectedRecords};
use super::scan::CatchUp;
use super::{Counters, CursorId, Event, FeedId, Head, Host, OutletId, Position, Settings, SocketPush, SubscriptionId};
use crate::io::lock;
use crate::protocol::records::batch::HEADER_SIZE;
use crate::protocol::websocket::Push;
use crate::storage::Now;
use crate::storage::types::Offset;
use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::{Arc, Mutex};

/// The most bytes that a frame adds to its batches.
pub const FRAME_OVERHEAD: usize = 112;
/// The cost of one push without its system call, in the units of work that `walk.rs` defines.
pub const PUSH_COST: usize = 8;
/// A cursor leaves its audience once its queued pushes and the cursors that wait for its outlet add up to this many.
const QUEUED_MAX: usize = 16;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// The cursor has not been started, or TypeScript is reading the log for it.
    Stopped,
    /// The cursor is in the task queue or in one wait list.
    Listed,
    /// The cursor is in an audience, and has nothing to send.
    Idle,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Pace {
    Behind,
    /// The cursor has reached the end, and has met no back-pressure since. With a selection, it is in an audience.
    Live,
    /// The cursor is live, but its next batch was not in memory, so TypeScript was asked to read it once for the whole feed. If
    /// it is still not in memory afterwards, the cursor needs a read of its own.
    AfterFeedRead,
}

/// Pushes of selected records, which are sent together.
#[derive(Clone)]
pub struct Encoded {
    payloads: Rc<[Rc<Payload>]>,
    next: Offset,
}

impl Encoded {
    pub fn of(records: &SelectedRecords, from: Offset, progress: Progress) -> Self {
        Self { payloads: records.encode(from, progress.next, progress.leader_epoch), next: progress.next }
    }

    pub fn size(&self) -> usize {
        size_of_all(&self.payloads)
    }
}

fn size_of_all(payloads: &[Rc<Payload>]) -> usize {
    payloads.iter().map(|payload| payload.size).sum()
}

pub struct Cursor {
    pub subscription: SubscriptionId,
    pub feed: FeedId,
    pub state: State,
    pub position: Position,
    /// The end of the partition when the cursor started, as its leader reported it.
    start_end: Offset,
    pace: Pace,
    served_at: u64,
    /// A cursor that is behind uses the window (the thread's cache of recent batches) only from this offset, because the log may
    /// have deleted older batches.
    window_from: Offset,
    queued: VecDeque<Encoded>,
    /// Makes the matcher keep its newest batches while TypeScript reads the log for this cursor, so that the cursor can close the
    /// remaining gap from memory. The cursor's next step takes it.
    pub recent: Option<Arc<Mutex<Recent>>>,
}

impl Cursor {
    pub fn new(subscription: SubscriptionId, feed: FeedId, start_end: Offset) -> Self {
        Self {
            subscription,
            feed,
            state: State::Stopped,
            position: Position::default(),
            start_end,
            pace: Pace::Behind,
            served_at: 0,
            window_from: start_end,
            queued: VecDeque::new(),
            recent: None,
        }
    }

    pub fn queue_place(&self, id: CursorId) -> QueuePlace {
        QueuePlace { served_at: self.served_at, cursor: id }
    }
}

/// What the cursors of one thread share.
pub struct Environment {
    pub settings: Settings,
    pub hub: Arc<Hub>,
    pub window: RecentPayloads,
    pub events: Vec<Event>,
    pub counters: Counters,
}

/// The state of one call of `Cursors::run`.
pub struct Pass<'pass, H> {
    pub host: &'pass mut H,
    pub now: Now,
    pub number: u64,
    pub budget: usize,
    /// The bytes that the thread may still add to its sockets' queues (its free *send memory*): now, and at the start of the
    /// pass.
    pub room: usize,
    pub first_room: usize,
    pub pushes: &'pass mut Vec<SocketPush>,
    /// The outlets that have reached `round_size` bytes in this pass.
    pub filled: Vec<OutletId>,
    /// The last batches that the host found, with their feed and offset. The next cursor usually wants the same.
    pub last_read: Option<(FeedId, Offset, Rc<Payload>)>,
}

impl<H: Host> Pass<'_, H> {
    pub fn spend(&mut self, cost: usize) {
        self.budget = self.budget.saturating_sub(cost);
    }

    pub fn read(&mut self, feed: FeedId, from: Offset, size_max: usize) -> Option<Rc<Payload>> {
        if !self.last_read.as_ref().is_some_and(|last| (last.0, last.1) == (feed, from) && last.2.size <= size_max) {
            let payload = self.host.read(feed, from, size_max)?;
            self.spend(payload.parts_count());
            self.last_read = Some((feed, from, Rc::new(payload)));
        }
        self.last_read.as_ref().map(|(_, _, payload)| Rc::clone(payload))
    }
}

/// When a cursor takes its next step.
#[derive(PartialEq, Eq)]
pub enum Next {
    /// After the other cursors that are already waiting for a step.
    Queued,
    /// Once the pushes so far have been sent, and it is known what the sockets have accepted.
    AfterSend,
    /// When something wakes it.
    Later,
}

/// Why a push cannot be sent now.
pub enum Refusal {
    Wait(Next),
    /// The cursor must ask TypeScript to read the log. That also covers a push that exceeds the free send memory, because
    /// TypeScript's read waits for that memory, and closes stalled connections if it has to.
    NeedsRead,
}

/// Applies flow control to a cursor or a table.
pub struct Sender<'all> {
    pub id: CursorId,
    pub subscription: &'all mut Subscription,
    pub outlet: &'all mut Outlet,
    pub env: &'all mut Environment,
}

impl Sender<'_> {
    pub fn charge_matching(&mut self, cost: f64) {
        if let Some(cost) = self.outlet.add_matching_cost(cost) {
            self.env.events.push(Event::MatchingCost { outlet: self.subscription.outlet, cost });
        }
    }

    /// Whether the outlet takes no push until it has an allowance, or until the next pass.
    fn is_outlet_busy(&self, pass: &Pass<impl Host>) -> bool {
        self.outlet.awaits_allowance || self.outlet.size_in_run(pass.number) >= self.env.settings.round_size
    }

    /// After a step, returns the outlet if another cursor waits for it and may go on.
    pub fn outlet_to_wake(&self, pass: &Pass<impl Host>) -> Option<OutletId> {
        let may_go_on =
            !self.outlet.waiting.cursors.is_empty() && !self.is_outlet_busy(pass) && self.outlet.is_writable(pass.host);
        may_go_on.then_some(self.subscription.outlet)
    }

    fn wait_for_outlet_if(&mut self, must_wait: bool) -> Result<(), Refusal> {
        if !must_wait {
            return Ok(());
        }
        self.outlet.waiting.cursors.push_back(self.id);
        Err(Refusal::Wait(Next::Later))
    }

    fn wait_for_credit(&mut self, host: &impl Host, place: QueuePlace) -> Result<(), Refusal> {
        self.wait_for_outlet_if(!self.outlet.is_writable(host))?;
        if self.subscription.credit.left() > 0 {
            return Ok(());
        }
        self.subscription.credit.wait(place);
        Err(Refusal::Wait(Next::Later))
    }

    fn wait_if_busy(&mut self, pass: &Pass<impl Host>) -> Result<(), Refusal> {
        self.wait_for_outlet_if(self.is_outlet_busy(pass))
    }

    /// Succeeds if a table may send a message. One without rows needs neither credit nor an allowance.
    pub fn check_may_send(&mut self, pass: &Pass<impl Host>, has_rows: bool) -> Result<(), Refusal> {
        if !has_rows {
            return self.wait_for_outlet_if(!self.outlet.has_space(pass.host));
        }
        self.wait_for_credit(pass.host, QueuePlace { served_at: 0, cursor: self.id })?;
        self.wait_if_busy(pass)
    }

    /// Takes a push's bytes from the send memory, the allowance and the credit. Returns `QueuePlace::served_at`.
    pub fn reserve(
        &mut self,
        pass: &mut Pass<impl Host>,
        size: usize,
        framed_size: usize,
        is_live: bool,
    ) -> Result<u64, Refusal> {
        if framed_size > pass.first_room {
            return Err(Refusal::NeedsRead);
        }
        if framed_size > pass.room {
            pass.budget = 0;
            return Err(Refusal::Wait(Next::AfterSend));
        }
        let shortfall = self.outlet.shortfall(size);
        if shortfall > 0 {
            self.outlet.awaits_allowance = true;
            self.env.events.push(Event::Allowance { outlet: self.subscription.outlet, size: shortfall });
            self.outlet.waiting.cursors.push_front(self.id);
            return Err(Refusal::Wait(Next::Later));
        }
        pass.room -= framed_size;
        self.outlet.on_pushed(pass.number, size, is_live);
        self.subscription.credit.spend(size);
        pass.filled.extend(self.is_outlet_busy(pass).then_some(self.subscription.outlet));
        Ok(self.subscription.credit.count_served())
    }
}

/// A cursor, borrowed together with its subscription, outlet and feed.
pub struct Attached<'all> {
    pub id: CursorId,
    pub cursor: &'all mut Cursor,
    pub subscription: &'all mut Subscription,
    pub outlet: &'all mut Outlet,
    pub feed: &'all mut Feed,
    pub env: &'all mut Environment,
}

impl Attached<'_> {
    pub fn sender(&mut self) -> Sender<'_> {
        Sender { id: self.id, subscription: self.subscription, outlet: self.outlet, env: self.env }
    }

    pub fn step(&mut self, pass: &mut Pass<impl Host>) -> Next {
        let (recent, place) = (self.cursor.recent.take(), self.cursor.queue_place(self.id));
        if self.sender().wait_for_credit(pass.host, place).is_err() {
            self.fall_behind();
            self.cursor.window_from = Offset::MAX;
            return Next::Later;
        }
        self.cursor.window_from = self.cursor.window_from.min(self.feed.end());
        let outcome = match self.subscription.selection {
            None => self.send_stored(pass),
            Some(_) if self.cursor.pace == Pace::Behind => self.join(pass, recent).and_then(|()| self.send_selected(pass)),
            Some(_) => self.send_selected(pass),
        };
        if self.cursor.pace != Pace::Behind && self.outlet.traffic == Traffic::NothingLive {
            self.outlet.traffic = Traffic::Live;
        }
        match outcome {
            Ok(next) | Err(Refusal::Wait(next)) => next,
            Err(Refusal::NeedsRead) => self.request_read(pass.host),
        }
    }

    fn wait_for_feed(&mut self, pace: Pace) -> Next {
        self.cursor.pace = pace;
        self.feed.waiting.cursors.push_back(self.id);
        Next::Later
    }

    fn request_read(&mut self, host: &mut impl Host) -> Next {
        self.fall_behind();
        let (push_size_max, credit) = (self.env.settings.push_size_max, self.subscription.credit.left());
        let size_max = match self.subscription.selection {
            // A filtered read leaves credit for the live cursors of other partitions, which would otherwise have to leave their
            // audiences.
            Some(_) => push_size_max.min(credit.div_ceil(2)),
            None => push_size_max.min(credit).min(self.outlet.next_read_size_max()),
        };
        if let (None, Some(socket), Traffic::Live) = (&self.subscription.selection, self.outlet.socket, self.outlet.traffic) {
            self.outlet.traffic = Traffic::Mixed;
            host.keep_queue_short(socket);
        }
        if self.subscription.credit.start_read(self.cursor.queue_place(self.id), size_max) {
            (self.cursor.state, self.cursor.served_at) = (State::Stopped, self.subscription.credit.count_served());
            self.env.events.push(Event::CursorRead { cursor: self.id, position: self.cursor.position, size_max });
        }
        Next::Later
    }

    pub fn is_in_audience(&self) -> bool {
        self.subscription.selection.is_some() && self.cursor.pace == Pace::Live
    }

    /// Leaves the audience, if any, and drops the queued pushes. The cursor later resumes from its position.
    pub fn fall_behind(&mut self) {
        let was_live = std::mem::replace(&mut self.cursor.pace, Pace::Behind) != Pace::Behind;
        let Some(selection) = self.subscription.selection.as_ref().filter(|_| was_live) else { return };
        let (position, cost) = self.feed.membership().leave(self.id, selection.id);
        self.sender().charge_matching(cost as f64);
        self.skip_to(position.next);
        self.cursor.position.leader_epoch = position.leader_epoch;
        self.cursor.queued = VecDeque::new();
    }

    // Stored batches.

    fn send_stored(&mut self, pass: &mut Pass<impl Host>) -> Result<Next, Refusal> {
        let (feed, from, pace) = (self.cursor.feed, self.cursor.position.next, self.cursor.pace);
        if from >= self.feed.end() {
            return Ok(self.wait_for_feed(Pace::Live));
        }
        self.sender().wait_if_busy(pass)?;
        let (credit, push_size_max) = (&self.subscription.credit, self.env.settings.push_size_max);
        let in_ring = pass.read(feed, from, credit.left().min(push_size_max).min(self.outlet.read_size_max()));
        let may_use_window = pace != Pace::Behind || from >= self.cursor.window_from;
        let payload = match (in_ring, self.env.window.get(feed, from).filter(|_| may_use_window)) {
            (Some(found), _) if found.size <= credit.left() || credit.may_overdraw() => found,
            (None, Some(found)) if found.size <= credit.left().min(self.outlet.push_size_max()) => found,
            (None, None) if pace != Pace::Behind => return self.wait_for_feed_read(),
            _ => return Err(Refusal::NeedsRead),
        };
        self.send(pass, std::slice::from_ref(&payload))?;
        self.count_stored(&payload);
        if payload.next >= self.feed.end() {
            return Ok(self.wait_for_feed(Pace::Live));
        }
        self.cursor.pace = if pace == Pace::Behind { pace } else { Pace::Live };
        Ok(Next::Queued)
    }

    fn wait_for_feed_read(&mut self) -> Result<Next, Refusal> {
        let from = self.cursor.position.next;
        if self.cursor.pace == Pace::AfterFeedRead && self.feed.read_from != Some(from) {
            return Err(Refusal::NeedsRead);
        }
        if self.feed.read_from.is_none() {
            self.feed.read_from = Some(from);
            self.env.events.push(Event::FeedRead { feed: self.cursor.feed, from });
        }
        Ok(self.wait_for_feed(if self.feed.read_from == Some(from) { Pace::AfterFeedRead } else { Pace::Live }))
    }

    fn count_stored(&mut self, payload: &Payload) {
        let counters = &mut self.env.counters;
        if self.cursor.pace == Pace::Behind {
            counters.caught_up_size += payload.size as u64;
            return;
        }
        counters.deliveries += 1;
        if payload.next > self.feed.published_end {
            self.feed.published_end = payload.next;
            counters.publishes += 1;
            counters.published_size += payload.size as u64;
        }
    }

    // Selected records.

    /// Joins the audience if the cursor has reached the matcher. After a catch-up, it may take a last few records from memory.
    fn join(&mut self, pass: &mut Pass<impl Host>, recent: Option<Arc<Mutex<Recent>>>) -> Result<(), Refusal> {
        let selection = self.subscription.selection.clone().expect("the subscription has a selection");
        let (from, Settings { push_size_max, step_cost, .. }) = (self.cursor.position.next, self.env.settings);
        Arc::clone(&self.feed.membership().matcher).with(|matcher| {
            let progress = matcher.progress();
            // The cursor has caught up with the matcher, but this replica is a follower that has not yet reached `start_end`. The
            // cursor waits for that before it counts as live.
            if from >= progress.next && from < self.cursor.start_end {
                matcher.members().get(self.feed.membership().member).awaits_progress = true;
                return Err(Refusal::Wait(self.wait_for_feed(Pace::Behind)));
            }
            if from < progress.next {
                let recent = recent.filter(|_| progress.next >= self.cursor.start_end).ok_or(Refusal::NeedsRead)?;
                let (catch_up, mut budget) =
                    (CatchUp::new(Arc::clone(&selection), from..progress.next, push_size_max, None), 4 * step_cost);
                let records = catch_up.close_gap(&lock(&recent), &mut budget, &self.env.hub);
                pass.spend(4 * step_cost - budget);
                self.sender().charge_matching((4 * step_cost - budget) as f64);
                self.cursor.queued.push_back(Encoded::of(&records.ok_or(Refusal::NeedsRead)?, from, progress));
            }
            pass.spend(selection.filter.terms_count());
            self.feed.membership().join(matcher, self.id, &selection, self.subscription.client);
            self.cursor.pace = Pace::Live;
            self.queue_progress(pass.host, progress.at(from));
            Ok(())
        })
    }

    fn send_selected(&mut self, pass: &mut Pass<impl Host>) -> Result<Next, Refusal> {
        while let Some(encoded) = self.cursor.queued.front().cloned() {
            if self.subscription.credit.left() < encoded.size() {
                return Err(Refusal::NeedsRead);
            }
            self.sender().wait_if_busy(pass)?;
            self.send(pass, &encoded.payloads)?;
            self.cursor.queued.pop_front();
        }
        // Most cursors are idle, and should hold no memory.
        (self.cursor.state, self.cursor.queued) = (State::Idle, VecDeque::new());
        Ok(Next::Later)
    }

    /// Skips the records below `offset`, none of which has matched. Returns the offset from which the cursor needs records.
    pub fn skip_to(&mut self, offset: Offset) -> Offset {
        let Cursor { position, queued, .. } = &mut *self.cursor;
        let Some(last) = queued.back() else {
            position.next = position.next.max(offset);
            return position.next;
        };
        last.next.max(offset)
    }

    /// Encoding delays all subscribers of the partition, so it is not done for a cursor that cannot accept the result.
    pub fn can_accept(&self, host: &impl Host, size: usize) -> bool {
        let queued_size: usize = self.cursor.queued.iter().map(Encoded::size).sum();
        let has_space = self.cursor.queued.len() + self.outlet.waiting.cursors.len() < QUEUED_MAX
            && queued_size <= self.env.settings.push_size_max;
        has_space && self.subscription.credit.left() >= queued_size + size && self.outlet.is_writable(host)
    }

    pub fn queue(&mut self, encoded: Encoded) {
        self.cursor.queued.push_back(encoded);
    }

    /// Leaves the audience without advancing, so that the cursor reads the audience's latest matches from the log.
    pub fn miss_records(&mut self) {
        let next = self.cursor.position.next;
        self.fall_behind();
        self.cursor.position.next = next;
    }

    /// Queues an empty batch that tells the client that nothing has matched below `progress.next`. Returns false if none is
    /// needed.
    pub fn queue_progress(&mut self, host: &impl Host, progress: Progress) -> bool {
        let next = self.skip_to(progress.next);
        let is_needed =
            self.cursor.queued.is_empty() && next > self.cursor.position.pushed_next && self.can_accept(host, HEADER_SIZE);
        if is_needed {
            self.queue(Encoded::of(&SelectedRecords::new(0), next, progress.at(next)));
        }
        is_needed
    }

    // Sending.

    fn send(&mut self, pass: &mut Pass<impl Host>, payloads: &[Rc<Payload>]) -> Result<(), Refusal> {
        let (size, is_live) = (size_of_all(payloads), self.cursor.pace != Pace::Behind);
        if size > self.env.settings.push_size_max + self.env.settings.round_size {
            return Err(Refusal::NeedsRead);
        }
        self.cursor.served_at = self.sender().reserve(pass, size, size + payloads.len() * FRAME_OVERHEAD, is_live)?;
        for payload in payloads {
            let head = self.head_of(payload);
            match self.outlet.socket {
                Some(socket) => {
                    pass.pushes.push(SocketPush { socket, head: Head::Push(head), payload: Some(Rc::clone(payload)) })
                }
                None => self.env.events.push(Event::Push { cursor: self.id, head, batches: payload.to_vec() }),
            }
            pass.spend(PUSH_COST + payload.size / 4096 + payload.parts_count());
            self.cursor.position = Position { next: payload.next, pushed_next: payload.next, leader_epoch: payload.leader_epoch };
        }
        Ok(())
    }

    fn head_of(&self, payload: &Payload) -> Push {
        Push {
            topic: self.feed.partition.topic.0,
            partition: self.feed.partition.index,
            base: payload.base.0,
            next: payload.next.0,
            leader_epoch: payload.leader_epoch,
            // The batches can be newer than the offsets that the feed last saw.
            high_watermark: self.feed.ends.high_watermark.max(payload.next).0,
            subscription: if self.subscription.is_tagged { self.subscription.number } else { 0 },
        }
    }
}

//! Requests that need no decision: Produce and Fetch of Kafka clients, from their frames to their answers, without JavaScript.
//!
//! TypeScript decides once, by orders (`orders.rs`): which partitions are served here, and what may be written to them without a second
//! look. What is not covered by an order goes to TypeScript as it came, and so does everything that is refused, as it has the words.
//!
//! ```text
//!   sockets ─► frames ─► sort ─┬─► produce.rs ─► ring ─► store ─► durable ─┐
//!                 ▲            ├─► fetch.rs ◄─── what is stable ◄──────────┤
//!                 │            └─► JavaScript                              ▼
//!   sockets ◄─────┴── sending.rs ◄── answer.rs: bytes of ours, records where they lie
//! ```
//! Answers of a connection leave in the order of its requests. So it is served here or by JavaScript, never by both: `client.rs` has the
//! rule. docs/decisions/0024-express-requests.md has the reasons.
//!
//! Lives on: a data thread, beside its sockets and its store. Time is given. Nothing here holds ring memory or a lease on a file beyond a
//! call: what a socket does not take is looked up again by its offset, so a slow reader costs an offset.

mod answer;
mod asked;
mod budget;
mod client;
mod deadlines;
pub mod feeds;
mod fetch;
mod line;
mod links;
mod mailbox;
mod messages;
pub mod orders;
mod posting;
mod produce;
mod reading;
mod refusal;
mod sending;
mod sorting;
mod steps;
#[cfg(test)]
mod tests;

pub use asked::is_express;
pub use links::{Link, Links};
pub use mailbox::Mailbox;
pub use messages::{MessageLimits, MessageRefusal, Messages, UnderWay};
pub use refusal::{Outcome, Refusal};

use crate::io::sockets::Sockets;
use crate::kafka::{FetchRequest, ProduceRequest};
use crate::log::partition::Mark;
use crate::net::{ConnectionNumber, Net, NetEvent};
use crate::store::{Event, Now, ReadError, Store};
use crate::times::Times;
use asked::{asker_of, Asked};
use budget::{Budget, Share};
use client::Client;
use deadlines::Deadlines;
use line::Line;
use mailbox::Told;
use orders::Orders;
use rustc_hash::FxHashMap;
use sending::Sending;
use std::collections::{HashMap, HashSet, VecDeque};

#[derive(Clone, Copy, Debug)]
pub struct ExpressSettings {
    /// Of one answer to a fetch, records alone.
    pub answer_size_max: usize,
    /// Memory for what has to be read first, of all fetches.
    pub read_size_max: usize,
    /// Parts of files may go to sockets without being read.
    pub sends_files: bool,
    /// Memory for requests that are under way, of all connections. Beyond it they are JavaScript's, which has its own.
    pub request_size_max: usize,
    /// No Produce request times out before.
    pub produce_timeout_min_ms: u64,
    /// Kafka's codes for reads that fail, which TypeScript knows.
    pub read_codes: ReadCodes,
}

#[derive(Clone, Copy, Debug, Default)]
pub struct ReadCodes {
    pub unknown_partition: i16,
    pub out_of_range: i16,
    pub corrupt: i16,
    pub storage: i16,
}

impl ReadCodes {
    fn of(&self, error: &ReadError) -> i16 {
        match error {
            ReadError::UnknownPartition => self.unknown_partition,
            ReadError::OutOfRange { .. } => self.out_of_range,
            ReadError::Corrupt { .. } => self.corrupt,
            ReadError::Io(_) | ReadError::Damaged => self.storage,
        }
    }
}

/// Since it was made.
#[derive(Clone, Copy, Debug, Default)]
pub struct ExpressCounters {
    pub requests: u64,
    /// Of WebSocket clients, and their size.
    pub messages: u64,
    pub messages_size: u64,
    /// Bytes of batches that were copied into the ring: the one copy of ours.
    pub copied_size: u64,
}

pub struct Express {
    settings: ExpressSettings,
    pub orders: Orders,
    links: Links,
    now: Now,
    /// The same, more precisely: for measuring.
    now_us: u64,
    clients: HashMap<ConnectionNumber, Box<Client>>,
    /// Listeners whose clients have to say who they are.
    guarded: HashSet<u32>,
    /// Those who have frames that wait for JavaScript.
    behind: Vec<ConnectionNumber>,
    /// Those of whom something may go on, each once.
    stirred: VecDeque<ConnectionNumber>,
    asked: Asked,
    /// Used from call to call.
    told: Vec<Told>,
    /// Fetches that wait, by partition.
    waiting: FxHashMap<u32, Vec<ConnectionNumber>>,
    deadlines: Deadlines,
    /// For what is read, and for what is remembered of requests.
    budget: Budget,
    memory: Budget,
    line: Line,
    /// Of reads that are under way, by their tickets.
    reads: HashMap<u64, Share>,
    has_appended: bool,
    /// Reads were begun that nobody has given to the kernel.
    has_asked: bool,
    is_stopping: bool,
    sending: Sending,
    pub messages: Messages,
    // Used from request to request.
    produce: ProduceRequest,
    fetch: FetchRequest,
    // For JavaScript.
    left: VecDeque<NetEvent>,
    refusals: VecDeque<Refusal>,
    /// Partitions whose end has moved by what was written here, and up to where.
    advances: FxHashMap<u32, u64>,
    /// Partitions of which it wants to know that at once, and how many do.
    watched: FxHashMap<u32, u32>,
    has_watched_news: bool,
    pub times: Times,
    pub counters: ExpressCounters,
}

impl Express {
    /// `links`: their own one leads to the store that is given with each call.
    #[must_use]
    pub fn new(links: Links, settings: ExpressSettings, times: Times) -> Self {
        Self {
            settings,
            orders: Orders::default(),
            asked: Asked::new(links.own),
            messages: Messages::new(links.own),
            links,
            told: Vec::new(),
            now: Now::default(),
            now_us: 0,
            clients: HashMap::new(),
            guarded: HashSet::new(),
            behind: Vec::new(),
            stirred: VecDeque::new(),
            waiting: FxHashMap::default(),
            deadlines: Deadlines::default(),
            budget: Budget::new(settings.read_size_max),
            memory: Budget::new(settings.request_size_max),
            line: Line::default(),
            reads: HashMap::new(),
            has_appended: false,
            has_asked: false,
            is_stopping: false,
            sending: Sending::default(),
            produce: ProduceRequest::default(),
            fetch: FetchRequest::default(),
            left: VecDeque::new(),
            refusals: VecDeque::new(),
            advances: FxHashMap::default(),
            watched: FxHashMap::default(),
            has_watched_news: false,
            times,
            counters: ExpressCounters::default(),
        }
    }

    /// Sorts what the sockets found and the store told, and brings on all that goes on by it. What is left is JavaScript's: of the
    /// sockets by `take_events`, of the store in itself.
    pub fn run<S: Sockets>(&mut self, net: &mut Net<S>, store: &mut Store, now: Now, now_us: u64) {
        (self.now, self.now_us) = (now, now_us);
        self.hear_late(store, now);
        self.expire();
        loop {
            for _ in 0..net.events().len() {
                let Some(event) = net.events().pop_front() else { break };
                self.sort(net, store, event);
            }
            self.sort_held(net, store);
            // Before this thread's own log takes its time.
            self.links.wake_others();
            if std::mem::take(&mut self.has_appended) && store.turn(now) {
                // A ring has more than one turn takes. Others go on writing, so the rest comes behind all else that this thread has to do.
                self.links.wake_own();
            }
            self.hear(store);
            self.proceed(net, store);
            let has_asked = std::mem::take(&mut self.has_asked);
            if has_asked {
                store.submit();
            }
            // What was asked for may have failed at once.
            if net.events().is_empty() && !self.has_appended && !has_asked {
                break;
            }
        }
        self.links.wake_others();
    }

    /// The mailbox's doorbell has rung: others have told something, or put batches into the store's rings. Before `run`.
    pub fn open_mail(&mut self) {
        let mut told = std::mem::take(&mut self.told);
        self.links.take(&mut told);
        told.drain(..).for_each(|told| self.appended(told));
        self.told = told;
        self.has_appended = true;
    }

    /// Before anybody is told that its time is over: what is stored by now is not late.
    pub fn hear_late(&mut self, store: &mut Store, now: Now) {
        if self.deadline_ms().is_some_and(|due_ms| due_ms <= now.monotonic_ms) {
            self.hear(store);
        }
    }

    /// Takes out of the store's events what was asked for by express requests, of this thread or of others.
    fn hear(&mut self, store: &mut Store) {
        let events = store.take_events();
        if events.is_empty() {
            return;
        }
        let others: Vec<Event> = events.into_iter().filter_map(|event| self.hear_one(store, event)).collect();
        store.put_back_events(others);
        self.links.wake_others();
    }

    fn hear_one(&mut self, store: &Store, event: Event) -> Option<Event> {
        match event {
            Event::Appended { partition, ack } => {
                self.moved(partition);
                if !is_express(ack.ticket) {
                    return Some(Event::Appended { partition, ack });
                }
                let end = self.advances.entry(partition).or_insert(0);
                *end = ack.next.max(*end);
                self.has_watched_news |= self.is_awaited(partition);
                self.tell_asker(store, partition, ack.ticket, Outcome::Stored(ack));
            }
            Event::Refused { partition, ticket, error } if is_express(ticket) => {
                self.tell_asker(store, partition, ticket, Outcome::Refused(error));
            }
            Event::Read { ticket, result, .. } if is_express(ticket) => self.read_done(ticket, result),
            other => return Some(other),
        }
        None
    }

    /// Somebody watches it in JavaScript, beside the feed that is served here.
    fn is_awaited(&self, partition: u32) -> bool {
        let served_here = u32::from(self.messages.feeds.covers(partition));
        self.watched.get(&partition).is_some_and(|count| *count > served_here)
    }

    fn tell_asker(&mut self, store: &Store, partition: u32, ticket: u64, outcome: Outcome) {
        let state = store.partition(partition);
        let log_start = state.map_or(0, |state| state.log_start);
        let is_last = |stable: &Mark| matches!(&outcome, Outcome::Stored(ack) if !ack.is_duplicate && ack.next == stable.offset);
        let end_position = state.map(|state| state.stable).filter(is_last).map(|stable| stable.position);
        let told = Told { ticket, outcome, log_start, end_position };
        if asker_of(ticket) == self.links.own {
            self.appended(told);
        } else {
            self.links.tell(told);
        }
    }

    /// Brings on whoever was stirred, and sends what is ready, until nothing more moves.
    fn proceed<S: Sockets>(&mut self, net: &mut Net<S>, store: &mut Store) {
        self.call_in_line();
        while !self.stirred.is_empty() {
            for _ in 0..self.stirred.len() {
                let Some(number) = self.stirred.pop_front() else { break };
                self.serve(net, store, number);
            }
            self.send(net);
            self.call_in_line();
        }
    }

    /// Something of it may go on.
    fn stir(&mut self, number: ConnectionNumber) {
        if let Some(client) = self.clients.get_mut(&number).filter(|client| !client.is_stirred) {
            client.is_stirred = true;
            self.stirred.push_back(number);
        }
    }

    // For JavaScript.

    /// What the sockets found and nobody here took, at most so many.
    pub fn take_events(&mut self, count_max: usize, events: &mut Vec<NetEvent>) {
        events.extend(self.left.drain(..count_max.min(self.left.len())));
    }

    #[must_use]
    pub fn has_news(&self) -> bool {
        !self.left.is_empty() || !self.refusals.is_empty() || self.has_watched_news || self.messages.has_news()
    }

    /// Frames wait for the answers of JavaScript.
    #[must_use]
    pub fn has_behind(&self) -> bool {
        !self.behind.is_empty()
    }

    /// The connection that takes nothing since then, and whose frames hold most of the memory that others may want to receive into.
    #[must_use]
    pub fn stalled(&self, since_ms: u64) -> Option<ConnectionNumber> {
        let stalled = self.clients.iter().filter(|(_, client)| client.is_blocked && client.blocked_ms <= since_ms);
        let heaviest = stalled.map(|(number, client)| (client.held_size(), *number)).max()?;
        (heaviest.0 > 0).then_some(heaviest.1)
    }

    /// Requests that wait for their words.
    #[must_use]
    pub fn refusals_count(&self) -> usize {
        self.refusals.len()
    }

    /// Fetches that wait for something to come.
    #[must_use]
    pub fn waiting_count(&self) -> usize {
        self.clients.values().filter(|client| client.is_waiting()).count()
    }

    /// Memory of requests that were begun and have not been answered.
    #[must_use]
    pub fn remembered_size(&self) -> usize {
        self.memory.used()
    }

    /// JavaScript has answered one of the frames that it was given.
    pub fn answered(&mut self, number: ConnectionNumber) {
        if let Some(client) = self.clients.get_mut(&number) {
            client.handed.pop_front();
        }
    }

    /// Nothing begins here for the clients of this listener before JavaScript has admitted them.
    pub fn guard(&mut self, listener: u32) {
        self.guarded.insert(listener);
    }

    /// Whether what is written to this shard goes by JavaScript for now.
    pub fn hold(&mut self, shard: u32, is_held: bool) {
        self.links.to(shard).hold(is_held);
    }

    /// It is known who the client is, and nothing stands against its batches.
    pub fn admit(&mut self, number: ConnectionNumber) {
        if let Some(client) = self.clients.get_mut(&number) {
            (client.is_stranger, client.is_reviewed) = (false, false);
        }
    }

    /// What the client produces goes by JavaScript until it is admitted again.
    pub fn review(&mut self, number: ConnectionNumber) {
        if let Some(client) = self.clients.get_mut(&number) {
            client.is_reviewed = true;
        }
    }

    /// Partitions whose end has moved since they were told last, and where it is: at most so many.
    pub fn take_advances(&mut self, count_max: usize) -> Vec<(u32, u64)> {
        self.has_watched_news = false;
        if self.advances.len() <= count_max {
            return self.advances.drain().collect();
        }
        let told: Vec<(u32, u64)> = self.advances.iter().take(count_max).map(|(handle, end)| (*handle, *end)).collect();
        for (handle, _) in &told {
            self.advances.remove(handle);
        }
        told
    }

    /// So many want `has_news` to tell of this partition.
    pub fn watch(&mut self, partition: u32, watchers_count: u32) {
        if watchers_count > 0 {
            self.watched.insert(partition, watchers_count);
        } else {
            self.watched.remove(&partition);
        }
    }

    /// Begins nothing more, and lets nobody wait: the node goes down.
    pub fn stop(&mut self) {
        self.is_stopping = true;
        let numbers: Vec<ConnectionNumber> = self.clients.keys().copied().collect();
        for number in numbers {
            self.hurry(number);
        }
    }

    /// When `run` wants to be called though nothing wakes it.
    #[must_use]
    pub fn deadline_ms(&self) -> Option<u64> {
        [self.deadlines.first_ms(), self.messages.deadlines.first_ms()].into_iter().flatten().min()
    }

    fn expire(&mut self) {
        while let Some(number) = self.deadlines.pop(self.now.monotonic_ms) {
            let Some(client) = self.clients.get_mut(&number) else { continue };
            client.due_ms = None;
            client.expire(self.now.monotonic_ms);
            self.note_due(number);
            self.stir(number);
        }
    }

    /// Its earliest deadline is known.
    fn note_due(&mut self, number: ConnectionNumber) {
        let Some(client) = self.clients.get_mut(&number) else { return };
        let Some(due_ms) = client.next_due_ms() else { return };
        if client.due_ms.is_none_or(|known| due_ms < known) {
            self.deadlines.change(number, client.due_ms, due_ms);
            client.due_ms = Some(due_ms);
        }
    }
}

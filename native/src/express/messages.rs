//! Messages of WebSocket clients that produce, from their frames to their answers, as far as nothing of them needs a decision. docs/decisions/0034
//! has the reasons.
//!
//! ```text
//!   frame ─► sort ─┬─ JavaScript has nothing of its connection, and it is plain ─► rings ─► log ─► answer
//!                  ├─ it is plain, and JavaScript will soon be done ─► held until then, or until something else comes behind it
//!                  └─ anything else ─► JavaScript
//! ```
//! Answers of a connection may come in any order, so those of both sides mix. Batches may not: what JavaScript has begun for a connection, and
//! might not have given to the log yet, comes first.
//!
//! A frame stays under its mask here. That of a batch comes off on the way into its ring slot.

use super::asked::{Asked, Question};
use super::budget::Share;
use super::deadlines::Deadlines;
use super::feeds::Feeds;
use super::mailbox::Told;
use super::posting::Outgoing;
use super::produce::{are_distinct, entry_of, Entry};
use super::refusal::Outcome;
use super::Express;
use crate::codec::masked::Masked;
use crate::io::sockets::Sockets;
use crate::kafka::TopicName;
use crate::messages::{write_produce_reply, ProduceMessage, StoredBatch};
use crate::net::frame::websocket::WHOLE_MESSAGE;
use crate::net::{ConnectionNumber, Net, NetEvent, Rest};
use crate::store::{Now, Store};
use std::collections::{HashMap, VecDeque};

/// As ts/gateway/websocket/messages/produce.ts has them.
const TIMEOUT_MS_DEFAULT: u32 = 30_000;
const TIMEOUT_MS_MAX: u32 = 300_000;
/// More than the name of any topic has.
const NAME_SIZE_MAX: usize = 256;

/// What one connection may have; beyond it TypeScript has the words.
#[derive(Clone, Copy, Debug, Default)]
pub struct MessageLimits {
    pub size_max: usize,
    pub requests_max: usize,
    pub in_flight_size_max: usize,
    /// Of batches in one push.
    pub push_size_max: usize,
}

/// A message that was begun here.
struct Begun {
    connection: ConnectionNumber,
    request_id: u32,
    size: usize,
    entries: Vec<Entry>,
    /// Batches of which nothing is known yet.
    missing: usize,
    began_us: u64,
    due_ms: u64,
    _share: Share,
}

/// A connection with something under way here.
#[derive(Default)]
struct Sender {
    /// Their keys and request ids.
    begun: Vec<(u64, u32)>,
    size: usize,
    /// Frames that wait for JavaScript.
    held: VecDeque<NetEvent>,
}

/// A message of which a batch was not stored, or may not have been: TypeScript answers it.
#[derive(Debug)]
pub struct MessageRefusal {
    pub connection: ConnectionNumber,
    pub request_id: u32,
    /// Of each entry, with the log start there. The time of a stored batch is the log's own, or -1.
    pub outcomes: Vec<(Outcome, u64)>,
}

/// What a connection has under way here, as far as it matters to a message that comes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct UnderWay {
    pub count: usize,
    pub size: usize,
    pub has_id: bool,
}

pub struct Messages {
    pub limits: MessageLimits,
    pub asked: Asked,
    pub feeds: Feeds,
    /// Used from message to message.
    message: ProduceMessage,
    begun: HashMap<u64, Begun>,
    /// The number that the next one gets.
    next: u64,
    senders: HashMap<ConnectionNumber, Sender>,
    /// Those with frames that wait for JavaScript.
    behind: Vec<ConnectionNumber>,
    /// All is known of them.
    done: Vec<u64>,
    /// Since the last answers.
    fresh: Vec<u64>,
    pub deadlines: Deadlines,
    refusals: VecDeque<MessageRefusal>,
    left: VecDeque<NetEvent>,
    pub out: Outgoing,
}

impl Messages {
    #[must_use]
    pub fn new(shard: u32) -> Self {
        Self {
            limits: MessageLimits::default(),
            asked: Asked::by_messages(shard),
            feeds: Feeds::default(),
            message: ProduceMessage::default(),
            begun: HashMap::new(),
            next: 0,
            senders: HashMap::new(),
            behind: Vec::new(),
            done: Vec::new(),
            fresh: Vec::new(),
            deadlines: Deadlines::default(),
            refusals: VecDeque::new(),
            left: VecDeque::new(),
            out: Outgoing::default(),
        }
    }

    /// `request_id` is that of a message that JavaScript has.
    #[must_use]
    pub fn under_way(&self, number: ConnectionNumber, request_id: u32) -> UnderWay {
        let Some(sender) = self.senders.get(&number) else { return UnderWay::default() };
        let has_id = sender.begun.iter().any(|(_, id)| *id == request_id);
        UnderWay { count: sender.begun.len(), size: sender.size, has_id }
    }

    fn takes(&self, number: ConnectionNumber, request_id: u32, size: usize) -> bool {
        let limits = &self.limits;
        let under_way = self.under_way(number, request_id);
        let has_room = under_way.size == 0 || under_way.size + size <= limits.in_flight_size_max;
        under_way.count < limits.requests_max && has_room && !under_way.has_id
    }

    fn hold(&mut self, number: ConnectionNumber, event: NetEvent) {
        let sender = self.senders.entry(number).or_default();
        if sender.held.is_empty() {
            self.behind.push(number);
        }
        sender.held.push_back(event);
    }

    fn end(&mut self, key: u64) -> Option<Begun> {
        let begun = self.begun.remove(&key)?;
        self.deadlines.remove(key, Some(begun.due_ms));
        if let Some(sender) = self.senders.get_mut(&begun.connection) {
            sender.begun.retain(|(other, _)| *other != key);
            sender.size -= begun.size;
            if sender.begun.is_empty() && sender.held.is_empty() {
                self.senders.remove(&begun.connection);
            }
        }
        Some(begun)
    }

    #[must_use]
    pub fn has_news(&self) -> bool {
        !self.left.is_empty() || !self.refusals.is_empty()
    }

    /// Frames wait for what JavaScript has under way.
    #[must_use]
    pub fn has_behind(&self) -> bool {
        !self.behind.is_empty()
    }

    #[must_use]
    pub fn under_way_count(&self) -> usize {
        self.begun.len()
    }

    #[must_use]
    pub fn refusals_count(&self) -> usize {
        self.refusals.len()
    }

    pub fn take_refusal(&mut self) -> Option<MessageRefusal> {
        self.refusals.pop_front()
    }

    pub fn tell(&mut self, event: NetEvent) {
        self.left.push_back(event);
    }

    /// What the sockets found and nobody here took, at most so many.
    pub fn take_events<S: Sockets>(&mut self, net: &Net<S>, count_max: usize, events: &mut Vec<NetEvent>) {
        let count = count_max.min(self.left.len());
        events.extend(self.left.drain(..count).map(|event| net.renewed(event)));
    }
}

impl Express {
    /// Before `run`: sorts what the sockets of WebSocket clients found.
    pub fn sort_messages<S: Sockets>(&mut self, net: &mut Net<S>, now: Now, now_us: u64) {
        (self.now, self.now_us) = (now, now_us);
        while let Some(key) = self.messages.deadlines.pop(now.monotonic_ms) {
            self.time_out(key);
        }
        let found = std::mem::take(net.events());
        found.into_iter().for_each(|event| self.sort_message(net, event));
        self.sort_behind(net);
    }

    /// After `run`: pushes and answers.
    pub fn serve_messages<S: Sockets>(&mut self, net: &mut Net<S>, store: &mut Store) {
        self.push_feeds(net, store);
        self.answer_messages();
        let messages = &mut self.messages;
        messages.out.post(net, &mut messages.left);
    }

    fn sort_message<S: Sockets>(&mut self, net: &mut Net<S>, event: NetEvent) {
        match event {
            NetEvent::Frame { connection, .. } | NetEvent::Breach { connection, .. } => {
                self.sort_message_frame(net, connection, event)
            }
            NetEvent::Ended { connection } => {
                self.hand_held(net, connection);
                self.messages.tell(event);
            }
            NetEvent::Closed { connection, .. } => {
                self.forget_sender(net, connection);
                self.messages.tell(event);
            }
            other => self.messages.tell(other),
        }
    }

    fn sort_message_frame<S: Sockets>(&mut self, net: &mut Net<S>, connection: ConnectionNumber, event: NetEvent) {
        let is_behind = self.messages.senders.get(&connection).is_some_and(|sender| !sender.held.is_empty());
        let rest = net.rest_of(connection);
        let is_held = rest != Rest::Busy && (is_behind || rest == Rest::Quick);
        if is_held && self.may_wait(net) && self.is_plain_message(net, &event) {
            self.messages.hold(connection, event);
        } else if is_held || rest == Rest::Busy || !self.begin_message(net, &event) {
            self.hand_held(net, connection);
            net.hand(connection);
            self.messages.tell(event);
        }
    }

    /// What comes behind them is JavaScript's, so they are, too.
    fn hand_held<S: Sockets>(&mut self, net: &mut Net<S>, number: ConnectionNumber) {
        let Some(sender) = self.messages.senders.get_mut(&number).filter(|sender| !sender.held.is_empty()) else { return };
        for event in std::mem::take(&mut sender.held) {
            net.hand(number);
            self.messages.left.push_back(event);
        }
        self.messages.behind.retain(|other| *other != number);
    }

    /// Frames that waited for JavaScript, if it is done, or has begun something that takes its time.
    fn sort_behind<S: Sockets>(&mut self, net: &mut Net<S>) {
        for number in std::mem::take(&mut self.messages.behind) {
            if net.rest_of(number) == Rest::Quick {
                if self.may_wait(net) {
                    self.messages.behind.push(number);
                } else {
                    self.hand_held(net, number);
                }
                continue;
            }
            let held = self.messages.senders.get_mut(&number).map(|sender| std::mem::take(&mut sender.held));
            held.into_iter().flatten().for_each(|event| self.sort_message(net, event));
        }
    }

    /// Nothing but what JavaScript has under way keeps it from being begun here.
    fn is_plain_message<S: Sockets>(&mut self, net: &Net<S>, event: &NetEvent) -> bool {
        self.read_message(net, event, |express, bytes, message| express.plain_entries(bytes, message)).is_some()
    }

    /// None: it is no message that produces, or `act` says so.
    fn read_message<S: Sockets, T>(
        &mut self,
        net: &Net<S>,
        event: &NetEvent,
        act: impl FnOnce(&mut Self, Masked, &ProduceMessage) -> Option<T>,
    ) -> Option<T> {
        let NetEvent::Frame { memory: 0, position, size, head: WHOLE_MESSAGE, mask, .. } = *event else { return None };
        let piece = net.frame(position, size);
        let bytes = Masked::new(piece.bytes(), mask);
        let mut message = std::mem::take(&mut self.messages.message);
        let found = if message.read(bytes) { act(self, bytes, &message) } else { None };
        self.messages.message = message;
        found
    }

    /// False: it is not ours, and was not touched.
    fn begin_message<S: Sockets>(&mut self, net: &mut Net<S>, event: &NetEvent) -> bool {
        let NetEvent::Frame { connection, place, size, .. } = *event else { return false };
        let append =
            |express: &mut Self, bytes: Masked, message: &ProduceMessage| express.append_message(connection, bytes, message);
        if self.is_stopping || self.read_message(net, event, append).is_none() {
            return false;
        }
        net.release(place);
        net.answered(connection);
        self.counters.messages += 1;
        self.counters.messages_size += size as u64;
        true
    }

    fn append_message(&mut self, connection: ConnectionNumber, bytes: Masked, message: &ProduceMessage) -> Option<()> {
        let size = bytes.size();
        if size > self.messages.limits.size_max || !self.messages.takes(connection, message.request_id, size) {
            return None;
        }
        let mut entries = self.plain_entries(bytes, message)?;
        let share = self.memory.take(entries.len() * size_of::<Entry>())?;
        let key = self.messages.next;
        let batches = message.entries.iter().map(|entry| bytes.cut(entry.batch.clone()));
        self.append_batches(&mut entries, batches, |express, entry| {
            express.messages.asked.ask(Question { connection, request: key, entry })
        })?;
        let timeout_ms = if message.timeout_ms == 0 { TIMEOUT_MS_DEFAULT } else { message.timeout_ms.min(TIMEOUT_MS_MAX) };
        let begun = Begun {
            connection,
            request_id: message.request_id,
            size,
            missing: entries.len(),
            entries,
            began_us: self.now_us,
            due_ms: self.now.monotonic_ms + u64::from(timeout_ms),
            _share: share,
        };
        let messages = &mut self.messages;
        messages.begun.insert(key, begun);
        let sender = messages.senders.entry(connection).or_default();
        sender.begun.push((key, message.request_id));
        sender.size += size;
        messages.fresh.push(key);
        messages.next += 1;
        Some(())
    }

    /// None: it, or one of its batches, needs a second look.
    fn plain_entries(&self, bytes: Masked, message: &ProduceMessage) -> Option<Vec<Entry>> {
        // Acks of all or of the leader, from a topic that promises what it likes.
        let is_plain = message.acks <= 1 && message.durability_min <= 1 && !message.entries.is_empty();
        if !is_plain || !self.orders.takes_writes {
            return None;
        }
        let entries = message.entries.iter().map(|entry| {
            let mut room = [0; NAME_SIZE_MAX];
            let name = bytes.cut(entry.topic.clone()).copy_to(room.get_mut(..entry.topic.len())?);
            let order = self.orders.topic(name, &TopicName::Text(0..name.len()))?;
            let place = order.partition(i32::try_from(entry.partition).ok()?)?;
            entry_of(place, order.produce?, bytes.cut(entry.batch.clone()), self.now)
        });
        let entries: Vec<Entry> = entries.collect::<Option<_>>()?;
        are_distinct(&entries).then_some(entries)
    }

    pub(super) fn message_appended(&mut self, told: Told) {
        let Question { request: key, entry, .. } = self.messages.asked.answered(told.ticket);
        let Some(begun) = self.messages.begun.get_mut(&key) else { return };
        begun.missing -= usize::from(begun.entries[entry].hear(&mut self.links, told));
        if begun.missing == 0 {
            self.messages.done.push(key);
        }
    }

    fn time_out(&mut self, key: u64) {
        let Some(begun) = self.messages.begun.get_mut(&key) else { return };
        for entry in &mut begun.entries {
            entry.outcome.get_or_insert(Outcome::TimedOut);
        }
        begun.missing = 0;
        self.messages.done.push(key);
    }

    fn answer_messages(&mut self) {
        for key in std::mem::take(&mut self.messages.done) {
            let Some(begun) = self.messages.end(key) else { continue };
            self.observe_produce(&begun.entries, begun.began_us);
            if begun.entries.iter().all(|entry| matches!(entry.outcome, Some(Outcome::Stored(_)))) {
                let stored = begun.entries.iter().map(stored_of);
                self.messages.out.send(begun.connection, |frame| write_produce_reply(begun.request_id, stored, frame));
            } else {
                let outcomes = begun.entries.iter().map(Entry::told).collect();
                let refusal = MessageRefusal { connection: begun.connection, request_id: begun.request_id, outcomes };
                self.messages.refusals.push_back(refusal);
            }
        }
        // Most were answered at once, and need no deadline.
        for key in std::mem::take(&mut self.messages.fresh) {
            if let Some(begun) = self.messages.begun.get(&key) {
                self.messages.deadlines.change(key, None, begun.due_ms);
            }
        }
    }

    fn forget_sender<S: Sockets>(&mut self, net: &mut Net<S>, number: ConnectionNumber) {
        let Some(sender) = self.messages.senders.remove(&number) else { return };
        for (key, _) in sender.begun {
            self.messages.end(key);
        }
        for event in sender.held {
            if let NetEvent::Frame { place, .. } = event {
                net.release(place);
            }
        }
    }
}

fn stored_of(entry: &Entry) -> StoredBatch {
    let Some(Outcome::Stored(ack)) = &entry.outcome else { unreachable!("all were stored") };
    StoredBatch {
        base: ack.base,
        leader_epoch: ack.leader_epoch,
        log_start: entry.log_start,
        append_time_ms: u64::try_from(entry.told_time(ack)).ok(),
        durability: ack.durability,
        is_duplicate: ack.is_duplicate,
    }
}

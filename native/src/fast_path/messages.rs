//! Serves the produce, credit and ping messages of WebSocket clients on the *fast path*: in native code, from frame to response,
//! without JavaScript (decision 0024). A *credit* message allows the node to push more bytes to a subscription.
//!
//! A produce message is *eligible* if TypeScript has allowed such messages in advance (`routing.rs`, `grants.rs`). Its batches
//! are copied into the *ring*, a buffer in shared memory, of the thread that owns the partition, or forwarded to another node.
//!
//! ```text
//!   frame ─► dispatch ─┬─ eligible, and JavaScript is idle on this connection ─► rings or forwarder.rs ─► response
//!                      ├─ eligible, and JavaScript will finish soon ─► held until it does, or until an ineligible frame follows
//!                      └─ anything else ─► JavaScript
//! ```
//! A connection's responses may be sent in any order, so those of both paths can interleave. Batches must stay in order:
//! anything that JavaScript has started for a connection, and may not have passed to the log yet, goes first.
//!
//! Frames are not unmasked in place. A batch is unmasked while it is copied into its ring slot.

use super::budget::Reservation;
use super::deadlines::Deadlines;
use super::feeds::Feeds;
use super::grants::Access;
use super::mailbox::AppendResult;
use super::pending_ops::{PendingOp, PendingOps, Source};
use super::pings::Pings;
use super::produce::{Destination, Entry, are_distinct, entry_of};
use super::rejection::Outcome;
use super::websocket_output::Outgoing;
use super::{Environment, Permissions};
use crate::net::frame::websocket::WHOLE_MESSAGE;
use crate::net::{ConnectionNumber, Net, NetEvent, SlowPathState};
use crate::protocol::kafka::TopicName;
use crate::protocol::records::masked::Masked;
use crate::protocol::websocket::{ProduceMessage, StoredBatch, read_credit, write_produce_reply, write_unacknowledged_reply};
use crate::storage::types::{Acks, Durability, PartitionId};
use std::collections::{HashMap, VecDeque};

/// Must match the values in ts/gateway/websocket/messages/produce.ts.
const TIMEOUT_MS_DEFAULT: u32 = 30_000;
const TIMEOUT_MS_MAX: u32 = 300_000;
/// The highest values of the protocol's `Acks` and `Durability`.
const ACKS_NONE: u32 = 2;
const DURABILITY_FSYNC: u32 = 2;
/// Frames are held for at most this long. JavaScript may be waiting for the leader of one partition, and must not delay the
/// others.
const HOLD_MS_MAX: u64 = 50;
/// Longer than any valid topic name.
const NAME_SIZE_MAX: usize = 256;

/// Per-connection limits. A message that exceeds them goes to TypeScript, which builds the error response.
#[derive(Clone, Copy, Debug, Default)]
pub struct MessageLimits {
    pub size_max: usize,
    pub requests_max: usize,
    pub in_flight_size_max: usize,
}

/// A produce message in flight on the fast path.
struct InFlightMessage {
    connection: ConnectionNumber,
    /// `None` with acks=none, whose response has been sent already.
    request_id: Option<u32>,
    requires_sync: bool,
    size: usize,
    entries: Vec<Entry>,
    /// Number of batches that have no outcome yet.
    pending_count: usize,
    started_us: u64,
    due_ms: u64,
    _reservation: Reservation,
}

/// State of a connection that has in-flight or held messages on the fast path.
#[derive(Default)]
struct Sender {
    /// The key and protocol request id of each in-flight message.
    in_flight: Vec<(u64, u32)>,
    size: usize,
    /// Frames held until JavaScript finishes earlier messages.
    held: VecDeque<NetEvent>,
}

/// A message with a batch that was not stored, or may not have been. TypeScript builds its response.
#[derive(Debug)]
pub struct MessageRejection {
    pub connection: ConnectionNumber,
    /// `None` with acks=none. The client has had its response, so TypeScript only counts the failures.
    pub request_id: Option<u32>,
    pub requires_sync: bool,
    /// The outcome and log start offset of each entry. A stored batch's timestamp is its log append time, or -1.
    pub outcomes: Vec<(Outcome, u64)>,
}

/// A connection's in-flight usage on the fast path, for checking a new message against the limits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct InFlightUsage {
    pub count: usize,
    pub size: usize,
    pub has_id: bool,
}

pub struct Messages {
    pub limits: MessageLimits,
    pub pings: Pings,
    pending_ops: PendingOps,
    /// The subscriptions of this thread's clients, which credit messages are for. `None` until TypeScript has set them up.
    pub feeds: Option<Feeds>,
    pub(super) permissions: Permissions,
    /// Decoder scratch space, reused across messages.
    message: ProduceMessage,
    in_flight: HashMap<u64, InFlightMessage>,
    /// The key for the next in-flight message.
    next: u64,
    senders: HashMap<ConnectionNumber, Sender>,
    /// Connections with frames held until JavaScript finishes earlier messages, each with the end of its hold, oldest first.
    deferred: Vec<(ConnectionNumber, u64)>,
    /// Keys of the messages whose batches all have an outcome.
    done: Vec<u64>,
    /// Keys of the messages started since responses were last sent.
    newly_started: Vec<u64>,
    deadlines: Deadlines,
    rejections: VecDeque<MessageRejection>,
    js_events: VecDeque<NetEvent>,
    out: Outgoing,
}

impl Messages {
    #[must_use]
    pub fn new(shard: u32) -> Self {
        Self {
            limits: MessageLimits::default(),
            pings: Pings::default(),
            pending_ops: PendingOps::new(shard, Source::WebSocket),
            feeds: None,
            permissions: Permissions::default(),
            message: ProduceMessage::default(),
            in_flight: HashMap::new(),
            next: 0,
            senders: HashMap::new(),
            deferred: Vec::new(),
            done: Vec::new(),
            newly_started: Vec::new(),
            deadlines: Deadlines::default(),
            rejections: VecDeque::new(),
            js_events: VecDeque::new(),
            out: Outgoing::default(),
        }
    }

    /// The connection's in-flight usage. `request_id` is the id of the new message, which is checked for duplicates.
    #[must_use]
    pub fn in_flight_usage(&self, number: ConnectionNumber, request_id: u32) -> InFlightUsage {
        let Some(sender) = self.senders.get(&number) else { return InFlightUsage::default() };
        let has_id = sender.in_flight.iter().any(|(_, id)| *id == request_id);
        InFlightUsage { count: sender.in_flight.len(), size: sender.size, has_id }
    }

    fn is_within_limits(&self, number: ConnectionNumber, request_id: u32, size: usize) -> bool {
        let limits = &self.limits;
        let usage = self.in_flight_usage(number, request_id);
        let has_capacity = usage.size == 0 || usage.size + size <= limits.in_flight_size_max;
        usage.count < limits.requests_max && has_capacity && !usage.has_id
    }

    fn hold(&mut self, number: ConnectionNumber, event: NetEvent, now_ms: u64) {
        let sender = self.senders.entry(number).or_default();
        if sender.held.is_empty() {
            self.deferred.push((number, now_ms + HOLD_MS_MAX));
        }
        sender.held.push_back(event);
    }

    fn remove_in_flight(&mut self, key: u64) -> Option<InFlightMessage> {
        let pending = self.in_flight.remove(&key)?;
        self.deadlines.remove(key, Some(pending.due_ms));
        if let Some(sender) = self.senders.get_mut(&pending.connection).filter(|_| pending.request_id.is_some()) {
            sender.in_flight.retain(|(other, _)| *other != key);
            sender.size -= pending.size;
            if sender.in_flight.is_empty() && sender.held.is_empty() {
                self.senders.remove(&pending.connection);
            }
        }
        Some(pending)
    }

    #[must_use]
    pub fn has_js_events(&self) -> bool {
        !self.js_events.is_empty() || self.js_tasks_count() > 0
    }

    /// Whether any frames are held until JavaScript finishes earlier messages.
    #[must_use]
    pub fn has_deferred(&self) -> bool {
        !self.deferred.is_empty()
    }

    #[must_use]
    pub fn in_flight_count(&self) -> usize {
        self.in_flight.len()
    }

    /// The number of rejections and subscription events that wait for TypeScript.
    #[must_use]
    pub fn js_tasks_count(&self) -> usize {
        self.rejections.len() + self.feeds.as_ref().map_or(0, |feeds| feeds.cursors.events_count())
    }

    pub fn take_rejection(&mut self) -> Option<MessageRejection> {
        self.rejections.pop_front()
    }

    pub(super) fn deadline_ms(&self) -> Option<u64> {
        let push_ms = self.feeds.as_ref().and_then(|feeds| feeds.cursors.deadline_ms());
        [self.deadlines.first_ms(), self.deferred.first().map(|(_, until_ms)| *until_ms), push_ms].into_iter().flatten().min()
    }

    /// Moves up to `count_max` socket events that the fast path did not handle into `events`.
    pub fn take_events(&mut self, net: &Net, count_max: usize, events: &mut Vec<NetEvent>) {
        let count = count_max.min(self.js_events.len());
        events.extend(self.js_events.drain(..count).map(|event| net.refresh_event(event)));
    }

    pub(super) fn dispatch_events(&mut self, env: &mut Environment, net: &mut Net) {
        while let Some(key) = self.deadlines.pop(env.now.monotonic_ms) {
            self.time_out(key);
        }
        let found = std::mem::take(net.events());
        found.into_iter().for_each(|event| self.dispatch_message(env, net, event));
        self.dispatch_deferred_messages(env, net);
    }

    /// Sends pushes and responses.
    pub(super) fn serve(&mut self, env: &mut Environment, net: &mut Net) {
        self.feeds.iter_mut().for_each(|feeds| feeds.push(env, net, &mut self.out));
        self.respond_to_messages(env);
        self.out.send_buffered(net, &mut self.js_events);
        env.links.release_leases();
    }

    fn dispatch_message(&mut self, env: &mut Environment, net: &mut Net, event: NetEvent) {
        self.permissions.grants.observe(&event);
        match event {
            NetEvent::Frame { .. } if self.add_credit(net, &event).is_some() => finish_frame(env, net, &event),
            NetEvent::Frame { .. } if self.answer_ping(env, net, &event).is_some() => finish_frame(env, net, &event),
            NetEvent::Drained { connection, unsent: 0 } => {
                self.feeds.iter_mut().for_each(|feeds| feeds.cursors.on_writable(connection));
                self.js_events.push_back(event);
            }
            NetEvent::Frame { connection, .. } | NetEvent::ProtocolViolation { connection, .. } => {
                self.dispatch_message_frame(env, net, connection, event)
            }
            NetEvent::PeerShutdown { connection } => {
                self.hand_held_to_js(net, connection);
                self.js_events.push_back(event);
            }
            NetEvent::Closed { connection, .. } => {
                self.remove_sender(net, connection);
                self.js_events.push_back(event);
            }
            other => self.js_events.push_back(other),
        }
    }

    /// Applies a credit message. Returns `None` if the frame is something else, or if JavaScript has yet to process earlier
    /// frames of the connection, which could close the subscription and open another with the same id.
    ///
    /// Here and below, only an unfragmented message in the pool of receive buffers (`memory: 0`) is served.
    fn add_credit(&mut self, net: &Net, event: &NetEvent) -> Option<()> {
        let NetEvent::Frame { connection, memory: 0, position, size, head: WHOLE_MESSAGE, mask, .. } = *event else {
            return None;
        };
        let (number, size) = read_credit(Masked::new(net.frame(position, size).bytes(), mask))?;
        let cursors = &mut self.feeds.as_mut().filter(|_| !net.has_unprocessed_frames(connection))?.cursors;
        cursors.find_subscription(connection, number).map(|subscription| cursors.add_credit(subscription, size.into()))
    }

    fn answer_ping(&mut self, env: &Environment, net: &Net, event: &NetEvent) -> Option<()> {
        self.pings.answer(net, event, env.now, &mut self.out, |connection, request_id| {
            self.senders.get(&connection).is_none_or(|sender| sender.in_flight.iter().all(|(_, id)| *id != request_id))
        })
    }

    fn dispatch_message_frame(&mut self, env: &mut Environment, net: &mut Net, connection: ConnectionNumber, event: NetEvent) {
        let has_held = self.senders.get(&connection).is_some_and(|sender| !sender.held.is_empty());
        let js_state = net.slow_path_state(connection);
        // `js_state` describes JavaScript's work for this connection. If it is `Quick`, the frame may wait for it to finish. If
        // it is `Busy`, the frame goes to JavaScript too.
        let is_held = js_state != SlowPathState::Busy && (has_held || js_state == SlowPathState::Quick);
        if is_held && env.may_defer(net) && self.is_eligible_message(env, net, &event) {
            self.hold(connection, event, env.now.monotonic_ms);
        } else if is_held || js_state == SlowPathState::Busy || !self.start_message(env, net, &event) {
            self.hand_held_to_js(net, connection);
            net.on_frame_delivered(connection);
            self.js_events.push_back(event);
        }
    }

    /// Hands the connection's held frames to JavaScript, so that they stay ahead of a later frame that takes the slow path.
    fn hand_held_to_js(&mut self, net: &mut Net, number: ConnectionNumber) {
        let Some(sender) = self.senders.get_mut(&number).filter(|sender| !sender.held.is_empty()) else { return };
        for event in std::mem::take(&mut sender.held) {
            net.on_frame_delivered(number);
            self.js_events.push_back(event);
        }
        self.deferred.retain(|(other, _)| *other != number);
    }

    /// Dispatches held frames again once JavaScript has finished, or has started something slow.
    fn dispatch_deferred_messages(&mut self, env: &mut Environment, net: &mut Net) {
        for (number, until_ms) in std::mem::take(&mut self.deferred) {
            if net.slow_path_state(number) == SlowPathState::Quick {
                if env.may_defer(net) && env.now.monotonic_ms < until_ms {
                    self.deferred.push((number, until_ms));
                } else {
                    self.hand_held_to_js(net, number);
                }
                continue;
            }
            let held = self.senders.get_mut(&number).map(|sender| std::mem::take(&mut sender.held));
            held.into_iter().flatten().for_each(|event| self.dispatch_message(env, net, event));
            // If one of them went to JavaScript after all, the later ones are now held again. Repeating that would run the
            // messages one at a time, each waiting for the previous one's commit. So the rest go to JavaScript too.
            self.hand_held_to_js(net, number);
        }
    }

    /// Whether the message could start on the fast path, apart from what JavaScript has in flight.
    fn is_eligible_message(&mut self, env: &Environment, net: &Net, event: &NetEvent) -> bool {
        let NetEvent::Frame { connection, .. } = *event else { return false };
        self.read_message(net, event, |messages, bytes, message| messages.eligible_entries(env, connection, bytes, message))
            .is_some()
    }

    /// Decodes a produce message and passes it to `act`. Returns `None` if the frame is not a produce message or `act`
    /// returns `None`.
    fn read_message<T>(
        &mut self,
        net: &Net,
        event: &NetEvent,
        act: impl FnOnce(&mut Self, Masked, &ProduceMessage) -> Option<T>,
    ) -> Option<T> {
        let NetEvent::Frame { memory: 0, position, size, head: WHOLE_MESSAGE, mask, .. } = *event else { return None };
        let slice = net.frame(position, size);
        let bytes = Masked::new(slice.bytes(), mask);
        let mut message = std::mem::take(&mut self.message);
        let found = if message.read(bytes) { act(self, bytes, &message) } else { None };
        self.message = message;
        found
    }

    /// Starts the message on the fast path. Returns false, leaving the frame untouched, if it must take the slow path.
    fn start_message(&mut self, env: &mut Environment, net: &mut Net, event: &NetEvent) -> bool {
        let NetEvent::Frame { connection, .. } = *event else { return false };
        if env.is_stopping {
            return false;
        }
        let append = |messages: &mut Self, bytes: Masked, message: &ProduceMessage| {
            messages.append_message(env, connection, bytes, message)
        };
        if self.read_message(net, event, append).is_none() {
            return false;
        }
        finish_frame(env, net, event);
        env.counters.messages += 1;
        true
    }

    fn append_message(
        &mut self,
        env: &mut Environment,
        connection: ConnectionNumber,
        bytes: Masked,
        message: &ProduceMessage,
    ) -> Option<()> {
        let size = bytes.size();
        if size > self.limits.size_max || !self.is_within_limits(connection, message.request_id, size) {
            return None;
        }
        let entries = self.eligible_entries(env, connection, bytes, message)?;
        let reservation = env.request_budget.reserve(entries.len() * size_of::<Entry>())?;
        let key = self.next;
        let batches = message.entries.iter().map(|entry| bytes.slice(entry.batch.clone()));
        env.append_batches(&entries, batches, Acks::All, false, |entry| {
            self.pending_ops.register(PendingOp { connection, request: key, entry })
        })?;
        self.permissions.allowances.spend(connection, Access::Write, size);
        let timeout_ms = if message.timeout_ms == 0 { TIMEOUT_MS_DEFAULT } else { message.timeout_ms.min(TIMEOUT_MS_MAX) };
        let request_id = (message.acks != ACKS_NONE).then_some(message.request_id);
        if let Some(request_id) = request_id {
            let sender = self.senders.entry(connection).or_default();
            sender.in_flight.push((key, request_id));
            sender.size += size;
        } else {
            self.out.send(connection, |frame| write_unacknowledged_reply(message.request_id, entries.len(), frame));
        }
        let pending = InFlightMessage {
            connection,
            request_id,
            requires_sync: message.durability_min == DURABILITY_FSYNC,
            size,
            pending_count: entries.len(),
            entries,
            started_us: env.now_us,
            due_ms: env.now.monotonic_ms + u64::from(timeout_ms),
            _reservation: reservation,
        };
        self.in_flight.insert(key, pending);
        self.newly_started.push(key);
        self.next += 1;
        Some(())
    }

    /// Returns `None` if the message or one of its batches needs slow-path validation.
    fn eligible_entries(
        &self,
        env: &Environment,
        connection: ConnectionNumber,
        bytes: Masked,
        message: &ProduceMessage,
    ) -> Option<Vec<Entry>> {
        if message.acks > ACKS_NONE || message.durability_min > DURABILITY_FSYNC || message.entries.is_empty() {
            return None;
        }
        if !self.permissions.allowances.covers(connection, Access::Write, bytes.size()) {
            return None;
        }
        let entries = message.entries.iter().map(|entry| {
            let mut name_buffer = [0; NAME_SIZE_MAX];
            let name = bytes.slice(entry.topic.clone()).copy_to(name_buffer.get_mut(..entry.topic.len())?);
            let policy = env.routing.topic(name, &TopicName::Text(0..name.len()))?;
            let destination = match policy.partition(i32::try_from(entry.partition).ok()?) {
                Some(route) => env.routing.accepts_writes.then_some(route)?.into(),
                None => {
                    let partition = PartitionId { topic: policy.id, index: entry.partition };
                    Destination::Remote(env.forwarder.route(partition)?)
                }
            };
            let grant = self.permissions.grants.get(connection, policy.id, Access::Write)?;
            let policy = policy.produce.filter(|policy| policy.is_synced || message.durability_min < DURABILITY_FSYNC)?;
            entry_of(destination, entry.partition, policy, grant, bytes.slice(entry.batch.clone()), env.now)
        });
        let entries: Vec<Entry> = entries.collect::<Option<_>>()?;
        are_distinct(entries.iter().map(|entry| entry.destination)).then_some(entries)
    }

    pub(super) fn on_appended(&mut self, result: AppendResult) {
        let PendingOp { request: key, entry, .. } = self.pending_ops.complete(result.request_id);
        let Some(pending) = self.in_flight.get_mut(&key) else { return };
        pending.pending_count -= usize::from(pending.entries[entry].apply_result(result));
        if pending.pending_count == 0 {
            self.done.push(key);
        }
    }

    fn time_out(&mut self, key: u64) {
        let Some(pending) = self.in_flight.get_mut(&key) else { return };
        for entry in &mut pending.entries {
            entry.outcome.get_or_insert(Outcome::TimedOut);
        }
        pending.pending_count = 0;
        self.done.push(key);
    }

    fn respond_to_messages(&mut self, env: &mut Environment) {
        for key in std::mem::take(&mut self.done) {
            let Some(pending) = self.remove_in_flight(key) else { continue };
            let InFlightMessage { connection, request_id, requires_sync, entries, .. } = pending;
            env.observe_produce(&entries, pending.started_us);
            // The topic's durability may have been lowered since the message started.
            let is_stored = |entry: &Entry| match &entry.outcome {
                Some(Outcome::Stored(ack)) => !requires_sync || ack.durability == Durability::Fsync,
                _ => false,
            };
            if !entries.iter().all(is_stored) {
                let outcomes = entries.iter().map(Entry::reported_outcome).collect();
                self.rejections.push_back(MessageRejection { connection, request_id, requires_sync, outcomes });
            } else if let Some(request_id) = request_id {
                self.out.send(connection, |frame| write_produce_reply(request_id, entries.iter().map(stored_of), frame));
            }
        }
        // Most messages were responded to immediately and need no deadline.
        for key in std::mem::take(&mut self.newly_started) {
            if let Some(pending) = self.in_flight.get(&key) {
                self.deadlines.change(key, None, pending.due_ms);
            }
        }
    }

    fn remove_sender(&mut self, net: &mut Net, number: ConnectionNumber) {
        let Some(sender) = self.senders.remove(&number) else { return };
        for (key, _) in sender.in_flight {
            self.remove_in_flight(key);
        }
        for event in sender.held {
            if let NetEvent::Frame { buffer_id: recv_buffer, .. } = event {
                net.release(recv_buffer);
            }
        }
    }
}

fn finish_frame(env: &mut Environment, net: &mut Net, event: &NetEvent) {
    let NetEvent::Frame { connection, buffer_id, size, .. } = *event else { return };
    net.release(buffer_id);
    net.complete_frame(connection);
    env.counters.messages_size += size as u64;
}

fn stored_of(entry: &Entry) -> StoredBatch {
    let Some(Outcome::Stored(ack)) = &entry.outcome else { unreachable!("all batches were stored") };
    StoredBatch {
        base: ack.base.0,
        leader_epoch: ack.leader_epoch,
        log_start: entry.log_start,
        append_time_ms: u64::try_from(entry.reported_timestamp(ack)).ok(),
        durability: ack.durability,
        is_duplicate: ack.is_duplicate,
    }
}

//! Decides for each request of a Kafka connection whether the *fast path* serves it in native code, or the *slow path* in
//! TypeScript. It also advances the connections whose fast-path requests can make progress. A *frame* is one request's bytes.
//!
//! Kafka responses must be sent in request order, so only one side at a time may have requests of a connection in flight. A frame
//! for the other side is *held* until those are answered. Say a client sends Produce, Metadata and Produce without waiting. The
//! first starts here, and the other two are held until its response is sent. Metadata then goes to TypeScript.
//!
//! If the second Produce simply followed it there, a busy producer might never return to the fast path. So that frame is
//! *deferred*: it stays held until TypeScript has answered, and then starts here. This is done only behind requests that are
//! answered quickly (`QUICK_APIS`).

use super::client::{Admission, Clients, Request};
use super::fetch::Fetches;
use super::lookup_client::LookupClient;
use super::lookups::LookupResult;
use super::pending_ops::PendingOp;
use super::produce::Produces;
use super::sending::SendRound;
use super::{Environment, FastPathSettings, Permissions};
use crate::net::{ConnectionNumber, Net, NetEvent};
use crate::protocol::kafka::{FETCH, PRODUCE, api_of};
use std::collections::VecDeque;

/// API keys of requests that complete as soon as the log or the metadata has a result: Produce, ListOffsets, Metadata,
/// OffsetCommit, OffsetFetch, FindCoordinator, Heartbeat, ApiVersions, InitProducerId. Other requests may wait for other
/// clients or for a timeout.
const QUICK_APIS: [i16; 9] = [0, 2, 3, 8, 9, 10, 12, 18, 22];

/// Serves the connections of the Kafka listeners.
pub struct KafkaRequests {
    pub clients: Clients,
    pub produces: Produces,
    pub fetches: Fetches,
    pub(super) permissions: Permissions,
    pub(super) lookups: LookupClient,
    sending: SendRound,
    /// Connections with frames held until JavaScript has responded to earlier requests.
    deferred: Vec<ConnectionNumber>,
    /// The socket events that TypeScript has yet to take.
    js_events: VecDeque<NetEvent>,
}

impl KafkaRequests {
    pub(super) fn new(shard: u32, settings: &FastPathSettings) -> Self {
        Self {
            clients: Clients::default(),
            produces: Produces::new(shard, settings),
            fetches: Fetches::new(settings),
            permissions: Permissions::default(),
            lookups: LookupClient::new(shard, settings.read_size_max),
            sending: SendRound::default(),
            deferred: Vec::new(),
            js_events: VecDeque::new(),
        }
    }

    pub(super) fn has_js_events(&self) -> bool {
        !self.js_events.is_empty() || self.produces.rejections_count() > 0
    }

    pub(super) fn dispatch(&mut self, env: &mut Environment, net: &mut Net, event: NetEvent) {
        self.permissions.grants.observe(&event);
        match event {
            NetEvent::Frame { connection, .. } => self.dispatch_frame(env, net, connection, event),
            NetEvent::Accepted { connection, listener } => {
                self.clients.on_accepted(connection, listener);
                self.js_events.push_back(event);
            }
            NetEvent::Writable { connection, .. } if self.clients.unblock(connection) => self.clients.schedule(connection),
            NetEvent::Closed { connection, .. } => {
                self.remove_client(net, connection);
                self.js_events.push_back(event);
            }
            other => self.js_events.push_back(other),
        }
    }

    fn dispatch_frame(&mut self, env: &mut Environment, net: &mut Net, number: ConnectionNumber, event: NetEvent) {
        let client = self.clients.get_or_add(number);
        if client.admission == Admission::Unauthenticated {
            self.hand_to_js(net, number, event);
            return;
        }
        if !client.held.is_empty() {
            client.held.push_back(event);
            return;
        }
        let is_js_idle = client.js_in_flight.is_empty() && (!client.requests.is_empty() || net.is_output_idle(number));
        let is_js_idle_soon = !is_js_idle && client.js_in_flight.iter().all(|is_quick| *is_quick);
        if is_js_idle_soon && env.may_defer(net) && self.is_eligible(env, net, &event) {
            self.clients.get_or_add(number).held.push_back(event);
            self.deferred.push(number);
        } else if is_js_idle && self.start_request(env, net, event) {
            self.clients.update_deadline(number);
            self.clients.schedule(number);
        } else if self.clients.get_or_add(number).requests.is_empty() {
            self.hand_to_js(net, number, event);
        } else {
            self.clients.get_or_add(number).held.push_back(event);
            self.clients.stop_waiting(number);
        }
    }

    fn hand_to_js(&mut self, net: &Net, number: ConnectionNumber, event: NetEvent) {
        let is_quick = api_in(net, &event).is_some_and(|api| QUICK_APIS.contains(&api));
        self.clients.get_or_add(number).js_in_flight.push_back(is_quick);
        self.js_events.push_back(event);
    }

    /// Dispatches held frames again once JavaScript's earlier responses have been sent.
    pub(super) fn dispatch_deferred(&mut self, env: &mut Environment, net: &mut Net) {
        for number in std::mem::take(&mut self.deferred) {
            let Some(client) = self.clients.get_mut(number) else { continue };
            if client.js_in_flight.is_empty() && net.is_output_idle(number) {
                let held = std::mem::take(&mut client.held);
                held.into_iter().for_each(|event| self.dispatch(env, net, event));
                // If the connection is in `deferred` again, its first held frame went to TypeScript after all, and the next is
                // waiting behind it. Repeating that would run a pipelining producer's requests one at a time, each waiting for
                // the previous one's commit. So the rest go to TypeScript too.
                if self.deferred.pop_if(|last| *last == number).is_some() {
                    self.hand_held_to_js(net, number);
                }
            } else if env.may_defer(net) {
                self.deferred.push(number);
            } else {
                self.hand_held_to_js(net, number);
            }
        }
    }

    fn hand_held_to_js(&mut self, net: &Net, number: ConnectionNumber) {
        let held = std::mem::take(&mut self.clients.get_or_add(number).held);
        held.into_iter().for_each(|event| self.hand_to_js(net, number, event));
    }

    /// Starts the request on the fast path. Returns false, leaving the frame untouched, if it must take the slow path.
    fn start_request(&mut self, env: &mut Environment, net: &mut Net, event: NetEvent) -> bool {
        // `memory: 0` is a frame in the pool of receive buffers. A larger frame has a buffer of its own, and takes the slow path.
        let NetEvent::Frame { connection, buffer_id: recv_buffer, memory: 0, position, size, .. } = event else { return false };
        if env.is_stopping {
            return false;
        }
        let slice = net.frame(position, size);
        let frame = slice.bytes();
        let client = self.clients.get_or_add(connection);
        let request = match api_of(frame) {
            Some((key, _)) if key == PRODUCE.key && client.admission == Admission::All => {
                self.produces.start(env, &mut self.permissions, connection, client, frame)
            }
            Some((key, _)) if key == FETCH.key && client.may_start_fetch() && self.lookups.has_capacity() => {
                self.fetches.start(env, &self.permissions, connection, frame)
            }
            _ => None,
        };
        let Some((request, reservation)) = request else { return false };
        client.requests.push_back(request);
        client.reservations.push_back(reservation);
        net.release(recv_buffer);
        env.counters.requests += 1;
        true
    }

    /// Whether the request looks eligible for the fast path, apart from what JavaScript has in flight. Best effort.
    fn is_eligible(&mut self, env: &Environment, net: &Net, event: &NetEvent) -> bool {
        let NetEvent::Frame { connection, memory: 0, position, size, .. } = *event else { return false };
        let slice = net.frame(position, size);
        match api_of(slice.bytes()) {
            Some((key, _)) if key == PRODUCE.key => {
                self.clients.get_or_add(connection).admission == Admission::All
                    && self.produces.is_eligible(env, &self.permissions, connection, slice.bytes())
            }
            other => other.is_some_and(|(key, _)| key == FETCH.key),
        }
    }

    fn remove_client(&mut self, net: &mut Net, number: ConnectionNumber) {
        let Some(client) = self.clients.remove(number) else { return };
        self.lookups.memory.leave(number);
        self.fetches.remove_connection(number);
        for event in client.held {
            if let NetEvent::Frame { buffer_id: recv_buffer, .. } = event {
                net.release(recv_buffer);
            }
        }
    }

    /// Moves up to `count_max` socket events that the fast path did not handle into `events`.
    pub fn take_events(&mut self, count_max: usize, events: &mut Vec<NetEvent>) {
        events.extend(self.js_events.drain(..count_max.min(self.js_events.len())));
    }

    /// Whether any frames are held until JavaScript has responded to earlier requests.
    #[must_use]
    pub fn has_deferred(&self) -> bool {
        !self.deferred.is_empty()
    }

    /// Serves the connections in the ready queue once, and sends their responses. Returns false if the queue was empty.
    pub(super) fn serve_ready(&mut self, env: &mut Environment, net: &mut Net) -> bool {
        // Fetches that have waited for memory to read from disk continue once it is free.
        while let Some(connection) = self.lookups.memory.grant_next() {
            self.clients.schedule(connection);
        }
        if self.clients.ready_count() == 0 {
            return false;
        }
        (0..self.clients.ready_count()).for_each(|_| self.serve_next(env, net));
        // Other threads can work on their messages while this one sends.
        env.links.wake_others();
        self.sending.send(net, &mut self.clients, env.now.monotonic_ms);
        env.links.release_leases();
        true
    }

    /// Advances the next ready connection: builds the responses of completed requests and queues them for its socket.
    fn serve_next(&mut self, env: &mut Environment, net: &mut Net) {
        let Some((connection, client)) = self.clients.pop_ready() else { return };
        self.produces.complete(env, connection, client);
        // Requests with acks=0 have an empty response, so they finish without a write.
        (0..client.remove_sent()).for_each(|_| net.complete_frame(connection));
        let op = PendingOp { connection, request: client.first, entry: 0 };
        if let Some(Request::Fetch(fetch)) = client.requests.front_mut()
            && self.fetches.advance(env, &mut self.lookups, op, fetch)
        {
            let (allowances, counters) = (&mut self.permissions.allowances, &mut env.counters);
            client.requests[0] = Request::Response(self.fetches.build_response(allowances, counters, connection, fetch));
        }
        // A response states the size of its records in advance. If they have been deleted since, it cannot be completed, and the
        // connection must be closed.
        let is_lost = client.blocked_since_ms.is_none()
            && !self.sending.queue_responses(&mut env.links, &mut self.lookups, connection, client);
        self.lookups.memory.release_grant(connection);
        let held = if client.requests.is_empty() { std::mem::take(&mut client.held) } else { Default::default() };
        if client.is_waiting() {
            self.clients.start_waiting(connection);
        }
        if is_lost {
            net.abort(connection);
        }
        held.into_iter().for_each(|event| self.dispatch(env, net, event));
    }

    /// Handles a shard's answer to a *lookup*, which asked where the batches for a fetch are (`lookups.rs`).
    pub(super) fn on_lookup_result(&mut self, request_id: u64, result: LookupResult) {
        let (op, memory) = self.lookups.complete(request_id);
        let Some(client) = self.clients.get_mut(op.connection) else { return };
        let is_blocked = client.blocked_since_ms.is_some();
        match client.request(op.request) {
            Some(Request::Fetch(fetch)) => fetch.collector.on_lookup_result(op.entry, result, memory),
            Some(Request::Response(response)) => {
                let range = response.next_range().expect("a lookup for a response belongs to its next record range");
                range.on_lookup_result(result, memory);
                if is_blocked {
                    range.release_memory();
                }
            }
            Some(Request::Produce(_)) | None => {}
        }
        self.clients.schedule(op.connection);
    }
}

fn api_in(net: &Net, event: &NetEvent) -> Option<i16> {
    let NetEvent::Frame { memory: 0, position, size, .. } = *event else { return None };
    api_of(net.frame(position, size).bytes()).map(|(key, _)| key)
}

//! Routes each socket event to the native fast path or to TypeScript.

use super::client::{Client, Request};
use super::FastPath;
use crate::io::socket::Sockets;
use crate::net::{ConnectionNumber, Net, NetEvent};
use crate::protocol::kafka::{api_of, FETCH, PRODUCE};
use std::collections::HashMap;

/// API keys of requests that complete as soon as the log or the metadata has a result: Produce, ListOffsets, Metadata,
/// OffsetCommit, OffsetFetch, FindCoordinator, Heartbeat, ApiVersions, InitProducerId. Other requests may wait for other
/// clients or for a timeout.
const QUICK_APIS: [i16; 9] = [0, 2, 3, 8, 9, 10, 12, 18, 22];

impl FastPath {
    pub(super) fn dispatch<S: Sockets>(&mut self, net: &mut Net<S>, event: NetEvent) {
        self.grants.observe(&event);
        match event {
            NetEvent::Frame { connection, .. } => self.dispatch_frame(net, connection, event),
            NetEvent::Accepted { connection, listener } if self.authenticating_listeners.contains(&listener) => {
                self.clients.entry(connection).or_default().is_unauthenticated = true;
                self.js_events.push_back(event);
            }
            NetEvent::Writable { connection, .. } if self.unblock(connection) => self.schedule(connection),
            NetEvent::Closed { connection, .. } => {
                self.remove_client(net, connection);
                self.js_events.push_back(event);
            }
            other => self.js_events.push_back(other),
        }
    }

    fn dispatch_frame<S: Sockets>(&mut self, net: &mut Net<S>, number: ConnectionNumber, event: NetEvent) {
        let client = self.clients.entry(number).or_default();
        if client.is_unauthenticated {
            self.hand_to_js(net, number, event);
            return;
        }
        if !client.held.is_empty() {
            client.held.push_back(event);
            return;
        }
        let is_js_idle = client.js_in_flight.is_empty() && (!client.requests.is_empty() || net.is_output_idle(number));
        let is_js_idle_soon = !is_js_idle && client.js_in_flight.iter().all(|is_quick| *is_quick);
        if is_js_idle_soon && self.may_defer(net) && self.is_eligible(net, &event) {
            client_of(&mut self.clients, number).held.push_back(event);
            self.deferred.push(number);
        } else if is_js_idle && self.start_request(net, event) {
            self.update_deadline(number);
            self.schedule(number);
        } else if client_of(&mut self.clients, number).requests.is_empty() {
            self.hand_to_js(net, number, event);
        } else {
            client_of(&mut self.clients, number).held.push_back(event);
            self.stop_waiting(number);
        }
    }

    fn hand_to_js<S: Sockets>(&mut self, net: &Net<S>, number: ConnectionNumber, event: NetEvent) {
        let is_quick = api_in(net, &event).is_some_and(|api| QUICK_APIS.contains(&api));
        client_of(&mut self.clients, number).js_in_flight.push_back(is_quick);
        self.js_events.push_back(event);
    }

    /// Dispatches held frames again once JavaScript's earlier responses have been sent.
    pub(super) fn dispatch_deferred<S: Sockets>(&mut self, net: &mut Net<S>) {
        for number in std::mem::take(&mut self.deferred) {
            let Some(client) = self.clients.get_mut(&number) else { continue };
            if client.js_in_flight.is_empty() && net.is_output_idle(number) {
                let held = std::mem::take(&mut client.held);
                held.into_iter().for_each(|event| self.dispatch(net, event));
            } else if self.may_defer(net) {
                self.deferred.push(number);
            } else {
                let held = std::mem::take(&mut client_of(&mut self.clients, number).held);
                held.into_iter().for_each(|event| self.hand_to_js(net, number, event));
            }
        }
    }

    /// Whether frames may be held until JavaScript finishes earlier requests. They may not while JavaScript is itself
    /// waiting on a link, because each request has its own timeout, or while other connections are waiting for receive
    /// memory.
    pub(super) fn may_defer<S: Sockets>(&self, net: &Net<S>) -> bool {
        self.links.are_free() && net.waiting_count() == 0
    }

    /// Starts the request on the fast path. Returns false, leaving the frame untouched, if it must take the slow path.
    fn start_request<S: Sockets>(&mut self, net: &mut Net<S>, event: NetEvent) -> bool {
        let NetEvent::Frame { connection, buffer_id: recv_buffer, memory: 0, position, size, .. } = event else { return false };
        if self.is_stopping {
            return false;
        }
        let slice = net.frame(position, size);
        let frame = slice.bytes();
        let client = client_of(&mut self.clients, connection);
        let (number, is_slow_path_forced) = (client.next(), client.is_slow_path_forced);
        let request = match api_of(frame) {
            Some((key, _)) if key == PRODUCE.key && is_slow_path_forced => None,
            Some((key, _)) if key == PRODUCE.key => self.start_produce(connection, number, frame),
            Some((key, _)) if key == FETCH.key && client.may_start_fetch() => self.start_fetch(connection, frame),
            _ => None,
        };
        let Some((request, reservation)) = request else { return false };
        let client = client_of(&mut self.clients, connection);
        client.requests.push_back(request);
        client.reservations.push_back(reservation);
        net.release(recv_buffer);
        self.counters.requests += 1;
        true
    }

    /// Whether the request looks eligible for the fast path, apart from what JavaScript has in flight. Best effort.
    fn is_eligible<S: Sockets>(&mut self, net: &Net<S>, event: &NetEvent) -> bool {
        let NetEvent::Frame { connection, memory: 0, position, size, .. } = *event else { return false };
        let slice = net.frame(position, size);
        match api_of(slice.bytes()) {
            Some((key, _)) if key == PRODUCE.key => {
                !client_of(&mut self.clients, connection).is_slow_path_forced
                    && self.is_eligible_produce(connection, slice.bytes())
            }
            other => other.is_some_and(|(key, _)| key == FETCH.key),
        }
    }

    fn unblock(&mut self, number: ConnectionNumber) -> bool {
        self.clients.get_mut(&number).is_some_and(|client| std::mem::take(&mut client.is_blocked))
    }

    /// Makes the connection's delayed fetches respond with whatever is available.
    pub(super) fn stop_waiting(&mut self, number: ConnectionNumber) {
        if let Some(client) = self.clients.get_mut(&number) {
            client.requests.iter_mut().for_each(Request::stop_waiting);
            self.schedule(number);
        }
    }

    fn remove_client<S: Sockets>(&mut self, net: &mut Net<S>, number: ConnectionNumber) {
        let Some(client) = self.clients.remove(&number) else { return };
        self.deadlines.remove(number, client.due_ms);
        self.lookups.memory.leave(number);
        self.delayed_fetches.remove_connection(number);
        self.sessions.close(number);
        for event in client.held {
            if let NetEvent::Frame { buffer_id: recv_buffer, .. } = event {
                net.release(recv_buffer);
            }
        }
    }
}

fn client_of(clients: &mut HashMap<ConnectionNumber, Box<Client>>, number: ConnectionNumber) -> &mut Client {
    clients.get_mut(&number).expect("the connection was registered earlier")
}

fn api_in<S: Sockets>(net: &Net<S>, event: &NetEvent) -> Option<i16> {
    let NetEvent::Frame { memory: 0, position, size, .. } = *event else { return None };
    api_of(net.frame(position, size).bytes()).map(|(key, _)| key)
}

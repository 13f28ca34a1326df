//! The state of each Kafka connection, including which side currently serves it: the *fast path* in native code, or the *slow
//! path* in JavaScript. Responses must be sent in request order, so only one side at a time may have requests in flight.
//!
//! A request is *eligible* if the fast path can serve it, as it can most Produce and Fetch requests. It is *quick* if it waits
//! for no other client and no timeout. `dispatch.rs` applies this table:
//!
//! ```text
//!   state       next request    action
//!   idle        eligible        start it here; the state becomes "fast path"
//!   idle        anything else   hand it to JavaScript; the state becomes "slow path"
//!   fast path   eligible        start it here
//!   fast path   anything else   hold it until earlier responses are sent; a delayed fetch completes at once
//!   slow path   eligible        hold it until JavaScript has responded to all its requests, if those are quick
//!   slow path   anything else   hand it to JavaScript
//! ```
//! Without the hold on the slow path, a client that always has requests in flight would never return to the fast path.

use super::budget::Reservation;
use super::deadlines::Deadlines;
use super::fetch::Fetch;
use super::produce::Produce;
use super::response::Response;
use crate::net::{ConnectionNumber, NetEvent};
use std::collections::{HashMap, HashSet, VecDeque};

/// A further fetch may start on the fast path only if the connection's unanswered fetches have at most this many partitions.
const PIPELINED_PARTITIONS_MAX: usize = 256;

pub enum Request {
    Produce(Produce),
    Fetch(Fetch),
    Response(Response),
}

impl Request {
    /// Makes a delayed fetch complete with whatever is available.
    pub fn stop_waiting(&mut self) {
        if let Self::Fetch(fetch) = self {
            fetch.must_respond = true;
        }
    }
}

/// Which of a connection's requests may start on the fast path.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub enum Admission {
    #[default]
    All,
    /// JavaScript rejected one of the client's batches and must decide whether later ones may be stored.
    FetchesOnly,
    /// JavaScript has not authenticated the client yet, so all its frames take the slow path.
    Unauthenticated,
}

#[derive(Default)]
pub struct Client {
    pub admission: Admission,
    /// See `may_start_fetch`.
    pipelines_fetches: bool,
    /// One element for each frame that JavaScript has not responded to yet, in order: true if the request is a quick one.
    pub js_in_flight: VecDeque<bool>,
    /// Requests started on the fast path, in frame order. `first` is the sequence number of the oldest.
    pub requests: VecDeque<Request>,
    pub first: u64,
    /// The memory that is reserved for each element of `requests`.
    pub reservations: VecDeque<Reservation>,
    /// Later frames that have not been started yet.
    pub held: VecDeque<NetEvent>,
    /// The time since which the socket's send buffer has been full.
    pub blocked_since_ms: Option<u64>,
    /// Whether the connection is in the ready queue.
    is_scheduled: bool,
    /// Whether `Clients::waiting_count` includes the connection.
    is_counted: bool,
    /// The deadline currently registered in `Deadlines`.
    due_ms: Option<u64>,
}

impl Client {
    /// The sequence number of the next request.
    #[must_use]
    pub fn next(&self) -> u64 {
        self.first + self.requests.len() as u64
    }

    /// Whether the connection's next fetch may use the fast path. With a fetch session, a request of 60 bytes can cover thousands
    /// of partitions, and one `recv` can return many such requests. Real consumers wait for each response. Once a connection has
    /// pipelined such fetches, all its fetches take the slow path, where their time counts against its quota.
    pub fn may_start_fetch(&mut self) -> bool {
        let counts = self
            .requests
            .iter()
            .map(|request| if let Request::Fetch(fetch) = request { fetch.collector.entries.len() } else { 0 });
        self.pipelines_fetches |= counts.sum::<usize>() > PIPELINED_PARTITIONS_MAX;
        !self.pipelines_fetches
    }

    #[must_use]
    pub fn held_size(&self) -> usize {
        let sizes = self.held.iter().map(|event| if let NetEvent::Frame { size, .. } = event { *size } else { 0 });
        sizes.sum()
    }

    #[must_use]
    pub fn is_waiting(&self) -> bool {
        matches!(self.requests.front(), Some(Request::Fetch(fetch)) if !fetch.collector.has_lookups())
    }

    /// Returns `None` if the request was already responded to because it timed out.
    pub fn request(&mut self, number: u64) -> Option<&mut Request> {
        self.requests.get_mut(usize::try_from(number.checked_sub(self.first)?).ok()?)
    }

    /// Removes the leading requests whose responses are fully sent, and returns their count.
    pub fn remove_sent(&mut self) -> usize {
        let is_sent = |request: &&Request| matches!(request, Request::Response(response) if response.is_sent());
        let count = self.requests.iter().take_while(is_sent).count();
        self.requests.drain(..count);
        self.reservations.drain(..count);
        self.first += count as u64;
        count
    }

    pub fn expire(&mut self, now_ms: u64) {
        for request in &mut self.requests {
            match request {
                Request::Produce(produce) if produce.due_ms <= now_ms => produce.time_out(),
                Request::Fetch(fetch) if fetch.due_ms <= now_ms => fetch.must_respond = true,
                Request::Fetch(fetch) => fetch.paused_until_ms = fetch.paused_until_ms.filter(|until_ms| *until_ms > now_ms),
                _ => {}
            }
        }
    }

    /// The earliest deadline among the connection's requests.
    #[must_use]
    pub fn next_due_ms(&self) -> Option<u64> {
        let due = self.requests.iter().filter_map(|request| match request {
            Request::Produce(produce) => (!produce.is_done()).then_some(produce.due_ms),
            Request::Fetch(fetch) => (!fetch.must_respond).then(|| fetch.due_ms.min(fetch.paused_until_ms.unwrap_or(u64::MAX))),
            Request::Response(_) => None,
        });
        due.min()
    }
}

/// The Kafka connections, with the queue of those that can make progress and the deadlines of their requests.
#[derive(Default)]
pub struct Clients {
    by_number: HashMap<ConnectionNumber, Box<Client>>,
    /// Listeners that require authentication.
    authenticating_listeners: HashSet<u32>,
    /// Connections that may be able to make progress. Each appears at most once.
    ready_queue: VecDeque<ConnectionNumber>,
    deadlines: Deadlines,
    waiting_count: usize,
}

impl Clients {
    pub(super) fn get_mut(&mut self, number: ConnectionNumber) -> Option<&mut Client> {
        self.by_number.get_mut(&number).map(Box::as_mut)
    }

    pub(super) fn get_or_add(&mut self, number: ConnectionNumber) -> &mut Client {
        self.by_number.entry(number).or_default()
    }

    /// The connections' numbers, sorted to keep runs deterministic.
    pub(super) fn numbers(&self) -> Vec<ConnectionNumber> {
        let mut numbers: Vec<ConnectionNumber> = self.by_number.keys().copied().collect();
        numbers.sort_unstable();
        numbers
    }

    pub(super) fn on_accepted(&mut self, number: ConnectionNumber, listener: u32) {
        if self.authenticating_listeners.contains(&listener) {
            self.get_or_add(number).admission = Admission::Unauthenticated;
        }
    }

    pub(super) fn remove(&mut self, number: ConnectionNumber) -> Option<Box<Client>> {
        let client = self.by_number.remove(&number)?;
        self.deadlines.remove(number, client.due_ms);
        self.waiting_count -= usize::from(client.is_counted);
        Some(client)
    }

    pub(super) fn ready_count(&self) -> usize {
        self.ready_queue.len()
    }

    pub(super) fn pop_ready(&mut self) -> Option<(ConnectionNumber, &mut Client)> {
        let number = self.ready_queue.pop_front()?;
        let client = self.by_number.get_mut(&number)?;
        client.is_scheduled = false;
        self.waiting_count -= usize::from(std::mem::take(&mut client.is_counted));
        Some((number, client))
    }

    pub(super) fn deadline_ms(&self) -> Option<u64> {
        self.deadlines.first_ms()
    }

    /// Adds the connection to the ready queue unless it is already there.
    pub(super) fn schedule(&mut self, connection: ConnectionNumber) {
        if let Some(client) = self.by_number.get_mut(&connection).filter(|client| !client.is_scheduled) {
            client.is_scheduled = true;
            self.ready_queue.push_back(connection);
        }
    }

    /// Among the connections whose socket has been blocked since `since_ms` or earlier, returns the one whose held frames
    /// occupy the most receive memory.
    #[must_use]
    pub fn stalled(&self, since_ms: u64) -> Option<ConnectionNumber> {
        let stalled = self.by_number.iter().filter(|(_, client)| client.blocked_since_ms.is_some_and(|at_ms| at_ms <= since_ms));
        let heaviest = stalled.map(|(connection, client)| (client.held_size(), *connection)).max()?;
        (heaviest.0 > 0).then_some(heaviest.1)
    }

    /// Whether the connection has sent a request and has not closed.
    #[must_use]
    pub fn has_connection(&self, connection: ConnectionNumber) -> bool {
        self.by_number.contains_key(&connection)
    }

    /// Number of delayed fetches waiting for new records.
    #[must_use]
    pub fn waiting_count(&self) -> usize {
        self.waiting_count
    }

    /// Call this when a connection from `pop_ready` has been served, and its first request is a delayed fetch.
    pub(super) fn start_waiting(&mut self, connection: ConnectionNumber) {
        self.get_or_add(connection).is_counted = true;
        self.waiting_count += 1;
        self.update_deadline(connection);
    }

    /// Records that JavaScript has responded to the oldest frame it was handed on this connection.
    pub fn on_js_responded(&mut self, connection: ConnectionNumber) {
        if let Some(client) = self.by_number.get_mut(&connection) {
            client.js_in_flight.pop_front();
        }
    }

    /// Keeps the connections of this listener off the fast path until JavaScript has admitted them.
    pub fn require_authentication(&mut self, listener: u32) {
        self.authenticating_listeners.insert(listener);
    }

    /// Admits the connection to the fast path: it is authenticated and its batches need no slow-path validation.
    pub fn admit(&mut self, connection: ConnectionNumber) {
        if let Some(client) = self.by_number.get_mut(&connection) {
            client.admission = Admission::All;
        }
    }

    /// Sends the connection's Produce requests to the slow path until it is admitted again.
    pub fn force_slow_path(&mut self, connection: ConnectionNumber) {
        if let Some(client) = self.by_number.get_mut(&connection).filter(|client| client.admission == Admission::All) {
            client.admission = Admission::FetchesOnly;
        }
    }

    pub(super) fn expire(&mut self, now_ms: u64) {
        while let Some(connection) = self.deadlines.pop(now_ms) {
            let Some(client) = self.by_number.get_mut(&connection) else { continue };
            client.due_ms = None;
            client.expire(now_ms);
            self.update_deadline(connection);
            self.schedule(connection);
        }
    }

    /// Registers the connection's earliest request deadline.
    pub(super) fn update_deadline(&mut self, connection: ConnectionNumber) {
        let Some(client) = self.by_number.get_mut(&connection) else { return };
        let Some(due_ms) = client.next_due_ms() else { return };
        if client.due_ms.is_none_or(|known| due_ms < known) {
            self.deadlines.change(connection, client.due_ms, due_ms);
            client.due_ms = Some(due_ms);
        }
    }

    pub(super) fn unblock(&mut self, number: ConnectionNumber) -> bool {
        self.by_number.get_mut(&number).is_some_and(|client| client.blocked_since_ms.take().is_some())
    }

    /// Makes the connection's delayed fetches respond with whatever is available.
    pub(super) fn stop_waiting(&mut self, number: ConnectionNumber) {
        if let Some(client) = self.by_number.get_mut(&number) {
            client.requests.iter_mut().for_each(Request::stop_waiting);
            self.schedule(number);
        }
    }

    /// Makes the fetches that have no response yet respond without records. The client fetches again, and TypeScript decides.
    pub(super) fn revoke_fetches(&mut self, connection: ConnectionNumber) {
        let Some(client) = self.by_number.get_mut(&connection).filter(|client| !client.requests.is_empty()) else { return };
        for request in &mut client.requests {
            if let Request::Fetch(fetch) = request {
                fetch.is_revoked = true;
            }
        }
        self.schedule(connection);
    }

    /// Accepts the response that JavaScript built for a rejected request. It is empty if the client expects none (acks=0).
    pub fn respond_to_rejected(&mut self, number: ConnectionNumber, request: u64, response: Vec<u8>) {
        let pending = self.by_number.get_mut(&number).and_then(|client| client.request(request));
        if let Some(request) = pending {
            *request = Request::Response(Response::new(response));
            self.schedule(number);
        }
    }
}

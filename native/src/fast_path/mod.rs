//! The fast path: serves Produce and Fetch requests of Kafka clients from frame to response in native code, without entering
//! JavaScript.
//!
//! TypeScript makes its decisions in advance and installs them as per-topic policies (`routing.rs`): which partitions are
//! served here, and which batches may be appended without slow-path validation. A request that no policy covers goes to
//! TypeScript unchanged. Rejected batches also go to TypeScript, which builds the error response.
//!
//! ```text
//!   sockets ─► frames ─► dispatch ─┬─► produce.rs ─► ring ─► store ─► commit ──┐
//!                 ▲                ├─► fetch.rs ◄─── tails.rs, lookups.rs ◄────┤
//!                 │                └─► JavaScript                              ▼
//!   sockets ◄─────┴── sending.rs ◄── response.rs: encoded bytes, plus records left in place
//! ```
//! A connection's responses must be sent in request order, so at any moment a connection is served either here or by
//! JavaScript, never by both. `client.rs` describes the handover. See decision 0024 for the
//! rationale.
//!
//! Runs on a data thread, next to that thread's sockets and store. The caller supplies the time. No ring memory or file
//! lease is held between calls: records that a socket does not accept are looked up again by offset, so a slow consumer
//! costs only a stored offset.

mod allowances;
mod budget;
mod client;
mod collecting;
mod deadlines;
mod delayed_fetches;
mod dispatch;
pub mod feeds;
mod fetch;
pub mod fetch_sessions;
mod grants;
mod links;
mod lookup_client;
mod lookups;
mod mailbox;
mod messages;
mod pending_ops;
mod produce;
mod read_memory;
mod rejection;
mod response;
pub mod routing;
mod sending;
mod store_events;
mod tails;
#[cfg(test)]
mod tests;
mod websocket_output;

pub use grants::{Access, Protocol};
pub use links::{Link, Links};
pub use mailbox::Mailbox;
pub use messages::{InFlightUsage, MessageLimits, MessageRejection, Messages};
pub use pending_ops::is_fast_path;
pub use rejection::{Outcome, Rejection};
pub use tails::PartitionKey;

use crate::io::socket::Sockets;
use crate::latency_histogram::LatencyHistogram;
use crate::net::{ConnectionNumber, Net, NetEvent};
use crate::protocol::kafka::{FetchRequest, ProduceRequest};
use crate::storage::{Now, ReadError, Store};
use allowances::Allowances;
use budget::Budget;
use client::Client;
use deadlines::Deadlines;
use delayed_fetches::DelayedFetches;
use fetch_sessions::FetchSessions;
use grants::Grants;
use lookup_client::LookupClient;
use lookups::LookupServer;
use mailbox::Message;
use pending_ops::PendingOps;
use routing::RoutingTable;
use rustc_hash::FxHashSet;
use sending::SendRound;
use std::collections::{HashMap, HashSet, VecDeque};
use std::sync::Arc;
use tails::TailPublisher;

#[derive(Clone, Copy, Debug)]
pub struct FastPathSettings {
    /// Maximum record bytes in one Fetch response.
    pub response_size_max: usize,
    /// Memory budget, shared by all fetches, for records that must be read from disk before they can be sent.
    pub read_size_max: usize,
    /// Whether file regions may be sent to sockets with zero-copy, without reading them into memory.
    pub sends_files: bool,
    /// Memory budget for in-flight requests across all connections. Requests beyond it go to the slow path, which has its
    /// own budget.
    pub request_size_max: usize,
    /// Limits on the number and the total memory of fetch sessions.
    pub sessions_max: usize,
    pub sessions_size_max: usize,
    /// Lower bound on the timeout of a Produce request that does not wait for followers, or that has no timeout.
    pub produce_timeout_min_ms: u64,
    /// Kafka error codes for failed reads, supplied by TypeScript.
    pub read_error_codes: ReadErrorCodes,
}

#[derive(Clone, Copy, Debug, Default)]
pub struct ReadErrorCodes {
    pub unknown_partition: i16,
    pub out_of_range: i16,
    pub corrupt: i16,
    pub storage: i16,
    pub not_leader: i16,
}

impl ReadErrorCodes {
    fn code_for(&self, error: &ReadError) -> i16 {
        match error {
            ReadError::UnknownPartition => self.unknown_partition,
            ReadError::NotLeader | ReadError::OffsetNotAvailable => self.not_leader,
            ReadError::OutOfRange { .. } => self.out_of_range,
            ReadError::Corrupt { .. } => self.corrupt,
            ReadError::Io(_) | ReadError::Damaged => self.storage,
        }
    }
}

/// Cumulative counters since the fast path was created.
#[derive(Clone, Copy, Debug, Default)]
pub struct FastPathCounters {
    pub requests: u64,
    /// Number and total size of the WebSocket messages served.
    pub messages: u64,
    pub messages_size: u64,
    /// Batch bytes copied into rings. This is the only copy the broker makes.
    pub copied_size: u64,
}

pub struct FastPath {
    settings: FastPathSettings,
    pub routing: RoutingTable,
    links: Links,
    now: Now,
    /// The current time in microseconds, for latency measurements.
    now_us: u64,
    clients: HashMap<ConnectionNumber, Box<Client>>,
    /// Listeners that require authentication.
    authenticating_listeners: HashSet<u32>,
    /// The grants of Kafka connections.
    grants: Grants,
    /// The allowances of Kafka connections.
    allowances: Allowances,
    /// Connections with frames held until JavaScript has responded to earlier requests.
    deferred: Vec<ConnectionNumber>,
    /// Connections that may be able to make progress. Each appears at most once.
    ready_queue: VecDeque<ConnectionNumber>,
    pending_ops: PendingOps,
    /// Scratch buffer, reused across calls.
    inbox: Vec<Message>,
    pub sessions: FetchSessions,
    delayed_fetches: DelayedFetches,
    deadlines: Deadlines,
    lookups: LookupClient,
    lookup_server: LookupServer,
    publisher: TailPublisher,
    /// Memory budget for the state of in-flight requests.
    request_budget: Budget,
    has_appended: bool,
    /// Reads were queued but not yet submitted to the kernel.
    has_unsubmitted_reads: bool,
    is_stopping: bool,
    sending: SendRound,
    pub messages: Messages,
    // Decoder scratch space, reused across requests.
    produce: ProduceRequest,
    fetch: FetchRequest,
    // Output for JavaScript.
    js_events: VecDeque<NetEvent>,
    rejections: VecDeque<Rejection>,
    /// Partitions that advanced while delegated feeds were their only watchers. JavaScript is told without being woken.
    pub quiet_advances: FxHashSet<u32>,
    pub times: LatencyHistogram,
    pub counters: FastPathCounters,
}

impl FastPath {
    /// The local link in `links` must lead to the store that is passed to each later call.
    #[must_use]
    pub fn new(links: Links, settings: FastPathSettings, times: LatencyHistogram) -> Self {
        Self {
            settings,
            routing: RoutingTable::default(),
            pending_ops: PendingOps::new(links.local_shard),
            messages: Messages::new(links.local_shard),
            lookups: LookupClient::new(links.local_shard, settings.read_size_max),
            lookup_server: LookupServer::new(settings.sends_files),
            publisher: TailPublisher::new(Arc::clone(links.tails(links.local_shard))),
            links,
            inbox: Vec::new(),
            now: Now::default(),
            now_us: 0,
            clients: HashMap::new(),
            authenticating_listeners: HashSet::new(),
            grants: Grants::default(),
            allowances: Allowances::default(),
            deferred: Vec::new(),
            ready_queue: VecDeque::new(),
            delayed_fetches: DelayedFetches::default(),
            deadlines: Deadlines::default(),
            sessions: FetchSessions::new(settings.sessions_max, settings.sessions_size_max),
            request_budget: Budget::new(settings.request_size_max),
            has_appended: false,
            has_unsubmitted_reads: false,
            is_stopping: false,
            sending: SendRound::default(),
            produce: ProduceRequest::default(),
            fetch: FetchRequest::default(),
            js_events: VecDeque::new(),
            rejections: VecDeque::new(),
            quiet_advances: FxHashSet::default(),
            times,
            counters: FastPathCounters::default(),
        }
    }

    /// Dispatches socket and store events and advances every request they unblock. Unhandled events are left for JavaScript:
    /// socket events through `take_events`, store events in the store's own queue.
    pub fn run<S: Sockets>(&mut self, net: &mut Net<S>, store: &mut Store, now: Now, now_us: u64) {
        (self.now, self.now_us) = (now, now_us);
        self.has_appended |= self.links.local_mailbox().take_deferred_batches();
        self.publish_tails(store);
        self.handle_events_before_timeout(store, now);
        self.expire();
        loop {
            for _ in 0..net.events().len() {
                let Some(event) = net.events().pop_front() else { break };
                self.dispatch(net, event);
            }
            self.dispatch_deferred(net);
            // Wake the other shards first, because the local store's tick can take a while.
            self.links.wake_others();
            if std::mem::take(&mut self.has_appended) && store.tick(now) {
                // A ring holds more batches than one tick consumes. Other threads keep writing to it, so process the rest
                // after this thread's other work.
                self.links.wake_local();
            }
            self.handle_store_events(store);
            self.run_ready_queue(net, store);
            let has_unsubmitted_reads = std::mem::take(&mut self.has_unsubmitted_reads);
            if has_unsubmitted_reads {
                store.submit();
            }
            // Loop again after submitting reads, because they may have failed immediately.
            if net.events().is_empty() && !self.has_appended && !has_unsubmitted_reads {
                break;
            }
        }
        if store.has_journal_write_in_flight() {
            self.links.local_mailbox().set_awaits_journal();
        }
        self.links.wake_others();
    }

    /// Handles the mailbox doorbell: other threads have delivered messages or written batches into this store's rings.
    /// Call before `run`.
    pub fn drain_mailbox(&mut self) {
        self.links.receive();
        self.has_appended = true;
    }

    /// If a deadline is due, processes store events first, so that a batch that is already stored is not reported as timed out.
    pub fn handle_events_before_timeout(&mut self, store: &mut Store, now: Now) {
        if self.deadline_ms().is_some_and(|due_ms| due_ms <= now.monotonic_ms) {
            self.handle_store_events(store);
            self.handle_inbox(store);
        }
    }

    /// Serves the connections in the ready queue and sends their responses, until none can make progress.
    fn run_ready_queue<S: Sockets>(&mut self, net: &mut Net<S>, store: &mut Store) {
        loop {
            self.handle_inbox(store);
            while let Some(connection) = self.lookups.memory.grant_next() {
                self.schedule(connection);
            }
            if self.ready_queue.is_empty() {
                return;
            }
            for _ in 0..self.ready_queue.len() {
                let Some(connection) = self.ready_queue.pop_front() else { break };
                self.serve(net, connection);
            }
            // Other threads can work on their messages while this one sends.
            self.links.wake_others();
            self.send(net);
            self.links.release_leases();
        }
    }

    /// Adds the connection to the ready queue unless it is already there.
    fn schedule(&mut self, connection: ConnectionNumber) {
        if let Some(client) = self.clients.get_mut(&connection).filter(|client| !client.is_scheduled) {
            client.is_scheduled = true;
            self.ready_queue.push_back(connection);
        }
    }

    // Interface for JavaScript.

    /// Moves up to `count_max` socket events that the fast path did not handle into `events`.
    pub fn take_events(&mut self, count_max: usize, events: &mut Vec<NetEvent>) {
        events.extend(self.js_events.drain(..count_max.min(self.js_events.len())));
    }

    #[must_use]
    pub fn has_js_events(&self) -> bool {
        !self.js_events.is_empty() || !self.rejections.is_empty() || self.messages.has_js_events()
    }

    /// Whether any frames are held until JavaScript has responded to earlier requests.
    #[must_use]
    pub fn has_deferred(&self) -> bool {
        !self.deferred.is_empty()
    }

    /// Among the connections whose socket has been blocked since `since_ms` or earlier, returns the one whose held frames
    /// occupy the most receive memory.
    #[must_use]
    pub fn stalled(&self, since_ms: u64) -> Option<ConnectionNumber> {
        let stalled = self.clients.iter().filter(|(_, client)| client.is_blocked && client.blocked_ms <= since_ms);
        let heaviest = stalled.map(|(connection, client)| (client.held_size(), *connection)).max()?;
        (heaviest.0 > 0).then_some(heaviest.1)
    }

    /// Number of rejected requests waiting for TypeScript to build their error response.
    #[must_use]
    pub fn rejections_count(&self) -> usize {
        self.rejections.len()
    }

    /// Whether the connection has sent a request and has not closed.
    #[must_use]
    pub fn has_connection(&self, connection: ConnectionNumber) -> bool {
        self.clients.contains_key(&connection)
    }

    /// Number of delayed fetches waiting for new records.
    #[must_use]
    pub fn waiting_count(&self) -> usize {
        self.clients.values().filter(|client| client.is_waiting()).count()
    }

    /// Memory used by requests that have started and have not been responded to.
    #[must_use]
    pub fn request_memory_size(&self) -> usize {
        self.request_budget.used()
    }

    /// Records that JavaScript has responded to the oldest frame it was handed on this connection.
    pub fn on_js_responded(&mut self, connection: ConnectionNumber) {
        if let Some(client) = self.clients.get_mut(&connection) {
            client.js_in_flight.pop_front();
        }
    }

    /// Keeps the connections of this listener off the fast path until JavaScript has admitted them.
    pub fn require_authentication(&mut self, listener: u32) {
        self.authenticating_listeners.insert(listener);
    }

    /// Sets whether appends to this shard must take the slow path for now.
    pub fn set_shard_paused(&mut self, shard: u32, is_paused: bool) {
        self.links.to(shard).set_paused(is_paused);
    }

    /// Admits the connection to the fast path: it is authenticated and its batches need no slow-path validation.
    pub fn admit(&mut self, connection: ConnectionNumber) {
        if let Some(client) = self.clients.get_mut(&connection) {
            (client.is_unauthenticated, client.is_slow_path_forced) = (false, false);
        }
    }

    /// Sends the connection's Produce requests to the slow path until it is admitted again.
    pub fn force_slow_path(&mut self, connection: ConnectionNumber) {
        if let Some(client) = self.clients.get_mut(&connection) {
            client.is_slow_path_forced = true;
        }
    }

    /// Begins shutdown: starts no new requests and completes all delayed fetches immediately.
    pub fn stop(&mut self) {
        self.is_stopping = true;
        let connections: Vec<ConnectionNumber> = self.clients.keys().copied().collect();
        for connection in connections {
            self.stop_waiting(connection);
        }
    }

    /// The time at which `run` must be called even if no event arrives.
    #[must_use]
    pub fn deadline_ms(&self) -> Option<u64> {
        [self.deadlines.first_ms(), self.messages.deadlines.first_ms()].into_iter().flatten().min()
    }

    fn expire(&mut self) {
        while let Some(connection) = self.deadlines.pop(self.now.monotonic_ms) {
            let Some(client) = self.clients.get_mut(&connection) else { continue };
            client.due_ms = None;
            client.expire(self.now.monotonic_ms);
            self.update_deadline(connection);
            self.schedule(connection);
        }
    }

    /// Registers the connection's earliest request deadline.
    fn update_deadline(&mut self, connection: ConnectionNumber) {
        let Some(client) = self.clients.get_mut(&connection) else { return };
        let Some(due_ms) = client.next_due_ms() else { return };
        if client.due_ms.is_none_or(|known| due_ms < known) {
            self.deadlines.change(connection, client.due_ms, due_ms);
            client.due_ms = Some(due_ms);
        }
    }
}

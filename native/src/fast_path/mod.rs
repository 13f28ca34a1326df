//! The fast path: serves routine requests from frame to response in native code, without entering JavaScript. These are:
//!
//! - the Produce and Fetch requests of Kafka clients, which the diagram shows;
//! - the produce and credit messages of WebSocket clients (`messages.rs`), and the pushes to their subscriptions (`feeds.rs`);
//! - the appends and fetches that nodes send each other for those clients (`forwarder.rs`, `forwarded.rs`, `served_feeds.rs`).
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
//! A Kafka connection's responses must be sent in request order, so at any moment it is served either here or by JavaScript,
//! never by both. `client.rs` describes the handover. See decision 0024 for the rationale.
//!
//! The fast path runs on each data thread, next to that thread's sockets and *store*, the storage engine of its share of the
//! partitions (its *shard*). Batches reach a store through its *ring*, a circular buffer in shared memory. The caller supplies
//! the time.
//!
//! A *lease* keeps ring memory from being reused, or a file from being closed. None is held between calls: records that a socket
//! does not accept are looked up again by offset, so a slow consumer costs only a stored offset.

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
pub mod forwarded;
pub mod forwarder;
mod grants;
mod links;
mod lookup_client;
mod lookups;
mod mailbox;
mod messages;
mod pending_ops;
mod pings;
mod produce;
mod read_memory;
mod record_checks;
mod rejection;
mod response;
pub mod routing;
mod sending;
mod served_feeds;
mod store_events;
mod tail_reader;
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

use crate::latency_histogram::LatencyHistogram;
use crate::net::{ConnectionNumber, Net};
use crate::protocol::records::visitor::VisitorRules;
use crate::push::FeedId;
use crate::replication::{ForwardedFrames, LinkEvent};
use crate::storage::types::TopicId;
use crate::storage::{Now, ReadError, Store};
use allowances::Allowances;
use budget::MemoryBudget;
use dispatch::KafkaRequests;
use forwarded::Forwarded;
use forwarder::{Forwarder, InFlightLimits};
use grants::Grants;
use mailbox::Message;
use pending_ops::{Source, source_of};
use record_checks::RecordChecks;
use routing::RoutingTable;
use served_feeds::ServedFeeds;
use store_events::LocalShard;

/// The bytes of old records that a Kafka connection may send from files at a time while its thread also handles new records,
/// which would otherwise wait behind them (decision 0044).
const CATCH_UP_TURN_SIZE: usize = 256 << 10;
/// A thread has live traffic for this long after it has handled a new record.
const LIVE_MS: u64 = 1000;

#[derive(Clone, Copy, Debug)]
pub struct FastPathSettings {
    /// Maximum record bytes in one Fetch response.
    pub response_size_max: usize,
    /// Memory budget, shared by all fetches, for records that must be read from disk before they can be sent.
    pub read_size_max: usize,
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
    /// The most batches and bytes that another node may forward on one connection without a response.
    pub forwarded_max: InFlightLimits,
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
    /// Batch bytes that followers have sent to Kafka consumers.
    pub follower_fetched_size: u64,
}

/// The state that the parts of the fast path share.
pub struct Environment {
    pub routing: RoutingTable,
    pub forwarder: Forwarder,
    /// The frames to and from other nodes. The caller passes them between here and the replication connections around each run.
    pub peer_frames: ForwardedFrames,
    pub links: Links,
    record_checks: RecordChecks,
    /// Memory budget for the state of in-flight requests.
    request_budget: MemoryBudget,
    now: Now,
    /// The current time in microseconds, for latency measurements.
    now_us: u64,
    live_until_ms: u64,
    is_stopping: bool,
    pub times: LatencyHistogram,
    pub counters: FastPathCounters,
}

impl Environment {
    /// False after `FastPath::drop_links`.
    #[must_use]
    pub fn has_links(&self) -> bool {
        !self.links.is_empty()
    }

    fn note_live_traffic(&mut self) {
        self.live_until_ms = self.now.monotonic_ms + LIVE_MS;
    }

    /// The most bytes that a reader which is catching up may send before the thread serves others.
    fn catch_up_size_max(&self) -> usize {
        if self.now.monotonic_ms < self.live_until_ms { CATCH_UP_TURN_SIZE } else { usize::MAX }
    }

    /// Whether a frame may be held back until JavaScript has answered its connection's earlier requests, so that it can then
    /// start on the fast path. It may not in two cases:
    ///
    /// - JavaScript is itself waiting to write to a shard's ring. That can take long, and a held request's timeout is not
    ///   running.
    /// - Other connections are waiting for receive buffers, which held frames occupy.
    fn may_defer(&self, net: &Net) -> bool {
        self.links.are_free() && net.waiting_count() == 0
    }
}

/// What TypeScript has allowed the connections of one protocol to do on the fast path.
#[derive(Default)]
struct Permissions {
    grants: Grants,
    allowances: Allowances,
}

/// Runs the parts in order, and passes each message from a thread to the part that waits for it.
pub struct FastPath {
    pub env: Environment,
    pub kafka: KafkaRequests,
    pub messages: Messages,
    pub forwarded: Forwarded,
    served_feeds: ServedFeeds,
    shard: LocalShard,
    /// Scratch buffer, reused across calls.
    inbox: Vec<Message>,
}

impl FastPath {
    /// `links` are this thread's channels to all shards. The one to its own shard must lead to the store that later calls are
    /// given.
    #[must_use]
    pub fn new(links: Links, settings: FastPathSettings, times: LatencyHistogram) -> Self {
        Self {
            kafka: KafkaRequests::new(links.local_shard, &settings),
            messages: Messages::new(links.local_shard),
            forwarded: Forwarded::new(links.local_shard, settings.forwarded_max),
            shard: LocalShard::new(&links),
            served_feeds: ServedFeeds::default(),
            inbox: Vec::new(),
            env: Environment {
                routing: RoutingTable::default(),
                forwarder: Forwarder::default(),
                peer_frames: ForwardedFrames::default(),
                links,
                record_checks: RecordChecks::default(),
                request_budget: MemoryBudget::new(settings.request_size_max),
                now: Now::default(),
                now_us: 0,
                live_until_ms: 0,
                is_stopping: false,
                times,
                counters: FastPathCounters::default(),
            },
        }
    }

    /// Dispatches socket and store events and advances every request they unblock. Unhandled events are left for JavaScript:
    /// socket events through `KafkaRequests::take_events`, store events in the store's own queue.
    pub fn run(&mut self, net: &mut Net, store: &mut Store, now: Now, now_us: u64) {
        (self.env.now, self.env.now_us) = (now, now_us);
        net.set_file_size_per_flush(self.env.catch_up_size_max());
        self.env.links.take_deferred_batches();
        self.shard.publish_tails(&mut self.env.links, store);
        self.handle_events_before_timeout(store, now);
        self.kafka.clients.expire(now.monotonic_ms);
        self.handle_peer_frames();
        loop {
            for _ in 0..net.events().len() {
                let Some(event) = net.events().pop_front() else { break };
                self.kafka.dispatch(&mut self.env, net, event);
            }
            self.kafka.dispatch_deferred(&mut self.env, net);
            // Wake the other shards first, because the local store's tick can take a while.
            self.env.links.wake_others();
            if self.env.links.take_local_batches() && store.tick(now) {
                // A ring holds more batches than one tick consumes. Other threads keep writing to it, so process the rest
                // after this thread's other work.
                self.env.links.wake_local();
            }
            self.shard.handle_events(&mut self.env.links, store);
            self.run_ready_queue(net, store);
            let has_submitted_reads = self.shard.submit_reads(store);
            // Loop again after submitting reads, because they may have failed immediately.
            if net.events().is_empty() && !self.env.links.has_local_batches() && !has_submitted_reads {
                break;
            }
        }
        self.served_feeds.serve(&mut self.env);
        self.env.record_checks.end_run();
        if store.has_journal_write_in_flight() {
            self.env.note_live_traffic();
            self.env.links.local_mailbox().set_awaits_journal();
        }
        self.env.links.wake_others();
    }

    fn handle_peer_frames(&mut self) {
        self.forwarded.start_unblocked(&mut self.env);
        let mut received = std::mem::take(&mut self.env.peer_frames.received);
        for (link, event) in received.drain(..) {
            self.env.note_live_traffic();
            match event {
                LinkEvent::Append { id, append } => self.forwarded.on_append(&mut self.env, link, id, append),
                LinkEvent::Appended { id, result } => self.env.forwarder.on_appended(link, id, result),
                LinkEvent::Fetch { id, fetch } => self.served_feeds.on_fetch(&mut self.env, (link, id), fetch),
                LinkEvent::Fetched { id, fetched } => {
                    if let Some(feeds) = &mut self.messages.feeds {
                        feeds.on_fetched(link, FeedId(id), fetched);
                    }
                }
                LinkEvent::Closed => {
                    self.served_feeds.on_link_closed(link);
                    self.messages.feeds.iter_mut().for_each(|feeds| feeds.on_link_closed(link));
                    self.forwarded.on_closed(link);
                    self.env.forwarder.on_closed(link);
                }
            }
        }
        self.env.peer_frames.received = received;
        self.env.forwarder.take_results().for_each(|result| self.messages.on_appended(result));
    }

    /// Call this before `run` when another thread has woken this one, because it has sent messages or written batches into this
    /// store's rings.
    pub fn drain_mailbox(&mut self) {
        self.env.links.receive();
    }

    /// If a deadline is due, processes store events first, so that a batch that is already stored is not reported as timed out.
    pub fn handle_events_before_timeout(&mut self, store: &mut Store, now: Now) {
        if self.deadline_ms().is_some_and(|due_ms| due_ms <= now.monotonic_ms) {
            self.shard.handle_events(&mut self.env.links, store);
            self.handle_inbox(store);
        }
    }

    /// Serves the connections in the ready queue and sends their responses, until none can make progress.
    fn run_ready_queue(&mut self, net: &mut Net, store: &mut Store) {
        loop {
            self.handle_inbox(store);
            if !self.kafka.serve_ready(&mut self.env, net) {
                return;
            }
        }
    }

    /// Dispatches the events of the WebSocket sockets. Call before `run`.
    pub fn dispatch_messages(&mut self, net: &mut Net, now: Now, now_us: u64) {
        (self.env.now, self.env.now_us) = (now, now_us);
        self.messages.dispatch_events(&mut self.env, net);
    }

    /// Sends WebSocket pushes and responses. Call after `run`.
    pub fn serve_messages(&mut self, net: &mut Net) {
        self.messages.serve(&mut self.env, net);
    }

    fn permissions(&mut self, protocol: Protocol) -> &mut Permissions {
        match protocol {
            Protocol::Kafka => &mut self.kafka.permissions,
            Protocol::WebSocket => &mut self.messages.permissions,
        }
    }

    /// From now on, a request is served here only if TypeScript has authorized its connection for its topics in advance, with a
    /// *grant*. Call before the first connection is accepted.
    pub fn require_grants(&mut self) {
        self.kafka.permissions.grants.require();
        self.messages.permissions.grants.require();
    }

    pub fn grant(&mut self, protocol: Protocol, connection: ConnectionNumber, topic: TopicId, access: Access) {
        self.permissions(protocol).grants.insert(connection, topic, access);
    }

    /// Lets a *visitor*, an untrusted client with a limited token, write `records_count` records that follow `rules`.
    pub fn grant_visitor(
        &mut self,
        protocol: Protocol,
        connection: ConnectionNumber,
        topic: TopicId,
        rules: VisitorRules,
        producer_id: Option<i64>,
        records_count: i64,
    ) {
        self.permissions(protocol).grants.insert_visitor(connection, topic, rules, producer_id, records_count);
    }

    /// Revokes one connection's grants. The next `FastPath::run` responds to its waiting Kafka fetches.
    pub fn revoke_grants(&mut self, protocol: Protocol, connection: ConnectionNumber) {
        self.permissions(protocol).grants.revoke(connection);
        if protocol == Protocol::Kafka && self.kafka.permissions.grants.is_required() {
            self.kafka.clients.revoke_fetches(connection);
        }
    }

    /// Revokes the grants of all connections. The next `FastPath::run` responds to the waiting Kafka fetches.
    pub fn revoke_all_grants(&mut self) {
        self.kafka.permissions.grants.revoke_all();
        self.messages.permissions.grants.revoke_all();
        self.kafka.clients.numbers().into_iter().for_each(|connection| self.kafka.clients.revoke_fetches(connection));
    }

    /// Sets whether byte quotas apply on the fast path. If so, a request needs an *allowance*: bytes that TypeScript has charged
    /// to the client's quota in advance.
    pub fn require_allowances(&mut self, is_required: bool) {
        self.kafka.permissions.allowances.require(is_required);
        self.messages.permissions.allowances.require(is_required);
    }

    /// Sets how many bytes of its quota a connection may produce or fetch on the fast path. Returns the unused bytes of its
    /// previous allowance.
    pub fn replace_allowance(&mut self, protocol: Protocol, connection: ConnectionNumber, access: Access, size: u64) -> u64 {
        self.permissions(protocol).allowances.replace(connection, access, size)
    }

    fn handle_inbox(&mut self, store: &mut Store) {
        let mut inbox = std::mem::take(&mut self.inbox);
        while self.env.links.take_messages(&mut inbox) {
            inbox.drain(..).for_each(|message| self.handle_message(store, message));
        }
        self.inbox = inbox;
    }

    fn handle_message(&mut self, store: &mut Store, message: Message) {
        if matches!(message, Message::Appended(_) | Message::Advanced(_)) {
            self.env.note_live_traffic();
        }
        match message {
            Message::Appended(result) => match source_of(result.request_id) {
                Source::Kafka => self.kafka.produces.on_appended(&mut self.kafka.clients, result),
                Source::WebSocket => self.messages.on_appended(result),
                Source::Peer => self.forwarded.on_appended(&mut self.env, result),
            },
            Message::Advanced(key) => {
                self.messages.feeds.iter_mut().for_each(|feeds| feeds.on_advanced(key));
                self.served_feeds.on_advanced(key);
                self.kafka.fetches.on_advanced(&mut self.kafka.clients, key);
            }
            Message::ReadersChanged { handle } => self.shard.on_readers_changed(store, handle),
            Message::Lookup { request_id, lookup } => self.shard.start_lookup(&mut self.env.links, store, request_id, lookup),
            Message::LookedUp { request_id, result } => self.kafka.on_lookup_result(request_id, result),
        }
    }

    #[must_use]
    pub fn has_js_events(&self) -> bool {
        self.kafka.has_js_events() || self.messages.has_js_events() || self.forwarding_events_count() > 0
    }

    #[must_use]
    pub fn forwarding_events_count(&self) -> usize {
        self.env.forwarder.js_events_count() + self.forwarded.js_events_count()
    }

    /// Sets whether appends to this shard must take the slow path for now.
    pub fn set_shard_paused(&mut self, shard: u32, is_paused: bool) {
        self.env.links.to(shard).set_paused(is_paused);
    }

    /// Begins shutdown: starts no new requests and completes all delayed fetches immediately.
    pub fn stop(&mut self) {
        self.env.is_stopping = true;
        self.kafka.clients.numbers().into_iter().for_each(|connection| self.kafka.clients.stop_waiting(connection));
    }

    /// Closes the channels to all shards, and releases the leases on their rings. Nothing else may be called afterwards.
    pub fn drop_links(&mut self) {
        self.env.links.clear();
    }

    /// The time at which `run` must be called even if no event arrives.
    #[must_use]
    pub fn deadline_ms(&self) -> Option<u64> {
        [self.kafka.clients.deadline_ms(), self.messages.deadline_ms()].into_iter().flatten().min()
    }
}

//! Drives the fast path on its data thread between JavaScript ticks, and decides whether JavaScript must be woken.
//!
//! ```text
//!   socket epoll ──────► poll the sockets ─┐
//!   I/O completions ───► poll the store ───┼─► FastPathDriver::run ─► JavaScript, if it has work
//!   timer, mailbox ────────────────────────┘       ▲
//!   JavaScript tick ───────────────────────────────┘
//! ```
//! None of this runs while JavaScript is inside a call into the network layer or the store.
//!
//! The *fast path* is the Rust code that serves routine produce and fetch requests without entering JavaScript. A *data thread*
//! has client sockets and a *store*, the storage engine of its share of the partitions (its *shard*). Other threads send it
//! batches through a *ring* in shared memory, and results through its *mailbox*.
//!
//! `BindingFastPath` is how TypeScript installs its decisions in advance. A request that they do not cover takes the *slow path*,
//! which means that TypeScript serves it:
//!
//! - A *policy* says where a topic's partitions are, and which batches may be appended.
//! - A connection is *admitted* once it has authenticated and its batches need no validation by TypeScript.
//! - A *grant* lets one connection read or write one topic. A *visitor*, an untrusted client, gets one with extra rules.
//! - An *allowance* is the bytes of a quota that have been charged in advance to one connection.

use super::clocks::Clocks;
use super::codec::{BindingTopicRules, BindingVisitorRules};
use super::event_abi::{exact, rejection_words};
use super::forwarding::{BindingAppended, BindingWindow};
use super::poll::Source;
use super::replication::ReplicationSlot;
use super::shared_memory::SharedMemory;
use super::store::BindingStore;
use super::wakeup::{BindingWakeup, mailbox_of};
use super::{guarded, guarded_failure, guarded_result};
use crate::fast_path::routing::{PartitionRoute, ProducePolicy, TopicPolicy};
use crate::fast_path::{
    Access, FastPath, FastPathSettings, InFlightUsage, Link, Links, Mailbox, MessageRejection, Outcome, Protocol, ReadErrorCodes,
    Rejection,
};
use crate::io::Timer;
use crate::latency_histogram::LatencyHistogram;
use crate::net::{Net, NetEvent};
use crate::protocol::websocket::NodeStatus;
use crate::ring::{LeaseHolder, RingWriter};
use crate::storage::Store;
use crate::storage::types::TopicId;
use napi::bindgen_prelude::{Either, Env, Function, Uint8Array};
use napi_derive::napi;
use std::cell::{Cell, RefCell};
use std::os::fd::AsRawFd;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

/// Shared slot through which the network layer and the store reach their driver once the fast path is open.
pub type DriverSlot = Rc<RefCell<Option<Rc<FastPathDriver>>>>;

pub struct FastPathDriver {
    pub net: Rc<RefCell<Option<Net>>>,
    /// The sockets of WebSocket clients, once they have joined.
    pub web_sockets: RefCell<Rc<RefCell<Option<Net>>>>,
    pub store: Rc<RefCell<Option<Store>>>,
    pub clocks: Rc<Cell<Clocks>>,
    pub fast_path: RefCell<FastPath>,
    pub replication: ReplicationSlot,
    timer: Timer,
    /// When the timer fires, or `None` if it is not armed.
    fires_at_ms: Cell<Option<u64>>,
}

impl FastPathDriver {
    /// Runs the fast path and re-arms the timer. Returns true if JavaScript has work to do.
    pub fn run(&self) -> bool {
        let clocks = self.clocks.get();
        let now = clocks.now();
        let (mut net, mut store) = (self.net.borrow_mut(), self.store.borrow_mut());
        let Some(store) = &mut *store else { return true };
        let Some(net) = &mut *net else {
            self.replication.run(store, now);
            return true;
        };
        let mut fast_path = self.fast_path.borrow_mut();
        let web_sockets = self.web_sockets.borrow();
        let mut web_sockets = web_sockets.borrow_mut();
        // Appends go to the followers before clients are served, and the followers' reports release acknowledgements.
        self.replication.run_before_clients(store, now, &mut fast_path.env.peer_frames);
        loop {
            if let Some(web_sockets) = &mut *web_sockets {
                run_both(&mut fast_path, net, web_sockets, store, clocks);
            } else {
                fast_path.run(net, store, now, clocks.now_us());
            }
            if !self.replication.run_after_clients(store, now, &mut fast_path.env.peer_frames) {
                break;
            }
        }
        let nets = [Some(net), web_sockets.as_mut()];
        let net_due_ms = nets.iter().flatten().filter_map(|net| net.deadline_ms()).min();
        let due_ms = [net_due_ms, store.deadline_ms(), fast_path.deadline_ms()].into_iter().flatten().min();
        self.arm_timer(due_ms, now.monotonic_ms);
        let has_more = nets.iter().flatten().any(|net| net.has_more());
        fast_path.has_js_events() || has_more || store.has_events() || net_due_ms.is_some_and(|due_ms| due_ms <= now.monotonic_ms)
    }

    /// Runs the fast path during JavaScript's network tick. `events` holds the socket events on entry, and those left for
    /// JavaScript on return.
    pub fn dispatch(&self, has_more: bool, events_max: usize, events: &mut Vec<NetEvent>) -> bool {
        if let Some(net) = &mut *self.net.borrow_mut() {
            let found = events.drain(..);
            found.rev().for_each(|event| net.events().push_front(event));
        }
        self.run();
        let mut fast_path = self.fast_path.borrow_mut();
        fast_path.kafka.take_events(events_max, events);
        has_more || fast_path.has_js_events()
    }

    /// Like `dispatch`, for the sockets of WebSocket clients.
    pub fn dispatch_messages(&self, has_more: bool, events_max: usize, events: &mut Vec<NetEvent>) -> bool {
        if self.net.borrow().is_none() {
            // The Kafka listener has closed, and the fast path with it. Events that were already queued for JavaScript go first.
            if let Some(net) = &*self.web_sockets.borrow().borrow() {
                let mut js_events = Vec::new();
                self.fast_path.borrow_mut().messages.take_events(net, events_max.saturating_sub(events.len()), &mut js_events);
                events.splice(0..0, js_events);
            }
            return has_more;
        }
        if let Some(net) = &mut *self.web_sockets.borrow().borrow_mut() {
            let found = events.drain(..);
            found.rev().for_each(|event| net.events().push_front(event));
        }
        self.run();
        if let Some(net) = &*self.web_sockets.borrow().borrow() {
            self.fast_path.borrow_mut().messages.take_events(net, events_max, events);
        }
        has_more || self.fast_path.borrow().has_js_events()
    }

    /// Runs the fast path if it has held requests back so that they would not overtake earlier ones in JavaScript, which has just
    /// sent its responses.
    pub fn run_deferred(&self) -> bool {
        let has_deferred = self.fast_path.borrow().kafka.has_deferred() || self.fast_path.borrow().messages.has_deferred();
        has_deferred && self.run()
    }

    /// Runs the fast path during JavaScript's store tick. Returns true if JavaScript has work besides the store's events.
    pub fn run_in_tick(&self) -> bool {
        self.run();
        // Once the Kafka sockets have closed, nothing takes their events any more.
        self.net.borrow().is_some() && self.fast_path.borrow().has_js_events()
    }

    /// Arms the timer unless it already fires earlier. Firing too early costs one extra run.
    fn arm_timer(&self, due_ms: Option<u64>, now_ms: u64) {
        let Some(due_ms) = due_ms else { return };
        if self.fires_at_ms.get().is_none_or(|known| due_ms < known) {
            self.fires_at_ms.set(Some(due_ms));
            self.timer.set(Duration::from_millis(due_ms.saturating_sub(now_ms)));
        }
    }

    fn on_mailbox(&self) -> bool {
        self.fast_path.borrow_mut().drain_mailbox();
        self.run()
    }

    fn on_timer(&self) -> bool {
        self.fires_at_ms.set(None);
        let now = self.clocks.get().now();
        if let Some(store) = &mut *self.store.borrow_mut() {
            store.poll_io(now);
        }
        self.run()
    }
}

/// Serves Kafka and WebSocket clients until neither has more events.
fn run_both(fast_path: &mut FastPath, net: &mut Net, web_sockets: &mut Net, store: &mut Store, clocks: Clocks) {
    fast_path.handle_events_before_timeout(store, clocks.now());
    loop {
        fast_path.dispatch_messages(web_sockets, clocks.now(), clocks.now_us());
        fast_path.run(net, store, clocks.now(), clocks.now_us());
        fast_path.serve_messages(web_sockets);
        if web_sockets.events().is_empty() {
            return;
        }
    }
}

#[napi(object)]
pub struct BindingFastPathOptions {
    /// The shard of this thread.
    pub shard: u32,
    /// The doorbell id of each shard's thread, indexed by shard.
    pub doorbells: Vec<u32>,
    /// Maximum record bytes in one Fetch response.
    pub response_size_max: f64,
    /// Memory budget, shared by all fetches, for records that must be read from disk before they can be sent.
    pub read_size_max: f64,
    /// Memory budget for in-flight requests across all connections.
    pub request_size_max: f64,
    /// Limits on the number and the total memory of fetch sessions.
    pub sessions_max: f64,
    pub sessions_size_max: f64,
    /// Lower bound on the timeout of a Kafka Produce request.
    pub produce_timeout_ms_min: f64,
    /// Kafka error codes for an unknown partition, an offset out of range, a corrupt batch, a failed disk and a partition that
    /// is not led here, in that order.
    pub read_error_codes: Vec<i32>,
    /// Upper bounds of the latency histogram's buckets, in seconds.
    pub bounds: Vec<f64>,
    /// The most that one link of another node may forward without a response.
    pub forwarded_max: BindingWindow,
}

/// What the fast path may do with requests for one topic.
#[napi(object, js_name = "TopicPolicy")]
pub struct BindingTopicPolicy {
    /// The topic id as 32 hexadecimal digits.
    pub topic: String,
    pub name: String,
    /// Absent if every batch for this topic needs slow-path validation.
    pub produce: Option<BindingProducePolicy>,
    /// Shard, handle and leader epoch of each partition, in partition order. A negative handle means that the partition is
    /// not served.
    pub partitions: Vec<f64>,
    /// The same for the partitions of which this node is an in-sync follower.
    pub followed: Option<Vec<f64>>,
    /// For each partition, the racks whose fetches take the slow path, which may send their clients to a follower.
    pub follower_racks: Option<Vec<Vec<String>>>,
}

#[napi(object, js_name = "ProducePolicy")]
pub struct BindingProducePolicy {
    pub batch_size_max: f64,
    pub partitions_count: u32,
    pub rules: BindingTopicRules,
    pub is_log_append_time: bool,
    pub is_replicated: bool,
    /// Whether an acknowledgement waits for a journal write.
    pub is_synced: bool,
    /// The id of the compression codec that batches must use. Absent if any is allowed.
    pub compression: Option<u32>,
}

/// A request with a rejected or timed-out batch. JavaScript supplies the response through `respond_to_rejected`.
#[napi(object)]
pub struct BindingRejection {
    pub connection: f64,
    pub request: f64,
    /// The request's frame without its records.
    pub outline: Uint8Array,
    /// One outcome for each partition, in request order.
    pub outcomes: Vec<BindingOutcome>,
}

/// The outcome of one batch has at most one field. With none, the request has timed out.
#[napi(object, js_name = "Outcome")]
#[derive(Default)]
pub struct BindingOutcome {
    pub stored: Option<BindingAppended>,
    /// The store's rejection code, and three details.
    pub rejection: Option<Vec<f64>>,
    /// The failure that a leader on another node has reported, as JSON.
    pub failure: Option<String>,
}

/// Per-connection limits for WebSocket clients.
#[napi(object, js_name = "MessageLimits")]
pub struct BindingMessageLimits {
    /// Maximum size of one message.
    pub size_max: f64,
    /// Maximum number of in-flight requests. The next field limits their total size.
    pub requests_max: u32,
    pub in_flight_size_max: f64,
}

/// A WebSocket message with a rejected or timed-out batch.
#[napi(object)]
pub struct BindingMessageRejection {
    pub connection: f64,
    /// Absent with acks=none, whose failures are only counted.
    pub request_id: Option<u32>,
    pub requires_sync: bool,
    pub outcomes: Vec<BindingOutcome>,
}

/// Cumulative counters since the fast path was opened.
#[napi(object, js_name = "FastPathCounters")]
pub struct BindingFastPathCounters {
    pub requests: f64,
    pub copied_size: f64,
    pub follower_fetched_size: f64,
    pub thread_messages: f64,
    /// Number and total size of the WebSocket messages served.
    pub messages: f64,
    pub messages_size: f64,
    /// Number and total size of the batches forwarded to other nodes, and of those received from them.
    pub forwarded: f64,
    pub forwarded_size: f64,
    pub served: f64,
    pub served_size: f64,
    /// Current number of delayed fetches.
    pub waiting: u32,
    /// Current number and memory of fetch sessions.
    pub sessions: u32,
    pub sessions_size: f64,
    /// Produce latencies since the last call: the count in each bucket, followed by the sum of all latencies.
    pub times: Vec<f64>,
}

#[napi]
pub struct BindingFastPath {
    pub(super) driver: Rc<FastPathDriver>,
    mailbox: Arc<Mailbox>,
}

impl BindingFastPath {
    pub(super) fn open(
        options: &BindingFastPathOptions,
        rings: &[Vec<SharedMemory>],
        net: Rc<RefCell<Option<Net>>>,
        store: &BindingStore,
    ) -> Result<Self, String> {
        let by_shard =
            rings.iter().zip(&options.doorbells).map(|(rings, doorbell)| link_to(rings, options.shard as usize, *doorbell));
        let links = Links::new(options.shard, by_shard.collect::<Result<_, _>>()?);
        let own = options.doorbells.get(options.shard as usize).and_then(|doorbell| mailbox_of(*doorbell));
        let mailbox = own.ok_or("this thread has no doorbell")?;
        let timer = Timer::new().map_err(|error| error.to_string())?;
        let [unknown_partition, out_of_range, corrupt, storage, not_leader] = options.read_error_codes[..] else {
            return Err("exactly five read error codes are required".to_owned());
        };
        let code = |code: i32| code as i16;
        let settings = FastPathSettings {
            response_size_max: options.response_size_max as usize,
            read_size_max: options.read_size_max as usize,
            request_size_max: options.request_size_max as usize,
            sessions_max: options.sessions_max as usize,
            sessions_size_max: options.sessions_size_max as usize,
            produce_timeout_min_ms: options.produce_timeout_ms_min as u64,
            forwarded_max: options.forwarded_max.into(),
            read_error_codes: ReadErrorCodes {
                not_leader: code(not_leader),
                unknown_partition: code(unknown_partition),
                out_of_range: code(out_of_range),
                corrupt: code(corrupt),
                storage: code(storage),
            },
        };
        let driver = FastPathDriver {
            net,
            web_sockets: RefCell::default(),
            store: Rc::clone(&store.store),
            clocks: Rc::clone(&store.clocks),
            fast_path: RefCell::new(FastPath::new(links, settings, LatencyHistogram::new(options.bounds.clone()))),
            replication: store.replication.clone(),
            timer,
            fires_at_ms: Cell::new(None),
        };
        Ok(Self { driver: Rc::new(driver), mailbox })
    }
}

#[napi]
impl BindingFastPath {
    /// Installs the topics' policies, replacing earlier ones. Returns an error message if a topic id is invalid.
    #[napi]
    pub fn set_policies(&mut self, policies: Vec<BindingTopicPolicy>) -> Option<String> {
        guarded_failure(|| {
            let mut fast_path = self.driver.fast_path.borrow_mut();
            for policy in policies {
                let id = TopicId::from_hex(&policy.topic).ok_or_else(|| format!("{} is not a valid topic id", policy.topic))?;
                fast_path.env.routing.insert(policy_of(id, policy));
            }
            Ok(())
        })
    }

    #[napi]
    pub fn remove_policy(&mut self, topic: String) {
        guarded(|| {
            if let Some(id) = TopicId::from_hex(&topic) {
                self.driver.fast_path.borrow_mut().env.routing.remove(id);
            }
        });
    }

    /// Sets the rack whose consumers may fetch from this node's followers.
    #[napi]
    pub fn set_served_rack(&mut self, rack: Option<String>) {
        guarded(|| self.driver.fast_path.borrow_mut().env.routing.served_rack = rack);
    }

    /// Sets whether the fast path may append. False while a disk is full or has failed.
    #[napi]
    pub fn set_accepts_writes(&mut self, accepts_writes: bool) {
        guarded(|| self.driver.fast_path.borrow_mut().env.routing.accepts_writes = accepts_writes);
    }

    /// Sets the fields of the pongs that the fast path sends. Only visitors get `pace_ms`.
    #[napi]
    pub fn set_node_status(&mut self, is_isolated: bool, has_unreachable_leader: bool, pace_ms: u32, is_time_unconfirmed: bool) {
        let status = NodeStatus { is_isolated, has_unreachable_leader, pace_ms, is_time_unconfirmed };
        guarded(|| self.driver.fast_path.borrow_mut().messages.pings.status = status);
    }

    /// Keeps this listener's connections off the fast path until they are admitted. Call before the listener's first tick.
    #[napi]
    pub fn require_authentication(&mut self, listener: u32) {
        guarded(|| self.driver.fast_path.borrow_mut().kafka.clients.require_authentication(listener));
    }

    /// From now on, every request of either protocol needs grants. Call before the first connection is accepted.
    #[napi]
    pub fn require_grants(&mut self) {
        guarded(|| self.driver.fast_path.borrow_mut().require_grants());
    }

    /// Lets a connection read or write the topics with these ids.
    #[napi]
    pub fn grant(&mut self, is_web_socket: bool, connection: f64, is_write: bool, topics: Vec<String>) {
        guarded(|| {
            let access = if is_write { Access::Write } else { Access::Read };
            for topic in topics.iter().filter_map(|topic| TopicId::from_hex(topic)) {
                self.driver.fast_path.borrow_mut().grant(protocol_of(is_web_socket), connection as u64, topic, access);
            }
        });
    }

    /// Lets a visitor write records within the rules, and adds the producer ID to those that it may use for the topic.
    #[napi]
    pub fn grant_visitor(
        &mut self,
        is_web_socket: bool,
        connection: f64,
        topic: String,
        rules: BindingVisitorRules,
        producer_id: Option<i64>,
        records_count: i64,
    ) {
        guarded(|| {
            let Some(topic) = TopicId::from_hex(&topic) else { return };
            let (mut fast_path, protocol) = (self.driver.fast_path.borrow_mut(), protocol_of(is_web_socket));
            fast_path.grant_visitor(protocol, connection as u64, topic, rules.into(), producer_id, records_count);
        });
    }

    /// Revokes one connection's grants. The next tick responds to its fetches.
    #[napi]
    pub fn revoke_grants(&mut self, is_web_socket: bool, connection: f64) {
        guarded(|| self.driver.fast_path.borrow_mut().revoke_grants(protocol_of(is_web_socket), connection as u64));
    }

    /// Revokes the grants of all connections. The next tick responds to their fetches.
    #[napi]
    pub fn revoke_all_grants(&mut self) {
        guarded(|| self.driver.fast_path.borrow_mut().revoke_all_grants());
    }

    #[napi]
    pub fn require_allowances(&mut self, is_required: bool) {
        guarded(|| self.driver.fast_path.borrow_mut().require_allowances(is_required));
    }

    /// Sets how many bytes a connection may produce or fetch, and returns what was left of its previous allowance.
    #[napi]
    pub fn replace_allowance(&mut self, is_web_socket: bool, connection: f64, is_write: bool, size: f64) -> f64 {
        guarded(|| {
            let access = if is_write { Access::Write } else { Access::Read };
            let mut fast_path = self.driver.fast_path.borrow_mut();
            fast_path.replace_allowance(protocol_of(is_web_socket), connection as u64, access, size as u64) as f64
        })
    }

    /// Sets whether appends to this shard must take the slow path, because an oversize batch is on its way there outside the
    /// ring.
    #[napi]
    pub fn set_shard_paused(&mut self, shard: u32, is_paused: bool) {
        guarded(|| self.driver.fast_path.borrow_mut().set_shard_paused(shard, is_paused));
    }

    #[napi]
    pub fn admit(&mut self, connection: f64) {
        guarded(|| self.driver.fast_path.borrow_mut().kafka.clients.admit(connection as u64));
    }

    /// Sends the connection's Produce requests to JavaScript until it is admitted again.
    #[napi]
    pub fn force_slow_path(&mut self, connection: f64) {
        guarded(|| self.driver.fast_path.borrow_mut().kafka.clients.force_slow_path(connection as u64));
    }

    #[napi]
    pub fn take_message_rejection(&mut self) -> Option<BindingMessageRejection> {
        guarded(|| {
            let MessageRejection { connection, request_id, requires_sync, outcomes } =
                self.driver.fast_path.borrow_mut().messages.take_rejection()?;
            Some(BindingMessageRejection {
                connection: exact(connection),
                request_id,
                requires_sync,
                outcomes: outcomes.into_iter().map(export_outcome).collect(),
            })
        })
    }

    /// The connection's messages in flight on the fast path: their count, their total size, and 1 if one of them has
    /// `request_id`. `None` if there are none.
    #[napi]
    pub fn messages_in_flight(&mut self, connection: f64, request_id: u32) -> Option<Vec<f64>> {
        guarded(|| {
            let usage = self.driver.fast_path.borrow().messages.in_flight_usage(connection as u64, request_id);
            let InFlightUsage { count, size, has_id } = usage;
            (count > 0).then(|| vec![count as f64, size as f64, f64::from(u8::from(has_id))])
        })
    }

    /// Number of WebSocket messages in flight on the fast path.
    #[napi(getter)]
    pub fn messages_count(&self) -> u32 {
        guarded(|| self.driver.fast_path.borrow().messages.in_flight_count() as u32)
    }

    #[napi]
    pub fn take_rejection(&mut self) -> Option<BindingRejection> {
        guarded(|| self.driver.fast_path.borrow_mut().kafka.produces.take_rejection().map(binding_rejection))
    }

    /// Supplies the complete response frame for a rejected request.
    #[napi]
    pub fn respond_to_rejected(&mut self, connection: f64, request: f64, response: &[u8]) {
        guarded(|| {
            let (connection, request) = (connection as u64, request as u64);
            self.driver.fast_path.borrow_mut().kafka.clients.respond_to_rejected(connection, request, response.to_vec());
            self.driver.run();
        });
    }

    /// If connections are waiting for receive memory, returns the one that holds the most among those whose socket has been
    /// blocked for `stalled_ms`.
    #[napi]
    pub fn stalled(&mut self, stalled_ms: f64) -> Option<f64> {
        guarded(|| {
            self.driver.net.borrow().as_ref().filter(|net| net.waiting_count() > 0)?;
            let since_ms = self.driver.clocks.get().now().monotonic_ms.saturating_sub(stalled_ms as u64);
            self.driver.fast_path.borrow().kafka.clients.stalled(since_ms).map(exact)
        })
    }

    /// Starts no new requests and completes all delayed fetches immediately.
    #[napi]
    pub fn stop(&mut self) {
        guarded(|| {
            self.driver.fast_path.borrow_mut().stop();
            self.driver.run();
        });
    }

    #[napi]
    pub fn counters(&mut self) -> BindingFastPathCounters {
        guarded(|| {
            let mut fast_path = self.driver.fast_path.borrow_mut();
            let counters = fast_path.env.counters;
            let ((forwarded, forwarded_size), (served, served_size)) =
                (fast_path.env.forwarder.totals(), fast_path.forwarded.totals());
            BindingFastPathCounters {
                forwarded: exact(forwarded),
                forwarded_size: exact(forwarded_size),
                served: exact(served),
                served_size: exact(served_size),
                requests: exact(counters.requests),
                thread_messages: exact(fast_path.env.links.messages_count),
                copied_size: exact(counters.copied_size),
                follower_fetched_size: exact(counters.follower_fetched_size),
                messages: exact(counters.messages),
                messages_size: exact(counters.messages_size),
                waiting: fast_path.kafka.clients.waiting_count() as u32,
                sessions: fast_path.kafka.fetches.sessions.count() as u32,
                sessions_size: exact(fast_path.kafka.fetches.sessions.size() as u64),
                times: fast_path.env.times.take(),
            }
        })
    }

    /// Calls back when a deadline of this thread's sockets, store or requests needs JavaScript.
    #[napi]
    pub fn watch(&mut self, env: Env, callback: Function<(), ()>) -> Either<BindingWakeup, String> {
        guarded_result(|| {
            let driver = Rc::downgrade(&self.driver);

            let poll_io = move || driver.upgrade().is_some_and(|driver| driver.on_timer());
            BindingWakeup::start(env, Source::event(self.driver.timer.as_raw_fd())?, callback, Some(Box::new(poll_io)))
        })
    }

    /// Calls back when a result or batch from another thread needs JavaScript.
    #[napi]
    pub fn watch_mailbox(&mut self, env: Env, callback: Function<(), ()>) -> Either<BindingWakeup, String> {
        guarded_result(|| {
            let driver = Rc::downgrade(&self.driver);
            let poll_io = move || driver.upgrade().is_some_and(|driver| driver.on_mailbox());
            BindingWakeup::start(env, Source::Doorbell(Arc::clone(self.mailbox.doorbell())), callback, Some(Box::new(poll_io)))
        })
    }
}

fn protocol_of(is_web_socket: bool) -> Protocol {
    if is_web_socket { Protocol::WebSocket } else { Protocol::Kafka }
}

/// `rings` are the shard's ring for produced batches, and then the ring in which it keeps its newest replicated batches. `own` is
/// this thread's number.
fn link_to(rings: &[SharedMemory], own: usize, doorbell: u32) -> Result<Link, String> {
    let ring = rings.first().ok_or("the shard has no ring")?;
    // SAFETY: JavaScript keeps the memory alive until the network layer and the store are released. All producers are native.
    let ring = unsafe { RingWriter::attach(ring.pointer(), ring.size()) }.map_err(|error| error.to_string())?;
    let mailbox = mailbox_of(doorbell).ok_or("the doorbell no longer exists")?;
    let leases = rings.iter().map(|ring| {
        // SAFETY: the memory stays alive as above, and only this thread uses this lease index.
        let lease = unsafe { LeaseHolder::attach(ring.pointer(), ring.size(), own) }.map_err(|error| error.to_string())?;
        Ok(lease.with_doorbell(Arc::clone(mailbox.doorbell())))
    });
    let leases = leases.collect::<Result<_, String>>()?;
    Ok(Link::new(ring.for_producer(own), mailbox, leases))
}

fn policy_of(id: TopicId, policy: BindingTopicPolicy) -> TopicPolicy {
    let produce = policy.produce.map(|produce| ProducePolicy {
        batch_size_max: produce.batch_size_max as usize,
        partitions_count: produce.partitions_count,
        rules: produce.rules.into(),
        is_log_append_time: produce.is_log_append_time,
        is_replicated: produce.is_replicated,
        is_synced: produce.is_synced,
        compression: produce.compression.map(|id| id as u8),
    });
    let route_of = |[shard, handle, leader_epoch]: &[f64; 3]| {
        let route = PartitionRoute { shard: *shard as u32, handle: *handle as u32, leader_epoch: *leader_epoch as i32 };
        (*handle >= 0.0).then_some(route)
    };
    let routes_of = |numbers: &[f64]| numbers.as_chunks().0.iter().map(route_of).collect();
    TopicPolicy {
        id,
        name: policy.name,
        produce,
        partitions: routes_of(&policy.partitions),
        followed: routes_of(&policy.followed.unwrap_or_default()),
        follower_racks: policy.follower_racks.unwrap_or_default(),
    }
}

fn binding_rejection(Rejection { connection, request, outline, outcomes }: Rejection) -> BindingRejection {
    let outcomes = outcomes.into_iter().map(export_outcome).collect();
    BindingRejection { connection: exact(connection), request: exact(request), outline: outline.into(), outcomes }
}

pub(super) fn export_outcome((outcome, log_start): (Outcome, u64)) -> BindingOutcome {
    let none = BindingOutcome::default();
    match outcome {
        Outcome::Stored(ack) => BindingOutcome { stored: Some(BindingAppended::of(&ack, log_start)), ..none },
        Outcome::Rejected(error) => BindingOutcome { rejection: Some(rejection_words(&error).to_vec()), ..none },
        Outcome::Failed(failure) => BindingOutcome { failure: Some(failure), ..none },
        Outcome::TimedOut => none,
    }
}

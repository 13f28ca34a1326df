//! Copies record batches from leaders to followers. docs/internals/replication.md describes the protocol.
//!
//! Unlike in Kafka, the leader pushes. It sends a batch as soon as the batch has an offset, so that the leader and its followers
//! sync at the same time. With syncs of 2 ms and a round trip of 0.5 ms, `acks=all` then takes 2.5 ms and not 4.5 ms.
//!
//! A *link* is one TCP connection from a follower's shard to a leader's shard. A *session* copies one partition over one link in
//! one leader epoch. It starts with a comparison of the two logs, because after a failover the follower may hold records that the
//! new leader never had.
//!
//! ```text
//!   follower's shard                                   leader's shard
//!     Open: leader epoch, epoch history, log end  ──►  compares the logs (divergence.rs)
//!     truncates and opens again                   ◄──  Truncate
//!     appends in place (inbox.rs)                 ◄──  Batches, as soon as they have offsets
//!     Ack: durable end                            ──►  tells the store, which moves the high watermark
//! ```
//! This module only moves batches and offsets. Roles, the high watermark and the in-sync replicas belong to the store.
//!
//! Runs on the shard's thread. The caller supplies the time and the connected sockets.
//!
//! A *shard* is one thread's share of a node's partitions, and the *store* is its storage engine. The links also carry the
//! batches and fetches that a node *forwards* to a leader for its own clients. The *fast path*, the native code that serves
//! clients, makes and answers those, and `exchange` passes them on.

pub mod divergence;
mod follower;
pub mod frame;
mod inbox;
mod leader;
mod link;
mod outbox;
mod receive_memory;
mod report;
mod settings;

pub use follower::WhenFull;
pub use leader::LinkThrottle;
pub use link::{LinkError, LinkId, Peer};
pub use report::{ForwardedFrames, LinkEvent, Notice, ReplicationCounters};
pub use settings::ReplicationSettings;

use crate::io::IoResult;
use crate::io::socket::{Readiness, SocketId, SocketNumber, Sockets};
use crate::storage::replica::NodeId;
use crate::storage::types::{PartitionId, RequestId};
use crate::storage::{Event, Now, Store};
use follower::Follower;
use leader::Leader;
use link::Link;
use report::Report;

/// Marks the request ids of replication. The fast path uses bit 62, and JavaScript's ids never reach bit 53.
const REQUEST_BIT: u64 = 1 << 61;

/// A registered node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeInfo {
    pub node: NodeId,
    pub broker_epoch: u64,
    pub shards_count: u32,
}

/// Whether this shard is the leader or the follower on a link. The follower dials.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    Leader,
    Follower,
}

/// What the leader and follower sides share during one call of `Replicator::run`.
struct Context<'a, S> {
    store: &'a mut Store,
    sockets: &'a mut S,
    settings: &'a ReplicationSettings,
    report: &'a mut Report,
    now_ms: u64,
    /// The store was given appends, reads or operations that it has not submitted yet.
    has_unsubmitted: bool,
    /// The store was told something that may have produced events for clients.
    has_informed_store: bool,
    /// See `Replicator::run_before_clients`.
    may_defer_offsets: bool,
}

impl<S: Sockets> Context<'_, S> {
    fn close(&mut self, id: LinkId, link: &Link, error: LinkError) {
        self.report.link_events.push((id, LinkEvent::Closed));
        self.sockets.close(link.socket);
        self.report.notify(Notice::LinkClosed { peer: link.peer, error });
    }
}

/// One shard's replication: the links to the followers of the partitions it leads, and to the leaders of the others.
pub struct Replicator<S> {
    sockets: S,
    settings: ReplicationSettings,
    leader: Leader,
    follower: Follower,
    report: Report,
    /// This node's broker epoch, once it is known.
    broker_epoch: Option<u64>,
    last_link: LinkId,
    liveness_due_ms: u64,
    liveness_checks_count: u64,
    /// Scratch space, reused across calls.
    ready: Vec<Readiness>,
}

impl<S: Sockets> Replicator<S> {
    pub fn new(sockets: S, settings: ReplicationSettings) -> Self {
        Self {
            sockets,
            settings,
            leader: Leader::new(),
            follower: Follower::new(&settings),
            report: Report::default(),
            broker_epoch: None,
            last_link: 0,
            liveness_due_ms: 0,
            liveness_checks_count: 0,
            ready: Vec::new(),
        }
    }

    pub fn sockets(&mut self) -> &mut S {
        &mut self.sockets
    }

    fn parts<'a>(&'a mut self, store: &'a mut Store, now: Now) -> (&'a mut Leader, &'a mut Follower, Context<'a, S>) {
        store.set_time(now);
        let Self { sockets, settings, leader, follower, report, .. } = self;
        let now_ms = now.monotonic_ms;
        (
            leader,
            follower,
            Context {
                store,
                sockets,
                settings,
                report,
                now_ms,
                has_unsubmitted: false,
                has_informed_store: false,
                may_defer_offsets: false,
            },
        )
    }

    /// Sets the registered nodes, and closes the links that belong to an earlier run of either end. Call `run` afterwards.
    pub fn set_nodes(&mut self, store: &mut Store, now: Now, own_node: NodeId, nodes: &[NodeInfo]) {
        let epoch_of = |node: NodeId| nodes.iter().find(|info| info.node == node).map(|info| info.broker_epoch);
        let previous_epoch = std::mem::replace(&mut self.broker_epoch, epoch_of(own_node));
        let has_registered_again = previous_epoch.is_some() && previous_epoch != self.broker_epoch;
        // A link is stale only if its peer's broker epoch is lower than the one known here. It may be higher, because a node that
        // has restarted can connect before this node has learned of its new epoch.
        let is_stale = |peer: &Peer| has_registered_again || epoch_of(peer.node).is_some_and(|epoch| epoch > peer.broker_epoch);
        let (leader, follower, mut cx) = self.parts(store, now);
        leader.close_links(&mut cx, is_stale);
        follower.close_links(&mut cx, is_stale);
        follower.set_nodes(&mut cx, nodes);
    }

    /// Stops or resumes taking batches, for a shard whose disk has failed or stalled. Its replicas still follow their leaders'
    /// log starts, and stay out of the in-sync replicas. Call `run` afterwards.
    pub fn set_paused(&mut self, store: &mut Store, now: Now, is_paused: bool) {
        let (_, follower, mut cx) = self.parts(store, now);
        follower.set_paused(&mut cx, is_paused);
    }

    /// Sets what a partition copies while `Store::is_disk_full`. By default it is paused. Call `run` afterwards.
    pub fn set_when_full(&mut self, store: &mut Store, now: Now, id: PartitionId, when_full: WhenFull) {
        let (_, follower, mut cx) = self.parts(store, now);
        follower.set_when_full(&mut cx, id, when_full);
    }

    /// Replaces all throttles. Call `run` afterwards.
    pub fn set_throttles(&mut self, throttles: Vec<LinkThrottle>) {
        self.leader.set_throttles(throttles);
    }

    /// Sets the shard that holds the partition on its leader, if that is not its default shard. Call `run` afterwards.
    pub fn set_leader_shard(&mut self, store: &mut Store, now: Now, id: PartitionId, shard: Option<u32>) {
        let (_, follower, mut cx) = self.parts(store, now);
        follower.set_leader_shard(&mut cx, id, shard);
    }

    /// The nodes and shards that lead partitions of this shard and have no link yet, in ascending order. The caller dials them,
    /// and passes each socket to `add_link`.
    pub fn missing_links(&mut self) -> Vec<(NodeId, u32)> {
        self.report.may_lack_links = false;
        self.follower.missing_links()
    }

    /// Takes over a socket whose handshake is complete, replacing any earlier link to that shard. Returns the number under
    /// which it is watched. Nothing is sent or received until `run`, which must follow.
    ///
    /// # Errors
    /// Fails, and closes the socket, if it cannot be watched.
    pub fn add_link(&mut self, store: &mut Store, now: Now, side: Side, socket: SocketId, peer: Peer) -> IoResult<SocketNumber> {
        self.last_link += 1;
        let id = self.last_link;
        self.sockets.watch(socket, id).inspect_err(|_| self.sockets.close(socket))?;
        let is_replaced = |other: &Peer| (other.node, other.shard) == (peer.node, peer.shard);
        let (leader, follower, mut cx) = self.parts(store, now);
        match side {
            Side::Leader => {
                leader.close_links(&mut cx, is_replaced);
                leader.add_link(&cx, id, socket, peer);
            }
            Side::Follower => {
                follower.close_links(&mut cx, is_replaced);
                follower.add_link(&mut cx, id, socket, peer);
            }
        }
        Ok(id)
    }

    /// Finds out which sockets are ready. Call it when their wake-up descriptor is readable, and then call `run`.
    pub fn poll_sockets(&mut self) {
        self.sockets.poll(&mut self.ready);
        for readiness in self.ready.drain(..) {
            let link = self.leader.link(readiness.number).or_else(|| self.follower.link(readiness.number));
            link.into_iter().for_each(|link| link.on_ready(readiness));
        }
    }

    /// Receives, follows the store's changes and sends. Call it after anything else has used the store. It takes the events
    /// of its own requests out of the store. Returns true if it may have added events for others.
    pub fn run(&mut self, store: &mut Store, now: Now) -> bool {
        self.receive_and_send(store, now, false)
    }

    /// Like `run`, but holds back a new high watermark on links that wait for the result of a forwarded batch, so that both
    /// travel in one packet. If `has_deferred_offsets`, call `run_without_receiving` once the clients have been served.
    pub fn run_before_clients(&mut self, store: &mut Store, now: Now) -> bool {
        self.receive_and_send(store, now, true)
    }

    #[must_use]
    pub fn has_deferred_offsets(&self) -> bool {
        self.report.has_deferred_offsets
    }

    /// The link on which this thread can forward batches to a shard of another node.
    #[must_use]
    pub fn link_for_appends(&self, node: NodeId, shard: u32) -> Option<LinkId> {
        self.follower.link_for_appends(node, shard)
    }

    /// Hands over the forwarded frames that have arrived, and queues the others for the next run.
    pub fn exchange(&mut self, frames: &mut ForwardedFrames) {
        frames.received.append(&mut self.report.link_events);
        for (id, frame) in frames.to_send.drain(..) {
            if let Some(link) = self.follower.link(id) {
                link.appends.push_back(frame);
            } else if let Some(link) = self.leader.link(id) {
                link.respond(frame);
            }
        }
    }

    fn receive_and_send(&mut self, store: &mut Store, now: Now, may_defer_offsets: bool) -> bool {
        let checks_liveness = self.links_count() > 0 && now.monotonic_ms >= self.liveness_due_ms;
        if checks_liveness {
            self.liveness_due_ms = now.monotonic_ms + self.settings.heartbeat_ms;
            self.liveness_checks_count += 1;
            // After a stall of this thread, the sockets may hold heartbeats that it has not seen.
            self.poll_sockets();
        }
        let (checks_count, links_count) = (self.liveness_checks_count, self.links_count());
        let (leader, follower, mut cx) = self.parts(store, now);
        cx.may_defer_offsets = may_defer_offsets;
        // Role changes come first, so that no frame is handled in a session that they have ended.
        follow_store(leader, follower, &mut cx);
        leader.receive(&mut cx);
        follower.receive(&mut cx);
        if checks_liveness {
            let is_ping_due = |id| link::is_ping_due(id, checks_count, links_count);
            leader.check_liveness(&mut cx, is_ping_due);
            follower.check_liveness(&mut cx, is_ping_due);
        }
        send(leader, follower, cx, now)
    }

    /// The part of `run` that follows the store's changes and sends.
    pub fn run_without_receiving(&mut self, store: &mut Store, now: Now) -> bool {
        let (leader, follower, cx) = self.parts(store, now);
        send(leader, follower, cx, now)
    }

    /// The time at which `run` must be called even if nothing happens.
    #[must_use]
    pub fn deadline_ms(&self) -> Option<u64> {
        let liveness = (self.links_count() > 0).then_some(self.liveness_due_ms);
        [liveness, self.leader.deadline_ms(), self.follower.deadline_ms()].into_iter().flatten().min()
    }

    /// Whether a partition has been found without a link since the last call of `missing_links`.
    #[must_use]
    pub fn may_lack_links(&self) -> bool {
        self.report.may_lack_links
    }

    /// Whether the owner should call `take_notices` and `missing_links`.
    #[must_use]
    pub fn needs_owner(&self) -> bool {
        self.report.may_lack_links || !self.report.notices.is_empty()
    }

    pub fn take_notices(&mut self) -> Vec<Notice> {
        std::mem::take(&mut self.report.notices)
    }

    #[must_use]
    pub fn counters(&self) -> ReplicationCounters {
        self.report.counters
    }

    #[must_use]
    pub fn links_count(&self) -> usize {
        self.leader.links_count() + self.follower.links_count()
    }

    /// Bytes allocated for received batches.
    #[must_use]
    pub fn receive_memory_size(&self) -> usize {
        self.follower.memory_size()
    }

    /// Closes every link.
    pub fn close(&mut self, store: &mut Store, now: Now) {
        let (leader, follower, mut cx) = self.parts(store, now);
        leader.close_links(&mut cx, |_| true);
        follower.close_links(&mut cx, |_| true);
    }
}

/// Sends and submits until neither leads to more of the other. Returns true if the store may have new events.
fn send<S: Sockets>(leader: &mut Leader, follower: &mut Follower, mut cx: Context<'_, S>, now: Now) -> bool {
    cx.report.has_deferred_offsets = false;
    loop {
        if std::mem::take(&mut cx.has_unsubmitted) {
            cx.has_informed_store = true;
            cx.store.poll_io(now);
        }
        follow_store(leader, follower, &mut cx);
        leader.send(&mut cx);
        follower.send(&mut cx);
        if !cx.has_unsubmitted {
            return cx.has_informed_store;
        }
    }
}

/// Passes the store's events and changed partitions to the two sides.
fn follow_store<S: Sockets>(leader: &mut Leader, follower: &mut Follower, cx: &mut Context<'_, S>) {
    let mut changed = Vec::new();
    cx.store.take_changed_replicas(&mut changed);
    for partition in changed {
        leader.on_changed(cx, partition);
        follower.on_changed(cx, partition);
    }
    for event in cx.store.take_events_where(is_replication_event) {
        match event {
            Event::Read { request_id, result, .. } => leader.on_read(cx, request_id, result),
            Event::Done { request_id, .. } => follower.on_op_done(cx, request_id),
            Event::OpFailed { request_id, error, .. } => follower.on_failure(cx, request_id, &error),
            Event::Rejected { request_id, error, .. } => follower.on_failure(cx, request_id, &error),
            _ => unreachable!("replication makes no other requests"),
        }
    }
}

/// Whether the event answers a request of the replicator.
#[must_use]
pub fn is_replication_event(event: &Event) -> bool {
    match event {
        Event::Read { request_id, .. }
        | Event::Done { request_id, .. }
        | Event::OpFailed { request_id, .. }
        | Event::Rejected { request_id, .. } => request_id.0 / REQUEST_BIT == 1,
        _ => false,
    }
}

fn request_id(number: u64) -> RequestId {
    RequestId(REQUEST_BIT | number)
}

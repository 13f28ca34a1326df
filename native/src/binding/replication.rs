//! Drives a shard's replication between JavaScript ticks. JavaScript only dials, adopts connections and logs.
//!
//! ```text
//!   link epoll, timer ─────────────────────────────┐
//!   I/O completions, JavaScript tick, fast path ───┴─► Replicator::run ─► fast path ─► JavaScript, if it has work
//! ```
//!
//! A *shard* is one thread's share of the partitions, and its *store* is their storage engine. A *link* is a TCP connection
//! between two shards of different nodes. The follower's JavaScript dials it, and both ends then hand their sockets to `adopt`.
//! The *fast path* is the Rust code that serves routine produce and fetch requests without entering JavaScript. It also uses the
//! links, to forward clients' batches to leaders on other nodes.

use super::clocks::Clocks;
use super::data_directory::partition_id;
use super::event_abi::exact;
use super::fast_path::DriverSlot;
use super::poll::Source;
use super::store::BindingStore;
use super::tls_session::take_detached;
use super::wakeup::BindingWakeup;
use super::{guarded, guarded_result};
use crate::io::socket::tls::TlsSockets;
use crate::io::socket::{Sockets, SocketsChoice};
use crate::io::{IoResult, Timer, open_sockets};
use crate::replication::{
    ForwardedFrames, LinkError, LinkId, LinkThrottle, NodeInfo, Notice, Peer, ReplicationSettings, Replicator, Side, WhenFull,
    is_replication_event,
};
use crate::storage::{Now, Store};
use napi::bindgen_prelude::{Either, Env, Function};
use napi_derive::napi;
use std::cell::{Cell, RefCell};
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};
use std::rc::Rc;
use std::time::Duration;

/// Shared slot through which the store and the fast path reach replication. Empty until a partition has other replicas.
#[derive(Clone, Default)]
pub struct ReplicationSlot(Rc<RefCell<Option<ReplicationDriver>>>);

struct ReplicationDriver {
    replicator: Replicator<TlsSockets>,
    timer: Timer,
    /// When the timer fires, or `None` if it is not armed.
    fires_at_ms: Option<u64>,
}

impl ReplicationSlot {
    /// Call this after using the store, before the fast path has opened or after its sockets have closed.
    pub fn run(&self, store: &mut Store, now: Now) {
        self.run_with(store, now, Replicator::run);
        // Frames for the fast path can be dropped here. Either this thread has not yet allowed other nodes to forward batches to
        // it, or it is about to close its links.
        self.exchange(&mut ForwardedFrames::default());
    }

    /// Starts a run of the fast path. `run_after_clients` must follow.
    pub fn run_before_clients(&self, store: &mut Store, now: Now, frames: &mut ForwardedFrames) {
        self.exchange(frames);
        self.run_with(store, now, Replicator::run_before_clients);
        self.exchange(frames);
    }

    /// Sends the frames that resulted from serving the clients, such as new batches for followers. It does not read the sockets
    /// again, so a busy link cannot keep the caller's loop running. Returns true if the fast path must run again.
    pub fn run_after_clients(&self, store: &mut Store, now: Now, frames: &mut ForwardedFrames) -> bool {
        let must_send = !frames.to_send.is_empty() || self.with(|driver| driver.replicator.has_deferred_offsets()) == Some(true);
        if !must_send && !store.has_changed_replicas() && !store.has_events() {
            return false;
        }
        self.exchange(frames);
        let has_informed_store = self.run_with(store, now, Replicator::run_without_receiving);
        self.exchange(frames);
        has_informed_store || !frames.received.is_empty()
    }

    fn exchange(&self, frames: &mut ForwardedFrames) {
        self.with(|driver| driver.replicator.exchange(frames));
    }

    pub fn link_for_appends(&self, node: i32, shard: u32) -> Option<LinkId> {
        self.with(|driver| driver.replicator.link_for_appends(node, shard))?
    }

    fn run_with(&self, store: &mut Store, now: Now, run: fn(&mut Replicator<TlsSockets>, &mut Store, Now) -> bool) -> bool {
        let Some(driver) = &mut *self.0.borrow_mut() else { return false };
        // The wake-up descriptor does not signal the events of the TLS layer.
        if driver.replicator.sockets().has_pending_events() {
            driver.replicator.poll_sockets();
        }
        let has_informed_store = run(&mut driver.replicator, store, now);
        // Another run follows at once, and arms the timer.
        if driver.replicator.has_deferred_offsets() {
            return has_informed_store;
        }
        // If JavaScript must dial or log (`needs_owner`), the timer fires at once. This function may be running under any
        // wake-up, and only replication's own callbacks reach that JavaScript.
        let is_due = driver.replicator.needs_owner() || driver.replicator.sockets().has_pending_events();
        let due_ms = if is_due { Some(0) } else { driver.replicator.deadline_ms() };
        due_ms.into_iter().for_each(|due_ms| driver.arm_timer(due_ms, now));
        has_informed_store
    }

    /// Takes replication's events out of the store, so that they do not reach JavaScript.
    pub fn take_events(&self, store: &mut Store, now: Now) {
        let events = store.take_events_where(is_replication_event);
        if !events.is_empty() && self.0.borrow().is_some() {
            store.put_back_events(events);
            self.run_with(store, now, Replicator::run_without_receiving);
            self.with(|driver| driver.arm_timer(0, now));
        }
    }

    fn with<T>(&self, call: impl FnOnce(&mut ReplicationDriver) -> T) -> Option<T> {
        self.0.borrow_mut().as_mut().map(call)
    }
}

impl ReplicationDriver {
    /// Arms the timer unless it already fires earlier.
    fn arm_timer(&mut self, due_ms: u64, now: Now) {
        if self.fires_at_ms.is_none_or(|known| due_ms < known) {
            self.fires_at_ms = Some(due_ms);
            self.timer.set(Duration::from_millis(due_ms.saturating_sub(now.monotonic_ms)));
        }
    }
}

#[napi(object, js_name = "ReplicationNode")]
pub struct BindingNode {
    pub node_id: i32,
    pub broker_epoch: f64,
    pub shards_count: u32,
}

#[napi(object, js_name = "PeerShard")]
pub struct BindingPeerShard {
    pub node_id: i32,
    pub shard: u32,
}

#[napi(object, js_name = "ThrottledPartition")]
pub struct BindingThrottledPartition {
    pub topic_id: String,
    pub partition: u32,
}

/// See `LinkThrottle` in ts/model/replication.ts.
#[napi(object, js_name = "LinkThrottle")]
pub struct BindingLinkThrottle {
    pub node_id: i32,
    pub shard: u32,
    pub bytes_per_second: f64,
    pub partitions: Vec<BindingThrottledPartition>,
}

/// Something for the operator's log.
#[napi(object, js_name = "ReplicationNotice")]
pub struct BindingNotice {
    /// A link that `link-ended` reports was closed in the normal course of a restart.
    #[napi(ts_type = "'link-ended' | 'link-failed' | 'link-overdue' | 'truncated' | 'reset' | 'refused' | 'failed'")]
    pub kind: String,
    /// The other node.
    pub node_id: i32,
    /// The topic id as 32 hexadecimal digits. Absent for links, as is the next field.
    pub topic_id: Option<String>,
    pub partition: Option<u32>,
    /// The log end before and after a truncation or reset.
    pub old_end: Option<f64>,
    pub new_end: Option<f64>,
    pub reason: Option<String>,
}

/// Cumulative counters, followed by two gauges.
#[napi(object, js_name = "ReplicationCounters")]
pub struct BindingReplicationCounters {
    pub sent_batches: f64,
    pub sent_size: f64,
    pub throttled_size: f64,
    pub received_batches: f64,
    pub received_size: f64,
    pub file_reads: f64,
    pub truncations: f64,
    pub resets: f64,
    pub failed_sessions: f64,
    pub links: f64,
    pub receive_memory_size: f64,
}

/// Runs on its shard's thread. Close it before the store.
#[napi]
#[derive(Clone)]
pub struct BindingReplication {
    slot: ReplicationSlot,
    store: Rc<RefCell<Option<Store>>>,
    clocks: Rc<Cell<Clocks>>,
    fast_path: DriverSlot,
}

/// Starts replication for the store's partitions, or returns an error message. `receive_size_max` limits the memory of
/// batches that are received from leaders and not yet written to their segments.
#[napi]
pub fn open_replication(store: &BindingStore, receive_size_max: f64, silence_ms: u32) -> Either<BindingReplication, String> {
    guarded_result(|| {
        let sockets = TlsSockets::over(open_sockets(SocketsChoice::Epoll)?.sockets);
        let timer = Timer::new().map_err(|error| error.to_string())?;
        let batch_size_max = store.store.borrow().as_ref().map(Store::batch_size_max).ok_or("the store has been released")?;
        let defaults = ReplicationSettings::new(receive_size_max as usize, batch_size_max);
        let replicator = Replicator::new(sockets, ReplicationSettings { silence_ms: silence_ms.into(), ..defaults });
        *store.replication.0.borrow_mut() = Some(ReplicationDriver { replicator, timer, fires_at_ms: None });
        Ok(BindingReplication {
            slot: store.replication.clone(),
            store: Rc::clone(&store.store),
            clocks: Rc::clone(&store.clocks),
            fast_path: Rc::clone(&store.driver),
        })
    })
}

impl BindingReplication {
    /// Changes the replicator, and has it run from the event loop.
    fn change<T>(&self, call: impl FnOnce(&mut Replicator<TlsSockets>, &mut Store, Now) -> T) -> Option<T> {
        let (now, mut store) = (self.clocks.get().now(), self.store.borrow_mut());
        let store = store.as_mut()?;
        self.slot.with(|driver| {
            driver.arm_timer(0, now);
            call(&mut driver.replicator, store, now)
        })
    }

    /// Handles a wake-up. Returns true if JavaScript has work to do.
    fn on_wake(&self, prepare: impl FnOnce(&mut ReplicationDriver)) -> bool {
        self.slot.with(prepare);
        let fast_path = self.fast_path.borrow().clone();
        let has_js_work = fast_path.is_none_or(|fast_path| fast_path.run());
        has_js_work || self.slot.with(|driver| driver.replicator.needs_owner()) == Some(true)
    }
}

#[napi(string_enum = "kebab-case")]
#[derive(Clone, Copy)]
pub enum BindingWhenFull {
    Pause,
    KeepUp,
    CatchUp,
}

#[napi]
impl BindingReplication {
    /// Sets the registered nodes, including this one, and closes the links of their earlier runs.
    #[napi]
    pub fn set_nodes(&self, node_id: i32, nodes: Vec<BindingNode>) {
        guarded(|| {
            let info_of = |node: &BindingNode| NodeInfo {
                node: node.node_id,
                broker_epoch: node.broker_epoch as u64,
                shards_count: node.shards_count,
            };
            let nodes: Vec<NodeInfo> = nodes.iter().map(info_of).collect();
            self.change(|replicator, store, now| replicator.set_nodes(store, now, node_id, &nodes));
        });
    }

    /// Stops or resumes taking batches from leaders. Paused replicas still follow their leaders' log starts.
    #[napi]
    pub fn set_paused(&self, is_paused: bool) {
        guarded(|| self.change(|replicator, store, now| replicator.set_paused(store, now, is_paused)));
    }

    /// Sets what a partition copies while the store's disk is full.
    #[napi]
    pub fn set_when_full(&self, topic: String, index: u32, when_full: BindingWhenFull) {
        guarded(|| {
            let Ok(id) = partition_id(&topic, index) else { return };
            let when_full = match when_full {
                BindingWhenFull::Pause => WhenFull::Pause,
                BindingWhenFull::KeepUp => WhenFull::KeepUp,
                BindingWhenFull::CatchUp => WhenFull::CatchUp,
            };
            self.change(|replicator, store, now| replicator.set_when_full(store, now, id, when_full));
        });
    }

    /// Replaces all throttles of this shard.
    #[napi]
    pub fn set_throttles(&self, throttles: Vec<BindingLinkThrottle>) {
        guarded(|| {
            let throttle_of = |BindingLinkThrottle { node_id, shard, bytes_per_second, partitions }| LinkThrottle {
                node: node_id,
                shard,
                bytes_per_second: (bytes_per_second as u64).max(1),
                partitions: partitions.iter().filter_map(|name| partition_id(&name.topic_id, name.partition).ok()).collect(),
            };
            self.change(|replicator, _, _| replicator.set_throttles(throttles.into_iter().map(throttle_of).collect()));
        });
    }

    /// Sets the shard that holds a partition on its leader. Without one, it is the partition's default shard.
    #[napi]
    pub fn set_leader_shard(&self, topic: String, index: u32, shard: Option<u32>) {
        guarded(|| {
            let Ok(id) = partition_id(&topic, index) else { return };
            self.change(|replicator, store, now| replicator.set_leader_shard(store, now, id, shard));
        });
    }

    /// The shards that lead partitions of this one and must be dialled.
    #[napi]
    pub fn missing_links(&self) -> Vec<BindingPeerShard> {
        guarded(|| {
            let missing = self.slot.with(|driver| driver.replicator.missing_links()).unwrap_or_default();
            missing.into_iter().map(|(node_id, shard)| BindingPeerShard { node_id, shard }).collect()
        })
    }

    /// Takes over a connection with its detached TLS session, if it has one, and closes both on failure. `is_leader` is true if
    /// the other end dialled. Returns an error message on failure.
    #[napi]
    pub fn adopt(
        &self,
        descriptor: i32,
        tls_session: Option<u32>,
        is_leader: bool,
        peer: BindingPeerShard,
        broker_epoch: f64,
    ) -> Option<String> {
        guarded(|| {
            // SAFETY: the caller owns the open descriptor and does not use it again.
            let descriptor = unsafe { OwnedFd::from_raw_fd(descriptor) };
            let session = match tls_session.map(|id| take_detached(id).into_socket_session()) {
                Some(None) => return Some("the TLS session was handed over with unprocessed bytes".to_owned()),
                session => session.flatten(),
            };
            let side = if is_leader { Side::Leader } else { Side::Follower };
            let peer = Peer { node: peer.node_id, broker_epoch: broker_epoch as u64, shard: peer.shard };
            let adopted = self.change(|replicator, store, now| {
                let socket = replicator.sockets().adopt(descriptor)?;
                let number = replicator.add_link(store, now, side, socket, peer)?;
                if let Some(session) = session {
                    replicator.sockets().start(socket, number, session);
                }
                IoResult::Ok(())
            });
            adopted?.err().map(|error| error.to_string())
        })
    }

    #[napi]
    pub fn take_notices(&self) -> Vec<BindingNotice> {
        guarded(|| self.slot.with(|driver| driver.replicator.take_notices()).into_iter().flatten().map(binding_notice).collect())
    }

    /// Whether a partition has been found without a link since the last call of `missingLinks`.
    #[napi]
    pub fn may_lack_links(&self) -> bool {
        guarded(|| self.slot.with(|driver| driver.replicator.may_lack_links()) == Some(true))
    }

    #[napi]
    pub fn counters(&self) -> Option<BindingReplicationCounters> {
        guarded(|| {
            self.slot.with(|ReplicationDriver { replicator, .. }| {
                let counters = replicator.counters();
                BindingReplicationCounters {
                    sent_batches: exact(counters.sent_batches),
                    sent_size: exact(counters.sent_size),
                    throttled_size: exact(counters.throttled_size),
                    received_batches: exact(counters.received_batches),
                    received_size: exact(counters.received_size),
                    file_reads: exact(counters.file_reads),
                    truncations: exact(counters.truncations),
                    resets: exact(counters.resets),
                    failed_sessions: exact(counters.failed_sessions),
                    links: replicator.links_count() as f64,
                    receive_memory_size: replicator.receive_memory_size() as f64,
                }
            })
        })
    }

    /// Serves the links from the event loop. Calls back when there are notices or missing links, or the thread needs a tick.
    #[napi]
    pub fn watch_links(&self, env: Env, callback: Function<(), ()>) -> Either<BindingWakeup, String> {
        guarded_result(|| {
            let descriptor = self.slot.with(|driver| driver.replicator.sockets().wakeup_fd()).flatten();
            let (source, this) = (Source::epoll(descriptor.ok_or("replication has been closed")?)?, self.clone());
            let handler = move || this.on_wake(|driver| driver.replicator.poll_sockets());
            BindingWakeup::start(env, source, callback, Some(Box::new(handler)))
        })
    }

    /// Like `watchLinks`, for heartbeats and delays.
    #[napi]
    pub fn watch_timer(&self, env: Env, callback: Function<(), ()>) -> Either<BindingWakeup, String> {
        guarded_result(|| {
            let descriptor = self.slot.with(|driver| driver.timer.as_raw_fd());
            let (source, this) = (Source::event(descriptor.ok_or("replication has been closed")?)?, self.clone());
            let handler = move || this.on_wake(|driver| driver.fires_at_ms = None);
            BindingWakeup::start(env, source, callback, Some(Box::new(handler)))
        })
    }

    /// Closes every link. The store keeps the memory of received batches until it has written them.
    #[napi]
    pub fn close(&self) {
        guarded(|| {
            self.change(|replicator, store, now| replicator.close(store, now));
            *self.slot.0.borrow_mut() = None;
        });
    }
}

fn binding_notice(notice: Notice) -> BindingNotice {
    let (kind, node_id, partition, ends, reason) = match notice {
        Notice::LinkClosed { peer, error } => {
            let is_normal = matches!(error, LinkError::Ended | LinkError::Superseded);
            (if is_normal { "link-ended" } else { "link-failed" }, peer.node, None, None, Some(error.to_string()))
        }
        Notice::LinkOverdue { node } => ("link-overdue", node, None, None, None),
        Notice::Truncated { partition, leader, old_end, to } => ("truncated", leader, Some(partition), Some((old_end, to)), None),
        Notice::Reset { partition, leader, old_end, to } => ("reset", leader, Some(partition), Some((old_end, to)), None),
        Notice::Refused { partition, leader, high_watermark, to } => {
            let reason = format!("the leader lacks offsets {to} to {}", high_watermark.0 - 1);
            ("refused", leader, Some(partition), None, Some(reason))
        }
        Notice::Failed { partition, node, reason } => ("failed", node, Some(partition), None, Some(reason)),
    };
    BindingNotice {
        kind: kind.to_owned(),
        node_id,
        topic_id: partition.map(|id| id.topic.to_string()),
        partition: partition.map(|id| id.index),
        old_end: ends.map(|(old_end, _)| exact(old_end.0)),
        new_end: ends.map(|(_, new_end)| exact(new_end.0)),
        reason,
    }
}

//! Forwards a client's batches to the leaders on other nodes, so that a WebSocket client needs a connection to only one node
//! (decision 0172). They travel over this thread's *links*, the TCP connections that replication uses. A *route* says which link
//! leads to a partition's leader in one leader epoch.
//!
//! ```text
//!   WebSocket frame ──┐                  Append ──►
//!                     ├─► Forwarder ─►  link to the leader's shard  ─► forwarded.rs on that node
//!   TypeScript ───────┘                  ◄── Appended
//! ```
//! TypeScript dials the link, and forwards the first batch of a partition and leader epoch itself. That installs the route, which
//! later frames then take without TypeScript.
//!
//! Invariants:
//!
//! 1. Native code and TypeScript use the same link, so a client's batches for a partition stay in order whichever forwards them.
//! 2. Nothing is sent twice, and every batch gets one result. If the leader never responds, the result is `LeaderChanged`, which
//!    means that the batch may or may not have been stored.
//! 3. The batches without a response fit in the *window*, a limit that the leader has stated, so it never has to stop reading.
//! 4. When a link closes, its routes end. Nothing is sent on the next link until TypeScript has failed what it had queued.

use super::mailbox::AppendResult;
use super::pending_ops::is_fast_path;
use super::rejection::Outcome;
use crate::replication::frame::{Append, Appended, Frame};
use crate::replication::{ForwardedFrames, LinkId};
use crate::storage::AppendError;
use crate::storage::log::partition::Ack;
use crate::storage::types::{Acks, Durability, PartitionId, RequestId};
use rustc_hash::{FxHashMap, FxHashSet};
use std::collections::BTreeMap;

/// What one link may have in flight. A single batch may exceed the size.
#[derive(Clone, Copy, Debug)]
pub struct InFlightLimits {
    pub count_max: usize,
    pub size_max: usize,
}

impl InFlightLimits {
    pub(super) fn holds(&self, count: usize, size: usize) -> bool {
        count == 1 || (count <= self.count_max && size <= self.size_max)
    }
}

/// A partition that another node leads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct RemoteRoute {
    pub link: LinkId,
    pub partition: PartitionId,
    pub leader_epoch: i32,
}

/// What TypeScript must learn about a link.
#[derive(Debug)]
pub enum ForwarderEvent {
    /// The result of a batch that TypeScript has forwarded.
    Result(AppendResult),
    /// The window, which was full, may have space.
    Space,
    Closed {
        had_batches: bool,
    },
}

struct SentBatch {
    /// `None` once the batch has a result. It still occupies the window until the leader responds.
    request_id: Option<u64>,
    route: RemoteRoute,
    size: usize,
}

struct RemoteLeader {
    window: InFlightLimits,
    batch_size_max: usize,
    in_flight: BTreeMap<u64, SentBatch>,
    in_flight_size: usize,
    /// TypeScript has batches that wait for the window, and they go first.
    has_waiter: bool,
}

impl RemoteLeader {
    fn has_space(&self, count: usize, size: usize) -> bool {
        self.window.holds(self.in_flight.len() + count, self.in_flight_size + size)
    }
}

#[derive(Default)]
pub struct Forwarder {
    leaders: FxHashMap<LinkId, RemoteLeader>,
    routes: FxHashMap<PartitionId, RemoteRoute>,
    /// The results of the fast path's batches.
    results: Vec<AppendResult>,
    js_events: Vec<(LinkId, ForwarderEvent)>,
    /// The number of batches sent, which is also the last one's id, and their bytes.
    sent_count: u64,
    sent_size: u64,
}

impl Forwarder {
    /// Allows batches on a link, or changes its window.
    pub fn open(&mut self, link: LinkId, window: InFlightLimits, batch_size_max: usize) {
        let leader = RemoteLeader { window, batch_size_max, in_flight: BTreeMap::new(), in_flight_size: 0, has_waiter: false };
        self.leaders.entry(link).or_insert(leader).window = window;
    }

    /// Sends a batch for TypeScript. If this returns false, a `Space` or `Closed` event will follow.
    pub fn send_for_js(&mut self, frames: &mut ForwardedFrames, link: LinkId, request_id: u64, append: Append) -> bool {
        let Some(leader) = self.leaders.get_mut(&link) else { return false };
        if !leader.has_space(1, size_in_window(&append)) {
            leader.has_waiter = true;
            return false;
        }
        let Append { partition, leader_epoch, .. } = append;
        self.routes.insert(partition, RemoteRoute { link, partition, leader_epoch });
        self.send(frames, link, request_id, append);
        true
    }

    pub(super) fn route(&self, partition: PartitionId) -> Option<RemoteRoute> {
        self.routes.get(&partition).copied()
    }

    /// Whether the fast path may send a batch of `batch_size` bytes, as the last of so many with this total size.
    pub(super) fn has_space(&self, link: LinkId, batch_size: usize, count: usize, total_size: usize) -> bool {
        let leader = &self.leaders[&link];
        !leader.has_waiter && batch_size <= leader.batch_size_max && leader.has_space(count, total_size)
    }

    pub(super) fn send(&mut self, frames: &mut ForwardedFrames, link: LinkId, request_id: u64, append: Append) {
        let (leader, size) = (self.leaders.get_mut(&link).expect("a route ends with its link"), size_in_window(&append));
        assert!(leader.has_space(1, size), "a batch is sent only within the window");
        self.sent_count += 1;
        self.sent_size += size as u64;
        let route = RemoteRoute { link, partition: append.partition, leader_epoch: append.leader_epoch };
        leader.in_flight.insert(self.sent_count, SentBatch { request_id: Some(request_id), route, size });
        leader.in_flight_size += size;
        frames.to_send.push((link, Frame::Append { id: self.sent_count, append }));
    }

    /// Ends routes whose partitions have another leader or leader epoch. Their batches in flight may still get a response.
    pub fn remove_routes(&mut self, routes: &FxHashSet<RemoteRoute>) {
        for route in routes {
            if self.routes.get(&route.partition) == Some(route) {
                self.routes.remove(&route.partition);
            }
        }
    }

    /// Stops waiting for a former leader to respond to the batches that took these routes.
    pub fn abandon(&mut self, link: LinkId, routes: &FxHashSet<RemoteRoute>) {
        let Some(leader) = self.leaders.get_mut(&link) else { return };
        let batches = leader.in_flight.values_mut().filter(|sent| routes.contains(&sent.route));
        let request_ids: Vec<u64> = batches.filter_map(|sent| sent.request_id.take()).collect();
        request_ids.into_iter().for_each(|request_id| self.complete(link, unknown_result(request_id)));
    }

    pub(super) fn on_appended(&mut self, link: LinkId, id: u64, result: Result<Appended, String>) {
        let Some(leader) = self.leaders.get_mut(&link) else { return };
        let Some(sent) = leader.in_flight.remove(&id) else { return };
        leader.in_flight_size -= sent.size;
        if leader.has_waiter && !matches!(self.js_events.last(), Some((last, ForwarderEvent::Space)) if *last == link) {
            self.js_events.push((link, ForwarderEvent::Space));
        }
        if let Some(request_id) = sent.request_id {
            self.complete(link, result_of(request_id, result));
        }
    }

    pub(super) fn on_closed(&mut self, link: LinkId) {
        let Some(RemoteLeader { in_flight, .. }) = self.leaders.remove(&link) else { return };
        self.routes.retain(|_, route| route.link != link);
        for request_id in in_flight.values().filter_map(|sent| sent.request_id) {
            self.complete(link, unknown_result(request_id));
        }
        self.js_events.push((link, ForwarderEvent::Closed { had_batches: !in_flight.is_empty() }));
    }

    fn complete(&mut self, link: LinkId, result: AppendResult) {
        if is_fast_path(result.request_id) {
            self.results.push(result);
        } else {
            self.js_events.push((link, ForwarderEvent::Result(result)));
        }
    }

    pub(super) fn take_results(&mut self) -> impl Iterator<Item = AppendResult> + '_ {
        self.results.drain(..)
    }

    #[must_use]
    pub fn js_events_count(&self) -> usize {
        self.js_events.len()
    }

    pub fn take_js_events(&mut self) -> Vec<(LinkId, ForwarderEvent)> {
        // TypeScript now retries its waiting batches, before the fast path can use the space.
        for (link, _) in self.js_events.iter().filter(|(_, event)| matches!(event, ForwarderEvent::Space)) {
            self.leaders.entry(*link).and_modify(|leader| leader.has_waiter = false);
        }
        std::mem::take(&mut self.js_events)
    }

    /// The number of batches sent so far, and their bytes.
    #[must_use]
    pub fn totals(&self) -> (u64, u64) {
        (self.sent_count, self.sent_size)
    }
}

pub(super) fn size_in_window(append: &Append) -> usize {
    append.context.len() + append.batch.len()
}

fn unknown_result(request_id: u64) -> AppendResult {
    AppendResult { request_id, outcome: Outcome::Rejected(AppendError::LeaderChanged), log_start: 0 }
}

fn result_of(request_id: u64, result: Result<Appended, String>) -> AppendResult {
    match result {
        Ok(Appended { base, next, log_start, timestamp, leader_epoch, is_buffered, is_duplicate }) => {
            let durability = if is_buffered { Durability::Buffered } else { Durability::Fsync };
            let ack = Ack {
                request_id: RequestId(request_id),
                base,
                next,
                crc: 0,
                timestamp,
                durability,
                acks: Acks::All,
                leader_epoch,
                is_duplicate,
            };
            AppendResult { request_id, outcome: Outcome::Stored(ack), log_start: log_start.0 }
        }
        Err(failure) => AppendResult { request_id, outcome: Outcome::Failed(failure), log_start: 0 },
    }
}

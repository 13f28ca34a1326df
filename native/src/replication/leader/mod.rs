//! The leader's side of replication for one *shard*, one thread's share of the node's partitions.
//!
//! A follower connects with a *link*, a TCP connection, and sends `Open` to start a *session*, which copies one partition in one
//! leader epoch. This file accepts sessions, and passes each follower's progress to the *store*, the storage engine, which
//! advances the high watermark. An `Open` may arrive before this node has learned that it leads, and then waits.
//!
//! ```text
//!   Open ─► waiting ──this node leads in that epoch──┬─► streaming (sender.rs) ─► closed by either end, or with the link
//!                                                    └─► Truncate
//! ```

mod sender;
mod stream;
mod throttle;

pub use throttle::LinkThrottle;

use super::divergence::{Continuation, LeaderLog, continuation};
use super::frame::{CONTEXT_SIZE_MAX, Frame, Open, SessionId};
use super::link::{Link, LinkError, LinkId, Peer, RECEIVES_MAX};
use super::receive_memory::ReceiveMemory;
use super::{Context, LinkEvent};
use crate::io::socket::{SocketId, Sockets};
use crate::storage::replica::Role;
use crate::storage::types::{Offset, PartitionId, RequestId};
use crate::storage::{ReadBytes, ReadError};
use rustc_hash::FxHashMap;
use sender::Sender;
use std::collections::BTreeMap;
use stream::{Start, Stream};

/// The size of one chunk of the memory into which the links receive. A leader keeps no frame there after handling it, so one
/// chunk usually serves all links. Each link holds at most one incomplete frame, and only an `Append`, a client's batch that
/// another node forwards, can be large.
const RECEIVE_SIZE: usize = 128 << 10;
/// Limit on the memory of one link's waiting sessions.
const WAITING_SIZE_MAX: usize = 32 << 20;

/// A link to one follower's shard.
struct FollowerLink {
    link: Link,
    /// The partition of every session, whether waiting or streaming.
    partitions: BTreeMap<SessionId, PartitionId>,
    /// Sessions that arrived before this node had the partition or its role.
    waiting: FxHashMap<SessionId, Open>,
    waiting_size: usize,
    last_session: Option<SessionId>,
    sender: Sender,
}

pub struct Leader {
    links: BTreeMap<LinkId, FollowerLink>,
    /// Each partition's sessions, at most one per follower node.
    sessions: FxHashMap<PartitionId, Vec<(LinkId, SessionId)>>,
    memory: ReceiveMemory,
    /// Kept for links that are opened later.
    throttles: Vec<LinkThrottle>,
}

impl Leader {
    pub fn new() -> Self {
        let memory = ReceiveMemory::new(RECEIVE_SIZE, usize::MAX);
        Self { links: BTreeMap::new(), sessions: FxHashMap::default(), memory, throttles: Vec::new() }
    }

    pub fn set_throttles(&mut self, throttles: Vec<LinkThrottle>) {
        self.links.values_mut().for_each(|follower| follower.sender.set_throttle(throttle_for(&throttles, follower.link.peer)));
        self.throttles = throttles;
    }

    pub fn links_count(&self) -> usize {
        self.links.len()
    }

    pub fn link(&mut self, id: LinkId) -> Option<&mut Link> {
        self.links.get_mut(&id).map(|follower| &mut follower.link)
    }

    pub fn add_link<S>(&mut self, cx: &Context<'_, S>, id: LinkId, socket: SocketId, peer: Peer) {
        let link = Link::new(socket, peer, cx.settings.frame_size_max() + CONTEXT_SIZE_MAX, cx.settings);
        let (partitions, waiting) = Default::default();
        let mut sender = Sender::new(id);
        sender.set_throttle(throttle_for(&self.throttles, peer));
        self.links.insert(id, FollowerLink { link, partitions, waiting, waiting_size: 0, last_session: None, sender });
    }

    pub fn close_links<S: Sockets>(&mut self, cx: &mut Context<'_, S>, is_closed: impl Fn(&Peer) -> bool) {
        self.for_each_link(cx, |leader, _, id| match is_closed(&leader.links[&id].link.peer) {
            true => Err(LinkError::Superseded),
            false => Ok(()),
        });
    }

    /// Does some work on every link, and closes those on which it fails.
    fn for_each_link<S: Sockets>(
        &mut self,
        cx: &mut Context<'_, S>,
        mut work: impl FnMut(&mut Self, &mut Context<'_, S>, LinkId) -> Result<(), LinkError>,
    ) {
        let mut from = 0;
        while let Some(id) = self.links.range(from..).next().map(|(id, _)| *id) {
            from = id + 1;
            let Err(error) = work(self, cx, id) else { continue };
            while let Some(session) = self.links[&id].partitions.keys().next().copied() {
                self.end_session(cx, id, session);
            }
            cx.close(id, &self.links.remove(&id).expect("the link was just found").link, error);
        }
    }

    fn follower(&mut self, id: LinkId) -> &mut FollowerLink {
        self.links.get_mut(&id).expect("a link outlives its sessions")
    }

    pub fn receive<S: Sockets>(&mut self, cx: &mut Context<'_, S>) {
        self.for_each_link(cx, |leader, cx, id| {
            for _ in 0..RECEIVES_MAX {
                let link = &mut leader.links.get_mut(&id).expect("the link is open").link;
                let Some(mut frames) = link.receive(cx.sockets, &mut leader.memory)? else { break };
                while let Some((frame, _)) = frames.next_frame()? {
                    leader.on_frame(cx, id, frame)?;
                }
            }
            Ok(())
        });
    }

    fn on_frame<S>(&mut self, cx: &mut Context<'_, S>, id: LinkId, frame: Frame) -> Result<(), LinkError> {
        match frame {
            Frame::Open(open) => return self.on_open(cx, id, open),
            Frame::Ack { session, durable_end, log_start, has_consumers } => {
                self.follower(id).sender.set_has_consumers(session, has_consumers);
                return self.follower(id).on_ack(cx, session, durable_end, log_start);
            }
            Frame::Credit { limit } => self.follower(id).sender.grant(limit),
            Frame::Close { session } => self.end_session(cx, id, session),
            Frame::Heartbeat => self.follower(id).link.on_heartbeat(),
            Frame::Ping => {}
            Frame::Append { id: append_id, append } => {
                self.follower(id).link.unanswered_count += 1;
                cx.report.link_events.push((id, LinkEvent::Append { id: append_id, append }));
            }
            Frame::Fetch { id: feed, fetch } => cx.report.link_events.push((id, LinkEvent::Fetch { id: feed, fetch })),
            Frame::Appended { .. } | Frame::Fetched { .. } | Frame::Truncate { .. } | Frame::Batches { .. } => {
                return Err(LinkError::Protocol("sent a leader's frame as a follower"));
            }
        }
        Ok(())
    }

    fn on_open<S>(&mut self, cx: &mut Context<'_, S>, id: LinkId, open: Open) -> Result<(), LinkError> {
        let (session, partition, node) = (open.session, open.partition, self.follower(id).link.peer.node);
        let is_same_node = |(other, _): &&(LinkId, SessionId)| self.links[other].link.peer.node == node;
        if let Some((other, earlier)) = self.sessions.get(&partition).and_then(|all| all.iter().find(is_same_node)).copied() {
            self.close_session(cx, other, earlier);
        }
        let follower = self.follower(id);
        if follower.last_session.replace(session).is_some_and(|last| last >= session) {
            return Err(LinkError::Protocol("opened sessions whose ids do not ascend"));
        }
        follower.waiting_size += waiting_size_of(&open);
        if follower.waiting_size > WAITING_SIZE_MAX {
            return Err(LinkError::Protocol("asked for too many partitions that this node does not lead"));
        }
        let previous = follower.partitions.insert(session, partition);
        assert!(previous.is_none(), "a repeated session id must have been rejected earlier");
        follower.waiting.insert(session, open);
        self.sessions.entry(partition).or_default().push((id, session));
        self.advance(cx, id, session);
        Ok(())
    }

    /// Handles a change of the partition's role or offsets.
    pub fn on_changed<S>(&mut self, cx: &mut Context<'_, S>, partition: u32) {
        // The sessions of a deleted partition remain until their followers close them.
        let Some(id) = cx.store.partition(partition).map(|state| state.id()) else { return };
        // Backwards, because a session that ends is removed from the list.
        for index in (0..self.sessions.get(&id).map_or(0, Vec::len)).rev() {
            let (link, session) = self.sessions[&id][index];
            self.advance(cx, link, session);
        }
    }

    fn advance<S>(&mut self, cx: &mut Context<'_, S>, id: LinkId, session: SessionId) {
        let follower = self.follower(id);
        if let Some(to) = follower.start_if_leading(cx, session) {
            follower.link.outbox.push(&Frame::Truncate { session, to });
            self.end_session(cx, id, session);
        } else if !follower.sender.schedule(cx, session) {
            self.close_session(cx, id, session);
        }
    }

    /// Ends a session and tells the follower, which opens another if its role is unchanged.
    fn close_session<S>(&mut self, cx: &mut Context<'_, S>, id: LinkId, session: SessionId) {
        self.follower(id).link.outbox.push(&Frame::Close { session });
        self.end_session(cx, id, session);
    }

    fn end_session<S>(&mut self, cx: &mut Context<'_, S>, id: LinkId, session: SessionId) {
        let follower = self.follower(id);
        let Some(partition) = follower.partitions.remove(&session) else { return };
        follower.take_waiting(session);
        if let Some(stream) = follower.sender.remove(session) {
            cx.store.on_follower_lost(stream.partition, follower.link.peer.node);
            cx.has_informed_store = true;
        }
        let sessions = self.sessions.get_mut(&partition).expect("every session is listed under its partition");
        sessions.retain(|other| *other != (id, session));
        if sessions.is_empty() {
            self.sessions.remove(&partition);
        }
    }

    pub fn on_read<S>(&mut self, cx: &mut Context<'_, S>, request_id: RequestId, result: Result<ReadBytes, ReadError>) {
        let id = sender::link_of(request_id);
        let Some(FollowerLink { link, sender, .. }) = self.links.get_mut(&id) else { return };
        if let Some(failed) = sender.on_read(cx, link.peer, request_id, result) {
            self.close_session(cx, id, failed);
        }
    }

    pub fn send<S: Sockets>(&mut self, cx: &mut Context<'_, S>) {
        self.for_each_link(cx, |leader, cx, id| {
            loop {
                let FollowerLink { link, sender, .. } = leader.follower(id);
                let ended = sender.send(cx, link)?;
                if ended.is_empty() {
                    return Ok(());
                }
                ended.into_iter().for_each(|session| leader.close_session(cx, id, session));
            }
        });
    }

    pub fn check_liveness<S: Sockets>(&mut self, cx: &mut Context<'_, S>, is_ping_due: impl Fn(LinkId) -> bool) {
        self.for_each_link(cx, |leader, cx, id| leader.follower(id).link.check_liveness(cx, is_ping_due(id)));
    }

    pub fn deadline_ms(&self) -> Option<u64> {
        let deadline_ms = |FollowerLink { link, sender, .. }: &FollowerLink| match link.can_receive(&self.memory) {
            true => Some(0),
            false => sender.deadline_ms(link),
        };
        self.links.values().filter_map(deadline_ms).min()
    }
}

impl FollowerLink {
    /// Starts a waiting session if this node now leads in its epoch. Returns an offset if the follower must truncate instead.
    fn start_if_leading<S>(&mut self, cx: &mut Context<'_, S>, session: SessionId) -> Option<Offset> {
        let open = self.waiting.get(&session)?;
        let handle = cx.store.handle(&open.partition)?;
        let (state, status) = (cx.store.partition(handle)?, cx.store.replica_status(handle)?);
        let is_leading = status.role == Role::Leader && status.leader_epoch == open.leader_epoch;
        if !is_leading || !state.replica().followers().any(|(follower, _)| follower == self.link.peer.node) {
            return None;
        }
        let (log_start, log_end) = (status.offsets.log_start, status.offsets.log_end);
        // A follower whose log ends below `purged_below` may have missed tombstones that compaction has removed here, and must
        // copy the log again. That is never so for one that can be elected, because it has every committed record. Any gap in the
        // offsets beyond its end came with batches imported from another log (durability.md rule 48).
        let is_electable = state.replica().is_electable(self.link.peer.node);
        let purged_below = if is_electable { Offset(0) } else { state.compaction().progress.purged_below };
        let has_counted_follower = state.replica().has_counted(self.link.peer.node, open.log_end);
        let log = LeaderLog { epochs: state.epochs(), log_start, log_end, purged_below, has_counted_follower };
        let stream = match continuation(&log, open) {
            Continuation::Truncate(to) => return Some(to),
            Continuation::Reset(start) => Stream::new(handle, open, start, Start::Reset),
            Continuation::Rebuild(start) => Stream::new(handle, open, start, Start::Rebuild),
            Continuation::Stream => {
                let stream = Stream::new(handle, open, open.log_end, Start::Continue);
                stream.report(cx.store, self.link.peer, open.log_end, open.log_start);
                cx.has_informed_store = true;
                stream
            }
        };
        self.take_waiting(session);
        self.sender.add(session, stream);
        None
    }

    fn take_waiting(&mut self, session: SessionId) {
        self.waiting_size -= self.waiting.remove(&session).map_or(0, |open| waiting_size_of(&open));
        assert_eq!(self.waiting.is_empty(), self.waiting_size == 0, "the waiting size must match the waiting sessions");
    }

    fn on_ack<S>(
        &mut self,
        cx: &mut Context<'_, S>,
        session: SessionId,
        durable_end: Offset,
        log_start: Offset,
    ) -> Result<(), LinkError> {
        let Some(stream) = self.sender.stream(session) else { return Ok(()) };
        if !stream.has_started() || durable_end > stream.next {
            return Err(LinkError::Protocol("acknowledged records that it was not sent"));
        }
        stream.report(cx.store, self.link.peer, durable_end, log_start);
        cx.has_informed_store = true;
        Ok(())
    }
}

fn throttle_for(throttles: &[LinkThrottle], peer: Peer) -> Option<LinkThrottle> {
    throttles.iter().find(|throttle| (throttle.node, throttle.shard) == (peer.node, peer.shard)).cloned()
}

/// Includes an estimate for the session's entries in the maps.
fn waiting_size_of(open: &Open) -> usize {
    2 * size_of::<Open>() + size_of_val(open.epochs.entries())
}

//! The follower's side of replication for one *shard*, one thread's share of the node's partitions. It copies every partition
//! that another node leads into this shard's *store*, the storage engine, which knows each partition by a number, its *handle*.
//!
//! A *link* is a TCP connection to a leader's shard. A *session* copies one partition over a link in one leader epoch
//! (`session.rs` has its states). The follower sends `Open` with its log end and epoch history. The leader then either tells it
//! to truncate, or pushes batches, which the follower acknowledges once they are durable. A session is never changed: after a
//! truncation, a failure, a new leader or new *terms* (such as being paused), the follower opens another one. It does so only
//! when the log is *settled*: nothing is being appended or truncated.
//!
//! *Credit* bounds the memory: the follower tells each leader the total of batch bytes that it may send on the link. With a
//! window of 8 MiB, once 20 MiB have become durable or were dropped, the leader may send up to 28 MiB. The limit is sent again
//! when it has grown by more than a quarter of the window.

mod session;

use super::frame::{BatchesHeader, FollowerTerms, Frame, Open, SessionId};
use super::link::{Link, LinkError, LinkId, Peer, RECEIVES_MAX};
use super::receive_memory::ReceiveMemory;
use super::{Context, LinkEvent, NodeInfo, Notice, REQUEST_BIT, ReplicationSettings, request_id};
use crate::io::AlignedBuffer;
use crate::io::socket::{SocketId, Sockets};
use crate::protocol::records::batch::{BatchHeader, split_batches};
use crate::storage::replica::{NodeId, Role};
use crate::storage::types::{BatchOffsets, Durability, Offset, PartitionId, RequestId};
use crate::storage::{PartitionOp, Store, StoreError, shard_of};
use rustc_hash::FxHashMap;
use session::{Followed, Session, State};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::ops::Range;
use std::rc::Rc;

/// A failed truncation is retried after this many times the delay of a failed append. Each attempt may first save a copy of the
/// records that it drops, which can fill the disk for a moment.
const TRUNCATION_DELAY_FACTOR: u64 = 20;

/// A link to one leader's shard.
struct LeaderLink {
    link: Link,
    /// Batch bytes received on this link that have become durable or were dropped.
    settled_size: u64,
    /// The credit limit that the leader was last sent.
    credit_limit: u64,
}

/// What a follower copies of a partition while its disk is full: nothing (`Pause`), only new batches (`KeepUp`), or everything
/// (`CatchUp`). See `WhenFull` in ts/model/replication.ts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WhenFull {
    Pause,
    /// The follower keeps copying, unless it lacks more committed batches than fit in one frame.
    KeepUp,
    CatchUp,
}

pub struct Follower {
    links: BTreeMap<LinkId, LeaderLink>,
    shards_counts: BTreeMap<NodeId, u32>,
    /// The leader's shard, for the partitions that it has moved from their default shard.
    leader_shards: FxHashMap<PartitionId, u32>,
    /// By partition handle.
    partitions: FxHashMap<u32, Followed>,
    /// The partition of each session that is open or has a truncation running.
    sessions: FxHashMap<SessionId, u32>,
    last_session: SessionId,
    /// The last leader epoch in which each log led or was compared with the leader's. This is kept here because an empty log has
    /// no epoch history that would tell it.
    compared_epochs: FxHashMap<u32, i32>,
    /// The partitions in the states `Unsettled` and `Delayed`, the latter by due time.
    unsettled: BTreeSet<u32>,
    delayed: BTreeSet<(u64, u32)>,
    memory: ReceiveMemory,
    /// The link that has received last.
    last_receiver: LinkId,
    is_paused: bool,
    /// Whether the store's disk was full when the sessions were last reviewed for pauses.
    is_disk_full: bool,
    /// The partitions that are not simply paused on a full disk.
    when_full: FxHashMap<PartitionId, WhenFull>,
}

impl Follower {
    pub fn new(settings: &ReplicationSettings) -> Self {
        Self {
            links: BTreeMap::new(),
            shards_counts: BTreeMap::new(),
            leader_shards: FxHashMap::default(),
            partitions: FxHashMap::default(),
            sessions: FxHashMap::default(),
            last_session: SessionId(0),
            compared_epochs: FxHashMap::default(),
            unsettled: BTreeSet::new(),
            delayed: BTreeSet::new(),
            memory: ReceiveMemory::new(settings.chunk_size, settings.receive_size_max),
            last_receiver: 0,
            is_paused: false,
            is_disk_full: false,
            when_full: FxHashMap::default(),
        }
    }

    pub fn links_count(&self) -> usize {
        self.links.len()
    }

    pub fn memory_size(&self) -> usize {
        self.memory.size()
    }

    pub fn link(&mut self, id: LinkId) -> Option<&mut Link> {
        self.links.get_mut(&id).map(|leader| &mut leader.link)
    }

    pub fn link_for_appends(&self, node: NodeId, shard: u32) -> Option<LinkId> {
        let is_wanted = |peer: Peer| (peer.node, peer.shard) == (node, shard);
        self.links.iter().find(|(_, leader)| is_wanted(leader.link.peer)).map(|(id, _)| *id)
    }

    pub fn set_nodes<S>(&mut self, cx: &mut Context<'_, S>, nodes: &[NodeInfo]) {
        self.shards_counts = nodes.iter().map(|info| (info.node, info.shards_count)).collect();
        self.open_where(cx, |state| matches!(state, State::Unlinked));
    }

    pub fn set_paused<S>(&mut self, cx: &mut Context<'_, S>, is_paused: bool) {
        (self.is_paused, self.memory.is_discarding) = (is_paused, is_paused);
        self.review_pauses(cx);
    }

    pub fn set_when_full<S>(&mut self, cx: &mut Context<'_, S>, id: PartitionId, when_full: WhenFull) {
        match when_full {
            WhenFull::Pause => self.when_full.remove(&id),
            _ => self.when_full.insert(id, when_full),
        };
        if let Some(partition) = cx.store.handle(&id) {
            self.on_changed(cx, partition);
        }
    }

    fn must_pause(&self, followed: &Followed) -> bool {
        let is_exempt = || match self.when_full.get(&followed.id) {
            None | Some(WhenFull::Pause) => false,
            Some(WhenFull::KeepUp) => !followed.is_far_behind,
            Some(WhenFull::CatchUp) => true,
        };
        self.is_paused || (self.is_disk_full && !is_exempt())
    }

    /// Opens new sessions for the partitions that must pause or may resume.
    fn review_pauses<S>(&mut self, cx: &mut Context<'_, S>) {
        let is_outdated = |followed: &Followed| match &followed.state {
            State::Open(session) => session.terms.is_paused != self.must_pause(followed),
            _ => false,
        };
        let outdated = self.partitions.iter().filter(|(_, followed)| is_outdated(followed));
        let partitions: BTreeSet<u32> = outdated.map(|(partition, _)| *partition).collect();
        partitions.into_iter().for_each(|partition| self.open(cx, partition));
    }

    pub fn set_leader_shard<S>(&mut self, cx: &mut Context<'_, S>, id: PartitionId, shard: Option<u32>) {
        let before = match shard {
            Some(shard) => self.leader_shards.insert(id, shard),
            None => self.leader_shards.remove(&id),
        };
        // Only these two states must be moved to the new shard's link. A partition in any other state calls `open` later anyway.
        let state_of = |handle: &u32| self.partitions.get(handle).map(|followed| &followed.state);
        let has_chosen_link = |handle: &u32| matches!(state_of(handle), Some(State::Open(_) | State::Unlinked));
        if let Some(handle) = cx.store.handle(&id).filter(|handle| before != shard && has_chosen_link(handle)) {
            self.open(cx, handle);
        }
    }

    /// The node and shard that lead the partition. `None` if it has no leader.
    fn leader_shard(&self, followed: &Followed) -> Option<(NodeId, u32)> {
        let default = shard_of(&followed.id, *self.shards_counts.get(&followed.leader)?);
        Some((followed.leader, self.leader_shards.get(&followed.id).copied().unwrap_or(default)))
    }

    pub fn missing_links(&self) -> Vec<(NodeId, u32)> {
        let unlinked = self.partitions.values().filter(|followed| matches!(followed.state, State::Unlinked));
        let missing: BTreeSet<_> = unlinked.filter_map(|followed| self.leader_shard(followed)).collect();
        missing.into_iter().collect()
    }

    pub fn add_link<S>(&mut self, cx: &mut Context<'_, S>, id: LinkId, socket: SocketId, peer: Peer) {
        let link = Link::new(socket, peer, cx.settings.frame_size_max(), cx.settings);
        self.links.insert(id, LeaderLink { link, settled_size: 0, credit_limit: 0 });
        self.open_where(cx, |state| matches!(state, State::Unlinked));
    }

    pub fn close_links<S: Sockets>(&mut self, cx: &mut Context<'_, S>, is_closed: impl Fn(&Peer) -> bool) {
        self.for_each_link(cx, |follower, _, id| match is_closed(&follower.links[&id].link.peer) {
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
            cx.close(id, &self.links.remove(&id).expect("the link was just found").link, error);
            self.open_where(cx, |state| matches!(state, State::Open(session) if session.link == id));
        }
    }

    /// Handles a change of the partition's role or offsets.
    pub fn on_changed<S>(&mut self, cx: &mut Context<'_, S>, partition: u32) {
        let status = cx.store.replica_status(partition);
        let role = status.and_then(|status| match status.role {
            Role::Follower { leader } => Some((leader, status.leader_epoch)),
            Role::Leader | Role::None => None,
        });
        match status {
            None => drop(self.compared_epochs.remove(&partition)),
            Some(status) if status.role == Role::Leader => drop(self.compared_epochs.insert(partition, status.leader_epoch)),
            Some(_) => {}
        }
        let is_paused = self.partitions.get(&partition).is_some_and(|followed| self.must_pause(followed));
        let known = self.partitions.get_mut(&partition);
        if known.as_ref().map(|followed| (followed.leader, followed.leader_epoch)) != role {
            return self.change_role(cx, partition, role);
        }
        let (Some(status), Some(Followed { state: State::Open(session), is_failing, .. })) = (status, known) else { return };
        if session.terms != terms(cx.store, partition, is_paused) {
            return self.open(cx, partition);
        }
        let leader = self.links.get_mut(&session.link).expect("a link outlives its sessions");
        let has_consumers = cx.store.partition(partition).is_some_and(|state| state.readers().has_consumers());
        let Some((ack, size)) = session.acknowledge(&status, has_consumers) else { return };
        *is_failing &= size == 0;
        leader.settled_size += size as u64;
        assert!(status.recoverable_end <= status.offsets.durable_end, "a follower must acknowledge only what is durable");
        leader.link.outbox.push(&ack);
    }

    fn change_role<S>(&mut self, cx: &mut Context<'_, S>, partition: u32, role: Option<(NodeId, i32)>) {
        self.set_state(partition, State::Unlinked);
        self.partitions.remove(&partition);
        if let (Some((leader, leader_epoch)), Some(state)) = (role, cx.store.partition(partition)) {
            self.partitions.insert(
                partition,
                Followed {
                    id: state.id(),
                    leader,
                    leader_epoch,
                    is_failing: false,
                    has_refused: false,
                    is_far_behind: false,
                    state: State::Unlinked,
                },
            );
            self.open(cx, partition);
        }
    }

    /// Every change of state passes through here. It ends any open session, and keeps `sessions`, `unsettled` and `delayed` in
    /// step with the states.
    fn set_state(&mut self, partition: u32, state: State) {
        let Some(followed) = self.partitions.get_mut(&partition) else { return };
        match std::mem::replace(&mut followed.state, state) {
            State::Unlinked => {}
            State::Unsettled => assert!(self.unsettled.remove(&partition), "the state must be indexed"),
            State::Delayed { until_ms } => assert!(self.delayed.remove(&(until_ms, partition)), "the state must be indexed"),
            State::Truncating(id) => assert_eq!(self.sessions.remove(&id), Some(partition)),
            State::Open(session) => {
                assert_eq!(self.sessions.remove(&session.id), Some(partition));
                if let Some(leader) = self.links.get_mut(&session.link) {
                    leader.settled_size += session.in_flight_size() as u64;
                    leader.link.outbox.push(&Frame::Close { session: session.id });
                }
            }
        }
        match &followed.state {
            State::Unlinked => {}
            State::Unsettled => drop(self.unsettled.insert(partition)),
            State::Delayed { until_ms } => drop(self.delayed.insert((*until_ms, partition))),
            State::Open(Session { id, .. }) | State::Truncating(id) => {
                let previous = self.sessions.insert(*id, partition);
                assert!(previous.is_none(), "a session belongs to one partition");
            }
        }
    }

    fn open_where<S>(&mut self, cx: &mut Context<'_, S>, is_wanted: impl Fn(&State) -> bool) {
        let wanted = self.partitions.iter().filter(|(_, followed)| is_wanted(&followed.state));
        let partitions: BTreeSet<u32> = wanted.map(|(partition, _)| *partition).collect();
        partitions.into_iter().for_each(|partition| self.open(cx, partition));
    }

    /// Opens a new session, or records what it has to wait for.
    fn open<S>(&mut self, cx: &mut Context<'_, S>, partition: u32) {
        let followed = &self.partitions[&partition];
        let (shard, leader_epoch) = (self.leader_shard(followed), followed.leader_epoch);
        let link = self.links.iter().find(|(_, LeaderLink { link, .. })| Some((link.peer.node, link.peer.shard)) == shard);
        let Some(link) = link.map(|(id, _)| *id) else {
            cx.report.may_lack_links |= shard.is_some();
            return self.set_state(partition, State::Unlinked);
        };
        // The log must not change while the leader compares it with its own.
        let (true, Some(state)) = (is_settled(cx, partition), cx.store.partition(partition)) else {
            return self.set_state(partition, State::Unsettled);
        };
        assert!(state.end() == state.local_durable_offset(), "the leader takes the end in an `Open` as durable");
        self.last_session.0 += 1;
        let compared_epoch = self.compared_epochs.get(&partition).copied();
        let known_epoch = state.epochs().latest().map(|latest| latest.leader_epoch).max(compared_epoch);
        let open = Open {
            session: self.last_session,
            partition: state.id(),
            leader_epoch,
            log_start: state.log_start(),
            log_end: state.end(),
            epochs: state.epochs().clone(),
            predates_unclean_election: state.replica().may_predate_unclean_election(known_epoch),
            terms: terms(cx.store, partition, self.must_pause(&self.partitions[&partition])),
        };
        self.set_state(partition, State::Open(Session::new(link, partition, &open)));
        self.leader(link).link.outbox.push(&Frame::Open(open));
    }

    fn leader(&mut self, id: LinkId) -> &mut LeaderLink {
        self.links.get_mut(&id).expect("the link is open")
    }

    pub fn receive<S: Sockets>(&mut self, cx: &mut Context<'_, S>) {
        // A different link goes first each time, so that one cannot take all memory that a slow disk frees.
        let last = self.last_receiver;
        self.for_each_link(cx, |follower, cx, id| if id > last { follower.receive_on(cx, id) } else { Ok(()) });
        self.for_each_link(cx, |follower, cx, id| if id <= last { follower.receive_on(cx, id) } else { Ok(()) });
        self.memory.flush_oldest(|partition, next| {
            let is_unwritten = cx.store.partition(partition).is_some_and(|state| state.positions().written().offset < next);
            if is_unwritten {
                cx.store.flush(partition);
                cx.has_unsubmitted = true;
            }
            is_unwritten
        });
    }

    fn receive_on<S: Sockets>(&mut self, cx: &mut Context<'_, S>, id: LinkId) -> Result<(), LinkError> {
        for _ in 0..RECEIVES_MAX {
            let link = &mut self.links.get_mut(&id).expect("the link is open").link;
            let Some(mut frames) = link.receive(cx.sockets, &mut self.memory)? else { break };
            self.last_receiver = id;
            while let Some((frame, end)) = frames.next_frame()? {
                self.on_frame(cx, id, frame, &frames.buffer, end)?;
            }
        }
        Ok(())
    }

    /// The session that a frame belongs to. Frames of sessions that have ended are dropped.
    fn session_on(&mut self, link: LinkId, id: SessionId) -> Option<&mut Session> {
        match &mut self.partitions.get_mut(self.sessions.get(&id)?)?.state {
            State::Open(session) if session.link == link => Some(session),
            _ => None,
        }
    }

    fn on_frame<S>(
        &mut self,
        cx: &mut Context<'_, S>,
        link: LinkId,
        frame: Frame,
        buffer: &Rc<AlignedBuffer>,
        end: usize,
    ) -> Result<(), LinkError> {
        match frame {
            Frame::Batches { header, size } => self.on_batches(cx, link, &header, buffer, end - size..end)?,
            Frame::Truncate { session, to } => match self.session_on(link, session) {
                Some(Session { is_accepted: true, .. }) => {
                    return Err(LinkError::Protocol("truncated a log that it had accepted"));
                }
                Some(&mut Session { partition, .. }) => {
                    let op = truncation_to(cx.store, partition, to);
                    self.truncate(cx, partition, op);
                }
                None => {}
            },
            Frame::Close { session } => {
                let Some(&mut Session { partition, .. }) = self.session_on(link, session) else { return Ok(()) };
                self.set_state(partition, State::Delayed { until_ms: cx.now_ms + cx.settings.reopen_delay_ms });
            }
            Frame::Heartbeat => self.leader(link).link.on_heartbeat(),
            Frame::Ping => {}
            Frame::Appended { id, result } => cx.report.link_events.push((link, LinkEvent::Appended { id, result })),
            Frame::Fetched { id, fetched } => cx.report.link_events.push((link, LinkEvent::Fetched { id, fetched })),
            Frame::Open(_) | Frame::Append { .. } | Frame::Fetch { .. } | Frame::Ack { .. } | Frame::Credit { .. } => {
                return Err(LinkError::Protocol("sent a follower's frame as a leader"));
            }
        }
        Ok(())
    }

    fn on_batches<S>(
        &mut self,
        cx: &mut Context<'_, S>,
        link: LinkId,
        header: &BatchesHeader,
        buffer: &Rc<AlignedBuffer>,
        range: Range<usize>,
    ) -> Result<(), LinkError> {
        let size = range.len() as u64;
        cx.report.counters.received_size += size;
        if let Some(&mut Session { partition, next, .. }) = self.session_on(link, header.session) {
            let log = cx.store.partition(partition).expect("a session ends with its partition");
            let is_blank_at_base = log.epochs().latest().is_none() && (log.log_start(), next) == (header.base, header.base);
            if header.is_reset && !is_blank_at_base {
                if header.is_rebuild {
                    cx.store.allow_rebuild(partition, next);
                }
                self.truncate(cx, partition, PartitionOp::Reset { to: header.base });
            } else if log.lifecycle().is_paused() && size > 0 {
                // An operation on the partition has paused its appends. These batches would wait in memory and use up the credit
                // that all partitions on the link share. So drop them, and open a new session once the operation is over.
                self.set_state(partition, State::Unsettled);
            } else if self.is_disk_full
                && self.when_full.get(&log.id()) == Some(&WhenFull::KeepUp)
                && end_of(buffer, &range).is_some_and(|end| end < header.offsets.high_watermark)
            {
                self.partitions.get_mut(&partition).expect("the partition has an open session").is_far_behind = true;
                self.open(cx, partition);
            }
        }
        let Some(session) = self.session_on(link, header.session) else {
            self.leader(link).settled_size += size;
            return Ok(());
        };
        // The two updates below are made even if the frame turns out to be malformed, because the store already holds the batches
        // before the bad one.
        let result = session.append(cx, header, buffer, range);
        let (partition, leader_epoch, next) = (session.partition, session.leader_epoch, session.next);
        self.compared_epochs.insert(partition, leader_epoch);
        self.memory.record_batches(buffer, partition, next);
        result
    }

    /// Ends the open session, and starts the truncation or reset that it asked for.
    fn truncate<S>(&mut self, cx: &mut Context<'_, S>, handle: u32, op: PartitionOp) {
        let Followed { id: partition, leader, leader_epoch, state: State::Open(Session { id, next: old_end, .. }), .. } =
            self.partitions[&handle]
        else {
            unreachable!("the session is open")
        };
        if let Err(error) = cx.store.try_partition_op(handle, request_id(id.0), op) {
            let followed = self.partitions.get_mut(&handle).expect("the session is open");
            if let (StoreError::BelowHighWatermark { high_watermark, to }, false) = (&error, followed.has_refused) {
                cx.report.notify(Notice::Refused { partition, leader, high_watermark: *high_watermark, to: *to });
                followed.has_refused = true;
            }
            return self.fail(cx, handle, &error);
        }
        cx.has_unsubmitted = true;
        self.compared_epochs.insert(handle, leader_epoch);
        self.set_state(handle, State::Truncating(id));
        cx.report.notify(match op {
            PartitionOp::Truncate { to } => Notice::Truncated { partition, leader, old_end, to },
            PartitionOp::Reset { to } => Notice::Reset { partition, leader, old_end, to },
            _ => unreachable!("a leader asks for no other operation"),
        });
    }

    pub fn on_op_done<S>(&mut self, cx: &mut Context<'_, S>, request_id: RequestId) {
        if let Some(partition) = self.sessions.get(&session_of(request_id)).copied() {
            self.open(cx, partition);
        }
    }

    /// Handles a rejected append or a failed operation.
    pub fn on_failure<S>(&mut self, cx: &mut Context<'_, S>, request_id: RequestId, error: &dyn Debug) {
        if let Some(partition) = self.sessions.get(&session_of(request_id)).copied() {
            self.fail(cx, partition, error);
        }
    }

    fn fail<S>(&mut self, cx: &mut Context<'_, S>, partition: u32, error: &dyn Debug) {
        let followed = self.partitions.get_mut(&partition).expect("the partition had an open session");
        cx.report.counters.failed_sessions += 1;
        if !std::mem::replace(&mut followed.is_failing, true) {
            let reason = format!("storing the leader's log failed: {error:?}");
            cx.report.notify(Notice::Failed { partition: followed.id, node: followed.leader, reason });
        }
        let factor = if matches!(followed.state, State::Truncating(_)) { TRUNCATION_DELAY_FACTOR } else { 1 };
        self.set_state(partition, State::Delayed { until_ms: cx.now_ms + factor * cx.settings.reopen_delay_ms });
    }

    /// Opens the sessions that have waited long enough, and sends acknowledgements and credit.
    pub fn send<S: Sockets>(&mut self, cx: &mut Context<'_, S>) {
        if self.is_disk_full != cx.store.is_disk_full() {
            self.is_disk_full = !self.is_disk_full;
            self.partitions.values_mut().for_each(|followed| followed.is_far_behind = false);
            self.review_pauses(cx);
        }
        let due = self.delayed.range(..=(cx.now_ms, u32::MAX)).map(|(_, partition)| partition);
        let settled = self.unsettled.iter().filter(|partition| is_settled(cx, **partition));
        let partitions: Vec<u32> = due.chain(settled).copied().collect();
        partitions.into_iter().for_each(|partition| self.open(cx, partition));
        self.for_each_link(cx, |follower, cx, id| {
            let LeaderLink { link, settled_size, credit_limit } = follower.leader(id);
            let limit = *settled_size + cx.settings.window_size;
            assert!(*credit_limit <= limit, "a link's credit never decreases");
            if limit - *credit_limit > cx.settings.window_size / 4 {
                *credit_limit = limit;
                link.outbox.push(&Frame::Credit { limit });
            }
            link.flush(cx.sockets)
        });
    }

    pub fn check_liveness<S: Sockets>(&mut self, cx: &mut Context<'_, S>, is_ping_due: impl Fn(LinkId) -> bool) {
        self.for_each_link(cx, |follower, cx, id| follower.leader(id).link.check_liveness(cx, is_ping_due(id)));
    }

    pub fn deadline_ms(&self) -> Option<u64> {
        let can_receive = self.links.values().any(|leader| leader.link.can_receive(&self.memory));
        can_receive.then_some(0).or(self.delayed.first().map(|(until_ms, _)| *until_ms))
    }
}

/// Chooses the operation for a leader's request to truncate to `to`. That is normally a truncation.
///
/// But an unclean election can undo records that compaction has relied on. Say key `a` was at 10 and 50, and this replica has
/// compacted away 10. Truncating to 40 would leave it without `a`, while the leader still has 10. So the log is reset and copied
/// again. After a clean election this is not needed, because any gap that is truncated was imported with the records, and not
/// left by compaction here (durability.md rule 48).
fn truncation_to(store: &mut Store, partition: u32, to: Offset) -> PartitionOp {
    let log = store.partition(partition);
    match log.filter(|log| log.replica().may_predate_unclean_election(log.epochs().latest().map(|latest| latest.leader_epoch))) {
        Some(log) if to < log.compaction().progress.reach() => {
            let reset = PartitionOp::Reset { to: log.log_start() };
            store.allow_rebuild(partition, to);
            reset
        }
        _ => PartitionOp::Truncate { to },
    }
}

fn terms(store: &Store, partition: u32, is_paused: bool) -> FollowerTerms {
    let is_buffered = store.partition(partition).is_some_and(|log| log.config().durability == Durability::Buffered);
    FollowerTerms { batch_size_max: store.batch_size_max() as u32, is_buffered, is_paused }
}

/// The offset after a frame's last batch.
fn end_of(buffer: &AlignedBuffer, batches: &Range<usize>) -> Option<Offset> {
    let slice = buffer.io_slice(batches.start, batches.len());
    let last = split_batches(slice.bytes()).last()?.ok()?;
    BatchHeader::parse(last).ok().map(|batch| batch.next())
}

fn session_of(request_id: RequestId) -> SessionId {
    SessionId(request_id.0 & !REQUEST_BIT)
}

fn is_settled<S>(cx: &Context<'_, S>, partition: u32) -> bool {
    cx.store.replica_status(partition).is_some_and(|status| status.is_settled)
}

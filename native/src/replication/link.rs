//! A *link*: the TCP connection between a follower's shard and a leader's shard, with its socket, its buffers and its liveness. A
//! *shard* is one thread's share of a node's partitions. Each link is looked at in a periodic *check*.
//!
//! A link that the network has cut must be closed and dialled again, because TCP alone retransmits for minutes. But a shard in a
//! large cluster has a hundred links, most of them idle, and a heartbeat a second on each would keep its thread awake.
//!
//! So silence counts only after a link has sent something. The receiver responds with its own frames, or else with a `Heartbeat`
//! at its next check. Say a leader sends a batch at 0.1 s, and checks every 0.5 s. If nothing has come back at 1.5 s, the link is
//! *overdue*, and the control plane tests the path to that node. At 3 s the leader closes the link.
//!
//! The follower may never have seen that batch, or the close. It finds out when it sends a `Ping`, which a shard does on its idle
//! links in rotation.
//!
//! A link also carries the requests that a node *forwards* to a leader for its own clients: `Append` for a batch to store, and
//! `Fetch` for the new batches that its subscribers wait for. Their responses come from the leader's *fast path*, the native code
//! that serves clients. The *outbox* is the link's queue of bytes to send.

use super::frame::{Frame, FrameError, HEADER_SIZE};
use super::inbox::{Frames, Inbox};
use super::outbox::Outbox;
use super::receive_memory::ReceiveMemory;
use super::{Context, Notice, ReplicationSettings};
use crate::io::IoError;
use crate::io::socket::{Readiness, Receive, SocketId, SocketNumber, Sockets};
use crate::storage::replica::NodeId;
use std::collections::VecDeque;
use std::fmt;

/// Limit on the responses that may pile up for a peer that sends requests and does not read.
const UNSENT_RESPONSES_SIZE_MAX: usize = 32 << 20;
/// Forwarded batches enter the outbox only while it holds less than this.
const APPENDS_SIZE_MAX: usize = 256 << 10;
/// The same limit for the batches that another node has fetched for its subscribers.
const FETCHED_SIZE_MAX: usize = 1 << 20;
/// Receives per link and run, so that no link starves the thread's other work.
pub const RECEIVES_MAX: usize = 16;

/// A shard pings this many links at each check, unless a round over all links would then take more than `PING_CHECKS_MAX` checks.
const PINGS_PER_CHECK: usize = 2;
const PING_CHECKS_MAX: usize = 40;
/// A response takes up to one check interval and a round trip.
const OVERDUE_CHECKS: u64 = 2;

/// Whether the link is due to send a `Ping` at this check, on a shard with this many links.
pub fn is_ping_due(id: LinkId, checks_count: u64, links_count: usize) -> bool {
    let round = links_count.div_ceil(PINGS_PER_CHECK).clamp(2, PING_CHECKS_MAX);
    (id + checks_count).is_multiple_of(round as u64)
}

/// Identifies a link, and its socket in readiness events. Never reused.
pub type LinkId = SocketNumber;

/// The shard at the other end of a link, in one run of its node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Peer {
    pub node: NodeId,
    pub broker_epoch: u64,
    pub shard: u32,
}

/// Why a link was closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LinkError {
    Ended,
    Io(IoError),
    Silent {
        silence_ms: u64,
    },
    /// One of the two nodes has restarted, or the follower has dialled again.
    Superseded,
    Frame(FrameError),
    /// The frames are well-formed but break the protocol.
    Protocol(&'static str),
}

impl From<FrameError> for LinkError {
    fn from(error: FrameError) -> Self {
        Self::Frame(error)
    }
}

impl fmt::Display for LinkError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ended => write!(f, "the other node closed the connection"),
            Self::Io(error) => write!(f, "{error}"),
            Self::Silent { silence_ms } => write!(f, "the other node sent nothing for {silence_ms} ms"),
            Self::Superseded => write!(f, "a node restarted or connected again"),
            Self::Frame(error) => write!(f, "{error}"),
            Self::Protocol(text) => write!(f, "the other node {text}"),
        }
    }
}

pub struct Link {
    pub peer: Peer,
    pub socket: SocketId,
    pub outbox: Outbox,
    /// `Append` and `Fetch` frames that wait outside the outbox, so that an `Ack` overtakes them. The queue needs no limit of its
    /// own: `fast_path/forwarder.rs` limits the appends in flight, and the fetches are bounded by the number of partitions that
    /// this node reads for subscribers.
    pub appends: VecDeque<Frame>,
    /// `Append` frames received that have no response yet.
    pub unanswered_count: usize,
    inbox: Inbox,
    unsent_size_max: usize,
    is_readable: bool,
    has_ended: bool,
    /// The last send was short, and the socket has not been reported writable since.
    is_blocked: bool,
    expecting: Expecting,
    /// Bytes that have arrived since this end last sent anything, apart from heartbeats.
    unconfirmed_size: usize,
    /// The outbox starts with a heartbeat.
    has_heartbeat: bool,
    has_heard: bool,
}

/// Whether this end of the link has sent frames, and is still waiting to receive anything from the other end.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Expecting {
    Nothing,
    /// Frames were sent after the last check.
    Response,
    /// A check has found the response missing at this time.
    Since(u64),
    /// The same, after `Notice::LinkOverdue` has been reported.
    Overdue(u64),
}

impl Link {
    /// `frame_size_max` limits incoming frames.
    pub fn new(socket: SocketId, peer: Peer, frame_size_max: usize, settings: &ReplicationSettings) -> Self {
        Self {
            peer,
            socket,
            outbox: Outbox::default(),
            appends: VecDeque::new(),
            unanswered_count: 0,
            inbox: Inbox::new(frame_size_max),
            unsent_size_max: UNSENT_RESPONSES_SIZE_MAX + settings.frame_size_max(),
            is_readable: true,
            has_ended: false,
            is_blocked: false,
            expecting: Expecting::Response,
            unconfirmed_size: 0,
            has_heartbeat: false,
            has_heard: false,
        }
    }

    pub fn on_ready(&mut self, readiness: Readiness) {
        self.is_readable |= readiness.is_readable;
        self.has_ended |= readiness.has_ended;
        self.is_blocked &= !readiness.is_writable;
    }

    pub fn is_blocked(&self) -> bool {
        self.is_blocked
    }

    /// Whether a receive is worth trying.
    pub fn can_receive(&self, memory: &ReceiveMemory) -> bool {
        self.is_readable && (self.inbox.has_memory() || memory.has_space())
    }

    /// Receives once. Returns `None` if the socket is drained or there is no memory.
    pub fn receive(&mut self, sockets: &mut impl Sockets, memory: &mut ReceiveMemory) -> Result<Option<Frames>, LinkError> {
        let Some(target) = self.is_readable.then(|| self.inbox.begin(memory)).flatten() else { return Ok(None) };
        let mut receives = [Receive { socket: self.socket, target: target.unfilled(), result: Ok(0) }];
        sockets.receive(&mut receives);
        let count = match receives[0].result {
            Ok(0) => return Err(LinkError::Ended),
            Ok(count) => count,
            Err(IoError::WOULD_BLOCK) => 0,
            Err(error) => return Err(LinkError::Io(error)),
        };
        if count > 0 {
            (self.expecting, self.has_heard) = (Expecting::Nothing, true);
            self.unconfirmed_size += count;
        }
        self.is_readable = count == target.unfilled().size() || (self.has_ended && count > 0);
        Ok(Some(self.inbox.finish(memory, target, count)?))
    }

    pub fn on_heartbeat(&mut self) {
        self.unconfirmed_size = self.unconfirmed_size.saturating_sub(HEADER_SIZE);
    }

    /// Queues the fast path's response to an `Append` or a `Fetch`.
    pub fn respond(&mut self, mut frame: Frame) {
        match &mut frame {
            Frame::Appended { .. } => self.unanswered_count -= 1,
            // Subscribers must not delay replication. Their node reads these batches by offset instead.
            Frame::Fetched { fetched: Some(fetched), .. } if self.outbox.size() > FETCHED_SIZE_MAX => fetched.batches.clear(),
            Frame::Fetched { .. } => {}
            _ => unreachable!("a leader's fast path only responds"),
        }
        self.outbox.push(&frame);
    }

    /// Sends what the outbox holds, unless the socket is full.
    pub fn flush(&mut self, sockets: &mut impl Sockets) -> Result<(), LinkError> {
        while !self.is_blocked && (self.outbox.size() > 0 || !self.appends.is_empty()) {
            while self.outbox.size() < APPENDS_SIZE_MAX {
                let Some(append) = self.appends.pop_front() else { break };
                self.outbox.push(&append);
            }
            let is_only_heartbeat = std::mem::take(&mut self.has_heartbeat) && self.outbox.size() == HEADER_SIZE;
            if !is_only_heartbeat && self.expecting == Expecting::Nothing {
                self.expecting = Expecting::Response;
            }
            self.outbox.send(sockets, self.socket).map_err(LinkError::Io)?;
            self.is_blocked = self.outbox.size() > 0;
            self.unconfirmed_size = 0;
        }
        if self.outbox.size() > self.unsent_size_max {
            return Err(LinkError::Protocol("does not read what it is sent"));
        }
        Ok(())
    }

    /// Confirms what has arrived, and fails if the peer has not confirmed what was sent. Call it once per heartbeat interval,
    /// after polling the sockets.
    pub fn check_liveness<S>(&mut self, cx: &mut Context<'_, S>, is_ping_due: bool) -> Result<(), LinkError> {
        let ReplicationSettings { heartbeat_ms, silence_ms, .. } = *cx.settings;
        self.expecting = match self.expecting {
            // The socket has input that was not read, because no memory was free to receive it. So the peer is not silent.
            _ if self.is_readable => Expecting::Nothing,
            // An idle link expects nothing. A link whose socket is full goes on to the next arm: it cannot send, so nothing else
            // would start the timeout, although the peer may be gone.
            Expecting::Nothing if !self.is_blocked => Expecting::Nothing,
            Expecting::Nothing | Expecting::Response => Expecting::Since(cx.now_ms),
            Expecting::Since(since_ms) | Expecting::Overdue(since_ms) if cx.now_ms + heartbeat_ms >= since_ms + silence_ms => {
                return Err(LinkError::Silent { silence_ms: cx.now_ms + heartbeat_ms - since_ms });
            }
            Expecting::Since(since_ms) if cx.now_ms >= since_ms + OVERDUE_CHECKS * heartbeat_ms => {
                cx.report.notify(Notice::LinkOverdue { node: self.peer.node });
                Expecting::Overdue(since_ms)
            }
            unchanged => unchanged,
        };
        // The listener may not send before the dialer has, because the dialer may still be reading the handshake.
        if !self.has_heard || self.outbox.size() > 0 {
            return Ok(());
        }
        if self.unconfirmed_size > 0 || self.is_readable {
            self.outbox.push(&Frame::Heartbeat);
            self.has_heartbeat = true;
        } else if is_ping_due && self.expecting == Expecting::Nothing {
            self.outbox.shrink();
            self.outbox.push(&Frame::Ping);
        }
        Ok(())
    }
}

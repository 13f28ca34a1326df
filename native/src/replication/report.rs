//! What one thread's replication code (the *replicator*) reports to its caller: counters for metrics, and notices for the
//! operator's log.
//!
//! A *link* is a TCP connection between threads of two nodes, and a *session* copies one partition over it. Links also carry the
//! appends and fetches that a node *forwards* to a leader for its WebSocket clients. Those belong to the *fast path*, the native
//! code that serves clients, so the replicator only passes them on as `LinkEvent`s.

use super::frame::{Append, Appended, Fetch, Fetched, Frame};
use super::link::{LinkError, LinkId, Peer};
use crate::storage::replica::NodeId;
use crate::storage::types::{Offset, PartitionId};

/// Further notices are dropped until the caller has taken these.
const NOTICES_MAX: usize = 256;

/// Cumulative counters. Sizes count record batches only.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReplicationCounters {
    pub sent_batches: u64,
    pub sent_size: u64,
    /// The part of `sent_size` that was subject to a throttle.
    pub throttled_size: u64,
    pub received_batches: u64,
    pub received_size: u64,
    /// Reads from segment files, for followers that are too far behind to be served from memory.
    pub file_reads: u64,
    pub truncations: u64,
    pub resets: u64,
    /// Sessions that ended because an append, a read or a partition operation failed.
    pub failed_sessions: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Notice {
    LinkClosed {
        peer: Peer,
        error: LinkError,
    },
    /// A link's response is late, so the network to that node may be failing.
    LinkOverdue {
        node: NodeId,
    },
    /// This replica drops its records from `to` on, because the leader does not have them.
    Truncated {
        partition: PartitionId,
        leader: NodeId,
        old_end: Offset,
        to: Offset,
    },
    /// This replica drops its whole log and continues at `to`.
    Reset {
        partition: PartitionId,
        leader: NodeId,
        old_end: Offset,
        to: Offset,
    },
    /// The leader lacks committed records from `to` on, although no election was unclean. This replica keeps its log.
    Refused {
        partition: PartitionId,
        leader: NodeId,
        high_watermark: Offset,
        to: Offset,
    },
    /// The partition cannot be copied to or from the other node for now. The follower keeps trying.
    Failed {
        partition: PartitionId,
        node: NodeId,
        reason: String,
    },
}

/// What has happened on a link that concerns the fast path.
#[derive(Debug)]
pub enum LinkEvent {
    Append { id: u64, append: Append },
    Appended { id: u64, result: Result<Appended, String> },
    Fetch { id: u64, fetch: Option<Fetch> },
    Fetched { id: u64, fetched: Option<Fetched> },
    Closed,
}

/// The queues between a thread's replicator and its fast path. The replicator only carries the frames.
#[derive(Default)]
pub struct ForwardedFrames {
    pub received: Vec<(LinkId, LinkEvent)>,
    /// Frames for a link that has closed are dropped.
    pub to_send: Vec<(LinkId, Frame)>,
}

#[derive(Default)]
pub struct Report {
    pub link_events: Vec<(LinkId, LinkEvent)>,
    /// A new high watermark has not been sent yet. It waits for the next send, which may also carry the result of a forwarded
    /// batch.
    pub has_deferred_offsets: bool,
    pub counters: ReplicationCounters,
    pub notices: Vec<Notice>,
    /// A partition was found to have no link to its leader.
    pub may_lack_links: bool,
}

impl Report {
    pub fn notify(&mut self, notice: Notice) {
        self.counters.truncations += u64::from(matches!(notice, Notice::Truncated { .. }));
        self.counters.resets += u64::from(matches!(notice, Notice::Reset { .. }));
        if self.notices.len() < NOTICES_MAX {
            self.notices.push(notice);
        }
    }
}

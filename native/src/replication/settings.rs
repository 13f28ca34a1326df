//! The sizes and delays of replication, for one *shard*: one thread's share of the node's partitions.
//!
//! A *link* is a TCP connection from a follower's shard to a leader's shard, and a *session* copies one partition over a link.
//! The leader pushes batches in messages called *frames*. The follower holds them in its *receive memory* until they are written
//! to their segments.

use super::frame::BATCHES_HEADER_SIZE;

/// Sizes and delays of one shard's replication.
#[derive(Clone, Copy, Debug)]
pub struct ReplicationSettings {
    /// Limit on received batches that are not written to their segments yet. One oversize batch may exceed it.
    pub receive_size_max: usize,
    /// Receive memory is allocated and reused in chunks of this size.
    pub chunk_size: usize,
    /// Batch bytes that a leader may send on one link beyond those that are durable on the follower.
    pub window_size: u64,
    /// Batch bytes in one frame, unless a single batch is larger. Partitions are served round-robin, one frame each.
    pub frame_size: usize,
    /// The largest batch that any partition may hold.
    pub batch_size_max: usize,
    /// How long a new high watermark or log start may wait for a batch to carry it to a follower that has no consumers.
    pub offsets_delay_ms: u64,
    /// How long a follower waits before it opens a failed session again.
    pub reopen_delay_ms: u64,
    /// The interval at which links confirm what they have received, and check that the other end does.
    pub heartbeat_ms: u64,
    /// A link that has had no response for this long is closed. TCP itself would retransmit for minutes, at intervals
    /// that keep doubling, so the link would stay useless long after the network has healed.
    pub silence_ms: u64,
}

impl ReplicationSettings {
    #[must_use]
    pub fn new(receive_size_max: usize, batch_size_max: usize) -> Self {
        Self {
            receive_size_max,
            // A huge page, which also holds a batch of the default maximum size.
            chunk_size: (receive_size_max / 4).min(2 << 20),
            window_size: (receive_size_max as u64 / 2).min(8 << 20),
            frame_size: 512 << 10,
            batch_size_max,
            offsets_delay_ms: 25,
            reopen_delay_ms: 250,
            heartbeat_ms: 500,
            silence_ms: 3000,
        }
    }

    pub(super) fn frame_size_max(&self) -> usize {
        BATCHES_HEADER_SIZE + self.frame_size.max(self.batch_size_max)
    }
}

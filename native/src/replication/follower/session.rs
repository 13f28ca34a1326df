//! The follower's state for one partition that it copies. A *session* copies the partition in one leader epoch over a *link*, a
//! TCP connection to the leader. It hands the received batches to the *store*, the storage engine, and acknowledges them once
//! they are durable. `mod.rs` moves each partition through these states, which `State` describes:
//!
//! ```text
//!   unlinked ─► unsettled ──Open──► open ──a rejected append, or Close──► delayed
//!                 ▲    ▲              │ Truncate, or a reset                 │
//!                 │    └─ truncating ◄┘                                      │
//!                 └──────────────────────────────────────────────────────────┘
//! ```
//! A lost link or a new role ends the session and starts again from the left.

use crate::io::AlignedBuffer;
use crate::protocol::records::batch::BatchHeader;
use crate::replication::frame::{BatchesHeader, FollowerTerms, Frame, LeaderOffsets, Open, SessionId};
use crate::replication::link::{LinkError, LinkId};
use crate::replication::{Context, request_id};
use crate::storage::replica::{LogOffsets, NodeId, ReplicaStatus};
use crate::storage::types::{BatchOffsets, Offset, PartitionId};
use std::collections::VecDeque;
use std::ops::Range;
use std::rc::Rc;

/// A partition that this shard follows, under one leader epoch.
pub struct Followed {
    pub id: PartitionId,
    pub leader: NodeId,
    pub leader_epoch: i32,
    /// The last session failed and nothing was stored since. Only the first of such failures is reported.
    pub is_failing: bool,
    /// The replica has reported that it refuses to drop committed records.
    pub has_refused: bool,
    /// The disk is full, and the log lacks too much for `WhenFull::KeepUp`.
    pub is_far_behind: bool,
    pub state: State,
}

pub enum State {
    /// Waiting for a link to the leader.
    Unlinked,
    /// Waiting until earlier appends are durable and earlier operations have finished.
    Unsettled,
    Delayed {
        until_ms: u64,
    },
    Open(Session),
    /// The session has ended, and the store is running the truncation or reset that it asked for.
    Truncating(SessionId),
}

pub struct Session {
    pub id: SessionId,
    pub link: LinkId,
    pub partition: u32,
    pub leader_epoch: i32,
    pub terms: FollowerTerms,
    /// The offset after the last batch received.
    pub next: Offset,
    /// The durable end and log start that the leader knows. `None` if it has asked for a reset, and so ignored those in the
    /// `Open`.
    acknowledged: Option<(Offset, Offset)>,
    /// The leader has accepted this log as a prefix of its own.
    pub is_accepted: bool,
    /// The end offset and size of each frame's batches, until they are durable.
    in_flight: VecDeque<(Offset, usize)>,
}

impl Session {
    pub fn new(link: LinkId, partition: u32, open: &Open) -> Self {
        Self {
            id: open.session,
            link,
            partition,
            leader_epoch: open.leader_epoch,
            terms: open.terms,
            next: open.log_end,
            acknowledged: Some((open.log_end, open.log_start)),
            is_accepted: false,
            in_flight: VecDeque::new(),
        }
    }

    /// Batch bytes that are received and not durable yet.
    pub fn in_flight_size(&self) -> usize {
        self.in_flight.iter().map(|(_, size)| size).sum()
    }

    /// Hands a frame's batches to the store.
    pub fn append<S>(
        &mut self,
        cx: &mut Context<'_, S>,
        header: &BatchesHeader,
        buffer: &Rc<AlignedBuffer>,
        range: Range<usize>,
    ) -> Result<(), LinkError> {
        if header.base != self.next {
            return Err(LinkError::Protocol("sent batches that do not continue the log"));
        }
        cx.store.before_copy(self.partition, header.base, header.offsets.high_watermark);
        let mut at = range.start;
        while at < range.end {
            let batch = BatchHeader::parse(buffer.io_slice(at, range.end - at).bytes()).ok();
            let is_valid = |batch: &BatchHeader| batch.size as usize <= range.end - at && batch.leader_epoch <= self.leader_epoch;
            let batch = batch.filter(is_valid).ok_or(LinkError::Protocol("sent a malformed batch"))?;
            let bytes = at..at + batch.size as usize;
            at = bytes.end;
            cx.store.append_from_leader(
                self.partition,
                request_id(self.id.0),
                Rc::clone(buffer),
                bytes,
                self.leader_epoch,
                self.next,
            );
            self.next = batch.next();
            cx.report.counters.received_batches += 1;
            cx.has_unsubmitted = true;
        }
        self.in_flight.extend((!range.is_empty()).then_some((self.next, range.len())));
        self.is_accepted = true;
        self.acknowledged = self.acknowledged.filter(|_| !header.is_reset);
        self.apply_offsets(cx, header.offsets);
        Ok(())
    }

    fn apply_offsets<S>(&self, cx: &mut Context<'_, S>, LeaderOffsets { high_watermark, log_start, held_by_all }: LeaderOffsets) {
        // The store applies a new log start only once its log has reached the high watermark that came with it. A paused follower
        // never gets there, but must still free its disk, so both offsets are capped at its log end. That is safe, because it
        // cannot be elected while it is behind.
        let limit = if self.terms.is_paused { self.next } else { Offset::MAX };
        cx.store.on_leader_offsets(self.partition, self.leader_epoch, high_watermark.min(limit), log_start.min(limit));
        cx.store.on_held_by_all(self.partition, self.leader_epoch, held_by_all);
        cx.has_unsubmitted = true;
    }

    /// If the leader must be told these offsets, returns the acknowledgement and the batch bytes that have become durable.
    pub fn acknowledge(&mut self, status: &ReplicaStatus, has_consumers: bool) -> Option<(Frame, usize)> {
        let (LogOffsets { log_start, .. }, durable_end) = (status.offsets, status.recoverable_end);
        let count = self.in_flight.partition_point(|(next, _)| *next <= status.offsets.durable_end);
        if !self.is_accepted
            || (self.acknowledged.replace((durable_end, log_start)) == Some((durable_end, log_start)) && count == 0)
        {
            return None;
        }
        let size = self.in_flight.drain(..count).map(|(_, size)| size).sum();
        Some((Frame::Ack { session: self.id, durable_end, log_start, has_consumers }, size))
    }
}

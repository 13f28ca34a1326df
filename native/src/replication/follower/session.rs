//! The follower's end of one partition's session.
//!
//! ```text
//!   unlinked ─► unsettled ──Open──► open ──a rejected append, or Close──► delayed
//!                 ▲    ▲              │ Truncate                             │
//!                 │    └─ truncated ◄─┘                                      │
//!                 └──────────────────────────────────────────────────────────┘
//! ```
//! A lost link or a new role ends the session and starts again from the left.

use crate::io::AlignedBuffer;
use crate::protocol::records::batch::BatchHeader;
use crate::replication::frame::{BatchesHeader, LeaderOffsets, SessionId};
use crate::replication::link::{LinkError, LinkId};
use crate::replication::{request_id, Context};
use crate::storage::replica::NodeId;
use crate::storage::types::{BatchOffsets, Offset, PartitionId};
use crate::storage::{PartitionOp, StoreError};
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
}

pub struct Session {
    pub id: SessionId,
    pub link: LinkId,
    pub partition: u32,
    leader_epoch: i32,
    /// The offset after the last batch received.
    pub next: Offset,
    /// The durable end that the leader knows. `None` after a reset.
    acknowledged: Option<Offset>,
    /// The offsets in the last frame, or `None` before the first.
    offsets: Option<LeaderOffsets>,
    /// The truncation or reset that the store has not finished.
    op: Option<PartitionOp>,
    /// The end offset and size of each frame's batches, until they are durable.
    in_flight: VecDeque<(Offset, usize)>,
}

impl Session {
    pub fn new(id: SessionId, link: LinkId, partition: u32, leader_epoch: i32, log_end: Offset) -> Self {
        Self {
            id,
            link,
            partition,
            leader_epoch,
            next: log_end,
            acknowledged: Some(log_end),
            offsets: None,
            op: None,
            in_flight: VecDeque::new(),
        }
    }

    /// Batch bytes that are received and not durable yet.
    pub fn in_flight_size(&self) -> usize {
        self.in_flight.iter().map(|(_, size)| size).sum()
    }

    /// Checks that a truncation or a reset is the leader's first response.
    pub fn check_is_opening(&self) -> Result<(), LinkError> {
        match (self.offsets, self.op) {
            (None, None) => Ok(()),
            _ => Err(LinkError::Protocol("asked for a truncation in the middle of a session")),
        }
    }

    pub fn start_op<S>(&mut self, cx: &mut Context<'_, S>, op: PartitionOp) -> Result<(), StoreError> {
        cx.store.try_partition_op(self.partition, request_id(self.id.0), op)?;
        cx.has_unsubmitted = true;
        self.op = Some(op);
        Ok(())
    }

    pub fn is_truncating(&self) -> bool {
        matches!(self.op, Some(PartitionOp::Truncate { .. }))
    }

    pub fn on_reset_done<S>(&mut self, cx: &mut Context<'_, S>) {
        self.op = None;
        self.apply_offsets(cx);
    }

    /// Hands a frame's batches to the store.
    pub fn append<S>(
        &mut self,
        cx: &mut Context<'_, S>,
        header: &BatchesHeader,
        buffer: &Rc<AlignedBuffer>,
        range: Range<usize>,
    ) -> Result<(), LinkError> {
        if header.is_reset {
            (self.next, self.acknowledged) = (header.base, None);
        }
        if header.base != self.next || self.is_truncating() {
            return Err(LinkError::Protocol("sent batches that do not continue the log"));
        }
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
        self.offsets = Some(header.offsets);
        self.apply_offsets(cx);
        Ok(())
    }

    /// The leader's offsets describe this log only once a reset has discarded the old one.
    fn apply_offsets<S>(&self, cx: &mut Context<'_, S>) {
        let Some(LeaderOffsets { high_watermark, log_start }) = self.offsets.filter(|_| self.op.is_none()) else { return };
        cx.store.on_leader_offsets(self.partition, self.leader_epoch, high_watermark, log_start);
        cx.has_unsubmitted = true;
    }

    /// If the leader must be told this durable end, returns the batch bytes that it has made durable.
    pub fn acknowledge(&mut self, durable_end: Offset) -> Option<usize> {
        if self.offsets.is_none() || self.op.is_some() || self.acknowledged.replace(durable_end) == Some(durable_end) {
            return None;
        }
        let count = self.in_flight.partition_point(|(next, _)| *next <= durable_end);
        Some(self.in_flight.drain(..count).map(|(_, size)| size).sum())
    }
}

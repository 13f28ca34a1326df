//! The leader's state for one *session*, which copies one partition to one follower in one leader epoch. A `Stream` tracks how
//! much has been sent, and builds the next *frame*: a message with batches, the high watermark and the log start. `sender.rs`
//! decides which session sends next. The *store* is the storage engine that holds the partition.

use super::throttle::LinkThrottle;
use crate::io::SharedSlice;
use crate::protocol::records::batch::{BatchHeader, split_batches};
use crate::replication::frame::{BatchesHeader, FollowerTerms, Frame, LeaderOffsets, Open, SessionId};
use crate::replication::link::Peer;
use crate::replication::outbox::Outbox;
use crate::storage::replica::{ReplicaStatus, Role};
use crate::storage::types::{Durability, Offset};
use crate::storage::{ReadBytes, Store};

/// What the first frame tells the follower to do with its log. See `Continuation`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Start {
    Continue,
    Reset,
    Rebuild,
}

pub struct Stream {
    pub partition: u32,
    leader_epoch: i32,
    /// What the follower has said about itself: its largest batch, whether it acknowledges before syncing, and whether it is
    /// paused.
    pub terms: FollowerTerms,
    /// The offset after the last batch sent.
    pub next: Offset,
    start: Start,
    /// The offsets in the last frame, or `None` before the first.
    sent_offsets: Option<LeaderOffsets>,
    /// The next batches, if they were no longer in memory and have been read from their segment.
    pub read: Option<ReadBytes>,
    /// The size of the next batch, if a read found it larger than a frame.
    pub oversize: usize,
    /// The session is in one of the sender's queues, or is waiting for a read.
    pub is_queued: bool,
    /// The session is in the sender's list of those whose high watermark or log start has changed.
    pub is_offsets_queued: bool,
    /// Consumers are waiting on the follower, as of its last acknowledgement.
    pub has_consumers: bool,
}

impl Stream {
    pub fn new(partition: u32, open: &Open, next: Offset, start: Start) -> Self {
        Self {
            partition,
            leader_epoch: open.leader_epoch,
            terms: open.terms,
            next,
            start,
            sent_offsets: None,
            read: None,
            oversize: 0,
            is_queued: false,
            is_offsets_queued: false,
            has_consumers: false,
        }
    }

    /// The log's offsets. `None` if the session must end, because this node no longer leads in its epoch or has deleted the
    /// next batch.
    pub fn offsets(&self, store: &Store) -> Option<ReplicaStatus> {
        let status = store.replica_status(self.partition)?;
        let is_leading = status.role == Role::Leader && status.leader_epoch == self.leader_epoch;
        (is_leading && self.next >= status.offsets.log_start).then_some(status)
    }

    /// Passes the follower's progress to the store, which advances the high watermark and the ISR from it. Nothing is passed on
    /// for a follower that must not count as in sync: one that is paused, or that still acknowledges from the page cache although
    /// the topic's durability has changed to `fsync`.
    pub fn report(&self, store: &mut Store, peer: Peer, durable_end: Offset, log_start: Offset) {
        assert!(durable_end <= self.next, "a report of records that were not sent must have been rejected earlier");
        let needs_sync = store.partition(self.partition).is_some_and(|log| log.config().durability == Durability::Fsync);
        if self.terms.is_paused || (needs_sync && self.terms.is_buffered) {
            return;
        }
        store.on_follower_log_start(self.partition, peer.node, log_start);
        store.on_follower_progress(self.partition, self.leader_epoch, peer.node, peer.broker_epoch, durable_end);
    }

    /// A follower that the high watermark waits for is never throttled, because that would throttle the producers.
    pub fn is_subject_to(&self, throttle: &LinkThrottle, store: &Store) -> bool {
        let log = store.partition(self.partition);
        log.is_some_and(|log| throttle.partitions.contains(&log.id()) && !log.replica().waits_for(throttle.node))
    }

    pub fn has_batches_to_send(&self, log: &ReplicaStatus) -> bool {
        self.next < log.offsets.log_end && !self.terms.is_paused
    }

    /// Whether the follower has had its first frame. Until then it has nothing to acknowledge.
    pub fn has_started(&self) -> bool {
        self.sent_offsets.is_some()
    }

    /// Whether the follower needs a frame without batches, to learn the current offsets. No such frame is sent first if there are
    /// batches to send. The first frame may tell the follower where to restart its log, and that must be the base of the first
    /// batch, which may be below the log start.
    pub fn needs_offsets(&self, log: &ReplicaStatus) -> bool {
        self.sent_offsets != Some(leader_offsets(log)) && (self.has_started() || !self.has_batches_to_send(log))
    }

    /// Queues a frame with consecutive batches that end at `next`, and returns their count and size. A slice may hold
    /// several batches.
    pub fn push_frame<'batch>(
        &mut self,
        outbox: &mut Outbox,
        session: SessionId,
        log: &ReplicaStatus,
        slices: impl Iterator<Item = &'batch SharedSlice> + Clone,
        next: Offset,
    ) -> (usize, usize) {
        let first = slices.clone().next().map(|slice| BatchHeader::parse(slice.bytes()).expect("stored batches are valid"));
        let base = first.map_or(self.next, |first| self.next.min(Offset(first.base_offset as u64)));
        // Batches are never split, so a follower whose empty log ends inside one has to start again at its base.
        let start = std::mem::replace(&mut self.start, Start::Continue);
        let (is_reset, is_rebuild) = (start != Start::Continue || base < self.next, start == Start::Rebuild);
        // These offsets may come from a damaged segment, so only tests check them.
        debug_assert!((self.next..=log.offsets.log_end).contains(&next), "a session sends the log in order, up to its end");
        let offsets = leader_offsets(log);
        assert!(offsets.held_by_all <= offsets.high_watermark, "only committed records count as held by all (rule 41)");
        let size = slices.clone().map(SharedSlice::size).sum();
        outbox.push(&Frame::Batches { header: BatchesHeader { session, base, is_reset, is_rebuild, offsets }, size });
        slices.clone().for_each(|slice| outbox.push_batches(slice));
        (self.next, self.sent_offsets, self.oversize) = (next, Some(offsets), 0);
        (slices.map(|slice| split_batches(slice.bytes()).count()).sum(), size)
    }
}

fn leader_offsets(log: &ReplicaStatus) -> LeaderOffsets {
    LeaderOffsets { high_watermark: log.offsets.high_watermark, log_start: log.offsets.log_start, held_by_all: log.held_by_all }
}

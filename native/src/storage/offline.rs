//! Takes the log directory offline after a disk failure (DURABILITY.md rule 9). No further append is acknowledged, reads
//! continue, and requests that can no longer complete are failed.
//!
//! ```text
//!   immediately:         a waiting or later append                          ─► rejected as offline; nothing is written
//!                        an append that already has an offset               ─► rejected as unconfirmed
//!                        operation awaiting drain, checkpoint or journal    ─► failed as offline
//!   when its task ends:  operation that is reading or changing files        ─► done, or failed as offline
//!   unaffected:          release that is waiting for its readers            ─► released
//! ```
//! An entry already queued in the journal may still become durable, in which case the next recovery applies it. This run
//! never does, because the request has already been failed.

use super::{AppendError, Event, JournalTag, OfflineCause, Store, StoreError};
use crate::io::IoError;

impl Store {
    /// Permanently stops accepting appends. If the journal failed, acknowledged data is still written to its segments.
    pub(super) fn take_offline(&mut self, error: IoError, cause: OfflineCause) {
        if self.offline.is_some() {
            self.flush_abandoned_direct_appends();
            return;
        }
        self.offline = Some((error, cause));
        self.flush_all();
        self.events.push(Event::Offline { error, cause });
        self.reject_unconfirmed();
        self.reject_all_waiting();
        self.fail_ops();
        for (partition, request_id) in self.handovers.fail_pending() {
            self.events.push(Event::OpFailed { partition, request_id, error: StoreError::Offline });
        }
    }

    /// Handles a journal failure after the store is already offline. Batches that were waiting on direct appends go through
    /// write-back instead.
    fn flush_abandoned_direct_appends(&mut self) {
        if self.journal.failed().is_some() && !std::mem::replace(&mut self.is_journal_lost, true) {
            self.flush_all();
        }
    }

    /// Rejects every unacknowledged append as unconfirmed. It gets no other response later, although it may still become
    /// durable.
    fn reject_unconfirmed(&mut self) {
        let journaled = self.journal.pending().filter_map(|tag| match tag {
            JournalTag::Batch { partition, ack, .. } => Some((*partition, ack.request_id)),
            JournalTag::PartitionOp { .. } | JournalTag::Adopted { .. } | JournalTag::DirectAppend(_) => None,
        });
        let mut unconfirmed: Vec<(u32, u64)> = journaled.collect();
        for (handle, state) in self.partitions.iter_mut() {
            let written = state.unwritten.iter_mut().filter_map(|batch| batch.ack.take());
            let pending_acks = written.chain(state.duplicates.drain(..));
            unconfirmed.extend(pending_acks.map(|ack| (handle, ack.request_id)));
        }
        let rejected = |(partition, request_id)| Event::Rejected { partition, request_id, error: AppendError::Unconfirmed };
        self.events.extend(unconfirmed.into_iter().map(rejected));
    }

    #[must_use]
    pub fn offline(&self) -> Option<(IoError, OfflineCause)> {
        self.offline
    }
}

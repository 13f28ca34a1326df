//! A snapshot of everything that decides what a consumer may read from this replica: the leader, or an in-sync follower.
//!
//! A reader that works in several steps compares the snapshot from its start with a later one, to notice a truncation, a
//! compaction or a change of leader in between.

use super::served;
use crate::storage::ReadError;
use crate::storage::partitions::Partitions;
use crate::storage::types::{Generation, Offset};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ServedOffsets {
    /// The log start offset that clients see. Records from here to `local_start` are in tiered storage.
    pub log_start: Offset,
    pub local_start: Offset,
    pub high_watermark: Offset,
    pub last_stable: Offset,
    /// Every committed record is below this offset. It exceeds `last_stable` only if an open transaction hides such records.
    pub committed_end: Offset,
    /// No aborted transaction has a batch at or above this offset.
    pub aborted_end: Offset,
    pub is_leader: bool,
    /// False on a new leader, until it has committed what its predecessor may have acknowledged.
    pub is_high_watermark_known: bool,
    pub leader_epoch: i32,
    /// Rises with each compaction pass.
    pub generation: Generation,
    pub truncation_count: u32,
}

impl ServedOffsets {
    pub(in crate::storage) fn of(partitions: &Partitions, partition: u32) -> Result<Self, ReadError> {
        let state = served(partitions, partition)?;
        if !state.replica().serves_consumers() {
            return Err(ReadError::NotLeader);
        }
        Ok(Self {
            log_start: state.positions().earliest_offset(),
            local_start: state.log_start(),
            high_watermark: state.high_watermark(),
            last_stable: state.last_stable(),
            committed_end: state.committed_end(),
            aborted_end: state.producers().transactions.aborted.end(),
            is_leader: state.replica().is_leader(),
            is_high_watermark_known: state.replica().is_high_watermark_known(),
            leader_epoch: state.leader_epoch(),
            generation: state.generation(),
            truncation_count: state.recovery().truncation_count(),
        })
    }

    /// The offset at which a read with this isolation level ends.
    #[must_use]
    pub fn end(&self, is_read_committed: bool) -> Offset {
        if is_read_committed { self.last_stable } else { self.high_watermark }
    }

    /// Whether each offset below this high watermark still names the same bytes in the later snapshot.
    #[must_use]
    pub fn has_same_bytes(&self, later: &Self) -> bool {
        (self.generation, self.truncation_count) == (later.generation, later.truncation_count)
            && self.high_watermark <= later.high_watermark
    }

    /// Fails unless a reader that started with the `earlier` snapshot may continue. A follower's reader ends with its leader
    /// epoch. A leader that was truncated has been a follower in between, so its reader must validate its position again.
    pub fn if_unbroken_since(self, earlier: &Self) -> Result<Self, ReadError> {
        let has_same_role = if earlier.is_leader { self.is_leader } else { self.leader_epoch == earlier.leader_epoch };
        let is_unbroken = has_same_role && self.truncation_count == earlier.truncation_count;
        is_unbroken.then_some(self).ok_or(ReadError::NotLeader)
    }
}

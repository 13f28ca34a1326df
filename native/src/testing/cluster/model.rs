//! What is known to be committed in one partition: every batch that was acknowledged with acks=all or read by a consumer, and
//! the highest high watermark of any leader. The model forgets only when a test allows a loss.

use crate::storage::log::partition::Partition;
use crate::storage::types::Offset;
use std::collections::BTreeMap;

/// Every produced batch has different records, so its checksum identifies it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KnownBatch {
    pub next: Offset,
    pub crc: u32,
}

#[derive(Default)]
pub struct Model {
    /// By base offset.
    pub committed: BTreeMap<Offset, KnownBatch>,
    pub high_watermark: Offset,
    /// The leader epoch in which the record below the high watermark was written, if the leader still had it.
    last_epoch: Option<i32>,
    /// The highest offset that a client asked to delete records below.
    pub deleted_below: Offset,
    /// The broker epoch of the process that led in each leader epoch.
    leaders: BTreeMap<i32, u64>,
    /// What leaders of earlier epochs than this one said no longer counts.
    lossy_epoch: Option<i32>,
}

impl Model {
    pub fn has_lost_records(&self) -> bool {
        self.lossy_epoch.is_some()
    }

    /// Whether the log must still hold every batch that was ever committed.
    pub fn is_complete(&self) -> bool {
        !self.has_lost_records() && self.deleted_below == Offset(0)
    }

    pub fn forget_before(&mut self, leader_epoch: i32) {
        self.committed.clear();
        (self.high_watermark, self.last_epoch, self.lossy_epoch) = (Offset(0), None, Some(leader_epoch));
    }

    /// Records that the leader of this epoch called a batch committed.
    pub fn commit(&mut self, leader_epoch: i32, base: Offset, batch: KnownBatch) -> Result<(), String> {
        if Some(leader_epoch) < self.lossy_epoch {
            return Ok(());
        }
        if let Some((other_base, other)) = self.committed.range(..batch.next).next_back()
            && other.next > base
            && (*other_base, *other) != (base, batch)
        {
            return Err(format!("epoch {leader_epoch} committed {batch:?} at {base}, over {other:?} at {other_base}"));
        }
        self.committed.insert(base, batch);
        Ok(())
    }

    pub fn observe(&mut self, broker_epoch: u64, log: &Partition) -> Result<(), String> {
        if log.replica().is_leader() {
            self.on_leader(broker_epoch, log)?;
        }
        self.check_replica(log)
    }

    fn on_leader(&mut self, broker_epoch: u64, log: &Partition) -> Result<(), String> {
        let (leader_epoch, high_watermark) = (log.leader_epoch(), log.high_watermark());
        if *self.leaders.entry(leader_epoch).or_insert(broker_epoch) != broker_epoch {
            return Err(format!("two processes led in epoch {leader_epoch}"));
        }
        // A truncation that began before the election may still lower the high watermark, after records were lost.
        if Some(leader_epoch) >= self.lossy_epoch && high_watermark > self.high_watermark && !log.replica().is_truncating() {
            (self.high_watermark, self.last_epoch) = (high_watermark, log.last_committed_epoch());
        }
        Ok(())
    }

    /// Checks a replica that the controller could elect now.
    pub fn check_candidate(&self, log: &Partition) -> Result<(), String> {
        let (high_watermark, durable_end) = (self.high_watermark, log.local_durable_offset());
        if durable_end < high_watermark {
            return Err(format!("may be elected but is durable only to {durable_end}, below the committed {high_watermark}"));
        }
        let found = (high_watermark > log.log_start()).then(|| log.epochs().epoch_of(high_watermark.signed() - 1));
        match (self.last_epoch, found) {
            (Some(expected), Some(found)) if found != Some(expected) => {
                Err(format!("may be elected but has epoch {found:?} below {high_watermark}, where epoch {expected} is committed"))
            }
            _ => Ok(()),
        }
    }

    fn check_replica(&self, log: &Partition) -> Result<(), String> {
        if !self.has_lost_records() && log.high_watermark() > self.high_watermark {
            return Err(format!("has high watermark {}, but only {} is committed", log.high_watermark(), self.high_watermark));
        }
        if log.log_start() > self.deleted_below {
            return Err(format!("starts at {}, but only records below {} were deleted", log.log_start(), self.deleted_below));
        }
        Ok(())
    }
}

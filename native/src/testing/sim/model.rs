//! The reference model: a simple in-memory log that tracks what was submitted and acknowledged. It knows nothing about files.

use crate::storage::log::partition::Ack;
use crate::storage::types::Durability;
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// A unique id for a batch. The workload stores it in the batch's first record.
pub type ContentId = u64;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KnownBatch {
    pub base: u64,
    pub next: u64,
    pub content: ContentId,
    /// The batch must survive any crash.
    pub is_durable: bool,
}

#[derive(Clone, Debug, Default)]
pub struct PartitionModel {
    pub durability: Durability,
    /// Batches that were acknowledged or found after a recovery, by base offset.
    pub batches: BTreeMap<u64, KnownBatch>,
    pub log_start: u64,
    pub end: u64,
    /// Every batch ever submitted, with its bytes from the attributes field onwards.
    pub submitted: HashMap<ContentId, Vec<u8>>,
    /// Batches removed by a completed truncation, reset or log start change. They must never reappear.
    pub dropped: BTreeSet<ContentId>,
    /// A partition operation that was requested but not acknowledged. It may or may not have taken effect.
    pub pending_op: Option<PendingOp>,
    /// The batch seen at each (leader epoch, offset). There must never be two different ones.
    pub seen: HashMap<(i32, u64), ContentId>,
    pub is_deleted: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PendingOp {
    Truncate { to: u64 },
    LogStart { to: u64 },
    Durability(Durability),
    Reset { to: u64 },
    Delete,
}

impl PartitionModel {
    pub fn acknowledged(&mut self, ack: &Ack, content: ContentId) {
        let is_durable = ack.durability == Durability::Fsync;
        if let Some(known) = self.batches.get(&ack.base.0) {
            assert_eq!(known.content, content, "offset {} is acknowledged for two batches", ack.base);
        }
        if is_durable {
            // An ack implies that every earlier offset is equally durable (rule 13).
            self.batches.range_mut(..ack.base.0).for_each(|(_, batch)| batch.is_durable = true);
        }
        let batch = KnownBatch { base: ack.base.0, next: ack.next.0, content, is_durable };
        let known = self.batches.entry(ack.base.0).or_insert(batch);
        known.is_durable |= is_durable;
        self.end = self.end.max(ack.next.0);
    }

    /// Applies an acknowledged operation. Its effect is guaranteed from now on.
    pub fn complete(&mut self, op: PendingOp) {
        self.pending_op = None;
        match op {
            PendingOp::Truncate { to } => self.truncate(to),
            PendingOp::LogStart { to } => self.log_start = self.log_start.max(to),
            PendingOp::Durability(durability) => {
                self.durability = durability;
                self.batches.values_mut().for_each(|batch| batch.is_durable = true);
            }
            PendingOp::Reset { to } => {
                self.truncate(0);
                self.log_start = to;
                self.end = to;
            }
            PendingOp::Delete => {
                self.truncate(0);
                self.is_deleted = true;
            }
        }
    }

    /// Removes the batches that extend past `to`.
    fn truncate(&mut self, to: u64) {
        let removed: Vec<u64> = self.batches.values().filter(|batch| batch.next > to).map(|batch| batch.base).collect();
        for base in removed {
            let batch = self.batches.remove(&base).expect("the key was just collected");
            self.dropped.insert(batch.content);
        }
        self.end = self.batches.values().next_back().map_or(to.min(self.end), |batch| batch.next);
    }

    /// Replaces the model's state with the recovered state, which has been audited and is durable.
    pub fn adopt(&mut self, log_start: u64, end: u64, durability: Durability, batches: Vec<KnownBatch>) {
        let kept: BTreeSet<ContentId> = batches.iter().map(|batch| batch.content).collect();
        let lost = self.submitted.keys().filter(|content| !kept.contains(content)).copied();
        // A batch that is missing after an audited recovery was never guaranteed, and must not appear later.
        self.dropped.extend(lost);
        self.batches = batches.into_iter().map(|batch| (batch.base, batch)).collect();
        self.log_start = log_start;
        self.end = end;
        self.durability = durability;
        self.pending_op = None;
    }

    pub fn observe(&mut self, leader_epoch: i32, offset: u64, content: ContentId) -> Result<(), String> {
        match self.seen.insert((leader_epoch, offset), content) {
            Some(other) if other != content => {
                Err(format!("epoch {leader_epoch} offset {offset} held batch {other}, now {content}"))
            }
            _ => Ok(()),
        }
    }
}

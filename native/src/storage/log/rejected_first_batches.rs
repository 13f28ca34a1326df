//! Tracks temporarily rejected batches from producers that the partition does not know yet.
//!
//! A log accepts any starting sequence from an unknown producer. Kafka clients, however, have more batches in flight after
//! the first one and rely on those being rejected with it: librdkafka reports the first batch as delivered as soon as a
//! later one is. So until the rejected batch is resent, later sequences are treated as out of order. Entries are limited in
//! number and age; a client that gives up on a batch starts over with a new epoch.

use crate::protocol::records::batch::BatchHeader;
use std::collections::VecDeque;

const COUNT_MAX: usize = 256;
/// How long an entry is kept. This is longer than clients keep retrying.
const EXPIRATION_MS: u64 = 600_000;

#[derive(Clone, Copy)]
struct RejectedBatch {
    producer_id: i64,
    producer_epoch: i16,
    base_sequence: i32,
    at_ms: u64,
}

impl RejectedBatch {
    fn is_expired(&self, now_ms: u64) -> bool {
        now_ms >= self.at_ms + EXPIRATION_MS
    }

    /// Whether this batch precedes the given one in the same epoch, allowing for sequence wraparound.
    fn is_before(&self, producer_epoch: i16, base_sequence: i32) -> bool {
        let distance = base_sequence.wrapping_sub(self.base_sequence) & i32::MAX;
        self.producer_epoch == producer_epoch && (1..1 << 30).contains(&distance)
    }
}

/// The rejected first batches of one partition, used on the shard thread. It allocates no memory while empty.
#[derive(Default)]
pub struct RejectedFirstBatches(VecDeque<RejectedBatch>);

impl RejectedFirstBatches {
    /// Records a batch that was rejected, or whose verification may fail. Only the earliest missing sequence of each producer
    /// is kept.
    pub fn record(&mut self, (producer_id, producer_epoch): (i64, i16), base_sequence: i32, now_ms: u64) {
        if self.find(producer_id).is_some_and(|rejected| rejected.is_before(producer_epoch, base_sequence)) {
            return;
        }
        self.remove(producer_id);
        while self.0.len() == COUNT_MAX || self.0.front().is_some_and(|rejected| rejected.is_expired(now_ms)) {
            self.0.pop_front();
        }
        self.0.push_back(RejectedBatch { producer_id, producer_epoch, base_sequence, at_ms: now_ms });
    }

    /// The rejected sequence that must be stored before this batch, if any. Applies only to producers unknown to the partition.
    #[must_use]
    pub fn missing_before(&self, header: &BatchHeader, now_ms: u64) -> Option<i32> {
        let rejected = self.find(header.producer_id).filter(|rejected| !rejected.is_expired(now_ms))?;
        rejected.is_before(header.producer_epoch, header.base_sequence).then_some(rejected.base_sequence)
    }

    /// Removes a producer's entry once the partition knows the producer.
    pub fn remove(&mut self, producer_id: i64) {
        self.0.retain(|rejected| rejected.producer_id != producer_id);
    }

    /// Removes expired entries. Call it periodically, because every stored batch scans all entries.
    pub fn expire(&mut self, now_ms: u64) {
        self.0.retain(|rejected| !rejected.is_expired(now_ms));
    }

    fn find(&self, producer_id: i64) -> Option<&RejectedBatch> {
        self.0.iter().find(|rejected| rejected.producer_id == producer_id)
    }
}

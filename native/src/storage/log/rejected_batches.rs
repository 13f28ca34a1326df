//! Tracks the batches of idempotent producers that the partition has rejected for a temporary reason (durability.md rule 14).
//!
//! The producer will resend such a batch, and has later ones in flight. Those are *premature*: they must not be stored, even
//! if the log does not know the producer yet, because librdkafka reports the first batch as delivered as soon as a later one
//! is. Nor may they get a sequence error, on which librdkafka starts a new producer epoch and stores its unacknowledged
//! batches a second time. Entries are limited in number and age.
//!
//! During a failover the earlier batch may be where this log cannot see it: at the old leader, or rejected by a gateway. An
//! unknown producer that starts above sequence 0 is therefore asked to retry once. Clients retry their oldest batch first, so
//! the batch that comes next is either the missing one or proves that none is missing.

use crate::protocol::records::batch::BatchHeader;
use std::collections::VecDeque;

const COUNT_MAX: usize = 256;
/// How long an entry is kept. This is longer than clients keep retrying.
const EXPIRATION_MS: u64 = 600_000;
/// More premature batches than two connections can have in flight mean that the producer has abandoned the rejected one. It
/// then needs the sequence error to start a new epoch. ts/gateway/partitions/sequence-guard.ts has the same limit.
pub const PREMATURE_MAX: u8 = 10;

#[derive(Clone, Copy)]
struct RejectedBatch {
    producer_id: i64,
    producer_epoch: i16,
    base_sequence: i32,
    at_ms: u64,
    /// Premature batches since the producer's last rejection for another reason.
    premature_count: u8,
}

/// A rejected batch that must be stored before a later one.
pub struct Missing {
    pub base_sequence: i32,
    pub is_abandoned: bool,
}

impl RejectedBatch {
    fn is_expired(&self, now_ms: u64) -> bool {
        now_ms >= self.at_ms + EXPIRATION_MS
    }

    /// Whether this batch precedes the given one in the same epoch.
    fn is_before(&self, producer_epoch: i16, base_sequence: i32) -> bool {
        self.producer_epoch == producer_epoch && precedes(self.base_sequence, base_sequence)
    }
}

/// The rejected batches of one partition, used on the shard thread. It allocates no memory while empty.
#[derive(Default)]
pub struct RejectedBatches(VecDeque<RejectedBatch>);

impl RejectedBatches {
    /// Records a batch that was rejected, or that may yet be because its transaction coordinator has not confirmed it (KIP-890).
    /// Only the earliest missing sequence of each producer is kept.
    pub fn record(&mut self, (producer_id, producer_epoch): (i64, i16), base_sequence: i32, now_ms: u64) {
        let is_earlier =
            |rejected: &&RejectedBatch| !rejected.is_expired(now_ms) && rejected.is_before(producer_epoch, base_sequence);
        let base_sequence = self.find(producer_id).filter(is_earlier).map_or(base_sequence, |rejected| rejected.base_sequence);
        self.0.retain(|rejected| rejected.producer_id != producer_id);
        while self.0.len() == COUNT_MAX || self.0.front().is_some_and(|rejected| rejected.is_expired(now_ms)) {
            self.0.pop_front();
        }
        self.0.push_back(RejectedBatch { producer_id, producer_epoch, base_sequence, at_ms: now_ms, premature_count: 0 });
    }

    /// Counts a batch that was rejected as premature, or records it if no earlier one is known to be missing.
    pub fn on_premature(&mut self, header: &BatchHeader, now_ms: u64) {
        if self.missing_before(header, now_ms).is_none() {
            return self.record((header.producer_id, header.producer_epoch), header.base_sequence, now_ms);
        }
        let own = self.0.iter_mut().filter(|rejected| rejected.producer_id == header.producer_id);
        own.for_each(|rejected| rejected.premature_count += 1);
    }

    /// Whether this batch of an unknown producer must be retried before it can count as the first. The retry is recognized by the
    /// entry that the rejection leaves. If that entry were evicted, the retry would be rejected again, so no retry is demanded
    /// once the list is half full.
    #[must_use]
    pub fn needs_retry(&self, header: &BatchHeader) -> bool {
        let rejected = self.find(header.producer_id).map(|rejected| (rejected.producer_epoch, rejected.base_sequence));
        header.base_sequence > 0
            && rejected != Some((header.producer_epoch, header.base_sequence))
            && self.0.len() < COUNT_MAX / 2
    }

    #[must_use]
    pub fn missing_before(&self, header: &BatchHeader, now_ms: u64) -> Option<Missing> {
        let rejected = self.find(header.producer_id).filter(|rejected| !rejected.is_expired(now_ms))?;
        let missing = Missing { base_sequence: rejected.base_sequence, is_abandoned: rejected.premature_count >= PREMATURE_MAX };
        rejected.is_before(header.producer_epoch, header.base_sequence).then_some(missing)
    }

    /// Removes the entry of a stored batch's producer. A follower keeps it while it copies the batches before the rejected one.
    pub fn on_stored(&mut self, header: &BatchHeader) {
        self.0.retain(|rejected| {
            let is_same_epoch = rejected.producer_epoch == header.producer_epoch && header.base_sequence >= 0;
            rejected.producer_id != header.producer_id
                || (is_same_epoch && precedes(header.base_sequence, rejected.base_sequence))
        });
    }

    /// Removes expired entries. Call it periodically, because every stored batch scans all entries.
    pub fn expire(&mut self, now_ms: u64) {
        self.0.retain(|rejected| !rejected.is_expired(now_ms));
    }

    fn find(&self, producer_id: i64) -> Option<&RejectedBatch> {
        self.0.iter().find(|rejected| rejected.producer_id == producer_id)
    }
}

/// Whether `one` is the lower sequence number, allowing for wraparound.
fn precedes(one: i32, other: i32) -> bool {
    (1..1 << 30).contains(&(other.wrapping_sub(one) & i32::MAX))
}

//! The producers that may open a transaction in one partition, because their coordinator has confirmed that the partition
//! belongs to it (KIP-890; durability.md rule 33).
//!
//! The guard closes this race:
//! 1. The coordinator confirms that the transaction includes the partition.
//! 2. The transaction times out, and its abort marker is appended.
//! 3. The confirmation arrives, and the batch opens a transaction that no marker will end. It holds back the last stable offset
//!    forever, or its aborted records are committed with the producer's next transaction.
//!
//! A guard is issued before step 1, and step 2 voids it. Only a leader has verifications, and they are never stored.
//!
//! A *guard* is a number that identifies one attempt at verification. `begin` issues it, and `confirm` accepts the coordinator's
//! answer only if the producer's entry still has that number.

use super::OPEN_TRANSACTIONS_MAX;
use std::collections::BTreeMap;

/// How long an entry is kept: Kafka's default for the longest transaction.
const EXPIRATION_MS: u64 = 900_000;

#[derive(Clone, Copy)]
struct Verification {
    guard: u64,
    is_confirmed: bool,
    since_ms: u64,
}

/// Keyed by producer id and epoch. It allocates no memory while empty.
#[derive(Default)]
pub struct Verifications(BTreeMap<(i64, i16), Verification>);

impl Verifications {
    /// Returns the producer's guard. If it has none, that is `unused`, which must be higher than every earlier guard.
    pub fn begin(&mut self, producer: (i64, i16), unused: u64, now_ms: u64) -> u64 {
        if self.0.len() >= OPEN_TRANSACTIONS_MAX && !self.0.contains_key(&producer) {
            // Unconfirmed entries go first, so that made-up producer ids cannot displace a verified producer.
            let oldest = self.0.iter().min_by_key(|(_, entry)| (entry.is_confirmed, entry.guard)).map(|(key, _)| *key);
            self.0.remove(&oldest.expect("the map is full"));
        }
        self.0.entry(producer).or_insert(Verification { guard: unused, is_confirmed: false, since_ms: now_ms }).guard
    }

    /// Returns false if the guard is void.
    pub fn confirm(&mut self, producer: (i64, i16), guard: u64) -> bool {
        self.0.get_mut(&producer).filter(|entry| entry.guard == guard).map(|entry| entry.is_confirmed = true).is_some()
    }

    #[must_use]
    pub fn is_confirmed(&self, producer: (i64, i16)) -> bool {
        self.0.get(&producer).is_some_and(|entry| entry.is_confirmed)
    }

    /// Voids the producer's entries up to and including this epoch.
    pub fn void(&mut self, producer_id: i64, epoch_max: i16) {
        while let Some((&key, _)) = self.0.range((producer_id, i16::MIN)..=(producer_id, epoch_max)).next() {
            self.0.remove(&key);
        }
    }

    pub fn clear(&mut self) {
        self.0.clear();
    }

    /// Visits every entry, so call it only periodically.
    pub fn expire(&mut self, now_ms: u64) {
        self.0.retain(|_, entry| now_ms < entry.since_ms + EXPIRATION_MS);
    }
}

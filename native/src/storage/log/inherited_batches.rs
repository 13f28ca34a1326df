//! Remembers the last batches that each producer wrote under an earlier leader, so that a late retry is recognized.
//!
//! Five batches of history suffice while a producer talks to one leader. After a failover, however, Kafka's Java client can
//! still wait for the old leader's response while the new leader stores any number of later batches. When it finally retries,
//! Kafka responds with a sequence error, and the client retries until its delivery timeout while the partition stands still
//! (KAFKA-9199). The entries here are limited in number and age, and are not persisted.

use super::leader_epochs::LeaderEpochs;
use super::producer_state::{BATCHES_RETAINED, ProducerState, StoredBatch};
use crate::protocol::records::batch::BatchHeader;
use std::collections::VecDeque;

/// One change of leader adds the batches of this many producers, those that wrote last.
const PRODUCERS_MAX: usize = 128;
const COUNT_MAX: usize = 2 * PRODUCERS_MAX * BATCHES_RETAINED;
/// How long an entry is kept. This is longer than clients keep retrying.
const EXPIRATION_MS: u64 = 600_000;

struct Entry {
    batch: StoredBatch,
    leader_epoch: i32,
    at_ms: u64,
}

/// The inherited batches of one partition, on its leader and its followers. It allocates no memory while empty.
#[derive(Default)]
pub struct InheritedBatches {
    /// The leader epoch of the last append.
    leader_epoch: Option<i32>,
    entries: VecDeque<Entry>,
}

impl InheritedBatches {
    /// Called before a batch is recorded in `producers`. Does nothing unless the batch is the first of its leader epoch.
    pub fn before_append(&mut self, leader_epoch: i32, producers: &ProducerState, epochs: &LeaderEpochs, now_ms: u64) {
        if self.leader_epoch.replace(leader_epoch) == Some(leader_epoch) {
            return;
        }
        for batch in producers.recent_batches(PRODUCERS_MAX) {
            let Some(leader_epoch) = epochs.epoch_of(batch.last_offset) else { continue };
            if self.entries.len() == COUNT_MAX {
                self.entries.pop_front();
            }
            self.entries.push_back(Entry { batch, leader_epoch, at_ms: now_ms });
        }
    }

    /// Finds the stored batch that `header` duplicates. An offset and its leader epoch identify a record, so a batch that was
    /// truncated since is not found.
    #[must_use]
    pub fn original_of(&self, header: &BatchHeader, epochs: &LeaderEpochs, log_end: i64) -> Option<StoredBatch> {
        let is_in_log = |entry: &&Entry| {
            entry.batch.last_offset < log_end && epochs.epoch_of(entry.batch.last_offset) == Some(entry.leader_epoch)
        };
        self.entries.iter().filter(|entry| entry.batch.is_original_of(header)).find(is_in_log).map(|entry| entry.batch)
    }

    pub fn expire(&mut self, now_ms: u64) {
        self.entries.retain(|entry| now_ms < entry.at_ms + EXPIRATION_MS);
        self.entries.shrink_to_fit();
    }
}

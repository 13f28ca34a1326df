//! Remembers which keys a leader has appended recently, and so decides conditional writes (decision 0192).
//!
//! A conditional write says: "I have read the log up to this offset. Append my record only if its key has none from there on."
//! The key index cannot answer that, because it lags and runs on other threads. This list is updated by every append, on the
//! thread that assigns offsets.
//!
//! Invariant: `writes` has an entry for every record of the log at or above `known_from`.
//!
//! A wrong "no" only makes the writer read again. That is the answer below `known_from`, and when two keys have the same hash. So
//! nothing is stored or replicated: a leader starts an empty list at its first conditional write.

use crate::protocol::records::decode::Records;
use crate::protocol::records::placement::murmur2;
use crate::protocol::records::scan::INLINE_SIZE_MAX;
use crate::storage::types::Offset;
use std::collections::VecDeque;

/// A writer must get from its read to its append before this many other records do.
const WRITES_MAX: usize = 8192;
/// The list is dropped after this long without a conditional write.
const IDLE_MS_MAX: u64 = 60_000;

pub struct RecentKeys {
    known_from: Offset,
    /// The hash of each record's key, and the end of its batch. Oldest first.
    writes: VecDeque<(u32, Offset)>,
    used_ms: u64,
}

impl RecentKeys {
    #[must_use]
    pub fn new(log_end: Offset) -> Self {
        Self { known_from: log_end, writes: VecDeque::new(), used_ms: 0 }
    }

    /// Whether the log is known to have no record at or after `from` with a key of this batch.
    pub fn are_unchanged(&mut self, batch: &[u8], from: Offset, now_ms: u64) -> bool {
        self.used_ms = now_ms;
        let since = self.writes.iter().rev().take_while(|(_, end)| *end > from);
        let is_unchanged = |hash: &u32| since.clone().all(|(written, _)| written != hash);
        from >= self.known_from && key_hashes(batch).is_some_and(|hashes| hashes.iter().all(is_unchanged))
    }

    /// Takes note of an appended batch, after which the log ends at `end`.
    pub fn add(&mut self, batch: &[u8], end: Offset) {
        let Some(hashes) = key_hashes(batch) else {
            self.known_from = end;
            return;
        };
        for hash in hashes {
            if self.writes.len() == WRITES_MAX {
                self.known_from = self.writes.pop_front().map_or(end, |(_, end)| end).max(self.known_from);
            }
            self.writes.push_back((hash, end));
        }
    }

    #[must_use]
    pub fn is_idle(&self, now_ms: u64) -> bool {
        now_ms >= self.used_ms + IDLE_MS_MAX
    }
}

/// Returns `None` if the batch is too large to decode on the shard's thread.
fn key_hashes(batch: &[u8]) -> Option<Vec<u32>> {
    let records =
        Records::open(batch, INLINE_SIZE_MAX).ok().filter(|records| records.header().records_count <= WRITES_MAX as i32)?;
    records.iter().map(|record| record.ok().map(|record| murmur2(record.key.unwrap_or_default()))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::records::build::{BatchBuilder, NewRecord};
    use crate::protocol::records::compression::Compression;
    use proptest::prelude::*;

    fn batch_of(keys: impl Iterator<Item = u32>, value_size: usize) -> Vec<u8> {
        let value = vec![0; value_size];
        let add = |builder: BatchBuilder, key: u32| {
            builder.record(&NewRecord { timestamp: 0, key: Some(&key.to_le_bytes()), value: Some(&value), headers: &[] })
        };
        keys.fold(BatchBuilder::new().compression(Compression::Lz4), add).finish()
    }

    #[test]
    fn other_keys_do_not_fail_a_condition() {
        let mut recent = RecentKeys::new(Offset(10));
        recent.add(&batch_of(1..3, 1), Offset(12));
        let answers =
            [(0, 10), (2, 10), (2, 12), (0, 9)].map(|(key, from)| recent.are_unchanged(&batch_of(key..=key, 1), Offset(from), 0));
        assert_eq!(answers, [true, false, true, false]);
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(16))]
        #[test]
        fn changed_key_is_never_taken_for_unchanged(batches in prop::collection::vec((0u32..8, 0usize..5), 1..8)) {
            let (mut recent, mut end, mut log) = (RecentKeys::new(Offset(0)), Offset(0), Vec::new());
            for (key, shape) in batches {
                let (others_count, value_size) = [(0, 1), (3, 1), (5000, 0), (9000, 0), (0, 2 << 20)][shape];
                log.push((key, end));
                end = end + u64::from(others_count) + 1;
                recent.add(&batch_of([key].into_iter().chain(100..100 + others_count), value_size), end);
                for (key, offset) in &log {
                    prop_assert!(!recent.are_unchanged(&batch_of(*key..=*key, 1), *offset, 0));
                }
                prop_assert!(recent.are_unchanged(&batch_of(key..=key, 1), end, 0));
            }
        }
    }
}

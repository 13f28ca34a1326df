//! The latest-offset map: the offset of each key's latest record, in the memory of a partition's leader (docs/internals/keys.md).
//!
//! A *conditional write* is a compare-and-set: its record is appended only if its key has not changed (`KeyCondition`). That must
//! be decided as it is appended. The *key index*, the files that list where each key's records are, cannot do that, because it
//! lags and runs on other threads. This map is updated by every append, on the thread that assigns offsets. The append path calls
//! `add` and `meets`, and reads by key call `get` and `learn` through `storage/store/keys.rs`.
//!
//! The map is neither stored nor replicated, and it may lack any key. For such a key, it still knows an offset from which the key
//! has no record, so a reader need only search below that.
//!
//! Say the map starts when the log ends at 100, and key `a` is then written at 104. It answers "at 104" for `a`, and "below 100"
//! for `b`. A reader finds `b` at 37, and reports that with `learn`. If `b` had been written meanwhile, the map would ignore
//! that.
//!
//! Invariant: no key has a record at or above the `end` of its `Latest`, apart from those of aborted transactions.
//!
//! To bound its memory, the map has two generations. Keys that are written or read go to the young one. `forget_oldest` drops the
//! old one, and makes the young one old. Say the young one began at offset 500. No dropped key has been written since then, so
//! the answer for a missing key becomes "below 500".

use crate::protocol::records::batch::BatchHeader;
use crate::protocol::records::decode::Records;
use crate::protocol::records::scan::{DECOMPRESSED_SIZE_MAX, INLINE_SIZE_MAX};
use crate::storage::types::{BatchOffsets, Offset};
use std::collections::HashMap;

/// The most records of one batch that are entered, which is more than fit in an uncompressed MiB if they have keys. A larger
/// batch could take hundreds of MiB of entries, so the map forgets all keys instead and starts again after that batch.
const RECORDS_MAX: i32 = 1 << 17;
/// The memory of an entry apart from its key.
const ENTRY_SIZE: usize = 96;
/// The map is dropped after this long without a lookup, so that unconditional writes stop paying for its upkeep.
const IDLE_MS_MAX: u64 = 600_000;

/// What the map knows about a key's latest record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Latest {
    /// The latest record is at `offset`. It is not transactional, or has committed. It may still be above the high watermark.
    At { offset: Offset, is_tombstone: bool },
    /// The key has no record from this offset on.
    Below(Offset),
}

impl Latest {
    /// The offset from which the key has no record.
    #[must_use]
    pub fn end(self) -> Offset {
        match self {
            Self::At { offset, .. } => offset + 1,
            Self::Below(end) => end,
        }
    }
}

/// What a conditional write requires of its key. Neither condition can become true again once the key has changed, so a duplicate
/// of a write that arrives late is rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyCondition {
    /// The key's latest record is at exactly this offset, and has not been deleted by retention.
    LatestAt(Offset),
    /// The key has no record at or above this offset.
    UnchangedFrom(Offset),
}

pub struct LatestOffsets {
    young: HashMap<Box<[u8]>, Latest>,
    old: HashMap<Box<[u8]>, Latest>,
    /// A key that is in neither generation has no record from here on.
    known_from: Offset,
    /// The end of the log when the young generation began.
    young_from: Offset,
    /// The bytes added to the young generation since `take_added_size`.
    added_size: usize,
    /// When `get` was last called. `is_idle` is true once that is `IDLE_MS_MAX` ago.
    asked_ms: u64,
}

impl LatestOffsets {
    #[must_use]
    pub fn new(log_end: Offset) -> Self {
        Self { young: HashMap::new(), old: HashMap::new(), known_from: log_end, young_from: log_end, added_size: 0, asked_ms: 0 }
    }

    pub fn get(&mut self, key: &[u8], now_ms: u64) -> Latest {
        self.asked_ms = now_ms;
        if let Some(latest) = self.old.remove(key) {
            self.set(key, latest);
        }
        self.young.get(key).copied().unwrap_or(Latest::Below(self.known_from))
    }

    /// Whether the batch has exactly one record, and its key is known to meet the condition. `log` is the range from the
    /// partition's log start to its log end.
    pub fn meets(&mut self, batch: &[u8], condition: KeyCondition, log: std::ops::Range<Offset>, now_ms: u64) -> bool {
        let Ok(records) = Records::open(batch, INLINE_SIZE_MAX) else { return false };
        let Some(Ok(record)) = records.iter().next().filter(|_| records.header().records_count == 1) else { return false };
        match (condition, self.get(record.key.unwrap_or_default(), now_ms)) {
            (KeyCondition::LatestAt(expected), Latest::At { offset, .. }) => offset == expected && offset >= log.start,
            (KeyCondition::LatestAt(_), Latest::Below(_)) => false,
            (KeyCondition::UnchangedFrom(from), latest) => latest.end() <= from && from <= log.end,
        }
    }

    /// Stores what a reader has found by searching the committed records below `read_until`. The result is ignored if the map
    /// already knows the key's offset, or if the key may have a record at or above `read_until`.
    pub fn learn(&mut self, key: &[u8], found: Latest, read_until: Offset, now_ms: u64) {
        if matches!(self.get(key, now_ms), Latest::Below(end) if end <= read_until) {
            self.set(key, found);
        }
    }

    /// Takes note of an appended batch.
    pub fn add(&mut self, batch: &[u8], header: &BatchHeader) {
        if !header.attributes.is_control() && self.try_add(batch, header).is_none() {
            *self = Self { asked_ms: self.asked_ms, ..Self::new(header.next()) };
        }
    }

    /// Returns `None` if the batch has too many records, or is damaged.
    fn try_add(&mut self, batch: &[u8], header: &BatchHeader) -> Option<()> {
        let records = (header.records_count <= RECORDS_MAX).then(|| Records::open(batch, DECOMPRESSED_SIZE_MAX).ok())??;
        for record in records.iter() {
            let record = record.ok()?;
            let offset = Offset(u64::try_from(record.offset).ok()?);
            // Only a reader of the log can tell whether a transaction has committed.
            let latest = if header.attributes.is_transactional() {
                Latest::Below(offset + 1)
            } else {
                Latest::At { offset, is_tombstone: record.value.is_none() }
            };
            self.set(record.key.unwrap_or_default(), latest);
        }
        Some(())
    }

    fn set(&mut self, key: &[u8], latest: Latest) {
        if let Some(known) = self.young.get_mut(key) {
            *known = latest;
            return;
        }
        self.old.remove(key);
        self.young.insert(key.into(), latest);
        self.added_size += ENTRY_SIZE + key.len();
    }

    pub fn take_added_size(&mut self) -> usize {
        std::mem::take(&mut self.added_size)
    }

    /// Forgets the keys that were neither written nor asked for since the previous call.
    pub fn forget_oldest(&mut self, log_end: Offset) {
        self.old = std::mem::take(&mut self.young);
        self.known_from = std::mem::replace(&mut self.young_from, log_end);
    }

    #[must_use]
    pub fn is_idle(&self, now_ms: u64) -> bool {
        now_ms >= self.asked_ms + IDLE_MS_MAX
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::records::build::{BatchBuilder, NewRecord};
    use crate::protocol::records::compression::Compression;
    use proptest::prelude::*;

    fn batch_of(base: Offset, keys: impl Iterator<Item = u32>, value_size: usize) -> Vec<u8> {
        let value = vec![0; value_size];
        let add = |builder: BatchBuilder, key: u32| {
            builder.record(&NewRecord { timestamp: 0, key: Some(&key.to_le_bytes()), value: Some(&value), headers: &[] })
        };
        let mut batch = keys.fold(BatchBuilder::new().compression(Compression::Lz4), add).finish();
        batch[..8].copy_from_slice(&base.0.to_be_bytes());
        batch
    }

    fn append(offsets: &mut LatestOffsets, batch: &[u8]) -> Offset {
        let header = BatchHeader::parse(batch).unwrap();
        offsets.add(batch, &header);
        header.next()
    }

    fn at(offset: u64) -> Latest {
        Latest::At { offset: Offset(offset), is_tombstone: false }
    }

    #[test]
    fn a_condition_holds_only_for_the_latest_offset_or_a_later_position() {
        let mut offsets = LatestOffsets::new(Offset(10));
        append(&mut offsets, &batch_of(Offset(10), 1..3, 1));
        let mut meets =
            |key, condition, start| offsets.meets(&batch_of(Offset(0), key..=key, 1), condition, start..Offset(12), 0);
        let exact = [(1, 10, 0), (1, 11, 0), (1, 9, 0), (1, 10, 11), (0, 9, 0)];
        let exact = exact.map(|(key, offset, start)| meets(key, KeyCondition::LatestAt(Offset(offset)), Offset(start)));
        assert_eq!(exact, [true, false, false, false, false]);
        let since = [(0, 10), (0, 9), (2, 11), (2, 12), (2, 13)];
        let since = since.map(|(key, from)| meets(key, KeyCondition::UnchangedFrom(Offset(from)), Offset(0)));
        assert_eq!(since, [true, false, false, true, false]);
    }

    #[test]
    fn only_a_batch_of_very_many_records_makes_it_forget_other_keys() {
        let mut offsets = LatestOffsets::new(Offset(0));
        let mut end = append(&mut offsets, &batch_of(Offset(0), 0..1, 1));
        for (count, value_size) in [(1, 2 << 20), (20_000, 1)] {
            end = append(&mut offsets, &batch_of(end, 1..=count, value_size));
            assert_eq!(offsets.get(&0u32.to_le_bytes(), 0), at(0));
        }
        end = append(&mut offsets, &batch_of(end, 0..=RECORDS_MAX.unsigned_abs(), 0));
        assert_eq!(offsets.get(&0u32.to_le_bytes(), 0), Latest::Below(end));
    }

    #[test]
    fn a_used_key_outlives_the_others() {
        let mut offsets = LatestOffsets::new(Offset(0));
        let end = append(&mut offsets, &batch_of(Offset(0), 0..2, 1));
        offsets.forget_oldest(end);
        offsets.get(&0u32.to_le_bytes(), 0);
        offsets.forget_oldest(end);
        assert_eq!([0u32, 1].map(|key| offsets.get(&key.to_le_bytes(), 0)), [at(0), Latest::Below(end)]);
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]
        #[test]
        fn an_answer_is_never_wrong(steps in prop::collection::vec((0u32..4, 0usize..12, 0u64..4), 1..24)) {
            let (mut offsets, mut end, mut log) = (LatestOffsets::new(Offset(0)), Offset(0), Vec::new());
            for (key, step, delay) in steps {
                let latest_below = |log: &[(u32, Offset)], key, until| {
                    log.iter().rfind(|&&(written, offset)| written == key && offset < until).map(|(_, offset)| offset.0)
                };
                if step < 3 {
                    offsets.forget_oldest(end);
                } else if step < 7 {
                    // The reader has missed the last few records.
                    let until = Offset(end.0.saturating_sub(delay));
                    offsets.learn(&key.to_le_bytes(), latest_below(&log, key, until).map_or(Latest::Below(Offset(0)), at), until, 0);
                } else {
                    let (others_count, value_size) = [(0, 1), (0, 1), (2, 1), (200, 0), (0, 2 << 20)][step - 7];
                    log.push((key, end));
                    end = append(&mut offsets, &batch_of(end, [key].into_iter().chain(100..100 + others_count), value_size));
                }
                let asked = (key + 1) % 4;
                match (offsets.get(&asked.to_le_bytes(), 0), latest_below(&log, asked, end)) {
                    (Latest::Below(below), actual) => prop_assert!(actual.is_none_or(|offset| offset < below.0)),
                    (known, actual) => prop_assert_eq!(Some(known), actual.map(at)),
                }
            }
        }
    }
}

//! The latest record of each key of a partition, in offset order. Tombstones are kept like other records.
//!
//! The map has exactly the keys whose latest record is at or after `base`. New records are added at the end, and older parts of
//! the log at the start. Eviction drops the oldest entries and raises `base`. A cursor below `base` reads the log up to there.

use super::filter::Filter;
use super::payload::{Selected, SelectedRecords};
use crate::storage::types::Offset;
use rustc_hash::FxHashMap;
use siphasher::sip128::SipHasher13;
use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::Arc;

/// Bytes for one key, apart from its record: two map slots at half load, and the allocation's header.
const ENTRY_OVERHEAD: usize = 200;

/// Stands for a key, as in compaction. Its hash function has a secret seed, so a client cannot make two keys collide.
pub type KeyHash = u128;

/// What all latest values of a node share.
pub struct LatestMemory {
    pub size: AtomicUsize,
    pub size_max: AtomicUsize,
    hasher: SipHasher13,
}

impl Default for LatestMemory {
    fn default() -> Self {
        let random = RandomState::new();
        let hasher = SipHasher13::new_with_keys(random.hash_one(0), random.hash_one(1));
        Self { size: AtomicUsize::new(0), size_max: AtomicUsize::new(0), hasher }
    }
}

impl LatestMemory {
    pub fn hash(&self, key: Option<&[u8]>) -> KeyHash {
        key.map_or(0, |key| self.hasher.hash(key).as_u128())
    }
}

pub struct LatestValues {
    memory: Arc<LatestMemory>,
    by_key: FxHashMap<KeyHash, Offset>,
    by_offset: BTreeMap<Offset, (KeyHash, Selected)>,
    base: Offset,
    evicted_below: Offset,
    evictions_count: u64,
    size: usize,
}

impl LatestValues {
    pub fn new(memory: Arc<LatestMemory>, base: Offset) -> Self {
        let (by_key, by_offset) = Default::default();
        Self { memory, by_key, by_offset, base, evicted_below: Offset(0), evictions_count: 0, size: 0 }
    }

    pub fn base(&self) -> Offset {
        self.base
    }

    /// No entry at or after this offset has ever been evicted. Unlike `base`, it does not fall when older records are loaded.
    pub fn evicted_below(&self) -> Offset {
        self.evicted_below
    }

    pub fn evictions_count(&self) -> u64 {
        self.evictions_count
    }

    pub fn size(&self) -> usize {
        self.size
    }

    pub fn has(&self, key: Option<&[u8]>) -> bool {
        self.by_key.contains_key(&self.memory.hash(key))
    }

    /// The record at this offset, unless it was replaced or evicted.
    pub fn at(&self, offset: Offset) -> Option<&Selected> {
        self.by_offset.get(&offset).map(|(_, record)| record)
    }

    /// Whether the map holds the latest record of every wanted key from `from` on, so that the log need not be read.
    pub fn covers(&self, from: Offset, filter: &Filter) -> bool {
        from >= self.base || filter.exact_keys().is_some_and(|keys| keys.iter().all(|key| self.has(Some(key))))
    }

    pub fn put(&mut self, key: Option<&[u8]>, record: Selected) {
        assert!(record.offset >= self.base, "records are added in offset order");
        self.insert(self.memory.hash(key), record);
    }

    fn insert(&mut self, key: KeyHash, record: Selected) {
        let replaced = self.by_key.insert(key, record.offset).and_then(|offset| self.by_offset.remove(&offset));
        self.resize(self.size + size_of_entry(&record) - replaced.map_or(0, |(_, old)| size_of_entry(&old)));
        self.by_offset.insert(record.offset, (key, record));
    }

    /// Takes over up to `count_max` of the newest entries of `older`, whose part of the log ends at `base`. Returns true once
    /// it has them all.
    pub fn prepend(&mut self, older: &mut Self, count_max: usize) -> bool {
        for _ in 0..count_max {
            let Some((offset, (key, record))) = older.by_offset.pop_last() else {
                self.base = older.base;
                return true;
            };
            older.resize(older.size - size_of_entry(&record));
            self.base = offset;
            if !self.by_key.contains_key(&key) {
                self.insert(key, record);
            }
        }
        false
    }

    /// Adds the matching entries from `from` on to `records`, until that is full or `budget` entries have been looked at. Returns
    /// the offset to continue at, or `None` at the end.
    pub fn select(&self, from: Offset, filter: &Filter, budget: &mut usize, records: &mut SelectedRecords) -> Option<Offset> {
        let mut entries = self.by_offset.range(from..).map(|(_, (_, record))| record);
        if let Some(keys) = filter.exact_keys().filter(|keys| entries.clone().nth(keys.len()).is_some()) {
            let found = keys.iter().filter_map(|key| self.by_key.get(&self.memory.hash(Some(key))));
            let mut offsets: Vec<Offset> = found.copied().filter(|offset| *offset >= from).collect();
            offsets.sort_unstable();
            *budget = budget.saturating_sub(keys.len());
            return offsets.into_iter().find(|offset| !records.add(&self.by_offset[offset].1));
        }
        let left_out = entries.find(|record| {
            let is_spent = std::mem::replace(budget, budget.saturating_sub(1)) == 0;
            is_spent || (filter.matches_key(record.key()) && !records.add(record))
        });
        left_out.map(|record| record.offset)
    }

    /// Drops the oldest entries, of at least this size if there are enough. Returns their size.
    pub fn evict(&mut self, size: usize) -> usize {
        let mut evicted_size = 0;
        while evicted_size < size {
            let Some((offset, (key, record))) = self.by_offset.pop_first() else { break };
            self.by_key.remove(&key);
            self.base = Offset(offset.0 + 1);
            evicted_size += size_of_entry(&record);
        }
        self.by_key.shrink_to(2 * self.by_key.len());
        self.resize(self.size - evicted_size);
        self.evicted_below = self.evicted_below.max(self.base);
        self.evictions_count += 1;
        evicted_size
    }

    /// Removes all entries. The map then holds only the records that are added from `base` on.
    pub fn restart(&mut self, base: Offset) {
        self.evict(self.size);
        self.base = base;
    }

    fn resize(&mut self, size: usize) {
        if size != self.size {
            self.memory.size.fetch_add(size.wrapping_sub(self.size), Relaxed);
            self.size = size;
        }
    }
}

impl Drop for LatestValues {
    fn drop(&mut self) {
        self.resize(0);
    }
}

fn size_of_entry(record: &Selected) -> usize {
    ENTRY_OVERHEAD + record.size()
}

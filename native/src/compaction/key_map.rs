//! The hash table in which a compaction pass finds the latest record of each key, in bounded memory. It maps a key to that
//! record's *number*: `survey.rs` counts the records that it reads as 0, 1, 2 and so on.
//!
//! A key is represented by its 128-bit SipHash under a secret that is new for every pass. Two keys with the same hash would
//! lose the older key's value. The chance of that is below 2^-80 for a pass over ten million keys, and a producer that does
//! not know the secret cannot improve on it.
//!
//! The tables use linear probing and grow by doubling, so few keys take little memory and stay in the CPU's caches. There are
//! several tables because growing one briefly needs both its old and its new slots.

use crate::io::prefetch;
use siphasher::sip128::SipHasher13;

const TABLES_COUNT: usize = 16;
/// Below this size there is only one table, because keys would spread too unevenly over several.
const SPLIT_SIZE_MIN: usize = 256 << 10;
const SLOTS_INITIAL: usize = 64;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct KeyHash([u32; 4]);

#[derive(Clone, Copy, Default)]
struct Slot {
    hash: KeyHash,
    /// The record's number plus one. 0 marks a free slot.
    value: u32,
}

#[derive(Debug, PartialEq, Eq)]
pub struct MapFull;

pub struct KeyMap {
    hasher: SipHasher13,
    tables: Vec<Table>,
    slots_max: usize,
}

struct Table {
    slots: Vec<Slot>,
    count: usize,
}

impl KeyMap {
    pub fn new(size_max: usize, hash_key: &[u8; 16]) -> Self {
        let tables_count = if size_max < SPLIT_SIZE_MIN { 1 } else { TABLES_COUNT };
        // The memory is divided into one part per table and a spare one, for the old slots of the table that is growing. A table
        // needs at least two slots to hold one key, because lookups stop at a free slot.
        let slots_max = (size_max / (tables_count + 1) / size_of::<Slot>()).clamp(2, u32::MAX as usize);
        let tables = (0..tables_count).map(|_| Table::new(SLOTS_INITIAL.min(slots_max))).collect();
        Self { hasher: SipHasher13::new_with_key(hash_key), tables, slots_max }
    }

    /// Also starts loading the key's slot into the CPU's cache. Hash several keys before looking up the first.
    #[inline]
    pub fn hash(&self, key: &[u8]) -> KeyHash {
        let hash = self.hasher.hash(key);
        let hash = KeyHash([hash.h1 as u32, (hash.h1 >> 32) as u32, hash.h2 as u32, (hash.h2 >> 32) as u32]);
        let table = &self.tables[self.table_index(hash)];
        prefetch(&table.slots[table.home(hash)]);
        hash
    }

    /// Returns the number that the key had before.
    #[inline]
    pub fn insert(&mut self, hash: KeyHash, number: u32) -> Result<Option<u32>, MapFull> {
        let index = self.table_index(hash);
        let table = &mut self.tables[index];
        let mut at = table.find(hash);
        let previous = table.slots[at].value.checked_sub(1);
        if previous.is_none() {
            while !table.has_room() {
                table.grow(self.slots_max)?;
                at = table.find(hash);
            }
            table.count += 1;
        }
        table.slots[at] = Slot { hash, value: number + 1 };
        Ok(previous)
    }

    #[inline]
    pub fn contains(&self, hash: KeyHash) -> bool {
        let table = &self.tables[self.table_index(hash)];
        table.slots[table.find(hash)].value != 0
    }

    pub fn count(&self) -> usize {
        self.tables.iter().map(|table| table.count).sum()
    }

    #[inline]
    fn table_index(&self, hash: KeyHash) -> usize {
        hash.0[1] as usize & (self.tables.len() - 1)
    }
}

impl Table {
    fn new(slots_count: usize) -> Self {
        Self { slots: vec![Slot::default(); slots_count], count: 0 }
    }

    /// Whether another key leaves a fifth of the slots free, which keeps probes short.
    fn has_room(&self) -> bool {
        (self.count + 1) * 5 <= self.slots.len() * 4
    }

    #[inline]
    fn home(&self, hash: KeyHash) -> usize {
        ((u64::from(hash.0[0]) * self.slots.len() as u64) >> 32) as usize
    }

    /// The slot that holds the hash, or the free slot where it belongs.
    #[inline]
    fn find(&self, hash: KeyHash) -> usize {
        let mut at = self.home(hash);
        while self.slots[at].value != 0 && self.slots[at].hash != hash {
            at = if at + 1 == self.slots.len() { 0 } else { at + 1 };
        }
        at
    }

    #[cold]
    fn grow(&mut self, slots_max: usize) -> Result<(), MapFull> {
        if self.slots.len() == slots_max {
            return Err(MapFull);
        }
        let grown = vec![Slot::default(); (self.slots.len() * 2).min(slots_max)];
        for slot in std::mem::replace(&mut self.slots, grown).into_iter().filter(|slot| slot.value != 0) {
            let at = self.find(slot.hash);
            self.slots[at] = slot;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fill(map: &mut KeyMap) -> u32 {
        (0u32..).find(|key| map.insert(map.hash(&key.to_le_bytes()), *key).is_err()).expect("the map is bounded")
    }

    #[test]
    fn a_full_map_is_within_its_size_and_still_updates_its_keys() {
        for size_max in [200, 5000, SPLIT_SIZE_MIN] {
            let mut map = KeyMap::new(size_max, &[1; 16]);
            let count = fill(&mut map);
            let slots: usize = map.tables.iter().map(|table| table.slots.capacity()).sum();
            assert!((slots + map.slots_max) * size_of::<Slot>() <= size_max);
            assert!(count as usize >= size_max / if size_max < SPLIT_SIZE_MIN { 51 } else { 32 }, "{count} keys in {size_max}");
            assert_eq!(map.count(), count as usize);
            assert!((0..count).all(|key| map.insert(map.hash(&key.to_le_bytes()), 0) == Ok(Some(key))));
            assert!(!map.contains(map.hash(&count.to_le_bytes())));
        }
    }

    #[test]
    fn the_smallest_map_takes_one_key() {
        assert_eq!(fill(&mut KeyMap::new(0, &[1; 16])), 1);
    }

    #[test]
    fn hashes_that_differ_in_any_one_word_are_different_keys() {
        let mut map = KeyMap::new(5000, &[1; 16]);
        for hash in [[0, 0, 0, 0], [1, 0, 0, 0], [0, 1, 0, 0], [0, 0, 1, 0], [0, 0, 0, 1]] {
            assert_eq!(map.insert(KeyHash(hash), 0), Ok(None));
        }
    }

    #[test]
    fn the_hash_depends_on_the_secret() {
        assert_ne!(KeyMap::new(0, &[1; 16]).hash(b"key"), KeyMap::new(0, &[2; 16]).hash(b"key"));
    }
}

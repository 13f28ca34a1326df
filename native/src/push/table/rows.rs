//! Stores the rows of a view. A *view* is the node's copy in memory of a topic, and a *row* is the latest record of one key in
//! one partition. Each change gets the next *sequence number*. A *table*, which keeps a client's copy of some keys up to date,
//! first needs the rows by key, and then the rows that have changed after some sequence number. So there is an index for each.
//!
//! Each row is listed once, under its latest change. Say `a` changes at 41, `b` at 42, and `a` again at 43. The changes after 40
//! are then `b` and `a`, and the entry for 41 is gone. Memory therefore depends on the number of keys, and not on the write rate.
//!
//! A tombstone is a row too, so that a table that is behind learns of the deletion. Old tombstones are dropped eventually, as are
//! the oldest rows of a view that does not fit in memory. `forgotten` is the highest sequence number that was dropped in that
//! way. Say it is 42. A table at 41 has missed a change, and must load its rows again or read the log. A table at 42 can go on.

use super::Sequence;
use crate::protocol::websocket::{Rank, RowFields, encode_row};
use crate::push::payload::{RECORD_SIZE_MAX, TIMESTAMP_LIMIT};
use crate::push::walk::Record;
use crate::storage::types::Offset;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{self, Excluded, Unbounded};
use std::sync::Arc;

/// The memory of a row apart from its bytes: its entries in both trees, and three allocations.
const ROW_OVERHEAD: usize = 216;

pub type Key = Arc<[u8]>;

/// The latest record of a key in one partition.
pub struct Row {
    pub sequence: Sequence,
    pub partition: u32,
    pub offset: Offset,
    pub timestamp: i64,
    pub is_tombstone: bool,
    pub encoded: Box<[u8]>,
}

/// Returns the value by which rows are ordered from oldest to newest. A timestamp that is out of range counts as the oldest.
pub fn rank_of(partition: u32, offset: Offset, timestamp: i64) -> Rank {
    Rank {
        timestamp_ms: u64::try_from(timestamp).ok().filter(|timestamp| *timestamp < TIMESTAMP_LIMIT),
        partition,
        offset: offset.0,
    }
}

/// Encodes a record as it is sent to clients. A record that is too large is sent without its value and headers. If it was too
/// large even to keep, it arrives here with an empty body.
pub fn row_of(partition: u32, key: Option<&[u8]>, record: &Record) -> Box<[u8]> {
    let is_too_large = record.body.is_empty() || record.body.len() > RECORD_SIZE_MAX;
    let value = record.value.filter(|_| !is_too_large);
    let fields = RowFields { key, value, rank: rank_of(partition, record.offset, record.timestamp), is_too_large };
    encode_row(&fields, record.headers().take_while(|_| !is_too_large))
}

#[derive(Default)]
pub struct Rows {
    /// A key has several rows only if it was written to several partitions.
    by_key: BTreeMap<Key, Vec<Row>>,
    by_sequence: BTreeMap<Sequence, (Key, u32)>,
    /// The tombstones that may be forgotten.
    tombstones: BTreeSet<Sequence>,
    size: usize,
    /// The last change whose row was dropped although the log still has it.
    forgotten: Sequence,
}

impl Rows {
    /// Returns an empty store, for a view that has dropped all changes up to `forgotten`.
    pub fn after(forgotten: Sequence) -> Self {
        Self { forgotten, ..Self::default() }
    }

    pub fn size(&self) -> usize {
        self.size
    }

    pub fn forgotten(&self) -> Sequence {
        self.forgotten
    }

    pub fn get(&self, key: &[u8]) -> &[Row] {
        self.by_key.get(key).map_or(&[], Vec::as_slice)
    }

    pub fn keys_from(&self, start: Bound<&[u8]>) -> impl Iterator<Item = (&Key, &Vec<Row>)> + use<'_> {
        self.by_key.range::<[u8], _>((start, Unbounded))
    }

    /// The sequence number, key and partition of each row that has changed since, oldest first.
    pub fn changes_after(&self, sequence: Sequence) -> impl Iterator<Item = (Sequence, &Key, u32)> {
        self.by_sequence.range((Excluded(sequence), Unbounded)).map(|(sequence, (key, partition))| (*sequence, key, *partition))
    }

    pub fn insert(&mut self, key: &[u8], row: Row) {
        let (sequence, partition) = (row.sequence, row.partition);
        self.size += memory_of(key, &row);
        self.tombstones.extend(row.is_tombstone.then_some(sequence));
        let known = self.by_key.get_mut(key).and_then(|rows| rows.iter_mut().find(|old| old.partition == partition));
        let key = match known {
            Some(old) => {
                let old = std::mem::replace(old, row);
                self.unlist(&old)
            }
            None => {
                let entry = self.by_key.entry(key.into());
                let key = Arc::clone(entry.key());
                entry.or_insert_with(|| Vec::with_capacity(1)).push(row);
                key
            }
        };
        self.by_sequence.insert(sequence, (key, partition));
    }

    pub fn remove(&mut self, key: &[u8], partition: u32) -> Option<Row> {
        let rows = self.by_key.get_mut(key)?;
        let row = rows.swap_remove(rows.iter().position(|row| row.partition == partition)?);
        if rows.is_empty() {
            self.by_key.remove(key);
        }
        self.unlist(&row);
        Some(row)
    }

    fn unlist(&mut self, row: &Row) -> Key {
        let (key, _) = self.by_sequence.remove(&row.sequence).expect("every row is listed");
        self.tombstones.remove(&row.sequence);
        self.size -= memory_of(&key, row);
        key
    }

    fn forget(&mut self, sequence: Sequence) -> Option<Row> {
        let (key, partition) = self.by_sequence[&sequence].clone();
        self.forgotten = self.forgotten.max(sequence);
        self.remove(&key, partition)
    }

    /// Forgets the oldest rows until at most this many bytes are left.
    pub fn shrink_to(&mut self, size_max: usize) {
        while self.size > size_max {
            self.forget(*self.by_sequence.keys().next().expect("only rows take memory"));
        }
    }

    /// Forgets the oldest tombstone if they outnumber both the values and `kept_count`. A tombstone stays if it hides a value in
    /// another partition.
    pub fn forget_tombstone(&mut self, kept_count: usize) -> Option<Row> {
        if self.tombstones.len() <= kept_count.max(self.by_sequence.len() / 2) {
            return None;
        }
        let sequence = self.tombstones.pop_first()?;
        let hides_value = self.get(&self.by_sequence[&sequence].0).iter().any(|row| !row.is_tombstone);
        (!hides_value).then(|| self.forget(sequence))?
    }
}

fn memory_of(key: &[u8], row: &Row) -> usize {
    ROW_OVERHEAD + key.len() + row.encoded.len()
}

//! Runs the shipped key index beside the scenario of `compaction.rs`, damages its files, and compares its reads with a scan.

use super::harness::Harness;
use crate::io::disk::sim::{Random, SimDisk};
use crate::key_index::{Found, KeyIndex, Limits, LogView, Query, Shared};
use crate::protocol::records::build::{BatchBuilder, NewRecord};
use crate::protocol::records::compression::Compression;
use crate::protocol::records::decode::Records;
use crate::protocol::records::key_set::{KEY_SIZE_MAX, KeySet};
use crate::storage::Store;
use crate::storage::types::{BatchOffsets, Offset};
use crate::testing::cleaner::{StoredBatch, decode};
use crate::testing::transactions::{logged, outcomes};
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

#[derive(Clone, Debug, PartialEq, Eq)]
struct Row {
    offset: Offset,
    timestamp: i64,
    key: Option<Vec<u8>>,
    value: Option<Vec<u8>>,
}

pub struct KeyReads {
    random: Random,
    shared: Arc<Shared>,
    index: Option<KeyIndex>,
    is_due: bool,
    now_ms: u64,
    pub is_compacted: bool,
    /// The records that came from the index, and those for which it sent the reader to the log.
    pub selected_count: usize,
    pub scanned_count: usize,
    /// The selects that ended in the middle of a pass.
    pub unfinished_count: usize,
}

impl KeyReads {
    #[must_use]
    pub fn new(seed: u64) -> Self {
        let (mut random, shared) = (Random::new(!seed), Shared::new(Limits::SMALL));
        Self {
            is_compacted: random.coin(),
            random,
            shared,
            index: None,
            is_due: false,
            now_ms: 0,
            selected_count: 0,
            scanned_count: 0,
            unfinished_count: 0,
        }
    }

    pub fn restart(&mut self) {
        (self.index, self.is_due) = (None, false);
    }

    /// Keys that are prefixes of each other, and a few that differ only after the index has cut them off.
    fn key(&mut self) -> Vec<u8> {
        let start = vec![b'a'; if self.random.chance(0.05) { KEY_SIZE_MAX } else { 0 }];
        start.into_iter().chain((0..self.random.below(4)).map(|_| [0, b'a', 0xff][self.random.below(3) as usize])).collect()
    }

    pub fn batch(&mut self, builder: BatchBuilder) -> Vec<u8> {
        let mut builder = builder.compression(if self.random.chance(0.3) { Compression::Snappy } else { Compression::None });
        for _ in 0..self.random.between(1, 3) {
            let (key, value) = (self.key(), self.random.number().to_le_bytes());
            let key = (self.is_compacted || self.random.chance(0.9)).then_some(&key[..]);
            let value = self.random.chance(0.8).then_some(&value[..]);
            builder.push(&NewRecord { timestamp: self.random.below(30) as i64, key, value, headers: &[] });
        }
        builder.finish()
    }

    /// The indexer often works with a view that is out of date. Returns true if it is time for a check.
    pub fn step(&mut self, disk: &SimDisk, harness: &Harness, store: &Store) -> bool {
        match self.random.below(100) {
            0..25 => self.update(store),
            25..90 => self.run_indexer(harness),
            90 | 91 => self.damage(disk),
            _ => return true,
        }
        false
    }

    fn update(&mut self, store: &Store) {
        let log = Arc::new(LogView::of(store, 0).expect("the partition exists"));
        self.now_ms += self.random.below(3000);
        self.is_due |= self.index.get_or_insert_with(|| KeyIndex::new(&self.shared, Arc::clone(&log))).update(log, self.now_ms);
    }

    fn run_indexer(&mut self, harness: &Harness) {
        self.is_due = self.is_due && self.index.as_ref().is_some_and(|index| index.step((harness.io_factory)().as_mut()));
    }

    fn damage(&mut self, disk: &SimDisk) {
        let mut files = disk.files();
        files.retain(|path, bytes| !bytes.is_empty() && path.extension().is_some_and(|suffix| suffix == "keys"));
        let mut pick = || files.iter().nth(self.random.below(files.len().max(1) as u64) as usize);
        let Some(((path, bytes), (_, other))) = pick().zip(pick()) else { return };
        let position = self.random.below(bytes.len() as u64);
        match self.random.below(5) {
            0 => disk.remove_file(path),
            1 => disk.set_file_size(path, position),
            2 => disk.put_file(path, other),
            _ => disk.flip_bit(path, position, 3),
        }
    }

    /// `stored` is the whole log.
    ///
    /// # Errors
    /// A description of the wrong read.
    pub fn check(&mut self, harness: &Harness, store: &Store, stored: &[StoredBatch]) -> Result<(), String> {
        let log = store.partition(0).expect("the partition exists");
        let outcomes = outcomes(&stored.iter().map(|batch| logged(&batch.bytes)).collect::<Vec<_>>(), log.end());
        let (start, end) = (log.log_start().0, log.last_stable().max(log.log_start()).0);
        for _ in 0..4 {
            self.update(store);
            let from = if self.random.coin() { start } else { self.random.between(start, end) };
            let range = Offset(from)..Offset(if self.random.coin() { end } else { self.random.between(from, end) });
            let query = self.query(range.start);
            let is_visible = |batch: &&StoredBatch| {
                outcomes.get(&batch.header.base()).is_some_and(|outcome| !query.is_committed || *outcome == Some(true))
            };
            let has_key =
                |row: &Row| query.keys.as_ref().is_none_or(|keys| row.key.as_ref().is_some_and(|key| keys.contains(key)));
            let matching: Vec<Row> = stored
                .iter()
                .filter(is_visible)
                .flat_map(rows_of)
                .filter(|row| range.contains(&row.offset) && has_key(row))
                .collect();
            let read = self.read(harness, &query, range.clone(), &matching);
            let invented = read.iter().find(|row| !matching.contains(row));
            let missed = required(&query, matching).into_iter().find(|row| !read.contains(row));
            if invented.is_some() || missed.is_some() || !read.is_sorted_by(|one, next| one.offset < next.offset) {
                return Err(format!("{query:?} in {range:?} invented {invented:?} and missed {missed:?}"));
            }
        }
        Ok(())
    }

    fn query(&mut self, from: Offset) -> Query {
        let mut some =
            |count| (0..self.random.below(count)).map(|_| self.key().into_iter().take(KEY_SIZE_MAX).collect()).collect();
        let (keys, kind) = (KeySet::new(some(5), some(3)), self.random.below(3));
        let (keys, is_committed) = (self.random.chance(0.7).then_some(keys), kind == 0 || self.random.coin());
        Query { keys, is_committed, is_latest: kind == 0, sampling: (kind == 1).then_some((10, from)) }
    }

    /// Reads as a gateway does. Where the index has nothing, it takes one offset from the scan. Between its selects, runs
    /// are merged, and other clients leave their plans and passes behind.
    fn read(&mut self, harness: &Harness, query: &Query, mut range: Range<Offset>, scan: &[Row]) -> Vec<Row> {
        let (mut rows, size_max) = (Vec::new(), [1, 200, 1 << 20][self.random.below(3) as usize]);
        while !range.is_empty() {
            let (index, count) = (self.index.as_ref().expect("the index is open"), rows.len());
            let found = index.select((harness.io_factory)().as_mut(), 0, query, range.clone(), size_max).found;
            if let Found::Unfinished = found {
                self.unfinished_count += 1;
            } else if let Found::Records { batches, next, .. } = found {
                let batches = decode(&batches).expect("valid batches");
                assert!(range.start < next && next <= range.end && batches.last().is_some_and(|last| last.header.next() == next));
                rows.extend(batches.iter().flat_map(rows_of));
                (range.start, self.selected_count) = (next, self.selected_count + rows.len() - count);
            } else {
                rows.extend(scan.iter().find(|row| row.offset == range.start).cloned());
                (range.start, self.scanned_count) = (range.start + 1, self.scanned_count + rows.len() - count);
            }
            if self.random.chance(0.2) {
                self.run_indexer(harness);
            }
            if self.random.chance(0.2) {
                let other = if self.random.chance(0.2) { query.clone() } else { self.query(range.start) };
                let index = self.index.as_ref().expect("the index is open");
                index.select((harness.io_factory)().as_mut(), self.random.between(1, 3), &other, range.clone(), size_max);
            }
        }
        rows
    }
}

fn rows_of(batch: &StoredBatch) -> Vec<Row> {
    let records = Records::open(&batch.bytes, 1 << 20).expect("a valid batch");
    let rows = records.iter().map(|record| record.expect("a valid record")).map(|record| Row {
        offset: Offset(record.offset as u64),
        timestamp: record.timestamp,
        key: record.key.map(<[u8]>::to_vec),
        value: record.value.map(<[u8]>::to_vec),
    });
    rows.collect()
}

/// The matching records that the query does not allow leaving out.
fn required(query: &Query, mut rows: Vec<Row>) -> Vec<Row> {
    let mut seen = BTreeSet::new();
    if query.is_latest {
        rows.reverse();
        rows.retain(|row| seen.insert((row.key.clone(), 0)));
    } else if let Some((interval_ms, _)) = query.sampling {
        rows.retain(|row| seen.insert((row.key.clone(), row.timestamp / i64::from(interval_ms))));
    }
    rows
}

//! The transactions of one partition, derived from its log on leaders and followers alike (durability.md rules 32 to 36).
//! `ProducerState` owns them, so they are checkpointed, replayed and truncated with it. This module uses no clock and no I/O.
//!
//! ```text
//!   first batch ─► open ─► marker ─► ended ─► marker is durable and below the high watermark ─► forgotten
//!                             └─► if it aborts: also in `aborted`, until its records have left the log
//! ```

pub mod aborted;
pub mod aborted_file;
#[cfg(test)]
mod tests;
pub mod verifications;

use crate::protocol::records::sealed::{Fields, FormatError};
use crate::storage::types::Offset;
use aborted::{AbortedEntry, AbortedIndex};
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

/// A leader opens at most this many transactions in one partition.
pub const OPEN_TRANSACTIONS_MAX: usize = 4096;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Transaction {
    pub producer_id: i64,
    pub producer_epoch: i16,
    /// The base offset of its first batch in this log.
    pub first: Offset,
    /// The wall-clock time at which that batch was appended or replayed.
    pub started_ms: i64,
}

/// A transaction whose marker may still be truncated, or lies above the next snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Ended {
    transaction: Transaction,
    marker: Offset,
    /// The first offset of the oldest transaction that was open just before the marker.
    oldest_before: Offset,
}

/// It allocates no memory while the partition has no transactions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Transactions {
    /// Keyed by first offset.
    open: BTreeMap<Offset, Transaction>,
    /// The keys of `open`, by producer id.
    firsts: BTreeMap<i64, Offset>,
    /// In the order of their markers.
    ended: VecDeque<Ended>,
    /// `ended` has every transaction whose marker is at or above this offset.
    ended_from: Offset,
    pub aborted: AbortedIndex,
}

impl Transactions {
    /// The transactions without a marker, oldest first.
    pub fn open(&self) -> impl ExactSizeIterator<Item = &Transaction> {
        self.open.values()
    }

    #[must_use]
    pub fn open_of(&self, producer_id: i64) -> Option<&Transaction> {
        self.firsts.get(&producer_id).map(|first| &self.open[first])
    }

    /// The offset below which every transaction has a marker below the high watermark. A marker above it does not count,
    /// because the next leader may not have it.
    #[must_use]
    pub fn last_stable(&self, high_watermark: Offset) -> Offset {
        // The transactions that ended between the high watermark and `ended_from` are forgotten, so the answer is unknown, and 0
        // is the safe one. This happens on a replica that crashed before its first checkpoint: it knew no high watermark, and so
        // kept no ended transactions while it replayed its log.
        if high_watermark < self.ended_from {
            return Offset(0);
        }
        let uncommitted = self.ended.get(self.ended.partition_point(|ended| ended.marker < high_watermark));
        let oldest = uncommitted.map(|ended| ended.oldest_before).or_else(|| self.oldest_open());
        oldest.map_or(high_watermark, |oldest| oldest.min(high_watermark))
    }

    /// The producer and the offsets of each transaction between these offsets that had not committed at `high_watermark`, which
    /// must be the present one. Returns `None` if there are too many, or if a file would have to be read.
    #[must_use]
    pub fn uncommitted(&self, from: Offset, high_watermark: Offset) -> Option<Vec<(i64, Range<Offset>)>> {
        let aborted =
            self.aborted.list(from, high_watermark, OPEN_TRANSACTIONS_MAX).filter(|list| list.until >= high_watermark)?;
        let aborted = aborted.transactions.into_iter().map(|entry| (entry.producer_id, entry.first..entry.marker));
        let ending = self.ended.iter().filter(|ended| ended.marker >= high_watermark).map(|ended| &ended.transaction);
        Some(self.open().chain(ending).map(|open| (open.producer_id, open.first..high_watermark)).chain(aborted).collect())
    }

    fn oldest_open(&self) -> Option<Offset> {
        self.open.first_key_value().map(|(first, _)| *first)
    }

    /// Opens the transaction, unless its producer has one open.
    pub(super) fn begin(&mut self, transaction: Transaction) {
        if let Entry::Vacant(first) = self.firsts.entry(transaction.producer_id) {
            first.insert(transaction.first);
            self.open.insert(transaction.first, transaction);
        }
    }

    /// Applies a marker. It ends nothing if it is repeated, or if the transaction has no records in this log.
    pub(super) fn end(&mut self, producer_id: i64, marker: Offset, is_commit: bool) {
        let Some(first) = self.firsts.remove(&producer_id) else { return };
        let oldest_before = self.oldest_open().expect("this transaction is open");
        let transaction = self.open.remove(&first).expect("both maps hold the same transactions");
        debug_assert!(first < marker && self.ended_from <= marker, "a marker must follow its transaction and earlier markers");
        self.ended.push_back(Ended { transaction, marker, oldest_before });
        if !is_commit {
            let stable_after = self.oldest_open().unwrap_or(marker + 1);
            self.aborted.push(AbortedEntry { producer_id, first, marker, stable_after });
        }
    }

    /// Forgets the transactions whose markers are below `offset`, where no truncation or snapshot is expected any more.
    pub(super) fn forget_ended(&mut self, offset: Offset) {
        while let Some(ended) = self.ended.pop_front_if(|ended| ended.marker < offset) {
            self.ended_from = ended.marker + 1;
        }
    }

    pub(super) fn has_ended(&self) -> bool {
        !self.ended.is_empty()
    }

    /// Undoes everything at or above `offset`. Returns false if a transaction that may have to be reopened is forgotten. Even
    /// then, `aborted` is exact.
    pub(super) fn truncate_to(&mut self, offset: Offset) -> bool {
        for transaction in self.open.split_off(&offset).values() {
            self.firsts.remove(&transaction.producer_id);
        }
        let undone = self.ended.split_off(self.ended.partition_point(|ended| ended.marker < offset));
        undone.into_iter().filter(|ended| ended.transaction.first < offset).for_each(|ended| self.begin(ended.transaction));
        self.aborted.truncate_to(offset);
        let is_exact = self.ended_from <= offset;
        self.ended_from = self.ended_from.min(offset);
        is_exact
    }

    /// The state of the log below `offset`.
    pub(super) fn below(&self, offset: Offset) -> Self {
        let mut state = self.clone();
        assert!(state.truncate_to(offset), "a snapshot must not lie below a forgotten marker");
        state
    }

    pub(super) fn encode(&self, body: &mut Vec<u8>) {
        put_offsets(body, &[self.ended_from]);
        body.extend_from_slice(&(self.open.len() as u32).to_le_bytes());
        self.open.values().for_each(|transaction| transaction.encode(body));
        body.extend_from_slice(&(self.ended.len() as u32).to_le_bytes());
        for ended in &self.ended {
            ended.transaction.encode(body);
            put_offsets(body, &[ended.marker, ended.oldest_before]);
        }
        self.aborted.encode(body);
    }

    /// Decodes the state of a log that ends at `end`.
    pub(super) fn decode(fields: &mut Fields<'_>, end: Offset) -> Result<Self, FormatError> {
        let mut state = Self { ended_from: take_offset(fields, end)?, ..Self::default() };
        for _ in 0..fields.u32()? {
            let transaction = Transaction::decode(fields, end)?;
            let follows = state.open.last_key_value().is_none_or(|(last, _)| *last < transaction.first);
            if !follows || state.firsts.contains_key(&transaction.producer_id) {
                return Err(FormatError::Invalid("open transactions"));
            }
            state.begin(transaction);
        }
        for _ in 0..fields.u32()? {
            let transaction = Transaction::decode(fields, end)?;
            let (marker, oldest_before) = (take_offset(fields, end)?, take_offset(fields, transaction.first)?);
            let follows = marker >= state.ended.back().map_or(state.ended_from, |last| last.marker + 1);
            if !follows || !(transaction.first + 1..end).contains(&marker) || state.open.contains_key(&transaction.first) {
                return Err(FormatError::Invalid("ended transactions"));
            }
            state.ended.push_back(Ended { transaction, marker, oldest_before });
        }
        state.aborted = AbortedIndex::decode(fields, end)?;
        Ok(state)
    }
}

impl Transaction {
    fn encode(&self, body: &mut Vec<u8>) {
        body.extend_from_slice(&self.producer_id.to_le_bytes());
        body.extend_from_slice(&self.producer_epoch.to_le_bytes());
        put_offsets(body, &[self.first]);
        body.extend_from_slice(&self.started_ms.to_le_bytes());
    }

    fn decode(fields: &mut Fields<'_>, end: Offset) -> Result<Self, FormatError> {
        let (producer_id, producer_epoch) = (fields.i64()?, fields.i16()?);
        let (first, started_ms) = (take_offset(fields, end)?, fields.i64()?);
        if producer_id < 0 || producer_epoch < 0 || first == end {
            return Err(FormatError::Invalid("transaction"));
        }
        Ok(Self { producer_id, producer_epoch, first, started_ms })
    }
}

fn put_offsets(body: &mut Vec<u8>, offsets: &[Offset]) {
    offsets.iter().for_each(|offset| body.extend_from_slice(&offset.0.to_le_bytes()));
}

fn take_offset(fields: &mut Fields<'_>, max: Offset) -> Result<Offset, FormatError> {
    Some(Offset(u64::from_le_bytes(fields.array()?))).filter(|offset| *offset <= max).ok_or(FormatError::Invalid("offset"))
}

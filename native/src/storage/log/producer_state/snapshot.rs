//! Encodes and decodes a partition's idempotent producer state, so that a restart need not read the whole log to recognize a
//! resent batch. The state has each producer's latest batches, and the partition's transactions.
//!
//! A *snapshot* is that state for the log below one offset. The partition takes one at its *recovery point*, the offset up to
//! which its segment files are synced. The snapshot is stored in the partition's record (`PartitionRecord`) in the *checkpoint*,
//! the file from which recovery starts. Recovery decodes it, and then replays the batches after that offset.
//!
//! Checkpoints are frequent, and a partition may have thousands of idle producers. Those are therefore moved to a separate *file
//! of producers* (`file.rs`), in a step called a *spill*. A snapshot says how many bytes of that file are valid, and has an
//! *entry* only for each *unsaved* producer: one that may differ from the file. The entry of a producer that has been removed is
//! a *tombstone*.
//!
//! Say the file has producers 1, 2 and 3. Since the spill, 2 has written again, 3 has expired and 4 has appeared. The snapshot
//! has entries for 2 and 4, and a tombstone for 3. `decode` applies them on top of the file, which gives 1, the newer 2, and 4.
//!
//! ```text
//!   snapshot:   envelope · end offset · transactions · file · entries, ascending by producer id
//!   envelope:   magic, version, size and checksum (`protocol/records/sealed.rs`)
//!   file:       0 if there is none, or else: 1 or 2 for its name · valid size · checksum of the valid bytes
//!   entry:      producer id · count of batches · time of last write · `has_dropped_batches` · batches · coordinator epoch
//!   batch:      producer epoch · base sequence · last offset delta · base offset · timestamp
//!   tombstone:  producer id · 0
//! ```
//! An entry normally has at most five batches (`BATCHES_RETAINED`), as in Kafka. While batches are above the high watermark it
//! may have more, up to `HISTORY_MAX`, so that a truncation can remove those and still leave the five before them.

use super::file::ProducerFile;
use super::table::{Batches, ProducerTable, Saved};
use super::{BATCHES_RETAINED, BatchMetadata, HISTORY_MAX, NO_SEQUENCE, PRODUCERS_MAX, Producer, ProducerState};
use crate::protocol::records::batch::OFFSET_MAX;
use crate::protocol::records::sealed::{Fields, FormatError, open, seal};
use crate::storage::log::transactions::Transactions;
use crate::storage::types::Offset;
use crate::storage::types::partition_record::PartitionRecord;
use std::collections::BTreeMap;

pub(super) const MAGIC: [u8; 4] = *b"MRPS";
pub(super) const VERSION: u16 = 3;
/// The size of an entry with five batches, which is the most that a producer has once all its batches are committed. An entry has
/// 22 bytes of its own, and 26 for each batch.
pub(super) const SETTLED_ENTRY_SIZE_MAX: usize = 22 + 26 * BATCHES_RETAINED;

/// A snapshot whose entries are still encoded.
pub struct Snapshot<'a> {
    /// The snapshot describes the log below this offset.
    end_offset: i64,
    pub transactions: Transactions,
    pub(super) file: Option<ProducerFile>,
    entries: &'a [u8],
}

impl<'a> Snapshot<'a> {
    /// # Errors
    /// Fails if anything before the entries is invalid.
    pub fn decode(bytes: &'a [u8]) -> Result<Self, FormatError> {
        let mut fields = open(bytes, MAGIC, VERSION)?;
        let end_offset = fields.i64()?;
        if !(0..=OFFSET_MAX + 1).contains(&end_offset) {
            return Err(FormatError::Invalid("end offset of producer state"));
        }
        let transactions = Transactions::decode(&mut fields, Offset(end_offset as u64))?;
        let file = match fields.u8()? {
            0 => None,
            name @ (1 | 2) => Some(ProducerFile { is_second: name == 2, size: fields.u32()?, checksum: fields.u32()? }),
            _ => return Err(FormatError::Invalid("file of producers")),
        };
        Ok(Self { end_offset, transactions, file, entries: fields.bytes(fields.remaining())? })
    }

    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut body = self.end_offset.to_le_bytes().to_vec();
        self.transactions.encode(&mut body);
        body.push(self.file.map_or(0, |file| 1 + u8::from(file.is_second)));
        body.extend(self.file.iter().flat_map(|file| [file.size, file.checksum]).flat_map(u32::to_le_bytes));
        body.extend_from_slice(self.entries);
        seal(MAGIC, VERSION, &body)
    }

    /// Records that a spill has moved this snapshot's entries to `file`. Returns true if the spill began a new file, and false if
    /// it appended to the one that the snapshot already referred to.
    pub fn on_spilled(&mut self, file: ProducerFile) -> bool {
        self.entries = &[];
        self.file.replace(file).is_none_or(|old| old.is_second != file.is_second)
    }
}

impl ProducerState {
    /// Returns the encoded snapshot of the log below `offset`. It leaves out the producers whose state is already in the file.
    ///
    /// All batches below `offset` must be durable, and count as durable from now on. `offset` must be at least the durable offset
    /// that was last passed to `append`, and at most the log end.
    #[must_use]
    pub fn snapshot(&mut self, offset: i64) -> Vec<u8> {
        assert!(
            offset >= self.durable_offset,
            "snapshot at {offset}, but batches below {} may be forgotten",
            self.durable_offset
        );
        assert!(offset <= self.end_offset, "snapshot at {offset} is beyond the end offset {}", self.end_offset);
        self.durable_offset = offset;
        self.forget_ended_transactions();
        // Shorten the producers that have more than five batches. The batches below `history_start` are committed, so no
        // truncation will need the ones that they have displaced.
        let long =
            self.producers.unsaved().filter_map(|(id, producer)| (producer?.batches.len() > BATCHES_RETAINED).then_some(id));
        for id in long.collect::<Vec<i64>>() {
            self.producers.update(id, |producer| {
                producer.drop_old_batches(offset, self.history_start);
                producer.batches.shrink_to(BATCHES_RETAINED + 1);
            });
        }
        let transactions = self.transactions.below(Offset(offset as u64));
        Snapshot { end_offset: offset, transactions, file: self.file, entries: &self.encode_unsaved() }.encode()
    }

    /// Encodes an entry for each unsaved producer, with its durable batches only. A producer that was removed, or has no durable
    /// batch, gets a tombstone if there is a file that might still list it.
    pub(super) fn encode_unsaved(&self) -> Vec<u8> {
        let mut entries = Vec::new();
        for (id, producer) in self.producers.unsaved() {
            match producer.filter(|producer| producer.count_below(self.durable_offset) > 0) {
                Some(producer) => encode_producer(&mut entries, producer, self.durable_offset),
                None if self.file.is_some() => entries.extend(id.to_le_bytes().into_iter().chain([0])),
                None => {}
            }
        }
        entries
    }

    /// Encodes an entry for every producer that has a durable batch, for a spill that begins a new file.
    pub(super) fn encode_all(&self) -> Vec<u8> {
        let mut entries = Vec::new();
        let durable = self.producers.oldest_first().filter(|producer| producer.count_below(self.durable_offset) > 0);
        durable.for_each(|producer| encode_producer(&mut entries, producer, self.durable_offset));
        entries
    }

    /// Restores the state at the recovery point from a partition's checkpoint record. `saved` is as in `decode`.
    ///
    /// # Errors
    /// See `decode`.
    pub fn from_record(record: &PartitionRecord, saved: &[u8]) -> Result<Self, FormatError> {
        if record.producers.is_empty() {
            return Ok(Self::new(record.recovery_point.signed(), PRODUCERS_MAX));
        }
        Self::decode(&record.producers, saved, PRODUCERS_MAX)
    }

    /// Decodes the snapshot in `bytes`. `saved` has the entries of the file of producers, as `file::read_saved` returns them. If
    /// there are more than `count_max` producers because the limit was lowered, the oldest are evicted.
    ///
    /// # Errors
    /// Fails on any input that `snapshot` could not have produced.
    pub fn decode(bytes: &[u8], saved: &[u8], count_max: usize) -> Result<Self, FormatError> {
        let Snapshot { end_offset, transactions, file, entries } = Snapshot::decode(bytes)?;
        let mut producers = BTreeMap::new();
        let mut fields = Fields::new(saved);
        while fields.remaining() > 0 {
            match decode_entry(&mut fields, Saved::Current)? {
                (id, Some(producer)) => producers.insert(id, producer),
                (id, None) => producers.remove(&id),
            };
        }
        let (mut fields, mut removed, mut last_id) = (Fields::new(entries), Vec::new(), -1);
        while fields.remaining() > 0 {
            let (id, producer) = decode_entry(&mut fields, if file.is_some() { Saved::Outdated } else { Saved::Never })?;
            if id <= std::mem::replace(&mut last_id, id) || (producer.is_none() && file.is_none()) {
                return Err(FormatError::Invalid("order of producer ids"));
            }
            producers.remove(&id);
            removed.extend(producer.is_none().then_some(id));
            producers.extend(producer.map(|producer| (id, producer)));
        }
        let rows: Vec<Producer> = producers.into_values().collect();
        check_offsets(&rows, end_offset)?;
        let mut state = Self { transactions, file, ..Self::new(end_offset, count_max) };
        // Ended transactions and extra batches are in a snapshot only because a truncation may need them. The high watermark is
        // not known yet, so none of them may be forgotten for now.
        if state.transactions.has_ended() || rows.iter().any(|producer| producer.batches.len() > BATCHES_RETAINED) {
            state.history_start = 0;
        }
        state.producers = ProducerTable::restored(rows, removed.into_iter());
        state.evict_to(count_max);
        Ok(state)
    }
}

/// Checks that no two batches overlap, and that all are below `end_offset`. This runs on the merged result and not on each entry,
/// because after a truncation the file still has replaced entries with batches beyond the log end.
fn check_offsets(producers: &[Producer], end_offset: i64) -> Result<(), FormatError> {
    let batches = producers.iter().flat_map(|producer| producer.batches.iter());
    let mut claimed: Vec<(i64, i64)> = batches.map(|batch| (batch.base_offset, batch.last_offset())).collect();
    claimed.sort_unstable();
    if claimed.windows(2).any(|pair| pair[0].1 >= pair[1].0) {
        return Err(FormatError::Invalid("offset that two batches claim"));
    }
    if claimed.last().is_some_and(|(_, last_offset)| *last_offset >= end_offset) {
        return Err(FormatError::Invalid("offsets of a producer's batches"));
    }
    Ok(())
}

/// Encodes the producer with its batches below `offset`.
fn encode_producer(body: &mut Vec<u8>, producer: &Producer, offset: i64) {
    let count = producer.count_below(offset);
    debug_assert!((1..=HISTORY_MAX).contains(&count), "`decode` would reject this entry");
    body.extend_from_slice(&producer.id.to_le_bytes());
    body.push(count as u8);
    body.extend_from_slice(&producer.last_write_ms.to_le_bytes());
    body.push(u8::from(producer.has_dropped_batches));
    for batch in &producer.batches[..count] {
        body.extend_from_slice(&batch.producer_epoch.to_le_bytes());
        body.extend_from_slice(&batch.base_sequence.to_le_bytes());
        body.extend_from_slice(&batch.last_offset_delta.to_le_bytes());
        body.extend_from_slice(&batch.base_offset.to_le_bytes());
        body.extend_from_slice(&batch.timestamp.to_le_bytes());
    }
    body.extend_from_slice(&producer.coordinator_epoch.to_le_bytes());
}

/// Returns the id, and the producer unless the entry is a tombstone. `saved` says how the entry relates to the file.
fn decode_entry(fields: &mut Fields<'_>, saved: Saved) -> Result<(i64, Option<Producer>), FormatError> {
    let (id, count) = (fields.i64()?, usize::from(fields.u8()?));
    if count == 0 {
        return Ok((id, None));
    }
    let (last_write_ms, flag) = (fields.i64()?, fields.u8()?);
    if count > HISTORY_MAX || flag > 1 {
        return Err(FormatError::Invalid("flag or count of a producer's batches"));
    }
    let mut batches = Batches::One(decode_batch(fields)?);
    for _ in 1..count {
        batches.push(decode_batch(fields)?);
    }
    batches.shrink_to(0);
    if batches.windows(2).any(|pair| pair[0].last_offset() >= pair[1].base_offset) {
        return Err(FormatError::Invalid("offsets of a producer's batches"));
    }
    // A producer with more than five batches stays unsaved, because `snapshot` shortens only unsaved producers.
    let saved = if saved == Saved::Current && count > BATCHES_RETAINED { Saved::Outdated } else { saved };
    Ok((
        id,
        Some(Producer { id, batches, last_write_ms, has_dropped_batches: flag == 1, coordinator_epoch: fields.i32()?, saved }),
    ))
}

fn decode_batch(fields: &mut Fields<'_>) -> Result<BatchMetadata, FormatError> {
    let batch = BatchMetadata {
        producer_epoch: fields.i16()?,
        base_sequence: fields.i32()?,
        last_offset_delta: fields.i32()?,
        base_offset: fields.i64()?,
        timestamp: fields.i64()?,
    };
    let has_offsets =
        batch.last_offset_delta >= 0 && (0..=OFFSET_MAX - i64::from(batch.last_offset_delta)).contains(&{ batch.base_offset });
    if has_offsets && batch.producer_epoch >= 0 && batch.base_sequence >= NO_SEQUENCE {
        Ok(batch)
    } else {
        Err(FormatError::Invalid("batch of a producer"))
    }
}

//! The producer state at a recovery point, as a checkpoint record holds it.
//!
//! ```text
//!   snapshot:   envelope · end offset · transactions · prefix of the file (`file.rs`) · entries, ascending by id
//!   entry:      producer id · count of batches · last write · flag · batches · coordinator epoch
//!   tombstone:  producer id · 0
//! ```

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
/// The size of an entry with five batches.
pub(super) const SETTLED_ENTRY_SIZE_MAX: usize = 22 + 26 * BATCHES_RETAINED;

/// A snapshot whose entries are still encoded.
pub struct Snapshot<'a> {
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

    /// Records that a spill has moved this snapshot's entries to the file. Returns whether it has started that file.
    pub fn on_spilled(&mut self, file: ProducerFile) -> bool {
        self.entries = &[];
        self.file.replace(file).is_none_or(|old| old.is_second != file.is_second)
    }
}

impl ProducerState {
    /// Encodes the state of the log below `offset`, without the producers that are in the file. `offset` must be the durable
    /// offset: at least the one last passed to `append`, and at most the log end. Everything below it counts as durable
    /// from now on.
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

    /// The entries of the durable state that differ from the file.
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

    /// The entries of the whole durable state.
    pub(super) fn encode_all(&self) -> Vec<u8> {
        let mut entries = Vec::new();
        let durable = self.producers.oldest_first().filter(|producer| producer.count_below(self.durable_offset) > 0);
        durable.for_each(|producer| encode_producer(&mut entries, producer, self.durable_offset));
        entries
    }

    /// The state at a record's recovery point.
    ///
    /// # Errors
    /// See `decode`.
    pub fn from_record(record: &PartitionRecord, saved: &[u8]) -> Result<Self, FormatError> {
        if record.producers.is_empty() {
            return Ok(Self::new(record.recovery_point.signed(), PRODUCERS_MAX));
        }
        Self::decode(&record.producers, saved, PRODUCERS_MAX)
    }

    /// Decodes a snapshot, given the result of `file::read_saved`. If there are more than `count_max` producers because the limit
    /// was lowered, the oldest are evicted.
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
        if state.transactions.has_ended() || rows.iter().any(|producer| producer.batches.len() > BATCHES_RETAINED) {
            state.history_start = 0;
        }
        state.producers = ProducerTable::restored(rows, removed.into_iter());
        state.evict_to(count_max);
        Ok(state)
    }
}

/// Only the last entry of each id is checked, because a truncation leaves entries beyond the log end in the file.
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

/// Returns the id, and the producer unless the entry is a tombstone.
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
    // See `ProducerTable::begin_spill`.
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

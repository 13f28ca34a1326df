//! The first step of a compaction pass. It reads the dirty (not yet compacted) part of the log and finds the last record of each
//! key, as Kafka's cleaner does when it builds its offset map. `filter.rs` is the second step.
//!
//! Each surveyed record gets a number: 0, 1, 2 and so on. Unlike offsets these have no gaps, so they can index two bitmaps, which
//! say whether the record is obsolete and whether it is a tombstone. The second step reads the bitmaps instead of hashing the
//! keys again, and can drop or copy most batches without decompressing them.

use super::input::{Batch, Disk, ReadBuffers, SegmentReader};
use super::key_map::{KeyHash, KeyMap};
use super::transactions::Aborted;
use super::{CleanError, CleanOptions};
use crate::protocol::records::decode::RecordError;
use crate::protocol::records::rewrite::RecordReader;
use crate::storage::cleaning::CleaningPlan;
use std::ops::Range;

/// The two bitmaps get 1/8 of the cleaner's memory, and the key map gets the rest. With 128 MiB, one pass can cover up to
/// 67 million records and 4.4 million distinct keys.
const BITS_SHARE: usize = 8;
/// How many keys are hashed before the first is looked up, so that their cache misses overlap.
pub const LOOKAHEAD: usize = 16;

pub struct Survey {
    /// The range of offsets that was surveyed. It may start or end in the middle of a batch.
    pub offsets: Range<i64>,
    /// Maps the hash of each key to the number of its last record.
    pub keys: KeyMap,
    /// By record number: set if the record has no key, or if a later record has the same key.
    pub obsolete: Bits,
    /// By record number: set if the record's value is null.
    pub tombstones: Bits,
    /// The number of records surveyed so far, which is also the next record's number.
    count: u32,
    /// The capacity of the bitmaps.
    count_max: u32,
}

impl Survey {
    /// Surveys the log from the offset `start`. It stops at the end of the plan's segments, at the offset up to which aborted
    /// transactions are known, or when the key map or the bitmaps are full.
    pub async fn run(
        disk: &mut Disk<'_>,
        buffers: &mut ReadBuffers,
        plan: &CleaningPlan,
        start: i64,
        aborted: &Aborted,
        options: &CleanOptions,
    ) -> Result<Self, CleanError> {
        let mut survey = Self::new(start..aborted.known_below.max(start), options);
        let mut records = RecordReader::default();
        for segment in plan.segments.iter().filter(|segment| segment.next.0 as i64 > start) {
            if segment.base.0 as i64 >= survey.offsets.end {
                break;
            }
            let mut reader = SegmentReader::open(disk, segment, buffers).await?;
            while let Some(batch) = reader.next(disk).await? {
                let header = &batch.header;
                if header.base_offset >= survey.offsets.end {
                    break;
                }
                // An aborted record must not make a committed one obsolete.
                if header.next_offset() > start && !header.attributes.is_control() && !aborted.covers(header) {
                    let full_at = survey.add(&batch, &mut records).map_err(|error| batch.place.uncleanable(error))?;
                    survey.offsets.end = full_at.unwrap_or(survey.offsets.end);
                    disk.stats.is_map_full = full_at.is_some();
                }
            }
            reader.close(disk).await?;
        }
        disk.stats.keys_count = survey.keys.count() as u64;
        Ok(survey)
    }

    fn new(offsets: Range<i64>, options: &CleanOptions) -> Self {
        let bits_size = options.map_size_max / BITS_SHARE;
        let count_max = (bits_size * 4).clamp(1, u32::MAX as usize - 1).min((offsets.end - offsets.start) as usize) as u32;
        let keys = KeyMap::new(options.map_size_max - bits_size, &options.hash_key);
        Self { offsets, keys, obsolete: Bits::new(count_max), tombstones: Bits::new(count_max), count: 0, count_max }
    }

    /// Adds a batch's records. If the survey becomes full, returns the offset of the first record that was not added.
    fn add(&mut self, batch: &Batch<'_>, reader: &mut RecordReader) -> Result<Option<i64>, RecordError> {
        let mut records = reader.open(batch.bytes)?;
        let mut hashed = [(0, None, false); LOOKAHEAD];
        loop {
            let mut count = 0;
            while count < LOOKAHEAD {
                let Some(record) = records.take()? else { break };
                if self.offsets.contains(&record.offset) {
                    hashed[count] = (record.offset, record.key.map(|key| self.keys.hash(key)), record.has_value);
                    count += 1;
                }
            }
            let unfit = hashed[..count].iter().find(|(_, hash, has_value)| !self.add_record(*hash, *has_value));
            if unfit.is_some() || count < LOOKAHEAD {
                return Ok(unfit.map(|(offset, ..)| *offset));
            }
        }
    }

    /// Adds one record, and marks the previous record of its key as obsolete. Returns false if the survey is full.
    #[inline]
    fn add_record(&mut self, hash: Option<KeyHash>, has_value: bool) -> bool {
        let number = self.count;
        if number == self.count_max {
            return false;
        }
        let Ok(obsolete) = hash.map_or(Ok(Some(number)), |hash| self.keys.insert(hash, number)) else { return false };
        if let Some(obsolete) = obsolete {
            self.obsolete.set(obsolete);
        }
        if !has_value {
            self.tombstones.set(number);
        }
        self.count += 1;
        true
    }
}

/// A bitmap of fixed size.
pub struct Bits(Vec<u64>);

impl Bits {
    fn new(count: u32) -> Self {
        Self(vec![0; count.div_ceil(64) as usize])
    }

    #[inline]
    fn set(&mut self, index: u32) {
        self.0[index as usize / 64] |= 1 << (index % 64);
    }

    #[inline]
    pub fn get(&self, index: u32) -> bool {
        self.0[index as usize / 64] & 1 << (index % 64) != 0
    }
}

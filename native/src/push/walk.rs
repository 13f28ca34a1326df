//! Visits the records of stored batches, for the filters of subscriptions, for tables and for the key index.
//!
//! A data thread serves many clients, and one batch can hold a million records. So a `Walk` proceeds in steps. Each step has a
//! budget, pauses when that is spent, and the next resumes at the same record. A *cost* is an estimate of work, in units of at
//! most 100 ns. Visiting a record costs 1, plus what the visitor returns.
//!
//! Produce validation has checked the records, so only the fields that a filter needs are parsed. The CRC is checked, because
//! selected records are sent with a new one.

use super::payload::RECORD_SIZE_MAX;
use crate::protocol::records::batch::{ATTRIBUTES_AT, BatchHeader, HEADER_SIZE};
use crate::protocol::records::compression::{Compression, CompressionError, decompress};
use crate::protocol::records::crc32c::crc32c;
use crate::protocol::records::decode::split_payload;
use crate::protocol::records::key_set::KEY_SIZE_MAX;
use crate::protocol::records::varint::{take_varint, take_varlong};
use crate::storage::types::Offset;
use siphasher::sip128::SipHasher13;
use std::hash::{BuildHasher, RandomState};
use std::ops::Range;
use std::sync::LazyLock;

/// Copying this many bytes costs about as much as visiting a record.
pub const BYTES_PER_COST: usize = 256;
/// A batch that decompresses to more is left to the thread pool.
const INLINE_SIZE_MAX: usize = 256 << 10;

/// A 128-bit hash that is used in place of a key, as in compaction. The hash function has a secret seed, so a client cannot make
/// two keys collide.
pub type KeyHash = (u64, u64);

pub struct Record<'bytes> {
    pub offset: Offset,
    pub timestamp: i64,
    pub key: Option<&'bytes [u8]>,
    pub value: Option<&'bytes [u8]>,
    /// The encoded key, value and headers.
    pub body: &'bytes [u8],
    headers: &'bytes [u8],
}

impl<'bytes> Record<'bytes> {
    fn take(header: &BatchHeader, records: &mut &'bytes [u8]) -> Option<Self> {
        let mut body = take_field(records).ok()??.get(1..)?;
        let (timestamp_delta, delta) = (take_varlong(&mut body).ok()?, take_varint(&mut body).ok()?);
        let timestamp = if header.attributes.is_log_append_time() {
            header.max_timestamp
        } else {
            header.first_timestamp.checked_add(timestamp_delta)?
        };
        let offset = (0..=header.last_offset_delta).contains(&delta).then(|| header.base_offset + i64::from(delta))?;
        Self::of_body(Offset(offset as u64), timestamp, body)
    }

    #[must_use]
    pub fn of_body(offset: Offset, timestamp: i64, body: &'bytes [u8]) -> Option<Self> {
        let mut headers = body;
        let (key, value) = (take_field(&mut headers).ok()?, take_field(&mut headers).ok()?);
        take_varint(&mut headers).ok()?;
        Some(Self { offset, timestamp, key, value, body, headers })
    }

    /// A record that has nothing but this key.
    #[must_use]
    pub fn of_key(key: &'bytes [u8]) -> Self {
        Self { offset: Offset(0), timestamp: 0, key: Some(key), value: None, body: &[], headers: &[] }
    }

    /// The key under which a table stores the record. A key that is too large to send is cut to one byte more than the longest
    /// key that a filter can name, so it still matches the same filters.
    #[must_use]
    pub fn row_key(&self) -> Option<&'bytes [u8]> {
        self.key.map(|key| if key.len() > RECORD_SIZE_MAX { &key[..=KEY_SIZE_MAX] } else { key })
    }

    #[must_use]
    pub fn key_hash(&self) -> KeyHash {
        static HASHER: LazyLock<SipHasher13> = LazyLock::new(|| {
            let random = RandomState::new();
            SipHasher13::new_with_keys(random.hash_one(0), random.hash_one(1))
        });
        self.key.map_or((0, 0), |key| HASHER.hash(key).as_u64())
    }

    /// The name and value of each header.
    pub fn headers(&self) -> impl Iterator<Item = (&'bytes [u8], Option<&'bytes [u8]>)> + use<'bytes> {
        let mut rest = self.headers;
        std::iter::from_fn(move || Some((take_field(&mut rest).ok()??, take_field(&mut rest).ok()?)))
    }
}

/// Reads a length and that many bytes. The length -1 means null.
fn take_field<'bytes>(bytes: &mut &'bytes [u8]) -> Result<Option<&'bytes [u8]>, ()> {
    match take_varint(bytes).map_err(drop)? {
        -1 => Ok(None),
        size => bytes.split_off(..usize::try_from(size).map_err(drop)?).map(Some).ok_or(()),
    }
}

/// Consecutive whole batches. They must be the same in every step of a walk.
#[derive(Clone, Copy)]
pub struct Input<'bytes> {
    pub batches: &'bytes [u8],
    /// The records of the batch that `Step::Decompress` last named, until the walk has left that batch.
    pub decompressed: Option<&'bytes [u8]>,
}

#[derive(Debug, PartialEq, Eq)]
pub enum Step {
    Paused,
    Done,
    /// The batch at this position must be decompressed on another thread.
    Decompress(Range<usize>),
    /// Says what is wrong with the batch at `Walk::next`.
    Damaged(String),
}

enum Records {
    Stored,
    Inline(Vec<u8>),
    FromPool,
}

struct OpenBatch {
    header: BatchHeader,
    records: Records,
    position: usize,
    left_count: i32,
}

pub struct Walk {
    /// The offsets that are still to be visited.
    range: Range<Offset>,
    /// Where the open batch, or else the next one, starts.
    position: usize,
    batch: Option<OpenBatch>,
    decoded_size: usize,
    inline_size_max: usize,
}

impl Walk {
    #[must_use]
    pub fn new(range: Range<Offset>) -> Self {
        Self { range, position: 0, batch: None, decoded_size: 0, inline_size_max: INLINE_SIZE_MAX }
    }

    /// Every record below this offset has been visited.
    #[must_use]
    pub fn next(&self) -> Offset {
        self.range.start
    }

    #[must_use]
    pub fn is_between_batches(&self) -> bool {
        self.batch.is_none()
    }

    /// Bytes of records that were decoded since the last call.
    pub fn take_decoded_size(&mut self) -> usize {
        std::mem::take(&mut self.decoded_size)
    }

    /// Continues until `budget` is spent. `visit` returns its own cost, or `None` to end the walk before the record. Transaction
    /// markers are not visited.
    pub fn step(&mut self, input: Input, budget: &mut usize, mut visit: impl FnMut(&Record) -> Option<usize>) -> Step {
        while !self.range.is_empty() && self.position < input.batches.len() {
            let progress = match self.batch {
                _ if *budget == 0 => Err(Step::Paused),
                None => self.open_batch(&input.batches[self.position..], budget),
                Some(_) => self.visit_batch(input, budget, &mut visit),
            };
            if let Err(step) = progress {
                return step;
            }
        }
        Step::Done
    }

    fn open_batch(&mut self, bytes: &[u8], budget: &mut usize) -> Result<(), Step> {
        let (header, compression, payload) = split_payload(bytes).map_err(|error| Step::Damaged(error.to_string()))?;
        let is_wanted = header.next_offset() > self.range.start.signed();
        if is_wanted && crc32c(&bytes[ATTRIBUTES_AT..header.size as usize]) != header.crc {
            return Err(Step::Damaged("its CRC is wrong".to_owned()));
        }
        let left_count = if is_wanted && !header.attributes.is_control() { header.records_count } else { 0 };
        let batch = self.batch.insert(OpenBatch { header, records: Records::Stored, position: 0, left_count });
        *budget = budget.saturating_sub(2 + payload.len() / BYTES_PER_COST);
        if left_count <= 0 || compression == Compression::None {
            return Ok(());
        }
        match decompress(compression, payload, self.inline_size_max) {
            Ok(records) => {
                *budget = budget.saturating_sub(64 + 8 * records.len() / BYTES_PER_COST);
                batch.records = Records::Inline(records);
                Ok(())
            }
            Err(CompressionError::TooLarge { .. }) => {
                batch.records = Records::FromPool;
                Err(Step::Decompress(self.position..self.position + header.size as usize))
            }
            Err(error) => Err(Step::Damaged(error.to_string())),
        }
    }

    fn visit_batch(
        &mut self,
        input: Input,
        budget: &mut usize,
        visit: &mut impl FnMut(&Record) -> Option<usize>,
    ) -> Result<(), Step> {
        let batch = self.batch.as_mut().expect("a batch is open");
        let end = self.position + batch.header.size as usize;
        let records = match &batch.records {
            Records::Stored => &input.batches[self.position + HEADER_SIZE..end],
            Records::Inline(records) => records,
            Records::FromPool => input.decompressed.expect("the caller has decompressed the batch"),
        };
        if batch.position == 0 && batch.left_count > 0 {
            self.decoded_size += records.len();
        }
        let mut rest = &records[batch.position..];
        while batch.left_count > 0 && !self.range.is_empty() {
            if *budget == 0 {
                batch.position = records.len() - rest.len();
                return Err(Step::Paused);
            }
            let record = Record::take(&batch.header, &mut rest).ok_or_else(|| Step::Damaged("a record is invalid".to_owned()))?;
            batch.left_count -= 1;
            *budget -= 1;
            self.range.start = record.offset.clamp(self.range.start, self.range.end);
            if self.range.contains(&record.offset) {
                *budget = budget.saturating_sub(visit(&record).ok_or(Step::Done)?);
                self.range.start.0 += 1;
            }
        }
        self.range.start = Offset(batch.header.next_offset().max(0) as u64).clamp(self.range.start, self.range.end);
        if matches!(batch.records, Records::FromPool) {
            // The caller can now free the records, and decide whether to go on.
            *budget = 0;
        }
        (self.position, self.batch) = (end, None);
        Ok(())
    }
}

/// Visits the records of one batch without a pause, until `visit` returns false. It is not for data threads. Returns `None` if
/// the batch is damaged, or decompresses to more than `size_max` bytes.
pub fn walk_batch(batch: &[u8], range: Range<Offset>, size_max: usize, mut visit: impl FnMut(&Record) -> bool) -> Option<Walk> {
    let (mut walk, input) =
        (Walk { inline_size_max: size_max, ..Walk::new(range) }, Input { batches: batch, decompressed: None });
    (walk.step(input, &mut { usize::MAX }, |record| visit(record).then_some(0)) == Step::Done).then_some(walk)
}

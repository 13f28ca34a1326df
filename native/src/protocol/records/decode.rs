//! Decodes the records inside a batch. `RecordParser` holds the rules of the format. `Records` applies them to a batch that
//! is decompressed as a whole, which suits trusted or uncompressed data; `scan.rs` applies them to a stream, in bounded memory.
//!
//! ```text
//! record   length of the rest: varint
//!          attributes: one unused byte
//!          timestamp delta: varlong     offset delta: varint
//!          key: length varint (-1 is null), bytes
//!          value: same as key
//!          headers: count varint, then each: name length varint, name, value length varint (-1 is null), value
//! ```

use super::batch::{BatchError, BatchHeader, HEADER_SIZE};
use super::compression::{Compression, CompressionError, decompress};
use super::varint::{take_varint, take_varlong};
use std::borrow::Cow;
use std::fmt;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RecordError {
    Batch(BatchError),
    Compression(CompressionError),
    /// The records end at `index`, before the number that the batch header declares.
    Missing {
        index: i32,
    },
    /// The record at `index` has an invalid varint, or a length that extends past the end of the record.
    Truncated {
        index: i32,
    },
    /// A length or count is negative, other than -1 where that means null.
    NegativeSize {
        index: i32,
    },
    /// The record has extra bytes after its last field.
    TrailingInRecord {
        index: i32,
        count: usize,
    },
    /// The offset delta does not increase, or exceeds the batch's last offset delta.
    OffsetDelta {
        index: i32,
        delta: i32,
    },
    /// Adding the timestamp delta to the batch's first timestamp overflows.
    Timestamp {
        index: i32,
    },
    /// The batch has extra bytes after the number of records that its header declares.
    TrailingBytes {
        count: usize,
    },
    /// The batch has more records and headers than the caller's limit.
    TooManyElements,
}

impl RecordError {
    /// Whether decoding stopped at one of the caller's limits.
    #[must_use]
    pub fn is_too_large(&self) -> bool {
        matches!(self, Self::TooManyElements | Self::Compression(CompressionError::TooLarge { .. }))
    }
}

impl From<BatchError> for RecordError {
    fn from(error: BatchError) -> Self {
        Self::Batch(error)
    }
}

impl From<CompressionError> for RecordError {
    fn from(error: CompressionError) -> Self {
        Self::Compression(error)
    }
}

impl fmt::Display for RecordError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Batch(error) => error.fmt(f),
            Self::Compression(error) => error.fmt(f),
            Self::Missing { index } => write!(f, "batch has only {index} records, fewer than its header declares"),
            Self::Truncated { index } => write!(f, "record {index} is truncated inside a field"),
            Self::NegativeSize { index } => write!(f, "record {index} has a negative size"),
            Self::TrailingInRecord { index, count } => {
                write!(f, "record {index} has {count} trailing bytes after its last field")
            }
            Self::OffsetDelta { index, delta } => write!(f, "record {index} has invalid offset delta {delta}"),
            Self::Timestamp { index } => write!(f, "timestamp of record {index} overflows"),
            Self::TrailingBytes { count } => write!(f, "batch has {count} trailing bytes after its last record"),
            Self::TooManyElements => write!(f, "batch has too many records and headers"),
        }
    }
}

impl std::error::Error for RecordError {}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record<'bytes> {
    pub offset: i64,
    pub timestamp: i64,
    pub key: Option<&'bytes [u8]>,
    pub value: Option<&'bytes [u8]>,
    pub headers: Vec<RecordHeader<'bytes>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordHeader<'bytes> {
    /// UTF-8 by convention, but not validated.
    pub name: &'bytes [u8],
    pub value: Option<&'bytes [u8]>,
}

/// The decompressed records of one batch.
#[derive(Clone, Debug)]
pub struct Records<'batch> {
    header: BatchHeader,
    bytes: Cow<'batch, [u8]>,
}

impl<'batch> Records<'batch> {
    /// Decompresses the batch's records to at most `size_max` bytes. The caller is responsible for checking the CRC.
    ///
    /// # Errors
    /// Fails if the header is invalid, the batch is truncated, or decompression fails.
    pub fn open(batch: &'batch [u8], size_max: usize) -> Result<Self, RecordError> {
        let (header, compression, payload) = split_payload(batch)?;
        let bytes = match compression {
            // Uncompressed records are borrowed, so the size limit does not apply.
            Compression::None => Cow::Borrowed(payload),
            compression => Cow::Owned(decompress(compression, payload, size_max)?),
        };
        Ok(Self { header, bytes })
    }

    /// The encoded records, uncompressed.
    #[must_use]
    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    #[must_use]
    pub fn header(&self) -> &BatchHeader {
        &self.header
    }

    /// Iterates over the records in order, stopping after the first error.
    #[must_use]
    pub fn iter(&self) -> Iter<'_> {
        Iter { parser: RecordParser::new(self.header), rest: &self.bytes, has_ended: false }
    }
}

impl<'records> IntoIterator for &'records Records<'_> {
    type Item = Result<Record<'records>, RecordError>;
    type IntoIter = Iter<'records>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

/// Returns a batch's header, and its encoded records with their codec.
pub(crate) fn split_payload(batch: &[u8]) -> Result<(BatchHeader, Compression, &[u8]), BatchError> {
    let header = BatchHeader::parse(batch)?;
    let needed = header.size as usize;
    let payload = batch.get(HEADER_SIZE..needed).ok_or(BatchError::TooShort { size: batch.len(), needed })?;
    let id = header.attributes.compression_id();
    let compression = Compression::from_id(id).ok_or(BatchError::UnknownCompression(id))?;
    // A batch emptied by compaction has no payload, which is not a valid stream for any codec.
    Ok((header, if payload.is_empty() { Compression::None } else { compression }, payload))
}

#[derive(Clone, Debug)]
pub struct Iter<'records> {
    parser: RecordParser,
    rest: &'records [u8],
    has_ended: bool,
}

impl<'records> Iterator for Iter<'records> {
    type Item = Result<Record<'records>, RecordError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.has_ended {
            return None;
        }
        let mut headers = Vec::new();
        let taken = self.parser.take(&mut self.rest, |name, value| headers.push(RecordHeader { name, value }));
        self.has_ended = taken.is_err();
        Some(taken.transpose()?.map(|Fields { offset, timestamp, key, value }| Record { offset, timestamp, key, value, headers }))
    }
}

/// The unread bytes of one record. A read returns `None` if the bytes end first or a varint is invalid.
pub(super) trait Input {
    /// What reading a key, value or header yields: its bytes, or nothing if they are skipped.
    type Bytes;

    fn varint(&mut self) -> Option<i32>;
    fn varlong(&mut self) -> Option<i64>;
    fn bytes(&mut self, size: usize) -> Option<Self::Bytes>;
    fn remaining(&self) -> usize;
}

impl<'bytes> Input for &'bytes [u8] {
    type Bytes = &'bytes [u8];

    #[inline]
    fn varint(&mut self) -> Option<i32> {
        take_varint(self).ok()
    }

    #[inline]
    fn varlong(&mut self) -> Option<i64> {
        take_varlong(self).ok()
    }

    #[inline]
    fn bytes(&mut self, size: usize) -> Option<&'bytes [u8]> {
        self.split_off(..size)
    }

    fn remaining(&self) -> usize {
        self.len()
    }
}

/// A record without its headers.
pub(super) struct Fields<Bytes> {
    pub offset: i64,
    pub timestamp: i64,
    pub key: Option<Bytes>,
    pub value: Option<Bytes>,
}

/// Parses the records of one batch in order, and checks them against the batch header.
#[derive(Clone, Debug)]
pub(super) struct RecordParser {
    header: BatchHeader,
    /// The index of the next record.
    pub index: i32,
    last_delta: i32,
    /// The records and headers parsed so far, and the limit on their number.
    pub elements_count: usize,
    pub elements_max: usize,
}

impl RecordParser {
    pub fn new(header: BatchHeader) -> Self {
        Self { header, index: 0, last_delta: -1, elements_count: 0, elements_max: usize::MAX }
    }

    pub fn expects_more(&self) -> bool {
        self.index < self.header.records_count
    }

    /// Takes the next record from the front of `rest`, the batch's unread records. Returns `None` after the last.
    #[inline]
    pub fn take<'bytes>(
        &mut self,
        rest: &mut &'bytes [u8],
        on_header: impl FnMut(&'bytes [u8], Option<&'bytes [u8]>),
    ) -> Result<Option<Fields<&'bytes [u8]>>, RecordError> {
        match (self.expects_more(), rest.len()) {
            (false, 0) => Ok(None),
            (false, count) => Err(RecordError::TrailingBytes { count }),
            (true, 0) => Err(RecordError::Missing { index: self.index }),
            (true, _) => {
                let size = self.length(rest)?;
                self.parse(&mut self.complete(rest.split_off(..size))?, on_header).map(Some)
            }
        }
    }

    /// Parses everything after a record's length.
    #[inline]
    pub fn parse<I: Input>(
        &mut self,
        body: &mut I,
        mut on_header: impl FnMut(I::Bytes, Option<I::Bytes>),
    ) -> Result<Fields<I::Bytes>, RecordError> {
        let index = self.index;
        self.complete(body.bytes(1))?;
        let (timestamp_delta, delta) = (self.complete(body.varlong())?, self.complete(body.varint())?);
        let timestamp = self.timestamp(timestamp_delta)?;
        let (key, value) = (self.nullable(body)?, self.nullable(body)?);
        let headers_count = self.length(body)?;
        if headers_count >= self.elements_max - self.elements_count {
            return Err(RecordError::TooManyElements);
        }
        self.elements_count += 1;
        for _ in 0..headers_count {
            self.elements_count += 1;
            let name_size = self.length(body)?;
            on_header(self.complete(body.bytes(name_size))?, self.nullable(body)?);
        }
        let count = body.remaining();
        if count > 0 {
            // A stream may end before the record's declared length.
            self.complete(body.bytes(count))?;
            return Err(RecordError::TrailingInRecord { index, count });
        }
        // A producer's batch has as many records as offsets, so for it this leaves only the deltas 0, 1, 2 and so on.
        if delta <= self.last_delta || delta > self.header.last_offset_delta {
            return Err(RecordError::OffsetDelta { index, delta });
        }
        self.last_delta = delta;
        self.index += 1;
        Ok(Fields { offset: self.header.base_offset + i64::from(delta), timestamp, key, value })
    }

    /// Reads a length or count that may not be null.
    #[inline]
    pub fn length(&self, input: &mut impl Input) -> Result<usize, RecordError> {
        self.non_negative(self.complete(input.varint())?)
    }

    #[inline]
    fn nullable<I: Input>(&self, input: &mut I) -> Result<Option<I::Bytes>, RecordError> {
        match self.complete(input.varint())? {
            -1 => Ok(None),
            size => self.complete(input.bytes(self.non_negative(size)?)).map(Some),
        }
    }

    #[inline]
    fn non_negative(&self, size: i32) -> Result<usize, RecordError> {
        usize::try_from(size).map_err(|_| RecordError::NegativeSize { index: self.index })
    }

    #[inline]
    fn complete<T>(&self, field: Option<T>) -> Result<T, RecordError> {
        let Some(field) = field else { return Err(RecordError::Truncated { index: self.index }) };
        Ok(field)
    }

    #[inline]
    fn timestamp(&self, delta: i64) -> Result<i64, RecordError> {
        if self.header.attributes.is_log_append_time() {
            return Ok(self.header.max_timestamp);
        }
        self.header.first_timestamp.checked_add(delta).ok_or(RecordError::Timestamp { index: self.index })
    }
}

#[cfg(test)]
mod tests;

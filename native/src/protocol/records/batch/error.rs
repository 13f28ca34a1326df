use std::fmt;

/// The reason why a batch is rejected. No part of a rejected batch is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BatchError {
    /// The input is shorter than a batch header, or shorter than the length that the batch declares.
    TooShort {
        size: usize,
        needed: usize,
    },
    /// The magic byte is not 2. Magic 0 and 1 are the legacy message formats, and other values are undefined.
    UnsupportedMagic(i8),
    /// The length field is negative or too small to hold a header.
    InvalidLength(i32),
    /// The input has extra bytes after the batch. A request must carry exactly one batch per partition.
    TrailingBytes {
        size: usize,
        batch_size: usize,
    },
    TooLarge {
        size: u32,
        max: u32,
    },
    CorruptBatch {
        stored: u32,
        computed: u32,
    },
    UnknownCompression(u8),
    RecordsCount {
        count: i32,
        last_offset_delta: i32,
    },
    /// The header declares more records than could fit in the batch.
    RecordsCountImplausible {
        count: i32,
        records_size: usize,
    },
    LastOffsetDelta(i32),
    OffsetOverflow {
        base_offset: i64,
        last_offset_delta: i32,
    },
    /// The base offset is not 0. Producers must send 0, because the leader assigns offsets.
    BaseOffset(i64),
    ControlBatchFromClient,
    DeleteHorizonFromClient,
    LogAppendTimeFromClient,
    TimestampOutOfBounds {
        timestamp: i64,
        min: i64,
        max: i64,
    },
    ProducerFields {
        producer_id: i64,
        producer_epoch: i16,
        base_sequence: i32,
    },
    TransactionalWithoutProducer,
}

impl fmt::Display for BatchError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::TooShort { size, needed } => write!(f, "record batch is truncated: expected {needed} bytes, found {size}"),
            Self::UnsupportedMagic(magic) => write!(f, "record batch magic {magic} is not supported; only magic 2 is"),
            Self::InvalidLength(length) => write!(f, "record batch length {length} is invalid"),
            Self::TrailingBytes { size, batch_size } => {
                write!(f, "expected exactly one record batch, but the batch covers only {batch_size} of {size} bytes")
            }
            Self::TooLarge { size, max } => write!(f, "record batch of {size} bytes is larger than max.message.bytes ({max})"),
            Self::CorruptBatch { stored, computed } => {
                write!(f, "record batch is corrupt: stored CRC {stored:#010x}, computed CRC {computed:#010x}")
            }
            Self::UnknownCompression(id) => write!(f, "unknown compression type {id}"),
            Self::RecordsCount { count, last_offset_delta } => {
                write!(f, "record count {count} is invalid for last offset delta {last_offset_delta}")
            }
            Self::RecordsCountImplausible { count, records_size } => {
                write!(f, "record count {count} is too large for {records_size} bytes of records")
            }
            Self::LastOffsetDelta(delta) => write!(f, "last offset delta {delta} is invalid"),
            Self::OffsetOverflow { base_offset, last_offset_delta } => {
                write!(f, "offset overflow: base offset {base_offset}, last offset delta {last_offset_delta}")
            }
            Self::BaseOffset(offset) => write!(f, "base offset of a produced batch must be 0, but is {offset}"),
            Self::ControlBatchFromClient => write!(f, "clients may not write control batches"),
            Self::DeleteHorizonFromClient => write!(f, "clients may not set a delete horizon"),
            Self::LogAppendTimeFromClient => write!(f, "clients may not set the timestamp type to LogAppendTime"),
            Self::TimestampOutOfBounds { timestamp, min, max } => {
                write!(f, "timestamp {timestamp} is out of range; it must be within [{min}, {max}]")
            }
            Self::ProducerFields { producer_id, producer_epoch, base_sequence } => {
                write!(
                    f,
                    "invalid producer fields: producer id {producer_id}, epoch {producer_epoch}, base sequence {base_sequence}"
                )
            }
            Self::TransactionalWithoutProducer => write!(f, "transactional batch has no producer id"),
        }
    }
}

impl std::error::Error for BatchError {}

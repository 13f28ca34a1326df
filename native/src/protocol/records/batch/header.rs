//! Parses the 61-byte header of a Kafka record batch (magic 2). `mod.rs` shows the layout. This file makes only the checks that
//! every reader needs. `validate.rs` adds the CRC and the rules for appending.

use super::{
    ATTRIBUTES_AT, BatchError, CRC_AT, FIRST_TIMESTAMP_AT, HEADER_SIZE, LEADER_EPOCH_AT, LENGTH_AT, MAGIC, MAGIC_AT,
    MAX_TIMESTAMP_AT, OFFSET_MAX, PREFIX_SIZE, PRODUCER_ID_AT, RECORDS_COUNT_AT, field,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct Attributes(pub i16);

impl Attributes {
    pub const LOG_APPEND_TIME: i16 = 1 << 3;
    pub const TRANSACTIONAL: i16 = 1 << 4;
    pub const CONTROL: i16 = 1 << 5;
    pub const DELETE_HORIZON: i16 = 1 << 6;

    /// 0 none, 1 gzip, 2 snappy, 3 lz4, 4 zstd.
    #[must_use]
    pub fn compression_id(self) -> u8 {
        (self.0 & 7) as u8
    }

    #[must_use]
    pub fn is_compressed(self) -> bool {
        self.compression_id() != 0
    }

    #[must_use]
    pub fn is_log_append_time(self) -> bool {
        self.0 & Self::LOG_APPEND_TIME != 0
    }

    #[must_use]
    pub fn is_transactional(self) -> bool {
        self.0 & Self::TRANSACTIONAL != 0
    }

    #[must_use]
    pub fn is_control(self) -> bool {
        self.0 & Self::CONTROL != 0
    }

    /// Whether the first timestamp field holds the time after which compaction may remove this batch's tombstones.
    #[must_use]
    pub fn has_delete_horizon(self) -> bool {
        self.0 & Self::DELETE_HORIZON != 0
    }
}

/// The raw fields of a batch header. See `parse` and `validate` for which checks they have passed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchHeader {
    pub base_offset: i64,
    /// Size of the whole batch in bytes, including the prefix and the header.
    pub size: u32,
    pub leader_epoch: i32,
    pub crc: u32,
    pub attributes: Attributes,
    pub last_offset_delta: i32,
    pub first_timestamp: i64,
    pub max_timestamp: i64,
    pub producer_id: i64,
    pub producer_epoch: i16,
    pub base_sequence: i32,
    pub records_count: i32,
}

/// Returns the total size of the batch at the start of `bytes`, using only its first 12 bytes.
///
/// # Errors
/// `TooShort` if there are fewer than 12 bytes. `InvalidLength` if the length is negative or too small to hold a header.
pub fn size_of_batch(bytes: &[u8]) -> Result<u32, BatchError> {
    if bytes.len() < PREFIX_SIZE {
        return Err(BatchError::TooShort { size: bytes.len(), needed: PREFIX_SIZE });
    }
    let length = i32::from_be_bytes(field(bytes, LENGTH_AT));
    if length < (HEADER_SIZE - PREFIX_SIZE) as i32 {
        return Err(BatchError::InvalidLength(length));
    }
    Ok(length as u32 + PREFIX_SIZE as u32)
}

/// Checks the magic byte and the length field, and returns the batch's size.
pub(super) fn check_prefix(bytes: &[u8]) -> Result<u32, BatchError> {
    // Check the magic first: a magic 0 message can be shorter than a v2 header, and should be reported as an unsupported format.
    if bytes.len() > MAGIC_AT && bytes[MAGIC_AT] as i8 != MAGIC {
        return Err(BatchError::UnsupportedMagic(bytes[MAGIC_AT] as i8));
    }
    if bytes.len() < HEADER_SIZE {
        return Err(BatchError::TooShort { size: bytes.len(), needed: HEADER_SIZE });
    }
    size_of_batch(bytes)
}

impl BatchHeader {
    /// False if compaction has removed any of the batch's records.
    #[must_use]
    pub fn has_all_records(&self) -> bool {
        self.records_count > self.last_offset_delta
    }

    /// Parses the header at the start of `bytes`. The rest of the batch need not be present. Checks what all later steps
    /// rely on: the magic is 2, the length covers the header, the record count is not negative, and the last offset is in
    /// range.
    ///
    /// # Errors
    /// `TooShort`, `UnsupportedMagic`, `InvalidLength`, `LastOffsetDelta`, `RecordsCount`, `OffsetOverflow`.
    pub fn parse(bytes: &[u8]) -> Result<Self, BatchError> {
        let size = check_prefix(bytes)?;
        let header = Self::read(bytes[..HEADER_SIZE].try_into().expect("a header"), size);
        if header.last_offset_delta < 0 {
            return Err(BatchError::LastOffsetDelta(header.last_offset_delta));
        }
        if header.records_count < 0 {
            let Self { records_count: count, last_offset_delta, .. } = header;
            return Err(BatchError::RecordsCount { count, last_offset_delta });
        }
        header.at_offset(header.base_offset)
    }

    fn read(bytes: &[u8; HEADER_SIZE], size: u32) -> Self {
        Self {
            base_offset: i64::from_be_bytes(field(bytes, 0)),
            size,
            leader_epoch: i32::from_be_bytes(field(bytes, LEADER_EPOCH_AT)),
            crc: u32::from_be_bytes(field(bytes, CRC_AT)),
            attributes: Attributes(i16::from_be_bytes(field(bytes, ATTRIBUTES_AT))),
            last_offset_delta: i32::from_be_bytes(field(bytes, 23)),
            first_timestamp: i64::from_be_bytes(field(bytes, FIRST_TIMESTAMP_AT)),
            max_timestamp: i64::from_be_bytes(field(bytes, MAX_TIMESTAMP_AT)),
            producer_id: i64::from_be_bytes(field(bytes, PRODUCER_ID_AT)),
            producer_epoch: i16::from_be_bytes(field(bytes, 51)),
            base_sequence: i32::from_be_bytes(field(bytes, 53)),
            records_count: i32::from_be_bytes(field(bytes, RECORDS_COUNT_AT)),
        }
    }

    /// Returns the header as it will be after the leader assigns `base_offset`.
    ///
    /// # Errors
    /// `OffsetOverflow` if the batch would extend past `OFFSET_MAX`.
    pub fn at_offset(self, base_offset: i64) -> Result<Self, BatchError> {
        let fits = base_offset >= 0 && base_offset <= OFFSET_MAX - i64::from(self.last_offset_delta);
        if fits {
            Ok(Self { base_offset, ..self })
        } else {
            Err(BatchError::OffsetOverflow { base_offset, last_offset_delta: self.last_offset_delta })
        }
    }

    #[must_use]
    pub fn last_offset(&self) -> i64 {
        self.base_offset + i64::from(self.last_offset_delta)
    }

    /// The first offset after this batch.
    #[must_use]
    pub fn next_offset(&self) -> i64 {
        self.last_offset() + 1
    }

    #[must_use]
    pub fn has_producer(&self) -> bool {
        self.producer_id >= 0
    }
}

//! Changes header fields of an encoded Kafka record batch in place, which is called *stamping*. A leader stamps the base offset
//! and its epoch on append, and the time if the topic uses `LogAppendTime`. Compaction and recompression stamp the fields that
//! describe the new records. `mod.rs` shows the layout of the header.

use super::{
    ATTRIBUTES_AT, Attributes, CRC_AT, FIRST_TIMESTAMP_AT, LENGTH_AT, MAX_TIMESTAMP_AT, PREFIX_SIZE, PRODUCER_ID_AT,
    RECORDS_COUNT_AT, field,
};
use crate::protocol::records::crc32c::{Crc32c, crc32c};

/// An in-place patch to a batch header: the bytes to write and their position from the start of the batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stamp<const SIZE: usize> {
    pub at: usize,
    pub bytes: [u8; SIZE],
}

impl<const SIZE: usize> Stamp<SIZE> {
    pub fn apply(&self, batch: &mut [u8]) {
        batch[self.at..self.at + SIZE].copy_from_slice(&self.bytes);
    }
}

/// Stamps the base offset and leader epoch assigned by the leader. The unchanged length field between them is included so
/// that one write sets both. The CRC covers neither field.
#[must_use]
pub fn stamp_assigned(base_offset: i64, size: u32, leader_epoch: i32) -> Stamp<16> {
    let mut bytes = [0; 16];
    bytes[..8].copy_from_slice(&base_offset.to_be_bytes());
    bytes[8..12].copy_from_slice(&(size - PREFIX_SIZE as u32).to_be_bytes());
    bytes[12..].copy_from_slice(&leader_epoch.to_be_bytes());
    Stamp { at: 0, bytes }
}

/// Sets the timestamp type to LogAppendTime and the max timestamp to `now`, and recomputes the CRC. The stamp spans from the
/// CRC through the max timestamp. The first timestamp is unchanged, because the records' deltas are relative to it. `batch`
/// must be complete and validated.
#[must_use]
pub fn stamp_log_append_time(batch: &[u8], now: i64) -> Stamp<26> {
    let mut bytes: [u8; 26] = field(batch, CRC_AT);
    let attributes = i16::from_be_bytes(field(batch, ATTRIBUTES_AT)) | Attributes::LOG_APPEND_TIME;
    bytes[4..6].copy_from_slice(&attributes.to_be_bytes());
    bytes[18..].copy_from_slice(&now.to_be_bytes());
    let mut crc = Crc32c::new();
    crc.update(&bytes[4..]);
    crc.update(&batch[PRODUCER_ID_AT..]);
    bytes[..4].copy_from_slice(&crc.value().to_be_bytes());
    Stamp { at: CRC_AT, bytes }
}

/// Updates the compression bits, length and CRC of a batch whose records have been recompressed.
pub fn stamp_compression(batch: &mut [u8], compression_id: u8) {
    let attributes = i16::from_be_bytes(field(batch, ATTRIBUTES_AT)) & !7 | i16::from(compression_id);
    batch[ATTRIBUTES_AT..ATTRIBUTES_AT + 2].copy_from_slice(&attributes.to_be_bytes());
    let length = (batch.len() - PREFIX_SIZE) as u32;
    batch[LENGTH_AT..LENGTH_AT + 4].copy_from_slice(&length.to_be_bytes());
    let crc = crc32c(&batch[ATTRIBUTES_AT..]);
    batch[CRC_AT..CRC_AT + 4].copy_from_slice(&crc.to_be_bytes());
}

/// Stamps the header fields that change when compaction removes records. `stamp_compression` must follow, for the CRC.
pub fn stamp_compacted(batch: &mut [u8], attributes: Attributes, first_timestamp: i64, max_timestamp: i64, records_count: i32) {
    Stamp { at: ATTRIBUTES_AT, bytes: attributes.0.to_be_bytes() }.apply(batch);
    Stamp { at: FIRST_TIMESTAMP_AT, bytes: first_timestamp.to_be_bytes() }.apply(batch);
    Stamp { at: MAX_TIMESTAMP_AT, bytes: max_timestamp.to_be_bytes() }.apply(batch);
    Stamp { at: RECORDS_COUNT_AT, bytes: records_count.to_be_bytes() }.apply(batch);
}

//! A frame is one append to the metadata journal. Frames occupy whole blocks, so no write touches a block that holds
//! acknowledged data, and a frame after a corrupt one can be found without knowing where that one ended.
//!
//! ```text
//! magic u32 · format u16 · zero u16 · sequence u64 · durable u64 (highest sequence known durable) · position u64 ·
//! size of the payload u32 · records u32 · CRC of the payload u32 · CRC of all before u32   = 48 bytes
//! then the payload, records (records.rs); then zeros up to a whole block
//! ```

use super::Record;
use super::records::{decode_records, encode_records};
use crate::io::BLOCK_SIZE;
use crate::protocol::records::crc32c::crc32c;
use crate::storage::types::fields::{FieldReader, FieldWriter};

const MAGIC: u32 = 0x4d52_4d4a;
/// Development builds have used the lower numbers.
pub const FORMAT: u16 = 3;
const HEADER_SIZE: usize = 48;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct FrameHeader {
    pub sequence: u64,
    pub durable: u64,
    pub position: u64,
    payload_size: u32,
    records_count: u32,
    payload_crc: u32,
}

/// The result of parsing a frame header at some position.
pub(super) enum HeaderLookup {
    /// A header with a valid checksum. The payload has not been checked.
    Header(FrameHeader),
    OtherFormat(u16),
    Nothing,
}

impl FrameHeader {
    /// Size of the frame: header, payload and padding.
    pub fn size(&self) -> u64 {
        (HEADER_SIZE as u64 + u64::from(self.payload_size)).next_multiple_of(BLOCK_SIZE as u64)
    }
}

/// Encodes one append as a frame.
pub(super) fn encode(sequence: u64, durable: u64, position: u64, records: &[Record]) -> Vec<u8> {
    let payload = encode_records(records);
    let mut fields = FieldWriter { bytes: Vec::with_capacity(HEADER_SIZE + payload.len()) };
    fields.u32(MAGIC);
    fields.u16(FORMAT);
    fields.u16(0);
    fields.u64(sequence);
    fields.u64(durable);
    fields.u64(position);
    fields.u32(u32::try_from(payload.len()).expect("an append must be smaller than 4 GiB"));
    fields.u32(records.len() as u32);
    fields.u32(crc32c(&payload));
    let crc = crc32c(&fields.bytes);
    fields.u32(crc);
    fields.raw(&payload);
    fields.bytes.resize(fields.bytes.len().next_multiple_of(BLOCK_SIZE), 0);
    fields.bytes
}

/// Parses the frame header at `position`. The checksum covers the header's own position, so a payload that contains an old
/// frame's bytes is not mistaken for a frame.
pub(super) fn header_at(bytes: &[u8], position: u64) -> HeaderLookup {
    let parsed = (|| {
        let header = bytes.get(position as usize..)?.get(..HEADER_SIZE)?;
        let mut fields = FieldReader::new(header);
        let magic = fields.u32()?;
        let format = fields.u16()?;
        fields.u16()?;
        let found = FrameHeader {
            sequence: fields.u64()?,
            durable: fields.u64()?,
            position: fields.u64()?,
            payload_size: fields.u32()?,
            records_count: fields.u32()?,
            payload_crc: fields.u32()?,
        };
        let is_valid = magic == MAGIC && found.position == position && fields.u32()? == crc32c(&header[..HEADER_SIZE - 4]);
        is_valid.then_some((format, found))
    })();
    match parsed {
        Some((FORMAT, header)) => HeaderLookup::Header(header),
        Some((format, _)) => HeaderLookup::OtherFormat(format),
        None => HeaderLookup::Nothing,
    }
}

/// The records of a frame, or `None` if the frame is incomplete or corrupt.
pub(super) fn records_of(bytes: &[u8], header: &FrameHeader) -> Option<Vec<Record>> {
    let from = header.position as usize + HEADER_SIZE;
    let payload = bytes.get(from..from.checked_add(header.payload_size as usize)?)?;
    // If the file ends inside the padding, the frame was never completely written.
    if crc32c(payload) != header.payload_crc || (bytes.len() as u64) < header.position + header.size() {
        return None;
    }
    decode_records(payload).filter(|records| records.len() == header.records_count as usize)
}

//! Encodes and decodes one chunk of an index file. The parent module documents the layout.

use super::{Entry, OffsetIndex};
use crate::protocol::records::batch::NO_TIMESTAMP;
use crate::protocol::records::crc32c::crc32c;
use crate::protocol::records::sealed::{Fields, FormatError};

pub const CHUNK_SIZE: usize = 4096;
pub const ENTRIES_PER_CHUNK: usize = (CHUNK_SIZE - HEADER_SIZE) / ENTRY_SIZE;

const HEADER_SIZE: usize = 40;
const ENTRY_SIZE: usize = 16;
const MAGIC: [u8; 4] = *b"MROI";
const VERSION: u16 = 1;
/// Start of the bytes covered by the CRC.
const COVERED_FROM: usize = 8;

/// Why loading an index file stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChunkError {
    /// The file ends inside a chunk or before an expected chunk.
    Missing,
    /// Wrong magic or CRC: the chunk is torn, corrupted or was never written.
    Corrupt,
    UnknownVersion(u16),
    /// The chunk belongs to another segment or to another position in the file.
    Foreign,
    /// The chunk has too many entries, is empty when it must not be, or follows a chunk that is not full.
    Count,
    /// Offsets or positions do not increase, or the maximum timestamp decreases.
    Order,
    /// The index extends beyond the trusted end of the log.
    BeyondLog,
}

impl From<FormatError> for ChunkError {
    fn from(_: FormatError) -> Self {
        Self::Missing
    }
}

/// Encodes one in-memory chunk. Every chunk except the last records the index state just before the next entry, so that a
/// loader can resume from there if later chunks are missing.
pub(super) fn encode(index: &OffsetIndex, number: u32) -> [u8; CHUNK_SIZE] {
    let first = number as usize * ENTRIES_PER_CHUNK;
    let in_memory = first.checked_sub(index.evicted_count as usize).expect("a saved chunk must not be written again");
    let rest = &index.entries[in_memory..];
    let (chunk_entries, later) = rest.split_at(rest.len().min(ENTRIES_PER_CHUNK));
    let (covered_to, max_timestamp) = match later.first() {
        Some(next) => (next.position, next.max_timestamp_before),
        None => (index.covered_to, index.max_timestamp),
    };

    let mut body = Vec::with_capacity(CHUNK_SIZE);
    body.extend_from_slice(&VERSION.to_le_bytes());
    body.extend_from_slice(&(chunk_entries.len() as u16).to_le_bytes());
    body.extend_from_slice(&number.to_le_bytes());
    body.extend_from_slice(&index.base_offset.to_le_bytes());
    body.extend_from_slice(&covered_to.to_le_bytes());
    body.extend_from_slice(&[0; 4]);
    body.extend_from_slice(&max_timestamp.to_le_bytes());
    for entry in chunk_entries {
        body.extend_from_slice(&entry.relative_offset.to_le_bytes());
        body.extend_from_slice(&entry.position.to_le_bytes());
        body.extend_from_slice(&entry.max_timestamp_before.to_le_bytes());
    }
    body.resize(CHUNK_SIZE - COVERED_FROM, 0);

    let mut chunk = [0; CHUNK_SIZE];
    chunk[..4].copy_from_slice(&MAGIC);
    chunk[4..COVERED_FROM].copy_from_slice(&crc32c(&body).to_le_bytes());
    chunk[COVERED_FROM..].copy_from_slice(&body);
    chunk
}

/// Whether `entry` is the entry that the index would get next, at its `covered_to` position.
pub(super) fn is_next(index: &OffsetIndex, entry: &Entry) -> bool {
    (entry.position, entry.max_timestamp_before) == (index.covered_to, index.max_timestamp)
        && index.entries.last().is_none_or(|last| follows(last, entry))
}

/// Whether `second` is a valid successor of `first`.
fn follows(first: &Entry, second: &Entry) -> bool {
    first.relative_offset < second.relative_offset
        && first.position < second.position
        && first.max_timestamp_before <= second.max_timestamp_before
}

/// The header fields of a chunk.
struct ChunkHeader {
    count: u16,
    number: u32,
    base_offset: i64,
    covered_to: u32,
    max_timestamp: i64,
}

fn open(bytes: &[u8]) -> Result<(ChunkHeader, Fields<'_>), ChunkError> {
    if bytes.len() < CHUNK_SIZE {
        return Err(ChunkError::Missing);
    }
    let mut fields = Fields::new(bytes);
    let (magic, stored): ([u8; 4], u32) = (fields.array()?, fields.u32()?);
    if magic != MAGIC || stored != crc32c(&bytes[COVERED_FROM..]) {
        return Err(ChunkError::Corrupt);
    }
    let (version, count) = (fields.u16()?, fields.u16()?);
    if version != VERSION {
        return Err(ChunkError::UnknownVersion(version));
    }
    let (number, base_offset) = (fields.u32()?, fields.i64()?);
    let (covered_to, _, max_timestamp) = (fields.u32()?, fields.u32()?, fields.i64()?);
    Ok((ChunkHeader { count, number, base_offset, covered_to, max_timestamp }, fields))
}

/// Given the last chunk of an index file, returns the log position up to which the file indexes the segment.
///
/// # Errors
/// Fails if `last` is not a valid chunk.
pub fn indexed_end(last: &[u8]) -> Result<u32, ChunkError> {
    open(last).map(|(head, _)| head.covered_to)
}

/// Appends a chunk to an index that holds all earlier chunks. On error the index is unchanged.
pub(super) fn decode_into(index: &mut OffsetIndex, number: u32, bytes: &[u8]) -> Result<(), ChunkError> {
    let (ChunkHeader { count, number: stored_number, base_offset, covered_to, max_timestamp }, mut fields) = open(bytes)?;
    if (stored_number, base_offset) != (number, index.base_offset) {
        return Err(ChunkError::Foreign);
    }
    let is_previous_partial = index.entries.len() < number as usize * ENTRIES_PER_CHUNK;
    if usize::from(count) > ENTRIES_PER_CHUNK || is_previous_partial || (count == 0 && number > 0) {
        return Err(ChunkError::Count);
    }
    let entries = decode_entries(index, &mut fields, count)?;
    if entries.first().is_some_and(|first| number > 0 && !is_next(index, first)) {
        return Err(ChunkError::Order);
    }
    let last = entries.last().copied().unwrap_or(Entry { relative_offset: 0, position: 0, max_timestamp_before: max_timestamp });
    if covered_to < last.position || max_timestamp < last.max_timestamp_before.max(NO_TIMESTAMP) {
        return Err(ChunkError::Order);
    }
    index.entries.extend_from_slice(&entries);
    index.last_entry_position = last.position;
    index.covered_to = covered_to;
    index.max_timestamp = max_timestamp;
    Ok(())
}

fn decode_entries(index: &OffsetIndex, fields: &mut Fields<'_>, count: u16) -> Result<Vec<Entry>, ChunkError> {
    let mut entries: Vec<Entry> = Vec::with_capacity(usize::from(count));
    for _ in 0..count {
        let entry = Entry { relative_offset: fields.u32()?, position: fields.u32()?, max_timestamp_before: fields.i64()? };
        let is_in_order = match entries.last().or(index.entries.last()) {
            Some(last) => follows(last, &entry),
            None => entry.position > 0 && entry.relative_offset > 0 && entry.max_timestamp_before >= NO_TIMESTAMP,
        };
        if !is_in_order {
            return Err(ChunkError::Order);
        }
        entries.push(entry);
    }
    Ok(entries)
}

//! Encodes and decodes the header blocks that start each write to the write-ahead journal. They hold the write's position and
//! number, and its *entries*, one for each batch or partition operation. They also name the *incarnation*: one run of the data
//! directory, from one recovery to the next. The journal file is circular, so old headers remain in it.
//!
//! ```text
//! block k of a journal write, 4096 bytes:
//!   magic u32 · format u16 · blocks u16 · incarnation u64 · nonce 16 · position of this block u64 · number u64 ·
//!   durable u64 (highest write known durable) · size of the whole write u64 · entries in the write u32 ·
//!   this block's index u16 · entries in this block u16 · zero u32 · checksum u32   = 80 bytes
//!   then up to 43 entries of 92 bytes, then zeros; in a small write the batches follow the last entry
//! ```
//! The checksum covers the whole block, including the nonce and the block's own position. Neither a block from an older
//! incarnation or an earlier pass over the file, nor a client payload that imitates a header, can be mistaken for the
//! expected header (durability.md rule 4).

use super::entry::{ENTRY_SIZE, Entry};
use crate::io::BLOCK_SIZE;
use crate::protocol::records::crc32c::Crc32c;
use crate::storage::types::fields::{FieldReader, FieldWriter};

const MAGIC: u32 = 0x4d52_4a31;
const FORMAT: u16 = 1;
/// Size of the fixed fields that precede a block's entries.
pub const PREFIX_SIZE: usize = 80;
const CHECKSUM_AT: usize = PREFIX_SIZE - 4;
pub const ENTRIES_PER_BLOCK: usize = (BLOCK_SIZE - PREFIX_SIZE) / ENTRY_SIZE;

/// Identifies one run of the data directory, from one recovery to the next: a counter and a random nonce (rule 4).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct Incarnation {
    pub number: u64,
    pub nonce: [u8; 16],
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JournalWriteHeader {
    pub incarnation: Incarnation,
    pub position: u64,
    pub number: u64,
    /// All journal writes up to this number are known to be durable. If recovery finds one of them damaged, that is corruption,
    /// and not a write that a power cut left incomplete.
    pub durable: u64,
    /// Size of the header blocks plus payload in bytes. Always a whole number of blocks.
    pub size: u64,
    pub entry_count: u32,
}

/// A header block with a valid checksum.
pub struct HeaderBlock {
    pub header: JournalWriteHeader,
    pub block_count: u16,
    pub block_index: u16,
    pub entries: Vec<Entry>,
}

#[must_use]
pub fn header_block_count(entry_count: usize) -> usize {
    entry_count.div_ceil(ENTRIES_PER_BLOCK).max(1)
}

/// The end of the last entry, relative to the start of the write. This is the earliest position a batch may have.
#[must_use]
pub fn entries_end(entry_count: usize) -> usize {
    let full_blocks = header_block_count(entry_count) - 1;
    full_blocks * BLOCK_SIZE + PREFIX_SIZE + (entry_count - full_blocks * ENTRIES_PER_BLOCK) * ENTRY_SIZE
}

/// Encodes the header blocks into `out`, which must have exactly their size. Bytes after the last entry are preserved and
/// are covered by the last block's checksum.
pub fn encode_header(header: &JournalWriteHeader, entries: &[Entry], out: &mut [u8]) {
    let block_count = header_block_count(entries.len());
    assert_eq!(out.len(), block_count * BLOCK_SIZE);
    for (index, block) in out.as_chunks_mut::<BLOCK_SIZE>().0.iter_mut().enumerate() {
        let from = index * ENTRIES_PER_BLOCK;
        let block_entries = &entries[from.min(entries.len())..(from + ENTRIES_PER_BLOCK).min(entries.len())];
        encode_block(header, block_count, index, block_entries, block);
    }
}

fn encode_block(header: &JournalWriteHeader, block_count: usize, index: usize, entries: &[Entry], block: &mut [u8]) {
    let end = PREFIX_SIZE + entries.len() * ENTRY_SIZE;
    let mut fields = FieldWriter { bytes: Vec::with_capacity(end) };
    fields.u32(MAGIC);
    fields.u16(FORMAT);
    fields.u16(block_count as u16);
    fields.u64(header.incarnation.number);
    fields.raw(&header.incarnation.nonce);
    fields.u64(header.position + (index * BLOCK_SIZE) as u64);
    fields.u64(header.number);
    fields.u64(header.durable);
    fields.u64(header.size);
    fields.u32(header.entry_count);
    fields.u16(index as u16);
    fields.u16(entries.len() as u16);
    fields.u32(0);
    // Placeholder for the checksum, filled in by `seal_block`.
    fields.u32(0);
    entries.iter().for_each(|entry| entry.encode(&mut fields));
    block[..end].copy_from_slice(&fields.bytes);
    if index + 1 < block_count {
        block[end..].fill(0);
    }
    seal_block(block);
}

/// Computes a block's checksum and stores it in the block.
pub fn seal_block(block: &mut [u8]) {
    let checksum = block_checksum(block);
    block[CHECKSUM_AT..PREFIX_SIZE].copy_from_slice(&checksum.to_le_bytes());
}

fn block_checksum(block: &[u8]) -> u32 {
    let mut checksum = Crc32c::new();
    checksum.update(&block[..CHECKSUM_AT]);
    checksum.update(&block[PREFIX_SIZE..]);
    checksum.value()
}

/// Decodes the header block written at `position` in this incarnation. Returns `None` for anything else.
#[must_use]
pub fn decode_block(block: &[u8], position: u64, incarnation: &Incarnation) -> Option<HeaderBlock> {
    let block = block.get(..BLOCK_SIZE)?;
    let mut fields = FieldReader::new(block);
    // Do the cheap comparisons first, because recovery tries every block of a large range when it searches for later writes.
    if fields.u32()? != MAGIC || fields.u16()? != FORMAT {
        return None;
    }
    let block_count = fields.u16()?;
    let stored_incarnation = Incarnation { number: fields.u64()?, nonce: fields.array()? };
    let stored_position = fields.u64()?;
    let number = fields.u64()?;
    let durable = fields.u64()?;
    let size = fields.u64()?;
    let entry_count = fields.u32()?;
    let block_index = fields.u16()?;
    let block_entry_count = fields.u16()? as usize;
    fields.u32()?;
    let checksum = fields.u32()?;
    if stored_incarnation != *incarnation
        || stored_position != position
        || block_entry_count > ENTRIES_PER_BLOCK
        || checksum != block_checksum(block)
    {
        return None;
    }
    let entries: Option<Vec<Entry>> =
        (0..block_entry_count).map(|at| Entry::decode(&block[PREFIX_SIZE + at * ENTRY_SIZE..])).collect();
    let first = position.checked_sub(u64::from(block_index) * BLOCK_SIZE as u64)?;
    let header = JournalWriteHeader { incarnation: stored_incarnation, position: first, number, durable, size, entry_count };
    Some(HeaderBlock { header, block_count, block_index, entries: entries? })
}

/// The write number in a block that starts like a header of this incarnation, without checking the rest of the block. This
/// detects a write that was torn by a power loss.
#[must_use]
pub fn claimed_number(block: &[u8], incarnation: &Incarnation) -> Option<u64> {
    let mut fields = FieldReader::new(block);
    let is_magic = fields.u32()? == MAGIC;
    fields.u32()?;
    let stored_incarnation = Incarnation { number: fields.u64()?, nonce: fields.array()? };
    fields.u64()?;
    (is_magic && stored_incarnation == *incarnation).then_some(fields.u64()?)
}

#[cfg(test)]
mod tests {
    use super::super::entry::EntryKind;
    use super::*;
    use crate::storage::types::{Offset, PartitionId};

    fn header(entry_count: u32) -> JournalWriteHeader {
        let incarnation = Incarnation { number: 3, nonce: [7; 16] };
        JournalWriteHeader { incarnation, position: 8192, number: 9, durable: 7, size: 65536, entry_count }
    }

    fn entries(count: usize) -> Vec<Entry> {
        (0..count as u64).map(|at| Entry::control(EntryKind::LogStart, PartitionId::default(), Offset(at), Offset(at))).collect()
    }

    #[test]
    fn blocks_decode_only_at_their_own_position_and_incarnation() {
        let entries = entries(100);
        let mut bytes = vec![1; header_block_count(100) * BLOCK_SIZE];
        encode_header(&header(100), &entries, &mut bytes);
        let mut read = Vec::new();
        for (index, block) in bytes.chunks(BLOCK_SIZE).enumerate() {
            let position = 8192 + (index * BLOCK_SIZE) as u64;
            let decoded = decode_block(block, position, &header(0).incarnation).expect("a block decodes at its own position");
            assert_eq!(decoded.header, header(100));
            assert_eq!((decoded.block_count, decoded.block_index), (3, index as u16));
            read.extend(decoded.entries);
            assert!(decode_block(block, position + 4096, &header(0).incarnation).is_none());
            let other = Incarnation { number: 3, nonce: [8; 16] };
            assert!(decode_block(block, position, &other).is_none());
        }
        assert_eq!(read, entries);
    }

    #[test]
    fn bytes_after_the_last_entry_are_preserved() {
        let end = entries_end(50);
        assert_eq!(end, BLOCK_SIZE + PREFIX_SIZE + (50 - ENTRIES_PER_BLOCK) * ENTRY_SIZE);
        let mut bytes = vec![0x11; 2 * BLOCK_SIZE];
        encode_header(&header(50), &entries(50), &mut bytes);
        assert!(bytes[end..].iter().all(|byte| *byte == 0x11));
        let last = decode_block(&bytes[BLOCK_SIZE..], 8192 + BLOCK_SIZE as u64, &header(0).incarnation).expect("sealed");
        assert_eq!(last.entries, entries(50)[ENTRIES_PER_BLOCK..]);
    }

    #[test]
    fn detects_flipped_bits() {
        let mut bytes = vec![0x11; BLOCK_SIZE];
        encode_header(&header(2), &entries(2), &mut bytes);
        for bit in (0..BLOCK_SIZE * 8).step_by(7) {
            bytes[bit / 8] ^= 1 << (bit % 8);
            assert!(decode_block(&bytes, 8192, &header(0).incarnation).is_none(), "bit {bit}");
            bytes[bit / 8] ^= 1 << (bit % 8);
        }
    }
}

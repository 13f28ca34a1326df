//! Reads one LZ4 frame; `lz4_flex` decodes its blocks. That crate's own frame reader does not suit produce validation. It
//! accepts a frame without an end mark, on which consumers fail, and it clears a whole block buffer per frame, which is 4 MiB
//! for a batch of any size from Go clients.
//!
//! ```text
//! frame    magic u32, flags u8, block size code u8, [content size u64], header checksum u8,
//!          blocks, end mark u32 = 0, [content checksum u32]
//! block    size u32 (the top bit means stored uncompressed), bytes, [checksum u32]
//! ```
//! Integers are little-endian, and checksums are xxHash32.

use super::{Compression, CompressionError, corrupt};
use lz4_flex::block::{DecompressError, decompress_into, decompress_into_with_dict};
use std::hash::Hasher;
use twox_hash::XxHash32;

const MAGIC: u32 = 0x184d_2204;
const VERSION_1: u8 = 0x40;
const INDEPENDENT_BLOCKS: u8 = 0x20;
const BLOCK_CHECKSUMS: u8 = 0x10;
const CONTENT_SIZE: u8 = 0x08;
const CONTENT_CHECKSUM: u8 = 0x04;
const STORED: u32 = 1 << 31;
const WINDOW_SIZE: usize = 64 << 10;

pub struct Lz4Frame {
    pub block_size_max: usize,
    flags: u8,
    declared_size: Option<u64>,
    size: u64,
    content_hash: XxHash32,
    /// The latest output, which a linked block may refer to. It is empty if blocks are independent.
    window: Vec<u8>,
}

impl Lz4Frame {
    pub fn read_header(input: &mut &[u8]) -> Result<Self, CompressionError> {
        require(u32::from_le_bytes(take(input)?) == MAGIC, "wrong magic number")?;
        let descriptor = *input;
        let [flags, block_code] = take(input)?;
        let options = INDEPENDENT_BLOCKS | BLOCK_CHECKSUMS | CONTENT_SIZE | CONTENT_CHECKSUM;
        require(flags & !options == VERSION_1 && matches!(block_code, 0x40 | 0x50 | 0x60 | 0x70), "unsupported frame options")?;
        let declared_size = if flags & CONTENT_SIZE == 0 { None } else { Some(u64::from_le_bytes(take(input)?)) };
        let hash = XxHash32::oneshot(0, &descriptor[..descriptor.len() - input.len()]);
        require(take(input)? == [(hash >> 8) as u8], "wrong header checksum")?;
        let block_size_max = 1 << (8 + 2 * (block_code >> 4));
        Ok(Self { block_size_max, flags, declared_size, size: 0, content_hash: XxHash32::with_seed(0), window: Vec::new() })
    }

    pub fn has_linked_blocks(&self) -> bool {
        self.flags & INDEPENDENT_BLOCKS == 0
    }

    /// Decodes the next block into `output`. Returns its size, or `None` at the end mark. `output` is shorter than
    /// `block_size_max` only if it ends at the caller's limit, `size_max`.
    pub fn decode_block(
        &mut self,
        input: &mut &[u8],
        output: &mut [u8],
        size_max: usize,
    ) -> Result<Option<usize>, CompressionError> {
        let word = u32::from_le_bytes(take(input)?);
        if word == 0 {
            return self.check_end(input).map(|()| None);
        }
        let block = input.split_off(..(word & !STORED) as usize).ok_or_else(truncated)?;
        require(block.len() <= self.block_size_max, "a block is larger than the frame allows")?;
        if self.flags & BLOCK_CHECKSUMS != 0 {
            require(take(input)? == XxHash32::oneshot(0, block).to_le_bytes(), "wrong block checksum")?;
        }
        let decoded = if word & STORED != 0 {
            output.get_mut(..block.len()).ok_or(CompressionError::TooLarge { size_max })?.copy_from_slice(block);
            Ok(block.len())
        } else if self.window.is_empty() {
            decompress_into(block, output)
        } else {
            decompress_into_with_dict(block, output, &self.window)
        };
        let size = decoded.map_err(|error| match error {
            DecompressError::OutputTooSmall { .. } if output.len() < self.block_size_max => {
                CompressionError::TooLarge { size_max }
            }
            error => corrupt(Compression::Lz4, error),
        })?;
        self.add_output(&output[..size]);
        Ok(Some(size))
    }

    fn add_output(&mut self, bytes: &[u8]) {
        self.size += bytes.len() as u64;
        if self.flags & CONTENT_CHECKSUM != 0 {
            self.content_hash.write(bytes);
        }
        if self.has_linked_blocks() {
            // Trimming only at twice the window size keeps tiny blocks from moving 64 KiB each.
            if self.window.len() >= 2 * WINDOW_SIZE {
                self.window.drain(..self.window.len() - WINDOW_SIZE);
            }
            self.window.extend_from_slice(&bytes[bytes.len().saturating_sub(WINDOW_SIZE)..]);
        }
    }

    fn check_end(&self, input: &mut &[u8]) -> Result<(), CompressionError> {
        require(self.declared_size.is_none_or(|declared| declared == self.size), "wrong content size")?;
        if self.flags & CONTENT_CHECKSUM != 0 {
            require(take(input)? == self.content_hash.finish_32().to_le_bytes(), "wrong content checksum")?;
        }
        // Java consumers would ignore a second frame, and others would read it.
        require(input.is_empty(), "extra bytes after the frame")
    }
}

fn take<const SIZE: usize>(input: &mut &[u8]) -> Result<[u8; SIZE], CompressionError> {
    let (taken, rest) = input.split_first_chunk().ok_or_else(truncated)?;
    *input = rest;
    Ok(*taken)
}

fn truncated() -> CompressionError {
    corrupt(Compression::Lz4, "truncated frame")
}

fn require(condition: bool, reason: &str) -> Result<(), CompressionError> {
    condition.then_some(()).ok_or_else(|| corrupt(Compression::Lz4, reason))
}

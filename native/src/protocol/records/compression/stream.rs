//! Streaming decompression of untrusted input, one chunk at a time.
//!
//! ```text
//! codec    chunk                           other memory
//! gzip     64 KiB                          a 32 KiB window
//! zstd     64 KiB                          a 128 MiB window, resident only as far as the frame's output has filled it
//! lz4      one block, at most 4 MiB        a 64 KiB window
//! snappy   one block, 32 KiB from Java     none; a raw block is the whole output, at most 22 times the input
//! ```
//! The caller's limit on the output therefore also limits the resident memory. Decoding stops at that limit, except that
//! zstd finishes its current block.

use super::lz4::Lz4Frame;
use super::{Compression, CompressionError, XERIAL_HEADER, XERIAL_MAGIC_SIZE, corrupt};
use flate2::bufread::MultiGzDecoder;
use std::cell::Cell;
use std::io::Read;
use zstd::zstd_safe::{DCtx, InBuffer, OutBuffer, ResetDirective, SafeResult, get_error_name};

const CHUNK_SIZE: usize = 64 << 10;
/// The densest snappy element takes 3 bytes and copies 64.
const SNAPPY_RATIO_MAX: usize = 22;
/// Each further byte of an LZ4 match length copies 255 bytes.
const LZ4_RATIO_MAX: usize = 255;
/// zstd decodes a whole block into its window before it returns any of it.
const ZSTD_BLOCK_SIZE_MAX: usize = 128 << 10;
/// The header of a zstd frame with a window of 128 MiB, the largest that the library accepts.
const ZSTD_LARGEST_HEADER: [u8; 6] = [0x28, 0xb5, 0x2f, 0xfd, 0, 0x88];
/// A buffer or zstd context that has held more than this is freed after use.
const REUSED_SIZE_MAX: usize = 9 << 20;

/// Allocations that the next decompression on the same thread reuses.
#[derive(Default)]
struct Scratch {
    buffer: Vec<u8>,
    zstd: Option<DCtx<'static>>,
}

thread_local! {
    static SCRATCH: Cell<Scratch> = Cell::default();
}

enum Codec<'input> {
    None,
    Gzip(Box<MultiGzDecoder<&'input [u8]>>),
    SnappyRaw,
    SnappyXerial { has_read_header: bool },
    Lz4(Option<Box<Lz4Frame>>),
    Zstd { is_inside_frame: bool },
    Ended,
}

pub struct Decompressor<'input> {
    codec: Codec<'input>,
    /// The input that has not been decoded yet.
    input: &'input [u8],
    /// Set if the input is not compressed, in which case it is the only chunk.
    borrowed: Option<&'input [u8]>,
    scratch: Scratch,
    chunk_size: usize,
    size: usize,
    discarded_size: usize,
    size_max: usize,
}

impl<'input> Decompressor<'input> {
    #[must_use]
    pub fn new(compression: Compression, input: &'input [u8], size_max: usize) -> Self {
        let scratch = SCRATCH.take();
        let codec = match compression {
            Compression::None => Codec::None,
            Compression::Gzip => Codec::Gzip(Box::new(MultiGzDecoder::new(input))),
            Compression::Snappy if input.starts_with(&XERIAL_HEADER[..XERIAL_MAGIC_SIZE]) => {
                Codec::SnappyXerial { has_read_header: false }
            }
            Compression::Snappy => Codec::SnappyRaw,
            Compression::Lz4 => Codec::Lz4(None),
            Compression::Zstd => Codec::Zstd { is_inside_frame: false },
        };
        Self { codec, input, borrowed: None, scratch, chunk_size: 0, size: 0, discarded_size: 0, size_max }
    }

    /// The current chunk. It is empty before the first `advance` and after the last.
    #[inline]
    #[must_use]
    pub fn chunk(&self) -> &[u8] {
        &self.borrowed.unwrap_or(&self.scratch.buffer)[..self.chunk_size]
    }

    /// Bytes decompressed so far, including the current chunk.
    #[must_use]
    pub fn size(&self) -> usize {
        self.size
    }

    /// An upper bound on the bytes that were decoded but are not part of `size`, because the stream failed or was not read to
    /// its end. The decoders do not report how far they got.
    #[must_use]
    pub fn discarded_size(&self) -> usize {
        self.discarded_size
    }

    /// Decodes the next chunk, which is never empty. Returns false once the stream has ended and its checksums match.
    ///
    /// # Errors
    /// `Corrupt` or `TooLarge`.
    pub fn advance(&mut self) -> Result<bool, CompressionError> {
        self.chunk_size = 0;
        while self.chunk_size == 0 {
            let Some(size) = self.decode()? else {
                (self.codec, self.discarded_size) = (Codec::Ended, 0);
                return Ok(false);
            };
            self.check_size(size)?;
            self.size += size;
            self.chunk_size = size;
            self.discarded_size =
                if matches!(self.codec, Codec::Zstd { is_inside_frame: true }) { ZSTD_BLOCK_SIZE_MAX } else { 0 };
        }
        Ok(true)
    }

    fn check_size(&self, chunk_size: usize) -> Result<(), CompressionError> {
        if chunk_size > self.size_max - self.size {
            return Err(CompressionError::TooLarge { size_max: self.size_max });
        }
        Ok(())
    }

    /// Returns the size of the next chunk, which may be 0, or `None` at the end of the stream. Each codec first sets
    /// `discarded_size` to the most that it can decode, in case it fails.
    fn decode(&mut self) -> Result<Option<usize>, CompressionError> {
        let Scratch { buffer, zstd } = &mut self.scratch;
        let size_left = self.size_max - self.size;
        // One byte beyond the limit shows that the stream exceeds it.
        let chunk_size_max = CHUNK_SIZE.min(size_left.saturating_add(1));
        match &mut self.codec {
            Codec::Ended => Ok(None),
            Codec::None => {
                (self.codec, self.borrowed) = (Codec::Ended, Some(self.input));
                Ok(Some(self.input.len()))
            }
            Codec::Gzip(decoder) => {
                self.discarded_size = chunk_size_max;
                let size = decoder.read(with_size(buffer, chunk_size_max)).map_err(|error| corrupt(Compression::Gzip, error))?;
                Ok((size > 0).then_some(size))
            }
            Codec::SnappyRaw => {
                self.codec = Codec::Ended;
                self.decode_snappy_block(self.input).map(Some)
            }
            Codec::SnappyXerial { has_read_header } => {
                let truncated = || corrupt(Compression::Snappy, "truncated block");
                // The version fields are checked only on produce, by `check_java_compatible`.
                if !std::mem::replace(has_read_header, true) {
                    self.input.split_off(..XERIAL_HEADER.len()).ok_or_else(truncated)?;
                }
                if self.input.is_empty() {
                    return Ok(None);
                }
                let (size, rest) = self.input.split_first_chunk::<4>().ok_or_else(truncated)?;
                let (block, rest) = rest.split_at_checked(u32::from_be_bytes(*size) as usize).ok_or_else(truncated)?;
                self.input = rest;
                self.decode_snappy_block(block).map(Some)
            }
            Codec::Lz4(frame) => {
                let frame = match frame {
                    Some(frame) => frame,
                    None => frame.insert(Box::new(Lz4Frame::read_header(&mut self.input)?)),
                };
                let output = with_size(buffer, frame.block_size_max.min(size_left));
                self.discarded_size = output.len().min(self.input.len() * LZ4_RATIO_MAX);
                frame.decode_block(&mut self.input, output, self.size_max)
            }
            Codec::Zstd { is_inside_frame } => {
                let context = zstd.get_or_insert_with(DCtx::create);
                let to_error = |code| corrupt(Compression::Zstd, get_error_name(code));
                if !*is_inside_frame {
                    begin_zstd_frame(context).map_err(to_error)?;
                }
                self.discarded_size = chunk_size_max + ZSTD_BLOCK_SIZE_MAX;
                let (mut from, mut to) = (InBuffer::around(self.input), OutBuffer::around(with_size(buffer, chunk_size_max)));
                let wanted = context.decompress_stream(&mut to, &mut from);
                *is_inside_frame = wanted.map_err(to_error)? > 0;
                if *is_inside_frame && self.input.is_empty() && to.pos() == 0 {
                    return Err(corrupt(Compression::Zstd, "incomplete frame"));
                }
                self.input = &self.input[from.pos()..];
                if self.input.is_empty() && !*is_inside_frame {
                    self.codec = Codec::Ended;
                }
                Ok(Some(to.pos()))
            }
        }
    }

    fn decode_snappy_block(&mut self, block: &[u8]) -> Result<usize, CompressionError> {
        let to_error = |error: snap::Error| corrupt(Compression::Snappy, error);
        // The size comes from untrusted input, so check it before allocating.
        let size = snap::raw::decompress_len(block).map_err(to_error)?;
        self.check_size(size)?;
        if size > block.len() * SNAPPY_RATIO_MAX {
            return Err(corrupt(Compression::Snappy, "a block declares more bytes than it can hold"));
        }
        self.discarded_size = size;
        snap::raw::Decoder::new().decompress(block, with_size(&mut self.scratch.buffer, size)).map_err(to_error)
    }
}

impl Drop for Decompressor<'_> {
    fn drop(&mut self) {
        let Scratch { buffer, zstd } = std::mem::take(&mut self.scratch);
        SCRATCH.set(Scratch {
            buffer: if buffer.len() <= REUSED_SIZE_MAX { buffer } else { Vec::new() },
            zstd: zstd.filter(|_| self.size <= REUSED_SIZE_MAX),
        });
    }
}

/// Resets the context, and makes it reserve its largest ring buffer, which it then keeps for the frame. In a ring buffer that has
/// wrapped, a match beyond the declared window copies overwritten bytes without an error. The node would then validate other
/// records than those that the SDK decodes.
fn begin_zstd_frame(context: &mut DCtx<'_>) -> SafeResult {
    context.reset(ResetDirective::SessionOnly)?;
    context.decompress_stream(&mut OutBuffer::around(&mut [0u8; 0][..]), &mut InBuffer::around(&ZSTD_LARGEST_HEADER))?;
    context.reset(ResetDirective::SessionOnly)
}

/// Returns `size` bytes of the buffer, with arbitrary contents.
fn with_size(buffer: &mut Vec<u8>, size: usize) -> &mut [u8] {
    if buffer.len() < size {
        *buffer = vec![0; size];
    }
    &mut buffer[..size]
}

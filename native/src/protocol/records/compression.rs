//! The four compression codecs of record batches. The broker's data path passes batches through unchanged and never calls
//! this module. It is used where individual records are read: `log dump --records`, compaction and tests.

use flate2::{read::MultiGzDecoder, write::GzEncoder};
use lz4_flex::frame::{BlockMode, BlockSize, FrameDecoder, FrameEncoder, FrameInfo};
use std::fmt;
use std::io::{Read, Write};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Compression {
    None = 0,
    Gzip = 1,
    Snappy = 2,
    Lz4 = 3,
    Zstd = 4,
}

impl Compression {
    pub const ALL: [Self; 5] = [Self::None, Self::Gzip, Self::Snappy, Self::Lz4, Self::Zstd];

    /// Looks up a codec by its id in a batch's attributes. Returns `None` for ids 5 to 7, which no Kafka version defines.
    #[must_use]
    pub fn from_id(id: u8) -> Option<Self> {
        Self::ALL.get(usize::from(id)).copied()
    }

    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Gzip => "gzip",
            Self::Snappy => "snappy",
            Self::Lz4 => "lz4",
            Self::Zstd => "zstd",
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CompressionError {
    /// The data is truncated or is not valid for this codec.
    Corrupt { compression: Compression, reason: String },
    /// The output would exceed the caller's limit. Decompression stops as soon as the limit is reached.
    TooLarge { size_max: usize },
}

impl fmt::Display for CompressionError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Corrupt { compression, reason } => write!(f, "corrupt {} data: {reason}", compression.name()),
            Self::TooLarge { size_max } => write!(f, "decompressed size exceeds the limit of {size_max} bytes"),
        }
    }
}

impl std::error::Error for CompressionError {}

/// Header of the xerial snappy stream that Java clients write: magic, version 1, compatible version 1. It is followed by
/// length-prefixed blocks. Readers must also accept raw snappy, which is a single block without this framing.
const XERIAL_HEADER: [u8; 16] = *b"\x82SNAPPY\0\0\0\0\x01\0\0\0\x01";
const XERIAL_MAGIC_SIZE: usize = 8;
const XERIAL_BLOCK_SIZE: usize = 32 * 1024;

/// Compresses with the same block sizes and framing as Kafka's own clients.
#[must_use]
pub fn compress(compression: Compression, bytes: &[u8]) -> Vec<u8> {
    compress_with_level(compression, None, bytes)
}

/// Like `compress`, with a compression level. `level` applies only to gzip and zstd.
#[must_use]
pub fn compress_with_level(compression: Compression, level: Option<i32>, bytes: &[u8]) -> Vec<u8> {
    const INFALLIBLE_WRITE: &str = "writing to memory cannot fail";
    match compression {
        Compression::None => bytes.to_vec(),
        Compression::Gzip => {
            let level = level.and_then(|level| u32::try_from(level).ok()).map(flate2::Compression::new);
            let mut encoder = GzEncoder::new(Vec::new(), level.unwrap_or_default());
            encoder.write_all(bytes).expect(INFALLIBLE_WRITE);
            encoder.finish().expect(INFALLIBLE_WRITE)
        }
        Compression::Snappy => compress_xerial(bytes),
        Compression::Lz4 => {
            let frame = FrameInfo::new().block_size(BlockSize::Max64KB).block_mode(BlockMode::Independent);
            let mut encoder = FrameEncoder::with_frame_info(frame, Vec::new());
            encoder.write_all(bytes).expect(INFALLIBLE_WRITE);
            encoder.finish().expect(INFALLIBLE_WRITE)
        }
        Compression::Zstd => {
            zstd::stream::encode_all(bytes, level.unwrap_or(zstd::DEFAULT_COMPRESSION_LEVEL)).expect(INFALLIBLE_WRITE)
        }
    }
}

fn compress_xerial(bytes: &[u8]) -> Vec<u8> {
    let mut framed = XERIAL_HEADER.to_vec();
    for block in bytes.chunks(XERIAL_BLOCK_SIZE) {
        let compressed = snap::raw::Encoder::new().compress_vec(block).expect("32 KiB is below snappy's limit");
        framed.extend_from_slice(&(compressed.len() as u32).to_be_bytes());
        framed.extend_from_slice(&compressed);
    }
    framed
}

/// Decompresses to at most `size_max` bytes. The decoder needs additional memory: zstd a window of up to 128 MiB (only as
/// far as it is actually filled), lz4 two blocks of up to 8 MiB.
///
/// # Errors
/// `Corrupt` or `TooLarge`.
pub fn decompress(compression: Compression, bytes: &[u8], size_max: usize) -> Result<Vec<u8>, CompressionError> {
    match compression {
        Compression::None if bytes.len() > size_max => Err(CompressionError::TooLarge { size_max }),
        Compression::None => Ok(bytes.to_vec()),
        Compression::Gzip => read_all(compression, MultiGzDecoder::new(bytes), size_max),
        Compression::Snappy => decompress_snappy(bytes, size_max),
        Compression::Lz4 => read_all(compression, FrameDecoder::new(bytes), size_max),
        Compression::Zstd => {
            let decoder = zstd::stream::read::Decoder::with_buffer(bytes).map_err(|error| corrupt(compression, &error))?;
            read_all(compression, decoder, size_max)
        }
    }
}

fn corrupt(compression: Compression, reason: &dyn fmt::Display) -> CompressionError {
    CompressionError::Corrupt { compression, reason: reason.to_string() }
}

fn read_all(compression: Compression, decoder: impl Read, size_max: usize) -> Result<Vec<u8>, CompressionError> {
    let mut bytes = Vec::new();
    // Read one byte past the limit to distinguish output that fits exactly from output that is too large.
    decoder.take(size_max as u64 + 1).read_to_end(&mut bytes).map_err(|error| corrupt(compression, &error))?;
    if bytes.len() > size_max {
        return Err(CompressionError::TooLarge { size_max });
    }
    Ok(bytes)
}

fn decompress_snappy(bytes: &[u8], size_max: usize) -> Result<Vec<u8>, CompressionError> {
    let mut decompressed = Vec::new();
    if !bytes.starts_with(&XERIAL_HEADER[..XERIAL_MAGIC_SIZE]) {
        decompress_snappy_block(bytes, size_max, &mut decompressed)?;
        return Ok(decompressed);
    }
    let truncated = || corrupt(Compression::Snappy, &"truncated block");
    // Ignore the version fields after the magic. Java's reader only requires a compatible version of at least 1.
    let mut rest = bytes.get(XERIAL_HEADER.len()..).ok_or_else(truncated)?;
    while !rest.is_empty() {
        let (size, remaining) = rest.split_first_chunk::<4>().ok_or_else(truncated)?;
        let (block, remaining) = remaining.split_at_checked(u32::from_be_bytes(*size) as usize).ok_or_else(truncated)?;
        decompress_snappy_block(block, size_max, &mut decompressed)?;
        rest = remaining;
    }
    Ok(decompressed)
}

fn decompress_snappy_block(block: &[u8], size_max: usize, target: &mut Vec<u8>) -> Result<(), CompressionError> {
    let to_error = |error: snap::Error| corrupt(Compression::Snappy, &error);
    let size = snap::raw::decompress_len(block).map_err(to_error)?;
    let from = target.len();
    // The size comes from untrusted input, so check it against the limit before allocating.
    if size > size_max - from {
        return Err(CompressionError::TooLarge { size_max });
    }
    target.resize(from + size, 0);
    snap::raw::Decoder::new().decompress(block, &mut target[from..]).map_err(to_error)?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn text(size: usize) -> Vec<u8> {
        (0..size).map(|i| (i / 100 % 7 + i % 13) as u8).collect()
    }

    #[test]
    fn round_trips_every_codec_and_enforces_the_size_limit() {
        for compression in Compression::ALL {
            for size in [0, 1, 100, XERIAL_BLOCK_SIZE, XERIAL_BLOCK_SIZE + 1, 300_000] {
                let bytes = text(size);
                let compressed = compress(compression, &bytes);
                assert_eq!(decompress(compression, &compressed, size), Ok(bytes), "{compression:?}, {size} bytes");
                if size > 0 {
                    let too_large = Err(CompressionError::TooLarge { size_max: size - 1 });
                    assert_eq!(decompress(compression, &compressed, size - 1), too_large, "{compression:?}, {size} bytes");
                }
            }
        }
    }

    #[test]
    fn codec_ids_match_the_batch_attributes() {
        assert_eq!((0..5).map(|id| Compression::from_id(id).unwrap() as u8).collect::<Vec<_>>(), [0, 1, 2, 3, 4]);
        assert_eq!(Compression::from_id(5), None);
    }

    #[test]
    fn decompresses_raw_snappy() {
        let bytes = text(1000);
        let raw = snap::raw::Encoder::new().compress_vec(&bytes).unwrap();
        assert_eq!(decompress(Compression::Snappy, &raw, 1000), Ok(bytes));
    }

    #[test]
    fn decompresses_lz4_with_linked_blocks_and_checksums() {
        let bytes = text(200_000);
        let frame = FrameInfo::new().block_mode(BlockMode::Linked).content_checksum(true).block_checksums(true);
        let mut encoder = FrameEncoder::with_frame_info(frame, Vec::new());
        encoder.write_all(&bytes).unwrap();
        assert_eq!(decompress(Compression::Lz4, &encoder.finish().unwrap(), 200_000), Ok(bytes));
    }

    /// The block's five-byte length prefix declares 4 GiB of output.
    #[test]
    fn rejects_a_snappy_block_that_declares_an_oversized_length() {
        let block = [0xff, 0xff, 0xff, 0xff, 0x0f, 0];
        assert_eq!(decompress(Compression::Snappy, &block, 1 << 20), Err(CompressionError::TooLarge { size_max: 1 << 20 }));
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(128))]
        #[test]
        fn corrupt_input_fails_or_stays_within_the_size_limit(at in 0usize..400, change in 1u8.., size in 0usize..2000) {
            for compression in Compression::ALL {
                let mut compressed = compress(compression, &text(size));
                let at = at % compressed.len().max(1);
                if let Some(byte) = compressed.get_mut(at) {
                    *byte ^= change;
                }
                if let Ok(bytes) = decompress(compression, &compressed, 2000) {
                    prop_assert!(bytes.len() <= 2000);
                }
            }
        }
    }
}

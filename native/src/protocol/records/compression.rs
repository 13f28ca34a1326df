//! The four compression codecs of record batches.

mod lz4;
mod stream;

pub use stream::Decompressor;

use flate2::write::GzEncoder;
use lz4_flex::frame::{BlockMode, BlockSize, FrameEncoder, FrameInfo};
use std::fmt;
use std::io::Write;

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

/// Decompresses into one buffer of at most `size_max` bytes. Use `Decompressor` if the bytes are not needed all at once.
///
/// # Errors
/// `Corrupt` or `TooLarge`.
pub fn decompress(compression: Compression, bytes: &[u8], size_max: usize) -> Result<Vec<u8>, CompressionError> {
    let mut stream = Decompressor::new(compression, bytes, size_max);
    let mut decompressed = Vec::new();
    while stream.advance()? {
        decompressed.extend_from_slice(stream.chunk());
    }
    Ok(decompressed)
}

/// Rejects the streams that `Decompressor` reads but Kafka's Java client does not. They would block Java consumers, so
/// producers may not send them. Batches that are already stored stay readable.
///
/// # Errors
/// `Corrupt`.
pub fn check_java_compatible(compression: Compression, mut bytes: &[u8]) -> Result<(), CompressionError> {
    // Some clients write the version little-endian, which snappy-java reads as a large number and accepts.
    let xerial_version = bytes
        .strip_prefix(&XERIAL_HEADER[..XERIAL_MAGIC_SIZE])
        .and_then(<[u8]>::first_chunk)
        .map(|field| i32::from_be_bytes(*field));
    match (compression, xerial_version) {
        (Compression::Snappy, Some(version @ ..1)) => Err(corrupt(compression, format!("incompatible codec version {version}"))),
        (Compression::Lz4, _) if lz4::Lz4Frame::read_header(&mut bytes)?.has_linked_blocks() => {
            Err(corrupt(compression, "dependent block stream is unsupported"))
        }
        _ => Ok(()),
    }
}

fn corrupt(compression: Compression, reason: impl fmt::Display) -> CompressionError {
    CompressionError::Corrupt { compression, reason: reason.to_string() }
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

    #[test]
    fn decompresses_lz4_with_every_block_size_and_incompressible_blocks() {
        let noise = (0..150_000u64).map(|i| (i.wrapping_mul(i).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 56) as u8);
        let bytes: Vec<u8> = text(300_000).into_iter().chain(noise).chain(text(100_000)).collect();
        for size in [BlockSize::Max64KB, BlockSize::Max256KB, BlockSize::Max1MB, BlockSize::Max4MB] {
            for mode in [BlockMode::Linked, BlockMode::Independent] {
                let frame = FrameInfo::new().block_size(size).block_mode(mode).content_size(Some(bytes.len() as u64));
                let mut encoder = FrameEncoder::with_frame_info(frame, Vec::new());
                // Flushing ends a block early, so that a match can reach back across several blocks.
                for part in [&bytes[..1000], &bytes[1000..1500], &bytes[1500..]] {
                    encoder.write_all(part).and_then(|()| encoder.flush()).unwrap();
                }
                let decompressed = decompress(Compression::Lz4, &encoder.finish().unwrap(), bytes.len());
                assert!(decompressed.unwrap() == bytes, "{size:?}, {mode:?}");
            }
        }
    }

    #[test]
    fn rejects_lz4_with_any_changed_byte_if_it_has_checksums() {
        let frame = FrameInfo::new().content_checksum(true).block_checksums(true).content_size(Some(300));
        let mut encoder = FrameEncoder::with_frame_info(frame, Vec::new());
        encoder.write_all(&text(300)).unwrap();
        let compressed = encoder.finish().unwrap();
        for at in 0..compressed.len() {
            let mut changed = compressed.clone();
            changed[at] ^= 1;
            assert!(decompress(Compression::Lz4, &changed, 300).is_err(), "byte {at}");
        }
    }

    /// Consumers fail on such streams, even if every record can be decoded from them.
    #[test]
    fn rejects_a_stream_that_is_cut_short_or_followed_by_garbage() {
        for compression in &Compression::ALL[1..] {
            let compressed = compress(*compression, &text(1000));
            for cut in 1..=8 {
                let result = decompress(*compression, &compressed[..compressed.len() - cut], 1000);
                assert!(matches!(result, Err(CompressionError::Corrupt { .. })), "{compression:?} without {cut} bytes");
            }
            let result = decompress(*compression, &[&compressed, b"garbage".as_slice()].concat(), 1000);
            assert!(matches!(result, Err(CompressionError::Corrupt { .. })), "{compression:?}");
            assert_eq!(decompress(*compression, &compressed, 1000), Ok(text(1000)), "the reused decoder state is clean");
        }
    }

    /// One LZ4 block of 16 KB that expands to 4,080,020 bytes and then has a match offset of 0.
    fn lz4_that_fails_late() -> Vec<u8> {
        let mut frame = FrameEncoder::with_frame_info(FrameInfo::new().block_size(BlockSize::Max4MB), Vec::new());
        frame.write_all(b"x").unwrap();
        let block = [&[0x1f, b'x', 1, 0][..], &[0xff; 16_000], &[0, 0x10, b'x', 0, 0, 0x10, b'x']].concat();
        [&frame.finish().unwrap()[..7], &(block.len() as u32).to_le_bytes(), &block, &[0; 4]].concat()
    }

    /// Returns the error, and the output bytes that the stream accounts for.
    fn failure(compression: Compression, bytes: &[u8], size_max: usize) -> (CompressionError, usize) {
        let mut stream = Decompressor::new(compression, bytes, size_max);
        loop {
            match stream.advance() {
                Ok(has_more) => assert!(has_more, "{compression:?} must fail"),
                Err(error) => return (error, stream.size() + stream.discarded_size()),
            }
        }
    }

    #[test]
    fn stops_inside_an_lz4_block_or_a_gzip_chunk_at_the_size_limit() {
        let too_large = CompressionError::TooLarge { size_max: 1000 };
        assert_eq!(failure(Compression::Lz4, &lz4_that_fails_late(), 1000), (too_large.clone(), 1000));
        let stored = [&lz4_that_fails_late()[..7], &(1001u32 | 1 << 31).to_le_bytes(), &[7; 1001], &[0; 4]].concat();
        assert_eq!(failure(Compression::Lz4, &stored, 1000).0, too_large);
        assert_eq!(failure(Compression::Gzip, &compress(Compression::Gzip, &[0; 60_000]), 1000), (too_large, 1001));
    }

    #[test]
    fn accounts_for_the_output_of_a_decode_that_fails() {
        let (error, size) = failure(Compression::Lz4, &lz4_that_fails_late(), 64 << 20);
        assert!(matches!(error, CompressionError::Corrupt { .. }) && size >= 4_080_020, "{error}, {size} bytes");
        let mut gzip = compress(Compression::Gzip, &[0; 60_000]);
        *gzip.last_mut().unwrap() ^= 1;
        assert!(failure(Compression::Gzip, &gzip, 1 << 20).1 >= 60_000);
        let snappy = snap::raw::Encoder::new().compress_vec(&[0; 60_000]).unwrap();
        assert!(failure(Compression::Snappy, &snappy[..snappy.len() - 1], 1 << 20).1 >= 60_000);
        assert!(failure(Compression::Zstd, &compress(Compression::Zstd, &vec![0; 120_000]), 1000).1 >= 120_000);
    }

    #[test]
    fn accounts_for_the_rest_of_a_zstd_block_until_it_has_been_read() {
        let compressed = compress(Compression::Zstd, &vec![0; 120_000]);
        let mut stream = Decompressor::new(Compression::Zstd, &compressed, 1 << 20);
        assert!(stream.advance().unwrap() && stream.size() + stream.discarded_size() >= 120_000);
        while stream.advance().unwrap() {}
        assert_eq!((stream.size(), stream.discarded_size()), (120_000, 0));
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

//! Recompresses a batch's records with the codec that its topic is configured for. In the header, only the length, the
//! compression bits and the CRC change.

use super::batch::{BatchHeader, BatchRules, HEADER_SIZE, stamp_compression, validate};
use super::compression::{Compression, compress_with_level};
use super::decode::{RecordError, Records};

/// Returns the recompressed batch, or `None` if it already uses the codec `to`. `size_max` limits the decompressed size of
/// the records.
///
/// # Errors
/// Fails if the batch is malformed, if its records do not decompress, or if its CRC does not match. Computing a new CRC for
/// a corrupt batch would hide the corruption permanently.
pub fn recompress(batch: &[u8], to: Compression, level: Option<i32>, size_max: usize) -> Result<Option<Vec<u8>>, RecordError> {
    if BatchHeader::parse(batch)?.attributes.compression_id() == to as u8 {
        return Ok(None);
    }
    // The lenient replica rules are enough here: the log validates the result with stricter rules on append.
    validate(batch, &BatchRules::replica())?;
    let records = Records::open(batch, size_max)?;
    let mut compressed = batch[..HEADER_SIZE].to_vec();
    compressed.extend(compress_with_level(to, level, records.bytes()));
    stamp_compression(&mut compressed, to as u8);
    Ok(Some(compressed))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::records::batch::BatchError;
    use crate::protocol::records::build::{BatchBuilder, NewRecord};

    const SIZE_MAX: usize = 1 << 20;

    fn batch() -> Vec<u8> {
        let mut builder = BatchBuilder::new().producer(7, 1, 40);
        for timestamp in 1_000..1_050 {
            builder.push(&NewRecord { timestamp, key: Some(b"key"), value: Some(&[b'v'; 300]), headers: &[(b"h", None)] });
        }
        builder.finish()
    }

    #[test]
    fn round_trip_between_any_two_codecs_restores_the_batch() {
        let uncompressed = batch();
        for from in Compression::ALL {
            let first = recompress(&uncompressed, from, None, SIZE_MAX).unwrap().unwrap_or_else(|| uncompressed.clone());
            for to in Compression::ALL {
                let second = recompress(&first, to, None, SIZE_MAX).unwrap();
                assert_eq!(second.is_none(), from == to);
                let second = second.unwrap_or_else(|| first.clone());
                let header = validate(&second, &BatchRules::client(u32::MAX)).expect("a valid batch");
                assert_eq!(header.attributes.compression_id(), to as u8);
                assert!(to == Compression::None || second.len() < uncompressed.len() / 4);
                let back = recompress(&second, Compression::None, None, SIZE_MAX).unwrap().unwrap_or(second);
                assert_eq!(back, uncompressed);
            }
        }
    }

    #[test]
    fn rejects_a_corrupt_or_truncated_batch() {
        let mut damaged = batch();
        *damaged.last_mut().unwrap() ^= 1;
        let result = recompress(&damaged, Compression::Zstd, None, SIZE_MAX);
        assert!(matches!(result, Err(RecordError::Batch(BatchError::CorruptBatch { .. }))));
        let truncated = &batch()[..200];
        assert!(matches!(recompress(truncated, Compression::Zstd, None, SIZE_MAX), Err(RecordError::Batch(_))));
    }

    #[test]
    fn a_higher_level_produces_a_smaller_batch() {
        let size = |level| recompress(&batch(), Compression::Gzip, Some(level), SIZE_MAX).unwrap().unwrap().len();
        assert!(size(9) < size(1));
    }
}

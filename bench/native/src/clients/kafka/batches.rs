//! Builds and reads batches whose records carry their scheduled send time.

use millrace_native::protocol::records::build::{BatchBuilder, NewRecord};
use millrace_native::protocol::records::decode::Records;
use std::time::SystemTime;

const STAMP_SIZE: usize = 8;
/// The batches are never compressed.
const DECOMPRESSED_SIZE_MAX: usize = 0;

/// Builds a batch with one record per timestamp.
#[must_use]
pub fn batch_of(stamps: impl Iterator<Item = u64>, value: &mut [u8]) -> Vec<u8> {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).map_or(0, |time| time.as_millis() as i64);
    let mut builder = BatchBuilder::new();
    for stamp in stamps {
        value[..STAMP_SIZE].copy_from_slice(&stamp.to_le_bytes());
        builder.push(&NewRecord { timestamp: now, value: Some(value), ..NewRecord::default() });
    }
    builder.finish()
}

/// Passes the timestamps in all complete batches to the callback. Returns the offset after the last batch, or `from` if
/// there is none.
///
/// # Errors
/// Returns a message if a batch is invalid or has records that this workload did not write.
pub fn read_timestamps(bytes: &[u8], from: i64, mut on_timestamp: impl FnMut(u64)) -> Result<i64, String> {
    let mut next = from;
    let mut rest = bytes;
    while let Some(batch) = first_batch(rest) {
        let records = Records::open(batch, DECOMPRESSED_SIZE_MAX).map_err(|error| error.to_string())?;
        for record in &records {
            let record = record.map_err(|error| error.to_string())?;
            let stamp = record.value.and_then(|value| value.first_chunk()).ok_or("a record has no timestamp")?;
            if record.offset >= from {
                on_timestamp(u64::from_le_bytes(*stamp));
            }
        }
        next = records.header().base_offset + i64::from(records.header().last_offset_delta) + 1;
        rest = &rest[batch.len()..];
    }
    Ok(next)
}

/// Returns the total size of the complete batches and the offset after them, or `None` if there is no complete batch.
#[must_use]
pub fn end_of(bytes: &[u8]) -> Option<(usize, i64)> {
    let (mut size, mut next) = (0, None);
    while let Some(batch) = first_batch(&bytes[size..]) {
        let last_offset_delta = i32::from_be_bytes(*batch.get(23..27)?.first_chunk()?);
        next = Some(i64::from_be_bytes(*batch.first_chunk()?) + i64::from(last_offset_delta) + 1);
        size += batch.len();
    }
    next.map(|next| (size, next))
}

/// Returns the first batch if it is complete. The last batch of a fetch response may be truncated.
fn first_batch(bytes: &[u8]) -> Option<&[u8]> {
    let size = bytes.get(8..12)?.first_chunk().map(|size| u32::from_be_bytes(*size) as usize)?;
    bytes.get(..12 + size)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timestamps_round_trip_and_a_truncated_batch_is_ignored() {
        let mut value = [0; 100];
        let batch = batch_of([5, 6].into_iter(), &mut value);
        let bytes = [&batch[..], &batch[..70]].concat();
        let mut stamps = Vec::new();
        assert_eq!(read_timestamps(&bytes, 0, |stamp| stamps.push(stamp)), Ok(2));
        assert_eq!(stamps, [5, 6]);
        assert_eq!(read_timestamps(&[], 7, |_| ()), Ok(7));
        assert_eq!((end_of(&bytes), end_of(&batch[..70])), (Some((batch.len(), 2)), None));
    }
}

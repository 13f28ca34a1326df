//! Exports checksums, memory copies and record batch inspection to JavaScript.

use super::failure::{BindingFailure, FailureCode};
use super::guarded;
use super::shared_memory::SharedMemory;
use crate::protocol::records::batch::{BatchHeader, HEADER_SIZE, NO_TIMESTAMP};
use crate::protocol::records::compression::{decompress, Compression};
use crate::protocol::records::decode::{Record, RecordError, Records};
use crate::protocol::records::recompress::recompress;
use napi::bindgen_prelude::{Either, Uint8Array};
use napi_derive::napi;

#[napi(js_name = "crc32c")]
pub fn crc32c(bytes: &[u8]) -> u32 {
    guarded(|| crate::protocol::records::crc32c::crc32c(bytes))
}

/// Copies `source` into `target` at offset `at`. V8 copies into shared memory byte by byte, five times slower, unless both
/// sides have the same alignment, and a batch can have any alignment within its frame. Returns false, copying nothing, if
/// the target is too small.
#[napi]
pub fn copy_into(target: SharedMemory, at: u32, source: SharedMemory) -> bool {
    guarded(|| {
        let at = at as usize;
        let fits = target.size().checked_sub(at).is_some_and(|available| source.size() <= available);
        if fits {
            // SAFETY: both views stay valid for the call, the bounds were checked above, and the caller owns the bytes being
            // written.
            unsafe { std::ptr::copy(source.pointer(), target.pointer().add(at), source.size()) };
        }
        fits
    })
}

/// Returns the uncompressed records of a whole batch. Fails if they exceed `size_max` bytes.
#[napi]
pub fn decompress_records(batch: &[u8], size_max: u32) -> Either<Uint8Array, BindingFailure> {
    guarded(|| match records_of(batch, size_max as usize) {
        Ok(records) => Either::A(records.into()),
        Err(message) => Either::B(BindingFailure::new(FailureCode::Corrupt, message)),
    })
}

/// Returns the index of the batch's first record without a key, or -1 if all have one. Decompresses at most `size_max` bytes.
#[napi]
pub fn first_record_without_key(batch: &[u8], size_max: u32) -> Either<i32, BindingFailure> {
    first_record(batch, size_max, |record| record.key.is_none())
}

/// Returns the index of the batch's first record older than `timestamp`, or -1 if there is none. Records without a timestamp
/// do not count. Decompresses at most `size_max` bytes.
#[napi]
pub fn first_record_older_than(batch: &[u8], timestamp: f64, size_max: u32) -> Either<i32, BindingFailure> {
    let timestamp = timestamp as i64;
    first_record(batch, size_max, |record| record.timestamp != NO_TIMESTAMP && record.timestamp < timestamp)
}

/// Re-encodes a whole batch with another compression codec, or returns null if it already uses that codec. `level` applies
/// to gzip and zstd. Decompresses at most `size_max` bytes.
#[napi]
pub fn recompress_batch(batch: &[u8], compression: u32, level: i32, size_max: u32) -> Option<Either<Uint8Array, BindingFailure>> {
    guarded(|| {
        let Some(to) = u8::try_from(compression).ok().and_then(Compression::from_id) else {
            return Some(Either::B(BindingFailure::new(FailureCode::Corrupt, format!("unknown compression type {compression}"))));
        };
        match recompress(batch, to, Some(level), size_max as usize).transpose()? {
            Ok(compressed) => Some(Either::A(compressed.into())),
            Err(error) => Some(Either::B(BindingFailure::new(FailureCode::Corrupt, error.to_string()))),
        }
    })
}

fn first_record(batch: &[u8], size_max: u32, predicate: impl Fn(&Record<'_>) -> bool) -> Either<i32, BindingFailure> {
    guarded(|| match position(batch, size_max as usize, predicate) {
        Ok(found) => Either::A(found.map_or(-1, |index| index as i32)),
        Err(error) => Either::B(BindingFailure::new(FailureCode::Corrupt, error.to_string())),
    })
}

fn position(batch: &[u8], size_max: usize, predicate: impl Fn(&Record<'_>) -> bool) -> Result<Option<usize>, RecordError> {
    for (index, record) in Records::open(batch, size_max)?.iter().enumerate() {
        if predicate(&record?) {
            return Ok(Some(index));
        }
    }
    Ok(None)
}

fn records_of(batch: &[u8], size_max: usize) -> Result<Vec<u8>, String> {
    let header = BatchHeader::parse(batch).map_err(|error| error.to_string())?;
    let id = header.attributes.compression_id();
    let compression = Compression::from_id(id).ok_or_else(|| format!("unknown compression type {id}"))?;
    let stored = batch.get(HEADER_SIZE..header.size as usize).ok_or("the batch is truncated")?;
    decompress(compression, stored, size_max).map_err(|error| error.to_string())
}

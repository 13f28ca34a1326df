//! If some pages of a verified range were evicted, this re-reads and re-verifies only the affected sub-ranges through
//! io_uring, so that the fetch can still use zero-copy instead of copying everything. There is one attempt; if pages are
//! still missing afterwards, the read falls back to `file_read.rs`.

use super::batch_verifier::BatchOrder;
use super::file_read::valid_prefix;
use crate::io::disk::task::Files;
use crate::io::{FileId, ReadBuffers};
use crate::storage::log::verified::VerifiedRange;

/// Reads and verifies the holes in order, and returns those before the first invalid one.
pub async fn reverify(
    files: Files,
    file: FileId,
    holes: Vec<VerifiedRange>,
    order: BatchOrder,
    buffers: ReadBuffers,
) -> Vec<VerifiedRange> {
    let mut verified_ranges = Vec::new();
    for hole in holes {
        if !is_range_valid(&files, file, hole, &order, &buffers).await {
            break;
        }
        verified_ranges.push(hole);
    }
    verified_ranges
}

async fn is_range_valid(files: &Files, file: FileId, range: VerifiedRange, order: &BatchOrder, buffers: &ReadBuffers) -> bool {
    let buffer = buffers.take(range.size());
    match files.read(file, range.from.position.0, buffer.io_slice(0, range.size())).await {
        Ok(count) if count == range.size() => {
            let found = valid_prefix(&buffer.bytes()[..count], range.from.offset, range.to.offset, order);
            found.0 == count
        }
        _ => false,
    }
}

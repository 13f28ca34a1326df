//! Verifies again the parts of a segment that have left the page cache.
//!
//! A range is sent with `sendfile` only if its batches were verified and have stayed cached since, because the device may return
//! different bytes. If a few parts (*holes*) were evicted, reading and verifying only those is cheaper than copying the whole
//! range. There is one attempt. If pages are still missing afterwards, the read falls back to `file_read.rs`.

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

//! Finds the valid batches that a `buffered` partition's segment holds past its recovery point.
//!
//! The *recovery point* is the position up to which the segment is known to be synced. A `buffered` partition's later batches are
//! not in the write-ahead journal, so recovery keeps whatever reached the file intact: its *tail*.

use crate::io::disk::task::Files;
use crate::io::{FileId, IoError, IoResult, OpenMode};
use crate::protocol::records::batch::{BatchHeader, BatchRules, HEADER_SIZE, validate};
use crate::protocol::records::marker::Marker;
use crate::storage::ReadError;
use crate::storage::segments::walk::Chunk;
use crate::storage::types::{BatchOffsets, FilePosition, Offset};

/// Where a tail scan starts, and the offset and minimum leader epoch expected there.
#[derive(Clone, Copy)]
pub struct TailStart {
    pub position: FilePosition,
    pub offset: Offset,
    pub leader_epoch: i32,
}

/// The headers and markers of the batches from `start` on that are complete, have a valid CRC, are contiguous and lie below
/// `limit`.
pub async fn scan_batches(
    files: &Files,
    path: &std::path::Path,
    start: TailStart,
    limit: Offset,
) -> IoResult<Vec<(BatchHeader, Option<Marker>)>> {
    let file = match files.open(path, OpenMode::Read).await {
        Ok(file) => file,
        Err(IoError::NOT_FOUND) => return Ok(Vec::new()),
        Err(error) => return Err(error),
    };
    let found = scan_file(files, file, start, limit).await;
    files.close(file).await?;
    found
}

async fn scan_file(files: &Files, file: FileId, start: TailStart, limit: Offset) -> IoResult<Vec<(BatchHeader, Option<Marker>)>> {
    let io_error = |error| match error {
        ReadError::Io(error) => error,
        _ => IoError::MEDIA,
    };
    let mut chunk = Chunk::new(file, u64::MAX / 2);
    let mut found: Vec<(BatchHeader, Option<Marker>)> = Vec::new();
    let TailStart { mut position, mut offset, mut leader_epoch } = start;
    loop {
        let Some(bytes) = chunk.bytes(files, position, HEADER_SIZE).await.map_err(io_error)? else { break };
        let Ok(header) = BatchHeader::parse(bytes) else { break };
        let is_next = header.base() == offset && header.leader_epoch >= leader_epoch && header.last_offset_delta >= 0;
        if !is_next || header.next() > limit {
            break;
        }
        let Some(bytes) = chunk.bytes(files, position, header.size as usize).await.map_err(io_error)? else { break };
        // A batch that an append would have rejected was not written by this log, even if its CRC is valid.
        if validate(&bytes[..header.size as usize], &BatchRules::replica()).is_err() {
            break;
        }
        position += u64::from(header.size);
        offset = header.next();
        leader_epoch = header.leader_epoch;
        found.push((header, Marker::of(&header, bytes)));
    }
    Ok(found)
}

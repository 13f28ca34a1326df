//! The background task that reads batches from a segment file into a buffer and verifies them.

use super::batch_verifier::has_expected_offset_and_epoch;
use crate::io::disk::task::Files;
use crate::io::{FileId, ReadBuffers};
use crate::protocol::records::batch::BatchHeader;
use crate::storage::log::leader_epochs::LeaderEpochs;
use crate::storage::segments::walk::{self, SegmentFile, WalkStart};
use crate::storage::types::{BatchOffsets, FilePosition, Offset, RequestId};
use crate::storage::{ReadBytes, ReadError};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reader {
    /// Reads up to the high watermark.
    Consumer,
    /// Reads up to the log end.
    Follower,
}

/// A read from a segment file.
#[derive(Clone, Copy, Debug)]
pub struct FileRead {
    pub partition: u32,
    pub request_id: RequestId,
    pub offset: Offset,
    pub limit: Offset,
    pub size_max: usize,
    pub reader: Reader,
}

/// The inputs of a read task, including the leader epochs that the batches are validated against.
pub struct ReadTask {
    pub read: FileRead,
    /// The file position at which the read ends.
    pub until: FilePosition,
    pub epochs: LeaderEpochs,
    pub buffers: ReadBuffers,
}

/// Reads and verifies whole batches. The result ends before a corrupt batch, or is an error if the first batch is corrupt.
pub async fn read_batches(
    files: &Files,
    file: FileId,
    segment: SegmentFile,
    start: WalkStart,
    ReadTask { read, until, epochs, buffers }: &ReadTask,
) -> Result<ReadBytes, ReadError> {
    let mut first = None;
    walk::headers_near(files, file, segment, start, |header, position| {
        let is_before = header.next() <= read.offset;
        if !is_before {
            first = Some((*header, position));
        }
        is_before
    })
    .await?;
    let Some((header, position)) = first.filter(|(header, _)| header.next() <= read.limit) else {
        return Ok(ReadBytes::none(read.offset, 0));
    };
    if header.size as usize > read.size_max {
        return Ok(ReadBytes::none(read.offset, header.size as usize));
    }
    let wanted = (read.size_max as u64).min(position.size_until(*until)) as usize;
    let buffer = buffers.take(wanted);
    let count = files.read(file, position.0, buffer.io_slice(0, wanted)).await?;
    let (size, next) = valid_prefix(&buffer.bytes()[..count], header.base(), read.limit, epochs);
    if size == 0 {
        return Err(ReadError::Corrupt { offset: header.base(), segment: segment.base, position });
    }
    Ok(ReadBytes { buffer, size, next, required_size: 0, at: position })
}

/// The size of the longest prefix of valid, contiguous batches below `limit`, and the offset after it.
pub fn valid_prefix(bytes: &[u8], first: Offset, limit: Offset, epochs: &LeaderEpochs) -> (usize, Offset) {
    let mut at = 0;
    let mut next = first;
    while let Ok(header) = BatchHeader::parse(&bytes[at..]) {
        let Some(batch) = bytes.get(at..at + header.size as usize) else { break };
        if !has_expected_offset_and_epoch(&header, next, epochs) || header.next() > limit || !walk::is_batch_valid(batch, &header)
        {
            break;
        }
        at += header.size as usize;
        next = header.next();
    }
    (at, next)
}

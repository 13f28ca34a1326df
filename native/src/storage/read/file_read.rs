//! The background task that reads batches from a segment file into a buffer and verifies them.

use super::batch_verifier::BatchOrder;
use crate::io::disk::task::Files;
use crate::io::{FileId, ReadBuffers};
use crate::protocol::records::batch::BatchHeader;
use crate::storage::segments::walk::{self, SegmentFile, WalkStart};
use crate::storage::types::{BatchOffsets, FilePosition, Generation, Offset, RequestId};
use crate::storage::{ReadBytes, ReadError};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reader {
    /// Reads up to the high watermark, from the leader or an in-sync follower.
    Consumer,
    /// Like `Consumer`, but only from the leader. The native code that serves fetches uses this, and leaves reads from a follower
    /// to TypeScript.
    LeadersConsumer,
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
    /// The log's generation rises with each compaction pass. A response that is partly sent sets this to the generation in which
    /// it began, so that it continues with the same bytes. `None` reads the log as it is now.
    pub generation: Option<Generation>,
}

impl FileRead {
    /// A consumer's read of the log as it is now.
    pub fn new(partition: u32, request_id: RequestId, offset: Offset, limit: Offset, size_max: usize) -> Self {
        Self { partition, request_id, offset, limit, size_max, reader: Reader::Consumer, generation: None }
    }
}

/// The inputs of a read task.
pub struct ReadTask {
    pub read: FileRead,
    /// The file position at which the read ends, if its first batch lies before that.
    pub until: FilePosition,
    pub order: BatchOrder,
    pub generation: Generation,
    pub buffers: ReadBuffers,
}

/// Reads and verifies whole batches. The result ends before a corrupt batch, or is an error if the first batch is corrupt.
pub async fn read_batches(
    files: &Files,
    file: FileId,
    segment: SegmentFile,
    start: WalkStart,
    ReadTask { read, until, order, generation, buffers }: &ReadTask,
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
    let until = if position < *until { *until } else { segment.end() };
    let wanted = (read.size_max as u64).min(position.size_until(until)) as usize;
    let buffer = buffers.take(wanted);
    let count = files.read(file, position.0, buffer.io_slice(0, wanted)).await?;
    let (size, next) = valid_prefix(&buffer.bytes()[..count], header.base(), read.limit, order);
    if size == 0 {
        return Err(ReadError::Corrupt { offset: header.base(), segment: segment.base, position });
    }
    Ok(ReadBytes { buffer, size, next, required_size: 0, at: position, generation: *generation })
}

/// The size of the longest prefix of valid, ordered batches below `limit`, and the offset after it.
pub fn valid_prefix(bytes: &[u8], first: Offset, limit: Offset, order: &BatchOrder) -> (usize, Offset) {
    let mut at = 0;
    let mut next = first;
    let mut before_gap = None;
    while let Ok(header) = BatchHeader::parse(&bytes[at..]) {
        // The CRC does not cover the base offset. The previous batch followed a gap and this one overlaps it, so that gap was
        // probably a corrupt base offset. End before the previous batch.
        if let Some(prefix) = before_gap.filter(|_| header.base() < next) {
            return prefix;
        }
        let Some(batch) = bytes.get(at..at + header.size as usize) else { break };
        if !order.allows(&header, next) || header.next() > limit || !walk::is_batch_valid(batch, &header) {
            break;
        }
        before_gap = (header.base() > next).then_some((at, next));
        at += header.size as usize;
        next = header.next();
    }
    (at, next)
}

//! Verifies part of a segment. It reads with direct I/O, because the page cache may hold a good copy of a bad block.

use crate::io::disk::task::Files;
use crate::io::{AlignedBuffer, BLOCK_SIZE, FileId, IoError, IoResult, Op, OpenMode, Verifier};
use crate::protocol::records::batch::{BatchHeader, HEADER_SIZE};
use crate::storage::log::verified::BatchStart;
use crate::storage::read::batch_verifier::{BatchOrder, BatchVerifier};
use crate::storage::segments::walk::SegmentFile;
use crate::storage::types::{BatchOffsets, FilePosition};
use std::path::Path;

const CHUNK_SIZE: usize = 1 << 20;

pub struct Found {
    pub size: u64,
    pub damage: Option<BatchStart>,
    /// The next batch boundary. `None` if the damage hides it.
    pub next: Option<BatchStart>,
}

/// Verifies about `size_max` bytes, and at least one batch. A missing, short or unreadable file is damage, not an error.
pub async fn verify(
    files: &Files,
    path: &Path,
    segment: SegmentFile,
    from: BatchStart,
    order: BatchOrder,
    size_max: usize,
) -> IoResult<Found> {
    if from.position >= segment.end() {
        return Ok(Found { size: 0, damage: None, next: None });
    }
    // Opening the file for direct I/O would create it.
    match files.open(path, OpenMode::Read).await {
        Ok(file) => files.close(file).await?,
        Err(error) if error == IoError::NOT_FOUND || error.is_unreadable() => {
            return Ok(Found { size: 0, damage: Some(from), next: None });
        }
        Err(error) => return Err(error),
    }
    let verify =
        async |file| verify_batches(&mut DirectReader::new(files, file, segment, size_max), from, &order, size_max).await;
    files.with_file(path, OpenMode::Direct, verify).await
}

async fn verify_batches(reader: &mut DirectReader<'_>, from: BatchStart, order: &BatchOrder, size_max: usize) -> IoResult<Found> {
    let segment = reader.segment;
    let mut verifier = BatchVerifier::new(from, segment.end(), order.clone());
    let mut position = from.position;
    loop {
        let bytes = reader.read(position).await?;
        position += bytes.len() as u64;
        let is_valid = !bytes.is_empty() && verifier.verify(bytes);
        let end = verifier.verified_ranges().last().map_or(from, |range| range.to);
        if !is_valid {
            let next = after_damaged_batch(reader, end, order).await?;
            return Ok(Found { size: reader.read_size, damage: Some(end), next });
        }
        if end.position == segment.end() || (end != from && reader.read_size >= size_max as u64 && position < segment.end()) {
            return Ok(Found { size: reader.read_size, damage: None, next: Some(end) });
        }
    }
}

/// Where the damaged batch ends, if the batch after it confirms what its header says.
async fn after_damaged_batch(reader: &mut DirectReader<'_>, at: BatchStart, order: &BatchOrder) -> IoResult<Option<BatchStart>> {
    let Some(header) = reader.header(at.position).await?.filter(|header| header.last_offset_delta >= 0) else { return Ok(None) };
    let next = BatchStart { offset: header.next(), position: at.position + u64::from(header.size) };
    let is_confirmed = reader.header(next.position).await?.is_some_and(|following| order.allows(&following, next.offset));
    Ok((is_confirmed && next.offset > at.offset).then_some(next))
}

struct DirectReader<'a> {
    files: &'a Files,
    file: FileId,
    segment: SegmentFile,
    buffer: AlignedBuffer,
    read_size: u64,
}

impl<'a> DirectReader<'a> {
    fn new(files: &'a Files, file: FileId, segment: SegmentFile, size_max: usize) -> Self {
        // Two blocks hold any header.
        let size = size_max.min(segment.size as usize).clamp(2 * BLOCK_SIZE, CHUNK_SIZE).next_multiple_of(BLOCK_SIZE);
        Self { files, file, segment, buffer: AlignedBuffer::new(size), read_size: 0 }
    }

    /// The bytes from `position` on. Empty if the segment or the file ends there, or the device cannot read them.
    async fn read(&mut self, position: FilePosition) -> IoResult<&[u8]> {
        if position >= self.segment.end() {
            return Ok(&[]);
        }
        let start = position.0 / BLOCK_SIZE as u64 * BLOCK_SIZE as u64;
        // The blocks after the segment's known end may have a direct write in flight.
        let size = ((self.segment.size - start) as usize).next_multiple_of(BLOCK_SIZE).min(self.buffer.size());
        let target = self.buffer.io_slice(0, size);
        let count = match self.files.call(Op::Read { file: self.file, position: start, target }).await {
            Err(error) if error.is_unreadable() => 0,
            count => count?.min(self.segment.size - start),
        };
        self.read_size += count;
        Ok(self.buffer.bytes().get((position.0 - start) as usize..count as usize).unwrap_or(&[]))
    }

    async fn header(&mut self, position: FilePosition) -> IoResult<Option<BatchHeader>> {
        Ok(self.read(position).await?.get(..HEADER_SIZE).and_then(|bytes| BatchHeader::parse(bytes).ok()))
    }
}

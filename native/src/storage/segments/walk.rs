//! Scans the batch headers of a segment file in chunks, reading as little of the batch contents as possible.
//!
//! "Rule N" refers to the numbered rules in docs/internals/durability.md.

use crate::io::disk::task::Files;
use crate::io::{AlignedBuffer, FileId, OpenMode};
use crate::protocol::records::batch::{BatchHeader, HEADER_SIZE};
use crate::protocol::records::crc32c::crc32c;
use crate::protocol::records::marker::Marker;
use crate::storage::ReadError;
use crate::storage::types::{BatchOffsets, FilePosition, Offset};
use std::path::Path;

/// Bytes per read. A larger batch is skipped using the size in its header.
const CHUNK_SIZE: usize = 256 << 10;
/// Bytes per read for short scans: two index intervals. A buffer of this size is cheap, and the following read fetches the
/// same bytes anyway.
const NEAR_SIZE: usize = 8 << 10;

/// The part of a segment that holds whole batches.
#[derive(Clone, Copy, Debug)]
pub struct SegmentFile {
    pub base: Offset,
    pub size: u64,
    /// An upper bound on the offset after its last batch: the next segment's base offset, or the log end.
    pub next: Offset,
}

impl SegmentFile {
    pub fn end(&self) -> FilePosition {
        FilePosition(self.size)
    }
}

/// The position at which a scan starts, and the lowest base offset expected there.
#[derive(Clone, Copy, Debug)]
pub struct WalkStart {
    pub position: FilePosition,
    pub offset: Offset,
    /// The index says that a batch with exactly this offset starts here. If it does not, the index has diverged from the log.
    pub is_exact: bool,
}

impl WalkStart {
    pub fn of(segment: SegmentFile) -> Self {
        Self { position: FilePosition::START, offset: segment.base, is_exact: false }
    }
}

/// Calls `visit` for each header in order until it returns false. Fails on an invalid or out-of-order header.
/// Each control batch is read and verified, and its marker passed on.
pub async fn headers_and_markers(
    files: &Files,
    path: &Path,
    segment: SegmentFile,
    mut visit: impl FnMut(&BatchHeader, Option<Marker>) -> bool,
) -> Result<(), ReadError> {
    if segment.size == 0 {
        return Ok(());
    }
    let file = files.open(path, OpenMode::Read).await?;
    let chunk = Chunk::new(file, segment.size);
    let walked = walk(files, chunk, segment, WalkStart::of(segment), true, |header, _, marker| visit(header, marker)).await;
    files.close(file).await?;
    walked
}

pub async fn headers_of(
    files: &Files,
    file: FileId,
    segment: SegmentFile,
    start: WalkStart,
    mut visit: impl FnMut(&BatchHeader, FilePosition) -> bool,
) -> Result<(), ReadError> {
    walk(files, Chunk::new(file, segment.size), segment, start, false, |header, position, _| visit(header, position)).await
}

/// Like `headers_of`, with smaller reads, for a target close to the start position.
pub async fn headers_near(
    files: &Files,
    file: FileId,
    segment: SegmentFile,
    start: WalkStart,
    mut visit: impl FnMut(&BatchHeader, FilePosition) -> bool,
) -> Result<(), ReadError> {
    let chunk = Chunk::sized(file, segment.size, NEAR_SIZE);
    walk(files, chunk, segment, start, false, |header, position, _| visit(header, position)).await
}

async fn walk(
    files: &Files,
    mut chunk: Chunk,
    segment: SegmentFile,
    start: WalkStart,
    reads_markers: bool,
    mut visit: impl FnMut(&BatchHeader, FilePosition, Option<Marker>) -> bool,
) -> Result<(), ReadError> {
    let mut position = start.position;
    let mut offset = start.offset;
    while position < segment.end() {
        let corrupt = ReadError::Corrupt { offset, segment: segment.base, position };
        let bytes = chunk.bytes(files, position, HEADER_SIZE).await?;
        let header = bytes.and_then(|bytes| parse_ordered_header(bytes, offset)).ok_or_else(|| corrupt.clone())?;
        let has_diverged = position == start.position && start.is_exact && header.base() != offset;
        let is_contiguous = header.base() == offset;
        let is_plausible = is_contiguous || is_gap_plausible(&mut chunk, files, segment, &header, position).await?;
        let is_inside = position + u64::from(header.size) <= segment.end() && header.next() <= segment.next;
        if has_diverged || !is_plausible || !is_inside {
            return Err(corrupt);
        }
        let mut marker = None;
        if reads_markers && header.attributes.is_control() {
            let size = header.size as usize;
            let batch = chunk.bytes(files, position, size).await?.map(|bytes| &bytes[..size]);
            marker = Marker::of(&header, batch.filter(|batch| is_batch_valid(batch, &header)).ok_or(corrupt)?);
        }
        if !visit(&header, position, marker) {
            return Ok(());
        }
        position += u64::from(header.size);
        offset = header.next();
    }
    Ok(())
}

/// The CRC does not cover the base offset, so an offset gap before a batch is accepted only if the next batch still follows it.
async fn is_gap_plausible(
    chunk: &mut Chunk,
    files: &Files,
    segment: SegmentFile,
    header: &BatchHeader,
    position: FilePosition,
) -> Result<bool, ReadError> {
    let next_position = position + u64::from(header.size);
    if next_position >= segment.end() {
        return Ok(true);
    }
    let bytes = chunk.bytes(files, next_position, HEADER_SIZE).await?;
    let following = bytes.and_then(|bytes| BatchHeader::parse(bytes).ok());
    Ok(following.is_none_or(|following| following.base_offset >= header.next_offset()))
}

/// Parses the header and checks that its offsets increase, since the batch's CRC does not cover them (rule 16).
pub fn parse_ordered_header(bytes: &[u8], offset: Offset) -> Option<BatchHeader> {
    let header = BatchHeader::parse(bytes).ok()?;
    (header.base() >= offset && header.last_offset_delta >= 0).then_some(header)
}

/// A sliding read buffer over a file.
pub struct Chunk {
    file: FileId,
    size: u64,
    buffer: AlignedBuffer,
    from: FilePosition,
    count: usize,
}

impl Chunk {
    pub fn new(file: FileId, size: u64) -> Self {
        Self::sized(file, size, CHUNK_SIZE)
    }

    fn sized(file: FileId, size: u64, chunk_size: usize) -> Self {
        Self { file, size, buffer: AlignedBuffer::new(chunk_size.min(size.max(1) as usize)), from: FilePosition::START, count: 0 }
    }

    /// At least `size` bytes starting at `position`, or `None` if the file ends earlier.
    pub async fn bytes(&mut self, files: &Files, position: FilePosition, size: usize) -> Result<Option<&[u8]>, ReadError> {
        let is_inside = position >= self.from && position + size as u64 <= self.from + self.count as u64;
        if !is_inside {
            if self.buffer.size() < size {
                self.buffer = AlignedBuffer::new(size);
            }
            let wanted = self.buffer.size().min(position.size_until(FilePosition(self.size)) as usize);
            self.from = position;
            self.count = 0;
            self.count = files.read(self.file, position.0, self.buffer.io_slice(0, wanted)).await?;
        }
        let at = (position - self.from) as usize;
        Ok(self.buffer.bytes()[..self.count].get(at..).filter(|bytes| bytes.len() >= size))
    }
}

/// Whether the stored batch is complete and its CRC is valid.
pub fn is_batch_valid(bytes: &[u8], header: &BatchHeader) -> bool {
    bytes.len() == header.size as usize && crc32c(&bytes[21..]) == header.crc
}

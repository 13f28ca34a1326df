//! The file access of a compaction pass. `SegmentReader` reads a segment's batches in order and verifies each one, for both steps
//! of the pass (`survey.rs` and `filter.rs`). All reads and writes of segments go through `Disk`, which counts their bytes and
//! lets the caller throttle or cancel the pass.

use super::{CleanError, CleanStats, Proceed};
use crate::io::disk::task::Files;
use crate::io::{AlignedBuffer, BLOCK_SIZE, FileId, OpenMode, SharedSlice};
use crate::protocol::records::batch::{BatchHeader, BatchRules, PREFIX_SIZE, size_of_batch, validate};
use crate::protocol::records::scan::DECOMPRESSED_SIZE_MAX;
use crate::storage::cleaning::PlannedSegment;
use std::fmt::Display;
use std::path::Path;

/// The files of a pass, with the accounting and pacing of their I/O.
pub struct Disk<'a> {
    pub files: &'a Files,
    pub stats: CleanStats,
    proceed: Proceed<'a>,
    /// The files that are open, so that a failed pass can close them.
    open: Vec<FileId>,
}

impl<'a> Disk<'a> {
    pub fn new(files: &'a Files, proceed: Proceed<'a>) -> Self {
        Self { files, stats: CleanStats::default(), proceed, open: Vec::new() }
    }

    pub fn pace(&mut self, size: usize) -> Result<(), CleanError> {
        (self.proceed)(size as u64).then_some(()).ok_or(CleanError::Cancelled)
    }

    pub async fn open(&mut self, path: &Path, mode: OpenMode) -> Result<FileId, CleanError> {
        let file = self.files.open(path, mode).await?;
        self.open.push(file);
        Ok(file)
    }

    pub async fn close(&mut self, file: FileId) -> Result<(), CleanError> {
        self.open.retain(|open| *open != file);
        Ok(self.files.close(file).await?)
    }

    pub async fn close_all(&mut self) {
        for file in std::mem::take(&mut self.open) {
            // The pass has failed already, and its files are about to be deleted.
            let _ = self.files.close(file).await;
        }
    }

    /// Reads `size` bytes into the start of `buffer`. It asks for whole blocks, which allows direct I/O.
    pub async fn read(&mut self, file: FileId, position: u64, buffer: &AlignedBuffer, size: usize) -> Result<usize, CleanError> {
        let count = self.files.read(file, position, buffer.io_slice(0, size.next_multiple_of(BLOCK_SIZE))).await?.min(size);
        self.stats.read_size += count as u64;
        self.pace(count)?;
        Ok(count)
    }

    pub async fn write(&mut self, file: FileId, position: u64, bytes: SharedSlice) -> Result<(), CleanError> {
        self.files.write(file, position, std::slice::from_ref(&bytes)).await?;
        self.stats.written_size += bytes.size() as u64;
        self.pace(bytes.size())
    }
}

/// A batch whose header and CRC are valid.
pub struct Batch<'a> {
    pub header: BatchHeader,
    pub bytes: &'a [u8],
    pub place: Place<'a>,
}

#[derive(Clone, Copy)]
pub struct Place<'a> {
    pub path: &'a Path,
    pub position: u64,
}

impl Place<'_> {
    #[cold]
    pub fn uncleanable(self, reason: impl Display) -> CleanError {
        CleanError::Uncleanable { path: self.path.to_owned(), position: self.position, reason: reason.to_string() }
    }
}

pub struct ReadBuffers {
    chunk: AlignedBuffer,
    /// A copy of the current batch, if it does not lie wholly within one chunk.
    assembled: Vec<u8>,
    batch_size_max: usize,
}

impl ReadBuffers {
    pub fn new(chunk_size: usize, batch_size_max: u32) -> Self {
        // The limit only keeps a corrupt length from causing a huge allocation. It leaves room for batches that were stored
        // under a higher setting.
        let batch_size_max = DECOMPRESSED_SIZE_MAX.max(batch_size_max as usize);
        Self { chunk: AlignedBuffer::new(chunk_size), assembled: Vec::new(), batch_size_max }
    }
}

pub struct SegmentReader<'a> {
    segment: &'a PlannedSegment,
    buffers: &'a mut ReadBuffers,
    file: FileId,
    /// The unread part of the chunk.
    unread: std::ops::Range<usize>,
    /// The file position after the chunk.
    read_to: u64,
    next_offset: i64,
}

impl<'a> SegmentReader<'a> {
    pub async fn open(
        disk: &mut Disk<'_>,
        segment: &'a PlannedSegment,
        buffers: &'a mut ReadBuffers,
    ) -> Result<Self, CleanError> {
        let file = disk.open(&segment.path, OpenMode::Read).await?;
        Ok(Self { segment, buffers, file, unread: 0..0, read_to: 0, next_offset: segment.base.0 as i64 })
    }

    pub async fn close(self, disk: &mut Disk<'_>) -> Result<(), CleanError> {
        disk.close(self.file).await
    }

    pub async fn next(&mut self, disk: &mut Disk<'_>) -> Result<Option<Batch<'_>>, CleanError> {
        let place = Place { path: &self.segment.path, position: self.read_to - self.unread.len() as u64 };
        if place.position == self.segment.size {
            return Ok(None);
        }
        disk.pace(0)?;
        let start = self.unread.start;
        let bytes = match size_of_batch(&self.buffers.chunk.bytes()[self.unread.clone()]) {
            Ok(size) if size as usize <= self.unread.len() => {
                self.unread.start += size as usize;
                &self.buffers.chunk.bytes()[start..self.unread.start]
            }
            _ => {
                self.assemble(disk, place).await?;
                &self.buffers.assembled
            }
        };
        let header = validate(bytes, &BatchRules::replica()).map_err(|error| place.uncleanable(error))?;
        // The CRC does not cover the base offset.
        if header.base_offset < self.next_offset || header.next_offset() > self.segment.next.0 as i64 {
            return Err(place.uncleanable(format!("base offset {} is out of order", header.base_offset)));
        }
        self.next_offset = header.next_offset();
        Ok(Some(Batch { header, bytes, place }))
    }

    async fn assemble(&mut self, disk: &mut Disk<'_>, place: Place<'_>) -> Result<(), CleanError> {
        self.buffers.assembled.clear();
        self.gather(disk, PREFIX_SIZE, place).await?;
        let size = size_of_batch(&self.buffers.assembled).map_err(|error| place.uncleanable(error))? as usize;
        if size > self.buffers.batch_size_max {
            return Err(place.uncleanable(format!("its length field says {size} bytes")));
        }
        self.gather(disk, size, place).await
    }

    /// Extends `assembled` to `size` bytes.
    async fn gather(&mut self, disk: &mut Disk<'_>, size: usize, place: Place<'_>) -> Result<(), CleanError> {
        let ReadBuffers { chunk, assembled, .. } = &mut *self.buffers;
        while assembled.len() < size {
            if self.unread.is_empty() {
                let wanted = (self.segment.size - self.read_to).min(chunk.size() as u64) as usize;
                self.unread = 0..disk.read(self.file, self.read_to, chunk, wanted).await?;
                self.read_to += self.unread.len() as u64;
                if self.unread.is_empty() {
                    return Err(place.uncleanable("the segment ends inside it"));
                }
            }
            let count = self.unread.len().min(size - assembled.len());
            assembled.extend_from_slice(&chunk.bytes()[self.unread.start..][..count]);
            self.unread.start += count;
        }
        Ok(())
    }
}

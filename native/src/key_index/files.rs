//! Blocking, buffered file access for the key index, whose work runs on background threads.
//!
//! Each unit of work gets its own `Disk`: one step of the indexer, which writes at most one index file, or one query (a
//! *select*). The `Disk` counts the bytes read, so that the work can be bounded. Once the index is closed, it fails every further
//! operation, because the directory may then belong to another index.

use crate::io::{AlignedBuffer, BLOCK_SIZE, Blocking, FileId, Io, IoError, IoResult, Op, OpenMode};
use std::ops::Range;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

/// A file's contents are not what the index expects.
pub const DAMAGED: IoError = IoError::MEDIA;
const CLOSED: IoError = IoError::NOT_FOUND;
const BUFFER_SIZE: usize = 256 << 10;

/// The file access of one unit of work. It closes its files when it is dropped.
pub struct Disk<'io> {
    io: Blocking<'io>,
    open: Vec<FileId>,
    is_closed: &'io AtomicBool,
    pub read_size: u64,
}

impl<'io> Disk<'io> {
    pub fn new(io: &'io mut dyn Io, is_closed: &'io AtomicBool) -> Self {
        Self { io: Blocking::new(io), open: Vec::new(), is_closed, read_size: 0 }
    }

    pub fn io(&mut self) -> IoResult<&mut Blocking<'io>> {
        (!self.is_closed.load(Relaxed)).then_some(&mut self.io).ok_or(CLOSED)
    }

    fn open(&mut self, path: &Path, mode: OpenMode) -> IoResult<FileId> {
        let file = self.io()?.open(path, mode)?;
        self.open.push(file);
        Ok(file)
    }

    fn close(&mut self, file: FileId) {
        self.open.retain(|open| *open != file);
        // The error is ignored. A write that has failed unnoticed leaves a wrong checksum, which a reader detects.
        let _ = self.io.close(file);
    }

    /// A file that cannot be deleted only takes space, and the next start tries again.
    pub fn delete(&mut self, path: &Path) {
        let _ = self.io().and_then(|io| io.call(Op::Unlink { path: path.to_owned() }));
    }
}

impl Drop for Disk<'_> {
    fn drop(&mut self) {
        std::mem::take(&mut self.open).into_iter().for_each(|file| self.close(file));
    }
}

/// Reads whole blocks, which allows direct I/O. Its read-ahead grows with the bytes that were read in sequence, up to
/// `BUFFER_SIZE`. A scan therefore gets large reads, and a lookup reads only the blocks that it needs.
pub struct FileReader {
    file: FileId,
    size: u64,
    buffer: AlignedBuffer,
    buffered: Range<u64>,
    /// The bytes that callers have taken since the last jump.
    sequential_size: usize,
}

impl FileReader {
    pub fn open(disk: &mut Disk, path: &Path, size: u64) -> IoResult<Self> {
        let buffer = AlignedBuffer::new(2 * BLOCK_SIZE);
        Ok(Self { file: disk.open(path, OpenMode::Read)?, size, buffer, buffered: 0..0, sequential_size: 0 })
    }

    pub fn close(self, disk: &mut Disk) {
        disk.close(self.file);
    }

    pub fn read(&mut self, disk: &mut Disk, position: u64, size: usize) -> IoResult<&[u8]> {
        let end = position.checked_add(size as u64).filter(|end| *end <= self.size).ok_or(DAMAGED)?;
        if position < self.buffered.start || end > self.buffered.end {
            let start = position - position % BLOCK_SIZE as u64;
            if !(self.buffered.start..=self.buffered.end).contains(&start) {
                self.sequential_size = 0;
            }
            let until = (start + self.sequential_size.min(BUFFER_SIZE) as u64).clamp(end, self.size);
            self.fill(disk, start, (until - start) as usize)?;
        }
        self.sequential_size += size;
        Ok(&self.buffer.bytes()[(position - self.buffered.start) as usize..][..size])
    }

    fn fill(&mut self, disk: &mut Disk, start: u64, size: usize) -> IoResult<()> {
        if size > self.buffer.size() {
            self.buffer = AlignedBuffer::new(size);
        }
        self.buffered = 0..0;
        let mut count = 0;
        while count < size {
            let target = self.buffer.io_slice(count, size.next_multiple_of(BLOCK_SIZE) - count);
            let read_size = disk.io()?.call(Op::Read { file: self.file, position: start + count as u64, target })?;
            disk.read_size += read_size;
            count += Some(read_size as usize).filter(|size| *size > 0).ok_or(DAMAGED)?;
        }
        self.buffered = start..start + count as u64;
        Ok(())
    }
}

pub struct FileWriter {
    file: FileId,
    buffer: AlignedBuffer,
    buffered_size: usize,
    written_size: u64,
}

impl FileWriter {
    pub fn create(disk: &mut Disk, path: &Path) -> IoResult<Self> {
        let file = disk.open(path, OpenMode::CreateNew)?;
        Ok(Self { file, buffer: AlignedBuffer::new(BUFFER_SIZE), buffered_size: 0, written_size: 0 })
    }

    /// Returns the position of the bytes.
    pub fn append(&mut self, disk: &mut Disk, mut bytes: &[u8]) -> IoResult<u64> {
        let position = self.written_size + self.buffered_size as u64;
        while !bytes.is_empty() {
            if self.buffered_size == BUFFER_SIZE {
                self.flush(disk)?;
            }
            let (part, rest) = bytes.split_at(bytes.len().min(BUFFER_SIZE - self.buffered_size));
            self.buffer.bytes_mut()[self.buffered_size..][..part.len()].copy_from_slice(part);
            (self.buffered_size, bytes) = (self.buffered_size + part.len(), rest);
        }
        Ok(position)
    }

    pub fn flush(&mut self, disk: &mut Disk) -> IoResult<()> {
        disk.io()?.write(self.file, self.written_size, &[self.buffer.io_slice(0, self.buffered_size)])?;
        self.written_size += std::mem::take(&mut self.buffered_size) as u64;
        Ok(())
    }
}

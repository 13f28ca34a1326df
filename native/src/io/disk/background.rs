//! An `Io` for bulk work on a thread of its own, such as compaction. Each operation runs at once, as a blocking system call.
//!
//! It leaves the page cache as it found it, so that a scan of a whole log does not evict what consumers are reading. Whole
//! blocks are written with direct I/O, and read with it unless they are cached already. On a file system without direct I/O,
//! the pages are dropped after use.

use super::calls::{FILE_PERMISSIONS, open_flags};
use super::cold;
use super::shared_file::is_resident;
use crate::io::probe::space;
use crate::io::{BLOCK_SIZE, Completion, DirEntry, FileId, Io, IoError, IoResult, Op, OpenMode, SharedSlice, Token};
use std::collections::HashMap;
use std::fs::{File, OpenOptions};
use std::os::fd::{AsRawFd, RawFd};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;

/// Supports opening, closing, reading, writing, syncing and unlinking. Other operations fail with `EINVAL`.
#[derive(Default)]
pub struct BackgroundIo {
    files: HashMap<FileId, OpenFile>,
    opened_count: u32,
    is_for_lookups: bool,
    completed: Vec<Completion>,
}

struct OpenFile {
    buffered: File,
    /// The same file with O_DIRECT, if the file system allows it.
    direct: Option<File>,
    is_for_lookups: bool,
}

impl OpenFile {
    fn open(path: &Path, mode: OpenMode, is_for_lookups: bool) -> IoResult<Self> {
        let is_writable = !matches!(mode, OpenMode::Read | OpenMode::Directory);
        let mut options = OpenOptions::new();
        options.read(true).write(is_writable).mode(FILE_PERMISSIONS);
        let buffered = options.custom_flags(open_flags(mode)).open(path)?;
        if is_for_lookups {
            // SAFETY: the descriptor is open, and the advice affects only the page cache.
            unsafe { libc::posix_fadvise(buffered.as_raw_fd(), 0, 0, libc::POSIX_FADV_RANDOM) };
        }
        let direct = (mode != OpenMode::Directory && !is_for_lookups)
            .then(|| options.custom_flags(libc::O_DIRECT).open(path).ok())
            .flatten();
        Ok(Self { buffered, direct, is_for_lookups })
    }

    fn direct_for(&self, position: u64, memory: &SharedSlice) -> Option<&File> {
        self.direct.as_ref().filter(|_| (position as usize | memory.address() | memory.size()).is_multiple_of(BLOCK_SIZE))
    }

    fn read(&self, position: u64, target: &SharedSlice) -> IoResult<u64> {
        // SAFETY: the slice keeps the memory valid, and the submitter leaves it alone until the operation completes.
        let bytes = unsafe { std::slice::from_raw_parts_mut(target.pointer(), target.size()) };
        if self.is_for_lookups || target.is_empty() || is_resident(self.buffered.as_raw_fd(), position, target.size()) {
            return Ok(self.buffered.read_at(bytes, position)? as u64);
        }
        if let Some(direct) = self.direct_for(position, target) {
            return Ok(direct.read_at(bytes, position)? as u64);
        }
        let size = self.buffered.read_at(bytes, position)?;
        self.drop_pages(position, target.size());
        Ok(size as u64)
    }

    fn write(&self, position: u64, slices: &[SharedSlice]) -> IoResult<u64> {
        let mut at = position;
        for slice in slices {
            self.direct_for(at, slice).unwrap_or(&self.buffered).write_all_at(slice.bytes(), at)?;
            at += slice.size() as u64;
        }
        Ok(at - position)
    }

    fn sync(&self) -> IoResult<u64> {
        self.buffered.sync_all()?;
        self.drop_pages(0, 0);
        Ok(0)
    }

    /// A `size` of 0 means up to the end of the file.
    fn drop_pages(&self, position: u64, size: usize) {
        // SAFETY: the descriptor is open, and the advice affects only the page cache.
        unsafe { libc::posix_fadvise(self.buffered.as_raw_fd(), position as i64, size as i64, libc::POSIX_FADV_DONTNEED) };
    }
}

impl BackgroundIo {
    /// Reads through the page cache instead, without the kernel's read-ahead.
    #[must_use]
    pub fn for_lookups() -> Self {
        Self { is_for_lookups: true, ..Self::default() }
    }

    fn execute(&mut self, op: Op) -> IoResult<u64> {
        let get = |file| self.files.get(&file).ok_or(IoError::BAD_FILE);
        match op {
            Op::Read { file, position, target } => get(file)?.read(position, &target),
            Op::Write { file, position, slices, is_durable: false } => get(file)?.write(position, &slices),
            Op::Sync { file } => get(file)?.sync(),
            Op::Open { path, mode } => {
                self.opened_count += 1;
                self.files.insert(FileId(self.opened_count), OpenFile::open(&path, mode, self.is_for_lookups)?);
                Ok(self.opened_count.into())
            }
            Op::Close { file } => self.files.remove(&file).map(|_| 0).ok_or(IoError::BAD_FILE),
            Op::Unlink { path } => Ok(std::fs::remove_file(path).map(|()| 0)?),
            _ => Err(IoError::INVALID),
        }
    }
}

impl Io for BackgroundIo {
    fn submit(&mut self, token: Token, op: Op) {
        let result = self.execute(op);
        self.completed.push(Completion { token, result });
    }

    fn flush(&mut self) {}

    fn flush_and_take(&mut self, completions: &mut Vec<Completion>) {
        self.poll(completions);
    }

    fn poll(&mut self, completions: &mut Vec<Completion>) {
        completions.append(&mut self.completed);
    }

    fn wait(&mut self, completions: &mut Vec<Completion>) {
        self.poll(completions);
    }

    fn in_flight(&self) -> usize {
        self.completed.len()
    }

    fn wakeup_fd(&self) -> Option<RawFd> {
        None
    }

    fn name(&self) -> &'static str {
        "background"
    }

    fn system_calls(&self) -> u64 {
        0
    }

    fn list(&mut self, directory: &Path) -> IoResult<Vec<DirEntry>> {
        cold::list(directory)
    }

    fn file_size(&mut self, path: &Path) -> IoResult<Option<u64>> {
        cold::file_size(path)
    }

    fn free_size(&mut self, directory: &Path) -> u64 {
        space(directory).map_or(0, |(free_size, _)| free_size)
    }

    fn lock(&mut self, _path: &Path) -> IoResult<()> {
        Err(IoError::INVALID)
    }
}

#[cfg(test)]
mod tests {
    use super::super::shared_file::resident_pages;
    use super::*;
    use crate::io::{AlignedBuffer, Blocking};

    #[test]
    fn a_file_reads_back_as_written_and_stays_out_of_the_page_cache() {
        // Not in the temporary folder, which may be a tmpfs, where the page cache is the storage.
        let path = std::env::current_exe().unwrap().with_file_name(format!("background-io-{}", std::process::id()));
        let (whole, size) = (64 * BLOCK_SIZE, 64 * BLOCK_SIZE + 100);
        let (mut written, read) = (AlignedBuffer::new(size), AlignedBuffer::new(size));
        written.bytes_mut().iter_mut().enumerate().for_each(|(at, byte)| *byte = (at % 251) as u8);
        let mut io = BackgroundIo::default();
        let mut io = Blocking::new(&mut io);
        let file = io.open(&path, OpenMode::CreateNew).unwrap();
        assert_eq!(io.open(&path, OpenMode::CreateNew), Err(IoError::EXISTS));
        io.write(file, 0, &[written.io_slice(0, whole), written.io_slice(whole, size - whole)]).unwrap();
        io.sync(file).unwrap();
        assert_eq!(io.read(file, 0, read.io_slice(0, read.size())), Ok(size));
        let cached = resident_pages(File::open(&path).unwrap().as_raw_fd(), 0, whole);
        io.call(Op::Unlink { path }).unwrap();
        assert!(read.bytes()[..size] == written.bytes()[..size]);
        assert_eq!(cached.unwrap_or(0), 0);
    }
}

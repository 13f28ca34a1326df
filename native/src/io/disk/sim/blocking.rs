//! Blocking calls that only tests make.

use crate::io::{AlignedBuffer, Blocking, FileId, IoError, IoResult, OpenMode, SharedSlice};
use std::path::Path;

impl Blocking<'_> {
    /// Like `write`, and syncs the file.
    pub fn write_durably(&mut self, file: FileId, position: u64, slices: &[SharedSlice]) -> IoResult<()> {
        self.write_all(file, position, slices, true)
    }

    pub fn sync_directory(&mut self, path: &Path) -> IoResult<()> {
        let directory = self.open(path, OpenMode::Directory)?;
        let synced = self.sync(directory);
        self.close(directory)?;
        synced
    }

    /// Reads a small file completely. Returns `None` if it does not exist.
    pub fn read_file(&mut self, path: &Path) -> IoResult<Option<Vec<u8>>> {
        let file = match self.open(path, OpenMode::Read) {
            Ok(file) => file,
            Err(IoError::NOT_FOUND) => return Ok(None),
            Err(error) => return Err(error),
        };
        let size = self.io().file_size(path)?.unwrap_or(0) as usize;
        let buffer = AlignedBuffer::new(size);
        let count = self.read(file, 0, buffer.io_slice(0, size));
        self.close(file)?;
        Ok(Some(buffer.bytes()[..count?].to_vec()))
    }
}

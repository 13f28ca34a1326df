use crate::io::{Completion, FileId, IOV_MAX, Io, IoError, IoResult, Op, OpenMode, SharedSlice};
use std::path::Path;

/// Synchronous access to an `Io` that has nothing else in flight, for startup, recovery and `log verify`. It assigns its own
/// tokens.
pub struct Blocking<'io> {
    io: &'io mut dyn Io,
    completions: Vec<Completion>,
}

impl<'io> Blocking<'io> {
    pub fn new(io: &'io mut dyn Io) -> Self {
        assert_eq!(io.in_flight(), 0, "blocking use of an Io that has operations in flight");
        Self { io, completions: Vec::new() }
    }

    pub fn io(&mut self) -> &mut dyn Io {
        self.io
    }

    pub fn call(&mut self, op: Op) -> IoResult<u64> {
        self.io.submit(0, op);
        loop {
            self.io.wait(&mut self.completions);
            if let Some(completion) = self.completions.pop() {
                return completion.result;
            }
        }
    }

    pub fn open(&mut self, path: &Path, mode: OpenMode) -> IoResult<FileId> {
        self.call(Op::Open { path: path.to_owned(), mode }).map(|id| FileId(id as u32))
    }

    pub fn close(&mut self, file: FileId) -> IoResult<()> {
        self.call(Op::Close { file }).map(drop)
    }

    /// Reads until the target is full or the file ends; returns the bytes read.
    pub fn read(&mut self, file: FileId, position: u64, target: SharedSlice) -> IoResult<usize> {
        let mut done = 0;
        while done < target.size() {
            let rest = target.sub_slice(done, target.size() - done);
            let count = self.call(Op::Read { file, position: position + done as u64, target: rest })? as usize;
            if count == 0 {
                break;
            }
            done += count;
        }
        Ok(done)
    }

    /// Writes all of the bytes, or fails.
    pub fn write(&mut self, file: FileId, position: u64, slices: &[SharedSlice]) -> IoResult<()> {
        self.write_all(file, position, slices, false)
    }

    pub fn write_all(&mut self, file: FileId, position: u64, slices: &[SharedSlice], is_durable: bool) -> IoResult<()> {
        let mut position = position;
        for group in slices.chunks(IOV_MAX) {
            let size: usize = group.iter().map(|slice| slice.size()).sum();
            let count = self.call(Op::Write { file, position, slices: group.to_vec(), is_durable })? as usize;
            if count != size {
                return Err(IoError::SHORT_WRITE);
            }
            position += size as u64;
        }
        Ok(())
    }

    pub fn sync(&mut self, file: FileId) -> IoResult<()> {
        self.call(Op::Sync { file }).map(drop)
    }
}

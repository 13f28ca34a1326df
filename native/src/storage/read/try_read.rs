//! Non-blocking reads for callers on the store's thread that send the data immediately. They start no I/O except read-ahead.
//! The result holds no lease and is valid only until the next `Store` call. Data that is not available this way is read by
//! `mod.rs`.

use super::zero_copy::FileLocation;
use super::FileRead;
use crate::io::FileSpan;
use crate::storage::log::verified::VerifiedRange;
use crate::storage::{HotSlice, ReadError, Store};

/// The result of a non-blocking read.
#[derive(Debug)]
pub enum TryRead {
    /// The batches are in ring memory. There is at least one, even if it exceeds the requested size.
    Hot(Vec<HotSlice>),
    /// The batches are in a segment file, already verified and in the page cache.
    InFile {
        span: FileSpan,
        base: u64,
        next: u64,
    },
    /// There is nothing readable at this offset yet.
    Empty,
    /// The data has to be read from the file first.
    NeedsIo,
    Failed(ReadError),
}

impl Store {
    /// Finds whole batches from the one that contains `offset` up to `limit`. `may_use_files` means the caller can send from
    /// files.
    pub fn try_read(&mut self, partition: u32, offset: u64, limit: u64, size_max: usize, may_use_files: bool) -> TryRead {
        let limit = match self.readable_until(partition, offset, limit) {
            Ok(limit) if offset < limit => limit,
            Ok(_) => return TryRead::Empty,
            Err(error) => return TryRead::Failed(error),
        };
        let hot = self.hot(partition, offset, limit, size_max);
        if !hot.is_empty() {
            return TryRead::Hot(hot);
        }
        let read = FileRead { partition, request_id: 0, offset, limit, size_max };
        let found = if may_use_files { self.locate(&read).filter(|location| self.is_resident(location)) } else { None };
        let Some(FileLocation { key, span, begin, end }) = found else { return TryRead::NeedsIo };
        self.on_cached_read(key, VerifiedRange { from: begin, to: end });
        TryRead::InFile { span, base: begin.offset, next: end.offset }
    }
}

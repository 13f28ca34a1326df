//! Reads for who sends at once, on the thread of the store: nothing but a scout's errand is begun and nothing is held beyond the next call of the store, so
//! there are no leases. What is not to be had so is read by `read.rs`.

use super::lent::Place;
use super::read::FileRead;
use super::{HotSlice, ReadError, Store};
use crate::io::FileSpan;
use crate::log::verified::Step;

/// What there is of a partition from an offset on.
#[derive(Debug)]
pub enum Look {
    /// In ring memory: a batch at least, even if it is larger than was asked for.
    Hot(Vec<HotSlice>),
    /// In a file, checked before, and in the page cache.
    InFile {
        span: FileSpan,
        base: u64,
        next: u64,
    },
    /// Nothing that may be read yet.
    Empty,
    /// It has to be read first.
    Away,
    Failed(ReadError),
}

impl Store {
    /// Whole batches from the one that holds `offset` on, below `limit`. `may_use_files`: their sender can send from files.
    pub fn look(&mut self, partition: u32, offset: u64, limit: u64, size_max: usize, may_use_files: bool) -> Look {
        let limit = match self.readable_until(partition, offset, limit) {
            Ok(limit) if offset < limit => limit,
            Ok(_) => return Look::Empty,
            Err(error) => return Look::Failed(error),
        };
        let hot = self.hot(partition, offset, limit, size_max);
        if !hot.is_empty() {
            return Look::Hot(hot);
        }
        let read = FileRead { partition, ticket: 0, offset, limit, size_max };
        let found = if may_use_files { self.place(&read).filter(|place| self.is_resident(place)) } else { None };
        let Some(Place { key, span, begin, end }) = found else { return Look::Away };
        self.reader_found(key, Step { from: begin, to: end });
        Look::InFile { span, base: begin.offset, next: end.offset }
    }
}

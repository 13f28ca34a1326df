//! A response being written to its socket: encoded protocol bytes, interleaved with ranges of records that stay in ring
//! memory or in their segment file.

use super::budget::Reservation;
use crate::storage::types::Generation;
use crate::storage::{ReadBytes, TryRead};
use std::collections::VecDeque;

pub struct Response {
    bytes: Vec<u8>,
    /// Number of bytes of `bytes` already sent.
    at: usize,
    ranges: VecDeque<RecordRange>,
}

/// Consecutive whole batches of one partition, identified by offset and looked up when they are sent.
pub struct RecordRange {
    /// Position in the response's encoded bytes at which the records are inserted.
    pub position: usize,
    pub handle: u32,
    /// The generation of the log when the records were first found. Compaction may have rewritten them since.
    pub generation: Generation,
    /// Offset of the first batch not yet fully sent, and the offset after the last batch.
    pub from: u64,
    pub until: u64,
    /// Bytes already sent and bytes remaining, counted from the start of the batch at `from`.
    pub sent: usize,
    pub remaining: usize,
    pub source: Source,
    /// Size needed to read the next batch, if it is larger than the default read size. Otherwise 0.
    pub read_size: usize,
}

pub enum Source {
    Log,
    /// Just looked up. Valid only for the current send round.
    Found(TryRead),
    /// The records must be read from disk first.
    NeedsIo,
    Reading,
    Read(ReadBytes, Reservation),
    /// The records no longer exist.
    Lost,
}

impl Response {
    #[must_use]
    pub fn new(bytes: Vec<u8>) -> Self {
        Self::with_ranges(bytes, VecDeque::new())
    }

    #[must_use]
    pub fn with_ranges(bytes: Vec<u8>, ranges: VecDeque<RecordRange>) -> Self {
        Self { bytes, at: 0, ranges }
    }

    #[must_use]
    pub fn is_sent(&self) -> bool {
        self.at == self.bytes.len() && self.ranges.is_empty()
    }

    #[must_use]
    pub fn has_records(&self) -> bool {
        !self.ranges.is_empty()
    }

    pub fn next_range(&mut self) -> Option<&mut RecordRange> {
        self.ranges.front_mut()
    }

    /// Passes the unsent parts to `sink` in order, stopping at the first range that `gather_range` cannot add completely.
    /// The last argument of `gather_range` says whether the range is the next one to be sent.
    pub fn gather<Sink>(
        &mut self,
        sink: &mut Sink,
        gather_bytes: fn(&mut Sink, &[u8]),
        mut gather_range: impl FnMut(&mut Sink, &mut RecordRange, bool) -> bool,
    ) {
        let mut at = self.at;
        for (index, range) in self.ranges.iter_mut().enumerate() {
            gather_bytes(sink, &self.bytes[at..range.position]);
            at = range.position;
            if !gather_range(sink, range, index == 0) {
                return;
            }
        }
        gather_bytes(sink, &self.bytes[at..]);
    }

    /// Advances by `size` sent bytes and returns how many of them belong to later responses. Drops lookups and read buffers,
    /// so that a slow consumer holds no memory.
    pub fn advance(&mut self, size: usize) -> usize {
        let mut size = size;
        loop {
            let until = self.ranges.front().map_or(self.bytes.len(), |range| range.position);
            let encoded = size.min(until - self.at);
            self.at += encoded;
            size -= encoded;
            let Some(range) = self.ranges.front_mut().filter(|_| self.at == until) else { break };
            let records = size.min(range.remaining);
            range.sent += records;
            range.remaining -= records;
            size -= records;
            if range.remaining > 0 {
                break;
            }
            self.ranges.pop_front();
        }
        for range in &mut self.ranges {
            if matches!(range.source, Source::Found(_) | Source::Read(..)) {
                range.source = Source::Log;
            }
        }
        size
    }
}

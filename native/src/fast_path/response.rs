//! A Kafka response that native code is writing to its socket (`sending.rs`). It consists of encoded protocol bytes, interleaved
//! with ranges of records. The records are not copied into it. They stay in their segment file, or in the *ring*, the shared
//! memory through which they were appended.
//!
//! A slow consumer must not pin that memory. So a range is identified by its offsets, and forgets a location that is costly to
//! keep. When it can continue, a *lookup* asks the thread that owns the partition (its *shard*) where the batches are now.

use super::budget::Reservation;
use super::lookup_client::HeldBatches;
use super::lookups::{Batches, Location, Lookup, LookupResult, READ_SIZE};
use super::tails::PartitionKey;
use crate::storage::types::{Generation, Offset};
use std::collections::VecDeque;
use std::ops::Range;

/// The location of batches in the ring is a list with one *slice* for each batch. While a range waits for its socket, it keeps
/// that list only if it is short: at most 8 slices, plus one for each 8 KiB of records.
const KEPT_SLICES_MIN: usize = 8;
const SIZE_PER_KEPT_SLICE: usize = 8 << 10;

pub struct Response {
    bytes: Vec<u8>,
    /// Number of bytes of `bytes` already sent.
    at: usize,
    ranges: VecDeque<RecordRange>,
}

/// Consecutive whole batches of one partition. They are identified by offset, so they can be looked up again at any time.
pub struct RecordRange {
    /// Position in the response's encoded bytes at which the records are inserted.
    position: usize,
    pub key: PartitionKey,
    /// These identify the log in which the records were first found. Compaction may have rewritten them since.
    generation: Generation,
    truncation_count: u32,
    offsets: Range<Offset>,
    /// Bytes already sent and bytes remaining, counted from the first batch of `offsets`.
    pub sent: usize,
    pub remaining: usize,
    pub source: Source,
    has_file_failed: bool,
}

/// Where the first batches of a range are.
pub enum Source {
    Found(HeldBatches),
    NeedsLookup,
    /// The batches must be read from disk. `size_min` is the size of the first if an earlier read was too small for it, or else
    /// 0.
    NeedsRead {
        size_min: usize,
    },
    AwaitsLookup,
    /// The records no longer exist.
    Lost,
}

impl RecordRange {
    pub fn new(position: usize, key: PartitionKey, truncation_count: u32, from: Offset, held: HeldBatches) -> Self {
        let Batches { size, next, generation, .. } = held.batches;
        let (offsets, source) = (from..next, Source::Found(held));
        Self { position, key, generation, truncation_count, offsets, sent: 0, remaining: size, source, has_file_failed: false }
    }

    /// The lookup that the range needs before it can be sent, if any.
    pub fn needed_lookup(&self) -> Option<Lookup> {
        let size = self.sent + self.remaining;
        let (size_max, must_read) = match self.source {
            Source::NeedsLookup => (size, false),
            Source::NeedsRead { size_min } => (size.min(READ_SIZE).max(size_min), true),
            Source::Found(_) | Source::AwaitsLookup | Source::Lost => return None,
        };
        Some(Lookup {
            handle: self.key.handle,
            range: self.offsets.clone(),
            size_max,
            truncation_count: self.truncation_count,
            generation: Some(self.generation),
            lists_aborted: false,
            must_read,
        })
    }

    pub fn on_lookup_result(&mut self, result: LookupResult, memory: Option<Reservation>) {
        self.source = match result {
            LookupResult::Found(batches, _) => Source::Found(HeldBatches::new(batches, memory)),
            LookupResult::NeedsRead { size_min } => Source::NeedsRead { size_min },
            LookupResult::Empty | LookupResult::Failed(_) => Source::Lost,
        };
        self.skip_sent_batches();
    }

    /// Handles a file region that could not be sent. The shard may merely have closed the file, so one more lookup is tried
    /// before the batches are read.
    pub fn on_file_unreadable(&mut self) {
        let has_failed_before = std::mem::replace(&mut self.has_file_failed, true);
        self.source = if has_failed_before { Source::NeedsRead { size_min: 0 } } else { Source::NeedsLookup };
    }

    /// Moves the start of the range past the located batches, if they have been sent completely.
    fn skip_sent_batches(&mut self) {
        let Source::Found(HeldBatches { batches, .. }) = &self.source else { return };
        if batches.size <= self.sent {
            self.sent -= batches.size;
            self.offsets.start = batches.next;
            self.source = Source::NeedsLookup;
        }
    }

    /// Drops a read buffer or a long list of ring slices. Other locations cost next to nothing, and save a lookup.
    pub fn release_memory(&mut self) {
        let Source::Found(HeldBatches { batches, .. }) = &self.source else { return };
        let is_cheap = match &batches.location {
            Location::File(_) => true,
            Location::Ring(slices) => slices.len() <= KEPT_SLICES_MIN + batches.size / SIZE_PER_KEPT_SLICE,
            Location::Buffer(_) => false,
        };
        if !is_cheap {
            self.source = Source::NeedsLookup;
        }
    }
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

    /// Advances by `size` sent bytes and returns how many of them belong to later responses. Releases the memory of the
    /// unsent ranges, so that a slow consumer holds none.
    pub fn advance(&mut self, size: usize) -> usize {
        // Before the first send, any range may hold memory. Afterwards only the next one can, because no other is looked up.
        let located_count = if self.at == 0 { usize::MAX } else { 1 };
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
                range.skip_sent_batches();
                break;
            }
            self.ranges.pop_front();
        }
        self.ranges.iter_mut().take(located_count).for_each(RecordRange::release_memory);
        size
    }
}

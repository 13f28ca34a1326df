//! The sparse offset and time index of one segment. A lookup returns the position from which to scan batch headers. This
//! module does no I/O; the segment's owner reads and writes the index file.
//!
//! An entry is added for a batch that starts at least `interval` bytes after the previous entry's batch. The batch at
//! position 0 needs no entry. An entry holds the batch's base offset (relative to the segment), its position, and the
//! largest timestamp of all batches *before* it. Batch timestamps can decrease, but this running maximum cannot, so both
//! lookups are binary searches. If an entry's maximum is below a timestamp, all batches before that entry are older than the
//! timestamp.
//!
//! The file is a sequence of chunks, each with its own checksum. The loader keeps the longest valid prefix and so knows from
//! which position the log must be rescanned. Loading and rescanning produce exactly the entries that uninterrupted indexing
//! would. The index is only an optimization: it can always be rebuilt from the log.
//!
//! ```text
//!  chunk of 4096 bytes
//!   0   4  magic
//!   4   4  CRC32C of bytes 8..4096
//!   8   2  version
//!  10   2  entries in this chunk: 253 in all but the last one
//!  12   4  chunk number
//!  16   8  base offset of the segment
//!  24   4  covered to: this chunk and those before it index the log up to this position; the next chunk's first
//!          entry refers to the batch at that position
//!  28   4  zero
//!  32   8  the largest timestamp up to that position
//!  40   …  entries of 16 bytes: relative offset u32, position u32, largest timestamp before it i64; then zero
//! ```

mod chunk;

use crate::protocol::records::batch::{BatchHeader, NO_TIMESTAMP};
pub use chunk::{CHUNK_SIZE, ChunkError, ENTRIES_PER_CHUNK, indexed_end};

/// Default number of log bytes per index entry (`index.interval.bytes`).
pub const INTERVAL_DEFAULT: u32 = 4096;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Entry {
    relative_offset: u32,
    position: u32,
    max_timestamp_before: i64,
}

/// The result of an index lookup: where to start scanning the segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScanStart {
    /// Scan batch headers from `position`. The batch there starts at `base_offset` (at position 0: at or above it). If it
    /// does not, the index has diverged from the log and must be rebuilt.
    Position { position: u32, base_offset: i64 },
    /// Nothing in the segment can match.
    Absent,
    /// The required entries were evicted from memory. Read the index file and call `restore`.
    Evicted,
}

/// The result of `load`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoadedIndex {
    pub index: OffsetIndex,
    /// Why the rest of the file was ignored, or `None` if the whole file was used.
    pub stopped: Option<ChunkError>,
}

/// The in-memory index of one segment, used on the shard thread. When empty or evicted it holds at most one page of memory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OffsetIndex {
    base_offset: i64,
    interval: u32,
    /// Number of leading entries that exist only in the file. Always a whole number of chunks.
    evicted_count: u32,
    entries: Vec<Entry>,
    /// Number of chunks that the caller has made durable and that later entries cannot change.
    saved_chunks: u32,
    last_entry_position: u32,
    covered_to: u32,
    max_timestamp: i64,
}

impl OffsetIndex {
    #[must_use]
    pub const fn new(base_offset: i64, interval: u32) -> Self {
        Self {
            base_offset,
            interval,
            evicted_count: 0,
            entries: Vec::new(),
            saved_chunks: 0,
            last_entry_position: 0,
            covered_to: 0,
            max_timestamp: NO_TIMESTAMP,
        }
    }

    /// The position up to which the log is indexed. The next batch added must start here.
    #[must_use]
    pub fn covered_to(&self) -> u32 {
        self.covered_to
    }

    /// The largest timestamp of all indexed batches, or `NO_TIMESTAMP` if none had one.
    #[must_use]
    pub fn max_timestamp(&self) -> i64 {
        self.max_timestamp
    }

    #[must_use]
    pub fn entries_count(&self) -> u32 {
        self.evicted_count + self.entries.len() as u32
    }

    /// Number of entries in memory.
    #[must_use]
    pub fn in_memory_count(&self) -> usize {
        self.entries.len()
    }

    /// Size of the index file in bytes.
    #[must_use]
    pub fn file_size(&self) -> u64 {
        u64::from(self.chunks_count()) * CHUNK_SIZE as u64
    }

    #[must_use]
    pub fn is_evicted(&self) -> bool {
        self.evicted_count > 0
    }

    /// Whether the batch fits in this segment, given that relative offsets and positions have 32 bits. If not, the segment
    /// must be rolled first.
    #[must_use]
    pub fn fits(&self, header: &BatchHeader) -> bool {
        let relative_offset = header.last_offset() - self.base_offset;
        (0..=i64::from(u32::MAX)).contains(&relative_offset) && self.covered_to.checked_add(header.size).is_some()
    }

    /// Indexes the next batch. It must start at `covered_to` and satisfy `fits`.
    pub fn add_batch(&mut self, header: &BatchHeader, position: u32) {
        assert_eq!(position, self.covered_to, "batches must be indexed contiguously");
        assert!(
            self.fits(header),
            "offset {} does not fit in the segment with base offset {}",
            header.last_offset(),
            self.base_offset
        );
        if position - self.last_entry_position >= self.interval {
            let relative_offset = (header.base_offset - self.base_offset) as u32;
            self.entries.push(Entry { relative_offset, position, max_timestamp_before: self.max_timestamp });
            self.last_entry_position = position;
        }
        self.covered_to = position + header.size;
        self.max_timestamp = self.max_timestamp.max(header.max_timestamp);
    }

    /// Where to start scanning for the batch that contains `offset`, or the first batch after it.
    #[must_use]
    pub fn find_offset(&self, offset: i64) -> ScanStart {
        let Ok(relative_offset) = u32::try_from(offset - self.base_offset) else {
            return if offset < self.base_offset { self.segment_start() } else { ScanStart::Absent };
        };
        self.start_at(self.entries.partition_point(|entry| entry.relative_offset <= relative_offset))
    }

    /// Whether the index has an entry for a batch after the one that contains `offset`.
    #[must_use]
    pub fn has_entry_after(&self, offset: i64) -> bool {
        self.entries.last().is_some_and(|entry| self.base_offset + i64::from(entry.relative_offset) > offset)
    }

    /// Where to start scanning for the first batch whose max timestamp is at least `timestamp`.
    #[must_use]
    pub fn find_timestamp(&self, timestamp: i64) -> ScanStart {
        if self.max_timestamp < timestamp {
            return ScanStart::Absent;
        }
        self.start_at(self.entries.partition_point(|entry| entry.max_timestamp_before < timestamp))
    }

    /// The scan start for a target that lies after the first `entries_before` in-memory entries.
    fn start_at(&self, entries_before: usize) -> ScanStart {
        match entries_before.checked_sub(1) {
            Some(index) => {
                let Entry { relative_offset, position, .. } = self.entries[index];
                ScanStart::Position { position, base_offset: self.base_offset + i64::from(relative_offset) }
            }
            None if self.is_evicted() => ScanStart::Evicted,
            None => self.segment_start(),
        }
    }

    fn segment_start(&self) -> ScanStart {
        ScanStart::Position { position: 0, base_offset: self.base_offset }
    }

    /// Truncates the index to `position`, which must be a batch boundary. The index falls back to the last entry before it,
    /// because the running maximum timestamp is only known at entries. The caller must re-index the batches from
    /// `covered_to`. If the required entries were evicted, the index restarts at 0; call `restore` first to avoid that.
    ///
    /// The file still describes the old log. Before the log grows past the truncation point, either remove the file, or
    /// write the unsaved chunks and truncate it to `file_size`.
    pub fn truncate_to(&mut self, position: u32) {
        if position >= self.covered_to {
            return;
        }
        let kept = self.entries.partition_point(|entry| entry.position < position);
        self.entries.truncate(kept);
        if kept == 0 && self.is_evicted() {
            self.evicted_count = 0;
        }
        let last =
            self.entries.last().copied().unwrap_or(Entry { relative_offset: 0, position: 0, max_timestamp_before: NO_TIMESTAMP });
        self.last_entry_position = last.position;
        self.covered_to = last.position;
        self.max_timestamp = last.max_timestamp_before;
        self.saved_chunks = self.saved_chunks.min(self.last_chunk());
    }

    fn last_chunk(&self) -> u32 {
        self.entries_count().saturating_sub(1) / ENTRIES_PER_CHUNK as u32
    }

    fn chunks_count(&self) -> u32 {
        self.last_chunk() + 1
    }

    /// The first chunk that is missing or outdated in the file. The last chunk always counts as unsaved, because it records
    /// how far the index reaches.
    #[must_use]
    pub fn first_unsaved_chunk(&self) -> u32 {
        self.saved_chunks
    }

    /// Encodes the chunks from `first_unsaved_chunk` on. Write them at file position `first_unsaved_chunk * CHUNK_SIZE`.
    #[must_use]
    pub fn encode_unsaved(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        for number in self.saved_chunks..self.chunks_count() {
            let chunk = chunk::encode(self, number);
            bytes.extend_from_slice(&chunk);
        }
        bytes
    }

    /// Records that the output of `encode_unsaved` is durable. No batch may have been added in between.
    pub fn mark_saved(&mut self) {
        self.saved_chunks = self.last_chunk();
    }

    /// Records that the file is gone. No entry may be evicted.
    pub fn mark_unsaved(&mut self) {
        assert!(!self.is_evicted(), "evicted entries exist only in the file");
        self.saved_chunks = 0;
    }

    /// Frees the entries that are saved in the file. The last chunk's entries always stay in memory.
    pub fn evict(&mut self) {
        let evicted_count = self.saved_chunks * ENTRIES_PER_CHUNK as u32;
        let dropped = evicted_count.saturating_sub(self.evicted_count);
        self.entries.drain(..dropped as usize);
        self.entries.shrink_to_fit();
        self.evicted_count += dropped;
    }

    /// Reloads evicted entries from the contents of the index file.
    ///
    /// # Errors
    /// Fails without changing the index if the file no longer has all evicted entries. Rebuild the index by scanning the
    /// log.
    pub fn restore(&mut self, bytes: &[u8]) -> Result<(), ChunkError> {
        if !self.is_evicted() {
            return Ok(());
        }
        let chunks = (self.evicted_count as usize / ENTRIES_PER_CHUNK) * CHUNK_SIZE;
        let evicted = bytes.get(..chunks).ok_or(ChunkError::Missing)?;
        let LoadedIndex { mut index, stopped } = Self::load(evicted, self.base_offset, self.interval, self.covered_to);
        if let Some(error) = stopped {
            return Err(error);
        }
        let first = self.entries.first().expect("eviction must keep the last chunk's entries");
        if index.entries_count() != self.evicted_count || !chunk::is_next(&index, first) {
            return Err(ChunkError::Order);
        }
        index.entries.append(&mut self.entries);
        self.entries = index.entries;
        self.evicted_count = 0;
        Ok(())
    }

    /// Loads the longest valid prefix of chunks. Entries beyond `trusted_to`, the position up to which the log is known to
    /// be valid, are ignored. To complete the index, add the batches from `covered_to` on.
    #[must_use]
    pub fn load(bytes: &[u8], base_offset: i64, interval: u32, trusted_to: u32) -> LoadedIndex {
        let mut index = Self::new(base_offset, interval);
        let mut stopped = None;
        for (number, bytes) in bytes.chunks(CHUNK_SIZE).enumerate() {
            if let Err(error) = chunk::decode_into(&mut index, number as u32, bytes) {
                stopped = Some(error);
                break;
            }
        }
        if index.covered_to > trusted_to {
            stopped = stopped.or(Some(ChunkError::BeyondLog));
            index.truncate_to(trusted_to);
        }
        index.saved_chunks = index.last_chunk();
        LoadedIndex { index, stopped }
    }
}

#[cfg(test)]
mod tests;

//! Scans a journal during recovery. It returns the longest sequence of intact journal writes from the checkpoint's position,
//! and verifies that no acknowledged write lies beyond its end (durability.md rules 4 and 6).
//!
//! The *journal* is a circular write-ahead log of numbered writes. Each write's header names the *incarnation*, the run of the
//! node that wrote it, and the highest write that was durable by then. Say write 41 is invalid. If a later write records 41 as
//! durable, it was acknowledged, and the journal is corrupt. Otherwise a crash tore it, and the log ends at 40.
//!
//! A *direct append* is a batch that was written straight to its segment file. The journal holds only a *descriptor* of it, with
//! its position and header. A *window* is the part of the file that is in memory.

use super::direct_append::DirectAppendDescriptor;
use super::entry::{Entry, EntryKind};
use super::header::{HeaderBlock, Incarnation, JournalWriteHeader, decode_block, entries_end, header_block_count};
use super::space::JOURNAL_START;
use super::windows::Windows;
use crate::io::disk::task::Files;
use crate::io::{AlignedBuffer, BLOCK_SIZE, FileId, IoError, IoResult};
use crate::protocol::records::batch::BatchHeader;
use crate::protocol::records::crc32c::crc32c;
use crate::storage::types::BatchOffsets;
use std::collections::VecDeque;
use std::sync::Arc;

#[derive(Clone, Copy, Debug)]
pub struct ScanStart {
    pub file: FileId,
    pub file_size: u64,
    pub incarnation: Incarnation,
    pub position: u64,
    pub number: u64,
    /// How far past the last intact write a later write can lie. This is the maximum number of bytes ever in flight.
    pub search_size: u64,
}

#[derive(Debug, PartialEq, Eq)]
pub enum ScanError {
    Io(IoError),
    /// Write `number` at `position` is corrupt, but the later write `later_write` records it as durable.
    Corrupt {
        number: u64,
        position: u64,
        later_write: u64,
    },
}

impl From<IoError> for ScanError {
    fn from(error: IoError) -> Self {
        Self::Io(error)
    }
}

/// An intact journal write: every header block, entry and batch passed its checks.
pub struct ScannedWrite {
    pub header: JournalWriteHeader,
    pub entries: Vec<Entry>,
    /// A later write records this one as durable, so all its direct appends are complete. If not, the caller must verify the
    /// direct appends in the segments.
    pub has_commit_marker: bool,
    window: Arc<AlignedBuffer>,
    at: usize,
}

impl ScannedWrite {
    /// The range of a batch within `window`.
    #[must_use]
    pub fn payload_range(&self, entry: &Entry) -> std::ops::Range<usize> {
        let from = self.at + entry.payload_position as usize;
        from..from + entry.size as usize
    }

    #[must_use]
    pub fn has_direct_appends(&self) -> bool {
        self.entries.iter().any(|entry| entry.is_direct_append)
    }

    /// The descriptor of a directly appended batch, and its start position in `window`.
    #[must_use]
    pub fn descriptor(&self, entry: &Entry) -> Option<(DirectAppendDescriptor, usize)> {
        let from = self.at + entry.payload_position as usize;
        let bytes = self.window.bytes().get(from..self.at + self.header.size as usize)?;
        Some((DirectAppendDescriptor::decode(bytes, entry.size)?, from))
    }

    #[must_use]
    pub fn payload(&self, entry: &Entry) -> &[u8] {
        &self.window.bytes()[self.payload_range(entry)]
    }

    #[must_use]
    pub fn window(&self) -> Arc<AlignedBuffer> {
        self.window.clone()
    }
}

/// Iterates over the intact writes of a journal. It must be closed before the task that owns it ends.
pub struct Scanner {
    start: ScanStart,
    position: u64,
    number: u64,
    windows: Windows,
    /// Writes read ahead of `next`, to learn whether they mark earlier writes as durable. At most as many as can be in flight.
    ahead: VecDeque<ScannedWrite>,
    /// The highest write number that any scanned write records as durable.
    durable: u64,
    has_ended: bool,
}

impl Scanner {
    #[must_use]
    pub fn new(files: Files, start: ScanStart) -> Self {
        Self {
            start,
            position: start.position,
            number: start.number,
            windows: Windows::new(files, start.file, start.file_size, start.position),
            ahead: VecDeque::new(),
            durable: 0,
            has_ended: false,
        }
    }

    /// The next intact write, or `None` at the end of the journal.
    pub async fn next(&mut self) -> IoResult<Option<ScannedWrite>> {
        while !self.has_ended
            && self.ahead.front().is_none_or(|front| front.has_direct_appends() && front.header.number > self.durable)
        {
            match self.read().await? {
                Some(write) => {
                    self.durable = self.durable.max(write.header.durable);
                    self.ahead.push_back(write);
                }
                None => self.has_ended = true,
            }
        }
        let next = self.ahead.pop_front();
        Ok(next.map(|write| ScannedWrite { has_commit_marker: write.header.number <= self.durable, ..write }))
    }

    /// Ends the journal before `write`, the write that `next` returned last, because some of its direct appends are incomplete.
    pub fn end_before(&mut self, write: &ScannedWrite) {
        (self.position, self.number) = (write.header.position, write.header.number);
        self.ahead.clear();
        self.has_ended = true;
    }

    async fn read(&mut self) -> IoResult<Option<ScannedWrite>> {
        for position in [self.position, JOURNAL_START] {
            if let Some(write) = self.write_at(position).await? {
                self.position = position + write.header.size;
                self.number += 1;
                return Ok(Some(write));
            }
        }
        Ok(None)
    }

    /// Waits for outstanding reads and ends the scan.
    pub async fn close(mut self) {
        self.windows.close().await;
    }

    /// The position and number of the next journal write.
    #[must_use]
    pub fn end(&self) -> (u64, u64) {
        (self.position, self.number)
    }

    /// Call this after `next` has returned `None`. Fails if a later write of this incarnation records the missing write as
    /// durable. It searches past the last intact write and, because the journal wraps, at the start of the file.
    pub async fn check_end(&mut self) -> Result<(), ScanError> {
        let search = self.start.search_size;
        let tail_size = (self.start.file_size.saturating_sub(self.position)).min(search);
        self.search(self.position, tail_size).await?;
        // Covers the rest of the search distance, and any write that wrapped early because it did not fit before the end of
        // the file.
        self.search(JOURNAL_START, search.min(self.start.file_size.saturating_sub(JOURNAL_START))).await
    }

    /// The entries that can still be read of the missing write and of all later ones, in order, each with the position of its
    /// write. Their batches are not verified.
    pub async fn entries_after_end(&mut self) -> IoResult<Vec<(u64, Entry)>> {
        let mut entries = Vec::new();
        for position in (JOURNAL_START..self.start.file_size).step_by(BLOCK_SIZE) {
            if let Some(block) = self.block_after_end(position).await?.filter(|block| block.header.number >= self.number) {
                entries.extend(block.entries.into_iter().map(|entry| (block.header.position, entry)));
            }
        }
        entries.sort_by_key(|(_, entry)| entry.sequence);
        Ok(entries)
    }

    /// Ignores an unreadable block, because most data past the last intact write is left over from earlier passes.
    async fn block_after_end(&mut self, position: u64) -> IoResult<Option<HeaderBlock>> {
        match self.header_block(position).await {
            Err(error) if error.is_unreadable() => Ok(None),
            found => found,
        }
    }

    async fn search(&mut self, from: u64, size: u64) -> Result<(), ScanError> {
        let mut position = from;
        while position + BLOCK_SIZE as u64 <= from + size {
            if let Some(found) = self.block_after_end(position).await? {
                let later_write = found.header.number;
                if later_write > self.number && found.header.durable >= self.number {
                    return Err(ScanError::Corrupt { number: self.number, position: self.position, later_write });
                }
                // The very first write that the checkpoint names has been overwritten by a later one. So a newer checkpoint had
                // freed its space, and this checkpoint is too old to replay from.
                if later_write > self.number && self.number == self.start.number && position == self.start.position {
                    return Err(ScanError::Corrupt { number: self.number, position, later_write });
                }
            }
            position += BLOCK_SIZE as u64;
        }
        Ok(())
    }

    async fn write_at(&mut self, position: u64) -> IoResult<Option<ScannedWrite>> {
        let Some(first) = self.header_block(position).await? else { return Ok(None) };
        let header = first.header;
        let is_expected = header.number == self.number
            && first.block_index == 0
            && header.size.is_multiple_of(BLOCK_SIZE as u64)
            && position.checked_add(header.size).is_some_and(|end| end <= self.start.file_size)
            && usize::from(first.block_count) == header_block_count(header.entry_count as usize)
            && header.size >= u64::from(first.block_count) * BLOCK_SIZE as u64;
        if !is_expected {
            return Ok(None);
        }
        let Some(at) = self.windows.load(position, header.size).await? else { return Ok(None) };
        let Some(entries) = self.entries(&first, at) else { return Ok(None) };
        let write = ScannedWrite { header, entries, has_commit_marker: false, window: self.windows.buffer().clone(), at };
        let is_intact = write.entries.iter().all(|entry| is_payload_intact(&write, entry));
        Ok(is_intact.then_some(write))
    }

    async fn header_block(&mut self, position: u64) -> IoResult<Option<HeaderBlock>> {
        let Some(at) = self.windows.load(position, BLOCK_SIZE as u64).await? else { return Ok(None) };
        Ok(decode_block(&self.windows.buffer().bytes()[at..at + BLOCK_SIZE], position, &self.start.incarnation))
    }

    /// Decodes all header blocks of the write that starts at `at` in the window. Returns `None` if they are invalid or
    /// inconsistent.
    fn entries(&self, first: &HeaderBlock, at: usize) -> Option<Vec<Entry>> {
        let mut entries = Vec::with_capacity(first.header.entry_count as usize);
        for index in 0..usize::from(first.block_count) {
            let from = at + index * BLOCK_SIZE;
            let position = first.header.position + (index * BLOCK_SIZE) as u64;
            let block = decode_block(&self.windows.buffer().bytes()[from..from + BLOCK_SIZE], position, &self.start.incarnation)?;
            if block.header != first.header || usize::from(block.block_index) != index {
                return None;
            }
            entries.extend(block.entries);
        }
        (entries.len() == first.header.entry_count as usize).then_some(entries)
    }
}

/// Whether the stored payload matches every field of its entry (rule 1).
fn is_payload_intact(write: &ScannedWrite, entry: &Entry) -> bool {
    if entry.kind != EntryKind::Batch {
        return true;
    }
    let from = u64::from(entry.payload_position);
    if from < entries_end(write.entries.len()) as u64 {
        return false;
    }
    if entry.is_direct_append {
        return write.descriptor(entry).is_some_and(|(descriptor, _)| matches_entry(&descriptor.header, entry));
    }
    if from + u64::from(entry.size) > write.header.size {
        return false;
    }
    let bytes = write.payload(entry);
    BatchHeader::parse(bytes).is_ok_and(|batch| matches_entry(&batch, entry)) && crc32c(&bytes[21..]) == entry.batch_crc
}

fn matches_entry(batch: &BatchHeader, entry: &Entry) -> bool {
    batch.base() == entry.offset
        && batch.size == entry.size
        && batch.leader_epoch == entry.leader_epoch
        && batch.next() == entry.value
        && batch.crc == entry.batch_crc
}

//! The files that hold a partition's older aborted transactions, named `<offset of the first marker>.aborted`.
//!
//! ```text
//!   page, 4096 bytes:   envelope 16 · up to 127 entries · zeros
//!   entry:              producer id i64 · first offset u64 · marker offset u64 · stable offset after the marker u64
//! ```
//! Only checkpoints write them. A page is written once, and counts when a checkpoint record includes it in the file's summary.
//! So a crash can tear only pages that nothing refers to.

use super::aborted::{AbortedEntry, AbortedList, Collector};
use super::{put_offsets, take_offset};
use crate::io::disk::task::Files;
use crate::io::{AlignedBuffer, FileId, IoError, IoResult, OpenMode};
use crate::protocol::records::sealed::{ENVELOPE_SIZE, Fields, FormatError, open, seal};
use crate::storage::types::Offset;
use std::path::{Path, PathBuf};

const MAGIC: [u8; 4] = *b"MRAB";
const VERSION: u16 = 1;
const PAGE_SIZE: usize = 4096;
const ENTRY_SIZE: usize = 32;
pub const ENTRIES_PER_PAGE: usize = (PAGE_SIZE - ENVELOPE_SIZE) / ENTRY_SIZE;
const SUFFIX: &str = ".aborted";

#[must_use]
pub fn file_name(base: Offset) -> String {
    format!("{base:020}{SUFFIX}")
}

#[must_use]
pub fn is_file_name(name: &str) -> bool {
    name.ends_with(SUFFIX)
}

/// The summary of one file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AbortedFile {
    /// The offset of the first marker.
    pub base: Offset,
    /// Only entries with a marker below this offset are valid.
    pub end: Offset,
    /// The lowest first offset of any entry.
    pub first_min: Offset,
    pub pages: u32,
    /// A truncation has voided the last entries, so no page may be added.
    pub is_closed: bool,
}

impl AbortedFile {
    pub(super) fn size(&self) -> u64 {
        u64::from(self.pages) * PAGE_SIZE as u64
    }

    pub(super) fn encode(&self, body: &mut Vec<u8>) {
        put_offsets(body, &[self.base, self.end, self.first_min]);
        body.extend_from_slice(&self.pages.to_le_bytes());
        body.push(u8::from(self.is_closed));
    }

    pub(super) fn decode(fields: &mut Fields<'_>, log_end: Offset) -> Result<Self, FormatError> {
        let (base, end) = (take_offset(fields, log_end)?, take_offset(fields, log_end)?);
        let (first_min, pages, flag) = (take_offset(fields, base)?, fields.u32()?, fields.u8()?);
        if base >= end || pages == 0 || flag > 1 {
            return Err(FormatError::Invalid("file of aborted transactions"));
        }
        Ok(Self { base, end, first_min, pages, is_closed: flag == 1 })
    }
}

/// Entries to append to a file.
pub struct Spill {
    /// The file's summary after the spill.
    pub file: AbortedFile,
    position: u64,
    entries: Vec<AbortedEntry>,
}

impl Spill {
    /// Appends to `last`, or starts a new file. There must be at least one entry.
    pub(super) fn new(last: Option<AbortedFile>, entries: Vec<AbortedEntry>) -> Self {
        let base = entries[0].marker;
        let before = last.unwrap_or(AbortedFile { base, end: base, first_min: base, pages: 0, is_closed: false });
        let file = AbortedFile {
            end: entries[entries.len() - 1].marker + 1,
            first_min: entries.iter().map(|entry| entry.first).fold(before.first_min, Offset::min),
            pages: before.pages + entries.len().div_ceil(ENTRIES_PER_PAGE) as u32,
            ..before
        };
        Self { file, position: before.size(), entries }
    }

    /// Makes the pages durable, and the name of a new file too.
    ///
    /// # Errors
    /// Any error of the disk. The spill then counts as not done.
    pub async fn write(&self, files: &Files, directory: &Path) -> IoResult<()> {
        let size = (self.file.size() - self.position) as usize;
        let mut buffer = AlignedBuffer::new(size);
        for (entries, page) in self.entries.chunks(ENTRIES_PER_PAGE).zip(buffer.bytes_mut().chunks_mut(PAGE_SIZE)) {
            let mut body = Vec::with_capacity(PAGE_SIZE);
            entries.iter().for_each(|entry| entry.encode(&mut body));
            body.resize(PAGE_SIZE - ENVELOPE_SIZE, 0);
            page.copy_from_slice(&seal(MAGIC, VERSION, &body));
        }
        let write = async |file| files.write_durably(file, self.position, &[buffer.io_slice(0, size)]).await;
        files.with_file(&directory.join(file_name(self.file.base)), OpenMode::Write, write).await?;
        if self.position == 0 {
            files.sync_directory(directory).await?;
        }
        Ok(())
    }
}

/// A search for the aborted transactions that overlap a range of offsets. It can run on any thread.
#[derive(Clone, Debug)]
pub struct AbortedLookup {
    pub(super) directory: PathBuf,
    pub(super) from: Offset,
    pub(super) until: Offset,
    pub(super) marker_min: Offset,
    pub(super) files: Vec<AbortedFile>,
    pub(super) recent: Vec<AbortedEntry>,
}

impl AbortedLookup {
    /// Narrows the range.
    #[must_use]
    pub fn starting_at(mut self, from: Offset) -> Self {
        (self.from, self.marker_min) = (self.from.max(from), self.marker_min.max(from));
        self.files.retain(|file| file.end > from);
        self.recent.retain(|entry| entry.marker >= from);
        self
    }

    /// Finds every transaction that is open at the start of the range, and at most `count_max` that begin later.
    ///
    /// # Errors
    /// Fails if a file is unreadable or damaged, or has been deleted because its entries became void.
    pub async fn run(&self, files: &Files, count_max: usize) -> IoResult<AbortedList> {
        let mut collector = Collector::new(self.from, self.until, self.marker_min, count_max);
        for summary in &self.files {
            let collect = async |file| self.collect(files, file, summary, &mut collector).await;
            let wants_more = files.with_file(&self.directory.join(file_name(summary.base)), OpenMode::Read, collect).await?;
            if !wants_more {
                return Ok(collector.finish());
            }
        }
        self.recent.iter().all(|entry| collector.add(entry));
        Ok(collector.finish())
    }

    async fn collect(&self, files: &Files, file: FileId, summary: &AbortedFile, collector: &mut Collector) -> IoResult<bool> {
        // Find the last page that starts at or below the lowest marker wanted.
        let (mut low, mut high) = (0, if summary.base < self.marker_min { summary.pages } else { 1 });
        while high - low > 1 {
            let middle = low + (high - low) / 2;
            if read_page(files, file, middle).await?[0].marker <= self.marker_min {
                low = middle;
            } else {
                high = middle;
            }
        }
        for page in low..summary.pages {
            let entries = read_page(files, file, page).await?;
            let mut valid = entries.iter().filter(|entry| (self.marker_min..summary.end).contains(&entry.marker));
            if !valid.all(|entry| collector.add(entry)) {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

/// Returns at least one entry.
async fn read_page(files: &Files, file: FileId, page: u32) -> IoResult<Vec<AbortedEntry>> {
    let buffer = AlignedBuffer::new(PAGE_SIZE);
    let size = files.read(file, u64::from(page) * PAGE_SIZE as u64, buffer.io_slice(0, PAGE_SIZE)).await?;
    let mut fields = open(&buffer.bytes()[..size], MAGIC, VERSION).map_err(|_| IoError::MEDIA)?;
    // The zeros after the last entry do not decode, because a marker follows its transaction's first offset.
    let entries: Vec<AbortedEntry> = std::iter::from_fn(|| AbortedEntry::decode(&mut fields, Offset::MAX).ok()).collect();
    Some(entries).filter(|entries| !entries.is_empty()).ok_or(IoError::MEDIA)
}

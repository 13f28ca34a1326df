//! The aborted transactions of one partition, in the order of their markers (durability.md rule 36).
//!
//! Recent entries are in memory and in the checkpoint record. Once enough of them can no longer be truncated, a checkpoint
//! spills them to a file (`aborted_file.rs`), of which only a summary stays in memory. This module does no I/O.

use super::aborted_file::{AbortedFile, AbortedLookup, ENTRIES_PER_PAGE, Spill, file_name};
use super::{put_offsets, take_offset};
use crate::protocol::records::sealed::{Fields, FormatError};
use crate::storage::types::Offset;
use std::collections::{BTreeMap, VecDeque};
use std::path::PathBuf;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AbortedEntry {
    pub producer_id: i64,
    /// The offset of the transaction's first batch.
    pub first: Offset,
    pub marker: Offset,
    /// No transaction with a later marker begins below this offset, so a search can stop here.
    pub stable_after: Offset,
}

impl AbortedEntry {
    pub(super) fn encode(&self, body: &mut Vec<u8>) {
        body.extend_from_slice(&self.producer_id.to_le_bytes());
        put_offsets(body, &[self.first, self.marker, self.stable_after]);
    }

    pub(super) fn decode(fields: &mut Fields<'_>, end: Offset) -> Result<Self, FormatError> {
        let producer_id = fields.i64()?;
        let (first, marker, stable_after) = (take_offset(fields, end)?, take_offset(fields, end)?, take_offset(fields, end)?);
        if producer_id < 0 || first >= marker || marker == end {
            return Err(FormatError::Invalid("aborted transaction"));
        }
        Ok(Self { producer_id, first, marker, stable_after })
    }
}

/// The aborted transactions that overlap a range of offsets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AbortedList {
    /// Ascending by first offset.
    pub transactions: Vec<AbortedEntry>,
    /// The end of the range. It is lower than requested if more transactions overlap than were asked for.
    pub until: Offset,
}

/// When entries are spilled, and how large their files grow.
#[derive(Clone, Copy, Debug)]
pub struct SpillLimits {
    /// Fewer entries than this stay in memory.
    pub count_min: usize,
    /// A file with this many pages gets no more.
    pub pages_max: u32,
}

impl Default for SpillLimits {
    fn default() -> Self {
        Self { count_min: ENTRIES_PER_PAGE, pages_max: 2048 }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AbortedIndex {
    /// Entries with a marker below this offset are void, because their records have left the log.
    start: Offset,
    /// In ascending order.
    files: Vec<AbortedFile>,
    /// The entries after those in `files`.
    recent: VecDeque<AbortedEntry>,
    /// The bases of files that a truncation has dropped, until they are deleted. No snapshot has them.
    dropped: Vec<Offset>,
}

impl AbortedIndex {
    pub(super) fn push(&mut self, entry: AbortedEntry) {
        if entry.marker >= self.start {
            self.recent.push_back(entry);
        }
    }

    /// Voids the entries whose markers are below `offset`. Call it when no aborted record is left below that offset.
    pub fn forget_below(&mut self, offset: Offset) {
        // An empty index keeps its `start`. It then still equals the default, and a partition without transactions needs no space
        // for them in the checkpoint record.
        if !self.files.is_empty() || !self.recent.is_empty() {
            self.skip_below(offset);
        }
    }

    /// Voids the entries whose markers are below `offset`, including those that are still to come.
    pub(in crate::storage::log) fn skip_below(&mut self, offset: Offset) {
        self.start = self.start.max(offset);
        self.recent.drain(..self.recent_from(offset));
    }

    pub(in crate::storage::log) fn truncate_to(&mut self, offset: Offset) {
        self.start = self.start.min(offset);
        self.recent.truncate(self.recent_from(offset));
        let kept = self.files.partition_point(|file| file.base < offset);
        self.dropped.extend(self.files.drain(kept..).map(|file| file.base));
        // The file keeps the truncated entries, so later ones need a new file.
        if let Some(last) = self.files.last_mut().filter(|last| last.end > offset) {
            (last.end, last.is_closed) = (offset, true);
        }
    }

    /// Adds the entries that a scan of the log has found after those of this index.
    pub(in crate::storage::log) fn extend(&mut self, later: Self) {
        later.recent.into_iter().for_each(|entry| self.push(entry));
    }

    fn recent_from(&self, marker: Offset) -> usize {
        self.recent.partition_point(|entry| entry.marker < marker)
    }

    #[must_use]
    pub fn recent_count(&self) -> usize {
        self.recent.len()
    }

    /// The name of each file that has valid entries, and its minimum size.
    pub fn files(&self) -> impl Iterator<Item = (String, u64)> + '_ {
        self.files.iter().filter(|file| file.end > self.start).map(|file| (file_name(file.base), file.size()))
    }

    fn files_over(&self, from: Offset, until: Offset) -> impl Iterator<Item = &AbortedFile> {
        let at = self.files.partition_point(|file| file.end <= from.max(self.start));
        self.files[at..].iter().filter(move |file| from < until && file.first_min < until)
    }

    /// An offset above every marker in the index.
    #[must_use]
    pub fn end(&self) -> Offset {
        let recent_end = self.recent.back().map(|entry| entry.marker + 1);
        recent_end.or(self.files.last().map(|file| file.end)).unwrap_or_default()
    }

    /// False if no aborted transaction overlaps the range. It reads no file, so it may also be true if none does.
    #[must_use]
    pub fn may_overlap(&self, from: Offset, until: Offset) -> bool {
        let decisive =
            self.recent.range(self.recent_from(from)..).find(|entry| entry.first < until || entry.stable_after >= until);
        (from < until && decisive.is_some_and(|entry| entry.first < until)) || self.files_over(from, until).next().is_some()
    }

    /// The transactions that overlap the range, or `None` if a file must be read: see `lookup` and `AbortedLookup::run`.
    #[must_use]
    pub fn list(&self, from: Offset, until: Offset, count_max: usize) -> Option<AbortedList> {
        if self.files_over(from, until).next().is_some() {
            return None;
        }
        let mut collector = Collector::new(from, until, from.max(self.start), count_max);
        self.recent.range(self.recent_from(from)..).all(|entry| collector.add(entry));
        Some(collector.finish())
    }

    /// Prepares a search that needs neither this index nor its thread. `directory` is the partition's.
    #[must_use]
    pub fn lookup(&self, directory: PathBuf, from: Offset, until: Offset) -> AbortedLookup {
        let recent = self.recent.range(self.recent_from(from)..).filter(|entry| entry.first < until).copied().collect();
        let files = self.files_over(from, until).copied().collect();
        AbortedLookup { directory, from, until, marker_min: from.max(self.start), files, recent }
    }

    /// Changes whenever entries become void, which a lookup in flight must notice.
    #[must_use]
    pub fn start(&self) -> Offset {
        self.start
    }

    /// Takes the bases of the files that are no longer needed. No spill may be in flight.
    pub fn take_obsolete(&mut self) -> Vec<Offset> {
        let void = self.files.partition_point(|file| file.end <= self.start);
        let mut bases = std::mem::take(&mut self.dropped);
        bases.extend(self.files.drain(..void).map(|file| file.base));
        bases
    }

    /// Plans to spill the entries whose markers are below `offset`, if there are enough of them.
    #[must_use]
    pub fn plan_spill(&self, offset: Offset, limits: SpillLimits) -> Option<Spill> {
        let entries: Vec<AbortedEntry> = self.recent.range(..self.recent_from(offset)).copied().collect();
        let last = self.files.last().filter(|last| !last.is_closed && last.pages < limits.pages_max);
        (entries.len() >= limits.count_min.max(1)).then(|| Spill::new(last.copied(), entries))
    }

    /// Call this once a spill is durable, with the new summary of its file.
    pub fn on_spilled(&mut self, file: AbortedFile) {
        self.recent.drain(..self.recent_from(file.end));
        self.recent.shrink_to(ENTRIES_PER_PAGE);
        self.files.pop_if(|last| last.base == file.base);
        self.files.push(file);
    }

    pub(super) fn encode(&self, body: &mut Vec<u8>) {
        put_offsets(body, &[self.start]);
        body.extend_from_slice(&(self.files.len() as u32).to_le_bytes());
        self.files.iter().for_each(|file| file.encode(body));
        body.extend_from_slice(&(self.recent.len() as u32).to_le_bytes());
        self.recent.iter().for_each(|entry| entry.encode(body));
    }

    pub(super) fn decode(fields: &mut Fields<'_>, end: Offset) -> Result<Self, FormatError> {
        let mut index = Self { start: take_offset(fields, end)?, ..Self::default() };
        let mut next = Offset(0);
        let mut follow = |first: Offset, end: Offset| {
            let follows = first >= std::mem::replace(&mut next, end);
            follows.then_some(()).ok_or(FormatError::Invalid("order of aborted transactions"))
        };
        for _ in 0..fields.u32()? {
            let file = AbortedFile::decode(fields, end)?;
            follow(file.base, file.end)?;
            index.files.push(file);
        }
        for _ in 0..fields.u32()? {
            let entry = AbortedEntry::decode(fields, end)?;
            follow(entry.marker, entry.marker + 1)?;
            index.recent.push_back(entry);
        }
        Ok(index)
    }
}

/// Builds an `AbortedList` from entries in the order of their markers. It keeps every transaction that is open at
/// `marker_min`, of which there is a bounded number, and at most `count_max` that begin later. Compaction has not reached the
/// later ones, so a shortened range always contains a batch.
pub(super) struct Collector {
    from: Offset,
    until: Offset,
    /// `from`, or the offset below which no aborted record is left if that is higher.
    marker_min: Offset,
    /// How many more transactions may begin after `marker_min`.
    count_left: usize,
    /// Keyed by first offset.
    found: BTreeMap<Offset, AbortedEntry>,
}

impl Collector {
    pub fn new(from: Offset, until: Offset, marker_min: Offset, count_max: usize) -> Self {
        Self { from, until, marker_min, count_left: count_max, found: BTreeMap::new() }
    }

    /// Takes an entry whose marker is at or above `from`. Returns false if no later entry can overlap the range.
    pub fn add(&mut self, entry: &AbortedEntry) -> bool {
        if self.from < self.until && entry.first < self.until {
            self.found.insert(entry.first, *entry);
            match self.count_left.checked_sub(usize::from(entry.first > self.marker_min)) {
                Some(count_left) => self.count_left = count_left,
                None => self.until = self.found.pop_last().expect("an entry was just added").0,
            }
        }
        self.from < self.until && entry.stable_after < self.until
    }

    pub fn finish(self) -> AbortedList {
        AbortedList { transactions: self.found.into_values().collect(), until: self.until }
    }
}

//! A segment's metadata in memory, the names of its files, and the paths of everything else in a data directory.
//!
//! As in Kafka, a partition's log is a sequence of segment files, each named after its base offset. A segment's *generation* is 0
//! (`Generation::APPENDED`) if appends wrote it, and otherwise the number of the compaction pass that did.

use crate::io::{IoError, IoResult};
use crate::storage::types::partition_record::{CompactionProgress, SegmentRecord};
use crate::storage::types::{FilePosition, Generation, Offset, PartitionId};
use std::path::{Path, PathBuf};

/// In-memory metadata of one segment file. The file contains record batches back to back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Segment {
    /// The offset of the first record that was appended to it. Compaction may have removed that record.
    pub base: Offset,
    /// Only a segment of `Generation::APPENDED` is ever appended to.
    pub generation: Generation,
    /// Total size of the batches appended to the segment, including those not yet written to the file.
    pub size: u64,
    /// The largest timestamp of all its batches, or -1 if there is none.
    pub max_timestamp: i64,
    /// Arrival time of the first batch, for `segment.ms`, on this run's monotonic clock. Negative if it arrived in an
    /// earlier run.
    pub created_ms: i64,
}

impl Segment {
    #[must_use]
    pub fn new(base: Offset, now_ms: u64) -> Self {
        Self { base, generation: Generation::APPENDED, size: 0, max_timestamp: -1, created_ms: now_ms as i64 }
    }

    #[must_use]
    pub fn from_record(&SegmentRecord { base, generation, size, max_timestamp }: &SegmentRecord) -> Self {
        Self { base, generation, size, max_timestamp, created_ms: 0 }
    }

    #[must_use]
    pub fn record(&self) -> SegmentRecord {
        SegmentRecord { base: self.base, generation: self.generation, size: self.size, max_timestamp: self.max_timestamp }
    }

    #[must_use]
    pub fn name(&self) -> SegmentName {
        SegmentName { base: self.base, generation: self.generation }
    }

    #[must_use]
    pub fn age_ms(&self, now_ms: u64) -> u64 {
        now_ms.saturating_add_signed(self.created_ms.saturating_neg())
    }

    /// The position after the last batch.
    #[must_use]
    pub fn end(&self) -> FilePosition {
        FilePosition(self.size)
    }

    pub fn add_batch(&mut self, size: u64, max_timestamp: i64) {
        self.size += size;
        self.max_timestamp = self.max_timestamp.max(max_timestamp);
    }

    /// Cuts the segment at `end`. One that is emptied becomes an ordinary file again, because appends may continue at its base.
    pub fn truncate_to(&mut self, end: FilePosition, max_timestamp: i64) {
        (self.size, self.max_timestamp) = (end.0, max_timestamp);
        if end == FilePosition::START {
            self.generation = Generation::APPENDED;
        }
    }
}

/// Identifies a segment's files in its partition's directory: `<base>.log` for one that appends wrote, and
/// `<base>-<generation>.log` for one that the cleaner wrote.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct SegmentName {
    pub base: Offset,
    pub generation: Generation,
}

impl SegmentName {
    #[must_use]
    pub fn appended(base: Offset) -> Self {
        Self { base, generation: Generation::APPENDED }
    }

    #[must_use]
    pub fn log(self) -> String {
        self.stem() + ".log"
    }

    #[must_use]
    pub fn index(self) -> String {
        self.stem() + ".index"
    }

    fn stem(self) -> String {
        match self.generation {
            Generation::APPENDED => format!("{:020}", self.base),
            generation => format!("{:020}-{generation}", self.base),
        }
    }

    /// The inverse of `log`. Returns `None` for any other file name.
    #[must_use]
    pub fn of_log(file_name: &str) -> Option<Self> {
        Self::of_stem(file_name.strip_suffix(".log")?)
    }

    #[must_use]
    pub fn of_index(file_name: &str) -> Option<Self> {
        Self::of_stem(file_name.strip_suffix(".index")?)
    }

    fn of_stem(stem: &str) -> Option<Self> {
        let (base, generation) = stem.split_once('-').unwrap_or((stem, "0"));
        Some(Self { base: Offset(base.parse().ok()?), generation: Generation(generation.parse().ok()?) })
            .filter(|name| name.stem() == stem)
    }

    /// Whether compaction left this file behind, given that it is not part of the log. It was then either replaced, or written by
    /// a pass whose result was never used.
    #[must_use]
    pub fn is_left_by_cleaning(self, progress: &CompactionProgress) -> bool {
        self.generation != Generation::APPENDED || self.base < progress.gaps_below
    }
}

/// The paths of the files and folders in a data directory.
#[derive(Clone, Debug)]
pub struct DataPaths {
    pub root: PathBuf,
}

pub const TOMBSTONE_SUFFIX: &str = ".tombstone";
/// The subdirectory of a data directory that holds its journals.
pub const JOURNALS_DIRECTORY: &str = "journal";
/// The name of a file that marks a partition directory as an unfinished copy from another drive (durability.md rule 55).
pub const ARRIVING_MARKER: &str = "arriving";

impl DataPaths {
    #[must_use]
    pub fn new(root: &Path) -> Self {
        Self { root: root.to_owned() }
    }

    #[must_use]
    pub fn topics(&self) -> PathBuf {
        self.root.join("topics")
    }

    #[must_use]
    pub fn partition(&self, id: &PartitionId) -> PathBuf {
        self.topics().join(id.directory())
    }

    #[must_use]
    pub fn tombstone(&self, id: &PartitionId) -> PathBuf {
        self.topics().join(format!("{}{TOMBSTONE_SUFFIX}", id.directory()))
    }

    #[must_use]
    pub fn identity(&self, id: &PartitionId) -> PathBuf {
        self.partition(id).join("identity")
    }

    #[must_use]
    pub fn log(&self, id: &PartitionId, segment: SegmentName) -> PathBuf {
        self.partition(id).join(segment.log())
    }

    #[must_use]
    pub fn index(&self, id: &PartitionId, segment: SegmentName) -> PathBuf {
        self.partition(id).join(segment.index())
    }

    #[must_use]
    pub fn quarantine(&self) -> PathBuf {
        self.root.join("set-aside")
    }

    #[must_use]
    pub fn dropped(&self) -> PathBuf {
        self.root.join("dropped")
    }

    #[must_use]
    pub fn checkpoints(&self) -> PathBuf {
        self.root.join("checkpoint")
    }

    #[must_use]
    pub fn journals(&self) -> PathBuf {
        self.root.join(JOURNALS_DIRECTORY)
    }

    #[must_use]
    pub fn metadata(&self) -> PathBuf {
        self.root.join("metadata")
    }

    #[must_use]
    pub fn lock(&self) -> PathBuf {
        self.root.join("lock")
    }

    #[must_use]
    pub fn reserve(&self) -> PathBuf {
        crate::storage::reserve::reserve_path(&self.root)
    }
}

/// Treats the listing of a missing directory as empty.
pub fn absent_is_empty<T: Default>(listed: IoResult<T>) -> IoResult<T> {
    match listed {
        Err(IoError::NOT_FOUND) => Ok(T::default()),
        other => other,
    }
}

use crate::io::{IoError, IoResult};
use crate::storage::types::{FilePosition, Offset, PartitionId};
use std::path::{Path, PathBuf};

/// In-memory metadata of one segment file. The file contains record batches back to back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Segment {
    /// The offset of the first record, which is also the file's name.
    pub base: Offset,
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
        Self { base, size: 0, max_timestamp: -1, created_ms: now_ms as i64 }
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
}

#[must_use]
pub fn log_name(base: Offset) -> String {
    format!("{base:020}.log")
}

#[must_use]
pub fn index_name(base: Offset) -> String {
    format!("{base:020}.index")
}

/// Parses the base offset from a segment file name. Returns `None` for any other name.
#[must_use]
pub fn base_of_log_name(name: &str) -> Option<Offset> {
    let digits = name.strip_suffix(".log")?;
    (digits.len() == 20).then(|| digits.parse().ok().map(Offset))?
}

#[must_use]
pub fn base_of_index_name(name: &str) -> Option<Offset> {
    let digits = name.strip_suffix(".index")?;
    (digits.len() == 20).then(|| digits.parse().ok().map(Offset))?
}

/// The paths of the files and folders in a data directory.
#[derive(Clone, Debug)]
pub struct DataPaths {
    pub root: PathBuf,
}

pub const TOMBSTONE_SUFFIX: &str = ".tombstone";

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
    pub fn log(&self, id: &PartitionId, base: Offset) -> PathBuf {
        self.partition(id).join(log_name(base))
    }

    #[must_use]
    pub fn index(&self, id: &PartitionId, base: Offset) -> PathBuf {
        self.partition(id).join(index_name(base))
    }

    #[must_use]
    pub fn quarantine(&self) -> PathBuf {
        self.root.join("set-aside")
    }

    #[must_use]
    pub fn checkpoints(&self) -> PathBuf {
        self.root.join("checkpoint")
    }

    #[must_use]
    pub fn journals(&self) -> PathBuf {
        self.root.join("journal")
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
        self.root.join("reserve")
    }
}

/// Treats the listing of a missing directory as empty.
pub fn absent_is_empty<T: Default>(listed: IoResult<T>) -> IoResult<T> {
    match listed {
        Err(IoError::NOT_FOUND) => Ok(T::default()),
        other => other,
    }
}

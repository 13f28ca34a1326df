//! The log cleaner: one pass of compaction over the closed segments of a partition. It is a function from the store's
//! `CleaningPlan` to new segment files and a `CleaningResult`, and it never touches the store. It runs on a pool thread, or on
//! a simulated disk.
//!
//! ```text
//!   log start          first dirty                     cleaned to          plan's end    log end
//!       │     clean         │           dirty               │                   │           │
//!                           ├─ 1. `survey`: last record ───►│ the key map is full, or the end is reached
//!                           │     of each key               │
//!       ├─ 2. `filter` every batch, `output` what remains ─►│
//! ```
//! Memory is the key map, which `CleanOptions::map_size_max` bounds, two I/O buffers, one segment's index, and one batch in
//! its decompressed and its rewritten form.

mod filter;
mod input;
mod key_map;
mod output;
mod pass;
mod survey;
mod throttle;
mod transactions;

pub use pass::{clean, clean_with};
pub use throttle::CleanerThrottle;
pub use transactions::{Aborted, AbortedRange};

use crate::io::IoError;
use crate::storage::cleaning::CleaningResult;
use std::fmt;
use std::path::PathBuf;

#[derive(Clone, Copy, Debug)]
pub struct CleanOptions {
    /// Bytes for the key map. A pass ends where the map is full, and it always takes at least one key.
    pub map_size_max: usize,
    /// The secret key of the map's hash function. It must be random, so that a producer cannot construct colliding keys.
    pub hash_key: [u8; 16],
    /// Bytes per read and write.
    pub chunk_size: usize,
    /// The disk space that the new files may take. The old ones are freed only after the pass, so it ends early to fit.
    pub output_size_max: u64,
}

/// Called with the size of every read and write, and with 0 between batches. It may sleep. Returning false cancels the pass.
pub type Proceed<'a> = &'a mut dyn FnMut(u64) -> bool;

#[derive(Debug)]
pub struct Cleaned {
    pub result: CleaningResult,
    pub stats: CleanStats,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CleanStats {
    /// Bytes read. Dirty segments are read twice.
    pub read_size: u64,
    pub written_size: u64,
    /// Total size of the segments that the new files replace.
    pub replaced_size: u64,
    pub removed_records: u64,
    /// Distinct keys in the dirty part.
    pub keys_count: u64,
    /// Whether the pass ended early because the key map was full.
    pub is_map_full: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CleanError {
    Io(IoError),
    /// A batch is corrupt or cannot be rewritten. Another pass would fail in the same place.
    Uncleanable {
        path: PathBuf,
        position: u64,
        reason: String,
    },
    NoSpace,
    Cancelled,
}

impl From<IoError> for CleanError {
    fn from(error: IoError) -> Self {
        if error.is_no_space() { Self::NoSpace } else { Self::Io(error) }
    }
}

impl fmt::Display for CleanError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Io(error) => error.fmt(f),
            Self::Uncleanable { path, position, reason } => {
                write!(f, "the batch at position {position} of {}: {reason}", path.display())
            }
            Self::NoSpace => write!(f, "there is not enough free disk space for a compacted copy of one segment"),
            Self::Cancelled => write!(f, "cancelled"),
        }
    }
}

impl std::error::Error for CleanError {}

#[cfg(test)]
mod tests;

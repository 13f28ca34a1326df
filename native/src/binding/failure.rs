//! Errors returned to JavaScript as values. The code comes from a fixed list that ts/native/failure.ts repeats, and the
//! message is for humans.

use crate::consensus::ConsensusError;
use crate::io::IoError;
use crate::storage::{OpenError, StoreError};
use napi_derive::napi;
use std::path::Path;

#[napi(object)]
pub struct BindingFailure {
    pub code: String,
    pub message: String,
}

/// Every code of a `BindingFailure`.
pub const FAILURE_CODES: [&str; 16] = [
    "in-use",
    "no-data",
    "corrupt",
    "newer-format",
    "io",
    "disk-failed",
    "no-io",
    "wrong-setting",
    "unknown-partition",
    "fenced",
    "busy",
    "not-leader",
    "out-of-range",
    "leader-epoch-used",
    "closed",
    "cancelled",
];

impl BindingFailure {
    #[must_use]
    pub fn new(code: &'static str, message: impl Into<String>) -> Self {
        assert!(FAILURE_CODES.contains(&code), "{code} is not a known failure code");
        Self { code: code.to_owned(), message: message.into() }
    }

    #[must_use]
    pub fn io(what: &str, error: IoError) -> Self {
        Self::new("io", format!("{what}: {error}"))
    }

    /// An I/O error while opening something. `culprit` is the file involved, if known.
    #[must_use]
    pub fn opening(what: &str, culprit: Option<&Path>, error: IoError) -> Self {
        let code = if error.is_device_failure() { "disk-failed" } else { "io" };
        let file = culprit.map(|path| format!(" ({})", path.display())).unwrap_or_default();
        Self::new(code, format!("{what}{file}: {error}"))
    }

    #[must_use]
    pub fn no_data(path: &Path) -> Self {
        let why = "no node has initialized it. Check that the path is correct and that its volume is mounted.";
        Self::new("no-data", format!("{} is not a data directory: {why}", path.display()))
    }

    #[must_use]
    pub fn closed() -> Self {
        Self::new("closed", "already closed")
    }
}

impl From<OpenError> for BindingFailure {
    fn from(error: OpenError) -> Self {
        match error {
            OpenError::InUse => Self::new("in-use", "the data directory is in use by another process"),
            OpenError::Io { what, error: IoError::CANCELLED } => Self::new("cancelled", format!("{what}: cancelled")),
            OpenError::Io { what, error } => Self::io(&what, error),
            OpenError::Corrupt(what) => Self::new("corrupt", what),
            OpenError::NewerFormat(what) => Self::new("newer-format", what),
            OpenError::Rejected(why) => Self::new("wrong-setting", format!("the data directory: {why}")),
        }
    }
}

impl From<StoreError> for BindingFailure {
    fn from(error: StoreError) -> Self {
        match error {
            StoreError::Io(error) => Self::io("the store", error),
            StoreError::UnknownPartition => Self::new("unknown-partition", "the partition does not exist"),
            StoreError::Damaged => Self::new("corrupt", "the partition is damaged"),
            StoreError::Offline => Self::new("fenced", "the log directory is offline because a write or sync failed"),
            StoreError::Busy => Self::new("busy", "another operation on this partition is in progress"),
            StoreError::LeaderEpochUsed { used, given } => Self::new(
                "leader-epoch-used",
                format!("leader epoch {given} must be greater than {used}, which may already have written to this partition"),
            ),
            StoreError::OutOfRange { start, end } => {
                Self::new("out-of-range", format!("offset out of range: the log spans offsets {start} to {end}"))
            }
        }
    }
}

impl From<ConsensusError> for BindingFailure {
    fn from(error: ConsensusError) -> Self {
        match error {
            ConsensusError::Io(error) => Self::io("the metadata journal", error),
            ConsensusError::Corrupt(what) => Self::new("corrupt", what),
            ConsensusError::NewerFormat(format) => {
                Self::new("newer-format", format!("the metadata journal uses newer format version {format}"))
            }
            ConsensusError::Rejected(why) => Self::new("wrong-setting", format!("the data directory: {why}")),
            ConsensusError::NotLeader => Self::new("not-leader", "this node is not the leader of the metadata quorum"),
            ConsensusError::Busy => Self::new("busy", "too many metadata proposals are waiting to be committed"),
            ConsensusError::Malformed => Self::new("wrong-setting", "the message is not a valid Raft message"),
        }
    }
}

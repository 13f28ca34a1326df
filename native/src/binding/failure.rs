//! Errors returned to JavaScript as values.

use crate::consensus::ConsensusError;
use crate::io::IoError;
use crate::ring::RingError;
use crate::storage::format::describe_metadata_format;
use crate::storage::{OpenError, StoreError};
use napi_derive::napi;
use std::path::Path;

/// An error that native code returns instead of throwing. The code is for programs, the message for humans.
#[napi(object, js_name = "Failure")]
#[derive(Clone)]
pub struct BindingFailure {
    pub code: FailureCode,
    pub message: String,
}

#[napi(string_enum = "kebab-case")]
#[derive(Clone, Copy)]
pub enum FailureCode {
    InUse,
    NoData,
    Corrupt,
    UnsupportedFormat,
    Io,
    DiskFailed,
    DiskFull,
    NoIo,
    WrongSetting,
    UnknownPartition,
    Offline,
    Busy,
    NotLeader,
    LogWentBack,
    LogForked,
    OutOfRange,
    LeaderEpochUsed,
    Closed,
    Cancelled,
}

impl BindingFailure {
    #[must_use]
    pub fn new(code: FailureCode, message: impl Into<String>) -> Self {
        Self { code, message: message.into() }
    }

    #[must_use]
    pub fn wrong_setting(message: impl Into<String>) -> Self {
        Self::new(FailureCode::WrongSetting, message)
    }

    #[must_use]
    pub fn io(what: &str, error: IoError) -> Self {
        Self::new(FailureCode::Io, format!("{what}: {error}"))
    }

    /// An I/O error while opening something. `culprit` is the file involved, if known.
    #[must_use]
    pub fn opening(what: &str, culprit: Option<&Path>, error: IoError) -> Self {
        let code = if error.is_device_failure() { FailureCode::DiskFailed } else { FailureCode::Io };
        let file = culprit.map(|path| format!(" ({})", path.display())).unwrap_or_default();
        Self::new(code, format!("{what}{file}: {error}"))
    }

    #[must_use]
    pub fn no_data(path: &Path) -> Self {
        let why = "no node has initialized it. Check that the path is correct and that its volume is mounted.";
        Self::new(FailureCode::NoData, format!("{} is not a data directory: {why}", path.display()))
    }

    #[must_use]
    pub fn closed() -> Self {
        Self::new(FailureCode::Closed, "already closed")
    }
}

impl From<RingError> for BindingFailure {
    fn from(error: RingError) -> Self {
        Self::wrong_setting(error.to_string())
    }
}

impl From<OpenError> for BindingFailure {
    fn from(error: OpenError) -> Self {
        match error {
            OpenError::InUse => Self::new(FailureCode::InUse, "the data directory is in use by another process"),
            OpenError::Io { what, error: IoError::CANCELLED } => Self::new(FailureCode::Cancelled, format!("{what}: cancelled")),
            OpenError::Io { what, error } => Self::io(&what, error),
            OpenError::Corrupt(what) => Self::new(FailureCode::Corrupt, what),
            OpenError::UnsupportedFormat(what) => Self::new(FailureCode::UnsupportedFormat, what),
            OpenError::Rejected(why) => Self::new(FailureCode::WrongSetting, format!("the data directory: {why}")),
        }
    }
}

impl From<StoreError> for BindingFailure {
    fn from(error: StoreError) -> Self {
        match error {
            StoreError::Io(error) => Self::io("the store", error),
            StoreError::UnknownPartition => Self::new(FailureCode::UnknownPartition, "the partition does not exist"),
            StoreError::Damaged => Self::new(FailureCode::Corrupt, "the partition is damaged"),
            StoreError::Offline => Self::new(FailureCode::Offline, "the log directory is offline because a write or sync failed"),
            StoreError::NotLeader => Self::new(FailureCode::NotLeader, "this node is not the leader for the partition"),
            StoreError::NotFollower => Self::new(FailureCode::WrongSetting, "only a follower's log can be truncated"),
            StoreError::BelowHighWatermark { high_watermark, to } => Self::new(
                FailureCode::OutOfRange,
                format!("cannot truncate to offset {to}: the records below {high_watermark} are committed"),
            ),
            StoreError::Busy => Self::new(FailureCode::Busy, "another operation on this partition is in progress"),
            StoreError::LeaderEpochUsed { used, given } => Self::new(
                FailureCode::LeaderEpochUsed,
                format!("leader epoch {given} must be greater than {used}, which may already have written to this partition"),
            ),
            StoreError::OutOfRange { start, end } => {
                Self::new(FailureCode::OutOfRange, format!("offset out of range: the log spans offsets {start} to {end}"))
            }
        }
    }
}

impl From<ConsensusError> for BindingFailure {
    fn from(error: ConsensusError) -> Self {
        match error {
            ConsensusError::Io(error) if error.is_no_space() => {
                Self::new(FailureCode::DiskFull, format!("the metadata journal: {error}; free up disk space"))
            }
            ConsensusError::Io(error) => Self::io("the metadata journal", error),
            ConsensusError::Corrupt(what) => Self::new(FailureCode::Corrupt, what),
            ConsensusError::UnsupportedFormat(format) => {
                Self::new(FailureCode::UnsupportedFormat, describe_metadata_format(format))
            }
            ConsensusError::Rejected(why) => Self::new(FailureCode::WrongSetting, format!("the data directory: {why}")),
            ConsensusError::NotLeader => Self::new(FailureCode::NotLeader, "this node is not the leader of the metadata quorum"),
            ConsensusError::Busy => Self::new(FailureCode::Busy, "too many metadata proposals are waiting to be committed"),
            ConsensusError::Malformed => Self::new(FailureCode::WrongSetting, "the message is not a valid Raft message"),
            ConsensusError::LogForked { index } => Self::new(
                FailureCode::LogForked,
                format!("the cluster has lost metadata that this node holds, from entry {index} on"),
            ),
            ConsensusError::LogWentBack => Self::new(FailureCode::LogWentBack, "the metadata log lacks entries that it once had"),
        }
    }
}

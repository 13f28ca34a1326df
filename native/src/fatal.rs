//! The table of process exit codes (docs/generated/exit-codes.md). Every reason for exiting maps to exactly one code.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExitCode {
    Done = 0,
    Failed = 1,
    WrongUsage = 2,
    /// `log verify` found a torn tail that recovery would truncate.
    TornTail = 3,
    /// `log verify` found corruption.
    VerifyCorrupt = 4,
    /// `get` found no value for the key.
    NotFound = 5,
    /// `load` measured a rate or a latency that missed a threshold.
    ThresholdMissed = 6,
    /// `load` found lost, duplicated or reordered records.
    RecordCheckFailed = 7,
    /// The verdicts of `cluster status`.
    Degraded = 8,
    Unhealthy = 9,
    DirectoryInUse = 10,
    Corruption = 11,
    DiskOffline = 12,
    InvariantBroken = 13,
    Interrupted = 130,
}

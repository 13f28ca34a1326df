//! The storage engine of one shard. It makes batches durable without a sync for each partition.
//!
//! If 200 partitions each receive a batch, syncing their segments takes 200 syncs. So the store writes all 200 batches to one
//! write-ahead journal, and syncs that once. Later it writes them to their segments. A checkpoint then syncs the segments, and
//! the journal's space can be reused. After a crash, recovery replays the journal from the last checkpoint.
//! docs/internals/storage.md has an example of each step.
//!
//! ```text
//!   ring slot ─► validate, deduplicate, stamp ─► journal (durable) ─► high watermark ─► ack
//!                       └─► write-back to the segment (lazy) ─► checkpoint: sync, write record, free journal space
//! ```
//! `Store` is the public API and the tick. The work is done by parts that each own their state and borrow the others through a
//! `Context`. A part reports a disk failure or a finished write by its return value, and the tick passes it on.
//!
//! | Part | Job |
//! |---|---|
//! | `append` | validates batches, assigns offsets, preallocates segments |
//! | `journal` | makes entries durable with group commit |
//! | `replica`, `roles` | role, high watermark, in-sync replicas, and when to acknowledge |
//! | `writeback` | writes batches to their segments |
//! | `backlog` | tells when the drive is the limit, so that more batches skip the journal |
//! | `read` | fetches, timestamp searches, zero-copy leases and read-ahead |
//! | `segments` | caches open segment files and indexes |
//! | `checkpointer` | syncs segments and frees the journal |
//! | `cleaning` | plans compaction passes and swaps their results in |
//! | `repair` | verifies segments and overwrites damaged batches |
//! | `dropped` | keeps records that a replica drops although they may have been acknowledged |
//! | `recovery` | replays the journals at startup |
//! | `partition_ops`, `handover` | create, truncate, delete and move partitions |
//!
//! The store runs on the shard thread and uses no locks. Each `tick` does a bounded amount of work.
//! `close` drains all work. Dropping the store earlier is equivalent to a crash, and is safe.

mod aborted_upkeep;
mod append;
mod backlog;
mod checkpointer;
pub mod cleaning;
mod commit_marker;
mod config;
mod dropped;
mod environment;
mod event;
pub mod format;
mod handle_set;
mod handover;
pub mod inspect;
pub mod journal;
pub mod log;
mod partition_files;
mod partition_ops;
mod partitions;
mod read;
mod recovery;
pub mod repair;
pub mod replica;
mod reserve;
mod rings;
mod roles;
mod segments;
mod store;
pub mod topics;
pub mod types;
mod writeback;

pub use append::{FLAG_ACKS_LEADER, FLAG_IMPORT, FLAG_VALID_RECORDS};
pub use backlog::BacklogConfig;
pub use config::StoreConfig;
pub use event::{AppendError, Event, OfflineCause, ReadBytes, ReadError, StoreError, TimestampMatch};
pub use handover::{Handover, HandoverStep};
pub use log::partition::HotBatch;
pub use partition_ops::{NO_REQUEST_ID, PartitionOp};
pub use read::follower::{FollowerRead, StoredBatch};
pub use read::hot::{Tail, hot_slices};
pub use read::served_offsets::ServedOffsets;
pub use read::zero_copy::FileRegion;
pub use read::{ReadOutcome, TryRead};
pub use recovery::{Catalog, OpenError, OpenOptions, Recovered, RecoveredShard, RecoveryReport, recover, shard_of};
pub use store::Store;

use crate::io::{FileId, IoResult, Token};
use crate::storage::log::open_files::FileKey;
use crate::storage::log::partition::{Ack, BatchMemory, LogPosition};
use crate::storage::types::{FilePosition, Offset, PartitionId, RequestId};

const KIND_SHIFT: u32 = 56;
const JOURNAL: Token = 1 << KIND_SHIFT;
const SEGMENT_WRITE: Token = 2 << KIND_SHIFT;
const TASK: Token = 3 << KIND_SHIFT;
const DIRECT_APPEND: Token = 5 << KIND_SHIFT;
/// Token kind for operations whose result is ignored, such as closing a descriptor or giving the kernel a hint.
const IGNORED: Token = 4 << KIND_SHIFT;

/// The current time. The store never reads a clock itself; the caller passes in simulated or real time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Now {
    /// Used for ages and delays.
    pub monotonic_ms: u64,
    /// The cluster's time, used for LogAppendTime. Anything that expires reads it through `Environment::expiry_ms`.
    pub wall_ms: i64,
}

/// The tag that the journal returns when an entry is durable.
enum JournalTag {
    Batch {
        partition: u32,
        ack: Ack,
        after: LogPosition,
        memory: BatchMemory,
    },
    PartitionOp {
        partition: u32,
        after: LogPosition,
    },
    Adopted {
        partition: u32,
        request_id: RequestId,
        after: LogPosition,
    },
    /// A direct append. Its tag comes after those of the batches that it wrote to the segment.
    DirectAppend(writeback::SegmentWrite),
}

/// An operation to resume once its segment file is open.
enum Waiter {
    Write(u32),
    Read(read::file_read::FileRead),
    Search(read::search::Search),
}

/// The result of a background task.
enum TaskResult {
    FileOpened {
        key: FileKey,
        result: IoResult<FileId>,
    },
    SpacePrepared {
        partition: u32,
        base: Offset,
        opened: Option<FileId>,
        result: IoResult<FilePosition>,
    },
    PartitionSynced(checkpointer::PartitionSynced),
    RecordWritten(checkpointer::RecordWritten),
    PartitionOp {
        partition: u32,
        outcome: partition_ops::OpTaskResult,
    },
    Created {
        request_id: RequestId,
        partitions: Vec<u32>,
        result: IoResult<()>,
    },
    Validated(append::ValidatedBatch),
    Read(read::ReadTaskResult),
    Repair(repair::FinishedStep),
    AbortedSearched(read::aborted::AbortedSearched),
    IndexWritten {
        partition: u32,
        result: IoResult<()>,
    },
    /// The directories of these new segments were synced.
    DirectoriesSynced {
        keys: Vec<FileKey>,
        result: IoResult<u64>,
    },
    /// Segment files were synced and closed.
    FilesClosed {
        result: IoResult<()>,
    },
    /// Segment files were deleted.
    Removed {
        partition: u32,
        result: IoResult<()>,
    },
    TombstoneRemoved {
        id: PartitionId,
        result: IoResult<()>,
    },
}

/// Counters for benchmarks and metrics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StoreCounters {
    pub ticks: u64,
    pub appended_batches: u64,
    pub appended_bytes: u64,
    pub segment_writes: u64,
    pub segment_bytes: u64,
    /// The part of `segment_bytes` that was written with direct I/O.
    pub direct_write_bytes: u64,
    pub checkpoints: u64,
    pub checkpoint_bytes: u64,
    pub file_syncs: u64,
    pub read_ahead_bytes: u64,
    /// Committed changes that made the ISR of a partition led here smaller, and larger.
    pub isr_shrinks: u64,
    pub isr_stall_shrinks: u64,
    pub isr_expands: u64,
}

impl StoreCounters {
    fn count_segment_write(&mut self, size: u64, is_direct: bool) {
        self.segment_writes += 1;
        self.segment_bytes += size;
        self.direct_write_bytes += if is_direct { size } else { 0 };
    }
}

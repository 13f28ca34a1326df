//! The events and errors of a `Store`, the storage engine of one shard.
//!
//! The store never blocks. Its owner, the shard's thread, submits a request with a `RequestId`, and takes the result later as an
//! `Event` with the same id. `partition` is always a *handle*, the number that identifies a partition within its shard.

use super::FileRegion;
use crate::io::{AlignedBuffer, IoError};
use crate::protocol::records::batch::BatchError;
use crate::protocol::records::decode::RecordError;
use crate::storage::log::partition::Ack;
use crate::storage::log::transactions::aborted::AbortedList;
use crate::storage::types::{FilePosition, Generation, Offset, RequestId};
use std::sync::Arc;

/// Events that the store reports to its owner, in the order they occurred.
#[derive(Debug)]
pub enum Event {
    /// The batch has met the guarantee that the ack states.
    Appended {
        partition: u32,
        ack: Ack,
    },
    /// The high watermark of a partition that is led here has moved. Several moves may share one event. Only this event means
    /// that readers have something new.
    HighWatermark {
        partition: u32,
    },
    /// `Store::take_isr_proposals` has something new.
    IsrProposed,
    /// `Store::take_repair_notices` has something new.
    RepairNoticed,
    /// This leader has given a marker its offset. The marker counts once the high watermark has passed it.
    MarkerAppended {
        partition: u32,
        offset: Offset,
        producer_id: i64,
        producer_epoch: i16,
        is_commit: bool,
    },
    /// The result of `Store::find_aborted`, if it had to read a file.
    AbortedFound {
        partition: u32,
        request_id: RequestId,
        result: Result<AbortedList, ReadError>,
    },
    /// The append was rejected. Nothing was written, unless the error's description says otherwise.
    Rejected {
        partition: u32,
        request_id: RequestId,
        error: AppendError,
    },
    /// A partition operation has completed and is durable.
    Done {
        partition: u32,
        request_id: RequestId,
    },
    OpFailed {
        partition: u32,
        request_id: RequestId,
        error: StoreError,
    },
    Read {
        partition: u32,
        request_id: RequestId,
        result: Result<ReadBytes, ReadError>,
    },
    /// The result of a read that the caller sends with `sendfile`, if it had to wait until the bytes were verified and in the
    /// page cache. It comes with a *lease*, which keeps the file from being truncated or deleted.
    FileRegion {
        partition: u32,
        request_id: RequestId,
        slice: FileRegion,
    },
    /// An operation is waiting for the file of this lease. The holder must release it.
    Recalled {
        partition: u32,
        lease: u64,
    },
    TimestampFound {
        partition: u32,
        request_id: RequestId,
        result: Result<Option<TimestampMatch>, ReadError>,
    },
    /// The log directory is offline. No further append will be acknowledged.
    Offline {
        error: IoError,
        cause: OfflineCause,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OfflineCause {
    Journal,
    Segment,
    Checkpoint,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AppendError {
    Batch(BatchError),
    /// The header and CRC are valid, but the records are not.
    Records(RecordError),
    OutOfOrderSequence {
        expected: i32,
        got: i32,
        /// The epoch of the leader that checked the sequence. If the producer knows a later one, the error came from a deposed
        /// leader that lacks its successor's batches.
        leader_epoch: i32,
    },
    /// The sequence has a gap, but only because an earlier batch of this producer was rejected for a temporary reason. The
    /// producer can resend both unchanged.
    PrematureSequence {
        expected: i32,
        got: i32,
        leader_epoch: i32,
    },
    StaleProducerEpoch {
        current: i16,
        got: i16,
    },
    /// The batch is transactional, but its producer has neither an open nor a verified transaction in this epoch.
    NoTransaction,
    /// The batch is not transactional, but its producer has a transaction open since this offset.
    TransactionOpen {
        first: Offset,
    },
    TooManyTransactions,
    /// A marker of transaction version 2 has the epoch of the open transaction, so it belongs to the one before.
    LateMarker {
        producer_epoch: i16,
    },
    StaleCoordinatorEpoch {
        current: i32,
        got: i32,
    },
    /// A copied batch has a base offset below the log end.
    OffsetBelowEnd {
        end: Offset,
        got: Offset,
    },
    /// A follower append has a lower leader epoch than the latest one in the log.
    LeaderEpochRegression {
        latest: i32,
        got: i32,
    },
    NotLeader,
    /// The partition does not follow a leader in the epoch that the batch was sent in.
    NotFollower,
    /// The partition is read-only: it takes only batches imported from another log. A local coordinator's marker is accepted only
    /// for a producer that wrote here before that.
    ReadOnly,
    /// The log does not end where the leader or the importer expected.
    UnexpectedEnd {
        end: Offset,
        expected: Offset,
    },
    /// The batch was to be appended only if its key had not changed, and that could not be confirmed. The writer must read the
    /// key again.
    KeyMayHaveChanged,
    /// There are fewer in-sync replicas than the topic requires.
    NotEnoughReplicas,
    /// The batch was appended, and then the in-sync replicas became too few. It may still be committed.
    NotEnoughReplicasAfterAppend,
    /// The batch was appended, and then the leader or its epoch changed. It may still be committed.
    LeaderChanged,
    /// The batch was appended, but the followers did not confirm it in time. It may still be committed.
    ReplicationTimedOut,
    NoSpace,
    /// The segment could not be opened because too many files are open. This may be temporary.
    OutOfFiles,
    /// Too many batches of the partition wait behind one that expands a lot. This is temporary.
    DecompressionBacklog,
    Offline,
    /// The batch already had an offset when the log directory went offline. Only recovery can tell whether it was stored.
    Unconfirmed,
    UnknownPartition,
    Damaged,
    OffsetOverflow,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StoreError {
    Io(IoError),
    UnknownPartition,
    Damaged,
    Offline,
    NotLeader,
    NotFollower,
    /// The truncation would drop committed records, although no unclean election can have lost them.
    BelowHighWatermark {
        high_watermark: Offset,
        to: Offset,
    },
    /// Another operation is in progress on this partition.
    Busy,
    OutOfRange {
        start: Offset,
        end: Offset,
    },
    /// Data was, or could have been, written in this epoch or a later one.
    LeaderEpochUsed {
        used: i32,
        given: i32,
    },
}

impl From<IoError> for StoreError {
    fn from(error: IoError) -> Self {
        Self::Io(error)
    }
}

/// Whole batches read from segment files, exactly as stored.
#[derive(Debug)]
pub struct ReadBytes {
    pub buffer: Arc<AlignedBuffer>,
    pub size: usize,
    /// The offset after the last batch.
    pub next: Offset,
    /// If nonzero, the first batch has this size, exceeds the requested size and was not read. Retry with a larger limit.
    pub required_size: usize,
    /// The position of the batches in their segment, if they were read from it.
    pub at: FilePosition,
    /// The log's generation, which rises with each compaction pass. Reading these offsets again in that generation returns the
    /// same bytes.
    pub generation: Generation,
}

impl ReadBytes {
    pub(super) fn none(next: Offset, required_size: usize) -> Self {
        Self {
            buffer: Arc::new(AlignedBuffer::new(1)),
            size: 0,
            next,
            required_size,
            at: FilePosition::START,
            generation: Generation::APPENDED,
        }
    }

    #[must_use]
    pub fn bytes(&self) -> &[u8] {
        &self.buffer.bytes()[..self.size]
    }
}

/// The batch found by a timestamp search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimestampMatch {
    pub offset: Offset,
    pub timestamp: i64,
    pub leader_epoch: i32,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReadError {
    Io(IoError),
    UnknownPartition,
    /// The partition is quarantined, or a batch is damaged and the partition has other replicas from which to repair it.
    Damaged,
    NotLeader,
    /// The result depends on the high watermark, which this new leader does not know yet.
    OffsetNotAvailable,
    /// The offset is below the log start or above the log end.
    OutOfRange {
        log_start: Offset,
        end: Offset,
    },
    /// A stored batch failed validation. It is neither served nor skipped.
    Corrupt {
        offset: Offset,
        segment: Offset,
        position: FilePosition,
    },
}

impl From<IoError> for ReadError {
    fn from(error: IoError) -> Self {
        Self::Io(error)
    }
}

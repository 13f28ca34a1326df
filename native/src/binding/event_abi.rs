//! The event ABI between a store and JavaScript. Events are encoded as numbers in a `Float64Array` that JavaScript provides,
//! so a wake-up costs one N-API call and allocates no objects. A word is one element of that array.
//!
//! ```text
//!   word 0   number of events
//!   word 1   1 if more work is ready immediately
//!   word 2   monotonic time in ms at which to call again even if no I/O completes; -1 for never
//!   word 3   1 if more events are pending than fitted
//!   word 4   the first event; each takes EVENT_WORDS words
//!
//!   event: kind, partition, request id, then by kind:
//!     1 appended       base offset, next offset, CRC32C, timestamp, flags (1 buffered, 2 duplicate), leader epoch
//!     2 rejected       index into REJECTION_CODES, three details
//!     3 done
//!     4 op failed      index into STORE_CODES, three details
//!     5 read           code 0: size, next offset, required buffer size; other codes: three details
//!     6 found          code 0: offset (-1 if no record is that recent), timestamp, leader epoch; other codes: as for a read
//!     7 offline        failed file (0 journal, 1 segment, 2 checkpoint), errno
//!     8 recalled       the request id field holds a lease that must be released
//!     9 file region    lease, file, position, size, base offset, next offset, leader epoch (completes a pending zero-copy read)
//!    10 advanced       the high watermark of a watched partition has moved
//!    11 ISR proposed   there are proposals to take
//!    12 marker         offset, producer id, producer epoch, 1 for a commit
//!    13 aborted found  code 0: `take_aborted` has the result; other codes: as for a read
//!    14 repair noticed there are repair notices to take
//! ```
//! ts/native/log-events.ts is the decoder.
//!
//! A *store* is the storage engine of one *shard*, which is one thread's share of the node's partitions. A *lease* keeps a file
//! open for a reader, and a *file region* is a range of a segment that is sent with sendfile. The three *details* of a failure
//! are the numbers for its message: `too-large`, for example, has the batch's size, the limit and 0.

use super::guarded;
use crate::protocol::records::batch::BatchError;
use crate::protocol::records::compression::CompressionError;
use crate::protocol::records::decode::RecordError;
use crate::storage::log::transactions::OPEN_TRANSACTIONS_MAX;
use crate::storage::types::Durability;
use crate::storage::{AppendError, Event, FileRegion, OfflineCause, ReadBytes, ReadError, StoreError};
use napi_derive::napi;

pub const HEADER_WORDS: usize = 4;
pub const EVENT_WORDS: usize = 10;

/// Reasons for rejecting an append. Events carry an index into this list.
pub const REJECTION_CODES: [&str; 54] = [
    "too-short",
    "unsupported-magic",
    "invalid-length",
    "trailing-bytes",
    "too-large",
    "corrupt-batch",
    "unknown-compression",
    "records-count",
    "records-count-implausible",
    "last-offset-delta",
    "offset-overflow",
    "base-offset",
    "control-batch-from-client",
    "delete-horizon-from-client",
    "log-append-time-from-client",
    "no-transaction",
    "timestamp-out-of-bounds",
    "producer-fields",
    "transactional-without-producer",
    "out-of-order-sequence",
    "stale-producer-epoch",
    "offset-below-end",
    "leader-epoch-went-back",
    "no-space",
    "offline",
    "unknown-partition",
    "damaged",
    "log-full",
    "unconfirmed",
    "out-of-files",
    "records-missing",
    "records-remaining",
    "records-undecodable",
    "records-too-large",
    "record-truncated",
    "record-negative-size",
    "record-trailing-bytes",
    "record-offset-delta",
    "record-timestamp",
    "transaction-open",
    "too-many-transactions",
    "late-marker",
    "stale-coordinator-epoch",
    "not-leader",
    "not-follower",
    "unexpected-end",
    "key-may-have-changed",
    "not-enough-replicas",
    "not-enough-replicas-after-append",
    "leader-changed",
    "replication-timed-out",
    "read-only",
    "premature-sequence",
    "decompression-backlog",
];

/// Reasons why a partition operation or a read failed. Index 0 means success.
pub const STORE_CODES: [&str; 13] = [
    "none",
    "io",
    "unknown-partition",
    "damaged",
    "offline",
    "busy",
    "out-of-range",
    "corrupt",
    "leader-epoch-used",
    "not-leader",
    "not-follower",
    "below-high-watermark",
    "offset-not-available",
];

/// Returns both code lists as JSON, so that tests can compare them with those in ts/native.
#[napi]
pub fn describe_log_codes() -> String {
    guarded(|| format!("{{\"rejections\":{REJECTION_CODES:?},\"store\":{STORE_CODES:?}}}"))
}

/// Converts to a JavaScript number. Doubles are exact up to 2^53 - 1, which no offset, size or counter reaches.
pub(super) fn exact(value: u64) -> f64 {
    assert!(value < 1 << 53, "{value} cannot be represented exactly as a double");
    value as f64
}

pub(super) type Details = (&'static str, [f64; 3]);

/// Encodes one event. The bytes of a completed read are passed to `keep`.
pub(super) fn encode(event: Event, words: &mut [f64], keep: &mut impl FnMut(u32, u64, ReadBytes)) {
    words[..EVENT_WORDS].fill(0.0);
    match event {
        Event::Appended { partition, ack } => {
            let flags = u8::from(ack.durability == Durability::Buffered) | u8::from(ack.is_duplicate) << 1;
            let (flags, leader_epoch) = (f64::from(flags), f64::from(ack.leader_epoch));
            let rest = [exact(ack.base.0), exact(ack.next.0), f64::from(ack.crc), ack.timestamp as f64, flags, leader_epoch];
            put(words, 1, partition, ack.request_id.0, &rest);
        }
        Event::Rejected { partition, request_id, error } => put(words, 2, partition, request_id.0, &rejection_words(&error)),
        Event::Done { partition, request_id } => put(words, 3, partition, request_id.0, &[]),
        Event::OpFailed { partition, request_id, error } => {
            put(words, 4, partition, request_id.0, &failure_words(&STORE_CODES, store_failure(&error)));
        }
        Event::Read { partition, request_id, result: Ok(read) } => {
            let rest = [0.0, exact(read.size as u64), exact(read.next.0), exact(read.required_size as u64)];
            put(words, 5, partition, request_id.0, &rest);
            if read.required_size == 0 {
                keep(partition, request_id.0, read);
            }
        }
        Event::Read { partition, request_id, result: Err(error) } => {
            put(words, 5, partition, request_id.0, &failure_words(&STORE_CODES, read_failure(&error)));
        }
        Event::TimestampFound { partition, request_id, result: Ok(found) } => {
            let rest = match found {
                Some(found) => [0.0, exact(found.offset.0), found.timestamp as f64, f64::from(found.leader_epoch)],
                None => [0.0, -1.0, -1.0, -1.0],
            };
            put(words, 6, partition, request_id.0, &rest);
        }
        Event::TimestampFound { partition, request_id, result: Err(error) } => {
            put(words, 6, partition, request_id.0, &failure_words(&STORE_CODES, read_failure(&error)));
        }
        Event::FileRegion { partition, request_id, slice } => put(words, 9, partition, request_id.0, &encode_file_region(&slice)),
        Event::HighWatermark { partition } => put(words, 10, partition, 0, &[]),
        Event::RepairNoticed => put(words, 14, 0, 0, &[]),
        Event::IsrProposed => put(words, 11, 0, 0, &[]),
        Event::MarkerAppended { partition, offset, producer_id, producer_epoch, is_commit } => {
            put(words, 12, partition, 0, &[exact(offset.0), producer_id as f64, f64::from(producer_epoch), f64::from(is_commit)]);
        }
        Event::AbortedFound { partition, request_id, result: Ok(_) } => put(words, 13, partition, request_id.0, &[]),
        Event::AbortedFound { partition, request_id, result: Err(error) } => {
            put(words, 13, partition, request_id.0, &failure_words(&STORE_CODES, read_failure(&error)));
        }
        Event::Recalled { partition, lease } => put(words, 8, partition, lease, &[]),
        Event::Offline { error, cause } => {
            let by = match cause {
                OfflineCause::Journal => 0.0,
                OfflineCause::Segment => 1.0,
                OfflineCause::Checkpoint => 2.0,
            };
            put(words, 7, 0, 0, &[by, f64::from(error.0)]);
        }
    }
}

pub const FILE_REGION_WORDS: usize = 7;

pub(super) fn encode_file_region(slice: &FileRegion) -> [f64; FILE_REGION_WORDS] {
    let FileRegion { lease, span, base, next, leader_epoch } = slice;
    let [lease, file, position, size, base, next] =
        [*lease, span.file, span.position, span.size as u64, base.0, next.0].map(exact);
    [lease, file, position, size, base, next, f64::from(*leader_epoch)]
}

fn put(words: &mut [f64], kind: u8, partition: u32, request_id: u64, rest: &[f64]) {
    words[0] = f64::from(kind);
    words[1] = f64::from(partition);
    words[2] = exact(request_id);
    words[3..3 + rest.len()].copy_from_slice(rest);
}

/// The index of the code in `REJECTION_CODES`, followed by three details.
pub(super) fn rejection_words(error: &AppendError) -> [f64; 4] {
    failure_words(&REJECTION_CODES, rejection(error))
}

fn failure_words(codes: &[&str], (code, [first, second, third]): Details) -> [f64; 4] {
    [index_of(codes, code) as f64, first, second, third]
}

pub(super) fn index_of(codes: &[&str], code: &str) -> usize {
    codes.iter().position(|known| *known == code).expect("the code is in the list")
}

fn rejection(error: &AppendError) -> Details {
    match *error {
        AppendError::Batch(ref error) => batch_rejection(error),
        AppendError::Records(ref error) => records_rejection(error),
        AppendError::OutOfOrderSequence { expected, got, leader_epoch } => {
            ("out-of-order-sequence", [expected, got, leader_epoch].map(f64::from))
        }
        AppendError::PrematureSequence { expected, got, leader_epoch } => {
            ("premature-sequence", [expected, got, leader_epoch].map(f64::from))
        }
        AppendError::StaleProducerEpoch { current, got } => ("stale-producer-epoch", pair(f64::from(current), f64::from(got))),
        AppendError::NoTransaction => ("no-transaction", [0.0; 3]),
        AppendError::TransactionOpen { first } => ("transaction-open", pair(first.0 as f64, 0.0)),
        AppendError::TooManyTransactions => ("too-many-transactions", pair(OPEN_TRANSACTIONS_MAX as f64, 0.0)),
        AppendError::LateMarker { producer_epoch } => ("late-marker", pair(f64::from(producer_epoch), 0.0)),
        AppendError::StaleCoordinatorEpoch { current, got } => {
            ("stale-coordinator-epoch", pair(f64::from(current), f64::from(got)))
        }
        AppendError::OffsetBelowEnd { end, got } => ("offset-below-end", pair(end.0 as f64, got.0 as f64)),
        AppendError::LeaderEpochRegression { latest, got } => ("leader-epoch-went-back", pair(f64::from(latest), f64::from(got))),
        AppendError::NotLeader => ("not-leader", [0.0; 3]),
        AppendError::NotFollower => ("not-follower", [0.0; 3]),
        AppendError::ReadOnly => ("read-only", [0.0; 3]),
        AppendError::UnexpectedEnd { end, expected } => ("unexpected-end", pair(end.0 as f64, expected.0 as f64)),
        AppendError::KeyMayHaveChanged => ("key-may-have-changed", [0.0; 3]),
        AppendError::NotEnoughReplicas => ("not-enough-replicas", [0.0; 3]),
        AppendError::NotEnoughReplicasAfterAppend => ("not-enough-replicas-after-append", [0.0; 3]),
        AppendError::LeaderChanged => ("leader-changed", [0.0; 3]),
        AppendError::ReplicationTimedOut => ("replication-timed-out", [0.0; 3]),
        AppendError::NoSpace => ("no-space", [0.0; 3]),
        AppendError::OutOfFiles => ("out-of-files", [0.0; 3]),
        AppendError::DecompressionBacklog => ("decompression-backlog", [0.0; 3]),
        AppendError::Offline => ("offline", [0.0; 3]),
        AppendError::Unconfirmed => ("unconfirmed", [0.0; 3]),
        AppendError::UnknownPartition => ("unknown-partition", [0.0; 3]),
        AppendError::Damaged => ("damaged", [0.0; 3]),
        AppendError::OffsetOverflow => ("log-full", [0.0; 3]),
    }
}

/// Values from a client can be any 64-bit number. They appear only in error messages, so the nearest double is good enough.
fn batch_rejection(error: &BatchError) -> Details {
    let number = |value: i32| f64::from(value);
    match *error {
        BatchError::TooShort { size, needed } => ("too-short", pair(size as f64, needed as f64)),
        BatchError::UnsupportedMagic(magic) => ("unsupported-magic", pair(f64::from(magic), 0.0)),
        BatchError::InvalidLength(length) => ("invalid-length", pair(number(length), 0.0)),
        BatchError::TrailingBytes { size, batch_size } => ("trailing-bytes", pair(size as f64, batch_size as f64)),
        BatchError::TooLarge { size, max } => ("too-large", pair(f64::from(size), f64::from(max))),
        BatchError::CorruptBatch { stored, computed } => ("corrupt-batch", pair(f64::from(stored), f64::from(computed))),
        BatchError::UnknownCompression(id) => ("unknown-compression", pair(f64::from(id), 0.0)),
        BatchError::RecordsCount { count, last_offset_delta } => {
            ("records-count", pair(number(count), number(last_offset_delta)))
        }
        BatchError::RecordsCountImplausible { count, records_size } => {
            ("records-count-implausible", pair(number(count), records_size as f64))
        }
        BatchError::LastOffsetDelta(delta) => ("last-offset-delta", pair(number(delta), 0.0)),
        BatchError::OffsetOverflow { base_offset, last_offset_delta } => {
            ("offset-overflow", pair(base_offset as f64, number(last_offset_delta)))
        }
        BatchError::BaseOffset(offset) => ("base-offset", pair(offset as f64, 0.0)),
        BatchError::ControlBatchFromClient => ("control-batch-from-client", [0.0; 3]),
        BatchError::DeleteHorizonFromClient => ("delete-horizon-from-client", [0.0; 3]),
        BatchError::LogAppendTimeFromClient => ("log-append-time-from-client", [0.0; 3]),
        BatchError::TimestampOutOfBounds { timestamp, min, max } => {
            ("timestamp-out-of-bounds", [timestamp as f64, min as f64, max as f64])
        }
        BatchError::ProducerFields { producer_id, producer_epoch, base_sequence } => {
            ("producer-fields", [producer_id as f64, f64::from(producer_epoch), number(base_sequence)])
        }
        BatchError::TransactionalWithoutProducer => ("transactional-without-producer", [0.0; 3]),
    }
}

fn records_rejection(error: &RecordError) -> Details {
    let one = |value: i32| pair(f64::from(value), 0.0);
    match *error {
        RecordError::Batch(ref error) => batch_rejection(error),
        RecordError::Missing { index } => ("records-missing", one(index)),
        RecordError::TrailingBytes { count } => ("records-remaining", pair(count as f64, 0.0)),
        RecordError::Compression(CompressionError::Corrupt { compression, .. }) => {
            ("records-undecodable", one(compression as i32))
        }
        RecordError::Compression(CompressionError::TooLarge { size_max }) => ("records-too-large", pair(size_max as f64, 0.0)),
        RecordError::TooManyElements => unreachable!("the store defers such a batch, and then validates it without that limit"),
        RecordError::Truncated { index } => ("record-truncated", one(index)),
        RecordError::NegativeSize { index } => ("record-negative-size", one(index)),
        RecordError::TrailingInRecord { index, count } => ("record-trailing-bytes", pair(f64::from(index), count as f64)),
        RecordError::OffsetDelta { index, delta } => ("record-offset-delta", pair(f64::from(index), f64::from(delta))),
        RecordError::Timestamp { index } => ("record-timestamp", one(index)),
    }
}

fn store_failure(error: &StoreError) -> Details {
    match *error {
        StoreError::Io(error) => ("io", pair(f64::from(error.0), 0.0)),
        StoreError::UnknownPartition => ("unknown-partition", [0.0; 3]),
        StoreError::Damaged => ("damaged", [0.0; 3]),
        StoreError::Offline => ("offline", [0.0; 3]),
        StoreError::NotLeader => ("not-leader", [0.0; 3]),
        StoreError::NotFollower => ("not-follower", [0.0; 3]),
        StoreError::BelowHighWatermark { high_watermark, to } => {
            ("below-high-watermark", pair(high_watermark.0 as f64, to.0 as f64))
        }
        StoreError::Busy => ("busy", [0.0; 3]),
        StoreError::LeaderEpochUsed { used, given } => ("leader-epoch-used", pair(f64::from(used), f64::from(given))),
        StoreError::OutOfRange { start, end } => ("out-of-range", pair(start.0 as f64, end.0 as f64)),
    }
}

pub(super) fn read_failure(error: &ReadError) -> Details {
    match *error {
        ReadError::Io(error) => ("io", pair(f64::from(error.0), 0.0)),
        ReadError::UnknownPartition => ("unknown-partition", [0.0; 3]),
        ReadError::Damaged => ("damaged", [0.0; 3]),
        ReadError::NotLeader => ("not-leader", [0.0; 3]),
        ReadError::OffsetNotAvailable => ("offset-not-available", [0.0; 3]),
        ReadError::OutOfRange { log_start, end } => ("out-of-range", pair(log_start.0 as f64, end.0 as f64)),
        ReadError::Corrupt { offset, segment, position } => ("corrupt", [offset.0 as f64, segment.0 as f64, position.0 as f64]),
    }
}

fn pair(first: f64, second: f64) -> [f64; 3] {
    [first, second, 0.0]
}

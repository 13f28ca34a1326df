//! The record batches in a Push message, which carries records to a WebSocket subscriber. Without a filter, they are the batches
//! as stored in the log. With one, `SelectedRecords` builds new batches from the records that match.
//!
//! Say the offsets 100 to 199 were filtered, and 120 and 150 match. The batch has those two records with their own offsets, and
//! its header says that it ends at 199, so that the client resumes at 200. If nothing matches, an empty batch says the same.

use super::walk::Record;
use crate::io::SharedSlice;
use crate::protocol::records::batch::NO_TIMESTAMP;
use crate::protocol::records::build::BatchBuilder;
use crate::storage::types::Offset;
use std::rc::Rc;
use std::sync::Arc;

/// The largest record that is sent through a filter. Such records are sent uncompressed, and without a limit 2 KB in the log
/// could become a push of 64 MiB.
pub const RECORD_SIZE_MAX: usize = 8 << 20;
/// A timestamp this far from the epoch is sent as none. A JavaScript client could otherwise not decode the records beside it.
pub const TIMESTAMP_LIMIT: u64 = 1 << 52;
/// The most that a record's length, attributes, timestamp delta and offset delta add to its body.
pub const RECORD_OVERHEAD_MAX: usize = 20;
/// Filtered records are split into batches of about this size, so that a client on a slow link receives data steadily.
const SELECTED_PUSH_SIZE: usize = 32 << 10;

#[derive(Debug)]
pub enum Bytes {
    /// One slice for each batch in the log's circular buffer. They may be overwritten once the current pushes have been sent.
    Ring(Vec<SharedSlice>),
    Owned(Vec<u8>),
}

/// The batches of one push.
#[derive(Debug)]
pub struct Payload {
    pub base: Offset,
    pub next: Offset,
    /// The leader epoch of the last batch.
    pub leader_epoch: i32,
    pub size: usize,
    pub bytes: Bytes,
}

impl Payload {
    #[must_use]
    pub fn owned(base: Offset, next: Offset, leader_epoch: i32, bytes: Vec<u8>) -> Self {
        Self { base, next, leader_epoch, size: bytes.len(), bytes: Bytes::Owned(bytes) }
    }

    #[must_use]
    pub fn parts_count(&self) -> usize {
        if let Bytes::Ring(slices) = &self.bytes { slices.len() } else { 1 }
    }

    #[must_use]
    pub fn to_vec(&self) -> Vec<u8> {
        match &self.bytes {
            Bytes::Ring(slices) => slices.iter().map(SharedSlice::bytes).collect::<Vec<_>>().concat(),
            Bytes::Owned(bytes) => bytes.clone(),
        }
    }
}

/// A copy of a record. Clones share its bytes.
#[derive(Clone)]
pub struct Selected {
    pub offset: Offset,
    timestamp: i64,
    /// Empty for a record that is too large to send.
    body: Arc<[u8]>,
}

impl Selected {
    /// `body` is the encoded key, value and headers.
    pub fn new(offset: Offset, timestamp: i64, body: &[u8]) -> Self {
        let timestamp = if timestamp.unsigned_abs() < TIMESTAMP_LIMIT { timestamp } else { NO_TIMESTAMP };
        Self { offset, timestamp, body: if body.len() > RECORD_SIZE_MAX { Arc::default() } else { body.into() } }
    }

    pub fn is_too_large(&self) -> bool {
        self.body.is_empty()
    }

    pub fn of(record: &Record) -> Self {
        Self::new(record.offset, record.timestamp, record.body)
    }

    pub fn timestamp(&self) -> i64 {
        self.timestamp
    }

    pub fn size(&self) -> usize {
        self.body.len()
    }

    /// A record that is too large has only its offset and timestamp.
    pub fn record(&self) -> Record<'_> {
        let Self { offset, timestamp, ref body } = *self;
        Record::of_body(offset, timestamp, body).unwrap_or_else(|| {
            let mut record = Record::of_key(&[]);
            (record.offset, record.timestamp) = (offset, timestamp);
            record
        })
    }
}

/// Collects selected records in offset order, and encodes them. As after compaction, the records keep their offsets.
pub struct SelectedRecords {
    records: Vec<Selected>,
    size: usize,
    size_max: usize,
    too_large: Option<Offset>,
}

impl SelectedRecords {
    /// The first record may exceed `size_max`.
    pub fn new(size_max: usize) -> Self {
        Self { records: Vec::new(), size: 0, size_max, too_large: None }
    }

    /// About the size of the encoded records.
    pub fn size(&self) -> usize {
        self.size
    }

    /// The offset of the first record, if that can never be sent.
    pub fn too_large(&self) -> Option<Offset> {
        self.too_large
    }

    /// Returns false if the record has to wait for a later push.
    pub fn add(&mut self, record: &Selected) -> bool {
        let size = self.size + RECORD_OVERHEAD_MAX + record.size();
        if record.is_too_large() || (size > self.size_max && !self.records.is_empty()) {
            self.too_large = self.records.is_empty().then_some(record.offset);
            return false;
        }
        self.records.push(record.clone());
        self.size = size;
        true
    }

    /// Encodes the records from `from` on. The last batch ends at `next`, and is empty if it has to be.
    pub fn encode(&self, from: Offset, next: Offset, leader_epoch: i32) -> Rc<[Rc<Payload>]> {
        let mut rest = &self.records[self.records.partition_point(|record| record.offset < from)..];
        let mut payloads = Vec::new();
        loop {
            let base = rest.first().map_or(next.0 - 1, |first| first.offset.0);
            let delta_of = |offset: u64| i32::try_from(offset - base).ok();
            let mut batch = BatchBuilder::new().base_offset(base as i64).leader_epoch(leader_epoch);
            let mut last_delta = 0;
            while let Some(record) = rest.first().filter(|_| batch.records_size() < SELECTED_PUSH_SIZE) {
                let Some(delta) = delta_of(record.offset.0) else { break };
                batch.push_encoded(delta, record.timestamp, &record.body);
                (last_delta, rest) = (delta, &rest[1..]);
            }
            last_delta = delta_of(next.0 - 1).filter(|_| rest.is_empty()).unwrap_or(last_delta);
            let (end, bytes) = (Offset(base + last_delta as u64 + 1), batch.with_last_offset_delta(last_delta).finish());
            payloads.push(Rc::new(Payload::owned(Offset(base), end, leader_epoch, bytes)));
            if end == next {
                return payloads.into();
            }
        }
    }
}

//! Decodes Produce requests, versions 3 to 13. `packages/protocol/src/kafka/schema/00-produce.ts` explains each version.
//!
//! ```text
//!   transactional id · acks i16 · timeout i32 · topics: name or id · partitions: index i32 · records
//! ```

use super::reader::Reader;
use super::request::PRODUCE;
use super::topics::{RequestedTopic, read_topics};
use std::ops::Range;

/// A decoded Produce request. Reused across requests, so decoding does not allocate once the vectors have grown.
#[derive(Debug, Default)]
pub struct ProduceRequest {
    pub version: i16,
    pub correlation_id: i32,
    pub is_transactional: bool,
    pub acks: i16,
    pub timeout_ms: i32,
    pub topics: Vec<RequestedTopic>,
    /// The partitions of all topics, in request order.
    pub partitions: Vec<ProducePartition>,
    /// For each partition, the position of the length prefix of its records. It cannot be derived from the position of the
    /// records, because a varint may be longer than necessary.
    length_positions: Vec<usize>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProducePartition {
    pub index: i32,
    /// The range of the records in the frame, or `None` if they are null.
    pub records: Option<Range<usize>>,
}

impl ProduceRequest {
    /// Decodes a whole frame, including its header. Returns false if it is not a Produce request that this codec handles, in
    /// which case the fields of `self` are unspecified.
    pub fn read(&mut self, frame: &[u8]) -> bool {
        self.read_message(frame).is_some()
    }

    fn read_message(&mut self, frame: &[u8]) -> Option<()> {
        let (header, mut reader) = PRODUCE.open(frame)?;
        self.version = header.version;
        self.correlation_id = header.correlation_id;
        self.is_transactional = reader.string()?.is_some();
        self.acks = reader.i16()?;
        self.timeout_ms = reader.i32()?;
        self.length_positions.clear();
        let length_positions = &mut self.length_positions;
        let read_partition = |reader: &mut Reader<'_>| {
            let index = reader.i32()?;
            length_positions.push(reader.position());
            let records = reader.bytes()?;
            reader.skip_tagged()?;
            Some(ProducePartition { index, records })
        };
        read_topics(&mut reader, header.version, &mut self.topics, &mut self.partitions, read_partition)?;
        reader.skip_tagged()?;
        reader.end()
    }

    /// Appends the request's outline: the same request with all records replaced by null. The outline is all that must be
    /// kept to build the response later. `frame` is the frame that `self` was decoded from.
    pub fn write_outline(&self, frame: &[u8], outline: &mut Vec<u8>) {
        let null: &[u8] = if PRODUCE.is_flexible(self.version) { &[0] } else { &[0xff; 4] };
        let mut from = 0;
        for (partition, &length_position) in self.partitions.iter().zip(&self.length_positions) {
            let Some(records) = &partition.records else { continue };
            outline.extend_from_slice(&frame[from..length_position]);
            outline.extend_from_slice(null);
            from = records.end;
        }
        outline.extend_from_slice(&frame[from..]);
    }
}

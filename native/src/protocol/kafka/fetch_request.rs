//! Decodes Fetch requests, versions 4 to 18. `ts/wire/kafka/schema/01-fetch.ts` explains each version.
//!
//! ```text
//!   ..14 replica i32 · max wait i32 · min bytes i32 · max bytes i32 · isolation i8 · 7+ session i32 · 7+ session epoch i32
//!   topics: name or id · partitions: index i32 · 9+ leader epoch i32 · offset i64 · 12+ last epoch i32 · 5+ log start i64 · max bytes i32
//!                                    · tags: 0 directory, from 17; 1 high watermark, from 18
//!   7+ forgotten topics: name or id · partitions i32
//!   11+ rack
//!   tags: 0 cluster, from 12; 1 replica and its epoch, from 15
//! ```

use super::reader::Reader;
use super::request::FETCH;
use super::topics::{read_topics, RequestedTopic, TopicName};
use std::ops::Range;

/// A decoded Fetch request. Reused across requests, so decoding does not allocate once the vectors have grown.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct FetchRequest {
    pub version: i16,
    pub correlation_id: i32,
    /// The follower's broker id, or -1 for a consumer. From version 15 it comes from a tagged field.
    pub replica_id: i32,
    pub max_wait_ms: i32,
    pub min_bytes: i32,
    pub max_bytes: i32,
    pub isolation_level: i8,
    pub session_id: i32,
    /// -1 if the client wants no fetch session, and in versions without sessions.
    pub session_epoch: i32,
    /// Whether the request lists partitions to remove from its fetch session.
    pub has_forgotten_topics: bool,
    /// Where the client's rack lies in the frame. Empty if it has none.
    pub rack: Range<usize>,
    pub topics: Vec<RequestedTopic>,
    /// The partitions of all topics, in request order.
    pub partitions: Vec<FetchPartition>,
}

/// One requested partition. The epochs and log start are -1 if the client does not know them or the version lacks the field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FetchPartition {
    pub index: i32,
    pub current_leader_epoch: i32,
    pub offset: i64,
    pub last_fetched_epoch: i32,
    pub log_start: i64,
    pub size_max: i32,
}

impl FetchRequest {
    /// Decodes a whole frame, including its header. Returns false if it is not a Fetch request that this codec handles, in
    /// which case the fields of `self` are unspecified.
    pub fn read(&mut self, frame: &[u8]) -> bool {
        self.read_message(frame).is_some()
    }

    fn read_message(&mut self, frame: &[u8]) -> Option<()> {
        let (header, mut reader) = FETCH.open(frame)?;
        let version = header.version;
        self.version = version;
        self.correlation_id = header.correlation_id;
        self.replica_id = if version <= 14 { reader.i32()? } else { -1 };
        self.max_wait_ms = reader.i32()?;
        self.min_bytes = reader.i32()?;
        self.max_bytes = reader.i32()?;
        self.isolation_level = reader.i8()?;
        (self.session_id, self.session_epoch) = if version >= 7 { (reader.i32()?, reader.i32()?) } else { (0, -1) };
        let read_partition = |reader: &mut Reader<'_>| read_partition(reader, version);
        read_topics(&mut reader, version, &mut self.topics, &mut self.partitions, read_partition)?;
        self.has_forgotten_topics = version >= 7 && skip_forgotten(&mut reader, version)?;
        self.rack = if version >= 11 { reader.string()?? } else { 0..0 };
        let replica_id = &mut self.replica_id;
        reader.tagged(|tag, field| match tag {
            0 => {
                field.string()?;
                field.end()
            }
            1 if version >= 15 => {
                *replica_id = field.i32()?;
                field.array::<8>()?;
                field.skip_tagged()?;
                field.end()
            }
            _ => Some(()),
        })?;
        reader.end()
    }
}

fn read_partition(reader: &mut Reader<'_>, version: i16) -> Option<FetchPartition> {
    let partition = FetchPartition {
        index: reader.i32()?,
        current_leader_epoch: if version >= 9 { reader.i32()? } else { -1 },
        offset: reader.offset()?,
        last_fetched_epoch: if version >= 12 { reader.i32()? } else { -1 },
        log_start: if version >= 5 { reader.offset()? } else { -1 },
        size_max: reader.i32()?,
    };
    reader.tagged(|tag, field| match tag {
        0 if version >= 17 => {
            field.array::<16>()?;
            field.end()
        }
        1 if version >= 18 => {
            field.array::<8>()?;
            field.end()
        }
        _ => Some(()),
    })?;
    Some(partition)
}

/// Skips the forgotten topics and returns whether there were any.
fn skip_forgotten(reader: &mut Reader<'_>, version: i16) -> Option<bool> {
    let count = reader.count()?;
    for _ in 0..count {
        TopicName::read(reader, version)?;
        let partitions_count = reader.count()?;
        reader.take(partitions_count * size_of::<i32>())?;
        reader.skip_tagged()?;
    }
    Some(count > 0)
}

//! Decodes and encodes Fetch requests, versions 4 to 18. `packages/protocol/src/kafka/schema/01-fetch.ts` explains each version.
//!
//! ```text
//!   ..14 replica i32 · max wait i32 · min bytes i32 · max bytes i32 · isolation i8 · 7+ session i32 · 7+ session epoch i32
//!   topics: name or id · partitions: index i32 · 9+ leader epoch i32 · offset i64 · 12+ last epoch i32
//!                                    · 5+ log start i64 · max bytes i32
//!                                    · tags: 0 directory, from 17; 1 high watermark, from 18
//!   7+ forgotten topics: name or id · partitions i32
//!   11+ rack
//!   tags: 0 cluster, from 12; 1 replica and its epoch, from 15
//! ```
//!
//! A number before a field gives the versions that have it: `7+` means from version 7 on, and `..14` up to version 14. Only the
//! full request that stands for an incremental one of a fetch session is ever encoded.

use super::reader::Reader;
use super::request::FETCH;
use super::topics::{IDS_FROM, RequestedTopic, TopicName, read_topics};
use super::writer::Writer;
use std::ops::Range;

const TOPIC_NAME_LENGTH_MAX: usize = 249;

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
    /// The partitions to remove from the fetch session, laid out like `topics` and `partitions`.
    pub forgotten_topics: Vec<RequestedTopic>,
    pub forgotten_partitions: Vec<i32>,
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

    #[must_use]
    pub fn has_topic_ids(&self) -> bool {
        self.version >= IDS_FROM
    }

    /// Whether a name is longer than that of any topic can be.
    #[must_use]
    pub fn has_overlong_name(&self) -> bool {
        let mut topics = self.topics.iter().chain(&self.forgotten_topics);
        topics.any(|topic| matches!(&topic.name, TopicName::Text(name) if name.len() > TOPIC_NAME_LENGTH_MAX))
    }

    /// The topic name or id, and the index, of each forgotten partition.
    pub fn forgotten<'a>(&'a self, frame: &'a [u8]) -> impl Iterator<Item = (&'a [u8], i32)> {
        self.forgotten_topics.iter().flat_map(move |topic| {
            self.forgotten_partitions[topic.partitions.clone()].iter().map(move |index| (topic.name.bytes(frame), *index))
        })
    }

    /// Encodes this consumer request with other partitions, each with its topic's name or id, and with none to forget.
    #[must_use]
    pub fn encode_with(&self, frame: &[u8], partitions: &[(&[u8], FetchPartition)]) -> Vec<u8> {
        assert!(self.version >= 7, "only the requests of a fetch session are encoded");
        let mut bytes = Vec::with_capacity(128 + partitions.len() * 40);
        let mut writer = Writer::begin_request(&FETCH, self.version, self.correlation_id, &mut bytes);
        if self.version <= 14 {
            writer.i32(self.replica_id);
        }
        [self.max_wait_ms, self.min_bytes, self.max_bytes].into_iter().for_each(|value| writer.i32(value));
        writer.raw(&self.isolation_level.to_be_bytes());
        writer.i32(self.session_id);
        writer.i32(self.session_epoch);
        let topics = partitions.chunk_by(|one, next| one.0 == next.0);
        writer.count(topics.clone().count());
        for topic in topics {
            let (name, _) = topic[0];
            if self.has_topic_ids() {
                writer.raw(name);
            } else {
                writer.string(name);
            }
            writer.count(topic.len());
            topic.iter().for_each(|(_, partition)| write_partition(&mut writer, self.version, partition));
            writer.empty_tagged_fields();
        }
        writer.count(0);
        if self.version >= 11 {
            writer.string(&frame[self.rack.clone()]);
        }
        writer.empty_tagged_fields();
        bytes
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
        self.forgotten_topics.clear();
        self.forgotten_partitions.clear();
        if version >= 7 {
            read_topics(&mut reader, version, &mut self.forgotten_topics, &mut self.forgotten_partitions, Reader::i32)?;
        }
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

fn write_partition(writer: &mut Writer<'_>, version: i16, partition: &FetchPartition) {
    writer.i32(partition.index);
    if version >= 9 {
        writer.i32(partition.current_leader_epoch);
    }
    writer.i64(partition.offset);
    if version >= 12 {
        writer.i32(partition.last_fetched_epoch);
    }
    writer.i64(partition.log_start);
    writer.i32(partition.size_max);
    writer.empty_tagged_fields();
}

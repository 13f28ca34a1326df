//! Encodes requests as a client would. It shares no code with the response writer, so a bug in one cannot mask a bug in the
//! other.

use crate::protocol::kafka::FetchPartition;
use crate::protocol::kafka::request::{Api, FETCH, PRODUCE};

/// A topic with both a name and an id. The request version determines which is written.
#[derive(Clone, Debug, Default)]
pub struct Topic<Partition> {
    pub name: String,
    pub id: [u8; 16],
    pub partitions: Vec<Partition>,
}

/// A partition index and its records.
pub type PartitionData = (i32, Option<Vec<u8>>);

pub struct RequestFrame {
    pub bytes: Vec<u8>,
    version: i16,
    is_flexible: bool,
    /// Unknown tagged fields to add after every struct in flexible versions.
    unknown: Vec<(u32, Vec<u8>)>,
}

impl RequestFrame {
    pub fn new(api: &Api, version: i16, unknown: &[(u32, Vec<u8>)]) -> Self {
        let is_flexible = version >= api.flexible_from;
        let mut frame = Self { bytes: Vec::new(), version, is_flexible, unknown: unknown.to_vec() };
        frame.i16(api.key);
        frame.i16(version);
        frame.i32(0x0102_0304);
        frame.i16(7);
        frame.raw("größe".as_bytes());
        frame.tagged(&[]);
        frame
    }

    pub fn raw(&mut self, bytes: &[u8]) {
        self.bytes.extend_from_slice(bytes);
    }

    pub fn i16(&mut self, value: i16) {
        self.raw(&value.to_be_bytes());
    }

    pub fn i32(&mut self, value: i32) {
        self.raw(&value.to_be_bytes());
    }

    pub fn i64(&mut self, value: i64) {
        self.raw(&value.to_be_bytes());
    }

    pub fn varint(&mut self, value: usize) {
        if value < 0x80 {
            self.raw(&[value as u8]);
        } else {
            self.raw(&[value as u8 | 0x80]);
            self.varint(value >> 7);
        }
    }

    pub fn string(&mut self, string: Option<&str>) {
        if self.is_flexible {
            self.varint(string.map_or(0, |string| string.len() + 1));
        } else {
            self.i16(string.map_or(-1, |string| string.len() as i16));
        }
        self.raw(string.unwrap_or("").as_bytes());
    }

    /// Writes the length of a bytes field or an array.
    fn size(&mut self, size: Option<usize>) {
        if self.is_flexible {
            self.varint(size.map_or(0, |size| size + 1));
        } else {
            self.i32(size.map_or(-1, |size| size as i32));
        }
    }

    pub fn tagged(&mut self, known: &[(u32, Vec<u8>)]) {
        if !self.is_flexible {
            return;
        }
        let fields = [known, &self.unknown].concat();
        self.varint(fields.len());
        for (tag, bytes) in fields {
            self.varint(tag as usize);
            self.varint(bytes.len());
            self.raw(&bytes);
        }
    }

    fn topics<Partition>(&mut self, topics: &[Topic<Partition>], mut put: impl FnMut(&mut Self, &Partition)) {
        self.size(Some(topics.len()));
        for Topic { name, id, partitions } in topics {
            if self.version < 13 {
                self.string(Some(name));
            } else {
                self.raw(id);
            }
            self.size(Some(partitions.len()));
            partitions.iter().for_each(|partition| put(self, partition));
            self.tagged(&[]);
        }
    }
}

pub fn produce_frame(
    version: i16,
    transaction: Option<&str>,
    topics: &[Topic<PartitionData>],
    unknown: &[(u32, Vec<u8>)],
) -> Vec<u8> {
    let mut frame = RequestFrame::new(&PRODUCE, version, unknown);
    frame.string(transaction);
    frame.i16(-1);
    frame.i32(30_000);
    frame.topics(topics, |frame, (index, records)| {
        frame.i32(*index);
        frame.size(records.as_ref().map(Vec::len));
        frame.raw(records.as_deref().unwrap_or_default());
        frame.tagged(&[]);
    });
    frame.tagged(&[]);
    frame.bytes
}

/// Builds a Fetch request. A non-negative `replica_id` makes it a follower fetch. `forgotten` lists the topics to remove
/// from the session.
pub fn fetch_frame(
    version: i16,
    replica_id: i32,
    topics: &[Topic<FetchPartition>],
    forgotten: &[Topic<i32>],
    unknown: &[(u32, Vec<u8>)],
) -> Vec<u8> {
    let mut frame = RequestFrame::new(&FETCH, version, unknown);
    if version < 15 {
        frame.i32(replica_id);
    }
    [500, 1, 50 << 20].into_iter().for_each(|bound| frame.i32(bound));
    frame.raw(&[1]);
    if version >= 7 {
        frame.i32(77);
        frame.i32(3);
    }
    frame.topics(topics, |frame, partition| {
        frame.i32(partition.index);
        if version >= 9 {
            frame.i32(partition.current_leader_epoch);
        }
        frame.i64(partition.offset);
        if version >= 12 {
            frame.i32(partition.last_fetched_epoch);
        }
        if version >= 5 {
            frame.i64(partition.log_start);
        }
        frame.i32(partition.size_max);
        let known = [(0, vec![9; 16]), (1, vec![0; 8])];
        frame.tagged(&known[..usize::from(version >= 17) + usize::from(version >= 18)]);
    });
    if version >= 7 {
        frame.topics(forgotten, |frame, index| frame.i32(*index));
    }
    if version >= 11 {
        frame.string(Some("rack"));
    }
    let mut replica = replica_id.to_be_bytes().to_vec();
    replica.extend_from_slice(&[0; 9]);
    let known = [(0, vec![3, b'i', b'd']), (1, replica)];
    frame.tagged(&known[..1 + usize::from(version >= 15)]);
    frame.bytes
}

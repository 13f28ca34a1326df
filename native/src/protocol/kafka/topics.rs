//! Reads and writes the array of topics and partitions, which has the same shape in Produce and Fetch requests and responses.

use super::reader::Reader;
use super::writer::Writer;
use std::ops::Range;

/// From this version on, both Produce and Fetch identify topics by id instead of by name.
pub(super) const IDS_FROM: i16 = 13;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TopicName {
    /// The range of the name in the frame. It is valid UTF-8.
    Text(Range<usize>),
    Id([u8; 16]),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RequestedTopic {
    pub name: TopicName,
    /// The topic's index range in the request's flat list of partitions.
    pub partitions: Range<usize>,
}

impl TopicName {
    /// The name or the id.
    #[must_use]
    pub fn bytes<'a>(&'a self, frame: &'a [u8]) -> &'a [u8] {
        match self {
            Self::Text(name) => &frame[name.clone()],
            Self::Id(id) => id,
        }
    }

    /// Names are compared as bytes. Invalid UTF-8 is declined, because TypeScript would decode it to a different name.
    pub(super) fn read(reader: &mut Reader<'_>, version: i16) -> Option<Self> {
        if version >= IDS_FROM {
            return reader.array().map(Self::Id);
        }
        let name = reader.string()??;
        std::str::from_utf8(reader.slice(&name)).ok()?;
        Some(Self::Text(name))
    }
}

/// Decodes the topics into the reused vectors. `read` decodes one partition, including its tagged fields.
pub(super) fn read_topics<'frame, Partition>(
    reader: &mut Reader<'frame>,
    version: i16,
    topics: &mut Vec<RequestedTopic>,
    partitions: &mut Vec<Partition>,
    mut read: impl FnMut(&mut Reader<'frame>) -> Option<Partition>,
) -> Option<()> {
    topics.clear();
    partitions.clear();
    for _ in 0..reader.count()? {
        let name = TopicName::read(reader, version)?;
        let first = partitions.len();
        for _ in 0..reader.count()? {
            partitions.push(read(reader)?);
        }
        reader.skip_tagged()?;
        topics.push(RequestedTopic { name, partitions: first..partitions.len() });
    }
    Some(())
}

/// Writes a response's topics, identified as in the request. `write` encodes the partition with the given index, except for
/// its tagged fields, which are always empty. A topic is left out if all its partitions are.
pub(super) fn write_topics(
    writer: &mut Writer<'_>,
    frame: &[u8],
    topics: &[RequestedTopic],
    is_included: impl Fn(usize) -> bool,
    mut write: impl FnMut(&mut Writer<'_>, usize),
) {
    let included = |topic: &RequestedTopic| topic.partitions.clone().filter(|index| is_included(*index));
    let topics = topics.iter().filter(|topic| topic.partitions.is_empty() || included(topic).next().is_some());
    writer.count(topics.clone().count());
    for topic in topics {
        match &topic.name {
            TopicName::Text(name) => writer.string(&frame[name.clone()]),
            TopicName::Id(id) => writer.raw(id),
        }
        writer.count(included(topic).count());
        for index in included(topic) {
            write(writer, index);
            writer.empty_tagged_fields();
        }
        writer.empty_tagged_fields();
    }
}

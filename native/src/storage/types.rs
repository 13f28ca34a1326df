//! The types that every part of the storage engine shares. The journal and the log both depend on this module, and not on
//! each other.

mod ack;
pub mod fields;
mod numbers;
pub mod partition_record;

pub use ack::{Ack, Acks};
pub use numbers::{BatchOffsets, FilePosition, Generation, Offset, RequestId, Sequence};

use std::fmt;

/// A topic's unique id. A topic that is deleted and recreated gets a new id.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Default)]
pub struct TopicId(pub [u8; 16]);

/// Topic id and partition index. This identifies a partition on disk and in the journal; topic names are never used there.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Default)]
pub struct PartitionId {
    pub topic: TopicId,
    pub index: u32,
}

impl PartitionId {
    /// The partition's directory name.
    #[must_use]
    pub fn directory(&self) -> String {
        format!("{}-{}", self.topic, self.index)
    }

    /// The inverse of `directory`. Returns `None` if `name` is not a partition directory name.
    #[must_use]
    pub fn from_directory(name: &str) -> Option<Self> {
        let (topic, index) = name.split_once('-')?;
        let id = Self { topic: TopicId::from_hex(topic)?, index: index.parse().ok()? };
        (id.directory() == name).then_some(id)
    }
}

impl TopicId {
    #[must_use]
    pub fn from_hex(text: &str) -> Option<Self> {
        if text.len() != 32 || !text.is_ascii() {
            return None;
        }
        let mut bytes = [0; 16];
        for (index, byte) in bytes.iter_mut().enumerate() {
            *byte = u8::from_str_radix(&text[index * 2..index * 2 + 2], 16).ok()?;
        }
        Some(Self(bytes))
    }
}

impl fmt::Display for TopicId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl fmt::Debug for TopicId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}

impl fmt::Debug for PartitionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.directory())
    }
}

/// What an acknowledgement from a partition guarantees (durability.md rule 13).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum Durability {
    /// Acknowledged once the data is on stable storage.
    #[default]
    Fsync,
    /// Acknowledged once the data is in the page cache (and, in a cluster, on the replicas). Survives kill -9 but not a
    /// power loss.
    Buffered,
}

impl Durability {
    #[must_use]
    pub fn code(self) -> u8 {
        match self {
            Self::Fsync => 0,
            Self::Buffered => 1,
        }
    }

    #[must_use]
    pub fn from_code(code: u8) -> Option<Self> {
        [Self::Fsync, Self::Buffered].into_iter().find(|durability| durability.code() == code)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directory_name_round_trips_and_other_names_are_rejected() {
        let id = PartitionId { topic: TopicId([0xab; 16]), index: 70_000 };
        assert_eq!(PartitionId::from_directory(&id.directory()), Some(id));
        for wrong in ["", "-", "ab-1", "x", &format!("{}-007", id.topic), &format!("{}-1.tombstone", id.topic), &"é".repeat(16)]
        {
            assert_eq!(PartitionId::from_directory(wrong), None, "{wrong}");
        }
    }
}

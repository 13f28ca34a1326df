//! The checkpoint record of one shard: the position at which journal replay starts, and each partition's state at that
//! point.
//!
//! Journal space is freed only after a checkpoint that no longer needs it is durable (durability.md rule 7).
//!
//! A *shard* is one thread's share of the node's partitions, with one write-ahead *journal*. An *incarnation* is one run of the
//! data directory, from one recovery to the next.

use super::header::Incarnation;
use crate::storage::types::Sequence;
use crate::storage::types::fields::{FieldReader, FieldWriter};
use crate::storage::types::partition_record::PartitionRecord;

pub const CHECKPOINT_MAGIC: u32 = 0x4d52_4350;

#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Checkpoint {
    pub incarnation: Incarnation,
    /// Position and number of the journal write at which replay starts.
    pub position: u64,
    pub number: u64,
    /// The number that the journal's next entry would have got at the time of the checkpoint.
    pub sequence_next: Sequence,
    pub partitions: Vec<PartitionRecord>,
}

impl Checkpoint {
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut fields = FieldWriter::default();
        fields.u64(self.incarnation.number);
        fields.raw(&self.incarnation.nonce);
        fields.u64(self.position);
        fields.u64(self.number);
        fields.u64(self.sequence_next.0);
        fields.u32(self.partitions.len() as u32);
        self.partitions.iter().for_each(|partition| partition.encode(&mut fields));
        fields.bytes
    }

    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let mut fields = FieldReader::new(bytes);
        let mut checkpoint = Self {
            incarnation: Incarnation { number: fields.u64()?, nonce: fields.array()? },
            position: fields.u64()?,
            number: fields.u64()?,
            sequence_next: Sequence(fields.u64()?),
            partitions: Vec::new(),
        };
        for _ in 0..fields.u32()? {
            checkpoint.partitions.push(PartitionRecord::decode(&mut fields)?);
        }
        (fields.left() == 0).then_some(checkpoint)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::storage::types::partition_record::{CompactionProgress, PendingRemoval, SegmentRecord};
    use crate::storage::types::{Durability, Generation, Offset, PartitionId, TopicId};

    #[test]
    fn a_checkpoint_round_trips_and_a_truncated_one_is_rejected() {
        let partition = PartitionRecord {
            id: PartitionId { topic: TopicId([4; 16]), index: 2 },
            durability: Durability::Buffered,
            is_released: true,
            is_damaged: true,
            segments: vec![
                SegmentRecord { base: Offset(0), generation: Generation(3), size: 77, max_timestamp: -1 },
                SegmentRecord { base: Offset(9), generation: Generation(0), size: 0, max_timestamp: 4 },
            ],
            epochs: vec![1, 2],
            producers: vec![3],
            recovery_point: Offset(9),
            high_watermark: Some(Offset(7)),
            compaction: CompactionProgress {
                generation: Generation(3),
                cleaned_to: Offset(5),
                gaps_below: Offset(9),
                purged_below: Offset(2),
                next_removal: Some(PendingRemoval { offset: Offset(4), at_ms: 80 }),
            },
            ..PartitionRecord::default()
        };
        let checkpoint = Checkpoint { position: 4096, number: 3, partitions: vec![partition], ..Checkpoint::default() };
        let bytes = checkpoint.encode();
        assert_eq!(Checkpoint::decode(&bytes), Some(checkpoint));
        for cut in 0..bytes.len() {
            assert_eq!(Checkpoint::decode(&bytes[..cut]), None);
        }
    }
}

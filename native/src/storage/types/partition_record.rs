//! The state of one partition at its recovery point, as stored in a checkpoint and passed between shards in a handover.

use super::fields::{FieldReader, FieldWriter};
use super::{Durability, PartitionId, TopicId};
use crate::storage::types::{Offset, Sequence};

/// Partition flag bits.
const RELEASED: u8 = 1;
const DAMAGED: u8 = 2;
/// The record ends with a high watermark.
const REPLICATED: u8 = 4;

#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct PartitionRecord {
    pub id: PartitionId,
    pub durability: Durability,
    pub ownership: u64,
    /// The partition has moved or is moving to another shard. The record is kept until that shard has checkpointed it (rule 11).
    pub is_released: bool,
    /// The partition was found corrupt and quarantined. The other fields keep its last known state, to help with repair.
    pub is_damaged: bool,
    pub log_start: Offset,
    /// The offset up to which the segments are synced.
    pub recovery_point: Offset,
    /// The last shard sequence contained in the segments. Replay skips entries up to and including it.
    pub last_sequence: Sequence,
    /// In ascending order. The last segment contains the recovery point.
    pub segments: Vec<SegmentRecord>,
    /// The encoded `LeaderEpochs` and `ProducerState`.
    pub epochs: Vec<u8>,
    pub producers: Vec<u8>,
    /// For a partition with other replicas: an offset below which everything is committed. It may be outdated, so a log is
    /// never truncated to it (KIP-101).
    pub high_watermark: Option<Offset>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct SegmentRecord {
    pub base: Offset,
    /// Segment size in bytes, counted up to the recovery point.
    pub size: u64,
    pub max_timestamp: i64,
}

impl PartitionRecord {
    pub fn encode(&self, fields: &mut FieldWriter) {
        fields.raw(&self.id.topic.0);
        fields.u32(self.id.index);
        fields.u8(self.durability.code());
        fields.u64(self.ownership);
        let replicated = u8::from(self.high_watermark.is_some()) * REPLICATED;
        fields.u8(u8::from(self.is_released) * RELEASED + u8::from(self.is_damaged) * DAMAGED + replicated);
        fields.u64(self.log_start.0);
        fields.u64(self.recovery_point.0);
        fields.u64(self.last_sequence.0);
        fields.u32(self.segments.len() as u32);
        for segment in &self.segments {
            fields.u64(segment.base.0);
            fields.u64(segment.size);
            fields.u64(segment.max_timestamp as u64);
        }
        fields.sized(&self.epochs);
        fields.sized(&self.producers);
        self.high_watermark.into_iter().for_each(|offset| fields.u64(offset.0));
    }

    pub fn decode(fields: &mut FieldReader<'_>) -> Option<Self> {
        let (id, durability, ownership) = (
            PartitionId { topic: TopicId(fields.array()?), index: fields.u32()? },
            Durability::from_code(fields.u8()?)?,
            fields.u64()?,
        );
        let flags = Some(fields.u8()?).filter(|flags| flags & !(RELEASED | DAMAGED | REPLICATED) == 0)?;
        let mut record = Self {
            id,
            durability,
            ownership,
            is_released: flags & RELEASED != 0,
            is_damaged: flags & DAMAGED != 0,
            log_start: Offset(fields.u64()?),
            recovery_point: Offset(fields.u64()?),
            last_sequence: Sequence(fields.u64()?),
            ..Self::default()
        };
        for _ in 0..fields.u32()? {
            let base = fields.u64()?;
            let size = fields.u64()?;
            record.segments.push(SegmentRecord { base: Offset(base), size, max_timestamp: fields.u64()? as i64 });
        }
        record.epochs = fields.sized()?.to_vec();
        record.producers = fields.sized()?.to_vec();
        if flags & REPLICATED != 0 {
            record.high_watermark = Some(Offset(fields.u64()?));
        }
        Some(record)
    }
}

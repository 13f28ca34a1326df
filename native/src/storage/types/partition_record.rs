//! The state of one partition at its recovery point, the offset up to which its segments are synced. A checkpoint stores it, and
//! recovery replays the write-ahead journal from there. It is also passed on when a partition moves between *shards*, the threads
//! that share a node's partitions.

use super::fields::{FieldReader, FieldWriter};
use super::{Durability, PartitionId, TopicId};
use crate::storage::types::{Generation, Offset, Sequence};

/// Partition flag bits.
const RELEASED: u8 = 1;
const DAMAGED: u8 = 2;
/// The record ends with a high watermark.
const REPLICATED: u8 = 4;
/// The compaction progress and the generation of each segment follow after that.
const COMPACTED: u8 = 8;

#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct PartitionRecord {
    pub id: PartitionId,
    pub durability: Durability,
    /// Rises each time that the partition moves to another shard. If two checkpoints list the partition, recovery trusts the
    /// higher number.
    pub ownership: u64,
    /// The partition has moved or is moving to another shard. The record is kept until that shard has checkpointed it (rule 11).
    pub is_released: bool,
    /// The partition was found corrupt and quarantined. The other fields keep its last known state, to help with repair.
    pub is_damaged: bool,
    pub log_start: Offset,
    /// The offset up to which the segments are synced.
    pub recovery_point: Offset,
    /// The number of the partition's last journal entry that the segments contain. Replay skips entries up to and including it.
    pub last_sequence: Sequence,
    /// In ascending order. The last segment contains the recovery point.
    pub segments: Vec<SegmentRecord>,
    /// The encoded `LeaderEpochs` and `ProducerState`.
    pub epochs: Vec<u8>,
    pub producers: Vec<u8>,
    /// For a partition with other replicas: an offset below which everything is committed. It may be outdated, so a log is
    /// never truncated to it (KIP-101).
    pub high_watermark: Option<Offset>,
    pub compaction: CompactionProgress,
}

/// What compaction, on this replica or one that it copied from, has done to a log. All 0 for a log that it never touched.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct CompactionProgress {
    /// The number of the last compaction pass whose files were put into the log.
    pub generation: Generation,
    /// This replica has cleaned the records below this offset.
    pub cleaned_to: Offset,
    /// Batches that start above this offset follow their predecessors without a gap.
    pub gaps_below: Offset,
    /// Tombstones and markers may be missing below this offset (durability.md rule 41).
    pub purged_below: Offset,
    pub next_removal: Option<PendingRemoval>,
}

/// The lowest offset and the earliest delete horizon among the tombstones and markers that the last pass kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PendingRemoval {
    pub offset: Offset,
    pub at_ms: i64,
}

impl CompactionProgress {
    /// The offset below which the log is known to depend on compaction.
    #[must_use]
    pub fn reach(&self) -> Offset {
        self.cleaned_to.max(self.gaps_below).max(self.purged_below)
    }

    /// Forgets what was known about the offsets from `end` on.
    pub fn truncate_to(&mut self, end: Offset) {
        for offset in [&mut self.cleaned_to, &mut self.gaps_below, &mut self.purged_below] {
            *offset = end.min(*offset);
        }
    }

    /// Forgets everything about a log that starts again. The generation stays, because it must never fall.
    pub fn reset(&mut self) {
        *self = Self { generation: self.generation, ..Self::default() };
    }

    fn encode(&self, fields: &mut FieldWriter) {
        let (offset, at_ms) = self.next_removal.map_or((Offset::MAX, 0), |removal| (removal.offset, removal.at_ms));
        for number in [self.generation.0, self.cleaned_to.0, self.gaps_below.0, self.purged_below.0, offset.0, at_ms as u64] {
            fields.u64(number);
        }
    }

    fn decode(fields: &mut FieldReader<'_>) -> Option<Self> {
        let generation = Generation(fields.u64()?);
        let (cleaned_to, gaps_below, purged_below) = (Offset(fields.u64()?), Offset(fields.u64()?), Offset(fields.u64()?));
        let removal = PendingRemoval { offset: Offset(fields.u64()?), at_ms: fields.u64()? as i64 };
        let next_removal = (removal != PendingRemoval { offset: Offset::MAX, at_ms: 0 }).then_some(removal);
        Some(Self { generation, cleaned_to, gaps_below, purged_below, next_removal }).filter(|found| *found != Self::default())
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct SegmentRecord {
    pub base: Offset,
    pub generation: Generation,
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
        let is_compacted = self.compaction != CompactionProgress::default();
        let compacted = u8::from(is_compacted) * COMPACTED;
        fields.u8(u8::from(self.is_released) * RELEASED + u8::from(self.is_damaged) * DAMAGED + replicated + compacted);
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
        if is_compacted {
            self.compaction.encode(fields);
            self.segments.iter().for_each(|segment| fields.u64(segment.generation.0));
        }
    }

    pub fn decode(fields: &mut FieldReader<'_>) -> Option<Self> {
        let (id, durability, ownership) = (
            PartitionId { topic: TopicId(fields.array()?), index: fields.u32()? },
            Durability::from_code(fields.u8()?)?,
            fields.u64()?,
        );
        let flags = Some(fields.u8()?).filter(|flags| flags & !(RELEASED | DAMAGED | REPLICATED | COMPACTED) == 0)?;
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
            let max_timestamp = fields.u64()? as i64;
            record.segments.push(SegmentRecord { base: Offset(base), generation: Generation::APPENDED, size, max_timestamp });
        }
        record.epochs = fields.sized()?.to_vec();
        record.producers = fields.sized()?.to_vec();
        if flags & REPLICATED != 0 {
            record.high_watermark = Some(Offset(fields.u64()?));
        }
        if flags & COMPACTED != 0 {
            record.compaction = CompactionProgress::decode(fields)?;
            for segment in &mut record.segments {
                segment.generation = Generation(fields.u64()?);
            }
        }
        Some(record)
    }
}

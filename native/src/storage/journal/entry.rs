//! A journal entry. Each entry in a journal write's header describes one operation on one partition and locates its payload.
//!
//! ```text
//! kind u8 · durability u8 · flags u16 · payload position in the write u32 · sequence u64 · topic id 16 · partition u32 ·
//! leader epoch u32 · end before u64 · offset u64 · size u32 · batch CRC u32 · value u64 · timestamp i64 · ownership u64 · CRC of
//! these u32
//! ```
//!
//! The *ownership number* rises each time that the partition moves to another shard, and so to another journal. It tells recovery
//! which of two journals has the partition's later entries.
//!
//! A partition's *durability* is `fsync`, with every batch in the journal, or `buffered`, with only its other operations there. A
//! *shard* is one thread's share of the node's partitions, and has one journal.
//!
//! "Rule N" refers to the numbered rules in docs/internals/durability.md.

use crate::protocol::records::crc32c::crc32c;
use crate::storage::types::fields::{FieldReader, FieldWriter};
use crate::storage::types::{Durability, Offset, PartitionId, Sequence, TopicId};

pub const ENTRY_SIZE: usize = 92;

/// Flag bits.
const BEGINS_SEGMENT: u16 = 1;
const DIRECT_APPEND: u16 = 2;

/// The type of an entry, which determines the meaning of its `offset` and `value` fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EntryKind {
    /// A batch with base offset `offset`. `value` is the offset after its last record.
    Batch = 1,
    /// The partition is about to be truncated to end at `offset`, which is byte `size` of segment `value`. Replay truncates
    /// there without inspecting the files, because they may hold data written after this or a later truncation.
    Truncate = 2,
    /// The truncation to `offset` is complete and, in a `buffered` partition, synced.
    TruncateDone = 3,
    /// The log start offset advances to `offset`.
    LogStart = 4,
    /// The durability changes at `offset`, the log end. Everything below is synced, so this is the new recovery point.
    Durability = 5,
    /// All data is dropped, and the empty partition continues at `offset`.
    Reset = 6,
    /// No more entries follow under this ownership number. A checkpoint contains the partition up to `offset`, its log end.
    Fence = 7,
    /// The partition continues in this journal under the entry's ownership number, which is one above the previous one.
    /// `offset` is its log end and recovery point, and `value` is its log start.
    Adopt = 8,
}

impl EntryKind {
    const ALL: [Self; 8] = [
        Self::Batch,
        Self::Truncate,
        Self::TruncateDone,
        Self::LogStart,
        Self::Durability,
        Self::Reset,
        Self::Fence,
        Self::Adopt,
    ];
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Entry {
    pub kind: EntryKind,
    pub durability: Durability,
    /// The batch is the first of a new segment. Replay rolls at the same points as the log did, so it rebuilds the same files.
    pub begins_segment: bool,
    /// The batch was written directly to its segment, and the payload is a descriptor of its location (see
    /// `storage/journal/direct_append.rs`).
    pub is_direct_append: bool,
    /// Position of the batch or its descriptor, relative to the start of the journal write.
    pub payload_position: u32,
    /// The entry's number among all entries of this journal, assigned when it is queued.
    pub sequence: Sequence,
    pub partition: PartitionId,
    pub leader_epoch: i32,
    /// The partition's log end before this entry. Recovery uses it to check that entries are contiguous.
    pub end_before: Offset,
    pub offset: Offset,
    pub size: u32,
    pub batch_crc: u32,
    pub value: Offset,
    /// The batch's largest timestamp. For a truncation, the largest timestamp that remains in the last segment.
    pub timestamp: i64,
    /// The partition's ownership number (rule 11).
    pub ownership: u64,
}

impl Entry {
    /// Creates a control entry, which has no payload.
    #[must_use]
    pub fn control(kind: EntryKind, partition: PartitionId, end_before: Offset, offset: Offset) -> Self {
        Self {
            kind,
            durability: Durability::Fsync,
            begins_segment: false,
            is_direct_append: false,
            payload_position: 0,
            sequence: Sequence(0),
            partition,
            leader_epoch: -1,
            end_before,
            offset,
            size: 0,
            batch_crc: 0,
            value: Offset(0),
            timestamp: -1,
            ownership: 0,
        }
    }

    /// Appends `ENTRY_SIZE` bytes.
    pub fn encode(&self, fields: &mut FieldWriter) {
        let from = fields.bytes.len();
        fields.u8(self.kind as u8);
        fields.u8(self.durability.code());
        fields.u16(u16::from(self.begins_segment) * BEGINS_SEGMENT + u16::from(self.is_direct_append) * DIRECT_APPEND);
        fields.u32(self.payload_position);
        fields.u64(self.sequence.0);
        fields.raw(&self.partition.topic.0);
        fields.u32(self.partition.index);
        fields.u32(self.leader_epoch as u32);
        fields.u64(self.end_before.0);
        fields.u64(self.offset.0);
        fields.u32(self.size);
        fields.u32(self.batch_crc);
        fields.u64(self.value.0);
        fields.u64(self.timestamp as u64);
        fields.u64(self.ownership);
        let crc = crc32c(&fields.bytes[from..]);
        fields.u32(crc);
    }

    /// Returns `None` if the bytes are not a valid entry, for example because of a wrong CRC or an unknown kind.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let bytes = bytes.get(..ENTRY_SIZE)?;
        let mut fields = FieldReader::new(bytes);
        let code = fields.u8()?;
        let durability = fields.u8()?;
        let flags = Some(fields.u16()?).filter(|flags| flags & !(BEGINS_SEGMENT | DIRECT_APPEND) == 0)?;
        let entry = Self {
            kind: EntryKind::ALL.into_iter().find(|kind| *kind as u8 == code)?,
            durability: Durability::from_code(durability)?,
            begins_segment: flags & BEGINS_SEGMENT != 0,
            is_direct_append: flags & DIRECT_APPEND != 0,
            payload_position: fields.u32()?,
            sequence: Sequence(fields.u64()?),
            partition: PartitionId { topic: TopicId(fields.array()?), index: fields.u32()? },
            leader_epoch: fields.u32()? as i32,
            end_before: Offset(fields.u64()?),
            offset: Offset(fields.u64()?),
            size: fields.u32()?,
            batch_crc: fields.u32()?,
            value: Offset(fields.u64()?),
            timestamp: fields.u64()? as i64,
            ownership: fields.u64()?,
        };
        (fields.u32()? == crc32c(&bytes[..ENTRY_SIZE - 4])).then_some(entry)
    }
}

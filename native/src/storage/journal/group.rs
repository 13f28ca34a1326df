//! Collects the entries that go to the write-ahead journal in one write, and so share one sync. `writer.rs` adds entries to a
//! `Group` until it submits it, and asks it how large the write would be.
//!
//! A write is a header that lists the entries, followed by their batches. A small write is *packed*: copied into one buffer. A
//! large one refers to the batches where they are (`gather.rs`). A batch may instead be written straight to its segment (a
//! *direct append*), and the journal then stores only a short *descriptor* of it.
//!
//! "Rule N" refers to the numbered rules in docs/internals/durability.md.

use super::direct_append::DirectAppend;
use super::entry::{Entry, EntryKind};
use super::gather::Gather;
use super::header::{entries_end, header_block_count};
use super::write_memory::SLOT_SIZE;
use crate::io::{AlignedBuffer, BLOCK_SIZE, IOV_MAX, SharedSlice};

/// The entries of one future journal write (group commit), each with a tag that is returned to the caller once it is durable.
pub struct Group<T> {
    pub entries: Vec<Entry>,
    pub tags: Vec<T>,
    pub gather: Gather,
    /// The group accepts no more entries; the next entry starts a new group.
    pub is_closed: bool,

    /// Bytes of the batches that are appended directly to their segments.
    pub(super) direct_append_size: usize,
}

impl<T> Default for Group<T> {
    fn default() -> Self {
        Self { entries: Vec::new(), tags: Vec::new(), gather: Gather::default(), is_closed: false, direct_append_size: 0 }
    }
}

impl<T> Group<T> {
    pub fn add(&mut self, entry: Entry, payload: Option<SharedSlice>, tag: T) {
        debug_assert_eq!(payload.is_some(), entry.kind == EntryKind::Batch);
        if let Some(payload) = payload {
            self.gather.add(payload);
        }
        self.entries.push(entry);
        self.tags.push(tag);
    }

    /// Total size of the payloads, without header or padding.
    #[must_use]
    pub fn payload_size(&self) -> usize {
        self.gather.payload_size()
    }

    /// The batches, each with the index of its entry.
    pub fn batches(&self) -> impl Iterator<Item = (usize, &SharedSlice)> {
        let indexes = self.entries.iter().enumerate().filter(|(_, entry)| entry.kind == EntryKind::Batch).map(|(index, _)| index);
        indexes.zip(self.gather.payloads())
    }

    /// Replaces the given batches with descriptors, because they are written directly to their segments. `direct_appends` is
    /// sorted by entry index. Returns false and changes nothing if the write would grow or need too many I/O slices, which
    /// can happen because removing batches splits the remaining memory into more runs.
    pub fn use_direct_appends(&mut self, direct_appends: &[(usize, DirectAppend)]) -> bool {
        let size_before = self.size();
        let size_of =
            |(entry, direct_append): &(usize, DirectAppend)| direct_append.descriptor_size(self.entries[*entry].size as usize);
        let mut descriptors = AlignedBuffer::new(direct_appends.iter().map(size_of).sum());
        let mut left = direct_appends.iter().peekable();
        let (mut gather, mut at) = (Gather::default(), 0);
        for (index, batch) in self.batches() {
            let Some((_, direct_append)) = left.next_if(|(entry, _)| *entry == index) else {
                gather.add(batch.clone());
                continue;
            };
            let size = direct_append.descriptor_size(batch.size());
            direct_append.encode(batch.bytes(), &mut descriptors.bytes_mut()[at..at + size]);
            gather.add(descriptors.io_slice(at, size));
            at += size;
        }
        std::mem::swap(&mut self.gather, &mut gather);
        if self.size() > size_before || self.gather.slice_count_max() >= IOV_MAX {
            self.gather = gather;
            return false;
        }

        for (entry, direct_append) in direct_appends {
            self.entries[*entry].is_direct_append = true;
            self.direct_append_size += direct_append.size as usize;
        }
        true
    }

    /// Whether another payload of this size keeps the write within its limits (rule 1: at most 1024 I/O slices).
    pub fn has_capacity(&self, payload_size: usize, size_max: usize) -> bool {
        let slices = 1 + self.gather.slice_count_max() + 3;
        let header_size = header_block_count(self.entries.len() + 1) * BLOCK_SIZE;
        let size = header_size + self.gather.size() + payload_size + 2 * BLOCK_SIZE;
        !self.is_closed && slices <= IOV_MAX && (self.entries.is_empty() || size <= size_max)
    }

    pub fn header_size(&self) -> usize {
        header_block_count(self.entries.len()) * BLOCK_SIZE
    }

    /// Whether the write is small enough to be packed, with its batches directly after the last entry, in the same block.
    pub fn is_packed(&self) -> bool {
        self.packed_size() <= SLOT_SIZE
    }

    fn packed_size(&self) -> usize {
        (entries_end(self.entries.len()) + self.gather.payload_size()).next_multiple_of(BLOCK_SIZE)
    }

    /// Size of the whole journal write in bytes.
    pub fn size(&self) -> usize {
        if self.is_packed() { self.packed_size() } else { self.header_size() + self.gather.size() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::records::build::BatchBuilder;
    use crate::storage::types::{FilePosition, Offset, PartitionId, TopicId};

    /// Builds a group from adjacent batches of these sizes, and a direct append for every second batch.
    fn group_of(memory: &mut AlignedBuffer, sizes: &[usize]) -> (Group<()>, Vec<(usize, DirectAppend)>) {
        let (mut group, mut direct_appends, mut at) = (Group::default(), Vec::new(), 0);
        for (index, size) in sizes.iter().enumerate() {
            let batch = BatchBuilder::new().value(&vec![7; *size]).finish();
            memory.bytes_mut()[at..at + batch.len()].copy_from_slice(&batch);
            let id = PartitionId { topic: TopicId([1; 16]), index: index as u32 % 2 };
            let entry = Entry { size: batch.len() as u32, ..Entry::control(EntryKind::Batch, id, Offset(0), Offset(0)) };
            group.add(entry, Some(memory.io_slice(at, batch.len())), ());
            if index % 2 == 0 {
                direct_appends.push((
                    index,
                    DirectAppend {
                        segment: Offset(0),
                        written_from: FilePosition::START,
                        position: FilePosition::START,
                        size: batch.len() as u32,
                    },
                ));
            }
            at = (at + batch.len()).next_multiple_of(32);
        }
        (group, direct_appends)
    }

    #[test]
    fn direct_appends_never_make_a_journal_write_larger() {
        let mut memory = AlignedBuffer::new(4 << 20);
        for (sizes, count, is_smaller) in [([2000, 200], 200, false), ([6000, 200], 200, true), ([40_000, 4000], 40, true)] {
            let (mut group, direct_appends) = group_of(&mut memory, &sizes.repeat(count));
            let before = (group.size(), group.gather.slice_count_max());
            assert_eq!(group.use_direct_appends(&direct_appends), is_smaller, "{sizes:?}");
            assert_eq!(group.entries[0].is_direct_append, is_smaller);
            assert!(group.size() <= before.0 && (is_smaller || group.gather.slice_count_max() == before.1));
        }
    }

    #[test]
    fn direct_appends_are_declined_if_they_exceed_the_slice_limit() {
        let mut memory = AlignedBuffer::new(16 << 20);
        let (mut group, direct_appends) = group_of(&mut memory, &[12_000, 1500].repeat(500));
        assert!(!group.use_direct_appends(&direct_appends) && group.gather.slice_count_max() < IOV_MAX);
    }
}

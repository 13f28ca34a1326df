use super::commit_memory::SLOT_SIZE;
use super::deposit::Deposit;
use super::entry::{Entry, EntryKind};
use super::gather::Gather;
use super::header::{entries_end, header_block_count};
use crate::io::{AlignedBuffer, Piece, BLOCK_SIZE, PIECES_MAX};

/// Entries that will be one commit, with what their owner wants back when it is durable.
pub struct Group<T> {
    pub entries: Vec<Entry>,
    pub tags: Vec<T>,
    pub gather: Gather,
    /// Nothing may be added: the next entry begins another group.
    pub is_closed: bool,
    /// What stands in the place of batches that lie in their segments.
    pub(super) notes: Option<AlignedBuffer>,
    /// Of those batches, as far as they do.
    pub(super) deposited_size: usize,
}

impl<T> Default for Group<T> {
    fn default() -> Self {
        Self {
            entries: Vec::new(),
            tags: Vec::new(),
            gather: Gather::default(),
            is_closed: false,
            notes: None,
            deposited_size: 0,
        }
    }
}

impl<T> Group<T> {
    pub fn add(&mut self, entry: Entry, payload: Option<Piece>, lead: usize, tag: T) {
        debug_assert_eq!(payload.is_some(), entry.kind == EntryKind::Batch);
        if let Some(payload) = payload {
            self.gather.add_behind(lead, payload);
        }
        self.entries.push(entry);
        self.tags.push(tag);
    }

    /// Of the batches alone.
    #[must_use]
    pub fn payload_size(&self) -> usize {
        self.gather.payload_size()
    }

    /// These batches are written to their segments beside the commit, which has notes in their place: by the index of their entries, ascending. False,
    /// and nothing changes, where the commit would not become smaller: what lay between them in memory may be many pieces without them.
    pub fn deposit(&mut self, deposits: &[(usize, Deposit)]) -> bool {
        let size_before = self.size();
        let size_of = |(entry, deposit): &(usize, Deposit)| deposit.note_size(self.entries[*entry].size as usize);
        let mut notes = AlignedBuffer::new(deposits.iter().map(size_of).sum());
        let batches = self.entries.iter().enumerate().filter(|(_, entry)| entry.kind == EntryKind::Batch);
        let mut left = deposits.iter().peekable();
        let (mut gather, mut at) = (Gather::default(), 0);
        for ((index, _), (lead, batch)) in batches.zip(self.gather.payloads()) {
            let Some((_, deposit)) = left.next_if(|(entry, _)| *entry == index) else {
                gather.add_behind(*lead, *batch);
                continue;
            };
            let size = deposit.note_size(batch.size());
            deposit.encode(*batch, &mut notes.bytes_mut()[at..at + size]);
            gather.add(notes.piece(at, size));
            at += size;
        }
        std::mem::swap(&mut self.gather, &mut gather);
        if self.size() > size_before || self.gather.piece_bound() >= PIECES_MAX {
            self.gather = gather;
            return false;
        }
        self.notes = Some(notes);
        for (entry, deposit) in deposits {
            self.entries[*entry].is_deposited = true;
            self.deposited_size += deposit.size as usize;
        }
        true
    }

    /// True if one more payload of that size keeps the commit within its limits (rule 1: at most 1024 pieces).
    pub fn has_room(&self, payload_size: usize, size_max: usize) -> bool {
        let pieces = 1 + self.gather.piece_bound() + 3;
        let header_size = header_block_count(self.entries.len() + 1) * BLOCK_SIZE;
        let size = header_size + self.gather.size() + payload_size + 2 * BLOCK_SIZE;
        !self.is_closed && pieces <= PIECES_MAX && (self.entries.is_empty() || size <= size_max)
    }

    pub fn header_size(&self) -> usize {
        header_block_count(self.entries.len()) * BLOCK_SIZE
    }

    /// What is small is packed: its batches come right behind the last entry, in that block.
    pub fn is_packed(&self) -> bool {
        self.packed_size() <= SLOT_SIZE
    }

    fn packed_size(&self) -> usize {
        (entries_end(self.entries.len()) + self.gather.payload_size()).next_multiple_of(BLOCK_SIZE)
    }

    /// Of the whole commit, in bytes.
    pub fn size(&self) -> usize {
        if self.is_packed() {
            self.packed_size()
        } else {
            self.header_size() + self.gather.size()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::build::BatchBuilder;
    use crate::log::ids::{PartitionId, TopicId};

    /// Batches of these sizes one behind the other in memory; every other one lies in its segment.
    fn group_of(memory: &mut AlignedBuffer, sizes: &[usize]) -> (Group<()>, Vec<(usize, Deposit)>) {
        let (mut group, mut deposits, mut at) = (Group::default(), Vec::new(), 0);
        for (index, size) in sizes.iter().enumerate() {
            let batch = BatchBuilder::new().value(&vec![7; *size]).finish();
            memory.bytes_mut()[at..at + batch.len()].copy_from_slice(&batch);
            let id = PartitionId { topic: TopicId([1; 16]), index: index as u32 % 2 };
            let entry = Entry { size: batch.len() as u32, ..Entry::control(EntryKind::Batch, id, 0, 0) };
            group.add(entry, Some(memory.piece(at, batch.len())), 0, ());
            if index % 2 == 0 {
                deposits.push((index, Deposit { segment: 0, written_from: 0, position: 0, size: batch.len() as u32 }));
            }
            at = (at + batch.len()).next_multiple_of(32);
        }
        (group, deposits)
    }

    #[test]
    fn a_commit_is_never_larger_for_its_deposits() {
        let mut memory = AlignedBuffer::new(4 << 20);
        for (sizes, count, is_smaller) in [([2000, 200], 200, false), ([6000, 200], 200, true), ([40_000, 4000], 40, true)] {
            let (mut group, deposits) = group_of(&mut memory, &sizes.repeat(count));
            let before = (group.size(), group.gather.piece_bound());
            assert_eq!(group.deposit(&deposits), is_smaller, "{sizes:?}");
            assert_eq!(group.entries[0].is_deposited, is_smaller);
            assert!(group.size() <= before.0 && (is_smaller || group.gather.piece_bound() == before.1));
        }
    }

    #[test]
    fn neighbours_with_leads_stay_one_run_beside_a_deposit() {
        let mut memory = AlignedBuffer::new(1 << 20);
        let (mut group, deposits) = group_of(&mut memory, &[400_000]);
        for index in 0..5 {
            group.add(group.entries[0], Some(memory.piece(500_000 + index * 53_000, 50_000)), 2990, ());
        }
        assert!(group.deposit(&deposits));
        assert_eq!(group.gather.piece_bound(), 2 * 3, "theirs, and the note's");
    }

    #[test]
    fn a_commit_has_no_more_pieces_for_its_deposits_than_one_write_takes() {
        let mut memory = AlignedBuffer::new(16 << 20);
        let (mut group, deposits) = group_of(&mut memory, &[12_000, 1500].repeat(500));
        assert!(!group.deposit(&deposits) && group.gather.piece_bound() < PIECES_MAX);
    }
}

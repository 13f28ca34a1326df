//! Memory owned by writes to the write-ahead journal: header blocks, edge blocks, and full copies of small (*packed*) writes. An
//! *edge block* is the copy of a block that a batch shares with unrelated bytes, which another thread may still change.
//!
//! A small write is copied into one of a few reusable slots, so that the device sees one contiguous range instead of one per
//! batch (decision 0037). A large write references its batches in place and needs a
//! buffer only for its header and edge blocks.

use crate::io::{AlignedBuffer, LARGE_PAGE_SIZE, SharedSlice};

/// Journal writes up to this size are copied entirely.
pub(super) const SLOT_SIZE: usize = 32 << 10;

pub(super) struct WriteMemory {
    slots: AlignedBuffer,
    /// Positions of the free slots.
    free: Vec<usize>,
    spare: Vec<AlignedBuffer>,
    spare_count_max: usize,
}

/// The memory that one journal write holds until it completes.
pub(super) enum WriteBuffer {
    Slot(usize),
    Buffer(AlignedBuffer),
}

impl WriteMemory {
    #[must_use]
    pub fn new(depth: usize, journal_size: u64) -> Self {
        // One slot per in-flight write, plus one for a commit marker written alongside them.
        let count = depth + 1;
        // A huge page is one contiguous range for the device. Without it, each block of a small write is a separate one
        // (decision 0023). A tiny journal, as in the simulators, is not worth zeroing one.
        let slots = AlignedBuffer::new((count * SLOT_SIZE).max(LARGE_PAGE_SIZE.min(journal_size as usize)));
        Self { slots, free: (0..count).map(|slot| slot * SLOT_SIZE).collect(), spare: Vec::new(), spare_count_max: count }
    }

    /// Takes a slot for a packed write. There are never more writes in flight than slots.
    pub fn slot(&mut self) -> WriteBuffer {
        WriteBuffer::Slot(self.free.pop().expect("there must be a slot for each in-flight write and the commit marker"))
    }

    pub fn buffer(&mut self, size: usize) -> AlignedBuffer {
        let fitting = self.spare.iter().position(|buffer| buffer.size() >= size);
        let spare = fitting.map(|at| self.spare.swap_remove(at));
        spare.unwrap_or_else(|| AlignedBuffer::new(size.next_power_of_two()))
    }

    pub fn release(&mut self, allocation: WriteBuffer) {
        match allocation {
            WriteBuffer::Slot(at) => self.free.push(at),
            WriteBuffer::Buffer(buffer) if self.spare.len() < self.spare_count_max => self.spare.push(buffer),
            WriteBuffer::Buffer(_) => {}
        }
    }

    pub fn bytes_mut<'a>(&'a mut self, allocation: &'a mut WriteBuffer) -> &'a mut [u8] {
        match allocation {
            WriteBuffer::Slot(at) => &mut self.slots.bytes_mut()[*at..*at + SLOT_SIZE],
            WriteBuffer::Buffer(buffer) => buffer.bytes_mut(),
        }
    }

    #[must_use]
    pub fn slice(&self, allocation: &WriteBuffer, from: usize, size: usize) -> SharedSlice {
        match allocation {
            WriteBuffer::Slot(at) => self.slots.io_slice(at + from, size),
            WriteBuffer::Buffer(buffer) => buffer.io_slice(from, size),
        }
    }
}

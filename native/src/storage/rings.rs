//! Tracks which slots of a shard's input rings are still needed, and releases the rest. A *ring* is a circular buffer in shared
//! memory, through which other threads send batches to the shard's thread, one per *slot*.
//!
//! A slot is *pinned* once for its journal write and once for its segment write (durability.md rule 7). Memory below the ring's
//! *floor* may be reused, so the floor never passes a pinned slot. It also stays behind by the size of the ring's *cache*, so
//! that consumers can read recent batches from memory. The rest of the ring is its *window*, which limits the slots that wait for
//! the disk. A ring of 512 MiB with a cache of 448 MiB makes producers wait after 64 MiB (see `ring/layout.rs`).
//!
//! A follower receives its batches outside the rings, in memory that other threads cannot read. While a partition has consumers,
//! its batches are also copied to the *follower ring*, from which they are served like a leader's. Nothing else depends on those
//! copies, so they are never pinned.

use super::JournalTag;
use super::partitions::Partitions;
use crate::io::SharedSlice;
use crate::ring::{RingReader, RingWriter, Slot};
use crate::storage::journal::writer::Journal;
use crate::storage::log::partition::{BatchMemory, HotBatch};
use crate::storage::types::Offset;
use std::collections::VecDeque;
use std::ops::{Index, IndexMut, Range};

/// The most batches that a ring keeps for readers. Each takes about 80 bytes outside the ring, so tiny ones would double its memory.
const UNPINNED_SLOTS_MAX: u64 = 500_000;

struct PinnedSlot {
    /// The slot's position in the ring.
    position: u64,
    end: u64,
    pins: u32,
    partition: u32,
}

pub struct ShardRing {
    pub reader: RingReader,
    pinned: VecDeque<PinnedSlot>,
    /// The number of the first slot in `pinned`.
    first: u64,
    /// The number of the first slot that may still be pinned. A slot that has lost its last pin is never pinned again.
    first_pinned: u64,
    /// Everything below this ring position has been read and is unpinned.
    unpinned: u64,
}

impl ShardRing {
    #[must_use]
    pub fn new(reader: RingReader) -> Self {
        let unpinned = reader.read_position();
        Self { reader, pinned: VecDeque::new(), first: 0, first_pinned: 0, unpinned }
    }

    /// Registers a slot that was just read and returns its number. The slot starts with one pin, held while the append is
    /// validated.
    pub fn add(&mut self, slot: &Slot, partition: u32) -> u64 {
        assert!(self.unpinned <= slot.position, "slots must be read in ring order");
        self.pinned.push_back(PinnedSlot { position: slot.position, end: slot.end, pins: 1, partition });
        self.first + self.pinned.len() as u64 - 1
    }

    pub fn pin(&mut self, number: u64) {
        let pins = &mut self.pinned[(number - self.first) as usize].pins;
        assert!(*pins > 0, "a slot that has lost its last pin may already be overwritten");
        *pins += 1;
    }

    pub fn unpin(&mut self, number: u64) {
        let pins = &mut self.pinned[(number - self.first) as usize].pins;
        assert!(*pins > 0, "a slot was unpinned more often than it was pinned");
        *pins -= 1;
        if number == self.first_pinned {
            self.skip_unpinned();
        }
    }

    /// Advances past unpinned slots. This runs on every unpin, not only on reclaim, because memory pressure is checked right
    /// after a write frees slots.
    fn skip_unpinned(&mut self) {
        while self.pinned.get((self.first_pinned - self.first) as usize).is_some_and(|slot| slot.pins == 0) {
            self.first_pinned += 1;
        }
        let oldest_pinned = self.pinned.get((self.first_pinned - self.first) as usize);
        self.unpinned = oldest_pinned.map_or(self.reader.read_position(), |slot| slot.position);
    }

    #[must_use]
    pub fn position_of(&self, number: u64) -> u64 {
        self.pinned[(number - self.first) as usize].position
    }

    /// The partition and number of the oldest pinned slot, which holds back all later ones.
    #[must_use]
    pub fn oldest_pinned(&self) -> Option<(u32, u64)> {
        self.pinned.get((self.first_pinned - self.first) as usize).map(|slot| (slot.partition, self.first_pinned))
    }

    /// Bytes of the ring that are held up by pending writes.
    #[must_use]
    pub fn pinned_size(&self) -> u64 {
        self.reader.read_position() - self.unpinned
    }

    /// Advances the floor as far as the pins allow. It keeps the ring's cache, and the newest half of its window. Calls `dropped`
    /// with the partition and end position of each released slot.
    pub fn reclaim(&mut self, mut dropped: impl FnMut(u32, u64)) {
        self.skip_unpinned();
        // Moving the floor means checking the position that each reading thread still uses, so it moves in steps.
        let step = self.reader.window_size() / 2048;
        let kept = self.reader.read_position().saturating_sub(self.reader.window_size() / 2) / step * step;
        self.release(self.unpinned.min(kept), &mut dropped);
        // A thread is waiting for space to write a slot. Give up the newest half of the window too, because the slot, and the
        // padding that keeps it from wrapping around the ring's end, may need more than the other half.
        if self.reader.wanted_head().is_some() {
            self.release(self.unpinned, &mut dropped);
        }
    }

    /// Releases the slots below `cache_end` that do not fit in the cache.
    fn release(&mut self, cache_end: u64, dropped: &mut impl FnMut(u32, u64)) {
        assert!(cache_end <= self.unpinned, "the floor must not pass a pinned slot");
        let mut floor = cache_end.saturating_sub(self.reader.memory().cache_size());
        while let Some(slot) = self.pinned.front() {
            if slot.end > floor && self.first_pinned - self.first <= UNPINNED_SLOTS_MAX {
                // Only whole slots are released.
                floor = floor.min(slot.position);
                break;
            }
            dropped(slot.partition, slot.end);
            self.pinned.pop_front();
            self.first += 1;
        }
        if floor > self.reader.floor() || self.reader.needs_reclaim() {
            self.reader.advance_floor(floor);
        }
    }
}

/// A shard's input rings, indexed in the order they were attached.
#[derive(Default)]
pub struct Rings {
    rings: Vec<ShardRing>,
    /// The index and the writer of the follower ring.
    follower_ring: Option<(u32, RingWriter)>,
}

impl Rings {
    pub fn attach(&mut self, reader: RingReader) -> u32 {
        self.rings.push(ShardRing::new(reader));
        self.count() - 1
    }

    pub fn attach_follower_ring(&mut self, writer: RingWriter, reader: RingReader) -> u32 {
        let index = self.attach(reader);
        self.follower_ring = Some((index, writer));
        index
    }

    /// Copies a batch to the follower ring. Returns `None` if it does not fit, and consumers then read it from its segment.
    pub fn copy_for_consumers(&mut self, partition: u32, offsets: Range<Offset>, batch: &SharedSlice) -> Option<HotBatch> {
        let (index, writer) = self.follower_ring.as_mut()?;
        let claim = writer.try_claim(batch.size())?;
        claim.write(batch.bytes());
        writer.publish(claim, partition, 0, 0);
        let ring = &mut self.rings[*index as usize];
        let slot = ring.reader.next().expect("a slot was just published");
        let number = ring.add(&slot, partition);
        ring.unpin(number);
        Some(HotBatch { base: offsets.start, next: offsets.end, ring: *index, ring_position: slot.position, slice: slot.payload })
    }

    pub fn count(&self) -> u32 {
        self.rings.len() as u32
    }

    pub fn iter(&self) -> impl Iterator<Item = (u32, &ShardRing)> {
        (0..).zip(&self.rings)
    }

    /// Returns true if every ring allows the thread to sleep.
    pub fn before_sleep(&mut self) -> bool {
        self.rings.iter_mut().all(|ring| ring.reader.before_sleep())
    }

    pub fn after_wake(&mut self) {
        self.rings.iter_mut().for_each(|ring| ring.reader.after_wake());
    }

    pub fn pin(&mut self, memory: &BatchMemory) {
        if let BatchMemory::Ring { ring, slot } = memory {
            self[*ring].pin(*slot);
        }
    }

    pub fn unpin(&mut self, memory: &BatchMemory) {
        if let BatchMemory::Ring { ring, slot } = memory {
            self[*ring].unpin(*slot);
        }
    }

    /// Releases the slots that are no longer needed, and drops their batches from each partition's list of the batches that can
    /// be read from ring memory.
    pub fn reclaim(&mut self, partitions: &mut Partitions) {
        for (index, ring) in self.rings.iter_mut().enumerate() {
            ring.reclaim(|partition, end| {
                if let Some(state) = partitions.get_mut(partition) {
                    state.log_mut().evict_hot(index as u32, end);
                }
            });
        }
    }

    /// Checks that there is one pin for each waiting append, each unwritten batch and each unacknowledged journal entry that
    /// lies in a ring. A missing pin lets a producer overwrite the batch, and a surplus one blocks the ring forever.
    pub fn check_invariants(&self, partitions: &Partitions, journal: &Journal<JournalTag>) {
        let waiting = partitions.iter().flat_map(|(_, state)| state.waiting().iter().map(|append| &append.memory));
        let unwritten = partitions.iter().flat_map(|(_, state)| state.unwritten().iter().map(|batch| &batch.memory));
        let journaled = journal.pending().filter_map(|tag| match tag {
            JournalTag::Batch { memory, .. } => Some(memory),
            _ => None,
        });
        let needed =
            waiting.chain(unwritten).chain(journaled).filter(|memory| matches!(memory, BatchMemory::Ring { .. })).count();
        let slots = self.rings.iter().flat_map(|ring| ring.pinned.range((ring.first_pinned - ring.first) as usize..));
        assert_eq!(slots.map(|slot| slot.pins as usize).sum::<usize>(), needed, "ring pins differ from the batches in use");
    }
}

impl Index<u32> for Rings {
    type Output = ShardRing;

    fn index(&self, index: u32) -> &ShardRing {
        &self.rings[index as usize]
    }
}

impl IndexMut<u32> for Rings {
    fn index_mut(&mut self, index: u32) -> &mut ShardRing {
        &mut self.rings[index as usize]
    }
}

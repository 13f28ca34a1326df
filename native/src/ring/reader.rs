//! The consumer's side of a ring, the buffer in shared memory through which other threads send batches to a shard.
//!
//! Reading a slot does not free it, because the batch is written to disk and sent to readers from where it is. So there are four
//! positions, with `head <= floor <= read <= tail`:
//!
//! - `tail`: producers have published the slots below it.
//! - `read`: `next` has returned the slots below it.
//! - `floor`: the consumer no longer needs the slots below it, and says so with `advance_floor`.
//! - `head`: producers may overwrite the memory below it. It trails the floor while another thread reads there under a *lease*.
//!
//! A *doorbell* is the eventfd that wakes a sleeping thread.

use super::RingError;
use super::header::Header;
use super::layout::{SLOT_HEADER_SIZE, STATE_HOLE, STATE_PAD, STATE_PUBLISHED, SlotHeader, slot_size};
use super::memory::RingMemory;
use super::sync::full_fence;
use crate::io::{Doorbell, SharedSlice};
use std::sync::Arc;

/// The consumer of a ring. It is also the ring's owner: it reads the slots and decides when their memory is freed.
///
/// Runs on the shard thread.
pub struct RingReader {
    memory: RingMemory,
    /// The end of the last slot returned or skipped.
    read: u64,
    /// The tail as last loaded. The actual tail may be higher.
    tail: u64,
    floor: u64,
    head: u64,
    reclaim_count: u64,
    /// The doorbell of each producer.
    producers: Vec<Arc<Doorbell>>,
}

/// A published slot. Its bytes stay unchanged until the floor moves past `position`, or longer under a lease.
#[derive(Clone, Debug)]
pub struct Slot {
    /// Position of the slot header.
    pub position: u64,
    /// Position of the next slot.
    pub end: u64,
    pub target: u32,
    pub flags: u32,
    pub request_id: u64,
    pub payload: SharedSlice,
}

impl RingReader {
    /// # Safety
    /// The requirements of `RingMemory::attach` apply. The ring must have no other consumer while this one exists.
    pub unsafe fn attach(memory: *mut u8, size: usize) -> Result<Self, RingError> {
        // SAFETY: guaranteed by the caller.
        unsafe { RingMemory::attach(memory, size).map(|memory| Self::new(memory)) }
    }

    /// Resumes at the `read_position` that the previous consumer stored in the header.
    ///
    /// # Safety
    /// The ring must have no other consumer while this one exists.
    pub unsafe fn new(memory: RingMemory) -> Self {
        let header = memory.header();
        let (read, tail) = (header.read_position(), header.tail());
        let (floor, head) = (header.floor(), header.head());
        header.wake();
        Self { memory, read, tail, floor, head, reclaim_count: 0, producers: Vec::new() }
    }

    /// Adds the doorbell of the next producer. It rings when that producer is waiting and can continue.
    #[must_use]
    pub fn with_doorbell(mut self, producer: Arc<Doorbell>) -> Self {
        self.producers.push(producer);
        self
    }

    /// Returns the next published slot, skipping holes and padding. Advances only the local read position.
    #[allow(clippy::should_implement_trait)] // Not an iterator: `None` only means that no slot is available yet.
    pub fn next(&mut self) -> Option<Slot> {
        while self.has_more() {
            let (position, header) = (self.read, self.memory.read_slot_header(self.read));
            self.read = self.end_of(position, header);
            match header.state {
                STATE_PUBLISHED => return Some(self.slot(position, header)),
                STATE_HOLE | STATE_PAD => {}
                state => panic!("the producer published an invalid slot: state {state} at position {position}"),
            }
        }
        None
    }

    fn has_more(&mut self) -> bool {
        if self.read == self.tail {
            self.tail = self.header().tail();
        }
        self.read != self.tail
    }

    fn end_of(&self, position: u64, header: SlotHeader) -> u64 {
        let end = position + slot_size(header.size as usize) as u64;
        assert!(end <= self.tail, "slot of {} bytes at position {position} crosses the tail {}", header.size, self.tail);
        end
    }

    fn slot(&self, position: u64, header: SlotHeader) -> Slot {
        let payload = self.memory.slice_at(position + SLOT_HEADER_SIZE as u64, header.size as usize);
        Slot { position, end: self.read, target: header.target, flags: header.flags, request_id: header.request_id, payload }
    }

    /// The end of the last slot returned, or of any holes and padding skipped after it.
    #[must_use]
    pub fn read_position(&self) -> u64 {
        self.read
    }

    /// Releases everything below `floor`. Memory below both the floor and every lease may then be overwritten, and a waiting
    /// producer is woken if its claim now fits. The floor never moves back. Calling this again with the same floor frees
    /// whatever leases have released in the meantime. Call it once per wake-up, not per slot: it costs two fences and a scan
    /// of all leases.
    pub fn advance_floor(&mut self, floor: u64) {
        assert!(floor <= self.read, "floor {floor} is above the read position {}", self.read);
        self.floor = self.floor.max(floor);
        self.header().store_read_position(self.read);
        self.reclaim();
    }

    fn reclaim(&mut self) {
        let reclaimed = self.header().reclaim(self.floor, full_fence);
        self.head = reclaimed.head;
        self.reclaim_count += 1;
        if reclaimed.must_wake_producer {
            let wake = |producer| self.producers.get(producer).into_iter().for_each(|doorbell: &Arc<Doorbell>| doorbell.ring());
            self.header().claims().wake_producers(&self.memory, wake);
        }
    }

    /// Whether a reclaim at the same floor may free space or wake a producer.
    #[must_use]
    pub fn needs_reclaim(&self) -> bool {
        self.head < self.floor || (1..=self.head).contains(&self.header().wanted_head())
    }

    /// Waits for the claims that other threads have open, which may hide published slots. Each lasts for one copy.
    pub fn await_open_claims(&self) {
        let end = self.header().claims().end(&self.memory);
        while self.header().tail() < end {
            std::thread::yield_now();
        }
    }

    /// Announces that this thread is about to stop polling. Returns true if it may sleep until its doorbell rings. Also
    /// frees memory released by leases, because no reclaim will run until the next wake-up.
    pub fn before_sleep(&mut self) -> bool {
        self.tail = self.header().prepare_to_sleep(full_fence);
        if self.read != self.tail {
            self.after_wake();
            return false;
        }
        self.header().store_read_position(self.read);
        self.reclaim();
        true
    }

    /// Clears the sleeping flag so that producers stop ringing the doorbell. Call it after every wake-up, before reading.
    pub fn after_wake(&mut self) {
        self.header().wake();
    }

    /// The head that a blocked claim is waiting for, if it has not been reached yet. An owner that retains slots for live
    /// readers must release them up to this position. That can be half of the ring, since a quarter-ring claim may need a
    /// quarter of padding. The owner must check again after `before_sleep`, whose fence guarantees that either the wait is
    /// visible here or the producer rings the doorbell.
    #[must_use]
    pub fn wanted_head(&self) -> Option<u64> {
        Some(self.header().wanted_head()).filter(|&wanted| wanted > self.head)
    }

    /// Rejects further claims. Slots that are already published can still be read.
    pub fn close(&mut self) {
        self.header().close();
        self.producers.iter().for_each(|producer| producer.ring());
    }

    /// Whether the producer has ended and every slot it published has been read.
    pub fn is_drained(&mut self) -> bool {
        self.header().has_ended() && !self.has_more()
    }

    /// The position below which the producer may reuse memory.
    #[must_use]
    pub fn head(&self) -> u64 {
        self.head
    }

    #[must_use]
    pub fn floor(&self) -> u64 {
        self.floor
    }

    #[must_use]
    pub fn window_size(&self) -> u64 {
        self.memory.window_size()
    }

    /// Bytes that have been published but not yet freed.
    #[must_use]
    pub fn used(&self) -> u64 {
        self.header().tail() - self.head
    }

    /// Number of reclaims so far, each of which scans all leases. The benchmark reports it per megabyte.
    #[must_use]
    pub fn reclaim_count(&self) -> u64 {
        self.reclaim_count
    }

    /// The block-aligned data area. Every slice of this ring lies within it.
    #[must_use]
    pub fn data(&self) -> &SharedSlice {
        self.memory.data()
    }

    #[must_use]
    pub fn memory(&self) -> &RingMemory {
        &self.memory
    }

    fn header(&self) -> &Header {
        self.memory.header()
    }
}

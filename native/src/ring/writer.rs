//! The producers of a ring. A shard has one ring for the batches of all threads, so that memory is linear in the threads.
//!
//! As in Linux's BPF ring buffer, a lock is held only to allocate a slot, and not while it is filled:
//!
//! 1. Under the lock, a producer claims the slot after the newest claim.
//! 2. It copies its batch into the slot.
//! 3. Under the lock, it marks the slot as published, and moves the tail up to the oldest claim that is still open.
//!
//! The consumer reads up to the tail without the lock. An open claim delays all later slots, so it never outlasts a native call.
//! The producer that moves the tail must wake the consumer, even if it has only aborted its own claim.
//!
//! A ring is a queue in shared memory, and its consumer is the thread of a *shard*, which stores partitions. The consumer frees
//! space by advancing the *head*. A producer that finds the ring full joins a queue (`waiters.rs`), and space is reserved for it
//! ahead of later producers. Its *doorbell*, an eventfd, wakes it when its claim fits.

use super::header::Header;
use super::layout::{
    SLOT_HEADER_SIZE, STATE_CLAIMED, STATE_HOLE, STATE_PAD, STATE_PUBLISHED, SlotHeader, THREADS_MAX, payload_size_max, slot_size,
};
use super::memory::RingMemory;
use super::sync::full_fence;
use super::waiters::Waiters;
use super::{ClaimError, RingError};
use crate::io::{Doorbell, SharedSlice};
use std::sync::Arc;

/// The state that the producers share under the ring's lock.
pub(super) struct Claims {
    /// Bytes claimed after the tail.
    open_size: u64,
    waiters: Waiters,
}

impl Claims {
    pub fn new() -> Self {
        Self { open_size: 0, waiters: Waiters::new() }
    }

    /// The position of the next claim.
    pub fn end(&self, memory: &RingMemory) -> u64 {
        memory.header().tail() + self.open_size
    }

    /// The padding before a new slot: the rest of the data area if the slot would cross its end, otherwise 0.
    fn pad_before(&self, memory: &RingMemory, size: u64) -> u64 {
        Some(memory.size_to_end(self.end(memory))).filter(|rest| size > *rest).unwrap_or(0)
    }

    /// The head at which the producer may claim a slot of this size.
    fn needed_head(&self, memory: &RingMemory, producer: usize, size: u64) -> u64 {
        let needed = self.waiters.reserved_before(producer) + self.pad_before(memory, size) + size;
        (self.end(memory) + needed).saturating_sub(memory.capacity())
    }

    /// Tells the consumer which head the first blocked producer needs. Returns true if a producer is blocked and that head has
    /// changed.
    fn announce_wait(&self, memory: &RingMemory) -> bool {
        let first = self.waiters.first_blocked();
        // At least 1, because 0 means that no producer is waiting.
        let wanted_head = first.map_or(0, |(producer, size)| self.needed_head(memory, producer, size).max(1));
        let before = memory.header().wanted_head();
        memory.header().wait_for_head(wanted_head, full_fence);
        first.is_some() && wanted_head != before
    }

    /// Called by the consumer once it has reached the wanted head. Calls `wake` for each producer whose claim now fits.
    pub fn wake_producers(&mut self, memory: &RingMemory, wake: impl Fn(usize)) {
        if self.waiters.is_empty() {
            // A producer in TypeScript is the ring's only one, and does not queue.
            return wake(0);
        }
        while let Some((producer, size)) = self.waiters.first_blocked() {
            if self.needed_head(memory, producer, size) > memory.header().head() {
                break;
            }
            self.waiters.on_woken(producer);
            wake(producer);
        }
        self.announce_wait(memory);
    }

    fn allocate(&mut self, memory: &RingMemory, payload_size: usize, state: u32) -> u64 {
        let position = self.end(memory);
        let header = SlotHeader { size: payload_size as u32, state, target: 0, flags: 0, request_id: 0, reserved: 0 };
        memory.write_slot_header(position, header);
        self.open_size += slot_size(payload_size) as u64;
        position
    }
}

/// One thread's handle for writing to a ring.
#[derive(Clone)]
pub struct RingWriter {
    memory: RingMemory,
    /// The thread's number. The thread has two writers with this number: one for the requests that Rust serves, and one for
    /// JavaScript.
    producer: usize,
    consumer: Option<Arc<Doorbell>>,
}

/// Ring memory to fill and then publish or abort. Dropping a claim stalls the ring permanently.
#[must_use]
#[derive(Debug)]
pub struct Claim {
    position: u64,
    payload: SharedSlice,
}

impl Claim {
    #[must_use]
    pub fn size(&self) -> usize {
        self.payload.size()
    }

    /// Copies `bytes` to the start of the slot.
    pub fn write(&self, bytes: &[u8]) {
        // SAFETY: the ring gives a claimed slot to no reader, and a claim lends its bytes only through `fill`, which is
        // exclusive.
        unsafe { self.payload.write(0, bytes) }
    }

    pub fn fill(&mut self, fill: impl FnOnce(&mut [u8])) {
        // SAFETY: as in `write`.
        unsafe { self.payload.modify(fill) }
    }

    /// Position of the slot header.
    #[must_use]
    pub fn position(&self) -> u64 {
        self.position
    }
}

impl RingWriter {
    /// # Safety
    /// The requirements of `RingMemory::attach` and `new` apply.
    pub unsafe fn attach(memory: *mut u8, size: usize) -> Result<Self, RingError> {
        // SAFETY: guaranteed by the caller.
        unsafe { RingMemory::attach(memory, size).map(|memory| Self::new(memory)) }
    }

    /// # Safety
    /// TypeScript's own `RingWriter`, which takes no lock, must not write to the ring while this one exists.
    pub unsafe fn new(memory: RingMemory) -> Self {
        Self { memory, producer: 0, consumer: None }
    }

    #[must_use]
    pub fn for_producer(self, producer: usize) -> Self {
        assert!(producer < THREADS_MAX, "a ring has at most {THREADS_MAX} producers");
        Self { producer, ..self }
    }

    /// Sets the doorbell to ring when the consumer is asleep and has work to do.
    #[must_use]
    pub fn with_doorbell(mut self, consumer: Arc<Doorbell>) -> Self {
        self.consumer = Some(consumer);
        self
    }

    /// Claims a slot. After `WouldBlock`, the producer keeps a reservation until it has used that or calls `stop_waiting`.
    pub fn claim(&mut self, payload_size: usize) -> Result<Claim, ClaimError> {
        let (mut claims, size) = (self.header().claims(), slot_size(payload_size) as u64);
        let was_waiting = claims.waiters.contains(self.producer);
        let mut result = self.claim_locked(&mut claims, payload_size);
        if matches!(result, Err(ClaimError::WouldBlock)) {
            claims.waiters.on_blocked(self.producer, size, self.memory.window_size() / THREADS_MAX as u64);
            self.on_waiters_changed(&claims);
            // The consumer may have freed space before it could see the wait.
            result = self.claim_locked(&mut claims, payload_size);
            if result.is_ok() && !was_waiting {
                claims.waiters.remove(self.producer);
            }
        } else if !was_waiting {
            return result;
        }
        if result.is_ok() {
            claims.waiters.on_claimed(self.producer, size);
        }
        self.on_waiters_changed(&claims);
        result
    }

    /// Like `claim`, but never waits, and leaves the space to another writer of this thread that does.
    pub fn try_claim(&mut self, payload_size: usize) -> Option<Claim> {
        let mut claims = self.header().claims();
        (!claims.waiters.contains(self.producer)).then(|| self.claim_locked(&mut claims, payload_size).ok()).flatten()
    }

    fn claim_locked(&self, claims: &mut Claims, payload_size: usize) -> Result<Claim, ClaimError> {
        let (memory, size) = (&self.memory, slot_size(payload_size) as u64);
        if payload_size > payload_size_max(memory.window_size() as usize) {
            return Err(ClaimError::TooLarge);
        }
        if self.header().is_closed() {
            return Err(ClaimError::Closed);
        }
        if self.header().head() < claims.needed_head(memory, self.producer, size) {
            return Err(ClaimError::WouldBlock);
        }
        let pad = claims.pad_before(memory, size);
        if pad > 0 {
            claims.allocate(memory, pad as usize - SLOT_HEADER_SIZE, STATE_PAD);
        }
        let position = claims.allocate(memory, payload_size, STATE_CLAIMED);
        Ok(Claim { position, payload: memory.slice_at(position + SLOT_HEADER_SIZE as u64, payload_size) })
    }

    /// Whether a writer of this thread is waiting for space.
    #[must_use]
    pub fn is_waiting(&self) -> bool {
        self.header().wanted_head() != 0 && self.header().claims().waiters.contains(self.producer)
    }

    pub fn stop_waiting(&mut self) {
        let mut claims = self.header().claims();
        claims.waiters.remove(self.producer);
        self.on_waiters_changed(&claims);
    }

    /// Only the consumer can free space and wake the next producer.
    fn on_waiters_changed(&self, claims: &Claims) {
        self.ring_if(claims.announce_wait(&self.memory) && self.header().is_consumer_asleep());
    }

    /// Publishes the claim. The consumer sees it once all older claims are published or aborted. Returns true if the
    /// tail has moved and the consumer is asleep. In that case this writer rings the doorbell if it has one, and otherwise the
    /// caller must wake the consumer.
    pub fn publish(&mut self, claim: Claim, target: u32, flags: u32, request_id: u64) -> bool {
        let size = claim.payload.size() as u32;
        self.finish_claim(&claim, SlotHeader { size, state: STATE_PUBLISHED, target, flags, request_id, reserved: 0 })
    }

    /// Turns the claim into a hole that the consumer skips. The return value is as for `publish`.
    pub fn abort(&mut self, claim: Claim) -> bool {
        let size = claim.payload.size() as u32;
        self.finish_claim(&claim, SlotHeader { size, state: STATE_HOLE, target: 0, flags: 0, request_id: 0, reserved: 0 })
    }

    fn finish_claim(&mut self, claim: &Claim, header: SlotHeader) -> bool {
        let mut claims = self.header().claims();
        self.memory.write_slot_header(claim.position, header);
        let (before, end) = (self.header().tail(), claims.end(&self.memory));
        let mut tail = before;
        while let Some(slot) = (tail < end).then(|| self.memory.read_slot_header(tail)).filter(|slot| slot.state != STATE_CLAIMED)
        {
            tail += slot_size(slot.size as usize) as u64;
        }
        claims.open_size = end - tail;
        let is_consumer_asleep = tail > before && self.header().publish(tail, full_fence);
        drop(claims);
        self.ring_if(is_consumer_asleep);
        is_consumer_asleep
    }

    fn ring_if(&self, is_consumer_asleep: bool) {
        if let (true, Some(consumer)) = (is_consumer_asleep, &self.consumer) {
            consumer.ring();
        }
    }

    /// Signals that nothing more will be published. Open claims are lost.
    pub fn end(&mut self) {
        self.header().end();
        full_fence();
        self.ring_if(self.header().is_consumer_asleep());
    }

    fn header(&self) -> &Header {
        self.memory.header()
    }
}

use super::header::Header;
use super::layout::{
    payload_size_max, slot_size, SlotHeader, SLOT_HEADER_SIZE, STATE_CLAIMED, STATE_HOLE, STATE_PAD, STATE_PUBLISHED,
};
use super::memory::RingMemory;
use super::sync::full_fence;
use super::{ClaimError, RingError};
use crate::io::{Doorbell, SharedSlice};
use std::sync::Arc;

/// The producer of a ring.
///
/// Claims are allocated in ring order but may be published or aborted in any order. Each slot's header records whether it is
/// still open, and the tail stops at the oldest open claim.
///
/// Used by a single thread. The producer is finished once it calls `end`, or when its thread dies and the supervisor
/// declares it dead.
pub struct RingWriter {
    memory: RingMemory,
    /// Position of the next claim. The bytes from the tail to here are claimed.
    claimed: u64,
    /// The tail as last stored: the end of what the consumer can see.
    tail: u64,
    /// The head as last loaded. The actual head may be higher.
    head: u64,
    /// The head at which the smallest blocked claim fits, as last stored. 0 if no claim is waiting.
    wanted_head: u64,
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
        // SAFETY: the ring gives a claimed slot to no reader, and a claim lends its bytes only through `fill`, which is exclusive.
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
    /// The requirements of `RingMemory::attach` apply. The ring must have no other producer while this one exists.
    pub unsafe fn attach(memory: *mut u8, size: usize) -> Result<Self, RingError> {
        // SAFETY: guaranteed by the caller.
        unsafe { RingMemory::attach(memory, size).map(|memory| Self::new(memory)) }
    }

    /// # Safety
    /// The ring must have no other producer while this one exists.
    pub unsafe fn new(memory: RingMemory) -> Self {
        let (tail, head) = (memory.header().tail(), memory.header().head());
        Self { memory, claimed: tail, tail, head, wanted_head: 0, consumer: None }
    }

    /// Sets the doorbell to ring when the consumer is asleep and has work to do.
    #[must_use]
    pub fn with_doorbell(mut self, consumer: Arc<Doorbell>) -> Self {
        self.consumer = Some(consumer);
        self
    }

    /// Takes over from another writer on the same thread by reloading the ring's positions. Two writers may alternate as
    /// long as each publishes or aborts all its claims before the other continues. Returns false if the other writer has
    /// priority, because it is waiting for space or has not retried since space was freed.
    pub fn resume(&mut self) -> bool {
        if self.claimed > self.tail {
            return true;
        }
        self.tail = self.header().tail();
        self.claimed = self.tail;
        self.head = self.header().head();
        self.header().wanted_head() == 0
    }

    /// Whether a writer is waiting for free space.
    #[must_use]
    pub fn has_waiter(&self) -> bool {
        self.header().wanted_head() != 0
    }

    pub fn claim(&mut self, payload_size: usize) -> Result<Claim, ClaimError> {
        if payload_size > payload_size_max(self.memory.capacity() as usize) {
            return Err(ClaimError::TooLarge);
        }
        if self.header().is_closed() {
            return Err(ClaimError::Closed);
        }
        let size = slot_size(payload_size) as u64;
        let pad = self.pad_before(size);
        self.ensure_space(pad + size)?;
        if pad > 0 {
            self.allocate_slot(pad as usize - SLOT_HEADER_SIZE, STATE_PAD);
        }
        let position = self.allocate_slot(payload_size, STATE_CLAIMED);
        Ok(Claim { position, payload: self.memory.slice_at(position + SLOT_HEADER_SIZE as u64, payload_size) })
    }

    /// The padding needed before a slot of `size` bytes: the rest of the data area if the slot would cross its end, otherwise 0.
    fn pad_before(&self, size: u64) -> u64 {
        let rest = self.memory.size_to_end(self.claimed);
        if size > rest {
            rest
        } else {
            0
        }
    }

    fn ensure_space(&mut self, size: u64) -> Result<(), ClaimError> {
        let wanted_head = (self.claimed + size).saturating_sub(self.memory.capacity());
        if self.head < wanted_head || self.wanted_head != 0 {
            self.head = self.header().head();
            self.clear_satisfied_wait();
        }
        if self.head < wanted_head {
            self.register_wait(wanted_head);
        }
        if self.head < wanted_head {
            self.ring_if(self.header().is_consumer_asleep());
            return Err(ClaimError::WouldBlock);
        }
        self.clear_satisfied_wait();
        Ok(())
    }

    /// Registers a wait for free space, keeping the smallest wanted head. Blocked callers retry after every wake-up, which
    /// registers a larger wait again.
    fn register_wait(&mut self, wanted_head: u64) {
        if self.wanted_head == 0 || wanted_head < self.wanted_head {
            self.wanted_head = wanted_head;
        }
        self.head = self.header().wait_for_head(self.wanted_head, full_fence);
    }

    /// Clears the wait once its space is free. A smaller claim that fits in the meantime does not cancel it.
    fn clear_satisfied_wait(&mut self) {
        if self.wanted_head <= self.head {
            self.stop_waiting();
        }
    }

    /// Cancels the wait registered by blocked claims.
    pub fn stop_waiting(&mut self) {
        if self.wanted_head != 0 {
            self.wanted_head = 0;
            self.header().stop_waiting();
        }
    }

    fn allocate_slot(&mut self, payload_size: usize, state: u32) -> u64 {
        let position = self.claimed;
        let header = SlotHeader { size: payload_size as u32, state, target: 0, flags: 0, request_id: 0, reserved: 0 };
        self.memory.write_slot_header(position, header);
        self.claimed += slot_size(payload_size) as u64;
        position
    }

    /// Publishes the claim. The consumer sees it once all older claims are published or aborted. Returns true if the
    /// consumer is asleep. In that case this writer rings the doorbell if it has one, and otherwise the caller must wake the
    /// consumer.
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
        self.memory.write_slot_header(claim.position, header);
        let tail = self.end_of_finished_claims();
        if self.tail == tail {
            return false;
        }
        self.tail = tail;
        let is_consumer_asleep = self.header().publish(tail, full_fence);
        self.ring_if(is_consumer_asleep);
        is_consumer_asleep
    }

    fn end_of_finished_claims(&self) -> u64 {
        let mut end = self.tail;
        while end < self.claimed {
            let slot = self.memory.read_slot_header(end);
            if slot.state == STATE_CLAIMED {
                break;
            }
            end += slot_size(slot.size as usize) as u64;
        }
        end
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

    #[must_use]
    pub fn memory(&self) -> &RingMemory {
        &self.memory
    }

    fn header(&self) -> &Header {
        self.memory.header()
    }
}

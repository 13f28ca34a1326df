//! Lets another thread read batches straight from a ring's memory, without a copy and without a lock.
//!
//! The ring's consumer (its *owner*) frees memory by raising the *floor*, and producers then overwrite that memory. So a reader
//! first takes a *lease*: it stores a position in its own word of the ring's header, and then checks the floor. Say it leases
//! position 4,096. If the floor is at 8,192 already, the lease is denied, and the reader uses the segment file. Otherwise nothing
//! from 4,096 on is freed until the lease is moved or released. `header.rs` has the memory ordering.

use super::layout::LEASE_NONE;
use super::memory::RingMemory;
use super::sync::full_fence;
use super::{BelowFloor, RingError};
use crate::io::Doorbell;
use std::sync::Arc;

/// One reader thread's lease on one ring (durability.md rule 17). While it holds a position, no byte at or after that
/// position is overwritten. It is acquired and released once per wake-up, not once per batch.
///
/// Used by a single thread. Lease words are assigned to threads when the threads are started. The thread's JavaScript uses the
/// same word, and may hold its lease during a native call, so `release` restores what the word held before.
pub struct LeaseHolder {
    memory: RingMemory,
    index: usize,
    held: Option<u64>,
    /// The value of the lease word before this holder acquired it.
    outer: u64,
    owner: Option<Arc<Doorbell>>,
}

impl LeaseHolder {
    /// # Safety
    /// The requirements of `RingMemory::attach` apply. No other thread may use this index while this one exists.
    pub unsafe fn attach(memory: *mut u8, size: usize, index: usize) -> Result<Self, RingError> {
        // SAFETY: guaranteed by the caller.
        unsafe { Self::new(RingMemory::attach(memory, size)?, index) }
    }

    /// # Safety
    /// No other thread may use this index while this one exists.
    pub unsafe fn new(memory: RingMemory, index: usize) -> Result<Self, RingError> {
        if index >= memory.lease_count() {
            return Err(RingError::BadLease);
        }
        Ok(Self { memory, index, held: None, outer: LEASE_NONE, owner: None })
    }

    /// Sets the owner's doorbell. It is rung when this lease frees memory while the producer is waiting and the owner is asleep.
    #[must_use]
    pub fn with_doorbell(mut self, owner: Arc<Doorbell>) -> Self {
        self.owner = Some(owner);
        self
    }

    /// Protects everything from the slot at `position` onwards. The caller must know, from a message, that the slot was
    /// published. The lease may already be held. If this fails, what was protected stays protected.
    pub fn extend_to(&mut self, position: u64) -> Result<(), BelowFloor> {
        let protected = self.memory.header().lease(self.index);
        if self.held.is_none() {
            self.outer = protected;
        }
        if protected <= position {
            self.held = Some(protected);
            return Ok(());
        }
        match self.memory.header().acquire_lease(self.index, position, full_fence) {
            Ok(()) => {
                self.held = Some(position);
                Ok(())
            }
            Err(denied) => {
                self.ring_if(denied.must_wake_owner);
                Err(BelowFloor)
            }
        }
    }

    /// Moves the lease forward to `position`, releasing everything below it.
    pub fn move_to(&mut self, position: u64) {
        assert!(self.held.is_some_and(|held| held <= position), "a lease must be held and can only move forward");
        self.held = Some(position);
        self.ring_if(self.memory.header().move_lease(self.index, position.min(self.outer), full_fence));
    }

    pub fn release(&mut self) {
        if self.held.take().is_some() {
            self.ring_if(self.memory.header().move_lease(self.index, self.outer, full_fence));
        }
    }

    /// Bytes below this position may already be overwritten.
    #[must_use]
    pub fn floor(&self) -> u64 {
        self.memory.header().floor()
    }

    #[must_use]
    pub fn held(&self) -> Option<u64> {
        self.held
    }

    /// Returns the bytes at `position`, which this lease must cover.
    #[must_use]
    pub fn slice_at(&self, position: u64, size: usize) -> crate::io::SharedSlice {
        assert!(self.held.is_some_and(|held| held <= position), "position {position} is not covered by the lease");
        self.memory.slice_at(position, size)
    }

    fn ring_if(&self, must_wake_owner: bool) {
        if let (true, Some(owner)) = (must_wake_owner, &self.owner) {
            owner.ring();
        }
    }
}

impl Drop for LeaseHolder {
    fn drop(&mut self) {
        self.release();
    }
}

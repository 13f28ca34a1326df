use super::layout::payload_size_max;
use super::memory::RingMemory;
use super::{Claim, ClaimError, LeaseHolder, RingError, RingReader, RingWriter};

/// A newly allocated ring that has not yet been split into its producer and consumer.
pub struct OwnedRing {
    memory: RingMemory,
}

impl OwnedRing {
    pub fn new(capacity: usize, lease_count: usize) -> Result<Self, RingError> {
        Self::starting_at(capacity, lease_count, 0)
    }

    /// Creates an empty ring whose positions start at `start`, which must be a multiple of the slot alignment.
    pub fn starting_at(capacity: usize, lease_count: usize, start: u64) -> Result<Self, RingError> {
        RingMemory::allocate(capacity, lease_count, start).map(|memory| Self { memory })
    }

    /// Returns the producer and the consumer. The memory is freed when both have been dropped.
    #[must_use]
    pub fn split(self) -> (RingWriter, RingReader) {
        // SAFETY: consumes the only handle, so there is one producer and one consumer.
        unsafe { (RingWriter::new(self.memory.clone()), RingReader::new(self.memory)) }
    }

    /// Returns the producer, the consumer and one holder per lease.
    #[must_use]
    pub fn split_with_leases(self) -> (RingWriter, RingReader, Vec<LeaseHolder>) {
        let memory = self.memory.clone();
        let (writer, reader) = self.split();
        // SAFETY: the handle is consumed, so each index is handed out once.
        let lease = |index| unsafe { LeaseHolder::new(memory.clone(), index).expect("the index is below the lease count") };
        let leases = (0..memory.lease_count()).map(lease).collect();
        (writer, reader, leases)
    }
}

#[cfg(test)]
impl RingReader {
    /// A holder for one of this ring's leases. All holders of one index must be used on the same thread.
    pub fn lease_holder(&self, index: usize) -> LeaseHolder {
        // SAFETY: the tests that call this run on one thread.
        unsafe { LeaseHolder::new(self.memory().clone(), index).expect("the index is below the lease count") }
    }
}

/// The kind of writer that claims space in a shard's internal ring.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WriterKind {
    /// Replica fetches. They arrive as fast as leaders send them and can safely wait.
    Follower,
    /// Group and transaction coordinators. Followers on other nodes may be waiting for them, so they must never wait behind
    /// follower data.
    Coordinator,
}

/// The producer of a shard's internal ring (durability.md rule 20). The producer and the consumer both run on the shard
/// thread.
///
/// Follower claims cannot use the reserve. A coordinator with nothing in the ring can therefore always claim at least
/// `coordinator_size_max` bytes, regardless of follower traffic. That is half of the reserve, because the other half may be
/// lost to padding.
pub struct InternalWriter {
    writer: RingWriter,
    reserve: u64,
}

impl InternalWriter {
    /// Allocates a ring and reserves one eighth of it for coordinators.
    pub fn new(capacity: usize, lease_count: usize) -> Result<(Self, RingReader, Vec<LeaseHolder>), RingError> {
        let (writer, reader, leases) = OwnedRing::new(capacity, lease_count)?.split_with_leases();
        Ok((Self { writer, reserve: capacity as u64 / 8 }, reader, leases))
    }

    pub fn claim(&mut self, kind: WriterKind, payload_size: usize) -> Result<Claim, ClaimError> {
        match kind {
            WriterKind::Follower => self.writer.claim_with_reserve(payload_size, self.reserve),
            WriterKind::Coordinator => self.writer.claim(payload_size),
        }
    }

    pub fn publish(&mut self, claim: Claim, target: u32, flags: u32, request_id: u64) -> bool {
        self.writer.publish(claim, target, flags, request_id)
    }

    pub fn abort(&mut self, claim: Claim) -> bool {
        self.writer.abort(claim)
    }

    /// The largest payload that always fits in the reserve.
    #[must_use]
    pub fn coordinator_size_max(&self) -> usize {
        (self.reserve / 2) as usize - super::layout::SLOT_HEADER_SIZE
    }

    /// The largest payload that the ring accepts.
    #[must_use]
    pub fn size_max(&self) -> usize {
        payload_size_max(self.writer.memory().capacity() as usize)
    }
}

use super::layout::{HEADER_SIZE, is_valid_capacity};
use super::memory::RingMemory;
use super::{LeaseHolder, RingError, RingReader, RingWriter};
use crate::io::AlignedBuffer;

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
        RingMemory::allocate(capacity, 0, lease_count, start).map(|memory| Self { memory })
    }

    pub fn with_cache(window_size: usize, cache_size: usize, lease_count: usize) -> Result<Self, RingError> {
        RingMemory::allocate(window_size + cache_size, cache_size, lease_count, 0).map(|memory| Self { memory })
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

impl RingMemory {
    /// Allocates a new ring. Its memory is freed when the last handle and the last slice are dropped.
    pub fn allocate(capacity: usize, cache_size: usize, lease_count: usize, start: u64) -> Result<Self, RingError> {
        if !is_valid_capacity(capacity) {
            return Err(RingError::BadCapacity);
        }
        let buffer = AlignedBuffer::new(HEADER_SIZE + capacity);
        let (memory, size) = (buffer.io_slice(0, buffer.size()).pointer(), buffer.size());
        // SAFETY: the buffer is not shared yet, and the result keeps it alive.
        let mut attached = unsafe {
            Self::initialise(memory, size, capacity, cache_size, lease_count, start)?;
            Self::attach(memory, size)?
        };
        attached.data = buffer.io_slice(HEADER_SIZE, capacity);
        Ok(attached)
    }
}

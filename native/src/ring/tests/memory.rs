use super::CAPACITY;
use crate::io::AlignedBuffer;
use crate::ring::layout::{ALIGNMENT_SLACK, HEADER_SIZE, THREADS_MAX};
use crate::ring::{OwnedRing, RingError, RingMemory};

fn initialise(memory: &mut [u8], capacity: usize, leases: usize) -> Result<(), RingError> {
    // SAFETY: the mutable borrow guarantees exclusive access.
    unsafe { RingMemory::initialise(memory.as_mut_ptr(), memory.len(), capacity, 0, leases, 0) }
}

fn attach(memory: &mut [u8]) -> Result<u64, RingError> {
    // SAFETY: the result does not leave this function.
    unsafe { RingMemory::attach(memory.as_mut_ptr(), memory.len()).map(|ring| ring.capacity()) }
}

#[test]
fn over_allocated_buffer_fits_a_ring_at_any_alignment() {
    let size = HEADER_SIZE + CAPACITY + ALIGNMENT_SLACK;
    let mut buffer = AlignedBuffer::new(size + 4096);
    for start in [0, 1, 8, 4095] {
        let memory = &mut buffer.bytes_mut()[start..start + size];
        let offset = RingMemory::aligned_offset(memory.as_ptr() as usize);
        initialise(&mut memory[offset..], CAPACITY, 4).unwrap();
        assert_eq!(attach(&mut memory[offset..]), Ok(CAPACITY as u64));
    }
}

#[test]
fn attach_rejects_memory_that_is_not_a_valid_ring() {
    let mut buffer = AlignedBuffer::new(HEADER_SIZE + CAPACITY);
    assert_eq!(attach(buffer.bytes_mut()), Err(RingError::BadMagic));
    initialise(buffer.bytes_mut(), CAPACITY, 0).unwrap();
    assert_eq!(attach(&mut buffer.bytes_mut()[8..]), Err(RingError::Misaligned));
    assert_eq!(attach(&mut buffer.bytes_mut()[..HEADER_SIZE + CAPACITY - 1]), Err(RingError::TooSmall));
    assert_eq!(attach(&mut buffer.bytes_mut()[..100]), Err(RingError::TooSmall));
    buffer.bytes_mut()[8] += 1;
    assert_eq!(attach(buffer.bytes_mut()), Err(RingError::UnknownFormat));
    buffer.bytes_mut()[8] -= 1;
    buffer.bytes_mut()[16] = 1;
    assert_eq!(attach(buffer.bytes_mut()), Err(RingError::BadCapacity));
}

#[test]
fn initialise_rejects_invalid_parameters() {
    let mut buffer = AlignedBuffer::new(HEADER_SIZE + CAPACITY);
    assert_eq!(initialise(buffer.bytes_mut(), CAPACITY + 4096, 0), Err(RingError::BadCapacity));
    assert_eq!(initialise(buffer.bytes_mut(), 0, 0), Err(RingError::BadCapacity));
    assert_eq!(initialise(buffer.bytes_mut(), CAPACITY * 2, 0), Err(RingError::TooSmall));
    assert_eq!(initialise(buffer.bytes_mut(), CAPACITY, THREADS_MAX + 1), Err(RingError::BadLease));
    assert_eq!(initialise(&mut buffer.bytes_mut()[1..], CAPACITY, 0), Err(RingError::Misaligned));
    assert_eq!(OwnedRing::new(CAPACITY - 1, 0).err(), Some(RingError::BadCapacity));
    assert_eq!(OwnedRing::new(CAPACITY, THREADS_MAX + 1).err(), Some(RingError::BadLease));
}

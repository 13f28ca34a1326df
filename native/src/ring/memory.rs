//! Raw access to the shared memory of a ring, the buffer that passes batches between threads. It checks that a region holds a
//! ring, and turns *positions*, which count bytes since the ring was created, into addresses. The ring's writer, reader and
//! leases each hold a `RingMemory`. `layout.rs` says which thread may touch which bytes.

use super::RingError;
use super::header::{Header, Identity};
use super::layout::{CAPACITY_MAX, FORMAT, HEADER_SIZE, MAGIC, SLOT_HEADER_SIZE, SlotHeader, THREADS_MAX, is_valid_capacity};
use crate::io::{BLOCK_SIZE, SharedSlice};

/// A handle to a ring's shared memory, giving access to the header words and to raw bytes by position. The data area is
/// never accessed through a Rust reference, because another thread may be writing to it (durability.md rule 21).
#[derive(Clone)]
pub struct RingMemory {
    header: *const Header,
    /// The data area. If Rust allocated the ring, this slice also keeps the header alive.
    pub(super) data: SharedSlice,
    capacity: u64,
}

// SAFETY: the header consists of atomics, and layout.rs specifies which thread may access which bytes of the data area and when.
unsafe impl Send for RingMemory {}

impl RingMemory {
    /// Distance from `address` to the next block boundary, which is where the ring starts in an over-allocated buffer.
    #[must_use]
    pub fn aligned_offset(address: usize) -> usize {
        address.next_multiple_of(BLOCK_SIZE) - address
    }

    /// Writes the header of a new ring whose positions start at `start`.
    ///
    /// # Safety
    /// `memory..memory+size` must be writable and not yet shared with another thread.
    pub unsafe fn initialise(
        memory: *mut u8,
        size: usize,
        capacity: usize,
        cache_size: usize,
        lease_count: usize,
        start: u64,
    ) -> Result<(), RingError> {
        if !is_valid_capacity(capacity) || !is_valid_capacity(capacity.saturating_sub(cache_size)) {
            return Err(RingError::BadCapacity);
        }
        check_region(memory, size, capacity)?;
        if lease_count > THREADS_MAX {
            return Err(RingError::BadLease);
        }
        let (capacity, cache_size) = (capacity as u64, cache_size as u64);
        let identity = Identity { magic: MAGIC, format: FORMAT, lease_count: lease_count as u32, capacity, cache_size };
        // SAFETY: alignment and size were just checked, and the caller guarantees exclusive access.
        unsafe { memory.cast::<Header>().write(Header::new(identity, start)) };
        Ok(())
    }

    /// # Safety
    /// `memory..memory+size` must stay mapped while the result or any slice obtained from it is in use, and must be used
    /// only as a ring.
    pub unsafe fn attach(memory: *mut u8, size: usize) -> Result<Self, RingError> {
        check_region(memory, size, 0)?;
        let header: *const Header = memory.cast();
        // SAFETY: the memory is mapped and aligned, and the identity is never written after the ring has been shared.
        let identity = unsafe { &(*header).identity };
        if identity.magic != MAGIC {
            return Err(RingError::BadMagic);
        }
        if identity.format != FORMAT {
            return Err(RingError::UnknownFormat);
        }
        if identity.capacity > CAPACITY_MAX as u64 || !is_valid_capacity(identity.capacity as usize) {
            return Err(RingError::BadCapacity);
        }
        check_region(memory, size, identity.capacity as usize)?;
        // SAFETY: the data area follows the header and lies within the checked range.
        let data = unsafe { SharedSlice::from_raw(memory.add(HEADER_SIZE), identity.capacity as u32) };
        Ok(Self { header, data, capacity: identity.capacity })
    }

    #[must_use]
    pub(super) fn header(&self) -> &Header {
        // SAFETY: the header stays mapped as long as `self`, and only its atomics are written after initialisation.
        unsafe { &*self.header }
    }

    #[must_use]
    pub fn capacity(&self) -> u64 {
        self.capacity
    }

    #[must_use]
    pub fn cache_size(&self) -> u64 {
        self.header().identity.cache_size
    }

    #[must_use]
    pub fn window_size(&self) -> u64 {
        self.capacity - self.cache_size()
    }

    #[must_use]
    pub fn lease_count(&self) -> usize {
        self.header().identity.lease_count as usize
    }

    /// Bytes between the position and the end of the data area.
    #[must_use]
    pub fn size_to_end(&self, position: u64) -> u64 {
        self.capacity - self.offset(position)
    }

    fn offset(&self, position: u64) -> u64 {
        position % self.capacity
    }

    /// The whole data area.
    #[must_use]
    pub fn data(&self) -> &SharedSlice {
        &self.data
    }

    /// Returns the bytes at `position`. Panics if they would cross the end of the data area, which no slot does.
    #[must_use]
    pub fn slice_at(&self, position: u64, size: usize) -> SharedSlice {
        self.data.sub_slice(self.offset(position) as usize, size)
    }

    #[must_use]
    pub fn read_slot_header(&self, position: u64) -> SlotHeader {
        let pointer = self.slice_at(position, SLOT_HEADER_SIZE).pointer();
        assert!(pointer.cast::<SlotHeader>().is_aligned(), "misaligned slot at position {position}");
        // SAFETY: in bounds and aligned. Either the consumer has seen a tail past this slot, so its header is no longer
        // written, or the producer is reading its own slot.
        unsafe { pointer.cast::<SlotHeader>().read() }
    }

    pub fn write_slot_header(&self, position: u64, header: SlotHeader) {
        let pointer = self.slice_at(position, SLOT_HEADER_SIZE).pointer();
        assert!(pointer.cast::<SlotHeader>().is_aligned(), "misaligned slot at position {position}");
        // SAFETY: in bounds and aligned. The producer writes only between the tail and head + capacity, which no other
        // thread reads.
        unsafe { pointer.cast::<SlotHeader>().write(header) }
    }
}

fn check_region(memory: *mut u8, size: usize, capacity: usize) -> Result<(), RingError> {
    if !(memory as usize).is_multiple_of(BLOCK_SIZE) {
        return Err(RingError::Misaligned);
    }
    if size < HEADER_SIZE + capacity {
        return Err(RingError::TooSmall);
    }
    Ok(())
}

use crate::io::raw_slice::RawSlice;
use crate::io::{prefer_large_pages, BLOCK_SIZE, LARGE_PAGE_SIZE};
use std::alloc::{alloc, dealloc, handle_alloc_error, Layout};

/// A zeroed, block-aligned buffer, backed by huge pages if it is large enough to fill one. Used for journal write headers,
/// edge blocks, oversize batches and read buffers.
pub struct AlignedBuffer {
    pointer: *mut u8,
    size: usize,
}

// SAFETY: the buffer exclusively owns its memory.
unsafe impl Send for AlignedBuffer {}
// SAFETY: a shared reference only reads. Writes through `io_slice` fall under the contract of `RawSlice`.
unsafe impl Sync for AlignedBuffer {}

impl AlignedBuffer {
    /// Rounds the size up to whole blocks.
    #[must_use]
    pub fn new(size: usize) -> Self {
        let size = size.max(1).next_multiple_of(BLOCK_SIZE);
        let layout = Self::layout(size);
        // SAFETY: the layout has a non-zero size.
        let pointer = unsafe { alloc(layout) };
        if pointer.is_null() {
            handle_alloc_error(layout);
        }
        if size >= LARGE_PAGE_SIZE {
            prefer_large_pages(pointer, size);
        }
        // SAFETY: `size` bytes were just allocated at `pointer`.
        unsafe { pointer.write_bytes(0, size) };
        Self { pointer, size }
    }

    fn layout(size: usize) -> Layout {
        let align = if size >= LARGE_PAGE_SIZE { LARGE_PAGE_SIZE } else { BLOCK_SIZE };
        Layout::from_size_align(size, align).expect("the alignment is a power of two")
    }

    #[must_use]
    pub fn size(&self) -> usize {
        self.size
    }

    #[must_use]
    pub fn bytes(&self) -> &[u8] {
        // SAFETY: the memory is owned and initialised, and `self` is borrowed for the lifetime of the slice.
        unsafe { std::slice::from_raw_parts(self.pointer, self.size) }
    }

    pub fn bytes_mut(&mut self) -> &mut [u8] {
        // SAFETY: as in `bytes`, and the borrow is exclusive.
        unsafe { std::slice::from_raw_parts_mut(self.pointer, self.size) }
    }

    /// A slice of this buffer for use in an operation. The buffer must stay alive until the operation completes.
    #[must_use]
    pub fn io_slice(&self, from: usize, size: usize) -> RawSlice {
        assert!(from + size <= self.size, "slice {from}+{size} is out of bounds for a buffer of {} bytes", self.size);
        // SAFETY: the range is in bounds, and the owner keeps the buffer alive until the operation completes.
        unsafe { RawSlice::from_raw(self.pointer.add(from), size as u32) }
    }
}

impl std::fmt::Debug for AlignedBuffer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "AlignedBuffer({} bytes)", self.size)
    }
}

impl Drop for AlignedBuffer {
    fn drop(&mut self) {
        // SAFETY: allocated in `new` with the same layout.
        unsafe { dealloc(self.pointer, Self::layout(self.size)) }
    }
}

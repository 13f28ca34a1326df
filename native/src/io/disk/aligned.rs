//! Buffers for direct I/O (`O_DIRECT`), which needs memory that starts and ends on a block boundary.

use crate::io::{BLOCK_SIZE, LARGE_PAGE_SIZE, SharedSlice, prefer_large_pages};
use std::alloc::{Layout, alloc, dealloc, handle_alloc_error};
use std::sync::Arc;

/// A zeroed, block-aligned buffer, backed by huge pages if it is large enough to fill one. Its memory is freed when the buffer
/// and all its slices have been dropped.
#[derive(Debug)]
pub struct AlignedBuffer(Arc<Allocation>);

#[derive(Debug)]
pub(in crate::io) struct Allocation {
    pointer: *mut u8,
    layout: Layout,
}

// SAFETY: any thread may free the memory, and `Allocation` itself never reads or writes it.
unsafe impl Send for Allocation {}
// SAFETY: as for `Send`.
unsafe impl Sync for Allocation {}

impl Allocation {
    pub fn pointer(&self) -> *mut u8 {
        self.pointer
    }

    pub fn size(&self) -> usize {
        self.layout.size()
    }
}

impl Drop for Allocation {
    fn drop(&mut self) {
        // SAFETY: allocated in `AlignedBuffer::new` with this layout.
        unsafe { dealloc(self.pointer, self.layout) }
    }
}

impl AlignedBuffer {
    /// Rounds the size up to whole blocks.
    #[must_use]
    pub fn new(size: usize) -> Self {
        let size = size.max(1).checked_next_multiple_of(BLOCK_SIZE).unwrap_or(usize::MAX);
        let align = if size >= LARGE_PAGE_SIZE { LARGE_PAGE_SIZE } else { BLOCK_SIZE };
        let layout = Layout::from_size_align(size, align).expect("a buffer must fit in the address space");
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
        Self(Arc::new(Allocation { pointer, layout }))
    }

    #[must_use]
    pub fn size(&self) -> usize {
        self.0.size()
    }

    #[must_use]
    pub fn bytes(&self) -> &[u8] {
        // SAFETY: the memory is initialised, and `self` keeps it alive for the lifetime of the result.
        unsafe { std::slice::from_raw_parts(self.0.pointer, self.size()) }
    }

    pub fn bytes_mut(&mut self) -> &mut [u8] {
        // SAFETY: as in `bytes`.
        unsafe { std::slice::from_raw_parts_mut(self.0.pointer, self.size()) }
    }

    /// A slice of this buffer, which keeps the memory alive. Panics if the range is out of bounds.
    #[must_use]
    pub fn io_slice(&self, from: usize, size: usize) -> SharedSlice {
        SharedSlice::owning(Arc::clone(&self.0)).into_sub_slice(from, size)
    }
}

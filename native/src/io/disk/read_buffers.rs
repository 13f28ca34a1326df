//! A pool of read buffers. Buffers are reused because faulting in fresh pages costs as much as the read itself.
//!
//! The reader owns the pool and shares a buffer with each read in flight. A buffer becomes available again when all its
//! holders have dropped it; there is no explicit release.

use crate::io::AlignedBuffer;
use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{Ordering, fence};

const BUFFER_SIZE_MIN: usize = 64 << 10;
/// Default size limit for pooled buffers. A larger buffer serves a single batch and is neither rounded up nor pooled.
const BUFFER_SIZE_MAX: usize = 1 << 20;

#[derive(Clone)]
pub struct ReadBuffers {
    pooled: Rc<RefCell<Vec<Arc<AlignedBuffer>>>>,
    pool_size_max: usize,
    buffer_size_max: usize,
}

impl ReadBuffers {
    /// Pools up to this many bytes. Buffers beyond that are allocated and freed on demand.
    #[must_use]
    pub fn new(pool_size_max: usize) -> Self {
        Self { pooled: Rc::default(), pool_size_max, buffer_size_max: BUFFER_SIZE_MAX }
    }

    /// A pool for reads that all have this size.
    #[must_use]
    pub fn with_buffer_size(buffer_size: usize, pool_size_max: usize) -> Self {
        Self { buffer_size_max: buffer_size, ..Self::new(pool_size_max) }
    }

    /// A buffer of at least `size` bytes, with unspecified contents.
    #[must_use]
    pub fn take(&self, size: usize) -> Arc<AlignedBuffer> {
        if size > self.buffer_size_max {
            return Arc::new(AlignedBuffer::new(size));
        }
        let mut pooled = self.pooled.borrow_mut();
        let is_free = |buffer: &&Arc<AlignedBuffer>| Arc::strong_count(buffer) == 1 && buffer.size() >= size;
        if let Some(free) = pooled.iter().filter(is_free).min_by_key(|buffer| buffer.size()) {
            // The last holder may have read the buffer on another thread.
            fence(Ordering::Acquire);
            return free.clone();
        }
        let buffer = Arc::new(AlignedBuffer::new(size.next_power_of_two().max(BUFFER_SIZE_MIN).min(self.buffer_size_max)));
        if pooled.iter().map(|pooled| pooled.size()).sum::<usize>() + buffer.size() <= self.pool_size_max {
            pooled.push(buffer.clone());
        }
        buffer
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_buffer_is_reused_only_after_it_is_dropped() {
        let buffers = ReadBuffers::new(16 << 20);
        let first = buffers.take(100_000);
        let address = first.bytes().as_ptr();
        assert_ne!(buffers.take(100_000).bytes().as_ptr(), address, "the first buffer is still in use");
        drop(first);
        assert_eq!(buffers.take(131_072).bytes().as_ptr(), address, "sizes are rounded up to a power of two");
        assert!(buffers.take(200_000).size() >= 200_000);
    }

    #[test]
    fn an_oversize_buffer_is_neither_rounded_up_nor_pooled() {
        let buffers = ReadBuffers::new(16 << 20);
        assert_eq!(buffers.take((8 << 20) + 1).size(), (8 << 20) + crate::io::BLOCK_SIZE);
        assert!(buffers.pooled.borrow().is_empty());
    }

    #[test]
    fn the_pool_size_is_bounded() {
        let buffers = ReadBuffers::new(16 << 20);
        let held: Vec<_> = (0..100).map(|_| buffers.take(1 << 20)).collect();
        drop(held);
        assert_eq!(buffers.pooled.borrow().iter().map(|buffer| buffer.size()).sum::<usize>(), 16 << 20);
    }
}

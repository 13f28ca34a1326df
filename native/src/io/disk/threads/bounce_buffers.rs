use crate::io::{AlignedBuffer, IoResult, SharedSlice};
use std::os::fd::RawFd;
use std::sync::{Condvar, Mutex};

/// Size of a bounce buffer: the most bytes copied at a time.
const BOUNCE_BUFFER_SIZE: usize = 2 << 20;

/// The number of bounce buffers, regardless of the thread count. Two keep a device busy, and the third is kept for a journal
/// write's direct append. Each is allocated on first use.
pub(in crate::io) const BOUNCE_BUFFER_COUNT: usize = 3;

/// A pool of aligned bounce buffers for direct writes.
pub(super) struct BounceBuffers {
    /// Free buffers, reused in LIFO order because the last one is still warm. `None` is a buffer that is not allocated yet.
    free: Mutex<Vec<Option<AlignedBuffer>>>,
    available: Condvar,
}

impl Default for BounceBuffers {
    fn default() -> Self {
        Self { free: Mutex::new((0..BOUNCE_BUFFER_COUNT).map(|_| None).collect()), available: Condvar::new() }
    }
}

impl BounceBuffers {
    /// Runs `write` with a bounce buffer, waiting until one is free.
    fn with_buffer<T>(&self, write: impl FnOnce(&mut AlignedBuffer) -> T) -> T {
        const NOT_POISONED: &str = "the bounce buffer lock is not poisoned";
        let free = self.free.lock().expect(NOT_POISONED);
        let bounce = self
            .available
            .wait_while(free, |free| free.is_empty())
            .expect(NOT_POISONED)
            .pop()
            .expect("a buffer is free after the wait");
        let mut bounce = bounce.unwrap_or_else(|| AlignedBuffer::new(BOUNCE_BUFFER_SIZE));
        let written = write(&mut bounce);
        self.free.lock().expect(NOT_POISONED).push(Some(bounce));
        self.available.notify_one();
        written
    }
}

/// Writes whole blocks through an O_DIRECT descriptor, copying them through a bounce buffer. Returns the bytes
/// written, which are fewer than requested after a short write.
pub(super) fn write_direct(
    buffers: &BounceBuffers,
    descriptor: RawFd,
    position: u64,
    slices: &[SharedSlice],
    call: &mut dyn FnMut(&dyn Fn() -> libc::ssize_t) -> IoResult<u64>,
) -> IoResult<u64> {
    buffers.with_buffer(|bounce| {
        let mut source = Source { slices, taken: 0 };
        let mut written = 0;
        loop {
            let size = source.copy_into(bounce.bytes_mut());
            if size == 0 {
                return Ok(written);
            }
            let (memory, at) = (bounce.bytes().as_ptr(), (position + written) as libc::off_t);
            // SAFETY: the descriptor stays open until the file's last operation completes, and we hold the bounce buffer.
            let count = call(&|| unsafe { libc::pwrite(descriptor, memory.cast(), size, at) })?;
            written += count;
            if count < size as u64 {
                return Ok(written);
            }
        }
    })
}

/// The unwritten remainder of a vectored write.
struct Source<'a> {
    slices: &'a [SharedSlice],
    /// Bytes of the first slice that are already copied.
    taken: usize,
}

impl Source<'_> {
    /// Copies the next bytes until `target` is full or none are left. Returns the number copied.
    fn copy_into(&mut self, target: &mut [u8]) -> usize {
        let mut filled = 0;
        while let Some(slice) = self.slices.first().filter(|_| filled < target.len()) {
            let size = (slice.size() - self.taken).min(target.len() - filled);
            target[filled..filled + size].copy_from_slice(&slice.bytes()[self.taken..self.taken + size]);
            filled += size;
            self.taken += size;
            if self.taken == slice.size() {
                (self.slices, self.taken) = (&self.slices[1..], 0);
            }
        }
        filled
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::disk::suite::patterned;
    use proptest::prelude::*;
    use std::collections::BTreeSet;

    proptest! {
        #[test]
        fn all_bytes_are_copied_in_order_whatever_the_bounce_buffer_size(
            ranges in prop::collection::vec((0usize..50_000, 1usize..50_000), 1..12),
            bounce_size in 1000usize..80_000,
        ) {
            let memory = patterned(128 << 10, 3);
            let slices: Vec<SharedSlice> = ranges.iter().map(|(at, size)| memory.io_slice(*at, *size)).collect();
            let (mut source, mut bounce, mut copied) = (Source { slices: &slices, taken: 0 }, vec![0; bounce_size], Vec::new());
            while let size @ 1.. = source.copy_into(&mut bounce) {
                copied.extend_from_slice(&bounce[..size]);
            }
            prop_assert!(copied == slices.iter().map(SharedSlice::bytes).collect::<Vec<_>>().concat());
        }
    }

    #[test]
    fn threads_share_a_bounded_pool_and_a_single_thread_reuses_one_buffer() {
        let buffers = BounceBuffers::default();
        let use_one = |_| {
            buffers.with_buffer(|bounce| {
                std::thread::yield_now();
                bounce.bytes().as_ptr().addr()
            })
        };
        let alone: BTreeSet<usize> = (0..9).map(use_one).collect();
        assert_eq!(alone.len(), 1);
        let together: BTreeSet<usize> = std::thread::scope(|scope| {
            let threads: Vec<_> = (0..8).map(|_| scope.spawn(|| (0..50).map(use_one).collect::<Vec<usize>>())).collect();
            threads.into_iter().flat_map(|thread| thread.join().expect("ends")).collect()
        });
        assert!(together.len() <= BOUNCE_BUFFER_COUNT, "{together:?}");
    }
}

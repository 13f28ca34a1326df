use crate::io::disk::calls::iovec;
use crate::io::disk::direct_io::in_place;
use crate::io::{AlignedBuffer, IoResult, RawSlice, BLOCK_SIZE, IOV_MAX};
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

/// Writes whole blocks through an O_DIRECT descriptor, copying unaligned data through a bounce buffer. Returns the bytes
/// written, which are fewer than requested after a short write.
pub(super) fn write_direct(
    buffers: &BounceBuffers,
    descriptor: RawFd,
    position: u64,
    slices: &[RawSlice],
    call: &mut dyn FnMut(&dyn Fn() -> libc::ssize_t) -> IoResult<u64>,
) -> IoResult<u64> {
    buffers.with_buffer(|bounce| {
        let mut source = Source { slices, at: 0, taken: 0 };
        let mut written = 0;
        loop {
            let iovecs = source.next_write(bounce);
            if iovecs.is_empty() {
                return Ok(written);
            }
            let (vectors, at) = (iovecs.as_ptr(), (position + written) as libc::off_t);
            // SAFETY: the descriptor stays open until the file's last operation completes. Until then, we hold the bounce
            // buffer and the submitter guarantees the slices.
            let count = call(&|| unsafe { libc::pwritev(descriptor, vectors, iovecs.len() as libc::c_int, at) })?;
            written += count;
            if count < iovecs.iter().map(|vector| vector.iov_len as u64).sum() {
                return Ok(written);
            }
        }
    })
}

/// The unwritten remainder of a vectored write.
struct Source<'a> {
    slices: &'a [RawSlice],
    /// `at` is the first slice's offset within the write, and `taken` is how many of its bytes are consumed.
    at: usize,
    taken: usize,
}

impl Source<'_> {
    /// Builds the iovecs for the next system call, limited by the bounce buffer and IOV_MAX. Each iovec covers whole blocks.
    /// Block-aligned ranges are referenced in place, and everything between them is copied.
    fn next_write(&mut self, bounce: &mut AlignedBuffer) -> Vec<libc::iovec> {
        let mut iovecs = Vec::new();
        let (mut emitted, mut filled) = (0, 0);
        let bounce_size = bounce.size() / BLOCK_SIZE * BLOCK_SIZE;
        // One more round can add up to three iovecs: copied bytes, blocks in place, and copied bytes again.
        while let Some(&slice) = self.slices.first().filter(|_| filled < bounce_size && iovecs.len() + 3 <= IOV_MAX) {
            let blocks = in_place(slice, self.at);
            if self.taken == blocks.start && !blocks.is_empty() {
                iovecs.extend((filled > emitted).then(|| iovec(&bounce.io_slice(emitted, filled - emitted))));
                iovecs.push(iovec(&slice.sub_slice(blocks.start, blocks.len())));
                (emitted, self.taken) = (filled, blocks.end);
            } else {
                let until = if self.taken < blocks.start { blocks.start } else { slice.size() };
                let size = (until - self.taken).min(bounce_size - filled);
                bounce.bytes_mut()[filled..filled + size].copy_from_slice(slice.sub_slice(self.taken, size).bytes());
                filled += size;
                self.taken += size;
            }
            if self.taken == slice.size() {
                (self.slices, self.at, self.taken) = (&self.slices[1..], self.at + slice.size(), 0);
            }
        }
        iovecs.extend((filled > emitted).then(|| iovec(&bounce.io_slice(emitted, filled - emitted))));
        iovecs
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::disk::suite::patterned;
    use proptest::prelude::*;
    use std::collections::BTreeSet;

    /// The bytes that a write's system calls would transfer, and the number of calls.
    fn written_of(slices: &[RawSlice], bounce_size: usize) -> (Vec<u8>, usize) {
        let (mut source, mut bounce) = (Source { slices, at: 0, taken: 0 }, AlignedBuffer::new(bounce_size));
        let (mut written, mut calls) = (Vec::new(), 0);
        loop {
            let iovecs = source.next_write(&mut bounce);
            if iovecs.is_empty() {
                return (written, calls);
            }
            calls += 1;
            assert!(iovecs.len() <= IOV_MAX);
            for vector in iovecs {
                assert!(vector.iov_len > 0 && (vector.iov_base.addr() | vector.iov_len).is_multiple_of(BLOCK_SIZE));
                // SAFETY: the iovec points into the bounce buffer or the slices, which are both alive.
                written.extend_from_slice(unsafe { std::slice::from_raw_parts(vector.iov_base.cast(), vector.iov_len) });
            }
        }
    }

    /// Builds slices from (size, misalignment) pairs. The last slice is extended to end on a block boundary.
    fn slices_of(memory: &AlignedBuffer, shapes: &[(usize, usize)]) -> Vec<RawSlice> {
        let mut at = 0;
        let slice_of = |(index, (size, misalignment)): (usize, &(usize, usize))| {
            let end = if index + 1 == shapes.len() { (at + size).next_multiple_of(BLOCK_SIZE) } else { at + size };
            let slice = memory.io_slice(at % BLOCK_SIZE + index % 7 * BLOCK_SIZE + misalignment, end - at);
            at = end;
            slice
        };
        shapes.iter().enumerate().map(slice_of).collect()
    }

    fn bytes_of(slices: &[RawSlice]) -> Vec<u8> {
        slices.iter().map(RawSlice::bytes).collect::<Vec<_>>().concat()
    }

    proptest! {
        #[test]
        fn all_bytes_are_written_in_order_from_aligned_blocks(
            shapes in prop::collection::vec((prop_oneof![1usize..50_000, Just(8 * BLOCK_SIZE)], prop_oneof![Just(0), 1usize..4096]), 1..12),
            bounce_blocks in 1usize..20,
        ) {
            let memory = patterned(128 << 10, 3);
            let slices = slices_of(&memory, &shapes);
            prop_assert!(written_of(&slices, bounce_blocks * BLOCK_SIZE).0 == bytes_of(&slices));
        }
    }

    #[test]
    fn aligned_ranges_beyond_iov_max_go_into_the_next_call() {
        let memory = patterned(128 << 10, 3);
        let slices = slices_of(&memory, &[(25_001, 0); 600]);
        let (written, calls) = written_of(&slices, 4 << 20);
        assert!(written == bytes_of(&slices) && calls == 2, "{calls}");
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

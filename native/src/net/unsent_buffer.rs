//! Holds copies of the output that a full socket has not accepted, until the socket is writable again (`send_buffered.rs`). Each
//! connection has an `UnsentBuffer`, and the connections of a thread share the `SpareBuffers` that it allocates from.

use crate::io::{AlignedBuffer, BLOCK_SIZE, SharedSlice};
use std::collections::VecDeque;

/// The most freed memory kept for reuse. Faulting in fresh pages costs more than the copy into them.
const SPARE_SIZE_MAX: usize = 8 << 20;

/// A pool of reusable buffers for unsent bytes.
#[derive(Default)]
pub struct SpareBuffers {
    buffers: Vec<AlignedBuffer>,
    size: usize,
}

impl SpareBuffers {
    fn take(&mut self, size: usize) -> AlignedBuffer {
        let Some(at) = self.buffers.iter().position(|buffer| buffer.size() == size) else { return AlignedBuffer::new(size) };
        self.size -= size;
        self.buffers.swap_remove(at)
    }

    fn put(&mut self, buffer: AlignedBuffer) {
        if self.size + buffer.size() <= SPARE_SIZE_MAX {
            self.size += buffer.size();
            self.buffers.push(buffer);
        }
    }
}

/// Rounds up to a size class, four per power of two, so that freed buffers fit later requests.
fn buffer_size(size: usize) -> usize {
    size.next_multiple_of((size.next_power_of_two() / 8).max(BLOCK_SIZE))
}

/// A connection's bytes that its socket has not accepted yet, in order. For an idle connection it is empty and holds no memory.
#[derive(Default)]
pub struct UnsentBuffer {
    buffers: VecDeque<Buffer>,
    size: usize,
}

struct Buffer {
    memory: AlignedBuffer,
    sent: usize,
    filled: usize,
}

impl UnsentBuffer {
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.size == 0
    }

    /// The number of unsent bytes.
    #[must_use]
    pub fn size(&self) -> usize {
        self.size
    }

    /// The additional memory needed to buffer `size` more bytes.
    #[must_use]
    pub fn memory_for(&self, size: usize) -> usize {
        let spare = self.buffers.back().map_or(0, |last| last.memory.size() - last.filled);
        match size.saturating_sub(spare) {
            0 => 0,
            left => buffer_size(left),
        }
    }

    #[must_use]
    pub fn memory(&self) -> usize {
        self.buffers.iter().map(|buffer| buffer.memory.size()).sum()
    }

    pub fn push(&mut self, bytes: &[u8], spares: &mut SpareBuffers) {
        self.size += bytes.len();
        let mut rest = bytes;
        if let Some(last) = self.buffers.back_mut() {
            let count = rest.len().min(last.memory.size() - last.filled);
            last.memory.bytes_mut()[last.filled..last.filled + count].copy_from_slice(&rest[..count]);
            last.filled += count;
            rest = &rest[count..];
        }
        if !rest.is_empty() {
            let mut memory = spares.take(buffer_size(rest.len()));
            memory.bytes_mut()[..rest.len()].copy_from_slice(rest);
            self.buffers.push_back(Buffer { memory, sent: 0, filled: rest.len() });
        }
    }

    /// Inserts bytes before all buffered ones.
    pub fn push_front(&mut self, bytes: &[u8], spares: &mut SpareBuffers) {
        let mut memory = spares.take(buffer_size(bytes.len()));
        memory.bytes_mut()[..bytes.len()].copy_from_slice(bytes);
        self.size += bytes.len();
        self.buffers.push_front(Buffer { memory, sent: 0, filled: bytes.len() });
    }

    pub fn slices(&self) -> impl Iterator<Item = SharedSlice> + '_ {
        self.buffers.iter().map(|buffer| buffer.memory.io_slice(buffer.sent, buffer.filled - buffer.sent))
    }

    /// Removes `count` bytes that the socket has accepted.
    pub fn consume(&mut self, count: usize, spares: &mut SpareBuffers) {
        self.size -= count;
        let mut left = count;
        while let Some(first) = self.buffers.front_mut() {
            let taken = left.min(first.filled - first.sent);
            first.sent += taken;
            left -= taken;
            if first.sent < first.filled {
                break;
            }
            let emptied = self.buffers.pop_front().expect("the front buffer exists");
            spares.put(emptied.memory);
        }
        assert_eq!(left, 0, "the socket accepted more bytes than it was given");
    }
}

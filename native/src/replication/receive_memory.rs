//! The memory into which a follower receives batches from its leaders. The *store*, its storage engine, appends them where they
//! arrived, so they are never copied, and the memory stays in use until they are written to their segments.
//!
//! The memory is divided into *chunks*. All *links* (TCP connections to leaders) of a thread fill the same chunk from front to
//! back, so an idle link holds nothing. A link *claims* the bytes that it has received, so that the next receive starts after
//! them. A full chunk is *retired*, and is reused once the store has dropped its last reference to it. When every chunk is in
//! use, links stop reading.

use crate::io::AlignedBuffer;
use crate::storage::types::Offset;
use std::collections::VecDeque;
use std::rc::Rc;

struct Chunk {
    buffer: Rc<AlignedBuffer>,
    /// Partitions with batches in this chunk, each with the offset after those batches.
    batches: Vec<(u32, Offset)>,
}

impl Chunk {
    fn is_free(&self) -> bool {
        Rc::strong_count(&self.buffer) == 1
    }
}

pub struct ReceiveMemory {
    chunk_size: usize,
    size_max: usize,
    current: Option<Chunk>,
    /// The first unclaimed byte of the current chunk.
    position: usize,
    /// Full chunks, oldest first.
    retired: VecDeque<Chunk>,
    free: Vec<Chunk>,
    /// More than half of the memory was in use when a chunk was last needed.
    is_short: bool,
    /// Set while the follower is paused and drops the batches that it receives, so `size_max` does not apply. Earlier batches
    /// that wait for a stalled disk may hold all memory, but the links must go on receiving: they also carry the leaders'
    /// responses to the writes that this node forwards for its clients.
    pub is_discarding: bool,
}

impl ReceiveMemory {
    /// Allocates nothing until the first receive.
    pub fn new(chunk_size: usize, size_max: usize) -> Self {
        let chunk_size = chunk_size.next_multiple_of(crate::io::BLOCK_SIZE);
        Self {
            chunk_size,
            size_max,
            current: None,
            position: 0,
            retired: VecDeque::new(),
            free: Vec::new(),
            is_short: false,
            is_discarding: false,
        }
    }

    /// A buffer, and the position from which at least `size` of its bytes are unclaimed. `None` if all memory is in use.
    pub fn space(&mut self, size: usize) -> Option<(Rc<AlignedBuffer>, usize)> {
        if let Some(chunk) = self.current.as_mut().filter(|chunk| chunk.is_free()) {
            chunk.batches.clear();
            self.position = 0;
        }
        if self.current.as_ref().is_none_or(|chunk| chunk.buffer.size() - self.position < size) {
            self.retired.extend(self.current.take());
            self.current = self.take_chunk(size);
            self.position = 0;
        }
        Some((Rc::clone(&self.current.as_ref()?.buffer), self.position))
    }

    fn take_chunk(&mut self, size: usize) -> Option<Chunk> {
        self.reclaim();
        self.is_short = self.used_size() > self.size_max / 2;
        if !self.has_space() {
            return None;
        }
        if size > self.chunk_size {
            let spare_size = self.size_max.saturating_sub(self.used_size() + size);
            self.free.truncate(spare_size / self.chunk_size);
        } else if let Some(chunk) = self.free.pop() {
            assert!(chunk.is_free(), "a chunk must not be reused while the store refers to it");
            return Some(chunk);
        }
        Some(Chunk { buffer: Rc::new(AlignedBuffer::new(size.max(self.chunk_size))), batches: Vec::new() })
    }

    fn reclaim(&mut self) {
        for _ in 0..self.retired.len() {
            let Some(mut chunk) = self.retired.pop_front() else { break };
            if !chunk.is_free() {
                self.retired.push_back(chunk);
            } else if chunk.buffer.size() == self.chunk_size {
                chunk.batches.clear();
                self.free.push(chunk);
            }
        }
    }

    fn used_size(&self) -> usize {
        self.retired.iter().filter(|chunk| !chunk.is_free()).map(|chunk| chunk.buffer.size()).sum()
    }

    /// Whether it is worth calling `space`.
    pub fn has_space(&self) -> bool {
        self.is_discarding || self.current.is_some() || self.used_size() + self.chunk_size <= self.size_max
    }

    /// Keeps later receives out of the buffer's bytes below `end`.
    pub fn claim(&mut self, buffer: &Rc<AlignedBuffer>, end: usize) {
        assert!(end <= buffer.size(), "a claim must lie within its chunk");
        if self.is_current(buffer) {
            self.position = self.position.max(end);
        }
    }

    /// Whether the buffer's bytes from `position` on are unclaimed.
    pub fn is_unclaimed(&self, buffer: &Rc<AlignedBuffer>, position: usize) -> bool {
        self.is_current(buffer) && self.position <= position
    }

    fn is_current(&self, buffer: &Rc<AlignedBuffer>) -> bool {
        self.current.as_ref().is_some_and(|chunk| Rc::ptr_eq(&chunk.buffer, buffer))
    }

    /// Records that the buffer holds the partition's batches up to `next`.
    pub fn record_batches(&mut self, buffer: &Rc<AlignedBuffer>, partition: u32, next: Offset) {
        let mut chunks = self.current.iter_mut().chain(self.retired.iter_mut().rev());
        let chunk = chunks.find(|chunk| Rc::ptr_eq(&chunk.buffer, buffer)).expect("a buffer in use belongs to a chunk");
        match chunk.batches.last_mut() {
            Some(last) if last.0 == partition => last.1 = next,
            _ => chunk.batches.push((partition, next)),
        }
    }

    /// If more than half of the memory is in use, calls `flush` for each partition with batches in the oldest chunks, so that the
    /// store writes them and the chunks become free. `flush` gets the offset after those batches, and returns false if they are
    /// already written.
    pub fn flush_oldest(&mut self, mut flush: impl FnMut(u32, Offset) -> bool) {
        if !std::mem::take(&mut self.is_short) {
            return;
        }
        let mut excess = self.used_size().saturating_sub(self.size_max / 2);
        for chunk in self.retired.iter_mut().filter(|chunk| !chunk.is_free()) {
            if excess == 0 {
                return;
            }
            chunk.batches.retain(|(partition, next)| flush(*partition, *next));
            excess = excess.saturating_sub(chunk.buffer.size());
        }
    }

    /// Bytes currently allocated.
    pub fn size(&self) -> usize {
        self.current.iter().chain(&self.retired).chain(&self.free).map(|chunk| chunk.buffer.size()).sum()
    }
}

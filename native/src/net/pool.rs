//! The receive memory pool: one range allocated by JavaScript, whose size is the whole budget, divided into receive buffers.
//!
//! ```text
//!   0                                                          main                 main + largest buffer
//!   ├── fixed-size units; a buffer is a contiguous run ────────┼── the reserve ─────┤
//! ```
//! **The pool cannot deadlock.** A buffer is allocated in one step, either for a whole frame or for bytes whose frame size
//! is not known yet. Partial frames could therefore fill the main area, each waiting for a larger buffer. The reserve breaks
//! that cycle: it fits the largest frame, goes only to the longest-waiting connection, and receives exactly one frame. That
//! frame needs no further memory, so the reserve is always released and passes to the next waiter (`wait_queue.rs`).
//!
//! **Large frames cannot make small ones wait.** A client gets a large buffer by sending only the first five bytes of a frame.
//! Large buffers therefore leave a quarter of the main area free.
//!
//! A buffer is freed when its connection has detached from it and JavaScript has released every frame in it, so it can
//! outlive its connection. Frames larger than `buffer_size_max` get an oversize buffer from JavaScript.

use crate::io::SharedSlice;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecvBufferId(pub u64);

const INDEX_BITS: u32 = 20;
/// The quarter of the main area that is kept for small buffers holds about this many of size `small_size_max`.
const SMALL_COUNT: usize = 64;
/// Buffers are aligned to a CPU cache line, because the kernel's copy to an unaligned address takes up to a third longer.
pub const CACHE_LINE_SIZE: usize = 64;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Main {
        first: usize,
        count: usize,
    },
    Reserve,
    /// An oversize buffer provided by JavaScript, with its id.
    Oversize(u64),
}

struct RecvBuffer {
    kind: Kind,
    slice: SharedSlice,
    frames_held: u32,
    /// The connection that the buffer was given to, and whether that still receives into it.
    owner: u64,
    is_attached: bool,
}

struct Slot {
    generation: u64,
    recv_buffer: Option<RecvBuffer>,
}

pub struct Pool {
    memory: SharedSlice,
    /// The usable part of `memory`, starting at its first cache line boundary.
    units: SharedSlice,
    unit: usize,
    buffer_size_max: usize,
    taken: Vec<bool>,
    used_units: usize,
    /// All units below this index are in use. Allocating from the lowest index keeps the working set small and in the CPU
    /// cache, which helps because received data is read immediately.
    lowest_free: usize,
    is_reserve_taken: bool,
    slots: Vec<Slot>,
    free_slots: Vec<u32>,
    /// Oversize buffers that are no longer in use.
    returned: Vec<u64>,
    has_freed: bool,
    pub used_max: usize,
}

impl Pool {
    /// `memory` must hold at least 16 units. One eighth of it becomes the reserve, which is also the size of the largest buffer.
    pub fn new(memory: SharedSlice, unit: usize) -> Result<Self, String> {
        let before = memory.address().next_multiple_of(CACHE_LINE_SIZE) - memory.address();
        let units = memory.sub_slice(before.min(memory.size()), memory.size().saturating_sub(before));
        let count = units.size() / unit.max(1);
        if unit < 16 || count < 16 {
            return Err(format!(
                "receive memory of {} bytes is too small: it must hold at least 16 chunks of {unit} bytes",
                units.size()
            ));
        }
        let reserve_count = count / 8;
        Ok(Self {
            memory,
            units,
            unit,
            buffer_size_max: reserve_count * unit,
            taken: vec![false; count - reserve_count],
            used_units: 0,
            lowest_free: 0,
            is_reserve_taken: false,
            slots: Vec::new(),
            free_slots: Vec::new(),
            returned: Vec::new(),
            has_freed: false,
            used_max: 0,
        })
    }

    #[must_use]
    pub fn memory(&self) -> &SharedSlice {
        &self.memory
    }

    #[must_use]
    pub fn unit(&self) -> usize {
        self.unit
    }

    #[must_use]
    pub fn buffer_size_max(&self) -> usize {
        self.buffer_size_max
    }

    /// The largest buffer that may use the last quarter of the main area.
    #[must_use]
    pub fn small_size_max(&self) -> usize {
        self.taken.len().div_ceil(SMALL_COUNT * 4) * self.unit
    }

    /// Whether less than half of the main area is in use.
    #[must_use]
    pub fn is_below_half(&self) -> bool {
        self.used_units * 2 < self.taken.len()
    }

    /// Bytes in use, excluding oversize buffers.
    #[must_use]
    pub fn used(&self) -> usize {
        self.used_units * self.unit + if self.is_reserve_taken { self.buffer_size_max } else { 0 }
    }

    pub fn take(&mut self, size: usize, owner: u64) -> Option<RecvBufferId> {
        let count = size.div_ceil(self.unit).max(1);
        let first = self.find_run(count)?;
        self.taken[first..first + count].fill(true);
        self.used_units += count;
        if first == self.lowest_free {
            self.lowest_free += count;
        }
        self.used_max = self.used_max.max(self.used());
        let slice = self.units.sub_slice(first * self.unit, count * self.unit);
        Some(self.insert(Kind::Main { first, count }, slice, owner))
    }

    pub fn take_reserve(&mut self, owner: u64) -> Option<RecvBufferId> {
        if self.is_reserve_taken {
            return None;
        }
        self.is_reserve_taken = true;
        self.used_max = self.used_max.max(self.used());
        let slice = self.units.sub_slice(self.taken.len() * self.unit, self.buffer_size_max);
        Some(self.insert(Kind::Reserve, slice, owner))
    }

    pub fn adopt(&mut self, oversize_id: u64, memory: SharedSlice, owner: u64) -> RecvBufferId {
        self.insert(Kind::Oversize(oversize_id), memory, owner)
    }

    fn find_run(&self, count: usize) -> Option<usize> {
        let kept = if count * self.unit > self.small_size_max() { self.taken.len() / 4 } else { 0 };
        if count + kept > self.taken.len() - self.used_units {
            return None;
        }
        let mut free = 0;
        for (unit, is_taken) in self.taken.iter().enumerate().skip(self.lowest_free) {
            free = if *is_taken { 0 } else { free + 1 };
            if free == count {
                return Some(unit + 1 - count);
            }
        }
        None
    }

    fn insert(&mut self, kind: Kind, slice: SharedSlice, owner: u64) -> RecvBufferId {
        let index = self.free_slots.pop().unwrap_or_else(|| {
            self.slots.push(Slot { generation: 0, recv_buffer: None });
            self.slots.len() as u32 - 1
        });
        assert!(index >> INDEX_BITS == 0, "too many receive buffers for the id space");
        let slot = &mut self.slots[index as usize];
        slot.generation = (slot.generation + 1) & u64::from(u32::MAX);
        slot.recv_buffer = Some(RecvBuffer { kind, slice, frames_held: 0, owner, is_attached: true });
        RecvBufferId(slot.generation << INDEX_BITS | u64::from(index))
    }

    fn recv_buffer(&self, id: RecvBufferId) -> &RecvBuffer {
        let slot = &self.slots[(id.0 & ((1 << INDEX_BITS) - 1)) as usize];
        slot.recv_buffer.as_ref().filter(|_| slot.generation == id.0 >> INDEX_BITS).expect("the buffer is in use")
    }

    fn recv_buffer_mut(&mut self, id: RecvBufferId) -> &mut RecvBuffer {
        let slot = &mut self.slots[(id.0 & ((1 << INDEX_BITS) - 1)) as usize];
        slot.recv_buffer.as_mut().filter(|_| slot.generation == id.0 >> INDEX_BITS).expect("the buffer is in use")
    }

    #[must_use]
    pub fn slice(&self, id: RecvBufferId) -> &SharedSlice {
        &self.recv_buffer(id).slice
    }

    #[must_use]
    pub fn kind(&self, id: RecvBufferId) -> Kind {
        self.recv_buffer(id).kind
    }

    /// The buffer's location for JavaScript: a memory id (0 for the pool) and the offset within that memory.
    #[must_use]
    pub fn address(&self, id: RecvBufferId) -> (u64, usize) {
        let recv_buffer = self.recv_buffer(id);
        match recv_buffer.kind {
            Kind::Oversize(oversize_id) => (oversize_id, 0),
            Kind::Main { .. } | Kind::Reserve => (0, recv_buffer.slice.address() - self.memory.address()),
        }
    }

    #[must_use]
    pub fn has_held_frames(&self, id: RecvBufferId) -> bool {
        self.recv_buffer(id).frames_held > 0
    }

    pub fn hold_frame(&mut self, id: RecvBufferId) {
        self.recv_buffer_mut(id).frames_held += 1;
    }

    /// Releases one frame, and returns the connection that sent it.
    pub fn release(&mut self, id: RecvBufferId) -> u64 {
        let recv_buffer = self.recv_buffer_mut(id);
        assert!(recv_buffer.frames_held > 0, "a frame is released only once");
        recv_buffer.frames_held -= 1;
        let owner = recv_buffer.owner;
        self.free_if_unused(id);
        owner
    }

    /// Records that the buffer's connection no longer receives into it.
    pub fn detach(&mut self, id: RecvBufferId) {
        self.recv_buffer_mut(id).is_attached = false;
        self.free_if_unused(id);
    }

    fn free_if_unused(&mut self, id: RecvBufferId) {
        let recv_buffer = self.recv_buffer(id);
        if recv_buffer.frames_held > 0 || recv_buffer.is_attached {
            return;
        }
        match recv_buffer.kind {
            Kind::Main { first, count } => {
                self.taken[first..first + count].fill(false);
                self.lowest_free = self.lowest_free.min(first);
                self.used_units -= count;
            }
            Kind::Reserve => self.is_reserve_taken = false,
            Kind::Oversize(oversize_id) => self.returned.push(oversize_id),
        }
        self.has_freed = true;
        let index = (id.0 & ((1 << INDEX_BITS) - 1)) as u32;
        self.slots[index as usize].recv_buffer = None;
        self.free_slots.push(index);
    }

    /// Whether memory was freed since the wait queue was last scanned.
    #[must_use]
    pub fn has_freed(&self) -> bool {
        self.has_freed
    }

    pub fn set_freed(&mut self, has_freed: bool) {
        self.has_freed = has_freed;
    }

    #[must_use]
    pub fn has_returned(&self) -> bool {
        !self.returned.is_empty()
    }

    pub fn take_returned(&mut self) -> Vec<u64> {
        std::mem::take(&mut self.returned)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::AlignedBuffer;

    #[test]
    fn buffers_are_cache_line_aligned_for_any_pool_address() {
        let buffer = AlignedBuffer::new(20 << 10);
        for before in [0, 1, 16, 63, 64] {
            let memory = buffer.io_slice(before, buffer.size() - before);
            let mut pool = Pool::new(memory.clone(), 1 << 10).expect("enough memory");
            let buffer_ids =
                [pool.take(1500, 1), pool.take(10, 2), pool.take_reserve(3)].map(|recv_buffer| recv_buffer.expect("room"));
            for recv_buffer in buffer_ids {
                let slice = pool.slice(recv_buffer);
                assert_eq!(slice.address() % CACHE_LINE_SIZE, 0);
                assert_eq!(pool.address(recv_buffer), (0, slice.address() - memory.address()));
                assert!(slice.address() + slice.size() <= memory.address() + memory.size());
            }
        }
    }
}

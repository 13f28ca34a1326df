//! Limits the bytes that the requests of one thread hold together, such as the buffers of disk reads (`read_memory.rs`). It only
//! counts bytes, and allocates nothing. A caller reserves before it allocates, and keeps the `Reservation` as long as the memory.

use std::cell::Cell;
use std::rc::Rc;

/// A memory budget shared by many requests. Dropping a `Reservation` returns its bytes to the budget.
pub struct MemoryBudget {
    size_max: usize,
    used: Rc<Cell<usize>>,
}

pub struct Reservation {
    size: usize,
    used: Rc<Cell<usize>>,
}

impl MemoryBudget {
    #[must_use]
    pub fn new(size_max: usize) -> Self {
        Self { size_max, used: Rc::default() }
    }

    /// Whether `size` more bytes fit. An unused budget accepts any size, because a single batch may exceed the whole budget.
    #[must_use]
    pub fn has_capacity(&self, size: usize) -> bool {
        let used = self.used.get();
        used == 0 || used + size <= self.size_max
    }

    #[must_use]
    pub fn used(&self) -> usize {
        self.used.get()
    }

    /// Like `reserve`, but never exceeds the budget.
    #[must_use]
    pub fn reserve_strictly(&self, size: usize) -> Option<Reservation> {
        self.reserve(size).filter(|_| size <= self.size_max)
    }

    #[must_use]
    pub fn reserve(&self, size: usize) -> Option<Reservation> {
        if !self.has_capacity(size) {
            return None;
        }
        self.used.set(self.used.get() + size);
        Some(Reservation { size, used: Rc::clone(&self.used) })
    }
}

impl Reservation {
    /// Returns everything above `size` to the budget.
    #[must_use]
    pub fn shrunk_to(mut self, size: usize) -> Self {
        let excess = self.size.saturating_sub(size);
        self.used.set(self.used.get() - excess);
        self.size -= excess;
        self
    }

    #[must_use]
    pub fn size(&self) -> usize {
        self.size
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.used.set(self.used.get() - self.size);
    }
}

use std::cell::Cell;
use std::rc::Rc;

/// A memory budget shared by many requests. Dropping a `Reservation` returns its bytes to the budget.
pub struct Budget {
    size_max: usize,
    used: Rc<Cell<usize>>,
}

pub struct Reservation {
    size: usize,
    used: Rc<Cell<usize>>,
}

impl Budget {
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

//! The FIFO queue of connections that are waiting for receive memory.
//!
//! The head of the queue is served from the main pool or, if that has no space for it, from the reserve, so every waiter
//! eventually gets memory. Requests for small buffers may overtake it, because part of the pool is kept for them. Larger ones
//! may not.
//!
//! The *reserve* is one buffer of the largest size, which the pool (`pool.rs`) sets aside for the head of this queue.

use super::pool::{Pool, RecvBufferId};
use std::collections::VecDeque;

#[derive(Default)]
pub struct WaitQueue {
    waiting: VecDeque<(u64, usize)>,
    /// A waiter may be servable although no memory was freed: a new waiter or a new head may find the reserve free.
    is_due: bool,
}

impl WaitQueue {
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    #[must_use]
    pub fn count(&self) -> usize {
        self.waiting.len()
    }

    /// Tries to get a buffer immediately for a connection that is not in the queue. On `None`, the connection should join
    /// the queue.
    pub fn try_acquire(&mut self, pool: &mut Pool, connection: u64, size: usize) -> Option<RecvBufferId> {
        let may_take = self.waiting.is_empty() || size <= pool.small_size_max();
        may_take.then(|| pool.take(size, connection))?
    }

    pub fn join(&mut self, connection: u64, size: usize) {
        self.waiting.push_back((connection, size));
        self.is_due = true;
    }

    pub fn leave(&mut self, connection: u64) {
        let was_first = self.waiting.front().is_some_and(|(first, _)| *first == connection);
        self.waiting.retain(|(other, _)| *other != connection);
        self.is_due |= was_first;
    }

    /// Whether `serve` could succeed since it last returned `None`.
    #[must_use]
    pub fn is_due(&self, pool: &Pool) -> bool {
        !self.waiting.is_empty() && (self.is_due || pool.has_freed())
    }

    /// Serves the next eligible waiter and returns it with its buffer. Call repeatedly until it returns `None`.
    pub fn serve(&mut self, pool: &mut Pool) -> Option<(u64, RecvBufferId)> {
        let served = self.find(pool);
        self.is_due = served.is_some();
        pool.set_freed(served.is_some());
        served
    }

    fn find(&mut self, pool: &mut Pool) -> Option<(u64, RecvBufferId)> {
        let &(first, size) = self.waiting.front()?;
        if let Some(buffer_id) = pool.take(size, first).or_else(|| pool.take_reserve(first)) {
            self.waiting.pop_front();
            return Some((first, buffer_id));
        }
        // The queue may be long, so skip every request at least as large as one that already failed.
        let mut too_large = size.min(pool.small_size_max() + 1);
        let served = self.waiting.iter().enumerate().skip(1).find_map(|(index, &(connection, size))| {
            if size >= too_large {
                return None;
            }
            too_large = size;
            pool.take(size, connection).map(|buffer_id| (index, connection, buffer_id))
        });
        let (index, connection, buffer_id) = served?;
        self.waiting.remove(index);
        Some((connection, buffer_id))
    }
}

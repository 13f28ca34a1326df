//! The FIFO queue of connections that are waiting for receive memory.
//!
//! The head of the queue is served from the main pool or, if no contiguous run is long enough, from the reserve, so every
//! waiter eventually gets memory. Smaller requests may overtake the head, but only `OVERTAKES_MAX` times. After that, the
//! main pool is left to drain until the head is served. Requests from connections that are not in the queue count as
//! overtaking too.

use super::pool::{Pool, RecvBufferId};
use std::collections::VecDeque;

pub const OVERTAKES_MAX: u32 = 64;

#[derive(Default)]
pub struct WaitQueue {
    waiting: VecDeque<(u64, usize)>,
    /// How often the current head has been overtaken.
    overtakes: u32,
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
        if self.waiting.is_empty() {
            return pool.take(size, connection);
        }
        if self.overtakes >= OVERTAKES_MAX {
            return None;
        }
        let buffer_id = pool.take(size, connection)?;
        self.overtakes += 1;
        Some(buffer_id)
    }

    pub fn join(&mut self, connection: u64, size: usize) {
        self.waiting.push_back((connection, size));
        self.is_due = true;
    }

    pub fn leave(&mut self, connection: u64) {
        let was_first = self.waiting.front().is_some_and(|(first, _)| *first == connection);
        self.waiting.retain(|(other, _)| *other != connection);
        if was_first {
            self.overtakes = 0;
            self.is_due = true;
        }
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
            self.overtakes = 0;
            return Some((first, buffer_id));
        }
        if self.overtakes >= OVERTAKES_MAX {
            return None;
        }
        // The queue may be long, so skip every request at least as large as one that already failed.
        let mut too_large = size;
        let served = self.waiting.iter().enumerate().skip(1).find_map(|(index, &(connection, size))| {
            if size >= too_large {
                return None;
            }
            too_large = size;
            pool.take(size, connection).map(|buffer_id| (index, connection, buffer_id))
        });
        let (index, connection, buffer_id) = served?;
        self.waiting.remove(index);
        self.overtakes += 1;
        Some((connection, buffer_id))
    }
}

//! The queue of producers that wait for space in a full ring.
//!
//! Without it, freed space would go to the thread that notices first, and a busy thread could starve all others. A producer
//! whose claim does not fit joins the queue and reserves some space. A claim must leave room for the reservations before its
//! producer's own, which are all of them if that producer is not waiting. A producer leaves when it has used its reservation or
//! gives up. A stalled thread therefore holds up only the space that it has reserved.

use super::layout::THREADS_MAX;

#[derive(Clone, Copy, Default)]
struct Waiter {
    producer: usize,
    /// Bytes that later producers must leave free.
    reserved: u64,
    /// The size of its smallest blocked slot. `None` once it has been woken.
    blocked_size: Option<u32>,
}

/// It lives in the ring's header, which is never dropped, so it does not allocate.
pub(super) struct Waiters {
    queue: [Waiter; THREADS_MAX],
    count: usize,
}

impl Waiters {
    pub fn new() -> Self {
        Self { queue: [Waiter::default(); THREADS_MAX], count: 0 }
    }

    fn index_of(&self, producer: usize) -> Option<usize> {
        self.queue[..self.count].iter().position(|waiter| waiter.producer == producer)
    }

    pub fn contains(&self, producer: usize) -> bool {
        self.index_of(producer).is_some()
    }

    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    pub fn reserved_before(&self, producer: usize) -> u64 {
        self.queue[..self.index_of(producer).unwrap_or(self.count)].iter().map(|waiter| waiter.reserved).sum()
    }

    /// Keeps the producer's place if it has one. The reservation covers the slot and the largest padding that it may need.
    pub fn on_blocked(&mut self, producer: usize, size: u64, reserved_min: u64) {
        let index = self.index_of(producer).unwrap_or_else(|| {
            self.queue[self.count] = Waiter { producer, reserved: reserved_min.max(2 * size), blocked_size: None };
            self.count += 1;
            self.count - 1
        });
        let waiter = &mut self.queue[index];
        waiter.blocked_size = Some(waiter.blocked_size.unwrap_or(u32::MAX).min(size as u32));
        if waiter.reserved < 2 * size {
            // The producer gets a larger reservation, but moves to the back of the queue. If it kept its place, a busy producer
            // could stay first for ever.
            waiter.reserved = reserved_min.max(2 * size);
            self.queue[index..self.count].rotate_left(1);
        }
    }

    pub fn on_claimed(&mut self, producer: usize, size: u64) {
        let Some(index) = self.index_of(producer) else { return };
        let waiter = &mut self.queue[index];
        waiter.reserved = waiter.reserved.saturating_sub(size);
        waiter.blocked_size = waiter.blocked_size.filter(|blocked| u64::from(*blocked) > size);
        if waiter.reserved == 0 && waiter.blocked_size.is_none() {
            self.remove(producer);
        }
    }

    pub fn remove(&mut self, producer: usize) {
        if let Some(index) = self.index_of(producer) {
            self.queue[index..self.count].rotate_left(1);
            self.count -= 1;
        }
    }

    /// The first producer that has not been woken, and the size of its slot.
    pub fn first_blocked(&self) -> Option<(usize, u64)> {
        self.queue[..self.count].iter().find_map(|waiter| Some((waiter.producer, waiter.blocked_size?.into())))
    }

    pub fn on_woken(&mut self, producer: usize) {
        let index = self.index_of(producer).expect("only a waiting producer is woken");
        self.queue[index].blocked_size = None;
    }
}

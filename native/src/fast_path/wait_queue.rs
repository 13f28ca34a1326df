use super::budget::{Budget, Reservation};
use crate::net::ConnectionNumber;
use std::collections::{HashMap, VecDeque};

/// FIFO queue of connections waiting for read memory. A request that can wait never overtakes the queue, because small reads
/// would otherwise starve large ones.
#[derive(Default)]
pub struct WaitQueue {
    order: VecDeque<ConnectionNumber>,
    /// Bytes requested by each waiting connection. A connection missing here has left the queue.
    sizes: HashMap<ConnectionNumber, usize>,
    /// Reservations granted to dequeued connections, kept until they have been served.
    granted: HashMap<ConnectionNumber, Reservation>,
}

impl WaitQueue {
    /// Returns the connection's granted reservation, or a new one if the queue is empty. Otherwise enqueues the connection
    /// and returns `None`.
    pub fn reserve_or_enqueue(&mut self, budget: &Budget, connection: ConnectionNumber, size: usize) -> Option<Reservation> {
        let granted = self.granted.remove(&connection).filter(|reservation| reservation.size() >= size);
        let reservation = granted.or_else(|| if self.sizes.is_empty() { budget.reserve(size) } else { None });
        if reservation.is_none() && !self.sizes.contains_key(&connection) {
            self.sizes.insert(connection, size);
            self.order.push_back(connection);
        }
        reservation
    }

    /// Reserves without queueing, for a request that is responded to now with or without records and so could not use a
    /// later grant.
    pub fn reserve_now(&mut self, budget: &Budget, connection: ConnectionNumber, size: usize) -> Option<Reservation> {
        self.granted.remove(&connection).filter(|reservation| reservation.size() >= size).or_else(|| budget.reserve(size))
    }

    /// Dequeues the first connection once the budget has enough memory for it.
    pub fn grant_next(&mut self, budget: &Budget) -> Option<ConnectionNumber> {
        while self.order.front().is_some_and(|connection| !self.sizes.contains_key(connection)) {
            self.order.pop_front();
        }
        let connection = *self.order.front()?;
        let reservation = budget.reserve(self.sizes[&connection])?;
        self.order.pop_front();
        self.sizes.remove(&connection);
        self.granted.insert(connection, reservation);
        Some(connection)
    }

    /// Releases the memory that the connection was granted but did not use.
    pub fn release_grant(&mut self, connection: ConnectionNumber) {
        self.granted.remove(&connection);
    }

    pub fn leave(&mut self, connection: ConnectionNumber) {
        self.sizes.remove(&connection);
        self.granted.remove(&connection);
    }
}

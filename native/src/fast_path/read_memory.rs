//! Limits the memory that one thread's Kafka fetches use for reads from disk, and shares it fairly among connections.
//! `lookup_client.rs` reserves a read's bytes here before it asks for the read.
//!
//! A connection that finds no memory joins a queue. When memory is freed, `grant_next` sets it aside for the first connection,
//! which then tries again and uses that *grant*. Say 6 of 8 MiB are in use, and A waits for 4 MiB. B then wants 1 MiB. That would
//! fit, but B waits behind A.

use super::budget::{MemoryBudget, Reservation};
use crate::net::ConnectionNumber;
use std::collections::{HashMap, VecDeque};

/// The memory budget for disk reads, with a FIFO queue of the connections that wait for it. A request that can wait never
/// overtakes the queue, because small reads would otherwise starve large ones.
pub struct ReadMemory {
    budget: MemoryBudget,
    order: VecDeque<ConnectionNumber>,
    /// Bytes requested by each waiting connection. A connection missing here has left the queue.
    sizes: HashMap<ConnectionNumber, usize>,
    /// Reservations granted to dequeued connections, kept until they have been served.
    granted: HashMap<ConnectionNumber, Reservation>,
    /// The reservation of each in-flight read, by request id.
    in_flight: HashMap<u64, Reservation>,
}

impl ReadMemory {
    pub fn new(size_max: usize) -> Self {
        Self {
            budget: MemoryBudget::new(size_max),
            order: VecDeque::new(),
            sizes: HashMap::new(),
            granted: HashMap::new(),
            in_flight: HashMap::new(),
        }
    }

    #[cfg(test)]
    pub fn used(&self) -> usize {
        self.budget.used()
    }

    /// Returns the connection's granted reservation, or a new one if the queue is empty. Otherwise enqueues the connection
    /// and returns `None`.
    pub fn reserve_or_enqueue(&mut self, connection: ConnectionNumber, size: usize) -> Option<Reservation> {
        let granted = self.granted.remove(&connection).filter(|reservation| reservation.size() >= size);
        let reservation = granted.or_else(|| if self.sizes.is_empty() { self.budget.reserve(size) } else { None });
        if reservation.is_none() && !self.sizes.contains_key(&connection) {
            self.sizes.insert(connection, size);
            self.order.push_back(connection);
        }
        reservation
    }

    /// Reserves without queueing. This is for a fetch whose response is due now, with or without records, and that could
    /// therefore not use a later grant.
    pub fn reserve_now(&mut self, connection: ConnectionNumber, size: usize) -> Option<Reservation> {
        self.granted.remove(&connection).filter(|reservation| reservation.size() >= size).or_else(|| self.budget.reserve(size))
    }

    /// Holds the reservation until the read completes, even if its connection closes first.
    pub fn start_read(&mut self, request_id: u64, reservation: Reservation) {
        self.in_flight.insert(request_id, reservation);
    }

    /// Returns the completed read's reservation. A request that only located batches, without reading from disk, has none.
    pub fn finish_read(&mut self, request_id: u64) -> Option<Reservation> {
        self.in_flight.remove(&request_id)
    }

    /// Dequeues the first connection once the budget has enough memory for it.
    pub fn grant_next(&mut self) -> Option<ConnectionNumber> {
        while self.order.front().is_some_and(|connection| !self.sizes.contains_key(connection)) {
            self.order.pop_front();
        }
        let connection = *self.order.front()?;
        let reservation = self.budget.reserve(self.sizes[&connection])?;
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

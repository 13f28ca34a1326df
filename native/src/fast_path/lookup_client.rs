//! Sends the lookups of one thread's Kafka fetches, and reserves memory for those that read from disk.
//!
//! A *shard* is one thread's share of the node's partitions, and a connection may fetch from any shard. In a *lookup*, the
//! connection's thread asks the partition's shard where some batches are, and then sends them to the client itself. The answer is
//! a place in a *ring* (the shared memory through which batches were appended), a range of a segment file, or a buffer that the
//! shard has read from disk. Only the buffer takes extra memory. `lookups.rs` is the answering side.

use super::budget::Reservation;
use super::links::Links;
use super::lookups::{Batches, Location, Lookup};
use super::mailbox::Message;
use super::pending_ops::{PendingOp, PendingOps, Source};
use super::read_memory::ReadMemory;

/// No fetch starts while this many lookups are in flight. The lookups of closed connections would otherwise pile up in the
/// mailbox of a stalled shard.
const IN_FLIGHT_MAX: usize = 1 << 16;

/// Located batches, together with the read memory that they occupy.
pub struct HeldBatches {
    pub batches: Batches,
    _memory: Option<Reservation>,
}

impl HeldBatches {
    /// Keeps only as much of the reservation as the batches use.
    pub fn new(batches: Batches, reserved: Option<Reservation>) -> Self {
        let memory = match &batches.location {
            Location::Buffer(buffer) => reserved.map(|reserved| reserved.shrunk_to(buffer.size())),
            Location::Ring(_) | Location::File(_) => None,
        };
        Self { batches, _memory: memory }
    }
}

pub struct LookupClient {
    pending: PendingOps,
    pub memory: ReadMemory,
}

impl LookupClient {
    pub fn new(local_shard: u32, read_size_max: usize) -> Self {
        Self { pending: PendingOps::new(local_shard, Source::Kafka), memory: ReadMemory::new(read_size_max) }
    }

    pub fn has_capacity(&self) -> bool {
        self.pending.count() < IN_FLIGHT_MAX
    }

    /// Sends the lookup to `shard`. Returns false, and sends nothing, if the lookup must read from disk and there is no memory
    /// for it. The connection has then joined the queue for memory, unless `is_urgent` says that its response cannot wait.
    pub fn send(&mut self, links: &mut Links, shard: u32, op: PendingOp, lookup: Lookup, is_urgent: bool) -> bool {
        let reservation = match (lookup.must_read, is_urgent) {
            (false, _) => None,
            (true, true) => self.memory.reserve_now(op.connection, lookup.size_max),
            (true, false) => self.memory.reserve_or_enqueue(op.connection, lookup.size_max),
        };
        if lookup.must_read && reservation.is_none() {
            return false;
        }
        let request_id = self.pending.register(op);
        if let Some(reservation) = reservation {
            self.memory.start_read(request_id, reservation);
        }
        links.send(shard, Message::Lookup { request_id, lookup });
        true
    }

    /// Returns the origin of a lookup whose result has arrived, and the memory that was reserved for it.
    pub fn complete(&mut self, request_id: u64) -> (PendingOp, Option<Reservation>) {
        (self.pending.complete(request_id), self.memory.finish_read(request_id))
    }
}

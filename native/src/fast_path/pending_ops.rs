//! Remembers which client request each append or lookup in flight belongs to, for the *fast path*: the native code that serves
//! routine requests without JavaScript. The operation may run in another thread's *shard* (its share of the partitions), and its
//! result comes back with only a request id. The id therefore says where the result must go:
//!
//! ```text
//!   bit 62       set for the fast path, so that the id differs from every id that JavaScript uses
//!   bits 32-61   the shard of the requesting thread
//!   bits 30-31   the `Source`, which selects one of that thread's tables of pending operations
//!   bits 0-29    the slot in that table
//! ```

use crate::net::ConnectionNumber;

/// Marks a fast-path request id. JavaScript counts its ids in doubles, which never reach this bit.
const FAST_PATH_BIT: u64 = 1 << 62;
/// The bits from this one up hold the shard of the requesting thread.
const ORIGIN_SHIFT: u32 = 32;

#[must_use]
pub fn is_fast_path(request_id: u64) -> bool {
    request_id & FAST_PATH_BIT != 0
}

/// The shard of the thread that issued the request id.
#[must_use]
pub fn origin_shard_of(request_id: u64) -> u32 {
    ((request_id & !FAST_PATH_BIT) >> ORIGIN_SHIFT) as u32
}

/// The two bits above the slot index hold the `Source`.
const SOURCE_SHIFT: u32 = 30;

/// The kind of connection that an operation is for.
#[derive(Clone, Copy)]
pub enum Source {
    Kafka = 0,
    WebSocket = 1,
    Peer = 2,
}

#[must_use]
pub fn source_of(request_id: u64) -> Source {
    [Source::Kafka, Source::WebSocket, Source::Peer][(request_id as u32 >> SOURCE_SHIFT) as usize]
}

/// The origin of a store operation: a connection, one of its requests, and the partition entry within that request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PendingOp {
    pub connection: ConnectionNumber,
    /// Sequence number among the connection's fast-path requests.
    pub request: u64,
    pub entry: usize,
}

/// Slab of pending operations. Each request id completes exactly once, even if its connection has closed, and is then reused.
pub struct PendingOps {
    shard: u32,
    source: Source,
    slots: Vec<Option<PendingOp>>,
    free: Vec<usize>,
}

impl PendingOps {
    #[must_use]
    pub fn new(shard: u32, source: Source) -> Self {
        Self { shard, source, slots: Vec::new(), free: Vec::new() }
    }

    pub fn count(&self) -> usize {
        self.slots.len() - self.free.len()
    }

    pub fn register(&mut self, op: PendingOp) -> u64 {
        let index = self.free.pop().unwrap_or_else(|| {
            self.slots.push(None);
            self.slots.len() - 1
        });
        self.slots[index] = Some(op);
        FAST_PATH_BIT | u64::from(self.shard) << ORIGIN_SHIFT | (self.source as u64) << SOURCE_SHIFT | index as u64
    }

    pub fn complete(&mut self, request_id: u64) -> PendingOp {
        let index = (request_id % (1 << SOURCE_SHIFT)) as usize;
        self.free.push(index);
        self.slots[index].take().expect("a request id completes exactly once")
    }
}

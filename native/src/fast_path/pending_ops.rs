//! Tracks the fast path's in-flight store operations. Their request ids come from a range that no other caller uses.

use crate::net::ConnectionNumber;

/// Marks a fast-path request id. JavaScript counts its ids in doubles, which never reach this bit.
const FAST_PATH_BIT: u64 = 1 << 62;
/// The bits below this shift hold the slot index. The bits above it hold the shard of the requesting thread.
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

/// Flag in the slot index: the operation belongs to a WebSocket message, not to a Kafka request.
const MESSAGE_BIT: u32 = 1 << 31;

#[must_use]
pub fn is_websocket_op(request_id: u64) -> bool {
    request_id as u32 & MESSAGE_BIT != 0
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
    kind_bit: u32,
    slots: Vec<Option<PendingOp>>,
    free: Vec<usize>,
}

impl PendingOps {
    #[must_use]
    pub fn new(shard: u32) -> Self {
        Self { shard, kind_bit: 0, slots: Vec::new(), free: Vec::new() }
    }

    #[must_use]
    pub fn for_messages(shard: u32) -> Self {
        Self { kind_bit: MESSAGE_BIT, ..Self::new(shard) }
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
        FAST_PATH_BIT | u64::from(self.shard) << ORIGIN_SHIFT | u64::from(self.kind_bit | index as u32)
    }

    pub fn complete(&mut self, request_id: u64) -> PendingOp {
        let index = (request_id as u32 & !MESSAGE_BIT) as usize;
        self.free.push(index);
        self.slots[index].take().expect("a request id completes exactly once")
    }
}

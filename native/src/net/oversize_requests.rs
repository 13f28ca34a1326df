//! Tracks the connections that wait for an *oversize* buffer. A frame that is too large for the pool of receive memory
//! (`pool.rs`) needs a buffer of its own, which only JavaScript can provide. `input.rs` registers the request here and reports
//! its id in an event, and JavaScript later grants or rejects it by that id.

use super::event::ConnectionNumber;
use std::collections::HashMap;

/// Requests for oversize buffers that JavaScript has neither granted nor rejected. A connection has at most one.
#[derive(Default)]
pub struct OversizeRequests {
    last_id: u64,
    pending: HashMap<u64, ConnectionNumber>,
}

impl OversizeRequests {
    /// Registers a request and returns its id. Ids start at 1 and are never reused.
    pub fn add(&mut self, connection: ConnectionNumber) -> u64 {
        self.last_id += 1;
        self.pending.insert(self.last_id, connection);
        self.last_id
    }

    /// Returns the connection that made the request, or `None` if the request was already removed.
    pub fn remove(&mut self, oversize_id: u64) -> Option<ConnectionNumber> {
        self.pending.remove(&oversize_id)
    }

    pub fn is_empty(&self) -> bool {
        self.pending.is_empty()
    }
}

//! The order in which one thread reads from its readable connections. `input.rs` enforces the byte quota of each round.

use super::connections::Connection;
use super::event::ConnectionNumber;
use std::collections::VecDeque;

/// The round-robin order in which connections receive. In one round, each connection has a byte quota. A connection that has
/// used its quota is deferred to the next round, so that one fast sender cannot starve the others.
#[derive(Default)]
pub struct ReceiveQueue {
    current: VecDeque<ConnectionNumber>,
    deferred: VecDeque<ConnectionNumber>,
    round: u64,
}

impl ReceiveQueue {
    /// Starts a round, which renews every connection's quota.
    pub fn start_round(&mut self) {
        self.round += 1;
    }

    /// Queues the deferred connections for the next round, after those that this round did not reach.
    pub fn end_round(&mut self) {
        self.current.append(&mut self.deferred);
    }

    pub fn round(&self) -> u64 {
        self.round
    }

    /// Queues the connection unless it is queued already.
    pub fn push(&mut self, connection: &mut Connection) {
        if !std::mem::replace(&mut connection.input.is_queued, true) {
            self.current.push_back(connection.number);
        }
    }

    /// Queues a connection that was just popped for the start of the next round.
    pub fn defer(&mut self, connection: &mut Connection) {
        assert!(!connection.input.is_queued, "a connection is queued only once");
        connection.input.is_queued = true;
        self.deferred.push_back(connection.number);
    }

    pub fn pop(&mut self) -> Option<ConnectionNumber> {
        self.current.pop_front()
    }

    /// Whether `pop` would return `None`. Deferred connections do not count.
    pub fn is_empty(&self) -> bool {
        self.current.is_empty()
    }
}

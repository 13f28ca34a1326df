//! Limits on connections that have not logged in. JavaScript authenticates them and enforces the login timeout. Until it calls
//! [`Net::on_login`], a connection may send only small frames, one at a time.
//!
//! A connection keeps its receive buffer while the buffer has undelivered bytes, so a few hundred connections that each send one
//! byte would take the whole pool from authenticated clients. Those that have not logged in may keep a quarter of it. Beyond
//! that, the oldest such connection of the address that has the most is closed. A connection that has not sent its HTTP request
//! head counts among them even if its listener requires no login.

use super::connection_limiter::network_of;
use super::connections::{Connection, Connections};
use super::event::ConnectionNumber;
use super::pool::Pool;
use std::collections::{HashMap, VecDeque};
use std::net::IpAddr;

/// Bounds the time that scanning the holders takes, however large the pool is.
const HOLDERS_MAX: usize = 256;

#[derive(Default)]
pub(super) struct LoginLimits {
    /// The maximum frame size before the login, for each listener that requires one.
    frame_size_max: HashMap<u32, u32>,
    /// Connections that have kept a buffer before their login, oldest first. Some may have released it since.
    holders: VecDeque<ConnectionNumber>,
    has_new_holders: bool,
}

impl LoginLimits {
    /// `None` if the listener requires no login.
    pub fn frame_size_max(&self, listener: u32) -> Option<u32> {
        self.frame_size_max.get(&listener).copied()
    }

    pub fn require(&mut self, listener: u32, frame_size_max: u32) {
        self.frame_size_max.insert(listener, frame_size_max);
    }

    /// Called when a connection stops receiving for now. One that is queued again is only waiting for its turn.
    pub fn note_holder(&mut self, connection: &Connection) {
        if holds_buffer_before_login(connection) && !connection.input.is_queued {
            self.has_new_holders = true;
            if !self.holders.contains(&connection.number) {
                self.holders.push_back(connection.number);
            }
        }
    }

    /// The holders that must be closed, because together they keep too much of the pool.
    pub fn take_evicted(&mut self, connections: &Connections, pool: &Pool) -> Vec<ConnectionNumber> {
        let mut evicted = Vec::new();
        if !std::mem::take(&mut self.has_new_holders) {
            return evicted;
        }
        let size_of = |number| {
            connections.get(number).and_then(|holder| holder.input.cursor).map_or(0, |cursor| pool.slice(cursor.buffer_id).size())
        };
        self.holders.retain(|number| connections.get(*number).is_some_and(holds_buffer_before_login));
        let mut held_size: usize = self.holders.iter().map(|number| size_of(*number)).sum();
        let held_size_max = pool.memory().size() / 4;
        // One may always stay, so that the largest frame can arrive in a small pool.
        while self.holders.len() > 1 && (held_size > held_size_max || self.holders.len() > HOLDERS_MAX) {
            let oldest = self.holders.remove(self.holder_to_evict(connections)).expect("there are several holders");
            held_size -= size_of(oldest);
            evicted.push(oldest);
        }
        evicted
    }

    /// Finds the addresses with the most holders, and returns the index of their oldest holder.
    fn holder_to_evict(&self, connections: &Connections) -> usize {
        let network = |number: &ConnectionNumber| connections.get(*number).map(|holder| network_of(holder.peer.ip()));
        let mut counts: HashMap<Option<IpAddr>, usize> = HashMap::new();
        for number in &self.holders {
            *counts.entry(network(number)).or_default() += 1;
        }
        let most = counts.values().max();
        self.holders.iter().position(|number| counts.get(&network(number)) == most).expect("there are holders")
    }
}

fn holds_buffer_before_login(connection: &Connection) -> bool {
    (connection.frames.login_frame_size_max.is_some() || !connection.frames.is_handshake_done)
        && connection.input.cursor.is_some_and(|cursor| !cursor.is_empty())
}

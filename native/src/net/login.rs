//! Limits on connections that have not logged in. JavaScript authenticates them and enforces the login timeout. Until it calls
//! [`Net::on_login`], a connection may send only small frames, one at a time.
//!
//! A connection keeps its receive buffer while the buffer has undelivered bytes, so a few hundred connections that each send one
//! byte would take the whole pool from authenticated clients. Those that have not logged in may keep a quarter of it. Beyond
//! that, the oldest such connection of the address that has the most is closed. A connection that has not sent its HTTP request
//! head counts among them even if its listener requires no login.

use super::connection_limiter::network_of;
use super::connections::Connection;
use super::event::{CloseReason, ConnectionNumber};
use super::Net;
use crate::io::socket::Sockets;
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
}

impl<S: Sockets> Net<S> {
    /// Applies the limits to the connections that the listener accepts from now on. The listener need not exist yet.
    pub fn require_login(&mut self, listener: u32, frame_size_max: u32) {
        self.login.frame_size_max.insert(listener, frame_size_max.min(self.settings.frame_size_max));
    }

    /// Lifts the limits.
    pub fn on_login(&mut self, number: ConnectionNumber) {
        if self.connections.get_mut(number).and_then(|connection| connection.login_frame_size_max.take()).is_some() {
            self.enqueue(number);
        }
    }

    /// Called when a connection stops receiving for now. One that is queued again is only waiting for its turn.
    pub(super) fn note_login_holder(&mut self, number: ConnectionNumber) {
        if self.connections.get(number).is_some_and(|connection| holds_buffer_before_login(connection) && !connection.is_queued) {
            self.login.has_new_holders = true;
            if !self.login.holders.contains(&number) {
                self.login.holders.push_back(number);
            }
        }
    }

    /// Must not be called while a receive is prepared, because it frees buffers.
    pub(super) fn evict_login_holders(&mut self) {
        if !std::mem::take(&mut self.login.has_new_holders) {
            return;
        }
        let connections = &self.connections;
        self.login.holders.retain(|number| connections.get(*number).is_some_and(holds_buffer_before_login));
        let mut held_size: usize = self.login.holders.iter().map(|number| self.held_size(*number)).sum();
        let held_size_max = self.pool.memory().size() / 4;
        // One may always stay, so that the largest frame can arrive in a small pool.
        while self.login.holders.len() > 1 && (held_size > held_size_max || self.login.holders.len() > HOLDERS_MAX) {
            let oldest = self.login.holders.remove(self.holder_to_evict()).expect("there are several holders");
            held_size -= self.held_size(oldest);
            self.finish(oldest, CloseReason::SlowFrame);
        }
    }

    /// Finds the addresses with the most holders, and returns the index of their oldest holder.
    fn holder_to_evict(&self) -> usize {
        let network = |number: &ConnectionNumber| self.connections.get(*number).map(|holder| network_of(holder.peer.ip()));
        let mut counts: HashMap<Option<IpAddr>, usize> = HashMap::new();
        for number in &self.login.holders {
            *counts.entry(network(number)).or_default() += 1;
        }
        let most = counts.values().max();
        self.login.holders.iter().position(|number| counts.get(&network(number)) == most).expect("there are holders")
    }

    fn held_size(&self, number: ConnectionNumber) -> usize {
        let cursor = self.connections.get(number).and_then(|connection| connection.cursor);
        cursor.map_or(0, |cursor| self.pool.slice(cursor.buffer_id).size())
    }
}

fn holds_buffer_before_login(connection: &Connection) -> bool {
    (connection.login_frame_size_max.is_some() || !connection.is_handshake_done)
        && connection.cursor.is_some_and(|cursor| !cursor.is_empty())
}

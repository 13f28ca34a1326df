//! The TLS handshakes of accepted connections. A connection is reported as `Accepted` only when its handshake is complete,
//! so the caller knows its certificate from the start and never hears of one that fails.
//!
//! Anyone who can reach the port can start a handshake, so everything about them is bounded: their number, their duration,
//! their size (`HANDSHAKE_SIZE_MAX`) and how many of their signatures one tick computes.

use super::event::ConnectionNumber;
use crate::io::socket::tls::{ClientAuth, TlsCredentials};
use std::collections::VecDeque;
use std::net::IpAddr;
use std::sync::Arc;

/// The most connections in a handshake, including failed ones that linger. Further ones wait in the kernel's backlog.
pub(super) const PENDING_MAX: usize = 1024;
/// The most handshakes in progress from one address, so that one address cannot make the others wait.
pub(super) const PENDING_PER_ADDRESS_MAX: usize = PENDING_MAX / 2;
/// While connections wait for its place, a handshake that has lasted this long is evicted. Otherwise `PENDING_MAX` silent
/// connections would lock out all clients for a whole timeout.
pub(super) const EVICTABLE_AFTER_MS: u64 = 1000;
/// The most handshake steps in one tick. A step can include a key exchange and a signature, about a millisecond of CPU.
pub(super) const STEPS_MAX: usize = 4;

/// How a listener secures its connections.
#[derive(Clone)]
pub struct TlsListener {
    pub credentials: Arc<TlsCredentials>,
    pub client_auth: ClientAuth,
}

struct Pending {
    number: ConnectionNumber,
    listener: u32,
    network: IpAddr,
    since_ms: u64,
}

#[derive(Default)]
pub(super) struct Handshakes {
    /// The connections that have not been reported as accepted, oldest first.
    pending: VecDeque<Pending>,
    /// Those of them that have new input, each once.
    readable: VecDeque<ConnectionNumber>,
}

impl Handshakes {
    pub fn on_readable(&mut self, number: ConnectionNumber) {
        if !self.readable.contains(&number) {
            self.readable.push_back(number);
        }
    }

    pub fn has_readable(&self) -> bool {
        !self.readable.is_empty()
    }

    pub fn pop_readable(&mut self) -> Option<ConnectionNumber> {
        self.readable.pop_front()
    }

    pub fn add(&mut self, number: ConnectionNumber, listener: u32, network: IpAddr, since_ms: u64) {
        self.pending.push_back(Pending { number, listener, network, since_ms });
    }

    pub fn is_full(&self) -> bool {
        self.pending.len() >= PENDING_MAX
    }

    /// Whether another handshake may start, if necessary by evicting the oldest.
    pub fn has_room(&self, now_ms: u64) -> bool {
        !self.is_full() || self.overdue(0, EVICTABLE_AFTER_MS, now_ms).is_some()
    }

    /// The index of the address's oldest handshake, if it has reached `PENDING_PER_ADDRESS_MAX`.
    pub fn oldest_at_limit(&self, network: IpAddr) -> Option<usize> {
        let mut own = self.pending.iter().enumerate().filter(|(_, pending)| pending.network == network);
        let (oldest, _) = own.next()?;
        (1 + own.count() >= PENDING_PER_ADDRESS_MAX).then_some(oldest)
    }

    /// The pending connection at this index, if its handshake has lasted `age_ms`.
    pub fn overdue(&self, index: usize, age_ms: u64, now_ms: u64) -> Option<ConnectionNumber> {
        self.pending.get(index).filter(|pending| pending.since_ms + age_ms <= now_ms).map(|pending| pending.number)
    }

    pub fn deadline_ms(&self, timeout_ms: u64) -> Option<u64> {
        self.pending.front().map(|oldest| oldest.since_ms + timeout_ms)
    }

    /// Forgets the connection. Returns its listener, or `None` if it was not pending.
    pub fn remove(&mut self, number: ConnectionNumber) -> Option<u32> {
        let index = self.pending.iter().position(|pending| pending.number == number)?;
        self.readable.retain(|other| *other != number);
        self.pending.remove(index).map(|pending| pending.listener)
    }

    pub fn listener_of(&self, number: ConnectionNumber) -> u32 {
        self.pending.iter().find(|pending| pending.number == number).expect("the handshake is pending").listener
    }
}

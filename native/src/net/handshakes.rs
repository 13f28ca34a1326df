//! The TLS handshakes of accepted connections. A connection is reported as `Accepted` only when its handshake is complete,
//! so the caller knows its certificate from the start and never hears of one that fails.
//!
//! Anyone who can reach the port can start a handshake, so everything about them is bounded: their number, their duration,
//! their size (`HANDSHAKE_SIZE_MAX`) and how many of their signatures one tick computes.

use super::connection_limiter::network_of;
use super::event::{CloseReason, ConnectionNumber, NetEvent, RejectReason};
use super::{Net, Phase};
use crate::io::socket::tls::{ClientAuth, Handshake, TlsCredentials, TlsSession};
use crate::io::socket::Sockets;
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
const TOO_SLOW: &str = "the handshake was too slow while other connections were waiting";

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

    fn is_full(&self) -> bool {
        self.pending.len() >= PENDING_MAX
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

    fn listener_of(&self, number: ConnectionNumber) -> u32 {
        self.pending.iter().find(|pending| pending.number == number).expect("the handshake is pending").listener
    }
}

impl<S: Sockets> Net<S> {
    /// The verified certificate of the connection's client, in DER format.
    pub fn peer_certificate(&mut self, number: ConnectionNumber) -> Option<&[u8]> {
        let socket = self.connections.get(number)?.socket;
        self.sockets.tls()?.peer_certificate(socket)
    }

    pub(super) fn start_handshake(&mut self, number: ConnectionNumber, listener: u32, session: TlsSession) {
        if self.handshakes.is_full() {
            self.end_handshake(0, EVICTABLE_AFTER_MS, TOO_SLOW);
        }
        let connection = self.connections.get_mut(number).expect("a live connection");
        connection.phase = Phase::Handshaking;
        self.sockets.tls().expect("a TLS listener has a TLS layer").start(connection.socket, number, session);
        let network = network_of(connection.peer.ip());
        self.handshakes.pending.push_back(Pending { number, listener, network, since_ms: self.now_ms });
    }

    pub(super) fn advance_handshakes(&mut self) {
        for _ in 0..STEPS_MAX {
            let Some(number) = self.handshakes.readable.pop_front() else { break };
            let connection = self.connections.get_mut(number).expect("closing a connection forgets its handshake");
            match self.sockets.tls().expect("a TLS listener has a TLS layer").handshake(connection.socket) {
                Handshake::Pending => {}
                Handshake::Complete => {
                    connection.phase = Phase::Open;
                    connection.is_readable = true;
                    let listener = self.handshakes.remove(number).expect("the handshake is pending");
                    self.events.push_back(NetEvent::Accepted { connection: number, listener });
                    self.enqueue(number);
                }
                Handshake::Abandoned => self.finish(number, CloseReason::PeerClosed),
                Handshake::Failed(reason) => {
                    self.report_failed_handshake(number, RejectReason::TlsHandshake, reason);
                    self.linger(number, CloseReason::Requested);
                }
            }
        }
        while self.end_handshake(0, self.settings.handshake_ms, "the handshake timed out") {}
    }

    /// Whether another handshake may start, if necessary by evicting the oldest.
    pub(super) fn has_room_for_handshake(&self) -> bool {
        !self.handshakes.is_full() || self.handshakes.deadline_ms(EVICTABLE_AFTER_MS).is_some_and(|at_ms| at_ms <= self.now_ms)
    }

    /// Whether the address may start another handshake. If it is at `PENDING_PER_ADDRESS_MAX`, this evicts its oldest handshake,
    /// provided that has lasted `EVICTABLE_AFTER_MS`.
    pub(super) fn make_room_for_handshake(&mut self, network: IpAddr) -> bool {
        let mut own = self.handshakes.pending.iter().enumerate().filter(|(_, pending)| pending.network == network);
        let Some((oldest, _)) = own.next() else { return true };
        1 + own.count() < PENDING_PER_ADDRESS_MAX || self.end_handshake(oldest, EVICTABLE_AFTER_MS, TOO_SLOW)
    }

    /// Closes the pending connection at this index if its handshake has lasted `age_ms`. Returns whether it was closed.
    fn end_handshake(&mut self, index: usize, age_ms: u64, reason: &str) -> bool {
        let pending = self.handshakes.pending.get(index).filter(|pending| pending.since_ms + age_ms <= self.now_ms);
        let Some(number) = pending.map(|pending| pending.number) else { return false };
        if self.connections.get(number).is_some_and(|connection| connection.phase == Phase::Handshaking) {
            self.report_failed_handshake(number, RejectReason::TlsTimeout, reason.to_owned());
        }
        self.finish(number, CloseReason::Requested);
        true
    }

    fn report_failed_handshake(&mut self, number: ConnectionNumber, code: RejectReason, reason: String) {
        let peer = self.connections.get(number).expect("a live connection").peer;
        self.diagnostics.add_handshake_failure(peer.ip(), reason);
        self.reject(self.handshakes.listener_of(number), code);
    }
}

//! The steps that open a connection: accepting it, checking the limits, running its TLS handshake and counting its login.
//!
//! These are the methods of `Net`, one thread's connection layer, that its tick calls for new connections. A connection is a
//! *pending login* until it has finished its handshakes and, if the listener requires it, has authenticated. It then counts as a
//! *client*. The two have separate limits (`login.rs`, `connection_limiter.rs`), so that unauthenticated connections cannot take
//! the places of clients. A *visitor* is a client with a limited token, typically a web page.

use super::connections::{Connection, Counted, Phase};
use super::handshakes::STEPS_PER_TICK;
use super::{CloseReason, ConnectionNumber, Framing, Net, NetEvent, RejectReason};
use crate::io::socket::SocketId;
use crate::io::socket::tls::{Handshake, TlsSession};
use crate::io::{Instant, IoError};
use std::net::{IpAddr, SocketAddr};

/// The most connections that one listener accepts per tick.
const ACCEPTS_MAX: usize = 128;
/// Accepting pauses while this many events wait for the caller, so that a flood leaves room for the frames of clients.
const QUEUED_EVENTS_MAX: usize = 512;

impl Net {
    pub(super) fn accept_waiting(&mut self) {
        if self.env.events.len() >= QUEUED_EVENTS_MAX {
            return;
        }
        for listener in 0..self.listeners.count() {
            let Some(socket) = self.listeners.begin_accepting(listener, self.env.now_ms) else { continue };
            for _ in 0..ACCEPTS_MAX {
                let accepted = match self.listeners.shared_port(listener) {
                    Some(port) => port.accept(self.sockets.as_mut(), socket),
                    None => self.sockets.accept(socket).map(Some),
                };
                match accepted {
                    Ok(Some((connection, peer))) => self.admit(listener, connection, peer),
                    Ok(None) => {}
                    Err(error) => {
                        self.listeners.stop_accepting(&mut self.env, listener, error);
                        break;
                    }
                }
            }
        }
    }

    fn admit(&mut self, listener: u32, socket: SocketId, peer: SocketAddr) {
        if let Err(reason) = self.listeners.acquire_slot(listener, peer) {
            self.sockets.close(socket);
            return self.report_rejected(listener, peer.ip(), reason);
        }
        let number = self.connections.insert(Connection::new(socket, peer, listener, &self.env.settings, self.env.now_ms));
        if let Err(reason) = self.open(number, listener) {
            self.listeners.release_slot(&mut self.connections.remove(number).expect("the connection was just added"));
            self.sockets.close(socket);
            self.report_rejected(listener, peer.ip(), reason);
        }
        for number in self.listeners.surplus(listener, &self.connections, self.env.now_ms) {
            let client = self.connections.live(number).client;
            self.report_rejected(listener, client, RejectReason::Evicted);
            self.finish(number, CloseReason::Requested);
        }
    }

    fn report_rejected(&mut self, listener: u32, address: IpAddr, reason: RejectReason) {
        self.env.diagnostics.last_rejected = Some(address);
        self.env.reject(listener, reason);
    }

    fn open(&mut self, number: ConnectionNumber, listener: u32) -> Result<(), RejectReason> {
        let session = self.listeners.new_session(listener).map_err(|_| RejectReason::Io(IoError::INVALID))?;
        let connection = self.connections.live(number);
        connection.frames.login_frame_size_max = self.login.frame_size_max(listener);
        if self.env.settings.framing == Framing::Kafka && session.is_none() && connection.frames.login_frame_size_max.is_none() {
            self.listeners.count_as_client(connection, false)?;
        } else {
            self.listeners.count_as_pending(connection, self.env.now_ms);
        }
        self.sockets.watch(connection.socket, number).map_err(RejectReason::Io)?;
        self.env.counters.accepted += 1;
        match session {
            Some(session) => self.start_handshake(number, session),
            None => self.env.events.push_back(NetEvent::Accepted { connection: number, listener }),
        }
        self.env.schedule_deadline(self.env.now_ms + self.env.settings.idle_ms);
        Ok(())
    }

    /// Sets the client address that a trusted proxy has forwarded. Pending logins are evicted by address, and would otherwise all
    /// count as the proxy's. It has no effect after the login.
    pub fn set_client_address(&mut self, number: ConnectionNumber, address: IpAddr) {
        if let Some(connection) = self.connections.get_mut(number).filter(|connection| connection.counted != Counted::Client) {
            connection.client = address;
        }
    }

    /// Counts a pending login as a client, and lifts the limits of `require_login`. Returns false if the node has no room for it.
    /// The caller must then close it.
    pub fn on_login(&mut self, number: ConnectionNumber, is_visitor: bool) -> bool {
        let Some(connection) = self.connections.get_mut(number) else { return true };
        if let Err(reason) = self.listeners.count_as_client(connection, is_visitor) {
            let (listener, client) = (connection.listener, connection.client);
            self.report_rejected(listener, client, reason);
            return false;
        }
        if connection.frames.login_frame_size_max.take().is_some() {
            self.receiver.enqueue(connection);
        }
        true
    }

    fn start_handshake(&mut self, number: ConnectionNumber, session: TlsSession) {
        let connection = self.connections.live(number);
        connection.phase = Phase::Handshaking;
        self.sockets.tls().expect("a TLS listener has a TLS layer").start(connection.socket, number, session);
        self.handshakes.add(number, self.env.now_ms);
    }

    pub(super) fn advance_handshakes(&mut self) {
        let budget = self.handshakes.time_budget(self.env.now_ms);
        let started = (!budget.is_zero()).then(Instant::now);
        for _ in (0..).take_while(|step| *step < STEPS_PER_TICK || started.is_some_and(|started| started.elapsed() < budget)) {
            let Some(number) = self.handshakes.pop_readable(&self.connections, self.listeners.limiter()) else { break };
            let connection = self.connections.get_mut(number).expect("closing a connection forgets its handshake");
            // The client closed its side while its TLS ClientHello waited behind others. Answering costs a signature, which would
            // delay the next clients until they give up too.
            if connection.input.has_ended && self.handshakes.starts_late(number) {
                self.finish(number, CloseReason::PeerClosed);
                continue;
            }
            let tls = self.sockets.tls().expect("a TLS listener has a TLS layer");
            match tls.handshake(connection.socket) {
                Handshake::Pending if tls.has_answered_hello(connection.socket) => self.handshakes.on_answered(number),
                Handshake::Pending => {}
                Handshake::Complete => {
                    connection.phase = Phase::Open;
                    connection.input.is_readable = true;
                    self.handshakes.remove(number);
                    self.env.events.push_back(NetEvent::Accepted { connection: number, listener: connection.listener });
                    self.receiver.enqueue(connection);
                }
                Handshake::Abandoned => self.finish(number, CloseReason::PeerClosed),
                Handshake::Failed(reason) => {
                    self.report_failed_handshake(number, RejectReason::TlsHandshake, reason);
                    self.linger(number, CloseReason::Requested);
                }
            }
        }
        self.handshakes.end_tick(self.env.now_ms);
        while let Some(number) = self.handshakes.overdue(self.env.settings.handshake_ms, self.env.now_ms) {
            if self.connections.live(number).phase == Phase::Handshaking {
                self.report_failed_handshake(number, RejectReason::TlsTimeout, "the handshake timed out".to_owned());
            }
            self.finish(number, CloseReason::Requested);
        }
    }

    fn report_failed_handshake(&mut self, number: ConnectionNumber, code: RejectReason, reason: String) {
        let Connection { peer, listener, .. } = *self.connections.live(number);
        self.env.diagnostics.add_handshake_failure(peer.ip(), reason);
        self.env.reject(listener, code);
    }
}

//! The steps that open a connection: accepting it, checking the limits and running its TLS handshake.

use super::connection_limiter::network_of;
use super::connections::{Connection, Phase};
use super::handshakes::{EVICTABLE_AFTER_MS, STEPS_MAX};
use super::listeners::Admitted;
use super::{CloseReason, ConnectionNumber, Net, NetEvent, RejectReason};
use crate::io::socket::tls::{Handshake, TlsSession};
use crate::io::socket::{SocketId, Sockets};
use crate::io::IoError;
use std::net::{IpAddr, SocketAddr};

/// The most connections that one listener accepts per tick.
const ACCEPTS_MAX: usize = 128;
const TOO_SLOW: &str = "the handshake was too slow while other connections were waiting";

impl<S: Sockets> Net<S> {
    pub(super) fn accept_waiting(&mut self) {
        self.open_postponed();
        for listener in 0..self.listeners.count() {
            let Some(socket) = self.listeners.begin_accepting(listener, self.env.now_ms) else { continue };
            for _ in 0..ACCEPTS_MAX {
                if self.listeners.waits_for_handshakes(listener) && !self.handshakes.has_room(self.env.now_ms) {
                    self.listeners.pause_for_handshakes(listener, self.env.now_ms);
                    break;
                }
                match self.sockets.accept(socket) {
                    Ok((connection, peer)) => self.admit(listener, connection, peer),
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
            self.env.diagnostics.last_rejected = Some(peer.ip());
            return self.env.reject(listener, reason);
        }
        let (admitted, network) = (Admitted { listener, socket, peer }, network_of(peer.ip()));
        let may_wait = self.listeners.waits_for_handshakes(listener);
        if may_wait && (self.listeners.has_postponed(network) || !self.make_room_for_handshake(network)) {
            self.listeners.postpone(network, admitted, self.env.now_ms);
        } else {
            self.open(admitted);
        }
    }

    fn open_postponed(&mut self) {
        let Some(mut postponed) = self.listeners.take_postponed(self.env.now_ms) else { return };
        postponed.retain(|network, queue| {
            while !queue.is_empty() && self.handshakes.has_room(self.env.now_ms) && self.make_room_for_handshake(*network) {
                self.open(queue.pop_front().expect("the queue is not empty"));
            }
            !queue.is_empty()
        });
        self.listeners.put_back_postponed(postponed, self.env.now_ms);
    }

    fn open(&mut self, admitted: Admitted) {
        let Admitted { listener, socket, peer } = admitted;
        let Ok(session) = self.listeners.new_session(listener) else {
            self.listeners.close_admitted(&mut self.sockets, admitted);
            return self.env.reject(listener, RejectReason::Io(IoError::INVALID));
        };
        let mut connection = Connection::new(socket, peer, listener, &self.env.settings, self.env.now_ms);
        connection.frames.login_frame_size_max = self.login.frame_size_max(listener);
        let number = self.connections.insert(connection);
        if let Err(error) = self.sockets.watch(socket, number) {
            self.connections.remove(number);
            self.listeners.close_admitted(&mut self.sockets, admitted);
            return self.env.reject(listener, RejectReason::Io(error));
        }
        self.env.counters.accepted += 1;
        match session {
            Some(session) => self.start_handshake(number, listener, session),
            None => self.env.events.push_back(NetEvent::Accepted { connection: number, listener }),
        }
        self.env.schedule_deadline(self.env.now_ms + self.env.settings.idle_ms);
    }

    fn start_handshake(&mut self, number: ConnectionNumber, listener: u32, session: TlsSession) {
        if self.handshakes.is_full() {
            self.end_handshake(0, EVICTABLE_AFTER_MS, TOO_SLOW);
        }
        let connection = self.connections.live(number);
        connection.phase = Phase::Handshaking;
        self.sockets.tls().expect("a TLS listener has a TLS layer").start(connection.socket, number, session);
        self.handshakes.add(number, listener, network_of(connection.peer.ip()), self.env.now_ms);
    }

    pub(super) fn advance_handshakes(&mut self) {
        for _ in 0..STEPS_MAX {
            let Some(number) = self.handshakes.pop_readable() else { break };
            let connection = self.connections.get_mut(number).expect("closing a connection forgets its handshake");
            match self.sockets.tls().expect("a TLS listener has a TLS layer").handshake(connection.socket) {
                Handshake::Pending => {}
                Handshake::Complete => {
                    connection.phase = Phase::Open;
                    connection.input.is_readable = true;
                    let listener = self.handshakes.remove(number).expect("the handshake is pending");
                    self.env.events.push_back(NetEvent::Accepted { connection: number, listener });
                    self.receiver.enqueue(connection);
                }
                Handshake::Abandoned => self.finish(number, CloseReason::PeerClosed),
                Handshake::Failed(reason) => {
                    self.report_failed_handshake(number, RejectReason::TlsHandshake, reason);
                    self.linger(number, CloseReason::Requested);
                }
            }
        }
        while self.end_handshake(0, self.env.settings.handshake_ms, "the handshake timed out") {}
    }

    /// Whether the address may start another handshake. If it is at `PENDING_PER_ADDRESS_MAX`, this evicts its oldest handshake,
    /// provided that has lasted `EVICTABLE_AFTER_MS`.
    fn make_room_for_handshake(&mut self, network: IpAddr) -> bool {
        self.handshakes.oldest_at_limit(network).is_none_or(|oldest| self.end_handshake(oldest, EVICTABLE_AFTER_MS, TOO_SLOW))
    }

    /// Closes the pending connection at this index if its handshake has lasted `age_ms`. Returns whether it was closed.
    fn end_handshake(&mut self, index: usize, age_ms: u64, reason: &str) -> bool {
        let Some(number) = self.handshakes.overdue(index, age_ms, self.env.now_ms) else { return false };
        if self.connections.get(number).is_some_and(|connection| connection.phase == Phase::Handshaking) {
            self.report_failed_handshake(number, RejectReason::TlsTimeout, reason.to_owned());
        }
        self.finish(number, CloseReason::Requested);
        true
    }

    fn report_failed_handshake(&mut self, number: ConnectionNumber, code: RejectReason, reason: String) {
        let peer = self.connections.live(number).peer;
        self.env.diagnostics.add_handshake_failure(peer.ip(), reason);
        self.env.reject(self.handshakes.listener_of(number), code);
    }
}

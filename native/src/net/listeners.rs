//! Accepting, and who is not let in.

use super::connections::Connection;
use super::event::{NetEvent, RefuseReason};
use super::frame::Framing;
use super::Net;
use crate::io::sockets::{BufferSizes, SocketId, SocketNumber, Sockets};
use crate::io::{IoError, IoResult};
use std::net::SocketAddr;

/// Numbers above those of connections.
const LISTENER: SocketNumber = 1 << 53;
/// A listener's share of a turn.
const ACCEPTS_MAX: usize = 128;
/// After running out of descriptors.
const PAUSE_MS: u64 = 100;
/// A listener that fails again and again says so this seldom: each time is a line in the log.
const QUIET_MS: u64 = 10_000;

struct Listener {
    /// None once it was closed.
    socket: Option<SocketId>,
    has_waiting: bool,
    again_ms: Option<u64>,
    quiet_until_ms: u64,
}

/// In the order in which they were made, which is how events name them.
#[derive(Default)]
pub(super) struct Listeners {
    listeners: Vec<Listener>,
}

impl Listeners {
    /// True if the number is a listener's.
    pub fn note(&mut self, number: SocketNumber) -> bool {
        if number & LISTENER == 0 {
            return false;
        }
        if let Some(listener) = self.listeners.get_mut((number & !LISTENER) as usize) {
            listener.has_waiting = true;
        }
        true
    }

    fn may_accept(listener: &Listener, now_ms: u64) -> Option<SocketId> {
        let is_due = listener.again_ms.is_none_or(|again_ms| again_ms <= now_ms);
        listener.socket.filter(|_| listener.has_waiting && is_due)
    }

    pub fn has_waiting(&self, now_ms: u64) -> bool {
        self.listeners.iter().any(|listener| Self::may_accept(listener, now_ms).is_some())
    }

    pub fn again_ms(&self) -> Option<u64> {
        self.listeners.iter().filter(|listener| listener.socket.is_some()).filter_map(|listener| listener.again_ms).min()
    }
}

impl<S: Sockets> Net<S> {
    /// The listener's number in events, and where it listens: a port of 0 has become a real one.
    pub fn listen(&mut self, address: SocketAddr, shares_port: bool) -> IoResult<(u32, SocketAddr)> {
        let index = self.listeners.listeners.len();
        let (socket, bound) = self.sockets.listen(address, shares_port, LISTENER | index as u64)?;
        self.listeners.listeners.push(Listener { socket: Some(socket), has_waiting: false, again_ms: None, quiet_until_ms: 0 });
        Ok((index as u32, bound))
    }

    /// For whoever connects to the listener from now on.
    ///
    /// # Errors
    /// The kernel refuses, or the listener is closed.
    pub fn set_buffers(&mut self, listener: u32, sizes: BufferSizes) -> IoResult<()> {
        let socket = self.listeners.listeners.get(listener as usize).and_then(|listener| listener.socket);
        self.sockets.set_buffers(socket.ok_or(IoError::INVALID)?, sizes)
    }

    /// No more connections; those that the kernel has accepted for us see a reset.
    pub fn close_listeners(&mut self) {
        for listener in &mut self.listeners.listeners {
            if let Some(socket) = listener.socket.take() {
                self.sockets.close(socket);
            }
        }
    }

    pub(super) fn accept_waiting(&mut self) {
        for index in 0..self.listeners.listeners.len() {
            let listener = &mut self.listeners.listeners[index];
            let Some(socket) = Listeners::may_accept(listener, self.now_ms) else { continue };
            listener.again_ms = None;
            for _ in 0..ACCEPTS_MAX {
                match self.sockets.accept(socket) {
                    Ok((connection, peer)) => self.admit(index as u32, connection, peer),
                    Err(error) => {
                        self.stop_accepting(index, error);
                        break;
                    }
                }
            }
        }
    }

    fn stop_accepting(&mut self, index: usize, error: IoError) {
        let listener = &mut self.listeners.listeners[index];
        listener.has_waiting = error != IoError::WOULD_BLOCK;
        if !listener.has_waiting {
            return;
        }
        // Nobody tells again of those that wait behind it.
        listener.again_ms = Some(self.now_ms + PAUSE_MS);
        if self.now_ms >= listener.quiet_until_ms {
            listener.quiet_until_ms = self.now_ms + QUIET_MS;
            self.refuse(index as u32, RefuseReason::Io(error));
        }
    }

    fn refuse(&mut self, listener: u32, reason: RefuseReason) {
        self.counters.refused += 1;
        self.events.push_back(NetEvent::Refused { listener, reason });
    }

    fn admit(&mut self, listener: u32, socket: SocketId, peer: SocketAddr) {
        if let Err(reason) = self.let_in(peer) {
            self.sockets.close(socket);
            self.last_refused = Some(peer.ip());
            return self.refuse(listener, reason);
        }
        let number = self.connections.insert(Connection::new(socket, peer, &self.settings, self.now_ms));
        if let Err(error) = self.sockets.watch(socket, number) {
            self.connections.remove(number);
            self.let_out(peer);
            self.sockets.close(socket);
            return self.refuse(listener, RefuseReason::Io(error));
        }
        self.counters.accepted += 1;
        self.events.push_back(NetEvent::Accepted { connection: number, listener });
        self.come_back_by(self.now_ms + self.settings.idle_ms);
    }

    /// Of those who come to the door of WebSockets only some are clients: whoever greets them counts these.
    fn let_in(&self, peer: SocketAddr) -> Result<(), RefuseReason> {
        match self.settings.framing {
            Framing::WebSocket => self.guests.take_sockets(1),
            Framing::Kafka => self.guests.enter_from(peer.ip()),
        }
    }

    pub(super) fn let_out(&self, peer: SocketAddr) {
        match self.settings.framing {
            Framing::WebSocket => self.guests.return_sockets(1),
            Framing::Kafka => self.guests.leave_to(peer.ip()),
        }
    }
}

//! Listening sockets: accepts connections and rejects those over the limits.

use super::connection_limiter::{network_of, ConnectionLimiter};
use super::connections::Connection;
use super::event::{NetEvent, RejectReason};
use super::frame::Framing;
use super::{Net, TlsListener};
use crate::io::socket::tls::TlsSession;
use crate::io::socket::{BufferSizes, SocketId, SocketNumber, Sockets};
use crate::io::{IoError, IoResult};
use std::collections::{HashMap, VecDeque};
use std::net::{IpAddr, SocketAddr};

/// Marks listener numbers. It is above all connection numbers.
const LISTENER: SocketNumber = 1 << 53;
/// The most connections that one listener accepts per tick.
const ACCEPTS_MAX: usize = 128;
/// Pause after a failed accept, for example when out of descriptors.
const PAUSE_MS: u64 = 100;
/// Pause while too many TLS handshakes are in progress.
const HANDSHAKES_PAUSE_MS: u64 = 10;
/// Minimum interval between error events of a failing listener, because each one becomes a log line.
const QUIET_MS: u64 = 10_000;

struct Listener {
    /// `None` once the listener is closed.
    socket: Option<SocketId>,
    tls: Option<TlsListener>,
    has_waiting: bool,
    retry_at_ms: Option<u64>,
    quiet_until_ms: u64,
}

/// A connection that has passed the connection limits, and is not read yet.
struct Admitted {
    listener: u32,
    socket: SocketId,
    peer: SocketAddr,
}

/// The listeners in creation order. Events identify them by this index.
#[derive(Default)]
pub(super) struct Listeners {
    listeners: Vec<Listener>,
    /// The index of the admin listener, which need not exist yet.
    admin: Option<u32>,
    /// Accepted connections whose address is at its limit of TLS handshakes in progress, oldest first. They wait here, because in
    /// the kernel's backlog they would delay the connections of other addresses.
    postponed: HashMap<IpAddr, VecDeque<Admitted>>,
    postponed_until_ms: Option<u64>,
}

impl Listeners {
    /// Records readiness if the number belongs to a listener, and returns whether it does.
    pub fn on_readiness(&mut self, number: SocketNumber) -> bool {
        if number & LISTENER == 0 {
            return false;
        }
        if let Some(listener) = self.listeners.get_mut((number & !LISTENER) as usize) {
            listener.has_waiting = true;
        }
        true
    }

    fn may_accept(listener: &Listener, now_ms: u64) -> Option<SocketId> {
        let is_due = listener.retry_at_ms.is_none_or(|retry_at_ms| retry_at_ms <= now_ms);
        listener.socket.filter(|_| listener.has_waiting && is_due)
    }

    pub fn has_waiting(&self, now_ms: u64) -> bool {
        self.listeners.iter().any(|listener| Self::may_accept(listener, now_ms).is_some())
    }

    pub fn retry_at_ms(&self) -> Option<u64> {
        let open = self.listeners.iter().filter(|listener| listener.socket.is_some());
        open.filter_map(|listener| listener.retry_at_ms).chain(self.postponed_until_ms).min()
    }
}

impl<S: Sockets> Net<S> {
    /// Starts listening. Returns the listener's index and its bound address, with the actual port if port 0 was requested.
    pub fn listen(&mut self, address: SocketAddr, shares_port: bool) -> IoResult<(u32, SocketAddr)> {
        self.add_listener(address, shares_port, None)
    }

    /// Like `listen`, for connections that use TLS. Fails if the sockets have no TLS layer, or the credentials cannot verify
    /// the client certificates that the listener asks for.
    pub fn listen_tls(&mut self, address: SocketAddr, shares_port: bool, tls: TlsListener) -> IoResult<(u32, SocketAddr)> {
        if self.sockets.tls().is_none() || tls.credentials.server_session(tls.client_auth).is_err() {
            return Err(IoError::INVALID);
        }
        self.add_listener(address, shares_port, Some(tls))
    }

    fn add_listener(&mut self, address: SocketAddr, shares_port: bool, tls: Option<TlsListener>) -> IoResult<(u32, SocketAddr)> {
        let index = self.listeners.listeners.len();
        let (socket, bound) = self.sockets.listen(address, shares_port, LISTENER | index as u64)?;
        self.listeners.listeners.push(Listener {
            socket: Some(socket),
            tls,
            has_waiting: false,
            retry_at_ms: None,
            quiet_until_ms: 0,
        });
        Ok((index as u32, bound))
    }

    /// Counts the listener's connections with the admin limiter, and lets its handshakes start while others have to wait.
    /// Call it before the listener exists.
    pub fn set_admin_listener(&mut self, listener: u32) {
        self.listeners.admin = Some(listener);
    }

    /// Sets the kernel buffer sizes for connections accepted from now on.
    ///
    /// # Errors
    /// Fails if the kernel rejects the sizes or the listener is closed.
    pub fn set_buffers(&mut self, listener: u32, sizes: BufferSizes) -> IoResult<()> {
        let socket = self.listeners.listeners.get(listener as usize).and_then(|listener| listener.socket);
        self.sockets.set_buffers(socket.ok_or(IoError::INVALID)?, sizes)
    }

    /// Stops listening. Connections still in the kernel's backlog are reset.
    pub fn close_listeners(&mut self) {
        for listener in &mut self.listeners.listeners {
            if let Some(socket) = listener.socket.take() {
                self.sockets.close(socket);
            }
        }
        self.listeners.postponed_until_ms = None;
        for admitted in std::mem::take(&mut self.listeners.postponed).into_values().flatten() {
            self.close_admitted(&admitted);
        }
    }

    pub(super) fn accept_waiting(&mut self) {
        self.open_postponed();
        for index in 0..self.listeners.listeners.len() {
            let listener = &mut self.listeners.listeners[index];
            let Some(socket) = Listeners::may_accept(listener, self.now_ms) else { continue };
            listener.retry_at_ms = None;
            let waits_for_room = listener.tls.is_some() && self.listeners.admin != Some(index as u32);
            for _ in 0..ACCEPTS_MAX {
                if waits_for_room && !self.has_room_for_handshake() {
                    self.listeners.listeners[index].retry_at_ms = Some(self.now_ms + HANDSHAKES_PAUSE_MS);
                    break;
                }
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
        // Schedule a retry, because no new event is reported for connections already in the backlog.
        listener.retry_at_ms = Some(self.now_ms + PAUSE_MS);
        if self.now_ms >= listener.quiet_until_ms {
            listener.quiet_until_ms = self.now_ms + QUIET_MS;
            self.reject(index as u32, RejectReason::Io(error));
        }
    }

    pub(super) fn reject(&mut self, listener: u32, reason: RejectReason) {
        self.counters.rejected += 1;
        self.events.push_back(NetEvent::Rejected { listener, reason });
    }

    fn admit(&mut self, listener: u32, socket: SocketId, peer: SocketAddr) {
        if let Err(reason) = self.acquire_slot(listener, peer) {
            self.sockets.close(socket);
            self.diagnostics.last_rejected = Some(peer.ip());
            return self.reject(listener, reason);
        }
        let (admitted, network) = (Admitted { listener, socket, peer }, network_of(peer.ip()));
        let may_wait = self.listeners.listeners[listener as usize].tls.is_some() && self.listeners.admin != Some(listener);
        if may_wait && (self.listeners.postponed.contains_key(&network) || !self.make_room_for_handshake(network)) {
            self.listeners.postponed.entry(network).or_default().push_back(admitted);
            self.listeners.postponed_until_ms.get_or_insert(self.now_ms + HANDSHAKES_PAUSE_MS);
        } else {
            self.open(&admitted);
        }
    }

    fn open_postponed(&mut self) {
        if self.listeners.postponed_until_ms.is_none_or(|until_ms| until_ms > self.now_ms) {
            return;
        }
        let mut postponed = std::mem::take(&mut self.listeners.postponed);
        postponed.retain(|network, queue| {
            while !queue.is_empty() && self.has_room_for_handshake() && self.make_room_for_handshake(*network) {
                self.open(&queue.pop_front().expect("the queue is not empty"));
            }
            !queue.is_empty()
        });
        self.listeners.postponed_until_ms = (!postponed.is_empty()).then_some(self.now_ms + HANDSHAKES_PAUSE_MS);
        self.listeners.postponed = postponed;
    }

    fn close_admitted(&mut self, admitted: &Admitted) {
        self.release_slot(admitted.listener, admitted.peer);
        self.sockets.close(admitted.socket);
    }

    fn open(&mut self, admitted: &Admitted) {
        let Admitted { listener, socket, peer } = *admitted;
        let Ok(session) = self.new_session(listener) else {
            self.close_admitted(admitted);
            return self.reject(listener, RejectReason::Io(IoError::INVALID));
        };
        let mut connection = Connection::new(socket, peer, listener, &self.settings, self.now_ms);
        connection.login_frame_size_max = self.login.frame_size_max(listener);
        let number = self.connections.insert(connection);
        if let Err(error) = self.sockets.watch(socket, number) {
            self.connections.remove(number);
            self.close_admitted(admitted);
            return self.reject(listener, RejectReason::Io(error));
        }
        self.counters.accepted += 1;
        match session {
            Some(session) => self.start_handshake(number, listener, session),
            None => self.events.push_back(NetEvent::Accepted { connection: number, listener }),
        }
        self.schedule_deadline(self.now_ms + self.settings.idle_ms);
    }

    /// The TLS session for a new connection, or `None` on a plain listener.
    fn new_session(&self, listener: u32) -> Result<Option<TlsSession>, String> {
        let tls = self.listeners.listeners[listener as usize].tls.as_ref();
        tls.map(|tls| tls.credentials.server_session(tls.client_auth)).transpose()
    }

    fn limiter_of(&self, listener: u32) -> &ConnectionLimiter {
        self.limiter.admin().filter(|_| self.listeners.admin == Some(listener)).unwrap_or(&self.limiter)
    }

    /// Checks the connection limits. On the WebSocket listener only some connections become clients, so only the socket and
    /// the address are counted here, and the handshake counts the client.
    fn acquire_slot(&self, listener: u32, peer: SocketAddr) -> Result<(), RejectReason> {
        let limiter = self.limiter_of(listener);
        match self.settings.framing {
            Framing::WebSocket => {
                limiter.acquire_address(peer.ip())?;
                limiter.acquire_sockets(1).inspect_err(|_| limiter.release_address(peer.ip()))
            }
            Framing::Kafka => limiter.admit_from(peer.ip()),
        }
    }

    pub(super) fn release_slot(&self, listener: u32, peer: SocketAddr) {
        let limiter = self.limiter_of(listener);
        match self.settings.framing {
            Framing::WebSocket => {
                limiter.release_sockets(1);
                limiter.release_address(peer.ip());
            }
            Framing::Kafka => limiter.release_from(peer.ip()),
        }
    }
}

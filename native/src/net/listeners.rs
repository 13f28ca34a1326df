//! The listening sockets of one thread's connection layer, and the counting of their connections against the node's limits
//! (`connection_limiter.rs`). `accepting.rs` and `closing.rs` call it.
//!
//! An accepted connection takes a *slot*, which counts one socket and one connection of its address. Until it has logged in, it
//! is also in a *pool* of pending logins (`login.rs`), from which newer connections can evict it. After that it counts as a
//! client. The admin listener has its own limiter and pool, so that it stays reachable when the others are full.

use super::connection_limiter::{ClientKind, ConnectionLimiter};
use super::connections::{Connection, Connections, Counted};
use super::event::{ConnectionNumber, RejectReason};
use super::frame::Framing;
use super::login::PendingLogins;
use super::shared_port::SharedPort;
use super::{Environment, TlsListener};
use crate::io::socket::tls::TlsSession;
use crate::io::socket::{SocketId, SocketNumber, Sockets};
use crate::io::{IoError, IoResult};
use std::net::SocketAddr;
use std::sync::Arc;

/// Marks listener numbers. It is above all connection numbers.
const LISTENER: SocketNumber = 1 << 53;

/// Pause after a failed accept, for example when out of descriptors.
const PAUSE_MS: u64 = 100;
/// Minimum interval between error events of a failing listener, because each one becomes a log line.
const QUIET_MS: u64 = 10_000;

struct Listener {
    /// `None` once the listener is closed.
    socket: Option<SocketId>,
    shared: Option<SharedPort>,
    tls: Option<TlsListener>,
    has_waiting: bool,
    retry_at_ms: Option<u64>,
    quiet_until_ms: u64,
}

/// The listeners in creation order. Events identify them by this index.
pub(super) struct Listeners {
    limiter: Arc<ConnectionLimiter>,
    framing: Framing,
    listeners: Vec<Listener>,
    /// The index of the admin listener, which need not exist yet.
    admin: Option<u32>,
    /// The pool of the public listeners, and that of the admin listener.
    pending: [PendingLogins; 2],
}

impl Listeners {
    pub fn new(limiter: Arc<ConnectionLimiter>, framing: Framing) -> Self {
        Self { limiter, framing, listeners: Vec::new(), admin: None, pending: Default::default() }
    }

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
        open.filter_map(|listener| listener.retry_at_ms).min()
    }

    pub fn add(
        &mut self,
        sockets: &mut dyn Sockets,
        address: SocketAddr,
        shares_port: bool,
        tls: Option<TlsListener>,
    ) -> IoResult<(u32, SocketAddr)> {
        let index = self.listeners.len();
        let (socket, bound) = sockets.listen(address, shares_port, LISTENER | index as u64)?;
        // Simulated sockets have no descriptors to pass on.
        let is_shared = shares_port && sockets.name() != "sim";
        let shared = is_shared.then(|| SharedPort::join(self.limiter.threads_on(bound), sockets, LISTENER | index as u64));
        let shared = shared.transpose().inspect_err(|_| sockets.close(socket))?;
        self.listeners.push(Listener {
            socket: Some(socket),
            shared,
            tls,
            has_waiting: false,
            retry_at_ms: None,
            quiet_until_ms: 0,
        });
        Ok((index as u32, bound))
    }

    pub fn set_admin(&mut self, listener: u32) {
        self.admin = Some(listener);
    }

    pub fn count(&self) -> u32 {
        self.listeners.len() as u32
    }

    /// `None` if the listener does not exist or is closed.
    pub fn socket(&self, listener: u32) -> Option<SocketId> {
        self.listeners.get(listener as usize)?.socket
    }

    /// Returns the listener's socket if it has connections to accept now.
    pub fn begin_accepting(&mut self, listener: u32, now_ms: u64) -> Option<SocketId> {
        let listener = &mut self.listeners[listener as usize];
        Self::may_accept(listener, now_ms).inspect(|_| listener.retry_at_ms = None)
    }

    pub fn shared_port(&self, listener: u32) -> Option<&SharedPort> {
        self.listeners[listener as usize].shared.as_ref()
    }

    pub fn close(&mut self, sockets: &mut dyn Sockets) {
        for listener in &mut self.listeners {
            listener.shared = None;
            if let Some(socket) = listener.socket.take() {
                sockets.close(socket);
            }
        }
    }

    pub fn stop_accepting(&mut self, env: &mut Environment, index: u32, error: IoError) {
        let listener = &mut self.listeners[index as usize];
        listener.has_waiting = error != IoError::WOULD_BLOCK;
        if !listener.has_waiting {
            return;
        }
        // Schedule a retry, because no new event is reported for connections already in the backlog.
        listener.retry_at_ms = Some(env.now_ms + PAUSE_MS);
        if env.now_ms >= listener.quiet_until_ms {
            listener.quiet_until_ms = env.now_ms + QUIET_MS;
            env.reject(index, RejectReason::Io(error));
        }
    }

    /// The TLS session for a new connection, or `None` on a plain listener.
    pub fn new_session(&self, listener: u32) -> Result<Option<TlsSession>, String> {
        let tls = self.listeners[listener as usize].tls.as_ref();
        tls.map(|tls| tls.credentials.server_session(tls.client_auth)).transpose()
    }

    fn limiter_of(&self, listener: u32) -> &ConnectionLimiter {
        self.limiter.admin().filter(|_| self.admin == Some(listener)).unwrap_or(&self.limiter)
    }

    fn pool_of(&self, listener: u32) -> usize {
        usize::from(self.admin == Some(listener))
    }

    pub fn limiter(&self) -> &ConnectionLimiter {
        &self.limiter
    }

    /// Counts a new connection's socket and address. A node with no room for clients rejects Kafka connections here. It still
    /// accepts on the WebSocket port, because that also serves plain HTTP, which has its own limit.
    pub fn acquire_slot(&self, listener: u32, peer: SocketAddr) -> Result<(), RejectReason> {
        let limiter = self.limiter_of(listener);
        if self.framing == Framing::Kafka && !limiter.has_room(ClientKind::Kafka) {
            return Err(RejectReason::TooManyConnections);
        }
        limiter.acquire_address(peer.ip())?;
        limiter.acquire_sockets(1).inspect_err(|_| limiter.release_address(peer.ip()))?;
        self.shared_port(listener).into_iter().for_each(SharedPort::on_opened);
        Ok(())
    }

    pub fn release_slot(&mut self, connection: &mut Connection) {
        self.leave_pool(connection);
        let limiter = self.limiter_of(connection.listener);
        limiter.release_sockets(1);
        limiter.release_address(connection.peer.ip());
    }

    pub fn count_as_pending(&mut self, connection: &mut Connection, now_ms: u64) {
        if !matches!(connection.counted, Counted::Pending { .. }) {
            self.leave_pool(connection);
            let ticket = self.pending[self.pool_of(connection.listener)].add(connection.number, now_ms);
            connection.counted = Counted::Pending { ticket };
        }
    }

    pub fn count_as_client(&mut self, connection: &mut Connection, is_visitor: bool) -> Result<(), RejectReason> {
        let kind = match self.framing {
            _ if is_visitor => ClientKind::Visitor,
            Framing::WebSocket => ClientKind::Gateway,
            Framing::Kafka => ClientKind::Kafka,
        };
        self.limiter_of(connection.listener).admit(connection.client, kind)?;
        self.leave_pool(connection);
        connection.counted = Counted::Client;
        Ok(())
    }

    pub fn leave_pool(&mut self, connection: &mut Connection) {
        match std::mem::replace(&mut connection.counted, Counted::Elsewhere) {
            Counted::Pending { ticket } => self.pending[self.pool_of(connection.listener)].remove(ticket),
            Counted::Client => self.limiter_of(connection.listener).release(connection.client),
            Counted::Elsewhere => {}
        }
    }

    /// The pending logins for which the listener's pool has no room.
    pub fn surplus(&self, listener: u32, connections: &Connections, now_ms: u64) -> Vec<ConnectionNumber> {
        let limiter = self.limiter_of(listener);
        self.pending[self.pool_of(listener)].surplus(limiter.pending_max(self.framing), connections, limiter, now_ms)
    }
}

//! The socket interface used by the broker's listeners. The [`Sockets`] trait has two implementations: `epoll`, which may
//! transfer through `uring`, and `sim` (seeded, without a kernel). A third, `tls`, wraps either and encrypts the
//! connections that ask for it.
//!
//! Readiness is edge-triggered. Bytes are then transferred without blocking, for many sockets in one call. Nothing is in
//! flight between calls: the caller gets its memory back when a receive or send returns. That is why ring memory and
//! JavaScript buffers can be borrowed for a call (durability.md rules 17 and 21).
//!
//! Every implementation guarantees the following, which `contract_tests` checks:
//!
//! - A watched socket is reported readable once after data, EOF or an error arrives, and not again until a receive has
//!   returned fewer bytes than requested. A short receive means that the socket is drained, unless `has_ended` was reported:
//!   then the caller must receive until it gets 0 or an error.
//! - After a short send, the socket is reported writable when it accepts bytes again. The next send must start with the
//!   first byte that was not accepted, because that byte may already have been encrypted.
//! - Readiness may be spurious. A receive then returns `WOULD_BLOCK`.

mod calls;
mod congestion;
#[cfg(test)]
mod contract_tests;
mod disconnect;
mod epoll;
#[cfg(any(test, feature = "testing", feature = "simulation"))]
pub mod sim;
pub mod tls;
mod uring;

pub use disconnect::disconnect_clients;
pub use epoll::EpollSockets;

use super::{FileSpan, IoError, IoResult, SharedSlice};
use std::net::SocketAddr;
use std::ops::Range;
use std::os::fd::{OwnedFd, RawFd};

/// An open socket of one `Sockets`. Its holder must close it exactly once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct SocketId(pub i32);

/// Identifies a socket in readiness events. The caller chooses it, never reuses it, and keeps it below 2^54.
pub type SocketNumber = u64;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Readiness {
    pub number: SocketNumber,
    pub is_readable: bool,
    pub is_writable: bool,
    /// The peer has shut down its side or the connection is broken. Receive until 0 or an error.
    pub has_ended: bool,
}

/// One receive into one buffer.
#[derive(Debug)]
pub struct Receive {
    pub socket: SocketId,
    pub target: SharedSlice,
    /// Bytes received. 0 means EOF.
    pub result: IoResult<usize>,
}

/// One vectored send of a range of the call's slices: at most `IOV_MAX` slices and at least one byte.
#[derive(Debug)]
pub struct Send {
    pub socket: SocketId,
    pub slices: Range<usize>,
    /// More data follows immediately, so the tail need not be sent in its own packet (MSG_MORE).
    pub has_more: bool,
    /// Bytes accepted. Fewer than given means that the socket is full.
    pub result: IoResult<usize>,
}

/// A send of at least one byte from a file.
#[derive(Debug)]
pub struct SendSpan {
    pub socket: SocketId,
    pub span: FileSpan,
    /// Bytes accepted, even if `result` is an error.
    pub sent: usize,
    /// On success, a short send means that the socket is full, as for `Send`. `WOULD_BLOCK` means that the socket has space
    /// but the file cannot supply more: it is closed, too short, or not in the page cache.
    pub result: IoResult<()>,
}

/// Kernel socket buffer sizes in bytes. `None` leaves the kernel's auto-tuning on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BufferSizes {
    pub receive: Option<u32>,
    pub send: Option<u32>,
}

/// Non-blocking TCP sockets with batched transfers, used from a single thread.
pub trait Sockets {
    /// Starts listening. Pending connections are reported as readable. Port 0 picks a free port. Sockets of the same user
    /// can share a port only if all of them set `shares_port`.
    fn listen(&mut self, address: SocketAddr, shares_port: bool, number: SocketNumber) -> IoResult<(SocketId, SocketAddr)>;
    /// Sets the kernel buffer sizes for connections that the listener accepts from now on, replacing auto-tuning.
    fn set_buffers(&mut self, listener: SocketId, sizes: BufferSizes) -> IoResult<()>;
    /// For a full socket: whether everything that fits in the peer's receive window has arrived, so that the bottleneck is
    /// the reader and not the network.
    fn is_blocked_by_reader(&mut self, socket: SocketId) -> bool;
    /// Accepts the next pending connection, or returns `WOULD_BLOCK` if there is none. The connection has TCP_NODELAY and
    /// keepalive enabled.
    fn accept(&mut self, listener: SocketId) -> IoResult<(SocketId, SocketAddr)>;
    /// Takes over a connected TCP socket, and enables TCP_NODELAY and keepalive. Fails if the descriptor is anything else.
    fn adopt(&mut self, descriptor: OwnedFd) -> IoResult<SocketId>;
    /// Starts reporting the socket's readiness. Watching it again makes the next `poll` report it if it is still writable.
    fn watch(&mut self, socket: SocketId, number: SocketNumber) -> IoResult<()>;
    /// Makes the socket count as full while the kernel holds this many bytes that it has not sent (TCP_NOTSENT_LOWAT). Bytes in
    /// flight do not count, so the limit does not depend on the round-trip time.
    fn limit_unsent(&mut self, _socket: SocketId, _size: u32) {}
    /// Appends the available readiness events. Never blocks.
    fn poll(&mut self, ready: &mut Vec<Readiness>);
    /// Whether `poll` would return events that the wake-up descriptor does not signal. Check this before sleeping.
    fn has_pending_events(&self) -> bool;
    fn receive(&mut self, receives: &mut [Receive]);
    fn send(&mut self, slices: &[SharedSlice], sends: &mut [Send]);
    /// Sends from files. Plain connections use sendfile, because an io_uring splice goes to a worker thread and costs
    /// more (decision 0044).
    fn send_spans(&mut self, sends: &mut [SendSpan]);
    /// Shuts down the sending side, so that the peer sees EOF.
    fn shutdown_write(&mut self, socket: SocketId);
    /// Closes the socket. Buffered output is still sent, unless there is unread input, in which case the peer sees a reset.
    fn close(&mut self, socket: SocketId);
    /// Stops watching a connection and hands its descriptor to the caller. `None` if there is no descriptor (the simulator)
    /// or its raw bytes would be useless to the caller (TLS).
    fn detach(&mut self, socket: SocketId) -> Option<OwnedFd>;
    /// A descriptor that is readable while there are events to poll. `None` for the simulator.
    fn wakeup_fd(&self) -> Option<RawFd>;
    /// Blocks until there may be events to poll, or until the timeout. For threads without an event loop.
    fn wait(&mut self, timeout_ms: i32);
    /// "uring", "epoll" or "sim".
    fn name(&self) -> &'static str;
    fn system_calls(&self) -> u64;
    /// The TLS layer, if these sockets have one.
    fn tls(&mut self) -> Option<&mut tls::TlsSockets> {
        None
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SocketsChoice {
    /// io_uring where the machine allows it, because it measured cheaper (decision 0015); otherwise
    /// epoll.
    Auto,
    Uring,
    Epoll,
}

/// Sockets that the TLS layer can run over. It passes them slices of memory that it has only borrowed.
///
/// # Safety
/// `receive` and `send` must not keep a slice after they return, and `send` must not write to one.
pub unsafe trait BorrowingSockets: Sockets {}

// SAFETY: the memory is passed only to system calls, which have completed when the method returns.
unsafe impl BorrowingSockets for EpollSockets {}

pub struct OpenedSockets {
    pub sockets: Box<dyn BorrowingSockets>,
    /// Why `Auto` fell back to epoll. `None` if it did not, or if the kind was chosen explicitly.
    pub fallback_reason: Option<String>,
}

/// Opens a `Sockets` for the calling thread, or returns an error message.
pub fn open_sockets(choice: SocketsChoice) -> Result<OpenedSockets, String> {
    open_sockets_with(choice, || Ok(Box::new(EpollSockets::with_uring()?)))
}

fn open_sockets_with(
    choice: SocketsChoice,
    uring: impl FnOnce() -> Result<Box<dyn BorrowingSockets>, String>,
) -> Result<OpenedSockets, String> {
    let without_fallback = |sockets| OpenedSockets { sockets, fallback_reason: None };
    match choice {
        SocketsChoice::Uring => uring().map(without_fallback),
        SocketsChoice::Epoll => epoll().map(without_fallback),
        SocketsChoice::Auto => match uring() {
            Ok(sockets) => Ok(without_fallback(sockets)),
            Err(reason) => Ok(OpenedSockets { sockets: epoll()?, fallback_reason: Some(reason) }),
        },
    }
}

fn epoll() -> Result<Box<dyn BorrowingSockets>, String> {
    match EpollSockets::new() {
        Ok(sockets) => Ok(Box::new(sockets)),
        Err(error) => Err(format!("epoll_create: {error}")),
    }
}

/// Whether the error means that the peer is gone.
#[must_use]
pub fn is_reset(error: IoError) -> bool {
    matches!(error.0, libc::ECONNRESET | libc::EPIPE | libc::ECONNABORTED | libc::ENOTCONN)
}

#[must_use]
pub fn is_address_in_use(error: IoError) -> bool {
    error.0 == libc::EADDRINUSE
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn auto_falls_back_to_epoll_with_a_reason_when_io_uring_is_forbidden() {
        let forbidden = || Err("io_uring_setup: Operation not permitted".to_owned());
        let opened = open_sockets_with(SocketsChoice::Auto, forbidden).expect("epoll is always available");
        assert_eq!(opened.sockets.name(), "epoll");
        assert_eq!(opened.fallback_reason.as_deref(), Some("io_uring_setup: Operation not permitted"));
        assert!(open_sockets_with(SocketsChoice::Uring, forbidden).is_err(), "an explicit choice does not fall back");
        let explicit = open_sockets_with(SocketsChoice::Epoll, forbidden).expect("epoll");
        assert_eq!((explicit.sockets.name(), explicit.fallback_reason), ("epoll", None));
    }
}

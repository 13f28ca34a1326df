//! The native ends of simulated TCP connections. They only buffer: the simulator's network decides when bytes arrive.
//!
//! `io::socket::sim` does the opposite for Rust tests: it has no network, and delays and splits bytes by itself. The two share
//! the code that receives and sends.

use super::{Descriptor, Kernel, Notice, with_kernel};
use crate::io::socket::sim::{Input, gather};
use crate::io::socket::{
    BorrowingSockets, BufferSizes, OpenedSockets, Readiness, Receive, Send, SendSpan, SocketId, SocketNumber, Sockets,
    SocketsChoice,
};
use crate::io::{IoError, IoResult, SharedSlice};
use std::collections::VecDeque;
use std::net::SocketAddr;
use std::os::fd::{FromRawFd, IntoRawFd, OwnedFd, RawFd};

#[derive(Default)]
pub(super) struct Epoll {
    ready: Vec<Readiness>,
}

impl Epoll {
    pub fn has_events(&self) -> bool {
        !self.ready.is_empty()
    }
}

/// The epoll descriptor that watches a socket, and the socket's number in its events.
type Watch = (RawFd, SocketNumber);

pub(super) struct Listener {
    watch: Watch,
    backlog: VecDeque<(SocketId, SocketAddr)>,
}

#[derive(Default)]
pub(super) struct Connection {
    watch: Option<Watch>,
    input: Input,
    /// The free space in the send buffer.
    send_room: usize,
    /// A send was short, so the socket is reported as writable when it has space again.
    wants_writable: bool,
}

impl Kernel {
    fn connection(&mut self, fd: RawFd) -> Option<&mut Connection> {
        match self.get(fd) {
            Some(Descriptor::Connection(connection)) => Some(connection),
            _ => None,
        }
    }

    fn report(&mut self, epoll_fd: RawFd, event: Readiness) {
        let Some(Descriptor::Epoll(epoll)) = self.get(epoll_fd) else { return };
        epoll.ready.push(event);
        if epoll.ready.len() == 1 {
            self.notices.push(Notice::Readable(epoll_fd));
        }
    }
}

/// Changes a connection, and reports its readiness if `change` returns true.
fn update(fd: RawFd, change: impl FnOnce(&mut Connection) -> bool) {
    with_kernel(|kernel| {
        let Some(connection) = kernel.connection(fd) else { return };
        let (true, Some((epoll, number))) = (change(connection), connection.watch) else { return };
        let has_ended = connection.input.has_ended;
        let (is_readable, is_writable) = (has_ended || !connection.input.bytes.is_empty(), has_ended || connection.send_room > 0);
        kernel.report(epoll, Readiness { number, is_readable, is_writable, has_ended });
    });
}

/// Opens the running process's end of a connection that the network has established.
#[must_use]
pub fn open_connection(send_buffer_size: usize) -> RawFd {
    with_kernel(|kernel| kernel.open(Descriptor::Connection(Connection { send_room: send_buffer_size, ..Connection::default() })))
}

/// Puts a connection into the backlog of a listener. Returns false if the listener has closed.
#[must_use]
pub fn offer(listener: RawFd, connection: RawFd, peer: SocketAddr) -> bool {
    with_kernel(|kernel| {
        let Some(Descriptor::Listener(Listener { watch: (epoll, number), backlog })) = kernel.get(listener) else { return false };
        backlog.push_back((SocketId(connection), peer));
        let (epoll, event) = (*epoll, Readiness { number: *number, is_readable: true, is_writable: false, has_ended: false });
        kernel.report(epoll, event);
        true
    })
}

pub fn deliver(fd: RawFd, bytes: &[u8]) {
    update(fd, |connection| {
        connection.input.bytes.extend(bytes);
        true
    });
}

/// Delivers the peer's FIN or, with `is_reset`, its RST.
pub fn end_input(fd: RawFd, is_reset: bool) {
    update(fd, |connection| {
        connection.input.has_ended = true;
        connection.input.is_reset |= is_reset;
        true
    });
}

/// Frees the space of bytes that have reached the peer.
pub fn acknowledge(fd: RawFd, size: usize) {
    update(fd, |connection| {
        connection.send_room += size;
        std::mem::take(&mut connection.wants_writable)
    });
}

/// Removes the native end of a connection that JavaScript takes over, and returns its unread bytes.
#[must_use]
pub fn take_input(fd: RawFd) -> Vec<u8> {
    match with_kernel(|kernel| kernel.descriptors.remove(&fd)) {
        Some((_, Descriptor::Connection(connection))) => connection.input.bytes.into(),
        _ => Vec::new(),
    }
}

pub fn open_sockets(_choice: SocketsChoice) -> Result<OpenedSockets, String> {
    let epoll = with_kernel(|kernel| kernel.open(Descriptor::Epoll(Epoll::default())));
    Ok(OpenedSockets { sockets: Box::new(MachineSockets { epoll }), fallback_reason: None })
}

struct MachineSockets {
    epoll: RawFd,
}

// SAFETY: the bytes are copied during the call, and no slice is kept.
unsafe impl BorrowingSockets for MachineSockets {}

impl Sockets for MachineSockets {
    fn listen(&mut self, address: SocketAddr, _shares_port: bool, number: SocketNumber) -> IoResult<(SocketId, SocketAddr)> {
        with_kernel(|kernel| {
            let fd = kernel.open(Descriptor::Listener(Listener { watch: (self.epoll, number), backlog: VecDeque::new() }));
            kernel.notices.push(Notice::Listen(fd, address.port()));
            Ok((SocketId(fd), address))
        })
    }

    fn set_buffers(&mut self, _listener: SocketId, _sizes: BufferSizes) -> IoResult<()> {
        Ok(())
    }

    fn is_blocked_by_reader(&mut self, _socket: SocketId) -> bool {
        false
    }

    fn accept(&mut self, listener: SocketId) -> IoResult<(SocketId, SocketAddr)> {
        with_kernel(|kernel| match kernel.get(listener.0) {
            Some(Descriptor::Listener(listener)) => listener.backlog.pop_front().ok_or(IoError::WOULD_BLOCK),
            _ => Err(IoError::WOULD_BLOCK),
        })
    }

    fn adopt(&mut self, descriptor: OwnedFd) -> IoResult<SocketId> {
        Ok(SocketId(descriptor.into_raw_fd()))
    }

    fn watch(&mut self, socket: SocketId, number: SocketNumber) -> IoResult<()> {
        update(socket.0, |connection| {
            connection.watch = Some((self.epoll, number));
            true
        });
        Ok(())
    }

    fn poll(&mut self, ready: &mut Vec<Readiness>) {
        with_kernel(|kernel| {
            if let Some(Descriptor::Epoll(epoll)) = kernel.get(self.epoll) {
                ready.append(&mut epoll.ready);
            }
        });
    }

    fn has_pending_events(&self) -> bool {
        false
    }

    fn receive(&mut self, receives: &mut [Receive]) {
        for Receive { socket, target, result } in receives {
            *result = with_kernel(|kernel| kernel.connection(socket.0).ok_or(IoError::WOULD_BLOCK)?.input.receive(target));
        }
    }

    fn send(&mut self, slices: &[SharedSlice], sends: &mut [Send]) {
        for send in sends {
            send.result = with_kernel(|kernel| {
                let connection = kernel.connection(send.socket.0).filter(|connection| !connection.input.is_reset);
                let connection = connection.ok_or(IoError(libc::EPIPE))?;
                let (bytes, is_short) = gather(&slices[send.slices.clone()], connection.send_room);
                let size = bytes.len();
                connection.send_room -= size;
                connection.wants_writable |= is_short;
                kernel.notices.extend((size > 0).then_some(Notice::Send(send.socket.0, bytes)));
                Ok(size)
            });
        }
    }

    fn send_spans(&mut self, sends: &mut [SendSpan]) {
        assert!(sends.is_empty(), "a simulated disk has no files that sendfile could read");
    }

    fn shutdown_write(&mut self, socket: SocketId) {
        with_kernel(|kernel| {
            if kernel.connection(socket.0).is_some() {
                kernel.notices.push(Notice::ShutdownWrite(socket.0));
            }
        });
    }

    fn close(&mut self, socket: SocketId) {
        let Some((_, descriptor)) = with_kernel(|kernel| kernel.descriptors.remove(&socket.0)) else { return };
        with_kernel(|kernel| kernel.notices.push(Notice::Close(socket.0)));
        if let Descriptor::Listener(listener) = descriptor {
            listener.backlog.into_iter().for_each(|(waiting, _)| self.close(waiting));
        }
    }

    fn detach(&mut self, socket: SocketId) -> Option<OwnedFd> {
        with_kernel(|kernel| kernel.connection(socket.0).map(|connection| connection.watch = None))?;
        // SAFETY: no real descriptor has this number, so nothing else can be closed through it.
        Some(unsafe { OwnedFd::from_raw_fd(socket.0) })
    }

    fn wakeup_fd(&self) -> Option<RawFd> {
        Some(self.epoll)
    }

    fn wait(&mut self, _timeout_ms: i32) {}

    fn name(&self) -> &'static str {
        "sim"
    }

    fn system_calls(&self) -> u64 {
        0
    }
}

//! Sockets on edge-triggered epoll. Each socket is registered once for both directions, so there is one system call per
//! transfer and none to change the interest set. The epoll descriptor itself is the wake-up descriptor.

use super::uring::UringTransfers;
use super::{BufferSizes, Readiness, Receive, Send, SendSpan, SocketId, SocketNumber, Sockets, calls};
use crate::io::disk::calls::iovec;
use crate::io::disk::shared_file::send_span;
use crate::io::error::{checked, retry_on_eintr};
use crate::io::os::doorbell::is_readable_within;
use crate::io::{IoError, IoResult, SharedSlice};
use std::net::SocketAddr;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd, RawFd};

/// The most events per poll. Further events wait for the next poll and keep the epoll descriptor readable.
const EVENTS_MAX: usize = 512;

pub struct EpollSockets {
    epoll: OwnedFd,
    events: Vec<libc::epoll_event>,
    iovecs: Vec<libc::iovec>,
    /// If present, a call with several receives or sends submits them all through io_uring, in one system call.
    uring: Option<UringTransfers>,
    system_calls: u64,
}

impl EpollSockets {
    pub fn new() -> IoResult<Self> {
        // SAFETY: no memory is passed.
        let fd = checked(unsafe { libc::epoll_create1(libc::EPOLL_CLOEXEC) })?;
        // SAFETY: the descriptor was just created and has no other owner.
        let epoll = unsafe { OwnedFd::from_raw_fd(fd) };
        let events = vec![libc::epoll_event { events: 0, u64: 0 }; EVENTS_MAX];
        Ok(Self { epoll, events, iovecs: Vec::new(), uring: None, system_calls: 1 })
    }

    /// Returns why io_uring is unavailable on this machine, if it is. Only the calling thread may use the sockets.
    pub fn with_uring() -> Result<Self, String> {
        let uring = Some(UringTransfers::new()?);
        Ok(Self { uring, ..Self::new().map_err(|error| format!("epoll: {error}"))? })
    }

    /// Runs a system call, retrying on EINTR.
    fn retry_on_eintr(&mut self, call: impl Fn() -> libc::ssize_t) -> IoResult<usize> {
        retry_on_eintr(&mut self.system_calls, call).map(|count| count as usize)
    }
}

impl Sockets for EpollSockets {
    fn listen(&mut self, address: SocketAddr, shares_port: bool, number: SocketNumber) -> IoResult<(SocketId, SocketAddr)> {
        self.system_calls += 9;
        let (socket, bound) = calls::listen(address, shares_port)?;
        match self.watch(socket, number) {
            Ok(()) => Ok((socket, bound)),
            Err(error) => {
                calls::close(socket);
                Err(error)
            }
        }
    }

    fn set_buffers(&mut self, listener: SocketId, sizes: BufferSizes) -> IoResult<()> {
        calls::set_buffers(listener, sizes)
    }

    fn is_blocked_by_reader(&mut self, socket: SocketId) -> bool {
        self.system_calls += 1;
        calls::is_blocked_by_reader(socket)
    }

    fn accept(&mut self, listener: SocketId) -> IoResult<(SocketId, SocketAddr)> {
        calls::accept(listener, &mut self.system_calls)
    }

    fn adopt(&mut self, descriptor: OwnedFd) -> IoResult<SocketId> {
        calls::adopt(descriptor, &mut self.system_calls)
    }

    fn watch(&mut self, socket: SocketId, number: SocketNumber) -> IoResult<()> {
        let interest = libc::EPOLLIN | libc::EPOLLOUT | libc::EPOLLRDHUP | libc::EPOLLET;
        let mut event = libc::epoll_event { events: interest as u32, u64: number };
        let (epoll, pointer) = (self.epoll.as_raw_fd(), &raw mut event);
        // SAFETY: the pointer refers to one readable event.
        let mut control = |op| self.retry_on_eintr(|| unsafe { libc::epoll_ctl(epoll, op, socket.0, pointer) as libc::ssize_t });
        match control(libc::EPOLL_CTL_ADD) {
            Err(IoError::EXISTS) => control(libc::EPOLL_CTL_MOD).map(drop),
            added => added.map(drop),
        }
    }

    fn limit_unsent(&mut self, socket: SocketId, size: u32) {
        self.system_calls += 1;
        // If this fails, the send buffer remains the only limit.
        let _ = calls::set_to(socket.0, libc::IPPROTO_TCP, libc::TCP_NOTSENT_LOWAT, size as libc::c_int);
    }

    fn poll(&mut self, ready: &mut Vec<Readiness>) {
        let (epoll, events) = (self.epoll.as_raw_fd(), self.events.as_mut_ptr());
        // SAFETY: `events` has capacity for `EVENTS_MAX` entries.
        let polled = self.retry_on_eintr(|| unsafe { libc::epoll_wait(epoll, events, EVENTS_MAX as i32, 0) as libc::ssize_t });
        let count = polled.expect("epoll_wait failed on our own descriptor");
        ready.extend(self.events[..count].iter().map(|event| readiness(event.u64, event.events)));
    }

    fn has_pending_events(&self) -> bool {
        false
    }

    fn receive(&mut self, receives: &mut [Receive]) {
        if let Some(uring) = self.uring.as_mut().filter(|_| receives.len() > 1) {
            return uring.receive(receives);
        }
        for receive in receives {
            let (fd, target) = (receive.socket.0, &receive.target);
            // SAFETY: the slice keeps its memory valid, which is used only during the call.
            receive.result =
                self.retry_on_eintr(|| unsafe { libc::recv(fd, target.pointer().cast(), target.size(), libc::MSG_DONTWAIT) });
        }
    }

    fn send(&mut self, slices: &[SharedSlice], sends: &mut [Send]) {
        if let Some(uring) = self.uring.as_mut().filter(|_| sends.len() > 1) {
            return uring.send(slices, sends);
        }
        let mut iovecs = std::mem::take(&mut self.iovecs);
        for send in sends {
            iovecs.clear();
            iovecs.extend(slices[send.slices.clone()].iter().map(iovec));
            let message = message_of(&mut iovecs);
            let (fd, flags) = (send.socket.0, send_flags(send));
            // SAFETY: the iovecs refer to memory guaranteed by their slices, which is used only during the call.
            let sent = self.retry_on_eintr(|| unsafe { libc::sendmsg(fd, &raw const message, flags) });
            send.result = bytes_accepted(sent);
        }
        self.iovecs = iovecs;
    }

    fn send_spans(&mut self, sends: &mut [SendSpan]) {
        for send in sends {
            (send.sent, send.result) = send_span(send.socket.0, send.span, &mut self.system_calls);
        }
    }

    fn shutdown_write(&mut self, socket: SocketId) {
        self.system_calls += 1;
        calls::shutdown_write(socket);
    }

    fn close(&mut self, socket: SocketId) {
        self.system_calls += 1;
        // There is no duplicate of the descriptor, so closing it also removes it from the epoll set.
        calls::close(socket);
    }

    fn detach(&mut self, socket: SocketId) -> Option<OwnedFd> {
        let (epoll, nothing) = (self.epoll.as_raw_fd(), std::ptr::null_mut());
        // SAFETY: EPOLL_CTL_DEL does not read the event.
        let left =
            self.retry_on_eintr(|| unsafe { libc::epoll_ctl(epoll, libc::EPOLL_CTL_DEL, socket.0, nothing) as libc::ssize_t });
        assert!(matches!(left, Ok(_) | Err(IoError(libc::ENOENT))), "could not stop watching a socket: {left:?}");
        // SAFETY: the caller got the id from us and does not use it again.
        Some(unsafe { OwnedFd::from_raw_fd(socket.0) })
    }

    fn wakeup_fd(&self) -> Option<RawFd> {
        Some(self.epoll.as_raw_fd())
    }

    fn wait(&mut self, bound_ms: i32) {
        self.system_calls += 1;
        is_readable_within(self.epoll.as_raw_fd(), bound_ms);
    }

    fn name(&self) -> &'static str {
        self.uring.as_ref().map_or("epoll", |_| "uring")
    }

    fn system_calls(&self) -> u64 {
        self.system_calls + self.uring.as_ref().map_or(0, |uring| uring.system_calls)
    }
}

/// poll and epoll use the same values for these bits.
pub(super) fn readiness(number: SocketNumber, events: u32) -> Readiness {
    let has = |bits: libc::c_int| events & bits as u32 != 0;
    let has_ended = has(libc::EPOLLRDHUP | libc::EPOLLHUP | libc::EPOLLERR);
    Readiness { number, is_readable: has_ended || has(libc::EPOLLIN), is_writable: has_ended || has(libc::EPOLLOUT), has_ended }
}

pub(super) fn send_flags(send: &Send) -> libc::c_int {
    libc::MSG_DONTWAIT | libc::MSG_NOSIGNAL | if send.has_more { libc::MSG_MORE } else { 0 }
}

/// Maps `WOULD_BLOCK` from a full socket to zero bytes sent.
pub(super) fn bytes_accepted(sent: IoResult<usize>) -> IoResult<usize> {
    match sent {
        Err(IoError::WOULD_BLOCK) => Ok(0),
        sent => sent,
    }
}

pub(super) fn message_of(iovecs: &mut [libc::iovec]) -> libc::msghdr {
    // SAFETY: all zeroes is a valid empty msghdr.
    let mut message: libc::msghdr = unsafe { std::mem::zeroed() };
    message.msg_iov = iovecs.as_mut_ptr();
    message.msg_iovlen = iovecs.len() as _;
    message
}

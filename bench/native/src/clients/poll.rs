//! What the standard library lacks: epoll, and connecting with a small receive buffer.
#![allow(unsafe_code)]

use super::socket::Socket;
use std::io::{Error, Result};
use std::net::TcpStream;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd, RawFd};
use std::time::Duration;

const EVENTS_MAX: usize = 256;

pub struct Poll {
    descriptor: OwnedFd,
    events: Vec<libc::epoll_event>,
}

impl Poll {
    /// # Errors
    /// Returns the error of `epoll_create1`.
    pub fn new() -> Result<Self> {
        // Minimize timer slack, because a late wake-up would be measured as a late delivery.
        // SAFETY: the call takes no pointers and affects only this thread.
        unsafe { libc::prctl(libc::PR_SET_TIMERSLACK, 1) };
        // SAFETY: the descriptor is new, so nothing else owns it.
        let descriptor = unsafe {
            let raw = libc::epoll_create1(libc::EPOLL_CLOEXEC);
            if raw < 0 {
                return Err(Error::last_os_error());
            }
            OwnedFd::from_raw_fd(raw)
        };
        Ok(Self { descriptor, events: vec![libc::epoll_event { events: 0, u64: 0 }; EVENTS_MAX] })
    }

    /// # Errors
    /// Returns the error of `epoll_ctl`.
    pub fn add(&self, socket: RawFd, token: usize) -> Result<()> {
        self.control(libc::EPOLL_CTL_ADD, socket, token, libc::EPOLLIN)
    }

    /// Watches the socket for writability for as long as it has unsent bytes.
    ///
    /// # Errors
    /// Returns the error of `epoll_ctl`.
    pub fn watch_writable(&self, socket: &mut Socket, token: usize) -> Result<()> {
        if socket.has_unsent() == socket.awaits_writable {
            return Ok(());
        }
        socket.awaits_writable = socket.has_unsent();
        let also = if socket.awaits_writable { libc::EPOLLOUT } else { 0 };
        self.control(libc::EPOLL_CTL_MOD, socket.descriptor(), token, libc::EPOLLIN | also)
    }

    fn control(&self, operation: i32, socket: RawFd, token: usize, events: i32) -> Result<()> {
        let mut event = libc::epoll_event { events: events as u32, u64: token as u64 };
        // SAFETY: the event outlives the call, and the callers keep the descriptors open.
        let outcome = unsafe { libc::epoll_ctl(self.descriptor.as_raw_fd(), operation, socket, &raw mut event) };
        if outcome == 0 {
            Ok(())
        } else {
            Err(Error::last_os_error())
        }
    }

    /// Fills `ready` with the tokens that are readable, or writable if that was requested. It returns at most `EVENTS_MAX`,
    /// so that a caller with a schedule gets back to it quickly.
    pub fn wait(&mut self, time_max: Duration, ready: &mut Vec<usize>) {
        let timeout = libc::timespec { tv_sec: time_max.as_secs() as i64, tv_nsec: i64::from(time_max.subsec_nanos()) };
        // SAFETY: the event array and the timeout outlive the call.
        let count = unsafe {
            let events = self.events.as_mut_ptr();
            libc::epoll_pwait2(self.descriptor.as_raw_fd(), events, EVENTS_MAX as i32, &raw const timeout, std::ptr::null())
        };
        ready.clear();
        ready.extend(self.events.iter().take(count.max(0) as usize).map(|event| event.u64 as usize));
    }
}

/// Receive buffer size and TCP segment size of a connection that will stop reading. The sender's kernel sizes its send
/// buffer by the segment size, and on loopback that buffer would otherwise absorb megabytes before the server noticed the
/// stall.
const STALLED_RECEIVE_SIZE: i32 = 4096;
const STALLED_SEGMENT_SIZE: i32 = 536;

/// Connects to a local port.
///
/// # Errors
/// Returns the operating system's error.
pub fn connect(port: u16, will_stall: bool) -> Result<TcpStream> {
    if !will_stall {
        return TcpStream::connect(("127.0.0.1", port));
    }
    let address = libc::sockaddr_in {
        sin_family: libc::AF_INET as u16,
        sin_port: port.to_be(),
        sin_addr: libc::in_addr { s_addr: u32::from_ne_bytes([127, 0, 0, 1]) },
        sin_zero: [0; 8],
    };
    // SAFETY: the stream takes ownership of the new descriptor immediately, and the address outlives the call.
    unsafe {
        let raw = libc::socket(libc::AF_INET, libc::SOCK_STREAM | libc::SOCK_CLOEXEC, 0);
        if raw < 0 {
            return Err(Error::last_os_error());
        }
        let stream = TcpStream::from_raw_fd(raw);
        // Set both before connecting, because they are announced in the TCP handshake.
        set_option(raw, libc::SOL_SOCKET, libc::SO_RCVBUF, STALLED_RECEIVE_SIZE)?;
        set_option(raw, libc::IPPROTO_TCP, libc::TCP_MAXSEG, STALLED_SEGMENT_SIZE)?;
        if libc::connect(raw, (&raw const address).cast(), size_of::<libc::sockaddr_in>() as u32) != 0 {
            return Err(Error::last_os_error());
        }
        Ok(stream)
    }
}

fn set_option(socket: RawFd, level: i32, name: i32, value: i32) -> Result<()> {
    // SAFETY: the value outlives the call.
    let outcome = unsafe { libc::setsockopt(socket, level, name, (&raw const value).cast(), size_of::<i32>() as u32) };
    if outcome == 0 {
        Ok(())
    } else {
        Err(Error::last_os_error())
    }
}

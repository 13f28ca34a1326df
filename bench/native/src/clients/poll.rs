//! What the standard library lacks: epoll.
#![allow(unsafe_code)]

use super::socket::Socket;
use std::io::{Error, Result};
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd, RawFd};
use std::time::Duration;

pub const EVENTS_MAX: usize = 256;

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
        self.set_writable(socket.descriptor(), token, socket.awaits_writable)
    }

    /// # Errors
    /// Returns the error of `epoll_ctl`.
    pub fn set_writable(&self, socket: RawFd, token: usize, is_watched: bool) -> Result<()> {
        self.control(libc::EPOLL_CTL_MOD, socket, token, libc::EPOLLIN | if is_watched { libc::EPOLLOUT } else { 0 })
    }

    fn control(&self, operation: i32, socket: RawFd, token: usize, events: i32) -> Result<()> {
        let mut event = libc::epoll_event { events: events as u32, u64: token as u64 };
        // SAFETY: the event outlives the call, and the callers keep the descriptors open.
        let outcome = unsafe { libc::epoll_ctl(self.descriptor.as_raw_fd(), operation, socket, &raw mut event) };
        if outcome == 0 { Ok(()) } else { Err(Error::last_os_error()) }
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

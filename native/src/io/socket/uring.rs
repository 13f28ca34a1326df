//! Sockets that use epoll for readiness and io_uring for transfers. The receives or sends of one call are submitted together
//! with MSG_DONTWAIT, so they complete within the same system call. The ring carries nothing else and is never used for
//! wake-ups, because with deferred completions, kernels signal socket readiness on the ring's eventfd many milliseconds late
//! (decision 0015).

use super::epoll::{bytes_accepted, message_of, send_flags};
use super::{BufferSizes, EpollSockets, Readiness, Receive, Send, SendSpan, SocketId, SocketNumber, Sockets};
use crate::io::disk::calls::iovec;
use crate::io::disk::uring::setup;
use crate::io::{IoError, IoResult, SharedSlice};
use io_uring::squeue::Entry;
use io_uring::{opcode, types, IoUring, Probe};
use std::net::SocketAddr;
use std::os::fd::{OwnedFd, RawFd};

const GETEVENTS: u32 = 1;

/// Must be used on the thread that created it, which the kernel registers as the ring's single issuer.
pub struct UringSockets {
    polled: EpollSockets,
    ring: IoUring,
    results: Vec<i32>,
    iovecs: Vec<libc::iovec>,
    messages: Vec<libc::msghdr>,
    system_calls: u64,
}

impl UringSockets {
    /// Creates the ring, or returns why io_uring is unavailable on this machine.
    pub fn new() -> Result<Self, String> {
        let ring = setup::create()?.ring;
        let mut probe = Probe::new();
        ring.submitter().register_probe(&mut probe).map_err(|error| format!("IORING_REGISTER_PROBE: {error}"))?;
        if ![opcode::Recv::CODE, opcode::SendMsg::CODE].iter().all(|code| probe.is_supported(*code)) {
            return Err("this kernel's io_uring does not support socket operations (Linux 5.15 or later does)".to_owned());
        }
        let polled = EpollSockets::new().map_err(|error| format!("epoll: {error}"))?;
        Ok(Self { polled, ring, results: Vec::new(), iovecs: Vec::new(), messages: Vec::new(), system_calls: 3 })
    }

    fn enter(&mut self, wait: u32, flags: u32) {
        self.system_calls += 1;
        let count = self.ring.submission().len() as u32;
        // SAFETY: no extra argument is passed, and the memory referenced by queued entries is valid.
        if let Err(error) = unsafe { self.ring.submitter().enter::<libc::sigset_t>(count, wait, flags, None) } {
            match error.raw_os_error() {
                Some(libc::EINTR) => {}
                // The kernel is temporarily out of memory for requests.
                Some(libc::EAGAIN | libc::EBUSY) => std::thread::yield_now(),
                _ => panic!("io_uring_enter: {error}; sockets must be used on the thread that created them"),
            }
        }
    }

    /// Collects completions and returns how many there were.
    fn reap(&mut self) -> usize {
        let mut count = 0;
        for entry in self.ring.completion() {
            self.results[entry.user_data() as usize] = entry.result();
            count += 1;
        }
        count
    }

    /// Submits `count` non-blocking transfers and waits for all their completions.
    ///
    /// # Safety
    /// The memory that the entries point to must stay valid during the call.
    unsafe fn transfer(&mut self, count: usize, entry: impl Fn(&Self, usize) -> Entry) {
        self.results.clear();
        self.results.resize(count, 0);
        let capacity = self.ring.params().sq_entries() as usize;
        let mut submitted = 0;
        while submitted < count {
            let group = capacity.min(count - submitted);
            for index in submitted..submitted + group {
                let entry = entry(self, index).user_data(index as u64);
                // SAFETY: the caller guarantees the memory until we return, and all transfers are reaped before then.
                unsafe { self.ring.submission().push(&entry).expect("all earlier entries were submitted") };
            }
            self.enter(0, 0);
            let mut reaped = self.reap();
            while reaped < group {
                self.enter(1, GETEVENTS);
                reaped += self.reap();
            }
            submitted += group;
        }
    }

    fn result(&self, index: usize) -> IoResult<usize> {
        let result = self.results[index];
        usize::try_from(result).map_err(|_| IoError(-result))
    }
}

impl Sockets for UringSockets {
    fn listen(&mut self, address: SocketAddr, shares_port: bool, number: SocketNumber) -> IoResult<(SocketId, SocketAddr)> {
        self.polled.listen(address, shares_port, number)
    }

    fn set_buffers(&mut self, listener: SocketId, sizes: BufferSizes) -> IoResult<()> {
        self.polled.set_buffers(listener, sizes)
    }

    fn is_blocked_by_reader(&mut self, socket: SocketId) -> bool {
        self.polled.is_blocked_by_reader(socket)
    }

    fn accept(&mut self, listener: SocketId) -> IoResult<(SocketId, SocketAddr)> {
        self.polled.accept(listener)
    }

    fn adopt(&mut self, descriptor: OwnedFd) -> IoResult<SocketId> {
        self.polled.adopt(descriptor)
    }

    fn watch(&mut self, socket: SocketId, number: SocketNumber) -> IoResult<()> {
        self.polled.watch(socket, number)
    }

    fn limit_unsent(&mut self, socket: SocketId, size: u32) {
        self.polled.limit_unsent(socket, size);
    }

    fn poll(&mut self, ready: &mut Vec<Readiness>) {
        self.polled.poll(ready);
    }

    fn has_pending_events(&self) -> bool {
        false
    }

    fn receive(&mut self, receives: &mut [Receive]) {
        if receives.len() < 2 {
            return self.polled.receive(receives);
        }
        let entry = |_: &Self, index: usize| {
            let Receive { socket, target, .. } = &receives[index];
            let (fd, size) = (types::Fd(socket.0), target.size() as u32);
            opcode::Recv::new(fd, target.pointer(), size).flags(libc::MSG_DONTWAIT).build()
        };
        // SAFETY: `receives` holds the slices.
        unsafe { self.transfer(receives.len(), entry) };
        for (index, receive) in receives.iter_mut().enumerate() {
            receive.result = self.result(index);
        }
    }

    fn send(&mut self, slices: &[SharedSlice], sends: &mut [Send]) {
        if sends.len() < 2 {
            return self.polled.send(slices, sends);
        }
        self.iovecs.clear();
        self.iovecs.extend(slices.iter().map(iovec));
        let iovecs = &mut self.iovecs;
        self.messages.clear();
        self.messages.extend(sends.iter().map(|send| message_of(&mut iovecs[send.slices.clone()])));
        let entry = |sockets: &Self, index: usize| {
            let (fd, flags) = (types::Fd(sends[index].socket.0), send_flags(&sends[index]) as u32);
            opcode::SendMsg::new(fd, &raw const sockets.messages[index]).flags(flags).build()
        };
        // SAFETY: `self` holds the messages and their iovecs, and `slices` the memory that those point to.
        unsafe { self.transfer(sends.len(), entry) };
        for (index, send) in sends.iter_mut().enumerate() {
            send.result = bytes_accepted(self.result(index));
        }
    }

    fn send_spans(&mut self, sends: &mut [SendSpan]) {
        self.polled.send_spans(sends);
    }

    fn shutdown_write(&mut self, socket: SocketId) {
        self.polled.shutdown_write(socket);
    }

    fn close(&mut self, socket: SocketId) {
        self.polled.close(socket);
    }

    fn detach(&mut self, socket: SocketId) -> Option<OwnedFd> {
        self.polled.detach(socket)
    }

    fn wakeup_fd(&self) -> Option<RawFd> {
        self.polled.wakeup_fd()
    }

    fn wait(&mut self, bound_ms: i32) {
        self.polled.wait(bound_ms);
    }

    fn name(&self) -> &'static str {
        "uring"
    }

    fn system_calls(&self) -> u64 {
        self.system_calls + self.polled.system_calls()
    }
}

//! Transfers through io_uring, for sockets that epoll watches. The receives or sends of one call are submitted together
//! with MSG_DONTWAIT, so they complete within the same system call. The ring carries nothing else and is never used for
//! wake-ups, because with deferred completions, kernels signal socket readiness on the ring's eventfd many milliseconds late
//! (decision 0015).

use super::epoll::{bytes_accepted, message_of, send_flags};
use super::{Receive, Send};
use crate::io::disk::calls::iovec;
use crate::io::disk::uring::setup;
use crate::io::{IoError, IoResult, SharedSlice};
use io_uring::squeue::Entry;
use io_uring::{IoUring, Probe, opcode, types};

const GETEVENTS: u32 = 1;

/// Must be used on the thread that created it, which the kernel registers as the ring's single issuer.
pub(super) struct UringTransfers {
    ring: IoUring,
    results: Vec<i32>,
    iovecs: Vec<libc::iovec>,
    messages: Vec<libc::msghdr>,
    pub system_calls: u64,
}

impl UringTransfers {
    /// Creates the ring, or returns why io_uring is unavailable on this machine.
    pub fn new() -> Result<Self, String> {
        let ring = setup::create()?.ring;
        let mut probe = Probe::new();
        ring.submitter().register_probe(&mut probe).map_err(|error| format!("IORING_REGISTER_PROBE: {error}"))?;
        if ![opcode::Recv::CODE, opcode::SendMsg::CODE].iter().all(|code| probe.is_supported(*code)) {
            return Err("this kernel's io_uring does not support socket operations (Linux 5.15 or later does)".to_owned());
        }

        Ok(Self { ring, results: Vec::new(), iovecs: Vec::new(), messages: Vec::new(), system_calls: 3 })
    }

    pub fn receive(&mut self, receives: &mut [Receive]) {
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

    pub fn send(&mut self, slices: &[SharedSlice], sends: &mut [Send]) {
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

//! A minimal io_uring wrapper with the same flags as the store's. It takes operations and returns their tokens on completion.
#![allow(unsafe_code)]

use io_uring::squeue::{Entry, Flags};
use io_uring::types::{Fd, FsyncFlags, SubmitArgs, Timespec};
use io_uring::{opcode, IoUring};
use std::os::fd::RawFd;
use std::time::Duration;

const ENTRIES: u32 = 256;
/// Token bit that marks the write of a linked write and sync. Its completion is checked but not reported.
const LINKED_WRITE: u64 = 1 << 63;

pub struct Ring {
    ring: IoUring,
    in_flight: usize,
    done: Vec<u64>,
}

impl Ring {
    /// # Panics
    /// If io_uring is not permitted on this machine.
    #[must_use]
    pub fn new() -> Self {
        let mut builder = IoUring::builder();
        builder.setup_submit_all().setup_single_issuer().setup_defer_taskrun();
        Self { ring: builder.build(ENTRIES).expect("io_uring"), in_flight: 0, done: Vec::new() }
    }

    #[must_use]
    pub fn in_flight(&self) -> usize {
        self.in_flight
    }

    /// Queues a vectored write with a linked fdatasync. The iovecs must stay in place until the token is returned.
    pub fn write_synced(&mut self, descriptor: RawFd, iovecs: &[libc::iovec], position: u64, token: u64) {
        let write = opcode::Writev::new(Fd(descriptor), iovecs.as_ptr(), iovecs.len() as u32).offset(position).build();
        let sync = opcode::Fsync::new(Fd(descriptor)).flags(FsyncFlags::DATASYNC).build().user_data(token);
        self.push(&[write.flags(Flags::IO_LINK).user_data(token | LINKED_WRITE), sync]);
    }

    pub fn sync(&mut self, descriptor: RawFd, token: u64) {
        self.push(&[opcode::Fsync::new(Fd(descriptor)).flags(FsyncFlags::DATASYNC).build().user_data(token)]);
    }

    fn push(&mut self, entries: &[Entry]) {
        let mut queue = self.ring.submission();
        // SAFETY: callers keep the memory that the entries point to alive until their tokens are returned.
        unsafe { queue.push_multiple(entries).expect("the submission queue is full") };
        self.in_flight += 1;
    }

    /// Submits queued operations and returns the completed tokens. With `waits`, blocks until at least one has completed.
    pub fn enter(&mut self, waits: bool) -> Vec<u64> {
        let wanted = usize::from(waits && self.in_flight > 0);
        loop {
            let entered = self.ring.submit_and_wait(wanted);
            if !waits && entered.is_ok() {
                // With deferred task work, completions appear only after an enter that asks for events.
                // SAFETY: no argument pointer is passed.
                let _ = unsafe { self.ring.submitter().enter::<libc::sigset_t>(0, 0, 1, None) };
            }
            self.reap();
            if wanted == 0 || !self.done.is_empty() {
                return std::mem::take(&mut self.done);
            }
        }
    }

    /// Submits queued operations and blocks until one completes or the timeout expires.
    pub fn enter_for(&mut self, time_max: Duration) -> Vec<u64> {
        let timespec = Timespec::from(time_max);
        let arguments = SubmitArgs::new().timespec(&timespec);
        // An error here means that the timeout expired.
        let _ = self.ring.submitter().submit_with_args(1, &arguments);
        self.reap();
        std::mem::take(&mut self.done)
    }

    fn reap(&mut self) {
        for completion in self.ring.completion() {
            let (token, result) = (completion.user_data(), completion.result());
            assert!(result >= 0, "a bare operation failed: {}", std::io::Error::from_raw_os_error(-result));
            if token & LINKED_WRITE == 0 {
                self.in_flight -= 1;
                self.done.push(token);
            }
        }
    }
}

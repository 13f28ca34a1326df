use crate::io::doorbell::is_readable_within;
use crate::io::{EventFd, IoResult};
use io_uring::{squeue, IoUring};
use std::cell::Cell;
use std::collections::VecDeque;
use std::os::fd::{AsRawFd, RawFd};
use std::sync::atomic::{fence, Ordering};
use std::sync::Arc;

pub(super) const QUEUE_ENTRIES: u32 = 256;
pub(super) const COMPLETION_ENTRIES: u32 = 2048;
const ENTER_GETEVENTS: u32 = 1;

/// One io_uring and its wake-up descriptor: what goes in, what comes out, and when to wake. Knows entries, not
/// operations.
///
/// Wake-up: with DEFER_TASKRUN a finished operation is only noted; the note signals the eventfd; the completion
/// appears when we enter the kernel for it. Entering would signal the eventfd once more for what we are about to
/// reap, an empty wake-up (half of all were), so signals are off while we reap. After switching them on again we look
/// once more: what was noted in between signalled nobody. The kernel may signal late, when it puts a request away: rare,
/// and harmless.
pub(super) struct Ring {
    ring: IoUring,
    event_fd: Arc<EventFd>,
    /// Entries in the submission queue that the kernel has not taken.
    queued: usize,
    /// What was not flushed yet.
    staged: VecDeque<squeue::Entry>,
    /// Flushed, waiting for room.
    backlog: VecDeque<squeue::Entry>,
    /// Completions that the kernel owes us; kept below what its queue holds, so that it never overflows.
    owed: usize,
    is_deferred: bool,
    has_watcher: Cell<bool>,
    pub system_calls: u64,
    /// As if the kernel had noted what it did already.
    #[cfg(test)]
    pub has_empty_note: bool,
    /// So many enters do nothing, as if the kernel could not reach its work yet.
    #[cfg(test)]
    pub futile_enters: usize,
}

#[derive(Clone, Copy)]
pub(super) struct CompletedEntry {
    pub number: u64,
    pub result: i32,
}

impl Ring {
    /// The thread that calls this is the only one that may use the ring.
    pub fn new(ring: IoUring, is_deferred: bool) -> Result<Self, String> {
        let event_fd = Arc::new(EventFd::new().map_err(|error| format!("eventfd: {error}"))?);
        // Before the first submit: operations submitted earlier would not signal it.
        ring.submitter().register_eventfd(event_fd.as_raw_fd()).map_err(|error| format!("IORING_REGISTER_EVENTFD: {error}"))?;
        let mut this = Self {
            ring,
            event_fd,
            queued: 0,
            staged: VecDeque::new(),
            backlog: VecDeque::new(),
            owed: 0,
            is_deferred,
            has_watcher: Cell::new(false),
            system_calls: 4,
            #[cfg(test)]
            has_empty_note: false,
            #[cfg(test)]
            futile_enters: 0,
        };
        this.ring.completion().disable_eventfd();
        Ok(this)
    }

    /// For others whose ends wake the same watcher.
    pub fn event_fd(&self) -> Arc<EventFd> {
        Arc::clone(&self.event_fd)
    }

    pub fn close_files(&mut self) {
        self.system_calls += 1;
        // Without a table this fails, and that is fine.
        let _ = self.ring.submitter().unregister_files();
    }

    pub fn register_files(&mut self, count: u32) -> IoResult<()> {
        self.system_calls += 1;
        Ok(self.ring.submitter().register_files_sparse(count)?)
    }

    // Into the kernel.

    /// # Safety
    /// Whatever the entry points to stays valid until its completion.
    pub unsafe fn stage(&mut self, entry: squeue::Entry) {
        self.staged.push_back(entry);
    }

    /// The next submit takes all that was staged.
    pub fn flush(&mut self) {
        self.backlog.append(&mut self.staged);
    }

    /// The next submit takes what was staged last.
    pub fn flush_newest(&mut self) {
        self.backlog.extend(self.staged.pop_back());
    }

    /// Sends everything that the completion queue has room for.
    pub fn submit(&mut self) {
        self.fill();
        while self.queued > 0 {
            self.enter(0, 0);
            self.fill();
        }
    }

    /// Blocks until there is a completion to reap. Submits with the same system call.
    pub fn wait(&mut self) {
        self.fill();
        while self.ring.completion().is_empty() && self.owed > 0 {
            self.enter(1, ENTER_GETEVENTS);
        }
        self.submit();
    }

    /// True while the kernel owes a completion, or will once it has room for what was flushed.
    pub fn is_busy(&self) -> bool {
        self.owed > 0 || !self.backlog.is_empty()
    }

    fn fill(&mut self) {
        let room_owed = COMPLETION_ENTRIES as usize;
        let mut queue = self.ring.submission();
        while !queue.is_full() && self.owed < room_owed {
            let Some(entry) = self.backlog.pop_front() else { return };
            // SAFETY: promised when it was staged.
            unsafe { queue.push(&entry).expect("there is room") };
            self.queued += 1;
            self.owed += 1;
        }
    }

    /// One `io_uring_enter` with all that is queued. The kernel may take less, or nothing: the callers try again.
    fn enter(&mut self, wait: u32, flags: u32) {
        self.system_calls += 1;
        let count = self.queued as u32;
        // SAFETY: no argument; every queued entry was promised valid.
        match unsafe { self.ring.submitter().enter::<libc::sigset_t>(count, wait, flags, None) } {
            Ok(taken) => self.queued -= taken,
            Err(error) => match error.raw_os_error() {
                Some(libc::EINTR) => {}
                // Out of memory for requests; it comes back as operations end.
                Some(libc::EAGAIN | libc::EBUSY) => std::thread::yield_now(),
                _ => panic!("io_uring_enter: {error}; an Io is used by the thread that made it"),
            },
        }
    }

    // Out of the kernel.

    pub fn reap(&mut self, completed: &mut Vec<CompletedEntry>) {
        let before = completed.len();
        let entries = self.ring.completion();
        completed.extend(entries.map(|entry| CompletedEntry { number: entry.user_data(), result: entry.result() }));
        self.owed -= completed.len() - before;
    }

    /// Lets finished operations appear, without blocking. If none waits afterwards, the next one that finishes signals.
    ///
    /// A note may stand for nothing: the kernel sets it behind the work that it announces, and an enter on another core can do the work in
    /// between. Or it stands for work that no enter reaches yet: Linux 7.3 lets a worker join its queue in two steps, and whoever sleeps
    /// between them sleeps for ever, for only the first of a queue signals. An enter that brings nothing does not tell the two apart.
    pub fn collect(&mut self) {
        while self.has_notes() {
            let before = self.ring.completion().len();
            self.enter_for_notes();
            let count = self.ring.completion().len();
            if count == 0 && self.is_readable() {
                std::thread::yield_now();
            } else if count == before {
                return;
            }
        }
    }

    /// The ring's own descriptor is, exactly while it has completions or deferred work.
    fn is_readable(&mut self) -> bool {
        self.system_calls += 1;
        is_readable_within(self.ring.as_raw_fd(), 0)
    }

    fn enter_for_notes(&mut self) {
        #[cfg(test)]
        if self.futile_enters > 0 {
            self.futile_enters -= 1;
            return;
        }
        self.system_calls += 1;
        // SAFETY: submits nothing. Whatever fails here is found again by the next look at the notes.
        let _ = unsafe { self.ring.submitter().enter::<libc::sigset_t>(0, 0, ENTER_GETEVENTS, None) };
    }

    /// Operations that finished and whose completions appear when we enter.
    fn has_notes(&mut self) -> bool {
        let queue = self.ring.submission();
        let has_note = queue.taskrun();
        #[cfg(test)]
        let has_note = has_note || self.has_empty_note;
        self.is_deferred && has_note || queue.cq_overflow()
    }

    /// Something to reap, or to enter the kernel for.
    pub fn has_news(&mut self) -> bool {
        !self.ring.completion().is_empty() || self.has_notes()
    }

    // Waking up.

    /// From now on somebody polls the descriptor. `is_ready` if completions wait that the kernel knows nothing of.
    pub fn watch(&self, is_ready: bool) -> RawFd {
        if !self.has_watcher.replace(true) {
            // SAFETY: one thread owns the ring, and nobody else holds the queue during this call.
            let (completions, entries) = unsafe { (self.ring.completion_shared(), self.ring.submission_shared()) };
            completions.enable_eventfd();
            fence(Ordering::SeqCst);
            if is_ready || !completions.is_empty() || entries.taskrun() {
                self.event_fd.signal();
            }
        }
        self.event_fd.as_raw_fd()
    }

    /// Blocks until the eventfd is signalled, which `watch` has switched on.
    pub fn sleep(&mut self) {
        self.system_calls += 1;
        let _ = self.event_fd.wait(FOREVER_MS);
    }

    /// Takes the signal before looking for what it announced, and switches signals off.
    pub fn begin_reaping(&mut self) {
        if self.has_watcher.get() {
            self.system_calls += 1;
            self.event_fd.drain();
            if SIGNALS_CAN_BE_SWITCHED {
                self.ring.completion().disable_eventfd();
            }
        }
    }

    /// Switches signals on. False if something completed meanwhile, whose signal was lost: reap again.
    #[must_use]
    pub fn end_reaping(&mut self) -> bool {
        if self.has_watcher.get() {
            self.ring.completion().enable_eventfd();
            fence(Ordering::SeqCst);
        }
        self.collect();
        self.ring.completion().is_empty()
    }

    /// For completions that the kernel knows nothing of, or that were reaped and not yet given to the caller.
    pub fn signal(&mut self) {
        if self.has_watcher.get() {
            self.system_calls += 1;
            self.event_fd.signal();
        }
    }
}

const FOREVER_MS: i32 = -1;

/// The kernel notes an operation and then reads the switch; we turn the switch and then read the notes. That needs
/// the kernel's store and load in order. Its note is a locked instruction on x86, which orders them; elsewhere it
/// does not, and a wake-up could be lost, so there we live with empty ones.
const SIGNALS_CAN_BE_SWITCHED: bool = cfg!(target_arch = "x86_64");

//! The queues of one io_uring instance, and the eventfd that wakes the thread's event loop when an operation completes. `UringIo`
//! (`mod.rs`) builds the entries and interprets their results.
//!
//! An entry passes through three queues. It is *staged* when its operation is submitted, joins the *backlog* at the next flush,
//! and moves to the kernel's submission queue as soon as the completion queue is certain to have space for its result. To *reap*
//! is to take the results out of the completion queue.

use crate::io::disk::calls::iovec;
use crate::io::os::doorbell::is_readable_within;
use crate::io::{EventFd, IoResult, SharedSlice};
use io_uring::{IoUring, squeue};
use std::cell::Cell;
use std::collections::VecDeque;
use std::os::fd::{AsRawFd, RawFd};
use std::sync::Arc;
use std::sync::atomic::{Ordering, fence};

pub(super) const QUEUE_ENTRIES: u32 = 256;
pub(super) const COMPLETION_ENTRIES: u32 = 2048;
const ENTER_GETEVENTS: u32 = 1;
/// The most kernel workers. A sync, or a write that extends a file on ext4, occupies one until the device has responded. The
/// default of four for each core would keep the queue shallow, and make journal writes wait behind background work.
const WORKERS_MAX: u32 = 128;
/// The most buffers that are registered with the kernel. Further buffers still work, but are not registered.
const BUFFERS_MAX: u32 = 64;

/// One io_uring instance and its wake-up eventfd. Handles submission, reaping and wake-ups at the level of queue entries.
///
/// With DEFER_TASKRUN, a finished operation only queues task work, sets the task-run flag and signals the eventfd. Its
/// completion appears when we enter the kernel. Entering would signal the eventfd again for the completions that we are
/// about to reap, which made half of all wake-ups spurious, so signals are disabled while we reap. After re-enabling them we
/// check once more, because work queued in between did not signal. The kernel may also signal late when it frees a request,
/// which is rare and harmless.
pub(super) struct Ring {
    ring: IoUring,
    event_fd: Arc<EventFd>,
    /// Entries in the submission queue that the kernel has not consumed.
    queued: usize,
    /// Entries that are not flushed yet.
    staged: VecDeque<squeue::Entry>,
    /// Flushed entries that are waiting for queue space.
    backlog: VecDeque<squeue::Entry>,
    /// Completions still expected from the kernel. Kept within the completion queue's capacity so that it never overflows.
    outstanding: usize,
    is_deferred: bool,
    has_buffer_table: bool,
    has_watcher: Cell<bool>,
    pub system_calls: u64,
    /// Test hook: pretends that the task-run flag is set although the work is already done.
    #[cfg(test)]
    pub has_stale_taskrun_flag: bool,
    /// Test hook: this many enters do nothing, as if the kernel could not reach its task work yet.
    #[cfg(test)]
    pub futile_enters: usize,
    /// Entries staged so far.
    #[cfg(test)]
    pub staged_count: usize,
}

#[derive(Clone, Copy)]
pub(super) struct CompletedEntry {
    pub number: u64,
    pub result: i32,
}

impl Ring {
    /// The calling thread becomes the only one that may use the ring.
    pub fn new(ring: IoUring, is_deferred: bool) -> Result<Self, String> {
        let event_fd = Arc::new(EventFd::new().map_err(|error| format!("eventfd: {error}"))?);
        // Register before the first submit, because operations submitted earlier would not signal it.
        ring.submitter().register_eventfd(event_fd.as_raw_fd()).map_err(|error| format!("IORING_REGISTER_EVENTFD: {error}"))?;
        // Failures to raise the worker limit or to register a buffer table are ignored. The ring is only a little slower then.
        let _ = ring.submitter().register_iowq_max_workers(&mut [WORKERS_MAX, 0]);
        let has_buffer_table = may_lock_memory() && ring.submitter().register_buffers_sparse(BUFFERS_MAX).is_ok();
        let mut this = Self {
            ring,
            event_fd,
            queued: 0,
            staged: VecDeque::new(),
            backlog: VecDeque::new(),
            outstanding: 0,
            is_deferred,
            has_buffer_table,
            has_watcher: Cell::new(false),
            system_calls: 6,
            #[cfg(test)]
            has_stale_taskrun_flag: false,
            #[cfg(test)]
            futile_enters: 0,
            #[cfg(test)]
            staged_count: 0,
        };
        // The first `watch` may come with operations in flight, so it switches signals on just as `end_reaping` does.
        if SIGNALS_CAN_BE_SWITCHED {
            this.ring.completion().disable_eventfd();
        }
        Ok(this)
    }

    /// The wake-up eventfd, for other completion sources that wake the same event loop.
    pub fn event_fd(&self) -> Arc<EventFd> {
        Arc::clone(&self.event_fd)
    }

    pub fn close_files(&mut self) {
        self.system_calls += 1;
        // This fails if no table was registered, which is fine.
        let _ = self.ring.submitter().unregister_files();
    }

    pub fn register_files(&mut self, count: u32) -> IoResult<()> {
        self.system_calls += 1;
        Ok(self.ring.submitter().register_files_sparse(count)?)
    }

    /// Registers memory under this index. The kernel keeps it pinned until the ring is closed. Returns false if it refuses.
    pub fn register_buffer(&mut self, index: usize, memory: &SharedSlice) -> bool {
        self.system_calls += u64::from(self.has_buffer_table);
        // SAFETY: the kernel accesses the memory only for entries that name the index, and `stage` has a contract for those.
        self.has_buffer_table
            && unsafe { self.ring.submitter().register_buffers_update(index as u32, &[iovec(memory)], None) }.is_ok()
    }

    // Submission.

    /// # Safety
    /// The memory that the entry points to must stay valid until its completion.
    pub unsafe fn stage(&mut self, entry: squeue::Entry) {
        self.staged.push_back(entry);
        #[cfg(test)]
        {
            self.staged_count += 1;
        }
    }

    /// Makes all staged entries part of the next submit.
    pub fn flush(&mut self) {
        self.backlog.append(&mut self.staged);
    }

    /// Makes only the most recently staged entry part of the next submit.
    pub fn flush_newest(&mut self) {
        self.backlog.extend(self.staged.pop_back());
    }

    /// Submits as many flushed entries as the completion queue has capacity for.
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
        while self.ring.completion().is_empty() && self.outstanding > 0 {
            self.enter(1, ENTER_GETEVENTS);
        }
        self.submit();
    }

    /// Whether any entry is in the kernel, or flushed and waiting for queue space.
    pub fn is_busy(&self) -> bool {
        self.outstanding > 0 || !self.backlog.is_empty()
    }

    fn fill(&mut self) {
        let outstanding_max = COMPLETION_ENTRIES as usize;
        let mut queue = self.ring.submission();
        while !queue.is_full() && self.outstanding < outstanding_max {
            let Some(entry) = self.backlog.pop_front() else { return };
            // SAFETY: guaranteed by the caller of `stage`.
            unsafe { queue.push(&entry).expect("the queue is not full") };
            self.queued += 1;
            self.outstanding += 1;
        }
    }

    /// One `io_uring_enter` for all queued entries. The kernel may consume fewer or none, so callers retry.
    fn enter(&mut self, wait: u32, flags: u32) {
        self.system_calls += 1;
        let count = self.queued as u32;
        // SAFETY: no extra argument is passed, and every queued entry is valid by the contract of `stage`.
        match unsafe { self.ring.submitter().enter::<libc::sigset_t>(count, wait, flags, None) } {
            Ok(taken) => self.queued -= taken,
            Err(error) => match error.raw_os_error() {
                Some(libc::EINTR) => {}
                // The kernel is out of memory for requests until some operations complete.
                Some(libc::EAGAIN | libc::EBUSY) => std::thread::yield_now(),
                _ => panic!("io_uring_enter: {error}; an Io must be used on the thread that created it"),
            },
        }
    }

    // Completion.

    pub fn reap(&mut self, completed: &mut Vec<CompletedEntry>) {
        let before = completed.len();
        let entries = self.ring.completion();
        completed.extend(entries.map(|entry| CompletedEntry { number: entry.user_data(), result: entry.result() }));
        self.outstanding -= completed.len() - before;
    }

    /// Runs deferred task work without blocking, so that finished operations appear in the completion queue. If the queue is
    /// empty afterwards, the next operation to finish signals the eventfd.
    ///
    /// The task-run flag can be set while an enter yields nothing, for two reasons. It may be stale: the kernel sets it
    /// after queueing the work, and an enter on another core can run the work in between. Or the work may not be reachable
    /// yet: in Linux 7.3, a worker adds to the queue in two steps, and a thread that goes to sleep between them never wakes,
    /// because only the first item in the queue signals. The enter cannot distinguish the two cases, so we poll the ring's
    /// descriptor.
    pub fn collect(&mut self) {
        while self.has_task_work() {
            let before = self.ring.completion().len();
            self.run_task_work();
            let count = self.ring.completion().len();
            if count == 0 && self.is_readable() {
                std::thread::yield_now();
            } else if count == before {
                return;
            }
        }
    }

    /// The ring's own descriptor is readable exactly while it has completions or deferred work.
    fn is_readable(&mut self) -> bool {
        self.system_calls += 1;
        is_readable_within(self.ring.as_raw_fd(), 0)
    }

    fn run_task_work(&mut self) {
        #[cfg(test)]
        if self.futile_enters > 0 {
            self.futile_enters -= 1;
            return;
        }
        self.system_calls += 1;
        // SAFETY: submits nothing. Errors can be ignored, because the next check of the task-run flag finds the same work again.
        let _ = unsafe { self.ring.submitter().enter::<libc::sigset_t>(0, 0, ENTER_GETEVENTS, None) };
    }

    /// Whether there are finished operations whose completions appear only after an enter.
    fn has_task_work(&mut self) -> bool {
        let queue = self.ring.submission();
        let is_flag_set = queue.taskrun();
        #[cfg(test)]
        let is_flag_set = is_flag_set || self.has_stale_taskrun_flag;
        self.is_deferred && is_flag_set || queue.cq_overflow()
    }

    /// Whether there are completions to reap or task work to run.
    pub fn has_completions(&mut self) -> bool {
        !self.ring.completion().is_empty() || self.has_task_work()
    }

    // Waking up.

    /// Enables eventfd signals and returns the descriptor to poll. Pass `is_ready` if the owner has completions of its own
    /// waiting.
    pub fn watch(&self, is_ready: bool) -> RawFd {
        if !self.has_watcher.replace(true) {
            // SAFETY: a single thread owns the ring, and no other reference to the queues exists during this call.
            let (completions, entries) = unsafe { (self.ring.completion_shared(), self.ring.submission_shared()) };
            completions.enable_eventfd();
            fence(Ordering::SeqCst);
            if is_ready || !completions.is_empty() || entries.taskrun() {
                self.event_fd.signal();
            }
        }
        self.event_fd.as_raw_fd()
    }

    /// Blocks until the eventfd is signalled. `watch` must have enabled signals.
    pub fn sleep(&mut self) {
        self.system_calls += 1;
        let _ = self.event_fd.wait(FOREVER_MS);
    }

    /// Drains the eventfd before reaping, and disables signals. Where they cannot be disabled, it runs the task work first, so
    /// that the signal for those completions is drained too.
    pub fn begin_reaping(&mut self) {
        if self.has_watcher.get() {
            if !SIGNALS_CAN_BE_SWITCHED {
                self.collect();
            }
            self.system_calls += 1;
            self.event_fd.drain();
            if SIGNALS_CAN_BE_SWITCHED {
                self.ring.completion().disable_eventfd();
            }
        }
    }

    /// Where signals cannot be disabled, drains those that a blocking wait has caused. The caller must reap afterwards.
    pub fn drain_after_wait(&mut self) {
        if !SIGNALS_CAN_BE_SWITCHED {
            self.begin_reaping();
        }
    }

    /// Re-enables signals. Returns false if something completed while they were disabled; the caller must then reap again.
    #[must_use]
    pub fn end_reaping(&mut self) -> bool {
        if self.has_watcher.get() {
            self.ring.completion().enable_eventfd();
            fence(Ordering::SeqCst);
        }
        self.collect();
        self.ring.completion().is_empty()
    }

    /// Signals the eventfd for completions that did not come from the kernel, or that were reaped but not yet delivered.
    pub fn signal(&mut self) {
        if self.has_watcher.get() {
            self.system_calls += 1;
            self.event_fd.signal();
        }
    }
}

/// Whether the process may lock unlimited memory. Registered buffers count against the user's RLIMIT_MEMLOCK, as rings do, so
/// under the usual limit of 8 MiB they could keep another shard or process from creating its ring.
pub(super) fn may_lock_memory() -> bool {
    let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: `limit` is writable, and `geteuid` takes no arguments.
    unsafe {
        libc::geteuid() == 0
            || (libc::getrlimit(libc::RLIMIT_MEMLOCK, &raw mut limit) == 0 && limit.rlim_cur == libc::RLIM_INFINITY)
    }
}

const FOREVER_MS: i32 = -1;

/// Whether it is safe to disable signals at any time. The kernel queues task work and then reads the enable flag; we set
/// the flag and then check for task work. This requires the kernel's store and load to be ordered. On x86 the store is a
/// locked instruction, which orders them. On arm64 it is a relaxed one, and a wake-up could be lost:
///
/// 1. The kernel sets the task-run flag, but other cores do not see that yet. It reads that signals are disabled.
/// 2. We enable signals, find the task-run flag clear, and sleep. Later work does not signal either, because it is not the first.
///
/// So on other architectures, signals are never disabled, not even before the first `watch`.
const SIGNALS_CAN_BE_SWITCHED: bool = cfg!(target_arch = "x86_64");

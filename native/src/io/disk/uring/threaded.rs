//! Runs the io_uring `Io`'s device-bound work on worker threads: synced writes, direct writes and read-aheads.
//!
//! io_uring can link a write to its sync, but then our thread must wake up between the two, and kernel workers are involved
//! that a busy machine delays (decision 0037). Direct writes may need a copy first, which must not delay acknowledgements.

use crate::io::disk::busy_time::BusyTime;
use crate::io::disk::threads::{Call, Finished, Job, Pool, BOUNCE_BUFFER_COUNT};
use crate::io::{EventFd, FileId, IoResult, IoThreads, Token};
use std::sync::Arc;
use std::time::Duration;

/// Used on the `Io`'s thread.
pub(super) struct Threaded {
    pool: Pool,
    staged: Vec<Job>,
    finished: Vec<Finished>,
    /// Synced writes that are running on a thread or queued for one.
    synced: BusyTime,
    /// Direct writes that are running, queued or still staged here.
    direct_write_count: usize,
    read_ahead_count: usize,
}

impl Threaded {
    /// Finished jobs signal `event_fd` once `watch` has been called.
    pub fn new(threads: &IoThreads, event_fd: Arc<EventFd>) -> Self {
        Self {
            pool: Pool::new(threads, event_fd),
            staged: Vec::new(),
            finished: Vec::new(),
            synced: BusyTime::default(),
            direct_write_count: 0,
            read_ahead_count: 0,
        }
    }

    pub fn ensure_started(&mut self) -> IoResult<()> {
        self.pool.ensure_started()
    }

    /// Stages a job. `ensure_started` must have succeeded.
    pub fn start(&mut self, token: Token, file: FileId, call: Call) {
        self.direct_write_count += usize::from(is_direct_write(&call));
        self.read_ahead_count += usize::from(is_read_ahead(&call));
        self.staged.push(Job { token, file: Some(file), opens: None, call });
    }

    /// Whether another direct write may start. More of them would take the bounce buffer reserved for direct appends and
    /// then block threads that journal writes may need.
    pub fn can_start_direct_write(&self) -> bool {
        self.direct_write_count < BOUNCE_BUFFER_COUNT - 1
    }

    pub fn send(&mut self) {
        if !self.staged.is_empty() {
            self.synced.begin(self.staged.iter().filter(|job| job.call.is_synced()).count());
            self.pool.send(&mut self.staged);
        }
    }

    pub fn have_finished(&self) -> bool {
        self.is_busy() && self.pool.has_finished()
    }

    /// The jobs that have finished since the last call.
    pub fn take_finished(&mut self) -> Vec<Finished> {
        let mut finished = std::mem::take(&mut self.finished);
        if self.is_busy() {
            self.pool.take_finished(&mut finished);
            let count_of = |predicate: fn(&Call) -> bool| finished.iter().filter(|one| predicate(&one.job.call)).count();
            self.direct_write_count -= count_of(is_direct_write);
            self.read_ahead_count -= count_of(is_read_ahead);
            self.synced.end(count_of(Call::is_synced));
        }
        finished
    }

    /// Takes back the vector from `take_finished` for reuse.
    pub fn recycle(&mut self, finished: Vec<Finished>) {
        self.finished = finished;
    }

    pub fn is_busy(&self) -> bool {
        self.synced.count() + self.direct_write_count + self.read_ahead_count > 0
    }

    pub fn synced_time(&self) -> Duration {
        self.synced.time()
    }

    /// Blocks until a job in flight has finished.
    pub fn wait(&self) {
        self.pool.wait();
    }

    /// Starts signalling the eventfd for finished jobs.
    pub fn watch(&self) {
        self.pool.watch(false);
    }
}

fn is_direct_write(call: &Call) -> bool {
    matches!(call, Call::WriteDirect { .. })
}

fn is_read_ahead(call: &Call) -> bool {
    matches!(call, Call::ReadAhead { .. })
}

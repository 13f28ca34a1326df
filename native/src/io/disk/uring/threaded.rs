//! Runs the io_uring `Io`'s device-bound work on worker threads: synced writes, direct writes and read-aheads.
//!
//! io_uring can link a write to its sync, but then our thread must wake up between the two, and kernel workers are involved
//! that a busy machine delays (decision 0037). Direct writes may need a copy first, which must not delay acknowledgements.

use crate::io::disk::busy_time::BusyTime;
use crate::io::disk::threads::{Call, Finished, Job, Pool, BOUNCE_BUFFER_COUNT};
use crate::io::{EventFd, FileId, IoResult, Token};
use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

/// One thread for each journal write that can be in flight (`journal-writes-max`), one for extending the journal, two for
/// read-aheads, and a few for direct appends and direct writes. Those last ones queue behind each other, because the device
/// gains nothing from more.
const THREADS: usize = 10;

/// Used on the `Io`'s thread. The workers start when the first journal is opened or the first such operation is submitted,
/// and stop when the `Io` is dropped.
pub(super) struct Threaded {
    pool: Option<Pool>,
    event_fd: Arc<EventFd>,
    is_watched: Cell<bool>,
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
    pub fn new(event_fd: Arc<EventFd>) -> Self {
        Self {
            pool: None,
            event_fd,
            is_watched: Cell::new(false),
            staged: Vec::new(),
            finished: Vec::new(),
            synced: BusyTime::default(),
            direct_write_count: 0,
            read_ahead_count: 0,
        }
    }

    /// Starts the threads if needed. Fails if not even one can be created.
    pub fn ensure_started(&mut self) -> IoResult<()> {
        if self.pool.is_none() {
            let pool = Pool::new("commit", THREADS, Arc::clone(&self.event_fd))?;
            if self.is_watched.get() {
                pool.watch(false);
            }
            self.pool = Some(pool);
        }
        Ok(())
    }

    /// Stages a job. `begin` must have succeeded.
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
        if let Some(pool) = self.pool.as_ref().filter(|_| !self.staged.is_empty()) {
            self.synced.begin(self.staged.iter().filter(|job| is_synced(&job.call)).count());
            pool.send(&mut self.staged);
        }
    }

    pub fn have_finished(&self) -> bool {
        self.is_busy() && self.pool.as_ref().is_some_and(Pool::has_finished)
    }

    /// The jobs that have finished since the last call.
    pub fn take_finished(&mut self) -> Vec<Finished> {
        let mut finished = std::mem::take(&mut self.finished);
        if let Some(pool) = self.pool.as_ref().filter(|_| self.is_busy()) {
            pool.take_finished(&mut finished);
            let count_of = |predicate: fn(&Call) -> bool| finished.iter().filter(|one| predicate(&one.job.call)).count();
            self.direct_write_count -= count_of(is_direct_write);
            self.read_ahead_count -= count_of(is_read_ahead);
            self.synced.end(count_of(is_synced));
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
        self.pool.as_ref().expect("the pool is running").wait();
    }

    /// Starts signalling the eventfd for finished jobs.
    pub fn watch(&self) {
        if let Some(pool) = self.pool.as_ref().filter(|_| !self.is_watched.get()) {
            pool.watch(false);
        }
        self.is_watched.set(true);
    }
}

fn is_direct_write(call: &Call) -> bool {
    matches!(call, Call::WriteDirect { .. })
}

fn is_read_ahead(call: &Call) -> bool {
    matches!(call, Call::ReadAhead { .. })
}

fn is_synced(call: &Call) -> bool {
    !is_direct_write(call) && !is_read_ahead(call)
}

//! Work of threads that wait for the device: writes that are synced, those that go around the page cache, and examinations.
//!
//! io_uring can link a write and its sync, but then our thread has to wake between the two, and workers of the kernel take part that a busy
//! machine lets wait: docs/decisions/0028-commits-have-threads.md. What goes around has to be copied first, and no ack shall wait for that:
//! docs/decisions/0039-segments-are-written-by-threads.md.

use crate::io::threads::{Call, Finished, Job, Pool, STAGES_COUNT};
use crate::io::under_way::UnderWay;
use crate::io::{EventFd, FileId, IoResult, Token};
use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

/// As many as a journal has commits in flight at most (`commits-max`), one for what makes it longer meanwhile, and some for deposits and
/// what goes around, which wait for each other: a device gains nothing by more. And two for examinations.
const THREADS: usize = 10;

/// Lives on: the Io's thread. The threads begin with the first journal that is opened, or the first such write, and end with the Io.
pub(super) struct Threaded {
    pool: Option<Pool>,
    event_fd: Arc<EventFd>,
    is_watched: Cell<bool>,
    staged: Vec<Job>,
    finished: Vec<Finished>,
    /// With a thread, or waiting for one.
    synced: UnderWay,
    /// As above, or staged here.
    around_count: usize,
    examinations_count: usize,
}

impl Threaded {
    /// The end of a write signals the eventfd once somebody watches it.
    pub fn new(event_fd: Arc<EventFd>) -> Self {
        Self {
            pool: None,
            event_fd,
            is_watched: Cell::new(false),
            staged: Vec::new(),
            finished: Vec::new(),
            synced: UnderWay::default(),
            around_count: 0,
            examinations_count: 0,
        }
    }

    /// Fails where the system gives no thread at all.
    pub fn begin(&mut self) -> IoResult<()> {
        if self.pool.is_none() {
            let pool = Pool::new("commit", THREADS, Arc::clone(&self.event_fd))?;
            if self.is_watched.get() {
                pool.watch(false);
            }
            self.pool = Some(pool);
        }
        Ok(())
    }

    /// Behind `begin`.
    pub fn start(&mut self, token: Token, file: FileId, call: Call) {
        self.around_count += usize::from(goes_around(&call));
        self.examinations_count += usize::from(examines(&call));
        self.staged.push(Job { token, file: Some(file), opens: None, call });
    }

    /// More would take the memory that is left for a deposit, and then wait for some, each in a thread that a commit may need.
    pub fn has_room_for_around(&self) -> bool {
        self.around_count < STAGES_COUNT - 1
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

    /// What has ended since.
    pub fn take_finished(&mut self) -> Vec<Finished> {
        let mut finished = std::mem::take(&mut self.finished);
        if let Some(pool) = self.pool.as_ref().filter(|_| self.is_busy()) {
            pool.take_finished(&mut finished);
            let count_of = |is_it: fn(&Call) -> bool| finished.iter().filter(|one| is_it(&one.job.call)).count();
            self.around_count -= count_of(goes_around);
            self.examinations_count -= count_of(examines);
            self.synced.end(count_of(is_synced));
        }
        finished
    }

    /// The memory of what `take_finished` gave.
    pub fn recycle(&mut self, finished: Vec<Finished>) {
        self.finished = finished;
    }

    pub fn is_busy(&self) -> bool {
        self.synced.count() + self.around_count + self.examinations_count > 0
    }

    pub fn synced_time(&self) -> Duration {
        self.synced.time()
    }

    /// Blocks until one of those under way has ended.
    pub fn wait(&self) {
        self.pool.as_ref().expect("threads that are at work").wait();
    }

    /// From now on somebody polls the eventfd.
    pub fn watch(&self) {
        if let Some(pool) = self.pool.as_ref().filter(|_| !self.is_watched.get()) {
            pool.watch(false);
        }
        self.is_watched.set(true);
    }
}

fn goes_around(call: &Call) -> bool {
    matches!(call, Call::WriteAround { .. })
}

fn examines(call: &Call) -> bool {
    matches!(call, Call::Examine { .. })
}

fn is_synced(call: &Call) -> bool {
    !goes_around(call) && !examines(call)
}

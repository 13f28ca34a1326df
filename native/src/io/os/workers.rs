//! A bounded thread pool that the shards of one drive share (decision 0183). Drives share none, so a drive that hangs holds up no
//! other. A *shard* is one thread's share of the node's partitions.
//!
//! Each shard submits through its own `JobQueue`, which admits a few jobs to the pool at a time. When one finishes, the shard's
//! next job joins the back of the pool's queue. Shards therefore take turns, however long the backlog of one is.
//!
//! A thread starts when a job finds none idle, and ends after `IDLE_TIME_MAX` without work. The last one stays until the pool is
//! dropped, so that jobs still run when the system has no thread to spare.

use super::affinity::unpin_from_core;
use crate::io::IoResult;
use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread::{self, Thread};
use std::time::{Duration, Instant};

const IDLE_TIME_MAX: Duration = Duration::from_secs(5);

pub trait Work: Send + Sized + 'static {
    /// Returns the job if it must be queued again.
    fn run(self) -> Option<Self>;
}

/// A job that is repeated while it returns true.
pub type RepeatedJob = Box<dyn FnMut() -> bool + Send>;

impl Work for RepeatedJob {
    fn run(mut self) -> Option<Self> {
        self().then_some(self)
    }
}

/// Dropping the pool does not wait. Its threads finish the remaining jobs, and then end.
pub struct Workers<J> {
    name: &'static str,
    threads_max: usize,
    state: Arc<Mutex<State<J>>>,
}

struct State<J> {
    admitted: VecDeque<(J, Arc<Mutex<Backlog<J>>>)>,
    /// The parked threads. The last one is woken first, so that its CPU cache is warm and surplus threads time out.
    idle: Vec<Thread>,
    threads_count: usize,
    is_closed: bool,
}

/// Starts one shard's jobs in FIFO order. The caller bounds their number.
pub struct JobQueue<J> {
    workers: Arc<Workers<J>>,
    backlog: Arc<Mutex<Backlog<J>>>,
}

struct Backlog<J> {
    /// Empty unless `free_slots` is 0.
    jobs: VecDeque<J>,
    free_slots: usize,
}

impl<J: Work> Workers<J> {
    /// Without threads, jobs run at once, which keeps a simulation deterministic.
    #[must_use]
    pub fn new(name: &'static str, threads_max: usize) -> Arc<Self> {
        let state = State { admitted: VecDeque::new(), idle: Vec::new(), threads_count: 0, is_closed: false };
        Arc::new(Self { name, threads_max, state: Arc::new(Mutex::new(state)) })
    }

    /// A queue that runs at most `running_max` jobs at a time.
    #[must_use]
    pub fn queue(self: &Arc<Self>, running_max: usize) -> JobQueue<J> {
        let backlog = Backlog { jobs: VecDeque::new(), free_slots: running_max };
        JobQueue { workers: Arc::clone(self), backlog: Arc::new(Mutex::new(backlog)) }
    }

    fn spawn_if_fewer_than(&self, count: usize, state: &mut State<J>) -> IoResult<()> {
        if state.threads_count < count {
            let shared = Arc::clone(&self.state);
            thread::Builder::new().name(self.name.into()).spawn(move || work(&shared))?;
            state.threads_count += 1;
        }
        Ok(())
    }
}

impl<J> Drop for Workers<J> {
    fn drop(&mut self) {
        let mut state = lock(&self.state);
        state.is_closed = true;
        state.idle.iter().for_each(Thread::unpark);
    }
}

impl<J: Work> JobQueue<J> {
    /// Starts the pool's first thread. Once this has succeeded, every job is certain to run.
    pub fn ensure_started(&self) -> IoResult<()> {
        self.workers.spawn_if_fewer_than(1, &mut lock(&self.workers.state))
    }

    pub fn push(&self, mut job: J) {
        if self.workers.threads_max == 0 {
            while let Some(unfinished) = job.run() {
                job = unfinished;
            }
            return;
        }
        let mut state = lock(&self.workers.state);
        lock(&self.backlog).jobs.push_back(job);
        if !state.admit_from(&self.backlog) && state.threads_count > 0 {
            return;
        }
        if let Some(thread) = state.idle.pop() {
            // Unlock first, because the woken thread needs the lock immediately.
            drop(state);
            thread.unpark();
        } else {
            // If the system has no thread to spare, the job waits for a busy one, and the next job tries again.
            let _ = self.workers.spawn_if_fewer_than(self.workers.threads_max, &mut state);
        }
    }
}

impl<J> State<J> {
    /// Returns false if the backlog has no job or no free slot.
    fn admit_from(&mut self, shared: &Arc<Mutex<Backlog<J>>>) -> bool {
        let mut backlog = lock(shared);
        if backlog.free_slots == 0 {
            return false;
        }
        let Some(job) = backlog.jobs.pop_front() else { return false };
        backlog.free_slots -= 1;
        self.admitted.push_back((job, Arc::clone(shared)));
        true
    }
}

fn work<J: Work>(shared: &Mutex<State<J>>) {
    unpin_from_core();
    let (this, mut idle_since) = (thread::current(), Instant::now());
    let mut state = lock(shared);
    loop {
        if let Some((job, backlog)) = state.admitted.pop_front() {
            drop(state);
            let unfinished = job.run();
            idle_since = Instant::now();
            state = lock(shared);
            lock(&backlog).jobs.extend(unfinished);
            lock(&backlog).free_slots += 1;
            state.admit_from(&backlog);
        } else if state.is_closed || (state.threads_count > 1 && idle_since.elapsed() >= IDLE_TIME_MAX) {
            state.threads_count -= 1;
            return;
        } else {
            state.idle.push(this.clone());
            drop(state);
            thread::park_timeout(IDLE_TIME_MAX);
            state = lock(shared);
            state.idle.retain(|idle| idle.id() != this.id());
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("no job runs under this lock")
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc::{Sender, channel};

    const PATIENCE: Duration = Duration::from_secs(20);

    /// Queues a job that reports its start, and then blocks until the returned sender is dropped.
    fn block(queue: &JobQueue<RepeatedJob>, started: &Sender<usize>, number: usize) -> Sender<()> {
        let (started, (release, released)) = (started.clone(), channel());
        queue.push(Box::new(move || started.send(number).is_ok() && released.recv().is_ok()));
        release
    }

    #[test]
    fn threads_start_on_demand_up_to_the_limits_of_the_queue_and_the_pool() {
        let (workers, (started, starts)) = (Workers::new("test", 5), channel());
        let mut releases = Vec::new();
        assert_eq!(lock(&workers.state).threads_count, 0);
        for threads_count in [2, 4, 5, 5] {
            let queue = workers.queue(2);
            releases.extend((0..10).map(|number| block(&queue, &started, number)));
            assert_eq!(lock(&workers.state).threads_count, threads_count);
        }
        assert!((0..5).all(|_| starts.recv_timeout(PATIENCE).is_ok()));
        drop((workers, releases));
        assert!((5..40).all(|_| starts.recv_timeout(PATIENCE).is_ok()), "a dropped pool finishes its jobs");
    }

    #[test]
    fn queues_take_turns_and_each_keeps_its_order() {
        let (workers, (started, starts)) = (Workers::new("test", 1), channel());
        let queues = [workers.queue(1), workers.queue(1)];
        drop([0, 1, 2, 10, 11].map(|number| block(&queues[number / 10], &started, number)));
        assert_eq!([(); 5].map(|()| starts.recv_timeout(PATIENCE).unwrap()), [0, 10, 1, 11, 2]);
    }
}

use super::bounce_buffers::BounceBuffers;
use super::call::Call;
use crate::io::os::affinity::unpin_from_core;
use crate::io::{EventFd, FileId, IoResult, OpenMode, Token};
use std::collections::VecDeque;
use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::thread::{Builder, JoinHandle};

pub(in crate::io) struct Job {
    pub token: Token,
    pub file: Option<FileId>,
    pub opens: Option<OpenMode>,
    pub call: Call,
}

pub(in crate::io) struct Finished {
    /// Returned so that the submitting thread frees it. If a worker freed it, the submitter's allocator would never get that
    /// warm memory back.
    pub job: Job,
    pub result: IoResult<u64>,
    pub system_calls: u64,
}

#[derive(Default)]
struct Queues {
    /// Bounded by the owner's number of operations in flight.
    jobs: VecDeque<Job>,
    finished: Vec<Finished>,
    /// Indices of the sleeping threads. The last one is woken first, because its CPU cache is still warm.
    idle: Vec<usize>,
    is_stopping: bool,
    has_watcher: bool,
    is_owner_waiting: bool,
}

struct Shared {
    queues: Mutex<Queues>,
    /// One condition variable per thread.
    job_available: Vec<Condvar>,
    job_finished: Condvar,
    bounce_buffers: BounceBuffers,
    event_fd: Arc<EventFd>,
}

/// A thread pool that starts jobs in FIFO order. Jobs may complete in any order.
pub(in crate::io) struct Pool {
    shared: Arc<Shared>,
    threads: Vec<JoinHandle<()>>,
}

impl Pool {
    /// Starts threads named `name` plus an index. If the system allows fewer than requested, the pool runs with those; it
    /// fails only if none can start.
    pub fn new(name: &str, threads: usize, event_fd: Arc<EventFd>) -> IoResult<Self> {
        let shared = Shared {
            queues: Mutex::new(Queues::default()),
            job_available: (0..threads).map(|_| Condvar::new()).collect(),
            job_finished: Condvar::new(),
            bounce_buffers: BounceBuffers::default(),
            event_fd,
        };
        let mut pool = Self { shared: Arc::new(shared), threads: Vec::new() };
        for number in 0..threads {
            let shared = Arc::clone(&pool.shared);
            let work = move || {
                unpin_from_core();
                shared.work(number);
            };
            match Builder::new().name(format!("{name}-{number}")).spawn(work) {
                Ok(thread) => pool.threads.push(thread),
                Err(error) if pool.threads.is_empty() => return Err(error.into()),
                Err(_) => break,
            }
        }
        Ok(pool)
    }

    pub fn send(&self, jobs: &mut Vec<Job>) {
        if jobs.is_empty() {
            return;
        }
        let count = jobs.len();
        self.shared.lock().jobs.extend(jobs.drain(..));
        for _ in 0..count {
            // No thread is idle. Busy threads check the queue before they sleep.
            let Some(number) = self.shared.lock().idle.pop() else { return };
            self.shared.job_available[number].notify_one();
        }
    }

    /// Blocks until a job has finished.
    pub fn wait(&self) {
        let mut queues = self.shared.lock();
        queues.is_owner_waiting = true;
        while queues.finished.is_empty() {
            queues = self.shared.job_finished.wait(queues).expect("the queue lock is not poisoned");
        }
        queues.is_owner_waiting = false;
    }

    pub fn has_finished(&self) -> bool {
        !self.shared.lock().finished.is_empty()
    }

    pub fn take_finished(&self, finished: &mut Vec<Finished>) {
        finished.append(&mut self.shared.lock().finished);
    }

    /// Starts signalling the eventfd for finished jobs. Pass `is_ready` if the owner has completions of its own waiting.
    pub fn watch(&self, is_ready: bool) {
        let mut queues = self.shared.lock();
        queues.has_watcher = true;
        if is_ready || !queues.finished.is_empty() {
            self.shared.event_fd.signal();
        }
    }
}

impl Drop for Pool {
    fn drop(&mut self) {
        self.shared.lock().is_stopping = true;
        self.shared.job_available.iter().for_each(Condvar::notify_one);
        for thread in self.threads.drain(..) {
            // A thread that panicked left its job unfinished, but there is no owner left to notify.
            let _ = thread.join();
        }
    }
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, Queues> {
        self.queues.lock().expect("the queue lock is not poisoned")
    }

    fn work(&self, number: usize) {
        let mut iovecs = Vec::new();
        while let Some(job) = self.next(number) {
            let mut system_calls = 0;
            let result = job.call.run(&self.bounce_buffers, &mut iovecs, &mut system_calls);
            self.finish(Finished { job, result, system_calls });
        }
    }

    /// Waits for the next job. Returns `None` when the pool is stopping.
    fn next(&self, number: usize) -> Option<Job> {
        let mut queues = self.lock();
        loop {
            if let Some(job) = queues.jobs.pop_front() {
                return Some(job);
            }
            if queues.is_stopping {
                return None;
            }
            queues.idle.push(number);
            queues = self.job_available[number].wait(queues).expect("the queue lock is not poisoned");
            // The wake-up may have been spurious.
            queues.idle.retain(|idle| *idle != number);
        }
    }

    /// Queues a finished job. The eventfd is signalled once for all jobs that finish before the owner collects them, and not
    /// at all while the owner is blocked in `wait`.
    fn finish(&self, one: Finished) {
        let mut queues = self.lock();
        queues.finished.push(one);
        let (is_first, is_awaited, is_watched) = (queues.finished.len() == 1, queues.is_owner_waiting, queues.has_watcher);
        // Unlock first, because the woken thread needs the lock immediately.
        drop(queues);
        if is_awaited {
            self.job_finished.notify_one();
        } else if is_watched && is_first {
            self.event_fd.signal();
        }
    }
}

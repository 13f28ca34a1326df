use super::call::Call;
use super::stages::Stages;
use crate::io::core::leave_core;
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

// SAFETY: a job names memory that the submitter promised to leave alone until the completion; the thread that runs
// it is the only one that uses that memory meanwhile.
unsafe impl Send for Job {}

pub(in crate::io) struct Finished {
    /// Its memory goes back to the thread that it came from: freed elsewhere, that thread would never find it warm.
    pub job: Job,
    pub result: IoResult<u64>,
    pub system_calls: u64,
}

#[derive(Default)]
struct Queues {
    /// Bounded by what the owner has in flight.
    jobs: VecDeque<Job>,
    finished: Vec<Finished>,
    /// Threads that sleep, by their numbers. The last one is woken first: the processor's caches still know it.
    idle: Vec<usize>,
    is_stopping: bool,
    has_watcher: bool,
    is_owner_waiting: bool,
}

struct Shared {
    queues: Mutex<Queues>,
    /// One for each thread.
    job_came: Vec<Condvar>,
    job_ended: Condvar,
    stages: Stages,
    event_fd: Arc<EventFd>,
}

/// Threads that run jobs in the order they came, each as long as it takes. Completions in any order.
pub(in crate::io) struct Pool {
    shared: Arc<Shared>,
    threads: Vec<JoinHandle<()>>,
}

impl Pool {
    /// The system shows the threads by this name and a number. Where it gives fewer, but any, these do the work.
    pub fn new(name: &str, threads: usize, event_fd: Arc<EventFd>) -> IoResult<Self> {
        let shared = Shared {
            queues: Mutex::new(Queues::default()),
            job_came: (0..threads).map(|_| Condvar::new()).collect(),
            job_ended: Condvar::new(),
            stages: Stages::default(),
            event_fd,
        };
        let mut pool = Self { shared: Arc::new(shared), threads: Vec::new() };
        for number in 0..threads {
            let shared = Arc::clone(&pool.shared);
            let work = move || {
                leave_core();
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
            // Who is at work looks for more before it sleeps.
            let Some(number) = self.shared.lock().idle.pop() else { return };
            self.shared.job_came[number].notify_one();
        }
    }

    /// Blocks until something has finished.
    pub fn wait(&self) {
        let mut queues = self.shared.lock();
        queues.is_owner_waiting = true;
        while queues.finished.is_empty() {
            queues = self.shared.job_ended.wait(queues).expect("no thread panics with the queues");
        }
        queues.is_owner_waiting = false;
    }

    pub fn has_finished(&self) -> bool {
        !self.shared.lock().finished.is_empty()
    }

    pub fn take_finished(&self, finished: &mut Vec<Finished>) {
        finished.append(&mut self.shared.lock().finished);
    }

    /// From now on somebody polls the eventfd. `is_ready` if completions wait that the threads know nothing of.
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
        self.shared.job_came.iter().for_each(Condvar::notify_one);
        for thread in self.threads.drain(..) {
            // A thread that panicked left its job unfinished; there is no owner left to tell.
            let _ = thread.join();
        }
    }
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, Queues> {
        self.queues.lock().expect("no thread panics with the queues")
    }

    fn work(&self, number: usize) {
        while let Some(job) = self.next(number) {
            let mut system_calls = 0;
            let result = job.call.run(&self.stages, &mut system_calls);
            self.finish(Finished { job, result, system_calls });
        }
    }

    /// None when the pool ends.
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
            queues = self.job_came[number].wait(queues).expect("no thread panics with the queues");
            // It may have been woken by nobody.
            queues.idle.retain(|idle| *idle != number);
        }
    }

    /// One signal for all that finish before the owner looks; none while the owner waits here.
    fn finish(&self, one: Finished) {
        let mut queues = self.lock();
        queues.finished.push(one);
        let (is_first, is_awaited, is_watched) = (queues.finished.len() == 1, queues.is_owner_waiting, queues.has_watcher);
        // Whoever is woken wants the queues at once.
        drop(queues);
        if is_awaited {
            self.job_ended.notify_one();
        } else if is_watched && is_first {
            self.event_fd.signal();
        }
    }
}

//! Threads for blocking work on one shard's indexes. A drive that hangs therefore holds up no other drive's reads.

use super::lock;
use std::collections::VecDeque;
use std::sync::{Arc, Condvar, Mutex, PoisonError};

/// Returns true to be queued again.
type Job = Box<dyn FnMut() -> bool + Send>;

#[derive(Default)]
struct Queue {
    jobs: VecDeque<Job>,
    threads_count: usize,
    idle_count: usize,
    is_closed: bool,
}

/// The threads start when they are needed, and end after this is dropped. The callers bound the number of jobs.
pub struct Workers {
    name: &'static str,
    threads_max: usize,
    shared: Arc<(Mutex<Queue>, Condvar)>,
}

impl Workers {
    /// Without threads, jobs run at once, which keeps a simulation deterministic.
    #[must_use]
    pub fn new(name: &'static str, threads_max: usize) -> Self {
        Self { name, threads_max, shared: Arc::default() }
    }

    pub fn run(&self, mut job: impl FnMut() -> bool + Send + 'static) {
        if self.threads_max == 0 {
            while job() {}
            return;
        }
        let mut queue = lock(&self.shared.0);
        queue.jobs.push_back(Box::new(job));
        if queue.jobs.len() > queue.idle_count && queue.threads_count < self.threads_max {
            let shared = Arc::clone(&self.shared);
            // If the system has no thread to spare, the next job tries again.
            queue.threads_count +=
                usize::from(std::thread::Builder::new().name(self.name.into()).spawn(move || work(&shared)).is_ok());
        }
        drop(queue);
        self.shared.1.notify_one();
    }
}

fn work((mutex, has_jobs): &(Mutex<Queue>, Condvar)) {
    let mut unfinished = None;
    loop {
        let mut queue = lock(mutex);
        queue.jobs.extend(unfinished);
        queue.idle_count += 1;
        queue =
            has_jobs.wait_while(queue, |queue| queue.jobs.is_empty() && !queue.is_closed).unwrap_or_else(PoisonError::into_inner);
        queue.idle_count -= 1;
        let Some(mut job) = queue.jobs.pop_front() else { return };
        drop(queue);
        unfinished = job().then_some(job);
    }
}

impl Drop for Workers {
    fn drop(&mut self) {
        lock(&self.shared.0).is_closed = true;
        self.shared.1.notify_all();
    }
}

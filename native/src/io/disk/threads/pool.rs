//! Runs an `Io`'s blocking system calls on worker threads, and brings the results back to the thread that submitted them.
//!
//! Each drive has two sets of workers (`IoThreads`), which its shards share. A *shard* is one thread's share of the partitions.
//! One set runs the calls that acknowledgements wait for: durable writes, such as those to the write-ahead journal, and the
//! copies into aligned memory that direct writes need. The other set runs everything else.
//!
//! Each shard has a `Pool` with four queues, and the constants below limit how many jobs of each queue run at once. A shard with
//! a long backlog of syncs therefore cannot occupy all the workers, and its journal writes do not queue behind those syncs.

use super::call::Call;
use crate::io::os::workers::{JobQueue, Work, Workers};
use crate::io::{EventFd, FileId, IoResult, OpenMode, Token};
use std::cell::RefCell;
use std::sync::{Arc, Condvar, Mutex, MutexGuard};

/// Enough for 32 shards that each have three journal writes in flight (`journal-writes-max`) while they extend their journals.
const SYNCED_PER_DRIVE_MAX: usize = 128;
/// The most durable writes of one shard that run at once: its journal writes, the extension of its journal and its checkpoint
/// record.
const SYNCED_PER_SHARD_MAX: usize = 8;
const COPIES_PER_SHARD_MAX: usize = 2;
/// The most syncs of one shard that run at once. This queue is used only without io_uring, when a shard syncs many segments
/// together, as for a checkpoint. Syncs that overlap share their flushes.
const SYNCS_PER_SHARD_MAX: usize = 16;
const OTHERS_PER_DRIVE_MAX: usize = 64;
/// The most other calls of one shard that run at once: enough for two read-aheads and, without io_uring, four more.
const OTHERS_PER_SHARD_MAX: usize = 6;

/// The I/O threads of one drive. Durable writes and copies have their own, so that they never queue behind background work.
pub struct IoThreads {
    synced: Arc<Workers<Submitted>>,
    others: Arc<Workers<Submitted>>,
}

impl Default for IoThreads {
    fn default() -> Self {
        Self { synced: Workers::new("commit", SYNCED_PER_DRIVE_MAX), others: Workers::new("io", OTHERS_PER_DRIVE_MAX) }
    }
}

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

struct Submitted(Job, Arc<Shared>);

impl Work for Submitted {
    fn run(self) -> Option<Self> {
        thread_local!(static IOVECS: RefCell<Vec<libc::iovec>> = const { RefCell::new(Vec::new()) });
        let (Self(job, owner), mut system_calls) = (self, 0);
        let result = IOVECS.with_borrow_mut(|iovecs| job.call.run(iovecs, &mut system_calls));
        owner.finish(Finished { job, result, system_calls });
        None
    }
}

#[derive(Default)]
struct Results {
    finished: Vec<Finished>,
    has_watcher: bool,
    is_owner_waiting: bool,
}

struct Shared {
    results: Mutex<Results>,
    job_finished: Condvar,
    event_fd: Arc<EventFd>,
}

/// Sends the jobs of one `Io` to `IoThreads`, and collects their results in any order. The `Io` waits for its jobs before it
/// drops this.
pub(in crate::io) struct Pool {
    shared: Arc<Shared>,
    synced: JobQueue<Submitted>,
    copies: JobQueue<Submitted>,
    syncs: JobQueue<Submitted>,
    others: JobQueue<Submitted>,
    is_started: bool,
}

impl Pool {
    pub fn new(threads: &IoThreads, event_fd: Arc<EventFd>) -> Self {
        let shared = Shared { results: Mutex::default(), job_finished: Condvar::new(), event_fd };
        Self {
            shared: Arc::new(shared),
            synced: threads.synced.queue(SYNCED_PER_SHARD_MAX),
            copies: threads.synced.queue(COPIES_PER_SHARD_MAX),
            syncs: threads.others.queue(SYNCS_PER_SHARD_MAX),
            others: threads.others.queue(OTHERS_PER_SHARD_MAX),
            is_started: false,
        }
    }

    /// Must succeed before the first job is sent. Fails if the system does not allow one thread of each kind.
    pub fn ensure_started(&mut self) -> IoResult<()> {
        if !self.is_started {
            self.synced.ensure_started()?;
            self.others.ensure_started()?;
            self.is_started = true;
        }
        Ok(())
    }

    pub fn send(&self, jobs: &mut Vec<Job>) {
        for job in jobs.drain(..) {
            let queue = match job.call {
                Call::Write { is_durable: true, .. } => &self.synced,
                Call::Copy { .. } => &self.copies,
                Call::Sync { .. } => &self.syncs,
                _ => &self.others,
            };
            queue.push(Submitted(job, Arc::clone(&self.shared)));
        }
    }

    /// Blocks until a job has finished.
    pub fn wait(&self) {
        let mut results = self.shared.lock();
        results.is_owner_waiting = true;
        while results.finished.is_empty() {
            results = self.shared.job_finished.wait(results).expect("the queue lock is not poisoned");
        }
        results.is_owner_waiting = false;
    }

    pub fn has_finished(&self) -> bool {
        !self.shared.lock().finished.is_empty()
    }

    pub fn take_finished(&self, finished: &mut Vec<Finished>) {
        finished.append(&mut self.shared.lock().finished);
    }

    /// Starts signalling the eventfd for finished jobs. Pass `is_ready` if the owner has completions of its own waiting.
    pub fn watch(&self, is_ready: bool) {
        let mut results = self.shared.lock();
        if !std::mem::replace(&mut results.has_watcher, true) && (is_ready || !results.finished.is_empty()) {
            self.shared.event_fd.signal();
        }
    }
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, Results> {
        self.results.lock().expect("the queue lock is not poisoned")
    }

    /// Queues a finished job. The eventfd is signalled once for all jobs that finish before the owner collects them, and not
    /// at all while the owner is blocked in `wait`.
    fn finish(&self, one: Finished) {
        let mut results = self.lock();
        results.finished.push(one);
        let (is_first, is_awaited, is_watched) = (results.finished.len() == 1, results.is_owner_waiting, results.has_watcher);
        // Unlock first, because the woken thread needs the lock immediately.
        drop(results);
        if is_awaited {
            self.job_finished.notify_one();
        } else if is_watched && is_first {
            self.event_fd.signal();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::disk::calls::c_string;
    use crate::io::disk::suite::{Fixture, finish, patterned};
    use crate::io::{BLOCK_SIZE, Blocking, Op};

    #[test]
    fn a_shard_syncs_and_closes_while_the_background_calls_of_other_shards_hang() {
        for fixture in [Fixture::uring(), Fixture::fallback()] {
            let drive = IoThreads::default();
            let shard_of = |fixture: &Fixture| {
                let mut io = fixture.io();
                io.share_threads(&drive);
                io
            };
            let (mut io, fifo, buffer) = (shard_of(&fixture), fixture.path("fifo"), patterned(BLOCK_SIZE, 1));
            let file = Blocking::new(&mut *io).open(&fixture.path("journal"), OpenMode::Direct).unwrap();
            // SAFETY: the path is a valid C string.
            assert_eq!(unsafe { libc::mkfifo(c_string(&fifo).unwrap().as_ptr(), 0o600) }, 0);
            let mut hung: Vec<_> = (0..=OTHERS_PER_DRIVE_MAX).map(|_| shard_of(&Fixture::fallback())).collect();
            for other in &mut hung {
                // This blocks until the FIFO has a writer.
                other.submit(0, Op::Open { path: fifo.clone(), mode: OpenMode::Read });
                other.flush();
            }
            Blocking::new(&mut *io).write_durably(file, 0, &[buffer.io_slice(0, BLOCK_SIZE)]).unwrap();
            drop(io);
            let _writer = std::fs::File::options().write(true).open(&fifo).unwrap();
            assert!(hung.iter_mut().all(|other| finish(&mut **other)[0].result.is_ok()));
        }
    }
}

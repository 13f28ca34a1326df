//! An `Io` that runs blocking system calls on a thread pool, for machines that forbid io_uring. Results and wake-ups
//! are the same as with io_uring.

use super::check::file_of;
use super::cold::{self, Locks};
use super::direct_io::DirectDescriptors;
use super::file_table::FileTable;
use super::threads::{Call, FileTarget, Finished, Job, Pool};
use crate::io::{Completion, DirEntry, EventFd, FileId, Io, IoResult, IoThreads, Op, OpenMode, SharedFile, Token};
use std::cell::Cell;
use std::os::fd::{AsRawFd, RawFd};
use std::path::Path;
use std::sync::Arc;

/// Used on the shard thread.
pub struct FallbackIo {
    pool: Pool,
    event_fd: Arc<EventFd>,
    has_watcher: Cell<bool>,
    files: FileTable<RawFd>,
    direct: DirectDescriptors,
    staged: Vec<Job>,
    /// Completions not yet returned to the caller.
    done: Vec<Completion>,
    finished: Vec<Finished>,
    in_flight: usize,
    locks: Locks,
    system_calls: u64,
}

impl FallbackIo {
    pub fn new() -> IoResult<Self> {
        let event_fd = Arc::new(EventFd::new()?);
        Ok(Self {
            pool: Pool::new(&IoThreads::default(), Arc::clone(&event_fd)),
            event_fd,
            has_watcher: Cell::new(false),
            files: FileTable::new(),
            direct: DirectDescriptors::default(),
            staged: Vec::new(),
            done: Vec::new(),
            finished: Vec::new(),
            in_flight: 0,
            locks: Locks::default(),
            system_calls: 1,
        })
    }

    fn start(&mut self, token: Token, op: Op) -> IoResult<()> {
        self.pool.ensure_started()?;
        let file = file_of(&self.files, &op)?;
        if let Op::Close { file } = op {
            if self.files.begin_close(file, token) {
                self.start_close(token, file);
            }
            return Ok(());
        }
        let opens = match op {
            Op::Open { mode, .. } => Some(mode),
            _ => None,
        };
        let target = file.map(|file| self.target_of(file, &op));
        let call = Call::new(op, target)?;
        if let Some(file) = file {
            self.files.begin(file);
        }
        self.staged.push(Job { token, file, opens, call });
        Ok(())
    }

    fn target_of(&mut self, file: FileId, op: &Op) -> FileTarget {
        let own = self.files.target(file);
        let descriptor = match op {
            Op::DirectWrite { position, .. } => self.direct.descriptor_for(file, own, *position),
            _ => own,
        };
        FileTarget { descriptor, is_directory: self.files.is_directory(file) }
    }

    /// Queues the close. All other operations on the file have completed.
    fn start_close(&mut self, token: Token, file: FileId) {
        let descriptor = self.files.remove(file);
        self.direct.close(file);
        self.staged.push(Job { token, file: None, opens: None, call: Call::Close { descriptor } });
    }

    /// Collects the jobs that the worker threads have finished.
    fn reap(&mut self) {
        let mut finished = std::mem::take(&mut self.finished);
        self.pool.take_finished(&mut finished);
        let mut has_closes = false;
        for one in finished.drain(..) {
            self.system_calls += one.system_calls;
            let result = match (one.job.opens, one.result) {
                (Some(mode), Ok(descriptor)) => Ok(u64::from(self.register_opened(descriptor as RawFd, mode).0)),
                (_, result) => result,
            };
            self.done.push(Completion { token: one.job.token, result });
            if let Some((file, token)) = one.job.file.and_then(|file| self.files.end(file).map(|token| (file, token))) {
                self.start_close(token, file);
                has_closes = true;
            }
        }
        self.finished = finished;
        if has_closes {
            self.pool.send(&mut self.staged);
        }
    }

    fn register_opened(&mut self, descriptor: RawFd, mode: OpenMode) -> FileId {
        self.files.insert(descriptor, mode == OpenMode::Direct, mode == OpenMode::Directory)
    }

    fn deliver(&mut self, completions: &mut Vec<Completion>) {
        self.in_flight -= self.done.len();
        completions.append(&mut self.done);
    }
}

impl Io for FallbackIo {
    fn submit(&mut self, token: Token, op: Op) {
        self.in_flight += 1;
        if let Err(error) = self.start(token, op) {
            self.done.push(Completion { token, result: Err(error) });
        }
    }

    fn flush(&mut self) {
        self.pool.send(&mut self.staged);
        if !self.done.is_empty() && self.has_watcher.get() {
            self.event_fd.signal();
        }
    }

    fn flush_and_take(&mut self, completions: &mut Vec<Completion>) {
        self.pool.send(&mut self.staged);
        self.deliver(completions);
    }

    fn poll(&mut self, completions: &mut Vec<Completion>) {
        if self.has_watcher.get() {
            // Drain before reaping, so that a job that finishes after the reap signals again.
            self.system_calls += 1;
            self.event_fd.drain();
        }
        self.reap();
        self.deliver(completions);
    }

    fn wait(&mut self, completions: &mut Vec<Completion>) {
        if self.in_flight == 0 {
            return;
        }
        self.flush();
        if self.done.is_empty() {
            self.pool.wait();
        }
        self.poll(completions);
    }

    fn share_threads(&mut self, threads: &IoThreads) {
        self.pool = Pool::new(threads, Arc::clone(&self.event_fd));
    }

    fn open_shared(&mut self, path: &Path) -> Option<SharedFile> {
        SharedFile::open(path).ok()
    }

    fn in_flight(&self) -> usize {
        self.in_flight
    }

    fn wakeup_fd(&self) -> Option<RawFd> {
        if !self.has_watcher.replace(true) {
            self.pool.watch(!self.done.is_empty());
        }
        Some(self.event_fd.as_raw_fd())
    }

    fn name(&self) -> &'static str {
        "fallback"
    }

    fn run_delay_ms(&self) -> u64 {
        crate::io::os::affinity::run_delay_ms()
    }

    fn system_calls(&self) -> u64 {
        self.system_calls
    }

    fn list(&mut self, directory: &Path) -> IoResult<Vec<DirEntry>> {
        self.system_calls += 1;
        cold::list(directory)
    }

    fn file_size(&mut self, path: &Path) -> IoResult<Option<u64>> {
        self.system_calls += 1;
        cold::file_size(path)
    }

    fn lock(&mut self, path: &Path) -> IoResult<()> {
        self.system_calls += 2;
        self.locks.take(path)
    }
}

impl Drop for FallbackIo {
    /// Waits for all completions, even during a panic, because the worker threads use the descriptors and JavaScript's
    /// memory until then.
    fn drop(&mut self) {
        let mut completions = Vec::new();
        while self.in_flight > 0 {
            self.wait(&mut completions);
        }
        for descriptor in self.files.targets() {
            // SAFETY: we own the descriptor and nothing uses it any more.
            unsafe { libc::close(descriptor) };
        }
    }
}

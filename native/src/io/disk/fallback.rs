//! An `Io` that runs blocking system calls on a thread pool, for machines that forbid io_uring. Results and wake-ups
//! are the same as with io_uring.

use super::busy_time::BusyTime;
use super::check::file_of;
use super::cold::{self, Locks};
use super::file_table::FileTable;
use super::threads::{Call, FileTarget, Finished, Job, Pool};
use crate::io::{Completion, DirEntry, EventFd, FileId, Io, IoResult, IoThreads, Op, OpenMode, PageCache, SharedFile, Token};
use std::cell::Cell;
use std::os::fd::{AsRawFd, RawFd};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// Used on the shard thread.
pub struct FallbackIo {
    pool: Pool,
    event_fd: Arc<EventFd>,
    has_watcher: Cell<bool>,
    files: FileTable<RawFd>,
    page_cache: PageCache,
    staged: Vec<Job>,
    /// Completions not yet returned to the caller.
    done: Vec<Completion>,
    finished: Vec<Finished>,
    in_flight: usize,
    /// Tokens of the synced writes in flight. There are only a few at a time.
    synced: Vec<Token>,
    sync_busy: BusyTime,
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
            page_cache: PageCache::Buffered,
            staged: Vec::new(),
            done: Vec::new(),
            finished: Vec::new(),
            in_flight: 0,
            synced: Vec::new(),
            sync_busy: BusyTime::default(),
            locks: Locks::default(),
            system_calls: 1,
        })
    }

    /// Sets the page cache mode for large buffered writes. The default is `Buffered`.
    #[must_use]
    pub fn with_page_cache(mut self, page_cache: PageCache) -> Self {
        self.page_cache = page_cache;
        self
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
        let is_synced = matches!(op, Op::Write { durable: Some(_), .. });
        let opens = match op {
            Op::Open { mode, .. } => Some(mode),
            _ => None,
        };
        let call = Call::new(op, file.map(|file| self.target_of(file)))?;
        if is_synced {
            self.synced.push(token);
            self.sync_busy.begin(1);
        }
        if let Some(file) = file {
            self.files.begin(file);
        }
        self.staged.push(Job { token, file, opens, call });
        Ok(())
    }

    fn target_of(&self, file: FileId) -> FileTarget {
        let (is_direct, is_directory) = (self.files.is_direct(file), self.files.is_directory(file));
        FileTarget {
            descriptor: self.files.target(file),
            direct_descriptor: None,
            is_direct,
            is_directory,
            page_cache: self.page_cache,
        }
    }

    /// Queues the close. All other operations on the file have completed.
    fn start_close(&mut self, token: Token, file: FileId) {
        let descriptor = self.files.remove(file);
        self.staged.push(Job { token, file: None, opens: None, call: Call::Close { descriptor } });
    }

    /// Collects the jobs that the worker threads have finished.
    fn reap(&mut self) {
        let mut finished = std::mem::take(&mut self.finished);
        self.pool.take_finished(&mut finished);
        let mut has_closes = false;
        for one in finished.drain(..) {
            self.system_calls += one.system_calls;
            if let Some(at) = self.synced.iter().position(|token| *token == one.job.token) {
                self.synced.swap_remove(at);
                self.sync_busy.end(1);
            }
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

    fn caches_bulk_write(&self, size: u64) -> bool {
        self.page_cache.caches_bulk_write(size)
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

    fn system_calls(&self) -> u64 {
        self.system_calls
    }

    fn sync_busy_time(&self) -> Duration {
        self.sync_busy.time()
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

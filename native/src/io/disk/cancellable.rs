use crate::io::{Completion, DirEntry, Io, IoError, IoResult, Op, Token};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// Lets another thread observe the progress of long-running I/O work and cancel it.
#[derive(Clone, Default)]
pub struct ProgressHandle(Arc<ProgressState>);

#[derive(Default)]
struct ProgressState {
    read_size: AtomicU64,
    is_cancelled: AtomicBool,
}

impl ProgressHandle {
    /// Bytes read so far.
    #[must_use]
    pub fn read_size(&self) -> u64 {
        self.0.read_size.load(Ordering::Relaxed)
    }

    /// Makes all subsequent operations fail.
    pub fn cancel(&self) {
        self.0.is_cancelled.store(true, Ordering::Relaxed);
    }

    #[must_use]
    pub fn is_cancelled(&self) -> bool {
        self.0.is_cancelled.load(Ordering::Relaxed)
    }
}

/// An `Io` wrapper that reports progress and supports cancellation. After a cancel, callers wait only for operations already
/// in flight.
pub struct CancellableIo {
    inner: Box<dyn Io>,
    progress: ProgressHandle,
    cancelled: Vec<Completion>,
}

impl CancellableIo {
    pub fn new(inner: Box<dyn Io>, progress: ProgressHandle) -> Self {
        Self { inner, progress, cancelled: Vec::new() }
    }

    fn check(&self) -> IoResult<()> {
        if self.progress.is_cancelled() { Err(IoError::CANCELLED) } else { Ok(()) }
    }

    fn take_cancelled(&mut self, completions: &mut Vec<Completion>) {
        completions.append(&mut self.cancelled);
    }
}

impl Io for CancellableIo {
    fn submit(&mut self, token: Token, op: Op) {
        let is_closing = matches!(op, Op::Close { .. });
        if self.progress.is_cancelled() && !is_closing {
            self.cancelled.push(Completion { token, result: Err(IoError::CANCELLED) });
            return;
        }
        if let Op::Read { target, .. } = &op {
            self.progress.0.read_size.fetch_add(target.size() as u64, Ordering::Relaxed);
        }
        self.inner.submit(token, op);
    }

    fn flush(&mut self) {
        self.inner.flush();
    }

    fn flush_and_take(&mut self, completions: &mut Vec<Completion>) {
        self.take_cancelled(completions);
        self.inner.flush_and_take(completions);
    }

    fn poll(&mut self, completions: &mut Vec<Completion>) {
        self.take_cancelled(completions);
        self.inner.poll(completions);
    }

    fn wait(&mut self, completions: &mut Vec<Completion>) {
        if self.cancelled.is_empty() {
            self.inner.wait(completions);
        } else {
            self.take_cancelled(completions);
        }
    }

    fn in_flight(&self) -> usize {
        self.inner.in_flight() + self.cancelled.len()
    }

    crate::io::forward_descriptions!();

    fn list(&mut self, directory: &Path) -> IoResult<Vec<DirEntry>> {
        self.check()?;
        self.inner.list(directory)
    }

    fn file_size(&mut self, path: &Path) -> IoResult<Option<u64>> {
        self.check()?;
        self.inner.file_size(path)
    }

    fn lock(&mut self, path: &Path) -> IoResult<()> {
        self.check()?;
        self.inner.lock(path)
    }
}

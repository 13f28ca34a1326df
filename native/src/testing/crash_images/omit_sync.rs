//! An `Io` wrapper that omits one kind of sync. The crash-image tests must detect each omission.

use crate::io::{Completion, DirEntry, FileId, Io, IoResult, Op, OpenMode, Token};
use std::collections::HashSet;
use std::path::Path;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OmittedSync {
    /// Journal writes are acknowledged without being synced.
    JournalSync,
    /// Checkpoints free journal space for data that may only be in the page cache.
    SegmentSync,
    /// New files are synced, but their directory entries are not.
    DirectorySync,
}

impl OmittedSync {
    pub const ALL: [Self; 3] = [Self::JournalSync, Self::SegmentSync, Self::DirectorySync];

    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::JournalSync => "journal-sync",
            Self::SegmentSync => "segment-sync",
            Self::DirectorySync => "directory-sync",
        }
    }

    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|one| one.name() == name)
    }

    fn applies_to(self, path: &Path, mode: OpenMode) -> bool {
        let has_extension = |wanted| path.extension().is_some_and(|extension| extension == wanted);
        match self {
            Self::JournalSync => has_extension("journal"),
            Self::SegmentSync => has_extension("log"),
            Self::DirectorySync => mode == OpenMode::Directory,
        }
    }
}

/// Uses the same file ids as the wrapped `Io`.
pub struct OmitSyncIo<I> {
    inner: I,
    omitted_sync: Option<OmittedSync>,
    /// Tokens of pending opens for files whose syncs are omitted.
    opening: HashSet<Token>,
    files: HashSet<FileId>,
    /// Completions of omitted syncs, which succeed immediately.
    done: Vec<Completion>,
}

impl<I: Io> OmitSyncIo<I> {
    pub fn new(inner: I, omitted_sync: Option<OmittedSync>) -> Self {
        Self { inner, omitted_sync, opening: HashSet::new(), files: HashSet::new(), done: Vec::new() }
    }

    /// Keeps the sync of a journal's first block, which identifies its owner. Without it recovery would fail to start, which
    /// is not data loss.
    fn keeps_sync(&self, position: u64) -> bool {
        self.omitted_sync == Some(OmittedSync::JournalSync) && position == 0
    }

    fn track_opened_files(&mut self, completions: &[Completion]) {
        for completion in completions {
            if self.opening.remove(&completion.token) {
                self.files.extend(completion.result.ok().map(|file| FileId(file as u32)));
            }
        }
    }

    fn finish_completions(&mut self, completions: &mut Vec<Completion>, from: usize) {
        self.track_opened_files(&completions[from..]);
        completions.append(&mut self.done);
    }
}

impl<I: Io> Io for OmitSyncIo<I> {
    fn submit(&mut self, token: Token, op: Op) {
        let op = match op {
            Op::Open { path, mode } => {
                if self.omitted_sync.is_some_and(|omitted_sync| omitted_sync.applies_to(&path, mode)) {
                    self.opening.insert(token);
                }
                Op::Open { path, mode }
            }
            Op::Sync { file } if self.files.contains(&file) => {
                return self.done.push(Completion { token, result: Ok(0) });
            }
            Op::Write { file, position, slices, .. } if self.files.contains(&file) => {
                Op::Write { file, position, slices, is_durable: self.keeps_sync(position) }
            }
            Op::Close { file } => {
                self.files.remove(&file);
                Op::Close { file }
            }
            other => other,
        };
        self.inner.submit(token, op);
    }

    fn flush(&mut self) {
        self.inner.flush();
    }

    fn flush_and_take(&mut self, completions: &mut Vec<Completion>) {
        let from = completions.len();
        self.inner.flush_and_take(completions);
        self.finish_completions(completions, from);
    }

    fn poll(&mut self, completions: &mut Vec<Completion>) {
        let from = completions.len();
        self.inner.poll(completions);
        self.finish_completions(completions, from);
    }

    fn wait(&mut self, completions: &mut Vec<Completion>) {
        if !self.done.is_empty() {
            self.inner.flush();
            return self.poll(completions);
        }
        let from = completions.len();
        self.inner.wait(completions);
        self.finish_completions(completions, from);
    }

    fn in_flight(&self) -> usize {
        self.inner.in_flight() + self.done.len()
    }

    crate::io::forward_descriptions!();

    fn list(&mut self, directory: &Path) -> IoResult<Vec<DirEntry>> {
        self.inner.list(directory)
    }

    fn file_size(&mut self, path: &Path) -> IoResult<Option<u64>> {
        self.inner.file_size(path)
    }

    fn lock(&mut self, path: &Path) -> IoResult<()> {
        self.inner.lock(path)
    }
}

//! The cache of open segment files and their indexes. Files are leased from a bounded set of descriptors, and opened in a
//! background task if necessary.
//!
//! Reads, writes and preallocations each hold a *lease* on the file while they use its descriptor. A repair step opens the file
//! by itself, and *pins* it instead. Either keeps the file from being truncated or deleted.

pub mod index;
pub mod walk;

use super::environment::Environment;
use super::partitions::Partitions;
use super::{IGNORED, TaskResult, Waiter};
use crate::io::{FileId, Op, OpenMode};
use crate::storage::log::open_files::{DirectoryEntry, FileKey, OpenFiles};
use crate::storage::types::FilePosition;
use index::Indexes;
use std::cmp::Ordering;
use std::collections::HashMap;
use walk::SegmentFile;

/// How long segment file operations pause after running out of file descriptors.
const FILES_PAUSE_MS: u64 = 100;

pub struct SegmentCache {
    open_files: OpenFiles,
    /// Operations waiting for a file to be opened.
    opening: HashMap<FileKey, Vec<Waiter>>,
    /// Files that repair steps use through descriptors of their own, once per step.
    pinned: Vec<FileKey>,
    /// After running out of file descriptors, no segment is created, written or synced until this time.
    retry_at_ms: u64,
    pub indexes: Indexes,
}

impl SegmentCache {
    pub fn new(open_files_max: usize) -> Self {
        Self {
            open_files: OpenFiles::new(open_files_max),
            opening: HashMap::new(),
            pinned: Vec::new(),
            retry_at_ms: 0,
            indexes: Indexes::default(),
        }
    }

    /// Leases the file if it is open.
    pub fn lease(&mut self, key: FileKey) -> Option<FileId> {
        self.open_files.lease(key)
    }

    pub fn release(&mut self, key: FileKey) {
        self.open_files.release(key);
    }

    /// Whether the file is leased and cached under this descriptor.
    pub fn is_leased_as(&self, key: FileKey, file: FileId) -> bool {
        self.open_files.is_leased(key) && self.open_files.file(key) == Some(file)
    }

    /// The file must be leased.
    pub fn directory_entry(&mut self, key: FileKey) -> &mut DirectoryEntry {
        self.open_files.directory_entry(key)
    }

    /// Keeps the file in use without opening it.
    pub fn pin(&mut self, key: FileKey) {
        self.pinned.push(key);
    }

    pub fn unpin(&mut self, key: FileKey) {
        let index = self.pinned.iter().position(|pinned| *pinned == key).expect("the file must be pinned");
        self.pinned.swap_remove(index);
    }

    /// Whether the file is leased, pinned or being opened.
    pub fn is_in_use(&self, key: FileKey) -> bool {
        self.open_files.is_leased(key) || self.opening.contains_key(&key) || self.pinned.contains(&key)
    }

    /// Whether any file of the partition is leased, pinned or being opened.
    pub fn is_any_in_use(&self, partition: u32) -> bool {
        let is_leased = self.open_files.keys_of(partition).into_iter().any(|key| self.open_files.is_leased(key));
        is_leased || self.opening.keys().chain(&self.pinned).any(|key| key.partition == partition)
    }

    /// Takes the operations that waited for this file, once the attempt to open it has finished.
    pub fn take_waiters(&mut self, key: FileKey) -> Vec<Waiter> {
        self.opening.remove(&key).unwrap_or_default()
    }

    /// Closes the file if it is open. It must not be leased.
    pub fn close(&mut self, env: &mut Environment, key: FileKey) {
        if let Some(file) = self.open_files.remove(key) {
            close_file(env, file);
        }
    }

    /// Leases the file if it is open. Otherwise returns `None` and resumes the waiter once the file has been opened.
    pub fn lease_or_open(
        &mut self,
        env: &mut Environment,
        partitions: &Partitions,
        key: FileKey,
        waiter: Waiter,
    ) -> Option<FileId> {
        if let Some(file) = self.open_files.lease(key) {
            return Some(file);
        }
        let waiters = self.opening.entry(key).or_default();
        waiters.push(waiter);
        if waiters.len() == 1 {
            let id = partitions.id_of(key.partition);
            let path = env.paths.log(&id, key.name());
            let files = env.files();
            env.spawn(async move { TaskResult::FileOpened { key, result: files.open(&path, OpenMode::Write).await } });
        }
        None
    }

    /// Adds a newly opened file to the cache with one lease. A duplicate descriptor is closed.
    pub fn adopt_file(&mut self, env: &mut Environment, key: FileKey, file: FileId) {
        if let Some(surplus) = self.open_files.add(key, file) {
            close_file(env, surplus);
        }
    }

    pub fn evict_files(&mut self, env: &mut Environment, partitions: &Partitions) {
        let (unsynced, clean): (Vec<_>, Vec<_>) =
            self.open_files.evict().into_iter().partition(|(key, _)| has_unsynced(partitions, *key));
        clean.into_iter().for_each(|(_, file)| close_file(env, file));
        if !unsynced.is_empty() {
            sync_and_close(env, unsynced.into_iter().map(|(_, file)| file).collect());
        }
    }

    /// Closes all files of a partition. None of them may be leased.
    pub fn close_files_of(&mut self, env: &mut Environment, handle: u32) {
        for key in self.open_files.keys_of(handle) {
            self.close(env, key);
        }
    }

    pub fn pause_files(&mut self, env: &Environment) {
        self.retry_at_ms = env.now.monotonic_ms + FILES_PAUSE_MS;
    }

    /// Whether file descriptors ran out recently, so that file operations are paused.
    pub fn is_out_of_files(&self, env: &Environment) -> bool {
        env.now.monotonic_ms < self.retry_at_ms
    }

    /// The time at which paused file operations resume, if they are paused.
    pub fn deadline_ms(&self, env: &Environment) -> Option<u64> {
        self.is_out_of_files(env).then_some(self.retry_at_ms)
    }
}

/// The part of a segment that has been written to its file.
pub fn written_part(partitions: &Partitions, key: FileKey) -> Option<SegmentFile> {
    let state = partitions.get(key.partition)?;
    let Some(index) = state.segments().iter().position(|segment| segment.name() == key.name()) else {
        let replaced = state.compaction().replaced.iter().find(|replaced| replaced.segment.name() == key.name())?;
        return Some(SegmentFile { base: key.base, size: replaced.segment.size, next: replaced.next });
    };
    let segment = &state.segments()[index];
    let next = state
        .segments()
        .get(index + 1)
        .map_or(state.positions().written().offset, |next| next.base.min(state.positions().written().offset));
    let size = match state.positions().written().segment.cmp(&key.base) {
        std::cmp::Ordering::Greater => segment.size,
        std::cmp::Ordering::Equal => state.positions().written().position.0,
        std::cmp::Ordering::Less => 0,
    };
    Some(SegmentFile { base: key.base, size, next })
}

fn has_unsynced(partitions: &Partitions, key: FileKey) -> bool {
    let (Some(state), Some(part)) = (partitions.get(key.partition), written_part(partitions, key)) else { return false };
    let synced = match key.base.cmp(&state.recovery().synced().segment) {
        Ordering::Less => FilePosition(u64::MAX),
        Ordering::Equal => state.recovery().synced().position,
        Ordering::Greater => FilePosition::START,
    };
    let is_partly_written = state.unwritten().front().is_some_and(|batch| batch.segment == key.base && batch.written_prefix > 0);
    part.end() > synced || is_partly_written
}

/// Syncs files before closing them. The kernel may forget a write-back error once a file has no open descriptors. A
/// later checkpoint would then reopen the file, consider its data durable and free the journal that holds it. The files
/// are synced one at a time, because journal writes and reads share the disk.
fn sync_and_close(env: &mut Environment, unsynced: Vec<FileId>) {
    env.counters.file_syncs += unsynced.len() as u64;
    let files = env.files();
    env.spawn(async move {
        for file in unsynced {
            // Report the error immediately, before a checkpoint can sync the file again without seeing it. The store
            // then goes offline, and the remaining files are closed with it.
            if let Err(error) = files.sync(file).await {
                return TaskResult::FilesClosed { result: Err(error) };
            }
            let _ = files.close(file).await;
        }
        TaskResult::FilesClosed { result: Ok(()) }
    });
}

fn close_file(env: &mut Environment, file: FileId) {
    env.io.submit(IGNORED, Op::Close { file });
}

//! Leases segment files from the bounded open-file cache, opening them in a background task if necessary.

pub mod index;
pub mod walk;

use super::{Store, TaskResult, IGNORED};
use crate::io::{FileId, IoResult, Op, OpenMode};
use crate::storage::log::open_files::FileKey;
use std::cmp::Ordering;

/// An operation to resume once its file is open.
pub enum Waiter {
    Write(u32),
    Read(super::read::FileRead),
    Search(crate::storage::read::search::Search),
}

impl Store {
    /// Leases the file if it is open. Otherwise returns `None` and resumes the waiter once the file has been opened.
    pub(in crate::storage) fn lease_or_open(&mut self, key: FileKey, waiter: Waiter) -> Option<(FileId, Waiter)> {
        if let Some(file) = self.open_files.lease(key) {
            return Some((file, waiter));
        }
        let waiters = self.opening.entry(key).or_default();
        waiters.push(waiter);
        if waiters.len() == 1 {
            let id = self.live(key.partition).id;
            let path = self.paths.log(&id, key.base);
            let files = self.files.clone();
            self.tasks.spawn(self.io.as_mut(), async move {
                TaskResult::FileOpened { key, result: files.open(&path, OpenMode::Write).await }
            });
        }
        None
    }

    pub(in crate::storage) fn file_opened(&mut self, key: FileKey, result: IoResult<FileId>) {
        let waiters = self.opening.remove(&key).unwrap_or_default();
        match result {
            Ok(file) => {
                self.adopt_file(key, file);
                for waiter in waiters {
                    let file = self.open_files.lease(key).expect("just opened");
                    self.resume(waiter, key, file);
                }
                self.open_files.release(key);
                self.evict_files();
            }
            Err(error) => {
                for waiter in waiters {
                    match waiter {
                        Waiter::Write(partition) if error.is_out_of_files() => self.write_later(partition),
                        Waiter::Write(partition) => self.write_failed(partition, error),
                        Waiter::Read(read) => self.read_failed(&read, error.into()),
                        Waiter::Search(search) => self.search_ended(&search, Err(error.into())),
                    }
                }
            }
        }
    }

    fn resume(&mut self, waiter: Waiter, key: FileKey, file: FileId) {
        match waiter {
            Waiter::Write(partition) => self.submit_write(partition, key, file),
            Waiter::Read(read) => self.start_read(read, key, file),
            Waiter::Search(search) => self.start_search(search, key, file),
        }
    }

    /// Adds a newly opened file to the cache with one lease. A duplicate descriptor is closed.
    pub(in crate::storage) fn adopt_file(&mut self, key: FileKey, file: FileId) {
        if let Some(surplus) = self.open_files.add(key, file) {
            self.close_file(surplus);
        }
    }

    pub(in crate::storage) fn evict_files(&mut self) {
        let (unsynced, clean): (Vec<_>, Vec<_>) =
            self.open_files.evict().into_iter().partition(|(key, _)| self.has_unsynced(*key));
        clean.into_iter().for_each(|(_, file)| self.close_file(file));
        if !unsynced.is_empty() {
            self.sync_and_close(unsynced.into_iter().map(|(_, file)| file).collect());
        }
    }

    fn has_unsynced(&self, key: FileKey) -> bool {
        let (Some(state), Some(part)) = (self.partition(key.partition), self.written_part(key)) else { return false };
        let synced = match key.base.cmp(&state.synced.segment) {
            Ordering::Less => u64::MAX,
            Ordering::Equal => state.synced.position,
            Ordering::Greater => 0,
        };
        let is_partly_written =
            state.unwritten.front().is_some_and(|batch| batch.segment == key.base && batch.written_prefix > 0);
        part.size > synced || is_partly_written
    }

    /// Syncs files before closing them. The kernel may forget a write-back error once a file has no open descriptors. A
    /// later checkpoint would then reopen the file, consider its data durable and free the journal that holds it. The files
    /// are synced one at a time, because journal writes and reads share the disk.
    fn sync_and_close(&mut self, unsynced: Vec<FileId>) {
        self.counters.file_syncs += unsynced.len() as u64;
        let files = self.files.clone();
        self.tasks.spawn(self.io.as_mut(), async move {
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

    /// Closes all files of a partition. None of them may be leased.
    pub(in crate::storage) fn close_files_of(&mut self, handle: u32) {
        for key in self.open_files.keys_of(handle) {
            if let Some(file) = self.open_files.remove(key) {
                self.close_file(file);
            }
        }
    }

    pub(in crate::storage) fn close_file(&mut self, file: FileId) {
        self.io.submit(IGNORED, Op::Close { file });
    }
}

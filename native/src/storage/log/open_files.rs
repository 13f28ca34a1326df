//! A bounded LRU cache of open segment files, so that ten thousand partitions need only a few hundred file descriptors.
//!
//! A file in use is leased. Eviction, unlink and truncation wait until its last lease is released (durability.md rule 18).

use super::segment::{Segment, SegmentName};
use crate::io::FileId;
use crate::storage::types::{Generation, Offset};
use std::collections::HashMap;

/// Identifies a segment file by its partition's handle and its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct FileKey {
    pub partition: u32,
    pub base: Offset,
    pub generation: Generation,
}

impl FileKey {
    #[must_use]
    pub const fn of(partition: u32, segment: &Segment) -> Self {
        Self { partition, base: segment.base, generation: segment.generation }
    }

    /// The key of a segment that is being appended to.
    #[must_use]
    pub const fn appended(partition: u32, base: Offset) -> Self {
        Self { partition, base, generation: Generation::APPENDED }
    }

    #[must_use]
    pub fn name(self) -> SegmentName {
        SegmentName { base: self.base, generation: self.generation }
    }
}

/// What is known about the directory entry of an open file. A file is closed before it is deleted, so this cannot outlive it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DirectoryEntry {
    Unknown,
    Syncing,
    Durable,
}

struct OpenFile {
    file: FileId,
    leases: u32,
    used_at: u64,
    directory_entry: DirectoryEntry,
}

pub struct OpenFiles {
    files: HashMap<FileKey, OpenFile>,
    capacity: usize,
    clock: u64,
}

impl OpenFiles {
    #[must_use]
    pub fn new(capacity: usize) -> Self {
        Self { files: HashMap::new(), capacity: capacity.max(1), clock: 0 }
    }

    /// Leases the file if it is open.
    pub fn lease(&mut self, key: FileKey) -> Option<FileId> {
        self.clock += 1;
        let open = self.files.get_mut(&key)?;
        open.leases += 1;
        open.used_at = self.clock;
        Some(open.file)
    }

    /// Adds a newly opened file with one lease. If the key is already open, leases that file and returns `file` for the
    /// caller to close.
    #[must_use]
    pub fn add(&mut self, key: FileKey, file: FileId) -> Option<FileId> {
        self.clock += 1;
        let used_at = self.clock;
        if let Some(open) = self.files.get_mut(&key) {
            open.leases += 1;
            return Some(file);
        }
        self.files.insert(key, OpenFile { file, leases: 1, used_at, directory_entry: DirectoryEntry::Unknown });
        None
    }

    pub fn release(&mut self, key: FileKey) {
        let open = self.files.get_mut(&key).expect("a leased file must be open");
        assert!(open.leases > 0, "released more often than leased");
        open.leases -= 1;
    }

    #[must_use]
    pub fn file(&self, key: FileKey) -> Option<FileId> {
        self.files.get(&key).map(|open| open.file)
    }

    #[must_use]
    pub fn is_leased(&self, key: FileKey) -> bool {
        self.files.get(&key).is_some_and(|open| open.leases > 0)
    }

    pub fn directory_entry(&mut self, key: FileKey) -> &mut DirectoryEntry {
        &mut self.files.get_mut(&key).expect("a leased file must be open").directory_entry
    }

    /// Removes a file that has no leases. The caller closes it.
    #[must_use]
    pub fn remove(&mut self, key: FileKey) -> Option<FileId> {
        assert!(!self.is_leased(key), "cannot remove a leased file");
        self.files.remove(&key).map(|open| open.file)
    }

    /// Evicts the least recently used unleased files to bring the cache back within capacity. The caller closes them.
    #[must_use]
    pub fn evict(&mut self) -> Vec<(FileKey, FileId)> {
        if self.files.len() <= self.capacity {
            return Vec::new();
        }
        let mut idle: Vec<(u64, FileKey)> =
            self.files.iter().filter(|(_, open)| open.leases == 0).map(|(key, open)| (open.used_at, *key)).collect();
        idle.sort_unstable();
        // Evict an extra eighth of the capacity to amortize the sort over many opens.
        let excess = self.files.len() - self.capacity + self.capacity / 8;
        idle.iter().take(excess).filter_map(|(_, key)| self.files.remove(key).map(|open| (*key, open.file))).collect()
    }

    /// The keys of all open files of a partition. Used when the partition is removed.
    #[must_use]
    pub fn keys_of(&self, partition: u32) -> Vec<FileKey> {
        let mut keys: Vec<FileKey> = self.files.keys().filter(|key| key.partition == partition).copied().collect();
        keys.sort_unstable();
        keys
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn evicts_least_recently_used_files_but_never_leased_ones() {
        let key = |base| FileKey::appended(0, base);
        let mut files = OpenFiles::new(2);
        for base in 0..4 {
            assert_eq!(files.add(key(Offset(base)), FileId(base as u32)), None);
        }
        assert_eq!(files.evict(), vec![], "all leased");
        (0..4).for_each(|base| files.release(key(Offset(base))));
        assert_eq!(files.lease(key(Offset(0))), Some(FileId(0)));
        files.release(key(Offset(0)));
        assert_eq!(files.evict(), vec![(key(Offset(1)), FileId(1)), (key(Offset(2)), FileId(2))]);
        assert_eq!(files.files.len(), 2);
        assert_eq!(files.add(key(Offset(3)), FileId(9)), Some(FileId(9)), "a duplicate descriptor is returned to the caller");
    }
}

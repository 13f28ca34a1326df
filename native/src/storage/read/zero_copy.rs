//! Zero-copy reads: leases regions of segment files to callers that send them without reading them (DURABILITY.md rule 18).
//!
//! A region must lie between two marks of `storage/log/verified.rs` and be in the page cache. It is then known to be valid, its
//! batch boundaries are known without reading, and the sender will not block on the device. All other reads go through
//! `mod.rs`, which verifies the data.
//!
//! If only some pages were evicted, they are read and verified again (`reverify.rs`), and then the whole region is leased.
//!
//! A lease does not expire: a slow reader may hold it until the file is needed. A truncation, deletion or partition move
//! recalls the lease, and the holder releases it on its next tick and continues by offset. The number of leases is limited;
//! at the limit, the oldest one is recalled.

use super::FileRead;
use crate::io::{FileSpan, SharedFile};
use crate::storage::log::open_files::FileKey;
use crate::storage::log::verified::{BatchStart, VerifiedRange};
use crate::storage::{Event, Store};
use std::collections::{BTreeMap, HashMap};
use std::ops::Range;

/// Below this size, copying is cheaper than zero-copy.
const SIZE_MIN: u64 = 32 << 10;
const LEASES_MAX: usize = 256;
/// Maximum number of files kept open without a lease.
const IDLE_MAX: usize = 64;

/// A leased range of whole batches in a segment file. Its bytes do not change until `release_region` is called.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileRegion {
    pub lease: u64,
    pub span: FileSpan,
    pub base: u64,
    pub next: u64,
    /// The leader epoch of the last batch.
    pub leader_epoch: i32,
}

/// The result of trying to serve a read with zero-copy.
pub enum ZeroCopyOutcome {
    Leased(FileRegion),
    /// Everything is in the page cache except these ranges.
    PartlyEvicted(FileKey, Vec<VerifiedRange>),
}

/// The location of whole batches in an open segment file.
pub struct FileLocation {
    pub key: FileKey,
    pub span: FileSpan,
    pub begin: BatchStart,
    pub end: BatchStart,
}

struct Lease {
    key: FileKey,
    is_recalled: bool,
}

struct CachedFile {
    file: SharedFile,
    leases: usize,
    /// When the file was last used, with or without a lease.
    used_at: u64,
}

#[derive(Default)]
pub struct FileRegions {
    files: HashMap<FileKey, CachedFile>,
    leases: BTreeMap<u64, Lease>,
    last: u64,
}

impl FileRegions {
    pub fn is_leased(&self, key: FileKey) -> bool {
        self.files.get(&key).is_some_and(|open| open.leases > 0)
    }

    fn has_leases_of(&self, partition: u32) -> bool {
        self.leases.values().any(|lease| lease.key.partition == partition)
    }

    /// Marks an open file as recently used and returns it.
    fn touch(&mut self, key: FileKey) -> &mut CachedFile {
        self.last += 1;
        let open = self.files.get_mut(&key).expect("the file must have been opened");
        open.used_at = self.last;
        open
    }

    fn acquire(&mut self, key: FileKey) -> u64 {
        self.touch(key).leases += 1;
        self.leases.insert(self.last, Lease { key, is_recalled: false });
        self.last
    }

    /// Closes the least recently used idle files. None of them is the last descriptor of a file that is being deleted.
    fn trim(&mut self) {
        let mut idle: Vec<(u64, FileKey)> =
            self.files.iter().filter(|(_, open)| open.leases == 0).map(|(key, open)| (open.used_at, *key)).collect();
        if idle.len() > IDLE_MAX {
            idle.sort_unstable();
            // Close an extra eighth to amortize the sort over many opens.
            let excess = idle.len() - IDLE_MAX + IDLE_MAX / 8;
            idle.iter().take(excess).for_each(|(_, key)| drop(self.files.remove(key)));
        }
    }

    /// Closes a file before it is deleted. It must have no leases.
    pub fn close(&mut self, key: FileKey) {
        if let Some(open) = self.files.remove(&key) {
            assert_eq!(open.leases, 0, "cannot remove a file with a leased region");
        }
    }

    pub fn close_all_of(&mut self, partition: u32) {
        assert!(!self.has_leases_of(partition), "cannot remove a file with a leased region");
        self.files.retain(|key, _| key.partition != partition);
    }
}

impl Store {
    /// Tries to serve a read as a zero-copy file region.
    pub(in crate::storage) fn try_lease_region(&mut self, read: &FileRead) -> Option<ZeroCopyOutcome> {
        if !self.can_lease_region() {
            return None;
        }
        let FileLocation { key, span, begin, end } = self.locate(read)?;
        let file = &self.file_regions.files[&key].file;
        if !file.is_resident(span.position, span.size) {
            let is_cached = |range: &VerifiedRange| file.is_resident(range.from.position, range.size());
            let holes: Vec<VerifiedRange> =
                self.verified.sub_ranges(key, begin, end).into_iter().filter(|range| !is_cached(range)).collect();
            holes.iter().for_each(|hole| self.verified.invalidate(key, hole.from.position..hole.to.position));
            let missing: usize = holes.iter().map(VerifiedRange::size).sum();
            return (missing <= span.size / 2).then_some(ZeroCopyOutcome::PartlyEvicted(key, holes));
        }
        let leader_epoch = self.partition(read.partition)?.epochs.epoch_of(end.offset as i64 - 1).unwrap_or(-1);
        let lease = self.file_regions.acquire(key);
        self.on_cached_read(key, VerifiedRange { from: begin, to: end });
        Some(ZeroCopyOutcome::Leased(FileRegion { lease, span, base: begin.offset, next: end.offset, leader_epoch }))
    }

    /// Locates the verified range for a read and opens its file. No lease is taken, so the result is valid only until the
    /// next `Store` call.
    pub(in crate::storage) fn locate(&mut self, read: &FileRead) -> Option<FileLocation> {
        // A partition operation may be waiting for the readers of these files to finish.
        if self.partition_ops.contains_key(&read.partition) {
            return None;
        }
        let key = self.key_of(read.partition, read.offset)?;
        let state = self.partition(read.partition)?;
        let (begin, end) = self.verified.find(key, read.offset, read.limit.min(state.written.offset), read.size_max)?;
        let size = end.position - begin.position;
        if size < SIZE_MIN || !self.open_for_zero_copy(key) {
            return None;
        }
        let file = self.file_regions.touch(key).file.number();
        Some(FileLocation { key, span: FileSpan { file, position: begin.position, size: size as usize }, begin, end })
    }

    pub(in crate::storage) fn is_resident(&self, locate: &FileLocation) -> bool {
        self.file_regions.files.get(&locate.key).is_some_and(|open| open.file.is_resident(locate.span.position, locate.span.size))
    }

    /// Whether most of the range has left the page cache. Returns false if that cannot be determined.
    pub(in crate::storage) fn is_mostly_evicted(&mut self, key: FileKey, range: Range<u64>) -> bool {
        self.open_for_zero_copy(key)
            && self.file_regions.files[&key].file.is_mostly_evicted(range.start, (range.end - range.start) as usize)
    }

    /// Whether another lease is available. If not, recalls the oldest one.
    fn can_lease_region(&mut self) -> bool {
        let is_available = self.file_regions.leases.len() < LEASES_MAX;
        if !is_available {
            let oldest = self.file_regions.leases.iter().find(|(_, lease)| !lease.is_recalled).map(|(lease, _)| *lease);
            oldest.into_iter().for_each(|lease| self.recall(lease));
        }
        is_available
    }

    fn open_for_zero_copy(&mut self, key: FileKey) -> bool {
        if self.file_regions.files.contains_key(&key) {
            return true;
        }
        let id = self.live(key.partition).id;
        let path = self.paths.log(&id, key.base);
        // Ignore the error here. The read falls back to the copying path, which reports it.
        let Some(file) = self.io.open_shared(&path) else { return false };
        self.file_regions.trim();
        self.file_regions.files.insert(key, CachedFile { file, leases: 0, used_at: self.file_regions.last });
        true
    }

    fn recall(&mut self, lease: u64) {
        let known = self.file_regions.leases.get_mut(&lease).expect("the lease must exist");
        if !std::mem::replace(&mut known.is_recalled, true) {
            self.events.push(Event::Recalled { partition: known.key.partition, lease });
        }
    }

    /// Releases a lease once nothing is sending from its region. Call it once per lease.
    pub fn release_region(&mut self, lease: u64) {
        let Some(Lease { key, .. }) = self.file_regions.leases.remove(&lease) else { return };
        self.file_regions.files.get_mut(&key).expect("a leased file must be open").leases -= 1;
        let is_first_segment =
            self.partition(key.partition).is_some_and(|state| state.segments.first().is_some_and(|first| first.base == key.base));
        if is_first_segment && !self.file_regions.is_leased(key) {
            self.remove_old_segments(key.partition);
        }
    }

    /// Recalls the leases on all files of the partition, or on the segment `base`. Returns true if there are any.
    pub(in crate::storage) fn recall_all_of(&mut self, partition: u32, base: Option<u64>) -> bool {
        let is_affected = |key: &FileKey| key.partition == partition && base.is_none_or(|base| base == key.base);
        let wanted: Vec<u64> =
            self.file_regions.leases.iter().filter(|(_, lease)| is_affected(&lease.key)).map(|(lease, _)| *lease).collect();
        wanted.iter().for_each(|lease| self.recall(*lease));
        !wanted.is_empty()
    }

    #[must_use]
    pub fn leased_region_count(&self) -> usize {
        self.file_regions.leases.len()
    }
}

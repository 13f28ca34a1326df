//! Zero-copy reads: leases regions of segment files to callers that send them without reading them (durability.md rule 18).
//!
//! A *region* is a range of whole batches to send with `sendfile`, and its *lease* keeps the file from being truncated or
//! deleted. It must be in the page cache, and lie between two *marks*: batch boundaries that `storage/log/verified.rs` remembers,
//! about every 64 KiB, in the parts of a file that have been verified. It is then known to be valid, its batch boundaries are
//! known without reading, and the sender will not block on the device. All other reads go through `file_read.rs`, which verifies
//! the data.
//!
//! If only some pages were evicted, they are read and verified again (`reverify.rs`), and then the whole region is leased.
//!
//! A lease does not expire: a slow reader may hold it until the file is needed. A truncation, deletion or partition move
//! recalls the lease, and the holder releases it on its next tick and continues by offset. The number of leases is limited;
//! at the limit, the oldest one is recalled.

use super::file_read::FileRead;
use super::{Context, is_generation_gone};
use crate::io::{FileSpan, SharedFile};
use crate::storage::Event;
use crate::storage::environment::Environment;
use crate::storage::log::open_files::FileKey;
use crate::storage::log::partition::Partition;
use crate::storage::log::verified::{BatchStart, VerifiedRange, VerifiedRanges};
use crate::storage::partitions::Partitions;
use crate::storage::types::{FilePosition, Offset};
use std::collections::{BTreeMap, HashMap};
use std::fs::File;
use std::ops::Range;
use std::sync::Weak;

/// Below this size, copying is cheaper than zero-copy.
const SIZE_MIN: u64 = 32 << 10;
const LEASES_MAX: usize = 256;
/// Maximum number of files kept open without a lease.
const IDLE_MAX: usize = 64;
/// Limit on the marks of verified ranges. At one mark per 64 KiB, this covers 8 GiB of segments.
const VERIFIED_MARKS_MAX: usize = 128 << 10;

/// A leased range of whole batches in a segment file. Its bytes do not change until `release_region` is called.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileRegion {
    pub lease: u64,
    pub span: FileSpan,
    pub base: Offset,
    pub next: Offset,
    /// The leader epoch of the last batch.
    pub leader_epoch: i32,
}

/// The result of trying to serve a read with zero-copy.
pub enum ZeroCopyOutcome {
    /// The region, its file, and the batches in it.
    Leased(FileRegion, FileKey, VerifiedRange),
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

pub struct ZeroCopy {
    /// The ranges of segment files that are known to be valid.
    pub verified: VerifiedRanges,
    files: HashMap<FileKey, CachedFile>,
    leases: BTreeMap<u64, Lease>,
    /// Closed files that another thread is still sending from, with their partitions.
    closing: Vec<(u32, Weak<File>)>,
    last: u64,
}

impl ZeroCopy {
    pub fn new() -> Self {
        Self {
            verified: VerifiedRanges::new(VERIFIED_MARKS_MAX),
            files: HashMap::new(),
            leases: BTreeMap::new(),
            closing: Vec::new(),
            last: 0,
        }
    }

    pub fn is_leased(&self, key: FileKey) -> bool {
        self.files.get(&key).is_some_and(|open| open.leases > 0)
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
            idle.iter().take(excess).for_each(|(_, key)| self.close(*key));
        }
    }

    /// Closes a file, so that no further send can start from it. It must have no leases.
    pub fn close(&mut self, key: FileKey) {
        if let Some(open) = self.files.remove(&key) {
            assert_eq!(open.leases, 0, "cannot remove a file with a leased region");
            let file = open.file.close();
            self.closing.extend((file.strong_count() > 0).then_some((key.partition, file)));
        }
    }

    /// Closes the partition's files. Returns false while another thread is still sending from one.
    pub fn close_all_of(&mut self, partition: u32) -> bool {
        let keys: Vec<FileKey> = self.files.keys().copied().filter(|key| key.partition == partition).collect();
        keys.into_iter().for_each(|key| self.close(key));
        self.closing.iter().all(|(other, _)| *other != partition)
    }

    pub fn forget_closed(&mut self) {
        self.closing.retain(|(_, file)| file.strong_count() > 0);
    }

    pub fn is_closing(&self) -> bool {
        !self.closing.is_empty()
    }

    /// Tries to serve a read as a zero-copy file region.
    pub fn try_lease(&mut self, cx: &mut Context<'_>, read: &FileRead) -> Option<ZeroCopyOutcome> {
        if !self.can_lease(cx.env) {
            return None;
        }
        let FileLocation { key, span, begin, end } = self.locate(cx, read)?;
        let file = &self.files[&key].file;
        if !file.is_resident(span.position, span.size) {
            let is_cached = |range: &VerifiedRange| file.is_resident(range.from.position.0, range.size());
            let holes: Vec<VerifiedRange> =
                self.verified.sub_ranges(key, begin, end).into_iter().filter(|range| !is_cached(range)).collect();
            holes.iter().for_each(|hole| self.verified.invalidate(key, hole.from.position..hole.to.position));
            let missing: usize = holes.iter().map(VerifiedRange::size).sum();
            return (missing <= span.size / 2).then_some(ZeroCopyOutcome::PartlyEvicted(key, holes));
        }
        let leader_epoch = cx.partitions.get(read.partition)?.epochs().epoch_of(end.offset.signed() - 1).unwrap_or(-1);
        let lease = self.acquire(key);
        let region = FileRegion { lease, span, base: begin.offset, next: end.offset, leader_epoch };
        Some(ZeroCopyOutcome::Leased(region, key, VerifiedRange { from: begin, to: end }))
    }

    /// Locates the verified range for a read and opens its file. No lease is taken, so the result can be sent only
    /// until the file is closed.
    pub fn locate(&mut self, cx: &mut Context<'_>, read: &FileRead) -> Option<FileLocation> {
        // A partition operation may be waiting for the readers of these files to finish.
        if cx.ops.is_running(read.partition) {
            return None;
        }
        let key = cx.partitions.key_of(read.partition, read.offset, read.generation)?;
        let state = cx.partitions.get(read.partition)?;
        if is_generation_gone(state, read) {
            return None;
        }
        let (begin, end) =
            self.verified.find(key, read.offset, read.limit.min(state.positions().written().offset), read.size_max)?;
        let size = end.position - begin.position;
        if size < SIZE_MIN || !self.open(cx.env, cx.partitions, key) {
            return None;
        }
        let file = self.touch(key).file.number();
        Some(FileLocation { key, span: FileSpan { file, position: begin.position.0, size: size as usize }, begin, end })
    }

    pub fn is_resident(&self, locate: &FileLocation) -> bool {
        self.files.get(&locate.key).is_some_and(|open| open.file.is_resident(locate.span.position, locate.span.size))
    }

    /// Whether most of the range has left the page cache. Returns false if that cannot be determined.
    pub fn is_mostly_evicted(
        &mut self,
        env: &mut Environment,
        partitions: &Partitions,
        key: FileKey,
        range: Range<FilePosition>,
    ) -> bool {
        self.open(env, partitions, key)
            && self.files[&key].file.is_mostly_evicted(range.start.0, (range.end - range.start) as usize)
    }

    /// Whether another lease is available. If not, recalls the oldest one.
    fn can_lease(&mut self, env: &mut Environment) -> bool {
        let is_available = self.leases.len() < LEASES_MAX;
        if !is_available {
            let oldest = self.leases.iter().find(|(_, lease)| !lease.is_recalled).map(|(lease, _)| *lease);
            oldest.into_iter().for_each(|lease| self.recall(env, lease));
        }
        is_available
    }

    pub fn open(&mut self, env: &mut Environment, partitions: &Partitions, key: FileKey) -> bool {
        if self.files.contains_key(&key) {
            return true;
        }
        let id = partitions.id_of(key.partition);
        let path = env.paths.log(&id, key.name());
        // Ignore the error here. The read falls back to the copying path, which reports it.
        let Some(file) = env.io.open_shared(&path) else { return false };
        self.trim();
        self.files.insert(key, CachedFile { file, leases: 0, used_at: self.last });
        true
    }

    fn recall(&mut self, env: &mut Environment, lease: u64) {
        let known = self.leases.get_mut(&lease).expect("the lease must exist");
        if !std::mem::replace(&mut known.is_recalled, true) {
            env.events.push(Event::Recalled { partition: known.key.partition, lease });
        }
    }

    /// Releases a lease. Returns its file if that has no leases left.
    pub fn release(&mut self, lease: u64) -> Option<FileKey> {
        let Lease { key, .. } = self.leases.remove(&lease)?;
        self.files.get_mut(&key).expect("a leased file must be open").leases -= 1;
        (!self.is_leased(key)).then_some(key)
    }

    /// Recalls the leases on all files of the partition, or on one of them. Returns true if there are any.
    pub fn recall_all_of(&mut self, env: &mut Environment, partition: u32, only: Option<FileKey>) -> bool {
        let is_affected = |key: &FileKey| key.partition == partition && only.is_none_or(|only| only == *key);
        let wanted: Vec<u64> = self.leases.iter().filter(|(_, lease)| is_affected(&lease.key)).map(|(lease, _)| *lease).collect();
        wanted.iter().for_each(|lease| self.recall(env, *lease));
        !wanted.is_empty()
    }

    pub fn lease_count(&self) -> usize {
        self.leases.len()
    }

    pub fn check_invariants(&self, partitions: &Partitions) {
        let counted: usize = self.files.values().map(|open| open.leases).sum();
        assert_eq!(counted, self.leases.len(), "the files' lease counts differ from the leases");
        for Lease { key, .. } in self.leases.values() {
            let exists = |state: &Partition| state.has_file(key.name());
            assert!(partitions.get(key.partition).is_some_and(exists), "{key:?} was removed while a region of it is leased");
        }
    }
}

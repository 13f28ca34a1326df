//! Decides whether large buffered writes stay in the page cache (decision 0023).
//!
//! A page that is never read again still has to be faulted in and later reclaimed. On a VM whose free memory is returned to
//! the host, that costs several times as much as the copy. A page that is dropped as soon as it reaches the disk is reused,
//! still warm, by the next write.

use super::calls::{c_string, iovec};
use super::write_chunks::{Chunking, CHUNKED_SIZE_MIN};
use crate::io::{AlignedBuffer, IoError, IoResult, SyncMethod, BLOCK_SIZE};
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};
use std::path::Path;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PageCache {
    /// Ordinary buffered writes: data stays cached until the kernel needs the memory.
    #[default]
    Buffered,
    /// RWF_DONTCACHE writes: data is written back immediately and then dropped from the cache.
    DontCache,
    /// Whole blocks are written with direct I/O from our own memory. Other writes use dontcache.
    Direct,
}

/// RWF_DONTCACHE. Available since Linux 6.14, and not on every file system.
pub(in crate::io) const DONT_CACHE: libc::c_int = 0x80;
/// The smallest write that uses dontcache. Each such write has a fixed cost: a device request, plus reading back or
/// separately writing its last page, where the next write continues. For smaller writes, faulting in fresh pages is cheaper.
const DONT_CACHE_SIZE_MIN: u64 = 128 << 10;

/// What a write is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::io) enum Purpose {
    /// An ordinary write, which stays in the page cache.
    Ordinary,
    /// `Op::Bulk`.
    Bulk { is_awaited: bool },
}

/// How a write to a buffered file is issued.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::io) enum WriteMethod {
    /// One call with these RWF_ flags.
    Plain(libc::c_int),
    /// Split into chunks, either to limit the folio size or to keep the last block cached.
    Chunked(Chunking),
    /// Direct I/O from aligned memory, through a descriptor with O_DIRECT.
    Direct,
}

/// The properties of a write that determine its `WriteMethod`.
#[derive(Clone, Copy, Debug)]
pub(in crate::io) struct WriteShape {
    pub is_direct: bool,
    pub durable: Option<SyncMethod>,
    pub purpose: Purpose,
    pub position: u64,
    pub size: u64,
}

impl WriteShape {
    /// Whether this is a background write that no client is waiting for.
    pub fn is_background(self) -> bool {
        self.purpose == Purpose::Bulk { is_awaited: false }
    }
}

impl PageCache {
    /// Chooses how to issue a write. Durable writes are unaffected by the page cache mode.
    pub(in crate::io) fn method_for(self, write: WriteShape) -> WriteMethod {
        let end = write.position + write.size;
        let last_block = end - end % BLOCK_SIZE as u64;
        match write.durable {
            Some(SyncMethod::Dsync) => WriteMethod::Plain(libc::RWF_DSYNC),
            Some(SyncMethod::Linked) => WriteMethod::Plain(0),
            None if write.is_direct => WriteMethod::Plain(0),
            None if !self.bypasses_cache(write) && write.size >= CHUNKED_SIZE_MIN => WriteMethod::Chunked(Chunking::Even),
            // The next write continues in this write's last block. If that block were dropped, the next acknowledgement
            // would wait for a device read queued behind all pending writes.
            None if self.bypasses_cache(write) && !write.is_background() && last_block < end => {
                WriteMethod::Chunked(Chunking::DontCacheUntil(last_block))
            }
            // Only background writes use direct I/O, because bounce buffers are scarce and a write that holds one waits for
            // the device.
            None if self == Self::Direct && write.is_background() && self.bypasses_cache(write) && is_whole_blocks(write) => {
                WriteMethod::Direct
            }
            None => WriteMethod::Plain(self.flags_of(write)),
        }
    }

    /// Whether an `Op::Bulk` would use direct I/O in `Direct` mode.
    pub(in crate::io) fn may_use_direct_io(position: u64, size: usize, is_awaited: bool) -> bool {
        let purpose = Purpose::Bulk { is_awaited };
        let shape = WriteShape { is_direct: false, durable: None, purpose, position, size: size as u64 };
        Self::Direct.method_for(shape) == WriteMethod::Direct
    }

    /// The RWF_ flags for a buffered write that is issued in one call.
    pub(in crate::io) fn flags_of(self, write: WriteShape) -> libc::c_int {
        if self.bypasses_cache(write) {
            DONT_CACHE
        } else {
            0
        }
    }

    pub(in crate::io) fn bypasses_cache(self, write: WriteShape) -> bool {
        write.purpose != Purpose::Ordinary && !self.caches_bulk_write(write.size)
    }

    pub(in crate::io) fn caches_bulk_write(self, size: u64) -> bool {
        self == Self::Buffered || size < DONT_CACHE_SIZE_MIN
    }

    /// The cheapest mode that the directory's file system supports.
    pub fn best_in(directory: &Path) -> Self {
        [Self::Direct, Self::DontCache].into_iter().find(|mode| mode.is_supported_in(directory)).unwrap_or(Self::Buffered)
    }

    /// Tests the mode by writing to an unnamed temporary file.
    pub fn is_supported_in(self, directory: &Path) -> bool {
        match self {
            Self::Buffered => true,
            Self::DontCache => try_in(directory, 0, DONT_CACHE).is_ok(),
            Self::Direct => Self::DontCache.is_supported_in(directory) && try_in(directory, libc::O_DIRECT, 0).is_ok(),
        }
    }
}

/// Whether the write covers only whole blocks, so that no block receives both direct and buffered writes.
fn is_whole_blocks(write: WriteShape) -> bool {
    (write.position | write.size).is_multiple_of(BLOCK_SIZE as u64)
}

fn try_in(directory: &Path, open_flags: libc::c_int, write_flags: libc::c_int) -> IoResult<()> {
    let path = c_string(directory)?;
    let flags = libc::O_TMPFILE | libc::O_RDWR | libc::O_CLOEXEC | open_flags;
    // SAFETY: `path` outlives the call.
    let descriptor = unsafe { libc::open(path.as_ptr(), flags, 0o600) };
    if descriptor == -1 {
        return Err(IoError::last());
    }
    // SAFETY: the descriptor was just opened and has no other owner.
    let file = unsafe { OwnedFd::from_raw_fd(descriptor) };
    let block = AlignedBuffer::new(BLOCK_SIZE);
    let vector = iovec(&block.io_slice(0, BLOCK_SIZE));
    // SAFETY: `block` outlives the call and is only read.
    match unsafe { libc::pwritev2(file.as_raw_fd(), &raw const vector, 1, 0, write_flags) } {
        -1 => Err(IoError::last()),
        count if count as usize == BLOCK_SIZE => Ok(()),
        _ => Err(IoError::SHORT_WRITE),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BACKGROUND: Purpose = Purpose::Bulk { is_awaited: false };

    const BLOCK: u64 = BLOCK_SIZE as u64;

    fn background_method(page_cache: PageCache, position: u64, size: u64) -> WriteMethod {
        method_for_purpose(page_cache, BACKGROUND, position, size)
    }

    fn method_for_purpose(page_cache: PageCache, purpose: Purpose, position: u64, size: u64) -> WriteMethod {
        page_cache.method_for(WriteShape { is_direct: false, durable: None, purpose, position, size })
    }

    #[test]
    fn the_mode_affects_only_large_writes() {
        for page_cache in [PageCache::Buffered, PageCache::DontCache, PageCache::Direct] {
            assert_eq!(background_method(page_cache, 0, DONT_CACHE_SIZE_MIN - BLOCK), WriteMethod::Plain(0));
        }
        assert_eq!(background_method(PageCache::Buffered, 0, CHUNKED_SIZE_MIN - 1), WriteMethod::Plain(0));
        assert_eq!(background_method(PageCache::Buffered, 0, CHUNKED_SIZE_MIN), WriteMethod::Chunked(Chunking::Even));
        assert_eq!(background_method(PageCache::DontCache, 0, CHUNKED_SIZE_MIN), WriteMethod::Plain(DONT_CACHE));
        assert_eq!(background_method(PageCache::DontCache, 0, DONT_CACHE_SIZE_MIN), WriteMethod::Plain(DONT_CACHE));
    }

    #[test]
    fn only_whole_blocks_use_direct_io() {
        assert_eq!(background_method(PageCache::Direct, 7 * BLOCK, DONT_CACHE_SIZE_MIN), WriteMethod::Direct);
        assert_eq!(background_method(PageCache::Direct, 7 * BLOCK, DONT_CACHE_SIZE_MIN + BLOCK), WriteMethod::Direct);
        assert_eq!(background_method(PageCache::Direct, 7 * BLOCK + 512, DONT_CACHE_SIZE_MIN), WriteMethod::Plain(DONT_CACHE));
        assert_eq!(background_method(PageCache::Direct, 7 * BLOCK, DONT_CACHE_SIZE_MIN + 512), WriteMethod::Plain(DONT_CACHE));
    }

    #[test]
    fn awaited_writes_use_dontcache_and_ordinary_writes_stay_cached() {
        let large = 8 * DONT_CACHE_SIZE_MIN;
        let awaited = Purpose::Bulk { is_awaited: true };
        assert_eq!(method_for_purpose(PageCache::Direct, awaited, 0, large), WriteMethod::Plain(DONT_CACHE));
        assert_eq!(method_for_purpose(PageCache::Buffered, awaited, 0, large), WriteMethod::Chunked(Chunking::Even));
        for page_cache in [PageCache::Buffered, PageCache::DontCache, PageCache::Direct] {
            assert_eq!(method_for_purpose(page_cache, Purpose::Ordinary, 0, large), WriteMethod::Chunked(Chunking::Even));
            assert_eq!(method_for_purpose(page_cache, Purpose::Ordinary, 0, DONT_CACHE_SIZE_MIN), WriteMethod::Plain(0));
        }
    }

    #[test]
    fn awaited_writes_keep_a_partial_last_block_cached() {
        let (awaited, size) = (Purpose::Bulk { is_awaited: true }, DONT_CACHE_SIZE_MIN);
        for page_cache in [PageCache::DontCache, PageCache::Direct] {
            assert_eq!(method_for_purpose(page_cache, awaited, 7, size), WriteMethod::Chunked(Chunking::DontCacheUntil(size)));
            assert_eq!(method_for_purpose(page_cache, awaited, 7, size + BLOCK - 7), WriteMethod::Plain(DONT_CACHE));
            assert_eq!(method_for_purpose(page_cache, awaited, 7, size - 1), WriteMethod::Plain(0));
        }
    }

    #[test]
    fn durable_and_direct_writes_ignore_the_mode() {
        for page_cache in [PageCache::Buffered, PageCache::DontCache, PageCache::Direct] {
            let shape = WriteShape { is_direct: true, durable: None, purpose: BACKGROUND, position: 0, size: 1 << 20 };
            assert_eq!(page_cache.method_for(shape), WriteMethod::Plain(0));
            let linked = WriteShape { is_direct: false, durable: Some(SyncMethod::Linked), ..shape };
            assert_eq!(page_cache.method_for(linked), WriteMethod::Plain(0));
            let dsync = WriteShape { durable: Some(SyncMethod::Dsync), ..linked };
            assert_eq!(page_cache.method_for(dsync), WriteMethod::Plain(libc::RWF_DSYNC));
        }
    }
}

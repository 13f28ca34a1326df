//! Read-ahead: loads a file range into the page cache and verifies it there, on a thread that is allowed to block on the
//! device (decision 0044).
//!
//! mmap is the only way to inspect the bytes without a copy and to request 2 MiB pages, which are much cheaper than small
//! ones. Touching a mapped page that the device cannot read raises SIGBUS. Each block is therefore first populated by a
//! system call, which reports errors, and stays locked in memory. If that fails (I/O error, RLIMIT_MEMLOCK or an old
//! kernel), the block is read into a private buffer instead.

use super::shared_file::{is_resident, resident_pages};
use crate::io::os::large_pages::page_size;
use crate::io::{IoError, IoResult, LARGE_PAGE_SIZE};
use std::fmt::Debug;
use std::fs::File;
use std::mem::ManuallyDrop;
use std::ops::Range;
use std::os::fd::{AsRawFd, FromRawFd, RawFd};
use std::os::unix::fs::FileExt;
use std::sync::{Arc, LazyLock, Mutex};

/// Bytes mapped and locked at a time.
const BLOCK_SIZE: u64 = LARGE_PAGE_SIZE as u64;
/// Bytes copied at a time when mapping is not possible. Small enough to fit in the CPU cache.
const COPY_SIZE: u64 = 256 << 10;

/// Whether MADV_POPULATE_READ fails on an unreadable page. Before Linux 6.9 it may retry forever.
static POPULATE_FAILS_ON_ERROR: LazyLock<bool> =
    LazyLock::new(|| std::fs::read_to_string("/proc/sys/kernel/osrelease").is_ok_and(|release| is_at_least(&release, (6, 9))));

fn is_at_least(release: &str, version: (u32, u32)) -> bool {
    let mut numbers = release.split(|letter: char| !letter.is_ascii_digit()).map_while(|number| number.parse().ok());
    numbers.next().zip(numbers.next()).is_some_and(|own| own >= version)
}

/// Receives the bytes of a read-ahead in order, in chunks of any size, on the thread that reads them.
pub trait Verifier: Send + Debug {
    /// Consumes the next chunk. Returns false to stop the read-ahead.
    fn verify(&mut self, bytes: &[u8]) -> bool;
}

/// A range to prefetch and verify. The range must not be written or truncated until the operation completes.
#[derive(Clone, Debug)]
pub struct ReadAheadOp {
    pub range: Range<u64>,
    /// An already consumed range to evict from the page cache along the way, so that its pages are reused. Only a hint.
    pub evict: Range<u64>,
    pub verifier: Arc<Mutex<dyn Verifier>>,
}

impl ReadAheadOp {
    pub fn feed(&self, bytes: &[u8]) -> bool {
        self.verifier.lock().expect("the verifier must not panic").verify(bytes)
    }

    /// Runs the read-ahead, blocking the thread. Adds the number of system calls made to `calls`.
    pub(in crate::io) fn run(&self, descriptor: RawFd, calls: &mut u64) -> IoResult<()> {
        // SAFETY: the descriptor stays open until this operation completes, and is not closed here.
        let file = ManuallyDrop::new(unsafe { File::from_raw_fd(descriptor) });
        *calls += 1;
        // A mapping reads as zeroes past the end of the file, so stop there.
        let end = self.range.end.min(file.metadata()?.len());
        let (mut at, mut evict) = (self.range.start, self.evict.clone());
        while at < end {
            let block = at..end.min((at + 1).next_multiple_of(BLOCK_SIZE));
            at = block.end;
            if block.end - block.start == BLOCK_SIZE {
                clear_for_huge_page(&file, &block, calls);
                // Evict one consumed block just before each block is read, so that the read reuses its page. If it were evicted
                // earlier, another process could take the freed page, and the read would get one that has never been touched,
                // which is slower.
                let freed = evict.start..evict.end.min(evict.start + BLOCK_SIZE);
                evict.start = freed.end;
                drop_from_cache(&file, &freed, calls);
            }
            let locked = if *POPULATE_FAILS_ON_ERROR { LockedMapping::new(&file, &block, calls) } else { None };
            let wants_more = match locked {
                Some(locked) => self.feed(locked.bytes()),
                None => self.feed_copies(&file, block, calls)?,
            };
            if !wants_more {
                break;
            }
        }
        drop_from_cache(&file, &evict, calls);
        Ok(())
    }

    fn feed_copies(&self, file: &File, block: Range<u64>, calls: &mut u64) -> IoResult<bool> {
        let mut copy = vec![0; COPY_SIZE.min(block.end - block.start) as usize];
        for at in block.clone().step_by(COPY_SIZE as usize) {
            let bytes = &mut copy[..COPY_SIZE.min(block.end - at) as usize];
            *calls += 1;
            file.read_exact_at(bytes, at).map_err(IoError::from)?;
            if !self.feed(bytes) {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

fn drop_from_cache(file: &File, range: &Range<u64>, calls: &mut u64) {
    if !range.is_empty() {
        *calls += 1;
        let (position, size) = (range.start as i64, (range.end - range.start) as i64);
        // SAFETY: affects only the page cache of this file.
        unsafe { libc::posix_fadvise(file.as_raw_fd(), position, size, libc::POSIX_FADV_DONTNEED) };
    }
}

/// Evicts a sparsely cached block. Writes leave scattered pages behind, and a single one makes the kernel fill the block
/// with small pages instead of a huge page.
fn clear_for_huge_page(file: &File, block: &Range<u64>, calls: &mut u64) {
    *calls += 1;
    let count = resident_pages(file.as_raw_fd(), block.start, BLOCK_SIZE as usize);
    if count.is_some_and(|count| (1..=BLOCK_SIZE / 4).contains(&(count * page_size()))) {
        drop_from_cache(file, block, calls);
    }
}

/// A mapped file range whose pages stay locked in memory until it is dropped.
struct LockedMapping {
    memory: *mut libc::c_void,
    size: usize,
    /// Bytes between the start of the mapping and the requested range.
    skipped: usize,
}

impl LockedMapping {
    fn new(file: &File, range: &Range<u64>, calls: &mut u64) -> Option<Self> {
        let position = range.start - range.start % page_size();
        let size = (range.end - position) as usize;
        *calls += 8;
        // SAFETY: creates a new mapping at an address that the kernel chooses.
        let memory = unsafe {
            libc::mmap(std::ptr::null_mut(), size, libc::PROT_READ, libc::MAP_SHARED, file.as_raw_fd(), position as i64)
        };
        if memory == libc::MAP_FAILED {
            return None;
        }
        let locked = Self { memory, size, skipped: (range.start - position) as usize };
        // Use MLOCK_ONFAULT: an mlock that faults the pages in itself never returns from an unreadable page.
        // SAFETY: the range was mapped above.
        if unsafe { libc::mlock2(memory, size, libc::MLOCK_ONFAULT) } != 0 {
            return None;
        }
        // With a larger base page size, huge pages are far larger than a block.
        if page_size() == 4096 {
            locked.advise(libc::MADV_HUGEPAGE, size);
        }
        // Make the first fault read only the surrounding huge page. The blocks after it have not been cleared of small pages
        // yet.
        locked.advise(libc::MADV_RANDOM, size);
        locked.advise(libc::MADV_POPULATE_READ, 1);
        if !is_resident(file.as_raw_fd(), position, size) {
            // This kernel read only a small page and would continue one page at a time.
            locked.advise(libc::MADV_SEQUENTIAL, size);
        }
        locked.advise(libc::MADV_POPULATE_READ, size).then_some(locked)
    }

    /// Calls madvise on the first `size` bytes. Returns false if the call failed.
    fn advise(&self, advice: libc::c_int, size: usize) -> bool {
        // SAFETY: the range is within the mapping, and none of the advice used here changes its contents.
        unsafe { libc::madvise(self.memory, size, advice) == 0 }
    }

    fn bytes(&self) -> &[u8] {
        // SAFETY: the range is mapped and resident, and the submitter guarantees that it is not written.
        unsafe { &std::slice::from_raw_parts(self.memory.cast(), self.size)[self.skipped..] }
    }
}

impl Drop for LockedMapping {
    fn drop(&mut self) {
        // SAFETY: we own the mapping, and slices returned by `bytes` cannot outlive `self`.
        unsafe { libc::munmap(self.memory, self.size) };
    }
}

/// The tests that apply to every `Io` implementation are in `disk/suite/read_ahead.rs`.
#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use std::io::Write;

    /// A verifier that collects bytes until it has reached a limit.
    #[derive(Debug)]
    pub struct Collector {
        pub seen: Vec<u8>,
        limit: usize,
    }

    impl Verifier for Collector {
        fn verify(&mut self, bytes: &[u8]) -> bool {
            self.seen.extend_from_slice(bytes);
            self.seen.len() < self.limit
        }
    }

    pub fn collecting(range: Range<u64>, limit: usize) -> (ReadAheadOp, Arc<Mutex<Collector>>) {
        let collector = Arc::new(Mutex::new(Collector { seen: Vec::new(), limit }));
        (ReadAheadOp { range, evict: 0..0, verifier: collector.clone() }, collector)
    }

    fn file_of(name: &str, bytes: &[u8]) -> File {
        let path = std::env::temp_dir().join(format!("millrace-examined-{name}-{}", std::process::id()));
        let mut file = File::create_new(&path).expect("a file");
        std::fs::remove_file(path).expect("remove the test file");
        file.write_all(bytes).expect("written");
        file
    }

    /// Pages that the device cannot read are covered by test/fault/disk/failing.test.ts.
    #[test]
    fn locking_an_unavailable_page_fails_without_sigbus() {
        let file = file_of("short", &[7; 5000]);
        assert_eq!(LockedMapping::new(&file, &(100..5000), &mut 0).expect("the range is within the file").bytes(), [7; 4900]);
        assert!(LockedMapping::new(&file, &(100..200_000), &mut 0).is_none());
    }

    #[test]
    fn kernel_releases_are_compared_numerically() {
        let releases = ["6.8.0-45-generic", "5.15.0", "6.9", "6.18.2-fc\n", "7.0.0", "", "6"];
        assert_eq!(releases.map(|release| is_at_least(release, (6, 9))), [false, false, true, true, true, false, false]);
    }

    #[test]
    fn the_copying_fallback_yields_the_same_bytes() {
        let bytes: Vec<u8> = (0..1_000_000usize).map(|at| (at ^ at >> 9) as u8).collect();
        let (read_ahead, collector) = collecting(0..0, usize::MAX);
        let file = file_of("copied", &bytes);
        assert_eq!(read_ahead.feed_copies(&file, 77..900_001, &mut 0), Ok(true));
        assert!(collector.lock().expect("whole").seen == bytes[77..900_001]);
        assert!(read_ahead.feed_copies(&file, 900_001..1_000_001, &mut 0).is_err());
    }
}

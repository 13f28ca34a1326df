//! Bytes of a file, brought into the page cache and looked at where they lie there, by a thread that may wait for the device
//! (docs/decisions/0044-scouts-go-ahead-of-readers.md).
//!
//! A mapping is the one way to see them without a copy, and to ask for pages of 2 MiB, which cost far less than small ones. Whoever
//! touches a page that the device does not give gets SIGBUS: so a block is read by a call first, which tells of an error, and stays locked. What
//! cannot be had so, for that, for RLIMIT_MEMLOCK or for the kernel's age, is read into memory of ours.

use super::shared_file::{is_resident, page_size, resident_pages};
use super::{IoError, IoResult, LARGE_PAGE_SIZE};
use std::fmt::Debug;
use std::fs::File;
use std::mem::ManuallyDrop;
use std::ops::Range;
use std::os::fd::{AsRawFd, FromRawFd, RawFd};
use std::os::unix::fs::FileExt;
use std::sync::{Arc, LazyLock, Mutex};

/// Mapped and locked at a time.
const BLOCK_SIZE: u64 = LARGE_PAGE_SIZE as u64;
/// Copied at a time, where it has to be: the processor's cache holds it.
const COPY_SIZE: u64 = 256 << 10;

/// Before Linux 6.9 MADV_POPULATE_READ may try a page that cannot be read again and again, for ever.
static GIVES_UP: LazyLock<bool> =
    LazyLock::new(|| std::fs::read_to_string("/proc/sys/kernel/osrelease").is_ok_and(|release| is_at_least(&release, (6, 9))));

fn is_at_least(release: &str, version: (u32, u32)) -> bool {
    let mut numbers = release.split(|letter: char| !letter.is_ascii_digit()).map_while(|number| number.parse().ok());
    numbers.next().zip(numbers.next()).is_some_and(|own| own >= version)
}

/// Is shown bytes in their order, in pieces of any size, on whichever thread reads them.
pub trait Examiner: Send + Debug {
    /// False: it has seen enough.
    fn see(&mut self, bytes: &[u8]) -> bool;
}

/// Nobody writes or cuts these bytes until it completes.
#[derive(Clone, Debug)]
pub struct Examination {
    pub range: Range<u64>,
    /// Leaves the page cache meanwhile, so that its pages serve again. A hint.
    pub spent: Range<u64>,
    pub examiner: Arc<Mutex<dyn Examiner>>,
}

impl Examination {
    pub fn show(&self, bytes: &[u8]) -> bool {
        self.examiner.lock().expect("no examiner panics").see(bytes)
    }

    /// Blocks. Adds the system calls it made to `calls`.
    pub(super) fn run(&self, descriptor: RawFd, calls: &mut u64) -> IoResult<()> {
        // SAFETY: open until this operation has ended, and not closed here.
        let file = ManuallyDrop::new(unsafe { File::from_raw_fd(descriptor) });
        *calls += 1;
        // A mapping has zeroes behind the end of its file.
        let end = self.range.end.min(file.metadata()?.len());
        let (mut at, mut spent) = (self.range.start, self.spent.clone());
        while at < end {
            let block = at..end.min((at + 1).next_multiple_of(BLOCK_SIZE));
            at = block.end;
            if block.end - block.start == BLOCK_SIZE {
                clear_for_large_page(&file, &block, calls);
                // One for one, and at the last moment: else another program takes the page, and ours is one that nobody has touched yet.
                let freed = spent.start..spent.end.min(spent.start + BLOCK_SIZE);
                spent.start = freed.end;
                let_go(&file, &freed, calls);
            }
            let locked = if *GIVES_UP { Locked::new(&file, &block, calls) } else { None };
            let wants_more = match locked {
                Some(locked) => self.show(locked.bytes()),
                None => self.show_copies(&file, block, calls)?,
            };
            if !wants_more {
                break;
            }
        }
        let_go(&file, &spent, calls);
        Ok(())
    }

    fn show_copies(&self, file: &File, block: Range<u64>, calls: &mut u64) -> IoResult<bool> {
        let mut copy = vec![0; COPY_SIZE.min(block.end - block.start) as usize];
        for at in block.clone().step_by(COPY_SIZE as usize) {
            let bytes = &mut copy[..COPY_SIZE.min(block.end - at) as usize];
            *calls += 1;
            file.read_exact_at(bytes, at).map_err(IoError::from)?;
            if !self.show(bytes) {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

fn let_go(file: &File, range: &Range<u64>, calls: &mut u64) {
    if !range.is_empty() {
        *calls += 1;
        let (position, size) = (range.start as i64, (range.end - range.start) as i64);
        // SAFETY: concerns only the page cache of this file.
        unsafe { libc::posix_fadvise(file.as_raw_fd(), position, size, libc::POSIX_FADV_DONTNEED) };
    }
}

/// Writes leave a page here and there, and one is enough for the kernel to fill all around it with small ones.
fn clear_for_large_page(file: &File, block: &Range<u64>, calls: &mut u64) {
    *calls += 1;
    let count = resident_pages(file.as_raw_fd(), block.start, BLOCK_SIZE as usize);
    if count.is_some_and(|count| (1..=BLOCK_SIZE / 4).contains(&(count * page_size()))) {
        let_go(file, block, calls);
    }
}

/// Pages of a file that are in memory, and stay there while it lives.
struct Locked {
    memory: *mut libc::c_void,
    size: usize,
    /// Before the bytes that were asked for.
    skipped: usize,
}

impl Locked {
    fn new(file: &File, range: &Range<u64>, calls: &mut u64) -> Option<Self> {
        let position = range.start - range.start % page_size();
        let size = (range.end - position) as usize;
        *calls += 8;
        // SAFETY: new memory, wherever the kernel likes.
        let memory = unsafe {
            libc::mmap(std::ptr::null_mut(), size, libc::PROT_READ, libc::MAP_SHARED, file.as_raw_fd(), position as i64)
        };
        if memory == libc::MAP_FAILED {
            return None;
        }
        let locked = Self { memory, size, skipped: (range.start - position) as usize };
        // A lock that reads the pages itself never returns from one that cannot be read.
        // SAFETY: mapped above.
        if unsafe { libc::mlock2(memory, size, libc::MLOCK_ONFAULT) } != 0 {
            return None;
        }
        // Where small pages are larger, large ones are far larger than a block.
        if page_size() == 4096 {
            locked.advise(libc::MADV_HUGEPAGE, size);
        }
        // The first touch reads the large page around it, and nothing behind that, where nothing is cleared yet.
        locked.advise(libc::MADV_RANDOM, size);
        locked.advise(libc::MADV_POPULATE_READ, 1);
        if !is_resident(file.as_raw_fd(), position, size) {
            // This kernel has read a small one, and would go on page by page.
            locked.advise(libc::MADV_SEQUENTIAL, size);
        }
        locked.advise(libc::MADV_POPULATE_READ, size).then_some(locked)
    }

    /// About its first bytes. False: it was not taken.
    fn advise(&self, advice: libc::c_int, size: usize) -> bool {
        // SAFETY: within the mapping; none of them changes what is in it.
        unsafe { libc::madvise(self.memory, size, advice) == 0 }
    }

    fn bytes(&self) -> &[u8] {
        // SAFETY: mapped, in memory, and written by nobody: the submitter promises it.
        unsafe { &std::slice::from_raw_parts(self.memory.cast(), self.size)[self.skipped..] }
    }
}

impl Drop for Locked {
    fn drop(&mut self) {
        // SAFETY: ours, and what `bytes` gave has ended with its borrow.
        unsafe { libc::munmap(self.memory, self.size) };
    }
}

/// What all Ios promise is in `suite/examinations.rs`.
#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use std::io::Write;

    /// Keeps what it sees, until it has so much.
    #[derive(Debug)]
    pub struct Keeper {
        pub seen: Vec<u8>,
        enough: usize,
    }

    impl Examiner for Keeper {
        fn see(&mut self, bytes: &[u8]) -> bool {
            self.seen.extend_from_slice(bytes);
            self.seen.len() < self.enough
        }
    }

    pub fn keeping(range: Range<u64>, enough: usize) -> (Examination, Arc<Mutex<Keeper>>) {
        let keeper = Arc::new(Mutex::new(Keeper { seen: Vec::new(), enough }));
        (Examination { range, spent: 0..0, examiner: keeper.clone() }, keeper)
    }

    fn file_of(name: &str, bytes: &[u8]) -> File {
        let path = std::env::temp_dir().join(format!("millrace-examined-{name}-{}", std::process::id()));
        let mut file = File::create_new(&path).expect("a file");
        std::fs::remove_file(path).expect("the test's own");
        file.write_all(bytes).expect("written");
        file
    }

    /// One that a device does not give is in test/disk/failing.test.ts.
    #[test]
    fn a_page_that_is_not_to_be_had_is_not_locked_and_nobody_gets_a_signal() {
        let file = file_of("short", &[7; 5000]);
        assert_eq!(Locked::new(&file, &(100..5000), &mut 0).expect("all there").bytes(), [7; 4900]);
        assert!(Locked::new(&file, &(100..200_000), &mut 0).is_none());
    }

    #[test]
    fn releases_are_compared_by_their_numbers() {
        let releases = ["6.8.0-45-generic", "5.15.0", "6.9", "6.18.2-fc\n", "7.0.0", "", "6"];
        assert_eq!(releases.map(|release| is_at_least(release, (6, 9))), [false, false, true, true, true, false, false]);
    }

    #[test]
    fn copies_show_the_same_bytes() {
        let bytes: Vec<u8> = (0..1_000_000usize).map(|at| (at ^ at >> 9) as u8).collect();
        let (examination, keeper) = keeping(0..0, usize::MAX);
        let file = file_of("copied", &bytes);
        assert_eq!(examination.show_copies(&file, 77..900_001, &mut 0), Ok(true));
        assert!(keeper.lock().expect("whole").seen == bytes[77..900_001]);
        assert!(examination.show_copies(&file, 900_001..1_000_001, &mut 0).is_err());
    }
}

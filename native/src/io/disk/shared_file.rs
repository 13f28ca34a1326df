//! A registry of files that other threads send from with sendfile (durability.md rule 18). Files are identified by numbers
//! that are never reused.
//!
//! A raw descriptor owned by another thread could be closed, and its number reused for a different file, between two uses.
//! So threads exchange registry numbers instead, and a sender holds a reference to the file for the duration of the call. It
//! sends either bytes of the right file or nothing.

use crate::io::os::large_pages::page_size;
use crate::io::{IoError, IoResult, lock};
use std::collections::HashMap;
use std::fs::File;
use std::os::fd::{AsRawFd, RawFd};
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, LazyLock, Mutex, Weak};

static LAST: AtomicU64 = AtomicU64::new(0);
static OPEN: LazyLock<Mutex<HashMap<u64, Arc<File>>>> = LazyLock::new(Mutex::default);

/// A registered file, owned by the code that opened it. Once it is dropped, no new send can start from it.
pub struct SharedFile {
    number: u64,
    file: Arc<File>,
}

impl SharedFile {
    /// Opens and registers a file. The call blocks, but does not wait for the disk if the file is already open elsewhere.
    pub fn open(path: &Path) -> IoResult<Self> {
        let file = Arc::new(File::open(path)?);
        let number = LAST.fetch_add(1, Ordering::Relaxed) + 1;
        lock(&OPEN).insert(number, Arc::clone(&file));
        Ok(Self { number, file })
    }

    /// Closes the file. A send that another thread has already started holds the returned reference until its call ends.
    #[must_use]
    pub fn close(self) -> Weak<File> {
        Arc::downgrade(&self.file)
    }

    /// The registry number. It would take centuries to exceed 2^53.
    #[must_use]
    pub fn number(&self) -> u64 {
        self.number
    }

    /// Whether the whole range is in the page cache. False if the kernel cannot report it (before Linux 6.5).
    #[must_use]
    pub fn is_resident(&self, position: u64, size: usize) -> bool {
        is_resident(self.file.as_raw_fd(), position, size)
    }

    /// Whether less than half of the range is in the page cache. False if the kernel cannot report it.
    #[must_use]
    pub fn is_mostly_evicted(&self, position: u64, size: usize) -> bool {
        resident_pages(self.file.as_raw_fd(), position, size).is_some_and(|count| count * page_size() < size as u64 / 2)
    }
}

impl Drop for SharedFile {
    fn drop(&mut self) {
        lock(&OPEN).remove(&self.number);
    }
}

/// A byte range of a shared file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileSpan {
    pub file: u64,
    pub position: u64,
    pub size: usize,
}

impl FileSpan {
    #[must_use]
    pub fn from(self, at: usize) -> Self {
        Self { position: self.position + at as u64, size: self.size - at, ..self }
    }

    /// A reference to the file for one call. `None` if its owner has closed it.
    pub(crate) fn file(self) -> Option<Arc<File>> {
        lock(&OPEN).get(&self.file).map(Arc::clone)
    }

    /// Reads the range into memory, for simulated sockets. Blocks. `None` if the owner has closed the file or
    /// the file is too short.
    #[cfg(any(test, feature = "testing", feature = "simulation"))]
    pub(in crate::io) fn read(self) -> Option<crate::io::AlignedBuffer> {
        use std::os::unix::fs::FileExt;
        let mut memory = crate::io::AlignedBuffer::new(self.size);
        self.file()?.read_exact_at(&mut memory.bytes_mut()[..self.size], self.position).ok()?;
        Some(memory)
    }
}

/// A range that was in the page cache when it was opened, for a sender that must copy it instead of using sendfile.
pub(in crate::io) struct CachedSpan {
    file: Arc<File>,
    position: u64,
}

impl CachedSpan {
    /// `None` if the owner has closed the file, or part of the range is not in the page cache.
    pub fn open(span: FileSpan) -> Option<Self> {
        let file = span.file().filter(|file| is_resident(file.as_raw_fd(), span.position, span.size))?;
        Some(Self { file, position: span.position })
    }

    /// Reads at least one byte, starting `at` bytes into the range, without waiting for the disk. `None` if the page has
    /// been evicted or the file is too short.
    pub fn read(&self, at: usize, target: &mut [u8]) -> Option<usize> {
        let slice = libc::iovec { iov_base: target.as_mut_ptr().cast(), iov_len: target.len() };
        let position = (self.position + at as u64) as i64;
        // SAFETY: the descriptor is open, and the iovec describes `target`.
        let read = |flags| unsafe { libc::preadv2(self.file.as_raw_fd(), &raw const slice, 1, position, flags) };
        let count = match read(libc::RWF_NOWAIT) {
            // Some filesystems lack the flag. The check in `open` then gives the same guarantee as for sendfile.
            -1 if IoError::last() == IoError(libc::EOPNOTSUPP) => read(0),
            count => count,
        };
        usize::try_from(count).ok().filter(|count| *count > 0)
    }
}

/// Sends as much of the range as the socket accepts without blocking. Returns the bytes sent and the reason for stopping, as
/// described for `SendSpan`.
pub(in crate::io) fn send_span(socket: RawFd, span: FileSpan, system_calls: &mut u64) -> (usize, IoResult<()>) {
    let Some(file) = span.file() else { return (0, Err(IoError::WOULD_BLOCK)) };
    *system_calls += 1;
    if !is_resident(file.as_raw_fd(), span.position, span.size) {
        return (0, Err(IoError::WOULD_BLOCK));
    }
    let (begin, end) = (span.position as i64, span.position as i64 + span.size as i64);
    let mut at = begin;
    let result = loop {
        *system_calls += 1;
        // SAFETY: both descriptors are open, and `at` is a writable offset.
        let count = unsafe { libc::sendfile(socket, file.as_raw_fd(), &raw mut at, (end - at) as usize) };
        let error = match count {
            _ if at == end => break Ok(()),
            1.. => continue,
            0 => IoError::UNEXPECTED_END,
            _ => IoError::last(),
        };
        match error {
            IoError(libc::EINTR) => {}
            IoError::WOULD_BLOCK => break Ok(()),
            error if crate::io::socket::is_reset(error) => break Err(error),
            // The file was truncated or is unreadable. The caller falls back to a normal read, which reports the error.
            _ => break Err(IoError::WOULD_BLOCK),
        }
    };
    ((at - begin) as usize, result)
}

#[repr(C)]
struct Range {
    position: u64,
    size: u64,
}

#[repr(C)]
#[derive(Default)]
struct CacheState {
    cached: u64,
    dirty: u64,
    in_writeback: u64,
    evicted: u64,
    recently_evicted: u64,
}

/// The number of the cachestat system call, which is the same on every architecture.
const CACHESTAT: libc::c_long = 451;

pub(in crate::io) fn is_resident(file: RawFd, position: u64, size: usize) -> bool {
    let page = page_size();
    let pages = (position + size as u64).div_ceil(page) - position / page;
    resident_pages(file, position, size).is_some_and(|count| count >= pages)
}

/// The number of cached pages in the range. `None` if the kernel cannot report it.
pub(in crate::io) fn resident_pages(file: RawFd, position: u64, size: usize) -> Option<u64> {
    let range = Range { position, size: size as u64 };
    let mut state = CacheState::default();
    // SAFETY: both structs outlive the call and have the layout that the kernel documents.
    let result = unsafe { libc::syscall(CACHESTAT, file, &raw const range, &raw mut state, 0) };
    (result == 0).then_some(state.cached)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{Read, Write};
    use std::net::{TcpListener, TcpStream};

    impl SharedFile {
        /// Creates an unlinked file for a test. Tests run in parallel, so each file gets a unique path until it is open.
        pub fn unlinked(bytes: &[u8]) -> Self {
            static CREATED: AtomicU64 = AtomicU64::new(0);
            let name = format!("millrace-shared-{}-{}", std::process::id(), CREATED.fetch_add(1, Ordering::Relaxed));
            let path = std::env::temp_dir().join(name);
            std::fs::write(&path, bytes).expect("written");
            let file = Self::open(&path).expect("opens");
            std::fs::remove_file(path).expect("remove the test file");
            file
        }

        /// Evicts the clean pages of a range, as memory pressure would. A `size` of 0 means up to the end of the file.
        pub fn evict_pages(&self, position: i64, size: i64) {
            // SAFETY: affects only the page cache of this file.
            unsafe { libc::posix_fadvise(self.file.as_raw_fd(), position, size, libc::POSIX_FADV_DONTNEED) };
        }
    }

    fn pair() -> (TcpStream, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let peer = TcpStream::connect(listener.local_addr().expect("bound")).expect("connects");
        let socket = listener.accept().expect("accepts").0;
        socket.set_nonblocking(true).expect("a socket");
        (socket, peer)
    }

    fn written(name: &str, size: usize) -> (std::path::PathBuf, Vec<u8>) {
        let path = std::env::temp_dir().join(format!("millrace-shared-{name}-{}", std::process::id()));
        let bytes: Vec<u8> = (0..size).map(|at| (at ^ at >> 8) as u8).collect();
        File::create(&path).expect("a file").write_all(&bytes).expect("written");
        (path, bytes)
    }

    #[test]
    fn sends_exactly_the_range_and_nothing_after_the_file_is_closed() {
        let (path, bytes) = written("sent", 100_000);
        let file = SharedFile::open(&path).expect("opens");
        let (socket, mut peer) = pair();
        let span = FileSpan { file: file.number(), position: 5000, size: 60_000 };
        let mut calls = 0;
        assert_eq!(send_span(socket.as_raw_fd(), span, &mut calls), (60_000, Ok(())));
        let mut got = vec![0; 60_000];
        peer.read_exact(&mut got).expect("sent");
        assert_eq!(got, bytes[5000..65_000]);
        drop(file);
        // The registry number is not reused, even if the kernel reuses the descriptor.
        let other = SharedFile::open(&path).expect("opens");
        assert_ne!(other.number(), span.file);
        assert_eq!(send_span(socket.as_raw_fd(), span, &mut calls), (0, Err(IoError::WOULD_BLOCK)));
        std::fs::remove_file(path).expect("remove the test file");
    }

    #[test]
    fn a_truncated_file_sends_what_remains_and_then_fails() {
        let (path, _) = written("cut", 50_000);
        let file = SharedFile::open(&path).expect("opens");
        File::options().write(true).open(&path).expect("opens").set_len(20_000).expect("cut");
        let (socket, _peer) = pair();
        let mut calls = 0;
        let span = FileSpan { file: file.number(), position: 0, size: 50_000 };
        // If pages are missing, the send may not be attempted at all.
        let (sent, result) = send_span(socket.as_raw_fd(), span, &mut calls);
        assert!(sent == 20_000 || sent == 0, "{sent}");
        assert_eq!(
            result,
            Err(IoError::WOULD_BLOCK),
            "an error is needed: the socket is not full, so no writable event would follow"
        );
        // This range ends within the last page, so it is resident but extends past the end of the file.
        let span = FileSpan { position: 19_990, size: 20, ..span };
        assert_eq!(send_span(socket.as_raw_fd(), span, &mut calls), (10, Err(IoError::WOULD_BLOCK)));
        std::fs::remove_file(path).expect("remove the test file");
    }
}

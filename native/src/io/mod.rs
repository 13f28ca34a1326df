//! Disk, socket and OS access: the only module that uses io_uring or libc. The [`Io`] trait has three implementations:
//! `uring`, `fallback` (a small thread pool) and `sim` (deterministic, with seeded faults). The simulator therefore runs the
//! same storage code that ships.
//!
//! An operation is submitted with a token and completes later with the same token, so nothing here blocks a thread that
//! serves clients. Submitted operations are independent and may run and complete in any order. To order two operations, the
//! caller waits for the first to complete before it submits the second.
#![allow(unsafe_code)]
#![cfg_attr(feature = "simulation", allow(dead_code))]

pub mod disk;
mod error;
#[cfg(feature = "simulation")]
pub mod machine;
mod os;
pub mod probe;
mod shared_slice;
pub mod socket;

pub use disk::aligned::AlignedBuffer;
pub use disk::background::BackgroundIo;
pub use disk::blocking::Blocking;
pub use disk::cancellable::{CancellableIo, ProgressHandle};
pub use disk::direct_io::{BOUNCE_BUFFER_SIZE, take_front};
pub use disk::error_path::ErrorPathIo;
pub use disk::fallback::FallbackIo;
pub use disk::open::{IoChoice, OpenedIo};
pub use disk::read_ahead::{ReadAheadOp, Verifier};
pub use disk::read_buffers::ReadBuffers;
pub use disk::shared_file::{FileSpan, SharedFile};
pub use disk::threads::IoThreads;
pub use disk::uring::UringIo;
pub use error::{IoError, IoResult};
pub use os::affinity::pin_thread_to_core;
pub use os::allocator::set_mmap_threshold;
pub use os::descriptors::{descriptors_max, duplicate_descriptor};
pub use os::doorbell::Doorbell;
pub use os::exit::exit_immediately;
#[cfg(test)]
pub use os::large_pages::page_size;
pub use os::large_pages::{LARGE_PAGE_SIZE, prefer_large_pages};
pub use os::prefetch::{prefetch, prefetch_next_slot};
pub use os::supervisor::notify_supervisor;
pub use os::workers::{JobQueue, RepeatedJob, Workers};
pub use shared_slice::{SharedSlice, size_of_slices};

// Everything through which a node reaches its machine. The cluster simulator's addon has simulated machines instead.
#[cfg(feature = "simulation")]
pub use machine::{EventFd, Instant, Timer, is_directory, open_background_io, open_io, open_lookup_io, open_sockets};
#[cfg(not(feature = "simulation"))]
pub use {
    disk::open::{is_directory, open_background_io, open_io, open_lookup_io},
    os::doorbell::EventFd,
    os::timer::Timer,
    socket::open_sockets,
    std::time::Instant,
};

use std::os::fd::RawFd;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Identifies an operation. The submitter chooses it and gets it back with the completion; `Io` does not interpret it.
pub type Token = u64;

/// Handle of an open file. Valid only in the `Io` that opened it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct FileId(pub u32);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OpenMode {
    /// Opens an existing file for buffered reading.
    Read,
    /// Opens a file for buffered reading and writing, and creates it if it is missing.
    Write,
    /// Like `Write`, but fails if the file exists.
    CreateNew,
    /// Opens a file for O_DIRECT reading and writing, and creates it if it is missing. Positions, sizes and buffer addresses
    /// must be multiples of the block size.
    Direct,
    /// Opens a directory so that its entries can be synced.
    Directory,
}

#[derive(Debug)]
pub enum Op {
    /// Completes with the `FileId` (as u64).
    Open {
        path: PathBuf,
        mode: OpenMode,
    },
    Close {
        file: FileId,
    },
    /// Completes with the number of bytes read. The read is short at the end of the file, and occasionally elsewhere.
    Read {
        file: FileId,
        position: u64,
        target: SharedSlice,
    },
    /// Read-ahead: loads a range of a file that is open for buffered writing into the page cache and passes the bytes to a
    /// verifier. Stops early at the end of the file, on a device error, or when the verifier asks to stop.
    ReadAhead {
        file: FileId,
        read_ahead: ReadAheadOp,
    },
    /// A vectored write of at most `IOV_MAX` slices. Completes with the number of bytes written. After a short write, none
    /// of the bytes count as durable. With `is_durable`, an fdatasync follows a complete write, and success means that both
    /// succeeded.
    Write {
        file: FileId,
        position: u64,
        slices: Vec<SharedSlice>,
        is_durable: bool,
    },
    /// Like a `Write` without a sync, for whole blocks of a buffered file. It bypasses the page cache, and copies up to
    /// `BOUNCE_BUFFER_SIZE` bytes at a time into aligned memory. No other operation may be in flight on those blocks.
    DirectWrite {
        file: FileId,
        position: u64,
        slices: Vec<SharedSlice>,
    },
    /// fdatasync for a file, fsync for a directory.
    Sync {
        file: FileId,
    },
    /// Asks the kernel to start writeback of the range. This is only a hint and guarantees nothing.
    StartWriteback {
        file: FileId,
        position: u64,
        size: u64,
    },
    /// Reserves blocks for the range without changing the file's size (FALLOC_FL_KEEP_SIZE).
    Allocate {
        file: FileId,
        position: u64,
        size: u64,
    },
    /// ftruncate.
    SetSize {
        file: FileId,
        size: u64,
    },
    MakeDir {
        path: PathBuf,
    },
    /// For files, replaces `to` if it exists. For directories, `to` must not exist.
    Rename {
        from: PathBuf,
        to: PathBuf,
    },
    Unlink {
        path: PathBuf,
    },
    RemoveDir {
        path: PathBuf,
    },
}

impl Op {
    /// The open file that the operation acts on, or `None` for an operation on paths.
    #[must_use]
    pub fn file(&self) -> Option<FileId> {
        match self {
            Self::Close { file }
            | Self::Read { file, .. }
            | Self::ReadAhead { file, .. }
            | Self::Write { file, .. }
            | Self::DirectWrite { file, .. }
            | Self::Sync { file }
            | Self::StartWriteback { file, .. }
            | Self::Allocate { file, .. }
            | Self::SetSize { file, .. } => Some(*file),
            Self::Open { .. } | Self::MakeDir { .. } | Self::Rename { .. } | Self::Unlink { .. } | Self::RemoveDir { .. } => None,
        }
    }
}

#[derive(Debug)]
pub struct Completion {
    pub token: Token,
    pub result: IoResult<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DirEntry {
    pub name: String,
    pub is_dir: bool,
    pub size: u64,
    /// Bytes allocated on disk beyond `size`: preallocated space or file system overhead.
    pub extra_allocated: u64,
    /// Creation time in milliseconds since the Unix epoch. `None` for directories and on file systems that do not record it.
    pub created_ms: Option<i64>,
}

/// The kernel's limit on the number of slices in one vectored write (IOV_MAX).
pub const IOV_MAX: usize = 1024;
/// Required alignment of positions, sizes and buffers for `Direct` files. Large enough for every device we have seen.
pub const BLOCK_SIZE: usize = 4096;

/// Asynchronous file I/O, used from a single thread (the shard's). Dropping it blocks until nothing is in flight
/// (`in_flight() == 0`).
pub trait Io {
    /// Queues an operation; nothing reaches the kernel before `flush`. The operation's slices are kept until it completes,
    /// and the submitter must not modify their bytes before then.
    fn submit(&mut self, token: Token, op: Op);
    /// Submits all queued operations, with one system call where the implementation can. Called once per tick.
    fn flush(&mut self);
    /// Like `flush`, but also appends the operations that completed immediately. Those do not trigger a wake-up.
    fn flush_and_take(&mut self, completions: &mut Vec<Completion>);
    /// Appends the available completions. Never blocks.
    fn poll(&mut self, completions: &mut Vec<Completion>);
    /// Flushes, then blocks until at least one completion was appended. Returns at once if nothing is in flight.
    fn wait(&mut self, completions: &mut Vec<Completion>);
    /// Opens the file again for threads that send from it with sendfile. `None` if there is no real kernel (the simulator)
    /// or the file cannot be opened.
    fn open_shared(&mut self, _path: &Path) -> Option<SharedFile> {
        None
    }
    /// Stops doing small buffered writes on the calling thread. They save a context switch, but block it if the disk hangs.
    fn forbid_inline_writes(&mut self) {}
    /// Runs blocking calls on a drive's threads, instead of threads of its own. Call before the first operation.
    fn share_threads(&mut self, _threads: &IoThreads) {}
    /// Operations submitted and not yet returned by `poll` or `wait`.
    fn in_flight(&self) -> usize;
    /// A descriptor that is readable when completions are available. A late signal can also make it readable spuriously; the
    /// polling thread must then drain it. `None` if there is nothing to poll (the simulator).
    fn wakeup_fd(&self) -> Option<RawFd>;
    /// "uring", "fallback" or "sim", as printed by `millrace doctor` and the ready line.
    fn name(&self) -> &'static str;
    /// Number of system calls made so far, for benchmarks.
    fn system_calls(&self) -> u64;
    /// For how long in all the calling thread has waited for a core. Always 0 in the simulator.
    fn run_delay_ms(&self) -> u64 {
        0
    }

    // The following methods block. Use them only at startup and on cold paths.

    /// The entries of a directory, sorted by name.
    fn list(&mut self, directory: &Path) -> IoResult<Vec<DirEntry>>;
    /// The file's size, or `None` if it does not exist.
    fn file_size(&mut self, path: &Path) -> IoResult<Option<u64>>;
    /// The free bytes on the directory's file system, if this `Io` can tell.
    fn free_size(&mut self, _directory: &Path) -> u64 {
        u64::MAX
    }
    /// Takes an exclusive flock that is held for the lifetime of this `Io`. Returns `Err(WouldBlock)` if another process
    /// holds it.
    fn lock(&mut self, path: &Path) -> IoResult<()>;
}

/// Implements the methods of `Io` that only describe it, for a wrapper that keeps the wrapped `Io` in `self.inner`.
macro_rules! forward_descriptions {
    () => {
        fn run_delay_ms(&self) -> u64 {
            self.inner.run_delay_ms()
        }

        fn wakeup_fd(&self) -> Option<std::os::fd::RawFd> {
            self.inner.wakeup_fd()
        }

        fn name(&self) -> &'static str {
            self.inner.name()
        }

        fn system_calls(&self) -> u64 {
            self.inner.system_calls()
        }
    };
}
pub(crate) use forward_descriptions;

/// Locks a mutex, even if a thread has panicked while it held it.
pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

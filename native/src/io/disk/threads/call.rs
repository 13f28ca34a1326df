use super::bounce_buffers::{write_direct, BounceBuffers};
use crate::io::disk::calls::{c_string, iovec, open_flags, DIRECTORY_PERMISSIONS, FILE_PERMISSIONS};
use crate::io::disk::page_cache::{Purpose, WriteMethod, WriteShape};
use crate::io::disk::write_chunks::{split_into_chunks, write_chunks, Chunking};
use crate::io::{IoError, IoResult, Op, PageCache, ReadAheadOp, SharedSlice, SyncMethod};
use std::ffi::CString;
use std::os::fd::RawFd;

/// An operation with everything that a worker thread needs to run it.
pub(in crate::io) enum Call {
    Open { path: CString, flags: libc::c_int },
    Close { descriptor: RawFd },
    Read { descriptor: RawFd, position: u64, target: SharedSlice },
    ReadAhead { descriptor: RawFd, read_ahead: ReadAheadOp },
    Write { descriptor: RawFd, position: u64, slices: Vec<SharedSlice>, is_linked: bool, flags: libc::c_int },
    WriteChunks { descriptor: RawFd, position: u64, slices: Vec<SharedSlice>, chunking: Chunking },
    WriteDirect { descriptor: RawFd, position: u64, slices: Vec<SharedSlice> },
    DirectAppend { descriptor: RawFd, direct_descriptor: Option<RawFd>, position: u64, slices: Vec<SharedSlice> },
    Sync { descriptor: RawFd, is_directory: bool },
    StartWriteback { descriptor: RawFd, position: u64, size: u64 },
    Allocate { descriptor: RawFd, position: u64, size: u64 },
    SetSize { descriptor: RawFd, size: u64 },
    MakeDir { path: CString },
    Rename { from: CString, to: CString },
    Unlink { path: CString },
    RemoveDir { path: CString },
}

/// The resolved file that an operation acts on.
pub(in crate::io) struct FileTarget {
    pub descriptor: RawFd,
    /// The file's second descriptor, opened with O_DIRECT.
    pub direct_descriptor: Option<RawFd>,
    pub is_direct: bool,
    pub is_directory: bool,
    pub page_cache: PageCache,
}

impl Call {
    /// Converts an operation. Callers build `Close` themselves, once the file has no operations in flight.
    pub fn new(op: Op, file: Option<FileTarget>) -> IoResult<Self> {
        let (is_direct, is_directory) = file.as_ref().map_or((false, false), |file| (file.is_direct, file.is_directory));
        let direct_descriptor = file.as_ref().and_then(|file| file.direct_descriptor);
        let page_cache = file.as_ref().map_or(PageCache::Buffered, |file| file.page_cache);
        let descriptor = file.map(|file| file.descriptor);
        let require = |descriptor: Option<RawFd>| descriptor.ok_or(IoError::BAD_FILE);
        Ok(match op {
            Op::Open { path, mode } => Self::Open { path: c_string(&path)?, flags: open_flags(mode) | libc::O_CLOEXEC },
            Op::Close { .. } => Self::Close { descriptor: require(descriptor)? },
            Op::Read { position, target, .. } => Self::Read { descriptor: require(descriptor)?, position, target },
            Op::ReadAhead { read_ahead, .. } => Self::ReadAhead { descriptor: require(descriptor)?, read_ahead },
            Op::Write { position, slices, durable, .. } => {
                let shape = WriteShape { is_direct, durable, purpose: Purpose::Ordinary, position, size: size_of(&slices) };
                Self::write(require(descriptor)?, slices, shape, page_cache)
            }
            Op::BulkWrite { position, slices, is_awaited, .. } => {
                let purpose = Purpose::Bulk { is_awaited };
                let shape = WriteShape { is_direct, durable: None, purpose, position, size: size_of(&slices) };
                Self::write(require(descriptor)?, slices, shape, page_cache)
            }
            Op::DirectAppend { position, slices, .. } => {
                Self::DirectAppend { descriptor: require(descriptor)?, direct_descriptor, position, slices }
            }
            Op::Sync { .. } => Self::Sync { descriptor: require(descriptor)?, is_directory },
            Op::StartWriteback { position, size, .. } => {
                Self::StartWriteback { descriptor: require(descriptor)?, position, size }
            }
            Op::Allocate { position, size, .. } => Self::Allocate { descriptor: require(descriptor)?, position, size },
            Op::SetSize { size, .. } => Self::SetSize { descriptor: require(descriptor)?, size },
            Op::MakeDir { path } => Self::MakeDir { path: c_string(&path)? },
            Op::Rename { from, to } => Self::Rename { from: c_string(&from)?, to: c_string(&to)? },
            Op::Unlink { path } => Self::Unlink { path: c_string(&path)? },
            Op::RemoveDir { path } => Self::RemoveDir { path: c_string(&path)? },
        })
    }

    fn write(descriptor: RawFd, slices: Vec<SharedSlice>, shape: WriteShape, page_cache: PageCache) -> Self {
        let WriteShape { position, durable, .. } = shape;
        let is_linked = durable == Some(SyncMethod::Linked);
        let flags = match page_cache.method_for(shape) {
            WriteMethod::Chunked(chunking) => return Self::WriteChunks { descriptor, position, slices, chunking },
            WriteMethod::Plain(flags) => flags,
            // This thread blocks on its write, so copying into a bounce buffer would only add a copy. Use dontcache instead.
            WriteMethod::Direct => page_cache.flags_of(shape),
        };
        Self::Write { descriptor, position, slices, is_linked, flags }
    }

    /// Whether this is a write that includes its sync: a journal write or a direct append.
    pub fn is_synced(&self) -> bool {
        match self {
            Self::Write { is_linked, flags, .. } => *is_linked || flags & libc::RWF_DSYNC != 0,
            call => matches!(call, Self::DirectAppend { .. }),
        }
    }

    /// Runs the call, blocking the thread. Adds the number of system calls made to `count`. `iovecs` is scratch space.
    pub(super) fn run(&self, bounce_buffers: &BounceBuffers, iovecs: &mut Vec<libc::iovec>, count: &mut u64) -> IoResult<u64> {
        let mut call = |attempt: &dyn Fn() -> libc::ssize_t| retry_on_eintr(count, attempt);
        iovecs.clear();
        // SAFETY (for all arms): descriptors stay open until their last operation completes, and `self` owns the strings
        // and slices.
        match self {
            Self::Open { path, flags } => {
                call(&|| unsafe { libc::open(path.as_ptr(), *flags, FILE_PERMISSIONS) as libc::ssize_t })
            }
            // Never retry: the descriptor is released even if close fails.
            Self::Close { descriptor } => {
                *count += 1;
                checked(unsafe { libc::close(*descriptor) } as libc::ssize_t)
            }
            Self::Read { descriptor, position, target } => {
                call(&|| unsafe { libc::pread(*descriptor, target.pointer().cast(), target.size(), *position as libc::off_t) })
            }
            Self::ReadAhead { descriptor, read_ahead } => read_ahead.run(*descriptor, count).map(|()| 0),
            Self::WriteChunks { descriptor, position, slices, chunking } => {
                let chunks = split_into_chunks(*chunking, *position, slices, iovecs);
                write_chunks(&chunks, |chunk| {
                    let vectors = &iovecs[chunk.iovecs.clone()];
                    let (pointer, count) = (vectors.as_ptr(), vectors.len() as libc::c_int);
                    call(&|| unsafe { libc::pwritev2(*descriptor, pointer, count, chunk.position as libc::off_t, chunk.flags) })
                })
            }
            Self::Write { descriptor, position, slices, is_linked, flags } => {
                iovecs.extend(slices.iter().map(iovec));
                let (pointer, iovec_count) = (iovecs.as_ptr(), iovecs.len() as libc::c_int);
                let position = *position as libc::off_t;
                let written = call(&|| unsafe { libc::pwritev2(*descriptor, pointer, iovec_count, position, *flags) })?;
                if *is_linked && written == size_of(slices) {
                    call(&|| unsafe { libc::fdatasync(*descriptor) as libc::ssize_t })?;
                }
                Ok(written)
            }
            Self::WriteDirect { descriptor, position, slices } => {
                write_direct(bounce_buffers, *descriptor, *position, slices, &mut call)
            }
            Self::DirectAppend { descriptor, direct_descriptor, position, slices } => {
                let written = match direct_descriptor
                    .map(|direct_descriptor| write_direct(bounce_buffers, direct_descriptor, *position, slices, &mut call))
                {
                    // Nothing was written: direct I/O passed the startup probe but is not supported for this file. Use a
                    // buffered write.
                    None | Some(Err(IoError(libc::EINVAL | libc::EOPNOTSUPP))) => {
                        iovecs.extend(slices.iter().map(iovec));
                        let (pointer, iovec_count) = (iovecs.as_ptr(), iovecs.len() as libc::c_int);
                        call(&|| unsafe { libc::pwritev(*descriptor, pointer, iovec_count, *position as libc::off_t) })?
                    }
                    Some(written) => written?,
                };
                if written == size_of(slices) {
                    call(&|| unsafe { libc::fdatasync(*descriptor) as libc::ssize_t })?;
                }
                Ok(written)
            }
            // fdatasync on a directory may not persist its entries.
            Self::Sync { descriptor, is_directory: true } => call(&|| unsafe { libc::fsync(*descriptor) as libc::ssize_t }),
            Self::Sync { descriptor, .. } => call(&|| unsafe { libc::fdatasync(*descriptor) as libc::ssize_t }),
            Self::StartWriteback { descriptor, position, size } => call(&|| unsafe {
                let (position, size) = (*position as libc::off64_t, *size as libc::off64_t);
                libc::sync_file_range(*descriptor, position, size, libc::SYNC_FILE_RANGE_WRITE) as libc::ssize_t
            }),
            Self::Allocate { descriptor, position, size } => call(&|| unsafe {
                let (position, size) = (*position as libc::off_t, *size as libc::off_t);
                libc::fallocate(*descriptor, libc::FALLOC_FL_KEEP_SIZE, position, size) as libc::ssize_t
            }),
            Self::SetSize { descriptor, size } => {
                call(&|| unsafe { libc::ftruncate(*descriptor, *size as libc::off_t) as libc::ssize_t })
            }
            Self::MakeDir { path } => call(&|| unsafe { libc::mkdir(path.as_ptr(), DIRECTORY_PERMISSIONS) as libc::ssize_t }),
            Self::Rename { from, to } => call(&|| unsafe { libc::rename(from.as_ptr(), to.as_ptr()) as libc::ssize_t }),
            Self::Unlink { path } => call(&|| unsafe { libc::unlink(path.as_ptr()) as libc::ssize_t }),
            Self::RemoveDir { path } => call(&|| unsafe { libc::rmdir(path.as_ptr()) as libc::ssize_t }),
        }
    }
}

fn size_of(slices: &[SharedSlice]) -> u64 {
    slices.iter().map(|slice| slice.size() as u64).sum()
}

fn checked(result: libc::ssize_t) -> IoResult<u64> {
    if result < 0 {
        Err(IoError::last())
    } else {
        Ok(result as u64)
    }
}

fn retry_on_eintr(count: &mut u64, attempt: &dyn Fn() -> libc::ssize_t) -> IoResult<u64> {
    loop {
        *count += 1;
        match checked(attempt()) {
            Err(IoError(libc::EINTR)) => {}
            result => return result,
        }
    }
}

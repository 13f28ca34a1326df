//! Runs one file operation as blocking system calls, on a worker thread (`pool.rs`). The submitting thread first converts its
//! `Op` into a `Call`, which has a raw descriptor and C strings, so that the worker needs no access to the table of open files.
//!
//! A *bounce buffer* is block-aligned memory into which bytes are copied before they are written with `O_DIRECT`.

use crate::io::disk::calls::{DIRECTORY_PERMISSIONS, FILE_PERMISSIONS, c_string, iovec, open_flags};
use crate::io::disk::direct_io::{BOUNCE_BUFFER_SIZE, copy_to, take_front};
use crate::io::error::{checked, retry_on_eintr};
use crate::io::{AlignedBuffer, IoError, IoResult, Op, ReadAheadOp, SharedSlice, size_of_slices};
use std::collections::VecDeque;
use std::ffi::CString;
use std::os::fd::RawFd;

/// An operation with everything that a worker thread needs to run it.
pub(in crate::io) enum Call {
    Open { path: CString, flags: libc::c_int },
    Close { descriptor: RawFd },
    Read { descriptor: RawFd, position: u64, target: SharedSlice },
    ReadAhead { descriptor: RawFd, read_ahead: ReadAheadOp },
    Write { descriptor: RawFd, position: u64, slices: Vec<SharedSlice>, is_durable: bool },
    DirectWrite { descriptor: RawFd, position: u64, slices: Vec<SharedSlice> },
    Copy { slices: Vec<SharedSlice>, target: SharedSlice },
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
    pub is_directory: bool,
}

impl Call {
    /// Converts an operation. Callers build `Close` themselves, once the file has no operations in flight.
    pub fn new(op: Op, file: Option<FileTarget>) -> IoResult<Self> {
        let is_directory = file.as_ref().is_some_and(|file| file.is_directory);
        let descriptor = file.map(|file| file.descriptor).ok_or(IoError::BAD_FILE);
        Ok(match op {
            Op::Open { path, mode } => Self::Open { path: c_string(&path)?, flags: open_flags(mode) | libc::O_CLOEXEC },
            Op::Close { .. } => Self::Close { descriptor: descriptor? },
            Op::Read { position, target, .. } => Self::Read { descriptor: descriptor?, position, target },
            Op::ReadAhead { read_ahead, .. } => Self::ReadAhead { descriptor: descriptor?, read_ahead },
            Op::Write { position, slices, is_durable, .. } => {
                Self::Write { descriptor: descriptor?, position, slices, is_durable }
            }
            Op::DirectWrite { position, slices, .. } => Self::DirectWrite { descriptor: descriptor?, position, slices },
            Op::Sync { .. } => Self::Sync { descriptor: descriptor?, is_directory },
            Op::StartWriteback { position, size, .. } => Self::StartWriteback { descriptor: descriptor?, position, size },
            Op::Allocate { position, size, .. } => Self::Allocate { descriptor: descriptor?, position, size },
            Op::SetSize { size, .. } => Self::SetSize { descriptor: descriptor?, size },
            Op::MakeDir { path } => Self::MakeDir { path: c_string(&path)? },
            Op::Rename { from, to } => Self::Rename { from: c_string(&from)?, to: c_string(&to)? },
            Op::Unlink { path } => Self::Unlink { path: c_string(&path)? },
            Op::RemoveDir { path } => Self::RemoveDir { path: c_string(&path)? },
        })
    }

    /// Runs the call, blocking the thread. Adds the number of system calls made to `count`. `iovecs` is scratch space.
    pub(super) fn run(&self, iovecs: &mut Vec<libc::iovec>, count: &mut u64) -> IoResult<u64> {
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
                checked(unsafe { libc::close(*descriptor) }).map(|_| 0)
            }
            Self::Read { descriptor, position, target } => {
                call(&|| unsafe { libc::pread(*descriptor, target.pointer().cast(), target.size(), *position as libc::off_t) })
            }
            Self::ReadAhead { descriptor, read_ahead } => read_ahead.run(*descriptor, count).map(|()| 0),
            Self::Write { descriptor, position, slices, is_durable } => {
                iovecs.extend(slices.iter().map(iovec));
                let (pointer, iovec_count) = (iovecs.as_ptr(), iovecs.len() as libc::c_int);
                let written = call(&|| unsafe { libc::pwritev(*descriptor, pointer, iovec_count, *position as libc::off_t) })?;
                if *is_durable && written == size_of_slices(slices) as u64 {
                    call(&|| unsafe { libc::fdatasync(*descriptor) as libc::ssize_t })?;
                }
                Ok(written)
            }
            Self::DirectWrite { descriptor, position, slices } => write_direct(*descriptor, *position, slices, count),
            // The target is a part of a bounce buffer that only this call uses.
            Self::Copy { slices, target } => Ok(unsafe { copy_to(target, slices) } as u64),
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

/// Writes whole blocks through this thread's bounce buffer. Returns the bytes written, which are fewer after a short write.
fn write_direct(descriptor: RawFd, position: u64, slices: &[SharedSlice], count: &mut u64) -> IoResult<u64> {
    thread_local!(static BOUNCE_BUFFER: AlignedBuffer = AlignedBuffer::new(BOUNCE_BUFFER_SIZE));
    let buffer = BOUNCE_BUFFER.with(|buffer| buffer.io_slice(0, BOUNCE_BUFFER_SIZE));
    let (mut rest, mut written): (VecDeque<SharedSlice>, u64) = (slices.iter().cloned().collect(), 0);
    while !rest.is_empty() {
        // SAFETY: only this thread uses the buffer.
        let size = unsafe { copy_to(&buffer, &take_front(&mut rest, BOUNCE_BUFFER_SIZE)) };
        let at = (position + written) as libc::off_t;
        // SAFETY: the descriptor stays open until the file's last operation completes, and the buffer has `size` bytes.
        let part = retry_on_eintr(count, || unsafe { libc::pwrite(descriptor, buffer.pointer().cast(), size, at) })?;
        written += part;
        if part < size as u64 {
            break;
        }
    }
    Ok(written)
}

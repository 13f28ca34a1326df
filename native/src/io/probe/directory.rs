//! Finds out what a data directory's file system offers, for `millrace doctor`: free space, direct I/O and its alignment, and
//! whether the kernel reports cached pages. A running node also uses `space` to watch its free space, and `hold_space` to reserve
//! some.

use crate::io::error::checked;
use crate::io::{AlignedBuffer, BLOCK_SIZE, IoError, IoResult, SharedFile};
use std::ffi::CString;
use std::fs::{self, File, OpenOptions};
use std::os::fd::AsRawFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::process;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DirectoryProbe {
    /// Bytes available to an unprivileged process.
    pub free_size: u64,
    pub total_size: u64,
    /// The result of writing one block with O_DIRECT.
    pub direct: IoResult<()>,
    /// The O_DIRECT alignment that statx reports for memory and positions. `None` if the kernel (before 6.1) or file system
    /// does not report it.
    pub direct_alignment: Option<DirectAlignment>,
    /// Whether the kernel reports page cache residency (cachestat, since Linux 6.5).
    pub reports_residency: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DirectAlignment {
    pub memory: u32,
    pub position: u32,
}

/// Probes the directory's file system. Fails if no file can be created there.
pub fn probe_directory(directory: &Path) -> IoResult<DirectoryProbe> {
    let scratch = ScratchFile::create(directory)?;
    let (free_size, total_size) = space(directory)?;
    Ok(DirectoryProbe {
        free_size,
        total_size,
        direct: write_direct(scratch.path()),
        direct_alignment: direct_alignment(&scratch.file),
        reports_residency: reports_residency(&scratch),
    })
}

fn reports_residency(scratch: &ScratchFile) -> bool {
    let is_written = scratch.file.write_all_at(&[0; BLOCK_SIZE], 0).is_ok();
    is_written && SharedFile::open(scratch.path()).is_ok_and(|file| file.is_resident(0, BLOCK_SIZE))
}

/// A temporary file in a directory that may hold data. Its name cannot be mistaken for a data file, and it is removed on drop.
pub(super) struct ScratchFile {
    path: PathBuf,
    file: File,
}

impl ScratchFile {
    pub(super) fn create(directory: &Path) -> IoResult<Self> {
        let path = directory.join(format!(".millrace-doctor-{}", process::id()));
        let file = OpenOptions::new().write(true).create(true).truncate(true).open(&path)?;
        Ok(Self { path, file })
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }
}

impl Drop for ScratchFile {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.path);
    }
}

/// The file system's available bytes (for an unprivileged process) and total bytes.
pub fn space(directory: &Path) -> IoResult<(u64, u64)> {
    let path = CString::new(directory.as_os_str().as_bytes()).map_err(|_| IoError::INVALID)?;
    // SAFETY: statvfs contains only integers, so all zeroes is a valid value.
    let mut stats: libc::statvfs = unsafe { std::mem::zeroed() };
    // SAFETY: the NUL-terminated path and the statvfs struct both outlive the call.
    checked(unsafe { libc::statvfs(path.as_ptr(), &raw mut stats) })?;
    Ok((stats.f_bavail * stats.f_frsize, stats.f_blocks * stats.f_frsize))
}

/// Creates an empty file that holds `size` bytes of disk space.
///
/// # Errors
/// Fails if the disk is full or cannot preallocate.
pub fn hold_space(path: &Path, size: i64) -> IoResult<()> {
    let file = OpenOptions::new().append(true).create(true).open(path)?;
    // SAFETY: the descriptor is open, and the call takes no pointers.
    checked(unsafe { libc::fallocate(file.as_raw_fd(), libc::FALLOC_FL_KEEP_SIZE, 0, size) })?;
    Ok(())
}

fn write_direct(path: &Path) -> IoResult<()> {
    let file = OpenOptions::new().write(true).custom_flags(libc::O_DIRECT).open(path)?;
    let block = AlignedBuffer::new(BLOCK_SIZE);
    Ok(file.write_all_at(block.bytes(), 0)?)
}

fn direct_alignment(file: &File) -> Option<DirectAlignment> {
    // SAFETY: statx contains only integers, so all zeroes is a valid value.
    let mut stats: libc::statx = unsafe { std::mem::zeroed() };
    // SAFETY: the descriptor is open, the empty NUL-terminated path is allowed by AT_EMPTY_PATH, and the struct has the
    // right type.
    let status =
        unsafe { libc::statx(file.as_raw_fd(), c"".as_ptr(), libc::AT_EMPTY_PATH, libc::STATX_DIOALIGN, &raw mut stats) };
    let is_reported = status == 0 && stats.stx_mask & libc::STATX_DIOALIGN != 0 && stats.stx_dio_offset_align > 0;
    is_reported.then_some(DirectAlignment { memory: stats.stx_dio_mem_align, position: stats.stx_dio_offset_align })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn temporary_directory(name: &str) -> PathBuf {
        let path = std::env::temp_dir().join(format!("millrace-probe-{name}-{}", process::id()));
        fs::create_dir_all(&path).unwrap();
        path
    }

    #[test]
    fn probing_a_writable_directory_leaves_no_files() {
        let directory = temporary_directory("writable");
        let probe = probe_directory(&directory).unwrap();
        assert!(probe.total_size >= probe.free_size && probe.total_size > 0, "{probe:?}");
        assert_eq!(fs::read_dir(&directory).unwrap().count(), 0);
        fs::remove_dir(&directory).unwrap();
    }

    #[test]
    fn the_block_size_satisfies_the_reported_alignment() {
        let directory = temporary_directory("alignment");
        let probe = probe_directory(&directory).unwrap();
        if let (Ok(()), Some(alignment)) = (probe.direct, probe.direct_alignment) {
            assert_eq!(BLOCK_SIZE as u32 % alignment.memory, 0, "{probe:?}");
            assert_eq!(BLOCK_SIZE as u32 % alignment.position, 0, "{probe:?}");
        }
        fs::remove_dir(&directory).unwrap();
    }

    #[test]
    fn a_missing_directory_returns_an_error() {
        assert_eq!(probe_directory(Path::new("/proc/self/nothing")), Err(IoError::NOT_FOUND));
        assert!(probe_directory(Path::new("has\0zero")).is_err());
    }
}

//! Conversions from this module's types to system call arguments.

use crate::io::{IoError, IoResult, OpenMode, SharedSlice};
use std::ffi::CString;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

/// Read and write for the owner, read for the group and nothing for others, because the log contains client data.
pub(in crate::io) const FILE_PERMISSIONS: libc::mode_t = 0o640;
pub(in crate::io) const DIRECTORY_PERMISSIONS: libc::mode_t = 0o750;

pub(in crate::io) fn open_flags(mode: OpenMode) -> libc::c_int {
    match mode {
        OpenMode::Read => libc::O_RDONLY,
        OpenMode::Write => libc::O_RDWR | libc::O_CREAT,
        OpenMode::CreateNew => libc::O_RDWR | libc::O_CREAT | libc::O_EXCL,
        OpenMode::Direct => libc::O_RDWR | libc::O_CREAT | libc::O_DIRECT,
        OpenMode::Directory => libc::O_RDONLY | libc::O_DIRECTORY,
    }
}

pub(in crate::io) fn c_string(path: &Path) -> IoResult<CString> {
    CString::new(path.as_os_str().as_bytes()).map_err(|_| IoError::INVALID)
}

pub(in crate::io) fn iovec(slice: &SharedSlice) -> libc::iovec {
    libc::iovec { iov_base: slice.pointer().cast(), iov_len: slice.size() }
}

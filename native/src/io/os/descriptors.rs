use crate::io::error::{IoResult, checked};

/// The maximum number of files and sockets that this process may have open (RLIMIT_NOFILE).
#[must_use]
pub fn descriptors_max() -> usize {
    let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: `limit` is a writable rlimit.
    unsafe { libc::getrlimit(libc::RLIMIT_NOFILE, &mut limit) };
    usize::try_from(limit.rlim_cur).unwrap_or(usize::MAX)
}

/// Returns a new descriptor for the same open file or socket, which stays open when the original is closed.
pub fn duplicate_descriptor(descriptor: i32) -> IoResult<i32> {
    // SAFETY: fcntl touches no memory, and fails with EBADF if the descriptor is not open.
    checked(unsafe { libc::fcntl(descriptor, libc::F_DUPFD_CLOEXEC, 0) })
}

//! Wrappers around libc: the kernel's clocks and counters, and the system calls that the bare loops use.
#![allow(unsafe_code)]

use std::ffi::CString;
use std::fs::File;
use std::os::fd::{AsRawFd, FromRawFd, RawFd};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::time::Duration;

/// Returns the user and system time of this process, including exited threads and I/O workers.
#[must_use]
pub fn process_times() -> (Duration, Duration) {
    let usage = usage_of(libc::RUSAGE_SELF);
    (duration_of(usage.ru_utime), duration_of(usage.ru_stime))
}

/// Returns the user plus system time of the children that have been waited for.
#[must_use]
pub fn exited_children_time() -> Duration {
    let usage = usage_of(libc::RUSAGE_CHILDREN);
    duration_of(usage.ru_utime) + duration_of(usage.ru_stime)
}

fn usage_of(target: libc::c_int) -> libc::rusage {
    // SAFETY: `rusage` is plain data for which all zeroes is valid, and the call fills it in.
    unsafe {
        let mut usage: libc::rusage = std::mem::zeroed();
        libc::getrusage(target, &raw mut usage);
        usage
    }
}

fn duration_of(time: libc::timeval) -> Duration {
    Duration::new(time.tv_sec as u64, time.tv_usec as u32 * 1000)
}

const CONTROL_NAME_SIZE: usize = 16;

/// # Panics
/// If no congestion control of this name is available to unprivileged processes.
pub fn choose_congestion_control(socket: &impl AsRawFd, name: &str) {
    // SAFETY: `name` is readable for the length that is passed.
    let set = unsafe {
        libc::setsockopt(socket.as_raw_fd(), libc::IPPROTO_TCP, libc::TCP_CONGESTION, name.as_ptr().cast(), name.len() as u32)
    };
    assert_eq!(set, 0, "{name}: {}", std::io::Error::last_os_error());
}

/// # Panics
/// If the socket is not a TCP socket.
#[must_use]
pub fn congestion_control_of(socket: &impl AsRawFd) -> String {
    let (mut name, mut size) = ([0u8; CONTROL_NAME_SIZE], CONTROL_NAME_SIZE as u32);
    // SAFETY: `name` is writable for `size` bytes.
    let got = unsafe {
        libc::getsockopt(socket.as_raw_fd(), libc::IPPROTO_TCP, libc::TCP_CONGESTION, name.as_mut_ptr().cast(), &raw mut size)
    };
    assert_eq!(got, 0, "TCP_CONGESTION: {}", std::io::Error::last_os_error());
    String::from_utf8_lossy(&name).trim_end_matches('\0').to_owned()
}

/// Opens or creates a file with `O_DIRECT`.
///
/// # Panics
/// On failure, like all bare loop code: a failed measurement has no result.
#[must_use]
pub fn open_direct(path: &Path) -> File {
    let path = CString::new(path.as_os_str().as_bytes()).expect("the path contains a NUL byte");
    // SAFETY: the string outlives the call, and nothing else owns the new descriptor.
    unsafe {
        let descriptor = libc::open(path.as_ptr(), libc::O_RDWR | libc::O_CREAT | libc::O_DIRECT | libc::O_CLOEXEC, 0o644);
        assert!(descriptor >= 0, "open {path:?}: {}", std::io::Error::last_os_error());
        File::from_raw_fd(descriptor)
    }
}

pub fn write_vectored(file: &File, iovecs: &[libc::iovec], position: u64) {
    let size: usize = iovecs.iter().map(|iovec| iovec.iov_len).sum();
    // SAFETY: callers pass iovecs whose buffers outlive the call.
    let count = unsafe { libc::pwritev(file.as_raw_fd(), iovecs.as_ptr(), iovecs.len() as i32, position as i64) };
    assert_eq!(count, size as isize, "pwritev: {}", std::io::Error::last_os_error());
}

/// Drops the file's clean pages, so that the next read is cold. Dirty pages stay.
pub fn drop_cached_pages(file: &File) {
    // SAFETY: the call takes no pointers and affects only this file's cached pages.
    unsafe { libc::posix_fadvise(file.as_raw_fd(), 0, 0, libc::POSIX_FADV_DONTNEED) };
}

/// Writes back the dirty pages of earlier measurements, so that they do not affect the next one.
pub fn sync_filesystem(directory: &Path) {
    let file = File::open(directory).expect("failed to open the benchmark directory");
    // SAFETY: `file` keeps the descriptor open during the call.
    unsafe { libc::syncfs(file.as_raw_fd()) };
}

/// Raises the descriptor limit to its hard maximum, because the bare loops keep one file open per partition.
pub fn raise_descriptor_limit() {
    let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: `limit` is a valid struct that the first call fills and the second reads.
    unsafe {
        libc::getrlimit(libc::RLIMIT_NOFILE, &raw mut limit);
        limit.rlim_cur = limit.rlim_max;
        libc::setrlimit(libc::RLIMIT_NOFILE, &raw const limit);
    }
}

pub fn kill(process: u32) {
    // SAFETY: the process is our child and has not been waited for, so its id cannot have been reused.
    unsafe { libc::kill(process as i32, libc::SIGKILL) };
}

#[must_use]
pub fn raw(file: &File) -> RawFd {
    file.as_raw_fd()
}

/// Blocks until the descriptor is readable or the timeout expires.
pub fn await_readable(descriptor: RawFd, time_max: Duration) {
    let mut poll = libc::pollfd { fd: descriptor, events: libc::POLLIN, revents: 0 };
    let timeout = libc::timespec { tv_sec: time_max.as_secs() as i64, tv_nsec: i64::from(time_max.subsec_nanos()) };
    // SAFETY: the single `pollfd` and the timeout both outlive the call.
    unsafe { libc::ppoll(&raw mut poll, 1, &raw const timeout, std::ptr::null()) };
}

use std::fmt;

/// An errno, kept as a number so that all implementations, including the simulator, report the same errors.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct IoError(pub i32);

pub type IoResult<T> = Result<T, IoError>;

impl IoError {
    pub const NOT_FOUND: Self = Self(libc::ENOENT);
    pub const EXISTS: Self = Self(libc::EEXIST);
    pub const NO_SPACE: Self = Self(libc::ENOSPC);
    pub const MEDIA: Self = Self(libc::EIO);
    pub const WOULD_BLOCK: Self = Self(libc::EAGAIN);
    pub const NOT_EMPTY: Self = Self(libc::ENOTEMPTY);
    pub const INVALID: Self = Self(libc::EINVAL);
    pub const BAD_FILE: Self = Self(libc::EBADF);
    /// The operation was cancelled by its requester.
    pub const CANCELLED: Self = Self(libc::ECANCELED);
    /// Simulated power loss: nothing reaches the disk any more.
    pub const POWER_LOST: Self = Self(libc::ENODEV);
    /// A write that ended early. The kernel reports it as success with a smaller count.
    pub const SHORT_WRITE: Self = Self(libc::EMSGSIZE);
    pub const OUT_OF_FILES: Self = Self(libc::EMFILE);
    pub const UNEXPECTED_END: Self = Self(libc::ENODATA);

    /// The errno of the last failed system call on this thread.
    #[must_use]
    pub fn last() -> Self {
        std::io::Error::last_os_error().into()
    }

    #[must_use]
    pub fn is_no_space(self) -> bool {
        matches!(self.0, libc::ENOSPC | libc::EDQUOT | libc::EFBIG)
    }

    /// Whether the process or the machine has too many open files. This can be transient. Only an open reports it, never a
    /// write or a sync.
    #[must_use]
    pub fn is_out_of_files(self) -> bool {
        self == Self::OUT_OF_FILES || self.0 == libc::ENFILE
    }

    /// Whether a resource (disk space or descriptors) is exhausted while the disk itself is healthy.
    #[must_use]
    pub fn is_transient(self) -> bool {
        self.is_no_space() || self.is_out_of_files()
    }

    /// Whether the device has failed or the file system has given up on it. No change of path, permissions or settings would
    /// help.
    #[must_use]
    pub fn is_device_failure(self) -> bool {
        let device_gone = [libc::ENODEV, libc::ENXIO, libc::ENOMEDIUM];
        // ext4 remounts read-only after an error in its journal.
        self.is_unreadable() || device_gone.contains(&self.0) || self.0 == libc::EROFS || self == Self::SHORT_WRITE
    }

    /// Whether a read failed because the stored data is lost. The rest of the disk may still be healthy.
    #[must_use]
    pub fn is_unreadable(self) -> bool {
        // For a bad sector, Linux returns EIO on buffered reads and ENODATA on direct reads.
        matches!(self.0, libc::EIO | libc::ENODATA | libc::EILSEQ | libc::EREMOTEIO | libc::EUCLEAN | libc::EBADMSG)
    }
}

impl fmt::Display for IoError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", std::io::Error::from_raw_os_error(self.0))
    }
}

impl fmt::Debug for IoError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "IoError({}: {})", self.0, self)
    }
}

impl std::error::Error for IoError {}

impl From<std::io::Error> for IoError {
    fn from(error: std::io::Error) -> Self {
        Self(error.raw_os_error().unwrap_or(libc::EIO))
    }
}

/// Converts the result of a system call, which is negative if the call has set `errno`.
pub(super) fn checked<T: Default + PartialOrd>(result: T) -> IoResult<T> {
    if result < T::default() { Err(IoError::last()) } else { Ok(result) }
}

/// Runs a system call, retrying on EINTR, and adds each attempt to `count`.
pub(super) fn retry_on_eintr(count: &mut u64, attempt: impl Fn() -> libc::ssize_t) -> IoResult<u64> {
    loop {
        *count += 1;
        match checked(attempt()) {
            Err(IoError(libc::EINTR)) => {}
            result => return result.map(|value| value as u64),
        }
    }
}

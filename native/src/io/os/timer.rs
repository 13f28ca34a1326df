use crate::io::IoResult;
use crate::io::error::checked;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd, RawFd};
use std::time::Duration;

/// A timerfd: a descriptor that becomes readable when the timer expires, for event loops that poll descriptors.
pub struct Timer(OwnedFd);

impl Timer {
    pub fn new() -> IoResult<Self> {
        // SAFETY: no memory is passed.
        let fd = checked(unsafe { libc::timerfd_create(libc::CLOCK_MONOTONIC, libc::TFD_CLOEXEC | libc::TFD_NONBLOCK) })?;
        // SAFETY: the descriptor was just created and has no other owner.
        Ok(Self(unsafe { OwnedFd::from_raw_fd(fd) }))
    }

    /// Arms the timer to fire once, replacing any earlier setting.
    pub fn set(&self, after: Duration) {
        // A zero value would disarm the timer.
        let after = after.max(Duration::from_nanos(1));
        let none = libc::timespec { tv_sec: 0, tv_nsec: 0 };
        let it_value = libc::timespec { tv_sec: after.as_secs() as libc::time_t, tv_nsec: after.subsec_nanos().into() };
        let time = libc::itimerspec { it_interval: none, it_value };
        // SAFETY: `time` is a readable itimerspec, and the output pointer may be null.
        let result = unsafe { libc::timerfd_settime(self.0.as_raw_fd(), 0, &raw const time, std::ptr::null_mut()) };
        assert_eq!(result, 0, "timerfd_settime failed");
    }
}

impl AsRawFd for Timer {
    fn as_raw_fd(&self) -> RawFd {
        self.0.as_raw_fd()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::EventFd;

    #[test]
    fn becomes_readable_once_per_expiry() {
        let timer = Timer::new().unwrap();
        let event = EventFd::duplicate(timer.as_raw_fd()).unwrap();
        assert!(!event.wait(0));
        timer.set(Duration::from_secs(3600));
        assert!(!event.wait(0));
        timer.set(Duration::ZERO);
        assert!(event.wait(5_000) && event.drain() && !event.drain());
    }
}

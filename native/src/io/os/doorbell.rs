use crate::io::error::checked;
use crate::io::{IoError, IoResult, duplicate_descriptor};
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd, RawFd};
use std::sync::atomic::{AtomicBool, Ordering};

/// Waits up to `timeout_ms` for the descriptor to become readable. Retries if a signal interrupts the wait.
pub(in crate::io) fn is_readable_within(fd: RawFd, timeout_ms: i32) -> bool {
    let mut poll = libc::pollfd { fd, events: libc::POLLIN, revents: 0 };
    loop {
        // SAFETY: the pointer refers to exactly one pollfd.
        let count = unsafe { libc::poll(&raw mut poll, 1, timeout_ms) };
        if count >= 0 || IoError::last() != IoError(libc::EINTR) {
            return count == 1;
        }
    }
}

/// An eventfd: a counter that makes a descriptor readable.
pub struct EventFd(OwnedFd);

impl EventFd {
    pub fn new() -> IoResult<Self> {
        // SAFETY: no memory is passed.
        let fd = checked(unsafe { libc::eventfd(0, libc::EFD_CLOEXEC | libc::EFD_NONBLOCK) })?;
        // SAFETY: the descriptor was just created and has no other owner.
        Ok(Self(unsafe { OwnedFd::from_raw_fd(fd) }))
    }

    /// Duplicates an eventfd that is owned elsewhere, so that either descriptor may be closed first.
    pub fn duplicate(fd: RawFd) -> IoResult<Self> {
        // SAFETY: the descriptor was just created and has no other owner.
        Ok(Self(unsafe { OwnedFd::from_raw_fd(duplicate_descriptor(fd)?) }))
    }

    pub fn signal(&self) {
        let one = 1u64.to_ne_bytes();
        // SAFETY: the buffer has eight readable bytes.
        let count = unsafe { libc::write(self.0.as_raw_fd(), one.as_ptr().cast(), one.len()) };
        // EAGAIN means that the counter is full, so the descriptor is already readable.
        assert!(count == 8 || IoError::last() == IoError::WOULD_BLOCK, "failed to signal an eventfd");
    }

    /// Blocks until signalled or until `timeout_ms` has passed, and returns whether it was signalled. For threads without an
    /// event loop.
    #[must_use]
    pub fn wait(&self, timeout_ms: i32) -> bool {
        is_readable_within(self.0.as_raw_fd(), timeout_ms)
    }

    /// Resets the counter; true if it had been signalled.
    pub fn drain(&self) -> bool {
        let mut counter = [0u8; 8];
        // SAFETY: the buffer has eight writable bytes.
        unsafe { libc::read(self.0.as_raw_fd(), counter.as_mut_ptr().cast(), counter.len()) == 8 }
    }
}

impl AsRawFd for EventFd {
    fn as_raw_fd(&self) -> RawFd {
        self.0.as_raw_fd()
    }
}

/// Wakes one thread from any other thread. The sleeping thread polls the descriptor, and threads with work for it call
/// `ring`. Share it through an `Arc`: if the descriptor were closed while another thread still rings, its number might
/// already belong to another file.
///
/// All rings between two acknowledgements cost a single system call. An acknowledgement drains the eventfd first and clears
/// the flag second. In the opposite order, a ring between the two steps would be drained with the flag still set, and no
/// later ring would signal.
pub struct Doorbell {
    event: crate::io::EventFd,
    is_rung: AtomicBool,
}

impl Doorbell {
    pub fn new() -> IoResult<Self> {
        Ok(Self { event: crate::io::EventFd::new()?, is_rung: AtomicBool::new(false) })
    }

    pub fn ring(&self) {
        if !self.is_rung.swap(true, Ordering::AcqRel) {
            self.event.signal();
        }
    }

    /// Called by the woken thread before it looks for work. Everything written before a ring is visible after this call.
    pub fn acknowledge(&self) -> bool {
        self.event.drain();
        self.is_rung.swap(false, Ordering::AcqRel)
    }

    #[must_use]
    pub fn event(&self) -> &crate::io::EventFd {
        &self.event
    }
}

#[cfg(all(test, not(feature = "loom")))]
mod tests {
    use super::*;

    #[test]
    fn multiple_rings_coalesce_into_one_wakeup() {
        let bell = Doorbell::new().unwrap();
        assert!(!bell.event().wait(0));
        bell.ring();
        bell.ring();
        assert!(bell.event().wait(0));
        assert!(bell.acknowledge());
        assert!(!bell.event().wait(0));
        assert!(!bell.acknowledge());
        bell.ring();
        assert!(bell.event().wait(0));
    }

    #[test]
    fn a_duplicate_outlives_the_original() {
        let event = EventFd::new().unwrap();
        let copy = EventFd::duplicate(event.as_raw_fd()).unwrap();
        event.signal();
        drop(event);
        assert!(copy.drain());
        assert!(!copy.drain());
        assert_eq!(EventFd::duplicate(-1).err(), Some(IoError::BAD_FILE));
    }

    // Rings at uneven intervals so that they hit every point of the acknowledgement.
    #[test]
    fn no_ring_is_lost_between_two_threads() {
        const ROUNDS: u64 = 100_000;
        let bell = Doorbell::new().unwrap();
        let done = std::sync::atomic::AtomicU64::new(0);
        std::thread::scope(|scope| {
            scope.spawn(|| {
                for round in 1..=ROUNDS {
                    done.store(round, Ordering::Relaxed);
                    bell.ring();
                    (0..round % 200).for_each(|_| std::hint::spin_loop());
                }
            });
            let mut seen = 0;
            while seen < ROUNDS {
                assert!(bell.event().wait(5_000), "the ring after {seen} was lost");
                bell.acknowledge();
                seen = done.load(Ordering::Relaxed);
            }
        });
    }
}

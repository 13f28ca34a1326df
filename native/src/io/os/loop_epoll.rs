use std::os::fd::RawFd;

const EVENTS_MAX: usize = 16;

/// Of an epoll, which descriptors have news; as far as the epoll notes descriptors with what it polls, which an event loop's does.
pub struct ReadyDescriptors {
    events: [libc::epoll_event; EVENTS_MAX],
    count: usize,
}

impl ReadyDescriptors {
    /// Waits so long at most; none after that, or when a signal came.
    #[must_use]
    pub fn wait(epoll: RawFd, bound_ms: i32) -> Self {
        let mut events = [libc::epoll_event { events: 0, u64: 0 }; EVENTS_MAX];
        // SAFETY: room for so many events; a descriptor that is no epoll is reported.
        let count = unsafe { libc::epoll_wait(epoll, events.as_mut_ptr(), EVENTS_MAX as i32, bound_ms) };
        Self { events, count: usize::try_from(count).unwrap_or(0) }
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// What is noted may be more than a descriptor, which is the lower half then.
    pub fn iter(&self) -> impl Iterator<Item = RawFd> + '_ {
        self.events[..self.count].iter().map(|event| event.u64 as RawFd)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::EventFd;
    use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};

    #[test]
    fn those_with_news_are_named() {
        // SAFETY: a descriptor just made, owned by nobody else.
        let epoll = unsafe { OwnedFd::from_raw_fd(libc::epoll_create1(libc::EPOLL_CLOEXEC)) };
        let [quiet, loud] = [(); 2].map(|()| EventFd::new().unwrap());
        for event in [&quiet, &loud] {
            let fd = event.as_raw_fd();
            let mut noted = libc::epoll_event { events: libc::EPOLLIN as u32, u64: 7 << 32 | fd as u64 };
            // SAFETY: one readable event.
            assert_eq!(unsafe { libc::epoll_ctl(epoll.as_raw_fd(), libc::EPOLL_CTL_ADD, fd, &raw mut noted) }, 0);
        }
        assert!(ReadyDescriptors::wait(epoll.as_raw_fd(), 0).is_empty());
        loud.signal();
        assert_eq!(ReadyDescriptors::wait(epoll.as_raw_fd(), 5000).iter().collect::<Vec<_>>(), [loud.as_raw_fd()]);
    }
}

//! Spreads the connections of a port evenly over the threads that listen on it.
//!
//! SO_REUSEPORT picks a thread by a hash. With four connections for each of 32 threads, one gets about nine, and it limits the
//! node. So the thread that has accepted a connection passes it to the one that has served fewest, before any byte is read. The
//! kernel's choice breaks ties, because a fixed order would put every second connection of each client on the same threads.

use crate::io::socket::{SocketId, SocketNumber, Sockets};
use crate::io::{EventFd, IoResult, lock};
use std::collections::VecDeque;
use std::net::SocketAddr;
use std::os::fd::{AsRawFd, OwnedFd};
use std::sync::{Arc, Mutex};

/// A thread that has not taken this many passed connections may be stalled, and gets no more.
const PASSED_MAX: usize = 16;

pub(super) struct ListeningThread {
    /// The connections that the thread has ever opened on this port. HTTP connections are handed on to JavaScript's server, so a
    /// count of the open ones would stay low and send all HTTP to one thread.
    served_count: usize,
    passed: VecDeque<(OwnedFd, SocketAddr)>,
    /// Set when connections were closed while they waited for this thread. The thread gets no new ones until it accepts again.
    is_stalled: bool,
    /// Makes the thread's listener readable. It is edge-triggered, and never read.
    event: EventFd,
}

impl ListeningThread {
    fn is_responsive(&self) -> bool {
        !self.is_stalled && self.passed.len() < PASSED_MAX
    }

    fn take_passed(&mut self) -> Option<(OwnedFd, SocketAddr)> {
        self.is_stalled = false;
        self.passed.pop_front()
    }
}

/// The threads that listen on one port. A thread that has stopped listening leaves `None`.
pub(super) type ListeningThreads = Arc<Mutex<Vec<Option<ListeningThread>>>>;

pub(super) fn close_passed(threads: &ListeningThreads) {
    for thread in lock(threads).iter_mut().flatten() {
        thread.is_stalled |= !thread.passed.is_empty();
        thread.passed.clear();
    }
}

/// One thread's handle on a port that several threads listen on.
pub(super) struct SharedPort {
    threads: ListeningThreads,
    own: usize,
}

impl SharedPort {
    pub fn join(threads: ListeningThreads, sockets: &mut dyn Sockets, listener: SocketNumber) -> IoResult<Self> {
        let event = EventFd::new()?;
        sockets.watch(SocketId(event.as_raw_fd()), listener)?;
        let mut all = lock(&threads);
        all.push(Some(ListeningThread { served_count: 0, passed: VecDeque::new(), is_stalled: false, event }));
        Ok(Self { own: all.len() - 1, threads: Arc::clone(&threads) })
    }

    /// Like `Sockets::accept`, but `None` if the connection went to another thread.
    pub fn accept(&self, sockets: &mut dyn Sockets, listener: SocketId) -> IoResult<Option<(SocketId, SocketAddr)>> {
        if let Some((descriptor, peer)) = self.change_own(ListeningThread::take_passed) {
            // This fails if the peer has already reset the connection.
            return Ok(sockets.adopt(descriptor).ok().map(|socket| (socket, peer)));
        }
        let (socket, peer) = sockets.accept(listener)?;
        let mut threads = lock(&self.threads);
        let (before, from_own) = threads.split_at_mut(self.own);
        let responsive = from_own.iter_mut().chain(before).flatten().enumerate().filter(|(_, each)| each.is_responsive());
        // The list starts with this thread, so index 0 means that it keeps the connection, as it does in a tie.
        let Some((1.., other)) = responsive.min_by_key(|(_, each)| each.served_count + each.passed.len()) else {
            return Ok(Some((socket, peer)));
        };
        other.passed.push_back((sockets.detach(socket).expect("a new socket has no TLS session"), peer));
        other.event.signal();
        Ok(None)
    }

    pub fn on_opened(&self) {
        self.change_own(|own| own.served_count += 1);
    }

    fn change_own<T>(&self, change: impl FnOnce(&mut ListeningThread) -> T) -> T {
        change(lock(&self.threads)[self.own].as_mut().expect("a thread listens until its port is dropped"))
    }
}

impl Drop for SharedPort {
    /// Closes the connections that were passed to this thread, as closing a listener does with its backlog.
    fn drop(&mut self) {
        lock(&self.threads)[self.own] = None;
    }
}

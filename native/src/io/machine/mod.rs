//! The kernel of a simulated machine: its clock, descriptors, sockets and disk. With the `simulation` feature, `io` exports these
//! in place of Linux's, so that whole nodes run unchanged in the cluster simulator (docs/internals/simulator.md).
//!
//! Nothing here decides when anything happens. The simulator's scheduler calls `enter` before it runs an event of a process, and
//! afterwards takes the `Notice`s that say what the process has asked for. All simulated processes share one thread.

mod sockets;

pub use sockets::{acknowledge, deliver, end_input, offer, open_connection, open_sockets, take_input};

use super::disk::sim::{SimDisk, SimIo};
use super::{Io, IoChoice, IoResult, OpenedIo};
use rustc_hash::FxHashMap;
use sockets::{Connection, Epoll, Listener};
use std::cell::RefCell;
use std::os::fd::{AsRawFd, RawFd};
use std::path::Path;
use std::time::Duration;

/// What a process has asked of its machine, or what has happened to it, during one event.
pub enum Notice {
    /// The descriptor has become readable.
    Readable(RawFd),
    /// The timer must be signalled after this delay, which replaces any earlier one.
    Timer(RawFd, Duration),
    /// The disk's next operation completes after this delay.
    DiskDue(Duration),
    Listen(RawFd, u16),
    Send(RawFd, Vec<u8>),
    ShutdownWrite(RawFd),
    Close(RawFd),
}

enum Descriptor {
    /// An eventfd or a timerfd.
    Event {
        is_signalled: bool,
    },
    Epoll(Epoll),
    Listener(Listener),
    Connection(Connection),
}

/// Simulated descriptors start far above the real ones, so that a real system call on one fails.
const DESCRIPTOR_MIN: RawFd = 1 << 24;

#[derive(Default)]
struct Kernel {
    now_ns: u64,
    /// The running process, and the disk of its machine.
    process: u32,
    disk: Option<SimDisk>,
    /// Each descriptor with its process. Numbers are never reused, and an operation on a missing one does nothing. So the objects
    /// of a process that has ended have no effect, whenever the garbage collector drops them.
    descriptors: FxHashMap<RawFd, (u32, Descriptor)>,
    opened_count: RawFd,
    notices: Vec<Notice>,
}

thread_local! {
    static KERNEL: RefCell<Kernel> = RefCell::default();
}

fn with_kernel<T>(work: impl FnOnce(&mut Kernel) -> T) -> T {
    KERNEL.with_borrow_mut(work)
}

impl Kernel {
    fn open(&mut self, descriptor: Descriptor) -> RawFd {
        self.opened_count += 1;
        self.descriptors.insert(DESCRIPTOR_MIN + self.opened_count, (self.process, descriptor));
        DESCRIPTOR_MIN + self.opened_count
    }

    fn get(&mut self, fd: RawFd) -> Option<&mut Descriptor> {
        self.descriptors.get_mut(&fd).map(|(_, descriptor)| descriptor)
    }
}

/// Makes `process` the running one, and completes the operations of its disk that are due.
pub fn enter(process: u32, disk: Option<&SimDisk>, now_ns: u64) {
    with_kernel(|kernel| (kernel.process, kernel.disk, kernel.now_ns) = (process, disk.cloned(), now_ns));
    if let Some(disk) = disk {
        disk.advance(now_ns.saturating_sub(disk.now_ns()));
    }
}

#[must_use]
pub fn take_notices() -> Vec<Notice> {
    with_kernel(|kernel| {
        let delay_ns = kernel.disk.as_ref().and_then(SimDisk::take_new_delay_ns);
        kernel.notices.extend(delay_ns.map(|delay_ns| Notice::DiskDue(Duration::from_nanos(delay_ns))));
        std::mem::take(&mut kernel.notices)
    })
}

/// Closes all descriptors of a process without a notice, and returns them in order. The map's order depends on earlier runs.
#[must_use]
pub fn end_process(process: u32) -> Vec<RawFd> {
    let mut closed: Vec<RawFd> =
        with_kernel(|kernel| kernel.descriptors.extract_if(|_, (owner, _)| *owner == process).map(|(fd, _)| fd).collect());
    closed.sort_unstable();
    closed
}

#[must_use]
pub fn is_readable(fd: RawFd) -> bool {
    with_kernel(|kernel| match kernel.get(fd) {
        Some(Descriptor::Event { is_signalled }) => *is_signalled,
        Some(Descriptor::Epoll(epoll)) => epoll.has_events(),
        _ => false,
    })
}

/// Repeats the notice for a descriptor that is still readable, because an event loop polls by level.
pub fn notify_if_readable(fd: RawFd) {
    if is_readable(fd) {
        with_kernel(|kernel| kernel.notices.push(Notice::Readable(fd)));
    }
}

/// Makes an eventfd or a timer readable.
pub fn signal(fd: RawFd) {
    with_kernel(|kernel| {
        if let Some(Descriptor::Event { is_signalled: is_signalled @ false }) = kernel.get(fd) {
            *is_signalled = true;
            kernel.notices.push(Notice::Readable(fd));
        }
    });
}

/// A point in simulated time.
#[derive(Clone, Copy)]
pub struct Instant(u64);

impl Instant {
    #[must_use]
    pub fn now() -> Self {
        Self(with_kernel(|kernel| kernel.now_ns))
    }

    #[must_use]
    pub fn elapsed(&self) -> Duration {
        Duration::from_nanos(Self::now().0.saturating_sub(self.0))
    }
}

/// A simulated eventfd. It stays open until its process ends.
pub struct EventFd(RawFd);

impl EventFd {
    pub fn new() -> IoResult<Self> {
        Ok(Self(with_kernel(|kernel| kernel.open(Descriptor::Event { is_signalled: false }))))
    }

    pub fn duplicate(fd: RawFd) -> IoResult<Self> {
        Ok(Self(fd))
    }

    pub fn signal(&self) {
        signal(self.0);
    }

    /// Never blocks, because no other thread could signal.
    #[must_use]
    pub fn wait(&self, _timeout_ms: i32) -> bool {
        is_readable(self.0)
    }

    pub fn drain(&self) -> bool {
        with_kernel(|kernel| match kernel.get(self.0) {
            Some(Descriptor::Event { is_signalled }) => std::mem::take(is_signalled),
            _ => false,
        })
    }
}

impl AsRawFd for EventFd {
    fn as_raw_fd(&self) -> RawFd {
        self.0
    }
}

/// A simulated timerfd.
pub struct Timer(EventFd);

impl Timer {
    pub fn new() -> IoResult<Self> {
        EventFd::new().map(Self)
    }

    pub fn set(&self, after: Duration) {
        self.0.drain();
        with_kernel(|kernel| kernel.notices.push(Notice::Timer(self.as_raw_fd(), after)));
    }
}

impl AsRawFd for Timer {
    fn as_raw_fd(&self) -> RawFd {
        self.0.as_raw_fd()
    }
}

fn running_disk() -> SimDisk {
    with_kernel(|kernel| kernel.disk.clone()).expect("a process that opens files has a disk")
}

/// Opens an `Io` on the disk of the running process.
pub fn open_io(_choice: IoChoice) -> Result<OpenedIo, String> {
    let wakeup = EventFd::new().map_err(|error| error.to_string())?;
    Ok(OpenedIo { io: Box::new(SimIo::new(&running_disk()).with_wakeup(wakeup)), why_not_uring: None })
}

#[must_use]
pub fn open_background_io() -> impl Io {
    SimIo::new(&running_disk())
}

pub use open_background_io as open_lookup_io;

#[must_use]
pub fn is_directory(path: &Path) -> bool {
    running_disk().is_directory(path)
}

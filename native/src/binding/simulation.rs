//! Exports the simulated machines (`io::machine`) to the cluster simulator. Only the `simulation` feature builds this module, and
//! test/simulation/runtime/kernel.ts declares its exports.

use super::fast_path::BindingFastPath;
use super::guarded;
use super::poll::{CloseCallback, Poll, PollCallback};
use crate::io::disk::sim::{DiskSnapshot, Fault, FaultPlan, OpKind, SimDisk, SimIo, SimOptions};
use crate::io::machine::{self, Notice};
use crate::io::{AlignedBuffer, FileId, Io, IoError, IoResult, Op, OpenMode};
use napi::bindgen_prelude::{Buffer, Either};
use napi::sys;
use napi_derive::napi;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ffi::{c_int, c_void};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

/// The stand-in for libuv's poll handle.
#[repr(C)]
struct PollHandle {
    data: *mut c_void,
    fd: c_int,
}

thread_local! {
    static WATCHES: RefCell<BTreeMap<c_int, (*mut c_void, PollCallback)>> = RefCell::default();
    /// Handles whose close callback runs after the current event.
    static CLOSING: RefCell<Vec<(*mut c_void, CloseCallback)>> = RefCell::default();
}

/// The functions of libuv that `Poll` uses, on simulated descriptors. Each has the safety contract of its namesake.
pub(super) mod uv {
    use super::{CLOSING, CloseCallback, PollCallback, PollHandle, WATCHES, c_int, c_void, machine, sys};

    pub unsafe fn uv_handle_size(_kind: c_int) -> usize {
        size_of::<PollHandle>()
    }

    pub unsafe fn uv_handle_set_data(handle: *mut c_void, data: *mut c_void) {
        unsafe {
            (*handle.cast::<PollHandle>()).data = data;
        }
    }

    pub unsafe fn uv_handle_get_data(handle: *const c_void) -> *mut c_void {
        unsafe { (*handle.cast::<PollHandle>()).data }
    }

    pub unsafe fn uv_poll_init(_event_loop: *mut sys::uv_loop_s, handle: *mut c_void, fd: c_int) -> c_int {
        unsafe {
            (*handle.cast::<PollHandle>()).fd = fd;
            0
        }
    }

    pub unsafe fn uv_poll_start(handle: *mut c_void, _events: c_int, callback: PollCallback) -> c_int {
        unsafe {
            let fd = (*handle.cast::<PollHandle>()).fd;
            let earlier = WATCHES.with_borrow_mut(|watches| watches.insert(fd, (handle, callback)));
            assert!(earlier.is_none(), "a simulated descriptor has only one watcher");
            machine::notify_if_readable(fd);
            0
        }
    }

    pub unsafe fn uv_close(handle: *mut c_void, callback: CloseCallback) {
        unsafe {
            let fd = (*handle.cast::<PollHandle>()).fd;
            WATCHES.with_borrow_mut(|watches| watches.remove(&fd));
            CLOSING.with_borrow_mut(|closing| closing.push((handle, callback)));
        }
    }
}

/// A `machine::Notice`. `value` is a delay in nanoseconds or a port.
#[napi(object)]
pub struct BindingMachineNotice {
    pub kind: u32,
    pub descriptor: i32,
    pub value: f64,
    pub bytes: Option<Buffer>,
}

#[napi]
pub fn enter_process(process: u32, disk: Option<&BindingSimulatedDisk>, now_ns: f64) {
    guarded(|| machine::enter(process, disk.map(|disk| &disk.disk), now_ns as u64));
}

/// Ends an event. Returns nothing if it has left no notice.
#[napi]
pub fn take_machine_notices() -> Option<Vec<BindingMachineNotice>> {
    guarded(|| {
        for (handle, callback) in CLOSING.take() {
            // SAFETY: the handle was closed once, and no callback of it is running.
            unsafe { callback(handle) };
        }
        let describe = |notice| {
            let (kind, descriptor, value, bytes) = match notice {
                Notice::Readable(fd) => (0, fd, 0, None),
                Notice::Timer(fd, delay) => (1, fd, delay.as_nanos(), None),
                Notice::DiskDue(delay) => (2, 0, delay.as_nanos(), None),
                Notice::Listen(fd, port) => (3, fd, port.into(), None),
                Notice::Send(fd, bytes) => (4, fd, 0, Some(bytes.into())),
                Notice::ShutdownWrite(fd) => (5, fd, 0, None),
                Notice::Close(fd) => (6, fd, 0, None),
            };
            BindingMachineNotice { kind, descriptor, value: value as f64, bytes }
        };
        let notices = machine::take_notices();
        (!notices.is_empty()).then(|| notices.into_iter().map(describe).collect())
    })
}

/// Closes the descriptors of a process, and their watches. None of the process's code may run afterwards.
#[napi]
pub fn close_process(process: u32) {
    guarded(|| {
        for fd in machine::end_process(process) {
            if let Some((handle, _)) = WATCHES.with_borrow(|watches| watches.get(&fd).copied()) {
                // SAFETY: a handle that is being watched belongs to a live `Poll`.
                unsafe { (*uv::uv_handle_get_data(handle).cast::<Poll>()).close() };
            }
        }
    });
}

/// Runs the watcher of a descriptor, if it is still readable.
#[napi]
pub fn poll_descriptor(fd: i32) {
    guarded(|| {
        let watch = || WATCHES.with_borrow(|watches| watches.get(&fd).copied());
        let Some((handle, callback)) = watch().filter(|_| machine::is_readable(fd)) else { return };
        // SAFETY: a handle that is being watched belongs to a live `Poll`, which is freed only after this event.
        unsafe { callback(handle, 0, 0) };
        if watch().is_some() {
            machine::notify_if_readable(fd);
        }
    });
}

#[napi]
pub fn signal_descriptor(fd: i32) {
    machine::signal(fd);
}

#[napi]
pub fn open_simulated_connection(send_buffer_size: u32) -> i32 {
    machine::open_connection(send_buffer_size as usize)
}

#[napi]
pub fn offer_connection(listener: i32, connection: i32, peer: String) -> bool {
    peer.parse::<SocketAddr>().is_ok_and(|peer| machine::offer(listener, connection, peer))
}

#[napi]
pub fn deliver_input(fd: i32, bytes: &[u8]) {
    machine::deliver(fd, bytes);
}

#[napi]
pub fn end_input(fd: i32, is_reset: bool) {
    machine::end_input(fd, is_reset);
}

#[napi]
pub fn acknowledge_output(fd: i32, size: u32) {
    machine::acknowledge(fd, size as usize);
}

#[napi]
pub fn take_input(fd: i32) -> Buffer {
    machine::take_input(fd).into()
}

/// Ends a fast path's use of the rings, which the garbage collector may free before the fast path itself.
#[napi]
pub fn release_fast_path(fast_path: &BindingFastPath) {
    guarded(|| fast_path.driver.fast_path.borrow_mut().drop_links());
}

#[napi(object)]
pub struct BindingSimulatedEntry {
    pub name: String,
    pub is_directory: bool,
    pub size: f64,
}

/// Makes each operation of one kind on the paths that contain `path` fail with this probability.
#[napi(object)]
pub struct BindingDiskFault {
    pub operation: String,
    pub path: String,
    pub probability: f64,
    pub fault: String,
}

/// The disk of one simulated machine. Its file methods stand in for `node:fs`: they take effect at once, and return a negative
/// errno on failure.
#[napi]
pub struct BindingSimulatedDisk {
    disk: SimDisk,
    io: SimIo,
    snapshot: Option<DiskSnapshot>,
}

#[napi]
pub fn create_simulated_disk(seed: u32, latency_min_ns: u32, latency_max_ns: u32) -> BindingSimulatedDisk {
    let latency_ns = (latency_min_ns.into(), latency_max_ns.into());
    let disk = SimDisk::new(SimOptions { latency_ns, ..SimOptions::seeded(seed.into()) });
    disk.make_waits_instant();
    BindingSimulatedDisk { io: SimIo::new(&disk), disk, snapshot: None }
}

fn number_of(result: IoResult<u64>) -> f64 {
    result.map_or_else(|IoError(errno)| f64::from(-errno), |value| value as f64)
}

#[napi]
impl BindingSimulatedDisk {
    fn run(&mut self, op: Op) -> f64 {
        guarded(|| {
            let mut completions = Vec::new();
            self.io.submit(0, op);
            self.io.wait(&mut completions);
            number_of(completions[0].result)
        })
    }

    #[napi]
    pub fn open(&mut self, path: String, creates: bool) -> f64 {
        self.run(Op::Open { path: path.into(), mode: if creates { OpenMode::Write } else { OpenMode::Read } })
    }

    #[napi]
    pub fn close(&mut self, file: u32) -> f64 {
        self.run(Op::Close { file: FileId(file) })
    }

    #[napi]
    pub fn read(&mut self, file: u32, position: f64, size: u32) -> Either<Buffer, f64> {
        let buffer = AlignedBuffer::new(size.max(1) as usize);
        match self.run(Op::Read { file: FileId(file), position: position as u64, target: buffer.io_slice(0, size as usize) }) {
            count if count >= 0.0 => Either::A(buffer.bytes()[..count as usize].to_vec().into()),
            error => Either::B(error),
        }
    }

    #[napi]
    pub fn write(&mut self, file: u32, position: f64, bytes: &[u8]) -> f64 {
        let mut buffer = AlignedBuffer::new(bytes.len().max(1));
        buffer.bytes_mut()[..bytes.len()].copy_from_slice(bytes);
        let slices = vec![buffer.io_slice(0, bytes.len())];
        self.run(Op::Write { file: FileId(file), position: position as u64, slices, is_durable: false })
    }

    #[napi]
    pub fn sync(&mut self, file: u32) -> f64 {
        self.run(Op::Sync { file: FileId(file) })
    }

    #[napi]
    pub fn allocate(&mut self, file: u32, size: f64) -> f64 {
        self.run(Op::Allocate { file: FileId(file), position: 0, size: size as u64 })
    }

    #[napi]
    pub fn truncate(&mut self, file: u32, size: f64) -> f64 {
        self.run(Op::SetSize { file: FileId(file), size: size as u64 })
    }

    #[napi]
    pub fn make_directory(&mut self, path: String) -> f64 {
        self.run(Op::MakeDir { path: path.into() })
    }

    #[napi]
    pub fn rename(&mut self, from: String, to: String) -> f64 {
        self.run(Op::Rename { from: from.into(), to: to.into() })
    }

    #[napi]
    pub fn remove(&mut self, path: String) -> f64 {
        let path = PathBuf::from(path);
        self.run(if self.disk.is_directory(&path) { Op::RemoveDir { path } } else { Op::Unlink { path } })
    }

    #[napi]
    pub fn list(&mut self, path: String) -> Either<Vec<BindingSimulatedEntry>, f64> {
        match self.io.list(Path::new(&path)) {
            Ok(entries) => Either::A(
                entries
                    .into_iter()
                    .map(|entry| BindingSimulatedEntry { name: entry.name, is_directory: entry.is_dir, size: entry.size as f64 })
                    .collect(),
            ),
            Err(error) => Either::B(number_of(Err(error))),
        }
    }

    #[napi]
    pub fn size_of(&mut self, path: String) -> f64 {
        number_of(self.io.file_size(Path::new(&path)).and_then(|size| size.ok_or(IoError::NOT_FOUND)))
    }

    #[napi]
    pub fn used_size(&self) -> f64 {
        self.disk.used_size() as f64
    }

    #[napi]
    pub fn set_capacity(&self, size: Option<f64>) {
        self.disk.set_capacity(size.map(|size| size as u64));
    }

    /// Holds back the writes and syncs of all paths that start with `prefix`. Without one, lets them continue.
    #[napi]
    pub fn hang(&self, prefix: Option<String>) {
        guarded(|| self.disk.hang(prefix));
    }

    /// Replaces the disk's faults.
    #[napi]
    pub fn set_faults(&self, faults: Vec<BindingDiskFault>) {
        guarded(|| {
            let add = |plan: FaultPlan, given: &BindingDiskFault| {
                plan.chance(operation_of(&given.operation), &given.path, given.probability, fault_of(&given.fault))
            };
            self.disk.set_faults(faults.iter().fold(FaultPlan::new(), add));
        });
    }

    /// Ends the process that uses the disk. The page cache survives.
    #[napi]
    pub fn kill(&mut self) {
        self.restart_with(SimDisk::kill);
    }

    #[napi]
    pub fn cut_power(&mut self, seed: u32) {
        self.restart_with(|disk| disk.restart(seed.into()));
    }

    #[napi]
    pub fn take_snapshot(&mut self) {
        self.snapshot = Some(self.disk.snapshot());
    }

    /// Returns to the last snapshot, and clears the faults. Follow it with a power cut.
    #[napi]
    pub fn roll_back(&mut self) {
        if let Some(snapshot) = self.snapshot.take() {
            self.restart_with(|disk| disk.restore(&snapshot));
        }
    }

    /// Frees the disk's contents, whose size the garbage collector cannot see.
    #[napi]
    pub fn discard(&mut self) {
        self.snapshot = Some(SimDisk::seeded(0).snapshot());
        self.roll_back();
    }

    fn restart_with(&mut self, restart: impl FnOnce(&SimDisk)) {
        guarded(|| {
            restart(&self.disk);
            self.io = SimIo::new(&self.disk);
        });
    }
}

fn operation_of(name: &str) -> OpKind {
    match name {
        "open" => OpKind::Open,
        "read" => OpKind::Read,
        "write" => OpKind::Write,
        "sync" => OpKind::Sync,
        "allocate" => OpKind::Allocate,
        "truncate" => OpKind::SetSize,
        "make-directory" => OpKind::MakeDir,
        "rename" => OpKind::Rename,
        "unlink" => OpKind::Unlink,
        other => panic!("unknown disk operation {other}"),
    }
}

fn fault_of(name: &str) -> Fault {
    match name {
        "error" => Fault::Error(IoError::MEDIA),
        "short" => Fault::Short,
        "torn" => Fault::Torn,
        "lost" => Fault::Lost,
        "bit-flip" => Fault::BitFlip,
        "sync-drops-dirty" => Fault::SyncDropsDirty,
        "sync-lies" => Fault::SyncLies,
        "late" => Fault::Late,
        other => panic!("unknown disk fault {other}"),
    }
}

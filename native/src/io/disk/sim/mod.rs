//! An in-memory disk that fails like a real one, deterministically from a seed.
//!
//! It simulates:
//!
//! - cached versus durable data, sector by sector (`file_image`);
//! - directory entries that are durable only after their directory is synced (`namespace`);
//! - latency and reordering in simulated time (`engine`);
//! - power loss at any chosen point (`power`);
//! - random and scheduled faults (`faults`);
//! - direct writes, chosen by the same rule as in the real `Io`. On power loss they persist partially and in any order, and
//!   no concurrent operation may use the same blocks (`engine`).
//!
//! It is stricter than common file systems in one way: syncing a new file does not make its name durable. `trace_disk`
//! replays a trace of a real disk's operations on a simulated disk.

mod blocking;
mod content;
mod disk;
mod engine;
mod faults;
mod file_image;
mod file_system;
mod job;
mod namespace;
mod power;
mod random;
mod ranges;
#[cfg(test)]
mod tests;
mod trace_disk;
mod trace_reader;

pub use disk::{DiskSnapshot, SimDisk, SimOptions};
pub use faults::{Fault, FaultPlan, OpKind};
pub use random::Random;
pub use trace_disk::{Contradiction, TraceDisk};
pub use trace_reader::{TraceError, TraceReader, TraceRecord, TracedOp};

use crate::io::{Completion, DirEntry, EventFd, Io, IoError, IoResult, Op, SharedSlice, Token};
use job::ClientId;
use std::os::fd::{AsRawFd, RawFd};
use std::path::Path;
use std::rc::Rc;

/// Wall-clock time at which a simulated disk's clock starts.
pub const WALL_START_MS: i64 = 1_700_000_000_000;

type Staged = (Token, Op, Option<Rc<[u8]>>);

/// An `Io` over a `SimDisk`; one disk may have several. `poll` returns the completions that are due without advancing time,
/// which is left to the harness. `wait` advances the disk to this `Io`'s next completion.
pub struct SimIo {
    disk: SimDisk,
    client: ClientId,
    /// Operations submitted but not flushed. Each write carries a copy of its bytes taken at submission.
    staged: Vec<Staged>,
    in_flight: usize,
    system_calls: u64,
}

impl SimIo {
    #[must_use]
    pub fn new(disk: &SimDisk) -> Self {
        let client = disk.engine().add_client();
        Self { disk: disk.clone(), client, staged: Vec::new(), in_flight: 0, system_calls: 0 }
    }

    /// Signals `wakeup` for each completion, for an owner that has an event loop.
    #[must_use]
    pub fn with_wakeup(self, wakeup: EventFd) -> Self {
        self.disk.engine().clients.get_mut(&self.client).expect("a live client").wakeup = Some(wakeup);
        self
    }

    #[must_use]
    pub fn disk(&self) -> &SimDisk {
        &self.disk
    }

    fn check_alive(&self) -> IoResult<()> {
        if self.disk.engine().serves(self.client) { Ok(()) } else { Err(IoError::POWER_LOST) }
    }
}

fn gather(slices: &[SharedSlice]) -> Rc<[u8]> {
    let mut bytes = Vec::with_capacity(slices.iter().map(|slice| slice.size()).sum());
    slices.iter().for_each(|slice| bytes.extend_from_slice(slice.bytes()));
    bytes.into()
}

impl Io for SimIo {
    fn submit(&mut self, token: Token, op: Op) {
        let bytes = match &op {
            Op::Write { slices, .. } | Op::DirectWrite { slices, .. } => Some(gather(slices)),
            _ => None,
        };
        self.in_flight += 1;
        self.staged.push((token, op, bytes));
    }

    fn flush(&mut self) {
        if self.staged.is_empty() {
            return;
        }
        self.system_calls += 1;
        let mut engine = self.disk.engine();
        for (token, op, bytes) in self.staged.drain(..) {
            engine.submit(self.client, token, op, bytes);
        }
    }

    fn flush_and_take(&mut self, completions: &mut Vec<Completion>) {
        self.flush();
        self.poll(completions);
    }

    fn poll(&mut self, completions: &mut Vec<Completion>) {
        self.in_flight -= self.disk.engine().take_done(self.client, completions);
    }

    fn wait(&mut self, completions: &mut Vec<Completion>) {
        self.flush();
        if self.in_flight == 0 {
            return;
        }
        self.system_calls += 1;
        let mut engine = self.disk.engine();
        while !engine.has_done(self.client) {
            assert!(engine.step_for(self.client), "an operation is in flight but the engine has nothing queued");
        }
        self.in_flight -= engine.take_done(self.client, completions);
    }

    fn in_flight(&self) -> usize {
        self.in_flight
    }

    fn wakeup_fd(&self) -> Option<RawFd> {
        self.disk.engine().clients[&self.client].wakeup.as_ref().map(AsRawFd::as_raw_fd)
    }

    fn name(&self) -> &'static str {
        "sim"
    }

    fn system_calls(&self) -> u64 {
        self.system_calls
    }

    fn list(&mut self, directory: &Path) -> IoResult<Vec<DirEntry>> {
        self.check_alive()?;
        let mut engine = self.disk.engine();
        engine.open_to_list(directory)?;
        engine.fs.list(directory)
    }

    fn file_size(&mut self, path: &Path) -> IoResult<Option<u64>> {
        self.check_alive()?;
        let engine = self.disk.engine();
        match engine.fs.find(path) {
            Ok(inode) if engine.fs.is_directory(inode) => Err(IoError(libc::EISDIR)),
            Ok(inode) => Ok(Some(engine.fs.file(inode).size())),
            Err(IoError::NOT_FOUND) => Ok(None),
            Err(error) => Err(error),
        }
    }

    fn lock(&mut self, path: &Path) -> IoResult<()> {
        self.check_alive()?;
        self.disk.engine().lock(self.client, path)
    }
}

impl Drop for SimIo {
    fn drop(&mut self) {
        // Do nothing during a panic: it may have come from inside the engine, and buffers may already be freed.
        if std::thread::panicking() {
            return;
        }
        let mut completions = Vec::new();
        while self.in_flight > 0 {
            self.wait(&mut completions);
        }
        self.disk.engine().remove_client(self.client);
    }
}

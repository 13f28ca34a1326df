//! Writes an I/O trace: a file that lists every file operation of a node with its result, from which a test rebuilds the states
//! that a power cut could have left on the disk. `TraceIo` (`mod.rs`) calls this, and `format.rs` encodes the records.

use super::format::{frame, header, put_complete, put_note, put_submit};
use crate::io::{IoError, IoResult, Op};
use std::fs::File;
use std::io::{BufWriter, Write};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard};

const BUFFER_SIZE: usize = 1 << 20;

/// Handle to a trace being written. Clones write to the same file, from any thread, in one total order.
///
/// Output is buffered. A completion or a note flushes itself and all earlier records to the page cache. The file's size when a
/// client receives an acknowledgement therefore tells which operations had completed by then.
#[derive(Clone)]
pub struct Trace {
    shared: Arc<Mutex<Shared>>,
}

struct Shared {
    file: BufWriter<File>,
    /// The record being encoded.
    body: Vec<u8>,
    io_next: u32,
    operation_next: u64,
    /// The first write error. A trace with a gap proves nothing, so nothing is written after it.
    failure: Option<IoError>,
}

impl Trace {
    /// Creates the trace file, replacing an existing one.
    pub fn create(path: &Path) -> IoResult<Self> {
        let mut file = BufWriter::with_capacity(BUFFER_SIZE, File::create(path)?);
        file.write_all(&header())?;
        let shared = Shared { file, body: Vec::new(), io_next: 0, operation_next: 0, failure: None };
        Ok(Self { shared: Arc::new(Mutex::new(shared)) })
    }

    /// Records a marker, such as an acknowledgement or the start of a phase. The trace does not interpret `kind` or `bytes`.
    pub fn note(&self, kind: u32, bytes: &[u8]) {
        let mut shared = self.lock();
        shared.record(|body| put_note(body, kind, bytes));
        shared.flush();
    }

    /// Flushes to the page cache. Fails if any part of the trace could not be written.
    pub fn flush(&self) -> IoResult<()> {
        let mut shared = self.lock();
        shared.flush();
        shared.failure.map_or(Ok(()), Err)
    }

    /// Assigns a number that identifies an `Io` within the trace.
    pub(super) fn add_io(&self) -> u32 {
        let mut shared = self.lock();
        shared.io_next += 1;
        shared.io_next - 1
    }

    /// Records a submission and returns its operation number.
    pub(super) fn submit(&self, io: u32, op: &Op) -> u64 {
        let mut shared = self.lock();
        let operation = shared.operation_next;
        shared.operation_next += 1;
        shared.record(|body| put_submit(body, io, operation, op));
        operation
    }

    pub(super) fn complete(&self, io: u32, operation: u64, result: IoResult<u64>) {
        let mut shared = self.lock();
        shared.record(|body| put_complete(body, io, operation, result));
        shared.flush();
    }

    fn lock(&self) -> MutexGuard<'_, Shared> {
        self.shared.lock().expect("the trace lock is not poisoned")
    }
}

impl Shared {
    fn record(&mut self, put: impl FnOnce(&mut Vec<u8>)) {
        self.body.clear();
        put(&mut self.body);
        self.attempt(|file, body| file.write_all(&frame(body)).and_then(|()| file.write_all(body)));
    }

    fn flush(&mut self) {
        self.attempt(|file, _| file.flush());
    }

    fn attempt(&mut self, write: impl FnOnce(&mut BufWriter<File>, &[u8]) -> std::io::Result<()>) {
        if self.failure.is_none() {
            self.failure = write(&mut self.file, &self.body).err().map(IoError::from);
        }
    }
}

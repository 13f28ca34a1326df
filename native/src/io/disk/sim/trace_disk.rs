//! Replays an I/O trace from a real disk on a simulated disk (durability.md rule 25), to find the states that a power cut at
//! any point could have left.
//!
//! The trace records when each operation was submitted and when its completion was seen. Here an operation takes effect as
//! late as possible: at its completion. A sync covers what had taken effect when it was submitted. Operations in flight at
//! the power cut may have been applied wholly or partly.

#[cfg(test)]
mod tests;

use super::disk::SimDisk;
use super::engine::Engine;
use super::faults::OpKind;
use super::file_image::Effect;
use super::file_system::WriteOutcome;
use super::job::{Job, Payload, Work};
use super::namespace::InodeId;
use super::power::Image;
use super::trace_reader::{TraceRecord, TracedOp};
use crate::io::{FileId, IoError, IoResult, OpenMode};
use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::path::Path;

/// The trace contains an event that is impossible on this disk, or one that leaves the disk's contents unknown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Contradiction {
    pub operation: u64,
    pub what: String,
}

impl fmt::Display for Contradiction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "operation {} of the trace: {}", self.operation, self.what)
    }
}

type Outcome<T = ()> = Result<T, Contradiction>;

/// A disk that replays a trace. Confined to one thread. `lose_power` returns a crashed copy, so the replay can continue.
pub struct TraceDisk {
    disk: SimDisk,
    /// Open files, keyed by the `Io`'s number and the file id.
    files: HashMap<(u32, FileId), InodeId>,
    pending: BTreeMap<u64, Pending>,
}

/// An operation that is submitted but not completed.
struct Pending {
    io: u32,
    job: Job,
    /// The latest effect at the time of submission.
    since: Effect,
}

impl TraceDisk {
    /// Takes over `disk`, whose contents must be the durable state from before the trace began.
    #[must_use]
    pub fn new(disk: SimDisk) -> Self {
        Self { disk, files: HashMap::new(), pending: BTreeMap::new() }
    }

    /// Applies the next record of the trace.
    ///
    /// # Errors
    /// Fails if the record is inconsistent with the earlier ones.
    pub fn apply(&mut self, record: &TraceRecord) -> Outcome {
        match record {
            TraceRecord::Submit { io, operation, op } => self.submit(*io, *operation, op),
            TraceRecord::Complete { operation, result, .. } => self.complete(*operation, *result),
            TraceRecord::Note { .. } => Ok(()),
        }
    }

    /// The disk as it would restart after a power cut at this point: one legal image, chosen by the seed.
    #[must_use]
    pub fn lose_power(&self, seed: u64) -> SimDisk {
        let disk = SimDisk::seeded(seed);
        disk.engine().restore(&self.image());
        disk.restart(seed);
        disk
    }

    fn image(&self) -> Image {
        let interrupted = self.pending.values().map(|pending| pending.job.clone()).collect();
        Image::without_power(self.disk.engine().fs.clone(), interrupted)
    }

    fn submit(&mut self, io: u32, operation: u64, op: &TracedOp) -> Outcome {
        let inode = match file_of(op) {
            Some(file) => {
                let inode = self.files.get(&(io, file)).copied();
                Some(inode.ok_or_else(|| contradiction(operation, format!("file {} of io {io} is not open", file.0)))?)
            }
            None => None,
        };
        if let TracedOp::Close { file } = op {
            self.files.remove(&(io, *file));
        }
        let since = self.disk.engine().fs.effect();
        let (kind, work) = work_of(op, since);
        let job = Job { client: 0, token: operation, kind, path: "".into(), inode, work };
        if self.pending.insert(operation, Pending { io, job, since }).is_some() {
            return Err(contradiction(operation, "submitted twice".into()));
        }
        Ok(())
    }

    fn complete(&mut self, operation: u64, result: IoResult<u64>) -> Outcome {
        let Some(Pending { io, job, since }) = self.pending.remove(&operation) else {
            return Err(contradiction(operation, "completed without a submission".into()));
        };
        let value = match result {
            Ok(value) => value,
            Err(error) => return self.fail(&job, error),
        };
        let mut engine = self.disk.engine();
        let done = match &job.work {
            Work::Open { path, mode } => open(&mut engine, path, *mode).map(|inode| {
                self.files.insert((io, FileId(value as u32)), inode);
            }),
            Work::Close => {
                engine.fs.drop_user(job.file());
                Ok(())
            }
            Work::Write { position, payload, is_durable, .. } => {
                write(&mut engine, &job, *position, payload, *is_durable, value, since)
            }
            Work::Sync { since } => {
                engine.fs.sync(job.file(), *since);
                Ok(())
            }
            other => engine.change(other, job.inode),
        };
        done.map_err(|error| contradiction(operation, format!("succeeded in the trace but fails in the replay: {error}")))
    }

    fn fail(&mut self, job: &Job, error: IoError) -> Outcome {
        match job.kind {
            OpKind::Write | OpKind::Sync => {
                Err(contradiction(job.token, format!("a failed {:?} ({error}) leaves the disk contents unknown", job.kind)))
            }
            _ => Ok(()),
        }
    }
}

fn contradiction(operation: u64, what: String) -> Contradiction {
    Contradiction { operation, what }
}

fn open(engine: &mut Engine, path: &Path, mode: OpenMode) -> IoResult<InodeId> {
    let inode = match engine.fs.find(path) {
        Err(IoError::NOT_FOUND) if creates(mode) => engine.fs.create(path)?,
        found => found?,
    };
    engine.fs.add_user(inode);
    Ok(inode)
}

fn creates(mode: OpenMode) -> bool {
    matches!(mode, OpenMode::Write | OpenMode::CreateNew | OpenMode::Direct)
}

/// Applies a completed write. A short write leaves its written prefix in the page cache and cancels its sync.
fn write(
    engine: &mut Engine,
    job: &Job,
    position: u64,
    payload: &Payload,
    is_durable: bool,
    written: u64,
    since: Effect,
) -> IoResult<()> {
    let whole = payload.bytes.len() as u64;
    let bytes = &payload.bytes[..written.min(whole) as usize];
    let Engine { fs, random, .. } = engine;
    let (effect, _) = fs.write(job.file(), position, bytes, WriteOutcome::Whole, random)?;
    if !is_durable || written != whole {
        return Ok(());
    }
    let file = fs.file_mut(job.file());
    file.sync(since);
    file.sync_range(effect, position, whole);
    Ok(())
}

fn file_of(op: &TracedOp) -> Option<FileId> {
    match op {
        TracedOp::Close { file }
        | TracedOp::Read { file, .. }
        | TracedOp::Write { file, .. }
        | TracedOp::DirectWrite { file, .. }
        | TracedOp::Sync { file }
        | TracedOp::StartWriteback { file, .. }
        | TracedOp::Allocate { file, .. }
        | TracedOp::SetSize { file, .. } => Some(*file),
        TracedOp::Open { .. }
        | TracedOp::MakeDir { .. }
        | TracedOp::Rename { .. }
        | TracedOp::Unlink { .. }
        | TracedOp::RemoveDir { .. } => None,
    }
}

fn work_of(op: &TracedOp, since: Effect) -> (OpKind, Work) {
    match op {
        TracedOp::Open { path, mode } => (OpKind::Open, Work::Open { path: path.clone(), mode: *mode }),
        TracedOp::Close { .. } => (OpKind::Close, Work::Close),
        // Reads and writeback hints change nothing and guarantee nothing.
        TracedOp::Read { .. } => (OpKind::Read, Work::StartWriteback),
        TracedOp::StartWriteback { .. } => (OpKind::StartWriteback, Work::StartWriteback),
        TracedOp::Write { position, bytes, is_durable, .. } => {
            let payload = Payload { bytes: bytes.as_slice().into(), memory: Vec::new() };
            (OpKind::Write, Work::Write { position: *position, payload, is_durable: *is_durable, is_direct: false })
        }
        TracedOp::DirectWrite { position, bytes, .. } => {
            let payload = Payload { bytes: bytes.as_slice().into(), memory: Vec::new() };
            (OpKind::Write, Work::Write { position: *position, payload, is_durable: false, is_direct: true })
        }
        TracedOp::Sync { .. } => (OpKind::Sync, Work::Sync { since }),
        TracedOp::Allocate { position, size, .. } => (OpKind::Allocate, Work::Allocate { position: *position, size: *size }),
        TracedOp::SetSize { size, .. } => (OpKind::SetSize, Work::SetSize { size: *size }),
        TracedOp::MakeDir { path } => (OpKind::MakeDir, Work::MakeDir { path: path.clone() }),
        TracedOp::Rename { from, to } => (OpKind::Rename, Work::Rename { from: from.clone(), to: to.clone() }),
        TracedOp::Unlink { path } => (OpKind::Unlink, Work::Unlink { path: path.clone() }),
        TracedOp::RemoveDir { path } => (OpKind::RemoveDir, Work::RemoveDir { path: path.clone() }),
    }
}

//! The engine's representation of an operation in flight.

use super::faults::OpKind;
use super::file_image::Effect;
use super::namespace::InodeId;
use crate::io::{BLOCK_SIZE, Completion, EventFd, IoError, IoResult, OpenMode, ReadAheadOp, SharedSlice, Token};
use std::collections::BTreeMap;
use std::ops::Range;
use std::path::PathBuf;
use std::rc::Rc;

pub(super) type ClientId = u64;

#[derive(Clone)]
pub(super) struct Handle {
    pub inode: InodeId,
    pub mode: OpenMode,
    pub path: Rc<str>,
}

impl Handle {
    pub fn is_writable(&self) -> bool {
        matches!(self.mode, OpenMode::Write | OpenMode::CreateNew | OpenMode::Direct)
    }
}

/// The engine's state for one `SimIo`.
pub(super) struct Client {
    pub handles: BTreeMap<u32, Handle>,
    /// Never reused, so that a stale FileId is caught.
    pub next_file: u32,
    pub done: Vec<Completion>,
    /// False after a restart or kill, because the owning process no longer exists.
    pub is_alive: bool,
    /// Signalled for each completion.
    pub wakeup: Option<EventFd>,
}

/// A copy of a write's bytes taken at submission, and the memory that they came from.
#[derive(Clone)]
pub(super) struct Payload {
    pub bytes: Rc<[u8]>,
    pub memory: Vec<SharedSlice>,
}

#[derive(Clone)]
pub(super) enum Work {
    Fail(IoError),
    Open {
        path: PathBuf,
        mode: OpenMode,
    },
    Close,
    Read {
        position: u64,
        target: SharedSlice,
    },
    ReadAhead(ReadAheadOp),
    Write {
        position: u64,
        payload: Payload,
        is_durable: bool,
        /// Whether the write uses direct I/O.
        is_direct: bool,
    },
    /// The sync step of a durable write.
    SyncWrite {
        position: u64,
        payload: Payload,
        since: Effect,
    },
    Sync {
        since: Effect,
    },
    StartWriteback,
    Allocate {
        position: u64,
        size: u64,
    },
    SetSize {
        size: u64,
    },
    MakeDir {
        path: PathBuf,
    },
    Rename {
        from: PathBuf,
        to: PathBuf,
    },
    Unlink {
        path: PathBuf,
    },
    RemoveDir {
        path: PathBuf,
    },
}

#[derive(Clone)]
pub(super) struct Job {
    pub client: ClientId,
    pub token: Token,
    pub kind: OpKind,
    pub path: Rc<str>,
    /// The file that the job acts on. The job counts as one of its users.
    pub inode: Option<InodeId>,
    pub work: Work,
}

pub(super) enum Outcome {
    Done(IoResult<u64>),
    /// The write succeeded, and its sync comes next.
    Continue(Work),
    Later,
}

impl Job {
    pub fn file(&self) -> InodeId {
        self.inode.expect("a file operation has an inode")
    }

    pub fn is_direct(&self) -> bool {
        matches!(self.work, Work::Write { is_direct: true, .. })
    }

    /// The file blocks that the job reads or changes.
    pub fn blocks(&self) -> Range<u64> {
        let (position, size) = match &self.work {
            Work::Read { position, target } => (*position, target.size() as u64),
            Work::Write { position, payload, .. } | Work::SyncWrite { position, payload, .. } => {
                (*position, payload.bytes.len() as u64)
            }
            Work::ReadAhead(ReadAheadOp { range, .. }) => (range.start, range.end - range.start),
            Work::SetSize { size } => (*size, u64::MAX / 2),
            _ => return 0..0,
        };
        position / BLOCK_SIZE as u64..(position + size).div_ceil(BLOCK_SIZE as u64)
    }
}

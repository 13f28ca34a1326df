//! Reads the files that `io::disk::trace` writes.

use crate::io::disk::trace::format::{FRAME_SIZE, HEADER_SIZE, MAGIC, OPEN_MODES, VERSION, frame};
use crate::io::{FileId, IoError, IoResult, OpenMode};
use std::ffi::OsStr;
use std::fmt;
use std::fs::File;
use std::io::{BufReader, Read};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

/// An operation as stored in the trace. Writes carry a copy of their bytes instead of pointers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TracedOp {
    Open { path: PathBuf, mode: OpenMode },
    Close { file: FileId },
    Read { file: FileId, position: u64, size: u64 },
    Write { file: FileId, position: u64, bytes: Vec<u8>, is_durable: bool },
    DirectWrite { file: FileId, position: u64, bytes: Vec<u8> },
    Sync { file: FileId },
    StartWriteback { file: FileId, position: u64, size: u64 },
    Allocate { file: FileId, position: u64, size: u64 },
    SetSize { file: FileId, size: u64 },
    MakeDir { path: PathBuf },
    Rename { from: PathBuf, to: PathBuf },
    Unlink { path: PathBuf },
    RemoveDir { path: PathBuf },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TraceRecord {
    Submit { io: u32, operation: u64, op: TracedOp },
    Complete { io: u32, operation: u64, result: IoResult<u64> },
    Note { kind: u32, bytes: Vec<u8> },
}

/// Why reading a trace failed. Positions are byte offsets from the start of the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TraceError {
    Io(IoError),
    NotATrace,
    Newer {
        version: u32,
    },
    /// The file ends inside the record at this position, because its writer was killed.
    Truncated {
        position: u64,
    },
    /// The record at this position has a wrong checksum or is malformed.
    Damaged {
        position: u64,
    },
}

impl fmt::Display for TraceError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Io(error) => write!(f, "cannot read the trace: {error}"),
            Self::NotATrace => write!(f, "the file is not an I/O trace"),
            Self::Newer { version } => write!(f, "the trace has version {version}, but only version {VERSION} is supported"),
            Self::Truncated { position } => write!(f, "the trace ends inside the record at position {position}"),
            Self::Damaged { position } => write!(f, "the trace is corrupt at position {position}"),
        }
    }
}

impl std::error::Error for TraceError {}

/// Iterates over the records of a trace. Stops at the end of the file or after the first error.
pub struct TraceReader<R> {
    input: R,
    position: u64,
    has_ended: bool,
}

impl TraceReader<BufReader<File>> {
    pub fn open(path: &Path) -> Result<Self, TraceError> {
        let file = File::open(path).map_err(|error| TraceError::Io(error.into()))?;
        Self::new(BufReader::new(file))
    }
}

impl<R: Read> TraceReader<R> {
    pub fn new(mut input: R) -> Result<Self, TraceError> {
        let mut header = Vec::new();
        read_up_to(&mut input, HEADER_SIZE, &mut header)?;
        let Some((magic, rest)) = header.split_first_chunk::<8>().filter(|_| header.len() == HEADER_SIZE) else {
            return Err(TraceError::NotATrace);
        };
        if *magic != MAGIC {
            return Err(TraceError::NotATrace);
        }
        match number(rest) {
            VERSION => Ok(Self { input, position: HEADER_SIZE as u64, has_ended: false }),
            version if version > VERSION => Err(TraceError::Newer { version }),
            _ => Err(TraceError::NotATrace),
        }
    }

    /// The position of the next record or, after an error, of the record that could not be read.
    #[must_use]
    pub fn position(&self) -> u64 {
        self.position
    }

    /// Returns `None` at the end of the file.
    fn read(&mut self) -> Result<Option<TraceRecord>, TraceError> {
        let position = self.position;
        let mut head = Vec::new();
        read_up_to(&mut self.input, FRAME_SIZE, &mut head)?;
        if head.is_empty() {
            return Ok(None);
        }
        if head.len() < FRAME_SIZE {
            return Err(TraceError::Truncated { position });
        }
        let size = number(&head) as usize;
        let mut body = Vec::new();
        read_up_to(&mut self.input, size, &mut body)?;
        if body.len() < size {
            return Err(TraceError::Truncated { position });
        }
        if frame(&body) != head[..] {
            return Err(TraceError::Damaged { position });
        }
        self.position += (FRAME_SIZE + size) as u64;
        parse(&body).map(Some).ok_or(TraceError::Damaged { position })
    }
}

impl<R: Read> Iterator for TraceReader<R> {
    type Item = Result<TraceRecord, TraceError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.has_ended {
            return None;
        }
        let record = self.read();
        self.has_ended = !matches!(record, Ok(Some(_)));
        record.transpose()
    }
}

/// Reads `size` bytes, or fewer at the end of the input. The buffer grows as it reads, so a corrupt size cannot cause a huge
/// allocation.
fn read_up_to(input: &mut impl Read, size: usize, bytes: &mut Vec<u8>) -> Result<(), TraceError> {
    match input.take(size as u64).read_to_end(bytes) {
        Ok(_) => Ok(()),
        Err(error) => Err(TraceError::Io(error.into())),
    }
}

fn number(bytes: &[u8]) -> u32 {
    u32::from_le_bytes(*bytes.first_chunk().expect("the header is complete"))
}

// Decoding. `None` means that the body is malformed although its checksum is valid.

fn parse(body: &[u8]) -> Option<TraceRecord> {
    let mut body = Body(body);
    let record = match body.u8()? {
        1 => TraceRecord::Submit { io: body.u32()?, operation: body.u64()?, op: parse_op(&mut body)? },
        2 => {
            let (io, operation) = (body.u32()?, body.u64()?);
            let number = body.u64()? as i64;
            let error = || i32::try_from(number.unsigned_abs()).map(IoError).ok();
            let result = if number < 0 { Err(error()?) } else { Ok(number as u64) };
            TraceRecord::Complete { io, operation, result }
        }
        3 => TraceRecord::Note { kind: body.u32()?, bytes: body.rest() },
        _ => return None,
    };
    body.0.is_empty().then_some(record)
}

fn parse_op(body: &mut Body) -> Option<TracedOp> {
    Some(match body.u8()? {
        1 => {
            let mode = *OPEN_MODES.get(usize::from(body.u8()?))?;
            TracedOp::Open { mode, path: body.path()? }
        }
        2 => TracedOp::Close { file: body.file()? },
        3 => TracedOp::Read { file: body.file()?, position: body.u64()?, size: body.u64()? },
        4 => {
            let (file, position) = (body.file()?, body.u64()?);
            let is_durable = body.u8()? != 0;
            TracedOp::Write { file, position, is_durable, bytes: body.rest() }
        }
        5 => TracedOp::Sync { file: body.file()? },
        6 => TracedOp::StartWriteback { file: body.file()?, position: body.u64()?, size: body.u64()? },
        7 => TracedOp::Allocate { file: body.file()?, position: body.u64()?, size: body.u64()? },
        8 => TracedOp::SetSize { file: body.file()?, size: body.u64()? },
        9 => TracedOp::MakeDir { path: body.path()? },
        10 => TracedOp::Rename { from: body.path()?, to: body.path()? },
        11 => TracedOp::Unlink { path: body.path()? },
        12 => TracedOp::RemoveDir { path: body.path()? },
        13 => TracedOp::DirectWrite { file: body.file()?, position: body.u64()?, bytes: body.rest() },
        _ => return None,
    })
}

/// The unread remainder of a record body.
struct Body<'a>(&'a [u8]);

impl Body<'_> {
    fn take<const SIZE: usize>(&mut self) -> Option<[u8; SIZE]> {
        let (taken, rest) = self.0.split_first_chunk()?;
        self.0 = rest;
        Some(*taken)
    }

    fn u8(&mut self) -> Option<u8> {
        self.take::<1>().map(|[byte]| byte)
    }

    fn u32(&mut self) -> Option<u32> {
        self.take().map(u32::from_le_bytes)
    }

    fn u64(&mut self) -> Option<u64> {
        self.take().map(u64::from_le_bytes)
    }

    fn file(&mut self) -> Option<FileId> {
        self.u32().map(FileId)
    }

    fn path(&mut self) -> Option<PathBuf> {
        let size = usize::from(self.take().map(u16::from_le_bytes)?);
        let (path, rest) = self.0.split_at_checked(size)?;
        self.0 = rest;
        Some(PathBuf::from(OsStr::from_bytes(path)))
    }

    fn rest(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.0).to_vec()
    }
}

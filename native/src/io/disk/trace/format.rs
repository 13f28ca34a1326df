//! The trace file format. All numbers are little-endian.
//!
//! ```text
//! file     "mill-iot"  version u32 = 1  zero u32  record …
//! record   body size u32  CRC32C of the body u32  body
//! body     kind u8, then by kind:
//!   1 submit    io u32  operation u64  op
//!   2 complete  io u32  operation u64  result i64: the Op's result, or the negated errno
//!   3 note      kind u32  bytes to the end of the body
//! op       tag u8, then by tag:
//!   1 open             mode u8 (0 read, 1 write, 2 create new, 3 direct, 4 directory)  path
//!   2 close            file u32
//!   3 read             file u32  position u64  size u64
//!   4 write            file u32  position u64  durable u8 (0 no, 1 yes)  bytes to the end of the body
//!   5 sync             file u32
//!   6 start writeback  file u32  position u64  size u64
//!   7 allocate         file u32  position u64  size u64
//!   8 set size         file u32  size u64
//!   9 make directory   path
//!  10 rename           path path
//!  11 unlink           path
//!  12 remove directory path
//!  13 direct write     file u32  position u64  bytes to the end of the body
//! path     size u16  bytes
//! ```
//!
//! `io` distinguishes the `Io`s of one trace. A file number is valid within its `io` from the completion of the open that
//! returned it until its close is submitted. `operation` numbers are unique in the trace and link a completion to its
//! submission.
//!
//! Ordering: a submission is recorded before the operation reaches the kernel. A completion is recorded after the kernel
//! reports it and before the `Io`'s owner sees it. A note is recorded at the moment it is written. Therefore, if a write is
//! submitted before a note and completes after it, any part of the write may be on disk at the note. A sync that completes
//! before a note covers every write that completed before that sync was submitted.

use crate::io::{FileId, IoResult, Op, OpenMode, ReadAheadOp};
use crate::protocol::records::crc32c::crc32c;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

pub(in crate::io) const MAGIC: [u8; 8] = *b"mill-iot";
pub(in crate::io) const VERSION: u32 = 1;
pub(in crate::io) const HEADER_SIZE: usize = 16;
pub(in crate::io) const FRAME_SIZE: usize = 8;

pub(in crate::io) const OPEN_MODES: [OpenMode; 5] =
    [OpenMode::Read, OpenMode::Write, OpenMode::CreateNew, OpenMode::Direct, OpenMode::Directory];

fn index_of<T: PartialEq>(table: &[T], value: &T) -> u8 {
    table.iter().position(|entry| entry == value).expect("the table lists every value") as u8
}

// Bodies are appended to a reused buffer.

pub(super) fn header() -> [u8; HEADER_SIZE] {
    let mut header = [0; HEADER_SIZE];
    header[..8].copy_from_slice(&MAGIC);
    header[8..12].copy_from_slice(&VERSION.to_le_bytes());
    header
}

pub(in crate::io) fn frame(body: &[u8]) -> [u8; FRAME_SIZE] {
    let mut frame = [0; FRAME_SIZE];
    frame[..4].copy_from_slice(&(body.len() as u32).to_le_bytes());
    frame[4..].copy_from_slice(&crc32c(body).to_le_bytes());
    frame
}

pub(super) fn put_submit(body: &mut Vec<u8>, io: u32, operation: u64, op: &Op) {
    body.push(1);
    body.extend(io.to_le_bytes());
    body.extend(operation.to_le_bytes());
    put_op(body, op);
}

pub(super) fn put_complete(body: &mut Vec<u8>, io: u32, operation: u64, result: IoResult<u64>) {
    body.push(2);
    body.extend(io.to_le_bytes());
    body.extend(operation.to_le_bytes());
    let number = result.map_or_else(|error| -i64::from(error.0), |value| value as i64);
    body.extend(number.to_le_bytes());
}

pub(super) fn put_note(body: &mut Vec<u8>, kind: u32, bytes: &[u8]) {
    body.push(3);
    body.extend(kind.to_le_bytes());
    body.extend(bytes);
}

fn put_op(body: &mut Vec<u8>, op: &Op) {
    match op {
        Op::Open { path, mode } => {
            body.extend([1, index_of(&OPEN_MODES, mode)]);
            put_path(body, path);
        }
        Op::Close { file } => put_numbers(body, 2, *file, &[]),
        Op::Read { file, position, target } => put_numbers(body, 3, *file, &[*position, target.size() as u64]),
        // For the disk, a read-ahead is just a read.
        Op::ReadAhead { file, read_ahead: ReadAheadOp { range, .. } } => {
            put_numbers(body, 3, *file, &[range.start, range.end - range.start]);
        }
        Op::Write { file, position, slices, is_durable } => {
            put_numbers(body, 4, *file, &[*position]);
            body.push(u8::from(*is_durable));
            slices.iter().for_each(|slice| body.extend_from_slice(slice.bytes()));
        }
        Op::DirectWrite { file, position, slices } => {
            put_numbers(body, 13, *file, &[*position]);
            slices.iter().for_each(|slice| body.extend_from_slice(slice.bytes()));
        }
        Op::Sync { file } => put_numbers(body, 5, *file, &[]),
        Op::StartWriteback { file, position, size } => put_numbers(body, 6, *file, &[*position, *size]),
        Op::Allocate { file, position, size } => put_numbers(body, 7, *file, &[*position, *size]),
        Op::SetSize { file, size } => put_numbers(body, 8, *file, &[*size]),
        Op::MakeDir { path } => put_paths(body, 9, &[path]),
        Op::Rename { from, to } => put_paths(body, 10, &[from, to]),
        Op::Unlink { path } => put_paths(body, 11, &[path]),
        Op::RemoveDir { path } => put_paths(body, 12, &[path]),
    }
}

fn put_numbers(body: &mut Vec<u8>, tag: u8, file: FileId, numbers: &[u64]) {
    body.push(tag);
    body.extend(file.0.to_le_bytes());
    numbers.iter().for_each(|number| body.extend(number.to_le_bytes()));
}

fn put_paths(body: &mut Vec<u8>, tag: u8, paths: &[&Path]) {
    body.push(tag);
    paths.iter().for_each(|path| put_path(body, path));
}

/// Truncates paths that exceed the u16 length. The kernel rejects anything over 4096 bytes anyway.
fn put_path(body: &mut Vec<u8>, path: &Path) {
    let bytes = path.as_os_str().as_bytes();
    let bytes = &bytes[..bytes.len().min(usize::from(u16::MAX))];
    body.extend((bytes.len() as u16).to_le_bytes());
    body.extend_from_slice(bytes);
}

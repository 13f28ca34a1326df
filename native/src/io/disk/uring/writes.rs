//! Issues unsynced writes in one of four ways: as a single entry, in chunks, with direct I/O, or inline on the submitting
//! thread.

use super::in_flight::{InFlight, Retained, Stage};
use super::{Target, UringIo};
use crate::io::disk::calls::iovec;
use crate::io::disk::page_cache::{Purpose, WriteMethod, WriteShape};
use crate::io::disk::threads::Call;
use crate::io::disk::write_chunks::{split_into_chunks, ChunkedWrite, Chunking};
use crate::io::{Completion, FileId, IoError, IoResult, SharedSlice, Token, BLOCK_SIZE};
use io_uring::opcode;
use std::os::fd::RawFd;

/// A small buffered write that `flush` performs inline.
pub(super) struct InlineWrite {
    token: Token,
    file: FileId,
    descriptor: RawFd,
    position: u64,
    iovecs: Vec<libc::iovec>,
    /// Keeps the memory of `iovecs` alive.
    _source: Vec<SharedSlice>,
    size: u64,
}

/// A write of whole blocks that is queued for direct I/O.
pub(super) struct DirectWrite {
    token: Token,
    file: FileId,
    position: u64,
    slices: Vec<SharedSlice>,
}

impl UringIo {
    pub(super) fn start_write(&mut self, token: Token, id: FileId, position: u64, slices: Vec<SharedSlice>, purpose: Purpose) {
        let size = slices.iter().map(|slice| slice.size() as u64).sum();
        let shape = WriteShape { is_direct: self.files.is_direct(id), durable: None, purpose, position, size };
        match self.page_cache.method_for(shape) {
            WriteMethod::Plain(flags) => self.start_plain(token, id, slices, shape, flags),
            WriteMethod::Chunked(chunking) => self.start_chunked(token, id, position, slices, chunking),
            WriteMethod::Direct => {
                self.files.begin(id);
                self.direct_writes.push_back(DirectWrite { token, file: id, position, slices });
            }
        }
    }

    fn start_plain(&mut self, token: Token, id: FileId, slices: Vec<SharedSlice>, shape: WriteShape, flags: libc::c_int) {
        let WriteShape { position, size, .. } = shape;
        let mut iovecs = self.spare_iovecs.pop().unwrap_or_default();
        iovecs.extend(slices.iter().map(iovec));
        if let Some(descriptor) = self.goes_inline(id, shape) {
            self.files.begin(id);
            self.inline_writes.push(InlineWrite { token, file: id, descriptor, position, iovecs, _source: slices, size });
            return;
        }
        let write = self.entry_for(id, |fd| match &slices[..] {
            [slice] => opcode::Write::new(fd, slice.pointer(), slice.size() as u32).offset(position).rw_flags(flags).build(),
            // The vector's heap allocation does not move when the vector is moved into the in-flight table.
            _ => opcode::Writev::new(fd, iovecs.as_ptr(), iovecs.len() as u32).offset(position).rw_flags(flags).build(),
        });
        let retained = Retained { iovecs, _source: slices, ..Retained::default() };
        self.files.begin(id);
        self.push(InFlight { token, file: Some(id), stage: Stage::Plain, retained }, write);
    }

    /// Starts queued direct writes in FIFO order, as far as bounce buffers are available.
    pub(super) fn start_direct_writes(&mut self) {
        while self.threaded.can_start_direct_write() {
            let Some(DirectWrite { token, file, position, slices }) = self.direct_writes.pop_front() else { return };
            let direct_descriptor = match self.files.target(file) {
                Target::Descriptor(own) if self.threaded.ensure_started().is_ok() => {
                    self.direct.descriptor_for(file, own, &slices)
                }
                _ => None,
            };
            match direct_descriptor {
                Some(descriptor) => self.threaded.start(token, file, Call::WriteDirect { descriptor, position, slices }),
                None => self.fall_back_to_buffered(token, file, position, slices),
            }
        }
    }

    /// Immediately submits a write that cannot use direct I/O as a buffered write.
    pub(super) fn fall_back_to_buffered(&mut self, token: Token, file: FileId, position: u64, slices: Vec<SharedSlice>) {
        let size = slices.iter().map(|slice| slice.size() as u64).sum();
        let shape = WriteShape { is_direct: false, durable: None, purpose: Purpose::Bulk { is_awaited: false }, position, size };
        self.start_plain(token, file, slices, shape, self.page_cache.flags_of(shape));
        self.ring.flush_newest();
        self.end_operation(file);
    }

    fn goes_inline(&mut self, id: FileId, shape: WriteShape) -> Option<RawFd> {
        let Target::Descriptor(descriptor) = self.files.target(id) else { return None };
        // A dontcache write starts writeback immediately, which is a job for a kernel worker.
        if shape.durable.is_some() || shape.is_direct || self.page_cache.bypasses_cache(shape) {
            return None;
        }
        // This write completes a block whose start may have been evicted, in which case the kernel would first read it back.
        if shape.size < BLOCK_SIZE as u64
            && (shape.position + shape.size).is_multiple_of(BLOCK_SIZE as u64)
            && shape.is_background()
        {
            return None;
        }
        self.inline.admits(shape.size, self.created_at.elapsed()).then_some(descriptor)
    }

    fn start_chunked(&mut self, token: Token, id: FileId, position: u64, slices: Vec<SharedSlice>, chunking: Chunking) {
        let mut iovecs = self.spare_iovecs.pop().unwrap_or_default();
        let chunks = split_into_chunks(chunking, position, &slices, &mut iovecs);
        let first = iovecs.as_ptr();
        let stage = Stage::Chunked(ChunkedWrite::new(chunks.len()));
        self.files.begin(id);
        let retained = Retained { iovecs, _source: slices, ..Retained::default() };
        let number = u64::from(self.operations.insert(InFlight { token, file: Some(id), stage, retained }));
        for chunk in chunks {
            let count = chunk.iovecs.len() as u32;
            // The vector's heap allocation does not move when the vector is moved into the in-flight table.
            let vectors = first.wrapping_add(chunk.iovecs.start);
            let entry = self
                .entry_for(id, |fd| opcode::Writev::new(fd, vectors, count).offset(chunk.position).rw_flags(chunk.flags).build());
            // SAFETY: the iovecs and their slices stay in the table until the last chunk completes.
            unsafe { self.ring.stage(entry.user_data(number)) };
        }
    }

    pub(super) fn write_inline(&mut self) {
        let mut writes = std::mem::take(&mut self.inline_writes);
        for write in writes.drain(..) {
            self.cold_calls += 1;
            let started = self.created_at.elapsed();
            // SAFETY: the descriptor is open, because its Close waits for this operation, and `write` holds the slices.
            let result = unsafe { write_now(&write) };
            let now = self.created_at.elapsed();
            self.inline.record_duration(write.size, now - started, now);
            self.recycle(write.iovecs);
            self.done.push(Completion { token: write.token, result });
            self.end_operation(write.file);
        }
        self.inline_writes = writes;
        self.inline.tick_ended();
    }
}

/// # Safety
/// The descriptor must be open, and the iovecs must point to readable memory.
unsafe fn write_now(write: &InlineWrite) -> IoResult<u64> {
    let (vectors, count) = (write.iovecs.as_ptr(), write.iovecs.len() as libc::c_int);
    loop {
        // SAFETY: guaranteed by the caller.
        match unsafe { libc::pwritev(write.descriptor, vectors, count, write.position as libc::off_t) } {
            written @ 0.. => return Ok(written as u64),
            _ if IoError::last() == IoError(libc::EINTR) => {}
            _ => return Err(IoError::last()),
        }
    }
}

//! The ways of a write that is not synced into its file: as one entry, in strips, around the page cache, or by the submitting thread itself.

use super::in_flight::{InFlight, Kept, Stage};
use super::{Target, UringIo};
use crate::io::calls::iovec;
use crate::io::page_cache::{Purpose, WriteShape, WriteWay};
use crate::io::strips::{cut_strips, StripedWrite, Striping};
use crate::io::threads::Call;
use crate::io::{Completion, FileId, IoError, IoResult, Piece, Token, BLOCK_SIZE};
use io_uring::opcode;
use std::os::fd::RawFd;

/// A small buffered write that `flush` does itself.
pub(super) struct InlineWrite {
    token: Token,
    file: FileId,
    descriptor: RawFd,
    position: u64,
    iovecs: Vec<libc::iovec>,
    size: u64,
}

/// A write of whole blocks that waits for its turn to go around the page cache.
pub(super) struct WholeBlocks {
    token: Token,
    file: FileId,
    position: u64,
    pieces: Vec<Piece>,
}

impl UringIo {
    pub(super) fn start_write(&mut self, token: Token, id: FileId, position: u64, pieces: Vec<Piece>, purpose: Purpose) {
        let size = pieces.iter().map(|piece| piece.size() as u64).sum();
        let shape = WriteShape { is_direct: self.files.is_direct(id), durable: None, purpose, position, size };
        match self.page_cache.way_of(shape) {
            WriteWay::Plain(flags) => self.start_plain(token, id, &pieces, shape, flags),
            WriteWay::Striped(striping) => self.start_striped(token, id, position, &pieces, striping),
            WriteWay::Direct => {
                self.files.begin(id);
                self.whole_blocks.push_back(WholeBlocks { token, file: id, position, pieces });
            }
        }
    }

    fn start_plain(&mut self, token: Token, id: FileId, pieces: &[Piece], shape: WriteShape, flags: libc::c_int) {
        let WriteShape { position, size, .. } = shape;
        let mut iovecs = self.spare_iovecs.pop().unwrap_or_default();
        iovecs.extend(pieces.iter().map(iovec));
        if let Some(descriptor) = self.goes_inline(id, shape) {
            self.files.begin(id);
            self.inline_writes.push(InlineWrite { token, file: id, descriptor, position, iovecs, size });
            return;
        }
        let write = self.on(id, |fd| match pieces {
            [piece] => opcode::Write::new(fd, piece.pointer(), piece.size() as u32).offset(position).rw_flags(flags).build(),
            // The vector keeps its place in memory when it moves into the table of operations.
            _ => opcode::Writev::new(fd, iovecs.as_ptr(), iovecs.len() as u32).offset(position).rw_flags(flags).build(),
        });
        let kept = Kept { iovecs, ..Kept::default() };
        self.files.begin(id);
        self.push(InFlight { token, file: Some(id), stage: Stage::Plain, kept }, write);
    }

    /// In the order in which they came, as many as threads have memory for.
    pub(super) fn start_whole_blocks(&mut self) {
        while self.threaded.has_room_for_around() {
            let Some(WholeBlocks { token, file, position, pieces }) = self.whole_blocks.pop_front() else { return };
            let around = match self.files.target(file) {
                Target::Descriptor(own) if self.threaded.begin().is_ok() => self.around.descriptor_for(file, own, &pieces),
                _ => None,
            };
            match around {
                Some(descriptor) => self.threaded.start(token, file, Call::WriteAround { descriptor, position, pieces }),
                None => self.pass_instead(token, file, position, &pieces),
            }
        }
    }

    /// Whole blocks that cannot go around the page cache go by way of it, at once.
    pub(super) fn pass_instead(&mut self, token: Token, file: FileId, position: u64, pieces: &[Piece]) {
        let size = pieces.iter().map(|piece| piece.size() as u64).sum();
        let shape = WriteShape { is_direct: false, durable: None, purpose: Purpose::Fill { is_awaited: false }, position, size };
        self.start_plain(token, file, pieces, shape, self.page_cache.flags_of(shape));
        self.ring.flush_newest();
        self.end(file);
    }

    fn goes_inline(&mut self, id: FileId, shape: WriteShape) -> Option<RawFd> {
        let Target::Descriptor(descriptor) = self.files.target(id) else { return None };
        // One that passes begins its way to the disk at once, which is a worker's to do.
        if shape.durable.is_some() || shape.is_direct || self.page_cache.lets_pass(shape) {
            return None;
        }
        // The rest of a block, whose beginning may have left memory and would be read back first.
        if shape.size < BLOCK_SIZE as u64 && (shape.position + shape.size).is_multiple_of(BLOCK_SIZE as u64) && shape.is_lazy() {
            return None;
        }
        self.inline.admits(shape.size, self.born.elapsed()).then_some(descriptor)
    }

    fn start_striped(&mut self, token: Token, id: FileId, position: u64, pieces: &[Piece], striping: Striping) {
        let mut iovecs = self.spare_iovecs.pop().unwrap_or_default();
        let strips = cut_strips(striping, position, pieces, &mut iovecs);
        let first = iovecs.as_ptr();
        let stage = Stage::Striped(StripedWrite::new(strips.len()));
        self.files.begin(id);
        let kept = Kept { iovecs, ..Kept::default() };
        let number = u64::from(self.operations.insert(InFlight { token, file: Some(id), stage, kept }));
        for strip in strips {
            let count = strip.iovecs.len() as u32;
            // The vector keeps its place in memory when it moves into the table of operations.
            let vectors = first.wrapping_add(strip.iovecs.start);
            let entry =
                self.on(id, |fd| opcode::Writev::new(fd, vectors, count).offset(strip.position).rw_flags(strip.flags).build());
            // SAFETY: the vectors stay in the table until the last strip completed, the memory by the submitter's promise.
            unsafe { self.ring.stage(entry.user_data(number)) };
        }
    }

    pub(super) fn write_inline(&mut self) {
        let mut writes = std::mem::take(&mut self.inline_writes);
        for write in writes.drain(..) {
            self.cold_calls += 1;
            let begun = self.born.elapsed();
            // SAFETY: the descriptor is open, as its Close waits for this operation; the memory by the submitter's promise.
            let result = unsafe { write_now(&write) };
            let now = self.born.elapsed();
            self.inline.took(write.size, now - begun, now);
            self.recycle(write.iovecs);
            self.done.push(Completion { token: write.token, result });
            self.end(write.file);
        }
        self.inline_writes = writes;
        self.inline.turn_ended();
    }
}

/// # Safety
/// The descriptor is open, and the vectors lie in readable memory.
unsafe fn write_now(write: &InlineWrite) -> IoResult<u64> {
    let (vectors, count) = (write.iovecs.as_ptr(), write.iovecs.len() as libc::c_int);
    loop {
        // SAFETY: promised.
        match unsafe { libc::pwritev(write.descriptor, vectors, count, write.position as libc::off_t) } {
            written @ 0.. => return Ok(written as u64),
            _ if IoError::last() == IoError(libc::EINTR) => {}
            _ => return Err(IoError::last()),
        }
    }
}

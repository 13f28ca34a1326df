//! `Op::Write` through io_uring. A write is one entry, and its sync a second one that is submitted when the write has completed.
//! Two kinds of small write avoid the ring, because for them a wake-up costs as much as the work: a durable one runs on a worker
//! thread (decision 0037), and one to the page cache may run inline.

use super::in_flight::{InFlight, Retained, Stage};
use super::{Target, UringIo};
use crate::io::disk::calls::iovec;
use crate::io::disk::threads::Call;
use crate::io::error::retry_on_eintr;
use crate::io::{BLOCK_SIZE, FileId, IoError, IoResult, SharedSlice, Token, size_of_slices};
use io_uring::opcode;
use io_uring::squeue::Flags;
use io_uring::types::FsyncFlags;
use std::os::fd::RawFd;

/// A durable write of up to this size runs on a worker thread, which wakes ours once instead of twice.
pub(super) const THREADED_SIZE_MAX: usize = 32 << 10;

/// Makes a kernel worker start a direct write. ext4 first updates the file's time stamp, and may wait for its own journal to do
/// so even when told not to block. Our thread would then hang with the disk (decision 0133).
pub(super) const OFF_THREAD: Flags = Flags::ASYNC;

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

impl UringIo {
    pub(super) fn start_write(
        &mut self,
        token: Token,
        file: FileId,
        position: u64,
        slices: Vec<SharedSlice>,
        is_durable: bool,
    ) -> IoResult<()> {
        let Target::Descriptor(descriptor) = self.files.target(file) else { return Err(IoError::BAD_FILE) };
        let size = size_of_slices(&slices) as u64;
        if is_durable && size <= THREADED_SIZE_MAX as u64 {
            return self.start_job(token, file, Call::Write { descriptor, position, slices, is_durable });
        }
        let mut iovecs = self.spare_iovecs.pop().unwrap_or_default();
        iovecs.extend(slices.iter().map(iovec));
        self.files.begin(file);
        if !is_durable && self.goes_inline(file, position, size) {
            self.inline_writes.push(InlineWrite { token, file, descriptor, position, iovecs, _source: slices, size });
            return Ok(());
        }
        // The vector's heap allocation does not move when the vector is moved into the in-flight table.
        let write =
            self.entry_for(file, |fd| opcode::Writev::new(fd, iovecs.as_ptr(), iovecs.len() as u32).offset(position).build());
        let write = if self.files.is_direct(file) { write.flags(OFF_THREAD) } else { write };
        let stage = if is_durable { Stage::WritingBeforeSync { size } } else { Stage::Plain };
        let retained = Retained { iovecs, _source: slices, ..Retained::default() };
        self.push(InFlight { token, file: Some(file), stage, retained }, write);
        Ok(())
    }

    /// Submits the sync of a durable write, all of whose bytes have been written.
    pub(super) fn sync_written(&mut self, token: Token, file: FileId, size: u64) {
        let sync = self.entry_for(file, |fd| opcode::Fsync::new(fd).flags(FsyncFlags::DATASYNC).build());
        self.push(InFlight { token, file: Some(file), stage: Stage::SyncingWrite { size }, retained: Retained::default() }, sync);
        self.ring.flush_newest();
    }

    fn goes_inline(&mut self, file: FileId, position: u64, size: u64) -> bool {
        // A small write that fills the rest of a block does not go inline. The start of that block may have been evicted since it
        // was written, and the kernel would then block this thread to read it back.
        let completes_block = size < BLOCK_SIZE as u64 && (position + size).is_multiple_of(BLOCK_SIZE as u64);
        !self.files.is_direct(file) && !completes_block && self.inline.admits(size, self.created_at.elapsed())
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
            self.finish(write.token, Some(write.file), result);
        }
        self.inline_writes = writes;
        self.inline.tick_ended();
    }
}

/// # Safety
/// The descriptor must be open, and the iovecs must point to readable memory.
unsafe fn write_now(write: &InlineWrite) -> IoResult<u64> {
    let (vectors, count) = (write.iovecs.as_ptr(), write.iovecs.len() as libc::c_int);
    // SAFETY: guaranteed by the caller.
    retry_on_eintr(&mut 0, || unsafe { libc::pwritev(write.descriptor, vectors, count, write.position as libc::off_t) })
}

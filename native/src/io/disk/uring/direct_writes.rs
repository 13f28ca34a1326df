//! Carries out `Op::DirectWrite`, a write that bypasses the page cache with `O_DIRECT`, through io_uring (decision 0023).
//! `UringIo` calls `start_direct_write` when such an operation is submitted, and `on_copied` and `on_part_written` as its steps
//! complete.
//!
//! `O_DIRECT` needs aligned memory, and the caller's slices are not aligned. They are therefore copied into a *bounce buffer*: 2
//! MiB of aligned memory, which writes share in 32 units of 64 KiB. The consecutive units that one write holds are a *part*. A
//! write of 100 KiB takes a part of two units. A write of 5 MiB is done as parts of 2, 2 and 1 MiB, one after the other.
//!
//! ```text
//!   take part of a bounce buffer ─► a worker thread copies the slices into it ─► one write entry ─► give the part back
//! ```
//! The copy runs on another thread, so that the submitting thread can go on acknowledging requests meanwhile. Buffers are
//! allocated on demand and never freed, so only the submitter's limit on bytes in flight bounds their number.

use super::in_flight::{InFlight, Retained, Stage};
use super::ring::Ring;
use super::writes::OFF_THREAD;
use super::{Target, UringIo};
use crate::io::disk::direct_io::{BOUNCE_BUFFER_SIZE, take_front};
use crate::io::disk::threads::Call;
use crate::io::{AlignedBuffer, FileId, IoError, IoResult, SharedSlice, Token, size_of_slices};
use io_uring::opcode;
use io_uring::types::Fd;
use std::collections::VecDeque;
use std::os::fd::RawFd;

/// A buffer is handed out in units of this size, one for each bit of a `u32`.
const UNIT_SIZE: usize = BOUNCE_BUFFER_SIZE / u32::BITS as usize;

/// The bounce buffers of one `Io`.
#[derive(Default)]
pub(super) struct BounceBuffers(Vec<BounceBuffer>);

struct BounceBuffer {
    memory: AlignedBuffer,
    /// One bit for each unit that a write is using.
    used: u32,
    /// Whether the buffer is registered with io_uring, under its index in `BounceBuffers`. The kernel then keeps its pages
    /// pinned, instead of pinning them for each write.
    is_registered: bool,
}

/// Consecutive units of one buffer.
struct Part {
    buffer: usize,
    /// The bits of `BounceBuffer::used` that this part holds.
    units: u32,
    memory: SharedSlice,
}

impl BounceBuffers {
    /// Reserves `size` bytes in the first run of free units that is long enough, or else in a new buffer. Taking the first makes
    /// a light load reuse the same memory, which is likely to be in the CPU's cache.
    fn take(&mut self, ring: &mut Ring, size: usize) -> Part {
        let count = size.div_ceil(UNIT_SIZE).max(1) as u32;
        let mask = u32::MAX >> (u32::BITS - count);
        let gap_in = |buffer: &BounceBuffer| (0..=u32::BITS - count).find(|first| buffer.used & (mask << first) == 0);
        let found = self.0.iter().enumerate().find_map(|(index, buffer)| Some((index, gap_in(buffer)?)));
        let (index, first) = found.unwrap_or((self.0.len(), 0));
        if found.is_none() {
            let memory = AlignedBuffer::new(BOUNCE_BUFFER_SIZE);
            let is_registered = ring.register_buffer(index, &memory.io_slice(0, BOUNCE_BUFFER_SIZE));
            self.0.push(BounceBuffer { memory, used: 0, is_registered });
        }
        let buffer = &mut self.0[index];
        buffer.used |= mask << first;
        Part { buffer: index, units: mask << first, memory: buffer.memory.io_slice(first as usize * UNIT_SIZE, size) }
    }

    fn give_back(&mut self, part: &Part) {
        self.0[part.buffer].used &= !part.units;
    }

    /// Whether each buffer is registered.
    #[cfg(test)]
    pub fn registrations(&self) -> Vec<bool> {
        self.0.iter().map(|buffer| buffer.is_registered).collect()
    }
}

/// A direct write whose next bytes are being copied to `part`, or written from it.
pub(super) struct DirectWrite {
    rest: Rest,
    part: Part,
}

/// What remains of a direct write.
struct Rest {
    descriptor: RawFd,
    /// The position in the file at which the whole write starts.
    start: u64,
    written: u64,
    /// The bytes that have not been handed to a copy yet.
    slices: VecDeque<SharedSlice>,
}

impl UringIo {
    pub(super) fn start_direct_write(
        &mut self,
        token: Token,
        file: FileId,
        start: u64,
        slices: Vec<SharedSlice>,
    ) -> IoResult<()> {
        let Target::Descriptor(buffered) = self.files.target(file) else { return Err(IoError::BAD_FILE) };
        self.pool.ensure_started()?;
        let descriptor = self.direct.descriptor_for(file, buffered, start);
        self.files.begin(file);
        self.start_copy(token, file, Rest { descriptor, start, written: 0, slices: slices.into() });
        Ok(())
    }

    /// Has a worker thread copy the write's next bytes into a bounce buffer. `on_copied` then submits them. The copy job's token
    /// is the write's index in `self.operations`.
    fn start_copy(&mut self, token: Token, file: FileId, mut rest: Rest) {
        let slices = take_front(&mut rest.slices, BOUNCE_BUFFER_SIZE);
        let part = self.bounce_buffers.take(&mut self.ring, size_of_slices(&slices));
        let call = Call::Copy { slices, target: part.memory.clone() };
        let stage = Stage::Direct(DirectWrite { rest, part });
        let index = self.operations.insert(InFlight { token, file: Some(file), stage, retained: Retained::default() });
        self.stage_job(index.into(), file, call);
    }

    /// Submits the write of a part that the worker thread has filled. `OFF_THREAD` makes a kernel worker start it, because the
    /// file system may block even a direct write.
    pub(super) fn on_copied(&mut self, index: u32) {
        let Stage::Direct(DirectWrite { rest, part }) = &self.operations.get_mut(index).stage else {
            unreachable!("only a direct write has a copy")
        };
        let (file, position) = (Fd(rest.descriptor), rest.start + rest.written);
        let (pointer, size) = (part.memory.pointer(), part.memory.size() as u32);
        let entry = match self.bounce_buffers.0[part.buffer].is_registered {
            true => opcode::WriteFixed::new(file, pointer, size, part.buffer as u16).offset(position).build(),
            false => opcode::Write::new(file, pointer, size).offset(position).build(),
        };
        // SAFETY: `self.operations` holds the part, and so keeps its memory valid, until the write completes.
        unsafe { self.ring.stage(entry.flags(OFF_THREAD).user_data(index.into())) };
        self.ring.flush_newest();
    }

    /// Returns the result of the whole write, or `None` if it continues with another part.
    pub(super) fn on_part_written(
        &mut self,
        token: Token,
        file: FileId,
        DirectWrite { mut rest, part }: DirectWrite,
        result: IoResult<u64>,
    ) -> Option<IoResult<u64>> {
        self.bounce_buffers.give_back(&part);
        if result != Ok(part.memory.size() as u64) || rest.slices.is_empty() {
            return Some(result.map(|count| rest.written + count));
        }
        rest.written += part.memory.size() as u64;
        self.start_copy(token, file, rest);
        self.send_jobs();
        None
    }
}

//! Cuts the bytes that arrive on a replication *link* (a TCP connection between a follower and a leader) into *frames*, the
//! protocol's messages. The link calls `begin`, receives into the `Target`, and calls `finish`.
//!
//! The follower appends batches from where they were received, so each frame must be contiguous, and should not be copied. Bytes
//! are received into large *chunks* (`receive_memory.rs`). To *claim* a chunk up to a position keeps later receives, also those
//! of other links, from overwriting it.
//!
//! Say a receive ends 100 KiB into a frame of 300 KiB. If the chunk has room, all 300 KiB are claimed, and the next receive
//! continues in place. If not, the 100 KiB are *carried*: copied aside, and then to the start of the next receive's memory.

use super::frame::{CONTROL_SIZE_MAX, Frame, FrameError, frame_size};
use super::receive_memory::ReceiveMemory;
use crate::io::{AlignedBuffer, SharedSlice};
use std::ops::Range;
use std::rc::Rc;

/// How far a receive may read beyond the frame in progress. It bounds the copy when a frame does not fit in its chunk.
const READ_AHEAD_SIZE: usize = 256 << 10;

/// Whole frames in receive memory.
pub struct Frames {
    pub buffer: Rc<AlignedBuffer>,
    range: Range<usize>,
}

impl Frames {
    /// Decodes the next frame, and returns it with the position of its end in the buffer.
    pub fn next_frame(&mut self) -> Result<Option<(Frame, usize)>, FrameError> {
        if self.range.is_empty() {
            return Ok(None);
        }
        let (frame, size) = Frame::decode(self.buffer.io_slice(self.range.start, self.range.len()).bytes())?;
        self.range.start += size;
        Ok(Some((frame, self.range.start)))
    }
}

/// The memory for one receive. It starts with the part of a frame that earlier receives left.
pub struct Target {
    buffer: Rc<AlignedBuffer>,
    start: usize,
    filled: usize,
    end: usize,
}

impl Target {
    pub fn unfilled(&self) -> SharedSlice {
        self.buffer.io_slice(self.filled, self.end - self.filled)
    }
}

pub struct Inbox {
    frame_size_max: usize,
    /// An incomplete frame that stays where it is. Its memory is claimed up to its end.
    in_place: Option<Target>,
    /// An incomplete frame that is small, or too large for the rest of its chunk. It is copied in front of the next receive.
    carried: Vec<u8>,
}

impl Inbox {
    pub fn new(frame_size_max: usize) -> Self {
        Self { frame_size_max, in_place: None, carried: Vec::new() }
    }

    /// Whether the next receive continues in memory that is already claimed.
    pub fn has_memory(&self) -> bool {
        self.in_place.is_some()
    }

    /// Finds memory for a receive, which must be followed by `finish`. Returns `None` if there is none.
    pub fn begin(&mut self, memory: &mut ReceiveMemory) -> Option<Target> {
        let mut target = self.in_place.take().or_else(|| self.place_carried(memory))?;
        if memory.is_unclaimed(&target.buffer, target.end) {
            target.end = target.buffer.size().min(target.end + READ_AHEAD_SIZE);
        }
        Some(target)
    }

    fn place_carried(&mut self, memory: &mut ReceiveMemory) -> Option<Target> {
        let known_size = frame_size(&self.carried, self.frame_size_max).expect("the header was checked when it arrived");
        let size = known_size.unwrap_or(0).max(CONTROL_SIZE_MAX);
        let (buffer, start) = memory.space(size)?;
        let carried = std::mem::take(&mut self.carried);
        // SAFETY: the bytes from `start` on are unclaimed, so no frame or batch refers to them.
        #[expect(unsafe_code)]
        unsafe {
            buffer.io_slice(start, carried.len()).write(0, &carried);
        }
        Some(Target { buffer, start, filled: start + carried.len(), end: start + size })
    }

    /// Returns the frames that `count` more bytes have completed.
    pub fn finish(&mut self, memory: &mut ReceiveMemory, target: Target, count: usize) -> Result<Frames, FrameError> {
        let Target { buffer, start, filled, end } = target;
        let filled = filled + count;
        assert!(filled <= end, "the socket received more bytes than it was asked for");
        assert!(self.in_place.is_none() && self.carried.is_empty(), "the target holds the only incomplete frame");
        let mut whole = start;
        let incomplete_size = loop {
            match frame_size(buffer.io_slice(whole, filled - whole).bytes(), self.frame_size_max)? {
                Some(size) if whole + size <= filled => whole += size,
                size => break size.unwrap_or(0),
            }
        };
        let end = whole + incomplete_size;
        // A small incomplete frame never stays in place. A journal write may include a small gap between two batches, and a later
        // receive must not change bytes that are being written.
        if incomplete_size > CONTROL_SIZE_MAX && end <= buffer.size() {
            memory.claim(&buffer, end);
            self.in_place = Some(Target { buffer: Rc::clone(&buffer), start: whole, filled, end });
        } else {
            memory.claim(&buffer, whole);
            self.carried.extend_from_slice(buffer.io_slice(whole, filled - whole).bytes());
        }
        Ok(Frames { buffer, range: start..whole })
    }
}

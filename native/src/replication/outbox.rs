//! The queue of bytes to send on one replication *link*, a TCP connection between a follower and a leader.
//!
//! Frame headers are encoded here, but batches are sent from the memory in which the storage engine holds them, without a copy.
//! Only what the socket does not accept is copied, so that a slow follower never pins that memory.

use super::frame::Frame;
use crate::io::socket::{Send, SocketId, Sockets};
use crate::io::{AlignedBuffer, IOV_MAX, IoResult, SharedSlice};

/// Smaller batches are copied, which costs less than a slice of their own in the vectored send.
const BORROWED_SIZE_MIN: usize = 512;
/// Each borrowed batch may follow a slice of copied bytes, and one more such slice may come last.
const BORROWED_COUNT_MAX: usize = IOV_MAX / 2 - 1;

#[derive(Default)]
pub struct Outbox {
    /// Encoded frames and copied batches.
    copied: ByteQueue,
    /// Batches in the store's memory, each with the number of copied bytes that precede it. Empty between calls to the
    /// replicator.
    borrowed: Vec<(usize, SharedSlice)>,
    borrowed_size: usize,
    /// Scratch space, reused across calls.
    encoded: Vec<u8>,
    slices: Vec<SharedSlice>,
}

impl Outbox {
    pub fn size(&self) -> usize {
        self.copied.size() + self.borrowed_size
    }

    pub fn push(&mut self, frame: &Frame) {
        self.encoded.clear();
        frame.encode(&mut self.encoded);
        self.copied.push(&self.encoded);
    }

    /// Adds record batches to the last frame. Their bytes must stay unchanged until `send`.
    pub fn push_batches(&mut self, batches: &SharedSlice) {
        if batches.size() < BORROWED_SIZE_MIN || self.borrowed.len() == BORROWED_COUNT_MAX {
            return self.copied.push(batches.bytes());
        }
        self.borrowed.push((self.copied.size(), batches.clone()));
        self.borrowed_size += batches.size();
    }

    /// Offers everything to the socket in one vectored send.
    pub fn send(&mut self, sockets: &mut impl Sockets, socket: SocketId) -> IoResult<()> {
        self.gather();
        let mut sends = [Send { socket, slices: 0..self.slices.len(), has_more: false, result: Ok(0) }];
        sockets.send(&self.slices, &mut sends);
        let [Send { result, .. }] = sends;
        let count = result?;
        if self.borrowed.is_empty() || count == self.size() {
            self.copied.pop(count - self.borrowed_size);
        } else {
            self.copied = copy_of(&self.slices, count, self.size() - count);
        }
        self.slices.clear();
        self.borrowed.clear();
        self.borrowed_size = 0;
        Ok(())
    }

    fn gather(&mut self) {
        self.slices.clear();
        let copied = self.copied.slice();
        let mut from = 0;
        for (until, batches) in &self.borrowed {
            self.slices.extend([copied.sub_slice(from, until - from), batches.clone()]);
            from = *until;
        }
        self.slices.push(copied.sub_slice(from, copied.size() - from));
        self.slices.retain(|slice| !slice.is_empty());
    }

    /// Frees the memory of an empty outbox.
    pub fn shrink(&mut self) {
        if self.size() == 0 {
            (self.copied, self.encoded) = Default::default();
        }
    }
}

/// Copies the `size` bytes that follow the first `skipped` bytes of the slices.
fn copy_of(slices: &[SharedSlice], mut skipped: usize, size: usize) -> ByteQueue {
    let mut queue = ByteQueue::default();
    queue.reserve(size);
    for slice in slices {
        let from = skipped.min(slice.size());
        queue.push(&slice.bytes()[from..]);
        skipped -= from;
    }
    queue
}

/// A growable queue of bytes in contiguous memory that a socket can send from.
#[derive(Default)]
struct ByteQueue {
    buffer: Option<AlignedBuffer>,
    start: usize,
    end: usize,
}

impl ByteQueue {
    fn size(&self) -> usize {
        self.end - self.start
    }

    fn slice(&self) -> SharedSlice {
        self.buffer.as_ref().map_or(SharedSlice::EMPTY, |buffer| buffer.io_slice(self.start, self.size()))
    }

    /// Returns the `size` bytes after the end of the queue.
    fn reserve(&mut self, size: usize) -> &mut [u8] {
        if self.buffer.as_ref().is_none_or(|buffer| buffer.size() - self.end < size) {
            let mut larger = AlignedBuffer::new(2 * self.size() + size);
            larger.bytes_mut()[..self.size()].copy_from_slice(self.slice().bytes());
            *self = Self { buffer: Some(larger), start: 0, end: self.size() };
        }
        &mut self.buffer.as_mut().expect("the buffer was just allocated").bytes_mut()[self.end..][..size]
    }

    fn push(&mut self, bytes: &[u8]) {
        self.reserve(bytes.len()).copy_from_slice(bytes);
        self.end += bytes.len();
    }

    fn pop(&mut self, size: usize) {
        assert!(size <= self.size(), "the socket accepted more bytes than it was given");
        self.start += size;
        if self.start == self.end {
            (self.start, self.end) = (0, 0);
        }
    }
}

//! Keeps a connection's unsent output in order when it includes a *file region*: a range of a segment file that is sent with
//! sendfile, and is therefore not copied when the socket is full.
//!
//! Say a response is a header, a region and a trailer, and the socket fills up within the header. The rest of the header goes to
//! the connection's `UnsentBuffer`. This queue takes everything from the region on: a reference to the region, and a copy of the
//! trailer. `send_buffered.rs` fills both, and sends them in that order.

use super::event::ConnectionNumber;
use super::output::{SendChunk, Source};
use super::unsent_buffer::{SpareBuffers, UnsentBuffer};
use crate::io::{FileSpan, SharedSlice};
use std::collections::VecDeque;

#[derive(Default)]
pub struct SendQueue {
    chunks: VecDeque<QueuedChunk>,
    /// The unsent bytes of the in-memory chunks.
    bytes: UnsentBuffer,
    /// How many bytes of the first chunk were sent.
    at: usize,
}

#[derive(Clone, Copy)]
enum QueuedChunk {
    File(FileSpan),
    Bytes(usize),
}

impl QueuedChunk {
    fn size(self) -> usize {
        match self {
            Self::File(span) => span.size,
            Self::Bytes(size) => size,
        }
    }
}

impl SendQueue {
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.chunks.is_empty()
    }

    #[must_use]
    pub fn refers_to(&self, file: u64) -> bool {
        self.chunks.iter().any(|chunk| matches!(chunk, QueuedChunk::File(span) if span.file == file))
    }

    #[must_use]
    pub fn memory(&self) -> usize {
        self.bytes.memory()
    }

    /// The number of unsent bytes.
    #[must_use]
    pub fn left(&self) -> usize {
        self.chunks.iter().map(|chunk| chunk.size()).sum::<usize>() - self.at
    }

    /// The unsent size of the first chunk, if it is a file region.
    #[must_use]
    pub fn file_left(&self) -> Option<usize> {
        self.chunks.front().and_then(|chunk| matches!(chunk, QueuedChunk::File(_)).then_some(chunk.size() - self.at))
    }

    /// Replaces the unsent remainder of the first file region with these bytes.
    pub fn replace_file_region(&mut self, bytes: &[u8], spares: &mut SpareBuffers) {
        assert_eq!(self.file_left(), Some(bytes.len()), "the bytes must replace the whole remainder of the file region");
        self.bytes.push_front(bytes, spares);
        self.chunks[0] = QueuedChunk::Bytes(bytes.len());
        self.at = 0;
    }

    pub fn push_file(&mut self, span: FileSpan) {
        self.chunks.push_back(QueuedChunk::File(span));
    }

    pub fn push_bytes(&mut self, bytes: &[u8], spares: &mut SpareBuffers) {
        self.bytes.push(bytes, spares);
        self.chunks.push_back(QueuedChunk::Bytes(bytes.len()));
    }

    /// Appends the unsent chunks in order. An in-memory chunk may be split where its bytes span several buffers.
    pub fn list(&self, connection: ConnectionNumber, chunks: &mut Vec<SendChunk>) {
        let mut slices = self.bytes.slices();
        let mut slice = SharedSlice::EMPTY;
        let mut at = self.at;
        for chunk in &self.chunks {
            match *chunk {
                QueuedChunk::File(span) => {
                    chunks.push(SendChunk { connection, source: Source::File(span.from(at)), is_owned: false });
                }
                QueuedChunk::Bytes(size) => {
                    let mut left = size - at;
                    while left > 0 {
                        if slice.is_empty() {
                            slice = slices.next().expect("the buffer holds the bytes of all in-memory chunks");
                        }
                        let count = left.min(slice.size());
                        chunks.push(SendChunk { connection, source: slice.sub_slice(0, count).into(), is_owned: true });
                        slice = slice.sub_slice(count, slice.size() - count);
                        left -= count;
                    }
                }
            }
            at = 0;
        }
    }

    /// Removes `count` bytes that the socket has accepted. Empty chunks are removed together with the chunk before them.
    pub fn consume(&mut self, count: usize, spares: &mut SpareBuffers) {
        let mut left = count;
        while let Some(&first) = self.chunks.front() {
            let taken = left.min(first.size() - self.at);
            if matches!(first, QueuedChunk::Bytes(_)) {
                self.bytes.consume(taken, spares);
            }
            self.at += taken;
            left -= taken;
            if self.at < first.size() {
                break;
            }
            self.chunks.pop_front();
            self.at = 0;
        }
        assert_eq!(left, 0, "the socket accepted more bytes than it was given");
    }
}

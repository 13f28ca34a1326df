//! Collects what native code sends to WebSocket clients, such as acknowledgements, pongs and the records pushed to subscribers.
//! `send_buffered` then passes the output of all connections to the sockets in one call, which ends a *round*.
//!
//! Frame headers and small messages are encoded into one buffer. Batches that are still in a *ring*, the shared memory through
//! which they were appended, are sent from there without a copy.

use crate::io::{AlignedBuffer, SharedSlice};
use crate::net::frame::websocket::write_header;
use crate::net::{ConnectionNumber, Net, NetEvent, SendChunk, Unfinished};
use crate::protocol::websocket::write_push_head;
use crate::push::{Bytes, Head, Payload, SocketPush};
use std::collections::VecDeque;
use std::ops::Range;
use std::rc::Rc;

enum Source {
    Encoded(Range<usize>),
    Memory(SharedSlice),
}

/// The output of one round. The caller must hold a lease on the ring memory that it refers to, which keeps that memory from being
/// reused, until the output has been sent.
#[derive(Default)]
pub struct Outgoing {
    queued: Vec<(ConnectionNumber, Source)>,
    encoded: Vec<u8>,
    /// The payload that was last copied into `encoded`, and its place there. The next subscriber usually gets the same.
    last_copied: Option<(Rc<Payload>, Range<usize>)>,
    // Scratch buffers, reused across rounds.
    memory: Option<AlignedBuffer>,
    parts: Vec<SendChunk>,
    unfinished: Vec<Unfinished>,
}

impl Outgoing {
    /// Queues the bytes that `write` appends, which must be whole WebSocket frames.
    pub fn send(&mut self, connection: ConnectionNumber, write: impl FnOnce(&mut Vec<u8>)) {
        let range = self.encode(write);
        self.queued.push((connection, Source::Encoded(range)));
    }

    /// Queues one message for a subscriber: a head of its own, and a payload that several subscribers may share.
    pub fn push(&mut self, SocketPush { socket, head, payload }: &SocketPush) {
        let size = payload.as_ref().map_or(0, |payload| payload.size);
        self.send(*socket, |frame| match head {
            Head::Push(push) => write_push_head(push, size, frame),
            Head::Encoded(bytes) => {
                write_header(bytes.len() + size, frame);
                frame.extend_from_slice(bytes);
            }
        });
        let Some(payload) = payload else { return };
        match &payload.bytes {
            Bytes::Ring(slices) => self.queued.extend(slices.iter().map(|slice| (*socket, Source::Memory(slice.clone())))),
            Bytes::Owned(bytes) => {
                let known = self.last_copied.take().filter(|(last, _)| Rc::ptr_eq(last, payload));
                let range = known.map_or_else(|| self.encode(|encoded| encoded.extend_from_slice(bytes)), |(_, range)| range);
                self.queued.push((*socket, Source::Encoded(range.clone())));
                self.last_copied = Some((Rc::clone(payload), range));
            }
        }
    }

    fn encode(&mut self, write: impl FnOnce(&mut Vec<u8>)) -> Range<usize> {
        let from = self.encoded.len();
        write(&mut self.encoded);
        from..self.encoded.len()
    }

    /// Sends everything queued. What a socket does not accept is buffered, and reported in `events` as a `NetEvent::Drained` with
    /// the number of unsent bytes.
    pub fn send_buffered(&mut self, net: &mut Net, events: &mut VecDeque<NetEvent>) {
        if self.queued.is_empty() {
            return;
        }
        let memory = copy_to_send_buffer(&mut self.memory, &self.encoded);
        for (connection, source) in self.queued.drain(..) {
            let slice = match source {
                Source::Encoded(range) => memory.io_slice(range.start, range.len()),
                Source::Memory(slice) => slice,
            };
            self.parts.push(SendChunk { connection, source: slice.into(), is_owned: true });
        }
        net.send_buffered(&self.parts, &mut self.unfinished);
        let unfinished = self.unfinished.drain(..);
        events.extend(unfinished.map(|one| NetEvent::Drained { connection: one.connection, unsent: one.buffered }));
        self.parts.clear();
        self.encoded.clear();
        self.last_copied = None;
    }
}

/// Copies the encoded bytes into an aligned buffer that sockets can send from, growing the buffer if necessary.
pub fn copy_to_send_buffer<'memory>(memory: &'memory mut Option<AlignedBuffer>, encoded: &[u8]) -> &'memory AlignedBuffer {
    if memory.as_ref().is_none_or(|memory| memory.size() < encoded.len()) {
        *memory = None;
    }
    let memory = memory.get_or_insert_with(|| AlignedBuffer::new(encoded.len().next_power_of_two()));
    memory.bytes_mut()[..encoded.len()].copy_from_slice(encoded);
    memory
}

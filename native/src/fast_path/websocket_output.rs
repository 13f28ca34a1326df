//! Collects one round's output for WebSocket clients (encoded frames, and batches left in ring memory) and sends it in a
//! single call.

use crate::io::socket::Sockets;
use crate::io::{AlignedBuffer, SharedSlice};
use crate::net::{ChannelNumber, ConnectionNumber, Net, NetEvent, SendChunk, Unfinished};
use std::collections::VecDeque;
use std::ops::Range;

enum Receiver {
    One(ConnectionNumber),
    Subscribers(ChannelNumber),
}

enum Source {
    Encoded(Range<usize>),
    Memory(SharedSlice),
}

/// The ring memory that it refers to must stay leased until it has been sent.
#[derive(Default)]
pub struct Outgoing {
    queued: Vec<(Receiver, Source)>,
    encoded: Vec<u8>,
    // Scratch buffers, reused across rounds.
    memory: Option<AlignedBuffer>,
    parts: Vec<SendChunk>,
    unfinished: Vec<Unfinished>,
}

impl Outgoing {
    pub fn send(&mut self, connection: ConnectionNumber, write: impl FnOnce(&mut Vec<u8>)) {
        let source = self.encode(write);
        self.queued.push((Receiver::One(connection), source));
    }

    /// Queues a message for all subscribers of the channel: the header that `write` produces, followed by the batches.
    pub fn publish(
        &mut self,
        channel: ChannelNumber,
        write: impl FnOnce(&mut Vec<u8>),
        batches: impl Iterator<Item = SharedSlice>,
    ) {
        let head = self.encode(write);
        let sources = std::iter::once(head).chain(batches.map(Source::Memory));
        self.queued.extend(sources.map(|source| (Receiver::Subscribers(channel), source)));
    }

    fn encode(&mut self, write: impl FnOnce(&mut Vec<u8>)) -> Source {
        let from = self.encoded.len();
        write(&mut self.encoded);
        Source::Encoded(from..self.encoded.len())
    }

    /// Sends everything queued. Each connection that did not accept all of it is reported in `events` with the same event as
    /// a later partial drain.
    pub fn send_buffered<S: Sockets>(&mut self, net: &mut Net<S>, events: &mut VecDeque<NetEvent>) {
        if self.queued.is_empty() {
            return;
        }
        let memory = copy_to_send_buffer(&mut self.memory, &self.encoded);
        for (receiver, source) in self.queued.drain(..) {
            let slice = match source {
                Source::Encoded(range) => memory.io_slice(range.start, range.len()),
                Source::Memory(slice) => slice,
            };
            match receiver {
                Receiver::One(connection) => self.parts.push(SendChunk { connection, source: slice.into(), is_owned: true }),
                Receiver::Subscribers(channel) => net.fan_out(channel, &slice, &mut self.parts),
            }
        }
        net.send_buffered(&self.parts, &mut self.unfinished);
        let unfinished = self.unfinished.drain(..);
        events.extend(unfinished.map(|one| NetEvent::Drained { connection: one.connection, unsent: one.buffered }));
        self.parts.clear();
        self.encoded.clear();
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

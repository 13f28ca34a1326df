//! Writes the responses of the *fast path*, the native code that serves routine Kafka requests, to their sockets. In each
//! *round*, `dispatch.rs` calls `queue_responses` for every ready connection, and then `send` once for all of them.
//!
//! A response consists of encoded protocol bytes and ranges of records. The records are not copied. They are sent from a segment
//! file, a read buffer, or the *ring*: the shared memory through which they were appended. A *lease* keeps that part of the ring
//! from being reused until the round has been sent.
//!
//! What a socket does not accept is not buffered. Say it takes 64 KiB of a 1 MiB response. The response only remembers that
//! position, and continues when the socket is writable. If the records have left the ring by then, a *lookup* asks the thread
//! that owns the partition where they are now.

use super::client::{Client, Clients, Request};
use super::links::Links;
use super::lookup_client::LookupClient;
use super::lookups::{Batches, Location};
use super::pending_ops::PendingOp;
use super::response::{RecordRange, Source};
use super::websocket_output::copy_to_send_buffer;
use crate::io::{AlignedBuffer, FileSpan, SharedSlice};
use crate::net::{ConnectionNumber, Net, SendChunk, Unfinished};
use std::ops::Range;
use std::sync::Arc;

/// Everything queued for sending in one round. Ring memory stays leased until the round has been sent.
#[derive(Default)]
pub struct SendRound {
    connections: Vec<ConnectionParts>,
    parts: Vec<SendSource>,
    /// Encoded protocol bytes.
    encoded: Vec<u8>,
    /// Keeps read buffers from being reused until they have been sent.
    held: Vec<Arc<AlignedBuffer>>,
    /// Reused across rounds: the aligned copy of the encoded bytes, and the parts passed to the sockets.
    memory: Option<AlignedBuffer>,
    out: Vec<SendChunk>,
    unfinished: Vec<Unfinished>,
}

struct ConnectionParts {
    connection: ConnectionNumber,
    parts: Range<usize>,
}

enum SendSource {
    Encoded(Range<usize>),
    Memory(SharedSlice),
    File(FileSpan),
}

impl SendSource {
    fn size(&self) -> usize {
        match self {
            Self::Encoded(range) => range.len(),
            Self::Memory(slice) => slice.size(),
            Self::File(span) => span.size,
        }
    }
}

impl SendRound {
    fn queue_encoded(&mut self, bytes: &[u8]) {
        let from = self.encoded.len();
        self.encoded.extend_from_slice(bytes);
        if !bytes.is_empty() {
            self.parts.push(SendSource::Encoded(from..self.encoded.len()));
        }
    }

    /// Queues the bytes of the located batches that the range has not sent yet, and returns their count. Returns `None` if the
    /// batches have left ring memory.
    fn queue_batches(&mut self, links: &mut Links, range: &RecordRange, batches: &Batches) -> Option<usize> {
        let size = (batches.size - range.sent).min(range.remaining);
        match &batches.location {
            Location::File(span) => self.parts.push(SendSource::File(FileSpan { size, ..span.from(range.sent) })),
            Location::Buffer(buffer) => {
                self.parts.push(SendSource::Memory(buffer.io_slice(range.sent, size)));
                self.held.push(Arc::clone(buffer));
            }
            Location::Ring(slices) if links.lease(range.key.shard, slices) => {
                let (mut skipped, mut left) = (range.sent, size);
                for slice in slices {
                    left -= self.queue_memory(&slice.slice, skipped, left);
                    skipped = skipped.saturating_sub(slice.slice.size());
                }
            }
            Location::Ring(_) => return None,
        }
        Some(size)
    }

    fn queue_memory(&mut self, slice: &SharedSlice, sent: usize, remaining: usize) -> usize {
        let from = sent.min(slice.size());
        let count = (slice.size() - from).min(remaining);
        if count > 0 {
            self.parts.push(SendSource::Memory(slice.sub_slice(from, count)));
        }
        count
    }

    fn build_parts(&mut self) {
        let memory = copy_to_send_buffer(&mut self.memory, &self.encoded);
        for ConnectionParts { connection, parts } in &self.connections {
            for part in &self.parts[parts.clone()] {
                let source = match part {
                    SendSource::Encoded(range) => memory.io_slice(range.start, range.len()).into(),
                    SendSource::Memory(slice) => slice.clone().into(),
                    SendSource::File(span) => crate::net::Source::File(*span),
                };
                self.out.push(SendChunk { connection: *connection, source, is_owned: false });
            }
        }
    }

    /// Number of the connection's queued bytes that its socket accepted.
    fn accepted_size(&self, queued: &ConnectionParts, partial: Option<&Unfinished>) -> usize {
        let parts = &self.parts[queued.parts.clone()];
        let whole = partial.map_or(parts.len(), |partial| partial.chunks_sent);
        parts[..whole].iter().map(SendSource::size).sum::<usize>() + partial.map_or(0, |partial| partial.chunk_bytes_sent)
    }

    fn clear(&mut self) {
        self.connections.clear();
        self.parts.clear();
        self.encoded.clear();
        self.held.clear();
        self.out.clear();
        self.unfinished.clear();
    }

    /// Queues the connection's responses in order, up to and including the first with records. Returns false if a response
    /// cannot be completed.
    pub fn queue_responses(
        &mut self,
        links: &mut Links,
        lookups: &mut LookupClient,
        connection: ConnectionNumber,
        client: &mut Client,
    ) -> bool {
        let from = self.parts.len();
        let mut is_lost = false;
        for (request, at) in client.requests.iter_mut().zip(client.first..) {
            let Request::Response(response) = request else { break };
            let has_records = response.has_records();
            let op = PendingOp { connection, request: at, entry: 0 };
            response.gather(self, Self::queue_encoded, |round, range, is_next| {
                is_lost |= matches!(range.source, Source::Lost);
                round.queue_range(links, lookups, is_next.then_some(op), range)
            });
            if has_records {
                break;
            }
        }
        if self.parts.len() > from {
            self.connections.push(ConnectionParts { connection, parts: from..self.parts.len() });
        }
        !is_lost
    }

    /// Queues as much of the range as can be sent now, and returns whether that is all of it. `op` identifies a lookup for it,
    /// and is `None` unless this range is the next to be sent.
    fn queue_range(
        &mut self,
        links: &mut Links,
        lookups: &mut LookupClient,
        op: Option<PendingOp>,
        range: &mut RecordRange,
    ) -> bool {
        if let Source::Found(held) = &range.source {
            match self.queue_batches(links, range, &held.batches) {
                Some(size) => return size == range.remaining,
                None => range.source = Source::NeedsLookup,
            }
        }
        if let Some((op, lookup)) = op.zip(range.needed_lookup())
            && lookups.send(links, range.key.shard, op, lookup, false)
        {
            range.source = Source::AwaitsLookup;
        }
        false
    }

    /// Writes everything queued to the sockets.
    pub fn send(&mut self, net: &mut Net, clients: &mut Clients, now_ms: u64) {
        if self.connections.is_empty() {
            return;
        }
        self.build_parts();
        net.send_unbuffered(&self.out, &mut self.unfinished);
        // Partial writes are reported in the same order as the parts.
        let mut partials = self.unfinished.iter().peekable();
        for queued in &self.connections {
            let partial = partials.next_if(|partial| partial.connection == queued.connection);
            on_sent(net, clients, queued.connection, self.accepted_size(queued, partial), partial, now_ms);
        }
        self.clear();
    }
}

fn on_sent(
    net: &mut Net,
    clients: &mut Clients,
    connection: ConnectionNumber,
    size: usize,
    partial: Option<&Unfinished>,
    now_ms: u64,
) {
    let Some(client) = clients.get_mut(connection) else { return };
    let mut size = size;
    for request in &mut client.requests {
        let Request::Response(response) = request else { break };
        size = response.advance(size);
        if !response.is_sent() {
            break;
        }
    }
    (0..client.remove_sent()).for_each(|_| net.complete_frame(connection));
    let is_unreadable = partial.is_some_and(|partial| partial.is_unreadable);
    if let (true, Some(Request::Response(response))) = (is_unreadable, client.requests.front_mut()) {
        response.next_range().into_iter().for_each(RecordRange::on_file_unreadable);
    }
    client.blocked_since_ms = (partial.is_some() && !is_unreadable).then_some(now_ms);
    if client.blocked_since_ms.is_none() {
        clients.schedule(connection);
    }
}

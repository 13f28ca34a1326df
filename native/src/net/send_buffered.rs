//! Buffered sends, for callers that enforce their own memory budget (ts/gateway/subscriptions/backpressure.ts). Everything that a
//! socket does not accept is buffered here, regardless of size, and a `Drained` event reports each time that the socket
//! accepts some of it.
//!
//! Sending resumes without JavaScript when a socket becomes writable: first the unsent buffer, then the send queue. A caller of
//! `flush` or `send_unbuffered` that still holds chunks gets `Writable` once the unsent buffer is empty.
//!
//! Output arrives in *chunks*. An *owned* chunk is small and may be copied whole. A *borrowed* one is valid only during the call,
//! and a *file region* is a range of a segment file that is sent with sendfile. A connection's *unsent buffer* holds copies of
//! bytes. Its *send queue* holds everything from the first unsent file region on.

use super::Environment;
use super::connections::Connection;
use super::event::NetEvent;
use super::frame::Framing;
use super::output::{Flushed, SendChunk, Source};
use super::unsent_buffer::SpareBuffers;

/// Fills and empties the connections' unsent buffers and send queues, and accounts for their memory.
#[derive(Default)]
pub(super) struct SendBuffers {
    /// The sum of every connection's `buffered_memory`.
    memory: usize,
    spares: SpareBuffers,
}

impl SendBuffers {
    pub fn memory(&self) -> usize {
        self.memory
    }

    /// Buffers the remainder of a partly sent chunk and the owned bytes up to the next borrowed chunk or file region.
    pub fn buffer_remainder(&mut self, env: &mut Environment, connection: &mut Connection, flushed: &mut Flushed<'_>) {
        if connection.output.is_blocked {
            return;
        }
        while let Some((SendChunk { source: Source::Memory(slice), is_owned, .. }, at)) = flushed.next_chunk() {
            let rest = &slice.bytes()[at..];
            let memory = connection.output.buffered.memory_for(rest.len());
            if !(*is_owned || at > 0) || !env.settings.may_buffer(connection.output.buffered_memory(), self.memory, memory) {
                return;
            }
            connection.output.buffered.push(rest, &mut self.spares);
            self.memory += memory;
            env.counters.buffered_size += rest.len() as u64;
            flushed.advance(rest.len());
        }
    }

    /// Buffers all unsent chunks. Everything from a file region onwards goes into the send queue.
    pub fn buffer_all(&mut self, env: &mut Environment, connection: &mut Connection, flushed: &mut Flushed<'_>) {
        while let Some((chunk, at)) = flushed.next_chunk() {
            let memory = connection.output.buffered_memory();
            let left = match &chunk.source {
                Source::File(span) => {
                    connection.output.send_queue.push_file(span.from(at));
                    span.size - at
                }
                Source::Memory(slice) => {
                    let rest = &slice.bytes()[at..];
                    if connection.output.send_queue.is_empty() {
                        connection.output.buffered.push(rest, &mut self.spares);
                    } else {
                        connection.output.send_queue.push_bytes(rest, &mut self.spares);
                    }
                    env.counters.buffered_size += rest.len() as u64;
                    rest.len()
                }
            };
            self.memory += connection.output.buffered_memory() - memory;
            flushed.advance(left);
        }
        if flushed.take_unreadable() {
            interrupt_sendfile(env, connection);
        }
    }

    /// Removes `count` bytes that the socket has accepted.
    pub fn consume(&mut self, connection: &mut Connection, count: usize) {
        let memory = connection.output.buffered_memory();
        let from_buffer = count.min(connection.output.buffered.size());
        connection.output.buffered.consume(from_buffer, &mut self.spares);
        connection.output.send_queue.consume(count - from_buffer, &mut self.spares);
        self.memory -= memory - connection.output.buffered_memory();
    }

    /// Replaces the rest of an interrupted file region with a copy of its bytes.
    pub fn replace_file_region(&mut self, connection: &mut Connection, bytes: &[u8]) {
        let memory = connection.output.buffered_memory();
        connection.output.send_queue.replace_file_region(bytes, &mut self.spares);
        connection.output.is_sendfile_interrupted = false;
        self.memory += connection.output.buffered_memory() - memory;
    }

    /// Stops counting the memory of a closed connection.
    pub fn forget(&mut self, connection: &Connection) {
        self.memory -= connection.output.buffered_memory();
    }
}

/// Reports that the connection's send queue cannot continue from its file.
pub(super) fn interrupt_sendfile(env: &mut Environment, connection: &mut Connection) {
    let Some(left) = connection.output.send_queue.file_left() else { return };
    if !std::mem::replace(&mut connection.output.is_sendfile_interrupted, true) {
        env.events.push_back(NetEvent::SendfileInterrupted { connection: connection.number, left });
    }
}

/// Appends the connection's buffered output to `chunks`. Returns false if it has none.
pub(super) fn list_unsent(connection: &Connection, chunks: &mut Vec<SendChunk>) -> bool {
    let (begin, buffered) = (chunks.len(), connection.output.buffered.slices());
    chunks.extend(buffered.map(|slice| SendChunk { connection: connection.number, source: slice.into(), is_owned: true }));
    connection.output.send_queue.list(connection.number, chunks);
    chunks.len() > begin
}

/// Tells the caller that the socket has accepted `count` buffered bytes. `is_unreadable` says that a file region was next and
/// could not be sent.
pub(super) fn report_resumed(env: &mut Environment, connection: &mut Connection, count: usize, is_unreadable: bool) {
    if connection.output.has_no_unsent() && std::mem::take(&mut connection.output.is_blocked) {
        env.events.push_back(NetEvent::Writable { connection: connection.number });
    }
    if env.settings.framing == Framing::WebSocket && count > 0 {
        env.events.push_back(NetEvent::Drained { connection: connection.number, unsent: connection.output.unsent() });
    }
    if is_unreadable {
        interrupt_sendfile(env, connection);
    }
}

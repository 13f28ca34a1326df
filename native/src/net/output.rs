//! The send path: writes the chunks that JavaScript queued during a tick to their sockets, and handles what the sockets do
//! not accept.
//!
//! A connection's chunks, in order, form its output stream. Owned chunks are small and are copied to the unsent buffer when
//! the socket is full. Borrowed chunks are valid only during the call. The remainder of a partly sent borrowed chunk is
//! copied if the budgets allow it, and so are the owned chunks that follow, up to the next borrowed one. The remaining
//! chunks go back to the caller (`Unfinished`), which must either resume with exactly those bytes after `Writable` or close
//! the connection.
//!
//! A chunk may also be a file region (durability.md rule 18), which is sent with sendfile and never copied. Its unsent part
//! goes back to the caller too. If a region cannot be sent without waiting for the disk, the caller must immediately read it
//! another way.

use super::connections::Connection;
use super::event::ConnectionNumber;
use super::{Net, Phase};
use crate::io::socket::{Send, SendSpan, SocketId, Sockets};
use crate::io::{FileSpan, IoError, IoResult, SharedSlice, IOV_MAX};

#[derive(Clone, Debug)]
pub struct SendChunk {
    pub connection: ConnectionNumber,
    pub source: Source,
    /// Whether the whole chunk may be buffered. Otherwise only the remainder of a partly sent chunk is.
    pub is_owned: bool,
}

/// Where a chunk's bytes are stored.
#[derive(Clone, Debug)]
pub enum Source {
    Memory(SharedSlice),
    File(FileSpan),
}

impl Source {
    fn size(&self) -> usize {
        match self {
            Self::Memory(slice) => slice.size(),
            Self::File(span) => span.size,
        }
    }
}

impl From<SharedSlice> for Source {
    fn from(slice: SharedSlice) -> Self {
        Self::Memory(slice)
    }
}

/// Describes a connection whose socket did not accept all its chunks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Unfinished {
    pub connection: ConnectionNumber,
    /// How many of its chunks in this flush were sent or buffered.
    pub chunks_sent: usize,
    /// Bytes of the next chunk that were sent.
    pub chunk_bytes_sent: usize,
    /// Bytes now buffered for the connection.
    pub buffered: usize,
    /// The socket has space, but the next chunk cannot be sent from its file. No `Writable` event will follow.
    pub is_unreadable: bool,
}

/// Statistics on sockets that are full and have output waiting.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FullSockets {
    pub count: usize,
    /// How many of them are blocked only by a slow reader. An estimate if there are many.
    pub blocked_by_reader: usize,
}

/// The most full sockets that are sampled, because checking one costs a system call.
const SAMPLED_MAX: usize = 64;

/// A connection's state during one flush.
pub(super) struct FlushEntry {
    pub number: ConnectionNumber,
    socket: SocketId,
    /// The next chunk to send, and in `at` how many of its bytes were already sent.
    pub next: Option<u32>,
    pub at: usize,
    last: u32,
    chunks_sent: usize,
    /// Bytes sent over all its chunks.
    pub bytes_sent: usize,
    is_full: bool,
    pub is_unreadable: bool,
}

#[derive(Default)]
pub(super) struct FlushState {
    pub entries: Vec<FlushEntry>,
    /// For each chunk, the index of the same connection's next chunk.
    links: Vec<Option<u32>>,
    slices: Vec<SharedSlice>,
    sends: Vec<Send>,
    /// For each send, the index of its connection in `flush_index`.
    senders: Vec<usize>,
    spans: Vec<SendSpan>,
    span_senders: Vec<usize>,
}

impl<S: Sockets> Net<S> {
    pub fn full_sockets(&mut self) -> FullSockets {
        let full = self.connections.iter().filter(|(_, connection)| connection.is_full());
        let full: Vec<SocketId> = full.map(|(_, connection)| connection.socket).collect();
        let sampled = &full[..full.len().min(SAMPLED_MAX)];
        let blocked_by_reader = sampled.iter().filter(|socket| self.sockets.is_blocked_by_reader(**socket)).count();
        FullSockets { count: full.len(), blocked_by_reader: blocked_by_reader * full.len() / sampled.len().max(1) }
    }

    /// Sends as much as the sockets accept now. The chunks' memory is not used after this returns.
    pub fn flush(&mut self, chunks: &[SendChunk], unfinished: &mut Vec<Unfinished>) {
        self.flush_with(chunks, unfinished, Self::buffer_remainder);
    }

    /// Like `flush`, but buffers nothing. For callers that can rebuild their chunks at any time.
    pub fn send_unbuffered(&mut self, chunks: &[SendChunk], unfinished: &mut Vec<Unfinished>) {
        self.flush_with(chunks, unfinished, |_, _, _, _| {});
    }

    pub(super) fn flush_with(
        &mut self,
        chunks: &[SendChunk],
        unfinished: &mut Vec<Unfinished>,
        buffer_remainder: fn(&mut Self, &[SendChunk], &[Option<u32>], &mut FlushEntry),
    ) {
        let mut flush_state = std::mem::take(&mut self.flush_state);
        self.group(chunks, &mut flush_state, |connection| {
            let is_open = matches!(connection.phase, Phase::Open | Phase::Draining);
            is_open.then(|| !connection.has_no_unsent() || connection.is_blocked)
        });
        self.send_grouped(chunks, &mut flush_state);
        for entry in &mut flush_state.entries {
            buffer_remainder(self, chunks, &flush_state.links, entry);
            self.finish_flush(entry, unfinished);
        }
        flush_state.entries.clear();
        self.flush_state = flush_state;
    }

    pub(super) fn send_grouped(&mut self, chunks: &[SendChunk], flush_state: &mut FlushState) {
        while self.gather(chunks, flush_state) {
            self.send_gathered(chunks, flush_state);
        }
    }

    fn send_gathered(&mut self, chunks: &[SendChunk], flush_state: &mut FlushState) {
        let FlushState { entries, links, slices, sends, senders, spans, span_senders } = flush_state;
        self.counters.sends += (sends.len() + spans.len()) as u64;
        if !sends.is_empty() {
            self.sockets.send(slices, sends);
        }
        self.sockets.send_spans(spans);
        for (send, index) in sends.drain(..).zip(senders.drain(..)) {
            let requested = slices[send.slices].iter().map(|slice| slice.size()).sum();
            self.sent(chunks, links, &mut entries[index], requested, send.result);
        }
        for (send, index) in spans.drain(..).zip(span_senders.drain(..)) {
            self.counters.file_size += send.sent as u64;
            let entry = &mut entries[index];
            self.sent(chunks, links, entry, send.span.size, Ok(send.sent));
            match send.result {
                Ok(()) => {}
                Err(IoError::WOULD_BLOCK) => {
                    entry.is_unreadable = true;
                    entry.is_full = true;
                }
                Err(error) => self.sent(chunks, links, entry, 0, Err(error)),
            }
        }
    }

    /// Links the chunks of each connection into a list. `is_full` returns whether a connection's socket is full, or `None`
    /// to skip its chunks.
    pub(super) fn group(
        &mut self,
        chunks: &[SendChunk],
        flush_state: &mut FlushState,
        is_full: impl Fn(&Connection) -> Option<bool>,
    ) {
        let FlushState { entries, links, .. } = flush_state;
        links.clear();
        links.resize(chunks.len(), None);
        for (index, chunk) in chunks.iter().enumerate() {
            let Some(connection) = self.connections.get_mut(chunk.connection) else { continue };
            let Some(is_full) = is_full(connection) else { continue };
            let index = index as u32;
            if let Some(known) = connection.flush_index {
                let known = &mut entries[known as usize];
                links[known.last as usize] = Some(index);
                known.last = index;
            } else {
                connection.flush_index = Some(entries.len() as u32);
                entries.push(FlushEntry {
                    number: chunk.connection,
                    socket: connection.socket,
                    next: Some(index),
                    at: 0,
                    last: index,
                    chunks_sent: 0,
                    bytes_sent: 0,
                    is_full,
                    is_unreadable: false,
                });
            }
        }
    }

    /// Prepares one send for each connection that can accept more: either all memory chunks up to its next file region, or
    /// that region. Returns false if there is nothing to send.
    fn gather(&mut self, chunks: &[SendChunk], flush_state: &mut FlushState) -> bool {
        let FlushState { entries, links, slices, sends, senders, spans, span_senders } = flush_state;
        slices.clear();
        for (index, entry) in entries.iter_mut().enumerate().filter(|(_, entry)| !entry.is_full) {
            // Skip empty chunks.
            advance(chunks, links, entry, 0);
            let Some(first) = entry.next else { continue };
            if let Source::File(span) = chunks[first as usize].source {
                spans.push(SendSpan { socket: entry.socket, span: span.from(entry.at), sent: 0, result: Ok(()) });
                span_senders.push(index);
                continue;
            }
            let begin = slices.len();
            let next = gather_memory(chunks, links, entry, slices);
            sends.push(Send { socket: entry.socket, slices: begin..slices.len(), has_more: next.is_some(), result: Ok(0) });
            senders.push(index);
        }
        !sends.is_empty() || !spans.is_empty()
    }

    fn sent(
        &mut self,
        chunks: &[SendChunk],
        links: &[Option<u32>],
        entry: &mut FlushEntry,
        requested: usize,
        result: IoResult<usize>,
    ) {
        match result {
            Ok(count) => {
                self.counters.sent_size += count as u64;
                entry.is_full = count < requested;
                entry.bytes_sent += count;
                advance(chunks, links, entry, count);
                if count > 0 {
                    let connection = self.connections.get_mut(entry.number).expect("a live connection");
                    connection.last_active_ms = self.now_ms;
                    connection.traffic.sent += count as u64;
                    connection.traffic.last_sent_ms = self.now_ms;
                }
            }
            Err(error) => {
                entry.next = None;
                entry.is_full = true;
                self.finish_on_error(entry.number, error);
            }
        }
    }

    /// Buffers the remainder of a partly sent chunk and the owned bytes up to the next borrowed chunk or file region.
    fn buffer_remainder(&mut self, chunks: &[SendChunk], links: &[Option<u32>], entry: &mut FlushEntry) {
        let Some(connection) = self.connections.get_mut(entry.number) else { return };
        if connection.is_blocked {
            return;
        }
        while let Some(index) = entry.next {
            let SendChunk { source: Source::Memory(slice), is_owned, .. } = &chunks[index as usize] else { break };
            let rest = slice.sub_slice(entry.at, slice.size() - entry.at);
            let memory = connection.buffered.memory_for(rest.size());
            if !(*is_owned || entry.at > 0)
                || !self.settings.may_buffer(connection.buffered_memory(), self.buffered_memory, memory)
            {
                return;
            }
            connection.buffered.push(rest.bytes(), &mut self.spare_buffers);
            self.buffered_memory += memory;
            self.counters.buffered_size += rest.size() as u64;
            advance(chunks, links, entry, rest.size());
        }
    }

    fn finish_flush(&mut self, entry: &FlushEntry, unfinished: &mut Vec<Unfinished>) {
        let Some(connection) = self.connections.get_mut(entry.number) else { return };
        connection.flush_index = None;
        connection.is_blocked |= entry.next.is_some() && !entry.is_unreadable;
        let had_unflushed = std::mem::replace(&mut connection.has_unflushed, entry.next.is_some());
        if entry.next.is_some() || !connection.has_no_unsent() {
            unfinished.push(Unfinished {
                connection: entry.number,
                chunks_sent: entry.chunks_sent,
                chunk_bytes_sent: entry.at,
                buffered: connection.buffered.size(),
                is_unreadable: entry.is_unreadable,
            });
        }
        if had_unflushed && entry.next.is_none() {
            self.close_if_done(entry.number);
        }
    }
}

/// Collects the slices for one send, up to the next file region. Returns the index of the first chunk not included.
fn gather_memory(chunks: &[SendChunk], links: &[Option<u32>], entry: &FlushEntry, slices: &mut Vec<SharedSlice>) -> Option<u32> {
    let begin = slices.len();
    let (mut next, mut at) = (entry.next, entry.at);
    while let Some(chunk) = next.filter(|_| slices.len() - begin < IOV_MAX) {
        let Source::Memory(slice) = &chunks[chunk as usize].source else { break };
        if slice.size() > at {
            slices.push(slice.sub_slice(at, slice.size() - at));
        }
        (next, at) = (links[chunk as usize], 0);
    }
    next
}

/// Advances past `count` bytes and any empty chunks.
pub(super) fn advance(chunks: &[SendChunk], links: &[Option<u32>], entry: &mut FlushEntry, count: usize) {
    let mut left = count;
    while let Some(index) = entry.next {
        let rest = chunks[index as usize].source.size() - entry.at;
        if left < rest {
            entry.at += left;
            return;
        }
        left -= rest;
        entry.next = links[index as usize];
        entry.at = 0;
        entry.chunks_sent += 1;
    }
}

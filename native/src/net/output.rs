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
//!
//! File regions are ranges of segment files, so they go to consumers that are catching up. So that they do not delay the thread's
//! other clients, a connection sends at most `file_size_per_flush` bytes of them in one flush. Its socket
//! then counts as full until the next poll, so the event loop serves everything else first (decision 0044).

use super::connections::{Connection, Connections};
use super::event::ConnectionNumber;
use super::{CloseReason, Environment};
use crate::io::socket::{Send, SendSpan, SocketId, Sockets};
use crate::io::{FileSpan, IOV_MAX, IoError, SharedSlice};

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

#[derive(Clone, Copy, PartialEq, Eq)]
enum SocketState {
    Writable,
    Full,
    /// The socket has space, but the connection has sent its share of file bytes.
    FileLimitReached,
    /// The socket has space, but the next chunk cannot be sent from its file.
    Unreadable,
    Failed(IoError),
}

/// A connection's state during one flush.
struct FlushEntry {
    number: ConnectionNumber,
    socket: SocketId,
    /// The next chunk to send, and in `at` how many of its bytes were already sent.
    next: Option<u32>,
    at: usize,
    last: u32,
    chunks_sent: usize,
    /// Bytes sent over all its chunks.
    bytes_sent: usize,
    /// The bytes that it may still send from files.
    file_size_left: usize,
    state: SocketState,
}

/// The result of a flush for one connection, with the chunks that its socket did not accept.
pub(super) struct Flushed<'a> {
    entry: FlushEntry,
    chunks: &'a [SendChunk],
    links: &'a [Option<u32>],
}

impl<'a> Flushed<'a> {
    pub fn number(&self) -> ConnectionNumber {
        self.entry.number
    }

    pub fn bytes_sent(&self) -> usize {
        self.entry.bytes_sent
    }

    /// The reason to close the connection, if its socket has failed.
    pub fn failure(&self, connection: &Connection) -> Option<CloseReason> {
        let SocketState::Failed(error) = self.entry.state else { return None };
        Some(connection.close_reason(error))
    }

    /// Returns true if the next chunk cannot be sent from its file, which the caller must then handle.
    pub fn take_unreadable(&mut self) -> bool {
        std::mem::replace(&mut self.entry.state, SocketState::Full) == SocketState::Unreadable
    }

    /// The first unfinished chunk, and how many of its bytes were sent.
    pub fn next_chunk(&self) -> Option<(&'a SendChunk, usize)> {
        Some((&self.chunks[self.entry.next? as usize], self.entry.at))
    }

    /// Advances past bytes that were buffered.
    pub fn advance(&mut self, count: usize) {
        advance(self.chunks, self.links, &mut self.entry, count);
    }

    /// Reports what is left. Returns true if the caller held unsent chunks before this flush and holds none now.
    pub fn finish(self, connection: &mut Connection, unfinished: &mut Vec<Unfinished>) -> bool {
        let FlushEntry { next, at, chunks_sent, state, .. } = self.entry;
        let is_unreadable = state == SocketState::Unreadable;
        connection.output.is_blocked |= next.is_some() && !is_unreadable;
        let had_unflushed = std::mem::replace(&mut connection.output.has_unflushed, next.is_some());
        if next.is_some() || !connection.output.has_no_unsent() {
            let buffered = connection.output.buffered.size();
            unfinished.push(Unfinished {
                connection: connection.number,
                chunks_sent,
                chunk_bytes_sent: at,
                buffered,
                is_unreadable,
            });
        }
        had_unflushed && next.is_none()
    }
}

/// Sends the chunks of many connections with few system calls. Its lists are reused across flushes.
#[derive(Default)]
pub(super) struct Flusher {
    entries: Vec<FlushEntry>,
    /// For each chunk, the index of the same connection's next chunk.
    links: Vec<Option<u32>>,
    slices: Vec<SharedSlice>,
    sends: Vec<Send>,
    /// For each send, the index of its connection in `entries`.
    senders: Vec<usize>,
    spans: Vec<SendSpan>,
    span_senders: Vec<usize>,
}

impl Flusher {
    /// Sends as much as the sockets accept now. `results` must follow. `is_full` returns whether a
    /// connection's socket is full, or `None` to skip its chunks.
    pub fn send(
        &mut self,
        sockets: &mut dyn Sockets,
        env: &mut Environment,
        connections: &mut Connections,
        chunks: &[SendChunk],
        is_full: fn(&Connection) -> Option<bool>,
    ) {
        self.group(connections, chunks, is_full, env.file_size_per_flush);
        while self.gather(chunks) {
            self.send_gathered(sockets, env, chunks);
        }
        for entry in &mut self.entries {
            // The socket is not really full, so no writable event would come. Watching it again makes the next poll report it.
            if entry.state == SocketState::FileLimitReached {
                entry.state = sockets.watch(entry.socket, entry.number).map_or_else(SocketState::Failed, |()| SocketState::Full);
            }
            let connection = connections.live(entry.number);
            connection.output.flush_index = None;
            if entry.bytes_sent > 0 {
                env.counters.sent_size += entry.bytes_sent as u64;
                connection.last_active_ms = env.now_ms;
                connection.traffic.sent += entry.bytes_sent as u64;
                connection.traffic.last_sent_ms = env.now_ms;
            }
        }
    }

    /// The result of the last `send` for each connection. `chunks` must be the same as in that call.
    pub fn results<'a>(&'a mut self, chunks: &'a [SendChunk]) -> impl Iterator<Item = Flushed<'a>> {
        self.entries.drain(..).map(|entry| Flushed { entry, chunks, links: &self.links })
    }

    fn send_gathered(&mut self, sockets: &mut dyn Sockets, env: &mut Environment, chunks: &[SendChunk]) {
        let Self { entries, links, slices, sends, senders, spans, span_senders } = self;
        env.counters.sends += (sends.len() + spans.len()) as u64;
        if !sends.is_empty() {
            sockets.send(slices, sends);
        }
        sockets.send_spans(spans);
        let on_sent = |entry: &mut FlushEntry, count: usize, requested: usize| {
            entry.state = if count < requested { SocketState::Full } else { SocketState::Writable };
            entry.bytes_sent += count;
            advance(chunks, links, entry, count);
        };
        for (send, index) in sends.drain(..).zip(senders.drain(..)) {
            match send.result {
                Ok(count) => on_sent(&mut entries[index], count, slices[send.slices].iter().map(SharedSlice::size).sum()),
                Err(error) => entries[index].state = SocketState::Failed(error),
            }
        }
        for (send, index) in spans.drain(..).zip(span_senders.drain(..)) {
            env.counters.file_size += send.sent as u64;
            entries[index].file_size_left -= send.sent;
            on_sent(&mut entries[index], send.sent, send.span.size);
            match send.result {
                Ok(()) => {}
                Err(IoError::WOULD_BLOCK) => entries[index].state = SocketState::Unreadable,
                Err(error) => entries[index].state = SocketState::Failed(error),
            }
        }
    }

    /// Links the chunks of each connection into a list.
    fn group(
        &mut self,
        connections: &mut Connections,
        chunks: &[SendChunk],
        is_full: fn(&Connection) -> Option<bool>,
        file_size_max: usize,
    ) {
        let Self { entries, links, .. } = self;
        assert!(entries.is_empty(), "the results of the last flush must have been taken");
        links.clear();
        links.resize(chunks.len(), None);
        for (index, chunk) in chunks.iter().enumerate() {
            let Some(connection) = connections.get_mut(chunk.connection) else { continue };
            let Some(is_full) = is_full(connection) else { continue };
            let index = index as u32;
            if let Some(known) = connection.output.flush_index {
                let known = &mut entries[known as usize];
                links[known.last as usize] = Some(index);
                known.last = index;
            } else {
                connection.output.flush_index = Some(entries.len() as u32);
                entries.push(FlushEntry {
                    number: chunk.connection,
                    socket: connection.socket,
                    next: Some(index),
                    at: 0,
                    last: index,
                    chunks_sent: 0,
                    bytes_sent: 0,
                    file_size_left: file_size_max,
                    state: if is_full { SocketState::Full } else { SocketState::Writable },
                });
            }
        }
    }

    /// Prepares one send for each connection that can accept more: either all memory chunks up to its next file region, or
    /// that region. Returns false if there is nothing to send.
    fn gather(&mut self, chunks: &[SendChunk]) -> bool {
        let Self { entries, links, slices, sends, senders, spans, span_senders } = self;
        slices.clear();
        for (index, entry) in entries.iter_mut().enumerate().filter(|(_, entry)| entry.state == SocketState::Writable) {
            // Skip empty chunks.
            advance(chunks, links, entry, 0);
            let Some(first) = entry.next else { continue };
            if let Source::File(span) = chunks[first as usize].source {
                if entry.file_size_left == 0 {
                    entry.state = SocketState::FileLimitReached;
                    continue;
                }
                let span = FileSpan { size: entry.file_size_left.min(span.size - entry.at), ..span.from(entry.at) };
                spans.push(SendSpan { socket: entry.socket, span, sent: 0, result: Ok(()) });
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
fn advance(chunks: &[SendChunk], links: &[Option<u32>], entry: &mut FlushEntry, count: usize) {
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

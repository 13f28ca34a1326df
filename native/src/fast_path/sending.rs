//! Writes responses to sockets, one call per round, and handles partial writes.

use super::client::{Client, Request};
use super::pending_ops::PendingOp;
use super::reading::{ReadParams, ReadStart, READ_SIZE};
use super::response::{RecordRange, Source};
use super::websocket_output::copy_to_send_buffer;
use super::FastPath;
use crate::io::socket::Sockets;
use crate::io::{AlignedBuffer, FileSpan, RawSlice};
use crate::net::{ConnectionNumber, Net, SendChunk, Unfinished};
use crate::storage::types::Offset;
use crate::storage::{Store, TryRead};
use std::ops::Range;
use std::rc::Rc;

/// Everything queued for sending in one round. Between queueing the first part and sending, the store does nothing that
/// could move the data.
#[derive(Default)]
pub struct SendRound {
    connections: Vec<ConnectionParts>,
    parts: Vec<SendSource>,
    /// Encoded protocol bytes.
    encoded: Vec<u8>,
    /// Keeps read buffers alive until they have been sent.
    held: Vec<Rc<AlignedBuffer>>,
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
    Memory(RawSlice),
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

/// The result of queueing consecutive batches: their total size, the bytes actually queued, and the offset after them.
struct QueuedBatches {
    size: usize,
    count: usize,
    next: u64,
}

impl SendRound {
    fn queue_encoded(&mut self, bytes: &[u8]) {
        let from = self.encoded.len();
        self.encoded.extend_from_slice(bytes);
        if !bytes.is_empty() {
            self.parts.push(SendSource::Encoded(from..self.encoded.len()));
        }
    }

    /// Queues up to `remaining` bytes of the lookup result, skipping the first `sent`.
    fn queue_lookup(&mut self, lookup: &TryRead, sent: usize, remaining: usize) -> QueuedBatches {
        match lookup {
            TryRead::Hot(slices) => {
                let mut all = QueuedBatches { size: 0, count: 0, next: 0 };
                for slice in slices {
                    let count = self.queue_memory(slice.slice, sent.saturating_sub(all.size), remaining - all.count);
                    all = QueuedBatches { size: all.size + slice.slice.size(), count: all.count + count, next: slice.next.0 };
                }
                all
            }
            TryRead::InFile { span, next, .. } => {
                let from = sent.min(span.size);
                let count = (span.size - from).min(remaining);
                if count > 0 {
                    self.parts.push(SendSource::File(FileSpan { size: count, ..span.from(from) }));
                }
                QueuedBatches { size: span.size, count, next: next.0 }
            }
            TryRead::Empty | TryRead::NeedsIo | TryRead::Failed(_) => unreachable!("the lookup returned no records to queue"),
        }
    }

    fn queue_memory(&mut self, slice: RawSlice, sent: usize, remaining: usize) -> usize {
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
                    SendSource::Memory(slice) => (*slice).into(),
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
}

/// Why a record range could not be queued completely.
enum Stop {
    /// It resumes when a read completes or read memory becomes available.
    Waiting,
    /// The records being sent no longer exist.
    Lost,
}

impl FastPath {
    /// Advances one connection: builds the responses of completed requests and queues them for its socket.
    pub(super) fn serve<S: Sockets>(&mut self, net: &mut Net<S>, store: &mut Store, connection: ConnectionNumber) {
        let Some(mut client) = self.clients.remove(&connection) else { return };
        client.is_scheduled = false;
        self.complete_produces(connection, &mut client);
        // Requests with acks=0 have an empty response, so they finish without a write.
        (0..client.remove_sent()).for_each(|_| net.complete_frame(connection));
        if let Some(response) = self.try_complete_fetch(store, connection, &mut client) {
            client.requests[0] = Request::Response(response);
        }
        let is_lost = !client.is_blocked && !self.queue_responses(store, connection, &mut client);
        self.read_memory.release_grant(connection);
        let held = if client.requests.is_empty() { std::mem::take(&mut client.held) } else { Default::default() };
        self.clients.insert(connection, client);
        if is_lost {
            net.abort(connection);
        }
        held.into_iter().for_each(|event| self.dispatch(net, store, event));
    }

    /// Queues the connection's responses in order, up to and including the first with records. Returns false if a response
    /// cannot be completed.
    fn queue_responses(&mut self, store: &mut Store, connection: ConnectionNumber, client: &mut Client) -> bool {
        let mut round = std::mem::take(&mut self.sending);
        let from = round.parts.len();
        let mut is_lost = false;
        for (request, at) in client.requests.iter_mut().zip(client.first..) {
            let Request::Response(response) = request else { break };
            let has_records = response.has_records();
            let op = PendingOp { connection, request: at, entry: 0 };
            response.gather(&mut round, SendRound::queue_encoded, |round, range, is_next| {
                let result = self.queue_range(store, round, is_next.then_some(op), range);
                is_lost |= matches!(result, Err(Stop::Lost));
                result.is_ok()
            });
            if has_records {
                break;
            }
        }
        if round.parts.len() > from {
            round.connections.push(ConnectionParts { connection, parts: from..round.parts.len() });
        }
        self.sending = round;
        !is_lost
    }

    /// Queues as much of the rest of the range as can be sent now. `op` identifies a disk read for it, and is `None` unless
    /// this range is the next to be sent.
    fn queue_range(
        &mut self,
        store: &mut Store,
        round: &mut SendRound,
        op: Option<PendingOp>,
        range: &mut RecordRange,
    ) -> Result<(), Stop> {
        let (mut from, mut sent, mut remaining) = (range.from, range.sent, range.remaining);
        while remaining > 0 {
            let queued = match std::mem::replace(&mut range.source, Source::Log) {
                Source::Found(lookup) => round.queue_lookup(&lookup, sent, remaining),
                Source::Read(read, _reservation) => {
                    let count = round.queue_memory(read.buffer.io_slice(0, read.size), sent, remaining);
                    round.held.push(Rc::clone(&read.buffer));
                    QueuedBatches { size: read.size, count, next: read.next.0 }
                }
                Source::Log => match store.try_reread(
                    range.handle,
                    range.generation,
                    Offset(from)..Offset(range.until),
                    sent + remaining,
                    self.settings.sends_files,
                ) {
                    // Part of the range is already queued. Read the rest after that part has been sent.
                    TryRead::NeedsIo if remaining < range.remaining => return Err(Stop::Waiting),
                    TryRead::NeedsIo => {
                        range.source = Source::NeedsIo;
                        continue;
                    }
                    TryRead::Empty | TryRead::Failed(_) => return Err(Stop::Lost),
                    lookup => round.queue_lookup(&lookup, sent, remaining),
                },
                Source::NeedsIo => {
                    let op = op.ok_or(Stop::Waiting)?;
                    self.read_range(store, op, range)?;
                    continue;
                }
                Source::Reading => {
                    range.source = Source::Reading;
                    return Err(Stop::Waiting);
                }
                Source::Lost => return Err(Stop::Lost),
            };
            if queued.size == 0 {
                return Err(Stop::Lost);
            }
            from = queued.next;
            if queued.count == 0 {
                // These batches were fully sent earlier.
                sent -= queued.size;
                (range.from, range.sent) = (from, sent);
            } else {
                remaining -= queued.count;
                sent = 0;
            }
        }
        Ok(())
    }

    fn read_range(&mut self, store: &mut Store, op: PendingOp, range: &mut RecordRange) -> Result<(), Stop> {
        let size = range.read_size.max((range.sent + range.remaining).min(READ_SIZE));
        match self.start_read(
            store,
            op,
            ReadParams {
                handle: range.handle,
                generation: Some(range.generation),
                from: range.from,
                until: range.until,
                size,
                is_urgent: false,
            },
        ) {
            ReadStart::Started => range.source = Source::Reading,
            ReadStart::Found(lookup) => {
                range.source = Source::Found(lookup);
                return Ok(());
            }
            ReadStart::NoMemory => range.source = Source::NeedsIo,
            ReadStart::Failed(_) => return Err(Stop::Lost),
        }
        Err(Stop::Waiting)
    }

    /// Writes everything queued to the sockets.
    pub(super) fn send<S: Sockets>(&mut self, net: &mut Net<S>) {
        if self.sending.connections.is_empty() {
            return;
        }
        let mut round = std::mem::take(&mut self.sending);
        round.build_parts();
        net.send_unbuffered(&round.out, &mut round.unfinished);
        // Partial writes are reported in the same order as the parts.
        let mut partials = round.unfinished.iter().peekable();
        for queued in &round.connections {
            let partial = partials.next_if(|partial| partial.connection == queued.connection);
            self.on_sent(net, queued.connection, round.accepted_size(queued, partial), partial);
        }
        round.clear();
        self.sending = round;
    }

    fn on_sent<S: Sockets>(&mut self, net: &mut Net<S>, connection: ConnectionNumber, size: usize, partial: Option<&Unfinished>) {
        let Some(client) = self.clients.get_mut(&connection) else { return };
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
            response.next_range().into_iter().for_each(|range| range.source = Source::NeedsIo);
        }
        client.is_blocked = partial.is_some() && !is_unreadable;
        client.blocked_ms = self.now.monotonic_ms;
        if !client.is_blocked {
            self.schedule(connection);
        }
    }
}

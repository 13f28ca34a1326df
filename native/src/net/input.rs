//! The receive path: reads bytes from sockets and delivers complete frames, each contiguous in one buffer.

use super::event::{ConnectionNumber, NetEvent};
use super::frame::{websocket, FrameScan, FrameSize, Framing};
use super::pool::{Kind, Pool};
use super::{MemoryWait, Net, Phase, RecvBufferId, RecvCursor};
use crate::io::socket::{Receive, Sockets};
use crate::io::{IoError, IoResult};
use crate::protocol::records::masked::Mask;

/// The most connections that receive in one `Sockets` call.
const BATCH_MAX: usize = 64;
/// The adaptive receive size grows up to this while receives keep filling the buffer.
const BULK_SIZE_MAX: usize = 256 << 10;

/// Scratch space for one batch of receives.
#[derive(Default)]
pub(super) struct ReceiveBatch {
    numbers: Vec<ConnectionNumber>,
    receives: Vec<Receive>,
}

impl<S: Sockets> Net<S> {
    /// Receives from the queued connections in round-robin order, until each is drained or has used its quota, or the event
    /// limit is reached.
    pub(super) fn receive_all(&mut self, events_max: usize) {
        let mut batch = std::mem::take(&mut self.receiving);
        while !self.queue.is_empty() && self.events.len() < events_max {
            while batch.numbers.len() < BATCH_MAX && self.events.len() < events_max {
                let Some(number) = self.queue.pop() else { break };
                if let Some(receive) = self.advance(number, events_max) {
                    batch.numbers.push(number);
                    batch.receives.push(receive);
                } else {
                    self.note_login_holder(number);
                }
            }
            self.counters.receives += batch.receives.len() as u64;
            self.sockets.receive(&mut batch.receives);
            for (number, receive) in batch.numbers.drain(..).zip(batch.receives.drain(..)) {
                self.received(number, receive.target.size(), receive.result);
            }
            self.evict_login_holders();
            // A connection that joined the wait queue may find the reserve free, and closed connections may have freed memory.
            self.serve_wait_queue();
        }
        self.queue.end_round();
        self.receiving = batch;
    }

    /// Delivers the connection's complete frames and returns its next receive, if any.
    fn advance(&mut self, number: ConnectionNumber, events_max: usize) -> Option<Receive> {
        let connection = self.connections.get_mut(number)?;
        connection.is_queued = false;
        match connection.phase {
            Phase::Open if connection.is_muted => {
                self.park_muted(number);
                return None;
            }
            Phase::Open => {}
            Phase::Lingering { .. } => return self.discard(number),
            Phase::Handshaking | Phase::Draining | Phase::Closing(_) => return None,
        }
        if !self.deliver_frames(number, events_max) {
            return None;
        }
        let connection = self.connections.get(number).expect("delivering frames did not close the connection");
        if connection.is_eof {
            self.close_if_done(number);
            return None;
        }
        if !connection.is_readable {
            self.release_if_idle(number);
            return None;
        }
        if self.quota_left(number) == 0 {
            self.defer(number);
            return None;
        }
        self.prepare(number).then(|| self.next_receive(number))
    }

    /// Stops or resumes reading from a connection, which throttles its client. Responses are still sent.
    pub fn set_muted(&mut self, number: ConnectionNumber, is_muted: bool) {
        let Some(connection) = self.connections.get_mut(number) else { return };
        connection.is_muted = is_muted;
        connection.last_active_ms = self.now_ms;
        connection.partial_since_ms = None;
        self.enqueue(number);
    }

    /// A muted connection keeps its buffer only for undelivered bytes. It then counts as a slow sender, and is closed if other
    /// connections wait for that memory.
    fn park_muted(&mut self, number: ConnectionNumber) {
        let connection = self.connections.get_mut(number).expect("a live connection");
        if connection.cursor.is_some_and(|cursor| !cursor.is_empty()) {
            connection.partial_since_ms.get_or_insert(self.now_ms);
        } else {
            self.release_buffer(number);
        }
    }

    /// Delivers complete frames. Returns false if the connection must not receive more, for now or for good.
    fn deliver_frames(&mut self, number: ConnectionNumber, events_max: usize) -> bool {
        loop {
            let connection = self.connections.get_mut(number).expect("a live connection");
            let may_deliver = connection.in_flight < connection.in_flight_max(&self.settings);
            let Some(cursor) = connection.cursor.filter(|cursor| !cursor.is_empty()) else { return may_deliver };
            if !may_deliver {
                return false;
            }
            let bytes = self.pool.slice(cursor.buffer_id).sub_slice(cursor.start, cursor.end - cursor.start);
            match connection.scan_frame(&self.settings, bytes.bytes()) {
                FrameScan::Partial(_) => {
                    connection.partial_since_ms.get_or_insert(self.now_ms);
                    return true;
                }
                FrameScan::Complete { .. } | FrameScan::Invalid(_) if self.events.len() >= events_max => {
                    self.defer(number);
                    return false;
                }
                FrameScan::Invalid(broken) => {
                    self.reject_malformed(number, broken, bytes.bytes());
                    return false;
                }
                FrameScan::Complete { prefix, total } => {
                    let (head, mask) = head_of(self.settings.framing, &bytes.bytes()[..prefix], !connection.has_had_frame);
                    let (memory, at) = self.pool.address(cursor.buffer_id);
                    let (buffer_id, position) = (cursor.buffer_id, at + cursor.start + prefix);
                    connection.cursor = Some(RecvCursor { start: cursor.start + total, ..cursor });
                    connection.partial_since_ms = None;
                    connection.has_had_frame = true;
                    connection.in_flight += 1;
                    connection.frames_held += 1;
                    self.pool.hold_frame(buffer_id);
                    self.counters.frames += 1;
                    let size = total - prefix;
                    self.events.push_back(NetEvent::Frame { connection: number, buffer_id, memory, position, size, head, mask });
                }
            }
        }
    }

    /// Defers the connection to the start of the next tick.
    fn defer(&mut self, number: ConnectionNumber) {
        self.connections.get_mut(number).expect("a live connection").is_queued = true;
        self.queue.defer(number);
    }

    fn quota_left(&mut self, number: ConnectionNumber) -> usize {
        let round = self.queue.round();
        let connection = self.connections.get_mut(number).expect("a live connection");
        if connection.round != round {
            connection.round = round;
            connection.round_size = 0;
        }
        self.settings.tick_size_max.saturating_sub(connection.round_size)
    }

    /// Releases the empty buffer of a drained connection, so that idle connections hold no memory.
    fn release_if_idle(&mut self, number: ConnectionNumber) {
        let connection = self.connections.get(number).expect("a live connection");
        let Some(cursor) = connection.cursor.filter(RecvCursor::is_empty) else { return };
        if !self.pool.has_held_frames(cursor.buffer_id) {
            self.release_buffer(number);
        }
    }

    /// Detaches the connection from its receive buffer. Undelivered bytes are dropped.
    pub(super) fn release_buffer(&mut self, number: ConnectionNumber) {
        let connection = self.connections.get_mut(number).expect("a live connection");
        connection.partial_since_ms = None;
        if let Some(cursor) = connection.cursor.take() {
            if cursor.is_empty() {
                connection.expected = adapt_receive_size(connection.expected, cursor, &self.pool);
            }
            self.pool.detach(cursor.buffer_id);
        }
    }

    // Memory.

    /// Ensures that the connection has a buffer with space for its next bytes. Returns false if it has to wait for one.
    fn prepare(&mut self, number: ConnectionNumber) -> bool {
        let connection = self.connections.get(number).expect("a live connection");
        if connection.memory_wait != MemoryWait::NotWaiting {
            return false;
        }
        let cursor = connection.cursor;
        match cursor {
            Some(cursor) if !cursor.is_empty() => {
                let total = self.total_of(number, cursor).lower_bound();
                cursor.start + total <= self.pool.slice(cursor.buffer_id).size()
                    || (self.may_take_buffer(number) && self.grow_buffer(number, total))
            }
            Some(cursor) if self.can_reuse_buffer(number, cursor) => true,
            _ => {
                self.release_buffer(number);
                self.may_take_buffer(number) && self.acquire_buffer(number)
            }
        }
    }

    /// Whether the connection may take another receive buffer. Once half of the pool is in use, its earlier frames must be
    /// released first. They can be held for long, such as behind a response that the client does not read, and could otherwise
    /// fill the pool.
    fn may_take_buffer(&mut self, number: ConnectionNumber) -> bool {
        let connection = self.connections.get_mut(number).expect("a live connection");
        let may_take = connection.frames_held == 0 || self.pool.is_below_half();
        if !may_take {
            connection.memory_wait = MemoryWait::OwnFrames;
        }
        may_take
    }

    /// The total size of the incomplete frame, as far as it is known.
    fn total_of(&self, number: ConnectionNumber, cursor: RecvCursor) -> FrameSize {
        let bytes = self.pool.slice(cursor.buffer_id).sub_slice(cursor.start, cursor.end - cursor.start);
        match self.connections.get(number).expect("a live connection").scan_frame(&self.settings, bytes.bytes()) {
            FrameScan::Partial(total) => total,
            FrameScan::Complete { .. } | FrameScan::Invalid(_) => unreachable!("complete frames were already delivered"),
        }
    }

    /// Whether to keep receiving into the current buffer. An unused buffer always qualifies. A buffer with frames that
    /// JavaScript still holds qualifies if enough space is left, so that small frames share a buffer.
    fn can_reuse_buffer(&mut self, number: ConnectionNumber, cursor: RecvCursor) -> bool {
        if cursor.end == 0 {
            return true;
        }
        let size = self.pool.slice(cursor.buffer_id).size();
        let unit = self.pool.unit();
        let is_main = matches!(self.pool.kind(cursor.buffer_id), Kind::Main { .. });
        let connection = self.connections.get_mut(number).expect("a live connection");
        let space_min = if connection.expected <= unit { unit / 4 } else { connection.expected };
        if !is_main || size - cursor.end < space_min {
            return false;
        }
        let until = size.min(cursor.end + connection.expected);
        connection.cursor = Some(RecvCursor { base: cursor.end, until, ..cursor });
        true
    }

    /// Acquires a buffer for the start of a new frame.
    fn acquire_buffer(&mut self, number: ConnectionNumber) -> bool {
        let unit = self.pool.unit();
        let expected = self.connections.get(number).expect("a live connection").expected;
        let size = if self.pool.is_below_half() { expected } else { unit };
        let buffer_id = self.wait_queue.try_acquire(&mut self.pool, number, size);
        let buffer_id =
            buffer_id.or_else(|| if size > unit { self.wait_queue.try_acquire(&mut self.pool, number, unit) } else { None });
        match buffer_id {
            Some(buffer_id) => {
                self.assign_buffer(number, buffer_id, size);
                true
            }
            None => self.wait_for_buffer(number, unit),
        }
    }

    fn assign_buffer(&mut self, number: ConnectionNumber, buffer_id: RecvBufferId, until: usize) {
        let until = until.min(self.pool.slice(buffer_id).size());
        let connection = self.connections.get_mut(number).expect("a live connection");
        connection.cursor = Some(RecvCursor { buffer_id, start: 0, end: 0, base: 0, until });
    }

    /// Handles a frame that does not fit in its current buffer: moves it to a buffer of its size, joins the wait queue, or
    /// requests an oversize buffer.
    fn grow_buffer(&mut self, number: ConnectionNumber, total: usize) -> bool {
        if total > self.pool.buffer_size_max() {
            self.request_oversize(number, total);
            return false;
        }
        let size = total.max(self.pool.unit());
        match self.wait_queue.try_acquire(&mut self.pool, number, size) {
            Some(buffer_id) => {
                self.relocate(number, buffer_id);
                true
            }
            None => self.wait_for_buffer(number, size),
        }
    }

    fn wait_for_buffer(&mut self, number: ConnectionNumber, size: usize) -> bool {
        self.counters.waits += 1;
        self.connections.get_mut(number).expect("a live connection").memory_wait = MemoryWait::Buffer;
        self.wait_queue.join(number, size);
        self.schedule_deadline(self.now_ms + self.settings.stalled_frame_ms());
        false
    }

    fn request_oversize(&mut self, number: ConnectionNumber, size: usize) {
        let oversize_id = self.oversize_requests.add(number);
        self.connections.get_mut(number).expect("a live connection").memory_wait = MemoryWait::Oversize { oversize_id, size };
        self.events.push_back(NetEvent::OversizeRequested { connection: number, oversize_id, size });
        self.schedule_deadline(self.now_ms + self.settings.stalled_frame_ms());
    }

    /// Switches to another buffer and copies the partial frame, if any, to its start.
    pub(super) fn relocate(&mut self, number: ConnectionNumber, buffer_id: RecvBufferId) {
        let now_ms = self.now_ms;
        let connection = self.connections.get_mut(number).expect("a live connection");
        let target = self.pool.slice(buffer_id);
        let Some(old) = connection.cursor else { return self.assign_buffer(number, buffer_id, usize::MAX) };
        let moved = self.pool.slice(old.buffer_id).sub_slice(old.start, old.end - old.start);
        target.write(0, moved.bytes());
        self.counters.moved_size += moved.size() as u64;
        connection.partial_since_ms = connection.partial_since_ms.map(|_| now_ms);
        connection.cursor = Some(RecvCursor { buffer_id, start: 0, end: moved.size(), base: 0, until: target.size() });
        self.pool.detach(old.buffer_id);
    }

    /// Gives buffers to waiting connections while memory is available.
    pub(super) fn serve_wait_queue(&mut self) {
        if !self.wait_queue.is_due(&self.pool) {
            return;
        }
        while let Some((number, buffer_id)) = self.wait_queue.serve(&mut self.pool) {
            self.connections.get_mut(number).expect("a closed connection leaves the wait queue").memory_wait =
                MemoryWait::NotWaiting;
            self.relocate(number, buffer_id);
            self.enqueue(number);
        }
    }

    // Receiving.

    fn next_receive(&mut self, number: ConnectionNumber) -> Receive {
        let quota_left = self.quota_left(number);
        let connection = self.connections.get(number).expect("a live connection");
        let (socket, cursor) = (connection.socket, connection.cursor.expect("prepared"));
        let limit = self.limit(number, cursor);
        let size = (limit - cursor.end).min(quota_left);
        let target = self.pool.slice(cursor.buffer_id).sub_slice(cursor.end, size);
        Receive { socket, target, result: Err(IoError::WOULD_BLOCK) }
    }

    /// The buffer position up to which to receive. The receive for a large frame stops at its last byte, because following
    /// bytes would have to be copied. In the reserve and in oversize buffers every receive does, because they hold a single
    /// frame.
    fn limit(&mut self, number: ConnectionNumber, cursor: RecvCursor) -> usize {
        let is_main = matches!(self.pool.kind(cursor.buffer_id), Kind::Main { .. });
        if is_main && cursor.is_empty() {
            return cursor.until;
        }
        match self.total_of(number, cursor) {
            FrameSize::Exactly(total) if !is_main || total > self.pool.unit() => {
                let expected = total.min(self.pool.buffer_size_max());
                let connection = self.connections.get_mut(number).expect("a live connection");
                connection.expected = connection.expected.max(expected);
                cursor.start + total
            }
            FrameSize::AtLeast(least) if !is_main => cursor.start + least,
            _ => self.pool.slice(cursor.buffer_id).size(),
        }
    }

    fn received(&mut self, number: ConnectionNumber, requested: usize, result: IoResult<usize>) {
        let now_ms = self.now_ms;
        let Some(connection) = self.connections.get_mut(number) else { return };
        match result {
            Ok(0) => connection.is_eof = true,
            Ok(count) => {
                connection.round_size += count;
                connection.last_active_ms = now_ms;
                connection.traffic.received += count as u64;
                connection.traffic.last_received_ms = now_ms;
                // A short receive means that the socket is drained, unless EOF was also reported.
                connection.is_readable = count == requested || connection.has_ended;
                self.counters.received_size += count as u64;
                if let Some(cursor) = &mut connection.cursor {
                    cursor.end += count;
                }
            }
            Err(IoError::WOULD_BLOCK) => connection.is_readable = false,
            Err(error) => return self.finish_on_error(number, error),
        }
        if connection.is_eof {
            self.on_eof(number);
        }
        self.enqueue(number);
    }

    fn on_eof(&mut self, number: ConnectionNumber) {
        let connection = self.connections.get(number).expect("a live connection");
        match connection.phase {
            Phase::Lingering { reason, .. } => self.finish(number, reason),
            Phase::Open if !connection.has_no_pending_work() => {
                self.events.push_back(NetEvent::PeerShutdown { connection: number })
            }
            _ => {}
        }
    }

    /// Prepares a receive whose bytes are discarded.
    fn discard(&mut self, number: ConnectionNumber) -> Option<Receive> {
        if self.quota_left(number) == 0 {
            self.defer(number);
            return None;
        }
        let connection = self.connections.get(number).filter(|connection| connection.is_readable)?;
        let target = self.discard.io_slice(0, self.discard.size());
        Some(Receive { socket: connection.socket, target, result: Err(IoError::WOULD_BLOCK) })
    }
}

/// The frame's `head` value and mask, taken from its prefix.
fn head_of(framing: Framing, prefix: &[u8], is_first: bool) -> (u16, Mask) {
    match framing {
        Framing::Kafka => (0, Mask::NONE),
        Framing::WebSocket if is_first => (websocket::HANDSHAKE, Mask::NONE),
        // Only bytes that are passed through have no prefix.
        Framing::WebSocket if prefix.is_empty() => (0, Mask::NONE),
        Framing::WebSocket => (u16::from(prefix[0]), Mask(websocket::key_of(prefix))),
    }
}

/// Adapts the receive size: doubles it if the receive filled the buffer, and halves it if less than half was used. For a
/// stream of equal-sized frames, the size stays a multiple of the frame size, so that no frame is split and copied.
fn adapt_receive_size(expected: usize, cursor: RecvCursor, pool: &Pool) -> usize {
    let used = cursor.end - cursor.base;
    if used == 0 {
        // The readiness was spurious.
        return expected;
    }
    if cursor.end >= cursor.until && expected * 2 <= BULK_SIZE_MAX.min(pool.buffer_size_max()) {
        expected * 2
    } else if used * 2 < expected {
        (expected / 2).max(pool.unit())
    } else {
        expected
    }
}

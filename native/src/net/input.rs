//! The receive path: reads bytes from sockets and delivers complete frames, each contiguous in one buffer.
//!
//! A *frame* is one Kafka request or WebSocket frame. The tick of `Net` takes the readable connections from a round-robin queue.
//! For each, `advance` reports the complete frames as events and prepares the next receive, and `received` takes the result of
//! the system call. A frame is not copied for delivery, so its buffer stays in use until the frame is released.
//!
//! Buffers come from a fixed pool (`pool.rs`), and an idle connection holds none. Say a connection has a buffer of 16 KiB, and
//! its first bytes announce a frame of 100 KiB. Those bytes move to a buffer that fits the whole frame. If the pool has no room,
//! the connection joins `wait_queue.rs` and is not read meanwhile, so TCP slows its sender down. A frame that exceeds the pool's
//! largest buffer needs an *oversize* buffer, which JavaScript provides.

use super::connections::{Connection, Connections, MemoryWait, Phase, RecvCursor};
use super::event::{ConnectionNumber, NetEvent};
use super::frame::{FrameError, FrameScan, FrameSize, Framing, websocket};
use super::oversize_requests::OversizeRequests;
use super::pool::{Kind, Pool, RecvBufferId};
use super::receive_queue::ReceiveQueue;
use super::wait_queue::WaitQueue;
use super::{CloseReason, Environment, PartialFrame};
use crate::io::socket::Receive;
use crate::io::{AlignedBuffer, IoError, IoResult, SharedSlice};
use crate::protocol::records::masked::Mask;

/// Size of the scratch buffer for discarded input from lingering connections.
const DISCARD_BUFFER_SIZE: usize = 16 << 10;
/// The adaptive receive size grows up to this while receives keep filling the buffer.
const BULK_SIZE_MAX: usize = 256 << 10;

/// What a connection needs after its complete frames have been delivered.
pub(super) enum Next {
    Receive(Receive),
    /// Nothing for now. The connection is queued again when that changes.
    Wait,
    /// The peer has sent EOF, so the connection closes once it has nothing left to do.
    Close,
    Reject(FrameError),
}

/// Owns the receive memory, and decides which connection receives next and into which buffer.
pub(super) struct Receiver {
    queue: ReceiveQueue,
    pool: Pool,
    wait_queue: WaitQueue,
    oversize_requests: OversizeRequests,
    discard: AlignedBuffer,
}

impl Receiver {
    pub fn new(pool: Pool) -> Self {
        let (queue, wait_queue, oversize_requests) = Default::default();
        Self { queue, pool, wait_queue, oversize_requests, discard: AlignedBuffer::new(DISCARD_BUFFER_SIZE) }
    }

    pub fn pool(&self) -> &Pool {
        &self.pool
    }

    pub fn queue(&mut self) -> &mut ReceiveQueue {
        &mut self.queue
    }

    pub fn enqueue(&mut self, connection: &mut Connection) {
        self.queue.push(connection);
    }

    /// Number of connections that wait for a buffer of the pool.
    pub fn waiting_count(&self) -> usize {
        self.wait_queue.count()
    }

    pub fn is_memory_short(&self) -> bool {
        !self.wait_queue.is_empty() || !self.oversize_requests.is_empty()
    }

    pub fn has_work(&self) -> bool {
        !self.queue.is_empty() || self.wait_queue.is_due(&self.pool) || self.pool.has_returned()
    }

    /// Delivers the complete frames of a connection that was just taken from the queue.
    pub fn advance(&mut self, env: &mut Environment, connection: &mut Connection, events_max: usize) -> Next {
        connection.input.is_queued = false;
        match connection.phase {
            Phase::Open if connection.input.is_muted => {
                self.park_muted(env, connection);
                return Next::Wait;
            }
            Phase::Open => {}
            Phase::Lingering { .. } => return self.discard(env, connection).map_or(Next::Wait, Next::Receive),
            Phase::Handshaking | Phase::Draining | Phase::Closing(_) => return Next::Wait,
        }
        match self.deliver_frames(env, connection, events_max) {
            Err(broken) => return Next::Reject(broken),
            Ok(false) => {}
            Ok(true) if connection.input.is_eof => return Next::Close,
            Ok(true) if !connection.input.is_readable => self.release_if_idle(connection),
            Ok(true) => {
                if self.quota_left(env, connection) == 0 {
                    self.queue.defer(connection);
                } else if self.prepare(env, connection) {
                    return Next::Receive(self.next_receive(env, connection));
                }
            }
        }
        Next::Wait
    }

    /// A muted connection is one that is not read, to throttle its client. It keeps its buffer only for undelivered bytes. It
    /// then counts as a slow sender, and is closed if other connections wait for that memory.
    fn park_muted(&mut self, env: &Environment, connection: &mut Connection) {
        if connection.input.cursor.is_some_and(|cursor| !cursor.is_empty()) {
            connection.input.partial_since_ms.get_or_insert(env.now_ms);
        } else {
            self.release_buffer(connection);
        }
    }

    /// Delivers complete frames. Returns false if the connection must not receive more, for now or for good.
    fn deliver_frames(
        &mut self,
        env: &mut Environment,
        connection: &mut Connection,
        events_max: usize,
    ) -> Result<bool, FrameError> {
        loop {
            let may_deliver = connection.frames.in_flight < connection.frames.in_flight_max(&env.settings);
            let Some(cursor) = connection.input.cursor.filter(|cursor| !cursor.is_empty()) else { return Ok(may_deliver) };
            if !may_deliver {
                return Ok(false);
            }
            let bytes = self.pool.slice(cursor.buffer_id).sub_slice(cursor.start, cursor.end - cursor.start);
            match connection.frames.scan(&env.settings, bytes.bytes()) {
                FrameScan::Partial(_) => {
                    connection.input.partial_since_ms.get_or_insert(env.now_ms);
                    return Ok(true);
                }
                FrameScan::Complete { .. } | FrameScan::Invalid(_) if env.events.len() >= events_max => {
                    self.queue.defer(connection);
                    return Ok(false);
                }
                FrameScan::Invalid(broken) => {
                    env.diagnostics.add_malformed_sample(connection.number, bytes.bytes());
                    return Err(broken);
                }
                FrameScan::Complete { prefix, total } => {
                    let (head, mask) = head_of(env.settings.framing, &bytes.bytes()[..prefix], !connection.frames.has_had_frame);
                    let (memory, at) = self.pool.address(cursor.buffer_id);
                    let (buffer_id, position) = (cursor.buffer_id, at + cursor.start + prefix);
                    connection.input.cursor = Some(RecvCursor { start: cursor.start + total, ..cursor });
                    connection.input.partial_since_ms = None;
                    connection.frames.has_had_frame = true;
                    connection.frames.in_flight += 1;
                    connection.frames.held += 1;
                    self.pool.hold_frame(buffer_id);
                    env.counters.frames += 1;
                    let (connection, size) = (connection.number, total - prefix);
                    env.events.push_back(NetEvent::Frame { connection, buffer_id, memory, position, size, head, mask });
                }
            }
        }
    }

    fn quota_left(&self, env: &Environment, connection: &mut Connection) -> usize {
        let round = self.queue.round();
        if connection.input.round != round {
            connection.input.round = round;
            connection.input.round_size = 0;
        }
        env.settings.tick_size_max.saturating_sub(connection.input.round_size)
    }

    /// Releases the empty buffer of a drained connection, so that idle connections hold no memory.
    fn release_if_idle(&mut self, connection: &mut Connection) {
        let Some(cursor) = connection.input.cursor.filter(RecvCursor::is_empty) else { return };
        if !self.pool.has_held_frames(cursor.buffer_id) {
            self.release_buffer(connection);
        }
    }

    /// Detaches the connection from its receive buffer. Undelivered bytes are dropped.
    fn release_buffer(&mut self, connection: &mut Connection) {
        connection.input.partial_since_ms = None;
        if let Some(cursor) = connection.input.cursor.take() {
            if cursor.is_empty() {
                connection.input.expected = adapt_receive_size(connection.input.expected, cursor, &self.pool);
            }
            self.pool.detach(cursor.buffer_id);
        }
    }

    // Memory.

    /// Ensures that the connection has a buffer with space for its next bytes. Returns false if it has to wait for one.
    fn prepare(&mut self, env: &mut Environment, connection: &mut Connection) -> bool {
        if connection.input.memory_wait != MemoryWait::NotWaiting {
            return false;
        }
        let cursor = connection.input.cursor;
        match cursor {
            Some(cursor) if !cursor.is_empty() => {
                let total = self.total_of(env, connection, cursor).lower_bound();
                cursor.start + total <= self.pool.slice(cursor.buffer_id).size()
                    || (self.may_take_buffer(connection) && self.grow_buffer(env, connection, total))
            }
            Some(cursor) if self.can_reuse_buffer(connection, cursor) => true,
            _ => {
                self.release_buffer(connection);
                self.may_take_buffer(connection) && self.acquire_buffer(env, connection)
            }
        }
    }

    /// Whether the connection may take another receive buffer. Once half of the pool is in use, its earlier frames must be
    /// released first. They can be held for long, such as behind a response that the client does not read, and could otherwise
    /// fill the pool.
    fn may_take_buffer(&mut self, connection: &mut Connection) -> bool {
        let may_take = connection.frames.held == 0 || self.pool.is_below_half();
        if !may_take {
            connection.input.memory_wait = MemoryWait::OwnFrames;
        }
        may_take
    }

    /// The total size of the incomplete frame, as far as it is known.
    fn total_of(&self, env: &Environment, connection: &Connection, cursor: RecvCursor) -> FrameSize {
        let bytes = self.pool.slice(cursor.buffer_id).sub_slice(cursor.start, cursor.end - cursor.start);
        match connection.frames.scan(&env.settings, bytes.bytes()) {
            FrameScan::Partial(total) => total,
            FrameScan::Complete { .. } | FrameScan::Invalid(_) => unreachable!("complete frames were already delivered"),
        }
    }

    /// Whether to keep receiving into the current buffer. An unused buffer always qualifies. A buffer with frames that
    /// JavaScript still holds qualifies if enough space is left, so that small frames share a buffer.
    fn can_reuse_buffer(&mut self, connection: &mut Connection, cursor: RecvCursor) -> bool {
        if cursor.end == 0 {
            return true;
        }
        let size = self.pool.slice(cursor.buffer_id).size();
        let unit = self.pool.unit();
        let is_main = matches!(self.pool.kind(cursor.buffer_id), Kind::Main { .. });
        let space_min = if connection.input.expected <= unit { unit / 4 } else { connection.input.expected };
        if !is_main || size - cursor.end < space_min {
            return false;
        }
        let until = size.min(cursor.end + connection.input.expected);
        connection.input.cursor = Some(RecvCursor { base: cursor.end, until, ..cursor });
        true
    }

    /// Acquires a buffer for the start of a new frame.
    fn acquire_buffer(&mut self, env: &mut Environment, connection: &mut Connection) -> bool {
        let unit = self.pool.unit();
        let size = if self.pool.is_below_half() { connection.input.expected } else { unit };
        let mut try_acquire = |size| self.wait_queue.try_acquire(&mut self.pool, connection.number, size);
        match try_acquire(size).or_else(|| if size > unit { try_acquire(unit) } else { None }) {
            Some(buffer_id) => {
                self.assign_buffer(connection, buffer_id, size);
                true
            }
            None => self.wait_for_buffer(env, connection, unit),
        }
    }

    fn assign_buffer(&mut self, connection: &mut Connection, buffer_id: RecvBufferId, until: usize) {
        let until = until.min(self.pool.slice(buffer_id).size());
        connection.input.cursor = Some(RecvCursor { buffer_id, start: 0, end: 0, base: 0, until });
    }

    /// Handles a frame that does not fit in its current buffer: moves it to a buffer of its size, joins the wait queue, or
    /// requests an oversize buffer.
    fn grow_buffer(&mut self, env: &mut Environment, connection: &mut Connection, total: usize) -> bool {
        if total > self.pool.buffer_size_max() {
            self.request_oversize(env, connection, total);
            return false;
        }
        let size = total.max(self.pool.unit());
        match self.wait_queue.try_acquire(&mut self.pool, connection.number, size) {
            Some(buffer_id) => {
                self.relocate(env, connection, buffer_id);
                true
            }
            None => self.wait_for_buffer(env, connection, size),
        }
    }

    fn wait_for_buffer(&mut self, env: &mut Environment, connection: &mut Connection, size: usize) -> bool {
        env.counters.waits += 1;
        connection.input.memory_wait = MemoryWait::Buffer;
        self.wait_queue.join(connection.number, size);
        env.schedule_deadline(env.now_ms + env.settings.stalled_frame_ms());
        false
    }

    fn request_oversize(&mut self, env: &mut Environment, connection: &mut Connection, size: usize) {
        let oversize_id = self.oversize_requests.add(connection.number);
        connection.input.memory_wait = MemoryWait::Oversize { oversize_id, size };
        env.events.push_back(NetEvent::OversizeRequested { connection: connection.number, oversize_id, size });
        env.schedule_deadline(env.now_ms + env.settings.stalled_frame_ms());
    }

    /// Switches to another buffer and copies the partial frame, if any, to its start.
    fn relocate(&mut self, env: &mut Environment, connection: &mut Connection, buffer_id: RecvBufferId) {
        let now_ms = env.now_ms;
        let target = self.pool.slice(buffer_id);
        let Some(old) = connection.input.cursor else { return self.assign_buffer(connection, buffer_id, usize::MAX) };
        let moved = self.pool.slice(old.buffer_id).sub_slice(old.start, old.end - old.start);
        // SAFETY: the new buffer holds no frame yet, so nothing refers to it.
        #[expect(unsafe_code)]
        unsafe {
            target.write(0, moved.bytes());
        }
        env.counters.moved_size += moved.size() as u64;
        connection.input.partial_since_ms = connection.input.partial_since_ms.map(|_| now_ms);
        connection.input.cursor = Some(RecvCursor { buffer_id, start: 0, end: moved.size(), base: 0, until: target.size() });
        self.pool.detach(old.buffer_id);
    }

    /// Gives buffers to waiting connections while memory is available.
    pub fn serve_wait_queue(&mut self, env: &mut Environment, connections: &mut Connections) {
        if !self.wait_queue.is_due(&self.pool) {
            return;
        }
        while let Some((number, buffer_id)) = self.wait_queue.serve(&mut self.pool) {
            let connection = connections.get_mut(number).expect("a closed connection leaves the wait queue");
            connection.input.memory_wait = MemoryWait::NotWaiting;
            self.relocate(env, connection, buffer_id);
            self.enqueue(connection);
        }
    }

    // Receiving.

    fn next_receive(&mut self, env: &Environment, connection: &mut Connection) -> Receive {
        let quota_left = self.quota_left(env, connection);
        let (socket, cursor) = (connection.socket, connection.input.cursor.expect("prepared"));
        let limit = self.limit(env, connection, cursor);
        let size = (limit - cursor.end).min(quota_left);
        let target = self.pool.slice(cursor.buffer_id).sub_slice(cursor.end, size);
        Receive { socket, target, result: Err(IoError::WOULD_BLOCK) }
    }

    /// The buffer position up to which to receive. The receive for a large frame stops at its last byte, because following bytes
    /// would have to be copied. In an oversize buffer and in the pool's reserve, its buffer of last resort, every receive stops
    /// there, because those hold a single frame.
    fn limit(&mut self, env: &Environment, connection: &mut Connection, cursor: RecvCursor) -> usize {
        let is_main = matches!(self.pool.kind(cursor.buffer_id), Kind::Main { .. });
        if is_main && cursor.is_empty() {
            return cursor.until;
        }
        match self.total_of(env, connection, cursor) {
            FrameSize::Exactly(total) if !is_main || total > self.pool.unit() => {
                let expected = total.min(self.pool.buffer_size_max());
                connection.input.expected = connection.input.expected.max(expected);
                cursor.start + total
            }
            FrameSize::AtLeast(least) if !is_main => cursor.start + least,
            _ => self.pool.slice(cursor.buffer_id).size(),
        }
    }

    /// Records the result of a receive. Returns a reason if the connection must be closed now.
    pub fn received(
        &mut self,
        env: &mut Environment,
        connection: &mut Connection,
        requested: usize,
        result: IoResult<usize>,
    ) -> Option<CloseReason> {
        let now_ms = env.now_ms;
        match result {
            Ok(0) => connection.input.is_eof = true,
            Ok(count) => {
                connection.input.round_size += count;
                connection.last_active_ms = now_ms;
                connection.traffic.received += count as u64;
                connection.traffic.last_received_ms = now_ms;
                // A short receive means that the socket is drained, unless EOF was also reported.
                connection.input.is_readable = count == requested || connection.input.has_ended;
                env.counters.received_size += count as u64;
                if let Some(cursor) = &mut connection.input.cursor {
                    cursor.end += count;
                }
            }
            Err(IoError::WOULD_BLOCK) => connection.input.is_readable = false,
            Err(error) => return Some(connection.close_reason(error)),
        }
        match connection.phase {
            Phase::Lingering { reason, .. } if connection.input.is_eof => return Some(reason),
            Phase::Open if connection.input.is_eof && !connection.has_no_pending_work() => {
                env.events.push_back(NetEvent::PeerShutdown { connection: connection.number })
            }
            _ => {}
        }
        self.enqueue(connection);
        None
    }

    /// Prepares a receive whose bytes are discarded.
    fn discard(&mut self, env: &Environment, connection: &mut Connection) -> Option<Receive> {
        if self.quota_left(env, connection) == 0 {
            self.queue.defer(connection);
            return None;
        }
        let target = self.discard.io_slice(0, self.discard.size());
        connection.input.is_readable.then_some(Receive { socket: connection.socket, target, result: Err(IoError::WOULD_BLOCK) })
    }

    /// Cancels the connection's wait for memory, and releases its buffer.
    pub fn stop_input(&mut self, connection: &mut Connection) {
        match std::mem::replace(&mut connection.input.memory_wait, MemoryWait::NotWaiting) {
            MemoryWait::NotWaiting | MemoryWait::OwnFrames => {}
            MemoryWait::Buffer => self.wait_queue.leave(connection.number),
            MemoryWait::Oversize { oversize_id, .. } => drop(self.oversize_requests.remove(oversize_id)),
        }
        self.release_buffer(connection);
    }

    /// Describes the incomplete frame in the buffer, if any. A complete frame that is only waiting for earlier ones does not
    /// count.
    pub fn partial_of(&self, env: &Environment, connection: &Connection) -> Option<PartialFrame> {
        let cursor = connection.input.cursor.filter(|cursor| !cursor.is_empty())?;
        let bytes = self.pool.slice(cursor.buffer_id).sub_slice(cursor.start, cursor.end - cursor.start);
        match connection.frames.scan(&env.settings, bytes.bytes()) {
            FrameScan::Partial(total) => Some(PartialFrame { received: bytes.size(), total: total.exact() }),
            FrameScan::Complete { .. } | FrameScan::Invalid(_) => None,
        }
    }

    /// Whether another connection is waiting for the kind of memory that this one holds: pool memory or an oversize buffer.
    pub fn is_wanted_by_others(&self, connection: &Connection) -> bool {
        let is_oversize =
            connection.input.cursor.is_some_and(|cursor| matches!(self.pool.kind(cursor.buffer_id), Kind::Oversize(_)));
        if is_oversize { !self.oversize_requests.is_empty() } else { !self.wait_queue.is_empty() }
    }

    /// See `Net::release`.
    pub fn release(&mut self, connections: &mut Connections, buffer_id: RecvBufferId) {
        let owner = self.pool.release(buffer_id);
        let Some(connection) = connections.get_mut(owner) else { return };
        connection.frames.held -= 1;
        let is_unused =
            |cursor: RecvCursor| cursor.buffer_id == buffer_id && cursor.is_empty() && !self.pool.has_held_frames(buffer_id);
        let is_buffer_unused = connection.input.cursor.is_some_and(is_unused);
        if connection.frames.held == 0 && connection.input.memory_wait == MemoryWait::OwnFrames {
            connection.input.memory_wait = MemoryWait::NotWaiting;
            connection.input.partial_since_ms = None;
            self.enqueue(connection);
        }
        if is_buffer_unused {
            self.release_buffer(connection);
        }
    }

    /// Withdraws a request for an oversize buffer, and returns the connection that made it.
    pub fn take_oversize_request(&mut self, oversize_id: u64) -> Option<ConnectionNumber> {
        self.oversize_requests.remove(oversize_id)
    }

    /// See `Net::grant_oversize`.
    pub fn grant_oversize(
        &mut self,
        env: &mut Environment,
        connections: &mut Connections,
        oversize_id: u64,
        memory: SharedSlice,
    ) -> bool {
        let Some(number) = self.take_oversize_request(oversize_id) else { return false };
        let connection = connections.get_mut(number).expect("closing a connection withdraws its request");
        let MemoryWait::Oversize { size, .. } = connection.input.memory_wait else {
            panic!("the connection is not waiting for an oversize buffer")
        };
        assert!(memory.size() >= size, "an oversize buffer of {} bytes is too small for a frame of {size}", memory.size());
        connection.input.memory_wait = MemoryWait::NotWaiting;
        let buffer_id = self.pool.adopt(oversize_id, memory.sub_slice(0, size), number);
        self.relocate(env, connection, buffer_id);
        self.enqueue(connection);
        true
    }

    pub fn report_returned_buffers(&mut self, env: &mut Environment) {
        let returned = self.pool.take_returned();
        env.events.extend(returned.into_iter().map(|oversize_id| NetEvent::OversizeReturned { oversize_id }));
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

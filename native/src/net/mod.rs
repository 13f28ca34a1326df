//! The connection layer for Kafka and WebSocket clients. It sits between the system calls (`io/sockets`) and request
//! handling (TypeScript): it accepts connections, splits input into frames, and sends responses with back-pressure.
//!
//! ```text
//!   readable ─► input.rs: receive into a buffer, find frames ─► events ─► JavaScript ─┬─► release, answered
//!                  ▲ pool.rs, wait_queue.rs: receive memory                           │
//!   writable ─► resume_send.rs ◄── unsent buffer, send queue ◄── output.rs: flush ◄───┘ chunks: small bytes,
//!                                                                                       ring memory, file regions
//! ```
//! Each JavaScript wake-up runs one bounded tick: connections receive in round-robin order, at most `tick_size_max` bytes
//! each. Before a tick, and often instead of one, [`Net::poll_io`] does the I/O that needs no decision from JavaScript. No
//! I/O is in flight between calls, and nothing is read unless there is memory for it. Decision 0015 gives the
//! reasons.
//!
//! Runs on one data thread. The caller supplies the time. JavaScript must keep the receive memory that it provided alive
//! until the `Net` is dropped.

mod closing;
mod connection_limiter;
mod connections;
mod diagnostics;
pub mod event;
pub mod frame;
mod handshakes;
mod input;
mod listeners;
mod login;
mod output;
mod oversize_requests;
pub mod pool;
mod receive_queue;
mod resume_send;
mod send_buffered;
mod send_queue;
pub mod settings;
mod slow_path;
#[cfg(test)]
mod tests;
mod traffic;
mod unsent_buffer;
mod wait_queue;

pub use connection_limiter::{ConnectionLimiter, ConnectionLimits, Subnet};
pub use event::{CloseReason, ConnectionNumber, NetEvent, PartialFrame, RejectReason};
pub use frame::Framing;
pub use handshakes::TlsListener;
pub use output::{FullSockets, SendChunk, Source, Unfinished};
pub use pool::RecvBufferId;
pub use send_buffered::ChannelNumber;
pub use settings::{NetCounters, NetSettings};
pub use slow_path::SlowPathState;
pub use traffic::ConnectionUsage;

use crate::io::socket::{Readiness, Sockets};
use crate::io::{AlignedBuffer, SharedSlice};
use connections::{Connection, Connections, MemoryWait, Phase, RecvCursor};
use diagnostics::Diagnostics;
use handshakes::Handshakes;
use input::ReceiveBatch;
use listeners::Listeners;
use login::LoginLimits;
use output::FlushState;
use oversize_requests::OversizeRequests;
use pool::Pool;
use receive_queue::ReceiveQueue;
use send_buffered::Channels;
use std::collections::VecDeque;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use unsent_buffer::SpareBuffers;
use wait_queue::WaitQueue;

/// Size of the scratch buffer for discarded input from lingering connections.
const DISCARD_BUFFER_SIZE: usize = 16 << 10;
/// How many times `tick_size_max` one connection may receive in a `poll_io` before JavaScript runs, even if no frame is
/// complete.
const POLL_ROUNDS_MAX: usize = 4;
/// The most events that `poll_io` queues ahead of the next tick.
const POLLED_EVENTS_MAX: usize = 256;

pub struct Net<S: Sockets> {
    sockets: S,
    settings: NetSettings,
    now_ms: u64,
    listeners: Listeners,
    handshakes: Handshakes,
    connections: Connections,
    limiter: Arc<ConnectionLimiter>,
    is_draining: bool,
    // Input.
    pool: Pool,
    wait_queue: WaitQueue,
    queue: ReceiveQueue,
    receiving: ReceiveBatch,
    discard: AlignedBuffer,
    oversize_requests: OversizeRequests,
    login: LoginLimits,
    // Output.
    flush_state: FlushState,
    /// Scratch list of the chunks from unsent buffers and send queues, used during a call.
    resume_chunks: Vec<SendChunk>,
    writable: Vec<ConnectionNumber>,
    buffered_memory: usize,
    spare_buffers: SpareBuffers,
    channels: Channels,
    // Pending notifications.
    events: VecDeque<NetEvent>,
    diagnostics: Diagnostics,
    ready: Vec<Readiness>,
    /// The earliest time at which a connection may time out.
    deadline_ms: Option<u64>,
    pub counters: NetCounters,
}

impl<S: Sockets> Net<S> {
    /// `memory` is all the receive memory, apart from oversize buffers. `limiter` is shared with the node's other `Net`s.
    pub fn new(sockets: S, settings: NetSettings, memory: SharedSlice, limiter: Arc<ConnectionLimiter>) -> Result<Self, String> {
        settings.check()?;
        Ok(Self {
            sockets,
            settings,
            now_ms: 0,
            listeners: Listeners::default(),
            handshakes: Handshakes::default(),
            connections: Connections::default(),
            limiter,
            is_draining: false,
            pool: Pool::new(memory, settings.chunk_size)?,
            wait_queue: WaitQueue::default(),
            queue: ReceiveQueue::default(),
            receiving: ReceiveBatch::default(),
            discard: AlignedBuffer::new(DISCARD_BUFFER_SIZE),
            oversize_requests: OversizeRequests::default(),
            login: LoginLimits::default(),
            flush_state: FlushState::default(),
            resume_chunks: Vec::new(),
            writable: Vec::new(),
            buffered_memory: 0,
            spare_buffers: SpareBuffers::default(),
            channels: Channels::default(),
            events: VecDeque::new(),
            diagnostics: Diagnostics::default(),
            ready: Vec::new(),
            deadline_ms: None,
            counters: NetCounters::default(),
        })
    }

    /// Runs one tick and appends at most `events_max` events. Returns true if more work is ready.
    pub fn tick(&mut self, now_ms: u64, events_max: usize, events: &mut Vec<NetEvent>) -> bool {
        self.now_ms = self.now_ms.max(now_ms);
        self.counters.ticks += 1;
        self.queue.start_round();
        self.poll();
        self.advance_handshakes();
        self.accept_waiting();
        self.expire();
        self.resume_send();
        self.serve_wait_queue();
        self.receive_all(events_max);
        self.report_returned_buffers();
        let count = self.events.len().min(events_max);
        let connections = &self.connections;
        events.extend(self.events.drain(..count).map(|event| send_buffered::refresh_event(event, connections)));
        self.has_more()
    }

    /// Does the I/O between ticks that needs no JavaScript: resumes sends, and receives until a frame is complete. Returns
    /// true if a tick has work now or its deadline has moved earlier.
    pub fn poll_io(&mut self, now_ms: u64) -> bool {
        self.now_ms = self.now_ms.max(now_ms);
        let deadline_ms = self.deadline_ms();
        self.poll();
        self.resume_send();
        self.serve_wait_queue();
        for _ in 0..POLL_ROUNDS_MAX {
            self.queue.start_round();
            self.receive_all(POLLED_EVENTS_MAX);
            if self.queue.is_empty() || !self.events.is_empty() {
                break;
            }
        }
        let is_due_earlier = self.deadline_ms().unwrap_or(u64::MAX) < deadline_ms.unwrap_or(u64::MAX);
        self.has_more() || is_due_earlier
    }

    /// Whether a tick would find work immediately.
    #[must_use]
    pub fn has_more(&self) -> bool {
        let has_memory_work = self.wait_queue.is_due(&self.pool) || self.pool.has_returned();
        has_memory_work
            || !self.events.is_empty()
            || !self.queue.is_empty()
            || self.listeners.has_waiting(self.now_ms)
            || self.handshakes.has_readable()
            || self.sockets.has_pending_events()
    }

    fn poll(&mut self) {
        let mut ready = std::mem::take(&mut self.ready);
        self.sockets.poll(&mut ready);
        for one in ready.drain(..) {
            if !self.listeners.on_readiness(one.number) {
                self.on_readiness(one);
            }
        }
        self.ready = ready;
    }

    fn on_readiness(&mut self, ready: Readiness) {
        let Some(connection) = self.connections.get_mut(ready.number) else { return };
        connection.is_readable |= ready.is_readable;
        connection.has_ended |= ready.has_ended;
        if ready.is_writable && (!connection.has_no_unsent() || connection.is_blocked) {
            self.writable.push(ready.number);
        }
        if ready.is_readable && connection.phase == Phase::Handshaking {
            self.handshakes.on_readable(ready.number);
        } else if ready.is_readable {
            self.enqueue(ready.number);
        }
    }

    fn enqueue(&mut self, number: ConnectionNumber) {
        let Some(connection) = self.connections.get_mut(number) else { return };
        if !connection.is_queued {
            connection.is_queued = true;
            self.queue.push(number);
        }
    }

    // Calls from JavaScript.

    /// Releases one frame's memory for reuse.
    pub fn release(&mut self, buffer_id: RecvBufferId) {
        let owner = self.pool.release(buffer_id);
        let Some(connection) = self.connections.get_mut(owner) else { return };
        connection.frames_held -= 1;
        let is_unused =
            |cursor: RecvCursor| cursor.buffer_id == buffer_id && cursor.is_empty() && !self.pool.has_held_frames(buffer_id);
        let is_buffer_unused = connection.cursor.is_some_and(is_unused);
        if connection.frames_held == 0 && connection.memory_wait == MemoryWait::OwnFrames {
            connection.memory_wait = MemoryWait::NotWaiting;
            connection.partial_since_ms = None;
            self.enqueue(owner);
        }
        if is_buffer_unused {
            self.release_buffer(owner);
        }
    }

    /// Marks one of the connection's frames as completed, with or without a response. Call it after the response has been
    /// flushed.
    pub fn complete_frame(&mut self, number: ConnectionNumber) {
        let Some(connection) = self.connections.get_mut(number) else { return };
        assert!(connection.in_flight > 0, "a frame is completed only once");
        let was_at_limit = connection.in_flight >= connection.in_flight_max(&self.settings);
        connection.in_flight -= 1;
        connection.is_handshake_done = true;
        if was_at_limit {
            self.enqueue(number);
        }
        self.close_if_done(number);
    }

    /// Stops looking for frames in the connection's input, for a caller that relays its bytes to another server. Each
    /// `Frame` event then holds whatever has arrived, and only one is in flight at a time. EOF is reported as `PeerShutdown`,
    /// and the caller must close the connection.
    pub fn pass_through(&mut self, number: ConnectionNumber) {
        if let Some(connection) = self.connections.get_mut(number) {
            connection.is_passthrough = true;
        }
    }

    /// Provides the requested oversize buffer, which must fit the whole frame. Returns false, without using the buffer, if
    /// the connection is gone.
    pub fn grant_oversize(&mut self, oversize_id: u64, memory: SharedSlice) -> bool {
        let Some(number) = self.oversize_requests.remove(oversize_id) else { return false };
        let connection = self.connections.get_mut(number).expect("closing a connection withdraws its request");
        let MemoryWait::Oversize { size, .. } = connection.memory_wait else {
            panic!("the connection is not waiting for an oversize buffer")
        };
        assert!(memory.size() >= size, "an oversize buffer of {} bytes is too small for a frame of {size}", memory.size());
        connection.memory_wait = MemoryWait::NotWaiting;
        let buffer_id = self.pool.adopt(oversize_id, memory.sub_slice(0, size), number);
        self.relocate(number, buffer_id);
        self.enqueue(number);
        true
    }

    pub fn reject_oversize(&mut self, oversize_id: u64) {
        if let Some(number) = self.oversize_requests.remove(oversize_id) {
            self.finish(number, CloseReason::OversizeRejected);
        }
    }

    /// Takes the sample of malformed input from a connection that was closed for a framing error. Available only once.
    pub fn take_malformed_sample(&mut self, number: ConnectionNumber) -> Option<String> {
        self.diagnostics.take_malformed_sample(number)
    }

    /// The address of the last connection that was rejected because of a limit.
    #[must_use]
    pub fn last_rejected(&self) -> Option<IpAddr> {
        self.diagnostics.last_rejected
    }

    /// Takes the client's address and the reason for the oldest failed TLS handshake. Only the first few of a burst are kept.
    pub fn take_handshake_failure(&mut self) -> Option<(IpAddr, String)> {
        self.diagnostics.take_handshake_failure()
    }

    // Accessors.

    /// The undelivered events. The fast path removes the events that it handles before JavaScript sees them.
    pub fn events(&mut self) -> &mut VecDeque<NetEvent> {
        &mut self.events
    }

    /// The bytes of a frame in the pool, at the position given by its event. Valid until the frame is released.
    #[must_use]
    pub fn frame(&self, position: usize, size: usize) -> SharedSlice {
        self.pool.memory().sub_slice(position, size)
    }

    /// Unmasks a WebSocket frame in place, as JavaScript needs. Other events are returned unchanged.
    #[must_use]
    pub fn unmasked(&self, mut event: NetEvent) -> NetEvent {
        if let NetEvent::Frame { buffer_id, position, size, mask, .. } = &mut event {
            let (_, start) = self.pool.address(*buffer_id);
            self.pool.slice(*buffer_id).sub_slice(*position - start, *size).modify(|bytes| std::mem::take(mask).toggle(bytes));
        }
        event
    }

    /// Whether the connection has no unsent output, either here or with the caller.
    #[must_use]
    pub fn is_output_idle(&self, number: ConnectionNumber) -> bool {
        self.connections.get(number).is_some_and(Connection::is_output_idle)
    }

    #[must_use]
    pub fn peer(&self, number: ConnectionNumber) -> Option<SocketAddr> {
        self.connections.get(number).map(|connection| connection.peer)
    }

    #[must_use]
    pub fn connections_count(&self) -> usize {
        self.connections.count()
    }

    /// Memory allocated for bytes that sockets have not accepted yet.
    #[must_use]
    pub fn buffered_memory(&self) -> usize {
        self.buffered_memory
    }

    #[must_use]
    pub fn pool(&self) -> &Pool {
        &self.pool
    }

    #[must_use]
    pub fn waiting_count(&self) -> usize {
        self.wait_queue.count()
    }

    /// When `tick` must be called even if no I/O event occurs.
    #[must_use]
    pub fn deadline_ms(&self) -> Option<u64> {
        let handshake_ms = self.handshakes.deadline_ms(self.settings.handshake_ms);
        [self.deadline_ms, self.listeners.retry_at_ms(), handshake_ms].into_iter().flatten().min()
    }

    pub fn sockets(&mut self) -> &mut S {
        &mut self.sockets
    }

    fn report_returned_buffers(&mut self) {
        let returned = self.pool.take_returned();
        self.events.extend(returned.into_iter().map(|oversize_id| NetEvent::OversizeReturned { oversize_id }));
    }
}

impl<S: Sockets> Drop for Net<S> {
    fn drop(&mut self) {
        self.close_listeners();
        self.connections.numbers().into_iter().for_each(|number| self.finish(number, CloseReason::Requested));
    }
}

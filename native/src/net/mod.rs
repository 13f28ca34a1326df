//! The connection layer for Kafka and WebSocket clients. It sits between the system calls (`io/socket`) and request
//! handling (TypeScript): it accepts connections, splits input into frames, and sends responses with back-pressure.
//!
//! ```text
//!   readable ─► input.rs: receive into a buffer, find frames ─► events ─► JavaScript ─┬─► release, complete_frame
//!                  ▲ pool.rs, wait_queue.rs: receive memory                           │
//!   writable ─► send_buffered.rs ◄ unsent buffer, send queue ◄── output.rs: flush ◄───┘ chunks: small bytes,
//!                                                                                       ring memory, file regions
//! ```
//! Each JavaScript wake-up runs one bounded tick: connections receive in round-robin order, at most `tick_size_max` bytes
//! each. Before a tick, and often instead of one, [`Net::poll_io`] does the I/O that needs no decision from JavaScript. No
//! I/O is in flight between calls, and nothing is read unless there is memory for it. Decision 0015 gives the
//! reasons.
//!
//! Runs on one data thread. The caller supplies the time. JavaScript must keep the receive memory that it provided alive
//! until the `Net` is dropped.

mod accepting;
mod closing;
mod connection_limiter;
mod connections;
mod diagnostics;
pub mod event;
mod fair_order;
pub mod frame;
mod handshakes;
mod input;
mod listeners;
mod login;
mod output;
mod oversize_requests;
pub mod pool;
mod receive_queue;
mod send_buffered;
mod send_queue;
pub mod settings;
mod shared_port;
mod slow_path;
#[cfg(test)]
mod tests;
mod traffic;
mod unsent_buffer;
mod wait_queue;

pub use connection_limiter::{ClientKind, ConnectionLimiter, ConnectionLimits, Subnet};
pub use event::{CloseReason, ConnectionNumber, NetEvent, PartialFrame, RejectReason};
pub use frame::Framing;
pub use handshakes::TlsListener;
pub use output::{FullSockets, SendChunk, Source, Unfinished};
pub use pool::RecvBufferId;
pub use settings::{NetCounters, NetSettings};
pub use slow_path::SlowPathState;
pub use traffic::ConnectionUsage;

use crate::io::socket::{BufferSizes, Readiness, Receive, SocketId, Sockets};
use crate::io::{IoError, IoResult, SharedSlice};
use connections::{Connection, Connections, MemoryWait, Phase};
use diagnostics::Diagnostics;
use handshakes::Handshakes;
use input::{Next, Receiver};
use listeners::Listeners;
use login::LoginLimits;
use output::{Flushed, Flusher};
use pool::Pool;
use send_buffered::{SendBuffers, interrupt_sendfile, list_unsent, report_resumed};
use std::collections::{BTreeSet, VecDeque};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

/// The most connections that receive in one `Sockets` call.
const BATCH_MAX: usize = 64;
/// The most full sockets that are sampled, because checking one costs a system call.
const SAMPLED_MAX: usize = 64;
/// How many times `tick_size_max` one connection may receive in a `poll_io` before JavaScript runs, even if no frame is
/// complete.
const POLL_ROUNDS_MAX: usize = 4;
/// The most events that `poll_io` queues ahead of the next tick.
const POLLED_EVENTS_MAX: usize = 256;

/// The state that the parts of a `Net` share.
struct Environment {
    settings: NetSettings,
    now_ms: u64,
    /// The earliest time at which a connection may time out.
    deadline_ms: Option<u64>,
    /// Limit on the segment bytes that one connection sends in one iteration of the event loop.
    file_size_per_flush: usize,
    /// Events that the caller has not taken yet.
    events: VecDeque<NetEvent>,
    diagnostics: Diagnostics,
    counters: NetCounters,
}

impl Environment {
    fn schedule_deadline(&mut self, at_ms: u64) {
        self.deadline_ms = Some(self.deadline_ms.map_or(at_ms, |deadline_ms| deadline_ms.min(at_ms)));
    }

    fn reject(&mut self, listener: u32, reason: RejectReason) {
        self.counters.rejected += 1;
        self.events.push_back(NetEvent::Rejected { listener, reason });
    }
}

/// Runs the parts in order, and carries out the steps that involve several of them. Those that open and close a connection are
/// in `accepting.rs` and `closing.rs`.
pub struct Net {
    sockets: Box<dyn Sockets>,
    env: Environment,
    connections: Connections,
    listeners: Listeners,
    handshakes: Handshakes,
    login: LoginLimits,
    receiver: Receiver,
    flusher: Flusher,
    send_buffers: SendBuffers,
    /// Connections with unsent output whose sockets have become writable.
    writable: Vec<ConnectionNumber>,
    /// The connections whose sockets were full at the last call of `full_sockets`, or at some time since.
    filled: BTreeSet<ConnectionNumber>,
    scratch: Scratch,
}

/// Lists that are empty between calls, and are kept for their allocations.
#[derive(Default)]
struct Scratch {
    ready: Vec<Readiness>,
    receivers: Vec<ConnectionNumber>,
    receives: Vec<Receive>,
    chunks: Vec<SendChunk>,
}

impl Net {
    /// `memory` is all the receive memory, apart from oversize buffers. `limiter` is shared with the node's other `Net`s.
    pub fn new(
        sockets: Box<dyn Sockets>,
        settings: NetSettings,
        memory: SharedSlice,
        limiter: Arc<ConnectionLimiter>,
    ) -> Result<Self, String> {
        settings.check()?;
        let (events, diagnostics, counters) = Default::default();
        Ok(Self {
            sockets,
            env: Environment {
                settings,
                now_ms: 0,
                deadline_ms: None,
                file_size_per_flush: usize::MAX,
                events,
                diagnostics,
                counters,
            },
            connections: Connections::default(),
            listeners: Listeners::new(limiter, settings.framing),
            handshakes: Handshakes::default(),
            login: LoginLimits::default(),
            receiver: Receiver::new(Pool::new(memory, settings.chunk_size)?),
            flusher: Flusher::default(),
            send_buffers: SendBuffers::default(),
            writable: Vec::new(),
            filled: BTreeSet::new(),
            scratch: Scratch::default(),
        })
    }

    /// Runs one tick and appends at most `events_max` events. Returns true if more work is ready.
    pub fn tick(&mut self, now_ms: u64, events_max: usize, events: &mut Vec<NetEvent>) -> bool {
        self.env.now_ms = self.env.now_ms.max(now_ms);
        self.env.counters.ticks += 1;
        self.receiver.queue().start_round();
        self.poll();
        self.advance_handshakes();
        self.accept_waiting();
        self.expire();
        self.resume_send();
        self.receiver.serve_wait_queue(&mut self.env, &mut self.connections);
        self.receive_all(events_max);
        self.receiver.report_returned_buffers(&mut self.env);
        let count = self.env.events.len().min(events_max);
        events.extend(self.env.events.drain(..count).map(|event| refresh_event(event, &self.connections)));
        self.has_more()
    }

    /// Does the I/O between ticks that needs no JavaScript: resumes sends, and receives until a frame is complete. Returns
    /// true if a tick has work now or its deadline has moved earlier.
    pub fn poll_io(&mut self, now_ms: u64) -> bool {
        self.env.now_ms = self.env.now_ms.max(now_ms);
        let deadline_ms = self.deadline_ms();
        self.poll();
        self.resume_send();
        self.receiver.serve_wait_queue(&mut self.env, &mut self.connections);
        for _ in 0..POLL_ROUNDS_MAX {
            self.receiver.queue().start_round();
            self.receive_all(POLLED_EVENTS_MAX);
            if self.receiver.queue().is_empty() || !self.env.events.is_empty() {
                break;
            }
        }
        let is_due_earlier = self.deadline_ms().unwrap_or(u64::MAX) < deadline_ms.unwrap_or(u64::MAX);
        self.has_more() || is_due_earlier
    }

    /// Whether a tick would find work immediately.
    #[must_use]
    pub fn has_more(&self) -> bool {
        self.receiver.has_work()
            || !self.env.events.is_empty()
            || self.listeners.has_waiting(self.env.now_ms)
            || self.handshakes.has_readable()
            || self.sockets.has_pending_events()
    }

    fn poll(&mut self) {
        let mut ready = std::mem::take(&mut self.scratch.ready);
        self.sockets.poll(&mut ready);
        for one in ready.drain(..) {
            if !self.listeners.on_readiness(one.number) {
                self.on_readiness(one);
            }
        }
        self.scratch.ready = ready;
    }

    fn on_readiness(&mut self, ready: Readiness) {
        let Some(connection) = self.connections.get_mut(ready.number) else { return };
        connection.input.is_readable |= ready.is_readable;
        connection.input.has_ended |= ready.has_ended;
        if ready.is_writable && (!connection.output.has_no_unsent() || connection.output.is_blocked) {
            self.writable.push(ready.number);
        }
        if ready.is_readable && connection.phase == Phase::Handshaking {
            self.handshakes.on_readable(ready.number);
        } else if ready.is_readable {
            self.receiver.enqueue(connection);
        }
    }

    /// Receives from the queued connections in round-robin order, until each is drained or has used its quota, or the event
    /// limit is reached.
    fn receive_all(&mut self, events_max: usize) {
        while !self.receiver.queue().is_empty() && self.env.events.len() < events_max {
            while self.scratch.receives.len() < BATCH_MAX && self.env.events.len() < events_max {
                let Some(number) = self.receiver.queue().pop() else { break };
                self.prepare_receive(number, events_max);
            }
            let (mut receivers, mut receives) =
                (std::mem::take(&mut self.scratch.receivers), std::mem::take(&mut self.scratch.receives));
            self.env.counters.receives += receives.len() as u64;
            self.sockets.receive(&mut receives);
            for (number, Receive { target, result, .. }) in receivers.drain(..).zip(receives.drain(..)) {
                if let Some(reason) = self.receiver.received(&mut self.env, self.connections.live(number), target.size(), result)
                {
                    self.finish(number, reason);
                }
            }
            (self.scratch.receivers, self.scratch.receives) = (receivers, receives);
            // Closing frees buffers, so it has to wait until no receive is prepared.
            for number in self.login.take_evicted(&self.connections, self.receiver.pool(), self.listeners.limiter()) {
                self.finish(number, CloseReason::SlowFrame);
            }
            // A connection that joined the wait queue may find the reserve free, and closed connections may have freed memory.
            self.receiver.serve_wait_queue(&mut self.env, &mut self.connections);
        }
        self.receiver.queue().end_round();
    }

    fn prepare_receive(&mut self, number: ConnectionNumber, events_max: usize) {
        let Some(connection) = self.connections.get_mut(number) else { return };
        match self.receiver.advance(&mut self.env, connection, events_max) {
            Next::Receive(receive) => {
                self.scratch.receivers.push(number);
                return self.scratch.receives.push(receive);
            }
            Next::Wait => {}
            Next::Close => self.close_if_done(number),
            Next::Reject(broken) => self.reject_malformed(number, broken),
        }
        self.connections.get(number).into_iter().for_each(|connection| self.login.note_holder(connection));
    }

    /// Resumes sending to the sockets that have become writable.
    fn resume_send(&mut self) {
        if self.writable.is_empty() {
            return;
        }
        let (mut chunks, mut flusher) = (std::mem::take(&mut self.scratch.chunks), std::mem::take(&mut self.flusher));
        // A socket may be reported twice in one poll, but must be sent to only once.
        self.writable.sort_unstable();
        self.writable.dedup();
        for index in 0..self.writable.len() {
            let number = self.writable[index];
            let connection = self.connections.get(number).filter(|connection| !connection.output.is_sendfile_interrupted);
            if connection.is_some_and(|connection| !list_unsent(connection, &mut chunks)) {
                self.on_resumed_send(number, 0, false);
            }
        }
        self.writable.clear();
        flusher.send(self.sockets.as_mut(), &mut self.env, &mut self.connections, &chunks, |_| Some(false));
        for mut flushed in flusher.results(&chunks) {
            match flushed.failure(self.connections.live(flushed.number())) {
                Some(reason) => self.finish(flushed.number(), reason),
                None => self.on_resumed_send(flushed.number(), flushed.bytes_sent(), flushed.take_unreadable()),
            }
        }
        chunks.clear();
        (self.scratch.chunks, self.flusher) = (chunks, flusher);
    }

    fn on_resumed_send(&mut self, number: ConnectionNumber, count: usize, is_unreadable: bool) {
        let connection = self.connections.live(number);
        self.send_buffers.consume(connection, count);
        report_resumed(&mut self.env, connection, count, is_unreadable);
        if connection.output.has_no_unsent() {
            self.close_if_done(number);
        }
    }

    /// Sends the chunks, and lets `buffer` take what each socket did not accept.
    fn flush_with(
        &mut self,
        chunks: &[SendChunk],
        unfinished: &mut Vec<Unfinished>,
        buffer: fn(&mut SendBuffers, &mut Environment, &mut Connection, &mut Flushed<'_>),
    ) {
        let mut flusher = std::mem::take(&mut self.flusher);
        flusher.send(self.sockets.as_mut(), &mut self.env, &mut self.connections, chunks, |connection| {
            let is_open = matches!(connection.phase, Phase::Open | Phase::Draining);
            is_open.then(|| connection.output.is_full())
        });
        for mut flushed in flusher.results(chunks) {
            let (number, connection) = (flushed.number(), self.connections.live(flushed.number()));
            if let Some(reason) = flushed.failure(connection) {
                self.finish(number, reason);
                continue;
            }
            buffer(&mut self.send_buffers, &mut self.env, connection, &mut flushed);
            let has_caught_up = flushed.finish(connection, unfinished);
            self.filled.extend(connection.output.is_full().then_some(number));
            if has_caught_up {
                self.close_if_done(number);
            }
        }
        self.flusher = flusher;
    }

    // Calls from JavaScript.

    /// Releases one frame's memory for reuse.
    pub fn release(&mut self, buffer_id: RecvBufferId) {
        self.receiver.release(&mut self.connections, buffer_id);
    }

    /// Provides the requested oversize buffer, which must fit the whole frame. Returns false, without using the buffer, if
    /// the connection is gone.
    pub fn grant_oversize(&mut self, oversize_id: u64, memory: SharedSlice) -> bool {
        self.receiver.grant_oversize(&mut self.env, &mut self.connections, oversize_id, memory)
    }

    /// Counts the listener's connections with the admin limiter. Call it before the listener exists.
    pub fn set_admin_listener(&mut self, listener: u32) {
        self.listeners.set_admin(listener);
    }

    /// Stops listening. Connections still in the kernel's backlog are reset.
    pub fn close_listeners(&mut self) {
        self.listeners.close(self.sockets.as_mut());
    }

    /// Applies the limits in `login.rs` to the connections that the listener accepts from now on. The listener need
    /// not exist yet.
    pub fn require_login(&mut self, listener: u32, frame_size_max: u32) {
        self.login.require(listener, frame_size_max.min(self.env.settings.frame_size_max));
    }
    /// Starts listening. Returns the listener's index and its bound address, with the actual port if port 0 was requested.
    pub fn listen(&mut self, address: SocketAddr, shares_port: bool) -> IoResult<(u32, SocketAddr)> {
        self.listeners.add(self.sockets.as_mut(), address, shares_port, None)
    }

    /// Like `listen`, for connections that use TLS. Fails if the sockets have no TLS layer, or the credentials cannot verify
    /// the client certificates that the listener asks for.
    pub fn listen_tls(&mut self, address: SocketAddr, shares_port: bool, tls: TlsListener) -> IoResult<(u32, SocketAddr)> {
        if self.sockets.tls().is_none() || tls.credentials.server_session(tls.client_auth).is_err() {
            return Err(IoError::INVALID);
        }
        self.listeners.add(self.sockets.as_mut(), address, shares_port, Some(tls))
    }

    /// Sets the kernel buffer sizes for connections accepted from now on.
    ///
    /// # Errors
    /// Fails if the kernel rejects the sizes or the listener is closed.
    pub fn set_buffers(&mut self, listener: u32, sizes: BufferSizes) -> IoResult<()> {
        let socket = self.listeners.socket(listener);
        self.sockets.set_buffers(socket.ok_or(IoError::INVALID)?, sizes)
    }

    /// The verified certificate of the connection's client, in DER format.
    pub fn peer_certificate(&mut self, number: ConnectionNumber) -> Option<&[u8]> {
        let socket = self.connections.get(number)?.socket;
        self.sockets.tls()?.peer_certificate(socket)
    }

    pub fn limit_visitor(&mut self, number: ConnectionNumber, frame_size_max: u32) {
        if let Some(connection) = self.connections.get_mut(number) {
            connection.frames.visitor_frame_size_max = Some(frame_size_max.min(self.env.settings.frame_size_max));
        }
    }

    #[must_use]
    pub fn is_visitor(&self, number: ConnectionNumber) -> bool {
        self.connections.get(number).is_some_and(|connection| connection.frames.visitor_frame_size_max.is_some())
    }

    pub fn set_slow_path_state(&mut self, number: ConnectionNumber, state: SlowPathState) {
        if let Some(connection) = self.connections.get_mut(number) {
            connection.frames.slow_path.set_state(state);
        }
    }

    /// JavaScript's state for the connection, taking unprocessed frames into account.
    #[must_use]
    pub fn slow_path_state(&self, number: ConnectionNumber) -> SlowPathState {
        let open = self.connections.get(number).filter(|connection| connection.phase == Phase::Open);
        open.map_or(SlowPathState::Busy, |connection| connection.frames.slow_path.state())
    }

    /// Records that a frame was delivered to JavaScript.
    pub fn on_frame_delivered(&mut self, number: ConnectionNumber) {
        if let Some(connection) = self.connections.get_mut(number) {
            connection.frames.slow_path.on_frame_delivered();
        }
    }

    /// Records that JavaScript has processed a delivered frame.
    pub fn on_frame_processed(&mut self, number: ConnectionNumber) {
        if let Some(connection) = self.connections.get_mut(number) {
            connection.frames.slow_path.on_frame_processed();
        }
    }

    /// Stops or resumes reading from a connection, which throttles its client. Responses are still sent.
    pub fn set_muted(&mut self, number: ConnectionNumber, is_muted: bool) {
        let Some(connection) = self.connections.get_mut(number) else { return };
        connection.input.is_muted = is_muted;
        connection.last_active_ms = self.env.now_ms;
        connection.input.partial_since_ms = None;
        self.receiver.enqueue(connection);
    }

    pub fn full_sockets(&mut self) -> FullSockets {
        self.filled.retain(|number| self.connections.get(*number).is_some_and(|connection| connection.output.is_full()));
        let full: Vec<SocketId> = self.filled.iter().map(|number| self.connections.live(*number).socket).collect();
        let sampled = &full[..full.len().min(SAMPLED_MAX)];
        let blocked_by_reader = sampled.iter().filter(|socket| self.sockets.is_blocked_by_reader(**socket)).count();
        FullSockets { count: full.len(), blocked_by_reader: blocked_by_reader * full.len() / sampled.len().max(1) }
    }

    /// Sends as much as the sockets accept now. The chunks' memory is not used after this returns.
    pub fn flush(&mut self, chunks: &[SendChunk], unfinished: &mut Vec<Unfinished>) {
        self.flush_with(chunks, unfinished, SendBuffers::buffer_remainder);
    }

    /// Like `flush`, but buffers nothing. For callers that can rebuild their chunks at any time.
    pub fn send_unbuffered(&mut self, chunks: &[SendChunk], unfinished: &mut Vec<Unfinished>) {
        self.flush_with(chunks, unfinished, |_, _, _, _| {});
    }

    /// Limits the segment bytes that one connection sends in one iteration of the event loop.
    pub fn set_file_size_per_flush(&mut self, size: usize) {
        self.env.file_size_per_flush = size;
    }

    /// See `Sockets::limit_unsent`.
    pub fn limit_unsent(&mut self, number: ConnectionNumber, size: u32) {
        if let Some(connection) = self.connections.get(number) {
            self.sockets.limit_unsent(connection.socket, size);
        }
    }

    /// Whether the connection is open, and its socket has accepted everything so far.
    #[must_use]
    pub fn is_writable(&self, number: ConnectionNumber) -> bool {
        self.connections
            .get(number)
            .is_some_and(|connection| connection.phase == Phase::Open && connection.output.has_no_unsent())
    }

    /// Whether JavaScript has frames of the connection that it has not processed yet.
    #[must_use]
    pub fn has_unprocessed_frames(&self, number: ConnectionNumber) -> bool {
        self.connections.get(number).is_some_and(|connection| connection.frames.slow_path.has_unprocessed())
    }

    /// Updates an event just before delivery, because more output may have been buffered since it was queued.
    #[must_use]
    pub fn refresh_event(&self, event: NetEvent) -> NetEvent {
        refresh_event(event, &self.connections)
    }

    /// Sends chunks and buffers what the sockets do not accept. The chunks' memory is not used after this returns. File
    /// regions stay in use until they are completely sent, and a connection may have only one at a time.
    pub fn send_buffered(&mut self, chunks: &[SendChunk], unfinished: &mut Vec<Unfinished>) {
        let known = unfinished.len();
        self.flush_with(chunks, unfinished, SendBuffers::buffer_all);
        for one in &mut unfinished[known..] {
            one.buffered = self.connections.get(one.connection).map_or(0, |connection| connection.output.unsent());
        }
    }

    /// Supplies the bytes that `SendfileInterrupted` asked for. They are copied, and sending resumes.
    pub fn resume_interrupted_sendfile(&mut self, number: ConnectionNumber, bytes: &[u8]) {
        let Some(connection) = self.connections.get_mut(number).filter(|connection| connection.output.is_sendfile_interrupted)
        else {
            return;
        };
        self.send_buffers.replace_file_region(connection, bytes);
        self.env.counters.buffered_size += bytes.len() as u64;
        // The socket may have been writable all along, in which case no event would follow.
        self.writable.push(number);
        self.resume_send();
    }

    /// Interrupts all queued sends from this file. Call it before the file's bytes may change (durability.md rule 18).
    pub fn revoke_file(&mut self, file: u64) {
        let affected = self.connections.iter().filter(|(_, connection)| connection.output.send_queue.refers_to(file));
        let affected: Vec<ConnectionNumber> = affected.map(|(number, _)| number).collect();
        for number in affected {
            interrupt_sendfile(&mut self.env, self.connections.live(number));
        }
    }

    /// Marks one of the connection's frames as completed, with or without a response. Call it after the response has been
    /// flushed.
    pub fn complete_frame(&mut self, number: ConnectionNumber) {
        let Some(connection) = self.connections.get_mut(number) else { return };
        assert!(connection.frames.in_flight > 0, "a frame is completed only once");
        let was_at_limit = connection.frames.in_flight >= connection.frames.in_flight_max(&self.env.settings);
        connection.frames.in_flight -= 1;
        connection.frames.is_handshake_done = true;
        if was_at_limit {
            self.receiver.enqueue(connection);
        }
        self.close_if_done(number);
    }

    /// Stops looking for frames in the connection's input, for a caller that relays its bytes to another server. Each
    /// `Frame` event then holds whatever has arrived, and only one is in flight at a time. EOF is reported as `PeerShutdown`,
    /// and the caller must count and close the connection.
    pub fn pass_through(&mut self, number: ConnectionNumber) {
        if let Some(connection) = self.connections.get_mut(number) {
            connection.frames.is_passthrough = true;
            connection.frames.login_frame_size_max = None;
            self.listeners.leave_pool(connection);
        }
    }

    pub fn reject_oversize(&mut self, oversize_id: u64) {
        if let Some(number) = self.receiver.take_oversize_request(oversize_id) {
            self.finish(number, CloseReason::OversizeRejected);
        }
    }

    /// Takes the sample of malformed input from a connection that was closed for a framing error. Available only once.
    pub fn take_malformed_sample(&mut self, number: ConnectionNumber) -> Option<String> {
        self.env.diagnostics.take_malformed_sample(number)
    }

    /// The address of the last connection that was rejected because of a limit.
    #[must_use]
    pub fn last_rejected(&self) -> Option<IpAddr> {
        self.env.diagnostics.last_rejected
    }

    /// Takes the client's address and the reason for the oldest failed TLS handshake. Only the first few of a burst are kept.
    pub fn take_handshake_failure(&mut self) -> Option<(IpAddr, String)> {
        self.env.diagnostics.take_handshake_failure()
    }

    /// Starts a new measurement interval for `heaviest`.
    pub fn mark_traffic(&mut self) {
        traffic::mark(&mut self.connections);
    }

    // Accessors.

    /// Up to `count_max` connections: up to a quarter are those blocked longest, and the rest are those with the most traffic.
    #[must_use]
    pub fn heaviest(&self, count_max: usize) -> Vec<ConnectionUsage> {
        traffic::heaviest(&self.connections, count_max, self.env.now_ms)
    }

    /// When the connection's last byte was received, on the tick clock. Includes partial frames and frames handled by the
    /// fast path.
    #[must_use]
    pub fn last_received_ms(&self, number: ConnectionNumber) -> u64 {
        self.connections.get(number).map_or(0, |connection| connection.traffic.last_received_ms)
    }

    /// The undelivered events. The fast path removes the events that it handles before JavaScript sees them.
    pub fn events(&mut self) -> &mut VecDeque<NetEvent> {
        &mut self.env.events
    }

    /// The bytes of a frame in the pool, at the position given by its event. Valid until the frame is released.
    #[must_use]
    pub fn frame(&self, position: usize, size: usize) -> SharedSlice {
        self.pool().memory().sub_slice(position, size)
    }

    /// Unmasks a WebSocket frame in place, as JavaScript needs. Other events are returned unchanged.
    #[must_use]
    pub fn unmasked(&self, mut event: NetEvent) -> NetEvent {
        if let NetEvent::Frame { buffer_id, position, size, mask, .. } = &mut event {
            let (_, start) = self.pool().address(*buffer_id);
            let frame = self.pool().slice(*buffer_id).sub_slice(*position - start, *size);
            // SAFETY: the fast path has given this frame up, and JavaScript has not seen it yet.
            #[expect(unsafe_code)]
            unsafe {
                frame.modify(|bytes| std::mem::take(mask).toggle(bytes));
            }
        }
        event
    }

    /// Whether the connection has no unsent output, either here or with the caller.
    #[must_use]
    pub fn is_output_idle(&self, number: ConnectionNumber) -> bool {
        self.connections.get(number).is_some_and(|connection| connection.output.is_idle())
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
        self.send_buffers.memory()
    }

    #[must_use]
    pub fn counters(&self) -> NetCounters {
        self.env.counters
    }

    #[must_use]
    pub fn pool(&self) -> &Pool {
        self.receiver.pool()
    }

    #[must_use]
    pub fn waiting_count(&self) -> usize {
        self.receiver.waiting_count()
    }

    /// When `tick` must be called even if no I/O event occurs.
    #[must_use]
    pub fn deadline_ms(&self) -> Option<u64> {
        let handshake_ms = self.handshakes.deadline_ms(self.env.settings.handshake_ms);
        [self.env.deadline_ms, self.listeners.retry_at_ms(), handshake_ms].into_iter().flatten().min()
    }

    pub fn sockets(&mut self) -> &mut dyn Sockets {
        self.sockets.as_mut()
    }
}

/// Updates a `Drained` event with the current unsent size, because more may have been buffered since the event was queued.
fn refresh_event(event: NetEvent, connections: &Connections) -> NetEvent {
    let NetEvent::Drained { connection, unsent } = event else { return event };
    NetEvent::Drained { connection, unsent: connections.get(connection).map_or(unsent, |connection| connection.output.unsent()) }
}

impl Drop for Net {
    fn drop(&mut self) {
        self.close_listeners();
        self.connections.numbers().into_iter().for_each(|number| self.finish(number, CloseReason::Requested));
    }
}

//! Closing connections: graceful close, abort, drain, errors and timeouts.

use super::connections::Connection;
use super::event::{CloseReason, ConnectionNumber, NetEvent, PartialFrame};
use super::frame::{FrameError, FrameScan, Framing};
use super::pool::Kind;
use super::{Connections, MemoryWait, Net, Phase};
use crate::io::socket::{is_reset, Sockets};
use crate::io::IoError;
use std::os::fd::OwnedFd;

/// Minimum interval between timeout scans of all connections, however short their timeouts are.
const EXPIRE_MIN_MS: u64 = 20;
/// The rate at which a frame must arrive while other connections wait for its memory.
const BYTES_PER_MS_MIN: usize = 32;

impl<S: Sockets> Net<S> {
    /// Closes gracefully: accepts no more frames, sends the queued output, shuts down our side, and lingers briefly for the
    /// peer.
    pub fn close(&mut self, number: ConnectionNumber) {
        let Some(connection) = self.connections.get_mut(number) else { return };
        if matches!(connection.phase, Phase::Open | Phase::Draining) {
            connection.phase = Phase::Closing(CloseReason::Requested);
            // Chunks that JavaScript still holds will not be sent. Only output already buffered here will.
            connection.is_blocked = false;
            connection.has_unflushed = false;
            self.stop_input(number);
            self.close_if_done(number);
        }
    }

    /// Closes immediately and drops the queued output.
    pub fn abort(&mut self, number: ConnectionNumber) {
        if self.connections.get(number).is_some() {
            self.finish(number, CloseReason::Requested);
        }
    }

    /// Stops accepting connections and frames. Each connection closes once its frames are completed.
    pub fn drain(&mut self) {
        self.is_draining = true;
        self.close_listeners();
        for number in self.connections.numbers() {
            let connection = self.connections.get_mut(number).expect("the connection was just listed");
            if connection.phase == Phase::Handshaking {
                self.finish(number, CloseReason::Drained);
            } else if connection.phase == Phase::Open {
                connection.phase = Phase::Draining;
                self.stop_input(number);
                self.close_if_done(number);
            }
        }
    }

    fn stop_input(&mut self, number: ConnectionNumber) {
        self.cancel_memory_wait(number);
        self.release_buffer(number);
    }

    /// Cancels the connection's wait for memory.
    fn cancel_memory_wait(&mut self, number: ConnectionNumber) {
        let connection = self.connections.get_mut(number).expect("a live connection");
        match std::mem::replace(&mut connection.memory_wait, MemoryWait::NotWaiting) {
            MemoryWait::NotWaiting | MemoryWait::OwnFrames => {}
            MemoryWait::Buffer => self.wait_queue.leave(number),
            MemoryWait::Oversize { oversize_id, .. } => drop(self.oversize_requests.remove(oversize_id)),
        }
    }

    /// Closes the connection, or starts lingering, if it has nothing left to do.
    pub(super) fn close_if_done(&mut self, number: ConnectionNumber) {
        let Some(connection) = self.connections.get(number) else { return };
        match connection.phase {
            // While it is in the queue, it may still have complete frames to deliver.
            Phase::Open if connection.is_eof && !connection.is_queued && connection.has_no_pending_work() => {
                let is_truncated = connection.cursor.is_some_and(|cursor| !cursor.is_empty());
                self.finish(number, if is_truncated { CloseReason::TruncatedFrame } else { CloseReason::PeerClosed });
            }
            Phase::Draining if connection.has_no_pending_work() => self.linger(number, CloseReason::Drained),
            Phase::Closing(reason) if connection.has_no_unsent() => self.linger(number, reason),
            _ => {}
        }
    }

    /// Shuts down our side and waits for the peer to close. Closing with unread input would send a reset, which discards
    /// responses that the peer has not read yet.
    pub(super) fn linger(&mut self, number: ConnectionNumber, reason: CloseReason) {
        let until_ms = self.now_ms + self.settings.linger_ms;
        let connection = self.connections.get_mut(number).expect("a live connection");
        if connection.is_eof {
            return self.finish(number, reason);
        }
        connection.phase = Phase::Lingering { until_ms, reason };
        self.sockets.shutdown_write(connection.socket);
        self.schedule_deadline(until_ms);
        self.enqueue(number);
    }

    pub(super) fn finish_on_error(&mut self, number: ConnectionNumber, error: IoError) {
        let requested = self.connections.get(number).and_then(|connection| match connection.phase {
            Phase::Closing(reason) | Phase::Lingering { reason, .. } => Some(reason),
            Phase::Handshaking | Phase::Open | Phase::Draining => None,
        });
        let found = if is_reset(error) { CloseReason::PeerReset } else { CloseReason::Io(error) };
        self.finish(number, requested.unwrap_or(found));
    }

    /// Handles malformed input. A Kafka connection is closed immediately. For a WebSocket, a `ProtocolViolation` event lets
    /// the caller send a Close frame first; the caller completes it like a frame.
    pub(super) fn reject_malformed(&mut self, number: ConnectionNumber, broken: FrameError, bytes: &[u8]) {
        self.diagnostics.add_malformed_sample(number, bytes);
        if self.settings.framing == Framing::Kafka {
            return self.finish(number, CloseReason::Malformed(broken));
        }
        let connection = self.connections.get_mut(number).expect("a live connection");
        connection.phase = Phase::Draining;
        connection.in_flight += 1;
        self.stop_input(number);
        self.events.push_back(NetEvent::ProtocolViolation { connection: number, broken });
    }

    /// Closes the socket and retires the number. Frames already delivered keep their memory until they are released.
    pub(super) fn finish(&mut self, number: ConnectionNumber, reason: CloseReason) {
        let partial = self.partial_of(number);
        self.stop_input(number);
        let connection = self.connections.remove(number).expect("a live connection");
        self.sockets.close(connection.socket);
        self.forget(number, &connection);
        if self.handshakes.remove(number).is_none() {
            self.events.push_back(NetEvent::Closed { connection: number, reason, partial });
        }
    }

    fn forget(&mut self, number: ConnectionNumber, connection: &Connection) {
        self.buffered_memory -= connection.buffered_memory();
        self.channels.leave_all(&connection.channels, number);
        self.release_slot(connection.listener, connection.peer);
        self.counters.closed += 1;
    }

    /// Detaches the connection and returns its descriptor with the bytes received after its last frame. No more events are
    /// reported for it, and its buffered output is dropped. `None` if it is closed or has no descriptor.
    pub fn detach(&mut self, number: ConnectionNumber) -> Option<(OwnedFd, Vec<u8>)> {
        let connection = self.connections.get(number)?;
        let rest = connection.cursor.filter(|cursor| !cursor.is_empty());
        let rest = rest.map(|cursor| self.pool.slice(cursor.buffer_id).sub_slice(cursor.start, cursor.end - cursor.start));
        let rest = rest.map_or_else(Vec::new, |slice| slice.bytes().to_vec());
        let descriptor = self.sockets.detach(connection.socket)?;
        self.stop_input(number);
        let connection = self.connections.remove(number).expect("a live connection");
        self.forget(number, &connection);
        Some((descriptor, rest))
    }

    /// Describes the incomplete frame in the buffer, if any. A complete frame that is only waiting for earlier ones does not
    /// count.
    fn partial_of(&self, number: ConnectionNumber) -> Option<PartialFrame> {
        let connection = self.connections.get(number).expect("a live connection");
        let cursor = connection.cursor.filter(|cursor| !cursor.is_empty())?;
        let bytes = self.pool.slice(cursor.buffer_id).sub_slice(cursor.start, cursor.end - cursor.start);
        match connection.scan_frame(&self.settings, bytes.bytes()) {
            FrameScan::Partial(total) => Some(PartialFrame { received: bytes.size(), total: total.exact() }),
            FrameScan::Complete { .. } | FrameScan::Invalid(_) => None,
        }
    }

    // Timeouts.

    pub(super) fn schedule_deadline(&mut self, at_ms: u64) {
        self.deadline_ms = Some(self.deadline_ms.map_or(at_ms, |deadline_ms| deadline_ms.min(at_ms)));
    }

    pub(super) fn expire(&mut self) {
        if self.deadline_ms.is_none_or(|deadline_ms| deadline_ms > self.now_ms) {
            return;
        }
        let mut expired = Vec::new();
        // Check again later while memory is short: a waiting connection may get a buffer and then stall mid-frame while
        // others still wait.
        let is_memory_short = !self.wait_queue.is_empty() || !self.oversize_requests.is_empty();
        let mut next_ms = if is_memory_short { self.now_ms + self.settings.stalled_frame_ms() } else { u64::MAX };
        for (number, at_ms, reason) in self.deadlines() {
            if at_ms <= self.now_ms {
                expired.push((number, reason));
            } else {
                next_ms = next_ms.min(at_ms);
            }
        }
        self.deadline_ms = (next_ms < u64::MAX).then(|| next_ms.max(self.now_ms + EXPIRE_MIN_MS));
        for (number, reason) in expired {
            self.finish(number, reason);
        }
    }

    /// Whether another connection is waiting for the kind of memory that this one holds: pool memory or an oversize buffer.
    fn is_wanted_by_others(&self, connection: &Connection) -> bool {
        let is_oversize = connection.cursor.is_some_and(|cursor| matches!(self.pool.kind(cursor.buffer_id), Kind::Oversize(_)));
        if is_oversize {
            !self.oversize_requests.is_empty()
        } else {
            !self.wait_queue.is_empty()
        }
    }

    /// How long the connection may take to complete its frame while others wait for memory. The limit grows with the bytes
    /// received. It is the full `slow_frame_ms` if the delay is this node's, because the connection is muted or has unread input.
    fn frame_ms_max(&self, connection: &Connection) -> u64 {
        if connection.is_muted || connection.is_readable {
            return self.settings.slow_frame_ms;
        }
        let received = connection.cursor.map_or(0, |cursor| cursor.end - cursor.start);
        self.settings.slow_frame_ms.min(self.settings.stalled_frame_ms() + (received / BYTES_PER_MS_MIN) as u64)
    }

    fn deadlines(&self) -> impl Iterator<Item = (ConnectionNumber, u64, CloseReason)> + '_ {
        let connections: &Connections = &self.connections;
        connections.iter().map(|(number, connection)| {
            if let Phase::Lingering { until_ms, reason } = connection.phase {
                return (number, until_ms, reason);
            }
            let is_send_blocked = !connection.has_no_unsent() || connection.is_blocked;
            let idle_since_ms = match connection.in_flight {
                // A connection with requests in flight is not idle now, but is checked again later.
                1.. if !is_send_blocked => self.now_ms,
                0 if connection.is_muted && !is_send_blocked => self.now_ms,
                _ => connection.last_active_ms,
            };
            let idle = (idle_since_ms + self.settings.idle_ms, CloseReason::Idle);
            // A connection is not slow while it is waiting for memory or for our responses.
            let holds = connection.memory_wait == MemoryWait::NotWaiting && connection.in_flight < self.settings.in_flight_max;
            let slow = connection.partial_since_ms.filter(|_| holds && self.is_wanted_by_others(connection));
            let slow = slow.map(|since_ms| (since_ms + self.frame_ms_max(connection), CloseReason::SlowFrame));
            let (at_ms, reason) = slow.filter(|(at_ms, _)| *at_ms < idle.0).unwrap_or(idle);
            (number, at_ms, reason)
        })
    }
}

//! The methods of `Net`, one thread's connection layer, that end a connection: graceful close, abort, drain, errors and timeouts.
//!
//! A graceful close uses these phases. `Draining` reads no more frames (requests), and waits until the caller has completed
//! those that it has. `Closing` waits until the buffered output is sent. `Lingering` has shut down our side, and discards input
//! until the peer closes too or a timeout passes. Every close ends in `finish`, which frees the socket.

use super::connections::Connection;
use super::event::{CloseReason, ConnectionNumber, NetEvent};
use super::frame::{FrameError, Framing};
use super::{Connections, MemoryWait, Net, Phase};
use std::os::fd::OwnedFd;

/// Minimum interval between timeout scans of all connections, however short their timeouts are.
const EXPIRE_MIN_MS: u64 = 20;
/// The rate at which a frame must arrive while other connections wait for its memory.
const BYTES_PER_MS_MIN: usize = 32;

impl Net {
    /// Closes gracefully: accepts no more frames, sends the queued output, shuts down our side, and lingers briefly for the
    /// peer.
    pub fn close(&mut self, number: ConnectionNumber) {
        let Some(connection) = self.connections.get_mut(number) else { return };
        if matches!(connection.phase, Phase::Open | Phase::Draining) {
            connection.phase = Phase::Closing(CloseReason::Requested);
            // A peer can delay the close. Meanwhile the connection counts against the limit for connections that have not logged
            // in, where newer ones can evict it, and does not take the place of a client.
            if self.env.settings.framing == Framing::WebSocket {
                self.listeners.count_as_pending(connection, self.env.now_ms);
            }
            // Output that JavaScript has kept back because the socket was full will not be sent. Only what is buffered here will.
            connection.output.is_blocked = false;
            connection.output.has_unflushed = false;
            self.receiver.stop_input(connection);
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
        self.close_listeners();
        for number in self.connections.numbers() {
            let connection = self.connections.get_mut(number).expect("the connection was just listed");
            if connection.phase == Phase::Handshaking {
                self.finish(number, CloseReason::Drained);
            } else if connection.phase == Phase::Open {
                connection.phase = Phase::Draining;
                self.receiver.stop_input(connection);
                self.close_if_done(number);
            }
        }
    }

    /// Closes the connection, or starts lingering, if it has nothing left to do.
    pub(super) fn close_if_done(&mut self, number: ConnectionNumber) {
        let Some(connection) = self.connections.get(number) else { return };
        match connection.phase {
            // While it is in the queue, it may still have complete frames to deliver.
            Phase::Open if connection.input.is_eof && !connection.input.is_queued && connection.has_no_pending_work() => {
                let is_truncated = connection.input.cursor.is_some_and(|cursor| !cursor.is_empty());
                self.finish(number, if is_truncated { CloseReason::TruncatedFrame } else { CloseReason::PeerClosed });
            }
            Phase::Draining if connection.has_no_pending_work() => self.linger(number, CloseReason::Drained),
            Phase::Closing(reason) if connection.output.has_no_unsent() => self.linger(number, reason),
            _ => {}
        }
    }

    /// Shuts down our side and waits for the peer to close. Closing with unread input would send a reset, which discards
    /// responses that the peer has not read yet.
    pub(super) fn linger(&mut self, number: ConnectionNumber, reason: CloseReason) {
        let until_ms = self.env.now_ms + self.env.settings.linger_ms;
        let connection = self.connections.live(number);
        if connection.input.is_eof {
            return self.finish(number, reason);
        }
        connection.phase = Phase::Lingering { until_ms, reason };
        self.sockets.shutdown_write(connection.socket);
        self.env.schedule_deadline(until_ms);
        self.receiver.enqueue(connection);
    }

    /// Handles malformed input. A Kafka connection is closed immediately. For a WebSocket, a `ProtocolViolation` event lets
    /// the caller send a Close frame first; the caller completes it like a frame.
    pub(super) fn reject_malformed(&mut self, number: ConnectionNumber, broken: FrameError) {
        if self.env.settings.framing == Framing::Kafka {
            return self.finish(number, CloseReason::Malformed(broken));
        }
        let connection = self.connections.live(number);
        connection.phase = Phase::Draining;
        connection.frames.in_flight += 1;
        self.receiver.stop_input(connection);
        self.env.events.push_back(NetEvent::ProtocolViolation { connection: number, broken });
    }

    /// Closes the socket and retires the number. Frames already delivered keep their memory until they are released.
    pub(super) fn finish(&mut self, number: ConnectionNumber, reason: CloseReason) {
        let partial = self.receiver.partial_of(&self.env, self.connections.live(number));
        self.sockets.close(self.connections.live(number).socket);
        self.forget(number);
        // The caller has never been told of a connection whose TLS handshake is unfinished, so it gets no event for one.
        if !self.handshakes.remove(number) {
            self.env.events.push_back(NetEvent::Closed { connection: number, reason, partial });
        }
    }

    fn forget(&mut self, number: ConnectionNumber) {
        let mut connection = self.connections.remove(number).expect("a live connection");
        self.receiver.stop_input(&mut connection);
        self.send_buffers.forget(&connection);
        self.listeners.release_slot(&mut connection);
        self.env.counters.closed += 1;
    }

    /// Detaches the connection and returns its descriptor with the bytes received after its last frame. No more events are
    /// reported for it, and its buffered output is dropped. `None` if it is closed or has no descriptor.
    pub fn detach(&mut self, number: ConnectionNumber) -> Option<(OwnedFd, Vec<u8>)> {
        let connection = self.connections.get(number)?;
        let rest = connection.input.cursor.filter(|cursor| !cursor.is_empty());
        let rest =
            rest.map(|cursor| self.receiver.pool().slice(cursor.buffer_id).sub_slice(cursor.start, cursor.end - cursor.start));
        let rest = rest.map_or_else(Vec::new, |slice| slice.bytes().to_vec());
        let descriptor = self.sockets.detach(connection.socket)?;
        self.forget(number);
        Some((descriptor, rest))
    }

    // Timeouts.

    pub(super) fn expire(&mut self) {
        if self.env.deadline_ms.is_none_or(|deadline_ms| deadline_ms > self.env.now_ms) {
            return;
        }
        let mut expired = Vec::new();
        // Check again later while memory is short: a waiting connection may get a buffer and then stall mid-frame while
        // others still wait.
        let is_memory_short = self.receiver.is_memory_short();
        let mut next_ms = if is_memory_short { self.env.now_ms + self.env.settings.stalled_frame_ms() } else { u64::MAX };
        for (number, at_ms, reason) in self.deadlines() {
            if at_ms <= self.env.now_ms {
                expired.push((number, reason));
            } else {
                next_ms = next_ms.min(at_ms);
            }
        }
        self.env.deadline_ms = (next_ms < u64::MAX).then(|| next_ms.max(self.env.now_ms + EXPIRE_MIN_MS));
        for (number, reason) in expired {
            self.finish(number, reason);
        }
    }

    /// How long the connection may take to complete its frame while others wait for memory. The limit grows with the bytes
    /// received. It is the full `slow_frame_ms` if the delay is this node's, because it has stopped reading to throttle the
    /// client (muted) or has input left to read.
    fn frame_ms_max(&self, connection: &Connection) -> u64 {
        if connection.input.is_muted || connection.input.is_readable {
            return self.env.settings.slow_frame_ms;
        }
        let received = connection.input.cursor.map_or(0, |cursor| cursor.end - cursor.start);
        self.env.settings.slow_frame_ms.min(self.env.settings.stalled_frame_ms() + (received / BYTES_PER_MS_MIN) as u64)
    }

    fn deadlines(&self) -> impl Iterator<Item = (ConnectionNumber, u64, CloseReason)> + '_ {
        let connections: &Connections = &self.connections;
        connections.iter().map(|(number, connection)| {
            if let Phase::Lingering { until_ms, reason } = connection.phase {
                return (number, until_ms, reason);
            }
            let is_send_blocked = !connection.output.has_no_unsent() || connection.output.is_blocked;
            let idle_since_ms = match connection.frames.in_flight {
                // A connection with requests in flight is not idle now, but is checked again later.
                1.. if !is_send_blocked => self.env.now_ms,
                0 if connection.input.is_muted && !is_send_blocked => self.env.now_ms,
                _ => connection.last_active_ms,
            };
            let idle = (idle_since_ms + self.env.settings.idle_ms, CloseReason::Idle);
            // A connection is not slow while it is waiting for memory or for our responses.
            let holds = connection.input.memory_wait == MemoryWait::NotWaiting
                && connection.frames.in_flight < self.env.settings.in_flight_max;
            let slow = connection.input.partial_since_ms.filter(|_| holds && self.receiver.is_wanted_by_others(connection));
            let slow = slow.map(|since_ms| (since_ms + self.frame_ms_max(connection), CloseReason::SlowFrame));
            let (at_ms, reason) = slow.filter(|(at_ms, _)| *at_ms < idle.0).unwrap_or(idle);
            (number, at_ms, reason)
        })
    }
}

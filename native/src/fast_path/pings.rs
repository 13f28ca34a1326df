//! Answers the Ping messages of WebSocket clients on the *fast path*, that is, in native code without entering JavaScript. A Ping
//! is a request of Millrace's own protocol, not a WebSocket control frame. Its Pong has the node's clock and health.
//! `messages.rs` calls `Pings::answer` for incoming frames.
//!
//! A ping that is not answered here takes the *slow path*: TypeScript handles it like any other request. Each connection gets at
//! most one pong from here in each period of 500 ms. If a client sends 100 pings within one period, the other 99 reach
//! TypeScript, whose limit on floods therefore still applies.

use super::websocket_output::Outgoing;
use crate::net::frame::websocket::WHOLE_MESSAGE;
use crate::net::{ConnectionNumber, Net, NetEvent, SlowPathState};
use crate::protocol::records::masked::Masked;
use crate::protocol::websocket::{NodeStatus, read_ping, write_pong};
use crate::storage::Now;
use rustc_hash::FxHashSet;

/// A connection gets one pong from the fast path in each period. Clients ping at most once a second.
const PERIOD_MS: u64 = 500;

#[derive(Default)]
pub struct Pings {
    /// What each pong reports. TypeScript keeps it up to date. Its `pace_ms`, which asks a client to ping less often, is sent
    /// only to *visitors*: clients with a limited token, typically web pages.
    pub status: NodeStatus,
    /// The number of the current period: the monotonic time divided by `PERIOD_MS`.
    period: u64,
    /// The connections that have had a pong in this period.
    answered: FxHashSet<ConnectionNumber>,
}

impl Pings {
    /// Queues a pong in `out`. Returns `None`, and sends nothing, if the event is not a ping or must take the slow path.
    /// `is_free` says whether none of the connection's requests in flight has the given request id.
    pub fn answer(
        &mut self,
        net: &Net,
        event: &NetEvent,
        now: Now,
        out: &mut Outgoing,
        is_free: impl FnOnce(ConnectionNumber, u32) -> bool,
    ) -> Option<()> {
        let NetEvent::Frame { connection, memory: 0, position, size, head: WHOLE_MESSAGE, mask, .. } = *event else {
            return None;
        };
        let request_id = read_ping(Masked::new(net.frame(position, size).bytes(), mask))?;
        if std::mem::replace(&mut self.period, now.monotonic_ms / PERIOD_MS) != self.period {
            self.answered.clear();
        }
        // A pong must not overtake frames that TypeScript has yet to process. The state is `Busy` before the client has logged
        // in, and after the node has announced with a Goodbye message that it will close the connection.
        let is_ready = net.slow_path_state(connection) != SlowPathState::Busy && !net.has_unprocessed_frames(connection);
        if !(is_ready && is_free(connection, request_id) && self.answered.insert(connection)) {
            return None;
        }
        let status = NodeStatus { pace_ms: if net.is_visitor(connection) { self.status.pace_ms } else { 0 }, ..self.status };
        out.send(connection, |frame| write_pong(request_id, now.wall_ms.try_into().unwrap_or(0), status, frame));
        Some(())
    }
}

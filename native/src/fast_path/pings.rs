//! Answers the pings of WebSocket clients. TypeScript gets the unusual ones, and so enforces the limit on floods.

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
    /// TypeScript keeps it up to date. Only visitors get its `pace_ms`.
    pub status: NodeStatus,
    period: u64,
    /// The connections that have had a pong in this period.
    answered: FxHashSet<ConnectionNumber>,
}

impl Pings {
    /// Returns `None` if the frame is no ping or must take the slow path. `is_free` says whether the connection may use a request
    /// id now.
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
        // The state is `Busy` before the login and after a Goodbye.
        let is_ready = net.slow_path_state(connection) != SlowPathState::Busy && !net.has_unprocessed_frames(connection);
        if !(is_ready && is_free(connection, request_id) && self.answered.insert(connection)) {
            return None;
        }
        let status = NodeStatus { pace_ms: if net.is_visitor(connection) { self.status.pace_ms } else { 0 }, ..self.status };
        out.send(connection, |frame| write_pong(request_id, now.wall_ms.try_into().unwrap_or(0), status, frame));
        Some(())
    }
}

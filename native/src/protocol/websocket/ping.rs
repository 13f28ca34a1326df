//! Decodes the Ping request and encodes the Pong response of Millrace's WebSocket protocol, so that `fast_path/pings.rs` can
//! answer without entering JavaScript. Both are protobuf messages (proto/millrace/v1/), not WebSocket control frames.
//!
//! ```text
//!   ClientMessage:  1 request id · 3 Ping, which is empty
//!   ServerMessage:  1 request id · 4 Pong { 1 now_ms · 2 to 5 the fields of `NodeStatus`, in order }
//! ```

use super::fields::{FieldReader, FieldWriter};
use crate::net::frame::websocket::write_header;
use crate::protocol::records::masked::Masked;

/// The fields of a Pong other than the time.
#[derive(Clone, Copy, Debug, Default)]
pub struct NodeStatus {
    /// The node knows no controller, or has been fenced. The client should move to another node.
    pub is_isolated: bool,
    /// The node cannot reach a partition leader that the controller can reach. The client should move in this case too.
    pub has_unreachable_leader: bool,
    /// If not 0, the node has many clients, and this one should wait at least this long between pings.
    pub pace_ms: u32,
    /// No majority of the nodes has confirmed this node's clock, so the client should let nothing expire by that alone.
    pub is_time_unconfirmed: bool,
}

/// Returns the request id of a Ping, which is never 0. Returns `None` for any other message, or one with further fields.
/// `message` is a frame's payload that still has the client's WebSocket mask.
#[must_use]
pub fn read_ping(message: Masked) -> Option<u32> {
    let (mut request_id, mut is_ping) = (0, false);
    FieldReader::new(message, 0..message.size()).for_each(|field, value| {
        match field {
            1 => request_id = value.u32()?,
            3 if value.bytes()?.is_empty() => is_ping = true,
            _ => return None,
        }
        Some(())
    })?;
    (is_ping && request_id > 0).then_some(request_id)
}

/// Appends a Pong to `frame`, with its WebSocket header. `now_ms` is the time since the Unix epoch.
pub fn write_pong(request_id: u32, now_ms: u64, status: NodeStatus, frame: &mut Vec<u8>) {
    let pong = FieldWriter::new()
        .number(1, now_ms)
        .number(2, status.is_isolated.into())
        .number(3, status.has_unreachable_leader.into())
        .number(4, status.pace_ms.into())
        .number(5, status.is_time_unconfirmed.into());
    let message = FieldWriter::new().number(1, request_id.into()).bytes(4, pong.as_slice());
    write_header(message.as_slice().len(), frame);
    frame.extend_from_slice(message.as_slice());
}

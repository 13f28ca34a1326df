//! Decodes Ping and encodes Pong.

use super::fields::{FieldReader, FieldWriter};
use crate::net::frame::websocket::write_header;
use crate::protocol::records::masked::Masked;

/// The fields of a Pong other than the time.
#[derive(Clone, Copy, Debug, Default)]
pub struct NodeStatus {
    pub is_isolated: bool,
    pub has_unreachable_leader: bool,
    pub pace_ms: u32,
    pub is_time_unconfirmed: bool,
}

/// Returns the request id, which is never 0.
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

/// Appends a complete frame.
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

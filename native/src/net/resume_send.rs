//! Resumes sending without JavaScript when a socket becomes writable: first the unsent buffer, then the send queue.
//!
//! A caller of `flush` or `send_unbuffered` that still holds chunks gets `Writable` once the unsent buffer is empty. A caller
//! of `send_buffered` gets `Drained` whenever the socket accepts bytes.

use super::connections::Connection;
use super::event::NetEvent;
use super::frame::Framing;
use super::output::SendChunk;
use super::send_buffered::interrupt_sendfile;
use super::Environment;

/// Appends the connection's buffered output to `chunks`. Returns false if it has none.
pub(super) fn list_unsent(connection: &Connection, chunks: &mut Vec<SendChunk>) -> bool {
    let (begin, buffered) = (chunks.len(), connection.output.buffered.slices());
    chunks.extend(buffered.map(|slice| SendChunk { connection: connection.number, source: slice.into(), is_owned: true }));
    connection.output.send_queue.list(connection.number, chunks);
    chunks.len() > begin
}

/// Tells the caller that the socket has accepted `count` buffered bytes. `is_unreadable` says that a file region was next and
/// could not be sent.
pub(super) fn report_resumed(env: &mut Environment, connection: &mut Connection, count: usize, is_unreadable: bool) {
    if connection.output.has_no_unsent() && std::mem::take(&mut connection.output.is_blocked) {
        env.events.push_back(NetEvent::Writable { connection: connection.number });
    }
    if env.settings.framing == Framing::WebSocket && count > 0 {
        env.events.push_back(NetEvent::Drained { connection: connection.number, unsent: connection.output.unsent() });
    }
    if is_unreadable {
        interrupt_sendfile(env, connection);
    }
}

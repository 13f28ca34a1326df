//! Resumes sending without JavaScript when a socket becomes writable: first the unsent buffer, then the send queue.
//!
//! A caller of `flush` or `send_unbuffered` that still holds chunks gets `Writable` once the unsent buffer is empty. A caller
//! of `send_buffered` gets `Drained` whenever the socket accepts bytes.

use super::event::{ConnectionNumber, NetEvent};
use super::frame::Framing;
use super::output::SendChunk;
use super::Net;
use crate::io::socket::Sockets;

impl<S: Sockets> Net<S> {
    /// Resumes sending to the sockets that have become writable.
    pub(super) fn resume_send(&mut self) {
        if self.writable.is_empty() {
            return;
        }
        let mut flush_state = std::mem::take(&mut self.flush_state);
        let mut chunks = std::mem::take(&mut self.resume_chunks);
        let mut writable = std::mem::take(&mut self.writable);
        // A socket may be reported twice in one poll, but must be sent to only once.
        writable.sort_unstable();
        writable.dedup();
        for number in writable.drain(..) {
            let Some(connection) = self.connections.get(number).filter(|connection| !connection.is_sendfile_interrupted) else {
                continue;
            };
            let begin = chunks.len();
            let buffered = connection.buffered.slices();
            chunks.extend(buffered.map(|slice| SendChunk { connection: number, source: slice.into(), is_owned: true }));
            connection.send_queue.list(number, &mut chunks);
            if chunks.len() == begin {
                self.on_resumed_send(number, 0, false);
            }
        }
        self.group(&chunks, &mut flush_state, |_| Some(false));
        self.send_grouped(&chunks, &mut flush_state);
        for entry in flush_state.entries.drain(..) {
            self.on_resumed_send(entry.number, entry.bytes_sent, entry.is_unreadable);
        }
        chunks.clear();
        self.resume_chunks = chunks;
        self.writable = writable;
        self.flush_state = flush_state;
    }

    fn on_resumed_send(&mut self, number: ConnectionNumber, count: usize, is_unreadable: bool) {
        // The send may have closed the connection.
        let Some(connection) = self.connections.get_mut(number) else { return };
        connection.flush_index = None;
        let memory = connection.buffered_memory();
        let from_buffer = count.min(connection.buffered.size());
        connection.buffered.consume(from_buffer, &mut self.spare_buffers);
        connection.send_queue.consume(count - from_buffer, &mut self.spare_buffers);
        self.buffered_memory -= memory - connection.buffered_memory();
        let is_empty = connection.has_no_unsent();
        if is_empty && std::mem::take(&mut connection.is_blocked) {
            self.events.push_back(NetEvent::Writable { connection: number });
        }
        if self.settings.framing == Framing::WebSocket && count > 0 {
            self.report_drained(number);
        }
        if is_unreadable {
            self.interrupt_sendfile(number);
        }
        if is_empty {
            self.close_if_done(number);
        }
    }

    /// Interrupts all queued sends from this file. Call it before the file's bytes may change (durability.md rule 18).
    pub fn revoke_file(&mut self, file: u64) {
        let affected = self.connections.iter().filter(|(_, connection)| connection.send_queue.refers_to(file));
        let affected: Vec<ConnectionNumber> = affected.map(|(number, _)| number).collect();
        for number in affected {
            self.interrupt_sendfile(number);
        }
    }
}

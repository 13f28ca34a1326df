//! Resumes sending without JavaScript when a socket becomes writable: first the unsent buffer, then the send queue.
//!
//! ```text
//!   flush ── socket full ──► unsent buffer, send queue ──► resumed by poll_io or tick ──► Progress ──► Writable
//! ```
//! Send queue progress is reported lazily, when something else wakes JavaScript or at the latest within
//! `REPORT_DELAY_MAX_MS`. It is reported immediately if a request is waiting for it or the caller has more to send. A reader
//! that accepts nothing causes no wake-ups. Before a file's bytes may change, `revoke_file` cancels the send queues that
//! refer to it (durability.md rule 18).

use super::event::{ConnectionNumber, NetEvent};
use super::frame::Framing;
use super::output::SendChunk;
use super::{Net, Phase};
use crate::io::socket::Sockets;

/// The longest delay before progress is reported, and so the longest that leases on sent chunks are held. Shorter values
/// cost wake-ups: a fifth of all wake-ups at 100 ms.
pub(super) const REPORT_DELAY_MAX_MS: u64 = 500;

/// The connections with send progress to report, and the deadline for reporting it.
#[derive(Default)]
pub(super) struct SendProgress {
    numbers: Vec<ConnectionNumber>,
    /// The reporting deadline. With `None`, the next progress is reported immediately.
    deadline_ms: Option<u64>,
    is_urgent: bool,
}

impl SendProgress {
    pub fn deadline_ms(&self) -> Option<u64> {
        self.deadline_ms
    }

    pub fn is_urgent(&self) -> bool {
        self.is_urgent
    }

    /// Makes the report urgent. Called when a connection with unreported progress receives a frame, whose handler may be
    /// waiting for that progress.
    pub fn make_urgent(&mut self) {
        self.is_urgent = true;
    }

    /// Starts the reporting deadline when a send queue becomes non-empty.
    pub fn start_deadline(&mut self, now_ms: u64) {
        self.deadline_ms.get_or_insert(now_ms + REPORT_DELAY_MAX_MS);
    }
}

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
        let is_buffered_send = self.settings.framing == Framing::WebSocket;
        let memory = connection.buffered_memory();
        let from_buffer = count.min(connection.buffered.size());
        connection.buffered.consume(from_buffer, &mut self.spare_buffers);
        connection.send_queue.consume(count - from_buffer, &mut self.spare_buffers);
        if is_unreadable && !is_buffered_send {
            connection.send_queue.clear();
            connection.has_unflushed = true;
        }
        self.buffered_memory -= memory - connection.buffered_memory();
        self.counters.resumed_size += (count - from_buffer) as u64;
        let is_empty = connection.has_no_unsent();
        if is_buffered_send && count > 0 {
            self.report_drained(number);
        }
        if is_buffered_send && is_unreadable {
            self.interrupt_sendfile(number);
        }
        if count > from_buffer && !is_buffered_send {
            self.record_progress(number, false);
        }
        if is_empty {
            self.on_output_drained(number, is_unreadable);
        }
    }

    /// Called when all queued output has been sent. The caller sends what follows, from another source if the file is
    /// unreadable.
    fn on_output_drained(&mut self, number: ConnectionNumber, is_unreadable: bool) {
        let connection = self.connections.get_mut(number).expect("a live connection");
        if std::mem::take(&mut connection.is_blocked) {
            connection.pending_writable = Some(is_unreadable);
            let is_awaited = connection.in_flight > 0 || connection.phase != Phase::Open;
            let is_urgent = is_unreadable || is_awaited || connection.has_unflushed;
            self.record_progress(number, is_urgent);
        }
        self.close_if_done(number);
    }

    fn record_progress(&mut self, number: ConnectionNumber, is_urgent: bool) {
        self.send_progress.is_urgent |= is_urgent || self.send_progress.deadline_ms.is_none();
        let connection = self.connections.get_mut(number).expect("a live connection");
        if !std::mem::replace(&mut connection.has_progress, true) {
            self.send_progress.numbers.push(number);
        }
    }

    pub(super) fn report_progress(&mut self) {
        if self.send_progress.deadline_ms.is_some_and(|deadline_ms| deadline_ms <= self.now_ms) {
            self.send_progress.deadline_ms = None;
        }
        self.send_progress.is_urgent = false;
        for number in self.send_progress.numbers.drain(..) {
            let Some(connection) = self.connections.get_mut(number) else { continue };
            connection.has_progress = false;
            if let Some((chunks_sent, chunk_bytes_sent)) = connection.send_queue.take_progress() {
                self.events.push_back(NetEvent::Progress { connection: number, chunks_sent, chunk_bytes_sent });
            }
            if let Some(is_unreadable) = connection.pending_writable.take() {
                self.events.push_back(NetEvent::Writable { connection: number, is_unreadable });
            }
            if !connection.send_queue.is_empty() {
                self.send_progress.deadline_ms = Some(self.now_ms + REPORT_DELAY_MAX_MS);
            }
        }
    }

    /// Cancels all queued sends from this file. The next tick reports each connection's progress, and the caller becomes
    /// responsible for the rest.
    pub fn revoke_file(&mut self, file: u64) {
        let affected = self.connections.iter().filter(|(_, connection)| connection.send_queue.refers_to(file));
        let affected: Vec<ConnectionNumber> = affected.map(|(number, _)| number).collect();
        if self.settings.framing == Framing::WebSocket {
            return affected.into_iter().for_each(|number| self.interrupt_sendfile(number));
        }
        for number in affected {
            let connection = self.connections.get_mut(number).expect("the connection was just listed");
            let memory = connection.buffered_memory();
            connection.send_queue.clear();
            connection.has_unflushed = true;
            self.buffered_memory -= memory - connection.buffered_memory();
            let is_empty = connection.has_no_unsent();
            self.record_progress(number, true);
            if is_empty {
                self.on_output_drained(number, false);
            }
        }
    }
}

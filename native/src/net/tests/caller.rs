//! Test stand-in for the JavaScript side of one connection: flushes its unsent chunks and tracks their progress.

use super::harness::Harness;
use crate::net::{ConnectionNumber, NetEvent, SendChunk, Source, Unfinished};

pub struct Caller {
    number: ConnectionNumber,
    chunks: Vec<SendChunk>,
    /// The first unsent position: byte `at` of chunk `next`.
    pub next: usize,
    pub at: usize,
    pub is_blocked: bool,
    /// How many of the harness's events have been processed.
    events_seen: usize,
}

impl Caller {
    pub fn new(harness: &Harness, number: ConnectionNumber, chunks: Vec<SendChunk>) -> Self {
        Self { number, chunks, next: 0, at: 0, is_blocked: false, events_seen: harness.events.len() }
    }

    pub fn is_done(&self) -> bool {
        self.next == self.chunks.len()
    }

    fn advance(&mut self, chunks: usize, size: usize) {
        self.at = if chunks == 0 { self.at + size } else { size };
        self.next += chunks;
        assert!(self.next < self.chunks.len() || (self.is_done() && self.at == 0), "more bytes were reported as sent than exist");
    }

    /// Flushes all remaining chunks, unless the connection is blocked.
    pub fn flush(&mut self, harness: &mut Harness) -> Option<Unfinished> {
        if self.is_blocked || self.is_done() {
            return None;
        }
        let mut chunks = self.chunks[self.next..].to_vec();
        chunks[0].source = match &chunks[0].source {
            Source::Memory(slice) => slice.sub_slice(self.at, slice.size() - self.at).into(),
            Source::File(span) => Source::File(span.from(self.at)),
        };
        let mut unfinished = Vec::new();
        harness.net.flush(&chunks, &mut unfinished);
        let result = unfinished.first().copied();
        match result {
            Some(one) => {
                self.advance(one.chunks_sent, one.chunk_bytes_sent);
                self.is_blocked = !self.is_done() && !one.is_unreadable;
            }
            None => (self.next, self.at) = (self.chunks.len(), 0),
        }
        result
    }

    /// Processes the events since the last call.
    pub fn process_events(&mut self, harness: &Harness) {
        for event in &harness.events[self.events_seen..] {
            if *event == (NetEvent::Writable { connection: self.number }) {
                assert!(std::mem::take(&mut self.is_blocked), "Writable was reported for a connection that is not blocked");
            }
        }
        self.events_seen = harness.events.len();
    }

    /// Replaces the remaining chunks with ones from another source.
    pub fn replace(&mut self, chunks: Vec<SendChunk>) {
        (self.chunks, self.next, self.at) = (chunks, 0, 0);
    }
}

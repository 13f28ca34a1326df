//! Per-connection state, including whether the fast path or JavaScript currently serves the connection.
//!
//! ```text
//!   state       next request    action
//!   idle        eligible        start it here; the state becomes "fast path"
//!   idle        anything else   hand it to JavaScript; the state becomes "slow path"
//!   fast path   eligible        start it here
//!   fast path   anything else   hold it until earlier responses are sent; a delayed fetch completes at once
//!   slow path   eligible        hold it until JavaScript has responded to all its requests, if those are quick
//!   slow path   anything else   hand it to JavaScript
//! ```
//! Without the hold on the slow path, a client that always has requests in flight would never return to the fast path.

use super::budget::Reservation;
use super::fetch::Fetch;
use super::produce::Produce;
use super::response::Response;
use crate::net::NetEvent;
use std::collections::VecDeque;

/// A further fetch may start on the fast path only if the connection's unanswered fetches have at most this many partitions.
const PIPELINED_PARTITIONS_MAX: usize = 256;

pub enum Request {
    Produce(Produce),
    Fetch(Fetch),
    Response(Response),
}

impl Request {
    /// Makes a delayed fetch complete with whatever is available.
    pub fn stop_waiting(&mut self) {
        if let Self::Fetch(fetch) = self {
            fetch.must_respond = true;
        }
    }
}

#[derive(Default)]
pub struct Client {
    /// JavaScript has not authenticated the client yet, so all its frames take the slow path.
    pub is_unauthenticated: bool,
    /// JavaScript rejected one of the client's batches and must decide whether later ones may be stored.
    pub is_slow_path_forced: bool,
    /// See `may_start_fetch`.
    pipelines_fetches: bool,
    /// One element for each frame that JavaScript has not responded to yet, in order: true if the request is a quick one.
    pub js_in_flight: VecDeque<bool>,
    /// Requests started on the fast path, in frame order. `first` is the sequence number of the oldest.
    pub requests: VecDeque<Request>,
    pub first: u64,
    /// The request-budget reservation of each element of `requests`.
    pub reservations: VecDeque<Reservation>,
    /// Later frames that have not been started yet.
    pub held: VecDeque<NetEvent>,
    /// Whether the socket's send buffer is full, and since when.
    pub is_blocked: bool,
    pub blocked_ms: u64,
    /// Whether the connection is in the ready queue.
    pub is_scheduled: bool,
    /// The deadline currently registered in `Deadlines`.
    pub due_ms: Option<u64>,
}

impl Client {
    /// The sequence number of the next request.
    #[must_use]
    pub fn next(&self) -> u64 {
        self.first + self.requests.len() as u64
    }

    /// Whether the connection's next fetch may use the fast path. With a fetch session, a request of 60 bytes can cover thousands
    /// of partitions, and one `recv` can return many such requests. Real consumers wait for each response. Once a connection has
    /// pipelined such fetches, all its fetches take the slow path, where their time counts against its quota.
    pub fn may_start_fetch(&mut self) -> bool {
        let counts =
            self.requests
                .iter()
                .map(|request| if let Request::Fetch(fetch) = request { fetch.collector.entries.len() } else { 0 });
        self.pipelines_fetches |= counts.sum::<usize>() > PIPELINED_PARTITIONS_MAX;
        !self.pipelines_fetches
    }

    #[must_use]
    pub fn held_size(&self) -> usize {
        let sizes = self.held.iter().map(|event| if let NetEvent::Frame { size, .. } = event { *size } else { 0 });
        sizes.sum()
    }

    #[must_use]
    pub fn is_waiting(&self) -> bool {
        matches!(self.requests.front(), Some(Request::Fetch(fetch)) if !fetch.collector.has_lookups())
    }

    /// Returns `None` if the request was already responded to because it timed out.
    pub fn request(&mut self, number: u64) -> Option<&mut Request> {
        self.requests.get_mut(usize::try_from(number.checked_sub(self.first)?).ok()?)
    }

    /// Removes the leading requests whose responses are fully sent, and returns their count.
    pub fn remove_sent(&mut self) -> usize {
        let is_sent = |request: &&Request| matches!(request, Request::Response(response) if response.is_sent());
        let count = self.requests.iter().take_while(is_sent).count();
        self.requests.drain(..count);
        self.reservations.drain(..count);
        self.first += count as u64;
        count
    }

    pub fn expire(&mut self, now_ms: u64) {
        for request in &mut self.requests {
            match request {
                Request::Produce(produce) if produce.due_ms <= now_ms => produce.time_out(),
                Request::Fetch(fetch) if fetch.due_ms <= now_ms => fetch.must_respond = true,
                Request::Fetch(fetch) => fetch.paused_until_ms = fetch.paused_until_ms.filter(|until_ms| *until_ms > now_ms),
                _ => {}
            }
        }
    }

    /// The earliest deadline among the connection's requests.
    #[must_use]
    pub fn next_due_ms(&self) -> Option<u64> {
        let due = self.requests.iter().filter_map(|request| match request {
            Request::Produce(produce) => (!produce.is_done()).then_some(produce.due_ms),
            Request::Fetch(fetch) => (!fetch.must_respond).then(|| fetch.due_ms.min(fetch.paused_until_ms.unwrap_or(u64::MAX))),
            Request::Response(_) => None,
        });
        due.min()
    }
}

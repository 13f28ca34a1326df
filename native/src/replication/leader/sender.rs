//! Decides what a leader sends next on one *link*, the TCP connection from a follower's shard to this shard.
//!
//! A link carries many *sessions*, each of which copies one partition. Sessions with unsent batches are served round-robin, one
//! *frame* (a message of normally at most 512 KiB) each, so that a partition that is far behind cannot hold up the others.
//! Batches that are no longer in memory are first read from their segment file. Frames go into the link's *outbox*, its queue of
//! bytes to send.
//!
//! The follower bounds its memory by granting *credit*: a limit on the total of batch bytes sent on the link. If the limit is 8
//! MiB and 8 MiB have been sent, no more batches go out until the follower raises it.

use super::stream::Stream;
use super::throttle::{LinkThrottle, TokenBucket};
use crate::io::socket::Sockets;
use crate::replication::frame::SessionId;
use crate::replication::link::{Link, LinkError, LinkId, Peer};
use crate::replication::{Context, Notice, REQUEST_BIT, request_id};
use crate::storage::types::RequestId;
use crate::storage::{FollowerRead, ReadBytes, ReadError, StoredBatch};
use rustc_hash::FxHashMap;
use std::collections::VecDeque;

/// File reads per link that are in flight or waiting to be sent. Each takes a buffer of one frame.
const READS_MAX: usize = 4;
/// A read's request id holds the link's id above this many bits of a counter.
const LINK_SHIFT: u32 = 16;

pub fn link_of(request_id: RequestId) -> LinkId {
    (request_id.0 & !REQUEST_BIT) >> LINK_SHIFT
}

#[derive(Default)]
pub struct Sender {
    link: LinkId,
    streams: FxHashMap<SessionId, Stream>,
    /// Sessions with batches to send. These queues may hold sessions that have ended.
    ready: VecDeque<SessionId>,
    /// Sessions that must read from a file, and wait until the link has fewer than `READS_MAX` reads.
    awaiting_read: VecDeque<SessionId>,
    /// Sessions that wait for the throttle, and when it lets them continue.
    throttled: VecDeque<SessionId>,
    throttled_until_ms: Option<u64>,
    throttle: Option<LinkThrottle>,
    bucket: TokenBucket,
    /// Sessions whose high watermark or log start has changed, and when to send the offsets that no batch has carried.
    changed_offsets: Vec<SessionId>,
    offsets_due_ms: Option<u64>,
    /// Each read with its session, unless that has ended.
    reads_in_flight: Vec<(RequestId, Option<SessionId>)>,
    /// Completed reads that have not been sent.
    loaded_count: usize,
    last_read: u16,
    /// Batch bytes sent on this link, and the total that the follower allows.
    sent_size: u64,
    credit_limit: u64,
    /// The buffers of file reads whose batches are in the outbox. The outbox only points into them, so they are kept until the
    /// next send.
    borrowed: Vec<ReadBytes>,
    /// Sessions that cannot continue.
    ended: Vec<SessionId>,
}

impl Sender {
    pub fn new(link: LinkId) -> Self {
        Self { link, ..Self::default() }
    }

    pub fn add(&mut self, session: SessionId, stream: Stream) {
        let previous = self.streams.insert(session, stream);
        assert!(previous.is_none(), "a repeated session id must have been rejected earlier");
    }

    /// Queues the throttled sessions again, because the new throttle may not apply to them.
    pub fn set_throttle(&mut self, throttle: Option<LinkThrottle>) {
        self.throttle = throttle;
        self.release_throttled();
    }

    fn release_throttled(&mut self) {
        self.throttled_until_ms = None;
        self.ready.append(&mut self.throttled);
    }

    pub fn stream(&self, session: SessionId) -> Option<&Stream> {
        self.streams.get(&session)
    }

    pub fn remove(&mut self, session: SessionId) -> Option<Stream> {
        let stream = self.streams.remove(&session)?;
        self.loaded_count -= usize::from(stream.read.is_some());
        // A follower that keeps reopening sessions on a blocked link must not grow the queues.
        if self.ready.len() + self.awaiting_read.len() + self.throttled.len() + self.changed_offsets.len()
            > 4 * self.streams.len()
        {
            let is_open = |session: &SessionId| self.streams.contains_key(session);
            self.ready.retain(is_open);
            self.awaiting_read.retain(is_open);
            self.throttled.retain(is_open);
            self.changed_offsets.retain(is_open);
        }
        self.reads_in_flight.iter_mut().filter(|(_, reader)| *reader == Some(session)).for_each(|(_, reader)| *reader = None);
        Some(stream)
    }

    pub fn set_has_consumers(&mut self, session: SessionId, has_consumers: bool) {
        if let Some(stream) = self.streams.get_mut(&session) {
            stream.has_consumers = has_consumers;
        }
    }

    pub fn grant(&mut self, limit: u64) {
        self.credit_limit = self.credit_limit.max(limit);
    }

    /// Queues the session if it has something to send. Returns false if it must end.
    pub fn schedule<S>(&mut self, cx: &Context<'_, S>, session: SessionId) -> bool {
        let Some(stream) = self.streams.get_mut(&session) else { return true };
        let Some(log) = stream.offsets(cx.store) else { return false };
        if stream.has_batches_to_send(&log) && !std::mem::replace(&mut stream.is_queued, true) {
            self.ready.push_back(session);
        }
        if stream.needs_offsets(&log) {
            self.changed_offsets.extend((!std::mem::replace(&mut stream.is_offsets_queued, true)).then_some(session));
            let due_ms = cx.now_ms + if stream.has_started() && !stream.has_consumers { cx.settings.offsets_delay_ms } else { 0 };
            self.offsets_due_ms = Some(self.offsets_due_ms.map_or(due_ms, |known| known.min(due_ms)));
        }
        true
    }

    /// Sends until the socket is full, the credit is spent or nothing is left. Returns the sessions that must end.
    pub fn send<S: Sockets>(&mut self, cx: &mut Context<'_, S>, link: &mut Link) -> Result<Vec<SessionId>, LinkError> {
        loop {
            if !link.is_blocked() {
                self.fill(cx, link);
            }
            link.flush(cx.sockets)?;
            self.borrowed.clear();
            debug_assert_eq!(self.loaded_count, self.streams.values().filter(|stream| stream.read.is_some()).count());
            if link.is_blocked() || !self.can_send_batches() {
                return Ok(std::mem::take(&mut self.ended));
            }
        }
    }

    fn can_read(&self) -> bool {
        self.reads_in_flight.len() + self.loaded_count < READS_MAX
    }

    fn can_send_batches(&self) -> bool {
        self.sent_size < self.credit_limit && (!self.ready.is_empty() || (!self.awaiting_read.is_empty() && self.can_read()))
    }

    /// Fills the outbox for one send. The size limit bounds what must be copied if the socket does not accept it.
    fn fill<S>(&mut self, cx: &mut Context<'_, S>, link: &mut Link) {
        if self.throttled_until_ms.is_some_and(|until_ms| until_ms <= cx.now_ms) {
            self.release_throttled();
        }
        while self.can_send_batches() && link.outbox.size() < 2 * cx.settings.frame_size {
            let reader = if self.can_read() { self.awaiting_read.pop_front() } else { None };
            let Some(session) = reader.or_else(|| self.ready.pop_front()) else { break };
            self.serve_session(cx, link, session);
        }
        if self.offsets_due_ms.is_none_or(|due_ms| due_ms > cx.now_ms) {
            return;
        }
        // The follower's node has forwarded a client's batch on this link, and waits for the result. Hold the new offsets back,
        // so that they can travel in one packet with that result.
        if cx.may_defer_offsets && link.unanswered_count > 0 {
            cx.report.has_deferred_offsets = true;
        } else {
            self.offsets_due_ms = None;
            self.push_offsets(cx, link);
        }
    }

    /// Queues one frame of the session's batches, or starts to read them.
    fn serve_session<S>(&mut self, cx: &mut Context<'_, S>, link: &mut Link, session: SessionId) {
        assert!(self.sent_size < self.credit_limit, "a link sends batches only while it has credit");
        let can_read = self.can_read();
        let Some(stream) = self.streams.get_mut(&session) else { return };
        debug_assert!(stream.is_queued && !stream.terms.is_paused, "only a queued session is served");
        let Some(log) = stream.offsets(cx.store) else { return self.ended.push(session) };
        let throttle = self.throttle.as_ref().filter(|throttle| stream.is_subject_to(throttle, cx.store));
        let blocked_until_ms = throttle.and_then(|throttle| self.bucket.blocked_until_ms(throttle, cx.now_ms));
        // Batches that have been read are sent at once, so that they do not keep other sessions from reading.
        if blocked_until_ms.is_some() && stream.read.is_none() {
            self.throttled_until_ms = blocked_until_ms;
            return self.throttled.push_back(session);
        }
        let is_throttled = throttle.is_some();
        let frame_size = throttle.map_or(cx.settings.frame_size, |throttle| throttle.frame_size(cx.settings.frame_size));
        let read = stream.read.take();
        self.loaded_count -= usize::from(read.is_some());
        let batches = match &read {
            Some(read) => vec![StoredBatch { slice: read.buffer.io_slice(0, read.size), next: read.next }],
            None => cx.store.batches_in_memory(stream.partition, stream.next, frame_size),
        };
        let (count, size) = match batches.last() {
            None if can_read => return self.start_read(cx, link.peer, session, frame_size),
            None => return self.awaiting_read.push_back(session),
            // The batch is larger than the follower accepts. It would close the link, which other partitions share, so end only
            // this session.
            Some(last) if last.slice.size() > cx.settings.frame_size.max(stream.terms.batch_size_max as usize) => {
                let (size, max) = (last.slice.size(), stream.terms.batch_size_max);
                let reason =
                    format!("a batch has {size} bytes and the follower accepts {max}; raise its message-size-max or journal");
                report_failure(cx, link.peer, stream, reason);
                return self.ended.push(session);
            }
            Some(last) => stream.push_frame(&mut link.outbox, session, &log, batches.iter().map(|batch| &batch.slice), last.next),
        };
        self.borrowed.extend(read);
        stream.is_queued = stream.has_batches_to_send(&log);
        self.ready.extend(stream.is_queued.then_some(session));
        self.sent_size += size as u64;
        if is_throttled {
            self.bucket.charge(size);
            cx.report.counters.throttled_size += size as u64;
        }
        cx.report.counters.sent_batches += count as u64;
        cx.report.counters.sent_size += size as u64;
    }

    fn start_read<S>(&mut self, cx: &mut Context<'_, S>, peer: Peer, session: SessionId, frame_size: usize) {
        assert!(self.can_read(), "a link has at most {READS_MAX} reads");
        let request_id = loop {
            self.last_read = self.last_read.wrapping_add(1);
            let request_id = request_id(self.link << LINK_SHIFT | u64::from(self.last_read));
            if self.reads_in_flight.iter().all(|(other, _)| *other != request_id) {
                break request_id;
            }
        };
        debug_assert!(
            self.reads_in_flight.iter().all(|(_, reader)| *reader != Some(session)),
            "a session has one read at a time"
        );
        let stream = &self.streams[&session];
        match cx.store.read_for_follower(stream.partition, request_id, stream.next, frame_size.max(stream.oversize)) {
            FollowerRead::Pending => {
                self.reads_in_flight.push((request_id, Some(session)));
                cx.report.counters.file_reads += 1;
                cx.has_unsubmitted = true;
            }
            FollowerRead::Failed(error) => {
                report_failure(cx, peer, stream, format!("reading offset {} failed: {error:?}", stream.next));
                self.ended.push(session);
            }
            FollowerRead::Empty => unreachable!("the next batch exists"),
        }
    }

    /// Handles a completed read. Returns its session if that must end.
    pub fn on_read<S>(
        &mut self,
        cx: &mut Context<'_, S>,
        peer: Peer,
        request_id: RequestId,
        result: Result<ReadBytes, ReadError>,
    ) -> Option<SessionId> {
        let index = self.reads_in_flight.iter().position(|(other, _)| *other == request_id).expect("the read was in flight");
        let session = self.reads_in_flight.swap_remove(index).1?;
        let stream = self.streams.get_mut(&session).expect("a session that ends gives up its read");
        match result {
            Ok(read) if read.size > 0 => {
                assert!(stream.read.is_none(), "a session has one read at a time");
                stream.read = Some(read);
                self.loaded_count += 1;
            }
            // The next batch is larger than a frame, so nothing was read. The next read asks for its size.
            Ok(read) if read.required_size > 0 => stream.oversize = read.required_size,
            Ok(_) => return Some(session),
            Err(error) => {
                report_failure(cx, peer, stream, format!("reading offset {} failed: {error:?}", stream.next));
                return Some(session);
            }
        }
        self.ready.push_back(session);
        None
    }

    fn push_offsets<S>(&mut self, cx: &Context<'_, S>, link: &mut Link) {
        for session in self.changed_offsets.drain(..) {
            let Some(stream) = self.streams.get_mut(&session) else { continue };
            stream.is_offsets_queued = false;
            if let Some(log) = stream.offsets(cx.store).filter(|log| stream.needs_offsets(log)) {
                stream.push_frame(&mut link.outbox, session, &log, [].into_iter(), stream.next);
            }
        }
    }

    pub fn deadline_ms(&self, link: &Link) -> Option<u64> {
        self.offsets_due_ms.into_iter().chain(self.throttled_until_ms).min().filter(|_| !link.is_blocked())
    }
}

fn report_failure<S>(cx: &mut Context<'_, S>, peer: Peer, stream: &Stream, reason: String) {
    // A read also fails if its batches were deleted or this node resigned in the meantime, which needs no attention.
    let Some(state) = cx.store.partition(stream.partition).filter(|_| stream.offsets(cx.store).is_some()) else { return };
    cx.report.counters.failed_sessions += 1;
    cx.report.notify(Notice::Failed { partition: state.id(), node: peer.node, reason });
}

//! Serves Kafka Fetch requests on the *fast path*, that is, in native code without JavaScript. It responds at once if enough
//! records are available, and otherwise delays the fetch. The partitions may belong to any *shard*, or thread, of the node.
//!
//! A fetch is evaluated only after all earlier responses on its connection have been sent. An incremental fetch (KIP-227) is
//! first *expanded* into the full list of its session's partitions.
//!
//! ```text
//!   start ─► expand the session ─► collect (collecting.rs) ─┬─► enough bytes, or max wait elapsed ─► respond
//!                                     ▲                     └─► too few bytes ─► wait ─► a partition advances ─┐
//!                                     └────────────────────────────────────────────────────────────────────────┘
//! ```

use super::allowances::Allowances;
use super::budget::Reservation;
use super::client::{Clients, Request};
use super::collecting::{Collector, Entry, Progress, Records};
use super::delayed_fetches::DelayedFetches;
use super::fetch_sessions::{FetchSessions, PartitionReport, SessionRequest};
use super::grants::Access;
use super::links::Links;
use super::lookup_client::LookupClient;
use super::pending_ops::PendingOp;
use super::produce::{are_distinct, is_lean};
use super::response::{RecordRange, Response};
use super::routing::PartitionRoute;
use super::tails::PartitionKey;
use super::{Environment, FastPathCounters, FastPathSettings, Permissions, ReadErrorCodes};
use crate::net::ConnectionNumber;
use crate::protocol::kafka::{FetchPartition, FetchPartitionResult, FetchRequest, write_fetch_response};
use crate::storage::types::Offset;

/// Older clients may not support zstd. Their fetches take the *slow path* through TypeScript, which checks for that.
const VERSION_MIN: i16 = 10;
const READ_COMMITTED: i8 = 1;
const WAIT_MS_MAX: u64 = 300_000;

pub struct Fetch {
    /// The request with all partitions of its session. The response repeats its topic names.
    frame: Vec<u8>,
    session: SessionRequest,
    pub collector: Collector,
    size_min: usize,
    pub due_ms: u64,
    /// Set once a *pass*, one visit of all the partitions, has found too few bytes. A pause clears it.
    has_waited: bool,
    /// Other threads may change the partitions faster than this one can read them, without ever satisfying the fetch. It then
    /// pauses between passes, so that it cannot occupy the thread.
    pub paused_until_ms: Option<u64>,
    /// Respond with whatever is available instead of waiting.
    pub must_respond: bool,
    /// The connection's permission to read (its *grants*) has been revoked while the fetch waited, so it must return no records.
    pub is_revoked: bool,
}

/// Starts, delays and completes the Fetch requests of Kafka connections.
pub struct Fetches {
    pub sessions: FetchSessions,
    delayed: DelayedFetches,
    /// Decoder scratch space, reused across requests.
    request: FetchRequest,
    response_size_max: usize,
    read_error_codes: ReadErrorCodes,
}

impl Fetches {
    pub(super) fn new(settings: &FastPathSettings) -> Self {
        Self {
            sessions: FetchSessions::new(settings.sessions_max, settings.sessions_size_max),
            delayed: DelayedFetches::default(),
            request: FetchRequest::default(),
            response_size_max: settings.response_size_max,
            read_error_codes: settings.read_error_codes,
        }
    }

    /// Starts a fetch. Returns `None` if it must take the slow path.
    pub(super) fn start(
        &mut self,
        env: &mut Environment,
        permissions: &Permissions,
        connection: ConnectionNumber,
        frame: &[u8],
    ) -> Option<(Request, Reservation)> {
        let request = &mut self.request;
        let is_eligible = request.read(frame)
            && request.version >= VERSION_MIN
            && request.replica_id < 0
            && is_lean(frame.len(), request.partitions.len() + request.forgotten_partitions.len())
            && (0..=READ_COMMITTED).contains(&request.isolation_level)
            && permissions.allowances.covers(connection, Access::Read, 1);
        if !is_eligible {
            return None;
        }
        let frame = self.sessions.expand(connection, request, frame).ok()?;
        let reservation = env.request_budget.reserve(frame.len() + request.partitions.len() * size_of::<Entry>())?;
        let entries = Self::entries(env, permissions, connection, &frame, request).filter(|entries| !entries.is_empty())?;
        entries.iter().for_each(|entry| entry.announce_to_follower(&mut env.links));
        let size_max = (request.max_bytes.max(1) as usize).min(self.response_size_max);
        let fetch = Fetch {
            session: self.sessions.accept(connection, request, &frame),
            frame,
            collector: Collector::new(entries, size_max, request.isolation_level == READ_COMMITTED),
            size_min: (request.min_bytes.max(0) as usize).min(size_max),
            due_ms: env.now.monotonic_ms + (request.max_wait_ms.max(0) as u64).min(WAIT_MS_MAX),
            must_respond: request.max_wait_ms <= 0,
            is_revoked: false,
            has_waited: false,
            paused_until_ms: None,
        };
        Some((Request::Fetch(fetch), reservation))
    }

    fn entries(
        env: &Environment,
        permissions: &Permissions,
        connection: ConnectionNumber,
        frame: &[u8],
        request: &FetchRequest,
    ) -> Option<Vec<Entry>> {
        let (rack, served_rack) = (&frame[request.rack.clone()], env.routing.served_rack.as_deref());
        let mut entries = Vec::with_capacity(request.partitions.len());
        for topic in &request.topics {
            let policy = env.routing.topic(frame, &topic.name)?;
            if !permissions.grants.allows(connection, policy.id, Access::Read) {
                return None;
            }
            for requested in &request.partitions[topic.partitions.clone()] {
                let (route, is_leader) = policy.replica_for(requested.index, rack, served_rack)?;
                entries.push(Self::entry(&env.links, route, requested).filter(|entry| entry.offsets.is_leader == is_leader)?);
            }
        }
        are_distinct(entries.iter().map(|entry| entry.key)).then_some(entries)
    }

    /// Returns `None` if the client may need an error, a diverging epoch, or records from tiered storage.
    fn entry(links: &Links, route: PartitionRoute, requested: &FetchPartition) -> Option<Entry> {
        let key = PartitionKey { shard: route.shard, handle: route.handle };
        let tail = links.tail(key)?;
        let offsets = {
            let mut tail = tail.lock();
            tail.offsets.clone().ok().filter(|_| !std::mem::take(&mut tail.has_failed_fetch))?
        };
        let offset = Offset(u64::try_from(requested.offset).ok()?);
        let is_valid = (requested.current_leader_epoch < 0 || requested.current_leader_epoch == route.leader_epoch)
            && (requested.last_fetched_epoch < 0 || requested.last_fetched_epoch == offsets.leader_epoch)
            && (offsets.local_start..=offsets.high_watermark).contains(&offset);
        is_valid.then(|| Entry::new(key, tail, offsets, offset, requested.size_max.max(1) as usize))
    }

    /// Continues a fetch that is its connection's oldest request. Returns true if its response can be built now.
    pub(super) fn advance(
        &mut self,
        env: &mut Environment,
        lookups: &mut LookupClient,
        op: PendingOp,
        fetch: &mut Fetch,
    ) -> bool {
        if fetch.collector.has_lookups() {
            return false;
        }
        if fetch.is_revoked {
            fetch.collector.reset();
            return true;
        }
        if fetch.paused_until_ms.is_some() && !fetch.must_respond {
            return false;
        }
        // After a pass with too few bytes, the fetch asks its partitions to wake it. `register_waiter` fails if one has changed
        // during the pass. A first pass is then repeated at once. After a later pass, the fetch pauses instead, as it also does
        // if that pass was expensive (`pause_ms` above 0).
        loop {
            match fetch.collector.advance(lookups, &mut env.links, op, fetch.must_respond) {
                Progress::AwaitsLookups | Progress::AwaitsMemory => return false,
                Progress::Drained { size } if size < fetch.size_min && !fetch.must_respond => {}
                Progress::Drained { .. } | Progress::RespondNow => return true,
            }
            let pause_ms = fetch.collector.pause_ms();
            // The client chooses how long it waits, so a delayed fetch must hold no memory.
            fetch.collector.reset();
            let is_first_pass = !std::mem::replace(&mut fetch.has_waited, true);
            if (is_first_pass || pause_ms == 0) && fetch.collector.register_waiter(env.links.local_shard) {
                self.delayed.add(op.connection, fetch.collector.entries.iter().map(|entry| entry.key));
                return false;
            }
            if !is_first_pass {
                fetch.has_waited = false;
                fetch.paused_until_ms = Some(env.now.monotonic_ms + pause_ms.max(1));
                return false;
            }
        }
    }

    pub(super) fn build_response(
        &mut self,
        allowances: &mut Allowances,
        counters: &mut FastPathCounters,
        connection: ConnectionNumber,
        fetch: &mut Fetch,
    ) -> Response {
        let size = fetch.collector.trim_to_limit();
        // The records exceed what is left of the bytes that were charged to the client's quota in advance. They are dropped. The
        // client fetches again, and that fetch takes the slow path, which applies the quota.
        if !allowances.try_spend(connection, Access::Read, size) {
            fetch.collector.reset();
        }
        let entries = std::mem::take(&mut fetch.collector.entries);
        let mut results: Vec<_> = entries.iter().map(|entry| Some(result_of(entry, &self.read_error_codes))).collect();
        for index in self.sessions.record_response(connection, fetch.session, results.iter().flatten().map(report_of)) {
            results[index] = None;
        }
        let is_decoded = self.request.read(&fetch.frame);
        assert!(is_decoded, "a frame that decoded once decodes again");
        let (mut bytes, mut positions) = (Vec::with_capacity(128 + results.iter().flatten().count() * 64), Vec::new());
        write_fetch_response(&self.request, &fetch.frame, fetch.session.id, &results, &mut bytes, &mut positions);
        let mut positions = positions.into_iter();
        let ranges = entries.into_iter().filter_map(|Entry { key, offsets, offset, records, .. }| {
            let Records::Found { held, .. } = records else { return None };
            counters.follower_fetched_size += if offsets.is_leader { 0 } else { held.batches.size as u64 };
            let position = positions.next().expect("each partition with records has a gap");
            Some(RecordRange::new(position, key, offsets.truncation_count, offset, held))
        });
        Response::with_ranges(bytes, ranges.collect())
    }

    /// Schedules the fetches that wait for the partition, whose offsets or role have changed.
    pub(super) fn on_advanced(&mut self, clients: &mut Clients, key: PartitionKey) {
        self.delayed.take(key).into_iter().for_each(|connection| clients.schedule(connection));
    }

    pub(super) fn remove_connection(&mut self, connection: ConnectionNumber) {
        self.delayed.remove_connection(connection);
        self.sessions.close(connection);
    }
}

fn result_of<'entry>(entry: &'entry Entry, codes: &ReadErrorCodes) -> FetchPartitionResult<'entry> {
    let (records_size, aborted) = match &entry.records {
        Records::Failed(error) => return FetchPartitionResult::failed(codes.code_for(error)),
        Records::Found { held, aborted } => (held.batches.size, &aborted[..]),
        Records::None => (0, &[][..]),
    };
    let offsets = [entry.offsets.log_start, entry.offsets.high_watermark, entry.offsets.last_stable];
    let [log_start, high_watermark, last_stable] = offsets.map(Offset::signed);
    FetchPartitionResult { error_code: 0, high_watermark, last_stable, log_start, aborted, records_size }
}

fn report_of(result: &FetchPartitionResult) -> PartitionReport {
    let has_content = result.error_code != 0 || result.records_size > 0;
    PartitionReport { high_watermark: result.high_watermark, log_start: result.log_start, has_content }
}

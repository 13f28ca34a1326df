//! Serves Kafka Produce requests on the *fast path*: in native code, without JavaScript. A request that is unusual in any way is
//! left untouched, and takes the *slow path* through TypeScript. `messages.rs` shares `append_batches` for WebSocket clients.
//!
//! 1. `Produces::start` checks each batch against its topic's policy (`routing.rs`), and against the connection's *grant* (its
//!    permission for the topic) and *allowance* (bytes already charged to its quota). Each batch becomes an `Entry`.
//! 2. `append_batches` copies each batch into the *ring*, a buffer in shared memory, of the *shard* (the thread) that owns its
//!    partition. A WebSocket client's batch may instead go over a *link* to a leader on another node. Space is claimed for all
//!    batches first, so that the whole request can still take the slow path if one does not fit.
//! 3. `on_appended` collects the results. `complete` then builds the response, or has TypeScript build it if a batch has failed.
//!
//! A *visitor* is an untrusted client with a limited token, typically a web page. Its batches are rebuilt before they are stored,
//! with the node's timestamps and with headers that name their author.

use super::budget::Reservation;
use super::client::{Client, Clients, Request};
use super::forwarder::RemoteRoute;
use super::grants::{Access, Grant};
use super::links::Wakeup;
use super::mailbox::AppendResult;
use super::pending_ops::{PendingOp, PendingOps, Source};
use super::rejection::{Outcome, Rejection};
use super::response::Response;
use super::routing::{PartitionRoute, ProducePolicy};
use super::tails::PartitionKey;
use super::{Environment, FastPathSettings, Permissions};
use crate::net::ConnectionNumber;
use crate::protocol::kafka::{ProducePartitionResult, ProduceRequest, write_produce_response};
use crate::protocol::records::batch::BatchHeader;
use crate::protocol::records::masked::Masked;
use crate::protocol::records::placement::Placement;
use crate::protocol::records::rules::TopicRules;
use crate::replication::frame::Append;
use crate::ring::Claim;
use crate::storage::log::partition::Ack;
use crate::storage::types::Acks;
use crate::storage::{FLAG_ACKS_LEADER, FLAG_VALID_RECORDS, Now};
use rustc_hash::{FxBuildHasher, FxHashSet};
use std::collections::VecDeque;
use std::hash::Hash;
use std::ops::Range;

/// Older versions do not support zstd, which the slow path checks.
const VERSION_MIN: i16 = 7;
/// Maximum partitions per request. Above this, TypeScript's bookkeeping is cheaper than the fast path's.
const PARTITIONS_MAX: usize = 4096;

/// Whether a request's size without its records is normal for its number of partitions. A larger request is padded, for example
/// with tagged fields or topics without partitions. It takes the slow path, where its time counts against the client's quota.
pub(super) fn is_lean(size: usize, partitions_count: usize) -> bool {
    size <= 1024 + partitions_count * 320
}

pub struct Produce {
    /// The request without its records. The response repeats its topics and partitions.
    outline: Vec<u8>,
    entries: Vec<Entry>,
    expects_response: bool,
    /// Number of batches that have no outcome yet.
    pending_count: usize,
    started_us: u64,
    pub due_ms: u64,
    /// The request was passed to JavaScript to build an error response.
    is_sent_to_js: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub enum Destination {
    Local(PartitionKey),
    Remote(RemoteRoute),
}

impl From<PartitionRoute> for Destination {
    fn from(PartitionRoute { shard, handle, .. }: PartitionRoute) -> Self {
        Self::Local(PartitionKey { shard, handle })
    }
}

/// One batch of a request.
#[derive(Clone)]
pub struct Entry {
    pub destination: Destination,
    partition: u32,
    policy: ProducePolicy,
    grant: Grant,
    pub outcome: Option<Outcome>,
    pub log_start: u64,
}

impl Entry {
    fn is_local(&self) -> bool {
        matches!(self.destination, Destination::Local(_))
    }

    /// A leader on another node applies the topic's rules itself.
    fn must_read_records(&self) -> bool {
        self.is_local() && self.policy.rules.must_read_records()
    }

    fn is_from_visitor(&self) -> bool {
        matches!(self.grant, Grant::Visitor(_))
    }

    /// Returns the batch to store in place of a visitor's. Returns `None` if the grant does not cover the batch: its producer ID
    /// is not known to be the visitor's own, it has more records than the grant has left, or it breaks a rule or the size limit.
    fn rebuild(&self, batch: &[u8], now: Now) -> Option<Vec<u8>> {
        let Grant::Visitor(grant) = &self.grant else { return None };
        let header = BatchHeader::parse(batch)
            .ok()
            .filter(|header| !header.has_producer() || grant.producer_ids.contains(&header.producer_id))?;
        let records_left = Some(grant.records_left.get() - i64::from(header.records_count)).filter(|left| *left >= 0)?;
        let rebuilt = grant.rules.rebuild(batch, self.placement(), now.wall_ms).ok();
        rebuilt.filter(|rebuilt| rebuilt.len() <= self.policy.batch_size_max).inspect(|_| grant.records_left.set(records_left))
    }

    fn placement(&self) -> Placement {
        Placement { partition: self.partition, partitions_count: self.policy.partitions_count }
    }

    /// Records the batch's append result. Returns false if the batch had already timed out.
    pub(super) fn apply_result(&mut self, AppendResult { outcome, log_start, .. }: AppendResult) -> bool {
        let is_first_outcome = self.outcome.is_none();
        if is_first_outcome {
            (self.outcome, self.log_start) = (Some(outcome), log_start);
        }
        is_first_outcome
    }

    /// The batch's outcome and the partition's log start offset, as reported to TypeScript.
    pub fn reported_outcome(&self) -> (Outcome, u64) {
        let mut outcome = self.outcome.clone().expect("every batch has an outcome");
        if let Outcome::Stored(ack) = &mut outcome {
            ack.timestamp = self.reported_timestamp(ack);
        }
        (outcome, self.log_start)
    }

    /// The log append time to report, or -1 if the batch keeps the producer's timestamps.
    pub fn reported_timestamp(&self, ack: &Ack) -> i64 {
        if self.policy.is_log_append_time || self.is_from_visitor() { ack.timestamp } else { -1 }
    }
}

impl Produce {
    #[must_use]
    pub fn is_done(&self) -> bool {
        self.pending_count == 0
    }

    pub fn time_out(&mut self) {
        for entry in &mut self.entries {
            entry.outcome.get_or_insert(Outcome::TimedOut);
        }
        self.pending_count = 0;
    }

    fn is_stored(&self) -> bool {
        self.entries.iter().all(|entry| matches!(entry.outcome, Some(Outcome::Stored(_))))
    }
}

impl Environment {
    /// Passes all batches to their shards' rings or their leaders' links. Passes on none and returns `None` if one lacks space or
    /// fails a check of its records. `is_pipelined` says that the response has to wait for an earlier one anyway.
    pub(super) fn append_batches<'frame>(
        &mut self,
        entries: &[Entry],
        batches: impl Iterator<Item = Masked<'frame>> + Clone,
        acks: Acks,
        is_pipelined: bool,
        mut register: impl FnMut(usize) -> u64,
    ) -> Option<()> {
        // A connection's grants are either all a visitor's or none is. So `rebuilt` has every batch, or is empty.
        let rebuilt: Vec<Vec<u8>> = if entries.iter().any(Entry::is_from_visitor) {
            batches
                .clone()
                .zip(entries)
                .map(|(batch, entry)| entry.rebuild(&batch.to_bytes(), self.now))
                .collect::<Option<_>>()?
        } else {
            Vec::new()
        };
        let batches = batches.enumerate().map(|(index, batch)| rebuilt.get(index).map_or(batch, |bytes| Masked::unmasked(bytes)));
        for (batch, entry) in batches.clone().zip(entries).filter(|(_, entry)| entry.must_read_records()) {
            self.record_checks
                .accepts(&batch.to_bytes(), entry.policy.rules, entry.placement(), self.now.wall_ms)
                .then_some(())?;
        }
        let sizes = entries.iter().zip(batches.clone().map(Masked::size));
        self.fit_in_windows(sizes.clone()).then_some(())?;
        let mut claims = self.claim_all(sizes)?.into_iter();
        for (index, (batch, entry)) in batches.zip(entries).enumerate() {
            match entry.destination {
                Destination::Local(key) => {
                    // The shard need not be woken before its current journal write ends, if the batch would only wait for the
                    // next one. That is not so for a replicated batch, which the shard sends to the followers at once.
                    let may_wait = is_pipelined && entry.policy.is_synced && !entry.policy.is_replicated;
                    let wakeup = if may_wait { Wakeup::AfterJournalWrite } else { Wakeup::Now };
                    let flags = u32::from(acks == Acks::Leader) * FLAG_ACKS_LEADER
                        + u32::from(entry.must_read_records() || entry.is_from_visitor()) * FLAG_VALID_RECORDS;
                    let (_, claim) = claims.next().expect("every local batch has a claim");
                    self.links.publish(key, claim, batch, flags, register(index), wakeup);
                    self.counters.copied_size += batch.size() as u64;
                }
                Destination::Remote(RemoteRoute { link, partition, leader_epoch }) => {
                    let append = Append { partition, leader_epoch, context: String::new(), batch: batch.to_bytes().into_owned() };
                    self.forwarder.send(&mut self.peer_frames, link, register(index), append);
                }
            }
        }
        Some(())
    }

    /// Whether the batches for other nodes fit within their links' limits on unanswered appends. To keep it simple, each is
    /// counted together with all earlier ones of the request, even those for other links.
    fn fit_in_windows<'entry>(&self, mut sizes: impl Iterator<Item = (&'entry Entry, usize)>) -> bool {
        let (mut count, mut total_size) = (0, 0);
        sizes.all(|(entry, size)| {
            let Destination::Remote(route) = entry.destination else { return true };
            (count, total_size) = (count + 1, total_size + size);
            self.forwarder.has_space(route.link, size, count, total_size)
        })
    }

    /// Claims a ring slot for every local batch, or for none. Each claim comes with its shard.
    fn claim_all<'entry>(&mut self, sizes: impl Iterator<Item = (&'entry Entry, usize)>) -> Option<Vec<(u32, Claim)>> {
        let mut claims = Vec::with_capacity(sizes.size_hint().0);
        for (entry, size) in sizes {
            let Destination::Local(PartitionKey { shard, .. }) = entry.destination else { continue };
            let Some(claim) = self.links.to(shard).claim(size) else {
                claims.into_iter().for_each(|(shard, claim)| self.links.abort(shard, claim));
                return None;
            };
            claims.push((shard, claim));
        }
        Some(claims)
    }

    /// Records the request's latency, unless every batch was rejected. Rejections are immediate and would hide the latency
    /// of requests that wait for the log.
    pub(super) fn observe_produce(&mut self, entries: &[Entry], started_us: u64) {
        if entries.iter().any(|entry| !matches!(entry.outcome, Some(Outcome::Rejected(_) | Outcome::Failed(_)))) {
            self.observe_latency(started_us);
        }
    }

    pub(super) fn observe_latency(&mut self, started_us: u64) {
        self.times.observe(self.now_us.saturating_sub(started_us) as f64 / 1e6);
    }
}

/// Starts and completes the Produce requests of Kafka connections.
pub struct Produces {
    /// Decoder scratch space, reused across requests.
    request: ProduceRequest,
    pending_ops: PendingOps,
    rejections: VecDeque<Rejection>,
    timeout_min_ms: u64,
}

impl Produces {
    pub(super) fn new(shard: u32, settings: &FastPathSettings) -> Self {
        Self {
            request: ProduceRequest::default(),
            pending_ops: PendingOps::new(shard, Source::Kafka),
            rejections: VecDeque::new(),
            timeout_min_ms: settings.produce_timeout_min_ms,
        }
    }

    /// Number of rejected requests waiting for TypeScript to build their error response.
    #[must_use]
    pub fn rejections_count(&self) -> usize {
        self.rejections.len()
    }

    /// Starts a Produce request. Returns `None`, with nothing started, if it must take the slow path.
    pub(super) fn start(
        &mut self,
        env: &mut Environment,
        permissions: &mut Permissions,
        number: ConnectionNumber,
        client: &Client,
        frame: &[u8],
    ) -> Option<(Request, Reservation)> {
        let entries = self.read_entries(env, permissions, number, frame)?;
        let request = &self.request;
        let outline_size = outline_size(frame, request);
        let reservation = env.request_budget.reserve(outline_size + entries.len() * size_of::<Entry>())?;
        let batches = request
            .partitions
            .iter()
            .map(|partition| Masked::unmasked(&frame[partition.records.clone().expect("checked by read_entries")]));
        let op = |entry| PendingOp { connection: number, request: client.next(), entry };
        let acks = if request.acks == -1 { Acks::All } else { Acks::Leader };
        let is_pipelined = !client.requests.is_empty();
        env.append_batches(&entries, batches, acks, is_pipelined, |entry| self.pending_ops.register(op(entry)))?;
        permissions.allowances.spend(number, Access::Write, frame.len());
        let mut outline = Vec::with_capacity(outline_size);
        request.write_outline(frame, &mut outline);
        let timeout_ms = request.timeout_ms.max(0) as u64;
        let waits_for_followers = request.acks == -1 && entries.iter().any(|entry| entry.policy.is_replicated);
        let timeout_min_ms = if waits_for_followers && timeout_ms > 0 { 0 } else { self.timeout_min_ms };
        let produce = Produce {
            outline,
            expects_response: request.acks != 0,
            pending_count: entries.len(),
            entries,
            started_us: env.now_us,
            due_ms: env.now.monotonic_ms + timeout_ms.max(timeout_min_ms),
            is_sent_to_js: false,
        };
        Some((Request::Produce(produce), reservation))
    }

    /// Whether the request would start on the fast path, given enough memory and ring space.
    pub(super) fn is_eligible(
        &mut self,
        env: &Environment,
        permissions: &Permissions,
        number: ConnectionNumber,
        frame: &[u8],
    ) -> bool {
        self.read_entries(env, permissions, number, frame).is_some()
    }

    /// Decodes the request. Returns `None` if it or one of its batches needs slow-path validation.
    fn read_entries(
        &mut self,
        env: &Environment,
        permissions: &Permissions,
        number: ConnectionNumber,
        frame: &[u8],
    ) -> Option<Vec<Entry>> {
        let request = self.request.read(frame).then_some(&self.request)?;
        let is_eligible = request.version >= VERSION_MIN && !request.is_transactional && matches!(request.acks, -1..=1);
        if !is_eligible
            || !env.routing.accepts_writes
            || request.partitions.is_empty()
            || request.partitions.len() > PARTITIONS_MAX
            || !is_lean(outline_size(frame, request), request.partitions.len())
        {
            return None;
        }
        if !permissions.allowances.covers(number, Access::Write, frame.len()) {
            return None;
        }
        let mut entries = Vec::with_capacity(request.partitions.len());
        for topic in &request.topics {
            let policy = env.routing.topic(frame, &topic.name)?;
            let grant = permissions.grants.get(number, policy.id, Access::Write)?;
            for partition in &request.partitions[topic.partitions.clone()] {
                let route = policy.partition(partition.index)?;
                entries.push(entry_of(
                    route.into(),
                    partition.index as u32,
                    policy.produce?,
                    grant,
                    Masked::unmasked(&frame[partition.records.clone()?]),
                    env.now,
                )?);
            }
        }
        are_distinct(entries.iter().map(|entry| entry.destination)).then_some(entries)
    }

    /// Handles the result of one batch. Its request may already have timed out and been responded to.
    pub(super) fn on_appended(&mut self, clients: &mut Clients, result: AppendResult) {
        let PendingOp { connection, request, entry } = self.pending_ops.complete(result.request_id);
        let Some(client) = clients.get_mut(connection) else { return };
        let Some(Request::Produce(produce)) = client.request(request) else { return };
        produce.pending_count -= usize::from(produce.entries[entry].apply_result(result));
        if produce.pending_count == 0 {
            clients.schedule(connection);
        }
    }

    /// Builds the responses of completed Produce requests, and passes those with a failed batch to TypeScript.
    pub(super) fn complete(&mut self, env: &mut Environment, number: ConnectionNumber, client: &mut Client) {
        let first = client.first;
        for (request, at) in client.requests.iter_mut().zip(first..) {
            let Request::Produce(produce) = request else { continue };
            if !produce.is_done() || produce.is_sent_to_js {
                continue;
            }
            env.observe_produce(&produce.entries, produce.started_us);
            if produce.is_stored() {
                let bytes = if produce.expects_response { self.build_response(produce) } else { Vec::new() };
                *request = Request::Response(Response::new(bytes));
            } else {
                produce.is_sent_to_js = true;
                self.rejections.push_back(rejection_of(number, at, produce));
            }
        }
    }

    fn build_response(&mut self, produce: &Produce) -> Vec<u8> {
        let partitions = produce.entries.iter().map(|entry| {
            let Some(Outcome::Stored(ack)) = &entry.outcome else { unreachable!("all batches were stored") };
            ProducePartitionResult {
                error_code: 0,
                base_offset: ack.base.signed(),
                log_append_time_ms: entry.reported_timestamp(ack),
                log_start: entry.log_start as i64,
            }
        });
        let partitions: Vec<ProducePartitionResult> = partitions.collect();
        let is_decoded = self.request.read(&produce.outline);
        assert!(is_decoded, "the outline of a decoded request also decodes");
        let mut bytes = Vec::with_capacity(produce.outline.len() + partitions.len() * 64);
        write_produce_response(&self.request, &produce.outline, &partitions, &mut bytes);
        bytes
    }

    pub fn take_rejection(&mut self) -> Option<Rejection> {
        self.rejections.pop_front()
    }
}

/// The size of the request without its records.
fn outline_size(frame: &[u8], request: &ProduceRequest) -> usize {
    frame.len() - request.partitions.iter().filter_map(|one| one.records.as_ref().map(Range::len)).sum::<usize>()
}

/// Returns `None` if the batch needs slow-path validation.
pub(super) fn entry_of(
    destination: Destination,
    partition: u32,
    mut policy: ProducePolicy,
    grant: &Grant,
    batch: Masked,
    now: Now,
) -> Option<Entry> {
    if matches!(grant, Grant::Visitor(_)) {
        // The batch's timestamps will be replaced, so their limits do not apply.
        policy.rules = TopicRules { needs_keys: policy.rules.needs_keys, ..TopicRules::NONE };
    }
    let entry = Entry { destination, partition, policy, grant: grant.clone(), outcome: None, log_start: 0 };
    policy.accepts(batch, now).then_some(entry)
}

/// Whether a request names each partition only once. Most requests have only one or a few.
pub(super) fn are_distinct(mut keys: impl ExactSizeIterator<Item = impl Eq + Hash>) -> bool {
    if keys.len() < 2 {
        return true;
    }
    let mut seen = FxHashSet::with_capacity_and_hasher(keys.len(), FxBuildHasher);
    keys.all(|key| seen.insert(key))
}

fn rejection_of(connection: ConnectionNumber, request: u64, produce: &Produce) -> Rejection {
    let outcomes = produce.entries.iter().map(Entry::reported_outcome).collect();
    Rejection { connection, request, outline: produce.outline.clone(), outcomes }
}

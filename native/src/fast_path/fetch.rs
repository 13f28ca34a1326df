//! Serves Kafka Fetch requests: responds at once if enough records are available, and otherwise delays the fetch. A fetch is
//! evaluated only after all earlier responses on its connection have been sent. A committed fetch that would have to list
//! aborted transactions takes the slow path.
//!
//! ```text
//!   start ─► collect ─┬─► enough bytes, or max wait elapsed ─► respond
//!               ▲     ├─► records are not in memory ─► read from disk ─┐
//!               │     └─► too few bytes ─► wait ─► a partition advances ┤
//!               └──────────────────────────────────────────────────────┘
//! ```

use super::budget::Reservation;
use super::client::{Client, Request};
use super::grants::Access;
use super::pending_ops::PendingOp;
use super::reading::{ReadParams, ReadStart, READ_SIZE};
use super::response::{RecordRange, Response, Source};
use super::FastPath;
use crate::net::ConnectionNumber;
use crate::protocol::kafka::{write_fetch_response, FetchPartition, FetchPartitionResult, FetchRequest};
use crate::storage::log::partition::Partition;
use crate::storage::types::Offset;
use crate::storage::{ReadBytes, Store, TryRead};
use std::collections::VecDeque;

/// Clients using older versions may not support zstd, which the slow path checks.
const VERSION_MIN: i16 = 10;
/// Clients with more partitions use a fetch session, which lists only changes. Sessions are kept in TypeScript.
pub const PARTITIONS_MAX: usize = 32;
const READ_COMMITTED: i8 = 1;
const WAIT_MS_MAX: u64 = 300_000;
/// Once at most 1/16 of the response limit remains, no further partition is read, because a batch would rarely fit.
const MIN_REMAINDER_DIVISOR: usize = 16;

pub struct Fetch {
    /// A copy of the request, because the response repeats its topic names.
    frame: Vec<u8>,
    pub entries: Vec<Entry>,
    size_min: usize,
    size_max: usize,
    pub reads_count: usize,
    pub due_ms: u64,
    /// Respond with whatever is available instead of waiting.
    pub must_respond: bool,
    /// The grants that admitted the fetch were revoked, so it must return no records.
    pub is_revoked: bool,
}

pub struct Entry {
    handle: u32,
    offset: u64,
    is_committed: bool,
    size_max: usize,
    /// Size of the next batch, once it is known to exceed the requested size or the default read size. Otherwise 0.
    pub read_size: usize,
    pub records: Records,
}

pub enum Records {
    Empty,
    /// Just looked up. Valid only for the current send round.
    InPlace(TryRead),
    Reading,
    Read(ReadBytes, Reservation),
    /// The records must be read from disk, but the read budget is exhausted.
    NoMemory,
    Failed(i16),
}

/// Totals over all partitions of a fetch.
struct FetchTotals {
    size: usize,
    /// Waiting would not help: more is available than the response can hold, or a partition has failed.
    is_enough: bool,
    /// At least one partition is waiting for read memory.
    awaits_memory: bool,
}

impl Entry {
    /// The offset at which the fetch's isolation level ends.
    fn end(&self, store: &Store) -> u64 {
        store
            .partition(self.handle)
            .map_or(0, |state| if self.is_committed { state.last_stable().0 } else { state.high_watermark().0 })
    }

    fn needs_aborted_list(&self, store: &Store) -> bool {
        let is_clear = |state: &Partition| state.is_committed(Offset(self.offset), state.last_stable());
        self.is_committed && !store.partition(self.handle).is_none_or(is_clear)
    }
}

impl Records {
    fn size(&self) -> usize {
        match self {
            Self::InPlace(TryRead::Hot(slices)) => slices.iter().map(|slice| slice.slice.size()).sum(),
            Self::InPlace(TryRead::InFile { span, .. }) => span.size,
            Self::Read(read, _) => read.size,
            _ => 0,
        }
    }

    /// The offset after the last batch found.
    fn next(&self) -> Option<u64> {
        match self {
            Self::InPlace(TryRead::Hot(slices)) => slices.last().map(|slice| slice.next.0),
            Self::InPlace(TryRead::InFile { next, .. }) => Some(next.0),
            Self::Read(read, _) => Some(read.next.0),
            _ => None,
        }
    }
}

impl FastPath {
    /// Starts a fetch. Returns `None` if it must take the slow path.
    pub(super) fn start_fetch(
        &mut self,
        store: &Store,
        number: ConnectionNumber,
        frame: &[u8],
    ) -> Option<(Request, Reservation)> {
        let mut request = std::mem::take(&mut self.fetch);
        let started = if request.read(frame) { self.fetch_of(store, number, frame, &request) } else { None };
        self.fetch = request;
        let reservation = started
            .as_ref()
            .and_then(|fetch| self.request_budget.reserve(frame.len() + fetch.entries.len() * size_of::<Entry>()));
        started.map(Request::Fetch).zip(reservation)
    }

    fn fetch_of(&self, store: &Store, number: ConnectionNumber, frame: &[u8], request: &FetchRequest) -> Option<Fetch> {
        let has_session = request.session_id != 0 || request.session_epoch > 0 || request.has_forgotten_topics;
        let is_eligible = request.version >= VERSION_MIN
            && request.replica_id < 0
            && !has_session
            && (0..=READ_COMMITTED).contains(&request.isolation_level);
        if !is_eligible || request.partitions.is_empty() || request.partitions.len() > PARTITIONS_MAX {
            return None;
        }
        if !self.allowances.covers(number, Access::Read, 1) {
            return None;
        }
        let mut entries = Vec::with_capacity(request.partitions.len());
        for topic in &request.topics {
            let policy =
                self.routing.topic(frame, &topic.name).filter(|policy| self.grants.allows(number, policy.id, Access::Read))?;
            if policy.follower_racks.iter().any(|rack| rack.as_bytes() == &frame[request.rack.clone()]) {
                return None;
            }
            for requested in &request.partitions[topic.partitions.clone()] {
                let route = policy.partition(requested.index).filter(|route| route.shard == self.links.local_shard)?;
                let is_epoch_current = requested.current_leader_epoch < 0 || requested.current_leader_epoch == route.leader_epoch;
                if !is_epoch_current || !is_position_valid(store, route.handle, requested) {
                    return None;
                }
                let size_max = requested.size_max.max(1) as usize;
                entries.push(Entry {
                    handle: route.handle,
                    offset: requested.offset as u64,
                    is_committed: request.isolation_level == READ_COMMITTED,
                    size_max,
                    read_size: 0,
                    records: Records::Empty,
                });
            }
        }
        if entries.iter().any(|entry| entry.needs_aborted_list(store)) {
            return None;
        }
        Some(Fetch {
            frame: frame.to_vec(),
            entries,
            size_min: request.min_bytes.max(0) as usize,
            size_max: (request.max_bytes.max(1) as usize).min(self.settings.response_size_max),
            reads_count: 0,
            due_ms: self.now.monotonic_ms + (request.max_wait_ms.max(0) as u64).min(WAIT_MS_MAX),
            must_respond: self.is_stopping || request.max_wait_ms <= 0,
            is_revoked: false,
        })
    }

    /// If the client's oldest request is a fetch that can complete now, returns its response.
    pub(super) fn try_complete_fetch(
        &mut self,
        store: &mut Store,
        connection: ConnectionNumber,
        client: &mut Client,
    ) -> Option<Response> {
        let op = PendingOp { connection, request: client.first, entry: 0 };
        let Some(Request::Fetch(fetch)) = client.requests.front_mut() else { return None };
        if fetch.reads_count > 0 {
            return None;
        }
        if fetch.is_revoked {
            fetch.entries.iter_mut().for_each(|entry| entry.records = Records::Empty);
            return Some(self.build_fetch_response(store, connection, fetch));
        }
        let totals = self.collect_records(store, op, fetch);
        if fetch.reads_count > 0 {
            return None;
        }
        if totals.is_enough || totals.size >= fetch.size_min.min(fetch.size_max) || fetch.must_respond {
            return Some(self.build_fetch_response(store, connection, fetch));
        }
        if !totals.awaits_memory {
            self.delay_fetch(connection, client);
        }
        None
    }

    /// Looks up every partition again, because only the results of disk reads stay valid between calls.
    fn collect_records(&mut self, store: &mut Store, op: PendingOp, fetch: &mut Fetch) -> FetchTotals {
        let mut totals = FetchTotals { size: 0, is_enough: false, awaits_memory: false };
        for (index, entry) in fetch.entries.iter_mut().enumerate() {
            if !matches!(entry.records, Records::Read(..) | Records::Failed(_)) {
                entry.records = Records::Empty;
                // A transaction was aborted while the fetch waited. The client fetches again, and then takes the slow path.
                if entry.needs_aborted_list(store) {
                    totals.is_enough = true;
                    continue;
                }
                let remaining = fetch.size_max.saturating_sub(totals.size);
                if totals.size > 0 && remaining <= fetch.size_max / MIN_REMAINDER_DIVISOR {
                    totals.is_enough |= entry.offset < entry.end(store);
                    continue;
                }
                let op = PendingOp { entry: index, ..op };
                entry.records = self.find_records(store, op, entry, entry.size_max.min(remaining), fetch.must_respond);
            }
            match entry.records {
                Records::Reading => fetch.reads_count += 1,
                Records::NoMemory => totals.awaits_memory = true,
                Records::Failed(_) => totals.is_enough = true,
                // A lookup in ring memory may return a first batch that exceeds the requested size.
                Records::InPlace(_) if totals.size > 0 && totals.size + entry.records.size() > fetch.size_max => {
                    entry.records = Records::Empty;
                    totals.is_enough = true;
                }
                _ => {
                    totals.size += entry.records.size();
                    // More records exist than were returned (a segment ended, or the read size was reached), so there is no
                    // reason to wait.
                    totals.is_enough |= entry.records.next().is_some_and(|next| next < entry.end(store));
                }
            }
        }
        // Partitions that got no read memory can be served by the next fetch.
        totals.is_enough |= totals.size > 0 && totals.awaits_memory;
        totals
    }

    fn find_records(&mut self, store: &mut Store, op: PendingOp, entry: &Entry, size_max: usize, is_urgent: bool) -> Records {
        let codes = self.settings.read_error_codes;
        let until = if entry.is_committed { entry.end(store) } else { u64::MAX };
        // A first batch known to exceed the limit is returned anyway, and is sent in place like any other.
        match store.try_read(
            entry.handle,
            Offset(entry.offset),
            Offset(until),
            size_max.max(entry.read_size),
            self.settings.sends_files,
        ) {
            TryRead::Empty => Records::Empty,
            TryRead::Failed(error) => Records::Failed(codes.code_for(&error)),
            TryRead::NeedsIo if self.await_read_ahead(store, op, entry.handle, entry.offset) => Records::Reading,
            TryRead::NeedsIo => {
                let size = entry.read_size.max(size_max.min(READ_SIZE));
                let params = ReadParams { handle: entry.handle, generation: None, from: entry.offset, until, size, is_urgent };
                match self.start_read(store, op, params) {
                    ReadStart::Started => Records::Reading,
                    ReadStart::Found(lookup) => Records::InPlace(lookup),
                    ReadStart::NoMemory => Records::NoMemory,
                    ReadStart::Failed(error) => Records::Failed(codes.code_for(&error)),
                }
            }
            lookup => Records::InPlace(lookup),
        }
    }

    /// Registers a delayed fetch. The client chooses how long it waits, so it must hold no memory: anything already read is
    /// dropped and read again later.
    fn delay_fetch(&mut self, connection: ConnectionNumber, client: &mut Client) {
        let Some(Request::Fetch(fetch)) = client.requests.front_mut() else { return };
        for entry in &mut fetch.entries {
            entry.records = Records::Empty;
            if !client.awaited_partitions.contains(&entry.handle) {
                client.awaited_partitions.push(entry.handle);
                self.delayed_fetches.entry(entry.handle).or_default().push(connection);
            }
        }
    }

    fn build_fetch_response(&mut self, store: &Store, connection: ConnectionNumber, fetch: &mut Fetch) -> Response {
        // Only the first non-empty partition may exceed the response limit. The next fetch picks up what is left out.
        let mut size = 0;
        for entry in &mut fetch.entries {
            if size > 0 && size + entry.records.size() > fetch.size_max {
                entry.records = Records::Empty;
            }
            size += entry.records.size();
        }
        // The client fetches again, and then takes the slow path.
        if !self.allowances.try_spend(connection, Access::Read, size) {
            fetch.entries.iter_mut().filter(|entry| entry.records.size() > 0).for_each(|entry| entry.records = Records::Empty);
        }
        let partitions: Vec<FetchPartitionResult> = fetch.entries.iter().map(|entry| partition_response(store, entry)).collect();
        let is_decoded = self.fetch.read(&fetch.frame);
        assert!(is_decoded, "a frame that decoded once decodes again");
        let (mut bytes, mut positions) = (Vec::with_capacity(fetch.frame.len() + partitions.len() * 64), Vec::new());
        write_fetch_response(&self.fetch, &fetch.frame, 0, &partitions, &mut bytes, &mut positions);
        let filled = fetch.entries.drain(..).filter(|entry| entry.records.size() > 0);
        let ranges: VecDeque<RecordRange> =
            filled.zip(positions).map(|(entry, position)| range_of(store, entry, position)).collect();
        Response::with_ranges(bytes, ranges)
    }

    /// Handles a change of the partition's high watermark or role by scheduling the fetches that wait for it.
    pub(super) fn on_partition_advanced(&mut self, handle: u32) {
        self.messages.feeds.on_advanced(handle);
        for connection in self.delayed_fetches.remove(&handle).unwrap_or_default() {
            if let Some(client) = self.clients.get_mut(&connection) {
                client.awaited_partitions.retain(|awaited| *awaited != handle);
                self.schedule(connection);
            }
        }
    }
}

/// Whether the fetch offset is readable and the consumer's last fetched epoch does not diverge from the log.
fn is_position_valid(store: &Store, handle: u32, requested: &FetchPartition) -> bool {
    let Some(state) = store.partition(handle).filter(|_| requested.offset >= 0) else { return false };
    let offset = requested.offset as u64;
    if state.is_leaving
        || state.is_quarantined()
        || !state.replica.is_leader()
        || offset < state.log_start.0
        || offset > state.position_max().0
    {
        return false;
    }
    let is_current_epoch = requested.last_fetched_epoch < 0 || requested.last_fetched_epoch == state.leader_epoch();
    is_current_epoch
        || state
            .epoch_end(requested.last_fetched_epoch)
            .is_some_and(|end| end.leader_epoch >= requested.last_fetched_epoch && end.end_offset >= requested.offset)
}

fn partition_response(store: &Store, entry: &Entry) -> FetchPartitionResult {
    // The records moved to tiered storage while the fetch waited. The client fetches again, and then takes the slow path.
    let has_moved = store.partition(entry.handle).is_some_and(|state| state.is_remote(Offset(entry.offset)));
    if let (&Records::Failed(error_code), false) = (&entry.records, has_moved) {
        return FetchPartitionResult { error_code, high_watermark: -1, last_stable: -1, log_start: -1, records_size: 0 };
    }
    let ends = store.partition(entry.handle).map(|state| [state.earliest_offset(), state.high_watermark(), state.last_stable()]);
    let [log_start, high_watermark, last_stable] = ends.unwrap_or_default().map(Offset::signed);
    FetchPartitionResult { error_code: 0, high_watermark, last_stable, log_start, records_size: entry.records.size() }
}

fn range_of(store: &Store, entry: Entry, position: usize) -> RecordRange {
    let remaining = entry.records.size();
    let (from, until) = match &entry.records {
        Records::InPlace(TryRead::Hot(slices)) => (slices[0].base, slices[slices.len() - 1].next),
        Records::InPlace(TryRead::InFile { base, next, .. }) => (*base, *next),
        Records::Read(read, _) => (Offset(entry.offset), read.next),
        _ => unreachable!("an empty entry has no record range"),
    };
    let generation = match &entry.records {
        Records::Read(read, _) => read.generation,
        _ => store.partition(entry.handle).expect("the records were just found").generation(),
    };
    let source = match entry.records {
        Records::InPlace(lookup) => Source::Found(lookup),
        Records::Read(read, reservation) => Source::Read(read, reservation),
        _ => unreachable!("an empty entry has no record range"),
    };
    RecordRange {
        position,
        handle: entry.handle,
        generation,
        from: from.0,
        until: until.0,
        sent: 0,
        remaining,
        source,
        read_size: 0,
    }
}

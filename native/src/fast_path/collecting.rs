//! Finds the records for one Kafka Fetch response, for `fetch.rs`. The partitions may belong to any *shard*, that is, any thread.
//!
//! A *pass* visits the partitions in request order. Each shard publishes a partition's *tail*, its offsets and newest batches,
//! which this thread can read directly. For older batches it sends the shard a *lookup*, and waits for the answer.
//!
//! Lookups go out in *rounds*: as many as fit in the response if each returns its maximum. Say the response may have 4 MiB, and
//! each of ten partitions 1 MiB. The first round has four lookups. If they find 2 MiB in all, the next round has two.

use super::budget::Reservation;
use super::links::Links;
use super::lookup_client::{HeldBatches, LookupClient};
use super::lookups::{Batches, Lookup, LookupResult, READ_SIZE};
use super::mailbox::Message;
use super::pending_ops::PendingOp;
use super::tails::{PartitionKey, PublishedTail};
use crate::protocol::kafka::AbortedTransaction;
use crate::storage::types::Offset;
use crate::storage::{ReadError, ServedOffsets};
use std::sync::Arc;

/// Once at most 1/16 of the response limit remains, no further partition is read, because a batch would rarely fit.
const MIN_REMAINDER_DIVISOR: usize = 16;
/// Bounds the work that one request with tiny partition limits causes on a shard at a time.
const LOOKUPS_PER_ROUND_MAX: usize = 64;
/// A waiting fetch pauses between passes, 1 ms for each this many entries or lookups. That limits its repeated passes to roughly
/// a tenth of the thread's time.
const ENTRIES_PER_PAUSE_MS: usize = 1000;
const LOOKUPS_PER_PAUSE_MS: usize = 20;

/// One partition of a fetch.
pub struct Entry {
    pub key: PartitionKey,
    tail: Arc<PublishedTail>,
    /// As of the entry's last visit. The records end at or below these offsets.
    pub offsets: ServedOffsets,
    pub offset: Offset,
    size_max: usize,
    /// The size of the entry's last lookup.
    lookup_size: usize,
    /// The size of the first batch, once it is known to exceed the size of a lookup. Otherwise 0.
    first_batch_size: usize,
    pub records: Records,
}

pub enum Records {
    None,
    Found { held: HeldBatches, aborted: Vec<AbortedTransaction> },
    Failed(ReadError),
}

impl Entry {
    pub fn new(key: PartitionKey, tail: Arc<PublishedTail>, offsets: ServedOffsets, offset: Offset, size_max: usize) -> Self {
        Self { key, tail, offsets, offset, size_max, lookup_size: 0, first_batch_size: 0, records: Records::None }
    }

    /// Tells a follower's shard that the partition has a consumer. Only while it has one does a follower keep its newest batches
    /// in memory, and get each new high watermark from the leader at once.
    pub fn announce_to_follower(&self, links: &mut Links) {
        if !self.offsets.is_leader && self.tail.lock().on_follower_fetch() {
            links.send(self.key.shard, Message::ReadersChanged { handle: self.key.handle });
        }
    }

    fn may_be_aborted(&self, is_read_committed: bool) -> bool {
        is_read_committed && self.offset < self.offsets.aborted_end
    }

    /// Refreshes the offsets, and returns the tail's batches if they can serve the entry. A committed read that may meet aborted
    /// transactions needs a lookup instead, because only the shard can list those.
    fn read_tail(&mut self, links: &Links, is_read_committed: bool, size_max: usize) -> Result<Option<Batches>, ReadError> {
        let mut tail = self.tail.lock();
        self.offsets = tail.offsets_since(&self.offsets)?;
        if self.offset < self.offsets.local_start {
            return Err(ReadError::OutOfRange { log_start: self.offsets.local_start, end: self.offsets.high_watermark });
        }
        if size_max == 0 || self.may_be_aborted(is_read_committed) {
            return Ok(None);
        }
        let range = self.offset..self.offsets.end(is_read_committed);
        Ok(Batches::in_ring(tail.batches(range, size_max, links.ring_floors(self.key.shard)), self.offsets.generation))
    }

    fn lookup(&self, is_read_committed: bool, must_read: bool) -> Lookup {
        Lookup {
            handle: self.key.handle,
            range: self.offset..self.offsets.end(is_read_committed),
            size_max: self.lookup_size,
            truncation_count: self.offsets.truncation_count,
            generation: None,
            lists_aborted: self.may_be_aborted(is_read_committed),
            must_read,
        }
    }
}

pub enum Progress {
    AwaitsLookups,
    /// The fetch must read from disk, and is queued for the memory to read into (*read memory*). It has found no records yet.
    AwaitsMemory,
    /// Every partition was read to its end, with this many bytes in all.
    Drained {
        size: usize,
    },
    /// Waiting would not help: more is available than the response can hold, or a partition has failed.
    RespondNow,
}

#[derive(Default)]
struct Pass {
    /// The index of the first entry that has not been visited.
    next: usize,
    /// The entries that need another lookup, and whether it must read from disk.
    unread: Vec<(usize, bool)>,
    lookups_in_flight: usize,
    ended_lookups_count: usize,
    found_size: usize,
    is_complete: bool,
}

pub struct Collector {
    pub entries: Vec<Entry>,
    size_max: usize,
    is_read_committed: bool,
    pass: Pass,
}

impl Collector {
    pub fn new(entries: Vec<Entry>, size_max: usize, is_read_committed: bool) -> Self {
        Self { entries, size_max, is_read_committed, pass: Pass::default() }
    }

    pub fn has_lookups(&self) -> bool {
        self.pass.lookups_in_flight > 0
    }

    /// How long to pause before repeating a pass like this one. It is 0 for a cheap pass.
    pub fn pause_ms(&self) -> u64 {
        (self.entries.len() / ENTRIES_PER_PAUSE_MS + self.pass.ended_lookups_count / LOOKUPS_PER_PAUSE_MS) as u64
    }

    /// Drops what was found. The next `advance` starts a new pass.
    pub fn reset(&mut self) {
        assert!(!self.has_lookups(), "a pass ends only after its lookups");
        self.entries.iter_mut().for_each(|entry| entry.records = Records::None);
        self.pass = Pass::default();
    }

    /// Asks every tail to notify the thread of this shard. Returns false if one has already changed since the last pass.
    pub fn register_waiter(&self, shard: u32) -> bool {
        self.entries.iter().all(|entry| {
            let mut tail = entry.tail.lock();
            tail.notify_on_change(shard);
            tail.offsets == Ok(entry.offsets)
        })
    }

    /// Starts the next round, once the previous one has ended. `is_urgent` means that the fetch must respond now, so it does not
    /// wait for read memory.
    pub fn advance(&mut self, lookups: &mut LookupClient, links: &mut Links, op: PendingOp, is_urgent: bool) -> Progress {
        let mut requested_size = 0;
        self.pass.unread.sort_unstable();
        self.pass.unread.retain(|&(index, must_read)| {
            let entry = &self.entries[index];
            let op = PendingOp { entry: index, ..op };
            let is_sent = lookups.send(links, entry.key.shard, op, entry.lookup(self.is_read_committed, must_read), is_urgent);
            requested_size += entry.lookup_size;
            self.pass.lookups_in_flight += usize::from(is_sent);
            !is_sent
        });
        while self.pass.next < self.entries.len() {
            let free_size = self.free_size(requested_size);
            if free_size == 0 && self.has_lookups() {
                break;
            }
            requested_size += self.visit(lookups, links, PendingOp { entry: self.pass.next, ..op }, free_size);
            self.pass.next += 1;
        }
        self.progress(is_urgent)
    }

    /// The space for one more partition in this round.
    fn free_size(&self, requested_size: usize) -> usize {
        let free_size = self.size_max.saturating_sub(self.pass.found_size + requested_size);
        let is_round_full = self.pass.lookups_in_flight + self.pass.unread.len() >= LOOKUPS_PER_ROUND_MAX;
        if is_round_full || free_size <= self.size_max / MIN_REMAINDER_DIVISOR {
            return 0;
        }
        free_size
    }

    /// Serves the entry from its tail, or sends a lookup. Returns the size of that lookup.
    fn visit(&mut self, lookups: &mut LookupClient, links: &mut Links, op: PendingOp, free_size: usize) -> usize {
        let entry = &mut self.entries[op.entry];
        let size_max = entry.size_max.min(free_size);
        match entry.read_tail(links, self.is_read_committed, size_max) {
            Err(error) => self.fail(op.entry, error),
            Ok(Some(batches)) => self.add(op.entry, HeldBatches::new(batches, None), Vec::new()),
            Ok(None) if entry.offset >= entry.offsets.end(self.is_read_committed) => {}
            Ok(None) if size_max == 0 => self.pass.is_complete = true,
            Ok(None) => {
                entry.lookup_size = size_max;
                lookups.send(links, entry.key.shard, op, entry.lookup(self.is_read_committed, false), false);
                self.pass.lookups_in_flight += 1;
                return size_max;
            }
        }
        0
    }

    fn progress(&self, is_urgent: bool) -> Progress {
        let lacks_memory = !self.pass.unread.is_empty();
        if self.has_lookups() {
            Progress::AwaitsLookups
        } else if lacks_memory && self.pass.found_size == 0 && !is_urgent {
            Progress::AwaitsMemory
        } else if lacks_memory || self.pass.is_complete {
            Progress::RespondNow
        } else {
            Progress::Drained { size: self.pass.found_size }
        }
    }

    pub fn on_lookup_result(&mut self, index: usize, result: LookupResult, memory: Option<Reservation>) {
        self.pass.lookups_in_flight -= 1;
        self.pass.ended_lookups_count += 1;
        match result {
            LookupResult::Found(batches, aborted) => self.add(index, HeldBatches::new(batches, memory), aborted),
            LookupResult::Failed(error) => self.fail(index, error),
            LookupResult::Empty => {}
            LookupResult::NeedsRead { size_min } => {
                let entry = &mut self.entries[index];
                entry.first_batch_size = entry.first_batch_size.max(size_min);
                entry.lookup_size = entry.lookup_size.min(READ_SIZE).max(entry.first_batch_size);
                // `size_min` is set if the first batch was too large for the last read. The next lookup then asks only where that
                // batch is, because it may be possible to send it straight from its file.
                self.pass.unread.push((index, size_min == 0));
            }
        }
    }

    fn add(&mut self, index: usize, held: HeldBatches, aborted: Vec<AbortedTransaction>) {
        let entry = &mut self.entries[index];
        self.pass.found_size += held.batches.size;
        // The rest of this partition can only come with the next request.
        self.pass.is_complete |= held.batches.next < entry.offsets.end(self.is_read_committed);
        entry.records = Records::Found { held, aborted };
    }

    fn fail(&mut self, index: usize, error: ReadError) {
        self.pass.is_complete = true;
        // In two cases the client gets an empty response, fetches again, and the slow path decides. A follower must send its
        // consumer to the leader. And an offset that is out of range is either in tiered storage or must be counted as skipped.
        let entry = &mut self.entries[index];
        // In two cases the error is not reported. The client gets no records and fetches again, and TypeScript handles that
        // fetch. On a follower, it can send the consumer to the leader. For an offset that is out of range, it can look in tiered
        // storage.
        if !entry.offsets.is_leader {
            entry.tail.lock().has_failed_fetch = true;
        } else if !matches!(error, ReadError::OutOfRange { .. }) {
            entry.records = Records::Failed(error);
        }
    }

    /// Drops the records that exceed the response limit, and returns the size of the rest. The first partition with records may
    /// exceed it, so that a consumer gets past a large batch.
    pub fn trim_to_limit(&mut self) -> usize {
        let mut size = 0;
        for entry in &mut self.entries {
            let Records::Found { held, .. } = &entry.records else { continue };
            if size == 0 || size + held.batches.size <= self.size_max {
                size += held.batches.size;
            } else {
                entry.records = Records::None;
            }
        }
        size
    }
}

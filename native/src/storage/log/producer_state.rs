//! Idempotent producer state of one partition. For each producer id it keeps the epoch and the most recent batches, so that
//! a resent batch is acknowledged with its original offset and a sequence gap is detected. It uses no clock, and only
//! `file.rs` does I/O.
//!
//! - **Five batches** of a producer's current epoch can be recognized as duplicates, because clients keep at most five in
//!   flight.
//! - **Unknown producers** may start at any sequence, since their state may have expired or been evicted. A known producer
//!   that bumps its epoch must start at 0. Sequences wrap from 2^31-1 to 0. Advancing the log start offset does not remove
//!   producers; otherwise an idle producer on a topic with short retention would lose its duplicate protection.
//! - **Out of order** also covers sequences older than the retained batches. Such a batch was very likely stored, but that
//!   cannot be proven here: a previously unknown producer may have started after a rejected batch, and reporting that batch
//!   as a duplicate would silently lose it.
//! - **Durability** (durability.md rule 14): a batch is recorded here when its offset is assigned, before it is durable. For
//!   a duplicate, `check` returns the last offset, and the caller delays the response until the durable offset has passed
//!   it. A snapshot contains only batches below the offset that the caller gives. To make that possible, non-durable batches
//!   never displace durable ones, so a snapshot plus a replay of the rest reproduces the uninterrupted state.
//! - **Truncation**: a replicated partition also keeps each producer's batches above the high watermark, in snapshots too.
//!   Removing them then leaves exactly the state of the shorter log, without reading it.
//! - **Bounded**: at most `count_max` producers are kept. Adding another evicts the one that wrote least recently. Visitors
//!   can get any number of ids, so theirs go first, unless the other producers take more than half of the places. Once a
//!   quarter of the places are taken, a visitor that has 32 replaces its own oldest. 100 visitors therefore hold at most
//!   4,096 + 3,200 of the 16,384 places.
//! - **Transactions** (`transactions.rs`) are part of this state. A producer with an open one is neither evicted nor expired.
//! - **Imported batches** carry the producer ids of another log. They open and end transactions, but record no producer.
//! - **Cost**: a snapshot visits only the producers that have changed since they were last written to the partition's file of
//!   producers (`file.rs`). Every change goes through `ProducerTable`, which keeps track of them.
//!
//! A *visitor* is a client with a limited token, typically a web page, which the node does not trust. A *snapshot* is this state,
//! encoded for a checkpoint. An *imported* batch was copied from another log into a read-only partition.

pub mod file;
pub mod snapshot;
mod table;

use super::leader_epochs::is_read_only_epoch;
use super::transactions::aborted::AbortedIndex;
use super::transactions::{Transaction, Transactions};
use crate::io::prefetch;
use crate::protocol::records::batch::BatchHeader;
use crate::protocol::records::marker::Marker;
use crate::storage::types::{BatchOffsets, Offset};
use file::ProducerFile;
use table::{Batches, ProducerTable, Saved};

/// Number of recent batches per producer that can be recognized as duplicates.
pub const BATCHES_RETAINED: usize = 5;
/// Limit on the durable batches kept per producer while the high watermark is stuck. A producer that waits for its
/// acknowledgements has at most five uncommitted ones.
pub const HISTORY_MAX: usize = 64;
/// Default limit of producers per partition, 1 MiB of state if each has written one batch.
pub const PRODUCERS_MAX: usize = 16_384;
/// The ids from here on belong to visitors (ts/gateway/authorization/visitor-writes.ts).
const VISITOR_ID_MIN: i64 = 1 << 52;
/// The ids of one visitor differ only in these bits.
const VISITOR_COUNTER_MASK: i64 = (1 << 28) - 1;
/// The number of producers that one visitor can add to a crowded partition.
const VISITOR_PRODUCERS_MAX: usize = 32;

const NO_COORDINATOR_EPOCH: i32 = -1;
/// The sequence number that control batches carry.
const NO_SEQUENCE: i32 = -1;

/// Adds `delta` to a sequence number, wrapping from 2^31-1 to 0.
#[must_use]
pub fn sequence_after(sequence: i32, delta: i32) -> i32 {
    ((i64::from(sequence) + i64::from(delta)) & i64::from(i32::MAX)) as i32
}

/// The result of checking a batch's producer epoch and sequence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SequenceCheck {
    Accept,
    /// The batch is already stored at these offsets. Respond with them once the last offset meets the requested durability.
    Duplicate {
        base_offset: i64,
        last_offset: i64,
        timestamp: i64,
    },
    /// There is a sequence gap, or the batch is too old to be recognized as a duplicate.
    OutOfOrderSequence {
        expected: i32,
        got: i32,
    },
    /// A newer instance of the same producer has written, so this instance is fenced.
    StaleEpoch {
        current: i16,
        got: i16,
    },
}

/// Whether truncation produced exactly the state of the shorter log.
#[must_use]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Truncated {
    Exact,
    /// The truncated batches had displaced older ones. Load a snapshot at or below the new end, or start empty, and replay
    /// the log.
    NeedsReplay,
}

/// Metadata of one data batch, or of the control batch that bumped the epoch (`NO_SEQUENCE`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C, packed(2))]
struct BatchMetadata {
    producer_epoch: i16,
    base_sequence: i32,
    last_offset_delta: i32,
    base_offset: i64,
    timestamp: i64,
}

impl BatchMetadata {
    fn from_header(header: &BatchHeader) -> Self {
        Self {
            producer_epoch: header.producer_epoch,
            base_sequence: if header.attributes.is_control() { NO_SEQUENCE } else { header.base_sequence },
            last_offset_delta: header.last_offset_delta,
            base_offset: header.base_offset,
            timestamp: header.max_timestamp,
        }
    }

    fn last_offset(&self) -> i64 {
        self.base_offset + i64::from(self.last_offset_delta)
    }

    fn last_sequence(&self) -> i32 {
        if self.base_sequence == NO_SEQUENCE { NO_SEQUENCE } else { sequence_after(self.base_sequence, self.last_offset_delta) }
    }

    fn next_sequence(&self) -> i32 {
        if self.base_sequence == NO_SEQUENCE { 0 } else { sequence_after(self.last_sequence(), 1) }
    }
}

/// One of a producer's data batches, and where the log has it.
#[derive(Clone, Copy, Debug)]
pub struct StoredBatch {
    producer_id: i64,
    producer_epoch: i16,
    base_sequence: i32,
    base_offset: i64,
    pub last_offset: i64,
    timestamp: i64,
}

impl StoredBatch {
    #[must_use]
    pub fn is_original_of(&self, header: &BatchHeader) -> bool {
        (self.producer_id, self.producer_epoch, self.base_sequence, self.last_offset - self.base_offset)
            == (header.producer_id, header.producer_epoch, header.base_sequence, i64::from(header.last_offset_delta))
    }

    /// The result of checking a retry of this batch.
    #[must_use]
    pub fn duplicate(self) -> SequenceCheck {
        SequenceCheck::Duplicate { base_offset: self.base_offset, last_offset: self.last_offset, timestamp: self.timestamp }
    }
}

/// A producer's state as of its last batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KnownProducer {
    pub producer_id: i64,
    pub producer_epoch: i16,
    /// Negative if the producer has written no data in this epoch.
    pub last_sequence: i32,
    pub timestamp: i64,
    /// The highest coordinator epoch of the producer's markers, or -1.
    pub coordinator_epoch: i32,
}

#[derive(Clone, Debug)]
struct Producer {
    id: i64,
    /// Oldest first and never empty. Holds more than five batches only while some are not durable or not committed.
    batches: Batches,
    /// Time of the producer's last write in milliseconds, by the caller's clock.
    last_write_ms: i64,
    /// Whether batches older than the first one in `batches` were dropped.
    has_dropped_batches: bool,
    /// A truncation does not lower it: that coordinator did exist, so the earlier ones remain fenced.
    coordinator_epoch: i32,
    saved: Saved,
}

impl Producer {
    fn last(&self) -> &BatchMetadata {
        self.batches.last().expect("a producer must have at least one batch")
    }

    fn last_offset(&self) -> i64 {
        self.last().last_offset()
    }

    /// The number of batches that end below `offset`.
    fn count_below(&self, offset: i64) -> usize {
        self.batches.partition_point(|batch| batch.last_offset() < offset)
    }

    /// Finds the stored batch that this one duplicates. Only the current epoch qualifies: an older epoch is always fenced.
    fn original_of(&self, producer_epoch: i16, base_sequence: i32, last_offset_delta: i32) -> Option<&BatchMetadata> {
        let wanted = (self.last().producer_epoch, base_sequence, last_offset_delta);
        let is_original = |batch: &&BatchMetadata| (batch.producer_epoch, batch.base_sequence, batch.last_offset_delta) == wanted;
        let recent = self.batches.iter().rev().take(BATCHES_RETAINED);
        recent.filter(|_| producer_epoch == wanted.0).find(is_original)
    }

    fn check(&self, producer_epoch: i16, base_sequence: i32, last_offset_delta: i32) -> SequenceCheck {
        if let Some(original) = self.original_of(producer_epoch, base_sequence, last_offset_delta) {
            let (base_offset, last_offset) = (original.base_offset, original.last_offset());
            return SequenceCheck::Duplicate { base_offset, last_offset, timestamp: original.timestamp };
        }
        let last = self.last();
        if producer_epoch < last.producer_epoch {
            return SequenceCheck::StaleEpoch { current: last.producer_epoch, got: producer_epoch };
        }
        let expected = if producer_epoch == last.producer_epoch { last.next_sequence() } else { 0 };
        if base_sequence == expected {
            SequenceCheck::Accept
        } else {
            SequenceCheck::OutOfOrderSequence { expected, got: base_sequence }
        }
    }

    /// Keeps the last five batches that are durable and committed, and the later ones.
    fn drop_old_batches(&mut self, durable_offset: i64, history_start: i64) {
        // Scan from the front, which usually stops at once. The rest may hold a second's worth of non-durable batches.
        let surplus = |kept, below| self.batches.iter().skip(kept).take_while(|batch| batch.last_offset() < below).count();
        let dropped = surplus(BATCHES_RETAINED, durable_offset.min(history_start)).max(surplus(HISTORY_MAX, durable_offset));
        self.batches.keep(dropped, self.batches.len());
        self.has_dropped_batches |= dropped > 0;
    }
}

/// The producer state of one partition, used on the shard thread. It allocates no memory while empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProducerState {
    producers: ProducerTable,
    /// The part of the file that holds the producers which a snapshot omits.
    file: Option<ProducerFile>,
    count_max: usize,
    /// The state covers the log up to this offset.
    end_offset: i64,
    /// Batches below this offset may have been dropped, so no snapshot can be taken at a lower offset.
    durable_offset: i64,
    /// Batches from this offset on may still be truncated.
    history_start: i64,
    pub transactions: Transactions,
}

impl Default for ProducerState {
    fn default() -> Self {
        Self::new(0, PRODUCERS_MAX)
    }
}

impl ProducerState {
    /// The state of an empty log. For any other log, decode a snapshot or replay the log from its start.
    #[must_use]
    pub fn new(log_start: i64, count_max: usize) -> Self {
        assert!(count_max > 0, "the producer limit must be at least 1");
        Self {
            producers: ProducerTable::default(),
            file: None,
            count_max,
            end_offset: log_start,
            durable_offset: log_start,
            history_start: i64::MAX,
            transactions: Transactions::default(),
        }
    }

    /// Makes this the state of an empty log that starts at `log_start`.
    pub fn reset(&mut self, log_start: i64) {
        // The index remembers which of its files are still to be deleted.
        let mut aborted = std::mem::take(&mut self.transactions.aborted);
        aborted.truncate_to(Offset(0));
        *self = Self::new(log_start, self.count_max);
        self.transactions.aborted = aborted;
    }

    /// Prepares this state for a replay of the log, which is needed after `Truncated::NeedsReplay` or the loss of a file.
    /// `aborted` is the list of aborted transactions from the state that is being replaced. It is still right below
    /// `valid_below`, so the replay collects only later ones. Pass the result to `end_rebuild`, which joins the two.
    #[must_use]
    pub fn begin_rebuild(&mut self, mut aborted: AbortedIndex, valid_below: Offset) -> AbortedIndex {
        aborted.truncate_to(valid_below);
        self.transactions.aborted.skip_below(valid_below);
        aborted
    }

    pub fn end_rebuild(&mut self, mut aborted: AbortedIndex) {
        aborted.extend(std::mem::take(&mut self.transactions.aborted));
        self.transactions.aborted = aborted;
    }

    /// Keeps what a truncation to `high_watermark` or above needs. Until this is called, no truncation is expected.
    pub fn keep_history_from(&mut self, high_watermark: i64) {
        self.history_start = high_watermark;
    }

    /// Iterates over the producers, most recent writer first.
    pub fn latest(&self) -> impl Iterator<Item = KnownProducer> + '_ {
        self.producers.oldest_first().rev().filter_map(|producer| self.get(producer.id))
    }

    /// The producers of open imported transactions, of which nothing else is recorded.
    pub fn imported(&self) -> impl Iterator<Item = KnownProducer> + '_ {
        self.transactions.open().filter(|open| !self.contains(open.producer_id)).map(|open| KnownProducer {
            producer_id: open.producer_id,
            producer_epoch: open.producer_epoch,
            last_sequence: NO_SEQUENCE,
            timestamp: open.started_ms,
            coordinator_epoch: NO_COORDINATOR_EPOCH,
        })
    }

    #[must_use]
    pub fn get(&self, producer_id: i64) -> Option<KnownProducer> {
        let producer = self.producers.get(producer_id)?;
        let last = producer.last();
        Some(KnownProducer {
            producer_id,
            producer_epoch: last.producer_epoch,
            last_sequence: last.last_sequence(),
            timestamp: last.timestamp,
            coordinator_epoch: producer.coordinator_epoch,
        })
    }

    /// Each producer's id, and the base offset of its last batch. That is a marker if the marker raised the epoch.
    pub fn last_batches(&self) -> impl Iterator<Item = (i64, i64)> + '_ {
        self.producers.with_ids(i64::MIN..=i64::MAX).map(|producer| (producer.id, producer.last().base_offset))
    }

    #[must_use]
    pub fn contains(&self, producer_id: i64) -> bool {
        self.producers.get(producer_id).is_some()
    }

    #[must_use]
    pub fn producers_count(&self) -> usize {
        self.producers.len()
    }

    /// An estimate of the bytes that the producers take in memory.
    #[must_use]
    pub fn memory_size(&self) -> usize {
        self.producers.memory_size()
    }

    /// The state covers the log up to this offset. Replay resumes from it.
    #[must_use]
    pub fn end_offset(&self) -> i64 {
        self.end_offset
    }

    /// Prefetches into the CPU cache what `check` and `append` will most likely read.
    pub fn prefetch(&self) {
        if let Some(Producer { batches, .. }) = self.producers.oldest_first().next_back() {
            prefetch(&batches[batches.len().saturating_sub(BATCHES_RETAINED)..]);
            batches.get(BATCHES_RETAINED).into_iter().for_each(prefetch);
        }
    }

    /// The last five batches of each of the `count` producers that wrote last. Visitors get only the places that are left over.
    pub fn recent_batches(&self, count: usize) -> impl Iterator<Item = StoredBatch> + '_ {
        let newest_first = || self.producers.oldest_first().rev();
        let latest = |of_visitors| newest_first().filter(move |producer| (producer.id >= VISITOR_ID_MIN) == of_visitors);
        latest(false).chain(latest(true)).take(count).flat_map(|producer| {
            let (producer_id, batches) = (producer.id, producer.batches.iter().rev().take(BATCHES_RETAINED));
            batches.filter(|batch| batch.base_sequence != NO_SEQUENCE).map(move |batch| StoredBatch {
                producer_id,
                producer_epoch: batch.producer_epoch,
                base_sequence: batch.base_sequence,
                base_offset: batch.base_offset,
                last_offset: batch.last_offset(),
                timestamp: batch.timestamp,
            })
        })
    }

    /// Validates a batch's epoch and sequence before its offset is assigned, without changing any state. Not called for
    /// batches without a producer id, or for batches written by a leader or a coordinator.
    #[must_use]
    pub fn check(&self, header: &BatchHeader) -> SequenceCheck {
        match self.producers.get(header.producer_id) {
            Some(producer) => producer.check(header.producer_epoch, header.base_sequence, header.last_offset_delta),
            None => SequenceCheck::Accept,
        }
    }

    /// Records a batch of any origin once its offset is assigned. `durable_offset` is the durable offset: nothing below it
    /// can be undone, so only there are batches beyond the last five dropped. A batch that the state already covers is
    /// skipped, so a replay may start anywhere at or below `end_offset`. `marker` is the result of `Marker::of` for the batch.
    pub fn append(&mut self, header: &BatchHeader, marker: Option<Marker>, durable_offset: i64, now: i64) {
        if header.base_offset < self.end_offset {
            return;
        }
        self.end_offset = header.next_offset();
        self.durable_offset = self.durable_offset.max(durable_offset.min(self.end_offset));
        if header.has_producer() {
            if !is_read_only_epoch(header.leader_epoch) {
                self.record_batch(header, now);
            }
            if header.attributes.is_transactional() {
                self.record_transaction(header, marker, now);
            }
        }
    }

    fn record_transaction(&mut self, header: &BatchHeader, marker: Option<Marker>, now: i64) {
        let BatchHeader { producer_id, producer_epoch, .. } = *header;
        if let Some(marker) = marker {
            if !is_read_only_epoch(header.leader_epoch) {
                self.producers.update(producer_id, |producer| {
                    producer.coordinator_epoch = producer.coordinator_epoch.max(marker.coordinator_epoch);
                });
            }
            self.transactions.end(producer_id, header.base(), marker.is_commit);
            self.forget_ended_transactions();
        } else if !header.attributes.is_control() && header.records_count > 0 {
            // A batch that compaction has emptied opens nothing, because its marker may be gone.
            self.transactions.begin(Transaction { producer_id, producer_epoch, first: header.base(), started_ms: now });
        }
    }

    fn forget_ended_transactions(&mut self) {
        self.transactions.forget_ended(Offset(self.durable_offset.min(self.history_start) as u64));
    }

    /// Like `append`, for a batch read back from the log, which is already durable.
    pub fn replay(&mut self, header: &BatchHeader, marker: Option<Marker>, now: i64) {
        self.append(header, marker, header.next_offset(), now);
    }

    fn record_batch(&mut self, header: &BatchHeader, now: i64) {
        let batch = BatchMetadata::from_header(header);
        let is_known = self.producers.update(header.producer_id, |producer| {
            producer.last_write_ms = producer.last_write_ms.max(now);
            // A transaction marker in the current epoch does not change the sequence.
            if batch.base_sequence != NO_SEQUENCE || batch.producer_epoch > producer.last().producer_epoch {
                producer.batches.push(batch);
                producer.drop_old_batches(self.durable_offset, self.history_start);
            }
        });
        if !is_known {
            self.evict_from_same_visitor(header.producer_id);
            self.evict_to(self.count_max - 1);
            self.producers.insert(Producer {
                id: header.producer_id,
                batches: Batches::One(batch),
                last_write_ms: now,
                has_dropped_batches: false,
                coordinator_epoch: NO_COORDINATOR_EPOCH,
                saved: Saved::Never,
            });
        }
    }

    fn is_evictable(&self, producer: &Producer) -> bool {
        self.transactions.open_of(producer.id).is_none()
    }

    /// Evicts the least recent producer of the visitor that `new_id` belongs to, if that visitor already has
    /// `VISITOR_PRODUCERS_MAX` and the table is at least a quarter full.
    fn evict_from_same_visitor(&mut self, new_id: i64) {
        if new_id < VISITOR_ID_MIN || self.producers.len() < self.count_max / 4 {
            return;
        }
        let own = self.producers.with_ids(new_id & !VISITOR_COUNTER_MASK..=new_id | VISITOR_COUNTER_MASK);
        if own.len() < VISITOR_PRODUCERS_MAX {
            return;
        }
        if let Some(oldest) = own.filter(|producer| self.is_evictable(producer)).min_by_key(|producer| producer.last_offset()) {
            self.producers.remove(oldest.id);
        }
    }

    fn evict_to(&mut self, count: usize) {
        while self.producers.len() > count {
            let oldest_from =
                |id_min| self.producers.oldest_first().find(|producer| producer.id >= id_min && self.is_evictable(producer));
            let visitors = self.producers.with_ids(VISITOR_ID_MIN..=i64::MAX).len();
            let prefers_visitor = visitors > 0 && self.producers.len() - visitors <= self.count_max / 2;
            let oldest = prefers_visitor.then_some(VISITOR_ID_MIN).and_then(oldest_from).or_else(|| oldest_from(i64::MIN));
            let Some(oldest) = oldest else { break };
            self.producers.remove(oldest.id);
        }
    }

    /// Removes producers that have been idle for `expiration_ms` by the caller's clock (`producer.id.expiration.ms`). This
    /// visits every producer, so call it only periodically.
    pub fn expire(&mut self, now: i64, expiration_ms: i64) {
        self.producers.remove_all(|producer| {
            now.saturating_sub(producer.last_write_ms) >= expiration_ms && self.transactions.open_of(producer.id).is_none()
        });
    }

    pub fn restart_idle_times(&mut self, now: i64) {
        for id in self.producers.oldest_first().map(|producer| producer.id).collect::<Vec<i64>>() {
            self.producers.update(id, |producer| producer.last_write_ms = now);
        }
    }

    /// Removes the batches at or after `offset`, the new log end.
    pub fn truncate_to(&mut self, offset: i64) -> Truncated {
        let is_exact = self.transactions.truncate_to(Offset(offset as u64));
        let mut truncated = if is_exact { Truncated::Exact } else { Truncated::NeedsReplay };
        loop {
            let Some(latest) = self.producers.oldest_first().next_back().filter(|latest| latest.last_offset() >= offset) else {
                break;
            };
            let kept = latest.count_below(offset);
            if latest.has_dropped_batches && kept < BATCHES_RETAINED {
                truncated = Truncated::NeedsReplay;
            }
            if kept == 0 {
                self.producers.remove(latest.id);
            } else {
                self.producers.update(latest.id, |producer| producer.batches.keep(0, kept));
            }
        }
        self.end_offset = self.end_offset.min(offset);
        self.durable_offset = self.durable_offset.min(offset);
        truncated
    }
}

#[cfg(test)]
mod tests;

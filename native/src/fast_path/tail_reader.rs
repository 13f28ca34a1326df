//! Reads a partition's newest batches for WebSocket subscribers, from any thread and without copying them.
//!
//! The thread that owns a replica publishes its *tail*: its offsets, and where its newest batches lie in shared *ring* memory
//! (`tails.rs`). A *feed* reads that tail once for all the subscribers that have caught up, through a `TailReader`. The reader is
//! valid until the replica's role changes or its log is truncated. From then on `ends` returns `Broken`.

use super::links::Links;
use super::tails::{PartitionKey, PublishedTail};
use crate::protocol::records::batch::BatchHeader;
use crate::push::{Broken, Bytes, Ends, Payload};
use crate::replication::frame::Fetch;
use crate::storage::ServedOffsets;
use crate::storage::types::Offset;
use std::sync::Arc;

pub struct TailReader {
    pub key: PartitionKey,
    tail: Arc<PublishedTail>,
    /// The tail's offsets when the reader was opened. Later ones are compared with these to detect a new role or a truncation.
    first_offsets: ServedOffsets,
    /// Whether the subscribers use `read_committed`.
    is_committed: bool,
}

impl TailReader {
    /// Returns `None` unless the replica serves consumers in the fetch's leader epoch, and has reached its offset.
    pub fn open(links: &Links, key: PartitionKey, fetch: &Fetch) -> Option<Self> {
        let tail = links.tail(key)?;
        let first_offsets = tail.lock().offsets.clone().ok()?;
        let is_same_log = first_offsets.leader_epoch == fetch.leader_epoch && first_offsets.high_watermark >= fetch.from;
        is_same_log.then_some(Self { key, tail, first_offsets, is_committed: fetch.is_committed })
    }

    /// Adds `change` to the number of feeds that read this tail.
    pub fn count_feed(&self, change: i32) {
        let mut tail = self.tail.lock();
        tail.feeds_count = tail.feeds_count.checked_add_signed(change).expect("each feed is counted once");
    }

    /// Returns the partition's current offsets. If `waiter` names a shard, its thread is notified of the next change.
    pub fn ends(&self, waiter: Option<u32>) -> Result<Ends, Broken> {
        let mut tail = self.tail.lock();
        let ServedOffsets { log_start, high_watermark, last_stable, .. } =
            tail.offsets_since(&self.first_offsets).or(Err(Broken))?;
        waiter.into_iter().for_each(|shard| tail.notify_on_change(shard));
        Ok(Ends { log_start, high_watermark, last_stable })
    }

    /// Returns batches from `from` on, or `None` if the tail cannot provide them. That includes a committed read where there may
    /// be aborted transactions. The batches' ring memory is *leased*, and so not reused, until `Links::release_leases`.
    pub fn read(&self, links: &mut Links, from: Offset, size_max: usize) -> Option<Payload> {
        let slices = {
            let mut tail = self.tail.lock();
            let offsets = tail.offsets_since(&self.first_offsets).ok()?;
            if from < offsets.local_start || (self.is_committed && from < offsets.aborted_end) {
                return None;
            }
            tail.batches(from..offsets.end(self.is_committed), size_max, links.ring_floors(self.key.shard))
        };
        let last = slices.last().filter(|_| links.lease(self.key.shard, &slices))?;
        Some(Payload {
            base: slices[0].base,
            next: last.next,
            leader_epoch: BatchHeader::parse(last.slice.bytes()).ok()?.leader_epoch,
            size: slices.iter().map(|hot| hot.slice.size()).sum(),
            bytes: Bytes::Ring(slices.into_iter().map(|hot| hot.slice).collect()),
        })
    }
}

//! Channels from this thread's connections to the shards of all threads: batches go out through rings, and append results
//! come back through mailboxes.

use super::mailbox::{AppendResult, Mailbox};
use super::pending_ops::origin_shard_of;
use crate::io::prefetch;
use crate::protocol::records::masked::Masked;
use crate::ring::{Claim, RingWriter};
use crate::storage::types::Acks;
use crate::storage::FLAG_ACKS_LEADER;
use std::sync::Arc;

/// The channel to one thread: its shard's batch ring and its mailbox.
pub struct Link {
    /// The ring into the shard. This thread's JavaScript also writes to it, and the two writers alternate.
    ring: RingWriter,
    mailbox: Arc<Mailbox>,
    /// Append results to deliver to that thread's mailbox at the next wake-up.
    results: Vec<AppendResult>,
    /// The shard is asleep and has batches to read.
    needs_wakeup: bool,
    /// JavaScript is sending the shard a batch too large for any ring, and only JavaScript knows which batches may overtake it.
    is_paused: bool,
}

impl Link {
    #[must_use]
    pub fn new(ring: RingWriter, mailbox: Arc<Mailbox>) -> Self {
        Self { ring, mailbox, results: Vec::new(), needs_wakeup: false, is_paused: false }
    }

    pub fn set_paused(&mut self, is_paused: bool) {
        self.is_paused = is_paused;
    }

    /// Claims a ring slot. Returns `None` if the ring is full, or if JavaScript is waiting for space and so has priority.
    pub fn claim(&mut self, size: usize) -> Option<Claim> {
        if self.is_paused || !self.ring.resume() {
            return None;
        }
        let claim = self.ring.claim(size);
        if claim.is_err() {
            // Only JavaScript's writer waits for free space.
            self.ring.stop_waiting();
        }
        claim.ok()
    }

    pub fn abort(&mut self, claim: Claim) {
        self.ring.abort(claim);
    }

    /// Copies the batch into the claimed slot and publishes it.
    pub fn publish(&mut self, claim: Claim, batch: Masked, handle: u32, acks: Acks, request_id: u64) {
        claim.payload().modify(|slot| copy_to_cold(batch, slot));
        let flags = if acks == Acks::Leader { FLAG_ACKS_LEADER } else { 0 };
        self.needs_wakeup |= self.ring.publish(claim, handle, flags, request_id);
    }
}

/// Copies with explicit prefetching. The slot was last touched a full ring cycle ago, and the hardware prefetcher fetches
/// too little at a time and restarts at every page boundary.
fn copy_to_cold(batch: Masked, slot: &mut [u8]) {
    const STRIDE: usize = 512;
    const AHEAD: usize = 2048;
    let size = slot.len();
    let stride_at = |at: usize| at.min(size)..(at + STRIDE).min(size);
    for at in (0..size).step_by(STRIDE) {
        prefetch(&slot[stride_at(at + AHEAD)]);
        batch.slice(stride_at(at)).copy_to(&mut slot[at..]);
    }
}

pub struct Links {
    /// The shard of this thread.
    pub local_shard: u32,
    by_shard: Vec<Link>,
}

impl Links {
    #[must_use]
    pub fn new(local_shard: u32, by_shard: Vec<Link>) -> Self {
        Self { local_shard, by_shard }
    }

    pub fn to(&mut self, shard: u32) -> &mut Link {
        &mut self.by_shard[shard as usize]
    }

    /// Whether JavaScript is waiting on none of the links, so that an eligible request can be expected to start on the fast
    /// path.
    #[must_use]
    pub fn are_free(&self) -> bool {
        self.by_shard.iter().all(|link| !link.is_paused && !link.ring.has_waiter())
    }

    /// Moves the results that other threads delivered since the last call into `results`, which must be empty.
    pub fn take_results(&self, results: &mut Vec<AppendResult>) {
        self.by_shard[self.local_shard as usize].mailbox.take(results);
    }

    /// Queues an append result for the thread that issued the request.
    pub fn queue_result(&mut self, result: AppendResult) {
        self.to(origin_shard_of(result.request_id)).results.push(result);
    }

    pub fn wake_local(&mut self) {
        self.by_shard[self.local_shard as usize].mailbox.doorbell().ring();
    }

    /// Wakes each thread once for all batches and results queued since the last call. Waking another thread costs more than
    /// handling a batch.
    pub fn wake_others(&mut self) {
        for (link, shard) in self.by_shard.iter_mut().zip(0..) {
            let needs_wakeup = std::mem::take(&mut link.needs_wakeup) && shard != self.local_shard;
            if !link.results.is_empty() {
                link.mailbox.put(&mut link.results);
            } else if needs_wakeup {
                link.mailbox.doorbell().ring();
            }
        }
    }
}

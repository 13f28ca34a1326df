//! This thread's channels to every *shard*, that is, to each data thread's share of the node's partitions, including its own. The
//! *fast path*, the native code that serves routine requests, uses them because a connection may name any partition. These links
//! are in shared memory, and are unrelated to the TCP links between nodes.
//!
//! - Batches go into the shard's *ring*, a circular buffer. A writer *claims* a slot, copies the batch in, and publishes it.
//! - Other messages go into the shard's *mailbox*. Its *doorbell*, an eventfd, wakes the thread. `wake_others` rings it once for
//!   everything that has been queued.
//! - Consumers read a partition's *tail*: the offsets and the ring positions of the newest batches, which the shard publishes.
//!   They send those batches straight from the ring, under a *lease* that keeps the memory from being reused.

use super::mailbox::{Mailbox, Message};
use super::tails::{PartitionKey, PublishedTail, ShardTails};
use crate::io::prefetch;
use crate::protocol::records::masked::Masked;
use crate::push::Hub;
use crate::ring::{Claim, LeaseHolder, RingWriter};
use crate::storage::HotBatch;
use std::sync::Arc;

/// How soon a sleeping shard has to read the batches in a ring, in ascending order of urgency.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Wakeup {
    #[default]
    None,
    /// When the journal write in flight completes, if there is one. The batches that arrive until then share one wake-up and
    /// the next write.
    AfterJournalWrite,
    Now,
}

/// The channel to one thread: its shard's batch ring and its mailbox.
pub struct Link {
    /// The ring into the shard. All threads write to it.
    ring: RingWriter,
    mailbox: Arc<Mailbox>,
    /// This thread's lease on each ring of the shard, in the store's order.
    leases: Vec<LeaseHolder>,
    /// Messages to deliver to that thread's mailbox at the next wake-up. For this thread, those still to be handled.
    outbox: Vec<Message>,
    wakeup: Wakeup,
    /// JavaScript is sending the shard a batch too large for any ring, and only JavaScript knows which batches may overtake it.
    is_paused: bool,
}

impl Link {
    #[must_use]
    pub fn new(ring: RingWriter, mailbox: Arc<Mailbox>, leases: Vec<LeaseHolder>) -> Self {
        Self { ring, mailbox, leases, outbox: Vec::new(), wakeup: Wakeup::None, is_paused: false }
    }

    pub fn set_paused(&mut self, is_paused: bool) {
        self.is_paused = is_paused;
    }

    /// Claims a ring slot. Returns `None` if the ring is full, or if JavaScript is waiting for space and so has priority.
    pub fn claim(&mut self, size: usize) -> Option<Claim> {
        (!self.is_paused).then(|| self.ring.try_claim(size)).flatten()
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
    /// The batches and messages that were sent to other threads.
    pub messages_count: u64,
    by_shard: Vec<Link>,
    /// The shard and the ring of each lease that is held.
    leased: Vec<(u32, u32)>,
    /// One bit for each shard that may have to be woken, so that a run does not visit every link.
    touched: u64,
    /// The rings of this thread's shard may hold batches that its store has not read.
    has_local_batches: bool,
}

impl Links {
    #[must_use]
    pub fn new(local_shard: u32, by_shard: Vec<Link>) -> Self {
        assert!(by_shard.len() <= u64::BITS as usize, "a tail has one bit for each thread");
        Self { local_shard, messages_count: 0, by_shard, leased: Vec::new(), touched: 0, has_local_batches: false }
    }

    /// Copies the batch into the claimed slot of the ring to the partition's shard, and publishes it.
    pub(super) fn publish(
        &mut self,
        key: PartitionKey,
        mut claim: Claim,
        batch: Masked,
        flags: u32,
        request_id: u64,
        wakeup: Wakeup,
    ) {
        self.has_local_batches |= key.shard == self.local_shard;
        claim.fill(|slot| copy_to_cold(batch, slot));
        self.messages_count += u64::from(key.shard != self.local_shard);
        let link = self.to(key.shard);
        let is_asleep = link.ring.publish(claim, key.handle, flags, request_id);
        if is_asleep {
            link.wakeup = link.wakeup.max(wakeup);
        }
    }

    /// Gives up a claimed slot. The shard reads its ring in order, so this can unblock batches that other threads have published
    /// behind the slot. The shard may then have to be woken.
    pub(super) fn abort(&mut self, shard: u32, claim: Claim) {
        self.has_local_batches |= shard == self.local_shard;
        let link = self.to(shard);
        if link.ring.abort(claim) {
            link.wakeup = Wakeup::Now;
        }
    }

    /// Takes note of the batches that other threads have written for this shard without ringing the doorbell.
    pub(super) fn take_deferred_batches(&mut self) {
        self.has_local_batches |= self.local_mailbox().take_deferred_batches();
    }

    pub(super) fn has_local_batches(&self) -> bool {
        self.has_local_batches
    }

    /// Returns true if the caller must let the store read its rings.
    pub(super) fn take_local_batches(&mut self) -> bool {
        std::mem::take(&mut self.has_local_batches)
    }

    pub fn to(&mut self, shard: u32) -> &mut Link {
        self.touched |= 1 << shard;
        &mut self.by_shard[shard as usize]
    }

    /// Whether JavaScript is waiting on none of the links, so that an eligible request can be expected to start on the fast
    /// path.
    #[must_use]
    pub fn are_free(&self) -> bool {
        self.by_shard.iter().all(|link| !link.is_paused && !link.ring.is_waiting())
    }

    pub(super) fn clear(&mut self) {
        *self = Self { messages_count: self.messages_count, ..Self::new(self.local_shard, Vec::new()) };
    }

    pub(super) fn is_empty(&self) -> bool {
        self.by_shard.is_empty()
    }

    pub(super) fn hub(&self) -> Arc<Hub> {
        Arc::clone(&self.by_shard[0].mailbox.hub)
    }

    pub(super) fn tails(&self, shard: u32) -> &Arc<ShardTails> {
        &self.by_shard[shard as usize].mailbox.tails
    }

    pub(super) fn tail(&self, key: PartitionKey) -> Option<Arc<PublishedTail>> {
        self.tails(key.shard).get(key.handle)
    }

    /// Returns a function from the number of one of the shard's rings to its *floor*, the position below which its memory may
    /// have been reused.
    pub(super) fn ring_floors(&self, shard: u32) -> impl Fn(u32) -> u64 + '_ {
        move |ring| self.by_shard[shard as usize].leases[ring as usize].floor()
    }

    /// Protects the slices until `release_leases`. Returns false if one of them may already have been overwritten.
    pub(super) fn lease(&mut self, shard: u32, slices: &[HotBatch]) -> bool {
        slices.iter().all(|slice| {
            let lease = &mut self.by_shard[shard as usize].leases[slice.ring as usize];
            if lease.held().is_none() {
                self.leased.push((shard, slice.ring));
            }
            lease.extend_to(slice.ring_position).is_ok()
        })
    }

    pub(super) fn release_leases(&mut self) {
        for (shard, ring) in self.leased.drain(..) {
            self.by_shard[shard as usize].leases[ring as usize].release();
        }
    }

    /// Queues a message for the thread of a shard, which may be this thread.
    pub(super) fn send(&mut self, shard: u32, message: Message) {
        self.messages_count += u64::from(shard != self.local_shard);
        self.to(shard).outbox.push(message);
    }

    /// Makes the messages from other threads available to `take_messages`.
    pub(super) fn receive(&mut self) {
        let Link { mailbox, outbox, .. } = self.to(self.local_shard);
        mailbox.take(outbox);
        // The doorbell also rings for batches.
        self.has_local_batches = true;
    }

    /// Moves the messages for this thread into `messages`. Returns false if there are none.
    pub(super) fn take_messages(&mut self, messages: &mut Vec<Message>) -> bool {
        messages.append(&mut self.to(self.local_shard).outbox);
        !messages.is_empty()
    }

    pub(super) fn local_mailbox(&self) -> &Mailbox {
        &self.by_shard[self.local_shard as usize].mailbox
    }

    pub fn wake_local(&mut self) {
        self.local_mailbox().doorbell().ring();
    }

    /// Wakes each thread once for all batches and messages queued since the last call. Waking another thread costs more than
    /// handling a batch.
    pub fn wake_others(&mut self) {
        self.touched &= !(1 << self.local_shard);
        while self.touched != 0 {
            let link = &mut self.by_shard[self.touched.trailing_zeros() as usize];
            self.touched &= self.touched - 1;
            let wakeup = std::mem::take(&mut link.wakeup);
            if !link.outbox.is_empty() {
                link.mailbox.put(&mut link.outbox);
            } else if wakeup == Wakeup::Now || (wakeup == Wakeup::AfterJournalWrite && !link.mailbox.defer_batches()) {
                link.mailbox.doorbell().ring();
            }
        }
    }
}

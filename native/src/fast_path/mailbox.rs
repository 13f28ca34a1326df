//! Carries messages between the threads of the *fast path*, the native code that serves routine requests without JavaScript.
//!
//! Each data thread has its own connections and one *shard*, its share of the node's partitions. A connection may use a partition
//! of any shard. Its batches travel there through a *ring* in shared memory. Everything else, such as the result of an append, is
//! a `Message` in the receiving thread's `Mailbox`. The sender then rings the mailbox's *doorbell*, an eventfd that wakes the
//! owner. A shard also publishes each partition's *tail*, its offsets and newest batches, for all threads to read (`tails.rs`).
//!
//! Waking a thread costs a system call, which is wasted if it will soon run anyway. So while the owner waits for a write to its
//! journal, a thread that has put batches in its rings only sets a flag (`defer_batches`). The owner sees the flag in its next
//! *run*, that is, the next time that its event loop calls the fast path.

use super::lookups::{Lookup, LookupResult};
use super::rejection::Outcome;
use super::tails::{PartitionKey, ShardTails};
use crate::io::{Doorbell, IoResult, lock};
use crate::push::Hub;
use std::sync::atomic::{AtomicU8, Ordering};
use std::sync::{Arc, Mutex};

/// The result of appending one batch.
#[derive(Debug)]
pub struct AppendResult {
    pub request_id: u64,
    pub outcome: Outcome,
    /// The log start offset at the time of the result.
    pub log_start: u64,
}

#[derive(Debug)]
pub enum Message {
    Appended(AppendResult),
    /// A tail that the receiving thread waits for has changed.
    Advanced(PartitionKey),
    /// The readers of a partition's tail have changed: a thread has started or stopped reading it for subscribers, or a follower
    /// has its first fetch. `handle` is the partition's number in its shard.
    ReadersChanged {
        handle: u32,
    },
    /// Asks the shard where some batches are (`lookups.rs`). It answers with `LookedUp`.
    Lookup {
        request_id: u64,
        lookup: Lookup,
    },
    LookedUp {
        request_id: u64,
        result: LookupResult,
    },
}

/// A journal write is in flight, so the owning thread will run again without a doorbell.
const AWAITS_JOURNAL: u8 = 1;
/// Another thread has written batches into the owner's rings, and may not have rung the doorbell.
const HAS_BATCHES: u8 = 2;

/// Any thread may put messages, and only the owning thread takes them. Their number is bounded by the appends and lookups in
/// flight, plus one for each awaited partition.
pub struct Mailbox {
    messages: Mutex<Vec<Message>>,
    doorbell: Arc<Doorbell>,
    /// Both flags share one atomic, so that no wake-up is lost: either the owner sees `HAS_BATCHES`, or the other thread sees
    /// that `AWAITS_JOURNAL` has ended and rings the doorbell.
    flags: AtomicU8,
    /// What the owning thread's shard has published.
    pub(super) tails: Arc<ShardTails>,
    /// The state that all threads share for filtered subscriptions and tables. Only the first shard's hub is used.
    pub(super) hub: Arc<Hub>,
}

impl Mailbox {
    pub fn new() -> IoResult<Self> {
        Ok(Self {
            messages: Mutex::default(),
            doorbell: Arc::new(Doorbell::new()?),
            flags: AtomicU8::new(0),
            tails: Arc::default(),
            hub: Arc::default(),
        })
    }

    /// Wakes the owning thread's native code, both for messages in this mailbox and for batches in its rings.
    #[must_use]
    pub fn doorbell(&self) -> &Arc<Doorbell> {
        &self.doorbell
    }

    /// Moves all of `messages` into the mailbox and rings the doorbell.
    pub(super) fn put(&self, messages: &mut Vec<Message>) {
        lock(&self.messages).append(messages);
        self.doorbell.ring();
    }

    /// Moves the mailbox's contents to the end of `messages`.
    pub(super) fn take(&self, messages: &mut Vec<Message>) {
        messages.append(&mut lock(&self.messages));
    }

    /// Notes that the owner's rings have new batches. Returns true if the owner is certain to run again and see that. Otherwise
    /// the caller must ring the doorbell.
    pub(super) fn defer_batches(&self) -> bool {
        self.flags.fetch_or(HAS_BATCHES, Ordering::AcqRel) & AWAITS_JOURNAL != 0
    }

    /// Called by the owner at the start of a run. Returns true if it must read its rings.
    pub(super) fn take_deferred_batches(&self) -> bool {
        self.flags.swap(0, Ordering::AcqRel) & HAS_BATCHES != 0
    }

    /// Called by the owner at the end of a run that leaves a journal write in flight.
    pub(super) fn set_awaits_journal(&self) {
        self.flags.fetch_or(AWAITS_JOURNAL, Ordering::AcqRel);
    }
}

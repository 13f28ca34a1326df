//! Carries messages between the fast paths of different threads.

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
    /// The tail's count of feeds has changed, or a follower has its first fetch.
    ReadersChanged {
        handle: u32,
    },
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
    /// One word, so that either the owner sees `HAS_BATCHES` or the other thread sees that `AWAITS_JOURNAL` has ended.
    flags: AtomicU8,
    /// What the owning thread's shard has published.
    pub(super) tails: Arc<ShardTails>,
    /// All threads use that of the first shard.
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

    /// Leaves new batches for the owner's next run. Returns false if none is certain, so that the caller must ring the doorbell.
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

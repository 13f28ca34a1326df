//! Carries messages between the fast paths of different threads.

use super::lookups::{Lookup, LookupResult};
use super::rejection::Outcome;
use super::tails::{PartitionKey, ShardTails};
use crate::io::{Doorbell, IoResult};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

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
    Lookup {
        request_id: u64,
        lookup: Lookup,
    },
    LookedUp {
        request_id: u64,
        result: LookupResult,
    },
}

/// Any thread may put messages, and only the owning thread takes them. Their number is bounded by the appends and lookups in
/// flight, plus one for each awaited partition.
pub struct Mailbox {
    messages: Mutex<Vec<Message>>,
    doorbell: Arc<Doorbell>,
    /// What the owning thread's shard has published.
    pub(super) tails: Arc<ShardTails>,
}

impl Mailbox {
    pub fn new() -> IoResult<Self> {
        Ok(Self { messages: Mutex::default(), doorbell: Arc::new(Doorbell::new()?), tails: Arc::default() })
    }

    /// Wakes the owning thread's native code, both for messages in this mailbox and for batches in its rings.
    #[must_use]
    pub fn doorbell(&self) -> &Arc<Doorbell> {
        &self.doorbell
    }

    /// Moves all of `messages` into the mailbox and rings the doorbell.
    pub(super) fn put(&self, messages: &mut Vec<Message>) {
        self.lock().append(messages);
        self.doorbell.ring();
    }

    /// Moves the mailbox's contents to the end of `messages`.
    pub(super) fn take(&self, messages: &mut Vec<Message>) {
        messages.append(&mut self.lock());
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Message>> {
        self.messages.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

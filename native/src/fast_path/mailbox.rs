//! Returns append results across threads. A shard puts each result into the mailbox of the thread whose connection sent the
//! batch.

use super::rejection::Outcome;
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

/// Any thread may put results, and only the owning thread takes them. The size is bounded by the owner's in-flight requests.
pub struct Mailbox {
    results: Mutex<Vec<AppendResult>>,
    doorbell: Arc<Doorbell>,
}

impl Mailbox {
    pub fn new() -> IoResult<Self> {
        Ok(Self { results: Mutex::default(), doorbell: Arc::new(Doorbell::new()?) })
    }

    /// Wakes the owning thread's native code, both for results in this mailbox and for batches in its rings.
    #[must_use]
    pub fn doorbell(&self) -> &Arc<Doorbell> {
        &self.doorbell
    }

    /// Moves all of `results` into the mailbox and rings the doorbell.
    pub fn put(&self, results: &mut Vec<AppendResult>) {
        self.lock().append(results);
        self.doorbell.ring();
    }

    /// Swaps the mailbox's contents with `results`, which must be empty and whose allocation is reused.
    pub fn take(&self, results: &mut Vec<AppendResult>) {
        std::mem::swap(&mut *self.lock(), results);
    }

    fn lock(&self) -> MutexGuard<'_, Vec<AppendResult>> {
        self.results.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

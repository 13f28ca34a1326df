//! What became of batches that a thread's connections gave to the logs of other threads: those put it here, and the thread takes it.

use super::refusal::Outcome;
use crate::io::{Doorbell, IoResult};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Of one batch.
#[derive(Debug)]
pub struct Told {
    pub ticket: u64,
    pub outcome: Outcome,
    /// As it was then.
    pub log_start: u64,
    /// Where it ends in its segment, if it is the last one that is stable.
    pub end_position: Option<u64>,
}

/// Owned by: its thread, which alone takes. Anybody puts. It has as much as requests of its thread are under way at most.
pub struct Mailbox {
    told: Mutex<Vec<Told>>,
    doorbell: Arc<Doorbell>,
}

impl Mailbox {
    pub fn new() -> IoResult<Self> {
        Ok(Self { told: Mutex::default(), doorbell: Arc::new(Doorbell::new()?) })
    }

    /// Wakes the native half of its thread: for what is put here, and for batches in its rings.
    #[must_use]
    pub fn doorbell(&self) -> &Arc<Doorbell> {
        &self.doorbell
    }

    /// All of it.
    pub fn put(&self, told: &mut Vec<Told>) {
        self.lock().append(told);
        self.doorbell.ring();
    }

    /// `told` is empty, and its memory is used for what comes next.
    pub fn take(&self, told: &mut Vec<Told>) {
        std::mem::swap(&mut *self.lock(), told);
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Told>> {
        self.told.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

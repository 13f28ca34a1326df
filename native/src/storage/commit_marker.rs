//! Decides when the write-ahead journal gets a *commit marker*: an empty write whose header records the previous write as durable
//! (durability.md rule 6). It is unrelated to a transaction's marker.
//!
//! Every write's header does that for earlier writes, so only the last one lacks the proof. If that one were damaged, recovery
//! would take it for a write that a power cut left incomplete, and silently drop acknowledged batches. So a marker is written
//! when the journal goes idle, or when the store goes *offline* after a disk failure.

use super::JournalTag;
use super::environment::Environment;
use crate::storage::journal::writer::Journal;

#[derive(Default)]
pub struct CommitMarker {
    /// When the journal last acknowledged an entry.
    last_write_ms: u64,
}

impl CommitMarker {
    pub fn on_journal_write(&mut self, now_ms: u64) {
        self.last_write_ms = now_ms;
    }

    /// Drops the delay of the pending marker, for shutdown.
    pub fn expedite(&mut self) {
        self.last_write_ms = 0;
    }

    pub fn write_if_due(&self, env: &mut Environment, journal: &mut Journal<JournalTag>) {
        if self.deadline_ms(env, journal).is_some_and(|due_ms| env.now.monotonic_ms >= due_ms) {
            journal.write_commit_marker(env.io.as_mut(), env.now.monotonic_ms);
        }
    }

    /// When the next commit marker is due, if one is needed. An offline store writes it immediately, even with entries still
    /// queued: its disk is the most likely to corrupt data, and no later write will serve as the marker. A marker uses
    /// journal space and frees none.
    pub fn deadline_ms(&self, env: &Environment, journal: &Journal<JournalTag>) -> Option<u64> {
        let delay_ms = if env.offline.is_some() { 0 } else { env.config.commit_marker_delay_ms };
        let is_wanted = (env.offline.is_some() || journal.is_idle()) && journal.needs_commit_marker();
        is_wanted.then_some(self.last_write_ms + delay_ms)
    }
}

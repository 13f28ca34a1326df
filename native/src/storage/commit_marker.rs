//! Writes a commit marker for the last acknowledged journal write when the journal goes idle (DURABILITY.md rule 6). Without
//! one, recovery could mistake corruption of that write for a torn write.

use super::Store;

impl Store {
    pub(super) fn write_commit_marker_if_due(&mut self) {
        if self.commit_marker_due_ms().is_some_and(|due_ms| self.now.monotonic_ms >= due_ms) {
            self.journal.write_commit_marker(self.io.as_mut());
        }
    }

    /// When the next commit marker is due, if one is needed. An offline store writes it immediately, even with entries still
    /// queued: its disk is the most likely to corrupt data, and no later write will serve as the marker. A marker uses
    /// journal space and frees none.
    pub(super) fn commit_marker_due_ms(&self) -> Option<u64> {
        let delay_ms = if self.offline.is_some() { 0 } else { self.config.commit_marker_delay_ms };
        let is_wanted = (self.offline.is_some() || self.journal.is_idle()) && self.journal.needs_commit_marker();
        is_wanted.then_some(self.last_journal_write_ms + delay_ms)
    }
}

//! Detects when the drive's bandwidth is what limits a shard, and chooses from that which batches bypass the journal (decision
//! 0037). A *shard* is one thread's share of the node's partitions, with one write-ahead *journal* for all of them.
//!
//! A batch is normally written twice: to the journal, and later to its partition's segment file. A *direct append* writes it only
//! to the segment, and syncs that. This saves bandwidth but costs CPU and latency, so by default it is used only if a partition
//! has at least 384 KiB in one journal write. When the drive is the limit, 24 KiB is enough. The store's event loop reports the
//! journal's load to `observe`, and `writeback/direct_append.rs` asks for `direct_append_size_min`.
//!
//! The journal has a *backlog* while a write has been in flight for 20 ms and at least 256 KiB are unacknowledged, or while 16
//! MiB are. The drive counts as the limit during a *standing backlog*: when there has been a backlog for more than a third of the
//! recent time. A level measures that. It rises by 2 for each millisecond with a backlog, falls by 1 for each without, and stops
//! at 500. The backlog is standing from 100 on. So it starts after 50 ms of unbroken backlog, and ends at most about 400 ms after
//! the last.
//!
//! Simpler signs would mislead:
//!
//! - A journal that is always busy may just have many small writes. Their producers wait for the drive's latency, and saving
//!   bandwidth would not help them.
//! - A queue that is never empty may be due to busy cores. Direct appends would then slow the journal, which would keep the queue
//!   from emptying.
//! - A write also looks slow if the shard's thread waits for a core before it sees the result, so that time does not count.
//! - A single slow sync says nothing about the next.

use super::journal::writer::JournalLoad;

#[derive(Clone, Copy, Debug)]
pub struct BacklogConfig {
    /// A journal write counts as a backlog if it takes this long, while this many bytes are unacknowledged.
    pub write_ms_min: u64,
    pub size_min: usize,
    /// From this many unacknowledged bytes on, a write counts however fast it is.
    pub large_size_min: usize,
    /// How long a backlog must last to be a standing one.
    pub duration_ms: u64,
    /// A partition's batches in one journal write are appended directly if they have at least this many bytes. From this size on,
    /// that costs no more CPU than writing them twice.
    pub direct_append_size_min: usize,
    /// Replaces `direct_append_size_min` under a standing backlog. Below this size, the file system's metadata writes and the
    /// partly filled blocks cost more bandwidth than is saved.
    pub backlogged_direct_append_size_min: usize,
}

impl BacklogConfig {
    /// Every batch goes through the journal.
    #[cfg(any(test, feature = "testing"))]
    pub const NO_DIRECT_APPENDS: Self = Self::fixed(usize::MAX);

    /// Direct appends start at this size, and no backlog is ever a standing one.
    #[cfg(any(test, feature = "testing"))]
    #[must_use]
    pub const fn fixed(size: usize) -> Self {
        Self {
            write_ms_min: 0,
            size_min: usize::MAX,
            large_size_min: usize::MAX,
            duration_ms: 1,
            direct_append_size_min: size,
            backlogged_direct_append_size_min: size,
        }
    }
}

impl Default for BacklogConfig {
    fn default() -> Self {
        // The cluster simulator's clients write little, so it needs lower thresholds to exercise direct appends.
        let (scale, write_ms_min, duration_ms) = if cfg!(feature = "simulation") { (16, 0, 1) } else { (1, 20, 50) };
        Self {
            write_ms_min,
            size_min: (256 << 10) / scale,
            large_size_min: 16 << 20,
            duration_ms,
            direct_append_size_min: (384 << 10) / scale,
            backlogged_direct_append_size_min: (24 << 10) / scale,
        }
    }
}

/// The level rises by this much for each millisecond with a backlog, and falls by one for each without.
const RISE: u64 = 2;
/// The highest level, as a multiple of the level at which a backlog becomes standing. The margin keeps a long backlog standing
/// while its producers pause briefly.
const LEVEL_MAX_FACTOR: u64 = 5;

/// A leaky bucket of the time that the journal has had a backlog.
pub struct Backlog {
    config: BacklogConfig,
    level: u64,
    /// When `observe` was last called, and the load that it was given. That load is assumed to last until the next call.
    observed_ms: u64,
    load: Option<JournalLoad>,
    /// The time with a backlog has been counted up to here.
    counted_ms: u64,
    /// When the thread's total wait for a core was last read, and its value.
    delay_read_ms: u64,
    run_delay_ms: u64,
}

impl Backlog {
    #[must_use]
    pub fn new(config: BacklogConfig) -> Self {
        Self { config, level: 0, observed_ms: 0, load: None, counted_ms: 0, delay_read_ms: 0, run_delay_ms: 0 }
    }

    /// Updates the level. Call this whenever the journal's load may have changed. `load` has the unacknowledged bytes and the
    /// start of the oldest write in flight, and is `None` if the journal is idle. `run_delay_ms` returns the total time for which
    /// this thread has waited for a core.
    pub fn observe(&mut self, now_ms: u64, load: Option<JournalLoad>, run_delay_ms: impl FnOnce() -> u64) {
        let BacklogConfig { write_ms_min, size_min, large_size_min, .. } = self.config;
        let is_backlog = |load: &JournalLoad| {
            load.size >= large_size_min || (load.size >= size_min && now_ms >= load.submitted_ms + write_ms_min)
        };
        let slow = std::mem::replace(&mut self.load, load).filter(is_backlog);
        // Reading the delay takes system calls, so it is done only when a large write may soon need it.
        let is_delay_old = load.is_some_and(|load| load.size >= size_min) && now_ms > self.delay_read_ms + write_ms_min;
        let mut starved_ms = 0;
        if is_delay_old || (slow.is_some() && now_ms > self.counted_ms) {
            let total_ms = run_delay_ms();
            starved_ms = total_ms.saturating_sub(std::mem::replace(&mut self.run_delay_ms, total_ms));
            self.delay_read_ms = now_ms;
        }
        // A write turns out to be slow only after a while, and then all of its time counts. The extra 1 makes up for the fall
        // below, which is applied to all elapsed time.
        if let Some(JournalLoad { submitted_ms, .. }) = slow {
            self.level += (RISE + 1) * now_ms.saturating_sub(submitted_ms.max(self.counted_ms) + starved_ms);
            self.counted_ms = now_ms;
        }
        let elapsed_ms = now_ms.saturating_sub(std::mem::replace(&mut self.observed_ms, now_ms));
        self.level = self.level.saturating_sub(elapsed_ms).min(LEVEL_MAX_FACTOR * self.standing_level());
    }

    fn standing_level(&self) -> u64 {
        RISE * self.config.duration_ms
    }

    #[must_use]
    pub fn is_standing(&self) -> bool {
        self.level >= self.standing_level()
    }

    /// When a standing backlog ends if the journal stays idle.
    #[must_use]
    pub fn deadline_ms(&self) -> Option<u64> {
        (self.level > 0 && self.is_standing() && self.load.is_none())
            .then(|| self.observed_ms + self.level - self.standing_level() + 1)
    }

    #[must_use]
    pub fn direct_append_size_min(&self) -> usize {
        match self.is_standing() {
            true => self.config.backlogged_direct_append_size_min,
            false => self.config.direct_append_size_min,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Repeats one journal write of `write_ms`, with this many unacknowledged bytes, and then a pause. Returns whether a standing
    /// backlog was ever seen after the first five seconds, and whether it always was.
    fn standing(size: usize, write_ms: u64, pause_ms: u64) -> (bool, bool) {
        let mut backlog = Backlog::new(BacklogConfig::default());
        let observe = |now_ms: u64| {
            let age_ms = now_ms % (write_ms + pause_ms);
            backlog.observe(now_ms, (age_ms < write_ms).then_some(JournalLoad { size, submitted_ms: now_ms - age_ms }), || 0);
            backlog.is_standing()
        };
        let seen: Vec<bool> = (0..10_000).map(observe).collect();
        (seen[5000..].contains(&true), !seen[5000..].contains(&false))
    }

    #[test]
    fn a_backlog_stands_if_large_writes_are_slow_for_much_of_the_time() {
        assert_eq!(standing(5 << 20, 80, 0), (true, true), "a slow drive");
        assert_eq!(standing(5 << 20, 50, 50), (true, true), "a drive whose quota is used up in half of each period");
        assert_eq!(standing(32 << 20, 8, 0), (true, true), "a fast drive with a long queue");
        assert_eq!(standing(5 << 20, 8, 0), (false, false), "busy cores");
        assert_eq!(standing(5 << 20, 30, 200), (false, false), "an occasional slow sync");
        assert_eq!(standing(64 << 10, 80, 0), (false, false), "small writes on a drive with a high latency");
    }

    #[test]
    fn a_thread_that_waits_for_a_core_is_not_taken_for_a_slow_disk() {
        for (starved_percent, is_standing) in [(10, true), (80, false)] {
            let mut backlog = Backlog::new(BacklogConfig::default());
            for now_ms in (0..5000).step_by(30) {
                backlog.observe(now_ms, Some(JournalLoad { size: 1 << 20, submitted_ms: now_ms }), || {
                    now_ms * starved_percent / 100
                });
            }
            assert_eq!(backlog.is_standing(), is_standing);
        }
    }

    #[test]
    fn a_long_backlog_ends_at_its_deadline_within_half_a_second() {
        let mut backlog = Backlog::new(BacklogConfig::default());
        backlog.observe(0, Some(JournalLoad { size: 1 << 20, submitted_ms: 0 }), || 0);
        backlog.observe(3_600_000, None, || 0);
        assert_eq!((backlog.direct_append_size_min(), backlog.deadline_ms()), (24 << 10, Some(3_600_401)));
        backlog.observe(3_600_401, None, || 0);
        assert_eq!((backlog.direct_append_size_min(), backlog.deadline_ms()), (384 << 10, None));
    }
}

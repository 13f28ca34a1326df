//! Tells whether the drive is what limits a shard, and from that how large a direct append must be to pay (decision 0037).
//!
//! A drive that keeps up empties the journal's queue again and again, and a burst or a slow sync fills it only for a moment. A
//! drive that is the limit leaves a *standing backlog*. Small writes that overlap do not count as one, however busy they keep the
//! journal: their producers wait for the drive's latency, which a direct append would raise, and not for its bandwidth.

#[derive(Clone, Copy, Debug)]
pub struct BacklogConfig {
    /// Unacknowledged bytes in the journal that count as a backlog.
    pub size_min: usize,
    /// How long a backlog must last to be a standing one.
    pub duration_ms: u64,
    /// A partition's share of a journal write is appended directly from this size on, which costs no more CPU than a second write.
    pub direct_append_size_min: usize,
    /// The same under a standing backlog. Below it, the file system's own writes and the partial blocks outweigh the saving.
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
        Self { size_min: usize::MAX, duration_ms: 1, direct_append_size_min: size, backlogged_direct_append_size_min: size }
    }
}

impl Default for BacklogConfig {
    fn default() -> Self {
        // The cluster simulator's clients write little.
        let (scale, duration_ms) = if cfg!(feature = "simulation") { (16, 1) } else { (1, 50) };
        Self {
            size_min: (256 << 10) / scale,
            duration_ms,
            direct_append_size_min: (384 << 10) / scale,
            backlogged_direct_append_size_min: (24 << 10) / scale,
        }
    }
}

/// Time without a backlog counts this many times as much as time with one, so a backlog must be there for 80 % of the time.
const DRAIN_FACTOR: u64 = 4;
/// The level stops at this many times `duration_ms`. A long backlog then outlasts the pauses that its producers make.
const LEVEL_MAX_FACTOR: u64 = 20;

/// A leaky bucket of the time that the journal has had a backlog.
pub struct Backlog {
    config: BacklogConfig,
    level_ms: u64,
    /// The last observation, which holds until the next.
    observed_ms: u64,
    was_present: bool,
}

impl Backlog {
    #[must_use]
    pub fn new(config: BacklogConfig) -> Self {
        Self { config, level_ms: 0, observed_ms: 0, was_present: false }
    }

    /// Call this whenever the journal's unacknowledged bytes may have changed.
    pub fn observe(&mut self, now_ms: u64, unacknowledged_size: usize) {
        let elapsed_ms = now_ms.saturating_sub(std::mem::replace(&mut self.observed_ms, now_ms));
        self.level_ms = match std::mem::replace(&mut self.was_present, unacknowledged_size >= self.config.size_min) {
            true => (self.level_ms + elapsed_ms).min(LEVEL_MAX_FACTOR * self.config.duration_ms),
            false => self.level_ms.saturating_sub(DRAIN_FACTOR * elapsed_ms),
        };
    }

    #[must_use]
    pub fn is_standing(&self) -> bool {
        self.level_ms >= self.config.duration_ms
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

    /// Repeats a period with this many unacknowledged bytes and one with none. Returns whether a standing backlog was ever seen
    /// in the last half, and whether it always was.
    fn standing(size: usize, busy_ms: u64, idle_ms: u64) -> (bool, bool) {
        let mut backlog = Backlog::new(BacklogConfig::default());
        let observe = |now_ms| {
            backlog.observe(now_ms, if now_ms % (busy_ms + idle_ms) < busy_ms { size } else { 0 });
            backlog.is_standing()
        };
        let seen: Vec<bool> = (0..10_000).map(observe).collect();
        (seen[5000..].contains(&true), !seen[5000..].contains(&false))
    }

    #[test]
    fn a_backlog_stands_if_it_is_large_and_nearly_always_there() {
        assert_eq!(standing(5 << 20, 90, 10), (true, true), "the drive is the limit, and the producer pauses briefly");
        assert_eq!(standing(5 << 20, 2, 1), (false, false), "the drive is idle for a third of the time");
        assert_eq!(standing(5 << 20, 40, 1000), (false, false), "an occasional slow sync");
        assert_eq!(standing(64 << 10, 1, 0), (false, false), "small writes that always overlap");
    }

    #[test]
    fn a_long_backlog_ends_after_a_quarter_of_a_second_without_one() {
        let mut backlog = Backlog::new(BacklogConfig::default());
        backlog.observe(0, 1 << 20);
        backlog.observe(3_600_000, 0);
        assert_eq!(backlog.direct_append_size_min(), 24 << 10);
        backlog.observe(3_600_250, 0);
        assert_eq!(backlog.direct_append_size_min(), 384 << 10);
    }
}

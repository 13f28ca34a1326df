//! Decides which buffered writes the submitting thread performs inline instead of through an io_uring kernel worker.
//!
//! On ext4, io_uring always hands a buffered write to a worker. That costs 60 us from submission to completion, two context
//! switches and an extra wake-up, for a copy that takes a few microseconds. An inline write costs only the copy, but it can block
//! the thread: while the file system commits its journal, when too many pages are dirty, or when a VM's host has to supply pages.
//! So only small writes go inline, and only while no file is being synced. After a write that took longer than its copy should,
//! all writes go to workers for a while (decision 0023). A node with peers forbids inline writes, because its threads must keep
//! responding while its disk hangs (decision 0133).

use std::time::Duration;

/// Larger copies are worth moving to another core.
const SIZE_MAX: u64 = 128 << 10;
/// The most bytes that a shard may copy inline in one tick, that is, between two flushes.
const TICK_SIZE_MAX: u64 = 256 << 10;
/// A copy into warm pages takes less than this. A write that takes longer did more than copy.
const QUICK: Duration = Duration::from_micros(40);
const QUICK_PER_KIB: Duration = Duration::from_micros(1);
const PAUSE_MIN: Duration = Duration::from_millis(1);
const PAUSE_MAX: Duration = Duration::from_millis(64);
/// Consecutive fast writes after which the back-off is reset. On a busy machine, a write is occasionally slow only because
/// its thread was preempted.
const RESET_COUNT: u32 = 4;

/// The inline write policy. It reads no clock: callers pass the time elapsed since an arbitrary fixed point.
pub(in crate::io) struct InlineWrites {
    tick_size: u64,
    syncs: u32,
    quick_count: u32,
    pause: Duration,
    paused_until: Duration,
}

impl InlineWrites {
    pub fn new() -> Self {
        Self { tick_size: 0, syncs: 0, quick_count: 0, pause: PAUSE_MIN, paused_until: Duration::ZERO }
    }

    /// Whether a write may go inline. If so, it is charged to this tick's budget.
    pub fn admits(&mut self, size: u64, now: Duration) -> bool {
        let is_admitted =
            size <= SIZE_MAX && self.tick_size + size <= TICK_SIZE_MAX && self.syncs == 0 && now >= self.paused_until;
        if is_admitted {
            self.tick_size += size;
        }
        is_admitted
    }

    /// Records how long an inline write took.
    pub fn record_duration(&mut self, size: u64, elapsed: Duration, now: Duration) {
        if elapsed <= QUICK + QUICK_PER_KIB * (size >> 10) as u32 {
            self.quick_count += 1;
            if self.quick_count == RESET_COUNT {
                self.pause = PAUSE_MIN;
            }
            return;
        }
        self.quick_count = 0;
        self.paused_until = now + self.pause;
        self.pause = (self.pause * 2).min(PAUSE_MAX);
    }

    pub fn forbid(&mut self) {
        self.paused_until = Duration::MAX;
    }

    pub fn tick_ended(&mut self) {
        self.tick_size = 0;
    }

    pub fn sync_started(&mut self) {
        self.syncs += 1;
    }

    pub fn sync_ended(&mut self) {
        self.syncs -= 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn us(count: u64) -> Duration {
        Duration::from_micros(count)
    }

    #[test]
    fn inline_bytes_are_limited_per_tick() {
        let mut writes = InlineWrites::new();
        assert!(!writes.admits(SIZE_MAX + 1, us(0)), "larger than the limit for one write");
        assert!(writes.admits(SIZE_MAX, us(0)) && writes.admits(SIZE_MAX, us(0)));
        assert!(!writes.admits(1, us(0)), "the tick's budget is used up");
        writes.tick_ended();
        assert!(writes.admits(1, us(0)));
    }

    #[test]
    fn no_inline_writes_during_a_sync() {
        let mut writes = InlineWrites::new();
        writes.sync_started();
        writes.sync_started();
        writes.sync_ended();
        assert!(!writes.admits(1, us(0)));
        writes.sync_ended();
        assert!(writes.admits(1, us(0)));
    }

    #[test]
    fn slow_writes_back_off_exponentially() {
        let mut writes = InlineWrites::new();
        writes.record_duration(1024, us(41), us(1000));
        assert!(writes.admits(1, us(1000)), "each KiB may take an extra microsecond");
        writes.record_duration(1024, us(42), us(1000));
        assert!(!writes.admits(1, us(1999)) && writes.admits(1, us(2000)));
        writes.record_duration(1024, us(42), us(2000));
        assert!(!writes.admits(1, us(3999)) && writes.admits(1, us(4000)));
        (0..20).for_each(|_| writes.record_duration(1024, us(9000), us(5000)));
        assert!(!writes.admits(1, us(68_999)) && writes.admits(1, us(69_000)), "64 ms at most");
    }

    #[test]
    fn fast_writes_reset_the_back_off() {
        let mut writes = InlineWrites::new();
        (0..20).for_each(|_| writes.record_duration(0, us(9000), us(0)));
        (0..RESET_COUNT).for_each(|_| writes.record_duration(0, us(1), us(300_000)));
        writes.record_duration(0, us(9000), us(300_000));
        assert!(!writes.admits(1, us(300_999)) && writes.admits(1, us(301_000)));
    }
}

//! Gives native code the same time as JavaScript. JavaScript passes in its clocks with each tick, but native code also runs
//! between ticks. If the last tick reported 5,000 ms, and 3 ms have passed since, `Clocks::now` returns 5,003 ms.

use crate::io::Instant;
use crate::storage::Now;

/// JavaScript's clocks as it last reported them, extrapolated by the time elapsed since. Used for work done between calls
/// from JavaScript.
#[derive(Clone, Copy)]
pub struct Clocks {
    synced_at: Instant,
    monotonic_ms: f64,
    wall_ms: f64,
}

impl Clocks {
    #[must_use]
    pub fn synced(monotonic_ms: f64, wall_ms: f64) -> Self {
        Self { synced_at: Instant::now(), monotonic_ms, wall_ms }
    }

    #[must_use]
    pub fn now(&self) -> Now {
        let elapsed_ms = self.synced_at.elapsed().as_secs_f64() * 1e3;
        Now { monotonic_ms: (self.monotonic_ms + elapsed_ms) as u64, wall_ms: (self.wall_ms + elapsed_ms) as i64 }
    }

    /// The monotonic clock in microseconds, for latency measurements.
    #[must_use]
    pub fn now_us(&self) -> u64 {
        (self.monotonic_ms * 1e3 + self.synced_at.elapsed().as_secs_f64() * 1e6) as u64
    }
}

//! Limits the rate of the cleaner's I/O (`log.cleaner.io.max.bytes.per.second`). All cleaner threads share one throttle.

use std::time::Duration;

/// How much unused time may be spent later. It lets work between two reads count toward the next one.
const BURST: Duration = Duration::from_millis(100);

#[derive(Debug, Default)]
pub struct Throttle {
    /// When the bytes charged so far are paid for.
    paid_at: Duration,
}

impl Throttle {
    /// Charges `size` bytes and returns how long to wait. `now` is the time since any fixed point.
    pub fn charge(&mut self, size: u64, bytes_per_second: f64, now: Duration) -> Duration {
        let cost = Duration::from_secs_f64(size as f64 / bytes_per_second.max(1.0));
        self.paid_at = self.paid_at.max(now.saturating_sub(BURST)) + cost;
        self.paid_at.saturating_sub(now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waits_add_up_to_the_rate_and_idle_time_is_not_saved_up() {
        let (mut throttle, start) = (Throttle::default(), Duration::from_secs(3600));
        let end = (0..40).fold(start, |now, _| now + throttle.charge(250, 1000.0, now));
        assert_eq!(end - start, Duration::from_secs(10) - BURST);
    }

    #[test]
    fn an_unlimited_rate_never_waits() {
        assert_eq!(Throttle::default().charge(u64::MAX, f64::MAX, Duration::ZERO), Duration::ZERO);
    }
}

//! Limits the rate of the cleaner's I/O (`log.cleaner.io.max.bytes.per.second`). All cleaner threads share one throttle.

use std::time::Duration;

/// How much unused time may be spent later. It lets work between two reads count toward the next one.
const BURST: Duration = Duration::from_millis(100);

#[derive(Debug, Default)]
pub struct CleanerThrottle {
    /// The rate limit. `None` means no limit.
    bytes_per_second: Option<f64>,
    /// When the bytes charged so far are paid for.
    paid_at: Duration,
}

impl CleanerThrottle {
    #[must_use]
    pub fn rate(&self) -> Option<f64> {
        self.bytes_per_second
    }

    /// Sets the limit in bytes per second. A change forgives the debt from the previous rate.
    pub fn set_rate(&mut self, bytes_per_second: Option<f64>) {
        if bytes_per_second != self.bytes_per_second {
            *self = Self { bytes_per_second, paid_at: Duration::ZERO };
        }
    }

    /// Charges `size` bytes and returns how long to wait. `now` is the time since any fixed point.
    pub fn charge(&mut self, size: u64, now: Duration) -> Duration {
        let Some(bytes_per_second) = self.bytes_per_second else { return Duration::ZERO };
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
        let (mut throttle, start) = (CleanerThrottle::default(), Duration::from_secs(3600));
        throttle.set_rate(Some(1000.0));
        let end = (0..40).fold(start, |now, _| now + throttle.charge(250, now));
        assert_eq!(end - start, Duration::from_secs(10) - BURST);
    }

    #[test]
    fn an_unlimited_rate_never_waits() {
        assert_eq!(CleanerThrottle::default().charge(u64::MAX, Duration::ZERO), Duration::ZERO);
    }

    #[test]
    fn a_new_rate_does_not_inherit_the_debt_of_the_old_one() {
        let mut throttle = CleanerThrottle::default();
        throttle.set_rate(Some(1.0));
        throttle.charge(1000, Duration::ZERO);
        throttle.set_rate(Some(1000.0));
        assert_eq!(throttle.charge(1000, Duration::ZERO), Duration::from_secs(1));
    }
}

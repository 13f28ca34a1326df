//! Records latencies in a histogram.

use hdrhistogram::Histogram;
use std::time::Duration;

/// Values are accurate to one part in a thousand, and to the microsecond below 2 ms.
const SIGNIFICANT_DIGITS: u8 = 3;
/// The histogram covers at least an hour. Longer latencies are recorded as its largest value.
const MICROSECONDS_MAX: u64 = 3_600_000_000;

/// Latencies are counted, not stored, so memory is independent of the number of samples.
#[derive(Clone, Debug)]
pub struct Latencies(Histogram<u64>);

impl Default for Latencies {
    fn default() -> Self {
        Self(Histogram::new_with_max(MICROSECONDS_MAX, SIGNIFICANT_DIGITS).expect("invalid histogram bounds"))
    }
}

impl Latencies {
    pub fn record(&mut self, latency: Duration) {
        self.0.saturating_record(latency.as_micros() as u64);
    }

    /// Returns a percentile in milliseconds, or zero if there are no samples. It is the lowest value of the histogram's cell, so
    /// that values recorded with microsecond precision are returned unchanged.
    #[must_use]
    pub fn percentile(&self, percent: f64) -> f64 {
        self.0.lowest_equivalent(self.0.value_at_percentile(percent)) as f64 / 1000.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_accurate_to_three_digits_in_any_input_order() {
        let mut latencies = Latencies::default();
        for value in (1..=101).rev() {
            latencies.record(Duration::from_micros(value * 1013));
        }
        for (percent, exact) in [(0.0, 1.013), (50.0, 51.0 * 1.013), (99.0, 100.0 * 1.013), (100.0, 101.0 * 1.013)] {
            let error = (latencies.percentile(percent) / exact - 1.0).abs();
            assert!(error < 0.001, "{percent}: {error}");
        }
        assert_eq!(Latencies::default().percentile(50.0), 0.0);
    }

    #[test]
    fn a_latency_beyond_the_range_is_clamped() {
        let mut latencies = Latencies::default();
        latencies.record(Duration::from_secs(86_400));
        // An hour, less the histogram's error of one part in a thousand.
        assert!((3_596_400.0..=4_300_000.0).contains(&latencies.percentile(100.0)));
    }
}

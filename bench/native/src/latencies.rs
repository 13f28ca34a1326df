//! Records latencies as a histogram and as a time series of percentiles.

use crate::json::format_number;
use hdrhistogram::Histogram;
use std::time::{Duration, Instant};

/// Length of one interval of the latency time series.
const INTERVAL: Duration = Duration::from_millis(250);
/// Buckets of the printed histogram per doubling of latency.
const BUCKETS_PER_DOUBLING: f64 = 4.0;
/// Values are accurate to one part in a thousand, and to the microsecond below 2 ms.
const SIGNIFICANT_DIGITS: u8 = 3;
/// The histogram covers at least an hour. Longer latencies are recorded as its largest value.
const MICROSECONDS_MAX: u64 = 3_600_000_000;

/// Latencies are counted, not stored. Memory is independent of the number of samples and grows only with time, by 32 bytes
/// per interval.
#[derive(Clone, Debug)]
pub struct Latencies {
    all: Histogram<u64>,
    first: Option<Instant>,
    /// Histogram of the current interval.
    latest: Histogram<u64>,
    latest_index: u32,
    finished_intervals: Vec<IntervalSummary>,
}

/// The start of an interval in seconds, and its p50, p99 and maximum.
type IntervalSummary = [f64; 4];

impl Default for Latencies {
    fn default() -> Self {
        let empty = Histogram::new_with_max(MICROSECONDS_MAX, SIGNIFICANT_DIGITS).expect("invalid histogram bounds");
        Self { all: empty.clone(), first: None, latest: empty, latest_index: 0, finished_intervals: Vec::new() }
    }
}

impl Latencies {
    pub fn record(&mut self, at: Instant, latency: Duration) {
        let since = at.saturating_duration_since(*self.first.get_or_insert(at));
        let index = (since.as_millis() / INTERVAL.as_millis()) as u32;
        if index > self.latest_index {
            self.finished_intervals.extend(self.current_summary());
            self.latest.reset();
            self.latest_index = index;
        }
        let microseconds = latency.as_micros() as u64;
        self.all.saturating_record(microseconds);
        self.latest.saturating_record(microseconds);
    }

    /// Returns a percentile in milliseconds, or zero if there are no samples.
    #[must_use]
    pub fn percentile(&self, percent: f64) -> f64 {
        percentile_of(&self.all, percent)
    }

    /// Formats the histogram and time series as the JSON that bench/load/distribution.ts reads.
    #[must_use]
    pub fn to_json(&self) -> String {
        let time_series = self.finished_intervals.iter().copied().chain(self.current_summary()).collect();
        format!("{{\"histogram\":{},\"timeSeries\":[{}]}}", rows(self.histogram()), rows(time_series))
    }

    /// Returns the buckets as pairs of lower bound in milliseconds and count.
    fn histogram(&self) -> Vec<[f64; 2]> {
        let mut buckets: Vec<[f64; 2]> = Vec::new();
        for cell in self.all.iter_recorded() {
            let microseconds = self.all.lowest_equivalent(cell.value_iterated_to()).max(1);
            let bucket = ((microseconds as f64).log2() * BUCKETS_PER_DOUBLING).floor();
            let from = (bucket / BUCKETS_PER_DOUBLING).exp2() / 1000.0;
            let count = cell.count_at_value() as f64;
            match buckets.last_mut() {
                Some(last) if last[0] == from => last[1] += count,
                _ => buckets.push([from, count]),
            }
        }
        buckets
    }

    /// Summarizes the current interval, or returns `None` if it has no samples.
    fn current_summary(&self) -> Option<IntervalSummary> {
        let [p50, p99, max] = [50.0, 99.0, 100.0].map(|percent| percentile_of(&self.latest, percent));
        let second = f64::from(self.latest_index) * INTERVAL.as_secs_f64();
        (!self.latest.is_empty()).then_some([second, p50, p99, max])
    }
}

/// Uses the lowest value of the histogram cell, so that values recorded with microsecond precision are returned unchanged.
fn percentile_of(histogram: &Histogram<u64>, percent: f64) -> f64 {
    histogram.lowest_equivalent(histogram.value_at_percentile(percent)) as f64 / 1000.0
}

fn rows<const N: usize>(rows: Vec<[f64; N]>) -> String {
    let row = |row: [f64; N]| format!("[{}]", row.map(format_number).join(","));
    format!("[{}]", rows.into_iter().map(row).collect::<Vec<_>>().join(","))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_accurate_to_three_digits_in_any_input_order() {
        let mut latencies = Latencies::default();
        for value in (1..=101).rev() {
            latencies.record(Instant::now(), Duration::from_micros(value * 1013));
        }
        for (percent, exact) in [(0.0, 1.013), (50.0, 51.0 * 1.013), (99.0, 100.0 * 1.013), (100.0, 101.0 * 1.013)] {
            let error = (latencies.percentile(percent) / exact - 1.0).abs();
            assert!(error < 0.001, "{percent}: {error}");
        }
        assert_eq!(Latencies::default().percentile(50.0), 0.0);
    }

    #[test]
    fn json_contains_the_histogram_and_the_time_series() {
        let mut latencies = Latencies::default();
        let start = Instant::now();
        for (at, latency) in [(0, 4), (100, 1), (600, 4), (620, 2)] {
            latencies.record(start + Duration::from_millis(at), Duration::from_micros(latency * 1000));
        }
        assert_eq!(
            latencies.to_json(),
            "{\"histogram\":[[0.8611,1],[1.7222,1],[3.4443,2]],\"timeSeries\":[[[0,1,4,4],[0.5,2,4,4]]]}"
        );
    }

    #[test]
    fn a_day_of_samples_stores_one_summary_per_interval() {
        let mut latencies = Latencies::default();
        let start = Instant::now();
        for second in 0..86_400 {
            latencies.record(start + Duration::from_secs(second), Duration::from_secs(second));
        }
        assert_eq!(latencies.finished_intervals.len(), 86_399);
        // The largest samples exceed the histogram's range and are clamped.
        assert!(latencies.percentile(100.0) <= 4_300_000.0);
    }
}

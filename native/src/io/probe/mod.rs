//! Probes of the machine's capabilities, used by `millrace doctor`, `millrace tune` and the choice of I/O implementation at
//! startup. Any probe may block. A missing capability is reported with its reason instead of as a failure.

mod directory;
mod disk_benchmark;
mod spinners;
mod uring;

pub use directory::{DirectoryProbe, hold_space, probe_directory, space};
pub use disk_benchmark::{DiskBenchmark, DiskMeasurement, DiskWorkload, measure_disk};
pub use spinners::Spinners;
pub use uring::{UringProbe, probe_uring};

use std::time::Duration;

/// Sorts the samples and returns p50 and p99. There must be at least one sample.
pub fn quantiles(samples: &mut [Duration]) -> (Duration, Duration) {
    samples.sort_unstable();
    let at = |share: usize| samples[(samples.len() - 1) * share / 100];
    (at(50), at(99))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_are_taken_from_the_sorted_samples() {
        let us = Duration::from_micros;
        let mut samples: Vec<Duration> = (1..=101).rev().map(us).collect();
        assert_eq!(quantiles(&mut samples), (us(51), us(100)));
        assert_eq!(quantiles(&mut [us(7)]), (us(7), us(7)));
    }
}

//! Paired runs. Millrace and the bare loop alternate, so that other load on the machine affects both, and the result is the
//! ratio between adjacent runs.

use crate::cpu::Usage;
use crate::latencies::Latencies;
use crate::measurement::Measurement;
use std::time::{Duration, Instant};

/// One measured run, which starts and ends with no work in flight.
#[derive(Clone, Copy, Debug, Default)]
pub struct Run {
    pub acknowledged: u64,
    pub usage: Usage,
    pub checkpoints: u64,
}

impl Run {
    #[must_use]
    pub fn mb_per_s(&self) -> f64 {
        self.acknowledged as f64 / 1e6 / self.usage.wall
    }

    /// Normalizes a time in seconds by the gigabytes acknowledged.
    #[must_use]
    pub fn per_gb(&self, seconds: f64) -> f64 {
        seconds / (self.acknowledged as f64 / 1e9)
    }
}

/// Runs each variant `count` times, rotating which goes first, and returns the results by variant. An extra first round,
/// which touches memory for the first time, is discarded.
pub fn interleave<T>(variants: usize, count: usize, mut run: impl FnMut(usize) -> T) -> Vec<Vec<T>> {
    let mut runs: Vec<Vec<T>> = (0..variants).map(|_| Vec::new()).collect();
    for round in 0..=count {
        for position in 0..variants {
            let variant = (round + position) % variants;
            let run = run(variant);
            if round > 0 {
                runs[variant].push(run);
            }
        }
    }
    runs
}

/// A Millrace run and the adjacent run of the bare loop.
pub type Pair = (Run, Run);

#[derive(Clone, Debug, Default)]
pub struct AckLatencies {
    pub all: Latencies,
    /// Latencies of the acks that arrived during a checkpoint.
    pub in_checkpoint: Latencies,
}

impl AckLatencies {
    pub fn record(&mut self, latency: Duration, is_checkpointing: bool) {
        let now = Instant::now();
        self.all.record(now, latency);
        if is_checkpointing {
            self.in_checkpoint.record(now, latency);
        }
    }

    /// Formats the latencies of both variants as the JSON that bench/harness/measurement.ts reads.
    #[must_use]
    pub fn object_of(ours: &Self, bare: &Self) -> String {
        format!("{{\"ours\":{},\"bare\":{}}}", ours.all.to_json(), bare.all.to_json())
    }

    #[must_use]
    pub fn write_to(&self, variant: &str, measurement: Measurement) -> Measurement {
        measurement
            .number(&format!("{variant}_p50_ms"), self.all.percentile(50.0))
            .number(&format!("{variant}_p99_ms"), self.all.percentile(99.0))
            .number(&format!("{variant}_max_ms"), self.all.percentile(100.0))
            .number(&format!("{variant}_checkpoint_p99_ms"), self.in_checkpoint.percentile(99.0))
    }
}

/// Adds the metrics of both variants, and their ratio for each pair of runs.
#[must_use]
pub fn write_pairs(pairs: &[Pair], measurement: Measurement) -> Measurement {
    let ratios = |value: fn(&Run) -> f64| pairs.iter().map(move |(ours, bare)| value(ours) / value(bare));
    let mut measurement = measurement
        .number("laps", pairs.len() as f64)
        .runs("wall_ratio", ratios(|run| run.per_gb(run.usage.wall)))
        .runs("cpu_ratio", ratios(|run| run.per_gb(run.usage.cpu())))
        .runs("process_cpu_ratio", ratios(|run| run.per_gb(run.usage.process())));
    for (variant, pick) in [("ours", (|pair| pair.0) as fn(&Pair) -> Run), ("bare", |pair| pair.1)] {
        let each = |value: fn(&Run) -> f64| pairs.iter().map(move |pair| value(&pick(pair)));
        measurement = measurement
            .runs(&format!("{variant}_mb_per_s"), each(Run::mb_per_s))
            .runs(&format!("{variant}_cpu_per_gb"), each(|run| run.per_gb(run.usage.cpu())))
            .runs(&format!("{variant}_process_per_gb"), each(|run| run.per_gb(run.usage.process())))
            .runs(&format!("{variant}_user_per_gb"), each(|run| run.per_gb(run.usage.user)))
            .runs(&format!("{variant}_system_per_gb"), each(|run| run.per_gb(run.usage.system)))
            .runs(&format!("{variant}_kernel_per_gb"), each(|run| run.per_gb(run.usage.kernel_threads)))
            .runs(&format!("{variant}_written_per_byte"), each(|run| run.usage.written as f64 / run.acknowledged as f64))
            .number(&format!("{variant}_checkpoints"), pairs.iter().map(|pair| pick(pair).checkpoints as f64).sum());
    }
    measurement
}

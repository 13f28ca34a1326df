use super::commands::Pace;
use crate::json::format_number;
use crate::latencies::Latencies;
use std::time::{Duration, Instant};

/// The result of one run of deliveries or requests.
pub struct Delivery {
    pub published: u64,
    pub expected: u64,
    pub delivered: u64,
    pub latencies: Latencies,
    /// How far publishing lagged behind its schedule, which is the part of the latency caused by the client.
    pub send_delay: Latencies,
    pub wall: Duration,
    pub drained: Drained,
}

/// Deliveries received after the deadline of an incomplete run. They do not count as delivered, but they cost both ends as
/// much as the others.
#[derive(Default)]
pub struct Drained {
    pub count: u64,
    pub wall: Duration,
}

impl Delivery {
    /// Prints the run as one line of JSON, which bench/load/generator.ts reads as a `LoadRun`.
    pub fn print(self) {
        let numbers = [
            ("published", self.published as f64),
            ("expected", self.expected as f64),
            ("delivered", self.delivered as f64),
            ("p50_ms", self.latencies.percentile(50.0)),
            ("p99_ms", self.latencies.percentile(99.0)),
            ("max_ms", self.latencies.percentile(100.0)),
            ("send_delay_ms", self.send_delay.percentile(100.0)),
            ("send_delay_p99_ms", self.send_delay.percentile(99.0)),
            ("wall_s", self.wall.as_secs_f64()),
            ("drained", self.drained.count as f64),
            ("drained_s", self.drained.wall.as_secs_f64()),
        ];
        let fields = numbers.map(|(name, value)| format!("\"{name}\":{}", format_number(value)));
        println!("{{{}}}", fields.join(","));
    }

    #[must_use]
    pub fn start(pace: Pace, subscribers: u64) -> Self {
        let count = u64::from(pace.count());
        Self {
            published: 0,
            expected: count * subscribers,
            delivered: 0,
            latencies: Latencies::default(),
            send_delay: Latencies::default(),
            wall: Duration::ZERO,
            drained: Drained::default(),
        }
    }

    /// Records that a record scheduled for `due` is being published now.
    pub fn publish(&mut self, due: Instant) {
        let now = Instant::now();
        self.send_delay.record(now.saturating_duration_since(due));
        self.published += 1;
    }
}

/// The clock for the timestamps in records: nanoseconds since the program started, shared by publishers and subscribers.
#[derive(Clone)]
pub struct TimestampClock(Instant);

impl TimestampClock {
    #[must_use]
    pub fn start() -> Self {
        Self(Instant::now())
    }

    #[must_use]
    pub fn of(&self, moment: Instant) -> u64 {
        moment.saturating_duration_since(self.0).as_nanos() as u64
    }
}

/// Locates the timestamps in received data, which consists of records or batches of `size` bytes.
#[derive(Clone, Copy)]
pub struct RecordLayout {
    pub size: usize,
    pub timestamp_at: usize,
    pub framing: Framing,
}

/// How received data is divided into units.
#[derive(Clone, Copy, PartialEq)]
pub enum Framing {
    Records,
    /// Length-prefixed batches of one record each. Batches of any other size do not belong to this workload.
    Batches,
}

impl RecordLayout {
    /// Passes the timestamp of each record to the callback.
    pub fn read(self, bytes: &[u8], on_timestamp: impl FnMut(u64)) {
        self.timestamps(bytes).for_each(on_timestamp);
    }

    fn timestamps(self, bytes: &[u8]) -> impl Iterator<Item = u64> + '_ {
        let mut rest = bytes;
        std::iter::from_fn(move || {
            let size = if self.framing == Framing::Batches { 12 + length_of(rest)? } else { self.size };
            let (record, remainder) = rest.split_at_checked(size)?;
            rest = remainder;
            Some(record)
        })
        .filter(move |record| record.len() == self.size)
        .filter_map(move |record| {
            record.get(self.timestamp_at..self.timestamp_at + 8)?.first_chunk().map(|bytes| u64::from_le_bytes(*bytes))
        })
    }
}

fn length_of(batch: &[u8]) -> Option<usize> {
    batch.get(8..12)?.first_chunk().map(|bytes| u32::from_be_bytes(*bytes) as usize)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_timestamp_of_every_record() {
        let mut bytes = vec![0; 30];
        (bytes[2], bytes[17]) = (5, 6);
        assert_eq!(
            RecordLayout { size: 15, timestamp_at: 2, framing: Framing::Records }.timestamps(&bytes).collect::<Vec<_>>(),
            [5, 6]
        );
    }
}

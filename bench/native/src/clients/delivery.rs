use super::commands::Pace;
use super::kafka::batches::stamps_in;
use crate::figure::Figure;
use crate::latencies::Latencies;
use std::time::{Duration, Instant};

/// What a lap of deliveries, or of requests, came to.
pub struct Delivery {
    pub published: u64,
    pub expected: u64,
    pub delivered: u64,
    pub latencies: Latencies,
    /// How far publishing was behind its schedule: what is late because of the client.
    pub behind: Latencies,
    pub wall: Duration,
    pub drained: Drained,
}

/// Behind a lap in which something was missing: too late to count as delivered, but it cost both ends what the rest did.
#[derive(Default)]
pub struct Drained {
    pub count: u64,
    pub wall: Duration,
}

impl Delivery {
    pub fn print(self) {
        Figure::new("clients", "lap")
            .number("published", self.published as f64)
            .number("expected", self.expected as f64)
            .number("delivered", self.delivered as f64)
            .number("p50_ms", self.latencies.percentile(50.0))
            .number("p99_ms", self.latencies.percentile(99.0))
            .number("max_ms", self.latencies.percentile(100.0))
            .number("behind_ms", self.behind.percentile(100.0))
            .number("behind_p99_ms", self.behind.percentile(99.0))
            .number("wall_s", self.wall.as_secs_f64())
            .number("drained", self.drained.count as f64)
            .number("drained_s", self.drained.wall.as_secs_f64())
            .object("latencies", self.latencies.to_json())
            .print();
    }

    /// Of bytes; the latencies are the times from one push or answer to the next.
    #[must_use]
    pub fn of_reading(expected: u64, delivered: u64, latencies: Latencies, wall: Duration) -> Self {
        Self { published: 0, expected, delivered, latencies, behind: Latencies::default(), wall, drained: Drained::default() }
    }

    #[must_use]
    pub fn begin(pace: Pace, subscribers: u64) -> Self {
        let count = u64::from(pace.count());
        Self {
            published: 0,
            expected: count * subscribers,
            delivered: 0,
            latencies: Latencies::default(),
            behind: Latencies::default(),
            wall: Duration::ZERO,
            drained: Drained::default(),
        }
    }

    /// A record was due then, and its turn is now.
    pub fn publish(&mut self, due: Instant) {
        let now = Instant::now();
        self.behind.note(now, now.saturating_duration_since(due));
        self.published += 1;
    }
}

/// Times as they stand in records: nanoseconds since the program began, on the one clock of publisher and subscribers.
#[derive(Clone)]
pub struct Stamps(Instant);

impl Stamps {
    #[must_use]
    pub fn begin() -> Self {
        Self(Instant::now())
    }

    #[must_use]
    pub fn of(&self, moment: Instant) -> u64 {
        moment.saturating_duration_since(self.0).as_nanos() as u64
    }
}

/// Where the times lie in what came: in records, or in batches, of `size` bytes.
#[derive(Clone, Copy)]
pub struct RecordLayout {
    pub size: usize,
    pub stamp_at: usize,
    pub pieces: Pieces,
}

/// What lies one behind the other.
#[derive(Clone, Copy, PartialEq)]
pub enum Pieces {
    Records,
    /// Of one record, each behind its own size; those of another size are not of this load.
    Batches,
    /// Of as many records as there were: they have to be read.
    FullBatches,
}

impl RecordLayout {
    /// Tells the time of each record.
    pub fn read(self, bytes: &[u8], told: impl FnMut(u64)) {
        if self.pieces != Pieces::FullBatches {
            return self.stamps(bytes).for_each(told);
        }
        // What cannot be read is missing in the end.
        let _ = stamps_in(bytes, 0, told);
    }

    fn stamps(self, bytes: &[u8]) -> impl Iterator<Item = u64> + '_ {
        let mut rest = bytes;
        std::iter::from_fn(move || {
            let size = if self.pieces == Pieces::Batches { 12 + length_of(rest)? } else { self.size };
            let (record, behind) = rest.split_at_checked(size)?;
            rest = behind;
            Some(record)
        })
        .filter(move |record| record.len() == self.size)
        .filter_map(move |record| {
            record.get(self.stamp_at..self.stamp_at + 8)?.first_chunk().map(|bytes| u64::from_le_bytes(*bytes))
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
    fn every_record_has_its_time() {
        let mut bytes = vec![0; 30];
        (bytes[2], bytes[17]) = (5, 6);
        assert_eq!(RecordLayout { size: 15, stamp_at: 2, pieces: Pieces::Records }.stamps(&bytes).collect::<Vec<_>>(), [5, 6]);
    }
}

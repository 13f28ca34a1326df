use std::time::{Duration, Instant};

/// Counts operations in flight and measures the time during which at least one was. Overlapping time is counted once.
#[derive(Default)]
pub(in crate::io) struct BusyTime {
    count: usize,
    /// Start of the current busy period, if there is one.
    since: Option<Instant>,
    accumulated: Duration,
}

impl BusyTime {
    pub fn begin(&mut self, count: usize) {
        self.count += count;
        if count > 0 {
            self.since.get_or_insert_with(Instant::now);
        }
    }

    pub fn end(&mut self, count: usize) {
        self.count -= count;
        if self.count == 0 {
            self.accumulated += self.since.take().map_or(Duration::ZERO, |since| since.elapsed());
        }
    }

    pub fn count(&self) -> usize {
        self.count
    }

    pub fn time(&self) -> Duration {
        self.accumulated + self.since.map_or(Duration::ZERO, |since| since.elapsed())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_accumulates_while_any_operation_is_in_flight() {
        let mut writes = BusyTime::default();
        writes.end(0);
        assert_eq!(writes.time(), Duration::ZERO);
        writes.begin(2);
        writes.end(1);
        let before = writes.time();
        std::thread::sleep(Duration::from_micros(1));
        assert!(writes.time() > before && writes.count() == 1);
        writes.end(1);
        assert_eq!(writes.time(), writes.time());
        assert!(writes.time() > before);
    }
}

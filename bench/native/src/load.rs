//! A closed-loop producer and a store on one thread. The producer keeps as many bytes outstanding as the window allows,
//! round-robin over the partitions.

use crate::cpu::UsageSnapshot;
use crate::measurement::Measurement;
use crate::node::Node;
use crate::runs::{AckLatencies, Run};
use millrace_native::ring::ClaimError;
use millrace_native::storage::Event;
use std::time::{Duration, Instant};

pub struct ClosedLoopProducer<'batch> {
    pub node: Node,
    pub handles: Vec<u32>,
    pub batch: &'batch [u8],
    pub window: usize,
    next: usize,
    outstanding: usize,
    acknowledged: u64,
    /// Submission times, indexed by request id modulo the length. No more requests than that are ever outstanding.
    offered_at: Vec<Instant>,
    next_request_id: u64,
    pub latencies: AckLatencies,
}

impl<'batch> ClosedLoopProducer<'batch> {
    #[must_use]
    pub fn new(node: Node, handles: Vec<u32>, batch: &'batch [u8], window: usize) -> Self {
        let slots = window / batch.len() + 1;
        Self {
            node,
            handles,
            batch,
            window,
            next: 0,
            outstanding: 0,
            acknowledged: 0,
            offered_at: vec![Instant::now(); slots],
            next_request_id: 0,
            latencies: AckLatencies::default(),
        }
    }

    /// Runs until `size` bytes are acknowledged or the time limit is reached, then waits until the store is idle.
    pub fn run(&mut self, size: u64, time_max: Duration) -> Run {
        self.run_fed_by(size, time_max, Self::feed)
    }

    /// Like [`Self::run`], but each journal write contains at most one batch per partition.
    pub fn run_by_rounds(&mut self, size: u64, time_max: Duration) -> Run {
        self.run_fed_by(size, time_max, Self::feed_rounds)
    }

    fn run_fed_by(&mut self, size: u64, time_max: Duration, feed: fn(&mut Self)) -> Run {
        let snapshot = UsageSnapshot::now();
        let (before, checkpoints) = (self.acknowledged, self.node.store.counters().checkpoints);
        let start = Instant::now();
        while self.acknowledged - before < size && start.elapsed() < time_max {
            feed(self);
            self.step();
        }
        self.drain();
        let checkpoints = self.node.store.counters().checkpoints - checkpoints;
        Run { acknowledged: self.acknowledged - before, usage: snapshot.usage_since(), checkpoints }
    }

    /// Runs until a total of `acknowledged` bytes has been acknowledged, and returns false on timeout. Outstanding appends
    /// stay in flight.
    pub fn run_until(&mut self, acknowledged: u64, time_max: Duration) -> bool {
        let start = Instant::now();
        while self.acknowledged < acknowledged && start.elapsed() < time_max {
            self.feed();
            self.step();
        }
        self.acknowledged >= acknowledged
    }

    /// Drives the store until nothing is in flight.
    fn drain(&mut self) {
        while self.outstanding > 0 || self.node.store.is_checkpointing() || !self.node.store.is_idle() {
            self.node.store.flush_all();
            self.step();
        }
    }

    fn step(&mut self) {
        for event in self.node.step() {
            self.handle_event(&event);
        }
    }

    /// Like `feed`, but ticks the store after each round over the partitions.
    fn feed_rounds(&mut self) {
        let round = self.handles.len() * self.batch.len();
        while self.outstanding + self.batch.len() <= self.window {
            let end = self.outstanding + round.min(self.window - self.outstanding);
            while self.outstanding + self.batch.len() <= end {
                if !self.offer() {
                    return;
                }
            }
            let now = self.node.now();
            self.node.store.tick(now);
            for event in self.node.store.take_events() {
                self.handle_event(&event);
            }
        }
    }

    /// Submits as many batches as the window allows.
    pub fn feed(&mut self) {
        while self.outstanding + self.batch.len() <= self.window && self.offer() {}
    }

    fn offer(&mut self) -> bool {
        let claim = match self.node.ring.claim(self.batch.len()) {
            Ok(claim) => claim,
            Err(ClaimError::WouldBlock) => return false,
            Err(error) => panic!("claim: {error:?}"),
        };
        claim.payload().write(0, self.batch);
        let at = self.next_request_id as usize % self.offered_at.len();
        self.offered_at[at] = Instant::now();
        self.node.ring.publish(claim, self.handles[self.next], 0, self.next_request_id);
        self.next_request_id += 1;
        self.next = (self.next + 1) % self.handles.len();
        self.outstanding += self.batch.len();
        true
    }

    pub fn handle_event(&mut self, event: &Event) {
        let Event::Appended { ack, .. } = event else { panic!("{event:?}") };
        let latency = self.offered_at[ack.request_id.0 as usize % self.offered_at.len()].elapsed();
        self.latencies.record(latency, self.node.store.is_checkpointing());
        self.outstanding -= self.batch.len();
        self.acknowledged += self.batch.len() as u64;
    }

    /// Returns a snapshot of the store's and the journal's counters.
    #[must_use]
    pub fn counters(&self) -> StoreCounters {
        let (store, journal) = (self.node.store.counters(), self.node.store.journal_counters());
        StoreCounters {
            ticks: store.ticks,
            segment_writes: store.segment_writes,
            segment_bytes: store.segment_bytes,
            checkpoints: store.checkpoints,
            checkpoint_bytes: store.checkpoint_bytes,
            file_syncs: store.file_syncs,
            journal_writes: journal.writes,
            journal_bytes: journal.bytes,
            bytes_copied: journal.bytes_copied,
            system_calls: self.node.store.io().system_calls(),
            acknowledged: self.acknowledged,
        }
    }
}

/// Counter values at one instant, or the difference between two instants.
#[derive(Clone, Copy, Debug, Default)]
pub struct StoreCounters {
    pub ticks: u64,
    pub segment_writes: u64,
    pub segment_bytes: u64,
    pub checkpoints: u64,
    pub checkpoint_bytes: u64,
    pub file_syncs: u64,
    pub journal_writes: u64,
    pub journal_bytes: u64,
    pub bytes_copied: u64,
    pub system_calls: u64,
    pub acknowledged: u64,
}

impl StoreCounters {
    #[must_use]
    pub fn since(self, before: Self) -> Self {
        Self {
            ticks: self.ticks - before.ticks,
            segment_writes: self.segment_writes - before.segment_writes,
            segment_bytes: self.segment_bytes - before.segment_bytes,
            checkpoints: self.checkpoints - before.checkpoints,
            checkpoint_bytes: self.checkpoint_bytes - before.checkpoint_bytes,
            file_syncs: self.file_syncs - before.file_syncs,
            journal_writes: self.journal_writes - before.journal_writes,
            journal_bytes: self.journal_bytes - before.journal_bytes,
            bytes_copied: self.bytes_copied - before.bytes_copied,
            system_calls: self.system_calls - before.system_calls,
            acknowledged: self.acknowledged - before.acknowledged,
        }
    }

    #[must_use]
    pub fn write_to(&self, measurement: Measurement) -> Measurement {
        // Unsynced appends make no journal writes, so the metric is omitted for them.
        let per_journal_write =
            |value: u64| if self.journal_writes == 0 { f64::NAN } else { value as f64 / self.journal_writes as f64 };
        measurement
            .number("amplification", self.amplification())
            .number("commit_kib", per_journal_write(self.journal_bytes) / 1024.0)
            .number("segment_write_kib", self.segment_bytes as f64 / self.segment_writes.max(1) as f64 / 1024.0)
            .number("system_calls_per_commit", per_journal_write(self.system_calls))
            .number("copied_per_commit", per_journal_write(self.bytes_copied))
            .number("turns_per_commit", per_journal_write(self.ticks))
            .number("file_syncs_per_checkpoint", self.file_syncs as f64 / self.checkpoints.max(1) as f64)
    }

    /// Bytes written per byte acknowledged.
    #[must_use]
    pub fn amplification(&self) -> f64 {
        (self.journal_bytes + self.segment_bytes + self.checkpoint_bytes) as f64 / self.acknowledged.max(1) as f64
    }
}

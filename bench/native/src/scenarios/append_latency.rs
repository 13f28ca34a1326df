//! Latency of small synced appends in an open loop at 1000 per second, compared with a bare writer that gets the same arrivals.

use crate::arrivals::Arrivals;
use crate::bare::open_loop::OpenLoopWriter;
use crate::batches::batch_of;
use crate::measurement::Measurement;
use crate::node::{log_config, partition_ids, store_config, Node};
use crate::plan::{Plan, Spinning};
use crate::runs::AckLatencies;
use crate::scratch_dir::ScratchDir;
use crate::{cpu, system};
use millrace_native::io::EventFd;
use millrace_native::storage::types::Durability;
use millrace_native::storage::{Catalog, Event};
use std::time::{Duration, Instant};

const BATCH_SIZE: usize = 200;
const MEAN: Duration = Duration::from_millis(1);
/// Arrivals per run, after which the other variant runs.
const ARRIVALS_PER_RUN: u32 = 500;
const RUNS: u64 = 16;
const PARTITIONS: u32 = 8;

pub fn run(plan: &Plan) {
    plan.spinner_modes().into_iter().for_each(|spinning| measure(plan, spinning));
}

fn measure(plan: &Plan, spinning: Spinning) {
    let batch = batch_of(BATCH_SIZE);
    let config = store_config(64 << 20);
    let dir = ScratchDir::new(&plan.directory, "store");
    let mut node = Node::open(dir.path(), config, 16 << 20, &Catalog::default());
    let handles = node.create(&partition_ids(PARTITIONS), log_config(Durability::Fsync));
    let mut writer = Writer { node, handles, latencies: AckLatencies::default() };
    let bare_dir = ScratchDir::new(&plan.directory, "bare");
    let mut bare = OpenLoopWriter::new(bare_dir.path(), config.journal.depth);
    writer.run(Arrivals::new(ARRIVALS_PER_RUN / 2, MEAN, 1), &batch);
    bare.run(Arrivals::new(ARRIVALS_PER_RUN / 2, MEAN, 1), &batch);
    (writer.latencies, bare.latencies) = Default::default();
    system::sync_filesystem(dir.path());
    let _spinners = spinning.start();
    for round in 0..if plan.is_quick { RUNS / 4 } else { RUNS } {
        writer.run(Arrivals::new(ARRIVALS_PER_RUN, MEAN, round + 2), &batch);
        bare.run(Arrivals::new(ARRIVALS_PER_RUN, MEAN, round + 2), &batch);
    }
    let (ours, raw) = (&writer.latencies, &bare.latencies);
    let ratio =
        |percent: f64, ours: &AckLatencies, bare: &AckLatencies| ours.all.percentile(percent) / bare.all.percentile(percent);
    let measurement = Measurement::new("append-latency", "1000 a second")
        .text("ack", "stable media")
        .text("sync", "linked fdatasync")
        .text("spinners", spinning.name())
        .number("load", cpu::load())
        .number("p50_ratio", ratio(50.0, ours, raw))
        .number("p99_ratio", ratio(99.0, ours, raw))
        .number("p50_difference_ms", ours.all.percentile(50.0) - raw.all.percentile(50.0))
        .object("latencies", AckLatencies::object_of(ours, raw));
    raw.write_to("bare", ours.write_to("ours", measurement)).print();
}

/// The event loop of a shard, as in the broker: it sleeps until its wake-up descriptor is signalled or the next request is due.
struct Writer {
    node: Node,
    handles: Vec<u32>,
    latencies: AckLatencies,
}

impl Writer {
    fn run(&mut self, mut arrivals: Arrivals, batch: &[u8]) {
        let mut due_at: Vec<Instant> = Vec::new();
        let mut acknowledged = 0;
        let wakeup = self.node.store.io().wakeup_fd().expect("a real I/O backend has a wake-up descriptor");
        let signals = EventFd::duplicate(wakeup).expect("failed to duplicate the wake-up descriptor");
        loop {
            while let Some(due) = arrivals.take_due() {
                let claim = self.node.ring.claim(batch.len()).expect("the ring is full");
                claim.payload().write(0, batch);
                self.node.ring.publish(claim, self.handles[due_at.len() % self.handles.len()], 0, due_at.len() as u64);
                due_at.push(due);
            }
            let now = self.node.now();
            let has_more = self.node.store.tick(now);
            for event in self.node.store.take_events() {
                let Event::Appended { ack, .. } = event else { panic!("{event:?}") };
                self.latencies.record(due_at[ack.request_id.0 as usize].elapsed(), self.node.store.is_checkpointing());
                acknowledged += 1;
            }
            let next = arrivals.until_next();
            if next.is_none() && acknowledged == due_at.len() {
                return;
            }
            if !has_more {
                let deadline =
                    self.node.store.deadline_ms().map(|due| Duration::from_millis(due.saturating_sub(now.monotonic_ms)));
                let sleep = [next, deadline].into_iter().flatten().min().unwrap_or(Duration::from_millis(100));
                system::await_readable(wakeup, sleep);
                signals.drain();
            }
        }
    }
}

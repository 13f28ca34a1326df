//! Synced appends of 16 KiB per partition and journal write, to between one and thousands of dirty partitions. The runs
//! total several times the journal's size, so that the result includes checkpoints.

use crate::bare::journaled::{BareJournaledLog, Overhead, Shape};
use crate::batches::batch_of;
use crate::load::ClosedLoopProducer;
use crate::measurement::Measurement;
use crate::node::{log_config, partition_ids, store_config, Node};
use crate::plan::{Plan, Spinning};
use crate::runs::{write_pairs, Pair};
use crate::scratch_dir::ScratchDir;
use crate::{cpu, system};
use millrace_native::storage::types::Durability;
use millrace_native::storage::{Catalog, StoreConfig};
use std::time::{Duration, Instant};

const BATCH_SIZE: usize = 16 << 10;
const MEMORY: usize = 64 << 20;
const PARTITIONS: [usize; 5] = [1, 16, 256, 1000, 2000];
const RUNS: usize = 9;
const RUN_TIME_MAX: Duration = Duration::from_secs(5);

pub fn run(plan: &Plan) {
    for partitions in PARTITIONS {
        if plan.wants_case(&partitions.to_string()) {
            plan.spinner_modes().into_iter().for_each(|spinning| measure(plan, partitions, spinning));
        }
    }
}

fn journal_size(partitions: usize) -> u64 {
    match partitions {
        1 => 16 << 20,
        2..1000 => 64 << 20,
        _ => 128 << 20,
    }
}

fn shape_of(partitions: usize, config: &StoreConfig) -> Shape {
    Shape {
        partitions,
        batch_size: BATCH_SIZE,
        window: (config.journal.depth * partitions * BATCH_SIZE).min(config.journal.depth * config.journal.write_size_max),
        memory: MEMORY,
        journal_size: config.journal.size_max,
        depth: config.journal.depth,
        journal_write_size_max: config.journal.write_size_max,
        write_size: config.write_size,
        unwritten_size_max: config.unwritten_size_max,
        syncs_max: config.syncs_max,
    }
}

fn measure(plan: &Plan, partitions: usize, spinning: Spinning) {
    let config = store_config(journal_size(partitions));
    let shape = shape_of(partitions, &config);
    let batch = batch_of(BATCH_SIZE);
    let dir = ScratchDir::new(&plan.directory, "store");
    let mut node = Node::open(dir.path(), config, MEMORY, &Catalog::default());
    let handles = node.create(&partition_ids(partitions as u32), log_config(Durability::Fsync));
    let mut ours = ClosedLoopProducer::new(node, handles, &batch, shape.window);
    // The journal file grows on first use, which is excluded from the measurement.
    ours.run_by_rounds(shape.journal_size * 3 / 2, RUN_TIME_MAX);
    let warm = ours.counters();
    let bare_dir = ScratchDir::new(&plan.directory, "bare");
    let mut bare = BareJournaledLog::new(bare_dir.path(), shape, overhead_of(&ours));
    bare.run(&batch, shape.journal_size, RUN_TIME_MAX);
    system::sync_filesystem(dir.path());
    ours.latencies = Default::default();
    bare.latencies = Default::default();
    let _spinners = spinning.start();
    let mut pairs: Vec<Pair> = Vec::new();
    let (start, time_max) = (Instant::now(), plan.time(Duration::from_secs(30)));
    while pairs.len() < 3 || (pairs.len() < RUNS && start.elapsed() < time_max) {
        pairs.push(pair_of(&mut ours, &mut bare, pairs.len()));
    }
    let measurement = Measurement::new("many-partitions", &partitions.to_string())
        .text("ack", "stable media")
        .text("sync", "linked fdatasync")
        .text("spinners", spinning.name())
        .number("load", cpu::load())
        .number("journal_mib", (shape.journal_size >> 20) as f64);
    let measurement = ours.counters().since(warm).write_to(write_pairs(&pairs, measurement));
    bare.latencies.write_to("bare", ours.latencies.write_to("ours", measurement)).print();
}

/// Alternates which variant runs first, because each finds the disk as the other left it.
fn pair_of(ours: &mut ClosedLoopProducer<'_>, bare: &mut BareJournaledLog, number: usize) -> Pair {
    let (size, batch) = (bare.journal_size(), ours.batch);
    if number.is_multiple_of(2) {
        let first = ours.run_by_rounds(size, RUN_TIME_MAX);
        (first, bare.run(batch, size, RUN_TIME_MAX))
    } else {
        let first = bare.run(batch, size, RUN_TIME_MAX);
        (ours.run_by_rounds(size, RUN_TIME_MAX), first)
    }
}

fn overhead_of(load: &ClosedLoopProducer<'_>) -> Overhead {
    let counters = load.counters();
    let record_size = counters.checkpoint_bytes.checked_div(counters.checkpoints).unwrap_or(4096) as usize;
    Overhead { journal: counters.journal_bytes as f64 / counters.acknowledged.max(1) as f64, record_size }
}

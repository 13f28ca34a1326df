//! Appends 64 KiB batches to `buffered` partitions, acknowledged from the page cache. The baseline makes one write call per
//! batch. A second baseline makes writes as large as the store's, which shows how write size affects the kernel's cost on
//! this machine.

use crate::bare::page_cache::PageCacheWriter;
use crate::batches::batch_of;
use crate::cpu::{self, UsageSnapshot};
use crate::load::ClosedLoopProducer;
use crate::measurement::Measurement;
use crate::node::{log_config, partition_ids, store_config, Node};
use crate::plan::Plan;
use crate::runs::{write_pairs, Pair, Run};
use crate::scratch_dir::ScratchDir;
use crate::system;
use millrace_native::protocol::records::crc32c::crc32c;
use millrace_native::storage::types::Durability;
use millrace_native::storage::Catalog;
use std::time::Duration;

const BATCH_SIZE: usize = 64 << 10;
const MEMORY: usize = 16 << 20;
const WINDOW: usize = 1 << 20;
const PARTITIONS: [usize; 2] = [1, 8];
const RUNS: usize = 7;
const RUN_SIZE: u64 = 128 << 20;
const RUN_TIME_MAX: Duration = Duration::from_secs(5);

pub fn run(plan: &Plan) {
    let cases = PARTITIONS.into_iter().filter(|partitions| plan.wants_case(&partitions.to_string()));
    cases.for_each(|partitions| measure(plan, partitions));
}

fn measure(plan: &Plan, partitions: usize) {
    let batch = batch_of(BATCH_SIZE);
    let dir = ScratchDir::new(&plan.directory, "store");
    let mut node = Node::open(dir.path(), store_config(64 << 20), MEMORY, &Catalog::default());
    let handles = node.create(&partition_ids(partitions as u32), log_config(Durability::Buffered));
    let mut ours = ClosedLoopProducer::new(node, handles, &batch, WINDOW);
    let bare_dir = ScratchDir::new(&plan.directory, "bare");
    let mut bare = PageCacheWriter::new(bare_dir.path(), partitions, MEMORY, 1);
    let gathered_dir = ScratchDir::new(&plan.directory, "gathered");
    let mut gathered = PageCacheWriter::new(gathered_dir.path(), partitions, MEMORY, WINDOW / partitions / BATCH_SIZE);
    ours.run(RUN_SIZE / 4, RUN_TIME_MAX);
    bare.run(&batch, RUN_SIZE / 4, RUN_TIME_MAX);
    ours.latencies = Default::default();
    let warm = ours.counters();
    let mut pairs: Vec<Pair> = Vec::new();
    let mut gathered_ratios: Vec<f64> = Vec::new();
    for _ in 0..if plan.is_quick { 3 } else { RUNS } {
        // Sync first, so that no variant pays for another's dirty pages.
        let after_sync = |run: &mut dyn FnMut() -> Run| {
            system::sync_filesystem(dir.path());
            run()
        };
        let first = after_sync(&mut || ours.run(RUN_SIZE, RUN_TIME_MAX));
        pairs.push((first, after_sync(&mut || bare.run(&batch, RUN_SIZE, RUN_TIME_MAX))));
        let third = after_sync(&mut || gathered.run(&batch, RUN_SIZE, RUN_TIME_MAX));
        gathered_ratios.push(first.per_gb(first.usage.cpu()) / third.per_gb(third.usage.cpu()));
    }
    let measurement = Measurement::new("append-page-cache", &partitions.to_string())
        .text("ack", "page cache")
        .text("sync", "none")
        .number("load", cpu::load())
        .runs("gathered_cpu_ratio", gathered_ratios)
        .number("crc_cpu_per_gb", crc_cpu_per_gb(&batch));
    let measurement = ours.counters().since(warm).write_to(write_pairs(&pairs, measurement));
    ours.latencies.write_to("ours", measurement).print();
}

/// Measures the cost of checksumming every batch, which the store pays and the bare loop does not.
fn crc_cpu_per_gb(batch: &[u8]) -> f64 {
    const ROUNDS: usize = 8192;
    let snapshot = UsageSnapshot::now();
    for _ in 0..ROUNDS {
        std::hint::black_box(crc32c(std::hint::black_box(batch)));
    }
    snapshot.usage_since().process() / ((ROUNDS * batch.len()) as f64 / 1e9)
}

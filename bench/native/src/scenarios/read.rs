//! Reads appended data from ring memory, from segments in the page cache and from segments on the device. The baselines are
//! a memory copy and a read call for the same bytes.

use crate::batches::batch_of;
use crate::cpu::{self, UsageSnapshot};
use crate::load::ClosedLoopProducer;
use crate::measurement::Measurement;
use crate::node::{log_config, partition_ids, store_config, Node};
use crate::plan::Plan;
use crate::runs::{write_pairs, Pair, Run};
use crate::scratch_dir::ScratchDir;
use crate::system;
use millrace_native::storage::log::segment::DataPaths;
use millrace_native::storage::types::{Durability, Offset, RequestId};
use millrace_native::storage::{Catalog, Event, ReadOutcome};
use std::fs::File;
use std::hint::black_box;
use std::os::unix::fs::FileExt;
use std::time::Duration;

const BATCH_SIZE: usize = 64 << 10;
const READ_SIZE: usize = 1 << 20;
const RUNS: usize = 9;

pub fn run_hot(plan: &Plan) {
    let size = 16 << 20;
    let (_dir, mut ours, _) = write_partition(plan, size, 64 << 20);
    let mut target = vec![0; READ_SIZE];
    let source = vec![0x5a_u8; size as usize];
    let pairs: Vec<Pair> = (0..run_count(plan))
        .map(|_| (hot_run(&mut ours.node, ours.handles[0], &mut target, 32), memory_run(&source, &mut target, 32)))
        .collect();
    print("read-hot", "ring memory", &pairs);
}

pub fn run_warm(plan: &Plan) {
    from_segments(plan, "read-warm", "page cache", |_| {});
}

pub fn run_cold(plan: &Plan) {
    from_segments(plan, "read-cold", "device", |file| {
        file.sync_data().expect("failed to sync the segment, so its pages cannot be dropped");
        system::drop_cached_pages(file);
    });
}

fn run_count(plan: &Plan) -> usize {
    if plan.is_quick {
        3
    } else {
        RUNS
    }
}

fn print(scenario: &str, from: &str, pairs: &[Pair]) {
    let measurement = Measurement::new(scenario, "64 KiB batches, 1 MiB reads").text("from", from).number("load", cpu::load());
    write_pairs(pairs, measurement).print();
}

/// Creates a partition with `size` bytes in its segment, and opens the segment file.
fn write_partition(plan: &Plan, size: u64, ring: usize) -> (ScratchDir, ClosedLoopProducer<'static>, File) {
    let batch: &'static [u8] = Vec::leak(batch_of(BATCH_SIZE));
    let dir = ScratchDir::new(&plan.directory, "store");
    let mut node = Node::open(dir.path(), store_config(64 << 20), ring, &Catalog::default());
    let ids = partition_ids(1);
    let handles = node.create(&ids, log_config(Durability::Buffered));
    let mut load = ClosedLoopProducer::new(node, handles, batch, 1 << 20);
    load.run(size, Duration::from_secs(60));
    let file = File::open(DataPaths::new(dir.path()).log(&ids[0], Offset(0))).expect("failed to open the segment");
    (dir, load, file)
}

fn hot_run(node: &mut Node, handle: u32, target: &mut [u8], rounds: usize) -> Run {
    let end = node.store.partition(handle).expect("the partition exists").local_durable_offset();
    let snapshot = UsageSnapshot::now();
    let mut size = 0;
    for _ in 0..rounds {
        let mut offset = 0;
        while offset < end.0 {
            let ReadOutcome::Hot(slices) = node.store.read(handle, RequestId(0), Offset(offset), end, READ_SIZE) else {
                panic!("not in ring memory")
            };
            for slice in slices {
                target[..slice.slice.size()].copy_from_slice(slice.slice.bytes());
                size += slice.slice.size() as u64;
                offset = slice.next.0;
            }
            black_box(&mut *target);
        }
    }
    Run { acknowledged: size, usage: snapshot.usage_since(), checkpoints: 0 }
}

fn memory_run(source: &[u8], target: &mut [u8], rounds: usize) -> Run {
    let snapshot = UsageSnapshot::now();
    for _ in 0..rounds {
        for batch in source.chunks(BATCH_SIZE) {
            target[..batch.len()].copy_from_slice(batch);
            black_box(&mut *target);
        }
    }
    Run { acknowledged: (source.len() * rounds) as u64, usage: snapshot.usage_since(), checkpoints: 0 }
}

fn from_segments(plan: &Plan, scenario: &str, from: &str, prepare: impl Fn(&File)) {
    let size = 256 << 20;
    let (_dir, mut ours, file) = write_partition(plan, size, 4 << 20);
    let pairs: Vec<Pair> = (0..run_count(plan))
        .map(|_| {
            prepare(&file);
            let first = segment_run(&mut ours.node, ours.handles[0]);
            prepare(&file);
            (first, file_run(&file, first.acknowledged))
        })
        .collect();
    print(scenario, from, &pairs);
}

/// Reads from the segment until it reaches the part that is still in the ring.
fn segment_run(node: &mut Node, handle: u32) -> Run {
    let end = node.store.partition(handle).expect("the partition exists").local_durable_offset();
    let snapshot = UsageSnapshot::now();
    let mut offset = 0;
    let mut size = 0;
    while let ReadOutcome::Pending = node.store.read(handle, RequestId(0), Offset(offset), end, READ_SIZE) {
        let bytes = await_read(node);
        (size, offset) = (size + bytes.0, bytes.1);
    }
    Run { acknowledged: size, usage: snapshot.usage_since(), checkpoints: 0 }
}

/// Waits for the pending read. Returns its size in bytes and the next offset.
fn await_read(node: &mut Node) -> (u64, u64) {
    loop {
        match node.step().pop() {
            Some(Event::Read { result: Ok(bytes), .. }) => return (black_box(bytes.bytes()).len() as u64, bytes.next.0),
            Some(other) => panic!("read: {other:?}"),
            None => {}
        }
    }
}

fn file_run(file: &File, size: u64) -> Run {
    let mut target = vec![0; READ_SIZE];
    let snapshot = UsageSnapshot::now();
    let mut position = 0;
    while position < size {
        let count = file.read_at(&mut target, position).expect("failed to read the segment");
        assert!(count > 0, "the segment ends before {size}");
        black_box(&mut target);
        position += count as u64;
    }
    Run { acknowledged: position, usage: snapshot.usage_since(), checkpoints: 0 }
}

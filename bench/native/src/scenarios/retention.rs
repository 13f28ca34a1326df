//! Deletes 10,000 segments of one partition while appending to another. The baseline is a loop of unlink calls.

use crate::batches::batch_of;
use crate::cpu::{self, UsageSnapshot};
use crate::load::ClosedLoopProducer;
use crate::measurement::Measurement;
use crate::node::{partition_ids, store_config, Node};
use crate::plan::Plan;
use crate::runs::AckLatencies;
use crate::scratch_dir::ScratchDir;
use millrace_native::storage::log::config::LogConfig;
use millrace_native::storage::log::segment::DataPaths;
use millrace_native::storage::types::RequestId;
use millrace_native::storage::{Catalog, Event, PartitionOp};
use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

const SEGMENTS: u64 = 10_000;
const SEGMENT_SIZE: usize = 8 << 10;
/// The files that remain: those of the active segment, including its index, and the partition's identity file.
const KEPT_FILES_MAX: usize = 4;
const POLL_INTERVAL: Duration = Duration::from_millis(20);
const REMOVAL_TIME_MAX: Duration = Duration::from_secs(60);

pub fn run(plan: &Plan) {
    let count = if plan.is_quick { SEGMENTS / 5 } else { SEGMENTS };
    let batch = batch_of(SEGMENT_SIZE);
    let dir = ScratchDir::new(&plan.directory, "store");
    let mut node = Node::open(dir.path(), store_config(64 << 20), 16 << 20, &Catalog::default());
    let ids = partition_ids(2);
    let config = LogConfig { segment_size_max: SEGMENT_SIZE as u64, ..LogConfig::default() };
    let trimmed = node.create(&ids[..1], config)[0];
    let other = node.create(&ids[1..], LogConfig::default())[0];
    let folder = DataPaths::new(dir.path()).partition(&ids[0]);
    let mut load = ClosedLoopProducer::new(node, vec![trimmed], &batch, 1 << 20);
    let fill = Instant::now();
    load.run(count * SEGMENT_SIZE as u64, Duration::from_secs(120));
    let fill_s = fill.elapsed().as_secs_f64();
    let files = fs::read_dir(&folder).expect("failed to list the partition's directory").count();
    load.handles = vec![other];
    load.window = SEGMENT_SIZE;
    load.latencies = AckLatencies::default();
    load.run(4 << 20, Duration::from_secs(10));
    let before = std::mem::take(&mut load.latencies);
    let removal = remove(&mut load, trimmed, &folder);
    let remaining = fs::read_dir(&folder).expect("failed to list the partition's directory").count();
    let bare = unlink_as_many(&plan.directory, files - remaining);
    Measurement::new("retention", "all segments but one")
        .number("segments", count as f64)
        .number("load", cpu::load())
        .number("files", files as f64)
        .number("files_left", remaining as f64)
        .number("fill_s", fill_s)
        .number("answered_s", removal.completed_s)
        .number("removed_s", removal.removed_s)
        .number("longest_turn_ms", removal.longest_tick_ms)
        .number("cpu_s", removal.cpu_s)
        .number("bare_s", bare.0)
        .number("bare_cpu_s", bare.1)
        .number("wall_ratio", removal.removed_s / bare.0)
        .number("cpu_ratio", removal.cpu_s / bare.1)
        .number("append_p99_before_ms", before.all.percentile(99.0))
        .number("append_p99_meanwhile_ms", load.latencies.all.percentile(99.0))
        .print();
}

struct Removal {
    completed_s: f64,
    removed_s: f64,
    longest_tick_ms: f64,
    cpu_s: f64,
}

/// Moves the log start offset to the end and waits until the files are gone. Meanwhile it appends to the other partition,
/// one batch at a time.
fn remove(load: &mut ClosedLoopProducer<'_>, trimmed: u32, folder: &Path) -> Removal {
    let end = load.node.store.partition(trimmed).expect("the partition exists").local_durable_offset();
    let snapshot = UsageSnapshot::now();
    let start = Instant::now();
    // Any request id will do except the store's internal one, whose operations emit no event.
    load.node.store.partition_op(trimmed, RequestId(0), PartitionOp::LogStart { to: end });
    let (mut completed_s, mut longest) = (0.0, Duration::ZERO);
    let mut last_poll = Instant::now();
    loop {
        assert!(
            start.elapsed() < REMOVAL_TIME_MAX,
            "the segments were not removed in time; the operation completed after {completed_s} s"
        );
        // Files are removed after the operation completes. Listing the directory is expensive, so poll only occasionally.
        if completed_s > 0.0 && last_poll.elapsed() > POLL_INTERVAL {
            last_poll = Instant::now();
            if fs::read_dir(folder).expect("failed to list the partition's directory").count() <= KEPT_FILES_MAX {
                break;
            }
        }
        load.feed();
        let tick_start = Instant::now();
        let now = load.node.now();
        load.node.store.tick(now);
        longest = longest.max(tick_start.elapsed());
        for event in load.node.store.take_events() {
            match event {
                Event::Done { .. } => completed_s = start.elapsed().as_secs_f64(),
                event => load.handle_event(&event),
            }
        }
        load.node.pause(Duration::from_millis(1));
    }
    Removal {
        completed_s,
        removed_s: start.elapsed().as_secs_f64(),
        longest_tick_ms: longest.as_secs_f64() * 1e3,
        cpu_s: snapshot.usage_since().cpu(),
    }
}

fn unlink_as_many(directory: &Path, count: usize) -> (f64, f64) {
    let dir = ScratchDir::new(directory, "bare");
    let paths: Vec<_> = (0..count).map(|index| dir.path().join(format!("{index:020}.log"))).collect();
    paths.iter().for_each(|path| fs::write(path, [0x5a; SEGMENT_SIZE]).expect("a file"));
    crate::system::sync_filesystem(dir.path());
    let snapshot = UsageSnapshot::now();
    paths.iter().for_each(|path| fs::remove_file(path).expect("failed to remove a file that was just created"));
    let spent = snapshot.usage_since();
    (spent.wall, spent.cpu())
}

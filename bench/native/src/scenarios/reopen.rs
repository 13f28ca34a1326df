//! Time from opening a store to its first durable ack, on an empty disk and after kill -9 under load. The bare loop stats
//! every file, reads as many journal bytes as recovery replayed, writes them to one file per partition and syncs.

use crate::cpu;
use crate::measurement::Measurement;
use crate::node::{log_config, partition_ids, store_config, Node};
use crate::plan::{Plan, Spinning};
use crate::scratch_dir::ScratchDir;
use crate::system::{self, write_vectored};
use crate::victim::{append_one, Task};
use millrace_native::io::AlignedBuffer;
use millrace_native::storage::log::segment::DataPaths;
use millrace_native::storage::types::Durability;
use millrace_native::storage::{Catalog, RecoveryReport};
use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::Instant;

const ROUNDS: usize = 3;
const GB: u64 = 1_000_000_000;

pub fn run(plan: &Plan) {
    if plan.wants_case("fresh") {
        fresh(plan);
    }
    let size = if plan.is_quick { GB / 2 } else { 2 * GB };
    let data = Task { partitions: 8, batch_size: 64 << 10, segment_size: 1 << 30, journal_size: 512 << 20, size };
    crashed(plan, "2 GB", data, 200 << 20);
    let segments =
        Task { partitions: 10, batch_size: 8 << 10, segment_size: 8 << 10, journal_size: 512 << 20, size: 10_000 * (8 << 10) };
    crashed(plan, "10000 segments", segments, 1 << 20);
}

/// Measures only the replay of a journal that is as full as it gets before a checkpoint.
pub fn run_recovery(plan: &Plan) {
    let size = if plan.is_quick { 100 << 20 } else { 400 << 20 };
    let task = Task { partitions: 8, batch_size: 64 << 10, segment_size: 1 << 30, journal_size: 1 << 30, size };
    let runs: Vec<Reopened> = (0..ROUNDS)
        .map(|_| {
            let dir = ScratchDir::new(&plan.directory, "store");
            task.run_and_kill(dir.path());
            reopen(dir.path(), task)
        })
        .collect();
    print("recovery", "a full journal", None, &runs);
}

fn fresh(plan: &Plan) {
    let seconds = (0..ROUNDS).map(|_| {
        let dir = ScratchDir::new(&plan.directory, "store");
        let start = Instant::now();
        let mut node = Node::open(dir.path(), store_config(512 << 20), 64 << 20, &Catalog::default());
        let handles = node.create(&partition_ids(1), log_config(Durability::Fsync));
        append_one(&mut node, handles[0]);
        start.elapsed().as_secs_f64()
    });
    let measurement = Measurement::new("reopen", "fresh").text("ack", "stable media").number("load", cpu::load());
    measurement.runs("first_ack_s", seconds).print();
}

struct Reopened {
    open_s: f64,
    first_ack_s: f64,
    report: RecoveryReport,
    bare_s: f64,
    data_size: u64,
    files: u64,
}

fn crashed(plan: &Plan, name: &str, task: Task, additional_size: u64) {
    if !plan.wants_case(name) {
        return;
    }
    for spinning in plan.spinner_modes() {
        let dir = ScratchDir::new(&plan.directory, "store");
        let _spinners = spinning.start();
        let runs: Vec<Reopened> = (0..ROUNDS)
            .map(|round| {
                let size = if round == 0 { task.size } else { additional_size };
                Task { size, ..task }.run_and_kill(dir.path());
                reopen(dir.path(), task)
            })
            .collect();
        print("reopen", name, Some(spinning), &runs);
    }
}

/// Drops the directory's cached pages. The page cache survives a process kill, but a crashed machine restarts without it.
fn drop_page_cache(directory: &Path) {
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        let path = entry.path();
        if path.is_dir() {
            drop_page_cache(&path);
        } else if let Ok(file) = File::open(&path) {
            system::drop_cached_pages(&file);
        }
    }
}

fn reopen(data: &Path, task: Task) -> Reopened {
    // Dirty pages cannot be dropped, so sync first. Use one syncfs call, because syncing 10,000 files one by one would take
    // minutes.
    system::sync_filesystem(data);
    drop_page_cache(&DataPaths::new(data).topics());
    let start = Instant::now();
    let mut node = task.open(data);
    let open_s = start.elapsed().as_secs_f64();
    let handle = node.store.handles().next().expect("partitions");
    append_one(&mut node, handle);
    let first_ack_s = start.elapsed().as_secs_f64();
    let report = node.report.clone();
    let segments = node.store.handles().filter_map(|handle| Some(&node.store.partition(handle)?.segments)).flatten();
    let (files, data_size) = segments.fold((0, 0), |(files, size), segment| (files + 1, size + segment.size));
    let bare_s = stat_files(&DataPaths::new(data).topics()) + copy_journal(data, report.bytes, task.partitions);
    Reopened { open_s, first_ack_s, report, bare_s, data_size, files }
}

/// Stats every file of every partition, which is the minimum that recovery needs to know what exists.
fn stat_files(topics: &Path) -> f64 {
    let start = Instant::now();
    for partition in fs::read_dir(topics).expect("failed to list the partitions").flatten() {
        let files = fs::read_dir(partition.path()).expect("a partition").flatten();
        files.for_each(|file| drop(std::hint::black_box(file.metadata())));
    }
    start.elapsed().as_secs_f64()
}

/// Only the system calls of a replay: reads the journal's bytes, writes as many to one file per partition, and syncs.
fn copy_journal(data: &Path, size: u64, partitions: u32) -> f64 {
    const CHUNK: usize = 8 << 20;
    let journal = system::open_direct(&DataPaths::new(data).journals().join("00000.journal"));
    let journal_size = journal.metadata().expect("failed to stat the journal").len();
    let files: Vec<File> =
        (0..partitions).map(|index| File::create(data.join(format!("copy-{index}"))).expect("a copy")).collect();
    let mut buffer = AlignedBuffer::new(CHUNK);
    let start = Instant::now();
    let mut done = 0;
    while done < size {
        let position = done % (journal_size - CHUNK as u64).max(1) / 4096 * 4096;
        let count = journal.read_at(buffer.bytes_mut(), position).expect("failed to read the journal");
        let slice = buffer.io_slice(0, count.min((size - done) as usize));
        let file = &files[(done / CHUNK as u64) as usize % files.len()];
        write_vectored(
            file,
            &[libc::iovec { iov_base: slice.pointer().cast(), iov_len: slice.size() }],
            done / u64::from(partitions),
        );
        done += slice.size() as u64;
    }
    files.iter().for_each(|file| file.sync_data().expect("synced"));
    let seconds = start.elapsed().as_secs_f64();
    (0..partitions).for_each(|index| drop(fs::remove_file(data.join(format!("copy-{index}")))));
    seconds
}

fn print(scenario: &str, case: &str, spinning: Option<Spinning>, runs: &[Reopened]) {
    let each = |value: fn(&Reopened) -> f64| runs.iter().map(value);
    let measurement = Measurement::new(scenario, case);
    let measurement = spinning.map_or(measurement.clone(), |spinning| measurement.text("spinners", spinning.name()));
    measurement
        .text("ack", "stable media")
        .number("load", cpu::load())
        .number("runs", runs.len() as f64)
        .runs("open_s", each(|run| run.open_s))
        .runs("first_ack_s", each(|run| run.first_ack_s))
        .number("first_ack_max_s", runs.iter().map(|run| run.first_ack_s).fold(0.0, f64::max))
        .runs("bare_s", each(|run| run.bare_s))
        .runs("wall_ratio", each(|run| run.open_s / run.bare_s))
        .runs("replayed_mb", each(|run| run.report.bytes as f64 / 1e6))
        .runs("replayed_mb_per_s", each(|run| run.report.bytes as f64 / 1e6 / run.open_s))
        .runs("replayed_commits", each(|run| run.report.journal_writes as f64))
        .runs("data_mb", each(|run| run.data_size as f64 / 1e6))
        .runs("segments", each(|run| run.files as f64))
        .print();
}

//! Segment writes with direct I/O on real files. `whole_blocks.rs` covers the same on the simulated disk.

use super::fixture::{batch_of, contents_of, id};
use super::real_files::TempDir;
use crate::io::{Io, IoChoice, open_io};
use crate::storage::log::config::LogConfig;
use crate::storage::log::segment::{DataPaths, SegmentName};
use crate::storage::types::{Offset, RequestId};
use crate::storage::{Event, StoreConfig};
use crate::testing::sim::harness::{Harness, RunningShard, drive, handles, small_config};

/// Deliberately not a multiple of any block size.
const BATCH: usize = 29_989;
const BATCHES: u64 = 60;
const RUNS: u64 = 4;

fn harness(directory: &TempDir) -> Harness {
    let io_factory = || -> Box<dyn Io> { open_io(IoChoice::Uring).expect("io_uring").io };
    // Disable age-based flushes and checkpoints. On a busy machine they would prevent large writes from accumulating.
    let ages = StoreConfig { write_age_max_ms: 600_000, checkpoint_age_max_ms: 600_000, ..small_config() };
    let mut config = StoreConfig { write_size: 160 << 10, unwritten_size_max: 1 << 20, ..ages };
    config.journal.size_max = 16 << 20;
    let mut harness = Harness::on_real_files(Box::new(io_factory), directory.path().to_owned(), config);
    harness.ring_capacity = 1 << 20;
    harness
}

fn tick_until(harness: &Harness, shard: &mut RunningShard, matches: impl Fn(&Event) -> bool) {
    let mut received = Vec::new();
    assert!(
        drive(shard, || harness.now(), &mut received, |_, events| events.iter().any(&matches)),
        "the expected event never arrived: {received:?}"
    );
}

/// Appends batches and flushes occasionally, as an age-based flush would, so that the next large write starts mid-block.
fn append(harness: &Harness, shard: &mut RunningShard, contents: std::ops::Range<u64>) {
    let handle = handles(shard)[&id(1)];
    for content in contents {
        let batch = batch_of(content, BATCH - 100);
        let claim = shard.ring.claim(batch.len()).expect("room");
        claim.write(&batch);
        shard.ring.publish(claim, handle, 0, 100);
        tick_until(harness, shard, |event| matches!(event, Event::Appended { .. }));
        if content % 20 == 19 {
            shard.store.flush_all();
        }
    }
}

#[test]
fn direct_io_writes_survive_kills_and_clean_shutdowns() {
    let directory = TempDir::new("around");
    let mut harness = harness(&directory);
    let config = LogConfig { batch_size_max: 64 << 10, ..LogConfig::default() };
    let path = DataPaths::new(&harness.data).log(&id(1), SegmentName::appended(Offset(0)));
    for number in 0..RUNS {
        let mut shard = harness.open().expect("opens");
        if number == 0 {
            harness.add_to_catalog(id(1), config);
            shard.create(RequestId(1), &[(id(1), config)]);
            tick_until(&harness, &mut shard, |event| matches!(event, Event::Done { .. }));
        }
        append(&harness, &mut shard, number * BATCHES..(number + 1) * BATCHES);
        assert!(
            shard.store.counters().direct_write_bytes > (BATCHES / 2) * BATCH as u64,
            "run {number}: {}",
            shard.store.counters().direct_write_bytes
        );
        // Even-numbered runs are dropped with writes in flight, like a killed process.
        if number % 2 == 1 {
            shard.store.close(|| harness.now()).expect("closes");
            let bytes = std::fs::read(&path).expect("reads");
            assert_eq!(contents_of(&bytes), (0..(number + 1) * BATCHES).collect::<Vec<u64>>());
        }
    }
}

//! Segment writes with direct I/O (decision 0023). Reaching the device does
//! not make them durable, and space preallocated after them may be freed by a power loss.

use super::fixture::{Fixture, batch_of, id};
use super::full_disk;
use crate::io::disk::sim::{Fault, FaultPlan, OpKind};
use crate::ring::OwnedRing;
use crate::storage::log::config::LogConfig;
use crate::storage::log::partition::AppendOrigin;
use crate::storage::log::segment::SegmentName;
use crate::storage::repair::{Checked, RepairOutcome, ScrubCursor};
use crate::storage::types::{Offset, RequestId};
use crate::storage::{BacklogConfig, StoreConfig};
use crate::testing::sim::scale::Scale;

/// Four batches make up one segment write, which is therefore block-aligned at both ends.
const BATCH: usize = 32 << 10;

fn whole_blocks(content: u64) -> Vec<u8> {
    let overhead = batch_of(content, BATCH).len() - BATCH;
    let batch = batch_of(content, BATCH - overhead);
    assert_eq!((batch.len(), Scale::Large.config().write_size), (BATCH, 4 * BATCH));
    batch
}

fn without_direct_appends(seed: u64) -> Fixture {
    let mut fixture = Fixture::large(seed);
    fixture.harness.config.backlog = BacklogConfig::NO_DIRECT_APPENDS;
    fixture.reopen_after_close();
    fixture
}

/// Appends `count` batches, stopping early on power loss.
fn fill(fixture: &mut Fixture, count: u64) {
    let first = fixture.disk.direct_writes();
    for content in 0..count {
        let bytes = whole_blocks(content);
        let is_submitted = fixture
            .run_until(|fixture| !fixture.disk.has_power() || fixture.try_submit(id(1), &bytes, AppendOrigin::Leader).is_some());
        assert!(is_submitted, "the ring never freed any space");
    }
    fixture
        .run_until(|fixture| !fixture.disk.has_power() || fixture.partition(id(1)).positions().written().offset == Offset(count));
    let direct_writes = fixture.disk.direct_writes() - first;
    assert!(
        !fixture.disk.has_power() || direct_writes == count / 4,
        "{direct_writes} of {} writes used direct I/O: {:?}",
        count / 4,
        fixture.store().counters()
    );
}

#[test]
fn direct_io_writes_are_durable_after_a_checkpoint() {
    for seed in 0..20 {
        let mut fixture = without_direct_appends(seed);
        fill(&mut fixture, 16);
        fixture.checkpoint();
        fixture.reopen_after_power_loss(seed);
        assert_eq!(fixture.contents(id(1)), (0..16).collect::<Vec<_>>(), "seed {seed}");
    }
}

/// Shows that the previous test can detect a missing sync.
#[test]
fn unsynced_direct_io_writes_are_lost_in_some_power_losses() {
    let is_lost = |seed| {
        let mut fixture = without_direct_appends(seed);
        fill(&mut fixture, 16);
        fixture.disk.set_faults(FaultPlan::new().always(OpKind::Sync, ".log", Fault::SyncLies));
        fixture.checkpoint();
        fixture.lose_power(seed);
        fixture.try_open().is_err() || fixture.partition(id(1)).lifecycle().is_quarantined() || fixture.read(id(1), 0).is_err()
    };
    let lost = (0..20).filter(|seed| is_lost(*seed)).count();
    assert!((5..20).contains(&lost), "{lost} of 20");
}

#[test]
fn power_loss_at_any_io_boundary_of_large_writes_loses_nothing() {
    let run = |crash_after: Option<u64>| {
        let mut fixture = without_direct_appends(3);
        let first = fixture.disk.boundaries();
        if let Some(count) = crash_after {
            fixture.disk.crash_after(count);
        }
        fill(&mut fixture, 12);
        fixture.store().request_checkpoint();
        fixture.run_until_idle_or_power_loss();
        let boundary_count = fixture.disk.boundaries() - first;
        (fixture, boundary_count)
    };
    let (_, boundaries) = run(None);
    assert!(boundaries > 30, "{boundaries} boundaries");
    for count in 0..boundaries {
        let (mut fixture, _) = run(Some(count));
        fixture.reopen_after_power_loss(count);
        fixture.assert_no_acked_data_lost();
    }
}

/// After a crash, ext4 frees the preallocated space beyond a file whose size update was pending. Recovery has to allocate
/// that space again.
#[test]
fn recovery_has_space_for_acked_batches_after_a_power_loss_on_a_full_disk() {
    for seed in 0..40 {
        let mut fixture = without_direct_appends(seed);
        fill(&mut fixture, seed % 5 * 4);
        let request_ids: Vec<u64> = (100..106).map(|content| fixture.submit(id(1), &whole_blocks(content))).collect();
        fixture.await_response(request_ids[seed as usize % 6]);
        full_disk::fill(&fixture.disk);
        fixture.reopen_after_power_loss(seed);
        fixture.assert_no_acked_data_lost();
    }
}

/// The index is large and aligned enough for direct I/O, but it is likely to be read again soon.
#[test]
fn index_is_written_through_the_page_cache() {
    let mut fixture = Fixture::large(1);
    fixture.create(id(2), LogConfig { index_interval: 1, segment_size_max: 8 << 20, ..Scale::Large.log() });
    let batch = batch_of(1, 8);
    for _ in 0..20 {
        for _ in 0..500 {
            fixture.submit(id(2), &batch);
        }
        fixture.run_until_idle();
    }
    let direct_writes = fixture.disk.direct_writes();
    fixture.checkpoint();
    let index = fixture
        .disk
        .file(&fixture.paths().index(&id(2), SegmentName::appended(Offset(0))))
        .expect("an idle partition saves its index");
    assert!(index.len() >= 128 << 10, "{} bytes", index.len());
    assert_eq!(fixture.disk.direct_writes(), direct_writes);
}

/// Producers outpace the disk, so the ring is always full and memory is always short.
#[test]
fn segment_writes_stay_block_aligned_when_the_ring_is_full() {
    let (mut direct_writes, mut writes) = (0, 0);
    for (seed, partitions) in (0..).zip([1, 2, 3, 1, 2, 3]) {
        let mut fixture = Fixture::large(seed);
        // A checkpoint forces out all durable data, aligned or not, so prevent checkpoints.
        fixture.harness.config.checkpoint_age_max_ms = 600_000;
        fixture.harness.config.journal.size_max = 64 << 20;
        fixture.harness.config.backlog = BacklogConfig::NO_DIRECT_APPENDS;
        fixture.reopen_after_close();
        let config = LogConfig { segment_size_max: 64 << 20, ..Scale::Large.log() };
        (10..10 + partitions as u8).for_each(|number| fixture.create(id(number), config));
        let mut content = 0;
        while content < 400 {
            let partition = id(10 + (content % partitions) as u8);
            let batch = batch_of(content, 29_989);
            match fixture.try_submit(partition, &batch, AppendOrigin::Leader) {
                Some(_) => content += 1,
                None => fixture.tick_and_step(),
            }
        }
        direct_writes += fixture.disk.direct_writes();
        writes += fixture.store().counters().segment_writes;
    }
    assert!(direct_writes * 10 > writes * 8, "only {direct_writes} of {writes} writes used direct I/O");
}

/// When memory runs short, no partition has a full-size write pending, but each still writes the whole blocks that it has.
#[test]
fn segment_writes_stay_block_aligned_with_many_partitions_and_little_memory() {
    let (mut direct_writes, mut writes) = (0, 0);
    for seed in 0..6 {
        let mut fixture = with_many_partitions(seed);
        direct_writes += fixture.disk.direct_writes();
        writes += fixture.store().counters().segment_writes;
    }
    assert!(direct_writes * 10 > writes * 4, "only {direct_writes} of {writes} writes used direct I/O");
}

/// A checkpoint needs the segment written exactly up to the durable offset, so the next write starts mid-block.
#[test]
fn checkpoints_make_only_the_unaligned_edges_use_buffered_io() {
    let mut fixture = with_large_writes(600_000);
    for round in 0..10 {
        let direct_writes = fixture.disk.direct_writes();
        fixture.append_each(id(10), round * 20..round * 20 + 20, 29_989);
        fixture.checkpoint();
        assert_eq!(fixture.disk.direct_writes() - direct_writes, 1, "round {round}");
    }
    fixture.reopen_after_power_loss(1);
    assert_eq!(fixture.contents(id(10)), (0..200).collect::<Vec<_>>());
}

/// The partition is queued behind one with a newer batch, which would otherwise determine when the queue is next checked.
#[test]
fn aged_data_is_written_completely_even_if_split_into_several_writes() {
    let mut fixture = with_large_writes(100_000);
    fixture.create(id(11), Scale::Large.log());
    fixture.append(id(10), &batch_of(0, 100));
    fixture.run_until_idle();
    fixture.append_each(id(10), 1..10, 29_989);
    fixture.disk.advance(60_000 * 1_000_000);
    fixture.append(id(11), &batch_of(0, 100));
    fixture.disk.advance(60_000 * 1_000_000);
    assert!(fixture.run_until(|fixture| fixture.partition(id(10)).positions().written().offset == Offset(10)));
    assert_eq!((fixture.disk.direct_writes(), fixture.partition(id(11)).positions().written().offset), (1, Offset(0)));
}

/// Creates partition 10, which is flushed only when it has a full-size write or reaches the age limit.
fn with_large_writes(write_age_max_ms: u64) -> Fixture {
    let mut fixture = Fixture::large(1);
    let ages = StoreConfig { write_age_max_ms, checkpoint_age_max_ms: 600_000, ..Scale::Large.config() };
    fixture.harness.config = StoreConfig { write_size: 1 << 20, backlog: BacklogConfig::NO_DIRECT_APPENDS, ..ages };
    fixture.harness.config.journal.size_max = 64 << 20;
    fixture.harness.ring_capacity = 8 << 20;
    fixture.reopen_after_close();
    fixture.create(id(10), LogConfig { segment_size_max: 64 << 20, ..Scale::Large.log() });
    fixture
}

/// Creates eight partitions and appends 800 batches across them.
fn with_many_partitions(seed: u64) -> Fixture {
    let mut fixture = Fixture::large(seed);
    let ages = StoreConfig { write_age_max_ms: 600_000, checkpoint_age_max_ms: 600_000, ..Scale::Large.config() };
    fixture.harness.config =
        StoreConfig { write_size: 1 << 20, backlog: BacklogConfig::NO_DIRECT_APPENDS, open_files_max: 64, ..ages };
    fixture.harness.config.journal.size_max = 64 << 20;
    fixture.harness.ring_capacity = 8 << 20;
    fixture.reopen_after_close();
    let config = LogConfig { segment_size_max: 64 << 20, ..Scale::Large.log() };
    (10..18).for_each(|number| fixture.create(id(number), config));
    let mut content = 0;
    while content < 800 {
        let batch = batch_of(content, 29_989);
        match fixture.try_submit(id(10 + (content % 8) as u8), &batch, AppendOrigin::Leader) {
            Some(_) => content += 1,
            None => fixture.tick_and_step(),
        }
    }
    fixture
}

/// With no I/O in flight, only the age limit would trigger the shard's next tick. The partitions' first batches came through
/// another ring, which has free space.
#[test]
fn full_ring_always_has_io_in_flight() {
    (0..20).for_each(outpace_the_disk);
}

fn outpace_the_disk(seed: u64) {
    let mut fixture = Fixture::large(seed);
    fixture.harness.config.write_age_max_ms = 600_000;
    fixture.harness.config.checkpoint_age_max_ms = 600_000;
    fixture.harness.config.journal.size_max = 64 << 20;
    fixture.reopen_after_close();
    let partitions: Vec<_> = (10..14).map(id).collect();
    for partition in &partitions {
        fixture.create(*partition, Scale::Large.log());
        fixture.append(*partition, &batch_of(0, 100));
    }
    let (mut small, reader) = OwnedRing::new(64 << 10, 1).expect("a valid ring capacity").split();
    fixture.store().attach_ring(reader);
    for content in 1..400 {
        // Send several consecutive batches to each partition, so that one write frees little space.
        let partition = partitions[content as usize / 3 % partitions.len()];
        let batch = batch_of(content, 3000);
        let (request_id, handle) = (fixture.register_append(partition, &batch), fixture.handle(partition));
        let claim = loop {
            match small.claim(batch.len()) {
                Ok(claim) => break claim,
                Err(_) => {
                    assert!(fixture.store().io().in_flight() > 0, "seed {seed}: batch {content} is blocked with no I/O in flight")
                }
            }
            let now = fixture.harness.now();
            fixture.store().wait(now);
        };
        claim.write(&batch);
        small.publish(claim, handle, 0, request_id);
        // This is the doorbell's tick. All other ticks come from I/O completions.
        fixture.tick();
    }
}

/// The simulated disk panics if a direct write overlaps a read.
#[test]
fn the_scrub_does_not_read_the_blocks_that_are_being_appended() {
    let outcome = |fixture: &mut Fixture| {
        fixture.run_until_idle();
        match fixture.store().take_repair_notices().outcomes.pop() {
            Some((_, RepairOutcome::Checked(Checked { damage: None, next, .. }))) => next,
            other => panic!("unexpected outcome of a check: {other:?}"),
        }
    };
    for seed in 0..10 {
        let mut fixture = without_direct_appends(seed);
        fill(&mut fixture, 8);
        fixture.store().check_segment(0, RequestId(0), ScrubCursor::default(), 6 * BATCH);
        let next = outcome(&mut fixture).expect("two batches are left");

        fixture.disk.set_faults(FaultPlan::new().chance(OpKind::Read, ".log", 0.99, Fault::Late));
        fixture.store().check_segment(0, RequestId(0), next, 6 * BATCH);
        for content in 8..12 {
            fixture.append(id(1), &whole_blocks(content));
        }
        assert_eq!((outcome(&mut fixture), fixture.disk.direct_writes()), (None, 3), "seed {seed}");
    }
}

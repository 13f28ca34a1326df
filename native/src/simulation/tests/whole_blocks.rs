//! Segment writes that go around the page cache (docs/decisions/0023-whole-blocks-go-around-the-page-cache.md): nothing is durable for having
//! been on a device, and what was reserved behind them may be free after a power cut.

use super::bed::{batch_of, id, Bed};
use super::full_disk;
use crate::io::sim::{Fault, FaultPlan, OpKind};
use crate::log::config::LogConfig;
use crate::log::partition::AppendOrigin;
use crate::ring::OwnedRing;
use crate::simulation::scale::Scale;
use crate::store::StoreConfig;

/// Four are a segment write, which so begins and ends with a block.
const BATCH: usize = 32 << 10;

fn whole_blocks(content: u64) -> Vec<u8> {
    let rest = batch_of(content, BATCH).len() - BATCH;
    let batch = batch_of(content, BATCH - rest);
    assert_eq!((batch.len(), Scale::Large.config().write_size), (BATCH, 4 * BATCH));
    batch
}

/// Ends where the power does.
fn fill(bed: &mut Bed, count: u64) {
    let first = bed.disk.writes_around();
    for content in 0..count {
        let bytes = whole_blocks(content);
        let is_taken = bed.run_until(|bed| !bed.disk.has_power() || bed.try_offer(id(1), &bytes, AppendOrigin::Leader).is_some());
        assert!(is_taken, "the ring never has room again");
    }
    bed.run_until(|bed| !bed.disk.has_power() || bed.partition(id(1)).written.offset == count);
    let around = bed.disk.writes_around() - first;
    assert!(!bed.disk.has_power() || around == count / 4, "{around} of {} writes: {:?}", count / 4, bed.store().counters);
}

#[test]
fn what_went_around_is_durable_when_a_checkpoint_says_so() {
    for seed in 0..20 {
        let mut bed = Bed::large(seed);
        fill(&mut bed, 16);
        bed.checkpoint();
        bed.reopen_after_power_loss(seed);
        assert_eq!(bed.contents(id(1)), (0..16).collect::<Vec<_>>(), "seed {seed}");
    }
}

/// Else the test above would say nothing.
#[test]
fn what_went_around_and_was_never_synced_is_lost_by_some_power_cuts() {
    let is_lost = |seed| {
        let mut bed = Bed::large(seed);
        fill(&mut bed, 16);
        bed.disk.set_faults(FaultPlan::new().always(OpKind::Sync, ".log", Fault::SyncLies));
        bed.checkpoint();
        bed.lose_power(seed);
        bed.try_open().is_err() || bed.partition(id(1)).is_damaged() || bed.read(id(1), 0).is_err()
    };
    let lost = (0..20).filter(|seed| is_lost(*seed)).count();
    assert!((5..20).contains(&lost), "{lost} of 20");
}

#[test]
fn a_power_cut_at_every_boundary_of_large_writes_loses_nothing() {
    let run = |crash_after: Option<u64>| {
        let mut bed = Bed::large(3);
        let first = bed.disk.boundaries();
        if let Some(count) = crash_after {
            bed.disk.crash_after(count);
        }
        fill(&mut bed, 12);
        bed.store().request_checkpoint();
        bed.settle_while_powered();
        let passed = bed.disk.boundaries() - first;
        (bed, passed)
    };
    let (_, boundaries) = run(None);
    assert!(boundaries > 30, "{boundaries} boundaries");
    for count in 0..boundaries {
        let (mut bed, _) = run(Some(count));
        bed.reopen_after_power_loss(count);
        bed.assert_acknowledged_is_there();
    }
}

/// ext4 frees what was reserved behind a file whose size was on its way: recovery writes into room that it has to find again.
#[test]
fn a_disk_that_was_full_when_the_power_went_has_room_for_what_was_acknowledged() {
    for seed in 0..40 {
        let mut bed = Bed::large(seed);
        fill(&mut bed, seed % 5 * 4);
        let tickets: Vec<u64> = (100..106).map(|content| bed.offer(id(1), &whole_blocks(content))).collect();
        bed.answer(tickets[seed as usize % 6]);
        full_disk::fill(&bed.disk);
        bed.reopen_after_power_loss(seed);
        bed.assert_acknowledged_is_there();
    }
}

/// It is whole chunks, and read again soon.
#[test]
fn an_index_is_saved_by_way_of_the_page_cache() {
    let mut bed = Bed::large(1);
    bed.create(id(2), LogConfig { index_interval: 1, segment_size_max: 8 << 20, ..Scale::Large.log() });
    let batch = batch_of(1, 8);
    for _ in 0..20 {
        for _ in 0..500 {
            bed.offer(id(2), &batch);
        }
        bed.settle();
    }
    let around = bed.disk.writes_around();
    bed.checkpoint();
    let index = bed.disk.file(&bed.paths().index(&id(2), 0)).expect("a quiet partition saves it");
    assert!(index.len() >= 128 << 10, "{} bytes", index.len());
    assert_eq!(bed.disk.writes_around(), around);
}

/// Writers are always ahead of the disk, so the ring is full, and memory short, all the time.
#[test]
fn under_a_full_ring_segments_are_written_in_whole_blocks_too() {
    let (mut around, mut writes) = (0, 0);
    for (seed, partitions) in (0..).zip([1, 2, 3, 1, 2, 3]) {
        let mut bed = Bed::large(seed);
        // A checkpoint wants what is stable, whole or not.
        bed.rig.config.checkpoint_age_max_ms = 600_000;
        bed.rig.config.journal.size_max = 64 << 20;
        bed.rig.config.deposit_size_min = usize::MAX;
        bed.reopen_after_close();
        let config = LogConfig { segment_size_max: 64 << 20, ..Scale::Large.log() };
        (10..10 + partitions as u8).for_each(|number| bed.create(id(number), config));
        let mut content = 0;
        while content < 400 {
            let partition = id(10 + (content % partitions) as u8);
            let batch = batch_of(content, 29_989);
            match bed.try_offer(partition, &batch, AppendOrigin::Leader) {
                Some(_) => content += 1,
                None => bed.turn_and_step(),
            }
        }
        around += bed.disk.writes_around();
        writes += bed.store().counters.segment_writes;
    }
    assert!(around * 10 > writes * 8, "{around} of {writes} went around the page cache");
}

/// Each has less than a full write when memory is short, and is written so far all the same.
#[test]
fn many_partitions_that_share_little_memory_are_written_in_whole_blocks_too() {
    let (mut around, mut writes) = (0, 0);
    for seed in 0..6 {
        let mut bed = bed_with_many_partitions(seed);
        around += bed.disk.writes_around();
        writes += bed.store().counters.segment_writes;
    }
    assert!(around * 10 > writes * 4, "{around} of {writes} went around the page cache");
}

/// Each has to have what is stable in its segment, to the byte, and the next write begins there.
#[test]
fn checkpoints_cost_a_busy_partition_no_more_than_its_edges() {
    let mut bed = bed_with_large_writes(600_000);
    for round in 0..10 {
        let around = bed.disk.writes_around();
        bed.append_each(id(10), round * 20..round * 20 + 20, 29_989);
        bed.checkpoint();
        assert_eq!(bed.disk.writes_around() - around, 1, "round {round}");
    }
    bed.reopen_after_power_loss(1);
    assert_eq!(bed.contents(id(10)), (0..200).collect::<Vec<_>>());
}

/// Behind a partition whose batch is younger, which would decide when the queue is looked at again.
#[test]
fn what_is_old_is_written_to_its_end_though_in_parts() {
    let mut bed = bed_with_large_writes(100_000);
    bed.create(id(11), Scale::Large.log());
    bed.append(id(10), &batch_of(0, 100));
    bed.settle();
    bed.append_each(id(10), 1..10, 29_989);
    bed.disk.advance(60_000 * 1_000_000);
    bed.append(id(11), &batch_of(0, 100));
    bed.disk.advance(60_000 * 1_000_000);
    assert!(bed.run_until(|bed| bed.partition(id(10)).written.offset == 10));
    assert_eq!((bed.disk.writes_around(), bed.partition(id(11)).written.offset), (1, 0));
}

/// With a partition, number 10, that nothing but a full write or its age makes due.
fn bed_with_large_writes(write_age_max_ms: u64) -> Bed {
    let mut bed = Bed::large(1);
    let ages = StoreConfig { write_age_max_ms, checkpoint_age_max_ms: 600_000, ..Scale::Large.config() };
    bed.rig.config = StoreConfig { write_size: 1 << 20, deposit_size_min: usize::MAX, ..ages };
    bed.rig.config.journal.size_max = 64 << 20;
    bed.rig.ring_capacity = 8 << 20;
    bed.reopen_after_close();
    bed.create(id(10), LogConfig { segment_size_max: 64 << 20, ..Scale::Large.log() });
    bed
}

/// Eight of them, which many batches went through.
fn bed_with_many_partitions(seed: u64) -> Bed {
    let mut bed = Bed::large(seed);
    let ages = StoreConfig { write_age_max_ms: 600_000, checkpoint_age_max_ms: 600_000, ..Scale::Large.config() };
    bed.rig.config = StoreConfig { write_size: 1 << 20, deposit_size_min: usize::MAX, open_files_max: 64, ..ages };
    bed.rig.config.journal.size_max = 64 << 20;
    bed.rig.ring_capacity = 8 << 20;
    bed.reopen_after_close();
    let config = LogConfig { segment_size_max: 64 << 20, ..Scale::Large.log() };
    (10..18).for_each(|number| bed.create(id(number), config));
    let mut content = 0;
    while content < 800 {
        let batch = batch_of(content, 29_989);
        match bed.try_offer(id(10 + (content % 8) as u8), &batch, AppendOrigin::Leader) {
            Some(_) => content += 1,
            None => bed.turn_and_step(),
        }
    }
    bed
}

/// Nothing but the age of a batch would bring the next turn of a shard that has nothing under way. The partitions began with another ring, which
/// has room.
#[test]
fn behind_a_full_ring_there_is_always_something_under_way() {
    (0..20).for_each(overtake_the_disk);
}

fn overtake_the_disk(seed: u64) {
    let mut bed = Bed::large(seed);
    bed.rig.config.write_age_max_ms = 600_000;
    bed.rig.config.checkpoint_age_max_ms = 600_000;
    bed.rig.config.journal.size_max = 64 << 20;
    bed.reopen_after_close();
    let partitions: Vec<_> = (10..14).map(id).collect();
    for partition in &partitions {
        bed.create(*partition, Scale::Large.log());
        bed.append(*partition, &batch_of(0, 100));
    }
    let (mut small, reader) = OwnedRing::new(64 << 10, 1).expect("a legal capacity").split();
    bed.store().attach_ring(reader);
    for content in 1..400 {
        // Some in a row, so that one write makes little room.
        let partition = partitions[content as usize / 3 % partitions.len()];
        let batch = batch_of(content, 3000);
        let (ticket, handle) = (bed.announce(partition, &batch), bed.handle(partition));
        let claim = loop {
            match small.claim(batch.len()) {
                Ok(claim) => break claim,
                Err(_) => assert!(bed.store().io().in_flight() > 0, "seed {seed}: batch {content} waits for nothing"),
            }
            let now = bed.rig.now();
            bed.store().wait(now);
        };
        claim.payload().write(0, &batch);
        small.publish(claim, handle, 0, ticket);
        // The doorbell's; all others are those of completions.
        bed.turn();
    }
}

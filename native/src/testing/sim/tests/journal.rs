//! The journal's guarantees: acks are sent in order and only after the journal write completes, and nothing that replay
//! needs is overwritten.

use super::fixture::{Fixture, Response, batch_of, buffered, id, sequenced};
use super::full_disk::fill;
use crate::io::disk::sim::{Fault, FaultPlan, OpKind, Random};
use crate::io::{BLOCK_SIZE, IoError};
use crate::protocol::records::batch::BatchError;
use crate::storage::journal::space::{JOURNAL_START, JournalSpace, batch_size_max};
use crate::storage::journal::writer::JournalConfig;
use crate::storage::log::config::LogConfig;
use crate::storage::log::partition::AppendOrigin;
use crate::storage::types::{Offset, PartitionId};
use crate::storage::{AppendError, OpenError, PartitionOp, StoreConfig};
use crate::testing::sim::harness::{small_config, small_log};

/// The smallest possible journal, which is full most of the time.
fn tiny_journal() -> StoreConfig {
    let journal = JournalConfig { size_max: 64 << 10, step: 64 << 10, write_size_max: 16 << 10, ..small_config().journal };
    StoreConfig { journal, ..small_config() }
}

#[test]
fn no_ack_while_the_journal_write_is_in_flight() {
    let mut fixture = Fixture::with_partition(1, small_log());
    fixture.append(id(1), &batch_of(1, 100));
    fixture.run_until_idle();
    let request_id = fixture.submit(id(1), &batch_of(2, 100));
    // Simulated time does not advance, so no I/O completes.
    (0..5).for_each(|_| fixture.tick());
    assert!(fixture.store().io().in_flight() > 0, "the journal write is in flight");
    assert_eq!(fixture.response(request_id), None);
    assert_eq!(fixture.partition(id(1)).local_durable_offset(), Offset(1));
    assert!(matches!(fixture.await_response(request_id), Response::Appended(_)));
}

#[test]
fn concurrent_journal_writes_are_acknowledged_in_order() {
    for seed in 0..30 {
        let mut fixture = Fixture::with_partition(seed, small_log());
        for content in 0..10 {
            fixture.submit(id(1), &batch_of(content, 9 << 10));
            fixture.tick();
        }
        fixture.run_until_idle();
        let bases: Vec<u64> = fixture.acks.iter().map(|(_, ack)| ack.base.0).collect();
        assert_eq!(bases, (0..10).collect::<Vec<u64>>(), "seed {seed}");
    }
}

#[test]
fn space_needed_by_replay_is_not_reallocated() {
    let block = BLOCK_SIZE as u64;
    let mut space = JournalSpace::new(JOURNAL_START, 1, JOURNAL_START + 7 * block);
    let extents: Vec<_> = (0..2).map(|_| space.allocate(3 * block).expect("room")).collect();
    assert_eq!(extents[1].position, extents[0].position + extents[0].size, "journal writes are contiguous");
    assert_eq!(space.allocate(3 * block), None, "the remainder is too short, and the start is still in use");
    space.free_through(1);
    assert_eq!(space.allocate(2 * block).map(|extent| extent.position), Some(JOURNAL_START));
    assert_eq!(space.allocate(2 * block), None, "it would overwrite the write at which replay starts");
    space.free_through(2);
    assert!(space.allocate(2 * block).is_some());
}

/// Wraps the tiny journal several times, stopping early on power loss.
fn fill_tiny_journal(disk_seed: u64, crash_after: Option<u64>) -> (Fixture, u64) {
    let mut fixture = Fixture::with_config(disk_seed, tiny_journal());
    fixture.create(id(1), small_log());
    fixture.create(id(2), small_log());
    let first = fixture.disk.boundaries();
    if let Some(count) = crash_after {
        fixture.disk.crash_after(count);
    }
    let mut random = Random::new(disk_seed);
    for content in 0..60 {
        let partition = id(1 + (content % 2) as u8);
        let bytes = batch_of(content, random.between(500, 6000) as usize);
        let is_submitted = fixture.run_until(|fixture| {
            !fixture.disk.has_power() || fixture.try_submit(partition, &bytes, AppendOrigin::Leader).is_some()
        });
        assert!(is_submitted, "the ring never freed any space");
        if !fixture.disk.has_power() {
            break;
        }
    }
    fixture.run_until_idle_or_power_loss();
    let boundary_count = fixture.disk.boundaries() - first;
    (fixture, boundary_count)
}

#[test]
fn journal_space_is_reused_only_after_a_durable_checkpoint_covers_it() {
    let (mut baseline, boundaries) = fill_tiny_journal(5, None);
    baseline.assert_no_acked_data_lost();
    assert!(baseline.store().counters().checkpoints >= 4, "the journal wrapped around");
    for count in (0..boundaries).step_by(11) {
        let (mut fixture, _) = fill_tiny_journal(5, Some(count));
        fixture.reopen_after_power_loss(count);
        fixture.assert_no_acked_data_lost();
    }
}

/// Builds a batch of exactly `size` bytes.
fn batch_of_size(content: u64, size: usize) -> Vec<u8> {
    let overhead = batch_of(content, size).len() - size;
    let bytes = batch_of(content, size - overhead);
    assert_eq!(bytes.len(), size);
    bytes
}

#[test]
fn accepts_the_largest_batch_the_journal_holds_and_rejects_larger_ones() {
    let mut fixture = Fixture::with_config(1, tiny_journal());
    fixture.create(id(1), small_log());
    let journal = fixture.disk.file(&fixture.journal_path()).expect("a journal").len() as u64;
    let max = batch_size_max(journal) as usize;
    for round in 0..4 {
        let large = batch_of_size(3 * round, max + 1);
        let rejected = AppendError::Batch(BatchError::TooLarge { size: large.len() as u32, max: max as u32 });
        assert_eq!(fixture.expect_rejection(id(1), &large), rejected);
        fixture.append(id(1), &batch_of_size(3 * round + 1, max));
        // Shift the journal position for the next round.
        fixture.append_each(id(1), 3 * round + 2..3 * round + 3, 5000 * round as usize);
    }
    fixture.reopen_after_power_loss(1);
    fixture.assert_no_acked_data_lost();
}

#[test]
fn group_commit_never_exceeds_the_journal_size() {
    let journal = JournalConfig { write_size_max: 1 << 20, ..tiny_journal().journal };
    let mut fixture = Fixture::with_config(1, StoreConfig { journal, ..tiny_journal() });
    fixture.create(id(1), LogConfig { segment_size_max: 1 << 20, ..small_log() });
    // Preallocate segment space, so that the following batches all get their offsets in one tick.
    fixture.append(id(1), &batch_of(0, 50_000));
    fixture.append(id(1), &batch_of(1, 50_000));
    fixture.run_until_idle();
    let request_ids: Vec<u64> = (2..15).map(|content| fixture.submit(id(1), &batch_of(content, 8000))).collect();
    for request_id in request_ids {
        assert!(matches!(fixture.await_response(request_id), Response::Appended(_)));
    }
}

/// The batch already has an offset, so it is too late to reject it, and the whole shard would stall behind it.
#[test]
fn journal_that_cannot_grow_still_accepts_the_largest_batch() {
    let mut fixture = Fixture::with_partition(1, small_log());
    fixture.disk.set_faults(FaultPlan::new().always(OpKind::Allocate, ".journal", Fault::Error(IoError::NO_SPACE)));
    for content in 0..4 {
        fixture.append(id(1), &batch_of_size(content, 256 << 10));
    }
}

#[test]
fn raised_batch_limit_is_capped_by_the_journal_size_when_starting_on_a_full_disk() {
    let mut fixture = Fixture::with_partition(1, LogConfig { batch_size_max: 1 << 20, segment_size_max: 1 << 20, ..small_log() });
    fixture.append(id(1), &batch_of(0, 1000));
    fixture.close();
    let journal = fixture.disk.file(&fixture.journal_path()).expect("a journal").len() as u64;
    fixture.harness.batch_size_max = 400 << 10;
    fill(&fixture.disk);
    fixture.open();
    fixture.disk.set_capacity(None);
    let large = batch_of_size(1, 400 << 10);
    let rejected = AppendError::Batch(BatchError::TooLarge { size: 400 << 10, max: batch_size_max(journal) as u32 });
    assert_eq!(fixture.expect_rejection(id(1), &large), rejected);
    fixture.append(id(1), &batch_of_size(1, 256 << 10));
    fixture.reopen_after_close();
    fixture.append(id(1), &large);
}

#[test]
fn journal_grows_to_its_size_limit_rounded_down_to_a_block() {
    let journal = JournalConfig { size_max: 400_001, ..small_config().journal };
    let mut fixture = Fixture::with_config(1, StoreConfig { journal, ..small_config() });
    fixture.create(id(1), small_log());
    for content in 0..60 {
        let bytes = batch_of(content, 9000);
        assert!(
            fixture.run_until(|fixture| fixture.try_submit(id(1), &bytes, AppendOrigin::Leader).is_some()),
            "the ring never freed any space"
        );
    }
    fixture.run_until_idle_or_offline();
    assert_eq!(fixture.offline, None);
    let size = fixture.disk.file(&fixture.journal_path()).expect("a journal").len();
    assert_eq!(size, 400_001 / BLOCK_SIZE * BLOCK_SIZE);
}

#[test]
fn journal_growth_is_retried_after_enospc() {
    let mut fixture = Fixture::with_partition(1, small_log());
    fixture.disk.set_faults(FaultPlan::new().nth(OpKind::Allocate, ".journal", 1, Fault::Error(IoError::NO_SPACE)));
    fixture.append_each(id(1), 0..200, 4000);
    assert!(fixture.store().journal_counters().extensions > 0);
    fixture.reopen_after_power_loss(1);
    fixture.assert_no_acked_data_lost();
}

/// Otherwise every journal write would wait for a checkpoint to free its space.
#[test]
fn journal_that_cannot_grow_is_checkpointed_before_it_is_full() {
    let journal = JournalConfig { size_max: 8 << 20, ..small_config().journal };
    let mut fixture = Fixture::with_config(1, StoreConfig { journal, checkpoint_age_max_ms: 1_000_000, ..small_config() });
    fixture.create(id(1), small_log());
    fixture.disk.set_faults(FaultPlan::new().always(OpKind::Allocate, ".journal", Fault::Error(IoError::NO_SPACE)));
    let size = fixture.disk.file(&fixture.journal_path()).expect("a journal").len() as u64;
    let mut content = 0;
    while fixture.store().journal_counters().bytes < size / 4 * 3 {
        fixture.append(id(1), &batch_of(content, 4000));
        content += 1;
    }
    fixture.run_until_idle();
    assert!(fixture.store().counters().checkpoints > 0);
}

#[test]
fn checkpoints_free_a_full_journal_while_partition_operations_wait_for_it() {
    let mut fixture = Fixture::with_config(3, tiny_journal());
    let ids: Vec<PartitionId> = (1..=12).map(id).collect();
    for (index, id) in ids.iter().enumerate() {
        fixture.create(*id, if index % 3 == 0 { buffered() } else { small_log() });
    }
    let mut request_ids = Vec::new();
    let mut content = 0;
    for round in 0..8 {
        for (index, id) in ids.iter().enumerate() {
            content += 1;
            let bytes = batch_of(content, 3000);
            let try_submit = |fixture: &mut Fixture| {
                let request_id = fixture.try_submit(*id, &bytes, AppendOrigin::Leader);
                request_ids.extend(request_id);
                request_id.is_some()
            };
            assert!(fixture.run_until(try_submit), "round {round}: the ring never freed any space");
            if index % 4 == round % 4 {
                let end = fixture.partition(*id).end();
                let op = if index % 2 == 0 {
                    PartitionOp::Truncate { to: Offset(end.0.saturating_sub(1)) }
                } else {
                    PartitionOp::LogStart { to: Offset(0) }
                };
                request_ids.push(fixture.request_partition_op(*id, op));
            }
        }
    }
    for request_id in request_ids {
        fixture.await_response(request_id);
    }
    fixture.run_until_idle();
    assert_eq!(fixture.offline, None);
}

#[test]
fn journal_usage_is_100_percent_while_a_write_waits_for_space() {
    let mut fixture = Fixture::with_config(5, tiny_journal());
    fixture.create(id(1), small_log());
    let percent = |fixture: &mut Fixture| (fixture.store().journal_used_share() * 100.0) as u32;
    let mut largest = percent(&mut fixture);
    assert!(largest < 50, "usage is {largest} % although little was written");
    for content in 0..60 {
        let bytes = batch_of(content, 5000);
        let try_submit = |fixture: &mut Fixture| {
            largest = largest.max(percent(fixture));
            fixture.try_submit(id(1), &bytes, AppendOrigin::Leader).is_some()
        };
        assert!(fixture.run_until(try_submit), "the ring never freed any space");
    }
    assert_eq!(largest, 100);
    fixture.run_until_idle();
    fixture.checkpoint();
    assert!(percent(&mut fixture) < 50, "a checkpoint frees the journal");
}

#[test]
fn entries_of_an_older_incarnation_are_never_replayed() {
    let mut fixture = Fixture::with_partition(1, small_log());
    fixture.append_each(id(1), 0..4, 100);
    // The second run writes nothing, so the journal still holds the first run's writes at the same position.
    fixture.reopen_after_kill();
    assert_eq!(fixture.harness.run_count, 2);
    fixture.reopen_after_power_loss(9);
    assert_eq!(fixture.shard().report.entries, 0);
    assert_eq!(fixture.contents(id(1)), vec![0, 1, 2, 3]);
}

#[test]
fn client_payload_is_never_mistaken_for_a_journal_write() {
    let mut fixture = Fixture::with_partition(1, small_log());
    fixture.append(id(1), &batch_of(1, 100));
    fixture.run_until_idle();
    // Submit a copy of the journal's own blocks as a record value.
    let journal = fixture.disk.file(&fixture.journal_path()).expect("a journal");
    let copied = &journal[JOURNAL_START as usize..JOURNAL_START as usize + 4 * BLOCK_SIZE];
    let mut value = 2u64.to_le_bytes().to_vec();
    (0..3).for_each(|_| value.extend_from_slice(copied));
    fixture.append(id(1), &crate::protocol::records::build::BatchBuilder::new().value(&value).finish());
    fixture.append(id(1), &batch_of(3, 100));
    fixture.reopen_after_power_loss(4);
    fixture.assert_no_acked_data_lost();
    assert_eq!(fixture.contents(id(1)), vec![1, 2, 3]);
}

#[test]
fn recovery_syncs_an_unsynced_journal_entry_before_applying_it() {
    let setup = |seed: u64| {
        let mut fixture = Fixture::with_partition(seed, small_log());
        fixture.append_each(id(1), 0..6, 600);
        fixture.checkpoint();
        // Let the commit marker finish, so that the next journal write is the truncation's.
        fixture.disk.advance(100_000_000);
        fixture.tick();
        fixture.run_until_idle();
        // The journal write with the truncation is in flight when the process is killed.
        fixture.request_partition_op(id(1), PartitionOp::Truncate { to: Offset(2) });
        let journal = fixture.journal_path();
        while !fixture.disk.has_unsynced(&journal) {
            fixture.tick();
            assert!(fixture.disk.step(), "the journal write makes progress");
        }
        fixture.kill();
        fixture
    };
    for seed in 0..8 {
        let boundaries = {
            let mut fixture = setup(seed);
            fixture.open();
            let boundaries = fixture.disk.boundaries();
            assert_eq!(fixture.contents(id(1)), [0, 1], "seed {seed}: recovery finds the unsynced truncation");
            boundaries
        };
        for count in 0..boundaries {
            let mut fixture = setup(seed);
            fixture.disk.crash_after(count);
            assert!(fixture.try_open().is_err(), "power is lost during recovery");
            fixture.disk.restart(count);
            fixture.open();
            let contents = fixture.contents(id(1));
            assert!(contents == [0, 1, 2, 3, 4, 5] || contents == [0, 1], "seed {seed}, crash {count}: {contents:?}");
        }
    }
}

#[test]
fn ring_slot_is_freed_only_after_the_journal_and_segment_writes_complete() {
    // The simulator panics if a write's buffer changes while the write is in flight.
    let mut fixture = Fixture::with_partition(2, small_log());
    for sequence in 0..120 {
        let bytes = sequenced(sequence as u64, sequence);
        let is_submitted = fixture.run_until(|fixture| fixture.try_submit(id(1), &bytes, AppendOrigin::Leader).is_some());
        assert!(is_submitted, "the ring never freed any space");
        let large = batch_of(1000 + sequence as u64, 5000);
        let is_submitted = fixture.run_until(|fixture| fixture.try_submit(id(1), &large, AppendOrigin::Leader).is_some());
        assert!(is_submitted, "the ring never freed any space");
    }
    fixture.run_until_idle();
    fixture.assert_no_acked_data_lost();
    assert_eq!(fixture.acks.len(), 240);
}

#[test]
fn power_loss_after_the_acks_loses_no_batch() {
    for seed in 0..24 {
        let mut fixture = Fixture::with_partition(seed, small_log());
        fixture.append_each(id(1), 0..6, 3000);
        fixture.reopen_after_power_loss(seed);
        fixture.assert_no_acked_data_lost();
        assert_eq!(fixture.contents(id(1)), vec![0, 1, 2, 3, 4, 5]);
    }
}

#[test]
fn rejects_a_journal_with_another_directory_id() {
    let mut fixture = Fixture::with_partition(1, small_log());
    fixture.append(id(1), &batch_of(1, 100));
    fixture.close();
    // Corrupt the data directory's id in the journal's first block.
    fixture.disk.flip_bit(&fixture.journal_path(), 8, 0);
    assert!(matches!(fixture.try_open(), Err(OpenError::Corrupt(_))));
}

/// Applies `change`, then crashes the next start at each of its I/O boundaries and checks that acknowledged data survives. A
/// start with new settings may have to resize or move its journals, but the old ones are still needed: until the new
/// superblock is durable, a crash repeats recovery from them.
fn crash_each_start_after(change: impl Fn(&mut Fixture)) {
    let setup = |count: Option<u64>| {
        let mut fixture = Fixture::with_partition(5, small_log());
        fixture.append_each(id(1), 0..6, 3000);
        fixture.lose_power(5);
        change(&mut fixture);
        let first = fixture.disk.boundaries();
        if let Some(count) = count {
            fixture.disk.crash_after(count);
        }
        let opened = fixture.try_open();
        let boundaries = fixture.disk.boundaries() - first;
        (fixture, opened, boundaries)
    };
    let (_, opened, boundaries) = setup(None);
    assert!(opened.is_ok() && boundaries > 10, "{opened:?}, {boundaries} boundaries");
    for count in 0..boundaries {
        let (mut fixture, ..) = setup(Some(count));
        fixture.reopen_after_power_loss(count);
        fixture.assert_no_acked_data_lost();
        assert_eq!(fixture.contents(id(1)), [0, 1, 2, 3, 4, 5], "crash at {count}");
    }
}

#[test]
fn journal_survives_a_crash_of_the_start_that_enlarges_it() {
    crash_each_start_after(|fixture| {
        let short = fixture.harness.config.journal;
        fixture.harness.config.journal = JournalConfig { size_max: short.size_max * 2, step: short.step * 2, ..short };
    });
}

//! Producers that have stopped writing: what they cost a checkpoint, and that they are remembered until they expire.

use super::fixture::{Fixture, Response, builder_of, id};
use crate::io::IoError;
use crate::io::disk::sim::{Fault, FaultPlan, OpKind};
use crate::storage::log::config::LogConfig;
use crate::storage::{Now, PartitionOp, StoreConfig};
use crate::testing::sim::harness::{small_config, small_log};
use std::ops::Range;
use std::path::PathBuf;

const LIVE: i64 = 1 << 40;

fn batch(producer_id: i64, sequence: i32) -> Vec<u8> {
    builder_of(producer_id as u64 + sequence as u64, 100).producer(producer_id, 0, sequence).finish()
}

impl Fixture {
    /// Has two partitions, and checkpoints only on request.
    fn for_producers(seed: u64) -> Self {
        let StoreConfig { producer_spill_min, .. } = StoreConfig::default();
        let config =
            StoreConfig { checkpoint_age_max_ms: 1 << 30, producer_spill_min, producer_expiration_ms: 60_000, ..small_config() };
        let mut fixture = Self::with_config(seed, config);
        for number in [1, 2] {
            fixture.create(id(number), LogConfig { segment_size_max: 1 << 20, retention_ms: None, ..small_log() });
        }
        fixture
    }

    fn write_once_each(&mut self, partition: u8, producer_ids: Range<i64>) {
        for producer_id in producer_ids {
            self.submit(id(partition), &batch(producer_id, 0));
            if producer_id % 50 == 0 {
                self.run_until_idle();
            }
        }
        self.run_until_idle();
    }

    /// Sets the wall clock forward.
    fn skip_ms(&mut self, ms: i64) {
        let clock = std::mem::replace(&mut self.harness.clock, Box::new(Now::default));
        self.harness.clock = Box::new(move || Now { wall_ms: clock().wall_ms + ms, ..clock() });
        self.tick();
    }

    /// Writes enough checkpoints for every idle producer to reach the file.
    fn spill_producers(&mut self) {
        (0..3).for_each(|_| self.checkpoint());
    }

    /// Deletes the records of the first partition, so that its producers cannot be rebuilt from the log.
    fn delete_records(&mut self) {
        let to = self.partition(id(1)).end();
        assert_eq!(self.partition_op(id(1), PartitionOp::LogStart { to }), Response::Done);
    }

    fn producer_ids(&mut self) -> Vec<i64> {
        self.partition(id(1)).producers().last_batches().map(|(producer_id, _)| producer_id).collect()
    }

    fn producer_file(&self, name: &str) -> PathBuf {
        self.paths().partition(&id(1)).join(name)
    }
}

#[test]
fn checkpoint_bytes_do_not_grow_with_the_number_of_departed_producers() {
    let bytes_of_ten_checkpoints = |departed: i64| {
        let mut fixture = Fixture::for_producers(1);
        // The live producer shares the first partition with departed ones. The second partition stays idle.
        [1, 2].into_iter().for_each(|partition| fixture.write_once_each(partition, 0..departed));
        let totals = (0..14).map(|sequence| {
            fixture.append(id(1), &batch(LIVE, sequence));
            fixture.checkpoint();
            fixture.store().counters().checkpoint_bytes
        });
        let totals: Vec<u64> = totals.collect();
        totals[13] - totals[3]
    };
    let [none, few, many] = [0, 100, 2000].map(bytes_of_ten_checkpoints);
    assert_eq!(few, many);
    assert!(many < 2 * none, "{many} bytes with departed producers, {none} without");
}

#[test]
fn a_crash_at_any_step_of_starting_extending_or_rewriting_the_file_forgets_no_producer() {
    for (case, file) in [("start", "producers.a"), ("extend", "producers.a"), ("rewrite", "producers.b")] {
        for boundary in 0.. {
            let mut fixture = Fixture::for_producers(boundary);
            if case != "start" {
                fixture.write_once_each(1, 1000..1500);
                fixture.spill_producers();
            }
            fixture.skip_ms(40_000);
            fixture.write_once_each(1, 0..10);
            fixture.delete_records();
            if case == "start" {
                fixture.checkpoint();
            }
            fixture.checkpoint();
            if case == "rewrite" {
                fixture.checkpoint();
                fixture.skip_ms(40_000);
                fixture.store().apply_retention();
            }
            let before = fixture.disk.file(&fixture.producer_file(file));
            fixture.disk.crash_after(boundary);
            fixture.store().request_checkpoint();
            fixture.run_until_idle_or_power_loss();
            let is_complete = fixture.disk.has_power();
            fixture.reopen_after_power_loss(boundary);
            fixture.store().apply_retention();
            let expected: Vec<i64> = (0..10).chain((1000..1500).filter(|_| case == "extend")).collect();
            assert_eq!(fixture.producer_ids(), expected, "{case}, boundary {boundary}");
            if is_complete {
                assert_ne!(fixture.disk.file(&fixture.producer_file(file)), before, "{case}: nothing was spilled");
                break;
            }
        }
    }
}

#[test]
fn a_producer_in_the_file_keeps_its_duplicates_and_its_sequence_after_a_restart() {
    let mut fixture = Fixture::for_producers(1);
    fixture.write_once_each(1, 0..20);
    fixture.delete_records();
    fixture.spill_producers();
    fixture.append(id(1), &batch(3, 1));
    fixture.checkpoint();
    fixture.reopen_after_kill();
    for (producer_id, sequence) in [(2, 0), (3, 0), (3, 1)] {
        assert!(fixture.append(id(1), &batch(producer_id, sequence)).is_duplicate);
    }
    assert_eq!(fixture.expect_rejection(id(1), &batch(4, 9)), fixture.sequence_error(id(1), 1, 9));
}

#[test]
fn truncated_producers_do_not_return_from_the_file() {
    for checkpoints in 0..2 {
        let mut fixture = Fixture::for_producers(1);
        fixture.write_once_each(1, 0..20);
        fixture.spill_producers();
        let to = fixture.partition(id(1)).producers().last_batches().nth(17).unwrap().1;
        fixture.truncate(id(1), to as u64);
        (0..checkpoints).for_each(|_| fixture.checkpoint());
        fixture.reopen_after_power_loss(1);
        assert_eq!(fixture.producer_ids(), (0..17).collect::<Vec<i64>>());
    }
}

#[test]
fn producers_of_an_idle_partition_expire_for_good_and_free_their_memory() {
    let mut fixture = Fixture::for_producers(1);
    fixture.write_once_each(1, 0..100);
    fixture.spill_producers();
    for count in [100, 0] {
        fixture.skip_ms(40_000);
        fixture.store().apply_retention();
        assert_eq!(fixture.producer_ids().len(), count);
    }
    fixture.checkpoint();
    assert_eq!(fixture.partition(id(1)).producers().memory_size(), 0);
    fixture.reopen_after_kill();
    assert_eq!(fixture.producer_ids().len(), 0);
}

#[test]
fn a_damaged_or_missing_file_is_rebuilt_from_the_log() {
    for is_missing in [false, true] {
        let mut fixture = Fixture::for_producers(1);
        fixture.write_once_each(1, 0..20);
        fixture.spill_producers();
        fixture.close();
        let path = fixture.producer_file("producers.a");
        fixture.disk.flip_bit(&path, 20, 0);
        if is_missing {
            fixture.disk.remove_file(&path);
        }
        for reported_count in [1, 0] {
            fixture.open();
            assert_eq!(fixture.shard().report.damaged.len(), reported_count);
            assert_eq!(fixture.producer_ids(), (0..20).collect::<Vec<i64>>());
            fixture.delete_records();
            fixture.spill_producers();
            fixture.close();
        }
    }
}

#[test]
fn on_a_full_disk_producers_stay_in_the_checkpoint_record() {
    let mut fixture = Fixture::for_producers(1);
    fixture.write_once_each(1, 0..20);
    fixture.delete_records();
    fixture.disk.set_faults(FaultPlan::new().always(OpKind::Write, "producers.a", Fault::Error(IoError::NO_SPACE)));
    fixture.spill_producers();
    assert_eq!(fixture.offline, None);
    fixture.reopen_after_power_loss(1);
    assert_eq!(fixture.producer_ids().len(), 20);
}

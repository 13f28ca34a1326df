//! The scrub's checks, repair in place, and recovery of a replica whose files are too short (rules 42 to 44).

use super::fixture::{Fixture, Response, id};
use super::replica_fixture::{leaders_batch, role};
use crate::io::IoError;
use crate::io::disk::sim::{Fault, FaultPlan, OpKind};
use crate::storage::log::segment::SegmentName;
use crate::storage::repair::{Checked, RepairOutcome, ScrubCursor};
use crate::storage::types::{Offset, RequestId};
use crate::storage::{OpenError, PartitionOp, ReadError, Store};
use crate::testing::compacted::EAGER;
use crate::testing::sim::harness::small_log;
use std::path::PathBuf;

const COUNT: u64 = 30;
const VALUE_SIZE: usize = 2000;
const STEP_SIZE: usize = 8192;

fn batch_size() -> u64 {
    leaders_batch(0, 1, VALUE_SIZE).len() as u64
}

fn copies(offsets: std::ops::Range<u64>, leader_epoch: i32) -> Vec<u8> {
    offsets.flat_map(|offset| leaders_batch(offset, leader_epoch, VALUE_SIZE)).collect()
}

/// A follower with `COUNT` checkpointed batches, in segments that start at offsets 0, 11 and 22.
fn follower(seed: u64) -> Fixture {
    let mut fixture = Fixture::replica(seed, small_log());
    fixture.harness.has_other_nodes = true;
    fixture.assign(&role(2, 1));
    fixture.copy(0..COUNT, VALUE_SIZE);
    fixture.leader_reports(COUNT, 0);
    fixture.checkpoint();
    fixture
}

impl Fixture {
    fn segment_path(&self, base: u64) -> PathBuf {
        self.paths().log(&id(1), SegmentName::appended(Offset(base)))
    }

    fn segment_files(&self) -> [Option<Vec<u8>>; 3] {
        [0, 11, 22].map(|base| self.disk.durable_file(&self.segment_path(base)))
    }

    fn repair_step(&mut self, start: impl FnOnce(&mut Store, u32, RequestId)) -> RepairOutcome {
        let handle = self.handle(id(1));
        start(self.store(), handle, RequestId(0));
        self.run_until_idle_or_offline();
        self.store().take_repair_notices().outcomes.pop().expect("the step has ended").1
    }

    fn check(&mut self, from: ScrubCursor) -> Checked {
        match self.repair_step(|store, handle, request_id| store.check_segment(handle, request_id, from, STEP_SIZE)) {
            RepairOutcome::Checked(checked) => checked,
            other => panic!("unexpected outcome of a check: {other:?}"),
        }
    }

    /// Every damaged place that a scrub finds.
    pub fn scrub(&mut self) -> Vec<ScrubCursor> {
        let (mut found, mut next) = (Vec::new(), Some(ScrubCursor::default()));
        while let Some(from) = next {
            let checked = self.check(from);
            found.extend(checked.damage.map(|(at, _)| at));
            next = checked.next;
        }
        found
    }

    fn damaged_offsets(&mut self) -> Vec<u64> {
        self.scrub().iter().map(|at| at.offset.0).collect()
    }

    fn copy_from(&mut self, offset: Offset, size_max: usize) -> Vec<u8> {
        match self.repair_step(|store, handle, request_id| store.copy_batches(handle, request_id, offset, size_max)) {
            RepairOutcome::Copied(batches) => batches,
            other => panic!("unexpected outcome of a copy: {other:?}"),
        }
    }

    fn patch(&mut self, at: ScrubCursor, copies: Vec<u8>) -> RepairOutcome {
        self.repair_step(|store, handle, request_id| store.patch_segment(handle, request_id, at, copies))
    }

    /// Patches all that the other replica can supply.
    fn repair_from(&mut self, other: &mut Self) {
        while self
            .scrub()
            .into_iter()
            .any(|at| self.patch(at, other.copy_from(at.offset, STEP_SIZE)) != RepairOutcome::Patched(0))
        {}
    }

    fn suspects(&mut self) -> Vec<u64> {
        self.store().take_repair_notices().suspects.into_iter().map(|(_, segment)| segment.0).collect()
    }
}

#[test]
fn a_flip_in_any_header_byte_or_in_the_records_is_found_and_repaired() {
    let (mut fixture, mut other) = (follower(1), follower(2));
    assert_eq!(fixture.scrub(), []);
    for (offset, base) in [(0, 0), (14, 11), (29, 22)] {
        for at in (0..61).chain([1000, batch_size() - 1]) {
            fixture.disk.flip_bit(&fixture.segment_path(base), (offset - base) * batch_size() + at, (at % 8) as u8);
            assert_eq!(fixture.damaged_offsets(), [offset], "byte {at}");
            fixture.repair_from(&mut other);
            assert!(fixture.segment_files() == other.segment_files(), "byte {at} of offset {offset} was not restored durably");
        }
    }
}

#[test]
fn replicas_with_different_damage_repair_each_other_and_never_copy_a_damaged_batch() {
    let (mut first, mut second) = (follower(1), follower(2));
    let intact = first.segment_files();
    for offset in [2, 7] {
        first.disk.flip_bit(&first.segment_path(0), offset * batch_size() + 100, 0);
    }
    second.disk.flip_bit(&second.segment_path(0), 4 * batch_size() + 9, 3);
    assert_eq!(first.damaged_offsets(), [2, 7]);
    assert_eq!(first.copy_from(Offset(0), STEP_SIZE), copies(0..2, 1));
    assert!(first.copy_from(Offset(2), STEP_SIZE).is_empty());
    assert_eq!(first.copy_from(Offset(3), 10), copies(3..4, 1));
    second.repair_from(&mut first);
    first.repair_from(&mut second);
    assert!(first.segment_files() == intact && second.segment_files() == intact);
}

#[test]
fn a_patch_takes_only_the_batches_that_the_log_held() {
    let mut fixture = follower(1);
    fixture.disk.flip_bit(&fixture.segment_path(0), 9 * batch_size() + 100, 0);
    let (at, damaged) = (fixture.scrub()[0], fixture.segment_files());
    let mut corrupt = copies(9..10, 1);
    corrupt[200] ^= 1;
    for wrong in [copies(9..10, 2), copies(10..11, 1), copies(8..10, 1), corrupt, leaders_batch(9, 1, 5000)] {
        assert_eq!(fixture.patch(at, wrong), RepairOutcome::Patched(0));
        assert!(fixture.segment_files() == damaged);
    }
    assert_eq!(fixture.patch(at, copies(9..20, 1)), RepairOutcome::Patched(2 * batch_size()));
    assert_eq!(fixture.scrub(), []);
}

#[test]
fn in_a_compacted_log_a_patch_needs_a_batch_that_it_recognizes() {
    let mut fixture = follower(1);
    fixture.store().configure_compaction(0, Some(EAGER)).unwrap();
    let path = fixture.segment_path(0);
    for at in [3, 18, 100] {
        fixture.disk.flip_bit(&path, 5 * batch_size() + at, 0);
        let damage = fixture.scrub()[0];
        assert_eq!(fixture.patch(damage, leaders_batch(5, 1, VALUE_SIZE - 1)), RepairOutcome::Patched(0));
        assert_eq!(fixture.patch(damage, copies(3..9, 1)), RepairOutcome::Patched(batch_size()));
        assert_eq!(fixture.scrub(), []);
    }
    [18, 100].into_iter().for_each(|at| fixture.disk.flip_bit(&path, 5 * batch_size() + at, 0));
    let damage = fixture.scrub()[0];
    assert_eq!(fixture.patch(damage, copies(5..6, 1)), RepairOutcome::Patched(0));
}

#[test]
fn a_patch_is_refused_after_a_truncation() {
    let mut fixture = follower(1);
    fixture.copy(COUNT..COUNT + 2, VALUE_SIZE);
    fixture.disk.flip_bit(&fixture.segment_path(22), 9 * batch_size() + 100, 0);
    let at = fixture.scrub()[0];
    assert_eq!(fixture.cut(COUNT), Response::Done);
    assert_eq!(fixture.patch(at, copies(31..32, 1)), RepairOutcome::Unavailable);
}

#[test]
fn a_deletion_waits_for_a_check_in_flight() {
    let mut fixture = follower(1);
    fixture.disk.set_faults(FaultPlan::new().chance(OpKind::Open, ".log", 0.95, Fault::Late));
    fixture.store().check_segment(0, RequestId(0), ScrubCursor::default(), STEP_SIZE);
    let request_id = fixture.request_delete(id(1));
    assert_eq!(fixture.await_response(request_id), Response::Done);
    let outcomes = fixture.store().take_repair_notices().outcomes;
    assert!(matches!(outcomes[..], [(_, RepairOutcome::Checked(Checked { damage: None, .. }))]), "{outcomes:?}");
}

#[test]
fn a_failed_sync_of_a_patch_takes_the_store_offline() {
    let mut fixture = follower(1);
    fixture.disk.flip_bit(&fixture.segment_path(0), 100, 0);
    let at = fixture.scrub()[0];
    fixture.disk.set_faults(FaultPlan::new().nth(OpKind::Sync, ".log", 1, Fault::Error(IoError::MEDIA)));
    fixture.store().patch_segment(0, RequestId(0), at, copies(0..1, 1));
    fixture.run_until_idle_or_offline();
    assert!(fixture.offline.is_some());
}

#[test]
fn an_unreadable_block_or_a_deleted_file_is_damage() {
    let mut fixture = follower(1);
    fixture.disk.set_faults(FaultPlan::new().bad_block("00000000000000000011.log", 0));
    fixture.disk.remove_file(&fixture.segment_path(0));
    let found = fixture.scrub();
    assert_eq!(found.iter().map(|at| at.offset.0).collect::<Vec<_>>(), [0, 11]);
    assert_eq!(fixture.patch(found[0], copies(0..11, 1)), RepairOutcome::Patched(0));
    assert_eq!(fixture.disk.file(&fixture.segment_path(0)), None);
    assert_eq!(fixture.offline, None);
}

#[test]
fn damage_below_the_log_start_is_ignored() {
    let mut fixture = follower(1);
    fixture.leader_reports(COUNT, 5);
    fixture.run_until_idle();
    [2, 6].into_iter().for_each(|offset| fixture.disk.flip_bit(&fixture.segment_path(0), offset * batch_size() + 100, 0));
    assert_eq!(fixture.damaged_offsets(), [6]);
}

#[test]
fn a_read_that_meets_damage_reports_the_segment_and_may_be_retried() {
    let mut fixture = follower(1);
    fixture.assign(&role(1, 2));
    fixture.disk.flip_bit(&fixture.segment_path(11), 100, 0);
    assert_eq!(fixture.read(id(1), 11), Err(ReadError::Damaged));
    assert_eq!(fixture.suspects(), [11]);
    fixture.repair_from(&mut follower(2));
    assert_eq!(fixture.contents(id(1)), (0..COUNT).collect::<Vec<_>>());
}

#[test]
fn anomaly_18_a_replica_with_short_files_keeps_its_log_end_and_is_repaired() {
    let mut other = follower(2);
    other.copy(COUNT..COUNT + 2, VALUE_SIZE);
    other.checkpoint();
    let mut fixture = follower(1);
    // These two are only in the journal, and replay writes them after the hole.
    fixture.copy(COUNT..COUNT + 2, VALUE_SIZE);
    fixture.lose_power(1);
    fixture.disk.set_file_size(&fixture.segment_path(0), 5000);
    fixture.disk.remove_file(&fixture.segment_path(11));
    fixture.disk.set_file_size(&fixture.segment_path(22), 100);
    fixture.open();
    assert_eq!(fixture.offsets().log_end, Offset(COUNT + 2));
    assert_eq!(fixture.suspects(), [0, 11, 22]);
    assert_eq!(fixture.damaged_offsets(), [2, 11, 22]);
    fixture.repair_from(&mut other);
    assert!(fixture.segment_files() == other.segment_files());
}

#[test]
fn a_short_file_of_a_sole_replica_prevents_the_start_and_stays_as_it_is() {
    let mut fixture = Fixture::with_partition(1, small_log());
    fixture.harness.has_other_nodes = true;
    fixture.append_each(id(1), 0..5, VALUE_SIZE);
    fixture.close();
    fixture.disk.set_file_size(&fixture.segment_path(0), 5000);
    assert!(matches!(fixture.try_open(), Err(OpenError::Corrupt(_))));
    assert_eq!(fixture.disk.file(&fixture.segment_path(0)).map(|bytes| bytes.len()), Some(5000));
}

#[test]
fn a_replica_with_a_damaged_identity_is_quarantined_and_can_be_created_again() {
    let mut fixture = follower(1);
    fixture.close();
    fixture.disk.flip_bit(&fixture.paths().identity(&id(1)), 10, 0);
    fixture.open();
    assert_eq!(fixture.repair_step(|store, handle, id| store.copy_batches(handle, id, Offset(0), 1)), RepairOutcome::Quarantined);
    assert_eq!(fixture.partition_op(id(1), PartitionOp::Delete), Response::Done);
    fixture.create(id(1), small_log());
    fixture.assign(&role(2, 1));
    fixture.copy(0..3, VALUE_SIZE);
    fixture.reopen_after_power_loss(1);
    assert_eq!(fixture.offsets().log_end, Offset(3));
}

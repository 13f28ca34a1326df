//! Compacted logs: the swap under crashes, and reads, truncations and recovery across offset gaps (rules 37 to 40).

use super::fixture::{Fixture, Response, buffered, id};
use super::replica_fixture::{leaders_batch, role};
use crate::io::AlignedBuffer;
use crate::io::disk::sim::{Fault, FaultPlan, OpKind, SimIo};
use crate::protocol::records::batch::Attributes;
use crate::protocol::records::build::{BatchBuilder, NewRecord};
use crate::protocol::records::marker::Marker;
use crate::storage::cleaning::{CleaningPlan, CleaningResult, CompactionConfig};
use crate::storage::log::config::LogConfig;
use crate::storage::log::segment::SegmentName;
use crate::storage::types::{Generation, Offset, RequestId};
use crate::storage::{PartitionOp, ReadError, StoreConfig, TryRead};
use crate::testing::cleaner::decode;
use crate::testing::compacted::{EAGER, run_cleaner, with_keyed_records};
use crate::testing::sim::compaction::{Scenario, run_seed};
use crate::testing::sim::harness::{small_config, small_log};
use crate::testing::sim::transactions::prepare;
use std::rc::Rc;

const COUNT: u64 = 40;
const DELAY_MS: u64 = 2000;

/// The batch at this offset. Every fourth has a key of its own, and the others share one. Its timestamp is 100 times its offset.
pub fn keyed(offset: u64, size: usize) -> Vec<u8> {
    let (key, value) = ([if offset.is_multiple_of(4) { offset as u8 } else { 255 }], vec![offset as u8; size]);
    BatchBuilder::new()
        .record(&NewRecord { timestamp: 100 * offset as i64, key: Some(&key), value: Some(&value), headers: &[] })
        .finish()
}

/// The offsets of the records that a pass leaves of `dirty`.
fn survivors() -> Vec<i64> {
    (0..COUNT as i64).step_by(4).chain([COUNT as i64 - 1]).collect()
}

/// A log of `COUNT` batches in closed, checkpointed segments of six batches each.
fn dirty(seed: u64, config: LogConfig) -> Fixture {
    with_dirty_partition(Fixture::seeded(seed), config)
}

fn with_dirty_partition(mut fixture: Fixture, config: LogConfig) -> Fixture {
    fixture.create(id(1), LogConfig { segment_size_max: 3000, ..config });
    for offset in 0..COUNT {
        fixture.append(id(1), &keyed(offset, 400));
    }
    fixture.store().configure_compaction(0, Some(CompactionConfig { file_delete_delay_ms: DELAY_MS, ..EAGER })).unwrap();
    fixture.close_segment();
    fixture
}

impl Fixture {
    /// Lets the active segment age until it is closed, and makes it cleanable.
    fn close_segment(&mut self) {
        self.run_until_idle();
        self.advance_ms(50);
        self.store().dirty_logs();
        self.checkpoint();
    }

    fn run_pass(&mut self) -> (CleaningPlan, CleaningResult) {
        let plan = self.store().plan_cleaning(0).expect("something is cleanable");
        let result = run_cleaner(&self.harness, &plan, 1 << 12).expect("the pass succeeds");
        (plan, result)
    }

    fn compact(&mut self) {
        let (plan, result) = self.run_pass();
        assert!(self.store().swap_cleaned(0, &plan, &result));
    }

    fn record_offsets(&mut self) -> Vec<i64> {
        self.batches(id(1)).iter().flat_map(|(_, bytes)| offsets_of(bytes)).collect()
    }

    /// The segment files that are not part of the log.
    fn spare_files(&mut self) -> Vec<SegmentName> {
        let names = self.disk.files().into_keys().filter_map(|path| SegmentName::of_log(path.file_name()?.to_str()?));
        let segments = self.partition(id(1)).segments().to_vec();
        names.filter(|name| segments.iter().all(|segment| segment.name() != *name)).collect()
    }
}

fn offsets_of(bytes: &[u8]) -> Vec<i64> {
    decode(bytes).expect("valid batches").iter().flat_map(|batch| &batch.rows).map(|row| row.offset).collect()
}

#[test]
fn random_passes_and_crashes_keep_the_latest_value_of_every_key() {
    let scenarios: Vec<Scenario> =
        (0..6).map(|seed| run_seed(seed).unwrap_or_else(|violation| panic!("seed {seed}: {violation}"))).collect();
    assert!(scenarios.iter().map(|scenario| scenario.purges_count).sum::<u64>() > 3, "too few passes removed a tombstone");
}

/// Cuts the power at every `step`th I/O boundary of a run with several passes.
fn cut_power_at_boundaries(seed: u64, step: usize) {
    let mut whole = Scenario::new(seed);
    whole.run(150).unwrap();
    assert!(whole.swaps_count > 1 && whole.purges_count > 0, "{} swaps, {} purges", whole.swaps_count, whole.purges_count);
    for count in (0..whole.boundaries_count).step_by(step) {
        let mut scenario = Scenario::new(seed);
        scenario.disk.crash_after(count);
        scenario.run(150).and_then(|()| scenario.run(10)).unwrap_or_else(|violation| panic!("crash at {count}: {violation}"));
    }
}

#[test]
fn a_power_cut_during_compaction_loses_nothing() {
    [2, 3].into_iter().for_each(|seed| cut_power_at_boundaries(seed, 139));
}

mod long {
    #[test]
    fn four_hundred_seeds_keep_the_latest_value_of_every_key() {
        for seed in 0..400 {
            super::run_seed(seed).unwrap_or_else(|violation| panic!("seed {seed}: {violation}"));
        }
    }

    #[test]
    fn a_power_cut_at_any_io_boundary_of_compaction_loses_nothing() {
        [2, 3].into_iter().for_each(|seed| super::cut_power_at_boundaries(seed, 1));
    }
}

#[test]
fn a_read_from_any_offset_returns_the_rest_of_a_merged_segment_across_its_gaps() {
    let mut fixture = dirty(1, small_log());
    let config = *fixture.partition(id(1)).config();
    fixture.store().configure(0, LogConfig { segment_size_max: 1 << 20, ..config }).unwrap();
    fixture.compact();
    assert_eq!(fixture.partition(id(1)).segments().len(), 2, "one merged segment and the empty active one");
    for offset in (0..COUNT).rev().chain(0..COUNT) {
        let expected: Vec<i64> = survivors().into_iter().filter(|other| *other >= offset as i64).collect();
        assert_eq!(offsets_of(&fixture.read(id(1), offset).unwrap()), expected, "from {offset}");
    }
}

#[test]
fn a_read_in_the_gap_at_the_end_of_a_segment_continues_in_the_next() {
    let mut fixture = dirty(2, small_log());
    fixture.compact();
    assert!(fixture.partition(id(1)).segments().len() > 2);
    for offset in (0..COUNT).chain((0..COUNT).rev()) {
        let expected = survivors().into_iter().find(|other| *other >= offset as i64);
        assert_eq!(offsets_of(&fixture.read(id(1), offset).unwrap()).first().copied(), expected, "from {offset}");
    }
}

#[test]
fn a_timestamp_search_finds_the_first_record_that_remains() {
    let mut fixture = dirty(3, small_log());
    fixture.raise_leader_epoch(id(1));
    // The first batch of the new epoch stays as an empty batch.
    fixture.append(id(1), &keyed(41, 10));
    fixture.append(id(1), &keyed(42, 10));
    fixture.close_segment();
    fixture.compact();
    let found = [100, 400, 3700].map(|timestamp| fixture.find(id(1), timestamp).map(|found| (found.offset.0, found.timestamp)));
    assert_eq!(found, [Some((4, 400)), Some((4, 400)), Some((41, 4200))]);
}

#[test]
fn a_swap_neither_fails_a_read_in_flight_nor_waits_for_it() {
    let mut fixture = dirty(4, small_log());
    fixture.reopen_after_close();
    fixture.store().configure_compaction(0, Some(EAGER)).unwrap();
    let before = fixture.read(id(1), 1).unwrap();
    let (plan, result) = fixture.run_pass();
    fixture.disk.set_faults(FaultPlan::new().chance(OpKind::Read, ".log", 0.999, Fault::Late));
    let (reading, opening) =
        (fixture.request_read(id(1), 1, u64::MAX, 64 << 10), fixture.request_read(id(1), 13, u64::MAX, 64 << 10));
    assert!(fixture.store().swap_cleaned(0, &plan, &result));
    assert_eq!(fixture.append(id(1), &keyed(COUNT, 10)).base, Offset(COUNT));
    assert_eq!(fixture.response(reading), None);
    fixture.disk.set_faults(FaultPlan::new());
    assert_eq!(fixture.await_response(reading), Response::Read(Ok(before)));
    assert!(matches!(fixture.await_response(opening), Response::Read(Ok(bytes)) if offsets_of(&bytes)[0] == 16));
    assert!(fixture.run_until(|fixture| fixture.spare_files().is_empty()));
}

#[test]
fn replaced_files_stay_readable_for_the_delay_and_are_then_deleted() {
    let mut fixture = dirty(5, small_log());
    fixture.compact();
    let reread = |fixture: &mut Fixture| fixture.store().try_read(0, Generation::APPENDED, Offset(1)..Offset(3), 1000);
    fixture.advance_ms(DELAY_MS - 100);
    assert!(matches!(reread(&mut fixture), TryRead::NeedsIo) && !fixture.spare_files().is_empty());
    fixture.advance_ms(300);
    assert!(matches!(reread(&mut fixture), TryRead::Failed(ReadError::OutOfRange { .. })));
    assert_eq!(fixture.spare_files(), []);
    fixture.reopen_after_power_loss(1);
    assert_eq!(fixture.record_offsets(), survivors());
    assert_eq!(fixture.partition(id(1)).compaction().progress.cleaned_to, Offset(COUNT));
}

#[test]
fn buffered_appends_after_a_swap_are_recovered_while_the_replaced_files_remain() {
    let mut fixture = dirty(5, buffered());
    let config = *fixture.partition(id(1)).config();
    fixture.store().configure(0, LogConfig { segment_size_max: 1 << 20, ..config }).unwrap();
    fixture.compact();
    // This checkpoint lists the merged segment and the empty active one.
    fixture.checkpoint();
    fixture.append(id(1), &keyed(COUNT, 10));
    assert!(fixture.spare_files().len() > 1);
    fixture.reopen_after_kill();
    assert_eq!(fixture.record_offsets(), [survivors(), vec![COUNT as i64]].concat());
}

#[test]
fn either_checkpoint_copy_may_be_lost_at_any_time_after_a_swap() {
    for (ticks, copy) in (0..40).step_by(3).flat_map(|ticks| [(ticks, "00000.a"), (ticks, "00000.b")]) {
        let mut fixture = dirty(6, small_log());
        fixture.checkpoint();
        fixture.store().configure_compaction(0, Some(EAGER)).unwrap();
        fixture.compact();
        (0..ticks).for_each(|_| fixture.tick_and_step());
        fixture.kill();
        let path = fixture.paths().checkpoints().join(copy);
        let copies = ["00000.a", "00000.b"].map(|name| fixture.disk.file(&path.with_file_name(name)).unwrap_or_default());
        // A copy that the kill interrupted is the one that is lost.
        if copies.iter().all(|bytes| !bytes.is_empty()) {
            fixture.disk.flip_bit(&path, 20, 0);
        }
        fixture.open();
        let found = fixture.record_offsets();
        assert!(found == survivors() || found.len() == COUNT as usize, "{found:?} after {ticks} ticks");
        assert_eq!(fixture.spare_files(), []);
    }
}

#[test]
fn a_plan_that_a_truncation_or_retention_has_made_stale_is_discarded_with_its_files() {
    for op in [PartitionOp::Truncate { to: Offset(COUNT - 2) }, PartitionOp::LogStart { to: Offset(8) }] {
        let mut fixture = dirty(7, small_log());
        let (plan, result) = fixture.run_pass();
        assert!(fixture.store().plan_cleaning(0).is_none(), "a partition has one plan at a time");
        assert_eq!(fixture.partition_op(id(1), op), Response::Done);
        let before = fixture.record_offsets();
        assert!(!fixture.store().swap_cleaned(0, &plan, &result));
        fixture.run_until_idle();
        assert_eq!((fixture.record_offsets(), fixture.spare_files()), (before, vec![]));
        assert!(fixture.store().plan_cleaning(0).is_some());
    }
}

#[test]
fn aborted_transactions_that_a_swap_removed_stay_forgotten_after_a_restart() {
    // Spilling the idle producer would encode the producer state anew.
    let config = StoreConfig { producer_spill_min: 2, ..small_config() };
    let mut fixture = with_dirty_partition(Fixture::with_config(13, config), small_log());
    let records = with_keyed_records(BatchBuilder::new().producer(7, 0, 0).attributes(Attributes::TRANSACTIONAL), 1, 1, 10);
    for batch in [records.finish(), Marker { is_commit: false, coordinator_epoch: 0 }.encode(7, 0, 0)] {
        let (origin, _) = prepare(fixture.store(), 0, &batch);
        let request_id = fixture.try_submit(id(1), &batch, origin).unwrap();
        assert!(matches!(fixture.await_response(request_id), Response::Appended(_)));
    }
    fixture.close_segment();
    assert_eq!(fixture.partition(id(1)).producers().transactions.aborted.recent_count(), 1);
    fixture.compact();
    // Nothing was appended, so this checkpoint reuses the producer state of the previous one.
    fixture.checkpoint();
    fixture.reopen_after_kill();
    assert_eq!(fixture.partition(id(1)).producers().transactions.aborted.recent_count(), 0);
}

#[test]
fn a_plan_of_a_deleted_partition_is_stale() {
    let mut fixture = dirty(8, small_log());
    let (plan, result) = fixture.run_pass();
    let request_id = fixture.request_delete(id(1));
    assert_eq!(fixture.await_response(request_id), Response::Done);
    assert!(!fixture.store().swap_cleaned(0, &plan, &result));
    fixture.checkpoint();
    assert_eq!(fixture.offline, None);
}

#[test]
fn a_truncation_into_a_segment_that_was_just_swapped_in_survives_a_power_cut() {
    for (config, to) in [small_log(), buffered()].into_iter().flat_map(|config| [0, 5, 13, 17].map(|to| (config, to))) {
        let mut fixture = dirty(to, config);
        fixture.compact();
        fixture.truncate(id(1), to);
        fixture.append(id(1), &keyed(to, 10));
        let expected: Vec<i64> = survivors().into_iter().filter(|offset| *offset < to as i64).chain([to as i64]).collect();
        assert_eq!(fixture.record_offsets(), expected);
        if config == buffered() {
            fixture.reopen_after_kill();
        } else {
            fixture.reopen_after_power_loss(to);
        }
        assert_eq!(fixture.record_offsets(), expected, "after a truncation to {to}");
    }
}

#[test]
fn only_checkpointed_committed_and_old_enough_segments_are_planned() {
    let mut fixture = Fixture::replica(9, LogConfig { segment_size_max: 1000, ..small_log() });
    fixture.store().configure_compaction(0, Some(CompactionConfig::default())).unwrap();
    assert_eq!(fixture.store().dirty_logs(), [], "a partition without a role is left alone");
    fixture.assign(&role(2, 1));
    fixture.copy(0..9, 400);
    fixture.leader_reports(5, 0);
    let plan = |fixture: &mut Fixture| {
        let plan = fixture.store().plan_cleaning(0)?;
        fixture.store().discard_cleaning(0, &plan);
        Some((plan.end.0, plan.removable_below.0))
    };
    assert_eq!(plan(&mut fixture), None);
    fixture.checkpoint();
    assert_eq!(plan(&mut fixture), Some((4, 0)));
    fixture.leader_reports(9, 0);
    fixture.store().on_held_by_all(0, 1, Offset(3));
    assert_eq!(plan(&mut fixture), Some((8, 3)));
    for may_expire in [false, true] {
        let now = fixture.harness.now();
        fixture.store().set_may_expire(may_expire, now);
        assert_eq!(plan(&mut fixture).is_some(), may_expire, "a pass needs a confirmed clock");
    }
    fixture.store().configure_compaction(0, Some(CompactionConfig { lag_min_ms: 1 << 50, ..EAGER })).unwrap();
    assert_eq!(plan(&mut fixture), None);
}

/// Has a follower copy the batches at these offsets, with gaps between them.
fn copy_sparse(fixture: &mut Fixture, offsets: &[u64]) {
    for offset in offsets {
        let (bytes, end) = (leaders_batch(*offset, 1, 300), fixture.offsets().log_end);
        let mut buffer = AlignedBuffer::new(bytes.len());
        buffer.bytes_mut()[..bytes.len()].copy_from_slice(&bytes);
        fixture.store().append_from_leader(0, RequestId(0), Rc::new(buffer), 0..bytes.len(), 1, end);
        assert!(fixture.run_until(|fixture| fixture.offsets().durable_end == Offset(offset + 1)));
    }
}

#[test]
fn a_buffered_follower_reports_batches_after_a_gap_only_once_recovery_would_find_them() {
    for is_checkpointed in [false, true] {
        let mut fixture = Fixture::replica(10, buffered());
        fixture.assign(&role(2, 1));
        fixture.disk.set_faults(FaultPlan::new().chance(
            OpKind::Sync,
            ".log",
            if is_checkpointed { 0.0 } else { 0.999 },
            Fault::Late,
        ));
        copy_sparse(&mut fixture, &[0, 1, 5, 6]);
        if is_checkpointed {
            fixture.run_until_idle();
        }
        let reported = fixture.status().recoverable_end;
        assert_eq!(reported == Offset(7), is_checkpointed);
        fixture.reopen_after_kill();
        assert!(fixture.offsets().log_end >= reported);
    }
}

#[test]
fn a_follower_whose_empty_active_segment_is_followed_by_a_gap_recovers_a_later_truncation() {
    for seed in 0..8 {
        let mut fixture = Fixture::replica(seed, small_log());
        fixture.assign(&role(2, 1));
        fixture.store().configure_compaction(0, Some(EAGER)).unwrap();
        copy_sparse(&mut fixture, &[0]);
        fixture.close_segment();
        fixture.store().configure_compaction(0, None).unwrap();
        copy_sparse(&mut fixture, &[5, 6, 7]);
        assert_eq!(fixture.cut(7), Response::Done);
        fixture.reopen_after_power_loss(seed);
        fixture.assign(&role(1, 2));
        fixture.followers_reach(7);
        assert_eq!(fixture.contents(id(1)), [0, 5, 6]);
        assert_eq!(fixture.partition(id(1)).compaction().progress.purged_below, Offset(5));
    }
}

#[test]
fn inspection_takes_the_leftovers_of_a_pass_for_no_damage() {
    for is_swapped in [false, true] {
        let mut fixture = dirty(12, small_log());
        let (plan, result) = fixture.run_pass();
        assert!(!is_swapped || fixture.store().swap_cleaned(0, &plan, &result));
        fixture.close();
        let mut io = SimIo::new(&fixture.disk);
        let inspection = crate::storage::inspect::inspect(&mut io, &fixture.harness.data).unwrap();
        // The fixture has no metadata log.
        assert_eq!(inspection.findings.len(), 1, "{:?}", inspection.findings);
        assert_eq!(inspection.batches().count(), if is_swapped { survivors().len() } else { COUNT as usize });
        assert!(inspection.batches().all(|batch| inspection.bytes(batch).is_ok()));
    }
}

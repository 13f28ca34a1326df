//! Writing once under a standing backlog (decision 0037): what reaches the journal, and the invariants of a round of direct
//! appends. `direct_appends.rs` tests their recovery.

use super::fixture::{Fixture, Response, batch_of, id};
use crate::io::IoError;
use crate::io::disk::sim::{Fault, FaultPlan, OpKind};
use crate::storage::log::config::LogConfig;
use crate::storage::log::partition::AppendOrigin;
use crate::storage::log::segment::SegmentName;
use crate::storage::types::Offset;
use crate::storage::{BacklogConfig, OfflineCause, StoreConfig};
use crate::testing::sim::scale::Scale;

/// Too small for a direct append unless there is a standing backlog, and not a multiple of the block size.
const BATCH: usize = 40_001;

/// Creates partitions 10 and up, which no checkpoint lists.
fn setup(seed: u64, partitions: u8, segment_size_max: u64, configure: impl FnOnce(&mut StoreConfig)) -> Fixture {
    let mut fixture = Fixture::large(seed);
    let backlog = BacklogConfig { write_ms_min: 0, size_min: 64 << 10, duration_ms: 1, ..BacklogConfig::default() };
    let ages = StoreConfig { write_age_max_ms: 600_000, checkpoint_age_max_ms: 600_000, ..Scale::Large.config() };
    fixture.harness.config = StoreConfig { backlog, open_files_max: 64, ..ages };
    fixture.harness.config.journal.size_max = 64 << 20;
    configure(&mut fixture.harness.config);
    fixture.reopen_after_close();
    (10..10 + partitions).for_each(|number| fixture.create(id(number), LogConfig { segment_size_max, ..Scale::Large.log() }));
    fixture
}

/// Writes batches to the partitions in turn, with at most `window` unacknowledged. Stops early if the power is lost.
fn produce(fixture: &mut Fixture, partitions: u8, count: u64, window: u64, mut on_submitted: impl FnMut(&mut Fixture, u64)) {
    let first = fixture.acks.len() as u64;
    for content in first..first + count {
        let (partition, batch) = (id(10 + (content % u64::from(partitions)) as u8), batch_of(content, BATCH));
        assert!(fixture.run_until(|fixture| {
            let has_room = content - (fixture.acks.len() as u64) < window;
            !fixture.disk.has_power() || (has_room && fixture.try_submit(partition, &batch, AppendOrigin::Leader).is_some())
        }));
        on_submitted(fixture, content);
    }
    assert!(fixture.run_until(|fixture| !fixture.disk.has_power() || fixture.acks.len() as u64 == first + count));
}

/// Bytes written to the journal and the segments for each byte appended.
fn amplification(fixture: &mut Fixture) -> f64 {
    fixture.store().flush_all();
    fixture.checkpoint();
    let (counters, journal) = (fixture.store().counters(), fixture.store().journal_counters());
    (counters.segment_bytes + journal.bytes) as f64 / counters.appended_bytes as f64
}

#[test]
fn under_a_standing_backlog_batches_are_written_about_once() {
    for (seed, partitions) in (0..).zip([1, 4, 20]) {
        let mut fixture = setup(seed, partitions, 64 << 20, |_| ());
        produce(&mut fixture, partitions, 500, 10, |_, _| ());
        let amplification = amplification(&mut fixture);
        assert!(amplification < 1.3, "{partitions} partitions: {amplification}");
    }
}

#[test]
fn a_drive_that_keeps_up_gets_the_same_batches_through_the_journal() {
    let mut fixture = setup(1, 4, 64 << 20, |_| ());
    produce(&mut fixture, 4, 100, 1, |_, _| ());
    assert_eq!((fixture.direct_appends(), fixture.store().is_backlogged()), (0, false));
}

/// The backlog alone exceeds the limit on unwritten bytes and half of the ring, so write-back is always asked to free memory.
#[test]
fn write_back_does_not_take_batches_that_wait_for_the_journal() {
    let mut fixture = setup(1, 4, 64 << 20, |config| config.unwritten_size_max = 128 << 10);
    produce(&mut fixture, 4, 600, 45, |_, _| ());
    let amplification = amplification(&mut fixture);
    assert!(amplification < 1.3, "{amplification}");
}

/// Writing out a partition leaves its file in the middle of a block.
#[test]
fn direct_appends_continue_after_partial_blocks_were_written() {
    let mut fixture = setup(1, 20, 64 << 20, |_| ());
    produce(&mut fixture, 20, 500, 10, |fixture, content| {
        if content % 10 == 0 {
            fixture.store().flush_all();
        }
    });
    let amplification = amplification(&mut fixture);
    assert!(amplification < 1.4, "{amplification}");
}

#[test]
fn a_lone_small_record_costs_one_journal_write_and_no_other_sync_even_after_a_backlog() {
    let mut fixture = setup(1, 2, 64 << 20, |config| config.backlog.duration_ms = 2);
    produce(&mut fixture, 2, 200, 10, |_, _| ());
    assert!(fixture.store().is_backlogged());
    let counts = |fixture: &mut Fixture| (fixture.store().journal_counters().writes, fixture.store().counters().file_syncs);
    let (writes, file_syncs) = counts(&mut fixture);
    fixture.append(id(10), &batch_of(1000, 100));
    assert_eq!(counts(&mut fixture), (writes + 1, file_syncs));
}

#[test]
fn waiting_for_the_journal_to_grow_counts_as_a_backlog() {
    let mut fixture = setup(1, 1, 64 << 20, |config| {
        config.backlog = BacklogConfig { size_min: 64 << 10, duration_ms: 1000, ..BacklogConfig::NO_DIRECT_APPENDS };
    });
    fixture.disk.set_faults(FaultPlan::new().always(OpKind::Allocate, ".journal", Fault::Late).always(
        OpKind::Sync,
        ".log",
        Fault::Late,
    ));
    for content in 0..35 {
        fixture.submit(id(10), &batch_of(content, BATCH));
    }
    let start_ms = fixture.harness.now().monotonic_ms;
    assert!(fixture.poll_until(|fixture| {
        fixture.disk.advance(10_000_000);
        fixture.harness.now().monotonic_ms > start_ms + 2000
    }));
    assert!(!fixture.store().has_journal_write_in_flight() && fixture.store().is_backlogged());
    fixture.disk.set_faults(FaultPlan::new());
}

/// The backlog stands from the start. The segments are new and roll, and each pause leaves them in the middle of a block.
#[test]
fn power_loss_at_any_io_boundary_of_a_backlog_loses_no_acknowledged_batch() {
    let run = |crash_after: Option<u64>| {
        let mut fixture = setup(7, 2, 250_000, |config| {
            config.journal.size_max = 2 << 20;
            config.backlog.duration_ms = 0;
        });
        let first = fixture.disk.boundaries();
        crash_after.into_iter().for_each(|count| fixture.disk.crash_after(count));
        for _ in 0..3 {
            produce(&mut fixture, 2, 9, 4, |_, _| ());
            fixture.run_until_idle_or_power_loss();
        }
        let boundaries = fixture.disk.boundaries() - first;
        (fixture, boundaries)
    };
    let (mut fixture, boundaries) = run(None);
    assert!(fixture.direct_appends() > 4, "{} direct appends", fixture.direct_appends());
    assert_eq!(fixture.store().counters().checkpoints, 0);
    for count in 0..boundaries {
        let (mut fixture, _) = run(Some(count));
        fixture.reopen_after_power_loss(count);
        fixture.assert_no_acked_data_lost();
    }
}

/// Starts a round for partitions 10 and 11, in which the writes of 11 hang.
fn with_hanging_round(faults: FaultPlan) -> (Fixture, [u64; 2]) {
    let mut fixture = setup(1, 2, 64 << 20, |config| config.backlog = BacklogConfig::fixed(8 << 10));
    produce(&mut fixture, 2, 2, 1, |_, _| ());
    fixture.checkpoint();
    fixture.disk.set_faults(faults);
    let request_ids = [10, 11].map(|number| fixture.submit(id(number), &batch_of(2, 20_000)));
    fixture.disk.hang(Some(fixture.paths().partition(&id(11)).display().to_string()));
    let until_ms = fixture.harness.now().monotonic_ms + 20;
    assert!(fixture.poll_until(|fixture| fixture.harness.now().monotonic_ms > until_ms));
    assert_eq!(fixture.direct_appends(), 2);
    (fixture, request_ids)
}

#[test]
fn the_segments_of_a_round_are_synced_only_when_all_are_written() {
    let (mut fixture, request_ids) = with_hanging_round(FaultPlan::new());
    let segment = fixture.paths().log(&id(10), SegmentName::appended(Offset(0)));
    assert!(fixture.disk.file(&segment).expect("exists").len() > BATCH + 15_000 && fixture.disk.has_unsynced(&segment));
    assert!(request_ids.iter().all(|request_id| fixture.response(*request_id).is_none()));
    fixture.disk.hang(None);
    for request_id in request_ids {
        assert!(matches!(fixture.await_response(request_id), Response::Appended(_)));
    }
    assert!(!fixture.disk.has_unsynced(&segment));
}

#[test]
fn a_failed_write_takes_the_drive_offline_before_its_round_ends() {
    let (fixture, _) = with_hanging_round(FaultPlan::new().nth(OpKind::Write, ".log", 1, Fault::Error(IoError::MEDIA)));
    assert_eq!(fixture.offline, Some(OfflineCause::Segment));
    fixture.disk.hang(None);
}

#[test]
fn a_failed_sync_fails_the_round() {
    let (mut fixture, request_ids) = with_hanging_round(FaultPlan::new().nth(OpKind::Sync, ".log", 2, Fault::SyncDropsDirty));
    fixture.disk.hang(None);
    for request_id in request_ids {
        assert!(!matches!(fixture.await_response(request_id), Response::Appended(_)));
    }
    fixture.reopen_after_power_loss(1);
    fixture.assert_no_acked_data_lost();
}

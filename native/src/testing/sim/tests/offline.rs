//! Requests that are in flight when a disk failure takes the shard offline. Each gets exactly one response, and reads
//! continue (durability.md rule 9).

use super::fixture::{Fixture, Response, batch_of, buffered, contents_of, id};
use crate::io::IoError;
use crate::io::disk::sim::{Fault, FaultPlan, OpKind};
use crate::storage::log::config::LogConfig;
use crate::storage::log::partition::AppendOrigin;
use crate::storage::log::segment::SegmentName;
use crate::storage::types::{Durability, Offset};
use crate::storage::{AppendError, OfflineCause, PartitionOp, ReadError, StoreError};
use crate::testing::sim::harness::small_log;

const EIO: Fault = Fault::Error(IoError::MEDIA);

const FAILURE_MODES: [(OpKind, &str); 5] = [
    (OpKind::Write, ".journal"),
    (OpKind::Sync, ".journal"),
    (OpKind::Write, ".log"),
    (OpKind::Sync, ".log"),
    (OpKind::Write, "/checkpoint"),
];

/// Creates two partitions, starts an operation on the first, and makes the disk fail `steps` steps later.
fn fail_disk_during(op: PartitionOp, config: LogConfig, (kind, path): (OpKind, &str), steps: usize) -> (Fixture, u64) {
    let mut fixture = Fixture::with_partition(steps as u64, config);
    fixture.create(id(2), small_log());
    fixture.append_each(id(1), 0..4, 1000);
    fixture.submit(id(2), &batch_of(50, 9000));
    let request_id =
        if op == PartitionOp::Delete { fixture.request_delete(id(1)) } else { fixture.request_partition_op(id(1), op) };
    (0..steps).for_each(|_| fixture.tick_and_step());
    fixture.disk.set_faults(FaultPlan::new().always(kind, path, EIO));
    fixture.submit(id(2), &batch_of(51, 9000));
    fixture.store().request_checkpoint();
    assert!(
        fixture.run_until(|fixture| fixture.offline.is_some()),
        "{op:?}, {steps} steps, {path}: the failure was not detected"
    );
    (fixture, request_id)
}

fn fail_disk_during_every_operation(stride: usize) {
    let ops = [
        PartitionOp::Truncate { to: Offset(2) },
        PartitionOp::LogStart { to: Offset(2) },
        PartitionOp::Durability(Durability::Buffered),
        PartitionOp::Durability(Durability::Fsync),
        PartitionOp::Reset { to: Offset(9) },
        PartitionOp::Delete,
    ];
    let mut failed = 0;
    for failure in FAILURE_MODES {
        for op in ops {
            for steps in (0..14).step_by(stride) {
                for config in [small_log(), buffered()] {
                    let (mut fixture, request_id) = fail_disk_during(op, config, failure, steps);
                    match fixture.await_response(request_id) {
                        Response::Done => {}
                        Response::Failed(StoreError::Offline | StoreError::Io(IoError::MEDIA)) => failed += 1,
                        other => panic!("{op:?}, {steps} steps, {failure:?}: {other:?}"),
                    }
                    // The fixture panics if a second response arrives.
                    fixture.advance_ms(100);
                }
            }
        }
    }
    assert!(failed > 300 / stride, "only {failed} operations were in flight at the failure");
}

#[test]
fn every_partition_operation_gets_one_response_when_the_shard_goes_offline() {
    fail_disk_during_every_operation(4);
}

#[test]
fn append_is_unconfirmed_only_if_it_had_an_offset_when_the_shard_went_offline() {
    let (mut unconfirmed, mut found) = (0, 0);
    for failure in FAILURE_MODES {
        for config in [small_log(), buffered()] {
            for steps in 0..8 {
                let mut fixture = Fixture::with_partition(steps as u64, config);
                fixture.create(id(2), small_log());
                fixture.append_each(id(1), 0..4, 1000);
                let request_ids: Vec<u64> = (10..20).map(|content| fixture.submit(id(1), &batch_of(content, 3000))).collect();
                let repeated = fixture.submit(id(1), &batch_of(19, 3000));
                (0..steps).for_each(|_| fixture.tick_and_step());
                fixture.disk.set_faults(FaultPlan::new().always(failure.0, failure.1, EIO));
                fixture.submit(id(2), &batch_of(51, 9000));
                fixture.store().request_checkpoint();
                assert!(fixture.run_until(|fixture| fixture.offline.is_some()), "{failure:?}, {steps} steps");
                // This append is submitted after the shard went offline.
                let late = fixture.submit(id(1), &batch_of(30, 100));
                fixture.advance_ms(100);
                let responses: Vec<Response> = request_ids.iter().map(|request_id| fixture.await_response(*request_id)).collect();
                assert_eq!(fixture.await_response(late), Response::Rejected(AppendError::Offline));
                fixture.await_response(repeated);
                fixture.reopen_after_power_loss(steps as u64);
                let contents = fixture.contents(id(1));
                for (content, response) in (10..19).zip(responses) {
                    let is_present = contents.contains(&content);
                    match response {
                        // A buffered ack only means that the batch reached the page cache, so the power loss may have
                        // dropped it.
                        Response::Appended(ack) if ack.durability == Durability::Buffered => {}
                        Response::Appended(_) => assert!(is_present, "{failure:?}, {steps} steps: {content} is lost"),
                        Response::Rejected(AppendError::Offline) => {
                            assert!(!is_present, "{failure:?}, {steps} steps: rejected batch {content} is in the log")
                        }
                        Response::Rejected(AppendError::Unconfirmed) => {
                            unconfirmed += 1;
                            found += u32::from(is_present);
                        }
                        other => panic!("{failure:?}, {steps} steps: {other:?}"),
                    }
                }
            }
        }
    }
    assert!(unconfirmed > 50 && found > 0, "{unconfirmed} unconfirmed appends, of which {found} are in the log");
}

#[test]
fn acked_batches_survive_a_truncation_interrupted_by_a_disk_failure() {
    for failure in FAILURE_MODES {
        for steps in 0..10 {
            let (mut fixture, request_id) =
                fail_disk_during(PartitionOp::Truncate { to: Offset(2) }, small_log(), failure, steps);
            let is_truncated = fixture.await_response(request_id) == Response::Done;
            let end = fixture.partition(id(1)).local_durable_offset();
            let served: Vec<u64> =
                (0..end.0).flat_map(|at| contents_of(&fixture.read(id(1), at).expect("reads still work"))).collect();
            assert!(served.contains(&0) && served.contains(&1), "{failure:?}, {steps} steps: {served:?}");
            assert!(!is_truncated || !served.contains(&2), "an acknowledged truncation was undone");
            fixture.reopen_after_power_loss(steps as u64);
            let contents = fixture.contents(id(1));
            assert!(
                contents == [0, 1] || (!is_truncated && contents == [0, 1, 2, 3]),
                "{failure:?}, {steps} steps: {contents:?}"
            );
        }
    }
}

#[test]
fn acks_for_durable_batches_precede_the_offline_event() {
    for seed in 0..20 {
        let mut fixture = Fixture::with_partition(seed, small_log());
        fixture.disk.set_faults(FaultPlan::new().nth(OpKind::Sync, ".journal", 3, EIO));
        let mut is_offline = false;
        for content in 0..100 {
            fixture.try_submit(id(1), &batch_of(content, 5000), AppendOrigin::Leader);
            let now = fixture.harness.now();
            fixture.store().tick(now);
            fixture.store().wait(now);
            for event in fixture.store().take_events() {
                let is_ack = matches!(event, crate::storage::Event::Appended { .. });
                assert!(!(is_ack && is_offline), "seed {seed}: ack after the offline event");
                is_offline |= matches!(event, crate::storage::Event::Offline { .. });
            }
        }
        assert!(is_offline, "seed {seed}");
    }
}

#[test]
fn journal_failure_during_a_checkpoint_leaves_all_acked_batches_durable() {
    let mut during_checkpoint = 0;
    for seed in 0..40 {
        let mut fixture = Fixture::with_partition(seed, small_log());
        for number in 2..7 {
            fixture.create(id(number), small_log());
        }
        for number in 1..6 {
            fixture.append(id(number), &batch_of(u64::from(number), 1000));
        }
        fixture.store().request_checkpoint();
        (0..seed % 10).for_each(|_| fixture.tick_and_step());
        // The running checkpoint includes the first of these partitions but not the second.
        fixture.append(id(1), &batch_of(11, 1000));
        fixture.append(id(6), &batch_of(16, 1000));
        during_checkpoint += u32::from(fixture.store().is_checkpointing());
        fixture.disk.set_faults(FaultPlan::new().always(OpKind::Write, ".journal", EIO));
        fixture.submit(id(1), &batch_of(99, 1000));
        assert!(fixture.run_until(|fixture| fixture.offline == Some(OfflineCause::Journal)));
        fixture.advance_ms(300);
        for (number, expected) in [(1, vec![1, 11]), (2, vec![2]), (3, vec![3]), (4, vec![4]), (5, vec![5]), (6, vec![16])] {
            let segment = fixture
                .disk
                .durable_file(&fixture.paths().log(&id(number), SegmentName::appended(Offset(0))))
                .unwrap_or_default();
            let contents = contents_of(&segment);
            // The segment may also contain a batch whose write was in flight.
            assert_eq!(contents[..contents.len().min(expected.len())], expected, "partition {number}, seed {seed}");
        }
    }
    assert!(during_checkpoint > 10, "only {during_checkpoint} checkpoints were in progress at the failure");
}

#[test]
fn segment_with_a_failed_write_is_not_written_again_and_readers_get_the_error() {
    let mut fixture = Fixture::with_partition(1, LogConfig { segment_size_max: 1 << 20, ..small_log() });
    fixture.append(id(1), &batch_of(0, 1000));
    fixture.run_until_idle();
    fixture.disk.set_faults(FaultPlan::new().nth(OpKind::Write, ".log", 1, EIO));
    // The batch is too large for the ring, so it can only be read from its segment.
    fixture.submit(id(1), &batch_of(1, 100 << 10));
    assert!(
        fixture.run_until(|fixture| fixture.offline.is_some() && fixture.partition(id(1)).local_durable_offset() == Offset(2))
    );
    let request_id = fixture.request_read(id(1), 1, 2, 1 << 20);
    assert_eq!(fixture.await_response(request_id), Response::Read(Err(ReadError::Io(IoError::MEDIA))));
    let writes = fixture.store().counters().segment_writes;
    assert_eq!(fixture.read(id(1), 1), Err(ReadError::Io(IoError::MEDIA)));
    assert_eq!(contents_of(&fixture.read(id(1), 0).expect("reads still work")), vec![0]);
    fixture.advance_ms(100);
    assert_eq!(fixture.store().counters().segment_writes, writes);
    fixture.reopen_after_power_loss(1);
    assert_eq!(fixture.contents(id(1)), vec![0, 1], "the batch is recovered from the journal");
}

// Raising the log start unlinks segments one by one, by name. If the log is then reset to its original start, the next
// append recreates the first segment's name. A late unlink would delete that new file, and its data would be synced to a
// file with no name.
#[test]
fn reset_waits_for_pending_segment_unlinks() {
    for seed in 0..40 {
        let mut fixture = Fixture::with_partition(seed, small_log());
        fixture.append_each(id(1), 0..20, 9000);
        fixture.checkpoint();
        let end = fixture.partition(id(1)).end();
        fixture.partition_op(id(1), PartitionOp::LogStart { to: end });
        assert!(fixture.partition(id(1)).segments().is_empty(), "the segments are being deleted");
        assert_eq!(fixture.partition_op(id(1), PartitionOp::Reset { to: Offset(0) }), Response::Done);
        fixture.append(id(1), &batch_of(77, 1000));
        fixture.run_until_idle();
        assert!(
            fixture.disk.file(&fixture.paths().log(&id(1), SegmentName::appended(Offset(0)))).is_some(),
            "seed {seed}: the new segment was unlinked"
        );
        fixture.checkpoint();
        fixture.reopen_after_power_loss(seed);
        assert_eq!(fixture.contents(id(1)), vec![77], "seed {seed}");
    }
}

#[test]
fn offline_shard_does_not_request_useless_ticks() {
    for failure in FAILURE_MODES {
        for steps in 0..14 {
            let (mut fixture, _) = fail_disk_during(PartitionOp::Truncate { to: Offset(2) }, small_log(), failure, steps);
            // Let every deadline pass, and the work that it starts finish.
            fixture.advance_ms(100);
            fixture.disk.advance(5_000_000_000);
            fixture.advance_ms(100);
            fixture.tick();
            let now_ms = fixture.harness.now().monotonic_ms;
            let due_ms = fixture.store().deadline_ms();
            assert!(
                due_ms.is_none_or(|due_ms| due_ms > now_ms),
                "{failure:?}, {steps} steps: deadline {due_ms:?} is not after the current time {now_ms}"
            );
        }
    }
}

mod long {
    #[test]
    fn every_partition_operation_gets_one_response_at_every_step() {
        super::fail_disk_during_every_operation(1);
    }
}

//! Disk failures. Nothing is acknowledged after a failure, acknowledged data is preserved, and reads continue (durability.md
//! rule 9).

use super::fixture::{Fixture, Response, batch_of, contents_of, id};
use crate::io::IoError;
use crate::io::disk::sim::{Fault, FaultPlan, OpKind};
use crate::storage::log::partition::AppendOrigin;
use crate::storage::log::segment::SegmentName;
use crate::storage::types::Offset;
use crate::storage::{AppendError, OfflineCause, PartitionOp, ReadError, StoreConfig, StoreError};
use crate::testing::sim::harness::{small_config, small_log};

const EIO: Fault = Fault::Error(IoError::MEDIA);

/// Creates four acknowledged batches that are in the journal and the segments, but not yet in a checkpoint.
fn with_four_batches(seed: u64) -> Fixture {
    let mut fixture = Fixture::with_partition(seed, small_log());
    fixture.append_each(id(1), 0..4, 1000);
    fixture.run_until_idle();
    fixture
}

/// Checks that the shard goes offline: it sends no more acks, rejects writes with the reason, and still serves acknowledged
/// data. After a power loss, that data is intact and appends work again.
fn assert_goes_offline(mut fixture: Fixture, cause: OfflineCause, in_flight: &[u64]) {
    assert!(fixture.run_until(|fixture| fixture.offline.is_some()), "the failure was not detected");
    assert_eq!(fixture.offline, Some(cause));
    let acks_before = fixture.acks.len();
    assert_eq!(fixture.expect_rejection(id(1), &batch_of(90, 100)), AppendError::Offline);
    assert_eq!(fixture.partition_op(id(1), PartitionOp::Truncate { to: Offset(0) }), Response::Failed(StoreError::Offline));
    fixture.advance_ms(500);
    assert_eq!(fixture.acks.len(), acks_before, "a batch was acknowledged after the failure");
    for request_id in in_flight {
        assert!(!matches!(fixture.response(*request_id), Some(Response::Appended(_))), "request {request_id} was acknowledged");
    }
    for offset in 0..4 {
        assert_eq!(contents_of(&fixture.read(id(1), offset).expect("reads still work")).first(), Some(&offset));
    }
    fixture.lose_power(7);
    fixture.open();
    fixture.assert_no_acked_data_lost();
    let next = fixture.partition(id(1)).end();
    assert_eq!(fixture.append(id(1), &batch_of(91, 100)).base, next);
}

#[test]
fn failed_journal_write_or_sync_stops_all_acks() {
    for fault in [
        (OpKind::Write, EIO),
        (OpKind::Write, Fault::Short),
        (OpKind::Write, Fault::Torn),
        (OpKind::Sync, EIO),
        (OpKind::Sync, Fault::SyncDropsDirty),
    ] {
        for seed in 0..6 {
            let mut fixture = with_four_batches(seed);
            fixture.disk.set_faults(FaultPlan::new().nth(fault.0, ".journal", 1, fault.1));
            let in_flight = [fixture.submit(id(1), &batch_of(4, 9000)), fixture.submit(id(1), &batch_of(5, 9000))];
            assert_goes_offline(fixture, OfflineCause::Journal, &in_flight);
        }
    }
}

#[test]
fn failed_journal_write_fails_the_writes_after_it() {
    for seed in 0..12 {
        let mut fixture = with_four_batches(seed);
        fixture.disk.set_faults(FaultPlan::new().nth(OpKind::Sync, ".journal", 1, EIO));
        let mut in_flight = Vec::new();
        for content in 4..8 {
            in_flight.push(fixture.submit(id(1), &batch_of(content, 9000)));
            fixture.tick();
        }
        assert!(fixture.run_until(|fixture| fixture.offline.is_some()), "seed {seed}");
        let bases: Vec<u64> = fixture.acks.iter().map(|(_, ack)| ack.base.0).collect();
        assert!(
            bases.iter().enumerate().all(|(index, base)| index as u64 == *base),
            "gap in the acknowledged offsets: {bases:?}"
        );
        fixture.lose_power(seed);
        fixture.open();
        fixture.assert_no_acked_data_lost();
    }
}

#[test]
fn acked_batches_reach_their_segment_after_a_journal_failure() {
    let mut fixture = Fixture::with_partition(1, small_log());
    fixture.append_each(id(1), 0..4, 1000);
    assert!(
        fixture.partition(id(1)).positions().written().offset < Offset(4),
        "some batches have not been written to the segment yet"
    );
    fixture.disk.set_faults(FaultPlan::new().always(OpKind::Write, ".journal", EIO));
    let in_flight = fixture.submit(id(1), &batch_of(4, 1000));
    assert!(
        fixture
            .run_until(|fixture| fixture.offline.is_some() && fixture.partition(id(1)).positions().written().offset == Offset(4)),
        "the batches were never written to the segment"
    );
    assert_eq!(fixture.response(in_flight), Some(&Response::Rejected(AppendError::Unconfirmed)));
    let segment = fixture.disk.file(&fixture.paths().log(&id(1), SegmentName::appended(Offset(0)))).expect("a segment");
    assert_eq!(
        contents_of(&segment[..segment.len().min(fixture.partition(id(1)).positions().written().position.0 as usize)]),
        vec![0, 1, 2, 3]
    );
}

#[test]
fn acked_batches_are_synced_after_a_journal_failure() {
    let mut fixture = Fixture::with_partition(1, small_log());
    fixture.append_each(id(1), 0..4, 1000);
    fixture.disk.set_faults(FaultPlan::new().always(OpKind::Write, ".journal", EIO));
    fixture.submit(id(1), &batch_of(4, 1000));
    assert!(fixture.run_until(|fixture| fixture.offline.is_some()));
    fixture.advance_ms(200);
    let segment =
        fixture.disk.durable_file(&fixture.paths().log(&id(1), SegmentName::appended(Offset(0)))).expect("a durable segment");
    assert_eq!(contents_of(&segment), vec![0, 1, 2, 3]);
}

#[test]
fn failed_sync_while_growing_the_journal_takes_the_shard_offline() {
    for seed in 0..8 {
        let mut fixture = Fixture::with_partition(seed, small_log());
        let journal = fixture.disk.file(&fixture.journal_path()).expect("a journal").len();
        // Append until the journal grows, then fail only the sync that belongs to that growth.
        let mut content = 0;
        let grows = |fixture: &Fixture| fixture.disk.file(&fixture.journal_path()).expect("a journal").len() > journal;
        while !grows(&fixture) {
            fixture.try_submit(id(1), &batch_of(content, 4000), AppendOrigin::Leader);
            content += 1;
            fixture.tick();
            assert!(content < 1000 && fixture.disk.step(), "the journal grows");
        }
        fixture.disk.set_faults(FaultPlan::new().nth(OpKind::Sync, ".journal", 1, Fault::SyncDropsDirty));
        fixture.run_until_idle_or_offline();
        assert_eq!(fixture.offline, Some(OfflineCause::Journal), "seed {seed}");
        fixture.reopen_after_power_loss(seed);
        fixture.assert_no_acked_data_lost();
    }
}

#[test]
fn failed_segment_write_takes_the_shard_offline_and_preserves_the_journal() {
    for fault in [EIO, Fault::Short, Fault::Torn] {
        for seed in 0..6 {
            let mut fixture = with_four_batches(seed);
            fixture.disk.set_faults(FaultPlan::new().nth(OpKind::Write, ".log", 1, fault));
            for content in 4..8 {
                fixture.submit(id(1), &batch_of(content, 5000));
            }
            assert!(fixture.run_until(|fixture| fixture.offline.is_some()));
            // Wait until the acknowledged writes have their commit marker.
            fixture.advance_ms(20);
            let journal = fixture.disk.file(&fixture.journal_path());
            fixture.submit(id(1), &batch_of(99, 1000));
            fixture.store().request_checkpoint();
            fixture.advance_ms(500);
            assert!(fixture.disk.file(&fixture.journal_path()) == journal, "the journal changed after the shard went offline");
            assert_goes_offline(fixture, OfflineCause::Segment, &[]);
        }
    }
}

#[test]
fn failed_segment_sync_takes_the_shard_offline_without_writing_a_checkpoint() {
    for fault in [EIO, Fault::SyncDropsDirty] {
        for seed in 0..12 {
            let mut fixture = with_four_batches(seed);
            let checkpoints = fixture.store().counters().checkpoints;
            fixture.disk.set_faults(FaultPlan::new().nth(OpKind::Sync, ".log", 1, fault));
            fixture.store().request_checkpoint();
            assert!(fixture.run_until(|fixture| fixture.offline.is_some()));
            fixture.advance_ms(100);
            assert_eq!(fixture.store().counters().checkpoints, checkpoints);
            assert_goes_offline(fixture, OfflineCause::Segment, &[]);
        }
    }
}

#[test]
fn failed_partition_directory_sync_takes_the_shard_offline() {
    for seed in 0..6 {
        let mut fixture = with_four_batches(seed);
        fixture.disk.set_faults(FaultPlan::new().nth(OpKind::Sync, &id(1).directory(), 2, EIO));
        fixture.store().request_checkpoint();
        assert_goes_offline(fixture, OfflineCause::Segment, &[]);
    }
}

#[test]
fn failed_checkpoint_write_takes_the_shard_offline_and_keeps_the_older_copy() {
    for fault in [(OpKind::Write, EIO), (OpKind::Write, Fault::Torn), (OpKind::Sync, EIO)] {
        for seed in 0..6 {
            let mut fixture = with_four_batches(seed);
            // A record this small fits in one sector and cannot tear, so recovery alone would not show which copy was written.
            let copies = ["00000.a", "00000.b"].map(|name| fixture.paths().checkpoints().join(name));
            let generation = |bytes: &[u8]| u64::from_le_bytes(bytes[8..16].try_into().expect("eight bytes"));
            let files = copies.iter().filter_map(|path| Some((path, fixture.disk.file(path)?)));
            let (path, bytes) = files.max_by_key(|(_, bytes)| generation(bytes)).expect("recovery wrote a checkpoint");
            fixture.disk.set_faults(FaultPlan::new().nth(fault.0, "/checkpoint", 1, fault.1));
            fixture.store().request_checkpoint();
            fixture.run_until(|fixture| fixture.offline.is_some());
            assert_eq!(fixture.disk.file(path), Some(bytes), "seed {seed}");
            assert_goes_offline(fixture, OfflineCause::Checkpoint, &[]);
        }
    }
}

#[test]
fn short_checkpoint_write_is_continued() {
    for seed in 0..6 {
        let mut fixture = with_four_batches(seed);
        fixture.disk.set_faults(FaultPlan::new().chance(OpKind::Write, "/checkpoint", 0.7, Fault::Short));
        fixture.checkpoint();
        assert_eq!(fixture.offline, None);
        fixture.reopen_after_power_loss(seed);
        fixture.assert_no_acked_data_lost();
    }
}

/// The kernel only remembers a writeback error while the file is open.
#[test]
fn segment_file_is_synced_before_it_is_closed() {
    let mut fixture = Fixture::with_config(1, StoreConfig { checkpoint_age_max_ms: 600_000, ..small_config() });
    // Twice as many partitions as the open file limit.
    let partitions: Vec<_> = (1..=8).map(id).collect();
    for partition in &partitions {
        fixture.create(*partition, small_log());
        fixture.append(*partition, &batch_of(1, 1000));
    }
    // After this checkpoint, the next append is the only unsynced data in each file.
    fixture.checkpoint();
    fixture.disk.set_faults(FaultPlan::new().nth(OpKind::Sync, ".log", 1, Fault::SyncDropsDirty));
    for partition in &partitions {
        fixture.submit(*partition, &batch_of(2, 1000));
    }
    fixture.run_until_idle_or_offline();
    assert_eq!((fixture.offline, fixture.store().counters().checkpoints), (Some(OfflineCause::Segment), 1));
    fixture.reopen_after_power_loss(1);
    fixture.assert_no_acked_data_lost();
}

#[test]
fn failed_read_affects_only_that_read() {
    let mut fixture = with_four_batches(1);
    fixture.reopen_after_close();
    fixture.disk.set_faults(FaultPlan::new().nth(OpKind::Read, ".log", 1, EIO));
    assert_eq!(fixture.read(id(1), 0), Err(ReadError::Io(IoError::MEDIA)));
    assert_eq!(fixture.offline, None);
    assert_eq!(fixture.contents(id(1)), vec![0, 1, 2, 3]);
    assert_eq!(fixture.append(id(1), &batch_of(4, 100)).base, Offset(4));
}

#[test]
fn short_reads_are_continued() {
    for seed in 0..10 {
        let mut fixture = with_four_batches(seed);
        fixture.reopen_after_close();
        fixture.disk.set_faults(FaultPlan::new().chance(OpKind::Read, ".log", 0.5, Fault::Short));
        assert_eq!(fixture.contents(id(1)), vec![0, 1, 2, 3]);
        fixture.kill();
        // The journal is excluded, because a direct read can only be short at a block boundary.
        let plan = ["superblock", "/checkpoint", "/topics"].into_iter();
        fixture.disk.set_faults(plan.fold(FaultPlan::new(), |plan, path| plan.chance(OpKind::Read, path, 0.3, Fault::Short)));
        fixture.open();
        fixture.assert_no_acked_data_lost();
    }
}

#[test]
fn failed_recovery_loses_nothing_and_can_be_retried() {
    for kind in [OpKind::Write, OpKind::Sync, OpKind::Allocate, OpKind::SetSize, OpKind::Rename, OpKind::Unlink] {
        for n in 1..40 {
            let mut fixture = with_four_batches(n);
            let request_id = fixture.submit(id(1), &batch_of(4, 3000));
            fixture.tick();
            fixture.lose_power(n);
            fixture.disk.set_faults(FaultPlan::new().nth(kind, "", n, EIO));
            let has_failed = fixture.try_open().is_err();
            fixture.disk.set_faults(FaultPlan::new());
            if !has_failed {
                break;
            }
            fixture.open();
            fixture.assert_no_acked_data_lost();
            assert_eq!(fixture.response(request_id), None);
        }
    }
}

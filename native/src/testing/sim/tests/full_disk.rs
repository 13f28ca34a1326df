//! A full disk. Appends are rejected with a typed error before they get an offset, and the shard stays in service
//! (durability.md rule 8). The last test covers anomaly row 23, a restart on a full disk.

use super::fixture::{Fixture, Response, batch_of, builder_of, id, sequenced};
use crate::io::disk::sim::{Fault, FaultPlan, OpKind, SimDisk, SimIo};
use crate::io::disk::task::block_on;
use crate::io::{IoError, Op, OpenMode};
use crate::storage::log::config::LogConfig;
use crate::storage::log::partition::AppendOrigin;
use crate::storage::log::rejected_batches::PREMATURE_MAX;
use crate::storage::types::{Durability, Offset};
use crate::storage::{AppendError, PartitionOp, StoreConfig, StoreError};
use crate::testing::sim::harness::{small_config, small_log};
use std::path::Path;

const FULL: Fault = Fault::Error(IoError::NO_SPACE);
const DISK_SIZE: u64 = 64 << 20;

/// Allocates every free block on the disk.
pub(crate) fn fill(disk: &SimDisk) {
    disk.set_capacity(Some(DISK_SIZE));
    let mut io = SimIo::new(disk);
    block_on(&mut io, |files| async move {
        let file = files.open(Path::new("/ballast"), OpenMode::Write).await.expect("a block is free");
        let mut position = 0;
        let mut size = 16 << 20;
        while size >= 4096 {
            match files.call(Op::Allocate { file, position, size }).await {
                Ok(_) => position += size,
                Err(IoError::NO_SPACE) => size /= 2,
                Err(error) => panic!("{error}"),
            }
        }
        files.close(file).await.expect("closed");
    });
}

#[test]
fn append_on_a_full_disk_is_rejected_before_it_gets_an_offset() {
    let mut fixture = Fixture::with_partition(1, small_log());
    fixture.run_until_idle();
    fixture.disk.set_capacity(Some(0));
    // A later batch must not overtake a rejected one, even if it would fit.
    let first = fixture.submit(id(1), &sequenced(1, 0));
    let second = fixture.submit(id(1), &sequenced(2, 1));
    let other = fixture.submit(id(1), &batch_of(3, 10));
    for request_id in [first, second, other] {
        assert_eq!(fixture.await_response(request_id), Response::Rejected(AppendError::NoSpace));
    }
    assert_eq!((fixture.partition(id(1)).end(), fixture.offline), (Offset(0), None));
    fixture.disk.set_capacity(None);
    let missing = fixture.premature_error(id(1), 0, 1);
    assert_eq!(
        fixture.expect_rejection(id(1), &sequenced(2, 1)),
        missing,
        "the second batch is premature until the first is resent"
    );
    assert_eq!(fixture.append(id(1), &sequenced(1, 0)).base, Offset(0), "the rejected batches consumed no sequence numbers");
    assert_eq!(fixture.append(id(1), &sequenced(2, 1)).base, Offset(1));
    fixture.reopen_after_power_loss(1);
    assert_eq!(fixture.contents(id(1)), vec![1, 2]);
}

#[test]
fn batches_behind_a_rejected_one_get_a_sequence_error_only_once_it_is_abandoned() {
    let mut fixture = Fixture::with_partition(1, LogConfig { segment_size_max: 1 << 20, ..small_log() });
    fixture.append(id(1), &sequenced(0, 0));
    fixture.run_until_idle();
    fixture.disk.set_capacity(Some(0));
    let large = builder_of(1, 200_000).producer(7, 0, 1).finish();
    let (premature, out_of_order) = (fixture.premature_error(id(1), 1, 2), fixture.sequence_error(id(1), 1, 2));
    for _ in 0..2 {
        assert_eq!(fixture.expect_rejection(id(1), &large), AppendError::NoSpace);
        (0..PREMATURE_MAX).for_each(|_| assert_eq!(fixture.expect_rejection(id(1), &sequenced(2, 2)), premature));
    }
    assert_eq!(fixture.expect_rejection(id(1), &sequenced(2, 2)), out_of_order);
    assert_eq!(fixture.expect_rejection(id(1), &large), AppendError::NoSpace);
    fixture.disk.set_capacity(None);
    assert_eq!(fixture.append(id(1), &large).base, Offset(1));
    assert_eq!(fixture.expect_rejection(id(1), &sequenced(3, 3)), fixture.sequence_error(id(1), 2, 3), "a gap without a cause");
}

#[test]
fn smaller_batch_does_not_overtake_one_rejected_for_lack_of_space() {
    let mut fixture = Fixture::with_partition(1, LogConfig { segment_size_max: 1 << 20, ..small_log() });
    fixture.append_each(id(1), 0..1, 1000);
    fixture.run_until_idle();
    let preallocated = fixture.partition(id(1)).segments().reserved() - fixture.partition(id(1)).positions().appended().position;
    fixture.disk.set_capacity(Some(0));
    // The first batch exceeds the preallocated space, but the second would fit.
    let large = builder_of(1, preallocated as usize).producer(7, 0, 0).finish();
    let request_ids = [fixture.submit(id(1), &large), fixture.submit(id(1), &sequenced(2, 1))];
    for request_id in request_ids {
        assert_eq!(fixture.await_response(request_id), Response::Rejected(AppendError::NoSpace));
    }
    fixture.disk.set_capacity(None);
    assert_eq!(fixture.append(id(1), &large).base, Offset(1));
    assert_eq!(fixture.append(id(1), &sequenced(2, 1)).base, Offset(2));
}

#[test]
fn segment_roll_on_a_full_disk_is_rejected_and_succeeds_later() {
    // With this seed the journal does not fill up, which would block appends until space is free.
    let mut fixture = Fixture::with_partition(5, small_log());
    let mut content = 0;
    let mut rejections = 0;
    for round in 0..6 {
        fixture.disk.set_capacity((round % 2 == 1).then_some(0));
        for _ in 0..10 {
            let request_id = fixture.submit(id(1), &batch_of(content, 3000));
            match fixture.await_response(request_id) {
                Response::Appended(ack) => {
                    assert_eq!(ack.base, Offset(content));
                    content += 1;
                }
                Response::Rejected(AppendError::NoSpace) => rejections += 1,
                other => panic!("unexpected response {other:?}"),
            }
        }
        assert_eq!(fixture.contents(id(1)), (0..content).collect::<Vec<u64>>(), "reads still work");
    }
    assert!(rejections > 0 && content > 20);
    fixture.disk.set_capacity(None);
    fixture.reopen_after_power_loss(2);
    fixture.assert_no_acked_data_lost();
}

/// Appends until the log holds `count` batches, retrying on `NoSpace`. Returns the number of rejections.
fn append_with_retries(fixture: &mut Fixture, count: u64) -> usize {
    let mut rejections = 0;
    let mut content = fixture.partition(id(1)).end();
    while content < Offset(count) {
        let request_id =
            fixture.try_submit(id(1), &batch_of(content.0, 4000), AppendOrigin::Leader).expect("free space in the ring");
        match fixture.await_response(request_id) {
            Response::Appended(_) => content += 1,
            Response::Rejected(AppendError::NoSpace) => rejections += 1,
            other => panic!("unexpected response {other:?}, offline: {:?}", fixture.store().offline()),
        }
        assert!(rejections < 100, "appends never resumed");
    }
    rejections
}

#[test]
fn survives_enospc_at_any_single_allocation() {
    for n in 1..12 {
        let mut fixture = Fixture::with_partition(n, small_log());
        fixture.disk.set_faults(FaultPlan::new().nth(OpKind::Allocate, "/topics/", n, FULL).nth(
            OpKind::Allocate,
            ".journal",
            1,
            FULL,
        ));
        append_with_retries(&mut fixture, 24);
        fixture.run_until_idle();
        assert_eq!(fixture.offline, None, "allocation {n}");
        assert_eq!(fixture.contents(id(1)), (0..24).collect::<Vec<u64>>(), "allocation {n}");
        fixture.reopen_after_power_loss(n);
        fixture.assert_no_acked_data_lost();
    }
}

#[test]
fn survives_a_temporarily_full_disk_at_any_point() {
    for moment in 0..24 {
        let mut fixture = Fixture::with_partition(moment, small_log());
        append_with_retries(&mut fixture, moment);
        fill(&fixture.disk);
        for content in moment..moment + 8 {
            let request_id = fixture.submit(id(1), &batch_of(content, 4000));
            if fixture.await_response(request_id) == Response::Rejected(AppendError::NoSpace) {
                break;
            }
        }
        fixture.store().request_checkpoint();
        fixture.advance_ms(50);
        fixture.disk.set_capacity(None);
        append_with_retries(&mut fixture, moment + 12);
        assert_eq!(fixture.offline, None, "moment {moment}");
        assert_eq!(fixture.contents(id(1)), (0..moment + 12).collect::<Vec<u64>>(), "moment {moment}");
        fixture.reopen_after_power_loss(moment);
        fixture.assert_no_acked_data_lost();
    }
}

#[test]
fn partition_creation_rejected_for_lack_of_space_can_be_retried() {
    let mut fixture = Fixture::with_partition(1, small_log());
    fixture.append(id(1), &batch_of(1, 100));
    fixture.disk.set_capacity(Some(0));
    let request_id = fixture.request_create(id(2), small_log());
    let waiting = fixture.submit(id(2), &batch_of(2, 100));
    assert_eq!(fixture.await_response(request_id), Response::Failed(StoreError::Io(IoError::NO_SPACE)));
    assert_eq!(fixture.await_response(waiting), Response::Rejected(AppendError::UnknownPartition));
    fixture.disk.set_capacity(None);
    fixture.create(id(2), small_log());
    fixture.append(id(2), &batch_of(3, 100));
    fixture.reopen_after_power_loss(1);
    fixture.assert_no_acked_data_lost();
}

/// Fills the disk when the next checkpoint needs several more blocks than the startup checkpoint that it overwrites.
fn full_disk_before_large_checkpoint() -> Fixture {
    let mut fixture = Fixture::with_config(1, StoreConfig { checkpoint_age_max_ms: 600_000, ..small_config() });
    (1..160).for_each(|number| fixture.create(id(number), small_log()));
    fixture.append_each(id(1), 0..3, 1000);
    fixture.run_until_idle();
    fill(&fixture.disk);
    fixture
}

#[test]
fn checkpoint_on_a_full_disk_uses_the_reserve_file() {
    let mut fixture = full_disk_before_large_checkpoint();
    (0..3).for_each(|_| fixture.checkpoint());
    assert_eq!(fixture.offline, None);
    assert_eq!(fixture.disk.file(&fixture.paths().reserve()), None, "the reserve file was released");
    fixture.reopen_after_power_loss(1);
    fixture.assert_no_acked_data_lost();
}

#[test]
fn released_reserve_file_is_recreated_when_space_is_free() {
    let mut fixture = full_disk_before_large_checkpoint();
    fixture.checkpoint();
    let reserve = fixture.paths().reserve();
    assert_eq!(fixture.disk.file(&reserve), None);
    fixture.disk.set_capacity(None);
    fixture.checkpoint();
    assert!(fixture.disk.file(&reserve).is_some());
}

/// The kernel writes as much as fits and reports ENOSPC on the next call.
#[test]
fn checkpoint_that_partly_fits_uses_the_reserve_file() {
    let mut fixture = full_disk_before_large_checkpoint();
    fixture.disk.set_capacity(Some(DISK_SIZE + 4096));
    (0..3).for_each(|_| fixture.checkpoint());
    assert_eq!(fixture.offline, None);
    assert_eq!(fixture.disk.file(&fixture.paths().reserve()), None, "the reserve file was released");
    fixture.reopen_after_power_loss(1);
    fixture.assert_no_acked_data_lost();
}

#[test]
fn checkpoint_waits_for_space_when_the_reserve_is_gone() {
    let mut fixture = full_disk_before_large_checkpoint();
    // Remove the reserve file as well.
    fixture.disk.remove_file(&fixture.paths().reserve());
    fill(&fixture.disk);
    let count = fixture.store().counters().checkpoints;
    fixture.store().request_checkpoint();
    fixture.advance_ms(5000);
    assert_eq!((fixture.offline, fixture.store().counters().checkpoints), (None, count));
    let change = fixture.partition_op(id(1), PartitionOp::Durability(Durability::Buffered));
    assert_eq!(change, Response::Failed(StoreError::Io(IoError::NO_SPACE)), "a durability change needs a checkpoint");
    fixture.disk.set_capacity(None);
    assert!(
        fixture.run_until(|fixture| fixture.store().counters().checkpoints > count),
        "the checkpoint is written once space is free"
    );
    fixture.append_each(id(1), 3..6, 1000);
    fixture.reopen_after_power_loss(1);
    fixture.assert_no_acked_data_lost();
}

/// A shutdown that waited for journal space would hang, because every checkpoint that could free some fails.
#[test]
fn close_fails_with_enospc_when_the_journal_is_full_and_checkpoints_fail() {
    let mut fixture = Fixture::with_partition(1, small_log());
    fixture.disk.set_faults(FaultPlan::new().always(OpKind::Write, "checkpoint", FULL));
    for content in 0..200 {
        fixture.submit(id(1), &batch_of(content, 8000));
        fixture.advance_ms(20);
        if fixture.store().journal_used_share() == 1.0 {
            break;
        }
    }
    assert_eq!(fixture.store().journal_used_share(), 1.0, "a journal write is waiting for space");
    fixture.advance_ms(3000);
    assert_eq!(fixture.try_close(), Err(StoreError::Io(IoError::NO_SPACE)));
}

#[test]
fn deletion_on_a_full_disk_succeeds_and_frees_space() {
    let mut fixture = Fixture::with_partition(1, small_log());
    fixture.create(id(2), small_log());
    for content in 0..10 {
        fixture.append(id(1), &batch_of(content, 4000));
    }
    fixture.append(id(2), &batch_of(50, 100));
    fixture.run_until_idle();
    fill(&fixture.disk);
    let request_id = fixture.request_delete(id(1));
    assert_eq!(fixture.await_response(request_id), Response::Done);
    fixture.checkpoint();
    for content in 51..60 {
        fixture.append(id(2), &batch_of(content, 4000));
    }
    assert_eq!(fixture.offline, None);
}

/// The directory may need to grow to hold the tombstone's name.
#[test]
fn tombstone_rename_on_a_full_disk_uses_the_reserve_file() {
    let mut fixture = Fixture::with_partition(1, small_log());
    fixture.append_each(id(1), 0..3, 1000);
    fixture.disk.set_faults(FaultPlan::new().nth(OpKind::Rename, "", 1, FULL));
    let request_id = fixture.request_delete(id(1));
    assert_eq!((fixture.await_response(request_id), fixture.offline), (Response::Done, None));
    assert_eq!(fixture.disk.file(&fixture.paths().reserve()), None, "the reserve file was released");
}

/// On the second attempt the rename has already happened, but the sync is still needed.
#[test]
fn tombstone_directory_sync_is_retried_after_enospc() {
    let mut fixture = Fixture::with_partition(1, small_log());
    fixture.append_each(id(1), 0..3, 1000);
    fixture.checkpoint();
    fixture.disk.set_faults(FaultPlan::new().nth(OpKind::Sync, "/topics", 1, FULL));
    let request_id = fixture.request_delete(id(1));
    assert_eq!((fixture.await_response(request_id), fixture.offline), (Response::Done, None));
    fixture.reopen_after_power_loss(1);
    assert_eq!(fixture.store().handle(&id(1)), None);
}

#[test]
fn deletion_that_fails_for_lack_of_space_can_be_retried() {
    for is_restarted in [false, true] {
        let mut fixture = Fixture::with_partition(1, small_log());
        fixture.create(id(2), small_log());
        fixture.append_each(id(1), 0..3, 1000);
        fixture.disk.set_faults(FaultPlan::new().always(OpKind::Rename, "", FULL));
        let request_id = fixture.request_delete(id(1));
        assert_eq!(fixture.await_response(request_id), Response::Failed(StoreError::Io(IoError::NO_SPACE)));
        assert_eq!(fixture.expect_rejection(id(1), &batch_of(3, 100)), AppendError::UnknownPartition);
        fixture.append(id(2), &batch_of(4, 100));
        fixture.checkpoint();
        fixture.disk.set_faults(FaultPlan::new());
        if is_restarted {
            fixture.reopen_after_power_loss(1);
            assert_eq!(fixture.store().handle(&id(1)), None);
        } else {
            let request_id = fixture.request_delete(id(1));
            assert_eq!(fixture.await_response(request_id), Response::Done);
        }
        assert_eq!(fixture.offline, None);
        assert_eq!(fixture.contents(id(2)), vec![4]);
    }
}

#[test]
fn row_23_restart_on_a_full_disk_loses_nothing() {
    for seed in 0..8 {
        let mut fixture = Fixture::with_partition(seed, small_log());
        fixture.append_each(id(1), 0..12, 3000);
        if seed % 2 == 1 {
            fixture.checkpoint();
        }
        fill(&fixture.disk);
        if seed % 4 < 2 {
            fixture.kill();
        } else {
            fixture.lose_power(seed);
        }
        fixture.open();
        fixture.assert_no_acked_data_lost();
        fixture.disk.set_capacity(None);
        fixture.append(id(1), &batch_of(12, 3000));
        fixture.reopen_after_power_loss(seed);
        fixture.assert_no_acked_data_lost();
    }
}

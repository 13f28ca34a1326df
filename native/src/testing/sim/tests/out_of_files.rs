//! File descriptor exhaustion (EMFILE or ENFILE). Operations that need to open a file wait or are rejected, and the disk is
//! not taken offline.

use super::fixture::{Fixture, Response, batch_of, buffered, builder_of, id, sequenced};
use crate::io::disk::sim::{Fault, FaultPlan, OpKind, SimIo};
use crate::io::{Io, IoError};
use crate::storage::log::partition::AppendOrigin;
use crate::storage::types::Offset;
use crate::storage::{AppendError, StoreError};
use crate::testing::sim::harness::small_log;

const OUT_OF_FILES: Fault = Fault::Error(IoError::OUT_OF_FILES);

/// If the batch were rejected and overtaken, it would be out of order forever, because an unknown producer may start at any
/// sequence.
#[test]
fn an_append_whose_segment_cannot_be_opened_waits_and_is_not_overtaken() {
    let mut fixture = Fixture::with_partition(1, small_log());
    fixture.disk.set_faults(FaultPlan::new().nth(OpKind::Open, ".log", 1, OUT_OF_FILES));
    assert_eq!(fixture.append(id(1), &sequenced(0, 0)).base, Offset(0));
    assert_eq!(fixture.append(id(1), &sequenced(1, 1)).base, Offset(1));
    assert_eq!(fixture.offline, None);
}

#[test]
fn append_is_rejected_after_waiting_too_long_for_a_file_descriptor() {
    let mut fixture = Fixture::with_partition(1, small_log());
    fixture.disk.set_faults(FaultPlan::new().chance(OpKind::Open, ".log", 1.0, OUT_OF_FILES));
    assert_eq!(fixture.expect_rejection(id(1), &batch_of(0, 100)), AppendError::OutOfFiles);
    fixture.disk.set_faults(FaultPlan::new());
    assert_eq!(fixture.append(id(1), &batch_of(0, 100)).base, Offset(0));
    assert_eq!(fixture.offline, None);
}

/// Kafka clients pipeline batches behind a producer's first one, and treat an ack for a later batch as covering the earlier
/// ones.
#[test]
fn batches_after_a_rejected_first_batch_are_premature_until_it_is_resent() {
    let mut fixture = Fixture::with_partition(1, small_log());
    fixture.disk.set_faults(FaultPlan::new().chance(OpKind::Open, ".log", 1.0, OUT_OF_FILES));
    assert_eq!(fixture.expect_rejection(id(1), &sequenced(0, 3)), AppendError::OutOfFiles);
    fixture.disk.set_faults(FaultPlan::new());
    assert_eq!(fixture.expect_rejection(id(1), &sequenced(1, 4)), fixture.premature_error(id(1), 3, 4));
    let other_producer = builder_of(9, 100).producer(8, 0, 4).finish();
    assert_eq!(fixture.append(id(1), &other_producer).base, Offset(0));
    assert_eq!(fixture.expect_rejection(id(1), &sequenced(1, 4)), fixture.premature_error(id(1), 3, 4));
    assert_eq!(
        [fixture.append(id(1), &sequenced(0, 3)).base, fixture.append(id(1), &sequenced(1, 4)).base],
        [Offset(1), Offset(2)]
    );
}

#[test]
fn producer_can_bump_its_epoch_after_abandoning_a_rejected_first_batch() {
    let mut fixture = Fixture::with_partition(1, small_log());
    fixture.disk.set_faults(FaultPlan::new().chance(OpKind::Open, ".log", 1.0, OUT_OF_FILES));
    assert_eq!(fixture.expect_rejection(id(1), &sequenced(0, 0)), AppendError::OutOfFiles);
    fixture.disk.set_faults(FaultPlan::new());
    assert_eq!(fixture.append(id(1), &builder_of(1, 100).producer(7, 1, 0).finish()).base, Offset(0));
    assert_eq!(fixture.append(id(1), &builder_of(2, 100).producer(7, 1, 1).finish()).base, Offset(1));
}

#[test]
fn segments_and_checkpoints_wait_until_their_files_can_be_opened() {
    for (seed, config) in (0..10).flat_map(|seed| [(seed, small_log()), (seed, buffered())]) {
        let mut fixture = Fixture::seeded(seed);
        (1..8).for_each(|number| fixture.create(id(number), config));
        fixture.disk.set_faults(FaultPlan::new().chance(OpKind::Open, "", 0.3, OUT_OF_FILES));
        for (content, number) in (0..20).flat_map(|content| (1..8).map(move |number| (content, number))) {
            let mut request_id = None;
            // Batches waiting for their segment file may fill the ring.
            fixture.run_until(|fixture| {
                request_id = fixture.try_submit(id(number), &batch_of(content, 2000), AppendOrigin::Leader);
                request_id.is_some()
            });
            let response = fixture.await_response(request_id.expect("free space in the ring"));
            assert!(
                matches!(response, Response::Appended(_) | Response::Rejected(AppendError::OutOfFiles)),
                "seed {seed}: {response:?}"
            );
        }
        fixture.checkpoint();
        assert_eq!(fixture.offline, None, "seed {seed}");
        fixture.disk.set_faults(FaultPlan::new());
        // The previous checkpoint may have started before the last acks, which `buffered` partitions send without syncing.
        fixture.checkpoint();
        fixture.reopen_after_power_loss(seed);
        fixture.assert_no_acked_data_lost();
    }
}

#[test]
fn deletion_that_cannot_open_the_directory_can_be_retried() {
    let mut fixture = Fixture::with_partition(1, small_log());
    fixture.append(id(1), &batch_of(0, 100));
    fixture.checkpoint();
    fixture.disk.set_faults(FaultPlan::new().nth(OpKind::Open, "/topics", 1, OUT_OF_FILES));
    let request_id = fixture.request_delete(id(1));
    assert_eq!(fixture.await_response(request_id), Response::Failed(StoreError::Io(IoError::OUT_OF_FILES)));
    let request_id = fixture.request_delete(id(1));
    assert_eq!((fixture.await_response(request_id), fixture.offline), (Response::Done, None));
}

/// After the next checkpoint, cleanup lists the tombstone directory and syncs its parent. Both need a file descriptor.
#[test]
fn tombstone_is_removed_once_file_descriptors_are_available() {
    for nth in [1, 2] {
        let mut fixture = Fixture::with_partition(1, small_log());
        fixture.append(id(1), &batch_of(0, 100));
        fixture.checkpoint();
        let request_id = fixture.request_delete(id(1));
        assert_eq!(fixture.await_response(request_id), Response::Done);
        fixture.disk.set_faults(FaultPlan::new().nth(OpKind::Open, "/topics", nth, OUT_OF_FILES));
        fixture.checkpoint();
        fixture.checkpoint();
        assert_eq!(fixture.offline, None);
        let tombstone = fixture.paths().tombstone(&id(1));
        assert_eq!(SimIo::new(&fixture.disk).list(&tombstone).err(), Some(IoError::NOT_FOUND));
    }
}

#[test]
fn close_fails_instead_of_waiting_for_file_descriptors() {
    for (config, is_flushed) in [(small_log(), false), (small_log(), true), (buffered(), true)] {
        let mut fixture = Fixture::with_partition(1, config);
        fixture.append(id(1), &batch_of(0, 100));
        if is_flushed {
            fixture.run_until_idle();
        }
        fixture.disk.set_faults(FaultPlan::new().chance(OpKind::Open, "", 1.0, OUT_OF_FILES));
        assert_eq!(fixture.try_close(), Err(StoreError::Io(IoError::OUT_OF_FILES)));
        fixture.kill();
        fixture.open();
        fixture.assert_no_acked_data_lost();
    }
}

//! Aborted transactions that no longer fit in memory.

use super::{ABORT, COMMIT, data, marker};
use crate::io::IoError;
use crate::io::disk::sim::{Fault, FaultPlan, OpKind};
use crate::storage::log::partition::AppendOrigin::Coordinator;
use crate::storage::log::transactions::aborted::{AbortedList, SpillLimits};
use crate::storage::types::{Offset, RequestId};
use crate::storage::{PartitionOp, ReadError, StoreConfig};
use crate::testing::sim::harness::{small_config, small_log};
use crate::testing::sim::tests::fixture::{Fixture, Response, id};
use std::path::PathBuf;

impl Fixture {
    /// Spills at every checkpoint, into files of two pages.
    fn spilling(seed: u64) -> Self {
        let aborted_spill = SpillLimits { count_min: 1, pages_max: 2 };
        let mut fixture =
            Self::with_config(seed, StoreConfig { aborted_spill, checkpoint_age_max_ms: 1 << 30, ..small_config() });
        fixture.create(id(1), small_log());
        fixture
    }

    /// Aborts one single-batch transaction of each producer.
    fn abort_each(&mut self, producer_ids: std::ops::Range<i64>) {
        for producer in producer_ids.map(|producer_id| (producer_id, 0)) {
            self.verify(producer);
            self.try_submit(id(1), &data(producer, 0), Coordinator).expect("free space in the ring");
            self.try_submit(id(1), &marker(producer, ABORT, 0), Coordinator).expect("free space in the ring");
        }
        self.run_until_idle();
    }

    fn aborted_files(&self) -> Vec<PathBuf> {
        self.disk.files().into_keys().filter(|path| path.extension().is_some_and(|extension| extension == "aborted")).collect()
    }

    fn find_aborted(&mut self, from: u64) -> Result<AbortedList, ReadError> {
        let (request_id, handle) = (self.allocate_request_id(), self.handle(id(1)));
        self.store().find_aborted(handle, RequestId(request_id), Offset(from)).unwrap_or_else(|| {
            match self.await_response(request_id) {
                Response::Aborted(result) => result,
                other => panic!("unexpected response to a search: {other:?}"),
            }
        })
    }
}

#[test]
fn memory_and_checkpoints_do_not_grow_with_the_number_of_aborts() {
    let mut fixture = Fixture::with_partition(1, small_log());
    fixture.write((100, 0), 0);
    for _ in 0..20 {
        (0..5).for_each(|_| fixture.abort_each(0..10));
        fixture.checkpoint();
        let state = fixture.partition(id(1));
        assert!(state.producers().transactions.aborted.recent_count() < 127 && state.recovery().producers().len() < 7000);
    }
    fixture.end((100, 0), ABORT);
    fixture.reopen_after_power_loss(1);
    assert_eq!((fixture.aborted_files().len(), fixture.committed()), (1, vec![]));
    // The long transaction overlaps every read, although its marker is the last one.
    let list = fixture.find_aborted(501).unwrap();
    let firsts: Vec<u64> = list.transactions.iter().map(|aborted| aborted.first.0).collect();
    assert_eq!(firsts, [0].into_iter().chain((501..list.until.0).step_by(2)).collect::<Vec<u64>>());
    assert_eq!(firsts.len(), 514, "two are open at the offset, and 512 begin later");
}

#[test]
fn a_crash_at_any_step_of_a_spill_forgets_no_abort() {
    for boundary in 0.. {
        let mut fixture = Fixture::spilling(boundary);
        fixture.abort_each(0..2);
        fixture.checkpoint();
        fixture.abort_each(2..4);
        fixture.disk.crash_after(boundary);
        fixture.store().request_checkpoint();
        fixture.run_until_idle_or_power_loss();
        let is_complete = fixture.disk.has_power();
        fixture.reopen_after_power_loss(boundary);
        assert_eq!((fixture.last_stable(), fixture.committed()), (8, vec![]), "boundary {boundary}");
        if is_complete {
            return assert_eq!(fixture.partition(id(1)).producers().transactions.aborted.recent_count(), 0);
        }
    }
}

#[test]
fn a_truncation_into_a_file_reopens_the_transaction_and_voids_its_abort() {
    for crashes in [false, true] {
        let mut fixture = Fixture::spilling(1);
        for round in 0..4 {
            fixture.abort_each(2 * round..2 * round + 2);
            fixture.checkpoint();
        }
        fixture.truncate(id(1), 3);
        fixture.end((1, 0), COMMIT);
        fixture.abort_each(8..10);
        if crashes {
            fixture.reopen_after_power_loss(1);
        }
        fixture.abort_each(10..11);
        fixture.checkpoint();
        assert_eq!((fixture.committed(), fixture.aborted_files().len()), (vec![2], 2));
    }
}

#[test]
fn files_are_deleted_with_their_records() {
    let mut fixture = Fixture::spilling(1);
    for round in 0..4 {
        fixture.abort_each(round..round + 1);
        fixture.checkpoint();
    }
    for (op, files_count) in [(PartitionOp::LogStart { to: Offset(5) }, 1), (PartitionOp::Reset { to: Offset(9) }, 0)] {
        assert_eq!(fixture.partition_op(id(1), op), Response::Done);
        fixture.checkpoint();
        assert_eq!((fixture.aborted_files().len(), fixture.committed()), (files_count, vec![]));
    }
}

#[test]
fn a_damaged_file_fails_committed_reads_and_is_rebuilt_once_it_is_removed() {
    let mut fixture = Fixture::spilling(1);
    fixture.abort_each(0..3);
    fixture.close();
    let path = fixture.aborted_files().remove(0);
    fixture.disk.flip_bit(&path, 20, 0);
    fixture.open();
    assert_eq!(fixture.find_aborted(0), Err(ReadError::Io(IoError::MEDIA)));
    fixture.close();
    fixture.disk.remove_file(&path);
    fixture.open();
    assert_eq!(fixture.find_aborted(0).unwrap().transactions.len(), 3);
}

#[test]
fn on_a_full_disk_aborts_stay_in_memory_and_the_store_stays_online() {
    let mut fixture = Fixture::spilling(1);
    fixture.abort_each(0..3);
    fixture.disk.set_faults(FaultPlan::new().always(OpKind::Write, ".aborted", Fault::Error(IoError::NO_SPACE)));
    fixture.checkpoint();
    assert_eq!((fixture.offline, fixture.partition(id(1)).producers().transactions.aborted.recent_count()), (None, 3));
    fixture.reopen_after_power_loss(1);
    assert_eq!((fixture.committed(), fixture.aborted_files()), (vec![], vec![]));
}

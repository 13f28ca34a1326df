//! Transactions in one partition: what a leader accepts, and what committed readers get. The test plays the coordinator.

mod aborted_files;

use super::fixture::{Fixture, Response, batch_of, builder_of, id};
use super::replica_fixture::role;
use crate::io::IoError;
use crate::io::disk::sim::{Fault, FaultPlan, OpKind};
use crate::protocol::records::batch::{Attributes, BatchError};
use crate::protocol::records::marker::Marker;
use crate::storage::log::partition::AppendOrigin::{self, Coordinator, Leader, StrictMarker};
use crate::storage::log::transactions::OPEN_TRANSACTIONS_MAX;
use crate::storage::types::Offset;
use crate::storage::{AppendError, Event, PartitionOp};
use crate::testing::sim::campaign::{TRANSACTIONS_FROM, run_seed};
use crate::testing::sim::harness::{Harness, small_log};
use crate::testing::transactions::{check, logged};

const COMMIT: bool = true;
const ABORT: bool = false;

/// A transactional batch of one record, whose content id is its sequence.
pub fn data((producer_id, producer_epoch): (i64, i16), sequence: i32) -> Vec<u8> {
    builder_of(sequence as u64, 8).producer(producer_id, producer_epoch, sequence).attributes(Attributes::TRANSACTIONAL).finish()
}

pub fn marker((producer_id, producer_epoch): (i64, i16), is_commit: bool, coordinator_epoch: i32) -> Vec<u8> {
    Marker { is_commit, coordinator_epoch }.encode(producer_id, producer_epoch, 0)
}

impl Fixture {
    fn begin(&mut self, producer: (i64, i16), sequence: i32) -> Result<Option<u64>, AppendError> {
        let handle = self.handle(id(1));
        self.store().begin_verification(handle, producer, sequence)
    }

    fn guard(&mut self, producer: (i64, i16)) -> u64 {
        self.begin(producer, -1).unwrap().expect("the transaction is not open")
    }

    fn confirm(&mut self, producer: (i64, i16), guard: u64) -> bool {
        let handle = self.handle(id(1));
        self.store().confirm_verification(handle, producer, guard, i32::MAX)
    }

    pub fn verify(&mut self, producer: (i64, i16)) {
        if let Some(guard) = self.begin(producer, -1).unwrap() {
            assert!(self.confirm(producer, guard));
        }
    }

    /// Returns the batch's base offset.
    pub fn send(&mut self, batch: &[u8], origin: AppendOrigin) -> Result<u64, AppendError> {
        let request_id = self.try_submit(id(1), batch, origin).expect("free space in the ring");
        match self.await_response(request_id) {
            Response::Appended(ack) => Ok(ack.base.0),
            Response::Rejected(error) => Err(error),
            other => panic!("unexpected response to an append: {other:?}"),
        }
    }

    fn write(&mut self, producer: (i64, i16), sequence: i32) {
        self.verify(producer);
        self.send(&data(producer, sequence), Leader).unwrap();
    }

    /// Writes a marker of the classic flow.
    fn end(&mut self, producer: (i64, i16), is_commit: bool) {
        self.send(&marker(producer, is_commit, 0), Coordinator).unwrap();
    }

    fn last_stable(&mut self) -> u64 {
        self.partition(id(1)).last_stable().0
    }

    /// The offsets that a committed reader gets, checked against the model.
    pub fn committed(&mut self) -> Vec<u64> {
        let batches: Vec<_> = self.batches(id(1)).iter().map(|(_, batch)| logged(batch)).collect();
        let harness = Harness::on_sim_disk(&self.disk, self.harness.config);
        check(&harness, self.partition(id(1)), &batches).unwrap().into_iter().map(|offset| offset.0).collect()
    }
}

fn fixture() -> Fixture {
    Fixture::with_partition(1, small_log())
}

#[test]
fn committed_readers_get_neither_open_nor_aborted_batches_also_after_a_power_loss() {
    let mut fixture = fixture();
    fixture.append(id(1), &batch_of(0, 8));
    fixture.write((1, 0), 0);
    fixture.write((2, 0), 0);
    fixture.append(id(1), &batch_of(3, 8));
    fixture.end((2, 0), COMMIT);
    fixture.checkpoint();
    fixture.reopen_after_power_loss(1);
    assert_eq!((fixture.last_stable(), fixture.committed()), (1, vec![0]));
    fixture.end((1, 0), ABORT);
    fixture.write((1, 0), 1);
    fixture.end((1, 0), COMMIT);
    fixture.reopen_after_power_loss(2);
    assert_eq!((fixture.last_stable(), fixture.committed()), (8, vec![0, 2, 3, 6]));
}

#[test]
fn writes_outside_their_transaction_and_control_batches_from_clients_store_nothing() {
    let mut fixture = fixture();
    assert_eq!(fixture.send(&data((1, 0), 0), Leader), Err(AppendError::NoTransaction));
    fixture.guard((1, 0));
    assert_eq!(fixture.send(&data((1, 0), 0), Leader), Err(AppendError::NoTransaction), "a guard alone is not enough");
    assert_eq!(fixture.send(&data((1, 0), 0), Coordinator), Err(AppendError::NoTransaction));
    fixture.write((1, 0), 0);
    let plain = builder_of(1, 8).producer(1, 0, 1).finish();
    assert_eq!(fixture.send(&plain, Leader), Err(AppendError::TransactionOpen { first: Offset(0) }));
    assert_eq!(fixture.send(&marker((1, 0), COMMIT, 0), Leader), Err(AppendError::Batch(BatchError::ControlBatchFromClient)));
    fixture.end((1, 0), ABORT);
    assert_eq!(fixture.send(&data((1, 0), 1), Leader), Err(AppendError::NoTransaction));
    assert_eq!(fixture.send(&data((1, 0), 0), Leader), Ok(0), "a resent batch is still recognized");
    assert_eq!(fixture.partition(id(1)).end(), Offset(2));
}

#[test]
fn a_marker_voids_the_verification_of_a_delayed_batch() {
    let mut fixture = fixture();
    let guard = fixture.guard((1, 0));
    fixture.end((1, 0), ABORT);
    assert!(!fixture.confirm((1, 0), guard));
    assert_ne!(fixture.guard((1, 0)), guard);
    assert!(!fixture.confirm((1, 0), guard), "the guard of the next transaction is another one");
    fixture.verify((1, 0));
    fixture.end((1, 0), ABORT);
    assert_eq!(fixture.send(&data((1, 0), 0), Leader), Err(AppendError::NoTransaction));
}

#[test]
fn a_change_of_leader_voids_verifications() {
    let mut fixture = Fixture::replica(1, small_log());
    fixture.assign(&role(1, 1));
    fixture.verify((1, 0));
    let guard = fixture.guard((2, 0));
    fixture.assign(&role(2, 2));
    assert_eq!(fixture.begin((1, 0), 0), Err(AppendError::NotLeader));
    fixture.assign(&role(1, 3));
    assert!(!fixture.confirm((2, 0), guard));
    assert_eq!(fixture.send(&data((1, 0), 0), Leader), Err(AppendError::NoTransaction));
}

#[test]
fn a_late_strict_marker_neither_ends_nor_disturbs_the_next_transaction() {
    let mut fixture = fixture();
    fixture.write((1, 0), 0);
    let (guard, commit) = (fixture.guard((1, 1)), marker((1, 1), COMMIT, 0));
    assert_eq!([(); 2].map(|()| fixture.send(&commit, StrictMarker)), [Ok(1), Ok(2)]);
    assert!(fixture.confirm((1, 1), guard));
    assert_eq!(fixture.send(&data((1, 1), 1), Leader), Err(fixture.sequence_error(id(1), 0, 1)));
    assert_eq!(fixture.send(&data((1, 1), 0), Leader), Ok(3));
    assert_eq!(fixture.send(&commit, StrictMarker), Err(AppendError::LateMarker { producer_epoch: 1 }));
    assert_eq!(fixture.send(&marker((1, 2), ABORT, 0), StrictMarker), Ok(4));
    assert_eq!(fixture.committed(), [0]);
}

#[test]
fn a_deposed_coordinator_can_neither_end_nor_verify_a_transaction() {
    let mut fixture = fixture();
    fixture.write((1, 0), 0);
    for coordinator_epoch in [4, 5] {
        fixture.send(&marker((1, 0), COMMIT, coordinator_epoch), Coordinator).unwrap();
    }
    fixture.reopen_after_close();
    let (guard, handle) = (fixture.guard((1, 0)), fixture.handle(id(1)));
    assert_eq!([4, 5].map(|epoch| fixture.store().confirm_verification(handle, (1, 0), guard, epoch)), [false, true]);
    fixture.write((1, 0), 1);
    let late = fixture.send(&marker((1, 0), COMMIT, 4), Coordinator);
    assert_eq!((late, fixture.last_stable()), (Err(AppendError::StaleCoordinatorEpoch { current: 5, got: 4 }), 3));
}

#[test]
fn an_older_epoch_is_fenced_and_a_newer_one_never_joins_its_open_transaction() {
    let mut fixture = fixture();
    fixture.write((1, 0), 0);
    fixture.verify((1, 1));
    assert_eq!(fixture.send(&data((1, 1), 0), Leader), Err(AppendError::NoTransaction));
    fixture.end((1, 1), ABORT);
    fixture.write((1, 1), 0);
    let fenced = AppendError::StaleProducerEpoch { current: 1, got: 0 };
    assert_eq!(fixture.begin((1, 0), 1), Err(fenced.clone()));
    for (batch, origin) in [(data((1, 0), 1), Leader), (data((1, 0), 0), Coordinator), (marker((1, 0), COMMIT, 0), Coordinator)] {
        assert_eq!(fixture.send(&batch, origin), Err(fenced.clone()));
    }
    fixture.end((1, 1), COMMIT);
    assert_eq!(fixture.committed(), [2]);
}

#[test]
fn a_batch_cannot_overtake_the_first_one_of_its_producer_whose_verification_failed() {
    let mut fixture = fixture();
    fixture.begin((1, 0), 0).unwrap();
    let guard = fixture.begin((1, 0), 1).unwrap().unwrap();
    assert!(fixture.confirm((1, 0), guard));
    assert_eq!(fixture.send(&data((1, 0), 1), Leader), Err(fixture.premature_error(id(1), 0, 1)));
    assert_eq!([0, 1].map(|sequence| fixture.send(&data((1, 0), sequence), Leader)), [Ok(0), Ok(1)]);
}

#[test]
fn a_transaction_stays_open_until_its_marker_is_replicated_and_reopens_if_that_is_truncated() {
    let mut fixture = Fixture::replica(1, small_log());
    fixture.assign(&role(1, 1));
    fixture.verify((1, 0));
    fixture.submit(id(1), &data((1, 0), 0));
    fixture.try_submit(id(1), &marker((1, 0), COMMIT, 0), Coordinator);
    fixture.run_until_idle();
    fixture.followers_reach(1);
    assert_eq!((fixture.offsets().high_watermark, fixture.last_stable()), (Offset(1), 0));
    fixture.checkpoint();
    fixture.reopen_after_power_loss(1);
    fixture.assign(&role(2, 2));
    assert_eq!(fixture.cut(1), Response::Done);
    fixture.assign(&role(1, 3));
    fixture.try_submit(id(1), &marker((1, 0), ABORT, 0), Coordinator);
    fixture.run_until_idle();
    fixture.followers_reach(2);
    assert_eq!((fixture.last_stable(), fixture.committed()), (2, vec![]));
}

#[test]
fn a_replayed_marker_does_not_count_before_the_high_watermark_has_passed_it() {
    // Gaining other replicas takes a checkpoint. Without its high watermark, replay forgets the transactions that have ended.
    for checkpoints in [1, 0] {
        let mut fixture = Fixture::replica(1, small_log());
        if checkpoints == 0 {
            fixture.disk.set_faults(FaultPlan::new().always(OpKind::Open, "checkpoint/", Fault::Error(IoError::OUT_OF_FILES)));
        }
        fixture.assign(&role(1, 1));
        fixture.advance_ms(50);
        fixture.verify((1, 0));
        fixture.submit(id(1), &data((1, 0), 0));
        fixture.try_submit(id(1), &marker((1, 0), COMMIT, 0), Coordinator);
        assert!(fixture.run_until(|fixture| fixture.offsets().durable_end == Offset(2)));
        assert_eq!(fixture.store().counters().checkpoints, checkpoints);
        fixture.reopen_after_power_loss(1);
        fixture.assign(&role(1, 2));
        let last_stable_at = |end| {
            fixture.followers_reach(end);
            (fixture.offsets().high_watermark.0, fixture.last_stable())
        };
        assert_eq!([1, 2].map(last_stable_at), [(1, 0), (2, 2)], "after {checkpoints} checkpoints");
    }
}

#[test]
fn deleting_records_of_an_open_transaction_moves_the_last_stable_offset_and_wakes_readers() {
    let mut fixture = fixture();
    (0..3).for_each(|sequence| fixture.write((1, 0), sequence));
    fixture.request_partition_op(id(1), PartitionOp::LogStart { to: Offset(2) });
    let mut events = Vec::new();
    while fixture.last_stable() != 2 {
        let now = fixture.harness.now();
        fixture.store().wait(now);
        events.extend(fixture.store().take_events());
    }
    assert!(events.iter().any(|event| matches!(event, Event::HighWatermark { .. })));
    fixture.end((1, 0), ABORT);
    assert_eq!((fixture.last_stable(), fixture.committed()), (4, vec![]));
}

#[test]
fn open_transactions_are_limited_and_made_up_producers_displace_no_verified_one() {
    let mut fixture = Fixture::large(1);
    fixture.verify((0, 0));
    (0..=OPEN_TRANSACTIONS_MAX as i64).for_each(|number| assert!(fixture.guard((1 << 40 | number, 0)) > 0));
    assert_eq!(fixture.begin((0, 0), 0), Ok(None));
    for producer_id in 1..=OPEN_TRANSACTIONS_MAX as i64 {
        fixture.verify((producer_id, 0));
        fixture.submit(id(1), &data((producer_id, 0), 0));
        if producer_id % 512 == 0 {
            fixture.run_until_idle();
        }
    }
    assert_eq!(fixture.send(&data((0, 0), 0), Leader), Err(AppendError::TooManyTransactions));
    assert_eq!(fixture.begin((0, 0), 0), Err(AppendError::TooManyTransactions));
    fixture.end((1, 0), COMMIT);
    fixture.write((0, 0), 0);
}

fn run_seeds(count: u64) {
    let seeds = (TRANSACTIONS_FROM..TRANSACTIONS_FROM + count).filter(|seed| !seed.is_multiple_of(3));
    let stats: Vec<_> = seeds.map(|seed| run_seed(seed).unwrap_or_else(|violation| panic!("seed {seed}: {violation}"))).collect();
    assert!(stats.iter().any(|stats| stats.aborted_files > 0) && stats.iter().any(|stats| stats.direct_appends > 0));
}

#[test]
fn committed_reads_equal_the_model_after_crashes_and_truncations() {
    run_seeds(12);
}

mod long {
    #[test]
    fn committed_reads_equal_the_model_in_forty_seeds() {
        super::run_seeds(60);
    }
}

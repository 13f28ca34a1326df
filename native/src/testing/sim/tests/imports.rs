//! Imports into one partition (durability.md rules 46 and 47).

use super::fixture::{Fixture, Response, batch_of, builder_of, id, sequenced};
use super::transactions::{data, marker};
use crate::io::IoError;
use crate::io::disk::sim::{Fault, FaultPlan, OpKind};
use crate::storage::AppendError;
use crate::storage::log::leader_epochs::READ_ONLY_EPOCH_BIT;
use crate::storage::log::partition::AppendOrigin::{Coordinator, Import, Leader};
use crate::storage::types::Offset;
use crate::testing::sim::harness::small_log;
use crate::testing::sim::roles::THIS_NODE;
use std::ops::Range;

const WRITABLE_AGAIN: i32 = 2 * READ_ONLY_EPOCH_BIT;

fn read_only(seed: u64) -> Fixture {
    let mut fixture = Fixture::with_partition(seed, small_log());
    lead_in(&mut fixture, READ_ONLY_EPOCH_BIT);
    fixture
}

fn lead_in(fixture: &mut Fixture, epoch_min: i32) {
    let handle = fixture.handle(id(1));
    fixture.shard().elect(handle, THIS_NODE, epoch_min);
}

fn at(offset: u64, mut batch: Vec<u8>) -> Vec<u8> {
    batch[..8].copy_from_slice(&offset.to_be_bytes());
    batch
}

/// Batches that are so far apart that every second one has to wait for a new segment.
fn spread(contents: Range<u64>) -> Vec<Vec<u8>> {
    contents.map(|content| at(content << 30, builder_of(content, 8).finish())).collect()
}

fn submit(fixture: &mut Fixture, expected_end: u64, batches: &[Vec<u8>]) -> u64 {
    let payload = [expected_end.to_le_bytes().to_vec(), batches.concat()].concat();
    fixture.try_submit(id(1), &payload, Import { expected_end: Offset(expected_end) }).expect("free space in the ring")
}

fn import(fixture: &mut Fixture, expected_end: u64, batches: &[Vec<u8>]) {
    let request_id = submit(fixture, expected_end, batches);
    assert!(matches!(fixture.await_response(request_id), Response::Appended(_)));
}

#[test]
fn a_rival_never_comes_between_the_batches_of_an_import() {
    let mut fixture = read_only(1);
    submit(&mut fixture, 0, &spread(0..6));
    for rival in [0, 1, (1 << 30) + 1].map(|expected_end| submit(&mut fixture, expected_end, &spread(10..12))) {
        assert!(matches!(fixture.await_response(rival), Response::Rejected(AppendError::UnexpectedEnd { .. })));
    }
    fixture.run_until_idle();
    assert_eq!((fixture.contents(id(1)), fixture.acks.len()), ((0..6).collect(), 1));
}

#[test]
fn a_power_cut_leaves_a_prefix_of_an_import_and_all_of_an_acknowledged_one() {
    for steps in 0.. {
        let mut fixture = read_only(steps);
        let request_id = submit(&mut fixture, 0, &spread(1..9));
        (0..steps).for_each(|_| fixture.tick_and_step());
        let is_acknowledged = fixture.response(request_id).is_some();
        fixture.reopen_after_power_loss(steps);
        let contents = fixture.contents(id(1));
        assert_eq!(contents, (1..=contents.len() as u64).collect::<Vec<_>>());
        if is_acknowledged {
            return assert_eq!(contents.len(), 8);
        }
    }
}

#[test]
fn an_import_gets_one_response_when_the_disk_fails() {
    let mut fixture = read_only(1);
    fixture.run_until_idle();
    fixture.disk.set_faults(FaultPlan::new().nth(OpKind::Sync, ".journal", 1, Fault::Error(IoError::MEDIA)));
    let request_id = submit(&mut fixture, 0, &[0, 1, 2].map(|offset| at(offset, batch_of(offset, 8))));
    assert_eq!(fixture.await_response(request_id), Response::Rejected(AppendError::Unconfirmed));
}

#[test]
fn the_leader_epoch_decides_between_imports_and_producers() {
    let mut fixture = read_only(1);
    assert_eq!(fixture.send(&batch_of(0, 8), Leader), Err(AppendError::NotLeader));
    lead_in(&mut fixture, WRITABLE_AGAIN);
    let request_id = submit(&mut fixture, 0, &spread(0..2));
    assert_eq!(fixture.await_response(request_id), Response::Rejected(AppendError::NotLeader));
}

#[test]
fn a_local_marker_does_not_end_an_imported_transaction() {
    let mut fixture = read_only(1);
    import(&mut fixture, 0, &[data((5, 0), 0)]);
    for producer_id in [5, 6] {
        assert_eq!(fixture.send(&marker((producer_id, 1), false, 0), Coordinator), Err(AppendError::ReadOnly));
    }
    import(&mut fixture, 1, &[at(3, marker((5, 0), true, 0))]);
    assert_eq!(fixture.committed(), [0]);
}

#[test]
fn imported_producer_ids_do_not_affect_local_producers_after_any_restart() {
    let restarts: [fn(&mut Fixture); 3] = [|_| (), Fixture::reopen_after_kill, Fixture::reopen_after_close];
    for restart in restarts {
        let mut fixture = read_only(1);
        import(&mut fixture, 0, &[sequenced(0, 0), at(1, data((500, 9), 40)), at(2, marker((500, 9), false, 77))]);
        restart(&mut fixture);
        lead_in(&mut fixture, WRITABLE_AGAIN);
        assert_eq!(fixture.send(&sequenced(0, 0), Leader), Ok(3));
        fixture.verify((500, 0));
        assert_eq!(fixture.send(&data((500, 0), 0), Leader), Ok(4));
        restart(&mut fixture);
        lead_in(&mut fixture, WRITABLE_AGAIN + 1);
        assert_eq!(fixture.send(&marker((500, 0), true, 0), Coordinator), Ok(5));
        assert_eq!(fixture.send(&sequenced(0, 0), Leader), Ok(3));
        assert_eq!(fixture.committed(), [0, 3, 4]);
    }
}

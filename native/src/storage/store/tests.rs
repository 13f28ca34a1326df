//! Each test corrupts the state of a simulated store and expects an assertion to notice.

use super::Store;
use crate::storage::log::partition::{LocalLog, Partition, RecoveredLog};
use crate::storage::types::{Offset, Sequence};
use crate::testing::sim::harness::small_log;
use crate::testing::sim::tests::fixture::{Fixture, batch_of, id};

/// A store whose only partition has several segments and one batch that is neither durable nor written.
fn busy_store() -> Fixture {
    let mut fixture = Fixture::with_partition(1, small_log());
    fixture.append_each(id(1), 0..10, 6000);
    fixture.run_until_idle();
    fixture.submit(id(1), &batch_of(10, 100));
    fixture.tick();
    fixture
}

fn partition(store: &mut Store) -> &mut Partition {
    store.partitions.live(0)
}

fn tick_after(corrupt: impl FnOnce(&mut Store)) {
    let mut fixture = busy_store();
    corrupt(fixture.store());
    fixture.tick();
}

#[test]
#[should_panic(expected = "is above the durable position")]
fn a_log_start_above_the_durable_offset_is_caught() {
    tick_after(|store| partition(store).raise_start(Offset(1000), Sequence(0)));
}

#[test]
#[should_panic(expected = "segments are out of order")]
fn segments_out_of_order_are_caught() {
    tick_after(|store| {
        let log = partition(store).log_mut();
        let mut segments = log.segments().to_vec();
        segments.swap(0, 1);
        let found = RecoveredLog { segments, end: log.positions().appended(), ..RecoveredLog::default() };
        LocalLog::recovered(*log.config(), found).check_invariants();
    });
}

#[test]
#[should_panic(expected = "the total unwritten size differs")]
fn a_wrong_unwritten_size_is_caught() {
    tick_after(|store| partition(store).log_mut().write_queue().on_partly_written(1));
}

#[test]
#[should_panic(expected = "ring pins differ from the batches in use")]
fn a_lost_ring_pin_is_caught() {
    tick_after(|store| {
        let memory = partition(store).unwritten()[0].memory.clone();
        store.rings.unpin(&memory);
    });
}

#[test]
#[should_panic(expected = "batches must become durable in log order")]
fn a_batch_that_becomes_durable_twice_is_caught_without_the_full_check() {
    let mut fixture = busy_store();
    fixture.store().env.config.checks_invariants = false;
    let state = partition(fixture.store());
    let appended = state.positions().appended();
    state.log_mut().on_journaled(appended);
    fixture.run_until_idle();
}

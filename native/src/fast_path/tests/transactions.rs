use super::fixture::Fixture;
use super::frames::{DEFAULT_FETCH, FetchOptions, fetch};
use crate::protocol::records::batch::split_batches;
use crate::testing::sim::tests::fixture::batch_of;
use crate::testing::sim::tests::transactions::{data, marker};
use crate::testing::sim::transactions::prepare;

const COMMITTED: FetchOptions = FetchOptions { isolation: 1, wait_ms: 100_000, ..DEFAULT_FETCH };

impl Fixture {
    /// Appends one-record batches to partition 0 through the ring, all in one journal write.
    pub(super) fn append_in_transactions(&mut self, batches: &[Vec<u8>]) {
        let handle = self.handles[0];
        let end = self.store().partition(handle).unwrap().end() + batches.len() as u64;
        for batch in batches {
            let (_, flags) = prepare(self.store(), handle, batch);
            self.publish(handle, flags, batch);
        }
        let now = self.now();
        while self.store().partition(handle).unwrap().high_watermark() < end {
            self.store().tick(now);
            self.store().wait(now);
        }
    }
}

#[test]
fn a_committed_fetch_ends_at_the_last_stable_offset_and_waits_for_the_commit() {
    let mut fixture = Fixture::standard(1);
    let mut client = fixture.connect();
    fixture.append_in_transactions(&[batch_of(0, 8), data((1, 0), 0), batch_of(2, 8)]);
    let mut fetched = |fixture: &mut Fixture, options, offset, then: &[Vec<u8>]| {
        client.send(&fetch(1, options, "t", &[(0, offset)]));
        (0..50).for_each(|_| fixture.run());
        fixture.append_in_transactions(then);
        let partition = fixture.await_fetch_response(&mut client).1.remove(0);
        (split_batches(&partition.records).count(), partition.last_stable, partition.high_watermark)
    };
    assert_eq!(fetched(&mut fixture, DEFAULT_FETCH, 0, &[]), (3, 1, 3));
    assert_eq!(fetched(&mut fixture, COMMITTED, 0, &[]), (1, 1, 3));
    assert_eq!(fetched(&mut fixture, COMMITTED, 1, &[marker((1, 0), true, 0)]), (3, 4, 4));
    assert!(fixture.js_frames.is_empty());
}

#[test]
fn a_committed_fetch_lists_the_aborted_transactions_that_it_overlaps() {
    let mut fixture = Fixture::standard(2);
    let mut client = fixture.connect();
    fixture.append_in_transactions(&[data((1, 0), 0)]);
    client.send(&fetch(1, COMMITTED, "t", &[(0, 0)]));
    (0..50).for_each(|_| fixture.run());
    fixture.append_in_transactions(&[marker((1, 0), false, 0), batch_of(2, 8)]);
    let partition = fixture.await_fetch_response(&mut client).1.remove(0);
    assert_eq!((split_batches(&partition.records).count(), partition.aborted), (3, vec![(1, 0)]));
    client.send(&fetch(2, COMMITTED, "t", &[(0, 2)]));
    assert_eq!(fixture.await_fetch_response(&mut client).1[0].aborted, []);
    client.send(&fetch(3, DEFAULT_FETCH, "t", &[(0, 0)]));
    assert_eq!(fixture.await_fetch_response(&mut client).1[0].aborted, []);
    assert!(fixture.js_frames.is_empty());
}

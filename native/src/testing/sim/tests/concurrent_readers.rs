//! Partition operations under a constant stream of reads. The operations must complete, and every read must get a response.

use super::fixture::{Fixture, Response, batch_of, buffered, contents_of, id};
use crate::storage::types::{Durability, Offset};
use crate::storage::{PartitionOp, ReadError};
use crate::testing::sim::harness::small_log;

/// Creates two partitions, each with thirty batches in three segments and nothing in ring memory.
fn two_cold_partitions(seed: u64) -> Fixture {
    let mut fixture = Fixture::with_partition(seed, small_log());
    fixture.create(id(2), small_log());
    for number in [1, 2] {
        fixture.append_each(id(number), 0..30, 2000);
    }
    fixture.reopen_after_close();
    fixture
}

/// Number of concurrent requests to keep in flight, so that there is never a moment without one.
const OVERLAPPING: usize = 8;

/// Waits for the response to `request_id` while keeping requests from `send_request` in flight. Returns that response, if it
/// arrives, and the responses to those requests.
fn await_under_load(
    fixture: &mut Fixture,
    request_id: u64,
    send_request: impl Fn(&mut Fixture, u64) -> u64,
) -> (Option<Response>, Vec<Response>) {
    const STEPS_MAX: u64 = 3000;
    let mut request_ids = Vec::new();
    for count in 0..STEPS_MAX {
        let in_flight = request_ids.iter().filter(|request_id| fixture.response(**request_id).is_none()).count();
        (in_flight..OVERLAPPING).for_each(|_| request_ids.push(send_request(fixture, count)));
        fixture.tick_and_step();
        if let Some(response) = fixture.response(request_id).cloned() {
            return (Some(response), request_ids.into_iter().map(|request_id| fixture.await_response(request_id)).collect());
        }
    }
    (None, Vec::new())
}

#[test]
fn durability_change_does_not_wait_for_readers() {
    for durability in [Durability::Buffered, Durability::Fsync] {
        let mut fixture = two_cold_partitions(1);
        let change = fixture.request_partition_op(id(1), PartitionOp::Durability(durability));
        let (response, reads) =
            await_under_load(&mut fixture, change, |fixture, count| fixture.request_read(id(1), count % 30, u64::MAX, 4 << 10));
        assert_eq!(response, Some(Response::Done), "{durability:?}");
        assert!(reads.iter().all(|read| matches!(read, Response::Read(Ok(bytes)) if !bytes.is_empty())), "{reads:?}");
    }
}

#[test]
fn truncation_waits_for_existing_readers_but_not_for_new_ones() {
    for seed in 0..10 {
        let mut fixture = two_cold_partitions(seed);
        let truncation = fixture.request_partition_op(id(1), PartitionOp::Truncate { to: Offset(15) });
        let (response, reads) = await_under_load(&mut fixture, truncation, |fixture, count| {
            fixture.request_read(id(1), count % 30, u64::MAX, 4 << 10)
        });
        assert_eq!(response, Some(Response::Done), "seed {seed}");
        for read in reads {
            match read {
                Response::Read(Ok(_)) => {}
                Response::Read(Err(ReadError::OutOfRange { end, .. })) => assert_eq!(end, Offset(15), "seed {seed}"),
                other => panic!("seed {seed}: {other:?}"),
            }
        }
    }
}

#[test]
fn truncation_does_not_wait_for_searches_of_other_partitions() {
    let mut fixture = two_cold_partitions(1);
    let truncation = fixture.request_partition_op(id(1), PartitionOp::Truncate { to: Offset(15) });
    let (response, searches) = await_under_load(&mut fixture, truncation, |fixture, _| fixture.request_find(id(2), 0));
    assert_eq!(response, Some(Response::Done));
    assert!(searches.iter().all(|search| matches!(search, Response::Found(Ok(Some(_))))), "{searches:?}");
}

/// A read or search that arrives at any step of a truncation sees the log either before or after it.
#[test]
fn reads_and_searches_during_a_truncation_get_a_response() {
    for config in [small_log(), buffered()] {
        for op in [PartitionOp::Truncate { to: Offset(3) }, PartitionOp::Reset { to: Offset(50) }] {
            let mut fixture = Fixture::with_partition(1, config);
            fixture.append_each(id(1), 0..30, 2000);
            fixture.close();
            let snapshot = fixture.disk.snapshot();
            for steps in 0..30 {
                fixture.disk.restore(&snapshot);
                fixture.open();
                let truncation = fixture.request_partition_op(id(1), op);
                (0..steps).for_each(|_| fixture.tick_and_step());
                let (search, read) = (fixture.request_find(id(1), 0), fixture.request_read(id(1), 20, u64::MAX, 4 << 10));
                assert_eq!(fixture.await_response(truncation), Response::Done, "{op:?}, {steps} steps");
                let end = fixture.partition(id(1)).end();
                match fixture.await_response(read) {
                    Response::Read(Ok(bytes)) => assert_eq!(contents_of(&bytes).first(), Some(&20)),
                    Response::Read(Err(ReadError::OutOfRange { end: reported_end, .. })) => assert_eq!(reported_end, end),
                    other => panic!("{op:?}, {steps} steps: {other:?}"),
                }
                assert!(matches!(fixture.await_response(search), Response::Found(Ok(_))), "{op:?}, {steps} steps");
                assert_eq!(fixture.append(id(1), &batch_of(40, 100)).base, end);
                fixture.kill();
            }
        }
    }
}

//! Tests producers that expect no response (acks=0).

use super::fake_javascript::FakeJavaScript;
use super::fixture::{Client, Fixture, SETTINGS};
use super::frames::{DEFAULT_FETCH, FetchOptions, decode_produce_response, fetch, produce};
use crate::fast_path::{FastPathSettings, Outcome};
use crate::io::disk::sim::SimDisk;
use crate::testing::sim::harness::{Harness, small_config, small_log};
use crate::testing::sim::tests::fixture::{batch_of, contents_of};

fn send_without_acks(client: &Client, content: u64, size: usize) {
    client.send(&produce(0, 0, "t", &[(0, batch_of(content, size))]));
}

#[test]
fn acks_zero_gets_no_response_and_later_requests_get_theirs() {
    let mut fixture = Fixture::standard(1);
    let mut client = fixture.connect();
    // More requests than a connection may have in flight.
    for content in 0..200 {
        send_without_acks(&client, content, 100);
    }
    client.send(&produce(7, -1, "t", &[(0, batch_of(200, 100))]));
    let (number, partitions) = fixture.await_produce_response(&mut client);
    assert_eq!((number, partitions[0].base), (7, 200));
    send_without_acks(&client, 201, 100);
    client.send(&fetch(8, FetchOptions { wait_ms: 0, ..DEFAULT_FETCH }, "t", &[(0, 0)]));
    assert_eq!(contents_of(&fixture.await_fetch_response(&mut client).1[0].records), (0..202).collect::<Vec<_>>());
    assert_eq!(
        (fixture.js_frames.len(), fixture.fast_path.env.counters.requests, fixture.fast_path.request_memory_size()),
        (0, 203, 0)
    );
}

/// With acks=0, closing the connection is the only way to report an error.
#[test]
fn rejected_batch_closes_the_connection_without_further_responses() {
    let mut fixture = Fixture::standard(2);
    let mut client = fixture.connect();
    let mut damaged = batch_of(1, 200);
    *damaged.last_mut().unwrap() ^= 1;
    client.send(&produce(1, 0, "t", &[(0, batch_of(0, 200)), (1, damaged)]));
    client.send(&produce(2, -1, "t", &[(0, batch_of(2, 200))]));
    fixture.run_until(|fixture| fixture.fast_path.kafka.produces.rejections_count() == 1);
    (0..50).for_each(|_| fixture.run());
    let rejection = fixture.fast_path.kafka.produces.take_rejection().unwrap();
    assert!(matches!(rejection.outcomes[..], [(Outcome::Stored(_), _), (Outcome::Rejected(_), _)]));
    fixture.net.complete_frame(rejection.connection);
    fixture.net.close(rejection.connection);
    fixture.elapsed_ms += 10_000;
    fixture.run_until(|fixture| fixture.closed == 1);
    assert!(client.read_response(usize::MAX).is_none() && client.has_ended());
    assert_eq!(fixture.fast_path.request_memory_size(), 0);
}

/// The batch may have been stored, so TypeScript decides to report nothing.
#[test]
fn timed_out_acks_zero_request_is_released() {
    let mut fixture = Fixture::standard(3);
    let mut client = fixture.connect();
    fixture.is_disk_stalled = true;
    send_without_acks(&client, 0, 100);
    fixture.run_until(|fixture| fixture.fast_path.env.counters.requests == 1);
    fixture.elapsed_ms += 10_000;
    fixture.run_until(|fixture| fixture.fast_path.kafka.produces.rejections_count() == 1);
    let rejection = fixture.fast_path.kafka.produces.take_rejection().unwrap();
    fixture.fast_path.kafka.clients.respond_to_rejected(rejection.connection, rejection.request, Vec::new());
    (0..50).for_each(|_| fixture.run());
    assert_eq!(fixture.fast_path.request_memory_size(), 0);
    fixture.is_disk_stalled = false;
    client.send(&produce(2, -1, "t", &[(0, batch_of(1, 100))]));
    assert_eq!(fixture.await_produce_response(&mut client).1[0].base, 1);
}

#[test]
fn acks_zero_producer_gets_back_pressure_from_the_ring() {
    let disk = SimDisk::seeded(4);
    let settings = FastPathSettings { request_size_max: 8 << 10, ..SETTINGS };
    let mut fixture = Fixture::over(Harness::on_sim_disk(&disk, small_config()), 4, settings).with_topic(1, small_log());
    let mut client = fixture.connect();
    let mut javascript = FakeJavaScript::default();
    fixture.is_disk_stalled = true;
    for content in 0..300 {
        send_without_acks(&client, content, 5000);
    }
    for _ in 0..200 {
        fixture.run();
        assert!(fixture.fast_path.request_memory_size() <= 8 << 10);
        assert!(fixture.net.pool().used() <= fixture.net.pool().memory().size() / 2);
    }
    fixture.is_disk_stalled = false;
    client.send(&produce(7, -1, "t", &[(0, batch_of(300, 100))]));
    for _ in 0..20_000 {
        fixture.run();
        javascript.run(&mut fixture);
        if let Some(response) = client.read_response(usize::MAX) {
            assert_eq!(decode_produce_response(&response).1[0].base, 300);
            return;
        }
    }
    panic!("no response arrived");
}

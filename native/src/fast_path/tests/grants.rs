//! Tests that Kafka requests stay off the fast path without a grant, and what a revocation does to those in flight.

use super::fixture::{Client, Fixture, TOPIC};
use super::frames::{DEFAULT_FETCH, FetchOptions, Frame, fetch, produce};
use crate::fast_path::{Access, Protocol};
use crate::net::ConnectionNumber;
use crate::storage::types::TopicId;
use crate::testing::sim::tests::fixture::{batch_of, contents_of};

const IMMEDIATE: FetchOptions = FetchOptions { wait_ms: 0, ..DEFAULT_FETCH };
const PATIENT: FetchOptions = FetchOptions { wait_ms: 100_000, ..DEFAULT_FETCH };

fn secured(seed: u64) -> Fixture {
    let mut fixture = Fixture::standard(seed);
    fixture.fast_path.require_grants();
    fixture
}

pub(super) fn connect(fixture: &mut Fixture, granted: &[Access]) -> (Client, ConnectionNumber) {
    let mut client = fixture.connect();
    client.send(&Frame::request(3, 0, 7).0);
    fixture.run_until(|fixture| !fixture.js_frames.is_empty());
    let (number, ..) = fixture.js_frames[0];
    fixture.respond_from_js(&[1]);
    fixture.await_response(&mut client);
    granted.iter().for_each(|access| fixture.fast_path.grant(Protocol::Kafka, number, TOPIC, *access));
    (client, number)
}

/// Whether a fetch and a produce are served on the fast path.
pub(super) fn served(fixture: &mut Fixture, client: &mut Client) -> [bool; 2] {
    [fetch(1, IMMEDIATE, "t", &[(1, 0)]), produce(2, -1, "t", &[(2, batch_of(0, 100))])].map(|frame| {
        let before = fixture.fast_path.env.counters.requests;
        client.send(&frame);
        fixture.run_until(|fixture| !fixture.js_frames.is_empty() || fixture.fast_path.env.counters.requests > before);
        let is_served = fixture.js_frames.is_empty();
        if !is_served {
            fixture.respond_from_js(&[1]);
        }
        fixture.await_response(client);
        is_served
    })
}

#[test]
fn grant_covers_only_its_connection_topic_access_and_protocol() {
    let mut fixture = secured(1);
    let (mut reader, _) = connect(&mut fixture, &[Access::Read]);
    let (mut writer, _) = connect(&mut fixture, &[Access::Write]);
    let (mut other, number) = connect(&mut fixture, &[]);
    for access in [Access::Read, Access::Write] {
        fixture.fast_path.grant(Protocol::Kafka, number, TopicId([2; 16]), access);
        fixture.fast_path.grant(Protocol::WebSocket, number, TOPIC, access);
    }
    assert_eq!(served(&mut fixture, &mut reader), [true, false]);
    assert_eq!(served(&mut fixture, &mut writer), [false, true]);
    assert_eq!(served(&mut fixture, &mut other), [false, false]);
}

#[test]
fn revoked_connections_return_to_the_slow_path() {
    let mut fixture = secured(2);
    let (mut one, number) = connect(&mut fixture, &[Access::Read, Access::Write]);
    let (mut other, _) = connect(&mut fixture, &[Access::Read, Access::Write]);
    fixture.fast_path.revoke_grants(Protocol::Kafka, number);
    assert_eq!((served(&mut fixture, &mut one), served(&mut fixture, &mut other)), ([false; 2], [true; 2]));
    fixture.fast_path.revoke_all_grants();
    assert_eq!(served(&mut fixture, &mut other), [false; 2]);
}

/// The second fetch has records available, but waits for its turn.
#[test]
fn revocation_ends_waiting_and_queued_fetches_without_records() {
    let mut fixture = secured(3);
    let (mut client, _) = connect(&mut fixture, &[Access::Read, Access::Write]);
    client.send(&produce(0, -1, "t", &[(0, batch_of(5, 100))]));
    fixture.await_produce_response(&mut client);
    client.send(&fetch(1, IMMEDIATE, "t", &[(0, 0)]));
    assert_eq!(contents_of(&fixture.await_fetch_response(&mut client).1[0].records), [5]);
    client.send(&fetch(2, PATIENT, "t", &[(0, 1)]));
    client.send(&fetch(3, PATIENT, "t", &[(0, 0)]));
    fixture.run_until(|fixture| fixture.fast_path.env.counters.requests == 4);
    assert!(client.read_response(usize::MAX).is_none());
    fixture.fast_path.revoke_all_grants();
    for expected in [2, 3] {
        let (correlation_id, partitions) = fixture.await_fetch_response(&mut client);
        assert_eq!((correlation_id, partitions[0].error_code, partitions[0].records.len()), (expected, 0, 0));
    }
}

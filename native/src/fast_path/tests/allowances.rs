//! Tests that the fast path moves no more bytes than a connection's allowance.

use super::fixture::Fixture;
use super::frames::{DEFAULT_FETCH, FetchOptions, fetch, produce};
use super::grants::{connect, served};
use crate::fast_path::{Access, Protocol};
use crate::testing::sim::tests::fixture::{batch_of, contents_of};

const IMMEDIATE: FetchOptions = FetchOptions { wait_ms: 0, ..DEFAULT_FETCH };

#[test]
fn allowance_covers_only_its_connection_access_and_protocol() {
    let mut fixture = Fixture::standard(1);
    fixture.fast_path.require_allowances(true);
    let (mut reader, reader_number) = connect(&mut fixture, &[]);
    let (mut other, other_number) = connect(&mut fixture, &[]);
    fixture.fast_path.replace_allowance(Protocol::Kafka, reader_number, Access::Read, u64::MAX);
    fixture.fast_path.replace_allowance(Protocol::WebSocket, other_number, Access::Write, u64::MAX);
    assert_eq!((served(&mut fixture, &mut reader), served(&mut fixture, &mut other)), ([true, false], [false; 2]));
    fixture.fast_path.require_allowances(false);
    assert_eq!(served(&mut fixture, &mut other), [true; 2]);
}

#[test]
fn produce_that_exceeds_the_rest_of_the_allowance_takes_the_slow_path() {
    let mut fixture = Fixture::standard(2);
    fixture.fast_path.require_allowances(true);
    let (mut client, number) = connect(&mut fixture, &[]);
    let size = produce(2, -1, "t", &[(2, batch_of(0, 100))]).len() as u64;
    fixture.fast_path.replace_allowance(Protocol::Kafka, number, Access::Write, size * 5 / 2);
    assert_eq!([(); 3].map(|()| served(&mut fixture, &mut client)[1]), [true, true, false]);
    let left = fixture.fast_path.replace_allowance(Protocol::Kafka, number, Access::Write, 0);
    assert!((size / 2..size).contains(&left), "{left} bytes are left");
}

#[test]
fn fetch_that_exceeds_the_rest_of_the_allowance_returns_nothing_and_the_next_takes_the_slow_path() {
    let mut fixture = Fixture::standard(3);
    let (mut client, number) = connect(&mut fixture, &[]);
    let size = batch_of(5, 100).len() as u64;
    client.send(&produce(0, -1, "t", &[(0, batch_of(5, 100))]));
    fixture.await_produce_response(&mut client);
    fixture.fast_path.require_allowances(true);
    fixture.fast_path.replace_allowance(Protocol::Kafka, number, Access::Read, size + 7);
    client.send(&fetch(1, IMMEDIATE, "t", &[(0, 0)]));
    assert_eq!(contents_of(&fixture.await_fetch_response(&mut client).1[0].records), [5]);
    client.send(&fetch(2, IMMEDIATE, "t", &[(0, 0)]));
    let (_, partitions) = fixture.await_fetch_response(&mut client);
    assert_eq!((partitions[0].error_code, partitions[0].records.len()), (0, 0));
    assert!(!served(&mut fixture, &mut client)[0]);
    assert_eq!(fixture.fast_path.replace_allowance(Protocol::Kafka, number, Access::Read, 0), 7);
}

//! The fast path over a partition with two replicas. The test plays the controller and the follower.

use super::fixture::{Client, Fixture, SETTINGS};
use super::frames::{DEFAULT_FETCH, FetchOptions, fetch, produce};
use crate::fast_path::Outcome;
use crate::io::AlignedBuffer;
use crate::io::disk::sim::SimDisk;
use crate::storage::AppendError;
use crate::storage::replica::RoleAssignment;
use crate::storage::types::{Offset, RequestId};
use crate::testing::sim::harness::{Harness, small_config, small_log};
use crate::testing::sim::tests::fixture::{batch_of, contents_of};
use crate::testing::sim::tests::replica_fixture::leaders_batch;
use std::rc::Rc;

const PATIENT: FetchOptions = FetchOptions { wait_ms: 100_000, ..DEFAULT_FETCH };

fn leading(seed: u64) -> Fixture {
    let mut harness = Harness::on_sim_disk(&SimDisk::seeded(seed), small_config());
    harness.leads_partitions = false;
    let mut fixture = Fixture::over(harness, seed, SETTINGS).with_topic(1, small_log());
    elect(&mut fixture, 1, 1);
    fixture
}

pub fn elect(fixture: &mut Fixture, leader: i32, leader_epoch: i32) {
    let (replicas, isr, partition_epoch) = (vec![1, 2], vec![1, 2], leader_epoch);
    let role = RoleAssignment {
        leader,
        leader_epoch,
        partition_epoch,
        replicas,
        isr,
        elr: vec![],
        last_known_elr: vec![],
        min_in_sync_replicas: 2,
        unclean_epoch: -1,
    };
    let handle = fixture.handles[0];
    assert_eq!(fixture.store().set_role(handle, 1, &role), Ok(()));
}

/// Appends the batch at this offset as a follower in leader epoch 2.
pub fn receive(fixture: &mut Fixture, offset: u64) {
    let (bytes, handle) = (leaders_batch(offset, 2, 200), fixture.handles[0]);
    let mut buffer = AlignedBuffer::new(bytes.len());
    buffer.bytes_mut()[..bytes.len()].copy_from_slice(&bytes);
    fixture.store().append_from_leader(handle, RequestId(offset), Rc::new(buffer), 0..bytes.len(), 2, Offset(offset));
}

pub fn following(seed: u64) -> Fixture {
    let mut fixture = leading(seed);
    elect(&mut fixture, 2, 2);
    let handle = fixture.handles[0];
    fixture.store().on_leader_offsets(handle, 2, Offset(0), Offset(0));
    fixture.run();
    fixture
}

fn assert_waiting(fixture: &mut Fixture, clients: &mut [&mut Client]) {
    (0..100).for_each(|_| fixture.run());
    assert!(clients.iter_mut().all(|client| client.read_response(usize::MAX).is_none()) && fixture.js_frames.is_empty());
}

#[test]
fn acks_all_and_fetches_wait_for_the_follower_but_acks_one_does_not() {
    let mut fixture = leading(1);
    let (mut reader, mut writer) = (fixture.connect(), fixture.connect());
    reader.send(&fetch(1, PATIENT, "t", &[(0, 0)]));
    writer.send(&produce(1, 1, "t", &[(0, batch_of(0, 100))]));
    assert_eq!(fixture.await_produce_response(&mut writer).1[0].base, 0);
    writer.send(&produce(2, -1, "t", &[(0, batch_of(1, 100))]));
    assert_waiting(&mut fixture, &mut [&mut reader, &mut writer]);
    let handle = fixture.handles[0];
    fixture.store().on_follower_progress(handle, 1, 2, 1, Offset(1));
    let (_, partitions) = fixture.await_fetch_response(&mut reader);
    assert_eq!((partitions[0].high_watermark, contents_of(&partitions[0].records)), (1, vec![0]));
    assert_waiting(&mut fixture, &mut [&mut writer]);
    fixture.store().on_follower_progress(handle, 1, 2, 1, Offset(2));
    assert_eq!(fixture.await_produce_response(&mut writer).1[0].base, 1);
}

#[test]
fn resignation_ends_waiting_fetches_and_fails_waiting_produces() {
    let mut fixture = leading(2);
    let (mut reader, mut writer) = (fixture.connect(), fixture.connect());
    writer.send(&produce(1, -1, "t", &[(0, batch_of(0, 100))]));
    assert_waiting(&mut fixture, &mut [&mut writer]);
    reader.send(&fetch(1, PATIENT, "t", &[(0, 0)]));
    assert_waiting(&mut fixture, &mut [&mut reader]);
    elect(&mut fixture, 2, 2);
    fixture.run();
    assert_eq!(fixture.fast_path.kafka.clients.waiting_count(), 0);
    let rejection = fixture.fast_path.kafka.produces.take_rejection().expect("TypeScript builds the error response");
    assert_eq!(rejection.outcomes[0].0, Outcome::Rejected(AppendError::LeaderChanged));
    assert_eq!(fixture.await_fetch_response(&mut reader).1[0].error_code, 6);
}

#[test]
fn a_fetch_from_an_in_sync_follower_takes_the_slow_path() {
    let mut fixture = following(3);
    let reader = fixture.connect();
    reader.send(&fetch(1, PATIENT, "t", &[(0, 0)]));
    (0..100).for_each(|_| fixture.run());
    assert_eq!(fixture.js_frames.len(), 1);
}

use super::{CAPACITY, free_all, put, take};
use crate::io::Doorbell;
use crate::ring::{BelowFloor, ClaimError, LeaseHolder, OwnedRing, RingError, RingReader, RingWriter};
use std::sync::Arc;

fn ring(leases: usize) -> (RingWriter, RingReader, Vec<LeaseHolder>) {
    OwnedRing::new(CAPACITY, leases).unwrap().split_with_leases()
}

/// Fills the ring with four quarter-ring slots and reads them without freeing them.
fn fill_ring(writer: &mut RingWriter, reader: &mut RingReader) {
    for request_id in 0..4 {
        put(writer, CAPACITY / 4 - 32, request_id);
        take(reader);
    }
}

#[test]
fn head_stops_at_the_oldest_lease() {
    let (mut writer, mut reader, mut leases) = ring(2);
    fill_ring(&mut writer, &mut reader);
    leases[0].extend_to(2 * CAPACITY as u64 / 4).unwrap();
    leases[1].extend_to(CAPACITY as u64 / 4).unwrap();
    free_all(&mut reader);
    assert_eq!((reader.head(), reader.floor()), (CAPACITY as u64 / 4, CAPACITY as u64));
    leases[1].move_to(3 * CAPACITY as u64 / 4);
    free_all(&mut reader);
    assert_eq!(reader.head(), 2 * CAPACITY as u64 / 4);
    leases[0].release();
    leases[1].release();
    free_all(&mut reader);
    assert_eq!(reader.head(), CAPACITY as u64);
}

#[test]
fn lease_below_the_floor_is_denied_and_holds_nothing() {
    let (mut writer, mut reader, mut leases) = ring(1);
    fill_ring(&mut writer, &mut reader);
    reader.advance_floor(CAPACITY as u64 / 4);
    assert_eq!(leases[0].extend_to(0), Err(BelowFloor));
    assert_eq!(leases[0].held(), None);
    leases[0].extend_to(CAPACITY as u64 / 4).unwrap();
    leases[0].release();
    free_all(&mut reader);
    assert_eq!(reader.head(), CAPACITY as u64);
}

#[test]
fn the_floor_never_moves_back() {
    let (mut writer, mut reader, mut leases) = ring(1);
    fill_ring(&mut writer, &mut reader);
    free_all(&mut reader);
    reader.advance_floor(0);
    assert_eq!((reader.floor(), reader.head()), (CAPACITY as u64, CAPACITY as u64));
    assert_eq!(leases[0].extend_to(CAPACITY as u64 - 32), Err(BelowFloor));
}

// The owner frees the first half. A late reader then stores a lease position in that half, and the owner reclaims again
// before the reader sees the floor and releases the lease. The head must not move back, because the producer may already be
// writing there.
#[test]
fn late_lease_does_not_move_the_head_back() {
    let (mut writer, mut reader, _leases) = ring(1);
    fill_ring(&mut writer, &mut reader);
    reader.advance_floor(CAPACITY as u64 / 2);
    reader.memory().header().move_lease(0, 0, || ());
    free_all(&mut reader);
    assert_eq!(reader.head(), CAPACITY as u64 / 2);
}

#[test]
fn dropping_a_holder_releases_its_lease() {
    let (mut writer, mut reader, mut leases) = ring(1);
    fill_ring(&mut writer, &mut reader);
    leases[0].extend_to(0).unwrap();
    free_all(&mut reader);
    assert_eq!(reader.head(), 0);
    drop(leases);
    free_all(&mut reader);
    assert_eq!(reader.head(), CAPACITY as u64);
}

#[test]
fn release_wakes_the_sleeping_owner_only_if_the_producer_is_waiting() {
    let owner = Arc::new(Doorbell::new().unwrap());
    let producer = Arc::new(Doorbell::new().unwrap());
    let (writer, reader, mut leases) = ring(1);
    let mut writer = writer.with_doorbell(Arc::clone(&owner));
    let mut reader = reader.with_doorbell(Arc::clone(&producer));
    let mut lease = leases.remove(0).with_doorbell(Arc::clone(&owner));
    fill_ring(&mut writer, &mut reader);
    lease.extend_to(0).unwrap();
    free_all(&mut reader);
    assert!(reader.before_sleep());
    lease.release();
    assert!(!owner.acknowledge(), "the producer is not waiting for space");
    lease.extend_to(CAPACITY as u64).unwrap();
    assert_eq!(reader.head(), 0);
    assert_eq!(writer.claim(10).unwrap_err(), ClaimError::WouldBlock);
    assert!(owner.acknowledge(), "the owner is woken to check for released leases");
    lease.release();
    assert!(owner.acknowledge());
    reader.after_wake();
    assert!(!producer.acknowledge());
    free_all(&mut reader);
    assert!(producer.acknowledge());
    put(&mut writer, 10, 4);
}

#[test]
fn before_sleep_frees_memory_released_by_leases() {
    let (mut writer, mut reader, mut leases) = ring(1);
    fill_ring(&mut writer, &mut reader);
    leases[0].extend_to(0).unwrap();
    free_all(&mut reader);
    leases[0].release();
    assert_eq!(reader.head(), 0);
    assert!(reader.before_sleep());
    assert_eq!(reader.head(), CAPACITY as u64);
}

#[test]
fn leased_bytes_are_readable_and_others_are_not() {
    let (mut writer, mut reader, mut leases) = ring(1);
    put(&mut writer, 64, 1);
    let slot = reader.next().unwrap();
    leases[0].extend_to(slot.position).unwrap();
    assert_eq!(leases[0].slice_at(slot.position + 32, 64).address(), slot.payload.address());
    leases[0].move_to(slot.end);
    let holder = leases.remove(0);
    let outside = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| holder.slice_at(slot.position, 64)));
    assert!(outside.is_err());
}

#[test]
fn rejects_a_lease_index_beyond_the_lease_count() {
    let memory = ring(2).1.memory().clone();
    // SAFETY: the holders created by `ring` have been dropped.
    unsafe {
        assert!(LeaseHolder::new(memory.clone(), 1).is_ok());
        assert_eq!(LeaseHolder::new(memory, 2).err(), Some(RingError::BadLease));
    }
}

/// JavaScript may hold the thread's lease while native code extends it.
#[test]
fn inner_holder_never_weakens_the_lease_of_an_outer_one() {
    const SLOT: u64 = CAPACITY as u64 / 4;
    let (mut writer, mut reader, mut outer) = ring(1);
    let mut inner = reader.lease_holder(0);
    fill_ring(&mut writer, &mut reader);
    reader.advance_floor(SLOT);
    outer[0].extend_to(2 * SLOT).unwrap();
    assert_eq!([3 * SLOT, SLOT, 0].map(|position| inner.extend_to(position)), [Ok(()), Ok(()), Err(BelowFloor)]);
    free_all(&mut reader);
    assert_eq!(reader.head(), SLOT);
    inner.release();
    free_all(&mut reader);
    assert_eq!(reader.head(), 2 * SLOT);
}

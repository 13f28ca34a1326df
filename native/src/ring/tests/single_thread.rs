//! Tests with one producer and one consumer on the same thread.

use super::{CAPACITY, fill, free_all, pattern, put, take};
use crate::io::{BLOCK_SIZE, Doorbell};
use crate::ring::layout::slot_size;
use crate::ring::{ClaimError, OwnedRing, RingMemory, RingReader, RingWriter};
use std::sync::Arc;

fn ring() -> (RingWriter, RingReader) {
    OwnedRing::new(CAPACITY, 0).unwrap().split()
}

/// The payload size whose slot occupies exactly `slot` bytes.
const fn payload_for(slot: usize) -> usize {
    slot - 32
}

#[test]
fn slot_round_trips_all_its_fields() {
    let (mut writer, mut reader) = ring();
    let claim = writer.claim(100).unwrap();
    fill(&claim, 9);
    writer.publish(claim, 7, 0xF0F0_0001, u64::MAX - 1);
    let slot = reader.next().unwrap();
    assert_eq!((slot.position, slot.end, slot.target, slot.flags, slot.request_id), (0, 160, 7, 0xF0F0_0001, u64::MAX - 1));
    assert_eq!(slot.payload.bytes(), pattern(100, 9));
    assert_eq!(slot.payload.address(), reader.data().address() + 32);
    assert_eq!(reader.memory().slice_at(slot.position + 32, 100).address(), slot.payload.address());
    assert_eq!(reader.data().address() % BLOCK_SIZE, 0);
    assert!(reader.next().is_none());
}

#[test]
fn empty_payload_occupies_a_slot() {
    let (mut writer, mut reader) = ring();
    put(&mut writer, 0, 5);
    assert_eq!(take(&mut reader), Some(5));
    assert_eq!(reader.read_position(), 32);
}

#[test]
fn claim_is_invisible_until_published() {
    let (mut writer, mut reader) = ring();
    let claim = writer.claim(10).unwrap();
    assert!(reader.next().is_none());
    fill(&claim, 1);
    writer.publish(claim, 0, 0, 1);
    assert_eq!(take(&mut reader), Some(1));
}

#[test]
fn claims_published_out_of_order_are_read_in_claim_order() {
    let (mut writer, mut reader) = ring();
    let claims: Vec<_> = (0..4).map(|_| writer.claim(50).unwrap()).collect();
    let mut claims: Vec<_> = claims.into_iter().enumerate().map(|(index, claim)| (index as u64, claim)).collect();
    for (request_id, claim) in [claims.remove(2), claims.remove(1)] {
        fill(&claim, request_id);
        writer.publish(claim, 0, 0, request_id);
        assert!(reader.next().is_none(), "claim 0 is still open");
    }
    let (request_id, claim) = claims.remove(0);
    fill(&claim, request_id);
    writer.publish(claim, 0, 0, request_id);
    assert_eq!([take(&mut reader), take(&mut reader), take(&mut reader), take(&mut reader)], [Some(0), Some(1), Some(2), None]);
    let (request_id, claim) = claims.remove(0);
    fill(&claim, request_id);
    writer.publish(claim, 0, 0, request_id);
    assert_eq!(take(&mut reader), Some(3));
}

#[test]
fn an_aborted_claim_is_skipped() {
    let (mut writer, mut reader) = ring();
    put(&mut writer, 10, 1);
    let claim = writer.claim(500).unwrap();
    put(&mut writer, 10, 2);
    writer.abort(claim);
    let claim = writer.claim(10).unwrap();
    writer.abort(claim);
    assert_eq!([take(&mut reader), take(&mut reader), take(&mut reader)], [Some(1), Some(2), None]);
    assert_eq!(reader.read_position() as usize, 3 * slot_size(10) + slot_size(500), "the trailing hole was skipped too");
}

#[test]
fn slot_that_would_cross_the_end_wraps_around() {
    let (mut writer, mut reader) = ring();
    for request_id in 0..3 {
        put(&mut writer, payload_for(CAPACITY / 4), request_id);
    }
    put(&mut writer, payload_for(CAPACITY / 4 - 64), 3);
    while take(&mut reader).is_some() {}
    free_all(&mut reader);
    put(&mut writer, 100, 4);
    let slot = reader.next().unwrap();
    assert_eq!(slot.position, CAPACITY as u64, "the remaining 64 bytes became padding");
    assert_eq!(slot.payload.bytes(), pattern(100, 4));
}

#[test]
fn slot_ending_exactly_at_the_end_needs_no_padding() {
    let (mut writer, mut reader) = ring();
    for round in 0..3 {
        for quarter in 0..4 {
            put(&mut writer, payload_for(CAPACITY / 4), round * 4 + quarter);
        }
        assert_eq!(writer.claim(0).unwrap_err(), ClaimError::WouldBlock);
        for quarter in 0..4 {
            let slot = reader.next().unwrap();
            assert_eq!(slot.position, (round * 4 + quarter) * CAPACITY as u64 / 4);
            assert_eq!(slot.payload.bytes(), pattern(payload_for(CAPACITY / 4), round * 4 + quarter));
        }
        free_all(&mut reader);
    }
}

#[test]
fn used_counts_published_bytes_until_they_are_freed() {
    let (mut writer, mut reader) = ring();
    assert_eq!((reader.used(), reader.window_size()), (0, CAPACITY as u64));
    put(&mut writer, 32, 0);
    put(&mut writer, 32, 1);
    assert_eq!(reader.used(), 128);
    take(&mut reader);
    assert_eq!(reader.used(), 128, "reading a slot does not free it");
    free_all(&mut reader);
    assert_eq!((reader.used(), reader.head(), reader.floor()), (64, 64, 64));
}

#[test]
fn rejects_a_payload_larger_than_a_quarter_of_the_ring() {
    let (mut writer, _reader) = ring();
    assert_eq!(writer.claim(CAPACITY / 4 + 1).unwrap_err(), ClaimError::TooLarge);
    let claim = writer.claim(CAPACITY / 4).unwrap();
    assert_eq!(claim.size(), CAPACITY / 4);
    writer.abort(claim);
}

#[test]
fn full_ring_rejects_claims_until_enough_space_is_freed() {
    let (mut writer, mut reader) = ring();
    let mut count = 0;
    while let Ok(claim) = writer.claim(payload_for(1024)) {
        fill(&claim, count);
        writer.publish(claim, 0, 0, count);
        count += 1;
    }
    assert_eq!(count as usize, CAPACITY / 1024);
    take(&mut reader);
    assert_eq!(writer.claim(payload_for(1024)).unwrap_err(), ClaimError::WouldBlock, "read, but not freed");
    free_all(&mut reader);
    put(&mut writer, payload_for(1024), count);
    assert_eq!(writer.claim(0).unwrap_err(), ClaimError::WouldBlock);
}

#[test]
fn a_waiting_producer_is_woken_when_its_claim_fits_and_not_before() {
    let bell = Arc::new(Doorbell::new().unwrap());
    let (mut writer, reader) = ring();
    let mut reader = reader.with_doorbell(Arc::clone(&bell));
    for request_id in 0..64 {
        put(&mut writer, payload_for(1024), request_id);
    }
    take(&mut reader);
    free_all(&mut reader);
    assert!(!bell.acknowledge(), "the producer is not waiting");
    assert_eq!(writer.claim(payload_for(3072)).unwrap_err(), ClaimError::WouldBlock);
    take(&mut reader);
    free_all(&mut reader);
    assert!(!bell.acknowledge(), "2 KiB are free, but 3 KiB are needed");
    take(&mut reader);
    free_all(&mut reader);
    assert!(bell.acknowledge());
    put(&mut writer, payload_for(3072), 64);
    take(&mut reader);
    free_all(&mut reader);
    assert!(!bell.acknowledge(), "a satisfied wait is cleared");
}

#[test]
fn owner_sees_the_head_that_a_blocked_claim_needs() {
    let (mut writer, mut reader) = ring();
    for request_id in 0..64 {
        put(&mut writer, payload_for(1024), request_id);
        take(&mut reader);
    }
    assert_eq!(reader.wanted_head(), None);
    assert_eq!(writer.claim(payload_for(3072)).unwrap_err(), ClaimError::WouldBlock);
    assert_eq!(reader.wanted_head(), Some(3072));
    reader.advance_floor(3072);
    assert_eq!(reader.wanted_head(), None);
    put(&mut writer, payload_for(3072), 64);
}

// A quarter-ring claim that needs almost a quarter of padding is the most that a producer can ever wait for.
#[test]
fn the_largest_claim_fits_once_half_of_the_ring_is_free() {
    let (mut writer, mut reader) = ring();
    let quarter = CAPACITY / 4;
    for request_id in 0..3 {
        put(&mut writer, payload_for(quarter), request_id);
        take(&mut reader);
    }
    put(&mut writer, payload_for(32), 3);
    take(&mut reader);
    assert_eq!(writer.claim(quarter).unwrap_err(), ClaimError::WouldBlock);
    assert_eq!(reader.wanted_head(), Some(quarter as u64 + 32));
    reader.advance_floor(2 * quarter as u64);
    assert_eq!(writer.claim(quarter).unwrap().position(), CAPACITY as u64);
}

#[test]
fn smaller_claim_does_not_cancel_the_wait_of_a_larger_one() {
    let bell = Arc::new(Doorbell::new().unwrap());
    let (mut writer, reader) = ring();
    let mut reader = reader.with_doorbell(Arc::clone(&bell));
    for request_id in 0..63 {
        put(&mut writer, payload_for(1024), request_id);
    }
    assert_eq!(writer.claim(payload_for(3072)).unwrap_err(), ClaimError::WouldBlock);
    put(&mut writer, payload_for(512), 63);
    for _ in 0..3 {
        take(&mut reader);
        free_all(&mut reader);
    }
    assert!(bell.acknowledge());
}

#[test]
fn second_writer_of_a_thread_cannot_claim_until_the_first_stops_waiting() {
    let (mut writer, mut reader) = ring();
    let mut other = writer.clone();
    for request_id in 0..4 {
        put(&mut writer, payload_for(CAPACITY / 4), request_id);
    }
    assert_eq!(writer.claim(payload_for(1024)).unwrap_err(), ClaimError::WouldBlock);
    assert!(other.try_claim(0).is_none());
    take(&mut reader);
    free_all(&mut reader);
    assert!(other.try_claim(0).is_none(), "space is free, but the first writer has not retried yet");
    put(&mut writer, payload_for(1024), 4);
    writer.stop_waiting();
    assert!(other.try_claim(0).is_some());
}

#[test]
fn producer_is_woken_when_its_smallest_blocked_claim_fits() {
    let bell = Arc::new(Doorbell::new().unwrap());
    let (mut writer, reader) = ring();
    let mut reader = reader.with_doorbell(Arc::clone(&bell));
    for request_id in 0..64 {
        put(&mut writer, payload_for(1024), request_id);
    }
    assert_eq!(writer.claim(payload_for(1024)).unwrap_err(), ClaimError::WouldBlock);
    assert_eq!(writer.claim(payload_for(8192)).unwrap_err(), ClaimError::WouldBlock);
    take(&mut reader);
    free_all(&mut reader);
    assert!(bell.acknowledge());
}

#[test]
fn doorbell_rings_only_when_the_consumer_is_asleep() {
    let bell = Arc::new(Doorbell::new().unwrap());
    let (writer, mut reader) = ring();
    let mut writer = writer.with_doorbell(Arc::clone(&bell));
    assert!(!put(&mut writer, 10, 1));
    assert!(!bell.acknowledge());
    assert!(!reader.before_sleep(), "there is an unread slot");
    assert!(!put(&mut writer, 10, 2), "the sleeping flag was cleared again");
    take(&mut reader);
    take(&mut reader);
    assert!(reader.before_sleep());
    assert!(put(&mut writer, 10, 3));
    assert!(bell.acknowledge());
    reader.after_wake();
    assert_eq!(take(&mut reader), Some(3));
    assert!(!put(&mut writer, 10, 4));
}

#[test]
fn blocked_claim_wakes_a_sleeping_owner() {
    let bell = Arc::new(Doorbell::new().unwrap());
    let (writer, mut reader) = ring();
    let mut writer = writer.with_doorbell(Arc::clone(&bell));
    for request_id in 0..64 {
        put(&mut writer, payload_for(1024), request_id);
    }
    while take(&mut reader).is_some() {}
    assert!(reader.before_sleep());
    assert_eq!(writer.claim(0).unwrap_err(), ClaimError::WouldBlock);
    assert!(bell.acknowledge());
}

#[test]
fn ring_stays_readable_when_the_producer_dies_mid_claim() {
    let (mut writer, mut reader) = ring();
    put(&mut writer, 10, 1);
    let _open = writer.claim(100).unwrap();
    let later = writer.claim(100).unwrap();
    writer.publish(later, 0, 0, 2);
    drop(writer);
    assert_eq!(take(&mut reader), Some(1));
    assert_eq!(take(&mut reader), None);
    assert!(!reader.is_drained(), "the producer has not ended");
    assert_eq!(reader.read_position(), 64);
}

#[test]
fn ring_is_drained_once_the_producer_ended_and_all_slots_are_read() {
    let bell = Arc::new(Doorbell::new().unwrap());
    let (writer, mut reader) = ring();
    let mut writer = writer.with_doorbell(Arc::clone(&bell));
    put(&mut writer, 10, 1);
    take(&mut reader);
    assert!(reader.before_sleep());
    writer.end();
    assert!(bell.acknowledge(), "ending the producer wakes the consumer");
    reader.after_wake();
    assert!(reader.is_drained());
    let (mut writer, mut reader) = ring();
    put(&mut writer, 10, 1);
    writer.end();
    assert!(!reader.is_drained());
    take(&mut reader);
    assert!(reader.is_drained());
}

#[test]
fn closing_rejects_claims_and_wakes_the_producer() {
    let bell = Arc::new(Doorbell::new().unwrap());
    let (mut writer, reader) = ring();
    let mut reader = reader.with_doorbell(Arc::clone(&bell));
    let claim = writer.claim(10).unwrap();
    reader.close();
    assert!(bell.acknowledge());
    assert_eq!(writer.claim(10).unwrap_err(), ClaimError::Closed);
    fill(&claim, 1);
    writer.publish(claim, 0, 0, 1);
    assert_eq!(take(&mut reader), Some(1), "a claim made before closing can still be published");
}

#[test]
fn positions_keep_working_beyond_2_to_the_53() {
    let start = (1 << 53) - 64;
    let (mut writer, mut reader) = OwnedRing::starting_at(CAPACITY, 0, start).unwrap().split();
    for request_id in 0..1000 {
        put(&mut writer, 1000, request_id);
        let slot = reader.next().unwrap();
        assert_eq!((slot.request_id, slot.end), (request_id, reader.read_position()));
        assert_eq!(slot.payload.bytes(), pattern(1000, request_id));
        free_all(&mut reader);
    }
    assert!(reader.read_position() > (1 << 53) + 1_000_000);
}

#[test]
fn new_consumer_resumes_at_the_stored_read_position() {
    let (mut writer, mut reader) = ring();
    for request_id in 0..3 {
        put(&mut writer, 10, request_id);
    }
    take(&mut reader);
    free_all(&mut reader);
    let memory: RingMemory = reader.memory().clone();
    drop(reader);
    // SAFETY: the first consumer is gone.
    let mut reader = unsafe { RingReader::new(memory) };
    assert_eq!([take(&mut reader), take(&mut reader), take(&mut reader)], [Some(1), Some(2), None]);
}

#[test]
#[should_panic(expected = "above the read position")]
fn panics_when_freeing_unread_slots() {
    let (mut writer, mut reader) = ring();
    put(&mut writer, 10, 1);
    reader.advance_floor(64);
}

#[test]
#[should_panic(expected = "published an invalid slot")]
fn panics_on_an_unknown_slot_state() {
    let (mut writer, mut reader) = ring();
    put(&mut writer, 10, 1);
    // SAFETY: the test has one thread, and has not borrowed the slot.
    unsafe {
        reader.memory().slice_at(4, 4).write(0, &[9]);
    }
    reader.next();
}

#[test]
#[should_panic(expected = "crosses the tail")]
fn panics_on_a_slot_that_crosses_the_tail() {
    let (mut writer, mut reader) = ring();
    put(&mut writer, 10, 1);
    // SAFETY: the test has one thread, and has not borrowed the slot.
    unsafe {
        reader.memory().slice_at(0, 4).write(0, &[33]);
    }
    reader.next();
}

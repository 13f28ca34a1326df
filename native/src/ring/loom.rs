//! Checks the handshakes in header.rs with loom, under every interleaving that the weak memory model allows. No preemption
//! bound is needed.
//!
//! Run with `cargo test --no-default-features --features loom --lib ring::loom`.
//!
//! Each model runs once with all fences and again with one side's fence removed. The second run must fail, which shows that
//! the model can detect the bug.
//!
//! The terms are those of header.rs. A producer publishes slots, and the consumer (the owner) frees them by raising the floor.
//! The head follows the floor unless a reader's lease holds it back, and the producer may overwrite what is below the head.

use super::header::{Header, Identity};
use super::layout::{FORMAT, LEASE_NONE, MAGIC};
use super::sync::full_fence;
use ::loom::cell::UnsafeCell;
use ::loom::thread;
// Loom's own `Arc` panics if it is dropped after a model has failed, which would abort the tests that expect a failure.
use std::sync::Arc;

/// A fence that a test can disable.
#[derive(Clone, Copy)]
struct Fence(bool);

impl Fence {
    fn run(self) {
        if self.0 {
            full_fence();
        }
    }
}

const WITH: Fence = Fence(true);
const WITHOUT: Fence = Fence(false);

const SLOT: u64 = 64;
const OLD: u32 = 1;
const NEW: u32 = 2;

/// A ring with capacity for one slot. loom reports any unsynchronized read and write of the cell.
struct Ring {
    header: Header,
    slot: UnsafeCell<u32>,
}

fn ring() -> Arc<Ring> {
    let identity = Identity { magic: MAGIC, format: FORMAT, lease_count: 1, capacity: SLOT, cache_size: 0 };
    Arc::new(Ring { header: Header::new(identity, 0), slot: UnsafeCell::new(0) })
}

/// The producer publishes OLD. The consumer reads it, announces it to a reader and moves the floor past it. The producer
/// overwrites it with NEW once the head allows. The reader must either see OLD under its lease or be denied the lease.
fn publish_release_lease(owner: Fence, reader: Fence) {
    ::loom::model(move || {
        let ring = ring();
        ring.slot.with_mut(|slot| unsafe { *slot = OLD });
        ring.header.publish(SLOT, full_fence);

        let producer = Arc::clone(&ring);
        let producer = thread::spawn(move || {
            if producer.header.head() == SLOT {
                producer.slot.with_mut(|slot| unsafe { *slot = NEW });
                producer.header.publish(2 * SLOT, full_fence);
            }
        });
        let lease = Arc::clone(&ring);
        let lease = thread::spawn(move || {
            if lease.header.acquire_lease(0, 0, || reader.run()).is_ok() {
                lease.slot.with(|slot| assert_eq!(unsafe { *slot }, OLD));
                lease.header.move_lease(0, LEASE_NONE, full_fence);
            }
        });
        ring.slot.with(|slot| assert_eq!(unsafe { *slot }, OLD));
        ring.header.reclaim(SLOT, || owner.run());
        if ring.header.tail() == 2 * SLOT {
            ring.slot.with(|slot| assert_eq!(unsafe { *slot }, NEW));
        }
        producer.join().unwrap();
        lease.join().unwrap();
    });
}

#[test]
fn leased_bytes_are_never_overwritten() {
    publish_release_lease(WITH, WITH);
}

#[test]
#[should_panic(expected = "Causality violation")]
fn leased_bytes_are_overwritten_without_the_owner_fence() {
    publish_release_lease(WITHOUT, WITH);
}

#[test]
#[should_panic(expected = "Causality violation")]
fn leased_bytes_are_overwritten_without_the_reader_fence() {
    publish_release_lease(WITH, WITHOUT);
}

/// If the consumer goes to sleep while a slot is being published, the producer must see that and ring the doorbell.
fn doorbell(consumer: Fence, producer: Fence) {
    ::loom::model(move || {
        let ring = ring();
        let other = Arc::clone(&ring);
        let publisher = thread::spawn(move || other.header.publish(SLOT, || producer.run()));
        let sleeps = ring.header.prepare_to_sleep(|| consumer.run()) == 0;
        let rings = publisher.join().unwrap();
        assert!(!sleeps || rings, "consumer sleeps with an unread slot");
    });
}

#[test]
fn consumer_never_misses_a_wake_up() {
    doorbell(WITH, WITH);
}

#[test]
#[should_panic(expected = "consumer sleeps with an unread slot")]
fn consumer_misses_a_wake_up_without_the_consumer_fence() {
    doorbell(WITHOUT, WITH);
}

#[test]
#[should_panic(expected = "consumer sleeps with an unread slot")]
fn consumer_misses_a_wake_up_without_the_producer_fence() {
    doorbell(WITH, WITHOUT);
}

/// The producer waits for space held by a lease while the owner goes to sleep and the reader releases the lease. At least
/// one of the threads must notice the free space or ring a doorbell.
fn space(owner: Fence, producer: Fence, reader: Fence) {
    ::loom::model(move || {
        let ring = ring();
        ring.header.publish(SLOT, full_fence);
        ring.header.acquire_lease(0, 0, full_fence).unwrap();
        ring.header.reclaim(SLOT, full_fence);

        let waiting = Arc::clone(&ring);
        let waiting = thread::spawn(move || {
            let fits = waiting.header.wait_for_head(SLOT, || producer.run()) >= SLOT;
            (fits, !fits && waiting.header.is_consumer_asleep())
        });
        let lease = Arc::clone(&ring);
        let lease = thread::spawn(move || lease.header.move_lease(0, LEASE_NONE, || reader.run()));
        ring.header.prepare_to_sleep(|| owner.run());
        let reclaimed = ring.header.reclaim(SLOT, || owner.run());

        let (fits, producer_rings) = waiting.join().unwrap();
        let reader_rings = lease.join().unwrap();
        let is_noticed = fits || reclaimed.must_wake_producer || producer_rings || reader_rings;
        assert!(is_noticed, "the producer waits for space that is free");
    });
}

#[test]
fn producer_never_waits_for_free_space() {
    space(WITH, WITH, WITH);
}

#[test]
#[should_panic(expected = "waits for space that is free")]
fn producer_waits_for_free_space_without_the_owner_fence() {
    space(WITHOUT, WITH, WITH);
}

#[test]
#[should_panic(expected = "waits for space that is free")]
fn producer_waits_for_free_space_without_the_producer_fence() {
    space(WITH, WITHOUT, WITH);
}

#[test]
#[should_panic(expected = "waits for space that is free")]
fn producer_waits_for_free_space_without_the_reader_fence() {
    space(WITH, WITH, WITHOUT);
}

//! The ring's header page and the handshakes on its atomic words. See layout.rs for the layout. This file does not deal with
//! slots or payloads, so that loom can check exactly this code.
//!
//! Every handshake follows the same pattern: each side stores its own word, executes a SeqCst fence, then loads the other
//! side's word. The side whose fence comes second in the total order sees the other's store, so at least one side always
//! sees the other.
//!
//! | handshake | one side | other side | failure it prevents |
//! |---|---|---|---|
//! | lease | reader: store lease, read floor | owner: store floor, read leases | memory is reused while being read |
//! | doorbell | producer: store tail, read sleeping | consumer: store sleeping, read tail | consumer misses a published slot |
//! | space | producer: store wanted_head, read head | consumer: store head, read wanted_head | producer waits forever |
//!
//! A ring is a queue in shared memory. The *producer* publishes slots by advancing the *tail*. The *consumer*, also called the
//! *owner*, raises the *floor* past the slots that it no longer needs. A *reader* is another thread that uses slots in place, and
//! its *lease* is the oldest position that it needs. A *reclaim* moves the *head* up to the floor or the oldest lease, whichever
//! is lower, and the producer may overwrite what is below the head. A *doorbell* is an eventfd that wakes a thread.

use super::layout::{LEASE_NONE, THREADS_MAX};
use super::sync::{AtomicU32, AtomicU64, Ordering};
use super::writer::Claims;
use std::mem::offset_of;
use std::sync::{Mutex, MutexGuard, PoisonError};

#[repr(C, align(128))]
pub struct Identity {
    pub magic: u64,
    pub format: u32,
    pub lease_count: u32,
    pub capacity: u64,
    pub cache_size: u64,
}

#[repr(C, align(128))]
pub struct ProducerWords {
    tail: AtomicU64,
    wanted_head: AtomicU64,
    ended: AtomicU32,
}

#[repr(C, align(128))]
pub struct ConsumerWords {
    head: AtomicU64,
    sleeping: AtomicU32,
    closed: AtomicU32,
}

#[repr(C, align(128))]
struct FloorWord {
    floor: AtomicU64,
}

#[repr(C, align(128))]
struct ReadWord {
    read_position: AtomicU64,
}

#[repr(C, align(64))]
struct LeaseWord {
    position: AtomicU64,
}

/// loom builds the header on a small stack, and its models have one reader.
const LEASES_MAX: usize = if cfg!(feature = "loom") { 1 } else { THREADS_MAX };

/// Starts on the header's second page. The alignment is lower than that, because Rust 1.95 can omit the prologue of a function
/// that has a page-aligned value on its stack.
#[repr(C)]
#[cfg_attr(not(feature = "loom"), repr(align(2048)))]
struct LeaseWords {
    words: [LeaseWord; LEASES_MAX],
}

#[repr(C)]
pub struct Header {
    pub identity: Identity,
    producer: ProducerWords,
    consumer: ConsumerWords,
    floor: FloorWord,
    read: ReadWord,
    /// The producers' lock. A Rust mutex works here, because only native code uses it and all threads are in one process.
    claims: Mutex<Claims>,
    leases: LeaseWords,
}

#[cfg(not(feature = "loom"))]
const _: () = {
    assert!(std::mem::size_of::<Header>() == super::layout::HEADER_SIZE);
    assert!(std::mem::offset_of!(Header, leases) == 4096);
    assert!(std::mem::size_of::<LeaseWord>() == super::layout::LEASE_STRIDE);
};

/// The lease was denied because the floor has already passed its position.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaseDenied {
    /// The attempt may have blocked a reclaim that a waiting producer needs, so the caller must ring the owner's doorbell.
    pub must_wake_owner: bool,
}

/// The result of a reclaim.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reclaimed {
    pub head: u64,
    /// The producer is waiting and its claim now fits.
    pub must_wake_producer: bool,
}

impl Header {
    /// Creates the header of an empty ring. The tail starts `cache_size` bytes after the head. That part of the capacity is for
    /// keeping old slots for readers, so producers must not get it even while there are none.
    #[must_use]
    pub fn new(identity: Identity, head: u64) -> Self {
        let start = head + identity.cache_size;
        Self {
            identity,
            producer: ProducerWords { tail: AtomicU64::new(start), wanted_head: AtomicU64::new(0), ended: AtomicU32::new(0) },
            consumer: ConsumerWords { head: AtomicU64::new(head), sleeping: AtomicU32::new(0), closed: AtomicU32::new(0) },
            floor: FloorWord { floor: AtomicU64::new(head) },
            read: ReadWord { read_position: AtomicU64::new(start) },
            claims: Mutex::new(Claims::new()),
            leases: LeaseWords { words: std::array::from_fn(|_| LeaseWord { position: AtomicU64::new(LEASE_NONE) }) },
        }
    }

    // Producer.

    /// Makes everything below `tail` visible. Returns true if the consumer is asleep and its doorbell must be rung.
    pub fn publish(&self, tail: u64, fence: impl Fn()) -> bool {
        self.producer.tail.store(tail, Ordering::Release);
        fence();
        self.consumer.sleeping.load(Ordering::Relaxed) != 0
    }

    /// Acquire load: once the producer has seen a head, it may overwrite the bytes below it.
    pub fn head(&self) -> u64 {
        self.consumer.head.load(Ordering::Acquire)
    }

    /// Registers a wake-up for when the head reaches `wanted_head`, then returns the current head. If that is still too low
    /// and the consumer is asleep, the caller must ring the consumer's doorbell: a lease that blocked the last reclaim may
    /// have been released, and only the owner can reclaim.
    pub fn wait_for_head(&self, wanted_head: u64, fence: impl Fn()) -> u64 {
        self.producer.wanted_head.store(wanted_head, Ordering::Relaxed);
        fence();
        self.head()
    }

    pub(super) fn claims(&self) -> MutexGuard<'_, Claims> {
        self.claims.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn is_consumer_asleep(&self) -> bool {
        self.consumer.sleeping.load(Ordering::Relaxed) != 0
    }

    pub fn is_closed(&self) -> bool {
        self.consumer.closed.load(Ordering::Acquire) != 0
    }

    pub fn end(&self) {
        self.producer.ended.store(1, Ordering::Release);
    }

    // Consumer, which is also the owner.

    /// Acquire load: once the consumer has seen a tail, the slots below it are fully written.
    pub fn tail(&self) -> u64 {
        self.producer.tail.load(Ordering::Acquire)
    }

    /// Sets the sleeping flag, then returns the current tail. The caller must not sleep if that shows unread slots.
    pub fn prepare_to_sleep(&self, fence: impl Fn()) -> u64 {
        self.consumer.sleeping.store(1, Ordering::Relaxed);
        fence();
        self.tail()
    }

    pub fn wake(&self) {
        self.consumer.sleeping.store(0, Ordering::Relaxed);
    }

    /// Frees the memory that is below both the floor and every lease. This is the owner's side of durability.md rule 17.
    pub fn reclaim(&self, floor: u64, fence: impl Fn()) -> Reclaimed {
        self.floor.floor.store(floor, Ordering::Release);
        fence();
        // A lease that is about to be denied may briefly show a position below the head. The head must not move back to it.
        let before = self.consumer.head.load(Ordering::Relaxed);
        let head = if before < floor { self.oldest_lease().min(floor).max(before) } else { before };
        self.consumer.head.store(head, Ordering::Release);
        fence();
        let wanted_head = self.wanted_head();
        Reclaimed { head, must_wake_producer: wanted_head != 0 && wanted_head <= head }
    }

    /// The head that the producer is waiting for, or 0 if it is not waiting.
    pub fn wanted_head(&self) -> u64 {
        self.producer.wanted_head.load(Ordering::Relaxed)
    }

    /// Acquire loads: everything a reader did under its lease happens before the producer overwrites those bytes.
    fn oldest_lease(&self) -> u64 {
        let words = &self.leases.words[..self.identity.lease_count as usize];
        words.iter().map(|word| word.position.load(Ordering::Acquire)).min().unwrap_or(LEASE_NONE)
    }

    pub fn floor(&self) -> u64 {
        self.floor.floor.load(Ordering::Acquire)
    }

    pub fn close(&self) {
        self.consumer.closed.store(1, Ordering::Release);
    }

    pub fn store_read_position(&self, position: u64) {
        self.read.read_position.store(position, Ordering::Release);
    }

    pub fn read_position(&self) -> u64 {
        self.read.read_position.load(Ordering::Acquire)
    }

    /// Whether the producer has ended, so that nothing more will be published.
    pub fn has_ended(&self) -> bool {
        self.producer.ended.load(Ordering::Acquire) != 0
    }

    // Readers. Each has its own lease word.

    /// The leased position, or `LEASE_NONE`. Only the lease's own thread may call this.
    pub fn lease(&self, index: usize) -> u64 {
        self.leases.words[index].position.load(Ordering::Relaxed)
    }

    /// Takes a lease at `position`. This is the reader's side of durability.md rule 17. A lease that is held at a later position
    /// is extended back, and stays as it was if that is denied.
    pub fn acquire_lease(&self, index: usize, position: u64, fence: impl Fn()) -> Result<(), LeaseDenied> {
        let held = self.lease(index);
        self.leases.words[index].position.store(position, Ordering::Release);
        fence();
        if self.floor() > position {
            return Err(LeaseDenied { must_wake_owner: self.move_lease(index, held, fence) });
        }
        Ok(())
    }

    /// Moves a lease forward, or releases it by moving it to `LEASE_NONE`. The old position already protects the new one, so the
    /// floor need not be checked. Returns true if the owner's doorbell must be rung, because it sleeps while a producer waits.
    pub fn move_lease(&self, index: usize, position: u64, fence: impl Fn()) -> bool {
        self.leases.words[index].position.store(position, Ordering::Release);
        fence();
        self.must_wake_owner()
    }

    fn must_wake_owner(&self) -> bool {
        self.wanted_head() != 0 && self.is_consumer_asleep()
    }

    /// Byte offsets of the header words, named as in layout.rs.
    pub fn describe() -> [(&'static str, u64); 13] {
        [
            ("wordMagic", offset_of!(Self, identity.magic)),
            ("wordFormat", offset_of!(Self, identity.format)),
            ("wordLeaseCount", offset_of!(Self, identity.lease_count)),
            ("wordCapacity", offset_of!(Self, identity.capacity)),
            ("wordTail", offset_of!(Self, producer.tail)),
            ("wordWantedHead", offset_of!(Self, producer.wanted_head)),
            ("wordEnded", offset_of!(Self, producer.ended)),
            ("wordHead", offset_of!(Self, consumer.head)),
            ("wordSleeping", offset_of!(Self, consumer.sleeping)),
            ("wordClosed", offset_of!(Self, consumer.closed)),
            ("wordFloor", offset_of!(Self, floor.floor)),
            ("wordReadPosition", offset_of!(Self, read.read_position)),
            ("wordLeases", offset_of!(Self, leases)),
        ]
        .map(|(name, offset)| (name, offset as u64))
    }
}

//! Exports *rings*: circular buffers in shared memory that carry messages and batches between threads (`ring/layout.rs` describes
//! them). JavaScript allocates the memory. Each message is a *slot*. A *lease* lets another thread read slots in place, by
//! keeping their memory from being reused. A *doorbell* wakes the thread at the other end.
//!
//! JavaScript has its own readers and writers for rings with one producer, in ts/rpc/ring. Rings of batches have several
//! producers, so it writes those through `BindingRingWriter`. `BindingRingReader` is exported for tests.

use super::shared_memory::SharedMemory;
use super::wakeup::BindingDoorbell;
use super::{guarded, guarded_result};
use crate::io::prefer_large_pages;
use crate::ring::{ClaimError, RingError, RingMemory, RingReader, RingWriter};
use napi::bindgen_prelude::{BigInt, Either, Uint8Array};
use napi_derive::napi;

/// Initialises a ring inside `memory`, which must be larger than the ring by the alignment slack in layout.rs. Returns the
/// ring's byte offset, or an error message. Call once, before the memory is touched or shared with another thread.
#[napi]
pub fn initialise_ring(
    memory: SharedMemory,
    capacity: u32,
    cache_size: u32,
    lease_count: u32,
    start: BigInt,
) -> Either<u32, String> {
    guarded_result(|| {
        prefer_large_pages(memory.pointer(), memory.size());
        let offset = RingMemory::aligned_offset(memory.pointer() as usize);
        if offset > memory.size() {
            return Err(RingError::TooSmall.to_string());
        }
        let (capacity, lease_count) = (capacity as usize, lease_count as usize);
        // SAFETY: the range lies inside the view, and the caller has not shared it yet.
        let result = unsafe {
            let base = memory.pointer().add(offset);
            RingMemory::initialise(base, memory.size() - offset, capacity, cache_size as usize, lease_count, start.get_u64().1)
        };
        result.map(|()| offset as u32).map_err(|error| error.to_string())
    })
}

#[napi(object)]
pub struct BindingSlot {
    pub position: BigInt,
    pub end: BigInt,
    pub target: u32,
    pub flags: u32,
    pub request_id: BigInt,
    /// A copy of the slot's payload.
    pub payload: Uint8Array,
}

/// The consumer of a ring. The caller keeps the ring's memory alive.
#[napi]
pub struct BindingRingReader {
    reader: RingReader,
}

/// `memory` must start at the ring's first byte.
#[napi]
pub fn attach_ring_reader(memory: SharedMemory, producer: Option<&BindingDoorbell>) -> Either<BindingRingReader, String> {
    guarded_result(|| {
        // SAFETY: the caller keeps the memory alive and guarantees a single consumer.
        let reader = unsafe { RingReader::attach(memory.pointer(), memory.size()) }.map_err(|error| error.to_string())?;
        Ok(BindingRingReader { reader: producer.map(BindingDoorbell::share).into_iter().fold(reader, RingReader::with_doorbell) })
    })
}

#[napi]
impl BindingRingReader {
    #[napi]
    #[allow(clippy::should_implement_trait)] // Mirrors `RingReader::next`.
    pub fn next(&mut self) -> Option<BindingSlot> {
        guarded(|| {
            self.reader.next().map(|slot| BindingSlot {
                position: slot.position.into(),
                end: slot.end.into(),
                target: slot.target,
                flags: slot.flags,
                request_id: slot.request_id.into(),
                payload: slot.payload.bytes().to_vec().into(),
            })
        })
    }

    #[napi]
    pub fn advance_floor(&mut self, floor: BigInt) {
        guarded(|| self.reader.advance_floor(floor.get_u64().1));
    }

    #[napi]
    pub fn read_position(&self) -> BigInt {
        self.reader.read_position().into()
    }

    #[napi]
    pub fn head(&self) -> BigInt {
        self.reader.head().into()
    }

    #[napi]
    pub fn before_sleep(&mut self) -> bool {
        guarded(|| self.reader.before_sleep())
    }

    #[napi]
    pub fn awake(&mut self) {
        guarded(|| self.reader.after_wake());
    }

    #[napi]
    pub fn is_drained(&mut self) -> bool {
        guarded(|| self.reader.is_drained())
    }
}

/// The producer of a ring. The caller keeps the ring's memory alive.
#[napi]
pub struct BindingRingWriter {
    writer: RingWriter,
    /// Leaves it to JavaScript to wake the consumer for a new slot, which on the same thread needs no system call.
    publisher: RingWriter,
}

/// `memory` must start at the ring's first byte.
#[napi]
pub fn attach_ring_writer(
    memory: SharedMemory,
    producer: u32,
    consumer: Option<&BindingDoorbell>,
) -> Either<BindingRingWriter, String> {
    guarded_result(|| {
        // SAFETY: the caller keeps the memory alive and attaches only native producers.
        let attached = unsafe { RingWriter::attach(memory.pointer(), memory.size()) }.map_err(|error| error.to_string())?;
        let publisher = attached.for_producer(producer as usize);
        let writer = consumer.map(BindingDoorbell::share).into_iter().fold(publisher.clone(), RingWriter::with_doorbell);
        Ok(BindingRingWriter { writer, publisher })
    })
}

#[napi]
impl BindingRingWriter {
    /// Publishes a slot with the payload, after `prefix` as a little-endian u64. Returns whether the caller must wake the
    /// consumer, or the reason why the claim has failed.
    #[napi(ts_return_type = "boolean | 'would-block' | 'too-large' | 'closed'")]
    pub fn put(
        &mut self,
        target: u32,
        flags: u32,
        request_id: f64,
        payload: &[u8],
        prefix: Option<f64>,
    ) -> Either<bool, &'static str> {
        let prefix = prefix.map(|word| (word as u64).to_le_bytes());
        let prefix = prefix.as_ref().map_or(&[][..], |bytes| bytes);
        guarded(|| match self.writer.claim(prefix.len() + payload.len()) {
            Ok(mut claim) => {
                claim.write(prefix);
                claim.fill(|slot| slot[prefix.len()..].copy_from_slice(payload));
                Either::A(self.publisher.publish(claim, target, flags, request_id as u64))
            }
            Err(ClaimError::WouldBlock) => Either::B("would-block"),
            Err(ClaimError::TooLarge) => Either::B("too-large"),
            Err(ClaimError::Closed) => Either::B("closed"),
        })
    }

    #[napi]
    pub fn stop_waiting(&mut self) {
        guarded(|| self.writer.stop_waiting());
    }
}

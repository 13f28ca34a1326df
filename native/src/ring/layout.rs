//! The memory layout of a ring, and which thread writes each part. Mirrors ts/rpc/ring/layout.ts. Both are checked against
//! test/fixtures/ring-layout.json.
//!
//! A ring is one aligned block of memory: a header, then the data area. Both begin at multiples of BLOCK_SIZE, so that
//! the journal can gather whole blocks of the data area into O_DIRECT writes.
//!
//! ```text
//!  byte   word             size  single writer  read by
//!     0   magic             8    initialise     all          ┐ written once,
//!     8   format            4    initialise     all          │ before the ring
//!    12   lease_count       4    initialise     all          │ is shared with
//!    16   capacity          8    initialise     all          │ other threads
//!    24   cache_size        8    initialise     native code  ┘
//!   128   tail              8    producer       consumer     end of the published slots (release)
//!   136   wanted_head       8    producer       consumer     0, or the head at which the blocked claim fits
//!   144   ended             4    producer       consumer     1: nothing more will be published
//!   256   head              8    consumer       producer     freed up to here: may be overwritten (release)
//!   264   sleeping          4    consumer       producer     1: ring the doorbell after publishing
//!   268   closed            4    consumer       producer     1: claims are rejected
//!   384   floor             8    consumer       readers      no new lease can be taken below it
//!   512   read_position     8    consumer       inspection   everything below was read; a new consumer resumes here
//!   640   claims                 native producers, under a lock that also covers their other words
//!  4096   lease[0..64]      8    reader N       consumer     oldest position in use, or NONE; one per 64 bytes
//!  8192   data              capacity
//! ```
//!
//! Words with different writers are at least 64 bytes apart, and most are 128 apart because CPUs prefetch pairs of cache
//! lines. This avoids false sharing. The consumer is also the ring's owner: the shard thread.
//!
//! A position is a 64-bit count of bytes since the ring was created, and is never reused. Its offset in the data area is the
//! position modulo the capacity. At all times `head <= floor <= read_position <= tail <= head + capacity`.
//!
//! The capacity has two parts. The *cache* is for slots that the owner has finished with, but keeps for readers that are behind.
//! The *window* is the rest, and limits the slots that wait. Say a ring of 512 MiB has a cache of 448 MiB. Its owner then keeps
//! the floor 448 MiB below the oldest slot that it still needs, so a slow disk makes producers wait after 64 MiB, and not after 512.
//!
//! ```text
//!  slot:  0 size u32 │ 4 state u32 │ 8 target u32 │ 12 flags u32 │ 16 request id u64 │ 24 reserved u64 │ 32 payload …
//!         │ padding to 32
//! ```
//!
//! The producer and consumer agree on the meaning of `flags`. storage/append.rs defines the flags for batches.
//!
//! `size` counts payload bytes. Slots are contiguous and never wrap around the end of the data area: a slot in state PAD
//! fills the remainder. HOLE marks an aborted claim. The producer may write a slot until it moves `tail` past it. The
//! consumer may then stamp the payload until it moves `head` past it. The slots after the tail, starting at the oldest open
//! claim (CLAIMED), are read only by the producer, so they are never seen if it dies in the middle of a claim.

use crate::io::BLOCK_SIZE;

/// The ASCII bytes "millring", little-endian.
pub const MAGIC: u64 = u64::from_le_bytes(*b"millring");
pub const FORMAT: u32 = 2;

pub const HEADER_SIZE: usize = 2 * BLOCK_SIZE;
pub const CAPACITY_MIN: usize = 64 << 10;
pub const CAPACITY_MAX: usize = 1 << 30;
/// Extra bytes to allocate beyond the header and capacity, so that the allocation contains a block-aligned start.
pub const ALIGNMENT_SLACK: usize = BLOCK_SIZE;

/// The most producers of a ring, and the most leases.
pub const THREADS_MAX: usize = 64;
pub const LEASE_STRIDE: usize = 64;
/// Value of a lease word when no lease is held.
pub const LEASE_NONE: u64 = u64::MAX;

pub const SLOT_HEADER_SIZE: usize = 32;
/// Guarantees that a slot header always fits before the end of the data area, and aligns payloads for vector loads.
pub const SLOT_ALIGNMENT: usize = 32;

pub const STATE_CLAIMED: u32 = 0;
pub const STATE_PUBLISHED: u32 = 1;
pub const STATE_HOLE: u32 = 2;
pub const STATE_PAD: u32 = 3;

#[derive(Clone, Copy, Debug)]
#[repr(C)]
pub struct SlotHeader {
    pub size: u32,
    pub state: u32,
    pub target: u32,
    pub flags: u32,
    pub request_id: u64,
    pub reserved: u64,
}

const _: () = assert!(std::mem::size_of::<SlotHeader>() == SLOT_HEADER_SIZE);

/// Ring bytes occupied by a slot with a payload of this size.
#[must_use]
pub const fn slot_size(payload_size: usize) -> usize {
    (SLOT_HEADER_SIZE + payload_size).next_multiple_of(SLOT_ALIGNMENT)
}

/// The largest payload that the ring accepts. A larger batch needs its own buffer (durability.md rule 19).
#[must_use]
pub const fn payload_size_max(window_size: usize) -> usize {
    window_size / 4
}

#[must_use]
pub const fn is_valid_capacity(capacity: usize) -> bool {
    capacity.is_multiple_of(CAPACITY_MIN) && capacity >= CAPACITY_MIN && capacity <= CAPACITY_MAX
}

/// Lists every layout constant by name, for comparison with the TypeScript implementation and the golden file.
fn describe() -> Vec<(&'static str, u64)> {
    let sizes = [
        ("headerSize", HEADER_SIZE),
        ("capacityMin", CAPACITY_MIN),
        ("capacityMax", CAPACITY_MAX),
        ("alignmentSlack", ALIGNMENT_SLACK),
        ("leasesMax", THREADS_MAX),
        ("leaseStride", LEASE_STRIDE),
        ("slotHeaderSize", SLOT_HEADER_SIZE),
        ("slotAlignment", SLOT_ALIGNMENT),
        ("slotPayloadSize", std::mem::offset_of!(SlotHeader, size)),
        ("slotState", std::mem::offset_of!(SlotHeader, state)),
        ("slotTarget", std::mem::offset_of!(SlotHeader, target)),
        ("slotFlags", std::mem::offset_of!(SlotHeader, flags)),
        ("slotRequestId", std::mem::offset_of!(SlotHeader, request_id)),
    ];
    let states = [
        ("format", FORMAT),
        ("stateClaimed", STATE_CLAIMED),
        ("statePublished", STATE_PUBLISHED),
        ("stateHole", STATE_HOLE),
        ("statePad", STATE_PAD),
    ];
    let mut all = vec![("magic", MAGIC), ("leaseNone", LEASE_NONE)];
    all.extend(states.map(|(name, value)| (name, u64::from(value))));
    all.extend(sizes.map(|(name, value)| (name, value as u64)));
    all.extend(super::header::Header::describe());
    all
}

/// Encodes the values as strings, because JSON numbers are doubles.
#[must_use]
pub fn describe_as_json() -> String {
    let lines: Vec<String> = describe().iter().map(|(name, value)| format!("  \"{name}\": \"{value}\"")).collect();
    format!("{{\n{}\n}}\n", lines.join(",\n"))
}

#[cfg(all(test, not(feature = "loom")))]
mod tests {
    use super::*;

    // These values are a contract between Rust and TypeScript. Changing one requires updating the golden file, FORMAT and
    // ts/rpc/ring/layout.ts.
    #[test]
    fn layout_matches_the_golden_file() {
        assert_eq!(describe_as_json(), include_str!("../../../test/fixtures/ring-layout.json"));
    }

    #[test]
    fn slot_sizes_are_rounded_up_to_the_alignment() {
        assert_eq!(slot_size(0), 32);
        assert_eq!(slot_size(1), 64);
        assert_eq!(slot_size(32), 64);
        assert_eq!(slot_size(33), 96);
    }

    #[test]
    fn capacities_are_multiples_of_the_smallest_within_bounds() {
        assert!(is_valid_capacity(64 << 10) && is_valid_capacity(192 << 10) && is_valid_capacity(1 << 30));
        assert!(!is_valid_capacity(32 << 10) && !is_valid_capacity(2 << 30) && !is_valid_capacity((64 << 10) + 4096));
    }
}

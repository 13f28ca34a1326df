//! The errors of a ring, the buffer in shared memory that passes batches between threads (`layout.rs`). A producer *claims* a
//! slot before it fills it. A reader on another thread takes a *lease*, which keeps published bytes from being overwritten.

use std::fmt;

/// The reason why a memory region cannot be used as a ring.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RingError {
    /// The capacity, or the part of it outside the cache, is not a multiple of 64 KiB within the bounds in layout.rs.
    BadCapacity,
    /// The region is smaller than the header plus the capacity.
    TooSmall,
    /// The header does not start at a block boundary.
    Misaligned,
    /// The lease count exceeds the number of lease words, or a lease index is out of range for this ring.
    BadLease,
    /// The region was never initialised or is not a ring.
    BadMagic,
    UnknownFormat,
}

impl fmt::Display for RingError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::BadCapacity => "ring capacity must be a multiple of 64 KiB, up to 1 GiB",
            Self::TooSmall => "the memory is too small for the ring's header and capacity",
            Self::Misaligned => "the ring does not start at a block boundary",
            Self::BadLease => "lease index or count is out of range for this ring",
            Self::BadMagic => "the memory does not contain an initialised ring",
            Self::UnknownFormat => "unsupported ring format version",
        })
    }
}

impl std::error::Error for RingError {}

/// The reason why a claim was rejected. Nothing was written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClaimError {
    /// There is not enough free space now. A wait has been registered, and the producer's doorbell rings once the claim fits.
    WouldBlock,
    /// The claim can never fit. The batch needs its own aligned buffer (durability.md rule 19).
    TooLarge,
    /// The consumer has closed the ring.
    Closed,
}

/// The lease was denied because the bytes may already have been overwritten. Read them by offset from the segment instead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BelowFloor;

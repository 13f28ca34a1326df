//! Distinct types for the 64-bit numbers that are easy to confuse. Each has only the arithmetic that makes sense for it, and
//! the same layout as `u64`. Code outside the storage engine, and the on-disk codecs, wrap and unwrap the field.

use crate::protocol::records::batch::BatchHeader;
use std::fmt;
use std::ops::{Add, AddAssign, Sub};

/// Defines a wrapper of `u64` that prints as the bare number.
macro_rules! number {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[repr(transparent)]
        pub struct $name(pub u64);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(&self.0, f)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(&self.0, f)
            }
        }
    };
}

/// Lets a point on a line move by a distance, and gives the distance between two points. Two points cannot be added.
macro_rules! distances {
    ($name:ident) => {
        impl Add<u64> for $name {
            type Output = Self;

            #[inline]
            fn add(self, distance: u64) -> Self {
                Self(self.0 + distance)
            }
        }

        impl AddAssign<u64> for $name {
            #[inline]
            fn add_assign(&mut self, distance: u64) {
                self.0 += distance;
            }
        }

        impl Sub for $name {
            type Output = u64;

            #[inline]
            fn sub(self, earlier: Self) -> u64 {
                self.0 - earlier.0
            }
        }
    };
}

number! {
    /// A record's number in its partition. A segment is identified by the offset of its first record.
    Offset
}
number! {
    /// A byte's place in a segment file.
    FilePosition
}
number! {
    /// The caller's name for a request. The store only returns it with the request's event.
    RequestId
}
number! {
    /// The shard sequence: the number of a journal entry among all entries of its shard in this run.
    Sequence
}
number! {
    /// Identifies a compaction pass and the files that it wrote. It rises with each pass, and is 0 for files that appends wrote.
    Generation
}
distances!(Offset);
distances!(FilePosition);

impl Offset {
    /// Above every real offset. As a limit, it means no limit.
    pub const MAX: Self = Self(u64::MAX);

    /// The offset as Kafka's protocol, the leader epoch cache, the producer state and the index represent it.
    #[must_use]
    pub fn signed(self) -> i64 {
        self.0 as i64
    }
}

impl FilePosition {
    pub const START: Self = Self(0);

    /// The position `size` bytes earlier, or the start of the file.
    #[must_use]
    pub fn back(self, size: u64) -> Self {
        Self(self.0.saturating_sub(size))
    }

    /// The number of bytes from here to `end`, or 0 if that lies before this position.
    #[must_use]
    pub fn size_until(self, end: Self) -> u64 {
        end.0.saturating_sub(self.0)
    }

    #[must_use]
    pub fn align_down(self, unit: u64) -> Self {
        Self(self.0 - self.0 % unit)
    }

    #[must_use]
    pub fn align_up(self, unit: u64) -> Self {
        Self(self.0.next_multiple_of(unit))
    }

    #[must_use]
    pub fn is_aligned(self, unit: u64) -> bool {
        self.0.is_multiple_of(unit)
    }
}

impl Generation {
    pub const APPENDED: Self = Self(0);

    #[must_use]
    pub fn next(self) -> Self {
        Self(self.0 + 1)
    }
}

impl Sequence {
    #[must_use]
    pub fn next(self) -> Self {
        Self(self.0 + 1)
    }
}

/// The offsets of a batch. A parsed header never has negative ones.
pub trait BatchOffsets {
    /// The offset of the first record.
    fn base(&self) -> Offset;
    /// The offset after the last record.
    fn next(&self) -> Offset;
}

impl BatchOffsets for BatchHeader {
    #[inline]
    fn base(&self) -> Offset {
        Offset(self.base_offset as u64)
    }

    #[inline]
    fn next(&self) -> Offset {
        Offset(self.next_offset() as u64)
    }
}

//! Passes batches between threads through a multi-producer, single-consumer ring buffer in shared memory. It supports
//! variable-size claims, leases for readers on other threads, and doorbells that ring only when the other side is asleep.
//!
//! layout.rs defines the memory layout, header.rs the synchronization handshakes, writer.rs and reader.rs the producer and
//! consumer, and lease.rs the leases. The TypeScript implementation, in ts/rpc/ring, allows only one producer.
#![allow(unsafe_code)]

mod error;
mod header;
pub mod layout;
mod lease;
#[cfg(all(test, feature = "loom"))]
mod loom;
mod memory;
#[cfg(any(test, feature = "testing"))]
#[path = "tests/owned.rs"]
mod owned;
mod reader;
mod sync;
#[cfg(all(test, not(feature = "loom")))]
mod tests;
mod waiters;
mod writer;

pub use error::{BelowFloor, ClaimError, RingError};
pub use lease::LeaseHolder;
pub use memory::RingMemory;
#[cfg(any(test, feature = "testing"))]
pub use owned::OwnedRing;
pub use reader::{RingReader, Slot};
pub use writer::{Claim, RingWriter};

//! Selects the atomics that the ring uses: loom's with the `loom` feature, for model checking, and core's otherwise.

#[cfg(not(feature = "loom"))]
pub use core::sync::atomic::{AtomicU32, AtomicU64, Ordering, fence};
#[cfg(feature = "loom")]
pub use loom::sync::atomic::{AtomicU32, AtomicU64, Ordering, fence};

/// The fence that every handshake in header.rs depends on. It is passed as a parameter there so that loom tests can omit it
/// and check that they fail.
pub fn full_fence() {
    fence(Ordering::SeqCst);
}

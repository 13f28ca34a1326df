//! Millrace's native core: storage, networking and all other code that moves bytes. docs/ARCHITECTURE.md follows an append
//! through these modules.
// Only `io`, `ring` and `binding` may contain unsafe code. Elsewhere, a few statements write to a `SharedSlice`.

// The loom models of the rings (ring/loom.rs) build only `ring` and its dependencies. Otherwise compiling would take longer
// than running them.

#[cfg(feature = "node")]
pub mod binding;
#[cfg(not(feature = "loom"))]
pub mod compaction;
#[cfg(not(feature = "loom"))]
pub mod consensus;
#[cfg(not(feature = "loom"))]
pub mod fast_path;
pub mod io;
#[cfg(not(feature = "loom"))]
pub mod key_index;
#[cfg(not(feature = "loom"))]
pub mod latency_histogram;
#[cfg(not(feature = "loom"))]
pub mod net;
pub mod protocol;
#[cfg(not(feature = "loom"))]
pub mod push;
#[cfg(not(feature = "loom"))]
pub mod replication;
pub mod ring;
#[cfg(not(feature = "loom"))]
pub mod storage;
#[cfg(all(any(test, feature = "testing"), not(feature = "loom")))]
pub mod testing;

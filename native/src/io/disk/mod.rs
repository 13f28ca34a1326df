//! File I/O: the implementations of the `Io` trait (io_uring, a thread pool, the simulator) and what they share.

pub(super) mod aligned;
pub(super) mod background;
pub(super) mod blocking;
pub(super) mod calls;
pub(super) mod cancellable;
pub(super) mod check;
pub(super) mod cold;
pub(super) mod direct_io;
pub(super) mod error_path;
pub(super) mod fallback;
pub(super) mod file_table;
pub(super) mod inline;
pub(super) mod open;
pub(super) mod read_ahead;
pub(super) mod read_buffers;
pub(super) mod shared_file;
#[cfg(any(test, feature = "testing", feature = "simulation"))]
pub mod sim;
#[cfg(test)]
mod suite;
pub mod task;
pub(super) mod threads;
pub mod trace;
pub(super) mod uring;

//! Crash-image testing on real disks (durability.md rule 25). From the I/O trace of a real run, it rebuilds disk states that
//! a power loss could have left, opens each with the production code, and checks that every acknowledged batch is present.
//!
//! ```text
//!   workload (separate process, real files) ─► trace ─► scenario: I/O records and acks
//!     ─► TraceDisk at a chosen point ─► image: one legal state, as real files ─► recovery ─► check
//! ```
//! `omit_sync` drops one kind of sync from the workload as a negative control. The campaign must then find data loss, or it
//! proves nothing.

pub mod ack_line;
pub mod binary;
pub mod campaign;
pub mod check;
pub mod image;
pub mod omit_sync;
pub mod opening;
pub mod scenario;
pub mod trial;
pub mod watchdog;
pub mod workload;

#[cfg(test)]
mod tests;

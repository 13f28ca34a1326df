//! Deterministic simulation of the storage engine. Runs the production store on a simulated disk, injects crashes, and
//! checks the result against a reference model.
//!
//! ```text
//!   workload (seeded) ─► harness: store + ring on SimDisk ─► events ─► model: what was acknowledged
//!                          │ power loss / kill / fault                   │
//!                          └─► recover ─► audit: what is on disk  ◄──────┘ compared with the model
//! ```
//! `npm run sim` runs campaigns of many seeds. A seed fully determines a run.

pub mod audit;
pub mod campaign;
pub mod compaction;
pub mod drives;
pub mod harness;
pub mod key_reads;
pub mod model;
mod moves;
pub mod roles;
pub mod scale;
pub mod transactions;
pub mod workload;

#[cfg(test)]
pub(crate) mod tests;

//! Deterministic simulation of a cluster. Each node runs the production store and replication code on a simulated disk and
//! network. The controller is scripted, and makes any decision that the real one may.
//!
//! ```text
//!   campaign (seeded faults) ─► cluster ─┬─► nodes: Store + Replicator ◄─► network
//!                                        ├─► controller: roles out, ISR proposals in, both delayed
//!                                        └─► producers and consumers ─► model: what was committed ◄─ audit of the files
//! ```
//! `npm run sim -- --target replication` runs many seeds. A seed fully determines a run.

mod audit;
pub mod campaign;
mod cleaners;
mod comparison;
mod controller;
pub mod faulty_disks;
mod model;
mod network;
mod node;
mod plan;
mod producer;
pub mod stats;
#[cfg(test)]
mod tests;
mod transactor;
mod world;

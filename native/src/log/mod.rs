//! The segment log of one partition.

pub mod config;
pub mod identity;
pub mod ids;
mod last_apart;
pub mod leader_epochs;
pub mod offset_index;
pub mod open_files;
pub mod partition;
pub mod producer_state;
pub mod refused_firsts;
pub mod retention;
pub mod scouts;
pub mod segment;
pub mod verified;

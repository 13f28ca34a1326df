//! The segmented log of one partition: segments, indexes, leader epochs, producer state and retention.

pub mod compaction;
pub mod config;
pub mod identity;
pub mod inherited_batches;
pub mod latest_offsets;
pub mod leader_epochs;
pub mod offset_index;
pub mod open_files;
pub mod partition;
pub mod producer_state;
pub mod read_ahead;
pub mod rejected_batches;
pub mod retention;
pub mod segment;
pub mod transactions;
pub mod verified;

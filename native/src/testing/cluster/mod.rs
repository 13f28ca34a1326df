//! Directed tests of the store and the replicator on three nodes, each with a simulated disk and simulated sockets.
//!
//! There is no controller and no election. A test states the roles ("node 2 leads, with the ISR 2 and 3"), and a leader gets
//! every change of the ISR that it proposes. The cluster simulator (docs/internals/simulator.md) runs whole nodes under random
//! faults.
//!
//! ```text
//!   test ─► world ─┬─► nodes: Store + Replicator ◄─► network
//!                  └─► producers and consumers ─► model: what was committed ◄─ audit of the files
//! ```

mod audit;
mod cleaners;
mod model;
mod network;
mod node;
mod producer;
mod tests;
mod world;

use crate::io::disk::sim::Random;
use crate::replication::ReplicationSettings;
use crate::storage::journal::writer::JournalConfig;
use crate::storage::log::config::LogConfig;
use crate::storage::replica::NodeId;
use crate::storage::types::{Durability, PartitionId, TopicId};
use crate::storage::{BacklogConfig, StoreConfig};

const NODES: [NodeId; 3] = [1, 2, 3];
const BATCH_SIZE_MAX: usize = 40 << 10;

/// The settings of a cluster. Sizes are small, so that a short test fills buffers and rolls segments.
struct Plan {
    seed: u64,
    /// Every partition has a replica on each node, and needs two of them in sync.
    partitions: Vec<LogConfig>,
    store: StoreConfig,
    replication: ReplicationSettings,
    disk_latency_ns: (u64, u64),
    socket_buffer_size: usize,
    is_compacted: bool,
}

impl Plan {
    /// Returns the settings of a test cluster that has one partition with the given durability.
    fn simple(seed: u64, durability: Durability) -> Self {
        let config =
            LogConfig { segment_size_max: 4 << 10, index_interval: 512, durability, retention_ms: None, ..LogConfig::default() };
        // Journal writes of several batches stay small enough to be copied. The layout of larger ones depends on the addresses
        // of their buffers, so a power cut would tear them differently in each run.
        let journal = JournalConfig { size_max: 256 << 10, step: 32 << 10, write_size_max: 24 << 10, ..JournalConfig::default() };
        Self {
            seed,
            partitions: vec![config],
            store: StoreConfig {
                journal,
                write_size: 16 << 10,
                // The segments are too small for direct appends, but a backlog also changes when write-back frees memory.
                backlog: BacklogConfig {
                    size_min: if seed % 2 == 1 { 512 } else { usize::MAX },
                    ..BacklogConfig::NO_DIRECT_APPENDS
                },
                write_age_max_ms: 300,
                checkpoint_age_max_ms: 5000,
                read_ahead_stride: 16 << 10,
                ..StoreConfig::default()
            },
            replication: ReplicationSettings { frame_size: 2 << 10, ..ReplicationSettings::new(32 << 10, BATCH_SIZE_MAX) },
            disk_latency_ns: (100_000, 1_000_000),
            socket_buffer_size: 64 << 10,
            is_compacted: false,
        }
    }
}

/// How often something has happened on any node.
#[derive(Clone, Copy, Debug, Default)]
struct Counts {
    acknowledged_batches: u64,
    acknowledged_duplicates: u64,
    consumed_batches: u64,
    isr_shrinks: u64,
    silent_links: u64,
    full_followers: u64,
    oversized_batches: u64,
    sessions_that_met_damage: u64,
    /// Cleaning passes that were swapped in, and had removed no tombstone.
    plain_swaps: u64,
    stale_plans: u64,
    // A process adds the following counters of its replicator when it ends.
    file_reads: u64,
    truncations: u64,
    resets: u64,
    failed_sessions: u64,
}

fn partition_id(index: usize) -> PartitionId {
    PartitionId { topic: TopicId([7; 16]), index: index as u32 }
}

fn pick<T: Copy>(random: &mut Random, choices: &[T]) -> T {
    choices[random.below(choices.len() as u64) as usize]
}

//! The fixed parameters of one simulated cluster. Sizes are small, so that a short run fills buffers and rolls segments.

use super::cleaners::COMPACTION_FROM;
use super::faulty_disks::FAULTY_DISKS_FROM;
use super::transactor::TRANSACTIONS_FROM;
use crate::io::disk::sim::Random;
use crate::replication::ReplicationSettings;
use crate::storage::journal::writer::JournalConfig;
use crate::storage::log::config::LogConfig;
use crate::storage::log::transactions::aborted::SpillLimits;
use crate::storage::replica::NodeId;
use crate::storage::types::{Durability, PartitionId, TopicId};
use crate::storage::StoreConfig;

pub const BATCH_SIZE_MAX: usize = 40 << 10;
pub const RING_CAPACITY: usize = 64 << 10;

#[derive(Clone, Debug)]
pub struct PartitionPlan {
    pub replicas: Vec<NodeId>,
    pub min_in_sync_replicas: usize,
    pub config: LogConfig,
    pub allows_delete_records: bool,
}

impl PartitionPlan {
    pub fn may_delete(&self) -> bool {
        self.allows_delete_records || self.config.retention_size.is_some()
    }
}

#[derive(Clone, Debug)]
pub struct Plan {
    pub seed: u64,
    /// Node ids start at 1.
    pub nodes_count: NodeId,
    pub partitions: Vec<PartitionPlan>,
    pub shards_max: u32,
    pub store: StoreConfig,
    pub replication: ReplicationSettings,
    pub disk_latency_ns: (u64, u64),
    pub socket_buffer_size: usize,
    pub network_delay_max_ms: u64,
    /// Some messages to and from the controller take this long. The others take a few milliseconds.
    pub controller_delay_max_ms: u64,
    pub has_transactions: bool,
    pub is_compacted: bool,
    pub has_faulty_disks: bool,
    /// The long wait of an election by comparison, after which it may lose records.
    pub recovery_timeout_ms: u64,
    /// The controller wrongly assumes that an `fsync` replica loses nothing in a crash. It shows that the checks can fail.
    pub trusts_synced_replicas: bool,
}

pub fn partition_id(index: usize) -> PartitionId {
    PartitionId { topic: TopicId([7; 16]), index: index as u32 }
}

pub fn pick<T: Copy>(random: &mut Random, choices: &[T]) -> T {
    choices[random.below(choices.len() as u64) as usize]
}

impl Plan {
    /// Three nodes and one partition, which node 1 leads.
    pub fn simple(seed: u64, durability: Durability) -> Self {
        let config =
            LogConfig { segment_size_max: 4 << 10, index_interval: 512, durability, retention_ms: None, ..LogConfig::default() };
        let partition = PartitionPlan { replicas: vec![1, 2, 3], min_in_sync_replicas: 2, config, allows_delete_records: false };
        // Journal writes of several batches stay small enough to be copied. The layout of larger ones depends on the addresses
        // of their buffers, so a power cut would tear them differently in each run.
        let journal = JournalConfig { size_max: 256 << 10, step: 32 << 10, write_size_max: 24 << 10, ..JournalConfig::default() };
        Self {
            seed,
            nodes_count: 3,
            partitions: vec![partition],
            shards_max: 1,
            store: StoreConfig {
                journal,
                write_size: 16 << 10,
                direct_append_size_min: usize::MAX,
                write_age_max_ms: 300,
                checkpoint_age_max_ms: 5000,
                read_ahead_stride: 16 << 10,
                needs_roles: true,
                ..StoreConfig::default()
            },
            replication: ReplicationSettings { frame_size: 2 << 10, ..ReplicationSettings::new(32 << 10, BATCH_SIZE_MAX) },
            disk_latency_ns: (100_000, 1_000_000),
            socket_buffer_size: 64 << 10,
            network_delay_max_ms: 1,
            controller_delay_max_ms: 0,
            has_transactions: false,
            is_compacted: false,
            has_faulty_disks: false,
            recovery_timeout_ms: 60_000,
            trusts_synced_replicas: false,
        }
    }

    pub fn random(seed: u64, random: &mut Random) -> Self {
        let mut plan = Self::simple(seed, Durability::Fsync);
        plan.nodes_count = pick(random, &[3, 3, 3, 3, 4, 5]);
        let template = plan.partitions.remove(0);
        for _ in 0..pick(random, &[1, 1, 1, 2, 2, 2, 3, 3, 4, 8]) {
            plan.partitions.push(random_partition(random, plan.nodes_count, &template));
        }
        plan.shards_max = pick(random, &[1, 1, 1, 1, 2]);
        plan.store.write_age_max_ms = pick(random, &[5, 300, 1000]);
        plan.store.checkpoint_age_max_ms = pick(random, &[500, 10_000, 10_000]);
        plan.replication.frame_size = pick(random, &[256, 2 << 10, 16 << 10]);
        plan.replication.window_size = pick(random, &[512, 16 << 10, 64 << 10]);
        plan.disk_latency_ns = pick(random, &[(10_000, 300_000), (100_000, 1_000_000), (500_000, 4_000_000)]);
        plan.socket_buffer_size = pick(random, &[1 << 10, 8 << 10, 64 << 10]);
        plan.network_delay_max_ms = pick(random, &[0, 1, 5]);
        plan.controller_delay_max_ms = pick(random, &[20, 300, 2000]);
        plan.has_transactions = seed >= TRANSACTIONS_FROM && seed.is_multiple_of(2);
        plan.is_compacted = seed >= COMPACTION_FROM && seed.is_multiple_of(3);
        plan.has_faulty_disks = seed >= FAULTY_DISKS_FROM && seed % 5 < 2;
        if plan.has_faulty_disks {
            plan.recovery_timeout_ms = pick(random, &[200, 60_000]);
        }
        plan.store.aborted_spill = SpillLimits { count_min: 2, pages_max: 3 };
        plan
    }
}

fn random_partition(random: &mut Random, nodes_count: NodeId, template: &PartitionPlan) -> PartitionPlan {
    let count = pick(random, &[2, 3, 3, 3, 3, nodes_count]);
    let first = random.below(nodes_count as u64) as NodeId;
    let has_retention = random.chance(0.15);
    let config = LogConfig {
        durability: pick(random, &[Durability::Fsync, Durability::Fsync, Durability::Buffered]),
        segment_size_max: if has_retention { 1 << 10 } else { pick(random, &[2 << 10, 8 << 10, 1 << 20]) },
        retention_size: has_retention.then_some(512),
        is_log_append_time: random.chance(0.1),
        ..template.config
    };
    PartitionPlan {
        replicas: (0..count).map(|index| 1 + (first + index) % nodes_count).collect(),
        min_in_sync_replicas: pick(random, &[1, 2, 2, 2, count as usize]),
        config,
        allows_delete_records: random.chance(0.3),
    }
}

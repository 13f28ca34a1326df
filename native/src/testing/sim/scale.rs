//! Size presets for a scenario. They set the store configuration and batch sizes, and therefore the size of disk writes.

use super::harness::{small_config, small_log};
use crate::io::disk::sim::Random;
use crate::storage::journal::writer::JournalConfig;
use crate::storage::log::config::LogConfig;
use crate::storage::{BacklogConfig, StoreConfig};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Scale {
    /// A short run exercises journal wraparound, segment rolls, checkpoints and full rings.
    #[default]
    Small,
    /// Few partitions and large segments, so that journal writes hold enough of each partition to use direct appends.
    Dense,
    /// Segment writes as on a busy node: block-aligned and large enough for direct I/O.
    Large,
}

impl Scale {
    #[must_use]
    pub fn config(self) -> StoreConfig {
        let small = small_config();
        match self {
            Self::Small => StoreConfig { read_ahead_stride: 8 << 10, ..small },
            Self::Dense => StoreConfig {
                journal: JournalConfig { size_max: 1 << 20, ..small.journal },
                write_size: 16 << 10,
                direct_write_size_min: 6 << 10,
                backlog: BacklogConfig {
                    size_min: 4 << 10,
                    write_ms_min: 0,
                    large_size_min: usize::MAX,
                    duration_ms: 1,
                    direct_append_size_min: 8 << 10,
                    backlogged_direct_append_size_min: 1 << 10,
                },
                write_age_max_ms: 50,
                checkpoint_age_max_ms: 50,
                read_ahead_stride: 32 << 10,
                ..small
            },
            Self::Large => StoreConfig {
                journal: JournalConfig {
                    size_max: 8 << 20,
                    step: 1 << 20,
                    write_size_max: 512 << 10,
                    gather_size_min: 64 << 10,
                    ..small.journal
                },
                write_size: 128 << 10,
                writes_max: 16,
                backlog: BacklogConfig {
                    size_min: 64 << 10,
                    write_ms_min: 1,
                    large_size_min: 256 << 10,
                    duration_ms: 2,
                    direct_append_size_min: 32 << 10,
                    backlogged_direct_append_size_min: 8 << 10,
                },
                write_age_max_ms: 100,
                unwritten_size_max: 2 << 20,
                read_ahead_stride: 128 << 10,
                ..small
            },
        }
    }

    #[must_use]
    pub fn log(self) -> LogConfig {
        match self {
            Self::Small => small_log(),
            Self::Dense => LogConfig { segment_size_max: 2 << 20, ..small_log() },
            Self::Large => LogConfig { segment_size_max: 768 << 10, index_interval: 4096, ..small_log() },
        }
    }

    #[must_use]
    pub fn ring_capacity(self) -> usize {
        match self {
            Self::Small => 128 << 10,
            Self::Dense => 256 << 10,
            Self::Large => 2 << 20,
        }
    }

    /// The larger scales use fewer partitions, so that each accumulates enough data.
    #[must_use]
    pub fn partitions_max(self) -> u64 {
        match self {
            Self::Small => 6,
            Self::Dense | Self::Large => 3,
        }
    }

    /// Maximum number of workload steps in one run.
    #[must_use]
    pub fn steps_max(self) -> u64 {
        match self {
            Self::Small | Self::Dense => 1500,
            Self::Large => 800,
        }
    }

    /// Picks the size of one record's value. Occasionally it is too large for a ring slot.
    pub fn value_size(self, random: &mut Random) -> u64 {
        match (self, random.below(40)) {
            (Self::Small, 0) => 40 << 10,
            (Self::Small, 1..=4) => 6000,
            (Self::Small, _) => random.between(1, 900),
            (Self::Dense, 0) => 70 << 10,
            (Self::Dense, _) => random.between(1, 6000),
            (Self::Large, 0) => 200 << 10,
            (Self::Large, 1..=4) => 60_000,
            (Self::Large, _) => random.between(1, 14_000),
        }
    }
}

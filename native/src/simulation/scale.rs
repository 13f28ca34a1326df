//! How large everything in a story is: settings, batches, and with them the writes that reach the disk.

use super::rig::{small_config, small_log};
use crate::io::sim::Random;
use crate::journal::writer::JournalConfig;
use crate::log::config::LogConfig;
use crate::store::StoreConfig;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Scale {
    /// A short run sees wraps, rolls, checkpoints and full rings.
    #[default]
    Small,
    /// Few partitions and long segments, so that commits have much of each and write it to its segment.
    Dense,
    /// Segment writes as a busy node has them: cut to whole blocks, and large enough to go around the page cache. That begins at
    /// 128 KiB, here as there: the threshold is the Io's own, and what is tried is what ships.
    Large,
}

impl Scale {
    #[must_use]
    pub fn config(self) -> StoreConfig {
        let small = small_config();
        match self {
            Self::Small => StoreConfig { scout_stride: 8 << 10, ..small },
            Self::Dense => StoreConfig {
                journal: JournalConfig { size_max: 1 << 20, ..small.journal },
                write_size: 16 << 10,
                parted_size_min: 6 << 10,
                deposit_size_min: 4 << 10,
                write_age_max_ms: 50,
                checkpoint_age_max_ms: 50,
                scout_stride: 32 << 10,
                ..small
            },
            Self::Large => StoreConfig {
                journal: JournalConfig {
                    size_max: 8 << 20,
                    step: 1 << 20,
                    commit_size_max: 512 << 10,
                    gather_size_min: 64 << 10,
                    ..small.journal
                },
                write_size: 128 << 10,
                parted_size_min: 128 << 10,
                deposit_size_min: 32 << 10,
                write_age_max_ms: 100,
                unwritten_size_max: 2 << 20,
                scout_stride: 128 << 10,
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

    /// Large ones have to gather much each.
    #[must_use]
    pub fn partitions_max(self) -> u64 {
        match self {
            Self::Small => 6,
            Self::Dense | Self::Large => 3,
        }
    }

    /// Of a life.
    #[must_use]
    pub fn steps_max(self) -> u64 {
        match self {
            Self::Small | Self::Dense => 1500,
            Self::Large => 800,
        }
    }

    /// Of one record. Now and then one that no slot of a ring can hold.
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

//! The log settings that an operator or a hardware profile may override. All others have values that were measured to work everywhere.

use crate::storage::journal::writer::JournalConfig;
use crate::storage::StoreConfig;
use napi_derive::napi;

/// Hardware-specific settings for each shard's log. An absent field keeps its default.
#[derive(Clone, Copy, Default)]
#[napi(object, js_name = "LogTuning")]
pub struct BindingTuning {
    /// Maximum in-flight writes per journal.
    pub journal_writes_max: Option<u32>,
    /// While other journal writes are in flight, a write waits until it has this many bytes or one of them completes.
    pub journal_write_size_min: Option<f64>,
    /// A partition with at least this many bytes in one journal write bypasses the journal with a direct append to its segment.
    pub direct_append_size_min: Option<f64>,
    /// Maximum in-flight segment writes per shard.
    pub segment_writes_max: Option<u32>,
    /// Maximum bytes preallocated in a segment at once.
    pub segment_preallocate_max: Option<f64>,
    /// Time after which a shard with new data starts a checkpoint, unless the amount of data has triggered one sooner.
    pub checkpoint_interval_ms: Option<u32>,
    /// How long a follower may stay behind before its leader takes it out of the in-sync replicas.
    pub replica_lag_max_ms: Option<u32>,
    /// Whether a shard's thread may do small buffered writes itself, which blocks it if the disk hangs. True by default.
    pub writes_inline: Option<bool>,
}

impl BindingTuning {
    #[must_use]
    pub fn applied_to(self, journal: JournalConfig) -> StoreConfig {
        let defaults = StoreConfig::default();
        let size = |given: Option<f64>, default: usize| given.map_or(default, |size| size as usize);
        let count = |given: Option<u32>, default: usize| given.map_or(default, |count| count.max(1) as usize);
        StoreConfig {
            journal: JournalConfig {
                depth: count(self.journal_writes_max, journal.depth),
                gather_size_min: size(self.journal_write_size_min, journal.gather_size_min).min(journal.write_size_max),
                ..journal
            },
            direct_append_size_min: size(self.direct_append_size_min, defaults.direct_append_size_min).max(32 << 10),
            writes_max: count(self.segment_writes_max, defaults.writes_max),
            reserve_size_max: (size(self.segment_preallocate_max, defaults.reserve_size_max as usize) as u64).max(64 << 10),
            checkpoint_age_max_ms: self.checkpoint_interval_ms.map_or(defaults.checkpoint_age_max_ms, u64::from),
            replica_lag_max_ms: self.replica_lag_max_ms.map_or(defaults.replica_lag_max_ms, u64::from),
            ..defaults
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn absent_settings_keep_defaults_and_extreme_values_are_clamped() {
        let journal = JournalConfig { write_size_max: 256 << 10, ..JournalConfig::default() };
        let untuned = BindingTuning::default().applied_to(journal);
        assert_eq!((untuned.journal.depth, untuned.writes_max), (journal.depth, StoreConfig::default().writes_max));
        let tuning = BindingTuning {
            journal_writes_max: Some(0),
            journal_write_size_min: Some(1e9),
            direct_append_size_min: Some(1.0),
            segment_writes_max: Some(7),
            segment_preallocate_max: Some(1.0),
            checkpoint_interval_ms: Some(500),
            ..BindingTuning::default()
        };
        let tuned = tuning.applied_to(journal);
        assert_eq!(tuned.checkpoint_age_max_ms, 500);
        assert_eq!((tuned.journal.depth, tuned.journal.gather_size_min), (1, 256 << 10));
        assert_eq!((tuned.direct_append_size_min, tuned.writes_max, tuned.reserve_size_max), (32 << 10, 7, 64 << 10));
    }
}

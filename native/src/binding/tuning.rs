//! The log settings that an operator or a hardware profile may override. All others have values that were measured to work
//! everywhere.

use crate::storage::StoreConfig;
use crate::storage::journal::writer::JournalConfig;
use napi_derive::napi;

/// Hardware-specific settings for each shard's log. An absent field keeps its default.
#[derive(Clone, Copy, Default)]
#[napi(object, js_name = "LogTuning")]
pub struct BindingTuning {
    /// Maximum in-flight writes per journal.
    pub journal_writes_max: Option<u32>,
    /// While other journal writes are in flight, a write waits until it has this many bytes or one of them completes.
    pub journal_write_size_min: Option<f64>,
    /// Maximum in-flight segment writes per shard.
    pub segment_writes_max: Option<u32>,
    /// Maximum bytes preallocated in a segment at once.
    pub segment_preallocate_max: Option<f64>,
    /// Time after which a shard with new data starts a checkpoint, unless the amount of data has triggered one sooner.
    pub checkpoint_interval_ms: Option<u32>,
    /// How long a follower may stay behind before its leader takes it out of the in-sync replicas.
    pub replica_lag_max_ms: Option<u32>,
    /// How long a follower may make no progress while another is ahead, before it leaves an ISR that can spare it. 0 is for ever.
    pub replica_stall_max_ms: Option<u32>,
    /// How long a partition remembers a producer that has stopped writing to it.
    pub producer_expiration_ms: Option<u32>,
    /// Whether a shard's thread may do small buffered writes itself, which blocks it if the disk hangs. True by default.
    pub writes_inline: Option<bool>,
}

impl BindingTuning {
    #[must_use]
    pub fn applied_to(self, journal: JournalConfig) -> StoreConfig {
        let defaults = StoreConfig::default();
        let size = |given: Option<f64>, default: usize| given.map_or(default, |size| size as usize);
        let count = |given: Option<u32>, default: usize| given.map_or(default, |count| count as usize);
        StoreConfig {
            journal: JournalConfig {
                depth: count(self.journal_writes_max, journal.depth),
                gather_size_min: size(self.journal_write_size_min, journal.gather_size_min),
                ..journal
            },
            writes_max: count(self.segment_writes_max, defaults.writes_max),
            reserve_size_max: self.segment_preallocate_max.map_or(defaults.reserve_size_max, |size| size as u64),
            checkpoint_age_max_ms: self.checkpoint_interval_ms.map_or(defaults.checkpoint_age_max_ms, u64::from),
            replica_lag_max_ms: self.replica_lag_max_ms.map_or(defaults.replica_lag_max_ms, u64::from),
            replica_stall_max_ms: self.replica_stall_max_ms.map_or(defaults.replica_stall_max_ms, u64::from),
            producer_expiration_ms: self.producer_expiration_ms.map_or(defaults.producer_expiration_ms, u64::from),
            ..defaults
        }
        .clamped()
    }
}

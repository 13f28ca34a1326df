//! The topic settings that the storage engine needs, with the name of the topic config that each comes from.

use crate::storage::types::Durability;

/// The topic settings that the data plane applies to one partition's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogConfig {
    /// `max.message.bytes`.
    pub batch_size_max: u32,
    /// `segment.bytes`.
    pub segment_size_max: u64,
    /// `segment.ms`.
    pub segment_age_max_ms: u64,
    /// `index.interval.bytes`.
    pub index_interval: u32,
    /// `message.timestamp.type=LogAppendTime`.
    pub is_log_append_time: bool,
    /// The guarantee an acknowledgement gives. This is how `flush.messages` is interpreted.
    pub durability: Durability,
    /// `retention.ms` and `retention.bytes`. `None` means no limit.
    pub retention_ms: Option<u64>,
    pub retention_size: Option<u64>,
    /// `record.validation=full`.
    pub validates_records: bool,
}

impl Default for LogConfig {
    fn default() -> Self {
        const DAY_MS: u64 = 24 * 60 * 60 * 1000;
        Self {
            batch_size_max: 1 << 20,
            segment_size_max: 1 << 30,
            segment_age_max_ms: 7 * DAY_MS,
            index_interval: 4096,
            is_log_append_time: false,
            durability: Durability::Fsync,
            retention_ms: Some(7 * DAY_MS),
            retention_size: None,
            validates_records: true,
        }
    }
}

//! The rules of a topic that a producer's records must meet beyond being well-formed. `visitor.rs` adds those for visitors.
//!
//! The fast path applies them to each batch that it receives. It leaves a batch that breaks one to TypeScript, which calls this
//! code again to learn which records to name in the error.
//!
//! A *visitor* is an untrusted client with a limited token. The *fast path* is the Rust code that serves routine produce and
//! fetch requests without entering JavaScript.

use super::batch::{BatchHeader, NO_TIMESTAMP};
use super::scan::RecordSummary;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Violation {
    MissingKey,
    TimestampOutOfRange,
    KeyNotAllowed,
    KeyTooLarge,
    RecordTooLarge,
    InvalidHeaders,
    WrongPartition,
}

#[derive(Clone, Copy, Debug)]
pub struct TopicRules {
    /// The topic is compacted.
    pub needs_keys: bool,
    /// Each key must meet the rules in `placement.rs`. Such a topic also needs keys.
    pub is_state_topic: bool,
    /// `message.timestamp.before.max.ms` and `message.timestamp.after.max.ms`. `i64::MAX` means no limit.
    pub timestamp_before_max_ms: i64,
    pub timestamp_after_max_ms: i64,
}

impl TopicRules {
    pub const NONE: Self =
        Self { needs_keys: false, is_state_topic: false, timestamp_before_max_ms: i64::MAX, timestamp_after_max_ms: i64::MAX };

    /// Whether a batch that passes `accepts_header` can still break a rule.
    #[must_use]
    pub fn must_read_records(&self) -> bool {
        self.needs_keys || self.timestamp_before_max_ms != i64::MAX
    }

    /// Checks the largest timestamp that the header states. Retention and searches by time rely on that one.
    #[must_use]
    pub fn accepts_header(&self, header: &BatchHeader, now_ms: i64) -> bool {
        header.max_timestamp == NO_TIMESTAMP || !self.is_too_new(header.max_timestamp, now_ms)
    }

    /// As in Kafka, a missing key takes precedence, and a record without a timestamp is never out of range.
    #[must_use]
    pub fn check(&self, record: &RecordSummary, now_ms: i64) -> Option<Violation> {
        if self.needs_keys && !record.has_key {
            return Some(Violation::MissingKey);
        }
        let is_too_old = now_ms.saturating_sub(record.timestamp) > self.timestamp_before_max_ms;
        let is_out_of_range = record.timestamp != NO_TIMESTAMP && (is_too_old || self.is_too_new(record.timestamp, now_ms));
        is_out_of_range.then_some(Violation::TimestampOutOfRange)
    }

    fn is_too_new(&self, timestamp: i64, now_ms: i64) -> bool {
        timestamp.saturating_sub(now_ms) > self.timestamp_after_max_ms
    }
}

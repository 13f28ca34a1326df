//! Applies a topic's rules to the records of a batch, on the thread that has received it.
//!
//! This decodes all records, so the store does not decode them again. A batch that breaks a rule goes to TypeScript, which
//! words the error. So does one that is expensive to decompress, because TypeScript charges its time to the client.

use crate::protocol::records::compression::{Compression, check_java_compatible};
use crate::protocol::records::decode::split_payload;
use crate::protocol::records::placement::Placement;
use crate::protocol::records::rules::TopicRules;
use crate::protocol::records::scan::{FREE_RATIO, INLINE_SIZE_MAX, RecordScanner};

/// The cost of the compressed batches that one run of the fast path may check. See `RecordScanner::cost`.
const COST_PER_RUN: usize = 4 << 20;
/// Any batch may expand to this size, because a single small record can compress far better than `FREE_RATIO`.
const FREE_SIZE: usize = 16 << 10;

#[derive(Default)]
pub struct RecordChecks {
    cost: usize,
}

impl RecordChecks {
    pub fn end_run(&mut self) {
        self.cost = 0;
    }

    /// Whether all records are known to be well-formed and allowed. The store checks the header and the CRC.
    pub fn accepts(&mut self, batch: &[u8], rules: TopicRules, placement: Placement, now_ms: i64) -> bool {
        let Ok((_, compression, payload)) = split_payload(batch) else { return false };
        let scanner = match compression {
            Compression::None => RecordScanner::new(batch, 0),
            _ if self.cost >= COST_PER_RUN || batch.len() > INLINE_SIZE_MAX => return false,
            _ if check_java_compatible(compression, payload).is_err() => return false,
            _ => RecordScanner::inline(batch, (batch.len() * FREE_RATIO).clamp(FREE_SIZE, INLINE_SIZE_MAX)),
        };
        let Ok(mut scanner) = scanner else { return false };
        let invalid = scanner.find(|record| rules.check(record, now_ms).is_some());
        if compression != Compression::None {
            self.cost += batch.len() + scanner.cost();
        }
        invalid == Ok(None) && (!rules.is_state_topic || placement.find_invalid_key(batch, INLINE_SIZE_MAX) == Ok(None))
    }
}

//! Checks the records of a produced batch against its topic's rules, such as that each has a key. `produce.rs` calls it on the
//! thread that has received the batch, before it appends the batch on the *fast path*, without JavaScript.
//!
//! This decodes all records, so the store does not decode them again. A batch that is not accepted here is not rejected, but goes
//! to TypeScript. If it breaks a rule, TypeScript builds the error. If it is expensive to decompress, TypeScript charges that
//! time to the client.

use crate::protocol::records::compression::{Compression, check_java_compatible};
use crate::protocol::records::decode::split_payload;
use crate::protocol::records::placement::Placement;
use crate::protocol::records::rules::TopicRules;
use crate::protocol::records::scan::{FREE_RATIO, INLINE_SIZE_MAX, RecordScanner};

/// Limits the work on compressed batches in one *run*, one call of the fast path by the thread's event loop. Further ones go to
/// TypeScript. A batch costs its size plus `RecordScanner::cost`.
const COST_PER_RUN: usize = 4 << 20;
/// A compressed batch is checked here only if it expands at most `FREE_RATIO` times, or to at most this size. The second limit
/// exists because a single small record can compress far better than that ratio.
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
            // Producers may not send compressed data that Kafka's Java client cannot read, because it would block Java consumers.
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

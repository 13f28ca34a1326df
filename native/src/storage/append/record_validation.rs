//! Validates the records of producers' batches, and shares the shard thread's time between partitions while doing so
//! (docs/decisions/0048-records-are-validated-on-produce.md).
//!
//! A 2 KB batch can decompress to 64 MiB, and one request can carry thousands of them. So a batch may always expand to
//! `FREE_RATIO` times its size, but bytes beyond that come out of a budget that grows with each tick. While the budget is
//! spent, such a batch waits at the front of its partition's queue, and the waiting partitions take turns. Appends to other
//! partitions, reads and acknowledgements go on in between.

use crate::protocol::records::compression::CompressionError;
use crate::protocol::records::decode::RecordError;
use crate::protocol::records::scan::{RecordScanner, DECOMPRESSED_SIZE_MAX};
use std::collections::VecDeque;

const FREE_RATIO: usize = 16;
const BUDGET_PER_TICK: i64 = 4 << 20;

pub(super) enum Verdict {
    Valid,
    Invalid(RecordError),
    /// The budget is spent. `next_deferred` returns the partition when it is its turn.
    Deferred,
}

#[derive(Default)]
pub(super) struct RecordValidator {
    /// Bytes charged to the budget and not yet paid off. A batch is never interrupted, so this can exceed a tick's budget.
    spent: i64,
    /// Partitions whose first waiting append was deferred, oldest first, without duplicates.
    deferred: VecDeque<u32>,
}

impl RecordValidator {
    /// Validates the records of a batch whose header and CRC are valid.
    pub fn validate(&mut self, partition: u32, batch: &[u8]) -> Verdict {
        let free_size = (batch.len() * FREE_RATIO).min(DECOMPRESSED_SIZE_MAX);
        let size_max = if self.has_budget() { DECOMPRESSED_SIZE_MAX } else { free_size };
        let result = RecordScanner::new(batch, size_max).and_then(|mut scanner| {
            let result = scanner.validate();
            self.spent += scanner.decompressed_size().saturating_sub(batch.len() * FREE_RATIO) as i64;
            result
        });
        match result {
            Ok(()) => Verdict::Valid,
            Err(RecordError::Compression(CompressionError::TooLarge { .. })) if size_max < DECOMPRESSED_SIZE_MAX => {
                if !self.deferred.contains(&partition) {
                    self.deferred.push_back(partition);
                }
                Verdict::Deferred
            }
            Err(error) => Verdict::Invalid(error),
        }
    }

    pub fn begin_tick(&mut self) {
        self.spent = (self.spent - BUDGET_PER_TICK).max(0);
    }

    /// The next partition whose appends should be retried in this tick.
    pub fn next_deferred(&mut self) -> Option<u32> {
        self.has_budget().then(|| self.deferred.pop_front())?
    }

    pub fn has_deferred(&self) -> bool {
        !self.deferred.is_empty()
    }

    fn has_budget(&self) -> bool {
        self.spent < BUDGET_PER_TICK
    }
}

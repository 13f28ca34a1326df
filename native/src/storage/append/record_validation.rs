//! Validates the records of producers' batches, and shares the shard thread's time between partitions while doing so
//! (docs/decisions/0048-records-are-validated-on-produce.md).
//!
//! A 2 KB batch can decompress to 64 MiB, and one request can carry thousands of them. Two limits apply to compressed batches:
//!
//! - The expansion budget. A batch may expand to `FREE_RATIO` times its size, but bytes beyond that come out of a budget that
//!   grows with each tick. It lets ordinary batches overtake decompression bombs.
//! - The work limit, `StoreConfig::decompression_size_per_tick`. It counts all input and output bytes, because a full 64 MiB
//!   ring can expand to 1 GiB without touching the budget.
//!
//! A batch that meets either limit waits at the front of its partition's queue, and the waiting partitions take turns. Appends
//! to other partitions, reads and acknowledgements go on in between.

use crate::protocol::records::batch::{BatchHeader, HEADER_SIZE};
use crate::protocol::records::compression::{check_java_compatible, Compression, CompressionError};
use crate::protocol::records::decode::RecordError;
use crate::protocol::records::scan::{RecordScanner, DECOMPRESSED_SIZE_MAX};
use std::collections::VecDeque;

const FREE_RATIO: usize = 16;
const BUDGET_PER_TICK: i64 = 4 << 20;

pub(super) enum Verdict {
    Valid,
    Invalid(RecordError),
    /// A limit was reached. `next_deferred` returns the partition when it is its turn.
    Deferred,
}

#[derive(Default)]
pub(super) struct RecordValidator {
    /// Bytes charged to the budget and not yet paid off. A batch is never interrupted, so this can exceed a tick's budget.
    spent: i64,
    /// Input and output bytes of decompression since the tick began. The last batch can take it beyond `work_max`.
    work: usize,
    work_max: usize,
    /// Partitions whose first waiting append needs the expansion budget, oldest first, without duplicates.
    awaiting_budget: VecDeque<u32>,
    /// The same for the work limit. The queues are separate so that ordinary batches do not wait until bombs are paid off.
    awaiting_tick: VecDeque<u32>,
}

impl RecordValidator {
    pub fn new(work_max: usize) -> Self {
        assert!(work_max > 0, "a tick must be able to validate a compressed batch");
        Self { work_max, ..Self::default() }
    }

    /// Validates the records of a batch whose header and CRC are valid.
    pub fn validate(&mut self, partition: u32, header: &BatchHeader, batch: &[u8]) -> Verdict {
        let result = match Compression::from_id(header.attributes.compression_id()) {
            // The scanner rejects an unknown codec.
            Some(Compression::None) | None => RecordScanner::new(batch, 0).and_then(|mut scanner| scanner.validate()),
            Some(_) if self.is_at_work_limit() => return defer(&mut self.awaiting_tick, partition),
            Some(compression) => {
                let free_size = (batch.len() * FREE_RATIO).min(DECOMPRESSED_SIZE_MAX);
                let size_max = if self.has_budget() { DECOMPRESSED_SIZE_MAX } else { free_size };
                match self.validate_compressed(compression, batch, size_max) {
                    Err(RecordError::Compression(CompressionError::TooLarge { .. })) if size_max < DECOMPRESSED_SIZE_MAX => {
                        return defer(&mut self.awaiting_budget, partition);
                    }
                    result => result,
                }
            }
        };
        match result {
            Ok(()) => Verdict::Valid,
            Err(error) => Verdict::Invalid(error),
        }
    }

    /// Charges the decompression to both limits, whether or not it succeeds.
    fn validate_compressed(&mut self, compression: Compression, batch: &[u8], size_max: usize) -> Result<(), RecordError> {
        check_java_compatible(compression, &batch[HEADER_SIZE..])?;
        let mut scanner = RecordScanner::new(batch, size_max)?;
        let result = scanner.validate();
        let output_size = scanner.decompressed_size() + scanner.discarded_size();
        self.spent += output_size.saturating_sub(batch.len() * FREE_RATIO) as i64;
        self.work += batch.len() + output_size;
        result
    }

    pub fn begin_tick(&mut self) {
        self.spent = (self.spent - BUDGET_PER_TICK).max(0);
        self.work = 0;
    }

    /// The next partition whose appends should be retried in this tick. Neither queue starves the other: once a partition from
    /// `awaiting_budget` has used up a tick's work, it continues at the back of `awaiting_tick`.
    pub fn next_deferred(&mut self) -> Option<u32> {
        if self.is_at_work_limit() {
            return None;
        }
        let within_budget = if self.has_budget() { self.awaiting_budget.pop_front() } else { None };
        within_budget.or_else(|| self.awaiting_tick.pop_front())
    }

    pub fn has_deferred(&self) -> bool {
        !self.awaiting_budget.is_empty() || !self.awaiting_tick.is_empty()
    }

    pub fn is_at_work_limit(&self) -> bool {
        self.work >= self.work_max
    }

    fn has_budget(&self) -> bool {
        self.spent < BUDGET_PER_TICK
    }
}

fn defer(queue: &mut VecDeque<u32>, partition: u32) -> Verdict {
    if !queue.contains(&partition) {
        queue.push_back(partition);
    }
    Verdict::Deferred
}

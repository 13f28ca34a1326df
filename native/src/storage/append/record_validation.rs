//! Validates the records of producers' batches, and shares the shard thread's time between partitions while doing so
//! (decision 0048).
//!
//! A 2 KB batch can decompress to 64 MiB, and one request can carry thousands of them. Three limits apply to compressed batches:
//!
//! - The shard thread decompresses at most `INLINE_SIZE_MAX` of a batch, and parses at most 65,536 records and headers.
//!   Larger batches are validated on another thread, one at a time.
//! - The expansion budget. A batch may expand to `FREE_RATIO` times its size, but bytes beyond that come out of a budget that
//!   grows with each tick. It lets ordinary batches overtake decompression bombs.
//! - The work limit, `StoreConfig::decompression_size_per_tick`. It counts all input and output bytes, because a full 64 MiB
//!   ring can expand to 1 GiB without touching the budget.
//!
//! A batch that meets a limit waits at the front of its partition's queue, and the waiting partitions take turns. Appends to
//! other partitions, reads and acknowledgements go on in between.
//!
//! A *tick* is one round of the shard thread's event loop. A *decompression bomb* is a batch that expands to more than
//! `FREE_RATIO` (16) times its size. The budget is 1 MiB per tick. Say a batch of 2 KiB expands to 800 KiB: 32 KiB are free, and
//! 768 KiB are charged.

use crate::protocol::records::batch::{BatchHeader, HEADER_SIZE};
use crate::protocol::records::compression::{Compression, check_java_compatible};
use crate::protocol::records::decode::{RecordError, split_payload};
use crate::protocol::records::scan::{DECOMPRESSED_SIZE_MAX, FREE_RATIO, INLINE_SIZE_MAX, RecordScanner};
use crate::storage::TaskResult;
use crate::storage::environment::Environment;
use crate::storage::partitions::Partitions;
use rustc_hash::FxHashSet;
use std::collections::VecDeque;
use std::sync::Arc;

const BUDGET_PER_TICK: i64 = 1 << 20;
/// After the other thread has validated a decompression bomb, every partition that waits for that thread counts as delayed by
/// bombs for this long. `append.rs` rejects such a partition's waiting batches if they pile up.
const SUSPICION_MS: u64 = 10_000;

pub(super) enum Verdict {
    Valid,
    Invalid(RecordError),
    /// A limit was reached. The partition is retried when it is its turn.
    Deferred,
}

/// The result of validating a batch on the other thread.
pub struct ValidatedBatch {
    pub(super) partition: u32,
    batch: Arc<[u8]>,
    result: Result<(), RecordError>,
    cost: usize,
}

/// Partitions that wait for something, oldest first, without duplicates.
#[derive(Default)]
struct PartitionQueue {
    order: VecDeque<u32>,
    members: FxHashSet<u32>,
}

impl PartitionQueue {
    fn defer(&mut self, partition: u32) -> Verdict {
        if self.members.insert(partition) {
            self.order.push_back(partition);
        }
        Verdict::Deferred
    }

    fn pop(&mut self) -> Option<u32> {
        self.order.pop_front().inspect(|partition| _ = self.members.remove(partition))
    }
}

#[derive(Default)]
pub(super) struct RecordValidator {
    /// Bytes charged to the budget and not yet paid off. A batch is never interrupted, so this can exceed a tick's budget.
    spent: i64,
    /// Input and output bytes of decompression since the tick began. The last batch can take it beyond `work_max`.
    work: usize,
    work_max: usize,
    /// The queues are separate so that ordinary batches do not wait until bombs are paid off.
    awaiting_budget: PartitionQueue,
    awaiting_tick: PartitionQueue,
    awaiting_thread: PartitionQueue,
    /// The partition whose first waiting batch is being validated on the other thread.
    on_thread: Option<u32>,
    /// That thread's last result, until the partition is retried.
    validated: Option<ValidatedBatch>,
    suspects_until_ms: u64,
}

impl RecordValidator {
    pub fn new(work_max: usize) -> Self {
        assert!(work_max > 0, "a tick must be able to validate a compressed batch");
        Self { work_max, ..Self::default() }
    }

    /// Validates the records of a batch whose header and CRC are valid.
    pub fn validate(&mut self, partition: u32, header: &BatchHeader, batch: &[u8]) -> Verdict {
        // The bytes are compared, because the partition's first waiting batch may have changed meanwhile.
        let validated = self.validated.take_if(|validated| validated.partition == partition && *validated.batch == *batch);
        let result = match (validated, Compression::from_id(header.attributes.compression_id())) {
            (Some(validated), _) => validated.result,
            // The scanner rejects an unknown codec.
            (None, Some(Compression::None) | None) => RecordScanner::new(batch, 0).and_then(|mut scanner| scanner.validate()),
            _ if batch.len() > INLINE_SIZE_MAX => return self.awaiting_thread.defer(partition),
            _ if self.is_at_work_limit() => return self.awaiting_tick.defer(partition),
            _ => {
                let free_size = batch.len() * FREE_RATIO;
                let size_max = if self.has_budget() { INLINE_SIZE_MAX } else { free_size.min(INLINE_SIZE_MAX) };
                let (result, cost) = validate_compressed(batch, RecordScanner::inline(batch, size_max));
                self.spent += cost.saturating_sub(free_size) as i64;
                self.work += batch.len() + cost;
                let is_too_large = result.as_ref().is_err_and(RecordError::is_too_large);
                if is_too_large && size_max == INLINE_SIZE_MAX {
                    return self.awaiting_thread.defer(partition);
                }
                // With the budget used up, the scan had only `free_size` bytes. It can fail with an error other than "too large"
                // after it has decompressed more than that, because zstd decodes a whole block at once. Such a batch also waits
                // for the budget.
                if is_too_large || (size_max < INLINE_SIZE_MAX && result.is_err() && cost > free_size) {
                    return self.awaiting_budget.defer(partition);
                }
                result
            }
        };
        match result {
            Ok(()) => Verdict::Valid,
            Err(error) => Verdict::Invalid(error),
        }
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
        let within_budget = if self.has_budget() { self.awaiting_budget.pop() } else { None };
        within_budget.or_else(|| self.awaiting_tick.pop())
    }

    /// Hands a copy of the next partition's first waiting batch to the other thread, unless that is busy.
    pub fn start_thread(&mut self, env: &mut Environment, partitions: &Partitions) {
        while self.on_thread.is_none() {
            let Some(partition) = self.awaiting_thread.pop() else { return };
            let Some(append) = partitions.get(partition).and_then(|state| state.waiting().front()) else { continue };
            self.on_thread = Some(partition);
            let batch: Arc<[u8]> = append.slice.bytes().into();
            let validate = move || {
                let (result, cost) = validate_compressed(&batch, RecordScanner::new(&batch, DECOMPRESSED_SIZE_MAX));
                ValidatedBatch { partition, batch, result, cost }
            };
            let files = env.files();
            env.spawn(async move { TaskResult::Validated(files.compute(validate).await) });
        }
    }

    pub fn on_validated(&mut self, validated: ValidatedBatch, now_ms: u64) {
        if validated.cost > validated.batch.len() * FREE_RATIO {
            self.suspects_until_ms = now_ms + SUSPICION_MS;
        }
        (self.on_thread, self.validated) = (None, Some(validated));
    }

    /// Whether the partition waits because of batches that expand more than `FREE_RATIO` times.
    pub fn is_delayed_by_bombs(&self, partition: u32, now_ms: u64) -> bool {
        let needs_thread = self.on_thread == Some(partition) || self.awaiting_thread.members.contains(&partition);
        self.awaiting_budget.members.contains(&partition) || (needs_thread && now_ms < self.suspects_until_ms)
    }

    /// Whether the next tick can make progress.
    pub fn has_deferred(&self) -> bool {
        let can_start_thread = self.on_thread.is_none() && !self.awaiting_thread.order.is_empty();
        can_start_thread || !self.awaiting_budget.order.is_empty() || !self.awaiting_tick.order.is_empty()
    }

    fn is_at_work_limit(&self) -> bool {
        self.work >= self.work_max
    }

    fn has_budget(&self) -> bool {
        self.spent < BUDGET_PER_TICK
    }
}

/// Validates a compressed batch. Returns the result and the cost of the scan, which an invalid batch has too.
fn validate_compressed(batch: &[u8], scanner: Result<RecordScanner, RecordError>) -> (Result<(), RecordError>, usize) {
    let mut cost = 0;
    let result = scanner.and_then(|mut scanner| {
        check_java_compatible(split_payload(batch)?.1, &batch[HEADER_SIZE..])?;
        let result = scanner.validate();
        cost = scanner.cost();
        result
    });
    (result, cost)
}

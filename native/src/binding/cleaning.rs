//! Exports the steps of log compaction that run on the thread that owns the partition. The slow step, which rewrites segments,
//! runs on another thread, so that it does not delay clients:
//!
//! 1. `dirty_logs` reports how much of each compacted partition has not been compacted yet. TypeScript chooses a partition.
//! 2. `plan_cleaning` makes a *plan*, which lists the segments to compact. The plan stays in native memory under an id.
//! 3. A cleaner thread finds the plan by that id, writes new segments, and leaves its result here (`cleaner.rs`).
//! 4. `end_cleaning` does the *swap*: it puts the new segments in place of the old ones, or deletes them if the plan is stale.
//!
//! One run through steps 2 to 4 is a *pass*. Each swap raises the log's *generation*, the number of its current set of files.

use super::borrowed_array::BorrowedArray;
use super::event_abi::exact;
use super::failure::BindingFailure;
use super::read_abi::{encode_read, failed_read};
use super::registry::Registry;
use super::store::BindingStore;
use super::{guarded, guarded_failure};
use crate::io::ProgressHandle;
use crate::storage::cleaning::{CleaningPlan, CleaningResult, CompactionConfig, DirtyLog};
use crate::storage::types::{Generation, Offset, RequestId};
use napi_derive::napi;
use std::collections::HashMap;
use std::sync::{Arc, LazyLock, OnceLock};

static PASSES: LazyLock<Registry<Pass>> = LazyLock::new(Registry::default);

struct Pass {
    partition: u32,
    plan: Arc<CleaningPlan>,
    result: OnceLock<CleaningResult>,
    cancellation: ProgressHandle,
}

/// The passes that one store has planned and not ended, by plan id.
#[derive(Default)]
pub(super) struct Passes(HashMap<u32, Arc<Pass>>);

/// The plan with this id, unless its pass has ended or its store is closed. Any thread may call this.
pub fn plan_of(plan_id: u32) -> Option<Arc<CleaningPlan>> {
    PASSES.get(plan_id).map(|pass| Arc::clone(&pass.plan))
}

/// The flag that stops the plan's pass. Any thread may call this.
pub fn cancellation_of(plan_id: u32) -> Option<ProgressHandle> {
    PASSES.get(plan_id).map(|pass| pass.cancellation.clone())
}

/// Leaves the cleaner's result for the swap. Any thread may call this.
pub fn set_result(plan_id: u32, result: CleaningResult) {
    if let Some(pass) = PASSES.get(plan_id) {
        assert!(pass.result.set(result).is_ok(), "plan {plan_id} was cleaned twice");
    }
}

/// See `CompactionSettings` in ts/model/config/topic-settings.ts.
#[napi(object, js_name = "CompactionConfig")]
pub struct BindingCompactionConfig {
    pub lag_min_ms: f64,
    pub lag_max_ms: f64,
    pub delete_retention_ms: f64,
    pub dirty_ratio_min: f64,
    pub file_delete_delay_ms: f64,
}

/// A compacted partition. Sizes are in bytes and count whole segments.
#[napi(object, js_name = "DirtyLog")]
pub struct BindingDirtyLog {
    pub handle: u32,
    pub clean_size: f64,
    /// What has not been cleaned and may be now.
    pub dirty_size: f64,
    pub uncleanable_size: f64,
    pub first_dirty: f64,
    /// How long the oldest dirty segment has been waiting beyond `max.compaction.lag.ms`, or 0.
    pub overdue_ms: f64,
    /// The log is dirty enough, is overdue, or has a tombstone or marker that may go.
    pub is_due: bool,
}

#[napi(object, js_name = "CleaningPlan")]
pub struct BindingCleaningPlan {
    /// Valid on every thread of the process.
    pub plan_id: u32,
    /// Bytes in all planned segments, and in the dirty ones.
    pub input_size: f64,
    pub dirty_size: f64,
}

impl From<BindingCompactionConfig> for CompactionConfig {
    fn from(config: BindingCompactionConfig) -> Self {
        Self {
            lag_min_ms: config.lag_min_ms as u64,
            lag_max_ms: Some(config.lag_max_ms as u64),
            delete_retention_ms: config.delete_retention_ms as u64,
            dirty_ratio_min: config.dirty_ratio_min,
            file_delete_delay_ms: config.file_delete_delay_ms as u64,
        }
    }
}

impl From<DirtyLog> for BindingDirtyLog {
    fn from(log: DirtyLog) -> Self {
        Self {
            handle: log.handle,
            clean_size: exact(log.clean_size),
            dirty_size: exact(log.dirty_size),
            uncleanable_size: exact(log.uncleanable_size),
            first_dirty: exact(log.first_dirty.0),
            overdue_ms: exact(log.overdue_ms),
            is_due: log.is_due,
        }
    }
}

#[napi]
impl BindingStore {
    /// Applies the topic's committed compaction settings. Without any, the topic is not compacted.
    #[napi]
    pub fn configure_compaction(&mut self, partition: u32, config: Option<BindingCompactionConfig>) -> Option<BindingFailure> {
        guarded_failure(|| Ok(self.entered()?.configure_compaction(partition, config.map(Into::into))?))
    }

    /// Describes the compacted partitions, closes their active segments if those are too old, and requests the checkpoint that
    /// makes closed segments cleanable.
    #[napi]
    pub fn dirty_logs(&mut self) -> Vec<BindingDirtyLog> {
        guarded(|| self.enter_now().map_or_else(Vec::new, |mut store| store.dirty_logs().into_iter().map(Into::into).collect()))
    }

    /// Null if nothing can be cleaned or the partition already has a plan.
    #[napi]
    pub fn plan_cleaning(&mut self, partition: u32) -> Option<BindingCleaningPlan> {
        guarded(|| {
            let plan = Arc::new(self.enter_now()?.plan_cleaning(partition)?);
            let size_from =
                |offset| exact(plan.segments.iter().filter(|segment| segment.next > offset).map(|segment| segment.size).sum());
            let (input_size, dirty_size) = (size_from(plan.log_start), size_from(plan.first_dirty));
            let pass = Arc::new(Pass { partition, plan, result: OnceLock::new(), cancellation: ProgressHandle::default() });
            let plan_id = PASSES.add(&pass);
            self.passes.0.insert(plan_id, pass);
            Some(BindingCleaningPlan { plan_id, input_size, dirty_size })
        })
    }

    /// Like `read`, in the log as it was in an earlier generation. It fails as out of range once those files are deleted.
    #[napi]
    pub fn reread(
        &mut self,
        partition: u32,
        request_id: f64,
        generation: f64,
        offset: f64,
        size_max: u32,
        mut words: BorrowedArray,
    ) -> i32 {
        guarded(|| {
            let Some(mut store) = self.enter() else { return failed_read("unknown-partition") };
            let (request_id, generation) = (RequestId(request_id as u64), Generation(generation as u64));
            let outcome = store.reread(partition, request_id, generation, Offset(offset as u64)..Offset::MAX, size_max as usize);
            encode_read(&store, partition, outcome, words.words())
        })
    }

    /// Ends a pass. Returns true if its files became part of the log, which needs `may_swap`, a result, and a plan that is not
    /// stale. Otherwise the files are deleted.
    #[napi]
    pub fn end_cleaning(&mut self, plan_id: u32, may_swap: bool) -> bool {
        guarded(|| {
            let (Some(pass), Some(mut store)) = (self.passes.0.remove(&plan_id), self.enter_now()) else { return false };
            let Some(result) = pass.result.get().filter(|_| may_swap) else {
                store.discard_cleaning(pass.partition, &pass.plan);
                return false;
            };
            store.swap_cleaned(pass.partition, &pass.plan, result)
        })
    }
}

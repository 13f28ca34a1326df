//! The API for log compaction, here called *cleaning*, of the *store*: the storage engine of one thread's partitions.
//! `storage/cleaning` holds the rules. A `partition` argument is the partition's number in this store.
//!
//! The caller picks a partition from `dirty_logs`, and gets a *plan* from `plan_cleaning`. The *cleaner* then makes a *pass* on
//! another thread: it reads the plan's closed segments, and writes new ones without the replaced records. `swap_cleaned` puts
//! those in place of the old ones. Each pass's files have a new *generation* number, so old and new files can exist side by side.

use super::Store;
use crate::storage::cleaning::{self, CleaningPlan, CleaningResult, CompactionConfig, DirtyLog};
use crate::storage::read::file_read::FileRead;
use crate::storage::types::{Generation, Offset, RequestId};
use crate::storage::{ReadOutcome, StoreError, roles};
use std::ops::Range;

impl Store {
    /// Applies the topic's committed compaction settings. `None` means that the topic is not compacted.
    ///
    /// # Errors
    /// Fails if the partition does not exist.
    pub fn configure_compaction(&mut self, partition: u32, config: Option<CompactionConfig>) -> Result<(), StoreError> {
        let state = self.partitions.get_mut(partition).ok_or(StoreError::UnknownPartition)?;
        if state.log_mut().configure_compaction(config) {
            roles::on_log_changed(&mut self.env, state, partition);
        }
        Ok(())
    }

    /// Describes every compacted partition that is a leader or a follower. Call it periodically, and call `Store::tick`
    /// afterwards: it also closes active segments that are too old, and requests the checkpoint without which closed segments
    /// cannot be cleaned.
    pub fn dirty_logs(&mut self) -> Vec<DirtyLog> {
        self.with_ops(|_, cx| cleaning::dirty_logs(cx))
    }

    /// Plans a pass over the partition, unless nothing can be cleaned or a pass is running. Every plan must end with
    /// `swap_cleaned` or `discard_cleaning`, after the cleaner has stopped.
    pub fn plan_cleaning(&mut self, partition: u32) -> Option<CleaningPlan> {
        self.with_cleaning(|cleaning, cx| cleaning.plan(cx, partition))
    }

    /// Makes the cleaner's files part of the log. Returns false, and discards them, if the plan has become stale.
    pub fn swap_cleaned(&mut self, partition: u32, plan: &CleaningPlan, result: &CleaningResult) -> bool {
        self.with_cleaning(|cleaning, cx| cleaning.swap(cx, partition, plan, result))
    }

    /// Deletes whatever files the cleaner has written for the plan.
    pub fn discard_cleaning(&mut self, partition: u32, plan: &CleaningPlan) {
        self.with_ops(|_, cx| cleaning::discard(cx, partition, plan));
    }

    /// Like `read`, but from the files of the given generation, even if a swap has replaced them. A response that is partly sent
    /// needs this, because it must continue with the same bytes (durability.md rule 18). It fails as out of range once those
    /// files are deleted.
    pub fn reread(
        &mut self,
        partition: u32,
        request_id: RequestId,
        generation: Generation,
        range: Range<Offset>,
        size_max: usize,
    ) -> ReadOutcome {
        let read =
            FileRead { generation: Some(generation), ..FileRead::new(partition, request_id, range.start, range.end, size_max) };
        self.with_reads(|reads, cx| reads.read(cx, read, false))
    }
}

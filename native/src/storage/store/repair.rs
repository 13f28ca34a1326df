//! The API for finding and repairing damaged segments of the *store*, the storage engine of one thread's partitions.
//! `storage/repair` holds the rules, and ts/broker/repair decides when to take each step.
//!
//! The *scrub* reads all segments in the background with `check_segment`. A `ScrubCursor` is its position in a partition. If it
//! finds damage, another replica reads the same batches with `copy_batches`, and the damaged one writes them with
//! `patch_segment`. These three steps are asynchronous. Each ends with an outcome for its `request_id` in `take_repair_notices`.

use super::Store;
use crate::storage::repair::{self, RepairNotices, ScrubCursor};
use crate::storage::types::{Offset, RequestId};

impl Store {
    /// Verifies about `size_max` bytes of one segment, as they are on the device. A cursor that is no longer valid restarts
    /// the segment that holds its offset.
    pub fn check_segment(&mut self, partition: u32, request_id: RequestId, from: ScrubCursor, size_max: usize) {
        self.with_ops(|ops, cx| {
            repair::step(ops, cx, partition, request_id, |cx| repair::check(cx, partition, request_id, from, size_max))
        });
    }

    /// Reads batches for another replica's repair, from the one that contains `offset`. The first may exceed `size_max`.
    pub fn copy_batches(&mut self, partition: u32, request_id: RequestId, offset: Offset, size_max: usize) {
        self.with_ops(|ops, cx| {
            repair::step(ops, cx, partition, request_id, |cx| repair::copy(cx, partition, request_id, offset, size_max))
        });
    }

    /// Overwrites the damage that `check_segment` found with another replica's batches.
    pub fn patch_segment(&mut self, partition: u32, request_id: RequestId, at: ScrubCursor, copies: Vec<u8>) {
        self.with_ops(|ops, cx| {
            repair::step(ops, cx, partition, request_id, |cx| repair::patch(cx, partition, request_id, at, copies))
        });
    }

    /// Marks the partition as a damaged replica that is about to be deleted and copied again from its leader. Such a deletion
    /// first saves the segment files if they may hold the only copy of acknowledged records (`partition_ops/keeping.rs`).
    pub fn set_being_replaced(&mut self, partition: u32, is_being_replaced: bool) {
        self.partitions.get_mut(partition).into_iter().for_each(|state| state.set_being_replaced(is_being_replaced));
    }

    /// Call this once after opening the store, for what recovery found, and then after each `Event::RepairNoticed`.
    pub fn take_repair_notices(&mut self) -> RepairNotices {
        std::mem::take(&mut self.env.repair)
    }
}

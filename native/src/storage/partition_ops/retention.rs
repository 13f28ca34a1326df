//! Carries out retention for the partitions of one store. `storage/log/retention.rs` decides what has expired.
//!
//! Records are removed in two steps. First a `PartitionOp::LogStart` advances the log start offset, which hides them from
//! clients. A leader does that in `apply_retention`, and its followers copy it in `follow_log_starts`. Then the segments that lie
//! wholly below the log start are deleted. That may have to wait, because a reader may be using a segment, or a *checkpoint* (the
//! saved state from which recovery starts) may still refer to it. A `handle` is a partition's number in this store.

use super::{Context, NO_REQUEST_ID, PartitionOp, PartitionOps};
use crate::storage::cleaning::unlink;
use crate::storage::log::open_files::FileKey;
use crate::storage::log::partition::Partition;
use crate::storage::log::retention::{deletable_count, expired_start};
use crate::storage::types::Offset;

/// Expires idle producers, and advances the log start of the led partitions that have expired records. Returns how many
/// partitions have such records.
pub fn apply_retention(cx: &mut Context<'_>, ops: &mut PartitionOps) -> usize {
    let now = cx.env.now;
    if let Some(wall_ms) = cx.env.expiry_ms() {
        let serving = cx.partitions.iter_mut().filter(|(_, state)| !state.lifecycle().is_paused());
        serving.for_each(|(_, state)| state.log_mut().expire_producers(wall_ms, cx.env.config.producer_expiration_ms));
    }
    let expired: Vec<(u32, Offset)> = cx
        .partitions
        .handles()
        .filter_map(|handle| {
            // Only a leader decides. A follower takes its log start from its leader, and a replica that has no role yet may have
            // retention settings that the cluster has not committed.
            let state = cx.partitions.get(handle).filter(|state| state.replica().is_leader())?;
            let start = expired_start(state, cx.env.expiry_ms(), now.monotonic_ms)?;
            Some((handle, start.min(state.high_watermark()))).filter(|(_, start)| *start > state.log_start())
        })
        .collect();
    for (handle, to) in &expired {
        if ops.check(cx.env, cx.partitions, *handle, PartitionOp::LogStart { to: *to }).is_ok() {
            ops.start(cx, *handle, NO_REQUEST_ID, PartitionOp::LogStart { to: *to });
        }
    }
    // Without appends no checkpoint runs, so segments that were in use at the last checkpoint have to be cleaned up here.
    remove_all_old_segments(cx, ops);
    expired.len()
}

/// Advances the log start of the followers whose leader has advanced its own. A partition that is busy with another operation is
/// listed again when that ends.
pub fn follow_log_starts(cx: &mut Context<'_>, ops: &mut PartitionOps) {
    for handle in cx.env.replicas.log_starts_due.drain().collect::<Vec<u32>>() {
        let Some(state) = cx.partitions.get(handle) else { continue };
        let Some(to) = state.replica().log_start_to_follow().filter(|to| *to > state.log_start()) else { continue };
        if ops.check(cx.env, cx.partitions, handle, PartitionOp::LogStart { to }).is_ok() {
            ops.start(cx, handle, NO_REQUEST_ID, PartitionOp::LogStart { to });
        }
    }
}

/// Deletes segments below the log start that a checkpoint or a reader still needed when the log start advanced.
pub fn remove_all_old_segments(cx: &mut Context<'_>, ops: &PartitionOps) {
    let has_deletable = |state: &Partition| deletable_count(state) > 0;
    let handles: Vec<u32> =
        cx.partitions.handles().filter(|handle| cx.partitions.get(*handle).is_some_and(has_deletable)).collect();
    for handle in handles {
        remove_old_segments(cx, ops, handle);
    }
}

/// Unlinks the segments below the log start that no checkpoint needs and no reader is using (durability.md rules 7 and 18).
pub fn remove_old_segments(cx: &mut Context<'_>, ops: &PartitionOps, handle: u32) {
    if cx.env.offline.is_some() || ops.is_running(handle) || cx.checkpointer.is_syncing(handle) {
        return;
    }
    let Some(state) = cx.partitions.get(handle).filter(|state| !state.lifecycle().is_arriving()) else { return };
    let id = state.id();
    let deletable = state.segments()[..deletable_count(state)].iter();
    let mut keys: Vec<FileKey> = deletable.map(|segment| FileKey::of(handle, segment)).collect();
    let is_free = |key: &&FileKey| !cx.segments.is_in_use(**key) && !cx.reads.has_leased_region(**key);
    let free = keys.iter().take_while(is_free).count();
    // A *region* is a range of a segment that a connection sends with `sendfile`. Ask for those of the remaining segments back,
    // so that a later call can delete them.
    for key in keys.drain(free..) {
        cx.reads.recall_regions(cx.env, handle, Some(key));
    }
    if keys.is_empty() {
        return;
    }
    for key in &keys {
        cx.segments.indexes.remove(*key);
        cx.reads.forget_segment(*key);
        cx.segments.close(cx.env, *key);
    }
    cx.partitions.live(handle).log_mut().remove_oldest_segments(free);
    let paths = keys.iter().flat_map(|key| [cx.env.paths.log(&id, key.name()), cx.env.paths.index(&id, key.name())]).collect();
    unlink(cx, handle, paths);
}

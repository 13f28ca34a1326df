//! Saves a copy of the records that a replica is about to discard, if they may have been acknowledged and the leader may lack
//! them (docs/internals/durability.md, rule 49). To *keep* records is to make them durable in the directory `dropped/`, where an
//! operator can recover them. `storage/dropped.rs` writes those files.
//!
//! Three partition operations discard such records. A *truncation* cuts the end off a follower's log. A *reset* empties the log,
//! which then continues at a given offset. A *replacement* deletes a damaged replica, so that it is copied from the leader again.
//! `mod.rs` calls `keep_from` when an operation starts. If that returns an offset, it calls `keep_records` before the operation
//! changes any file. If the records cannot be kept, the operation fails.
//!
//! Say this replica led in epoch 4, and acknowledged offsets 0 to 99. An unclean election then makes a replica that has only 0 to
//! 89 the leader of epoch 5. This replica must truncate to 90. Record 90 is from before the unclean election, so 90 to 99 are
//! kept. A truncation after a clean election normally keeps nothing, because that leader has every acknowledged record.

use super::{Context, OpTaskResult, PartitionOp, spawn_op_task};
use crate::storage::dropped;
use crate::storage::log::leader_epochs::LeaderEpochs;
use crate::storage::log::partition::Partition;
use crate::storage::types::Offset;

/// Returns the first offset that the operation must keep, or `None` if it need not keep anything. Everything from that offset to
/// the end of the log is kept.
pub fn keep_from(state: &Partition, partition_op: PartitionOp) -> Option<Offset> {
    let last_epoch = |epochs: &LeaderEpochs| epochs.latest().map_or(-1, |latest| latest.leader_epoch);
    match partition_op {
        // A reset also drops the records below `to`. They are not kept, because the leader has deleted them on purpose.
        PartitionOp::Truncate { to } | PartitionOp::Reset { to } => {
            // Compaction can force a follower to copy its whole log again. `rebuild_matches` is then the offset up to which the
            // two logs agree, so only the records from there on may be missing on the leader.
            let first = state.replica().rebuild_matches().unwrap_or(to).max(state.log_start());
            let first_epoch = state.epochs().epoch_of(first.signed()).unwrap_or(-1);
            let has_records = first < state.end() && state.epochs().latest().is_some();
            (has_records && state.replica().may_have_acknowledged(first_epoch, last_epoch(state.epochs()))).then_some(first)
        }
        PartitionOp::Delete if state.damage().is_being_replaced => {
            // A quarantined replica is too damaged to be served. Its leader epochs are taken from the record that the last
            // checkpoint has of it.
            let recorded = state.lifecycle().quarantined_record().and_then(|record| LeaderEpochs::decode(&record.epochs).ok());
            let last_epoch = last_epoch(recorded.as_ref().unwrap_or(state.epochs()));
            state.replica().may_be_only_copy(last_epoch, state.lifecycle().is_quarantined()).then_some(state.log_start())
        }
        _ => None,
    }
}

/// Starts a background task that keeps the records from `first` on, and ends with `OpTaskResult::Kept`. A replacement moves whole
/// segment files, and the other operations copy the end of the log. `handle` is the partition's number in this store.
pub fn keep_records(cx: &mut Context<'_>, handle: u32, partition_op: PartitionOp, first: Offset) {
    let (files, paths, state) = (cx.env.files(), cx.env.paths.clone(), cx.partitions.live(handle));
    if partition_op == PartitionOp::Delete {
        let kept = dropped::keep_segments(cx.env.io.as_mut(), files, paths, state);
        spawn_op_task(cx.env, handle, async { OpTaskResult::Kept(kept.await) });
    } else {
        let kept = dropped::keep_tail(files, paths, state, first);
        spawn_op_task(cx.env, handle, async { OpTaskResult::Kept(kept.await) });
    }
}

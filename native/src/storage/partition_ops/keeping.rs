//! Decides which records an operation must keep before it drops them (durability.md rule 49).

use super::{Context, OpTaskResult, PartitionOp, spawn_op_task};
use crate::storage::dropped;
use crate::storage::log::leader_epochs::LeaderEpochs;
use crate::storage::log::partition::Partition;
use crate::storage::types::Offset;

/// The offset from which the operation drops records that may have been acknowledged, and that the leader may lack.
pub fn keep_from(state: &Partition, partition_op: PartitionOp) -> Option<Offset> {
    let last_epoch = |epochs: &LeaderEpochs| epochs.latest().map_or(-1, |latest| latest.leader_epoch);
    match partition_op {
        // A reset also drops the records below `to`, which the leader has deleted.
        PartitionOp::Truncate { to } | PartitionOp::Reset { to } => {
            let first = state.replica().rebuild_matches().unwrap_or(to).max(state.log_start());
            let first_epoch = state.epochs().epoch_of(first.signed()).unwrap_or(-1);
            let has_records = first < state.end() && state.epochs().latest().is_some();
            (has_records && state.replica().may_have_acknowledged(first_epoch, last_epoch(state.epochs()))).then_some(first)
        }
        PartitionOp::Delete if state.damage().is_being_replaced => {
            let recorded = state.lifecycle().quarantined_record().and_then(|record| LeaderEpochs::decode(&record.epochs).ok());
            let last_epoch = last_epoch(recorded.as_ref().unwrap_or(state.epochs()));
            state.replica().may_be_only_copy(last_epoch, state.lifecycle().is_quarantined()).then_some(state.log_start())
        }
        _ => None,
    }
}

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

//! Responses to appends that are not stored: acknowledgements of duplicates, and rejections.
//!
//! "Rule N" refers to the numbered rules in docs/internals/durability.md.

use crate::protocol::records::batch::BatchHeader;
use crate::storage::environment::Environment;
use crate::storage::journal::writer::Journal;
use crate::storage::log::partition::{AppendOrigin, Partition, PendingAppend};
use crate::storage::log::rejected_batches::RejectedBatches;
use crate::storage::partitions::Partitions;
use crate::storage::rings::Rings;
use crate::storage::types::{Offset, RequestId};
use crate::storage::{AppendError, Event, JournalTag, NO_REQUEST_ID, roles};

/// A *duplicate* is an idempotent producer's retry of a batch that is already in the log. This takes those whose original is now
/// durable on this node, and acknowledges them like any append: with `acks=all`, once the high watermark has passed the original
/// (rule 14).
pub fn ack_duplicates(env: &mut Environment, partitions: &mut Partitions, partition: u32) {
    let state = partitions.live(partition);
    if state.has_duplicates() {
        let due = state.take_duplicates(state.local_durable_offset());
        due.into_iter().for_each(|ack| roles::on_durable(env, state, partition, ack));
    }
}

pub fn reject(env: &mut Environment, rings: &mut Rings, partition: u32, append: &PendingAppend, error: AppendError) {
    rings.unpin(&append.memory);
    env.events.push(Event::Rejected { partition, request_id: append.request_id, error });
}

pub fn reject_waiting(
    env: &mut Environment,
    partitions: &mut Partitions,
    rings: &mut Rings,
    partition: u32,
    error: &AppendError,
) {
    let state = partitions.live(partition);
    for append in state.take_waiting() {
        reject_from(env, state, rings, partition, &append, error.clone());
    }
}

/// Rejects an append to an existing partition.
pub fn reject_from(
    env: &mut Environment,
    state: &mut Partition,
    rings: &mut Rings,
    partition: u32,
    append: &PendingAppend,
    error: AppendError,
) {
    use AppendError::{NotFollower, NotLeader};
    record_rejection(env, state.rejected_batches_mut(), append, &error);
    // Replication waits for a partition to have no waiting append (`ReplicaStatus::is_settled`), which may now be so.
    if state.replica().is_replicated() {
        env.replicas.changed.insert(partition);
    }
    let error = if error == NotLeader && append.origin.keeps_leader_epoch() { NotFollower } else { error };
    reject(env, rings, partition, append, error);
}

/// Remembers an idempotent producer's batch that was rejected for a temporary reason. The producer will resend it, but may have
/// later batches in flight, which must not be stored before it.
fn record_rejection(env: &Environment, rejected: &mut RejectedBatches, append: &PendingAppend, error: &AppendError) {
    use AppendError::{Damaged, NoSpace, NotEnoughReplicas, NotLeader, OutOfFiles, PrematureSequence, TooManyTransactions};
    let header = BatchHeader::parse(append.slice.bytes()).ok().filter(BatchHeader::has_producer);
    let (AppendOrigin::Leader, Some(header)) = (append.origin, header) else {
        return;
    };
    match error {
        NoSpace
        | OutOfFiles
        | NotLeader
        | NotEnoughReplicas
        | TooManyTransactions
        | Damaged
        | AppendError::DecompressionBacklog => {
            rejected.record((header.producer_id, header.producer_epoch), header.base_sequence, env.now.monotonic_ms);
        }
        PrematureSequence { .. } => rejected.on_premature(&header, env.now.monotonic_ms),
        _ => {}
    }
}

pub fn reject_all_waiting(env: &mut Environment, partitions: &mut Partitions, rings: &mut Rings) {
    let handles: Vec<u32> = partitions.handles().collect();
    for handle in handles {
        reject_waiting(env, partitions, rings, handle, &AppendError::Offline);
    }
}

/// Called after a disk failure. Rejects every append that has an offset but is not durable yet as `Unconfirmed`, which means that
/// its outcome is unknown. It gets no other response later, although it may still become durable.
pub fn reject_unconfirmed(env: &mut Environment, partitions: &mut Partitions, journal: &Journal<JournalTag>) {
    let journaled = journal.pending().filter_map(|tag| match tag {
        JournalTag::Batch { partition, ack, .. } => Some((*partition, ack.request_id)),
        JournalTag::PartitionOp { .. } | JournalTag::Adopted { .. } | JournalTag::DirectAppend(_) => None,
    });
    let mut unconfirmed: Vec<(u32, RequestId)> = journaled.collect();
    for (handle, state) in partitions.iter_mut() {
        let duplicates = state.take_duplicates(Offset::MAX);
        let pending_acks = state.log_mut().write_queue().take_acks().chain(duplicates);
        unconfirmed.extend(pending_acks.map(|ack| (handle, ack.request_id)));
    }
    // An import appends several batches for one request. All but the last have `NO_REQUEST_ID`, and get no response.
    unconfirmed.retain(|(_, request_id)| *request_id != NO_REQUEST_ID);
    let rejected = |(partition, request_id)| Event::Rejected { partition, request_id, error: AppendError::Unconfirmed };
    env.events.extend(unconfirmed.into_iter().map(rejected));
}

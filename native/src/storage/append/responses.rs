//! Responses to appends that are not stored: acknowledgements of duplicates, and rejections.

use crate::protocol::records::batch::BatchHeader;
use crate::storage::environment::Environment;
use crate::storage::journal::writer::Journal;
use crate::storage::log::partition::{Ack, AppendOrigin, PendingAppend};
use crate::storage::partitions::Partitions;
use crate::storage::rings::Rings;
use crate::storage::types::RequestId;
use crate::storage::{AppendError, Event, JournalTag};

/// Acknowledges duplicates, but only once their original batch has reached the guarantee that the ack states (rule 14).
pub fn ack_duplicates(env: &mut Environment, partitions: &mut Partitions, partition: u32) {
    let state = partitions.live(partition);
    if state.duplicates.is_empty() {
        return;
    }
    let durable_offset = state.durable.offset;
    let (due, rest): (Vec<Ack>, Vec<Ack>) = state.duplicates.drain(..).partition(|ack| ack.next <= durable_offset);
    state.duplicates = rest;
    env.events.extend(due.into_iter().map(|ack| Event::Appended { partition, ack }));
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
    let waiting = std::mem::take(&mut partitions.live(partition).waiting);
    for append in waiting {
        if matches!(error, AppendError::NoSpace | AppendError::OutOfFiles) {
            record_rejection(env, partitions, partition, &append);
        }
        reject(env, rings, partition, &append, error.clone());
    }
}

/// Records a temporarily rejected batch. The client will resend it, and has already sent later batches.
fn record_rejection(env: &Environment, partitions: &mut Partitions, partition: u32, append: &PendingAppend) {
    let now_ms = env.now.monotonic_ms;
    let Ok(header) = BatchHeader::parse(append.slice.bytes()) else { return };
    let state = partitions.live(partition);
    if append.origin == AppendOrigin::Leader && header.has_producer() && !state.producers.contains(header.producer_id) {
        state.rejected_first_batches.record(&header, now_ms);
    }
}

pub fn reject_all_waiting(env: &mut Environment, partitions: &mut Partitions, rings: &mut Rings) {
    let handles: Vec<u32> = partitions.handles().collect();
    for handle in handles {
        reject_waiting(env, partitions, rings, handle, &AppendError::Offline);
    }
}

/// Rejects every unacknowledged append as unconfirmed. It gets no other response later, although it may still become
/// durable.
pub fn reject_unconfirmed(env: &mut Environment, partitions: &mut Partitions, journal: &Journal<JournalTag>) {
    let journaled = journal.pending().filter_map(|tag| match tag {
        JournalTag::Batch { partition, ack, .. } => Some((*partition, ack.request_id)),
        JournalTag::PartitionOp { .. } | JournalTag::Adopted { .. } | JournalTag::DirectAppend(_) => None,
    });
    let mut unconfirmed: Vec<(u32, RequestId)> = journaled.collect();
    for (handle, state) in partitions.iter_mut() {
        let written = state.unwritten.iter_mut().filter_map(|batch| batch.ack.take());
        let pending_acks = written.chain(state.duplicates.drain(..));
        unconfirmed.extend(pending_acks.map(|ack| (handle, ack.request_id)));
    }
    let rejected = |(partition, request_id)| Event::Rejected { partition, request_id, error: AppendError::Unconfirmed };
    env.events.extend(unconfirmed.into_iter().map(rejected));
}

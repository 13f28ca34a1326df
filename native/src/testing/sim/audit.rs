//! Reads a whole partition after recovery and checks it against the reference model.

use super::harness::{Harness, RunningShard, drive};
use super::model::{ContentId, KnownBatch, PartitionModel};
use crate::protocol::records::batch::{BatchHeader, split_batches};
use crate::protocol::records::decode::Records;
use crate::storage::types::{BatchOffsets, Durability, Offset, RequestId};
use crate::storage::{Event, ReadOutcome};
use crate::testing::transactions;
use std::collections::BTreeMap;

/// How the previous run ended, which determines what data may be missing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shutdown {
    Closed,
    Killed,
    PowerLost,
}

/// A batch read back from the store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReadBatch {
    pub header: BatchHeader,
    pub content: ContentId,
    pub bytes: Vec<u8>,
}

/// Extracts the id that the workload stored in the batch's first record.
#[must_use]
pub fn content_of(batch: &[u8]) -> Option<ContentId> {
    let records = Records::open(batch, 1 << 20).ok()?;
    let first = records.iter().next()?.ok()?;
    first.value?.get(..8)?.try_into().ok().map(ContentId::from_le_bytes)
}

/// Reads every batch of a partition that is visible to readers.
///
/// # Errors
/// A read fails or returns malformed batches.
pub fn read_all(harness: &Harness, shard: &mut RunningShard, handle: u32) -> Result<Vec<ReadBatch>, String> {
    let state = shard.store.partition(handle).ok_or("no such partition")?;
    let (mut offset, end) = (state.log_start(), state.local_durable_offset());
    let mut batches = Vec::new();
    while offset < end {
        let bytes = read_at(harness, shard, handle, offset.0)?;
        if bytes.is_empty() {
            return Err(format!("empty read at offset {offset}, below the end offset {end}"));
        }
        for bytes in split_batches(&bytes) {
            let bytes = bytes.map_err(|error| format!("at offset {offset}: {error:?}"))?;
            let header = BatchHeader::parse(bytes).map_err(|error| format!("at offset {offset}: {error:?}"))?;
            let content = content_of(bytes).ok_or_else(|| format!("at offset {offset}: the batch has no workload id"))?;
            offset = header.next();
            batches.push(ReadBatch { header, content, bytes: bytes.to_vec() });
        }
    }
    Ok(batches)
}

/// Performs one read, from ring memory or from a segment.
///
/// # Errors
/// The store returns an error.
pub fn read_at(harness: &Harness, shard: &mut RunningShard, handle: u32, offset: u64) -> Result<Vec<u8>, String> {
    // Read less than a segment at a time, so that sequential reads trigger read-ahead.
    read_sized(harness, shard, handle, offset, (harness.config.read_ahead_stride as usize).min(1 << 20))
}

fn read_sized(harness: &Harness, shard: &mut RunningShard, handle: u32, offset: u64, size_max: usize) -> Result<Vec<u8>, String> {
    const REQUEST_ID: u64 = u64::MAX;
    match shard.store.read(handle, RequestId(REQUEST_ID), Offset(offset), Offset::MAX, size_max) {
        ReadOutcome::Hot(slices) => Ok(slices.iter().flat_map(|slice| slice.slice.bytes().to_vec()).collect()),
        ReadOutcome::Empty => Ok(Vec::new()),
        ReadOutcome::FileRegion(_) => unreachable!("a file region was not requested"),
        ReadOutcome::Failed(error) => Err(format!("read at {offset}: {error:?}")),
        ReadOutcome::Pending => {
            let mut events = Vec::new();
            let is_read = |event: &Event| matches!(event, Event::Read { request_id: RequestId(REQUEST_ID), .. });
            drive(shard, || harness.now(), &mut events, |_, events| events.iter().any(is_read));
            let at = events.iter().position(is_read);
            let read = at.map(|at| events.remove(at));
            shard.store.put_back_events(events);
            match read {
                Some(Event::Read { result: Ok(bytes), .. }) if bytes.required_size > 0 => {
                    read_sized(harness, shard, handle, offset, bytes.required_size)
                }
                Some(Event::Read { result: Ok(bytes), .. }) => Ok(bytes.bytes().to_vec()),
                Some(Event::Read { result: Err(error), .. }) => Err(format!("read at {offset}: {error:?}")),
                _ => Err(format!("read at {offset} never completed")),
            }
        }
    }
}

/// Checks a recovered partition against the model, then updates the model to match it.
///
/// # Errors
/// A description of the violated guarantee.
pub fn audit(
    model: &mut PartitionModel,
    shutdown: Shutdown,
    harness: &Harness,
    shard: &mut RunningShard,
    handle: u32,
) -> Result<(), String> {
    let state = shard.store.partition(handle).ok_or("no such partition")?;
    let (log_start, log_end, durability) = (state.log_start(), state.local_durable_offset(), state.config().durability);
    let batches = read_all(harness, shard, handle)?;
    check_batches(model, log_start.0, log_end.0, &batches)?;
    check_guarantees(model, shutdown, log_start.0, log_end.0, &batches)?;
    check_transactions(harness, shard, handle, &batches)?;
    let known = batches.iter().map(|batch| KnownBatch {
        base: batch.header.base_offset as u64,
        next: batch.header.next_offset() as u64,
        content: batch.content,
        is_durable: true,
    });
    model.adopt(log_start.0, log_end.0, durability, known.collect());
    Ok(())
}

/// Checks the last stable offset and committed reads against all of the partition's batches.
///
/// # Errors
/// A description of the violated guarantee.
pub fn check_transactions(harness: &Harness, shard: &RunningShard, handle: u32, batches: &[ReadBatch]) -> Result<(), String> {
    let state = shard.store.partition(handle).ok_or("no such partition")?;
    let logged: Vec<_> = batches.iter().map(|batch| transactions::logged(&batch.bytes)).collect();
    transactions::check(harness, state, &logged).map(drop)
}

/// Checks that every batch found was submitted, is intact and in order, and is consistent with earlier observations.
fn check_batches(model: &mut PartitionModel, log_start: u64, log_end: u64, batches: &[ReadBatch]) -> Result<(), String> {
    let mut expected = batches.first().map_or(log_end, |batch| batch.header.base_offset as u64);
    if expected > log_start {
        return Err(format!("the log starts at {log_start}, but its first batch is at {expected}"));
    }
    let mut last: Option<ContentId> = None;
    for batch in batches {
        let (base, content) = (batch.header.base_offset as u64, batch.content);
        if base != expected {
            return Err(format!("batch {content} is at {base}, expected {expected}"));
        }
        expected = batch.header.next_offset() as u64;
        let submitted = model.submitted.get(&content).ok_or_else(|| format!("batch {content} was never submitted"))?;
        if submitted.as_slice() != &batch.bytes[21..] {
            return Err(format!("batch {content} at {base} differs from what was submitted"));
        }
        if model.dropped.contains(&content) {
            return Err(format!("batch {content} at {base} was removed but reappeared"));
        }
        if last.is_some_and(|last| last >= content) {
            return Err(format!("batch {content} at {base} is out of order or duplicated"));
        }
        last = Some(content);
        model.observe(batch.header.leader_epoch, base, content)?;
    }
    if expected != log_end && !batches.is_empty() {
        return Err(format!("the log ends at {log_end}, but its last batch ends at {expected}"));
    }
    Ok(())
}

fn check_guarantees(
    model: &PartitionModel,
    shutdown: Shutdown,
    log_start: u64,
    log_end: u64,
    batches: &[ReadBatch],
) -> Result<(), String> {
    use super::model::PendingOp;
    let highest_start = match model.pending_op {
        Some(PendingOp::LogStart { to } | PendingOp::Reset { to }) => to.max(model.log_start),
        _ => model.log_start,
    };
    if log_start < model.log_start.min(highest_start) || log_start > highest_start {
        return Err(format!("the log starts at {log_start}, expected {} or {highest_start}", model.log_start));
    }
    let may_be_gone = |batch: &KnownBatch| match model.pending_op {
        Some(PendingOp::Truncate { to }) => batch.next > to,
        Some(PendingOp::Reset { .. } | PendingOp::Delete) => true,
        _ => false,
    };
    let found: BTreeMap<u64, ContentId> = batches.iter().map(|batch| (batch.header.base_offset as u64, batch.content)).collect();
    let mut has_gap = false;
    for batch in model.batches.values().filter(|batch| batch.next > log_start) {
        let is_present = found.get(&batch.base) == Some(&batch.content);
        let must_survive = batch.is_durable || shutdown != Shutdown::PowerLost;
        if !is_present && must_survive && !may_be_gone(batch) {
            return Err(format!(
                "acknowledged batch {} at {} is lost (log is {log_start}..{log_end})",
                batch.content, batch.base
            ));
        }
        if is_present && has_gap {
            return Err(format!("batch {} at {} is present although an earlier one is missing", batch.content, batch.base));
        }
        has_gap |= !is_present;
    }
    Ok(())
}

/// Whether the partition uses fsync durability and all its batches are durable, so that none may be lost.
#[must_use]
pub fn is_all_durable(model: &PartitionModel) -> bool {
    model.durability == Durability::Fsync && model.batches.values().all(|batch| batch.is_durable)
}

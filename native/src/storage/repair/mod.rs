//! The store's side of the scrub, which reads segments in the background to find damage, and of repair, which restores damaged
//! batches from another replica (durability.md rules 42 to 45). It offers three bounded steps, and the node's scheduler
//! (ts/broker/repair) decides when to take them:
//!
//! ```text
//!   check  reads part of a segment from the device and verifies it                    on the damaged replica
//!   copy   reads verified batches by offset, whatever the replica's role              on another replica
//!   patch  writes those batches over the damage, if they are the ones that were there on the damaged replica
//! ```
//! None of them changes an offset, a size or an epoch, so they need no journal entry and pause no append. Each pins its
//! segment, which holds off truncation and deletion as a read does.

mod check;
mod patch;

use super::environment::Environment;
use super::log::open_files::FileKey;
use super::log::partition::Partition;
use super::log::verified::BatchStart;
use super::partition_ops::{Context, PartitionOps};
use super::read::batch_verifier::BatchOrder;
use super::read::file_read::{FileRead, ReadTask, read_batches};
use super::segments::index::start_at_offset;
use super::segments::walk::SegmentFile;
use super::segments::written_part;
use super::types::{FilePosition, Generation, Offset, RequestId};
use super::{Event, ReadError, TaskResult};
use crate::io::{IoError, IoResult, OpenMode, ReadBuffers};
use crate::storage::log::offset_index::OffsetIndex;
use std::collections::BTreeSet;
use std::path::PathBuf;

/// A batch boundary in a segment file. It is valid only while that file is part of the log and no truncation has happened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ScrubCursor {
    pub segment: Offset,
    pub generation: Generation,
    pub truncation_count: u32,
    pub position: FilePosition,
    /// The offset after the preceding batch.
    pub offset: Offset,
}

impl ScrubCursor {
    /// Returns a scrub cursor at the start of the segment that contains `offset`.
    #[must_use]
    pub fn segment_of(offset: Offset) -> Self {
        Self { offset, ..Self::default() }
    }

    fn is_valid_in(&self, state: &Partition) -> bool {
        let has_file =
            state.segments().iter().any(|segment| (segment.base, segment.generation) == (self.segment, self.generation));
        has_file && self.truncation_count == state.recovery().truncation_count()
    }

    fn key(&self, partition: u32) -> FileKey {
        FileKey { partition, base: self.segment, generation: self.generation }
    }

    fn moved_to(self, to: BatchStart) -> Self {
        Self { position: to.position, offset: to.offset, ..self }
    }

    fn start(&self) -> BatchStart {
        BatchStart { offset: self.offset, position: self.position }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Checked {
    /// Bytes read from the device.
    pub size: u64,
    /// The first damaged batch, and its file.
    pub damage: Option<(ScrubCursor, PathBuf)>,
    /// Where to continue, which is after the damage. `None` at the end of the log.
    pub next: Option<ScrubCursor>,
    pub log_end: Offset,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RepairOutcome {
    Checked(Checked),
    /// Whole, verified batches. Empty if this replica does not have the offset, or is damaged there too.
    Copied(Vec<u8>),
    /// The number of bytes that were written and synced. 0 if the batches cannot be shown to be the lost ones.
    Patched(u64),
    /// The replica was set aside at startup, and has no log to work on.
    Quarantined,
    /// The step cannot run now, for example during a truncation. It may be tried again.
    Unavailable,
}

/// What the store's owner has not taken yet.
#[derive(Debug, Default)]
pub struct RepairNotices {
    pub outcomes: Vec<(RequestId, RepairOutcome)>,
    /// Segments in which a read or recovery met damage, by partition and base offset.
    pub suspects: BTreeSet<(u32, Offset)>,
}

pub struct FinishedStep {
    key: FileKey,
    request_id: RequestId,
    index: Option<OffsetIndex>,
    /// An error is a failed write or sync.
    outcome: IoResult<RepairOutcome>,
}

fn notices(env: &mut Environment) -> &mut RepairNotices {
    if !env.events.iter().any(|event| matches!(event, Event::RepairNoticed)) {
        env.events.push(Event::RepairNoticed);
    }
    &mut env.repair
}

/// Whether the error means that a segment's contents are damaged or lost.
pub(super) fn is_damage(error: &ReadError) -> bool {
    match error {
        ReadError::Io(error) => error.is_unreadable() || *error == IoError::NOT_FOUND,
        other => matches!(other, ReadError::Corrupt { .. }),
    }
}

/// Reports the segment if it is damaged. `offset` identifies it if the error does not.
#[cold]
pub(super) fn on_read_error(env: &mut Environment, partition: u32, offset: Offset, error: &ReadError) {
    if is_damage(error) {
        let segment = if let ReadError::Corrupt { segment, .. } = error { *segment } else { offset };
        notices(env).suspects.insert((partition, segment));
    }
}

/// Runs `start` if the partition's files may be used. It returns an outcome unless it has spawned a task.
pub(super) fn step(
    ops: &PartitionOps,
    cx: &mut Context<'_>,
    partition: u32,
    request_id: RequestId,
    start: impl FnOnce(&mut Context<'_>) -> Option<RepairOutcome>,
) {
    let outcome = match cx.partitions.get(partition) {
        Some(state) if state.lifecycle().is_quarantined() => Some(RepairOutcome::Quarantined),
        Some(state)
            if state.lifecycle().is_resident() && !state.lifecycle().is_paused() && !ops.is_closed_to_readers(partition) =>
        {
            start(cx)
        }
        _ => Some(RepairOutcome::Unavailable),
    };
    if let Some(outcome) = outcome {
        notices(cx.env).outcomes.push((request_id, outcome));
    }
}

/// Pins the segment. The step must end in `on_finished`.
fn pin(cx: &mut Context<'_>, key: FileKey) -> (PathBuf, SegmentFile) {
    cx.segments.pin(key);
    let path = cx.env.paths.log(&cx.partitions.id_of(key.partition), key.name());
    (path, written_part(cx.partitions, key).expect("the segment is part of the log"))
}

/// See `Store::check_segment`.
pub(super) fn check(
    cx: &mut Context<'_>,
    partition: u32,
    request_id: RequestId,
    from: ScrubCursor,
    size_max: usize,
) -> Option<RepairOutcome> {
    let state = cx.partitions.live(partition);
    let (log_start, log_end, order) = (state.log_start(), state.positions().written().offset, BatchOrder::of(state));
    let Some(containing) = state.segments().index_of(from.offset.max(log_start)).map(|index| state.segments()[index]) else {
        return Some(RepairOutcome::Checked(Checked { size: 0, damage: None, next: None, log_end }));
    };
    let from = if from.position > FilePosition::START && from.is_valid_in(state) {
        from
    } else {
        let (segment, generation, truncation_count) =
            (containing.base, containing.generation, state.recovery().truncation_count());
        ScrubCursor { segment, generation, truncation_count, position: FilePosition::START, offset: segment }
    };
    let following = state.base_after(from.segment, state.generation()).map(ScrubCursor::segment_of);
    let key = from.key(partition);
    let ((path, segment), files) = (pin(cx, key), cx.env.files());
    cx.env.spawn(async move {
        let found = check::verify(&files, &path, segment, from.start(), order, size_max).await;
        let outcome = found.map_or(RepairOutcome::Unavailable, |found| {
            // No reader needs a batch below the log start, and other replicas may have deleted it.
            let is_needed = found.next.map_or(segment.next, |next| next.offset) > log_start;
            let damage = found.damage.filter(|_| is_needed).map(|at| (from.moved_to(at), path));
            let next = found.next.filter(|next| next.position < segment.end()).map(|next| from.moved_to(next)).or(following);
            RepairOutcome::Checked(Checked { size: found.size, damage, next, log_end })
        });
        TaskResult::Repair(FinishedStep { key, request_id, index: None, outcome: Ok(outcome) })
    });
    None
}

/// See `Store::copy_batches`.
pub(super) fn copy(
    cx: &mut Context<'_>,
    partition: u32,
    request_id: RequestId,
    offset: Offset,
    size_max: usize,
) -> Option<RepairOutcome> {
    let state = cx.partitions.live(partition);
    let (offset, limit) = (offset.max(state.log_start()), state.positions().written().offset);
    let (order, generation) = (BatchOrder::of(state), state.generation());
    let Some(key) = cx.partitions.key_of(partition, offset, None).filter(|_| offset < limit) else {
        cx.writeback.make_due(cx.partitions, partition);
        return Some(RepairOutcome::Copied(Vec::new()));
    };
    let ((path, segment), files) = (pin(cx, key), cx.env.files());
    let find = move |index: &OffsetIndex| start_at_offset(index, segment, offset);
    let is_within = |index: &OffsetIndex| index.has_entry_after(offset.signed());
    let lookup = cx.segments.indexes.lookup(cx.env, cx.partitions, key, segment, is_within, find);
    cx.env.spawn(async move {
        let (result, index) = match files.open(&path, OpenMode::Read).await {
            Ok(file) => {
                let scan = async |start| {
                    let read = FileRead::new(partition, request_id, offset, limit, size_max);
                    let mut task =
                        ReadTask { read, until: segment.end(), order: order.clone(), generation, buffers: ReadBuffers::new(0) };
                    let first = read_batches(&files, file, segment, start, &task).await?;
                    if first.required_size == 0 {
                        return Ok(first);
                    }
                    task.read.size_max = first.required_size;
                    read_batches(&files, file, segment, start, &task).await
                };
                let found = lookup.run(&files, file, segment, scan).await;
                let _ = files.close(file).await;
                found
            }
            Err(error) => (Err(error.into()), None),
        };
        let batches = result.map(|read| read.bytes().to_vec()).unwrap_or_default();
        TaskResult::Repair(FinishedStep { key, request_id, index, outcome: Ok(RepairOutcome::Copied(batches)) })
    });
    None
}

/// See `Store::patch_segment`.
pub(super) fn patch(
    cx: &mut Context<'_>,
    partition: u32,
    request_id: RequestId,
    at: ScrubCursor,
    copies: Vec<u8>,
) -> Option<RepairOutcome> {
    let state = cx.partitions.live(partition);
    if cx.env.offline.is_some() || !at.is_valid_in(state) {
        return Some(RepairOutcome::Unavailable);
    }
    let may_differ = state.compaction().config.is_some() || at.offset < state.compaction().progress.reach();
    let (epochs, key) = (state.epochs().clone(), at.key(partition));
    let ((path, segment), files) = (pin(cx, key), cx.env.files());
    let target = patch::Target { at: at.start(), segment, epochs, may_differ };
    cx.env.spawn(async move {
        let outcome = match patch::write(&files, &path, &target, &copies).await {
            Err(error) if error.is_transient() => Ok(RepairOutcome::Unavailable),
            written => written.map(RepairOutcome::Patched),
        };
        TaskResult::Repair(FinishedStep { key, request_id, index: None, outcome })
    });
    None
}

/// Ends a step. An error means that the disk has failed.
pub(super) fn on_finished(cx: &mut Context<'_>, FinishedStep { key, request_id, index, outcome }: FinishedStep) -> IoResult<()> {
    cx.segments.unpin(key);
    cx.segments.indexes.put(cx.partitions, key, index);
    match &outcome {
        // The segment may be remembered as verified from an earlier, intact copy in the page cache. Forget that, so that the
        // damaged bytes are not sent with `sendfile` unchecked.
        Ok(RepairOutcome::Checked(Checked { damage: Some(_), .. })) => cx.reads.forget_verified(key),
        // The index may have been built from damaged headers.
        Ok(RepairOutcome::Patched(1..)) => cx.segments.indexes.remove(key),
        _ => {}
    }
    notices(cx.env).outcomes.push((request_id, outcome.clone().unwrap_or(RepairOutcome::Unavailable)));
    outcome.map(drop)
}

//! Carries out the operations that change a partition other than by appending: truncation, log start change, durability change,
//! reset (emptying the log), creation, deletion and release to another thread. A partition has one at a time.
//!
//! Most must survive a crash halfway. So an operation first writes an *entry* to the store's write-ahead *journal*, from which
//! recovery can repeat it. That entry is durable before any file changes and before the result is reported (rule 5). Numbered
//! rules are those of docs/internals/durability.md. To *keep* dropped records is to save a copy of those that may have been
//! acknowledged (`keeping.rs`). A `handle` is a partition's number in this store.
//!
//! ```text
//!   pause appends ─► drain: all appended data is durable and written ─► [keep dropped records] ─► prepare
//!     ─► entry durable ─► change files ─► [done entry] ─► resume
//! ```
//! Only a truncation or reset has the done entry, for two reasons. Appends to a `buffered` partition are not journaled, so a
//! replay that repeated the truncation would remove them. And if the first entry is damaged, the second shows that the files have
//! changed.

pub mod create;
mod keeping;
pub mod retention;
mod truncation;

use super::append::AppendPath;
use super::append::responses::{reject, reject_waiting};
use super::checkpointer::{Checkpointer, partition_record};
use super::cleaning::remove_replaced_now;
use super::environment::Environment;
use super::handover::Handovers;
use super::partition_files::{move_to_tombstone, unlink_and_truncate};
use super::partitions::Partitions;
use super::read::ReadPath;
use super::reserve::release_reserve;
use super::rings::Rings;
use super::segments::SegmentCache;
use super::writeback::Writeback;
use super::{AppendError, Event, JournalTag, ReadError, StoreError, TaskResult, read, repair, roles};
use crate::io::{IoError, IoResult};
use crate::storage::journal::entry::{Entry, EntryKind};
use crate::storage::journal::writer::Journal;
use crate::storage::log::compaction::Compaction;
use crate::storage::log::offset_index::OffsetIndex;
use crate::storage::log::open_files::FileKey;
use crate::storage::log::partition::{LogPosition, Partition, Transition};
use crate::storage::log::segment::{Segment, SegmentName};
use crate::storage::replica::Role;
use crate::storage::types::{Durability, Offset, RequestId};
use create::Creations;
use keeping::{keep_from, keep_records};
use retention::{follow_log_starts, remove_old_segments};
use std::collections::HashMap;
use std::path::PathBuf;
use truncation::{Located, TruncationPoint};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PartitionOp {
    /// Removes everything at or above the offset. A batch that contains the offset is removed entirely.
    Truncate {
        to: Offset,
    },
    /// Advances the log start offset. Segments entirely below it are deleted.
    LogStart {
        to: Offset,
    },
    Durability(Durability),
    /// Drops all data and continues with an empty log at the offset.
    Reset {
        to: Offset,
    },
    /// Deletes the partition. The topic's deletion must already be durable in the metadata.
    Delete,
    /// Releases the partition so that another shard of this node can adopt it; see `handover.rs`.
    Release,
}

impl PartitionOp {
    /// Whether the operation truncates, removes or renames files that readers may have open.
    fn changes_files(self) -> bool {
        matches!(self, Self::Truncate { .. } | Self::Reset { .. } | Self::Delete)
    }
}

/// Request id for operations that the store starts itself. They produce no completion event.
pub const NO_REQUEST_ID: RequestId = RequestId(u64::MAX);

enum OpStep {
    /// Waiting until the old segment files that compaction has replaced are deleted (rule 38).
    RemovingReplaced,
    /// Waiting for the partition's in-flight work to finish.
    Draining,
    /// A task is reading or syncing files before the entry is queued.
    Preparing,
    /// Waiting for a checkpoint that contains the whole partition.
    AwaitingCheckpoint,
    /// The entry is queued or in flight in the journal.
    Journaling(TruncationPoint),
    /// A task is modifying the files.
    ChangingFiles,
    /// The second entry (`TruncateDone`) is queued or in flight in the journal.
    Confirming,
    /// Waiting for readers and syncs to finish before the handover.
    Leaving,
}

struct RunningOp {
    partition_op: PartitionOp,
    request_id: RequestId,
    step: OpStep,
    /// The state of the log after the truncation.
    located: Option<Box<Located>>,
    /// The records from this offset on may have been acknowledged, and have not been kept yet (rule 49).
    keep_from: Option<Offset>,
}

/// The result of a partition operation's background task.
pub enum OpTaskResult {
    Kept(IoResult<()>),
    Located(Box<Located>),
    Changed(IoResult<()>),
    Unreadable(ReadError),
}

/// The other parts of the store that a partition operation uses: all of them, because it pauses and drains each.
pub struct Context<'a> {
    pub env: &'a mut Environment,
    pub partitions: &'a mut Partitions,
    pub rings: &'a mut Rings,
    pub journal: &'a mut Journal<JournalTag>,
    pub segments: &'a mut SegmentCache,
    pub writeback: &'a mut Writeback,
    pub reads: &'a mut ReadPath,
    pub appends: &'a mut AppendPath,
    pub checkpointer: &'a mut Checkpointer,
    pub handovers: &'a mut Handovers,
}

/// The operations in progress, at most one per partition.
#[derive(Default)]
pub struct PartitionOps {
    running: HashMap<u32, RunningOp>,
    pub creations: Creations,
}

impl PartitionOps {
    pub fn is_idle(&self) -> bool {
        self.running.is_empty() && self.creations.is_idle()
    }

    pub fn is_running(&self, handle: u32) -> bool {
        self.running.contains_key(&handle)
    }

    /// See `Store::partition_op`.
    pub fn start(&mut self, cx: &mut Context<'_>, partition: u32, request_id: RequestId, partition_op: PartitionOp) {
        if let Err(error) = self.try_start(cx, partition, request_id, partition_op) {
            cx.env.events.push(Event::OpFailed { partition, request_id, error });
        }
    }

    pub fn try_start(
        &mut self,
        cx: &mut Context<'_>,
        partition: u32,
        request_id: RequestId,
        partition_op: PartitionOp,
    ) -> Result<(), StoreError> {
        let is_own = request_id == NO_REQUEST_ID;
        let role = cx.partitions.get(partition).filter(|_| !is_own);
        role.map_or(Ok(()), |state| check_role(state, partition_op))?;
        self.check(cx.env, cx.partitions, partition, partition_op)?;
        let step = if needs_settled_swaps(cx.partitions.live(partition).compaction(), partition_op) {
            OpStep::RemovingReplaced
        } else {
            OpStep::Draining
        };
        let keep_from = keep_from(cx.partitions.live(partition), partition_op);
        let other = self.running.insert(partition, RunningOp { partition_op, request_id, step, located: None, keep_from });
        assert!(other.is_none(), "a partition has one operation at a time");
        if matches!(partition_op, PartitionOp::LogStart { .. }) {
            self.stage_op_entry(cx, partition);
            return Ok(());
        }
        let state = cx.partitions.live(partition);
        state.change_phase(if partition_op == PartitionOp::Delete { Transition::Delete } else { Transition::Pause });
        if matches!(partition_op, PartitionOp::Truncate { .. } | PartitionOp::Reset { .. }) {
            state.replica_mut().begin_truncation();
        }
        roles::on_log_changed(cx.env, state, partition);
        cx.writeback.make_due(cx.partitions, partition);
        Ok(())
    }

    pub fn check(
        &self,
        env: &Environment,
        partitions: &Partitions,
        partition: u32,
        partition_op: PartitionOp,
    ) -> Result<(), StoreError> {
        let is_in_progress = self.running.contains_key(&partition);
        let is_delete_retry = partition_op == PartitionOp::Delete && !is_in_progress;
        let state = partitions.get(partition).filter(|state| !state.lifecycle().is_leaving() || is_delete_retry);
        let state = state.ok_or(StoreError::UnknownPartition)?;
        if env.offline.is_some() {
            return Err(StoreError::Offline);
        }
        if state.lifecycle().is_quarantined() && partition_op != PartitionOp::Delete {
            return Err(StoreError::Damaged);
        }
        let is_removal = matches!(partition_op, PartitionOp::Delete | PartitionOp::Release);
        let is_being_cleaned = partition_op == PartitionOp::Release && state.compaction().planned.is_some();
        if is_in_progress
            || state.lifecycle().is_paused()
            || (is_removal && state.lifecycle().is_move_pending())
            || is_being_cleaned
        {
            return Err(StoreError::Busy);
        }
        let within = |to: Offset, end: Offset| {
            let is_within = to >= state.log_start() && to <= end;
            if is_within { Ok(()) } else { Err(StoreError::OutOfRange { start: state.log_start(), end }) }
        };
        match partition_op {
            PartitionOp::Truncate { to } => within(to, state.end()),
            PartitionOp::LogStart { to } => within(to, state.high_watermark()),
            PartitionOp::Durability(_) | PartitionOp::Reset { .. } | PartitionOp::Delete | PartitionOp::Release => Ok(()),
        }
    }

    /// Advances each operation as far as it can go without waiting for the disk. Every remaining operation must have I/O in
    /// flight or a deadline, because nothing else triggers the next tick.
    pub fn advance(&mut self, cx: &mut Context<'_>) {
        self.creations.advance(cx);
        follow_log_starts(cx, self);
        for handle in self.ops_at(|step| matches!(step, OpStep::RemovingReplaced)) {
            if remove_replaced_now(cx, handle) {
                self.running(handle).step = OpStep::Draining;
            }
        }
        for handle in self.ops_at(|step| matches!(step, OpStep::Draining)) {
            let is_free = !self.running(handle).partition_op.changes_files() || has_no_reader(cx, handle);
            if is_free && is_drained(cx, handle) {
                self.prepare_op(cx, handle);
            } else {
                cx.writeback.make_due(cx.partitions, handle);
            }
        }
        self.advance_awaiting_checkpoint(cx);
        self.advance_leaving(cx);
    }

    fn advance_leaving(&mut self, cx: &mut Context<'_>) {
        for handle in self.ops_at(|step| matches!(step, OpStep::Leaving)) {
            if has_no_reader(cx, handle) && is_drained(cx, handle) {
                let running = self.running.remove(&handle).expect("a release must be in progress");
                cx.reads.forget_partition(handle);
                cx.segments.close_files_of(cx.env, handle);
                cx.segments.indexes.remove_partition(handle);
                cx.reads.fail_parked_reads(cx.env, cx.partitions, handle, &ReadError::UnknownPartition);
                let mut state = cx.partitions.take(handle);
                cx.handovers.hand_over(&state, running.request_id);
                roles::on_removed(cx.env, &mut state, handle);
            }
        }
    }

    /// The partitions whose operation is at a matching step, sorted to keep runs deterministic.
    fn ops_at(&self, is_wanted: impl Fn(&OpStep) -> bool) -> Vec<u32> {
        let running = self.running.iter().filter(|(_, running)| is_wanted(&running.step));
        let mut handles: Vec<u32> = running.map(|(handle, _)| *handle).collect();
        handles.sort_unstable();
        handles
    }

    /// Advances operations that wait for a checkpoint. A partition must be checkpointed before its durability changes, so
    /// that replay starts after all its earlier data. Otherwise replay could look for unjournaled batches that a later
    /// truncation removed, or write old journaled batches over newer unjournaled ones.
    fn advance_awaiting_checkpoint(&mut self, cx: &mut Context<'_>) {
        for handle in self.ops_at(|step| matches!(step, OpStep::AwaitingCheckpoint)) {
            let state = cx.partitions.live(handle);
            let is_checkpointed = state.recovery().checkpointed().offset == state.end()
                && state.recovery().checkpointed().sequence >= state.positions().durable().sequence;
            if is_checkpointed {
                self.stage_op_entry(cx, handle);
            } else if !cx.checkpointer.is_running() {
                cx.checkpointer.request();
            }
        }
    }

    /// Fails the operations that are waiting for a checkpoint, because the checkpoint has been delayed.
    pub fn fail_awaiting_checkpoint(&mut self, cx: &mut Context<'_>, error: StoreError) {
        for handle in self.ops_at(|step| matches!(step, OpStep::RemovingReplaced | OpStep::AwaitingCheckpoint)) {
            self.fail_op(cx, handle, error.clone());
        }
    }

    /// Fails the operations that can no longer complete because the store is offline. Running tasks finish on their own.
    pub fn fail_waiting(&mut self, cx: &mut Context<'_>) {
        let waits = |step: &OpStep| {
            matches!(
                step,
                OpStep::RemovingReplaced
                    | OpStep::Draining
                    | OpStep::AwaitingCheckpoint
                    | OpStep::Journaling(_)
                    | OpStep::Confirming
            )
        };
        for handle in self.ops_at(waits) {
            self.fail_op(cx, handle, StoreError::Offline);
        }
    }

    /// Whether any operation is modifying files, which a checkpoint record must not capture halfway. This phase is short and
    /// never waits for the journal, which may itself be waiting for a checkpoint to free space.
    pub fn is_changing_files(&self) -> bool {
        self.running.values().any(|running| matches!(running.step, OpStep::ChangingFiles))
    }

    pub fn is_changing(&self, handle: u32) -> bool {
        self.running.get(&handle).is_some_and(|running| matches!(running.step, OpStep::ChangingFiles))
    }

    /// Whether new reads must wait until the operation completes. Otherwise a stream of readers could starve the operation,
    /// and its paused appends would fill their ring and block every other partition.
    pub fn is_closed_to_readers(&self, handle: u32) -> bool {
        self.running.get(&handle).is_some_and(|running| running.partition_op.changes_files())
    }

    fn prepare_op(&mut self, cx: &mut Context<'_>, handle: u32) {
        let partition_op = self.running(handle).partition_op;
        self.running(handle).step = OpStep::Preparing;
        if partition_op.changes_files() {
            cx.reads.forget_partition(handle);
        }
        if let Some(first) = self.running(handle).keep_from.take() {
            return keep_records(cx, handle, partition_op, first);
        }
        match partition_op {
            PartitionOp::Truncate { to } => truncation::locate(cx, handle, to),
            PartitionOp::Durability(_) | PartitionOp::Release => self.running(handle).step = OpStep::AwaitingCheckpoint,
            PartitionOp::Reset { .. } | PartitionOp::LogStart { .. } => self.stage_op_entry(cx, handle),
            PartitionOp::Delete => self.rename_to_tombstone(cx, handle),
        }
    }

    fn running(&mut self, handle: u32) -> &mut RunningOp {
        self.running.get_mut(&handle).expect("a partition operation must be in progress")
    }

    fn rename_to_tombstone(&mut self, cx: &mut Context<'_>, handle: u32) {
        cx.segments.close_files_of(cx.env, handle);
        self.running(handle).step = OpStep::ChangingFiles;
        let id = cx.partitions.id_of(handle);
        let (directory, tombstone, parent) = (cx.env.paths.partition(&id), cx.env.paths.tombstone(&id), cx.env.paths.topics());
        let reserve = cx.env.paths.reserve();
        let files = cx.env.files();
        spawn_op_task(cx.env, handle, async move {
            let mut result = move_to_tombstone(&files, &directory, &tombstone, &parent).await;
            // The rename can fail on a full disk, because the directory may have to grow for the new name.
            if result.is_err_and(IoError::is_no_space) {
                result = match release_reserve(&files, &reserve).await {
                    Ok(()) => move_to_tombstone(&files, &directory, &tombstone, &parent).await,
                    Err(error) => Err(error),
                };
            }
            OpTaskResult::Changed(result)
        });
    }

    /// Queues the operation's journal entry. The operation is applied once the entry is durable.
    fn stage_op_entry(&mut self, cx: &mut Context<'_>, handle: u32) {
        let partition_op = self.running(handle).partition_op;
        let truncation = match self.running(handle).step {
            OpStep::Journaling(truncation) => truncation,
            _ => TruncationPoint::default(),
        };
        let state = cx.partitions.live(handle);
        let is_drained = state.positions().is_drained() && state.lifecycle().is_paused();
        assert!(is_drained || matches!(partition_op, PartitionOp::LogStart { .. }), "{partition_op:?} needs a drained log");
        let (kind, offset) = match partition_op {
            PartitionOp::Truncate { .. } => (EntryKind::Truncate, truncation.offset),
            PartitionOp::LogStart { to } => (EntryKind::LogStart, to),
            PartitionOp::Durability(_) => (EntryKind::Durability, state.end()),
            PartitionOp::Reset { to } => (EntryKind::Reset, to),
            PartitionOp::Release => (EntryKind::Fence, state.end()),
            PartitionOp::Delete => unreachable!("a deletion is recorded in the metadata, not in the journal"),
        };
        let mut entry = Entry { ownership: state.ownership(), ..Entry::control(kind, state.id(), state.end(), offset) };
        match partition_op {
            PartitionOp::Durability(durability) => entry.durability = durability,
            PartitionOp::Truncate { .. } => {
                entry.value = truncation.segment;
                entry.size = u32::try_from(truncation.position.0).expect("a segment's position");
                entry.timestamp = truncation.max_timestamp;
            }
            _ => {}
        }
        let after = state.log_mut().append_control_entry(cx.journal.sequence_next());
        cx.journal.stage(entry, None, JournalTag::PartitionOp { partition: handle, after });
        cx.checkpointer.note_change();
        self.running(handle).step = OpStep::Journaling(truncation);
    }

    pub fn on_entry_durable(&mut self, cx: &mut Context<'_>, handle: u32, after: LogPosition) {
        // The operation was already failed when the store went offline.
        if cx.env.offline.is_some() {
            return;
        }
        let partition_op = self.running(handle).partition_op;
        match self.running(handle).step {
            OpStep::Confirming => {
                cx.partitions.live(handle).log_mut().confirm_truncation(after.sequence);
                self.complete_op(cx, handle);
            }
            OpStep::Journaling(truncation) => match partition_op {
                PartitionOp::LogStart { to } => self.raise_log_start(cx, handle, to, after),
                PartitionOp::Durability(durability) => {
                    cx.partitions.live(handle).log_mut().change_durability(durability, after);
                    self.complete_op(cx, handle);
                }
                PartitionOp::Truncate { .. } => self.truncate(cx, handle, truncation, after),
                PartitionOp::Reset { to } => {
                    let removed = cx.partitions.live(handle).reset(to, after.sequence);
                    self.change_files(cx, handle, &removed);
                }
                PartitionOp::Release => self.on_fence_durable(cx, handle, after),
                PartitionOp::Delete => unreachable!("a deletion has no journal entry"),
            },
            _ => unreachable!("the operation has no pending journal entry"),
        }
    }

    fn raise_log_start(&mut self, cx: &mut Context<'_>, handle: u32, to: Offset, after: LogPosition) {
        let state = cx.partitions.live(handle);
        let last_stable = state.last_stable();
        state.raise_start(to, after.sequence);
        if state.replica().serves_consumers() && state.last_stable() > last_stable {
            cx.env.replicas.advanced.insert(handle);
        }
        self.complete_op(cx, handle);
        remove_old_segments(cx, self, handle);
    }

    /// Handles the durable *fence* entry of a release, which is the partition's last entry in this journal. The partition now
    /// belongs to its next owner, and this shard only lets its readers finish.
    fn on_fence_durable(&mut self, cx: &mut Context<'_>, handle: u32, after: LogPosition) {
        let state = cx.partitions.live(handle);
        state.on_move_durable(Transition::Release, after.sequence);
        cx.handovers.release(partition_record(state));
        self.running(handle).step = OpStep::Leaving;
        // Reject waiting appends before any new ones, so that a producer's batches are rejected in order.
        reject_waiting(cx.env, cx.partitions, cx.rings, handle, &AppendError::UnknownPartition);
    }

    fn truncate(&mut self, cx: &mut Context<'_>, handle: u32, truncation: TruncationPoint, after: LogPosition) {
        let located = self.running(handle).located.take();
        let Located { producers, index, .. } = *located.expect("the truncation point must be located before its entry is queued");
        let TruncationPoint { offset, segment, position, max_timestamp } = truncation;
        let end = LogPosition { offset, sequence: after.sequence, segment, position };
        let removed = cx.partitions.live(handle).truncate(end, max_timestamp, producers);
        self.change_files(cx, handle, &removed);
        put_active_index(cx, handle, index);
    }

    /// Deletes the files of the removed segments, and cuts that of the last remaining one to its size.
    fn change_files(&mut self, cx: &mut Context<'_>, handle: u32, removed: &[Segment]) {
        let state = cx.partitions.live(handle);
        let (id, last) = (state.id(), state.segments().last().copied());
        let is_synced = state.config().durability == Durability::Buffered;
        let continued = last.map_or(SegmentName::appended(state.end()), |last| last.name());
        for segment in removed.iter().chain(&last) {
            cx.segments.indexes.remove(FileKey::of(handle, segment));
        }
        for segment in removed {
            cx.segments.close(cx.env, FileKey::of(handle, segment));
        }
        let mut unlinks: Vec<PathBuf> = removed
            .iter()
            .flat_map(|segment| [cx.env.paths.log(&id, segment.name()), cx.env.paths.index(&id, segment.name())])
            .collect();
        unlinks.push(cx.env.paths.index(&id, continued));
        let truncated_file = last.map(|last| (cx.env.paths.log(&id, last.name()), last.size));
        let directory = cx.env.paths.partition(&id);
        let files = cx.env.files();
        self.running(handle).step = OpStep::ChangingFiles;
        spawn_op_task(cx.env, handle, async move {
            OpTaskResult::Changed(unlink_and_truncate(&files, unlinks, truncated_file, is_synced.then_some(directory)).await)
        });
    }

    /// Handles a finished task. An error means that the disk has failed; the caller takes the store offline and then fails
    /// the operation.
    pub fn on_task_done(&mut self, cx: &mut Context<'_>, handle: u32, outcome: OpTaskResult) -> IoResult<()> {
        match outcome {
            OpTaskResult::Kept(_) | OpTaskResult::Located(_) if cx.env.offline.is_some() => {
                self.fail_op(cx, handle, StoreError::Offline);
            }
            OpTaskResult::Kept(Ok(())) => self.prepare_op(cx, handle),
            OpTaskResult::Kept(Err(error)) => self.fail_op(cx, handle, StoreError::Io(error)),
            OpTaskResult::Located(located) if located.point.offset == cx.partitions.live(handle).end() => {
                put_active_index(cx, handle, located.index);
                self.complete_op(cx, handle);
            }
            OpTaskResult::Located(located) => {
                let running = self.running(handle);
                running.step = OpStep::Journaling(located.point);
                running.located = Some(located);
                self.stage_op_entry(cx, handle);
            }
            OpTaskResult::Changed(Ok(())) => self.files_changed(cx, handle),
            OpTaskResult::Unreadable(ReadError::Io(error)) => {
                self.fail_op(cx, handle, StoreError::Io(error));
            }
            OpTaskResult::Unreadable(error) => {
                repair::on_read_error(cx.env, handle, Offset(0), &error);
                self.fail_op(cx, handle, StoreError::Damaged);
            }
            // The deletion can be retried. Until then the partition accepts nothing.
            OpTaskResult::Changed(Err(error))
                if error.is_transient() && self.running(handle).partition_op == PartitionOp::Delete =>
            {
                self.fail_op(cx, handle, StoreError::Io(error));
            }
            OpTaskResult::Changed(Err(error)) => return Err(error),
        }
        Ok(())
    }

    fn files_changed(&mut self, cx: &mut Context<'_>, handle: u32) {
        if self.running(handle).partition_op == PartitionOp::Delete {
            return self.deleted(cx, handle);
        }
        // Without the second entry, recovery repeats the truncation at the same position.
        if cx.env.offline.is_some() {
            return self.fail_op(cx, handle, StoreError::Offline);
        }
        let state = cx.partitions.live(handle);
        let entry = Entry {
            ownership: state.ownership(),
            ..Entry::control(EntryKind::TruncateDone, state.id(), state.end(), state.end())
        };
        let after = state.log_mut().append_control_entry(cx.journal.sequence_next());
        cx.journal.stage(entry, None, JournalTag::PartitionOp { partition: handle, after });
        self.running(handle).step = OpStep::Confirming;
    }

    fn deleted(&mut self, cx: &mut Context<'_>, handle: u32) {
        let running = self.running.remove(&handle).expect("a deletion must be in progress");
        let mut state = cx.partitions.take(handle);
        roles::on_removed(cx.env, &mut state, handle);
        for append in state.waiting() {
            reject(cx.env, cx.rings, handle, append, AppendError::UnknownPartition);
        }
        cx.segments.indexes.remove_partition(handle);
        cx.reads.fail_parked_reads(cx.env, cx.partitions, handle, &ReadError::UnknownPartition);
        // The partition was drained, so all its entries are in journal writes up to the last durable one.
        cx.checkpointer.add_tombstone(state.id(), cx.journal.durable());
        cx.env.events.push(Event::Done { partition: handle, request_id: running.request_id });
    }

    fn complete_op(&mut self, cx: &mut Context<'_>, handle: u32) {
        let running = self.running.remove(&handle).expect("a partition operation must be in progress");
        self.resume_partition(cx, handle);
        if running.request_id != NO_REQUEST_ID {
            cx.env.events.push(Event::Done { partition: handle, request_id: running.request_id });
        }
    }

    pub fn fail_op(&mut self, cx: &mut Context<'_>, handle: u32, error: StoreError) {
        let running = self.running.remove(&handle).expect("a partition operation must be in progress");
        self.resume_partition(cx, handle);
        if running.request_id != NO_REQUEST_ID {
            cx.env.events.push(Event::OpFailed { partition: handle, request_id: running.request_id, error });
        }
    }

    fn resume_partition(&self, cx: &mut Context<'_>, handle: u32) {
        let is_offline = cx.env.offline.is_some();
        let state = cx.partitions.live(handle);
        state.change_phase(Transition::OperationEnded);
        roles::on_operation_ended(cx.env, state, handle);
        if !is_offline {
            cx.appends.resume(handle);
        }
        let Context { env, partitions, rings, segments, writeback, reads, .. } = cx;
        reads.retry_parked_reads(&mut read::Context { env, partitions, rings, segments, writeback, ops: self }, handle);
    }

    /// See `Store::check_invariants`.
    pub fn check_invariants(&self, partitions: &Partitions) {
        for (handle, RunningOp { partition_op, .. }) in &self.running {
            let state = partitions.get(*handle).expect("an operation must not outlive its partition");
            let needs_pause = !matches!(partition_op, PartitionOp::LogStart { .. });
            assert_eq!(state.lifecycle().is_paused(), needs_pause, "{:?}: wrong pause state during {partition_op:?}", state.id());
        }
    }
}

/// Checks that the partition's role allows a caller to request the operation.
fn check_role(state: &Partition, partition_op: PartitionOp) -> Result<(), StoreError> {
    match partition_op {
        PartitionOp::LogStart { .. } if !state.replica().is_leader() => Err(StoreError::NotLeader),
        PartitionOp::Truncate { to } | PartitionOp::Reset { to } => match state.replica().role() {
            Role::Follower { .. } if state.replica().may_truncate_to(to, state.last_committed_epoch()) => Ok(()),
            Role::Follower { .. } => Err(StoreError::BelowHighWatermark { high_watermark: state.high_watermark(), to }),
            Role::None | Role::Leader => Err(StoreError::NotFollower),
        },
        _ => Ok(()),
    }
}

/// Whether the operation has to wait until the segment files that compaction has replaced are deleted, which happens once no
/// checkpoint lists them. A truncation's entry gives a position in the new file, which would be wrong if recovery started from
/// the old one. And the log that continues after a truncation or reset may reuse a replaced file's name.
fn needs_settled_swaps(compaction: &Compaction, partition_op: PartitionOp) -> bool {
    match partition_op {
        PartitionOp::Truncate { to } => compaction.has_replaced_from(to),
        PartitionOp::Reset { .. } | PartitionOp::Release => !compaction.replaced.is_empty(),
        PartitionOp::LogStart { .. } | PartitionOp::Durability(_) | PartitionOp::Delete => false,
    }
}

/// Puts the last segment's index back into the cache. `truncation::locate` had taken it out to search and shorten it.
fn put_active_index(cx: &mut Context<'_>, handle: u32, index: Option<OffsetIndex>) {
    if let Some(key) = cx.partitions.live(handle).segments().last().map(|active| FileKey::of(handle, active)) {
        cx.segments.indexes.put(cx.partitions, key, index);
    }
}

/// Whether the partition's files have no readers, as required before they are truncated, renamed or handed over (rule 18). If
/// connections still hold ranges of the files for `sendfile`, it asks them to release those.
fn has_no_reader(cx: &mut Context<'_>, handle: u32) -> bool {
    let is_in_use = cx.segments.is_any_in_use(handle);
    !cx.reads.recall_regions(cx.env, handle, None) && !is_in_use && cx.reads.close_files(handle)
}

/// Whether the partition has no pending or in-flight file changes.
fn is_drained(cx: &Context<'_>, handle: u32) -> bool {
    cx.partitions.get(handle).is_some_and(|state| state.is_drained()) && !cx.checkpointer.is_syncing(handle)
}

fn spawn_op_task(env: &mut Environment, handle: u32, work: impl std::future::Future<Output = OpTaskResult> + 'static) {
    env.spawn(async move { TaskResult::PartitionOp { partition: handle, outcome: work.await } });
}

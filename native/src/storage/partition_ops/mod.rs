//! Partition operations: truncation, log start change, durability change, reset, creation and deletion. An operation's
//! journal entry is durable before any file changes and before its result is reported (DURABILITY.md rule 5).
//!
//! ```text
//!   pause appends ─► drain: all appended data is durable and written ─► prepare ─► entry durable ─► change files
//!     ─► [done entry] ─► resume
//! ```
//! `buffered` partitions need the second entry. Their appends are not journaled, so a replay that repeated the truncation
//! would remove data appended after it.

mod truncation;

use super::checkpointer::{partition_record, release_reserve};
use super::partition_files::{create_directories, move_to_tombstone, unlink_and_truncate};
use super::{Event, JournalTag, OfflineCause, ReadError, Store, StoreError, TaskResult};
use crate::io::{IoError, IoResult};
use crate::storage::journal::entry::{Entry, EntryKind};
use crate::storage::log::config::LogConfig;
use crate::storage::log::identity::Identity;
use crate::storage::log::open_files::FileKey;
use crate::storage::log::partition::{producers_at, LogPosition, Partition};
use crate::storage::log::producer_state::{ProducerState, PRODUCERS_MAX};
use crate::storage::log::retention::{deletable_count, expired_start};
use crate::storage::log::segment::Segment;
use crate::storage::partition_ops::truncation::{find_truncation_point, TruncationPoint, TruncationRequest};
use crate::storage::types::{Durability, PartitionId};
use std::path::PathBuf;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PartitionOp {
    /// Removes everything at or above the offset. A batch that contains the offset is removed entirely.
    Truncate {
        to: u64,
    },
    /// Advances the log start offset. Segments entirely below it are deleted.
    LogStart {
        to: u64,
    },
    Durability(Durability),
    /// Drops all data and continues with an empty log at the offset.
    Reset {
        to: u64,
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
pub const NO_REQUEST_ID: u64 = u64::MAX;

enum OpStep {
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

pub struct RunningOp {
    partition_op: PartitionOp,
    request_id: u64,
    step: OpStep,
    /// The producer state rebuilt up to the truncation point.
    producers: Option<ProducerState>,
}

/// The result of a partition operation's background task.
pub enum OpTaskResult {
    Located { truncation: TruncationPoint, producers: Box<ProducerState> },
    Changed(IoResult<()>),
    Unreadable(ReadError),
}

impl Store {
    /// Creates partitions. They accept appends once their directories and identity files are durable, and `Done` is then
    /// emitted for each.
    pub fn create(&mut self, request_id: u64, partitions: &[(PartitionId, LogConfig, i32)]) -> Vec<u32> {
        let mut handles = Vec::new();
        let mut directories = Vec::new();
        for (id, config, leader_epoch) in partitions {
            let mut partition = Partition::new(*id, *config, *leader_epoch);
            partition.is_paused = true;
            partition.is_arriving = true;
            let identity = Identity { partition: *id, durability: config.durability, ownership: partition.ownership };
            directories.push((self.paths.partition(id), identity.encode()));
            handles.push(self.add(partition));
        }
        let topics = self.paths.topics();
        let files = self.files.clone();
        let created = handles.clone();
        self.tasks.spawn(self.io.as_mut(), async move {
            TaskResult::Created { request_id, partitions: created, result: create_directories(&files, directories, topics).await }
        });
        handles
    }

    pub(in crate::storage) fn created(&mut self, request_id: u64, partitions: &[u32], result: IoResult<()>) {
        for handle in partitions {
            match result {
                Ok(()) => {
                    let state = self.live(*handle);
                    state.is_paused = false;
                    state.is_arriving = false;
                    self.retry.push_back(*handle);
                    self.events.push(Event::Done { partition: *handle, request_id });
                }
                Err(error) => {
                    let state = self.partitions.take(*handle);
                    self.by_id.remove(&state.id);
                    for append in &state.waiting {
                        self.reject(*handle, append, super::AppendError::UnknownPartition);
                    }
                    self.events.push(Event::OpFailed { partition: *handle, request_id, error: error.into() });
                }
            }
        }
    }

    /// Starts a partition operation. It completes with a `Done` or `OpFailed` event that carries the request id.
    pub fn partition_op(&mut self, partition: u32, request_id: u64, partition_op: PartitionOp) {
        match self.check_op(partition, partition_op) {
            Ok(()) => {}
            Err(error) => return self.events.push(Event::OpFailed { partition, request_id, error }),
        }
        self.partition_ops.insert(partition, RunningOp { partition_op, request_id, step: OpStep::Draining, producers: None });
        if matches!(partition_op, PartitionOp::LogStart { .. }) {
            return self.stage_op_entry(partition);
        }
        let state = self.live(partition);
        state.is_paused = true;
        state.is_leaving = matches!(partition_op, PartitionOp::Delete);
        self.make_due(partition);
    }

    fn check_op(&self, partition: u32, partition_op: PartitionOp) -> Result<(), StoreError> {
        let is_in_progress = self.partition_ops.contains_key(&partition);
        let is_delete_retry = partition_op == PartitionOp::Delete && !is_in_progress;
        let state = self.partition(partition).filter(|state| !state.is_leaving || is_delete_retry);
        let state = state.ok_or(StoreError::UnknownPartition)?;
        if self.offline.is_some() {
            return Err(StoreError::Offline);
        }
        if state.is_quarantined() && partition_op != PartitionOp::Delete {
            return Err(StoreError::Damaged);
        }
        let is_removal = matches!(partition_op, PartitionOp::Delete | PartitionOp::Release);
        if is_in_progress || state.is_paused || (is_removal && state.is_move_pending) {
            return Err(StoreError::Busy);
        }
        let within = |to: u64, end: u64| {
            let is_within = to >= state.log_start && to <= end;
            if is_within {
                Ok(())
            } else {
                Err(StoreError::OutOfRange { start: state.log_start, end })
            }
        };
        match partition_op {
            PartitionOp::Truncate { to } => within(to, state.end),
            PartitionOp::LogStart { to } => within(to, state.local_durable_offset()),
            PartitionOp::Durability(_) | PartitionOp::Reset { .. } | PartitionOp::Delete | PartitionOp::Release => Ok(()),
        }
    }

    /// Advances each operation as far as it can go without waiting for the disk. Every remaining operation must have I/O in
    /// flight or a deadline, because nothing else triggers the next tick.
    pub(in crate::storage) fn advance_ops(&mut self) {
        for handle in self.ops_at(|step| matches!(step, OpStep::Draining)) {
            let is_free = !self.running(handle).partition_op.changes_files() || self.has_no_reader(handle);
            if is_free && self.is_drained(handle) {
                self.prepare_op(handle);
            } else {
                self.make_due(handle);
            }
        }
        self.advance_awaiting_checkpoint();
        self.advance_leaving();
    }

    fn advance_leaving(&mut self) {
        for handle in self.ops_at(|step| matches!(step, OpStep::Leaving)) {
            if self.has_no_reader(handle) && self.is_drained(handle) {
                let running = self.partition_ops.remove(&handle).expect("a release must be in progress");
                self.drop_read_state(handle);
                self.hand_over(handle, running.request_id);
            }
        }
    }

    /// The partitions whose operation is at a matching step, sorted to keep runs deterministic.
    fn ops_at(&self, is_wanted: impl Fn(&OpStep) -> bool) -> Vec<u32> {
        let running = self.partition_ops.iter().filter(|(_, running)| is_wanted(&running.step));
        let mut handles: Vec<u32> = running.map(|(handle, _)| *handle).collect();
        handles.sort_unstable();
        handles
    }

    /// Advances operations that wait for a checkpoint. A partition must be checkpointed before its durability changes, so
    /// that replay starts after all its earlier data. Otherwise replay could look for unjournaled batches that a later
    /// truncation removed, or write old journaled batches over newer unjournaled ones.
    fn advance_awaiting_checkpoint(&mut self) {
        for handle in self.ops_at(|step| matches!(step, OpStep::AwaitingCheckpoint)) {
            let state = self.live(handle);
            let is_checkpointed = state.checkpointed.offset == state.end && state.checkpointed.sequence >= state.durable.sequence;
            if is_checkpointed {
                self.stage_op_entry(handle);
            } else if !self.checkpointer.is_running() {
                self.request_checkpoint();
            }
        }
    }

    /// Fails the operations that are waiting for a checkpoint, because the checkpoint has been delayed.
    pub(in crate::storage) fn fail_ops_awaiting_checkpoint(&mut self, error: StoreError) {
        for handle in self.ops_at(|step| matches!(step, OpStep::AwaitingCheckpoint)) {
            self.fail_op(handle, error.clone());
        }
    }

    /// Fails the operations that can no longer complete because the store is offline. Running tasks finish on their own.
    pub(in crate::storage) fn fail_ops(&mut self) {
        let waits = |step: &OpStep| {
            matches!(step, OpStep::Draining | OpStep::AwaitingCheckpoint | OpStep::Journaling(_) | OpStep::Confirming)
        };
        for handle in self.ops_at(waits) {
            self.fail_op(handle, StoreError::Offline);
        }
    }

    /// Whether any operation is modifying files, which a checkpoint record must not capture halfway. This phase is short and
    /// never waits for the journal, which may itself be waiting for a checkpoint to free space.
    pub(in crate::storage) fn is_changing_files(&self) -> bool {
        self.partition_ops.values().any(|running| matches!(running.step, OpStep::ChangingFiles))
    }

    pub(in crate::storage) fn is_changing(&self, handle: u32) -> bool {
        self.partition_ops.get(&handle).is_some_and(|running| matches!(running.step, OpStep::ChangingFiles))
    }

    /// Whether the partition's files have no readers, as required before they are truncated, renamed or handed over (rule
    /// 18). Recalls any zero-copy file regions that are still leased.
    fn has_no_reader(&mut self, handle: u32) -> bool {
        let is_leased = self.open_files.keys_of(handle).into_iter().any(|key| self.open_files.is_leased(key));
        let is_opening = self.opening.keys().any(|key| key.partition == handle);
        !self.recall_all_of(handle, None) && !is_leased && !is_opening
    }

    /// Whether new reads must wait until the operation completes. Otherwise a stream of readers could starve the operation,
    /// and its paused appends would fill their ring and block every other partition.
    pub(in crate::storage) fn is_closed_to_readers(&self, handle: u32) -> bool {
        self.partition_ops.get(&handle).is_some_and(|running| running.partition_op.changes_files())
    }

    fn drop_read_state(&mut self, handle: u32) {
        self.file_regions.close_all_of(handle);
        self.verified.remove_partition(handle);
        self.read_ahead.streams.remove_where(|key| key.partition == handle);
    }

    /// Whether the partition has no pending or in-flight file changes.
    fn is_drained(&self, handle: u32) -> bool {
        let is_idle = |state: &Partition| state.is_idle() && state.removals_in_flight == 0 && state.index_writes_in_flight == 0;
        self.partition(handle).is_some_and(is_idle) && !self.checkpointer.is_syncing(handle)
    }

    fn prepare_op(&mut self, handle: u32) {
        let partition_op = self.running(handle).partition_op;
        self.running(handle).step = OpStep::Preparing;
        if partition_op.changes_files() {
            self.drop_read_state(handle);
        }
        match partition_op {
            PartitionOp::Truncate { to } => self.locate_truncation(handle, to),
            PartitionOp::Durability(_) | PartitionOp::Release => self.running(handle).step = OpStep::AwaitingCheckpoint,
            PartitionOp::Reset { .. } | PartitionOp::LogStart { .. } => self.stage_op_entry(handle),
            PartitionOp::Delete => self.rename_to_tombstone(handle),
        }
    }

    fn running(&mut self, handle: u32) -> &mut RunningOp {
        self.partition_ops.get_mut(&handle).expect("a partition operation must be in progress")
    }

    fn spawn_op_task(&mut self, handle: u32, work: impl std::future::Future<Output = OpTaskResult> + 'static) {
        self.tasks.spawn(self.io.as_mut(), async move { TaskResult::PartitionOp { partition: handle, outcome: work.await } });
    }

    fn locate_truncation(&mut self, handle: u32, to: u64) {
        let state = self.live(handle);
        let id = state.id;
        let end = state.appended;
        let segments = state.segments.clone();
        let start = (state.synced.offset <= to && !state.synced_producers.is_empty())
            .then(|| ProducerState::decode(&state.synced_producers, PRODUCERS_MAX).ok())
            .flatten();
        let log_start = state.log_start;
        let wanted = TruncationRequest { to, log_start, wall_ms: self.now.wall_ms };
        let paths = self.paths.clone();
        let files = self.files.clone();
        self.spawn_op_task(handle, async move {
            match find_truncation_point(&files, |base| paths.log(&id, base), &segments, end, &wanted, start).await {
                Ok((truncation, producers)) => OpTaskResult::Located { truncation, producers: Box::new(producers) },
                Err(error) => OpTaskResult::Unreadable(error),
            }
        });
    }

    fn rename_to_tombstone(&mut self, handle: u32) {
        self.close_files_of(handle);
        self.running(handle).step = OpStep::ChangingFiles;
        let id = self.live(handle).id;
        let (directory, tombstone, parent) = (self.paths.partition(&id), self.paths.tombstone(&id), self.paths.topics());
        let reserve = self.paths.reserve();
        let files = self.files.clone();
        self.spawn_op_task(handle, async move {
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
    fn stage_op_entry(&mut self, handle: u32) {
        let partition_op = self.running(handle).partition_op;
        let truncation = match self.running(handle).step {
            OpStep::Journaling(truncation) => truncation,
            _ => TruncationPoint::default(),
        };
        let state = self.live(handle);
        let (kind, offset) = match partition_op {
            PartitionOp::Truncate { .. } => (EntryKind::Truncate, truncation.offset),
            PartitionOp::LogStart { to } => (EntryKind::LogStart, to),
            PartitionOp::Durability(_) => (EntryKind::Durability, state.end),
            PartitionOp::Reset { to } => (EntryKind::Reset, to),
            PartitionOp::Release => (EntryKind::Fence, state.end),
            PartitionOp::Delete => unreachable!("a deletion is recorded in the metadata, not in the journal"),
        };
        let mut entry = Entry { ownership: state.ownership, ..Entry::control(kind, state.id, state.end, offset) };
        match partition_op {
            PartitionOp::Durability(durability) => entry.durability = durability,
            PartitionOp::Truncate { .. } => {
                entry.value = truncation.segment;
                entry.size = u32::try_from(truncation.position).expect("a segment's position");
                entry.timestamp = truncation.max_timestamp;
            }
            _ => {}
        }
        let mut after = state.appended;
        after.sequence = self.journal.sequence_next();
        self.live(handle).appended.sequence = after.sequence;
        self.journal.stage(entry, None, JournalTag::PartitionOp { partition: handle, after });
        self.checkpointer.note_change();
        self.running(handle).step = OpStep::Journaling(truncation);
    }

    pub(in crate::storage) fn on_op_durable(&mut self, handle: u32, after: LogPosition) {
        // The operation was already failed when the store went offline.
        if self.offline.is_some() {
            return;
        }
        let partition_op = self.running(handle).partition_op;
        match self.running(handle).step {
            OpStep::Confirming => {
                self.advance_sequence(handle, after.sequence);
                self.complete_op(handle);
            }
            OpStep::Journaling(truncation) => match partition_op {
                PartitionOp::LogStart { to } => self.raise_log_start(handle, to, after),
                PartitionOp::Durability(durability) => self.change_durability(handle, durability, after),
                PartitionOp::Truncate { .. } => self.truncation(handle, truncation, after),
                PartitionOp::Reset { to } => self.reset(handle, to, after),
                PartitionOp::Release => self.on_fence_durable(handle, after),
                PartitionOp::Delete => unreachable!("a deletion has no journal entry"),
            },
            _ => unreachable!("the operation has no pending journal entry"),
        }
    }

    /// Records that the control entry with this sequence has been applied to the partition's state.
    pub(in crate::storage) fn advance_sequence(&mut self, handle: u32, sequence: u64) {
        let state = self.live(handle);
        for log_position in [&mut state.durable, &mut state.written] {
            log_position.sequence = log_position.sequence.max(sequence);
        }
    }

    fn raise_log_start(&mut self, handle: u32, to: u64, after: LogPosition) {
        let state = self.live(handle);
        state.log_start = state.log_start.max(to);
        state.durable.sequence = state.durable.sequence.max(after.sequence);
        let _ = state.epochs.drop_below(to as i64);
        self.complete_op(handle);
        self.remove_old_segments(handle);
    }

    /// Handles a durable fence entry. The partition now belongs to its next owner, and this shard only lets its readers finish.
    fn on_fence_durable(&mut self, handle: u32, after: LogPosition) {
        self.advance_sequence(handle, after.sequence);
        let state = self.live(handle);
        state.is_leaving = true;
        // The fence entry changed no file, so the record kept for the partition can include it.
        state.synced.sequence = after.sequence;
        let record = partition_record(state);
        self.handovers.release(record);
        self.running(handle).step = OpStep::Leaving;
        // Reject waiting appends before any new ones, so that a producer's batches are rejected in order.
        self.reject_waiting(handle, &super::AppendError::UnknownPartition);
    }

    fn change_durability(&mut self, handle: u32, durability: Durability, after: LogPosition) {
        let state = self.live(handle);
        state.durability = durability;
        state.config.durability = durability;
        state.synced = LogPosition { sequence: after.sequence, ..state.appended };
        state.synced_producers = producers_at(&mut state.producers, state.appended.offset);
        // Force a checkpoint of this partition: the record does not have the new recovery point and durability yet.
        state.is_file_dirty = true;
        self.advance_sequence(handle, after.sequence);
        self.complete_op(handle);
    }

    fn truncation(&mut self, handle: u32, truncation: TruncationPoint, after: LogPosition) {
        let producers =
            self.running(handle).producers.take().expect("the truncation point must be located before its entry is queued");
        let log_position = LogPosition {
            offset: truncation.offset,
            sequence: after.sequence,
            segment: truncation.segment,
            position: truncation.position,
        };
        let state = self.live(handle);
        let removed: Vec<Segment> = state.segments.iter().filter(|segment| segment.base > truncation.segment).copied().collect();
        state.segments.retain(|segment| segment.base <= truncation.segment);
        if let Some(active) = state.segments.last_mut() {
            active.size = truncation.position;
            active.max_timestamp = truncation.max_timestamp;
        }
        state.producers = producers;
        let _ = state.epochs.truncate_to(truncation.offset as i64);
        self.set_log_end(handle, log_position);
        self.change_files(handle, truncation, &removed, true);
    }

    fn reset(&mut self, handle: u32, to: u64, after: LogPosition) {
        let log_position = LogPosition { offset: to, sequence: after.sequence, segment: to, position: 0 };
        let state = self.live(handle);
        let removed = std::mem::take(&mut state.segments);
        state.log_start = to;
        state.epochs = crate::storage::log::leader_epochs::LeaderEpochs::new();
        state.producers = ProducerState::new(to as i64, PRODUCERS_MAX);
        self.set_log_end(handle, log_position);
        // No earlier data is left, so the recovery point moves here too.
        self.live(handle).synced = log_position;
        self.live(handle).synced_producers.clear();
        self.change_files(handle, TruncationPoint { offset: to, segment: to, ..TruncationPoint::default() }, &removed, false);
    }

    /// Sets the in-memory log end to `log_position`. Dropped batches are removed from the hot list before any read can see
    /// them (rule 5).
    fn set_log_end(&mut self, handle: u32, log_position: LogPosition) {
        let state = self.live(handle);
        state.end = log_position.offset;
        state.appended = log_position;
        state.durable = log_position;
        state.written = log_position;
        // A recovery point above the new end is no longer valid. One below it stays unchanged.
        if state.synced.offset > log_position.offset || state.synced.segment > log_position.segment {
            state.synced = log_position;
            state.synced_producers = producers_at(&mut state.producers, log_position.offset);
        }
        // Replay from the checkpoint will also reach the truncation, and continues from there with the data that the files
        // hold after it.
        if state.checkpointed.offset > log_position.offset || state.checkpointed.segment > log_position.segment {
            state.checkpointed = LogPosition { sequence: state.checkpointed.sequence, ..log_position };
        }
        state.reserved = 0;
        state.leader_epoch_min = state.leader_epoch_min.max(state.leader_epoch + 1);
        state.hot.retain(|hot| hot.next <= log_position.offset);
        state.is_file_dirty = true;
        state.is_directory_dirty = true;
        state.truncation_count += 1;
        state.truncation_sequence = log_position.sequence;
    }

    fn change_files(&mut self, handle: u32, truncation: TruncationPoint, removed: &[Segment], keeps_last_segment: bool) {
        let state = self.live(handle);
        let id = state.id;
        let is_synced = state.durability == Durability::Buffered;
        let bases: Vec<u64> = removed.iter().map(|segment| segment.base).collect();
        for base in bases.iter().chain([&truncation.segment]) {
            self.drop_index(handle, *base);
        }
        for key in self.open_files.keys_of(handle).into_iter().filter(|key| bases.contains(&key.base)) {
            if let Some(file) = self.open_files.remove(key) {
                self.close_file(file);
            }
        }
        let mut unlinks: Vec<PathBuf> =
            bases.iter().flat_map(|base| [self.paths.log(&id, *base), self.paths.index(&id, *base)]).collect();
        unlinks.push(self.paths.index(&id, truncation.segment));
        let truncated_file = keeps_last_segment.then(|| (self.paths.log(&id, truncation.segment), truncation.position));
        let directory = self.paths.partition(&id);
        let files = self.files.clone();
        self.running(handle).step = OpStep::ChangingFiles;
        self.spawn_op_task(handle, async move {
            OpTaskResult::Changed(unlink_and_truncate(&files, unlinks, truncated_file, is_synced.then_some(directory)).await)
        });
    }

    pub(in crate::storage) fn on_op_task_done(&mut self, handle: u32, outcome: OpTaskResult) {
        match outcome {
            OpTaskResult::Located { .. } if self.offline.is_some() => self.fail_op(handle, StoreError::Offline),
            OpTaskResult::Located { truncation, producers } => {
                let running = self.running(handle);
                running.producers = Some(*producers);
                running.step = OpStep::Journaling(truncation);
                if truncation.offset == self.live(handle).end {
                    return self.complete_op(handle);
                }
                self.stage_op_entry(handle);
            }
            OpTaskResult::Changed(Ok(())) => self.files_changed(handle),
            OpTaskResult::Unreadable(ReadError::Io(error)) => {
                self.fail_op(handle, StoreError::Io(error));
            }
            OpTaskResult::Unreadable(_) => self.fail_op(handle, StoreError::Damaged),
            // The deletion can be retried. Until then the partition accepts nothing.
            OpTaskResult::Changed(Err(error))
                if error.is_transient() && self.running(handle).partition_op == PartitionOp::Delete =>
            {
                self.fail_op(handle, StoreError::Io(error));
            }
            OpTaskResult::Changed(Err(error)) => {
                self.take_offline(error, OfflineCause::Segment);
                self.fail_op(handle, StoreError::Io(error));
            }
        }
    }

    fn files_changed(&mut self, handle: u32) {
        if self.running(handle).partition_op == PartitionOp::Delete {
            return self.deleted(handle);
        }
        let state = self.live(handle);
        if state.durability == Durability::Fsync {
            return self.complete_op(handle);
        }
        // Without the second entry, recovery repeats the truncation at the same position.
        if self.offline.is_some() {
            return self.fail_op(handle, StoreError::Offline);
        }
        let state = self.live(handle);
        let entry =
            Entry { ownership: state.ownership, ..Entry::control(EntryKind::TruncateDone, state.id, state.end, state.end) };
        let mut after = state.appended;
        after.sequence = self.journal.sequence_next();
        self.live(handle).appended.sequence = after.sequence;
        self.journal.stage(entry, None, JournalTag::PartitionOp { partition: handle, after });
        self.running(handle).step = OpStep::Confirming;
    }

    fn deleted(&mut self, handle: u32) {
        let running = self.partition_ops.remove(&handle).expect("a deletion must be in progress");
        let state = self.partitions.take(handle);
        self.by_id.remove(&state.id);
        for append in &state.waiting {
            self.reject(handle, append, super::AppendError::UnknownPartition);
        }
        self.drop_indexes_of(handle);
        self.fail_parked_reads(handle, &ReadError::UnknownPartition);
        // The partition was drained, so all its entries are in journal writes up to the last durable one.
        self.tombstones.push((state.id, self.journal.durable()));
        self.checkpointer.note_change();
        self.events.push(Event::Done { partition: handle, request_id: running.request_id });
    }

    fn complete_op(&mut self, handle: u32) {
        let running = self.partition_ops.remove(&handle).expect("a partition operation must be in progress");
        self.resume_partition(handle);
        if running.request_id != NO_REQUEST_ID {
            self.events.push(Event::Done { partition: handle, request_id: running.request_id });
        }
    }

    fn fail_op(&mut self, handle: u32, error: StoreError) {
        let running = self.partition_ops.remove(&handle).expect("a partition operation must be in progress");
        self.resume_partition(handle);
        if running.request_id != NO_REQUEST_ID {
            self.events.push(Event::OpFailed { partition: handle, request_id: running.request_id, error });
        }
    }

    fn resume_partition(&mut self, handle: u32) {
        let is_offline = self.offline.is_some();
        let state = self.live(handle);
        state.is_paused = false;
        if !is_offline {
            self.retry.push_back(handle);
        }
        self.retry_parked_reads(handle);
    }

    /// Advances the log start of every partition that has expired segments, and returns the number of such partitions. Call
    /// it periodically: it visits every partition and every expired segment.
    pub fn apply_retention(&mut self) -> usize {
        let now = self.now;
        let expired: Vec<(u32, u64)> = self
            .handles()
            .filter_map(|handle| {
                let state = self.partition(handle)?;
                let start = expired_start(state, now.wall_ms, now.monotonic_ms)?;
                Some((handle, start.min(state.local_durable_offset()))).filter(|(_, start)| *start > state.log_start)
            })
            .collect();
        for (handle, to) in &expired {
            if self.check_op(*handle, PartitionOp::LogStart { to: *to }).is_ok() {
                self.partition_op(*handle, NO_REQUEST_ID, PartitionOp::LogStart { to: *to });
            }
        }
        // Without appends no checkpoint runs, so segments that were in use at the last checkpoint have to be cleaned up here.
        self.remove_all_old_segments();
        expired.len()
    }

    /// Deletes segments below the log start that a checkpoint or a reader still needed when the log start advanced.
    pub(in crate::storage) fn remove_all_old_segments(&mut self) {
        let has_deletable = |state: &Partition| deletable_count(state) > 0;
        let handles: Vec<u32> = self.handles().filter(|handle| self.partition(*handle).is_some_and(has_deletable)).collect();
        for handle in handles {
            self.remove_old_segments(handle);
        }
    }

    /// Unlinks whole segments below the log start that no checkpoint needs and no reader is using (rules 7, 18).
    pub(in crate::storage) fn remove_old_segments(&mut self, handle: u32) {
        if self.offline.is_some() || self.partition_ops.contains_key(&handle) || self.checkpointer.is_syncing(handle) {
            return;
        }
        let Some(state) = self.partition(handle).filter(|state| !state.is_arriving) else { return };
        let id = state.id;
        let deletable = state.segments[..deletable_count(state)].iter();
        let mut keys: Vec<FileKey> = deletable.map(|segment| FileKey { partition: handle, base: segment.base }).collect();
        let is_free = |key: &&FileKey| {
            !self.open_files.is_leased(**key) && !self.opening.contains_key(key) && !self.file_regions.is_leased(**key)
        };
        let free = keys.iter().take_while(is_free).count();
        for key in keys.drain(free..) {
            self.recall_all_of(handle, Some(key.base));
        }
        if keys.is_empty() {
            return;
        }
        for key in &keys {
            self.drop_index(handle, key.base);
            self.verified.remove_segment(*key);
            self.read_ahead.streams.remove_where(|other| other == *key);
            self.file_regions.close(*key);
            if let Some(file) = self.open_files.remove(*key) {
                self.close_file(file);
            }
        }
        let state = self.live(handle);
        state.segments.drain(..free);
        state.is_directory_dirty = true;
        state.removals_in_flight += 1;
        let unlinks = keys.iter().flat_map(|key| [self.paths.log(&id, key.base), self.paths.index(&id, key.base)]).collect();
        let files = self.files.clone();
        self.tasks.spawn(self.io.as_mut(), async move {
            TaskResult::Removed { partition: handle, result: unlink_and_truncate(&files, unlinks, None, None).await }
        });
    }
}

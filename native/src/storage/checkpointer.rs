//! Checkpoints, which free journal space and keep recovery short. They run in the background while appends continue.
//!
//! A journal write is needed until its batches are synced in their segments. Say write 40 is the last durable one when a
//! checkpoint starts, and it took a partition to offset 100. Write 40 is the checkpoint's *boundary*.
//!
//! 1. Wait until write-back has written the partition up to 100, then sync its segments, and its directory if that has changed.
//!    The synced position is its new recovery point. Do the same for every partition that has changed.
//! 2. Write and sync the checkpoint record. It holds each partition's state at its recovery point, and says that replay starts at
//!    write 41. Records alternate between two files, so a torn one leaves its predecessor intact.
//! 3. Free the journal up to write 40. Remove the directories of deleted partitions (tombstones) that it no longer refers to.
//!
//! The order matters (durability.md rule 7). If step 2 came before step 1, recovery would skip batches that were only in the page
//! cache. If step 3 came before step 2, the old record would start replay at writes that have been overwritten. Both would lose
//! acknowledged batches. docs/internals/storage.md walks through a crash after this checkpoint.
//!
//! The *journal* is the write-ahead log that all partitions of this thread share, and *write-back* copies batches to their
//! segment files. To keep the record small, a checkpoint also *spills* a partition's idle producers and older aborted
//! transactions: it moves them to files of their own. The *reserve file* holds disk space, and is deleted if the record would not
//! fit otherwise.

use super::aborted_upkeep::AbortedUpkeep;
use super::environment::Environment;
use super::handover::Handovers;
use super::partition_files::{close_all, open_all, release_preallocated, remove_tombstone, sync_opened};
use super::partition_ops::PartitionOps;
use super::partitions::Partitions;
use super::reserve::{make_reserve, release_reserve};
use super::segments::SegmentCache;
use super::writeback::Writeback;
use super::{JournalTag, Now, OfflineCause, TaskResult, roles};
use crate::io::disk::task::Files;
use crate::io::{IoError, IoResult, Op, OpenMode};
use crate::storage::journal::ab_file::AbFile;
use crate::storage::journal::checkpoint::Checkpoint;
use crate::storage::journal::header::Incarnation;
use crate::storage::journal::writer::Journal;
use crate::storage::log::partition::{LogPosition, Partition, Spilled};
use crate::storage::types::partition_record::{PartitionRecord, SegmentRecord};
use crate::storage::types::{Offset, PartitionId};
use std::collections::VecDeque;
use std::path::PathBuf;

/// A checkpoint is due after this many segment rolls, because replay would have to recreate each of those segments.
const ROLLS_MAX: u32 = 1024;

/// A checkpoint is due when replay would read this many bytes plus the per-partition amount. A checkpoint costs one sync per
/// partition, while recovery has to read, write and sync everything it replays.
const REPLAY_SIZE: u64 = 56 << 20;
const REPLAY_SIZE_PER_PARTITION: u64 = 1 << 20;

/// How long to wait before retrying a checkpoint whose file could not be opened, or that did not fit on the disk even after
/// the reserve file was deleted.
const RETRY_PAUSE_MS: u64 = 1000;

/// The result of syncing one partition's files.
pub struct PartitionSynced {
    partition: u32,
    log_position: LogPosition,
    truncation_count: u32,
    was_truncated: bool,
    producers: Vec<u8>,
    spilled: Spilled,
    result: IoResult<u64>,
}

/// The result of writing the checkpoint record.
pub struct RecordWritten {
    ab_file: AbFile,
    positions: Vec<CheckpointedPartition>,
    result: IoResult<u64>,
}

/// The position up to which a checkpoint record contains a partition, and the partition's truncation count at that time.
struct CheckpointedPartition {
    partition: u32,
    log_position: LogPosition,
    truncation_count: u32,
}

enum Phase {
    Idle,
    Syncing,
    WritingRecord,
}

/// The other parts of the store that a checkpoint uses.
pub struct Context<'a> {
    pub env: &'a mut Environment,
    pub partitions: &'a mut Partitions,
    pub journal: &'a mut Journal<JournalTag>,
    pub segments: &'a mut SegmentCache,
    pub writeback: &'a mut Writeback,
    pub handovers: &'a mut Handovers,
    pub ops: &'a PartitionOps,
}

pub struct Checkpointer {
    ab_file: Option<AbFile>,
    incarnation: Incarnation,
    phase: Phase,
    requested: bool,
    /// The last journal write that was durable when the current or latest checkpoint started.
    boundary: u64,
    /// The journal write up to which the last checkpoint freed the journal.
    freed: u64,
    /// Partitions to sync, each with the minimum offset that the sync must cover.
    queue: VecDeque<(u32, Offset)>,
    /// Partitions being synced. Their files must not be truncated meanwhile.
    syncing: Vec<u32>,
    last_ms: u64,
    has_changes: bool,
    /// The journal has failed. Partitions are synced one last time, but no record is written.
    is_salvage: bool,
    /// Set if the last record could not be written: the earliest time to retry, and the error.
    retry: Option<(u64, IoError)>,
    /// Segments rolled since the last checkpoint.
    rolls: u32,
    /// Tombstones of deleted partitions, each with the journal write after which the journal has no more entries for the
    /// partition.
    tombstones: Vec<(PartitionId, u64)>,
    /// Tombstones made while the current record is being written, which may still list their partitions.
    recent_tombstones: Vec<(PartitionId, u64)>,
    /// Tombstones that are being deleted.
    removing: Vec<PartitionId>,
}

impl Checkpointer {
    #[must_use]
    pub fn new(ab_file: AbFile, incarnation: Incarnation, now: Now) -> Self {
        Self {
            ab_file: Some(ab_file),
            incarnation,
            phase: Phase::Idle,
            requested: false,
            boundary: 0,
            freed: 0,
            queue: VecDeque::new(),
            syncing: Vec::new(),
            last_ms: now.monotonic_ms,
            has_changes: false,
            is_salvage: false,
            retry: None,
            rolls: 0,
            tombstones: Vec::new(),
            recent_tombstones: Vec::new(),
            removing: Vec::new(),
        }
    }

    #[must_use]
    pub fn is_running(&self) -> bool {
        !matches!(self.phase, Phase::Idle)
    }

    #[must_use]
    pub fn is_requested(&self) -> bool {
        self.requested
    }

    #[must_use]
    pub fn is_syncing(&self, partition: u32) -> bool {
        self.syncing.contains(&partition)
    }

    /// The number of completed checkpoints at which both copies will have recorded the partitions as they are now.
    #[must_use]
    pub fn count_when_recorded_twice(&self, env: &Environment) -> u64 {
        env.counters.checkpoints + 2 + u64::from(matches!(self.phase, Phase::WritingRecord))
    }

    /// Counts a segment roll, which replay would have to repeat.
    pub fn note_roll(&mut self) {
        self.rolls += 1;
    }

    pub fn note_change(&mut self) {
        self.has_changes = true;
    }

    /// The error that is delaying the next checkpoint, if any.
    #[must_use]
    pub fn blocking_error(&self) -> Option<IoError> {
        self.retry.map(|(_, error)| error)
    }

    /// Cancels the retry delay, because shutdown does not wait for disk space.
    pub fn cancel_retry_delay(&mut self) {
        self.retry = None;
    }

    #[must_use]
    pub fn deadline_ms(&self, age_max_ms: u64) -> Option<u64> {
        let is_due = self.has_changes && !self.is_running();
        self.retry.map(|(at_ms, _)| at_ms).or(is_due.then_some(self.last_ms + age_max_ms))
    }

    pub fn has_tombstone(&self, id: &PartitionId) -> bool {
        self.removing.contains(id) || self.tombstones.iter().chain(&self.recent_tombstones).any(|(other, _)| other == id)
    }

    /// Requests a checkpoint if tombstones are waiting for one.
    pub fn expedite_tombstones(&mut self) {
        let is_waiting = !self.tombstones.is_empty() || !self.recent_tombstones.is_empty();
        if is_waiting && !self.is_running() {
            self.request();
        }
    }

    /// Schedules a tombstone for deletion once a checkpoint has freed the journal write `write_number`.
    pub fn add_tombstone(&mut self, id: PartitionId, write_number: u64) {
        let list = if matches!(self.phase, Phase::WritingRecord) { &mut self.recent_tombstones } else { &mut self.tombstones };
        list.push((id, write_number));
        self.note_change();
    }

    /// Requests a checkpoint as soon as possible.
    pub fn request(&mut self) {
        self.requested = true;
    }

    pub fn advance(&mut self, cx: &mut Context<'_>) {
        match cx.env.offline {
            None if !self.is_running() && self.is_due(cx) => self.start(cx),
            None => {}
            // Write and sync the acknowledged data to the segments, but leave the journal and the checkpoint record untouched.
            Some((_, OfflineCause::Journal)) => self.start_salvage(cx),
            Some(_) => return,
        }
        if matches!(self.phase, Phase::Syncing) {
            self.sync_partitions(cx);
        }
    }

    fn is_due(&self, cx: &Context<'_>) -> bool {
        let is_old = self.deadline_ms(cx.env.config.checkpoint_age_max_ms).is_some_and(|due| cx.env.now.monotonic_ms >= due);
        match self.retry {
            Some((at_ms, _)) => cx.env.now.monotonic_ms >= at_ms,
            None => {
                let has_many_files = self.rolls > ROLLS_MAX;
                // Apply the replay limit only if another checkpoint would free something.
                let has_more = cx.journal.durable() > self.freed;
                let replay_size = REPLAY_SIZE + cx.partitions.count() as u64 * REPLAY_SIZE_PER_PARTITION;
                let is_replay_long = cx.journal.wants_checkpoint(if has_more { replay_size } else { u64::MAX });
                self.requested || is_old || has_many_files || is_replay_long
            }
        }
    }

    pub fn start(&mut self, cx: &mut Context<'_>) {
        let boundary = cx.journal.durable();
        assert!(self.boundary <= boundary, "the journal's durable write number never decreases");
        let changed =
            |state: &Partition| state.recovery().is_behind(state.positions().durable()) || spills_producers(cx.env, state);
        let states = cx.partitions.iter().filter(|(_, state)| changed(state) && state.lifecycle().is_resident());
        let queue = states.map(|(handle, state)| (handle, state.positions().durable().offset)).collect();

        self.requested = false;
        self.retry = None;
        self.rolls = 0;
        self.has_changes = false;
        self.last_ms = cx.env.now.monotonic_ms;
        self.boundary = boundary;
        self.phase = Phase::Syncing;
        self.queue = queue;
        cx.handovers.on_checkpoint_start();
        // Everything that is durable now must be written to its segment before the sync.
        for (handle, _) in &self.queue {
            cx.writeback.make_due(cx.partitions, *handle);
        }
    }

    /// Starts the one final sync of all partitions. A checkpoint that is still syncing is superseded, because its queue
    /// predates the last acks. One that is writing its record finishes first.
    fn start_salvage(&mut self, cx: &mut Context<'_>) {
        if !self.is_salvage && !matches!(self.phase, Phase::WritingRecord) {
            self.is_salvage = true;
            self.start(cx);
        }
    }

    fn sync_partitions(&mut self, cx: &mut Context<'_>) {
        if cx.segments.is_out_of_files(cx.env) {
            return;
        }
        for _ in 0..self.queue.len() {
            if self.syncing.len() >= cx.env.config.syncs_max {
                return;
            }
            let Some((handle, until)) = self.queue.pop_front() else { break };
            let Some(state) = cx.partitions.get(handle).filter(|state| !state.lifecycle().is_leaving()) else { continue };
            // After a failed write the file is not retried. Recovery replays its data from the journal.
            if state.unwritten().error().is_some() {
                continue;
            }
            // Wait if a partition operation is modifying the files, if durable data is not written yet, or if a superseded
            // checkpoint is still syncing this partition.
            let is_busy = cx.ops.is_changing(handle) || self.is_syncing(handle);
            if is_busy || state.positions().written().offset < until.min(state.positions().durable().offset) {
                cx.writeback.make_due(cx.partitions, handle);
                self.queue.push_back((handle, until));
                continue;
            }
            self.sync_partition(cx, handle);
        }
        if self.queue.is_empty() && self.syncing.is_empty() && !cx.ops.is_changing_files() {
            if self.is_salvage {
                self.phase = Phase::Idle;
                return;
            }
            // Sync again any partition truncated since its sync. Otherwise the record would treat the truncation entry as
            // applied before it is durable in the files.
            let truncated = cx
                .partitions
                .iter()
                .filter(|(_, state)| state.recovery().has_unsynced_files() && state.lifecycle().is_resident());
            self.queue = truncated.map(|(handle, state)| (handle, state.positions().durable().offset)).collect();
            if self.queue.is_empty() {
                self.write_record(cx);
            } else {
                self.sync_partitions(cx);
            }
        }
    }

    fn sync_partition(&mut self, cx: &mut Context<'_>, handle: u32) {
        let now = cx.env.now;
        // Files that are about to be truncated or removed must not be resized, which could restore their old state.
        let is_about_to_change = cx.ops.is_closed_to_readers(handle);
        let state = cx.partitions.live(handle);
        let log_position = state.positions().syncable();
        state.expire(now.monotonic_ms);
        // A running truncation has taken a copy of the producer state, and will replace the state with it. That copy would not
        // know about files that were spilled or deleted meanwhile, so neither is done now.
        let upkeep = if is_about_to_change { None } else { AbortedUpkeep::plan(cx.env, state) };
        let (changes, producers) = state.log_mut().begin_sync();
        let spill = (!is_about_to_change && spills_producers(cx.env, state))
            .then(|| (state.log_mut().plan_producer_spill(), cx.env.paths.partition(&state.id())));
        cx.env.counters.checkpoint_bytes += spill.as_ref().map_or(0, |(spill, _)| spill.size());
        let from = state.recovery().synced().segment;
        // Empty segments are skipped, except after a truncation: the cut that emptied a file must be synced. Those go to
        // `emptied`, where a missing file is tolerated, because a new segment may have none if the disk is full.
        let was_truncated = changes.has_files;
        let filled = state.segments().iter().filter(|segment| segment.size > 0 || was_truncated);
        let unsynced = filled.filter(|segment| (from..=log_position.segment).contains(&segment.base));
        let (mut paths, mut emptied) = (Vec::new(), Vec::new());
        for segment in unsynced {
            (if segment.size > 0 { &mut paths } else { &mut emptied }).push(cx.env.paths.log(&state.id(), segment.name()));
        }
        // These segments are completely written, since a later segment has been written to.
        let is_sealed = |base: Offset| base >= from && base < log_position.segment && !is_about_to_change;
        let sealed = state.segments().iter().filter(|segment| is_sealed(segment.base));
        let sealed: Vec<(PathBuf, u64)> =
            sealed.map(|segment| (cx.env.paths.log(&state.id(), segment.name()), segment.size)).collect();
        let directory = changes.has_directory.then(|| cx.env.paths.partition(&state.id()));
        let truncation_count = state.recovery().truncation_count();
        assert!(!self.is_syncing(handle), "a partition has one sync at a time");
        self.syncing.push(handle);
        let files = cx.env.files();
        cx.env.spawn(async move {
            let sync = async {
                release_preallocated(&files, &sealed).await?;
                for path in emptied {
                    match files.open(&path, OpenMode::Read).await {
                        Ok(file) => files.close(file).await.map(|()| paths.push(path))?,
                        Err(IoError::NOT_FOUND) => {}
                        Err(error) => return Err(error),
                    }
                }
                sync_all(&files, &paths, directory.as_slice()).await
            };
            let mut result = sync.await;
            let mut spilled = Spilled::default();
            if let (Ok(count), Some(upkeep)) = (result, upkeep) {
                result = upkeep.run(&files).await.map(|file| spilled.aborted = file).map(|()| count);
            }
            if let (Ok(_), Some((spill, directory))) = (result, spill) {
                match spill.write(&files, &directory).await {
                    Ok(file) => spilled.producers = Some(file),
                    // Without space or file descriptors, the producers stay in the checkpoint record.
                    Err(error) if error.is_transient() => {}
                    Err(error) => result = Err(error),
                }
            }
            TaskResult::PartitionSynced(PartitionSynced {
                partition: handle,
                log_position,
                truncation_count,
                was_truncated,
                producers,
                spilled,
                result,
            })
        });
    }

    /// Handles a finished sync. An error means that the disk has failed.
    pub fn on_partition_synced(&mut self, cx: &mut Context<'_>, synced: PartitionSynced) -> IoResult<()> {
        let PartitionSynced { partition, log_position, truncation_count, was_truncated, producers, spilled, result } = synced;
        assert!(self.is_syncing(partition), "the partition has no sync in flight");
        self.syncing.retain(|handle| *handle != partition);
        match result {
            Ok(count) => {
                cx.env.counters.file_syncs += count;
                match cx.partitions.get_mut(partition) {
                    Some(state) if state.recovery().truncation_count() == truncation_count => {
                        state.log_mut().on_synced(log_position, producers, spilled);
                        let is_idle = state.is_idle() && state.positions().durable().offset == log_position.offset;
                        if is_idle && !state.lifecycle().is_paused() {
                            cx.segments.indexes.evict_idle(cx.env, cx.partitions, partition);
                        }
                    }
                    // The partition was truncated during the sync, so the synced position may be past its end. Sync
                    // it again.
                    Some(state) => {
                        let until = state.positions().durable().offset;
                        self.queue.push_back((partition, until));
                    }
                    None => {}
                }
            }
            Err(error) if error.is_out_of_files() => self.sync_later(cx, partition, was_truncated),
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Handles a finished write of the checkpoint record, and frees the journal if it succeeded. After a transient error the
    /// checkpoint is retried. Nothing is lost: the previous record stays valid, and the journal keeps its contents and blocks
    /// appends once it is full.
    pub fn on_record_written(&mut self, cx: &mut Context<'_>, written: RecordWritten) -> IoResult<()> {
        let RecordWritten { ab_file, positions, result } = written;
        assert!(matches!(self.phase, Phase::WritingRecord), "no checkpoint record is being written");
        self.ab_file = Some(ab_file);
        self.phase = Phase::Idle;
        if let Some(error) = result.err().filter(|error| error.is_transient()) {
            self.retry = Some((cx.env.now.monotonic_ms + RETRY_PAUSE_MS, error));
        }
        let size = result?;
        for CheckpointedPartition { partition, log_position, truncation_count } in &positions {
            // Skip a partition that was truncated while the record was being written. The recorded position may lie beyond its
            // new end, and replay will repeat the truncation and need the files from there on.
            if let Some(state) =
                cx.partitions.get_mut(*partition).filter(|state| state.recovery().truncation_count() == *truncation_count)
            {
                let recoverable_end = state.recoverable_end();
                state.log_mut().on_checkpointed(*log_position);
                if state.recoverable_end() != recoverable_end {
                    roles::on_log_changed(cx.env, state, *partition);
                }
                self.requested |= state.recoverable_end() < state.positions().durable().offset;
            }
        }
        cx.handovers.on_checkpoint_durable(|handle| positions.iter().any(|recorded| recorded.partition == handle));
        cx.env.counters.checkpoints += 1;
        cx.env.counters.checkpoint_bytes += size;
        cx.journal.free_through(self.boundary);
        self.freed = self.boundary;
        Ok(())
    }

    /// Takes the tombstones that the last checkpoint made removable: the journal has no more entries for their partitions.
    pub fn take_removable_tombstones(&mut self) -> Vec<PartitionId> {
        let removable = self.tombstones.extract_if(.., |(_, write_number)| *write_number <= self.boundary);
        let removable: Vec<PartitionId> = removable.map(|(id, _)| id).collect();
        self.tombstones.append(&mut self.recent_tombstones);
        self.removing.extend(&removable);
        removable
    }

    /// Requeues a partition whose files could not all be opened. The sync was incomplete, so none of it counts.
    fn sync_later(&mut self, cx: &mut Context<'_>, handle: u32, was_truncated: bool) {
        cx.segments.pause_files(cx.env);
        let Some(state) = cx.partitions.get_mut(handle) else { return };
        state.log_mut().on_sync_failed(was_truncated);
        let until = state.positions().durable().offset;
        self.queue.push_back((handle, until));
    }

    fn write_record(&mut self, cx: &mut Context<'_>) {
        assert!(self.queue.is_empty() && self.syncing.is_empty(), "the record must follow the syncs (rule 7)");
        assert!(!cx.ops.is_changing_files(), "the record must not describe files that are being changed");
        let (position, number) = cx.journal.replay_start_after(self.boundary);
        let states = || cx.partitions.iter().filter(|(_, state)| state.lifecycle().is_resident());
        let positions = states()
            .map(|(partition, state)| CheckpointedPartition {
                partition,
                log_position: state.recovery().synced(),
                truncation_count: state.recovery().truncation_count(),
            })
            .collect();
        let partitions = states().map(|(_, state)| partition_record(state)).chain(cx.handovers.records()).collect();
        let checkpoint =
            Checkpoint { incarnation: self.incarnation, position, number, sequence_next: cx.journal.sequence_next(), partitions };
        let mut ab_file = self.ab_file.take().expect("only one checkpoint record may be written at a time");
        self.phase = Phase::WritingRecord;
        let files = cx.env.files();
        let (reserve, is_disk_full) = (cx.env.paths.reserve(), cx.env.is_disk_full);
        cx.env.spawn(async move {
            let payload = checkpoint.encode();
            let size = payload.len() as u64;
            let mut result = ab_file.write(&files, &payload).await;
            if result.is_err_and(IoError::is_no_space) {
                result = match release_reserve(&files, &reserve).await {
                    Ok(()) => ab_file.write(&files, &payload).await,
                    Err(error) => Err(error),
                };
            } else if result.is_ok() && !is_disk_full {
                // Recreate the reserve, since the next startup may find the disk full. Failure does not affect this record.
                let _ = make_reserve(&files, &reserve).await;
            }
            TaskResult::RecordWritten(RecordWritten { ab_file, positions, result: result.map(|()| size) })
        });
    }

    /// Starts deleting a tombstone. An error means that the disk has failed.
    pub fn remove_tombstone(&mut self, env: &mut Environment, id: PartitionId) -> IoResult<()> {
        let entries = match env.io.list(&env.paths.tombstone(&id)) {
            Ok(entries) => entries,
            Err(IoError::NOT_FOUND) => return self.tombstone_removed(id, Ok(())),
            Err(error) => return self.tombstone_removed(id, Err(error)),
        };
        let (files, paths, wall_ms) = (env.files(), env.paths.clone(), env.now.wall_ms);
        env.spawn(async move {
            TaskResult::TombstoneRemoved { id, result: remove_tombstone(&files, &paths, &id, entries, wall_ms).await }
        });
        Ok(())
    }

    /// Handles the result of deleting a tombstone. After a temporary error, the deletion is retried after the next checkpoint.
    pub fn tombstone_removed(&mut self, id: PartitionId, result: IoResult<()>) -> IoResult<()> {
        self.removing.retain(|other| *other != id);
        match result {
            Err(error) if error.is_transient() => {
                self.tombstones.push((id, self.boundary));
                self.note_change();
                Ok(())
            }
            other => other,
        }
    }

    /// See `Store::check_invariants`.
    pub fn check_invariants(&self, journal: &Journal<JournalTag>) {
        assert!(self.freed <= self.boundary && self.boundary <= journal.durable(), "a checkpoint must cover only durable writes");
        assert_eq!(self.ab_file.is_none(), matches!(self.phase, Phase::WritingRecord), "only the record's write takes the file");
    }
}

/// Whether the partition's next sync writes to its file of producers. A paused partition may be about to move to another shard.
fn spills_producers(env: &Environment, state: &Partition) -> bool {
    !state.lifecycle().is_paused() && state.is_producer_spill_due(env.config.producer_spill_min)
}

/// Syncs the files and then the directories that contain them. Returns the number of syncs.
pub(super) async fn sync_all(files: &Files, paths: &[PathBuf], directories: &[PathBuf]) -> IoResult<u64> {
    sync_each(files, paths, OpenMode::Write).await?;
    sync_each(files, directories, OpenMode::Directory).await?;
    Ok((paths.len() + directories.len()) as u64)
}

/// Syncs several at a time, so that the filesystem can make them durable together.
async fn sync_each(files: &Files, paths: &[PathBuf], mode: OpenMode) -> IoResult<()> {
    for group in paths.chunks(16) {
        let opens = group.iter().map(|path| Op::Open { path: path.clone(), mode }).collect();
        let opened = open_all(files, opens).await?;
        let synced = sync_opened(files, &opened).await;
        close_all(files, &opened).await?;
        synced?;
    }
    Ok(())
}

/// The checkpoint record of a partition, as of its recovery point.
pub(super) fn partition_record(partition: &Partition) -> PartitionRecord {
    if let Some(record) = partition.lifecycle().quarantined_record() {
        return PartitionRecord::clone(record);
    }
    let log_position = partition.recovery().synced();
    let upto = partition.segments().iter().filter(|segment| segment.base <= log_position.segment);
    let segments = upto.map(|segment| {
        let size = if segment.base == log_position.segment { log_position.position.0 } else { segment.size };
        SegmentRecord { size, ..segment.record() }
    });
    let mut epochs = partition.epochs().clone();
    let _ = epochs.truncate_to(log_position.offset.signed());
    PartitionRecord {
        id: partition.id(),
        durability: partition.config().durability,
        ownership: partition.ownership(),
        is_released: false,
        is_damaged: false,
        log_start: partition.log_start(),
        recovery_point: log_position.offset,
        last_sequence: log_position.sequence,
        // Keep the last segment even if it is empty. Recovery looks for `buffered` appends from the last listed segment on, and
        // would stop at a file that compaction has replaced.
        segments: segments.filter(|segment| segment.size > 0 || segment.base == log_position.segment).collect(),
        epochs: epochs.encode(),
        producers: partition.recovery().producers().to_vec(),
        high_watermark: partition.replica().is_replicated().then(|| partition.high_watermark().min(log_position.offset)),
        compaction: partition.compaction().progress,
    }
}

//! The event loop of the *store*, the storage engine of one thread's partitions. A *tick* is one bounded round of work. It routes
//! I/O completions to the store's parts, lets each part advance in a fixed order, and carries out the steps that involve several
//! parts, such as going *offline*: rejecting all writes after a disk failure.
//!
//! A batch passes through several ticks. It is read from a *ring*, the shared memory into which connections copy batches. It
//! becomes durable in the write-ahead *journal*, and can then be acknowledged. *Write-back* later writes it to its segment file,
//! and a *checkpoint* syncs the segments and frees the journal. Two kinds of batches skip the journal. A *direct append* writes
//! large amounts straight to the segment and syncs it. A batch of a `buffered` topic needs only to reach the page cache.
//!
//! Numbered rules are those of docs/internals/durability.md.

use super::Store;
use crate::io::{Completion, FileId, IoError, IoResult, Token};
use crate::storage::append::AppendPath;
use crate::storage::append::responses::{ack_duplicates, reject_all_waiting, reject_unconfirmed};
use crate::storage::checkpointer::{Checkpointer, RecordWritten};
use crate::storage::cleaning::Cleaning;
use crate::storage::log::open_files::FileKey;
use crate::storage::log::partition::Partition;
use crate::storage::partition_ops::PartitionOps;
use crate::storage::partition_ops::create::created;
use crate::storage::partition_ops::retention::remove_all_old_segments;
use crate::storage::read::aborted::on_searched;
use crate::storage::read::{read_failed, search};
use crate::storage::writeback::direct_append::{self, FinishedDirectAppend};
use crate::storage::writeback::{SegmentWrite, Writeback};
use crate::storage::{
    DIRECT_APPEND, Event, IGNORED, JOURNAL, JournalTag, KIND_SHIFT, Now, OfflineCause, SEGMENT_WRITE, StoreError, TASK,
    TaskResult, Waiter, repair, roles,
};
use std::time::Duration;

/// How many acknowledgements ahead a partition's state is prefetched into the CPU cache.
const ACKS_AHEAD: usize = 8;

impl Store {
    /// Runs one tick: handles I/O completions, reads new batches from the rings and submits the I/O that is due. Returns
    /// true if more work is ready immediately.
    pub fn tick(&mut self, now: Now) -> bool {
        self.env.now = now;
        self.env.counters.ticks += 1;
        self.run_round(|store| store.with_appends(AppendPath::tick)) || self.appends.has_deferred()
    }

    /// Handles I/O completions and their follow-up work between ticks. Returns true if there are events or the deadline
    /// moved earlier.
    pub fn poll_io(&mut self, now: Now) -> bool {
        self.env.now = now;
        let deadline_ms = self.deadline_ms();
        self.run_round(|_| false);
        let is_due_earlier = self.deadline_ms().unwrap_or(u64::MAX) < deadline_ms.unwrap_or(u64::MAX);
        is_due_earlier || self.has_events()
    }

    fn run_round(&mut self, read: impl FnOnce(&mut Self) -> bool) -> bool {
        let mut completions = std::mem::take(&mut self.completions);
        self.env.io.poll(&mut completions);
        self.dispatch(&mut completions);
        let has_more = read(self);
        self.advance();
        self.env.io.flush_and_take(&mut completions);
        // One extra pass, so that a `buffered` batch is acknowledged in the tick it arrived in if its page cache write
        // completed at once.
        if !completions.is_empty() {
            self.dispatch(&mut completions);
            self.advance();
            self.env.io.flush();
        }
        self.completions = completions;
        // Done last, so that it overlaps with the journal write.
        self.end_tick();
        has_more
    }

    /// Like `tick`, but blocks until an in-flight operation completes, if there is one. Used by the CLI, tests and shutdown.
    pub fn wait(&mut self, now: Now) {
        self.env.now = now;
        let mut completions = std::mem::take(&mut self.completions);
        self.env.io.wait(&mut completions);
        self.dispatch(&mut completions);
        self.completions = completions;
        self.with_appends(AppendPath::tick);
        self.advance();
        self.env.io.flush();
        self.end_tick();
    }

    fn end_tick(&mut self) {
        roles::sweep(&mut self.env, &mut self.partitions);
        self.rings.reclaim(&mut self.partitions);
        if self.env.config.checks_invariants {
            self.check_invariants();
        }
    }

    /// Panics if the state of any part is inconsistent, in itself or with another part. It visits every partition and every
    /// queued batch, so only the simulator enables it. Production runs the constant-time assertions where the state changes.
    fn check_invariants(&self) {
        self.journal.check_invariants();
        self.partitions.check_invariants();
        self.writeback.check_invariants(&self.env, &self.partitions);
        self.reads.check_invariants(&self.partitions);
        self.checkpointer.check_invariants(&self.journal);
        self.ops.check_invariants(&self.partitions);
        self.rings.check_invariants(&self.partitions, &self.journal);
        let held: usize = self.partitions.iter().map(|(_, state)| state.replica().held_acks_count()).sum();
        assert_eq!(self.held_acks_count(), held, "the count of held acks differs from the sum over the partitions");
    }

    /// Submits the I/O queued since the last tick to the kernel.
    pub fn submit(&mut self) {
        // A read may be waiting for data that has not been written to its segment yet.
        self.with_writeback(Writeback::write_segments);
        self.env.io.flush();
    }

    fn advance(&mut self) {
        self.with_appends(AppendPath::advance);
        self.submit_journal_writes();
        self.acknowledge();
        self.with_writeback(Writeback::write_segments);
        self.reads.advance();
        self.with_ops(PartitionOps::advance);
        self.with_cleaning(Cleaning::advance);
        self.with_checkpointer(Checkpointer::advance);
        self.commit_marker.write_if_due(&mut self.env, &mut self.journal);
        self.finish_tasks();
        self.submit_journal_writes();
        let load = self.journal.load().filter(|_| self.env.offline.is_none());
        self.env.backlog.observe(self.env.now.monotonic_ms, load, || self.env.io.run_delay_ms());
    }

    /// Submits the journal writes that are due. Once the store is offline the journal is preserved as it is, and only a
    /// commit marker may still be written (rule 9).
    fn submit_journal_writes(&mut self) {
        if self.env.offline.is_some() {
            return;
        }
        while let Some(mut group) = self.journal.next_due(self.env.backlog.is_standing()) {
            let direct_appends = direct_append::plan(&mut self.env, &self.partitions, &mut self.segments, &mut group);
            let number = self.journal.submit(self.env.io.as_mut(), group, direct_appends.len(), self.env.now.monotonic_ms);
            self.direct_appender.submit(&mut self.env, &mut self.partitions, number, direct_appends);
        }
        self.journal.extend(self.env.io.as_mut(), self.env.backlog.is_standing());
    }

    fn dispatch(&mut self, completions: &mut Vec<Completion>) {
        self.env.tasks.resume_paused(self.env.io.as_mut());
        for Completion { token, result } in completions.drain(..) {
            match token >> KIND_SHIFT << KIND_SHIFT {
                JOURNAL => self.journal.complete(self.env.io.as_mut(), token, result),
                SEGMENT_WRITE => self.on_segment_written(token, result),
                DIRECT_APPEND => self.on_direct_append_done(token, result),
                TASK => self.env.tasks.complete(self.env.io.as_mut(), token, result),
                IGNORED => {}
                _ => unreachable!("unknown I/O token kind"),
            }
        }
        self.finish_tasks();
        self.acknowledge();
    }

    fn finish_tasks(&mut self) {
        loop {
            let finished = self.env.tasks.take_finished();
            if finished.is_empty() {
                return;
            }
            for task_result in finished {
                self.finish(task_result);
            }
        }
    }

    fn finish(&mut self, task_result: TaskResult) {
        match task_result {
            TaskResult::FileOpened { key, result: Ok(file) } => self.on_file_opened(key, file),
            TaskResult::FileOpened { key, result: Err(error) } => self.on_open_failed(key, error),
            TaskResult::SpacePrepared { partition, base, opened, result } => {
                let result = self.with_appends(|appends, cx| appends.space_prepared(cx, partition, base, opened, result));
                self.check_segment_io(result);
            }
            TaskResult::PartitionSynced(synced) => {
                let result = self.with_checkpointer(|checkpointer, cx| checkpointer.on_partition_synced(cx, synced));
                self.check_segment_io(result);
                self.with_checkpointer(Checkpointer::advance);
            }
            TaskResult::RecordWritten(written) => self.on_checkpoint_written(written),
            TaskResult::PartitionOp { partition, outcome } => {
                if let Err(error) = self.with_ops(|ops, cx| ops.on_task_done(cx, partition, outcome)) {
                    self.take_offline(error, OfflineCause::Segment);
                    self.with_ops(|ops, cx| ops.fail_op(cx, partition, StoreError::Io(error)));
                }
            }
            TaskResult::Created { request_id, partitions, result } => {
                self.with_ops(|_, cx| created(cx, request_id, &partitions, result))
            }
            TaskResult::Validated(validated) => self.with_appends(|appends, cx| appends.on_validated(cx, validated)),
            TaskResult::Read(result) => self.with_reads(|reads, cx| reads.on_task_done(cx, result)),
            TaskResult::Repair(step) => {
                let result = self.with_ops(|_, cx| repair::on_finished(cx, step));
                self.check_segment_io(result);
            }
            TaskResult::AbortedSearched(searched) => on_searched(&mut self.env, &self.partitions, searched),
            // A missing index is rebuilt on demand, so running out of disk space or file descriptors here is harmless.
            TaskResult::IndexWritten { partition, result } => {
                self.partitions.live(partition).log_mut().end_index_write();
                if let Some(error) = result.err().filter(|error| !error.is_transient()) {
                    self.take_offline(error, OfflineCause::Segment);
                }
            }
            TaskResult::DirectoriesSynced { keys, result } => {
                let result = direct_append::on_directories_synced(&mut self.segments, &keys, result);
                self.check_segment_io(result);
            }
            TaskResult::FilesClosed { result } => self.check_segment_io(result),
            TaskResult::TombstoneRemoved { id, result } => {
                let result = self.checkpointer.tombstone_removed(id, result);
                self.check_segment_io(result);
            }
            TaskResult::Removed { partition, result } => {
                if let Some(state) = self.partitions.get_mut(partition) {
                    state.log_mut().end_unlinking();
                }
                self.check_segment_io(result);
            }
        }
    }

    /// Handles entries that became durable, in journal order.
    fn acknowledge(&mut self) {
        while let Some(tag) = self.journal.next_acknowledged() {
            self.commit_marker.on_journal_write(self.env.now.monotonic_ms);
            if let Some(JournalTag::Batch { partition, .. }) = self.journal.peek_acknowledged(ACKS_AHEAD) {
                self.partition(*partition).into_iter().for_each(Partition::prefetch_for_ack);
            }
            match tag {
                JournalTag::Batch { partition, ack, after, memory } => {
                    self.rings.unpin(&memory);
                    let state = self.partitions.live(partition);
                    state.log_mut().on_journaled(after);
                    roles::on_durable(&mut self.env, state, partition, ack);
                    ack_duplicates(&mut self.env, &mut self.partitions, partition);
                    self.writeback.on_journaled(&mut self.partitions, partition);
                }
                JournalTag::DirectAppend(write) => self.on_direct_append_acknowledged(&write),
                JournalTag::PartitionOp { partition, after } => {
                    self.with_ops(|ops, cx| ops.on_entry_durable(cx, partition, after))
                }
                // The adoption was already failed when the store went offline.
                JournalTag::Adopted { .. } if self.env.offline.is_some() => {}
                JournalTag::Adopted { partition, request_id, after } => {
                    let Self { env, partitions, checkpointer, handovers, appends, .. } = self;
                    handovers.adopted(env, partitions, checkpointer, partition, request_id, after);
                    appends.resume(partition);
                }
            }
        }
        // Go offline only after acknowledging everything that became durable before the failure.
        if let Some(error) = self.journal.failed() {
            self.take_offline(error, OfflineCause::Journal);
        }
    }

    fn on_file_opened(&mut self, key: FileKey, file: FileId) {
        let waiters = self.segments.take_waiters(key);
        self.segments.adopt_file(&mut self.env, key, file);
        for waiter in waiters {
            let file = self.segments.lease(key).expect("the file was just opened");
            match waiter {
                Waiter::Write(partition) => self.with_writeback(|writeback, cx| writeback.submit_write(cx, partition, key, file)),
                Waiter::Read(read) => self.with_reads(|reads, cx| reads.start_read(cx, read, key, file)),
                Waiter::Search(search) => self.with_reads(|_, cx| search::scan_segment(cx, search, key, file)),
            }
        }
        self.segments.release(key);
        self.segments.evict_files(&mut self.env, &self.partitions);
    }

    fn on_open_failed(&mut self, key: FileKey, error: IoError) {
        for waiter in self.segments.take_waiters(key) {
            match waiter {
                Waiter::Write(partition) if error.is_out_of_files() => {
                    self.with_writeback(|writeback, cx| writeback.write_later(cx, partition))
                }
                Waiter::Write(partition) => self.on_write_failed(partition, error),
                Waiter::Read(read) => read_failed(&mut self.env, &read, error.into()),
                Waiter::Search(search) => search::finish(&mut self.env, &search, Err(error.into())),
            }
        }
    }

    fn on_segment_written(&mut self, token: Token, result: IoResult<u64>) {
        match self.with_writeback(|writeback, cx| writeback.segment_written(cx, token, result)) {
            (partition, Ok(())) => self.resume_after_write(partition),
            (partition, Err(error)) => self.on_write_failed(partition, error),
        }
    }

    fn on_direct_append_done(&mut self, token: Token, result: IoResult<u64>) {
        let finished = self.direct_appender.on_done(&mut self.env, &mut self.partitions, &mut self.segments, token, result);
        let Some(FinishedDirectAppend { write_number, partition, result }) = finished else { return };
        if let Err(error) = result {
            self.on_write_failed(partition, error);
        }
        self.journal.complete_direct_append(write_number, result);
        // The journal write will never be acknowledged, so the batches have to go through normal write-back.
        if self.journal.failed().is_some() {
            self.writeback.make_due(&mut self.partitions, partition);
        }
    }

    fn on_direct_append_acknowledged(&mut self, write: &SegmentWrite) {
        self.partitions.live(write.partition).log_mut().write_queue().on_direct_append_acknowledged();
        self.with_writeback(|writeback, cx| writeback.finish_segment_write(cx, write));
        self.resume_after_write(write.partition);
    }

    fn resume_after_write(&mut self, partition: u32) {
        ack_duplicates(&mut self.env, &mut self.partitions, partition);
        self.with_reads(|reads, cx| reads.retry_parked_reads(cx, partition));
        // Do this last. If reads are still waiting for unwritten batches after the retry above, the next write gets priority.
        self.writeback.make_due_again(&self.env, &mut self.partitions, partition);
    }

    /// Handles a failed segment write. The unwritten batches remain readable only as long as the ring retains them.
    fn on_write_failed(&mut self, partition: u32, error: IoError) {
        self.partitions.live(partition).log_mut().write_queue().fail(error);
        self.reads.fail_parked_reads(&mut self.env, &mut self.partitions, partition, &error.into());
        self.take_offline(error, OfflineCause::Segment);
    }

    fn on_checkpoint_written(&mut self, written: RecordWritten) {
        match self.with_checkpointer(|checkpointer, cx| checkpointer.on_record_written(cx, written)) {
            Ok(()) => {
                for id in self.checkpointer.take_removable_tombstones() {
                    let result = self.checkpointer.remove_tombstone(&mut self.env, id);
                    self.check_segment_io(result);
                }
                self.with_ops(|ops, cx| remove_all_old_segments(cx, ops));
                self.with_cleaning(Cleaning::on_checkpoint_written);
            }
            Err(error) if error.is_transient() => {
                self.with_ops(|ops, cx| ops.fail_awaiting_checkpoint(cx, StoreError::Io(error)))
            }
            Err(error) => self.take_offline(error, OfflineCause::Checkpoint),
        }
    }

    /// Takes the store offline if an operation on segment files failed.
    fn check_segment_io(&mut self, result: IoResult<()>) {
        if let Err(error) = result {
            self.take_offline(error, OfflineCause::Segment);
        }
    }

    /// Permanently takes the log directory offline after a disk failure (durability.md rule 9). No further append is
    /// acknowledged, reads continue, and requests that can no longer complete are failed.
    ///
    /// ```text
    ///   immediately:         a waiting or later append                          ─► rejected as offline; nothing is written
    ///                        an append that already has an offset               ─► rejected as unconfirmed
    ///                        operation awaiting drain, checkpoint or journal    ─► failed as offline
    ///   when its task ends:  operation that is reading or changing files        ─► done, or failed as offline
    ///   unaffected:          release that is waiting for its readers            ─► released
    /// ```
    /// An entry already queued in the journal may still become durable, in which case the next recovery applies it. This run
    /// never does, because the request has already been failed.
    ///
    /// If the journal failed, acknowledged data is still written to its segments.
    fn take_offline(&mut self, error: IoError, cause: OfflineCause) {
        if self.env.offline.is_some() {
            self.flush_abandoned_direct_appends();
            return;
        }
        self.env.offline = Some((error, cause));
        self.flush_all();
        self.env.events.push(Event::Offline { error, cause });
        reject_unconfirmed(&mut self.env, &mut self.partitions, &self.journal);
        roles::on_offline(&mut self.env, &mut self.partitions);
        reject_all_waiting(&mut self.env, &mut self.partitions, &mut self.rings);
        self.with_ops(PartitionOps::fail_waiting);
        for (partition, request_id) in self.handovers.fail_pending() {
            self.env.events.push(Event::OpFailed { partition, request_id, error: StoreError::Offline });
        }
    }

    /// Handles a journal failure after the store is already offline. Batches that were waiting on direct appends go through
    /// write-back instead.
    fn flush_abandoned_direct_appends(&mut self) {
        if self.journal.failed().is_some() && !std::mem::replace(&mut self.is_journal_lost, true) {
            self.flush_all();
        }
    }

    #[must_use]
    pub fn has_journal_write_in_flight(&self) -> bool {
        self.journal.has_write_in_flight()
    }

    /// See `Journal::busy_time`.
    #[must_use]
    pub fn journal_busy_time(&self) -> Duration {
        self.journal.busy_time()
    }

    /// Whether the drive's bandwidth has limited the journal for much of the recent time. See `Backlog`.
    #[must_use]
    pub fn is_backlogged(&self) -> bool {
        self.env.backlog.is_standing()
    }

    /// Whether no work is in flight or queued.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.env.io.in_flight() == 0
            && self.journal.is_idle()
            && self.env.tasks.count() == 0
            && self.writeback.is_idle()
            && self.appends.is_idle()
            && self.ops.is_idle()
    }

    /// The monotonic time in milliseconds at which `tick` must be called again even if no I/O completes.
    #[must_use]
    pub fn deadline_ms(&self) -> Option<u64> {
        let write = self.writeback.deadline_ms(&self.env, &self.partitions);
        let commit_marker = self.commit_marker.deadline_ms(&self.env, &self.journal);
        let checkpoint =
            self.checkpointer.deadline_ms(self.env.config.checkpoint_age_max_ms).filter(|_| self.env.offline.is_none());
        // An append can also be deferred between ticks.
        let deferred = self.appends.has_deferred().then_some(self.env.now.monotonic_ms);
        let replicas = roles::deadline_ms(&self.env);
        let (files, cleaning) = (self.segments.deadline_ms(&self.env), self.cleaning.deadline_ms());
        let reads = self.reads.deadline_ms(&self.env);
        let paused = self.env.tasks.has_paused().then_some(self.env.now.monotonic_ms + 1);
        let backlog = self.env.backlog.deadline_ms();
        [write, commit_marker, checkpoint, deferred, replicas, files, cleaning, reads, paused, backlog]
            .into_iter()
            .flatten()
            .min()
    }

    /// Shutdown does not wait for disk space or file descriptors. It fails instead, and the next start replays the journal.
    fn check_closing(&self) -> Result<(), StoreError> {
        if self.env.offline.is_some() {
            return Err(StoreError::Offline);
        }
        let obstacle =
            self.segments.is_out_of_files(&self.env).then_some(IoError::OUT_OF_FILES).or(self.checkpointer.blocking_error());
        obstacle.map_or(Ok(()), |error| Err(StoreError::Io(error)))
    }

    /// Drains all work and writes a checkpoint, so that the directory reopens without a replay. No further appends may be
    /// offered.
    pub fn close(&mut self, mut now: impl FnMut() -> Now) -> Result<(), StoreError> {
        self.checkpointer.cancel_retry_delay();
        loop {
            self.flush_all();
            let has_more = self.tick(now());
            self.check_closing()?;
            // This includes appends that wait for space or validation. The checkpoint must cover them too.
            if self.is_idle() && !has_more {
                break;
            }
            self.wait(now());
        }
        self.request_checkpoint();
        self.commit_marker.expedite();
        while !self.is_idle() || self.checkpointer.is_running() || self.checkpointer.is_requested() {
            self.tick(now());
            self.wait(now());
            self.check_closing()?;
        }
        Ok(())
    }
}

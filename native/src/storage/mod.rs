//! The storage engine of one shard: its journal, its partitions and the rings that feed it. It is single-threaded and uses
//! no locks. `tick` does a bounded amount of work and never blocks.
//!
//! ```text
//!   ring slot ─► validate, deduplicate, stamp ─► journal (durable) ─► ack
//!                       └─► write-back to the segment (lazy) ─► checkpoint: sync, write record, free journal space
//! ```
//! Runs on the shard thread. `close` drains all work. Dropping the store earlier is equivalent to a crash, and is safe.

mod append;
mod checkpointer;
mod commit_marker;
mod config;
mod event;
mod handover;
pub mod inspect;
pub mod journal;
pub mod log;
mod offline;
mod partition_files;
mod partition_ops;
mod partitions;
mod read;
mod recovery;
mod rings;
mod segments;
pub mod topics;
pub mod types;
mod writeback;

pub use config::StoreConfig;
pub use event::{AppendError, Event, OfflineCause, ReadBytes, ReadError, StoreError, TimestampMatch};
pub use handover::{Handover, HandoverStep};
pub use partition_ops::{PartitionOp, NO_REQUEST_ID};
pub use read::try_read::TryRead;
pub use read::zero_copy::FileRegion;
pub use read::{HotSlice, ReadOutcome, Tail};
pub use recovery::{recover, shard_of, Catalog, OpenError, OpenOptions, Recovered, RecoveredShard, RecoveryReport};

use crate::io::disk::task::{block_on, Files, Tasks};
use crate::io::{AlignedBuffer, Completion, FileId, Io, IoError, IoResult, OpenMode, ReadBuffers, Token};
use crate::latency_histogram::LatencyHistogram;
use crate::ring::RingReader;
use crate::storage::journal::space::JOURNAL_START;
use crate::storage::journal::superblock::Superblock;
use crate::storage::journal::writer::{Journal, JournalStart};
use crate::storage::log::offset_index::OffsetIndex;
use crate::storage::log::open_files::{FileKey, OpenFiles};
use crate::storage::log::partition::{Ack, AppendOrigin, BatchMemory, LogPosition, Partition, PendingAppend};
use crate::storage::log::read_ahead::ReadAheadId;
use crate::storage::log::segment::DataPaths;
use crate::storage::log::verified::{VerifiedRange, VerifiedRanges};
use crate::storage::types::PartitionId;
use rings::ShardRing;
use rustc_hash::FxHashMap;
use std::collections::{HashMap, VecDeque};
use std::rc::Rc;

/// Limit on the marks of verified ranges. At one mark per 64 KiB, this covers 8 GiB of segments.
const VERIFIED_MARKS_MAX: usize = 128 << 10;
/// Memory kept in the buffer pool for segment reads.
const READ_BUFFERS_SIZE_MAX: usize = 16 << 20;

/// How many acknowledgements ahead a partition's state is prefetched into the CPU cache.
const ACKS_AHEAD: usize = 8;

const KIND_SHIFT: u32 = 56;
const JOURNAL: Token = 1 << KIND_SHIFT;
const SEGMENT_WRITE: Token = 2 << KIND_SHIFT;
const TASK: Token = 3 << KIND_SHIFT;
const DIRECT_APPEND: Token = 5 << KIND_SHIFT;
/// Token kind for operations whose result is ignored, such as closing a descriptor or giving the kernel a hint.
const IGNORED: Token = 4 << KIND_SHIFT;

/// The current time. The store never reads a clock itself; the caller passes in simulated or real time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Now {
    /// Used for ages and delays.
    pub monotonic_ms: u64,
    /// Used for LogAppendTime and retention. It follows the wall clock but ignores transient jumps, so that they cannot
    /// delete data early.
    pub wall_ms: i64,
}

/// The tag that the journal returns when an entry is durable.
enum JournalTag {
    Batch {
        partition: u32,
        ack: Ack,
        after: LogPosition,
        memory: BatchMemory,
    },
    PartitionOp {
        partition: u32,
        after: LogPosition,
    },
    Adopted {
        partition: u32,
        request_id: u64,
        after: LogPosition,
    },
    /// A direct append. Its tag comes after those of the batches that it wrote to the segment.
    DirectAppend(writeback::SegmentWrite),
}

/// The result of a background task.
enum TaskResult {
    FileOpened {
        key: FileKey,
        result: IoResult<FileId>,
    },
    SpacePrepared {
        partition: u32,
        base: u64,
        opened: Option<FileId>,
        result: IoResult<u64>,
    },
    Checkpoint(checkpointer::CheckpointStep),
    PartitionOp {
        partition: u32,
        outcome: partition_ops::OpTaskResult,
    },
    Created {
        request_id: u64,
        partitions: Vec<u32>,
        result: IoResult<()>,
    },
    Read {
        key: FileKey,
        read: read::FileRead,
        index: Option<OffsetIndex>,
        result: Result<ReadBytes, ReadError>,
    },
    Reverified {
        key: FileKey,
        read: read::FileRead,
        verified_ranges: Vec<VerifiedRange>,
    },
    ReadAheadDone {
        stream: ReadAheadId,
        verified_ranges: Vec<VerifiedRange>,
    },
    Searched {
        key: FileKey,
        search: read::search::Search,
        index: Option<OffsetIndex>,
        result: Result<Option<TimestampMatch>, ReadError>,
    },
    IndexWritten {
        partition: u32,
        result: IoResult<()>,
    },
    /// Segment files were synced and closed.
    FilesClosed {
        result: IoResult<()>,
    },
    /// Segment files were deleted.
    Removed {
        partition: u32,
        result: IoResult<()>,
    },
    TombstoneRemoved {
        id: PartitionId,
        result: IoResult<()>,
    },
}

/// Counters for benchmarks and metrics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StoreCounters {
    pub ticks: u64,
    pub appended_batches: u64,
    pub appended_bytes: u64,
    pub segment_writes: u64,
    pub segment_bytes: u64,
    pub checkpoints: u64,
    pub checkpoint_bytes: u64,
    pub file_syncs: u64,
    pub read_ahead_bytes: u64,
}

pub struct Store {
    config: StoreConfig,
    paths: DataPaths,
    incarnation: u64,
    batch_size_max: u32,
    now: Now,
    /// Declared before `journal` so that it is dropped first, because its writes reference the journal's memory.
    io: Box<dyn Io>,
    journal: Journal<JournalTag>,
    tasks: Tasks<TaskResult>,
    files: Files,
    open_files: OpenFiles,
    /// Operations waiting for a file to be opened.
    opening: HashMap<FileKey, Vec<segments::Waiter>>,
    indexes: FxHashMap<FileKey, OffsetIndex>,
    /// Appends read from the rings and not yet offered to their partitions. The allocation is reused across ticks.
    group: Vec<(u32, PendingAppend)>,
    partitions: partitions::Partitions,
    by_id: HashMap<PartitionId, u32>,
    rings: Vec<ShardRing>,
    /// Partitions with unwritten batches, oldest first, without duplicates.
    write_queue: VecDeque<u32>,
    /// Partitions whose unwritten batches are due to be written now.
    write_due: writeback::DueQueues,
    writes: HashMap<Token, writeback::SegmentWrite>,
    write_next: u64,
    /// Bytes that would have been appended directly if their segments had been checkpointed.
    uncheckpointed_size: usize,
    /// Direct appends in flight.
    direct_appends: HashMap<Token, writeback::direct_append::InFlightDirectAppend>,
    unwritten_size: usize,
    /// After running out of file descriptors, no segment is created, written or synced until this time.
    files_retry_at_ms: u64,
    /// Partitions whose waiting appends can be retried.
    retry: VecDeque<u32>,
    reservations: append::Reservations,
    checkpointer: checkpointer::Checkpointer,
    partition_ops: HashMap<u32, partition_ops::RunningOp>,
    handovers: handover::Handovers,
    parked_reads: HashMap<u32, Vec<read::Parked>>,
    read_buffers: ReadBuffers,
    verified: VerifiedRanges,
    file_regions: read::zero_copy::FileRegions,
    read_ahead: read::read_ahead::ReadAheadJobs,
    /// Tombstones of deleted partitions, each with the journal write after which the journal has no more entries for the
    /// partition.
    tombstones: Vec<(PartitionId, u64)>,
    offline: Option<(IoError, OfflineCause)>,
    /// The journal failed after the store had already been taken offline.
    is_journal_lost: bool,
    last_journal_write_ms: u64,
    events: Vec<Event>,
    completions: Vec<Completion>,
    pub counters: StoreCounters,
}

impl Store {
    /// Opens the store from the state that recovery produced for this shard.
    ///
    /// # Errors
    /// Fails if the journal file cannot be opened.
    pub fn open(mut io: Box<dyn Io>, config: StoreConfig, recovered: RecoveredShard, now: Now) -> IoResult<Self> {
        let RecoveredShard { paths, superblock, journal_path, journal_size, batch_size_max, checkpoints, partitions, .. } =
            recovered;
        let Superblock { incarnation, .. } = superblock;
        let file = block_on(io.as_mut(), |files| async move { files.open(&journal_path, OpenMode::Direct).await })?;
        let start =
            JournalStart { file, incarnation, position: JOURNAL_START, number: 1, sequence_next: 1, written_end: journal_size };
        let tasks = Tasks::new(TASK);
        let mut store = Self {
            config,
            paths,
            incarnation: incarnation.number,
            batch_size_max,
            now,
            io,
            journal: Journal::new(config.journal, &start, JOURNAL),
            files: tasks.files(),
            tasks,
            open_files: OpenFiles::new(config.open_files_max),
            opening: HashMap::new(),
            indexes: FxHashMap::default(),
            group: Vec::new(),
            partitions: partitions::Partitions::default(),
            by_id: HashMap::new(),
            rings: Vec::new(),
            write_queue: VecDeque::new(),
            write_due: writeback::DueQueues::default(),
            writes: HashMap::new(),
            write_next: 0,
            uncheckpointed_size: 0,
            direct_appends: HashMap::new(),
            unwritten_size: 0,
            files_retry_at_ms: 0,
            retry: VecDeque::new(),
            reservations: append::Reservations::default(),
            checkpointer: checkpointer::Checkpointer::new(checkpoints, incarnation, now),
            partition_ops: HashMap::new(),
            handovers: handover::Handovers::default(),
            parked_reads: HashMap::new(),
            read_buffers: ReadBuffers::new(READ_BUFFERS_SIZE_MAX),
            verified: VerifiedRanges::new(VERIFIED_MARKS_MAX),
            file_regions: read::zero_copy::FileRegions::default(),
            read_ahead: read::read_ahead::ReadAheadJobs::new(config.read_ahead_stride),
            tombstones: Vec::new(),
            offline: None,
            is_journal_lost: false,
            last_journal_write_ms: now.monotonic_ms,
            events: Vec::new(),
            completions: Vec::new(),
            counters: StoreCounters::default(),
        };
        for mut partition in partitions {
            // Recovery reports these times relative to the start of this run.
            partition.segments.iter_mut().for_each(|segment| segment.created_ms += now.monotonic_ms as i64);
            store.add(partition);
        }
        Ok(store)
    }

    fn add(&mut self, mut partition: Partition) -> u32 {
        partition.appended_ms = self.now.monotonic_ms;
        let id = partition.id;
        let handle = self.partitions.add(partition);
        self.by_id.insert(id, handle);
        handle
    }

    /// The handle that identifies a partition in requests. It is valid until the store is closed or the partition is deleted.
    #[must_use]
    pub fn handle(&self, id: &PartitionId) -> Option<u32> {
        self.by_id.get(id).copied()
    }

    #[must_use]
    pub fn partition(&self, handle: u32) -> Option<&Partition> {
        self.partitions.get(handle)
    }

    fn partition_mut(&mut self, handle: u32) -> Option<&mut Partition> {
        self.partitions.get_mut(handle)
    }

    fn live(&mut self, handle: u32) -> &mut Partition {
        self.partitions.live(handle)
    }

    pub fn handles(&self) -> impl Iterator<Item = u32> + '_ {
        self.partitions.iter().map(|(handle, _)| handle)
    }

    /// Attaches a ring and returns its index, which read results use to refer to its slots.
    pub fn attach_ring(&mut self, reader: RingReader) -> u32 {
        self.rings.push(ShardRing::new(reader));
        self.rings.len() as u32 - 1
    }

    #[must_use]
    pub fn ring(&self, index: u32) -> &RingReader {
        &self.rings[index as usize].reader
    }

    /// Returns true if every ring allows the thread to sleep. If any ring has work, all of them are marked awake.
    pub fn before_sleep(&mut self) -> bool {
        let may_sleep = self.rings.iter_mut().all(|ring| ring.reader.before_sleep());
        if may_sleep {
            // Serve any requests for ring space that have not been seen yet. From now on, a writer that needs space rings
            // the doorbell.
            self.reclaim_rings();
        } else {
            self.awake();
        }
        may_sleep
    }

    /// Call this after every wake-up, before the tick.
    pub fn awake(&mut self) {
        self.rings.iter_mut().for_each(|ring| ring.reader.after_wake());
    }

    /// Appends a batch that is held in a dedicated buffer (rule 19).
    pub fn append(&mut self, partition: u32, request_id: u64, buffer: Rc<AlignedBuffer>, size: usize, origin: AppendOrigin) {
        let slice = buffer.io_slice(0, size);
        let since_ms = self.now.monotonic_ms;
        self.offer(partition, PendingAppend { request_id, slice, memory: BatchMemory::Owned(buffer), origin, since_ms });
    }

    /// Runs one tick: handles I/O completions, reads new batches from the rings and submits the I/O that is due. Returns
    /// true if more work is ready immediately.
    pub fn tick(&mut self, now: Now) -> bool {
        self.now = now;
        self.counters.ticks += 1;
        self.run_round(Self::read_rings)
    }

    /// Handles I/O completions and their follow-up work between ticks. Returns true if there are events or the deadline
    /// moved earlier.
    pub fn poll_io(&mut self, now: Now) -> bool {
        self.now = now;
        let deadline_ms = self.deadline_ms();
        self.run_round(|_| false);
        let is_due_earlier = self.deadline_ms().unwrap_or(u64::MAX) < deadline_ms.unwrap_or(u64::MAX);
        is_due_earlier || !self.events.is_empty()
    }

    fn run_round(&mut self, read: impl FnOnce(&mut Self) -> bool) -> bool {
        let mut completions = std::mem::take(&mut self.completions);
        self.io.poll(&mut completions);
        self.dispatch(&mut completions);
        let has_more = read(self);
        self.advance();
        self.io.flush_and_take(&mut completions);
        // One extra pass, so that a `buffered` batch is acknowledged in the tick it arrived in if its page cache write
        // completed at once.
        if !completions.is_empty() {
            self.dispatch(&mut completions);
            self.advance();
            self.io.flush();
        }
        self.completions = completions;
        // Done last, so that it overlaps with the journal write.
        self.reclaim_rings();
        has_more
    }

    /// Like `tick`, but blocks until an in-flight operation completes, if there is one. Used by the CLI, tests and shutdown.
    pub fn wait(&mut self, now: Now) {
        self.now = now;
        let mut completions = std::mem::take(&mut self.completions);
        self.io.wait(&mut completions);
        self.dispatch(&mut completions);
        self.completions = completions;
        self.read_rings();
        self.advance();
        self.io.flush();
        self.reclaim_rings();
    }

    /// Submits the I/O queued since the last tick to the kernel.
    pub fn submit(&mut self) {
        // A read may be waiting for data that has not been written to its segment yet.
        self.write_segments();
        self.io.flush();
    }

    fn advance(&mut self) {
        self.start_reservations();
        self.retry_waiting();
        self.submit_journal_writes();
        self.acknowledge();
        self.write_segments();
        self.advance_ops();
        self.advance_checkpoint();
        self.write_commit_marker_if_due();
        self.finish_tasks();
        self.submit_journal_writes();
    }

    /// Submits the journal writes that are due. Once the store is offline the journal is preserved as it is, and only a
    /// commit marker may still be written (rule 9).
    fn submit_journal_writes(&mut self) {
        if self.offline.is_some() {
            return;
        }
        while let Some(mut group) = self.journal.next_due() {
            let direct_appends = self.plan_direct_appends(&mut group);
            let number = self.journal.submit(self.io.as_mut(), group, direct_appends.len());
            self.submit_direct_appends(number, direct_appends);
        }
        self.journal.extend(self.io.as_mut());
    }

    fn dispatch(&mut self, completions: &mut Vec<Completion>) {
        for Completion { token, result } in completions.drain(..) {
            match token >> KIND_SHIFT << KIND_SHIFT {
                JOURNAL => self.journal.complete(self.io.as_mut(), token, result),
                SEGMENT_WRITE => self.segment_written(token, result),
                DIRECT_APPEND => self.on_direct_append_done(token, result),
                TASK => self.tasks.complete(self.io.as_mut(), token, result),
                IGNORED => {}
                _ => unreachable!("unknown I/O token kind"),
            }
        }
        self.finish_tasks();
        self.acknowledge();
    }

    fn finish_tasks(&mut self) {
        loop {
            let finished = self.tasks.take_finished();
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
            TaskResult::FileOpened { key, result } => self.file_opened(key, result),
            TaskResult::SpacePrepared { partition, base, opened, result } => self.space_prepared(partition, base, opened, result),
            TaskResult::Checkpoint(step) => self.checkpoint_step(step),
            TaskResult::PartitionOp { partition, outcome } => self.on_op_task_done(partition, outcome),
            TaskResult::Created { request_id, partitions, result } => self.created(request_id, &partitions, result),
            TaskResult::Read { key, read, index, result } => self.read_done(key, read, index, result),
            TaskResult::Reverified { key, read, verified_ranges } => self.on_reverified(key, read, &verified_ranges),
            TaskResult::ReadAheadDone { stream, verified_ranges } => self.on_read_ahead_done(stream, &verified_ranges),
            TaskResult::Searched { key, search, index, result } => self.segment_searched(key, search, index, result),
            // A missing index is rebuilt on demand, so running out of disk space or file descriptors here is harmless.
            TaskResult::IndexWritten { partition, result } => {
                self.live(partition).index_writes_in_flight -= 1;
                if let Some(error) = result.err().filter(|error| !error.is_transient()) {
                    self.take_offline(error, OfflineCause::Segment);
                }
            }
            TaskResult::FilesClosed { result: Ok(()) } => {}
            TaskResult::FilesClosed { result: Err(error) } => self.take_offline(error, OfflineCause::Segment),
            TaskResult::TombstoneRemoved { id, result } => self.tombstone_removed(id, result),
            TaskResult::Removed { partition, result } => {
                if let Some(state) = self.partition_mut(partition) {
                    state.removals_in_flight -= 1;
                }
                if let Err(error) = result {
                    self.take_offline(error, OfflineCause::Segment);
                }
            }
        }
    }

    /// Handles entries that became durable, in journal order.
    fn acknowledge(&mut self) {
        while let Some(tag) = self.journal.next_acknowledged() {
            self.last_journal_write_ms = self.now.monotonic_ms;
            if let Some(JournalTag::Batch { partition, .. }) = self.journal.peek_acknowledged(ACKS_AHEAD) {
                self.partition(*partition).into_iter().for_each(Partition::prefetch_for_ack);
            }
            match tag {
                JournalTag::Batch { partition, ack, after, memory } => {
                    self.unpin(&memory);
                    let state = self.live(partition);
                    state.durable = after;
                    if self.offline.is_none() {
                        self.events.push(Event::Appended { partition, ack });
                    }
                    self.ack_duplicates(partition);
                }
                JournalTag::DirectAppend(write) => self.on_direct_append_acknowledged(&write),
                JournalTag::PartitionOp { partition, after } => self.on_op_durable(partition, after),
                JournalTag::Adopted { partition, request_id, after } => self.adopted(partition, request_id, after),
            }
        }
        // Go offline only after acknowledging everything that became durable before the failure.
        if let Some(error) = self.journal.failed() {
            self.take_offline(error, OfflineCause::Journal);
        }
    }

    #[must_use]
    pub fn has_events(&self) -> bool {
        !self.events.is_empty()
    }

    pub fn take_events(&mut self) -> Vec<Event> {
        std::mem::take(&mut self.events)
    }

    /// Returns unhandled events to the front of the queue, for a caller that was waiting for one particular kind of event.
    pub fn put_back_events(&mut self, mut events: Vec<Event>) {
        events.append(&mut self.events);
        self.events = events;
    }

    #[must_use]
    pub fn io(&self) -> &dyn Io {
        self.io.as_ref()
    }

    #[must_use]
    pub fn journal_counters(&self) -> crate::storage::journal::writer::JournalCounters {
        self.journal.counters
    }

    #[must_use]
    pub fn journal_used_share(&self) -> f64 {
        self.journal.used_share()
    }

    /// The latency histogram of journal writes.
    pub fn journal_write_times(&mut self) -> &mut LatencyHistogram {
        &mut self.journal.times
    }

    /// Whether a checkpoint is in progress, in which case appends share the disk with it.
    #[must_use]
    pub fn is_checkpointing(&self) -> bool {
        self.checkpointer.is_running()
    }

    #[must_use]
    pub fn incarnation(&self) -> u64 {
        self.incarnation
    }

    /// Whether no work is in flight or queued.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.io.in_flight() == 0
            && self.journal.is_idle()
            && self.tasks.count() == 0
            && self.unwritten_size == 0
            && self.retry.is_empty()
            && self.reservations.is_idle()
            && self.partition_ops.is_empty()
    }

    /// The monotonic time in milliseconds at which `tick` must be called again even if no I/O completes.
    #[must_use]
    pub fn deadline_ms(&self) -> Option<u64> {
        let write = self.write_queue.front().and_then(|handle| self.partition(*handle)).and_then(|state| state.unwritten.front());
        let write = write.map(|batch| batch.since_ms + self.config.write_age_max_ms);
        let checkpoint = self.checkpointer.deadline_ms(self.config.checkpoint_age_max_ms).filter(|_| self.offline.is_none());
        let files = self.is_out_of_files().then_some(self.files_retry_at_ms);
        [write, self.commit_marker_due_ms(), checkpoint, files].into_iter().flatten().min()
    }

    /// Shutdown does not wait for disk space or file descriptors. It fails instead, and the next start replays the journal.
    fn check_closing(&self) -> Result<(), StoreError> {
        if self.offline.is_some() {
            return Err(StoreError::Offline);
        }
        let obstacle = self.is_out_of_files().then_some(IoError::OUT_OF_FILES).or(self.checkpointer.blocking_error());
        obstacle.map_or(Ok(()), |error| Err(StoreError::Io(error)))
    }

    /// Drains all work and writes a checkpoint, so that the directory reopens without a replay. No further appends may be
    /// offered.
    pub fn close(&mut self, mut now: impl FnMut() -> Now) -> Result<(), StoreError> {
        self.checkpointer.cancel_retry_delay();
        loop {
            self.flush_all();
            self.tick(now());
            self.check_closing()?;
            if self.journal.is_idle() && self.unwritten_size == 0 && self.partition_ops.is_empty() {
                break;
            }
            self.wait(now());
        }
        self.request_checkpoint();
        self.last_journal_write_ms = 0;
        while !self.is_idle() || self.checkpointer.is_running() || self.checkpointer.is_requested() {
            self.tick(now());
            self.wait(now());
            self.check_closing()?;
        }
        Ok(())
    }
}

impl Drop for Store {
    fn drop(&mut self) {
        // The kernel may still be reading or writing our memory, so rings and buffers must outlive all submitted I/O (rule 21).
        let mut completions = Vec::new();
        while self.io.in_flight() > 0 {
            self.io.wait(&mut completions);
            completions.clear();
        }
    }
}

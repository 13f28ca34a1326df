//! The public API of the *store*, the storage engine of one *shard*: one thread's share of the node's partitions. Each method
//! hands its request to the part that does the work. The caller then runs `tick` (`tick.rs`), one bounded round of work, and
//! takes the results as `Event`s that carry its request ids. A `partition` argument is a *handle*, the partition's number in this
//! store.
//!
//! Producers' batches arrive in *rings*, circular buffers in shared memory, where the newest also stay for consumers to read. A
//! batch becomes durable in the shard's write-ahead *journal*, and is written to its segment file later. A *checkpoint* syncs the
//! segments, so that the journal's space can be reused. A *region* is a range of a segment that a connection sends with
//! `sendfile`, under a *lease* that keeps the file from being closed or truncated.
//!
//! A partition can move to another shard of the node: the old store *releases* it, and the new one *adopts* it. Numbered rules
//! are those of docs/internals/durability.md.

mod cleaning;
mod keys;
mod repair;
mod replication;
#[cfg(test)]
mod tests;
mod tick;
mod tiering;
mod transactions;

use super::append::AppendPath;
use super::checkpointer::Checkpointer;
use super::cleaning::Cleaning;
use super::commit_marker::CommitMarker;
use super::environment::Environment;
use super::handover::Handovers;
use super::partition_ops::PartitionOps;
use super::partition_ops::retention::{apply_retention, remove_old_segments};
use super::partitions::Partitions;
use super::read::ReadPath;
use super::read::file_read::FileRead;
use super::read::hot::tail;
use super::rings::Rings;
use super::segments::SegmentCache;
use super::writeback::Writeback;
use super::writeback::direct_append::DirectAppender;
use super::{
    Event, Handover, HandoverStep, JOURNAL, JournalTag, Now, OfflineCause, PartitionOp, ReadError, ReadOutcome, RecoveredShard,
    ServedOffsets, StoreConfig, StoreCounters, StoreError, Tail, TryRead, append, checkpointer, partition_ops, read, writeback,
};
use crate::io::disk::task::block_on;
use crate::io::{Completion, Io, IoError, IoResult, OpenMode, SharedSlice};
use crate::latency_histogram::LatencyHistogram;
use crate::ring::{RingReader, RingWriter};
use crate::storage::journal::space::JOURNAL_START;
use crate::storage::journal::superblock::Superblock;
use crate::storage::journal::writer::{Journal, JournalStart};
use crate::storage::log::config::LogConfig;
use crate::storage::log::partition::{AppendOrigin, BatchMemory, Partition, PendingAppend};
use crate::storage::log::segment::DataPaths;
use crate::storage::types::{Acks, Generation, Offset, PartitionId, RequestId, Sequence};
use std::ops::Range;

pub struct Store {
    env: Environment,
    journal: Journal<JournalTag>,
    commit_marker: CommitMarker,
    partitions: Partitions,
    rings: Rings,
    segments: SegmentCache,
    appends: AppendPath,
    writeback: Writeback,
    direct_appender: DirectAppender,
    reads: ReadPath,
    checkpointer: Checkpointer,
    ops: PartitionOps,
    cleaning: Cleaning,
    handovers: Handovers,
    /// The journal failed after the store had already been taken offline.
    is_journal_lost: bool,
    /// Reused across ticks.
    completions: Vec<Completion>,
}

impl Store {
    /// Opens the store from the state that recovery produced for this shard. Its partitions accept and serve nothing until
    /// `set_role` gives them a role, and neither do those that it creates or adopts.
    ///
    /// # Errors
    /// Fails if the journal file cannot be opened.
    pub fn open(mut io: Box<dyn Io>, config: StoreConfig, recovered: RecoveredShard, now: Now) -> IoResult<Self> {
        let RecoveredShard { paths, superblock, journal_path, journal_size, batch_size_max, checkpoints, partitions, .. } =
            recovered;
        let Superblock { incarnation, .. } = superblock;
        let file = block_on(io.as_mut(), |files| async move { files.open(&journal_path, OpenMode::Direct).await })?;
        let start = JournalStart {
            file,
            incarnation,
            position: JOURNAL_START,
            number: 1,
            sequence_next: Sequence(1),
            written_end: journal_size,
        };
        let mut commit_marker = CommitMarker::default();
        commit_marker.on_journal_write(now.monotonic_ms);
        let mut store = Self {
            env: Environment::new(io, config, paths, now),
            journal: Journal::new(config.journal, &start, JOURNAL),
            commit_marker,
            partitions: Partitions::default(),
            rings: Rings::default(),
            segments: SegmentCache::new(config.open_files_max),
            appends: AppendPath::new(batch_size_max, config.decompression_size_per_tick),
            writeback: Writeback::default(),
            direct_appender: DirectAppender::default(),
            reads: ReadPath::new(config.read_ahead_stride),
            checkpointer: Checkpointer::new(checkpoints, incarnation, now),
            ops: PartitionOps::default(),
            cleaning: Cleaning::default(),
            handovers: Handovers::default(),
            is_journal_lost: false,
            completions: Vec::new(),
        };
        for mut partition in partitions {
            // Recovery also reads settings that were never committed. Nothing expires until `configure` confirms them.
            let unlimited = LogConfig { retention_ms: None, retention_size: None, ..*partition.config() };
            partition.log_mut().configure(unlimited);
            let holes = partition.damage().segments_with_holes.clone();
            let handle = store.partitions.add(partition, now.monotonic_ms);
            store.env.repair.suspects.extend(holes.into_iter().map(|segment| (handle, segment)));
        }
        Ok(store)
    }

    fn with_appends<T>(&mut self, call: impl FnOnce(&mut AppendPath, &mut append::Context<'_>) -> T) -> T {
        let Self { appends, env, partitions, rings, journal, segments, writeback, checkpointer, .. } = self;
        call(appends, &mut append::Context { env, partitions, rings, journal, segments, writeback, checkpointer })
    }

    fn with_writeback<T>(&mut self, call: impl FnOnce(&mut Writeback, &mut writeback::Context<'_>) -> T) -> T {
        let Self { writeback, env, partitions, rings, segments, reads, journal, checkpointer, .. } = self;
        call(writeback, &mut writeback::Context { env, partitions, rings, segments, reads, journal, checkpointer })
    }

    fn with_reads<T>(&mut self, call: impl FnOnce(&mut ReadPath, &mut read::Context<'_>) -> T) -> T {
        let Self { reads, env, partitions, segments, writeback, rings, ops, .. } = self;
        call(reads, &mut read::Context { env, partitions, segments, writeback, rings, ops })
    }

    fn with_checkpointer<T>(&mut self, call: impl FnOnce(&mut Checkpointer, &mut checkpointer::Context<'_>) -> T) -> T {
        let Self { checkpointer, env, partitions, journal, segments, writeback, handovers, ops, .. } = self;
        call(checkpointer, &mut checkpointer::Context { env, partitions, journal, segments, writeback, handovers, ops })
    }

    fn with_ops<T>(&mut self, call: impl FnOnce(&mut PartitionOps, &mut partition_ops::Context<'_>) -> T) -> T {
        let Self { ops, env, partitions, rings, journal, segments, writeback, reads, appends, checkpointer, handovers, .. } =
            self;
        call(
            ops,
            &mut partition_ops::Context {
                env,
                partitions,
                rings,
                journal,
                segments,
                writeback,
                reads,
                appends,
                checkpointer,
                handovers,
            },
        )
    }

    fn with_cleaning<T>(&mut self, call: impl FnOnce(&mut Cleaning, &mut partition_ops::Context<'_>) -> T) -> T {
        let mut cleaning = std::mem::take(&mut self.cleaning);
        let result = self.with_ops(|_, cx| call(&mut cleaning, cx));
        self.cleaning = cleaning;
        result
    }

    /// The handle that identifies a partition in requests. It is valid until the store is closed or the partition is deleted.
    #[must_use]
    pub fn handle(&self, id: &PartitionId) -> Option<u32> {
        self.partitions.handle(id)
    }

    #[must_use]
    pub fn partition(&self, handle: u32) -> Option<&Partition> {
        self.partitions.get(handle)
    }

    pub fn handles(&self) -> impl Iterator<Item = u32> + '_ {
        self.partitions.handles()
    }

    /// Attaches a ring and returns its index, which read results use to refer to its slots.
    pub fn attach_ring(&mut self, reader: RingReader) -> u32 {
        self.rings.attach(reader)
    }

    /// Attaches the ring that holds a follower's newest batches for its consumers, and returns its index. The store writes it
    /// itself.
    pub fn attach_follower_ring(&mut self, writer: RingWriter, reader: RingReader) -> u32 {
        self.rings.attach_follower_ring(writer, reader)
    }

    #[must_use]
    pub fn ring(&self, index: u32) -> &RingReader {
        &self.rings[index].reader
    }

    /// Returns true if every ring allows the thread to sleep. If any ring has work, all of them are marked awake.
    pub fn before_sleep(&mut self) -> bool {
        let may_sleep = self.rings.before_sleep();
        if may_sleep {
            // Serve any requests for ring space that have not been seen yet. From now on, a writer that needs space wakes this
            // thread.
            self.rings.reclaim(&mut self.partitions);
        } else {
            self.awake();
        }
        may_sleep
    }

    /// Call this after every wake-up, before the tick.
    pub fn awake(&mut self) {
        self.rings.after_wake();
    }

    /// Appends a batch that is held in a dedicated buffer (rule 19).
    pub fn append(&mut self, partition: u32, request_id: RequestId, slice: SharedSlice, origin: AppendOrigin, acks: Acks) {
        let since_ms = self.env.now.monotonic_ms;
        let append =
            PendingAppend { request_id, slice, memory: BatchMemory::Owned, origin, acks, since_ms, has_valid_records: false };
        self.with_appends(|appends, cx| appends.offer(cx, partition, append));
    }

    /// Drains all rings, so that a following append cannot overtake batches that are already in them.
    pub fn read_all_rings(&mut self) {
        self.rings.iter().for_each(|(_, ring)| ring.reader.await_open_claims());
        while self.with_appends(AppendPath::read_rings) {}
    }

    /// Applies new topic settings. Durability is not changed here, because that requires a journal entry.
    ///
    /// # Errors
    /// Fails if the partition does not exist.
    pub fn configure(&mut self, partition: u32, config: LogConfig) -> Result<(), StoreError> {
        self.partitions.configure(partition, config)
    }

    /// Sets the number of readers that need `Event::HighWatermark` for this partition. It leaves out those of the *fast path*,
    /// the native code that serves clients without TypeScript.
    pub fn set_watchers_count(&mut self, partition: u32, count: u32) {
        if let Some(state) = self.partitions.get_mut(partition) {
            state.readers_mut().watchers_count = count;
        }
    }

    /// Is called for each changed partition, so it must not borrow one mutably without need: that marks it as changed again.
    pub fn set_has_tail_readers(&mut self, partition: u32, has_tail_readers: bool) {
        if self.partitions.get(partition).is_some_and(|state| state.readers().has_tail_readers != has_tail_readers) {
            self.partitions.live(partition).readers_mut().has_tail_readers = has_tail_readers;
        }
    }

    #[must_use]
    pub fn watchers_count(&self, partition: u32) -> u32 {
        self.partitions.get(partition).map_or(0, |state| state.readers().watchers_count)
    }

    /// The batches from `from` on that are committed and still in ring memory. It never reads a file and produces no event.
    /// Returns `None` unless this replica serves consumers, as the leader or as an in-sync follower.
    #[must_use]
    pub fn tail(&self, partition: u32, from: Offset, size_max: usize) -> Option<Tail> {
        tail(&self.partitions, &self.rings, partition, from, size_max)
    }

    /// Reads whole batches from the one that contains `offset`, below `limit` and up to `size_max` bytes. From ring memory,
    /// which needs no allocation, at least one batch is returned. From a file, an oversize first batch is not read and only
    /// its size is reported, because the caller controls the memory budget.
    pub fn read(&mut self, partition: u32, request_id: RequestId, offset: Offset, limit: Offset, size_max: usize) -> ReadOutcome {
        let read = FileRead::new(partition, request_id, offset, limit, size_max);
        self.with_reads(|reads, cx| reads.read(cx, read, false))
    }

    /// Like `read`, for a caller that can send from files. Data that is already verified may be returned as a file region.
    pub fn read_zero_copy(
        &mut self,
        partition: u32,
        request_id: RequestId,
        offset: Offset,
        limit: Offset,
        size_max: usize,
    ) -> ReadOutcome {
        let read = FileRead::new(partition, request_id, offset, limit, size_max);
        self.with_reads(|reads, cx| reads.read(cx, read, true))
    }

    /// Fails unless consumers can read the partition from this node.
    pub fn served_offsets(&self, partition: u32) -> Result<ServedOffsets, ReadError> {
        ServedOffsets::of(&self.partitions, partition)
    }

    /// The partitions that may have changed in any way since the last call, including deleted ones.
    pub fn take_changed_partitions(&mut self) -> impl Iterator<Item = u32> + '_ {
        self.partitions.take_changed()
    }

    /// Locates whole batches of the range, in the log as it was in that generation, a number that rises with each compaction
    /// pass. It starts no I/O except read-ahead.
    pub fn try_read(&mut self, partition: u32, generation: Generation, range: Range<Offset>, size_max: usize) -> TryRead {
        let read =
            FileRead { generation: Some(generation), ..FileRead::new(partition, RequestId(0), range.start, range.end, size_max) };
        self.with_reads(|reads, cx| reads.try_read(cx, read))
    }

    /// Call this after `try_read` found that I/O is needed. Returns true if a read-ahead job is already loading the data. An
    /// empty `Event::Read` then signals when to try again.
    pub fn await_read_ahead(&mut self, partition: u32, request_id: RequestId, offset: Offset) -> bool {
        self.reads.await_read_ahead(&self.partitions, partition, request_id, offset)
    }

    /// Finds the first record whose timestamp is at or after the given one. The result is delivered as an event with the
    /// request id.
    pub fn find(&mut self, partition: u32, request_id: RequestId, timestamp: i64) {
        self.with_reads(|reads, cx| reads.find(cx, partition, request_id, timestamp));
    }

    /// Releases a lease once nothing is sending from its region. Call it once per lease.
    pub fn release_region(&mut self, lease: u64) {
        let Some(key) = self.reads.release_region(lease) else { return };
        let first = self.partition(key.partition).and_then(|state| state.segments().first());
        if first.is_some_and(|first| first.name() == key.name()) {
            self.with_ops(|ops, cx| remove_old_segments(cx, ops, key.partition));
        }
    }

    #[must_use]
    pub fn leased_region_count(&self) -> usize {
        self.reads.leased_region_count()
    }

    /// Creates partitions. They accept appends once their directories and identity files are durable, and `Done` is then
    /// emitted for each.
    pub fn create(&mut self, request_id: RequestId, partitions: &[(PartitionId, LogConfig)]) -> Vec<u32> {
        self.with_ops(|ops, cx| ops.creations.start(cx, request_id, partitions))
    }

    /// Starts a partition operation. It completes with a `Done` or `OpFailed` event that carries the request id.
    pub fn partition_op(&mut self, partition: u32, request_id: RequestId, partition_op: PartitionOp) {
        self.with_ops(|ops, cx| ops.start(cx, partition, request_id, partition_op));
    }

    /// Advances the log start of every partition that has expired segments, and returns the number of such partitions. It
    /// also expires producers. Call it periodically: it visits every partition and every expired segment.
    pub fn apply_retention(&mut self) -> usize {
        self.with_ops(|ops, cx| apply_retention(cx, ops))
    }

    /// Pauses or resumes retention by age, compaction and the expiry of producers.
    ///
    /// Recovery dates segments and producers by the system clock, before other nodes can confirm it. If that clock turns out to
    /// have been wrong, their ages start again.
    pub fn set_may_expire(&mut self, may_expire: bool, now: Now) {
        const CORRECTION_MIN_MS: u64 = 10_000;
        let offset_of = |now: Now| now.wall_ms - now.monotonic_ms as i64;
        let since = self.env.unconfirmed_since.take().unwrap_or(self.env.now);
        self.env.now = now;
        if !may_expire {
            self.env.unconfirmed_since = Some(since);
        } else if offset_of(now).abs_diff(offset_of(since)) >= CORRECTION_MIN_MS {
            self.partitions.iter_mut().for_each(|(_, state)| state.log_mut().restart_ages(now.monotonic_ms, now.wall_ms));
        }
    }

    pub fn take_handover_steps(&mut self) -> Vec<HandoverStep> {
        self.handovers.take_steps()
    }

    /// Adopts a partition. Its appends wait until the adoption is durable, which is reported by `Done` with the request id.
    ///
    /// # Errors
    /// Fails if this store is offline or the record is not a valid handover record.
    pub fn adopt(&mut self, request_id: RequestId, handover: &Handover) -> Result<u32, StoreError> {
        self.handovers.adopt(&mut self.env, &mut self.partitions, &mut self.journal, request_id, handover)
    }

    /// Drops a released partition from this shard's future checkpoints, because its new owner has checkpointed it.
    pub fn forget(&mut self, request_id: RequestId, id: &PartitionId) {
        self.handovers.forget(&self.env, &mut self.checkpointer, request_id, id);
    }

    /// Completes a partition's move to this shard. Call it once no other shard's checkpoint lists the partition any more.
    pub fn settle(&mut self, id: &PartitionId) {
        if let Some(handle) = self.handle(id) {
            self.partitions.live(handle).settle_move();
        }
    }

    /// Makes all unwritten batches due immediately.
    pub fn flush_all(&mut self) {
        self.writeback.flush_all(&mut self.partitions);
    }

    /// Requests a checkpoint as soon as possible.
    pub fn request_checkpoint(&mut self) {
        self.checkpointer.request();
    }

    #[must_use]
    pub fn has_events(&self) -> bool {
        !self.env.events.is_empty() || !self.env.replicas.advanced.is_empty()
    }

    pub fn take_events(&mut self) -> Vec<Event> {
        self.env.events.extend(self.env.replicas.advanced.drain().map(|partition| Event::HighWatermark { partition }));
        std::mem::take(&mut self.env.events)
    }

    /// Returns unhandled events to the front of the queue, for a caller that was waiting for one particular kind of event.
    pub fn put_back_events(&mut self, mut events: Vec<Event>) {
        events.append(&mut self.env.events);
        self.env.events = events;
    }

    /// Says that the node rejects producers for lack of disk space. The store then saves what is left for coordinators: it
    /// preallocates little, and keeps the uncompacted part of a compacted log short (durability.md rule 8).
    pub fn set_disk_full(&mut self, is_full: bool) {
        self.env.is_disk_full = is_full;
    }

    #[must_use]
    pub fn paths(&self) -> &DataPaths {
        &self.env.paths
    }

    #[must_use]
    pub fn is_disk_full(&self) -> bool {
        self.env.is_disk_full
    }

    /// Whether a segment could not grow on the full disk since the last call, on a leader or a follower.
    pub fn take_lack_of_space(&mut self) -> bool {
        std::mem::take(&mut self.env.has_lacked_space)
    }

    #[must_use]
    pub fn offline(&self) -> Option<(IoError, OfflineCause)> {
        self.env.offline
    }

    #[must_use]
    pub fn io(&self) -> &dyn Io {
        self.env.io.as_ref()
    }

    #[must_use]
    pub fn counters(&self) -> StoreCounters {
        self.env.counters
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
}

impl Drop for Store {
    fn drop(&mut self) {
        // The kernel may still be reading or writing our memory, so the rings must outlive all submitted I/O (rule 21).
        let mut completions = Vec::new();
        while self.env.io.in_flight() > 0 {
            self.env.io.wait(&mut completions);
            completions.clear();
        }
    }
}

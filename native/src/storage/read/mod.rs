//! The read path. Batches are served from ring memory if they are still there, and otherwise from the segment file;
//! `ReadOutcome` covers all cases. The leader and in-sync followers serve consumers, and only below the high watermark.
//!
//! *Ring memory* is the shared buffer in which recent batches arrived (`hot.rs`). For older ones, a read prefers a *file region*:
//! a range of a segment that is known to be valid and in the page cache, and is sent with sendfile (`zero_copy.rs`). Otherwise a
//! background task reads the batches into a buffer and verifies them (`file_read.rs`), and the result arrives as an event. A read
//! whose batches are not in their file yet is *parked* until they are. A sequential reader also starts read-ahead
//! (`read_ahead.rs`), so that its next reads find file regions.
//!
//! A *lease* keeps a file from being truncated or deleted, or ring memory from being reused, while a reader uses it. A log's
//! *generation* rises with each compaction pass, and a response that has started keeps reading the files of its own.

pub mod aborted;
pub mod batch_verifier;
pub mod file_read;
pub mod follower;
pub mod hot;
mod parked;
mod read_ahead;
mod reverify;
pub mod search;
pub mod served_offsets;
pub mod zero_copy;

use super::environment::Environment;
use super::partition_ops::PartitionOps;
use super::partitions::Partitions;
use super::rings::Rings;
use super::segments::index::start_at_offset;
use super::segments::{SegmentCache, written_part};
use super::writeback::Writeback;
use super::{Event, HotBatch, ReadBytes, ReadError, TaskResult, TimestampMatch, Waiter, repair};
use crate::io::{FileId, FileSpan, ReadBuffers};
use crate::protocol::records::batch::BatchHeader;
use crate::storage::log::offset_index::OffsetIndex;
use crate::storage::log::open_files::FileKey;
use crate::storage::log::partition::Partition;
use crate::storage::log::read_ahead::ReadAheadId;
use crate::storage::log::verified::{BatchStart, VerifiedRange, VerifiedRangeBuilder};
use crate::storage::types::{BatchOffsets, Generation, Offset, RequestId};
use batch_verifier::BatchOrder;
use file_read::{FileRead, ReadTask, Reader, read_batches};
use follower::{FollowerRead, copy_received};
use hot::hot;
use parked::{Parked, ParkedRequests};
use read_ahead::{ReadAheadJobs, WaitingRead};
use reverify::reverify;
use search::Search;
use zero_copy::{FileLocation, FileRegion, ZeroCopy, ZeroCopyOutcome};

/// Memory kept in the buffer pool for segment reads.
const READ_BUFFERS_SIZE_MAX: usize = 16 << 20;

#[derive(Debug)]
pub enum ReadOutcome {
    Hot(Vec<HotBatch>),
    /// A verified zero-copy region of a segment file.
    FileRegion(FileRegion),
    /// The result will be delivered as an event with the request id.
    Pending,
    /// There is no data between the offset and the limit yet.
    Empty,
    Failed(ReadError),
}

/// The result of a non-blocking read. It holds no lease. Ring memory must be leased before it is accessed, and sending from a
/// file fails once the store has closed it.
#[derive(Debug)]
pub enum TryRead {
    /// The batches are in ring memory. There is at least one, even if it exceeds the requested size.
    Hot(Vec<HotBatch>),
    /// The batches are in a segment file, already verified and in the page cache.
    InFile {
        span: FileSpan,
        next: Offset,
    },
    /// There is nothing readable at this offset yet.
    Empty,
    /// The data has to be read from the file first.
    NeedsIo,
    Failed(ReadError),
}

/// The result of one of the read path's background tasks.
pub enum ReadTaskResult {
    Read {
        key: FileKey,
        read: FileRead,
        generation: Generation,
        index: Option<OffsetIndex>,
        result: Result<ReadBytes, ReadError>,
    },
    Reverified {
        key: FileKey,
        read: FileRead,
        verified_ranges: Vec<VerifiedRange>,
    },
    ReadAheadDone {
        stream: ReadAheadId,
        verified_ranges: Vec<VerifiedRange>,
    },
    Searched {
        key: FileKey,
        search: Search,
        index: Option<OffsetIndex>,
        result: Result<Option<TimestampMatch>, ReadError>,
    },
}

/// The other parts of the store that the read path uses.
pub struct Context<'a> {
    pub env: &'a mut Environment,
    pub partitions: &'a mut Partitions,
    pub segments: &'a mut SegmentCache,
    pub writeback: &'a mut Writeback,
    pub rings: &'a Rings,
    pub ops: &'a PartitionOps,
}

pub struct ReadPath {
    parked: ParkedRequests,
    buffers: ReadBuffers,
    zero_copy: ZeroCopy,
    read_ahead: ReadAheadJobs,
}

impl ReadPath {
    pub fn new(read_ahead_stride: u64) -> Self {
        Self {
            parked: ParkedRequests::default(),
            buffers: ReadBuffers::new(READ_BUFFERS_SIZE_MAX),
            zero_copy: ZeroCopy::new(),
            read_ahead: ReadAheadJobs::new(read_ahead_stride),
        }
    }

    /// Serves a read from ring memory, or starts it from a file. `may_use_files` allows a zero-copy file region as the result.
    pub fn read(&mut self, cx: &mut Context<'_>, read: FileRead, may_use_files: bool) -> ReadOutcome {
        let FileRead { partition, offset, size_max, .. } = read;
        let limit = match readable_until(cx.partitions, &read) {
            Ok(limit) if offset < limit => limit,
            Ok(_) => return ReadOutcome::Empty,
            Err(error) => return ReadOutcome::Failed(error),
        };
        let hot = hot(cx.partitions, cx.rings, partition, offset, limit, size_max);
        if !hot.is_empty() {
            return ReadOutcome::Hot(hot);
        }
        let read = FileRead { limit, ..read };
        if let Some(bytes) = copy_received(cx.partitions.live(partition), &read, &self.buffers) {
            cx.env.events.push(Event::Read { partition, request_id: read.request_id, result: Ok(bytes) });
            return ReadOutcome::Pending;
        }
        let region = if may_use_files { self.start_zero_copy_read(cx, read) } else { self.start_copying_read(cx, read) };
        region.map_or(ReadOutcome::Pending, ReadOutcome::FileRegion)
    }

    /// See `Store::read_for_follower`.
    pub fn read_for_follower(&mut self, cx: &mut Context<'_>, read: FileRead) -> FollowerRead {
        match readable_until(cx.partitions, &read) {
            Ok(limit) if read.offset < limit => {
                self.start_copying_read(cx, FileRead { limit, ..read });
                FollowerRead::Pending
            }
            Ok(_) => FollowerRead::Empty,
            Err(error) => FollowerRead::Failed(error),
        }
    }

    fn start_copying_read(&mut self, cx: &mut Context<'_>, read: FileRead) -> Option<FileRegion> {
        if !self.read_ahead.wait_for_job(cx.partitions, read.partition, read.offset, WaitingRead::Read(read)) {
            self.read_file(cx, read);
        }
        None
    }

    fn start_zero_copy_read(&mut self, cx: &mut Context<'_>, read: FileRead) -> Option<FileRegion> {
        match self.zero_copy.try_lease(cx, &read) {
            Some(ZeroCopyOutcome::Leased(slice, key, range)) => {
                self.read_ahead.on_cached_read(cx, &mut self.zero_copy, key, range);
                return Some(slice);
            }
            Some(ZeroCopyOutcome::PartlyEvicted(key, holes)) => self.reverify(cx, read, key, holes),
            None if self.read_ahead.wait_for_job(cx.partitions, read.partition, read.offset, WaitingRead::ZeroCopyRead(read)) => {
            }
            None => self.read_file(cx, read),
        }
        None
    }

    /// See `Store::try_read`.
    pub fn try_read(&mut self, cx: &mut Context<'_>, read: FileRead) -> TryRead {
        let read = FileRead { reader: Reader::LeadersConsumer, ..read };
        let FileRead { partition, offset, size_max, .. } = read;
        let limit = match readable_until(cx.partitions, &read) {
            Ok(limit) if offset < limit => limit,
            Ok(_) => return TryRead::Empty,
            Err(error) => return TryRead::Failed(error),
        };
        let hot = hot(cx.partitions, cx.rings, partition, offset, limit, size_max);
        if !hot.is_empty() {
            return TryRead::Hot(hot);
        }
        let read = FileRead { limit, ..read };
        let found = self.zero_copy.locate(cx, &read).filter(|location| self.zero_copy.is_resident(location));
        let Some(FileLocation { key, span, begin, end }) = found else { return TryRead::NeedsIo };
        self.read_ahead.on_cached_read(cx, &mut self.zero_copy, key, VerifiedRange { from: begin, to: end });
        TryRead::InFile { span, next: end.offset }
    }

    /// Resumes a zero-copy read that waited for verification, falling back to a copying read.
    fn lease_or_read(&mut self, cx: &mut Context<'_>, read: FileRead) {
        let FileRead { partition, request_id, .. } = read;
        if cx.partitions.get(partition).is_none() {
            return read_failed(cx.env, &read, ReadError::UnknownPartition);
        }
        match self.zero_copy.try_lease(cx, &read) {
            Some(ZeroCopyOutcome::Leased(slice, key, range)) => {
                self.read_ahead.on_cached_read(cx, &mut self.zero_copy, key, range);
                cx.env.events.push(Event::FileRegion { partition, request_id, slice });
            }
            Some(ZeroCopyOutcome::PartlyEvicted(..)) | None => self.read_file(cx, read),
        }
    }

    fn reverify(&mut self, cx: &mut Context<'_>, read: FileRead, key: FileKey, holes: Vec<VerifiedRange>) {
        let Some(file) = cx.segments.lease(key) else { return self.read_file(cx, read) };
        let order = BatchOrder::of(cx.partitions.live(key.partition));
        let verified = reverify(cx.env.files(), file, holes, order, self.buffers.clone());
        cx.env.spawn(async move { TaskResult::Read(ReadTaskResult::Reverified { key, read, verified_ranges: verified.await }) });
    }

    fn read_file(&mut self, cx: &mut Context<'_>, read: FileRead) {
        if cx.ops.is_closed_to_readers(read.partition) {
            return self.parked.park(cx.partitions, read.partition, Parked::Read(read));
        }
        let state = cx.partitions.live(read.partition);
        if is_generation_gone(state, &read) {
            return read_failed(cx.env, &read, ReadError::OutOfRange { log_start: state.log_start(), end: state.end() });
        }
        if read.offset >= state.positions().written().offset {
            if let Some(error) = state.unwritten().error() {
                return read_failed(cx.env, &read, error.into());
            }
            self.parked.park(cx.partitions, read.partition, Parked::Read(read));
            return cx.writeback.expedite(cx.partitions, read.partition);
        }
        let Some(key) = cx.partitions.key_of(read.partition, read.offset, read.generation) else {
            return read_empty(cx.env, read.partition, read.request_id, read.offset);
        };
        if let Some(file) = cx.segments.lease_or_open(cx.env, cx.partitions, key, Waiter::Read(read)) {
            self.start_read(cx, read, key, file);
        }
    }

    pub fn start_read(&mut self, cx: &mut Context<'_>, read: FileRead, key: FileKey, file: FileId) {
        let Some(segment) = written_part(cx.partitions, key) else {
            cx.segments.release(key);
            return read_failed(cx.env, &read, ReadError::UnknownPartition);
        };
        let state = cx.partitions.live(key.partition);
        let (order, generation) = (BatchOrder::of(state), read.generation.unwrap_or(state.generation()));
        // Compaction may have replaced the file while it was being opened.
        if read.generation.is_none() && state.compaction().replaced.iter().any(|replaced| replaced.segment.name() == key.name()) {
            cx.segments.release(key);
            return self.read_again(cx, read);
        }
        // A *mark* is a batch boundary that is remembered in a verified part of the file, and a file region can start only at
        // one. End there, so that the next read can use zero-copy and this one does not overlap with read-ahead.
        let end = self.zero_copy.verified.end_near(key, read.offset, read.limit, read.size_max);
        let until = end.map_or(segment.end(), |mark| mark.position);
        let is_within = |index: &OffsetIndex| index.has_entry_after(read.offset.signed());
        let lookup = cx
            .segments
            .indexes
            .lookup(cx.env, cx.partitions, key, segment, is_within, move |index| start_at_offset(index, segment, read.offset));
        let files = cx.env.files();
        let buffers = self.buffers.clone();
        cx.env.spawn(async move {
            let wanted = ReadTask { read, until, order, generation, buffers };
            let scan = async |start| read_batches(&files, file, segment, start, &wanted).await;
            let (result, index) = lookup.run(&files, file, segment, scan).await;
            TaskResult::Read(ReadTaskResult::Read { key, read, generation, index, result })
        });
    }

    fn read_done(
        &mut self,
        cx: &mut Context<'_>,
        key: FileKey,
        read: FileRead,
        generation: Generation,
        result: Result<ReadBytes, ReadError>,
    ) {
        cx.segments.release(key);
        match &result {
            Ok(bytes) => self.record_verified(cx, key, read.offset, bytes),
            Err(error) => repair::on_read_error(cx.env, key.partition, key.base, error),
        }
        let Some(state) = cx.partitions.get(read.partition) else {
            return read_failed(cx.env, &read, ReadError::UnknownPartition);
        };
        // Another replica will restore the batch, so the reader gets an error that clients retry.
        let is_repairable = |error: &ReadError| repair::is_damage(error) && state.replica().is_replicated();
        let result = result.map_err(|error| if is_repairable(&error) { ReadError::Damaged } else { error });
        // This segment has nothing at or after the offset because compaction left a gap. Try the next segment.
        let is_empty = result.as_ref().is_ok_and(|bytes| bytes.size == 0 && bytes.required_size == 0);
        let next = is_empty.then(|| state.base_after(key.base, generation)).flatten().filter(|base| *base < read.limit);
        match next {
            Some(base) => self.read_file(cx, FileRead { offset: base.max(read.offset), ..read }),
            None => cx.env.events.push(Event::Read { partition: read.partition, request_id: read.request_id, result }),
        }
    }

    /// Records the batches of a completed read as verified, with a mark at regular intervals.
    fn record_verified(&mut self, cx: &mut Context<'_>, key: FileKey, mut offset: Offset, read: &ReadBytes) {
        let mut builder = VerifiedRangeBuilder::default();
        let mut all = None;
        let mut at = 0;
        while let Ok(header) = BatchHeader::parse(&read.bytes()[at..]) {
            let begin = BatchStart { offset: offset.min(header.base()), position: read.at + at as u64 };
            at += header.size as usize;
            offset = header.next();
            let end = BatchStart { offset: header.next(), position: read.at + at as u64 };
            builder.add_batch(begin, end, at == read.size, |from, to| self.mark_verified(key, from, to));
            all.get_or_insert(VerifiedRange { from: begin, to: end }).to = end;
        }
        if let Some(range) = all {
            self.read_ahead.on_file_read(cx, &mut self.zero_copy, key, range);
        }
    }

    pub fn retry_parked_reads(&mut self, cx: &mut Context<'_>, partition: u32) {
        for parked in self.parked.take(cx.partitions, partition) {
            match parked {
                Parked::Read(read) => self.read_again(cx, read),
                Parked::Search(search) => search::advance(cx, &mut self.parked, search),
            }
        }
    }

    /// Retries a parked read against the current log, which may have been truncated in the meantime.
    fn read_again(&mut self, cx: &mut Context<'_>, read: FileRead) {
        match readable_until(cx.partitions, &read) {
            Ok(limit) if read.offset < limit => self.read_file(cx, FileRead { limit, ..read }),
            Ok(_) => read_empty(cx.env, read.partition, read.request_id, read.offset),
            Err(error) => read_failed(cx.env, &read, error),
        }
    }

    pub fn fail_parked_reads(&mut self, env: &mut Environment, partitions: &mut Partitions, partition: u32, error: &ReadError) {
        for parked in self.parked.take(partitions, partition) {
            match parked {
                Parked::Read(read) => read_failed(env, &read, error.clone()),
                Parked::Search(search) => search::finish(env, &search, Err(error.clone())),
            }
        }
    }

    /// Starts a timestamp search.
    pub fn find(&mut self, cx: &mut Context<'_>, partition: u32, request_id: RequestId, timestamp: i64) {
        search::begin(cx, &mut self.parked, partition, request_id, timestamp);
    }

    /// Makes a non-blocking read wait for the read-ahead job that is loading its data. Returns false if there is none.
    pub fn await_read_ahead(&mut self, partitions: &Partitions, partition: u32, request_id: RequestId, offset: Offset) -> bool {
        self.read_ahead.wait_for_job(partitions, partition, offset, WaitingRead::TryRead { request_id, offset })
    }

    pub fn on_task_done(&mut self, cx: &mut Context<'_>, result: ReadTaskResult) {
        match result {
            ReadTaskResult::Read { key, read, generation, index, result } => {
                cx.segments.indexes.put(cx.partitions, key, index);
                self.read_done(cx, key, read, generation, result);
            }
            ReadTaskResult::Reverified { key, read, verified_ranges } => {
                cx.segments.release(key);
                verified_ranges.iter().for_each(|range| self.mark_verified(key, range.from, range.to));
                self.lease_or_read(cx, read);
            }
            ReadTaskResult::ReadAheadDone { stream, verified_ranges } => self.on_read_ahead_done(cx, stream, &verified_ranges),
            ReadTaskResult::Searched { key, search, index, result } => {
                search::on_segment_scanned(cx, &mut self.parked, key, search, index, result)
            }
        }
    }

    fn on_read_ahead_done(&mut self, cx: &mut Context<'_>, stream: ReadAheadId, verified_ranges: &[VerifiedRange]) {
        let key = stream.key;
        cx.segments.release(key);
        for range in verified_ranges {
            self.mark_verified(key, range.from, range.to);
            cx.env.counters.read_ahead_bytes += range.size() as u64;
        }
        for waiter in self.read_ahead.finish_job(stream, verified_ranges.last().map(|range| range.to)) {
            match waiter {
                WaitingRead::Read(read) => self.read_file(cx, read),
                WaitingRead::ZeroCopyRead(read) => self.lease_or_read(cx, read),
                WaitingRead::TryRead { request_id, offset } => read_empty(cx.env, key.partition, request_id, offset),
            }
        }
        self.read_ahead.schedule(cx, &mut self.zero_copy, stream);
        self.read_ahead.start_jobs(cx, &mut self.zero_copy);
    }

    /// Records that these batches are valid and in the page cache, so that they can be sent with zero-copy.
    pub fn mark_verified(&mut self, key: FileKey, from: BatchStart, to: BatchStart) {
        self.zero_copy.verified.mark_verified(key, from, to);
    }

    /// Makes readers verify the segment again before they send it with zero-copy.
    pub fn forget_verified(&mut self, key: FileKey) {
        self.zero_copy.verified.remove_segment(key);
    }

    /// Releases the lease on a file region. Returns its file if that has no leases left.
    pub fn release_region(&mut self, lease: u64) -> Option<FileKey> {
        self.zero_copy.release(lease)
    }

    /// Recalls the leases on all files of the partition, or on one of them. Returns true if there are any.
    pub fn recall_regions(&mut self, env: &mut Environment, partition: u32, only: Option<FileKey>) -> bool {
        self.zero_copy.recall_all_of(env, partition, only)
    }

    /// See `ZeroCopy::close_all_of`.
    pub fn close_files(&mut self, partition: u32) -> bool {
        self.zero_copy.close_all_of(partition)
    }

    pub fn advance(&mut self) {
        self.zero_copy.forget_closed();
    }

    /// Nothing reports the end of another thread's send from a closed file, so the store polls for it.
    pub fn deadline_ms(&self, env: &Environment) -> Option<u64> {
        self.zero_copy.is_closing().then_some(env.now.monotonic_ms + 1)
    }

    pub fn has_leased_region(&self, key: FileKey) -> bool {
        self.zero_copy.is_leased(key)
    }

    pub fn leased_region_count(&self) -> usize {
        self.zero_copy.lease_count()
    }

    /// Drops what is known about a segment that is about to be deleted. It must have no leased regions.
    pub fn forget_segment(&mut self, key: FileKey) {
        self.zero_copy.verified.remove_segment(key);
        self.read_ahead.remove_where(|other| other == key);
        self.zero_copy.close(key);
    }

    /// Like `forget_segment`, for all segments of a partition.
    pub fn forget_partition(&mut self, partition: u32) {
        self.zero_copy.close_all_of(partition);
        self.zero_copy.verified.remove_partition(partition);
        self.read_ahead.remove_where(|key| key.partition == partition);
    }

    /// See `Store::check_invariants`.
    pub fn check_invariants(&self, partitions: &Partitions) {
        self.parked.check_invariants(partitions);
        self.zero_copy.check_invariants(partitions);
    }
}

fn served(partitions: &Partitions, partition: u32) -> Result<&Partition, ReadError> {
    let state = partitions.get(partition).filter(|state| !state.lifecycle().is_leaving()).ok_or(ReadError::UnknownPartition)?;
    if state.lifecycle().is_quarantined() {
        return Err(ReadError::Damaged);
    }
    Ok(state)
}

/// Validates the read's offset and returns the offset up to which it may go. A consumer between the high watermark and the log
/// end is not out of range: it got there under an earlier leader, and waits.
fn readable_until(partitions: &Partitions, read: &FileRead) -> Result<Offset, ReadError> {
    let FileRead { partition, offset, limit, reader, .. } = *read;
    let state = served(partitions, partition)?;
    // Only the leader knows whether an offset beyond a follower's log exists.
    let is_served_by_follower = reader == Reader::Consumer && state.replica().serves_consumers() && offset <= state.end();
    if !state.replica().is_leader() && !is_served_by_follower {
        return Err(ReadError::NotLeader);
    }
    if offset < state.log_start() || offset > state.end() || is_generation_gone(state, read) {
        return Err(ReadError::OutOfRange { log_start: state.log_start(), end: state.end() });
    }
    Ok(limit.min(if reader == Reader::Follower { state.end() } else { state.high_watermark() }))
}

/// Whether the read continues a response whose bytes compaction has since replaced and deleted.
fn is_generation_gone(state: &Partition, read: &FileRead) -> bool {
    read.generation.is_some_and(|generation| !state.compaction().can_read(generation, read.offset))
}

fn read_empty(env: &mut Environment, partition: u32, request_id: RequestId, offset: Offset) {
    env.events.push(Event::Read { partition, request_id, result: Ok(ReadBytes::none(offset, 0)) });
}

pub fn read_failed(env: &mut Environment, read: &FileRead, error: ReadError) {
    env.events.push(Event::Read { partition: read.partition, request_id: read.request_id, result: Err(error) });
}

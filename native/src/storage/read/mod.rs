//! The read path. Batches are served from ring memory if they are still there, and otherwise from the segment file;
//! `ReadOutcome` covers all cases. Nothing at or above the caller's limit or the local durable offset is ever returned.

mod batch_verifier;
pub mod read_ahead;
mod reverify;
pub mod search;
pub mod try_read;
pub mod zero_copy;

use super::segments::Waiter;
use super::{Event, FileRegion, ReadBytes, ReadError, Store, TaskResult};
use crate::io::disk::task::Files;
use crate::io::{FileId, RawSlice, ReadBuffers};
use crate::protocol::records::batch::BatchHeader;
use crate::storage::log::leader_epochs::LeaderEpochs;
use crate::storage::log::offset_index::OffsetIndex;
use crate::storage::log::open_files::FileKey;
use crate::storage::log::partition::{HotBatch, Partition};
use crate::storage::log::verified::{BatchStart, VerifiedRange, MARK_SPACING};
use crate::storage::read::batch_verifier::has_expected_offset_and_epoch;
use crate::storage::read::read_ahead::WaitingRead;
use crate::storage::read::search::Search;
use crate::storage::read::zero_copy::ZeroCopyOutcome;
use crate::storage::segments::index::start_at_offset;
use crate::storage::segments::walk::{self, SegmentFile, WalkStart};

/// A whole batch in ring memory. Readers on other threads must take a lease at `ring_position` to access it (rule 17).
#[derive(Clone, Copy, Debug)]
pub struct HotSlice {
    pub ring: u32,
    pub ring_position: u64,
    pub slice: RawSlice,
    pub base: u64,
    pub next: u64,
}

#[derive(Debug)]
pub enum ReadOutcome {
    Hot(Vec<HotSlice>),
    /// A verified zero-copy region of a segment file.
    FileRegion(FileRegion),
    /// The result will be delivered as an event with the request id.
    Pending,
    /// There is no data between the offset and the limit yet.
    Empty,
    Failed(ReadError),
}

/// A read from a segment file.
#[derive(Clone, Copy, Debug)]
pub struct FileRead {
    pub partition: u32,
    pub request_id: u64,
    pub offset: u64,
    pub limit: u64,
    pub size_max: usize,
}

/// The inputs of a read task, including the leader epochs that the batches are validated against.
struct ReadTask {
    read: FileRead,
    /// The file position at which the read ends.
    until: u64,
    epochs: LeaderEpochs,
    buffers: ReadBuffers,
}

/// A request that is waiting for its data to be written to the segment, or for a partition operation to finish with the files.
pub enum Parked {
    Read(FileRead),
    Search(Search),
}

/// The end of a partition as seen by a tailing reader.
#[derive(Debug)]
pub struct Tail {
    pub log_start: u64,
    pub local_durable_offset: u64,
    /// Batches below the local durable offset. Empty if the first of them is no longer in ring memory.
    pub slices: Vec<HotSlice>,
}

impl Store {
    /// The batches from `from` on that are durable and still in ring memory. It never reads a file and produces no event.
    /// Returns `None` if this shard does not serve the partition.
    #[must_use]
    pub fn tail(&self, partition: u32, from: u64, size_max: usize) -> Option<Tail> {
        let state = self.partition(partition).filter(|state| !state.is_leaving && !state.is_quarantined())?;
        let (log_start, local_durable_offset) = (state.log_start, state.local_durable_offset());
        let is_new = from >= log_start && from < local_durable_offset;
        let slices = if is_new { self.hot(partition, from, local_durable_offset, size_max) } else { Vec::new() };
        Some(Tail { log_start, local_durable_offset, slices })
    }

    /// Reads whole batches from the one that contains `offset`, below `limit` and up to `size_max` bytes. From ring memory,
    /// which needs no allocation, at least one batch is returned. From a file, an oversize first batch is not read and only
    /// its size is reported, because the caller controls the memory budget.
    pub fn read(&mut self, partition: u32, request_id: u64, offset: u64, limit: u64, size_max: usize) -> ReadOutcome {
        self.read_by(FileRead { partition, request_id, offset, limit, size_max }, Self::start_copying_read)
    }

    /// Like `read`, for a caller that can send from files. Data that is already verified may be returned as a file region.
    pub fn read_zero_copy(&mut self, partition: u32, request_id: u64, offset: u64, limit: u64, size_max: usize) -> ReadOutcome {
        self.read_by(FileRead { partition, request_id, offset, limit, size_max }, Self::start_zero_copy_read)
    }

    fn read_by(&mut self, read: FileRead, from_file: fn(&mut Self, FileRead) -> Option<FileRegion>) -> ReadOutcome {
        let FileRead { partition, offset, limit, size_max, .. } = read;
        let limit = match self.readable_until(partition, offset, limit) {
            Ok(limit) if offset < limit => limit,
            Ok(_) => return ReadOutcome::Empty,
            Err(error) => return ReadOutcome::Failed(error),
        };
        let hot = self.hot(partition, offset, limit, size_max);
        if !hot.is_empty() {
            return ReadOutcome::Hot(hot);
        }
        let read = FileRead { limit, ..read };
        from_file(self, read).map_or(ReadOutcome::Pending, ReadOutcome::FileRegion)
    }

    fn start_copying_read(&mut self, read: FileRead) -> Option<FileRegion> {
        if !self.wait_for_read_ahead_job(read.partition, read.offset, WaitingRead::Read(read)) {
            self.read_file(read);
        }
        None
    }

    fn start_zero_copy_read(&mut self, read: FileRead) -> Option<FileRegion> {
        match self.try_lease_region(&read) {
            Some(ZeroCopyOutcome::Leased(slice)) => return Some(slice),
            Some(ZeroCopyOutcome::PartlyEvicted(key, holes)) => self.reverify(read, key, holes),
            None if self.wait_for_read_ahead_job(read.partition, read.offset, WaitingRead::ZeroCopyRead(read)) => {}
            None => self.read_file(read),
        }
        None
    }

    /// The key of the segment that contains this offset.
    pub(in crate::storage) fn key_of(&self, partition: u32, offset: u64) -> Option<FileKey> {
        let state = self.partition(partition)?;
        Some(FileKey { partition, base: state.segments[state.segment_of(offset)?].base })
    }

    /// Validates `offset` and returns the offset up to which it may be read, at most `limit`.
    pub(in crate::storage) fn readable_until(&self, partition: u32, offset: u64, limit: u64) -> Result<u64, ReadError> {
        let served = self.partition(partition).filter(|state| !state.is_leaving);
        let state = served.ok_or(ReadError::UnknownPartition)?;
        if state.is_quarantined() {
            return Err(ReadError::Damaged);
        }
        if offset < state.log_start || offset > state.end {
            return Err(ReadError::OutOfRange { log_start: state.log_start, end: state.end });
        }
        Ok(limit.min(state.local_durable_offset()))
    }

    /// The requested batches that are in ring memory.
    pub(in crate::storage) fn hot(&self, partition: u32, offset: u64, limit: u64, size_max: usize) -> Vec<HotSlice> {
        let floor = |ring: u32| self.rings[ring as usize].reader.floor();
        self.partition(partition).map_or_else(Vec::new, |state| hot_slices(state, offset, limit, size_max, floor))
    }

    pub(in crate::storage) fn read_file(&mut self, read: FileRead) {
        if self.is_closed_to_readers(read.partition) {
            return self.park(read.partition, Parked::Read(read));
        }
        let state = self.live(read.partition);
        if read.offset >= state.written.offset {
            if let Some(error) = state.write_error {
                return self.read_failed(&read, error.into());
            }
            self.park(read.partition, Parked::Read(read));
            return self.expedite(read.partition);
        }
        let Some(key) = self.key_of(read.partition, read.offset) else {
            return self.read_empty(read.partition, read.request_id, read.offset);
        };
        if let Some((file, Waiter::Read(read))) = self.lease_or_open(key, Waiter::Read(read)) {
            self.start_read(read, key, file);
        }
    }

    fn read_empty(&mut self, partition: u32, request_id: u64, offset: u64) {
        self.events.push(Event::Read { partition, request_id, result: Ok(ReadBytes::none(offset, 0)) });
    }

    /// The part of a segment that has been written to its file.
    pub(in crate::storage) fn written_part(&self, key: FileKey) -> Option<SegmentFile> {
        let state = self.partition(key.partition)?;
        let index = state.segments.iter().position(|segment| segment.base == key.base)?;
        let segment = &state.segments[index];
        let next = state.segments.get(index + 1).map_or(state.written.offset, |next| next.base.min(state.written.offset));
        let size = match state.written.segment.cmp(&key.base) {
            std::cmp::Ordering::Greater => segment.size,
            std::cmp::Ordering::Equal => state.written.position,
            std::cmp::Ordering::Less => 0,
        };
        Some(SegmentFile { base: key.base, size, next })
    }

    pub(in crate::storage) fn start_read(&mut self, read: FileRead, key: FileKey, file: FileId) {
        let Some(segment) = self.written_part(key) else {
            self.open_files.release(key);
            return self.read_failed(&read, ReadError::UnknownPartition);
        };
        // End at a mark, so that the next read can use zero-copy and this one does not overlap with read-ahead.
        let end = self.verified.end_near(key, read.offset, read.limit, read.size_max);
        let BatchStart { offset: limit, position: until } =
            end.unwrap_or(BatchStart { offset: read.limit, position: segment.size });
        let read = FileRead { limit, ..read };
        let is_within = |index: &OffsetIndex| index.has_entry_after(read.offset as i64);
        let lookup = self.index_lookup(key, segment, is_within, move |index| start_at_offset(index, segment, read.offset));
        let files = self.files.clone();
        let epochs = self.live(key.partition).epochs.clone();
        let buffers = self.read_buffers.clone();
        self.tasks.spawn(self.io.as_mut(), async move {
            let wanted = ReadTask { read, until, epochs, buffers };
            let scan = async |start| read_batches(&files, file, segment, start, &wanted).await;
            let (result, index) = lookup.run(&files, file, segment, scan).await;
            TaskResult::Read { key, read, index, result }
        });
    }

    pub(in crate::storage) fn read_done(
        &mut self,
        key: FileKey,
        read: FileRead,
        index: Option<OffsetIndex>,
        result: Result<ReadBytes, ReadError>,
    ) {
        self.open_files.release(key);
        self.put_index(key, index);
        if let Ok(bytes) = &result {
            self.record_verified(key, bytes);
        }
        let Some(state) = self.partition(read.partition) else { return self.read_failed(&read, ReadError::UnknownPartition) };
        // This segment has nothing at or after the offset because compaction left a gap. Try the next segment.
        let is_empty = result.as_ref().is_ok_and(|bytes| bytes.size == 0 && bytes.required_size == 0);
        let next = state.segments.iter().find(|segment| segment.base > key.base && segment.base < read.limit);
        match (is_empty, next) {
            (true, Some(segment)) => self.read_file(FileRead { offset: segment.base.max(read.offset), ..read }),
            _ => self.events.push(Event::Read { partition: read.partition, request_id: read.request_id, result }),
        }
    }

    /// Records the batches of a completed read as verified, with a mark at regular intervals.
    fn record_verified(&mut self, key: FileKey, read: &ReadBytes) {
        let mut builder = VerifiedRangeBuilder::default();
        let mut all = None;
        let mut at = 0;
        while let Ok(header) = BatchHeader::parse(&read.bytes()[at..]) {
            let begin = BatchStart { offset: header.base_offset as u64, position: read.at + at as u64 };
            at += header.size as usize;
            let end = BatchStart { offset: header.next_offset() as u64, position: read.at + at as u64 };
            builder.add_batch(begin, end, at == read.size, |from, to| self.verified.mark_verified(key, from, to));
            all.get_or_insert(VerifiedRange { from: begin, to: end }).to = end;
        }
        if let Some(range) = all {
            self.on_file_read(key, range);
        }
    }

    pub(in crate::storage) fn read_failed(&mut self, read: &FileRead, error: ReadError) {
        self.events.push(Event::Read { partition: read.partition, request_id: read.request_id, result: Err(error) });
    }

    /// Parks a request. The list needs no limit of its own, because the number of requests is bounded.
    pub(in crate::storage) fn park(&mut self, partition: u32, parked: Parked) {
        self.parked_reads.entry(partition).or_default().push(parked);
    }

    pub(in crate::storage) fn retry_parked_reads(&mut self, partition: u32) {
        for parked in self.parked_reads.remove(&partition).unwrap_or_default() {
            match parked {
                Parked::Read(read) => self.read_again(read),
                Parked::Search(search) => self.search(search),
            }
        }
    }

    /// Retries a parked read against the current log, which may have been truncated in the meantime.
    fn read_again(&mut self, read: FileRead) {
        match self.readable_until(read.partition, read.offset, read.limit) {
            Ok(limit) if read.offset < limit => self.read_file(FileRead { limit, ..read }),
            Ok(_) => self.read_empty(read.partition, read.request_id, read.offset),
            Err(error) => self.read_failed(&read, error),
        }
    }

    pub(in crate::storage) fn fail_parked_reads(&mut self, partition: u32, error: &ReadError) {
        for parked in self.parked_reads.remove(&partition).unwrap_or_default() {
            match parked {
                Parked::Read(read) => self.read_failed(&read, error.clone()),
                Parked::Search(search) => self.search_ended(&search, Err(error.clone())),
            }
        }
    }
}

/// Merges consecutive batches into ranges that are large enough to get a mark.
#[derive(Default)]
pub struct VerifiedRangeBuilder {
    from: Option<BatchStart>,
}

impl VerifiedRangeBuilder {
    pub fn add_batch(&mut self, begin: BatchStart, end: BatchStart, is_last: bool, emit: impl FnOnce(BatchStart, BatchStart)) {
        let from = *self.from.get_or_insert(begin);
        if is_last || end.position - from.position >= MARK_SPACING {
            emit(from, end);
            self.from = None;
        }
    }
}

/// The consecutive batches in ring memory, starting with the one that contains `offset`.
fn hot_slices(state: &Partition, offset: u64, limit: u64, size_max: usize, floor: impl Fn(u32) -> u64) -> Vec<HotSlice> {
    let at = state.hot.partition_point(|hot| hot.next <= offset);
    let Some(first) = state.hot.get(at).filter(|hot| hot.base <= offset) else { return Vec::new() };
    let mut slices: Vec<HotSlice> = Vec::new();
    let mut size = 0;
    let mut expected = first.base;
    for hot in state.hot.range(at..) {
        let is_next = hot.base == expected && hot.next <= limit && hot.ring_position >= floor(hot.ring);
        let fits = slices.is_empty() || size + hot.slice.size() <= size_max;
        if !is_next || !fits {
            break;
        }
        size += hot.slice.size();
        expected = hot.next;
        slices.push(slice_of(hot));
    }
    slices
}

fn slice_of(hot: &HotBatch) -> HotSlice {
    HotSlice { ring: hot.ring, ring_position: hot.ring_position, slice: hot.slice, base: hot.base, next: hot.next }
}

/// Reads and verifies whole batches. The result ends before a corrupt batch, or is an error if the first batch is corrupt.
async fn read_batches(
    files: &Files,
    file: FileId,
    segment: SegmentFile,
    start: WalkStart,
    ReadTask { read, until, epochs, buffers }: &ReadTask,
) -> Result<ReadBytes, ReadError> {
    let mut first = None;
    walk::headers_near(files, file, segment, start, |header, position| {
        let is_before = (header.next_offset() as u64) <= read.offset;
        if !is_before {
            first = Some((*header, position));
        }
        is_before
    })
    .await?;
    let Some((header, position)) = first.filter(|(header, _)| header.next_offset() as u64 <= read.limit) else {
        return Ok(ReadBytes::none(read.offset, 0));
    };
    if header.size as usize > read.size_max {
        return Ok(ReadBytes::none(read.offset, header.size as usize));
    }
    let wanted = (read.size_max as u64).min(until.saturating_sub(position)) as usize;
    let buffer = buffers.take(wanted);
    let count = files.read(file, position, buffer.io_slice(0, wanted)).await?;
    let (size, next) = valid_prefix(&buffer.bytes()[..count], header.base_offset as u64, read.limit, epochs);
    if size == 0 {
        return Err(ReadError::Corrupt { offset: header.base_offset as u64, segment: segment.base, position });
    }
    Ok(ReadBytes { buffer, size, next, required_size: 0, at: position })
}

/// The size of the longest prefix of valid, contiguous batches below `limit`, and the offset after it.
pub fn valid_prefix(bytes: &[u8], first: u64, limit: u64, epochs: &LeaderEpochs) -> (usize, u64) {
    let mut at = 0;
    let mut next = first;
    while let Ok(header) = BatchHeader::parse(&bytes[at..]) {
        let Some(batch) = bytes.get(at..at + header.size as usize) else { break };
        if !has_expected_offset_and_epoch(&header, next, epochs)
            || header.next_offset() as u64 > limit
            || !walk::is_batch_valid(batch, &header)
        {
            break;
        }
        at += header.size as usize;
        next = header.next_offset() as u64;
    }
    (at, next)
}

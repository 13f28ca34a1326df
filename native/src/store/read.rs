//! Reads: from ring memory where the batch is still there, else from the segment file, behind one outcome that the
//! ways of sending to sockets extend. Nothing at or above the limit, or above what is stable, is ever given out.

use super::examiner::is_in_place;
use super::files::Waiter;
use super::index::start_at_offset;
use super::lent::Lending;
use super::scouting::Follower;
use super::search::Search;
use super::walk::{self, SegmentFile, WalkStart};
use super::{Event, Finished, LentSlice, ReadBytes, ReadError, Store};
use crate::codec::batch::BatchHeader;
use crate::io::task::Files;
use crate::io::{FileId, Piece, ReadBuffers};
use crate::log::leader_epochs::LeaderEpochs;
use crate::log::offset_index::OffsetIndex;
use crate::log::open_files::FileKey;
use crate::log::partition::{HotBatch, Partition};
use crate::log::verified::{BatchStart, Step, SPACING};

/// A whole batch in ring memory. Readers on other threads take it under a lease at `ring_position` (rule 17).
#[derive(Clone, Copy, Debug)]
pub struct HotSlice {
    pub ring: u32,
    pub ring_position: u64,
    pub piece: Piece,
    pub base: u64,
    pub next: u64,
}

#[derive(Debug)]
pub enum ReadOutcome {
    Hot(Vec<HotSlice>),
    /// In a file, checked before.
    Lent(LentSlice),
    /// The bytes come as an event with the ticket.
    Pending,
    /// Nothing between the offset and the limit yet.
    Empty,
    Failed(ReadError),
}

/// A read from a segment file.
#[derive(Clone, Copy, Debug)]
pub(super) struct FileRead {
    pub partition: u32,
    pub ticket: u64,
    pub offset: u64,
    pub limit: u64,
    pub size_max: usize,
}

/// What a task looks for, and the history by which it judges what it finds.
struct Wanted {
    read: FileRead,
    /// The position behind which nothing is wanted.
    until: u64,
    epochs: LeaderEpochs,
    buffers: ReadBuffers,
}

/// A request that waits until what it needs is in its segment, or until the files are as a cut leaves them.
pub(super) enum Parked {
    Read(FileRead),
    Search(Search),
}

/// The end of a partition as a live reader sees it.
#[derive(Debug)]
pub struct Tail {
    pub log_start: u64,
    pub stable_end: u64,
    /// Below the stable end; none where ring memory has not got the first of them any more.
    pub slices: Vec<HotSlice>,
}

impl Store {
    /// What became stable since a live reader was told last, if it is still in memory. Never goes to a file and asks for no
    /// answer. None: the partition is not served here.
    #[must_use]
    pub fn tail(&self, partition: u32, from: u64, size_max: usize) -> Option<Tail> {
        let state = self.partition(partition).filter(|state| !state.is_leaving && !state.is_damaged())?;
        let (log_start, stable_end) = (state.log_start, state.stable_end());
        let is_new = from >= log_start && from < stable_end;
        let slices = if is_new { self.hot(partition, from, stable_end, size_max) } else { Vec::new() };
        Some(Tail { log_start, stable_end, slices })
    }

    /// Whole batches from the one that holds `offset` on, below `limit`, at most `size_max` bytes. In ring memory, where they cost
    /// none, at least one; from a file a first batch that is larger is answered with its size alone, as memory is the caller's to give.
    pub fn read(&mut self, partition: u32, ticket: u64, offset: u64, limit: u64, size_max: usize) -> ReadOutcome {
        self.read_by(FileRead { partition, ticket, offset, limit, size_max }, Self::begin)
    }

    /// As `read`, for somebody who can send from files: what was checked before may come as a place in one.
    pub fn read_in_place(&mut self, partition: u32, ticket: u64, offset: u64, limit: u64, size_max: usize) -> ReadOutcome {
        self.read_by(FileRead { partition, ticket, offset, limit, size_max }, Self::lend_or_begin)
    }

    fn read_by(&mut self, read: FileRead, from_file: fn(&mut Self, FileRead) -> Option<LentSlice>) -> ReadOutcome {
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
        from_file(self, read).map_or(ReadOutcome::Pending, ReadOutcome::Lent)
    }

    fn begin(&mut self, read: FileRead) -> Option<LentSlice> {
        if !self.follow_scout(read.partition, read.offset, Follower::Read(read)) {
            self.read_file(read);
        }
        None
    }

    fn lend_or_begin(&mut self, read: FileRead) -> Option<LentSlice> {
        match self.lend(&read) {
            Some(Lending::Lent(slice)) => return Some(slice),
            Some(Lending::Holes(key, holes)) => self.mend(read, key, holes),
            None if self.follow_scout(read.partition, read.offset, Follower::ReadInPlace(read)) => {}
            None => self.read_file(read),
        }
        None
    }

    /// The segment that has this offset.
    pub(super) fn key_of(&self, partition: u32, offset: u64) -> Option<FileKey> {
        let state = self.partition(partition)?;
        Some(FileKey { partition, base: state.segments[state.segment_of(offset)?].base })
    }

    /// Up to where somebody who asks from this offset on may read; at most the limit.
    pub(super) fn readable_until(&self, partition: u32, offset: u64, limit: u64) -> Result<u64, ReadError> {
        let served = self.partition(partition).filter(|state| !state.is_leaving);
        let state = served.ok_or(ReadError::UnknownPartition)?;
        if state.is_damaged() {
            return Err(ReadError::Damaged);
        }
        if offset < state.log_start || offset > state.end {
            return Err(ReadError::OutOfRange { log_start: state.log_start, end: state.end });
        }
        Ok(limit.min(state.stable_end()))
    }

    /// What ring memory has of it.
    pub(super) fn hot(&self, partition: u32, offset: u64, limit: u64, size_max: usize) -> Vec<HotSlice> {
        let floor = |ring: u32| self.rings[ring as usize].reader.floor();
        self.partition(partition).map_or_else(Vec::new, |state| hot_slices(state, offset, limit, size_max, floor))
    }

    pub(super) fn read_file(&mut self, read: FileRead) {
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
            return self.read_empty(read.partition, read.ticket, read.offset);
        };
        if let Some((file, Waiter::Read(read))) = self.lease_or_open(key, Waiter::Read(read)) {
            self.start_read(read, key, file);
        }
    }

    fn read_empty(&mut self, partition: u32, ticket: u64, offset: u64) {
        self.events.push(Event::Read { partition, ticket, result: Ok(ReadBytes::none(offset, 0)) });
    }

    /// The bytes of a segment that its file has.
    pub(super) fn written_part(&self, key: FileKey) -> Option<SegmentFile> {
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

    pub(super) fn start_read(&mut self, read: FileRead, key: FileKey, file: FileId) {
        let Some(segment) = self.written_part(key) else {
            self.open_files.release(key);
            return self.read_failed(&read, ReadError::UnknownPartition);
        };
        // So that the next read begins where one can be lent, and this one reads nothing that a scout is to bring.
        let end = self.verified.end_near(key, read.offset, read.limit, read.size_max);
        let BatchStart { offset: limit, position: until } =
            end.unwrap_or(BatchStart { offset: read.limit, position: segment.size });
        let read = FileRead { limit, ..read };
        let is_within = |index: &OffsetIndex| index.has_entry_behind(read.offset as i64);
        let guide = self.guide(key, segment, is_within, move |index| start_at_offset(index, segment, read.offset));
        let files = self.files.clone();
        let epochs = self.live(key.partition).epochs.clone();
        let buffers = self.read_buffers.clone();
        self.tasks.spawn(self.io.as_mut(), async move {
            let wanted = Wanted { read, until, epochs, buffers };
            let look = async |start| read_batches(&files, file, segment, start, &wanted).await;
            let (result, index) = guide.lead(&files, file, segment, look).await;
            Finished::Read { key, read, index, result }
        });
    }

    pub(super) fn read_done(
        &mut self,
        key: FileKey,
        read: FileRead,
        index: Option<OffsetIndex>,
        result: Result<ReadBytes, ReadError>,
    ) {
        self.open_files.release(key);
        self.put_index(key, index);
        if let Ok(bytes) = &result {
            self.note_verified(key, bytes);
        }
        let Some(state) = self.partition(read.partition) else { return self.read_failed(&read, ReadError::UnknownPartition) };
        // Nothing at or behind the offset in this segment: a gap that compaction left. The next one may have it.
        let is_empty = result.as_ref().is_ok_and(|bytes| bytes.size == 0 && bytes.room_wanted == 0);
        let next = state.segments.iter().find(|segment| segment.base > key.base && segment.base < read.limit);
        match (is_empty, next) {
            (true, Some(segment)) => self.read_file(FileRead { offset: segment.base.max(read.offset), ..read }),
            _ => self.events.push(Event::Read { partition: read.partition, ticket: read.ticket, result }),
        }
    }

    /// Each batch was checked; a mark now and then is enough.
    fn note_verified(&mut self, key: FileKey, read: &ReadBytes) {
        let mut steps = VerifiedSteps::default();
        let mut all = None;
        let mut at = 0;
        while let Ok(header) = BatchHeader::parse(&read.bytes()[at..]) {
            let begin = BatchStart { offset: header.base_offset as u64, position: read.at + at as u64 };
            at += header.size as usize;
            let end = BatchStart { offset: header.next_offset() as u64, position: read.at + at as u64 };
            steps.pass(begin, end, at == read.size, |from, to| self.verified.note(key, from, to));
            all.get_or_insert(Step { from: begin, to: end }).to = end;
        }
        if let Some(step) = all {
            self.reader_read(key, step);
        }
    }

    pub(super) fn read_failed(&mut self, read: &FileRead, error: ReadError) {
        self.events.push(Event::Read { partition: read.partition, ticket: read.ticket, result: Err(error) });
    }

    /// Requests bound their number.
    pub(super) fn park(&mut self, partition: u32, parked: Parked) {
        self.parked_reads.entry(partition).or_default().push(parked);
    }

    pub(super) fn retry_parked_reads(&mut self, partition: u32) {
        for parked in self.parked_reads.remove(&partition).unwrap_or_default() {
            match parked {
                Parked::Read(read) => self.read_again(read),
                Parked::Search(search) => self.search(search),
            }
        }
    }

    /// Of what is there now: a cut may have come between.
    fn read_again(&mut self, read: FileRead) {
        match self.readable_until(read.partition, read.offset, read.limit) {
            Ok(limit) if read.offset < limit => self.read_file(FileRead { limit, ..read }),
            Ok(_) => self.read_empty(read.partition, read.ticket, read.offset),
            Err(error) => self.read_failed(&read, error),
        }
    }

    pub(super) fn fail_parked_reads(&mut self, partition: u32, error: &ReadError) {
        for parked in self.parked_reads.remove(&partition).unwrap_or_default() {
            match parked {
                Parked::Read(read) => self.read_failed(&read, error.clone()),
                Parked::Search(search) => self.search_ended(&search, Err(error.clone())),
            }
        }
    }
}

/// Gathers batches that follow each other into steps that are worth a mark.
#[derive(Default)]
pub(super) struct VerifiedSteps {
    from: Option<BatchStart>,
}

impl VerifiedSteps {
    pub fn pass(&mut self, begin: BatchStart, end: BatchStart, is_last: bool, note: impl FnOnce(BatchStart, BatchStart)) {
        let from = *self.from.get_or_insert(begin);
        if is_last || end.position - from.position >= SPACING {
            note(from, end);
            self.from = None;
        }
    }
}

/// The run of batches in ring memory from the one that holds `offset`.
fn hot_slices(state: &Partition, offset: u64, limit: u64, size_max: usize, floor: impl Fn(u32) -> u64) -> Vec<HotSlice> {
    let at = state.hot.partition_point(|hot| hot.next <= offset);
    let Some(first) = state.hot.get(at).filter(|hot| hot.base <= offset) else { return Vec::new() };
    let mut slices: Vec<HotSlice> = Vec::new();
    let mut size = 0;
    let mut expected = first.base;
    for hot in state.hot.range(at..) {
        let is_next = hot.base == expected && hot.next <= limit && hot.ring_position >= floor(hot.ring);
        let fits = slices.is_empty() || size + hot.piece.size() <= size_max;
        if !is_next || !fits {
            break;
        }
        size += hot.piece.size();
        expected = hot.next;
        slices.push(slice_of(hot));
    }
    slices
}

fn slice_of(hot: &HotBatch) -> HotSlice {
    HotSlice { ring: hot.ring, ring_position: hot.ring_position, piece: hot.piece, base: hot.base, next: hot.next }
}

/// Whole, checked batches. A damaged one ends the reply; at its front, it is the reply.
async fn read_batches(
    files: &Files,
    file: FileId,
    segment: SegmentFile,
    start: WalkStart,
    Wanted { read, until, epochs, buffers }: &Wanted,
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
    let count = files.read(file, position, buffer.piece(0, wanted)).await?;
    let (size, next) = whole_prefix(&buffer.bytes()[..count], header.base_offset as u64, read.limit, epochs);
    if size == 0 {
        return Err(ReadError::Corrupt { offset: header.base_offset as u64, segment: segment.base, position });
    }
    Ok(ReadBytes { buffer, size, next, room_wanted: 0, at: position })
}

/// The size of the run of good, contiguous batches below the limit, and the offset behind it.
pub(super) fn whole_prefix(bytes: &[u8], first: u64, limit: u64, epochs: &LeaderEpochs) -> (usize, u64) {
    let mut at = 0;
    let mut next = first;
    while let Ok(header) = BatchHeader::parse(&bytes[at..]) {
        let Some(batch) = bytes.get(at..at + header.size as usize) else { break };
        if !is_in_place(&header, next, epochs) || header.next_offset() as u64 > limit || !walk::is_batch_whole(batch, &header) {
            break;
        }
        at += header.size as usize;
        next = header.next_offset() as u64;
    }
    (at, next)
}

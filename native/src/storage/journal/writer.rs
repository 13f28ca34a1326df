//! The write-ahead journal of one shard. It makes entries of many partitions durable with one sync (group commit).
//!
//! `stage` adds an entry to a group, and each group becomes one numbered journal write. There is no timer. An idle journal writes
//! a group however small it is. While writes are in flight, the next group grows until they complete, or until it is large enough
//! to join them (`may_submit`). So the writes get larger as the load rises.
//!
//! ```text
//!   stage(entry, payload, tag) ─► group ─► write 41 in flight ─┐
//!                                 group ─► write 42 in flight ─┼─► complete, in any order
//!                                                              └─► acknowledged in number order: tags
//! ```
//! Say write 42 completes before 41. Its entries must still wait, because recovery stops at the first incomplete write: a crash
//! that tears 41 also loses 42 (durability.md rules 3 and 4). docs/internals/storage.md walks through that crash.
//!
//! A *tag* is the caller's value for an entry, which `next_acknowledged` returns once the entry is durable. Payloads stay in the
//! caller's memory, which must remain pinned until then. The journal runs on the shard thread, and owns its file and its buffers.
//!
//! A *direct append* writes a partition's batches straight to their segment and syncs it, so that the journal write holds only
//! their positions and headers. That write is durable once both have completed. A *standing backlog* (`is_backlogged`) means that
//! the drive's bandwidth has been the limit for much of the recent time.

use super::entry::{Entry, EntryKind};
use super::group::Group;
use super::header::{Incarnation, JournalWriteHeader, encode_header, entries_end};
use super::space::{JOURNAL_START, JournalSpace};
use super::write_memory::{WriteBuffer, WriteMemory};
use crate::io::{AlignedBuffer, BLOCK_SIZE, FileId, Instant, Io, IoError, IoResult, Op, SharedSlice, Token};
use crate::latency_histogram::LatencyHistogram;
use crate::storage::types::Sequence;
use std::collections::VecDeque;
use std::time::Duration;

#[derive(Clone, Copy, Debug)]
pub struct JournalConfig {
    /// Maximum size of the journal file.
    pub size_max: u64,
    /// A checkpoint is due when replay would have to read more than this.
    pub replay_size_max: u64,
    /// The file grows in pre-written steps of this size.
    pub step: u64,
    /// Maximum number of writes in flight (rule 24: two to four).
    pub depth: usize,
    /// Maximum size of one write including its header, unless a single batch is larger.
    pub write_size_max: usize,
    /// While writes are in flight, the next one waits until it reaches this size or the size of the largest of them, or
    /// until they complete.
    pub gather_size_min: usize,
}

impl Default for JournalConfig {
    fn default() -> Self {
        Self {
            size_max: 512 << 20,
            replay_size_max: 128 << 20,
            step: 16 << 20,
            depth: 3,
            write_size_max: 8 << 20,
            gather_size_min: 128 << 10,
        }
    }
}

/// Counters for benchmarks and metrics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct JournalCounters {
    pub writes: u64,
    pub entries: u64,
    pub bytes: u64,
    /// Direct appends, and the bytes of batches that they took to their segments instead.
    pub direct_appends: u64,
    pub direct_append_bytes: u64,
    pub extensions: u64,
}

/// The journal's unacknowledged bytes, and when its oldest write in flight was submitted.
#[derive(Clone, Copy)]
pub struct JournalLoad {
    pub size: usize,
    pub submitted_ms: u64,
}

struct JournalWrite<T> {
    number: u64,
    tags: Vec<T>,
    has_entries: bool,
    memory: WriteBuffer,
    size: u64,
    /// The part that goes to the journal file is written and synced.
    is_complete: bool,
    /// Number of direct appends that this write is still waiting for.
    pending_direct_appends: usize,
    has_direct_appends: bool,

    /// Total size of the group, including direct appends.
    gathered_size: usize,
    is_exclusive: bool,
    submitted: Instant,
    /// The submission time on the store's clock, which the simulator controls.
    submitted_ms: u64,
}

impl<T> JournalWrite<T> {
    fn is_durable(&self) -> bool {
        self.is_complete && self.pending_direct_appends == 0
    }
}

/// The memory of a journal write, before its header is encoded.
struct Gathered {
    memory: WriteBuffer,
    /// The slices to write, including the space for the header.
    slices: Vec<SharedSlice>,
    payload_positions: Vec<u32>,
}

enum Extension {
    Idle,
    Allocating,
    /// This many bytes of the extension are written. The last write syncs all of them.
    Writing(u64),
    /// The device had no space. The journal keeps its current size until the next checkpoint.
    NoSpace,
}

pub struct Journal<T> {
    config: JournalConfig,
    file: FileId,
    incarnation: Incarnation,
    space: JournalSpace,
    sequence_next: Sequence,
    groups: VecDeque<Group<T>>,
    in_flight: VecDeque<JournalWrite<T>>,
    /// The highest write number such that it and all earlier writes are durable.
    durable: u64,
    /// The highest durable write that has entries, and the highest such write that a later header has recorded as durable.
    durable_with_entries: u64,
    marked_durable: u64,
    acknowledged: VecDeque<T>,
    /// An empty group that reuses an earlier group's allocations, so that the next group avoids reallocations and page faults.
    spare: Group<T>,
    failed: Option<IoError>,
    extension: Extension,
    zeros: Option<AlignedBuffer>,
    memory: WriteMemory,
    token_base: Token,
    /// Since when writes have been in flight without a break, and the length of all earlier such periods.
    busy_since: Option<Instant>,
    busy_time: Duration,
    last_submitted_ms: u64,
    pub counters: JournalCounters,
    /// Latency from submitting a write to acknowledging it. Writes without entries are excluded because nothing waits for them.
    pub times: LatencyHistogram,
}

/// Where a journal starts writing: at the end of recovery, or at the start of a new file.
pub struct JournalStart {
    pub file: FileId,
    pub incarnation: Incarnation,
    pub position: u64,
    pub number: u64,
    pub sequence_next: Sequence,
    pub written_end: u64,
}

/// Size of each zero-filling write when the journal grows.
const ZEROS_SIZE: u64 = 64 << 10;
const EXTENSION: u64 = 0;
/// Largest capacity kept for reuse: the most batches one request can have, about one megabyte.
const SPARE_ENTRIES_MAX: usize = 4096;

impl<T> Journal<T> {
    /// The journal's I/O tokens are `token_base` plus the write number, or plus zero for file extension.
    #[must_use]
    pub fn new(config: JournalConfig, start: &JournalStart, token_base: Token) -> Self {
        assert!(start.number > 0, "journal write numbers must start at 1: 0 is the token for file extension");
        // The journal is written in whole blocks. A group must fit in the current file, whether or not the file ever grows.
        let size_max = config.size_max / BLOCK_SIZE as u64 * BLOCK_SIZE as u64;
        let write_size_max = config.write_size_max.min((start.written_end - JOURNAL_START) as usize);
        Self {
            config: JournalConfig { size_max, write_size_max, ..config },
            file: start.file,
            incarnation: start.incarnation,
            space: JournalSpace::new(start.position, start.number, start.written_end),
            sequence_next: start.sequence_next,
            groups: VecDeque::new(),
            in_flight: VecDeque::new(),
            durable: start.number - 1,
            durable_with_entries: start.number - 1,
            marked_durable: start.number - 1,
            acknowledged: VecDeque::new(),
            spare: Group::default(),
            failed: None,
            extension: Extension::Idle,
            zeros: None,
            memory: WriteMemory::new(config.depth, config.size_max),
            token_base,
            busy_since: None,
            last_submitted_ms: 0,
            busy_time: Duration::ZERO,
            counters: JournalCounters::default(),
            times: LatencyHistogram::new(Vec::new()),
        }
    }

    /// Queues an entry and returns its newly assigned sequence. The payload must not be modified until the tag is returned.
    pub fn stage(&mut self, mut entry: Entry, payload: Option<SharedSlice>, tag: T) -> Sequence {
        let sequence = self.sequence_next;
        self.sequence_next = sequence.next();
        entry.sequence = sequence;
        let payload_size = payload.as_ref().map_or(0, SharedSlice::size);
        assert!(payload.is_none() || payload_size == entry.size as usize, "an entry must state the size of its batch");
        if !self.groups.back().is_some_and(|group| group.has_capacity(payload_size, self.config.write_size_max)) {
            if let Some(group) = self.groups.back_mut() {
                group.is_closed = true;
            }
            self.groups.push_back(std::mem::take(&mut self.spare));
        }
        self.groups.back_mut().expect("a group was just added").add(entry, payload, tag);
        sequence
    }

    /// Takes the next group that is ready. The caller must submit it immediately, but may first turn some of its batches
    /// into direct appends. Under a standing backlog, one write is in flight at a time, so that each partition's share of the
    /// next one grows as large as it can.
    pub fn next_due(&mut self, is_backlogged: bool) -> Option<Group<T>> {
        let may_submit = self.failed.is_none() && self.may_submit() && (self.in_flight.is_empty() || !is_backlogged);
        let size = self.groups.front().filter(|_| may_submit)?.size() as u64;
        self.space.position_for(size)?;
        self.groups.pop_front()
    }

    /// Bytes that are queued or in flight, including direct appends.
    #[must_use]
    pub fn unacknowledged_size(&self) -> usize {
        self.groups.iter().map(Group::payload_size).chain(self.in_flight.iter().map(|write| write.gathered_size)).sum()
    }

    /// `None` if the journal is idle. While it waits for space, its last write counts as still in flight.
    #[must_use]
    pub fn load(&self) -> Option<JournalLoad> {
        let submitted_ms = self.in_flight.front().map_or(self.last_submitted_ms, |oldest| oldest.submitted_ms);
        (!self.is_idle()).then(|| JournalLoad { size: self.unacknowledged_size(), submitted_ms })
    }

    /// Total time so far during which at least one write was in flight.
    #[must_use]
    pub fn busy_time(&self) -> Duration {
        self.busy_time + self.busy_since.map_or(Duration::ZERO, |since| since.elapsed())
    }

    /// Whether a write is in flight on a journal that has not failed, so that the caller can wait for its completion.
    #[must_use]
    pub fn has_write_in_flight(&self) -> bool {
        self.failed.is_none() && !self.in_flight.is_empty()
    }

    fn may_submit(&self) -> bool {
        let Some(group) = self.groups.front() else { return false };
        if self.in_flight.is_empty() {
            return true;
        }
        // A write is *exclusive* if its single batch makes it larger than `write_size_max`. It is never in flight together with
        // another. Recovery searches past the last intact write as far as the bytes that can be in flight, and this keeps that
        // distance small (rule 6).
        if self.is_exclusive(group) || self.in_flight.iter().any(|write| write.is_exclusive) {
            return false;
        }
        // Direct appends get cheaper as they get larger, so everything that arrives while one is in flight goes into a
        // single next write. That write also records its predecessor as durable, so recovery has to verify segments only for
        // the last write.
        if self.in_flight.iter().any(|write| write.has_direct_appends) {
            return false;
        }
        // While a write is in flight, wait for more entries, but only up to that write's size. If few batches arrive, and
        // one at a time, waiting longer would only serialize them.
        let largest_in_flight = self.in_flight.iter().map(|write| write.gathered_size).max().unwrap_or(0);
        let is_large_enough = group.is_closed || group.size() >= largest_in_flight.min(self.config.gather_size_min);
        self.in_flight.len() < self.config.depth && is_large_enough
    }

    fn is_exclusive(&self, group: &Group<T>) -> bool {
        group.size() > self.config.write_size_max
    }

    /// Submits a group and returns its write number. Call it before `Io::flush`. The write becomes durable only when
    /// `pending_direct_appends` direct appends have completed as well.
    pub fn submit(&mut self, io: &mut dyn Io, mut group: Group<T>, pending_direct_appends: usize, now_ms: u64) -> u64 {
        assert!(self.failed.is_none(), "nothing is written to a journal that has failed (rule 9)");
        let is_exclusive = self.is_exclusive(&group);
        assert!(self.in_flight.is_empty() || !is_exclusive, "an oversize write must be alone in flight (rule 6)");
        let gathered_size = group.size() + group.direct_append_size;
        let header_size = group.header_size();
        let extent = self.space.allocate(group.size() as u64).expect("journal space was checked before submitting");
        assert_eq!(extent.number, self.durable + 1 + self.in_flight.len() as u64, "journal write numbers must have no gaps");
        let Gathered { mut memory, slices, payload_positions } = self.gather(&group);
        debug_assert!(group.entries.is_sorted_by(|a, b| a.sequence.next() == b.sequence), "sequences must have no gaps");
        debug_assert_eq!(
            slices.iter().map(|slice| slice.size() as u64).sum::<u64>(),
            extent.size,
            "a write must fill its extent"
        );
        let batches = group.entries.iter_mut().filter(|entry| entry.kind == EntryKind::Batch);
        for (entry, position) in batches.zip(payload_positions) {
            entry.payload_position = position;
        }
        let header = JournalWriteHeader {
            incarnation: self.incarnation,
            position: extent.position,
            number: extent.number,
            durable: self.durable,
            size: extent.size,
            entry_count: group.entries.len() as u32,
        };
        encode_header(&header, &group.entries, &mut self.memory.bytes_mut(&mut memory)[..header_size]);
        self.marked_durable = self.durable_with_entries;
        self.counters.writes += 1;
        self.counters.entries += group.entries.len() as u64;
        self.counters.bytes += extent.size;
        self.counters.direct_appends += pending_direct_appends as u64;
        self.counters.direct_append_bytes += group.direct_append_size as u64;
        self.busy_since.get_or_insert_with(Instant::now);
        self.last_submitted_ms = now_ms;
        let op = Op::Write { file: self.file, position: extent.position, slices, is_durable: true };
        io.submit(self.token_base + extent.number, op);
        self.in_flight.push_back(JournalWrite {
            number: extent.number,
            has_entries: !group.entries.is_empty(),
            tags: group.tags,
            memory,
            size: extent.size,
            is_complete: false,
            pending_direct_appends,
            has_direct_appends: pending_direct_appends > 0,

            gathered_size,
            is_exclusive,
            submitted: Instant::now(),
            submitted_ms: now_ms,
        });
        recycle(group.entries, &mut self.spare.entries);
        extent.number
    }

    /// Assembles the write's memory. A small write is copied entirely. A large one refers to the batches where they are, and
    /// copies only the blocks that they share with unrelated bytes.
    fn gather(&mut self, group: &Group<T>) -> Gathered {
        if group.is_packed() { self.pack(group) } else { self.gather_in_place(group) }
    }

    fn pack(&mut self, group: &Group<T>) -> Gathered {
        let mut memory = self.memory.slot();
        let out = &mut self.memory.bytes_mut(&mut memory)[..group.size()];
        let payload_positions = group.gather.pack(entries_end(group.entries.len()), out);
        let slices = vec![self.memory.slice(&memory, 0, group.size())];
        Gathered { memory, slices, payload_positions }
    }

    fn gather_in_place(&mut self, group: &Group<T>) -> Gathered {
        let header_size = group.header_size();
        let edges_size = group.gather.edge_block_count() * BLOCK_SIZE;
        let mut buffer = self.memory.buffer(header_size + edges_size);
        buffer.bytes_mut()[entries_end(group.entries.len())..header_size].fill(0);
        let mut slices = Vec::with_capacity(1 + group.gather.slice_count_max());
        slices.push(buffer.io_slice(0, header_size));
        let payload_positions = group.gather.plan(header_size, &mut buffer, header_size, &mut slices);
        Gathered { memory: WriteBuffer::Buffer(buffer), slices, payload_positions }
    }

    /// Handles an I/O completion for this journal. A failure is permanent: nothing is acknowledged after it (rule 9).
    pub fn complete(&mut self, io: &mut dyn Io, token: Token, result: IoResult<u64>) {
        let number = token - self.token_base;
        if number == EXTENSION {
            self.on_extension_io(io, result);
            return;
        }
        let write = self.in_flight.iter_mut().find(|write| write.number == number).expect("the journal write must be in flight");
        assert!(!write.is_complete, "a journal write completes only once");
        match result {
            Ok(count) if count == write.size => write.is_complete = true,
            Ok(_) => self.fail(IoError::SHORT_WRITE),
            Err(error) => self.fail(error),
        }
        self.acknowledge();
    }

    /// Handles the completion of one direct append of write `number`. If it failed, the journal write fails too.
    pub fn complete_direct_append(&mut self, number: u64, result: IoResult<()>) {
        let write = self.in_flight.iter_mut().find(|write| write.number == number).expect("the journal write must be in flight");
        assert!(write.pending_direct_appends > 0, "the journal write has no direct append in flight");
        match result {
            Ok(()) => write.pending_direct_appends -= 1,
            Err(error) => self.fail(error),
        }
        self.acknowledge();
    }

    fn fail(&mut self, error: IoError) {
        self.failed.get_or_insert(error);
    }

    /// Acknowledges durable writes in number order, and none after a failure (rule 3).
    fn acknowledge(&mut self) {
        while self.failed.is_none() && self.in_flight.front().is_some_and(JournalWrite::is_durable) {
            let write = self.in_flight.pop_front().expect("the queue is not empty");
            assert_eq!(write.number, self.durable + 1, "journal writes must be acknowledged in order");
            self.durable = write.number;
            if write.has_entries {
                self.durable_with_entries = write.number;
                self.times.observe(write.submitted.elapsed().as_secs_f64());
            }
            if self.acknowledged.is_empty() {
                let drained = std::mem::replace(&mut self.acknowledged, write.tags.into());
                recycle(drained.into(), &mut self.spare.tags);
            } else {
                self.acknowledged.extend(write.tags);
            }
            self.memory.release(write.memory);
        }
        if let Some(since) = self.busy_since.take_if(|_| self.in_flight.is_empty() || self.failed.is_some()) {
            self.busy_time += since.elapsed();
        }
    }

    /// Takes the tag of the next durable entry, in journal order.
    pub fn next_acknowledged(&mut self) -> Option<T> {
        self.acknowledged.pop_front()
    }

    /// Peeks at the acknowledged tag `count` positions ahead.
    pub fn peek_acknowledged(&self, count: usize) -> Option<&T> {
        self.acknowledged.get(count)
    }

    /// All tags that have not been returned yet, in entry order.
    pub fn pending(&self) -> impl Iterator<Item = &T> {
        let in_flight = self.in_flight.iter().flat_map(|write| &write.tags);
        self.acknowledged.iter().chain(in_flight).chain(self.groups.iter().flat_map(|group| &group.tags))
    }

    /// Writes a commit marker: an empty journal write whose header records the last write as durable (rule 6). Nothing waits
    /// for it.
    pub fn write_commit_marker(&mut self, io: &mut dyn Io, now_ms: u64) {
        if self.needs_commit_marker() {
            self.submit(io, Group::default(), 0, now_ms);
        }
    }

    /// Whether a commit marker is due: nothing is in flight, no header records the last write with entries as durable, and there
    /// is space.
    #[must_use]
    pub fn needs_commit_marker(&self) -> bool {
        let is_new = self.in_flight.is_empty() && self.failed.is_none() && self.durable_with_entries > self.marked_durable;
        is_new && self.space.position_for(Group::<T>::default().size() as u64).is_some()
    }

    /// Grows the file ahead of need, by filling one more step with zeros. Normally that starts when less than half of the file is
    /// free. Under a standing backlog the zeros take bandwidth from the records, so it starts only when less than half a step is
    /// free.
    pub fn extend(&mut self, io: &mut dyn Io, is_backlogged: bool) {
        let free_size_min = if is_backlogged { self.config.step.min(self.space.written_end) } else { self.space.written_end } / 2;
        let is_due = self.is_starved() || self.space.live_size() + free_size_min > self.space.written_end;
        if !matches!(self.extension, Extension::Idle) || !is_due || self.space.written_end >= self.config.size_max {
            return;
        }
        let size = self.extension_size();
        io.submit(self.token_base + EXTENSION, Op::Allocate { file: self.file, position: self.space.written_end, size });
        self.extension = Extension::Allocating;
    }

    fn extension_size(&self) -> u64 {
        self.config.step.min(self.config.size_max - self.space.written_end)
    }

    fn on_extension_io(&mut self, io: &mut dyn Io, result: IoResult<u64>) {
        let size = self.extension_size();
        self.extension = match (&self.extension, result) {
            (Extension::Allocating, Ok(_)) => self.write_zeros(io, 0),
            (Extension::Writing(done), Ok(count)) if count == zeros_size(*done, size) && done + count < size => {
                let done = done + count;
                self.write_zeros(io, done)
            }
            (Extension::Writing(done), Ok(count)) if done + count == size => {
                self.space.written_end += size;
                self.counters.extensions += 1;
                Extension::Idle
            }
            // A full device is harmless here, because writes continue in the existing region.
            (_, Ok(_)) => Extension::NoSpace,
            (_, Err(error)) => {
                // The failed sync may have covered the pages of an in-flight journal write. The kernel now treats those
                // pages as clean, so that write's own sync would wrongly report them as durable.
                if !error.is_no_space() {
                    self.fail(error);
                }
                Extension::NoSpace
            }
        };
        if !matches!(self.extension, Extension::Writing(_)) {
            self.zeros = None;
        }
    }

    /// Zero-fills in small writes, because journal writes share the device.
    fn write_zeros(&mut self, io: &mut dyn Io, done: u64) -> Extension {
        let left = self.extension_size() - done;
        let size = zeros_size(done, self.extension_size());
        let zeros = self.zeros.get_or_insert_with(|| AlignedBuffer::new(ZEROS_SIZE as usize));
        let slices = vec![zeros.io_slice(0, size as usize)];
        let position = self.space.written_end + done;
        io.submit(self.token_base + EXTENSION, Op::Write { file: self.file, position, slices, is_durable: size == left });
        Extension::Writing(done)
    }

    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.groups.is_empty() && self.in_flight.is_empty()
    }

    #[must_use]
    pub fn failed(&self) -> Option<IoError> {
        self.failed
    }

    /// The highest write number such that it and all earlier writes are durable.
    #[must_use]
    pub fn durable(&self) -> u64 {
        self.durable
    }

    #[must_use]
    pub fn sequence_next(&self) -> Sequence {
        self.sequence_next
    }

    /// Where replay would start if all writes up to `number` were in the segments.
    #[must_use]
    pub fn replay_start_after(&self, number: u64) -> (u64, u64) {
        assert!(number <= self.durable, "a checkpoint must cover only durable journal writes");
        self.space.replay_start_after(number)
    }

    /// Frees the writes up to `number`. Call it only after a checkpoint that no longer needs them is durable.
    pub fn free_through(&mut self, number: u64) {
        assert!(number <= self.durable, "only durable journal writes may be freed");
        self.space.free_through(number);
        if matches!(self.extension, Extension::NoSpace) {
            self.extension = Extension::Idle;
        }
    }

    #[must_use]
    pub fn live_size(&self) -> u64 {
        self.space.live_size()
    }

    /// The fraction of the journal's capacity that replay would need, or 1 while a write is waiting for space.
    #[must_use]
    pub fn used_share(&self) -> f64 {
        if self.is_starved() {
            return 1.0;
        }
        self.live_size() as f64 / self.capacity() as f64
    }

    /// The journal's capacity. It is below the configured maximum if the device had no space to extend the file.
    fn capacity(&self) -> u64 {
        if matches!(self.extension, Extension::NoSpace) { self.space.written_end } else { self.config.size_max }
    }

    /// Whether a write is waiting for space. Only a checkpoint or an in-flight extension can unblock it.
    #[must_use]
    pub fn is_starved(&self) -> bool {
        self.groups.front().is_some_and(|group| self.space.position_for(group.size() as u64).is_none())
    }

    /// Whether more than half of the capacity is in use, replay would exceed its size limit, or a write is blocked on space.
    #[must_use]
    pub fn wants_checkpoint(&self, replay_size_max: u64) -> bool {
        let is_extending = matches!(self.extension, Extension::Allocating | Extension::Writing(_));
        self.space.live_size() > self.config.replay_size_max.min(replay_size_max).min(self.capacity() / 2)
            || (self.is_starved() && (!is_extending || self.space.has_wrapped()))
    }

    /// See `Store::check_invariants`.
    pub fn check_invariants(&self) {
        assert!(
            self.marked_durable <= self.durable_with_entries && self.durable_with_entries <= self.durable,
            "a write must be durable before it is marked"
        );
        let numbers = self.in_flight.iter().map(|write| write.number);
        assert!(numbers.eq(self.durable + 1..self.space.number_next()), "every write after the durable one must be in flight");
        self.space.check_invariants();
    }
}

/// Keeps the larger of the two allocations as the spare, unless it is too large to keep unused.
fn recycle<T>(mut used: Vec<T>, spare: &mut Vec<T>) {
    if (spare.capacity()..=SPARE_ENTRIES_MAX).contains(&used.capacity()) {
        used.clear();
        *spare = used;
    }
}

/// Size of the next zero-filling write, when `done` bytes of an extension of `size` bytes are written.
fn zeros_size(done: u64, size: u64) -> u64 {
    ZEROS_SIZE.min(size - done)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_blocked_write_waits_for_an_extension_only_if_the_journal_has_not_wrapped() {
        let block = BLOCK_SIZE as u64;
        let start = JournalStart {
            file: FileId(0),
            incarnation: Incarnation::default(),
            position: JOURNAL_START,
            number: 1,
            sequence_next: Sequence(1),
            written_end: JOURNAL_START + 8 * block,
        };
        let mut journal = Journal::<()>::new(JournalConfig::default(), &start, 0);
        journal.groups.push_back(Group::default());
        journal.extension = Extension::Allocating;
        while journal.space.allocate(block).is_some() {}
        assert!(journal.is_starved() && !journal.wants_checkpoint(u64::MAX));

        journal.space.free_through(4);
        while journal.space.allocate(block).is_some() {}
        journal.space.written_end += 8 * block;
        assert!(journal.is_starved(), "the longer file does not help");
        assert!(journal.wants_checkpoint(u64::MAX));
    }
}

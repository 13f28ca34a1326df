//! The journal of one shard: gathers entries into commits, keeps several in flight, acknowledges them in order.
//!
//! ```text
//!   stage(entry, payload, tag) ─► group ─► commit n   in flight ─┐
//!                                 group ─► commit n+1 in flight ─┼─► complete, in any order
//!                                                                └─► acknowledged in order of their numbers: tags
//! ```
//! Lives on: the shard's thread. Owns: its file, the commit buffers. Memory of the payloads is the ring's, kept by the
//! owner of the tags until they come back.

use super::commit_memory::{CommitMemory, Lent};
use super::entry::{Entry, EntryKind};
use super::group::Group;
use super::header::{encode_header, entries_end, CommitHeader, Incarnation};
use super::space::{Space, JOURNAL_START};
use crate::io::{AlignedBuffer, FileId, Io, IoError, IoResult, Op, Piece, SyncMethod, Token, BLOCK_SIZE};
use crate::times::Times;
use std::collections::VecDeque;
use std::time::Instant;

#[derive(Clone, Copy, Debug)]
pub struct JournalConfig {
    /// The size the file may grow to.
    pub size_max: u64,
    /// A checkpoint is due when a replay would read more than this.
    pub replay_size_max: u64,
    /// It grows by this much, pre-written.
    pub step: u64,
    /// Commits in flight at most (rule 24: two to four).
    pub depth: usize,
    pub sync: SyncMethod,
    /// Of one commit at most, header included, unless a single batch is larger.
    pub commit_size_max: usize,
    /// With commits in flight, a further one waits until it has this much, or as much as one of them, or one completes.
    pub gather_size_min: usize,
}

impl Default for JournalConfig {
    fn default() -> Self {
        Self {
            size_max: 512 << 20,
            replay_size_max: 128 << 20,
            step: 16 << 20,
            depth: 3,
            sync: SyncMethod::Linked,
            commit_size_max: 8 << 20,
            gather_size_min: 128 << 10,
        }
    }
}

/// Counted, for the bench and the metrics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct JournalCounters {
    pub commits: u64,
    pub entries: u64,
    pub bytes: u64,
    pub bytes_copied: u64,
    pub extensions: u64,
}

struct InFlight<T> {
    number: u64,
    tags: Vec<T>,
    has_entries: bool,
    memory: Lent,
    size: u64,
    /// Written and synced, as far as it is in the journal.
    is_complete: bool,
    /// Writes to segments that it waits for.
    deposits: usize,
    has_deposits: bool,
    _notes: Option<AlignedBuffer>,
    /// What it had gathered, deposits included.
    gathered_size: usize,
    is_exclusive: bool,
    submitted: Instant,
}

impl<T> InFlight<T> {
    fn is_durable(&self) -> bool {
        self.is_complete && self.deposits == 0
    }
}

/// A commit's bytes, but for the header.
struct Gathered {
    memory: Lent,
    /// The header's place included.
    pieces: Vec<Piece>,
    payload_positions: Vec<u32>,
}

enum Extension {
    Idle,
    Allocating,
    /// So many of its bytes are written; the write of the last ones syncs them all.
    Writing(u64),
    /// The device had no room for more: until the next checkpoint the journal stays as large as it is.
    Refused,
}

pub struct Journal<T> {
    config: JournalConfig,
    file: FileId,
    incarnation: Incarnation,
    space: Space,
    sequence_next: u64,
    groups: VecDeque<Group<T>>,
    in_flight: VecDeque<InFlight<T>>,
    /// The highest commit that, with all before it, is complete.
    durable: u64,
    /// The highest commit with entries among them, and the highest that a later header has called durable.
    durable_with_entries: u64,
    witnessed: u64,
    acknowledged: VecDeque<T>,
    /// Empty, with the memory of one before it: the next group does not grow piece by piece, into pages that the system has to give.
    spare: Group<T>,
    failed: Option<IoError>,
    extension: Extension,
    zeros: Option<AlignedBuffer>,
    memory: CommitMemory,
    token_base: Token,
    pub counters: JournalCounters,
    /// From the submission of a commit until it is acknowledged. Nobody waits for one without entries.
    pub times: Times,
}

/// Where a journal continues: the end of recovery, or a fresh file.
pub struct JournalStart {
    pub file: FileId,
    pub incarnation: Incarnation,
    pub position: u64,
    pub number: u64,
    pub sequence_next: u64,
    pub written_end: u64,
}

/// Written at a time when the journal grows.
const ZEROS_SIZE: u64 = 64 << 10;
const EXTENSION: u64 = 0;
/// As many as one request may have batches: about a megabyte.
const SPARE_ENTRIES_MAX: usize = 4096;

impl<T> Journal<T> {
    /// Tokens of this journal are `token_base` plus a commit number, or plus zero for its extension.
    #[must_use]
    pub fn new(config: JournalConfig, start: &JournalStart, token_base: Token) -> Self {
        assert!(start.number > 0, "commit numbers begin at 1: zero is the extension's token");
        // Whole blocks are what it can be written in. What is gathered fits into what there is, whether it ever grows or not.
        let size_max = config.size_max / BLOCK_SIZE as u64 * BLOCK_SIZE as u64;
        let commit_size_max = config.commit_size_max.min((start.written_end - JOURNAL_START) as usize);
        Self {
            config: JournalConfig { size_max, commit_size_max, ..config },
            file: start.file,
            incarnation: start.incarnation,
            space: Space::new(start.position, start.number, start.written_end),
            sequence_next: start.sequence_next,
            groups: VecDeque::new(),
            in_flight: VecDeque::new(),
            durable: start.number - 1,
            durable_with_entries: start.number - 1,
            witnessed: start.number - 1,
            acknowledged: VecDeque::new(),
            spare: Group::default(),
            failed: None,
            extension: Extension::Idle,
            zeros: None,
            memory: CommitMemory::new(config.depth),
            token_base,
            counters: JournalCounters::default(),
            times: Times::new(Vec::new()),
        }
    }

    /// Lists an entry; its sequence is given here. The payload stays untouched until the tag comes back.
    pub fn stage(&mut self, entry: Entry, payload: Option<Piece>, tag: T) -> u64 {
        self.list(entry, payload, 0, tag)
    }

    /// As `stage`; `lead` bytes before the batch stay untouched with it.
    pub fn stage_batch(&mut self, entry: Entry, batch: Piece, lead: usize, tag: T) -> u64 {
        self.list(entry, Some(batch), lead, tag)
    }

    fn list(&mut self, mut entry: Entry, payload: Option<Piece>, lead: usize, tag: T) -> u64 {
        let sequence = self.sequence_next;
        self.sequence_next += 1;
        entry.sequence = sequence;
        let payload_size = payload.map_or(0, Piece::size);
        if !self.groups.back().is_some_and(|group| group.has_room(payload_size, self.config.commit_size_max)) {
            if let Some(group) = self.groups.back_mut() {
                group.is_closed = true;
            }
            self.groups.push_back(std::mem::take(&mut self.spare));
        }
        self.groups.back_mut().expect("just made").add(entry, payload, lead, tag);
        sequence
    }

    /// What may go now, to be submitted at once: whoever asks may take batches out of it that he writes to their segments.
    pub fn next_due(&mut self) -> Option<Group<T>> {
        let may_submit = self.failed.is_none() && self.may_submit();
        let size = self.groups.front().filter(|_| may_submit)?.size() as u64;
        self.space.room_for(size)?;
        self.groups.pop_front()
    }

    fn may_submit(&self) -> bool {
        let Some(group) = self.groups.front() else { return false };
        if self.in_flight.is_empty() {
            return true;
        }
        // A commit larger than the usual limit travels alone: recovery's search window stays small (rule 6).
        if self.is_exclusive(group) || self.in_flight.iter().any(|commit| commit.is_exclusive) {
            return false;
        }
        // The more a commit writes to each segment, the less it costs: behind one that does, all that comes meanwhile is one commit. And that
        // one says that it was durable, so that recovery has to look into segments for none but the last.
        if self.in_flight.iter().any(|commit| commit.has_deposits) {
            return false;
        }
        // A commit waits for company while one is under way, but not for more than that one had: where few batches
        // come, each at its time, waiting would only serialise them.
        let company = self.in_flight.iter().map(|commit| commit.gathered_size).max().unwrap_or(0);
        let is_worth_it = group.is_closed || group.size() >= company.min(self.config.gather_size_min);
        self.in_flight.len() < self.config.depth && is_worth_it
    }

    fn is_exclusive(&self, group: &Group<T>) -> bool {
        group.size() > self.config.commit_size_max
    }

    /// Before the Io's flush. The commit counts when so many deposits are made as well; its number.
    pub fn submit(&mut self, io: &mut dyn Io, mut group: Group<T>, deposits: usize) -> u64 {
        let is_exclusive = self.is_exclusive(&group);
        let gathered_size = group.size() + group.deposited_size;
        let header_size = group.header_size();
        let place = self.space.take(group.size() as u64).expect("room was checked");
        let Gathered { mut memory, pieces, payload_positions } = self.gather(&group);
        let batches = group.entries.iter_mut().filter(|entry| entry.kind == EntryKind::Batch);
        for (entry, position) in batches.zip(payload_positions) {
            entry.payload_position = position;
        }
        let header = CommitHeader {
            incarnation: self.incarnation,
            position: place.position,
            number: place.number,
            durable: self.durable,
            size: place.size,
            entry_count: group.entries.len() as u32,
        };
        encode_header(&header, &group.entries, &mut self.memory.bytes_mut(&mut memory)[..header_size]);
        self.witnessed = self.durable_with_entries;
        self.counters.commits += 1;
        self.counters.entries += group.entries.len() as u64;
        self.counters.bytes += place.size;
        let op = Op::Write { file: self.file, position: place.position, pieces, durable: Some(self.config.sync) };
        io.submit(self.token_base + place.number, op);
        self.in_flight.push_back(InFlight {
            number: place.number,
            has_entries: !group.entries.is_empty(),
            tags: group.tags,
            memory,
            size: place.size,
            is_complete: false,
            deposits,
            has_deposits: deposits > 0,
            _notes: group.notes,
            gathered_size,
            is_exclusive,
            submitted: Instant::now(),
        });
        keep_memory(group.entries, &mut self.spare.entries);
        place.number
    }

    /// A small commit is copied as a whole, of a large one only the edges.
    fn gather(&mut self, group: &Group<T>) -> Gathered {
        if group.is_packed() {
            self.pack(group)
        } else {
            self.gather_in_place(group)
        }
    }

    fn pack(&mut self, group: &Group<T>) -> Gathered {
        let mut memory = self.memory.slot();
        let out = &mut self.memory.bytes_mut(&mut memory)[..group.size()];
        let payload_positions = group.gather.pack(entries_end(group.entries.len()), out);
        self.counters.bytes_copied += group.gather.payload_size() as u64;
        let pieces = vec![self.memory.piece(&memory, 0, group.size())];
        Gathered { memory, pieces, payload_positions }
    }

    fn gather_in_place(&mut self, group: &Group<T>) -> Gathered {
        let header_size = group.header_size();
        let edges_size = group.gather.edge_block_count() * BLOCK_SIZE;
        let mut buffer = self.memory.buffer(header_size + edges_size);
        buffer.bytes_mut()[entries_end(group.entries.len())..header_size].fill(0);
        let mut pieces = Vec::with_capacity(1 + group.gather.piece_bound());
        pieces.push(buffer.piece(0, header_size));
        let payload_positions = group.gather.plan(header_size, &mut buffer, header_size, &mut pieces);
        self.counters.bytes_copied += edges_size as u64;
        Gathered { memory: Lent::Buffer(buffer), pieces, payload_positions }
    }

    /// A write of this journal completed. Failure is final: nothing is acknowledged any more (rule 9).
    pub fn complete(&mut self, io: &mut dyn Io, token: Token, result: IoResult<u64>) {
        let number = token - self.token_base;
        if number == EXTENSION {
            self.extended(io, result);
            return;
        }
        let commit = self.in_flight.iter_mut().find(|commit| commit.number == number).expect("a commit in flight");
        match result {
            Ok(count) if count == commit.size => commit.is_complete = true,
            Ok(_) => self.fail(IoError::SHORT_WRITE),
            Err(error) => self.fail(error),
        }
        self.acknowledge();
    }

    /// One of the writes to segments that a commit waits for has ended. A failure is the commit's.
    pub fn deposited(&mut self, number: u64, result: IoResult<()>) {
        let commit = self.in_flight.iter_mut().find(|commit| commit.number == number).expect("a commit in flight");
        match result {
            Ok(()) => commit.deposits -= 1,
            Err(error) => self.fail(error),
        }
        self.acknowledge();
    }

    fn fail(&mut self, error: IoError) {
        self.failed.get_or_insert(error);
    }

    /// In order of the numbers, and nothing behind a failure (rule 3).
    fn acknowledge(&mut self) {
        while self.failed.is_none() && self.in_flight.front().is_some_and(InFlight::is_durable) {
            let commit = self.in_flight.pop_front().expect("just seen");
            self.durable = commit.number;
            if commit.has_entries {
                self.durable_with_entries = commit.number;
                self.times.observe(commit.submitted.elapsed().as_secs_f64());
            }
            if self.acknowledged.is_empty() {
                let given = std::mem::replace(&mut self.acknowledged, commit.tags.into());
                keep_memory(given.into(), &mut self.spare.tags);
            } else {
                self.acknowledged.extend(commit.tags);
            }
            self.memory.give_back(commit.memory);
        }
    }

    /// The next tag of the commits that became durable, in commit order.
    pub fn next_acknowledged(&mut self) -> Option<T> {
        self.acknowledged.pop_front()
    }

    /// The one that comes behind so many more.
    pub fn acknowledged_later(&self, count: usize) -> Option<&T> {
        self.acknowledged.get(count)
    }

    /// All tags that nobody has been given back, in the order of their entries.
    pub fn pending(&self) -> impl Iterator<Item = &T> {
        let in_flight = self.in_flight.iter().flat_map(|commit| &commit.tags);
        self.acknowledged.iter().chain(in_flight).chain(self.groups.iter().flat_map(|group| &group.tags))
    }

    /// Records the last durable commit in a header of its own, so that it has a witness (rule 6). Nobody waits for it.
    pub fn witness(&mut self, io: &mut dyn Io) {
        if self.wants_witness() {
            self.submit(io, Group::default(), 0);
        }
    }

    /// Nothing is in flight, and there is something new to record, and room for it.
    #[must_use]
    pub fn wants_witness(&self) -> bool {
        let is_new = self.in_flight.is_empty() && self.failed.is_none() && self.durable_with_entries > self.witnessed;
        is_new && self.space.room_for(Group::<T>::default().size() as u64).is_some()
    }

    /// Grows the pre-written part ahead of use, one step at a time.
    pub fn extend(&mut self, io: &mut dyn Io) {
        let waits = self.groups.front().is_some_and(|group| self.space.room_for(group.size() as u64).is_none());
        let is_due = waits || self.space.live_size() > self.space.written_end / 2;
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

    fn extended(&mut self, io: &mut dyn Io, result: IoResult<u64>) {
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
            // A full device here costs nobody anything yet: commits go on in the part that exists.
            (_, Ok(_)) => Extension::Refused,
            (_, Err(error)) => {
                // A failed sync may be the one that a commit in flight relied on: whatever it had not written counts as
                // clean now, and the commit's own sync would call it durable.
                if !error.is_no_space() {
                    self.fail(error);
                }
                Extension::Refused
            }
        };
        if !matches!(self.extension, Extension::Writing(_)) {
            self.zeros = None;
        }
    }

    /// A little at a time: commits share the device with it.
    fn write_zeros(&mut self, io: &mut dyn Io, done: u64) -> Extension {
        let left = self.extension_size() - done;
        let size = zeros_size(done, self.extension_size());
        let zeros = self.zeros.get_or_insert_with(|| AlignedBuffer::new(ZEROS_SIZE as usize));
        let pieces = vec![zeros.piece(0, size as usize)];
        let durable = (size == left).then_some(self.config.sync);
        let position = self.space.written_end + done;
        io.submit(self.token_base + EXTENSION, Op::Write { file: self.file, position, pieces, durable });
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

    /// The highest commit that is durable with all before it.
    #[must_use]
    pub fn durable(&self) -> u64 {
        self.durable
    }

    #[must_use]
    pub fn sequence_next(&self) -> u64 {
        self.sequence_next
    }

    /// Where replay would begin if everything up to commit `number` were in the segments.
    #[must_use]
    pub fn replay_start_after(&self, number: u64) -> (u64, u64) {
        self.space.replay_start_after(number)
    }

    /// After the checkpoint record that does not need them is durable.
    pub fn free_through(&mut self, number: u64) {
        self.space.free_through(number);
        if matches!(self.extension, Extension::Refused) {
            self.extension = Extension::Idle;
        }
    }

    #[must_use]
    pub fn live_size(&self) -> u64 {
        self.space.live_size()
    }

    /// The share of its room that a replay would need; all of it while a commit waits for some.
    #[must_use]
    pub fn used_share(&self) -> f64 {
        if self.is_starved() {
            return 1.0;
        }
        self.live_size() as f64 / self.room() as f64
    }

    /// What it can hold: less than it may where the device has no room for more.
    fn room(&self) -> u64 {
        if matches!(self.extension, Extension::Refused) {
            self.space.written_end
        } else {
            self.config.size_max
        }
    }

    /// True if a commit waits for space: only a checkpoint (or an extension under way) can help.
    #[must_use]
    pub fn is_starved(&self) -> bool {
        self.groups.front().is_some_and(|group| self.space.room_for(group.size() as u64).is_none())
    }

    /// True when half of what the journal can hold is in use, or more than the caller would have a replay read.
    #[must_use]
    pub fn wants_checkpoint(&self, replay_size_max: u64) -> bool {
        self.space.live_size() > self.config.replay_size_max.min(replay_size_max).min(self.room() / 2)
            || (self.is_starved() && !matches!(self.extension, Extension::Allocating | Extension::Writing(_)))
    }

    #[must_use]
    pub fn file(&self) -> FileId {
        self.file
    }
}

/// The larger of the two is the spare one, unless it is too large to lie idle.
fn keep_memory<T>(mut used: Vec<T>, spare: &mut Vec<T>) {
    if (spare.capacity()..=SPARE_ENTRIES_MAX).contains(&used.capacity()) {
        used.clear();
        *spare = used;
    }
}

/// Of a growth by `size` bytes of which `done` are written, what the next write takes.
fn zeros_size(done: u64, size: u64) -> u64 {
    ZEROS_SIZE.min(size - done)
}

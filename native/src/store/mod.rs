//! What one shard owns: its journal, its partitions, the rings that feed it. One thread, no locks; `turn` does a
//! bounded amount of work and never blocks.
//!
//! ```text
//!   ring slot ─► append.rs: validate, dedupe, stamp ─► journal (durable) ─► ack
//!                                   └─► writeback.rs: segment (lazily) ─► checkpointer.rs: sync, record, free journal
//! ```
//! Lives on: the shard's thread. Ends when: `close` has drained everything; dropping earlier is a crash and safe.

mod append;
mod checkpointer;
mod config;
mod control;
mod cut;
mod deposit;
mod event;
mod examiner;
mod fence;
mod files;
mod handover;
mod index;
mod index_ends;
pub mod inspect;
mod journal_replay;
mod lent;
mod look;
mod mend;
mod partition_files;
mod partitions;
mod read;
mod recover;
mod replay;
mod rings;
mod scouting;
mod search;
pub mod topics;
mod walk;
mod witness;
mod writeback;

pub use append::flags_of_lead;
pub use config::StoreConfig;
pub use control::{Control, NO_TICKET};
pub use event::{AppendError, Event, FencedBy, Found, ReadBytes, ReadError, StoreError};
pub use handover::{Handover, HandoverStep};
pub use lent::LentSlice;
pub use look::Look;
pub use read::{HotSlice, ReadOutcome, Tail};
pub use recover::{recover, shard_of, Catalog, OpenError, OpenOptions, Recovered, RecoveredShard, RecoveryReport};

use crate::io::task::{block_on, Files, Tasks};
use crate::io::{AlignedBuffer, Completion, FileId, Io, IoError, IoResult, OpenMode, ReadBuffers, Token};
use crate::journal::space::JOURNAL_START;
use crate::journal::superblock::Superblock;
use crate::journal::writer::{Journal, JournalStart};
use crate::log::ids::PartitionId;
use crate::log::offset_index::OffsetIndex;
use crate::log::open_files::{FileKey, OpenFiles};
use crate::log::partition::{Ack, Append, AppendOrigin, Mark, Memory, Partition};
use crate::log::scouts::ScoutId;
use crate::log::segment::DataPaths;
use crate::log::verified::{Step, Verified};
use crate::ring::RingReader;
use crate::times::Times;
use rings::ShardRing;
use rustc_hash::FxHashMap;
use std::collections::{HashMap, VecDeque};
use std::rc::Rc;

/// Of what is known of segments: at one for 64 KiB, of 8 GiB of them.
const VERIFIED_MARKS_MAX: usize = 128 << 10;
/// Memory kept for reads from segments.
const READ_BUFFERS_SIZE_MAX: usize = 16 << 20;

/// A partition is fetched from memory while so many acks before its own are given.
const ACKS_AHEAD: usize = 8;

const KIND_SHIFT: u32 = 56;
const JOURNAL: Token = 1 << KIND_SHIFT;
const SEGMENT_WRITE: Token = 2 << KIND_SHIFT;
const TASK: Token = 3 << KIND_SHIFT;
const DEPOSIT: Token = 5 << KIND_SHIFT;
/// Operations whose result changes nothing: closing a descriptor, a hint.
const UNHEEDED: Token = 4 << KIND_SHIFT;

/// Times are given, never taken: the caller's clock is the simulator's or the machine's.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Now {
    /// For ages and delays.
    pub monotonic_ms: u64,
    /// For LogAppendTime and retention: the wall clock, but for jumps that do not last, so that none deletes anything early.
    pub wall_ms: i64,
}

/// What the journal hands back when an entry is durable.
enum Listed {
    Batch {
        partition: u32,
        ack: Ack,
        after: Mark,
        memory: Memory,
    },
    Control {
        partition: u32,
        after: Mark,
    },
    Adopted {
        partition: u32,
        ticket: u64,
        after: Mark,
    },
    /// Behind the batches that it brought to their segment.
    Deposited(writeback::SegmentWrite),
}

/// How a background procedure ended.
enum Finished {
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
    Checkpoint(checkpointer::Step),
    Control {
        partition: u32,
        outcome: control::FilesDone,
    },
    Created {
        ticket: u64,
        partitions: Vec<u32>,
        result: IoResult<()>,
    },
    Read {
        key: FileKey,
        read: read::FileRead,
        index: Option<OffsetIndex>,
        result: Result<ReadBytes, ReadError>,
    },
    Mended {
        key: FileKey,
        read: read::FileRead,
        whole: Vec<Step>,
    },
    Scouted {
        scout: ScoutId,
        whole: Vec<Step>,
    },
    Searched {
        key: FileKey,
        search: search::Search,
        index: Option<OffsetIndex>,
        result: Result<Option<Found>, ReadError>,
    },
    IndexWritten {
        partition: u32,
        result: IoResult<()>,
    },
    /// Segments', synced before.
    FilesClosed {
        result: IoResult<()>,
    },
    /// Segments.
    Removed {
        partition: u32,
        result: IoResult<()>,
    },
    TombstoneRemoved {
        id: PartitionId,
        result: IoResult<()>,
    },
}

/// Counted, for the bench and the metrics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StoreCounters {
    pub turns: u64,
    pub appended_batches: u64,
    pub appended_bytes: u64,
    pub segment_writes: u64,
    pub segment_bytes: u64,
    pub checkpoints: u64,
    pub checkpoint_bytes: u64,
    pub file_syncs: u64,
    pub scouted_bytes: u64,
}

pub struct Store {
    config: StoreConfig,
    paths: DataPaths,
    incarnation: u64,
    batch_size_max: u32,
    now: Now,
    /// Before the journal, whose memory it writes from: it ends first.
    io: Box<dyn Io>,
    journal: Journal<Listed>,
    tasks: Tasks<Finished>,
    files: Files,
    open_files: OpenFiles,
    /// Who waits for a file to be opened.
    opening: HashMap<FileKey, Vec<files::Waiter>>,
    indexes: FxHashMap<FileKey, OffsetIndex>,
    /// Used from turn to turn: slots that were read, on their way to their partitions.
    group: Vec<(u32, Append)>,
    partitions: partitions::Partitions,
    by_id: HashMap<PartitionId, u32>,
    rings: Vec<ShardRing>,
    /// Partitions with unwritten batches, oldest first, each once.
    write_queue: VecDeque<u32>,
    /// Partitions whose unwritten batches go out now.
    write_due: writeback::Due,
    writes: HashMap<Token, writeback::SegmentWrite>,
    write_next: u64,
    /// What commits would have written to segments, had a record known them.
    unrecorded_size: usize,
    /// At the device.
    deposits: HashMap<Token, deposit::Deposited>,
    unwritten_size: usize,
    /// Too many files were open a moment ago: until then no segment is begun, written or synced.
    files_from_ms: u64,
    /// Partitions whose waiting appends may go on.
    retry: VecDeque<u32>,
    reservations: append::Reservations,
    checkpointer: checkpointer::Checkpointer,
    controls: HashMap<u32, control::Running>,
    handovers: handover::Handovers,
    parked_reads: HashMap<u32, Vec<read::Parked>>,
    read_buffers: ReadBuffers,
    verified: Verified,
    lent: lent::Lent,
    scouting: scouting::Scouting,
    /// Tombstones, with the commit after which nothing of them is in the journal.
    tombstones: Vec<(PartitionId, u64)>,
    fenced: Option<(IoError, FencedBy)>,
    /// Its failure was heard of behind a fence.
    is_journal_lost: bool,
    last_commit_ms: u64,
    events: Vec<Event>,
    completions: Vec<Completion>,
    pub counters: StoreCounters,
}

impl Store {
    /// Takes over what recovery left for this shard.
    ///
    /// # Errors
    /// If the journal can't be opened.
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
            write_due: writeback::Due::default(),
            writes: HashMap::new(),
            write_next: 0,
            unrecorded_size: 0,
            deposits: HashMap::new(),
            unwritten_size: 0,
            files_from_ms: 0,
            retry: VecDeque::new(),
            reservations: append::Reservations::default(),
            checkpointer: checkpointer::Checkpointer::new(checkpoints, incarnation, now),
            controls: HashMap::new(),
            handovers: handover::Handovers::default(),
            parked_reads: HashMap::new(),
            read_buffers: ReadBuffers::new(READ_BUFFERS_SIZE_MAX),
            verified: Verified::new(VERIFIED_MARKS_MAX),
            lent: lent::Lent::default(),
            scouting: scouting::Scouting::new(config.scout_stride),
            tombstones: Vec::new(),
            fenced: None,
            is_journal_lost: false,
            last_commit_ms: now.monotonic_ms,
            events: Vec::new(),
            completions: Vec::new(),
            counters: StoreCounters::default(),
        };
        for mut partition in partitions {
            // Recovery has them from when this life begins.
            partition.segments.iter_mut().for_each(|segment| segment.began_ms += now.monotonic_ms as i64);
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

    /// The handle by which requests name a partition, until the store is closed or the partition deleted.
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

    /// The ring's index, by which its slots' bytes are named in read outcomes.
    pub fn attach_ring(&mut self, reader: RingReader) -> u32 {
        self.rings.push(ShardRing::new(reader));
        self.rings.len() as u32 - 1
    }

    #[must_use]
    pub fn ring(&self, index: u32) -> &RingReader {
        &self.rings[index as usize].reader
    }

    /// Every ring agrees that its thread may sleep; if one has work, none sleeps.
    pub fn before_sleep(&mut self) -> bool {
        let may_sleep = self.rings.iter_mut().all(|ring| ring.reader.before_sleep());
        if may_sleep {
            // Wishes for room that nobody has seen yet. Who has one from now on rings.
            self.reclaim_rings();
        } else {
            self.awake();
        }
        may_sleep
    }

    /// After every wake, before the turn.
    pub fn awake(&mut self) {
        self.rings.iter_mut().for_each(|ring| ring.reader.awake());
    }

    /// Appends a batch that lies in a buffer of its own (rule 19).
    pub fn append(&mut self, partition: u32, ticket: u64, buffer: Rc<AlignedBuffer>, size: usize, origin: AppendOrigin) {
        let piece = buffer.piece(0, size);
        let since_ms = self.now.monotonic_ms;
        self.offer(partition, Append { ticket, piece, lead: 0, memory: Memory::Owned(buffer), origin, since_ms });
    }

    /// One round: what completed, what arrived, what may go out. Returns true if there is more to do at once.
    pub fn turn(&mut self, now: Now) -> bool {
        self.now = now;
        self.counters.turns += 1;
        self.round(Self::read_rings)
    }

    /// Between two turns: what completed, and what follows from it. True: there are events, or a turn is due earlier than it was.
    pub fn pump(&mut self, now: Now) -> bool {
        self.now = now;
        let deadline_ms = self.deadline_ms();
        self.round(|_| false);
        let is_due_earlier = self.deadline_ms().unwrap_or(u64::MAX) < deadline_ms.unwrap_or(u64::MAX);
        is_due_earlier || !self.events.is_empty()
    }

    fn round(&mut self, read: impl FnOnce(&mut Self) -> bool) -> bool {
        let mut completions = std::mem::take(&mut self.completions);
        self.io.poll(&mut completions);
        self.dispatch(&mut completions);
        let has_more = read(self);
        self.proceed();
        self.io.flush_and_take(&mut completions);
        // Once: a `replicated` batch is acknowledged in the turn that it came in, if the page cache took it.
        if !completions.is_empty() {
            self.dispatch(&mut completions);
            self.proceed();
            self.io.flush();
        }
        self.completions = completions;
        // Last: the commit is on its way meanwhile.
        self.reclaim_rings();
        has_more
    }

    /// As `turn`, but blocks until something completes if anything is in flight: the CLI, tests, shutdown.
    pub fn wait(&mut self, now: Now) {
        self.now = now;
        let mut completions = std::mem::take(&mut self.completions);
        self.io.wait(&mut completions);
        self.dispatch(&mut completions);
        self.completions = completions;
        self.read_rings();
        self.proceed();
        self.io.flush();
        self.reclaim_rings();
    }

    /// Gives the kernel what was begun since the last turn.
    pub fn submit(&mut self) {
        // A read may wait for what is not in its file yet.
        self.write_segments();
        self.io.flush();
    }

    fn proceed(&mut self) {
        self.start_reservations();
        self.retry_waiting();
        self.commit();
        self.acknowledge();
        self.write_segments();
        self.advance_controls();
        self.advance_checkpoint();
        self.witness_when_idle();
        self.finish_tasks();
        self.commit();
    }

    /// A failed segment keeps the journal as it is: nothing new goes there but a witness (rule 9).
    fn commit(&mut self) {
        if self.fenced.is_some() {
            return;
        }
        while let Some(mut group) = self.journal.next_due() {
            let deposits = self.plan_deposits(&mut group);
            let number = self.journal.submit(self.io.as_mut(), group, deposits.len());
            self.make_deposits(number, deposits);
        }
        self.journal.extend(self.io.as_mut());
    }

    fn dispatch(&mut self, completions: &mut Vec<Completion>) {
        for Completion { token, result } in completions.drain(..) {
            match token >> KIND_SHIFT << KIND_SHIFT {
                JOURNAL => self.journal.complete(self.io.as_mut(), token, result),
                SEGMENT_WRITE => self.segment_written(token, result),
                DEPOSIT => self.deposited(token, result),
                TASK => self.tasks.complete(self.io.as_mut(), token, result),
                UNHEEDED => {}
                _ => unreachable!("a token of nobody"),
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
            for end in finished {
                self.finish(end);
            }
        }
    }

    fn finish(&mut self, end: Finished) {
        match end {
            Finished::FileOpened { key, result } => self.file_opened(key, result),
            Finished::SpacePrepared { partition, base, opened, result } => self.space_prepared(partition, base, opened, result),
            Finished::Checkpoint(step) => self.checkpoint_step(step),
            Finished::Control { partition, outcome } => self.control_files_done(partition, outcome),
            Finished::Created { ticket, partitions, result } => self.created(ticket, &partitions, result),
            Finished::Read { key, read, index, result } => self.read_done(key, read, index, result),
            Finished::Mended { key, read, whole } => self.mended(key, read, &whole),
            Finished::Scouted { scout, whole } => self.scout_back(scout, &whole),
            Finished::Searched { key, search, index, result } => self.segment_searched(key, search, index, result),
            // An index is made again where it is missing: want of room or files costs no more than that.
            Finished::IndexWritten { partition, result } => {
                self.live(partition).index_writes -= 1;
                if let Some(error) = result.err().filter(|error| !error.may_pass()) {
                    self.fence(error, FencedBy::Segment);
                }
            }
            Finished::FilesClosed { result: Ok(()) } => {}
            Finished::FilesClosed { result: Err(error) } => self.fence(error, FencedBy::Segment),
            Finished::TombstoneRemoved { id, result } => self.tombstone_removed(id, result),
            Finished::Removed { partition, result } => {
                if let Some(state) = self.partition_mut(partition) {
                    state.removals -= 1;
                }
                if let Err(error) = result {
                    self.fence(error, FencedBy::Segment);
                }
            }
        }
    }

    /// Handles entries that became durable, in journal order.
    fn acknowledge(&mut self) {
        while let Some(listed) = self.journal.next_acknowledged() {
            self.last_commit_ms = self.now.monotonic_ms;
            if let Some(Listed::Batch { partition, .. }) = self.journal.acknowledged_later(ACKS_AHEAD) {
                self.partition(*partition).into_iter().for_each(Partition::prefetch_stable);
            }
            match listed {
                Listed::Batch { partition, ack, after, memory } => {
                    self.unpin(&memory);
                    let state = self.live(partition);
                    state.stable = after;
                    if self.fenced.is_none() {
                        self.events.push(Event::Appended { partition, ack });
                    }
                    self.answer_duplicates(partition);
                }
                Listed::Deposited(write) => self.deposit_settled(&write),
                Listed::Control { partition, after } => self.control_durable(partition, after),
                Listed::Adopted { partition, ticket, after } => self.adopted(partition, ticket, after),
            }
        }
        // Behind the acks of all that came before the failure.
        if let Some(error) = self.journal.failed() {
            self.fence(error, FencedBy::Journal);
        }
    }

    #[must_use]
    pub fn has_events(&self) -> bool {
        !self.events.is_empty()
    }

    pub fn take_events(&mut self) -> Vec<Event> {
        std::mem::take(&mut self.events)
    }

    /// For an owner that waited for one kind of event: the others come back with the next `take_events`, first.
    pub fn put_back_events(&mut self, mut events: Vec<Event>) {
        events.append(&mut self.events);
        self.events = events;
    }

    #[must_use]
    pub fn io(&self) -> &dyn Io {
        self.io.as_ref()
    }

    #[must_use]
    pub fn journal_counters(&self) -> crate::journal::writer::JournalCounters {
        self.journal.counters
    }

    #[must_use]
    pub fn journal_used_share(&self) -> f64 {
        self.journal.used_share()
    }

    /// How long commits take.
    pub fn commit_times(&mut self) -> &mut Times {
        &mut self.journal.times
    }

    /// A checkpoint is under way: what is acknowledged meanwhile shares the disk with it.
    #[must_use]
    pub fn is_checkpointing(&self) -> bool {
        self.checkpointer.is_running()
    }

    #[must_use]
    pub fn incarnation(&self) -> u64 {
        self.incarnation
    }

    /// Nothing is under way and nothing waits.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.io.in_flight() == 0
            && self.journal.is_idle()
            && self.tasks.count() == 0
            && self.unwritten_size == 0
            && self.retry.is_empty()
            && self.reservations.is_idle()
            && self.controls.is_empty()
    }

    /// When `turn` wants to be called again though nothing completes, in monotonic milliseconds.
    #[must_use]
    pub fn deadline_ms(&self) -> Option<u64> {
        let write = self.write_queue.front().and_then(|handle| self.partition(*handle)).and_then(|state| state.unwritten.front());
        let write = write.map(|batch| batch.since_ms + self.config.write_age_max_ms);
        let checkpoint = self.checkpointer.deadline_ms(self.config.checkpoint_age_max_ms).filter(|_| self.fenced.is_none());
        let files = self.is_out_of_files().then_some(self.files_from_ms);
        [write, self.witness_due_ms(), checkpoint, files].into_iter().flatten().min()
    }

    /// Whoever stops does not wait for a disk to have room, or for files: the next start replays instead.
    fn check_closing(&self) -> Result<(), StoreError> {
        if self.fenced.is_some() {
            return Err(StoreError::Fenced);
        }
        let obstacle = self.is_out_of_files().then_some(IoError::OUT_OF_FILES).or(self.checkpointer.obstacle());
        obstacle.map_or(Ok(()), |error| Err(StoreError::Io(error)))
    }

    /// Drains, checkpoints and leaves a directory that reopens without a replay. No appends may be offered any more.
    pub fn close(&mut self, mut now: impl FnMut() -> Now) -> Result<(), StoreError> {
        self.checkpointer.forget_pause();
        loop {
            self.flush_all();
            self.turn(now());
            self.check_closing()?;
            if self.journal.is_idle() && self.unwritten_size == 0 && self.controls.is_empty() {
                break;
            }
            self.wait(now());
        }
        self.request_checkpoint();
        self.last_commit_ms = 0;
        while !self.is_idle() || self.checkpointer.is_running() || self.checkpointer.is_requested() {
            self.turn(now());
            self.wait(now());
            self.check_closing()?;
        }
        Ok(())
    }
}

impl Drop for Store {
    fn drop(&mut self) {
        // The kernel may still read or fill our memory: rings and buffers outlive all submitted I/O (rule 21).
        let mut completions = Vec::new();
        while self.io.in_flight() > 0 {
            self.io.wait(&mut completions);
            completions.clear();
        }
    }
}

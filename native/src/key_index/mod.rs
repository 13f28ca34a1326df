//! The key index of a replica. It finds the records of a key or prefix without a scan of the log (docs/internals/keys.md).
//!
//! A *run* is an immutable file that covers a range of offsets, and maps each key to its *postings*. A posting has one record's
//! offset, timestamp and position in its segment. The indexer adds runs at the end. It merges them as an LSM tree does, so that a
//! read has few to search. One read of the index is a *select*.
//!
//! ```text
//!   log start                                            index end        written    last stable
//!       │           run            │     run     │  run  │                   │            │
//!       ├─ `select`: keys ─► postings ─► their records ─►├─ the caller scans the rest ───►│
//! ```
//! Say the runs end at 96, and a reader wants the latest record of `b` below 100. A select returns the record at 37, and says
//! that its result is complete below 96. The reader scans the last four offsets itself.
//!
//! The shard's thread only hands over a `LogView`, a snapshot of the log's state. Other threads do all I/O, and never touch the
//! store. So the log can change at any time, and the index must notice that by itself.
//!
//! Invariants:
//!
//! 1. The runs are consecutive, and have a posting for every record that the log holds in their range.
//! 2. A run is used only while the log has the leader epoch that the run saw at its end (`LogView::holds`). That catches every
//!    truncation, even across a restart.
//! 3. Every byte that is read has a checksum, which is stored with the pointer that led to it. A torn write is therefore
//!    detected, and no file needs a sync.
//! 4. A read stops before the first record that it cannot return. The caller then reads the log there, so damage, compaction and
//!    tiered storage cost time, and never change an answer.
//! 5. A select does a bounded amount of work: one step of the search for postings (plan.rs), and one page of records (select.rs).
//!    Its caller decides when the next one runs (ts/gateway/partitions/key-reads.ts).

mod build;
mod files;
mod indexer;
mod log_view;
mod plan;
mod plan_cache;
mod run;
mod select;
#[cfg(test)]
mod tests;
mod tree;

pub use log_view::LogView;
pub use plan::Query;
pub use select::{Found, Selected};

use crate::io::{Io, IoError, lock};
use crate::storage::types::Offset;
use files::Disk;
use indexer::Indexer;
use plan_cache::PlanCache;
use run::SortedRun;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, Once};

/// A log that has not grown for this long is quiet. Its runs are then merged further, which would not pay while it grows.
const QUIET_MS: u64 = 1000;
const RETRY_MS: u64 = 10_000;
/// One step of a search for postings ends once it has read this many bytes. So does the reading of one page of records, which
/// also counts the bytes that it decompresses.
const STEP_SIZE_MAX: u64 = 2 << 20;

/// The sizes that bound memory and work.
#[derive(Clone, Copy)]
pub struct Limits {
    pub block_size: usize,
    pub chunk_postings_max: usize,
    /// The memory for the postings and keys of a new run.
    pub build_size_max: usize,
    /// Fewer bytes at the end of a growing log are cheaper to scan than to index.
    pub tail_size_min: u64,
    pub plan_postings_max: usize,
    /// The most searches that a shard caches between selects. A *pass* is a search for a query's postings that is still under
    /// way, and a *plan* is its result.
    pub plans_max: usize,
    /// The most postings, and chunks (stored groups of one key's postings), that one step of a pass visits.
    pub step_visits_max: u64,
}

impl Limits {
    pub const DEFAULT: Self = Self {
        block_size: 4096,
        chunk_postings_max: 64,
        build_size_max: 8 << 20,
        tail_size_min: 64 << 10,
        plan_postings_max: 128 << 10,
        plans_max: 128,
        step_visits_max: 64 << 10,
    };
    /// Makes the short logs of tests and simulations reach every case.
    pub const SMALL: Self = Self {
        block_size: 128,
        chunk_postings_max: 3,
        build_size_max: 2048,
        tail_size_min: 256,
        plan_postings_max: 16,
        plans_max: 4,
        step_visits_max: 12,
    };
}

/// What the indexes of one shard share.
pub struct Shared {
    limits: Limits,
    plans: Mutex<PlanCache>,
    opened_count: AtomicU64,
    /// Bytes that selects have read from runs and logs, or decompressed.
    pub read_size: AtomicU64,
    /// Failed attempts to index, and damaged runs.
    pub failures_count: AtomicU64,
}

impl Shared {
    #[must_use]
    pub fn new(limits: Limits) -> Arc<Self> {
        let (plans, opened_count, read_size, failures_count) = Default::default();
        Arc::new(Self { limits, plans, opened_count, read_size, failures_count })
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Upkeep {
    Idle,
    Running,
    PausedUntil(u64),
}

/// The state that the shard's thread, the indexer and the selects share. Its lock is never held during I/O.
struct State {
    log: Arc<LogView>,
    /// The monotonic times at which `log` was handed over, and at which a view last showed that the log had grown.
    now_ms: u64,
    grown_at_ms: Option<u64>,
    upkeep: Upkeep,
    /// Whether anything has changed since the indexer began its last step.
    has_news: bool,
    /// The runs that selects use.
    runs: Vec<Arc<SortedRun>>,
}

impl State {
    fn is_quiet(&self) -> bool {
        self.grown_at_ms.is_none_or(|grown_at_ms| self.now_ms >= grown_at_ms + QUIET_MS)
    }

    fn valid_runs(&self) -> &[Arc<SortedRun>] {
        &self.runs[..self.runs.iter().take_while(|run| self.log.holds(run)).count()]
    }
}

pub struct KeyIndex {
    /// Unique within the shard.
    number: u64,
    shared: Arc<Shared>,
    state: Mutex<State>,
    loading: Once,
    indexer: Mutex<Indexer>,
    is_closed: AtomicBool,
}

impl KeyIndex {
    /// Does no I/O. The files are loaded by the first step or select.
    #[must_use]
    pub fn new(shared: &Arc<Shared>, log: Arc<LogView>) -> Self {
        let state = State { log, now_ms: 0, grown_at_ms: None, upkeep: Upkeep::Idle, has_news: true, runs: Vec::new() };
        Self {
            number: shared.opened_count.fetch_add(1, Relaxed),
            shared: Arc::clone(shared),
            state: Mutex::new(state),
            loading: Once::new(),
            indexer: Mutex::default(),
            is_closed: AtomicBool::new(false),
        }
    }

    /// Takes the log's current state. Returns true if the caller must arrange for calls of `step`.
    pub fn update(&self, log: Arc<LogView>, now_ms: u64) -> bool {
        let mut state = lock(&self.state);
        let (was_quiet, has_changed) = (state.is_quiet(), log.differs_from(&state.log));
        if log.end != state.log.end {
            state.grown_at_ms = Some(now_ms);
        }
        (state.log, state.now_ms) = (log, now_ms);
        state.has_news |= has_changed || was_quiet != state.is_quiet() || state.valid_runs().len() < state.runs.len();
        let is_due = match state.upkeep {
            Upkeep::Idle => state.has_news,
            Upkeep::Running => false,
            Upkeep::PausedUntil(until_ms) => now_ms >= until_ms,
        };
        if is_due {
            state.upkeep = Upkeep::Running;
        }
        is_due
    }

    /// Writes at most one run. Returns true if it must be called again.
    pub fn step(&self, io: &mut dyn Io) -> bool {
        if self.is_closed.load(Relaxed) {
            return false;
        }
        let disk = &mut Disk::new(io, &self.is_closed);
        self.load(disk);
        let (log, is_quiet) = {
            let mut state = lock(&self.state);
            state.has_news = false;
            (Arc::clone(&state.log), state.is_quiet())
        };
        let mut indexer = lock(&self.indexer);
        let stepped = indexer.step(disk, &log, is_quiet, &self.shared);
        lock(&self.state).runs = indexer.runs_to_read();
        indexer.delete_obsolete(disk);
        let mut state = lock(&self.state);
        state.upkeep = match stepped {
            Ok(has_more) if has_more || state.has_news => Upkeep::Running,
            // Retention or compaction has deleted a segment, which the next view will show.
            Ok(_) | Err(IoError::NOT_FOUND) => Upkeep::Idle,
            Err(_) => {
                self.shared.failures_count.fetch_add(1, Relaxed);
                Upkeep::PausedUntil(state.now_ms + RETRY_MS)
            }
        };
        state.upkeep == Upkeep::Running
    }

    fn load(&self, disk: &mut Disk) {
        self.loading.call_once(|| {
            let (log, mut indexer) = (Arc::clone(&lock(&self.state).log), lock(&self.indexer));
            *indexer = Indexer::load(disk, &log);
            lock(&self.state).runs = indexer.runs_to_read();
        });
    }

    /// Reads about `size_max` bytes of the records that the query wants, from the start of the range. `client` identifies
    /// the client that is charged for the memory of the plan.
    pub fn select(&self, io: &mut dyn Io, client: u64, query: &Query, range: Range<Offset>, size_max: usize) -> Selected {
        let disk = &mut Disk::new(io, &self.is_closed);
        self.load(disk);
        let (log, runs, now_ms) = {
            let state = lock(&self.state);
            (Arc::clone(&state.log), state.valid_runs().to_vec(), state.now_ms)
        };
        let source = select::Source { index: self.number, log: &log, runs: &runs, shared: &self.shared, client, now_ms };
        let selected = source.select(disk, query, range, size_max);
        self.shared.read_size.fetch_add(disk.read_size, Relaxed);
        selected
    }

    /// The result of a select from this offset, if the index is known not to have it. Does no I/O.
    pub fn miss(&self, from: Offset) -> Option<Selected> {
        let state = self.loading.is_completed().then(|| lock(&self.state))?;
        let indexed = run::range_of(state.valid_runs());
        (!indexed.contains(&from)).then(|| Selected::new(Found::Nothing { is_isolated: false }, indexed, &state.log))
    }

    /// The bytes of the index's files, and of the log after its end.
    pub fn sizes(&self) -> (u64, u64) {
        let state = lock(&self.state);
        let runs = state.valid_runs();
        (runs.iter().map(|run| run.size()).sum(), state.log.size_after(runs.last().map(Arc::as_ref)))
    }

    /// Makes all further I/O fail, because the directory may soon belong to another index.
    pub fn close(&self) {
        self.is_closed.store(true, Relaxed);
    }
}

/// Deletes the files of a replica that has no open index.
pub fn delete_files(io: &mut dyn Io, log: &LogView) {
    let is_closed = AtomicBool::new(false);
    let disk = &mut Disk::new(io, &is_closed);
    run::list(disk, log).into_iter().for_each(|(path, _)| disk.delete(&path));
}

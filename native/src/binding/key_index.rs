//! Exports the key indexes (`key_index/`). A replica's *key index* is a set of files that list where each key's records are, so
//! that a read by key need not scan the log. One such read is a *select*.
//!
//! The thread that owns a partition does no I/O for its index. In `update_key_index` it only hands over a snapshot of the log's
//! state, and an *indexer* thread then extends the files. Any thread may call `select_by_key` with the index's id, and a *reader*
//! thread runs the select. Each drive has its own pools of indexers and readers.

use super::codec::latin1;
use super::cursors::{BindingBatchRange, client_id};
use super::guarded;
use super::registry::Registry;
use super::store::BindingStore;
use crate::io::{Instant, JobQueue, RepeatedJob, Workers, open_background_io, open_lookup_io};
use crate::key_index::{Found, KeyIndex, Limits, LogView, Query, Selected, Shared, delete_files};
use crate::protocol::records::key_set::KeySet;
use crate::storage::types::Offset;
use napi::bindgen_prelude::{Function, Uint8Array};
use napi::threadsafe_function::ThreadsafeFunctionCallMode;
use napi_derive::napi;
use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

const IS_SIMULATED: bool = cfg!(feature = "simulation");
/// The most selects of one shard that run at once. Several are allowed, because a select mostly waits for the drive.
const READERS_PER_SHARD_MAX: usize = 4;
const READERS_PER_DRIVE_MAX: usize = 32;
const INDEXERS_PER_DRIVE_MAX: usize = if IS_SIMULATED { 0 } else { 16 };

static INDEXES: LazyLock<Registry<OpenIndex>> = LazyLock::new(Registry::default);

struct OpenIndex {
    index: KeyIndex,
    readers: Arc<JobQueue<RepeatedJob>>,
}

/// The threads for the indexes of one drive.
pub(super) struct KeyIndexThreads {
    indexers: Arc<Workers<RepeatedJob>>,
    readers: Arc<Workers<RepeatedJob>>,
}

impl Default for KeyIndexThreads {
    fn default() -> Self {
        Self {
            indexers: Workers::new("key-indexer", INDEXERS_PER_DRIVE_MAX),
            readers: Workers::new("key-reader", READERS_PER_DRIVE_MAX),
        }
    }
}

/// The indexes of one store.
pub(super) struct KeyIndexes {
    shared: Arc<Shared>,
    /// One job at a time, so that the work on a directory stays in order.
    indexer: JobQueue<RepeatedJob>,
    readers: Arc<JobQueue<RepeatedJob>>,
    /// The open indexes by partition handle, each with its id in `INDEXES`.
    open: BTreeMap<u32, (u32, Arc<OpenIndex>)>,
}

impl KeyIndexes {
    pub fn new(threads: &KeyIndexThreads) -> Self {
        Self {
            shared: Shared::new(if IS_SIMULATED { Limits::SMALL } else { Limits::DEFAULT }),
            indexer: threads.indexers.queue(1),
            readers: Arc::new(threads.readers.queue(READERS_PER_SHARD_MAX)),
            open: BTreeMap::new(),
        }
    }
}

impl Drop for KeyIndexes {
    fn drop(&mut self) {
        self.open.values().for_each(|(_, open)| open.index.close());
    }
}

/// Sizes are in bytes.
#[napi(object, js_name = "KeyIndexStatus")]
pub struct BindingKeyIndexStatus {
    /// Valid on every thread of the process.
    pub id: u32,
    pub size: i64,
    pub unindexed_size: i64,
}

#[napi(object, js_name = "KeyIndexCounters")]
pub struct BindingKeyIndexCounters {
    pub read_size: i64,
    pub failures_count: i64,
}

#[napi]
impl BindingStore {
    /// Opens the partition's index if need be, and lets it catch up with the log. Null if the log cannot be read at present.
    #[napi]
    pub fn update_key_index(&mut self, partition: u32, now_ms: f64) -> Option<BindingKeyIndexStatus> {
        guarded(|| {
            let (store, KeyIndexes { shared, indexer, readers, open }) = (self.store.borrow(), &mut self.key_indexes);
            let log = Arc::new(LogView::of(store.as_ref()?, partition)?);
            let (id, open) = open.entry(partition).or_insert_with(|| {
                let open = Arc::new(OpenIndex { index: KeyIndex::new(shared, Arc::clone(&log)), readers: Arc::clone(readers) });
                (INDEXES.add(&open), open)
            });
            if open.index.update(log, now_ms as u64) {
                let open = Arc::clone(open);
                indexer.push(Box::new(move || guarded(|| open.index.step(&mut open_background_io()))));
            }
            let (size, unindexed_size) = open.index.sizes();
            Some(BindingKeyIndexStatus { id: *id, size: size as i64, unindexed_size: unindexed_size as i64 })
        })
    }

    /// Must be called before the partition's handle can be reused.
    #[napi]
    pub fn close_key_index(&mut self, partition: u32, deletes_files: bool) {
        guarded(|| {
            self.key_indexes.open.remove(&partition).into_iter().for_each(|(_, open)| open.index.close());
            if let Some(log) = self.enter().filter(|_| deletes_files).and_then(|store| LogView::of(&store, partition)) {
                self.key_indexes.indexer.push(Box::new(move || {
                    guarded(|| delete_files(&mut open_background_io(), &log));
                    false
                }));
            }
        });
    }

    #[napi]
    pub fn key_index_counters(&self) -> BindingKeyIndexCounters {
        let Shared { read_size, failures_count, .. } = &*self.key_indexes.shared;
        guarded(|| BindingKeyIndexCounters {
            read_size: read_size.load(Relaxed) as i64,
            failures_count: failures_count.load(Relaxed) as i64,
        })
    }
}

/// See `KeyQuery` in ts/model/ports.ts. The strings have one character for each byte.
#[napi(object, js_name = "KeyQuery")]
pub struct BindingKeyQuery {
    pub keys: Option<Vec<String>>,
    pub prefixes: Option<Vec<String>>,
    pub is_committed: bool,
    pub is_latest: bool,
    /// 0 means no sampling.
    pub sample_ms: u32,
    pub sampled_from: i64,
    pub from: i64,
    pub until: i64,
    pub size_max: u32,
    pub sender: String,
}

/// See `KeyRead` in ts/model/ports.ts.
#[napi(object, js_name = "KeyRead")]
#[derive(Default)]
pub struct BindingKeyRead {
    pub range: Option<BindingBatchRange>,
    pub bytes: Option<Uint8Array>,
    pub purged_below: i64,
    pub replaced_below: i64,
    pub is_isolated: bool,
    pub is_unfinished: bool,
    pub index_start: i64,
    pub index_end: i64,
    pub duration_ms: f64,
}

impl BindingKeyRead {
    fn of(Selected { found, indexed, purged_below, replaced_below }: Selected, base: i64, duration: Duration) -> Self {
        let (index_start, index_end, duration_ms) = (indexed.start.signed(), indexed.end.signed(), duration.as_secs_f64() * 1e3);
        let (purged_below, replaced_below) = (purged_below.signed(), replaced_below.signed());
        let read = Self { index_start, index_end, duration_ms, purged_below, replaced_below, ..Self::default() };
        match found {
            Found::Nothing { is_isolated } => Self { is_isolated, ..read },
            Found::Unfinished => Self { is_unfinished: true, ..read },
            Found::Records { batches, next, leader_epoch } => {
                let range = Some(BindingBatchRange { base, next: next.signed(), leader_epoch });
                Self { range, bytes: Some(batches.into()), ..read }
            }
        }
    }
}

/// Returns the result if it needs no other thread, and otherwise passes it to `done` later.
#[napi]
pub fn select_by_key(id: u32, request: BindingKeyQuery, done: Function<BindingKeyRead, ()>) -> Option<BindingKeyRead> {
    guarded(|| {
        let Some(open) = INDEXES.get(id) else { return Some(BindingKeyRead::default()) };
        let BindingKeyQuery { is_committed, is_latest, sample_ms, from, size_max, .. } = request;
        let range = Offset(from as u64)..Offset(request.until as u64);
        if let Some(selected) = open.index.miss(range.start) {
            return Some(BindingKeyRead::of(selected, from, Duration::ZERO));
        }
        let keys = request.keys.zip(request.prefixes).map(|(keys, prefixes)| KeySet::new(latin1(&keys), latin1(&prefixes)));
        let sampling = (sample_ms > 0).then_some((sample_ms, Offset(request.sampled_from as u64)));
        let (query, readers) = (Query { keys, is_committed, is_latest, sampling }, Arc::clone(&open.readers));
        let client = client_id(&request.sender);
        let select = move || {
            let started = Instant::now();
            let selected = open.index.select(&mut open_lookup_io(), client, &query, range.clone(), size_max as usize);
            BindingKeyRead::of(selected, from, started.elapsed())
        };
        if IS_SIMULATED {
            return Some(select());
        }
        // This fails only while the thread is ending.
        let done = done.build_threadsafe_function().weak::<true>().build().ok()?;
        readers.push(Box::new(move || {
            done.call(guarded(&select), ThreadsafeFunctionCallMode::NonBlocking);
            false
        }));
        None
    })
}

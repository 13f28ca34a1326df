//! A data directory owned by this process. It is recovered on the thread that opens it, and each shard is then handed to its
//! own thread.
//!
//! ```text
//!   openDataDirectory ─► lock ─► catalogue ─► recover ─► BindingDataDirectory (id) ─┬─► openStore(id, 0)   any thread,
//!                                                                                   └─► openStore(id, 1)   once each
//! ```
//! The lock is held until the directory and all its stores are released, so that no other process can open the directory
//! while writes may still be in flight.
//!
//! A *shard* is one thread's share of the partitions, and a *store* is its storage engine. Each shard has a write-ahead
//! *journal*, which recovery replays. The *catalogue* is the list of topics, which is read from the Raft metadata log. `Io` is
//! the interface for asynchronous file operations. A node with several drives opens one data directory on each.

use super::consensus::BindingConsensus;
use super::event_abi::exact;
use super::failure::{BindingFailure, FailureCode};
use super::handover::MovedPartitions;
use super::key_index::KeyIndexThreads;
use super::registry::Registry;
use super::tuning::BindingTuning;
use super::{guarded, guarded_failure, guarded_result};
use crate::consensus::Consensus;
use crate::io::disk::task::{Files, block_on};
use crate::io::disk::trace::{Trace, TraceIo};
use crate::io::{ErrorPathIo, Io, IoChoice, IoResult, IoThreads, is_directory, lock, open_io};
use crate::storage::format::check_format;
use crate::storage::journal::space::JOURNAL_START;
use crate::storage::journal::writer::JournalConfig;
use crate::storage::log::config::LogConfig;
use crate::storage::log::segment::{DataPaths, absent_is_empty};
use crate::storage::topics::{Topic, Topics, is_fresh, was_initialized};
use crate::storage::types::{Durability, PartitionId, TopicId};
use crate::storage::{OpenError, OpenOptions, Recovered, RecoveredShard, StoreConfig, recover, shard_of};
use napi::bindgen_prelude::{Either, Uint8Array};
use napi_derive::napi;

use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock, Mutex, MutexGuard};

#[napi(object)]
pub struct BindingOpenOptions {
    /// Path of the data directory. Created if it does not exist.
    pub data: String,
    /// Fail if no node has initialized the directory, which suggests that the expected disk is not mounted.
    pub must_exist: bool,
    /// Another open data directory of the same node, whose metadata log lists the topics. This one then opens no such log.
    pub catalog: Option<String>,
    pub shards: u32,
    /// The number of shards on all of the node's drives. Defaults to `shards`.
    pub node_shards: Option<u32>,
    /// Maximum size of one journal, in bytes.
    pub journal_size: f64,
    pub batch_size_max: f64,
    pub quarantine_corrupt: bool,
    /// Id of the opening node, 1 or greater. An unowned directory is assigned to it. If absent, any owner is accepted.
    pub node_id: Option<u32>,
    /// Path of a file that receives a trace of all I/O on the directory. An existing file is replaced.
    pub io_trace: Option<String>,
    #[napi(ts_type = "'auto' | 'uring' | 'fallback'")]
    pub io: String,
    pub tuning: Option<BindingTuning>,
    /// 16 fresh random bytes.
    pub nonce: Uint8Array,
    pub wall_ms: f64,
}

/// The topic settings that the data plane uses. An absent field keeps its current value, or takes its default for a new topic.
#[napi(object)]
#[derive(Default)]
pub struct BindingTopicConfig {
    #[napi(ts_type = "'fsync' | 'buffered'")]
    pub durability: Option<String>,
    pub batch_size_max: Option<f64>,
    pub segment_size_max: Option<f64>,
    pub segment_age_max_ms: Option<f64>,
    pub index_interval: Option<u32>,
    pub is_log_append_time: Option<bool>,
    pub validates_records: Option<bool>,
    /// A negative value means unlimited retention.
    pub retention_ms: Option<f64>,
    pub retention_size: Option<f64>,
}

#[napi(object, js_name = "Topic")]
pub struct BindingTopic {
    /// The topic id as 32 hexadecimal digits.
    pub id: String,
    pub name: String,
    pub partitions: u32,
    /// The complete settings with which the topic's partitions are created.
    #[napi(ts_type = "Required<BindingTopicConfig>")]
    pub settings: BindingTopicConfig,
}

#[napi(object, js_name = "RecoveryReport")]
#[derive(Clone)]
pub struct BindingRecoveryReport {
    pub is_fresh: bool,
    pub journal_writes: f64,
    pub entries: f64,
    pub size: f64,
    pub truncated_size: f64,
    /// Final journal writes whose direct appends did not all reach their segments. They were never acknowledged and are
    /// discarded.
    pub torn_writes: Vec<String>,
    pub quarantined: Vec<String>,
    pub damaged: Vec<String>,
    /// Number of times the directory has been opened.
    pub incarnation: f64,
    /// The random id that the directory got when it was created, as 32 hexadecimal digits.
    pub directory_id: String,
    #[napi(ts_type = "'uring' | 'fallback'")]
    pub io: String,
    /// Why "auto" did not choose io_uring, or empty.
    pub why_not_uring: String,
    /// The requested maximum batch size, reduced if a journal cannot hold a batch that large.
    pub batch_size_max: f64,
}

/// A partition's log as recovery left it.
#[napi(object, js_name = "RecoveredLog")]
pub struct BindingRecoveredLog {
    pub topic_id: String,
    pub partition: u32,
    pub start: f64,
    pub end: f64,
    pub is_damaged: bool,
}

/// State shared by the directory object and all its stores.
pub(super) struct Directory {
    shards: Mutex<Vec<Option<SendableShard>>>,
    io: Mutex<LockedIo>,
    moved: Mutex<MovedPartitions>,
    pub shards_count: u32,
    pub node_shards_count: u32,
    pub store: StoreConfig,
    pub choice: IoChoice,
    writes_inline: bool,
    pub trace: Option<Trace>,
    io_threads: IoThreads,
    pub key_index_threads: KeyIndexThreads,
}

/// A recovered shard waiting to be moved to the thread that will own it.
struct SendableShard(RecoveredShard);

// SAFETY: right after recovery its partitions hold no batches or buffers, which are the only values with non-atomic
// reference counts. It is moved once, as a whole.
unsafe impl Send for SendableShard {}

/// The `Io` used for recovery. It holds the directory lock and serves the metadata log.
struct LockedIo(Box<dyn Io>);

// SAFETY: no I/O is in flight between calls, and all calls come from the thread that opened the directory, because its
// JavaScript object cannot leave that thread. Another thread can only drop it, which closes file descriptors.
unsafe impl Send for LockedIo {}

/// Open directories by id, because an id can be sent in a `MessagePort` message. Ids are never reused.
static DIRECTORIES: LazyLock<Registry<Directory>> = LazyLock::new(Registry::default);

impl Directory {
    pub fn moved(&self) -> MutexGuard<'_, MovedPartitions> {
        lock(&self.moved)
    }

    /// Runs `work` with the `Io` that holds the lock. Only for the thread that opened the directory.
    pub fn with_io<T>(&self, work: impl FnOnce(&mut dyn Io) -> T) -> T {
        work(lock(&self.io).0.as_mut())
    }

    /// Opens a shard's `Io` on the calling thread.
    pub fn open_shard_io(&self) -> Result<Box<dyn Io>, BindingFailure> {
        let (io, _) = open_traced(self.choice, self.trace.as_ref(), |io| {
            io.share_threads(&self.io_threads);
            if !self.writes_inline {
                io.forbid_inline_writes();
            }
        })?;
        Ok(io)
    }

    /// Replaces an `Io` whose operations may never complete. The old one is leaked, and holds the lock until the process exits.
    pub fn replace_io(&self) -> Result<(), BindingFailure> {
        let (io, _) = open_traced(self.choice, self.trace.as_ref(), Io::forbid_inline_writes)?;
        std::mem::forget(std::mem::replace(&mut lock(&self.io).0, io));
        Ok(())
    }
}

pub(super) fn find_directory(id: u32) -> Result<Arc<Directory>, BindingFailure> {
    DIRECTORIES.get(id).ok_or_else(BindingFailure::closed)
}

/// Looks up a directory by id and takes one of its shards. Each shard can be taken only once.
pub(super) fn take_shard(id: u32, shard: u32) -> Result<(Arc<Directory>, RecoveredShard), BindingFailure> {
    let directory = find_directory(id)?;
    let missing = || BindingFailure::wrong_setting(format!("shard {shard} does not exist"));
    let taken = lock(&directory.shards).get_mut(shard as usize).ok_or_else(missing)?.take();
    let sendable =
        taken.ok_or_else(|| BindingFailure::new(FailureCode::Busy, format!("shard {shard} has already been opened")))?;
    Ok((directory, sendable.0))
}

#[napi]
pub struct BindingDataDirectory {
    directory: Option<Arc<Directory>>,
    id: u32,
    shards: u32,
    topics: Topics,
    report: BindingRecoveryReport,
}

/// Opens and recovers a data directory. Blocks until recovery has finished.
#[napi]
pub fn open_data_directory(options: BindingOpenOptions) -> Either<BindingDataDirectory, BindingFailure> {
    guarded_result(|| open(&options))
}

/// The last sequence of a data directory's copy of the metadata log, or 0 if it has none. The newest copy has the highest.
#[napi]
pub fn metadata_sequence(data: String) -> Either<f64, BindingFailure> {
    guarded_result(|| {
        let directory = DataPaths::new(Path::new(&data)).metadata();
        let (mut io, _) = open_traced(IoChoice::Fallback, None, |_| ())?;
        Ok(exact(Consensus::last_sequence_in(io.as_mut(), &directory)?.unwrap_or(0)))
    })
}

/// Returns the reason if a data directory has another format. Changes nothing.
#[napi]
pub fn check_data_format(data: String) -> Option<BindingFailure> {
    guarded_failure(|| {
        let (mut io, _) = open_traced(IoChoice::Fallback, None, |_| ())?;
        Ok(check_format(io.as_mut(), Path::new(&data))?)
    })
}

fn open(options: &BindingOpenOptions) -> Result<BindingDataDirectory, BindingFailure> {
    let create_trace = |path: &str| Trace::create(Path::new(path)).map_err(|error| BindingFailure::io(path, error));
    let trace = options.io_trace.as_deref().map(create_trace).transpose()?;
    let choice = io_choice(&options.io)?;
    let core = core_options(options)?;
    let (mut io, why_not_uring) = open_traced(choice, trace.as_ref(), Io::forbid_inline_writes)?;
    if options.node_id == Some(0) {
        return Err(BindingFailure::wrong_setting("the node id must be at least 1"));
    }
    if options.must_exist && !absent_is_empty(was_initialized(io.as_mut(), &core.data)).unwrap_or(true) {
        return Err(BindingFailure::no_data(&core.data));
    }
    let (topics, recovered) = recover_directory(io.as_mut(), &core, options)?;
    let Recovered { shards, incarnation, report } = recovered;
    let report = BindingRecoveryReport {
        is_fresh: report.is_fresh,
        journal_writes: exact(report.journal_writes),
        entries: exact(report.entries),
        size: exact(report.bytes),
        truncated_size: exact(report.truncated_size),
        torn_writes: report.torn_writes.iter().map(describe_torn).collect(),
        quarantined: report.quarantined,
        damaged: report.damaged,
        incarnation: exact(incarnation.number),
        directory_id: format!("{:032x}", u128::from_be_bytes(shards[0].superblock.directory)),
        io: io.name().to_owned(),
        why_not_uring,
        batch_size_max: shards.iter().map(|shard| shard.batch_size_max).min().unwrap_or(0).into(),
    };
    let directory = Arc::new(Directory {
        shards: Mutex::new(shards.into_iter().map(|shard| Some(SendableShard(shard))).collect()),
        io: Mutex::new(LockedIo(io)),
        io_threads: IoThreads::default(),
        key_index_threads: KeyIndexThreads::default(),
        moved: Mutex::default(),
        shards_count: core.shards,
        node_shards_count: options.node_shards.unwrap_or(0).max(core.shards),
        store: options.tuning.unwrap_or_default().applied_to(core.journal),
        choice,
        writes_inline: options.tuning.and_then(|tuning| tuning.writes_inline).unwrap_or(true),
        trace,
    });
    Ok(BindingDataDirectory { id: DIRECTORIES.add(&directory), directory: Some(directory), shards: core.shards, topics, report })
}

/// Locks the directory before reading its catalogue, then recovers it.
fn recover_directory(
    io: &mut dyn Io,
    options: &OpenOptions,
    given: &BindingOpenOptions,
) -> Result<(Topics, Recovered), BindingFailure> {
    let mut io = ErrorPathIo::new(io);
    recover_with(&mut io, options, given).map_err(|error| match error {
        OpenError::Io { what, error } => BindingFailure::opening(&what, io.failed_path(error), error),
        other => other.into(),
    })
}

fn recover_with(io: &mut dyn Io, options: &OpenOptions, given: &BindingOpenOptions) -> Result<(Topics, Recovered), OpenError> {
    check_format(io, &options.data)?;
    create_directory(io, &options.data).map_err(OpenError::io("create the data directory"))?;
    io.lock(&DataPaths::new(&options.data).lock()).map_err(OpenError::locking("lock the data directory"))?;
    let topics = if let Some(catalog) = &given.catalog {
        create_directory(io, &DataPaths::new(&options.data).metadata())
            .map_err(OpenError::io("create the metadata directory"))?;
        let missing = || OpenError::Corrupt(format!("the metadata journal is missing in {catalog}"));
        Topics::read(io, Path::new(catalog))?.ok_or_else(missing)?.topics
    } else {
        let fresh = is_fresh(io, &options.data)?;
        Topics::open(io, &options.data, fresh, given.node_id.map(u64::from))?
    };
    let recovered = recover(io, &OpenOptions { has_other_nodes: topics.is_replicated(), ..options.clone() }, &topics.catalog())?;
    Ok((topics, recovered))
}

/// Creates the directory and any missing ancestors. Each directory entry is made durable before anything is created below it.
fn create_directory(io: &mut dyn Io, path: &Path) -> IoResult<()> {
    let is_missing = |at: &&Path| !at.as_os_str().is_empty() && !is_directory(at);
    let missing = path.ancestors().take_while(is_missing).map(Path::to_owned).collect();
    block_on(io, |files| async move { create_each(&files, missing).await })
}

async fn create_each(files: &Files, missing: Vec<PathBuf>) -> IoResult<()> {
    for path in missing.into_iter().rev() {
        files.make_directory(&path).await?;
        let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty());
        files.sync_directory(parent.unwrap_or(Path::new("."))).await?;
    }
    Ok(())
}

pub(super) fn open_traced(
    choice: IoChoice,
    trace: Option<&Trace>,
    configure: impl FnOnce(&mut (dyn Io + 'static)),
) -> Result<(Box<dyn Io>, String), BindingFailure> {
    let mut opened = open_io(choice).map_err(|why| BindingFailure::new(FailureCode::NoIo, why))?;
    configure(opened.io.as_mut());
    let io: Box<dyn Io> = match trace {
        Some(trace) => Box::new(TraceIo::new(opened.io, trace)),
        None => opened.io,
    };
    Ok((io, opened.why_not_uring.unwrap_or_default()))
}

pub(super) fn io_choice(name: &str) -> Result<IoChoice, BindingFailure> {
    match name {
        "auto" => Ok(IoChoice::Auto),
        "uring" => Ok(IoChoice::Uring),
        "fallback" => Ok(IoChoice::Fallback),
        other => Err(BindingFailure::wrong_setting(format!("unknown I/O backend {other}: expected auto, uring or fallback"))),
    }
}

fn describe_torn((shard, number, position): &(u32, u64, u64)) -> String {
    format!("journal {shard}: write {number} at position {position}")
}

fn core_options(options: &BindingOpenOptions) -> Result<OpenOptions, BindingFailure> {
    let nonce = options.nonce.as_ref().try_into().map_err(|_| BindingFailure::wrong_setting("the nonce must be 16 bytes"))?;
    if options.shards == 0 {
        return Err(BindingFailure::wrong_setting("the shard count must be at least 1"));
    }
    Ok(OpenOptions {
        data: PathBuf::from(&options.data),
        shards: options.shards,
        journal: journal_config(options.journal_size as u64),
        batch_size_max: options.batch_size_max as u64,
        quarantine_corrupt: options.quarantine_corrupt,
        has_other_nodes: false,
        nonce,
        wall_ms: options.wall_ms as i64,
    })
}

/// Scales the growth step and the write size down for a small journal, because several writes must fit before a checkpoint
/// frees the first.
fn journal_config(size: u64) -> JournalConfig {
    let default = JournalConfig::default();
    let eighth = (size / 8).next_multiple_of(JOURNAL_START);
    JournalConfig {
        size_max: size,
        step: default.step.min(eighth.max(JOURNAL_START * 16)),
        write_size_max: default.write_size_max.min(eighth as usize),
        ..default
    }
}

#[napi]
impl BindingDataDirectory {
    #[napi(getter)]
    pub fn id(&self) -> u32 {
        self.id
    }

    #[napi]
    pub fn report(&self) -> BindingRecoveryReport {
        guarded(|| self.report.clone())
    }

    /// The partitions of the shards that have not been opened as stores.
    #[napi]
    pub fn recovered_logs(&self) -> Vec<BindingRecoveredLog> {
        guarded(|| {
            let Some(directory) = &self.directory else { return Vec::new() };
            let shards = lock(&directory.shards);
            let partitions = shards.iter().flatten().flat_map(|shard| &shard.0.partitions);
            partitions
                .map(|partition| BindingRecoveredLog {
                    topic_id: partition.id().topic.to_string(),
                    partition: partition.id().index,
                    start: exact(partition.log_start().0),
                    end: exact(partition.end().0),
                    is_damaged: partition.lifecycle().is_quarantined(),
                })
                .collect()
        })
    }

    /// The topics as recovery read them.
    #[napi]
    pub fn topics(&self) -> Vec<BindingTopic> {
        guarded(|| self.topics.list().map(describe).collect())
    }

    /// Hands over the metadata log. Can be called once.
    #[napi]
    pub fn take_consensus(&mut self) -> Either<BindingConsensus, BindingFailure> {
        guarded_result(|| {
            let directory = self.directory.clone().ok_or_else(BindingFailure::closed)?;
            let taken = || BindingFailure::new(FailureCode::Busy, "the metadata log has already been taken");
            Ok(BindingConsensus::new(self.topics.take_consensus().ok_or_else(taken)?, directory))
        })
    }

    /// The shard that a partition belongs to.
    #[napi]
    pub fn shard_of(&self, topic: String, index: u32) -> Either<u32, BindingFailure> {
        guarded_result(|| Ok(shard_of(&partition_id(&topic, index)?, self.shards)))
    }

    /// Releases this reference to the directory. The lock is held until the last store is released.
    #[napi]
    pub fn close(&mut self) {
        guarded(|| drop(self.directory.take()));
    }
}

fn describe(topic: &Topic) -> BindingTopic {
    BindingTopic {
        id: topic.id.to_string(),
        name: topic.name.clone(),
        partitions: topic.partitions_count,
        settings: settings_of(&topic.config),
    }
}

fn settings_of(config: &LogConfig) -> BindingTopicConfig {
    let bound = |value: Option<u64>| Some(value.map_or(-1.0, |value| value as f64));
    BindingTopicConfig {
        durability: Some(durability_name(config.durability).to_owned()),
        batch_size_max: Some(f64::from(config.batch_size_max)),
        segment_size_max: Some(config.segment_size_max as f64),
        segment_age_max_ms: Some(config.segment_age_max_ms as f64),
        index_interval: Some(config.index_interval),
        is_log_append_time: Some(config.is_log_append_time),
        validates_records: Some(config.validates_records),
        retention_ms: bound(config.retention_ms),
        retention_size: bound(config.retention_size),
    }
}

pub(super) fn partition_id(topic: &str, index: u32) -> Result<PartitionId, BindingFailure> {
    let topic =
        TopicId::from_hex(topic).ok_or_else(|| BindingFailure::wrong_setting(format!("{topic} is not a valid topic id")))?;
    Ok(PartitionId { topic, index })
}

pub(super) fn durability_name(durability: Durability) -> &'static str {
    match durability {
        Durability::Fsync => "fsync",
        Durability::Buffered => "buffered",
    }
}

pub(super) fn durability(name: &str) -> Result<Durability, BindingFailure> {
    match name {
        "fsync" => Ok(Durability::Fsync),
        "buffered" => Ok(Durability::Buffered),
        other => Err(BindingFailure::wrong_setting(format!("unknown durability {other}"))),
    }
}

/// Returns `base` overridden by the fields present in `config`.
pub(super) fn log_config(config: &BindingTopicConfig, base: LogConfig) -> Result<LogConfig, BindingFailure> {
    let durability = config.durability.as_deref().map_or(Ok(base.durability), durability)?;
    let bound = |given: Option<f64>, base: Option<u64>| match given {
        Some(value) => (value >= 0.0).then_some(value as u64),
        None => base,
    };
    Ok(LogConfig {
        durability,
        batch_size_max: config.batch_size_max.map_or(base.batch_size_max, |size| size as u32),
        segment_size_max: config.segment_size_max.map_or(base.segment_size_max, |size| size as u64),
        segment_age_max_ms: config.segment_age_max_ms.map_or(base.segment_age_max_ms, |age| age as u64),
        index_interval: config.index_interval.unwrap_or(base.index_interval),
        is_log_append_time: config.is_log_append_time.unwrap_or(base.is_log_append_time),
        validates_records: config.validates_records.unwrap_or(base.validates_records),
        retention_ms: bound(config.retention_ms, base.retention_ms),
        retention_size: bound(config.retention_size, base.retention_size),
    })
}

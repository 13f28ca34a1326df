//! Crash recovery. It opens a data directory, determines what the previous run left, replays the journals and starts a new
//! incarnation (durability.md rules 4, 6, 11, 12, 22, 50). All I/O here is blocking, since nothing is being served yet.
//!
//! ```text
//!   lock ─► superblock ─► checkpoints ─► directories ─► journals replayed ─► tails scanned ─► all synced
//!        ─► checkpoints of the new incarnation ─► superblock of the new incarnation   ◄── the atomic last step
//! ```
//! A crash before the last step leaves the old superblock in place, with its journals and checkpoints untouched.
//!
//! An *incarnation* is one run of the data directory, and the *superblock* is the file that names the current one and its
//! journals. Each *shard*, one thread's share of the partitions, has a write-ahead *journal*, and a *checkpoint* with the state
//! from which that journal is replayed. A *tail* is the end of a `buffered` partition's segments, which is in no journal. To
//! *quarantine* is to take out of service without deleting. A damaged partition *may heal* if other nodes can restore it.

mod aborted_files;
mod index_ends;
mod inventory;
mod journal_replay;
mod lost_writes;
mod next_incarnation;
pub mod replay;
mod tail_scan;

use super::checkpointer::sync_all;
use super::reserve::release_reserve;
use crate::io::disk::task::{Files, block_on};
use crate::io::{BLOCK_SIZE, DirEntry, Io, IoError, IoResult, OpenMode};
use crate::protocol::records::crc32c::crc32c;
use crate::storage::journal::ab_file::AbFile;
use crate::storage::journal::checkpoint::Checkpoint;
use crate::storage::journal::header::Incarnation;
use crate::storage::journal::scan::ScanStart;
use crate::storage::journal::superblock::{JournalLocation, Superblock};
use crate::storage::journal::writer::JournalConfig;
use crate::storage::log::config::LogConfig;
use crate::storage::log::partition::Partition;
use crate::storage::log::segment::{DataPaths, SegmentName};
use crate::storage::recovery::index_ends::{IndexFile, index_ends};
use crate::storage::recovery::journal_replay::{ReplayContext, ReplayFailure, ReplayStats, journal_identity, replay};
use crate::storage::recovery::lost_writes::LostWrites;
use crate::storage::recovery::next_incarnation::quarantined_journal;
use crate::storage::recovery::replay::{Replay, ReplayError};
use crate::storage::types::partition_record::PartitionRecord;
use crate::storage::types::{PartitionId, TopicId};
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::path::PathBuf;

#[derive(Clone, Debug)]
pub struct OpenOptions {
    pub data: PathBuf,
    pub shards: u32,
    pub journal: JournalConfig,
    /// The largest allowed batch: the maximum `max.message.bytes` over all topics.
    pub batch_size_max: u64,
    /// If a journal or partition is corrupt, quarantine it and serve the rest instead of failing.
    pub quarantine_corrupt: bool,
    /// The node belongs to a cluster that can restore its replicas. Damage to a partition that has other replicas then does
    /// not prevent the start (rules 44 and 50).
    pub has_other_nodes: bool,
    /// Fresh random bytes for the nonce of the new incarnation.
    pub nonce: [u8; 16],
    /// The current wall clock time, used as the last write time of idempotent producers found in the log.
    pub wall_ms: i64,
}

/// The partitions and deleted topics according to the metadata. A directory that is not listed is quarantined, never deleted.
#[derive(Clone, Debug, Default)]
pub struct Catalog {
    pub live: HashMap<PartitionId, LogConfig>,
    pub deleted: HashSet<TopicId>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OpenError {
    InUse,
    Io {
        what: String,
        error: IoError,
    },
    Corrupt(String),
    UnsupportedFormat(String),
    /// This caller may not open the directory. It belongs to another node or a multi-node cluster, or it holds a journal
    /// of another data directory or shard.
    Rejected(String),
}

impl OpenError {
    pub(crate) fn io(what: &str) -> impl FnOnce(IoError) -> Self + '_ {
        move |error| Self::Io { what: what.to_owned(), error }
    }

    /// As `io`, for an attempt to lock the data directory.
    pub(crate) fn locking(what: &str) -> impl FnOnce(IoError) -> Self + '_ {
        move |error| if error == IoError::WOULD_BLOCK { Self::InUse } else { Self::io(what)(error) }
    }
}

/// A summary of what recovery did, for logging and for `doctor`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecoveryReport {
    pub is_fresh: bool,
    pub journal_writes: u64,
    pub entries: u64,
    pub bytes: u64,
    /// Bytes removed from segment files because they were not part of the log.
    pub truncated_size: u64,
    pub quarantined: Vec<String>,
    pub damaged: Vec<String>,
    /// Shard, number and position of each final journal write whose direct appends were incomplete.
    pub torn_writes: Vec<(u32, u64, u64)>,
}

pub struct RecoveredShard {
    pub shard: u32,
    pub paths: DataPaths,
    pub superblock: Superblock,
    pub journal_path: PathBuf,
    pub journal_size: u64,
    /// The maximum batch size for this incarnation.
    pub batch_size_max: u32,
    pub checkpoints: AbFile,
    pub partitions: Vec<Partition>,
}

pub struct Recovered {
    pub shards: Vec<RecoveredShard>,
    pub incarnation: Incarnation,
    pub report: RecoveryReport,
}

/// The shard that a partition belongs to.
#[must_use]
pub fn shard_of(id: &PartitionId, shards: u32) -> u32 {
    (crc32c(&id.topic.0).wrapping_add(id.index)) % shards.max(1)
}

/// The directory listing of one partition.
type DirListing = Vec<DirEntry>;

struct Recovery<'a> {
    io: &'a mut dyn Io,
    options: &'a OpenOptions,
    catalog: &'a Catalog,
    paths: DataPaths,
    report: RecoveryReport,
    replays: BTreeMap<PartitionId, Replay>,
    names: BTreeMap<PartitionId, DirListing>,
    /// Deleted partitions. Their journal entries are skipped, and their tombstones are removed at the end.
    deleted: BTreeSet<PartitionId>,
    damaged: BTreeSet<PartitionId>,
    /// The partitions that other nodes can restore.
    restorable: HashSet<PartitionId>,
    /// The partitions that they cannot. One that no checkpoint lists, or that is already quarantined, is not in this set.
    unrestorable: HashSet<PartitionId>,
    /// For each partition, the checkpoint record of its latest owner.
    records: HashMap<PartitionId, PartitionRecord>,
    /// Shards of the previous incarnation whose journals cannot be replayed completely.
    lost_journals: BTreeSet<u32>,
    /// The highest incarnation in the checkpoints of shards that have none for the superblock's incarnation. It is above the
    /// superblock's if that is an old copy, and the new incarnation must be higher still.
    incarnation_used: u64,
}

/// Recovers the data directory and prepares it for `options.shards` shards.
///
/// # Errors
/// Fails if the directory is in use, unreadable, of another format or corrupt. Nothing that a later recovery needs has been
/// changed in that case.
pub fn recover(io: &mut dyn Io, options: &OpenOptions, catalog: &Catalog) -> Result<Recovered, OpenError> {
    let paths = DataPaths::new(&options.data);
    io.lock(&paths.lock()).map_err(OpenError::locking(&format!("lock {}", paths.lock().display())))?;
    match attempt(io, options, catalog, &paths) {
        // Recovery can be repeated until its last step, so on a full disk release the reserve file and try again.
        Err(OpenError::Io { error, .. }) if error.is_no_space() && has_reserve(io, &paths)? => {
            let reserve = paths.reserve();
            block_on(io, |files| async move { release_reserve(&files, &reserve).await })
                .map_err(OpenError::io("release the reserve file"))?;
            attempt(io, options, catalog, &paths)
        }
        outcome => outcome,
    }
}

fn has_reserve(io: &mut dyn Io, paths: &DataPaths) -> Result<bool, OpenError> {
    Ok(io.file_size(&paths.reserve()).map_err(OpenError::io("check for the reserve file"))?.is_some())
}

fn attempt(io: &mut dyn Io, options: &OpenOptions, catalog: &Catalog, paths: &DataPaths) -> Result<Recovered, OpenError> {
    let recovery = Recovery {
        io,
        options,
        catalog,
        paths: paths.clone(),
        report: RecoveryReport::default(),
        replays: BTreeMap::new(),
        names: BTreeMap::new(),
        deleted: BTreeSet::new(),
        damaged: BTreeSet::new(),
        restorable: HashSet::new(),
        unrestorable: HashSet::new(),
        records: HashMap::new(),
        lost_journals: BTreeSet::new(),
        incarnation_used: 0,
    };
    recovery.run()
}

impl Recovery<'_> {
    fn run(mut self) -> Result<Recovered, OpenError> {
        self.make_directories()?;
        let (mut ab_file, old) = self.read_superblock()?;
        self.report.is_fresh = old.incarnation.number == 0;
        let checkpoints = self.read_checkpoints(&old)?;
        self.read_directories(&checkpoints)?;
        self.start_replays(&checkpoints)?;
        let mut lost_writes = Vec::new();
        for ((shard, location), (_, checkpoint)) in (0..).zip(&old.journals).zip(&checkpoints) {
            if !self.lost_journals.contains(&shard) {
                lost_writes.extend(self.replay_journal(shard, location, &old, checkpoint)?);
            }
        }
        self.mark_unadopted_damaged();
        lost_writes.into_iter().try_for_each(|lost| self.keep_lost_batches(lost))?;
        self.finish_replays()?;
        let next = self.next_superblock(&old);
        let shards = self.prepare_shards(&next, &old, &checkpoints)?;
        // Do this as late as possible. If this startup fails, the next one must still find the journals and detect their damage.
        self.quarantine_journals(&old)?;
        block_on(self.io, |files| async move {
            ab_file.write(&files, &next.encode()).await?;
            // Write the second copy too before accepting any work. Otherwise losing the newer copy would revert to the
            // previous incarnation, whose journal has none of this one's data.
            ab_file.write(&files, &next.encode()).await?;
            Ok(next)
        })
        .map_err(OpenError::io("write the superblock"))
        .and_then(|superblock| self.conclude(superblock, shards))
    }

    fn run_task<T: 'static, F: std::future::Future<Output = IoResult<T>> + 'static>(
        &mut self,
        what: &str,
        start: impl FnOnce(Files) -> F,
    ) -> Result<T, OpenError> {
        block_on(self.io, start).map_err(OpenError::io(what))
    }

    fn make_directories(&mut self) -> Result<(), OpenError> {
        let paths = self.paths.clone();
        self.run_task("create the subdirectories of the data directory", |files| async move {
            for path in [&paths.topics(), &paths.checkpoints(), &paths.journals()] {
                files.make_directory(path).await?;
            }
            files.sync_directory(&paths.root).await
        })
    }

    /// Whether the node may start by itself although the partition is damaged. If no checkpoint says how many replicas it has,
    /// it is quarantined, which deletes nothing.
    fn may_heal(&self, id: &PartitionId) -> bool {
        self.options.has_other_nodes && !self.unrestorable.contains(id)
    }

    /// Handles a corrupt partition: fails startup, or quarantines the partition if it may heal or the operator enabled that.
    fn handle_corrupt(&mut self, id: PartitionId, what: String) -> Result<(), OpenError> {
        if !self.options.quarantine_corrupt && !self.may_heal(&id) {
            return Err(OpenError::Corrupt(what));
        }
        self.report.damaged.push(what);
        self.damaged.insert(id);
        Ok(())
    }

    fn replay_journal(
        &mut self,
        shard: u32,
        location: &JournalLocation,
        superblock: &Superblock,
        checkpoint: &Checkpoint,
    ) -> Result<Option<LostWrites>, OpenError> {
        let path = self.options.data.join(&location.path);
        let (outcome, mut suspects) = self.scan_and_apply_journal(shard, location, superblock, checkpoint);
        // If writes are lost, every partition that relied on this journal may miss batches. That includes partitions that
        // joined it after its last checkpoint and partitions that no checkpoint lists.
        suspects.extend(checkpoint.partitions.iter().map(|record| record.id));
        let mut may_heal =
            self.options.has_other_nodes && suspects.iter().all(|id| self.deleted.contains(id) || self.may_heal(id));
        let what = match outcome {
            Ok(mut stats) => {
                let Some((what, later)) = stats.damage.take() else { return self.add_replay_stats(shard, stats).map(|()| None) };
                self.handle_lost_journal(shard, what, may_heal)?;
                self.add_replay_stats(shard, stats)?;
                self.mark_uncheckpointed_damaged();
                let mut entries: BTreeMap<_, _> = suspects.into_iter().map(|id| (id, Vec::new())).collect();
                later.into_iter().for_each(|found| entries.entry(found.1.partition).or_default().push(found));
                return Ok(Some(LostWrites { journal: path, entries }));
            }
            Err(ReplayFailure::Journal(what)) => what,
            Err(ReplayFailure::Absent(what)) => {
                // A missing journal normally stops the start, because the wrong disk may be mounted. The exception is one that an
                // earlier start found damaged and renamed, before it crashed without having written its superblock.
                may_heal &= self.is_file(&quarantined_journal(&path, superblock.incarnation.number))?;
                what
            }
            Err(ReplayFailure::Unreadable(error)) if self.options.quarantine_corrupt || may_heal => {
                format!("the journal {} cannot be read: {error}", path.display())
            }
            Err(ReplayFailure::Io(error) | ReplayFailure::Unreadable(error)) => {
                return Err(OpenError::Io { what: format!("replay {}", location.path.display()), error });
            }
        };
        self.handle_lost_journal(shard, what, may_heal)?;
        self.damaged.extend(suspects);
        self.mark_uncheckpointed_damaged();
        Ok(None)
    }

    /// Replays one journal. Also returns the partitions that had entries in it.
    fn scan_and_apply_journal(
        &mut self,
        shard: u32,
        location: &JournalLocation,
        superblock: &Superblock,
        checkpoint: &Checkpoint,
    ) -> (Result<ReplayStats, ReplayFailure>, BTreeSet<PartitionId>) {
        let path = self.options.data.join(&location.path);
        let mut touched = BTreeSet::new();
        let size = match self.io.file_size(&path) {
            Ok(Some(size)) => size,
            Ok(None) => return (Err(ReplayFailure::Absent(format!("the journal {} is missing", path.display()))), touched),
            Err(error) => return (Err(ReplayFailure::from_journal_error(error)), touched),
        };
        let mut replays = std::mem::take(&mut self.replays);
        let context = ReplayContext { gone: self.deleted.clone(), damaged: self.damaged.clone(), paths: self.paths.clone() };
        let identity = journal_identity(&superblock.directory, shard);
        let search_size = location.search_size;
        let incarnation = superblock.incarnation;
        let (position, number) = (checkpoint.position, checkpoint.number);
        let (outcome, replays, touched) = block_on(self.io, |files| async move {
            let replayed = async {
                let file = files.open(&path, OpenMode::Direct).await.map_err(ReplayFailure::from_journal_error)?;
                journal_replay::wait_for_direct_writes(&files, file).await;
                // Sync the journal first. Writes that a killed process had not synced are replayed into the segments, so
                // they must stay valid.
                files.sync(file).await?;
                // Ignore a partial block that a crash may have left at the end. It never held a journal write.
                let file_size = size / BLOCK_SIZE as u64 * BLOCK_SIZE as u64;
                let start = ScanStart { file, file_size, incarnation, position, number, search_size };
                let replayed = replay(&files, start, &identity, &mut replays, &context, &mut touched).await;
                files.close(file).await?;
                replayed
            };
            let result = replayed.await;
            (result, replays, touched)
        });
        self.replays = replays;
        (outcome, touched)
    }

    fn add_replay_stats(&mut self, shard: u32, stats: ReplayStats) -> Result<(), OpenError> {
        self.report.journal_writes += stats.writes;
        self.report.entries += stats.entries;
        self.report.bytes += stats.bytes;
        self.report.torn_writes.extend(stats.torn.map(|(number, position)| (shard, number, position)));
        stats.corrupt.into_iter().try_for_each(|(id, what)| self.handle_corrupt(id, what))
    }

    /// Handles a corrupt journal: fails startup, or continues without the journal if its partitions may heal or the operator
    /// enabled that.
    fn handle_lost_journal(&mut self, shard: u32, what: String, may_heal: bool) -> Result<(), OpenError> {
        if !self.options.quarantine_corrupt && !may_heal {
            return Err(OpenError::Corrupt(what));
        }
        self.report.damaged.push(what);
        self.lost_journals.insert(shard);
        Ok(())
    }

    fn mark_uncheckpointed_damaged(&mut self) {
        self.damaged.extend(self.replays.keys().filter(|id| !self.records.contains_key(id)));
    }

    /// Marks a partition as damaged if it was moving between shards, and no journal shows its arrival. The arrival, and later
    /// batches, may have been in a lost journal.
    fn mark_unadopted_damaged(&mut self) {
        if !self.lost_journals.is_empty() {
            self.damaged.extend(self.replays.values().filter(|replay| replay.is_fenced).map(|replay| replay.id));
        }
    }

    fn finish_replays(&mut self) -> Result<(), OpenError> {
        let replays = std::mem::take(&mut self.replays);
        let names = std::mem::take(&mut self.names);
        let paths = self.paths.clone();
        let damaged = self.damaged.clone();
        let (results, replays, synced) = block_on(self.io, |files| async move {
            let mut replays = replays;
            let mut results = Vec::new();
            let (mut changed, mut directories) = (Vec::new(), Vec::new());
            let newest = names.iter().filter_map(|(id, names)| newest_index(*id, names, &paths)).collect();
            let index_ends = index_ends(&files, newest).await;
            for (id, replay) in replays.iter_mut().filter(|(id, _)| !damaged.contains(id)) {
                match replay.finish(&files, &paths, &names[id], index_ends.get(id)).await {
                    Ok(()) => {
                        let (paths, directory) = replay.unsynced(&paths);
                        changed.extend(paths);
                        directories.extend(directory);
                    }
                    Err(error) => results.push((*id, error)),
                }
            }
            let synced = sync_all(&files, &changed, &directories).await;
            (results, replays, synced)
        });
        self.replays = replays;
        synced.map_err(OpenError::io("sync the recovered files"))?;
        for (id, error) in results {
            match error {
                ReplayError::Io(error) => return Err(OpenError::Io { what: format!("recover {id:?}"), error }),
                ReplayError::Corrupt(what) => self.handle_corrupt(id, what)?,
            }
        }
        self.report.truncated_size = self.replays.values().map(|replay| replay.truncated_size).sum();
        Ok(())
    }
}

fn newest_index(partition: PartitionId, names: &[DirEntry], paths: &DataPaths) -> Option<IndexFile> {
    let indexes = names.iter().filter_map(|entry| Some((SegmentName::of_index(&entry.name)?, entry.size)));
    let (name, size) = indexes.max()?;
    Some(IndexFile { partition, base: name.base, path: paths.index(&partition, name), size })
}

fn describe(error: &ReplayError) -> String {
    match error {
        ReplayError::Io(error) => error.to_string(),
        ReplayError::Corrupt(what) => what.clone(),
    }
}

//! The last phase of recovery: creates the new incarnation's journals and checkpoints before its superblock is written, and
//! cleans up afterwards.
//!
//! An *incarnation* is one run of the data directory. The *superblock* is the file that names the current one, so writing it
//! switches to the new journals and checkpoints in one step. A *lost* journal is one that could not be replayed completely. A
//! *tombstone* is the renamed directory of a deleted partition.
//!
//! "Rule N" refers to the numbered rules in docs/internals/durability.md.

use super::super::partition_files::{remove_tombstone, rename_durably};
use super::{OpenError, OpenOptions, Recovered, RecoveredShard, Recovery, has_reserve, shard_of};
use crate::io::disk::task::Files;
use crate::io::{BLOCK_SIZE, FileId, IoError, IoResult, Op, OpenMode};
use crate::storage::journal::ab_file::AbFile;
use crate::storage::journal::checkpoint::{CHECKPOINT_MAGIC, Checkpoint};
use crate::storage::journal::header::Incarnation;
use crate::storage::journal::space::{JOURNAL_START, batch_size_max, journal_size_min};
use crate::storage::journal::superblock::{JournalLocation, Superblock};
use crate::storage::log::config::LogConfig;
use crate::storage::log::partition::{Lifecycle, Partition};
use crate::storage::log::segment::{JOURNALS_DIRECTORY, absent_is_empty};
use crate::storage::recovery::journal_replay::{Owner, journal_identity, owner_of, write_first_step, write_zeros};
use crate::storage::types::partition_record::PartitionRecord;
use crate::storage::types::{PartitionId, Sequence};
use std::collections::HashSet;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};

impl Recovery<'_> {
    pub(super) fn next_superblock(&self, old: &Superblock) -> Superblock {
        let incarnation =
            Incarnation { number: old.incarnation.number.max(self.incarnation_used) + 1, nonce: self.options.nonce };
        let journals = (0..self.options.shards)
            .map(|shard| JournalLocation {
                path: Path::new(JOURNALS_DIRECTORY).join(self.journal_name(shard, incarnation.number)),
                size: self.options.journal.size_max,
                search_size: search_size(self.options),
            })
            .collect();
        Superblock { directory: old.directory, incarnation, journals }
    }

    /// The replacement for a lost journal gets a distinct name until the next startup. A crash before the new superblock is
    /// durable reverts to the old one, which would accept an empty journal under the old name as intact.
    fn journal_name(&self, shard: u32, incarnation: u64) -> String {
        if self.lost_journals.contains(&shard) {
            format!("{shard:05}-{incarnation}.journal")
        } else {
            format!("{shard:05}.journal")
        }
    }

    /// Renames lost journals to names that no startup uses. They are kept because they may hold the only copy of some data.
    pub(super) fn quarantine_journals(&mut self, last: &Superblock) -> Result<(), OpenError> {
        for shard in self.lost_journals.clone() {
            let from = self.options.data.join(&last.journals[shard as usize].path);
            if !self.is_file(&from)? {
                continue;
            }
            let mut number = last.incarnation.number;
            let name = |number: u64| quarantined_journal(&from, number);
            while self.is_file(&name(number))? {
                number += 1;
            }
            let (to, identity) = (name(number), journal_identity(&last.directory, shard));
            self.run_task(
                "quarantine a journal",
                |files| async move { quarantine_journal(&files, &from, &to, &identity).await },
            )?;
        }
        Ok(())
    }

    pub(super) fn is_file(&mut self, path: &Path) -> Result<bool, OpenError> {
        Ok(self.io.file_size(path).map_err(OpenError::io("check for a journal file"))?.is_some())
    }

    /// Creates the journals and checkpoints of the new incarnation. They become valid only when its superblock is written.
    pub(super) fn prepare_shards(
        &mut self,
        superblock: &Superblock,
        last: &Superblock,
        old: &[(AbFile, Checkpoint)],
    ) -> Result<Vec<RecoveredShard>, OpenError> {
        let mut shards = Vec::new();
        for (shard, location) in superblock.journals.iter().enumerate() {
            let shard = shard as u32;
            let path = self.options.data.join(&location.path);
            let is_in_use = last.journals.get(shard as usize).is_some_and(|known| known.path == location.path);
            let size = self.prepare_journal(&path, journal_identity(&superblock.directory, shard), is_in_use)?;
            let ab_file = old.get(shard as usize).map_or_else(
                || AbFile::new(CHECKPOINT_MAGIC, &self.paths.checkpoints(), &format!("{shard:05}")),
                |(ab_file, _)| ab_file.clone(),
            );
            let mut shard = RecoveredShard {
                shard,
                paths: self.paths.clone(),
                superblock: superblock.clone(),
                journal_path: path,
                journal_size: size,
                batch_size_max: u32::try_from(self.options.batch_size_max.min(batch_size_max(size))).unwrap_or(u32::MAX),
                checkpoints: ab_file,
                partitions: Vec::new(),
            };
            self.write_checkpoint(&mut shard)?;
            shards.push(shard);
        }
        Ok(shards)
    }

    /// Writes one copy of the new incarnation's initial checkpoint.
    fn write_checkpoint(&mut self, shard: &mut RecoveredShard) -> Result<(), OpenError> {
        let checkpoint = Checkpoint {
            incarnation: shard.superblock.incarnation,
            position: JOURNAL_START,
            number: 1,
            sequence_next: Sequence(1),
            partitions: self.records_of(shard.shard),
        };
        let mut ab_file = shard.checkpoints.clone();
        shard.checkpoints = self.run_task("write a checkpoint", |files| async move {
            ab_file.write_and_sync_directory(&files, &checkpoint.encode()).await?;
            Ok(ab_file)
        })?;
        Ok(())
    }

    /// Overwrites the second checkpoint copies, which the previous incarnation needed until now. An idle shard writes no
    /// later checkpoint, so a single bad block could otherwise make its journal unusable at the next startup.
    fn write_second_copies(&mut self, shards: &mut [RecoveredShard]) -> Result<(), OpenError> {
        for shard in shards {
            match self.write_checkpoint(shard) {
                // The next checkpoint tries again.
                Err(OpenError::Io { error, .. }) if error.is_no_space() => {}
                written => written?,
            }
        }
        Ok(())
    }

    /// The record of a quarantined partition. It keeps the last known state, so that no later startup treats the partition
    /// as intact or empty.
    fn damaged_record(&self, id: &PartitionId) -> PartitionRecord {
        let known = self.records.get(id).cloned().unwrap_or_else(|| PartitionRecord { id: *id, ..PartitionRecord::default() });
        PartitionRecord { is_damaged: true, is_released: false, last_sequence: Sequence(0), ..known }
    }

    fn records_of(&mut self, shard: u32) -> Vec<PartitionRecord> {
        let shards = self.options.shards;
        let damaged: Vec<PartitionId> = self.damaged.iter().filter(|id| shard_of(id, shards) == shard).copied().collect();
        let mut records: Vec<PartitionRecord> = damaged.iter().map(|id| self.damaged_record(id)).collect();
        let own = self.replays.iter_mut().filter(|(id, _)| shard_of(id, shards) == shard && !self.damaged.contains(id));
        records.extend(own.map(|(_, replay)| replay.record()));
        records
    }

    /// Creates a journal file with its identity block and an initial pre-written region. That region fits the largest batch,
    /// because an appended batch cannot wait for disk space. An existing file is only extended, if there is space, and never
    /// cleared: until the new superblock is durable, a crash repeats recovery from its contents.
    fn prepare_journal(&mut self, path: &Path, identity: Vec<u8>, is_in_use: bool) -> Result<u64, OpenError> {
        let found = self.io.file_size(path).map_err(OpenError::io("check for a journal file"))?.unwrap_or(0);
        let found = found / BLOCK_SIZE as u64 * BLOCK_SIZE as u64;
        let OpenOptions { journal, batch_size_max: wanted, .. } = self.options;
        let size = journal_size_min(batch_size_max(journal.size_max).min(*wanted)).max(JOURNAL_START + journal.step);
        let own_path = path.to_owned();
        let made = self.run_task("create a journal", |files| async move {
            let make = async |file| match make_journal(&files, file, &identity, found, size).await {
                // The disk is full. Give back the partial extension, since other files need the remaining space.
                Err(error) if is_in_use && error.is_no_space() => {
                    files.call(Op::SetSize { file, size: found }).await.map(|_| Some(found))
                }
                made => made,
            };
            let size = files.with_file(&own_path, OpenMode::Direct, make).await?;
            files.sync_directory(parent_of(&own_path)).await?;
            Ok(size)
        })?;
        made.ok_or_else(|| {
            let path = path.display();
            OpenError::Rejected(format!(
                "{path} belongs to another data directory or shard, or is not a journal: move the file out of this data directory"
            ))
        })
    }

    /// Creates the reserve file, which keeps checkpoints and deletions working on a full disk (rule 8). If the disk is
    /// already full, none is created.
    fn reserve(&mut self) -> Result<(), OpenError> {
        let path = self.paths.reserve();
        if has_reserve(self.io, &self.paths)? {
            return Ok(());
        }
        self.run_task("create the reserve file", |files| async move { super::super::reserve::make_reserve(&files, &path).await })
    }

    /// Cleans up after the new superblock is durable and assembles the result.
    pub(super) fn conclude(mut self, superblock: Superblock, mut shards: Vec<RecoveredShard>) -> Result<Recovered, OpenError> {
        self.write_second_copies(&mut shards)?;
        self.reserve()?;
        self.remove_tombstones()?;
        self.remove_surplus_journals(&superblock)?;
        let count = self.options.shards;
        for id in &self.damaged {
            let Some(config) = self.catalog.live.get(id).copied().or(self.is_awaited(id).then(LogConfig::default)) else {
                continue;
            };
            let partition = Partition::new(*id, config, Lifecycle::quarantined(self.damaged_record(id)));
            shards[shard_of(id, count) as usize].partitions.push(partition);
        }
        for (id, replay) in self.replays.into_iter().filter(|(id, _)| !self.damaged.contains(id)) {
            shards[shard_of(&id, count) as usize].partitions.push(replay.into_partition());
        }
        Ok(Recovered { shards, incarnation: superblock.incarnation, report: self.report })
    }

    /// Deletes the tombstones. No journal of the new incarnation refers to their partitions.
    fn remove_tombstones(&mut self) -> Result<(), OpenError> {
        for id in std::mem::take(&mut self.deleted) {
            let entries = match self.io.list(&self.paths.tombstone(&id)) {
                Err(IoError::NOT_FOUND) => continue,
                listed => listed.map_err(OpenError::io("list a tombstone"))?,
            };
            let (paths, wall_ms) = (self.paths.clone(), self.options.wall_ms);
            self.run_task(
                "remove a tombstone",
                |files| async move { remove_tombstone(&files, &paths, &id, entries, wall_ms).await },
            )?;
        }
        Ok(())
    }

    /// Deletes the journals of shards that no longer exist, and the temporary replacements of lost journals.
    fn remove_surplus_journals(&mut self, superblock: &Superblock) -> Result<(), OpenError> {
        let directory = self.paths.journals();
        let entries = absent_is_empty(self.io.list(&directory)).map_err(OpenError::io("list the journals"))?;
        let kept: HashSet<Option<&OsStr>> = superblock.journals.iter().map(|location| location.path.file_name()).collect();
        for entry in entries.into_iter().filter(|entry| !kept.contains(&Some(OsStr::new(&entry.name)))) {
            let Some(shard) = shard_of_journal(&entry.name) else { continue };
            let (path, identity) = (directory.join(&entry.name), journal_identity(&superblock.directory, shard));
            self.run_task("remove a journal", |files| async move { remove_own_journal(&files, &path, &identity).await })?;
        }
        Ok(())
    }
}

pub(super) fn quarantined_journal(journal: &Path, incarnation: u64) -> PathBuf {
    journal.with_extension(format!("damaged-{incarnation}"))
}

fn parent_of(journal: &Path) -> &Path {
    journal.parent().expect("a journal must have a parent directory")
}

/// Parses the shard number from a journal file name. Returns `None` for any other name.
fn shard_of_journal(name: &str) -> Option<u32> {
    let stem = name.strip_suffix(".journal")?;
    stem.split('-').next()?.parse().ok()
}

async fn owner_at(files: &Files, path: &Path, identity: &[u8]) -> IoResult<Owner> {
    files.with_file(path, OpenMode::Direct, async |file| owner_of(files, file, identity).await).await
}

/// Renames a lost journal, unless it belongs to another data directory or shard, which may need it.
async fn quarantine_journal(files: &Files, from: &Path, to: &Path, identity: &[u8]) -> IoResult<()> {
    match owner_at(files, from, identity).await {
        Ok(Owner::Other) => Ok(()),
        Err(error) if !error.is_unreadable() => Err(error),
        _ => rename_durably(files, from, to, parent_of(from)).await,
    }
}

/// Initializes or extends a journal file and returns its size, or `None` if it belongs to another data directory.
async fn make_journal(files: &Files, file: FileId, identity: &[u8], found: u64, size: u64) -> IoResult<Option<u64>> {
    match owner_of(files, file, identity).await? {
        Owner::Other | Owner::Unknown => Ok(None),
        Owner::Unclaimed => write_first_step(files, file, identity, size).await.map(|()| Some(size)),
        Owner::Own if found < size => write_zeros(files, file, found, size).await.map(|()| Some(size)),
        // Sync it, because a startup that was killed may have created it without making it durable.
        Owner::Own => files.sync(file).await.map(|()| Some(found)),
    }
}

async fn remove_own_journal(files: &Files, path: &Path, identity: &[u8]) -> IoResult<()> {
    // An unreadable file is kept too.
    match owner_at(files, path, identity).await {
        Ok(Owner::Own) => files.remove_file(path).await,
        _ => Ok(()),
    }
}

/// How far past the last intact write recovery must search for writes that were in flight or acknowledged after the missing one.
fn search_size(options: &OpenOptions) -> u64 {
    // Count the missing write, those in flight with it, and the first one started after it became durable. One of them may
    // be an oversize single-batch write, which is never in flight together with others.
    let count = options.journal.depth as u64 + 2;
    count * options.journal.write_size_max as u64 + options.batch_size_max + (1 << 20)
}

//! The first phase of recovery: reads the superblock, checkpoints, partition directories and identity files of the previous
//! run. Unknown directories are quarantined, and those of deleted topics are renamed to tombstones.
//!
//! The *superblock* names the previous run (its *incarnation*) and its journals. Each shard's *checkpoint* has the state of its
//! partitions at the point where the replay of its journal starts. This file compares them with the directories on disk and the
//! topics in the metadata, and prepares one `Replay` for each partition. To *quarantine* is to take out of service without
//! deleting, and a *tombstone* is a directory that is renamed for later deletion.
//!
//! "Rule N" refers to the numbered rules in docs/internals/durability.md.

use super::{OpenError, Recovery, describe};
use crate::io::disk::task::Files;
use crate::io::{AlignedBuffer, FileId, IoError, IoResult, Op, OpenMode};
use crate::storage::format::describe_format;
use crate::storage::journal::ab_file::{AbFile, Copies, FORMAT};
use crate::storage::journal::checkpoint::{CHECKPOINT_MAGIC, Checkpoint};
use crate::storage::journal::superblock::{SUPERBLOCK_MAGIC, Superblock};
use crate::storage::log::identity::{Identity, IdentityError};
use crate::storage::log::producer_state::ProducerState;
use crate::storage::log::producer_state::file::read_saved;
use crate::storage::log::segment::{ARRIVING_MARKER, TOMBSTONE_SUFFIX, absent_is_empty};
use crate::storage::partition_files::quarantine;
use crate::storage::recovery::replay::Replay;
use crate::storage::recovery::replay::ReplayError;
use crate::storage::types::Offset;
use crate::storage::types::PartitionId;
use crate::storage::types::partition_record::PartitionRecord;
use std::collections::{BTreeSet, HashMap};
use std::path::PathBuf;

impl Recovery<'_> {
    /// Reads the superblock. It lists no journals until the first startup has completed.
    pub(super) fn read_superblock(&mut self) -> Result<(AbFile, Superblock), OpenError> {
        let root = self.paths.root.clone();
        let (ab_file, copies) = self.run_task("read the superblock", |files| async move {
            let mut ab_file = AbFile::new(SUPERBLOCK_MAGIC, &root, "superblock");
            let copies = ab_file.read(&files).await?;
            Ok((ab_file, copies))
        })?;
        reject_other_format(&copies, "the superblock")?;
        if let Some(copy) = copies.valid.first() {
            let superblock =
                Superblock::decode(&copy.payload).ok_or_else(|| OpenError::Corrupt("the superblock cannot be decoded".into()))?;
            return Ok((ab_file, superblock));
        }
        // A first startup that crashed before its superblock was durable cannot have acknowledged anything.
        let topics = absent_is_empty(self.io.list(&self.paths.topics())).map_err(OpenError::io("list the topics"))?;
        if topics.is_empty() {
            return self.assign_directory_id(ab_file);
        }
        Err(OpenError::Corrupt("both copies of the superblock are missing or damaged, but there are topics".into()))
    }

    /// Assigns the directory id and makes it durable before any journal uses it. If the first startup crashes after creating
    /// journals, the next one must recognize them as its own.
    fn assign_directory_id(&mut self, mut ab_file: AbFile) -> Result<(AbFile, Superblock), OpenError> {
        let superblock = Superblock { directory: self.options.nonce, ..Superblock::default() };
        self.run_task("write the first superblock", |files| async move {
            ab_file.write(&files, &superblock.encode()).await?;
            Ok((ab_file, superblock))
        })
    }

    /// Reads each journal's newest checkpoint of the superblock's incarnation. The A/B file continues from that generation,
    /// so the copy that recovery depends on is not the one overwritten next.
    pub(super) fn read_checkpoints(&mut self, superblock: &Superblock) -> Result<Vec<(AbFile, Checkpoint)>, OpenError> {
        let mut found = Vec::new();
        for shard in 0..superblock.journals.len() as u32 {
            let directory = self.paths.checkpoints();
            let (mut ab_file, copies) = self.run_task("read a checkpoint", |files| async move {
                let mut ab_file = AbFile::new(CHECKPOINT_MAGIC, &directory, &format!("{shard:05}"));
                let copies = ab_file.read(&files).await?;
                Ok((ab_file, copies))
            })?;
            reject_other_format(&copies, "a checkpoint")?;
            // Without either file, a disk that is not mounted is more likely than damage.
            let may_heal = self.options.has_other_nodes && copies.valid.len() + copies.damaged > 0;
            let incarnations = copies.valid.iter().filter_map(|copy| Some(Checkpoint::decode(&copy.payload)?.incarnation.number));
            let newest = incarnations.max().unwrap_or(0);
            let own = copies.valid.into_iter().find_map(|copy| {
                let checkpoint = Checkpoint::decode(&copy.payload)?;
                (checkpoint.incarnation == superblock.incarnation).then_some((copy.generation, checkpoint))
            });
            match own {
                Some((generation, _)) => ab_file.generation = generation,
                // Without a checkpoint, the replay start position is unknown.
                None => {
                    let what = format!("shard {shard} has no valid checkpoint for this incarnation");
                    self.handle_lost_journal(shard, what, may_heal)?;
                    self.incarnation_used = self.incarnation_used.max(newest);
                }
            }
            found.push((ab_file, own.map(|(_, checkpoint)| checkpoint).unwrap_or_default()));
        }
        Ok(found)
    }

    pub(super) fn read_directories(&mut self, checkpoints: &[(AbFile, Checkpoint)]) -> Result<(), OpenError> {
        let topics = self.paths.topics();
        let entries = absent_is_empty(self.io.list(&topics)).map_err(OpenError::io("list the topics"))?;
        let checkpointed: BTreeSet<PartitionId> =
            checkpoints.iter().flat_map(|(_, checkpoint)| &checkpoint.partitions).map(|record| record.id).collect();
        let records = checkpoints.iter().flat_map(|(_, checkpoint)| &checkpoint.partitions);
        // Without any partition directory, a disk that is not mounted is more likely than damage.
        if self.options.has_other_nodes && !entries.is_empty() {
            self.restorable = records.clone().filter(|record| record.high_watermark.is_some()).map(|record| record.id).collect();
        }
        let unrestorable = records.filter(|record| !self.restorable.contains(&record.id) && !record.is_damaged);
        self.unrestorable = unrestorable.map(|record| record.id).collect();
        for entry in entries {
            let bare = entry.name.strip_suffix(TOMBSTONE_SUFFIX).unwrap_or(&entry.name);
            match PartitionId::from_directory(bare) {
                Some(id) if bare != entry.name => drop(self.deleted.insert(id)),
                Some(id) if self.catalog.live.contains_key(&id) || (checkpointed.contains(&id) && self.is_awaited(&id)) => {
                    let names = self.io.list(&topics.join(&entry.name)).map_err(OpenError::io("list a partition directory"))?;
                    if names.iter().any(|file| file.name == ARRIVING_MARKER) {
                        self.move_to_tombstone(&id)?;
                    } else {
                        self.names.insert(id, names);
                    }
                }
                Some(id) if self.catalog.deleted.contains(&id.topic) => self.move_to_tombstone(&id)?,
                id => self.quarantine_directory(&entry.name, id.is_some_and(|id| checkpointed.contains(&id)))?,
            }
        }
        for id in checkpointed.difference(&self.names.keys().copied().collect()) {
            if self.catalog.deleted.contains(&id.topic) {
                self.deleted.insert(*id);
            } else if !self.deleted.contains(id) {
                self.handle_corrupt(*id, format!("{id:?}: its directory is missing"))?;
            }
        }
        Ok(())
    }

    /// Whether a partition that the metadata does not list should be recovered anyway, because this node's copy of the metadata
    /// log may merely have lost its last entries. Other nodes restore them, and the replica does nothing until it has its
    /// settings and its role.
    pub(super) fn is_awaited(&self, id: &PartitionId) -> bool {
        self.options.has_other_nodes && !self.catalog.deleted.contains(&id.topic)
    }

    /// Deletes a partition whose topic the metadata has deleted, or an unfinished copy from another drive.
    fn move_to_tombstone(&mut self, id: &PartitionId) -> Result<(), OpenError> {
        let (from, to, parent) = (self.paths.partition(id), self.paths.tombstone(id), self.paths.topics());
        self.deleted.insert(*id);
        self.run_task("rename a deleted partition", |files| async move {
            files.call(Op::Rename { from, to }).await?;
            files.sync_directory(&parent).await
        })
    }

    fn quarantine_directory(&mut self, name: &str, is_checkpointed: bool) -> Result<(), OpenError> {
        if is_checkpointed {
            return Err(OpenError::Corrupt(format!("{name} is in the checkpoint but not in the metadata")));
        }
        let (paths, name, wall_ms) = (self.paths.clone(), name.to_owned(), self.options.wall_ms);
        self.report.quarantined.push(name.clone());
        self.run_task("quarantine an unknown directory", |files| async move { quarantine(&files, &paths, &name, wall_ms).await })
    }

    pub(super) fn start_replays(&mut self, checkpoints: &[(AbFile, Checkpoint)]) -> Result<(), OpenError> {
        let mut records: HashMap<PartitionId, PartitionRecord> = HashMap::new();
        for record in checkpoints.iter().flat_map(|(_, checkpoint)| &checkpoint.partitions) {
            let is_newer = records.get(&record.id).is_none_or(|known| known.ownership < record.ownership);
            if is_newer && !self.deleted.contains(&record.id) {
                records.insert(record.id, record.clone());
            }
        }
        let ids: Vec<PartitionId> = self.names.keys().copied().collect();
        let identities = self.read_identities(&ids)?;
        let mut uncheckpointed = Vec::new();
        for (id, identity) in ids.into_iter().zip(identities) {
            let config = self.catalog.live.get(&id).copied().unwrap_or_default();
            let snapshot = records.get(&id).filter(|record| !record.is_damaged).map(|record| record.producers.clone());
            let (snapshot, directory) = (snapshot.unwrap_or_default(), self.paths.partition(&id));
            let saved = self
                .run_task("read a file of producers", |files| async move { read_saved(&files, &directory, &snapshot).await })?;
            let names = &self.names[&id];
            match (identity, records.get(&id)) {
                (_, Some(record)) if record.is_damaged => {
                    self.handle_corrupt(id, format!("{id:?}: an earlier startup found it damaged"))?
                }
                (Ok(identity), Some(record)) if identity.partition == id => {
                    if saved.is_none() {
                        let what = "its file of idle producers is damaged or missing, so they are rebuilt from the log";
                        self.report.damaged.push(format!("{id:?}: {what}"));
                    }
                    let producers = ProducerState::from_record(record, saved.as_deref().unwrap_or_default())
                        .map_err(|_| ReplayError::Corrupt(format!("checkpoint of {id:?} has invalid producers")));
                    match producers.and_then(|state| Replay::from_record(record, state, config, names, self.options.wall_ms)) {
                        Ok(mut replay) => {
                            replay.inexact_from = saved.is_none().then_some(Offset::MAX);
                            replay.allows_holes = self.restorable.contains(&id);
                            self.replays.insert(id, replay);
                        }
                        Err(error) => self.handle_corrupt(id, describe(&error))?,
                    }
                }
                (Ok(identity), None) if identity.partition == id => {
                    let mut replay = Replay::empty(id, config, names, self.options.wall_ms);
                    replay.durability = identity.durability;
                    replay.ownership = identity.ownership;
                    uncheckpointed.push(id);
                    self.replays.insert(id, replay);
                }
                (Err(IdentityError::UnsupportedFormat(format)), _) => {
                    return Err(OpenError::UnsupportedFormat(format!("{id:?} has format {format}")));
                }
                // The crash interrupted the partition's creation. Nothing in it was acknowledged, so it is safe to create it
                // again.
                (Err(IdentityError::Damaged), None) if names.iter().all(|entry| entry.name == "identity") => {}
                _ => self.handle_corrupt(id, format!("{id:?}: its identity file is damaged or belongs to another partition"))?,
            }
        }
        self.records = records;
        if !self.lost_journals.is_empty() {
            self.mark_uncheckpointed_damaged();
        }
        self.sync_identities(&uncheckpointed)
    }

    /// Syncs partitions that no checkpoint lists. The previous run may have died between creating and syncing them, and they
    /// must be fully durable before a checkpoint includes them (rule 10).
    fn sync_identities(&mut self, ids: &[PartitionId]) -> Result<(), OpenError> {
        let paths: Vec<(PathBuf, PathBuf)> = ids.iter().map(|id| (self.paths.identity(id), self.paths.partition(id))).collect();
        let topics = self.paths.topics();
        self.run_task("sync identity files", |files| async move {
            for (identity, directory) in &paths {
                files.sync_path(identity, OpenMode::Write).await?;
                files.sync_directory(directory).await?;
            }
            files.sync_directory(&topics).await
        })
    }

    fn read_identities(&mut self, ids: &[PartitionId]) -> Result<Vec<Result<Identity, IdentityError>>, OpenError> {
        let paths: Vec<PathBuf> = ids.iter().map(|id| self.paths.identity(id)).collect();
        let contents = self.run_task("read identity files", |files| async move { read_all(&files, paths).await })?;
        Ok(contents.into_iter().map(|bytes| Identity::decode(&bytes.unwrap_or_default())).collect())
    }
}

fn reject_other_format(copies: &Copies, what: &str) -> Result<(), OpenError> {
    match copies.unsupported_format {
        Some(format) => Err(OpenError::UnsupportedFormat(describe_format(what, format, FORMAT))),
        None => Ok(()),
    }
}

/// Reads many small files concurrently and returns their contents in order, with `None` for a missing file.
async fn read_all(files: &Files, paths: Vec<PathBuf>) -> IoResult<Vec<Option<Vec<u8>>>> {
    const SMALL: usize = 4096;
    let mut contents = Vec::with_capacity(paths.len());
    for group in paths.chunks(64) {
        let opened = files.all(group.iter().map(|path| Op::Open { path: path.clone(), mode: OpenMode::Read }).collect()).await;
        let buffers: Vec<AlignedBuffer> = group.iter().map(|_| AlignedBuffer::new(SMALL)).collect();
        let mut reads = Vec::new();
        let mut closes = Vec::new();
        for (result, buffer) in opened.iter().zip(&buffers) {
            match result {
                Ok(id) => {
                    let file = FileId(*id as u32);
                    reads.push(Op::Read { file, position: 0, target: buffer.io_slice(0, SMALL) });
                    closes.push(Op::Close { file });
                }
                Err(IoError::NOT_FOUND) => {}
                Err(error) => return Err(*error),
            }
        }
        let counts = files.all(reads).await;
        files.all_ok(closes).await?;
        let mut counts = counts.into_iter();
        for (result, buffer) in opened.iter().zip(&buffers) {
            contents.push(match result {
                Ok(_) => Some(buffer.bytes()[..counts.next().expect("there is one read per opened file")? as usize].to_vec()),
                Err(_) => None,
            });
        }
    }
    Ok(contents)
}

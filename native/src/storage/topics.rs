//! The topic catalog: the names, ids and settings of topics, as recovery and inspection read them from the metadata log. Only
//! the controller writes that log. A topic is durable in it before any of its directories is created (durability.md rule 12),
//! and a deletion is durable before any is renamed (rule 10).

pub(crate) mod record;
#[cfg(test)]
mod tests;

use super::format::describe_metadata_format;
use super::{Catalog, OpenError};
use crate::consensus::{Consensus, ConsensusError, StoredLog};
use crate::io::{Io, IoResult};
use crate::storage::journal::ab_file::AbFile;
use crate::storage::journal::superblock::{SUPERBLOCK_MAGIC, SUPERBLOCK_NAME};
use crate::storage::log::config::LogConfig;
use crate::storage::log::segment::DataPaths;
use crate::storage::types::{PartitionId, TopicId};
pub use record::TopicRecord;
use record::TopicTable;
use std::collections::{BTreeSet, HashMap};
use std::path::Path;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Topic {
    pub id: TopicId,
    pub name: String,
    pub partitions_count: u32,
    pub config: LogConfig,
    pub is_deleted: bool,
}

/// The catalog as `open` would leave it, obtained without modifying the disk.
pub struct ReadTopics {
    pub topics: Topics,
    /// Size of an unacknowledged last append, which `open` would truncate.
    pub torn_size: u64,
}

pub struct Topics {
    /// `None` if the catalog is read-only or the log was handed to the control plane.
    consensus: Option<Consensus>,
    state: CatalogState,
}

/// The state built from the records.
#[derive(Default)]
struct CatalogState {
    topics: TopicTable,
    /// Topics deleted by an entry that may still be rolled back. Their directories are kept.
    uncertain: BTreeSet<TopicId>,
    is_replicated: bool,
}

impl Topics {
    /// Opens the metadata log for `node`, or for whichever node owns it if that is `None`. A directory that no node owned before
    /// is assigned to `node`. `is_fresh` means no superblock exists, so a missing log is new rather than lost. The data directory
    /// must exist.
    ///
    /// # Errors
    /// Fails if the catalog is corrupt, missing, unreadable or of another format, or if the directory belongs to another node.
    pub fn open(io: &mut dyn Io, data: &Path, is_fresh: bool, node: Option<u64>) -> Result<Self, OpenError> {
        let directory = DataPaths::new(data).metadata();
        // Validate read-only first, so that metadata that cannot be interpreted is left unmodified.
        if let Some((stored, _)) = Consensus::read(io, &directory).map_err(open_error)? {
            reduce(&stored)?;
        }
        let consensus = Consensus::open(io, &directory, is_fresh, node).map_err(open_error)?;
        let state = reduce(consensus.stored())?;
        Ok(Self { consensus: Some(consensus), state })
    }

    /// Reads the catalog without modifying the disk. The result is read-only. Returns `None` if there is no catalog.
    ///
    /// # Errors
    /// Fails if the catalog is corrupt, unreadable or of another format.
    pub fn read(io: &mut dyn Io, data: &Path) -> Result<Option<ReadTopics>, OpenError> {
        let directory = DataPaths::new(data).metadata();
        let Some((stored, torn_size)) = Consensus::read(io, &directory).map_err(open_error)? else { return Ok(None) };
        let topics = Self { consensus: None, state: reduce(&stored)? };
        Ok(Some(ReadTopics { topics, torn_size }))
    }

    /// Whether the directory belongs to a cluster of several nodes.
    #[must_use]
    pub fn is_replicated(&self) -> bool {
        self.state.is_replicated
    }

    /// Hands the log to the control plane. Only the first call returns it. The catalog does not follow later changes.
    pub fn take_consensus(&mut self) -> Option<Consensus> {
        self.consensus.take()
    }

    /// The live partitions and deleted topics, as recovery needs them.
    #[must_use]
    pub fn catalog(&self) -> Catalog {
        let CatalogState { topics, uncertain, .. } = &self.state;
        let (deleted, live): (Vec<&Topic>, Vec<&Topic>) =
            topics.by_id.values().partition(|topic| topic.is_deleted && !uncertain.contains(&topic.id));
        let mut partitions = HashMap::new();
        for topic in live {
            partitions.extend((0..topic.partitions_count).map(|index| (PartitionId { topic: topic.id, index }, topic.config)));
        }
        Catalog { live: partitions, deleted: deleted.into_iter().map(|topic| topic.id).collect() }
    }

    /// The name of a topic, including a deleted one.
    #[must_use]
    pub fn name_of(&self, id: &TopicId) -> Option<&str> {
        self.state.topics.by_id.get(id).map(|topic| topic.name.as_str())
    }

    /// The live topics, ordered by id.
    pub fn list(&self) -> impl Iterator<Item = &Topic> {
        self.state.topics.by_id.values().filter(|topic| !topic.is_deleted)
    }
}

/// Whether the directory never had a superblock, which means nothing in it was ever acknowledged.
///
/// # Errors
/// Fails if the directory cannot be read.
pub fn is_fresh(io: &mut dyn Io, data: &Path) -> Result<bool, OpenError> {
    let superblock = AbFile::new(SUPERBLOCK_MAGIC, data, SUPERBLOCK_NAME);
    for path in superblock.paths() {
        let found = io.file_size(path).map_err(|error| OpenError::Io { what: format!("check for {}", path.display()), error })?;
        if found.is_some() {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Whether a node has ever started in this directory. It creates the lock file first, but a copied directory may lack it.
///
/// # Errors
/// Fails if the directory is missing or cannot be read.
pub fn was_initialized(io: &mut dyn Io, data: &Path) -> IoResult<bool> {
    let paths = DataPaths::new(data);
    let mut traces = vec![paths.lock(), paths.metadata()];
    traces.extend(AbFile::new(SUPERBLOCK_MAGIC, data, SUPERBLOCK_NAME).paths().iter().cloned());
    let entries = io.list(data)?;
    Ok(entries.iter().any(|entry| traces.contains(&data.join(&entry.name))))
}

fn reduce(stored: &StoredLog) -> Result<CatalogState, OpenError> {
    let mut state = CatalogState { is_replicated: !stored.is_standalone(), ..CatalogState::default() };
    let certain = stored.known_committed_index();
    for (index, record) in stored.records().map_err(OpenError::Corrupt)? {
        let Some(change) = TopicRecord::decode(&record).map_err(OpenError::Corrupt)? else { continue };
        change.apply(&mut state.topics).map_err(OpenError::Corrupt)?;
        if let TopicRecord::Deleted { id } = change
            && index > certain
        {
            state.uncertain.insert(id);
        }
    }
    Ok(state)
}

fn open_error(error: ConsensusError) -> OpenError {
    match error {
        ConsensusError::Io(error) => OpenError::Io { what: "access the metadata journal".into(), error },
        ConsensusError::Corrupt(what) => OpenError::Corrupt(what),
        ConsensusError::UnsupportedFormat(format) => OpenError::UnsupportedFormat(describe_metadata_format(format)),
        ConsensusError::Rejected(why) => OpenError::Rejected(why),
        ConsensusError::NotLeader
        | ConsensusError::Busy
        | ConsensusError::Malformed
        | ConsensusError::LogWentBack
        | ConsensusError::LogForked { .. } => {
            unreachable!("a single-node quorum is always leader and commits its own proposals: {error:?}")
        }
    }
}

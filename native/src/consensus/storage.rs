//! Implements the raft crate's `Storage` trait over the in-memory log.

use super::members::{MemberChange, Members};
use super::record::{HardState, LogEntry, Snapshot};
use super::stored::StoredLog;
use protobuf::Message as _;
use raft::eraftpb::{self, EntryType};
use raft::{GetEntriesContext, RaftState, Storage, StorageError};

pub struct LogStorage {
    pub stored: StoredLog,
}

impl Storage for LogStorage {
    fn initial_state(&self) -> raft::Result<RaftState> {
        Ok(RaftState { hard_state: to_hard_state(&self.stored.hard_state), conf_state: to_conf_state(&self.stored.snapshot) })
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        max_size: impl Into<Option<u64>>,
        _: GetEntriesContext,
    ) -> raft::Result<Vec<eraftpb::Entry>> {
        let first = self.stored.snapshot.index + 1;
        if low < first {
            return Err(StorageError::Compacted.into());
        }
        let entries = self.stored.entries.get((low - first) as usize..(high - first) as usize);
        let mut entries: Vec<eraftpb::Entry> = entries.ok_or(StorageError::Unavailable)?.iter().map(to_raft_entry).collect();
        raft::util::limit_size(&mut entries, max_size.into());
        Ok(entries)
    }

    fn term(&self, index: u64) -> raft::Result<u64> {
        if index < self.stored.snapshot.index {
            return Err(StorageError::Compacted.into());
        }
        self.stored.term_of(index).ok_or_else(|| StorageError::Unavailable.into())
    }

    fn first_index(&self) -> raft::Result<u64> {
        Ok(self.stored.snapshot.index + 1)
    }

    fn last_index(&self) -> raft::Result<u64> {
        Ok(self.stored.last_index())
    }

    fn snapshot(&self, request_index: u64, _: u64) -> raft::Result<eraftpb::Snapshot> {
        let snapshot = &self.stored.snapshot;
        if snapshot.index < request_index {
            return Err(StorageError::SnapshotTemporarilyUnavailable.into());
        }
        let mut result = eraftpb::Snapshot { data: snapshot.content.clone().into(), ..Default::default() };
        let metadata = result.mut_metadata();
        metadata.index = snapshot.index;
        metadata.term = snapshot.term;
        metadata.set_conf_state(to_conf_state(snapshot));
        Ok(result)
    }
}

fn to_hard_state(hard_state: &HardState) -> eraftpb::HardState {
    eraftpb::HardState { term: hard_state.term, vote: hard_state.vote, commit: hard_state.commit, ..Default::default() }
}

fn to_conf_state(snapshot: &Snapshot) -> eraftpb::ConfState {
    eraftpb::ConfState::from((snapshot.voters.clone(), snapshot.learners.clone()))
}

fn to_raft_entry(entry: &LogEntry) -> eraftpb::Entry {
    let (entry_type, data) = match entry.change {
        Some(change) => {
            (EntryType::EntryConfChange, change.to_raft().write_to_bytes().expect("a change can always be serialized"))
        }
        None => (EntryType::EntryNormal, entry.content.clone()),
    };
    eraftpb::Entry { entry_type, index: entry.index, term: entry.term, data: data.into(), ..Default::default() }
}

pub fn from_hard_state(state: &eraftpb::HardState) -> HardState {
    HardState { term: state.term, vote: state.vote, commit: state.commit }
}

/// Returns `None` for an entry that this log cannot store.
pub fn try_from_raft_entry(entry: &eraftpb::Entry) -> Option<LogEntry> {
    let (content, change) = match entry.entry_type {
        EntryType::EntryNormal => (entry.data.to_vec(), None),
        EntryType::EntryConfChange => {
            (Vec::new(), Some(MemberChange::from_raft(&eraftpb::ConfChange::parse_from_bytes(&entry.data).ok()?)))
        }
        EntryType::EntryConfChangeV2 => return None,
    };
    Some(LogEntry { index: entry.index, term: entry.term, content, change })
}

pub fn from_raft_entry(entry: &eraftpb::Entry) -> LogEntry {
    try_from_raft_entry(entry).expect("entries are checked before Raft sees them")
}

pub fn from_raft_snapshot(snapshot: &eraftpb::Snapshot) -> Snapshot {
    let metadata = snapshot.get_metadata();
    let configuration = metadata.get_conf_state();
    let Members { voters, learners } = Members::new(configuration.get_voters(), configuration.get_learners());
    Snapshot { index: metadata.index, term: metadata.term, voters, learners, content: snapshot.data.to_vec() }
}

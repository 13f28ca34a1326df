//! Reconstructs the Raft log from the journal's records at startup. Performs no I/O.

use super::members::{Members, node_of};
use super::record::{EngineRecord, HardState, LogEntry, Snapshot};
use crate::storage::journal::metadata::{Record, decode_records, encode_records};

/// Placeholder voter id for a directory that no broker has opened yet. It is larger than any real node id.
pub const UNCLAIMED: u64 = 1 << 32;

/// Upper bound on terms and indexes. They are passed to JavaScript as numbers, and Raft needs headroom to keep incrementing
/// them.
pub(super) const NUMBER_MAX: u64 = 1 << 52;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredLog {
    pub snapshot: Snapshot,
    pub hard_state: HardState,
    /// The entries after the snapshot, with consecutive indexes.
    pub entries: Vec<LogEntry>,
    /// The member id under which this node joined a cluster. `None` on the founder, whose member id is its node id.
    pub own_member: Option<u64>,
}

impl StoredLog {
    /// A journal without records is a new log.
    ///
    /// # Errors
    /// The records are inconsistent or cannot be decoded.
    pub fn from_records(records: &[Record]) -> Result<Self, String> {
        if records.is_empty() {
            return Ok(Self::from_snapshot(Snapshot { index: 1, term: 1, voters: vec![UNCLAIMED], ..Snapshot::default() }));
        }
        let mut stored: Option<Self> = None;
        for record in records {
            let decoded = EngineRecord::decode(record)
                .ok_or_else(|| format!("the metadata journal has an unknown or malformed record of kind {}", record.kind))?;
            match (decoded, &mut stored) {
                (EngineRecord::Snapshot(snapshot), None) => stored = Some(Self::from_snapshot(snapshot)),
                (EngineRecord::HardState(hard_state), Some(stored)) => stored.hard_state = hard_state,
                (EngineRecord::Entry(entry), Some(stored)) => stored.put(entry)?,
                (EngineRecord::OwnMember(member), Some(stored)) => stored.own_member = Some(member),
                _ => return Err("the metadata journal must contain exactly one snapshot, as its first record".into()),
            }
        }
        let stored = stored.expect("there is at least one record");
        stored.check()?;
        Ok(stored)
    }

    pub(super) fn from_snapshot(snapshot: Snapshot) -> Self {
        let hard_state = HardState { term: snapshot.term, vote: 0, commit: snapshot.index };
        Self { snapshot, hard_state, entries: Vec::new(), own_member: None }
    }

    /// Stores an entry, discarding any entries at or after its index. This is how a newer leader overwrites uncommitted entries.
    pub(super) fn put(&mut self, entry: LogEntry) -> Result<(), String> {
        if entry.index <= self.snapshot.index || entry.index > self.last_index() + 1 {
            return Err(format!("entry {} of the metadata log does not follow the previous entry", entry.index));
        }
        self.entries.truncate((entry.index - self.snapshot.index - 1) as usize);
        self.entries.push(entry);
        Ok(())
    }

    /// Checks the invariants that the raft crate assumes and would otherwise panic on.
    pub(super) fn check(&self) -> Result<(), String> {
        let Self { snapshot, hard_state, entries, own_member, .. } = self;
        if own_member.is_some_and(|member| node_of(member) == 0 || member >= NUMBER_MAX) {
            return Err("the metadata log has an invalid member id".into());
        }
        // A node that has joined has an empty log until the leader sends it a snapshot.
        if own_member.is_some() && *snapshot == Snapshot::default() && entries.is_empty() && hard_state.commit == 0 {
            return if hard_state.term < NUMBER_MAX { Ok(()) } else { Err("the metadata log has an invalid term".into()) };
        }
        let mut term = snapshot.term;
        let terms_ascend = entries.iter().all(|entry| std::mem::replace(&mut term, entry.term) <= entry.term);
        let is_consistent = terms_ascend
            && (1..NUMBER_MAX).contains(&snapshot.index)
            && snapshot.term >= 1
            && hard_state.term < NUMBER_MAX
            && term <= hard_state.term
            && (snapshot.index..=self.last_index()).contains(&hard_state.commit);
        if !is_consistent {
            return Err("the Raft state of the metadata log is inconsistent with its entries".into());
        }
        let mut ids: Vec<u64> = snapshot.voters.iter().chain(&snapshot.learners).copied().collect();
        ids.sort_unstable();
        let are_ids_valid = ids.windows(2).all(|pair| pair[0] != pair[1]) && !ids.contains(&0);
        if snapshot.voters.is_empty() || !are_ids_valid {
            return Err("the metadata log has no voters, or has duplicate or invalid node ids".into());
        }
        let mut members = self.members_at(snapshot.index);
        for change in entries.iter().filter_map(|entry| entry.change) {
            if !members.allows(change) {
                return Err(format!("the metadata log has an impossible member change: {change:?}"));
            }
            members.apply(change);
        }
        Ok(())
    }

    /// The members once the entries up to `index` are applied.
    #[must_use]
    pub fn members_at(&self, index: u64) -> Members {
        let mut members = Members::new(&self.snapshot.voters, &self.snapshot.learners);
        let applied = self.entries.iter().take_while(|entry| entry.index <= index);
        applied.filter_map(|entry| entry.change).for_each(|change| members.apply(change));
        members
    }

    /// Whether this is the only copy of the log: no other node has joined, or is about to.
    #[must_use]
    pub fn is_standalone(&self) -> bool {
        self.own_member.is_none()
            && self.snapshot.voters.len() == 1
            && self.snapshot.learners.is_empty()
            && self.entries.iter().all(|entry| entry.change.is_none())
    }

    #[must_use]
    pub fn last_index(&self) -> u64 {
        self.snapshot.index + self.entries.len() as u64
    }

    #[must_use]
    pub fn term_of(&self, index: u64) -> Option<u64> {
        match index.checked_sub(self.snapshot.index)? {
            0 => Some(self.snapshot.term),
            distance => self.entries.get(distance as usize - 1).map(|entry| entry.term),
        }
    }

    /// The highest index that can no longer be overwritten. In a standalone log this is the last index, and otherwise the
    /// persisted commit index.
    #[must_use]
    pub fn known_committed_index(&self) -> u64 {
        if self.is_standalone() { self.last_index() } else { self.hard_state.commit }
    }

    /// Returns all metadata records in order, each with its log index.
    ///
    /// # Errors
    /// The content of an entry or of the snapshot is not a valid list of records.
    pub fn records(&self) -> Result<Vec<(u64, Record)>, String> {
        let contents = std::iter::once((self.snapshot.index, &self.snapshot.content))
            .chain(self.entries.iter().map(|entry| (entry.index, &entry.content)));
        let mut all = Vec::new();
        for (index, content) in contents {
            let records =
                decode_records(content).ok_or_else(|| format!("entry {index} of the metadata log contains malformed records"))?;
            all.extend(records.into_iter().map(|record| (index, record)));
        }
        Ok(all)
    }

    /// Collapses the log into a snapshot with `voter` as the only voter. Used when a node claims the directory.
    ///
    /// # Errors
    /// Same as `records`.
    pub(super) fn with_voter(&self, voter: u64) -> Result<Self, String> {
        let records: Vec<Record> = self.records()?.into_iter().map(|(_, record)| record).collect();
        let index = self.last_index();
        let term = self.term_of(index).expect("the last entry has a term");
        let content = encode_records(&records);
        let mut stored = Self::from_snapshot(Snapshot { index, term, voters: vec![voter], learners: Vec::new(), content });
        stored.hard_state.term = self.hard_state.term;
        Ok(stored)
    }

    /// Encodes the records of a rewritten journal.
    #[must_use]
    pub fn encode(&self) -> Vec<Record> {
        let first = [EngineRecord::Snapshot(self.snapshot.clone()), EngineRecord::HardState(self.hard_state)];
        let entries = self.entries.iter().map(|entry| EngineRecord::Entry(entry.clone()));
        first
            .into_iter()
            .chain(self.own_member.map(EngineRecord::OwnMember))
            .chain(entries)
            .map(|record| record.encode())
            .collect()
    }
}

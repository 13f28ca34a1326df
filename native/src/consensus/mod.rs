//! The replicated metadata log. Wraps the raft crate's `RawNode` in a small API (`propose`, `step`, `tick`, `take_ready`)
//! and stores the Raft log in the metadata journal. The consensus algorithm is entirely the crate's.
//!
//! ```text
//!   propose, step, tick ─► RawNode ─► take_ready ─► the log in memory ─► committed entries, messages that need not wait
//!   begin_write ─► JournalWrite::run (append, or rewrite with a snapshot) ─► end_write ─► the messages that waited
//! ```
//! Raft never waits for the disk. An entry is delivered once a majority of the voters has it durably, even if this node does
//! not yet. `persistence.rs` says which messages wait. After a restart, all entries after the snapshot are delivered again
//! in the same order.

mod election;
mod lost_entries;
mod members;
mod message_check;
mod persistence;
mod record;
mod storage;
mod stored;
#[cfg(test)]
mod tests;

pub use members::{MemberChange, MemberChangeKind, Members};
pub use persistence::{FinishedWrite, JournalWrite};
pub use record::{EngineRecord, HardState, LogEntry, Snapshot};
pub use stored::{StoredLog, UNCLAIMED};

use crate::io::disk::task::block_on;
use crate::io::{Io, IoError};
use crate::storage::journal::metadata::{self, MetadataError, MetadataJournal, decode_records};
use election::{ELECTION_TICKS, HEARTBEAT_TICKS};
use lost_entries::{VoteGuard, contradicted_entry};
use members::node_of;
use persistence::Persistence;
use protobuf::Message as _;
use raft::eraftpb::{Message, MessageType};
use raft::{INVALID_ID, RawNode, SnapshotStatus, StateRole};
use std::path::{Path, PathBuf};
use storage::{LogStorage, from_hard_state, from_raft_entry, from_raft_snapshot};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ConsensusError {
    Io(IoError),
    Corrupt(String),
    UnsupportedFormat(u16),
    /// The data directory belongs to another node, or to a multi-node cluster.
    Rejected(String),
    /// This node is not the leader. Nothing was proposed.
    NotLeader,
    /// The limit on uncommitted data has been reached, or a member change is not possible now. Nothing was proposed.
    Busy,
    /// The bytes are not a supported Raft message.
    Malformed,
    /// The leader knows that this member stored entries which its log does not have: the directory is an older copy.
    LogWentBack,
    /// The leader has another entry at an index that is committed here: the other voters have lost it.
    LogForked {
        index: u64,
    },
}

impl From<MetadataError> for ConsensusError {
    fn from(error: MetadataError) -> Self {
        match error {
            MetadataError::Io(error) => Self::Io(error),
            MetadataError::Corrupt(what) => Self::Corrupt(what),
            MetadataError::UnsupportedFormat(format) => Self::UnsupportedFormat(format),
        }
    }
}

/// A serialized Raft message to send to another node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outgoing {
    pub to: u64,
    pub message: Vec<u8>,
}

/// The result of processing Raft's pending work.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReadyOutput {
    /// A snapshot received from the leader. It replaces everything delivered earlier and must be applied before `committed`.
    pub snapshot: Option<Snapshot>,
    pub committed: Vec<LogEntry>,
    pub outgoing: Vec<Outgoing>,
}

/// Replaces the log up to `index`, which must have been delivered, with a snapshot. That bounds the journal's size.
pub struct Compaction {
    pub index: u64,
    /// Records that reproduce the same metadata image.
    pub content: Vec<u8>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConsensusState {
    /// This node's member id.
    pub member: u64,
    /// The leader's member id, or 0 if no leader is known.
    pub leader: u64,
    pub is_leader: bool,
    pub term: u64,
    pub last_index: u64,
    pub commit_index: u64,
    /// The journal holds the log up to this index. It may be below the commit index.
    pub durable_index: u64,
    /// The log in memory has changed since the last write began.
    pub needs_write: bool,
    pub snapshot_index: u64,
    pub snapshot_size: u64,
    pub journal_size: u64,
    /// The members have changed since the snapshot. A new member can only start from a snapshot that lists it.
    pub has_outdated_snapshot: bool,
}

/// Size limits for one message from the leader and for all uncommitted proposals.
const MESSAGE_SIZE_MAX: u64 = 1 << 20;
const UNCOMMITTED_SIZE_MAX: u64 = 64 << 20;
const MESSAGES_IN_FLIGHT_MAX: usize = 256;

/// One node of the metadata Raft group. Only the methods that take an `Io` block. They are for startup, shutdown and
/// `cluster recover`, and no write may be running when they are called.
pub struct Consensus {
    node: RawNode<LogStorage>,
    /// The members as of the last delivered entry.
    members: Members,
    persistence: Persistence,
    /// Messages that a finished write has released, for the next `take_ready`.
    released: Vec<Message>,
    vote_guard: Option<VoteGuard>,
    failed: Option<IoError>,
}

impl Consensus {
    /// Opens the log, then closes its file so that a different `Io` can continue. `owner` is this node's id, which claims a
    /// directory that no broker has used yet. With `None`, the log is opened offline as whichever node owns it. `is_fresh`
    /// means that the data directory has never held any data.
    ///
    /// # Errors
    /// The log is corrupt, missing, unreadable, in another format, or owned by another node.
    pub fn open(io: &mut dyn Io, directory: &Path, is_fresh: bool, owner: Option<u64>) -> Result<Self, ConsensusError> {
        let directory = directory.to_owned();
        let opened = block_on(io, |files| async move { MetadataJournal::open(&files, &directory, is_fresh).await });
        let (journal, records) = opened?;
        let found = StoredLog::from_records(&records).map_err(ConsensusError::Corrupt)?;
        // Validate before modifying anything, so that an unreadable log is left untouched.
        found.records().map_err(ConsensusError::Corrupt)?;
        let changed = claim_for_owner(&found, owner)?;
        let is_changed = changed.is_some() || records.is_empty();
        let stored = changed.unwrap_or(found);
        let mut consensus = Self::from_stored(stored, journal, owner)?;
        if is_changed {
            consensus.persistence.on_replaced();
        }
        consensus.close(io)?;
        Ok(consensus)
    }

    /// Reads the log without modifying it. Returns the log and the size of the torn tail that `open` would truncate, or
    /// `None` if there is no journal.
    ///
    /// # Errors
    /// Same as `open`.
    pub fn read(io: &mut dyn Io, directory: &Path) -> Result<Option<(StoredLog, u64)>, ConsensusError> {
        let directory = directory.to_owned();
        let recovered = block_on(io, |files| async move { metadata::read(&files, &directory).await })?;
        let Some(recovered) = recovered else { return Ok(None) };
        let stored = StoredLog::from_records(&recovered.records).map_err(ConsensusError::Corrupt)?;
        Ok(Some((stored, recovered.torn_size)))
    }

    /// The sequence number of the last write to the journal in this directory, or `None` if it has none. A node with several
    /// drives keeps a copy of the journal on each, and the newest copy has the highest number.
    ///
    /// # Errors
    /// Same as `open`.
    pub fn last_sequence_in(io: &mut dyn Io, directory: &Path) -> Result<Option<u64>, ConsensusError> {
        let directory = directory.to_owned();
        let recovered = block_on(io, |files| async move { metadata::read(&files, &directory).await })?;
        Ok(recovered.map(|recovered| recovered.last_sequence))
    }

    /// From the next write on, keeps a copy of the log in each of these directories, which must exist. If a `JournalWrite` is
    /// running, the caller must abandon it, because it still refers to the old copies.
    pub fn keep_copies_in(&mut self, directories: Vec<PathBuf>) {
        self.persistence.keep_copies_in(directories);
    }

    /// The directories whose copies have not failed.
    #[must_use]
    pub fn copies(&self) -> &[PathBuf] {
        self.persistence.directories()
    }

    fn from_stored(stored: StoredLog, journal: MetadataJournal, owner: Option<u64>) -> Result<Self, ConsensusError> {
        let member = stored.own_member.or(owner).unwrap_or_else(|| stored.snapshot.voters[0]);
        let (persistence, members) = (Persistence::new(journal, &stored), stored.members_at(stored.snapshot.index));
        let node = start_raft(member, stored, 0, ELECTION_TICKS)?;
        Ok(Self { node, members, persistence, released: Vec::new(), vote_guard: None, failed: None })
    }

    /// Takes on the member id that the controller has issued to this node. A log without any record is emptied, so that
    /// the leader sends a snapshot. Any other log must be a copy of the same cluster's, and is kept.
    ///
    /// # Errors
    /// The member id belongs to another node, or an earlier journal write failed.
    pub fn join(&mut self, member: u64) -> Result<(), ConsensusError> {
        self.ensure_not_failed()?;
        let (mut stored, mut applied) = (self.stored().clone(), self.node.raft.raft_log.applied);
        if stored.records().is_ok_and(|records| records.is_empty()) {
            (stored, applied) = (StoredLog::from_snapshot(Snapshot::default()), 0);
        }
        stored.own_member = Some(member);
        if node_of(member) != node_of(self.node.raft.id) || stored.check().is_err() {
            return Err(ConsensusError::Malformed);
        }
        self.restart_raft(member, stored, applied)
    }

    /// Replaces the whole log, in one atomic step, with that of a new cluster which this node has founded. `content` holds
    /// the new cluster's metadata records. For use after the old quorum is lost for good.
    ///
    /// # Errors
    /// Same as `end_write`. Also fails if `content` is not a list of records.
    pub fn found_with(&mut self, io: &mut dyn Io, content: Vec<u8>) -> Result<(), ConsensusError> {
        self.ensure_not_failed()?;
        let member = node_of(self.node.raft.id);
        let (index, term) = (self.stored().last_index() + 1, self.stored().hard_state.term + 1);
        let stored = StoredLog::from_snapshot(Snapshot { index, term, voters: vec![member], learners: Vec::new(), content });
        if stored.check().is_err() || stored.records().is_err() {
            return Err(ConsensusError::Malformed);
        }
        self.restart_raft(member, stored, index)?;
        self.write_now(io, None)
    }

    /// Sets the election timeout. Call it before the first `take_ready`.
    ///
    /// # Errors
    /// The timeout is not longer than the heartbeat interval.
    pub fn set_election_ticks(&mut self, ticks: usize) -> Result<(), ConsensusError> {
        self.node = start_raft(self.node.raft.id, self.stored().clone(), 0, ticks)?;
        Ok(())
    }

    fn restart_raft(&mut self, member: u64, stored: StoredLog, applied: u64) -> Result<(), ConsensusError> {
        self.members = stored.members_at(applied);
        self.node = start_raft(member, stored, applied, self.node.raft.election_timeout())?;
        self.persistence.on_replaced();
        self.persistence.drop_held();
        self.released.clear();
        Ok(())
    }

    /// The log in memory. The journal holds it up to `durable_index`.
    #[must_use]
    pub fn stored(&self) -> &StoredLog {
        &self.node.store().stored
    }

    #[must_use]
    pub fn state(&self) -> ConsensusState {
        let raft = &self.node.raft;
        let stored = self.stored();
        ConsensusState {
            member: raft.id,
            leader: raft.leader_id,
            is_leader: raft.state == StateRole::Leader,
            term: raft.term,
            last_index: raft.raft_log.last_index(),
            commit_index: raft.raft_log.committed,
            durable_index: self.persistence.durable_index(),
            needs_write: self.persistence.needs_write(stored),
            snapshot_index: stored.snapshot.index,
            snapshot_size: stored.snapshot.content.len() as u64,
            journal_size: self.persistence.journal_size(),
            has_outdated_snapshot: self.members != stored.members_at(stored.snapshot.index),
        }
    }

    #[must_use]
    pub fn members(&self) -> &Members {
        &self.members
    }

    /// On the leader, the index of the last entry that the member is known to have stored.
    #[must_use]
    pub fn log_end_of(&self, member: u64) -> u64 {
        self.node.raft.prs().get(member).map_or(0, |progress| progress.matched)
    }

    /// Starts an election without waiting for the election timeout. A single voter becomes leader immediately, and a learner
    /// does nothing.
    ///
    /// # Errors
    /// An earlier journal operation failed.
    pub fn campaign(&mut self) -> Result<(), ConsensusError> {
        self.ensure_not_failed()?;
        if !self.node.raft.promotable() {
            return Ok(());
        }
        match self.node.campaign() {
            Ok(()) => Ok(()),
            Err(error) => unreachable!("starting an election cannot fail: {error}"),
        }
    }

    /// Proposes an entry and returns its index and term. It will either commit at that index and term or never commit.
    ///
    /// # Errors
    /// On any error, nothing was proposed.
    pub fn propose(&mut self, content: Vec<u8>) -> Result<(u64, u64), ConsensusError> {
        self.ensure_not_failed()?;
        if self.node.raft.state != StateRole::Leader {
            return Err(ConsensusError::NotLeader);
        }
        let is_readable = decode_records(&content).is_some_and(|records| !records.is_empty());
        assert!(is_readable, "a proposal must be a non-empty list of records, or recovery could not read it");
        if self.persistence.is_full() {
            return Err(ConsensusError::Busy);
        }
        match self.node.propose(Vec::new(), content) {
            Ok(()) => Ok((self.node.raft.raft_log.last_index(), self.node.raft.term)),
            Err(_) => Err(ConsensusError::Busy),
        }
    }

    /// Like `propose`, for a change to the members. It takes effect on each node when its entry is delivered.
    ///
    /// # Errors
    /// On any error, nothing was proposed.
    pub fn propose_change(&mut self, change: MemberChange) -> Result<(u64, u64), ConsensusError> {
        self.ensure_not_failed()?;
        if self.node.raft.state != StateRole::Leader {
            return Err(ConsensusError::NotLeader);
        }
        if self.node.raft.has_pending_conf() || !self.members.allows(change) {
            return Err(ConsensusError::Busy);
        }
        self.node.propose_conf_change(Vec::new(), change.to_raft()).map_err(|_| ConsensusError::Busy)?;
        Ok((self.node.raft.raft_log.last_index(), self.node.raft.term))
    }

    /// Call this when a node starts, because its disk may have lost entries. See `lost_entries.rs`.
    pub fn guard_votes(&mut self, wait_ticks: u32) {
        self.vote_guard = Some(VoteGuard::new(wait_ticks));
    }

    /// Ends the wait for absent voters, because this voter has every committed entry that the disk may have lost.
    pub fn add_witness(&mut self, member: u64) {
        self.vote_guard.iter_mut().for_each(|guard| guard.add_witness(member));
    }

    /// Forgets a leader whose process is known to be dead. Until a voter does, it ignores vote requests for a whole
    /// election timeout.
    pub fn forget_leader(&mut self) {
        if self.node.raft.state == StateRole::Follower {
            self.node.raft.become_follower(self.node.raft.term, INVALID_ID);
        }
    }

    /// Asks another voter to take over as leader. No proposal is accepted until it has, or the attempt has timed out.
    pub fn transfer_leadership(&mut self, member: u64) {
        if self.node.raft.state == StateRole::Leader {
            self.node.transfer_leader(member);
        }
    }

    /// Handles a Raft message from the member `from`.
    ///
    /// # Errors
    /// The message was not applied, or an earlier journal operation failed.
    pub fn step(&mut self, from: u64, message: &[u8]) -> Result<(), ConsensusError> {
        self.ensure_not_failed()?;
        let mut message = Message::parse_from_bytes(message).map_err(|_| ConsensusError::Malformed)?;
        let raft = &mut self.node.raft;
        if (message.from, message.to) != (from, raft.id) || !message_check::is_valid(&message) {
            return Err(ConsensusError::Malformed);
        }
        // A heartbeat commits only what the member has acknowledged, and Raft panics if the log does not have it.
        if message.get_msg_type() == MessageType::MsgHeartbeat && message.commit > raft.raft_log.last_index() {
            let is_from_leader = message.term >= raft.term && self.members.contains(from);
            return Err(if is_from_leader { ConsensusError::LogWentBack } else { ConsensusError::Malformed });
        }
        let log = &raft.raft_log;
        if let Some(index) = contradicted_entry(&message, &log.store.stored, log.committed).filter(|_| message.term >= raft.term)
        {
            return Err(ConsensusError::LogForked { index });
        }
        let own = (log.last_term(), log.last_index());
        if self.vote_guard.as_mut().is_some_and(|guard| !guard.admits(&message, own, &self.members.voters)) {
            return Ok(());
        }
        // The guard against lost entries is no longer needed. This log has committed an entry of the leader's term, so it has all
        // that earlier terms committed. And the check of the heartbeat above has shown that it lacks no committed entry of this
        // term that it once acknowledged.
        if message.get_msg_type() == MessageType::MsgHeartbeat && log.term(log.committed).is_ok_and(|term| term == message.term) {
            self.vote_guard = None;
        }
        if message.get_msg_type() == MessageType::MsgAppend && self.persistence.is_full() {
            return Ok(());
        }
        skip_committed_entries(&mut message, log.committed);
        election::yield_to_better_candidate(raft, &message);
        // Raft rejects responses from former members. Ignore them.
        let _ = self.node.step(message);
        Ok(())
    }

    /// Advances Raft's timers by one tick. A candidate's election timer is not advanced: each voter syncs its vote before it
    /// responds, which on a slow disk may take longer than the timeout. The caller restarts a stuck election with `campaign`.
    pub fn tick(&mut self) {
        let raft = &mut self.node.raft;
        if raft.state == StateRole::Leader {
            self.vote_guard = None;
        } else if let Some(skipped) =
            self.vote_guard.as_mut().and_then(|guard| guard.tick(&self.members.voters, raft.leader_id != INVALID_ID))
        {
            raft.become_follower(raft.term + skipped, INVALID_ID);
            self.vote_guard.take_if(|guard| guard.is_over());
        }
        if self.node.raft.state == StateRole::Candidate {
            return;
        }
        election::set_timeout_by_rank(&mut self.node.raft, &self.members.voters);
        self.node.tick();
    }

    /// Takes Raft's pending state into the log in memory, and returns what has been committed and what may be sent. Call
    /// it after each other method, and begin a write if `needs_write` is then set.
    ///
    /// # Errors
    /// An earlier journal write failed.
    pub fn take_ready(&mut self) -> Result<ReadyOutput, ConsensusError> {
        self.ensure_not_failed()?;
        let mut output = ReadyOutput::default();
        std::mem::take(&mut self.released).iter().for_each(|message| self.send(message, &mut output));
        while self.node.has_ready() {
            self.handle_ready(&mut output);
        }
        Ok(output)
    }

    fn handle_ready(&mut self, output: &mut ReadyOutput) {
        let mut ready = self.node.ready();
        let stored = &mut self.node.mut_store().stored;
        let hard_state = ready.hs().map_or(stored.hard_state, from_hard_state);
        if !ready.snapshot().is_empty() {
            let snapshot = from_raft_snapshot(ready.snapshot());
            *stored = StoredLog { own_member: stored.own_member, ..StoredLog::from_snapshot(snapshot.clone()) };
            self.members = stored.members_at(snapshot.index);
            self.persistence.on_replaced();
            output.committed.clear();
            output.snapshot = Some(snapshot);
        }
        stored.hard_state = hard_state;
        for entry in ready.entries().iter().map(from_raft_entry) {
            self.persistence.on_entry(&entry);
            stored.put(entry).expect("Raft only appends entries that follow the stored log");
        }
        let messages = [ready.take_messages(), ready.take_persisted_messages()].concat();
        let (number, committed) = (ready.number(), ready.take_committed_entries());
        self.node.advance_append_async(ready);
        // The crate delivers only entries that it believes to be on this node's disk. To deliver without waiting for the disk,
        // tell it that the whole log in memory is persisted. But a leader's own copy must count towards the majority only once it
        // is really durable, which `end_write` reports. Setting the index first keeps `on_persist_ready` from counting it now.
        self.node.raft.raft_log.persisted = self.node.raft.raft_log.last_index();
        self.node.on_persist_ready(number);
        committed.iter().for_each(|entry| self.deliver(from_raft_entry(entry), output));
        self.node.advance_apply_to(self.stored().snapshot.index.max(self.node.raft.raft_log.applied));
        for message in messages {
            if let Some(message) = self.persistence.release_or_hold(message, &self.node.store().stored) {
                self.send(&message, output);
            }
        }
    }

    fn deliver(&mut self, entry: LogEntry, output: &mut ReadyOutput) {
        if let Some(change) = entry.change {
            self.node.apply_conf_change(&change.to_raft()).expect("the leader checked the change against the same members");
            self.members.apply(change);
        }
        self.node.advance_apply_to(entry.index);
        output.committed.push(entry);
    }

    fn send(&mut self, message: &Message, output: &mut ReadyOutput) {
        let bytes = message.write_to_bytes().expect("a Raft message can always be serialized");
        output.outgoing.push(Outgoing { to: message.to, message: bytes });
        // Raft sends nothing more to the member until it is told the outcome. If the snapshot is lost, the member rejects
        // the next append and gets the snapshot again.
        if message.get_msg_type() == MessageType::MsgSnapshot {
            self.node.report_snapshot(message.to, SnapshotStatus::Finish);
        }
    }

    /// Begins a write of all that the journal lacks or, if it lacks nothing, of a commit marker. That is an empty write which
    /// records the previous one as durable, so that recovery can tell damage from a torn write. Only one write may run at a time.
    ///
    /// # Errors
    /// An earlier journal write failed.
    pub fn begin_write(&mut self, compaction: Option<Compaction>) -> Result<JournalWrite, ConsensusError> {
        self.ensure_not_failed()?;
        let compacted = compaction.and_then(|compaction| self.compacted(compaction));
        let write = self.persistence.begin_write(&self.node.store().stored, compacted.as_ref());
        if let Some(compacted) = compacted {
            self.node.mut_store().stored = compacted;
        }
        Ok(write)
    }

    /// Returns `None` if the present snapshot covers the index.
    fn compacted(&self, Compaction { index, content }: Compaction) -> Option<StoredLog> {
        assert!(index <= self.node.raft.raft_log.applied, "cannot snapshot entries that have not been applied");
        let stored = self.stored();
        if index <= stored.snapshot.index {
            return None;
        }
        let term = stored.term_of(index).expect("applied entries are in the stored log");
        let Members { voters, learners } = stored.members_at(index);
        let snapshot = Snapshot { index, term, voters, learners, content };
        let entries = stored.entries[(index - stored.snapshot.index) as usize..].to_vec();
        Some(StoredLog { snapshot, entries, ..*stored })
    }

    /// Takes the result of a write. The next `take_ready` returns what has waited for it.
    ///
    /// # Errors
    /// An I/O error. Pending proposals may or may not be present after a restart, and all further operations fail.
    pub fn end_write(&mut self, finished: FinishedWrite) -> Result<(), ConsensusError> {
        match self.persistence.end_write(finished) {
            Ok(messages) => self.released.extend(messages),
            Err(error) => self.failed = Some(error),
        }
        self.ensure_not_failed()?;
        let (raft, index) = (&mut self.node.raft, self.persistence.durable_index());
        let (member, is_leader) = (raft.id, raft.state == StateRole::Leader);
        if is_leader && raft.mut_prs().get_mut(member).is_some_and(|own| own.maybe_update(index)) && raft.maybe_commit() {
            raft.bcast_append();
        }
        Ok(())
    }

    /// Runs one write from `begin_write` to `end_write`.
    ///
    /// # Errors
    /// Same as `end_write`.
    pub fn write_now(&mut self, io: &mut dyn Io, compaction: Option<Compaction>) -> Result<(), ConsensusError> {
        let write = self.begin_write(compaction)?;
        self.end_write(block_on(io, |files| write.run(files)))
    }

    /// Writes all that the journal lacks and its commit marker. Then closes the file, so that a different `Io` can continue.
    ///
    /// # Errors
    /// Same as `end_write`.
    pub fn close(&mut self, io: &mut dyn Io) -> Result<(), ConsensusError> {
        if self.state().needs_write {
            self.write_now(io, None)?;
        }
        self.write_now(io, None)?;
        self.persistence.close_file(io).map_err(ConsensusError::Io)
    }

    fn ensure_not_failed(&self) -> Result<(), ConsensusError> {
        self.failed.map_or(Ok(()), |error| Err(ConsensusError::Io(error)))
    }
}

/// Removes the entries up to this node's commit index from an append, because Raft ignores an append that starts below that
/// index. Say a new leader sends entries 11 and 12, and this node commits them but cannot acknowledge them, because its disk
/// hangs. The leader then starts every later append at 11 again. Without this, the node would never learn entry 13, which may
/// tell it to give up the partitions that it leads.
fn skip_committed_entries(message: &mut Message, committed: u64) {
    let Some(position) = message.get_entries().iter().position(|entry| entry.index == committed) else { return };
    (message.index, message.log_term) = (committed, message.entries[position].term);
    let later = message.take_entries().into_iter().skip(position + 1).collect();
    message.set_entries(later);
}

/// Starts Raft on a stored log whose entries up to `applied` have already been delivered.
fn start_raft(
    member: u64,
    stored: StoredLog,
    applied: u64,
    election_ticks: usize,
) -> Result<RawNode<LogStorage>, ConsensusError> {
    let applied = applied.max(stored.snapshot.index);
    let changes: Vec<MemberChange> =
        stored.entries.iter().take_while(|entry| entry.index <= applied).filter_map(|entry| entry.change).collect();
    let config = raft::Config {
        id: member,
        election_tick: election_ticks,
        heartbeat_tick: HEARTBEAT_TICKS,
        applied,
        max_size_per_msg: MESSAGE_SIZE_MAX,
        max_inflight_msgs: MESSAGES_IN_FLIGHT_MAX,
        max_uncommitted_size: UNCOMMITTED_SIZE_MAX,
        check_quorum: true,
        pre_vote: true,
        ..raft::Config::default()
    };
    let corrupt = |error| ConsensusError::Corrupt(format!("cannot start Raft from the metadata log: {error}"));
    let logger = slog::Logger::root(slog::Discard, slog::o!());
    let mut node = RawNode::new(&config, LogStorage { stored }, &logger).map_err(corrupt)?;
    for change in changes {
        node.apply_conf_change(&change.to_raft()).map_err(corrupt)?;
    }
    Ok(node)
}

/// Returns the log rewritten for this owner, or `None` if it needs no change.
fn claim_for_owner(found: &StoredLog, owner: Option<u64>) -> Result<Option<StoredLog>, ConsensusError> {
    let Snapshot { voters, learners, .. } = &found.snapshot;
    let belongs_to = |node, owner| ConsensusError::Rejected(format!("it belongs to node {node}, not to node {owner}"));
    if let Some(node) = found.own_member.map(node_of) {
        return owner.filter(|owner| *owner != node).map_or(Ok(None), |owner| Err(belongs_to(node, owner)));
    }
    let voter = match (owner, &voters[..]) {
        (None, _) => return Ok(None),
        (Some(owner), [UNCLAIMED]) => owner,
        (Some(owner), _) if voters.contains(&owner) || learners.contains(&owner) => return Ok(None),
        (Some(owner), _) => return Err(belongs_to(node_of(voters[0]), owner)),
    };
    found.with_voter(voter).map(Some).map_err(ConsensusError::Corrupt)
}

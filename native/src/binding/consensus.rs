//! Exports the Raft metadata log to JavaScript. Only `found_with`, `await_write` and `close` wait for the disk.
//!
//! Runs on the thread that opened the data directory, because it shares that directory's `Io`.
//!
//! `Io` is the interface for asynchronous file operations. The *journal* is the file that stores the log. A *member* is one copy
//! of the log: a voter, or a learner that only follows. The *quorum epoch* is Raft's term.
//!
//! TypeScript supplies the time and the network. It feeds Raft with `tick`, `step` and `propose`, and gets the committed entries
//! and the messages to send from `process_ready`. When `state` says that a write is needed, it calls `begin_write`, and then
//! `poll_write` until that write is durable.

use super::data_directory::Directory;
use super::event_abi::exact;
use super::failure::BindingFailure;
use super::{guarded, guarded_failure, guarded_result};
use crate::consensus::{
    Compaction, Consensus, ConsensusError, FinishedWrite, JournalWrite, LogEntry, MemberChange, MemberChangeKind, ReadyOutput,
};
use crate::io::Io;
use crate::io::disk::task::Tasks;
use crate::storage::log::segment::DataPaths;
use napi::bindgen_prelude::{Either, Uint8Array};
use napi_derive::napi;
use std::path::Path;
use std::sync::Arc;

/// A log entry: its content, its index, and the term of the leader that proposed it.
#[napi(object, js_name = "LogEntry")]
pub struct BindingLogEntry {
    pub index: f64,
    pub quorum_epoch: f64,
    /// Encoded metadata records. Empty for the first entry of a new leader, and for a member change.
    pub content: Uint8Array,
}

/// A position in the metadata log.
#[napi(object, js_name = "LogPosition")]
pub struct BindingLogPosition {
    pub index: f64,
    /// Raft's term.
    pub quorum_epoch: f64,
}

#[napi(object)]
pub struct BindingOutgoing {
    pub to: f64,
    pub message: Uint8Array,
}

#[napi(object, js_name = "ConsensusReady")]
pub struct BindingReady {
    /// If present, replaces all state delivered so far and must be applied before `committed`.
    pub snapshot: Option<BindingLogEntry>,
    pub committed: Vec<BindingLogEntry>,
    pub outgoing: Vec<BindingOutgoing>,
}

#[napi(object, js_name = "ConsensusState")]
pub struct BindingConsensusState {
    /// This node's member id.
    pub member: f64,
    /// The leader's member id, or 0 if no leader is known.
    pub leader: f64,
    pub is_leader: bool,
    pub quorum_epoch: f64,
    pub last_index: f64,
    pub commit_index: f64,
    /// The journal holds the log up to this index. It may be below the commit index.
    pub durable_index: f64,
    /// The log has changed since the last write began.
    pub needs_write: bool,
    pub snapshot_index: f64,
    pub snapshot_size: f64,
    pub journal_size: f64,
    /// The members have changed since the snapshot. A new member can only start from a snapshot that lists it.
    pub has_outdated_snapshot: bool,
}

/// One member of the quorum, as of the last delivered entry.
#[napi(object, js_name = "ConsensusMember")]
pub struct BindingMember {
    pub member: f64,
    pub is_voter: bool,
    /// On the leader, the index of the last entry that the member is known to have stored.
    pub log_end: f64,
}

#[napi(string_enum = "kebab-case", js_name = "MemberChangeKind")]
pub enum BindingMemberChangeKind {
    AddLearner,
    Promote,
    Remove,
    Demote,
}

/// Replaces the log up to an index that has been delivered with records that produce the same metadata image.
#[napi(object, js_name = "LogCompaction")]
pub struct BindingCompaction {
    pub index: f64,
    pub content: Uint8Array,
}

#[napi]
pub struct BindingConsensus {
    open: Option<(Consensus, Arc<Directory>)>,
    /// A write that has begun, and that the first `advance_write` submits.
    begun: Option<JournalWrite>,
    running: Tasks<FinishedWrite>,
}

impl Drop for BindingConsensus {
    /// The kernel may still be reading the buffer of a running write.
    fn drop(&mut self) {
        self.release();
    }
}

impl BindingConsensus {
    pub(super) fn new(consensus: Consensus, directory: Arc<Directory>) -> Self {
        Self { open: Some((consensus, directory)), begun: None, running: Tasks::new(0) }
    }

    /// Returns true once no write is left.
    fn advance_write(&mut self, may_block: bool) -> Result<bool, BindingFailure> {
        let (consensus, directory) = self.open.as_mut().ok_or_else(BindingFailure::closed)?;
        let (begun, running) = (self.begun.take(), &mut self.running);
        directory.with_io(|io| {
            if let Some(write) = begun {
                running.spawn(io, write.run(running.files()));
            }
            let mut completions = Vec::new();
            while running.count() > 0 {
                if may_block {
                    io.wait(&mut completions);
                } else {
                    io.flush();
                    io.poll(&mut completions);
                    if completions.is_empty() {
                        return Ok(false);
                    }
                }
                completions.drain(..).for_each(|completion| running.complete(io, completion.token, completion.result));
            }
            running.take_finished().into_iter().try_for_each(|finished| consensus.end_write(finished))?;
            Ok(true)
        })
    }

    fn run<T>(
        &mut self,
        work: impl FnOnce(&mut Consensus, &mut dyn Io) -> Result<T, ConsensusError>,
    ) -> Result<T, BindingFailure> {
        let (consensus, directory) = self.open.as_mut().ok_or_else(BindingFailure::closed)?;
        directory.with_io(|io| work(consensus, io)).map_err(BindingFailure::from)
    }
}

#[napi]
impl BindingConsensus {
    /// Returns `None` after `close`.
    #[napi]
    pub fn state(&self) -> Option<BindingConsensusState> {
        guarded(|| {
            let state = self.open.as_ref()?.0.state();
            Some(BindingConsensusState {
                member: exact(state.member),
                leader: exact(state.leader),
                is_leader: state.is_leader,
                quorum_epoch: exact(state.term),
                last_index: exact(state.last_index),
                commit_index: exact(state.commit_index),
                durable_index: exact(state.durable_index),
                needs_write: state.needs_write,
                snapshot_index: exact(state.snapshot_index),
                snapshot_size: exact(state.snapshot_size),
                journal_size: exact(state.journal_size),
                has_outdated_snapshot: state.has_outdated_snapshot,
            })
        })
    }

    /// The stored snapshot, which precedes every entry that `process_ready` delivers.
    #[napi]
    pub fn snapshot(&self) -> Option<BindingLogEntry> {
        guarded(|| {
            let snapshot = &self.open.as_ref()?.0.stored().snapshot;
            Some(entry_of(snapshot.index, snapshot.term, snapshot.content.clone()))
        })
    }

    /// The stored entries after the snapshot, including those that may not be committed.
    #[napi]
    pub fn entries(&self) -> Vec<BindingLogEntry> {
        guarded(|| {
            let entries = self.open.iter().flat_map(|(consensus, _)| &consensus.stored().entries);
            entries.map(|entry| entry_of(entry.index, entry.term, entry.content.clone())).collect()
        })
    }

    #[napi]
    pub fn found_with(&mut self, content: Uint8Array) -> Option<BindingFailure> {
        guarded(|| self.run(|consensus, io| consensus.found_with(io, content.to_vec())).err())
    }

    #[napi]
    pub fn set_election_ticks(&mut self, ticks: u32) -> Option<BindingFailure> {
        guarded(|| self.run(|consensus, _| consensus.set_election_ticks(ticks as usize)).err())
    }

    #[napi]
    pub fn campaign(&mut self) -> Option<BindingFailure> {
        guarded(|| self.run(|consensus, _| consensus.campaign()).err())
    }

    #[napi]
    pub fn propose(&mut self, content: Uint8Array) -> Either<BindingLogPosition, BindingFailure> {
        guarded_result(|| self.run(|consensus, _| consensus.propose(content.to_vec())).map(position_of))
    }

    #[napi]
    pub fn propose_change(&mut self, kind: BindingMemberChangeKind, member: f64) -> Either<BindingLogPosition, BindingFailure> {
        let kind = match kind {
            BindingMemberChangeKind::AddLearner => MemberChangeKind::AddLearner,
            BindingMemberChangeKind::Promote => MemberChangeKind::Promote,
            BindingMemberChangeKind::Remove => MemberChangeKind::Remove,
            BindingMemberChangeKind::Demote => MemberChangeKind::Demote,
        };
        let change = MemberChange { kind, member: member as u64 };
        guarded_result(|| self.run(|consensus, _| consensus.propose_change(change)).map(position_of))
    }

    /// The voters and then the learners, each in order of their member ids.
    #[napi]
    pub fn members(&self) -> Vec<BindingMember> {
        guarded(|| {
            let Some((consensus, _)) = &self.open else { return Vec::new() };
            let members = consensus.members();
            let describe = |member: &u64| BindingMember {
                member: exact(*member),
                is_voter: members.voters.contains(member),
                log_end: exact(consensus.log_end_of(*member)),
            };
            members.voters.iter().chain(&members.learners).map(describe).collect()
        })
    }

    #[napi]
    pub fn join(&mut self, member: f64) -> Option<BindingFailure> {
        guarded(|| self.run(|consensus, _| consensus.join(member as u64)).err())
    }

    #[napi]
    pub fn guard_votes(&mut self, wait_ticks: u32) {
        guarded(|| self.open.iter_mut().for_each(|(consensus, _)| consensus.guard_votes(wait_ticks)));
    }

    #[napi]
    pub fn add_witness(&mut self, member: f64) {
        guarded(|| self.open.iter_mut().for_each(|(consensus, _)| consensus.add_witness(member as u64)));
    }

    #[napi]
    pub fn forget_leader(&mut self) {
        guarded(|| self.open.iter_mut().for_each(|(consensus, _)| consensus.forget_leader()));
    }

    #[napi]
    pub fn transfer_leadership(&mut self, member: f64) {
        guarded(|| self.open.iter_mut().for_each(|(consensus, _)| consensus.transfer_leadership(member as u64)));
    }

    #[napi]
    pub fn step(&mut self, from: f64, message: Uint8Array) -> Option<BindingFailure> {
        guarded(|| self.run(|consensus, _| consensus.step(from as u64, &message)).err())
    }

    #[napi]
    pub fn tick(&mut self) -> Option<BindingFailure> {
        guarded_failure(|| self.open.as_mut().map(|(consensus, _)| consensus.tick()).ok_or_else(BindingFailure::closed))
    }

    #[napi]
    pub fn process_ready(&mut self) -> Either<BindingReady, BindingFailure> {
        guarded_result(|| self.run(|consensus, _| consensus.take_ready()).map(ready_of))
    }

    /// Begins a write of all that the journal lacks. Nothing reaches the disk before `poll_write` or `await_write`.
    #[napi]
    pub fn begin_write(&mut self, compaction: Option<BindingCompaction>) -> Option<BindingFailure> {
        guarded(|| {
            let compaction = compaction.map(|given| Compaction { index: given.index as u64, content: given.content.to_vec() });
            self.run(|consensus, _| consensus.begin_write(compaction)).map(|write| self.begun = Some(write)).err()
        })
    }

    /// Advances the write without blocking. Returns true once it is durable.
    #[napi]
    pub fn poll_write(&mut self) -> Either<bool, BindingFailure> {
        guarded_result(|| self.advance_write(false))
    }

    #[napi]
    pub fn await_write(&mut self) -> Option<BindingFailure> {
        guarded(|| self.advance_write(true).err())
    }

    /// From the next write on, keeps a copy of the log in each of these data directories. A write that is running is abandoned,
    /// because a drive may hang, and `wakeup_descriptor` then changes.
    #[napi]
    pub fn keep_copies_in(&mut self, data: Vec<String>) -> Option<BindingFailure> {
        guarded_failure(|| {
            let (consensus, directory) = self.open.as_mut().ok_or_else(BindingFailure::closed)?;
            if self.running.count() > 0 {
                directory.replace_io()?;
                std::mem::forget(std::mem::replace(&mut self.running, Tasks::new(0)));
            }
            self.begun = None;
            consensus.keep_copies_in(data.iter().map(|data| DataPaths::new(Path::new(data)).metadata()).collect());
            Ok(())
        })
    }

    /// The data directories whose copies of the log have not failed.
    #[napi]
    pub fn copies(&self) -> Vec<String> {
        guarded(|| {
            let copies = self.open.iter().flat_map(|(consensus, _)| consensus.copies());
            copies.filter_map(|metadata| Some(metadata.parent()?.to_string_lossy().into_owned())).collect()
        })
    }

    /// An eventfd that is readable when `poll_write` can make progress.
    #[napi]
    pub fn wakeup_descriptor(&self) -> Option<i32> {
        guarded(|| self.open.as_ref()?.1.with_io(|io| io.wakeup_fd()))
    }

    /// Writes all that the journal lacks and the final commit marker, and releases the data directory.
    #[napi]
    pub fn close(&mut self) -> Option<BindingFailure> {
        guarded(|| {
            self.open.as_ref()?;
            let failure = self.advance_write(true).and_then(|_| self.run(Consensus::close)).err();
            self.release();
            failure
        })
    }

    /// Releases the data directory without another write, as a crash does.
    #[napi]
    pub fn release(&mut self) {
        guarded(|| {
            self.begun = None;
            let _ = self.advance_write(true);
            self.open = None;
        });
    }
}

fn position_of((index, term): (u64, u64)) -> BindingLogPosition {
    BindingLogPosition { index: exact(index), quorum_epoch: exact(term) }
}

fn entry_of(index: u64, term: u64, content: Vec<u8>) -> BindingLogEntry {
    BindingLogEntry { index: exact(index), quorum_epoch: exact(term), content: content.into() }
}

fn ready_of(ready: ReadyOutput) -> BindingReady {
    let convert = |entry: LogEntry| entry_of(entry.index, entry.term, entry.content);
    let outgoing =
        |message: crate::consensus::Outgoing| BindingOutgoing { to: exact(message.to), message: message.message.into() };
    BindingReady {
        snapshot: ready.snapshot.map(|snapshot| entry_of(snapshot.index, snapshot.term, snapshot.content)),
        committed: ready.committed.into_iter().map(convert).collect(),
        outgoing: ready.outgoing.into_iter().map(outgoing).collect(),
    }
}

//! Protects the metadata log from a disk that loses entries which it has reported as synced (decision 0127).
//!
//! Raft assumes that a voter keeps what it has acknowledged. Suppose that an entry is committed on voters A and B, and that A's
//! disk forgets it in a power cut. A and C are then a majority without the entry, and their leader would overwrite it on B.
//! A voter that starts therefore first hears how long the other logs are, and votes only for the longest. Every voter
//! without a leader announces its log in a pre-vote request on each tick, so this needs no message of its own.
//!
//! `VoteGuard` filters the messages before Raft sees them. In the example, A restarts while B is down, so A does not vote until
//! it has heard from B or its wait has run out. A *witness* ends the wait early. It is a voter that kept running, and has
//! confirmed that it holds every committed entry which A may have lost.

use super::stored::StoredLog;
use raft::eraftpb::{Message, MessageType};
use std::collections::BTreeMap;

/// The terms that a voter skips when it stops waiting. An absent voter may hold entries of terms that the others have forgotten,
/// and Raft takes two entries with the same index and term for the same entry.
const TERMS_SKIPPED: u64 = 100;
/// The terms that a voter skips when it relies on a witness. No entry is lost then, but its last vote may be. The number must
/// stay well below `TERMS_SKIPPED`, because a node that sees the term rise by that much reports that metadata may have been lost
/// (ts/cluster/node/registration.ts).
const TERMS_SKIPPED_WITH_WITNESS: u64 = 10;
/// A witness is relied on after this many ticks, in which a leader or the absent voters usually show up.
const WITNESS_TICKS: u32 = 3;
/// The countdown of the wait pauses when no other voter has been heard for this many ticks.
const SILENT_TICKS_MAX: u32 = 10;

/// The term and index of a log's last entry. Raft prefers the greater one.
pub type LogEnd = (u64, u64);

/// Withholds the vote of a node that has started, until it has caught up with a leader or has waited long enough.
pub struct VoteGuard {
    /// The log ends that the other voters have announced.
    announced: BTreeMap<u64, LogEnd>,
    silent_ticks: u32,
    ticks_left: u32,
    /// The ticks that `extend_wait` may still add.
    extra_ticks: u32,
    /// A voter that has every committed entry which this one may have lost, and the ticks for which it has been without a leader.
    witness: Option<(u64, u32)>,
}

impl VoteGuard {
    pub fn new(wait_ticks: u32) -> Self {
        let (ticks_left, extra_ticks) = (wait_ticks.max(1), wait_ticks.saturating_mul(2));
        Self { announced: BTreeMap::new(), silent_ticks: 0, ticks_left, extra_ticks, witness: None }
    }

    pub fn add_witness(&mut self, member: u64) {
        self.witness.get_or_insert((member, 0));
    }

    pub fn is_over(&self) -> bool {
        self.ticks_left == 0
    }

    /// Whether Raft may see the message. A granted pre-vote is withheld too, because this node would then vote for itself.
    pub fn admits(&mut self, message: &Message, own: LogEnd, voters: &[u64]) -> bool {
        let candidate = match message.get_msg_type() {
            MessageType::MsgRequestPreVote | MessageType::MsgRequestVote if voters.contains(&message.from) => {
                self.announced.insert(message.from, (message.log_term, message.index));
                self.silent_ticks = 0;
                (message.log_term, message.index)
            }
            MessageType::MsgRequestPreVoteResponse if !message.reject => {
                // A member that has not learned that it was promoted from learner to voter never asks for votes, so it never
                // announces its log. But it grants a pre-vote only if its log is not longer than this one, so it counts as heard.
                if voters.contains(&message.from) {
                    self.announced.entry(message.from).or_default();
                    self.silent_ticks = 0;
                }
                own
            }
            _ => return true,
        };
        let has_witness = self.witness.is_some_and(|(_, ticks)| ticks >= WITNESS_TICKS);
        let is_admitted =
            (has_witness || self.has_heard_enough(voters)) && self.announced.values().all(|other| candidate >= *other);
        if is_admitted && candidate > own {
            self.extend_wait();
        }
        is_admitted
    }

    /// Keeps this node waiting while a candidate with a longer log asks for its vote. If that candidate cannot hear every voter,
    /// it wins only after its own wait, which may have begun much later than this one. Giving up earlier could elect a shorter
    /// log. The extension is limited, because the candidate may never reach a majority.
    fn extend_wait(&mut self) {
        let added = SILENT_TICKS_MAX.saturating_sub(self.ticks_left).min(self.extra_ticks);
        self.extra_ticks -= added;
        self.ticks_left += added;
    }

    /// Whether enough other voters have announced their logs that every majority which includes this node also includes one of
    /// them. With three voters, that takes both others. With five, it takes three.
    fn has_heard_enough(&self, voters: &[u64]) -> bool {
        self.announced.len() >= (voters.len() + 1 - majority(voters)).min(voters.len().saturating_sub(1))
    }

    /// Counts down the wait. When it ends, or a witness is first relied on, returns the number by which the caller must raise its
    /// term. The countdown runs only while a majority is present, which could elect a leader if this node voted.
    pub fn tick(&mut self, voters: &[u64], has_leader: bool) -> Option<u64> {
        self.silent_ticks = self.silent_ticks.saturating_add(1);
        if self.announced.len() + 1 < majority(voters).max(2) || self.silent_ticks > SILENT_TICKS_MAX {
            return None;
        }
        self.ticks_left -= 1;
        if self.is_over() {
            return Some(TERMS_SKIPPED);
        }
        let is_stuck = !has_leader && !self.has_heard_enough(voters);
        let (_, ticks) = self.witness.as_mut().filter(|(member, _)| is_stuck && self.announced.contains_key(member))?;
        *ticks += 1;
        (*ticks == WITNESS_TICKS).then_some(TERMS_SKIPPED_WITH_WITNESS)
    }
}

fn majority(voters: &[u64]) -> usize {
    voters.len() / 2 + 1
}

/// The index of an entry that is committed here, and that a leader's message contradicts. The raft crate would accept such a
/// message without comparing them, and the two nodes would go on with different metadata.
pub fn contradicted_entry(message: &Message, stored: &StoredLog, committed: u64) -> Option<u64> {
    let named = match message.get_msg_type() {
        MessageType::MsgAppend => (message.index, message.log_term),
        MessageType::MsgSnapshot => (message.get_snapshot().get_metadata().index, message.get_snapshot().get_metadata().term),
        _ => return None,
    };
    let differs = |(index, term): &(u64, u64)| stored.term_of(*index).map_or(*term > stored.snapshot.term, |own| own != *term);
    let entries = message.get_entries().iter().map(|entry| (entry.index, entry.term));
    std::iter::once(named).chain(entries).take_while(|(index, _)| *index <= committed).find(differs).map(|(index, _)| index)
}

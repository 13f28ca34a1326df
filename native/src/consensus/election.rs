//! When a voter starts an election, and which of two simultaneous candidates continues.

use super::storage::LogStorage;
use raft::eraftpb::{Message, MessageType};
use raft::{INVALID_ID, Raft, StateRole};

/// The caller ticks every 100 ms, so by default the first voter campaigns after 1.5 s without a heartbeat.
pub const ELECTION_TICKS: usize = 15;
pub const HEARTBEAT_TICKS: usize = 2;
/// How many ticks later than the previous voter each voter times out, at the default election timeout. Three voters time out
/// after 15, 17 and 19 ticks. The spacing grows in proportion to a longer timeout, but the heartbeat interval does not.
const TICKS_PER_RANK: usize = 2;

/// Replaces Raft's random election timeout with one that depends on the voter's rank among the voters. No two voters then
/// time out together, and a simulation repeats exactly. Raft draws a new timeout at each change of state, so call this
/// before every tick.
pub fn set_timeout_by_rank(raft: &mut Raft<LogStorage>, voters: &[u64]) {
    let rank = voters.iter().position(|voter| *voter == raft.id).unwrap_or(0);
    let ticks = raft.election_timeout();
    raft.set_randomized_election_timeout((ticks + (ticks * TICKS_PER_RANK).div_ceil(ELECTION_TICKS) * rank).min(2 * ticks - 1));
}

/// Withdraws this node's pre-vote in favour of a voter with a lower id and a log that is at least as recent.
///
/// After the leader's process dies, the other voters campaign almost at once. Without this, two of them could each grant
/// the other's pre-vote, then each vote for itself, and the cluster would have no leader until the next attempt.
pub fn yield_to_better_candidate(raft: &mut Raft<LogStorage>, message: &Message) {
    let is_rival = raft.state == StateRole::PreCandidate && message.get_msg_type() == MessageType::MsgRequestPreVote;
    if is_rival
        && message.term > raft.term
        && message.from < raft.id
        && raft.raft_log.is_up_to_date(message.index, message.log_term)
    {
        raft.become_follower(raft.term, INVALID_ID);
    }
}

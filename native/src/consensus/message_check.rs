//! Checks a message from another node before Raft sees it. The raft crate trusts its peers, and panics on many kinds of
//! malformed input. Other input would be stored, and keep the journal from opening again.

use super::storage::{from_raft_snapshot, try_from_raft_entry};
use super::stored::{NUMBER_MAX, StoredLog};
use crate::storage::journal::metadata::decode_records;
use raft::eraftpb::{Message, MessageType};

pub fn is_valid(message: &Message) -> bool {
    let are_numbers_valid = (1..NUMBER_MAX).contains(&message.term) && message.index < NUMBER_MAX && message.commit < NUMBER_MAX;
    are_numbers_valid
        && match message.get_msg_type() {
            MessageType::MsgAppend => has_valid_entries(message),
            MessageType::MsgSnapshot => has_valid_snapshot(message),
            MessageType::MsgAppendResponse
            | MessageType::MsgHeartbeat
            | MessageType::MsgHeartbeatResponse
            | MessageType::MsgRequestPreVote
            | MessageType::MsgRequestPreVoteResponse
            | MessageType::MsgRequestVote
            | MessageType::MsgRequestVoteResponse
            | MessageType::MsgTimeoutNow => true,
            // Proposals and reads are never forwarded, and the other kinds are local to a node.
            _ => false,
        }
}

fn has_valid_entries(message: &Message) -> bool {
    let mut previous = (message.index, message.log_term.max(1));
    message.get_entries().iter().all(|entry| {
        let (index, term) = std::mem::replace(&mut previous, (entry.index, entry.term));
        let is_readable = try_from_raft_entry(entry).is_some_and(|entry| decode_records(&entry.content).is_some());
        is_readable && entry.index == index + 1 && (term..=message.term).contains(&entry.term)
    })
}

fn has_valid_snapshot(message: &Message) -> bool {
    let stored = StoredLog::from_snapshot(from_raft_snapshot(message.get_snapshot()));
    stored.snapshot.term <= message.term && stored.check().is_ok() && stored.records().is_ok()
}

//! One replica of one partition: its role, its high watermark, and the decision when to acknowledge an append. This is a pure
//! state machine. The caller passes in the time and the ends of the log; `storage/roles.rs` connects it to the store.
//!
//! ```text
//!   log start ........ high watermark ........ durable end ........ log end
//!            committed: consumers         acks=leader is met     appended: followers
//!            read it, acks=all is met                            read it
//! ```
//! The rules are numbered 26 to 31 in docs/internals/durability.md.
//!
//! A *held* acknowledgement belongs to an `acks=all` batch that is durable on the leader and waits for the high watermark. A
//! follower's *session* is its current stream of this partition's batches from the leader.

mod follower;
mod held_acks;
mod leader;
mod stalls;
#[cfg(test)]
mod tests;

pub use held_acks::{AckFailure, AckResult};
pub use leader::{LAG_MAX_MS, PROPOSAL_REPEAT_MS};

use crate::storage::types::{Ack, Acks, Offset};
use follower::Follower;
use leader::Leader;

pub type NodeId = i32;
/// The leader of a partition that is offline.
pub const NO_NODE: NodeId = -1;

/// What all leaders of a shard know about the other nodes.
#[derive(Default)]
pub struct Peers {
    /// The unfenced nodes and their broker epochs.
    pub active: Vec<(NodeId, u64)>,
    pub stalls: stalls::Stalls,
}

/// The committed state of a partition, as the controller decided it. See `PartitionRole` in ts/model/replication.ts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RoleAssignment {
    pub leader: NodeId,
    pub leader_epoch: i32,
    pub partition_epoch: i32,
    pub replicas: Vec<NodeId>,
    pub isr: Vec<NodeId>,
    /// The eligible leader replicas, which are not in sync but hold every committed record.
    pub elr: Vec<NodeId>,
    /// Replicas that held every committed record when they crashed, and still do unless their disk lost writes.
    pub last_known_elr: Vec<NodeId>,
    /// Already capped by the number of replicas.
    pub min_in_sync_replicas: usize,
    /// The leader epoch of the last election that may have lost committed records, or -1.
    pub unclean_epoch: i32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// The replica accepts nothing and serves nothing.
    None,
    Leader,
    Follower {
        leader: NodeId,
    },
}

/// The offsets of a replica, in ascending order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogOffsets {
    pub log_start: Offset,
    pub high_watermark: Offset,
    pub durable_end: Offset,
    pub log_end: Offset,
}

/// What replication needs to know about a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplicaStatus {
    pub role: Role,
    pub leader_epoch: i32,
    pub offsets: LogOffsets,
    /// See `Partition::recoverable_end`. A follower reports no more than this.
    pub recoverable_end: Offset,
    /// See `Replica::held_by_all`. It is 0 unless the topic is compacted, so that no other topic has to pass it on.
    pub held_by_all: Offset,
    /// No append is waiting, every batch is recoverable, and no partition operation is running.
    pub is_settled: bool,
}

/// A leader's request to change the in-sync replicas. See `IsrProposal` in ts/model/replication.ts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IsrProposal {
    pub partition: u32,
    pub leader_epoch: i32,
    pub partition_epoch: i32,
    /// A replica that is being added carries the broker epoch in which it caught up. The others carry 0.
    pub isr: Vec<(NodeId, u64)>,
}

/// The ends of the local log.
#[derive(Clone, Copy, Debug, Default)]
pub struct LogEnds {
    pub durable: Offset,
    pub appended: Offset,
}

enum State {
    None,
    /// The leader of a partition that has no other replica. Whatever is durable is committed.
    Alone,
    Leader(Box<Leader>),
    Follower(Follower),
}

pub struct Replica {
    state: State,
    /// Everything below it is committed and durable here. Only a truncation lowers it.
    high_watermark: Offset,
    /// The epochs of the latest role, or -1 before the first one.
    leader_epoch: i32,
    partition_epoch: i32,
    unclean_epoch: i32,
    /// The last leader epoch of this run in which the replica led, or its leader accepted its log, or -1.
    accepted_epoch: i32,
    /// The latest role lists this replica in the ISR or among the eligible leader replicas.
    is_eligible: bool,
    /// The latest role lists this replica in the ISR.
    is_in_sync: bool,
    /// The partition has other replicas.
    is_replicated: bool,
    /// A truncation is running, so the log end is about to move back. A replica that is elected meanwhile commits nothing.
    is_truncating: bool,
    /// How long a follower may stay behind. A change applies from the next leader epoch on.
    pub lag_max_ms: u64,
}

impl Replica {
    /// A replica that waits for its first role, with what it knew at its last checkpoint.
    #[must_use]
    pub fn without_role(high_watermark: Offset, is_replicated: bool) -> Self {
        Self {
            state: State::None,
            high_watermark,
            leader_epoch: -1,
            partition_epoch: -1,
            unclean_epoch: -1,
            accepted_epoch: -1,
            is_eligible: false,
            is_in_sync: false,
            is_replicated,
            is_truncating: false,
            lag_max_ms: LAG_MAX_MS,
        }
    }

    /// A recovered replica, without a role. `high_watermark` is the one in its checkpoint if it has other replicas.
    #[must_use]
    pub fn recovered(high_watermark: Option<Offset>, log_start: Offset, log_end: Offset) -> Self {
        Self::without_role(high_watermark.unwrap_or(log_start).clamp(log_start, log_end), high_watermark.is_some())
    }

    #[must_use]
    pub fn role(&self) -> Role {
        match &self.state {
            State::None => Role::None,
            State::Alone | State::Leader(_) => Role::Leader,
            State::Follower(follower) => Role::Follower { leader: follower.leader },
        }
    }

    #[must_use]
    pub fn is_leader(&self) -> bool {
        matches!(self.state, State::Alone | State::Leader(_))
    }

    /// Whether consumers may read up to the high watermark here (rule 26). A follower must be in sync, and its leader must have
    /// accepted its log in this epoch, because an unclean election can undo records below an earlier high watermark.
    #[must_use]
    pub fn serves_consumers(&self) -> bool {
        match &self.state {
            State::None => false,
            State::Alone | State::Leader(_) => true,
            State::Follower(follower) => follower.is_prefix && self.is_in_sync && !self.is_truncating,
        }
    }

    #[must_use]
    pub fn is_alone(&self) -> bool {
        matches!(self.state, State::Alone)
    }

    #[must_use]
    pub fn is_following_in(&self, leader_epoch: i32) -> bool {
        matches!(self.state, State::Follower(_)) && self.leader_epoch == leader_epoch
    }

    #[must_use]
    pub fn is_replicated(&self) -> bool {
        self.is_replicated
    }

    #[must_use]
    pub fn is_truncating(&self) -> bool {
        self.is_truncating
    }

    #[must_use]
    pub fn leader_epoch(&self) -> i32 {
        self.leader_epoch
    }

    /// Whether this log may still hold records that the last unclean election discarded, because it has not been compared with a
    /// leader's log since. `known_epoch` is the last leader epoch in which it is known to have been compared. A replica that may
    /// be elected has caught up since that election, even if its log is empty and it has restarted, so that no epoch shows it.
    #[must_use]
    pub fn may_predate_unclean_election(&self, known_epoch: Option<i32>) -> bool {
        !self.is_eligible && known_epoch.unwrap_or(-1) < self.unclean_epoch
    }

    #[must_use]
    pub fn high_watermark(&self) -> Offset {
        self.high_watermark
    }

    /// False on a new leader whose high watermark may still be below one that its predecessor reported (KIP-207).
    #[must_use]
    pub fn is_high_watermark_known(&self) -> bool {
        self.leader().is_none_or(|leader| self.high_watermark >= leader.epoch_start)
    }

    /// Whether this is a leader with fewer in-sync replicas than the topic requires.
    #[must_use]
    pub fn is_under_min_isr(&self) -> bool {
        self.leader().is_some_and(Leader::is_under_min_isr)
    }

    /// A leader's followers, each with the durable end that it reported in its current session.
    pub fn followers(&self) -> impl Iterator<Item = (NodeId, Option<Offset>)> + '_ {
        self.leader().into_iter().flat_map(Leader::followers)
    }

    /// See `Leader::trailing`.
    pub fn trailing(&self, log: LogEnds) -> impl Iterator<Item = NodeId> + '_ {
        self.leader().into_iter().flat_map(move |leader| leader.trailing(log.durable))
    }

    /// On a leader: whether the high watermark waits for this follower, which is in the ISR or proposed for it.
    #[must_use]
    pub fn waits_for(&self, node: NodeId) -> bool {
        self.leader().is_some_and(|leader| leader.waits_for(node))
    }

    /// On a leader: whether the controller may elect this follower, which therefore holds every committed record.
    #[must_use]
    pub fn is_electable(&self, node: NodeId) -> bool {
        self.leader().is_some_and(|leader| leader.is_electable(node))
    }

    /// The size of a leader's committed ISR.
    #[must_use]
    pub fn isr_count(&self) -> Option<usize> {
        self.leader().map(Leader::isr_count)
    }

    #[must_use]
    pub fn held_acks_count(&self) -> usize {
        self.leader().map_or(0, |leader| leader.held.count())
    }

    /// Whether time alone can change anything, so that `sweep` and `propose` must be called periodically.
    #[must_use]
    pub fn needs_timer(&self) -> bool {
        self.leader().is_some_and(Leader::needs_timer)
    }

    fn leader(&self) -> Option<&Leader> {
        match &self.state {
            State::Leader(leader) => Some(leader),
            _ => None,
        }
    }

    /// Whether the assignment is older than the current role.
    #[must_use]
    pub fn is_stale(&self, assignment: &RoleAssignment) -> bool {
        assignment.leader_epoch < self.leader_epoch || assignment.partition_epoch < self.partition_epoch
    }

    /// Whether the assignment ends the current role, as opposed to changing its ISR or settings.
    #[must_use]
    pub fn is_new_role(&self, node: NodeId, assignment: &RoleAssignment) -> bool {
        let role = match assignment.leader {
            NO_NODE => Role::None,
            leader if leader == node => Role::Leader,
            leader => Role::Follower { leader },
        };
        (role, assignment.leader_epoch) != (self.role(), self.leader_epoch)
    }

    /// Applies an assignment that is not stale. Call `advance` afterwards.
    pub fn assign(
        &mut self,
        node: NodeId,
        assignment: &RoleAssignment,
        log: LogEnds,
        now_ms: u64,
        release: impl FnMut(Ack, AckResult),
    ) {
        assert!(!self.is_stale(assignment), "{assignment:?} is older than the current role");
        let is_replicated = assignment.replicas.len() > 1;
        if self.is_new_role(node, assignment) || is_replicated != self.is_replicated {
            self.resign(release);
            self.state = match assignment.leader {
                NO_NODE => State::None,
                leader if leader != node => State::Follower(Follower::new(leader)),
                _ if is_replicated => State::Leader(Box::new(Leader::new(node, log.appended, self.lag_max_ms))),
                _ => State::Alone,
            };
        }
        if let State::Leader(leader) = &mut self.state {
            leader.update(assignment, assignment.partition_epoch > self.partition_epoch, log.appended, now_ms);
        }
        self.leader_epoch = assignment.leader_epoch;
        self.partition_epoch = assignment.partition_epoch;
        self.unclean_epoch = assignment.unclean_epoch;
        if self.is_leader() {
            self.accepted_epoch = self.leader_epoch;
        }
        self.is_in_sync = assignment.isr.contains(&node);
        self.is_eligible = self.is_in_sync || assignment.elr.contains(&node);
        self.is_replicated = is_replicated;
    }

    /// Gives up the role. The next leader may overwrite the batches of the held acknowledgements, so they fail.
    pub fn resign(&mut self, release: impl FnMut(Ack, AckResult)) {
        self.fail_held_acks(AckFailure::LeaderChanged, release);
        assert_eq!(self.held_acks_count(), 0, "every held acknowledgement must get a response");
        self.state = State::None;
    }

    pub fn fail_held_acks(&mut self, failure: AckFailure, release: impl FnMut(Ack, AckResult)) {
        if let State::Leader(leader) = &mut self.state {
            leader.held.fail_all(failure, release);
        }
    }

    /// Records that the log now ends at `log_end`.
    pub fn on_append(&mut self, log_end: Offset, now_ms: u64) {
        if let State::Leader(leader) = &mut self.state {
            leader.on_append(log_end, now_ms);
        }
    }

    /// Takes the acknowledgement of a batch that is durable here, and releases or holds it. Call `advance` afterwards.
    pub fn on_durable(&mut self, ack: Ack, now_ms: u64, mut release: impl FnMut(Ack, AckResult)) {
        // A duplicate carries the epoch of its original. The caller fails the duplicates that wait when the role ends.
        let is_of_this_epoch = ack.is_duplicate || ack.leader_epoch == self.leader_epoch;
        match &mut self.state {
            _ if ack.acks == Acks::None => {}
            State::Alone => release(ack, Ok(())),
            State::Leader(_) if is_of_this_epoch && ack.acks == Acks::Leader => release(ack, Ok(())),
            State::Leader(leader) if is_of_this_epoch => leader.hold(ack, now_ms),
            _ => release(ack, Err(AckFailure::LeaderChanged)),
        }
    }

    /// Raises the high watermark as far as it may go, and releases the acknowledgements whose outcome is known. Returns true if
    /// the high watermark moved.
    pub fn advance(&mut self, log: LogEnds, mut release: impl FnMut(Ack, AckResult)) -> bool {
        assert!(log.durable <= log.appended, "only appended batches can be durable: {log:?}");
        let committed = match &self.state {
            _ if self.is_truncating => None,
            State::None => None,
            State::Alone => Some(log.durable),
            State::Leader(leader) => leader.committed_end(log.durable),
            State::Follower(follower) => Some(follower.leader_high_watermark.min(log.durable)),
        };
        let before = self.high_watermark;
        self.high_watermark = committed.map_or(before, |committed| committed.max(before));
        debug_assert!(
            self.high_watermark == before || self.high_watermark <= log.durable,
            "only durable batches commit (rule 13)"
        );
        if let State::Leader(leader) = &mut self.state {
            leader.held.release_below(self.high_watermark, &mut release);
            if leader.is_under_min_isr() {
                leader.held.fail_all(AckFailure::NotEnoughReplicas, release);
            }
        }
        self.high_watermark > before
    }

    /// Times out held acknowledgements, and restarts the lag of the followers that have everything which is durable here.
    pub fn sweep(&mut self, log: LogEnds, now_ms: u64, release: impl FnMut(Ack, AckResult)) {
        if let State::Leader(leader) = &mut self.state {
            leader.excuse_followers_at(log.durable, now_ms);
            leader.held.expire(now_ms, release);
        }
    }

    /// Returns the ISR proposal to send now, if any. Lagging followers are only removed if `may_remove` is set.
    pub fn propose(&mut self, partition: u32, peers: &Peers, may_remove: bool, now_ms: u64) -> Option<IsrProposal> {
        match &mut self.state {
            State::Leader(leader) if !self.is_truncating => {
                let isr = leader.propose(self.high_watermark, peers, may_remove, now_ms)?;
                Some(IsrProposal { partition, leader_epoch: self.leader_epoch, partition_epoch: self.partition_epoch, isr })
            }
            _ => None,
        }
    }

    /// Records that a follower's log matches this one and is durable up to `end`. Call `advance` afterwards.
    pub fn on_follower_progress(&mut self, leader_epoch: i32, follower: (NodeId, u64), end: Offset, log: LogEnds, now_ms: u64) {
        let is_valid = leader_epoch == self.leader_epoch && end <= log.appended && !self.is_truncating;
        match &mut self.state {
            State::Leader(leader) if is_valid => leader.on_progress(follower, end, log.appended, now_ms),
            _ => {}
        }
    }

    pub fn on_follower_log_start(&mut self, node: NodeId, log_start: Offset) {
        if let State::Leader(leader) = &mut self.state {
            leader.on_log_start(node, log_start);
        }
    }

    /// On a leader: the offset below which every in-sync replica has deleted its records, given this replica's log start.
    #[must_use]
    pub fn low_watermark(&self, log_start: Offset) -> Option<Offset> {
        self.is_leader().then(|| self.leader().into_iter().flat_map(Leader::log_starts).fold(log_start, Offset::min))
    }

    /// The offset below which every assigned replica, in sync or not, is known to hold the committed log (rule 41).
    #[must_use]
    pub fn held_by_all(&self) -> Offset {
        let held = match &self.state {
            State::None => Offset(0),
            State::Alone => Offset::MAX,
            State::Leader(leader) => leader.followers().map(|(_, end)| end.unwrap_or(Offset(0))).fold(Offset::MAX, Offset::min),
            State::Follower(follower) => follower.held_by_all,
        };
        held.min(self.high_watermark)
    }

    /// On a leader: whether this follower has reported its progress in this leader epoch, and has lost nothing since, given that
    /// its log now ends at `end`. If so, `held_by_all` has stayed at or below its end since that report, and compaction has kept
    /// the tombstones that it still needs.
    #[must_use]
    pub fn has_counted(&self, node: NodeId, end: Offset) -> bool {
        self.leader().is_some_and(|leader| leader.last_end_of(node).is_some_and(|last| last <= end))
    }

    /// On a follower: takes over the leader's `held_by_all`, which may also fall.
    pub fn on_held_by_all(&mut self, leader_epoch: i32, offset: Offset) {
        match &mut self.state {
            State::Follower(follower) if leader_epoch == self.leader_epoch => follower.held_by_all = offset,
            _ => {}
        }
    }

    /// Records that a follower's session has ended, so that nothing is known about its log.
    pub fn on_follower_lost(&mut self, node: NodeId, log: LogEnds, now_ms: u64) {
        if let State::Leader(leader) = &mut self.state {
            leader.on_lost(node, log.appended, now_ms);
        }
    }

    /// Records the leader's offsets. This log must be a prefix of the leader's. Call `advance` afterwards.
    pub fn on_leader_offsets(&mut self, leader_epoch: i32, high_watermark: Offset, log_start: Offset) {
        match &mut self.state {
            State::Follower(follower) if leader_epoch == self.leader_epoch => {
                follower.on_offsets(high_watermark, log_start);
                self.accepted_epoch = leader_epoch;
            }
            _ => {}
        }
    }

    /// The leader's log start, once this follower may delete the records below it.
    #[must_use]
    pub fn log_start_to_follow(&self) -> Option<Offset> {
        match &self.state {
            State::Follower(follower) => follower.log_start_at(self.high_watermark),
            _ => None,
        }
    }

    /// Whether the log may be cut back to `to`. `last_committed_epoch` is the leader epoch of the last record below the high
    /// watermark, if the log holds one. Only an unclean election after that record was written can have lost it.
    #[must_use]
    pub fn may_truncate_to(&self, to: Offset, last_committed_epoch: Option<i32>) -> bool {
        let must_rebuild = self.rebuild_matches().is_some();
        to >= self.high_watermark || must_rebuild || last_committed_epoch.is_none_or(|written_in| written_in < self.unclean_epoch)
    }

    /// Lets a follower's next truncation drop committed records, to copy them again. That is needed when compaction has made the
    /// two logs inconsistent, as when the leader has removed a tombstone that this replica never received (rule 41). The leader
    /// has those below `matched_end`.
    pub fn allow_rebuild(&mut self, matched_end: Offset) {
        if let State::Follower(follower) = &mut self.state {
            follower.rebuild_matches = Some(matched_end);
        }
    }

    /// See `allow_rebuild`.
    #[must_use]
    pub fn rebuild_matches(&self) -> Option<Offset> {
        match &self.state {
            State::Follower(follower) => follower.rebuild_matches,
            _ => None,
        }
    }

    /// Whether records that the leader lacks may have been acknowledged, given the leader epochs of the first and the last
    /// (rule 49). The high watermark cannot rule that out, because it lags. A leader that was elected cleanly has every
    /// acknowledged record, unless it has lost some of its own.
    #[must_use]
    pub fn may_have_acknowledged(&self, first_epoch: i32, last_epoch: i32) -> bool {
        first_epoch < self.unclean_epoch || last_epoch >= self.leader_epoch
    }

    /// Whether this log, whose last batch has this leader epoch, may hold acknowledged records that the leader lacks. That takes
    /// an unclean election after that batch, and no leader having compared this log with its own since. A quarantined replica,
    /// which was found corrupt at startup, cannot have been compared.
    #[must_use]
    pub fn may_be_only_copy(&self, last_epoch: i32, is_quarantined: bool) -> bool {
        last_epoch < self.unclean_epoch && (is_quarantined || self.accepted_epoch < self.unclean_epoch)
    }

    pub fn begin_truncation(&mut self) {
        assert!(
            !self.is_truncating && matches!(self.state, State::Follower(_)),
            "only a follower truncates, one truncation at a time"
        );
        self.is_truncating = true;
    }

    /// Records that the log was cut back, or emptied, and now spans `log_start` to `log_end`.
    pub fn on_truncated(&mut self, log_start: Offset, log_end: Offset) {
        assert_eq!(self.held_acks_count(), 0, "an acknowledgement must not outlive its batch");
        self.high_watermark = self.high_watermark.clamp(log_start, log_end);
    }

    /// Call this when a partition operation has ended, whether or not it was a truncation or succeeded.
    pub fn end_truncation(&mut self, log_end: Offset, now_ms: u64) {
        match (std::mem::take(&mut self.is_truncating), &mut self.state) {
            (true, State::Leader(leader)) => leader.restart_epoch_at(log_end, now_ms),
            (true, State::Follower(follower)) => *follower = Follower::new(follower.leader),
            _ => {}
        }
    }
}

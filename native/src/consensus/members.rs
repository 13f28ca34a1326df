//! The members of the metadata quorum.
//!
//! A member id is Raft's id for one copy of the metadata log: the node id in the low 32 bits, and a generation above them.
//! The node that founded the cluster has generation 0. A node that joins, or returns with an empty disk, gets the next
//! generation, so that it can never vote or acknowledge in the name of a log that it no longer has.

use raft::eraftpb::{ConfChange, ConfChangeType};

/// The node that a member id belongs to.
#[must_use]
pub fn node_of(member: u64) -> u64 {
    member & u64::from(u32::MAX)
}

/// A change to one member. Changes are made one at a time, so the quorum never needs a joint configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemberChange {
    pub kind: MemberChangeKind,
    pub member: u64,
}

/// The values are stored in the journal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberChangeKind {
    AddLearner = 1,
    Promote = 2,
    Remove = 3,
    /// Turns a voter into a learner.
    Demote = 4,
}

impl MemberChangeKind {
    pub(super) fn from_code(code: u32) -> Option<Self> {
        [Self::AddLearner, Self::Promote, Self::Remove, Self::Demote].into_iter().find(|kind| *kind as u32 == code)
    }
}

impl MemberChange {
    pub(super) fn to_raft(self) -> ConfChange {
        let change_type = match self.kind {
            MemberChangeKind::AddLearner | MemberChangeKind::Demote => ConfChangeType::AddLearnerNode,
            MemberChangeKind::Promote => ConfChangeType::AddNode,
            MemberChangeKind::Remove => ConfChangeType::RemoveNode,
        };
        // Raft has one type for adding a learner and for a demotion, and leaves `id` to its user.
        let id = u64::from(self.kind == MemberChangeKind::Demote);
        ConfChange { change_type, id, node_id: self.member, ..Default::default() }
    }

    pub(super) fn from_raft(change: &ConfChange) -> Self {
        let kind = match change.change_type {
            ConfChangeType::AddLearnerNode if change.id != 0 => MemberChangeKind::Demote,
            ConfChangeType::AddLearnerNode => MemberChangeKind::AddLearner,
            ConfChangeType::AddNode => MemberChangeKind::Promote,
            ConfChangeType::RemoveNode => MemberChangeKind::Remove,
        };
        Self { kind, member: change.node_id }
    }
}

/// The quorum's configuration at one position in the log. Both lists are sorted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Members {
    pub voters: Vec<u64>,
    pub learners: Vec<u64>,
}

impl Members {
    #[must_use]
    pub fn new(voters: &[u64], learners: &[u64]) -> Self {
        let mut members = Self { voters: voters.to_vec(), learners: learners.to_vec() };
        members.voters.sort_unstable();
        members.learners.sort_unstable();
        members
    }

    #[must_use]
    pub fn contains(&self, member: u64) -> bool {
        self.voters.contains(&member) || self.learners.contains(&member)
    }

    /// Whether the change applies to these members and leaves at least one voter.
    #[must_use]
    pub fn allows(&self, MemberChange { kind, member }: MemberChange) -> bool {
        match kind {
            MemberChangeKind::AddLearner => node_of(member) != 0 && !self.contains(member),
            MemberChangeKind::Promote => self.learners.contains(&member),
            MemberChangeKind::Demote => self.voters.contains(&member) && self.voters.len() > 1,
            MemberChangeKind::Remove => self.contains(member) && self.voters != [member],
        }
    }

    pub(super) fn apply(&mut self, MemberChange { kind, member }: MemberChange) {
        self.voters.retain(|voter| *voter != member);
        self.learners.retain(|learner| *learner != member);
        let list = match kind {
            MemberChangeKind::AddLearner | MemberChangeKind::Demote => &mut self.learners,
            MemberChangeKind::Promote => &mut self.voters,
            MemberChangeKind::Remove => return,
        };
        list.insert(list.partition_point(|other| *other < member), member);
    }
}

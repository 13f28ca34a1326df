//! The state machine that says whether a partition accepts appends, reads and operations on its shard.
//!
//! ```text
//!              Arrived          Pause            Release
//!   Arriving ──────────► Open ─────────► Paused ─────────► Released
//!                        │ ▲               │
//!                        │ └───────────────┘ OperationEnded
//!                        │ Delete            OperationEnded
//!                        └───────► Deleting ────────────────► DeleteFailed
//!                                     ▲────────── Delete ─────────┘
//! ```
//! A partition is removed from its shard while it is `Released` or `Deleting`, or `Arriving` if its creation fails.
//!
//! A *shard* is one thread's share of the node's partitions. A partition *moves* between two shards when the old one *releases*
//! it and the new one *adopts* it. An *operation* is a change other than an append, such as a truncation. A shard's *checkpoint
//! record* is the stored state of its partitions, from which recovery starts.
//!
//! "Rule N" refers to the numbered rules in docs/internals/durability.md.

use crate::storage::types::partition_record::PartitionRecord;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Phase {
    /// The partition's directory or its adoption is not durable yet, so no checkpoint record may include it.
    Arriving,
    #[default]
    Open,
    /// A partition operation is running, and appends wait for it.
    Paused,
    Deleting,
    /// The partition accepts nothing but another attempt to delete it.
    DeleteFailed,
    /// The partition belongs to another shard. This one only lets its readers finish.
    Released,
}

/// A condition that rules out some transitions.
#[derive(Debug, Default, PartialEq, Eq)]
enum Restriction {
    #[default]
    None,
    /// The previous shard's checkpoint record still includes the partition. It cannot be deleted or moved again until that
    /// entry is gone (rule 11).
    MovePending,
    /// The partition was found corrupt at startup, and can only be deleted. The record is its last known state.
    Quarantined(Box<PartitionRecord>),
}

#[derive(Clone, Copy, Debug)]
pub enum Transition {
    /// The creation or adoption is durable.
    Arrived,
    Pause,
    Delete,
    /// The old shard's journal has durably recorded that the partition has left it.
    Release,
    /// A partition operation has completed or failed, and the partition is still on this shard.
    OperationEnded,
}

/// The default is the state of an intact partition after recovery.
#[derive(Debug, Default)]
pub struct Lifecycle {
    phase: Phase,
    restriction: Restriction,
}

impl Lifecycle {
    pub const CREATING: Self = Self { phase: Phase::Arriving, restriction: Restriction::None };
    pub const ADOPTING: Self = Self { phase: Phase::Arriving, restriction: Restriction::MovePending };

    #[must_use]
    pub fn quarantined(record: PartitionRecord) -> Self {
        Self { phase: Phase::Open, restriction: Restriction::Quarantined(Box::new(record)) }
    }

    /// Panics if the transition is not allowed. `PartitionOps::check` rejects the requests that would lead to one.
    pub fn apply(&mut self, transition: Transition) {
        self.phase = match (self.phase, transition) {
            (Phase::Arriving, Transition::Arrived) | (Phase::Open | Phase::Paused, Transition::OperationEnded) => Phase::Open,
            (Phase::Open, Transition::Pause) if !self.is_quarantined() => Phase::Paused,
            (Phase::Paused, Transition::Release) if !self.is_move_pending() => Phase::Released,
            (Phase::Open | Phase::DeleteFailed, Transition::Delete) if !self.is_move_pending() => Phase::Deleting,
            (Phase::Deleting, Transition::OperationEnded) => Phase::DeleteFailed,
            _ => panic!("{transition:?} is not allowed in {self:?}"),
        };
    }

    /// Records that no other shard's checkpoint lists the partition any more.
    pub fn settle_move(&mut self) {
        if self.is_move_pending() {
            self.restriction = Restriction::None;
        }
    }

    /// Whether appends have to wait.
    #[must_use]
    pub fn is_paused(&self) -> bool {
        !matches!(self.phase, Phase::Open | Phase::DeleteFailed)
    }

    /// Whether the partition is being deleted or has moved to another shard, so that requests treat it as unknown.
    #[must_use]
    pub fn is_leaving(&self) -> bool {
        matches!(self.phase, Phase::Deleting | Phase::DeleteFailed | Phase::Released)
    }

    #[must_use]
    pub fn is_arriving(&self) -> bool {
        self.phase == Phase::Arriving
    }

    /// Whether the partition is neither arriving nor leaving. Checkpoints sync and record only such partitions.
    #[must_use]
    pub fn is_resident(&self) -> bool {
        matches!(self.phase, Phase::Open | Phase::Paused)
    }

    /// Whether consumers and followers may read the log.
    #[must_use]
    pub fn is_readable(&self) -> bool {
        !self.is_leaving() && !self.is_quarantined()
    }

    #[must_use]
    pub fn is_move_pending(&self) -> bool {
        matches!(self.restriction, Restriction::MovePending)
    }

    #[must_use]
    pub fn is_quarantined(&self) -> bool {
        self.quarantined_record().is_some()
    }

    #[must_use]
    pub fn quarantined_record(&self) -> Option<&PartitionRecord> {
        match &self.restriction {
            Restriction::Quarantined(record) => Some(record),
            Restriction::None | Restriction::MovePending => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Transition::{Arrived, Delete, OperationEnded, Pause, Release};
    use super::*;

    fn is_allowed(mut lifecycle: Lifecycle, transitions: &[Transition]) -> bool {
        std::panic::catch_unwind(move || transitions.iter().for_each(|transition| lifecycle.apply(*transition))).is_ok()
    }

    #[test]
    fn only_the_documented_transitions_are_allowed() {
        let quarantined = || Lifecycle::quarantined(PartitionRecord::default());
        assert!(is_allowed(Lifecycle::CREATING, &[Arrived, Pause, OperationEnded, Pause, Release]));
        assert!(is_allowed(quarantined(), &[Delete, OperationEnded, Delete]));
        assert!(!is_allowed(quarantined(), &[Pause]));
        assert!(!is_allowed(Lifecycle::CREATING, &[Pause]));
        assert!(!is_allowed(Lifecycle::ADOPTING, &[Arrived, Delete]));
        assert!(!is_allowed(Lifecycle::ADOPTING, &[Arrived, Pause, Release]));
        assert!(!is_allowed(Lifecycle::default(), &[Delete, OperationEnded, Pause]));
        assert!(!is_allowed(Lifecycle::default(), &[Pause, Release, OperationEnded]));
    }
}

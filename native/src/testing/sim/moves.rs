//! Simulates partition moves between the shards of a node by relaying the handover messages, as the shards' owner does in
//! production.

use super::harness::Node;
use crate::storage::types::{PartitionId, RequestId};
use crate::storage::{Handover, HandoverStep};
use std::collections::{BTreeMap, VecDeque};

/// The step of a move that a shard was asked to perform.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Move {
    Release { id: PartitionId, to: usize },
    Adopt { id: PartitionId },
    Forget { id: PartitionId, settled_at: usize },
    Settle,
}

/// A handover message to deliver to the shard with index `at`.
pub(super) enum Message {
    Adopt { at: usize, handover: Box<Handover> },
    Forget { at: usize, id: PartitionId },
    Settle { at: usize, id: PartitionId },
}

impl Message {
    /// Delivers the message. Returns true if the shard will respond to the request id.
    pub fn deliver(self, node: &mut Node, request_id: u64) -> bool {
        match self {
            Self::Adopt { at, handover } => node.shards[at].adopt(RequestId(request_id), &handover).is_ok(),
            Self::Forget { at, id } => {
                node.shards[at].store.forget(RequestId(request_id), &id);
                true
            }
            Self::Settle { at, id } => {
                node.shards[at].store.settle(&id);
                false
            }
        }
    }
}

#[derive(Default)]
pub(super) struct Moves {
    /// The source shard of each partition being moved. Kept until the source shard may forget the partition.
    origins: BTreeMap<PartitionId, usize>,
    /// Partitions that have been released but not yet adopted.
    in_transit: Vec<PartitionId>,
    messages: VecDeque<(Move, Message)>,
    pub adopted: u64,
}

impl Moves {
    /// Discards all in-flight state, as when the process dies.
    pub fn clear(&mut self) {
        *self = Self { adopted: self.adopted, ..Self::default() };
    }

    /// Whether no move is in progress here. Work that a shard is still doing arrives later as a handover step.
    pub fn is_empty(&self) -> bool {
        self.messages.is_empty() && self.origins.is_empty()
    }

    pub fn is_in_transit(&self, id: &PartitionId) -> bool {
        self.in_transit.contains(id)
    }

    /// Takes the oldest message, along with the step that its response will complete.
    pub fn take_message(&mut self) -> Option<(Move, Message)> {
        self.messages.pop_front()
    }

    /// Handles a handover step reported by shard `at`. `request` is the request it responds to, if any.
    pub fn handle_step(&mut self, at: usize, step: HandoverStep, request: Option<Move>) {
        match (step, request) {
            (HandoverStep::Released { handover, .. }, Some(Move::Release { id, to })) => {
                self.origins.insert(id, at);
                self.in_transit.push(id);
                self.messages.push_back((Move::Adopt { id }, Message::Adopt { at: to, handover }));
            }
            (HandoverStep::Settled { id }, _) => {
                let origin = self.origins.remove(&id).expect("a settled partition has a source shard");
                self.messages.push_back((Move::Forget { id, settled_at: at }, Message::Forget { at: origin, id }));
            }
            (HandoverStep::Forgotten { .. }, Some(Move::Forget { id, settled_at })) => {
                self.messages.push_back((Move::Settle, Message::Settle { at: settled_at, id }));
            }
            // The shard is offline, so its owner will end this run.
            (HandoverStep::SettleFailed { .. } | HandoverStep::ForgetFailed { .. }, _) => {}
            (step, request) => unreachable!("unexpected step {step:?} in response to {request:?}"),
        }
    }

    /// Records that the target shard has adopted the partition.
    pub fn on_done(&mut self, request: Move) {
        if let Move::Adopt { id } = request {
            self.in_transit.retain(|other| *other != id);
            self.adopted += 1;
        }
    }
}

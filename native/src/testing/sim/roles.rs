//! Plays the controller for tests of a single store, which is node 1 and the only replica of its partitions.

use super::harness::RunningShard;
use crate::storage::log::config::LogConfig;
use crate::storage::replica::{NodeId, RoleAssignment};
use crate::storage::types::{Offset, PartitionId, RequestId};
use crate::storage::{Handover, PartitionOp, StoreError};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

pub const THIS_NODE: NodeId = 1;
const OTHER_NODE: NodeId = 2;

/// The last leader epoch of each partition. Like the controller's metadata, it survives a crash of the store, and all shards and
/// drives share it.
pub type LeaderEpochs = Rc<RefCell<BTreeMap<PartitionId, i32>>>;

/// A role that lists only the leader as a replica, even if that is another node. A second replica would make the store write a
/// checkpoint at the change of role, and recovery would then not have to replay what the test did before.
#[must_use]
pub fn sole_leader(leader: NodeId, leader_epoch: i32) -> RoleAssignment {
    RoleAssignment {
        leader,
        leader_epoch,
        partition_epoch: leader_epoch,
        replicas: vec![leader],
        isr: vec![leader],
        elr: Vec::new(),
        last_known_elr: Vec::new(),
        min_in_sync_replicas: 1,
        unclean_epoch: -1,
    }
}

impl RunningShard {
    /// Creates partitions and leads them, the first time in epoch 1.
    pub fn create(&mut self, request_id: RequestId, partitions: &[(PartitionId, LogConfig)]) -> Vec<u32> {
        let handles = self.store.create(request_id, partitions);
        handles.iter().for_each(|handle| self.lead(*handle));
        handles
    }

    /// Adopts a partition and leads it.
    ///
    /// # Errors
    /// Same as `Store::adopt`.
    pub fn adopt(&mut self, request_id: RequestId, handover: &Handover) -> Result<u32, StoreError> {
        self.store.adopt(request_id, handover).inspect(|handle| self.lead(*handle))
    }

    /// Starts a partition operation. Only a follower truncates or resets its log, so for those the partition becomes one, and is
    /// elected again as soon as the operation has started.
    pub fn partition_op(&mut self, handle: u32, request_id: RequestId, op: PartitionOp) {
        if matches!(op, PartitionOp::Truncate { .. } | PartitionOp::Reset { .. }) {
            self.start_as_follower(handle, request_id, op);
            self.lead(handle);
        } else {
            self.store.partition_op(handle, request_id, op);
        }
    }

    /// Follows another node, and starts a truncation or a reset.
    pub fn start_as_follower(&mut self, handle: u32, request_id: RequestId, op: PartitionOp) {
        self.follow(handle, 0);
        // This lets it drop committed records, and without first copying them as it would after an unclean election.
        self.store.allow_rebuild(handle, Offset::MAX);
        self.store.partition_op(handle, request_id, op);
    }

    /// Leads the partition in a new epoch.
    pub fn lead(&mut self, handle: u32) {
        self.elect(handle, THIS_NODE, 0);
    }

    /// Follows another node in a new epoch, which is at least `epoch_min`.
    pub fn follow(&mut self, handle: u32, epoch_min: i32) {
        self.elect(handle, OTHER_NODE, epoch_min);
    }

    /// Makes the node the leader in a new epoch, which is at least `epoch_min`.
    pub fn elect(&mut self, handle: u32, leader: NodeId, epoch_min: i32) {
        let state = self.store.partition(handle).expect("a partition of this shard");
        let mut epochs = self.leader_epochs.borrow_mut();
        let last = epochs.entry(state.id()).or_default();
        *last = epoch_min.max(state.leader_epoch_used().max(*last) + 1);
        assert_eq!(self.store.set_role(handle, THIS_NODE, &sole_leader(leader, *last)), Ok(()));
    }
}

//! Helpers for tests in which the store is node 1 of three replicas of `id(1)`. The test plays the controller and the other
//! nodes.

use super::fixture::{Fixture, Response, builder_of, id};
use crate::storage::log::config::LogConfig;
use crate::storage::replica::{LogOffsets, NodeId, ReplicaStatus, RoleAssignment};
use crate::storage::types::Offset;
use crate::storage::{PartitionOp, StoreConfig};
use crate::testing::sim::harness::small_config;

pub fn role(leader: NodeId, leader_epoch: i32) -> RoleAssignment {
    RoleAssignment {
        leader,
        leader_epoch,
        partition_epoch: 10 * leader_epoch,
        replicas: vec![1, 2, 3],
        isr: vec![1, 2, 3],
        min_in_sync_replicas: 2,
        elr: Vec::new(),
        last_known_elr: Vec::new(),
        unclean_epoch: -1,
    }
}

/// The batch that a leader in this epoch has at this offset. Its content id and its producer's sequence equal the offset.
pub fn leaders_batch(offset: u64, leader_epoch: i32, size: usize) -> Vec<u8> {
    builder_of(offset, size).producer(7, 0, offset as i32).base_offset(offset as i64).leader_epoch(leader_epoch).finish()
}

impl Fixture {
    /// A store with `id(1)` created but without a role.
    pub fn replica(seed: u64, config: LogConfig) -> Self {
        Self::replica_with_config(seed, small_config(), config)
    }

    pub fn replica_with_config(seed: u64, store: StoreConfig, config: LogConfig) -> Self {
        let mut fixture = Self::with_config(seed, store);
        fixture.harness.leads_partitions = false;
        fixture.create(id(1), config);
        fixture
    }

    pub fn assign(&mut self, role: &RoleAssignment) {
        let handle = self.handle(id(1));
        assert_eq!(self.store().set_role(handle, 1, role), Ok(()));
    }

    pub fn status(&mut self) -> ReplicaStatus {
        let handle = self.handle(id(1));
        self.store().replica_status(handle).expect("a live partition")
    }

    pub fn offsets(&mut self) -> LogOffsets {
        self.status().offsets
    }

    /// Both followers report this end in the current leader epoch.
    pub fn followers_reach(&mut self, end: u64) {
        let (handle, leader_epoch) = (self.handle(id(1)), self.status().leader_epoch);
        for node in [2, 3] {
            self.store().on_follower_progress(handle, leader_epoch, node, 1, Offset(end));
        }
        self.tick();
    }

    /// Offers the leader's batch at this offset, and returns the request id.
    pub fn receive(&mut self, offset: u64, leader_epoch: i32, size: usize) -> u64 {
        self.submit_from_leader(id(1), &leaders_batch(offset, leader_epoch, size), leader_epoch, Offset(offset))
    }

    /// Copies these offsets from the leader of the current epoch.
    pub fn copy(&mut self, offsets: std::ops::Range<u64>, size: usize) {
        let leader_epoch = self.status().leader_epoch;
        for offset in offsets.clone() {
            self.receive(offset, leader_epoch, size);
        }
        self.run_until_idle();
        assert_eq!(self.offsets().durable_end, Offset(offsets.end));
    }

    pub fn leader_reports(&mut self, high_watermark: u64, log_start: u64) {
        let (handle, leader_epoch) = (self.handle(id(1)), self.status().leader_epoch);
        self.store().on_leader_offsets(handle, leader_epoch, Offset(high_watermark), Offset(log_start));
    }

    pub fn cut(&mut self, to: u64) -> Response {
        self.partition_op(id(1), PartitionOp::Truncate { to: Offset(to) })
    }
}

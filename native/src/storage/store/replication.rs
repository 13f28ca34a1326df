//! The API for replication of the *store*, the storage engine of one thread's partitions. Through it, the node applies the
//! *roles* that the controller assigns (leader or follower), and `replication/` reads and appends batches and reports the
//! followers' progress. The store derives the high watermark and the proposals to change the ISR from that; `storage/replica`
//! holds the rules.
//!
//! A `partition` argument is a *handle*, the partition's number in this store. Numbered rules are those of
//! docs/internals/durability.md.

use super::Store;
use crate::io::AlignedBuffer;
use crate::storage::log::partition::{AppendOrigin, BatchMemory, PendingAppend};
use crate::storage::read::file_read::{FileRead, Reader};
use crate::storage::read::follower::{StoredBatch, batches_in_memory};
use crate::storage::replica::{IsrProposal, NodeId, ReplicaStatus, RoleAssignment};
use crate::storage::types::{Acks, Offset, RequestId};
use crate::storage::{Event, FollowerRead, Now, PartitionOp, StoreError, roles};
use std::ops::Range;
use std::rc::Rc;

impl Store {
    /// Sets the time for the calls that follow, without running a tick.
    pub fn set_time(&mut self, now: Now) {
        self.env.now = now;
    }

    /// Applies the partition's committed state. `node` is this node. An assignment older than the current one is ignored.
    /// When the leader or the leader epoch changes, every append that has no response yet fails.
    ///
    /// # Errors
    /// Fails if the partition does not exist, or if this node is to lead in an epoch that may already have written to the log.
    /// The partition then has no role.
    pub fn set_role(&mut self, partition: u32, node: NodeId, assignment: &RoleAssignment) -> Result<(), StoreError> {
        let is_replicated = |store: &Self| store.partitions.get(partition).map(|state| state.replica().is_replicated());
        let was_replicated = is_replicated(self);
        let assigned = roles::assign(&mut self.env, &mut self.partitions, &mut self.rings, partition, node, assignment);
        // Recovery learns from the checkpoint whether other replicas exist (rules 44 and 50).
        if is_replicated(self) != was_replicated {
            self.checkpointer.request();
        }
        assigned
    }

    /// Sets the unfenced nodes and their broker epochs. Only they are proposed for the in-sync replicas.
    pub fn set_active_nodes(&mut self, nodes: &[(NodeId, u64)]) {
        roles::set_active_nodes(&mut self.env, &mut self.partitions, nodes);
    }

    /// The partition's role and offsets. The role is `None` while the replica cannot take part in replication.
    #[must_use]
    pub fn replica_status(&self, partition: u32) -> Option<ReplicaStatus> {
        Some(roles::status(&self.env, self.partitions.get(partition)?, self.ops.is_running(partition)))
    }

    /// The proposals to send to the controller, at most one per partition.
    pub fn take_isr_proposals(&mut self) -> Vec<IsrProposal> {
        std::mem::take(&mut self.env.replicas.proposals).into_values().collect()
    }

    #[must_use]
    pub fn has_changed_replicas(&self) -> bool {
        !self.env.replicas.changed.is_empty()
    }

    /// Appends to `handles` each replicated partition whose `replica_status` changed since the last call.
    pub fn take_changed_replicas(&mut self, handles: &mut Vec<u32>) {
        handles.extend(self.env.replicas.changed.drain());
    }

    /// Number of acknowledgements that wait for followers.
    #[must_use]
    pub fn held_acks_count(&self) -> usize {
        self.env.replicas.held_acks_count
    }

    /// On a leader: records that the follower's log matches this one and is durable up to `durable_end`. A report from another
    /// leader epoch, or of an end above the log end, is ignored.
    pub fn on_follower_progress(
        &mut self,
        partition: u32,
        leader_epoch: i32,
        node: NodeId,
        broker_epoch: u64,
        durable_end: Offset,
    ) {
        let Some(state) = self.partitions.get_mut(partition) else { return };
        let (log, now_ms) = (state.log_ends(), self.env.now.monotonic_ms);
        if state.replica().followers().any(|(follower, end)| follower == node && end < Some(durable_end)) {
            self.env.replicas.peers.stalls.on_progress(node, now_ms);
        }
        state.replica_mut().on_follower_progress(leader_epoch, (node, broker_epoch), durable_end, log, now_ms);
        roles::on_follower_changed(&mut self.env, state, partition);
    }

    /// On a leader: records the follower's durable log start, for the low watermark.
    pub fn on_follower_log_start(&mut self, partition: u32, node: NodeId, log_start: Offset) {
        self.partitions
            .get_mut(partition)
            .into_iter()
            .for_each(|state| state.replica_mut().on_follower_log_start(node, log_start));
    }

    /// On a leader: records that the follower's session has ended. The follower is behind until it reports again.
    pub fn on_follower_lost(&mut self, partition: u32, node: NodeId) {
        let Some(state) = self.partitions.get_mut(partition) else { return };
        let log = state.log_ends();
        state.replica_mut().on_follower_lost(node, log, self.env.now.monotonic_ms);
        roles::on_follower_changed(&mut self.env, state, partition);
    }

    /// On a leader: whole batches from the one that contains `offset`, including those that are not durable here yet, or none if
    /// that batch has left memory. The first may exceed `size_max`. The bytes stay unchanged until the store next changes.
    #[must_use]
    pub fn batches_in_memory(&self, partition: u32, offset: Offset, size_max: usize) -> Vec<StoredBatch> {
        batches_in_memory(&self.partitions, &self.rings, partition, offset, size_max)
    }

    /// Reads from a file what `batches_in_memory` did not find. As with `read`, an oversize first batch is only announced.
    pub fn read_for_follower(&mut self, partition: u32, request_id: RequestId, offset: Offset, size_max: usize) -> FollowerRead {
        let read = FileRead { reader: Reader::Follower, ..FileRead::new(partition, request_id, offset, Offset::MAX, size_max) };
        self.with_reads(|reads, cx| reads.read_for_follower(cx, read))
    }

    /// On a follower: appends the leader's batch that lies at `range` of the buffer. It is rejected unless the partition follows
    /// in `leader_epoch` and its log ends at `expected_end` when the batch is processed, so a rejected batch never leaves a
    /// hole. Only a rejection produces an event.
    pub fn append_from_leader(
        &mut self,
        partition: u32,
        request_id: RequestId,
        buffer: Rc<AlignedBuffer>,
        range: Range<usize>,
        leader_epoch: i32,
        expected_end: Offset,
    ) {
        let append = PendingAppend {
            request_id,
            slice: buffer.io_slice(range.start, range.len()),
            memory: BatchMemory::Pooled(buffer),
            origin: AppendOrigin::Follower { leader_epoch, expected_end },
            acks: Acks::None,
            since_ms: self.env.now.monotonic_ms,
            has_valid_records: false,
        };
        self.with_appends(|appends, cx| appends.offer(cx, partition, append));
    }

    /// Like `partition_op`, but a refusal is returned and produces no event.
    ///
    /// # Errors
    /// Fails if the partition's role or state does not allow the operation now.
    pub fn try_partition_op(
        &mut self,
        partition: u32,
        request_id: RequestId,
        partition_op: PartitionOp,
    ) -> Result<(), StoreError> {
        self.with_ops(|ops, cx| ops.try_start(cx, partition, request_id, partition_op))
    }

    /// On a follower: takes over the offset below which the leader knows that every replica holds the log.
    pub fn on_held_by_all(&mut self, partition: u32, leader_epoch: i32, offset: Offset) {
        self.partitions.get_mut(partition).into_iter().for_each(|state| state.replica_mut().on_held_by_all(leader_epoch, offset));
    }

    /// On a follower: allows a reset that discards the whole log, so that it can be copied again after compaction has made it
    /// inconsistent with the leader's. The two logs match below `matched_end`.
    pub fn allow_rebuild(&mut self, partition: u32, matched_end: Offset) {
        self.partitions.get_mut(partition).into_iter().for_each(|state| state.replica_mut().allow_rebuild(matched_end));
    }

    /// The largest batch that this store accepts, whatever the topic's settings.
    #[must_use]
    pub fn batch_size_max(&self) -> usize {
        self.appends.batch_size_max as usize
    }

    /// Makes the partition's unwritten batches due immediately, to free their memory.
    pub fn flush(&mut self, partition: u32) {
        self.writeback.make_due(&mut self.partitions, partition);
    }

    /// Takes the matching events and leaves the others in order.
    pub fn take_events_where(&mut self, is_wanted: impl Fn(&Event) -> bool) -> Vec<Event> {
        self.env.events.extract_if(.., |event| is_wanted(event)).collect()
    }

    /// See `Partition::before_copy`.
    pub fn before_copy(&mut self, partition: u32, base: Offset, leader_high_watermark: Offset) {
        self.partitions.get_mut(partition).into_iter().for_each(|state| state.before_copy(base, leader_high_watermark));
    }

    /// On a follower whose log is known to be a prefix of the leader's: takes over the leader's high watermark and log start, as
    /// far as this log has come.
    pub fn on_leader_offsets(&mut self, partition: u32, leader_epoch: i32, high_watermark: Offset, log_start: Offset) {
        let Some(state) = self.partitions.get_mut(partition) else { return };
        state.replica_mut().on_leader_offsets(leader_epoch, high_watermark, log_start);
        roles::advance(&mut self.env, state, partition);
    }
}

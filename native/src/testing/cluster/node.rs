//! One simulated node: a disk, and a process that runs the production store and replicator on it in one shard.

use super::{BATCH_SIZE_MAX, Counts, Plan, partition_id};
use crate::io::AlignedBuffer;
use crate::io::disk::sim::{SimDisk, SimOptions};
use crate::io::socket::SocketId;
use crate::io::socket::sim::SimSockets;
use crate::replication::{LinkError, NodeInfo, Notice, Peer, ReplicationSettings, Replicator, Side, WhenFull};
use crate::ring::OwnedRing;
use crate::ring::layout::{CAPACITY_MIN, payload_size_max};
use crate::storage::log::partition::{AppendOrigin, Partition};
use crate::storage::replica::{IsrProposal, NodeId, RoleAssignment};
use crate::storage::types::{Acks, PartitionId, RequestId};
use crate::storage::{Event, FLAG_ACKS_LEADER, Now, Store};
use crate::testing::compacted::EAGER;
use crate::testing::sim::harness::{Harness, RunningShard};
use std::collections::{BTreeMap, BTreeSet};

const RING_CAPACITY: usize = 64 << 10;
const CREATE_REQUEST: RequestId = RequestId(0);
/// The delay before a failed dial is repeated.
const RETRY_MS: u64 = 200;

/// The cluster metadata that a test gives the nodes, in place of a controller.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Metadata {
    /// The broker epoch of each node's latest process.
    pub broker_epochs: BTreeMap<NodeId, u64>,
    /// The fenced nodes. A leader does not propose them for the ISR.
    pub fenced: BTreeSet<NodeId>,
    /// The role of each partition.
    pub roles: Vec<RoleAssignment>,
}

pub struct Process {
    pub running: RunningShard,
    pub replicator: Replicator<SimSockets>,
    pub sockets: SimSockets,
    /// Connections that the replicator has not adopted yet.
    pub connections: Vec<(Side, SocketId, Peer)>,
    /// The metadata that the process has applied.
    pub metadata: Metadata,
    /// When the process has to run even if nothing arrives.
    pub due_ms: u64,
    retry_ms: u64,
}

/// What a process produced in one tick.
#[derive(Default)]
pub struct Output {
    /// Each event with the index of its partition.
    pub events: Vec<(usize, Event)>,
    /// `IsrProposal::partition` is the partition's index.
    pub proposals: Vec<IsrProposal>,
    /// The leaders that the process wants a link to.
    pub dials: Vec<NodeId>,
}

pub struct Node {
    pub id: NodeId,
    pub disk: SimDisk,
    pub harness: Harness,
    pub process: Option<Process>,
    /// The process does not run before this time.
    pub paused_until_ms: u64,
    /// Whether the node is cut off from the controller: it gets no new metadata, and its ISR proposals are lost.
    pub is_cut_from_metadata: bool,
    /// A test has damaged the node's files, so reads for followers may fail.
    pub is_damaged: bool,
    /// The cluster's time up to which the disk has run. The node's own clock is the disk's, and runs ahead in recovery.
    synced_ms: u64,
}

impl Node {
    /// A stopped node with an empty disk.
    pub fn new(id: NodeId, plan: &Plan, seed: u64, now_ms: u64) -> Self {
        let disk = SimDisk::new(SimOptions { latency_ns: plan.disk_latency_ns, ..SimOptions::seeded(seed) });
        let mut harness = Harness::on_sim_disk(&disk, plan.store);
        harness.leads_partitions = false;
        (harness.ring_capacity, harness.batch_size_max) = (RING_CAPACITY, BATCH_SIZE_MAX as u64);
        (harness.shards, harness.has_other_nodes) = (1, true);
        Self {
            id,
            disk,
            harness,
            process: None,
            paused_until_ms: 0,
            is_cut_from_metadata: false,
            is_damaged: false,
            synced_ms: now_ms,
        }
    }

    fn run_disk(&mut self, now_ms: u64) {
        self.disk.advance((now_ms - std::mem::replace(&mut self.synced_ms, now_ms)) * 1_000_000);
    }

    pub fn start(&mut self, plan: &Plan, seed: u64, now_ms: u64) {
        self.run_disk(now_ms);
        let opened = self.harness.open_node();
        let mut running = opened.unwrap_or_else(|error| panic!("node {} cannot recover: {error:?}", self.id)).shards.remove(0);
        let (writer, reader) = OwnedRing::new(CAPACITY_MIN, 1).expect("a valid ring capacity").split();
        running.store.attach_follower_ring(writer, reader);
        let sockets = SimSockets::seeded(seed);
        sockets.set_send_buffer_size(plan.socket_buffer_size);
        let settings = ReplicationSettings { batch_size_max: running.store.batch_size_max(), ..plan.replication };
        let replicator = Replicator::new(sockets.clone(), settings);
        let (connections, metadata) = Default::default();
        self.process = Some(Process { running, replicator, sockets, connections, metadata, due_ms: now_ms, retry_ms: u64::MAX });
    }

    /// Kills the process. With a seed, cuts the power instead, and the seed chooses which unsynced writes survive.
    pub fn crash(&mut self, power_cut_seed: Option<u64>, now_ms: u64) {
        self.run_disk(now_ms);
        if let Some(seed) = power_cut_seed {
            self.disk.cut_power();
            self.process = None;
            self.disk.restart(seed);
        } else {
            self.disk.kill();
            self.process = None;
        }
        self.paused_until_ms = 0;
    }

    /// Adds the counters of the current process. Call it once per process.
    pub fn count(&self, counts: &mut Counts) {
        let Some(counters) = self.process.as_ref().map(|process| process.replicator.counters()) else { return };
        counts.file_reads += counters.file_reads;
        counts.truncations += counters.truncations;
        counts.resets += counters.resets;
        counts.failed_sessions += counters.failed_sessions;
    }

    pub fn log(&self, partition: usize) -> Option<&Partition> {
        let store = &self.process.as_ref()?.running.store;
        store.partition(store.handle(&partition_id(partition))?)
    }

    /// Schedules the node to run in the next step, and returns its process and its clock reading. The node must be running.
    pub fn wake(&mut self, now_ms: u64) -> (&mut Process, Now) {
        self.run_disk(now_ms);
        let process = self.process.as_mut().expect("the node runs");
        process.due_ms = 0;
        (process, self.harness.now())
    }

    /// Returns the shard that holds the partition, and the partition's handle in that shard's store. It also schedules the node
    /// to run in the next step, because the caller is about to give it work.
    fn shard_for(&mut self, partition: usize) -> Option<(&mut RunningShard, u32)> {
        let process = self.process.as_mut()?;
        process.due_ms = 0;
        let handle = process.running.store.handle(&partition_id(partition))?;
        Some((&mut process.running, handle))
    }

    /// The store for a request that is served at once, unless the process is paused.
    pub fn store_for(&mut self, partition: usize, now_ms: u64) -> Option<(&mut Store, u32)> {
        let is_running = self.paused_until_ms <= now_ms;
        self.shard_for(partition).filter(|_| is_running).map(|(shard, handle)| (&mut shard.store, handle))
    }

    /// Returns false if the request was lost.
    pub fn produce(&mut self, partition: usize, request_id: RequestId, batch: &[u8], acks: Acks, now_ms: u64) -> bool {
        if batch.len() > payload_size_max(RING_CAPACITY) {
            let Some((store, handle)) = self.store_for(partition, now_ms) else { return false };
            let mut buffer = AlignedBuffer::new(batch.len());
            buffer.bytes_mut()[..batch.len()].copy_from_slice(batch);
            store.read_all_rings();
            store.append(handle, request_id, buffer.io_slice(0, batch.len()), AppendOrigin::Leader, acks);
            return true;
        }
        let Some((shard, handle)) = self.shard_for(partition) else { return false };
        let Ok(claim) = shard.ring.claim(batch.len()) else { return false };
        claim.write(batch);
        shard.ring.publish(claim, handle, if acks == Acks::Leader { FLAG_ACKS_LEADER } else { 0 }, request_id.0);
        true
    }

    /// See `Replicator::set_paused`.
    pub fn pause_following(&mut self, is_paused: bool, now_ms: u64) {
        let (Process { running, replicator, .. }, now) = self.wake(now_ms);
        replicator.set_paused(&mut running.store, now, is_paused);
    }

    /// See `Store::set_disk_full` and `Replicator::set_when_full`.
    pub fn set_disk_full(&mut self, is_full: bool, id: PartitionId, when_full: WhenFull, now_ms: u64) {
        let (Process { running, replicator, .. }, now) = self.wake(now_ms);
        running.store.set_disk_full(is_full);
        replicator.set_when_full(&mut running.store, now, id, when_full);
    }

    /// Returns the simulated time at which the node's process next has work.
    pub fn due_ms(&self, metadata: &Metadata) -> u64 {
        let Some(process) = &self.process else { return u64::MAX };
        let has_input = process.sockets.needs_poll() || (!self.is_cut_from_metadata && process.metadata != *metadata);
        self.paused_until_ms.max(if has_input { 0 } else { process.due_ms })
    }

    pub fn tick(&mut self, plan: &Plan, metadata: &Metadata, now_ms: u64, counts: &mut Counts) -> Result<Output, String> {
        self.run_disk(now_ms);
        let (now, process) = (self.harness.now(), self.process.as_mut().expect("a stopped node is never due"));
        if !self.is_cut_from_metadata && process.metadata != *metadata {
            process.metadata = metadata.clone();
            process.apply_metadata(self.id, plan, &mut self.harness, now)?;
        }
        let delay_ms = process.run(now, plan)?;
        let mut output = process.take_output(counts, self.is_damaged)?;
        let is_retry_due = process.retry_ms <= now_ms;
        if is_retry_due || process.replicator.may_lack_links() {
            output.dials.extend(process.replicator.missing_links().into_iter().map(|(node, _)| node));
            process.retry_ms = if output.dials.is_empty() { u64::MAX } else { now_ms + RETRY_MS };
        }
        process.due_ms = now_ms.saturating_add(delay_ms.max(1)).min(process.retry_ms);
        Ok(output)
    }
}

impl Process {
    fn apply_metadata(&mut self, id: NodeId, plan: &Plan, harness: &mut Harness, now: Now) -> Result<(), String> {
        let (Metadata { broker_epochs, fenced, roles }, store) = (&self.metadata, &mut self.running.store);
        let registered = || broker_epochs.iter().map(|(node, broker_epoch)| (*node, *broker_epoch));
        let nodes: Vec<_> = registered().map(|(node, broker_epoch)| NodeInfo { node, broker_epoch, shards_count: 1 }).collect();
        let active: Vec<_> = registered().filter(|(node, _)| !fenced.contains(node)).collect();
        self.replicator.set_nodes(store, now, id, &nodes);
        store.set_active_nodes(&active);
        for (index, (role, &config)) in roles.iter().zip(&plan.partitions).enumerate() {
            let partition = partition_id(index);
            let handle = store.handle(&partition).unwrap_or_else(|| {
                harness.add_to_catalog(partition, config);
                store.create(CREATE_REQUEST, &[(partition, config)])[0]
            });
            store.configure(handle, config).expect("the partition exists");
            store.configure_compaction(handle, plan.is_compacted.then_some(EAGER)).expect("the partition exists");
            store.set_role(handle, id, role).map_err(|error| format!("partition {index} refused its role: {error:?}"))?;
        }
        Ok(())
    }

    /// Returns the time until the process has to run again.
    fn run(&mut self, now: Now, plan: &Plan) -> Result<u64, String> {
        let (store, replicator) = (&mut self.running.store, &mut self.replicator);
        for (side, socket, peer) in self.connections.drain(..) {
            replicator.add_link(store, now, side, socket, peer).map_err(|error| format!("adopting failed: {error}"))?;
        }
        replicator.poll_sockets();
        let has_more = store.tick(now);
        replicator.run(store, now);
        if replicator.receive_memory_size() > plan.replication.receive_size_max + BATCH_SIZE_MAX + crate::io::BLOCK_SIZE {
            return Err(format!("{} bytes of receive memory are allocated", replicator.receive_memory_size()));
        }
        let deadline_ms = [store.deadline_ms(), replicator.deadline_ms()].into_iter().flatten().min();
        let is_busy = has_more || store.io().in_flight() > 0;
        Ok(if is_busy { 0 } else { deadline_ms.map_or(u64::MAX, |due_ms| due_ms.saturating_sub(now.monotonic_ms)) })
    }

    fn take_output(&mut self, counts: &mut Counts, is_damaged: bool) -> Result<Output, String> {
        let (store, mut output) = (&mut self.running.store, Output::default());
        let index_of = |store: &Store, handle: u32| store.partition(handle).map(|state| state.id().index);
        for event in store.take_events() {
            match event {
                _ if crate::replication::is_replication_event(&event) => return Err(format!("replication left {event:?}")),
                Event::Offline { .. } | Event::OpFailed { request_id: CREATE_REQUEST, .. } => return Err(format!("{event:?}")),
                Event::Appended { partition, .. } | Event::Rejected { partition, .. } | Event::Read { partition, .. } => {
                    output.events.extend(index_of(store, partition).map(|index| (index as usize, event)));
                }
                _ => {}
            }
        }
        for proposal in store.take_isr_proposals() {
            output.proposals.extend(index_of(store, proposal.partition).map(|partition| IsrProposal { partition, ..proposal }));
        }
        self.replicator.take_notices().into_iter().try_for_each(|notice| check_notice(notice, counts, is_damaged))?;
        Ok(output)
    }
}

/// Nodes that follow the protocol never break it, and only a full, busy or damaged disk may fail a session.
fn check_notice(notice: Notice, counts: &mut Counts, is_damaged: bool) -> Result<(), String> {
    match notice {
        Notice::LinkClosed { error: LinkError::Frame(_) | LinkError::Protocol(_), .. } => return Err(format!("{notice:?}")),
        Notice::LinkClosed { error: LinkError::Silent { .. }, .. } => counts.silent_links += 1,
        Notice::Failed { reason, .. } if reason.contains("NoSpace") => counts.full_followers += 1,
        Notice::Failed { reason, .. } if reason.contains("message-size-max") => counts.oversized_batches += 1,
        Notice::Failed { reason, .. } if is_damaged && reason.contains("Damaged") => counts.sessions_that_met_damage += 1,
        Notice::Failed { ref reason, .. } if !reason.contains("Busy") => return Err(format!("{notice:?}")),
        _ => {}
    }
    Ok(())
}

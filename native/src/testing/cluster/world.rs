//! The nodes, their roles, the network and the clients, and the event loop that advances them. A process runs only when a real
//! one would be woken, so a missing wake-up shows as a lack of progress.

use super::cleaners::Cleaners;
use super::model::{KnownBatch, Model};
use super::network::Network;
use super::node::{Metadata, Node, Output};
use super::producer::Producer;
use super::{Counts, NODES, Plan, pick};
use crate::io::disk::sim::Random;
use crate::protocol::records::batch::{BatchRules, split_batches, validate};
use crate::replication::{Peer, Side};
use crate::storage::replica::{IsrProposal, NodeId, RoleAssignment};
use crate::storage::types::{Acks, BatchOffsets, Offset, RequestId};
use crate::storage::{AppendError, Event, PartitionOp, ReadOutcome};
use std::collections::BTreeMap;

pub struct World {
    pub plan: Plan,
    pub random: Random,
    pub now_ms: u64,
    pub network: Network,
    /// The nodes, indexed by node id minus one.
    pub nodes: Vec<Node>,
    pub metadata: Metadata,
    /// Each partition has a producer with acks=all and one with acks=1, in that order.
    pub producers: Vec<Producer>,
    pub cleaners: Cleaners,
    pub models: Vec<Model>,
    pub counts: Counts,
    /// The last number that was given to a request or as a broker epoch.
    last_number: u64,
    /// The leader epoch in which each pending read began.
    read_epochs: BTreeMap<RequestId, i32>,
}

impl World {
    /// Starts all nodes. Node 1 leads every partition in epoch 0, and all replicas are in the ISR.
    pub fn new(plan: Plan) -> Self {
        let (mut random, count) = (Random::new(plan.seed), plan.partitions.len());
        let mut world = Self {
            now_ms: 0,
            network: Network::default(),
            nodes: NODES.map(|id| Node::new(id, &plan, random.number(), 0)).into(),
            metadata: Metadata::default(),
            producers: (0..2 * count).map(|id| Producer::new(id / 2, [Acks::All, Acks::Leader][id % 2], id as i64)).collect(),
            cleaners: Cleaners::default(),
            models: (0..count).map(|_| Model::default()).collect(),
            counts: Counts::default(),
            last_number: 0,
            read_epochs: BTreeMap::new(),
            random,
            plan,
        };
        NODES.into_iter().for_each(|id| world.start(id));
        let role = RoleAssignment {
            leader: 1,
            leader_epoch: 0,
            partition_epoch: 0,
            replicas: NODES.into(),
            isr: NODES.into(),
            min_in_sync_replicas: 2,
            elr: Vec::new(),
            last_known_elr: Vec::new(),
            unclean_epoch: -1,
        };
        world.metadata.roles = vec![role; count];
        world
    }

    pub fn node(&mut self, id: NodeId) -> &mut Node {
        &mut self.nodes[id as usize - 1]
    }

    pub fn next_number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }

    /// The role of partition 0.
    pub fn role(&self) -> &RoleAssignment {
        &self.metadata.roles[0]
    }

    /// Changes the role of every partition. Each node applies the latest roles when it next runs.
    pub fn assign(&mut self, edit: impl Fn(&mut RoleAssignment)) {
        for role in &mut self.metadata.roles {
            edit(role);
            role.partition_epoch += 1;
        }
    }

    pub fn set_isr(&mut self, isr: &[NodeId]) {
        self.assign(|role| role.isr = isr.into());
    }

    /// Makes the node the leader of the next epoch.
    pub fn lead(&mut self, leader: NodeId, isr: &[NodeId]) {
        assert!(isr.contains(&leader), "the leader must be in the ISR");
        self.assign(|role| (role.leader, role.leader_epoch, role.isr) = (leader, role.leader_epoch + 1, isr.into()));
    }

    /// Like `lead`, after an unclean election. The checks still allow no loss, unless the test calls `allow_loss`.
    pub fn lead_uncleanly(&mut self, leader: NodeId) {
        self.lead(leader, &[leader]);
        self.assign(|role| role.unclean_epoch = role.leader_epoch);
    }

    /// Makes the checks forget what was committed before the current leader epoch.
    pub fn allow_loss(&mut self) {
        self.models.iter_mut().zip(&self.metadata.roles).for_each(|(model, role)| model.forget_before(role.leader_epoch));
    }

    /// Keeps leaders from proposing the node for the ISR. A node is also fenced while it is stopped.
    pub fn fence(&mut self, id: NodeId) {
        self.metadata.fenced.insert(id);
    }

    pub fn unfence(&mut self, id: NodeId) {
        self.metadata.fenced.remove(&id);
    }

    /// Starts the node if it is stopped. If it is still the leader it leads the next epoch, because no two processes share one.
    pub fn start(&mut self, id: NodeId) {
        if self.node(id).process.is_some() {
            return;
        }
        self.nodes[id as usize - 1].start(&self.plan, self.random.number(), self.now_ms);
        let broker_epoch = self.next_number();
        self.metadata.broker_epochs.insert(id, broker_epoch);
        self.unfence(id);
        self.assign(|role| role.leader_epoch += i32::from(role.leader == id));
    }

    pub fn kill(&mut self, id: NodeId) {
        self.crash(id, None);
    }

    pub fn cut_power(&mut self, id: NodeId) {
        let seed = self.random.number();
        self.crash(id, Some(seed));
    }

    fn crash(&mut self, id: NodeId, power_cut_seed: Option<u64>) {
        let node = &mut self.nodes[id as usize - 1];
        node.count(&mut self.counts);
        node.crash(power_cut_seed, self.now_ms);
        self.network.remove_node(id, power_cut_seed.is_none());
        self.fence(id);
        let connected = self.producers.iter_mut().filter(|producer| producer.connection == Some(id) && !producer.is_idle());
        connected.for_each(|producer| producer.disconnect(self.now_ms));
    }

    pub fn wipe(&mut self, id: NodeId) {
        self.kill(id);
        let mut node = Node::new(id, &self.plan, self.random.number(), self.now_ms);
        node.harness.run_count = self.node(id).harness.run_count;
        *self.node(id) = node;
    }

    /// Runs for this long, or until the condition holds, and returns whether it does. Panics if a check fails.
    pub fn run_until(&mut self, duration_ms: u64, is_done: impl Fn(&Self) -> bool) -> bool {
        let end_ms = self.now_ms + duration_ms;
        loop {
            let due_ms = self.step().unwrap_or_else(|violation| panic!("at {} ms: {violation}", self.now_ms));
            if is_done(self) || self.now_ms == end_ms {
                return is_done(self);
            }
            self.now_ms = due_ms.clamp(self.now_ms + 1, end_ms);
        }
    }

    pub fn run_for(&mut self, duration_ms: u64) {
        self.run_until(duration_ms, |_| false);
    }

    /// Does everything that is due now, and returns when something is due next.
    fn step(&mut self) -> Result<u64, String> {
        (0..self.producers.len()).for_each(|index| self.run_producer(index));
        let first = self.random.below(NODES.len() as u64) as usize;
        for index in (first..NODES.len()).chain(0..first) {
            if self.nodes[index].due_ms(&self.metadata) <= self.now_ms {
                self.tick(index).map_err(|violation| format!("node {}: {violation}", index + 1))?;
            }
        }
        self.network.carry(self.plan.socket_buffer_size);
        self.check_candidates()?;
        let nodes = self.nodes.iter().map(|node| node.due_ms(&self.metadata));
        Ok(self.producers.iter().map(|producer| producer.due_ms).chain(nodes).fold(u64::MAX, u64::min))
    }

    fn check_candidates(&self) -> Result<(), String> {
        for (partition, (role, model)) in self.metadata.roles.iter().zip(&self.models).enumerate() {
            for id in role.isr.iter().chain(&role.elr) {
                let Some(log) = self.nodes[*id as usize - 1].log(partition) else { continue };
                model.check_candidate(log).map_err(|violation| format!("partition {partition} on node {id} {violation}"))?;
            }
        }
        Ok(())
    }

    fn tick(&mut self, index: usize) -> Result<(), String> {
        let node = &mut self.nodes[index];
        let Output { events, proposals, dials } = node.tick(&self.plan, &self.metadata, self.now_ms, &mut self.counts)?;
        let (id, is_cut) = (node.id, node.is_cut_from_metadata);
        for (partition, model) in self.models.iter_mut().enumerate() {
            let Some(log) = node.log(partition) else { continue };
            model
                .observe(self.metadata.broker_epochs[&id], log)
                .map_err(|violation| format!("partition {partition} {violation}"))?;
        }
        proposals.iter().filter(|_| !is_cut).for_each(|proposal| self.grant(proposal));
        dials.into_iter().for_each(|leader| self.dial(id, leader));
        for (partition, event) in events {
            self.on_event(index, partition, event).map_err(|violation| format!("partition {partition}: {violation}"))?;
        }
        Ok(())
    }

    /// Gives a leader the ISR that it has proposed, unless the role has changed since.
    fn grant(&mut self, proposal: &IsrProposal) {
        let role = &mut self.metadata.roles[proposal.partition as usize];
        if (role.leader_epoch, role.partition_epoch) == (proposal.leader_epoch, proposal.partition_epoch) {
            let isr: Vec<NodeId> = proposal.isr.iter().map(|(member, _)| *member).collect();
            self.counts.isr_shrinks += u64::from(role.isr.iter().any(|member| !isr.contains(member)));
            // A leader repeats its proposal until a large enough ISR has replaced these candidates.
            if isr.len() >= role.min_in_sync_replicas {
                (role.elr, role.last_known_elr) = Default::default();
            }
            (role.isr, role.partition_epoch) = (isr, role.partition_epoch + 1);
        }
    }

    fn dial(&mut self, follower: NodeId, leader: NodeId) {
        let known_epoch = self.node(follower).process.as_ref().map(|process| process.metadata.broker_epochs[&leader]);
        let is_current = known_epoch == Some(self.metadata.broker_epochs[&leader]) && self.node(leader).process.is_some();
        if !is_current || !self.network.can_connect(follower, leader) {
            return;
        }
        let [dialled, accepted] =
            [(Side::Follower, follower, leader), (Side::Leader, leader, follower)].map(|(side, id, node)| {
                let peer = Peer { node, broker_epoch: self.metadata.broker_epochs[&node], shard: 0 };
                let (process, _) = self.nodes[id as usize - 1].wake(self.now_ms);
                let (socket, end) = process.sockets.open();
                process.connections.push((side, socket, peer));
                (id, end)
            });
        self.network.join(dialled, accepted);
    }

    fn run_producer(&mut self, index: usize) {
        let Producer { partition, acks, connection, due_ms, .. } = self.producers[index];
        if due_ms <= self.now_ms {
            if connection.is_some() {
                return self.producers[index].disconnect(self.now_ms);
            }
            self.producers[index].connection = Some(self.metadata.roles[partition].leader);
        }
        let Some(id) = self.producers[index].connection else { return };
        self.producers[index].send(self.now_ms, |batch| {
            self.last_number += 1;
            let request_id = RequestId(self.last_number);
            self.nodes[id as usize - 1].produce(partition, request_id, batch, acks, self.now_ms).then_some(request_id)
        });
    }

    /// Has a consumer read from a random offset of this node's replica.
    pub fn consume(&mut self, id: NodeId, partition: usize) {
        let request_id = RequestId(self.next_number());
        let Some((store, handle)) = self.nodes[id as usize - 1].store_for(partition, self.now_ms) else { return };
        let status = store.replica_status(handle).expect("the partition exists");
        let from =
            status.offsets.log_start.0.max(status.offsets.log_end.0.saturating_sub(pick(&mut self.random, &[4, 16, 1000])));
        let offset = Offset(self.random.between(from, status.offsets.log_end.0));
        match store.read(handle, request_id, offset, Offset::MAX, 4 << 10) {
            ReadOutcome::Hot(slices) => {
                slices.iter().for_each(|slice| self.on_read(partition, status.leader_epoch, slice.slice.bytes()).unwrap());
            }
            ReadOutcome::Pending => drop(self.read_epochs.insert(request_id, status.leader_epoch)),
            _ => {}
        }
    }

    fn on_read(&mut self, partition: usize, leader_epoch: i32, bytes: &[u8]) -> Result<(), String> {
        for batch in split_batches(bytes) {
            let header = batch.and_then(|batch| validate(batch, &BatchRules::replica())).map_err(|error| format!("{error:?}"))?;
            self.counts.consumed_batches += 1;
            // A batch that stands for an imported gap was never acknowledged.
            if header.has_all_records() {
                self.models[partition].commit(
                    leader_epoch,
                    header.base(),
                    KnownBatch { next: header.next(), crc: header.crc },
                )?;
            }
        }
        Ok(())
    }

    /// Asks this node to delete the records below an offset, which may lie inside a batch.
    pub fn delete_records(&mut self, id: NodeId, partition: usize, to: Offset) {
        let request_id = RequestId(self.next_number());
        let Some((store, handle)) = self.nodes[id as usize - 1].store_for(partition, self.now_ms) else { return };
        if store.try_partition_op(handle, request_id, PartitionOp::LogStart { to }).is_ok() {
            self.models[partition].deleted_below = self.models[partition].deleted_below.max(to);
        }
    }

    fn on_event(&mut self, node: usize, partition: usize, event: Event) -> Result<(), String> {
        match event {
            Event::Appended { ack, .. } => {
                self.counts.acknowledged_duplicates += u64::from(ack.is_duplicate);
                self.counts.acknowledged_batches += u64::from(!ack.is_duplicate);
                if ack.acks == Acks::All {
                    self.models[partition].commit(ack.leader_epoch, ack.base, KnownBatch { next: ack.next, crc: ack.crc })?;
                }
                self.on_response(node, ack.request_id, Ok(()))
            }
            Event::Rejected { request_id, error, .. } => self.on_response(node, request_id, Err(error)),
            Event::Read { request_id, result, .. } => {
                let leader_epoch = self.read_epochs.remove(&request_id).expect("a consumer made the read");
                result.map_or(Ok(()), |read| self.on_read(partition, leader_epoch, read.bytes()))
            }
            _ => Ok(()),
        }
    }

    fn on_response(&mut self, node: usize, request_id: RequestId, result: Result<(), AppendError>) -> Result<(), String> {
        use AppendError::*;
        let Some(index) = self.producers.iter().position(|producer| producer.awaits(request_id)) else { return Ok(()) };
        let producer = &mut self.producers[index];
        let partition = producer.partition;
        // A replica that copied a compacted log knows only each producer's last batch.
        let may_be_forgotten = producer.acks != Acks::All || self.plan.is_compacted || !self.models[partition].is_complete();
        let leader_epoch = self.metadata.roles[partition].leader_epoch;
        let is_deposed = self.nodes[node].log(partition).is_some_and(|log| log.leader_epoch() < leader_epoch);
        match result {
            Ok(()) => producer.on_acknowledged(request_id),
            // A deposed leader does not know the batches that its successors have acknowledged.
            Err(OutOfOrderSequence { .. }) if is_deposed => producer.disconnect(self.now_ms),
            Err(OutOfOrderSequence { .. }) if may_be_forgotten => producer.start_over(),
            Err(NotLeader | NotEnoughReplicas | NoSpace | UnknownPartition | PrematureSequence { .. })
            | Err(LeaderChanged | NotEnoughReplicasAfterAppend | ReplicationTimedOut) => producer.disconnect(self.now_ms),
            Err(error) => return Err(format!("a producer that did nothing wrong got {error:?}")),
        }
        self.run_producer(index);
        Ok(())
    }
}

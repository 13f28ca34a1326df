//! A scripted controller. It follows the rules of ts/cluster/commands/partition-rules.ts, but chooses among equally safe
//! leaders at random, and fences whichever node it is told to.

use super::plan::{pick, Plan};
use super::stats::Stats;
use crate::io::disk::sim::Random;
use crate::replication::NodeInfo;
use crate::storage::replica::{IsrProposal, NodeId, RoleAssignment, NO_NODE};
use crate::storage::types::Durability;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionState {
    pub role: RoleAssignment,
    /// Replicas that really lost power since they were last in sync. The real controller cannot know this.
    lost_tails: Vec<NodeId>,
    /// The leader epoch of the last election that was allowed to lose committed records, or -1.
    pub lossy_epoch: i32,
    is_buffered: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Metadata {
    /// The registered nodes, each with whether it is unfenced.
    pub nodes: Vec<(NodeInfo, bool)>,
    pub partitions: Vec<PartitionState>,
}

impl Metadata {
    pub fn broker_epoch(&self, node: NodeId) -> Option<u64> {
        self.nodes.iter().find(|(info, _)| info.node == node).map(|(info, _)| info.broker_epoch)
    }

    pub fn active_nodes(&self) -> Vec<(NodeId, u64)> {
        self.nodes.iter().filter(|(_, is_active)| *is_active).map(|(info, _)| (info.node, info.broker_epoch)).collect()
    }

    fn active_among(&self, nodes: &[NodeId]) -> Vec<NodeId> {
        self.active_nodes().into_iter().map(|(node, _)| node).filter(|node| nodes.contains(node)).collect()
    }
}

/// What happened to a node's disk since it last registered, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DiskLoss {
    Nothing,
    UnsyncedData,
    Everything,
}

pub struct Controller {
    pub metadata: Metadata,
    /// Set by every decision, and cleared when the metadata is published.
    pub has_changed: bool,
    pub stats: Stats,
    random: Random,
    last_broker_epoch: u64,
}

fn remove(nodes: &mut Vec<NodeId>, node: NodeId) -> bool {
    nodes.iter().position(|other| *other == node).map(|index| nodes.remove(index)).is_some()
}

impl PartitionState {
    fn set_leader(&mut self, node: NodeId) {
        self.role.leader = node;
        self.role.leader_epoch += 1;
    }

    fn leave_isr(&mut self, node: NodeId) {
        if remove(&mut self.role.isr, node) {
            self.role.elr.push(node);
        }
        if self.role.leader == node {
            self.set_leader(NO_NODE);
        }
    }

    fn join_isr(&mut self, node: NodeId) {
        for nodes in [&mut self.role.elr, &mut self.role.last_known_elr, &mut self.lost_tails, &mut self.role.isr] {
            remove(nodes, node);
        }
        self.role.isr.push(node);
    }

    fn elect(&mut self, node: NodeId) {
        self.join_isr(node);
        self.set_leader(node);
    }

    fn restart(&mut self, node: NodeId, loss: DiskLoss) {
        self.leave_isr(node);
        if loss == DiskLoss::Everything {
            remove(&mut self.role.elr, node);
            remove(&mut self.role.last_known_elr, node);
        } else if self.is_buffered && remove(&mut self.role.elr, node) {
            self.role.last_known_elr.push(node);
        }
        if loss == DiskLoss::UnsyncedData && !self.lost_tails.contains(&node) {
            self.lost_tails.push(node);
        }
    }
}

impl Controller {
    pub fn new(plan: &Plan) -> Self {
        Self {
            metadata: Metadata { nodes: Vec::new(), partitions: Vec::new() },
            has_changed: false,
            stats: Stats::default(),
            random: Random::new(plan.seed ^ 0xc0),
            last_broker_epoch: 0,
        }
    }

    /// Every node must be registered and unfenced.
    pub fn create_partitions(&mut self, plan: &Plan) {
        self.metadata.partitions.extend(plan.partitions.iter().map(|partition| PartitionState {
            role: RoleAssignment {
                leader: partition.replicas[0],
                leader_epoch: 0,
                partition_epoch: 0,
                replicas: partition.replicas.clone(),
                isr: partition.replicas.clone(),
                min_in_sync_replicas: partition.min_in_sync_replicas,
                elr: Vec::new(),
                last_known_elr: Vec::new(),
                unclean_epoch: -1,
            },
            lost_tails: Vec::new(),
            lossy_epoch: -1,
            is_buffered: partition.config.durability == Durability::Buffered,
        }));
        self.has_changed = true;
    }

    /// Applies an edit, and then elects a leader if one is needed and a safe one exists.
    fn change(&mut self, partition: usize, edit: impl FnOnce(&mut PartitionState)) {
        let mut state = self.metadata.partitions[partition].clone();
        edit(&mut state);
        if state.role.leader == NO_NODE {
            let (in_sync, eligible) = (self.metadata.active_among(&state.role.isr), self.metadata.active_among(&state.role.elr));
            let candidates = if in_sync.is_empty() { &eligible } else { &in_sync };
            if !candidates.is_empty() {
                self.stats.add(if in_sync.is_empty() { "elections from the ELR" } else { "elections from the ISR" }, 1);
                state.elect(pick(&mut self.random, candidates));
            }
        }
        if state != self.metadata.partitions[partition] {
            state.role.partition_epoch += 1;
            self.metadata.partitions[partition] = state;
            self.has_changed = true;
        }
    }

    fn change_all(&mut self, edit: impl Fn(&mut PartitionState)) {
        (0..self.metadata.partitions.len()).for_each(|partition| self.change(partition, &edit));
        self.has_changed = true;
    }

    /// Registers a new run of the node, which starts fenced, and returns its broker epoch.
    pub fn register(&mut self, node: NodeId, shards_count: u32, loss: DiskLoss) -> u64 {
        self.last_broker_epoch += 1;
        self.metadata.nodes.retain(|(info, _)| info.node != node);
        self.metadata.nodes.push((NodeInfo { node, broker_epoch: self.last_broker_epoch, shards_count }, false));
        self.change_all(|state| state.restart(node, loss));
        self.last_broker_epoch
    }

    fn set_active(&mut self, node: NodeId, is_active: bool) -> bool {
        let found = self.metadata.nodes.iter_mut().find(|(info, _)| info.node == node);
        found.is_some_and(|(_, was_active)| std::mem::replace(was_active, is_active) != is_active)
    }

    pub fn fence(&mut self, node: NodeId) {
        if self.set_active(node, false) {
            self.change_all(|state| state.leave_isr(node));
        }
    }

    pub fn unfence(&mut self, node: NodeId) {
        if self.set_active(node, true) {
            self.change_all(|_| {});
        }
    }

    /// Gives the partition to an in-sync replica, which may be its current leader, in a new epoch.
    pub fn move_leader(&mut self, partition: usize, node: NodeId) {
        if self.metadata.partitions[partition].role.isr.contains(&node) {
            self.change(partition, |state| state.set_leader(node));
        }
    }

    /// `proposal.partition` is the partition's index.
    pub fn alter_isr(&mut self, (node, broker_epoch): (NodeId, u64), proposal: &IsrProposal) {
        let partition = proposal.partition as usize;
        let role = self.metadata.partitions[partition].role.clone();
        let is_current =
            (role.leader, role.leader_epoch, role.partition_epoch) == (node, proposal.leader_epoch, proposal.partition_epoch);
        if !is_current || self.metadata.broker_epoch(node) != Some(broker_epoch) {
            return self.stats.add("stale ISR proposals", 1);
        }
        let active = self.metadata.active_nodes();
        let members: Vec<NodeId> = proposal.isr.iter().map(|(member, _)| *member).collect();
        let is_accepted = proposal.isr.iter().all(|member| role.isr.contains(&member.0) || active.contains(member));
        let outcome = match (is_accepted, role.isr.iter().all(|member| members.contains(member))) {
            (false, _) => "rejected ISR proposals",
            (true, true) => "ISR expansions",
            (true, false) => "ISR shrinks for lag",
        };
        self.stats.add(outcome, 1);
        self.change(partition, |state| {
            state.role.partition_epoch += 1;
            if is_accepted {
                role.isr.iter().filter(|member| !members.contains(member)).for_each(|member| state.leave_isr(*member));
                members.iter().filter(|member| !role.isr.contains(member)).for_each(|member| state.join_isr(*member));
                if state.role.isr.len() >= state.role.min_in_sync_replicas {
                    state.role.elr.clear();
                    state.role.last_known_elr.clear();
                }
            }
        });
    }

    /// The replicas whose logs must be compared to elect a leader. Empty unless every candidate has restarted and is back.
    pub fn log_end_candidates(&self, partition: usize) -> &[NodeId] {
        let role = &self.metadata.partitions[partition].role;
        let last_known_elr = &role.last_known_elr;
        let is_awaiting = role.leader == NO_NODE && role.elr.is_empty();
        if is_awaiting && self.metadata.active_among(last_known_elr).len() == last_known_elr.len() {
            last_known_elr
        } else {
            &[]
        }
    }

    /// Elects the candidate with the longest log. That may lose records only if every candidate has lost power.
    pub fn elect_longest(&mut self, partition: usize, node: NodeId) {
        self.stats.add("elections of the longest log", 1);
        self.change(partition, |state| {
            let is_lossy = state.role.last_known_elr.iter().all(|candidate| state.lost_tails.contains(candidate));
            state.elect(node);
            state.role.unclean_epoch = state.role.leader_epoch;
            state.lossy_epoch = if is_lossy { state.role.leader_epoch } else { state.lossy_epoch };
        });
    }

    /// Elects any unfenced replica of an offline partition, as an operator may.
    pub fn elect_unclean(&mut self, partition: usize) {
        let role = &self.metadata.partitions[partition].role;
        let candidates = self.metadata.active_among(&role.replicas);
        if role.leader != NO_NODE || candidates.is_empty() {
            return;
        }
        let node = pick(&mut self.random, &candidates);
        self.stats.add("unclean elections", 1);
        self.change(partition, |state| {
            state.role.elr.clear();
            state.role.last_known_elr.clear();
            state.elect(node);
            (state.role.unclean_epoch, state.lossy_epoch) = (state.role.leader_epoch, state.role.leader_epoch);
        });
    }
}

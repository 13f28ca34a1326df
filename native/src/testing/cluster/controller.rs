//! A scripted controller. It follows the rules of ts/cluster/commands/partition-rules.ts, but chooses among equally safe
//! leaders at random, and fences whichever node it is told to.

use super::comparison::{LogEnd, Wait};
use super::plan::{pick, Plan};
use super::stats::Stats;
use crate::io::disk::sim::Random;
use crate::replication::NodeInfo;
use crate::storage::replica::{IsrProposal, NodeId, RoleAssignment, NO_NODE};
use crate::storage::types::Durability;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionState {
    pub role: RoleAssignment,
    /// Replicas that have lost their whole log since they were last in sync.
    pub emptied: Vec<NodeId>,
    /// Replicas that may really have lost records since then, and those of them whose disk was at fault. The real controller
    /// cannot know either.
    lost_tails: Vec<NodeId>,
    pub faulty: Vec<NodeId>,
    /// The leader epoch of the last election that was allowed to lose committed records, or -1.
    pub lossy_epoch: i32,
    pub is_buffered: bool,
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

    pub fn active_among(&self, nodes: &[NodeId]) -> Vec<NodeId> {
        self.active_nodes().into_iter().map(|(node, _)| node).filter(|node| nodes.contains(node)).collect()
    }
}

/// What happened to a node's disk since it last registered, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DiskLoss {
    Nothing,
    UnsyncedData,
    /// A damaged journal, or a disk that was rolled back.
    SyncedData,
    Everything,
}

pub struct Controller {
    pub metadata: Metadata,
    /// Set by every decision, and cleared when the metadata is published.
    pub has_changed: bool,
    pub stats: Stats,
    random: Random,
    last_broker_epoch: u64,
    trusts_synced_replicas: bool,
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
        let Self { role, emptied, lost_tails, faulty, .. } = self;
        for nodes in [&mut role.elr, &mut role.last_known_elr, &mut role.isr, emptied, lost_tails, faulty] {
            remove(nodes, node);
        }
        self.role.isr.push(node);
    }

    fn elect(&mut self, node: NodeId) {
        self.join_isr(node);
        self.set_leader(node);
    }

    pub fn is_candidate(&self, node: NodeId) -> bool {
        self.role.elr.contains(&node) || self.role.last_known_elr.contains(&node)
    }

    /// No simulated node stops cleanly.
    fn restart(&mut self, node: NodeId, loss: DiskLoss, trusts_synced_replicas: bool) {
        self.leave_isr(node);
        if loss == DiskLoss::Everything {
            remove(&mut self.role.elr, node);
            remove(&mut self.role.last_known_elr, node);
        } else if (self.is_buffered || !trusts_synced_replicas) && remove(&mut self.role.elr, node) {
            self.role.last_known_elr.push(node);
        }
        let has_lost_tail = loss >= if self.is_buffered { DiskLoss::UnsyncedData } else { DiskLoss::SyncedData };
        for (nodes, is_member) in [
            (&mut self.lost_tails, has_lost_tail),
            (&mut self.faulty, loss >= DiskLoss::SyncedData),
            (&mut self.emptied, loss == DiskLoss::Everything),
        ] {
            if is_member && self.role.replicas.contains(&node) && !nodes.contains(&node) {
                nodes.push(node);
            }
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
            trusts_synced_replicas: plan.trusts_synced_replicas,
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
            emptied: Vec::new(),
            lost_tails: Vec::new(),
            faulty: Vec::new(),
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
        let trusts_synced_replicas = self.trusts_synced_replicas;
        self.change_all(|state| state.restart(node, loss, trusts_synced_replicas));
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

    /// Takes the seats of a replica that its node has found damaged.
    pub fn lose_replica(&mut self, partition: usize, node: NodeId) {
        self.change(partition, |state| state.restart(node, DiskLoss::Everything, false));
    }

    /// Elects the longest log. That may lose records only if every candidate that has reported has really lost some.
    ///
    /// # Errors
    /// Fails if one faulty disk was enough for that, although the topic's settings should have ruled it out.
    pub fn elect_longest(&mut self, partition: usize, winner: &LogEnd, reports: &[LogEnd], wait: Wait) -> Result<(), String> {
        let state = &self.metadata.partitions[partition];
        let is_intact = |node: NodeId| state.is_candidate(node) && !state.lost_tails.contains(&node);
        let intact: Vec<&LogEnd> = reports.iter().filter(|report| is_intact(report.node)).collect();
        // A disk that was rolled back can bring back an uncommitted batch that its node had truncated. Its epoch wins if the
        // later leaders have written nothing, although they may have committed batches of an earlier epoch in its place.
        let is_outranked = |other: &&LogEnd| winner.last_epoch() > other.last_epoch() && !winner.contains(other);
        let is_resurrected = state.faulty.contains(&winner.node) && !intact.is_empty() && intact.iter().all(is_outranked);
        let is_protected = !state.is_buffered && state.role.min_in_sync_replicas > 1 && state.emptied.is_empty();
        if intact.is_empty() && is_protected && wait != Wait::Long && state.lossy_epoch < 0 && state.faulty.len() < 2 {
            return Err(format!("partition {partition} elects without an intact candidate: {state:?}"));
        }
        let is_lossy = intact.is_empty() || is_resurrected;
        self.stats.add("elections of the longest log", 1);
        self.stats.add("elections after the long wait", u64::from(wait == Wait::Long));
        self.stats.add("elections that a faulty disk won by its epoch", u64::from(is_resurrected));
        self.change(partition, |state| {
            state.role.last_known_elr.append(&mut state.role.elr);
            state.elect(winner.node);
            state.role.unclean_epoch = state.role.leader_epoch;
            state.lossy_epoch = if is_lossy { state.role.leader_epoch } else { state.lossy_epoch };
        });
        Ok(())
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

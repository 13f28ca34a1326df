use super::*;
use crate::storage::types::{Durability, RequestId};
use proptest::prelude::*;
use std::collections::{BTreeSet, VecDeque};

const BROKER_EPOCH: u64 = 7;

/// Node 1 as the leader of a partition with the replicas 1, 2 and 3. Every batch has one record.
struct Harness {
    replica: Replica,
    role: RoleAssignment,
    log: LogEnds,
    peers: Peers,
    now_ms: u64,
    /// The end of each released batch, with its outcome.
    released: Vec<(u64, AckResult)>,
}

impl Harness {
    /// Elects node 1 with a log of `end` records, of which it knows none to be committed.
    fn elected(isr: &[NodeId], end: u64) -> Self {
        let role = RoleAssignment {
            leader: 1,
            leader_epoch: 4,
            partition_epoch: 0,
            replicas: vec![1, 2, 3],
            isr: isr.to_vec(),
            min_in_sync_replicas: 2,
            elr: Vec::new(),
            last_known_elr: Vec::new(),
            unclean_epoch: -1,
        };
        let mut harness = Self {
            replica: Replica::without_role(Offset(0), true),
            role,
            log: LogEnds { durable: Offset(end), appended: Offset(end) },
            peers: Peers { active: vec![(2, BROKER_EPOCH), (3, BROKER_EPOCH)], ..Peers::default() },
            now_ms: 0,
            released: Vec::new(),
        };
        harness.assign(harness.role.clone());
        harness
    }

    fn assign(&mut self, role: RoleAssignment) {
        self.replica.assign(1, &role, self.log, self.now_ms, |ack, result| self.released.push((ack.next.0, result)));
        self.role = role;
        self.advance();
    }

    fn commit_isr(&mut self, isr: &[NodeId]) {
        self.assign(RoleAssignment { isr: isr.to_vec(), partition_epoch: self.role.partition_epoch + 1, ..self.role.clone() });
    }

    fn advance(&mut self) {
        self.replica.advance(self.log, |ack, result| self.released.push((ack.next.0, result)));
    }

    fn append(&mut self) {
        self.log.appended += 1;
        self.replica.on_append(self.log.appended, self.now_ms);
    }

    fn sync_one(&mut self) {
        self.log.durable += 1;
        self.acknowledge(self.log.durable.0, false);
    }

    fn acknowledge(&mut self, next: u64, is_duplicate: bool) {
        let ack = Ack {
            request_id: RequestId(next),
            base: Offset(next - 1),
            next: Offset(next),
            crc: 0,
            timestamp: 0,
            durability: Durability::Fsync,
            acks: Acks::All,
            leader_epoch: 4,
            is_duplicate,
        };
        self.replica.on_durable(ack, self.now_ms, |ack, result| self.released.push((ack.next.0, result)));
        self.advance();
    }

    fn write(&mut self) {
        self.append();
        self.sync_one();
    }

    fn report(&mut self, node: NodeId, end: u64) {
        self.replica.on_follower_progress(4, (node, BROKER_EPOCH), Offset(end), self.log, self.now_ms);
        self.advance();
    }

    /// Lets time pass, and returns the nodes of the proposal that is then due.
    fn sweep_after(&mut self, ms: u64) -> Option<Vec<NodeId>> {
        self.now_ms += ms;
        self.replica.sweep(self.log, self.now_ms, |ack, result| self.released.push((ack.next.0, result)));
        let proposal = self.replica.propose(0, &self.peers, true, self.now_ms)?;
        assert_eq!(proposal.partition_epoch, self.role.partition_epoch);
        Some(proposal.isr.iter().map(|(node, _)| *node).collect())
    }

    fn high_watermark(&self) -> u64 {
        self.replica.high_watermark().0
    }
}

#[test]
fn high_watermark_is_the_lowest_durable_end_including_the_leaders() {
    let mut leader = Harness::elected(&[1, 2, 3], 0);
    (0..3).for_each(|_| leader.append());
    leader.sync_one();
    leader.report(2, 3);
    assert_eq!(leader.high_watermark(), 0, "node 3 has not reported");
    leader.report(3, 2);
    assert_eq!((leader.high_watermark(), &leader.released[..]), (1, &[(1, Ok(()))][..]));
    (0..2).for_each(|_| leader.sync_one());
    assert_eq!((leader.high_watermark(), leader.released.len()), (2, 2));
}

#[test]
fn reports_from_another_epoch_or_beyond_the_log_end_are_ignored() {
    let mut leader = Harness::elected(&[1, 2], 3);
    leader.replica.on_follower_progress(3, (2, BROKER_EPOCH), Offset(3), leader.log, 0);
    leader.report(2, 4);
    assert_eq!(leader.high_watermark(), 0);
}

#[test]
fn proposed_addition_holds_back_the_high_watermark_until_it_is_settled() {
    let mut leader = Harness::elected(&[1, 2], 0);
    leader.report(3, 0);
    let proposal = leader.replica.propose(9, &leader.peers, false, 0).expect("node 3 has caught up");
    assert_eq!((proposal.partition, proposal.isr), (9, vec![(1, 0), (2, 0), (3, BROKER_EPOCH)]));
    leader.write();
    leader.report(2, 1);
    leader.assign(leader.role.clone());
    assert_eq!(leader.high_watermark(), 0, "the controller may already have added node 3");
    assert_eq!(leader.sweep_after(PROPOSAL_REPEAT_MS - 1), None);
    assert_eq!(leader.sweep_after(1), Some(vec![1, 2, 3]));
    leader.commit_isr(&[1, 2]);
    assert_eq!((leader.high_watermark(), leader.sweep_after(PROPOSAL_REPEAT_MS)), (1, None));
}

#[test]
fn follower_joins_only_at_the_start_of_the_epoch_and_in_its_current_broker_epoch() {
    let mut leader = Harness::elected(&[1, 2], 5);
    leader.report(3, 4);
    assert_eq!(leader.sweep_after(0), None, "the previous leader may have committed all five records");
    leader.peers.active = vec![(2, BROKER_EPOCH), (3, BROKER_EPOCH + 1)];
    leader.report(3, 5);
    assert_eq!(leader.sweep_after(0), None, "node 3 has restarted since it reported");
    leader.peers.active = vec![(3, BROKER_EPOCH)];
    assert_eq!(leader.sweep_after(0), Some(vec![1, 2, 3]));
}

#[test]
fn lagging_follower_is_proposed_for_removal_but_counts_until_that_is_committed() {
    let mut leader = Harness::elected(&[1, 2, 3], 0);
    leader.report(3, 0);
    leader.write();
    leader.report(2, 1);
    assert_eq!(leader.sweep_after(LAG_MAX_MS - 1), None);
    assert_eq!(leader.sweep_after(1), Some(vec![1, 2]));
    leader.advance();
    assert_eq!(leader.high_watermark(), 0);
    leader.commit_isr(&[1, 2]);
    assert_eq!(leader.released, [(1, Ok(()))]);
}

#[test]
fn followers_do_not_lag_while_the_disk_of_the_leader_stalls_too() {
    let mut leader = Harness::elected(&[1, 2], 0);
    leader.report(2, 0);
    leader.log.appended = Offset(1);
    leader.replica.on_append(leader.log.appended, leader.now_ms);
    assert_eq!(leader.sweep_after(3 * LAG_MAX_MS), None);
    leader.log.durable = Offset(1);
    assert_eq!(leader.sweep_after(LAG_MAX_MS - 1), None, "the lag counts from the end of the leader's stall");
    assert_eq!(leader.sweep_after(1), Some(vec![1]));
}

#[test]
fn follower_that_is_always_slightly_behind_stays_and_an_idle_one_needs_no_timer() {
    let mut leader = Harness::elected(&[1, 2], 0);
    for end in 0..20 {
        leader.write();
        leader.report(2, end);
        assert_eq!(leader.sweep_after(1000), None);
    }
    leader.report(2, 20);
    assert!(!leader.replica.needs_timer());
    assert_eq!(leader.sweep_after(10 * LAG_MAX_MS), None);
    leader.replica.on_follower_lost(2, leader.log, leader.now_ms);
    assert!(leader.replica.needs_timer());
    assert_eq!(leader.sweep_after(LAG_MAX_MS), Some(vec![1]));
}

#[test]
fn below_the_minimum_isr_nothing_is_committed_and_a_stalled_follower_is_not_added_back() {
    let mut leader = Harness::elected(&[1, 2], 0);
    leader.report(2, 0);
    leader.write();
    assert_eq!(leader.sweep_after(LAG_MAX_MS), Some(vec![1]));
    leader.commit_isr(&[1]);
    assert_eq!((leader.high_watermark(), &leader.released[..]), (0, &[(1, Err(AckFailure::NotEnoughReplicas))][..]));
    assert_eq!(leader.sweep_after(0), None, "node 2 is at the high watermark, but still stalled");
    leader.report(2, 1);
    assert_eq!((leader.sweep_after(0), leader.high_watermark()), (Some(vec![1, 2]), 0));
    leader.commit_isr(&[1, 2]);
    assert_eq!(leader.high_watermark(), 1);
}

#[test]
fn duplicate_is_released_with_its_original_and_a_held_ack_times_out() {
    let mut leader = Harness::elected(&[1, 2], 0);
    (0..2).for_each(|_| leader.write());
    leader.acknowledge(1, true);
    leader.report(2, 1);
    assert_eq!(leader.released, [(1, Ok(())), (1, Ok(()))]);
    leader.sweep_after(2 * LAG_MAX_MS - 1);
    assert_eq!(leader.released.len(), 2);
    leader.sweep_after(1);
    assert_eq!(leader.released[2..], [(2, Err(AckFailure::TimedOut))]);
}

#[test]
fn new_epoch_of_the_same_leader_fails_its_acks_and_forgets_the_followers() {
    let mut leader = Harness::elected(&[1, 2], 0);
    leader.write();
    leader.append();
    leader.assign(RoleAssignment { leader_epoch: 5, partition_epoch: 1, ..leader.role.clone() });
    leader.sync_one();
    assert_eq!(leader.released, [1, 2].map(|next| (next, Err(AckFailure::LeaderChanged))));
    assert!(leader.replica.followers().all(|(_, end)| end.is_none()) && !leader.replica.is_high_watermark_known());
}

#[derive(Clone, Debug)]
enum Step {
    Append,
    Sync,
    /// A follower makes up to this many more records durable, and reports.
    Copy(usize, u64),
    Lose(usize),
    Wait(u64),
    /// The controller receives one of the proposals sent so far, and accepts or rejects it.
    Decide(prop::sample::Index, bool),
    /// The controller removes a follower by itself.
    Fence(usize),
    /// The leader learns of the controller's next change.
    Learn,
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        4 => Just(Step::Append),
        4 => Just(Step::Sync),
        6 => (0..2usize, 0..4u64).prop_map(|(follower, count)| Step::Copy(follower, count)),
        1 => (0..2usize).prop_map(Step::Lose),
        2 => (0..3000u64).prop_map(Step::Wait),
        4 => (any::<prop::sample::Index>(), prop::bool::weighted(0.8)).prop_map(|(which, accepts)| Step::Decide(which, accepts)),
        1 => (0..2usize).prop_map(Step::Fence),
        3 => Just(Step::Learn),
    ]
}

/// A leader, the true ends of its followers, and a controller whose messages are delayed, repeated and reordered.
struct Model {
    leader: Harness,
    ends: [u64; 2],
    committed: RoleAssignment,
    unlearned: VecDeque<RoleAssignment>,
    sent: Vec<(i32, Vec<NodeId>)>,
}

impl Model {
    fn commit(&mut self, isr: Vec<NodeId>) {
        self.committed = RoleAssignment { isr, partition_epoch: self.committed.partition_epoch + 1, ..self.committed.clone() };
        self.unlearned.push_back(self.committed.clone());
    }

    fn decide(&mut self, index: usize, accepts: bool) {
        let (partition_epoch, isr) = self.sent[index].clone();
        if partition_epoch == self.committed.partition_epoch {
            self.commit(if accepts { isr } else { self.committed.isr.clone() });
        }
    }

    fn run(&mut self, step: Step) {
        let (before, released_count) = (self.leader.high_watermark(), self.leader.released.len());
        let leader = &mut self.leader;
        match step {
            Step::Append => leader.append(),
            Step::Sync if leader.log.durable < leader.log.appended => leader.sync_one(),
            Step::Copy(follower, count) => {
                self.ends[follower] = (self.ends[follower] + count).min(leader.log.appended.0);
                leader.report(follower as NodeId + 2, self.ends[follower]);
            }
            Step::Lose(follower) => leader.replica.on_follower_lost(follower as NodeId + 2, leader.log, leader.now_ms),
            Step::Wait(ms) => leader.now_ms += ms,
            Step::Decide(which, accepts) if !self.sent.is_empty() => {
                self.decide(self.sent.len() - 1 - which.index(self.sent.len().min(2)), accepts)
            }
            Step::Fence(follower) => {
                self.commit(self.committed.isr.iter().copied().filter(|node| *node != follower as NodeId + 2).collect())
            }
            Step::Learn => self.unlearned.pop_front().into_iter().for_each(|role| leader.assign(role)),
            Step::Sync | Step::Decide(..) => {}
        }
        let proposed = self.leader.sweep_after(0);
        self.sent.extend(proposed.map(|isr| (self.leader.role.partition_epoch, isr)));

        let high_watermark = self.leader.high_watermark();
        assert!(before <= high_watermark && high_watermark <= self.leader.log.durable.0);
        for node in self.committed.isr.iter().filter(|node| **node != 1) {
            assert!(self.ends[*node as usize - 2] >= high_watermark, "node {node} may be elected, but lacks committed records");
        }
        assert!(self.ends.iter().any(|end| *end >= high_watermark), "a committed record has only one copy");
        assert!(self.leader.released[released_count..].iter().all(|(next, result)| result.is_err() || *next <= high_watermark));
    }
}

proptest! {
    #[test]
    fn every_replica_that_may_be_elected_has_all_committed_records(steps in prop::collection::vec(step(), 1..200)) {
        let leader = Harness::elected(&[1, 2, 3], 0);
        let committed = leader.role.clone();
        let mut model = Model { leader, ends: [0, 0], committed, unlearned: VecDeque::new(), sent: Vec::new() };
        steps.into_iter().for_each(|step| model.run(step));
        // Once nothing is lost any more, every replica returns and every append has exactly one response.
        for _ in 0..200 {
            [Step::Sync, Step::Copy(0, 200), Step::Copy(1, 200), Step::Learn].into_iter().for_each(|step| model.run(step));
            model.sent.len().checked_sub(1).into_iter().for_each(|last| model.decide(last, true));
        }
        let end = model.leader.log.appended.0;
        prop_assert_eq!((model.leader.high_watermark(), model.committed.isr.len()), (end, 3));
        let responded: BTreeSet<u64> = model.leader.released.iter().map(|(next, _)| *next).collect();
        prop_assert_eq!((responded.len() as u64, model.leader.released.len() as u64), (end, end));
        prop_assert!(!model.leader.replica.needs_timer());
    }
}

#[test]
fn a_leader_with_other_candidates_commits_nothing_and_asks_to_drop_them_only_once_it_has_a_record() {
    for (elr, last_known_elr) in [(vec![3], vec![]), (vec![], vec![3])] {
        let mut harness = Harness::elected(&[1, 2], 0);
        harness.assign(RoleAssignment { elr, last_known_elr, partition_epoch: 1, ..harness.role.clone() });
        assert_eq!(harness.replica.propose(0, &harness.peers, true, 0), None);

        harness.append();
        harness.sync_one();
        harness.replica.on_follower_progress(4, (2, BROKER_EPOCH), Offset(1), harness.log, 0);
        harness.advance();
        assert_eq!((harness.replica.high_watermark(), harness.released.len()), (Offset(0), 0));
        let proposal = harness.replica.propose(0, &harness.peers, false, 0);
        assert_eq!(proposal.map(|proposal| proposal.isr), Some(vec![(1, 0), (2, 0)]));

        harness.assign(RoleAssignment { elr: vec![], last_known_elr: vec![], partition_epoch: 2, ..harness.role.clone() });
        assert_eq!(harness.released, [(1, Ok(()))]);
    }
}

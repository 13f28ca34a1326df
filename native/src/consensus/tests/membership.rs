//! Joining, replacing members and elections, on simulated disks. Node `n` is at index `n - 1`.

use super::*;
use MemberChangeKind::{AddLearner, Demote, Promote, Remove};

pub struct Node {
    pub disk: SimDisk,
    io: SimIo,
    pub consensus: Consensus,
    pub delivered: Vec<u8>,
    applied: u64,
    pub is_reachable: bool,
    /// The nodes whose messages do not arrive here.
    pub cut_off_from: Vec<u64>,
    /// The write that a hung disk has not finished.
    hung_write: Option<JournalWrite>,
    pub is_hung: bool,
}

impl Node {
    fn open(node: u64, disk: SimDisk, is_fresh: bool) -> Self {
        let mut io = SimIo::new(&disk);
        let consensus = Consensus::open(&mut io, directory(), is_fresh, Some(node)).expect("the log opens");
        let Snapshot { index, content, .. } = consensus.stored().snapshot.clone();
        Self {
            disk,
            io,
            consensus,
            delivered: content,
            applied: index,
            is_reachable: true,
            cut_off_from: Vec::new(),
            hung_write: None,
            is_hung: false,
        }
    }

    /// Does what the control plane does after every step, and returns the messages to send.
    pub fn process(&mut self) -> Vec<Outgoing> {
        if let Some(write) = self.hung_write.take_if(|_| !self.is_hung) {
            self.consensus.end_write(block_on(&mut self.io, |files| write.run(files))).expect("durable");
        }
        let output = if self.is_hung { self.consensus.take_ready() } else { self.consensus.process_ready(&mut self.io) };
        let output = output.expect("no failure");
        if self.is_hung && self.hung_write.is_none() && self.consensus.state().needs_write {
            self.hung_write = self.consensus.begin_write(None).ok();
        }
        if let Some(snapshot) = output.snapshot {
            (self.delivered, self.applied) = (snapshot.content, snapshot.index);
        }
        for entry in output.committed {
            self.delivered.extend(entry.content);
            self.applied = entry.index;
        }
        if self.consensus.state().has_outdated_snapshot && !self.is_hung {
            self.consensus.compact(&mut self.io, self.applied, self.delivered.clone()).expect("durable");
        }
        output.outgoing
    }
}

pub const fn member_id(node: u64, generation: u64) -> u64 {
    node + (generation << 32)
}

pub struct Quorum(pub Vec<Node>);

impl Quorum {
    /// Node 1 founds a cluster and commits one entry. The others join and become voters.
    pub fn of(count: u64) -> Self {
        let mut quorum = Self((1..=count).map(|node| Node::open(node, disk(node), true)).collect());
        quorum.0[0].consensus.campaign().expect("no failure");
        quorum.commit(0, 1);
        for node in 2..=count {
            quorum.admit(member_id(node, 1));
            quorum.change(Promote, member_id(node, 1));
        }
        quorum
    }

    fn admit(&mut self, member: u64) {
        self.change(AddLearner, member);
        let Node { consensus, .. } = &mut self.0[node_of(member) as usize - 1];
        consensus.join(member).expect("durable");
        self.tick(2 * HEARTBEAT_TICKS);
    }

    pub fn change(&mut self, kind: MemberChangeKind, member: u64) {
        self.0[0].consensus.propose_change(MemberChange { kind, member }).expect("the change is allowed");
        self.settle();
    }

    pub fn commit(&mut self, leader: usize, number: u8) {
        self.0[leader].consensus.propose(content(number)).expect("the node is the leader");
        self.settle();
    }

    pub fn tick(&mut self, count: usize) {
        for _ in 0..count {
            self.0.iter_mut().filter(|node| node.is_reachable).for_each(|node| node.consensus.tick());
            self.settle();
        }
    }

    /// Delivers messages in rounds, so that those sent at the same time cross each other.
    pub fn settle(&mut self) {
        loop {
            let reachable = self.0.iter_mut().filter(|node| node.is_reachable);
            let sent: Vec<(u64, Vec<Outgoing>)> = reachable.map(|node| (node.consensus.state().member, node.process())).collect();
            if sent.iter().all(|(_, messages)| messages.is_empty()) {
                return;
            }
            for (from, messages) in sent {
                for Outgoing { to, message } in messages {
                    let target = self.0.iter_mut().find(|node| node.is_reachable && node.consensus.state().member == to);
                    let target = target.filter(|node| !node.cut_off_from.contains(&node_of(from)));
                    target.into_iter().for_each(|node| node.consensus.step(from, &message).expect("a valid message"));
                }
            }
        }
    }

    pub fn restart(&mut self, index: usize) {
        let Node { disk, .. } = self.0.remove(index);
        disk.restart(7);
        self.0.insert(index, Node::open(index as u64 + 1, disk, false));
    }

    pub fn leaders(&self) -> Vec<usize> {
        (0..self.0.len()).filter(|index| self.0[*index].is_reachable && self.0[*index].consensus.state().is_leader).collect()
    }
}

#[test]
fn joined_nodes_get_the_log_and_keep_their_member_ids_across_a_power_cut() {
    let mut quorum = Quorum::of(3);
    quorum.commit(0, 2);
    (0..3).for_each(|index| quorum.restart(index));
    quorum.tick(2 * ELECTION_TICKS);
    assert_eq!(quorum.leaders(), [0], "the voter with the lowest id times out first");
    for node in &quorum.0 {
        assert_eq!(node.delivered, [content(1), content(2)].concat());
        assert_eq!(*node.consensus.members(), Members::new(&[1, member_id(2, 1), member_id(3, 1)], &[]));
        assert!(!node.consensus.stored().is_standalone());
    }
    let other_node = Consensus::open(&mut SimIo::new(&quorum.0[1].disk), directory(), false, Some(3));
    assert_eq!(other_node.err(), Some(ConsensusError::Rejected("it belongs to node 2, not to node 3".into())));
}

#[test]
fn a_node_that_crashes_right_after_joining_opens_an_empty_log() {
    let mut quorum = Quorum::of(1);
    quorum.0.push(Node::open(2, disk(2), true));
    quorum.change(AddLearner, member_id(2, 1));
    let Node { consensus, io, .. } = &mut quorum.0[1];
    assert_eq!(consensus.join(member_id(3, 1)), Err(ConsensusError::Malformed));
    consensus.join(member_id(2, 1)).expect("the id is this node's");
    consensus.process_ready(io).expect("durable");
    quorum.restart(1);
    assert_eq!(quorum.0[1].consensus.state().last_index, 0);
    quorum.0[1].consensus.campaign().expect("a learner ignores it");
    quorum.tick(2 * HEARTBEAT_TICKS);
    assert_eq!(quorum.0[1].delivered, content(1));
}

#[test]
fn a_wiped_node_cannot_help_elect_a_voter_that_lacks_a_committed_entry() {
    let mut quorum = Quorum::of(3);
    quorum.0[1].is_reachable = false;
    quorum.commit(0, 2);
    quorum.0[2] = Node::open(3, disk(9), true);
    (quorum.0[0].is_reachable, quorum.0[1].is_reachable) = (false, true);
    quorum.0[2].consensus.join(member_id(3, 2)).expect("durable");
    quorum.tick(10 * ELECTION_TICKS);
    assert_eq!(quorum.leaders(), [0usize; 0]);
}

#[test]
fn a_wiped_node_replaces_its_former_voter() {
    let mut quorum = Quorum::of(3);
    quorum.0[2] = Node::open(3, disk(9), true);
    quorum.admit(member_id(3, 2));
    quorum.change(Promote, member_id(3, 2));
    quorum.change(Remove, member_id(3, 1));
    quorum.0[1].is_reachable = false;
    quorum.commit(0, 2);
    assert_eq!(quorum.0[2].delivered, [content(1), content(2)].concat());
}

#[test]
fn an_older_copy_of_a_log_is_reported_and_can_rejoin_with_its_entries() {
    let mut quorum = Quorum::of(3);
    let journal = metadata::journal_path(directory());
    let older = quorum.0[2].disk.durable_file(&journal).expect("the journal");
    quorum.commit(0, 2);
    let copy = disk(9);
    copy.put_file(&journal, &older);
    quorum.0[2] = Node::open(3, copy, false);
    quorum.0[2].process();
    (0..HEARTBEAT_TICKS).for_each(|_| quorum.0[0].consensus.tick());
    let heartbeat = quorum.0[0].process().into_iter().find(|sent| sent.to == member_id(3, 1)).expect("a heartbeat");
    assert_eq!(quorum.0[2].consensus.step(1, &heartbeat.message), Err(ConsensusError::LogWentBack));
    quorum.0[2].is_reachable = false;
    quorum.admit(member_id(3, 2));
    quorum.0[2].is_reachable = true;
    quorum.tick(2 * HEARTBEAT_TICKS);
    assert_eq!(quorum.0[2].delivered, [content(1), content(2)].concat());
}

#[test]
fn a_demoted_voter_keeps_receiving_the_log_and_is_not_needed_for_a_commit() {
    let mut quorum = Quorum::of(2);
    quorum.change(Demote, member_id(2, 1));
    quorum.restart(1);
    assert_eq!(*quorum.0[1].consensus.members(), Members::new(&[1], &[member_id(2, 1)]));
    quorum.0[1].is_reachable = false;
    quorum.commit(0, 2);
    assert_eq!(quorum.0[0].delivered, [content(1), content(2)].concat());
    quorum.0[1].is_reachable = true;
    quorum.tick(2 * HEARTBEAT_TICKS);
    assert_eq!(quorum.0[1].delivered, quorum.0[0].delivered);
    assert_eq!(quorum.0[0].consensus.propose_change(MemberChange { kind: Demote, member: 1 }), Err(ConsensusError::Busy));
}

#[test]
fn a_member_that_founds_a_new_cluster_leads_it_alone_after_a_restart() {
    let mut quorum = Quorum::of(3);
    quorum.0.truncate(2);
    quorum.0[0].is_reachable = false;
    let Node { consensus, io, .. } = &mut quorum.0[1];
    consensus.found_with(io, content(7)).expect("durable");
    quorum.restart(1);
    assert!(quorum.0[1].consensus.stored().is_standalone());
    quorum.0[1].consensus.campaign().expect("no failure");
    quorum.commit(1, 8);
    assert_eq!(quorum.0[1].delivered, [content(7), content(8)].concat());
}

#[test]
fn only_one_member_change_is_in_flight() {
    let mut quorum = Quorum::of(3);
    let add = |node| MemberChange { kind: AddLearner, member: member_id(node, 1) };
    assert_eq!(quorum.0[0].consensus.propose_change(add(3)), Err(ConsensusError::Busy), "it is a member already");
    assert!(quorum.0[0].consensus.propose_change(add(4)).is_ok());
    assert_eq!(quorum.0[0].consensus.propose_change(add(5)), Err(ConsensusError::Busy));
    assert_eq!(quorum.0[1].consensus.propose_change(add(5)), Err(ConsensusError::NotLeader));
}

#[test]
fn voters_that_forget_a_dead_leader_and_campaign_together_elect_one_without_a_tick() {
    let mut quorum = Quorum::of(3);
    quorum.0[0].is_reachable = false;
    for node in &mut quorum.0[1..] {
        node.consensus.forget_leader();
        node.consensus.campaign().expect("no failure");
    }
    quorum.settle();
    assert_eq!(quorum.leaders(), [1]);
}

#[test]
fn leadership_can_be_handed_over() {
    let mut quorum = Quorum::of(3);
    quorum.0[0].consensus.transfer_leadership(member_id(3, 1));
    quorum.settle();
    assert_eq!(quorum.leaders(), [2]);
}

#[test]
fn a_snapshot_and_later_entries_in_one_step_survive_a_crash_at_every_io_boundary() {
    for boundary in 0.. {
        let mut quorum = Quorum::of(3);
        quorum.0[2].is_reachable = false;
        quorum.commit(0, 2);
        let Node { consensus, io, applied, delivered, .. } = &mut quorum.0[0];
        consensus.compact(io, *applied, delivered.clone()).expect("durable");
        quorum.commit(0, 3);
        let (to, leader) = (member_id(3, 1), &quorum.0[0].consensus);
        let (snapshot, ConsensusState { term, commit_index, .. }) = (&leader.stored().snapshot, leader.state());
        let mut install = Message { msg_type: MessageType::MsgSnapshot, from: 1, to, term, ..Default::default() };
        install.set_snapshot(leader.node.raft.raft_log.snapshot(0, to).expect("a snapshot"));
        let mut append = Message { msg_type: MessageType::MsgAppend, from: 1, to, term, ..Default::default() };
        (append.index, append.log_term, append.commit) = (snapshot.index, snapshot.term, commit_index);
        append.set_entries(leader.node.raft.raft_log.all_entries().into());
        let Node { consensus, io, disk, .. } = &mut quorum.0[2];
        disk.crash_after(boundary);
        for message in [install, append] {
            consensus.step(1, &message.write_to_bytes().expect("serialized")).expect("a valid message");
        }
        let has_finished = consensus.process_ready(io).is_ok();
        disk.crash_never();
        quorum.restart(2);
        quorum.tick(2 * HEARTBEAT_TICKS);
        assert_eq!(quorum.0[2].delivered, (1..=3).flat_map(content).collect::<Vec<u8>>(), "{boundary}");
        if has_finished {
            assert!(boundary > 2, "the crash must have interrupted earlier rounds");
            return;
        }
    }
}

#[test]
fn rejects_messages_that_would_crash_raft_or_make_the_journal_unreadable() {
    let mut quorum = Quorum::of(2);
    let mut step = |from, change: &dyn Fn(&mut Message)| {
        let mut message =
            Message { msg_type: MessageType::MsgAppend, from: 1, to: member_id(2, 1), term: 1, ..Default::default() };
        change(&mut message);
        quorum.0[1].consensus.step(from, &message.write_to_bytes().expect("serialized"))
    };
    let entry = |index, term| raft::eraftpb::Entry { index, term, ..Default::default() };
    let foreign_heartbeat = |message: &mut Message| {
        (message.msg_type, message.from, message.term, message.commit) = (MessageType::MsgHeartbeat, 99, 50, 1000);
    };
    assert_eq!(step(99, &foreign_heartbeat), Err(ConsensusError::Malformed));
    for term in [0, 1 << 52] {
        assert_eq!(step(1, &|message| message.term = term), Err(ConsensusError::Malformed));
    }
    for wrong in [entry(2, 1), entry(1, 2)] {
        assert_eq!(step(1, &|message| message.entries.push(wrong.clone())), Err(ConsensusError::Malformed));
    }
    for kind in [MessageType::MsgReadIndex, MessageType::MsgTransferLeader] {
        assert_eq!(step(1, &|message| message.msg_type = kind), Err(ConsensusError::Malformed));
    }
    let garbage = raft::eraftpb::Entry { data: vec![1].into(), ..entry(1, 1) };
    assert_eq!(step(1, &|message| message.entries.push(entry(1, 1))), Ok(()));
    assert_eq!(step(7, &|_| ()), Err(ConsensusError::Malformed));
    assert_eq!(step(1, &|message| message.entries.push(garbage.clone())), Err(ConsensusError::Malformed));
    assert_eq!(step(1, &|message| message.msg_type = MessageType::MsgSnapshot), Err(ConsensusError::Malformed));
    assert_eq!(step(1, &|message| message.msg_type = MessageType::MsgPropose), Err(ConsensusError::Malformed));
}

//! Raft while journal writes do not end. Node `n` is at index `n - 1`.

use super::membership::{Quorum, member_id};
use super::*;

fn contents(numbers: &[u8]) -> Vec<u8> {
    numbers.iter().copied().flat_map(content).collect()
}

#[test]
fn a_leader_or_follower_with_a_hung_disk_delivers_what_the_others_commit() {
    for hung in [0, 2] {
        let mut quorum = Quorum::of(3);
        let before = quorum.0[hung].consensus.state();
        quorum.0[hung].is_hung = true;
        (2..5).for_each(|number| quorum.commit(0, number));
        quorum.tick(5 * ELECTION_TICKS);
        let after = quorum.0[hung].consensus.state();
        assert_eq!((after.term, after.durable_index), (before.term, before.durable_index));
        assert!(quorum.0.iter().all(|node| node.delivered == contents(&[1, 2, 3, 4])));
        quorum.restart(hung);
        quorum.tick(5 * ELECTION_TICKS);
        assert_eq!(quorum.0[hung].delivered, contents(&[1, 2, 3, 4]), "a crash loses only this node's copy");
    }
}

#[test]
fn a_node_with_a_hung_disk_keeps_delivering_under_a_new_leader() {
    for hung in [0, 2] {
        let mut quorum = Quorum::of(3);
        quorum.0[hung].is_hung = true;
        quorum.0[0].consensus.transfer_leadership(member_id(2, 1));
        quorum.settle();
        for number in 2..5 {
            quorum.commit(1, number);
            quorum.tick(2 * HEARTBEAT_TICKS);
        }
        assert_eq!(quorum.0[hung].delivered, contents(&[1, 2, 3, 4]));
        let member = quorum.0[hung].consensus.state().member;
        assert_eq!(quorum.0[1].consensus.log_end_of(member), 0, "it has acknowledged nothing");
    }
}

#[test]
fn nothing_commits_while_a_majority_of_the_disks_hang_and_the_leader_stays() {
    for hung in [[0, 1], [1, 2]] {
        let mut quorum = Quorum::of(3);
        let term = quorum.0[0].consensus.state().term;
        hung.iter().for_each(|index| quorum.0[*index].is_hung = true);
        quorum.commit(0, 2);
        quorum.commit(0, 3);
        quorum.tick(5 * ELECTION_TICKS);
        assert!(quorum.0.iter().all(|node| node.delivered == content(1) && node.consensus.state().term == term));
        assert_eq!(quorum.leaders(), [0]);
        quorum.0[hung[0]].is_hung = false;
        quorum.settle();
        assert!(quorum.0.iter().all(|node| node.delivered == contents(&[1, 2, 3])));
    }
}

#[test]
fn a_vote_and_a_request_for_one_wait_for_their_sync() {
    for hung in [1, 2] {
        let mut quorum = Quorum::of(3);
        quorum.0[0].is_reachable = false;
        quorum.0[hung].is_hung = true;
        quorum.0[1..].iter_mut().for_each(|node| node.consensus.forget_leader());
        quorum.0[1].consensus.campaign().expect("no failure");
        quorum.settle();
        assert_eq!(quorum.leaders(), [0usize; 0]);
        quorum.0[hung].is_hung = false;
        quorum.settle();
        assert_eq!(quorum.leaders(), [1]);
    }
}

#[test]
fn a_sole_voter_sends_nothing_to_a_learner_before_its_term_is_durable() {
    let mut quorum = Quorum::of(2);
    quorum.change(MemberChangeKind::Demote, member_id(2, 1));
    quorum.commit(0, 2);
    quorum.restart(0);
    quorum.0[0].process();
    quorum.0[0].is_hung = true;
    quorum.0[0].consensus.campaign().expect("no failure");
    (0..HEARTBEAT_TICKS).for_each(|_| quorum.0[0].consensus.tick());
    assert_eq!((quorum.0[0].process(), quorum.leaders()), (vec![], vec![0]));
    quorum.0[0].is_hung = false;
    assert_ne!(quorum.0[0].process(), []);
}

#[test]
fn entries_that_a_new_leader_replaces_during_their_write_are_written_again() {
    let mut quorum = Quorum::of(3);
    (quorum.0[0].is_hung, quorum.0[0].is_reachable) = (true, false);
    (2..5).for_each(|number| drop(quorum.0[0].consensus.propose(content(number))));
    quorum.0[0].process();
    quorum.tick(2 * ELECTION_TICKS);
    quorum.commit(1, 9);
    quorum.0[0].is_reachable = true;
    quorum.tick(2 * HEARTBEAT_TICKS);
    assert_eq!(quorum.0[0].delivered, contents(&[1, 9]), "it follows the new leader although its disk hangs");
    quorum.0[0].is_hung = false;
    quorum.settle();
    quorum.restart(0);
    assert_eq!(quorum.0[0].consensus.stored().entries, quorum.0[1].consensus.stored().entries);
}

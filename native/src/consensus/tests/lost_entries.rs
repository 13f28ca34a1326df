//! A voter's disk loses an entry that only it and one other voter had.

use super::membership::{Quorum, member_id};
use super::*;

const WAIT_TICKS: usize = 100;

/// Entry 2 is committed on nodes 1 and 2. All nodes crash, and node 2 forgets it. Node 1 is not back yet.
fn after_power_cut() -> Quorum {
    cut_power(Quorum::of(3))
}

fn cut_power(mut quorum: Quorum) -> Quorum {
    let journal = metadata::journal_path(directory());
    let earlier = quorum.0[1].disk.file(&journal).expect("the journal exists");
    quorum.0[2].is_reachable = false;
    quorum.commit(0, 2);
    quorum.commit(0, 3);
    quorum.0[1].disk.put_file(&journal, &earlier);
    for index in 0..3 {
        quorum.restart(index);
        quorum.0[index].consensus.guard_votes(WAIT_TICKS as u32);
    }
    quorum.0[0].is_reachable = false;
    quorum
}

/// Like the control plane, every voter without a leader campaigns on each tick.
fn run(quorum: &mut Quorum, ticks: usize) {
    for _ in 0..ticks {
        let leaderless = quorum.0.iter_mut().filter(|node| node.is_reachable && node.consensus.state().leader == 0);
        leaderless.for_each(|node| node.consensus.campaign().expect("no failure"));
        quorum.tick(1);
    }
}

#[test]
fn a_majority_that_has_crashed_waits_for_the_third_voter_and_elects_the_longest_log() {
    let mut quorum = after_power_cut();
    run(&mut quorum, WAIT_TICKS - 10);
    assert!(quorum.leaders().is_empty());
    quorum.0[0].is_reachable = true;
    run(&mut quorum, 5);
    assert_eq!(quorum.leaders(), [0]);
    quorum.0.iter().for_each(|node| assert_eq!(node.delivered, [content(1), content(2), content(3)].concat()));
}

#[test]
fn the_longest_log_is_elected_although_a_voter_has_missed_its_own_promotion() {
    let mut quorum = Quorum::of(3);
    quorum.change(MemberChangeKind::Demote, member_id(3, 1));
    quorum.0[2].is_reachable = false;
    quorum.change(MemberChangeKind::Promote, member_id(3, 1));
    quorum.commit(0, 4);
    let mut quorum = cut_power(quorum);
    run(&mut quorum, WAIT_TICKS / 2);
    assert!(quorum.leaders().is_empty());
    quorum.0[0].is_reachable = true;
    run(&mut quorum, 5);
    assert_eq!(quorum.leaders(), [0]);
}

#[test]
fn the_longest_log_is_elected_although_it_returns_late_and_reaches_only_one_voter() {
    for cut_off in [1, 2] {
        let mut quorum = after_power_cut();
        run(&mut quorum, WAIT_TICKS - 10);
        quorum.0[0].is_reachable = true;
        (quorum.0[0].cut_off_from, quorum.0[cut_off].cut_off_from) = (vec![cut_off as u64 + 1], vec![1]);
        run(&mut quorum, WAIT_TICKS + 10);
        assert_eq!(quorum.leaders(), [0]);
    }
}

#[test]
fn a_longer_log_that_cannot_win_delays_the_election_only_for_a_time() {
    let mut quorum = after_power_cut();
    (quorum.0[0].is_reachable, quorum.0[0].cut_off_from) = (true, vec![2, 3]);
    run(&mut quorum, 3 * WAIT_TICKS + 10);
    assert_eq!(quorum.leaders().len(), 1);
}

#[test]
fn a_witness_ends_the_wait_and_is_elected_if_its_log_is_longer() {
    let mut quorum = after_power_cut();
    quorum.restart(0);
    (quorum.0[0].is_reachable, quorum.0[2].is_reachable) = (true, false);
    run(&mut quorum, 10);
    assert!(quorum.leaders().is_empty());
    quorum.0[1].consensus.add_witness(1);
    run(&mut quorum, 10);
    assert_eq!(quorum.leaders(), [0]);
    assert!(quorum.0[0].consensus.state().term < 100);
}

#[test]
fn the_wait_does_not_run_while_a_voter_is_alone() {
    let mut quorum = after_power_cut();
    quorum.0[2].is_reachable = false;
    run(&mut quorum, 2 * WAIT_TICKS);
    quorum.0[2].is_reachable = true;
    run(&mut quorum, WAIT_TICKS - 10);
    assert!(quorum.leaders().is_empty());
}

#[test]
fn a_voter_that_has_caught_up_votes_without_waiting() {
    let mut quorum = after_power_cut();
    quorum.0[0].is_reachable = true;
    run(&mut quorum, 10);
    quorum.0[0].is_reachable = false;
    run(&mut quorum, 3 * ELECTION_TICKS);
    assert_eq!(quorum.leaders().len(), 1);
}

#[test]
fn after_the_wait_a_leader_is_elected_and_the_third_voter_refuses_to_overwrite_its_committed_entry() {
    let mut quorum = after_power_cut();
    run(&mut quorum, WAIT_TICKS + 10);
    let [leader] = quorum.leaders()[..] else { panic!("there is no single leader") };
    assert!(quorum.0[leader].consensus.state().term > quorum.0[0].consensus.state().term + 10);
    let from = quorum.0[leader].consensus.state().member;
    let mut failures = Vec::new();
    for _ in 0..10 {
        quorum.0[leader].consensus.tick();
        for Outgoing { message, .. } in quorum.0[leader].process().into_iter().filter(|outgoing| outgoing.to == 1) {
            failures.extend(quorum.0[0].consensus.step(from, &message).err());
        }
        for Outgoing { message, .. } in quorum.0[0].process() {
            quorum.0[leader].consensus.step(1, &message).expect("a valid message");
        }
    }
    assert!(matches!(failures[..], [ConsensusError::LogForked { .. }, ..]), "{failures:?}");
    assert!(quorum.0[0].delivered.starts_with(&[content(1), content(2)].concat()));
}

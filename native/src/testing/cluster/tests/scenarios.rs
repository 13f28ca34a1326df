//! Failures that have lost data in other systems, or that would in a simpler design.

use super::*;
use crate::io::IoError;
use crate::storage::log::segment::{DataPaths, SegmentName};

#[test]
fn a_follower_that_rejects_one_batch_in_mid_stream_leaves_no_hole_and_can_lead() {
    for durability in [Durability::Fsync, Durability::Buffered] {
        let mut world = three_nodes(durability);
        // The second batch needs a new segment. The small ones after it would fit.
        world.node(2).disk.set_faults(FaultPlan::new().nth(OpKind::Allocate, ".log", 1, Fault::Error(IoError::NO_SPACE)));
        produce(&mut world, 1, 100);
        produce(&mut world, 1, 5000);
        await_that(&mut world, 1000, "the follower's disk is full", |world| world.counts.full_followers == 1);
        produce(&mut world, 3, 100);
        await_acks(&mut world);
        assert_eq!(offsets(&world, 2).durable_end, Offset(6));
        world.lead(2, &NODES);
        commit(&mut world, 1);
        assert_eq!(finish(world).failed_sessions, 1);
    }
}

#[test]
fn an_isolated_leader_acknowledges_neither_a_batch_nor_its_duplicate_whose_offsets_are_overwritten() {
    let mut world = three_nodes(Durability::Fsync);
    isolate(&mut world, 1);
    produce(&mut world, 2, 100);
    // The producer times out and resends to the same leader, which now holds two acknowledgements for each batch.
    await_that(&mut world, 3000, "duplicates are held", |world| world.nodes[0].log(0).unwrap().replica().held_acks_count() == 4);
    world.producers[0].start_over();
    world.lead(2, &[2, 3]);
    commit(&mut world, 3);
    let acknowledged_count = world.counts.acknowledged_batches;
    world.network.heal();
    world.node(1).is_cut_from_metadata = false;
    await_sync(&mut world);
    assert_eq!((world.counts.acknowledged_batches, world.counts.acknowledged_duplicates), (acknowledged_count, 0));
    assert_eq!(finish(world).truncations, 1);
}

#[test]
fn acknowledged_records_survive_a_power_cut_of_all_nodes_at_the_moment_of_the_acknowledgement() {
    for seed in 1..=6 {
        let mut world = started(Plan::simple(seed, Durability::Fsync));
        produce(&mut world, 12, 100);
        await_that(&mut world, 1000, "some batches are acknowledged", |world| world.models[0].committed.len() > seed as usize);
        (1..=3).for_each(|node| world.cut_power(node));
        // Any one replica is enough. The producer must not repair the log by resending.
        world.producers[0].start_over();
        let leader = 1 + seed as NodeId % 3;
        world.lead(leader, &[leader]);
        finish(world);
    }
}

#[test]
fn the_last_replica_standing_commits_nothing_and_loses_nothing_committed_when_it_loses_power() {
    let attempt = |seed| {
        let mut world = started(Plan::simple(seed, Durability::Buffered));
        commit(&mut world, 10);
        for node in [2, 3] {
            isolate(&mut world, node);
            world.fence(node);
        }
        world.assign(|role| (role.isr, role.elr) = (vec![1], vec![2, 3]));
        world.run_for(20);
        world.producers[1].push(1, 100, world.now_ms);
        await_acks(&mut world);
        assert_eq!((offsets(&world, 1).high_watermark, offsets(&world, 1).log_end), (Offset(11), Offset(12)));
        world.cut_power(1);
        world.lead(2, &[2]);
        world.assign(|role| (role.elr, role.last_known_elr) = (vec![3], vec![1]));
        world.start(1);
        world
    };
    let is_costly = |world: &World| offsets(world, 1).log_end < Offset(11);
    finish((1..=20).map(attempt).find(is_costly).expect("some power cut loses unsynced records"));
}

#[test]
fn a_truncation_that_was_delayed_across_leader_epochs_is_dropped() {
    let mut world = three_nodes(Durability::Fsync);
    // Node 1 gets ahead of the others, and loses the leadership to node 2.
    [2, 3].into_iter().for_each(|node| world.network.cut(1, node));
    world.producers[1].push(1, 100, world.now_ms);
    await_acks(&mut world);
    // Node 1 needs a link to node 2 before the direction towards it is cut. Node 2 answers its Open only afterwards.
    world.node(2).paused_until_ms = u64::MAX;
    world.lead(2, &NODES);
    world.run_for(20);
    world.network.heal();
    world.run_for(250);
    world.network.cut(2, 1);
    world.node(2).paused_until_ms = 0;
    world.run_for(20);
    // Node 1 leads again with its log as it was, and commits more before the answer arrives.
    assert_eq!(offsets(&world, 1).log_end, Offset(2));
    world.fence(2);
    world.lead(1, &[1, 3]);
    world.run_for(20);
    commit(&mut world, 3);
    world.unfence(2);
    world.lead(3, &[1, 3]);
    world.run_for(20);
    world.network.heal();
    await_sync(&mut world);
    assert_eq!(offsets(&world, 1).log_end, Offset(5));
    assert_eq!(finish(world).truncations, 0);
}

#[test]
fn batches_that_were_delayed_across_leader_epochs_are_dropped() {
    let mut world = three_nodes(Durability::Fsync);
    [2, 3].into_iter().for_each(|node| world.network.cut(1, node));
    world.producers[1].push(1, 100, world.now_ms);
    await_acks(&mut world);
    // The followers' logs still end where the delayed batch begins.
    world.lead(2, &[2, 3]);
    world.run_for(20);
    world.network.heal();
    world.run_for(300);
    assert_eq!([1, 2, 3].map(|node| offsets(&world, node).log_end), [Offset(1); 3]);
    assert_eq!(finish(world).truncations, 1);
}

#[test]
fn a_wiped_follower_is_refilled_from_a_log_start_inside_a_batch() {
    let mut world = three_nodes(Durability::Fsync);
    world.producers[0].push(3, 100, world.now_ms);
    commit(&mut world, 2);
    world.delete_records(1, 0, Offset(2));
    restart_node_3_empty(&mut world);
    await_sync(&mut world);
    assert_eq!((offsets(&world, 3).log_start, offsets(&world, 3).log_end), (Offset(2), Offset(6)));
    assert_eq!(finish(world).resets, 1);
}

#[test]
fn a_replica_recovers_when_a_power_cut_undoes_the_deletion_of_only_its_older_segment() {
    let mut world = three_nodes(Durability::Fsync);
    produce(&mut world, 2, 3000);
    await_acks(&mut world);
    // The restart writes a checkpoint that lists both segments.
    world.kill(3);
    world.set_isr(&[1, 2]);
    world.start(3);
    world.run_for(100);
    let path = DataPaths::new(&world.node(3).harness.data).log(&partition_id(0), SegmentName::appended(Offset(0)));
    let older = world.node(3).disk.file(&path).unwrap();
    world.delete_records(1, 0, Offset(3));
    await_that(&mut world, 1000, "both segments are deleted", |world| world.nodes[2].log(0).unwrap().segments().is_empty());
    world.run_for(100);
    world.kill(3);
    world.set_isr(&[1, 2]);
    world.node(3).disk.put_file(&path, &older);
    finish(world);
}

#[test]
fn a_follower_that_reconnects_during_a_sync_does_not_claim_the_unsynced_batch() {
    let mut world = three_nodes(Durability::Fsync);
    stall_syncs(&mut world, 2);
    produce(&mut world, 1, 100);
    await_that(&mut world, 1000, "the follower has the batch", |world| offsets(world, 2).log_end == Offset(2));
    world.network.break_connections(1, 2);
    world.run_for(500);
    assert_eq!(offsets(&world, 1).high_watermark, Offset(1));
    finish(world);
}

#[test]
fn a_follower_whose_high_watermark_moves_during_a_sync_does_not_claim_the_unsynced_batch() {
    let mut world = three_nodes(Durability::Fsync);
    // Node 3's acknowledgements are late, so the first batch is committed only while node 2 syncs the second.
    world.network.cut(3, 1);
    produce(&mut world, 1, 100);
    world.run_for(100);
    stall_syncs(&mut world, 2);
    produce(&mut world, 1, 100);
    world.run_for(100);
    world.network.heal();
    world.run_for(500);
    let LogOffsets { high_watermark, durable_end, log_end, .. } = offsets(&world, 2);
    assert_eq!((high_watermark, durable_end, log_end), (Offset(2), Offset(2), Offset(3)));
    assert_eq!(offsets(&world, 1).high_watermark, Offset(2));
    finish(world);
}

/// An unclean election has lost nothing. In a later epoch node 1 has deleted the only record. Node 2 has never learned the new
/// log start, and node 3 has been refilled with an empty log that starts there.
fn with_an_empty_replica(durability: Durability, may_rejoin: bool) -> World {
    let mut world = three_nodes(durability);
    world.lead_uncleanly(1);
    await_sync(&mut world);
    world.lead(1, &NODES);
    world.run_for(100);
    world.network.cut(1, 2);
    world.delete_records(1, 0, Offset(1));
    restart_node_3_empty(&mut world);
    if !may_rejoin {
        world.fence(3);
    }
    world.run_for(500);
    assert_eq!((offsets(&world, 2).log_start, offsets(&world, 3).log_start), (Offset(0), Offset(1)));
    assert_eq!(world.role().isr.contains(&3), may_rejoin);
    world
}

#[test]
fn an_empty_replica_keeps_its_log_start_long_after_an_unclean_election() {
    for isr in [&NODES[..], &[1, 2]] {
        let mut world = with_an_empty_replica(Durability::Buffered, isr.contains(&3));
        world.lead(2, isr);
        assert_eq!(finish(world).resets, 1);
    }
}

#[test]
fn an_empty_eligible_replica_keeps_its_log_start_after_a_restart() {
    let mut world = with_an_empty_replica(Durability::Fsync, true);
    world.kill(3);
    world.fence(1);
    world.lead(2, &[2]);
    // Node 3 stays eligible, as it does after a clean stop.
    world.assign(|role| role.elr = vec![1, 3]);
    world.start(3);
    world.run_for(500);
    assert_eq!((offsets(&world, 2).log_start, offsets(&world, 3).log_start), (Offset(0), Offset(1)));
    assert_eq!(finish(world).resets, 1);
}

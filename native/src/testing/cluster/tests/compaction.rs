//! Followers of compacted logs (durability.md rule 41). A replica that misses a tombstone serves a deleted key for ever.

use super::*;
use crate::testing::cluster::cleaners;

const DELETED_KEY: u8 = 200;

/// A cluster whose log begins with a value of `DELETED_KEY`, followed by several segments of other keys.
fn compacted(durability: Durability) -> World {
    let mut plan = Plan::simple(1, durability);
    (plan.is_compacted, plan.replication.frame_size, plan.replication.window_size) = (true, 256, 512);
    let mut world = World::new(plan);
    write(&mut world, DELETED_KEY, Some(b"old"));
    (0..30).for_each(|key| write(&mut world, key, Some(&[key; 300])));
    await_sync(&mut world);
    world
}

fn write(world: &mut World, key: u8, value: Option<&[u8]>) {
    world.producers[0].push_record(key, value, world.now_ms);
    await_acks(world);
}

/// Deletes the key. The tombstone is not the producer's last batch.
fn delete(world: &mut World) {
    write(world, DELETED_KEY, None);
    write(world, 0, Some(b"new"));
}

/// Lets the node clean until it has removed all that it may.
fn clean(world: &mut World, node: NodeId) {
    for _ in 0..24 {
        world.run_for(50);
        cleaners::step(world, node, 0);
    }
}

fn purged_below(world: &World, node: NodeId) -> Offset {
    world.nodes[node as usize - 1].log(0).unwrap().compaction().progress.purged_below
}

/// Wipes node 3 and lets it copy the start of the log, but not the tombstone.
fn copy_only_the_start(world: &mut World) {
    restart_node_3_empty(world);
    await_that(world, 5000, "the copy has begun", |world| offsets(world, 3).high_watermark > Offset(0));
    assert!(offsets(world, 3).log_end < Offset(20));
}

#[test]
fn a_tombstone_stays_on_every_replica_until_the_one_that_was_away_has_it() {
    let mut world = compacted(Durability::Fsync);
    world.kill(3);
    world.set_isr(&[1, 2]);
    delete(&mut world);
    [1, 2].into_iter().for_each(|node| clean(&mut world, node));
    assert_eq!([1, 2].map(|node| purged_below(&world, node)), [Offset(0); 2]);
    world.start(3);
    world.run_for(100);
    await_sync(&mut world);
    [1, 2].into_iter().for_each(|node| clean(&mut world, node));
    assert_eq!([1, 2].map(|node| purged_below(&world, node)), [Offset(32); 2]);
    assert_eq!(finish(world).resets, 0);
}

#[test]
fn a_wiped_follower_copies_a_compacted_log_with_its_epochs_and_producers_and_can_lead() {
    for durability in [Durability::Fsync, Durability::Buffered] {
        let mut world = compacted(durability);
        for leader in [2, 1] {
            world.lead(leader, &NODES);
            delete(&mut world);
        }
        clean(&mut world, 1);
        copy_only_the_start(&mut world);
        world.network.break_connections(1, 3);
        await_sync(&mut world);
        let [leader, follower] = [0, 2].map(|index| world.nodes[index].log(0).unwrap());
        assert!(follower.segments().size() < world.nodes[1].log(0).unwrap().segments().size());
        assert_eq!(follower.epochs().entries(), leader.epochs().entries());
        world.lead(3, &NODES);
        write(&mut world, 1, Some(b"last"));
        assert_eq!(finish(world).resets, 0, "a copy from one leader continues after a lost connection");
    }
}

#[test]
fn a_new_follower_tells_its_readers_how_far_the_leader_had_replaced_records() {
    let mut world = compacted(Durability::Fsync);
    delete(&mut world);
    clean(&mut world, 1);
    copy_only_the_start(&mut world);
    await_sync(&mut world);
    let [leader, follower] = [0, 2].map(|index| world.nodes[index].log(0).unwrap().replaced_below());
    assert!(leader > Offset(30));
    assert!(follower >= leader, "a reader that stops at {follower:?} would miss the records that replace the gaps");
}

#[test]
fn a_follower_that_copied_a_value_starts_again_if_its_next_leader_has_removed_the_tombstone() {
    let mut world = compacted(Durability::Fsync);
    delete(&mut world);
    clean(&mut world, 2);
    copy_only_the_start(&mut world);
    world.network.cut(1, 3);
    world.lead(2, &[1, 2]);
    assert_eq!(finish(world).resets, 1);
}

#[test]
fn a_pass_that_removed_a_tombstone_is_not_swapped_in_after_a_replica_was_wiped() {
    let mut world = compacted(Durability::Fsync);
    delete(&mut world);
    while world.cleaners.result_on(1).is_none_or(|result| result.removed_below == Offset(0)) {
        world.run_for(50);
        cleaners::step(&mut world, 1, 0);
        assert!(world.now_ms < 10_000, "no pass removes the tombstone");
    }
    copy_only_the_start(&mut world);
    cleaners::step(&mut world, 1, 0);
    assert_eq!(finish(world).stale_plans, 1);
}

#[test]
fn a_swap_during_a_catch_up_does_not_interrupt_it() {
    let mut world = compacted(Durability::Fsync);
    delete(&mut world);
    while world.cleaners.result_on(1).is_none() {
        world.run_for(50);
        cleaners::step(&mut world, 1, 0);
    }
    copy_only_the_start(&mut world);
    cleaners::step(&mut world, 1, 0);
    let counts = finish(world);
    assert_eq!([counts.plain_swaps, counts.resets, counts.failed_sessions], [1, 0, 0]);
}

#[test]
fn a_follower_that_compacted_records_which_an_unclean_election_undid_copies_the_whole_log_again() {
    let mut world = compacted(Durability::Fsync);
    world.kill(3);
    world.set_isr(&[1, 2]);
    write(&mut world, DELETED_KEY, Some(b"lost"));
    clean(&mut world, 2);
    [1, 2].into_iter().for_each(|node| world.kill(node));
    world.start(3);
    world.lead_uncleanly(3);
    world.allow_loss();
    heal_and_audit(&mut world).unwrap();
    let (node, log) = (&world.nodes[1], world.nodes[1].log(0).unwrap());
    let first = &crate::testing::compacted::stored_batches(&node.disk, &node.harness, log).unwrap()[0];
    assert_eq!(first.rows.first().and_then(|row| row.value.as_deref()), Some(&b"old"[..]));
}

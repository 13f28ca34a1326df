//! What a throttle slows down, and what it must not. All times are simulated.

use super::*;
use crate::replication::LinkThrottle;

const RATE: u64 = 20_000;

/// Throttles partition 0 on the link from node 1 to node 3, or lifts the throttle.
fn throttle(world: &mut World, bytes_per_second: Option<u64>) {
    let partitions = [world.nodes[0].log(0).unwrap().id()].into_iter().collect();
    let throttle = bytes_per_second.map(|bytes_per_second| LinkThrottle { node: 3, shard: 0, bytes_per_second, partitions });
    let (process, _) = world.nodes[0].wake(world.now_ms);
    process.replicator.set_throttles(throttle.into_iter().collect());
}

/// Node 3 returns about 180,000 bytes behind in partition 0, and one batch behind in partition 1.
fn behind(bytes_per_second: u64) -> World {
    let mut plan = Plan::simple(1, Durability::Fsync);
    plan.partitions.push(plan.partitions[0]);
    let mut world = started(plan);
    world.kill(3);
    world.set_isr(&[1, 2]);
    produce(&mut world, 60, 3000);
    world.producers[2].push(1, 100, world.now_ms);
    await_acks(&mut world);
    throttle(&mut world, Some(bytes_per_second));
    world.start(3);
    world
}

fn has_caught_up(world: &World) -> bool {
    offsets(world, 3).log_end == offsets(world, 1).log_end
}

#[test]
fn a_follower_that_is_not_in_sync_is_copied_at_the_throttled_rate() {
    let mut world = behind(RATE);
    world.run_for(5000);
    let received = world.nodes[2].process.as_ref().unwrap().replicator.counters().received_size;
    assert!((4 * RATE..6 * RATE).contains(&received), "{received} bytes in five seconds");
    await_that(&mut world, 6000, "the follower catches up", has_caught_up);
    finish(world);
}

#[test]
fn a_throttle_holds_up_no_other_partition_and_lifting_it_takes_effect_at_once() {
    let mut world = behind(1);
    await_that(&mut world, 5000, "the other partition is copied", |world| world.nodes[2].log(1).unwrap().end() == Offset(1));
    world.run_for(10_000);
    assert!(!has_caught_up(&world));
    throttle(&mut world, None);
    await_that(&mut world, 2000, "the follower catches up", has_caught_up);
}

#[test]
fn an_in_sync_follower_is_never_throttled() {
    let mut world = three_nodes(Durability::Fsync);
    throttle(&mut world, Some(1));
    commit(&mut world, 20);
    assert!(has_caught_up(&world));
    assert_eq!(finish(world).isr_shrinks, 0);
}

//! Anomalies 16 and 17 with one faulty disk: it damages its journal or forgets synced writes when all nodes lose power.

use super::{await_acks, await_sync, await_that, commit, finish, offsets, produce, started};
use crate::storage::types::{Durability, Offset};
use crate::testing::cluster::audit::heal_and_audit;
use crate::testing::cluster::campaign::{run_changed_plan, run_seed};
use crate::testing::cluster::faulty_disks::{dropped_batches, roll_back, FAULTY_DISKS_FROM};
use crate::testing::cluster::plan::Plan;
use crate::testing::cluster::stats::Stats;
use crate::testing::cluster::world::World;

/// All nodes have lost power, and node 1 has forgotten the last five of six acknowledged batches. Only node 1 runs.
fn after_a_rollback(plan: Plan) -> World {
    let mut world = started(plan);
    world.node(1).remember_disk();
    commit(&mut world, 5);
    (1..=3).for_each(|node| world.cut_power(node));
    roll_back(&mut world, 1);
    (1..=3).rev().for_each(|node| world.controller.fence(node));
    world.start(1).unwrap();
    world
}

#[test]
fn a_replica_whose_disk_forgot_synced_batches_waits_for_a_second_log() {
    let mut world = after_a_rollback(Plan::simple(1, Durability::Fsync));
    world.run_for(10_000).unwrap();
    world.start(3).unwrap();
    await_that(&mut world, 1000, "node 1 has caught up", |world| offsets(world, 1).high_watermark == Offset(6));
    assert!(world.nodes.iter().all(|node| dropped_batches(node, 0).is_none()));
    finish(world);
}

#[test]
fn after_the_long_wait_it_is_elected_and_the_others_keep_what_it_lacks() {
    let mut world = after_a_rollback(Plan { recovery_timeout_ms: 500, ..Plan::simple(1, Durability::Fsync) });
    world.run_for(1000).unwrap();
    heal_and_audit(&mut world).unwrap();
    assert_eq!(world.stats.count("lost batches that were kept"), 10);
}

/// A known limit of comparing logs (docs/STATUS.md).
#[test]
fn a_rollback_that_brings_back_a_batch_of_a_higher_epoch_wins_the_election_and_the_others_keep_what_it_lacks() {
    let mut world = started(Plan::simple(1, Durability::Fsync));
    // Nodes 1 and 2 get one batch in epoch 0, and node 3 another in epoch 1.
    [(1, 3), (3, 1), (3, 2)].into_iter().for_each(|(from, to)| world.network.cut(from, to));
    world.producers[1].push(1, 100, world.now_ms);
    await_acks(&mut world);
    world.run_for(20).unwrap();
    world.controller.move_leader(0, 3);
    world.run_for(20).unwrap();
    produce(&mut world, 1, 100);
    await_that(&mut world, 1000, "node 3 has its batch", |world| offsets(world, 3).durable_end == Offset(2));
    world.producers[0].start_over();
    world.node(3).remember_disk();
    // Epoch 2 commits the first batch, and writes none of its own.
    world.controller.move_leader(0, 1);
    world.run_for(20).unwrap();
    world.network.heal(0.0);
    await_sync(&mut world);
    assert_eq!(world.models[0].high_watermark, Offset(2));
    (1..=3).for_each(|node| world.cut_power(node));
    roll_back(&mut world, 3);
    (1..=3).for_each(|node| world.controller.fence(node));
    heal_and_audit(&mut world).unwrap();
    assert_eq!(world.controller.stats.count("elections that a faulty disk won by its epoch"), 1);
    assert_eq!(dropped_batches(&world.nodes[0], 0), Some([(0, Offset(1))].into()));
}

fn seeds() -> impl Iterator<Item = u64> {
    (FAULTY_DISKS_FROM..).filter(|seed| seed % 5 < 2)
}

#[test]
fn a_controller_that_trusts_synced_replicas_fails_the_campaign() {
    let violation =
        seeds().take(20).find_map(|seed| run_changed_plan(seed, false, |plan| plan.trusts_synced_replicas = true).err());
    assert!(violation.as_ref().is_some_and(|violation| violation.contains("may be elected but")), "{violation:?}");
}

fn run_seeds(count: usize, expected: &[&str]) {
    let (mut total, mut violations) = (Stats::default(), Vec::new());
    for seed in seeds().take(count) {
        run_seed(seed, false).map_or_else(|violation| violations.push((seed, violation)), |stats| total.merge(&stats));
    }
    println!("{total}");
    assert_eq!(violations, []);
    expected.iter().for_each(|name| assert!(total.count(name) > 0, "no {name} in\n{total}"));
}

#[test]
fn one_faulty_disk_at_a_time_destroys_no_acknowledged_batch() {
    run_seeds(8, &["disks that were rolled back", "damaged journals", "starts with damage", "elections of the longest log"]);
}

mod long {
    #[test]
    fn one_faulty_disk_at_a_time_destroys_no_acknowledged_batch_in_two_hundred_seeds() {
        super::run_seeds(200, &["lost batches that were kept", "quarantined replicas", "elections after the long wait"]);
    }
}

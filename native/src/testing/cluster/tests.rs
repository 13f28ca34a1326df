//! A short slice of the campaign, and scenarios that each force one known way to lose data.

mod compaction;
mod damage;
mod faulty_disks;
mod follower_terms;
mod hostile_peers;
mod imports;
mod scenarios;
mod streaming;
mod throttling;

use super::audit::{heal_and_audit, is_in_sync};
use super::campaign::run_seed;
use super::plan::Plan;
use super::stats::Stats;
use super::world::World;
use crate::io::disk::sim::{Fault, FaultPlan, OpKind};
use crate::storage::replica::{LogOffsets, NodeId};
use crate::storage::types::{Durability, Offset};

const SLICE_SEEDS: u64 = 40;

#[test]
fn a_slice_of_the_campaign_violates_nothing_and_reaches_the_hard_cases() {
    let mut total = Stats::default();
    for seed in 1..=SLICE_SEEDS {
        total.merge(&run_seed(seed, false).unwrap_or_else(|violation| panic!("seed {seed}: {violation}")));
    }
    for name in
        ["truncations", "resets", "elections from the ELR", "acknowledged duplicates", "file reads for followers", "silent links"]
    {
        assert!(total.count(name) > 0, "no {name} in\n{total}");
    }
}

#[test]
fn committed_reads_equal_the_coordinators_decisions_after_failovers() {
    run_transactions(12);
}

mod long {
    #[test]
    fn committed_reads_equal_the_coordinators_decisions_in_two_hundred_seeds() {
        super::run_transactions(200);
    }
}

fn run_transactions(seeds_count: usize) {
    let mut total = Stats::default();
    for seed in (super::transactor::TRANSACTIONS_FROM..).step_by(2).take(seeds_count) {
        total.merge(&run_seed(seed, false).unwrap_or_else(|violation| panic!("seed {seed}: {violation}")));
    }
    for name in ["committed transactions", "aborted transactions", "truncations", "resets"] {
        assert!(total.count(name) > 0, "no {name} in\n{total}");
    }
}

#[test]
fn a_seed_replays_exactly() {
    let runs = [101, 101, 102].map(|seed| run_seed(seed, false).unwrap());
    assert_eq!(runs[0], runs[1]);
    assert_ne!(runs[0].trace_hash, runs[2].trace_hash);
}

/// A cluster in which every replica is in sync and has one batch.
fn started(plan: Plan) -> World {
    let mut world = World::new(plan).unwrap();
    commit(&mut world, 1);
    await_sync(&mut world);
    world
}

fn three_nodes(durability: Durability) -> World {
    started(Plan::simple(1, durability))
}

fn await_that(world: &mut World, within_ms: u64, what: &str, is_done: impl Fn(&World) -> bool) {
    assert!(world.run_until(within_ms, is_done).unwrap(), "waited in vain until {what}");
}

fn await_sync(world: &mut World) {
    await_that(world, 20_000, "all replicas are in sync", |world| (0..world.models.len()).all(|index| is_in_sync(world, index)));
}

/// Queues one-record batches for partition 0, with acks=all.
fn produce(world: &mut World, count: usize, size: usize) {
    (0..count).for_each(|_| world.producers[0].push(1, size, world.now_ms));
}

fn commit(world: &mut World, count: usize) {
    produce(world, count, 100);
    await_acks(world);
}

fn await_acks(world: &mut World) {
    await_that(world, 20_000, "the batches are acknowledged", |world| world.producers.iter().all(|producer| producer.is_idle()));
}

fn offsets(world: &World, node: NodeId) -> LogOffsets {
    world.nodes[node as usize - 1].log(0).map(|log| log.offsets()).unwrap_or_default()
}

/// Makes the node's syncs take minutes. They must end some time, because a store that is dropped waits for them.
fn stall_syncs(world: &mut World, node: NodeId) {
    world.node(node).disk.set_faults(FaultPlan::new().chance(OpKind::Sync, "", 0.999_99, Fault::Late));
}

fn isolate(world: &mut World, node: NodeId) {
    (1..=3).flat_map(|other| [(node, other), (other, node)]).for_each(|(from, to)| world.network.cut(from, to));
    world.node(node).is_cut_from_controller = true;
}

/// Audits the cluster, in which no election may have been allowed to lose records, and returns what happened in it.
fn finish(mut world: World) -> Stats {
    heal_and_audit(&mut world).unwrap();
    assert!(!world.models[0].has_lost_records() && world.models[0].high_watermark > Offset(0));
    world.nodes.iter().for_each(|node| node.count(&mut world.stats));
    world.stats.merge(&world.controller.stats);
    world.stats
}

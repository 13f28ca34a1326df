//! The steps that the tests share. They act on partition 0.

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
use super::world::World;
use super::{BATCH_SIZE_MAX, Counts, NODES, Plan, partition_id, pick};
use crate::io::disk::sim::{Fault, FaultPlan, OpKind};
use crate::storage::replica::{LogOffsets, NodeId};
use crate::storage::types::{Durability, Offset};

/// A cluster in which every replica is in sync and has one batch.
fn started(plan: Plan) -> World {
    let mut world = World::new(plan);
    commit(&mut world, 1);
    await_sync(&mut world);
    world
}

fn three_nodes(durability: Durability) -> World {
    started(Plan::simple(1, durability))
}

fn await_that(world: &mut World, within_ms: u64, what: &str, is_done: impl Fn(&World) -> bool) {
    assert!(world.run_until(within_ms, is_done), "waited in vain until {what}");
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
    world.node(node).is_cut_from_metadata = true;
}

/// Wipes node 3 and starts it again, outside the ISR.
fn restart_node_3_empty(world: &mut World) {
    world.wipe(3);
    world.set_isr(&[1, 2]);
    world.run_for(10);
    world.start(3);
}

/// Takes a node out of the ISR unless it is the last member, for tests that stop nodes at random. If the node is the leader, the
/// first other member takes over.
fn leave_isr(world: &mut World, node: NodeId) {
    let others: Vec<NodeId> = world.role().isr.iter().copied().filter(|member| *member != node).collect();
    match others.first() {
        Some(&first) if world.role().leader == node => world.lead(first, &others),
        Some(_) => world.set_isr(&others),
        None => {}
    }
}

/// Audits the cluster, which must not have been allowed to lose records, and returns what happened in it.
fn finish(mut world: World) -> Counts {
    heal_and_audit(&mut world).unwrap();
    assert!(!world.models[0].has_lost_records() && world.models[0].high_watermark > Offset(0));
    world.nodes.iter().for_each(|node| node.count(&mut world.counts));
    world.counts
}

#[test]
#[should_panic(expected = "may be elected but")]
fn the_checks_fail_when_a_test_leaves_a_wiped_replica_in_the_isr() {
    let mut world = three_nodes(Durability::Fsync);
    world.wipe(3);
    world.start(3);
    world.run_for(100);
}

//! Anomalies 17 and 18 in a cluster: segments lose bits and their ends while producers write, consumers read, leaders move,
//! nodes lose power and wiped nodes are refilled. A consumer validates every batch, and the audit compares all replicas' files.

use super::*;
use crate::storage::Store;
use crate::storage::log::segment::DataPaths;
use crate::storage::repair::{RepairOutcome, ScrubCursor};
use crate::storage::types::RequestId;
use std::collections::BTreeSet;

const STEP_SIZE: usize = 2 << 10;

/// The hard cases that the seeds have reached.
type Reached = BTreeSet<&'static str>;

/// Runs a step while the cluster keeps working. Sometimes the node loses power before the step has ended.
fn step(world: &mut World, reached: &mut Reached, node: NodeId, start: impl FnOnce(&mut Store, u32, RequestId)) -> RepairOutcome {
    let now_ms = world.now_ms;
    let Some((store, handle)) = world.node(node).store_for(0, now_ms) else { return RepairOutcome::Unavailable };
    start(store, handle, RequestId(0));
    loop {
        world.run_for(1);
        if world.random.below(400) == 0 {
            reached.insert("power cuts during a step");
            world.cut_power(node);
            leave_isr(world, node);
            world.start(node);
            return RepairOutcome::Unavailable;
        }
        let now_ms = world.now_ms;
        let (store, _) = world.node(node).store_for(0, now_ms).unwrap();
        if let Some((_, outcome)) = store.take_repair_notices().outcomes.pop() {
            return outcome;
        }
    }
}

/// Scrubs the replica and patches it from the others, as ts/broker/repair does. Returns true if it was intact throughout.
fn scrub_and_repair(world: &mut World, reached: &mut Reached, node: NodeId) -> bool {
    let (mut next, mut is_intact) = (Some(ScrubCursor::default()), true);
    while let Some(from) = next {
        let RepairOutcome::Checked(checked) =
            step(world, reached, node, |store, handle, id| store.check_segment(handle, id, from, STEP_SIZE))
        else {
            return false;
        };
        next = checked.next;
        let Some((at, _)) = checked.damage else { continue };
        is_intact = false;
        for other in (1..=3).filter(|other| *other != node) {
            let copied = step(world, reached, other, |store, handle, id| store.copy_batches(handle, id, at.offset, STEP_SIZE));
            let RepairOutcome::Copied(copies) = copied else { continue };
            if let RepairOutcome::Patched(1..) =
                step(world, reached, node, |store, handle, id| store.patch_segment(handle, id, at, copies))
            {
                reached.insert("patches");
                next = Some(at);
                break;
            }
        }
    }
    is_intact
}

/// Flips a bit in a segment, or cuts its end off, with the node running or stopped.
fn damage(world: &mut World, reached: &mut Reached, id: NodeId) {
    let (node, random) = (&mut world.nodes[id as usize - 1], &mut world.random);
    let segments: Vec<_> = node.log(0).unwrap().segments().iter().filter(|segment| segment.size > 0).copied().collect();
    let segment = pick(random, &segments);
    let path = DataPaths::new(&node.harness.data).log(&partition_id(0), segment.name());
    let Some(size) = node.disk.file(&path).map(|bytes| bytes.len() as u64).filter(|size| *size > 0) else { return };
    let (position, bit, disk) = (random.below(size), random.below(8) as u8, node.disk.clone());
    let (is_flip, is_stopped) = (random.coin(), random.coin());
    node.is_damaged = true;
    if is_stopped {
        world.kill(id);
        leave_isr(world, id);
    }
    if is_flip {
        disk.flip_bit(&path, position, bit);
    } else {
        disk.set_file_size(&path, position);
    }
    reached.insert(if is_flip { "flipped bits" } else { "truncated files" });
    world.start(id);
}

fn run(seed: u64, reached: &mut Reached) {
    let mut plan = Plan::simple(seed, Durability::Fsync);
    plan.store.checkpoint_age_max_ms = 500;
    let mut world = started(plan);
    for _ in 0..3 {
        commit(&mut world, 40);
        await_sync(&mut world);
        // Recovery learns from a checkpoint that a partition has other replicas.
        world.run_for(1000);
        // One node stays intact. Of the others, one is damaged, and the other is either damaged or wiped.
        let first = world.random.between(1, 3) as NodeId;
        let second = first % 3 + 1;
        (0..world.random.between(1, 3)).for_each(|_| damage(&mut world, reached, first));
        await_sync(&mut world);
        world.lead(first, &NODES);
        world.run_for(50);
        if world.random.coin() {
            damage(&mut world, reached, second);
        } else {
            world.wipe(second);
            leave_isr(&mut world, second);
            world.start(second);
        }
        for _ in 0..5 {
            produce(&mut world, 2, 100);
            world.run_for(20);
            world.consume(world.role().leader, 0);
        }
        let is_repaired = (0..50).any(|_| {
            produce(&mut world, 1, 100);
            world.run_for(100);
            [first, second].map(|node| scrub_and_repair(&mut world, reached, node)) == [true; 2]
        });
        assert!(is_repaired, "seed {seed}: damage remains");
        await_acks(&mut world);
    }
    let counts = finish(world);
    reached.extend((counts.sessions_that_met_damage > 0).then_some("sessions that met damage"));
    reached.extend((counts.consumed_batches > 0).then_some("consumed batches"));
}

fn run_seeds(count: u64) {
    let mut reached = Reached::new();
    for seed in 1..=count {
        println!("seed {seed}");
        run(seed, &mut reached);
    }
    for name in
        ["flipped bits", "truncated files", "patches", "sessions that met damage", "power cuts during a step", "consumed batches"]
    {
        assert!(reached.contains(name), "no {name} in {reached:?}");
    }
}

#[test]
fn anomalies_17_and_18_damage_is_neither_served_nor_replicated_and_is_repaired() {
    run_seeds(4);
}

mod long {
    #[test]
    fn damage_is_repaired_in_three_hundred_seeds() {
        super::run_seeds(300);
    }
}

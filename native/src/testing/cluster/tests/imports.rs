//! Imported gaps across failovers (durability.md rule 48). Unlike the gaps of compaction, they can lie above the high watermark.

use super::*;
use crate::io::AlignedBuffer;
use crate::protocol::records::build::BatchBuilder;
use crate::storage::log::leader_epochs::READ_ONLY_EPOCH_BIT;
use crate::storage::log::partition::AppendOrigin;
use crate::storage::types::{Acks, BatchOffsets, RequestId};
use crate::testing::cluster::audit::{heal, stored_batches};

fn read_only(seed: u64) -> World {
    let mut world = World::new(Plan::simple(seed, Durability::Fsync));
    world.assign(|role| role.leader_epoch = READ_ONLY_EPOCH_BIT);
    await_sync(&mut world);
    world
}

/// Imports one batch after each gap, at the end of the node's log.
fn import(world: &mut World, node: NodeId, gaps: &[u64]) {
    let (number, now_ms, expected_end) = (world.next_number(), world.now_ms, offsets(world, node).log_end);
    let (mut bytes, mut end) = (Vec::new(), expected_end);
    for gap in gaps {
        bytes.extend(BatchBuilder::new().base_offset((end + *gap).signed()).value(&number.to_le_bytes().repeat(40)).finish());
        end = end + *gap + 1;
    }
    let mut buffer = AlignedBuffer::new(bytes.len());
    buffer.bytes_mut()[..bytes.len()].copy_from_slice(&bytes);
    let Some((store, handle)) = world.node(node).store_for(0, now_ms) else { return };
    store.append(handle, RequestId(number), buffer.io_slice(0, bytes.len()), AppendOrigin::Import { expected_end }, Acks::All);
}

/// Heals the cluster, checks that all replicas hold the same batches including the acknowledged ones, and returns the offsets
/// of those with records.
fn audit(world: &mut World) -> Vec<u64> {
    heal(world);
    world.run_for(100);
    await_sync(world);
    await_that(world, 60_000, "the batches are written", |world| world.nodes.iter().all(|node| node.log(0).unwrap().is_idle()));
    let start = (1..=3).map(|node| offsets(world, node).log_start).max().unwrap();
    let logs: Vec<_> = world.nodes.iter().map(|node| stored_batches(node, 0, start).unwrap()).collect();
    assert!(logs.iter().all(|log| *log == logs[0]), "the replicas differ");
    assert!(!world.models[0].has_lost_records());
    for (base, batch) in world.models[0].committed.range(start..) {
        assert!(logs[0].iter().any(|(header, _)| (header.base(), header.crc) == (*base, batch.crc)), "{base} is lost");
    }
    logs[0].iter().filter(|(header, _)| header.records_count > 0).map(|(header, _)| header.base().0).collect()
}

/// A cluster in which offset 0 is committed.
fn with_one_batch() -> World {
    let mut world = read_only(1);
    import(&mut world, 1, &[0]);
    world.run_for(200);
    world
}

#[test]
fn a_former_leader_drops_its_uncommitted_records_from_a_gap_that_its_successor_imported() {
    let mut world = with_one_batch();
    isolate(&mut world, 1);
    import(&mut world, 1, &[0; 8]);
    world.run_for(200);
    world.lead(2, &NODES);
    world.run_for(200);
    import(&mut world, 2, &[4]);
    world.run_for(200);
    assert_eq!(audit(&mut world), [0, 5]);
}

#[test]
fn an_in_sync_follower_keeps_its_log_when_a_new_leader_has_a_gap_beyond_it() {
    let mut world = with_one_batch();
    world.network.cut(1, 3);
    import(&mut world, 1, &[4]);
    world.run_for(200);
    world.lead(2, &NODES);
    world.run_for(200);
    assert_eq!(audit(&mut world), [0, 5]);
}

#[test]
fn a_follower_truncates_an_uncommitted_gap_and_keeps_the_rest() {
    let mut world = with_one_batch();
    world.network.cut(1, 3);
    import(&mut world, 1, &[4, 1 << 40]);
    world.run_for(200);
    world.lead(3, &NODES);
    world.run_for(200);
    assert_eq!(audit(&mut world), [0]);
}

fn random_step(world: &mut World) {
    let node = world.random.between(1, 3) as NodeId;
    match world.random.below(16) {
        0 | 1 => {
            [World::kill, World::cut_power][usize::from(world.random.coin())](world, node);
            leave_isr(world, node);
        }
        2 => world.network.cut(node, node % 3 + 1),
        3 | 4 if world.role().isr.contains(&node) => world.lead(node, &world.role().isr.clone()),
        3..=7 => heal(world),
        8 => world.consume(node, 0),
        9 => {
            let to = world.random.between(0, offsets(world, node).high_watermark.0);
            world.delete_records(node, 0, Offset(to));
        }
        _ => {
            let gaps: Vec<_> =
                (0..world.random.between(1, 6)).map(|_| pick(&mut world.random, &[0, 0, 0, 1, 7, 1 << 33])).collect();
            let leader = world.role().leader;
            import(world, leader, &gaps);
        }
    }
    let duration_ms = pick(&mut world.random, &[1, 2, 5, 20, 300]);
    world.run_for(duration_ms);
}

fn run_random_faults(seeds_count: u64) {
    let mut committed_count = 0;
    for seed in 1..=seeds_count {
        println!("seed {seed}");
        let mut world = read_only(seed);
        (0..120).for_each(|_| random_step(&mut world));
        audit(&mut world);
        committed_count += world.models[0].committed.len() as u64;
    }
    assert!(committed_count > seeds_count);
}

#[test]
fn replicas_agree_on_imports_through_random_faults() {
    run_random_faults(8);
}

mod long {
    #[test]
    fn replicas_agree_on_imports_in_a_hundred_seeds() {
        super::run_random_faults(100);
    }
}

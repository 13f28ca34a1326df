//! Ends a test: heals every fault, waits for progress, and compares the replicas' files with each other and with the model.

use super::model::KnownBatch;
use super::node::Node;
use super::world::World;
use super::{NODES, cleaners, partition_id};
use crate::io::disk::sim::FaultPlan;
use crate::protocol::records::batch::{BatchHeader, BatchRules, split_batches, validate};
use crate::storage::log::partition::Partition;
use crate::storage::log::segment::DataPaths;
use crate::storage::types::{BatchOffsets, Offset};
use std::collections::{BTreeMap, BTreeSet};

/// How long a healed cluster may take. It covers a silent link and a producer's timeout.
const RECOVERY_MS: u64 = 30_000;

/// Heals the cluster, and checks that it makes progress and has kept its promises.
pub fn heal_and_audit(world: &mut World) -> Result<(), String> {
    heal(world);
    settle(world, "after healing")?;
    // A producer may give up its first batch, if the partition has forgotten it.
    for _ in 0..2 {
        world.producers.iter_mut().step_by(2).for_each(|producer| producer.push_record(0, Some(b"last"), world.now_ms));
        settle(world, "with a last batch")?;
    }
    world.nodes.iter_mut().for_each(|node| node.wake(world.now_ms).0.running.store.flush_all());
    let is_written =
        |world: &World, partition| logs(world, partition).all(|(_, log)| log.positions().written().offset == log.end());
    let has_flushed = world.run_until(RECOVERY_MS, |world| (0..world.models.len()).all(|partition| is_written(world, partition)));
    assert!(has_flushed, "the stores did not write their batches");
    (0..world.models.len()).try_for_each(|partition| {
        if world.plan.is_compacted { cleaners::audit(world, partition) } else { audit(world, partition) }
            .and_then(|()| check_dropped(world, partition))
            .map_err(|error| format!("partition {partition}: {error}"))
    })
}

/// Ends all faults and starts all nodes. The leader stays the same, and brings the others back into the ISR.
pub fn heal(world: &mut World) {
    world.network.heal();
    let now_ms = world.now_ms;
    for id in NODES {
        let node = world.node(id);
        (node.paused_until_ms, node.is_cut_from_metadata) = (0, false);
        node.disk.set_faults(FaultPlan::new());
        world.start(id);
        world.unfence(id);
        world.node(id).pause_following(false, now_ms);
    }
}

fn logs(world: &World, partition: usize) -> impl Iterator<Item = (&Node, &Partition)> {
    world.nodes.iter().filter_map(move |node| Some((node, node.log(partition)?)))
}

/// Whether the ISR is full, and every replica has all records and knows the leader's offsets.
pub fn is_in_sync(world: &World, partition: usize) -> bool {
    let role = &world.metadata.roles[partition];
    let leader = (role.isr.len() == role.replicas.len()).then(|| world.nodes[role.leader as usize - 1].log(partition));
    let Some(leader) = leader.flatten() else { return false };
    let in_sync = logs(world, partition).filter(|(_, log)| {
        let has_offsets =
            (log.end(), log.high_watermark()) == (leader.end(), leader.end()) && log.log_start() >= leader.log_start();
        has_offsets && log.leader_epoch() == role.leader_epoch && !log.lifecycle().is_paused()
    });
    in_sync.count() == role.replicas.len()
}

fn settle(world: &mut World, when: &str) -> Result<(), String> {
    let is_settled = |world: &World| {
        world.producers.iter().all(|producer| producer.is_idle()) && (0..world.models.len()).all(|index| is_in_sync(world, index))
    };
    if world.run_until(RECOVERY_MS, is_settled) {
        return Ok(());
    }
    let describe = |partition: usize| {
        let replicas: Vec<_> =
            logs(world, partition).map(|(node, log)| (node.id, log.offsets(), log.epochs().entries())).collect();
        format!("\n  {:?}\n  {replicas:?}", world.metadata.roles[partition])
    };
    let stuck: String = (0..world.models.len()).filter(|partition| !is_in_sync(world, *partition)).map(describe).collect();
    Err(format!("no progress {when}{stuck}"))
}

/// The batches in a replica's segment files that hold records from `from` on.
pub fn stored_batches(node: &Node, partition: usize, from: Offset) -> Result<Vec<(BatchHeader, Vec<u8>)>, String> {
    let (paths, mut batches) = (DataPaths::new(&node.harness.data), Vec::new());
    for segment in node.log(partition).into_iter().flat_map(|log| log.segments().iter()).filter(|segment| segment.size > 0) {
        let file = node.disk.file(&paths.log(&partition_id(partition), segment.name())).ok_or("a segment file is missing")?;
        for batch in split_batches(&file[..segment.size as usize]) {
            let parsed = batch.and_then(|batch| Ok((validate(batch, &BatchRules::replica())?, batch.to_vec())));
            batches.push(parsed.map_err(|error| format!("node {} stores an invalid batch: {error:?}", node.id))?);
        }
    }
    batches.retain(|(header, _)| header.next() > from);
    Ok(batches)
}

fn audit(world: &World, partition: usize) -> Result<(), String> {
    let (longest, log) = logs(world, partition).min_by_key(|(_, log)| log.log_start()).expect("the partition has replicas");
    let batches = stored_batches(longest, partition, log.log_start())?;
    for (node, other) in logs(world, partition) {
        let skipped = batches.partition_point(|(header, _)| header.next() <= other.log_start());
        if stored_batches(node, partition, other.log_start())? != batches[skipped..] {
            return Err(format!("the logs of nodes {} and {} differ", longest.id, node.id));
        }
    }
    let mut next = batches.first().map_or(log.log_start(), |(first, _)| first.base().min(log.log_start()));
    let mut stored = BTreeMap::new();
    for (header, _) in &batches {
        if std::mem::replace(&mut next, header.next()) != header.base() {
            return Err(format!("the log has a hole before offset {}", header.base()));
        }
        stored.insert(header.base(), KnownBatch { next, crc: header.crc });
    }
    let model = &world.models[partition];
    match model.committed.iter().find(|(base, batch)| batch.next > log.log_start() && stored.get(base) != Some(batch)) {
        Some((base, batch)) => Err(format!("the committed {batch:?} at {base} is lost; the log has {:?}", stored.get(base))),
        None if next != log.end() => Err(format!("the files end at {next} and the log at {}", log.end())),
        None => check_sequences(&batches, model.is_complete()),
    }
}

/// The leader epoch and base offset of the batches in the node's files of dropped records. `None` if it has no such file.
pub fn dropped_batches(node: &Node, partition: usize) -> Option<BTreeSet<(i32, Offset)>> {
    let prefix = DataPaths::new(&node.harness.data).dropped().join(format!("{}.", partition_id(partition).directory()));
    let is_wanted = |path: &str| path.starts_with(&*prefix.to_string_lossy()) && path.ends_with(".log");
    let files: Vec<_> = node.disk.files().into_iter().filter(|(path, _)| is_wanted(&path.to_string_lossy())).collect();
    let headers =
        files.iter().flat_map(|(_, bytes)| split_batches(bytes).map_while(|batch| BatchHeader::parse(batch.ok()?).ok()));
    (!files.is_empty()).then(|| headers.map(|header| (header.leader_epoch, header.base())).collect())
}

/// Checks that only an unclean election makes a replica keep dropped records (durability.md rule 49).
fn check_dropped(world: &World, partition: usize) -> Result<(), String> {
    match world.nodes.iter().find_map(|node| Some((node.id, dropped_batches(node, partition)?))) {
        Some((id, dropped)) if world.metadata.roles[partition].unclean_epoch < 0 => {
            Err(format!("node {id} has kept {dropped:?}, although no election was unclean"))
        }
        _ => Ok(()),
    }
}

/// Checks that each producer's batches are stored once and in order.
fn check_sequences(batches: &[(BatchHeader, Vec<u8>)], is_complete: bool) -> Result<(), String> {
    let mut sequences = BTreeMap::new();
    for (BatchHeader { producer_id, base_sequence, records_count, base_offset, .. }, _) in batches {
        // Producers with even ids use acks=all, so none of their batches is lost.
        let first = (is_complete && producer_id % 2 == 0).then_some(0);
        let expected = sequences.insert(*producer_id, base_sequence + records_count).or(first);
        if expected.is_some_and(|expected| expected != *base_sequence) {
            return Err(format!("producer {producer_id} has sequence {base_sequence} at {base_offset}, not {expected:?}"));
        }
    }
    Ok(())
}

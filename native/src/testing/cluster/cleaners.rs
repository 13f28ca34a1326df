//! Compaction on the simulated nodes. A test says when a replica runs the shipped cleaner, and when it swaps the result in.

use super::world::World;
use crate::storage::cleaning::{CleaningPlan, CleaningResult};
use crate::storage::replica::NodeId;
use crate::storage::types::Offset;
use crate::testing::cleaner::decode;
use crate::testing::compacted::{History, run_cleaner, stored_batches};
use std::collections::BTreeMap;

#[derive(Default)]
pub struct Cleaners {
    /// By node, run of that node, and partition: the passes whose files are written.
    passes: BTreeMap<(NodeId, u64, usize), (CleaningPlan, Option<CleaningResult>)>,
    histories: BTreeMap<usize, History>,
}

impl Cleaners {
    /// The result of the pass that waits to be swapped in on this node.
    pub fn result_on(&self, id: NodeId) -> Option<&CleaningResult> {
        self.passes.iter().find(|((node, ..), _)| *node == id).and_then(|(_, (_, result))| result.as_ref())
    }
}

/// Runs a pass on this replica, or swaps in the one that ran before.
pub fn step(world: &mut World, id: NodeId, partition: usize) {
    let (node, now_ms) = (&mut world.nodes[id as usize - 1], world.now_ms);
    let key = (id, node.harness.run_count, partition);
    let Some((store, handle)) = node.store_for(partition, now_ms) else { return };
    if let Some((plan, result)) = world.cleaners.passes.remove(&key) {
        let Some(result) = result else {
            store.discard_cleaning(handle, &plan);
            return;
        };
        let is_swapped = store.swap_cleaned(handle, &plan, &result);
        world.counts.plain_swaps += u64::from(is_swapped && result.removed_below == Offset(0));
        world.counts.stale_plans += u64::from(!is_swapped);
        return;
    }
    let is_due = store.dirty_logs().iter().any(|log| log.handle == handle && log.is_due);
    let Some(plan) = is_due.then(|| store.plan_cleaning(handle)).flatten() else { return };
    for segment in plan.segments.iter().filter(|_| !world.models[partition].has_lost_records()) {
        let batches = node.disk.file(&segment.path).and_then(|file| decode(file.get(..segment.size as usize)?));
        world.cleaners.histories.entry(partition).or_default().observe(&batches.expect("a valid segment")).unwrap();
    }
    let result = run_cleaner(&node.harness, &plan, 1 << 12);
    world.cleaners.passes.insert(key, (plan, result));
}

/// Checks every replica of a compacted partition against the log as it was appended. Their files may differ.
pub fn audit(world: &mut World, partition: usize) -> Result<(), String> {
    let (model, history) = (&world.models[partition], world.cleaners.histories.entry(partition).or_default());
    let replicas = world.nodes.iter().filter_map(|node| Some((node, node.log(partition)?))).filter(|_| !model.has_lost_records());
    let mut log_start = Offset::MAX;
    for (node, log) in replicas {
        let stored = stored_batches(&node.disk, &node.harness, log)?;
        history.check(&node.harness, log, &stored).map_err(|violation| format!("node {}: {violation}", node.id))?;
        log_start = log_start.min(log.log_start());
    }
    let mut committed = model.committed.iter().filter(|(_, batch)| batch.next > log_start);
    match committed.find(|(base, batch)| history.crc_at(**base) != Some(batch.crc)) {
        Some((base, batch)) => Err(format!("the committed {batch:?} at {base} is lost")),
        None => Ok(()),
    }
}

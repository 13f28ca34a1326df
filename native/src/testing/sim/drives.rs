//! Simulates a node with several drives, whose partitions keep moving between them (durability.md rule 55).
//!
//! Each drive is a data directory with its own shards and its own `Workload`. The steps of a move are those of
//! ts/cluster/publisher/drive-mover.ts and ts/broker/drives/replica-copy.ts, and all workloads continue between them. The
//! metadata is modelled by which workload has the partition's model. The drives share one simulated disk, and so lose power
//! together.

use super::audit::Shutdown;
use super::harness::{Harness, Node};
use super::roles::LeaderEpochs;
use super::scale::Scale;
use super::workload::{DRIVE_REQUEST_ID, Workload, WorkloadOptions};
use crate::io::disk::sim::{Fault, FaultPlan, OpKind, Random, SimDisk};
use crate::io::disk::task::block_on;
use crate::io::{IoError, IoResult, Op, OpenMode};
use crate::storage::log::segment::{ARRIVING_MARKER, DataPaths};
use crate::storage::log::transactions::aborted::SpillLimits;
use crate::storage::types::PartitionId;
use crate::storage::{Handover, HandoverStep, PartitionOp, Store};

/// How often a seed reached the states that the scenario is meant to test.
#[derive(Clone, Copy, Debug, Default)]
pub struct DriveStats {
    pub moves: u64,
    /// Starts that found a copy with the file `arriving`.
    pub unfinished_copies: u64,
    /// Starts that found a complete copy on a drive that the metadata does not name.
    pub surplus_copies: u64,
    pub failed_drives: u64,
}

struct Drive {
    harness: Harness,
    workload: Workload,
}

/// The reason why a step of a move has not completed.
enum Stop {
    Crashed,
    DriveFailed,
    Violation(String),
}

impl From<String> for Stop {
    fn from(violation: String) -> Self {
        Self::Violation(violation)
    }
}

struct Simulation {
    disk: SimDisk,
    random: Random,
    drives: Vec<Drive>,
    /// The running shards of each drive. Empty while the node is down.
    nodes: Vec<Node>,
    /// The process is killed after this many more rounds.
    rounds_left: u64,
    /// The drive that fails in this run, and the value of `rounds_left` at which it does.
    failure: Option<(usize, u64)>,
    copies_count: u64,
    stats: DriveStats,
}

/// Runs one seed: several runs of a node, each ended by a kill, or by a power loss at a random I/O boundary.
///
/// # Errors
/// A description of the violated guarantee.
pub fn run_seed(seed: u64) -> Result<DriveStats, String> {
    let mut simulation = Simulation::new(seed);
    let mut shutdown = Shutdown::Closed;
    for run in 0..simulation.random.between(3, 6) {
        let ended = simulation.start(shutdown).and_then(|()| simulation.run());
        shutdown = ended.map_err(|violation| format!("run {run} after {shutdown:?}: {violation}"))?;
    }
    simulation.start(shutdown).map_err(|violation| format!("last start after {shutdown:?}: {violation}"))?;
    Ok(simulation.stats)
}

impl Simulation {
    fn new(seed: u64) -> Self {
        let (disk, mut random) = (SimDisk::seeded(seed), Random::new(seed));
        let scale = if seed.is_multiple_of(4) { Scale::Dense } else { Scale::Small };
        let options = WorkloadOptions { scale, has_transactions: seed % 2 == 1, has_deletes: false, ..Default::default() };
        let leader_epochs = LeaderEpochs::default();
        let drive = |index| {
            let mut harness = Harness::on_sim_disk(&disk, scale.config());
            (harness.data, harness.ring_capacity) = (format!("/drive{index}").into(), scale.ring_capacity());
            harness.config.aborted_spill = SpillLimits { count_min: 2, pages_max: 3 };
            disk.put_dir(&harness.data);
            harness.leader_epochs = leader_epochs.clone();
            let mut workload = Workload::new(seed << 2 | index, options);
            workload.has_other_drives = true;
            Drive { harness, workload }
        };
        let mut drives: Vec<Drive> = (0..random.between(2, 3)).map(drive).collect();
        // All partitions begin on the first drive, and every drive knows all topics.
        let Drive { harness, workload } = &mut drives[0];
        workload.add_partitions(harness, random.between(3, 5) as u32);
        let catalog = harness.catalog.clone();
        drives.iter_mut().for_each(|drive| drive.harness.catalog = catalog.clone());
        let stats = DriveStats::default();
        Self { disk, random, drives, nodes: Vec::new(), rounds_left: 0, failure: None, copies_count: 0, stats }
    }

    fn ids(&self) -> Vec<(usize, PartitionId)> {
        let drives = self.drives.iter().enumerate();
        drives.flat_map(|(at, drive)| drive.workload.models.keys().map(move |id| (at, *id))).collect()
    }

    fn paths(&self, drive: usize) -> DataPaths {
        DataPaths::new(&self.drives[drive].harness.data)
    }

    fn store(&mut self, drive: usize, shard: usize) -> &mut Store {
        &mut self.nodes[drive].shards[shard].store
    }

    /// Recovers every drive, audits it, and starts to delete the copies that the metadata gives to another drive.
    fn start(&mut self, mut shutdown: Shutdown) -> Result<(), String> {
        let places = (0..self.drives.len()).flat_map(|drive| self.ids().into_iter().map(move |(owner, id)| (drive, owner, id)));
        let places: Vec<(usize, usize, PartitionId)> = places.collect();
        let is_unfinished = |simulation: &Self, &(drive, _, id): &(usize, usize, PartitionId)| {
            simulation.disk.file(&simulation.paths(drive).partition(&id).join(ARRIVING_MARKER)).is_some()
        };
        self.stats.unfinished_copies += places.iter().filter(|place| is_unfinished(self, place)).count() as u64;
        if self.random.below(3) == 0 {
            self.disk.crash_after(self.random.below(240));
        }
        while let Err(error) = self.open_drives() {
            if self.disk.has_power() {
                return Err(error);
            }
            shutdown = self.crash(Shutdown::PowerLost);
        }
        self.disk.crash_never();
        if let Some((drive, _, id)) = places.iter().find(|place| is_unfinished(self, place)) {
            return Err(format!("drive {drive} has kept an unfinished copy of {id:?}"));
        }
        for (at, (Drive { harness, workload }, node)) in self.drives.iter_mut().zip(&mut self.nodes).enumerate() {
            workload.audit_after_open(shutdown, harness, node).map_err(|violation| format!("drive {at}: {violation}"))?;
        }
        for (drive, _, id) in places.into_iter().filter(|(drive, owner, _)| drive != owner) {
            self.stats.surplus_copies += u64::from(self.delete(drive, id));
        }
        Ok(())
    }

    fn open_drives(&mut self) -> Result<(), String> {
        for (at, Drive { harness, .. }) in self.drives.iter_mut().enumerate() {
            harness.shards = self.random.between(1, 2) as u32;
            self.nodes.push(harness.open_node().map_err(|error| format!("recovery of drive {at} failed: {error:?}"))?);
        }
        self.disk.has_power().then_some(()).ok_or("the power was lost".into())
    }

    fn crash(&mut self, shutdown: Shutdown) -> Shutdown {
        match shutdown {
            Shutdown::Killed => self.disk.kill(),
            _ => self.disk.cut_power(),
        }
        self.nodes.clear();
        self.disk.crash_never();
        self.disk.set_faults(FaultPlan::new());
        if shutdown != Shutdown::Killed {
            self.disk.restart(self.random.number());
        }
        shutdown
    }

    /// Moves partitions until the node crashes. In one run of three, a drive fails first.
    fn run(&mut self) -> Result<Shutdown, String> {
        self.rounds_left = self.random.between(20, 400);
        let failure = (self.random.below(self.drives.len() as u64) as usize, self.random.between(1, self.rounds_left));
        self.failure = (self.random.below(3) == 0).then_some(failure);
        if self.failure.is_none() {
            self.disk.crash_after(self.random.between(1, 2500));
        }
        loop {
            match self.round().and_then(|()| self.move_random_partition()) {
                Ok(()) | Err(Stop::DriveFailed) => {}
                Err(Stop::Crashed) => break,
                Err(Stop::Violation(violation)) => return Err(violation),
            }
        }
        if let Some((failed, _)) = self.failure {
            self.check_other_drives(failed)?;
        }
        let is_killed = self.disk.has_power() && self.random.coin();
        Ok(self.crash(if is_killed { Shutdown::Killed } else { Shutdown::PowerLost }))
    }

    /// Checks that the drives that have not failed still respond to every request, and acknowledge appends.
    fn check_other_drives(&mut self, failed: usize) -> Result<(), String> {
        self.stats.failed_drives += u64::from(self.is_offline(failed));
        for at in (0..self.drives.len()).filter(|at| *at != failed) {
            self.continue_batch_ids(at);
            let (Drive { harness, workload }, node) = (&mut self.drives[at], &mut self.nodes[at]);
            // Appends that wait for a release may fill a ring, so they are completed first.
            workload.drain(harness, node)?;
            let (acknowledged, has_partitions) = (workload.acknowledged, workload.models.len() > 1);
            // One round of random steps may acknowledge nothing if a single partition is left to write to.
            for _ in 0..20 {
                workload.run(harness, node, 100, || true)?;
                workload.drain(harness, node)?;
                if !has_partitions || workload.acknowledged > acknowledged {
                    break;
                }
            }
            let is_silent = has_partitions && workload.acknowledged == acknowledged;
            let offline = node.shards.iter().find_map(|shard| shard.store.offline());
            if is_silent || offline.is_some() {
                return Err(format!("drive {at} has stopped acknowledging after drive {failed} failed (offline: {offline:?})"));
            }
        }
        Ok(())
    }

    /// Batch ids must be unique and ascend across all drives, because partitions take them along.
    fn continue_batch_ids(&mut self, drive: usize) {
        let next = self.drives.iter().map(|each| each.workload.content_next).max().unwrap_or(0);
        self.drives[drive].workload.content_next = next;
    }

    fn is_offline(&self, drive: usize) -> bool {
        self.nodes[drive].shards.iter().any(|shard| shard.store.offline().is_some())
    }

    /// Lets every drive's workload and shards take a few steps.
    fn round(&mut self) -> Result<(), Stop> {
        if let Some((drive, _)) = self.failure.filter(|(_, at)| *at == self.rounds_left) {
            let (path, fault) = (format!("/drive{drive}/"), Fault::Error(IoError::MEDIA));
            self.disk.set_faults(FaultPlan::new().always(OpKind::Write, &path, fault).always(OpKind::Sync, &path, fault));
        }
        self.rounds_left = self.rounds_left.checked_sub(1).ok_or(Stop::Crashed)?;
        for at in 0..self.drives.len() {
            self.continue_batch_ids(at);
            let (Drive { harness, workload }, node) = (&mut self.drives[at], &mut self.nodes[at]);
            workload.run(harness, node, 2, || self.disk.has_power())?;
            for shard in node.shards.iter_mut().filter(|_| self.disk.has_power()) {
                shard.store.tick(harness.now());
                shard.store.wait(harness.now());
            }
            workload.take_events(node)?;
        }
        self.disk.has_power().then_some(()).ok_or(Stop::Crashed)
    }

    /// Waits for the next handover step that belongs to the move.
    fn next_step(&mut self, drive: usize, shard: usize) -> Result<HandoverStep, Stop> {
        loop {
            self.round()?;
            match self.drives[drive].workload.drive_steps.pop() {
                Some(HandoverStep::SettleFailed { .. } | HandoverStep::ForgetFailed { .. }) => return Err(Stop::DriveFailed),
                Some(step) => return Ok(step),
                None if self.store(drive, shard).offline().is_some() => return Err(Stop::DriveFailed),
                None => {}
            }
        }
    }

    fn move_random_partition(&mut self) -> Result<(), Stop> {
        let ids = self.ids();
        let (from, id) = ids[self.random.below(ids.len() as u64) as usize];
        let to = (from + 1 + self.random.below(self.drives.len() as u64 - 1) as usize) % self.drives.len();
        let Some((shard, handle)) = self.nodes[from].find(&id) else { return Ok(()) };
        let mut io = (self.drives[to].harness.io_factory)();
        let is_occupied = [self.paths(to).partition(&id), self.paths(to).tombstone(&id)].iter().any(|path| io.list(path).is_ok());
        let workload = &self.drives[from].workload;
        let is_busy = workload.models[&id].pending_op.is_some() || workload.is_moving() || workload.released.is_some();
        if is_occupied || is_busy || self.is_offline(from) || self.is_offline(to) {
            return Ok(());
        }
        if self.store(from, shard).try_partition_op(handle, DRIVE_REQUEST_ID, PartitionOp::Release).is_err() {
            return Ok(());
        }
        let HandoverStep::Released { handover, .. } = self.next_step(from, shard)? else {
            unreachable!("a release was asked for")
        };
        let is_copied = has_succeeded(self.adopt_copy(from, to, &handover))?;
        let is_back = has_succeeded(self.adopt(from, &handover, Some(shard)))?;
        while self.drives[from].workload.has_requests_for(id) {
            self.round()?;
        }
        // The controller records the winner, which may be the original because the move was cancelled meanwhile.
        if is_copied && (!is_back || self.random.below(5) > 0) {
            let [source, target] = self.drives.get_disjoint_mut([from, to]).expect("the drives differ");
            source.workload.transfer(id, &mut target.workload);
            self.stats.moves += 1;
            self.round()?;
            self.delete(from, id);
        } else {
            self.drives[from].workload.released.take_if(|_| is_back);
            self.delete(to, id);
        }
        Ok(())
    }

    fn adopt_copy(&mut self, from: usize, to: usize, handover: &Handover) -> Result<(), Stop> {
        let (id, mut io) = (handover.record.id, (self.drives[to].harness.io_factory)());
        let (original, installed, topics) =
            (self.paths(from).partition(&id), self.paths(to).partition(&id), self.paths(to).topics());
        self.copies_count += 1;
        let staged = self.drives[to].harness.data.join(format!("moving-{}", self.copies_count));
        let (names, target) = (io.list(&original), installed.clone());
        let copied = block_on(io.as_mut(), |files| async move {
            files.make_directory(&staged).await?;
            for name in names?.into_iter().map(|entry| entry.name) {
                let bytes = files.read_file(&original.join(&name)).await?.expect("a released partition's files do not change");
                files.write_file(&staged.join(&name), &bytes).await?;
            }
            files.close(files.open(&staged.join(ARRIVING_MARKER), OpenMode::Write).await?).await?;
            files.sync_directory(&staged).await?;
            files.call(Op::Rename { from: staged, to: target }).await?;
            files.sync_directory(&topics).await
        });
        self.after_file_step(copied)?;
        self.adopt(to, handover, None)?;
        let kept = block_on(io.as_mut(), |files| async move {
            files.call(Op::Unlink { path: installed.join(ARRIVING_MARKER) }).await?;
            files.sync_directory(&installed).await
        });
        self.after_file_step(kept)
    }

    fn after_file_step(&mut self, result: IoResult<()>) -> Result<(), Stop> {
        self.round()?;
        match result {
            Err(error) if self.failure.is_none() => Err(Stop::Violation(format!("copying failed: {error:?}"))),
            result => result.map_err(|_| Stop::DriveFailed),
        }
    }

    /// Takes all steps of an adoption by the partition's home shard. `previous` is the shard of that drive that released it.
    fn adopt(&mut self, drive: usize, handover: &Handover, previous: Option<usize>) -> Result<(), Stop> {
        let id = handover.record.id;
        let home = self.nodes[drive].home_of(&id);
        self.nodes[drive].shards[home].adopt(DRIVE_REQUEST_ID, handover).map_err(|_| Stop::DriveFailed)?;
        self.next_step(drive, home)?;
        if let Some(previous) = previous.filter(|previous| *previous != home) {
            self.store(drive, previous).forget(DRIVE_REQUEST_ID, &id);
            self.next_step(drive, previous)?;
        }
        self.store(drive, home).settle(&id);
        Ok(())
    }

    /// Starts to delete the drive's copy of the partition. Returns whether it has one.
    fn delete(&mut self, drive: usize, id: PartitionId) -> bool {
        let Some((shard, handle)) = self.nodes[drive].find(&id) else { return false };
        self.store(drive, shard).partition_op(handle, DRIVE_REQUEST_ID, PartitionOp::Delete);
        true
    }
}

/// A move goes on after a step that has failed on one of its drives.
fn has_succeeded(step: Result<(), Stop>) -> Result<bool, Stop> {
    match step {
        Err(Stop::DriveFailed) => Ok(false),
        step => step.map(|()| true),
    }
}

#[cfg(test)]
mod tests {
    fn run_seeds(seeds: std::ops::Range<u64>) {
        let run = |seed| super::run_seed(seed).unwrap_or_else(|violation| panic!("seed {seed}: {violation}"));
        let counts = seeds.map(run).map(|each| [each.moves, each.unfinished_copies, each.surplus_copies, each.failed_drives]);
        let totals = counts.fold([0; 4], |totals, counts| std::array::from_fn(|index| totals[index] + counts[index]));
        println!("moves, unfinished copies, surplus copies, failed drives: {totals:?}");
        assert!(!totals.contains(&0), "a state was never reached: {totals:?}");
    }

    #[test]
    fn moves_between_drives_lose_nothing_in_a_crash_or_when_a_drive_fails() {
        run_seeds(0..3);
    }

    mod long {
        #[test]
        fn a_hundred_more_seeds_violate_no_guarantee() {
            super::run_seeds(3..108);
        }
    }
}

//! Runs one short workload and cuts the power at every I/O boundary of the first start and of the workload. For a sample of
//! those crashes, it also cuts the power at every boundary of the recovery that follows. The short tests take a sample of each.

use crate::io::disk::sim::{Random, SimDisk};
use crate::testing::sim::audit::Shutdown;
use crate::testing::sim::harness::{Harness, Node, small_config};
use crate::testing::sim::workload::{Workload, WorkloadOptions, open_until_up};

const SEED: u64 = 11;
const STEPS: u32 = 100;

struct Scenario {
    disk: SimDisk,
    harness: Harness,
    workload: Workload,
}

/// Runs the deterministic scenario for `SEED` until power is lost.
fn run_scenario(crash_after: Option<u64>) -> Result<Scenario, String> {
    let disk = SimDisk::seeded(SEED);
    let mut harness = Harness::on_sim_disk(&disk, small_config());
    harness.shards = 2;
    let mut workload = Workload::new(SEED, WorkloadOptions::default());
    workload.add_partitions(&mut harness, 4);
    if let Some(count) = crash_after {
        disk.crash_after(count);
    }
    if let Ok(mut node) = harness.open_node() {
        let probe = disk.clone();
        workload.audit_after_open(Shutdown::Closed, &harness, &mut node)?;
        workload.run(&mut harness, &mut node, STEPS, || probe.has_power())?;
        run_until_idle(&disk, &harness, &mut workload, &mut node)?;
        (0..4).for_each(|_| workload.request_move(&mut node));
        workload.run(&mut harness, &mut node, STEPS / 2, || probe.has_power())?;
        run_until_idle(&disk, &harness, &mut workload, &mut node)?;
    }
    Ok(Scenario { disk, harness, workload })
}

/// Runs until nothing is in flight or power is lost.
fn run_until_idle(disk: &SimDisk, harness: &Harness, workload: &mut Workload, node: &mut Node) -> Result<(), String> {
    while disk.has_power() && (workload.is_moving() || !node.is_idle()) {
        workload.deliver(node, usize::MAX);
        for shard in &mut node.shards {
            shard.store.flush_all();
            shard.store.tick(harness.now());
            shard.store.wait(harness.now());
        }
        workload.take_events(node)?;
    }
    Ok(())
}

impl Scenario {
    fn recover_and_audit(&mut self) -> Result<(), String> {
        let disk = self.disk.clone();
        let mut restarts = Random::new(SEED);
        let opened = open_until_up(&mut self.harness, || {
            let is_off = !disk.has_power();
            if is_off {
                disk.restart(restarts.number());
            }
            is_off
        });
        let mut node = opened.map_err(|error| format!("recovery failed: {error:?}"))?;
        self.workload.audit_after_open(Shutdown::PowerLost, &self.harness, &mut node)?;
        self.workload.drain(&self.harness, &mut node)
    }

    /// Recovers with a crash at boundary `count`, then recovers again and audits. Returns false if recovery has fewer
    /// boundaries than that.
    fn recover_with_crash(&mut self, restart: u64, count: u64) -> Result<bool, String> {
        self.disk.restart(restart);
        self.disk.crash_after(count);
        drop(self.harness.open_node());
        if self.disk.has_power() {
            return Ok(false);
        }
        self.disk.restart(restart + 1);
        self.recover_and_audit().map(|()| true)
    }
}

fn boundaries() -> u64 {
    let scenario = run_scenario(None).expect("a run without a crash");
    assert!(scenario.workload.moved() > 0, "the scenario must move a partition between shards");
    scenario.disk.boundaries()
}

fn crash_at_boundaries(step: usize) {
    let boundaries = boundaries();
    assert!(boundaries > 300, "{boundaries} boundaries");
    for count in (0..boundaries).step_by(step) {
        let mut scenario = run_scenario(Some(count)).unwrap_or_else(|violation| panic!("crash at {count}: {violation}"));
        scenario.disk.restart(count);
        scenario.recover_and_audit().unwrap_or_else(|violation| panic!("crash at {count}: {violation}"));
    }
}

#[test]
fn crash_at_a_sample_of_io_boundaries_violates_no_guarantee() {
    crash_at_boundaries(17);
}

/// Cuts the power at boundary `first` of the workload, and again at every `step`th boundary of the recovery that follows.
fn crash_at_boundaries_of_recovery(first: u64, step: usize) {
    for second in (0..).step_by(step) {
        let mut scenario = run_scenario(Some(first)).unwrap_or_else(|violation| panic!("crash at {first}: {violation}"));
        match scenario.recover_with_crash(first, second) {
            Ok(true) => {}
            Ok(false) => break,
            Err(violation) => panic!("crash at {first}, then at {second} of the recovery: {violation}"),
        }
    }
}

#[test]
fn crash_at_a_sample_of_io_boundaries_of_one_recovery_violates_no_guarantee() {
    crash_at_boundaries_of_recovery(boundaries() / 2, 7);
}

mod long {
    use super::*;

    #[test]
    fn crash_at_any_io_boundary_violates_no_guarantee() {
        crash_at_boundaries(1);
    }

    #[test]
    fn crash_at_any_io_boundary_of_recovery_violates_no_guarantee() {
        let boundaries = boundaries();
        (0..boundaries).step_by(boundaries as usize / 7).for_each(|first| crash_at_boundaries_of_recovery(first, 1));
    }
}

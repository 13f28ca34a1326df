//! Runs the random workload and reference model on real files, with each production I/O backend.

use crate::io::{Io, IoChoice, open_io};
use crate::testing::sim::audit::Shutdown;
use crate::testing::sim::harness::{Harness, IoFactory, small_config};
use crate::testing::sim::workload::{Workload, WorkloadOptions};
use std::path::{Path, PathBuf};

/// A temporary directory that is removed on drop.
pub struct TempDir(PathBuf);

impl TempDir {
    pub fn new(name: &str) -> Self {
        let path = std::env::temp_dir().join(format!("millrace-{name}-{}", std::process::id()));
        std::fs::create_dir_all(&path).expect("a temporary directory");
        Self(path)
    }

    pub fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for TempDir {
    fn drop(&mut self) {
        std::fs::remove_dir_all(&self.0).expect("the temporary directory can be removed");
    }
}

fn check_guarantees(choice: IoChoice, name: &str) {
    let io_factory = |choice: IoChoice| -> IoFactory {
        Box::new(move || -> Box<dyn Io> { open_io(choice).expect("the I/O backend is available on this machine").io })
    };
    for seed in 0..4 {
        let directory = TempDir::new(&format!("{name}-{seed}"));
        let mut harness = Harness::on_real_files(io_factory(choice), directory.0.clone(), small_config());
        harness.shards = 1 + seed as u32 % 2;
        let mut workload = Workload::new(seed, WorkloadOptions::default());
        workload.add_partitions(&mut harness, 4);
        let mut shutdown = Shutdown::Closed;
        for run_number in 0..3 {
            let mut node = harness.open_node().expect("opens");
            let violation = |violation: String| format!("{name}, seed {seed}, run {run_number}: {violation}");
            workload.audit_after_open(shutdown, &harness, &mut node).map_err(violation).expect("no guarantee is violated");
            workload.run(&mut harness, &mut node, 400, || true).map_err(violation).expect("no guarantee is violated");
            if run_number == 1 {
                workload.drain(&harness, &mut node).map_err(violation).expect("every request gets a response");
                node.close(|| harness.now()).expect("closes");
                workload.take_events(&mut node).map_err(violation).expect("no guarantee is violated");
                shutdown = Shutdown::Closed;
            } else {
                // Dropping the node with work in flight simulates a killed process.
                shutdown = Shutdown::Killed;
            }
        }
        assert!(workload.acknowledged > 50, "only {} batches were acknowledged", workload.acknowledged);
    }
}

#[test]
fn workload_violates_no_guarantee_on_io_uring() {
    check_guarantees(IoChoice::Uring, "uring");
}

#[test]
fn workload_violates_no_guarantee_on_the_fallback_threads() {
    check_guarantees(IoChoice::Fallback, "fallback");
}

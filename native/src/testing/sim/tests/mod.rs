//! Storage tests on the simulator. Each is named after the guarantee that it checks.

mod anomalies;
mod appends;
mod backlog;
pub(crate) mod compaction;
mod concurrent_readers;
mod corruption;
mod departed_producers;
mod direct_appends;
mod direct_io;
mod dropped;
mod duplicates;
mod every_crash;
mod expiry;
mod faults;
pub(crate) mod fixture;
mod followers;
pub(crate) mod full_disk;
mod imports;
mod journal;
mod journal_owners;
mod leaders;
mod leadership;
mod moves;
mod offline;
mod out_of_files;
mod partition_ops;
mod read_ahead;
mod reads;
pub(crate) mod real_files;
mod record_validation;
mod repair;
pub mod replica_fixture;
mod sealed;
mod searches;
mod tails;
pub(crate) mod transactions;
mod whole_blocks;
mod write_priority;
mod zero_copy;

use super::campaign::run_seed;

/// Runs the first `count` seeds. Returns how often they took three paths that small workloads can miss: direct I/O writes,
/// direct appends and read-ahead jobs.
fn run_seeds(count: u64) -> [u64; 3] {
    let (mut direct_io_writes, mut direct_appends, mut read_ahead_jobs) = (0, 0, 0);
    for seed in 0..count {
        let stats = run_seed(seed).unwrap_or_else(|violation| panic!("seed {seed}: {violation}"));
        direct_io_writes += stats.direct_io_writes;
        direct_appends += stats.direct_appends;
        read_ahead_jobs += stats.read_ahead_jobs;
    }
    [direct_io_writes, direct_appends, read_ahead_jobs]
}

#[test]
fn eight_seeds_violate_no_guarantee() {
    let counts = run_seeds(8);
    assert!(!counts.contains(&0), "a path was never taken: {counts:?}");
}

mod long {
    #[test]
    fn sixty_seeds_violate_no_guarantee() {
        let [direct_io_writes, direct_appends, read_ahead_jobs] = super::run_seeds(60);
        assert!(direct_io_writes > 50, "only {direct_io_writes} segment writes used direct I/O");
        assert!(direct_appends > 150, "only {direct_appends} direct appends");
        assert!(read_ahead_jobs > 100, "only {read_ahead_jobs} read-ahead jobs");
    }
}

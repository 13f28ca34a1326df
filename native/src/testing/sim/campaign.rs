//! Runs the scenario for one seed: several runs of a node, most of which end in a crash.

use super::audit::{Shutdown, check_transactions, read_all};
use super::harness::{Harness, Node, handles};
use super::scale::Scale;
use super::workload::{Workload, WorkloadOptions, open_until_up};
use super::{compaction, drives};
use crate::io::disk::sim::{Random, SimDisk};
use crate::storage::OpenError;
use crate::storage::log::transactions::aborted::SpillLimits;

/// Statistics of one scenario.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    pub runs: u64,
    pub crashes_in_recovery: u64,
    pub acknowledged: u64,
    pub moves: u64,
    /// Segment writes that used direct I/O.
    pub direct_io_writes: u64,
    /// Direct appends, which bypassed the journal.
    pub direct_appends: u64,
    /// Read-ahead jobs.
    pub read_ahead_jobs: u64,
    /// Compaction passes that were swapped in. One seed in eight also runs the scenario of `compaction.rs`.
    pub swaps: u64,
    /// Moves between drives. One seed in eight also runs the scenario of `drives.rs`.
    pub drive_moves: u64,
    /// Files of aborted transactions that recoveries found in use.
    pub aborted_files: u64,
}

/// One seed in this many uses `Scale::Large`, which costs as much as several small ones.
const LARGE_EVERY: u64 = 8;

/// From this seed on, two seeds in three write transactions. The lower seeds keep the runs that regression tests rely on.
pub const TRANSACTIONS_FROM: u64 = 100;

#[must_use]
pub fn scale_of(seed: u64) -> Scale {
    match seed % LARGE_EVERY {
        0 | 4 => Scale::Dense,
        last if last == LARGE_EVERY - 1 => Scale::Large,
        _ => Scale::Small,
    }
}

/// Runs one seed: several runs of random operations, each ended by a power loss at a random I/O boundary, a kill or a clean
/// stop. Some recoveries are interrupted by another crash.
///
/// # Errors
/// A description of the violated guarantee.
pub fn run_seed(seed: u64) -> Result<Stats, String> {
    let mut random = Random::new(seed);
    let disk = SimDisk::seeded(seed);
    let scale = scale_of(seed);
    let mut harness = Harness::on_sim_disk(&disk, scale.config());
    harness.ring_capacity = scale.ring_capacity();
    harness.ring_cache_size = (seed % 3) as usize * crate::ring::layout::CAPACITY_MIN;
    harness.config.aborted_spill = SpillLimits { count_min: 2, pages_max: 3 };
    let has_transactions = seed >= TRANSACTIONS_FROM && !seed.is_multiple_of(3);
    let mut workload = Workload::new(seed, WorkloadOptions { scale, has_transactions, ..WorkloadOptions::default() });
    let count = random.between(2, scale.partitions_max()) as u32;
    workload.add_partitions(&mut harness, count);
    let mut stats = Stats::default();
    let mut shutdown = Shutdown::Closed;
    for run_number in 0..random.between(2, 5) {
        // The shard count is configurable, so it may change between runs.
        harness.shards = random.between(1, 3) as u32;
        let mut node = reopen(&mut harness, &disk, &mut random, &mut stats, &mut shutdown)?;
        stats.runs += 1;
        let states =
            node.shards.iter().flat_map(|shard| shard.store.handles().filter_map(|handle| shard.store.partition(handle)));
        stats.aborted_files += states.map(|state| state.producers().transactions.aborted.files().count() as u64).sum::<u64>();
        workload
            .audit_after_open(shutdown, &harness, &mut node)
            .map_err(|violation| format!("run {run_number} after {shutdown:?}: {violation} {:?}", node.shards[0].report))?;
        if random.below(4) == 0 {
            check_second_open(&mut harness, &disk, &mut workload, &mut node)?;
            node = harness.open_node().map_err(|error| format!("third open: {error:?}"))?;
            workload.audit_after_open(Shutdown::Killed, &harness, &mut node)?;
        }
        disk.crash_after(random.between(1, 3000));
        let probe = disk.clone();
        workload
            .run(&mut harness, &mut node, random.between(50, scale.steps_max()) as u32, || probe.has_power())
            .map_err(|violation| format!("run {run_number}: {violation}"))?;
        stats.direct_appends += node.shards.iter().map(|shard| shard.store.journal_counters().direct_appends).sum::<u64>();
        shutdown = finish_run(&mut harness, &disk, &mut workload, node, &mut random)?;
    }
    let mut node = reopen(&mut harness, &disk, &mut random, &mut stats, &mut shutdown)?;
    workload.audit_after_open(shutdown, &harness, &mut node).map_err(|violation| format!("last run: {violation}"))?;
    if seed % LARGE_EVERY == 2 {
        stats.swaps =
            compaction::run_seed(seed / LARGE_EVERY).map_err(|violation| format!("compaction: {violation}"))?.swaps_count;
    }
    if seed % LARGE_EVERY == 5 {
        stats.drive_moves = drives::run_seed(seed / LARGE_EVERY).map_err(|violation| format!("drives: {violation}"))?.moves;
    }
    stats.acknowledged = workload.acknowledged;
    stats.moves = workload.moved();
    stats.direct_io_writes = disk.direct_writes();
    stats.read_ahead_jobs = disk.read_aheads();
    Ok(stats)
}

fn finish_run(
    harness: &mut Harness,
    disk: &SimDisk,
    workload: &mut Workload,
    mut node: Node,
    random: &mut Random,
) -> Result<Shutdown, String> {
    if disk.has_power() && random.below(3) == 0 {
        disk.crash_never();
        workload.drain(harness, &mut node)?;
        for shard in node.shards.iter_mut().filter(|_| workload.options.has_transactions) {
            for handle in shard.store.handles().collect::<Vec<u32>>() {
                let batches = read_all(harness, shard, handle)?;
                check_transactions(harness, shard, handle, &batches)?;
            }
        }
        node.close(|| harness.now()).map_err(|error| format!("close: {error:?}"))?;
        workload.take_events(&mut node)?;
        drop(node);
        // After a clean stop, a power loss must not lose anything.
        disk.restart(random.number());
        return Ok(Shutdown::PowerLost);
    }
    let is_killed = disk.has_power() && random.coin();
    if is_killed {
        disk.kill();
    } else {
        disk.cut_power();
    }
    drop(node);
    disk.crash_never();
    if !is_killed {
        disk.restart(random.number());
    }
    Ok(if is_killed { Shutdown::Killed } else { Shutdown::PowerLost })
}

fn reopen(
    harness: &mut Harness,
    disk: &SimDisk,
    random: &mut Random,
    stats: &mut Stats,
    shutdown: &mut Shutdown,
) -> Result<Node, String> {
    let crashes = if random.below(3) == 0 { random.below(3) } else { 0 };
    let mut crashes_left = crashes;
    if crashes_left > 0 {
        disk.crash_after(random.below(120));
    }
    let opened = open_until_up(harness, || {
        if disk.has_power() {
            return false;
        }
        stats.crashes_in_recovery += 1;
        *shutdown = Shutdown::PowerLost;
        disk.restart(random.number());
        disk.crash_never();
        crashes_left = crashes_left.saturating_sub(1);
        if crashes_left > 0 {
            disk.crash_after(random.below(120));
        }
        true
    });
    disk.crash_never();
    opened.map_err(|error: OpenError| format!("recovery failed: {error:?}"))
}

/// Checks that recovering a second time yields the same bytes.
fn check_second_open(harness: &mut Harness, disk: &SimDisk, workload: &mut Workload, node: &mut Node) -> Result<(), String> {
    let before = all_batches(harness, node)?;
    disk.kill();
    let mut second = harness.open_node().map_err(|error| format!("second open: {error:?}"))?;
    workload.audit_after_open(Shutdown::Killed, harness, &mut second)?;
    let after = all_batches(harness, &mut second)?;
    // A partition that was still being created at the first open may be missing from one of the two.
    for (id, batches) in before {
        if after.iter().any(|(other, found)| *other == id && *found != batches) {
            return Err(format!("{id:?} reads differently after a second open"));
        }
    }
    disk.kill();
    Ok(())
}

type Contents = Vec<(crate::storage::types::PartitionId, Vec<super::audit::ReadBatch>)>;

fn all_batches(harness: &Harness, node: &mut Node) -> Result<Contents, String> {
    let mut contents = Vec::new();
    for shard in &mut node.shards {
        let mut handles: Vec<_> = handles(shard).into_iter().collect();
        handles.sort_unstable();
        for (id, handle) in handles {
            contents.push((id, read_all(harness, shard, handle)?));
        }
    }
    Ok(contents)
}

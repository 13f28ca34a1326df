//! Keeps a replica's key index up to date, in the background. The index consists of *runs*: immutable files that each map the
//! keys of one range of offsets to their records. This file decides which runs to keep, and which one to write next. A *select*
//! is one query of the index, and a log is *quiet* once it has not grown for a second.
//!
//! Each step first drops the runs that no longer match the log. It then merges the newest runs, or indexes new records.
//!
//! A select searches every run in its range, but merging after each new run would rewrite the index over and over. So a run is
//! merged with all later ones once they total four times its size. Three runs of 1 MiB stay apart, and a fourth makes them one.
//! The factor is 32 while the index is behind the log. When the log becomes quiet, the indexer merges further.
//!
//! Compaction moves records within their files, so the log is then indexed again. The old runs serve reads meanwhile.

use super::Shared;
use super::build::{index_after, merge};
use super::files::Disk;
use super::log_view::LogView;
use super::run::{self, SortedRun, range_of};
use crate::io::IoResult;
use std::cmp::Reverse;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

/// Runs are merged when the result is this many times as large as the oldest of them. The factor is higher while the index is
/// behind, because catching up with the log matters more than fast reads.
const GROWTH_CAUGHT_UP: u64 = 4;
const GROWTH_BEHIND: u64 = 32;
/// When a log becomes quiet, the indexer may merge this many bytes for each byte of runs that it has newly built.
const QUIET_MERGE_FACTOR: u64 = 8;
const MERGE_INPUTS_MAX: usize = 64;
/// A merge holds up the shard's other indexes, and needs the disk space of its inputs once more.
const MERGE_SIZE_MAX: u64 = 1 << 30;
/// The runs for records that are only in tiered storage may take as much space as the local log, or this much if that is more.
/// Beyond that, the oldest run is dropped.
const TIERED_SIZE_MIN: u64 = 1 << 30;

#[derive(Default)]
pub struct Indexer {
    /// Consecutive runs from the log start, all written since the log was last compacted.
    runs: Vec<Arc<SortedRun>>,
    /// The runs from before a compaction. Their offsets are still right, so they serve reads until `runs` has caught up.
    outdated: Vec<Arc<SortedRun>>,
    obsolete: Vec<PathBuf>,
    /// Bytes of runs that were built since the log was last quiet.
    new_size: u64,
}

impl Indexer {
    pub fn load(disk: &mut Disk, log: &LogView) -> Self {
        let (mut indexer, mut found) = (Self::default(), Vec::new());
        let layout = (log.compaction.generation, log.cleaned_size());
        for (path, size) in run::list(disk, log) {
            match SortedRun::open(disk, log, &path, size) {
                Ok(run) if log.holds(&run) && (run.extent.generation, run.extent.cleaned_size) == layout => found.push(run),
                _ => indexer.obsolete.push(path),
            }
        }
        // A crash can leave the inputs of a merge beside its result.
        found.sort_by_key(|run| (run.extent.base.max(log.earliest), Reverse(run.extent.next)));
        for run in found {
            if indexer.runs.last().map_or(run.extent.base <= log.start, |last| run.extent.base == last.extent.next) {
                indexer.runs.push(run);
            } else {
                indexer.obsolete.push(run.path.clone());
            }
        }
        // The node may have stopped before the log became quiet and its runs were merged. Counting all but the oldest run as new
        // lets that merge happen now.
        indexer.new_size = indexer.runs.iter().skip(1).map(|run| run.size()).sum();
        indexer
    }

    pub fn runs_to_read(&self) -> Vec<Arc<SortedRun>> {
        if self.outdated.is_empty() { &self.runs } else { &self.outdated }.clone()
    }

    /// Deletes the files of dropped runs. Call it after each step, once selects have been given the new runs.
    pub fn delete_obsolete(&mut self, disk: &mut Disk) {
        self.obsolete.drain(..).for_each(|path| disk.delete(&path));
    }

    /// Returns false if there was nothing to do.
    pub fn step(&mut self, disk: &mut Disk, log: &LogView, is_quiet: bool, shared: &Shared) -> IoResult<bool> {
        shared.failures_count.fetch_add(self.runs.iter().filter(|run| run.is_damaged()).count() as u64, Relaxed);
        self.follow(log);
        let last = self.runs.last().map(Arc::as_ref);
        // How many unindexed bytes are worth a new run. A log that has just become quiet after new runs were built is indexed to
        // its end. A quiet log without new runs needs 1/16 of the usual amount, so that a trickle of records does not get a file
        // for each.
        let tail_size_min = match (is_quiet, self.new_size) {
            (false, _) => shared.limits.tail_size_min,
            (true, 0) => shared.limits.tail_size_min / 16,
            (true, _) => 1,
        };
        let is_behind = range_of(&self.runs).end.max(log.start) < log.end && log.size_after(last) >= tail_size_min;
        if !is_behind || range_of(&self.runs).end >= range_of(&self.outdated).end {
            self.obsolete.extend(paths_of(self.outdated.drain(..)));
        }
        // A new run may need the file name of an obsolete one, so the caller must delete those before the next step writes
        // anything.
        if !self.obsolete.is_empty() || log.is_disk_full {
            return Ok(!self.obsolete.is_empty());
        }
        let size_max = MERGE_SIZE_MAX.min(disk.io()?.io().free_size(&log.directory) / 4);
        let paid_size = if is_quiet && !is_behind { QUIET_MERGE_FACTOR * self.new_size } else { 0 };
        if let Some(first) = self.first_to_merge(if is_behind { GROWTH_BEHIND } else { GROWTH_CAUGHT_UP }, paid_size, size_max) {
            match merge(disk, log, &self.runs[first..], shared.limits) {
                Ok(merged) => self.obsolete.extend(paths_of(self.runs.splice(first.., [merged]))),
                Err(_) if self.runs.iter().any(|run| run.is_damaged()) => {}
                Err(error) => return Err(error),
            }
        } else if is_behind {
            let run = index_after(disk, log, last, shared.limits)?;
            self.new_size += run.size();
            self.runs.push(run);
        } else {
            self.new_size = if is_quiet { 0 } else { self.new_size };
            return Ok(false);
        }
        Ok(true)
    }

    /// Drops the runs that damage, truncation, retention or compaction have made void.
    fn follow(&mut self, log: &LogView) {
        for runs in [&mut self.runs, &mut self.outdated] {
            let valid_count = runs.iter().take_while(|run| log.holds(run)).count();
            self.obsolete.extend(paths_of(runs.drain(valid_count..)));
            let has_gap = range_of(runs).end < log.start || range_of(runs).start > log.start;
            let expired_count = runs.partition_point(|run| has_gap || run.extent.next <= log.earliest);
            self.obsolete.extend(paths_of(runs.drain(..expired_count)));
        }
        let tiered = &self.runs[..self.runs.partition_point(|run| run.extent.next <= log.start)];
        if tiered.iter().map(|run| run.size()).sum::<u64>() > TIERED_SIZE_MIN.max(log.size_after(None)) {
            self.obsolete.extend(paths_of(self.runs.drain(..1)));
        }
        if self.runs.first().is_some_and(|run| run.extent.generation != log.compaction.generation) {
            if self.outdated.is_empty() {
                std::mem::swap(&mut self.outdated, &mut self.runs);
            }
            self.obsolete.extend(paths_of(self.runs.drain(..)));
        }
    }

    /// The oldest run that is worth merging with all later ones. That is so if together they are `growth` times its size, or take
    /// at most `paid_size` bytes, the extra merging that a quiet log is allowed. No merge exceeds `size_max` bytes.
    fn first_to_merge(&self, growth: u64, paid_size: u64, size_max: u64) -> Option<usize> {
        let (mut size, mut first) = (self.runs.last()?.size(), None);
        for (index, run) in self.runs.iter().enumerate().rev().take(MERGE_INPUTS_MAX).skip(1) {
            size += run.size();
            if size <= size_max && (size >= growth * run.size() || size <= paid_size) {
                first = Some(index);
            }
        }
        first
    }
}

fn paths_of(runs: impl Iterator<Item = Arc<SortedRun>>) -> impl Iterator<Item = PathBuf> {
    runs.map(|run| run.path.clone())
}

//! Decides which part of a log may be cleaned, and whether that is due. This module does no I/O.
//!
//! ```text
//!   log start ....... first dirty ....... cleanable end ....... log end
//!             clean                dirty             uncleanable
//! ```
//!
//! To *clean* is to compact. The *dirty* part has not been compacted yet, and one run of the cleaner is a *pass*.

use super::plan::DirtyLog;
use crate::storage::log::compaction::CompactionConfig;
use crate::storage::log::partition::Partition;
use crate::storage::log::segment::Segment;
use crate::storage::types::Offset;

pub fn first_dirty(state: &Partition) -> Offset {
    state.compaction().progress.cleaned_to.max(state.log_start())
}

/// The segments that a pass may replace, each with the base offset of the following one (durability.md rule 37). The list is
/// empty if it would end below the first dirty offset, which can happen while the replica's high watermark is still too low.
pub fn cleanable(state: &Partition, config: &CompactionConfig, expiry_ms: Option<i64>) -> Vec<(Segment, Offset)> {
    // `expiry_ms` is the wall-clock time, or `None` while the node does not trust its clock. A pass needs the clock, because it
    // sets the times at which tombstones may be removed, and removes those that are due.
    let Some(wall_ms) = expiry_ms else { return Vec::new() };
    let bound = state.last_stable().min(state.recovery().checkpointed().segment);
    let young_from = wall_ms.saturating_sub_unsigned(config.lag_min_ms);
    let is_too_young = |segment: &Segment, next: Offset| {
        config.lag_min_ms > 0 && next > first_dirty(state) && segment.max_timestamp > young_from
    };
    let closed = state.segments().windows(2).map(|pair| (pair[0], pair[1].base)).filter(|(_, next)| *next > state.log_start());
    let found: Vec<_> = closed.take_while(|(segment, next)| *next <= bound && !is_too_young(segment, *next)).collect();
    if found.last().is_some_and(|(_, end)| *end >= first_dirty(state)) { found } else { Vec::new() }
}

pub fn dirty_log(
    handle: u32,
    state: &Partition,
    config: &CompactionConfig,
    expiry_ms: Option<i64>,
    monotonic_ms: u64,
) -> DirtyLog {
    let (cleanable, first_dirty) = (cleanable(state, config, expiry_ms), first_dirty(state));
    let (clean, dirty) = cleanable.split_at(cleanable.partition_point(|(_, next)| *next <= first_dirty));
    let [clean_size, dirty_size] = [clean, dirty].map(|part| part.iter().map(|(segment, _)| segment.size).sum::<u64>());
    let overdue_ms = dirty.first().and_then(|(oldest, _)| oldest.age_ms(monotonic_ms).checked_sub(config.lag_max_ms?));
    let is_dirty_enough = dirty_size as f64 >= config.dirty_ratio_min * (clean_size + dirty_size) as f64;
    let pending = state.compaction().progress.next_removal.filter(|_| clean_size > 0);
    let may_remove =
        pending.is_some_and(|removal| Some(removal.at_ms) <= expiry_ms && removal.offset < state.replica().held_by_all());
    DirtyLog {
        handle,
        clean_size,
        dirty_size,
        uncleanable_size: state.segments().size() - clean_size - dirty_size,
        first_dirty,
        overdue_ms: overdue_ms.unwrap_or(0),
        is_due: may_remove || (dirty_size > 0 && (is_dirty_enough || overdue_ms.is_some())),
    }
}

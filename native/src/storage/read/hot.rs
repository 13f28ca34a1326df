//! Reads recent batches from the *ring* in which they arrived, a circular buffer in shared memory. That needs no I/O and no copy.
//! A batch is *hot* while it is still there: until the ring's *floor*, below which memory may be reused, passes its position.
//!
//! "Rule N" refers to the numbered rules in docs/internals/durability.md.

use crate::storage::log::partition::HotBatch;
use crate::storage::partitions::Partitions;
use crate::storage::rings::Rings;
use crate::storage::types::Offset;
use std::collections::VecDeque;

/// The end of a partition as seen by a tailing reader.
#[derive(Debug)]
pub struct Tail {
    pub log_start: Offset,
    pub high_watermark: Offset,
    pub last_stable: Offset,
    /// No open or aborted transaction lies between the requested offset and the high watermark, so a `read_committed` reader may
    /// take all of it.
    pub is_committed: bool,
    /// Batches below the high watermark. Empty if the first of them is no longer in ring memory.
    pub slices: Vec<HotBatch>,
}

/// The partition's offsets, and its hot batches from `from` up to the high watermark. `None` if this replica does not serve
/// consumers.
#[must_use]
pub fn tail(partitions: &Partitions, rings: &Rings, partition: u32, from: Offset, size_max: usize) -> Option<Tail> {
    let state =
        partitions.get(partition).filter(|state| state.lifecycle().is_readable() && state.replica().serves_consumers())?;
    let (log_start, high_watermark) = (state.log_start(), state.high_watermark());
    let is_new = from >= log_start && from < high_watermark;
    let slices = if is_new { hot(partitions, rings, partition, from, high_watermark, size_max) } else { Vec::new() };
    let (last_stable, is_committed) = (state.last_stable(), state.is_committed(from, high_watermark));
    Some(Tail { log_start: state.positions().earliest_offset(), high_watermark, last_stable, is_committed, slices })
}

/// The requested batches that are in ring memory.
pub fn hot(
    partitions: &Partitions,
    rings: &Rings,
    partition: u32,
    offset: Offset,
    limit: Offset,
    size_max: usize,
) -> Vec<HotBatch> {
    let floor = |ring: u32| rings[ring].reader.floor();
    partitions.get(partition).map_or_else(Vec::new, |state| hot_slices(state.hot(), offset, limit, size_max, floor))
}

/// The consecutive batches in ring memory, starting with the one that contains `offset`.
pub fn hot_slices(
    batches: &VecDeque<HotBatch>,
    offset: Offset,
    limit: Offset,
    size_max: usize,
    floor: impl Fn(u32) -> u64,
) -> Vec<HotBatch> {
    let at = batches.partition_point(|hot| hot.next <= offset);
    let Some(first) = batches.get(at).filter(|hot| hot.base <= offset) else { return Vec::new() };
    let mut slices: Vec<HotBatch> = Vec::new();
    let mut size = 0;
    let mut expected = first.base;
    for hot in batches.range(at..) {
        let is_next = hot.base == expected && hot.next <= limit && hot.ring_position >= floor(hot.ring);
        let fits = slices.is_empty() || size + hot.slice.size() <= size_max;
        if !is_next || !fits {
            break;
        }
        size += hot.slice.size();
        expected = hot.next;
        slices.push(hot.clone());
    }
    slices
}

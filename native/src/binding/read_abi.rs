//! Encodes the results of partition reads for `store.rs`, as numbers in a `Float64Array` that JavaScript provides. A *word* is
//! one array element. ts/native/slices.ts and ts/native/tails.ts are the decoders.
//!
//! No batch is copied. Recent batches are still in a *ring*, the shared memory through which they were produced, so a result only
//! lists *slices*: where in a ring each batch is. Older batches can be returned as a *file region*, a range of a segment that is
//! sent with sendfile.
//!
//! Each read starts with its *bounds*: five offsets that say where the log starts and ends, and how far compaction has come. A
//! *tail* is the newest batches of a partition that readers are waiting on, with the partition's offsets.

use super::event_abi::{FILE_REGION_WORDS, STORE_CODES, encode_file_region, exact, index_of, read_failure};
use crate::storage::log::partition::Partition;
use crate::storage::{HotBatch, ReadOutcome, Store, Tail};

/// Numbers per batch that a read finds in ring memory: ring, high and low half of the slot position (which can exceed a
/// double's exact range), byte offset in the ring's data area, size, base offset, next offset.
const SLICE_WORDS: usize = 7;
/// Returned by `encode_read` when the result is a zero-copy file region. Lower than every failure code.
const FILE_REGION_RESULT: i32 = -100;
/// Numbers that precede the slices of a tail.
const TAIL_WORDS: usize = 5;
/// Numbers in the bounds of a read.
const BOUNDS_WORDS: usize = 5;

/// What a read says about its replica, beside the batches. ts/model/read-bounds.ts explains the numbers, and is their only decoder.
fn bounds_of(state: &Partition) -> [f64; BOUNDS_WORDS] {
    let purged_below = state.compaction().progress.purged_below;
    [state.positions().earliest_offset(), state.high_watermark(), state.last_stable(), purged_below, state.replaced_below()]
        .map(|offset| exact(offset.0))
}

/// Fills `words` and returns the result of `BindingStore::read`, which describes both.
pub fn encode_read(store: &Store, partition: u32, outcome: ReadOutcome, words: &mut [f64]) -> i32 {
    let (bounds, rest) = words.split_at_mut(BOUNDS_WORDS);
    bounds.copy_from_slice(&store.partition(partition).map(bounds_of).unwrap_or_default());
    match outcome {
        ReadOutcome::FileRegion(slice) => {
            rest[..FILE_REGION_WORDS].copy_from_slice(&encode_file_region(&slice));
            FILE_REGION_RESULT
        }
        ReadOutcome::Hot(slices) => {
            let targets = rest.as_chunks_mut::<SLICE_WORDS>().0;
            slices.iter().zip(targets).map(|(slice, target)| put_slice(store, slice, target)).count() as i32
        }
        ReadOutcome::Empty => 0,
        ReadOutcome::Pending => -1,
        ReadOutcome::Failed(error) => {
            let (code, details) = read_failure(&error);
            rest[..3].copy_from_slice(&details);
            failed_read(code)
        }
    }
}

/// The result of a read that failed with one of `STORE_CODES`.
pub fn failed_read(code: &'static str) -> i32 {
    -1 - index_of(&STORE_CODES, code) as i32
}

/// Encodes the bounds of a read, the log's size, its segment count, 1 if the high watermark is known, the highest position of a
/// consumer, and the number of followers that have reported (-1 if there are no other replicas), followed by the node id and end of
/// each.
pub fn put_extent(state: &Partition, words: &mut [f64]) {
    let (bounds, rest) = words.split_at_mut(BOUNDS_WORDS);
    bounds.copy_from_slice(&bounds_of(state));
    let (head, rest) = rest.split_at_mut(5);
    let reported = state.replica().followers().filter_map(|(node, end)| Some([f64::from(node), exact(end?.0)]));
    let count = reported.zip(rest.as_chunks_mut::<2>().0).map(|(follower, target)| *target = follower).count();
    head.copy_from_slice(&[
        exact(state.segments().size()),
        state.segments().len() as f64,
        f64::from(state.replica().is_leader() && state.replica().is_high_watermark_known()),
        exact(state.position_max().0),
        if state.replica().is_replicated() { count as f64 } else { -1.0 },
    ]);
}

/// Encodes one tail and returns the number of words used, or `None` if it does not fit. The first tail is truncated to fit.
pub fn put_tail(store: &Store, tail: Option<&Tail>, words: &mut [f64], is_first: bool) -> Option<usize> {
    let slices = tail.map_or(&[] as &[HotBatch], |tail| &tail.slices);
    let capacity = words.len().checked_sub(TAIL_WORDS)? / SLICE_WORDS;
    if slices.len() > capacity && !is_first {
        return None;
    }
    let count = slices.len().min(capacity);
    words[0] = tail.map_or(-1.0, |tail| exact(tail.log_start.0));
    words[1] = tail.map_or(-1.0, |tail| exact(tail.high_watermark.0));
    words[2] = tail.map_or(-1.0, |tail| exact(tail.last_stable.0));
    words[3] = f64::from(tail.is_some_and(|tail| tail.is_committed));
    words[4] = count as f64;
    let targets = words[TAIL_WORDS..].as_chunks_mut::<SLICE_WORDS>().0;
    slices.iter().zip(targets).for_each(|(slice, target)| put_slice(store, slice, target));
    Some(TAIL_WORDS + count * SLICE_WORDS)
}

fn put_slice(store: &Store, slice: &HotBatch, words: &mut [f64]) {
    let data = store.ring(slice.ring).data();
    let at = (slice.slice.address() - data.address()) as f64;
    let (high, low) = ((slice.ring_position >> 32) as u32, slice.ring_position as u32);
    words.copy_from_slice(&[
        f64::from(slice.ring),
        f64::from(high),
        f64::from(low),
        at,
        slice.slice.size() as f64,
        exact(slice.base.0),
        exact(slice.next.0),
    ]);
}

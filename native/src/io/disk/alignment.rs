use crate::io::{SharedSlice, BLOCK_SIZE};

/// Whether an operation meets the alignment required for a `Direct` file. Some devices accept less, but we enforce the same
/// rule everywhere so that code that works on one machine works on all.
pub(in crate::io) fn is_aligned(position: u64, slices: &[SharedSlice]) -> bool {
    let fits = |slice: &SharedSlice| slice.address().is_multiple_of(BLOCK_SIZE) && slice.size().is_multiple_of(BLOCK_SIZE);
    position.is_multiple_of(BLOCK_SIZE as u64) && slices.iter().all(fits)
}

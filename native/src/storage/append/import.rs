//! Divides an import into its batches (durability.md rules 46 and 48). An *import* is one append of several batches that were
//! copied from another log into a read-only partition. They keep their offsets, so there may be gaps between them. `append.rs`
//! calls `next_batch` until one batch is left.
//!
//! An import stays one `PendingAppend` that shrinks from the front. It waits at the front of its partition's queue and is
//! rejected as a whole, so no other append comes between its batches. Only its last batch is acknowledged.

use crate::io::SharedSlice;
use crate::protocol::records::batch::BatchHeader;
use crate::protocol::records::build::BatchBuilder;
use crate::storage::NO_REQUEST_ID;
use crate::storage::log::partition::{BatchMemory, Partition, PendingAppend};
use crate::storage::types::{Acks, BatchOffsets, Offset};

/// The batch to append next, and what is left of the import after it. Returns `None` if the import is down to its last batch,
/// or to malformed bytes, which validation rejects.
pub fn next_batch(state: &Partition, import: &PendingAppend) -> Option<(PendingAppend, SharedSlice)> {
    let header = BatchHeader::parse(import.slice.bytes()).ok()?;
    let unacknowledged = |slice, memory| PendingAppend { request_id: NO_REQUEST_ID, acks: Acks::None, slice, memory, ..*import };
    if header.base() > state.end() && ends_previous_epoch(state) {
        return Some((unacknowledged(empty_batch_at(state.end()), BatchMemory::Owned), import.slice.clone()));
    }
    let size = header.size as usize;
    let rest_size = import.slice.size().checked_sub(size).filter(|rest_size| *rest_size > 0)?;
    Some((unacknowledged(import.slice.sub_slice(0, size), import.memory.clone()), import.slice.sub_slice(size, rest_size)))
}

/// Whether the next batch ends an epoch. It must then not follow a gap, because an epoch ends where the next one's first batch
/// starts:
///
/// 1. The leader of epoch 1 appends offsets 90 to 99, which no follower receives.
/// 2. The leader of epoch 2, whose log ends at 90, imports a batch at 200. Epoch 1 now seems to end at 200.
/// 3. The former leader finds nothing to truncate, and keeps ten records that no other replica has.
fn ends_previous_epoch(state: &Partition) -> bool {
    state.epochs().latest().is_some_and(|latest| latest.leader_epoch != state.leader_epoch())
}

fn empty_batch_at(offset: Offset) -> SharedSlice {
    let batch = BatchBuilder::new().base_offset(offset.signed()).with_last_offset_delta(0).finish();
    SharedSlice::copy_of(&batch)
}

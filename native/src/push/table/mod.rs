//! Serves tables from one view of each topic, which all threads of the node share (decision 0189).
//!
//! ```text
//!   partitions ─► followers ─► view ─► audience ─► table ─► subscription ─► outlet ─► socket
//!                 host thread   all     equal        │
//!                             threads  selections    └─ rows that the view lacks come from the key index
//! ```
//! The view has the latest row of each key, and numbers its changes. A table is a selection of keys and one such sequence
//! number, so its cost does not depend on the partitions. Only the followers see elections, truncation and new partitions.
//!
//! A barrier proves that the view is current: TypeScript asks the leaders for the ends of the partitions, and the view reaches
//! them. Barriers run twice a second, and whenever a table opens or its client asks for one.
//!
//! A view that does not fit in memory is incomplete. It then keeps only the recent changes that some table has selected. A table
//! backfills the rest from the key index, up to the view's offsets.
//!
//! A stream is a table whose view keeps the topic's newest records instead of its rows (`recent.rs`). It loads some of those, and
//! then follows the changes. If it falls too far behind, it loads again.
//!
//! Invariants:
//!
//! 1. A client has every selected change up to its table's position, or a later row of the same key.
//! 2. The view has every selected change after `Rows::forgotten`. A table that is further behind reloads or backfills.
//! 3. A table is live only while a barrier that began at most 2 s ago has been reached, and the table keeps up with the view.
//!    After the view was stale, or the table's thread has stalled, the table must first reach the newest barrier.
//! 4. Encoded rows are shared only within an audience. Key limits are part of its selection.
//! 5. For a table with `last`, the first invariant covers the rows at or above its floor, and all changes after its ranking began.
//! 6. A table that hides the past gets no value that was replaced before it opened, and no key that was deleted before then.

mod barriers;
pub mod checkpoint;
mod follower;
mod pages;
mod ranking;
mod recent;
mod rows;
mod state;
mod tables;
#[cfg(test)]
mod tests;
mod view;
mod views;

pub(super) use follower::Follower;
pub use recent::Newest;
pub use state::BackfillRange;
pub use tables::Tables;
pub(super) use tables::Work;
pub use view::PartitionEnds;
pub(super) use views::Views;
pub use views::{ViewKind, ViewName, ViewStatus};

use crate::storage::types::Offset;
use std::sync::Arc;

/// Numbers the changes of one view.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Sequence(u64);

/// The offset of each partition. Those that were added later are at 0.
type Offsets = Arc<[Offset]>;

/// A position in a view.
#[derive(Clone, Default)]
struct Mark {
    sequence: Sequence,
    /// The view had applied every record below these offsets by then. They may be a few records older than `sequence`.
    offsets: Offsets,
}

fn offset_in(offsets: &[Offset], partition: u32) -> Offset {
    offsets.get(partition as usize).copied().unwrap_or_default()
}

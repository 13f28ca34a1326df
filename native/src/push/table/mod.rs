//! Serves tables: clients that want the latest value of each key of a topic, and every later change. docs/internals/tables.md
//! explains the design with examples, and decision 0189 gives the reasons.
//!
//! A node reads a topic once, into a *view* that all its threads share. The view has the latest row of each key, and gives each
//! change a sequence number. A table is a *selection* of keys and a position, which is one such number. Say `a` changes at 41 and
//! 43, and `b` at 42. A table at 40 is sent the rows of 42 and 43. Changes are not queued, so a slow client skips replaced
//! values.
//!
//! ```text
//!   partitions ─► followers ─► view ─► audience ─► table ─► subscription ─► outlet ─► socket
//!                 host thread   all     equal        │
//!                             threads  selections    └─ rows that the view lacks come from the key index
//! ```
//!
//! A `Follower` applies one partition's records to the view. Only the followers see elections, truncation and new partitions.
//! A *barrier* proves that the view is current (`barriers.rs`). A view that does not fit in memory is *incomplete*, and keeps
//! only recent changes. Its tables *backfill*: they read their other rows from the key index. A stream is a table whose view
//! keeps the topic's newest records instead of its rows (`recent.rs`).
//!
//! Invariants:
//!
//! 1. A client has every selected change up to its table's position, or a later row of the same key.
//! 2. The view has every selected change after `Rows::forgotten`. A table that is further behind reloads or backfills.
//! 3. A table is live only while a barrier that began at most 2 s ago has been reached, and the table keeps up with the view.
//!    After the view was stale, or the table's thread has stalled, the table must first reach the newest barrier.
//! 4. Encoded rows are shared only within an audience. The key limits of a client's token are part of the selection.
//! 5. For a table with `last`, the first invariant covers the rows at or above its floor, and all changes after its ranking
//!    began.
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

/// One offset for each partition. A partition that was added later has no entry, and counts as being at offset 0.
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

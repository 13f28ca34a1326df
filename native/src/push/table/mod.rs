//! Serves tables: clients that want the latest value of each key of a topic, and every later change. docs/internals/tables.md
//! explains the design with examples, and decision 0189 gives the reasons.
//!
//! If each table were a consumer, each would read the topic from its start. So a node reads a topic once, into a *view* in memory
//! that all its threads share. The view has a *row* for each key, which is the key's latest record, and gives each change a
//! sequence number. A table is a *selection* (the keys that it wants) and a *position*, which is one such number. Say `a` changes
//! at 41 and 43, and `b` at 42. A table at 40 is sent the rows of 42 and 43. Changes are not queued, so a slow client skips
//! replaced values.
//!
//! ```text
//!   partitions ─► view writers ─► view ─► audience ─► table ─► subscription ─► outlet ─► socket
//!                 host thread      all                  │
//!                                threads                └─ rows that the view lacks come from the key index
//! ```
//!
//! - The *host* is the thread that opened the view. It has a `ViewWriter` for each partition, which applies that partition's
//!   records to the view.
//! - An *audience* is the tables of one thread that have the same view and selection. An *outlet* is a client's connection.
//! - A *barrier* proves that the view is current: the node asks the leaders where their logs end, and waits until the view has
//!   read that far (`barriers.rs`). A table that is known to be current is *live*, and any other is *stale*.
//! - A view that does not fit in memory is *incomplete*, and keeps only recent changes. Its tables *backfill*: they read their
//!   other rows from the log, with the help of the key index, which lists where each key's records are.
//! - A table with `last` wants only the most recently written rows. A *ranking* finds their keys, and its *floor* says how far
//!   back they reach (`ranking.rs`).
//! - A *stream* is a table whose view keeps the topic's newest records instead of its rows (`recent.rs`).
//!
//! Invariants, each with the place that asserts it. The node cannot see what a client holds, so it asserts the steps that the
//! first and the fifth rely on. `tests.rs` compares the clients' rows with the logs.
//!
//! 1. A client has every selected change up to its table's position, or a later row of the same key. `Table::skip_to`, the only
//!    way to move without a page of rows, asserts that the table is not in the middle of sending any.
//! 2. The view has every selected change after `View::forgotten`. A table that is further behind loads again or backfills.
//!    `Draft::add_changes` asserts that no table asks for an earlier change.
//! 3. A table is live only while a barrier that began at most 2 s ago has been reached, and the table keeps up with the view.
//!    After the view was stale, or the table's thread has stalled, the table must first reach the newest barrier.
//!    `Tables::poll_view` asserts the barrier's age, and `Table::status` that a live table has loaded and caught up.
//! 4. Encoded rows are shared only within an audience. The key limits of a client's token are part of the selection.
//!    `Table::advance` asserts that each page was read with the table's selection.
//! 5. For a table with `last`, the first invariant covers the rows at or above its floor, and all changes after its ranking
//!    began. `Ranking::finish` asserts that the floor is not above any row that the ranking has kept.
//! 6. A table that hides the past, because its client may read only current rows, gets no value that was replaced before it
//!    opened, and no key that was deleted before then. `Table::start_load` asserts that it does not resume from a checkpoint, and
//!    `Table::advance` that no page of its load was read before its barrier.

mod barriers;
pub mod checkpoint;
mod pages;
mod ranking;
mod recent;
mod rows;
mod state;
mod tables;
#[cfg(test)]
mod tests;
mod view;
mod view_writer;
mod views;

pub use recent::Newest;
pub use state::BackfillRange;
pub use tables::Tables;
pub(super) use tables::Work;
pub use view::PartitionEnds;
pub(super) use view_writer::ViewWriter;
pub(super) use views::Views;
pub use views::{ViewKind, ViewName, ViewStatus};

use crate::storage::types::Offset;
use std::sync::Arc;

/// The number of a change in one view. All partitions share one series, and the first change is number 1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Sequence(u64);

/// One offset for each partition. A partition that was added later has no entry, and counts as being at offset 0.
type Offsets = Arc<[Offset]>;

/// A position in a view, both as a sequence number and as offsets. A backfill or a checkpoint needs the offsets.
#[derive(Clone, Default)]
struct Mark {
    sequence: Sequence,
    /// The view had applied every record below these offsets by then. They may be a few records older than `sequence`.
    offsets: Offsets,
}

fn offset_in(offsets: &[Offset], partition: u32) -> Offset {
    offsets.get(partition as usize).copied().unwrap_or_default()
}

//! Pushes records to WebSocket subscribers (decision 0173).
//!
//! ```text
//!   log ─► feed ─┬──────────────────────────┬─► cursor ─► subscription ─► outlet ─► socket
//!                └─► matcher ─► audience ───┘   offset    credit          quota
//! ```
//! A cursor is one subscription's position in one partition. It follows a feed, which is that partition at one isolation level on
//! this thread. An outlet is a connection. TypeScript authorizes a subscription, finds its start, and chooses its replica.
//!
//! A table is one cursor for a whole topic. It follows a view instead of a feed (`table/`).
//!
//! A cursor takes batches from memory, whether it is at the end or a little behind. If its next batch is not there, it stops and
//! asks TypeScript for a read, because old batches may be on another node or in tiered storage. The same happens whenever a limit
//! is reached. Nothing is therefore queued for a slow subscriber, and it costs only its offset.
//!
//! Invariants:
//!
//! 1. A cursor's offset moves only together with a push, or over records that it has not selected.
//! 2. A push starts only while the subscription has credit. Only a single batch, or a page of rows, may overdraw it.
//! 3. A subscription has at most one read, and its cursors take turns.
//!
//! This module performs no I/O and reads no clock. The `Host` supplies the log's memory, and the caller sends the pushes.

mod cursor;
mod cursors;
mod feed;
pub mod filter;
mod flow;
mod history;
mod hub;
mod matcher;
pub mod payload;
mod scan;
pub mod table;
#[cfg(test)]
mod tests;
pub mod walk;

pub use cursors::Cursors;
pub use history::{History, HistorySpec, Match};
pub use hub::Hub;
pub use payload::{Bytes, Payload};
pub use scan::{CaughtUp, Chunk, Latest, Sampling, Scan, ScanStep};

use crate::net::ConnectionNumber;
use crate::protocol::websocket::Push;
use crate::storage::types::{Offset, PartitionId};
use std::rc::Rc;

// TypeScript chooses these ids, and never reuses one.

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FeedId(pub u64);
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CursorId(pub u64);
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct SubscriptionId(pub u64);
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct OutletId(pub u64);
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ViewId(pub u64);

#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// The most bytes of batches in one push.
    pub push_size_max: usize,
    /// An outlet gets no further push in a run once it has this many bytes, because its socket may be full by then.
    pub round_size: usize,
    /// The most bytes in all views of the node together.
    pub latest_values_size_max: usize,
    /// The cost (see `walk.rs`) of one step of filtering.
    pub step_cost: usize,
}

/// A partition's offsets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Ends {
    pub log_start: Offset,
    pub high_watermark: Offset,
    pub last_stable: Offset,
}

impl Ends {
    /// The newest of each offset. None of them falls while a feed lasts.
    #[must_use]
    pub fn max(self, other: Self) -> Self {
        Self {
            log_start: self.log_start.max(other.log_start),
            high_watermark: self.high_watermark.max(other.high_watermark),
            last_stable: self.last_stable.max(other.last_stable),
        }
    }

    /// The offset at which a read with this isolation level ends.
    #[must_use]
    pub fn visible(&self, is_committed: bool) -> Offset {
        if is_committed { self.last_stable } else { self.high_watermark }
    }
}

pub struct FeedSpec {
    pub partition: PartitionId,
    pub leader_epoch: i32,
    pub is_committed: bool,
    pub ends: Ends,
    pub sink: Sink,
}

/// What takes a feed's batches.
pub enum Sink {
    Cursors,
    /// For cursors that have a selection.
    Matcher(MatcherSpec),
    View(ViewId),
}

pub struct MatcherSpec {
    /// Threads share a matcher by this name if they read the same log at the same isolation level.
    pub name: String,
    pub topic_name: String,
    /// Whether the replica is in this thread's shard.
    pub has_partition: bool,
}

pub struct SubscriptionSpec {
    pub outlet: OutletId,
    /// The id that the client knows, and whether pushes carry it.
    pub number: u32,
    pub is_tagged: bool,
    pub credit: i64,
    pub credit_max: i64,
    /// Identifies the client for the limit on overlapping filters.
    pub client: u64,
    pub selection: Option<SelectionSpec>,
}

pub struct SelectionSpec {
    /// Equal selections have the same name.
    pub name: String,
    pub filter: filter::Filter,
    pub interval_ms: u64,
    pub last: usize,
}

/// The limits that a client's quotas put on an outlet.
#[derive(Clone, Copy, Default)]
pub struct Quota {
    /// If set, pushes need an allowance, and have at most this size unless one batch is larger.
    pub push_size_max: Option<usize>,
    /// If set, the cost of matching is reported whenever it reaches this.
    pub matching_cost_max: Option<f64>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Position {
    pub next: Offset,
    /// Where the last push ended, or else the start. It is below `next` if the records in between were not selected.
    pub pushed_next: Offset,
    /// A leader epoch whose log has everything below `next`, or -1 if the cursor has not moved.
    pub leader_epoch: i32,
}

/// Work that the cursors hand to TypeScript.
#[derive(Debug)]
pub enum Event {
    /// Read about `size_max` bytes of the log at `position` and send them. Then call `end_read`, and `start_cursor` to resume.
    CursorRead { cursor: CursorId, position: Position, size_max: usize },
    /// Read once for all live cursors of the feed, then call `end_feed_read`.
    FeedRead { feed: FeedId, from: Offset },
    /// The feed's log was truncated. Start its cursors again on a new feed.
    FeedBroken(FeedId),
    /// The host no longer follows the feed's log: its link has closed, or its replica has another role or was truncated.
    FeedUnwatched(FeedId),
    /// Charge at least this many bytes to the client's quota, then call `add_allowance`.
    Allowance { outlet: OutletId, size: usize },
    /// Charge this cost to the client's quota.
    MatchingCost { outlet: OutletId, cost: f64 },
    /// Send this push, whose outlet has no native socket.
    Push { cursor: CursorId, head: Push, batches: Vec<u8> },
    /// Send this ServerMessage of a table, whose outlet has no native socket.
    Message { table: CursorId, bytes: Vec<u8> },
    /// Wait for send memory, read the table's ranges if it has any, and then call `Tables::end_read`.
    TableRead(CursorId),
    /// Start a barrier, now or after the one that is running.
    BarrierWanted(ViewId),
    /// The view's host has closed it. End its tables.
    ViewClosed(ViewId),
}

/// The part of a message that precedes its payload.
pub enum Head {
    Push(Push),
    Encoded(Vec<u8>),
}

pub struct SocketPush {
    pub socket: ConnectionNumber,
    pub head: Head,
    pub payload: Option<Rc<Payload>>,
}

#[derive(Clone, Copy, Debug, Default)]
pub struct Counters {
    /// New batches or selections, and their bytes, each counted once whatever the number of subscribers.
    pub publishes: u64,
    pub published_size: u64,
    pub deliveries: u64,
    /// Bytes sent to cursors that were behind.
    pub caught_up_size: u64,
    pub scanned_size: u64,
    pub evicted_size: u64,
}

/// The log cannot be followed any further. See `Event::FeedUnwatched`.
pub struct Broken;

/// The logs and sockets of a thread. TypeScript supplies the tails of any other log with `on_tail`.
pub trait Host {
    /// Returns the feed's newest offsets if it has them, and arranges for `Cursors::wake_feed` or `on_tail` when they change.
    fn watch(&mut self, feed: FeedId, end: Offset) -> Result<Option<Ends>, Broken>;

    /// The batches from the one that contains `from`, if they are in memory and none is aborted. The first may exceed `size_max`.
    fn read(&mut self, feed: FeedId, from: Offset, size_max: usize) -> Option<Payload>;

    /// Whether the socket accepts more bytes. After returning false, the host calls `Cursors::on_writable` later.
    fn is_writable(&self, socket: ConnectionNumber) -> bool;
    /// Called once for a socket that carries both live pushes and old batches, which must not pile up in front of them.
    fn keep_queue_short(&mut self, socket: ConnectionNumber);
}

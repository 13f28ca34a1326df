//! Flow control for pushes to WebSocket subscribers. A *cursor*, which is one subscription's position in one partition, may push
//! only while all of these hold:
//!
//! - Its subscription has *credit*: bytes that the client has granted. All cursors of the subscription share them.
//! - The socket of its *outlet*, the connection, accepts more bytes.
//! - If the client has a quota, the outlet has an *allowance*: bytes that TypeScript has charged to the quota in advance.
//!
//! A cursor whose batches are not in memory asks TypeScript to read the log, and reserves credit for that read. Say a
//! subscription has 100 KiB of credit, and a read reserves 64 KiB. Its other cursors can spend 36 KiB meanwhile. If the read
//! sends 40 KiB, the other 24 KiB return. A subscription has one read at a time.
//!
//! This file keeps the counts and the waiting cursors. `cursor.rs` applies them to each push.

use super::filter::Selection;
use super::{CursorId, Host, OutletId, Quota};
use crate::net::ConnectionNumber;
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

/// How many more credit messages than pushes and reads a subscription may have before they count as a flood.
const SPARE_GRANTS: u64 = 8;
/// A push of new records cannot overtake a large message of old ones that is partly sent. So after each live push, this many
/// reads of the log for the same connection are limited to `SMALL_READ_SIZE`.
const SMALL_READS_COUNT: u8 = 64;
const SMALL_READ_SIZE: usize = 256 << 10;

/// Cursors that wait for the same thing, oldest first. A removed cursor stays listed for a while, so that removing it is cheap.
#[derive(Default)]
pub struct WaitList {
    pub cursors: VecDeque<CursorId>,
    removals_count: usize,
}

impl WaitList {
    /// Called when a cursor that may be listed has been removed.
    pub fn on_removed(&mut self, exists: impl Fn(&CursorId) -> bool) {
        self.removals_count += 1;
        if 2 * self.removals_count > self.cursors.len() {
            self.cursors.retain(exists);
            self.removals_count = 0;
        }
    }

    pub fn pop(&mut self, exists: impl Fn(&CursorId) -> bool) -> Option<CursorId> {
        std::iter::from_fn(|| self.cursors.pop_front()).find(exists)
    }
}

pub struct Subscription {
    pub outlet: OutletId,
    pub number: u32,
    pub is_tagged: bool,
    pub client: u64,
    pub selection: Option<Arc<Selection>>,
    pub credit: Credit,
}

/// A cursor's place in the queue for its subscription's credit. The cursor that was served longest ago comes first, so one that
/// wakes up and has to wait again keeps its place.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct QueuePlace {
    pub served_at: u64,
    pub cursor: CursorId,
}

/// The bytes that a client has allowed one subscription, and the cursors that wait for them.
#[derive(Default)]
pub struct Credit {
    /// The unspent credit, excluding the bytes reserved for a read. Negative after an overdraft.
    balance: i64,
    balance_max: i64,
    /// The cursor that TypeScript reads for, and the bytes that are reserved for it.
    read: Option<(CursorId, usize)>,
    /// The cursors that wait for credit.
    starved: BTreeSet<QueuePlace>,
    /// The cursors that wait for the read to end.
    unread: BTreeSet<QueuePlace>,
    /// How many pushes and reads the subscription's cursors have got.
    served_count: u64,
    grants_count: u64,
}

impl Credit {
    pub fn new(balance: i64, balance_max: i64) -> Self {
        Self { balance: balance.min(balance_max), balance_max, ..Self::default() }
    }

    pub fn left(&self) -> usize {
        self.balance.max(0) as usize
    }

    /// Whether another credit message is plausible. A client has no reason to grant credit much more often than it gets pushes.
    pub fn expects_grant(&self) -> bool {
        self.grants_count < self.served_count + SPARE_GRANTS
    }

    pub fn add(&mut self, size: i64) {
        self.grants_count += u64::from(self.expects_grant());
        self.balance = self.balance.saturating_add(size).min(self.balance_max);
    }

    pub fn spend(&mut self, size: usize) {
        self.balance = self.balance.saturating_sub(size as i64);
    }

    /// False during a read, because an overdraft would spend the credit that is reserved for it.
    pub fn may_overdraw(&self) -> bool {
        self.read.is_none()
    }

    pub fn wait(&mut self, place: QueuePlace) {
        self.starved.insert(place);
    }

    /// Returns `QueuePlace::served_at` for a cursor that has just got a push or a read.
    pub fn count_served(&mut self) -> u64 {
        self.served_count += 1;
        self.served_count
    }

    /// Returns false if the cursor has to wait for another one's read.
    pub fn start_read(&mut self, place: QueuePlace, reserved_size: usize) -> bool {
        if self.read.is_some() {
            self.unread.insert(place);
            return false;
        }
        self.spend(reserved_size);
        self.read = Some((place.cursor, reserved_size));
        true
    }

    pub fn end_read(&mut self, cursor: CursorId) {
        if let Some((_, reserved_size)) = self.read.take_if(|(reader, _)| *reader == cursor) {
            self.balance += reserved_size as i64;
        }
    }

    pub fn on_removed(&mut self, place: QueuePlace) {
        self.end_read(place.cursor);
        self.starved.remove(&place);
        self.unread.remove(&place);
    }

    /// Takes the next cursor that waits for credit, and the next that waits to read. This is called again after each cursor's
    /// step, so a little credit does not wake thousands at once.
    pub fn take_next(&mut self) -> [Option<QueuePlace>; 2] {
        if self.balance <= 0 {
            return [None; 2];
        }
        let mut next = [self.starved.pop_first(), if self.read.is_none() { self.unread.pop_first() } else { None }];
        next.sort_unstable();
        next
    }
}

/// What an outlet has carried so far.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub enum Traffic {
    #[default]
    NothingLive,
    Live,
    /// A cursor has read stored batches from the log after one was live.
    Mixed,
}

#[derive(Default)]
pub struct Outlet {
    /// `None` for a connection without a native socket, whose pushes TypeScript sends.
    pub socket: Option<ConnectionNumber>,
    pub is_paused: bool,
    pub traffic: Traffic,
    small_reads_left: u8,
    /// The cursors that wait for socket space or an allowance.
    pub waiting: WaitList,
    quota: Quota,
    /// Bytes that TypeScript has charged to the quota in advance.
    allowance: usize,
    pub awaits_allowance: bool,
    matching_cost: f64,
    /// The number of the last run in which the outlet got pushes, and their bytes.
    round: (u64, usize),
}

impl Outlet {
    pub fn new(socket: Option<ConnectionNumber>) -> Self {
        Self { socket, ..Self::default() }
    }

    pub fn is_writable(&self, host: &impl Host) -> bool {
        !self.is_paused && self.socket.is_none_or(|socket| host.is_writable(socket))
    }

    /// Whether a small message can be sent, even if a quota has paused the pushes. An outlet without a native socket is also
    /// paused when its connection is full, so there any pause counts as having no space.
    pub fn has_space(&self, host: &impl Host) -> bool {
        self.socket.map_or(!self.is_paused, |socket| host.is_writable(socket))
    }

    /// Returns the unused allowance.
    pub fn set_quota(&mut self, quota: Quota) -> usize {
        self.quota = quota;
        std::mem::take(&mut self.allowance)
    }

    pub fn push_size_max(&self) -> usize {
        self.quota.push_size_max.unwrap_or(usize::MAX)
    }

    /// The size for which to look up batches. Staying within a new allowance ensures that it suffices.
    pub fn read_size_max(&self) -> usize {
        self.push_size_max().min(if self.allowance > 0 { self.allowance } else { usize::MAX })
    }

    /// The bytes that the allowance lacks for a push of this size.
    pub fn shortfall(&self, size: usize) -> usize {
        self.quota.push_size_max.map_or(0, |_| size.saturating_sub(self.allowance))
    }

    pub fn add_allowance(&mut self, size: usize) {
        self.allowance += size;
        self.awaits_allowance = false;
    }

    pub fn size_in_run(&self, run: u64) -> usize {
        if self.round.0 == run { self.round.1 } else { 0 }
    }

    /// Counts a read of the log, and returns the most bytes that it may push.
    pub fn next_read_size_max(&mut self) -> usize {
        let Some(left) = self.small_reads_left.checked_sub(1) else { return usize::MAX };
        self.small_reads_left = left;
        SMALL_READ_SIZE
    }

    pub fn on_pushed(&mut self, run: u64, size: usize, is_live: bool) {
        if is_live {
            self.small_reads_left = SMALL_READS_COUNT;
        }
        self.round = (run, self.size_in_run(run) + size);
        self.allowance = self.allowance.saturating_sub(size);
    }

    /// Adds to the connection's cost of matching filters, and returns the total once it must be charged to the client's quota.
    /// A paused connection is charged later instead, when it reads the records from the log.
    pub fn add_matching_cost(&mut self, cost: f64) -> Option<f64> {
        let cost_max = self.quota.matching_cost_max.filter(|_| !self.is_paused)?;
        self.matching_cost += cost;
        (self.matching_cost >= cost_max).then(|| std::mem::take(&mut self.matching_cost))
    }
}

//! Limits on connections that have not logged in. JavaScript authenticates them and enforces the login timeout. Until it calls
//! [`Net::on_login`], a connection may send only small frames, one at a time.
//!
//! The number of these pending logins is limited too (`ConnectionLimiter::pending_max`). A new connection is always accepted,
//! because in the kernel's backlog an attacker's connections would delay all others. It replaces the oldest connection of the
//! address that has the most. If that were the whole rule, a storm of honest clients could replace each one before it has logged
//! in. So half of an address's places stay with its first connections for `GRACE_MS`, and only the other half go to its newest.
//!
//! A connection keeps its receive buffer while the buffer has undelivered bytes, so a few hundred connections that each send one
//! byte would take the whole pool of receive memory from authenticated clients. Those that have not logged in may keep a quarter
//! of it. Beyond that, the oldest such connection of the address that has the most is closed. A connection that has not sent its
//! HTTP request head counts among them even if its listener requires no login. The incomplete frames of visitors, which are
//! clients with a limited token, may keep another quarter. A connection that keeps a buffer in either way is a *holder*.

use super::connection_limiter::{ConnectionLimiter, prefix_of};
use super::connections::{Connection, Connections};
use super::event::ConnectionNumber;
use super::fair_order::fair_order;
use super::pool::Pool;
use std::collections::{BTreeMap, HashMap, VecDeque};
use std::net::IpAddr;

/// Bounds the time that scanning the holders takes, however large the pool is.
const HOLDERS_MAX: usize = 256;
/// Longer than a login takes when the node or the client is overloaded. Otherwise none would finish.
pub(super) const GRACE_MS: u64 = 20_000;

/// The pending logins that share one limit. WebSockets and HTTP connections that are closing return to it, because their peers
/// can delay that.
#[derive(Default)]
pub(super) struct PendingLogins {
    /// Each connection and the time at which it was added, by ticket. Tickets ascend.
    entries: BTreeMap<u64, (ConnectionNumber, u64)>,
    last_ticket: u64,
}

impl PendingLogins {
    /// Returns the connection's ticket.
    pub fn add(&mut self, number: ConnectionNumber, now_ms: u64) -> u64 {
        self.last_ticket += 1;
        self.entries.insert(self.last_ticket, (number, now_ms));
        self.last_ticket
    }

    pub fn remove(&mut self, ticket: u64) {
        self.entries.remove(&ticket);
    }

    /// The connections to close if there are more than `count_max`. Choosing them needs a sort of all entries, so it goes a 32nd
    /// below `count_max`, and the next few connections need no sort.
    pub fn surplus(
        &self,
        count_max: usize,
        connections: &Connections,
        limiter: &ConnectionLimiter,
        now_ms: u64,
    ) -> Vec<ConnectionNumber> {
        if self.entries.len() <= count_max {
            return Vec::new();
        }
        let old_count = self.entries.values().take_while(|(_, since_ms)| since_ms + GRACE_MS <= now_ms).count();
        let all: Vec<_> = self.entries.values().map(|(number, _)| connections.get(*number).expect("it is open")).collect();
        let (old, young) = all.split_at(old_count);
        let mut by_address: HashMap<IpAddr, Vec<usize>> = HashMap::new();
        for (index, connection) in young.iter().enumerate() {
            by_address.entry(prefix_of(connection.client, 64)).or_default().push(index);
        }
        // Within an address, the newest and the oldest connections are kept first, and those in the middle are closed. Ties are
        // broken by the same order over all addresses, which matters if each address has only one connection. Connections that
        // are older than `GRACE_MS` rank last.
        let mut ranked = Vec::new();
        for own in by_address.values() {
            ranked.extend(
                own.iter().enumerate().map(|(at, &index)| (ends_first(at, own.len()), ends_first(index, young.len()), index)),
            );
        }
        ranked.sort_unstable();
        let best_first = ranked.iter().map(|(_, _, index)| young[*index]).chain(old.iter().rev().copied());
        fair_order(best_first, limiter).0.split_off(count_max - count_max / 32)
    }
}

/// The rank of an index in the order: last, first, second to last, second, and so on.
fn ends_first(index: usize, count: usize) -> usize {
    (2 * (count - 1 - index)).min(2 * index + 1)
}

#[derive(Default)]
pub(super) struct LoginLimits {
    /// The maximum frame size before the login, for each listener that requires one.
    frame_size_max: HashMap<u32, u32>,
    before_login: Holders,
    visitors: Holders,
}

impl LoginLimits {
    /// `None` if the listener requires no login.
    pub fn frame_size_max(&self, listener: u32) -> Option<u32> {
        self.frame_size_max.get(&listener).copied()
    }

    pub fn require(&mut self, listener: u32, frame_size_max: u32) {
        self.frame_size_max.insert(listener, frame_size_max);
    }

    /// Called when a connection stops receiving for now. One that is queued again is only waiting for its turn.
    pub fn note_holder(&mut self, connection: &Connection) {
        match connection.input.is_queued {
            false if holds_buffer_before_login(connection) => self.before_login.add(connection.number),
            false if holds_buffer_as_visitor(connection) => self.visitors.add(connection.number),
            _ => {}
        }
    }

    /// The holders that must be closed, because together they keep too much of the pool.
    pub fn take_evicted(&mut self, connections: &Connections, pool: &Pool, limiter: &ConnectionLimiter) -> Vec<ConnectionNumber> {
        let mut evicted = self.before_login.take_evicted(holds_buffer_before_login, connections, pool, limiter);
        evicted.extend(self.visitors.take_evicted(holds_buffer_as_visitor, connections, pool, limiter));
        evicted
    }
}

#[derive(Default)]
struct Holders {
    /// Connections that have kept a buffer, oldest first. Some may have released it since.
    holders: VecDeque<ConnectionNumber>,
    has_new_holders: bool,
}

impl Holders {
    fn add(&mut self, number: ConnectionNumber) {
        self.has_new_holders = true;
        if !self.holders.contains(&number) {
            self.holders.push_back(number);
        }
    }

    fn take_evicted(
        &mut self,
        holds: fn(&Connection) -> bool,
        connections: &Connections,
        pool: &Pool,
        limiter: &ConnectionLimiter,
    ) -> Vec<ConnectionNumber> {
        let mut evicted = Vec::new();
        if !std::mem::take(&mut self.has_new_holders) {
            return evicted;
        }
        let size_of = |number| {
            connections.get(number).and_then(|holder| holder.input.cursor).map_or(0, |cursor| pool.slice(cursor.buffer_id).size())
        };
        self.holders.retain(|number| connections.get(*number).is_some_and(holds));
        let mut held_size: usize = self.holders.iter().map(|number| size_of(*number)).sum();
        let held_size_max = pool.memory().size() / 4;
        // One may always stay, so that the largest frame can arrive in a small pool.
        while self.holders.len() > 1 && (held_size > held_size_max || self.holders.len() > HOLDERS_MAX) {
            let newest_first = self.holders.iter().rev().filter_map(|number| connections.get(*number));
            let oldest = fair_order(newest_first, limiter).0.pop().expect("there are several holders");
            self.holders.retain(|number| *number != oldest);
            held_size -= size_of(oldest);
            evicted.push(oldest);
        }
        evicted
    }
}

fn holds_buffer_before_login(connection: &Connection) -> bool {
    (connection.frames.login_frame_size_max.is_some() || !connection.frames.is_handshake_done)
        && connection.input.cursor.is_some_and(|cursor| !cursor.is_empty())
}

fn holds_buffer_as_visitor(connection: &Connection) -> bool {
    connection.frames.visitor_frame_size_max.is_some()
        && connection.input.partial_since_ms.is_some()
        && !holds_buffer_before_login(connection)
}

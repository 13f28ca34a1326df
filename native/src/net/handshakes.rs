//! The TLS handshakes of accepted connections. A connection is reported as `Accepted` only when its handshake is complete,
//! so the caller knows its certificate from the start and never hears of one that fails.
//!
//! Anyone who can reach the port can start a handshake, so everything about them is bounded: their number (`login.rs`), their
//! duration, their size (`HANDSHAKE_SIZE_MAX`) and their share of a busy thread. Addresses take turns.
//!
//! Answering a client's hello costs a key exchange and a signature. The cheap steps after that go ahead of all hellos. Otherwise
//! they would queue behind a whole crowd's hellos, and every client of the crowd would finish last.

use super::connection_limiter::ConnectionLimiter;
use super::connections::Connections;
use super::event::ConnectionNumber;
use super::fair_order::fair_order;
use crate::io::socket::tls::{ClientAuth, TlsCredentials};
use std::collections::{BTreeSet, HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

/// The handshake steps that any tick may take. A step can include a key exchange and a signature, up to a millisecond of CPU.
pub(super) const STEPS_PER_TICK: usize = 4;
/// The most time that one tick spends on further steps.
const TICK_MS_MAX: u64 = 50;
/// How many steps of one client may go ahead of all hellos, in case its final handshake messages arrive in pieces. After that, it
/// queues with the hellos again.
const LAST_STEPS_MAX: usize = 8;

/// How a listener secures its connections.
#[derive(Clone)]
pub struct TlsListener {
    pub credentials: Arc<TlsCredentials>,
    pub client_auth: ClientAuth,
}

struct Pending {
    since_ms: u64,
    is_readable: bool,
    /// The steps that may still go ahead of all hellos. `None` until the client's hello has been answered.
    last_steps_count: Option<usize>,
}

#[derive(Default)]
pub(super) struct Handshakes {
    /// The connections that have not been reported as accepted.
    pending: HashMap<ConnectionNumber, Pending>,
    by_age: BTreeSet<(u64, ConnectionNumber)>,
    /// A connection with new input is in one of these three lists, which may also name closed connections. `last_steps` has those
    /// whose hello was answered, and runs first. `this_round` is in fair order by address (`fair_order.rs`), and is refilled from
    /// `later` when it is empty.
    last_steps: VecDeque<ConnectionNumber>,
    this_round: VecDeque<ConnectionNumber>,
    later: Vec<ConnectionNumber>,
    /// The time of the previous tick, if it left steps undone.
    behind_at_ms: Option<u64>,
}

impl Handshakes {
    pub fn on_readable(&mut self, number: ConnectionNumber) {
        let Some(pending) = self.pending.get_mut(&number).filter(|pending| !pending.is_readable) else { return };
        pending.is_readable = true;
        if let Some(count @ 1..) = &mut pending.last_steps_count {
            *count -= 1;
            self.last_steps.push_back(number);
        } else {
            self.later.push(number);
        }
    }

    pub fn has_readable(&self) -> bool {
        !self.last_steps.is_empty() || !self.this_round.is_empty() || !self.later.is_empty()
    }

    pub fn pop_readable(&mut self, connections: &Connections, limiter: &ConnectionLimiter) -> Option<ConnectionNumber> {
        loop {
            if self.this_round.is_empty() && !self.later.is_empty() {
                let (mut order, length) = fair_order(self.later.iter().filter_map(|number| connections.get(*number)), limiter);
                // Take at least a 32nd of the connections, so that the list is not sorted again after every few steps.
                self.later = order.split_off(length.max(order.len() / 32));
                self.this_round = order.into();
            }
            let number = self.last_steps.pop_front().or_else(|| self.this_round.pop_front())?;
            if let Some(pending) = self.pending.get_mut(&number) {
                pending.is_readable = false;
                return Some(number);
            }
        }
    }

    pub fn on_answered(&mut self, number: ConnectionNumber) {
        self.pending
            .entry(number)
            .and_modify(|pending| pending.last_steps_count = pending.last_steps_count.or(Some(LAST_STEPS_MAX)));
    }

    /// Whether the connection's hello is still to be answered, and it has waited behind others.
    pub fn starts_late(&self, number: ConnectionNumber) -> bool {
        self.behind_at_ms.is_some() && self.pending.get(&number).is_some_and(|pending| pending.last_steps_count.is_none())
    }

    /// The time that this tick may spend on steps beyond `STEPS_PER_TICK`: a third of the time since the previous tick, if that
    /// left steps undone. Without it, a thread with long ticks would admit few clients.
    pub fn time_budget(&self, now_ms: u64) -> Duration {
        Duration::from_millis(self.behind_at_ms.map_or(0, |at_ms| TICK_MS_MAX.min((now_ms - at_ms) / 3)))
    }

    pub fn end_tick(&mut self, now_ms: u64) {
        self.behind_at_ms = self.has_readable().then_some(now_ms);
    }

    pub fn add(&mut self, number: ConnectionNumber, since_ms: u64) {
        self.pending.insert(number, Pending { since_ms, is_readable: false, last_steps_count: None });
        self.by_age.insert((since_ms, number));
    }

    /// The oldest connection, if its handshake has lasted `timeout_ms`.
    pub fn overdue(&self, timeout_ms: u64, now_ms: u64) -> Option<ConnectionNumber> {
        self.by_age.first().filter(|(since_ms, _)| since_ms + timeout_ms <= now_ms).map(|(_, number)| *number)
    }

    pub fn deadline_ms(&self, timeout_ms: u64) -> Option<u64> {
        self.by_age.first().map(|(since_ms, _)| since_ms + timeout_ms)
    }

    /// Forgets the connection, and returns whether it was pending.
    pub fn remove(&mut self, number: ConnectionNumber) -> bool {
        self.pending.remove(&number).is_some_and(|pending| self.by_age.remove(&(pending.since_ms, number)))
    }
}

//! Per-connection traffic statistics, used to find the heaviest connections.

use super::event::ConnectionNumber;
use super::Net;
use crate::io::socket::Sockets;
use std::cmp::Reverse;
use std::net::SocketAddr;

/// A connection's traffic since it was opened.
#[derive(Clone, Copy)]
pub struct Traffic {
    pub received: u64,
    pub sent: u64,
    /// When its last byte was received.
    pub last_received_ms: u64,
    /// When its socket last accepted bytes.
    pub last_sent_ms: u64,
    /// The values of `received` and `sent` at the last `mark_traffic`.
    marked: [u64; 2],
}

impl Traffic {
    pub fn since(now_ms: u64) -> Self {
        Self { received: 0, sent: 0, last_received_ms: now_ms, last_sent_ms: now_ms, marked: [0, 0] }
    }
}

/// A connection's traffic since the last `mark_traffic`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConnectionUsage {
    pub connection: ConnectionNumber,
    pub peer: SocketAddr,
    pub received: u64,
    pub sent: u64,
    /// How long its socket has accepted none of its pending output. 0 if nothing is pending.
    pub blocked_ms: u64,
}

impl<S: Sockets> Net<S> {
    /// Starts a new measurement interval for `heaviest`.
    pub fn mark_traffic(&mut self) {
        for number in self.connections.numbers() {
            let traffic = &mut self.connections.get_mut(number).expect("the connection was just listed").traffic;
            traffic.marked = [traffic.received, traffic.sent];
        }
    }

    /// When the connection's last byte was received, on the tick clock. Includes partial frames and frames handled by the
    /// fast path.
    #[must_use]
    pub fn last_received_ms(&self, number: ConnectionNumber) -> u64 {
        self.connections.get(number).map_or(0, |connection| connection.traffic.last_received_ms)
    }

    /// Up to `count_max` connections: up to a quarter are those blocked longest, and the rest are those with the most traffic.
    #[must_use]
    pub fn heaviest(&self, count_max: usize) -> Vec<ConnectionUsage> {
        let uses = self.connections.iter().map(|(number, connection)| {
            let traffic = connection.traffic;
            ConnectionUsage {
                connection: number,
                peer: connection.peer,
                received: traffic.received - traffic.marked[0],
                sent: traffic.sent - traffic.marked[1],
                blocked_ms: if connection.is_full() { self.now_ms.saturating_sub(traffic.last_sent_ms) } else { 0 },
            }
        });
        let mut uses: Vec<ConnectionUsage> = uses.collect();
        uses.sort_unstable_by_key(|one| Reverse(one.blocked_ms));
        let blocked = uses.iter().take(count_max / 4).filter(|one| one.blocked_ms > 0).count();
        uses[blocked..].sort_unstable_by_key(|one| Reverse(one.received + one.sent));
        uses.truncate(count_max);
        uses
    }
}

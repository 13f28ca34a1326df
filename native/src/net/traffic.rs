//! Per-connection traffic statistics, used to find the heaviest connections.

use super::connections::Connections;
use super::event::ConnectionNumber;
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

/// See `Net::mark_traffic`.
pub(super) fn mark(connections: &mut Connections) {
    for number in connections.numbers() {
        let traffic = &mut connections.live(number).traffic;
        traffic.marked = [traffic.received, traffic.sent];
    }
}

/// See `Net::heaviest`.
pub(super) fn heaviest(connections: &Connections, count_max: usize, now_ms: u64) -> Vec<ConnectionUsage> {
    let uses = connections.iter().map(|(number, connection)| {
        let traffic = connection.traffic;
        ConnectionUsage {
            connection: number,
            peer: connection.peer,
            received: traffic.received - traffic.marked[0],
            sent: traffic.sent - traffic.marked[1],
            blocked_ms: if connection.output.is_full() { now_ms.saturating_sub(traffic.last_sent_ms) } else { 0 },
        }
    });
    let mut uses: Vec<ConnectionUsage> = uses.collect();
    uses.sort_unstable_by_key(|one| Reverse(one.blocked_ms));
    let blocked = uses.iter().take(count_max / 4).filter(|one| one.blocked_ms > 0).count();
    uses[blocked..].sort_unstable_by_key(|one| Reverse(one.received + one.sent));
    uses.truncate(count_max);
    uses
}

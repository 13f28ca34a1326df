//! Orders the connections that have not logged in, so that one address with many connections cannot crowd out the others. The
//! order decides which TLS handshake runs next (`handshakes.rs`), and which connections are closed when there are too many
//! (`login.rs`).
//!
//! It is round-robin by address. If A has three connections and B has one, the order is A1, B1, A2, A3, and the first *round* is
//! A1, B1. An address with a weight of N (`ConnectionLimiter::weights`) gets N places in each round.
//!
//! IPv6 needs more, because a home typically has a /56, which is 256 /64s, and a site has a /48. So the /48s take turns, within
//! each of them the /56s, and within those the /64s.

use super::connection_limiter::{ConnectionLimiter, WEIGHT_MAX, prefix_of};
use super::connections::Connection;
use super::event::ConnectionNumber;
use std::collections::HashMap;
use std::net::IpAddr;

/// Returns the order, and the length of its first round. The connections of one address keep their given order.
pub(super) fn fair_order<'a>(
    connections: impl Iterator<Item = &'a Connection>,
    limiter: &ConnectionLimiter,
) -> (Vec<ConnectionNumber>, usize) {
    let given: Vec<_> = connections.map(|connection| (connection.number, connection.client)).collect();
    let weights = limiter.weights(given.iter().map(|(_, address)| *address));
    let has_ipv6 = given.iter().any(|(_, address)| address.to_canonical().is_ipv6());
    // Each connection's virtual start time, as in weighted fair queueing, and its index in `given`.
    let mut turns: Vec<_> = (0..given.len()).map(|index| (0, index)).collect();
    for length in [64, 56, 48].into_iter().take(if has_ipv6 { 3 } else { 1 }) {
        let mut next_starts: HashMap<IpAddr, usize> = HashMap::new();
        for (start, index) in &mut turns {
            let next_start = next_starts.entry(prefix_of(given[*index].1, length)).or_default();
            *start = *next_start;
            *next_start += WEIGHT_MAX / weights[*index];
        }
        turns.sort_unstable();
    }
    (turns.iter().map(|(_, index)| given[*index].0).collect(), turns.partition_point(|(start, _)| *start < WEIGHT_MAX))
}

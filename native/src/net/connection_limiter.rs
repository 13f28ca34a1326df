//! Node-wide connection limits, shared by all threads that accept clients.
//!
//! A socket counts from the moment it is accepted. The total is capped, so that the log and the peers always have file
//! descriptors left. Clients, which are the Kafka and WebSocket connections that have logged in, may take seven eighths of the
//! sockets. The sockets that clients do not use at present are divided among three pools, and each pool equally among the
//! threads:
//!
//! ```text
//!   1/2   pending logins on the gateway (login.rs)
//!   3/8   HTTP connections, at three sockets each (relay.ts)
//!   1/8   pending logins on the Kafka port (login.rs)
//! ```
//!
//! The connections of one address count together, whatever their protocol. An admin listener has a limiter of its own, so that it
//! stays reachable when the other listeners are full. The *gateway* is the port for WebSocket and HTTP clients, and a *pending
//! login* is a connection that has not logged in yet.

use super::connections::COUNT_MAX;
use super::event::RejectReason;
use super::frame::Framing;
use super::shared_port::{ListeningThreads, close_passed};
use crate::io::lock;
use std::collections::HashMap;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::sync::{Arc, Mutex};

/// The most sockets of an admin listener. A quarter of them may be clients.
const ADMIN_SOCKETS_MAX: usize = 2048;
/// The most connections without a login that count against the limit of their address, on a node that requires one. The pools
/// bound the rest. Otherwise one host behind a NAT could lock out all others, without having any credentials.
const COUNTED_WITHOUT_LOGIN_MAX: usize = 256;
/// The weight of a trusted proxy, and the highest of any address. See `ConnectionLimiter::weights`.
pub(super) const WEIGHT_MAX: usize = 256;

/// Decides how much of `count_max` a new client must leave free: 5 % for a visitor (the holder of a limited token, typically a
/// web page), 2.5 % for another WebSocket client, and nothing for a Kafka client. A node that fills up therefore rejects visitors
/// first.
#[derive(Clone, Copy, Debug)]
pub enum ClientKind {
    Visitor,
    Gateway,
    Kafka,
}

/// The addresses that start with the same `prefix_length` bits as `address`.
#[derive(Clone, Copy, Debug)]
pub struct Subnet {
    pub address: IpAddr,
    pub prefix_length: u32,
}

impl Subnet {
    fn contains(self, address: IpAddr) -> bool {
        match (self.address, address.to_canonical()) {
            (IpAddr::V4(own), IpAddr::V4(other)) => (own.to_bits() ^ other.to_bits()).leading_zeros() >= self.prefix_length,
            (IpAddr::V6(own), IpAddr::V6(other)) => (own.to_bits() ^ other.to_bits()).leading_zeros() >= self.prefix_length,
            _ => false,
        }
    }
}

/// What counts as one address: an IPv4 address, or an IPv6 /64, because one host can use all addresses of its prefix.
fn network_of(address: IpAddr) -> IpAddr {
    prefix_of(address, 64)
}

/// The first `length` bits of an IPv6 address, or a whole IPv4 address.
pub(super) fn prefix_of(address: IpAddr, length: u32) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() & !(u128::MAX >> length)).into(),
        address @ IpAddr::V4(_) => address,
    }
}

#[derive(Clone, Debug)]
pub struct ConnectionLimits {
    /// The most client connections. Capped by seven eighths of `sockets_max`.
    pub count_max: usize,
    /// The most connections from one address, whether clients or not. Capped by three quarters of `count_max`.
    pub per_address_max: Option<usize>,
    /// The most accepted sockets, whether clients or not.
    pub sockets_max: usize,
    /// The proxies, to which `per_address_max` does not apply.
    pub proxies: Vec<Subnet>,
    /// Sets up to an eighth of `sockets_max` aside for an admin listener.
    pub has_admin_listener: bool,
    /// The number of threads that accept connections.
    pub threads_count: usize,
    pub requires_login: bool,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct AddressCounts {
    connections: usize,
    clients: usize,
}

#[derive(Default)]
struct Counts {
    /// The limits that can change at run time, after their caps. See `ConnectionLimits`.
    count_max: usize,
    per_address_max: Option<usize>,
    count: usize,
    sockets_count: usize,
    per_address: HashMap<IpAddr, AddressCounts>,
    per_port: HashMap<SocketAddr, ListeningThreads>,
}

impl Counts {
    fn has_room(&self, kind: ClientKind) -> bool {
        let reserve = match kind {
            ClientKind::Visitor => self.count_max.div_ceil(20),
            ClientKind::Gateway => self.count_max / 40,
            ClientKind::Kafka => 0,
        };
        self.count + reserve < self.count_max
    }
}

/// Counts connections against the limits. The lock is held briefly on each connect and disconnect.
pub struct ConnectionLimiter {
    sockets_max: usize,
    threads_count: usize,
    counted_without_login_max: usize,
    proxies: Vec<Subnet>,
    counts: Mutex<Counts>,
    admin: Option<Arc<ConnectionLimiter>>,
}

impl ConnectionLimiter {
    #[must_use]
    pub fn new(mut limits: ConnectionLimits) -> Self {
        limits.sockets_max = limits.sockets_max.min(COUNT_MAX);
        let admin = limits.has_admin_listener.then(|| {
            let sockets_max = (limits.sockets_max / 32).clamp(256, ADMIN_SOCKETS_MAX).min(limits.sockets_max / 8);
            limits.sockets_max -= sockets_max;
            let count_max = sockets_max / 4;
            Arc::new(Self::new(ConnectionLimits { count_max, sockets_max, has_admin_listener: false, ..limits.clone() }))
        });
        let ConnectionLimits { sockets_max, threads_count, proxies, .. } = limits;
        let counted_without_login_max = if limits.requires_login { COUNTED_WITHOUT_LOGIN_MAX } else { COUNT_MAX };
        let limiter = Self { sockets_max, threads_count, counted_without_login_max, proxies, counts: Mutex::default(), admin };
        limiter.set_limits(limits.count_max, limits.per_address_max);
        limiter
    }

    /// Changes the limits, which are capped as in `ConnectionLimits`. Connections that exceed a lower limit stay open.
    pub fn set_limits(&self, count_max: usize, per_address_max: Option<usize>) {
        self.admin.iter().for_each(|admin| admin.set_limits(admin.count_max(), per_address_max));
        let count_max = count_max.min(self.sockets_max - self.sockets_max / 8);
        let mut counts = lock(&self.counts);
        counts.count_max = count_max;
        counts.per_address_max = per_address_max.map(|count| count.min((count_max * 3 / 4).max(1)));
    }

    /// The limiter of the admin listener, if there is one.
    #[must_use]
    pub fn admin(&self) -> Option<&Arc<Self>> {
        self.admin.as_ref()
    }

    #[must_use]
    pub fn is_proxy(&self, address: IpAddr) -> bool {
        self.proxies.iter().any(|subnet| subnet.contains(address))
    }

    #[must_use]
    pub fn count_max(&self) -> usize {
        lock(&self.counts).count_max
    }

    /// The most connections of one thread that have not logged in yet. Each can hold tens of KiB, so the limit also scales with
    /// `count_max`, which is derived from the node's memory.
    pub(super) fn pending_max(&self, framing: Framing) -> usize {
        let counts = lock(&self.counts);
        let divisor = self.threads_count * if framing == Framing::Kafka { 8 } else { 2 };
        let by_memory = ((2 * counts.count_max).min(16_384) / divisor).max(1024);
        (self.sockets_max.saturating_sub(counts.count) / divisor).clamp(4, by_memory)
    }

    /// The most HTTP connections of one thread. Each can buffer about 100 KiB.
    #[must_use]
    pub fn http_max(&self) -> usize {
        (self.sockets_max.saturating_sub(lock(&self.counts).count) / 8 / self.threads_count).clamp(16, 1024)
    }

    /// The weight of each address when connections that have not logged in compete (`fair_order.rs`). It is 1 plus the address's
    /// logged-in clients, up to `WEIGHT_MAX`, because many clients show that many people share the address.
    pub(super) fn weights(&self, addresses: impl Iterator<Item = IpAddr>) -> Vec<usize> {
        let counts = lock(&self.counts);
        let clients = |address| counts.per_address.get(&network_of(address)).map_or(0, |own| own.clients);
        addresses.map(|address| if self.is_proxy(address) { WEIGHT_MAX } else { WEIGHT_MAX.min(1 + clients(address)) }).collect()
    }

    pub(super) fn threads_on(&self, address: SocketAddr) -> ListeningThreads {
        Arc::clone(lock(&self.counts).per_port.entry(address).or_default())
    }

    /// Closes the connections on these ports that one thread has passed to another, and that still wait for it.
    pub fn close_passed_connections(&self, ports: &[u16]) {
        for (_, threads) in lock(&self.counts).per_port.iter().filter(|(address, _)| ports.contains(&address.port())) {
            close_passed(threads);
        }
    }

    /// Counts `count` more sockets. If they do not all fit, it counts none.
    pub fn acquire_sockets(&self, count: usize) -> Result<(), RejectReason> {
        let mut counts = lock(&self.counts);
        if counts.sockets_count + count > self.sockets_max {
            return Err(RejectReason::TooManyConnections);
        }
        counts.sockets_count += count;
        Ok(())
    }

    pub fn release_sockets(&self, count: usize) {
        lock(&self.counts).sockets_count -= count;
    }

    /// Counts a connection against its address.
    pub fn acquire_address(&self, address: IpAddr) -> Result<(), RejectReason> {
        let mut counts = lock(&self.counts);
        self.check_address(&counts, address, |own| own.connections.min(own.clients + self.counted_without_login_max))?;
        self.change_address(&mut counts, address, |own| own.connections += 1);
        Ok(())
    }

    pub fn release_address(&self, address: IpAddr) {
        self.change_address(&mut lock(&self.counts), address, |own| own.connections -= 1);
    }

    #[must_use]
    pub fn has_room(&self, kind: ClientKind) -> bool {
        lock(&self.counts).has_room(kind)
    }

    /// Admits a client whose socket and address are already acquired.
    pub fn admit(&self, address: IpAddr, kind: ClientKind) -> Result<(), RejectReason> {
        let mut counts = lock(&self.counts);
        if !counts.has_room(kind) {
            return Err(RejectReason::TooManyConnections);
        }
        self.check_address(&counts, address, |own| own.clients)?;
        counts.count += 1;
        self.change_address(&mut counts, address, |own| own.clients += 1);
        Ok(())
    }

    pub fn release(&self, address: IpAddr) {
        let mut counts = lock(&self.counts);
        counts.count -= 1;
        self.change_address(&mut counts, address, |own| own.clients -= 1);
    }

    fn check_address(
        &self,
        counts: &Counts,
        address: IpAddr,
        used: impl Fn(&AddressCounts) -> usize,
    ) -> Result<(), RejectReason> {
        let own = counts.per_address.get(&network_of(address)).filter(|_| !self.is_proxy(address));
        match own.zip(counts.per_address_max) {
            Some((own, count_max)) if used(own) >= count_max => Err(RejectReason::TooManyFromAddress),
            _ => Ok(()),
        }
    }

    /// Addresses are counted even without a limit, because one may be set later.
    fn change_address(&self, counts: &mut Counts, address: IpAddr, change: impl FnOnce(&mut AddressCounts)) {
        if self.is_proxy(address) {
            return;
        }
        let network = network_of(address);
        let own = counts.per_address.entry(network).or_default();
        change(own);
        if *own == AddressCounts::default() {
            counts.per_address.remove(&network);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ip(text: &str) -> IpAddr {
        text.parse().unwrap()
    }

    fn one_per_address(proxies: Vec<Subnet>) -> ConnectionLimiter {
        ConnectionLimiter::new(ConnectionLimits { per_address_max: Some(1), proxies, ..ConnectionLimits::default() })
    }

    #[test]
    fn an_ipv6_prefix_and_both_spellings_of_an_ipv4_address_count_as_one_address() {
        let limiter = one_per_address(Vec::new());
        for (first, second) in [("2001:db8::1", "2001:db8::ffff:2"), ("10.0.0.1", "::ffff:10.0.0.1")] {
            limiter.acquire_address(ip(first)).unwrap();
            assert_eq!(limiter.acquire_address(ip(second)), Err(RejectReason::TooManyFromAddress));
        }
        limiter.acquire_address(ip("2001:db8:0:1::1")).unwrap();
        limiter.acquire_address(ip("::ffff:10.0.0.2")).unwrap();
    }

    #[test]
    fn limits_that_are_set_later_count_the_existing_connections() {
        let (limiter, first, second) = (ConnectionLimiter::default(), ip("10.0.0.1"), ip("10.0.0.2"));
        limiter.acquire_address(first).unwrap();
        limiter.set_limits(2, Some(1));
        assert_eq!(limiter.acquire_address(first), Err(RejectReason::TooManyFromAddress));
        limiter.release_address(first);
        limiter.acquire_address(first).unwrap();
        limiter.admit(first, ClientKind::Kafka).unwrap();
        limiter.set_limits(1, None);
        assert_eq!(limiter.admit(second, ClientKind::Kafka), Err(RejectReason::TooManyConnections));
    }

    #[test]
    fn connections_without_a_login_cannot_use_up_the_limit_of_their_address() {
        let limits = ConnectionLimits { per_address_max: Some(2000), requires_login: true, ..ConnectionLimits::default() };
        let (limiter, address) = (ConnectionLimiter::new(limits), ip("10.0.0.1"));
        (0..3000).for_each(|_| limiter.acquire_address(address).unwrap());
        assert_eq!((0..3000).filter(|_| limiter.admit(address, ClientKind::Visitor).is_ok()).count(), 2000);
        assert_eq!(limiter.acquire_address(address), Err(RejectReason::TooManyFromAddress));
    }

    #[test]
    fn a_proxy_has_no_limit_of_its_own() {
        let limiter = one_per_address(vec![Subnet { address: ip("10.1.0.0"), prefix_length: 16 }]);
        let admitted = |from| (0..3).filter(|_| limiter.acquire_address(ip(from)).is_ok()).count();
        assert_eq!(["10.1.255.1", "::ffff:10.1.0.9", "10.2.0.1", "::1"].map(admitted), [3, 3, 1, 1]);
    }

    #[test]
    fn a_limit_per_address_leaves_room_for_others_when_descriptors_are_few() {
        let limits = ConnectionLimits { per_address_max: Some(2000), sockets_max: 64, ..ConnectionLimits::default() };
        let limiter = ConnectionLimiter::new(limits);
        assert_eq!((0..64).filter(|_| limiter.acquire_address(ip("10.0.0.1")).is_ok()).count(), 42);
    }

    #[test]
    fn with_20_000_descriptors_12_000_visitors_fit_and_leave_room_for_every_other_pool() {
        let limits = ConnectionLimits { sockets_max: 15_000, has_admin_listener: true, ..ConnectionLimits::default() };
        let limiter = ConnectionLimiter::new(limits);
        assert!(limiter.pending_max(Framing::WebSocket) > 7000);
        let fill = |kind| (0..15_000).filter(|_| limiter.admit(ip("10.0.0.1"), kind).is_ok()).count();
        assert_eq!([ClientKind::Visitor, ClientKind::Gateway, ClientKind::Kafka].map(fill), [12_080, 319, 317]);
        let others = limiter.pending_max(Framing::WebSocket) + limiter.pending_max(Framing::Kafka) + 3 * limiter.http_max();
        assert_eq!(limiter.count_max() + others, limiter.sockets_max);
    }
}

//! Exports the connection limiter, which limits the node's client connections in total and for each address. Several threads
//! accept clients, so they must share one count. One thread creates the limiter, and the others open it by its id.
//!
//! Native sockets are counted by the network layer itself. The methods here let JavaScript count the connections and descriptors
//! that it holds outside that layer.

use super::guarded;
use super::registry::Registry;
use crate::io::descriptors_max;
use crate::net::{ClientKind, ConnectionLimiter, ConnectionLimits, Subnet};
use napi_derive::napi;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::{Arc, LazyLock};

pub(super) static LIMITERS: LazyLock<Registry<ConnectionLimiter>> = LazyLock::new(Registry::default);

#[napi]
pub struct BindingConnectionLimiter {
    id: u32,
    limiter: Arc<ConnectionLimiter>,
}

impl BindingConnectionLimiter {
    #[must_use]
    pub fn share(&self) -> Arc<ConnectionLimiter> {
        Arc::clone(&self.limiter)
    }
}

#[napi]
impl BindingConnectionLimiter {
    #[napi(getter)]
    pub fn id(&self) -> u32 {
        self.id
    }

    /// The requested limit, or the number of sockets this process may have if that is lower.
    #[napi(getter)]
    pub fn count_max(&self) -> f64 {
        self.limiter.count_max() as f64
    }

    /// Changes the limits for all threads. Connections that exceed a lower limit stay open.
    #[napi]
    pub fn set_limits(&self, count_max: u32, per_address_max: Option<u32>) {
        guarded(|| self.limiter.set_limits(count_max as usize, per_address_max.map(|count| count as usize)));
    }

    /// The limiter of the admin listener, if there is one. It cannot be opened by its id.
    #[napi]
    pub fn admin(&self) -> Option<BindingConnectionLimiter> {
        guarded(|| self.limiter.admin().map(|limiter| Self { id: self.id, limiter: Arc::clone(limiter) }))
    }

    #[napi]
    pub fn is_proxy(&self, host: String) -> bool {
        guarded(|| self.limiter.is_proxy(address_of(&host)))
    }

    /// Whether another WebSocket could log in now.
    #[napi]
    pub fn has_room(&self) -> bool {
        guarded(|| self.limiter.has_room(ClientKind::Gateway))
    }

    /// The most HTTP connections that one thread may have now.
    #[napi]
    pub fn http_max(&self) -> u32 {
        guarded(|| self.limiter.http_max() as u32)
    }

    /// Counts a connection that the native sockets do not count for this address. Returns false if the address has too many.
    #[napi]
    pub fn enter_address(&self, host: String) -> bool {
        guarded(|| self.limiter.acquire_address(address_of(&host)).is_ok())
    }

    #[napi]
    pub fn leave_address(&self, host: String) {
        guarded(|| self.limiter.release_address(address_of(&host)));
    }

    /// Reserves descriptors for sockets that JavaScript opens or receives. Returns false if too few are left.
    #[napi]
    pub fn take_sockets(&self, count: u32) -> bool {
        guarded(|| self.limiter.acquire_sockets(count as usize).is_ok())
    }

    #[napi]
    pub fn return_sockets(&self, count: u32) {
        guarded(|| self.limiter.release_sockets(count as usize));
    }
}

/// Ignores the zone of an IPv6 address. All text that is not an address counts as one address.
pub(super) fn address_of(host: &str) -> IpAddr {
    host.split('%').next().and_then(|address| address.parse().ok()).unwrap_or(Ipv6Addr::UNSPECIFIED.into())
}

#[napi(object)]
pub struct BindingSubnet {
    pub address: String,
    pub prefix_length: u32,
}

/// Creates a limiter that also caps sockets at three quarters of the file descriptor limit. The rest is reserved for files,
/// which the log cannot work without.
#[napi]
pub fn create_connection_limiter(
    count_max: u32,
    per_address_max: Option<u32>,
    proxies: Vec<BindingSubnet>,
    has_admin_listener: bool,
    threads_count: u32,
    requires_login: bool,
) -> BindingConnectionLimiter {
    guarded(|| {
        let subnet = |each: BindingSubnet| Subnet { address: address_of(&each.address), prefix_length: each.prefix_length };
        let limits = ConnectionLimits {
            count_max: count_max as usize,
            per_address_max: per_address_max.map(|count| count as usize),
            sockets_max: descriptors_max() / 4 * 3,
            proxies: proxies.into_iter().map(subnet).collect(),
            has_admin_listener,
            requires_login,
            threads_count: threads_count as usize,
        };
        let limiter = Arc::new(ConnectionLimiter::new(limits));
        BindingConnectionLimiter { id: LIMITERS.add(&limiter), limiter }
    })
}

/// Opens a limiter created by another thread. Returns `None` once all its holders are gone.
#[napi]
pub fn open_connection_limiter(id: u32) -> Option<BindingConnectionLimiter> {
    guarded(|| LIMITERS.get(id).map(|limiter| BindingConnectionLimiter { id, limiter }))
}

//! Node-wide connection limits, shared by all threads that accept clients.
//!
//! A socket counts from the moment it is accepted, even before it is known to be a client. The total is capped so that the
//! log always has file descriptors left. One share of the total is reserved for clients. The other is for HTTP, including
//! liveness probes, and for connections that have not sent anything yet.

use super::connections::COUNT_MAX;
use super::event::RejectReason;
use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Mutex, MutexGuard, PoisonError};

#[derive(Clone, Copy, Debug)]
pub struct ConnectionLimits {
    /// The most client connections. Capped by the number space and by three quarters of `sockets_max`, which leaves a
    /// quarter for other sockets.
    pub count_max: usize,
    pub per_address_max: usize,
    /// The most accepted sockets, whether clients or not.
    pub sockets_max: usize,
}

impl Default for ConnectionLimits {
    fn default() -> Self {
        Self { count_max: COUNT_MAX, per_address_max: COUNT_MAX, sockets_max: COUNT_MAX }
    }
}

#[derive(Default)]
struct Counts {
    count: usize,
    sockets_count: usize,
    per_address: HashMap<IpAddr, usize>,
}

/// Counts connections against the limits. The lock is held briefly on each connect and disconnect.
pub struct ConnectionLimiter {
    limits: ConnectionLimits,
    counts: Mutex<Counts>,
}

impl Default for ConnectionLimiter {
    fn default() -> Self {
        Self::new(ConnectionLimits::default())
    }
}

impl ConnectionLimiter {
    #[must_use]
    pub fn new(mut limits: ConnectionLimits) -> Self {
        limits.sockets_max = limits.sockets_max.min(COUNT_MAX);
        limits.count_max = limits.count_max.min(limits.sockets_max - limits.sockets_max / 4);
        Self { limits, counts: Mutex::default() }
    }

    #[must_use]
    pub fn count_max(&self) -> usize {
        self.limits.count_max
    }

    /// Acquires sockets for connections that are not clients, or not yet. Acquires all or none.
    pub fn acquire_sockets(&self, count: usize) -> Result<(), RejectReason> {
        let mut counts = self.lock();
        let others_max = self.limits.sockets_max - self.limits.count_max;
        // This underestimates the number of other sockets if some clients' sockets are not counted.
        if counts.sockets_count.saturating_sub(counts.count) + count > others_max {
            return Err(RejectReason::TooManyConnections);
        }
        self.take(&mut counts, count)
    }

    fn take(&self, counts: &mut Counts, count: usize) -> Result<(), RejectReason> {
        if counts.sockets_count + count > self.limits.sockets_max {
            return Err(RejectReason::TooManyConnections);
        }
        counts.sockets_count += count;
        Ok(())
    }

    pub fn release_sockets(&self, count: usize) {
        self.lock().sockets_count -= count;
    }

    /// Admits a client whose socket is already acquired or is not counted. A client behind a proxy has no address of its
    /// own, so only the total limit applies.
    pub fn admit(&self) -> Result<(), RejectReason> {
        let mut counts = self.lock();
        self.check_capacity(&counts)?;
        counts.count += 1;
        Ok(())
    }

    pub fn release(&self) {
        self.lock().count -= 1;
    }

    /// Admits a client and acquires its socket, subject to the per-address limit.
    pub fn admit_from(&self, address: IpAddr) -> Result<(), RejectReason> {
        let mut counts = self.lock();
        self.check_capacity(&counts)?;
        let address_count = counts.per_address.get(&address).copied().unwrap_or_default();
        if address_count >= self.limits.per_address_max {
            return Err(RejectReason::TooManyFromAddress);
        }
        self.take(&mut counts, 1)?;
        counts.per_address.insert(address, address_count + 1);
        counts.count += 1;
        Ok(())
    }

    /// Releases a client that was admitted from this address, and its socket.
    pub fn release_from(&self, address: IpAddr) {
        let mut counts = self.lock();
        counts.count -= 1;
        counts.sockets_count -= 1;
        let address_count = counts.per_address.get_mut(&address).expect("a client was admitted from this address");
        *address_count -= 1;
        if *address_count == 0 {
            counts.per_address.remove(&address);
        }
    }

    fn check_capacity(&self, counts: &Counts) -> Result<(), RejectReason> {
        if counts.count < self.limits.count_max {
            Ok(())
        } else {
            Err(RejectReason::TooManyConnections)
        }
    }

    #[must_use]
    pub fn has_capacity(&self) -> bool {
        self.lock().count < self.limits.count_max
    }

    fn lock(&self) -> MutexGuard<'_, Counts> {
        self.counts.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

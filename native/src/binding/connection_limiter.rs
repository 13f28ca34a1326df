//! Exports the connection limiter, which counts the clients of all data threads together.

use super::guarded;
use super::registry::Registry;
use crate::io::descriptors_max;
use crate::net::{ConnectionLimiter, ConnectionLimits};
use napi_derive::napi;
use std::sync::{Arc, LazyLock};

static LIMITERS: LazyLock<Registry<ConnectionLimiter>> = LazyLock::new(Registry::default);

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

    #[napi]
    pub fn has_capacity(&self) -> bool {
        guarded(|| self.limiter.has_capacity())
    }

    /// Counts a client whose socket is counted elsewhere and whose address is not meaningful. Returns false if the limit is
    /// reached.
    #[napi]
    pub fn enter(&self) -> bool {
        guarded(|| self.limiter.admit().is_ok())
    }

    #[napi]
    pub fn leave(&self) {
        guarded(|| self.limiter.release());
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

/// Creates a limiter that also caps sockets at three quarters of the file descriptor limit. The rest is reserved for files,
/// which the log cannot work without.
#[napi]
pub fn create_connection_limiter(count_max: u32, per_address_max: u32) -> BindingConnectionLimiter {
    guarded(|| {
        let sockets_max = descriptors_max() / 4 * 3;
        let limits = ConnectionLimits { count_max: count_max as usize, per_address_max: per_address_max as usize, sockets_max };
        let limiter = Arc::new(ConnectionLimiter::new(limits));
        BindingConnectionLimiter { id: LIMITERS.add(&limiter), limiter }
    })
}

/// Opens a limiter created by another thread. Returns `None` once all its holders are gone.
#[napi]
pub fn open_connection_limiter(id: u32) -> Option<BindingConnectionLimiter> {
    guarded(|| LIMITERS.get(id).map(|limiter| BindingConnectionLimiter { id, limiter }))
}

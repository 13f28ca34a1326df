//! *Allowances*: how many bytes a connection may still produce or fetch on the *fast path*, the native code that serves routine
//! requests without JavaScript. They make client quotas apply there too.
//!
//! The fast path knows no quotas. While any exist, TypeScript charges bytes to a client's quota in advance and hands them over as
//! an allowance. A request that the allowance does not cover goes to TypeScript, which takes the rest back and either throttles
//! the client or issues a new one. An allowance is never overdrawn, so a client gains nothing by reconnecting.

use super::grants::Access;
use crate::net::ConnectionNumber;
use rustc_hash::FxHashMap;

struct Allowance {
    size: u64,
    /// A response did not fit, so the next request must go to TypeScript.
    is_exhausted: bool,
}

#[derive(Default)]
pub struct Allowances {
    is_required: bool,
    /// TypeScript removes the entries of a closed connection, because it refunds what is left of them.
    held: FxHashMap<(ConnectionNumber, Access), Allowance>,
}

impl Allowances {
    /// Turns the checks on or off. Without any quota, no connection needs an allowance.
    pub(super) fn require(&mut self, is_required: bool) {
        self.is_required = is_required;
    }

    #[must_use]
    pub fn covers(&self, connection: ConnectionNumber, access: Access, size: usize) -> bool {
        let is_enough = |allowance: &Allowance| !allowance.is_exhausted && allowance.size >= size as u64;
        !self.is_required || self.held.get(&(connection, access)).is_some_and(is_enough)
    }

    /// Returns false, and spends nothing, if less than `size` is left.
    pub(super) fn try_spend(&mut self, connection: ConnectionNumber, access: Access, size: usize) -> bool {
        if !self.is_required {
            return true;
        }
        let Some(allowance) = self.held.get_mut(&(connection, access)) else { return false };
        let left = allowance.size.checked_sub(size as u64);
        allowance.size = left.unwrap_or(allowance.size);
        allowance.is_exhausted |= left.is_none();
        left.is_some()
    }

    /// The caller must have checked `covers`.
    pub(super) fn spend(&mut self, connection: ConnectionNumber, access: Access, size: usize) {
        let is_spent = self.try_spend(connection, access, size);
        assert!(is_spent, "a request starts only if its allowance covers it");
    }

    /// Gives the connection an allowance of `size` bytes, or none for 0. Returns what was left of the previous one.
    pub(super) fn replace(&mut self, connection: ConnectionNumber, access: Access, size: u64) -> u64 {
        let previous = match size {
            0 => self.held.remove(&(connection, access)),
            _ => self.held.insert((connection, access), Allowance { size, is_exhausted: false }),
        };
        previous.map_or(0, |allowance| allowance.size)
    }
}

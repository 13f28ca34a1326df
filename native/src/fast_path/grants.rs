//! Grants: which connections may read or write which topics on the fast path.
//!
//! The fast path knows no principals and no ACLs. Once grants are required, a request without one goes to TypeScript, which
//! authorizes it and may then issue a grant for the next. When the ACLs or a connection's principal change, TypeScript revokes
//! the grants. Dropping a grant is always safe, so the table stays bounded by dropping some.
//!
//! There are two tables: one for Kafka connections, and one for WebSocket connections.
//!
//! Kafka connections produce and fetch here. A fetch can wait for records long after its grant was checked, so revoking also
//! marks the waiting fetches. WebSocket connections need grants only to produce, so they have no fetches to revoke. Their
//! subscriptions use no grants: TypeScript authorizes each one, and ends it when the ACLs no longer allow it (`onAclsChanged` in
//! ts/gateway/websocket/connection.ts).

use crate::net::{ConnectionNumber, NetEvent};
use crate::storage::types::TopicId;
use rustc_hash::{FxHashMap, FxHashSet};

/// A connection with this many grants loses them all, which also removes those for deleted topics.
const PER_CONNECTION_MAX: usize = 8192;
/// Beyond this many grants in one table, which take about 10 MiB, further ones are not stored.
const TOTAL_MAX: usize = 1 << 18;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Access {
    Read,
    Write,
}

/// Kafka and WebSocket connections are numbered independently, so each protocol has its own table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    Kafka,
    WebSocket,
}

/// Topic IDs are random and come from the controller, so a client cannot cause collisions. A recreated topic has a new ID.
type Held = FxHashSet<(TopicId, Access)>;

#[derive(Default)]
pub struct Grants {
    is_required: bool,
    /// Has an entry for each open connection, if grants are required.
    by_connection: FxHashMap<ConnectionNumber, Held>,
    count: usize,
}

impl Grants {
    pub(super) fn require(&mut self) {
        self.is_required = true;
    }

    pub(super) fn is_required(&self) -> bool {
        self.is_required
    }

    #[must_use]
    pub fn allows(&self, connection: ConnectionNumber, topic: TopicId, access: Access) -> bool {
        !self.is_required || self.by_connection.get(&connection).is_some_and(|held| held.contains(&(topic, access)))
    }

    /// Follows connections as they open and close.
    pub(super) fn observe(&mut self, event: &NetEvent) {
        match *event {
            NetEvent::Accepted { connection, .. } if self.is_required => self.open(connection),
            NetEvent::Closed { connection, .. } => self.close(connection),
            _ => {}
        }
    }

    fn open(&mut self, connection: ConnectionNumber) {
        self.by_connection.entry(connection).or_default();
    }

    fn close(&mut self, connection: ConnectionNumber) {
        self.count -= self.by_connection.remove(&connection).map_or(0, |held| held.len());
    }

    /// Ignores a connection that has closed, which TypeScript may not know yet.
    pub(super) fn insert(&mut self, connection: ConnectionNumber, topic: TopicId, access: Access) {
        let Some(held) = self.by_connection.get_mut(&connection).filter(|held| !held.contains(&(topic, access))) else { return };
        if held.len() >= PER_CONNECTION_MAX {
            self.count -= std::mem::take(held).len();
        }
        if self.count < TOTAL_MAX {
            held.insert((topic, access));
            self.count += 1;
        }
    }

    pub(super) fn revoke(&mut self, connection: ConnectionNumber) {
        self.count -= self.by_connection.get_mut(&connection).map_or(0, |held| std::mem::take(held).len());
    }

    pub(super) fn revoke_all(&mut self) {
        self.by_connection.values_mut().for_each(|held| *held = Held::default());
        self.count = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn topic(number: usize) -> TopicId {
        TopicId((number as u128).to_le_bytes())
    }

    fn required() -> Grants {
        Grants { is_required: true, ..Grants::default() }
    }

    #[test]
    fn grant_for_a_closed_connection_is_not_stored() {
        let mut grants = required();
        grants.open(1);
        grants.insert(1, topic(1), Access::Read);
        grants.close(1);
        grants.insert(1, topic(1), Access::Read);
        assert!(!grants.allows(1, topic(1), Access::Read));
        assert_eq!((grants.count, grants.by_connection.len()), (0, 0));
    }

    #[test]
    fn connection_at_its_limit_starts_again() {
        let mut grants = required();
        grants.open(1);
        (0..PER_CONNECTION_MAX).chain([0]).for_each(|number| grants.insert(1, topic(number), Access::Read));
        assert_eq!(grants.count, PER_CONNECTION_MAX);
        grants.insert(1, topic(0), Access::Write);
        assert!(grants.count == 1 && grants.allows(1, topic(0), Access::Write) && !grants.allows(1, topic(0), Access::Read));
    }

    #[test]
    fn full_table_stores_no_grant_until_others_are_revoked() {
        let mut grants = Grants { count: TOTAL_MAX - 1, ..required() };
        for connection in [1, 2] {
            grants.open(connection);
            grants.insert(connection, topic(1), Access::Read);
        }
        assert!(grants.allows(1, topic(1), Access::Read) && !grants.allows(2, topic(1), Access::Read));
        grants.revoke(1);
        grants.insert(2, topic(1), Access::Read);
        assert!(!grants.allows(1, topic(1), Access::Read) && grants.allows(2, topic(1), Access::Read));
    }
}

//! *Grants*: which connections may read or write which topics on the *fast path*, the native code that serves routine requests
//! without JavaScript. A grant caches one decision of TypeScript's authorization.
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
use crate::protocol::records::key_set::KeySet;
use crate::protocol::records::visitor::VisitorRules;
use crate::storage::types::TopicId;
use rustc_hash::FxHashMap;
use std::cell::Cell;
use std::rc::Rc;

/// A connection with this many grants loses them all, which also removes those for deleted topics.
const PER_CONNECTION_MAX: usize = 8192;
/// Beyond this many grants in one table, which take about 10 MiB, further ones are not stored.
const TOTAL_MAX: usize = 1 << 18;
/// A `VisitorGrant` is larger than others, so it counts towards these limits once more for each 40 bytes of its memory.
const GRANT_SIZE: usize = 40;
/// A visitor's grant keeps this many of the latest producer IDs.
const PRODUCERS_MAX: usize = 8;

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

#[derive(Clone)]
pub enum Grant {
    WholeTopic,
    Visitor(Rc<VisitorGrant>),
}

/// The write access of a *visitor*: an untrusted client with a limited token, typically a web page.
pub struct VisitorGrant {
    pub rules: VisitorRules,
    /// The producer IDs that TypeScript has verified as the token's own. With any other, a batch could fence another client.
    pub producer_ids: Vec<i64>,
    /// How many more records the visitor may write. TypeScript has charged them to its rate limit in advance.
    pub records_left: Cell<i64>,
}

impl Grant {
    /// How many grants this one counts as.
    fn weight(&self) -> usize {
        match self {
            Self::WholeTopic => 1,
            Self::Visitor(grant) => {
                let keys_size = grant.rules.keys.as_ref().map_or(0, KeySet::memory_size);
                let author_size: usize = grant.rules.author_headers.iter().map(|(name, value)| name.len() + value.len()).sum();
                1 + (size_of::<(VisitorGrant, [i64; PRODUCERS_MAX])>() + keys_size + author_size) / GRANT_SIZE
            }
        }
    }
}

/// One connection's grants.
#[derive(Default)]
struct Held {
    /// Topic IDs are random and come from the controller, so a client cannot cause collisions. A recreated topic has a new ID.
    by_topic: FxHashMap<(TopicId, Access), Grant>,
    weight: usize,
}

#[derive(Default)]
pub struct Grants {
    is_required: bool,
    /// Has an entry for each open connection, if grants are required.
    by_connection: FxHashMap<ConnectionNumber, Held>,
    /// The sum of the weights.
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
    pub fn get(&self, connection: ConnectionNumber, topic: TopicId, access: Access) -> Option<&Grant> {
        if !self.is_required {
            return Some(&Grant::WholeTopic);
        }
        self.by_connection.get(&connection)?.by_topic.get(&(topic, access))
    }

    /// Whether the connection has this access to every record of the topic.
    #[must_use]
    pub fn allows(&self, connection: ConnectionNumber, topic: TopicId, access: Access) -> bool {
        matches!(self.get(connection, topic, access), Some(Grant::WholeTopic))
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
        self.count -= self.by_connection.remove(&connection).map_or(0, |held| held.weight);
    }

    pub(super) fn insert(&mut self, connection: ConnectionNumber, topic: TopicId, access: Access) {
        self.replace(connection, (topic, access), Grant::WholeTopic);
    }

    /// Allows writing so many records within the rules: without a producer ID, with this one, or with one from an earlier call.
    pub(super) fn insert_visitor(
        &mut self,
        connection: ConnectionNumber,
        topic: TopicId,
        rules: VisitorRules,
        producer_id: Option<i64>,
        records_count: i64,
    ) {
        let earlier = match self.get(connection, topic, Access::Write) {
            Some(Grant::Visitor(grant)) => &grant.producer_ids[..],
            _ => &[],
        };
        let others = earlier.iter().copied().filter(|other| Some(*other) != producer_id);
        let producer_ids = producer_id.into_iter().chain(others).take(PRODUCERS_MAX).collect();
        let grant = VisitorGrant { rules, producer_ids, records_left: Cell::new(records_count) };
        self.replace(connection, (topic, Access::Write), Grant::Visitor(Rc::new(grant)));
    }

    /// Ignores a connection that has closed, which TypeScript may not know yet.
    fn replace(&mut self, connection: ConnectionNumber, key: (TopicId, Access), grant: Grant) {
        let Some(held) = self.by_connection.get_mut(&connection) else { return };
        let (others, weight) = (self.count - held.weight, grant.weight());
        held.weight -= held.by_topic.remove(&key).map_or(0, |replaced| replaced.weight());
        if held.weight + weight > PER_CONNECTION_MAX {
            *held = Held::default();
        }
        if others + held.weight + weight <= TOTAL_MAX {
            held.by_topic.insert(key, grant);
            held.weight += weight;
        }
        self.count = others + held.weight;
    }

    pub(super) fn revoke(&mut self, connection: ConnectionNumber) {
        self.count -= self.by_connection.get_mut(&connection).map_or(0, |held| std::mem::take(held).weight);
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

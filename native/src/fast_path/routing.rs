//! Tells the *fast path*, the native code that serves routine requests without JavaScript, which partitions it may serve and
//! which batches it may append. TypeScript has the cluster's metadata, and installs a *policy* for each topic here in advance. A
//! request that no policy covers takes the *slow path*: TypeScript validates and serves it.

use crate::protocol::kafka::TopicName;
use crate::protocol::records::batch::{BatchHeader, HEADER_SIZE};
use crate::protocol::records::masked::Masked;
use crate::protocol::records::rules::TopicRules;
use crate::storage::Now;
use crate::storage::types::TopicId;
use std::collections::HashMap;
use std::rc::Rc;

#[derive(Clone, Debug)]
pub struct TopicPolicy {
    pub id: TopicId,
    pub name: String,
    /// `None` if every batch for this topic needs slow-path validation.
    pub produce: Option<ProducePolicy>,
    /// Indexed by partition. `None` if this node does not serve the partition.
    pub partitions: Vec<Option<PartitionRoute>>,
    /// Like `partitions`, for the partitions of which this node is an in-sync follower.
    pub followed: Vec<Option<PartitionRoute>>,
    /// Indexed by partition. A consumer in one of these racks takes the slow path, where TypeScript may redirect it to a
    /// follower.
    pub follower_racks: Vec<Vec<String>>,
}

#[derive(Clone, Copy, Debug)]
pub struct ProducePolicy {
    pub batch_size_max: usize,
    pub partitions_count: u32,
    pub rules: TopicRules,
    pub is_log_append_time: bool,
    /// Whether the topic has more than one replica, so that acks=all waits for other nodes.
    pub is_replicated: bool,
    /// Whether an acknowledgement waits for a journal write.
    pub is_synced: bool,
    /// The compression codec that batches must use, or `None` for any.
    pub compression: Option<u8>,
}

/// Where a replica is on this node: its *shard* (the thread that owns it), and its *handle* (its number in that shard).
#[derive(Clone, Copy, Debug)]
pub struct PartitionRoute {
    pub shard: u32,
    pub handle: u32,
    pub leader_epoch: i32,
}

#[derive(Default)]
pub struct RoutingTable {
    by_name: HashMap<String, Rc<TopicPolicy>>,
    by_id: HashMap<TopicId, Rc<TopicPolicy>>,
    /// False while a disk is full or has failed.
    pub accepts_writes: bool,
    /// The node's rack, whose consumers may fetch from its followers. `None` while they must return to the leaders.
    pub served_rack: Option<String>,
}

impl RoutingTable {
    /// Installs the topic's policy, replacing any earlier one.
    pub fn insert(&mut self, policy: TopicPolicy) {
        self.remove(policy.id);
        let policy = Rc::new(policy);
        self.by_name.insert(policy.name.clone(), Rc::clone(&policy));
        self.by_id.insert(policy.id, policy);
    }

    pub fn remove(&mut self, id: TopicId) {
        let Some(policy) = self.by_id.remove(&id) else { return };
        // The name may belong to a newer topic by now.
        if self.by_name.get(&policy.name).is_some_and(|named| named.id == id) {
            self.by_name.remove(&policy.name);
        }
    }

    #[must_use]
    pub fn topic(&self, frame: &[u8], name: &TopicName) -> Option<&TopicPolicy> {
        let policy = match name {
            TopicName::Text(range) => self.by_name.get(std::str::from_utf8(&frame[range.clone()]).ok()?),
            TopicName::Id(id) => self.by_id.get(&TopicId(*id)),
        };
        policy.map(Rc::as_ref)
    }
}

impl TopicPolicy {
    #[must_use]
    pub fn partition(&self, index: i32) -> Option<PartitionRoute> {
        *self.partitions.get(usize::try_from(index).ok()?)?
    }

    /// The replica that serves a consumer in this rack, and whether it is the leader. `None` if the consumer may need a redirect.
    #[must_use]
    pub fn replica_for(&self, index: i32, rack: &[u8], served_rack: Option<&str>) -> Option<(PartitionRoute, bool)> {
        let at = usize::try_from(index).ok()?;
        let Some(led) = self.partition(index) else {
            let is_served = served_rack.is_some_and(|served| served.as_bytes() == rack);
            return self.followed.get(at)?.filter(|_| is_served).map(|followed| (followed, false));
        };
        let has_nearer = self.follower_racks.get(at).is_some_and(|racks| racks.iter().any(|other| other.as_bytes() == rack));
        (!has_nearer).then_some((led, true))
    }
}

impl ProducePolicy {
    /// Whether the batch's size and header allow it on the fast path.
    #[must_use]
    pub fn accepts(&self, batch: Masked, now: Now) -> bool {
        if batch.size() > self.batch_size_max {
            return false;
        }
        let Ok(header) = BatchHeader::parse(batch.copy_to(&mut [0; HEADER_SIZE])) else { return false };
        // The fast path serves only requests without a transactional ID. TypeScript rejects their transactional batches.
        if header.attributes.is_transactional() {
            return false;
        }
        if self.compression.is_some_and(|wanted| wanted != header.attributes.compression_id()) {
            return false;
        }
        self.rules.accepts_header(&header, now.wall_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::records::batch::Attributes;
    use crate::protocol::records::build::{BatchBuilder, NewRecord};

    fn policy(id: u8, name: &str) -> TopicPolicy {
        let partition = PartitionRoute { shard: 0, handle: u32::from(id), leader_epoch: 1 };
        TopicPolicy {
            id: TopicId([id; 16]),
            name: name.to_owned(),
            produce: None,
            partitions: vec![None, Some(partition)],
            followed: Vec::new(),
            follower_racks: Vec::new(),
        }
    }

    fn handle_of(routing: &RoutingTable, name: &str) -> Option<u32> {
        routing.topic(name.as_bytes(), &TopicName::Text(0..name.len()))?.partition(1).map(|partition| partition.handle)
    }

    #[test]
    fn name_resolves_to_the_newest_topic_with_that_name() {
        let mut routing = RoutingTable::default();
        routing.insert(policy(1, "a"));
        routing.insert(policy(2, "a"));
        routing.remove(TopicId([1; 16]));
        assert_eq!(handle_of(&routing, "a"), Some(2));
        assert!(routing.topic(&[], &TopicName::Id([1; 16])).is_none());
        routing.remove(TopicId([2; 16]));
        assert_eq!(handle_of(&routing, "a"), None);
    }

    #[test]
    fn unserved_partitions_have_no_route() {
        let policy = policy(1, "a");
        assert!(policy.partition(1).is_some());
        assert!([-1, 0, 2, i32::MAX].iter().all(|index| policy.partition(*index).is_none()));
    }

    #[test]
    fn batches_outside_time_size_or_codec_limits_take_the_slow_path() {
        let batch =
            BatchBuilder::new().record(&NewRecord { timestamp: 10_000, value: Some(b"v"), ..NewRecord::default() }).finish();
        let (batch, batch_size_max) = (Masked::unmasked(&batch), batch.len());
        let policy = |after| ProducePolicy {
            batch_size_max,
            rules: TopicRules { timestamp_after_max_ms: after, ..TopicRules::NONE },
            partitions_count: 1,
            is_log_append_time: false,
            is_replicated: false,
            is_synced: true,
            compression: None,
        };
        let at = |wall_ms| Now { monotonic_ms: 0, wall_ms };
        assert!(policy(5).accepts(batch, at(9_995)) && policy(5).accepts(batch, at(i64::MAX)));
        assert!(!policy(5).accepts(batch, at(9_994)) && policy(i64::MAX).accepts(batch, at(0)));
        let smaller = ProducePolicy { batch_size_max: batch.size() - 1, ..policy(5) };
        assert!(!smaller.accepts(batch, at(10_000)) && !policy(5).accepts(batch.slice(0..20), at(10_000)));
        let with_codec = |compression| ProducePolicy { compression: Some(compression), ..policy(5) };
        assert!(with_codec(0).accepts(batch, at(10_000)) && !with_codec(4).accepts(batch, at(10_000)));
    }

    #[test]
    fn transactional_batches_take_the_slow_path() {
        let policy = ProducePolicy {
            batch_size_max: usize::MAX,
            rules: TopicRules::NONE,
            partitions_count: 1,
            is_log_append_time: false,
            is_replicated: false,
            is_synced: true,
            compression: None,
        };
        let accepted = [0, Attributes::TRANSACTIONAL].map(|bits| {
            let batch = BatchBuilder::new().producer(1, 0, 0).attributes(bits).record(&NewRecord::default()).finish();
            policy.accepts(Masked::unmasked(&batch), Now { monotonic_ms: 0, wall_ms: 0 })
        });
        assert_eq!(accepted, [true, false]);
    }
}

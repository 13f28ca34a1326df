//! What TypeScript has decided about requests to come: which partitions are served here, and what they take without being looked at.
//! Whatever no order names is TypeScript's affair.

use crate::codec::batch::{BatchHeader, HEADER_SIZE, NO_TIMESTAMP};
use crate::codec::masked::Masked;
use crate::kafka::TopicName;
use crate::log::ids::TopicId;
use crate::store::Now;
use std::collections::HashMap;
use std::rc::Rc;

#[derive(Clone, Debug)]
pub struct TopicOrder {
    pub id: TopicId,
    pub name: String,
    /// None: batches for it are looked at.
    pub produce: Option<ProduceOrder>,
    /// By index. None: this node does not serve it.
    pub partitions: Vec<Option<PartitionOrder>>,
}

#[derive(Clone, Copy, Debug)]
pub struct ProduceOrder {
    pub batch_size_max: usize,
    /// How far ahead of the clock a batch's times may be.
    pub timestamp_after_max_ms: i64,
    pub is_log_append_time: bool,
    /// The one that batches have to have. None: any.
    pub compression: Option<u8>,
}

#[derive(Clone, Copy, Debug)]
pub struct PartitionOrder {
    pub shard: u32,
    pub handle: u32,
    pub leader_epoch: i32,
}

#[derive(Default)]
pub struct Orders {
    by_name: HashMap<String, Rc<TopicOrder>>,
    by_id: HashMap<TopicId, Rc<TopicOrder>>,
    /// Nothing stands against writing: neither a full disk nor a failed one.
    pub takes_writes: bool,
}

impl Orders {
    /// In place of what was ordered about this topic before.
    pub fn give(&mut self, order: TopicOrder) {
        self.withdraw(order.id);
        let order = Rc::new(order);
        self.by_name.insert(order.name.clone(), Rc::clone(&order));
        self.by_id.insert(order.id, order);
    }

    pub fn withdraw(&mut self, id: TopicId) {
        let Some(order) = self.by_id.remove(&id) else { return };
        // Another topic may have its name by now.
        if self.by_name.get(&order.name).is_some_and(|named| named.id == id) {
            self.by_name.remove(&order.name);
        }
    }

    #[must_use]
    pub fn topic(&self, frame: &[u8], name: &TopicName) -> Option<&TopicOrder> {
        let order = match name {
            TopicName::Text(place) => self.by_name.get(std::str::from_utf8(&frame[place.clone()]).ok()?),
            TopicName::Id(id) => self.by_id.get(&TopicId(*id)),
        };
        order.map(Rc::as_ref)
    }
}

impl TopicOrder {
    #[must_use]
    pub fn partition(&self, index: i32) -> Option<PartitionOrder> {
        *self.partitions.get(usize::try_from(index).ok()?)?
    }
}

impl ProduceOrder {
    /// The batch needs no second look.
    #[must_use]
    pub fn takes(&self, batch: Masked, now: Now) -> bool {
        if batch.size() > self.batch_size_max {
            return false;
        }
        let Ok(header) = BatchHeader::parse(batch.copy_to(&mut [0; HEADER_SIZE])) else { return false };
        if self.compression.is_some_and(|wanted| wanted != header.attributes.compression_id()) {
            return false;
        }
        header.max_timestamp == NO_TIMESTAMP || header.max_timestamp.saturating_sub(now.wall_ms) <= self.timestamp_after_max_ms
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::build::{BatchBuilder, NewRecord};

    fn order(id: u8, name: &str) -> TopicOrder {
        let partition = PartitionOrder { shard: 0, handle: u32::from(id), leader_epoch: 1 };
        TopicOrder { id: TopicId([id; 16]), name: name.to_owned(), produce: None, partitions: vec![None, Some(partition)] }
    }

    fn handle_of(orders: &Orders, name: &str) -> Option<u32> {
        orders.topic(name.as_bytes(), &TopicName::Text(0..name.len()))?.partition(1).map(|partition| partition.handle)
    }

    #[test]
    fn a_name_belongs_to_the_topic_that_has_it_now() {
        let mut orders = Orders::default();
        orders.give(order(1, "a"));
        orders.give(order(2, "a"));
        orders.withdraw(TopicId([1; 16]));
        assert_eq!(handle_of(&orders, "a"), Some(2));
        assert!(orders.topic(&[], &TopicName::Id([1; 16])).is_none());
        orders.withdraw(TopicId([2; 16]));
        assert_eq!(handle_of(&orders, "a"), None);
    }

    #[test]
    fn partitions_that_are_not_served_have_no_place() {
        let order = order(1, "a");
        assert!(order.partition(1).is_some());
        assert!([-1, 0, 2, i32::MAX].iter().all(|index| order.partition(*index).is_none()));
    }

    #[test]
    fn batches_out_of_their_time_or_size_are_looked_at() {
        let batch =
            BatchBuilder::new().record(&NewRecord { timestamp: 10_000, value: Some(b"v"), ..NewRecord::default() }).finish();
        let (batch, batch_size_max) = (Masked::clear(&batch), batch.len());
        let order =
            |after| ProduceOrder { batch_size_max, timestamp_after_max_ms: after, is_log_append_time: false, compression: None };
        let at = |wall_ms| Now { monotonic_ms: 0, wall_ms };
        assert!(order(5).takes(batch, at(9_995)) && order(5).takes(batch, at(i64::MAX)));
        assert!(!order(5).takes(batch, at(9_994)) && order(i64::MAX).takes(batch, at(0)));
        let smaller = ProduceOrder { batch_size_max: batch.size() - 1, ..order(5) };
        assert!(!smaller.takes(batch, at(10_000)) && !order(5).takes(batch.cut(0..20), at(10_000)));
        let of = |compression| ProduceOrder { compression: Some(compression), ..order(5) };
        assert!(of(0).takes(batch, at(10_000)) && !of(4).takes(batch, at(10_000)));
    }
}

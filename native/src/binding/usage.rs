//! Disk usage of a store's partitions, summed by topic.

use super::event_abi::exact;
use crate::storage::Store;
use crate::storage::types::TopicId;
use napi_derive::napi;
use std::collections::BTreeMap;

/// One topic's disk usage on a shard.
#[napi(object, js_name = "TopicUsage")]
#[derive(Default)]
pub struct BindingTopicUsage {
    pub topic_id: String,
    pub partitions_count: u32,
    /// Total size of all segments, in bytes.
    pub size: f64,
    pub segments_count: u32,
    /// Bytes appended since the store was opened.
    pub appended_size: f64,
    /// The most offsets by which a connected follower of a partition led here is behind the log end.
    pub follower_lag_max: f64,
    /// Transactions without a marker in the partitions led here, counted once per partition.
    pub open_transactions: u32,
    /// The most offsets by which the last stable offset of a partition led here is behind its high watermark.
    pub last_stable_lag_max: f64,
    /// An estimate of the memory that the state of idempotent and transactional producers takes, in bytes.
    pub producers_size: f64,
}

pub fn usage_by_topic(store: &Store) -> Vec<BindingTopicUsage> {
    let mut topics = BTreeMap::<TopicId, BindingTopicUsage>::new();
    for partition in store.handles().filter_map(|handle| store.partition(handle)) {
        let usage = topics
            .entry(partition.id().topic)
            .or_insert_with(|| BindingTopicUsage { topic_id: partition.id().topic.to_string(), ..BindingTopicUsage::default() });
        usage.partitions_count += 1;
        usage.size += exact(partition.segments().size());
        usage.segments_count += partition.segments().len() as u32;
        let slowest = partition.replica().followers().filter_map(|(_, end)| end).min();
        usage.follower_lag_max = usage.follower_lag_max.max(slowest.map_or(0.0, |end| exact(partition.end() - end)));
        if partition.replica().is_leader() {
            usage.open_transactions += partition.producers().transactions.open().len() as u32;
            usage.last_stable_lag_max =
                usage.last_stable_lag_max.max(exact(partition.high_watermark() - partition.last_stable()));
        }
        usage.producers_size += (partition.producers().memory_size() + partition.recovery().producers().len()) as f64;
        usage.appended_size += exact(partition.segments().appended_size());
    }
    topics.into_values().collect()
}

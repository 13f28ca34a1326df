//! Property tests: requests decode to what was encoded, in every version and with unknown tagged fields present.

use super::request_frame::{PartitionData, Topic, fetch_frame, produce_frame};
use crate::protocol::kafka::*;
use proptest::collection::vec;
use proptest::prelude::*;

fn topics<Partition: std::fmt::Debug>(
    partition: impl Strategy<Value = Partition>,
) -> impl Strategy<Value = Vec<Topic<Partition>>> {
    let topic = ("\\PC{0,50}", any::<[u8; 16]>(), vec(partition, 0..4));
    vec(topic.prop_map(|(name, id, partitions)| Topic { name, id, partitions }), 0..4)
}

fn unknown_tags() -> impl Strategy<Value = Vec<(u32, Vec<u8>)>> {
    vec((2u32.., vec(any::<u8>(), 0..200)), 0..3)
}

fn fetch_partition() -> impl Strategy<Value = FetchPartition> {
    let numbers = (any::<i32>(), any::<i32>(), any::<i32>(), any::<i32>(), -(1i64 << 52)..1 << 52, -1i64..1 << 52);
    numbers.prop_map(|(index, current_leader_epoch, last_fetched_epoch, size_max, offset, log_start)| FetchPartition {
        index,
        current_leader_epoch,
        offset,
        last_fetched_epoch,
        log_start,
        size_max,
    })
}

/// Checks the decoded topic names or ids and their partition ranges.
fn check_topics<Partition>(frame: &[u8], version: i16, read: &[RequestedTopic], topics: &[Topic<Partition>]) {
    assert_eq!(read.len(), topics.len());
    let mut next = 0;
    for (read, topic) in read.iter().zip(topics) {
        match &read.name {
            TopicName::Text(name) => assert!(version < 13 && frame[name.clone()] == *topic.name.as_bytes()),
            TopicName::Id(id) => assert!(version >= 13 && *id == topic.id),
        }
        assert_eq!(read.partitions, next..next + topic.partitions.len());
        next = read.partitions.end;
    }
}

fn records_of(request: &ProduceRequest, frame: &[u8]) -> Vec<PartitionData> {
    let records = |partition: &ProducePartition| partition.records.clone().map(|range| frame[range].to_vec());
    request.partitions.iter().map(|partition| (partition.index, records(partition))).collect()
}

proptest! {
    #[test]
    fn produce_requests_round_trip(
        version in PRODUCE.versions,
        transaction in proptest::option::of("[a-z]{0,5}"),
        topics in topics((any::<i32>(), proptest::option::of(vec(any::<u8>(), 0..300)))),
        unknown in unknown_tags(),
    ) {
        let frame = produce_frame(version, transaction.as_deref(), &topics, &unknown);
        let mut request = ProduceRequest::default();
        prop_assert!(request.read(&frame));
        prop_assert_eq!((request.version, request.correlation_id), (version, 0x0102_0304));
        prop_assert_eq!((request.acks, request.timeout_ms), (-1, 30_000));
        prop_assert_eq!(request.is_transactional, transaction.is_some());
        check_topics(&frame, version, &request.topics, &topics);
        let partitions: Vec<PartitionData> = topics.iter().flat_map(|topic| topic.partitions.clone()).collect();
        prop_assert_eq!(records_of(&request, &frame), partitions);

        let bare = topics.into_iter().map(|topic| Topic {
            partitions: topic.partitions.into_iter().map(|(index, _)| (index, None)).collect(),
            ..topic
        });
        let bare = produce_frame(version, transaction.as_deref(), &bare.collect::<Vec<_>>(), &unknown);
        let mut outline = Vec::new();
        request.write_outline(&frame, &mut outline);
        prop_assert_eq!(outline, bare);
    }

    #[test]
    fn fetch_requests_round_trip(
        version in FETCH.versions,
        replica_id in -1i32..5,
        topics in topics(fetch_partition()),
        forgotten in topics(any::<i32>()),
        unknown in unknown_tags(),
    ) {
        let frame = fetch_frame(version, replica_id, &topics, &forgotten, &unknown);
        let mut request = FetchRequest::default();
        prop_assert!(request.read(&frame));
        check_topics(&frame, version, &request.topics, &topics);
        let since_version = |since: i16, value: i32| if version >= since { value } else { -1 };
        let partitions = topics.iter().flat_map(|topic| &topic.partitions).map(|partition| FetchPartition {
            current_leader_epoch: since_version(9, partition.current_leader_epoch),
            last_fetched_epoch: since_version(12, partition.last_fetched_epoch),
            log_start: if version >= 5 { partition.log_start } else { -1 },
            ..*partition
        });
        let expected = FetchRequest {
            version,
            correlation_id: 0x0102_0304,
            replica_id,
            max_wait_ms: 500,
            min_bytes: 1,
            max_bytes: 50 << 20,
            isolation_level: 1,
            session_id: if version >= 7 { 77 } else { 0 },
            session_epoch: since_version(7, 3),
            forgotten_topics: request.forgotten_topics.clone(),
            forgotten_partitions: request.forgotten_partitions.clone(),
            rack: request.rack.clone(),
            topics: request.topics.clone(),
            partitions: partitions.collect(),
        };
        prop_assert_eq!(request.forgotten_topics.len(), if version >= 7 { forgotten.len() } else { 0 });
        prop_assert_eq!(&frame[request.rack.clone()], if version >= 11 { "rack" } else { "" }.as_bytes());
        prop_assert_eq!(request, expected);
    }
}

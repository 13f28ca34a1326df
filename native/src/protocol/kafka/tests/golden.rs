//! Checks the codecs against messages encoded by Kafka's own classes and requests captured from real clients.

use super::json::{array, base64, bytes, i64_of, i64_or, lines};
use super::request_frame::{Topic, fetch_frame, produce_frame};
use crate::protocol::kafka::request::{Api, FETCH, PRODUCE};
use crate::protocol::kafka::*;
use crate::protocol::records::batch::BatchHeader;
use serde_json::Value;
use std::ops::Range;

const FILES: [(&Api, &str); 2] = [(&PRODUCE, "00-produce"), (&FETCH, "01-fetch")];

/// Loads the golden requests or responses of an API with their versions, and checks that every supported version is covered.
fn messages(api: &Api, kind: &str) -> Vec<(i16, Value)> {
    let (_, name) = FILES.iter().find(|(each, _)| each.key == api.key).unwrap();
    let matching = lines(name).into_iter().filter_map(|line| Some((line.get(kind)?.as_i64()? as i16, line)));
    let messages: Vec<(i16, Value)> = matching.collect();
    assert!(api.versions.clone().all(|version| messages.iter().filter(|(each, _)| *each == version).count() > 2));
    messages
}

fn frame_of(line: &Value) -> Vec<u8> {
    [bytes(&line["header"]), bytes(&line["bytes"])].concat()
}

fn check_topics(frame: &[u8], topics: &[RequestedTopic], values: &[Value], names: [&str; 2]) -> Vec<Value> {
    assert_eq!(topics.len(), values.len());
    let mut partitions = Vec::new();
    for (topic, value) in topics.iter().zip(values) {
        match &topic.name {
            TopicName::Text(name) => assert_eq!(&frame[name.clone()], value[names[0]].as_str().unwrap().as_bytes()),
            TopicName::Id(id) => assert_eq!(Some(id.to_vec()), base64(&value["topicId"])),
        }
        let first = partitions.len();
        partitions.extend_from_slice(array(value, names[1]));
        assert_eq!(topic.partitions, first..partitions.len());
    }
    partitions
}

#[test]
fn decodes_produce_requests_encoded_by_kafka() {
    let mut request = ProduceRequest::default();
    for (version, line) in messages(&PRODUCE, "request") {
        let (frame, value) = (frame_of(&line), &line["value"]);
        assert!(request.read(&frame), "{line}");
        assert_eq!((request.version, request.correlation_id), (version, 0x0102_0304));
        assert_eq!(request.is_transactional, !value["transactionalId"].is_null());
        assert_eq!(i64::from(request.acks), i64_of(value, "acks"));
        assert_eq!(i64::from(request.timeout_ms), i64_of(value, "timeoutMs"));
        let partitions = check_topics(&frame, &request.topics, array(value, "topicData"), ["name", "partitionData"]);
        assert_eq!(request.partitions.len(), partitions.len());
        for (partition, value) in request.partitions.iter().zip(&partitions) {
            assert_eq!(i64::from(partition.index), i64_of(value, "index"));
            let records = partition.records.clone().map(|range: Range<usize>| frame[range].to_vec());
            assert_eq!(records, base64(&value["records"]));
        }
        check_outline(&request, &frame);
    }
}

/// Checks that the request's outline equals the request except for the removed records.
fn check_outline(request: &ProduceRequest, frame: &[u8]) {
    let mut outline = Vec::new();
    request.write_outline(frame, &mut outline);
    let mut reparsed = ProduceRequest::default();
    assert!(reparsed.read(&outline));
    assert_eq!((reparsed.version, reparsed.correlation_id), (request.version, request.correlation_id));
    assert_eq!((reparsed.is_transactional, reparsed.acks), (request.is_transactional, request.acks));
    assert_eq!(reparsed.timeout_ms, request.timeout_ms);
    let indexes = |request: &ProduceRequest| request.partitions.iter().map(|partition| partition.index).collect::<Vec<_>>();
    assert_eq!(indexes(&reparsed), indexes(request));
    assert!(reparsed.partitions.iter().all(|partition| partition.records.is_none()));
    let stored = vec![
        ProducePartitionResult { error_code: 0, base_offset: 1, log_append_time_ms: -1, log_start: 0 };
        indexes(request).len()
    ];
    let (mut from_frame, mut from_outline) = (Vec::new(), Vec::new());
    write_produce_response(request, frame, &stored, &mut from_frame);
    write_produce_response(&reparsed, &outline, &stored, &mut from_outline);
    assert_eq!(from_frame, from_outline);
}

#[test]
fn decodes_fetch_requests_encoded_by_kafka() {
    let mut request = FetchRequest::default();
    for (version, line) in messages(&FETCH, "request") {
        let (frame, value) = (frame_of(&line), &line["value"]);
        assert!(request.read(&frame), "{line}");
        let replica = if version < 15 { value } else { value.get("replicaState").unwrap_or(&Value::Null) };
        let expected = FetchRequest {
            version,
            correlation_id: 0x0102_0304,
            replica_id: i64_or(replica, "replicaId", -1) as i32,
            max_wait_ms: i64_of(value, "maxWaitMs") as i32,
            min_bytes: i64_of(value, "minBytes") as i32,
            max_bytes: i64_of(value, "maxBytes") as i32,
            isolation_level: i64_of(value, "isolationLevel") as i8,
            session_id: i64_or(value, "sessionId", 0) as i32,
            session_epoch: i64_or(value, "sessionEpoch", -1) as i32,
            forgotten_topics: request.forgotten_topics.clone(),
            forgotten_partitions: value.get("forgottenTopicsData").map_or_else(Vec::new, |topics| {
                let indexes = topics.as_array().unwrap().iter().flat_map(|topic| array(topic, "partitions"));
                indexes.map(|index| index.as_i64().unwrap() as i32).collect()
            }),
            rack: request.rack.clone(),
            topics: request.topics.clone(),
            partitions: check_topics(&frame, &request.topics, array(value, "topics"), ["topic", "partitions"])
                .iter()
                .map(fetch_partition)
                .collect(),
        };
        assert_eq!(request, expected);
    }
}

fn fetch_partition(value: &Value) -> FetchPartition {
    FetchPartition {
        index: i64_of(value, "partition") as i32,
        current_leader_epoch: i64_or(value, "currentLeaderEpoch", -1) as i32,
        offset: i64_of(value, "fetchOffset"),
        last_fetched_epoch: i64_or(value, "lastFetchedEpoch", -1) as i32,
        log_start: i64_or(value, "logStartOffset", -1),
        size_max: i64_of(value, "partitionMaxBytes") as i32,
    }
}

#[test]
fn decodes_requests_captured_from_real_clients() {
    let (mut produce, mut fetch) = (ProduceRequest::default(), FetchRequest::default());
    let mut clients = Vec::new();
    for line in lines("requests") {
        let frame = bytes(&line["frame"]);
        let api = line["api"].as_str().unwrap();
        assert_eq!((produce.read(&frame), fetch.read(&frame)), (api == "Produce", api == "Fetch"), "{line}");
        if api == "Produce" {
            let [partition] = &produce.partitions[..] else { panic!("{line}") };
            let records = &frame[partition.records.clone().unwrap()];
            assert_eq!(BatchHeader::parse(records).unwrap().size as usize, records.len());
            check_outline(&produce, &frame);
            clients.push(line["client"].clone());
        }
    }
    clients.dedup();
    assert_eq!(clients.len(), 4);
}

/// Whether the fast path could produce this response: every field that it never writes is absent or empty.
fn is_fast_path_response(value: &Value, partitions: &str) -> bool {
    let is_empty = |value: &Value| value.is_null() || value.as_array().is_some_and(Vec::is_empty);
    let is_fast_path_partition = |partition: &Value| {
        let detail_fields = ["currentLeader", "recordErrors", "errorMessage", "divergingEpoch", "snapshotId"];
        detail_fields.into_iter().all(|name| partition.get(name).is_none_or(is_empty))
            && partition.get("abortedTransactions").is_none_or(Value::is_null)
            && i64_or(partition, "preferredReadReplica", -1) == -1
            && !partition.get("records").is_some_and(Value::is_null)
    };
    value.get("nodeEndpoints").is_none_or(is_empty)
        && array(value, "responses").iter().flat_map(|topic| array(topic, partitions)).all(is_fast_path_partition)
}

/// Derives the topics of a request that matches the response, and returns them with the response's partition values.
fn request_for<Partition>(
    value: &Value,
    names: [&str; 2],
    to_partition: fn(&Value) -> Partition,
) -> (Vec<Topic<Partition>>, Vec<Value>) {
    let topics = array(value, "responses").iter().map(|topic| Topic {
        name: topic.get(names[0]).map_or("", |name| name.as_str().unwrap()).to_owned(),
        id: topic.get("topicId").map_or([0; 16], |id| base64(id).unwrap().try_into().unwrap()),
        partitions: array(topic, names[1]).iter().map(to_partition).collect(),
    });
    let values = array(value, "responses").iter().flat_map(|topic| array(topic, names[1])).cloned();
    (topics.collect(), values.collect())
}

#[test]
fn produce_responses_match_those_encoded_by_kafka() {
    let (mut request, mut compared) = (ProduceRequest::default(), 0);
    for (version, line) in
        messages(&PRODUCE, "response").into_iter().filter(|(_, line)| is_fast_path_response(&line["value"], "partitionResponses"))
    {
        let names = ["name", "partitionResponses"];
        let (topics, values) = request_for(&line["value"], names, |value| (i64_of(value, "index") as i32, None));
        let frame = produce_frame(version, None, &topics, &[]);
        assert!(request.read(&frame));
        let stored = values.iter().map(|value| ProducePartitionResult {
            error_code: i64_of(value, "errorCode") as i16,
            base_offset: i64_of(value, "baseOffset"),
            log_append_time_ms: i64_of(value, "logAppendTimeMs"),
            log_start: i64_or(value, "logStartOffset", -1),
        });
        let mut response = Vec::new();
        write_produce_response(&request, &frame, &stored.collect::<Vec<_>>(), &mut response);
        // The golden responses have a random throttle time, which is the last field. Zero it.
        let mut expected = frame_of(&line);
        let throttle = expected.len() - 4 - usize::from(PRODUCE.is_flexible(version));
        expected[throttle..throttle + 4].fill(0);
        assert_eq!(response, [&(expected.len() as i32).to_be_bytes()[..], &expected].concat(), "{line}");
        compared += values.len();
    }
    assert!(compared > 0);
}

#[test]
fn fetch_responses_match_those_encoded_by_kafka() {
    let (mut request, mut compared) = (FetchRequest::default(), 0);
    for (version, line) in
        messages(&FETCH, "response").into_iter().filter(|(_, line)| is_fast_path_response(&line["value"], "partitions"))
    {
        let to_partition = |value: &Value| FetchPartition {
            index: i64_of(value, "partitionIndex") as i32,
            current_leader_epoch: 0,
            offset: 0,
            last_fetched_epoch: 0,
            log_start: 0,
            size_max: 0,
        };
        let (topics, values) = request_for(&line["value"], ["topic", "partitions"], to_partition);
        let frame = fetch_frame(version, -1, &topics, &[], &[]);
        assert!(request.read(&frame));
        let records: Vec<Vec<u8>> = values.iter().map(|value| base64(&value["records"]).unwrap()).collect();
        let fetched = values.iter().zip(&records).map(|(value, records)| FetchPartitionResult {
            error_code: i64_of(value, "errorCode") as i16,
            high_watermark: i64_of(value, "highWatermark"),
            last_stable: i64_of(value, "lastStableOffset"),
            log_start: i64_or(value, "logStartOffset", -1),
            aborted: &[],
            records_size: records.len(),
        });
        let (mut response, mut gaps) = (Vec::new(), Vec::new());
        let session = i64_or(&line["value"], "sessionId", 0) as i32;
        write_fetch_response(&request, &frame, session, &fetched.map(Some).collect::<Vec<_>>(), &mut response, &mut gaps);
        let sent: Vec<&Vec<u8>> = records.iter().filter(|records| !records.is_empty()).collect();
        assert_eq!(gaps.len(), sent.len());
        for (&gap, records) in gaps.iter().zip(sent).rev() {
            response.splice(gap..gap, records.iter().copied());
        }
        // The golden responses have a random throttle time and top-level error code, which are the first fields. Zero them.
        let mut expected = frame_of(&line);
        let first = 4 + usize::from(FETCH.is_flexible(version));
        expected[first..first + if version >= 7 { 6 } else { 4 }].fill(0);
        assert_eq!(response, [&(expected.len() as i32).to_be_bytes()[..], &expected].concat(), "{line}");
        compared += values.len();
    }
    assert!(compared > 0);
}

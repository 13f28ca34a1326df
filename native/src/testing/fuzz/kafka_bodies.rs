//! Fuzzes the Produce and Fetch request decoders in every version. Decoded ranges must lie within the frame, the response
//! must match its size prefix, and the outline must be equivalent to the request.

use super::{Seed, seed};
use crate::protocol::kafka::{
    Api, FETCH, FetchPartitionResult, FetchRequest, PRODUCE, ProducePartitionResult, ProduceRequest, RequestedTopic, TopicName,
    api_of, write_fetch_response, write_produce_response,
};

pub fn run(bytes: &[u8]) {
    assert_eq!(api_of(bytes).is_some(), bytes.len() >= 4);
    check_produce(bytes);
    check_fetch(bytes);
    // Random mutations rarely produce another supported version, so try each one explicitly.
    as_every_version(&PRODUCE, bytes, check_produce);
    as_every_version(&FETCH, bytes, check_fetch);
}

fn as_every_version(api: &Api, bytes: &[u8], check: fn(&[u8])) {
    let mut frame = bytes.to_vec();
    let Some(head) = frame.first_chunk_mut::<4>() else { return };
    head[..2].copy_from_slice(&api.key.to_be_bytes());
    for version in api.versions.clone() {
        frame[2..4].copy_from_slice(&version.to_be_bytes());
        check(&frame);
    }
}

fn check_produce(frame: &[u8]) {
    let mut request = ProduceRequest::default();
    if !request.read(frame) {
        return;
    }
    check_topics(frame, &request.topics, request.partitions.len());
    for records in request.partitions.iter().filter_map(|partition| partition.records.clone()) {
        assert!(records.start <= records.end && records.end <= frame.len());
    }
    let mut outline = Vec::new();
    request.write_outline(frame, &mut outline);
    assert!(outline.len() <= frame.len());
    let mut outlined = ProduceRequest::default();
    assert!(outlined.read(&outline));
    assert!(outlined.partitions.iter().all(|partition| partition.records.is_none()));
    assert_eq!((outlined.is_transactional, outlined.acks), (request.is_transactional, request.acks));
    assert_eq!((outlined.version, outlined.timeout_ms), (request.version, request.timeout_ms));
    let response = produce_response(&request, frame);
    assert_eq!(response, produce_response(&outlined, &outline));
    assert_eq!(size_prefix(&response), response.len() - 4);
}

fn produce_response(request: &ProduceRequest, frame: &[u8]) -> Vec<u8> {
    let stored = ProducePartitionResult { error_code: 0, base_offset: 7, log_append_time_ms: -1, log_start: 0 };
    let mut response = Vec::new();
    write_produce_response(request, frame, &vec![stored; request.partitions.len()], &mut response);
    response
}

fn check_fetch(frame: &[u8]) {
    let mut request = FetchRequest::default();
    if !request.read(frame) {
        return;
    }
    check_topics(frame, &request.topics, request.partitions.len());
    if request.version >= 7 {
        check_reencoding(&request, frame);
    }
    // Every other partition has records.
    let sizes = (0..request.partitions.len()).map(|index| index % 2 * 1000);
    let fetched = |records_size| FetchPartitionResult {
        error_code: 0,
        high_watermark: 9,
        last_stable: 9,
        log_start: 0,
        aborted: &[],
        records_size,
    };
    let (mut response, mut gaps) = (Vec::new(), Vec::new());
    write_fetch_response(&request, frame, 0, &sizes.map(fetched).map(Some).collect::<Vec<_>>(), &mut response, &mut gaps);
    assert_eq!(gaps.len(), request.partitions.len() / 2);
    assert!(gaps.is_sorted() && gaps.last().is_none_or(|&gap| gap <= response.len()));
    assert_eq!(size_prefix(&response), response.len() - 4 + gaps.len() * 1000);
}

/// A fetch session encodes its partitions as a full request, which must decode to the same values.
fn check_reencoding(request: &FetchRequest, frame: &[u8]) {
    let partitions = request.topics.iter().flat_map(|topic| {
        request.partitions[topic.partitions.clone()].iter().map(|partition| (topic.name.bytes(frame), *partition))
    });
    let (encoded, mut decoded) = (request.encode_with(frame, &partitions.collect::<Vec<_>>()), FetchRequest::default());
    assert!(decoded.read(&encoded));
    let values = |of: &FetchRequest| (of.correlation_id, of.max_wait_ms, of.min_bytes, of.max_bytes, of.isolation_level);
    assert_eq!((values(&decoded), &decoded.partitions), (values(request), &request.partitions));
    assert_eq!(encoded[decoded.rack], frame[request.rack.clone()]);
}

fn size_prefix(response: &[u8]) -> usize {
    u32::from_be_bytes(*response.first_chunk().expect("a size")) as usize
}

/// The topics' partition ranges must be contiguous and cover all partitions.
fn check_topics(frame: &[u8], topics: &[RequestedTopic], partitions_count: usize) {
    let mut next = 0;
    for RequestedTopic { name, partitions } in topics {
        assert_eq!(partitions.start, next);
        next = partitions.end;
        if let TopicName::Text(name) = name {
            assert!(std::str::from_utf8(&frame[name.clone()]).is_ok());
        }
    }
    assert_eq!(next, partitions_count);
}

/// The corpus also contains requests captured from real clients, named after those clients.
pub fn seeds() -> Vec<Seed> {
    let frame = |api: &Api, version: u8, body: &[&[u8]]| {
        let header = [&[0, api.key as u8, 0, version, 0, 0, 0, 1, 0, 4][..], b"mill"].concat();
        [header, body.concat()].concat()
    };
    // acks=all and acks=0, each with a 30 s timeout.
    let acks_all = [0xff, 0xff, 0, 0, 0x75, 0x30];
    let acks_none = [0, 0, 0, 0, 0x75, 0x30];
    // Max wait 500 ms, min bytes 1, max bytes 1 MiB, read_committed.
    let fetch_limits = [0, 0, 1, 0xf4, 0, 0, 0, 1, 0, 0x10, 0, 0, 1];
    let (id, batch) = ([7; 16], b"batch");
    let topics: [&[u8]; 5] = [&[0, 0, 0, 2, 0, 1, b'a', 0, 0, 0, 1, 0, 0, 0, 7], &[0, 0, 0, 5], batch, &[0, 1, b'b'], &[0; 4]];
    let topics_by_id: [&[u8]; 4] = [&[2], &id, &[3, 0, 0, 0, 0, 6], &[&batch[..], &[0, 0, 0, 0, 1, 0, 0, 0]].concat()];
    let fetch_topics: [&[u8]; 4] = [&[2], &id, &[2], &[0; 34]];
    let forgotten: [&[u8]; 3] = [&[2], &id, &[2, 0, 0, 0, 9, 0]];
    let replica: [&[u8]; 2] = [&[1, 1, 13, 0, 0, 0, 2], &[0; 9]];
    vec![
        seed("produce", frame(&PRODUCE, 8, &[&[0xff, 0xff], &acks_all, &topics.concat()])),
        seed("produce-by-id", frame(&PRODUCE, 13, &[&[0, 0], &acks_all, &topics_by_id.concat(), &[0]])),
        seed("produce-silent", frame(&PRODUCE, 9, &[&[0, 0], &acks_none, &[2, 2, b'a', 2, 0, 0, 0, 7, 6], batch, &[0, 0, 0]])),
        seed("fetch", frame(&FETCH, 4, &[&[0xff; 4], &fetch_limits, &[0, 0, 0, 1, 0, 1, b'a', 0, 0, 0, 1], &[0; 16]])),
        seed(
            "fetch-of-follower",
            frame(
                &FETCH,
                18,
                &[&[0], &fetch_limits, &[0; 8], &fetch_topics.concat(), &forgotten.concat(), &[1], &replica.concat()],
            ),
        ),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_seed_decodes() {
        let (mut produce, mut fetch) = (ProduceRequest::default(), FetchRequest::default());
        for (name, frame) in seeds() {
            assert!(produce.read(&frame) || fetch.read(&frame), "{name}");
        }
    }
}

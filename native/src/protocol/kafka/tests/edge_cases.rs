//! Malformed and unusual requests, which this codec must leave to the TypeScript codec.

use super::request_frame::{PartitionData, RequestFrame, Topic, fetch_frame, produce_frame};
use crate::protocol::kafka::reader::ELEMENTS_MAX;
use crate::protocol::kafka::request::{FETCH, PRODUCE};
use crate::protocol::kafka::*;
use crate::protocol::records::batch::OFFSET_MAX;

fn is_produce(frame: &[u8]) -> bool {
    ProduceRequest::default().read(frame)
}

fn is_fetch(frame: &[u8]) -> bool {
    FetchRequest::default().read(frame)
}

fn topic<Partition>(partition: Partition) -> Vec<Topic<Partition>> {
    vec![Topic { name: "clicks".into(), id: [7; 16], partitions: vec![partition] }]
}

fn produce_topics() -> Vec<Topic<PartitionData>> {
    topic((3, Some(vec![5; 200])))
}

fn fetch_topics(offset: i64) -> Vec<Topic<FetchPartition>> {
    let partition =
        FetchPartition { index: 3, current_leader_epoch: 1, offset, last_fetched_epoch: -1, log_start: -1, size_max: 1 << 20 };
    topic(partition)
}

#[test]
fn accepts_only_its_own_api_key_and_supported_versions() {
    assert_eq!(api_of(&[0, 1, 0, 18]), Some((1, 18)));
    assert_eq!(api_of(&[0xff, 0xff, 0x80, 0, 1]), Some((-1, i16::MIN)));
    assert_eq!(api_of(&[0, 1, 0]), None);
    let with_version = |mut frame: Vec<u8>, version: u8| {
        frame[3] = version;
        frame
    };
    let (produce, fetch) = (produce_frame(7, None, &produce_topics(), &[]), fetch_frame(11, -1, &fetch_topics(0), &[], &[]));
    assert!(is_produce(&produce) && is_fetch(&fetch) && !is_produce(&fetch) && !is_fetch(&produce));
    assert!(!is_produce(&with_version(produce, 2)) && !is_fetch(&with_version(fetch, 3)));
    assert!(!is_produce(&with_version(produce_frame(13, None, &produce_topics(), &[]), 14)));
    assert!(!is_fetch(&with_version(fetch_frame(18, -1, &fetch_topics(0), &[], &[]), 19)));
}

#[test]
fn declines_truncated_frames_and_trailing_bytes() {
    let unknown = [(5, vec![1; 3])];
    let produce = PRODUCE.versions.map(|version| produce_frame(version, Some("t"), &produce_topics(), &unknown));
    let fetch = FETCH.versions.map(|version| fetch_frame(version, 2, &fetch_topics(9), &topic(1), &unknown));
    for mut frame in produce.chain(fetch) {
        let is_accepted = |frame: &[u8]| is_produce(frame) || is_fetch(frame);
        assert!(is_accepted(&frame));
        assert!((0..frame.len()).all(|size| !is_accepted(&frame[..size])));
        frame.push(0);
        assert!(!is_accepted(&frame));
    }
}

/// Builds a Produce request whose topics array is the given raw bytes.
fn topics(version: i16, bytes: &[u8]) -> Vec<u8> {
    let mut frame = RequestFrame::new(&PRODUCE, version, &[]);
    frame.string(None);
    frame.i16(-1);
    frame.i32(1);
    frame.raw(bytes);
    frame.bytes
}

#[test]
fn declines_invalid_lengths_and_counts_without_allocating() {
    assert!(is_produce(&topics(3, &[0, 0, 0, 0])));
    assert!(is_produce(&topics(9, &[1, 0])));
    let wrong: [(i16, &[u8], &str); 12] = [
        (3, &[0xff; 4], "null topics"),
        (3, &[0xff, 0xff, 0xff, 0xfe], "a negative count"),
        (3, &[0x7f, 0xff, 0xff, 0xff, 0, 0], "more topics than bytes"),
        (3, &[0, 0, 0, 1, 0xff, 0xff, 0, 0, 0, 0], "a null name"),
        (3, &[0, 0, 0, 1, 0xff, 0xf0, 0, 0, 0, 0], "a name with a negative length"),
        (3, &[0, 0, 0, 1, 0, 0, 0xff, 0xff, 0xff, 0xff], "null partitions"),
        (3, &[0, 0, 0, 1, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0xff, 0xff, 0xff, 0xfe], "records with a negative length"),
        (9, &[0, 0], "null topics"),
        (9, &[0xff, 0xff, 0xff, 0xff, 0x0f, 0], "more topics than bytes"),
        (9, &[2, 0, 1, 0, 0], "a null name"),
        (9, &[2, 1, 0, 0, 0], "null partitions"),
        (9, &[1, 1, 0, 5], "a tagged field beyond the end"),
    ];
    for (version, bytes, what) in wrong {
        let mut request = ProduceRequest::default();
        assert!(!request.read(&topics(version, bytes)), "{what}");
        assert!(request.topics.capacity() + request.partitions.capacity() < 10, "{what}");
    }
}

#[test]
fn limits_varints_to_five_bytes_and_32_bits() {
    assert!(is_produce(&topics(9, &[0x81, 0x80, 0x80, 0x80, 0, 0])), "a non-minimal varint is accepted");
    assert!(!is_produce(&topics(9, &[0x81, 0x80, 0x80, 0x80, 0x80, 0, 0])));
    assert!(!is_produce(&topics(9, &[0x81, 0x80, 0x80, 0x80, 0x10, 0])), "2^32 + 1 overflows");
}

#[test]
fn outline_replaces_non_minimal_record_lengths() {
    let mut request = ProduceRequest::default();
    let frame = topics(9, &[2, 2, b'a', 3, 0, 0, 0, 0x80, 0x83, 0x80, 0, 7, 7, 0, 0, 0, 0, 1, 1, 0, 0, 0]);
    assert!(request.read(&frame));
    assert_eq!(request.partitions.iter().map(|partition| partition.records.clone().unwrap().len()).collect::<Vec<_>>(), [2, 0]);
    let mut outline = Vec::new();
    request.write_outline(&frame, &mut outline);
    assert_eq!(outline, topics(9, &[2, 2, b'a', 3, 0, 0, 0, 0x80, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0]));
}

#[test]
fn declines_topic_names_that_are_not_utf8() {
    let named = |name: &[u8]| topics(3, &[&[0, 0, 0, 1, 0, name.len() as u8], name, &[0; 4]].concat());
    assert!(is_produce(&named("größe".as_bytes())));
    assert!(!is_produce(&named(b"gr\xf6\xdfe")));
    assert!(!is_produce(&named(&[0xed, 0xa0, 0x80])), "half of a surrogate pair");
}

#[test]
fn declines_known_tagged_fields_of_the_wrong_size() {
    let tagged = |version: i16, tag: u8, size: u8| {
        let mut frame = fetch_frame(version, -1, &[], &[], &[]);
        // Replace the cluster id and (from version 15) replica state fields with the single tagged field under test.
        frame.truncate(frame.len() - if version >= 15 { 1 + 5 + 15 } else { 1 + 5 });
        frame.extend([1, tag, size]);
        frame.extend(vec![0; usize::from(size)]);
        frame
    };
    assert!(is_fetch(&tagged(12, 0, 1)) && !is_fetch(&tagged(12, 0, 2)) && !is_fetch(&tagged(12, 0, 0)));
    assert!(is_fetch(&tagged(15, 1, 13)) && !is_fetch(&tagged(15, 1, 14)) && !is_fetch(&tagged(15, 1, 12)));
    assert!(is_fetch(&tagged(14, 1, 12)), "tag 1 is unknown before version 15, so it is skipped");
}

#[test]
fn declines_requests_above_the_element_limit() {
    let frame = |count: usize| {
        let partitions = vec![(0, None); count];
        produce_frame(13, None, &[Topic { partitions, ..Topic::default() }], &[])
    };
    assert!(is_produce(&frame(ELEMENTS_MAX - 1)));
    assert!(!is_produce(&frame(ELEMENTS_MAX)));
}

#[test]
fn clamps_offsets_to_the_javascript_safe_integer_range() {
    let mut request = FetchRequest::default();
    for (offset, read) in [(i64::MAX, OFFSET_MAX), (i64::MIN, -OFFSET_MAX), (OFFSET_MAX, OFFSET_MAX), (-1, -1)] {
        assert!(request.read(&fetch_frame(18, -1, &fetch_topics(offset), &[], &[])));
        assert_eq!(request.partitions[0].offset, read);
    }
}

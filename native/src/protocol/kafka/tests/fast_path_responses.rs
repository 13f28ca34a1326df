//! Compares responses with the bytes that the TypeScript codec writes. test/integration/kafka/codec/fast-path-responses.test.ts
//! checks that the golden file is up to date.

use super::json::{array, bytes, i64_of, lines};
use crate::protocol::kafka::*;
use serde_json::Value;

#[test]
fn responses_match_the_typescript_codec_byte_for_byte() {
    let mut versions = Vec::new();
    for line in lines("plain-answers") {
        let expected_gaps: Vec<usize> = array(&line, "gaps").iter().map(|gap| gap.as_u64().unwrap() as usize).collect();
        // Start with a non-empty buffer, because responses are appended.
        let (mut response, mut gaps) = (vec![7; 3], Vec::new());
        match line.get("produce") {
            Some(frame) => versions.push(respond_to_produce(&bytes(frame), &line, &mut response)),
            None => versions.push(respond_to_fetch(&bytes(&line["fetch"]), &line, &mut response, &mut gaps)),
        }
        assert_eq!(response[3..], bytes(&line["answer"]), "{line}");
        assert!(gaps.iter().map(|gap| gap - 3).eq(expected_gaps), "{line}");
    }
    versions.dedup();
    let supported = [&PRODUCE, &FETCH].into_iter().flat_map(|api| api.versions.clone().map(|version| (api.key, version)));
    assert!(supported.eq(versions));
}

/// Builds the response from the request's outline, as the fast path does.
fn respond_to_produce(frame: &[u8], line: &Value, response: &mut Vec<u8>) -> (i16, i16) {
    let (mut request, mut outline) = (ProduceRequest::default(), Vec::new());
    assert!(request.read(frame), "{line}");
    request.write_outline(frame, &mut outline);
    assert!(request.read(&outline), "{line}");
    let stored = array(line, "stored").iter().map(|value| ProducePartitionResult {
        error_code: i64_of(value, "errorCode") as i16,
        base_offset: i64_of(value, "baseOffset"),
        log_append_time_ms: i64_of(value, "logAppendTimeMs"),
        log_start: i64_of(value, "logStartOffset"),
    });
    write_produce_response(&request, &outline, &stored.collect::<Vec<_>>(), response);
    (PRODUCE.key, request.version)
}

fn respond_to_fetch(frame: &[u8], line: &Value, response: &mut Vec<u8>, gaps: &mut Vec<usize>) -> (i16, i16) {
    let mut request = FetchRequest::default();
    assert!(request.read(frame), "{line}");
    let fetched = array(line, "fetched").iter().map(|value| FetchPartitionResult {
        error_code: i64_of(value, "errorCode") as i16,
        high_watermark: i64_of(value, "highWatermark"),
        last_stable: i64_of(value, "lastStableOffset"),
        log_start: i64_of(value, "logStartOffset"),
        aborted: &[],
        records_size: i64_of(value, "recordsSize") as usize,
    });
    let session_id = i64_of(line, "sessionId") as i32;
    write_fetch_response(&request, frame, session_id, &fetched.map(Some).collect::<Vec<_>>(), response, gaps);
    (FETCH.key, request.version)
}

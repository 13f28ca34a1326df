//! Encodes a Produce response for results that need no error message or per-record errors.
//!
//! ```text
//!   topics: name or id · partitions: index i32 · error i16 · base offset i64 · log append time i64 · 5+ log start i64
//!                                    · 8+ record errors: none · 8+ message: null
//!   throttle time i32
//! ```

use super::produce_request::ProduceRequest;
use super::request::PRODUCE;
use super::topics::write_topics;
use super::writer::Writer;

/// The result of appending one partition's records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProducePartitionResult {
    pub error_code: i16,
    pub base_offset: i64,
    /// -1 if the batch keeps the producer's timestamps (CreateTime).
    pub log_append_time_ms: i64,
    pub log_start: i64,
}

/// Appends the response frame, including its size prefix. `outline` is the buffer that `request` was decoded from, and
/// `stored` has one entry per partition of the request.
pub fn write_produce_response(
    request: &ProduceRequest,
    outline: &[u8],
    stored: &[ProducePartitionResult],
    response: &mut Vec<u8>,
) {
    assert_eq!(stored.len(), request.partitions.len(), "expected one result per requested partition");
    let version = request.version;
    let mut writer = Writer::begin(&PRODUCE, version, request.correlation_id, response);
    write_topics(
        &mut writer,
        outline,
        &request.topics,
        |_| true,
        |writer, at| {
            let ProducePartitionResult { error_code, base_offset, log_append_time_ms, log_start } = stored[at];
            writer.i32(request.partitions[at].index);
            writer.i16(error_code);
            writer.i64(base_offset);
            writer.i64(log_append_time_ms);
            if version >= 5 {
                writer.i64(log_start);
            }
            if version >= 8 {
                writer.count(0);
                writer.null_string();
            }
        },
    );
    writer.i32(0);
    writer.empty_tagged_fields();
    writer.finish();
}

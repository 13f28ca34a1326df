//! Encodes a Fetch response without its record data, which is sent directly from ring memory or segment files.
//!
//! ```text
//!   throttle time i32 · 7+ error i16 · 7+ session i32
//!   topics: name or id · partitions: index i32 · error i16 · high watermark i64 · last stable offset i64 · 5+ log start i64
//!                                    · aborted transactions · 11+ preferred read replica i32: -1 · records
//! ```
//!
//! A number before a field gives the versions that have it: `7+` means from version 7 on. The encoded bytes have a *gap* wherever
//! a partition's records belong, and the sender inserts them there.

use super::fetch_request::FetchRequest;
use super::request::FETCH;
use super::topics::write_topics;
use super::writer::Writer;

/// The result of fetching one partition: its error code, its offsets and the size of the records read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FetchPartitionResult<'aborted> {
    pub error_code: i16,
    pub high_watermark: i64,
    pub last_stable: i64,
    pub log_start: i64,
    pub aborted: &'aborted [AbortedTransaction],
    pub records_size: usize,
}

impl FetchPartitionResult<'_> {
    #[must_use]
    pub fn failed(error_code: i16) -> Self {
        Self { error_code, high_watermark: -1, last_stable: -1, log_start: -1, aborted: &[], records_size: 0 }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AbortedTransaction {
    pub producer_id: i64,
    pub first_offset: i64,
}

/// Appends the response frame, leaving out the record data. The size prefix does include the records. `frame` is the frame
/// that `request` was decoded from, and `fetched` has one entry per requested partition, which is `None` to leave it out.
/// For each partition with records, `gaps` receives the position in `response` at which the sender must insert them.
pub fn write_fetch_response(
    request: &FetchRequest,
    frame: &[u8],
    session_id: i32,
    fetched: &[Option<FetchPartitionResult>],
    response: &mut Vec<u8>,
    gaps: &mut Vec<usize>,
) {
    assert_eq!(fetched.len(), request.partitions.len(), "expected one result per requested partition");
    let version = request.version;
    let mut writer = Writer::begin(&FETCH, version, request.correlation_id, response);
    writer.i32(0);
    if version >= 7 {
        writer.i16(0);
        writer.i32(session_id);
    }
    let is_included = |at: usize| fetched[at].is_some();
    write_topics(&mut writer, frame, &request.topics, is_included, |writer, at| {
        let FetchPartitionResult { error_code, high_watermark, last_stable, log_start, aborted, records_size } =
            fetched[at].expect("the partition is included");
        writer.i32(request.partitions[at].index);
        writer.i16(error_code);
        writer.i64(high_watermark);
        writer.i64(last_stable);
        if version >= 5 {
            writer.i64(log_start);
        }
        write_aborted(writer, aborted);
        if version >= 11 {
            writer.i32(-1);
        }
        let position = writer.gap(records_size);
        if records_size > 0 {
            gaps.push(position);
        }
    });
    writer.empty_tagged_fields();
    writer.finish();
}

fn write_aborted(writer: &mut Writer<'_>, aborted: &[AbortedTransaction]) {
    if aborted.is_empty() {
        return writer.null();
    }
    writer.count(aborted.len());
    for transaction in aborted {
        writer.i64(transaction.producer_id);
        writer.i64(transaction.first_offset);
        writer.empty_tagged_fields();
    }
}

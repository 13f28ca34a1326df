//! Exports the functions of `protocol/records` that TypeScript needs when it handles a record batch itself: checksums,
//! decompression, recompression, and the checks of a produced batch against its topic's rules. None of them keeps state.
//!
//! A *visitor* is an untrusted client with a limited token, typically a web page. Its batches are checked and then encoded again
//! by the node. A *state topic* is a compacted topic in which each key must be in the partition that its hash selects.

use super::failure::{BindingFailure, FailureCode};
use super::shared_memory::SharedMemory;
use super::{guarded, guarded_result};
use crate::protocol::records::batch::{BatchError, BatchHeader};
use crate::protocol::records::compression::{Compression, Decompressor, decompress};
use crate::protocol::records::decode::{RecordError, split_payload};
use crate::protocol::records::key_set::{KEY_SIZE_MAX, KeySet};
use crate::protocol::records::placement::Placement;
use crate::protocol::records::prefilter::Prefilter;
use crate::protocol::records::recompress::recompress;
use crate::protocol::records::rules::{TopicRules, Violation};
use crate::protocol::records::scan::{DECOMPRESSED_SIZE_MAX, RecordScanner, RecordSummary};
use crate::protocol::records::schema_ids::{SchemaId, SchemaUse, records_with_ids, schema_uses};
use crate::protocol::records::visitor::{Refusal, VisitorRules};
use napi::bindgen_prelude::{AsyncTask, Either, Uint8Array};
use napi::{Env, Task};
use napi_derive::napi;

#[napi(js_name = "crc32c")]
pub fn crc32c(bytes: &[u8]) -> u32 {
    guarded(|| crate::protocol::records::crc32c::crc32c(bytes))
}

/// Speeds up a search for `text` by scanning the raw bytes of a batch's `count` records. Returns one byte for each record: 0 if
/// it cannot match, and 1 if JavaScript must test it. Returns null if all are 0. `is_field` is set if the search is for a JSON
/// field. A record beyond `size_max` bytes or `headers_max` headers always gets 1.
#[napi]
pub fn prefilter_records(
    records: &[u8],
    count: u32,
    text: String,
    is_field: bool,
    size_max: u32,
    headers_max: u32,
) -> Option<Uint8Array> {
    guarded(|| {
        let prefilter =
            Prefilter { text: text.as_bytes(), is_field, size_max: size_max as usize, headers_max: headers_max as usize };
        Some(prefilter.mask(records)).filter(|mask| mask.contains(&1) || mask.len() != count as usize).map(Into::into)
    })
}

/// Copies `source` into `target` at offset `at`. V8 copies into shared memory byte by byte, five times slower, unless both
/// sides have the same alignment, and a batch can have any alignment within its frame. Returns false, copying nothing, if
/// the target is too small.
#[napi]
pub fn copy_into(target: SharedMemory, at: u32, source: SharedMemory) -> bool {
    guarded(|| {
        let at = at as usize;
        let fits = target.size().checked_sub(at).is_some_and(|available| source.size() <= available);
        if fits {
            // SAFETY: both views stay valid for the call, the bounds were checked above, and the caller owns the bytes being
            // written.
            unsafe { std::ptr::copy(source.pointer(), target.pointer().add(at), source.size()) };
        }
        fits
    })
}

/// Returns the uncompressed records of a whole batch. Fails if they exceed `size_max` bytes.
#[napi]
pub fn decompress_records(batch: &[u8], size_max: u32) -> Either<Uint8Array, BindingFailure> {
    guarded_result(|| records_of(batch, size_max as usize).map(Into::into).map_err(unreadable))
}

/// Decompresses the records of a whole batch into `target` and returns their size, or -1 if they do not fit. Unlike
/// `decompress_records`, it leaves no memory for the garbage collector to free.
#[napi]
pub fn decompress_records_into(batch: &[u8], mut target: Uint8Array) -> Either<i32, BindingFailure> {
    // SAFETY: JavaScript waits for this call, and the caller passes a private array that does not overlap `batch`.
    let target = unsafe { target.as_mut() };
    guarded(|| match copy_records(batch, target) {
        Ok(size) => Either::A(size as i32),
        Err(error) if error.is_too_large() => Either::A(-1),
        Err(error) => Either::B(unreadable(error)),
    })
}

/// Like `decompress_records`, but runs in libuv's thread pool. Resolves to null if the records exceed `size_max` bytes.
#[napi(ts_return_type = "Promise<Uint8Array | Failure | null>")]
pub fn decompress_records_in_pool(batch: &[u8], size_max: u32) -> AsyncTask<Decompression> {
    AsyncTask::new(Decompression { batch: batch.to_vec(), size_max: size_max as usize })
}

pub struct Decompression {
    batch: Vec<u8>,
    size_max: usize,
}

impl Task for Decompression {
    type Output = Result<Vec<u8>, RecordError>;
    type JsValue = Option<Either<Uint8Array, BindingFailure>>;

    fn compute(&mut self) -> napi::Result<Self::Output> {
        Ok(guarded(|| records_of(&self.batch, self.size_max)))
    }

    fn resolve(&mut self, _: Env, output: Self::Output) -> napi::Result<Self::JsValue> {
        Ok(match output {
            Ok(records) => Some(Either::A(records.into())),
            Err(error) if error.is_too_large() => None,
            Err(error) => Some(Either::B(unreadable(error))),
        })
    }
}

/// Returns what it costs to read a batch's records, in bytes, or -1 as soon as they exceed `size_max` bytes when decompressed or
/// number more than `elements_max` with their headers.
#[napi]
pub fn scan_cost(batch: &[u8], size_max: u32, elements_max: u32) -> f64 {
    guarded(|| {
        let Ok(scanner) = RecordScanner::new(batch, (size_max as usize).min(DECOMPRESSED_SIZE_MAX)) else { return 0.0 };
        let mut scanner = scanner.with_elements_max(elements_max as usize);
        // After a malformed record, the rest is still decompressed and counted. The caller may recompress the batch, which does
        // not parse records and so would do all that work.
        let result = scanner.validate().or_else(|error| match error {
            RecordError::Compression(_) | RecordError::TooManyElements => Err(error),
            _ => scanner.skip_rest(),
        });
        if result.is_err_and(|error| error.is_too_large()) { -1.0 } else { scanner.cost() as f64 }
    })
}

/// A record that breaks a rule of its topic.
#[napi(object)]
pub struct InvalidRecord {
    pub index: i32,
    #[napi(ts_type = "'missing-key' | 'timestamp'")]
    pub violation: String,
    pub timestamp: i64,
}

/// Why a visitor's batch is not stored.
#[napi(object, js_name = "VisitorRefusal")]
#[derive(Default)]
pub struct BindingRefusal {
    #[napi(ts_type = "'compressed' | 'corrupt' | 'malformed' | 'too-large' | 'key' | 'key-size' | 'headers' | 'partition'")]
    pub reason: String,
    /// What is wrong with a corrupt or malformed batch.
    pub detail: Option<String>,
    /// The record that breaks a rule, if it is not the batch as a whole.
    pub index: Option<i32>,
    /// The start of that record's key, with one character per byte. Absent if the key is null.
    pub key: Option<String>,
}

impl From<Refusal> for BindingRefusal {
    fn from(refusal: Refusal) -> Self {
        let reason = match &refusal {
            Refusal::Compressed => "compressed",
            Refusal::Unreadable(RecordError::Batch(BatchError::TooLarge { .. })) => "too-large",
            Refusal::Unreadable(RecordError::Batch(BatchError::CorruptBatch { .. })) => "corrupt",
            Refusal::Unreadable(_) => "malformed",
            Refusal::Record { violation, .. } => name_of(*violation),
        };
        let plain = Self { reason: reason.to_owned(), ..Self::default() };
        let text = |key: Vec<u8>| key.into_iter().take(KEY_SIZE_MAX).map(char::from).collect();
        match refusal {
            Refusal::Compressed => plain,
            Refusal::Unreadable(error) => Self { detail: Some(error.to_string()), ..plain },
            Refusal::Record { index, key, .. } => Self { index: Some(index), key: key.map(text), ..plain },
        }
    }
}

fn name_of(violation: Violation) -> &'static str {
    match violation {
        Violation::MissingKey => "missing-key",
        Violation::TimestampOutOfRange => "timestamp",
        Violation::KeyNotAllowed => "key",
        Violation::KeyTooLarge => "key-size",
        Violation::RecordTooLarge => "too-large",
        Violation::InvalidHeaders => "headers",
        Violation::WrongPartition => "partition",
    }
}

/// What a topic demands of produced records. The last two fields say how far a timestamp may be before or after the node's clock,
/// and Infinity means no limit.
#[napi(object, js_name = "TopicRules")]
pub struct BindingTopicRules {
    pub needs_keys: bool,
    pub is_state_topic: bool,
    pub timestamp_before_max_ms: f64,
    pub timestamp_after_max_ms: f64,
}

impl From<BindingTopicRules> for TopicRules {
    fn from(rules: BindingTopicRules) -> Self {
        // The casts saturate, so infinity becomes `i64::MAX`.
        Self {
            needs_keys: rules.needs_keys,
            is_state_topic: rules.is_state_topic,
            timestamp_before_max_ms: rules.timestamp_before_max_ms as i64,
            timestamp_after_max_ms: rules.timestamp_after_max_ms as i64,
        }
    }
}

/// What a visitor's token allows it to write. Each character of a key or prefix stands for one byte. Without `keys`, any key is
/// allowed.
#[napi(object, js_name = "VisitorRules")]
pub struct BindingVisitorRules {
    pub keys: Option<Vec<String>>,
    pub prefixes: Option<Vec<String>>,
    pub batch_size_max: f64,
    pub record_size_max: u32,
    pub headers_max: u32,
    #[napi(ts_type = "Array<readonly [string, string]>")]
    pub author_headers: Vec<(String, String)>,
}

impl From<BindingVisitorRules> for VisitorRules {
    fn from(rules: BindingVisitorRules) -> Self {
        Self {
            keys: rules.keys.map(|keys| KeySet::new(latin1(&keys), latin1(&rules.prefixes.unwrap_or_default()))),
            batch_size_max: rules.batch_size_max as u32,
            record_size_max: rules.record_size_max as usize,
            headers_max: rules.headers_max as usize,
            author_headers: rules.author_headers,
        }
    }
}

/// The bytes of strings that have one character for each byte.
pub(super) fn latin1(texts: &[String]) -> Vec<Box<[u8]>> {
    texts.iter().map(|text| text.chars().map(|each| each as u8).collect()).collect()
}

/// Applies the topic's rules to a batch's header. Returns its largest timestamp if that is too far ahead, and otherwise whether
/// the records must be checked too. A malformed header is left for the store to reject.
#[napi]
pub fn check_batch_header(batch: &[u8], rules: BindingTopicRules, now_ms: i64) -> Either<i64, bool> {
    let rules = TopicRules::from(rules);
    guarded(|| match BatchHeader::parse(batch) {
        Ok(header) if !rules.accepts_header(&header, now_ms) => Either::A(header.max_timestamp),
        _ => Either::B(rules.must_read_records()),
    })
}

/// Lists the records that break a rule of the topic. Stops once it has more than `count_max`.
#[napi]
pub fn find_invalid_records(
    batch: &[u8],
    rules: BindingTopicRules,
    now_ms: i64,
    count_max: u32,
) -> Either<Vec<InvalidRecord>, BindingFailure> {
    let rules = TopicRules::from(rules);
    guarded_result(|| {
        let mut invalid = Vec::new();
        let collect_until_full = |record: &RecordSummary| {
            let Some(violation) = rules.check(record, now_ms).map(name_of) else { return false };
            invalid.push(InvalidRecord { index: record.index, violation: violation.to_owned(), timestamp: record.timestamp });
            invalid.len() > count_max as usize
        };
        let mut scanner = RecordScanner::new(batch, DECOMPRESSED_SIZE_MAX).map_err(unreadable)?;
        scanner.find(collect_until_full).map_err(unreadable)?;
        Ok(invalid)
    })
}

/// A record whose key a state topic does not accept.
#[napi(object)]
pub struct InvalidKey {
    pub index: i32,
    #[napi(ts_type = "'key-size' | 'partition'")]
    pub violation: String,
}

/// Finds the first key that is too long or belongs to another partition. The batch must be known to be readable.
#[napi]
pub fn find_invalid_key(batch: &[u8], partition: u32, partitions_count: u32) -> Option<InvalidKey> {
    let found = guarded(|| Placement { partition, partitions_count }.find_invalid_key(batch, DECOMPRESSED_SIZE_MAX).ok()?);
    found.map(|(index, violation)| InvalidKey { index, violation: name_of(violation).to_owned() })
}

/// Checks a visitor's batch against `rules` and encodes it again. Returns the new batch to store, or why it is refused.
#[napi]
pub fn rebuild_visitor_batch(
    batch: &[u8],
    rules: BindingVisitorRules,
    partition: u32,
    partitions_count: u32,
    now_ms: i64,
) -> Either<Uint8Array, BindingRefusal> {
    let placement = Placement { partition, partitions_count };
    guarded_result(|| Ok(VisitorRules::from(rules).rebuild(batch, placement, now_ms)?.into()))
}

/// A record whose key, or value, has a schema ID.
#[napi(object, js_name = "SchemaUse")]
pub struct BindingSchemaUse {
    pub index: i32,
    pub is_key: bool,
    /// A number, or a GUID as 32 hexadecimal digits. Absent if the record has neither.
    pub id: Option<Either<u32, String>>,
}

/// Lists the distinct schema IDs in a batch. Stops once it has more than `count_max`.
#[napi]
pub fn find_schema_uses(
    batch: &[u8],
    of_keys: bool,
    of_values: bool,
    count_max: u32,
) -> Either<Vec<BindingSchemaUse>, BindingFailure> {
    guarded_result(|| export_uses(schema_uses(batch, of_keys, of_values, count_max as usize)))
}

/// Lists each record that has the same schema ID as one of `wanted`, once. Stops once it has more than `count_max`.
#[napi]
pub fn find_records_with_schema_ids(
    batch: &[u8],
    wanted: Vec<BindingSchemaUse>,
    count_max: u32,
) -> Either<Vec<BindingSchemaUse>, BindingFailure> {
    let import = |BindingSchemaUse { index, is_key, id }| {
        let id = match id {
            None => SchemaId::Missing,
            Some(Either::A(id)) => SchemaId::Number(id),
            Some(Either::B(guid)) => SchemaId::Guid(u128::from_str_radix(&guid, 16).expect("`export_uses` formatted the GUID")),
        };
        SchemaUse { index, is_key, id }
    };
    guarded_result(|| export_uses(records_with_ids(batch, &Vec::from_iter(wanted.into_iter().map(import)), count_max as usize)))
}

fn export_uses(uses: Result<Vec<SchemaUse>, RecordError>) -> Result<Vec<BindingSchemaUse>, BindingFailure> {
    let export = |SchemaUse { index, is_key, id }| {
        let id = match id {
            SchemaId::Missing => None,
            SchemaId::Number(id) => Some(Either::A(id)),
            SchemaId::Guid(guid) => Some(Either::B(format!("{guid:032x}"))),
        };
        BindingSchemaUse { index, is_key, id }
    };
    Ok(uses.map_err(unreadable)?.into_iter().map(export).collect())
}

/// Re-encodes a whole batch with another compression codec, or returns null if it already uses that codec. `level` applies
/// to gzip and zstd.
#[napi]
pub fn recompress_batch(batch: &[u8], compression: u32, level: i32) -> Option<Either<Uint8Array, BindingFailure>> {
    guarded(|| {
        let Some(to) = u8::try_from(compression).ok().and_then(Compression::from_id) else {
            return Some(Either::B(BindingFailure::new(FailureCode::Corrupt, format!("unknown compression type {compression}"))));
        };
        match recompress(batch, to, Some(level), DECOMPRESSED_SIZE_MAX).transpose()? {
            Ok(compressed) => Some(Either::A(compressed.into())),
            Err(error) => Some(Either::B(unreadable(error))),
        }
    })
}

fn unreadable(error: impl ToString) -> BindingFailure {
    BindingFailure::new(FailureCode::Corrupt, error.to_string())
}

fn records_of(batch: &[u8], size_max: usize) -> Result<Vec<u8>, RecordError> {
    let (_, compression, payload) = split_payload(batch)?;
    Ok(decompress(compression, payload, size_max)?)
}

fn copy_records(batch: &[u8], target: &mut [u8]) -> Result<usize, RecordError> {
    let (_, compression, payload) = split_payload(batch)?;
    let mut stream = Decompressor::new(compression, payload, target.len());
    while stream.advance()? {
        target[stream.size() - stream.chunk().len()..stream.size()].copy_from_slice(stream.chunk());
    }
    Ok(stream.size())
}

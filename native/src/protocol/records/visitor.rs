//! Checks a visitor's batch, and builds the batch that is stored in its place.
//!
//! Only the keys, values, headers and producer fields are copied. Consumers therefore never parse an encoding that an untrusted
//! client chose. Every record gets the node's time, and headers that name its author. The result is an ordinary producer's batch,
//! so a leader on another node needs to know nothing about visitors. The log recognizes a retry by its sequence numbers, whatever
//! its timestamp.
//!
//! A *visitor* is an untrusted client with a limited token, typically a web page. The visitor that writes a record is its
//! *author*.

use super::batch::{Attributes, BatchRules, validate};
use super::build::{BatchBuilder, NewRecord};
use super::decode::{Record, RecordError, Records};
use super::key_set::KeySet;
use super::placement::Placement;
use super::rules::Violation;

/// What a visitor may write to one topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VisitorRules {
    /// `None` allows every key, and records without one.
    pub keys: Option<KeySet>,
    pub batch_size_max: u32,
    pub record_size_max: usize,
    /// Applies to each record, and does not count `author_headers`.
    pub headers_max: usize,
    /// Names and values. They end each record's headers, and replace any of these names that the visitor has sent.
    pub author_headers: Vec<(String, String)>,
}

#[derive(Debug, PartialEq, Eq)]
pub enum Refusal {
    Compressed,
    /// The batch is malformed, corrupt or too large.
    Unreadable(RecordError),
    Record {
        index: i32,
        violation: Violation,
        key: Option<Vec<u8>>,
    },
}

impl VisitorRules {
    /// Returns the batch to store. It is larger than the original, so the caller must check its size against the topic's limit.
    ///
    /// # Errors
    /// The first rule that the batch breaks.
    pub fn rebuild(&self, batch: &[u8], placement: Placement, now_ms: i64) -> Result<Vec<u8>, Refusal> {
        let any_time = BatchRules { timestamp_min: i64::MIN, timestamp_max: i64::MAX, ..BatchRules::client(self.batch_size_max) };
        let header = validate(batch, &any_time).map_err(|error| Refusal::Unreadable(error.into()))?;
        if header.attributes.is_compressed() {
            return Err(Refusal::Compressed);
        }
        let mut builder = BatchBuilder::new().attributes(header.attributes.0 & Attributes::TRANSACTIONAL);
        if header.has_producer() {
            builder = builder.producer(header.producer_id, header.producer_epoch, header.base_sequence);
        }
        let author_headers = self.author_headers.iter().map(|(name, value)| (name.as_bytes(), Some(value.as_bytes())));
        for record in &Records::open(batch, 0).map_err(Refusal::Unreadable)? {
            let record = record.map_err(Refusal::Unreadable)?;
            let (index, start) = (builder.records_count(), builder.records_size());
            let refusal = |violation| Refusal::Record { index, violation, key: record.key.map(<[u8]>::to_vec) };
            if let Some(violation) = self.check(&record, placement) {
                return Err(refusal(violation));
            }
            let sent = record.headers.iter().map(|header| (header.name, header.value));
            let own = sent.filter(|(name, _)| author_headers.clone().all(|(reserved, _)| reserved != *name));
            let headers: Vec<_> = own.chain(author_headers.clone()).collect();
            builder.push(&NewRecord { timestamp: now_ms, key: record.key, value: record.value, headers: &headers });
            if builder.records_size() - start > self.record_size_max {
                return Err(refusal(Violation::RecordTooLarge));
            }
        }
        Ok(builder.finish())
    }

    fn check(&self, Record { key, headers, .. }: &Record, placement: Placement) -> Option<Violation> {
        if self.keys.as_ref().is_some_and(|allowed| !key.is_some_and(|key| allowed.contains(key))) {
            return Some(Violation::KeyNotAllowed);
        }
        // Kafka defines a header's name as UTF-8, and consumers may decode it strictly.
        if headers.len() > self.headers_max || headers.iter().any(|header| std::str::from_utf8(header.name).is_err()) {
            return Some(Violation::InvalidHeaders);
        }
        placement.check(*key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PLACEMENT: Placement = Placement { partition: 0, partitions_count: 1 };

    fn rules() -> VisitorRules {
        VisitorRules { keys: None, batch_size_max: 1000, record_size_max: 100, headers_max: 3, author_headers: Vec::new() }
    }

    #[test]
    fn author_headers_replace_those_that_the_visitor_has_sent() {
        let batch = |headers| BatchBuilder::new().record(&NewRecord { headers, ..NewRecord::default() }).finish();
        let rules = VisitorRules { author_headers: vec![("by".into(), "eve".into())], ..rules() };
        let forged = batch(&[(b"by", Some(b"ann")), (b"h", None), (b"by", None)]);
        assert_eq!(rules.rebuild(&forged, PLACEMENT, 0), Ok(batch(&[(b"h", None), (b"by", Some(b"eve"))])));
    }

    #[test]
    fn rebuilt_batch_keeps_its_content_and_producer_but_no_timestamp_or_unknown_attribute() {
        let batch = |timestamps: [i64; 2], attributes| {
            let records =
                timestamps.map(|timestamp| NewRecord { timestamp, key: Some(b""), value: None, headers: &[(b"h", None)] });
            let builder = BatchBuilder::new().producer(7, 1, 5).attributes(Attributes::TRANSACTIONAL | attributes);
            records.iter().fold(builder, BatchBuilder::record).finish()
        };
        let rebuilt = rules().rebuild(&batch([-9, 1 << 60], 1 << 9), PLACEMENT, 42);
        assert_eq!(rebuilt, Ok(batch([42, 42], 0)));
    }
}

//! Fuzzes record batch header parsing, validation, splitting and stamping.

use super::{Seed, seed};
use crate::protocol::records::batch::{
    Attributes, BatchHeader, BatchRules, HEADER_SIZE, OFFSET_MAX, split_batches, stamp_assigned, stamp_log_append_time, validate,
};
use crate::protocol::records::build::{BatchBuilder, NewRecord};
use crate::protocol::records::compression::Compression;
use crate::protocol::records::crc32c::crc32c;

const RULES: [BatchRules; 3] = [BatchRules::client(1 << 20), BatchRules::coordinator(1 << 20), BatchRules::replica()];

pub fn run(bytes: &[u8]) {
    let split: usize = split_batches(bytes).filter_map(Result::ok).map(<[u8]>::len).sum();
    assert!(split <= bytes.len());
    if let Ok(header) = BatchHeader::parse(bytes) {
        assert!(header.base_offset >= 0 && header.last_offset() <= OFFSET_MAX);
    }
    check(bytes);
    if let Some(fixed) = fix_checksums(bytes) {
        check(&fixed);
    }
}

fn check(batch: &[u8]) {
    for rules in &RULES {
        if let Ok(header) = validate(batch, rules) {
            assert_eq!(header.size as usize, batch.len());
            assert!(header.size <= rules.size_max);
            check_stamps(batch, &header);
        }
    }
}

/// An accepted batch must remain valid after the leader stamps it.
fn check_stamps(batch: &[u8], header: &BatchHeader) {
    let mut stamped = batch.to_vec();
    let assigned = header.at_offset(OFFSET_MAX - i64::from(header.last_offset_delta)).expect("the highest valid base offset");
    stamp_assigned(assigned.base_offset, header.size, 7).apply(&mut stamped);
    stamp_log_append_time(&stamped.clone(), 123).apply(&mut stamped);
    let read = validate(&stamped, &BatchRules::replica()).expect("stamps keep a batch valid");
    let attributes = Attributes(header.attributes.0 | Attributes::LOG_APPEND_TIME);
    assert_eq!(read, BatchHeader { leader_epoch: 7, max_timestamp: 123, crc: read.crc, attributes, ..assigned });
}

/// Returns the input with a valid magic, length and CRC.
pub(super) fn fix_checksums(bytes: &[u8]) -> Option<Vec<u8>> {
    if bytes.len() < HEADER_SIZE {
        return None;
    }
    let mut batch = bytes.to_vec();
    batch[8..12].copy_from_slice(&((bytes.len() - 12) as u32).to_be_bytes());
    batch[16] = 2;
    let crc = crc32c(&batch[21..]);
    batch[17..21].copy_from_slice(&crc.to_be_bytes());
    Some(batch)
}

pub fn seeds() -> Vec<Seed> {
    let record = NewRecord { timestamp: 1_000, key: Some(b"key"), value: Some(b"value"), headers: &[(b"name", Some(b"value"))] };
    let plain = BatchBuilder::new().record(&record).record(&NewRecord { timestamp: 3_000, ..record });
    let idempotent = plain.clone().producer(42, 3, i32::MAX).attributes(Attributes::TRANSACTIONAL);
    let marker = BatchBuilder::new().producer(42, 3, -1).attributes(Attributes::TRANSACTIONAL | Attributes::CONTROL);
    let marker = marker.record(&NewRecord { key: Some(&[0, 0, 0, 1]), value: Some(&[0; 6]), ..NewRecord::default() });
    let compacted = BatchBuilder::new().base_offset(1 << 40).leader_epoch(5).with_last_offset_delta(99);
    let mut legacy = vec![0; 34];
    legacy[11] = 22;
    vec![
        seed("plain", plain.finish()),
        seed("idempotent", idempotent.finish()),
        seed("marker", marker.finish()),
        seed("compacted", compacted.finish()),
        seed("magic-0", legacy),
        seed("gzip", plain.clone().compression(Compression::Gzip).finish()),
        seed("two", [plain.finish(), marker.finish()].concat()),
    ]
}

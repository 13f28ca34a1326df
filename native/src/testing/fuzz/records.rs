//! Fuzzes record decoding with every compression codec. Records that decode must round-trip through the batch builder,
//! produce validation must accept exactly the batches that decode, and filters must see the same records.

use super::batch_header::fix_checksums;
use super::{Seed, seed};
use crate::protocol::records::batch::BatchHeader;
use crate::protocol::records::build::{BatchBuilder, NewRecord};
use crate::protocol::records::compression::{Compression, decompress};
use crate::protocol::records::decode::{Record, Records};
use crate::protocol::records::scan::RecordScanner;
use crate::push::walk::{Input, Step, Walk};
use crate::storage::types::Offset;

/// Small enough that a campaign does not waste its time on decompression bombs, but large enough to encounter them.
/// It spans several of the decompressor's chunks.
const SIZE_MAX: usize = 192 << 10;

pub fn run(bytes: &[u8]) {
    read(bytes);
    if let Some(fixed) = fix_checksums(bytes) {
        read(&fixed);
    }
    for compression in Compression::ALL {
        if let Ok(decompressed) = decompress(compression, bytes, SIZE_MAX) {
            assert!(decompressed.len() <= SIZE_MAX);
        }
    }
}

/// Walks the first batch in small steps, and describes each record as `describe` does.
fn walk(batches: &[u8]) -> (Step, Vec<String>) {
    let first = BatchHeader::parse(batches).ok().and_then(|header| batches.get(..header.size as usize)).unwrap_or(batches);
    let (mut walk, mut visited) = (Walk::new(Offset(0)..Offset::MAX), Vec::new());
    loop {
        let step = walk.step(Input { batches: first, decompressed: None }, &mut 3, |record| {
            visited.push(format!("{:?}", (record.offset.0, record.timestamp, record.key, record.headers().collect::<Vec<_>>())));
            Some(0)
        });
        if step != Step::Paused {
            return (step, visited);
        }
    }
}

fn describe(record: &Record) -> String {
    let headers: Vec<_> = record.headers.iter().map(|header| (header.name, header.value)).collect();
    format!("{:?}", (record.offset, record.timestamp, record.key, headers))
}

fn read(batch: &[u8]) {
    let walked = walk(batch);
    let is_valid = RecordScanner::new(batch, SIZE_MAX).is_ok_and(|mut scanner| scanner.validate().is_ok());
    assert_eq!(is_valid, Records::open(batch, SIZE_MAX).is_ok_and(|opened| opened.iter().all(|record| record.is_ok())));
    let Ok(opened) = Records::open(batch, SIZE_MAX) else { return };
    let Ok(records) = opened.iter().collect::<Result<Vec<_>, _>>() else { return };
    assert_eq!(records.len(), opened.header().records_count as usize);
    assert!(records.windows(2).all(|pair| pair[0].offset < pair[1].offset));
    assert!(records.last().is_none_or(|last| last.offset <= opened.header().last_offset()));
    if walked.0 != Step::Damaged("its CRC is wrong".to_owned()) && !opened.header().attributes.is_control() {
        assert_eq!(walked, (Step::Done, records.iter().map(describe).collect()));
    }
    check_round_trip(opened.header().base_offset, &records);
}

fn check_round_trip(base_offset: i64, records: &[Record<'_>]) {
    // Timestamps are encoded as deltas from the first one, so skip inputs whose delta would overflow an `i64`.
    let first_timestamp = records.first().map_or(0, |record| record.timestamp);
    if records.iter().any(|record| record.timestamp.checked_sub(first_timestamp).is_none()) {
        return;
    }
    let mut builder = BatchBuilder::new().base_offset(base_offset);
    for record in records {
        let headers: Vec<_> = record.headers.iter().map(|header| (header.name, header.value)).collect();
        let Record { timestamp, key, value, .. } = *record;
        builder.push_at((record.offset - base_offset) as i32, &NewRecord { timestamp, key, value, headers: &headers });
    }
    if records.is_empty() {
        builder = builder.with_last_offset_delta(0);
    }
    let built = builder.finish();
    let opened = Records::open(&built, usize::MAX - 1).expect("a rebuilt batch opens");
    let read: Vec<_> = opened.iter().collect::<Result<_, _>>().expect("a rebuilt batch decodes");
    assert_eq!(read, records);
}

pub fn seeds() -> Vec<Seed> {
    let text: Vec<u8> = (0..400u32).map(|i| (i * i / 50 % 17) as u8 + b'a').collect();
    let headers: &[(&[u8], Option<&[u8]>)] = &[(b"trace", Some(b"0123")), (b"", None)];
    let records = [
        NewRecord { timestamp: 1_000, key: Some(b"key"), value: Some(&text), headers },
        NewRecord { timestamp: 500, key: None, value: Some(b""), headers: &[] },
        NewRecord { timestamp: 1 << 41, key: Some(b""), value: None, headers: &headers[1..] },
    ];
    let builder = records.iter().fold(BatchBuilder::new().base_offset(1 << 33), BatchBuilder::record);
    let mut seeds: Vec<Seed> =
        Compression::ALL.map(|compression| seed(compression.name(), builder.clone().compression(compression).finish())).to_vec();
    let mut compacted = BatchBuilder::new();
    compacted.push_at(3, &records[1]);
    compacted.push_at(70, &records[0]);
    seeds.push(seed("compacted", compacted.with_last_offset_delta(200).finish()));
    let raw = snap::raw::Encoder::new().compress_vec(&text).expect("a small block");
    seeds.push(seed("snappy-raw", raw));
    seeds
}

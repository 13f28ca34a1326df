//! Fuzzes the offset index file. Each input runs unchanged and again with every chunk's checksum recomputed.

use super::{Seed, seed};
use crate::protocol::records::batch::{Attributes, BatchHeader};
use crate::protocol::records::crc32c::crc32c;
use crate::storage::log::offset_index::{CHUNK_SIZE, LoadedIndex, OffsetIndex, ScanStart};

const BASE: i64 = 1_000;
const INTERVAL: u32 = 100;

pub fn run(bytes: &[u8]) {
    check(bytes);
    let mut fixed = bytes.to_vec();
    for chunk in fixed.as_chunks_mut::<CHUNK_SIZE>().0 {
        let crc = crc32c(&chunk[8..]);
        chunk[4..8].copy_from_slice(&crc.to_le_bytes());
    }
    check(&fixed);
}

fn check(file: &[u8]) {
    let LoadedIndex { mut index, .. } = OffsetIndex::load(file, BASE, INTERVAL, 1 << 30);
    assert!(index.covered_to() <= 1 << 30);
    for offset in [0, BASE, BASE + 500, BASE + (1 << 31), i64::MAX] {
        if let ScanStart::Position { position, base_offset } = index.find_offset(offset) {
            assert!(position <= index.covered_to());
            assert!(base_offset <= offset || position == 0);
        }
    }
    for timestamp in [-1, 0, 1_000, i64::MAX] {
        if let ScanStart::Position { position, .. } = index.find_timestamp(timestamp) {
            assert!(position <= index.covered_to());
        }
    }
    let next = batch(BASE + i64::from(u32::MAX) - 9, index.max_timestamp());
    // Offsets must increase, so skip the append if an existing entry is already at or past this batch.
    let last = index.find_offset(BASE + i64::from(u32::MAX));
    let is_after_last = matches!(last, ScanStart::Position { base_offset, .. } if base_offset < next.base_offset);
    if is_after_last && index.fits(&next) {
        index.add_batch(&next, index.covered_to());
    }
    check_round_trip(index);
}

/// Any index that loads must round-trip through its file format.
fn check_round_trip(index: OffsetIndex) {
    if index.first_unsaved_chunk() > 0 {
        return;
    }
    let file = index.encode_unsaved();
    assert_eq!(file.len() as u64, index.file_size());
    let LoadedIndex { index: mut reloaded, .. } = OffsetIndex::load(&file, BASE, INTERVAL, u32::MAX);
    assert_eq!(reloaded.covered_to(), index.covered_to());
    assert_eq!(reloaded.entries_count(), index.entries_count());
    reloaded.evict();
    reloaded.restore(&file).expect("the file holds the evicted chunks");
    reloaded.truncate_to(reloaded.covered_to() / 2);
}

fn batch(base_offset: i64, max_timestamp: i64) -> BatchHeader {
    BatchHeader {
        base_offset,
        size: 150,
        leader_epoch: 0,
        crc: 0,
        attributes: Attributes(0),
        last_offset_delta: 9,
        first_timestamp: 0,
        max_timestamp,
        producer_id: -1,
        producer_epoch: -1,
        base_sequence: -1,
        records_count: 10,
    }
}

pub fn seeds() -> Vec<Seed> {
    let file = |batches_count: i64| {
        let mut index = OffsetIndex::new(BASE, INTERVAL);
        for number in 0..batches_count {
            index.add_batch(&batch(BASE + number * 10, 900 + number % 300), index.covered_to());
        }
        index.encode_unsaved()
    };
    vec![seed("empty", file(0)), seed("one-entry", file(2)), seed("two-chunks", file(300))]
}

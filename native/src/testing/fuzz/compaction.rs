//! Fuzzes the log cleaner, with the input as a script for its model and as the bytes of a segment. A segment is either
//! rejected as uncleanable, or keeps the latest value of every key.

use super::batch_header::fix_checksums;
use super::{Seed, records, seed};
use crate::compaction::{CleanError, CleanOptions};
use crate::io::disk::sim::Random;
use crate::protocol::records::batch::OFFSET_MAX;
use crate::testing::cleaner::{TestLog, decode, run_script, table_of};

pub fn run(bytes: &[u8]) {
    match bytes.split_first() {
        Some((0, script)) => run_script(script),
        Some((_, segment)) => {
            clean(segment);
            fix_checksums(segment).inspect(|fixed| clean(fixed));
        }
        None => {}
    }
}

fn clean(segment: &[u8]) {
    let mut log = TestLog::default();
    log.add_segment(segment, OFFSET_MAX);
    let cleaned = log.clean(CleanOptions { map_size_max: 1000, ..CleanOptions::default() });
    assert!(matches!(cleaned, Ok(_) | Err(CleanError::Uncleanable { .. })), "{cleaned:?}");
    if let (Ok(_), Some(before)) = (cleaned, decode(segment)) {
        // A timestamp within 2^51 of the smallest integer cannot be expressed relative to a delete horizon.
        let values = |batches| table_of(batches, &[], 0).into_values().map(|row| (row.offset, row.value)).collect::<Vec<_>>();
        assert_eq!(values(&log.batches()), values(&before));
    }
}

pub fn seeds() -> Vec<Seed> {
    let mut random = Random::new(1);
    let script = std::iter::once(0).chain((0..150).map(|_| random.number() as u8)).collect();
    let batches = records::seeds().into_iter().filter(|(name, _)| name != "snappy-raw");
    let at_offset_zero = |(name, batch): Seed| (name, [&[1, 0, 0, 0, 0, 0, 0, 0, 0], &batch[8..]].concat());
    batches.map(at_offset_zero).chain([seed("script", script)]).collect()
}

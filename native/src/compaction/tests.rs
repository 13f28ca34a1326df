use super::{CleanError, CleanOptions};
use crate::io::disk::sim::Random;
use crate::protocol::records::batch::{HEADER_SIZE, stamp_compression};
use crate::protocol::records::build::{BatchBuilder, NewRecord};
use crate::protocol::records::compression::Compression;
use crate::protocol::records::scan::DECOMPRESSED_SIZE_MAX;
use crate::storage::types::Offset;
use crate::testing::cleaner::{TestLog, run_script};
use proptest::prelude::*;
use std::ops::Range;

fn builder(base_offset: i64, keys: Range<u32>, value: Option<&[u8]>) -> BatchBuilder {
    keys.fold(BatchBuilder::new().base_offset(base_offset), |builder, key| {
        builder.record(&NewRecord { timestamp: 5, key: Some(&key.to_be_bytes()), value, headers: &[] })
    })
}

/// Adds a segment with one batch per key.
fn add(log: &mut TestLog, keys: Range<u32>, value: Option<&[u8]>) {
    let base = log.plan.end.0 as i64;
    let batches = keys.clone().zip(base..).flat_map(|(key, offset)| builder(offset, key..key + 1, value).finish());
    log.add_segment(&batches.collect::<Vec<_>>(), base + keys.len() as i64);
}

fn offsets(log: &TestLog) -> Vec<i64> {
    log.batches().iter().flat_map(|batch| &batch.rows).map(|row| row.offset).collect()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn every_pass_matches_the_model(script in prop::collection::vec(any::<u8>(), 0..500)) {
        run_script(&script);
    }
}

fn run_seeded_scripts(seeds: Range<u64>) {
    for seed in seeds {
        let mut random = Random::new(seed);
        run_script(&(0..600).map(|_| random.number() as u8).collect::<Vec<_>>());
    }
}

#[test]
fn every_pass_of_fixed_scripts_matches_the_model() {
    run_seeded_scripts(0..20);
}

mod long {
    #[test]
    fn every_pass_of_a_thousand_scripts_matches_the_model() {
        super::run_seeded_scripts(20..1020);
    }
}

#[test]
fn one_batch_with_more_keys_than_the_map_holds_is_cleaned_in_several_passes() {
    let mut log = TestLog::default();
    log.add_segment(&[builder(0, 0..50, Some(b"old")).finish(), builder(50, 0..50, Some(b"new")).finish()].concat(), 100);
    let options = CleanOptions { map_size_max: 700, ..CleanOptions::default() };
    let full_count = (0..100).take_while(|_| log.clean(options).unwrap().stats.is_map_full).count();
    assert!((5..20).contains(&full_count), "{full_count} passes filled the map");
    assert_eq!((offsets(&log), log.plan.first_dirty), ((50..100).collect(), Offset(100)));
}

#[test]
fn a_tombstone_stays_until_its_horizon_and_until_every_replica_has_it() {
    let mut log = TestLog::default();
    add(&mut log, 0..2, Some(b"value"));
    add(&mut log, 0..1, None);
    let horizon = log.plan.wall_ms + 100;
    for (wall_ms, removable_below, kept) in
        [(horizon - 100, 3, &[1, 2][..]), (horizon - 1, 3, &[1, 2]), (horizon, 2, &[1, 2]), (horizon, 3, &[1])]
    {
        (log.plan.wall_ms, log.plan.removable_below) = (wall_ms, Offset(removable_below));
        let next = log.clean(CleanOptions::default()).unwrap().result.next_removal;
        assert_eq!(offsets(&log), kept);
        assert_eq!(next.map(|next| (next.offset, next.at_ms)), kept.contains(&2).then_some((Offset(2), horizon)));
    }
}

#[test]
fn a_pass_that_changes_nothing_writes_nothing() {
    let mut log = TestLog::default();
    log.plan.segment_size_max = 1000;
    add(&mut log, 0..10, Some(b"value"));
    add(&mut log, 10..20, Some(b"value"));
    let cleaned = log.clean(CleanOptions::default()).unwrap();
    assert_eq!((cleaned.result.replacements.len(), cleaned.stats.written_size, cleaned.result.cleaned_to), (0, 0, Offset(20)));
}

#[test]
fn small_segments_merge_up_to_the_segment_size() {
    let mut log = TestLog::default();
    (0..10).for_each(|key| add(&mut log, key..key + 1, Some(&[0; 2000])));
    log.plan.segment_size_max = 4 * log.plan.segments[0].size;
    log.clean(CleanOptions::default()).unwrap();
    assert_eq!(log.plan.segments.iter().map(|segment| segment.base.0).collect::<Vec<_>>(), [0, 4, 8]);
    assert_eq!(offsets(&log), (0..10).collect::<Vec<_>>());
}

#[test]
fn a_large_unchanged_segment_is_not_copied_to_merge_a_small_one() {
    let mut log = TestLog::default();
    log.plan.segment_size_max = 1 << 30;
    add(&mut log, 0..3, Some(&[0; 400_000]));
    (3..5).for_each(|key| add(&mut log, key..key + 1, Some(b"value")));
    let replacements = log.clean(CleanOptions { chunk_size: 1 << 20, ..CleanOptions::default() }).unwrap().result.replacements;
    assert_eq!(replacements.iter().map(|new| (new.base.0, new.next.0)).collect::<Vec<_>>(), [(3, 5)]);
}

#[test]
fn on_a_nearly_full_disk_a_log_is_cleaned_a_segment_at_a_time() {
    let mut log = TestLog::default();
    // A third of each segment is overwritten by the next.
    (0..6).for_each(|index| add(&mut log, 20 * index..20 * index + 30, Some(b"value")));
    let size = log.plan.segments[0].size;
    assert_eq!(log.clean(CleanOptions { output_size_max: size / 2, ..CleanOptions::default() }).err(), Some(CleanError::NoSpace));
    let options = CleanOptions { output_size_max: size, ..CleanOptions::default() };
    let early_ends = (0..10).take_while(|_| log.clean(options).unwrap().result.cleaned_to < Offset(180)).count();
    assert_eq!((early_ends, offsets(&log).len()), (5, 130));
}

#[test]
fn any_flipped_bit_in_a_checksummed_field_makes_the_log_uncleanable_and_names_the_batch() {
    let (first, second) = (builder(0, 0..2, Some(b"old")).finish(), builder(2, 0..2, Some(b"new")).finish());
    // The leader epoch, at 12 to 15, is the only field that nothing can verify.
    for at in (0..12).chain(16..second.len()) {
        let mut log = TestLog::default();
        log.add_segment(&[&first[..], &second].concat(), 4);
        log.disk.flip_bit(&log.plan.segments[0].path, (first.len() + at) as u64, 1);
        let error = log.clean(CleanOptions::default()).err();
        assert!(
            matches!(error, Some(CleanError::Uncleanable { position, .. }) if position == first.len() as u64),
            "{at}: {error:?}"
        );
    }
}

#[test]
fn a_decompression_bomb_makes_the_log_uncleanable() {
    let mut batch = builder(0, 0..1, None).finish()[..HEADER_SIZE].to_vec();
    // A zstd frame of blocks that each repeat one byte 128 Ki times.
    batch.extend([0x28, 0xb5, 0x2f, 0xfd, 0, 0x38]);
    batch.extend([0x02, 0x00, 0x10, 0].repeat(DECOMPRESSED_SIZE_MAX / (128 << 10) * 100));
    stamp_compression(&mut batch, Compression::Zstd as u8);
    let mut log = TestLog::default();
    log.add_segment(&batch, 1);
    let error = log.clean(CleanOptions::default()).unwrap_err().to_string();
    assert!(error.contains("decompressed size exceeds the limit"), "{error}");
}

#[test]
fn a_batch_that_its_delete_horizon_would_make_too_large_is_compressed() {
    let (mut log, batch) = (TestLog::default(), builder(0, 0..200, None).finish());
    log.add_segment(&batch, 200);
    log.plan.batch_size_max = batch.len() as u32;
    let before = log.batches().remove(0);
    log.clean(CleanOptions::default()).unwrap();
    let after = log.batches().remove(0);
    assert!(after.header.attributes.has_delete_horizon() && after.bytes.len() <= batch.len());
    assert_eq!((after.header.attributes.compression_id(), after.rows), (Compression::Gzip as u8, before.rows));
}

#[test]
fn a_pass_can_be_cancelled_at_every_step_and_leaves_its_input_alone() {
    let mut log = TestLog::default();
    add(&mut log, 0..4, Some(&[1; 3000]));
    add(&mut log, 2..6, Some(&[2; 3000]));
    let before = log.batches();
    let options = CleanOptions { chunk_size: 1, ..CleanOptions::default() };
    let steps = (0..).take_while(|step| {
        log.plan.generation.0 += 1;
        log.try_clean(options, *step).inspect_err(|error| assert_eq!(*error, CleanError::Cancelled)).is_err()
    });
    assert!(steps.count() > 16, "at least once per batch in both steps");
    assert_eq!(log.batches(), before);
}

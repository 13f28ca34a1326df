//! A producer's batch is stored only if its records match its header, and validating it does not hold up other partitions.

use super::fixture::{Fixture, Response, batch_of, builder_of, id, sequenced};
use crate::protocol::records::batch::{HEADER_SIZE, stamp_assigned, stamp_compression};
use crate::protocol::records::compression::{Compression, CompressionError, compress, decompress};
use crate::protocol::records::decode::RecordError;
use crate::protocol::records::scan::DECOMPRESSED_SIZE_MAX;
use crate::storage::log::config::LogConfig;
use crate::storage::log::partition::AppendOrigin;
use crate::storage::{AppendError, StoreConfig};
use crate::testing::sim::harness::{small_config, small_log};
use lz4_flex::frame::{BlockMode, FrameEncoder, FrameInfo};
use std::io::Write;

/// Changes the records of an uncompressed batch, compresses them and makes the length and CRC match.
fn forged(batch: &[u8], compression: Compression, change: impl FnOnce(&mut [u8])) -> Vec<u8> {
    let mut records = batch[HEADER_SIZE..].to_vec();
    change(&mut records);
    with_payload(batch, compression, &compress(compression, &records))
}

fn with_payload(batch: &[u8], compression: Compression, payload: &[u8]) -> Vec<u8> {
    let mut forged = [&batch[..HEADER_SIZE], payload].concat();
    stamp_compression(&mut forged, compression as u8);
    forged
}

fn garbage(batch: &[u8]) -> Vec<u8> {
    forged(batch, Compression::None, |records| records.fill(0xff))
}

/// A batch of a few hundred bytes that decompresses to `size`.
fn bomb(content: u64, size: usize) -> Vec<u8> {
    builder_of(content, size).compression(Compression::Zstd).finish()
}

#[test]
fn batch_with_a_valid_crc_and_false_contents_is_rejected_with_every_codec() {
    let mut fixture = Fixture::with_partition(1, small_log());
    let batch = batch_of(1, 10);
    for compression in Compression::ALL {
        // The offset delta follows the one-byte length, attributes and timestamp delta. Zigzag encodes 5 as 10.
        let skipping = forged(&batch, compression, |records| records[3] = 10);
        let error = RecordError::OffsetDelta { index: 0, delta: 5 };
        assert_eq!(fixture.expect_rejection(id(1), &skipping), AppendError::Records(error));
        let garbage = forged(&batch, compression, |records| records.fill(0xff));
        assert_eq!(fixture.expect_rejection(id(1), &garbage), AppendError::Records(RecordError::Truncated { index: 0 }));
    }
    let mut inflated = batch.clone();
    inflated[23..27].copy_from_slice(&(i32::MAX - 1).to_be_bytes());
    inflated[57..61].copy_from_slice(&i32::MAX.to_be_bytes());
    for compression in &Compression::ALL[1..] {
        let inflated = forged(&inflated, *compression, |_| {});
        assert_eq!(fixture.expect_rejection(id(1), &inflated), AppendError::Records(RecordError::Missing { index: 1 }));
    }
    assert_eq!(fixture.append(id(1), &batch).base.0, 0);
}

#[test]
fn rejected_batch_leaves_the_producer_sequence_unchanged_and_is_never_a_duplicate() {
    let mut fixture = Fixture::with_partition(1, small_log());
    fixture.append(id(1), &sequenced(0, 0));
    for sequence in [0, 1, 5] {
        assert!(matches!(fixture.expect_rejection(id(1), &garbage(&sequenced(9, sequence))), AppendError::Records(_)));
    }
    assert_eq!(fixture.expect_rejection(id(1), &sequenced(2, 2)), fixture.sequence_error(id(1), 1, 2));
    assert!(!fixture.append(id(1), &sequenced(1, 1)).is_duplicate);
    assert_eq!(fixture.contents(id(1)), [0, 1]);
}

#[test]
fn records_are_not_validated_for_followers_coordinators_or_a_topic_that_opted_out() {
    let mut fixture = Fixture::with_partition(1, small_log());
    let mut batch = garbage(&batch_of(1, 10));
    stamp_assigned(0, batch.len() as u32, fixture.partition(id(1)).leader_epoch()).apply(&mut batch);
    assert_eq!(fixture.append_as_follower(id(1), &batch), Ok(()));
    let request_id = fixture.try_submit(id(1), &batch, AppendOrigin::Coordinator).unwrap();
    assert!(matches!(fixture.await_response(request_id), Response::Appended(_)));
    let handle = fixture.handle(id(1));
    fixture.store().configure(handle, LogConfig { validates_records: false, ..small_log() }).unwrap();
    fixture.append(id(1), &batch);
    fixture.store().configure(handle, small_log()).unwrap();
    assert!(matches!(fixture.expect_rejection(id(1), &batch), AppendError::Records(_)));
}

#[test]
fn batch_that_decompresses_beyond_the_limit_is_rejected() {
    let mut fixture = Fixture::with_partition(1, small_log());
    let error = CompressionError::TooLarge { size_max: DECOMPRESSED_SIZE_MAX };
    assert_eq!(fixture.expect_rejection(id(1), &bomb(1, DECOMPRESSED_SIZE_MAX)), AppendError::Records(error.into()));
}

#[test]
fn decompression_bombs_take_turns_and_ordinary_batches_overtake_them() {
    let mut fixture = Fixture::with_partition(1, small_log());
    fixture.create(id(2), small_log());
    fixture.create(id(3), small_log());
    (1..=3).for_each(|number| _ = fixture.append(id(number), &batch_of(0, 10)));
    fixture.run_until_idle();
    let (first, second) = (bomb(1, 700 << 10), bomb(2, 700 << 10));
    (0..4).for_each(|_| _ = fixture.submit(id(1), &first));
    let last = fixture.submit(id(1), &batch_of(3, 10));
    fixture.submit(id(2), &second);
    fixture.submit(id(3), &builder_of(4, 100).compression(Compression::Zstd).finish());
    assert_eq!([(); 3].map(|()| ends_after_tick(&mut fixture)), [[3, 1, 2], [4, 1, 2], [4, 2, 2]]);
    assert!(matches!(fixture.await_response(last), Response::Appended(ack) if ack.base.0 == 5), "the partition keeps its order");
}

#[test]
fn streams_that_java_cannot_read_are_rejected_on_produce_but_still_decompress() {
    let mut fixture = Fixture::with_partition(1, small_log());
    let batch = batch_of(1, 100);
    let records = &batch[HEADER_SIZE..];
    let mut linked = FrameEncoder::with_frame_info(FrameInfo::new().block_mode(BlockMode::Linked), Vec::new());
    linked.write_all(records).unwrap();
    let xerial = |version: [u8; 4]| {
        let mut payload = compress(Compression::Snappy, records);
        payload[8..12].copy_from_slice(&version);
        payload
    };
    for (compression, payload, reason) in [
        (Compression::Lz4, linked.finish().unwrap(), "dependent block stream is unsupported"),
        (Compression::Snappy, xerial([0; 4]), "incompatible codec version 0"),
        (Compression::Snappy, xerial([0xff; 4]), "incompatible codec version -1"),
    ] {
        let error = CompressionError::Corrupt { compression, reason: reason.to_owned() };
        assert_eq!(
            fixture.expect_rejection(id(1), &with_payload(&batch, compression, &payload)),
            AppendError::Records(error.into())
        );
        assert_eq!(decompress(compression, &payload, 1000).unwrap(), records);
    }
    for version in [1i32.to_be_bytes(), 1i32.to_le_bytes()] {
        fixture.append(id(1), &with_payload(&batch, Compression::Snappy, &xerial(version)));
    }
}

/// A zstd batch that expands less than 16 times, and so never needs the expansion budget.
fn ordinary(content: u64) -> Vec<u8> {
    builder_of(content, 1000).compression(Compression::Zstd).finish()
}

/// Three partitions with one record each. A tick may decompress two `ordinary` batches: their output alone stays below the limit.
fn with_small_work_limit() -> Fixture {
    let mut fixture = Fixture::with_config(1, StoreConfig { decompression_size_per_tick: 2100, ..small_config() });
    for number in 1..=3 {
        fixture.create(id(number), small_log());
        fixture.append(id(number), &batch_of(0, 10));
    }
    fixture.run_until_idle();
    fixture
}

fn ends_after_tick(fixture: &mut Fixture) -> [u64; 3] {
    fixture.tick();
    [1, 2, 3].map(|number| fixture.partition(id(number)).end().0)
}

#[test]
fn ordinary_compressed_batches_take_turns_at_the_work_limit_and_keep_their_order() {
    let mut fixture = with_small_work_limit();
    (1..=5).for_each(|content| _ = fixture.submit(id(1), &ordinary(content)));
    fixture.submit(id(1), &batch_of(6, 10));
    fixture.submit(id(2), &ordinary(7));
    fixture.submit(id(3), &batch_of(8, 10));
    assert_eq!([(); 3].map(|()| ends_after_tick(&mut fixture)), [[3, 1, 2], [5, 1, 2], [7, 2, 2]]);
    fixture.run_until_idle();
    let acked = fixture.acks.iter().filter(|(partition, _)| *partition == id(1));
    assert!(acked.map(|(_, ack)| (ack.request_id.0, ack.base.0)).is_sorted_by(|a, b| a.0 < b.0 && a.1 < b.1));
}

#[test]
fn uncompressed_batches_overtake_any_number_that_wait_at_the_work_limit() {
    let mut fixture = with_small_work_limit();
    (0..60).for_each(|content| _ = fixture.submit(id(1), &ordinary(content)));
    (0..60).for_each(|content| _ = fixture.submit(id(2), &batch_of(content, 10)));
    assert_eq!([(); 2].map(|()| ends_after_tick(&mut fixture)), [[3, 61, 1], [5, 61, 1]]);
}

#[test]
fn batches_beyond_the_inline_size_are_validated_on_another_thread_in_turns() {
    let mut fixture = with_small_work_limit();
    let first = [1, 2].map(|content| fixture.submit(id(1), &bomb(content, 2 << 20)));
    let invalid =
        fixture.submit(id(1), &forged(&batch_of(3, 2 << 20), Compression::Zstd, |records| *records.last_mut().unwrap() = 2));
    let last = fixture.submit(id(1), &batch_of(4, 10));
    fixture.submit(id(2), &bomb(5, 2 << 20));
    fixture.submit(id(3), &batch_of(6, 10));
    assert_eq!(ends_after_tick(&mut fixture), [1, 1, 2]);
    assert!(fixture.run_until(|fixture| fixture.partition(id(2)).end().0 == 2));
    assert!(fixture.response(invalid).is_none(), "the second partition does not wait for all batches of the first");
    assert!(matches!(fixture.await_response(invalid), Response::Rejected(AppendError::Records(_))));
    for (request_id, base) in [(first[0], 1), (first[1], 2), (last, 3)] {
        assert!(matches!(fixture.await_response(request_id), Response::Appended(ack) if ack.base.0 == base));
    }
}

#[test]
fn appends_behind_bombs_are_rejected_before_they_fill_the_ring() {
    for size in [1000 << 10, 2 << 20] {
        let mut fixture = Fixture::with_partition(1, small_log());
        fixture.append(id(1), &bomb(1, size));
        fixture.run_until_idle();
        (0..4).for_each(|_| _ = fixture.submit(id(1), &bomb(2, size)));
        // The ring has 128 KiB.
        let last = (0..20).map(|content| fixture.submit(id(1), &batch_of(content, 4000))).max().unwrap();
        fixture.run_until_idle();
        assert!(matches!(fixture.response(last), Some(Response::Rejected(AppendError::DecompressionBacklog))), "{size}");
        fixture.append(id(1), &bomb(3, size));
    }
}

#[test]
fn failed_decompression_counts_towards_the_work_limit() {
    let mut fixture = with_small_work_limit();
    let batch = batch_of(1, 3000);
    let snappy = snap::raw::Encoder::new().compress_vec(&batch[HEADER_SIZE..]).unwrap();
    fixture.submit(id(1), &with_payload(&batch, Compression::Snappy, &snappy[..snappy.len() - 1]));
    fixture.submit(id(2), &ordinary(2));
    assert_eq!([(); 2].map(|()| ends_after_tick(&mut fixture)), [[1, 1, 1], [1, 2, 1]]);
}

#[test]
fn batch_deferred_by_the_work_limit_does_not_wait_until_a_bomb_is_paid_off() {
    let mut fixture = with_small_work_limit();
    fixture.submit(id(1), &bomb(1, 1000 << 10));
    fixture.submit(id(2), &ordinary(2));
    assert_eq!([(); 2].map(|()| ends_after_tick(&mut fixture)), [[2, 1, 1], [2, 2, 1]]);
}

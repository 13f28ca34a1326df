use super::snapshot::{MAGIC, Snapshot, VERSION};
use super::*;
use crate::protocol::records::batch::Attributes;
use crate::protocol::records::sealed::{FormatError, seal};
use proptest::prelude::*;

const PRODUCER: i64 = 7;

fn batch(producer_id: i64, producer_epoch: i16, base_sequence: i32, base_offset: i64, count: i32) -> BatchHeader {
    BatchHeader {
        base_offset,
        size: 100,
        leader_epoch: 0,
        crc: 0,
        attributes: Attributes(0),
        last_offset_delta: count - 1,
        first_timestamp: 1000,
        max_timestamp: 1000 + base_offset,
        producer_id,
        producer_epoch,
        base_sequence,
        records_count: count,
    }
}

fn marker(producer_id: i64, producer_epoch: i16, base_offset: i64) -> BatchHeader {
    let attributes = Attributes(Attributes::CONTROL | Attributes::TRANSACTIONAL);
    BatchHeader { attributes, ..batch(producer_id, producer_epoch, NO_SEQUENCE, base_offset, 1) }
}

fn replayed(headers: &[BatchHeader]) -> ProducerState {
    let mut state = ProducerState::default();
    headers.iter().for_each(|header| state.replay(header, None, 0));
    state
}

#[test]
fn an_unknown_producer_may_start_at_any_sequence() {
    assert_eq!(ProducerState::default().check(&batch(PRODUCER, 3, 1234, 0, 1)), SequenceCheck::Accept);
}

#[test]
fn a_resent_batch_returns_its_original_offsets() {
    let state = replayed(&[batch(PRODUCER, 0, 0, 100, 10), batch(PRODUCER, 0, 10, 110, 5)]);
    let duplicate = SequenceCheck::Duplicate { base_offset: 100, last_offset: 109, timestamp: 1100 };
    assert_eq!(state.check(&batch(PRODUCER, 0, 0, 0, 10)), duplicate);
    assert_eq!(state.check(&batch(PRODUCER, 0, 15, 0, 1)), SequenceCheck::Accept);
    // The same base sequence with a different record count is not a duplicate; the producer is misbehaving.
    assert_eq!(state.check(&batch(PRODUCER, 0, 0, 0, 9)), SequenceCheck::OutOfOrderSequence { expected: 15, got: 0 });
    assert_eq!(state.check(&batch(PRODUCER, 0, 16, 0, 1)), SequenceCheck::OutOfOrderSequence { expected: 15, got: 16 });
}

#[test]
fn only_the_last_five_batches_are_recognized_as_duplicates() {
    let state = replayed(&(0..6).map(|i| batch(PRODUCER, 0, i, i64::from(i), 1)).collect::<Vec<_>>());
    assert!(matches!(state.check(&batch(PRODUCER, 0, 1, 0, 1)), SequenceCheck::Duplicate { base_offset: 1, .. }));
    assert_eq!(state.check(&batch(PRODUCER, 0, 0, 0, 1)), SequenceCheck::OutOfOrderSequence { expected: 6, got: 0 });
}

#[test]
fn sequences_wrap_to_zero() {
    let state = replayed(&[batch(PRODUCER, 0, i32::MAX - 1, 0, 2)]);
    assert_eq!(state.check(&batch(PRODUCER, 0, 0, 0, 1)), SequenceCheck::Accept);
    let state = replayed(&[batch(PRODUCER, 0, i32::MAX - 1, 0, 5)]);
    assert_eq!(state.check(&batch(PRODUCER, 0, 3, 0, 1)), SequenceCheck::Accept);
    assert!(matches!(state.check(&batch(PRODUCER, 0, i32::MAX - 1, 0, 5)), SequenceCheck::Duplicate { .. }));
}

#[test]
fn a_new_epoch_starts_at_zero_and_fences_the_old_one() {
    let mut state = replayed(&[batch(PRODUCER, 1, 0, 0, 10)]);
    assert_eq!(state.check(&batch(PRODUCER, 2, 10, 0, 1)), SequenceCheck::OutOfOrderSequence { expected: 0, got: 10 });
    assert_eq!(state.check(&batch(PRODUCER, 2, 0, 0, 1)), SequenceCheck::Accept);
    state.replay(&batch(PRODUCER, 2, 0, 10, 1), None, 0);
    // Even a duplicate from the old epoch is fenced: the new instance relies on the old one having no further effect.
    assert_eq!(state.check(&batch(PRODUCER, 1, 0, 0, 10)), SequenceCheck::StaleEpoch { current: 2, got: 1 });
}

#[test]
fn a_marker_can_bump_the_epoch_but_otherwise_keeps_the_sequence() {
    let mut state = replayed(&[batch(PRODUCER, 1, 0, 0, 10), marker(PRODUCER, 1, 10)]);
    assert_eq!(state.check(&batch(PRODUCER, 1, 10, 0, 1)), SequenceCheck::Accept);
    assert!(matches!(state.check(&batch(PRODUCER, 1, 0, 0, 10)), SequenceCheck::Duplicate { .. }));
    state.replay(&marker(PRODUCER, 2, 11), None, 0);
    assert_eq!(state.check(&batch(PRODUCER, 1, 10, 0, 1)), SequenceCheck::StaleEpoch { current: 2, got: 1 });
    assert_eq!(state.check(&batch(PRODUCER, 2, 10, 0, 1)), SequenceCheck::OutOfOrderSequence { expected: 0, got: 10 });
    assert_eq!(state.check(&batch(PRODUCER, 2, 0, 0, 1)), SequenceCheck::Accept);
}

#[test]
fn replay_may_start_below_the_end_offset() {
    let headers: Vec<_> = (0..8).map(|i| batch(PRODUCER, 0, i * 3, i64::from(i) * 3, 3)).collect();
    let mut state = replayed(&headers);
    headers[2..].iter().for_each(|header| state.replay(header, None, 0));
    assert_eq!(state, replayed(&headers));
}

/// durability.md rule 14. Of nine batches, four are durable. If the in-flight batches displaced the durable ones from the
/// snapshot, any sequence would be accepted after a crash.
#[test]
fn in_flight_batches_do_not_displace_durable_ones() {
    let headers: Vec<_> = (0..9).map(|i| batch(PRODUCER, 0, i, i64::from(i), 1)).collect();
    let mut state = ProducerState::default();
    headers.iter().for_each(|header| state.append(header, None, header.base_offset.min(2), 0));
    let recovered = ProducerState::decode(&state.snapshot(4), &[], PRODUCERS_MAX).unwrap();
    assert_eq!(recovered, replayed(&headers[..4]));
    assert_eq!(recovered.end_offset(), 4);
    assert_eq!(recovered.check(&batch(PRODUCER, 0, 9, 0, 1)), SequenceCheck::OutOfOrderSequence { expected: 4, got: 9 });
}

#[test]
fn a_snapshot_omits_producers_that_started_after_it() {
    let mut state = ProducerState::default();
    state.append(&batch(1, 0, 0, 0, 1), None, 0, 0);
    state.append(&batch(2, 0, 0, 1, 1), None, 0, 0);
    let recovered = ProducerState::decode(&state.snapshot(1), &[], PRODUCERS_MAX).unwrap();
    assert_eq!(recovered.producers_count(), 1);
    assert_eq!(recovered.check(&batch(2, 0, 0, 0, 1)), SequenceCheck::Accept);
}

#[test]
fn truncation_reports_when_a_replay_is_needed() {
    let headers: Vec<_> = (0..7).map(|i| batch(PRODUCER, 0, i, i64::from(i), 1)).collect();
    let mut whole = replayed(&headers[..4]);
    assert_eq!(whole.truncate_to(2), Truncated::Exact);
    assert_eq!(whole, replayed(&headers[..2]));
    assert_eq!(whole.truncate_to(0), Truncated::Exact);
    assert_eq!(whole, ProducerState::default());
    assert_eq!(replayed(&headers).truncate_to(6), Truncated::NeedsReplay);
    assert_eq!(replayed(&headers).truncate_to(7), Truncated::Exact);
}

#[test]
fn history_above_the_high_watermark_makes_truncation_exact_also_after_a_snapshot() {
    let headers: Vec<_> = (0..40).map(|i| batch(PRODUCER, 0, i, i64::from(i), 1)).collect();
    let mut state = ProducerState::default();
    state.keep_history_from(20);
    headers.iter().for_each(|header| state.replay(header, None, 0));
    let restored = ProducerState::decode(&state.snapshot(40), &[], PRODUCERS_MAX).unwrap();
    for end in 20..40 {
        let mut shorter = restored.clone();
        assert_eq!(shorter.truncate_to(end), Truncated::Exact);
        shorter.keep_history_from(end);
        assert_eq!(shorter.snapshot(end), replayed(&headers[..end as usize]).snapshot(end));
    }
    assert_eq!(restored.clone().truncate_to(19), Truncated::NeedsReplay);
}

#[test]
fn visitors_evict_no_other_producer_from_half_of_the_places() {
    let mut state = ProducerState::new(0, 8);
    let ids = (0..8).chain(VISITOR_ID_MIN..VISITOR_ID_MIN + 100);
    ids.zip(0..).for_each(|(id, offset)| state.replay(&batch(id, 0, 0, offset, 1), None, 0));
    assert_eq!(state.producers_count(), 8);
    let recent: Vec<_> = state.recent_batches(5).map(|batch| batch.producer_id).collect();
    assert_eq!(recent, [7, 6, 5, 4, VISITOR_ID_MIN + 99]);
}

#[test]
fn a_hundred_visitors_with_many_ids_evict_only_their_own_also_after_a_snapshot() {
    let id_of = |visitor, counter| VISITOR_ID_MIN + visitor * (VISITOR_COUNTER_MASK + 1) + counter;
    let honest: Vec<_> = (100..9000).map(|visitor| id_of(visitor, 0)).collect();
    let hostile = (0..25_000).map(|i| id_of(if i < 5000 { 0 } else { i % 100 }, i));
    let ids = honest[..10].iter().copied().chain(hostile).chain(honest[10..].iter().copied());
    let headers: Vec<_> = ids.zip(0..).map(|(id, offset)| batch(id, 0, 0, offset, 1)).collect();
    let state = replayed(&headers);
    assert!(honest.iter().all(|id| state.contains(*id)));
    let mut replica = ProducerState::decode(&replayed(&headers[..9000]).snapshot(9000), &[], PRODUCERS_MAX).unwrap();
    headers.iter().for_each(|header| replica.replay(header, None, 0));
    assert!(replica.latest().eq(state.latest()));
}

#[test]
fn history_is_bounded_while_the_high_watermark_is_stuck() {
    let mut state = ProducerState::default();
    state.keep_history_from(0);
    (0..1000).for_each(|i| state.replay(&batch(PRODUCER, 0, i, i64::from(i), 1), None, 0));
    assert_eq!(state.producers.get(PRODUCER).unwrap().batches.len(), HISTORY_MAX);
    assert!(ProducerState::decode(&state.snapshot(1000), &[], PRODUCERS_MAX).is_ok());
}

#[test]
fn evicts_the_producer_that_wrote_least_recently() {
    let mut state = ProducerState::new(0, 2);
    for (offset, producer_id) in [5, 6, 5, 8].into_iter().enumerate() {
        state.replay(&batch(producer_id, 0, if offset == 2 { 1 } else { 0 }, offset as i64, 1), None, 0);
    }
    assert_eq!(state.producers_count(), 2);
    assert_eq!(state.check(&batch(6, 0, 99, 0, 1)), SequenceCheck::Accept);
    assert!(matches!(state.check(&batch(5, 0, 99, 0, 1)), SequenceCheck::OutOfOrderSequence { expected: 2, .. }));
    assert!(matches!(state.check(&batch(8, 0, 99, 0, 1)), SequenceCheck::OutOfOrderSequence { expected: 1, .. }));
    let mut narrower = ProducerState::decode(&state.snapshot(4), &[], 1).unwrap();
    assert_eq!(narrower.producers_count(), 1);
    assert!(matches!(narrower.check(&batch(8, 0, 99, 0, 1)), SequenceCheck::OutOfOrderSequence { .. }));
    narrower.expire(0, 1);
    assert_eq!(narrower.producers_count(), 1);
}

#[test]
fn idle_producers_expire() {
    let mut state = ProducerState::default();
    state.append(&batch(1, 0, 0, 0, 1), None, 0, 1_000);
    state.append(&batch(2, 0, 0, 1, 1), None, 1, 1_500);
    state.append(&batch(1, 0, 1, 2, 1), None, 2, 1_400);
    state.expire(2_399, 1_000);
    assert_eq!(state.producers_count(), 2);
    state.expire(2_400, 1_000);
    assert_eq!(state.producers_count(), 1);
    assert_eq!(state.check(&batch(1, 0, 50, 0, 1)), SequenceCheck::Accept);
    state.expire(i64::MAX, 1_000);
    assert_eq!(state.latest().count(), 0);
}

#[test]
fn decode_never_drops_or_reinterprets_corrupt_bytes() {
    let mut state = replayed(&[batch(1, 0, 0, 0, 2), batch(1, 0, 2, 2, 2), batch(2, 0, 0, 4, 1)]);
    let bytes = state.snapshot(5);
    assert_eq!(ProducerState::decode(&bytes, &[], PRODUCERS_MAX), Ok(state));
    let body = &bytes[crate::protocol::records::sealed::ENVELOPE_SIZE..];
    // After any single byte is changed and the CRC is recomputed, decoding must either fail or give a state that encodes to
    // the same bytes. Nothing may be silently dropped or reinterpreted.
    for at in 0..body.len() {
        for change in [1u8, 0x80, 0xff] {
            let mut changed = body.to_vec();
            changed[at] ^= change;
            let sealed = seal(MAGIC, VERSION, &changed);
            if let Ok(mut decoded) = ProducerState::decode(&sealed, &[], PRODUCERS_MAX) {
                let end_offset = decoded.end_offset();
                assert_eq!(decoded.snapshot(end_offset), sealed, "byte {at} changed by {change:#x}");
            }
        }
        assert!(
            ProducerState::decode(&seal(MAGIC, VERSION, &body[..at]), &[], PRODUCERS_MAX).is_err() || [41, 115].contains(&at)
        );
    }
}

/// Found by fuzzing: only the last batches' offsets were compared, so earlier batches of two producers could share an offset.
#[test]
fn decode_rejects_two_batches_with_the_same_offset() {
    let mut state = replayed(&[batch(1, 0, 0, 0, 1), batch(2, 0, 0, 1, 1), batch(2, 0, 1, 2, 1)]);
    let mut body = state.snapshot(3)[crate::protocol::records::sealed::ENVELOPE_SIZE..].to_vec();
    // Position of the base offset of producer 2's first batch: after the end offset, the transactions and the file, one producer
    // with one batch, and 28 bytes.
    let at = 41 + (18 + 26 + 4) + 18 + 10;
    assert_eq!(body[at], 1);
    body[at] = 0;
    let expected = Err(FormatError::Invalid("offset that two batches claim"));
    assert_eq!(ProducerState::decode(&seal(MAGIC, VERSION, &body), &[], PRODUCERS_MAX), expected);
}

#[derive(Clone, Debug)]
enum Operation {
    Send { producer_id: i64, count: i32, skips: bool },
    BumpEpoch { producer_id: i64, by_marker: bool },
    MakeDurable,
    Truncate(usize),
}

fn operation() -> impl Strategy<Value = Operation> {
    prop_oneof![
        8 => (0i64..3, 1i32..4, prop::bool::weighted(0.1))
            .prop_map(|(producer_id, count, skips)| Operation::Send { producer_id, count, skips }),
        1 => (0i64..3, any::<bool>()).prop_map(|(producer_id, by_marker)| Operation::BumpEpoch { producer_id, by_marker }),
        2 => Just(Operation::MakeDurable),
        1 => (0usize..8).prop_map(Operation::Truncate),
    ]
}

/// The log is the reference model: a producer's expected epoch and sequence are derived from all of its batches.
fn expected_next(log: &[BatchHeader], producer_id: i64) -> Option<(i16, i32)> {
    let own: Vec<_> = log.iter().filter(|header| header.producer_id == producer_id).collect();
    let epoch = own.last()?.producer_epoch;
    let last_data = own.iter().rev().find(|header| header.producer_epoch == epoch && !header.attributes.is_control());
    Some((epoch, last_data.map_or(0, |header| sequence_after(header.base_sequence, header.records_count))))
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(256))]
    #[test]
    fn matches_a_model_built_from_the_whole_log(first_sequence in prop_oneof![Just(0), Just(i32::MAX - 3)], operations in prop::collection::vec(operation(), 1..60)) {
        let mut log: Vec<BatchHeader> = Vec::new();
        let mut state = ProducerState::default();
        let mut durable_offset = 0;
        for operation in operations {
            let end = log.last().map_or(0, BatchHeader::next_offset);
            match operation {
                Operation::Send { producer_id, count, skips } => {
                    let known = expected_next(&log, producer_id);
                    let (epoch, sequence) = known.unwrap_or((0, first_sequence));
                    let header = batch(producer_id, epoch, if skips { sequence_after(sequence, 1) } else { sequence }, end, count);
                    let verdict = state.check(&header);
                    if skips && known.is_some() {
                        prop_assert_eq!(verdict, SequenceCheck::OutOfOrderSequence { expected: sequence, got: header.base_sequence });
                    } else {
                        prop_assert_eq!(verdict, SequenceCheck::Accept);
                        state.append(&header, None, durable_offset, 0);
                        log.push(header);
                    }
                }
                Operation::BumpEpoch { producer_id, by_marker } => {
                    let epoch = expected_next(&log, producer_id).map_or(0, |(epoch, _)| epoch + 1);
                    let header = if by_marker { marker(producer_id, epoch, end) } else { batch(producer_id, epoch, 0, end, 1) };
                    state.append(&header, None, durable_offset, 0);
                    log.push(header);
                }
                Operation::MakeDurable => {
                    durable_offset = log.get(log.len() / 2 + 1).map_or(durable_offset, BatchHeader::next_offset).max(durable_offset);
                    let recovered = ProducerState::decode(&state.snapshot(durable_offset), &[], PRODUCERS_MAX).unwrap();
                    let below = log.partition_point(|header| header.base_offset < durable_offset);
                    prop_assert_eq!(&recovered, &replayed(&log[..below]));
                }
                Operation::Truncate(count) => {
                    log.truncate(log.len().saturating_sub(count));
                    let end = log.last().map_or(0, BatchHeader::next_offset);
                    durable_offset = durable_offset.min(end);
                    if state.truncate_to(end) == Truncated::NeedsReplay {
                        state = ProducerState::default();
                        log.iter().for_each(|header| state.append(header, None, durable_offset, 0));
                    }
                }
            }
            let mut reference = replayed(&log);
            let end = reference.end_offset();
            prop_assert_eq!(state.clone().snapshot(end), reference.snapshot(end));
            for (index, original) in log.iter().enumerate().filter(|(_, header)| !header.attributes.is_control()) {
                let later = log[index..].iter().filter(|header| header.producer_id == original.producer_id);
                let is_present = expected_next(&log, original.producer_id).unwrap().0 == original.producer_epoch;
                let is_recent = later.filter(|header| !header.attributes.is_control()).count() <= BATCHES_RETAINED;
                let verdict = state.check(&batch(original.producer_id, original.producer_epoch, original.base_sequence, 0, original.records_count));
                let is_duplicate = matches!(verdict, SequenceCheck::Duplicate { base_offset, .. } if base_offset == original.base_offset);
                prop_assert_eq!(is_duplicate, is_present && is_recent, "{:?} of {:?}", verdict, original);
            }
        }
    }
}

#[test]
fn latest_lists_each_producers_last_batch_most_recent_first() {
    let batches = [batch(1, 0, 0, 0, 5), batch(2, 3, i32::MAX, 5, 2), batch(3, 0, 0, 7, 1), batch(1, 0, 5, 8, 2)];
    let mut state = replayed(&batches);
    state.replay(&marker(3, 1, 10), None, 0);
    let known: Vec<_> = state.latest().map(|known| (known.producer_id, known.producer_epoch, known.last_sequence)).collect();
    assert_eq!(known, [(3, 1, NO_SEQUENCE), (1, 0, 6), (2, 3, 0)]);
    assert_eq!(state.latest().nth(1).map(|known| known.timestamp), Some(batches[3].max_timestamp));
}

#[test]
fn a_producer_with_one_batch_takes_at_most_72_bytes_once_it_is_in_the_file() {
    for count in [100, 1000, 5000, PRODUCERS_MAX, 20_000] {
        let mut state = replayed(&(0..count as i64).map(|id| batch(id, 0, 0, id, 1)).collect::<Vec<_>>());
        let _ = state.snapshot(count as i64);
        let file = state.plan_spill(true).file;
        state.on_spilled(file);
        assert!(state.memory_size() <= 72 * state.producers_count(), "{} bytes for {count}", state.memory_size());
        assert_eq!((state.producers.unsaved().count(), state.snapshot(count as i64).len()), (0, 65));
        state.expire(i64::MAX, 1);
        assert_eq!(state.producers.len(), 0);
    }
}

#[derive(Clone, Debug)]
enum FileStep {
    Send(i64),
    Marker(i64),
    Expire(i64),
    Truncate(i64),
    /// Starts a sync this far below the log end.
    BeginSync(i64),
    EndSync {
        has_spilled: bool,
    },
    Restart,
}

fn file_step() -> impl Strategy<Value = FileStep> {
    prop_oneof![
        12 => (0i64..9).prop_map(FileStep::Send),
        2 => (0i64..9).prop_map(FileStep::Marker),
        1 => (1i64..40).prop_map(FileStep::Expire),
        1 => (0i64..12).prop_map(FileStep::Truncate),
        5 => (0i64..4).prop_map(FileStep::BeginSync),
        5 => prop::bool::weighted(0.8).prop_map(|has_spilled| FileStep::EndSync { has_spilled }),
        1 => Just(FileStep::Restart),
    ]
}

fn load(snapshot: &[u8], disk: &[Vec<u8>; 2]) -> ProducerState {
    let file = Snapshot::decode(snapshot).unwrap().file;
    let saved = file.map(|file| file.entries_in(&disk[usize::from(file.is_second)]).expect("the prefix is intact"));
    ProducerState::decode(snapshot, &saved.unwrap_or_default(), 6).unwrap()
}

proptest! {
    /// The model is a second state that never spills, so that its snapshots are complete.
    #[test]
    fn the_file_and_the_snapshot_equal_a_complete_snapshot(steps in prop::collection::vec(file_step(), 1..300)) {
        let mut states = [ProducerState::new(0, 6), ProducerState::new(0, 6)];
        let mut recorded = states.each_mut().map(|state| state.snapshot(0));
        let mut disk = [Vec::new(), Vec::new()];
        let mut syncing = None;
        for (step, now) in steps.into_iter().zip(0..) {
            let (end, durable) = (states[0].end_offset, states[0].durable_offset);
            match step {
                FileStep::Send(id) => {
                    states.iter_mut().for_each(|state| state.append(&batch(id, 0, end as i32, end, 1), None, durable, now));
                }
                FileStep::Marker(id) => {
                    let commit = Some(Marker { is_commit: true, coordinator_epoch: now as i32 });
                    states.iter_mut().for_each(|state| state.append(&marker(id, 0, end), commit, durable, now));
                }
                FileStep::Expire(age) => states.iter_mut().for_each(|state| state.expire(now, age)),
                FileStep::Truncate(count) if syncing.is_none() => {
                    let [found, expected] = states.each_mut().map(|state| state.truncate_to((end - count).max(0)));
                    prop_assert_eq!(found, expected);
                }
                FileStep::BeginSync(lag) if syncing.is_none() => {
                    let snapshots = states.each_mut().map(|state| state.snapshot((end - lag).max(durable)));
                    let spill = states[0].plan_spill(true);
                    let bytes = &mut disk[usize::from(spill.file.is_second)];
                    bytes.truncate(spill.position as usize);
                    bytes.extend_from_slice(&spill.chunk().bytes()[..spill.size() as usize]);
                    syncing = Some((snapshots, spill.file));
                }
                FileStep::EndSync { has_spilled } => {
                    let Some((snapshots, file)) = syncing.take() else { continue };
                    recorded = snapshots;
                    if has_spilled {
                        states[0].on_spilled(file);
                        let mut snapshot = Snapshot::decode(&recorded[0]).unwrap();
                        snapshot.on_spilled(file);
                        recorded[0] = snapshot.encode();
                    }
                }
                FileStep::Restart => (states, syncing) = (recorded.each_ref().map(|snapshot| load(snapshot, &disk)), None),
                _ => {}
            }
            prop_assert_eq!(&states[0].producers, &states[1].producers);
            prop_assert_eq!(load(&recorded[0], &disk).producers, load(&recorded[1], &disk).producers);
        }
    }
}

//! Idempotent producers: a batch sent twice is written once, and the duplicate gets the original's offsets (durability.md
//! rule 14).

use super::fixture::{Fixture, Response, batch_of, buffered, builder_of, id, sequenced};
use crate::storage::AppendError;
use crate::storage::log::partition::Ack;
use crate::storage::types::Offset;
use crate::testing::sim::harness::small_log;

fn bases(acks: &[Ack]) -> Vec<u64> {
    acks.iter().map(|ack| ack.base.0).collect()
}

/// Appends six batches from one producer, at offsets 1 to 6.
fn with_six_batches(seed: u64) -> Fixture {
    let mut fixture = Fixture::with_partition(seed, small_log());
    fixture.append(id(1), &batch_of(100, 50));
    for sequence in 0..6 {
        fixture.append(id(1), &sequenced(sequence as u64, sequence));
    }
    fixture
}

#[test]
fn duplicate_is_acked_with_the_original_offsets_once_they_are_durable() {
    let mut fixture = Fixture::with_partition(1, small_log());
    fixture.append(id(1), &batch_of(9, 100));
    fixture.run_until_idle();
    let first = fixture.submit(id(1), &sequenced(1, 0));
    let resent = fixture.submit(id(1), &sequenced(1, 0));
    (0..5).for_each(|_| fixture.tick());
    assert_eq!((fixture.response(first), fixture.response(resent)), (None, None), "the original is not durable yet");
    let (Response::Appended(first), Response::Appended(resent)) = (fixture.await_response(first), fixture.await_response(resent))
    else {
        panic!("expected two acks")
    };
    assert_eq!((first.base, first.next, first.crc), (resent.base, resent.next, resent.crc));
    assert_eq!((first.is_duplicate, resent.is_duplicate), (false, true));
    assert_eq!(first.leader_epoch, resent.leader_epoch);
    assert_eq!(fixture.contents(id(1)), vec![9, 1], "the batch is written once");
}

#[test]
fn duplicate_on_a_buffered_partition_waits_for_the_page_cache_write() {
    let mut fixture = Fixture::with_partition(1, buffered());
    fixture.append(id(1), &batch_of(9, 100));
    fixture.run_until_idle();
    let first = fixture.submit(id(1), &sequenced(1, 0));
    let resent = fixture.submit(id(1), &sequenced(1, 0));
    (0..5).for_each(|_| fixture.tick());
    assert_eq!((fixture.response(first), fixture.response(resent)), (None, None));
    assert!(
        matches!((fixture.await_response(first), fixture.await_response(resent)), (Response::Appended(first), Response::Appended(resent)) if first.base == resent.base)
    );
}

#[test]
fn last_five_batches_are_deduplicated_and_older_ones_are_out_of_order() {
    let mut fixture = with_six_batches(1);
    let resent: Vec<Ack> = (1..6).map(|sequence| fixture.append(id(1), &sequenced(sequence as u64, sequence))).collect();
    assert_eq!(bases(&resent), vec![2, 3, 4, 5, 6]);
    assert_eq!(fixture.expect_rejection(id(1), &sequenced(0, 0)), fixture.sequence_error(id(1), 6, 0));
    assert_eq!(fixture.contents(id(1)), vec![100, 0, 1, 2, 3, 4, 5]);
}

#[test]
fn rejects_a_sequence_gap_or_stale_epoch_without_changing_state() {
    let mut fixture = with_six_batches(1);
    assert_eq!(fixture.expect_rejection(id(1), &sequenced(7, 7)), fixture.sequence_error(id(1), 6, 7));
    assert_eq!(fixture.append(id(1), &sequenced(6, 6)).base, Offset(7));
    let stale = builder_of(8, 50).producer(7, 1, 0).finish();
    fixture.append(id(1), &stale);
    assert_eq!(fixture.expect_rejection(id(1), &sequenced(7, 7)), AppendError::StaleProducerEpoch { current: 1, got: 0 });
}

#[test]
fn producer_state_survives_every_kind_of_restart() {
    type Restart = fn(&mut Fixture);
    let restarts: [(&str, Restart); 5] = [
        ("kill", Fixture::reopen_after_kill),
        ("power loss", |fixture| fixture.reopen_after_power_loss(3)),
        ("clean stop", Fixture::reopen_after_close),
        ("power loss after a checkpoint", |fixture| {
            fixture.checkpoint();
            fixture.reopen_after_power_loss(4);
        }),
        ("a kill followed by a power loss", |fixture| {
            fixture.reopen_after_kill();
            fixture.reopen_after_power_loss(5);
        }),
    ];
    for (name, restart) in restarts {
        let mut fixture = with_six_batches(1);
        restart(&mut fixture);
        let resent: Vec<Ack> = (1..6).map(|sequence| fixture.append(id(1), &sequenced(sequence as u64, sequence))).collect();
        assert_eq!(bases(&resent), vec![2, 3, 4, 5, 6], "after {name}");
        assert_eq!(fixture.expect_rejection(id(1), &sequenced(9, 9)), fixture.sequence_error(id(1), 6, 9), "after {name}");
        assert_eq!(fixture.append(id(1), &sequenced(6, 6)).base, Offset(7), "after {name}");
        assert_eq!(fixture.contents(id(1)), vec![100, 0, 1, 2, 3, 4, 5, 6], "after {name}");
    }
}

#[test]
fn duplicate_ack_carries_the_original_leader_epoch() {
    let mut fixture = with_six_batches(1);
    let before = fixture.partition(id(1)).leader_epoch();
    fixture.reopen_after_power_loss(2);
    assert!(fixture.partition(id(1)).leader_epoch() > before);
    assert_eq!(fixture.append(id(1), &sequenced(5, 5)).leader_epoch, before);
}

#[test]
fn truncation_removes_only_the_producer_state_of_truncated_batches() {
    for has_checkpoint in [false, true] {
        let mut fixture = with_six_batches(1);
        if has_checkpoint {
            fixture.checkpoint();
        }
        fixture.truncate(id(1), 5);
        assert_eq!(
            fixture.append(id(1), &sequenced(3, 3)).base,
            Offset(4),
            "a batch below the truncation point is still a duplicate"
        );
        assert_eq!(fixture.expect_rejection(id(1), &sequenced(5, 5)), fixture.sequence_error(id(1), 4, 5));
        assert_eq!(fixture.append(id(1), &sequenced(44, 4)).base, Offset(5), "the truncated sequence can be reused");
        fixture.reopen_after_power_loss(6);
        assert_eq!(fixture.append(id(1), &sequenced(44, 4)).base, Offset(5));
        assert_eq!(fixture.contents(id(1)), vec![100, 0, 1, 2, 3, 44]);
    }
}

use crate::protocol::records::batch::Attributes;
use crate::protocol::records::build::BatchBuilder;
use crate::protocol::records::marker::Marker;
use crate::storage::log::producer_state::{PRODUCERS_MAX, ProducerState, Truncated};
use crate::storage::types::{BatchOffsets, Offset};
use crate::testing::transactions::{LoggedBatch, consume, logged, outcomes};
use proptest::prelude::*;

/// A log of one-record batches, and the state that results from it.
#[derive(Default)]
struct Log {
    batches: Vec<LoggedBatch>,
    state: ProducerState,
}

impl Log {
    fn end(&self) -> Offset {
        Offset(self.batches.len() as u64)
    }

    fn push(&mut self, batch: &[u8]) {
        let (header, marker) = logged(batch);
        let header = header.at_offset(self.end().signed()).unwrap();
        self.state.append(&header, marker, 0, 0);
        self.batches.push((header, marker));
    }

    fn write(&mut self, producer_id: i64) {
        self.push(&BatchBuilder::new().producer(producer_id, 0, 0).attributes(Attributes::TRANSACTIONAL).value(b"v").finish());
    }

    fn finish(&mut self, producer_id: i64, is_commit: bool) {
        self.push(&Marker { is_commit, coordinator_epoch: 0 }.encode(producer_id, 0, 0));
    }

    fn assert_matches_model(&self, state: &ProducerState, high_watermark: Offset) {
        let outcomes = outcomes(&self.batches, high_watermark);
        let last_stable = outcomes.iter().find(|(_, outcome)| outcome.is_none()).map_or(high_watermark, |(base, _)| *base);
        assert_eq!(state.transactions.last_stable(high_watermark), last_stable);
        let aborted = &state.transactions.aborted;
        for from in (0..last_stable.0).map(Offset) {
            let committed = outcomes.range(from..last_stable).filter(|(_, outcome)| **outcome == Some(true));
            let delivered = consume(&self.batches, (from, last_stable), |at| Ok(aborted.list(at, last_stable, 1).unwrap()));
            assert_eq!(delivered, Ok(committed.map(|(base, _)| *base).collect()));
            let listed = aborted.list(from, last_stable, usize::MAX).unwrap().transactions;
            assert_eq!(aborted.may_overlap(from, last_stable), !listed.is_empty());
        }
    }
}

#[test]
fn an_open_transaction_keeps_its_producer_from_being_evicted_or_expired() {
    let mut log = Log { state: ProducerState::new(0, 2), ..Log::default() };
    log.write(1);
    (2..6).for_each(|producer_id| log.finish(producer_id, true));
    assert_eq!(log.state.latest().map(|known| known.producer_id).collect::<Vec<_>>(), [5, 1]);
    log.state.expire(1000, 1);
    assert!(log.state.contains(1) && !log.state.contains(5));
    log.finish(1, false);
    log.state.expire(1000, 1);
    assert_eq!(log.state.producers_count(), 0);
}

#[test]
fn a_batch_that_compaction_has_emptied_opens_no_transaction() {
    let mut log = Log::default();
    log.push(&BatchBuilder::new().producer(1, 0, 0).attributes(Attributes::TRANSACTIONAL).with_last_offset_delta(0).finish());
    assert_eq!(log.state.transactions.last_stable(log.end()), log.end());
}

#[test]
fn a_limited_list_does_not_end_among_aborted_batches_that_compaction_has_removed() {
    let mut log = Log::default();
    (1..=5).for_each(|producer_id| log.write(producer_id));
    (1..=5).for_each(|producer_id| log.finish(producer_id, false));
    let (end, aborted) = (log.end(), &mut log.state.transactions.aborted);
    assert_eq!(aborted.list(Offset(0), end, 1).unwrap().until, Offset(2));
    aborted.forget_below(Offset(5));
    let list = aborted.list(Offset(0), end, 1).unwrap();
    assert_eq!((list.transactions.len(), list.until), (5, end));
}

proptest! {
    /// Each step is a write, a commit or an abort by one of four producers.
    #[test]
    fn truncations_and_snapshots_match_the_model(steps in prop::collection::vec((0i64..4, 0u8..4), 1..40), cuts: [prop::sample::Index; 3]) {
        let mut log = Log::default();
        for (producer_id, kind) in steps {
            if kind < 2 { log.write(producer_id) } else { log.finish(producer_id, kind == 2) }
        }
        let mut cuts = cuts.map(|cut| Offset(cut.index(log.batches.len() + 1) as u64));
        cuts.sort_unstable();
        let [high_watermark, truncated, recovery_point] = cuts;
        log.state.keep_history_from(high_watermark.signed());
        let mut state = ProducerState::decode(&log.state.snapshot(recovery_point.signed()), &[], PRODUCERS_MAX).unwrap();
        state.keep_history_from(high_watermark.signed());
        log.batches.iter().for_each(|(header, marker)| state.replay(header, *marker, 0));
        prop_assert_eq!(&state.transactions, &log.state.transactions);
        log.assert_matches_model(&state, high_watermark);
        log.assert_matches_model(&state, log.end());

        // A truncation below the high watermark has to admit it if it cannot reopen a transaction.
        let mut shorter = state.clone();
        let below = Offset(high_watermark.0 / 2);
        if shorter.truncate_to(below.signed()) == Truncated::Exact {
            log.assert_matches_model(&shorter, below);
        }
        prop_assert_eq!(state.truncate_to(truncated.signed()), Truncated::Exact);
        log.batches.retain(|(header, _)| header.base() < truncated);
        log.state = state;
        log.assert_matches_model(&log.state, truncated);
        (0..4).for_each(|producer_id| log.finish(producer_id, false));
        log.assert_matches_model(&log.state, log.end());
    }
}

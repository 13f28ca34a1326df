//! Decides which transactional batches and markers a leader accepts (durability.md rules 33 and 34). Followers check nothing.
//!
//! `append.rs` calls `check` before a batch gets its offset, and `on_appended` afterwards. A producer's first batch in a
//! transaction is accepted only once its coordinator has *verified* that the transaction includes this partition (KIP-890). A
//! *strict* marker is one of transaction version 2, in which the producer's epoch rises with every transaction. It carries the
//! new epoch: the marker with epoch 6 ends the transaction that was written in epoch 5.
//!
//! A *read-only* partition rejects producers, and takes only batches *imported* from another log, with that log's transactions.

use crate::protocol::records::batch::BatchHeader;
use crate::protocol::records::marker::Marker;
use crate::storage::environment::Environment;
use crate::storage::log::leader_epochs::is_read_only_epoch;
use crate::storage::log::partition::{AppendOrigin, Partition};
use crate::storage::log::producer_state::ProducerState;
use crate::storage::log::transactions::OPEN_TRANSACTIONS_MAX;
use crate::storage::log::transactions::verifications::Verifications;
use crate::storage::types::BatchOffsets;
use crate::storage::{AppendError, Event};

/// Checks a batch that has a producer id and is not a duplicate.
pub fn check(state: &Partition, header: &BatchHeader, marker: Option<Marker>, origin: AppendOrigin) -> Result<(), AppendError> {
    let producer = (header.producer_id, header.producer_epoch);
    let open = state.producers().transactions.open_of(header.producer_id);
    if !header.attributes.is_transactional() {
        return open.map_or(Ok(()), |open| Err(AppendError::TransactionOpen { first: open.first }));
    }
    if state.is_read_only() && !is_local_producer(state, header.producer_id) {
        return Err(AppendError::ReadOnly);
    }
    check_epoch(state.producers(), producer)?;
    let Some(marker) = marker else {
        return if may_write(state, producer)? { Ok(()) } else { Err(AppendError::NoTransaction) };
    };
    // A strict marker has the epoch of the producer's next transaction. If that one is open, the marker is a late repetition.
    if let Some(open) = open.filter(|open| origin == AppendOrigin::StrictMarker && open.producer_epoch == header.producer_epoch) {
        // No epoch follows the highest one, so a marker with it ends the transaction that has it.
        if header.producer_epoch < i16::MAX {
            return Err(AppendError::LateMarker { producer_epoch: open.producer_epoch });
        }
    }
    match state.producers().get(header.producer_id).map(|known| known.coordinator_epoch) {
        Some(current) if marker.coordinator_epoch < current => {
            Err(AppendError::StaleCoordinatorEpoch { current, got: marker.coordinator_epoch })
        }
        _ => Ok(()),
    }
}

/// Checks an imported batch. Its source has applied the other rules, but may not limit its open transactions.
pub fn check_imported(producers: &ProducerState, header: &BatchHeader) -> Result<(), AppendError> {
    let all = &producers.transactions;
    let is_data = header.attributes.is_transactional() && !header.attributes.is_control() && header.records_count > 0;
    if is_data && all.open_of(header.producer_id).is_none() && all.open().len() >= OPEN_TRANSACTIONS_MAX {
        return Err(AppendError::TooManyTransactions);
    }
    Ok(())
}

/// Whether the producer wrote here before the partition became read-only, and has no imported transaction open. Only then may
/// a coordinator's marker take an offset.
fn is_local_producer(state: &Partition, producer_id: i64) -> bool {
    let opened_in =
        state.producers().transactions.open_of(producer_id).and_then(|open| state.epochs().epoch_of(open.first.signed()));
    state.producers().contains(producer_id) && !opened_in.is_some_and(is_read_only_epoch)
}

fn check_epoch(producers: &ProducerState, (producer_id, got): (i64, i16)) -> Result<(), AppendError> {
    let known = producers.get(producer_id).map(|known| known.producer_epoch);
    let open = producers.transactions.open_of(producer_id).map(|open| open.producer_epoch);
    known
        .max(open)
        .filter(|current| got < *current)
        .map_or(Ok(()), |current| Err(AppendError::StaleProducerEpoch { current, got }))
}

/// Whether the producer's transaction is open or verified here. A new epoch never joins the transaction of an older one, whose
/// records its commit would otherwise include.
fn may_write(state: &Partition, producer: (i64, i16)) -> Result<bool, AppendError> {
    let transactions = &state.producers().transactions;
    match transactions.open_of(producer.0) {
        Some(open) => Ok(open.producer_epoch == producer.1),
        None if transactions.open().len() >= OPEN_TRANSACTIONS_MAX => Err(AppendError::TooManyTransactions),
        None => Ok(state.verifications().is_confirmed(producer)),
    }
}

/// Call this after a leader has appended a transactional batch.
pub fn on_appended(
    env: &mut Environment,
    verifications: &mut Verifications,
    partition: u32,
    header: &BatchHeader,
    marker: Option<Marker>,
    origin: AppendOrigin,
) {
    let BatchHeader { producer_id, producer_epoch, .. } = *header;
    let Some(Marker { is_commit, .. }) = marker else {
        return verifications.void(producer_id, producer_epoch);
    };
    // A marker voids its producer's verifications. But the next transaction may be verified before a strict marker arrives, and
    // has the marker's epoch. So a strict marker voids only those of lower epochs.
    let is_next_spared = origin == AppendOrigin::StrictMarker && producer_epoch < i16::MAX;
    verifications.void(producer_id, if is_next_spared { producer_epoch - 1 } else { i16::MAX });
    env.events.push(Event::MarkerAppended { partition, offset: header.base(), producer_id, producer_epoch, is_commit });
}

/// Call this before asking the coordinator about a producer's transaction. Returns `None` if the producer may write already.
/// Otherwise returns a *guard*, a number that must accompany the coordinator's answer. A marker that is appended meanwhile voids
/// the guard, so that a late answer cannot reopen a transaction that has ended.
pub fn begin_verification(
    env: &mut Environment,
    state: &mut Partition,
    producer: (i64, i16),
    base_sequence: i32,
) -> Result<Option<u64>, AppendError> {
    let now_ms = env.now.monotonic_ms;
    // Say an unknown producer sends sequences 0 and 1, and only the first fails its verification. An unknown producer may start
    // at any sequence, so 1 would be stored and 0 lost. Recording 0 as missing makes 1 wait until 0 is stored.
    if base_sequence >= 0 && !state.producers().contains(producer.0) {
        state.rejected_batches_mut().record(producer, base_sequence, now_ms);
    }
    check_epoch(state.producers(), producer)?;
    if may_write(state, producer)? {
        return Ok(None);
    }
    env.last_guard += 1;
    Ok(Some(state.verifications_mut().begin(producer, env.last_guard, now_ms)))
}

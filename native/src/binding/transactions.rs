//! Exports the storage engine's calls for Kafka transactions. Commit and abort markers need no call of their own, because they
//! are appended like any other batch.
//!
//! *Verification* (KIP-890) keeps a late batch from opening a transaction that no coordinator would end. Before a producer's
//! first transactional batch in a partition, TypeScript calls `begin_verification`, which returns a number called the *guard*. It
//! then asks the coordinator whether the transaction includes the partition, and passes the guard to `confirm_verification`. That
//! call fails if the guard has become *void* in the meantime.
//!
//! `find_aborted` lists the aborted transactions that a `read_committed` fetch must report. `open_transactions` lists the oldest
//! open ones, which hold back the last stable offset.

use super::event_abi::{exact, rejection_words};
use super::guarded;
use super::store::BindingStore;
use crate::storage::log::transactions::aborted::AbortedList;
use crate::storage::types::{Offset, RequestId};
use crate::storage::{AppendError, ReadError};
use napi_derive::napi;

#[napi]
impl BindingStore {
    /// Returns one number: the guard, or 0 if the producer's batches are already accepted. A rejection is four numbers, as in an
    /// event.
    #[napi]
    pub fn begin_verification(&mut self, partition: u32, producer_id: i64, producer_epoch: i16, base_sequence: i32) -> Vec<f64> {
        guarded(|| {
            let begun =
                self.enter().map(|mut store| store.begin_verification(partition, (producer_id, producer_epoch), base_sequence));
            match begun.unwrap_or(Err(AppendError::UnknownPartition)) {
                Ok(guard) => vec![exact(guard.unwrap_or(0))],
                Err(error) => rejection_words(&error).to_vec(),
            }
        })
    }

    /// Returns false if the guard is void.
    #[napi]
    pub fn confirm_verification(
        &mut self,
        partition: u32,
        producer_id: i64,
        producer_epoch: i16,
        guard: f64,
        coordinator_epoch: i32,
    ) -> bool {
        let producer = (producer_id, producer_epoch);
        guarded(|| {
            self.enter().is_some_and(|mut store| store.confirm_verification(partition, producer, guard as u64, coordinator_epoch))
        })
    }

    /// Returns the offset up to which a committed read from `from` may go, followed by the producer id and first offset of each
    /// aborted transaction up to there. Returns null if an event follows instead.
    #[napi]
    pub fn find_aborted(&mut self, partition: u32, request_id: f64, from: f64) -> Option<Vec<f64>> {
        guarded(|| {
            let from = Offset(from as u64);
            let found = self.enter().map(|mut store| store.find_aborted(partition, RequestId(request_id as u64), from));
            // The partition is gone, which the read that follows will report.
            let none = AbortedList { transactions: Vec::new(), until: from };
            Some(numbers_of(&found.unwrap_or(Some(Err(ReadError::UnknownPartition)))?.unwrap_or(none)))
        })
    }

    /// Returns the result of `find_aborted` that an event has announced, once.
    #[napi]
    pub fn take_aborted(&mut self, request_id: f64) -> Option<Vec<f64>> {
        guarded(|| self.aborted.remove(&(request_id as u64)).as_ref().map(numbers_of))
    }

    /// The oldest open transactions of the partitions that this node leads: handle, producer id, producer epoch, first offset,
    /// start time and the partition's high watermark of each. Imported transactions are left to their importer.
    #[napi]
    pub fn open_transactions(&mut self, count_max: u32) -> Vec<f64> {
        guarded(|| {
            let Some(store) = self.enter() else { return Vec::new() };
            let states = store.handles().filter_map(|handle| Some((handle, store.partition(handle)?)));
            let led = states
                .filter(|(_, state)| state.replica().is_leader() && !state.lifecycle().is_leaving() && !state.is_read_only());
            let mut all: Vec<_> = led
                .flat_map(|(handle, state)| {
                    let oldest = state.producers().transactions.open().take(count_max as usize);
                    oldest.map(move |open| (handle, open, state.high_watermark()))
                })
                .collect();
            all.sort_by_key(|(_, open, _)| open.started_ms);
            let numbers = all.iter().take(count_max as usize).flat_map(|(handle, open, high_watermark)| {
                let (id, first) = (open.producer_id as f64, exact(open.first.0));
                [f64::from(*handle), id, open.producer_epoch.into(), first, open.started_ms as f64, exact(high_watermark.0)]
            });
            numbers.collect()
        })
    }
}

fn numbers_of(list: &AbortedList) -> Vec<f64> {
    let pairs = list.transactions.iter().flat_map(|aborted| [aborted.producer_id as f64, exact(aborted.first.0)]);
    std::iter::once(exact(list.until.0)).chain(pairs).collect()
}

//! The API for Kafka transactions of the *store*, the storage engine of one thread's partitions. Commit and abort markers and
//! transactional batches are appended like any other batch, so this file has only verification and `read_committed` reads.
//!
//! *Verification* (KIP-890) keeps a late batch from opening a transaction that no coordinator will ever end. Before a producer's
//! first batch of a transaction, the leader asks the coordinator whether the transaction includes the partition. A marker may end
//! the transaction while the answer is on its way. So `begin_verification` returns a *guard*, a number that such a marker makes
//! void. A `producer` argument is a producer id and epoch.

use super::Store;
use crate::storage::append::transaction_rules::begin_verification;
use crate::storage::log::transactions::aborted::AbortedList;
use crate::storage::read::aborted::{AbortedSearch, find};
use crate::storage::types::{Offset, RequestId};
use crate::storage::{AppendError, ReadError};

impl Store {
    /// Starts to verify that the producer's transaction includes the partition. Returns `None` if its batches are already
    /// accepted. Otherwise ask the coordinator, and then pass the returned guard to `confirm_verification`. `base_sequence` is
    /// that of the waiting batch, or -1.
    ///
    /// # Errors
    /// Fails if this node does not lead the partition, the producer's epoch is stale, or too many transactions are open.
    pub fn begin_verification(
        &mut self,
        partition: u32,
        producer: (i64, i16),
        base_sequence: i32,
    ) -> Result<Option<u64>, AppendError> {
        let state = self.partitions.get_mut(partition).ok_or(AppendError::UnknownPartition)?;
        if !state.replica().is_leader() {
            return Err(AppendError::NotLeader);
        }
        begin_verification(&mut self.env, state, producer, base_sequence)
    }

    /// Lets the producer open a transaction in the partition. Returns false if the guard is void. It also returns false if a
    /// newer coordinator has written a marker for the producer, because the old one may not know that the transaction has ended.
    pub fn confirm_verification(&mut self, partition: u32, producer: (i64, i16), guard: u64, coordinator_epoch: i32) -> bool {
        let Some(state) = self.partitions.get_mut(partition) else { return false };
        let is_deposed = state.producers().get(producer.0).is_some_and(|known| coordinator_epoch < known.coordinator_epoch);
        !is_deposed && state.verifications_mut().confirm(producer, guard)
    }

    /// The first step of a committed read: finds the offset up to which it may go, and the aborted transactions up to there.
    /// Returns `None` if the result follows as `Event::AbortedFound`.
    ///
    /// The batches must be read afterwards. In the opposite order, compaction could remove aborted records that have been read,
    /// and their transaction would no longer be listed.
    pub fn find_aborted(
        &mut self,
        partition: u32,
        request_id: RequestId,
        from: Offset,
    ) -> Option<Result<AbortedList, ReadError>> {
        find(&mut self.env, &self.partitions, AbortedSearch { partition, request_id, from })
    }
}

//! The leader epoch cache of one partition: which leader epoch wrote which offsets. It is used for fencing, for truncation
//! after a leader change and for OffsetsForLeaderEpoch responses. This module does no I/O; the log decides when to persist
//! the cache.
//!
//! A (leader epoch, offset) pair never has two different values (durability.md rule 15), and a follower copies the leader's
//! log from the first offset at which they differ. Two logs that share an epoch therefore agree on everything before it.

use crate::protocol::records::batch::OFFSET_MAX;
use crate::protocol::records::sealed::{FormatError, open, seal};

const MAGIC: [u8; 4] = *b"MREP";
const VERSION: u16 = 1;
const ENTRY_SIZE: usize = 12;

/// A read-only partition rejects producers, and takes only batches *imported* from another log. The controller sets this bit in
/// the leader epochs of such a partition, and in no others. Every batch therefore shows whether it was imported, on any replica
/// and during recovery (durability.md rule 47). See ts/model/read-only.ts.
pub const READ_ONLY_EPOCH_BIT: i32 = 1 << 22;

#[must_use]
pub fn is_read_only_epoch(leader_epoch: i32) -> bool {
    leader_epoch >= 0 && leader_epoch & READ_ONLY_EPOCH_BIT != 0
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EpochStart {
    pub leader_epoch: i32,
    /// The first retained offset that was written in this epoch.
    pub start_offset: i64,
}

/// The end of an epoch as returned by OffsetsForLeaderEpoch. `leader_epoch` is the requested epoch or the largest one below it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EpochEnd {
    pub leader_epoch: i32,
    pub end_offset: i64,
}

/// An epoch or its start offset is lower than the latest entry's. On the append path this means a bug or a fenced leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EpochRegression {
    pub latest: EpochStart,
    pub given: EpochStart,
}

/// The epoch history. Epochs and start offsets both increase strictly. An empty history allocates no memory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LeaderEpochs {
    entries: Vec<EpochStart>,
}

impl LeaderEpochs {
    #[must_use]
    pub const fn new() -> Self {
        Self { entries: Vec::new() }
    }

    #[must_use]
    pub fn entries(&self) -> &[EpochStart] {
        &self.entries
    }

    #[must_use]
    pub fn latest(&self) -> Option<EpochStart> {
        self.entries.last().copied()
    }

    pub fn prefetch(&self) {
        self.entries.last().into_iter().for_each(crate::io::prefetch);
    }

    /// Assigns the offsets from `start_offset` on to `leader_epoch`. Returns whether the history changed and must be
    /// persisted; assigning the latest epoch again changes nothing. An epoch that wrote nothing before the next one started
    /// is removed.
    ///
    /// # Errors
    /// Returns `EpochRegression` if the epoch or the offset decreases. The history is left unchanged.
    pub fn assign(&mut self, leader_epoch: i32, start_offset: i64) -> Result<bool, EpochRegression> {
        let given = EpochStart { leader_epoch, start_offset };
        if let Some(latest) = self.latest() {
            if leader_epoch < latest.leader_epoch || start_offset < latest.start_offset {
                return Err(EpochRegression { latest, given });
            }
            if leader_epoch == latest.leader_epoch {
                return Ok(false);
            }
            if start_offset == latest.start_offset {
                self.entries.pop();
            }
        }
        self.entries.push(given);
        Ok(true)
    }

    /// The epoch in which `offset` was written, or `None` if it precedes the first entry.
    #[must_use]
    pub fn epoch_of(&self, offset: i64) -> Option<i32> {
        let after = self.entries.partition_point(|entry| entry.start_offset <= offset);
        after.checked_sub(1).map(|index| self.entries[index].leader_epoch)
    }

    /// The end offset of an epoch: the start of the next epoch, or the log end. Returns `None` for an epoch newer than all
    /// known ones. An epoch older than all known ones ends where the first known epoch starts.
    #[must_use]
    pub fn end_offset_for(&self, leader_epoch: i32, log_end: i64) -> Option<EpochEnd> {
        let after = self.entries.partition_point(|entry| entry.leader_epoch <= leader_epoch);
        let at_or_below = after.checked_sub(1).map(|index| self.entries[index].leader_epoch);
        match self.entries.get(after) {
            Some(next) => Some(EpochEnd { leader_epoch: at_or_below.unwrap_or(leader_epoch), end_offset: next.start_offset }),
            None if at_or_below == Some(leader_epoch) => Some(EpochEnd { leader_epoch, end_offset: log_end }),
            None => None,
        }
    }

    /// Removes the epochs that start at or after `offset`, the new log end. Returns whether the history changed.
    pub fn truncate_to(&mut self, offset: i64) -> bool {
        let kept = self.entries.partition_point(|entry| entry.start_offset < offset);
        let has_changed = kept < self.entries.len();
        self.entries.truncate(kept);
        has_changed
    }

    /// Applies a new log start offset: the epoch that contains it now starts there. Returns whether the history changed.
    pub fn drop_below(&mut self, log_start: i64) -> bool {
        let started = self.entries.partition_point(|entry| entry.start_offset <= log_start);
        let Some(covering) = started.checked_sub(1) else { return false };
        let has_changed = covering > 0 || self.entries[covering].start_offset < log_start;
        self.entries.drain(..covering);
        self.entries[0].start_offset = log_start;
        has_changed
    }

    /// The offset at which this log (ending at `log_end`) diverges from another. This log must be truncated to that offset
    /// before it can follow the other. Returns `None` if the logs share no epoch, so no part is known to match.
    #[must_use]
    pub fn divergence_from(&self, log_end: i64, other: &Self, other_log_end: i64) -> Option<i64> {
        let shared = self.entries.iter().rev().find(|entry| other.contains_epoch(entry.leader_epoch))?.leader_epoch;
        let local = self.end_offset_for(shared, log_end)?.end_offset;
        let remote = other.end_offset_for(shared, other_log_end)?.end_offset;
        Some(local.min(remote))
    }

    fn contains_epoch(&self, leader_epoch: i32) -> bool {
        self.entries.binary_search_by_key(&leader_epoch, |entry| entry.leader_epoch).is_ok()
    }

    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut body = Vec::with_capacity(self.entries.len() * ENTRY_SIZE);
        for entry in &self.entries {
            body.extend_from_slice(&entry.leader_epoch.to_le_bytes());
            body.extend_from_slice(&entry.start_offset.to_le_bytes());
        }
        seal(MAGIC, VERSION, &body)
    }

    /// # Errors
    /// Fails on any input that `encode` could not have produced.
    pub fn decode(bytes: &[u8]) -> Result<Self, FormatError> {
        let mut fields = open(bytes, MAGIC, VERSION)?;
        let mut epochs = Self { entries: Vec::with_capacity(fields.remaining() / ENTRY_SIZE) };
        while fields.remaining() > 0 {
            let entry = EpochStart { leader_epoch: fields.i32()?, start_offset: fields.i64()? };
            if entry.leader_epoch < 0 || !(0..=OFFSET_MAX + 1).contains(&entry.start_offset) {
                return Err(FormatError::Invalid("leader epoch entry"));
            }
            let ascends =
                |latest: EpochStart| latest.leader_epoch < entry.leader_epoch && latest.start_offset < entry.start_offset;
            if !epochs.latest().is_none_or(ascends) {
                return Err(FormatError::Invalid("order of leader epochs"));
            }
            epochs.entries.push(entry);
        }
        Ok(epochs)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn history(entries: &[(i32, i64)]) -> LeaderEpochs {
        let mut epochs = LeaderEpochs::new();
        for &(leader_epoch, start_offset) in entries {
            epochs.assign(leader_epoch, start_offset).unwrap();
        }
        epochs
    }

    fn end(leader_epoch: i32, end_offset: i64) -> Option<EpochEnd> {
        Some(EpochEnd { leader_epoch, end_offset })
    }

    #[test]
    fn removes_an_epoch_that_wrote_no_offsets() {
        let mut epochs = history(&[(1, 0), (3, 10), (4, 10)]);
        assert_eq!(epochs, history(&[(1, 0), (4, 10)]));
        assert_eq!(epochs.assign(4, 25), Ok(false));
        assert_eq!(epochs.latest(), Some(EpochStart { leader_epoch: 4, start_offset: 10 }));
        assert_eq!((epochs.epoch_of(9), epochs.epoch_of(10), epochs.epoch_of(-1)), (Some(1), Some(4), None));
    }

    #[test]
    fn rejects_a_decreasing_epoch_or_offset() {
        let mut epochs = history(&[(5, 100)]);
        assert!(epochs.assign(4, 120).is_err());
        assert!(epochs.assign(6, 99).is_err());
        assert_eq!(epochs, history(&[(5, 100)]));
    }

    #[test]
    fn finds_the_end_offset_of_an_epoch() {
        let epochs = history(&[(2, 10), (5, 20), (7, 30)]);
        assert_eq!(epochs.end_offset_for(1, 40), end(1, 10));
        assert_eq!(epochs.end_offset_for(2, 40), end(2, 20));
        assert_eq!(epochs.end_offset_for(4, 40), end(2, 20));
        assert_eq!(epochs.end_offset_for(6, 40), end(5, 30));
        assert_eq!(epochs.end_offset_for(7, 40), end(7, 40));
        assert_eq!(epochs.end_offset_for(8, 40), None);
        assert_eq!(LeaderEpochs::new().end_offset_for(0, 40), None);
    }

    #[test]
    fn truncation_drops_epochs_starting_at_or_after_the_new_end() {
        let mut epochs = history(&[(2, 10), (5, 20), (7, 30)]);
        assert!(!epochs.truncate_to(31));
        assert!(epochs.truncate_to(30));
        assert_eq!(epochs, history(&[(2, 10), (5, 20)]));
        assert!(epochs.truncate_to(0));
        assert_eq!(epochs, LeaderEpochs::new());
    }

    #[test]
    fn keeps_the_epoch_that_contains_the_log_start() {
        let mut epochs = history(&[(2, 10), (5, 20), (7, 30)]);
        assert!(!epochs.drop_below(5));
        assert!(epochs.drop_below(25));
        assert_eq!(epochs, history(&[(5, 25), (7, 30)]));
        assert!(!epochs.drop_below(25));
        assert!(epochs.drop_below(30));
        assert_eq!(epochs, history(&[(7, 30)]));
        assert!(epochs.drop_below(99));
        assert_eq!(epochs, history(&[(7, 99)]));
    }

    #[test]
    fn logs_diverge_at_the_earlier_end_of_the_last_shared_epoch() {
        let follower = history(&[(1, 0), (2, 40)]);
        let leader = history(&[(1, 0), (3, 35)]);
        assert_eq!(follower.divergence_from(50, &leader, 60), Some(35));
        assert_eq!(leader.divergence_from(60, &follower, 50), Some(35));
        // A follower that only lags does not truncate anything.
        assert_eq!(history(&[(1, 0)]).divergence_from(20, &leader, 60), Some(20));
        assert_eq!(history(&[(9, 70)]).divergence_from(80, &leader, 60), None);
    }

    #[test]
    fn decode_rejects_invalid_or_unordered_entries() {
        let bytes = history(&[(2, 10), (5, 20)]).encode();
        assert_eq!(LeaderEpochs::decode(&bytes), Ok(history(&[(2, 10), (5, 20)])));
        let entry = |epoch: i32, start: i64| [&epoch.to_le_bytes()[..], &start.to_le_bytes()[..]].concat();
        let sealed = |body: Vec<u8>| LeaderEpochs::decode(&seal(MAGIC, VERSION, &body));
        assert_eq!(sealed([entry(5, 10), entry(5, 20)].concat()), Err(FormatError::Invalid("order of leader epochs")));
        assert_eq!(sealed([entry(5, 20), entry(6, 20)].concat()), Err(FormatError::Invalid("order of leader epochs")));
        assert_eq!(sealed(entry(1, OFFSET_MAX + 1)), Ok(history(&[(1, OFFSET_MAX + 1)])));
        assert_eq!(sealed(entry(1, OFFSET_MAX + 2)), Err(FormatError::Invalid("leader epoch entry")));
        assert_eq!(sealed(entry(-1, 20)), Err(FormatError::Invalid("leader epoch entry")));
        assert!(matches!(sealed(entry(1, 20)[..11].to_vec()), Err(FormatError::TooShort { .. })));
    }

    /// Reference model: the same history as a list holding the epoch of every offset.
    #[derive(Clone, Debug, Default)]
    struct Model {
        start: usize,
        epochs: Vec<i32>,
    }

    #[derive(Clone, Debug)]
    enum Operation {
        Append { bump: bool, count: usize },
        Truncate(usize),
        DropBelow(usize),
    }

    fn operation() -> impl Strategy<Value = Operation> {
        prop_oneof![
            3 => (any::<bool>(), 0usize..5).prop_map(|(bump, count)| Operation::Append { bump, count }),
            1 => (0usize..8).prop_map(Operation::Truncate),
            1 => (0usize..4).prop_map(Operation::DropBelow),
        ]
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(256))]
        #[test]
        fn matches_a_per_offset_reference_model(operations in proptest::collection::vec(operation(), 1..40)) {
            let mut model = Model::default();
            let mut epochs = LeaderEpochs::new();
            let mut leader_epoch = 0;
            for operation in operations {
                match operation {
                    Operation::Append { bump, count } => {
                        leader_epoch += i32::from(bump);
                        epochs.assign(leader_epoch, model.epochs.len() as i64).unwrap();
                        model.epochs.extend(std::iter::repeat_n(leader_epoch, count));
                    }
                    // Every truncation is followed by a new epoch, so no offset is written twice in the same epoch.
                    Operation::Truncate(count) => {
                        let end = model.epochs.len().saturating_sub(count).max(model.start);
                        model.epochs.truncate(end);
                        epochs.truncate_to(end as i64);
                        leader_epoch += 1;
                    }
                    Operation::DropBelow(count) => {
                        model.start = (model.start + count).min(model.epochs.len());
                        epochs.drop_below(model.start as i64);
                    }
                }
                for (offset, epoch) in model.epochs.iter().enumerate().skip(model.start) {
                    prop_assert_eq!(epochs.epoch_of(offset as i64), Some(*epoch), "offset {}", offset);
                }
                let ascends = |pair: &[EpochStart]| pair[0].leader_epoch < pair[1].leader_epoch && pair[0].start_offset < pair[1].start_offset;
                prop_assert!(epochs.entries().windows(2).all(ascends));
                prop_assert_eq!(LeaderEpochs::decode(&epochs.encode()), Ok(epochs.clone()));
            }
        }

        /// Two logs share a prefix and are then continued by different leaders.
        #[test]
        fn divergence_offset_equals_the_common_prefix_length(
            common in proptest::collection::vec(1i64..5, 0..4),
            local in proptest::collection::vec(1i64..5, 0..4),
            remote in proptest::collection::vec(1i64..5, 0..4),
        ) {
            let (mut left, mut right) = (LeaderEpochs::new(), LeaderEpochs::new());
            let (mut left_end, mut right_end) = (0, 0);
            for (index, count) in common.iter().enumerate() {
                left.assign(index as i32, left_end).unwrap();
                right.assign(index as i32, left_end).unwrap();
                left_end += count;
            }
            let common_end = left_end;
            right_end += common_end;
            for (index, count) in local.iter().enumerate() {
                left.assign(100 + 2 * index as i32, left_end).unwrap();
                left_end += count;
            }
            for (index, count) in remote.iter().enumerate() {
                right.assign(101 + 2 * index as i32, right_end).unwrap();
                right_end += count;
            }
            let expected = (!common.is_empty()).then_some(common_end);
            prop_assert_eq!(left.divergence_from(left_end, &right, right_end), expected);
        }
    }
}

//! Decides what a follower must do with its log before the leader can send it batches. The leader calls `continuation` when a
//! follower asks to copy a partition with an `Open` message. This module does no I/O.
//!
//! After a failover, a follower may hold records that the new leader never had. As in Kafka, that is found by comparing the two
//! *epoch histories*, which list the offset at which each leader epoch starts. Say the leader has epoch 1 from offset 0 and epoch
//! 3 from 7. The follower has epoch 1 from 0 and epoch 2 from 4, and ends at 9. They share only epoch 1, which the follower has
//! up to 4. So the follower must truncate to 4.
//!
//! Compaction adds a case. Say a follower ends at 6 and has a value of key `a`. The tombstone of `a` was at 6, and the leader has
//! removed it. If the follower just continued, it would keep `a` for ever. So it must *rebuild*: empty its log and copy it again.

use super::frame::Open;
use crate::storage::log::leader_epochs::LeaderEpochs;
use crate::storage::types::Offset;

pub struct LeaderLog<'a> {
    pub epochs: &'a LeaderEpochs,
    pub log_start: Offset,
    /// Includes batches that are not durable yet, because followers are sent those too.
    pub log_end: Offset,
    /// Compaction may have removed tombstones and transaction markers below this offset.
    pub purged_below: Offset,
    /// Whether this leader has kept the tombstones and markers that the follower's log still needs.
    pub has_counted_follower: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Continuation {
    /// The follower's log matches the leader's up to its end.
    Stream,
    /// The logs match only below this offset.
    Truncate(Offset),
    /// The leader's log does not continue the follower's. The follower empties its log, and starts again with the batch that
    /// contains this offset.
    Reset(Offset),
    /// Like `Reset`, but because the follower has missed tombstones or abort markers that the leader no longer has.
    Rebuild(Offset),
}

#[must_use]
pub fn continuation(leader: &LeaderLog<'_>, follower: &Open) -> Continuation {
    let divergence = follower.epochs.divergence_from(follower.log_end.signed(), leader.epochs, leader.log_end.signed());
    let matched = divergence.map(|offset| Offset(offset as u64)).filter(|end| *end >= leader.log_start.max(follower.log_start));
    let is_behind_purge = follower.log_end < leader.purged_below && follower.epochs.latest().is_some();
    match matched {
        // A log that needs both is truncated first, and rebuilt after its next `Open`. A truncation saves a copy of the records
        // that may have been acknowledged, and the rebuild then drops only records that the leader has.
        Some(end) if end < follower.log_end => Continuation::Truncate(end),
        Some(_) if is_behind_purge && !leader.has_counted_follower => Continuation::Rebuild(restart_offset(leader, follower)),
        Some(_) => Continuation::Stream,
        None => {
            let start = restart_offset(leader, follower);
            let is_blank_at_start =
                follower.epochs.latest().is_none() && (follower.log_start, follower.log_end) == (start, start);
            if is_blank_at_start { Continuation::Stream } else { Continuation::Reset(start) }
        }
    }
}

/// The offset at which an emptied follower starts again. That is normally the later of the two log starts.
///
/// The follower's may be later, if the previous leader advanced it and the new one never learned that. The follower keeps it.
/// Otherwise an in-sync replica would go back below the high watermark, and would reuse those offsets if it were elected next.
/// After an unclean election, however, the offsets below that start may hold new records, which the follower needs.
fn restart_offset(leader: &LeaderLog<'_>, follower: &Open) -> Offset {
    if follower.predates_unclean_election || follower.log_start > leader.log_end {
        leader.log_start
    } else {
        leader.log_start.max(follower.log_start)
    }
}

#[cfg(test)]
mod tests {
    use super::Continuation::{Rebuild, Reset, Stream, Truncate};
    use super::*;
    use crate::replication::frame::{FollowerTerms, SessionId};
    use crate::storage::types::PartitionId;

    /// A log's start, end and epoch history.
    type Log<'a> = (u64, u64, &'a [(i32, i64)]);

    fn history(entries: &[(i32, i64)]) -> LeaderEpochs {
        let mut epochs = LeaderEpochs::new();
        entries.iter().for_each(|(leader_epoch, start)| assert!(epochs.assign(*leader_epoch, *start).unwrap()));
        epochs
    }

    fn decide(leader: Log<'_>, follower: Log<'_>, predates_unclean_election: bool) -> Continuation {
        decide_after_purge(leader, follower, predates_unclean_election, (0, false))
    }

    fn decide_after_purge(
        leader: Log<'_>,
        follower: Log<'_>,
        predates_unclean_election: bool,
        purge: (u64, bool),
    ) -> Continuation {
        let open = Open {
            session: SessionId(1),
            partition: PartitionId::default(),
            leader_epoch: 9,
            log_start: Offset(follower.0),
            log_end: Offset(follower.1),
            epochs: history(follower.2),
            predates_unclean_election,
            terms: FollowerTerms { batch_size_max: 1 << 20, is_buffered: false, is_paused: false },
        };
        let (log_start, log_end) = (Offset(leader.0), Offset(leader.1));
        let (purged_below, has_counted_follower) = (Offset(purge.0), purge.1);
        continuation(&LeaderLog { epochs: &history(leader.2), log_start, log_end, purged_below, has_counted_follower }, &open)
    }

    #[test]
    fn a_log_that_ends_below_removed_tombstones_is_rebuilt_unless_this_leader_filled_it() {
        let leader: Log<'_> = (0, 20, &[(1, 0)]);
        assert_eq!(decide_after_purge(leader, (0, 6, &[(1, 0)]), false, (7, false)), Rebuild(Offset(0)));
        assert_eq!(decide_after_purge(leader, (0, 6, &[(1, 0)]), false, (7, true)), Stream);
        assert_eq!(decide_after_purge(leader, (0, 6, &[(1, 0), (2, 4)]), false, (7, false)), Truncate(Offset(4)));
        assert_eq!(decide_after_purge(leader, (0, 7, &[(1, 0)]), false, (7, false)), Stream);
        assert_eq!(decide_after_purge(leader, (0, 0, &[]), false, (7, false)), Stream);
    }

    #[test]
    fn a_prefix_of_the_leaders_log_is_streamed_to() {
        assert_eq!(decide((0, 0, &[]), (0, 0, &[]), false), Stream);
        assert_eq!(decide((0, 9, &[(1, 0)]), (0, 0, &[]), false), Stream);
        assert_eq!(decide((4, 9, &[(1, 4), (3, 6)]), (0, 4, &[(1, 0)]), false), Stream);
    }

    #[test]
    fn a_diverged_log_is_truncated_to_the_end_of_the_last_shared_epoch() {
        assert_eq!(decide((0, 5, &[(1, 0)]), (0, 8, &[(1, 0)]), false), Truncate(Offset(5)));
        assert_eq!(decide((0, 20, &[(1, 0), (3, 7)]), (0, 9, &[(1, 0), (2, 4)]), false), Truncate(Offset(4)));
    }

    #[test]
    fn a_log_that_matches_nothing_the_leader_retains_is_reset() {
        assert_eq!(decide((0, 3, &[(2, 0)]), (0, 5, &[(1, 0)]), false), Reset(Offset(0)));
        assert_eq!(decide((6, 9, &[(1, 6)]), (0, 4, &[(1, 0)]), false), Reset(Offset(6)));
        assert_eq!(decide((6, 9, &[(1, 6)]), (0, 0, &[]), false), Reset(Offset(6)));
    }

    #[test]
    fn a_reset_keeps_the_followers_log_start_unless_an_unclean_election_reused_offsets() {
        let (leader, follower): (Log<'_>, Log<'_>) = ((0, 12, &[(1, 0), (3, 7)]), (7, 10, &[(2, 7)]));
        assert_eq!(decide(leader, follower, false), Reset(Offset(7)));
        assert_eq!(decide(leader, follower, true), Reset(Offset(0)));
    }
}

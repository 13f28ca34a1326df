//! Decides how a follower's log continues into the leader's, from the two epoch histories. This module does no I/O.

use super::frame::Open;
use crate::storage::log::leader_epochs::LeaderEpochs;
use crate::storage::types::Offset;

pub struct LeaderLog<'a> {
    pub epochs: &'a LeaderEpochs,
    pub log_start: Offset,
    /// Includes batches that are not durable yet, because followers are sent those too.
    pub log_end: Offset,
    /// Tombstones and markers may be missing below this offset.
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
    /// The follower has nothing that the leader's log continues. It starts again with the batch that contains this offset.
    Reset(Offset),
    /// A reset of a follower whose records may have been deleted or aborted by batches that the leader no longer has.
    Rebuild(Offset),
}

#[must_use]
pub fn continuation(leader: &LeaderLog<'_>, follower: &Open) -> Continuation {
    let divergence = follower.epochs.divergence_from(follower.log_end.signed(), leader.epochs, leader.log_end.signed());
    let matched = divergence.map(|offset| Offset(offset as u64)).filter(|end| *end >= leader.log_start.max(follower.log_start));
    let is_behind_purge = follower.log_end < leader.purged_below && follower.epochs.latest().is_some();
    match matched {
        // This comes before a rebuild, so that a rebuild drops only records that the leader has.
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

/// A follower may have applied a log start that the new leader never learned. It keeps that start. Otherwise an in-sync
/// replica would go back below the high watermark, and would reuse those offsets if it were elected next. After an unclean
/// election the offsets below that start may hold new records, which the follower needs.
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

//! The state of a replica while it follows one leader in one leader epoch: the offsets that the leader has sent, and whether the
//! two logs are known to match. `Replica` (mod.rs) derives the follower's high watermark and log start from it, and replaces it
//! when the role changes.

use super::NodeId;
use crate::storage::types::Offset;

pub struct Follower {
    pub leader: NodeId,
    pub leader_high_watermark: Offset,
    /// The offset below which, according to the leader, every replica holds the log. Compaction removes tombstones only below it.
    pub held_by_all: Offset,
    /// The leader has accepted this log as a prefix of its own.
    pub is_prefix: bool,
    /// Set if this compacted log must be dropped and copied again, because it may have missed a tombstone (durability.md rule
    /// 41). It is the offset up to which this log matches the leader's.
    pub rebuild_matches: Option<Offset>,
    leader_log_start: Offset,
    /// The leader's high watermark when it first reported `leader_log_start`.
    log_start_needs: Offset,
}

impl Follower {
    pub fn new(leader: NodeId) -> Self {
        Self {
            leader,
            leader_high_watermark: Offset(0),
            held_by_all: Offset(0),
            is_prefix: false,
            rebuild_matches: None,
            leader_log_start: Offset(0),
            log_start_needs: Offset(0),
        }
    }

    pub fn on_offsets(&mut self, high_watermark: Offset, log_start: Offset) {
        self.is_prefix = true;
        self.leader_high_watermark = self.leader_high_watermark.max(high_watermark);
        if log_start > self.leader_log_start {
            (self.leader_log_start, self.log_start_needs) = (log_start, high_watermark.max(log_start));
        }
    }

    /// The leader's log start, once this replica's high watermark has reached the one that came with it. Say a coordinator has
    /// its state at offsets 0 to 99, writes it again at 100 to 109, and advances the log start to 100. A follower that applied
    /// that start before it held 100 to 109 would have neither copy.
    pub fn log_start_at(&self, high_watermark: Offset) -> Option<Offset> {
        (high_watermark >= self.log_start_needs).then_some(self.leader_log_start)
    }
}

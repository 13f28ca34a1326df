//! What a leader knows about its followers in one leader epoch, and the changes to the in-sync replicas (ISR) that it proposes.
//!
//! Only the controller changes the ISR. While a proposal is pending the leader cannot tell which set is in force, so the high
//! watermark waits for the members of both (KIP-497): an addition counts at once, and a removal only when it is committed.
//!
//! A replica that the controller takes out of the ISR stays a *candidate*: it may still be elected, so it must have every
//! committed record. Say the ISR shrinks from A, B and C to A and B. The leader A may commit nothing while C is a candidate. So
//! once it has a record to commit, it proposes the ISR of A and B again, and the controller drops C when it accepts. A partition
//! that is idle, or whose leader is dead, keeps all its candidates (decision 0127). The ELR (eligible leader replicas, KIP-966)
//! lists the candidates that are known to have every committed record.
//!
//! A follower's *session* is its current stream of this partition's batches. A follower is *stalled* if it has made no progress
//! in any partition while another follower was ahead (`stalls.rs`).

use super::held_acks::HeldAcks;
use super::{NodeId, Peers, RoleAssignment};
use crate::storage::types::{Ack, Acks, Offset};

/// The default for how long a follower may stay behind before it is proposed for removal from the ISR.
pub const LAG_MAX_MS: u64 = 5000;
/// A proposal has no response, so it is repeated at this interval until the partition epoch rises.
pub const PROPOSAL_REPEAT_MS: u64 = 500;

/// A stalled follower leaves all partitions that were written this recently at once, so that they share a metadata change.
const RECENT_APPEND_MS: u64 = 5000;

/// The log end that a follower has to reach, and the time at which the log ended there. Under steady appends a follower never
/// reaches the current end, so it keeps up if it reaches each such target in time.
#[derive(Clone, Copy)]
struct Target {
    end: Offset,
    since_ms: u64,
}

struct Progress {
    node: NodeId,
    /// The durable end that the follower reported in its current session, and the broker epoch of that session.
    end: Option<Offset>,
    broker_epoch: u64,
    /// The durable end that the follower last reported in this leader epoch, in any session.
    last_end: Option<Offset>,
    /// The log start that the follower last reported.
    log_start: Offset,
    /// `None` while the follower is known to be at the log end.
    target: Option<Target>,
    is_in_isr: bool,
    is_in_elr: bool,
    /// The pending proposal adds the follower.
    is_joining: bool,
}

impl Progress {
    fn is_lagging(&self, lag_max_ms: u64, now_ms: u64) -> bool {
        self.target.is_some_and(|target| now_ms >= target.since_ms + lag_max_ms)
    }
}

struct Proposal {
    isr: Vec<(NodeId, u64)>,
    sent_ms: u64,
}

pub struct Leader {
    node: NodeId,
    /// The log end at the election. Earlier leaders may have committed anything below it.
    pub epoch_start: Offset,
    log_end: Offset,
    appended_ms: Option<u64>,
    min_in_sync_replicas: usize,
    lag_max_ms: u64,
    /// The controller may elect a replica that is not in the ISR.
    has_other_candidates: bool,
    followers: Vec<Progress>,
    proposal: Option<Proposal>,
    pub held: HeldAcks,
}

impl Leader {
    /// Call `update` next.
    pub fn new(node: NodeId, epoch_start: Offset, lag_max_ms: u64) -> Self {
        Self {
            node,
            epoch_start,
            log_end: epoch_start,
            appended_ms: None,
            min_in_sync_replicas: 1,
            lag_max_ms,
            has_other_candidates: false,
            followers: Vec::new(),
            proposal: None,
            held: HeldAcks::default(),
        }
    }

    /// Applies the committed replicas and ISR. A new partition epoch settles the pending proposal, because the controller
    /// rejects every copy of it from then on.
    pub fn update(&mut self, assignment: &RoleAssignment, is_new_partition_epoch: bool, log_end: Offset, now_ms: u64) {
        self.min_in_sync_replicas = assignment.min_in_sync_replicas;
        self.has_other_candidates = !assignment.elr.is_empty() || !assignment.last_known_elr.is_empty();
        self.followers.retain(|follower| assignment.replicas.contains(&follower.node));
        for &node in &assignment.replicas {
            if node != self.node && self.follower(node).is_none() {
                let target = Some(Target { end: log_end, since_ms: now_ms });
                self.followers.push(Progress {
                    node,
                    end: None,
                    broker_epoch: 0,
                    last_end: None,
                    log_start: Offset(0),
                    target,
                    is_in_isr: false,
                    is_in_elr: false,
                    is_joining: false,
                });
            }
        }
        if is_new_partition_epoch {
            self.proposal = None;
        }
        for follower in &mut self.followers {
            follower.is_in_isr = assignment.isr.contains(&follower.node);
            follower.is_in_elr = assignment.elr.contains(&follower.node);
            follower.is_joining &= self.proposal.is_some();
        }
    }

    /// Moves the start of the epoch to the end of a truncation that was running at the election. Nothing was appended since.
    pub fn restart_epoch_at(&mut self, log_end: Offset, now_ms: u64) {
        assert!(self.log_end == self.epoch_start, "a leader must not append during a truncation");
        (self.epoch_start, self.log_end) = (log_end, log_end);
        self.followers.iter_mut().for_each(|follower| follower.target = Some(Target { end: log_end, since_ms: now_ms }));
    }

    fn follower(&mut self, node: NodeId) -> Option<&mut Progress> {
        self.followers.iter_mut().find(|follower| follower.node == node)
    }

    pub fn followers(&self) -> impl Iterator<Item = (NodeId, Option<Offset>)> + '_ {
        self.followers.iter().map(|follower| (follower.node, follower.end))
    }

    pub fn last_end_of(&self, node: NodeId) -> Option<Offset> {
        self.followers.iter().find(|follower| follower.node == node)?.last_end
    }

    pub fn waits_for(&self, node: NodeId) -> bool {
        self.followers.iter().any(|follower| follower.node == node && (follower.is_in_isr || follower.is_joining))
    }

    pub fn is_electable(&self, node: NodeId) -> bool {
        self.waits_for(node) || self.followers.iter().any(|follower| follower.node == node && follower.is_in_elr)
    }

    pub fn isr_count(&self) -> usize {
        1 + self.followers.iter().filter(|follower| follower.is_in_isr).count()
    }

    pub fn is_under_min_isr(&self) -> bool {
        self.isr_count() < self.min_in_sync_replicas
    }

    pub fn needs_timer(&self) -> bool {
        let is_behind = |follower: &Progress| follower.is_in_isr && follower.target.is_some();
        self.proposal.is_some() || self.held.count() > 0 || self.followers.iter().any(is_behind)
    }

    /// The offset below which every replica that may be in the ISR is durable. `None` if one of them has not reported. Also
    /// `None` below the minimum ISR (KIP-966), and while there are other candidates, so that they keep every committed record.
    pub fn committed_end(&self, durable_end: Offset) -> Option<Offset> {
        if self.is_under_min_isr() || self.has_other_candidates {
            return None;
        }
        let mut counted = self.followers.iter().filter(|follower| follower.is_in_isr || follower.is_joining);
        counted.try_fold(durable_end, |lowest, follower| Some(lowest.min(follower.end?)))
    }

    /// The connected in-sync followers that lack records which are durable both here and on another follower.
    pub fn trailing(&self, durable_end: Offset) -> impl Iterator<Item = NodeId> + '_ {
        let ahead = self.followers.iter().filter_map(|follower| follower.end).max().min(Some(durable_end));
        let trails = move |follower: &&Progress| follower.is_in_isr && follower.end.is_some() && follower.end < ahead;
        self.followers.iter().filter(trails).map(|follower| follower.node)
    }

    pub fn on_append(&mut self, log_end: Offset, now_ms: u64) {
        assert!(self.log_end < log_end, "a leader's log only grows during its epoch");
        (self.log_end, self.appended_ms) = (log_end, Some(now_ms));
        for follower in &mut self.followers {
            follower.target.get_or_insert(Target { end: log_end, since_ms: now_ms });
        }
    }

    pub fn on_progress(&mut self, (node, broker_epoch): (NodeId, u64), end: Offset, log_end: Offset, now_ms: u64) {
        assert!(end <= log_end, "a report above the log end must have been ignored earlier");
        let Some(follower) = self.follower(node) else { return };
        (follower.end, follower.last_end, follower.broker_epoch) = (Some(end), Some(end), broker_epoch);
        if follower.target.is_none_or(|target| end >= target.end) {
            follower.target = (end < log_end).then_some(Target { end: log_end, since_ms: now_ms });
        }
    }

    /// Holds an acknowledgement for twice the time after which a follower that does not keep up leaves the ISR.
    pub fn hold(&mut self, ack: Ack, now_ms: u64) {
        assert!(ack.acks == Acks::All, "only acks=all waits for the followers");
        self.held.hold(ack, now_ms + 2 * self.lag_max_ms);
    }

    /// Restarts the lag of the in-sync followers that have all that is durable here. They delay no commit, and a stall of all
    /// disks must not leave this replica as the only one in sync.
    pub fn excuse_followers_at(&mut self, durable_end: Offset, now_ms: u64) {
        for follower in self.followers.iter_mut().filter(|follower| follower.is_in_isr && follower.end >= Some(durable_end)) {
            follower.target.iter_mut().for_each(|target| target.since_ms = now_ms);
        }
    }

    pub fn on_log_start(&mut self, node: NodeId, log_start: Offset) {
        self.follower(node).into_iter().for_each(|follower| follower.log_start = log_start);
    }

    /// The log starts of the followers that may be in the ISR.
    pub fn log_starts(&self) -> impl Iterator<Item = Offset> + '_ {
        self.followers.iter().filter(|follower| follower.is_joining || follower.is_in_isr).map(|follower| follower.log_start)
    }

    pub fn on_lost(&mut self, node: NodeId, log_end: Offset, now_ms: u64) {
        let Some(follower) = self.follower(node) else { return };
        follower.end = None;
        follower.target.get_or_insert(Target { end: log_end, since_ms: now_ms });
    }

    /// Returns the proposed ISR if a new or repeated proposal is due. At most one proposal is pending.
    pub fn propose(
        &mut self,
        high_watermark: Offset,
        Peers { active, stalls }: &Peers,
        may_remove: bool,
        now_ms: u64,
    ) -> Option<Vec<(NodeId, u64)>> {
        if let Some(proposal) = &mut self.proposal {
            let is_due = now_ms >= proposal.sent_ms + PROPOSAL_REPEAT_MS;
            return is_due.then(|| {
                proposal.sent_ms = now_ms;
                proposal.isr.clone()
            });
        }
        // A new leader's high watermark may be too low, so a follower needs the start of the epoch as well.
        let needed = high_watermark.max(self.epoch_start);
        let lag_max_ms = self.lag_max_ms;
        let keeps_up = |follower: &&Progress| {
            follower.is_in_isr
                && follower.end.is_some()
                && !stalls.is_stalled(follower.node)
                && !follower.is_lagging(lag_max_ms, now_ms)
        };
        let (working_count, replicas_count) = (1 + self.followers.iter().filter(keeps_up).count(), 1 + self.followers.len());
        // A stalled follower is removed early, or kept out for a while after its stall, only if the replicas that keep up are a
        // majority and satisfy `min.insync.replicas`.
        let can_spare = working_count >= self.min_in_sync_replicas && 2 * working_count > replicas_count;
        let is_busy = self.appended_ms.is_some_and(|appended_ms| now_ms < appended_ms + RECENT_APPEND_MS);
        let belongs = |follower: &Progress| match follower.is_in_isr {
            true if can_spare && is_busy && stalls.is_stalled(follower.node) => false,
            false if can_spare && stalls.is_kept_out(follower.node) => false,
            true => !(may_remove && follower.is_lagging(lag_max_ms, now_ms)),
            false => {
                let is_active = || active.contains(&(follower.node, follower.broker_epoch));
                follower.end >= Some(needed) && !follower.is_lagging(lag_max_ms, now_ms) && is_active()
            }
        };
        // There are records to commit, and only candidates outside the ISR prevent it. Even an unchanged ISR is then proposed.
        let is_held_back = self.has_other_candidates && !self.is_under_min_isr() && high_watermark < self.log_end;
        if !is_held_back && self.followers.iter().all(|follower| belongs(follower) == follower.is_in_isr) {
            return None;
        }
        debug_assert!(self.followers.iter().all(|follower| !follower.is_joining), "only a pending proposal adds followers");
        let mut isr = vec![(self.node, 0)];
        for follower in self.followers.iter_mut().filter(|follower| belongs(follower)) {
            follower.is_joining = !follower.is_in_isr;
            isr.push((follower.node, if follower.is_joining { follower.broker_epoch } else { 0 }));
        }
        self.proposal = Some(Proposal { isr: isr.clone(), sent_ms: now_ms });
        Some(isr)
    }
}

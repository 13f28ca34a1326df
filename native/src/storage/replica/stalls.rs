//! Finds the followers that have stopped, for example on a hung disk (decision 0177). Every `acks=all` write waits for such a
//! follower until it leaves the in-sync replicas (ISR), which by the ordinary lag limit takes 5 s by default. The leader
//! (`leader.rs`) can remove a stalled one much sooner, if the ISR can spare it.
//!
//! A node is stalled once it has trailed another follower in some partition for the stall limit, without progress in any. A node
//! that is only overloaded keeps making progress, so it stays in sync and slows the producers down.
//!
//! ```text
//!   Moving ──trails──► Trailing ──limit──► Stalled ──progress──► Moving, but kept out of the ISR for a backoff
//!      ▲──────progress────┘
//! ```

use super::NodeId;

/// The backoff doubles while stalls repeat, because each return of a slow disk delays records again.
const BACKOFF_FIRST_MS: u64 = 1000;
const BACKOFF_MAX_MS: u64 = 16_000;
/// A stall counts as a repeat if it comes within this time after the backoff.
const REPEAT_MS: u64 = 2000;
/// A node is checked twice before it counts as stalled, at least this far apart. In between, this thread reads the followers'
/// reports that arrived while it was busy.
const RECHECK_MS: u64 = 5;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Pace {
    Moving,
    Trailing { partition: u32, due_ms: u64, is_recheck: bool },
    Stalled { partition: u32 },
}

struct Watched {
    node: NodeId,
    pace: Pace,
    backoff_ms: u64,
    backoff_end_ms: u64,
    is_backing_off: bool,
}

impl Watched {
    fn is_stalled(&self) -> bool {
        matches!(self.pace, Pace::Stalled { .. })
    }

    fn resume(&mut self, now_ms: u64) {
        if self.is_stalled() {
            (self.backoff_end_ms, self.is_backing_off) = (now_ms + self.backoff_ms, true);
        }
        self.pace = Pace::Moving;
    }
}

/// The followers of all partitions that one shard leads.
#[derive(Default)]
pub struct Stalls(Vec<Watched>);

impl Stalls {
    pub fn on_trailing(&mut self, node: NodeId, partition: u32, due_ms: u64) {
        let pace = Pace::Trailing { partition, due_ms, is_recheck: false };
        match self.0.iter_mut().find(|watched| watched.node == node) {
            Some(watched) if watched.pace == Pace::Moving => watched.pace = pace,
            Some(_) => {}
            None => self.0.push(Watched { node, pace, backoff_ms: 0, backoff_end_ms: 0, is_backing_off: false }),
        }
    }

    pub fn on_progress(&mut self, node: NodeId, now_ms: u64) {
        self.0.iter_mut().filter(|watched| watched.node == node).for_each(|watched| watched.resume(now_ms));
    }

    /// Call this when the shard stops leading a partition. A node that stalled in it no longer counts as stalled, because it may
    /// have no other partition in which to show progress.
    pub fn on_role_ended(&mut self, partition: u32, now_ms: u64) {
        self.0
            .iter_mut()
            .filter(|watched| watched.pace == Pace::Stalled { partition })
            .for_each(|watched| watched.resume(now_ms));
    }

    #[must_use]
    pub fn is_stalled(&self, node: NodeId) -> bool {
        self.0.iter().any(|watched| watched.node == node && watched.is_stalled())
    }

    /// Whether the node is stalled or in its backoff. It is then added to an ISR only if too few other replicas keep up.
    #[must_use]
    pub fn is_kept_out(&self, node: NodeId) -> bool {
        self.0.iter().any(|watched| watched.node == node && (watched.is_backing_off || watched.is_stalled()))
    }

    /// The time at which `check` is due.
    #[must_use]
    pub fn deadline_ms(&self) -> Option<u64> {
        let deadlines = self.0.iter().filter_map(|watched| match watched.pace {
            Pace::Trailing { due_ms, .. } => Some(due_ms),
            _ => watched.is_backing_off.then_some(watched.backoff_end_ms),
        });
        deadlines.min()
    }

    /// Returns true if a node has stalled or may return. `still_trails` tells whether a node trails in a partition.
    pub fn check(&mut self, now_ms: u64, limit_ms: u64, still_trails: impl Fn(NodeId, u32) -> bool) -> bool {
        let mut has_changed = false;
        for watched in &mut self.0 {
            if watched.is_backing_off && now_ms >= watched.backoff_end_ms {
                (watched.is_backing_off, has_changed) = (false, true);
            }
            let Pace::Trailing { partition, due_ms, is_recheck } = watched.pace else { continue };
            let Some(late_ms) = now_ms.checked_sub(due_ms) else { continue };
            watched.pace = if !still_trails(watched.node, partition) {
                Pace::Moving
            } else if is_recheck {
                let is_repeat = now_ms < watched.backoff_end_ms + REPEAT_MS;
                watched.backoff_ms = (2 * watched.backoff_ms * u64::from(is_repeat)).clamp(BACKOFF_FIRST_MS, BACKOFF_MAX_MS);
                has_changed = true;
                Pace::Stalled { partition }
            } else {
                // A late check follows a pause of this thread, which may also have delayed the follower's batches.
                Pace::Trailing { partition, due_ms: now_ms + RECHECK_MS + late_ms.min(limit_ms), is_recheck: true }
            };
        }
        has_changed
    }
}

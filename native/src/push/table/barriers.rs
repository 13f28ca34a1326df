//! Tracks the barriers of a view, which prove that it is current. A *view* is the node's copy in memory of a topic's latest
//! records, from which it serves the clients' *tables*.
//!
//! A view that receives no records may be current, or may be cut off from the leaders. A *barrier* tells the two apart by asking
//! the leaders where their logs end. Say it starts at 12:00:00, and a partition ends at offset 702. Once the view has applied
//! every record below 702, and likewise in the other partitions, it reflects every write that was acknowledged before 12:00:00.
//!
//! A barrier is *started* before TypeScript asks the leaders, *pending* once their ends are known, and *reached* when the view
//! has read that far in all available partitions. If no partition was unavailable, it is also *confirmed*. A table can send its
//! first rows after a reached barrier, but only a confirmed one lets it tell its client that they are current. See "A barrier" in
//! docs/internals/tables.md.

use super::Sequence;
use crate::storage::types::Offset;
use rustc_hash::FxHashMap;

#[derive(Clone, Copy, Default)]
pub struct Barrier {
    /// A view's barriers are numbered from 1. Number 0 means that there has been none.
    pub number: u64,
    pub started_ms: u64,
    /// A view that has reached the barrier has every write from before this time.
    pub current_ms: u64,
    /// Set if the topic is a mirror of another cluster's. The barrier covers the writes at that source from before this time.
    pub source_ms: Option<u64>,
    /// The view's last change when it reached the barrier.
    pub sequence: Sequence,
}

struct Pending {
    barrier: Barrier,
    /// The partitions that have not reached their ends yet.
    ends: FxHashMap<u32, Offset>,
    unavailable: Vec<u32>,
}

#[derive(Default)]
pub struct Barriers {
    started: Barrier,
    is_wanted: bool,
    /// At most two barriers: the oldest and the newest. If each replaced the previous one, a view that lags might reach none.
    pending: Vec<Pending>,
    reached: Barrier,
    confirmed: Barrier,
    unavailable: Vec<u32>,
}

impl Barriers {
    /// The last barrier that was reached, perhaps without some partitions.
    pub fn reached(&self) -> Barrier {
        self.reached
    }

    /// The partitions that `reached` lacks, in ascending order.
    pub fn unavailable(&self) -> &[u32] {
        &self.unavailable
    }

    /// The last barrier that was reached in all partitions.
    pub fn confirmed(&self) -> Barrier {
        self.confirmed
    }

    /// How long ago the view was last known to be current, if it ever was.
    pub fn lag_ms(&self, now_ms: u64) -> Option<u64> {
        (self.confirmed.number > 0).then(|| now_ms.saturating_sub(self.confirmed.current_ms))
    }

    /// The number of the next barrier. A request must wait for that one, because a running barrier could miss a recent write.
    pub fn next_number(&self) -> u64 {
        self.started.number + 1
    }

    /// Asks for the next barrier now, and returns its number.
    pub fn want(&mut self) -> u64 {
        self.is_wanted = true;
        self.next_number()
    }

    pub fn take_wanted(&mut self) -> bool {
        std::mem::take(&mut self.is_wanted)
    }

    pub fn start(&mut self, now_ms: u64) {
        self.is_wanted = false;
        self.started = Barrier { number: self.started.number + 1, started_ms: now_ms, current_ms: now_ms, ..Barrier::default() };
    }

    /// Notes that the barrier that started last proves only that the view was current at an earlier time. Either an open
    /// transaction hides records that were committed since, or the topic is a mirror that lags behind its source.
    pub fn backdate(&mut self, current_ms: u64, source_ms: Option<u64>) {
        (self.started.current_ms, self.started.source_ms) = (current_ms, source_ms);
    }

    /// Makes the barrier that started last pending. `ends` has only the partitions in which the view must still read further.
    pub fn set_ends(&mut self, ends: FxHashMap<u32, Offset>, unavailable: Vec<u32>) {
        self.pending.truncate(1);
        self.pending.push(Pending { barrier: self.started, ends, unavailable });
    }

    /// Called when the view has the latest record of every key below `next` in this partition.
    pub fn on_progress(&mut self, partition: u32, next: Offset) {
        for pending in self.pending.iter_mut().filter(|pending| pending.ends.get(&partition).is_some_and(|end| *end <= next)) {
            pending.ends.remove(&partition);
        }
    }

    /// Marks the newest pending barrier that has no ends left as reached, at the view's change `sequence`. Returns false if there
    /// is none.
    pub fn complete(&mut self, sequence: Sequence) -> bool {
        let Some(last) = self.pending.iter().rposition(|pending| pending.ends.is_empty()) else { return false };
        let Pending { barrier, unavailable, .. } = self.pending.drain(..=last).next_back().expect("one has been reached");
        self.reached = Barrier { sequence, ..barrier };
        self.unavailable = unavailable;
        if self.unavailable.is_empty() {
            self.confirmed = self.reached;
        }
        true
    }

    /// Called when the view has dropped rows, so that earlier barriers no longer prove anything.
    pub fn restart(&mut self) {
        *self = Self { started: self.started, is_wanted: true, ..Self::default() };
    }
}

//! A partition as the cursors of one thread see it.

use super::filter::Selection;
use super::flow::WaitList;
use super::hub::{lock, Hub, Inbox};
use super::matcher::{Matcher, Progress, Recent, SharedMatcher};
use super::payload::Payload;
use super::walk::{has_gaps, Input, Step, Walk};
use super::{CursorId, Ends, FeedId, FeedSpec};
use crate::storage::types::{Offset, PartitionId};
use rustc_hash::{FxHashMap, FxHashSet};
use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::{Arc, Mutex};

const WINDOW_SIZE_MAX: usize = 4 << 20;
const WINDOW_ENTRY_OVERHEAD: usize = 256;
/// Delayed pushes are due at multiples of this, so that those of many partitions share a wake-up and a packet.
const TICK_MS: u64 = 10;

pub struct Feed {
    pub partition: PartitionId,
    pub is_committed: bool,
    pub ends: Ends,
    /// The cursors that wait for the feed to advance, or for its read.
    pub waiting: WaitList,
    /// The offset at which TypeScript is reading the log for this feed, if it is.
    pub read_from: Option<Offset>,
    pub is_queued: bool,
    /// The end of the newest batch that was pushed.
    pub published_end: Offset,
    pub membership: Option<Membership>,
}

impl Feed {
    pub fn new(id: FeedId, spec: FeedSpec, hub: &Arc<Hub>, inbox: &Arc<Inbox>) -> Self {
        let FeedSpec { partition, leader_epoch, is_committed, ends, matcher } = spec;
        let end = ends.visible(is_committed);
        let membership = matcher.map(|spec| {
            let create = || SharedMatcher::new(hub, &spec.topic_name, ends, end, leader_epoch);
            let matcher = lock(&hub.matchers).get_or_create(&spec.name, create);
            matcher.with(|matcher| matcher.raise_epoch(leader_epoch));
            let member = matcher.with(|matcher| matcher.add_member(Arc::clone(inbox), id, spec.has_partition));
            Membership { matcher, member, name: spec.name, audiences: FxHashMap::default(), walk: None, recent: None }
        });
        let waiting = WaitList::default();
        Self { partition, is_committed, ends, waiting, read_from: None, is_queued: false, published_end: end, membership }
    }

    /// The offset up to which its cursors may read.
    pub fn end(&self) -> Offset {
        self.ends.visible(self.is_committed)
    }

    pub fn membership(&mut self) -> &mut Membership {
        self.membership.as_mut().expect("the feed is filtered")
    }
}

/// This thread's side of an audience.
pub struct Audience {
    pub cursors: FxHashSet<CursorId>,
    interval_ms: u64,
    /// The earliest time for the next push.
    earliest_ms: u64,
    /// When the pending push is due, if it has to wait.
    pub due_ms: Option<u64>,
}

impl Audience {
    /// Returns the time for the push of new matches, or `None` if they need not wait.
    pub fn schedule(&mut self, now_ms: u64) -> Option<u64> {
        if self.due_ms.is_none() {
            let due_ms = self.earliest_ms.max(now_ms);
            self.earliest_ms = due_ms + self.interval_ms;
            self.due_ms = (due_ms > now_ms).then(|| due_ms.next_multiple_of(TICK_MS));
        }
        self.due_ms
    }
}

/// What the driver of a matcher must do next.
#[derive(PartialEq, Eq)]
pub enum Driving {
    Wait,
    Continue,
    Read,
}

/// A filtered feed's part in the matcher that all threads share.
pub struct Membership {
    pub matcher: Arc<SharedMatcher>,
    pub member: u64,
    name: String,
    /// By selection.
    pub audiences: FxHashMap<u64, Audience>,
    /// The batches that this thread has begun to match. They are a copy, because no ring memory stays leased between runs.
    walk: Option<(Walk, Arc<Vec<u8>>)>,
    /// Set while many tables start on this feed. Those that are not far behind then need no read of their own.
    pub recent: Option<Arc<Mutex<Recent>>>,
}

impl Membership {
    /// The caller holds the lock, and has checked that the cursor has everything below the matcher's offset.
    pub fn join(&mut self, matcher: &mut Matcher, cursor: CursorId, selection: &Arc<Selection>, client: u64, now_ms: u64) {
        let audience = self.audiences.entry(selection.id).or_insert_with(|| {
            matcher.add_audience(self.member, selection, client);
            // The first cursor has just received its catch-up, which counts as a push.
            let interval_ms = selection.interval_ms;
            Audience { cursors: FxHashSet::default(), interval_ms, earliest_ms: now_ms + interval_ms, due_ms: None }
        });
        audience.cursors.insert(cursor);
    }

    /// Returns the audience's position, the cursor's share of its unpaid cost, and the audience itself if this was its last
    /// cursor.
    pub fn leave(&mut self, cursor: CursorId, selection: u64) -> (Progress, usize, Option<Audience>) {
        let cursors = &mut self.audiences.get_mut(&selection).expect("the cursor has joined").cursors;
        let count = cursors.len();
        cursors.remove(&cursor);
        self.matcher.with(|matcher| {
            let (position, cost) = (matcher.progress().at(matcher.position_of(selection)), matcher.take_cost(selection, count));
            if count > 1 {
                return (position, cost, None);
            }
            matcher.remove_audience(selection);
            (position, cost, self.audiences.remove(&selection))
        })
    }

    /// Matches records below `end` until `budget` is spent. `read` finds the batches at an offset in memory.
    pub fn drive(
        &mut self,
        matcher: &mut Matcher,
        end: Offset,
        budget: &mut usize,
        read: impl FnOnce(Offset) -> Option<Rc<Payload>>,
    ) -> Driving {
        if !matcher.needs_records() {
            matcher.skip_to(end);
        }
        let next = matcher.progress().next;
        let (mut walk, batches) = match self.walk.take() {
            _ if next >= end => return Driving::Wait,
            Some(begun) => begun,
            None => {
                let Some(payload) = read(next) else { return Driving::Read };
                let batches = Arc::new(payload.to_vec());
                matcher.add_recent(&batches);
                (matcher.start_walk(payload.next, payload.leader_epoch, has_gaps(&batches, next)), batches)
            }
        };
        match matcher.follow(&mut walk, Input { batches: &batches, decompressed: None }, budget) {
            Step::Paused => self.walk = Some((walk, batches)),
            Step::Done if walk.next() >= end => return Driving::Wait,
            Step::Done if walk.next() > next => {}
            Step::Done | Step::Decompress(_) | Step::Damaged(_) => return Driving::Read,
        }
        Driving::Continue
    }

    /// Ends the matcher for all threads. The next feed of the partition gets a new one.
    pub fn set_broken(&self, hub: &Hub) {
        if self.matcher.with(Matcher::set_broken) {
            lock(&hub.matchers).remove(&self.name);
        }
    }
}

impl Drop for Membership {
    fn drop(&mut self) {
        self.matcher.with(|matcher| {
            self.audiences.keys().for_each(|selection| matcher.remove_audience(*selection));
            matcher.remove_member(self.member);
        });
    }
}

/// The newest batches that have come from other nodes or from reads, by the feed and the offset that they follow.
#[derive(Default)]
pub struct RecentPayloads {
    payloads: FxHashMap<(FeedId, Offset), Rc<Payload>>,
    /// Oldest first, each with its size.
    order: VecDeque<((FeedId, Offset), usize)>,
    size: usize,
}

impl RecentPayloads {
    pub fn get(&self, feed: FeedId, from: Offset) -> Option<Rc<Payload>> {
        self.payloads.get(&(feed, from)).cloned()
    }

    pub fn insert(&mut self, feed: FeedId, from: Offset, payload: Payload) {
        let size = payload.size + WINDOW_ENTRY_OVERHEAD;
        self.size += size;
        while self.size > WINDOW_SIZE_MAX {
            let Some((key, size)) = self.order.pop_front() else { break };
            self.payloads.remove(&key);
            self.size -= size;
        }
        self.order.push_back(((feed, from), size));
        self.payloads.insert((feed, from), Rc::new(payload));
    }
}

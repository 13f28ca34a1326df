//! A *feed* is a partition as one thread's WebSocket subscribers see it. It holds the offsets up to which they may read, and the
//! *cursors* (one for each subscription) that wait for more. A thousand subscribers therefore need only one watch on the log.
//!
//! A feed's batches go to one of three places:
//!
//! - Cursors without a filter send them as they are.
//! - For cursors with filters, the partition's *matcher* decodes each record once for all threads (`matcher.rs`). `Membership` is
//!   this feed's link to it, and groups the cursors that have caught up into *audiences*, one for each filter (*selection*).
//! - A `ViewWriter` applies them to a *view*, the latest record of each key in memory (`table/`).
//!
//! Only one thread passes the log to a matcher, and is called its *driver*. It does so in steps of bounded cost, as the feed of a
//! view does. `RecentPayloads`, the *window*, caches the batches that came from another node or from a read of the log.

use super::filter::Selection;
use super::flow::WaitList;
use super::hub::{Hub, Inbox, Source};
use super::matcher::{Matcher, Progress, SharedMatcher};
use super::payload::Payload;
use super::table::ViewWriter;
use super::walk::{Input, Step, Walk};
use super::{CursorId, Ends, FeedId, FeedSpec, Sink};
use crate::io::lock;
use crate::storage::types::{Offset, PartitionId};
use rustc_hash::{FxHashMap, FxHashSet};
use std::collections::VecDeque;
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;

const WINDOW_SIZE_MAX: usize = 4 << 20;
const WINDOW_ENTRY_OVERHEAD: usize = 256;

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
    /// Set if the feed has no cursors, and keeps a view current instead.
    pub view_writer: Option<(ViewWriter, Option<Begun>)>,
}

impl Feed {
    pub fn new(id: FeedId, spec: FeedSpec, hub: &Arc<Hub>, inbox: &Arc<Inbox>, view_writer: Option<ViewWriter>) -> Self {
        let FeedSpec { partition, leader_epoch, is_committed, ends, sink } = spec;
        let end = ends.visible(is_committed);
        let matcher = if let Sink::Matcher(spec) = sink { Some(spec) } else { None };
        let membership = matcher.map(|spec| {
            let create = || SharedMatcher::new(hub, &spec.topic_name, ends, end, leader_epoch);
            let matcher = lock(&hub.matchers).get_or_create(&spec.name, create);
            matcher.with(|matcher| matcher.raise_epoch(leader_epoch));
            let member = hub.new_id();
            matcher.with(|matcher| matcher.members().add(member, Arc::clone(inbox), Source::Feed(id), spec.has_partition));
            Membership { matcher, member, name: spec.name, audiences: FxHashMap::default(), walk: None }
        });
        let (waiting, view_writer) = (WaitList::default(), view_writer.map(|view_writer| (view_writer, None)));
        Self {
            partition,
            is_committed,
            ends,
            waiting,
            read_from: None,
            is_queued: false,
            published_end: end,
            membership,
            view_writer,
        }
    }

    /// The offset up to which its cursors may read.
    pub fn end(&self) -> Offset {
        self.ends.visible(self.is_committed)
    }

    pub fn membership(&mut self) -> &mut Membership {
        self.membership.as_mut().expect("the feed is filtered")
    }
}

/// A paused iteration over some batches' records, and a copy of those batches. The originals are in the log's circular buffer,
/// which may be overwritten before the iteration continues.
pub type Begun = (Walk, Arc<Vec<u8>>);

/// What the driver of a matcher or a view must do next.
#[derive(PartialEq, Eq)]
pub enum Driving {
    Wait,
    Continue,
    Read,
}

impl Driving {
    /// Decides how to continue after one step of a walk over batches. `range` is the offsets that were left before the step. A
    /// walk that has only paused is kept in `begun`.
    pub fn after(step: Step, walked: Begun, range: Range<Offset>, begun: &mut Option<Begun>) -> Self {
        match step {
            Step::Paused => *begun = Some(walked),
            Step::Done if walked.0.next() >= range.end => return Self::Wait,
            Step::Done if walked.0.next() > range.start => {}
            Step::Done | Step::Decompress(_) | Step::Damaged(_) => return Self::Read,
        }
        Self::Continue
    }
}

/// A filtered feed's part in the matcher that all threads share.
pub struct Membership {
    pub matcher: Arc<SharedMatcher>,
    pub member: u64,
    name: String,
    /// This thread's live cursors, by selection.
    pub audiences: FxHashMap<u64, FxHashSet<CursorId>>,
    walk: Option<Begun>,
}

impl Membership {
    /// Adds a cursor to the audience of its selection. The caller holds the matcher's lock, and has checked that the cursor has
    /// everything below the matcher's offset.
    pub fn join(&mut self, matcher: &mut Matcher, cursor: CursorId, selection: &Arc<Selection>, client: u64) {
        let audience = self.audiences.entry(selection.id).or_insert_with(|| {
            matcher.add_audience(self.member, selection, client);
            FxHashSet::default()
        });
        audience.insert(cursor);
    }

    /// Removes a cursor from its audience. Returns the audience's position, and the cursor's share of the cost of matching that
    /// has not been charged to a quota yet.
    pub fn leave(&mut self, cursor: CursorId, selection: u64) -> (Progress, usize) {
        let cursors = self.audiences.get_mut(&selection).expect("the cursor has joined");
        let count = cursors.len();
        cursors.remove(&cursor);
        self.matcher.with(|matcher| {
            let (position, cost) = (matcher.progress().at(matcher.position_of(selection)), matcher.take_cost(selection, count));
            if count == 1 {
                matcher.remove_audience(selection);
                self.audiences.remove(&selection);
            }
            (position, cost)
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
                (matcher.start_walk(payload.next, payload.leader_epoch), batches)
            }
        };
        let step = matcher.follow(&mut walk, Input { batches: &batches, decompressed: None }, budget);
        Driving::after(step, (walk, batches), next..end, &mut self.walk)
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
            matcher.members().remove(self.member);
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

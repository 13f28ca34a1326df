//! Pushes a partition's new batches to its live subscribers without entering JavaScript.
//!
//! ```text
//!   feed.ts ── delegate: start offset, credit ──► push batches as they are committed ───┬─► credit is low, or a batch must be
//!      ▲                                                                                │   read from disk ─► notify JavaScript
//!      └─────────────── recall: offset reached ◄────────────────────────────────────────┘
//! ```
//! JavaScript decides which subscribers are live and grants each of them credit for everything pushed here
//! (ts/gateway/subscriptions/live-set.ts). It recalls a feed before using it, so the side that owns the feed always knows
//! its current position. Subscribers may be committed readers, so an open or aborted transaction also stops the pushes.

use super::FastPath;
use crate::io::socket::Sockets;
use crate::net::{ChannelNumber, Net, NetEvent};
use crate::protocol::records::batch::BatchHeader;
use crate::protocol::websocket::{write_push_head, Push};
use crate::storage::types::{Offset, TopicId};
use crate::storage::{HotSlice, Store, TryRead};
use std::collections::HashMap;

/// A feed as JavaScript delegates it.
#[derive(Clone, Copy, Debug)]
pub struct Feed {
    pub channel: ChannelNumber,
    pub topic: TopicId,
    pub partition: u32,
    pub handle: u32,
    pub next: u64,
    /// Remaining bytes of credit that every subscriber has been granted.
    pub credit: usize,
    /// JavaScript is notified when the credit falls below this.
    pub credit_min: usize,
}

/// Progress of a feed since it was delegated.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FeedProgress {
    pub next: u64,
    pub high_watermark: u64,
    pub last_stable: u64,
    pub log_start: u64,
    /// Batch bytes pushed, counted once regardless of the number of subscribers.
    pub size: usize,
    pub pushes: u64,
    pub deliveries: u64,
}

struct DelegatedFeed {
    feed: Feed,
    progress: FeedProgress,
    is_js_notified: bool,
    /// The fast path has stopped pushing. JavaScript must deliver the next batch.
    is_stopped: bool,
}

#[derive(Default)]
pub struct Feeds {
    /// Keyed by partition handle. A partition has at most one delegated feed.
    delegated: HashMap<u32, DelegatedFeed>,
    handles: HashMap<ChannelNumber, u32>,
    /// Handles of the delegated partitions whose end offset has advanced.
    advanced: Vec<u32>,
}

impl Feeds {
    /// Returns false if the partition has advanced beyond the offset that JavaScript knows. JavaScript is notified of that
    /// advance separately. Also returns false while a transaction is open, because JavaScript must learn when it ends.
    pub fn delegate(&mut self, store: &Store, feed: Feed) -> bool {
        if store.partition(feed.handle).is_none_or(|partition| {
            !partition.replica.is_leader()
                || partition.high_watermark() != Offset(feed.next)
                || partition.last_stable() != Offset(feed.next)
        }) {
            return false;
        }
        self.handles.insert(feed.channel, feed.handle);
        self.delegated.insert(
            feed.handle,
            DelegatedFeed { feed, progress: FeedProgress::default(), is_js_notified: false, is_stopped: false },
        );
        true
    }

    /// Ends the delegation and returns the feed's progress, or `None` if the feed is not delegated.
    pub fn recall(&mut self, store: &Store, channel: ChannelNumber) -> Option<FeedProgress> {
        let handle = self.handles.remove(&channel)?;
        let DelegatedFeed { feed, progress, .. } = self.delegated.remove(&handle)?;
        let ends = store.partition(handle).map(|log| [log.high_watermark().0, log.last_stable().0, log.earliest_offset().0]);
        let [high_watermark, last_stable, log_start] = ends.unwrap_or([feed.next, feed.next, 0]);
        Some(FeedProgress { next: feed.next, high_watermark, last_stable, log_start, ..progress })
    }

    /// Whether the fast path pushes this partition's batches, so that JavaScript needs no notification when it advances.
    #[must_use]
    pub fn covers(&self, handle: u32) -> bool {
        self.delegated.get(&handle).is_some_and(|delegated| !delegated.is_stopped)
    }

    pub fn on_advanced(&mut self, handle: u32) {
        if self.covers(handle) {
            self.advanced.push(handle);
        }
    }
}

impl FastPath {
    pub(super) fn push_feeds<S: Sockets>(&mut self, net: &Net<S>, store: &mut Store) {
        for handle in std::mem::take(&mut self.messages.feeds.advanced) {
            while self.push_next(net, store, handle) {}
        }
    }

    /// Pushes the next batches of the feed. Returns true if there may be more.
    fn push_next<S: Sockets>(&mut self, net: &Net<S>, store: &mut Store, handle: u32) -> bool {
        let messages = &mut self.messages;
        let Some(delegated) = messages.feeds.delegated.get_mut(&handle).filter(|delegated| !delegated.is_stopped) else {
            return false;
        };
        let size_max = messages.limits.push_size_max;
        let from = Offset(delegated.feed.next);
        let (slices, size) = match store.try_read(handle, from, Offset::MAX, size_max, false) {
            TryRead::Empty => return false,
            TryRead::Hot(slices)
                if store.partition(handle).is_some_and(|state| state.is_committed(from, state.high_watermark())) =>
            {
                let size = slices.iter().map(|slice| slice.slice.size()).sum();
                (slices, size)
            }
            _ => (Vec::new(), 0),
        };
        delegated.is_stopped = size == 0 || size > delegated.feed.credit.min(size_max);
        if !delegated.is_stopped {
            let push = push_of(store, &delegated.feed, &slices);
            let slices = slices.iter().map(|slice| slice.slice);
            messages.out.publish(delegated.feed.channel, |frame| write_push_head(&push, size, frame), slices);
            delegated.record_push(push.next, size, net.subscriber_count(delegated.feed.channel));
        }
        if (delegated.is_stopped || delegated.feed.credit < delegated.feed.credit_min)
            && !std::mem::replace(&mut delegated.is_js_notified, true)
        {
            let channel = delegated.feed.channel;
            messages.forward_to_js(NetEvent::FeedWanted { channel });
        }
        true
    }
}

impl DelegatedFeed {
    fn record_push(&mut self, next: u64, size: usize, subscribers_count: usize) {
        self.feed.next = next;
        self.feed.credit -= size;
        self.progress.size += size;
        self.progress.pushes += 1;
        self.progress.deliveries += subscribers_count as u64;
    }
}

fn push_of(store: &Store, feed: &Feed, slices: &[HotSlice]) -> Push {
    let (first, last) = (slices.first().expect("a batch"), slices.last().expect("a batch"));
    let leader_epoch = BatchHeader::parse(last.slice.bytes()).map_or(0, |header| header.leader_epoch);
    let high_watermark = store.partition(feed.handle).map_or(last.next, |partition| partition.high_watermark());
    Push {
        topic: feed.topic.0,
        partition: feed.partition,
        base: first.base.0,
        next: last.next.0,
        leader_epoch,
        high_watermark: high_watermark.0,
    }
}

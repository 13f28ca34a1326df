//! Pushes a partition's new batches to its live subscribers without entering JavaScript. The batches come from the partition's
//! published tail (`tails.rs`), so the partition may belong to any shard.
//!
//! ```text
//!   feed.ts ── delegate: start offset, credit ──► push batches as they are committed ───┬─► credit is low, or the tail cannot
//!      ▲                                                                                │   serve a batch ─► notify JavaScript
//!      └─────────────── recall: offset reached ◄────────────────────────────────────────┘
//! ```
//! JavaScript decides which subscribers are live and grants each of them credit for everything pushed here
//! (ts/gateway/subscriptions/live-set.ts). It recalls a feed before using it, so the side that owns the feed always knows
//! its current position.

use super::links::Links;
use super::tails::{PartitionKey, PublishedTail};
use super::websocket_output::Outgoing;
use crate::io::socket::Sockets;
use crate::net::{ChannelNumber, Net, NetEvent};
use crate::protocol::records::batch::BatchHeader;
use crate::protocol::websocket::{write_push_head, Push};
use crate::storage::types::{Offset, TopicId};
use crate::storage::{HotSlice, ServedOffsets};
use rustc_hash::FxHashMap;
use std::collections::VecDeque;
use std::sync::Arc;

/// The isolation level of a feed's subscribers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FeedIsolation {
    Uncommitted,
    /// The feed follows the last stable offset, and stops at an aborted transaction, whose batches JavaScript must empty.
    Committed,
    /// The feed stops at an open or aborted transaction, so that JavaScript can separate the subscribers.
    Mixed,
}

/// A feed as JavaScript delegates it.
#[derive(Clone, Copy, Debug)]
pub struct Feed {
    pub channel: ChannelNumber,
    pub topic: TopicId,
    pub partition: u32,
    pub key: PartitionKey,
    pub isolation: FeedIsolation,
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
    /// The leader epoch of the last batch pushed.
    pub leader_epoch: i32,
    pub pushes: u64,
    pub deliveries: u64,
}

struct DelegatedFeed {
    feed: Feed,
    tail: Arc<PublishedTail>,
    /// As of the last read of the tail.
    offsets: ServedOffsets,
    progress: FeedProgress,
    is_js_notified: bool,
    /// The fast path has stopped pushing. JavaScript must deliver the next batch.
    is_stopped: bool,
}

impl DelegatedFeed {
    /// Returns the batches for the next push, or `None` if only JavaScript can continue. If there are no batches yet, the tail
    /// will notify this thread.
    fn read_tail(&mut self, links: &Links, size_max: usize) -> Option<Vec<HotSlice>> {
        let mut tail = self.tail.lock();
        self.offsets = tail.offsets_since(&self.offsets).ok()?;
        let ServedOffsets { local_start, high_watermark, last_stable, aborted_end, .. } = self.offsets;
        let (from, end) = (Offset(self.feed.next), self.offsets.end(self.feed.isolation == FeedIsolation::Committed));
        let is_visible = match self.feed.isolation {
            FeedIsolation::Uncommitted => true,
            FeedIsolation::Committed => from >= aborted_end,
            FeedIsolation::Mixed => from >= aborted_end && last_stable == high_watermark,
        };
        if !is_visible || from < local_start {
            return None;
        }
        if from == end {
            tail.notify_on_change(links.local_shard);
            return Some(Vec::new());
        }
        let slices = tail.batches(from..end, size_max, links.ring_floors(self.feed.key.shard));
        (1..=size_max.min(self.feed.credit)).contains(&size_of_all(&slices)).then_some(slices)
    }

    /// Advances the feed past the batches, which must be leased, and returns the header of their push.
    fn record_push(&mut self, slices: &[HotSlice], subscribers_count: usize) -> Push {
        let (first, last, size) = (&slices[0], &slices[slices.len() - 1], size_of_all(slices));
        self.feed.next = last.next.0;
        self.feed.credit -= size;
        self.progress.size += size;
        self.progress.pushes += 1;
        self.progress.leader_epoch = BatchHeader::parse(last.slice.bytes()).map_or(0, |header| header.leader_epoch);
        self.progress.deliveries += subscribers_count as u64;
        Push {
            topic: self.feed.topic.0,
            partition: self.feed.partition,
            base: first.base.0,
            next: last.next.0,
            leader_epoch: self.progress.leader_epoch,
            high_watermark: self.offsets.high_watermark.0,
        }
    }

    /// Pushes the next batches of the feed. Returns true if there may be more.
    fn push_next<S: Sockets>(
        &mut self,
        links: &mut Links,
        net: &Net<S>,
        size_max: usize,
        out: &mut Outgoing,
        js_events: &mut VecDeque<NetEvent>,
    ) -> bool {
        let channel = self.feed.channel;
        match self.read_tail(links, size_max) {
            Some(slices) if slices.is_empty() => return false,
            Some(slices) if links.lease(self.feed.key.shard, &slices) => {
                let (push, size) = (self.record_push(&slices, net.subscriber_count(channel)), size_of_all(&slices));
                out.publish(channel, |frame| write_push_head(&push, size, frame), slices.into_iter().map(|slice| slice.slice));
            }
            _ => self.is_stopped = true,
        }
        let needs_js = self.is_stopped || self.feed.credit < self.feed.credit_min;
        if needs_js && !std::mem::replace(&mut self.is_js_notified, true) {
            js_events.push_back(NetEvent::FeedWanted { channel });
        }
        true
    }
}

fn size_of_all(slices: &[HotSlice]) -> usize {
    slices.iter().map(|slice| slice.slice.size()).sum()
}

#[derive(Default)]
pub struct Feeds {
    /// A partition has at most one delegated feed on each thread.
    delegated: FxHashMap<PartitionKey, DelegatedFeed>,
    partitions: FxHashMap<ChannelNumber, PartitionKey>,
    /// The delegated partitions that may have new batches.
    advanced: Vec<PartitionKey>,
}

impl Feeds {
    /// Ends the delegation and returns the feed's progress, or `None` if the feed is not delegated. From now on the shard
    /// notifies JavaScript of every advance beyond the returned offsets.
    pub fn recall(&mut self, channel: ChannelNumber) -> Option<FeedProgress> {
        let key = self.partitions.remove(&channel)?;
        let DelegatedFeed { feed, tail, offsets, progress, .. } = self.delegated.remove(&key)?;
        let mut tail = tail.lock();
        tail.feeds_count -= 1;
        let offsets = tail.offsets_since(&offsets).unwrap_or(offsets);
        let [high_watermark, last_stable, log_start] = [offsets.high_watermark.0, offsets.last_stable.0, offsets.log_start.0];
        Some(FeedProgress { next: feed.next, high_watermark, last_stable, log_start, ..progress })
    }

    pub(super) fn on_advanced(&mut self, key: PartitionKey) {
        if self.delegated.contains_key(&key) {
            self.advanced.push(key);
        }
    }

    /// See `FastPath::delegate_feed`. `size_max` limits the batch bytes in one push.
    pub(super) fn delegate(&mut self, links: &mut Links, feed: Feed, size_max: usize) -> bool {
        let Some(tail) = links.tail(feed.key).filter(|_| !self.delegated.contains_key(&feed.key)) else { return false };
        let Ok(offsets) = tail.lock().offsets.clone() else { return false };
        let mut delegated =
            DelegatedFeed { feed, tail, offsets, progress: FeedProgress::default(), is_js_notified: false, is_stopped: false };
        let Some(backlog) = delegated.read_tail(links, size_max) else { return false };
        if !backlog.is_empty() {
            self.advanced.push(feed.key);
            links.wake_local();
        }
        delegated.tail.lock().feeds_count += 1;
        self.partitions.insert(feed.channel, feed.key);
        self.delegated.insert(feed.key, delegated);
        true
    }

    /// Queues the pushes. The caller must send them and then release the ring leases.
    pub(super) fn push<S: Sockets>(
        &mut self,
        links: &mut Links,
        net: &Net<S>,
        size_max: usize,
        out: &mut Outgoing,
        js_events: &mut VecDeque<NetEvent>,
    ) {
        while let Some(key) = self.advanced.pop() {
            let Some(delegated) = self.delegated.get_mut(&key) else { continue };
            while !delegated.is_stopped && delegated.push_next(links, net, size_max, out, js_events) {}
        }
    }
}

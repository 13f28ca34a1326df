//! Lets TypeScript control the native code that pushes records to this thread's WebSocket subscribers (`push/`). This file only
//! converts arguments and results. `push/cursors.rs` describes each call.
//!
//! - An *outlet* is a client's connection. Its *allowance* is the bytes of its quota that have been charged in advance.
//! - A *subscription* belongs to an outlet. Its *credit* is the bytes that the client is ready to receive.
//! - A *feed* is the new batches of one partition, read once for all subscribers on this thread. A *matcher* filters a feed.
//! - A *cursor* is one subscription's position in one feed.
//! - A *table* is a subscription to the latest record of each key. It follows a *view*, the node's copy of those records.
//!
//! TypeScript opens these under ids of its own choice. Native code pushes what is in memory, and asks for everything else through
//! `take_events`, such as a read for a cursor that has fallen behind.
//!
//! A *scan* (`BindingScan`) filters batches that TypeScript reads. The caller repeats `step`, which may ask for a read or for a
//! batch to be decompressed. Once a step says that the scan is done, `finish` returns the pushes.

use super::codec::latin1;
use super::fast_path::{BindingFastPath, FastPathDriver};
use super::guarded;
use super::replication::BindingPeerShard;
use crate::fast_path::feeds::Feeds;
use crate::fast_path::{Environment, FastPath, PartitionKey};
use crate::protocol::records::key_set::KeySet;
use crate::push::filter::Filter;
use crate::push::walk::Input;
use crate::push::{
    CaughtUp, Chunk, CursorId, Cursors, Ends, Event, FeedId, FeedSpec, MatcherSpec, OutletId, Payload, Position, Quota, Sampling,
    Scan, ScanStep, SelectionSpec, Settings, Sink, SubscriptionId, SubscriptionSpec, ViewId,
};
use crate::replication::frame::Fetch;
use crate::storage::types::{Offset, PartitionId, TopicId};
use napi::bindgen_prelude::{Either, Uint8Array};
use napi_derive::napi;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::rc::Rc;

#[napi(object, js_name = "CursorSettings")]
pub struct BindingCursorSettings {
    pub push_size_max: u32,
    pub round_size: u32,
    pub latest_values_size_max: i64,
    pub step_cost: u32,
}

impl From<BindingCursorSettings> for Settings {
    fn from(settings: BindingCursorSettings) -> Self {
        Self {
            push_size_max: settings.push_size_max as usize,
            round_size: settings.round_size as usize,
            latest_values_size_max: settings.latest_values_size_max as usize,
            step_cost: settings.step_cost as usize,
        }
    }
}

#[napi(object, js_name = "FeedEnds")]
pub struct BindingEnds {
    pub log_start: i64,
    pub high_watermark: i64,
    pub last_stable: i64,
}

impl From<BindingEnds> for Ends {
    fn from(ends: BindingEnds) -> Self {
        Self { log_start: at(ends.log_start), high_watermark: at(ends.high_watermark), last_stable: at(ends.last_stable) }
    }
}

#[napi(object, js_name = "FeedPartition")]
pub struct BindingFeedPartition {
    /// 32 hexadecimal digits.
    pub topic_id: String,
    pub partition: u32,
    pub leader_epoch: i32,
    pub is_committed: bool,
}

impl BindingFeedPartition {
    fn id(&self) -> PartitionId {
        PartitionId { topic: TopicId::from_hex(&self.topic_id).expect("a valid topic id"), index: self.partition }
    }

    fn fetch_after(&self, ends: Ends) -> Fetch {
        let Self { leader_epoch, is_committed, .. } = *self;
        Fetch { partition: self.id(), leader_epoch, is_committed, from: ends.visible(is_committed) }
    }
}

#[napi(object, js_name = "MatcherSpec")]
pub struct BindingMatcherSpec {
    pub name: String,
    pub topic_name: String,
    pub has_partition: bool,
}

/// Which records a subscriber wants. Keys, prefixes and headers are binary, so each character stands for one byte.
#[napi(object, js_name = "SelectionSpec")]
pub struct BindingSelectionSpec {
    pub name: String,
    /// Both are absent if every key matches.
    pub keys: Option<Vec<String>>,
    pub prefixes: Option<Vec<String>>,
    pub headers: Vec<String>,
    pub interval_ms: u32,
    pub last: u32,
}

impl From<BindingSelectionSpec> for SelectionSpec {
    fn from(BindingSelectionSpec { name, keys, prefixes, headers, interval_ms, last }: BindingSelectionSpec) -> Self {
        let keys = keys.zip(prefixes).map(|(keys, prefixes)| KeySet::new(latin1(&keys), latin1(&prefixes)));
        Self { name, filter: Filter { keys, headers: latin1(&headers) }, interval_ms: interval_ms.into(), last: last as usize }
    }
}

#[napi(object, js_name = "SubscriptionSpec")]
pub struct BindingSubscriptionSpec {
    pub outlet: i64,
    pub number: u32,
    pub is_tagged: bool,
    pub credit: i64,
    pub credit_max: i64,
    pub client: String,
}

#[napi(object, js_name = "CursorPosition")]
pub struct BindingPosition {
    pub next: i64,
    pub pushed_next: i64,
    pub leader_epoch: i32,
}

impl From<Position> for BindingPosition {
    fn from(Position { next, pushed_next, leader_epoch }: Position) -> Self {
        Self { next: next.signed(), pushed_next: pushed_next.signed(), leader_epoch }
    }
}

/// The offsets of consecutive batches, and the leader epoch of the last.
#[napi(object, js_name = "BatchRange")]
pub struct BindingBatchRange {
    pub base: i64,
    pub next: i64,
    pub leader_epoch: i32,
}

/// How far compaction has come. It may have removed tombstones below `purgedBelow`, and records that a later one below
/// `replacedBelow` has replaced. ts/model/read-bounds.ts explains why a reader must know.
#[napi(object, js_name = "CompactionBounds")]
pub struct BindingCompactionBounds {
    pub purged_below: Option<i64>,
    pub replaced_below: Option<i64>,
}

#[napi(object, js_name = "CursorPush")]
pub struct BindingPush {
    pub range: BindingBatchRange,
    pub bytes: Uint8Array,
    pub high_watermark: i64,
}

#[napi(object, js_name = "CursorEvent")]
pub struct BindingCursorEvent {
    #[napi(ts_type = "'cursor-read' | 'feed-read' | 'feed-broken' | 'feed-unwatched' | 'allowance' | 'matching-cost' | 'push' \
        | 'message' | 'table-read' | 'barrier-wanted' | 'view-closed'")]
    pub kind: String,
    /// The id of the cursor, feed, outlet, table or view.
    pub id: i64,
    /// The event's size, offset or cost.
    pub value: f64,
    pub position: Option<BindingPosition>,
    pub push: Option<BindingPush>,
    pub message: Option<Uint8Array>,
}

impl From<Event> for BindingCursorEvent {
    fn from(event: Event) -> Self {
        let plain = |kind: &str, id: u64, value: f64| Self {
            kind: kind.to_owned(),
            id: id as i64,
            value,
            position: None,
            push: None,
            message: None,
        };
        match event {
            Event::CursorRead { cursor, position, size_max } => {
                Self { position: Some(position.into()), ..plain("cursor-read", cursor.0, size_max as f64) }
            }
            Event::FeedRead { feed, from } => plain("feed-read", feed.0, from.0 as f64),
            Event::FeedBroken(feed) => plain("feed-broken", feed.0, 0.0),
            Event::FeedUnwatched(feed) => plain("feed-unwatched", feed.0, 0.0),
            Event::Allowance { outlet, size } => plain("allowance", outlet.0, size as f64),
            Event::MatchingCost { outlet, cost } => plain("matching-cost", outlet.0, cost),
            Event::Message { table, bytes } => Self { message: Some(bytes.into()), ..plain("message", table.0, 0.0) },
            Event::TableRead(table) => plain("table-read", table.0, 0.0),
            Event::BarrierWanted(view) => plain("barrier-wanted", view.0, 0.0),
            Event::ViewClosed(view) => plain("view-closed", view.0, 0.0),
            Event::Push { cursor, head, batches } => {
                let push = BindingPush {
                    range: BindingBatchRange { base: head.base as i64, next: head.next as i64, leader_epoch: head.leader_epoch },
                    bytes: batches.into(),
                    high_watermark: head.high_watermark as i64,
                };
                Self { push: Some(push), ..plain("push", cursor.0, 0.0) }
            }
        }
    }
}

/// The counts since the last call.
#[napi(object, js_name = "CursorCounters")]
pub struct BindingCursorCounters {
    pub publishes: i64,
    pub published_size: i64,
    pub deliveries: i64,
    pub caught_up_size: i64,
    pub scanned_size: i64,
    pub evicted_size: i64,
}

pub(super) fn client_id(name: &str) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(name)
}

pub(super) fn at(offset: i64) -> Offset {
    Offset(offset as u64)
}

#[napi]
pub struct BindingCursors {
    driver: Rc<FastPathDriver>,
}

#[napi]
impl BindingFastPath {
    /// `unsent_size_max` is the most bytes that the thread's WebSockets may leave unsent.
    #[napi]
    pub fn open_cursors(&self, settings: BindingCursorSettings, unsent_size_max: i64) -> BindingCursors {
        guarded(|| {
            let FastPath { env, messages, .. } = &mut *self.driver.fast_path.borrow_mut();
            messages.feeds = Some(Feeds::new(env, settings.into(), unsent_size_max as usize));
            BindingCursors { driver: Rc::clone(&self.driver) }
        })
    }
}

impl BindingCursors {
    pub(super) fn with<T>(&mut self, act: impl FnOnce(&mut Cursors) -> T) -> T {
        guarded(|| act(&mut self.driver.fast_path.borrow_mut().messages.feeds.as_mut().expect("open cursors").cursors))
    }

    /// Returns `None` if the fast path has stopped.
    pub(super) fn with_feeds<T>(
        &self,
        act: impl FnOnce(&FastPathDriver, &mut Feeds, &mut Environment) -> Option<T>,
    ) -> Option<T> {
        guarded(|| {
            let FastPath { env, messages, .. } = &mut *self.driver.fast_path.borrow_mut();
            act(&self.driver, messages.feeds.as_mut().filter(|_| env.has_links())?, env)
        })
    }
}

#[napi]
impl BindingCursors {
    #[napi]
    pub fn open_outlet(&mut self, id: i64, socket: Option<i64>) {
        self.with(|cursors| cursors.open_outlet(OutletId(id as u64), socket.map(i64::cast_unsigned)));
    }

    #[napi]
    pub fn close_outlet(&mut self, id: i64) {
        self.with(|cursors| cursors.close_outlet(OutletId(id as u64)));
    }

    #[napi]
    pub fn set_paused(&mut self, outlet: i64, is_paused: bool) {
        self.with(|cursors| cursors.set_paused(OutletId(outlet as u64), is_paused));
    }

    #[napi]
    pub fn set_quota(&mut self, outlet: i64, push_size_max: Option<f64>, matching_cost_max: Option<f64>) -> i64 {
        let quota = Quota { push_size_max: push_size_max.map(|size| size as usize), matching_cost_max };
        self.with(|cursors| cursors.set_quota(OutletId(outlet as u64), quota) as i64)
    }

    #[napi]
    pub fn add_allowance(&mut self, outlet: i64, size: i64) {
        self.with(|cursors| cursors.add_allowance(OutletId(outlet as u64), size as usize));
    }

    #[napi]
    pub fn open_subscription(&mut self, id: i64, spec: BindingSubscriptionSpec, selection: Option<BindingSelectionSpec>) {
        let selection = selection.map(Into::into);
        let BindingSubscriptionSpec { number, is_tagged, credit, credit_max, .. } = spec;
        let (outlet, client) = (OutletId(spec.outlet as u64), client_id(&spec.client));
        let spec = SubscriptionSpec { outlet, number, is_tagged, credit, credit_max, client, selection };
        self.with(|cursors| cursors.open_subscription(SubscriptionId(id as u64), spec));
    }

    #[napi]
    pub fn close_subscription(&mut self, id: i64) {
        self.with(|cursors| cursors.close_subscription(SubscriptionId(id as u64)));
    }

    #[napi]
    pub fn add_credit(&mut self, subscription: i64, size: i64) {
        self.with(|cursors| cursors.add_credit(SubscriptionId(subscription as u64), size));
    }

    /// Opens a feed. `sink` says where its records go: into the view with this id, or to a new matcher that filters them.
    #[napi]
    pub fn open_feed(
        &mut self,
        id: i64,
        of: BindingFeedPartition,
        ends: BindingEnds,
        sink: Option<Either<i64, BindingMatcherSpec>>,
    ) {
        let sink = match sink {
            None => Sink::Cursors,
            Some(Either::A(view)) => Sink::View(ViewId(view as u64)),
            Some(Either::B(BindingMatcherSpec { name, topic_name, has_partition })) => {
                Sink::Matcher(MatcherSpec { name, topic_name, has_partition })
            }
        };
        let BindingFeedPartition { leader_epoch, is_committed, .. } = of;
        let spec = FeedSpec { partition: of.id(), leader_epoch, is_committed, ends: ends.into(), sink };
        self.with(|cursors| cursors.open_feed(FeedId(id as u64), spec));
    }

    /// Lets native code take a feed's new batches straight from a replica on this node. Returns false if it cannot, and
    /// JavaScript must then go on passing them to `add_batches`.
    #[napi]
    pub fn watch_local(&self, feed: i64, of: BindingFeedPartition, shard: u32, handle: u32) -> bool {
        let watched = self.with_feeds(|_, feeds, env| {
            let fetch = of.fetch_after(feeds.cursors.ends(FeedId(feed as u64)));
            feeds.watch_local(env, FeedId(feed as u64), PartitionKey { shard, handle }, fetch).then_some(())
        });
        watched.is_some()
    }

    /// Like `watch_local`, for a leader on another node. It needs a replication link to that shard.
    #[napi]
    pub fn watch_remote(&self, feed: i64, of: BindingFeedPartition, leader: BindingPeerShard) -> bool {
        let watched = self.with_feeds(|driver, feeds, _| {
            let link = driver.replication.link_for_appends(leader.node_id, leader.shard)?;
            feeds.watch_remote(FeedId(feed as u64), link, of.fetch_after(Ends::default()));
            Some(())
        });
        watched.is_some()
    }

    #[napi]
    pub fn close_feed(&mut self, id: i64) {
        self.with_feeds(|_, feeds, env| {
            feeds.unwatch(env, FeedId(id as u64));
            Some(())
        });
        self.with(|cursors| cursors.close_feed(FeedId(id as u64)));
    }

    #[napi]
    pub fn ends(&mut self, feed: i64) -> BindingEnds {
        let published = self.with_feeds(|_, feeds, _| feeds.published_ends(FeedId(feed as u64))).unwrap_or_default();
        let Ends { log_start, high_watermark, last_stable } =
            self.with(|cursors| cursors.ends(FeedId(feed as u64))).max(published);
        BindingEnds { log_start: log_start.signed(), high_watermark: high_watermark.signed(), last_stable: last_stable.signed() }
    }

    #[napi]
    pub fn set_ends(&mut self, feed: i64, ends: BindingEnds) {
        self.with(|cursors| cursors.on_tail(FeedId(feed as u64), ends.into(), None));
    }

    /// Gives a feed the partition's batches from offset `from` on. The bytes are copied.
    #[napi]
    pub fn add_batches(&mut self, feed: i64, from: i64, range: BindingBatchRange, bytes: &[u8]) {
        let payload = Payload::owned(at(range.base), at(range.next), range.leader_epoch, bytes.to_vec());
        self.with(|cursors| cursors.on_tail(FeedId(feed as u64), Ends::default(), Some((at(from), payload))));
    }

    #[napi]
    pub fn end_feed_read(&mut self, feed: i64, has_failed: bool) {
        self.with(|cursors| cursors.end_feed_read(FeedId(feed as u64), has_failed));
    }

    #[napi]
    pub fn break_feed(&mut self, id: i64) {
        self.with(|cursors| cursors.break_feed(FeedId(id as u64)));
    }

    #[napi]
    pub fn open_cursor(&mut self, id: i64, subscription: i64, feed: i64, start_end: i64) {
        let (subscription, feed) = (SubscriptionId(subscription as u64), FeedId(feed as u64));
        self.with(|cursors| cursors.open_cursor(CursorId(id as u64), subscription, feed, at(start_end)));
    }

    #[napi]
    pub fn start_cursor(&mut self, id: i64, next: i64, pushed_next: i64) {
        let position = Position { next: at(next), pushed_next: at(pushed_next), leader_epoch: -1 };
        self.with(|cursors| cursors.start_cursor(CursorId(id as u64), position));
    }

    #[napi]
    pub fn end_read(&mut self, cursor: i64, sent_size: u32) {
        self.with(|cursors| cursors.end_read(CursorId(cursor as u64), sent_size as usize));
    }

    #[napi]
    pub fn flush_cursor(&mut self, id: i64) {
        self.with(|cursors| cursors.flush_cursor(CursorId(id as u64)));
    }

    #[napi]
    pub fn close_cursor(&mut self, id: i64) -> BindingPosition {
        self.with(|cursors| cursors.close_cursor(CursorId(id as u64)).into())
    }

    #[napi]
    pub fn scan_for_feed(&mut self, feed: i64) -> BindingScan {
        BindingScan { scan: Some(self.with(|cursors| cursors.scan_for_feed(FeedId(feed as u64)))) }
    }

    #[napi]
    pub fn scan_for_cursor(&mut self, cursor: i64, size_max: u32, sample_ms: u32, sampled_until: i64) -> BindingScan {
        let sampling = (sample_ms > 0).then_some(Sampling { interval_ms: sample_ms, until: at(sampled_until) });
        BindingScan {
            scan: Some(self.with(|cursors| cursors.scan_for_cursor(CursorId(cursor as u64), size_max as usize, sampling))),
        }
    }

    #[napi]
    pub fn take_events(&mut self) -> Vec<BindingCursorEvent> {
        self.with(|cursors| cursors.take_events().into_iter().map(Into::into).collect())
    }

    #[napi]
    pub fn take_counters(&mut self) -> BindingCursorCounters {
        let counters = self.with(Cursors::take_counters);
        BindingCursorCounters {
            publishes: counters.publishes as i64,
            published_size: counters.published_size as i64,
            deliveries: counters.deliveries as i64,
            caught_up_size: counters.caught_up_size as i64,
            scanned_size: counters.scanned_size as i64,
            evicted_size: counters.evicted_size as i64,
        }
    }
}

/// What a scan needs from its caller next, such as a read or a decompressed batch, or that it has ended.
#[napi(object, js_name = "ScanStep")]
pub struct BindingScanStep {
    #[napi(ts_type = "'read' | 'decompress' | 'done' | 'damaged'")]
    pub kind: String,
    /// For a read, the first offset. For a decompression, the byte position of the batch.
    pub at: i64,
    /// For a read, the number of offsets. For a decompression, the batch's size in bytes.
    pub size: i64,
    pub reason: String,
}

#[napi(object, js_name = "CaughtUp")]
pub struct BindingCaughtUp {
    pub pushes: Vec<BindingPush>,
    pub too_large: Option<i64>,
    pub scanned_size: i64,
}

#[napi]
pub struct BindingScan {
    pub(super) scan: Option<Scan>,
}

#[napi]
impl BindingScan {
    pub(super) fn with<T>(&mut self, act: impl FnOnce(&mut Scan) -> T) -> T {
        guarded(|| act(self.scan.as_mut().expect("the scan is open")))
    }

    /// Filters more of `batches`. Returns null if the scan has only paused, and must be called again. If the previous step asked
    /// for a batch to be decompressed, `decompressed` has the result. Otherwise it is ignored.
    #[napi]
    pub fn step(&mut self, batches: &[u8], decompressed: &[u8]) -> Option<BindingScanStep> {
        let plain = |kind: &str, at: i64, size: usize| BindingScanStep {
            kind: kind.to_owned(),
            at,
            size: size as i64,
            reason: String::new(),
        };
        Some(match self.with(|scan| scan.step(Input { batches, decompressed: Some(decompressed) })) {
            ScanStep::Paused => return None,
            ScanStep::Read(range) => plain("read", range.start.signed(), range.end.0.saturating_sub(range.start.0) as usize),
            ScanStep::Decompress(position) => plain("decompress", position.start as i64, position.len()),
            ScanStep::Done => plain("done", 0, 0),
            ScanStep::Damaged { offset, reason } => BindingScanStep { reason, ..plain("damaged", offset.signed(), 0) },
        })
    }

    #[napi]
    pub fn on_read(&mut self, from: i64, range: BindingBatchRange, bounds: BindingCompactionBounds) {
        let chunk = Chunk {
            base: at(range.base),
            next: at(range.next),
            leader_epoch: range.leader_epoch,
            purged_below: at(bounds.purged_below.unwrap_or(0)),
            replaced_below: at(bounds.replaced_below.unwrap_or(0)),
        };
        self.with(|scan| scan.on_read(at(from), chunk));
    }

    #[napi]
    pub fn finish(&mut self) -> BindingCaughtUp {
        let CaughtUp { payloads, high_watermark, scanned_size, too_large } =
            guarded(|| self.scan.take().expect("the scan is open").finish());
        let pushes = payloads.iter().map(|payload| BindingPush {
            range: BindingBatchRange {
                base: payload.base.signed(),
                next: payload.next.signed(),
                leader_epoch: payload.leader_epoch,
            },
            bytes: payload.to_vec().into(),
            high_watermark: high_watermark.signed(),
        });
        BindingCaughtUp { pushes: pushes.collect(), too_large: too_large.map(Offset::signed), scanned_size: scanned_size as i64 }
    }

    /// Frees the scan's memory without waiting for the garbage collector.
    #[napi]
    pub fn close(&mut self) {
        guarded(|| self.scan = None);
    }
}

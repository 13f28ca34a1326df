//! Tests that cursors follow the logs of this thread, of other threads and of other nodes without JavaScript.

use super::fixture::{Fixture, TOPIC};
use super::frames::produce;
use super::messages::{WebSocketClient, WebSocketFixture, batch, message};
use super::replicated::{elect, following, receive};
use super::threads::Pair;
use crate::fast_path::feeds::Feeds;
use crate::fast_path::{FastPath, PartitionKey};
use crate::net::NetEvent;
use crate::push::{
    CursorId, Cursors, Ends, Event, FeedId, FeedSpec, OutletId, Position, Settings, Sink, SubscriptionId, SubscriptionSpec,
};
use crate::replication::frame::{Fetch, Frame};
use crate::replication::{LinkEvent, LinkId};
use crate::storage::types::{Offset, PartitionId};
use crate::testing::sim::tests::fixture::batch_of;
use crate::testing::sim::tests::replica_fixture::leaders_batch;
use crate::testing::sim::tests::transactions::{data, marker};

const SETTINGS: Settings = Settings { push_size_max: 1 << 20, round_size: 1 << 16, latest_values_size_max: 0, step_cost: 1024 };
const PARTITION: PartitionId = PartitionId { topic: TOPIC, index: 0 };
const FEED: FeedId = FeedId(1);
const CURSOR: CursorId = CursorId(2);
const SUBSCRIPTION: SubscriptionId = SubscriptionId(3);
const LINK: LinkId = 9;

/// A thread with one subscriber, which starts at offset 0.
struct Subscribed {
    server: WebSocketFixture,
    reader: WebSocketClient,
}

/// The owner's first partition, as a feed with this isolation level asks for it.
fn partition_of(owner: &mut Fixture, shard: u32, is_committed: bool) -> (PartitionKey, Fetch) {
    owner.run();
    let handle = owner.handles[0];
    let leader_epoch = owner.store().served_offsets(handle).unwrap().leader_epoch;
    (PartitionKey { shard, handle }, Fetch { partition: PARTITION, leader_epoch, is_committed, from: Offset(0) })
}

impl Subscribed {
    /// Without a key, the partition is on the other end of `LINK`.
    fn new(fixture: Fixture, key: Option<PartitionKey>, fetch: Fetch, credit: usize) -> Self {
        let mut server = WebSocketFixture::over(fixture, 1);
        let (reader, outlet) = (server.connect(), OutletId(4));
        let FastPath { env, messages, .. } = &mut server.fixture.fast_path;
        let feeds = messages.feeds.insert(Feeds::new(env, SETTINGS, 1 << 20));
        let Fetch { partition, leader_epoch, is_committed, .. } = fetch;
        feeds
            .cursors
            .open_feed(FEED, FeedSpec { partition, leader_epoch, is_committed, ends: Ends::default(), sink: Sink::Cursors });
        match key {
            Some(key) => assert!(feeds.watch_local(env, FEED, key, fetch)),
            None => feeds.watch_remote(FEED, LINK, fetch),
        }
        let spec = SubscriptionSpec {
            outlet,
            number: 7,
            is_tagged: false,
            credit: credit as i64,
            credit_max: 1 << 30,
            client: 0,
            selection: None,
        };
        feeds.cursors.open_outlet(outlet, Some(reader.number));
        feeds.cursors.open_subscription(SUBSCRIPTION, spec);
        feeds.cursors.open_cursor(CURSOR, SUBSCRIPTION, FEED, Offset(0));
        feeds.cursors.start_cursor(CURSOR, Position::default());
        server.settle();
        Self { server, reader }
    }

    fn local(mut fixture: Fixture, credit: usize) -> Self {
        let (key, fetch) = partition_of(&mut fixture, 0, true);
        Self::new(fixture, Some(key), fetch, credit)
    }

    fn cursors(&mut self) -> &mut Cursors {
        &mut self.server.fixture.fast_path.messages.feeds.as_mut().unwrap().cursors
    }

    fn pushes(&mut self) -> Vec<Vec<u8>> {
        self.server.settle();
        self.reader.messages()
    }

    fn produce(&mut self, count: u64) {
        let writer = self.server.connect();
        for content in 0..count {
            writer.send(&message(1, &[(0, batch(content))]));
            self.server.settle();
        }
    }

    fn needs_javascript(&self) -> bool {
        let WebSocketFixture { fixture, js_frames, .. } = &self.server;
        fixture.fast_path.has_js_events() || !fixture.store_events.is_empty() || !js_frames.is_empty()
    }
}

#[test]
fn a_cursor_gets_each_batch_until_it_is_closed() {
    let mut subscribed = Subscribed::local(Fixture::standard(6), 1 << 16);
    subscribed.produce(20);
    let pushes = subscribed.pushes();
    assert!(pushes.iter().enumerate().all(|(content, push)| push.ends_with(&batch(content as u64)[61..])));
    assert!(pushes.len() == 20 && !subscribed.needs_javascript());
    assert_eq!(
        (subscribed.cursors().close_cursor(CURSOR).next, subscribed.cursors().take_counters().deliveries),
        (Offset(20), 20)
    );
    subscribed.produce(1);
    assert!(subscribed.pushes().is_empty());
}

#[test]
fn a_cursor_stops_at_its_credit_and_catches_up_after_a_credit_message() {
    let mut subscribed = Subscribed::local(Fixture::standard(7), 3 * batch(0).len());
    subscribed.produce(10);
    assert_eq!(subscribed.pushes().len(), 3);
    subscribed.reader.send(&[0xb2, 1, 5, 8, 7, 0x10, 0xff, 0x7f]);
    assert!(matches!(&subscribed.pushes()[..], [push] if push.len() / batch(0).len() == 7 && push.ends_with(&batch(9)[61..])));
    assert!(!subscribed.needs_javascript());
    // No subscription has the number 8.
    subscribed.reader.send(&[0xb2, 1, 4, 8, 8, 0x10, 1]);
    assert!(subscribed.pushes().is_empty() && subscribed.needs_javascript());
}

#[test]
fn reads_of_the_log_are_small_for_a_while_after_a_live_push_on_the_same_connection() {
    let mut subscribed = Subscribed::local(Fixture::standard(9), 4 << 20);
    subscribed.cursors().close_cursor(CURSOR);
    let mut writer = subscribed.server.fixture.connect();
    for content in 0..300 {
        writer.send(&produce(0, -1, "t", &[(0, batch_of(content, 4000))]));
        subscribed.server.fixture.await_produce_response(&mut writer);
    }
    let read_size = |subscribed: &mut Subscribed, id| {
        subscribed.cursors().open_cursor(id, SUBSCRIPTION, FEED, Offset(300));
        subscribed.cursors().start_cursor(id, Position::default());
        subscribed.server.settle();
        let [Event::CursorRead { size_max, .. }] = subscribed.cursors().take_events()[..] else { panic!("expected one read") };
        subscribed.cursors().close_cursor(id);
        size_max
    };
    subscribed.cursors().open_cursor(CursorId(9), SUBSCRIPTION, FEED, Offset(300));
    subscribed.cursors().start_cursor(CursorId(9), Position { next: Offset(300), ..Position::default() });
    assert_eq!(read_size(&mut subscribed, CursorId(10)), 1 << 20);
    subscribed.produce(1);
    let sizes: Vec<usize> = (11..76).map(|id| read_size(&mut subscribed, CursorId(id))).collect();
    assert_eq!((&sizes[..64], sizes[64]), (&[256 << 10; 64][..], 1 << 20));
}

#[test]
fn a_stalled_subscriber_is_reported_and_gets_nothing_more_until_it_reads() {
    let mut subscribed = Subscribed::local(Fixture::standard(8), 1 << 16);
    subscribed.server.sim.set_send_buffer_size(100);
    subscribed.produce(3);
    let number = subscribed.reader.number;
    let is_reported = |event: &NetEvent| matches!(event, NetEvent::Drained { connection, unsent: 1.. } if *connection == number);
    assert!(subscribed.server.events.iter().any(is_reported));
    assert_eq!(subscribed.cursors().take_counters().deliveries, 1);
    for _ in 0..20 {
        drop(subscribed.reader.peer.read(usize::MAX));
        subscribed.server.settle();
    }
    assert_eq!(subscribed.cursors().close_cursor(CURSOR).next, Offset(3));
}

#[test]
fn a_follower_pushes_committed_batches_until_its_leader_epoch_ends() {
    let mut subscribed = Subscribed::local(following(4), 1 << 16);
    let handle = subscribed.server.fixture.handles[0];
    (0..2).for_each(|offset| receive(&mut subscribed.server.fixture, offset));
    assert!(subscribed.pushes().is_empty());
    subscribed.server.fixture.store().on_leader_offsets(handle, 2, Offset(1), Offset(0));
    assert!(matches!(&subscribed.pushes()[..], [push] if push.ends_with(&leaders_batch(0, 2, 200))));
    assert!(subscribed.cursors().take_events().is_empty());
    elect(&mut subscribed.server.fixture, 2, 3);
    subscribed.server.fixture.store().on_leader_offsets(handle, 3, Offset(2), Offset(0));
    assert!(subscribed.pushes().is_empty() && matches!(subscribed.cursors().take_events()[..], [Event::FeedUnwatched(FEED)]));
}

#[test]
fn a_feed_pushes_neither_open_nor_aborted_transactions() {
    for (ending, pushes_count, reads_count) in [(None, 0, 0), (Some(false), 0, 1), (Some(true), 1, 0)] {
        let mut subscribed = Subscribed::local(Fixture::standard(9), 1 << 16);
        let batches: Vec<_> = [data((1, 0), 0)].into_iter().chain(ending.map(|is_commit| marker((1, 0), is_commit, 0))).collect();
        subscribed.server.fixture.append_in_transactions(&batches);
        assert_eq!(
            (subscribed.pushes().len(), subscribed.cursors().take_events().len()),
            (pushes_count, reads_count),
            "{ending:?}"
        );
    }
}

#[test]
fn a_push_ends_before_an_open_transaction() {
    let mut subscribed = Subscribed::local(Fixture::standard(9), 1 << 16);
    subscribed.server.fixture.append_in_transactions(&[batch(0), data((1, 0), 0)]);
    assert!(matches!(&subscribed.pushes()[..], [push] if push.ends_with(&batch(0)[61..])));
}

/// Returns a subscriber, and the thread of its partition: another one of its node, or one of another node.
fn apart(is_remote: bool, is_committed: bool) -> (Subscribed, Fixture) {
    let [first, mut owner] = if is_remote { [10, 11].map(Fixture::standard) } else { Pair::seeded(10).0 };
    let (key, fetch) = partition_of(&mut owner, 1, is_committed);
    let mut subscribed = Subscribed::new(first, (!is_remote).then_some(key), fetch, 1 << 16);
    exchange(&mut subscribed, &mut owner);
    (subscribed, owner)
}

/// Runs both threads, carries their frames, and returns the number of pushes.
fn exchange(subscribed: &mut Subscribed, owner: &mut Fixture) -> usize {
    let carry = |from: &mut Fixture, to: &mut Fixture| {
        let events = from.fast_path.env.peer_frames.to_send.drain(..).map(|(link, frame)| match frame {
            Frame::Fetch { id, fetch } => (link, LinkEvent::Fetch { id, fetch }),
            Frame::Fetched { id, fetched } => (link, LinkEvent::Fetched { id, fetched }),
            other => panic!("unexpected frame {other:?}"),
        });
        to.fast_path.env.peer_frames.received.extend(events);
    };
    carry(&mut subscribed.server.fixture, owner);
    owner.run();
    carry(owner, &mut subscribed.server.fixture);
    subscribed.pushes().len()
}

#[test]
fn a_feed_of_another_shard_or_node_wakes_javascript_on_neither_thread() {
    for is_remote in [false, true] {
        let (mut subscribed, mut owner) = apart(is_remote, true);
        for content in 0..5 {
            owner.append_in_transactions(&[batch(content)]);
            assert_eq!(exchange(&mut subscribed, &mut owner), 1);
        }
        assert!(!owner.store_events.iter().any(|event| matches!(event, crate::storage::Event::HighWatermark { .. })));
        assert!(!subscribed.needs_javascript());
    }
}

#[test]
fn a_committed_feed_waits_for_the_marker_and_stops_at_an_abort() {
    for is_remote in [false, true] {
        for (is_committed, expected) in [(true, [0, 1, 0, 0]), (false, [1; 4])] {
            let (mut subscribed, mut owner) = apart(is_remote, is_committed);
            let pushes = [data((1, 0), 0), marker((1, 0), true, 0), data((2, 0), 0), marker((2, 0), false, 0)].map(|batch| {
                owner.append_in_transactions(&[batch]);
                exchange(&mut subscribed, &mut owner)
            });
            let asks_for_read = matches!(subscribed.cursors().take_events()[..], [Event::FeedRead { .. }]);
            assert_eq!((pushes, asks_for_read), (expected, is_committed));
        }
    }
}

#[test]
fn a_remote_feed_returns_to_javascript_if_the_leader_is_in_another_epoch_or_the_link_closes() {
    let mut owner = Fixture::standard(11);
    let (_, fetch) = partition_of(&mut owner, 0, true);
    let mut refused =
        Subscribed::new(Fixture::standard(10), None, Fetch { leader_epoch: fetch.leader_epoch + 1, ..fetch }, 1 << 16);
    exchange(&mut refused, &mut owner);
    assert!(matches!(refused.cursors().take_events()[..], [Event::FeedUnwatched(FEED)]));

    let (mut cut_off, mut owner) = apart(true, true);
    for fixture in [&mut owner, &mut cut_off.server.fixture] {
        fixture.fast_path.env.peer_frames.received.push((LINK, LinkEvent::Closed));
        fixture.run();
    }
    owner.append_in_transactions(&[batch(0)]);
    owner.run();
    assert!(owner.fast_path.env.peer_frames.to_send.is_empty());
    assert!(matches!(cut_off.cursors().take_events()[..], [Event::FeedUnwatched(FEED)]));
}

//! Tests both ends of forwarding. Each test runs one node's fast path, and stands in for its peer and for TypeScript.

use super::fixture::{FIRST_EPOCH, Fixture, TOPIC};
use super::messages::{WebSocketClient, WebSocketFixture, batch, message};
use super::record_checks::{keyed, visitor_rules};
use crate::fast_path::forwarded::{ForwardedBatch, ForwardedEvent};
use crate::fast_path::forwarder::{ForwarderEvent, InFlightLimits, RemoteRoute};
use crate::fast_path::{Access, Outcome, Protocol};
use crate::net::SlowPathState;
use crate::replication::frame::{Append, Appended, Frame};
use crate::replication::{LinkEvent, LinkId};
use crate::storage::AppendError;
use crate::storage::types::{Offset, PartitionId};

const LINK: LinkId = 9;
/// The fixture's own partitions are 0 to 2.
const REMOTE: RemoteRoute = RemoteRoute { link: LINK, partition: PartitionId { topic: TOPIC, index: 5 }, leader_epoch: 3 };
const STORED: Appended = Appended {
    base: Offset(77),
    next: Offset(78),
    log_start: Offset(0),
    timestamp: 1,
    leader_epoch: 3,
    is_buffered: false,
    is_duplicate: false,
};
const UNKNOWN: Outcome = Outcome::Rejected(AppendError::LeaderChanged);

/// A node that has a route to `REMOTE`, with a window of two batches.
struct Origin {
    server: WebSocketFixture,
    client: WebSocketClient,
}

impl Origin {
    fn new() -> Self {
        let mut server = WebSocketFixture::seeded(1);
        server.fixture.fast_path.require_grants();
        let client = server.connect();
        server.fixture.fast_path.grant(Protocol::WebSocket, client.number, TOPIC, Access::Write);
        server.fixture.fast_path.env.forwarder.open(LINK, InFlightLimits { count_max: 2, size_max: 1 << 20 }, 10_000);
        let mut origin = Self { server, client };
        assert!(!origin.is_served(1, &[(5, batch(1))]), "the first batch has no route");
        assert!(origin.send_from_js());
        origin.receive(LinkEvent::Appended { id: 1, result: Ok(STORED) });
        assert!(matches!(origin.js_events()[..], [(LINK, ForwarderEvent::Result(_))]));
        origin.sent();
        origin
    }

    fn send_from_js(&mut self) -> bool {
        let env = &mut self.server.fixture.fast_path.env;
        let append = Append { partition: REMOTE.partition, leader_epoch: 3, context: String::new(), batch: batch(1) };
        env.forwarder.send_for_js(&mut env.peer_frames, LINK, 1, append)
    }

    fn is_served(&mut self, request_id: u32, batches: &[(u32, Vec<u8>)]) -> bool {
        self.client.send(&message(request_id, batches));
        self.server.settle();
        let is_served = self.server.js_frames.is_empty();
        self.server.process_in_js(SlowPathState::Idle);
        is_served
    }

    fn receive(&mut self, event: LinkEvent) {
        self.server.fixture.fast_path.env.peer_frames.received.push((LINK, event));
        self.server.settle();
    }

    fn sent(&mut self) -> Vec<(LinkId, Frame)> {
        std::mem::take(&mut self.server.fixture.fast_path.env.peer_frames.to_send)
    }

    fn js_events(&mut self) -> Vec<(LinkId, ForwarderEvent)> {
        self.server.fixture.fast_path.env.forwarder.take_js_events()
    }

    fn failures(&mut self) -> Vec<Outcome> {
        let rejections = std::iter::from_fn(|| self.server.fixture.fast_path.messages.take_rejection());
        rejections.flat_map(|rejection| rejection.outcomes).map(|(outcome, _)| outcome).collect()
    }
}

#[test]
fn message_with_a_local_and_a_remote_batch_gets_its_response_once_the_leader_has_responded() {
    let mut origin = Origin::new();
    assert!(origin.is_served(1, &[(0, batch(1)), (5, batch(2))]));
    let append = Append { partition: REMOTE.partition, leader_epoch: 3, context: String::new(), batch: batch(2) };
    assert_eq!(origin.sent(), [(LINK, Frame::Append { id: 2, append })]);
    assert!(origin.client.messages().is_empty());
    origin.receive(LinkEvent::Appended { id: 2, result: Ok(STORED) });
    assert!(matches!(&origin.client.messages()[..], [response] if response.contains(&77)));
    assert!(origin.js_events().is_empty());
}

#[test]
fn batch_beyond_the_window_goes_to_javascript_which_then_has_priority() {
    let mut origin = Origin::new();
    assert!(!origin.is_served(1, &[(5, [batch(1), vec![0; 10_000]].concat())]), "the leader accepts no batch of that size");
    assert_eq!([1, 2, 3].map(|id| origin.is_served(id, &[(5, batch(1))])), [true, true, false]);
    assert!(!origin.send_from_js());
    origin.receive(LinkEvent::Appended { id: 2, result: Err("failure".to_owned()) });
    assert_eq!(origin.failures(), [Outcome::Failed("failure".to_owned())]);
    assert!(!origin.is_served(4, &[(5, batch(1))]));
    assert!(matches!(origin.js_events()[..], [(LINK, ForwarderEvent::Space)]));
    assert!(origin.is_served(5, &[(5, batch(1))]));
}

#[test]
fn closed_link_fails_its_batches_with_an_unknown_outcome_and_ends_its_routes() {
    let mut origin = Origin::new();
    assert!(origin.is_served(1, &[(5, batch(1))]));
    origin.receive(LinkEvent::Closed);
    assert_eq!(origin.failures(), [UNKNOWN]);
    assert!(!origin.is_served(2, &[(5, batch(1))]) && !origin.send_from_js());
    assert!(matches!(origin.js_events()[..], [(LINK, ForwarderEvent::Closed { had_batches: true })]));
}

#[test]
fn batch_for_a_former_leader_gets_one_result_even_if_the_response_comes_late() {
    let (mut origin, routes) = (Origin::new(), [REMOTE].into_iter().collect());
    assert!(origin.is_served(1, &[(5, batch(1))]));
    origin.server.fixture.fast_path.env.forwarder.remove_routes(&routes);
    assert!(!origin.is_served(2, &[(5, batch(1))]) && origin.failures().is_empty());
    origin.server.fixture.fast_path.env.forwarder.abandon(LINK, &routes);
    [2, 2, 99].into_iter().for_each(|id| origin.receive(LinkEvent::Appended { id, result: Ok(STORED) }));
    assert_eq!((origin.failures(), origin.client.messages().len()), (vec![UNKNOWN], 0));
}

#[test]
fn keys_and_partition_of_a_visitor_are_checked_before_its_batch_is_forwarded() {
    let mut origin = Origin::new();
    origin.server.fixture.set_policy(|policy| policy.produce.as_mut().unwrap().partitions_count = 6);
    origin.server.fixture.fast_path.grant_visitor(Protocol::WebSocket, origin.client.number, TOPIC, visitor_rules(), None, 1000);
    // Of these three keys, the first and the last belong in partition 5.
    assert!(!origin.is_served(1, &[(5, keyed(&[Some("bob/7")]).finish())]));
    assert!(!origin.is_served(1, &[(5, keyed(&[Some("ann/1")]).finish())]) && origin.sent().is_empty());
    assert!(origin.is_served(1, &[(5, keyed(&[Some("ann/0")]).finish())]));
}

/// A node that leads partitions 0 to 2.
struct Leader(Fixture);

impl Leader {
    fn receive(&mut self, id: u64, change: impl FnOnce(&mut Append)) {
        let (partition, leader_epoch) = (PartitionId { topic: TOPIC, index: 0 }, FIRST_EPOCH);
        let mut append = Append { partition, leader_epoch, context: String::new(), batch: keyed(&[None]).finish() };
        change(&mut append);
        self.0.fast_path.env.peer_frames.received.push((LINK, LinkEvent::Append { id, append }));
    }

    /// The id of each response, with the base offset if the batch was stored.
    fn responses(&mut self) -> Vec<(u64, Option<u64>)> {
        (0..200).for_each(|_| self.0.run());
        let response_in = |(_, frame)| match frame {
            Frame::Appended { id, result } => (id, result.ok().map(|stored| stored.base.0)),
            other => panic!("a leader sent {other:?}"),
        };
        self.0.fast_path.env.peer_frames.to_send.drain(..).map(response_in).collect()
    }

    fn numbers_in_js(&mut self) -> Vec<u64> {
        self.0.fast_path.forwarded.take_js_events().iter().map(|(batch, _)| batch.number).collect()
    }

    fn fail_from_js(&mut self, number: u64) {
        let fast_path = &mut self.0.fast_path;
        fast_path.forwarded.respond(&mut fast_path.env, ForwardedBatch { link: LINK, number }, Err(String::new()));
    }
}

#[test]
fn leader_leaves_other_epochs_transactions_and_broken_rules_to_javascript() {
    let cases: [fn(&mut Leader); 6] = [
        |leader| leader.receive(1, |append| append.leader_epoch += 1),
        |leader| leader.receive(1, |append| append.leader_epoch -= 1),
        |leader| leader.receive(1, |append| append.partition.index = 5),
        |leader| leader.receive(1, |append| append.context = "{}".to_owned()),
        |leader| {
            leader.0.set_policy(|policy| policy.produce.as_mut().unwrap().rules.needs_keys = true);
            leader.receive(1, |_| {});
        },
        |leader| {
            leader.0.fast_path.env.routing.accepts_writes = false;
            leader.receive(1, |_| {});
        },
    ];
    for prepare in cases {
        let mut leader = Leader(Fixture::standard(1));
        prepare(&mut leader);
        assert_eq!((leader.responses(), leader.numbers_in_js()), (vec![], vec![1]));
    }
}

#[test]
fn batches_of_a_partition_wait_for_those_that_javascript_has_and_keep_their_order() {
    let mut leader = Leader(Fixture::standard(1));
    (1..=5).for_each(|id| leader.receive(id, |append| append.leader_epoch += i32::from(id == 1 || id == 3)));
    leader.receive(6, |append| append.partition.index = 1);
    assert_eq!((leader.responses(), leader.numbers_in_js()), (vec![(6, Some(0))], vec![1, 2, 3]));
    [3, 1].into_iter().for_each(|number| leader.fail_from_js(number));
    assert_eq!(leader.responses(), [(3, None), (1, None)]);
    leader.fail_from_js(2);
    leader.receive(7, |_| {});
    assert_eq!(leader.responses(), [(2, None), (4, Some(0)), (5, Some(1)), (7, Some(2))]);
    assert!(!leader.0.fast_path.forwarded.has_unanswered());
}

#[test]
fn held_batches_of_a_closed_link_are_not_stored() {
    let mut leader = Leader(Fixture::standard(1));
    (1..=2).for_each(|id| leader.receive(id, |append| append.leader_epoch += i32::from(id == 1)));
    leader.0.fast_path.env.peer_frames.received.push((LINK, LinkEvent::Closed));
    leader.responses();
    leader.fail_from_js(1);
    assert!(leader.responses().is_empty() && !leader.0.fast_path.forwarded.is_open(LINK));
    let handle = leader.0.handles[0];
    assert_eq!(leader.0.store().partition(handle).unwrap().end(), Offset(0));
}

#[test]
fn javascript_words_the_stores_rejection_and_a_sender_beyond_its_window_is_refused() {
    let mut leader = Leader(Fixture::standard(1));
    (1..=17).for_each(|id| leader.receive(id, |append| *append.batch.last_mut().unwrap() ^= 1));
    assert_eq!(leader.responses(), [(17, None)]);
    let events = leader.0.fast_path.forwarded.take_js_events();
    assert_eq!(events.iter().filter(|(_, event)| matches!(event, ForwardedEvent::Rejected(_))).count(), 16);
}

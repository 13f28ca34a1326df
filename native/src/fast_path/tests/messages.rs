//! Tests which WebSocket messages the fast path serves without JavaScript, and what JavaScript is handed for the rest.

use super::fixture::{FIRST_EPOCH, Fixture, TOPIC};
use crate::fast_path::{Access, MessageLimits, Outcome, Protocol};
use crate::io::AlignedBuffer;
use crate::io::socket::sim::{SimPeer, SimSockets};
use crate::net::{ConnectionNumber, Framing, Net, NetEvent, NetSettings, RecvBufferId, SlowPathState};
use crate::protocol::records::masked::Mask;
use crate::protocol::websocket::{ProduceEntry, ProduceMessage};
use crate::storage::log::config::LogConfig;
use crate::storage::types::Durability;
use crate::testing::fuzz::produce_messages::write_client_message;
use crate::testing::sim::tests::fixture::batch_of;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

const POOL: usize = 4 << 20;

pub struct WebSocketFixture {
    pub fixture: Fixture,
    pub sim: SimSockets,
    net: Net,
    address: SocketAddr,
    _memory: AlignedBuffer,
    /// Frames handed to JavaScript that it has not processed yet. The last element is the request id.
    pub js_frames: Vec<(ConnectionNumber, RecvBufferId, u8)>,
    pub events: Vec<NetEvent>,
}

pub struct WebSocketClient {
    pub peer: SimPeer,
    pub number: ConnectionNumber,
}

impl WebSocketFixture {
    pub fn seeded(seed: u64) -> Self {
        Self::over(Fixture::standard(seed), seed)
    }

    pub fn over(mut fixture: Fixture, seed: u64) -> Self {
        fixture.fast_path.messages.limits = MessageLimits { size_max: 1 << 20, requests_max: 8, in_flight_size_max: 1 << 20 };
        let sim = SimSockets::seeded(seed);
        let memory = AlignedBuffer::new(POOL);
        let settings = NetSettings { framing: Framing::WebSocket, chunk_size: 4096, ..NetSettings::default() };
        let mut net = Net::new(Box::new(sim.clone()), settings, memory.io_slice(0, POOL), Arc::default()).expect("settings");
        let (_, address) = net.listen(SocketAddr::from((Ipv4Addr::LOCALHOST, 9080)), false).expect("listens");
        Self { fixture, sim, net, address, _memory: memory, js_frames: Vec::new(), events: Vec::new() }
    }

    fn run(&mut self) {
        let now = self.fixture.now();
        let mut events = Vec::new();
        self.net.tick(now.monotonic_ms, 1000, &mut events);
        self.net.events().extend(events);
        self.fixture.fast_path.dispatch_messages(&mut self.net, now, now.monotonic_ms * 1000);
        self.fixture.run();
        self.fixture.serve_messages(&mut self.net);
        let mut js_events = Vec::new();
        self.fixture.fast_path.messages.take_events(&self.net, 1000, &mut js_events);
        for event in js_events {
            match self.net.unmasked(event) {
                NetEvent::Frame { connection, buffer_id: recv_buffer, position, size, .. } => {
                    self.js_frames.push((connection, recv_buffer, self.net.frame(position, size).bytes()[1]));
                }
                other => self.events.push(other),
            }
        }
    }

    pub fn settle(&mut self) {
        (0..200).for_each(|_| self.run());
    }

    /// Connects a client and completes its handshake.
    pub fn connect(&mut self) -> WebSocketClient {
        let peer = self.sim.connect(self.address, Ipv4Addr::LOCALHOST);
        peer.write(b"GET /v1 HTTP/1.1\r\n\r\n");
        self.settle();
        let (number, ..) = self.js_frames[0];
        self.process_in_js(SlowPathState::Idle);
        WebSocketClient { peer, number }
    }

    /// Simulates JavaScript processing all its frames and then being in the given state.
    pub fn process_in_js(&mut self, state: SlowPathState) {
        for (number, recv_buffer, _) in std::mem::take(&mut self.js_frames) {
            self.net.set_slow_path_state(number, state);
            self.net.release(recv_buffer);
            self.net.complete_frame(number);
            self.net.on_frame_processed(number);
        }
    }
}

pub fn message(request_id: u32, batches: &[(u32, Vec<u8>)]) -> Vec<u8> {
    message_with(ProduceMessage { request_id, ..ProduceMessage::default() }, batches)
}

fn message_with(fields: ProduceMessage, batches: &[(u32, Vec<u8>)]) -> Vec<u8> {
    let mut bytes = b"t".to_vec();
    let entries = batches.iter().map(|(partition, batch)| {
        let from = bytes.len();
        bytes.extend_from_slice(batch);
        ProduceEntry { topic: 0..1, partition: *partition, batch: from..bytes.len() }
    });
    let message = ProduceMessage { entries: entries.collect(), ..fields };
    write_client_message(&bytes, &message)
}

impl WebSocketClient {
    /// Sends a complete message, masked with four distinct bytes.
    pub fn send(&self, message: &[u8]) {
        let [high, low] = (message.len() as u16).to_be_bytes();
        let size: &[u8] = if message.len() < 126 { &[0x80 | low] } else { &[0xfe, high, low] };
        let (mut content, mask) = (message.to_vec(), Mask([0x37, 0xfa, 0x21, 0x3d]));
        mask.toggle(&mut content);
        self.peer.write(&[&[0x82][..], size, &mask.0, &content].concat());
    }

    /// The payload of each message received since the last call.
    pub fn messages(&self) -> Vec<Vec<u8>> {
        let bytes = self.peer.read(usize::MAX);
        let (mut messages, mut rest) = (Vec::new(), &bytes[..]);
        while let [0x82, short, after @ ..] = rest {
            let (size, content) = match short {
                126 => (usize::from(u16::from_be_bytes([after[0], after[1]])), &after[2..]),
                _ => (usize::from(*short), after),
            };
            messages.push(content[..size].to_vec());
            rest = &content[size..];
        }
        assert!(rest.is_empty());
        messages
    }
}

pub fn batch(content: u64) -> Vec<u8> {
    // Large enough that its frame uses the 16-bit length encoding.
    batch_of(content, 200)
}

#[test]
fn eligible_messages_are_served_without_javascript() {
    let mut server = WebSocketFixture::seeded(1);
    let client = server.connect();
    client.send(&message(7, &[(0, batch(1)), (2, batch(2))]));
    client.send(&message(8, &[(0, batch(3))]));
    server.settle();
    let epoch = FIRST_EPOCH as u8;
    // Each result holds the leader epoch and the durability (synced). The second message's result also has a non-zero offset.
    let result = [0x0a, 4, 0x18, epoch, 0x30, 2];
    let first = [&[8, 7, 0x52, 12][..], &result, &result].concat();
    let second = vec![8, 8, 0x52, 8, 0x0a, 6, 0x10, 1, 0x18, epoch, 0x30, 2];
    // A message for one partition may be responded to before an earlier one for two.
    let mut responses = client.messages();
    responses.sort();
    assert_eq!(responses, [first, second]);
    assert!(server.js_frames.is_empty() && server.fixture.fast_path.messages.in_flight_count() == 0);
}

#[test]
fn messages_wait_or_take_the_slow_path_while_javascript_is_busy() {
    let mut server = WebSocketFixture::seeded(2);
    let client = server.connect();
    // A ping, which native code does not handle, followed by padding.
    client.send(&[[8, 1, 0x1a, 0].to_vec(), vec![0; 130]].concat());
    server.settle();
    client.send(&message(2, &[(0, batch(1))]));
    server.settle();
    assert_eq!((server.js_frames.len(), client.messages().len()), (1, 0));
    server.process_in_js(SlowPathState::Quick);
    server.settle();
    assert_eq!((server.js_frames.len(), client.messages().len()), (0, 0));
    server.net.set_slow_path_state(client.number, SlowPathState::Idle);
    server.settle();
    assert_eq!((server.js_frames.len(), client.messages().len()), (0, 1));
    server.net.set_slow_path_state(client.number, SlowPathState::Busy);
    client.send(&message(3, &[(0, batch(2))]));
    server.settle();
    assert_eq!((server.js_frames.len(), client.messages().len()), (1, 0));
}

#[test]
fn slow_path_messages_are_handed_over_without_waiting() {
    let mut server = WebSocketFixture::seeded(9);
    let client = server.connect();
    server.net.set_slow_path_state(client.number, SlowPathState::Quick);
    let compacted = |request_id: u32| message(request_id, &[(7, batch(request_id.into()))]);
    client.send(&compacted(1));
    client.send(&compacted(2));
    server.settle();
    assert_eq!(server.js_frames.len(), 2);
    // An eligible message is held until an ineligible one follows it.
    client.send(&message(3, &[(0, batch(3))]));
    server.settle();
    assert_eq!((server.js_frames.len(), server.fixture.fast_path.messages.has_deferred()), (2, true));
    client.send(&compacted(4));
    server.settle();
    assert_eq!((server.js_frames.len(), server.fixture.fast_path.messages.has_deferred()), (4, false));
    assert!(server.js_frames.iter().map(|(.., request_id)| *request_id).eq(1..=4), "frames are handed over in order");
}

#[test]
fn no_frames_are_held_while_javascript_waits_on_a_ring() {
    let mut server = WebSocketFixture::seeded(12);
    let client = server.connect();
    server.net.set_slow_path_state(client.number, SlowPathState::Quick);
    client.send(&message(1, &[(0, batch(1))]));
    server.settle();
    assert_eq!((server.js_frames.len(), server.fixture.fast_path.messages.has_deferred()), (0, true));
    server.fixture.fast_path.set_shard_paused(0, true);
    client.send(&message(2, &[(0, batch(2))]));
    server.settle();
    assert_eq!((server.js_frames.len(), server.fixture.fast_path.messages.has_deferred()), (2, false));
}

#[test]
fn held_frame_goes_to_javascript_if_an_earlier_message_takes_long() {
    let mut server = WebSocketFixture::seeded(12);
    let client = server.connect();
    server.net.set_slow_path_state(client.number, SlowPathState::Quick);
    client.send(&message(1, &[(0, batch(1))]));
    server.settle();
    assert!(server.js_frames.is_empty());
    server.fixture.elapsed_ms += server.fixture.fast_path.deadline_ms().unwrap() - server.fixture.now().monotonic_ms;
    server.run();
    assert_eq!(server.js_frames.len(), 1);
}

#[test]
fn end_of_stream_does_not_overtake_held_frames() {
    let mut server = WebSocketFixture::seeded(10);
    let client = server.connect();
    server.net.set_slow_path_state(client.number, SlowPathState::Quick);
    client.send(&message(1, &[(0, batch(1))]));
    server.settle();
    assert!(server.js_frames.is_empty());
    client.peer.shutdown_write();
    server.settle();
    assert_eq!(server.js_frames.len(), 1);
    assert!(server.events.contains(&NetEvent::PeerShutdown { connection: client.number }));
}

#[test]
fn rejected_message_goes_to_javascript() {
    let mut server = WebSocketFixture::seeded(3);
    let client = server.connect();
    let mut damaged = batch(1);
    *damaged.last_mut().unwrap() ^= 1;
    client.send(&message(4, &[(0, damaged), (1, batch(2))]));
    server.settle();
    let rejection = server.fixture.fast_path.messages.take_rejection().expect("one batch was corrupt");
    assert_eq!((rejection.connection, rejection.request_id), (client.number, Some(4)));
    assert!(matches!(rejection.outcomes[..], [(Outcome::Rejected(_), 0), (Outcome::Stored(_), 0)]));
    assert!(client.messages().is_empty());
}

#[test]
fn a_message_without_acks_gets_its_response_at_once_and_javascript_learns_of_a_failure() {
    let mut server = WebSocketFixture::seeded(3);
    let client = server.connect();
    server.fixture.is_disk_stalled = true;
    client.send(&message_with(ProduceMessage { request_id: 4, acks: 2, ..ProduceMessage::default() }, &[(0, batch(1))]));
    server.settle();
    assert_eq!(client.messages(), [[8, 4, 0x52, 2, 0x0a, 0]]);
    assert_eq!(server.fixture.fast_path.messages.in_flight_usage(client.number, 4).count, 0);
    server.fixture.elapsed_ms += 30_000;
    server.settle();
    assert_eq!(server.fixture.fast_path.messages.take_rejection().expect("the message timed out").request_id, None);
}

#[test]
fn an_unsynced_batch_is_not_acknowledged_to_a_message_that_requires_a_sync() {
    // The fixture's policy says that the topic is synced, as it would just after the durability was lowered.
    let config = LogConfig { durability: Durability::Buffered, ..LogConfig::default() };
    let mut server = WebSocketFixture::over(Fixture::seeded(3).with_topic(1, config), 3);
    let client = server.connect();
    client
        .send(&message_with(ProduceMessage { request_id: 4, durability_min: 2, ..ProduceMessage::default() }, &[(0, batch(1))]));
    server.settle();
    assert!(client.messages().is_empty());
    assert!(server.fixture.fast_path.messages.take_rejection().expect("the batch is not synced").requires_sync);
}

#[test]
fn timed_out_message_goes_to_javascript() {
    let mut server = WebSocketFixture::seeded(4);
    let client = server.connect();
    server.fixture.is_disk_stalled = true;
    client.send(&message(4, &[(0, batch(1))]));
    server.settle();
    assert_eq!(server.fixture.fast_path.messages.in_flight_usage(client.number, 4).count, 1);
    server.fixture.elapsed_ms += 30_000;
    server.settle();
    let rejection = server.fixture.fast_path.messages.take_rejection().expect("the message timed out");
    assert!(matches!(rejection.outcomes[..], [(Outcome::TimedOut, _)]));
    server.fixture.is_disk_stalled = false;
    server.settle();
    assert!(client.messages().is_empty() && server.fixture.fast_path.messages.in_flight_count() == 0);
}

#[test]
fn messages_beyond_the_in_flight_limit_take_the_slow_path() {
    let mut server = WebSocketFixture::seeded(5);
    let client = server.connect();
    server.fixture.is_disk_stalled = true;
    (1..=9).for_each(|request_id| client.send(&message(request_id, &[(0, batch(request_id.into()))])));
    server.settle();
    assert_eq!((server.fixture.fast_path.messages.in_flight_count(), server.js_frames.len()), (8, 1));
    let usage = server.fixture.fast_path.messages.in_flight_usage(client.number, 3);
    assert!(usage.has_id && usage.count == 8);
}

#[test]
fn message_needs_a_write_grant_once_grants_are_required() {
    let mut server = WebSocketFixture::seeded(20);
    server.fixture.fast_path.require_grants();
    let client = server.connect();
    let is_served = |server: &mut WebSocketFixture| {
        client.send(&message(7, &[(0, batch(1))]));
        server.settle();
        let is_served = server.js_frames.is_empty();
        assert_eq!(client.messages().len(), usize::from(is_served));
        server.process_in_js(SlowPathState::Idle);
        is_served
    };
    server.fixture.fast_path.grant(Protocol::Kafka, client.number, TOPIC, Access::Write);
    server.fixture.fast_path.grant(Protocol::WebSocket, client.number, TOPIC, Access::Read);
    assert!(!is_served(&mut server));
    for revokes_all in [false, true] {
        server.fixture.fast_path.grant(Protocol::WebSocket, client.number, TOPIC, Access::Write);
        assert!(is_served(&mut server));
        match revokes_all {
            true => server.fixture.fast_path.revoke_all_grants(),
            false => server.fixture.fast_path.revoke_grants(Protocol::WebSocket, client.number),
        }
        assert!(!is_served(&mut server));
    }
}

//! TLS listeners, and connections whose input is passed through. The sockets are simulated.

use super::harness::frame;
use crate::io::AlignedBuffer;
use crate::io::socket::sim::{SimPeer, SimSockets};
use crate::io::socket::tls::test_client::{TlsClient, credentials};
use crate::io::socket::tls::{ClientAuth, TlsSockets};
use crate::net::handshakes::STEPS_PER_TICK;
use crate::net::{Framing, Net, NetEvent, NetSettings, RejectReason, TlsListener};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

const POOL_SIZE: usize = 1 << 20;
const TIMEOUT_MS: u64 = 5000;

struct Fixture {
    sim: SimSockets,
    net: Net,
    pool: AlignedBuffer,
    address: SocketAddr,
    now_ms: u64,
    events: Vec<NetEvent>,
}

impl Fixture {
    fn new(framing: Framing, client_auth: ClientAuth) -> Self {
        let (sim, pool) = (SimSockets::seeded(1), AlignedBuffer::new(POOL_SIZE));
        let settings = NetSettings { framing, handshake_ms: TIMEOUT_MS, ..NetSettings::default() };
        let sockets = TlsSockets::over(Box::new(sim.clone()));
        let mut net = Net::new(Box::new(sockets), settings, pool.io_slice(0, POOL_SIZE), Arc::default()).unwrap();
        let tls = TlsListener { credentials: credentials(), client_auth };
        let (_, address) = net.listen_tls(SocketAddr::from((Ipv4Addr::LOCALHOST, 0)), false, tls).unwrap();
        Self { sim, net, pool, address, now_ms: 0, events: Vec::new() }
    }

    fn kafka() -> Self {
        Self::new(Framing::Kafka, ClientAuth::None)
    }

    fn connect(&self) -> SimPeer {
        self.sim.connect(self.address, Ipv4Addr::LOCALHOST)
    }

    /// Runs enough ticks for everything written to arrive, and takes the events.
    fn settle(&mut self) -> Vec<NetEvent> {
        (0..64).for_each(|_| self.tick());
        std::mem::take(&mut self.events)
    }

    fn tick(&mut self) {
        self.net.tick(self.now_ms, 1000, &mut self.events);
    }

    /// Runs a handshake up to the client's last records, which are not written yet.
    fn greet(&mut self, peer: &SimPeer) -> TlsClient {
        let mut client = TlsClient::new();
        peer.write(&client.records());
        assert_eq!(self.settle(), []);
        client.open(&peer.read(usize::MAX));
        client
    }

    fn failure(&mut self) -> Option<String> {
        self.net.take_handshake_failure().map(|(_, reason)| reason)
    }

    fn bytes_of(&self, event: NetEvent) -> &[u8] {
        let NetEvent::Frame { position, size, .. } = event else { panic!("{event:?} is not a frame") };
        &self.pool.bytes()[position..position + size]
    }
}

fn rejected(reason: RejectReason) -> NetEvent {
    NetEvent::Rejected { listener: 0, reason }
}

#[test]
fn a_connection_is_accepted_after_its_handshake_and_before_a_request_that_arrives_with_it() {
    let mut fixture = Fixture::kafka();
    let peer = fixture.connect();
    let mut client = fixture.greet(&peer);
    peer.write(&[client.records(), client.seal(&frame(b"request"))].concat());
    let [NetEvent::Accepted { connection, .. }, request] = fixture.settle()[..] else { panic!("unexpected events") };
    assert_eq!(fixture.bytes_of(request), b"request");
    assert_eq!(fixture.net.peer_certificate(connection), None);
    fixture.now_ms += TIMEOUT_MS;
    assert_eq!(fixture.settle(), []);
}

#[test]
fn a_client_without_a_required_certificate_gets_an_alert_and_its_request_is_never_delivered() {
    let mut fixture = Fixture::new(Framing::Kafka, ClientAuth::Required);
    let peer = fixture.connect();
    let mut client = fixture.greet(&peer);
    peer.write(&[client.records(), client.seal(&frame(b"request"))].concat());
    assert_eq!(fixture.settle(), [rejected(RejectReason::TlsHandshake)]);
    assert_eq!(fixture.failure().unwrap(), "the peer presented no certificate, and one is required");
    assert!(!peer.read(usize::MAX).is_empty() && peer.has_ended());
    assert_eq!(fixture.net.connections_count(), 1, "it lingers, so that no reset overtakes the alert");
    peer.shutdown_write();
    assert_eq!(fixture.settle(), []);
    assert_eq!(fixture.net.connections_count(), 0);
}

#[test]
fn a_plaintext_request_is_rejected_and_a_health_check_is_not_reported() {
    let mut fixture = Fixture::kafka();
    fixture.connect().write(&frame(b"request"));
    fixture.connect().shutdown_write();
    assert_eq!(fixture.settle(), [rejected(RejectReason::TlsHandshake)]);
    assert_eq!((fixture.failure().as_deref(), fixture.failure()), (Some("the peer is not using TLS"), None));
}

#[test]
fn a_handshake_times_out_even_if_bytes_keep_arriving() {
    let mut fixture = Fixture::kafka();
    let (peer, hello) = (fixture.connect(), TlsClient::new().records());
    for byte in &hello[..10] {
        peer.write(&[*byte]);
        assert_eq!(fixture.settle(), []);
        fixture.now_ms += TIMEOUT_MS / 10;
    }
    assert_eq!(fixture.net.deadline_ms(), Some(TIMEOUT_MS));
    assert_eq!(fixture.settle(), [rejected(RejectReason::TlsTimeout)]);
    assert_eq!((fixture.net.connections_count(), fixture.sim.open_count()), (0, 0));
}

#[test]
fn the_handshakes_of_one_address_do_not_delay_that_of_another() {
    let mut fixture = Fixture::kafka();
    let flood: Vec<_> = (0..200).map(|_| fixture.connect()).collect();
    let other = fixture.sim.connect(fixture.address, Ipv4Addr::new(10, 0, 0, 1));
    let hello = TlsClient::new().records();
    flood.iter().chain([&other]).for_each(|peer| peer.write(&hello));
    while other.read(usize::MAX).is_empty() {
        fixture.tick();
    }
    assert!(flood.iter().filter(|peer| !peer.read(usize::MAX).is_empty()).count() < 100);
}

#[test]
fn a_handshake_that_has_begun_finishes_before_the_rest_of_a_crowd_begins() {
    let mut fixture = Fixture::kafka();
    let first = fixture.connect();
    let mut client = fixture.greet(&first);
    let crowd: Vec<_> = (1..=200).map(|host| fixture.sim.connect(fixture.address, Ipv4Addr::new(10, 0, 0, host))).collect();
    fixture.settle();
    let hello = TlsClient::new().records();
    crowd.iter().for_each(|peer| peer.write(&hello));
    (0..4).for_each(|_| fixture.tick());
    first.write(&client.records());
    while fixture.events.is_empty() {
        fixture.tick();
    }
    assert!(crowd.iter().filter(|peer| !peer.read(usize::MAX).is_empty()).count() < 100);
}

#[test]
fn clients_that_gave_up_while_they_waited_cost_no_signature() {
    let mut fixture = Fixture::kafka();
    let crowd: Vec<_> = (0..200).map(|_| fixture.connect()).collect();
    fixture.settle();
    let hello = TlsClient::new().records();
    for peer in &crowd {
        peer.write(&hello);
        peer.shutdown_write();
    }
    (0..4).for_each(|_| drop(fixture.settle()));
    assert_eq!(fixture.net.connections_count(), 0);
    assert!(crowd.iter().filter(|peer| !peer.read(usize::MAX).is_empty()).count() < 100);
}

#[test]
fn one_tick_signs_only_a_few_handshakes() {
    let mut fixture = Fixture::kafka();
    let mut peers: Vec<_> = (0..10 * STEPS_PER_TICK).map(|_| fixture.connect()).collect();
    peers.iter().for_each(|peer| peer.write(&TlsClient::new().records()));
    for _ in 0..1000 {
        let count = peers.len();
        fixture.tick();
        peers.retain(|peer| peer.read(usize::MAX).is_empty());
        assert!(count - peers.len() <= STEPS_PER_TICK);
    }
    assert!(peers.is_empty());
}

#[test]
fn a_drain_closes_pending_handshakes_without_an_event() {
    let mut fixture = Fixture::kafka();
    let peer = fixture.connect();
    fixture.greet(&peer);
    fixture.net.drain();
    assert_eq!((fixture.settle(), fixture.net.connections_count()), (Vec::new(), 0));
}

#[test]
fn passed_through_bytes_arrive_one_part_at_a_time_and_eof_leaves_the_connection_open() {
    let mut fixture = Fixture::new(Framing::WebSocket, ClientAuth::None);
    let peer = fixture.connect();
    let mut client = fixture.greet(&peer);
    let body: Vec<u8> = (0..100_000_u32).map(|at| (at ^ at >> 8) as u8).collect();
    let request = [b"POST / HTTP/1.1\r\n\r\n", &body[..]].concat();
    peer.write(&[client.records(), client.seal(&request), client.seal_end()].concat());
    let (mut events, mut received) = (fixture.settle().split_off(1), Vec::<u8>::new());
    while let [event @ NetEvent::Frame { connection, buffer_id, .. }] = events[..] {
        received.extend(fixture.bytes_of(event));
        fixture.net.pass_through(connection);
        fixture.net.release(buffer_id);
        fixture.net.complete_frame(connection);
        events = fixture.settle();
    }
    assert!(received == request);
    assert!(matches!(events[..], [NetEvent::PeerShutdown { .. }]), "{events:?}");
    assert_eq!(fixture.net.connections_count(), 1);
}

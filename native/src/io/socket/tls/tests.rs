//! What the TLS layer adds to the contract that `contract_tests` checks. The sockets are simulated.

use super::test_client::{AUTHORITY, Authority, TlsClient, credentials, server_session};
use super::*;
use crate::io::disk::sim::Random;
use crate::io::socket::sim::{SimPeer, SimSockets};
use crate::io::{AlignedBuffer, SharedFile};
use std::net::Ipv4Addr;

const STEPS_MAX: usize = 10_000;

struct Fixture {
    sim: SimSockets,
    sockets: TlsSockets,
    listener: SocketId,
    address: SocketAddr,
}

impl Fixture {
    fn new(seed: u64) -> Self {
        let sim = SimSockets::seeded(seed);
        let mut sockets = TlsSockets::over(Box::new(sim.clone()));
        let (listener, address) = sockets.listen(SocketAddr::from((Ipv4Addr::LOCALHOST, 0)), false, 1 << 40).unwrap();
        Self { sim, sockets, listener, address }
    }

    fn start(&mut self, session: TlsSession) -> (SocketId, SimPeer) {
        let peer = self.sim.connect(self.address, Ipv4Addr::LOCALHOST);
        let (socket, _) = self.sockets.accept(self.listener).unwrap();
        self.sockets.watch(socket, socket.0 as u64).unwrap();
        self.sockets.start(socket, socket.0 as u64, session);
        (socket, peer)
    }

    fn poll(&mut self) -> Vec<Readiness> {
        let mut ready = Vec::new();
        self.sockets.poll(&mut ready);
        ready
    }

    fn established(&mut self) -> (SocketId, SimPeer, TlsClient) {
        let ((socket, peer), mut client) = (self.start(server_session()), TlsClient::new());
        while self.sockets.handshake(socket) != Handshake::Complete {
            client.open(&peer.read(usize::MAX));
            peer.write(&client.records());
            self.poll();
        }
        (socket, peer, client)
    }

    /// Runs both sides of a handshake in this layer, until the server's side has ended.
    fn link(&mut self, client: TlsSession, server: TlsSession) -> Link {
        let link = Link { client: self.start(client), server: self.start(server) };
        for _ in 0..STEPS_MAX {
            link.exchange(self);
            self.sockets.handshake(link.client.0);
            if self.sockets.handshake(link.server.0) != Handshake::Pending {
                return link;
            }
        }
        panic!("the handshake never ended");
    }

    fn send(&mut self, socket: SocketId, bytes: &[u8]) -> IoResult<usize> {
        let mut memory = AlignedBuffer::new(bytes.len());
        memory.bytes_mut()[..bytes.len()].copy_from_slice(bytes);
        let mut sends = [Send { socket, slices: 0..1, has_more: false, result: Ok(0) }];
        self.sockets.send(&[memory.io_slice(0, bytes.len())], &mut sends);
        sends[0].result
    }

    fn receive(&mut self, socket: SocketId, size: usize) -> IoResult<Vec<u8>> {
        let memory = AlignedBuffer::new(size);
        let mut receives = [Receive { socket, target: memory.io_slice(0, size), result: Ok(0) }];
        self.sockets.receive(&mut receives);
        receives[0].result.map(|count| memory.bytes()[..count].to_vec())
    }

    /// Polls until everything that the peers have written has arrived.
    fn deliver(&mut self) {
        (0..64).for_each(|_| drop(self.poll()));
    }
}

struct Link {
    client: (SocketId, SimPeer),
    server: (SocketId, SimPeer),
}

impl Link {
    fn exchange(&self, fixture: &mut Fixture) {
        self.server.1.write(&self.client.1.read(usize::MAX));
        self.client.1.write(&self.server.1.read(usize::MAX));
        fixture.deliver();
    }
}

fn failure_of(client: &TlsCredentials, name: &str, server: &TlsCredentials, client_auth: ClientAuth) -> Option<String> {
    let mut fixture = Fixture::new(1);
    let link = fixture.link(client.client_session(name).unwrap(), server.server_session(client_auth).unwrap());
    fixture.sockets.failure(link.client.0).or(fixture.sockets.failure(link.server.0)).map(str::to_owned)
}

#[test]
fn two_nodes_of_one_authority_verify_each_other_and_exchange_bytes() {
    let (one, other) = (AUTHORITY.issue("10.0.0.1"), AUTHORITY.issue("10.0.0.2"));
    let client = one.trusting(&AUTHORITY).client_session("10.0.0.2").unwrap();
    let mut fixture = Fixture::new(1);
    let link = fixture.link(client, other.trusting(&AUTHORITY).server_session(ClientAuth::Required).unwrap());
    assert_eq!(fixture.sockets.peer_certificate(link.server.0), Some(&one.der[..]));
    assert_eq!(fixture.sockets.peer_certificate(link.client.0), Some(&other.der[..]));
    for (from, to) in [(link.client.0, link.server.0), (link.server.0, link.client.0)] {
        assert_eq!(fixture.send(from, b"hello"), Ok(5));
        link.exchange(&mut fixture);
        assert_eq!(fixture.receive(to, 64).unwrap(), b"hello");
    }
}

#[test]
fn a_certificate_from_another_authority_or_for_another_name_is_rejected() {
    let (member, untrusted) = (credentials(), Authority::generate().issue("localhost").trusting(&AUTHORITY));
    let is_rejected = |failure: Option<String>| failure.is_some_and(|reason| reason.contains("invalid peer certificate"));
    assert_eq!(failure_of(&member, "localhost", &member, ClientAuth::Required), None);
    assert!(is_rejected(failure_of(&member, "elsewhere", &member, ClientAuth::Required)));
    assert!(is_rejected(failure_of(&member, "localhost", &untrusted, ClientAuth::Required)));
    assert!(is_rejected(failure_of(&untrusted, "localhost", &member, ClientAuth::Required)));
    assert!(is_rejected(failure_of(&untrusted, "localhost", &member, ClientAuth::Requested)));
}

#[test]
fn a_reload_applies_to_new_sessions_and_a_failed_one_changes_nothing() {
    let (server, client) = (AUTHORITY.issue("old").trusting(&AUTHORITY), credentials());
    let (renewed, authorities) = (AUTHORITY.issue("new"), AUTHORITY.pem());
    let other_key = AUTHORITY.issue("other").key;
    let mismatched = PemFiles { key: other_key.as_bytes(), ..renewed.files(Some(&authorities)) };
    assert_eq!(server.reload(mismatched), Err("the private key does not belong to the first certificate".to_owned()));
    assert_eq!(failure_of(&client, "old", &server, ClientAuth::Required), None);
    server.reload(renewed.files(Some(&authorities))).unwrap();
    assert_eq!(failure_of(&client, "new", &server, ClientAuth::Required), None);
}

#[test]
fn unusable_files_get_an_error_that_does_not_quote_them() {
    let identity = AUTHORITY.issue("localhost");
    let files = identity.files(None);
    let error_of = |files| TlsCredentials::new(files, TlsVersions::Tls13).err().unwrap();
    let (cut_key, cut_certificate) = (&files.key[..100], &files.certificates[..100]);
    assert_eq!(error_of(PemFiles { key: cut_key, ..files }), "the key file is not valid PEM, or its key is encrypted");
    assert_eq!(
        error_of(PemFiles { key: files.certificates, ..files }),
        "the key file has no unencrypted private key in PEM format"
    );
    assert_eq!(error_of(PemFiles { certificates: cut_certificate, ..files }), "the certificate file is not valid PEM");
    assert_eq!(error_of(PemFiles { authorities: Some(files.key), ..files }), "the CA file has no certificate in PEM format");
    let without_authorities = TlsCredentials::new(files, TlsVersions::Tls13).unwrap();
    assert!(without_authorities.server_session(ClientAuth::Requested).is_err());
    assert!(without_authorities.client_session("localhost").is_err());
}

#[test]
fn a_send_is_complete_only_when_the_socket_has_taken_every_record() {
    for seed in 0..10 {
        let (mut fixture, mut random) = (Fixture::new(seed), Random::new(seed));
        let (socket, peer, mut client) = fixture.established();
        fixture.sim.set_send_buffer_size(1 + random.below(30_000) as usize);
        let bytes: Vec<u8> = (0..200_000_u32).map(|at| (at ^ at >> 8) as u8).collect();
        let (mut sent, mut read) = (0, Vec::new());
        while sent < bytes.len() {
            let size_max = if random.coin() { 3 } else { 100_000 };
            let end = bytes.len().min(sent + 1 + random.below(size_max) as usize);
            sent += fixture.send(socket, &bytes[sent..end]).unwrap();
            read.extend(client.open(&peer.read(usize::MAX)));
            assert!(sent < end || read.len() == sent, "seed {seed}: accepted bytes are still in the session");
            fixture.poll();
        }
        assert!(read == bytes, "seed {seed}");
        assert_eq!(fixture.sockets.blocked_count, 0);
    }
}

#[test]
fn a_send_that_does_not_resume_with_the_withheld_byte_fails() {
    let mut fixture = Fixture::new(1);
    let (socket, ..) = fixture.established();
    fixture.sim.set_send_buffer_size(0);
    assert_eq!(fixture.send(socket, b"abc"), Ok(2));
    fixture.sim.set_send_buffer_size(1000);
    assert_eq!(fixture.send(socket, b"x"), Err(IoError(libc::EPROTO)));
}

#[test]
fn many_full_sockets_hold_a_small_burst_each() {
    let mut fixture = Fixture::new(1);
    let sockets: Vec<_> = (0..=BLOCKED_MAX).map(|_| fixture.established().0).collect();
    fixture.sim.set_send_buffer_size(0);
    let held: Vec<_> = sockets.iter().map(|socket| fixture.send(*socket, &[7; 2 * BURST_SIZE]).unwrap() + 1).collect();
    assert_eq!((held[BLOCKED_MAX - 1], held[BLOCKED_MAX]), (BURST_SIZE, SMALL_BURST_SIZE));
    sockets.into_iter().for_each(|socket| fixture.sockets.close(socket));
    assert_eq!(fixture.sockets.blocked_count, 0);
}

#[test]
fn a_file_that_is_not_in_the_page_cache_is_not_read() {
    let mut fixture = Fixture::new(1);
    let (socket, peer, _) = fixture.established();
    // A hole has no pages until it is read.
    let path = std::env::temp_dir().join(format!("millrace-tls-hole-{}", std::process::id()));
    std::fs::File::create(&path).unwrap().set_len(1 << 16).unwrap();
    let file = SharedFile::open(&path).unwrap();
    std::fs::remove_file(path).unwrap();
    let span = FileSpan { file: file.number(), position: 0, size: 1 << 16 };
    let mut sends = [SendSpan { socket, span, sent: 0, result: Ok(()) }];
    fixture.sockets.send_spans(&mut sends);
    assert_eq!((sends[0].sent, sends[0].result), (0, Err(IoError::WOULD_BLOCK)));
    assert!(peer.read(usize::MAX).is_empty());
}

#[test]
fn a_flood_of_key_updates_and_tiny_records_is_processed_a_part_at_a_time() {
    let mut fixture = Fixture::new(1);
    let (socket, peer, mut client) = fixture.established();
    let count = 2000;
    (0..count).for_each(|_| peer.write(&[client.seal_key_update(), client.seal(b"x")].concat()));
    fixture.deliver();
    let mut received = fixture.receive(socket, 1 << 16).unwrap().len();
    assert!(received < count / 2, "{received}");
    while received < count {
        assert!(fixture.sockets.has_pending_events(), "nothing else would report the rest");
        fixture.poll();
        received += fixture.receive(socket, 1 << 16).unwrap().len();
    }
}

#[test]
fn eof_after_a_partial_record_is_reported() {
    let mut fixture = Fixture::new(1);
    let (socket, peer, mut client) = fixture.established();
    peer.write(&client.seal(b"never complete")[..20]);
    peer.shutdown_write();
    fixture.deliver();
    assert_eq!(fixture.receive(socket, 64), Ok(Vec::new()));
}

#[test]
fn a_changed_or_replayed_record_ends_the_connection_after_the_intact_bytes() {
    for is_replay in [false, true] {
        let mut fixture = Fixture::new(1);
        let (socket, peer, mut client) = fixture.established();
        let (first, mut second) = (client.seal(b"intact"), client.seal(b"changed"));
        second[7] ^= 1;
        peer.write(&[&first[..], if is_replay { &first } else { &second }].concat());
        fixture.deliver();
        assert_eq!(fixture.receive(socket, 64).unwrap(), b"intact");
        assert_eq!(fixture.receive(socket, 64), Err(IoError(libc::EPROTO)));
        assert_eq!(fixture.send(socket, b"more"), Err(IoError(libc::EPROTO)));
    }
}

#[test]
fn an_oversized_handshake_fails_before_it_has_all_arrived() {
    let mut fixture = Fixture::new(1);
    let (socket, peer) = fixture.start(server_session());
    let hello = [&[1, 0, 0xf0, 0][..], &[0; 0xe000]].concat();
    hello.chunks(4096).for_each(|part| peer.write(&[&[22, 3, 1][..], &(part.len() as u16).to_be_bytes(), part].concat()));
    fixture.deliver();
    assert_eq!(fixture.sockets.handshake(socket), Handshake::Failed("the handshake exceeds 32 KiB".to_owned()));
}

#[test]
fn a_mutated_client_hello_never_panics_or_yields_plaintext() {
    let (hello, mut random) = (TlsClient::new().records(), Random::new(1));
    for seed in 0..300 {
        let (mut fixture, mut bytes) = (Fixture::new(seed), hello.clone());
        for _ in 0..=random.below(4) {
            let at = random.below(bytes.len() as u64) as usize;
            match random.below(3) {
                0 => bytes[at] = random.below(256) as u8,
                1 => bytes.truncate(at + 1),
                _ => bytes.extend_from_within(at..),
            }
        }
        let (socket, peer) = fixture.start(server_session());
        peer.write(&bytes);
        peer.shutdown_write();
        fixture.deliver();
        assert!(matches!(fixture.sockets.handshake(socket), Handshake::Failed(_)), "seed {seed}");
        assert!(fixture.receive(socket, 64).unwrap_or_default().is_empty(), "seed {seed}");
        fixture.sockets.close(socket);
    }
}

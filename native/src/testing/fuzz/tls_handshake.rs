//! Fuzzes what an untrusted client can send before a TLS handshake is complete: to a client listener, which uses `TlsSockets`,
//! and to the peer port, which uses `MemorySession`. The server's keys are new in each handshake, so no input can complete one.

use super::{Seed, seed};
use crate::io::AlignedBuffer;
use crate::io::socket::sim::SimSockets;
use crate::io::socket::tls::test_client::credentials;
use crate::io::socket::tls::{ClientAuth, Handshake, MemorySession, TlsSockets};
use crate::io::socket::{Receive, Sockets};
use std::net::{Ipv4Addr, SocketAddr};

pub fn run(bytes: &[u8]) {
    for client_auth in [ClientAuth::None, ClientAuth::Required] {
        send_to_listener(bytes, client_auth);
    }
    send_to_peer_port(bytes);
}

/// The handshake must fail at the end of the input at the latest, and yield neither plaintext nor a certificate.
fn send_to_listener(bytes: &[u8], client_auth: ClientAuth) {
    let sim = SimSockets::seeded(bytes.len() as u64);
    let mut sockets = TlsSockets::over(Box::new(sim.clone()));
    let (listener, address) = sockets.listen(SocketAddr::from((Ipv4Addr::LOCALHOST, 0)), false, 1 << 40).expect("a listener");
    let peer = sim.connect(address, Ipv4Addr::LOCALHOST);
    let (socket, _) = sockets.accept(listener).expect("a connection");
    sockets.watch(socket, 1).expect("the socket is open");
    sockets.start(socket, 1, credentials().server_session(client_auth).expect("a session"));
    peer.write(bytes);
    peer.shutdown_write();
    let outcome = (0..1000 + 4 * bytes.len()).find_map(|_| {
        sockets.poll(&mut Vec::new());
        drop(peer.read(usize::MAX));
        Some(sockets.handshake(socket)).filter(|state| *state != Handshake::Pending)
    });
    assert!(matches!(outcome, Some(Handshake::Failed(_))), "{outcome:?}");
    let memory = AlignedBuffer::new(64);
    let mut receives = [Receive { socket, target: memory.io_slice(0, 64), result: Ok(0) }];
    sockets.receive(&mut receives);
    assert_eq!(receives[0].result.unwrap_or(0), 0);
    assert_eq!(sockets.peer_certificate(socket), None);
    sockets.close(socket);
}

/// Returns the server's records.
fn send_to_peer_port(bytes: &[u8]) -> Vec<u8> {
    let mut session = MemorySession::new(credentials().server_session(ClientAuth::Required).expect("a session"));
    for part in bytes.chunks(100) {
        let result = session.receive(part);
        assert!(session.plaintext.is_empty() && session.peer_certificate().is_none());
        if result.is_err() {
            break;
        }
    }
    session.records
}

const CHANGE_CIPHER_SPEC: u8 = 20;
const HANDSHAKE: u8 = 22;
const APPLICATION_DATA: u8 = 23;

/// The hellos are written by hand, because a real client's are random.
pub fn seeds() -> Vec<Seed> {
    let public_key = [9; 32];
    let versions = extension(43, &prefixed(1, &[3, 4]));
    let x25519_share = extension(51, &prefixed(2, &[&[0, 29][..], &prefixed(2, &public_key)].concat()));
    let tls13 = client_hello(&[versions.clone(), x25519_share].concat());
    let without_share = client_hello(&[versions, extension(51, &[0, 0])].concat());
    let key_exchange = message(16, &prefixed(1, &public_key));
    let certificate = message(11, &prefixed(3, &prefixed(3, &[0x30, 2, 0x30, 0])));
    let tls12_flight = |messages: &[u8]| [record(HANDSHAKE, &client_hello(&[])), record(HANDSHAKE, messages)].concat();
    let ending = |kind| [record(CHANGE_CIPHER_SPEC, &[1]), record(kind, &[7; 40])].concat();
    vec![
        seed("tls13", [record(HANDSHAKE, &tls13), ending(APPLICATION_DATA)].concat()),
        seed("tls13-fragments", tls13.chunks(16).flat_map(|part| record(HANDSHAKE, part)).collect()),
        seed("tls13-retry", [record(HANDSHAKE, &without_share), record(HANDSHAKE, &tls13)].concat()),
        seed("tls12", [tls12_flight(&key_exchange), ending(HANDSHAKE)].concat()),
        seed("tls12-certificate", tls12_flight(&[certificate, key_exchange].concat())),
    ]
}

fn client_hello(more_extensions: &[u8]) -> Vec<u8> {
    let server_name = extension(0, &prefixed(2, &[&[0][..], &prefixed(2, b"localhost")].concat()));
    let groups = extension(10, &prefixed(2, &[0, 29, 0, 23]));
    let signature_algorithms = extension(13, &prefixed(2, &[4, 3, 5, 3]));
    let extensions = prefixed(2, &[&server_name, &groups, &signature_algorithms, more_extensions].concat());
    let (random, session_id, suites, compression) = ([1; 32], [0], prefixed(2, &[0x13, 1, 0xc0, 0x2b]), [1, 0]);
    message(1, &[&[3, 3][..], &random, &session_id, &suites, &compression, &extensions].concat())
}

fn extension(kind: u8, body: &[u8]) -> Vec<u8> {
    [vec![0, kind], prefixed(2, body)].concat()
}

fn message(kind: u8, body: &[u8]) -> Vec<u8> {
    [vec![kind], prefixed(3, body)].concat()
}

fn record(kind: u8, body: &[u8]) -> Vec<u8> {
    [vec![kind, 3, 3], prefixed(2, body)].concat()
}

/// Prefixes `body` with its size, as a big-endian number of `width` bytes.
fn prefixed(width: usize, body: &[u8]) -> Vec<u8> {
    [&(body.len() as u32).to_be_bytes()[4 - width..], body].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_server_accepts_the_hello_of_every_seed_and_sends_its_certificate() {
        for (name, bytes) in seeds() {
            let records = send_to_peer_port(&bytes);
            assert!(records[0] == HANDSHAKE && records.len() > 400, "{name}: {records:?}");
        }
    }
}

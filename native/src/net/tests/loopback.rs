//! Tests over real loopback sockets, with epoll and io_uring.

use super::harness::{body, buffer_of, frame};
use crate::io::AlignedBuffer;
use crate::io::socket::tls::test_client::{TlsClient, credentials, tunnel};
use crate::io::socket::tls::{ClientAuth, TlsSockets};
use crate::io::socket::{EpollSockets, Sockets};
use crate::net::{CloseReason, Net, NetEvent, NetSettings, SendChunk, TlsListener, Unfinished};
use std::collections::HashMap;
use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::sync::Arc;
use std::thread;

const CHUNK: usize = 4096;

/// All real socket implementations. The last two use TLS.
fn real() -> [Box<dyn Sockets>; 4] {
    let epoll = || Box::new(EpollSockets::new().expect("an epoll"));
    let uring = || Box::new(EpollSockets::with_uring().expect("this machine allows io_uring"));
    let with_tls = |inner| Box::new(TlsSockets::over(inner));
    [epoll(), uring(), with_tls(epoll()), with_tls(uring())]
}

/// Listens on a free port, with TLS if the sockets have that layer.
fn listen(net: &mut Net) -> SocketAddr {
    let local = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
    let tls = TlsListener { credentials: credentials(), client_auth: ClientAuth::None };
    let listening = if net.sockets().tls().is_some() { net.listen_tls(local, false, tls) } else { net.listen(local, false) };
    listening.expect("a free port").1
}

/// Echoes every frame until `closes` connections have closed.
fn echo(net: &mut Net, pool: &AlignedBuffer, closes: usize) {
    let (mut closed, mut oversize_buffers, mut events) = (0, HashMap::new(), Vec::new());
    // Unsent bytes per connection, held until it is writable.
    let mut unsent: HashMap<u64, Vec<u8>> = HashMap::new();
    for _ in 0..200_000 {
        if !net.tick(0, 100, &mut events) && events.is_empty() {
            net.sockets().wait(50);
        }
        let mut responses: Vec<(u64, AlignedBuffer, usize)> = Vec::new();
        let mut done = Vec::new();
        for event in events.drain(..) {
            match event {
                NetEvent::Frame { connection, buffer_id, memory, position, size, .. } => {
                    let bytes = match memory {
                        0 => &pool.bytes()[position..position + size],
                        oversize_id => &AlignedBuffer::bytes(&oversize_buffers[&oversize_id])[position..position + size],
                    };
                    let response = frame(bytes);
                    net.release(buffer_id);
                    done.push(connection);
                    match unsent.get_mut(&connection) {
                        Some(unsent) => unsent.extend(response),
                        None => responses.push((connection, buffer_of(&response), response.len())),
                    }
                }
                NetEvent::OversizeRequested { oversize_id, size, .. } => {
                    let memory = AlignedBuffer::new(size);
                    assert!(net.grant_oversize(oversize_id, memory.io_slice(0, size)));
                    oversize_buffers.insert(oversize_id, memory);
                }
                NetEvent::OversizeReturned { oversize_id } => drop(oversize_buffers.remove(&oversize_id)),
                NetEvent::Writable { connection } => {
                    let bytes = unsent.remove(&connection).expect("the connection has unsent bytes");
                    responses.push((connection, buffer_of(&bytes), bytes.len()));
                }
                NetEvent::Closed { .. } => closed += 1,
                NetEvent::Accepted { .. } | NetEvent::PeerShutdown { .. } | NetEvent::Rejected { .. } => {}
                NetEvent::ProtocolViolation { .. } | NetEvent::Drained { .. } | NetEvent::SendfileInterrupted { .. } => {
                    unreachable!("these events occur only on WebSocket connections")
                }
            }
        }
        let part = |(connection, memory, size): &(u64, AlignedBuffer, usize)| SendChunk {
            connection: *connection,
            source: memory.io_slice(0, *size).into(),
            is_owned: false,
        };
        let parts: Vec<SendChunk> = responses.iter().map(part).collect();
        let mut unfinished = Vec::new();
        net.flush(&parts, &mut unfinished);
        for Unfinished { connection, chunks_sent, chunk_bytes_sent, .. } in unfinished {
            let own: Vec<_> = responses.iter().filter(|(other, ..)| *other == connection).collect();
            let rest: Vec<u8> =
                own[chunks_sent..].iter().flat_map(|(_, memory, size)| memory.bytes()[..*size].to_vec()).collect();
            if !rest.is_empty() {
                unsent.insert(connection, rest[chunk_bytes_sent..].to_vec());
            }
        }
        done.into_iter().for_each(|connection| net.complete_frame(connection));
        if closed == closes {
            assert!(oversize_buffers.is_empty());
            return;
        }
    }
    panic!("{closed} of {closes} closed");
}

fn run_echo_server(sockets: Box<dyn Sockets>, clients: usize, client: impl Fn(usize, TcpStream) + Send + Copy + 'static) {
    let pool = AlignedBuffer::new(64 * CHUNK);
    let settings = NetSettings { chunk_size: CHUNK, unsent_max: 64 << 10, ..NetSettings::default() };
    let mut net = Net::new(sockets, settings, pool.io_slice(0, 64 * CHUNK), Arc::default()).expect("settings");
    let address = listen(&mut net);
    let address = if net.sockets().tls().is_some() { tunnel(address) } else { address };
    let threads: Vec<_> = (0..clients)
        .map(|index| thread::spawn(move || client(index, TcpStream::connect(address).expect("the server is listening"))))
        .collect();
    echo(&mut net, &pool, clients);
    threads.into_iter().for_each(|thread| thread.join().expect("a client"));
    // The kernel may still be finishing a socket after its last event.
    let mut events = Vec::new();
    for _ in 0..100 {
        if net.connections_count() == 0 {
            break;
        }
        net.sockets().wait(50);
        net.tick(0, 100, &mut events);
    }
    assert_eq!((net.pool().used(), net.buffered_memory(), net.connections_count()), (0, 0, 0));
    assert_eq!(net.counters().closed as usize, clients);
}

#[test]
fn pipelined_frames_written_in_fragments_are_echoed() {
    for sockets in real() {
        run_echo_server(sockets, 8, |index, mut stream| {
            let sizes: Vec<usize> = (0..40).map(|round| (round * round * 37 + index * 11) % 40_000).collect();
            let sent: Vec<u8> = sizes.iter().enumerate().flat_map(|(round, &size)| frame(&body(round, size))).collect();
            let mut writer = stream.try_clone().expect("a socket");
            let copy = sent.clone();
            let thread = thread::spawn(move || {
                for slice in copy.chunks(1 + index * 1777) {
                    writer.write_all(slice).expect("the server reads");
                }
            });
            let mut read = vec![0; sent.len()];
            stream.read_exact(&mut read).expect("answers");
            assert!(read == sent, "client {index}");
            thread.join().expect("a writer");
        });
    }
}

#[test]
fn frames_larger_than_the_pool_use_an_oversize_buffer() {
    for sockets in real() {
        run_echo_server(sockets, 3, |index, mut stream| {
            let sent = frame(&body(index, 3 << 20));
            let mut writer = stream.try_clone().expect("a socket");
            let copy = sent.clone();
            let thread = thread::spawn(move || writer.write_all(&copy).expect("the server reads"));
            let mut read = vec![0; sent.len()];
            stream.read_exact(&mut read).expect("a response");
            assert!(read == sent);
            thread.join().expect("a writer");
        });
    }
}

#[test]
fn many_concurrent_connections_are_served_and_closed() {
    for sockets in real() {
        run_echo_server(sockets, 60, |index, mut stream| {
            for round in 0..20 {
                let sent = frame(&body(round, index * 10));
                stream.write_all(&sent).expect("the server reads");
                let mut read = vec![0; sent.len()];
                stream.read_exact(&mut read).expect("a response");
                assert_eq!(read, sent);
            }
        });
    }
}

/// The frame and close_notify arrive in one receive, after which the inner socket has no event to report. A thread that
/// slept on its descriptor would never wake.
#[test]
fn a_tls_close_notify_is_processed_without_a_socket_event() {
    let [.., sockets] = real();
    let pool = AlignedBuffer::new(64 * CHUNK);
    let settings = NetSettings { chunk_size: CHUNK, ..NetSettings::default() };
    let mut net = Net::new(sockets, settings, pool.io_slice(0, 64 * CHUNK), Arc::default()).expect("settings");
    let address = listen(&mut net);
    let thread = thread::spawn(move || {
        let mut stream = TcpStream::connect(address).expect("the server is listening");
        let mut client = TlsClient::connect(&mut stream);
        stream.write_all(&[client.seal(&frame(b"last")), client.seal_end()].concat()).expect("the server reads");
        stream
    });
    let mut events = Vec::new();
    while !events.iter().any(|event| matches!(event, NetEvent::Frame { .. })) {
        if !net.tick(0, 100, &mut events) {
            net.sockets().wait(50);
        }
    }
    let Some(&NetEvent::Frame { connection, buffer_id, .. }) = events.last() else { panic!("{events:?}") };
    net.release(buffer_id);
    net.complete_frame(connection);
    assert!(net.has_more());
    while net.has_more() {
        net.tick(0, 100, &mut events);
    }
    assert!(matches!(events.last(), Some(NetEvent::Closed { reason: CloseReason::PeerClosed, .. })), "{events:?}");
    drop(thread.join().expect("a client"));
}

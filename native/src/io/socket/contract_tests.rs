//! Contract tests for `Sockets`, run against every implementation. The real implementations use loopback.

use super::sim::{SimPeer, SimSockets};
use super::tls::TlsSockets;
use super::tls::test_client::{TlsClient, server_session};
use super::{EpollSockets, Readiness, Receive, Send, SendSpan, SocketId, Sockets, is_address_in_use, is_reset};
use crate::io::{AlignedBuffer, FileSpan, IoError, IoResult, SharedFile};
use std::collections::HashMap;
use std::io::{ErrorKind, Read, Write};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpStream};
use std::os::fd::AsRawFd;

/// Generates one test per implementation for each listed function.
macro_rules! over_all {
    ($($test:ident),* $(,)?) => {
        mod epoll { $(#[test] fn $test() { super::$test(&mut super::Fixture::epoll()); })* }
        mod uring { $(#[test] fn $test() { super::$test(&mut super::Fixture::uring()); })* }
        mod sim { $(#[test] fn $test() { (0..20).for_each(|seed| super::$test(&mut super::Fixture::sim(seed))); })* }
        mod tls_over_epoll { $(#[test] fn $test() { super::$test(&mut super::Fixture::epoll().with_tls()); })* }
        mod tls_over_uring { $(#[test] fn $test() { super::$test(&mut super::Fixture::uring().with_tls()); })* }
        mod plain_under_tls { $(#[test] fn $test() { super::$test(&mut super::Fixture::uring().with_tls_layer()); })* }
        mod tls_over_sim { $(#[test] fn $test() { (0..3).for_each(|seed| super::$test(&mut super::Fixture::sim(seed).with_tls())); })* }
    };
}

over_all!(
    arriving_bytes_are_reported_once,
    a_short_receive_is_followed_by_new_readiness,
    eof_is_reported_after_the_last_byte,
    a_full_socket_is_reported_writable_when_it_drains,
    vectored_sends_keep_their_order,
    a_file_send_resumes_after_the_socket_drains,
    a_writable_socket_is_reported_each_time_that_it_is_watched_again,
    a_reset_is_a_distinct_error,
    the_peer_sees_eof_after_close_or_shutdown,
    listening_on_a_port_in_use_fails,
    many_sockets_move_bytes_in_one_call,
    a_closed_socket_gets_no_events,
);

/// The most retries in a polling loop before a hanging test fails.
const RETRIES_MAX: usize = 4000;

pub struct Fixture {
    pub sockets: Box<dyn super::BorrowingSockets>,
    sim: Option<SimSockets>,
    has_tls: bool,
    listener: SocketId,
    pub address: SocketAddr,
    next: u64,
    /// Readiness events that were reported but not consumed yet, by socket number.
    ready: HashMap<u64, Readiness>,
}

enum Peer {
    Real(TcpStream),
    Sim(SimPeer),
    Tls(Box<Self>, Box<TlsClient>),
}

impl Fixture {
    pub fn epoll() -> Self {
        Self::over(Box::new(EpollSockets::new().expect("an epoll")), None)
    }

    /// Panics if io_uring is forbidden, so its tests can pass only by really running.
    pub fn uring() -> Self {
        Self::over(Box::new(EpollSockets::with_uring().expect("this machine allows io_uring")), None)
    }

    pub fn sim(seed: u64) -> Self {
        let sim = SimSockets::seeded(seed);
        Self::over(Box::new(sim.clone()), Some(sim))
    }

    fn over(mut sockets: Box<dyn super::BorrowingSockets>, sim: Option<SimSockets>) -> Self {
        let local = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let (listener, address) = sockets.listen(local, false, 1).expect("a free port");
        assert_ne!(address.port(), 0);
        Self { sockets, sim, has_tls: false, listener, address, next: 10, ready: HashMap::new() }
    }

    fn with_tls_layer(self) -> Self {
        Self { sockets: Box::new(TlsSockets::over(self.sockets)), ..self }
    }

    fn with_tls(self) -> Self {
        Self { has_tls: true, ..self.with_tls_layer() }
    }

    fn connect(&mut self) -> (SocketId, u64, Peer) {
        let peer = match &self.sim {
            Some(sim) => Peer::Sim(sim.connect(self.address, Ipv4Addr::LOCALHOST)),
            None => {
                let stream = TcpStream::connect(self.address).expect("the listener accepts connections");
                stream.set_nonblocking(true).expect("a socket");
                Peer::Real(stream)
            }
        };
        let socket = self.accept();
        self.next += 1;
        self.sockets.watch(socket, self.next).expect("watched");
        let peer = if self.has_tls { self.handshake(socket, peer) } else { peer };
        (socket, self.next, peer)
    }

    /// Drives the TLS handshake by trying to receive.
    fn handshake(&mut self, socket: SocketId, transport: Peer) -> Peer {
        self.sockets.tls().expect("a TLS layer").start(socket, self.next, server_session());
        let mut peer = Peer::Tls(Box::new(transport), Box::default());
        assert_eq!(self.send(socket, &[b"too early"]), Ok(0));
        for _ in 0..RETRIES_MAX {
            assert!(peer.read().is_empty());
            self.poll_events();
            assert_eq!(self.receive(socket, 64), Err(IoError::WOULD_BLOCK));
            // The early send is reported as writable when the handshake completes.
            if self.sockets.has_pending_events() {
                assert!(matches!(&peer, Peer::Tls(_, client) if client.is_established()));
                self.ready.remove(&self.next);
                self.wait_for(self.next, |ready| ready.is_writable);
                return peer;
            }
        }
        panic!("the handshake did not complete");
    }

    fn accept(&mut self) -> SocketId {
        for _ in 0..RETRIES_MAX {
            match self.sockets.accept(self.listener) {
                Ok((socket, peer)) => {
                    assert_eq!(peer.ip(), self.address.ip());
                    return socket;
                }
                Err(error) => assert_eq!(error, IoError::WOULD_BLOCK),
            }
            self.poll_events();
        }
        panic!("no connection arrived");
    }

    fn poll_events(&mut self) -> Vec<Readiness> {
        let mut ready = Vec::new();
        self.sockets.poll(&mut ready);
        if ready.is_empty() {
            self.sockets.wait(1);
            self.sockets.poll(&mut ready);
        }
        for one in &ready {
            let known = self.ready.entry(one.number).or_insert(*one);
            known.is_readable |= one.is_readable;
            known.is_writable |= one.is_writable;
            known.has_ended |= one.has_ended;
        }
        ready
    }

    /// Waits for a matching readiness event and consumes it. An event reported earlier also counts.
    fn wait_for(&mut self, number: u64, fits: impl Fn(&Readiness) -> bool) -> Readiness {
        for _ in 0..RETRIES_MAX {
            if let Some(found) = self.ready.remove(&number).filter(&fits) {
                return found;
            }
            self.poll_events();
        }
        panic!("socket {number} never became ready");
    }

    fn receive(&mut self, socket: SocketId, size: usize) -> IoResult<Vec<u8>> {
        let memory = AlignedBuffer::new(size);
        let mut receives = [Receive { socket, target: memory.io_slice(0, size), result: Ok(0) }];
        self.sockets.receive(&mut receives);
        let [Receive { result, .. }] = receives;
        result.map(|count| memory.bytes()[..count].to_vec())
    }

    /// Receives as the contract prescribes: once per readiness event, and again while the buffer comes back full.
    fn receive_all(&mut self, socket: SocketId, number: u64, count: usize, step: usize) -> Vec<u8> {
        let mut bytes = Vec::new();
        while bytes.len() < count {
            self.wait_for(number, |ready| ready.is_readable);
            loop {
                match self.receive(socket, step) {
                    Ok(some) if some.len() == step => bytes.extend(some),
                    Ok(some) => {
                        bytes.extend(some);
                        break;
                    }
                    Err(error) => {
                        assert_eq!(error, IoError::WOULD_BLOCK);
                        break;
                    }
                }
            }
        }
        bytes
    }

    fn send(&mut self, socket: SocketId, parts: &[&[u8]]) -> IoResult<usize> {
        self.send_with(socket, parts, false)
    }

    fn send_before_more(&mut self, socket: SocketId, part: &[u8]) -> IoResult<usize> {
        self.send_with(socket, &[part], true)
    }

    fn send_with(&mut self, socket: SocketId, parts: &[&[u8]], has_more: bool) -> IoResult<usize> {
        let memory: Vec<AlignedBuffer> = parts.iter().map(|part| filled(part)).collect();
        let slices: Vec<_> = memory.iter().zip(parts).map(|(memory, part)| memory.io_slice(0, part.len())).collect();
        let mut sends = [Send { socket, slices: 0..slices.len(), has_more, result: Ok(0) }];
        self.sockets.send(&slices, &mut sends);
        let [Send { result, .. }] = sends;
        result
    }
}

fn filled(bytes: &[u8]) -> AlignedBuffer {
    let mut memory = AlignedBuffer::new(bytes.len());
    memory.bytes_mut()[..bytes.len()].copy_from_slice(bytes);
    memory
}

impl Peer {
    fn write(&mut self, bytes: &[u8]) {
        match self {
            Self::Real(stream) => stream.write_all(bytes).expect("the socket has buffer space"),
            Self::Sim(peer) => peer.write(bytes),
            Self::Tls(inner, client) => inner.write(&client.seal(bytes)),
        }
    }

    fn read(&mut self) -> Vec<u8> {
        match self {
            Self::Real(stream) => {
                let mut bytes = vec![0; 1 << 16];
                match stream.read(&mut bytes) {
                    Ok(count) => bytes[..count].to_vec(),
                    Err(error) if error.kind() == ErrorKind::WouldBlock => Vec::new(),
                    Err(error) => panic!("{error}"),
                }
            }
            Self::Sim(peer) => peer.read(1 << 16),
            Self::Tls(inner, client) => loop {
                inner.write(&client.records());
                let records = inner.read();
                let bytes = client.open(&records);
                // A record may have arrived only partly.
                if records.is_empty() || !bytes.is_empty() {
                    break bytes;
                }
            },
        }
    }

    fn shutdown_write(&mut self) {
        match self {
            Self::Real(stream) => stream.shutdown(Shutdown::Write).expect("a socket"),
            Self::Sim(peer) => peer.shutdown_write(),
            // Sends close_notify; the TCP connection stays open.
            Self::Tls(inner, client) => inner.write(&client.seal_end()),
        }
    }

    fn reset(self) {
        match self {
            Self::Real(stream) => {
                let linger = libc::linger { l_onoff: 1, l_linger: 0 };
                let size = size_of::<libc::linger>() as u32;
                let pointer = (&raw const linger).cast();
                // SAFETY: the pointer refers to a readable linger struct.
                let set = unsafe { libc::setsockopt(stream.as_raw_fd(), libc::SOL_SOCKET, libc::SO_LINGER, pointer, size) };
                assert_eq!(set, 0);
            }
            Self::Sim(peer) => peer.reset(),
            Self::Tls(inner, _) => inner.reset(),
        }
    }

    fn has_eof(&mut self) -> bool {
        match self {
            Self::Real(stream) => matches!(stream.read(&mut [0; 16]), Ok(0)),
            Self::Sim(peer) => peer.has_ended(),
            Self::Tls(..) => {
                self.read();
                matches!(self, Self::Tls(_, client) if client.has_ended)
            }
        }
    }
}

fn arriving_bytes_are_reported_once(fixture: &mut Fixture) {
    let (socket, number, mut peer) = fixture.connect();
    peer.write(b"hello");
    assert_eq!(fixture.receive_all(socket, number, 5, 64), b"hello");
    assert_eq!(fixture.receive(socket, 64), Err(IoError::WOULD_BLOCK));
    if fixture.sim.is_none() {
        // The simulator deliberately reports spurious readiness.
        fixture.poll_events();
        fixture.ready.clear();
        assert!(fixture.poll_events().iter().all(|ready| ready.number != number), "a drained socket was reported as ready");
    }
}

fn a_short_receive_is_followed_by_new_readiness(fixture: &mut Fixture) {
    let (socket, number, mut peer) = fixture.connect();
    for round in 0..50u8 {
        peer.write(&[round; 300]);
        assert_eq!(fixture.receive_all(socket, number, 300, 128), [round; 300]);
    }
}

fn eof_is_reported_after_the_last_byte(fixture: &mut Fixture) {
    let (socket, number, mut peer) = fixture.connect();
    peer.write(b"last");
    peer.shutdown_write();
    let mut bytes = Vec::new();
    for _ in 0..RETRIES_MAX {
        let ready = fixture.wait_for(number, |ready| ready.is_readable);
        // If `has_ended` was reported, receive until 0. Otherwise EOF is reported by a later event.
        loop {
            match fixture.receive(socket, 64) {
                Ok(some) if some.is_empty() => {
                    assert_eq!(bytes, b"last");
                    return;
                }
                Ok(some) => bytes.extend(some),
                Err(error) => {
                    assert_eq!(error, IoError::WOULD_BLOCK);
                    break;
                }
            }
            if !ready.has_ended {
                break;
            }
        }
    }
    panic!("EOF never arrived");
}

fn a_full_socket_is_reported_writable_when_it_drains(fixture: &mut Fixture) {
    let (socket, number, mut peer) = fixture.connect();
    let bytes: Vec<u8> = (0..64 << 10).map(|index| (index % 251) as u8).collect();
    let (mut sent, mut taken) = (0, bytes.len());
    while taken == bytes.len() {
        taken = fixture.send(socket, &[&bytes]).expect("a live peer");
        sent += taken;
        assert!(sent < 1 << 30, "the socket never filled up");
    }
    let rest = &bytes[taken..];
    assert_eq!(fixture.send(socket, &[rest]), Ok(0), "a full socket accepts nothing");
    while !peer.read().is_empty() {}
    fixture.wait_for(number, |ready| ready.is_writable);
    for _ in 0..RETRIES_MAX {
        if fixture.send(socket, &[rest]).expect("a live peer") > 0 {
            return;
        }
        peer.read();
        fixture.poll_events();
    }
    panic!("the socket was reported writable but accepts nothing");
}

fn a_writable_socket_is_reported_each_time_that_it_is_watched_again(fixture: &mut Fixture) {
    let (socket, number, _peer) = fixture.connect();
    for _ in 0..3 {
        assert_eq!(fixture.sockets.watch(socket, number), Ok(()));
        fixture.wait_for(number, |ready| ready.is_writable);
    }
}

fn a_file_send_resumes_after_the_socket_drains(fixture: &mut Fixture) {
    let (socket, number, mut peer) = fixture.connect();
    let bytes: Vec<u8> = (0..6 << 20).map(|index: u32| (index ^ index >> 8 ^ index >> 16) as u8).collect();
    let file = SharedFile::unlinked(&bytes);
    let whole = FileSpan { file: file.number(), position: 0, size: bytes.len() };
    let (mut sent, mut short_sends, mut read) = (0, 0, Vec::new());
    assert_eq!(fixture.send_before_more(socket, b"head"), Ok(4));
    for _ in 0..RETRIES_MAX {
        if sent < bytes.len() {
            let mut sends = [SendSpan { socket, span: whole.from(sent), sent: 0, result: Ok(()) }];
            fixture.sockets.send_spans(&mut sends);
            sent += sends[0].sent;
            // The kernel may evict the file's pages at any time. Reading them brings them back.
            if sends[0].result == Err(IoError::WOULD_BLOCK) {
                whole.from(sent).read().expect("the file is readable");
                continue;
            }
            assert_eq!(sends[0].result, Ok(()));
            short_sends += usize::from(sent < bytes.len());
        }
        loop {
            let some = peer.read();
            if some.is_empty() {
                break;
            }
            read.extend(some);
        }
        if read.len() == bytes.len() + 4 {
            break;
        }
        if sent < bytes.len() {
            fixture.wait_for(number, |ready| ready.is_writable);
        } else {
            fixture.poll_events();
        }
    }
    assert!(short_sends > 0, "the socket never filled up");
    assert!(read[..4] == *b"head" && read[4..] == bytes, "every byte in order");
}

fn vectored_sends_keep_their_order(fixture: &mut Fixture) {
    let (socket, _, mut peer) = fixture.connect();
    let parts: Vec<Vec<u8>> = (0..100u8).map(|index| vec![index; usize::from(index) + 1]).collect();
    let slices: Vec<&[u8]> = parts.iter().map(Vec::as_slice).collect();
    let all = parts.concat();
    assert_eq!(fixture.send(socket, &slices), Ok(all.len()));
    let mut read = Vec::new();
    for _ in 0..RETRIES_MAX {
        read.extend(peer.read());
        if read.len() == all.len() {
            break;
        }
        fixture.poll_events();
    }
    assert_eq!(read, all);
}

fn a_reset_is_a_distinct_error(fixture: &mut Fixture) {
    let (socket, number, peer) = fixture.connect();
    fixture.poll_events();
    peer.reset();
    fixture.wait_for(number, |ready| ready.has_ended && ready.is_readable);
    assert!(fixture.receive(socket, 64).is_err_and(is_reset));
    let sent = (0..3).map(|_| fixture.send(socket, &[b"to nobody"])).find_map(Result::err);
    assert!(sent.is_some_and(is_reset));
}

fn the_peer_sees_eof_after_close_or_shutdown(fixture: &mut Fixture) {
    let (socket, _, mut peer) = fixture.connect();
    let (ended, _, mut other) = fixture.connect();
    fixture.poll_events();
    fixture.sockets.close(socket);
    fixture.sockets.shutdown_write(ended);
    for peer in [&mut peer, &mut other] {
        let sees_eof = (0..RETRIES_MAX).any(|_| {
            fixture.poll_events();
            peer.has_eof()
        });
        assert!(sees_eof, "the peer did not see EOF");
    }
}

fn listening_on_a_port_in_use_fails(fixture: &mut Fixture) {
    let rejected = fixture.sockets.listen(fixture.address, false, 2);
    assert!(rejected.is_err_and(is_address_in_use));
}

fn many_sockets_move_bytes_in_one_call(fixture: &mut Fixture) {
    // More than a submission queue holds.
    let mut connections: Vec<_> = (0..300).map(|_| fixture.connect()).collect();
    for (index, (_, _, peer)) in connections.iter_mut().enumerate() {
        peer.write(&(index as u32).to_be_bytes());
    }
    for (_, number, _) in &connections {
        fixture.wait_for(*number, |ready| ready.is_readable);
    }
    // The simulator may still hold bytes back.
    let memory = AlignedBuffer::new(connections.len() * 4);
    let mut filled = vec![0; connections.len()];
    for _ in 0..RETRIES_MAX {
        let open: Vec<usize> = (0..connections.len()).filter(|&index| filled[index] < 4).collect();
        if open.is_empty() {
            break;
        }
        let target = |index: usize| memory.io_slice(index * 4 + filled[index], 4 - filled[index]);
        let mut receives: Vec<Receive> =
            open.iter().map(|&index| Receive { socket: connections[index].0, target: target(index), result: Ok(0) }).collect();
        fixture.sockets.receive(&mut receives);
        for (receive, &index) in receives.iter().zip(&open) {
            filled[index] += receive.result.or_else(|error| (error == IoError::WOULD_BLOCK).then_some(0).ok_or(error)).unwrap();
        }
        fixture.poll_events();
    }
    let expected: Vec<u8> = (0..connections.len() as u32).flat_map(u32::to_be_bytes).collect();
    assert_eq!(&memory.bytes()[..expected.len()], expected);
    let slices: Vec<_> = (0..connections.len()).map(|index| memory.io_slice(index * 4, 4)).collect();
    let send = |(index, line): (usize, &(SocketId, u64, Peer))| Send {
        socket: line.0,
        slices: index..index + 1,
        has_more: false,
        result: Ok(0),
    };
    let mut sends: Vec<Send> = connections.iter().enumerate().map(send).collect();
    fixture.sockets.send(&slices, &mut sends);
    assert!(sends.iter().all(|send| send.result == Ok(4)));
    for (index, (_, _, peer)) in connections.iter_mut().enumerate() {
        let read = (0..RETRIES_MAX).map(|_| peer.read()).find(|read| !read.is_empty());
        assert_eq!(read.as_deref(), Some(&(index as u32).to_be_bytes()[..]));
    }
}

fn a_closed_socket_gets_no_events(fixture: &mut Fixture) {
    for _ in 0..50 {
        let (socket, number, mut peer) = fixture.connect();
        peer.write(b"too late");
        fixture.sockets.close(socket);
        fixture.ready.clear();
        let (other, other_number, mut other_peer) = fixture.connect();
        other_peer.write(b"in time");
        assert_eq!(fixture.receive_all(other, other_number, 7, 64), b"in time");
        assert!(fixture.sim.is_some() || !fixture.ready.contains_key(&number), "a closed socket was reported as ready");
        fixture.sockets.close(other);
    }
}

#[test]
fn plain_and_tls_sockets_move_bytes_in_the_same_call() {
    let mut fixture = Fixture::uring().with_tls_layer();
    let mut connections = [false, true, false, false, true].map(|has_tls| {
        fixture.has_tls = has_tls;
        fixture.connect()
    });
    for (size, (_, number, peer)) in (1..).zip(&mut connections) {
        peer.write(&vec![size as u8; size]);
        fixture.ready.clear();
        fixture.wait_for(*number, |ready| ready.is_readable);
    }
    let memory = AlignedBuffer::new(64);
    let mut receives: [Receive; 5] = std::array::from_fn(|index| Receive {
        socket: connections[index].0,
        target: memory.io_slice(index * 8, 8),
        result: Ok(0),
    });
    fixture.sockets.receive(&mut receives);
    assert_eq!(receives.map(|receive| receive.result), [1, 2, 3, 4, 5].map(Ok));
    let slices: Vec<_> = (0..5).map(|index| memory.io_slice(index * 8, index + 1)).collect();
    let mut sends: [Send; 5] = std::array::from_fn(|index| Send {
        socket: connections[index].0,
        slices: index..index + 1,
        has_more: false,
        result: Ok(0),
    });
    fixture.sockets.send(&slices, &mut sends);
    assert_eq!(sends.map(|send| send.result), [1, 2, 3, 4, 5].map(Ok));
    for (size, (_, _, peer)) in (1..).zip(&mut connections) {
        assert_eq!((0..RETRIES_MAX).map(|_| peer.read()).find(|read| !read.is_empty()), Some(vec![size as u8; size]));
    }
}

#[test]
fn accepted_sockets_inherit_the_listener_options() {
    let mut fixture = Fixture::epoll();
    let (socket, _, _peer) = fixture.connect();
    for (level, option) in [(libc::IPPROTO_TCP, libc::TCP_NODELAY), (libc::SOL_SOCKET, libc::SO_KEEPALIVE)] {
        let (mut value, mut size): (libc::c_int, u32) = (0, 4);
        // SAFETY: `value` is a writable int.
        let got = unsafe { libc::getsockopt(socket.0, level, option, (&raw mut value).cast(), &raw mut size) };
        assert_eq!((got, value != 0), (0, true));
    }
}

#[test]
fn a_port_is_shared_only_if_every_listener_opts_in() {
    let mut sockets = EpollSockets::new().unwrap();
    let local = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
    let (_, address) = sockets.listen(local, true, 1).unwrap();
    assert!(sockets.listen(address, true, 2).is_ok());
    assert!(sockets.listen(address, false, 3).is_err_and(is_address_in_use));
}

#[test]
fn accept_reports_an_ipv6_peer_address() {
    let mut sockets = EpollSockets::new().unwrap();
    let Ok((listener, address)) = sockets.listen("[::1]:0".parse().unwrap(), false, 1) else { return };
    let stream = TcpStream::connect(address).unwrap();
    sockets.wait(1000);
    assert_eq!(sockets.accept(listener).unwrap().1, stream.local_addr().unwrap());
}

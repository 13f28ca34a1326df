//! Simulated sockets: seeded, deterministic, and as adversarial as TCP allows. A peer's bytes arrive in chunks of any size
//! after any number of polls, a send accepts only what fits in the buffer, and readiness may be spurious.
//!
//! These sockets serve Rust tests, which play the peer and poll in a loop. There is no clock and no descriptor to wait on. The
//! cluster simulator needs both, and has its network in TypeScript, so it uses `io::machine` instead. The two share `Input` and
//! `gather`.

use super::{BufferSizes, Readiness, Receive, Send, SendSpan, SocketId, SocketNumber, Sockets};
use crate::io::disk::sim::Random;
use crate::io::{IOV_MAX, IoError, IoResult, SharedSlice};
use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::os::fd::{OwnedFd, RawFd};
use std::rc::Rc;

/// Default send buffer size: the bytes that a connection holds for its peer.
const SEND_BUFFER_SIZE: usize = 64 << 10;

/// What has arrived at a simulated connection.
#[derive(Default)]
pub(in crate::io) struct Input {
    pub bytes: VecDeque<u8>,
    pub has_ended: bool,
    pub is_reset: bool,
}

impl Input {
    /// Returns the bytes first, and a reset or EOF only after them.
    pub fn receive(&mut self, target: &SharedSlice) -> IoResult<usize> {
        match target.size().min(self.bytes.len()) {
            0 if self.is_reset => Err(IoError(libc::ECONNRESET)),
            0 if self.has_ended => Ok(0),
            0 => Err(IoError::WOULD_BLOCK),
            size => {
                // SAFETY: the target of a receive belongs to that receive until it returns.
                unsafe {
                    target.write(0, &self.bytes.make_contiguous()[..size]);
                }
                self.bytes.drain(..size);
                Ok(size)
            }
        }
    }
}

/// Copies the bytes of a send that fit in `room`, and returns them with whether the send was short.
pub(in crate::io) fn gather(slices: &[SharedSlice], room: usize) -> (Vec<u8>, bool) {
    assert!(slices.len() <= IOV_MAX, "a send of {} slices", slices.len());
    let (mut bytes, mut is_short) = (Vec::new(), false);
    for slice in slices {
        let size = slice.size().min(room - bytes.len());
        bytes.extend_from_slice(&slice.bytes()[..size]);
        is_short |= size < slice.size();
    }
    (bytes, is_short)
}

#[derive(Default)]
struct SimConnection {
    number: Option<SocketNumber>,
    /// Bytes that the peer has sent and that have not arrived yet.
    in_transit: VecDeque<u8>,
    input: Input,
    /// The peer has shut down its side. EOF arrives after all its bytes.
    is_ended: bool,
    /// Bytes on their way to the peer.
    outgoing: VecDeque<u8>,
    is_output_ended: bool,
    /// A send was short, so report the socket as writable when it has space again.
    wants_writable: bool,
    is_closed: bool,
    force_readable: bool,
}

struct Listener {
    address: SocketAddr,
    number: SocketNumber,
    waiting: VecDeque<(SocketId, SocketAddr)>,
}

struct Network {
    random: Random,
    next: i32,
    connections: BTreeMap<i32, SimConnection>,
    listeners: BTreeMap<i32, Listener>,
    /// Errors for the next accept calls to return.
    failing_accepts: VecDeque<IoError>,
    system_calls: u64,
    send_buffer_size: usize,
    /// Bytes received per socket since the last `take_received`, for fairness tests.
    received: BTreeMap<i32, usize>,
}

#[derive(Clone)]
pub struct SimSockets {
    network: Rc<RefCell<Network>>,
}

/// The client end of a simulated connection.
#[derive(Clone)]
pub struct SimPeer {
    network: Rc<RefCell<Network>>,
    id: i32,
}

impl SimSockets {
    #[must_use]
    pub fn seeded(seed: u64) -> Self {
        let network = Network {
            random: Random::new(seed),
            next: 3,
            connections: BTreeMap::new(),
            listeners: BTreeMap::new(),
            failing_accepts: VecDeque::new(),
            system_calls: 0,
            send_buffer_size: SEND_BUFFER_SIZE,
            received: BTreeMap::new(),
        };
        Self { network: Rc::new(RefCell::new(network)) }
    }

    /// Opens a connection without a listener.
    #[must_use]
    pub fn open(&self) -> (SocketId, SimPeer) {
        let mut network = self.network.borrow_mut();
        let id = network.take_id();
        network.connections.insert(id, SimConnection::default());
        (SocketId(id), SimPeer { network: Rc::clone(&self.network), id })
    }

    /// Connects to the listener at `to`, with `from` as the source address.
    #[must_use]
    pub fn connect(&self, to: SocketAddr, from: Ipv4Addr) -> SimPeer {
        let (socket, peer) = self.open();
        let mut network = self.network.borrow_mut();
        let listener =
            network.listeners.values_mut().find(|listener| listener.address == to).expect("a listener exists at the address");
        listener.waiting.push_back((socket, SocketAddr::new(IpAddr::V4(from), 40_000)));
        peer
    }

    /// Whether a watched connection has something to report, which would wake a real process.
    #[must_use]
    pub fn needs_poll(&self) -> bool {
        let Network { connections, send_buffer_size, .. } = &*self.network.borrow();
        connections.values().filter(|connection| connection.number.is_some() && !connection.is_closed).any(|connection| {
            let is_arriving = !connection.in_transit.is_empty() || connection.is_ended != connection.input.has_ended;
            is_arriving
                || connection.force_readable
                || (connection.wants_writable && connection.outgoing.len() < *send_buffer_size)
        })
    }

    pub fn fail_next_accept(&self, error: IoError) {
        self.network.borrow_mut().failing_accepts.push_back(error);
    }

    /// Sets how many bytes a connection accepts before its peer reads any.
    pub fn set_send_buffer_size(&self, send_buffer_size: usize) {
        self.network.borrow_mut().send_buffer_size = send_buffer_size;
    }

    /// The number of open, watched sockets, excluding listeners.
    #[must_use]
    pub fn open_count(&self) -> usize {
        self.network
            .borrow()
            .connections
            .values()
            .filter(|connection| connection.number.is_some() && !connection.is_closed)
            .count()
    }

    /// Bytes received per connection since the last call, in order of creation.
    #[must_use]
    pub fn take_received(&self) -> Vec<usize> {
        std::mem::take(&mut self.network.borrow_mut().received).into_values().collect()
    }
}

impl Network {
    fn take_id(&mut self) -> i32 {
        self.next += 1;
        self.next
    }

    /// Delivers a random amount of the bytes in transit, and returns the resulting readiness event, if any.
    fn arrive(random: &mut Random, connection: &mut SimConnection, send_buffer_size: usize) -> Option<Readiness> {
        let number = connection.number.filter(|_| !connection.is_closed)?;
        let all = connection.in_transit.len();
        let count = if random.coin() { all } else { random.below(all as u64 + 1) as usize };
        connection.input.bytes.extend(connection.in_transit.drain(..count));
        let ends = connection.is_ended && connection.in_transit.is_empty() && !connection.input.has_ended && random.coin();
        connection.input.has_ended |= ends;
        let has_space = connection.wants_writable && connection.outgoing.len() < send_buffer_size;
        connection.wants_writable &= !has_space;
        let is_spurious = std::mem::take(&mut connection.force_readable) || random.chance(0.02);
        let is_readable = count > 0 || ends || is_spurious;
        let has_ended = connection.input.has_ended || connection.input.is_reset;
        (is_readable || has_space).then_some(Readiness { number, is_readable, is_writable: has_space, has_ended })
    }
}

// SAFETY: the bytes are copied during the call, and no slice is kept.
unsafe impl super::BorrowingSockets for SimSockets {}

impl Sockets for SimSockets {
    fn listen(&mut self, address: SocketAddr, _shares_port: bool, number: SocketNumber) -> IoResult<(SocketId, SocketAddr)> {
        let mut network = self.network.borrow_mut();
        let id = network.take_id();
        let port = if address.port() == 0 { 20_000 + id as u16 } else { address.port() };
        let address = SocketAddr::new(address.ip(), port);
        if network.listeners.values().any(|listener| listener.address == address) {
            return Err(IoError(libc::EADDRINUSE));
        }
        network.listeners.insert(id, Listener { address, number, waiting: VecDeque::new() });
        Ok((SocketId(id), address))
    }

    fn set_buffers(&mut self, _listener: SocketId, _sizes: BufferSizes) -> IoResult<()> {
        Ok(())
    }

    fn is_blocked_by_reader(&mut self, _socket: SocketId) -> bool {
        true
    }

    fn accept(&mut self, listener: SocketId) -> IoResult<(SocketId, SocketAddr)> {
        let mut network = self.network.borrow_mut();
        network.system_calls += 1;
        if let Some(error) = network.failing_accepts.pop_front() {
            return Err(error);
        }
        let listener = network.listeners.get_mut(&listener.0).ok_or(IoError::BAD_FILE)?;
        listener.waiting.pop_front().ok_or(IoError::WOULD_BLOCK)
    }

    fn adopt(&mut self, _descriptor: OwnedFd) -> IoResult<SocketId> {
        Err(IoError::INVALID)
    }

    fn watch(&mut self, socket: SocketId, number: SocketNumber) -> IoResult<()> {
        let mut network = self.network.borrow_mut();
        let connection = network.connections.get_mut(&socket.0).ok_or(IoError::BAD_FILE)?;
        connection.wants_writable |= connection.number.replace(number).is_some();
        connection.force_readable = true;
        Ok(())
    }

    fn poll(&mut self, ready: &mut Vec<Readiness>) {
        let Network { random, connections, listeners, system_calls, send_buffer_size, .. } = &mut *self.network.borrow_mut();
        *system_calls += 1;
        ready.extend(listeners.values().filter(|listener| !listener.waiting.is_empty()).map(|listener| Readiness {
            number: listener.number,
            is_readable: true,
            is_writable: false,
            has_ended: false,
        }));
        for connection in connections.values_mut() {
            if let Some(event) = Network::arrive(random, connection, *send_buffer_size) {
                ready.push(event);
                // Sometimes report the event twice, as io_uring may when two changes happen before one poll.
                ready.extend(random.chance(0.1).then_some(event));
            }
        }
    }

    fn has_pending_events(&self) -> bool {
        false
    }

    fn receive(&mut self, receives: &mut [Receive]) {
        let network = &mut *self.network.borrow_mut();
        for receive in receives {
            network.system_calls += 1;
            let connection = network.connections.get_mut(&receive.socket.0).expect("an open socket");
            receive.result = connection.input.receive(&receive.target);
            *network.received.entry(receive.socket.0).or_default() += receive.result.unwrap_or(0);
        }
    }

    fn send(&mut self, slices: &[SharedSlice], sends: &mut [Send]) {
        let network = &mut *self.network.borrow_mut();
        for send in sends {
            network.system_calls += 1;
            let connection = network.connections.get_mut(&send.socket.0).expect("an open socket");
            if connection.input.is_reset || connection.is_output_ended {
                send.result = Err(IoError(libc::EPIPE));
                continue;
            }
            let room = network.send_buffer_size.saturating_sub(connection.outgoing.len());
            let (bytes, is_short) = gather(&slices[send.slices.clone()], room);
            connection.wants_writable = is_short;
            send.result = Ok(bytes.len());
            connection.outgoing.extend(bytes);
        }
    }

    /// Reads from real files, because those are what threads share.
    fn send_spans(&mut self, sends: &mut [SendSpan]) {
        for send in sends {
            let Some(memory) = send.span.read() else {
                send.result = Err(IoError::WOULD_BLOCK);
                continue;
            };
            let target = memory.io_slice(0, send.span.size);
            let mut one = [Send { socket: send.socket, slices: 0..1, has_more: false, result: Ok(0) }];
            self.send(&[target], &mut one);
            let [Send { result, .. }] = one;
            send.sent = result.unwrap_or(0);
            send.result = result.map(drop);
        }
    }

    fn shutdown_write(&mut self, socket: SocketId) {
        let mut network = self.network.borrow_mut();
        network.connections.get_mut(&socket.0).expect("an open socket").is_output_ended = true;
    }

    fn close(&mut self, socket: SocketId) {
        let mut network = self.network.borrow_mut();
        if network.listeners.remove(&socket.0).is_none() {
            let connection = network.connections.get_mut(&socket.0).expect("an open socket");
            assert!(!connection.is_closed, "the socket is already closed");
            connection.is_closed = true;
            connection.is_output_ended = true;
        }
    }

    fn detach(&mut self, _socket: SocketId) -> Option<OwnedFd> {
        None
    }

    fn wakeup_fd(&self) -> Option<RawFd> {
        None
    }

    fn wait(&mut self, _bound_ms: i32) {}

    fn name(&self) -> &'static str {
        "sim"
    }

    fn system_calls(&self) -> u64 {
        self.network.borrow().system_calls
    }
}

impl SimPeer {
    fn with<T>(&self, work: impl FnOnce(&mut SimConnection) -> T) -> T {
        work(self.network.borrow_mut().connections.get_mut(&self.id).expect("the peer's connection exists"))
    }

    pub fn write(&self, bytes: &[u8]) {
        self.with(|connection| connection.in_transit.extend(bytes));
    }

    /// Reads up to `count_max` of the bytes that the server sent.
    #[must_use]
    pub fn read(&self, count_max: usize) -> Vec<u8> {
        self.with(|connection| {
            let count = count_max.min(connection.outgoing.len());
            connection.outgoing.drain(..count).collect()
        })
    }

    /// The number of written bytes that the server has not received yet.
    #[must_use]
    pub fn unread_size(&self) -> usize {
        self.with(|connection| connection.in_transit.len() + connection.input.bytes.len())
    }

    pub fn shutdown_write(&self) {
        self.with(|connection| connection.is_ended = true);
    }

    pub fn reset(&self) {
        self.with(|connection| {
            connection.input.is_reset = true;
            connection.in_transit.clear();
            connection.input.bytes.clear();
            connection.force_readable = true;
        });
    }

    /// Whether the server has shut down its side and all its bytes have been read.
    #[must_use]
    pub fn has_ended(&self) -> bool {
        self.with(|connection| (connection.is_output_ended || connection.is_closed) && connection.outgoing.is_empty())
    }
}

//! Test harness: a `Net` over simulated sockets, a consumer that releases and completes frames when the test says so, and a
//! record of events with invariant checks.

use crate::io::AlignedBuffer;
use crate::io::socket::sim::{SimPeer, SimSockets};
use crate::net::frame::FrameError;
use crate::net::pool::CACHE_LINE_SIZE;
use crate::net::{
    CloseReason, ConnectionLimiter, ConnectionNumber, Net, NetEvent, NetSettings, PartialFrame, RecvBufferId, SendChunk,
    Unfinished,
};
use std::collections::HashMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

pub const UNIT: usize = 64;
/// Offset of the receive memory from a page boundary, as for a buffer allocated by JavaScript.
const MEMORY_OFFSET: usize = 16;

pub struct Harness {
    pub sim: SimSockets,
    pub net: Net,
    pub address: SocketAddr,
    pub now_ms: u64,
    memory: AlignedBuffer,
    oversize_buffers: HashMap<u64, AlignedBuffer>,
    /// Each connection's frames, in delivery order.
    pub frames: HashMap<ConnectionNumber, Vec<Vec<u8>>>,
    pub heads: HashMap<ConnectionNumber, Vec<u16>>,
    pub violations: HashMap<ConnectionNumber, FrameError>,
    /// Frames that are delivered but not yet released or completed.
    pub held: Vec<(ConnectionNumber, RecvBufferId)>,
    pub accepted: Vec<ConnectionNumber>,
    pub closed: HashMap<ConnectionNumber, (CloseReason, Option<PartialFrame>)>,
    pub events: Vec<NetEvent>,
    /// Oversize buffer requests, collected when they are not granted automatically.
    pub oversize_requests: Vec<(u64, usize)>,
    pub grants_oversize: bool,
}

pub fn settings() -> NetSettings {
    NetSettings { chunk_size: UNIT, frame_size_max: 1 << 20, tick_size_max: 4 * UNIT, in_flight_max: 8, ..NetSettings::default() }
}

impl Harness {
    pub fn new(seed: u64, settings: NetSettings, units: usize) -> Self {
        Self::with_limiter(seed, settings, units, Arc::default())
    }

    pub fn with_limiter(seed: u64, settings: NetSettings, units: usize, limiter: Arc<ConnectionLimiter>) -> Self {
        let sim = SimSockets::seeded(seed);
        let size = units * settings.chunk_size + CACHE_LINE_SIZE;
        let memory = AlignedBuffer::new(size);
        let mut net = Net::new(Box::new(sim.clone()), settings, memory.io_slice(MEMORY_OFFSET, size - MEMORY_OFFSET), limiter)
            .expect("settings");
        let (_, address) = net.listen(SocketAddr::from((Ipv4Addr::LOCALHOST, 9092)), false).expect("listens");
        Self {
            sim,
            net,
            address,
            now_ms: 0,
            memory,
            oversize_buffers: HashMap::new(),
            frames: HashMap::new(),
            heads: HashMap::new(),
            violations: HashMap::new(),
            held: Vec::new(),
            accepted: Vec::new(),
            closed: HashMap::new(),
            events: Vec::new(),
            oversize_requests: Vec::new(),
            grants_oversize: true,
        }
    }

    pub fn connect(&self) -> SimPeer {
        self.sim.connect(self.address, Ipv4Addr::LOCALHOST)
    }

    /// Connects a peer and waits until it is accepted. Returns the peer and the connection number.
    pub fn connected(&mut self) -> (SimPeer, ConnectionNumber) {
        let (peer, known) = (self.connect(), self.accepted.len());
        self.tick_until(|harness| harness.accepted.len() > known);
        (peer, self.accepted[known])
    }

    /// Runs one tick with a small event limit.
    pub fn tick(&mut self) -> bool {
        self.tick_with(16)
    }

    pub fn ticks(&mut self, count: usize) {
        (0..count).for_each(|_| {
            self.tick();
        });
    }

    pub fn tick_with(&mut self, events_max: usize) -> bool {
        let mut events = Vec::new();
        let has_more = self.net.tick(self.now_ms, events_max, &mut events);
        assert!(events.len() <= events_max);
        for &event in &events {
            self.record_event(self.net.unmasked(event));
        }
        self.events.extend(events);
        has_more
    }

    fn record_event(&mut self, event: NetEvent) {
        match event {
            NetEvent::Accepted { connection, .. } => self.accepted.push(connection),
            NetEvent::Frame { connection, buffer_id, memory, position, size, head, .. } => {
                assert!(!self.closed.contains_key(&connection), "a frame was delivered after Closed");
                let bytes = match memory {
                    0 => self.memory.bytes()[MEMORY_OFFSET + position..][..size].to_vec(),
                    oversize_id => self.oversize_buffers[&oversize_id].bytes()[position..position + size].to_vec(),
                };
                self.frames.entry(connection).or_default().push(bytes);
                self.heads.entry(connection).or_default().push(head);
                self.held.push((connection, buffer_id));
            }
            NetEvent::OversizeRequested { oversize_id, size, .. } if self.grants_oversize => drop(self.grant(oversize_id, size)),
            NetEvent::OversizeRequested { oversize_id, size, .. } => self.oversize_requests.push((oversize_id, size)),
            NetEvent::OversizeReturned { oversize_id } => {
                assert!(self.oversize_buffers.remove(&oversize_id).is_some(), "an oversize buffer is returned only once")
            }
            NetEvent::Closed { connection, reason, partial } => {
                assert!(self.closed.insert(connection, (reason, partial)).is_none(), "Closed is reported only once");
            }
            NetEvent::ProtocolViolation { connection, broken } => drop(self.violations.insert(connection, broken)),
            NetEvent::Drained { .. } | NetEvent::SendfileInterrupted { .. } => {}
            NetEvent::Writable { .. } | NetEvent::PeerShutdown { .. } | NetEvent::Rejected { .. } => {}
        }
    }

    pub fn grant(&mut self, oversize_id: u64, size: usize) -> bool {
        let memory = AlignedBuffer::new(size);
        let is_used = self.net.grant_oversize(oversize_id, memory.io_slice(0, size));
        if is_used {
            self.oversize_buffers.insert(oversize_id, memory);
        }
        is_used
    }

    pub fn oversize_count(&self) -> usize {
        self.oversize_buffers.len()
    }

    /// Releases and completes the oldest frame.
    pub fn finish_one(&mut self) {
        if !self.held.is_empty() {
            let (connection, buffer_id) = self.held.remove(0);
            self.net.release(buffer_id);
            self.net.complete_frame(connection);
        }
    }

    pub fn finish_all(&mut self) {
        while !self.held.is_empty() {
            self.finish_one();
        }
    }

    /// Runs ticks until the condition holds, without completing any frames.
    pub fn tick_until(&mut self, holds: impl Fn(&Self) -> bool) {
        for _ in 0..5_000 {
            if holds(self) {
                return;
            }
            self.tick();
        }
        panic!("the condition never held; last events: {:?}", self.events.iter().rev().take(5).collect::<Vec<_>>());
    }

    /// Like `tick_until`, but completes all delivered frames after each tick.
    pub fn run_until(&mut self, holds: impl Fn(&Self) -> bool) {
        for _ in 0..20_000 {
            if holds(self) {
                return;
            }
            self.tick();
            self.finish_all();
        }
        panic!("the condition never held; last events: {:?}", self.events.iter().rev().take(5).collect::<Vec<_>>());
    }

    pub fn frames_of(&self, number: ConnectionNumber) -> usize {
        self.frames.get(&number).map_or(0, Vec::len)
    }

    pub fn reason_of(&self, number: ConnectionNumber) -> Option<CloseReason> {
        self.closed.get(&number).map(|(reason, _)| *reason)
    }

    pub fn partial_of(&self, number: ConnectionNumber) -> Option<PartialFrame> {
        self.closed.get(&number).and_then(|(_, partial)| *partial)
    }

    /// Flushes a connection's chunks, each given as (buffer, size, is owned).
    pub fn flush(&mut self, number: ConnectionNumber, chunks: &[(&AlignedBuffer, usize, bool)]) -> Vec<Unfinished> {
        let chunk = |&(memory, size, is_owned): &(&AlignedBuffer, usize, bool)| SendChunk {
            connection: number,
            source: memory.io_slice(0, size).into(),
            is_owned,
        };
        let chunks: Vec<SendChunk> = chunks.iter().map(chunk).collect();
        let mut unfinished = Vec::new();
        self.net.flush(&chunks, &mut unfinished);
        unfinished
    }
}

pub fn frame(bytes: &[u8]) -> Vec<u8> {
    [&(bytes.len() as u32).to_be_bytes(), bytes].concat()
}

/// Test bytes that depend on the frame number and the position in the frame.
pub fn body(frame: usize, size: usize) -> Vec<u8> {
    (0..size).map(|index| (index.wrapping_mul(31) ^ frame.wrapping_mul(17) ^ (index >> 8)) as u8).collect()
}

pub fn buffer_of(bytes: &[u8]) -> AlignedBuffer {
    let mut memory = AlignedBuffer::new(bytes.len());
    memory.bytes_mut()[..bytes.len()].copy_from_slice(bytes);
    memory
}

//! Fuzzes framing by sending a client byte stream through a complete `Net`. However the bytes are split on arrival, the
//! frames must match those of a simple reference splitter, and all memory must be released afterwards.

use super::{Seed, seed};
use crate::io::AlignedBuffer;
use crate::io::socket::sim::SimSockets;
use crate::net::frame::websocket::key_of;
use crate::net::frame::{FrameScan, Framing};
use crate::net::{CloseReason, Net, NetEvent, NetSettings};
use std::collections::HashMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

const UNIT: usize = 64;
const UNITS: usize = 32;
const FRAME_SIZE_MAX: u32 = 16 << 10;
const TICKS_MAX: usize = 100_000;

/// The first byte seeds the simulated network. The rest is the client's stream.
pub fn run(bytes: &[u8]) {
    run_as(Framing::Kafka, bytes);
}

pub fn run_websocket(bytes: &[u8]) {
    run_as(Framing::WebSocket, bytes);
}

fn run_as(framing: Framing, bytes: &[u8]) {
    let Some((&seed, stream)) = bytes.split_first() else { return };
    let (expected, is_malformed) = split(framing, stream);
    let sim = SimSockets::seeded(u64::from(seed));
    let pool = AlignedBuffer::new(UNIT * UNITS);
    let settings = NetSettings {
        framing,
        chunk_size: UNIT,
        frame_size_max: FRAME_SIZE_MAX,
        tick_size_max: 5 * UNIT,
        in_flight_max: 1 + u32::from(seed % 5),
        ..NetSettings::default()
    };
    let mut net = Net::new(Box::new(sim.clone()), settings, pool.io_slice(0, UNIT * UNITS), Arc::default()).expect("settings");
    let (_, address) = net.listen(SocketAddr::from((Ipv4Addr::LOCALHOST, 9092)), false).expect("listens");
    let peer = sim.connect(address, Ipv4Addr::LOCALHOST);
    peer.write(stream);
    peer.shutdown_write();
    let (mut frames, mut oversize_buffers, mut reason, mut events) = (Vec::new(), HashMap::new(), None, Vec::new());
    let mut is_violation = false;
    for _ in 0..TICKS_MAX {
        net.tick(0, 8, &mut events);
        for event in events.drain(..) {
            match net.unmasked(event) {
                NetEvent::Frame { connection, buffer_id, memory, position, size, .. } => {
                    let memory = if memory == 0 { &pool } else { &oversize_buffers[&memory] };
                    frames.push(memory.bytes()[position..position + size].to_vec());
                    net.release(buffer_id);
                    net.complete_frame(connection);
                }
                NetEvent::OversizeRequested { oversize_id, size, .. } => {
                    assert!(size <= 4 + FRAME_SIZE_MAX as usize);
                    let memory = AlignedBuffer::new(size);
                    assert!(net.grant_oversize(oversize_id, memory.io_slice(0, size)));
                    oversize_buffers.insert(oversize_id, memory);
                }
                NetEvent::OversizeReturned { oversize_id } => assert!(oversize_buffers.remove(&oversize_id).is_some()),
                NetEvent::Closed { reason: close_reason, .. } => reason = Some(close_reason),
                NetEvent::ProtocolViolation { connection, .. } => {
                    is_violation = true;
                    net.complete_frame(connection);
                }
                NetEvent::Accepted { .. }
                | NetEvent::Drained { .. }
                | NetEvent::SendfileInterrupted { .. }
                | NetEvent::Writable { .. }
                | NetEvent::PeerShutdown { .. }
                | NetEvent::Rejected { .. } => {}
            }
        }
        assert!(net.pool().used() <= UNIT * UNITS);
        if reason.is_some() && !net.has_more() {
            break;
        }
    }
    let reason = reason.expect("the connection closes when the stream ends");
    assert_eq!(is_violation || matches!(reason, CloseReason::Malformed(_)), is_malformed, "{reason:?}");
    assert!(frames == expected, "got {} frames, expected {}", frames.len(), expected.len());
    assert_eq!((net.pool().used(), oversize_buffers.len(), net.connections_count()), (0, 0, 0));
}

/// Reference splitter. Returns the stream's frames and whether it ends in a framing error.
fn split(framing: Framing, stream: &[u8]) -> (Vec<Vec<u8>>, bool) {
    let (mut frames, mut rest) = (Vec::new(), stream);
    loop {
        match framing.scan(rest, FRAME_SIZE_MAX, frames.is_empty()) {
            FrameScan::Complete { prefix, total } => {
                let masked = framing == Framing::WebSocket && !frames.is_empty();
                let key = if masked { key_of(&rest[..prefix]) } else { [0; 4] };
                frames.push(rest[prefix..total].iter().zip(key.iter().cycle()).map(|(byte, key)| byte ^ key).collect());
                rest = &rest[total..];
            }
            FrameScan::Partial(_) => return (frames, false),
            FrameScan::Invalid(_) => return (frames, true),
        }
    }
}

pub fn seeds() -> Vec<Seed> {
    let frame = |size: usize| [&(size as u32).to_be_bytes()[..], &vec![7; size]].concat();
    let stream = |parts: &[Vec<u8>]| [vec![3], parts.concat()].concat();
    // An ApiVersions v3 request from a client named "mill".
    let versions = [&[0, 0, 0, 24, 0, 18, 0, 3, 0, 0, 0, 1, 0, 4][..], b"mill\0\x05mill\x041.0\0"].concat();
    vec![
        seed("api-versions", stream(&[versions.clone(), versions])),
        seed("cut", stream(&[frame(10), frame(100)[..50].to_vec()])),
        seed("empty-frames", stream(&[frame(0), frame(0), frame(1)])),
        seed("http", stream(&[b"GET / HTTP/1.1\r\nHost: a\r\n\r\n".to_vec()])),
        seed("negative", stream(&[frame(3), vec![0x80, 0, 0, 0]])),
        seed("of-every-size", stream(&[60, 61, 300, 508, 509, 2000, 5].map(frame))),
        seed("tls", stream(&[vec![0x16, 3, 1, 2, 0, 1, 0]])),
        seed("too-large", stream(&[frame(5), vec![0, 1, 0, 0]])),
    ]
}

pub fn seeds_websocket() -> Vec<Seed> {
    let handshake = b"GET /v1 HTTP/1.1\r\nHost: a\r\n\r\n".to_vec();
    let frame = |first: u8, size: usize| {
        let sized = if size < 126 { vec![0x80 | size as u8] } else { [&[0xfe][..], &(size as u16).to_be_bytes()].concat() };
        [&[first][..], &sized, &[1, 2, 3, 4], &vec![7; size]].concat()
    };
    let stream = |parts: &[Vec<u8>]| [vec![3], handshake.clone(), parts.concat()].concat();
    vec![
        seed("binary", stream(&[frame(0x82, 5), frame(0x82, 0), frame(0x82, 300), frame(0x82, 5000)])),
        seed("in-parts", stream(&[frame(0x02, 70), frame(0x89, 3), frame(0x80, 70)])),
        seed("close", stream(&[frame(0x88, 2)])),
        seed("cut", stream(&[frame(0x82, 100)[..50].to_vec()])),
        seed("not-masked", stream(&[vec![0x82, 1, 7]])),
        seed("reserved", stream(&[frame(0x82, 1), frame(0xc2, 1)])),
        seed("tls", vec![3, 0x16, 3, 1, 2]),
        seed("too-large", stream(&[vec![0x82, 0xff, 0, 0, 0, 0, 1, 0, 0, 0, 1, 2, 3, 4]])),
    ]
}

//! What a client sends, through a whole net: the frames that come out are those that a plain splitter finds, in whatever pieces
//! the bytes arrive, and afterwards all memory is back.

use super::{seed, Seed};
use crate::io::sockets::sim::SimSockets;
use crate::io::AlignedBuffer;
use crate::net::frame::websocket::key_of;
use crate::net::frame::{Framing, Look};
use crate::net::{CloseReason, Net, NetEvent, NetSettings};
use std::collections::HashMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

const UNIT: usize = 64;
const UNITS: usize = 32;
const FRAME_SIZE_MAX: u32 = 16 << 10;
const TURNS_MAX: usize = 100_000;

/// The first byte seeds the network; the rest is the stream.
pub fn run(bytes: &[u8]) {
    run_as(Framing::Kafka, bytes);
}

pub fn run_websocket(bytes: &[u8]) {
    run_as(Framing::WebSocket, bytes);
}

fn run_as(framing: Framing, bytes: &[u8]) {
    let Some((&seed, stream)) = bytes.split_first() else { return };
    let (expected, is_broken) = split(framing, stream);
    let sim = SimSockets::seeded(u64::from(seed));
    let pool = AlignedBuffer::new(UNIT * UNITS);
    let settings = NetSettings {
        framing,
        chunk_size: UNIT,
        frame_size_max: FRAME_SIZE_MAX,
        turn_size_max: 5 * UNIT,
        in_flight_max: 1 + u32::from(seed % 5),
        ..NetSettings::default()
    };
    let mut net = Net::new(sim.clone(), settings, pool.piece(0, UNIT * UNITS), Arc::default()).expect("settings");
    let (_, address) = net.listen(SocketAddr::from((Ipv4Addr::LOCALHOST, 9092)), false).expect("listens");
    let peer = sim.connect(address, Ipv4Addr::LOCALHOST);
    peer.write(stream);
    peer.end_output();
    let (mut frames, mut rooms, mut reason, mut events) = (Vec::new(), HashMap::new(), None, Vec::new());
    let mut is_breach = false;
    for _ in 0..TURNS_MAX {
        net.turn(0, 8, &mut events);
        for event in events.drain(..) {
            match net.unmasked(event) {
                NetEvent::Frame { connection, place, memory, position, size, .. } => {
                    let memory = if memory == 0 { &pool } else { &rooms[&memory] };
                    frames.push(memory.bytes()[position..position + size].to_vec());
                    net.release(place);
                    net.answered(connection);
                }
                NetEvent::RoomWanted { room, size, .. } => {
                    assert!(size <= 4 + FRAME_SIZE_MAX as usize);
                    let memory = AlignedBuffer::new(size);
                    assert!(net.grant_room(room, memory.piece(0, size)));
                    rooms.insert(room, memory);
                }
                NetEvent::RoomReturned { room } => assert!(rooms.remove(&room).is_some()),
                NetEvent::Closed { reason: why, .. } => reason = Some(why),
                NetEvent::Breach { connection, .. } => {
                    is_breach = true;
                    net.answered(connection);
                }
                NetEvent::Accepted { .. }
                | NetEvent::Drained { .. }
                | NetEvent::Torn { .. }
                | NetEvent::FeedWanted { .. }
                | NetEvent::Progress { .. }
                | NetEvent::Writable { .. }
                | NetEvent::Ended { .. }
                | NetEvent::Refused { .. } => {}
            }
        }
        assert!(net.pool().used() <= UNIT * UNITS);
        if reason.is_some() && !net.has_more() {
            break;
        }
    }
    let reason = reason.expect("the stream ends, and so does its connection");
    assert_eq!(is_breach || matches!(reason, CloseReason::Broken(_)), is_broken, "{reason:?}");
    assert!(frames == expected, "{} frames, not {}", frames.len(), expected.len());
    assert_eq!((net.pool().used(), rooms.len(), net.connections_count()), (0, 0, 0));
}

/// The frames of a stream, and whether it ends with something that is none.
fn split(framing: Framing, stream: &[u8]) -> (Vec<Vec<u8>>, bool) {
    let (mut frames, mut rest) = (Vec::new(), stream);
    loop {
        match framing.look(rest, FRAME_SIZE_MAX, frames.is_empty()) {
            Look::Whole { prefix, total } => {
                let masked = framing == Framing::WebSocket && !frames.is_empty();
                let key = if masked { key_of(&rest[..prefix]) } else { [0; 4] };
                frames.push(rest[prefix..total].iter().zip(key.iter().cycle()).map(|(byte, key)| byte ^ key).collect());
                rest = &rest[total..];
            }
            Look::Partial(_) => return (frames, false),
            Look::Broken(_) => return (frames, true),
        }
    }
}

pub fn seeds() -> Vec<Seed> {
    let frame = |size: usize| [&(size as u32).to_be_bytes()[..], &vec![7; size]].concat();
    let stream = |parts: &[Vec<u8>]| [vec![3], parts.concat()].concat();
    // Kafka's ApiVersions 3 of a client named "mill".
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
    let greeting = b"GET /v1 HTTP/1.1\r\nHost: a\r\n\r\n".to_vec();
    let frame = |first: u8, size: usize| {
        let sized = if size < 126 { vec![0x80 | size as u8] } else { [&[0xfe][..], &(size as u16).to_be_bytes()].concat() };
        [&[first][..], &sized, &[1, 2, 3, 4], &vec![7; size]].concat()
    };
    let stream = |parts: &[Vec<u8>]| [vec![3], greeting.clone(), parts.concat()].concat();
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

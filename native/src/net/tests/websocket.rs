//! Tests of a `Net` with WebSocket framing: client frames are delivered unmasked, and buffered sends arrive intact even for
//! slow readers.

use super::harness::{Harness, body, buffer_of, settings};
use super::resume_send::{of_file, owned};
use crate::io::disk::sim::Random;
use crate::io::socket::sim::SimPeer;
use crate::io::{AlignedBuffer, SharedFile};
use crate::net::frame::FrameError;
use crate::net::frame::websocket::HANDSHAKE;
use crate::net::{CloseReason, ConnectionNumber, Framing, NetEvent, NetSettings, SendChunk};

const HELLO: &[u8] = b"GET /v1 HTTP/1.1\r\nHost: here\r\n\r\n";

fn websocket_settings() -> NetSettings {
    NetSettings { framing: Framing::WebSocket, chunk_size: 256, tick_size_max: 1024, ..settings() }
}

/// Builds a masked client frame.
fn masked(first: u8, content: &[u8], key: [u8; 4]) -> Vec<u8> {
    let sized = match content.len() {
        size @ 0..126 => vec![0x80 | size as u8],
        size @ 126..0x1_0000 => [&[0xfe][..], &(size as u16).to_be_bytes()].concat(),
        size => [&[0xff][..], &(size as u64).to_be_bytes()].concat(),
    };
    let masked_content: Vec<u8> = content.iter().zip(key.iter().cycle()).map(|(byte, key)| byte ^ key).collect();
    [&[first][..], &sized, &key, &masked_content].concat()
}

fn connect_with_handshake(harness: &mut Harness) -> (SimPeer, ConnectionNumber) {
    let (peer, number) = harness.connected();
    peer.write(HELLO);
    harness.run_until(|harness| harness.frames_of(number) == 1);
    (peer, number)
}

fn send_buffered(harness: &mut Harness, number: ConnectionNumber, buffers: &[&AlignedBuffer], sizes: &[usize]) -> usize {
    let chunk = |(memory, size): (&&AlignedBuffer, &usize)| SendChunk {
        connection: number,
        source: memory.io_slice(0, *size).into(),
        is_owned: true,
    };
    let chunks: Vec<SendChunk> = buffers.iter().zip(sizes).map(chunk).collect();
    let mut unfinished = Vec::new();
    harness.net.send_buffered(&chunks, &mut unfinished);
    assert!(unfinished.iter().all(|one| one.connection == number && one.chunks_sent == chunks.len()));
    unfinished.first().map_or(0, |one| one.buffered)
}

#[test]
fn messages_of_any_size_are_delivered_unmasked() {
    for seed in 0..20 {
        let mut harness = Harness::new(seed, websocket_settings(), 64);
        let (peer, number) = connect_with_handshake(&mut harness);
        let sizes = [0, 1, 3, 125, 126, 127, 250, 1000, 2047, 5000, 70_000, 2];
        let bodies: Vec<Vec<u8>> = sizes.iter().enumerate().map(|(index, &size)| body(index, size)).collect();
        for (index, bytes) in bodies.iter().enumerate() {
            peer.write(&masked(0x82, bytes, [seed as u8, 7, index as u8, 255]));
        }
        harness.run_until(|harness| harness.frames_of(number) == sizes.len() + 1);
        assert_eq!(harness.frames[&number][0], HELLO);
        assert_eq!(harness.frames[&number][1..], bodies);
        assert_eq!((harness.heads[&number][0], harness.heads[&number][1]), (HANDSHAKE, 0x82));
        harness.run_until(|harness| harness.oversize_count() == 0);
        assert_eq!(harness.net.pool().used(), 0);
    }
}

/// The bytes after the request head may be an HTTP body or frames, which only the handshake's handler can decide.
#[test]
fn no_frame_is_delivered_until_the_handshake_is_completed() {
    let mut harness = Harness::new(1, websocket_settings(), 64);
    let (peer, number) = harness.connected();
    peer.write(&[HELLO, &masked(0x81, b"early", [1, 2, 3, 4])].concat());
    harness.ticks(200);
    assert_eq!(harness.frames_of(number), 1);
    harness.finish_one();
    harness.run_until(|harness| harness.frames_of(number) == 2);
    assert_eq!((&harness.frames[&number][1][..], harness.heads[&number][1]), (&b"early"[..], 0x81));
}

#[test]
fn a_protocol_violation_closes_the_connection_after_the_response() {
    let cases: [(&[u8], FrameError); 3] = [
        (&[0x82, 1, 7], FrameError::ProtocolViolation),
        (&[0xc2, 0x81, 0, 0, 0, 0, 7], FrameError::ProtocolViolation),
        (&[0x82, 0xff, 0, 0, 0, 1, 0, 0, 0, 0], FrameError::TooLarge),
    ];
    for (bytes, broken) in cases {
        let mut harness = Harness::new(1, websocket_settings(), 64);
        let (good, good_number) = connect_with_handshake(&mut harness);
        let (peer, number) = connect_with_handshake(&mut harness);
        peer.write(&[&masked(0x82, b"whole", [9; 4])[..], bytes, &[1; 5000]].concat());
        harness.run_until(|harness| harness.violations.contains_key(&number));
        assert_eq!((harness.violations[&number], harness.frames_of(number), harness.reason_of(number)), (broken, 2, None));
        let bye = buffer_of(b"bye");
        assert_eq!(send_buffered(&mut harness, number, &[&bye], &[3]), 0);
        harness.net.complete_frame(number);
        harness.ticks(50);
        assert_eq!(peer.read(10), b"bye");
        assert!(peer.has_ended());
        peer.shutdown_write();
        harness.tick_until(|harness| harness.reason_of(number) == Some(CloseReason::Drained));
        good.write(&masked(0x82, b"still here", [1; 4]));
        harness.run_until(|harness| harness.frames_of(good_number) == 2);
        assert_eq!(harness.net.pool().used(), 0);
    }
}

#[test]
fn output_for_a_slow_reader_is_buffered_and_reported() {
    for seed in 0..30 {
        let mut random = Random::new(seed);
        let mut harness = Harness::new(seed, websocket_settings(), 64);
        harness.sim.set_send_buffer_size(500);
        let (peer, number) = connect_with_handshake(&mut harness);
        let (mut sent, mut received, mut known) = (Vec::new(), Vec::new(), 0);
        for index in 0..60 {
            let (head, content) = (body(index, 5), body(index, random.below(700) as usize));
            let memory = (buffer_of(&head), buffer_of(&content));
            known = send_buffered(&mut harness, number, &[&memory.0, &memory.1], &[5, content.len()]);
            sent.extend([head, content].concat());
            received.extend(peer.read(random.below(900) as usize));
            harness.events.clear();
            harness.tick();
            let mut reported = harness.events.iter().filter_map(|event| match event {
                NetEvent::Drained { connection, unsent } if *connection == number => Some(*unsent),
                _ => None,
            });
            known = reported.next_back().unwrap_or(known);
            assert!(known <= harness.net.buffered_memory());
        }
        for _ in 0..2000 {
            received.extend(peer.read(900));
            harness.tick();
        }
        assert!(received == sent, "seed {seed}: {} bytes of {}", received.len(), sent.len());
        assert!(known == 0 || matches!(harness.events.last(), Some(NetEvent::Drained { unsent: 0, .. })), "seed {seed}");
        assert_eq!(harness.net.buffered_memory(), 0);
    }
}

#[test]
fn a_partial_frame_updates_the_last_received_time_and_a_send_does_not() {
    let mut harness = Harness::new(1, websocket_settings(), 64);
    let (peer, number) = connect_with_handshake(&mut harness);
    harness.now_ms = 1000;
    peer.write(&masked(0x82, &body(1, 100), [7; 4])[..50]);
    harness.ticks(20);
    assert_eq!((harness.frames_of(number), harness.net.last_received_ms(number)), (1, 1000));
    harness.now_ms = 2000;
    assert_eq!(send_buffered(&mut harness, number, &[&buffer_of(b"push")], &[4]), 0);
    harness.ticks(20);
    assert_eq!((peer.read(10), harness.net.last_received_ms(number)), (b"push".to_vec(), 1000));
}

#[test]
fn a_drained_event_reports_the_unsent_size_at_delivery() {
    let mut harness = Harness::new(9, websocket_settings(), 64);
    harness.sim.set_send_buffer_size(100);
    let (peer, number) = connect_with_handshake(&mut harness);
    let memory = buffer_of(&body(1, 1000));
    assert_eq!(send_buffered(&mut harness, number, &[&memory], &[1000]), 900);
    assert_eq!(peer.read(100).len(), 100);
    while harness.net.events().is_empty() {
        harness.net.poll_io(harness.now_ms);
    }
    assert_eq!(send_buffered(&mut harness, number, &[&memory], &[1000]), 1800);
    harness.events.clear();
    harness.tick();
    assert!(harness.events.contains(&NetEvent::Drained { connection: number, unsent: 1800 }), "{:?}", harness.events);
}

/// Sends file regions one at a time among other chunks, while files are revoked or closed. Missing bytes are supplied from
/// memory.
#[test]
fn file_regions_arrive_intact_when_files_are_revoked_or_closed() {
    for seed in 0..60 {
        let mut random = Random::new(seed);
        let mut harness = Harness::new(seed, websocket_settings(), 64);
        harness.sim.set_send_buffer_size(100 + random.below(900) as usize);
        let (peer, number) = connect_with_handshake(&mut harness);
        let bytes = body(seed as usize, 5000);
        let mut file = SharedFile::unlinked(&bytes);
        let (mut sent, mut received, mut unsent) = (Vec::new(), Vec::new(), 0);
        let mut interrupted: Option<(usize, usize)> = None;
        // The end position of the file region being sent.
        let mut end = 0;
        for index in 0..80 {
            let head = buffer_of(&body(index, 7));
            let mut chunks = vec![owned(number, &head, 7)];
            sent.extend(body(index, 7));
            if unsent == 0 && random.coin() {
                let (from, size) = (random.below(2000) as usize, 1 + random.below(3000) as usize);
                chunks.push(of_file(number, &file, from, size));
                sent.extend(&bytes[from..from + size]);
                end = from + size;
            }
            let mut unfinished = Vec::new();
            harness.net.send_buffered(&chunks, &mut unfinished);
            unsent = unfinished.first().map_or(0, |one| one.buffered);
            match random.below(8) {
                0 => harness.net.revoke_file(file.number()),
                1 => file = SharedFile::unlinked(&bytes),
                _ => {}
            }
            received.extend(peer.read(random.below(900) as usize));
            harness.events.clear();
            harness.tick();
            for event in &harness.events {
                match *event {
                    NetEvent::Drained { unsent: kept, .. } => unsent = kept,
                    NetEvent::SendfileInterrupted { left, .. } => interrupted = Some((end - left, end)),
                    _ => {}
                }
            }
            if let Some((from, to)) = interrupted.take_if(|_| random.coin()) {
                harness.net.resume_interrupted_sendfile(number, &bytes[from..to]);
            }
        }
        for _ in 0..3000 {
            received.extend(peer.read(900));
            harness.events.clear();
            harness.tick();
            let left = harness
                .events
                .iter()
                .find_map(|event| if let NetEvent::SendfileInterrupted { left, .. } = event { Some(*left) } else { None });
            if let Some((from, to)) = left.map(|left| (end - left, end)).or(interrupted.take()) {
                harness.net.resume_interrupted_sendfile(number, &bytes[from..to]);
            }
        }
        assert!(received == sent, "seed {seed}: {} bytes of {}", received.len(), sent.len());
        assert_eq!(harness.net.buffered_memory(), 0, "seed {seed}");
    }
}

#[test]
fn a_revoked_file_is_not_sent_even_though_it_is_still_open() {
    let mut harness = Harness::new(2, websocket_settings(), 64);
    harness.sim.set_send_buffer_size(100);
    let (peer, number) = connect_with_handshake(&mut harness);
    let file = SharedFile::unlinked(&body(1, 1000));
    harness.net.send_buffered(&[of_file(number, &file, 0, 1000)], &mut Vec::new());
    harness.net.revoke_file(file.number() + 1);
    assert!(harness.net.events().is_empty(), "revoking another file has no effect");
    harness.net.revoke_file(file.number());
    assert_eq!(*harness.net.events(), [NetEvent::SendfileInterrupted { connection: number, left: 900 }]);
    assert_eq!(peer.read(1000).len(), 100);
    for _ in 0..100 {
        harness.tick();
    }
    assert_eq!(peer.read(1000).len(), 0);
}

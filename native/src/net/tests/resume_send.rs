use super::caller::Caller;
use super::harness::{Harness, body, buffer_of, frame, settings};
use crate::io::disk::sim::Random;
use crate::io::{AlignedBuffer, FileSpan, SharedFile};
use crate::net::{CloseReason, ConnectionNumber, NetEvent, NetSettings, SendChunk, Source};

pub fn owned(connection: ConnectionNumber, memory: &AlignedBuffer, size: usize) -> SendChunk {
    SendChunk { connection, source: memory.io_slice(0, size).into(), is_owned: true }
}

pub fn of_file(connection: ConnectionNumber, file: &SharedFile, position: usize, size: usize) -> SendChunk {
    let span = FileSpan { file: file.number(), position: position as u64, size };
    SendChunk { connection, source: Source::File(span), is_owned: false }
}

/// A connection whose socket buffers only `send_buffer_size` bytes.
fn with_send_buffer(seed: u64, send_buffer_size: usize) -> (Harness, crate::io::socket::sim::SimPeer, ConnectionNumber) {
    let mut harness = Harness::new(seed, NetSettings { unsent_max: 8192, ..settings() }, 64);
    harness.sim.set_send_buffer_size(send_buffer_size);
    let (peer, number) = harness.connected();
    (harness, peer, number)
}

#[test]
fn buffered_output_is_sent_between_ticks_and_writable_follows_at_once() {
    let (mut harness, peer, number) = with_send_buffer(3, 100);
    let bytes = body(7, 4000);
    let (memory, file) = (buffer_of(&bytes), SharedFile::unlinked(&bytes));
    let mut caller = Caller::new(&harness, number, vec![owned(number, &memory, 4000), of_file(number, &file, 0, 10)]);
    caller.flush(&mut harness);
    for _ in 0..100 {
        harness.net.poll_io(harness.now_ms);
    }
    assert!(harness.net.events().is_empty(), "a stalled reader causes no events");
    let mut read = Vec::new();
    for _ in 0..2000 {
        read.extend(peer.read(60));
        harness.net.poll_io(harness.now_ms);
    }
    assert_eq!((read, harness.net.buffered_memory()), (bytes, 0));
    assert_eq!(*harness.net.events(), [NetEvent::Writable { connection: number }]);
    assert!(!harness.net.is_output_idle(number), "the caller still holds the file region");
}

#[test]
fn a_connection_sends_one_turn_of_file_bytes_for_each_poll_and_delays_no_other() {
    let (mut harness, peer, number) = with_send_buffer(4, 1 << 20);
    let (live_peer, live) = harness.connected();
    let bytes = body(7, 3500);
    let (memory, file) = (buffer_of(&bytes), SharedFile::unlinked(&bytes));
    harness.net.set_file_size_per_flush(1000);
    let chunks = [of_file(number, &file, 0, 600), of_file(number, &file, 600, 2900), owned(live, &memory, 3500)];
    let mut unfinished = Vec::new();
    harness.net.send_unbuffered(&chunks, &mut unfinished);
    assert_eq!((peer.read(usize::MAX), live_peer.read(usize::MAX)), (bytes[..1000].to_vec(), bytes.clone()));
    for from in [1000, 2000, 3000] {
        assert_eq!(std::mem::take(&mut unfinished).len(), 1);
        harness.net.poll_io(harness.now_ms);
        assert_eq!(std::mem::take(harness.net.events()), [NetEvent::Writable { connection: number }]);
        harness.net.send_unbuffered(&[of_file(number, &file, from, 3500 - from)], &mut unfinished);
        assert_eq!(peer.read(usize::MAX), bytes[from..3500.min(from + 1000)]);
    }
    assert!(unfinished.is_empty() && harness.net.is_output_idle(number));
}

/// Mixes file regions, owned bytes and borrowed memory in any order, with readers of any speed and irregular ticks.
#[test]
fn every_byte_is_sent_once_and_in_order_for_any_chunks_and_ticks() {
    for seed in 0..300 {
        let mut random = Random::new(seed);
        let (mut harness, peer, number) = with_send_buffer(seed, 20 + random.below(900) as usize);
        let bytes = body(seed as usize, 6000);
        let file = SharedFile::unlinked(&bytes);
        let memory = buffer_of(&bytes);
        let cuts: Vec<(usize, usize)> =
            (0..1 + random.below(30)).map(|_| (random.below(4000) as usize, random.below(1500) as usize)).collect();
        let expected: Vec<u8> = cuts.iter().flat_map(|&(from, size)| bytes[from..from + size].to_vec()).collect();
        let chunks: Vec<SendChunk> = cuts
            .iter()
            .map(|&(from, size)| match random.below(4) {
                0 => SendChunk { connection: number, source: memory.io_slice(from, size).into(), is_owned: false },
                1 => SendChunk { connection: number, source: memory.io_slice(from, size).into(), is_owned: true },
                _ => of_file(number, &file, from, size),
            })
            .collect();
        let mut caller = Caller::new(&harness, number, chunks);
        let mut read = Vec::new();
        for _ in 0..30_000 {
            caller.flush(&mut harness);
            read.extend(peer.read(random.below(200) as usize));
            if random.below(5) == 0 || harness.net.poll_io(harness.now_ms) {
                harness.tick();
                caller.process_events(&harness);
            }
            if read.len() == expected.len() && caller.is_done() {
                break;
            }
        }
        assert_eq!(read.len(), expected.len(), "seed {seed}");
        assert!(read == expected, "seed {seed}");
        assert_eq!((caller.is_blocked, harness.net.buffered_memory()), (false, 0), "seed {seed}");
    }
}

/// The connection is drained while the caller still holds the rest of a response, because it was in borrowed memory or its
/// file was closed.
#[test]
fn draining_waits_for_output_that_the_caller_still_holds() {
    for trouble in ["none", "lost"] {
        let (mut harness, peer, number) = with_send_buffer(4, 100);
        peer.write(&frame(b"request"));
        harness.tick_until(|harness| harness.frames_of(number) == 1);
        let (memory, bytes) = (buffer_of(&body(1, 9000)), body(1, 9000));
        let mut file = Some(SharedFile::unlinked(&bytes));
        let span = |from: usize, size: usize| SendChunk {
            connection: number,
            source: memory.io_slice(from, size).into(),
            is_owned: false,
        };
        let first = file.as_ref().map(|file| of_file(number, file, 0, 3000)).expect("a file");
        let chunks = if trouble == "none" { vec![first, span(3000, 3000), span(6000, 3000)] } else { vec![first] };
        let mut caller = Caller::new(&harness, number, chunks);
        caller.flush(&mut harness);
        harness.finish_all();
        harness.net.drain();
        drop(file.take_if(|_| trouble == "lost"));
        let mut read = Vec::new();
        for _ in 0..20_000 {
            harness.tick();
            caller.process_events(&harness);
            if caller.flush(&mut harness).is_some_and(|unfinished| unfinished.is_unreadable) {
                let at = caller.at;
                caller.replace(vec![span(at, 9000 - at)]);
            }
            read.extend(peer.read(50));
        }
        assert!(read == bytes, "{trouble}: {} bytes", read.len());
        peer.shutdown_write();
        harness.tick_until(|harness| harness.reason_of(number) == Some(CloseReason::Drained));
    }
}

#[test]
fn close_sends_the_buffered_output_and_abort_drops_it() {
    for is_closed in [true, false] {
        let (mut harness, peer, number) = with_send_buffer(4, 100);
        let (bytes, head) = (body(1, 2000), buffer_of(b"head"));
        let memory = buffer_of(&bytes);
        let chunks = vec![owned(number, &head, 4), owned(number, &memory, 2000), owned(number, &head, 4)];
        let mut caller = Caller::new(&harness, number, chunks);
        caller.flush(&mut harness);
        if is_closed {
            harness.net.close(number);
        } else {
            harness.net.abort(number);
        }
        let mut read = Vec::new();
        for _ in 0..2000 {
            harness.net.poll_io(harness.now_ms);
            read.extend(peer.read(60));
        }
        let expected = [b"head", &bytes[..], b"head"].concat();
        assert_eq!(read, expected[..if is_closed { 2008 } else { 100 }]);
        assert_eq!(harness.net.buffered_memory(), 0);
        peer.shutdown_write();
        harness.tick_until(|harness| harness.reason_of(number) == Some(CloseReason::Requested));
        assert!(!harness.events.iter().any(|event| matches!(event, NetEvent::Writable { .. })));
    }
}

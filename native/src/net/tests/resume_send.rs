use super::caller::Caller;
use super::harness::{body, buffer_of, frame, settings, Harness};
use crate::io::disk::sim::Random;
use crate::io::{AlignedBuffer, FileSpan, SharedFile};
use crate::net::resume_send::REPORT_DELAY_MAX_MS;
use crate::net::{CloseReason, ConnectionNumber, NetEvent, NetSettings, SendChunk, Source};

pub fn owned(connection: ConnectionNumber, memory: &AlignedBuffer, size: usize) -> SendChunk {
    SendChunk { connection, source: memory.io_slice(0, size).into(), is_owned: true }
}

pub fn of_file(connection: ConnectionNumber, file: &SharedFile, position: usize, size: usize) -> SendChunk {
    let span = FileSpan { file: file.number(), position: position as u64, size };
    SendChunk { connection, source: Source::File(span), is_owned: false }
}

/// Polls I/O and returns whether JavaScript must be notified of send progress. The poll's own result is ignored, because
/// simulated sockets report spurious readiness.
fn poll_is_urgent(harness: &mut Harness) -> bool {
    harness.net.poll_io(harness.now_ms);
    harness.net.send_progress.is_urgent()
}

/// A connection whose socket buffers only `send_buffer_size` bytes.
fn with_send_buffer(seed: u64, send_buffer_size: usize) -> (Harness, crate::io::socket::sim::SimPeer, ConnectionNumber) {
    let mut harness = Harness::new(seed, NetSettings { unsent_max: 8192, ..settings() }, 64);
    harness.sim.set_send_buffer_size(send_buffer_size);
    let (peer, number) = harness.connected();
    (harness, peer, number)
}

#[test]
fn queued_output_is_sent_between_ticks() {
    let (mut harness, peer, number) = with_send_buffer(3, 100);
    let (bytes, head) = (body(7, 5000), buffer_of(b"head"));
    let file = SharedFile::unlinked(&bytes);
    let chunks: Vec<SendChunk> =
        (0..4).flat_map(|index| [owned(number, &head, 4), of_file(number, &file, index * 1000, 1000)]).collect();
    let expected: Vec<u8> = bytes[..4000].chunks(1000).flat_map(|chunk| [b"head", chunk].concat()).collect();
    let mut caller = Caller::new(&harness, number, chunks);
    let unfinished = caller.flush(&mut harness).expect("the send buffer is small");
    assert_eq!((unfinished.chunks_sent, unfinished.chunk_bytes_sent, unfinished.buffered), (1, 96, 0));
    let mut read = Vec::new();
    let sends = harness.net.counters.ticks;
    for _ in 0..2000 {
        read.extend(peer.read(60));
        // No request is waiting for this output, so JavaScript is not woken.
        assert!(!poll_is_urgent(&mut harness));
    }
    assert_eq!((read, harness.net.counters.ticks), (expected, sends));
    assert_eq!((harness.net.buffered_memory(), harness.net.counters.resumed_size), (0, 4016 - 100));
    // All progress is reported by the deadline.
    assert_eq!(harness.net.send_progress.deadline_ms(), Some(harness.now_ms + REPORT_DELAY_MAX_MS));
    harness.now_ms += REPORT_DELAY_MAX_MS;
    harness.tick();
    assert!(!caller.process_events(&harness) && caller.is_done() && !caller.is_blocked);
    assert_eq!(harness.net.send_progress.deadline_ms(), None);
}

#[test]
fn a_stalled_reader_causes_no_wakeups_and_a_slow_one_is_reported_periodically() {
    let (mut harness, peer, number) = with_send_buffer(5, 100);
    let file = SharedFile::unlinked(&body(1, 4000));
    let mut caller = Caller::new(&harness, number, vec![of_file(number, &file, 0, 4000)]);
    caller.flush(&mut harness);
    harness.now_ms += REPORT_DELAY_MAX_MS;
    harness.tick();
    assert_eq!(harness.net.send_progress.deadline_ms(), None, "a stalled reader sets no deadline");
    // The first progress is reported immediately, and later progress with a delay.
    assert!(!peer.read(100).is_empty());
    while !poll_is_urgent(&mut harness) {}
    harness.tick();
    caller.process_events(&harness);
    assert_eq!((caller.next, caller.at), (0, 200));
    assert_eq!(harness.net.send_progress.deadline_ms(), Some(harness.now_ms + REPORT_DELAY_MAX_MS));
    assert!(!peer.read(100).is_empty());
    (0..50).for_each(|_| assert!(!poll_is_urgent(&mut harness)));
    harness.tick();
    caller.process_events(&harness);
    assert_eq!((caller.next, caller.at), (0, 300), "every tick reports the available progress");
}

#[test]
fn progress_is_urgent_only_if_a_request_is_waiting() {
    for has_request in [false, true] {
        let (mut harness, peer, number) = with_send_buffer(1, 100);
        let file = SharedFile::unlinked(&body(1, 300));
        if has_request {
            peer.write(&frame(b"another request"));
            harness.tick_until(|harness| harness.frames_of(number) == 1);
        }
        let mut caller = Caller::new(&harness, number, vec![of_file(number, &file, 0, 300)]);
        caller.flush(&mut harness);
        let mut is_awaited = false;
        for _ in 0..200 {
            let _ = peer.read(100);
            is_awaited |= poll_is_urgent(&mut harness);
        }
        assert_eq!(is_awaited, has_request);
    }
}

/// Mixes file regions, owned bytes and borrowed memory in any order, with readers of any speed and irregular ticks.
#[test]
fn every_byte_is_sent_once_and_in_order_for_any_chunks_and_ticks() {
    for seed in 0..300 {
        let mut random = Random::new(seed);
        let (mut harness, peer, number) = with_send_buffer(seed, 20 + random.below(900) as usize);
        let bytes = body(seed as usize, 6000);
        let mut file = SharedFile::unlinked(&bytes);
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
        let mut caller = Caller::new(&harness, number, chunks.clone());
        let mut read = Vec::new();
        for _ in 0..30_000 {
            caller.flush(&mut harness);
            read.extend(peer.read(random.below(200) as usize));
            match random.below(100) {
                // Revoke the file and replace it with a new one.
                0 => {
                    let lost = file.number();
                    harness.net.revoke_file(lost);
                    file = SharedFile::unlinked(&bytes);
                    assert_ne!(lost, file.number());
                    harness.tick();
                    assert!(!caller.process_events(&harness), "a revoked file is not reported as unreadable");
                    let renewed = chunks[caller.next..].iter().map(|chunk| match chunk.source {
                        Source::File(span) => of_file(number, &file, span.position as usize, span.size),
                        Source::Memory(_) => *chunk,
                    });
                    let renewed: Vec<SendChunk> = chunks[..caller.next].iter().copied().chain(renewed).collect();
                    caller.renew(renewed);
                }
                1..20 => {
                    harness.now_ms += random.below(300);
                    harness.tick();
                    caller.process_events(&harness);
                }
                _ => {
                    if harness.net.poll_io(harness.now_ms) {
                        harness.tick();
                        caller.process_events(&harness);
                    }
                }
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

#[test]
fn a_revoked_file_is_not_sent_even_though_it_is_still_open() {
    let (mut harness, peer, number) = with_send_buffer(2, 100);
    let (bytes, tail) = (body(1, 1000), buffer_of(b"tail"));
    let file = SharedFile::unlinked(&bytes);
    let mut caller = Caller::new(&harness, number, vec![of_file(number, &file, 0, 1000), owned(number, &tail, 4)]);
    caller.flush(&mut harness);
    harness.net.revoke_file(file.number() + 1);
    assert!(!harness.net.send_progress.is_urgent(), "revoking another file has no effect");
    harness.net.revoke_file(file.number());
    assert!(harness.net.has_more(), "the caller must be notified");
    let sent = peer.read(1000);
    (0..100).for_each(|_| {
        harness.net.poll_io(harness.now_ms);
    });
    assert_eq!((sent.len(), peer.read(1000).len(), harness.net.buffered_memory()), (100, 0, 0));
    harness.tick();
    assert!(!caller.process_events(&harness) && !caller.is_blocked);
    assert_eq!((caller.next, caller.at), (0, 100));
    // Send the rest from memory instead.
    let (again, mut read) = (buffer_of(&bytes), sent);
    caller.replace(vec![
        SendChunk { connection: number, source: again.io_slice(100, 900).into(), is_owned: false },
        owned(number, &tail, 4),
    ]);
    while read.len() < 1004 {
        caller.flush(&mut harness);
        harness.tick();
        caller.process_events(&harness);
        read.extend(peer.read(50));
    }
    assert_eq!(read, [&bytes[..], b"tail"].concat());
}

#[test]
fn a_queued_file_that_was_closed_is_reported_as_unreadable() {
    let (mut harness, peer, number) = with_send_buffer(2, 100);
    let file = SharedFile::unlinked(&body(1, 1000));
    let mut caller = Caller::new(&harness, number, vec![of_file(number, &file, 0, 1000)]);
    caller.flush(&mut harness);
    drop(file);
    assert!(!peer.read(100).is_empty());
    while !poll_is_urgent(&mut harness) {}
    harness.tick();
    assert!(caller.process_events(&harness), "the file is reported as unreadable");
    assert_eq!((caller.at, caller.is_blocked, harness.net.buffered_memory()), (100, false, 0));
    assert_eq!(harness.reason_of(number), None, "the connection stays open");
}

/// The connection is drained while the caller still holds the rest of a response, because it was in borrowed memory or its
/// file was closed or revoked.
#[test]
fn draining_waits_for_output_that_the_caller_still_holds() {
    for trouble in ["none", "lost", "taken back"] {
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
        if let Some(file) = file.take_if(|_| trouble != "none") {
            if trouble == "taken back" {
                harness.net.revoke_file(file.number());
            }
        }
        let (mut read, mut is_whole) = (Vec::new(), trouble == "none");
        for _ in 0..20_000 {
            harness.tick();
            caller.process_events(&harness);
            if !is_whole && !caller.is_blocked {
                let at = caller.at;
                caller.replace(vec![span(at, 9000 - at)]);
                is_whole = true;
            }
            caller.flush(&mut harness);
            read.extend(peer.read(50));
        }
        assert!(read == bytes, "{trouble}: {} bytes", read.len());
        peer.shutdown_write();
        harness.tick_until(|harness| harness.reason_of(number) == Some(CloseReason::Drained));
    }
}

#[test]
fn close_sends_the_queued_output_and_abort_drops_it() {
    for is_closed in [true, false] {
        let (mut harness, peer, number) = with_send_buffer(4, 100);
        let (bytes, head) = (body(1, 2000), buffer_of(b"head"));
        let file = SharedFile::unlinked(&bytes);
        let chunks = vec![owned(number, &head, 4), of_file(number, &file, 0, 2000), owned(number, &head, 4)];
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

#[test]
fn bytes_in_send_queues_count_against_the_memory_budget() {
    let mut harness = Harness::new(7, NetSettings { unsent_max: 4096, unsent_total_max: 8192, ..settings() }, 64);
    harness.sim.set_send_buffer_size(10);
    let head = buffer_of(&body(2, 3000));
    let file = SharedFile::unlinked(&body(1, 100));
    let connections: Vec<_> = (0..3).map(|_| harness.connected()).collect();
    let mut callers: Vec<Caller> = connections
        .iter()
        .map(|&(_, number)| {
            let chunks = vec![of_file(number, &file, 0, 100), owned(number, &head, 3000), owned(number, &head, 3000)];
            Caller::new(&harness, number, chunks)
        })
        .collect();
    for caller in &mut callers {
        caller.flush(&mut harness);
    }
    // Two connections queue one memory chunk each and the third none. Its file region is still sent.
    assert_eq!(harness.net.buffered_memory(), 8192);
    let mut sizes = [0; 3];
    for _ in 0..20_000 {
        harness.tick();
        for ((caller, (peer, _)), size) in callers.iter_mut().zip(&connections).zip(&mut sizes) {
            caller.process_events(&harness);
            caller.flush(&mut harness);
            *size += peer.read(10).len();
        }
        assert!(harness.net.buffered_memory() <= 8192);
    }
    assert_eq!((sizes, harness.net.buffered_memory()), ([6100; 3], 0));
}

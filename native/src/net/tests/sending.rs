use super::caller::Caller;
use super::harness::{Harness, body, buffer_of, frame, settings};
use super::resume_send::{of_file, owned};
use crate::io::SharedFile;
use crate::net::{CloseReason, FullSockets, NetEvent, NetSettings, SendChunk, Unfinished};

fn slow(send_buffer_size: usize, settings: NetSettings) -> Harness {
    let harness = Harness::new(7, settings, 64);
    harness.sim.set_send_buffer_size(send_buffer_size);
    harness
}

#[test]
fn many_chunks_of_many_connections_are_sent_in_one_flush() {
    let mut harness = Harness::new(1, settings(), 64);
    let connections: Vec<_> = (0..5).map(|_| harness.connected()).collect();
    let memory = buffer_of(&body(1, 3000));
    let sends = harness.net.counters().sends;
    let mut chunks = Vec::new();
    // More chunks than one vectored send accepts, interleaved across connections and with empty ones in between.
    for round in 0..2500 {
        for (_, number) in &connections {
            let size = [1, 0, 2][round % 3];
            chunks.push(crate::net::SendChunk {
                connection: *number,
                source: memory.io_slice(round, size).into(),
                is_owned: false,
            });
        }
    }
    let mut unfinished = Vec::new();
    harness.net.flush(&chunks, &mut unfinished);
    assert_eq!(unfinished, []);
    assert_eq!(harness.net.counters().sends - sends, 5 * 2);
    let expected: Vec<u8> = (0..2500).flat_map(|round| body(1, 3000)[round..round + [1, 0, 2][round % 3]].to_vec()).collect();
    connections.iter().for_each(|(peer, _)| assert_eq!(peer.read(usize::MAX), expected));
}

#[test]
fn full_sockets_beyond_the_sample_size_are_all_counted() {
    let mut harness = slow(100, settings());
    let memory = buffer_of(&body(1, 200));
    for _ in 0..70 {
        let (_, number) = harness.connected();
        harness.flush(number, &[(&memory, 200, false)]);
    }
    let FullSockets { count, blocked_by_reader } = harness.net.full_sockets();
    assert_eq!((count, blocked_by_reader), (70, 70));
}

#[test]
fn heaviest_ranks_connections_by_traffic_since_the_mark() {
    let mut harness = slow(1000, settings());
    let connections: Vec<_> = (0..3).map(|_| harness.connected().1).collect();
    let memory = buffer_of(&body(1, 2000));
    harness.flush(connections[0], &[(&memory, 900, false)]);
    harness.net.mark_traffic();
    harness.flush(connections[1], &[(&memory, 2000, false)]);
    harness.flush(connections[2], &[(&memory, 500, false)]);
    harness.now_ms += 70;
    harness.tick();
    let usage = harness.net.heaviest(2);
    let usage: Vec<_> = usage.iter().map(|one| (one.connection, one.received, one.sent, one.blocked_ms)).collect();
    assert_eq!(usage, [(connections[1], 0, 1000, 70), (connections[2], 0, 500, 0)]);
}

#[test]
fn a_partly_sent_borrowed_chunk_is_buffered_and_the_next_is_returned() {
    let mut harness = slow(100, settings());
    let (peer, number) = harness.connected();
    let (head, first, tail, second) = (buffer_of(b"head"), buffer_of(&body(1, 200)), buffer_of(b"tail"), buffer_of(&body(2, 50)));
    let chunks = [(&head, 4, true), (&first, 200, false), (&tail, 4, true), (&second, 50, false), (&tail, 4, true)];
    let unfinished = harness.flush(number, &chunks);
    // 100 bytes were sent. The remaining 104 of the borrowed chunk are buffered, plus the owned bytes after it.
    assert_eq!(
        unfinished,
        [Unfinished { connection: number, chunks_sent: 3, chunk_bytes_sent: 0, buffered: 108, is_unreadable: false }]
    );
    assert_eq!(harness.net.counters().buffered_size, 108);
    // Until `Writable`, no new output overtakes what the caller still holds.
    assert_eq!(harness.flush(number, &[(&head, 4, true)])[0].chunks_sent, 0);
    let mut read = Vec::new();
    let writable = NetEvent::Writable { connection: number };
    while !harness.events.contains(&writable) {
        harness.tick();
        read.extend(peer.read(30));
        assert!(read.len() <= 208);
    }
    assert_eq!(harness.net.buffered_memory(), 0);
    while !peer.read(30).is_empty() {}
    let unfinished = harness.flush(number, &[(&second, 50, false), (&tail, 4, true)]);
    assert_eq!(unfinished, []);
}

#[test]
fn a_slow_reader_gets_every_byte_in_order() {
    for seed in 0..20 {
        let mut harness = Harness::new(seed, NetSettings { unsent_max: 8192, ..settings() }, 64);
        harness.sim.set_send_buffer_size(37 + seed as usize * 50);
        let (peer, number) = harness.connected();
        let spans: Vec<Vec<u8>> = (0..30).map(|index| body(index, 10 + index * 37)).collect();
        let memory: Vec<_> = spans.iter().map(|span| buffer_of(span)).collect();
        let expected = spans.concat();
        let chunk = |(index, memory): (usize, &crate::io::AlignedBuffer)| SendChunk {
            connection: number,
            source: memory.io_slice(0, spans[index].len()).into(),
            is_owned: index % 3 == 0,
        };
        let mut caller = Caller::new(&harness, number, memory.iter().enumerate().map(chunk).collect());
        let mut read = Vec::new();
        for _ in 0..20_000 {
            caller.flush(&mut harness);
            harness.tick();
            caller.process_events(&harness);
            read.extend(peer.read(1 + read.len() % 90));
            if read.len() == expected.len() {
                break;
            }
        }
        assert_eq!(read, expected, "seed {seed}");
        assert_eq!(harness.net.buffered_memory(), 0);
    }
}

#[test]
fn output_beyond_the_budgets_is_reported_with_its_exact_position() {
    let mut harness = slow(100, NetSettings { unsent_max: 4096, unsent_total_max: 8192, ..settings() });
    let connections: Vec<_> = (0..3).map(|_| harness.connected()).collect();
    let large = buffer_of(&body(1, 9000));
    let small = buffer_of(&body(2, 3000));
    // Exceeds the per-connection budget.
    let unfinished = harness.flush(connections[0].1, &[(&large, 9000, false)]);
    assert_eq!(
        unfinished,
        [Unfinished { connection: connections[0].1, chunks_sent: 0, chunk_bytes_sent: 100, buffered: 0, is_unreadable: false }]
    );
    // Two connections use up the total budget.
    assert_eq!(harness.flush(connections[1].1, &[(&small, 3000, true)])[0].buffered, 2900);
    assert_eq!(harness.flush(connections[2].1, &[(&small, 3000, true)])[0].buffered, 2900);
    assert_eq!(harness.net.buffered_memory(), 8192);
    let (_, other) = harness.connected();
    assert_eq!(harness.flush(other, &[(&small, 3000, true)])[0].chunk_bytes_sent, 100);
    // Closing a connection frees its memory.
    harness.net.abort(connections[1].1);
    assert_eq!(harness.net.buffered_memory(), 4096);
    // A connection with nothing buffered still gets `Writable`. Until then, no new output overtakes what its caller holds.
    assert_eq!(connections[0].0.read(100).len(), 100);
    let early = harness.flush(connections[0].1, &[(&small, 10, true)]);
    assert_eq!(
        early,
        [Unfinished { connection: connections[0].1, chunks_sent: 0, chunk_bytes_sent: 0, buffered: 0, is_unreadable: false }]
    );
    assert_eq!(connections[0].0.read(100), b"");
    let writable = NetEvent::Writable { connection: connections[0].1 };
    harness.tick_until(|harness| harness.events.contains(&writable));
}

#[test]
fn chunks_for_closed_connections_are_dropped() {
    let mut harness = Harness::new(1, settings(), 64);
    let (peer, number) = harness.connected();
    let (other, other_number) = harness.connected();
    let memory = buffer_of(b"bytes");
    peer.reset();
    assert_eq!(harness.flush(number, &[(&memory, 5, true)]), []);
    harness.tick_until(|harness| harness.reason_of(number).is_some());
    assert_eq!(harness.reason_of(number), Some(CloseReason::PeerReset));
    assert_eq!(harness.flush(number, &[(&memory, 5, true)]), []);
    assert_eq!(harness.flush(other_number, &[(&memory, 5, true)]), []);
    assert_eq!(other.read(10), b"bytes");
    other.write(&frame(b"x"));
    harness.run_until(|harness| harness.frames_of(other_number) == 1);
}

#[test]
fn file_regions_are_sent_in_order_and_never_buffered() {
    for seed in 0..20 {
        let mut harness = Harness::new(seed, settings(), 64);
        harness.sim.set_send_buffer_size(50 + seed as usize * 40);
        let (peer, number) = harness.connected();
        let bytes = body(7, 5000);
        let file = SharedFile::unlinked(&bytes);
        let head = buffer_of(b"head");
        let spans: Vec<(usize, usize)> = (0..12).map(|index| (index * 100, 1 + index * 83)).collect();
        let chunks = spans.iter().flat_map(|&(at, size)| [owned(number, &head, 4), of_file(number, &file, at, size)]).collect();
        let expected: Vec<u8> = spans.iter().flat_map(|&(at, size)| [b"head", &bytes[at..at + size]].concat()).collect();
        let (mut caller, mut read) = (Caller::new(&harness, number, chunks), Vec::new());
        for _ in 0..20_000 {
            if let Some(one) = caller.flush(&mut harness) {
                assert!(one.buffered <= 4 && !one.is_unreadable, "file bytes must not be buffered: {one:?}");
            }
            harness.tick();
            caller.process_events(&harness);
            read.extend(peer.read(1 + read.len() % 90));
            if read.len() == expected.len() {
                break;
            }
        }
        assert_eq!(read, expected, "seed {seed}");
    }
}

#[test]
fn an_unreadable_file_is_reported_immediately() {
    let mut harness = Harness::new(1, settings(), 64);
    let (peer, number) = harness.connected();
    let bytes = body(3, 100);
    let file = SharedFile::unlinked(&bytes);
    let head = buffer_of(b"head");
    let chunks = [owned(number, &head, 4), of_file(number, &file, 0, 100)];
    drop(file);
    let mut unfinished = Vec::new();
    harness.net.flush(&chunks, &mut unfinished);
    let expected = Unfinished { connection: number, chunks_sent: 1, chunk_bytes_sent: 0, buffered: 0, is_unreadable: true };
    assert_eq!(unfinished, [expected]);
    // The socket has space, so the same bytes can be sent from memory without waiting.
    let read = buffer_of(&bytes);
    assert_eq!(harness.flush(number, &[(&read, 100, false)]), []);
    assert_eq!(peer.read(1000), [b"head", &bytes[..]].concat());
    assert_eq!(harness.reason_of(number), None, "the connection stays open");
}

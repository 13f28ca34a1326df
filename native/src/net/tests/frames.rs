use super::harness::{Harness, UNIT, body, frame, settings};
use crate::net::frame::FrameError;
use crate::net::{CloseReason, NetEvent, NetSettings};

#[test]
fn pipelined_frames_of_any_size_are_delivered_intact_and_in_order() {
    for seed in 0..20 {
        let mut harness = Harness::new(seed, settings(), 64);
        let (peer, number) = harness.connected();
        // Sizes within a chunk, at its edge, across it, as large as the largest buffer, and larger.
        let sizes = [0, 1, 59, 60, 61, 64, 300, 7 * UNIT, 8 * UNIT - 4, 8 * UNIT - 3, 3000, 5, 0, 10_000, 2];
        let bodies: Vec<Vec<u8>> = sizes.iter().enumerate().map(|(index, &size)| body(index, size)).collect();
        for bytes in &bodies {
            peer.write(&frame(bytes));
        }
        harness.run_until(|harness| harness.frames_of(number) == sizes.len());
        assert_eq!(harness.frames[&number], bodies);
        harness.run_until(|harness| harness.oversize_count() == 0);
        assert_eq!(harness.net.pool().used(), 0, "an idle connection holds no memory");
    }
}

#[test]
fn small_frames_share_one_receive() {
    let mut harness = Harness::new(1, settings(), 64);
    let (peer, number) = harness.connected();
    for index in 0..6 {
        peer.write(&frame(&body(index, 4)));
    }
    harness.tick_until(|harness| harness.frames_of(number) == 6);
    assert_eq!(harness.net.counters().moved_size, 0);
    assert!(harness.net.counters().receives < 12);
}

#[test]
fn equal_sized_frames_are_not_copied_once_their_size_is_known() {
    let mut harness = Harness::new(3, NetSettings { tick_size_max: 1 << 20, ..settings() }, 1024);
    let (peer, number) = harness.connected();
    let size = 10 * UNIT - 7;
    for index in 0..50 {
        peer.write(&frame(&body(index, size)));
        harness.run_until(|harness| harness.frames_of(number) == index + 1);
    }
    let moved = harness.net.counters().moved_size as usize;
    assert!(moved <= 3 * UNIT, "{moved} bytes of {} moved", 50 * size);
}

#[test]
fn a_connection_at_its_in_flight_limit_is_not_read() {
    let mut harness = Harness::new(2, NetSettings { in_flight_max: 3, ..settings() }, 64);
    let (peer, number) = harness.connected();
    for index in 0..10 {
        peer.write(&frame(&body(index, 100)));
    }
    harness.ticks(500);
    assert_eq!(harness.frames_of(number), 3);
    harness.finish_one();
    harness.ticks(500);
    assert_eq!(harness.frames_of(number), 4);
    // A frame that is released but not completed still counts as in flight.
    let (_, buffer_id) = harness.held.remove(0);
    harness.net.release(buffer_id);
    harness.ticks(500);
    assert_eq!(harness.frames_of(number), 4);
    harness.net.complete_frame(number);
    harness.run_until(|harness| harness.frames_of(number) == 10);
}

#[test]
fn a_heavy_sender_does_not_starve_the_others() {
    let settings = NetSettings { tick_size_max: 4 * UNIT, in_flight_max: 10_000, ..settings() };
    let mut harness = Harness::new(5, settings, 4096);
    let (heavy, heavy_number) = harness.connected();
    let light: Vec<_> = (0..20).map(|_| harness.connected()).collect();
    drop(harness.sim.take_received());
    for index in 0..2000 {
        heavy.write(&frame(&body(index, 100)));
    }
    for round in 1..=10 {
        light.iter().for_each(|(peer, _)| peer.write(&frame(b"light")));
        let mut ticks = 0;
        while !light.iter().all(|(_, number)| harness.frames_of(*number) == round) {
            harness.tick_with(1000);
            let most = harness.sim.take_received().into_iter().max().unwrap_or(0);
            assert!(most <= 4 * UNIT, "one connection received {most} bytes in one tick");
            harness.finish_all();
            ticks += 1;
            // The simulator holds bytes back for some polls.
            assert!(ticks < 40, "the light connections are starved by the heavy one");
        }
    }
    assert!(harness.frames_of(heavy_number) < 2000, "the heavy one was still sending");
}

#[test]
fn malformed_input_closes_its_connection_with_the_reason() {
    let cases: [(&[u8], FrameError, &str); 5] = [
        (b"GET /metrics HTTP/1.1\r\nHost: x\r\n\r\n", FrameError::Http, r"GET /metrics HTTP/1.1\r\nHost: x\r"),
        (b"\x16\x03\x01\x02\x00\x01", FrameError::Tls, r"\x16\x03\x01\x02\x00\x01"),
        (b"\xff\xff\xff\xff", FrameError::NegativeSize, r"\xff\xff\xff\xff"),
        (b"\x7f\xff\xff\xff", FrameError::TooLarge, r"\x7f\xff\xff\xff"),
        (b"\x00\x10\x00\x01", FrameError::TooLarge, r"\x00\x10\x00\x01"),
    ];
    for (bytes, broken, sample) in cases {
        let mut harness = Harness::new(1, settings(), 64);
        let (good, good_number) = harness.connected();
        let (peer, number) = harness.connected();
        peer.write(bytes);
        harness.tick_until(|harness| harness.reason_of(number).is_some());
        assert_eq!(harness.reason_of(number), Some(CloseReason::Malformed(broken)));
        let text = harness.net.take_malformed_sample(number).expect("a sample of the input");
        assert!(sample.starts_with(&text) && text.len() >= 4, "{text}");
        assert_eq!(harness.net.take_malformed_sample(number), None);
        good.write(&frame(b"still here"));
        harness.run_until(|harness| harness.frames_of(good_number) == 1);
        assert_eq!(harness.net.pool().used(), 0);
    }
}

#[test]
fn frames_before_a_malformed_one_are_still_delivered() {
    let mut harness = Harness::new(1, settings(), 64);
    let (peer, number) = harness.connected();
    peer.write(&[frame(b"first"), b"GET / HTTP/1.1".to_vec()].concat());
    harness.tick_until(|harness| harness.reason_of(number).is_some());
    assert_eq!(harness.frames[&number], [b"first"]);
    assert_eq!(
        harness.reason_of(number),
        Some(CloseReason::Malformed(FrameError::TooLarge)),
        "HTTP is recognised only in the first frame"
    );
    harness.finish_all();
    assert_eq!(harness.net.pool().used(), 0);
}

#[test]
fn events_beyond_the_limit_are_delivered_in_later_ticks() {
    let mut harness = Harness::new(4, NetSettings { in_flight_max: 1000, ..settings() }, 64);
    let (peer, number) = harness.connected();
    for index in 0..100 {
        peer.write(&frame(&body(index, 3)));
    }
    for _ in 0..2000 {
        harness.tick_with(2);
    }
    assert_eq!(harness.frames_of(number), 100);
    assert_eq!(harness.frames[&number][99], body(99, 3));
    assert!(matches!(harness.events.last(), Some(NetEvent::Frame { .. })));
}

#[test]
fn an_incomplete_frame_does_not_wake_javascript() {
    let mut harness = Harness::new(5, NetSettings { idle_ms: 1000, ..settings() }, 64);
    let (peer, number) = harness.connected();
    let bytes = frame(&body(1, 8 * UNIT - 4));
    for chunk in bytes[..7 * UNIT].chunks(UNIT / 2) {
        peer.write(chunk);
        harness.now_ms += 200;
        (0..50).for_each(|_| assert!(!harness.net.poll_io(harness.now_ms)));
    }
    // The bytes received between ticks count as activity, so the connection is not idle.
    harness.ticks(20);
    assert_eq!((harness.frames_of(number), harness.reason_of(number)), (0, None));
    peer.write(&bytes[7 * UNIT..]);
    while !harness.net.poll_io(harness.now_ms) {}
    harness.tick();
    assert_eq!(harness.frames[&number], [body(1, 8 * UNIT - 4)]);
}

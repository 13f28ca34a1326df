//! Tests of muted connections.

use super::harness::{Harness, UNIT, body, frame, settings};

#[test]
fn muted_connection_delivers_nothing_and_takes_no_memory_until_it_is_unmuted() {
    for seed in 0..10 {
        let mut harness = Harness::new(seed, settings(), 64);
        let (peer, number) = harness.connected();
        let bodies = [body(0, 5), body(1, 20 * UNIT), body(2, 5)];
        peer.write(&frame(&bodies[0]));
        harness.run_until(|harness| harness.frames_of(number) == 1);
        harness.net.set_muted(number, true);
        harness.finish_all();
        peer.write(&bodies[1..].iter().flat_map(|bytes| frame(bytes)).collect::<Vec<_>>());
        harness.ticks(50);
        assert_eq!((harness.frames_of(number), harness.net.pool().used()), (1, 0));
        harness.net.set_muted(number, false);
        harness.run_until(|harness| harness.frames_of(number) == bodies.len());
        assert_eq!(harness.frames[&number], bodies);
    }
}

//! Randomised scenarios: for any fragmentation, ordering and memory pressure, exactly the sent frames are delivered and all
//! memory is released.

use super::harness::{Harness, UNIT, body, frame, settings};
use crate::io::disk::sim::Random;
use crate::net::NetSettings;
use proptest::prelude::*;

#[derive(Debug, Clone)]
struct Scenario {
    seed: u64,
    /// Frame sizes for each connection.
    connections: Vec<Vec<usize>>,
    units: usize,
    in_flight_max: u32,
    tick_size_max: usize,
    events_max: usize,
    /// The chance, in tenths, that delivered frames are held for another tick.
    laziness: u64,
}

fn scenario() -> impl Strategy<Value = Scenario> {
    let size = prop_oneof![4 => 0..UNIT, 3 => 0..4 * UNIT, 2 => 0..16 * UNIT, 1 => Just(UNIT - 4), 1 => 0..40 * UNIT];
    let connections = prop::collection::vec(prop::collection::vec(size, 0..12), 1..12);
    (any::<u64>(), connections, 16usize..80, 1u32..12, 1usize..6 * UNIT, 1usize..40, 0u64..9).prop_map(
        |(seed, connections, units, in_flight_max, tick_size_max, events_max, laziness)| Scenario {
            seed,
            connections,
            units,
            in_flight_max,
            tick_size_max,
            events_max,
            laziness,
        },
    )
}

fn run_scenario(scenario: &Scenario) {
    let limits = NetSettings { in_flight_max: scenario.in_flight_max, tick_size_max: scenario.tick_size_max, ..settings() };
    let mut harness = Harness::new(scenario.seed, limits, scenario.units);
    let mut random = Random::new(scenario.seed);
    let connections: Vec<_> = scenario.connections.iter().map(|_| harness.connected()).collect();
    let bodies: Vec<Vec<Vec<u8>>> = scenario
        .connections
        .iter()
        .enumerate()
        .map(|(connection_index, sizes)| {
            sizes.iter().enumerate().map(|(index, &size)| body(connection_index * 100 + index, size)).collect()
        })
        .collect();
    let mut streams: Vec<Vec<u8>> = bodies.iter().map(|bodies| bodies.iter().flat_map(|bytes| frame(bytes)).collect()).collect();
    let is_delivered = |harness: &Harness| {
        connections.iter().zip(&bodies).all(|((_, number), bodies)| harness.frames_of(*number) == bodies.len())
    };
    let mut ticks = 0;
    while !is_delivered(&harness) {
        let connection_index = random.below(connections.len() as u64) as usize;
        let count = random.below(streams[connection_index].len() as u64 + 1) as usize;
        connections[connection_index].0.write(&streams[connection_index].drain(..count).collect::<Vec<u8>>());
        // Between ticks, all I/O that needs no notification continues.
        (0..random.below(3)).for_each(|_| {
            harness.net.poll_io(harness.now_ms);
        });
        harness.tick_with(scenario.events_max);
        assert!(harness.net.pool().used() <= scenario.units * UNIT);
        for (_, number) in &connections {
            let in_flight = harness.held.iter().filter(|(holder, _)| holder == number).count();
            assert!(in_flight <= scenario.in_flight_max as usize);
        }
        while !harness.held.is_empty() && random.below(10) >= scenario.laziness {
            let index = random.below(harness.held.len() as u64) as usize;
            let (connection, buffer_id) = harness.held.swap_remove(index);
            harness.net.release(buffer_id);
            harness.net.complete_frame(connection);
        }
        ticks += 1;
        assert!(ticks < 200_000, "some frames were never delivered");
    }
    for ((_, number), bodies) in connections.iter().zip(&bodies) {
        assert_eq!(harness.frames.get(number).cloned().unwrap_or_default(), *bodies);
    }
    harness.finish_all();
    harness.ticks(20);
    assert_eq!((harness.net.pool().used(), harness.oversize_count(), harness.net.waiting_count()), (0, 0, 0));
    // Every close is reported once and leaks nothing.
    for (index, (peer, number)) in connections.iter().enumerate() {
        match index % 3 {
            0 => peer.shutdown_write(),
            1 => peer.reset(),
            _ => harness.net.abort(*number),
        }
    }
    harness.tick_until(|harness| harness.closed.len() == connections.len());
    assert_eq!((harness.net.connections_count(), harness.sim.open_count()), (0, 0));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(150))]
    #[test]
    fn frames_are_delivered_intact_for_any_fragmentation(scenario in scenario()) {
        run_scenario(&scenario);
    }
}

/// Connections close at arbitrary points, and their memory must still be released.
#[test]
fn connections_closed_at_any_point_leak_no_memory() {
    for seed in 0..200 {
        let mut random = Random::new(seed);
        let mut harness = Harness::new(seed, settings(), 32);
        let mut connections: Vec<_> = (0..12).map(|_| harness.connected()).collect();
        for round in 0..60 {
            if connections.is_empty() {
                break;
            }
            let index = random.below(connections.len() as u64) as usize;
            let bytes = frame(&body(round, random.below(12 * UNIT as u64) as usize));
            let cut = random.below(bytes.len() as u64 + 1) as usize;
            match random.below(12) {
                0 => connections.swap_remove(index).0.reset(),
                1 => connections.swap_remove(index).0.shutdown_write(),
                2 => harness.net.abort(connections.swap_remove(index).1),
                3 => harness.net.close(connections.swap_remove(index).1),
                4 => {
                    connections[index].0.write(&bytes[..cut]);
                    connections.swap_remove(index).0.shutdown_write();
                }
                _ => connections[index].0.write(&bytes),
            }
            if random.coin() {
                harness.net.poll_io(harness.now_ms);
            }
            harness.tick();
            if random.coin() {
                harness.finish_one();
            }
        }
        connections.drain(..).for_each(|(peer, _)| peer.shutdown_write());
        for _ in 0..400 {
            harness.now_ms += 100;
            harness.tick();
            harness.finish_all();
        }
        assert_eq!(harness.closed.len(), 12, "seed {seed}");
        assert_eq!((harness.net.pool().used(), harness.oversize_count(), harness.net.waiting_count()), (0, 0, 0), "seed {seed}");
        assert_eq!(harness.net.connections_count(), 0);
    }
}

//! Tests of the wake-up descriptor, which an event loop polls instead of calling `wait`.

use super::fixture::{Fixture, filled, open};
use super::over_real;
use crate::io::os::doorbell::is_readable_within;
use crate::io::{BLOCK_SIZE, Completion, EventFd, Io, Op, OpenMode};

over_real!(
    the_descriptor_is_readable_while_completions_wait,
    sleeping_on_the_descriptor_yields_every_completion,
    immediate_errors_also_signal_the_descriptor,
    requesting_the_descriptor_late_loses_no_wakeup,
    wait_leaves_no_stale_signal,
);

/// Long enough that a timeout means a lost wake-up, even on the slowest machine.
const TIMEOUT_MS: i32 = 20_000;

fn is_readable(io: &dyn Io, timeout_ms: i32) -> bool {
    is_readable_within(io.wakeup_fd().expect("a real Io has a descriptor"), timeout_ms)
}

/// Drains a spurious signal and returns whether there was one. A poll consumes the signal along with its completions, but
/// the kernel or a worker thread occasionally signals afterwards. The thread that sleeps on the descriptor must drain such
/// signals.
fn drain_late_signal(io: &mut dyn Io) -> bool {
    let was_signalled = EventFd::duplicate(io.wakeup_fd().expect("a real Io has a descriptor")).expect("duplicates").drain();
    let mut completions = Vec::new();
    io.poll(&mut completions);
    assert!(completions.is_empty(), "nothing was in flight");
    was_signalled
}

/// Limit for fifty rounds. If signals were not drained, every round would have one.
const LATE_SIGNALS_MAX: usize = 20;

/// Sleeps on the descriptor until all operations in flight have completed.
fn sleep_until_done(io: &mut dyn Io, completions: &mut Vec<Completion>) {
    while io.in_flight() > 0 {
        assert!(is_readable(io, TIMEOUT_MS), "a wake-up was lost with {} in flight", io.in_flight());
        io.poll(completions);
    }
}

fn the_descriptor_is_readable_while_completions_wait(fixture: &Fixture) {
    let mut io = fixture.io();
    assert!(!is_readable(&*io, 0));
    let mut completions = Vec::new();
    let mut late_signals = 0;
    for round in 0..50 {
        io.submit(round, Op::MakeDir { path: fixture.path(&round.to_string()) });
        late_signals += usize::from(drain_late_signal(&mut *io));
        io.flush();
        assert!(is_readable(&*io, TIMEOUT_MS));
        assert!(is_readable(&*io, 0), "the descriptor stays readable until the Io is polled");
        sleep_until_done(&mut *io, &mut completions);
    }
    assert!(late_signals <= LATE_SIGNALS_MAX, "{late_signals} spurious signals with no completion and no flush");
    assert_eq!(completions.len(), 50);
}

fn sleeping_on_the_descriptor_yields_every_completion(fixture: &Fixture) {
    let mut io = fixture.io();
    let buffered = open(&mut *io, &fixture.path("buffered"), OpenMode::Write);
    let direct = open(&mut *io, &fixture.path("direct"), OpenMode::Direct);
    let buffer = filled(8 * BLOCK_SIZE, 1);
    let mut completions = Vec::new();
    let mut submitted = 0;
    for round in 0..300u64 {
        for index in 0..round % 5 + 1 {
            let position = index * BLOCK_SIZE as u64;
            let slice = buffer.io_slice(position as usize, BLOCK_SIZE);
            let op = match (round + index) % 4 {
                0 => Op::Write { file: buffered, position, slices: vec![slice], is_durable: false },
                1 => Op::Write { file: direct, position, slices: vec![slice], is_durable: true },
                2 => Op::Write { file: direct, position, slices: vec![slice], is_durable: true },
                _ => Op::Sync { file: buffered },
            };
            io.submit(submitted, op);
            submitted += 1;
        }
        io.flush();
        if round % 3 == 0 {
            io.poll(&mut completions);
        }
        if round % 10 != 9 {
            sleep_until_done(&mut *io, &mut completions);
        }
    }
    sleep_until_done(&mut *io, &mut completions);
    assert_eq!(completions.len() as u64, submitted);
    assert!(completions.iter().all(|completion| completion.result.is_ok()));
    assert!((0..LATE_SIGNALS_MAX).any(|_| !drain_late_signal(&mut *io)), "spurious signals never stop");
}

fn immediate_errors_also_signal_the_descriptor(fixture: &Fixture) {
    let mut io = fixture.io();
    assert!(!is_readable(&*io, 0));
    io.submit(1, Op::Sync { file: crate::io::FileId(5) });
    io.flush();
    assert!(is_readable(&*io, 0));
    let mut completions = Vec::new();
    io.poll(&mut completions);
    assert_eq!(completions.len(), 1);
    assert!(!is_readable(&*io, 0));
}

fn requesting_the_descriptor_late_loses_no_wakeup(fixture: &Fixture) {
    for round in 0..20 {
        let mut io = fixture.io();
        io.submit(1, Op::MakeDir { path: fixture.path(&round.to_string()) });
        io.flush();
        if round % 2 == 0 {
            std::thread::sleep(std::time::Duration::from_millis(3));
        }
        assert!(is_readable(&*io, TIMEOUT_MS));
        sleep_until_done(&mut *io, &mut Vec::new());
    }
}

fn wait_leaves_no_stale_signal(fixture: &Fixture) {
    let mut io = fixture.io();
    assert!(!is_readable(&*io, 0));
    let mut completions = Vec::new();
    let mut late_signals = [0, 0];
    for round in 0..100 {
        io.submit(round, Op::MakeDir { path: fixture.path(&round.to_string()) });
        if round % 2 == 0 {
            io.flush();
            assert!(is_readable(&*io, TIMEOUT_MS));
        }
        io.wait(&mut completions);
        late_signals[round as usize % 2] += usize::from(drain_late_signal(&mut *io));
    }
    assert!(late_signals.iter().all(|count| *count <= LATE_SIGNALS_MAX), "{late_signals:?}");
    assert_eq!(completions.len(), 100);
}

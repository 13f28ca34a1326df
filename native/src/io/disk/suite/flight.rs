//! Tests of concurrent operations and of an `Io`'s lifecycle.

use super::fixture::{Fixture, contents, filled, finish, open, patterned};
use super::over_all;
use crate::io::{AlignedBuffer, BLOCK_SIZE, IoError, Op, OpenMode, SharedSlice};
use std::collections::BTreeSet;

over_all!(
    more_operations_than_the_queue_holds_all_complete,
    nothing_happens_before_a_flush,
    every_token_completes_once_on_success_or_failure,
    wait_returns_when_nothing_is_in_flight,
    a_close_waits_for_operations_in_flight,
    a_dropped_io_finishes_its_work,
    any_token_value_is_returned_unchanged,
);

fn write_op(file: crate::io::FileId, position: u64, slice: SharedSlice, is_durable: bool) -> Op {
    Op::Write { file, position, slices: vec![slice], is_durable }
}

fn more_operations_than_the_queue_holds_all_complete(fixture: &Fixture) {
    const COUNT: usize = 3000;
    let mut io = fixture.io();
    let file = open(&mut *io, &fixture.path("f"), OpenMode::Write);
    let buffer = patterned(COUNT * 64, 5);
    for index in 0..COUNT {
        // Mix synced and plain writes, so that both kinds occur when the queue fills up.
        let is_durable = index % 7 == 0;
        io.submit(index as u64, write_op(file, index as u64 * 64, buffer.io_slice(index * 64, 64), is_durable));
    }
    assert_eq!(io.in_flight(), COUNT);
    let completions = finish(&mut *io);
    let tokens: BTreeSet<u64> = completions.iter().map(|completion| completion.token).collect();
    assert_eq!((completions.len(), tokens.len()), (COUNT, COUNT));
    assert!(completions.iter().all(|completion| completion.result == Ok(64)));
    assert!(contents(&mut *io, &fixture.path("f")).expect("exists") == buffer.bytes()[..COUNT * 64]);
}

fn nothing_happens_before_a_flush(fixture: &Fixture) {
    let mut io = fixture.io();
    io.submit(1, Op::MakeDir { path: fixture.path("d") });
    let mut completions = Vec::new();
    for _ in 0..10 {
        io.poll(&mut completions);
        std::thread::yield_now();
    }
    assert!(completions.is_empty());
    assert_eq!(io.list(&fixture.root), Ok(vec![]));
    assert_eq!(finish(&mut *io).len(), 1);
    assert_eq!(io.list(&fixture.path("d")), Ok(vec![]));
}

fn every_token_completes_once_on_success_or_failure(fixture: &Fixture) {
    let mut io = fixture.io();
    let file = open(&mut *io, &fixture.path("f"), OpenMode::Direct);
    let buffer = filled(BLOCK_SIZE, 1);
    io.submit(10, write_op(file, 0, buffer.io_slice(0, BLOCK_SIZE), true));
    io.submit(11, write_op(file, 1, buffer.io_slice(0, BLOCK_SIZE), true));
    io.submit(12, Op::Open { path: fixture.path("none"), mode: OpenMode::Read });
    io.submit(13, Op::Sync { file: crate::io::FileId(99) });
    io.submit(14, Op::Sync { file });
    assert_eq!(io.in_flight(), 5);
    let mut results: Vec<_> = finish(&mut *io).into_iter().map(|completion| (completion.token, completion.result)).collect();
    results.sort_by_key(|(token, _)| *token);
    let expected = [
        (10, Ok(BLOCK_SIZE as u64)),
        (11, Err(IoError::INVALID)),
        (12, Err(IoError::NOT_FOUND)),
        (13, Err(IoError::BAD_FILE)),
        (14, Ok(0)),
    ];
    assert_eq!(results, expected);
    assert_eq!(io.in_flight(), 0);
}

fn wait_returns_when_nothing_is_in_flight(fixture: &Fixture) {
    let mut io = fixture.io();
    let mut completions = Vec::new();
    io.wait(&mut completions);
    io.poll(&mut completions);
    io.flush();
    assert!(completions.is_empty());
}

fn a_close_waits_for_operations_in_flight(fixture: &Fixture) {
    let mut io = fixture.io();
    let buffer = patterned(20 * BLOCK_SIZE, 6);
    for round in 0..5 {
        let path = fixture.path(&format!("f{round}"));
        let file = open(&mut *io, &path, OpenMode::Direct);
        for index in 0..20 {
            let slice = buffer.io_slice(index * BLOCK_SIZE, BLOCK_SIZE);
            io.submit(index as u64, write_op(file, (index * BLOCK_SIZE) as u64, slice, true));
        }
        io.submit(100, Op::Close { file });
        io.submit(101, Op::Sync { file });
        let completions = finish(&mut *io);
        for completion in &completions {
            let expected = match completion.token {
                100 => Ok(0),
                101 => Err(IoError::BAD_FILE),
                _ => Ok(BLOCK_SIZE as u64),
            };
            assert_eq!(completion.result, expected, "token {}", completion.token);
        }
        assert_eq!(completions.len(), 22);
        assert!(contents(&mut *io, &path).expect("exists") == buffer.bytes());
    }
}

fn a_dropped_io_finishes_its_work(fixture: &Fixture) {
    let buffer = patterned(50 * BLOCK_SIZE, 7);
    let target = AlignedBuffer::new(BLOCK_SIZE);
    {
        let mut io = fixture.io();
        let file = open(&mut *io, &fixture.path("f"), OpenMode::Direct);
        for index in 0..50 {
            let slice = buffer.io_slice(index * BLOCK_SIZE, BLOCK_SIZE);
            io.submit(1, write_op(file, (index * BLOCK_SIZE) as u64, slice, true));
            io.submit(2, Op::Read { file, position: 0, target: target.io_slice(0, BLOCK_SIZE) });
        }
        io.flush();
    }
    let mut io = fixture.io();
    assert!(contents(&mut *io, &fixture.path("f")).expect("exists") == buffer.bytes());
}

fn any_token_value_is_returned_unchanged(fixture: &Fixture) {
    let mut io = fixture.io();
    let tokens = [0, 1, u64::MAX, 1 << 32, (1 << 32) + 1, 7, 7];
    for (index, token) in tokens.into_iter().enumerate() {
        io.submit(token, Op::MakeDir { path: fixture.path(&index.to_string()) });
    }
    let mut found: Vec<u64> = finish(&mut *io).into_iter().map(|completion| completion.token).collect();
    let mut expected = tokens.to_vec();
    found.sort_unstable();
    expected.sort_unstable();
    assert_eq!(found, expected);
}

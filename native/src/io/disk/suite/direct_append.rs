//! Tests of direct appends, the segment writes that journal writes wait for: whole blocks from arbitrarily aligned memory,
//! durable on completion.

use super::fixture::{call, contents, open, patterned, Fixture};
use super::over_all;
use crate::io::{Io, IoError, Op, OpenMode, PageCache, BLOCK_SIZE};

over_all!(direct_appends_read_back_unchanged, direct_appends_interleave_with_buffered_writes, partial_blocks_are_rejected);

fn io_of(fixture: &Fixture) -> Box<dyn Io> {
    if PageCache::Direct.is_supported_in(&fixture.root) {
        fixture.io_with(PageCache::Direct)
    } else {
        fixture.io()
    }
}

/// The write is larger than one bounce buffer, and its slices are not aligned for direct I/O.
fn direct_appends_read_back_unchanged(fixture: &Fixture) {
    let mut io = io_of(fixture);
    let file = open(&mut *io, &fixture.path("f"), OpenMode::Write);
    let size = (5 << 20) + BLOCK_SIZE;
    let buffer = patterned(size + 3, 11);
    let cuts = [3, 4, 70_003, 70_004, 3_000_001, size + 3];
    let slices = cuts.windows(2).map(|cut| buffer.io_slice(cut[0], cut[1] - cut[0])).collect();
    assert_eq!(call(&mut *io, Op::DirectAppend { file, position: BLOCK_SIZE as u64, slices }), Ok(size as u64));
    let found = contents(&mut *io, &fixture.path("f")).expect("exists");
    assert!(found[..BLOCK_SIZE].iter().all(|byte| *byte == 0) && found[BLOCK_SIZE..] == buffer.bytes()[3..size + 3]);
}

/// A direct append may start next to an unsynced block in the page cache.
fn direct_appends_interleave_with_buffered_writes(fixture: &Fixture) {
    let mut io = io_of(fixture);
    let file = open(&mut *io, &fixture.path("f"), OpenMode::Write);
    let buffer = patterned(9 * BLOCK_SIZE, 5);
    let mut from = 0;
    for blocks in [1, 2, 1, 3, 2] {
        let (position, slices) = (from as u64, vec![buffer.io_slice(from, blocks * BLOCK_SIZE)]);
        let op = if blocks == 1 {
            Op::BulkWrite { file, position, slices, is_awaited: true }
        } else {
            Op::DirectAppend { file, position, slices }
        };
        assert_eq!(call(&mut *io, op), Ok((blocks * BLOCK_SIZE) as u64));
        from += blocks * BLOCK_SIZE;
        assert!(contents(&mut *io, &fixture.path("f")).expect("exists") == buffer.bytes()[..from], "after {from} bytes");
    }
}

fn partial_blocks_are_rejected(fixture: &Fixture) {
    let mut io = io_of(fixture);
    let file = open(&mut *io, &fixture.path("f"), OpenMode::Write);
    let buffer = patterned(2 * BLOCK_SIZE, 5);
    for (position, size) in [(1, BLOCK_SIZE), (0, BLOCK_SIZE + 1)] {
        let op = Op::DirectAppend { file, position, slices: vec![buffer.io_slice(0, size)] };
        assert_eq!(call(&mut *io, op), Err(IoError::INVALID));
    }
}

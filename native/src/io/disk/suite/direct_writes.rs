//! Tests of `Op::DirectWrite`: whole blocks from arbitrarily aligned memory, past the page cache.

use super::fixture::{Fixture, call, contents, finish, open, patterned};
use super::{over_all, over_real};
use crate::io::{BLOCK_SIZE, FileId, IoError, Op, OpenMode, SharedFile};

over_all!(
    a_write_larger_than_a_bounce_buffer_reads_back_unchanged,
    direct_and_buffered_writes_interleave,
    many_concurrent_writes_of_mixed_sizes_keep_their_own_bytes,
    partial_blocks_are_rejected,
);

fn a_write_larger_than_a_bounce_buffer_reads_back_unchanged(fixture: &Fixture) {
    let mut io = fixture.io();
    let file = open(&mut *io, &fixture.path("f"), OpenMode::Write);
    let size = (5 << 20) + BLOCK_SIZE;
    let buffer = patterned(size + 3, 11);
    let cuts = [3, 4, 70_003, 70_004, 3_000_001, size + 3];
    let slices = cuts.windows(2).map(|cut| buffer.io_slice(cut[0], cut[1] - cut[0])).collect();
    assert_eq!(call(&mut *io, Op::DirectWrite { file, position: BLOCK_SIZE as u64, slices }), Ok(size as u64));
    let found = contents(&mut *io, &fixture.path("f")).expect("exists");
    assert!(found[..BLOCK_SIZE].iter().all(|byte| *byte == 0) && found[BLOCK_SIZE..] == buffer.bytes()[3..size + 3]);
}

/// A direct write may start next to an unsynced block in the page cache, and end before one.
fn direct_and_buffered_writes_interleave(fixture: &Fixture) {
    let mut io = fixture.io();
    let file = open(&mut *io, &fixture.path("f"), OpenMode::Write);
    let sizes = [131_072, 200_000, 704, 4_096, 135_168, 5, 700_000, 411, 262_144, 77];
    let buffer = patterned(sizes.iter().sum(), 5);
    let mut from = 0;
    for size in sizes {
        let (position, slices) = (from as u64, vec![buffer.io_slice(from, size)]);
        let op = match (from | size) % BLOCK_SIZE {
            0 => Op::DirectWrite { file, position, slices },
            _ => Op::Write { file, position, slices, is_durable: false },
        };
        assert_eq!(call(&mut *io, op), Ok(size as u64));
        from += size;
        assert!(contents(&mut *io, &fixture.path("f")).expect("exists") == buffer.bytes()[..from], "after {from} bytes");
    }
}

/// The writes need several bounce buffers, and share each. Every file is closed while its write is in flight.
fn many_concurrent_writes_of_mixed_sizes_keep_their_own_bytes(fixture: &Fixture) {
    let mut io = fixture.io();
    let size_of = |number: usize| [1, 16, 17, 40, 100][number % 5] * BLOCK_SIZE;
    let (count, buffer) = (30, patterned(101 * BLOCK_SIZE, 3));
    for round in 0..2 {
        let files: Vec<FileId> = (0..count).map(|n| open(&mut *io, &fixture.path(&format!("f{n}")), OpenMode::Write)).collect();
        for (n, &file) in files.iter().enumerate() {
            let (position, slices) = ((round * size_of(n)) as u64, vec![buffer.io_slice(n, size_of(n))]);
            io.submit(n as u64, Op::DirectWrite { file, position, slices });
            io.submit((count + n) as u64, Op::Close { file });
        }
        for completion in finish(&mut *io) {
            let expected = if completion.token < count as u64 { size_of(completion.token as usize) } else { 0 };
            assert_eq!(completion.result, Ok(expected as u64), "round {round}, token {}", completion.token);
        }
    }
    for n in 0..count {
        let expected = buffer.bytes()[n..n + size_of(n)].repeat(2);
        assert!(contents(&mut *io, &fixture.path(&format!("f{n}"))).expect("exists") == expected, "file {n}");
    }
}

fn partial_blocks_are_rejected(fixture: &Fixture) {
    let mut io = fixture.io();
    let file = open(&mut *io, &fixture.path("f"), OpenMode::Write);
    let buffer = patterned(2 * BLOCK_SIZE, 5);
    for (position, size) in [(1, BLOCK_SIZE), (0, BLOCK_SIZE + 1)] {
        let op = Op::DirectWrite { file, position, slices: vec![buffer.io_slice(0, size)] };
        assert_eq!(call(&mut *io, op), Err(IoError::INVALID));
    }
}

mod page_cache {
    use super::*;

    over_real!(it_is_bypassed);

    fn it_is_bypassed(fixture: &Fixture) {
        let mut io = fixture.io();
        let file = open(&mut *io, &fixture.path("f"), OpenMode::Write);
        let slices = vec![patterned(33 * BLOCK_SIZE, 1).io_slice(1, 32 * BLOCK_SIZE)];
        assert_eq!(call(&mut *io, Op::DirectWrite { file, position: 0, slices }), Ok(32 * BLOCK_SIZE as u64));
        let shared = SharedFile::open(&fixture.path("f")).expect("opens");
        assert!((0..32).all(|block| !shared.is_resident((block * BLOCK_SIZE) as u64, BLOCK_SIZE)));
    }
}

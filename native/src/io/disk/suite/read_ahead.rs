//! Tests of read-ahead: the verifier receives exactly the requested bytes, in order.

use super::fixture::{Fixture, call, open, patterned, write};
use super::{over_all, over_real};
use crate::io::disk::read_ahead::tests::collecting;
use crate::io::{FileId, Io, LARGE_PAGE_SIZE, Op, OpenMode, ReadAheadOp};
use std::ops::Range;

over_all!(the_verifier_receives_the_file_contents, the_verifier_can_stop_early);

mod real {
    use super::{Fixture, the_consumed_range_is_evicted_and_the_new_range_is_cached};
    super::over_real!(the_consumed_range_is_evicted_and_the_new_range_is_cached);
}

const BLOCK: u64 = LARGE_PAGE_SIZE as u64;
const SIZE: usize = 2 * LARGE_PAGE_SIZE + 5000;

fn written(fixture: &Fixture) -> (Box<dyn Io>, FileId, Vec<u8>) {
    let mut io = fixture.io();
    let file = open(&mut *io, &fixture.path("f"), OpenMode::Write);
    let bytes = patterned(SIZE, 3).bytes()[..SIZE].to_vec();
    write(&mut *io, file, 0, &bytes);
    assert_eq!(call(&mut *io, Op::Sync { file }), Ok(0));
    (io, file, bytes)
}

fn seen(io: &mut dyn Io, file: FileId, range: Range<u64>, limit: usize) -> Vec<u8> {
    let (read_ahead, collector) = collecting(range, limit);
    assert_eq!(call(io, Op::ReadAhead { file, read_ahead }), Ok(0));
    let mut collector = collector.lock().expect("whole");
    std::mem::take(&mut collector.seen)
}

fn the_verifier_receives_the_file_contents(fixture: &Fixture) {
    let (mut io, file, bytes) = written(fixture);
    for range in [1..2, 4097..2 * BLOCK + 1, BLOCK..2 * BLOCK, BLOCK - 1..3 * BLOCK, 3 * BLOCK..4 * BLOCK] {
        let expected = &bytes[SIZE.min(range.start as usize)..SIZE.min(range.end as usize)];
        assert!(seen(&mut *io, file, range.clone(), usize::MAX) == expected, "{range:?}");
    }
}

fn the_verifier_can_stop_early(fixture: &Fixture) {
    let (mut io, file, bytes) = written(fixture);
    let seen = seen(&mut *io, file, 0..SIZE as u64, 1);
    assert!((1..=LARGE_PAGE_SIZE).contains(&seen.len()) && bytes.starts_with(&seen));
}

fn the_consumed_range_is_evicted_and_the_new_range_is_cached(fixture: &Fixture) {
    let (mut io, file, bytes) = written(fixture);
    let shared = io.open_shared(&fixture.path("f")).expect("a real file");
    shared.evict_pages(BLOCK as i64, 0);
    // Leave a single cached page, as a write would.
    write(&mut *io, file, BLOCK + 4096, &bytes[LARGE_PAGE_SIZE + 4096..][..4096]);
    assert!(shared.is_resident(0, LARGE_PAGE_SIZE) && shared.is_mostly_evicted(BLOCK, LARGE_PAGE_SIZE));
    let (read_ahead, collector) = collecting(BLOCK..2 * BLOCK, usize::MAX);
    assert_eq!(call(&mut *io, Op::ReadAhead { file, read_ahead: ReadAheadOp { evict: 0..BLOCK, ..read_ahead } }), Ok(0));
    assert!(collector.lock().expect("whole").seen == bytes[LARGE_PAGE_SIZE..2 * LARGE_PAGE_SIZE]);
    assert!(shared.is_mostly_evicted(0, LARGE_PAGE_SIZE) && shared.is_resident(BLOCK, LARGE_PAGE_SIZE));
}

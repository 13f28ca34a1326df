//! Bytes that are looked at where they lie: all that were asked for, in their order, and no others.

use super::bed::{call, open, patterned, write, Bed};
use super::{over_all, over_real};
use crate::io::examine::tests::keeping;
use crate::io::{Examination, FileId, Io, Op, OpenMode, LARGE_PAGE_SIZE};
use std::ops::Range;

over_all!(they_show_what_the_file_has, an_examiner_may_have_enough);

mod real {
    use super::{what_is_spent_leaves_memory_and_what_was_shown_is_there, Bed};
    super::over_real!(what_is_spent_leaves_memory_and_what_was_shown_is_there);
}

const BLOCK: u64 = LARGE_PAGE_SIZE as u64;
const SIZE: usize = 2 * LARGE_PAGE_SIZE + 5000;

fn written(bed: &Bed) -> (Box<dyn Io>, FileId, Vec<u8>) {
    let mut io = bed.io();
    let file = open(&mut *io, &bed.path("f"), OpenMode::Write);
    let bytes = patterned(SIZE, 3).bytes()[..SIZE].to_vec();
    write(&mut *io, file, 0, &bytes);
    assert_eq!(call(&mut *io, Op::Sync { file }), Ok(0));
    (io, file, bytes)
}

fn seen(io: &mut dyn Io, file: FileId, range: Range<u64>, enough: usize) -> Vec<u8> {
    let (examination, keeper) = keeping(range, enough);
    assert_eq!(call(io, Op::Examine { file, examination }), Ok(0));
    let mut keeper = keeper.lock().expect("whole");
    std::mem::take(&mut keeper.seen)
}

fn they_show_what_the_file_has(bed: &Bed) {
    let (mut io, file, bytes) = written(bed);
    for range in [1..2, 4097..2 * BLOCK + 1, BLOCK..2 * BLOCK, BLOCK - 1..3 * BLOCK, 3 * BLOCK..4 * BLOCK] {
        let there = &bytes[SIZE.min(range.start as usize)..SIZE.min(range.end as usize)];
        assert!(seen(&mut *io, file, range.clone(), usize::MAX) == there, "{range:?}");
    }
}

fn an_examiner_may_have_enough(bed: &Bed) {
    let (mut io, file, bytes) = written(bed);
    let seen = seen(&mut *io, file, 0..SIZE as u64, 1);
    assert!((1..=LARGE_PAGE_SIZE).contains(&seen.len()) && bytes.starts_with(&seen));
}

fn what_is_spent_leaves_memory_and_what_was_shown_is_there(bed: &Bed) {
    let (mut io, file, bytes) = written(bed);
    let shared = io.share(&bed.path("f")).expect("a real file");
    shared.forget_pages(BLOCK as i64, 0);
    // As a write leaves one.
    write(&mut *io, file, BLOCK + 4096, &bytes[LARGE_PAGE_SIZE + 4096..][..4096]);
    assert!(shared.is_resident(0, LARGE_PAGE_SIZE) && shared.is_mostly_gone(BLOCK, LARGE_PAGE_SIZE));
    let (examination, keeper) = keeping(BLOCK..2 * BLOCK, usize::MAX);
    assert_eq!(call(&mut *io, Op::Examine { file, examination: Examination { spent: 0..BLOCK, ..examination } }), Ok(0));
    assert!(keeper.lock().expect("whole").seen == bytes[LARGE_PAGE_SIZE..2 * LARGE_PAGE_SIZE]);
    assert!(shared.is_mostly_gone(0, LARGE_PAGE_SIZE) && shared.is_resident(BLOCK, LARGE_PAGE_SIZE));
}

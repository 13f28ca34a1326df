//! Tests of file contents: reads, writes, sizes, durability and invalid operations.

use super::fixture::{Fixture, call, contents, filled, finish, open, patterned, write};
use super::over_all;
use crate::io::{AlignedBuffer, BLOCK_SIZE, Blocking, FileId, IOV_MAX, IoError, IoResult, Op, OpenMode, SharedSlice};

over_all!(
    vectored_writes_land_in_order,
    large_vectored_writes_land_in_order,
    a_write_accepts_at_most_iov_max_slices,
    a_hole_reads_as_zeros,
    a_read_fills_only_the_bytes_it_reports,
    reads_stop_at_the_end_of_the_file,
    durable_writes_return_their_size,
    an_empty_write_does_nothing,
    allocate_keeps_the_size,
    set_size_truncates_and_extends_with_zeros,
    operations_on_a_closed_file_fail,
    a_read_only_file_rejects_writes,
    direct_files_reject_unaligned_operations,
    direct_reads_stop_at_the_end_of_the_file,
    writeback_is_only_a_hint,
    positions_above_i64_max_are_rejected,
);

fn vectored_writes_land_in_order(fixture: &Fixture) {
    let mut io = fixture.io();
    let file = open(&mut *io, &fixture.path("f"), OpenMode::Write);
    let buffer = patterned(20_000, 1);
    let cuts = [(0, 1), (1, 4095), (4096, 0), (4096, 7), (4103, 9000), (13_103, 6897)];
    let slices = cuts.iter().map(|(from, size)| buffer.io_slice(*from, *size)).collect();
    assert_eq!(call(&mut *io, Op::Write { file, position: 5, slices, is_durable: false }), Ok(20_000));
    let found = contents(&mut *io, &fixture.path("f")).expect("exists");
    assert_eq!(found[..5], [0; 5]);
    assert!(found[5..] == buffer.bytes()[..20_000]);
}

/// Uses several concurrent writes at unaligned positions, each larger than an implementation may pass to the kernel at once.
fn large_vectored_writes_land_in_order(fixture: &Fixture) {
    let mut io = fixture.io();
    let file = open(&mut *io, &fixture.path("f"), OpenMode::Write);
    let buffer = patterned(1_200_000, 3);
    let sizes = [300_000, 1, 65_536, 200_000, 0, 131_072, 503_391];
    let mut from = 0;
    for (token, part) in sizes.chunks(4).enumerate() {
        let position = 12_345 + from as u64;
        let slices = part
            .iter()
            .map(|size| {
                from += size;
                buffer.io_slice(from - size, *size)
            })
            .collect();
        io.submit(token as u64, Op::Write { file, position, slices, is_durable: false });
    }
    let mut written: Vec<_> = finish(&mut *io).into_iter().map(|done| (done.token, done.result)).collect();
    written.sort_unstable_by_key(|(token, _)| *token);
    assert_eq!(written, [(0, Ok(565_537)), (1, Ok(634_463))]);
    let found = contents(&mut *io, &fixture.path("f")).expect("exists");
    assert!(found[12_345..] == buffer.bytes()[..1_200_000]);
}

fn a_write_accepts_at_most_iov_max_slices(fixture: &Fixture) {
    let mut io = fixture.io();
    let file = open(&mut *io, &fixture.path("f"), OpenMode::Write);
    let buffer = patterned(IOV_MAX * 3, 2);
    let mut slices: Vec<SharedSlice> = (0..IOV_MAX).map(|index| buffer.io_slice(index * 3, 3)).collect();
    let most = Op::Write { file, position: 0, slices: slices.clone(), is_durable: true };
    assert_eq!(call(&mut *io, most), Ok(IOV_MAX as u64 * 3));
    assert!(contents(&mut *io, &fixture.path("f")).expect("exists") == buffer.bytes()[..IOV_MAX * 3]);
    slices.push(buffer.io_slice(0, 3));
    assert_eq!(call(&mut *io, Op::Write { file, position: 0, slices, is_durable: false }), Err(IoError::INVALID));
}

fn a_hole_reads_as_zeros(fixture: &Fixture) {
    let mut io = fixture.io();
    let file = open(&mut *io, &fixture.path("f"), OpenMode::Write);
    write(&mut *io, file, 100_000, &[9; 10]);
    let found = contents(&mut *io, &fixture.path("f")).expect("exists");
    assert_eq!(found.len(), 100_010);
    assert!(found[..100_000].iter().all(|byte| *byte == 0));
    assert_eq!(found[100_000..], [9; 10]);
}

fn a_read_fills_only_the_bytes_it_reports(fixture: &Fixture) {
    let mut io = fixture.io();
    let file = open(&mut *io, &fixture.path("f"), OpenMode::Write);
    write(&mut *io, file, 0, &[7; 1000]);
    let target = filled(3000, 0xEE);
    assert_eq!(Blocking::new(&mut *io).read(file, 100, target.io_slice(500, 2000)), Ok(900));
    assert_eq!(target.bytes()[..500], [0xEE; 500]);
    assert_eq!(target.bytes()[500..1400], [7; 900]);
    assert!(target.bytes()[1400..].iter().all(|byte| *byte == 0xEE));
}

fn reads_stop_at_the_end_of_the_file(fixture: &Fixture) {
    let mut io = fixture.io();
    let file = open(&mut *io, &fixture.path("f"), OpenMode::Write);
    write(&mut *io, file, 0, &[7; 1000]);
    let target = AlignedBuffer::new(4096);
    let mut read = |position| call(&mut *io, Op::Read { file, position, target: target.io_slice(0, 4096) });
    assert_eq!(read(0), Ok(1000));
    assert_eq!(read(999), Ok(1));
    assert_eq!(read(1000), Ok(0));
    assert_eq!(read(5000), Ok(0));
}

fn durable_writes_return_their_size(fixture: &Fixture) {
    let mut io = fixture.io();
    for mode in [OpenMode::Write, OpenMode::Direct] {
        let path = fixture.path(&format!("{mode:?}"));
        let file = open(&mut *io, &path, mode);
        let buffer = patterned(34 * BLOCK_SIZE, 3);
        // With io_uring, the small write runs on a thread and the large one in the ring.
        for (from, half) in [(0, BLOCK_SIZE), (2 * BLOCK_SIZE, 16 * BLOCK_SIZE)] {
            let slices = vec![buffer.io_slice(from, half), buffer.io_slice(from + half, half)];
            let op = Op::Write { file, position: from as u64, slices, is_durable: true };
            assert_eq!(call(&mut *io, op), Ok(2 * half as u64), "{mode:?} {half}");
        }
        assert_eq!(Blocking::new(&mut *io).sync(file), Ok(()));
        assert_eq!(Blocking::new(&mut *io).close(file), Ok(()));
        assert!(contents(&mut *io, &path).expect("exists") == buffer.bytes());
    }
}

fn an_empty_write_does_nothing(fixture: &Fixture) {
    let mut io = fixture.io();
    let file = open(&mut *io, &fixture.path("f"), OpenMode::Write);
    for is_durable in [false, true] {
        for slices in [vec![], vec![SharedSlice::EMPTY], vec![SharedSlice::EMPTY, SharedSlice::EMPTY]] {
            assert_eq!(call(&mut *io, Op::Write { file, position: 10, slices, is_durable }), Ok(0));
        }
    }
    assert_eq!(io.file_size(&fixture.path("f")), Ok(Some(0)));
}

fn allocate_keeps_the_size(fixture: &Fixture) {
    let mut io = fixture.io();
    let file = open(&mut *io, &fixture.path("f"), OpenMode::Write);
    write(&mut *io, file, 0, &[1; 100]);
    assert_eq!(call(&mut *io, Op::Allocate { file, position: 0, size: 1 << 20 }), Ok(0));
    assert_eq!(io.file_size(&fixture.path("f")), Ok(Some(100)));
    assert_eq!(contents(&mut *io, &fixture.path("f")), Some(vec![1; 100]));
    assert_eq!(call(&mut *io, Op::Allocate { file, position: 0, size: 0 }), Err(IoError::INVALID));
}

fn set_size_truncates_and_extends_with_zeros(fixture: &Fixture) {
    let mut io = fixture.io();
    let file = open(&mut *io, &fixture.path("f"), OpenMode::Write);
    write(&mut *io, file, 0, &[5; 6000]);
    assert_eq!(call(&mut *io, Op::SetSize { file, size: 700 }), Ok(0));
    assert_eq!(contents(&mut *io, &fixture.path("f")), Some(vec![5; 700]));
    assert_eq!(call(&mut *io, Op::SetSize { file, size: 5000 }), Ok(0));
    let found = contents(&mut *io, &fixture.path("f")).expect("exists");
    assert!(found[..700] == [5; 700] && found[700..] == [0; 4300], "truncated bytes do not reappear");
}

/// One operation of each kind that acts on a file.
fn attempts(file: FileId, buffer: &AlignedBuffer) -> Vec<Op> {
    let slice = buffer.io_slice(0, BLOCK_SIZE);
    let write = |is_durable| Op::Write { file, position: 0, slices: vec![slice.clone()], is_durable };
    vec![
        Op::Read { file, position: 0, target: slice.clone() },
        write(false),
        write(true),
        Op::DirectWrite { file, position: 0, slices: vec![slice.clone()] },
        Op::Sync { file },
        Op::StartWriteback { file, position: 0, size: 10 },
        Op::Allocate { file, position: 0, size: 10 },
        Op::SetSize { file, size: 10 },
        Op::Close { file },
    ]
}

fn operations_on_a_closed_file_fail(fixture: &Fixture) {
    let mut io = fixture.io();
    let buffer = filled(BLOCK_SIZE, 1);
    let closed = open(&mut *io, &fixture.path("f"), OpenMode::Write);
    assert_eq!(Blocking::new(&mut *io).close(closed), Ok(()));
    // The next file may reuse the slot, but never the id.
    let next = open(&mut *io, &fixture.path("g"), OpenMode::Write);
    assert_ne!(closed, next);
    for file in [closed, FileId(77), FileId(u32::MAX)] {
        for op in attempts(file, &buffer) {
            let text = format!("{op:?}");
            assert_eq!(call(&mut *io, op), Err(IoError::BAD_FILE), "{text}");
        }
    }
    assert_eq!(io.file_size(&fixture.path("g")), Ok(Some(0)));
}

fn a_read_only_file_rejects_writes(fixture: &Fixture) {
    let mut io = fixture.io();
    open(&mut *io, &fixture.path("f"), OpenMode::Write);
    let file = open(&mut *io, &fixture.path("f"), OpenMode::Read);
    let buffer = filled(BLOCK_SIZE, 1);
    for op in attempts(file, &buffer) {
        let text = format!("{op:?}");
        let expected: IoResult<u64> = match op {
            Op::Write { .. } | Op::DirectWrite { .. } | Op::Allocate { .. } => Err(IoError::BAD_FILE),
            Op::SetSize { .. } => Err(IoError::INVALID),
            _ => Ok(0),
        };
        assert_eq!(call(&mut *io, op), expected, "{text}");
    }
    assert_eq!(io.file_size(&fixture.path("f")), Ok(Some(0)));
}

fn direct_files_reject_unaligned_operations(fixture: &Fixture) {
    let mut io = fixture.io();
    let file = open(&mut *io, &fixture.path("f"), OpenMode::Direct);
    let buffer = filled(4 * BLOCK_SIZE, 1);
    let aligned = buffer.io_slice(0, BLOCK_SIZE);
    let cases = [
        (100, vec![aligned.clone()]),
        (0, vec![buffer.io_slice(0, 100)]),
        (0, vec![buffer.io_slice(100, BLOCK_SIZE)]),
        (0, vec![aligned.clone(), buffer.io_slice(BLOCK_SIZE, 512)]),
    ];
    for (position, slices) in cases {
        if let Some(target) = slices.first().filter(|_| slices.len() == 1).cloned() {
            assert_eq!(call(&mut *io, Op::Read { file, position, target }), Err(IoError::INVALID));
        }
        assert_eq!(call(&mut *io, Op::Write { file, position, slices, is_durable: false }), Err(IoError::INVALID));
    }
    assert_eq!(io.file_size(&fixture.path("f")), Ok(Some(0)));
}

fn direct_reads_stop_at_the_end_of_the_file(fixture: &Fixture) {
    let mut io = fixture.io();
    let file = open(&mut *io, &fixture.path("f"), OpenMode::Write);
    write(&mut *io, file, 0, &[3; BLOCK_SIZE + 100]);
    Blocking::new(&mut *io).close(file).expect("closes");
    let file = open(&mut *io, &fixture.path("f"), OpenMode::Direct);
    let target = AlignedBuffer::new(4 * BLOCK_SIZE);
    let op = Op::Read { file, position: 0, target: target.io_slice(0, 4 * BLOCK_SIZE) };
    assert_eq!(call(&mut *io, op), Ok(BLOCK_SIZE as u64 + 100));
    assert!(target.bytes()[..BLOCK_SIZE + 100].iter().all(|byte| *byte == 3));
}

fn writeback_is_only_a_hint(fixture: &Fixture) {
    let mut io = fixture.io();
    let file = open(&mut *io, &fixture.path("f"), OpenMode::Write);
    write(&mut *io, file, 0, &[3; 5000]);
    assert_eq!(call(&mut *io, Op::StartWriteback { file, position: 0, size: 4096 }), Ok(0));
    assert_eq!(call(&mut *io, Op::StartWriteback { file, position: 0, size: 1 << 40 }), Ok(0));
    assert_eq!(contents(&mut *io, &fixture.path("f")), Some(vec![3; 5000]));
}

fn positions_above_i64_max_are_rejected(fixture: &Fixture) {
    let mut io = fixture.io();
    let file = open(&mut *io, &fixture.path("f"), OpenMode::Write);
    write(&mut *io, file, 0, &[3; 10]);
    let buffer = filled(BLOCK_SIZE, 1);
    for position in [u64::MAX, 1 << 63] {
        // io_uring would interpret the first of these as "the current file position".
        let write = Op::Write { file, position, slices: vec![buffer.io_slice(0, 1)], is_durable: false };
        assert_eq!(call(&mut *io, write), Err(IoError::INVALID));
        let read = Op::Read { file, position, target: buffer.io_slice(0, 1) };
        assert_eq!(call(&mut *io, read), Err(IoError::INVALID));
        assert_eq!(call(&mut *io, Op::SetSize { file, size: position }), Err(IoError::INVALID));
        assert_eq!(call(&mut *io, Op::Allocate { file, position, size: 1 }), Err(IoError::INVALID));
    }
    assert_eq!(contents(&mut *io, &fixture.path("f")), Some(vec![3; 10]));
}

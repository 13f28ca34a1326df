//! Tests of large writes that use dontcache or direct I/O. They are skipped on kernels before 6.14, which lack RWF_DONTCACHE.

use super::fixture::{call, contents, finish, open, patterned, Fixture};
use super::over_real;
use crate::io::{AlignedBuffer, FileId, Io, Op, OpenMode, PageCache, SharedFile, BLOCK_SIZE};
use std::time::{Duration, Instant};

over_real!(
    dontcache_writes_read_back_unchanged,
    direct_writes_read_back_unchanged,
    many_concurrent_direct_writes_complete,
    large_writes_are_evicted_and_small_ones_stay_cached,
    an_awaited_write_keeps_its_last_block_cached,
);

fn io_if_supported(fixture: &Fixture, page_cache: PageCache) -> Option<Box<dyn Io>> {
    page_cache.is_supported_in(&fixture.root).then(|| fixture.io_with(page_cache))
}

/// Each write starts within the last page of the previous one, which has been evicted by then.
fn dontcache_writes_read_back_unchanged(fixture: &Fixture) {
    let Some(mut io) = io_if_supported(fixture, PageCache::DontCache) else { return };
    assert_reads_back(fixture, &mut *io, &[131_072, 200_001, 5, 700_000, 131_073, 337_851]);
}

/// Mixes whole-block writes with unaligned writes before, between and after them.
fn direct_writes_read_back_unchanged(fixture: &Fixture) {
    let Some(mut io) = io_if_supported(fixture, PageCache::Direct) else { return };
    assert_reads_back(
        fixture,
        &mut *io,
        &[131_072, 1 << 20, 200_000, 704, 4_096, 135_168, 5, 700_000, 339_671, 262_144, 1 << 21, 77],
    );
}

fn assert_reads_back(fixture: &Fixture, io: &mut dyn Io, sizes: &[usize]) {
    let file = open(io, &fixture.path("f"), OpenMode::Write);
    let whole = sizes.iter().sum();
    let buffer = patterned(whole, 7);
    let mut from = 0;
    for &size in sizes {
        write(io, file, &buffer, from, size);
        assert_eq!(call(io, Op::Sync { file }), Ok(0));
        from += size;
        assert!(contents(io, &fixture.path("f")).expect("exists") == buffer.bytes()[..from], "after {from} bytes");
    }
}

fn write(io: &mut dyn Io, file: FileId, buffer: &AlignedBuffer, from: usize, size: usize) {
    let slices = vec![buffer.io_slice(from, size / 3), buffer.io_slice(from + size / 3, size - size / 3)];
    assert_eq!(call(io, Op::BulkWrite { file, position: from as u64, slices, is_awaited: false }), Ok(size as u64));
}

/// Submits more writes than there are bounce buffers, and closes each file right after its write.
fn many_concurrent_direct_writes_complete(fixture: &Fixture) {
    let Some(mut io) = io_if_supported(fixture, PageCache::Direct) else { return };
    let (count, size) = (12, 256 << 10);
    let buffer = patterned(count * size, 3);
    for round in 0..3 {
        let files: Vec<FileId> = (0..count).map(|n| open(&mut *io, &fixture.path(&format!("f{n}")), OpenMode::Write)).collect();
        let position = (round * size) as u64;
        for (n, &file) in files.iter().enumerate() {
            io.submit(
                n as u64,
                Op::BulkWrite { file, position, slices: vec![buffer.io_slice(n * size, size)], is_awaited: false },
            );
            io.submit((count + n) as u64, Op::Close { file });
        }
        for completion in finish(&mut *io) {
            let expected = if completion.token < count as u64 { size as u64 } else { 0 };
            assert_eq!(completion.result, Ok(expected), "round {round}, token {}", completion.token);
        }
    }
    for n in 0..count {
        let expected = buffer.bytes()[n * size..(n + 1) * size].repeat(3);
        assert!(contents(&mut *io, &fixture.path(&format!("f{n}"))).expect("exists") == expected, "file {n}");
    }
}

fn large_writes_are_evicted_and_small_ones_stay_cached(fixture: &Fixture) {
    let Some(mut io) = io_if_supported(fixture, PageCache::DontCache) else { return };
    for (name, size, stays) in [("large", 1 << 20, false), ("large and odd", (1 << 20) + 77, false), ("small", 64 << 10, true)] {
        let file = open(&mut *io, &fixture.path(name), OpenMode::Write);
        let buffer = patterned(size, 1);
        let slices = vec![buffer.io_slice(0, size)];
        assert_eq!(call(&mut *io, Op::BulkWrite { file, position: 0, slices, is_awaited: false }), Ok(size as u64));
        assert_eq!(call(&mut *io, Op::Sync { file }), Ok(0));
        let shared = SharedFile::open(&fixture.path(name)).expect("opens");
        assert!(wait_for_residency(&shared, 0, stays), "{name}");
    }
}

fn an_awaited_write_keeps_its_last_block_cached(fixture: &Fixture) {
    let Some(mut io) = io_if_supported(fixture, PageCache::DontCache) else { return };
    let file = open(&mut *io, &fixture.path("f"), OpenMode::Write);
    let size = 1_010_000;
    let buffer = patterned(3 * size, 5);
    let shared = SharedFile::open(&fixture.path("f")).expect("opens");
    for from in [0, size, 2 * size] {
        let slices = vec![buffer.io_slice(from, size - 10), buffer.io_slice(from + size - 10, 10)];
        assert_eq!(call(&mut *io, Op::BulkWrite { file, position: from as u64, slices, is_awaited: true }), Ok(size as u64));
        assert_eq!(call(&mut *io, Op::Sync { file }), Ok(0));
        let last_block = ((from + size) / BLOCK_SIZE * BLOCK_SIZE) as u64;
        assert!(wait_for_residency(&shared, last_block - BLOCK_SIZE as u64, false), "the block before {last_block}");
        assert!(shared.is_resident(last_block, 1), "the block at {last_block}");
    }
    assert!(contents(&mut *io, &fixture.path("f")).expect("exists") == buffer.bytes()[..3 * size]);
}

/// Polls until the block's residency matches `wanted`. Pages are dropped when the device reports them written, which may be
/// slightly after the sync returns.
fn wait_for_residency(shared: &SharedFile, position: u64, wanted: bool) -> bool {
    let end = Instant::now() + Duration::from_secs(10);
    while shared.is_resident(position, BLOCK_SIZE as _) != wanted && Instant::now() < end {
        std::thread::sleep(Duration::from_millis(1));
    }
    shared.is_resident(position, BLOCK_SIZE as _) == wanted
}

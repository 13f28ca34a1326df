use super::*;
use crate::io::disk::suite::{finish, patterned, run_again, Fixture};
use crate::io::{AlignedBuffer, Blocking, EventFd, SyncMethod, BLOCK_SIZE};
use std::os::fd::OwnedFd;

const BLOCK: u64 = BLOCK_SIZE as u64;

/// With a low descriptor limit, the ring's file table is equally small, and further files get ordinary descriptors.
#[test]
fn files_beyond_the_table_are_ordinary_descriptors() {
    let this = "io::disk::uring::tests::files_beyond_the_table_are_ordinary_descriptors";
    if run_again::with_few_descriptors(this) {
        return;
    }
    let fixture = Fixture::uring();
    let mut io = UringIo::new().expect("io_uring");
    let slots = io.free_slots.len();
    assert_eq!(slots, run_again::DESCRIPTORS_ALLOWED as usize);
    let buffer = AlignedBuffer::new(BLOCK_SIZE);
    for round in 0..3 {
        let open = |index| {
            let path = fixture.path(&format!("{round}-{index}"));
            std::fs::write(&path, [7; 10]).expect("writes");
            Blocking::new(&mut io).open(&path, OpenMode::Read).expect("opens")
        };
        let files: Vec<FileId> = (0..slots + 8).map(open).collect();
        assert_eq!(io.free_slots.len(), 0);
        for file in &files {
            let read = Op::Read { file: *file, position: 0, target: buffer.io_slice(0, 100) };
            assert_eq!(Blocking::new(&mut io).call(read), Ok(10));
        }
        let closes = files.into_iter().map(|file| Op::Close { file }).collect();
        assert!(Blocking::new(&mut io).call_all(closes).iter().all(Result::is_ok));
        assert_eq!(io.free_slots.len(), slots, "every slot is free again");
    }
}

/// The kernel may set the task-run flag after the work has already been run.
#[test]
fn a_stale_taskrun_flag_does_not_block_progress() {
    let fixture = Fixture::uring();
    let mut io = UringIo::new().expect("io_uring");
    io.ring.has_stale_taskrun_flag = true;
    for is_watched in [false, true] {
        if is_watched {
            io.wakeup_fd();
        }
        let mut completions = Vec::new();
        io.poll(&mut completions);
        assert!(completions.is_empty());
        let mut blocking = Blocking::new(&mut io);
        let file = blocking.open(&fixture.path("f"), OpenMode::Write).expect("opens");
        blocking.sync(file).expect("syncs");
        blocking.close(file).expect("closes");
    }
}

/// No further signal would arrive for that work, or for anything that finishes after it.
#[test]
fn poll_retries_task_work_that_is_not_reachable_yet() {
    let fixture = Fixture::uring();
    let mut io = UringIo::new().expect("io_uring");
    let signals = EventFd::duplicate(io.wakeup_fd().expect("a descriptor")).expect("duplicates");
    io.submit(1, Op::MakeDir { path: fixture.path("d") });
    io.flush();
    assert!(signals.wait(20_000));
    io.ring.futile_enters = 10;
    let mut completions = Vec::new();
    io.poll(&mut completions);
    assert_eq!(completions.len(), 1);
}

#[test]
fn a_small_buffered_write_is_done_when_its_flush_returns() {
    let fixture = Fixture::uring();
    let mut io = UringIo::new().expect("io_uring");
    let mut blocking = Blocking::new(&mut io);
    let file = blocking.open(&fixture.path("f"), OpenMode::Write).expect("opens");
    let other = blocking.open(&fixture.path("g"), OpenMode::Write).expect("opens");
    let buffer = AlignedBuffer::new(BLOCK_SIZE);
    let write =
        |position| Op::Write { file, position, slices: vec![buffer.io_slice(0, 100), buffer.io_slice(100, 1)], durable: None };
    let mut completions = Vec::new();
    io.submit(1, write(0));
    io.flush_and_take(&mut completions);
    assert_eq!(completions.iter().map(|done| (done.token, done.result)).collect::<Vec<_>>(), [(1, Ok(101))]);
    assert_eq!(io.in_flight(), 0);
    io.submit(2, Op::Sync { file: other });
    io.submit(3, write(101));
    io.flush_and_take(&mut completions);
    assert!(completions.iter().all(|done| done.token != 3), "no inline write while a file is being synced");
    while io.in_flight() > 0 {
        io.wait(&mut completions);
    }
    io.submit(4, Op::Close { file });
    io.submit(5, Op::Write { file: other, position: 0, slices: vec![buffer.io_slice(0, 8)], durable: None });
    io.submit(6, Op::Close { file: other });
    while io.in_flight() > 0 {
        io.wait(&mut completions);
    }
    assert!(completions.iter().all(|done| done.result.is_ok()), "a Close waits for an inline write");
}

#[test]
fn direct_writes_bypass_the_page_cache_and_their_descriptor_closes_with_the_file() {
    let fixture = Fixture::uring();
    if !PageCache::Direct.is_supported_in(&fixture.root) {
        return;
    }
    for io in [UringIo::new().expect("io_uring"), UringIo::on_an_old_kernel()] {
        let mut io = io.with_page_cache(PageCache::Direct);
        let path = fixture.path("f");
        let buffer = AlignedBuffer::new(1 << 20);
        let file = Blocking::new(&mut io).open(&path, OpenMode::Write).expect("opens");
        for (position, size) in [(0, 128 << 10), (128 << 10, 1 << 20)] {
            let slices = vec![buffer.io_slice(0, size)];
            let written = Blocking::new(&mut io).call(Op::BulkWrite { file, position, slices, is_awaited: false });
            assert_eq!(written, Ok(size as u64));
        }
        let shared = SharedFile::open(&path).expect("opens");
        assert!((0..288).all(|page| !shared.is_resident(page * BLOCK, BLOCK_SIZE)));
        assert_eq!(io.direct.open_count(), 1);
        assert_eq!(io.bounced_size(), (128 << 10) + (1 << 20));
        Blocking::new(&mut io).call(Op::Close { file }).expect("closes");
        assert_eq!(io.direct.open_count(), 0);
    }
}

/// Returns `None` if the file system does not support direct mode.
fn open_for_direct_writes(fixture: &Fixture, path: &Path) -> Option<(UringIo, FileId)> {
    PageCache::Direct.is_supported_in(&fixture.root).then(|| {
        let mut io = UringIo::new().expect("io_uring").with_page_cache(PageCache::Direct);
        let file = Blocking::new(&mut io).open(path, OpenMode::Write).expect("opens");
        (io, file)
    })
}

/// A descriptor that fails non-numeric writes with EINVAL, like a file system that accepts O_DIRECT on open but rejects the
/// writes.
fn rejecting_descriptor() -> OwnedFd {
    std::fs::File::options().write(true).open("/proc/self/oom_score_adj").expect("opens").into()
}

#[test]
fn rejected_direct_writes_fall_back_to_buffered_io() {
    let fixture = Fixture::uring();
    let path = fixture.path("f");
    let Some((mut io, file)) = open_for_direct_writes(&fixture, &path) else { return };
    io.direct.put_descriptor(file, rejecting_descriptor());
    let size = 128 << 10;
    let buffer = patterned(8 * size, 5);
    for round in 0..2 {
        for token in round * 4..round * 4 + 4 {
            let slices = vec![buffer.io_slice(token * size, size)];
            io.submit(token as u64, Op::BulkWrite { file, position: (token * size) as u64, slices, is_awaited: false });
        }
        for completion in finish(&mut io) {
            assert_eq!(completion.result, Ok(size as u64), "{}", completion.token);
        }
    }
    assert!(std::fs::read(&path).expect("reads") == buffer.bytes());
    // Only the writes already started in the first round were copied. Direct I/O was not tried again.
    assert_eq!(io.bounced_size(), 2 * size as u64);
    Blocking::new(&mut io).call(Op::Close { file }).expect("closes");
}

/// Closes a journal file while its synced writes are still in flight.
#[test]
fn a_close_waits_for_synced_writes_and_those_bypass_the_ring() {
    let fixture = Fixture::uring();
    let mut io = UringIo::new().expect("io_uring");
    let path = fixture.path("f");
    let file = Blocking::new(&mut io).open(&path, OpenMode::Direct).expect("opens");
    let buffer = patterned(8 * BLOCK_SIZE, 3);
    let before = io.ring.system_calls;
    for index in 0..8 {
        let slices = vec![buffer.io_slice(index * BLOCK_SIZE, BLOCK_SIZE)];
        let durable = Some([SyncMethod::Linked, SyncMethod::Dsync][index % 2]);
        io.submit(index as u64, Op::Write { file, position: index as u64 * BLOCK, slices, durable });
    }
    io.flush();
    assert_eq!(io.ring.system_calls, before);
    io.submit(8, Op::Close { file });
    let completions = finish(&mut io);
    assert_eq!(completions.last().map(|last| (last.token, last.result)), Some((8, Ok(0))));
    assert!(std::fs::read(&path).expect("reads") == buffer.bytes());
}

#[test]
fn wait_returns_the_first_completion_from_either_a_thread_or_the_ring() {
    let fixture = Fixture::uring();
    let mut io = UringIo::new().expect("io_uring");
    let file = Blocking::new(&mut io).open(&fixture.path("f"), OpenMode::Direct).expect("opens");
    let buffer = patterned(2 * BLOCK_SIZE, 3);
    let write =
        || Op::Write { file, position: 0, slices: vec![buffer.io_slice(0, BLOCK_SIZE)], durable: Some(SyncMethod::Linked) };
    Blocking::new(&mut io).call(write()).expect("writes");
    let mut reads_alone = 0;
    for _ in 0..100 {
        let mut completions = Vec::new();
        io.submit(0, write());
        io.submit(1, Op::Read { file, position: 0, target: buffer.io_slice(BLOCK_SIZE, BLOCK_SIZE) });
        io.wait(&mut completions);
        reads_alone += usize::from(completions.iter().all(|done| done.token == 1));
        while io.in_flight() > 0 {
            io.wait(&mut completions);
        }
        assert_eq!(completions.iter().map(|done| done.result).collect::<Vec<_>>(), [Ok(BLOCK); 2]);
    }
    assert!(reads_alone > 0, "no read ever completed before the synced write");
}

/// A worker thread with a direct write sleeps until a bounce buffer is free, so their number must be limited.
#[test]
fn many_direct_writes_leave_threads_free_for_journal_writes() {
    let fixture = Fixture::uring();
    let path = fixture.path("f");
    let Some((mut io, file)) = open_for_direct_writes(&fixture, &path) else { return };
    let (count, size) = (32, 128 << 10);
    let buffer = patterned(count * size, 7);
    for index in 0..count {
        let slices = vec![buffer.io_slice(index * size, size)];
        io.submit(index as u64, Op::BulkWrite { file, position: (index * size) as u64, slices, is_awaited: false });
    }
    io.submit(count as u64, Op::Close { file });
    io.flush();
    let bounced_size = io.bounced_size();
    let completions = finish(&mut io);
    assert_eq!(bounced_size, 2 * size as u64, "only two direct writes start at a time");
    assert_eq!(completions.last().map(|last| (last.token, last.result)), Some((count as u64, Ok(0))));
    assert_eq!(io.sync_busy_time(), Duration::ZERO, "none of them is a synced write");
    assert!(std::fs::read(&path).expect("reads") == buffer.bytes());
}

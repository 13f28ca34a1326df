use super::*;
use crate::io::disk::suite::{Fixture, finish, patterned, run_again};
use crate::io::{AlignedBuffer, BLOCK_SIZE, Blocking, EventFd};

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
        assert!(files.into_iter().all(|file| Blocking::new(&mut io).close(file).is_ok()));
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
    let write = |position| Op::Write {
        file,
        position,
        slices: vec![buffer.io_slice(0, 100), buffer.io_slice(100, 1)],
        is_durable: false,
    };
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
    io.submit(5, Op::Write { file: other, position: 0, slices: vec![buffer.io_slice(0, 8)], is_durable: false });
    io.submit(6, Op::Close { file: other });
    while io.in_flight() > 0 {
        io.wait(&mut completions);
    }
    assert!(completions.iter().all(|done| done.result.is_ok()), "a Close waits for an inline write");
}

#[test]
fn the_descriptor_for_direct_writes_closes_with_its_file() {
    let fixture = Fixture::uring();
    for mut io in [UringIo::new().expect("io_uring"), UringIo::on_an_old_kernel()] {
        let file = Blocking::new(&mut io).open(&fixture.path("f"), OpenMode::Write).expect("opens");
        for position in [0, BLOCK] {
            let slices = vec![AlignedBuffer::new(BLOCK_SIZE).io_slice(0, BLOCK_SIZE)];
            assert_eq!(Blocking::new(&mut io).call(Op::DirectWrite { file, position, slices }), Ok(BLOCK));
        }
        assert_eq!(io.direct.open_count(), 1);
        Blocking::new(&mut io).call(Op::Close { file }).expect("closes");
        assert_eq!(io.direct.open_count(), 0);
    }
}

#[test]
fn a_large_durable_write_is_two_entries_and_a_close_waits_for_both() {
    let fixture = Fixture::uring();
    let mut io = UringIo::new().expect("io_uring");
    let file = Blocking::new(&mut io).open(&fixture.path("f"), OpenMode::Direct).expect("opens");
    let size = writes::THREADED_SIZE_MAX + BLOCK_SIZE;
    let before = io.ring.staged_count;
    io.submit(1, Op::Write { file, position: 0, slices: vec![patterned(size, 3).io_slice(0, size)], is_durable: true });
    io.submit(2, Op::Close { file });
    assert_eq!((io.ring.staged_count - before, io.job_count), (1, 0), "the sync is not linked to the write");
    let completions: Vec<_> = finish(&mut io).iter().map(|done| (done.token, done.result)).collect();
    assert_eq!(completions, [(1, Ok(size as u64)), (2, Ok(0))]);
    assert_eq!(io.ring.staged_count - before, 3, "the write, its sync and the close");
}

/// Closes a journal file while its synced writes are still in flight.
#[test]
fn a_close_waits_for_small_synced_writes_and_those_bypass_the_ring() {
    let fixture = Fixture::uring();
    let mut io = UringIo::new().expect("io_uring");
    let path = fixture.path("f");
    let file = Blocking::new(&mut io).open(&path, OpenMode::Direct).expect("opens");
    let buffer = patterned(8 * BLOCK_SIZE, 3);
    let before = io.ring.system_calls;
    for index in 0..8 {
        let slices = vec![buffer.io_slice(index * BLOCK_SIZE, BLOCK_SIZE)];
        io.submit(index as u64, Op::Write { file, position: index as u64 * BLOCK, slices, is_durable: true });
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
    let write = || Op::Write { file, position: 0, slices: vec![buffer.io_slice(0, BLOCK_SIZE)], is_durable: true };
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

#[test]
fn direct_writes_all_start_at_once_in_the_ring_and_reuse_their_bounce_buffers() {
    let fixture = Fixture::uring();
    let mut io = UringIo::new().expect("io_uring");
    let file = Blocking::new(&mut io).open(&fixture.path("f"), OpenMode::Write).expect("opens");
    let (count, size) = (32, 128 << 10);
    let buffer = patterned(count + size, 7);
    for _ in 0..2 {
        let (entries, calls) = (io.ring.staged_count, io.cold_calls);
        for index in 0..count {
            let slices = vec![buffer.io_slice(index, size)];
            io.submit(index as u64, Op::DirectWrite { file, position: (index * size) as u64, slices });
        }
        assert_eq!(io.job_count, count, "no write waits for a buffer");
        assert!(finish(&mut io).iter().all(|done| done.result == Ok(size as u64)));
        assert_eq!((io.ring.staged_count - entries, io.cold_calls - calls), (count, 0), "no thread makes a system call");
        assert_eq!(io.bounce_buffers.registrations(), [ring::may_lock_memory(); 2]);
    }
    let written = std::fs::read(fixture.path("f")).expect("reads");
    assert!(written.chunks(size).eq((0..count).map(|index| &buffer.bytes()[index..index + size])));
}

impl UringIo {
    /// Behaves as on Linux 5.15: no deferred completions and no ftruncate in the ring.
    pub(in crate::io) fn on_an_old_kernel() -> Self {
        let setup_result = super::setup::create_plain().expect("this machine allows io_uring");
        Self::over(super::setup::RingSetup { can_set_size: false, ..setup_result }).expect("the ring was created")
    }
}

//! Tests on restricted machines: no io_uring, little lockable memory, a file size limit, or few threads.

use super::fixture::{Fixture, call, contents, filled, finish, open};
use super::run_again::{self, BLOCKS_ALLOWED, MEMLOCK_ALLOWED, is_child};
use crate::io::{BLOCK_SIZE, Blocking, FallbackIo, FileId, Io, IoChoice, IoError, Op, OpenMode, SharedSlice, UringIo, open_io};

/// Also checks that the restriction itself is effective.
#[test]
fn uring_runs_without_memory_to_lock() {
    if is_child() {
        let size = 2 * MEMLOCK_ALLOWED as usize;
        let buffer = filled(size, 1);
        // SAFETY: the range is our own buffer.
        let locked = unsafe { libc::mlock(buffer.bytes().as_ptr().cast(), size) };
        assert_ne!(locked, 0, "the memlock limit is not effective, so the test proves nothing");
        assert!(UringIo::new().is_ok());
        return;
    }
    let this = "io::disk::suite::restricted::uring_runs_without_memory_to_lock";
    assert_eq!(run_again::without_locked_memory(&[this, "--exact"]), 1);
}

#[test]
fn the_uring_suite_passes_with_a_low_memlock_limit() {
    let filter = [
        "io::disk::suite::files::uring",
        "io::disk::suite::direct_writes::uring",
        "io::disk::suite::names::uring",
        "io::disk::suite::flight::uring",
        "io::disk::suite::wakeup::uring",
    ];
    assert!(run_again::without_locked_memory(&filter) > 30);
}

/// Writes across the file size limit, which gives a short write, and beyond it, which fails.
fn write_across_the_limit(fixture: &Fixture) {
    let mut io = fixture.io();
    let block = BLOCK_SIZE as u64;
    for (mode, is_durable) in [(OpenMode::Write, false), (OpenMode::Write, true), (OpenMode::Direct, true)] {
        let path = fixture.path(&format!("{mode:?}-{is_durable}"));
        let file = open(&mut *io, &path, mode);
        let buffer = filled(4 * BLOCK_SIZE, 7);
        let mut write = |position, count: usize| {
            let slices = (0..count).map(|index| buffer.io_slice(index * BLOCK_SIZE, BLOCK_SIZE)).collect();
            call(&mut *io, Op::Write { file, position, slices, is_durable })
        };
        assert_eq!(write(2 * block, 4), Ok(2 * block), "{mode:?} {is_durable}");
        assert!(write(4 * block, 1).is_err_and(|error| error.is_no_space()), "{mode:?} {is_durable}");
        // The file is still usable: the cancelled sync has no lasting effect.
        assert_eq!(write(0, 2), Ok(2 * block));
        assert_eq!(Blocking::new(&mut *io).sync(file), Ok(()));
        Blocking::new(&mut *io).close(file).expect("closes");
        assert!(contents(&mut *io, &path).expect("exists") == buffer.bytes());
    }
}

#[test]
fn a_short_write_returns_its_count() {
    if run_again::with_small_files("io::disk::suite::restricted::a_short_write_returns_its_count") {
        return;
    }
    for fixture in [Fixture::uring(), Fixture::old_uring(), Fixture::fallback()] {
        write_across_the_limit(&fixture);
    }
}

/// A large write across the limit may be reported as short or as failed, but never as complete.
fn write_much_across_the_limit(fixture: &Fixture, op_of: fn(FileId, u64, Vec<SharedSlice>) -> Op) {
    let mut io = fixture.io();
    let file = open(&mut *io, &fixture.path("f"), OpenMode::Write);
    let size = 1 << 20;
    let buffer = filled(size, 7);
    let mut write = |position, size| {
        let slices = vec![buffer.io_slice(0, size / 2), buffer.io_slice(size / 2, size / 2)];
        call(&mut *io, op_of(file, position, slices))
    };
    match write(BLOCK_SIZE as u64, size) {
        Ok(count) => assert_eq!(count, (BLOCKS_ALLOWED - 1) * BLOCK_SIZE as u64),
        Err(error) => assert!(error.is_no_space(), "{error:?}"),
    }
    assert!(write(BLOCKS_ALLOWED * BLOCK_SIZE as u64, size).is_err_and(|error| error.is_no_space()));
    assert_eq!(write(0, 2 * BLOCK_SIZE), Ok(2 * BLOCK_SIZE as u64));
    Blocking::new(&mut *io).close(file).expect("no operation is left in flight");
}

#[test]
fn a_partial_large_write_is_never_reported_complete() {
    if run_again::with_small_files("io::disk::suite::restricted::a_partial_large_write_is_never_reported_complete") {
        return;
    }
    for fixture in [Fixture::uring(), Fixture::old_uring(), Fixture::fallback()] {
        write_much_across_the_limit(&fixture, |file, position, slices| Op::Write { file, position, slices, is_durable: false });
        write_much_across_the_limit(&fixture, |file, position, slices| Op::Write { file, position, slices, is_durable: true });
        write_much_across_the_limit(&fixture, |file, position, slices| Op::DirectWrite { file, position, slices });
    }
}

#[test]
fn a_whole_durable_write_is_synced_and_a_short_one_is_not() {
    if run_again::with_small_files("io::disk::suite::restricted::a_whole_durable_write_is_synced_and_a_short_one_is_not") {
        return;
    }
    let fixture = Fixture::fallback();
    let mut io = FallbackIo::new().expect("threads start");
    let file = open(&mut io, &fixture.path("f"), OpenMode::Write);
    let buffer = filled(2 * BLOCK_SIZE, 7);
    let mut calls_of = |position, size, is_durable| {
        let before = io.system_calls();
        let slices = vec![buffer.io_slice(0, size)];
        let _ = call(&mut io, Op::Write { file, position, slices, is_durable });
        io.system_calls() - before
    };
    let last = (BLOCKS_ALLOWED - 1) * BLOCK_SIZE as u64;
    assert_eq!(calls_of(0, BLOCK_SIZE, false), 1);
    assert_eq!(calls_of(0, BLOCK_SIZE, true), 2, "the write and its sync");
    assert_eq!(calls_of(last, 2 * BLOCK_SIZE, true), 1, "a short write");
    assert_eq!(calls_of(last + BLOCK_SIZE as u64, BLOCK_SIZE, true), 1, "a failed write");
}

#[test]
fn a_journal_works_with_few_threads_and_fails_to_open_with_none() {
    if run_again::with_few_threads("io::disk::suite::restricted::a_journal_works_with_few_threads_and_fails_to_open_with_none") {
        return;
    }
    let fixture = Fixture::uring();
    let (mut io, mut without) = (fixture.io(), fixture.io());
    let buffer = filled(BLOCK_SIZE, 7);
    run_again::limit_new_threads(3);
    let file = open(&mut *io, &fixture.path("journal"), OpenMode::Direct);
    for token in 0..20 {
        let (position, slices) = (token * BLOCK_SIZE as u64, vec![buffer.io_slice(0, BLOCK_SIZE)]);
        io.submit(token, Op::Write { file, position, slices, is_durable: true });
    }
    assert!(finish(&mut *io).iter().all(|done| done.result == Ok(BLOCK_SIZE as u64)));
    let rejected = Blocking::new(&mut *without).open(&fixture.path("other"), OpenMode::Direct);
    assert_eq!(rejected.err(), Some(IoError::WOULD_BLOCK));
}

/// Forbids io_uring for this thread and the threads that it spawns, as a container's seccomp profile does.
fn forbid_uring() {
    let instruction = |code, k, jt, jf| libc::sock_filter { code, k, jt, jf };
    let (load, equal, ret) = (0x20, 0x15, 0x06);
    let program = [
        instruction(load, 0, 0, 0),
        instruction(equal, libc::SYS_io_uring_setup as u32, 0, 1),
        instruction(ret, libc::SECCOMP_RET_ERRNO | libc::EPERM as u32, 0, 0),
        instruction(ret, libc::SECCOMP_RET_ALLOW, 0, 0),
    ];
    let filter = libc::sock_fprog { len: program.len() as u16, filter: program.as_ptr().cast_mut() };
    // SAFETY: the program outlives the call that reads it.
    unsafe {
        assert_eq!(libc::prctl(libc::PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0), 0);
        assert_eq!(libc::prctl(libc::PR_SET_SECCOMP, libc::SECCOMP_MODE_FILTER, &filter), 0);
    }
}

#[test]
fn auto_falls_back_with_a_reason_when_io_uring_is_forbidden() {
    let check = || {
        forbid_uring();
        let mut opened = open_io(IoChoice::Auto).expect("the fallback needs nothing special");
        assert_eq!(opened.io.name(), "fallback");
        let why = opened.why_not_uring.expect("the fallback has a reason");
        assert!(why.contains("seccomp"), "{why}");
        assert!(open_io(IoChoice::Uring).is_err());
        let fixture = Fixture::fallback();
        open(&mut *opened.io, &fixture.path("f"), OpenMode::Write);
        assert_eq!(opened.io.file_size(&fixture.path("f")), Ok(Some(0)));
    };
    std::thread::spawn(check).join().expect("the checks hold");
}

#[test]
fn the_requested_implementation_is_used_when_available() {
    for (choice, name) in [(IoChoice::Auto, "uring"), (IoChoice::Uring, "uring"), (IoChoice::Fallback, "fallback")] {
        let opened = open_io(choice).expect("this machine allows io_uring");
        assert_eq!(opened.io.name(), name);
        assert_eq!(opened.why_not_uring, None);
    }
}
